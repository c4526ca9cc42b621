#include "lib/net/http/message.h"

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

static int hex_digit(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c = (char)(c | 0x20);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Removes one character from the front of *text and decodes it. Returns -1 if it is invalid. */
static int decode_char(struct bytes *text)
{
    int high;
    int low;

    if (text->data[0] != '%') {
        int c = (unsigned char)text->data[0];

        *text = bytes_after(*text, 1);
        return c;
    }
    high = text->len < 3 ? -1 : hex_digit(text->data[1]);
    low = text->len < 3 ? -1 : hex_digit(text->data[2]);
    if (high < 0 || low < 0)
        return -1;
    *text = bytes_after(*text, 3);
    return high * 16 + low;
}

static bool decode_text(struct bytes text, bool plus_is_blank, char *out, size_t size)
{
    size_t len = 0;

    while (text.len > 0) {
        bool is_blank = plus_is_blank && text.data[0] == '+';
        int c = decode_char(&text);

        if (c <= 0 || len + 1 >= size) {
            out[0] = '\0';
            return false;
        }
        out[len++] = is_blank ? ' ' : (char)c;
    }
    out[len] = '\0';
    return true;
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

const char *http_reason(int status)
{
    static const struct {
        int status;
        const char *reason;
    } reasons[] = {
        {100, "Continue"},
        {200, "OK"},
        {201, "Created"},
        {202, "Accepted"},
        {204, "No Content"},
        {301, "Moved Permanently"},
        {302, "Found"},
        {303, "See Other"},
        {304, "Not Modified"},
        {307, "Temporary Redirect"},
        {308, "Permanent Redirect"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {403, "Forbidden"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {406, "Not Acceptable"},
        {408, "Request Timeout"},
        {409, "Conflict"},
        {410, "Gone"},
        {411, "Length Required"},
        {413, "Payload Too Large"},
        {414, "URI Too Long"},
        {415, "Unsupported Media Type"},
        {417, "Expectation Failed"},
        {421, "Misdirected Request"},
        {429, "Too Many Requests"},
        {431, "Request Header Fields Too Large"},
        {500, "Internal Server Error"},
        {501, "Not Implemented"},
        {502, "Bad Gateway"},
        {503, "Service Unavailable"},
        {504, "Gateway Timeout"},
        {505, "HTTP Version Not Supported"},
    };

    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++) {
        if (reasons[i].status == status)
            return reasons[i].reason;
    }
    return "Unknown";
}
