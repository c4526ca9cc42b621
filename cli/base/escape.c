#include "cli/base/escape.h"

#include "lib/base/utf8.h"

/* Removes the printable characters from the front of *rest and returns them. */
static struct bytes take_printable(struct bytes *rest)
{
    struct bytes printable = *rest;
    size_t len;

    while ((len = utf8_printable_len(*rest)) > 0)
        *rest = bytes_after(*rest, len);
    printable.len -= rest->len;
    return printable;
}

void escape_put(struct buffer *out, struct bytes text)
{
    while (text.len > 0) {
        buffer_put(out, take_printable(&text));
        if (text.len == 0)
            return;
        buffer_printf(out, "\\x%02x", (unsigned char)*text.data);
        text = bytes_after(text, 1);
    }
}

void escape_put_json(struct buffer *out, struct bytes document)
{
    while (document.len > 0) {
        uint32_t point;
        size_t len;

        buffer_put(out, take_printable(&document));
        if (document.len == 0)
            return;
        len = utf8_read(document, &point);
        buffer_printf(out, "\\u%04x", len == 0 ? 0xfffd : (unsigned)point);
        document = bytes_after(document, len == 0 ? 1 : len);
    }
}
