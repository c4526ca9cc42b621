/* http_parse: parses HTTP/1.x requests from a stream of bytes.
 *
 *     while ((result = http_parse_next(parse, &rest, &request)) == HTTP_PARSE_WHOLE)
 *         answer(&request);
 *
 * The input may be split anywhere; each byte is parsed once. A library (library.h) checks the grammar. This module
 * assembles whole requests, and also rejects requests that two servers might read differently (request
 * smuggling): a repeated Content-Length or Transfer-Encoding, folded lines, blanks in header names, no Host.
 *
 * llhttp is stricter than http-parser. For example, it also rejects a line that ends in LF without CR, and a target
 * with bytes outside ASCII.
 *
 * Ownership  The parser owns the text of the current request.
 * Threads    One at a time.
 * Limits     HTTP_HEAD_BYTES_MAX for the head, HTTP_BODY_BYTES_MAX for the body.
 * Memory     Allocates while a request arrives. If that fails, the request is rejected with 503. */
#ifndef NATTER_LIB_NET_HTTP_PARSE_H
#define NATTER_LIB_NET_HTTP_PARSE_H

#include "lib/base/buffer.h"
#include "lib/net/http/message.h"

#define HTTP_HEAD_BYTES_MAX ((size_t)16 << 10) /* or 431 */
#define HTTP_BODY_BYTES_MAX ((size_t)64 << 10) /* or 413 */

struct http_parse;

/* NULL if out of memory. */
struct http_parse *http_parse_new(void);
void http_parse_free(struct http_parse *parse); /* ignores NULL */

enum http_parse_result {
    HTTP_PARSE_MORE,    /* all input was used, and the request is not complete */
    HTTP_PARSE_EXPECTS, /* the head is complete, and the client waits for "100 Continue" */
    HTTP_PARSE_WHOLE,   /* *request is complete; its texts are valid until the next call */
    HTTP_PARSE_REFUSED  /* http_parse_status() has the status to answer; do not call again */
};

/* Parses up to the end of one request, and removes the bytes it used from the front of *in. */
enum http_parse_result http_parse_next(struct http_parse *parse, struct bytes *in,
                                       struct http_request *request);

/* Instead of http_parse_next(), for bodies of any size. Call http_parse_head() until it returns HTTP_PARSE_WHOLE, and
 * sets *request without a body. Then call http_parse_body() until it returns the same, also if there is no body. It
 * appends to <body>, which the caller limits. Neither returns HTTP_PARSE_EXPECTS. */
enum http_parse_result http_parse_head(struct http_parse *parse, struct bytes *in,
                                       struct http_request *request);
enum http_parse_result http_parse_body(struct http_parse *parse, struct bytes *in,
                                       struct buffer *body);

/* Whether the complete head asks for "100 Continue". */
bool http_parse_expects_continue(const struct http_parse *parse);

bool http_is_header_name(struct bytes name);

/* Sets *request again. The last call of http_parse_next() must have returned HTTP_PARSE_WHOLE. */
void http_parse_repeat(const struct http_parse *parse, struct http_request *request);

/* Frees the texts of a request for which http_parse_next() has returned HTTP_PARSE_WHOLE. */
void http_parse_release(struct http_parse *parse);

/* The status of a rejected request: 400, 413, 431, 503 or 505. */
int http_parse_status(const struct http_parse *parse);

/* Whether part of a request has arrived. */
bool http_parse_has_begun(const struct http_parse *parse);

/* The form that the client expects the response in. */
struct http_response_format {
    bool is_head;     /* a HEAD request: no body */
    bool is_old;      /* HTTP/1.0: no chunked encoding */
    bool keeps_alive; /* the connection stays open for more requests */
};

/* For the current request, or the last one. */
struct http_response_format http_parse_manner(const struct http_parse *parse);

#endif
