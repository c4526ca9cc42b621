/* waiting_queue: the queues and entries in which messages wait. waiting.h describes them.
 *
 * Only three files use this header. waiting_queue.c allocates and counts the memory, waiting.c adds and sends messages,
 * and waiting_changes.c follows the changes of the client.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_CLIENT_WAITING_QUEUE_H
#define NATTER_NODE_BROKER_CLIENT_WAITING_QUEUE_H

#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/waiting.h"
#include "node/broker/shard/shard.h"

/* Estimated memory of a slab's header, malloc() and the table of subjects. */
#define OVERHEAD_BYTES 32

struct entry_slab;

/* A message as the client will receive it. With `every`, the entry stays after its message was sent: it then times the
 * interval, and takes the next message of its subject. */
struct waiting_entry {
    struct waiting_entry *older;
    struct waiting_entry *newer;
    struct entry_slab *slab;
    struct block *shared; /* has the rest of the message: see shared_piece(); or NULL */
    uint64_t due_ns;      /* it is delayed until then; 0: it is ready */
    uint32_t len;         /* of the message in <text> */
    uint32_t cap;         /* room for the message */
    uint32_t payload_bytes;
    uint32_t subject_len;
    char text[]; /* subject, message */
};

struct entries {
    struct waiting_entry *oldest;
    struct waiting_entry *newest;
};

/* The messages of one subscription and rule. It is freed when it is empty. */
struct waiting_queue {
    /* first; set while there are delayed entries, or no write will refill */
    struct deadline deadline;
    struct sub_state *state;
    struct waiting_queue *next; /* of the same subscription */
    struct waiting_queue **back;
    struct waiting_queue *older; /* in struct waiting, if <has_turn> */
    struct waiting_queue *newer;
    bool has_turn;
    bool keeps_latest;
    uint64_t rule_id; /* 0: no rule */
    uint64_t every_ns;
    size_t bytes_max;
    size_t bytes;
    size_t shared_bytes;    /* the part of <bytes> that is in blocks */
    size_t slab_bytes;      /* memory of its slabs, including their unused room */
    uint32_t message_count; /* entries that have one */
    struct entries ready;
    struct entries delayed;
    struct table by_subject; /* all entries, if it keeps the latest */
};

struct sub_state {
    struct subscription *sub;
    struct waiting_queue *queues;
    uint64_t number; /* see waiting_came_before() */
    uint32_t pauses;
};

static inline struct client *client_of_queue(const struct waiting_queue *q)
{
    return client_of(q->state->sub->peer);
}

static inline struct bytes subject_of(const struct waiting_entry *e)
{
    return bytes_of(e->text, e->subject_len);
}

static inline bool has_message(const struct waiting_entry *e)
{
    return e->len > 0 || e->shared != NULL;
}

static inline size_t shared_bytes(const struct waiting_entry *e)
{
    return e->shared == NULL ? 0 : e->shared->capacity;
}

static inline size_t entry_bytes(const struct waiting_entry *e)
{
    return sizeof *e + e->subject_len + e->cap + OVERHEAD_BYTES + shared_bytes(e);
}

static inline struct waiting_entry *oldest_entry(const struct waiting_queue *q)
{
    return q->ready.oldest != NULL ? q->ready.oldest : q->delayed.oldest;
}

static inline bool is_state_of(const void *item, const void *key)
{
    return ((const struct sub_state *)item)->sub == key;
}

static inline struct sub_state *find_state(const struct client *c, const struct subscription *sub)
{
    return c->waiting == NULL
               ? NULL
               : table_find(&c->waiting->subs, subscription_hash(sub), is_state_of, sub);
}

static inline struct waiting_queue *find_queue(const struct sub_state *state,
                                               const struct slow_rule *rule)
{
    struct waiting_queue *q = state == NULL ? NULL : state->queues;

    while (q != NULL && q->rule_id != (rule == NULL ? 0 : rule->id))
        q = q->next;
    return q;
}

static inline void count_loss(struct client *c, enum loss reason, uint64_t count,
                              struct bytes subject)
{
    c->waiting->dropped += count;
    lost_count(c->peer.shard, &(struct lost){.reason = reason,
                                             .count = count,
                                             .account = c->account,
                                             .subject = subject,
                                             .peer = &c->peer});
}

/* --- subscriptions and their queues ----------------------------------------------------------- */

/* Finds or adds the state of <sub>. NULL when out of memory. */
struct sub_state *waiting_get_state(struct client *c, struct subscription *sub);

/* Frees the state unless it has a queue, a pause or a number. */
void waiting_free_state_if_idle(struct client *c, struct sub_state *state);

/* Finds or adds the queue for these messages. NULL when out of memory. */
struct waiting_queue *waiting_get_queue(struct client *c, const struct waiting_messages *what);

/* Lets the queue take turns if it has something to send. */
void waiting_update_turn(struct waiting *w, struct waiting_queue *q);

/* The queue must be empty. Its state stays. */
void waiting_free_queue(struct waiting *w, struct waiting_queue *q);

/* Call this when a queue has changed. May free it, and its state. */
void waiting_settle_queue(struct client *c, struct waiting_queue *q);

/* --- entries ---------------------------------------------------------------------------------- */

/* Returns the entry for <subject> if <q> keeps the latest messages, or NULL. <q> may be NULL. */
struct waiting_entry *waiting_find_entry(const struct waiting_queue *q, struct bytes subject);

/* Adds an entry without a message as the newest. NULL when out of memory. */
struct waiting_entry *waiting_add_entry(struct waiting_queue *q, struct bytes subject, size_t cap,
                                        uint64_t due_ns);

/* Puts an entry without a message in the place of <old>. NULL when out of memory: then nothing changes. */
struct waiting_entry *waiting_replace_entry(struct waiting_queue *q, struct waiting_entry *old,
                                            size_t cap);

/* Frees the entry. Call waiting_settle_queue() afterwards. */
void waiting_remove_entry(struct waiting_queue *q, struct waiting_entry *e);

/* Moves it to the end of the ready or the delayed ones. */
void waiting_set_due(struct waiting_queue *q, struct waiting_entry *e, uint64_t due_ns);

/* Takes a reference to <shared>, which may be NULL. */
void waiting_set_shared(struct waiting_queue *q, struct waiting_entry *e, struct block *shared);

/* Returns a block with a copy of <data>, or NULL when out of memory. */
struct block *waiting_copy_to_block(struct shard *shard, const char *data, size_t len);

/* Records that the entries of the queue have changed their size, for the limits. */
void waiting_count_bytes(struct waiting_queue *q, size_t before, size_t after);

/* --- waiting.c -------------------------------------------------------------------------------- */

/* The timer of a queue: delayed entries become ready, and the outbox is refilled. */
void waiting_on_due(struct deadline *deadline, uint64_t now_ns);

/* Sends the oldest entry if the whole queue fits into the outbox, and drops it otherwise. So the newest survive. */
void waiting_flush_entry(struct client *c, struct waiting_queue *q);

#endif
