/* TLS between natter's streams and the tools of OpenSSL and GnuTLS, in both roles, with each version and cipher. Go,
 * Node.js and libnats are tried elsewhere, as clients and nodes. */
#include "lib/net/tls/library.h"
#include "lib/net/tls/stream.h"
#include "tests/support/c/process.h"
#include "tests/unit/support/tls_keys.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define DEADLINE_MS 45000
#define HEARD_BYTES ((size_t)4 << 20)
#define LARGE_BYTES ((size_t)1 << 20)

/* --- the tool, and our side of the connection --- */

struct heard {
    char *text;
    size_t len;
};

static pid_t tool;
static int tool_input;
static int tool_output;
static struct heard of_tool; /* what it has printed */
static struct heard of_peer; /* what has arrived over TLS */
static struct stream stream;

/* Runs <command> in the directory with the keys. */
static void start_tool(const char *command)
{
    int input[2], output[2];

    cr_assert_eq(pipe(input), 0);
    cr_assert_eq(pipe(output), 0);
    tool = fork();
    if (tool == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        dup2(input[0], STDIN_FILENO);
        dup2(output[1], STDOUT_FILENO);
        dup2(output[1], STDERR_FILENO);
        close(input[1]);
        if (chdir(key_folder()) != 0)
            _exit(127);
        execl("/bin/sh", "sh", "-c", command, NULL);
        _exit(127);
    }
    close(input[0]);
    close(output[1]);
    tool_input = input[1];
    tool_output = output[0];
    of_tool = (struct heard){.text = calloc(1, HEARD_BYTES + 1)};
    of_peer = (struct heard){.text = calloc(1, HEARD_BYTES + 1)};
}

static void end_tool(void)
{
    kill(tool, SIGKILL);
    waitpid(tool, NULL, 0);
    close(tool_input);
    close(tool_output);
    stream_close(&stream);
    free(of_tool.text);
    free(of_peer.text);
}

/* Waits until something arrives from either side, and stores it. */
static void listen_to_both(void)
{
    struct pollfd sides[] = {{.fd = tool_output, .events = POLLIN},
                             {.fd = stream.fd, .events = POLLIN}};
    struct iovec room = {of_peer.text + of_peer.len, HEARD_BYTES - of_peer.len};
    ssize_t n;

    cr_assert_gt(poll(sides, 2, DEADLINE_MS), 0, "nothing arrives; the tool says:\n%s",
                 of_tool.text);
    if (sides[0].revents != 0) {
        n = read(tool_output, of_tool.text + of_tool.len, HEARD_BYTES - of_tool.len);
        cr_assert_gt(n, 0, "the tool has ended:\n%s", of_tool.text);
        of_tool.len += (size_t)n;
    }
    if (sides[1].revents == 0)
        return;
    do {
        n = stream_read(&stream, &room, 1);
        cr_assert_geq(n, STREAM_AGAIN, "the connection has ended; the tool says:\n%s",
                      of_tool.text);
        if (n > 0) {
            of_peer.len += (size_t)n;
            room = (struct iovec){of_peer.text + of_peer.len, HEARD_BYTES - of_peer.len};
        }
    } while (stream_has_buffered(&stream));
}

static void hear(const struct heard *heard, const char *text)
{
    while (memmem(heard->text, heard->len, text, strlen(text)) == NULL)
        listen_to_both();
}

