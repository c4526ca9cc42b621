#include "lib/base/url.h"

#include "lib/base/ip_network.h"
#include "lib/base/text.h"

#include <ctype.h>
#include <stdio.h>

static bool is_one_of(char byte, const char *set)
{
    return byte != '\0' && strchr(set, byte) != nullptr;
}

static struct bytes take_scheme(struct bytes *text)
{
    struct bytes scheme = bytes_of(text->data, 0);
    struct bytes rest;

    while (scheme.len < text->len && (isalnum((unsigned char)text->data[scheme.len]) ||
                                      is_one_of(text->data[scheme.len], "+-.")))
        scheme.len++;
    rest = bytes_after(*text, scheme.len);
    if (scheme.len == 0 || !bytes_skip(&rest, "://"))
        return bytes_of("", 0);
    *text = rest;
    return scheme;
}

static struct bytes before_path(struct bytes text)
{
    size_t len = 0;

    while (len < text.len && !is_one_of(text.data[len], "/?#"))
        len++;
    return bytes_of(text.data, len);
}

/* It may have a zone, as in "fe80::1%eth0". */
static bool is_bare_ipv6(struct bytes text)
{
    struct bytes ip = bytes_take_until(&text, '%');

    return ip.len > 0 && memchr(ip.data, ':', ip.len) != nullptr &&
           ip_parse(ip, (uint8_t[16]){}) > 0;
}

static bool read_address(struct url *url)
{
    struct bytes port = url->address;
    struct bytes host;
    uint64_t number = 0;

    if (bytes_skip(&port, "[")) {
        host = bytes_take_until(&port, ']');
        if (host.len + 2 > url->address.len || (port.len > 0 && !bytes_skip(&port, ":")))
            return false;
    } else if (is_bare_ipv6(port)) {
        host = port;
        port.len = 0;
    } else {
        host = bytes_take_until(&port, ':');
    }
    if (port.len > 0 && (!bytes_to_u64(port, UINT16_MAX, &number) || number == 0))
        return false;
    url->port = (uint16_t)number;
    return bytes_is_word(host) && text_copy(host, url->host, sizeof url->host);
}

bool url_parse(struct bytes text, enum url_kind kind, struct url *out)
{
    struct bytes searched;
    const char *at;

    if (text.len == 0)
        text = bytes_of("", 0);
    *out = (struct url){.user.data = "", .password.data = ""};
    out->scheme = take_scheme(&text);
    searched = kind == URL_WITH_PATH ? before_path(text) : text;
    at = memrchr(searched.data, '@', searched.len);
    if (at != nullptr) {
        size_t len = (size_t)(at - text.data);

        out->password = bytes_of(text.data, len);
        out->user = bytes_take_until(&out->password, ':');
        out->has_user = true;
        out->has_password = out->user.len < len;
        text = bytes_after(text, len + 1);
    }
    out->address = before_path(text);
    out->path = bytes_after(text, out->address.len);
    return read_address(out);
}

int url_take_byte(struct bytes *text)
{
    int high;
    int low;

    if (text->data[0] != '%') {
        int c = (unsigned char)text->data[0];

        *text = bytes_after(*text, 1);
        return c;
    }
    high = text->len < 3 ? -1 : bytes_hex_digit(text->data[1]);
    low = text->len < 3 ? -1 : bytes_hex_digit(text->data[2]);
    if (high < 0 || low < 0)
        return -1;
    *text = bytes_after(*text, 3);
    return high * 16 + low;
}

bool url_decode(struct bytes text, char *out)
{
    while (text.len > 0) {
        int byte = url_take_byte(&text);

        if (byte <= 0)
            return false;
        if (out != nullptr)
            *out++ = (char)byte;
    }
    if (out != nullptr)
        *out = '\0';
    return true;
}

static bool is_plain(char byte)
{
    return (byte >= 'a' && byte <= 'z') || (byte >= 'A' && byte <= 'Z') ||
           (byte >= '0' && byte <= '9') || (byte != '\0' && strchr("-._~", byte) != NULL);
}

void url_put_escaped(struct buffer *out, struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (is_plain(text.data[i]))
            buffer_put(out, bytes_of(text.data + i, 1));
        else
            buffer_printf(out, "%%%02X", (unsigned char)text.data[i]);
    }
}

void url_put_argument(struct buffer *out, const char *name, const char *value)
{
    if (value == NULL)
        return;
    buffer_printf(out, "%s=", name);
    url_put_escaped(out, bytes_of_str(value));
    buffer_put_str(out, "&");
}

void url_write_address(char out[URL_ADDRESS_SIZE], const char *host, uint16_t port)
{
    bool is_v6 = strchr(host, ':') != nullptr;

    snprintf(out, URL_ADDRESS_SIZE, "%s%.255s%s:%u", is_v6 ? "[" : "", host, is_v6 ? "]" : "",
             port);
}

bool url_is_cut(const char *url, const char *rest)
{
    const char *at = strchr(rest, '@');
    const char *scheme_end = strstr(rest, "://");

    return strchr(url, '@') == nullptr && at != nullptr &&
           (scheme_end == nullptr || at < scheme_end);
}
