/* peer: one connection, to a client, another node, a leaf node or a hub.
 *
 * struct client, struct route and struct leaf begin with a struct peer, and <kind> tells them apart. It has what all
 * need: an outbox, timers, counters and the shard. The runtime only knows peers: it passes received bytes to
 * turn_input(), writes outboxes, and calls peer_free() when a closing peer has received the rest of its data.
 *
 * For three reasons, the runtime does not read from a peer for now:
 *
 *   waiting    Its next operation must not be processed yet: see enum wait_reason. Input that was read already is kept,
 *              and processed when no reason is left.
 *   held       Its receivers are behind: see pace.h. Input that was read already waits for its next turn, which does
 *              not come before the release.
 *   paused     A ring to another shard is full, or it has used up its limits as an end user. Input that was read
 *              already is processed. The runtime ends the pause.
 *
 * /varz counts held and paused peers as "stalled_clients", like nats-server.
 *
 * Nothing here writes to a socket. A peer that needs the runtime is in one of three queues of its shard:
 *
 *   its flow    It is served when its account has its turn (flows.h). If it is *dirty*, it has output or a new state.
 *   unwritten   It has messages from a busy publisher, which are written when the shard has time.
 *   gathering   The same, but it first collects more messages, for up to PEER_GATHER_NS.
 *
 * Ownership  Owns its outbox.
 * Threads    Its shard's. While an account's interest is locked, any shard may read <shard>, <kind> and <cid>.
 *            They only change while no shard runs. */
#ifndef NATTER_NODE_BROKER_SHARD_PEER_H
#define NATTER_NODE_BROKER_SHARD_PEER_H

#include "lib/nats/parser.h"
#include "lib/nats/status.h"
#include "node/broker/account/usage.h"
#include "node/broker/api/deadline.h"
#include "node/broker/output/outbox.h"
#include "node/broker/shard/flows.h"
#include "node/config/options.h"

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

struct account;
struct login_rules;
struct message_format;
struct shard;
struct unsent;

#define PEER_IP_MAX 62 /* an IPv6 address of 45 characters, '%', and an interface of 15 */

/* TLS may have encrypted this much of the outbox already, so these bytes must precede any further output. */
#define PEER_FRONT_BYTES ((size_t)128 << 10)

/* How much peer_refill() moves to the outbox from the queues before it (client/waiting.h, cluster/route_queue.h). */
enum refill {
    REFILL_SOME, /* until the outbox has enough */
    REFILL_ALL,
    REFILL_LAST /* all messages, since the peer is closing */
};

struct ping_rules {
    uint64_t interval_ns;
    int64_t unanswered_max;
    bool is_left_to_tcp; /* its protocol has no PING for servers: see shard.probe_socket */
    bool needs_answer;   /* taking output is no sign of life, since a proxy may do that */
    bool must_speak;     /* it is stale after one interval of silence */
    bool has_slow_rule;  /* so its full socket counts as accepting data: see client/waiting.h */
    bool may_block;      /* write_deadline does not close it */
};

enum __attribute__((packed)) peer_type { PEER_INTERNAL, PEER_CLIENT, PEER_ROUTE, PEER_LEAF };

/* Why the input of a peer waits. Each reason ends only its own wait. */
enum wait_reason {
    WAIT_LOGIN = 1,     /* its credentials are being checked */
    WAIT_LANES = 2,     /* for lanes_while_stopped() */
    WAIT_INTEREST = 4,  /* a lane is ahead of the interest on its route */
    WAIT_LEAF_MOVE = 8, /* for the end of the old connection: see session/leaf_move.h */
    WAIT_TURN = 16,     /* it has used up its step, or its limits as an end user */
    WAIT_RATE_LIMIT = 32,
    WAIT_OPERATION = 64, /* its last operation is unfinished: see peer_kind.resumed() */
    WAIT_SHARDS = 128,   /* for peer_await_deliveries(): see session/history_order.h */
    WAIT_TIMED = WAIT_TURN | WAIT_RATE_LIMIT | WAIT_OPERATION /* those of peer_wait_until() */
};

