/* waiting: messages that wait at a subscription, before they are written into its client's outbox.
 *
 * A message in the outbox will be sent, or the client is closed. As long as it waits here, it can still be replaced or
 * dropped. Messages wait for one of two reasons:
 *
 * - A *rule* of the option slow_subscribers (node/config/slow_rules.h) matches the subject, and the socket is full. The
 *   rule drops the oldest messages, or keeps only the latest one of each subject. With `every`, it also sends at most
 *   one message for each subject in that interval.
 * - The subscription is *paused*, because it receives stored messages first (stored.h).
 *
 * delivery/receivers_special.c chooses between two ways:
 *
 *     message --> outbox                                           (waiting_may_pass())
 *             --> queue of its subscription and rule --> outbox    (waiting_add(), waiting_refill())
 *
 * A client has a struct waiting, which has a struct sub_state for each subscription concerned. That has one queue for
 * each rule, and one with rule_id 0 for messages that wait only because of a pause. A queue has two lists of *entries*:
 * *ready* ones wait for the socket, and *delayed* ones for the end of their interval.
 *
 * For example, with `every: 1s` the first price of tea passes at once, and leaves a delayed entry without a message.
 * Further prices within that second overwrite each other in the entry. After the second, the entry becomes ready, is
 * sent, and is delayed again. If it is still empty then, it is freed.
 *
 * The queues of a client take turns. Messages of one subject stay in order. Under a rule, they can be overtaken by
 * those of other subjects.
 *
 * Ownership  The client owns its struct waiting, which it gets with the first such message. Queues own copies of their
 *            messages. They share the copy of a large payload with each other and with outboxes.
 * Threads    The client's shard.
 * Limits     max_pending of the rule for each queue, and max_pending of the node for all queues of a client together.
 *            Beyond either, a queue with a rule drops its oldest messages. Without a rule, the client is closed as a
 *            slow consumer.
 * Cost       A copy and at most one allocation for a message that waits. Nothing for other clients. */
#ifndef NATTER_NODE_BROKER_CLIENT_WAITING_H
#define NATTER_NODE_BROKER_CLIENT_WAITING_H

#include "lib/base/bytes.h"
#include "lib/base/table.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"

struct client;
struct form;
struct message;
struct slow_rule;
struct subscription;
struct waiting_queue;

/* Messages under a rule go straight to the outbox while the socket takes everything, and the outbox stays below this.
 * So a fast subscriber loses nothing in a short burst. */
#define WAITING_PASS_BYTES ((size_t)256 << 10)

/* The kernel holds about this much that it cannot send. Once messages wait, they move to the outbox in chunks of half
 * this size. */
#define WAITING_READY_BYTES ((size_t)16 << 10)

/* A client's current chunk of stored messages. It belongs to stored.c. */
struct stored_chunk {
    struct deadline deadline; /* first; set if no write will ask for the next chunk */
    struct client *client;
    size_t pending_max; /* the store may send while the outbox has fewer bytes */
    uint64_t end_mark;  /* where the chunk ends in the output: see waiting_mark_outbox() */
    struct subscription *ending_sub; /* has reached its maximum of messages, or has come near it */
    struct stored_chunk *older;      /* in the shard's struct refill_allowance, if <is_queued> */
    struct stored_chunk *newer;
    size_t charged_bytes;     /* its part of that allowance */
    const void *reserved_for; /* whose place in the allowance's reserve it takes, or NULL */
    bool is_queued;
    bool has_failed; /* a message could not be sent, so stored_refill() closes the client */
};

struct waiting {
    struct stored_chunk chunk;
    struct table subs; /* struct sub_state, by subscription */
    /* the queues with messages to send, in the order of their turns */
    struct waiting_queue *oldest;
    struct waiting_queue *newest;
    struct shard *shard;               /* that has the timers and the blocks of the queues */
    struct subscription *unsubscribed; /* see waiting_flush(); NULL: none */
    size_t bytes;                      /* size of all queues and messages, for the limits */
    size_t held_bytes;                 /* the part of that for messages without a rule */
    size_t shared_bytes;               /* the part of <bytes> that is in blocks */
    size_t own_bytes;                  /* allocated for the rest, including unused room */
    bool has_new_user;                 /* its permissions may deny messages that already wait */
    bool is_new_reader;
    bool is_broken;          /* the outbox ends with an incomplete message */
    uint64_t dropped;        /* messages so far */
    uint64_t refilled_bytes; /* where the last chunk ends: see waiting_mark_outbox() */
    uint64_t rules_digest;
    uint64_t rule_id; /* the rule of its last message that had one; 0: none */
};

