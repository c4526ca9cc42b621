#include "lib/nats/trace_context.h"

#include <string.h>

static bool consists_of(struct bytes text, const char *characters)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] == '\0' || strchr(characters, text.data[i]) == nullptr)
            return false;
    }
    return true;
}

static bool is_printable_ascii(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] < ' ' || text.data[i] > '~')
            return false;
    }
    return true;
}

static bool is_hex(struct bytes text, size_t len)
{
    return text.len == len && consists_of(text, "0123456789abcdef");
}

bool trace_context_is_parent(struct bytes text)
{
    struct bytes rest = text;
    struct bytes version = bytes_take_until(&rest, '-');
    struct bytes trace = bytes_take_until(&rest, '-');
    struct bytes parent = bytes_take_until(&rest, '-');
    struct bytes flags = bytes_take_until(&rest, '-');

    return is_hex(version, 2) && is_hex(trace, 32) && is_hex(parent, 16) && is_hex(flags, 2) &&
           !bytes_equal_str(version, "ff") && !consists_of(trace, "0") &&
           !consists_of(parent, "0") && is_printable_ascii(rest) &&
           (!bytes_equal_str(version, "00") || flags.data + flags.len == text.data + text.len);
}

bool trace_context_is_state(struct bytes rest)
{
    unsigned count = 0;

    while (rest.len > 0) {
        struct bytes value = bytes_trim(bytes_take_until(&rest, ','));
        struct bytes key;

        if (value.len == 0)
            continue;
        key = bytes_take_until(&value, '=');
        if (key.len == 0 || key.len > 256 || strchr("_-*/@", key.data[0]) != nullptr ||
            !consists_of(key, "abcdefghijklmnopqrstuvwxyz0123456789_-*/@") || value.len == 0 ||
            value.len > 256 || !is_printable_ascii(value) ||
            memchr(value.data, '=', value.len) != nullptr)
            return false;
        count++;
    }
    return count >= 1 && count <= 32;
}