/* The check that runs besides the regular PINGs: see keepalive.h. keepalive_set_liveness() changes it. */
enum liveness : uint8_t {
    LIVENESS_UNCHECKED,   /* a link between checks, or a client before it has got a PONG */
    LIVENESS_IDLE,        /* a NATS client between checks */
    LIVENESS_WATCHED,     /* it has got a message as a member of a queue group */
    LIVENESS_ASKED,       /* and then a PING */
    LIVENESS_SILENT,      /* and has not answered */
    LIVENESS_UNWATCHABLE, /* such a member of a protocol without PING */
    LIVENESS_PROBING,     /* a link must show that it is alive */
    LIVENESS_FLUSHING     /* the same again and again, until it has sent <flushed_in> PONGs */
};

/* Which PING the next PONG answers. Only a regular PING measures the round trip time. */
enum next_pong : uint8_t { PONG_UNTIMED, PONG_TIMED, PONG_OF_WATCH, PONG_OF_WATCH_THEN_TIMED };

/* How far a peer is from its end. It only advances, by peer_set_life(), and may skip stages. */
enum life : uint8_t {
    LIFE_OPEN,
    LIFE_ENDING,     /* it is no longer read, but still gets messages: see peer_close_in_order() */
    LIFE_CLOSING,    /* it gets no new output: see peer_close() */
    LIFE_HANDS_OVER, /* the same, and the next client on its socket gets its unprocessed input */
    LIFE_ENDED, /* a client of another protocol has no connection any more, so it can only publish its will */
    LIFE_LINGERING /* its struct stays for a delayed will */
};

/* The cause of a delay in a peer's output. peer_set_output() changes it. In each state, output can also pause for other
 * shards or servers: see peer_writable(). */
enum output : uint8_t {
    OUTPUT_FLOWING,    /* nobody: its socket took the last write */
    OUTPUT_BLOCKED,    /* the peer: its socket is full */
    OUTPUT_AWAITS_TURN /* the node: that socket has room again */
};

/* Whether the deadlines of keepalive.h count. They do not while it is the node that has to act. */
enum deadlines : uint8_t {
    DEADLINES_RUN,
    DEADLINES_AWAIT_WRITE, /* a PING is still in the outbox, although the socket has room */
    DEADLINES_MISSED,      /* what the peer owes may be in its socket, so it gets one more turn */
    DEADLINES_FINAL        /* it has had that turn */
};

/* The ways on which resumable subscribers may get a message: see session/history_order.h. */
enum history_ways : uint8_t {
    WAY_DIRECT = 1,
    WAY_VIA_HOME = 2,
    BOTH_WAYS = WAY_DIRECT | WAY_VIA_HOME
};

/* The role of the other side, once it is known. */
enum peer_role : uint8_t {
    ROLE_ORDINARY,
    ROLE_WORKER,       /* a client that has got a message from an intake: see api/intake.h */
    ROLE_LOOKUPD,      /* its route carries no messages of users */
    ROLE_STOPPING_NODE /* see peer_set_held() */
};

/* The limits of an end user, with the names that the log and the metric give them. */
enum end_user_limit {
    END_USER_NO_LIMIT,
    END_USER_MAX_CONNECTIONS,
    END_USER_MAX_SUBSCRIPTIONS,
    END_USER_MAX_PAYLOAD,
    END_USER_MESSAGES,
    END_USER_BYTES,
    END_USER_DELIVERIES,
    END_USER_CPU,
    END_USER_LIMITS
};
extern const char *const end_user_limit_names[END_USER_LIMITS];

