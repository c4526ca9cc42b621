#include "lib/net/http/render.h"

#include "lib/net/http/message.h"

bool http_status_has_body(int status)
{
    return status >= 200 && status != 204 && status != 304;
}

static void render_field(struct buffer *out, const char *name, const char *value)
{
    if (value != NULL)
        buffer_printf(out, "%s: %s\r\n", name, value);
}

void http_render_head(struct buffer *out, const struct http_head *head)
{
    bool has_length = head->framing == HTTP_BY_LENGTH && http_status_has_body(head->status);

    buffer_printf(out, "HTTP/1.1 %d %s\r\n", head->status, http_reason(head->status));
    render_field(out, "Content-Type", head->content_type);
    render_field(out, "Allow", head->allow);
    render_field(out, "WWW-Authenticate", head->authenticate);
    if (has_length)
        buffer_printf(out, "Content-Length: %zu\r\n", head->length);
    render_field(out, "Transfer-Encoding", head->framing == HTTP_BY_CHUNKS ? "chunked" : NULL);
    render_field(out, "Cache-Control", head->framing == HTTP_BY_LENGTH ? NULL : "no-store");
    render_field(out, "Connection", head->connection);
    if (head->fields != NULL)
        buffer_put_str(out, head->fields);
    buffer_put_str(out, "\r\n");
}
