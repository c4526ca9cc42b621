/* The HTTP request that starts a WebSocket, and the response. */
#include "lib/websocket/websocket_upgrade.h"

#include "lib/base/log.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* The example of RFC 6455. */
#define KEY "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
#define HOST "Host: example.com\r\n"
#define UPGRADE "Upgrade: websocket\r\n"
#define CONNECTION "Connection: Upgrade\r\n"
#define VERSION "Sec-WebSocket-Version: 13\r\n"
#define GET "GET / HTTP/1.1\r\n"
#define GOOD GET HOST UPGRADE CONNECTION KEY VERSION "\r\n"
#define ACCEPTED                                                                                   \
    "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"            \
    "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n"

static char response[1024];
static struct origin_policy policy;
static const char *refusal; /* the reason for rejecting the last request, or NULL */

/* The response to <text> if it arrives in pieces of <piece> bytes; "" if there is none yet. */
static const char *respond_in_pieces(const char *text, size_t piece)
{
    enum websocket_upgrade_result result = WEBSOCKET_UPGRADE_MORE;
    struct websocket_upgrade upgrade;
    struct bytes rest = bytes_of_str(text);
    struct buffer out;
    bool has_begun = websocket_upgrade_init(&upgrade, &policy);

    cr_assert(has_begun);
    buffer_init(&out, sizeof response - 1);
    while (rest.len > 0 && result == WEBSOCKET_UPGRADE_MORE) {
        size_t len = rest.len < piece ? rest.len : piece;
        char *block = malloc(len);

        memcpy(block, rest.data, len);
        result = websocket_upgrade_input(&upgrade, bytes_of(block, len), &out);
        rest = bytes_after(rest, len);
        free(block);
    }
    cr_assert_not(out.has_failed);
    cr_assert_eq(result == WEBSOCKET_UPGRADE_MORE, out.len == 0);
    cr_assert_eq(result == WEBSOCKET_UPGRADE_DONE,
                 strncmp(buffer_bytes(&out).data, "HTTP/1.1 101", 12) == 0);
    snprintf(response, sizeof response, "%.*s", BYTES_ARG(buffer_bytes(&out)));
    refusal = upgrade.refusal;
    buffer_fini(&out);
    websocket_upgrade_fini(&upgrade);
    return response;
}

static const char *respond(const char *text)
{
    return respond_in_pieces(text, strlen(text));
}

static int status_of(const char *text)
{
    const char *response_text = respond(text);

    return *response_text == '\0' ? 0 : (int)strtol(response_text + strlen("HTTP/1.1 "), NULL, 10);
}

Test(websocket_upgrade, accepts_the_example_of_the_rfc)
{
    cr_expect_str_eq(respond(GOOD), ACCEPTED);
}

Test(websocket_upgrade, accepts_a_request_in_pieces_of_any_size)
{
    for (size_t piece = 1; piece < sizeof GOOD; piece++)
        cr_expect_str_eq(respond_in_pieces(GOOD, piece), ACCEPTED, "in pieces of %zu", piece);
}

Test(websocket_upgrade, waits_for_the_end_of_the_head)
{
    cr_expect_str_eq(respond(GET HOST UPGRADE CONNECTION KEY VERSION), "");
}

Test(websocket_upgrade, accepts_any_path_and_header_lists_in_any_case)
{
    cr_expect_eq(status_of("GET /foo?x=1 HTTP/1.1\r\n" HOST UPGRADE CONNECTION KEY VERSION "\r\n"),
                 101);
    cr_expect_eq(
        status_of(GET HOST UPGRADE "Connection: keep-alive, Upgrade\r\n" KEY VERSION "\r\n"), 101);
    cr_expect_eq(status_of(GET HOST UPGRADE
                           "connection: keep-alive\r\nCONNECTION: uPGRADE\r\n" KEY VERSION "\r\n"),
                 101);
    cr_expect_eq(status_of(GET HOST "upgrade: h2c ,\tWebSocket \r\n" CONNECTION KEY VERSION "\r\n"),
                 101);
    cr_expect_eq(status_of(GET HOST UPGRADE CONNECTION KEY "Sec-WebSocket-Version: 8, 13\r\n\r\n"),
                 101);
    cr_expect_eq(status_of("GET / HTTP/1.0\r\n" HOST UPGRADE CONNECTION KEY VERSION "\r\n"), 101);
}

Test(websocket_upgrade, ignores_offered_protocols_and_extensions)
{
    cr_expect_str_eq(
        respond(GET HOST UPGRADE CONNECTION KEY VERSION
                "Sec-WebSocket-Protocol: nats\r\nOrigin: http://elsewhere.example\r\n"
                "Sec-WebSocket-Extensions: permessage-deflate\r\nNats-No-Masking: true\r\n\r\n"),
        ACCEPTED);
}

