/* http_login: the credentials of an HTTP request or a WebSocket upgrade.
 *
 * An Authorization header comes first. Without one, the cookies count. Browsers add cookies and remembered passwords
 * to the requests of any page (CSRF). So these count only for pages of this server, and those that the policy names.
 * The entry "*" names none.
 *
 * Threads  Any.
 * Memory   Never allocates. */
#ifndef NATTER_LIB_NET_HTTP_LOGIN_H
#define NATTER_LIB_NET_HTTP_LOGIN_H

#include "lib/net/http/authorization.h"
#include "lib/net/http/origin.h"

/* The texts point into the request, or into <basic>. An empty one was not sent. */
struct http_login {
    struct bytes token;
    struct bytes jwt;
    struct bytes user;
    struct bytes password;
    struct http_credentials basic;
};

enum http_login_result {
    HTTP_LOGIN_READ,   /* also if there are no credentials */
    HTTP_LOGIN_BAD,    /* the Authorization header is invalid */
    HTTP_LOGIN_FOREIGN /* it has such cookies or a password, but its origin may not use them */
};

/* Whether the page that sent the request may use cookies. */
bool http_login_trusts_origin(const struct origin_policy *origins,
                              const struct http_request *request);

/* The texts are empty unless it returns HTTP_LOGIN_READ. Wipe *out after use. */
enum http_login_result http_login_read(const struct http_login_rules *rules,
                                       const struct http_request *request, struct http_login *out);

#endif
