#include "lib/net/http/login.h"

bool http_login_trusts_origin(const struct origin_policy *origins,
                              const struct http_request *request)
{
    struct bytes origin;

    if (!origin_of(request, &origin))
        return origin_is_own(request);
    return origin_is_allowed(origins, request) &&
           (origins->is_same || origin_is_listed(origins, request) ||
            origin_is_surely_own(origins, request));
}

/* {"typ":"JWT","alg":"ed25519 in base64: the libraries of NATS begin each user JWT like this, and nobody else does. */
#define NATS_JWT_START "eyJ0eXAiOiJKV1QiLCJhbGciOiJlZDI1NTE5"

/* The value of the first cookie with this name, or nothing (RFC 6265, 4.2). */
static struct bytes find_cookie(const struct http_request *request, const char *name)
{
    for (size_t i = 0; name != NULL && name[0] != '\0' && i < request->header_count; i++) {
        struct bytes rest = request->headers[i].value;

        while (rest.len > 0 && bytes_equal_nocase(request->headers[i].name, "Cookie")) {
            struct bytes value = bytes_take_until(&rest, ';');

            bytes_skip(&value, " ");
            if (!bytes_equal_str(bytes_take_until(&value, '='), name))
                continue;
            if (value.len >= 2 && value.data[value.len - 1] == '"' && bytes_skip(&value, "\""))
                value.len--;
            return value;
        }
    }
    return bytes_of("", 0);
}

static enum http_login_result read_authorization(const struct origin_policy *origins,
                                                 const struct http_request *request,
                                                 struct bytes header, struct http_login *out)
{
    /* Signed tokens are often longer than HTTP_CREDENTIAL_MAX. */
    if (http_authorization_take_bearer(&header) && header.len > 0) {
        *(bytes_start_with(header, bytes_of_str(NATS_JWT_START)) ? &out->jwt : &out->token) =
            header;
        return HTTP_LOGIN_READ;
    }
    if (!http_login_trusts_origin(origins, request))
        return HTTP_LOGIN_FOREIGN;
    http_authorization_read(request, &out->basic);
    if (out->basic.kind == HTTP_CREDENTIALS_BAD)
        return HTTP_LOGIN_BAD;
    if (out->basic.kind == HTTP_CREDENTIALS_PASSWORD)
        out->user = bytes_of_str(out->basic.user);
    *(out->basic.kind == HTTP_CREDENTIALS_TOKEN ? &out->token : &out->password) =
        bytes_of_str(out->basic.secret);
    return HTTP_LOGIN_READ;
}

enum http_login_result http_login_read(const struct http_login_rules *rules,
                                       const struct http_request *request, struct http_login *out)
{
    struct bytes header;

    *out = (struct http_login){0};
    if (!rules->ignores_header && http_request_header(request, "Authorization", &header))
        return read_authorization(&rules->origins, request, header, out);
    out->token = find_cookie(request, rules->token_cookie);
    out->jwt = find_cookie(request, rules->jwt_cookie);
    out->user = find_cookie(request, rules->user_cookie);
    out->password = find_cookie(request, rules->pass_cookie);
    if (out->token.len + out->jwt.len + out->user.len + out->password.len == 0 ||
        http_login_trusts_origin(&rules->origins, request))
        return HTTP_LOGIN_READ;
    *out = (struct http_login){0};
    return HTTP_LOGIN_FOREIGN;
}
