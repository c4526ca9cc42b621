#include "lib/net/http/parse.h"

#include "lib/base/buffer.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define EVENTS_MAX 8192

static const char *const method_names[] = {"GET",    "HEAD",    "POST", "PUT",
                                           "DELETE", "OPTIONS", "OTHER"};

/* The parser's events, one line each. */
static char events[EVENTS_MAX];
static size_t events_len;

__attribute__((format(printf, 1, 2))) static void add_event(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    events_len += (size_t)vsnprintf(events + events_len, sizeof events - events_len, format, args);
    va_end(args);
    cr_assert_lt(events_len, sizeof events);
}

static void add_request_event(const struct http_parse *parse, const struct http_request *request)
{
    struct http_response_format manner = http_parse_manner(parse);

    add_event("%s %.*s", method_names[request->method], BYTES_ARG(request->path));
    if (request->query.len > 0)
        add_event("?%.*s", BYTES_ARG(request->query));
    for (size_t i = 0; i < request->header_count; i++) {
        const struct http_header *header = &request->headers[i];

        if (!bytes_equal_str(header->name, "Host"))
            add_event(" %.*s=%.*s", BYTES_ARG(header->name), BYTES_ARG(header->value));
    }
    if (request->body.len > 0)
        add_event(" [%.*s]", BYTES_ARG(request->body));
    add_event("%s%s%s\n", manner.is_head ? " (head)" : "", manner.is_old ? " (old)" : "",
              manner.keeps_alive ? "" : " (last)");
}

/* Parses one piece, from a heap block of exactly its size so that sanitizers notice reads beyond it. Returns whether
 * more input is allowed. */
static bool feed(struct http_parse *parse, const char *data, size_t len)
{
    struct http_request request;
    enum http_parse_result result;
    char *piece = malloc(len);
    struct bytes in;

    memcpy(piece, data, len);
    in = bytes_of(piece, len);
    do {
        result = http_parse_next(parse, &in, &request);
        if (result == HTTP_PARSE_WHOLE)
            add_request_event(parse, &request);
        else if (result == HTTP_PARSE_EXPECTS)
            add_event("expects\n");
        else if (result == HTTP_PARSE_REFUSED)
            add_event("refused %d\n", http_parse_status(parse));
    } while (result == HTTP_PARSE_WHOLE || result == HTTP_PARSE_EXPECTS);
    cr_expect(result == HTTP_PARSE_REFUSED || in.len == 0);
    free(piece);
    return result != HTTP_PARSE_REFUSED;
}

/* The events of <text>, parsed in pieces of <size> bytes. */
static const char *parse_in_pieces(struct bytes text, size_t size)
{
    struct http_parse *parse = http_parse_new();
    bool continues = true;

    cr_assert_not_null(parse);
    events_len = 0;
    events[0] = '\0';
    for (size_t at = 0; continues && at < text.len; at += size)
        continues = feed(parse, text.data + at, text.len - at < size ? text.len - at : size);
    if (continues && http_parse_has_begun(parse))
        add_event("amid\n");
    http_parse_free(parse);
    return events;
}

/* The events of <text>. Checks that they are the same for pieces of any size. */
static const char *parse_bytes(struct bytes text)
{
    static char whole[EVENTS_MAX];

    memcpy(whole, parse_in_pieces(text, text.len), EVENTS_MAX);
    for (size_t size = 1; size < text.len && size < 100; size++)
        cr_expect_str_eq(parse_in_pieces(text, size), whole, "in pieces of %zu", size);
    return whole;
}

static const char *parse_text(const char *text)
{
    return parse_bytes(bytes_of_str(text));
}

#define HOST "Host: a\r\n"

Test(http_parse, parses_a_request)
{
    cr_expect_str_eq(parse_text("GET /nodes?limit=3 HTTP/1.1\r\n" HOST "Accept: */*\r\n\r\n"),
                     "GET /nodes?limit=3 Accept=*/*\n");
}

Test(http_parse, ignores_empty_lines)
{
    cr_expect_str_eq(parse_text(""), "");
    cr_expect_str_eq(parse_text("\r\n\r\n\n"), "");
}