static void send_text(const char *text, size_t len)
{
    while (len > 0) {
        struct iovec piece = {(char *)text, len};
        ssize_t n = stream_write(&stream, &piece, 1);

        cr_assert_geq(n, STREAM_AGAIN, "the connection has ended; the tool says:\n%s",
                      of_tool.text);
        if (n == STREAM_AGAIN)
            listen_to_both();
        text += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
}

static void type(const char *text)
{
    cr_assert_eq(write(tool_input, text, strlen(text)), (ssize_t)strlen(text));
}

/* --- connections --- */

static void shake_hands(enum tls_side side)
{
    struct tls_settings settings = {.ca_file = key_file("ca.pem")};
    struct net_error error;
    struct tls_context *context;
    char reason[TLS_REASON_SIZE];
    ssize_t result;

    if (side == TLS_SERVER) {
        settings.cert_file = key_file("server.pem");
        settings.key_file = key_file("server.key");
    }
    context = tls_context_new(side, &settings, &error);
    cr_assert_not_null(context, "%s", error.text);
    cr_assert(tls_stream_begin(&stream, context, side == TLS_SERVER ? NULL : "localhost"));
    tls_context_unref(context);
    while ((result = tls_stream_handshake(&stream)) == STREAM_AGAIN) {
        struct pollfd wait = {.fd = stream.fd,
                              .events = stream_wants_write(&stream) ? POLLOUT : POLLIN};

        cr_assert_gt(poll(&wait, 1, DEADLINE_MS), 0, "the handshake hangs");
    }
    if (result != 0)
        tls_stream_explain(&stream, reason, sizeof reason);
    cr_assert_eq(result, 0, "%s", reason);
}

static void use_socket(int fd)
{
    cr_assert_eq(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    stream_init(&stream, fd);
}

/* <command> contains a %d for the port. */
static void accept_tool(const char *command)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char line[1024];

    cr_assert_eq(bind(listener, (struct sockaddr *)&address, len), 0);
    cr_assert_eq(listen(listener, 1), 0);
    cr_assert_eq(getsockname(listener, (struct sockaddr *)&address, &len), 0);
    snprintf(line, sizeof line, command, ntohs(address.sin_port));
    start_tool(line);
    use_socket(accept(listener, NULL, NULL));
    close(listener);
    shake_hands(TLS_SERVER);
}

static void dial_tool(const char *command)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    uint16_t port = process_free_port();
    char line[1024];
    int fd;

    snprintf(line, sizeof line, command, port);
    start_tool(line);
    address.sin_port = htons(port);
    while (connect(fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), (struct sockaddr *)&address,
                   sizeof address) != 0) {
        cr_assert_eq(errno, ECONNREFUSED);
        cr_assert_eq(waitpid(tool, NULL, WNOHANG), 0, "the tool has ended");
        close(fd);
        poll(&(struct pollfd){.fd = tool_output, .events = POLLIN}, 1, 10); /* it may say so */
    }
    use_socket(fd);
    shake_hands(TLS_CLIENT);
}

/* --- tests --- */

TestSuite(tls_peers, .fini = end_tool, .timeout = 300);

/* Text in both directions, short and long. */
static void talk(void)
{
    static char text[LARGE_BYTES];

    send_text("from natter\n", 12);
    hear(&of_tool, "from natter");
    type("from the tool\n");
    hear(&of_peer, "from the tool");
    memset(text, 'x', sizeof text);
    memcpy(text + sizeof text - 9, "\nthe end\n", 9);
    send_text(text, sizeof text);
    hear(&of_tool, "the end");
}

/* One letter on a line of its own is a command for OpenSSL's tools. They show that they have read it by an answer, or
 * by a record with the new key. */
static void change_keys(void)
{
    for (int i = 0; i < 3; i++) {
        type(i == 0 ? "k\n" : "K\n"); /* K: both sides */
        listen_to_both();
        of_tool.len = of_peer.len = 0;
        talk();
    }
}

/* The names that OpenSSL and GnuTLS have for the ciphers. */
static const struct {
    const char *openssl_1_2, *openssl_1_3, *gnutls;
} ciphers[] = {
    {"ECDHE-ECDSA-AES256-GCM-SHA384", "TLS_AES_256_GCM_SHA384", "AES-256-GCM"},
    {"ECDHE-ECDSA-AES128-GCM-SHA256", "TLS_AES_128_GCM_SHA256", "AES-128-GCM"},
    {"ECDHE-ECDSA-CHACHA20-POLY1305", "TLS_CHACHA20_POLY1305_SHA256", "CHACHA20-POLY1305"}};