/* Functions that differ between clients, routes and leafs. */
struct peer_kind {
    enum peer_type type;
    const char *name; /* for the log */
    /* A slow or stale lane closes its route, so only the route is counted in the statistics. */
    bool is_lane;
    size_t extra_bytes; /* the size of a protocol's state, which follows the struct client */
    const struct login_rules *login;     /* see login/login.h; NULL: it has no user */
    const struct message_format *format; /* see client/client.h; NULL: that of NATS */
    /* Handles all complete operations in <in>, and returns how many bytes they had. The caller
     * passes the rest again, together with the bytes that follow. <input_block> is the block that
     * contains <in>, or NULL. Its bytes must not change while it has other references. */
    size_t (*input)(struct peer *p, struct bytes in, struct block *input_block);
    /* The length of the operation that begins with <rest>, which input() has left; rest.len + 1 if it is unknown. */
    size_t (*need)(const struct peer *p, struct bytes rest);
    void (*options_changed)(struct peer *p);
    /* The node's INFO has changed: send it. NULL: not needed. */
    void (*info_changed)(struct peer *p);
    /* For a protocol other than NATS: replaces each -ERR, also that of peer_close(). It may send nothing. */
    void (*send_error)(struct peer *p, enum status st);
    /* Gives the protocol the reason for an error as a text for humans: see struct protocol. May be NULL. */
    void (*explain)(struct peer *p, const char *reason);
    /* Sends something that gets no answer, in place of a PING. May be NULL. */
    void (*ping)(struct peer *p);
    struct ping_rules (*ping_rules)(const struct peer *p);
    /* Name for the log, or "". */
    const char *(*name_of)(const struct peer *p);
    /* The account of its messages, also while it closes. Returns NULL for a route. May be NULL. */
    struct account *(*account_of)(const struct peer *p);
    /* Whether it has yet to authenticate. */
    bool (*is_unauthenticated)(const struct peer *p);
    /* Pending bytes above which it is a slow consumer. */
    size_t (*pending_max)(const struct peer *p);
    /* Whether other shards may send messages to it. */
    bool (*has_interest)(const struct peer *p);
    /* Invalidates the plans that contain its subscriptions, for peer_move(). NULL: it has none, or never moves. */
    void (*regroup)(struct peer *p);
    /* Called at the end of peer_move(). May be NULL. */
    void (*moved)(struct peer *p, struct shard *from);
    /* For peer_refill(). NULL: nothing waits elsewhere. */
    void (*refill)(struct peer *p, enum refill how);
    /* Returns the bytes that await its socket, in the outbox and elsewhere. A route counts only the queue of
     * <account>. NULL: those of the outbox. */
    size_t (*backlog)(const struct peer *p, const struct account *account);
    /* While it <is_output_paused>: notes <written> bytes, and returns how many more may be written. NULL: none may. */
    size_t (*writable)(struct peer *p, size_t written);
    /* Whether messages wait elsewhere, so that a PING would overtake them. NULL: never. */
    bool (*has_waiting)(const struct peer *p);
    /* Called when the time of peer_wait_until() has come, and that wait has ended. May be NULL. */
    void (*resumed)(struct peer *p);
    /* keepalive_watch() calls it after queue_member_timeout of silence, and when that ends. Only for clients. */
    void (*set_silent)(struct peer *p, bool is_silent);
    /* Its token has expired. Returns how many nanoseconds it may stay, to finish its work. NULL: none. */
    uint64_t (*expired)(struct peer *p);
    /* Called when it begins to close. May be NULL. */
    void (*closed)(struct peer *p);
    /* For peer_shed(). NULL: free() removes them all. */
    bool (*shed)(struct peer *p);
    /* Removes its subscriptions, and frees it with everything it owns. */
    void (*free)(struct peer *p);
    void (*check)(const struct peer *p);
};

/* Chooses which messages of a peer are counted: see traffic.h. It begins anew each second. */
struct traffic_sampler {
    int32_t skip;         /* messages before the next sample */
    uint16_t behind;      /* messages of its group that follow it */
    uint8_t shift;        /* the group has 2^shift messages */
    uint8_t taken;        /* samples so far, up to a limit */
    uint32_t sender_hash; /* of its name and address; 0: not needed yet */
    uint32_t second;      /* of the shard's clock, in units of 2^30 ns */
};