Test(http_parse, parses_methods)
{
    for (size_t i = 0; i < 6; i++) {
        char text[64];
        char expected[64];

        snprintf(text, sizeof text, "%s / HTTP/1.1\r\n" HOST "\r\n", method_names[i]);
        snprintf(expected, sizeof expected, "%s /%s\n", method_names[i], i == 1 ? " (head)" : "");
        cr_expect_str_eq(parse_text(text), expected);
    }
    cr_expect_str_eq(parse_text("PATCH / HTTP/1.1\r\n" HOST "\r\n"), "OTHER /\n");
}

Test(http_parse, parses_all_forms_of_targets)
{
    cr_expect_str_eq(parse_text("GET http://h:80/a?b HTTP/1.1\r\n" HOST "\r\n"), "GET /a?b\n");
    cr_expect_str_eq(parse_text("GET http://h HTTP/1.1\r\n" HOST "\r\n"), "GET /\n");
    cr_expect_str_eq(parse_text("OPTIONS * HTTP/1.1\r\n" HOST "\r\n"), "OPTIONS *\n");
    cr_expect_str_eq(parse_text("GET /a%20b?c=d?e&f HTTP/1.1\r\n" HOST "\r\n"),
                     "GET /a%20b?c=d?e&f\n");
    cr_expect_str_eq(parse_text("GET /a?b#c HTTP/1.1\r\n" HOST "\r\n"), "GET /a?b\n");
    cr_expect_str_eq(parse_text("GET /a#b?c HTTP/1.1\r\n" HOST "\r\n"), "GET /a\n");
    cr_expect_str_eq(parse_text("GET //h/a HTTP/1.1\r\n" HOST "\r\n"), "GET //h/a\n");
    cr_expect_str_eq(parse_text("GET http://h?a/b HTTP/1.1\r\n" HOST "\r\n"), "GET /?a/b\n");
    cr_expect_str_eq(parse_text("GET http://u:p@[::1]:80//a@b HTTP/1.1\r\n" HOST "\r\n"),
                     "GET //a@b\n");
    cr_expect_str_eq(parse_text("GET http:///a HTTP/1.1\r\n" HOST "\r\n"), "refused 400\n");
    cr_expect_str_eq(parse_text("CONNECT h:80 HTTP/1.1\r\n" HOST "\r\n"), "refused 400\n");
}

Test(http_parse, parses_bodies_with_content_length)
{
    cr_expect_str_eq(parse_text("POST / HTTP/1.1\r\n" HOST "Content-Length: 5\r\n\r\nhello"),
                     "POST / Content-Length=5 [hello]\n");
    cr_expect_str_eq(parse_text("POST / HTTP/1.1\r\n" HOST "Content-Length: 0\r\n\r\n"),
                     "POST / Content-Length=0\n");
    cr_expect_str_eq(parse_text("GET / HTTP/1.1\r\n" HOST "Content-Length: 5\r\n\r\nhello"),
                     "GET / Content-Length=5 [hello]\n");
    cr_expect_str_eq(parse_text("POST / HTTP/1.1\r\n" HOST "Content-Length: 5\r\n\r\nhell"),
                     "amid\n");
}

Test(http_parse, parses_chunked_bodies)
{
    cr_expect_str_eq(parse_text("POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n"
                                "5\r\nhello\r\n1;why=not\r\n \r\nA\r\n0123456789\r\n0\r\n\r\n"),
                     "POST / Transfer-Encoding=chunked [hello 0123456789]\n");
    cr_expect_str_eq(parse_text("POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: Chunked\r\n\r\n"
                                "0\r\n\r\n"),
                     "POST / Transfer-Encoding=Chunked\n");
}

Test(http_parse, ignores_trailers)
{
    cr_expect_str_eq(parse_text("POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n"
                                "5\r\nhello\r\n0\r\nX-Sum: 1\r\nHost: b\r\n\r\n"
                                "GET /next HTTP/1.1\r\n" HOST "\r\n"),
                     "POST / Transfer-Encoding=chunked [hello]\nGET /next\n");
}

