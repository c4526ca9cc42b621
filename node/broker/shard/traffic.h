/* traffic: the busiest accounts, subjects and clients of a shard, messages without subscribers, and losses.
 *
 * It counts what clients, leaf nodes and hubs send, so each message counts on one node of a cluster. The subject is the
 * one that was published, before mappings.
 *
 * Sampling   A message only decrements a number in its peer. One message, at a random place among <weight> consecutive
 *            ones, is counted for all of them. A shard may take TRAFFIC_SAMPLES_PER_SECOND. While that is enough, the
 *            weight is 1 and counts are exact. Otherwise it doubles, up to TRAFFIC_WEIGHT_MAX. Peers that send little
 *            keep a low weight in any case.
 * Lists      Each list is a Space-Saving sketch: a new key replaces the least busy one of its bucket. Counts begin when
 *            a key enters, so sharing a place never makes them too high. An account with very many keys leaves about a
 *            quarter of a list to the others.
 * The sessions count, and the monitoring endpoints read the lists. Each list is a hash table of a fixed size. A *key*,
 * such as a subject, selects a *bucket* of a few *cells*. A cell has the counts of one key, and a *rank* that decides
 * which cell a new key replaces.
 *
 * Threads    Its shard's.
 * Memory     Less than TRAFFIC_BYTES_MAX, allocated for the first message. If that fails, the message is not
 *            counted. */
#ifndef NATTER_NODE_BROKER_SHARD_TRAFFIC_H
#define NATTER_NODE_BROKER_SHARD_TRAFFIC_H

#include "lib/base/bytes.h"
#include "lib/nats/loss.h"
#include "node/broker/shard/peer.h"

#define TRAFFIC_BYTES_MAX ((size_t)1 << 20)
#define TRAFFIC_SAMPLES_PER_SECOND 4000
#define TRAFFIC_WEIGHT_MAX 256
#define TRAFFIC_SUBJECT_MAX 99 /* bytes; subjects as long or longer end with "..." */

/* --- counting --------------------------------------------------------------------------------- */

/* Call it before each input of the peer. */
static inline void traffic_begin_input(struct peer *p, uint64_t now_ns)
{
    uint32_t second = (uint32_t)(now_ns >> 30);

    if (second != p->sampler.second)
        p->sampler = (struct traffic_sampler){.second = second};
}

/* Call it for each message. If it returns true, call traffic_count(). */
static inline bool traffic_is_sample(struct peer *p)
{
    return __builtin_expect(--p->sampler.skip < 0, 0);
}

struct traffic_sample {
    const struct account *account;
    const char *user; /* "": none */
    struct bytes subject;
    size_t size; /* of headers and payload */
    bool has_no_subscribers;
};

/* Counts a sample, unless the option no_traffic_stats is set, and chooses the peer's next one. */
void traffic_count(struct peer *from, const struct traffic_sample *sample);

struct traffic_loss {
    const struct account *account;
    enum loss reason;        /* LOSS_NONE: a subscription to <subject> was refused */
    struct bytes subject;    /* empty: unknown */
    const struct peer *peer; /* the client or leaf node that the reason is about; nullptr: none */
    uint64_t cid;            /* instead of <peer>, for a client that has been freed; 0: none */
    uint64_t count;
};

/* Counts without sampling, unless the option no_traffic_stats is set. */
void traffic_count_loss(struct shard *shard, const struct traffic_loss *loss);

/* --- reading ---------------------------------------------------------------------------------- */

enum traffic_list {
    TRAFFIC_ACCOUNTS,
    TRAFFIC_SUBJECTS,
    TRAFFIC_CLIENTS,
    TRAFFIC_NO_SUBSCRIBERS, /* by subject and sender; senders with the same name and address are one */
    TRAFFIC_LOST,           /* by reason, subject and connection */
    TRAFFIC_LISTS
};

/* A window consists of the current period and the one before. */
enum traffic_window {
    TRAFFIC_RECENT, /* 5 to 10 seconds */
    TRAFFIC_LONG    /* 1 to 2 minutes */
};

struct traffic_counts {
    uint64_t msgs;
    uint64_t bytes;
    uint64_t no_subscribers; /* messages */
    uint64_t variance;       /* of <msgs>, at most; 0: no message was skipped */
};

/* The peer may have left. Long texts are cut. */
struct traffic_sender {
    uint64_t cid;
    bool is_leaf; /* or a hub */
    char name[47];
    char user[32];
    char ip[48];
};

struct traffic_subject {
    uint8_t len;
    char text[TRAFFIC_SUBJECT_MAX]; /* any bytes */
};

struct traffic_row {
    const struct account *account;
    uint32_t key;     /* identifies the row within its account, on all shards */
    enum loss reason; /* in TRAFFIC_LOST: see struct traffic_loss */
    struct traffic_counts counts;
    struct traffic_subject subject; /* zeros in lists without subjects */
    struct traffic_sender sender;   /* zeros in lists without senders */
};

struct traffic_query {
    enum traffic_list list;
    enum traffic_window window;
    const struct account *account; /* NULL: all */
    uint64_t now_ns;
};

/* The length of the window that ends at <now_ns>. */
uint64_t traffic_window_ns(enum traffic_window window, uint64_t now_ns);

/* Finds the next row with messages in the window, in no particular order. *at is 0 at the start. False at the end. */
bool traffic_next(const struct shard *shard, const struct traffic_query *query, uint32_t *at,
                  struct traffic_row *row);

#endif
