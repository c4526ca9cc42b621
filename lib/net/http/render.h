/* http_render: the head of an HTTP response, as text.
 *
 * Threads  Any.
 * Memory   Allocates through the buffer that it writes to. */
#ifndef NATTER_LIB_NET_HTTP_RENDER_H
#define NATTER_LIB_NET_HTTP_RENDER_H

#include "lib/base/buffer.h"

#define HTTP_HEAD_TEXT_MAX 1024 /* bytes of the head of a response */

/* How the client finds the end of the body. */
enum http_framing {
    HTTP_BY_LENGTH,
    HTTP_BY_CHUNKS,
    HTTP_BY_CLOSING /* a stream to an HTTP/1.0 client, which does not know chunks */
};

/* A header whose value is NULL is left out. */
struct http_head {
    int status;
    const char *content_type;
    const char *allow;
    const char *authenticate; /* WWW-Authenticate */
    const char *fields;       /* more header lines, each with CR LF */
    const char *connection; /* "close" or "keep-alive"; NULL: the default of the client's version */
    enum http_framing framing;
    size_t length; /* of the body, for HTTP_BY_LENGTH */
};

/* Whether a response with this status can have a body. */
bool http_status_has_body(int status);

/* Appends the head and the empty line after it. Streams get "Cache-Control: no-store". */
void http_render_head(struct buffer *out, const struct http_head *head);

#endif
