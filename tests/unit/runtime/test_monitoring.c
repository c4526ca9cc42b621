/* Monitoring endpoints of a running node, also while its workers are busy. */
#include "tests/unit/runtime/running_node.h"

#include "tests/unit/support/tls_keys.h"

#include <stdatomic.h>

#define ROUNDS 200

/* Requests <path> on a new connection, and returns its socket. */
static int request_page(const char *path)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)monitor_port(&node.monitor))};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char request[256];

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    cr_assert_eq(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    snprintf(request, sizeof request, "GET %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
             path);
    cr_assert_eq(write(fd, request, strlen(request)), (ssize_t)strlen(request));
    return fd;
}

/* Returns the whole response, which stays valid until the next call. */
static const char *get_endpoint(const char *path)
{
    static char answer[1 << 20];
    int fd = request_page(path);
    size_t len = 0;
    ssize_t n;

    while ((n = read(fd, answer + len, sizeof answer - 1 - len)) > 0)
        len += (size_t)n;
    close(fd);
    answer[len] = '\0';
    return answer;
}

static void expect_page_contains(const char *path, const char *text)
{
    const char *answer = get_endpoint(path);

    cr_assert_not_null(strstr(answer, text), "%s has no %s: %s", path, text, answer);
}

static void join_as(struct stream *client, const char *name)
{
    char text[128];

    dial(client);
    snprintf(text, sizeof text, "CONNECT {\"verbose\":false,\"name\":\"%s\"}\r\n", name);
    say_and_wait(client, text);
}

/* --- while workers are busy -------------------------------------------------------------------- */

static atomic_bool is_over;

/* A client that connects, subscribes, publishes and disconnects again and again. */
static void *connect_repeatedly(void *arg)
{
    (void)arg;
    while (!is_over) {
        struct stream client;

        join_as(&client, "passer-by");
        say_and_wait(&client, "SUB talk.* 1\r\nPUB talk.x 5\r\nhello\r\nUNSUB 1\r\n");
        stream_close(&client);
    }
    return NULL;
}

static void start_node_with_http(void)
{
    start_node_with("http_port: -1\n");
}

TestSuite(monitoring, .init = start_node_with_http, .fini = stop_node, .timeout = 300);

Test(monitoring, pages_allow_no_other_origin)
{
    cr_expect_null(strstr(get_endpoint("/varz"), "Access-Control-Allow-Origin"));
}

Test(monitoring, pages_are_correct_while_all_workers_are_busy)
{
    struct stream clients[WORKERS];
    pthread_t visitors[2];

    for (unsigned i = 0; i < WORKERS; i++) {
        join_as(&clients[i], i == 0 ? "first" : "second");
        move_client(i + 1, i);
        say_and_wait(&clients[i], "SUB talk.x 1\r\n");
    }
    for (size_t i = 0; i < 2; i++)
        pthread_create(&visitors[i], NULL, connect_repeatedly, NULL);
    for (int round = 0; round < ROUNDS; round++) {
        expect_page_contains("/connz?subs=detail&limit=2", "\"name\": \"first\"");
        expect_page_contains("/connz?sort=start&auth=1&limit=2", "\"name\": \"second\"");
        expect_page_contains("/connz?state=closed&sort=reason", "\"connections\": [");
        expect_page_contains("/subsz?subs=1", "\"subject\": \"talk.x\"");
        expect_page_contains("/accstatz", "\"acc\": \"$G\"");
    }
    is_over = true;
    for (size_t i = 0; i < 2; i++)
        pthread_join(visitors[i], NULL);
    expect_page_contains("/connz?state=closed&limit=1", "\"name\": \"passer-by\"");
    for (unsigned i = 0; i < WORKERS; i++)
        stream_close(&clients[i]);
}

/* A page takes many steps. Some clients leave before it is complete, and the node stops while it writes others. */
Test(monitoring, unfinished_pages_are_dropped)
{
    static char lines[1 << 20];
    struct stream client;
    size_t len = 0;

    for (unsigned i = 0; i < 50000; i++)
        len += (size_t)snprintf(lines + len, sizeof lines - len, "SUB s %u\r\n", i);
    join(&client, lines);
    for (int i = 0; i < 20; i++) {
        int left = request_page("/connz?acc=$G&filter_subject=no.body");
        int unread = request_page("/subsz?test=no.body");

        close(left);
        expect_page_contains("/livez", "ok");
        cr_expect_geq(unread, 0);
    }
    stream_close(&client);
}

/* --- authentication and TLS -------------------------------------------------------------------- */

static void start_node_with_tls(void)
{
    char config[2048];

    snprintf(config, sizeof config,
             "http_port: -1\ntls { cert_file: \"%s\", key_file: \"%s\" }\n"
             "authorization { user: joe, password: secret }\n",
             key_file("server.pem"), key_file("server.key"));
    start_node_with(config);
}

TestSuite(monitoring_secured, .init = start_node_with_tls, .fini = stop_node, .timeout = 300);

Test(monitoring_secured, shows_user_and_tls_of_a_client)
{
    struct stream client;

    dial_tls(&client, key_file("ca.pem"));
    say_and_wait(&client, "CONNECT {\"verbose\":false,\"user\":\"joe\",\"pass\":\"secret\"}\r\n");
    expect_page_contains("/connz", "\"tls_version\": \"1.");
    expect_page_contains("/connz", "\"tls_cipher_suite\": \"TLS_");
    expect_page_contains("/connz?auth=1&user=joe", "\"authorized_user\": \"joe\"");
    expect_page_contains("/varz", "\"tls_required\": true");
    expect_page_contains("/varz", "\"auth_required\": true");
    cr_expect_null(strstr(get_endpoint("/connz?auth=1&subs=1"), "secret"));
    stream_close(&client);
}
