/* history: the last messages of each subject whose rule in last_value has `keep`, in the order of their arrival.
 *
 * The shard where a message enters the cluster is its *source*, and gives it a position (event_id.h). Other nodes also
 * learn the position before it. So each node notices a *hole*: messages of a source that have not arrived. A message
 * that reaches each node without a position, such as one from a nats-server, gets a *local* source at each of them.
 *
 * A message that `keep` pushes out leaves a note of its subject and position. So it concerns only readers of that
 * subject. Of messages that have expired, were evicted or never arrived, only the last position is known.
 * docs/internals/cluster-protocol.md has the lines between nodes, and client/catch_up.h the readers.
 *
 * Ownership  The account's store of last values owns it, from the first rule with `keep` on.
 * Threads    Any. The functions take the lock of the store (last_values.h). Callbacks run under it.
 * Limits     Messages and notes count in the limits of last values, and are evicted before these. HISTORY_SOURCES_MAX
 *            sources; then the one that has been silent longest is forgotten. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_HISTORY_H
#define NATTER_NODE_BROKER_ACCOUNT_HISTORY_H

#include "lib/nats/event_id.h"
#include "node/broker/account/last_values.h"

#define HISTORY_SOURCES_MAX 256

/* A source consists of a digest of node and account, the shard, and this bit. */
#define HISTORY_LOCAL UINT32_C(1)
#define HISTORY_SHARD_SHIFT 1
#define HISTORY_NODE_SHIFT 7

/* Returns the source of the first shard of a node. Never 0. */
uint32_t history_source(const struct account *account, const char *server_id);

/* Whether the account has ever had `keep`. The other functions need that. Takes no lock. */
bool history_exists(const struct account *account);

/* Whether the option has `keep` for a literal subject. */
bool history_keeps(const struct account *account, struct bytes subject);

/* Only for callbacks of last_values_read(): whether a reader of the history must not get this value as well. */
bool history_replaces_value(const struct account *account, struct bytes subject, bool has_id);

struct history_entry {
    struct position position; /* its time is 0 if the message enters here */
    uint64_t previous_ns;     /* the time of the source's message before; 0: none */
};

/* Keeps a message, and completes *entry. <value> NULL: notes that a message is missing. False if the subject has no
 * `keep`. */
bool history_add(struct account *account, struct bytes subject, const struct last_value *value,
                 struct history_entry *entry, const struct last_value_change *when);

/* Another node has seen this position, and the message would have arrived by now. */
void history_note_head(struct account *account, struct position head, uint64_t wall_ns);

/* Writes the last position of each source that is not local, and returns their number. */
uint32_t history_copy_heads(const struct account *account,
                            struct position out[HISTORY_SOURCES_MAX]);

/* Whether this node has heard of the node of a source. A local source must be its own. */
bool history_knows(const struct account *account, uint32_t source);

struct history_progress {
    struct event_id missing; /* the ends of the holes */
    struct event_id
        settled; /* the other messages up to here have had a second to reach all shards */
};

void history_copy_progress(const struct account *account, struct history_progress *out);

/* Lets <id> cover all that has arrived so far. */
void history_cover_all(const struct account *account, struct event_id *id);

/* The state of a reader, for history_read(). */
struct history_reading {
    struct event_id *reached;       /* grows with each message */
    const struct event_id *excused; /* it is no gap if these messages are gone */
    uint32_t visits;                /* that are left */
    bool is_resuming;               /* <reached> may come from another node */
    bool has_gap; /* set if a message that it wants may be missing; reading then pauses */
    bool (*wants)(struct history_reading *reading, struct bytes subject);
    bool (*take)(struct history_reading *reading,
                 const struct last_value *message); /* false: pause */
};

/* Calls take() for the next messages that the reader wants and <reached> does not cover. *cursor begins with 0. Returns
 * true if there are no more; <reached> then covers all that has arrived. */
bool history_read(struct account *account, uint64_t *cursor, uint64_t now_ns,
                  struct history_reading *reading);

#endif
