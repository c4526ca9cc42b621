#include "lib/net/http/render.h"

#include "lib/net/http/message.h"

bool http_status_has_body(int status)
{
    return status >= 200 && status != 204 && status != 304;
}

/* This file avoids printf(), which would take a seventh of the instructions of a whole POST. */
static void render_field(struct buffer *out, const char *name, const char *value)
{
    if (value != NULL)
        BUFFER_FORMAT(out, "%: %\r\n", bytes_of_str(name), bytes_of_str(value));
}

void http_render_head(struct buffer *out, const struct http_head *head)
{
    bool has_length = head->framing == HTTP_BY_LENGTH && http_status_has_body(head->status);
    char digits[BYTES_U64_MAX];

    BUFFER_FORMAT(out, "HTTP/1.1 % %\r\n",
                  bytes_of(digits, bytes_put_u64(digits, (unsigned)head->status)),
                  bytes_of_str(http_reason(head->status)));
    render_field(out, "Content-Type", head->content_type);
    render_field(out, "Allow", head->allow);
    render_field(out, "WWW-Authenticate", head->authenticate);
    if (has_length)
        BUFFER_FORMAT(out, "Content-Length: %\r\n",
                      bytes_of(digits, bytes_put_u64(digits, head->length)));
    render_field(out, "Transfer-Encoding", head->framing == HTTP_BY_CHUNKS ? "chunked" : NULL);
    render_field(out, "Cache-Control", head->framing == HTTP_BY_LENGTH ? NULL : "no-store");
    render_field(out, "Connection", head->connection);
    if (head->fields != NULL)
        buffer_put_str(out, head->fields);
    buffer_put_str(out, "\r\n");
}