Test(http_parse, parses_pipelined_requests)
{
    cr_expect_str_eq(parse_text("GET /1 HTTP/1.1\r\n" HOST "\r\n"
                                "POST /2 HTTP/1.1\r\n" HOST "Content-Length: 3\r\n\r\nabc"
                                "\r\nGET /3 HTTP/1.1\r\n" HOST "\r\nGE"),
                     "GET /1\nPOST /2 Content-Length=3 [abc]\nGET /3\namid\n");
}

Test(http_parse, reports_keep_alive)
{
    cr_expect_str_eq(parse_text("GET / HTTP/1.1\r\n" HOST "Connection: close\r\n\r\n"),
                     "GET / Connection=close (last)\n");
    cr_expect_str_eq(parse_text("GET / HTTP/1.0\r\n\r\n"), "GET / (old) (last)\n");
    cr_expect_str_eq(parse_text("GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n"),
                     "GET / Connection=keep-alive (old)\n");
}

Test(http_parse, reports_that_a_client_expects_100_continue)
{
    struct http_parse *parse = http_parse_new();
    const char *head =
        "POST / HTTP/1.1\r\n" HOST "Expect: 100-Continue\r\nContent-Length: 2\r\n\r\n";

    feed(parse, head, strlen(head));
    cr_expect_str_eq(events, "expects\n");
    feed(parse, "ok", 2);
    cr_expect_str_eq(events, "expects\nPOST / Expect=100-Continue Content-Length=2 [ok]\n");
    http_parse_free(parse);
}

Test(http_parse, needs_no_100_continue_if_the_body_is_there)
{
    const char *at_once =
        "POST / HTTP/1.1\r\n" HOST "Expect: 100-continue\r\nContent-Length: 2\r\n\r\nok";
    const char *old = "POST / HTTP/1.0\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n";
    const char *nothing = "POST / HTTP/1.1\r\n" HOST "Expect: 100-continue\r\n\r\n";

    cr_expect_str_eq(parse_in_pieces(bytes_of_str(at_once), 1000),
                     "POST / Expect=100-continue Content-Length=2 [ok]\n");
    cr_expect_str_eq(parse_text(old), "amid\n");
    cr_expect_str_eq(parse_text(nothing), "POST / Expect=100-continue\n");
}

Test(http_parse, ignores_upgrade_requests)
{
    cr_expect_str_eq(parse_text("GET / HTTP/1.1\r\n" HOST "Connection: Upgrade\r\n"
                                "Upgrade: websocket\r\n\r\nGET /2 HTTP/1.1\r\n" HOST "\r\n"),
                     "GET / Connection=Upgrade Upgrade=websocket\nGET /2\n");
}

Test(http_parse, trims_header_values)
{
    cr_expect_str_eq(parse_text("GET / HTTP/1.1\r\n" HOST "A: \t b c \t \r\nB:\r\nC:d\r\n\r\n"),
                     "GET / A=b c B= C=d\n");
}

Test(http_parse, rejects_what_is_not_http)
{
    const char *texts[] = {
        "hello\r\n",
        "\x16\x03\x01\x02\x01\x01",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        "get / HTTP/1.1\r\n" HOST "\r\n",
        " GET / HTTP/1.1\r\n" HOST "\r\n",
        "GET /\r\n",
        "GET / \r\n",
        "GET  HTTP/1.1\r\n" HOST "\r\n",
        "GET / HTTQ/1.1\r\n" HOST "\r\n",
        "GET / HTTP/1\r\n" HOST "\r\n",
        "GET / HTTP/x.y\r\n" HOST "\r\n",
        "GET / HTTP/1.1\r" HOST "\r\n",
        "GET / HTTP/1.1\r\n" HOST "\rX",
        "GET nodes HTTP/1.1\r\n" HOST "\r\n",
        "GET http://h:99999/ HTTP/1.1\r\n" HOST "\r\n",
        "CONNECT {} INFO\r\n",
    };

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        cr_expect_str_eq(parse_text(texts[i]), "refused 400\n", "%s", texts[i]);
}

Test(http_parse, rejects_other_versions)
{
    cr_expect_str_eq(parse_text("GET / HTTP/2.0\r\n" HOST "\r\n"), "refused 505\n");
    cr_expect_str_eq(parse_text("GET / HTTP/0.8\r\n" HOST "\r\n"), "refused 505\n");
}

