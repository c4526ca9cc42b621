/* replay: sends stored messages (last_values.h) to a client, as fast as it reads them.
 *
 * A new subscription gets the values that its pattern matches, also those of imported streams. Meanwhile its live
 * messages wait (waiting.h). A value that changes before it was sent is left out, since the new one is among the live
 * messages:
 *
 *     SUB prices.* 1     HMSG prices.A 1 ...   Nats-Last-Value-Age: 1520
 *                        HMSG prices.B 1 ...   Nats-Last-Value-Age: 310
 *                        MSG prices.A 1 ...
 *
 * A request to REPLAY_REQUEST_SUBJECT gets the values that its payload matches. docs/reference/protocol.md describes
 * both.
 *
 * Ownership  The client's struct waiting owns its replays.
 * Threads    The client's shard.
 * Limits     REPLAY_REQUESTS_MAX unfinished requests of a client. Its account is charged for values that are looked at
 *            but not sent. */
#ifndef NATTER_NODE_BROKER_CLIENT_REPLAY_H
#define NATTER_NODE_BROKER_CLIENT_REPLAY_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"

struct client;
struct last_value;
struct subscription;

#define REPLAY_REQUEST_SUBJECT "$SYS.REQ.LAST_VALUE"
#define REPLAY_REQUESTS_MAX 256

/* Headers that the node adds to stored messages. Those of publishers are removed first: see storable.h. */
#define LAST_VALUE_AGE_HEADER "Nats-Last-Value-Age"
#define LAST_VALUE_SUBJECT_HEADER "Nats-Subject" /* only in the answers to a request */

/* Stored messages move to the outbox until it has this many bytes. If it never has fewer, they come in portions of this
 * size. */
#define REPLAY_READY_BYTES ((size_t)64 << 10)

/* Call this when <sub> has been added, with its imports. Does nothing if it cannot match a stored message, or has a
 * queue group. Sends nothing yet. STATUS_OUT_OF_MEMORY: remove the subscription. */
enum status replay_begin(struct client *c, struct subscription *sub);

/* Begins anew for a subscription that has no requests. It keeps all its live messages, so it may get a value twice.
 * STATUS_OUT_OF_MEMORY: close the client. */
enum status replay_repeat(struct client *c, struct subscription *sub);

/* Accepts a request for the values that match <pattern>, which may be any bytes. The answers go to <sub>, with the
 * subject <reply>. No batch may be pending. May close the client. */
void replay_request(struct client *c, struct subscription *sub, struct bytes reply,
                    struct bytes pattern);

/* Appends a message of the history, as client_send_message() does. False when out of memory. */
bool replay_send_kept(struct subscription *sub, struct bytes subject, struct bytes reply,
                      const struct last_value *message);

/* The functions below need c->waiting. */

/* Sends the next stored messages, if the outbox has room. Removes subscriptions that reach their maximum, so no batch
 * may be pending. May close the client. */
void replay_refill(struct client *c);

/* Returns up to which size the outbox takes stored messages now. They get their share of an outbox that others keep
 * full. */
size_t replay_portion_end(const struct client *c);

/* Ends what is being sent to <sub>, which is about to be freed; NULL: to all its subscriptions. */
void replay_forget(struct client *c, const struct subscription *sub);

/* Call this when the client may have moved to another shard. */
void replay_follow_client(struct client *c);

/* Memory for its replays. */
size_t replay_bytes(const struct client *c);

#endif
