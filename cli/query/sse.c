#include "cli/query/sse.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

void sse_init(struct sse_parser *parser)
{
    *parser = (struct sse_parser){.is_after_cr = false};
    buffer_init(&parser->line, SSE_EVENT_BYTES_MAX);
    buffer_init(&parser->data, SSE_EVENT_BYTES_MAX);
    buffer_init(&parser->type, SSE_EVENT_BYTES_MAX);
    buffer_init(&parser->coming_id, SSE_EVENT_BYTES_MAX);
    buffer_init(&parser->last_id, SSE_EVENT_BYTES_MAX);
}

void sse_fini(struct sse_parser *parser)
{
    buffer_fini(&parser->line);
    buffer_fini(&parser->data);
    buffer_fini(&parser->type);
    buffer_fini(&parser->coming_id);
    buffer_fini(&parser->last_id);
}

/* Empties <buffer>, but keeps has_failed. */
static void clear_buffer(struct buffer *buffer)
{
    buffer_take(buffer, buffer->len);
}

static void set_buffer(struct buffer *buffer, struct bytes text)
{
    clear_buffer(buffer);
    buffer_put(buffer, text);
}

static bool has_failed(const struct sse_parser *parser)
{
    return parser->line.has_failed || parser->data.has_failed || parser->type.has_failed ||
           parser->coming_id.has_failed || parser->last_id.has_failed;
}

static void handle_field(struct sse_parser *parser, struct bytes name, struct bytes value)
{
    if (bytes_equal_str(name, "data")) {
        buffer_put(&parser->data, value);
        buffer_put_str(&parser->data, "\n");
    } else if (bytes_equal_str(name, "event")) {
        set_buffer(&parser->type, value);
    } else if (bytes_equal_str(name, "id") &&
               (value.len == 0 || memchr(value.data, '\0', value.len) == NULL)) {
        set_buffer(&parser->coming_id, value);
    }
}

/* Reads "name: value", "name:value" or "name". A comment has an empty name. */
static void parse_line(struct sse_parser *parser, struct bytes line)
{
    const char *colon = memchr(line.data, ':', line.len);
    struct bytes name = colon != NULL ? bytes_of(line.data, (size_t)(colon - line.data)) : line;
    struct bytes value = bytes_after(line, name.len);

    if (value.len > 0)
        value = bytes_after(value, 1);
    if (value.len > 0 && value.data[0] == ' ')
        value = bytes_after(value, 1);
    handle_field(parser, name, value);
}

/* Handles an empty line. Returns true if it completes an event. */
static bool end_event(struct sse_parser *parser, struct sse_event *event)
{
    struct bytes data = buffer_bytes(&parser->data);

    set_buffer(&parser->last_id, buffer_bytes(&parser->coming_id));
    if (data.len == 0) {
        clear_buffer(&parser->type);
        return false;
    }
    data.len--; /* without the LF after the last line */
    *event = (struct sse_event){
        .id = buffer_bytes(&parser->last_id),
        .type = parser->type.len > 0 ? buffer_bytes(&parser->type) : bytes_of_str("message"),
        .data = data,
    };
    parser->is_handed_out = true;
    return true;
}

/* Reads a line and its end from the front of *in. Returns false if the end is not there yet. The
 * LF of a CR LF may follow in the next input. */
static bool read_line(struct sse_parser *parser, struct bytes *in)
{
    size_t len = 0;

    if (parser->is_after_cr && in->len > 0) {
        parser->is_after_cr = false;
        if (in->data[0] == '\n')
            *in = bytes_after(*in, 1);
    }
    while (len < in->len && in->data[len] != '\n' && in->data[len] != '\r')
        len++;
    buffer_put(&parser->line, bytes_of(in->data, len));
    if (len == in->len) {
        *in = bytes_after(*in, len);
        return false;
    }
    parser->is_after_cr = in->data[len] == '\r';
    *in = bytes_after(*in, len + 1);
    return true;
}

enum sse_result sse_next(struct sse_parser *parser, struct bytes *in, struct sse_event *event)
{
    if (parser->is_handed_out) {
        parser->is_handed_out = false;
        clear_buffer(&parser->data);
        clear_buffer(&parser->type);
    }
    while (read_line(parser, in)) {
        struct bytes line = buffer_bytes(&parser->line);
        bool is_event = false;

        if (!parser->is_past_first_line && bytes_start_with(line, bytes_of_str(BYTE_ORDER_MARK)))
            line = bytes_after(line, strlen(BYTE_ORDER_MARK));
        parser->is_past_first_line = true;
        if (!has_failed(parser) && line.len > 0)
            parse_line(parser, line);
        else if (!has_failed(parser))
            is_event = end_event(parser, event);
        clear_buffer(&parser->line);
        if (has_failed(parser))
            return SSE_TOO_LARGE;
        if (is_event)
            return SSE_EVENT;
    }
    return has_failed(parser) ? SSE_TOO_LARGE : SSE_MORE;
}

void sse_restart(struct sse_parser *parser)
{
    parser->is_handed_out = false;
    parser->is_after_cr = false;
    parser->is_past_first_line = false;
    buffer_fini(&parser->line);
    buffer_fini(&parser->data);
    buffer_fini(&parser->type);
    buffer_fini(&parser->coming_id);
    buffer_put(&parser->coming_id, buffer_bytes(&parser->last_id));
}

struct bytes sse_last_id(const struct sse_parser *parser)
{
    return buffer_bytes(&parser->last_id);
}

bool sse_set_last_id(struct sse_parser *parser, struct bytes id)
{
    set_buffer(&parser->last_id, id);
    set_buffer(&parser->coming_id, id);
    return !has_failed(parser);
}