struct peer {
    /* Output. These fields are used for every delivered message, so they share cache lines. Some small ones only fill
     * gaps. */
    struct outbox outbox;
    struct shard *shard;
    const struct peer_kind *kind;
    enum peer_type type; /* copy of kind->type, to save a load for each message */
    enum life life;
    bool is_dirty;             /* the runtime must write to it, close it, or update what it reads */
    bool is_paused;            /* see peer_pause() */
    bool allows_responses : 1; /* it may publish to the reply subjects that it receives */
    bool headers;              /* supports headers, as negotiated */
    uint8_t awaited_shards;    /* answers due to peer_await_deliveries() or peer_close_in_order() */
    enum peer_role role;
    enum output output;
    enum deadlines deadlines;
    uint16_t refused_subscriptions; /* of a client; it stops at its maximum */
    uint32_t last_plan_serial;      /* of the last plan that includes it */
    uint64_t out_msgs;
    uint64_t out_bytes;
    uint64_t active_ns; /* last message in either direction, or change of its subscriptions */

    /* Scheduling, also for every delivered message */
    struct peer_queue *queue; /* in which it waits for the runtime; NULL: there is nothing to do */
    struct peer *older;       /* in <queue> */
    struct peer *newer;
    struct flow *flow; /* that of its account: see flows.h */

    /* Input. These fields are used for every published message, but the second group of bits only fills a gap. */
    struct parser_limits limits;
    uint8_t waits;               /* enum wait_reason */
    bool is_in_burst : 1;        /* the end of a step has interrupted its last input */
    bool sends_bulk : 1;         /* its last input was large, or continued a burst */
    bool has_delaying_limit : 1; /* any message may have to wait: see login_rate_limit.h */
    uint8_t : 0;                 /* writing the bits above does not touch those below */
    bool is_in_handshake : 1;    /* TLS or WebSocket: no NATS operations yet */
    bool needs_rtt : 1;          /* the next PING is sent even if there is traffic */
    /* It gets messages without their reply subjects, because of its permissions or its format. */
    bool hides_replies : 1;
    bool is_output_paused : 1; /* some of its output waits: see peer_writable() */
    bool is_end_user : 1;      /* a copy of user->is_end_user */
    enum next_pong next_pong : 2;
    enum liveness liveness;
    uint64_t in_msgs;
    uint64_t in_bytes;
    struct traffic_sampler sampler; /* chooses the messages that /trafficz counts */
    uint64_t receiver_cid;          /* cid of a recent receiver of its messages; 0: none */
    uint64_t unconfirmed_shards;    /* that got its messages since peer_await_deliveries() */
    uint64_t held_by;               /* the shards that hold it: see peer_set_held() */

    /* Identity and lifetime. The small fields fill a gap. */
    uint64_t cid;           /* the connection's ID in this node */
    enum status status;     /* why it closes; STATUS_OK: it stays open */
    uint16_t pings_out;     /* PINGs unanswered since it last showed signs of life */
    enum history_ways ways; /* of its latest message */
    uint8_t slowed_inputs;  /* see pace_is_slowed() */
    struct peer *next;      /* in the shard's list of all peers */
    struct peer **back;     /* the pointer that points to this peer */
    uint64_t number;        /* order in the shard's list, where the highest comes first */
    void *owner;            /* the runtime's connection */

    /* Counting the messages that are lost when it closes */
    /* receives unwritten data when the peer is freed; NULL: it is lost. See lost.h. */
    struct unsent *unsent_to;
    uint64_t pinged_msgs; /* <out_msgs> at the oldest unanswered PING */
    /* those of <out_msgs> that have certainly arrived, or were counted as lost */
    uint64_t confirmed_msgs;

    /* Timers: see keepalive.h */
    struct deadline
        deadline;           /* fires at the earliest time that this and the next two groups need */
    uint64_t started_ns;    /* when it connected */
    uint64_t heard_ns;      /* when it last sent anything, also PONG */
    uint64_t admit_due_ns;  /* deadline for authentication; 0: none, or done */
    uint64_t expires_ns;    /* when its token expires; 0: never */
    uint64_t resume_due_ns; /* when the wait of peer_wait_until() ends; 0: there is none */

