#include "lib/net/http/message.h"

#include "lib/base/ip_network.h"
#include "lib/base/text.h"
#include "lib/base/url.h"

bool http_request_header(const struct http_request *request, const char *name, struct bytes *value)
{
    for (size_t i = 0; i < request->header_count; i++) {
        const struct http_header *header = &request->headers[i];

        if (bytes_equal_nocase(header->name, name)) {
            *value = header->value;
            return true;
        }
    }
    return false;
}

static bool decode_text(struct bytes text, bool plus_is_blank, char *out, size_t size)
{
    size_t len = 0;

    while (text.len > 0) {
        bool is_blank = plus_is_blank && text.data[0] == '+';
        int c = url_take_byte(&text);

        if (c <= 0 || len + 1 >= size) {
            out[0] = '\0';
            return false;
        }
        out[len++] = is_blank ? ' ' : (char)c;
    }
    out[len] = '\0';
    return true;
}

/* Some proxies add a port: "192.0.2.1:80", "[::1]:80". Others write "::ffff:192.0.2.1". */
static bool read_forwarded(struct bytes entry, char *ip, size_t size)
{
    unsigned char binary[IPV6_BYTES];
    struct bytes word;

    if (!bytes_take_word(&entry, &word))
        return false;
    if (bytes_skip(&word, "["))
        word = bytes_take_until(&word, ']');
    bytes_skip(&word, "::ffff:");
    if (memchr(word.data, '.', word.len) != NULL)
        word = bytes_take_until(&word, ':');
    return ip_parse(word, binary) != 0 && text_copy(word, ip, size);
}

void http_request_client(const struct http_request *request, const char *proxies, char *ip,
                         size_t size)
{
    for (size_t i = request->header_count; i-- > 0;) {
        struct bytes rest = request->headers[i].value;

        while (rest.len > 0 && bytes_equal_nocase(request->headers[i].name, "X-Forwarded-For")) {
            const char *comma = memrchr(rest.data, ',', rest.len);
            size_t len = comma == NULL ? 0 : (size_t)(comma - rest.data);

            if (!read_forwarded(bytes_after(rest, len + (comma != NULL)), ip, size) ||
                !ip_networks_contain(proxies, ip))
                return;
            rest.len = len;
        }
    }
}

bool http_decode_path(struct bytes text, char *out, size_t size)
{
    return decode_text(text, false, out, size);
}

enum http_parameter http_request_parameter(const struct http_request *request, const char *name,
                                           char *out, size_t size)
{
    struct bytes rest = request->query;

    while (rest.len > 0) {
        struct bytes value = bytes_take_until(&rest, '&');

        if (bytes_equal_str(bytes_take_until(&value, '='), name))
            return decode_text(value, true, out, size) ? HTTP_PARAMETER_FOUND : HTTP_PARAMETER_BAD;
    }
    out[0] = '\0';
    return HTTP_PARAMETER_MISSING;
}

/* The table is our own, because llhttp has only names such as "NOT_FOUND". */
const char *http_reason(int status)
{
    /* clang-format off */
    static const struct { int status; const char *text; } reasons[] = {
        {200, "OK"}, {202, "Accepted"}, {204, "No Content"},
        {303, "See Other"}, {304, "Not Modified"}, {307, "Temporary Redirect"},
        {400, "Bad Request"}, {401, "Unauthorized"}, {403, "Forbidden"}, {404, "Not Found"},
        {405, "Method Not Allowed"}, {408, "Request Timeout"}, {409, "Conflict"}, {413, "Payload Too Large"},
        {415, "Unsupported Media Type"},
        {417, "Expectation Failed"}, {429, "Too Many Requests"}, {431, "Request Header Fields Too Large"},
        {500, "Internal Server Error"}, {501, "Not Implemented"}, {502, "Bad Gateway"},
        {503, "Service Unavailable"},
        {504, "Gateway Timeout"}, {505, "HTTP Version Not Supported"}, {507, "Insufficient Storage"},
    };
    /* clang-format on */

    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++) {
        if (reasons[i].status == status)
            return reasons[i].text;
    }
    return "Unknown";
}
