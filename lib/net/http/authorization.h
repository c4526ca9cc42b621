/* http_authorization: reads the credentials that a client sends with a request.
 *
 *     Authorization: Basic YWRtaW46c2VzYW1l      user "admin", password "sesame"
 *     Authorization: Bearer 3f2a9c01b7d5         a token
 *     Authorization: Basic M2YyYTljMDFiN2Q1Og==  a user without a password is a token too, as in NATS URLs
 *
 * Threads  Any.
 * Memory   Allocates nothing. Erase the result when you no longer need it. */
#ifndef NATTER_LIB_NET_HTTP_AUTHORIZATION_H
#define NATTER_LIB_NET_HTTP_AUTHORIZATION_H

#include "lib/net/http/message.h"

#define HTTP_CREDENTIAL_MAX 1023 /* bytes of a user, a password and a token */

enum http_credentials_kind {
    HTTP_CREDENTIALS_NONE,     /* there is no such header */
    HTTP_CREDENTIALS_PASSWORD, /* <user> and <secret> */
    HTTP_CREDENTIALS_TOKEN,    /* <secret> */
    HTTP_CREDENTIALS_BAD /* two headers, another scheme, bad base64, a NUL byte, too long, or empty */
};

struct http_credentials {
    enum http_credentials_kind kind;
    char user[HTTP_CREDENTIAL_MAX + 1];
    char secret[HTTP_CREDENTIAL_MAX + 1];
};

void http_authorization_read(const struct http_request *request, struct http_credentials *out);

/* For tokens of any length: removes "Bearer " from the front of the header's value. False for another scheme. */
bool http_authorization_take_bearer(struct bytes *value);

/* For a token from another header: sets out->secret. Returns HTTP_CREDENTIALS_TOKEN or HTTP_CREDENTIALS_BAD. */
enum http_credentials_kind http_authorization_read_token(struct bytes token,
                                                         struct http_credentials *out);

#endif
