/* link: a connection to another server: a route (cluster/route.h), or one between a leaf node and its hub
 * (leafnode/leaf.h).
 *
 *     link_init() --handshake--> link_register() --interest and messages--> closed
 *
 * A link carries the messages of many clients, so one message never closes it. If the other side is too slow, or a
 * message is too large for one side, that message is dropped and counted. Protocol lines are never dropped.
 *
 * Ownership  Owns the other side's interest: see link_interest.h.
 * Threads    Those of the shard that owns it, <peer.shard>, which never changes. Any shard may read <account>, <id> and
 *            <source> while the link has interest in a locked account. Other fields that plans read change only under
 *            link_lock(). */
#ifndef NATTER_NODE_BROKER_LINK_LINK_H
#define NATTER_NODE_BROKER_LINK_LINK_H

#include "node/broker/account/account.h"
#include "node/broker/api/store.h"
#include "node/broker/shard/fences.h"
#include "node/broker/shard/peer.h"

/* Maximum length of a line that we read: INFO with many URLs, messages with many queue groups. */
#define LINK_LINE_MAX (100u << 10)

/* Maximum length of a line that we send, without its operation: recent nats-servers close the link after a longer
 * one. */
#define LINK_SENT_LINE_MAX 65536

/* Maximum length of lines and payloads until the other side is authenticated, and of the output for it. A leaf
 * node's CONNECT may be as long as a client's. */
#define LINK_UNAUTHENTICATED_BYTES_MAX 4096
#define LINK_UNAUTHENTICATED_PENDING_MAX ((size_t)64 << 10)

/* Unauthenticated connections to the cluster port. All nodes of a cluster may dial a new one at the same moment. */
#define LINK_UNAUTHENTICATED_MAX 1024

/* Protocol lines may use this much of the outbox in addition to the limit for messages. Beyond that the link is
 * closed. */
#define LINK_PROTOCOL_PENDING_MAX ((size_t)16 << 20)

/* On a node without a memory limit, links drop messages when so many bytes are pending. */
#define LINK_MESSAGES_BYTES_MAX ((size_t)1 << 30)

/* With less pending output, a link has no backlog. */
#define LINK_READY_BYTES ((size_t)64 << 10)

/* Maximum size of an operation that is skipped because it exceeds the limits. */
#define LINK_SKIPPED_BYTES_MAX ((size_t)1 << 30)

struct skipped_operation {
    bool is_in_line;
    bool has_payload;
    size_t bytes; /* within the line: its last number so far; then what is left of the payload */
};

/* See api/store.h. */
struct link_store {
    bool is_known;     /* it is a route, and both sides know LVER, LVSYNC and LVAL */
    bool is_open;      /* the store has had LINK_OPENED */
    bool wants_room;   /* see link_wait_for_room() */
    bool has_had_room; /* after the last write */
    /* The last LVER is for the next <stamped> messages. <stamp> is that of the first one, which is number <first_msg>
     * in peer.in_msgs. */
    struct stamp stamp;
    uint64_t first_msg;
    uint64_t stamped;
};

/* The last fence of one scope: see cluster/fence.h. */
struct link_fence {
    uint64_t ping;   /* see link_ping() */
    bool is_awaited; /* that PING belongs to the running fence */
};

struct link {
    struct peer peer; /* first */
    /* The only account of a leaf connection, from link_register() until it is freed. NULL: a route, which has all. */
    struct account *account;
    /* bytes_digest() of a node's server id, or of the name of a leaf node or hub; constant once it is registered */
    uint64_t id;
    bool is_dialled;         /* by this node, which therefore trusts the address */
    bool has_connected;      /* CONNECT was accepted; or sent, to a hub */
    bool is_registered;      /* the handshake is complete, and it is not closed */
    bool has_other_protocol; /* see link_check_protocol() */
    size_t sent_payload_max; /* the other side's limit, as far as known; otherwise SIZE_MAX */
    uint64_t dropped;        /* messages, in either direction */
    uint64_t pongs;          /* PINGs that the other side has answered */
    struct skipped_operation skipped;
    /* The bytes of interest that were sent at once. They raise the limits of the outbox, until it has been empty. */
    size_t interest_bytes;

    struct link_store store;
    struct link_fence fences[FENCE_SCOPES];
    void *states[MODULES_MAX]; /* of the modules */

    /* the other side's interest: see link_interest.h */
    struct interest_source source; /* what all of it has in common */
    struct table *interest;        /* by account index; with <account>, only one table */
    uint32_t interest_cap;         /* number of tables */
    uint64_t interest_count;       /* in all of them */
    struct table stream_imports;   /* with <account>: see stream_import.h */
    uint64_t subscription_bytes;   /* charged to <account> */
    bool is_gone;                  /* see link_is_gone() */
    struct account *shed_account;  /* where link_shed() continues; NULL: nothing is left */
    uint32_t shed_at;              /* in the table of that account */

