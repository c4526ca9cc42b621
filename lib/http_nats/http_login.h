/* http_login: the credentials of an HTTP request or a WebSocket upgrade, as members of CONNECT.
 *
 * An Authorization header comes first. Without one, the cookies count. Browsers add cookies and remembered passwords
 * to the requests of any page (CSRF). So these count only for pages of this server, and those that the policy names.
 *
 * Threads  Any.
 * Memory   Only the caller's buffer allocates. */
#ifndef NATTER_LIB_HTTP_NATS_HTTP_LOGIN_H
#define NATTER_LIB_HTTP_NATS_HTTP_LOGIN_H

#include "lib/base/buffer.h"
#include "lib/net/http/origin.h"

struct http_login_rules {
    struct origin_policy origins;
    const char *token_cookie; /* names of cookies; NULL or empty: none */
    const char *jwt_cookie;
    const char *user_cookie;
    const char *pass_cookie;
    bool ignores_header; /* Authorization may be meant for a proxy in front of the node */
};

enum http_login {
    HTTP_LOGIN_READ,   /* also if there are no credentials */
    HTTP_LOGIN_BAD,    /* the Authorization header is invalid */
    HTTP_LOGIN_FOREIGN /* it has such cookies or a password, but its page may not use them */
};

/* Whether the page that sent the request may use cookies. */
bool http_login_trusts_page(const struct origin_policy *origins,
                            const struct http_request *request);

/* Adds "auth_token", "user" and "pass" to the open JSON object in <out>, as far as the request has them. Adds nothing
 * unless it returns HTTP_LOGIN_READ. */
enum http_login http_login_put(const struct http_login_rules *rules,
                               const struct http_request *request, struct buffer *out);

#endif
