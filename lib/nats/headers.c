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