    /* A full socket */
    uint64_t blocked_ns;        /* since when its socket has taken nothing; 0: OUTPUT_FLOWING */
    uint64_t write_checked_ns;  /* when it was last checked whether its socket accepts data */
    uint64_t write_progress_ns; /* when that was last the case */
    size_t excused_bytes;       /* of held sources, which do not count towards max_pending */

    /* PINGs */
    uint64_t ping_due_ns;  /* when to check whether a PING is needed */
    uint64_t ping_sent_ns; /* when the last regular PING was sent */
    uint64_t rtt_ns;       /* round trip time; 0: not measured yet */
    uint64_t probed_ns;    /* when <liveness> began; 0: it has no deadline */
    uint32_t pongs_due;    /* all PINGs that are still unanswered */
    uint32_t flushed_in;   /* PONGs until keepalive_is_flushed() */

    /* The other side's address, and TLS */
    uint16_t port;
    char ip[PEER_IP_MAX];
    uint64_t network;        /* identifies the address or its network: see address_limits.h */
    const char *tls_version; /* constant names from the TLS library; NULL: no TLS */
    const char *tls_suite;
};

/* The TLS fields of a client's INFO. */
struct tls_offer {
    bool is_required;
    bool is_available; /* optional */
    bool is_mutual;    /* the client must present a certificate */
};

/* Arguments for a new peer. */
struct peer_setup {
    const struct peer_kind *kind;
    struct shard *shard;
    uint64_t cid;
    const char *ip; /* address of the other side, without the port */
    uint16_t port;
    uint64_t network; /* see struct peer */
    uint64_t now_ns;
    bool has_handshake; /* begins with a TLS or WebSocket handshake */
    struct tls_offer tls;
    enum transport transport;
    enum port_kind port_kind; /* clients only */
};

static inline bool peer_is_closing(const struct peer *p)
{
    return p->life >= LIFE_CLOSING;
}

struct tls_names peer_tls_names(const char *version, const char *suite);

/* Returns the traffic of the peer, and whether it was a slow consumer. */
struct shard_stats peer_traffic(const struct peer *p);

/* Lets the peer take turns with others: <key> is that of a flow (flows.h). At first it is among those that have not
 * logged in. */
void peer_set_flow(struct peer *p, uint32_t key);

/* Initializes <p>, which must be zeroed, and adds it to its shard. Returns false if memory runs out. */
bool peer_init(struct peer *p, const struct peer_setup *setup);

/* Removes the peer from its shard, and frees its outbox. For peer_kind.free(). */
void peer_fini(struct peer *p);

/* Returns which of these peers to close if they are too many: the oldest from the address with most of them. So an
 * address that opens very many connections cannot keep out others. Sorts <peers>; <count> must not be 0. */
struct peer *peer_choose_excess(struct peer **peers, size_t count);

/* Frees the peer and everything it owns. Do not call it within turn_input(). */
static inline void peer_free(struct peer *p)
{
    p->kind->free(p);
}

/* Removes some subscriptions of a closing peer. Removing very many at once would stall the shard, so the runtime
 * repeats the call until it returns true, and then frees the peer. */
static inline bool peer_shed(struct peer *p)
{
    return p->kind->shed == NULL || p->kind->shed(p);
}

/* Fills its outbox with what waits elsewhere. */
static inline void peer_refill(struct peer *p, enum refill how)
{
    if (p->kind->refill != NULL)
        p->kind->refill(p, how);
}

/* Returns how many bytes of its outbox the runtime may write now. leaf_move.h, delayed_pongs.h and
 * peer_await_deliveries() hold back the rest. */
static inline size_t peer_writable(struct peer *p)
{
    if (p->awaited_shards > 0 && !peer_is_closing(p))
        return 0;
    if (!p->is_output_paused)
        return p->outbox.pending;
    return p->kind->writable == NULL ? 0 : p->kind->writable(p, 0);
}

