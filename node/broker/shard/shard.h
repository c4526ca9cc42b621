/* shard: one thread's share of a node.
 *
 * Each connection belongs to one shard, and only that shard's thread uses it. The shard owns the memory pools
 * for messages. It does no I/O: the runtime passes received bytes to turn_input(), and serves the peers
 * that have something to write or must be closed, as flows.h decides.
 *
 *     bytes --> turn_input() --> delivery --> outboxes --> flows_next() --> socket
 *                                      |
 *                                      +--> callbacks.reserve --> delivery_receive() of another shard
 *
 * Threads    Its own only, unless a field says otherwise. */
#ifndef NATTER_NODE_BROKER_SHARD_SHARD_H
#define NATTER_NODE_BROKER_SHARD_SHARD_H

#include "lib/base/random.h"
#include "lib/base/table.h"
#include "lib/base/timers.h"
#include "lib/nats/loss.h"
#include "node/broker/account/account.h"
#include "node/broker/account/usage.h"
#include "node/broker/output/batch.h"
#include "node/broker/output/block.h"
#include "node/broker/output/outbox.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/fences.h"
#include "node/broker/shard/flows.h"
#include "node/broker/shard/info_broadcast.h"
#include "node/broker/shard/pace.h"
#include "node/broker/shard/shard_messages.h"
#include "node/broker/shard/step.h"
#include "node/config/options.h"

struct broker;
struct closed_clients;
struct delivery;
struct end_user_usage;
struct route;
struct stored_chunk;
struct traffic;
struct waiting_entry;

/* How a shard reaches other threads. Provided by the runtime or by tests. */
struct shard_callbacks {
    void *arg;
    /* Reserves <len> bytes, aligned to eight, on the ring to shard <to>. Returns NULL if the ring
     * is full. commit() completes the record, which refers to <block_bytes> of further memory. The other shard
     * receives it by delivery_receive(), at the latest when this shard's turn ends. */
    char *(*reserve)(void *arg, unsigned to, size_t len);
    void (*commit)(void *arg, unsigned to, size_t len, size_t block_bytes);
    /* Whether delivery_receive() on shard <to> has finished all records that this shard has committed. */
    bool (*is_drained)(void *arg, unsigned to);
    /* task_send() and task_work() of api/task.h */
    void (*post)(struct shard *from, struct task *task, unsigned to);
    void (*work)(struct shard *from, struct slow_task *slow);
    /* Calls visit() on the thread of each shard, between two of its turns, and waits meanwhile. */
    void (*visit_all)(struct shard *home, void (*visit)(void *context, struct shard *shard),
                      void *context);
};

struct credentials_result;
struct verification; /* a check of credentials in progress; belongs to the runtime */

/* Runs the checks that take much too long for a shard, such as those of password hashes. Provided by the runtime, which
 * passes the user that it finds to login_answer(), on the shard's thread and in a later turn. */
struct verify_callbacks {
    void *arg;
    /* Starts a check. Copies the strings, and takes a reference to the user. Returns NULL if too many checks are
     * running or memory runs out. */
    struct verification *(*begin)(void *arg, struct shard *shard, uint64_t cid,
                                  const struct credentials_result *claim);
    /* Cancels a check. There will be no result. */
    void (*abandon)(struct verification *verification);
};

/* An unwritten chunk beyond the allowance below. Zeroed: there is none. */
struct overcommit {
    const struct stored_chunk *chunk;
    const struct end_user_usage *user; /* only for comparison; NULL: of no single end user */
    uint64_t due_ns;                   /* when another chunk may take its place */
};