Test(http_parse, rejects_invalid_header_names)
{
    const char *lines[] = {"A : b", " A: b", "A B: c", ": b", "A\"b: c", "A", "A(x): b"};

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        char text[128];

        snprintf(text, sizeof text, "GET / HTTP/1.1\r\n" HOST "%s\r\n\r\n", lines[i]);
        cr_expect_str_eq(parse_text(text), "refused 400\n", "%s", lines[i]);
    }
}

Test(http_parse, rejects_folded_lines)
{
    cr_expect_str_eq(parse_text("GET / HTTP/1.1\r\n" HOST "A: b\r\n c\r\n\r\n"), "refused 400\n");
    cr_expect_str_eq(parse_text("GET / HTTP/1.1\r\n" HOST "A: b\r\n\tc\r\n\r\n"), "refused 400\n");
    cr_expect_str_eq(parse_text("GET / HTTP/1.1\r\n Host: a\r\n\r\n"), "refused 400\n");
}

Test(http_parse, rejects_ambiguous_body_lengths)
{
    const char *heads[] = {
        "Content-Length: 3\r\nTransfer-Encoding: chunked\r\n",
        "Transfer-Encoding: chunked\r\nContent-Length: 3\r\n",
        "Content-Length: 3\r\nContent-Length: 3\r\n",
        "Content-Length: 3\r\nContent-Length: 4\r\n",
        "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
        "Transfer-Encoding: gzip, chunked\r\n",
        "Transfer-Encoding: chunked, identity\r\n",
        "Transfer-Encoding: identity\r\n",
        "Transfer-Encoding: xchunked\r\n",
        "Transfer-Encoding:\r\n",
        "Transfer-Encoding : chunked\r\n",
        "Content-Length: 3, 3\r\n",
        "Content-Length: +3\r\n",
        "Content-Length: -3\r\n",
        "Content-Length: 0x3\r\n",
        "Content-Length: 3 3\r\n",
        "Content-Length:\r\n",
        "Content-Length: 99999999999999999999\r\n",
    };

    for (size_t i = 0; i < sizeof heads / sizeof heads[0]; i++) {
        char text[256];

        snprintf(text, sizeof text, "POST / HTTP/1.1\r\n" HOST "%s\r\n0\r\n\r\n", heads[i]);
        cr_expect_str_eq(parse_text(text), "refused 400\n", "%s", heads[i]);
    }
    cr_expect_str_eq(parse_text("POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"),
                     "refused 400\n", "HTTP/1.0 has no chunks");
}

Test(http_parse, rejects_a_bare_line_feed_in_the_extension_of_a_chunk)
{
    cr_expect_str_eq(parse_text("POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n"
                                "1\r\n\n\r\n1;x\nyy\r\na\r\n0\r\n\r\n"),
                     "refused 400\n");
}

Test(http_parse, a_trailer_does_not_turn_off_the_checks_of_line_ends)
{
    cr_expect_str_eq(parse_text("POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n"
                                "0\r\nTransfer-Encoding: other\r\n\n"),
                     "refused 400\n");
}

Test(http_parse, rejects_invalid_chunks)
{
    const char *bodies[] = {"x\r\n",  "-1\r\n", "5\r\nhelloworld\r\n", "fffffffffffffffff\r\n",
                            " 5\r\n", "\r\n",   "\xd8\r\n\r\n"};

    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        char text[256];

        snprintf(text, sizeof text,
                 "POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n%s", bodies[i]);
        cr_expect_str_eq(parse_text(text), "refused 400\n", "%s", bodies[i]);
    }
}

Test(http_parse, requires_exactly_one_host)
{
    cr_expect_str_eq(parse_text("GET / HTTP/1.1\r\n\r\n"), "refused 400\n");
    cr_expect_str_eq(parse_text("GET / HTTP/1.1\r\n" HOST HOST "\r\n"), "refused 400\n");
}

