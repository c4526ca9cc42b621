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

/* Takes the first line of *block, and writes it and the <added> headers, without the last CR LF. */
static char *begin_block(struct bytes *block, const struct headers_field *added, char *out)
{
    struct bytes line;

    /* The Python client also looks for headers in the first line. */
    if (!headers_take_line(block, &line) ||
        !bytes_start_with(line, bytes_of_str(HEADERS_VERSION)) ||
        memchr(line.data, ':', line.len) != NULL)
        line = bytes_of_str(HEADERS_VERSION);
    out = append_text(out, line);
    for (const struct headers_field *field = added; field->name != NULL; field++) {
        out = append_text(append_text(out, bytes_of_str("\r\n")), bytes_of_str(field->name));
        out = append_text(append_text(out, bytes_of_str(": ")), field->value);
    }
    return out;
}

char *headers_rewrite(struct bytes block, const struct headers_change *change, char *out)
{
    struct bytes line;
    bool is_kept = false;

    out = begin_block(&block, change->added, out);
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
    return block.len + headers_prepend_room(block, change->added);
}

static const struct headers_field no_fields[] = {{0}};

size_t headers_clean(struct bytes block, const char *const *dropped, char *out)
{
    struct headers_change change = {no_fields, dropped};
    size_t len;

    while (*change.dropped != NULL && !headers_mention(block, *change.dropped))
        change.dropped++; /* saves comparing each line with that name */
    len = (size_t)(headers_rewrite(block, &change, out) - out);
    if (len > block.len)
        len = (size_t)(headers_rewrite(bytes_of("", 0), &change, out) - out);
    return len > block.len ? 0 : len;
}

size_t headers_clean_room(struct bytes block)
{
    return headers_rewrite_room(block, &(struct headers_change){.added = no_fields});
}

char *headers_prepend(struct bytes block, const struct headers_field *added, char *out)
{
    out = append_text(begin_block(&block, added, out), bytes_of_str("\r\n"));
    return append_text(out, block.len > 0 ? block : bytes_of_str("\r\n"));
}

size_t headers_prepend_room(struct bytes block, const struct headers_field *added)
{
    size_t room = block.len + sizeof HEADERS_VERSION "\r\n\r\n";

    for (const struct headers_field *field = added; field->name != NULL; field++)
        room += strlen(field->name) + field->value.len + sizeof "\r\n: ";
    return room;
}

bool headers_mention(struct bytes block, const char *name)
{
    size_t len = strlen(name);
    size_t before = strcspn(name, "-");

    while (block.len >= len) {
        const char *dash = memchr(block.data + before, '-', block.len - len + 1);

        if (dash == NULL)
            return false;
        if (bytes_equal_nocase(bytes_of(dash - before, len), name))
            return true;
        block = bytes_after(block, (size_t)(dash - before - block.data) + 1);
    }
    return false;
}
