#include "lib/nats/trace_headers.h"

#include "lib/base/text.h"
#include "lib/nats/headers.h"

#include <strings.h>

#define TRACE_HEADER_ACCOUNT "Nats-Trace-Origin-Account"

/* Unlike headers_take_line(), goes on after an empty line, as nats-server does. <line> keeps its end. */
static bool take_whole_line(struct bytes *block, struct bytes *line)
{
    const char *end = block->len == 0 ? NULL : memchr(block->data, '\n', block->len);

    *line = bytes_of(block->data, end == NULL ? block->len : (size_t)(end - block->data) + 1);
    *block = bytes_after(*block, line->len);
    return line->len > 0;
}

/* Takes the whole lines before the next one that is empty or may be about traces. Call it after take_whole_line(). */
static struct bytes take_other_lines(struct bytes *block)
{
    static const char *const stops[] = {"\nNats-Trace-", "\n\n", "\n\r\n", NULL};
    struct bytes searched = bytes_of(block->data - 1, block->len + 1); /* with the last LF */
    struct bytes lines = bytes_of(block->data, headers_find(searched, stops));

    if (lines.len == searched.len) {
        const char *last = memrchr(block->data, '\n', block->len);

        lines.len = last == NULL ? 0 : (size_t)(last - block->data) + 1;
    }
    *block = bytes_after(*block, lines.len);
    return lines;
}

static bool split_whole_line(struct bytes whole, struct bytes *name, struct bytes *value)
{
    struct bytes line;

    return headers_take_line(&whole, &line) && headers_split(line, name, value);
}

static bool is_about_traces(struct bytes line)
{
    return bytes_start_with(line, bytes_of_str("Nats-Trace-"));
}

static bool is_empty(struct bytes whole)
{
    struct bytes line;

    return !headers_take_line(&whole, &line);
}

struct trace_headers trace_headers_read(struct bytes block)
{
    struct trace_headers found = {0};
    struct bytes line;
    struct bytes name;
    struct bytes value;
    bool has_ended;

    if (!take_whole_line(&block, &line)) /* the version */
        return found;
    has_ended = is_empty(line) || is_about_traces(line);
    for (unsigned count = 0; count < HEADERS_ODD_LINES_MAX; count++) {
        take_other_lines(&block);
        if (!take_whole_line(&block, &line))
            break;
        has_ended |= is_empty(line);
        /* headers_rewrite() would drop this line, or join the next one to it. */
        if (is_about_traces(line) && (has_ended || (!is_empty(block) && headers_is_folded(block))))
            found.is_ambiguous = true;
        if (line.len < sizeof "Nats-Trace-" || !split_whole_line(line, &name, &value))
            continue;
        if (bytes_equal_str(name, TRACE_HEADER_DEST) && found.dest.len == 0)
            found.dest = value;
        else if (bytes_equal_str(name, TRACE_HEADER_DEST))
            found.is_ambiguous |= !bytes_equal(value, found.dest);
        else if (bytes_equal_str(name, TRACE_HEADER_ACCOUNT))
            found.is_ambiguous = true;
        else if (bytes_equal_str(name, TRACE_HEADER_HOP) && found.hop.len == 0)
            found.hop = value;
        else if (bytes_equal_str(name, TRACE_HEADER_ONLY))
            found.is_only |= bytes_equal_nocase(value, "true") || bytes_equal_nocase(value, "1") ||
                             bytes_equal_nocase(value, "on");
    }
    /* A folded line, or one that was not read, may name a destination. */
    if (block.len > 0 || (found.is_ambiguous && found.dest.len == 0)) {
        found.dest = bytes_of_str(TRACE_DISABLED);
        found.is_ambiguous = true;
    }
    if (found.dest.len == 0 || (bytes_equal_str(found.dest, TRACE_DISABLED) && !found.is_ambiguous))
        return (struct trace_headers){0};
    return found;
}

static char *put_header(char *at, const char *name, struct bytes value)
{
    at = text_append(text_append(at, bytes_of_str(name)), bytes_of_str(": "));
    return text_append(text_append(at, value), bytes_of_str("\r\n"));
}

static bool is_replaced(struct bytes line)
{
    return bytes_start_with(line, bytes_of_str(TRACE_HEADER_DEST ":")) ||
           bytes_start_with(line, bytes_of_str(TRACE_HEADER_HOP ":")) ||
           bytes_start_with(line, bytes_of_str(TRACE_HEADER_ACCOUNT ":"));
}

size_t trace_headers_room(struct bytes block, struct bytes dest, struct bytes hop)
{
    return block.len + dest.len + hop.len +
           sizeof HEADERS_VERSION "\r\n" TRACE_HEADER_DEST ": \r\n" TRACE_HEADER_HOP ": \r\n\r\n";
}

size_t trace_headers_write(struct bytes block, struct bytes dest, struct bytes hop, char *out)
{
    char *at = out;
    struct bytes whole;
    struct bytes line;

    for (unsigned count = 0; count < HEADERS_ODD_LINES_MAX && take_whole_line(&block, &whole);
         count++) {
        struct bytes rest = whole;

        if (headers_take_line(&rest, &line) && !is_replaced(line))
            at = text_append(at, whole);
        at = text_append(at, take_other_lines(&block));
    }
    if (at == out)
        at = text_append(at, bytes_of_str(HEADERS_VERSION "\r\n"));
    if (dest.len > 0)
        at = put_header(at, TRACE_HEADER_DEST, dest);
    if (hop.len > 0)
        at = put_header(at, TRACE_HEADER_HOP, hop);
    return (size_t)(text_append(at, bytes_of_str("\r\n")) - out);
}