Test(http_parse, rejects_control_bytes)
{
    static const char target[] = "GET /a\0b HTTP/1.1\r\n" HOST "\r\n";
    static const char name[] = "GET / HTTP/1.1\r\n" HOST "A\0B: c\r\n\r\n";
    static const char value[] = "GET / HTTP/1.1\r\n" HOST "A: b\0c\r\n\r\n";

    cr_expect_str_eq(parse_bytes(bytes_of(target, sizeof target - 1)), "refused 400\n");
    cr_expect_str_eq(parse_bytes(bytes_of(name, sizeof name - 1)), "refused 400\n");
    cr_expect_str_eq(parse_bytes(bytes_of(value, sizeof value - 1)), "refused 400\n");
    cr_expect_str_eq(parse_text("GET / HTTP/1.1\r\n" HOST "A: b\rc\r\n\r\n"), "refused 400\n");
}

/* <head>, then <count> times <part>, then <tail>. */
static struct bytes repeat(const char *head, const char *part, size_t count, const char *tail)
{
    static struct buffer text;

    buffer_fini(&text);
    buffer_init(&text, (size_t)4 << 20);
    buffer_put_str(&text, head);
    for (size_t i = 0; i < count; i++)
        buffer_put_str(&text, part);
    buffer_put_str(&text, tail);
    cr_assert_not(text.has_failed);
    return buffer_bytes(&text);
}

static void expect_events(struct bytes text, const char *expected)
{
    const size_t sizes[] = {1, 7, 1000, 65536, (size_t)4 << 20};

    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        const char *seen = parse_in_pieces(text, sizes[i]);

        cr_expect_eq(strncmp(seen, expected, strlen(expected)), 0, "in pieces of %zu: %.60s",
                     sizes[i], seen);
    }
}

Test(http_parse, length_of_the_head_is_limited)
{
    const char *begin = "GET / HTTP/1.1\r\n" HOST "A: ";
    size_t fill = HTTP_HEAD_BYTES_MAX - strlen(begin) - strlen("\r\n\r\n");
    struct http_parse *parse = http_parse_new();
    struct http_request request;
    struct bytes text = repeat(begin, "x", fill, "\r\n\r\n");

    cr_assert_eq(text.len, HTTP_HEAD_BYTES_MAX);
    cr_expect_eq(http_parse_next(parse, &text, &request), HTTP_PARSE_WHOLE);
    cr_expect_eq(request.headers[1].value.len, fill);
    http_parse_free(parse);
    expect_events(repeat(begin, "x", fill + 1, "\r\n\r\n"), "refused 431\n");
    expect_events(repeat("GET /", "x", HTTP_HEAD_BYTES_MAX, ""), "refused 431\n");
    expect_events(repeat("GET / HTTP/1.1\r\n", "A", HTTP_HEAD_BYTES_MAX, ""), "refused 431\n");
}

Test(http_parse, number_of_headers_is_limited)
{
    const char *begin = "GET / HTTP/1.1\r\n" HOST;

    expect_events(repeat(begin, "A:\r\n", HTTP_HEADERS_MAX - 1, "\r\n"), "GET / A= A=");
    expect_events(repeat(begin, "A:\r\n", HTTP_HEADERS_MAX, "\r\n"), "refused 431\n");
}

Test(http_parse, length_of_the_body_is_limited)
{
    struct http_parse *parse = http_parse_new();
    struct http_request request;
    struct bytes text = repeat("POST / HTTP/1.1\r\n" HOST "Content-Length: 65536\r\n\r\n", "x",
                               HTTP_BODY_BYTES_MAX, "");

    cr_expect_eq(http_parse_next(parse, &text, &request), HTTP_PARSE_WHOLE);
    cr_expect_eq(request.body.len, HTTP_BODY_BYTES_MAX);
    http_parse_free(parse);
    expect_events(bytes_of_str("POST / HTTP/1.1\r\n" HOST "Content-Length: 65537\r\n\r\n"),
                  "refused 413\n");
    expect_events(bytes_of_str("POST / HTTP/1.1\r\n" HOST
                               "Expect: 100-continue\r\nContent-Length: 65537\r\n\r\n"),
                  "refused 413\n");
}

#define CHUNKED "POST / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n"