#define CIPHERS (sizeof ciphers / sizeof ciphers[0])
#define VERSIONS (LIBRARY_HAS_TLS_1_3 ? 2 : 1)

/* Calls <connect> with a command for each version and cipher. */
static void try_openssl(void (*connect)(const char *command), const char *tool_name)
{
    for (size_t i = 0; i < CIPHERS * VERSIONS; i++) {
        bool is_1_3 = i >= CIPHERS;
        char command[512];

        snprintf(command, sizeof command, "exec openssl %s %s %s", tool_name,
                 is_1_3 ? "-tls1_3 -ciphersuites" : "-tls1_2 -cipher",
                 is_1_3 ? ciphers[i % CIPHERS].openssl_1_3 : ciphers[i].openssl_1_2);
        connect(command);
        cr_expect_str_eq(tls_stream_version(&stream), is_1_3 ? "TLSv1.3" : "TLSv1.2");
        talk();
        if (is_1_3)
            change_keys();
        if (i + 1 < CIPHERS * VERSIONS)
            end_tool();
    }
}

Test(tls_peers, openssl_client)
{
    try_openssl(accept_tool, "s_client -connect 127.0.0.1:%d -CAfile ca.pem");
}

Test(tls_peers, openssl_server)
{
    try_openssl(dial_tool, "s_server -accept 127.0.0.1:%d -cert server.pem -key server.key");
}

static void try_gnutls(void (*connect)(const char *command), void (*exchange)(void),
                       const char *tool_name)
{
    for (size_t i = 0; i < CIPHERS * VERSIONS; i++) {
        char command[512];

        snprintf(command, sizeof command,
                 "exec %s --priority NORMAL:-VERS-ALL:+VERS-TLS1.%d:-CIPHER-ALL:+%s", tool_name,
                 i < CIPHERS ? 2 : 3, ciphers[i % CIPHERS].gnutls);
        connect(command);
        exchange();
        if (i + 1 < CIPHERS * VERSIONS)
            end_tool();
    }
}

Test(tls_peers, gnutls_client)
{
    try_gnutls(accept_tool, talk, "gnutls-cli --x509cafile ca.pem -p %d localhost");
}

/* It only echoes. */
static void hear_echo(void)
{
    send_text("from natter\n", 12);
    hear(&of_peer, "from natter");
}

Test(tls_peers, gnutls_server)
{
    try_gnutls(dial_tool, hear_echo,
               "gnutls-serv --echo -p %d --x509certfile server.pem --x509keyfile server.key");
}

/* Small devices have no room for whole records. */
Test(tls_peers, client_can_ask_for_short_records)
{
    accept_tool(
        "exec openssl s_client -connect 127.0.0.1:%d -CAfile ca.pem -tls1_2 -maxfraglen 512");
    talk();
}

/* R asks for a new handshake. */
Test(tls_peers, renegotiation_is_refused)
{
    static const char alert[] = "no_renegotiation"; /* -msg prints alerts */
    struct iovec room = {(char[100]){0}, 100};
    ssize_t n;

    accept_tool("exec openssl s_client -connect 127.0.0.1:%d -CAfile ca.pem -tls1_2 -msg");
    type("hello\n");
    hear(&of_peer, "hello");
    type("R\n");
    while ((n = stream_read(&stream, &room, 1)) == STREAM_AGAIN)
        poll(&(struct pollfd){.fd = stream.fd, .events = POLLIN}, 1, DEADLINE_MS);
    cr_expect_eq(n, STREAM_FAILED);
    while (memmem(of_tool.text, of_tool.len, alert, sizeof alert - 1) == NULL) {
        n = read(tool_output, of_tool.text + of_tool.len, HEARD_BYTES - of_tool.len);
        cr_assert_gt(n, 0, "the tool has ended:\n%s", of_tool.text);
        of_tool.len += (size_t)n;
    }
}