    struct link *next;  /* among unauthenticated routes */
    struct link **back; /* see list.h; NULL: it is in no list */
};

/* Returns NULL if the peer is none. */
static inline struct link *link_of(struct peer *p)
{
    return p->type == PEER_ROUTE || p->type == PEER_LEAF ? (struct link *)p : NULL;
}

/* Whether <p> is a link whose subscriptions must be ignored. Its interest has ended, but is still being removed; or
 * another link stands in for it (link_replace_interest()). Any shard may ask while the account is locked. */
static inline bool link_is_gone(struct peer *p)
{
    return link_of(p) != NULL && link_of(p)->is_gone;
}

/* Initializes <link>, which must be zeroed, gives it to setup->shard, and starts its timers. False when out of
 * memory. */
bool link_init(struct link *link, const struct peer_setup *setup, bool is_dialled);

/* Call it once link_shed() has returned true, from peer_kind.free(). */
void link_fini(struct link *link);

/* Adds a link that was not dialled to the list <others>. If that has LINK_UNAUTHENTICATED_MAX already, closes one of
 * them: see peer_choose_excess(). Those that wait for a password check do not count, since the checks have a limit of
 * their own. */
void link_limit_unauthenticated(struct link *link, struct link **others);

/* Ends the handshake. <account>: see struct link. */
void link_register(struct link *link, struct account *account,
                   const struct interest_source *source);

/* Returns whether the other side has our NATTER_PROTOCOL. Logs and marks a natter server that has another one. */
bool link_check_protocol(struct link *link, int64_t natter_proto);

/* Sets the limits for input. <payload_max> applies once the link is registered. */
void link_set_limits(struct link *link, uint32_t payload_max);

/* Sends a PING that does not count towards ping_max, and returns its number, which is never 0. */
uint64_t link_ping(struct link *link);

/* Whether that PING was answered, or never will be because the link closes. True for 0. */
static inline bool link_has_answered(const struct link *link, uint64_t ping)
{
    return link->pongs >= ping || peer_is_closing(&link->peer);
}

/* For struct peer_kind. */
bool link_is_unauthenticated(const struct peer *p);
size_t link_pending_max(const struct peer *p);
bool link_has_interest(const struct peer *p);
struct account *link_account(const struct peer *p);

/* Returns how many bytes of messages the link may have now, if it has <pending>. Unless the operator has fixed that
 * limit, the link may use half of the node's memory for messages. Under memory pressure, a link that is behind
 * (pace.h) stops growing, so that the node need not close clients for it. */
size_t link_messages_max(const struct link *link, size_t pending);

/* Whether the outbox has room for <bytes> of messages. If not, the caller drops them. A single message may exceed the
 * limit if the link has no backlog. */
bool link_has_room(struct link *link, size_t bytes);

/* Passes an event to the store. Does nothing before LINK_OPENED, for a second one, or unless store.is_known. */
void link_tell_store(struct link *link, enum link_event event);

/* Call it after each write. If the store waits for room and the outbox has little in it, this lets the store send. With
 * <others_wait>, queued messages would keep the outbox from ever getting that empty, so the store gets every second
 * chance. */
void link_offer_room(struct link *link, bool others_wait);

/* Returns how much the store may send at once. It leaves room for messages. */
size_t link_chunk_bytes(const struct link *link);

/* Returns how many messages the last LVER still covers, including the one that has just arrived. */
static inline uint64_t link_stamps_left(const struct link *link)
{
    uint64_t index = link->peer.in_msgs - link->store.first_msg;

    return index < link->store.stamped ? link->store.stamped - index : 0;
}

/* Whether a line of interest may be sent. <prefix_len>: of the words before the subject. */
static inline bool link_interest_fits(const struct interest_change *change, size_t prefix_len)
{
    return prefix_len + change->pattern.len + change->queue.len + sizeof "    4294967295" <=
           LINK_SENT_LINE_MAX;
}

/* Counts a message or a line of interest that has arrived, and is ignored because it exceeds the limits. <account> may
 * be NULL. */
void link_count_oversized(struct link *link, enum status why, bool is_message,
                          struct account *account);

/* Begins to discard the oversized operation at the start of <in>, as it arrives. Only messages and interest are
 * skipped, since a client of the other server may have caused them. Returns false for any other operation. */
bool link_begin_skipping(struct link *link, struct bytes in);

/* Removes the next bytes of that operation from *in. False if its size is invalid. */
bool link_skip(struct link *link, struct bytes *in);

static inline bool link_is_skipping(const struct link *link)
{
    return link->skipped.is_in_line || link->skipped.bytes > 0;
}

#endif