/* Whether a rule has applied to a message of this peer, which may therefore be slow. */
static inline bool waiting_has_rule(const struct peer *p)
{
    const struct waiting *w =
        p->type == PEER_CLIENT ? ((const struct client *)p)->waiting : nullptr;

    return w != nullptr && w->rule_id != 0;
}

/* Whether the client has asked to catch up on history, and that has not started yet: see stored.h. */
static inline bool waiting_is_new_reader(const struct client *c)
{
    return c->waiting != nullptr && c->waiting->is_new_reader;
}

/* Gives the client a struct waiting, unless it has one. False when out of memory. */
bool waiting_begin(struct client *c);

/* Counts the messages that still wait as lost, and discards them. Call it when a closing client is about to lose its
 * subscriptions. */
void waiting_clear(struct client *c);

/* Frees the messages that the shard's clients have discarded: all, or if <may_pause>, until the step (step.h) is over.
 * True if none are left. */
bool waiting_free_discarded(struct shard *shard, bool may_pause);

/* Messages of one subject for one subscription. */
struct waiting_messages {
    struct subscription *sub;
    const struct slow_rule *rule; /* NULL: none */
    struct bytes subject;         /* as the subscriber knows it */
    const struct form *form;
    const struct message *messages;
    /* The shared copy of each large message; NULL at first. waiting_add() fills these in, so that further subscriptions
     * can share them. The caller releases them after the last subscription. */
    struct block **payloads;
    uint32_t count;
    size_t bytes;        /* about as many as they need in the outbox */
    bool is_one_of_many; /* shorter payloads are shared too; the same for all users of <payloads> */
};

/* Whether the caller must now append the messages to the outbox; with `every`, only the last one. Otherwise it calls
 * waiting_add(). */
bool waiting_may_pass(struct client *c, const struct waiting_messages *what);

/* Copies the messages into their queue, and counts what the rule drops. May close the client. */
void waiting_add(struct client *c, const struct waiting_messages *what);

/* Frees memory in place of closing the client: each queue with a rule "drop: oldest" loses all but its newest message.
 * The client must have a struct waiting. False if there was nothing to drop. */
bool waiting_drop_spare(struct client *c);

/* Moves messages to the outbox. REFILL_SOME removes subscriptions that reach their maximum, so no batch may be pending.
 * REFILL_LAST ignores `every`, and moves up to WAITING_PASS_BYTES. May close the client. */
void waiting_refill(struct client *c, enum refill how);

/* Returns the current position in the client's stream of output, for waiting_chunk_is_due(). */
uint64_t waiting_mark_outbox(const struct client *c);

/* Whether the next chunk is due, because the last one, which ends at <mark>, has been written. The outbox may never
 * become empty, if other messages come as fast as the client reads. */
bool waiting_chunk_is_due(const struct client *c, uint64_t mark);

/* Lets all messages for <sub> wait until waiting_resume() has been called as often. <number> is for
 * waiting_came_before(); 0 if no older message can arrive any more. False when out of memory. */
bool waiting_pause(struct client *c, struct subscription *sub, uint64_t number);
void waiting_resume(struct client *c, struct subscription *sub);

/* Whether a live message with this number (struct arrival) was stored before <sub> began. Such a message can still be
 * on its way from another shard. The subscription gets its values from the store, so the caller skips the message. */
bool waiting_came_before(const struct client *c, const struct subscription *sub, uint64_t number);

/* Whether messages for <sub> that have no rule must wait. Its plans are invalidated when that ends. */
bool waiting_is_paused(const struct client *c, const struct subscription *sub);

/* Moves all messages for <sub> to the outbox, as far as max_pending allows, since the client unsubscribes.
 * Returns false if the step is over first. Then <sub> is the client's <unsubscribed> and gets no newer messages, and
 * the caller continues in a later step, before it flushes another subscription. */
bool waiting_flush(struct client *c, struct subscription *sub);

/* The same for all subscriptions, in one step. */
void waiting_flush_all(struct client *c);

/* Discards the messages for <sub>, which is about to be freed. Counts them for <reason>, unless that is LOSS_NONE. */
void waiting_forget(struct client *c, struct subscription *sub, enum loss reason);

/* Call this when the client has got another user or configuration. If its rules have changed, flushes their queues.
 * Messages that it may no longer receive are skipped when their turn comes. */
void waiting_rules_changed(struct client *c);

/* Call this when the client may have moved to another shard. */
void waiting_follow_client(struct client *c);

/* Estimates the memory of the client's queues. Shared payloads count as in outbox_memory_bytes(). */
size_t waiting_memory_bytes(const struct client *c);

/* Describes the rule that applied last, for monitoring; "" if there is none. Valid until the next reload. */
const char *waiting_rule_text(const struct client *c);

void waiting_check(const struct client *c);

#endif
