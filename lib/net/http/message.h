/* http_message: an HTTP request as plain data.
 *
 * Code that answers requests needs no socket, so it can be tested with plain values.
 *
 * Ownership  A request owns nothing: its texts are valid while it is being answered.
 * Threads    Any.
 * Memory     Allocates nothing. */
#ifndef NATTER_LIB_NET_HTTP_MESSAGE_H
#define NATTER_LIB_NET_HTTP_MESSAGE_H

#include "lib/base/bytes.h"

#define HTTP_HEADERS_MAX 64

/* Methods other than these are HTTP_OTHER. */
enum http_method {
    HTTP_GET,
    HTTP_HEAD,
    HTTP_POST,
    HTTP_PUT,
    HTTP_DELETE,
    HTTP_OPTIONS,
    HTTP_OTHER
};

struct http_header {
    struct bytes name; /* as sent */
    struct bytes value;
};

struct http_request {
    enum http_method method;
    struct bytes path;  /* as sent, up to the '?'; at least "/" */
    struct bytes query; /* after the '?'; empty if there is none */
    struct bytes body;
    struct http_header headers[HTTP_HEADERS_MAX];
    size_t header_count;
};

/* Finds the first header called <name>, ignoring case. False if there is none. */
bool http_request_header(const struct http_request *request, const char *name, struct bytes *value);

/* For a request that a trusted proxy has sent: writes the rightmost address of X-Forwarded-For that is not among the
 * <proxies> (see ip_networks_contain()) to <ip>, which has <size> bytes. Clients can forge the addresses before it.
 * Stops at an entry that is no address. Leaves <ip> unchanged if it finds none. */
void http_request_client(const struct http_request *request, const char *proxies, char *ip,
                         size_t size);

enum http_parameter {
    HTTP_PARAMETER_MISSING, /* <out> is empty */
    HTTP_PARAMETER_FOUND,
    HTTP_PARAMETER_BAD /* longer than <size> allows, '%' without two hex digits, or a NUL byte */
};

/* Finds the first query parameter called <name>, decodes "%41" and '+', and writes its value to <out>,
 * NUL-terminated. "name" without '=' has an empty value. */
enum http_parameter http_request_parameter(const struct http_request *request, const char *name,
                                           char *out, size_t size);

/* Decodes "%41" in a path; '+' stays as it is. False if the text is bad, as for HTTP_PARAMETER_BAD. */
bool http_decode_path(struct bytes text, char *out, size_t size);

/* The reason phrase: "Not Found" for 404. It knows the statuses that natter sends, and returns "Unknown" for others. */
const char *http_reason(int status);

#endif