Test(websocket_upgrade, rejects_incomplete_requests)
{
    cr_expect_eq(status_of("POST / HTTP/1.1\r\n" HOST UPGRADE CONNECTION KEY VERSION "\r\n"), 405);
    cr_expect_eq(status_of(GET UPGRADE CONNECTION KEY VERSION "\r\n"), 400);
    cr_expect_eq(status_of("GET / HTTP/1.0\r\n" UPGRADE CONNECTION KEY VERSION "\r\n"), 400);
    cr_expect_eq(status_of(GET HOST CONNECTION KEY VERSION "\r\n"), 400);
    cr_expect_eq(status_of(GET HOST "Upgrade: websockets\r\n" CONNECTION KEY VERSION "\r\n"), 400);
    cr_expect_eq(status_of(GET HOST UPGRADE KEY VERSION "\r\n"), 400);
    cr_expect_eq(status_of(GET HOST UPGRADE "Connection: close\r\n" KEY VERSION "\r\n"), 400);
    cr_expect_eq(status_of(GET HOST UPGRADE CONNECTION VERSION "\r\n"), 400);
    cr_expect_eq(status_of(GET HOST UPGRADE CONNECTION "Sec-WebSocket-Key: \r\n" VERSION "\r\n"),
                 400);
    cr_expect_eq(status_of(GET HOST UPGRADE CONNECTION KEY "\r\n"), 400);
    cr_expect_eq(status_of(GET HOST UPGRADE CONNECTION KEY "Sec-WebSocket-Version: 8\r\n\r\n"),
                 400);
}

