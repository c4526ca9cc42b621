#include "lib/net/http/render.h"

#include <criterion/criterion.h>

static const char *render(const struct http_head *head)
{
    static char text[HTTP_HEAD_TEXT_MAX + 1];
    struct buffer out;
    struct bytes bytes;

    buffer_init(&out, HTTP_HEAD_TEXT_MAX);
    http_render_head(&out, head);
    cr_expect_not(out.has_failed);
    bytes = buffer_bytes(&out);
    memcpy(text, bytes.data, bytes.len);
    text[bytes.len] = '\0';
    buffer_fini(&out);
    return text;
}

Test(http_render, head_contains_type_and_length)
{
    cr_expect_str_eq(
        render(&(struct http_head){.status = 200, .content_type = "text/plain", .length = 12}),
        "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 12\r\n\r\n");
}

Test(http_render, empty_body_has_length_0)
{
    cr_expect_str_eq(render(&(struct http_head){.status = 404}),
                     "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n");
}

Test(http_render, more_header_lines_follow_the_others)
{
    cr_expect_str_eq(render(&(struct http_head){.status = 303, .fields = "Location: /ui/\r\n"}),
                     "HTTP/1.1 303 See Other\r\nContent-Length: 0\r\nLocation: /ui/\r\n\r\n");
}

Test(http_render, status_without_a_body_has_no_length)
{
    cr_expect_str_eq(render(&(struct http_head){.status = 204}), "HTTP/1.1 204 No Content\r\n\r\n");
    cr_expect_not(http_status_has_body(304));
    cr_expect_not(http_status_has_body(100));
    cr_expect(http_status_has_body(200));
}

Test(http_render, optional_headers_are_rendered)
{
    cr_expect_str_eq(
        render(&(struct http_head){.status = 405, .allow = "GET, HEAD", .connection = "close"}),
        "HTTP/1.1 405 Method Not Allowed\r\nAllow: GET, HEAD\r\nContent-Length: 0\r\n"
        "Connection: close\r\n\r\n");
}

Test(http_render, request_for_a_login_names_the_scheme)
{
    cr_expect_str_eq(
        render(&(struct http_head){.status = 401, .authenticate = "Basic realm=\"a\""}),
        "HTTP/1.1 401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"a\"\r\nContent-Length: "
        "0\r\n\r\n");
}

Test(http_render, stream_has_no_length_and_is_not_cached)
{
    struct http_head head = {.status = 200, .framing = HTTP_BY_CHUNKS};

    cr_expect_str_eq(render(&head), "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"
                                    "Cache-Control: no-store\r\n\r\n");
    head.framing = HTTP_BY_CLOSING;
    cr_expect_str_eq(render(&head), "HTTP/1.1 200 OK\r\nCache-Control: no-store\r\n\r\n");
}
