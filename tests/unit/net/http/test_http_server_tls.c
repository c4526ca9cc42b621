#include "tests/unit/net/http/http_client.h"

#include "lib/net/tls/stream.h"
#include "tests/unit/support/tls_keys.h"

#define BIG_BYTES ((size_t)4 << 20) /* many records, and more than the socket buffers hold */
#define HOST "Host: a\r\n"

static void serve(void *arg, const struct http_request *request, struct http_exchange *exchange)
{
    static char big[BIG_BYTES];
    struct http_answer answer = {.status = 200, .body = bytes_of(big, sizeof big)};

    (void)arg;
    if (bytes_equal_str(request->path, "/small"))
        answer.body = bytes_of_str("small");
    http_exchange_answer(exchange, &answer);
}

static size_t write_no_body(void *arg, int status, char *body, size_t size,
                            const char **content_type)
{
    (void)arg;
    (void)status;
    (void)body;
    (void)size;
    *content_type = NULL;
    return 0;
}

static struct tls_context *client_tls;

static void set_up(void)
{
    static const struct http_server_callbacks callbacks = {.serve = serve, .refuse = write_no_body};
    struct tls_settings settings = {.cert_file = key_file("server.pem"),
                                    .key_file = key_file("server.key"),
                                    .timeout_ns = 10000000000};
    struct net_error error;
    struct tls_context *server_tls = tls_context_new(TLS_SERVER, &settings, &error);

    cr_assert_not_null(server_tls, "%s", error.text);
    settings = (struct tls_settings){.ca_file = key_file("ca.pem")};
    client_tls = tls_context_new(TLS_CLIENT, &settings, &error);
    cr_assert_not_null(client_tls, "%s", error.text);
    http_client_set_up(&callbacks);
    http_server_encrypt(server, server_tls);
    tls_context_unref(server_tls);
}

static void tear_down(void)
{
    http_client_tear_down();
    tls_context_unref(client_tls);
}

TestSuite(http_server_tls, .init = set_up, .fini = tear_down, .timeout = 300);

static struct stream dial_tls(void)
{
    struct stream stream;

    stream_init(&stream, dup(dial()));
    cr_assert(tls_stream_begin(&stream, client_tls, "localhost"));
    return stream;
}

static void send_request(struct stream *stream, const char *request)
{
    struct iovec piece = {.iov_base = (void *)request, .iov_len = strlen(request)};

    while (stream_write(stream, &piece, 1) == STREAM_AGAIN)
        turn();
}

/* Receives until <len> bytes have arrived, or the connection ends. Returns how many came. */
static size_t count_received(struct stream *stream, size_t len)
{
    static char room[1 << 16];
    size_t sum = 0;

    for (int idle = 0; sum < len && idle < TURNS_MAX; idle++) {
        struct iovec piece = {.iov_base = room, .iov_len = sizeof room};
        ssize_t n = stream_read(stream, &piece, 1);

        if (n == STREAM_CLOSED || n == STREAM_FAILED)
            break;
        if (n == STREAM_AGAIN) {
            turn();
            continue;
        }
        sum += (size_t)n;
        idle = 0;
    }
    return sum;
}

Test(http_server_tls, responses_of_any_length_are_complete)
{
    static const char head[] = "HTTP/1.1 200 OK\r\nContent-Length: 4194304\r\n\r\n";
    static const char small[] = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nsmall";
    struct stream stream = dial_tls();

    send_request(&stream, "GET /small HTTP/1.1\r\n" HOST "\r\nGET /big HTTP/1.1\r\n" HOST
                          "\r\nGET /small HTTP/1.1\r\n" HOST "\r\n");
    cr_expect_eq(count_received(&stream, 2 * strlen(small) + strlen(head) + BIG_BYTES),
                 2 * strlen(small) + strlen(head) + BIG_BYTES);
    stream_close(&stream);
}

Test(http_server_tls, plain_text_client_gets_no_response)
{
    int fd = dial();

    send_text(fd, "GET /small HTTP/1.1\r\n" HOST "\r\n");
    cr_expect_neq(receive_bytes(fd, 1), RECEIVED_ALL);
}

Test(http_server_tls, new_context_applies_to_new_connections)
{
    struct stream stream = dial_tls();
    int fd;

    send_request(&stream, "GET /small HTTP/1.1\r\n" HOST "\r\n");
    cr_expect_gt(count_received(&stream, 1), 0);
    http_server_encrypt(server, NULL);
    send_request(&stream, "GET /small HTTP/1.1\r\n" HOST "\r\n");
    cr_expect_gt(count_received(&stream, 1), 0);
    stream_close(&stream);

    fd = dial();
    send_text(fd, "GET /small HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd, "HTTP/1.1 200 OK\r\n");
}