/* Limits the stored messages that wait in the outboxes of a shard: see client/stored.h. */
struct refill_allowance {
    size_t bytes;                /* of the chunks that have not been written yet */
    size_t bytes_max;            /* set by the runtime in each turn; SIZE_MAX: no limit */
    struct stored_chunk *oldest; /* the clients that wait for the allowance */
    struct stored_chunk *newest;
    size_t reserve_bytes;      /* of the chunks in <reserve>, which do not count in <bytes> */
    size_t reserve_bytes_max;  /* set by the runtime in each turn */
    struct table reserve;      /* struct stored_chunk, by its <reserved_for> */
    struct overcommit of_user; /* delays only the other connections of its end user */
    struct overcommit shared;  /* delays all clients */
};

/* The node's memory, as the runtime last measured it. Zeroed: there is no limit. */
struct shard_memory {
    uint64_t limit_bytes;   /* max_memory; 0: none */
    uint64_t message_bytes; /* of pending messages; without a limit, only of those at this shard */
    uint64_t base_bytes;    /* all other memory that is in use */
    uint64_t waiting_bytes_max; /* for <waiting_bytes>, until the next measurement; 0: none */
    bool has_backlog;           /* messages use 1/8 of the limit */
    bool is_under_pressure;     /* they have taken the node to 85 % of it */
    bool is_full;               /* and beyond it */
};

struct shard {
    struct delivery *delivery; /* delivers the messages: see delivery/delivery.h */
    /* Whether the socket of <p> is making progress: it has sent some, but not all, of the data that
     * was queued in the kernel at the last call. Provided by the runtime. NULL: unknown. */
    bool (*has_write_progress)(struct peer *p);
    /* Whether input of <p> has arrived that the node has yet to process. Provided by the runtime. NULL: never. */
    bool (*has_unread_input)(const struct peer *p);
    /* Replaces a PING: lets TCP watch the peer by its ping_rules. True if it has acknowledged all that was written. */
    bool (*probe_socket)(struct peer *p);
    /* Implements client_is_abandoned() of api/protocol.h. Provided by the runtime. NULL: never. */
    bool (*is_abandoned)(const struct peer *p);
    /* Frees a closing peer at once, and no other. Provided by the runtime, like the loop. NULL in tests. */
    void (*free_peer)(struct peer *p);
    struct ev_loop *loop;
    unsigned index;
    struct broker *broker;
    const struct options *options; /* replaced on reload, by turn_set_options() */
    struct shard_callbacks callbacks;
    struct verify_callbacks password_verifier;

    struct shard_step step; /* the runtime sets its clock */
    bool is_measuring;      /* these two: see end_user_begin_work() */
    uint64_t measured_since_ns;
    struct block_pool blocks;
    struct slice_pool slices;
    struct renderer renderer;
    struct shard_messages shard_messages;
    struct shard_memory memory;
    struct random random;
    uint8_t secret[16];   /* a key for crypto_shorthash(); the runtime sets it */
    struct timers timers; /* each is part of a struct deadline */

    struct peer *peers;            /* all peers, linked by <next>; the newest comes first */
    struct table by_cid;           /* the same peers */
    _Atomic uint32_t client_count; /* the clients among them; any thread may read it */
    uint64_t peers_added;
    struct flows ready; /* peers that have sent something, or are dirty: see peer_mark_dirty() */
    /* the last closed route whose node had announced its stop; 0: none */
    uint64_t stopped_node_cid;
    struct peer_queue polled; /* see peer_mark_polled() */
    /* peers with messages that may wait a little: see peer_mark_unwritten() */
    struct peer_queue unwritten;
    uint64_t written_ns;         /* when some of these were last written */
    struct peer_queue gathering; /* peers that join <unwritten> at <gathered_ns> */
    uint64_t gathered_ns;
    bool must_end_turn; /* the runtime needs the end of the turn, where it frees memory */
    bool is_bulk;       /* the current input comes from a publisher that sends very much */
    bool is_fanout;     /* the current batch goes to several plain subscribers */
    /* The answers to the current input confirm messages: see peer_await_deliveries(). */
    bool confirms;
    struct outbox discarded;               /* see shard_discard() */
    struct closed_clients *closed_clients; /* part of struct delivery */
    struct info_broadcast info_broadcast;
    bool has_new_interest; /* a client has subscribed or unsubscribed in this turn */
    /* The system account may have something to publish: its interest has changed, or a client has joined or left an
     * account. See node/monitor/system_account/system_account.h. */
    bool has_system_changes;
    struct message_trace *trace; /* of the current message, or NULL: see delivery/tracing.h */
    enum loss traced_loss; /* why that message was last lost, until the trace has an entry for it */
    size_t waiting_bytes;  /* memory for messages that wait (waiting.h), besides blocks */
    struct waiting_entry *discarded_entries; /* see waiting_free_discarded() */
    uint64_t replayed_number;                /* the highest number of waiting_pause() so far */
    struct shard_stats stats;
    struct shard_stats_shown shown; /* <stats> at the end of the last turn, for other threads */
    struct traffic *traffic;        /* see traffic.h; NULL until the first message */
    uint64_t busy_ns;               /* time spent on peers, and on records from other shards */
    uint64_t now_ns;                /* current time, set by the runtime */
    uint64_t resumed_ns;            /* see keepalive_was_stopped() */

