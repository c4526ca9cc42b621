/* http_tunnel: asks an HTTP proxy to connect a socket with another host (RFC 9110, section 9.3.6).
 *
 *     CONNECT hub.example.com:443 HTTP/1.1  -->  HTTP/1.1 200 OK, headers, an empty line; then the bytes of that host
 *
 * The proxy resolves the host's name. Its answer is not trusted: only the number of its status reaches the log.
 *
 * Ownership  The tunnel is part of the caller's struct and owns the socket until it passes it on.
 * Threads    The loop's thread.
 * Limits     HTTP_TUNNEL_ANSWER_MAX, and the request's timeout for the whole answer.
 * Memory     Allocates nothing. */
#ifndef NATTER_LIB_NET_HTTP_TUNNEL_H
#define NATTER_LIB_NET_HTTP_TUNNEL_H

#include "lib/net/dialler.h"

#define HTTP_TUNNEL_ANSWER_MAX 8192 /* bytes, up to the empty line */

/* The proxy's answer, as far as it has arrived. Begin with a zeroed one. */
struct http_tunnel_answer {
    char begin[sizeof "HTTP/1.1 200 " - 1]; /* of the status line */
    size_t len;
    size_t total; /* with interim answers (1xx) before it */
    bool is_line_empty;
};

enum http_tunnel_verdict { HTTP_TUNNEL_MORE, HTTP_TUNNEL_OPEN, HTTP_TUNNEL_REFUSED };

/* Takes the next byte of the answer. After HTTP_TUNNEL_REFUSED, *error says why. Call it only while it returns
 * HTTP_TUNNEL_MORE. */
enum http_tunnel_verdict http_tunnel_read(struct http_tunnel_answer *answer, char byte,
                                          struct net_error *error);

struct http_tunnel_request {
    struct ev_loop *loop;
    const char *host; /* behind the proxy; a valid host of struct address */
    uint16_t port;
    const char *user;     /* at the proxy; NULL: none */
    const char *password; /* may be NULL; both have at most HTTP_CREDENTIAL_MAX bytes */
    uint64_t timeout_ns;
    dialler_done_fn *done; /* receives the same socket and peer, or an error */
    void *arg;
};

/* A zeroed tunnel is idle. */
struct http_tunnel {
    struct ev_loop *loop; /* NULL while idle */
    ev_io readable;
    ev_timer deadline;
    struct http_tunnel_answer answer;
    struct dialler_result result;
    dialler_done_fn *done;
    void *arg;
};

/* Takes the new socket in <proxy>, and sends the request. The tunnel must be idle. The arguments need not outlive the
 * call. The loop calls <done> exactly once, and never from within this function. The tunnel is idle again by then. */
void http_tunnel_start(struct http_tunnel *tunnel, const struct dialler_result *proxy,
                       const struct http_tunnel_request *request);

/* Closes the socket; <done> will not be called. Does nothing if the tunnel is idle. */
void http_tunnel_cancel(struct http_tunnel *tunnel);

#endif
