#include "lib/nats/headers.h"

bool headers_take_line(struct bytes *block, struct bytes *line)
{
    const char *end = block->len == 0 ? NULL : memchr(block->data, '\n', block->len);

    if (end == NULL)
        return false;
    *line = bytes_of(block->data, (size_t)(end - block->data));
    *block = bytes_after(*block, line->len + 1);
    if (line->len > 0 && line->data[line->len - 1] == '\r')
        line->len--;
    return line->len > 0;
}

static bool is_blank(char c)
{
    return c == ' ' || c == '\t';
}

bool headers_split(struct bytes line, struct bytes *name, struct bytes *value)
{
    const char *colon = line.len == 0 ? NULL : memchr(line.data, ':', line.len);

    if (colon == NULL)
        return false;
    *name = bytes_of(line.data, (size_t)(colon - line.data));
    *value = bytes_after(line, name->len + 1);
    while (value->len > 0 && is_blank(value->data[0]))
        *value = bytes_after(*value, 1);
    while (value->len > 0 && is_blank(value->data[value->len - 1]))
        value->len--;
    return name->len > 0 && value->len > 0;
}

/* --- changing a block ------------------------------------------------------------------------- */

static bool is_printable(char c)
{
    return c > ' ' && c <= '~';
}

bool headers_may_be_named(struct bytes line, const char *name)
{
    size_t len = strlen(name);

    while (line.len > 0) {
        struct bytes header = bytes_take_until(&line, '\r');
        struct bytes found = bytes_take_until(&header, ':');

        while (found.len > 0 && !is_printable(found.data[0]))
            found = bytes_after(found, 1);
        while (found.len > 0 && !is_printable(found.data[found.len - 1]))
            found.len--;
        if (name[len - 1] == '-' && found.len > len)
            found.len = len;
        if (bytes_equal_nocase(found, name))
            return true;
    }
    return false;
}

static bool is_dropped(struct bytes line, const struct headers_change *change)
{
    for (const char *const *name = change->dropped; *name != NULL; name++) {
        if (headers_may_be_named(line, *name))
            return true;
    }
    return false;
}

bool headers_is_folded(struct bytes line)
{
    return line.data[0] == ' ' || (line.data[0] >= '\t' && line.data[0] <= '\r');
}

static char *append_text(char *at, struct bytes text)
{
    return text.len == 0 ? at : mempcpy(at, text.data, text.len);
}

char *headers_rewrite(struct bytes block, const struct headers_change *change, char *out)
{
    struct bytes line;
    bool is_kept = false;

    /* The Python client also looks for headers in the first line. */
    if (!headers_take_line(&block, &line) ||
        !bytes_start_with(line, bytes_of_str(HEADERS_VERSION)) ||
        memchr(line.data, ':', line.len) != NULL)
        line = bytes_of_str(HEADERS_VERSION);
    out = append_text(out, line);
    for (const struct headers_field *field = change->added; field->name != NULL; field++) {
        out = append_text(append_text(out, bytes_of_str("\r\n")), bytes_of_str(field->name));
        out = append_text(append_text(out, bytes_of_str(": ")), field->value);
    }
    while (headers_take_line(&block, &line)) {
        if (is_dropped(line, change))
            is_kept = false;
        else if (!headers_is_folded(line))
            is_kept = memchr(line.data, ':', line.len) != NULL;
        if (is_kept && !headers_is_folded(line))
            out = append_text(out, bytes_of_str("\r\n"));
        if (is_kept)
            out = append_text(out, line);
    }
    return append_text(out, bytes_of_str("\r\n\r\n"));
}

size_t headers_rewrite_room(struct bytes block, const struct headers_change *change)
{
    /* A line gets a CR if the sender ended it only with LF. */
    size_t room = 2 * block.len + sizeof HEADERS_VERSION "\r\n\r\n";

    for (const struct headers_field *field = change->added; field->name != NULL; field++)
        room += strlen(field->name) + field->value.len + sizeof "\r\n: ";
    return room;
}
