/* no_responders: the answer to a request that nobody received.
 *
 *     HMSG <reply> <sid> 16 16 CRLF NATS/1.0 503 CRLF CRLF CRLF
 *
 * It goes only to the client that sent the request, if it set no_responders in CONNECT and has a plain
 * subscription that matches the reply subject. It does not count towards the subscription's maximum.
 *
 * If a request goes only to other shards, the responder there may have unsubscribed meanwhile. Each such
 * shard reports back, and the client is answered when all of them have reported:
 *
 *     client's shard --request--> other shards, no_responders_expect()
 *                    <--SHARD_MESSAGES_NO_RESPONDERS-- each shard without a receiver
 *
 * Several requests may have the same reply subject. So each copy of a request that goes to another shard has
 * a number, client_ref.copy, and the report repeats it.
 *
 * A request that passes through service imports has another reply subject in each account. Reports name that
 * one, and all of them count for the client's request.
 *
 * Threads   the client's shard.
 * Limits    NO_RESPONDERS_EXPECTED requests that wait for reports; older ones are never answered. If the
 *           searches for the inboxes of one batch take NO_RESPONDERS_VISITS_MAX (step.h), the rest is not answered. */
#ifndef NATTER_NODE_BROKER_DELIVERY_NO_RESPONDERS_H
#define NATTER_NODE_BROKER_DELIVERY_NO_RESPONDERS_H

#include "lib/base/bytes.h"

#include <stdint.h>

#define NO_RESPONDERS_EXPECTED 1024 /* a power of two */
#define NO_RESPONDERS_VISITS_MAX 50000

struct client_ref;
struct client;
struct shard;
struct subscription;

/* A request that went only to other shards. */
struct expected_reports {
    uint64_t cid;
    uint64_t reply;  /* digest of the reply subject */
    uint64_t copies; /* the copies without a report yet: bits client_ref.copy % 64 */
    uint32_t left;   /* reports that are missing */
};

/* The last of these requests on a shard. */
struct no_responders {
    struct expected_reports ring[NO_RESPONDERS_EXPECTED];
    uint32_t count; /* total ever added */
};

/* Answers a request of <c> that nobody received. Does nothing if <reply> is empty. */
void no_responders_send(struct client *c, struct bytes reply);

/* Notes that a request of <c> went only to other shards, of which up to <reports> may report that nobody
 * received it. <copies_before>: shard->delivery->source.client_ref.copy before the request was sent. */
void no_responders_expect(struct client *c, struct bytes reply, uint32_t reports,
                          uint32_t copies_before);

/* Reports that nobody on this shard received a request: to the client that sent it, or to its shard. Does nothing if
 * <reply> is empty, or if there is no such client. */
void no_responders_report(struct shard *shard, const struct client_ref *client_ref,
                          struct bytes reply);

/* Receives one report of no_responders_report(), on the client's shard. Answers the client after the last one. Unknown
 * clients and requests are ignored. */
void no_responders_reported(struct shard *shard, const struct client_ref *client_ref,
                            struct bytes reply);

/* Returns a subscription of the client without a queue group that matches <reply>. NULL if there is none, or the client
 * is closing. */
struct subscription *no_responders_find_inbox(struct client *c, struct bytes reply);

#endif
