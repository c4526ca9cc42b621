#include "node/auth/distinguished_name.h"

#include <ctype.h>

bool dn_add(struct distinguished_name *dn, struct bytes type, struct bytes value)
{
    size_t begin = dn->len;

    if (dn->count == DN_PARTS_MAX || DN_BYTES_MAX - dn->len < type.len + 1 + value.len)
        return false;
    for (size_t i = 0; i < type.len; i++)
        dn->room[dn->len++] = (char)toupper((unsigned char)type.data[i]);
    dn->room[dn->len++] = '=';
    for (size_t i = 0; i < value.len; i++)
        dn->room[dn->len++] = value.data[i];
    dn->parts[dn->count++] = bytes_of(dn->room + begin, dn->len - begin);
    return true;
}

/* --- parsing --------------------------------------------------------------------------------- */

/* Parses the text after a backslash: one literal byte, or two hexadecimal digits. */
static bool parse_escape(const char **text, char *out)
{
    const char *at = *text;
    int high = bytes_hex_digit(at[0]);
    int low = high < 0 ? -1 : bytes_hex_digit(at[1]);

    if (at[0] == '\0' || (low < 0 && isalnum((unsigned char)at[0])))
        return false;
    *out = low < 0 ? at[0] : (char)(16 * high + low);
    *text += low < 0 ? 1 : 2;
    return true;
}

/* Parses up to the next comma or plus sign. Strips unescaped spaces around the value. */
static bool parse_value(const char **text, char *out, size_t *len)
{
    size_t kept = 0; /* length without trailing spaces */

    *text += strspn(*text, " ");
    for (*len = 0; **text != '\0' && **text != ',' && **text != '+';) {
        bool is_escaped = **text == '\\';

        if (*len == DN_BYTES_MAX)
            return false;
        out[*len] = *(*text)++;
        if (is_escaped && !parse_escape(text, &out[*len]))
            return false;
        *len += 1;
        if (is_escaped || out[*len - 1] != ' ')
            kept = *len;
    }
    *len = kept;
    return true;
}

static struct bytes parse_type(const char **text)
{
    struct bytes type;

    *text += strspn(*text, " ");
    type = bytes_of(*text, strspn(*text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
                                         "0123456789.-"));
    *text += type.len;
    *text += strspn(*text, " ");
    return type;
}

/* Hexadecimal values such as "#0403" are not supported. */
static bool parse_part(struct distinguished_name *dn, const char **text)
{
    char value[DN_BYTES_MAX];
    struct bytes type = parse_type(text);
    size_t len;

    if (type.len == 0 || **text != '=' || (*text)[1] == '#')
        return false;
    ++*text;
    return parse_value(text, value, &len) && dn_add(dn, type, bytes_of(value, len));
}

bool dn_read(struct distinguished_name *dn, const char *text)
{
    bool is_part;

    dn->count = dn->len = 0;
    do {
        is_part = parse_part(dn, &text);
    } while (is_part && *text++ != '\0');
    return is_part;
}

/* --- comparison ------------------------------------------------------------------------------ */

bool dn_is_same(const struct distinguished_name *a, const struct distinguished_name *b)
{
    size_t i = 0;

    while (i < a->count && i < b->count && bytes_equal(a->parts[i], b->parts[i]))
        i++;
    return i == a->count && i == b->count;
}

static size_t count_equal_parts(const struct distinguished_name *dn, struct bytes part)
{
    size_t count = 0;

    for (size_t i = 0; i < dn->count; i++)
        count += bytes_equal(dn->parts[i], part);
    return count;
}

bool dn_is_alike(const struct distinguished_name *a, const struct distinguished_name *b)
{
    if (a->count != b->count)
        return false;
    for (size_t i = 0; i < a->count; i++) {
        if (count_equal_parts(a, a->parts[i]) != count_equal_parts(b, a->parts[i]))
            return false;
    }
    return true;
}

uint32_t dn_hash(const struct distinguished_name *dn)
{
    uint32_t sum = 0;

    for (size_t i = 0; i < dn->count; i++)
        sum += bytes_hash(dn->parts[i]);
    return sum;
}
