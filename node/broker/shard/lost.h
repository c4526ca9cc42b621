/* lost: counts and logs the messages that this node loses. lib/nats/loss.h lists the reasons.
 *
 * Each place that drops a message calls lost_count(). It counts copies: a message that three subscribers miss counts
 * three times. One that does not get to another node or shard counts once, since only that one knows its subscribers. A
 * message without subscribers is not lost, nor is one that a subscriber may not receive.
 *
 * When a connection ends, messages that are still in its outbox are lost. If it breaks, nobody knows what the other
 * side has read. The messages written since its last PONG are then "perhaps lost", which is counted separately.
 *
 * Threads   the shard's. Any thread may read the counters: struct losses in account/usage.h.
 * Cost      a few atomic operations for each call, and at most one log line for each reason in LOG_WINDOW_SECONDS. */
#ifndef NATTER_NODE_BROKER_SHARD_LOST_H
#define NATTER_NODE_BROKER_SHARD_LOST_H

#include "lib/nats/loss.h"
#include "node/broker/api/feature.h"
#include "node/broker/shard/peer.h"

/* Calls lost_count() (api/feature.h) for one message that <from> has sent. */
static inline void lost_count_one(const struct peer *from, enum loss reason,
                                  struct account *account, struct bytes subject)
{
    lost_count(
        from->shard,
        &(struct lost){
            .reason = reason, .count = 1, .account = account, .subject = subject, .peer = from});
}

/* The same for the messages to another node in <outbox>, each in the account that it names. Ignores <count> and
 * <account> of <lost>. Reads all lines, up to <max> messages, and returns their number. These are older
 * messages than one that is being traced, so the trace learns nothing. */
uint64_t lost_count_routed(struct shard *shard, const struct lost *lost,
                           const struct outbox *outbox, uint64_t max);

/* Returns the reason under which the unsent messages of a closing peer are counted. */
enum loss lost_reason_of_closing(const struct peer *p);

/* The same for a message whose link <cid> has closed, and may be freed already. Messages for a node that has stopped in
 * order, and answers to the health checks of a lookup daemon, count like messages to a client that has left, so that an
 * upgrade reports no problem. */
enum loss lost_reason_of_closed_link(const struct shard *shard, uint64_t cid, struct bytes subject);

/* The output of a closed peer, and what is needed to count it. */
struct unsent {
    struct outbox outbox;
    enum loss reason; /* if something is left */
    enum peer_type type;
    bool is_broken;          /* the other side may not have read what was written */
    struct account *account; /* NULL for a route */
    uint64_t cid;
    uint64_t out_msgs;    /* as in struct peer */
    uint64_t unconfirmed; /* messages since the last PONG, written or not */
};

/* Moves the output of a peer that is closing, or about to be freed, to *<out>. Call lost_drop_unsent() when nothing
 * more can be written. */
void lost_take_unsent(struct peer *p, struct unsent *out);

/* Counts and discards what is left, and counts what is perhaps lost. Call it also if everything was written. */
void lost_drop_unsent(struct shard *shard, struct unsent *unsent);

/* Both at once, for a peer that receives nothing more. */
void lost_drop_output(struct peer *p);

#endif
