/* websocket_upgrade: the HTTP request that turns a connection into a WebSocket (RFC 6455, version 13).
 *
 *     GET / ... Sec-WebSocket-Key --> 101 Switching Protocols, then frames (lib/websocket/websocket.h)
 *                                 --> 400, 403, 405 ..., and the connection closes
 *     GET / without such headers  --> 200 for a load balancer's health check, and the connection closes
 *
 * Accepts any path; leaf nodes use /leafnode. The only sub-protocol is that of MQTT. A policy says from which
 * pages browsers may connect (origin.h).
 *
 * Ownership  Owns the request's text while it arrives.
 * Threads    One at a time.
 * Limits     HTTP_HEAD_BYTES_MAX for the whole request. The caller limits the time.
 * Memory     Allocates while the request arrives. If that fails, the request is rejected with 503. */
#ifndef NATTER_LIB_WEBSOCKET_WEBSOCKET_UPGRADE_H
#define NATTER_LIB_WEBSOCKET_WEBSOCKET_UPGRADE_H

#include "lib/base/buffer.h"
#include "lib/net/http/origin.h"
#include "lib/net/http/parse.h"

struct websocket_upgrade {
    struct http_parse *parse;
    struct origin_policy policy;
    char *allowed; /* owns policy.allowed */
    size_t bytes;  /* received so far */
    const char
        *refusal;     /* why the request was rejected, for the log; a constant, or NULL after 200 */
    bool is_leafnode; /* the path is that for leaf nodes */
    bool allows_compression; /* the caller may set it before the request arrives */
    /* The same, if the request is that of an MQTT client; otherwise it gets 404. */
    bool allows_mqtt;
    bool is_compressed; /* the response agrees to permessage-deflate; only for NATS clients */
};

enum websocket_upgrade_result {
    WEBSOCKET_UPGRADE_MORE,   /* the request is not complete yet */
    WEBSOCKET_UPGRADE_DONE,   /* <out> has the 101; frames follow */
    WEBSOCKET_UPGRADE_REFUSED /* <out> has the response: send it, then close. Do not call again */
};

/* Copies <policy>; NULL allows all origins. Returns false if out of memory; then no websocket_upgrade_fini() is
 * needed. */
bool websocket_upgrade_init(struct websocket_upgrade *upgrade, const struct origin_policy *policy);
void websocket_upgrade_fini(struct websocket_upgrade *upgrade); /* can be called again */

/* Reads more of the request, and appends the response to <out> when it is complete. */
enum websocket_upgrade_result websocket_upgrade_input(struct websocket_upgrade *upgrade,
                                                      struct bytes in, struct buffer *out);

/* Whether <request> is no upgrade, and has a path of the node's HTTP API. Its rejection names the option http. */
bool websocket_upgrade_is_plain_http(const struct http_request *request);

/* Whether <request> is a plain GET of "/". Cloud load balancers send it by default, and require the status 200. A
 * WebSocket request whose Upgrade header a proxy has removed still has its key, and is no health check. */
bool websocket_upgrade_is_health_check(const struct http_request *request);

/* Whether <request> has a path that ends in /mqtt, or offers the sub-protocol of MQTT [MQTT-6.0.0-3]. */
bool websocket_upgrade_is_mqtt(const struct http_request *request);

/* --- the other side: this program is the client --- */

#define WEBSOCKET_KEY_SIZE 25

/* Appends the request of a leaf node to <out>, and chooses <key>. <url> is "host:port", and then a path if there is
 * one: "hub:443/bus" asks for /bus/leafnode. False: the system has no random numbers. */
bool websocket_request(const char *url, char key[WEBSOCKET_KEY_SIZE], struct buffer *out);

/* Checks the whole response. Returns NULL if it accepts the request, or why not: a constant. */
const char *websocket_check_response(struct bytes response, const char *key);

#endif
