/* stored: lets the store (api/store.h) send to a client in chunks, as fast as the client reads.
 *
 * A new subscription may match more stored messages than its outbox can take. So after each write, stored_refill() sets
 * a limit for the outbox, and calls the store. The store calls subscription_send_stored() as long as client_has_room().
 * These messages are one *chunk*. Live messages for the subscription wait meanwhile (waiting.h). If the outbox stays
 * empty, no write will follow, so a timer asks for the next chunk.
 *
 * Each client gets its own copy of a chunk, and after a partition thousands of clients catch up at once. The
 * unwritten chunks of a shard therefore share an *allowance*, which the runtime derives from the free memory. Clients
 * queue while it is used up. Fast readers go to the front, so a new subscriber does not wait for all slow readers. A
 * *reserve* with one chunk for each user keeps stalled clients from delaying the others. When that is full too, one
 * chunk at a time may exceed the allowance. This *overcommit* keeps stalled clients from stopping the others.
 *
 * A *reader* is a client that catches up with history messages. It also gets *notices* from the node, for example "gap"
 * if messages are missing, and "live" after the last stored one. A *retained* value is one that was published with the
 * retain flag of MQTT.
 *
 * The store calls the functions in stored.c that this header does not declare: see api/store.h.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_CLIENT_STORED_H
#define NATTER_NODE_BROKER_CLIENT_STORED_H

#include "node/broker/api/store.h"
#include "node/broker/client/client.h"

/* Stored messages move to the outbox until it has this many bytes. If it never has fewer, they come in chunks of this
 * size. */
#define STORED_READY_BYTES ((size_t)64 << 10)

/* Whether the store has a state in the client. */
static inline bool stored_knows(const struct client *c)
{
    return store_callbacks != NULL && c->states[store_slot] != NULL;
}

/* Whether <sub> gets values and notices from the store of <account> while it exists. Importers get none. */
bool stored_reaches(const struct subscription *sub, const struct account *account,
                    bool is_retained);

/* These call the store if there is one: see struct store_callbacks. False when out of memory. */
bool stored_subscribe(struct subscription *sub, bool is_repeated);
bool stored_begin_reader(struct client *c, const struct bytes *last_id, struct bytes sid);
void stored_start_reader(struct client *c);
void stored_forget(struct client *c, const struct subscription *sub);

/* Sends a NATS client one of the node's own messages for a reader. <id> may be empty. */
void stored_send_notice(struct client *c, struct bytes sid, struct bytes id, struct bytes text);

/* Returns when the allowance permits the next chunk, on the clock of shard->now_ns. */
uint64_t stored_queue_due_ns(const struct shard *shard);

/* Refills the clients that wait for the allowance, as far as it reaches. No batch may be pending. */
void stored_serve_queue(struct shard *shard);

/* The rest needs c->waiting. */

/* Sends the next chunk. Removes subscriptions that reach their maximum, so no batch may be pending. May close the
 * client. With <is_urgent>, the chunk does not wait for the allowance. Returns whether the store has more. */
bool stored_refill(struct client *c, bool is_urgent);

/* Whether the outbox has stored messages. */
bool stored_is_unwritten(const struct client *c);

/* Call it before waiting_follow_client(). */
void stored_follow_client(struct client *c);

/* Refuses a SUB to READ_PREFIX with a message to its sid. Most -ERR texts do not name the subscription. */
void stored_refuse_reader(struct client *c, struct bytes sid, struct bytes pattern,
                          enum status why);

/* Passes a request for the values of <pattern> to the store. The answers go to <inbox>, with the subject <reply>. No
 * batch may be pending. Closes the client if memory runs out. */
void stored_request(struct subscription *inbox, struct bytes reply, struct bytes pattern);

/* Passes the request to the store. No batch may be pending. Closes the client if memory runs out. */
void stored_count(struct client *c, const struct count_request *request);

#endif
