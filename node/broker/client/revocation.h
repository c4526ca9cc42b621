/* revocation: ends all tokens of an end user before they expire.
 *
 * With the option "revocable", a backend publishes any message to $SYS.REVOKE.ann. The store (api/store.h) keeps the
 * time of that message, and replicates it like a last value. A token of ann is revoked if it was issued until then:
 *
 *     a backend publishes     find_revocation_fault()     refuses a message that would have no effect
 *     the store has it        revocation_mark()           on the shard where it arrives, at each node
 *                             revocation_apply()          on each shard: closes the clients, as at an expiry
 *     a client logs in        login_is_revoked()          also before its will is published
 *
 * The messages themselves go only to the stores and to other nodes: see delivery/plan.c.
 *
 * Each shard lists its revocable clients in buckets, by the hash of the user's name. A revocation marks one bucket in
 * every shard, so it needs no memory, and costs nothing for the clients in other buckets.
 *
 * Threads    The client's shard. Any shard may set the marks. */
#ifndef NATTER_NODE_BROKER_CLIENT_REVOCATION_H
#define NATTER_NODE_BROKER_CLIENT_REVOCATION_H

#include "node/broker/client/client.h"

/* Call it when the client has got another user, or has moved to another shard. Lists it if its user is revocable. */
void revocation_follow(struct client *c);

/* Call it when the client leaves its shard for good. */
void revocation_forget(struct client *c);

#endif
