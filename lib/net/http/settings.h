/* http_settings: the operator's options for origins (origin.h) and cookies (login.h).
 *
 * Plain data, part of a program's options. The members after <allowed>, and <ignores_header>, are no options: set them
 * in a copy.
 *
 * Ownership  The texts belong to the program's options.
 * Threads    Any: constant once the options are read. */
#ifndef NATTER_LIB_NET_HTTP_SETTINGS_H
#define NATTER_LIB_NET_HTTP_SETTINGS_H

#include <stdbool.h>

/* If neither of the first two is set, all origins are allowed, but foreign ones need credentials (origin.h). */
struct origin_policy {
    bool is_same; /* only pages from the host and port in the request's Host header */
    /* Only pages of these origins, separated by spaces: "https://app.example:8443", or "*". NULL or empty: any. */
    const char *allowed;
    bool is_encrypted; /* the port uses TLS: a Host header without a port means 443 instead of 80 */
    bool is_loopback;  /* the socket's other end has a loopback address */
    bool ignores_credentials; /* the server has no login, so it allows no foreign page */
};

struct http_login_rules {
    struct origin_policy origins;
    const char *token_cookie; /* names of cookies; NULL or empty: none */
    const char *jwt_cookie;
    const char *user_cookie;
    const char *pass_cookie;
    bool ignores_header; /* Authorization may be meant for a proxy in front of the node */
};

#endif