static inline void peer_set_output(struct peer *p, enum output to)
{
    /* A write can find the socket full or not at any time, but only a full one reports that it has room. */
    assert(to != OUTPUT_AWAITS_TURN || p->output != OUTPUT_FLOWING);
    p->output = to;
}

static inline size_t peer_need(const struct peer *p, struct bytes rest)
{
    return p->kind->need(p, rest);
}

/* Moves the peer to another shard, with its subscriptions and pending output, and ends its holds. No shard may run
 * meanwhile, no records may be in the rings, and no messages may be gathered for delivery. Returns
 * false, without a change, if memory runs out. */
bool peer_move(struct peer *p, struct shard *to);

/* Closes the peer at the end of the turn, after sending the -ERR text of the status, if there is
 * one. Later calls have no effect. */
void peer_close(struct peer *p, enum status why);

/* Whether a closing peer loses its pending output. A backend that exceeds max_pending, but still reads, has
 * write_deadline to get it. nats-server also finishes the write that it has begun. */
bool peer_discards_output(const struct peer *p);

/* Whether a peer that closes for this reason may still receive its pending data. */
bool peer_may_read_on(enum status why);

/* Closes the peer after all messages have arrived that other shards have sent to it so far. Until
 * then the runtime stops reading from it. */
void peer_close_in_order(struct peer *p, enum status why);

/* Call this after an input whose answers confirm messages, such as a PONG. The runtime neither writes to the peer nor
 * reads from it until the other shards have delivered its messages.
 *
 * For example, client A publishes, awaits its PONG, and then tells client B to publish. If B is on another shard, its
 * message takes another ring, and could otherwise reach a subscriber first.
 *
 * It does not wait if the messages went to no other shard, or if memory runs out. */
void peer_await_deliveries(struct peer *p);

/* Call this when a shard has answered one of these two functions. */
void peer_note_fence_answer(struct peer *p);

void peer_set_life(struct peer *p, enum life to);

/* Whether it is a NATS client that was sent its first PONG. Clients expect neither PING nor a second INFO before. */
static inline bool peer_has_ponged(const struct peer *p)
{
    return p->liveness >= LIVENESS_IDLE && p->liveness <= LIVENESS_SILENT;
}

/* Whether to stop reading from it: it is closing, or waits to close in order. */
static inline bool peer_is_ending(const struct peer *p)
{
    return p->life != LIFE_OPEN;
}

/* Queues a copy of protocol text. Does nothing if the peer is closing. */
void peer_send(struct peer *p, struct bytes text);

/* The same for a line or message in several parts. The limit of pending output applies only after the last one, because
 * a peer that exceeds it may still get its output. */
void peer_send_parts(struct peer *p, const struct bytes parts[], size_t count);
#define PEER_SEND(p, ...)                                                                          \
    peer_send_parts(p, (const struct bytes[]){__VA_ARGS__},                                        \
                    sizeof(const struct bytes[]){__VA_ARGS__} / sizeof(struct bytes))

/* Queues "-ERR '<text>' CRLF". */
void peer_send_error(struct peer *p, struct bytes text);

/* Queues -ERR for an error that does not close the connection. */
void peer_error(struct peer *p, enum status st);

/* Passes the text of the status to explain(), or sends it as -ERR if the peer speaks NATS. */
void peer_explain(struct peer *p, enum status st);

/* Logs and counts that an end user has reached a limit. */
void peer_note_limit(const struct peer *p, enum end_user_limit limit);

/* Logs that an operation was rejected. */
void peer_log_refusal(const struct peer *p, enum status st);

/* Rejects an operation: closes the peer or just sends -ERR, depending on the status. */
void peer_refuse(struct peer *p, enum status st);

/* Asks the runtime to write to the peer, close it, or update what it reads, when it is its account's turn. It
 * waits as a bulk peer (flows.h) if its message has other subscribers, or if it has PEER_BULK_BYTES pending. So does a
 * peer that <sends_bulk>, while bulk peers are waiting. */