    /* Further connections to other nodes: see cluster/lane.h. */
    struct table lanes;          /* outgoing lanes, by the cid of their route */
    struct route *waiting_lanes; /* incoming lanes that wait for interest on their route */

    /* Everything that waits for a round trip to the other nodes (cluster/fence.h). */
    struct table delayed_pongs_by_cid; /* see session/delayed_pongs.h */
    struct fence_waiters fence_waiters[FENCE_SCOPES];

    struct table order_waits; /* struct order_wait (api/history.h), by cid */
    struct refill_allowance refills;
    struct pace pace;
    struct client *revocable[REVOCATION_BUCKETS]; /* lists: see client/revocation.h */
};

bool shard_init(struct shard *shard, struct broker *broker, unsigned index, unsigned shard_count,
                uint64_t seed);
void shard_fini(struct shard *shard); /* free all peers first */

/* Counts <visits> for the current step (step.h), and reads the clock if there have been enough. */
static inline void step_count(struct shard *shard, uint64_t visits)
{
    shard->step.visits_left -= (int64_t)visits;
    if (shard->step.visits_left <= 0)
        step_read_clock(shard);
}

/* Counts an operation of a peer that is no message, such as SUB or RS+. */
static inline void step_count_operation(struct shard *shard)
{
    step_count(shard, STEP_VISITS_PER_OPERATION);
}

/* Counts <visits>, and returns whether the step has passed its deadline. That stays so until step_end(). */
static inline bool step_is_over(struct shard *shard, uint64_t visits)
{
    step_count(shard, visits);
    return shard->step.is_over;
}

/* Starts the step's time, unless it runs already. Otherwise it starts after the first visits, which may be slow. */
static inline void step_start(struct shard *shard)
{
    if (!shard->step.is_timed)
        step_read_clock(shard);
}

/* The work that follows is a new step. */
static inline void step_end(struct shard *shard)
{
    struct shard_step *step = &shard->step;

    step->sender = NULL;
    step->writes = 0;
    step->is_over = step->is_timed = step->is_renewed = false;
}

/* Returns the memory for the messages that wait at this shard: their blocks, slices and copies. */
static inline uint64_t shard_message_bytes(const struct shard *shard)
{
    return shard->blocks.bytes_in_use - shard->blocks.bytes_unfilled + shard->waiting_bytes +
           (shard->slices.count - shard->slices.spare_count) * SLICE_BYTES;
}

/* Discards what waits in <outbox>. It can consist of a million small pieces, so they are freed some at a time:
 * shard_free_discarded() is called in each turn. True if nothing is left. */
void shard_discard(struct shard *shard, struct outbox *outbox);
bool shard_free_discarded(struct shard *shard);

/* Asserts the invariants of the shard and its peers. */
void shard_check(const struct shard *shard);

#endif