Test(http_parse, total_length_of_chunks_is_limited)
{
    struct http_parse *parse = http_parse_new();
    struct http_request request;
    struct bytes text = repeat(CHUNKED, "1\r\nx\r\n", HTTP_BODY_BYTES_MAX, "0\r\n\r\n");

    cr_expect_eq(http_parse_next(parse, &text, &request), HTTP_PARSE_WHOLE);
    cr_expect_eq(request.body.len, HTTP_BODY_BYTES_MAX);
    http_parse_free(parse);
    expect_events(repeat(CHUNKED, "1\r\nx\r\n", HTTP_BODY_BYTES_MAX + 1, ""), "refused 413\n");
    expect_events(repeat(CHUNKED "100000\r\n", "x", HTTP_BODY_BYTES_MAX + 1, ""), "refused 413\n");
}

Test(http_parse, framing_of_chunks_is_limited)
{
    expect_events(repeat(CHUNKED "1;", "x", (size_t)1 << 20, ""), "refused 4");
    expect_events(repeat(CHUNKED "0\r\n", "A: b\r\n", (size_t)1 << 18, ""), "refused 4");
    expect_events(repeat(CHUNKED, "0", (size_t)1 << 20, ""), "refused 4");
}

Test(http_parse, failed_allocation_is_rejected_with_503)
{
    const char *text = "POST /a HTTP/1.1\r\n" HOST "Content-Length: 300\r\n\r\n";
    bool has_failed = true;
    char body[300];

    memset(body, 'x', sizeof body);
    for (uint32_t nth = 1; has_failed; nth++) {
        enum http_parse_result result = HTTP_PARSE_REFUSED;
        struct http_request request;
        struct http_parse *parse;

        out_of_memory_begin(nth, false);
        parse = http_parse_new();
        if (parse != NULL) {
            struct bytes head = bytes_of_str(text);
            struct bytes rest = bytes_of(body, sizeof body);

            result = http_parse_next(parse, &head, &request);
            if (result == HTTP_PARSE_MORE)
                result = http_parse_next(parse, &rest, &request);
        }
        has_failed = out_of_memory_end();
        cr_expect_eq(result, has_failed ? HTTP_PARSE_REFUSED : HTTP_PARSE_WHOLE);
        if (parse != NULL && result == HTTP_PARSE_REFUSED)
            cr_expect_eq(http_parse_status(parse), 503);
        http_parse_free(parse);
        cr_assert_lt(nth, 100);
    }
}

/* Random input that resembles HTTP. It must not crash the parser or keep it busy for ever. */
Test(http_parse, survives_random_input)
{
    static const char *const parts[] = {"GET ",
                                        "POST ",
                                        "HEAD ",
                                        "/",
                                        "/a?b=c",
                                        " HTTP/1.1\r\n",
                                        " HTTP/1.0\r\n",
                                        HOST,
                                        "\r\n",
                                        "\n",
                                        "\r",
                                        "\r\n\r\n",
                                        "Content-Length: 5\r\n",
                                        "Transfer-Encoding: chunked\r\n",
                                        "5\r\nhello\r\n",
                                        "0\r\n",
                                        "0\r\n\r\n",
                                        "hello",
                                        "Expect: 100-continue\r\n",
                                        "Upgrade: h2c\r\n",
                                        "Connection: upgrade\r\n",
                                        " ",
                                        ":",
                                        "\t",
                                        "%",
                                        "\xff",
                                        "*",
                                        "http://h/"};
    unsigned seed = 7;

    for (int round = 0; round < 2000; round++) {
        char text[1024];
        size_t len = 0;

        for (int i = 0; i < 20; i++) {
            const char *part = parts[(unsigned)rand_r(&seed) % (sizeof parts / sizeof parts[0])];

            memcpy(text + len, part, strlen(part));
            len += strlen(part);
        }
        parse_in_pieces(bytes_of(text, len), 1 + (size_t)rand_r(&seed) % 40);
    }
}

Test(http_parse, extensions_of_many_chunks_are_limited_together)
{
    char chunk[1100];

    snprintf(chunk, sizeof chunk, "1;a=%01000d\r\nx\r\n", 0);
    expect_events(repeat(CHUNKED, chunk, HTTP_BODY_BYTES_MAX / 100, ""), "refused 413\n");
}