void peer_mark_dirty(struct peer *p);

/* Whether the peer waits for its account's turn. */
static inline bool peer_is_in_flow(const struct peer *p)
{
    return p->queue == &p->flow->peers || p->queue == &p->flow->bulk;
}

/* Queues the peer for its account's turn because its socket is ready. Its output makes it a bulk peer only if the
 * socket was full. */
void peer_mark_ready(struct peer *p);

/* The same for the results of one poll, which libev reports in reverse order. peer_end_poll() queues these peers in the
 * order in which their input has arrived, since clients expect a SUB to precede a later PUB on another connection. */
void peer_mark_polled(struct peer *p);
void peer_end_poll(struct shard *shard);

/* Schedules the write of new output. Usually that is the same as peer_mark_dirty(). But if the publisher sends very
 * much (shard->is_bulk), up to PEER_BULK_BYTES may collect first, which saves system calls. The same goes for a step's
 * writes beyond STEP_WRITES_MAX, so that other clients need not wait for a large fan-out.
 *
 * A shard with time to spare still writes at once, unless the peer is a client that *only listens*. Such a client has
 * received an earlier message within PEER_LISTEN_NS, and has sent nothing. Its bulk messages gather for PEER_GATHER_NS
 * at most, or until they make a large write. The check reads p->active_ns, so call this before you update it. */
#define PEER_BULK_BYTES ((size_t)64 << 10)
#define PEER_LARGE_WRITE_BYTES 8192 /* worth a system call at any time */
#define PEER_LISTEN_NS UINT64_C(100000000)
#define PEER_GATHER_NS UINT64_C(4000000)
void peer_mark_unwritten(struct peer *p);

/* Lets the shard write all messages that gather. Call it at shard->gathered_ns. */
void peer_end_gathering(struct shard *shard);

/* Removes the peer from its queue, and clears <is_dirty>. */
void peer_unmark(struct peer *p);

/* Processes no operations of the peer until peer_continue() with the same reason. The runtime keeps the bytes that have
 * arrived, and passes them when no reason is left. */
void peer_wait(struct peer *p, enum wait_reason reason);
void peer_continue(struct peer *p, enum wait_reason reason);

/* Like peer_wait(), for a reason in WAIT_TIMED, but the wait also ends at <due_ns>. If that is now, it ends in the next
 * turn. A peer has only one such time. A second call with the same reason replaces it, and different reasons end
 * together at the latest of their times. Returns false, without a wait, if memory runs out. */
bool peer_wait_until(struct peer *p, enum wait_reason reason, uint64_t due_ns);

static inline bool peer_is_waiting(const struct peer *p)
{
    return p->waits != 0;
}

/* Asks the runtime not to read from the peer for now. It reads again when the rings to other shards and the peer's
 * limits as an end user allow it. */
void peer_pause(struct peer *p);

/* Begins or ends the hold of shard <by> on a source (pace.h). Repeating a call is harmless. A hold also ends the step,
 * if that processes the input of <p>. A node that is stopping is not held, since it soon drops what it has not sent. */
void peer_set_held(struct peer *p, unsigned by, bool is_held);

static inline bool peer_is_held(const struct peer *p)
{
    return p->held_by != 0;
}

/* Returns cluster.max_pending for a route, and leafnodes.max_pending for a leaf connection. 0 if that is not set, or if
 * the peer is a client. */
size_t peer_fixed_max_pending(const struct peer *p);

/* Returns that limit, or else the option max_pending. A link may exceed the latter: see link_messages_max(). */
size_t peer_max_pending(const struct peer *p);

/* Returns for how long its full socket has accepted no data. 0 if the socket has room, even if the node has yet to use
 * that. */
uint64_t peer_stalled_ns(const struct peer *p);

/* Whether it has stalled for two seconds. */
bool peer_has_stopped(const struct peer *p);

static inline uint32_t peer_cid_hash(uint64_t cid)
{
    return (uint32_t)((cid * UINT64_C(0x9e3779b97f4a7c15)) >> 32);
}

#endif