Test(websocket_upgrade, rejection_has_a_reason_for_the_log)
{
    static const struct {
        const char *request;
        const char *reason;
    } cases[] = {
        {"POST / HTTP/1.1\r\n" HOST "\r\n", "not a GET request"},
        {"GET / HTTP/1.0\r\n" UPGRADE CONNECTION KEY VERSION "\r\n", "no Host header"},
        {GET HOST CONNECTION KEY VERSION "\r\n", "no Upgrade: websocket header"},
        {GET HOST UPGRADE KEY VERSION "\r\n", "no Connection: Upgrade header"},
        {GET HOST UPGRADE CONNECTION VERSION "\r\n", "no Sec-WebSocket-Key header"},
        {GET HOST UPGRADE CONNECTION KEY "\r\n", "no Sec-WebSocket-Version: 13 header"},
        {GOOD "\x82", "the client sent data before the response"},
        {"CONNECT {}\r\n\r\n", "not a valid HTTP request"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        respond(cases[i].request);
        cr_expect_str_eq(refusal, cases[i].reason);
    }
    respond(GOOD);
    cr_expect_null(refusal);
}

Test(websocket_upgrade, refused_origin_is_logged_escaped_and_cut)
{
    char path[] = "/tmp/natter-upgrade-XXXXXX";
    char request[1024], log[1024] = "";
    int fd = mkstemp(path);

    cr_assert(log_open(&(struct log_options){.level = LOG_INFO, .path = path}));
    policy.allowed = "https://app.example";
    snprintf(request, sizeof request,
             GET HOST UPGRADE CONNECTION KEY VERSION "Origin: https://a\"%0500d\r\n\r\n", 0);
    cr_expect_eq(status_of(request), 403);
    cr_expect_gt(read(fd, log, sizeof log - 1), 0);
    cr_expect_not_null(strstr(log, "websocket.origin_refused origin=\"https://a\\\"000"), "%s",
                       log);
    cr_expect_lt(strlen(log), 400);
    close(fd);
    unlink(path);
}

Test(websocket_upgrade, first_error_determines_the_status)
{
    cr_expect_eq(status_of("PUT / HTTP/1.1\r\n" HOST "\r\n"), 405);
}

Test(websocket_upgrade, rejects_data_before_the_response)
{
    cr_expect_eq(status_of(GOOD "\x82"), 400);
    cr_expect_eq(status_of(GET HOST UPGRADE CONNECTION KEY VERSION "Content-Length: 2\r\n\r\nhi"),
                 400);
    cr_expect_eq(status_of(GET HOST UPGRADE CONNECTION KEY VERSION
                           "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n"),
                 400);
    cr_expect_eq(status_of(GET HOST UPGRADE CONNECTION KEY VERSION
                           "Content-Length: 2\r\nExpect: 100-continue\r\n\r\n"),
                 417);
}

Test(websocket_upgrade, rejection_names_the_supported_version)
{
    cr_expect_str_eq(respond(GET HOST KEY "\r\n"),
                     "HTTP/1.1 400 Bad Request\r\nSec-Websocket-Version: 13\r\n"
                     "Content-Type: text/plain; charset=utf-8\r\nContent-Length: 12\r\n"
                     "Connection: close\r\n\r\nBad Request\n");
}

Test(websocket_upgrade, plain_http_request_learns_the_missing_option)
{
    cr_expect_not_null(
        strstr(respond("GET /subscribe?subject=a HTTP/1.1\r\n" HOST "\r\n"), "set http: true"));
    cr_expect_not_null(
        strstr(respond("POST /publish/a HTTP/1.1\r\n" HOST "\r\n"), "set http: true"));
    cr_expect_str_eq(
        respond("GET /subscribe HTTP/1.1\r\n" HOST UPGRADE CONNECTION KEY VERSION "\r\n"),
        ACCEPTED);
}

Test(websocket_upgrade, rejects_what_is_not_http)
{
    cr_expect_eq(status_of("CONNECT {\"verbose\":false}\r\nPING\r\n"), 400);
    cr_expect_eq(status_of("\x16\x03\x01\x02\r\n\r\n"), 400);
}

/* Even the longest possible key is hashed: its value is not checked. */
Test(websocket_upgrade, length_of_the_head_is_limited)
{
    static char text[32768];
    size_t len = (size_t)snprintf(text, sizeof text, "%s",
                                  GET HOST UPGRADE CONNECTION VERSION "Sec-WebSocket-Key: ");

    memset(text + len, 'x', 16000 - len);
    memcpy(text + 16000, "\r\n\r\n", 5);
    cr_expect_eq(status_of(text), 101);
    memset(text + len, 'x', 20000 - len);
    cr_expect_eq(status_of(text), 431);
}

Test(websocket_upgrade, length_of_empty_lines_and_bodies_is_limited)
{
    static char text[20000];
    int len = snprintf(text, sizeof text, "%s", GET HOST "Content-Length: 60000\r\n\r\n");

    memset(text + len, 'x', sizeof text - 1 - (size_t)len);
    cr_expect_eq(strncmp(respond_in_pieces(text, 1000), "HTTP/1.1 400", 12), 0);
    for (size_t i = 0; i < sizeof text - 1; i++)
        text[i] = i % 2 == 0 ? '\r' : '\n';
    cr_expect_eq(strncmp(respond_in_pieces(text, 1000), "HTTP/1.1 400", 12), 0);
}

Test(websocket_upgrade, survives_failed_allocations)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        struct websocket_upgrade upgrade;
        struct buffer out;

        buffer_init(&out, sizeof response);
        out_of_memory_begin(nth, false);
        if (websocket_upgrade_init(&upgrade, NULL)) {
            enum websocket_upgrade_result result =
                websocket_upgrade_input(&upgrade, bytes_of_str(GOOD), &out);

            has_failed = out_of_memory_end();
            cr_expect(result == WEBSOCKET_UPGRADE_DONE || has_failed);
            cr_expect(result == WEBSOCKET_UPGRADE_DONE || result == WEBSOCKET_UPGRADE_REFUSED);
            websocket_upgrade_fini(&upgrade);
        } else {
            has_failed = out_of_memory_end();
        }
        buffer_fini(&out);
    }
}

static bool is_for_leaf_nodes(const char *path)
{
    struct websocket_upgrade upgrade;
    struct buffer out;
    char text[512];
    bool is_leafnode;

    snprintf(text, sizeof text, "GET %s HTTP/1.1\r\n" HOST UPGRADE CONNECTION KEY VERSION "\r\n",
             path);
    cr_assert(websocket_upgrade_init(&upgrade, &policy));
    buffer_init(&out, sizeof response);
    cr_expect_eq(websocket_upgrade_input(&upgrade, bytes_of_str(text), &out),
                 WEBSOCKET_UPGRADE_DONE);
    is_leafnode = upgrade.is_leafnode;
    buffer_fini(&out);
    websocket_upgrade_fini(&upgrade);
    return is_leafnode;
}

Test(websocket_upgrade, path_of_leaf_nodes_begins_or_ends_with_leafnode)
{
    cr_expect(is_for_leaf_nodes("/some/path/leafnode"));
    cr_expect(is_for_leaf_nodes("/leafnodesome/path"));
    cr_expect_not(is_for_leaf_nodes("/some/leafnode/path"));
    cr_expect_not(is_for_leaf_nodes("/leaf"));
}
