/* exchange: keeps a store equal to that of another server. docs/internals/values.md explains the lines.
 *
 *     HAVE first|reply|more rules node rows      how far the sender has its sequences
 *     WANT all|new horizon rows flags            asks a node for the rest; on a leaf connection: WANT patterns
 *     LVAL ...                                   one entry or tombstone
 *     DONE horizon rows                          the receiver now has these sequences, too
 *     HOLD subject yes|reason                    see presence.h
 *     CHECK number rows, GOT number              see confirm.h
 *
 * A leaf connection carries no sequences. After WANT it gets all last values, and later those that it may have missed.
 *
 * Ownership  A partner owns its exchanges: one for each store that its link carries.
 * Threads    The home shard. The functions take the store's lock, unless noted.
 * Limits     Entries are written when the link has room, so they are never dropped. */
#ifndef NATTER_NODE_FEATURES_VALUES_EXCHANGE_H
#define NATTER_NODE_FEATURES_VALUES_EXCHANGE_H

#include "node/features/values/presence.h"

#define IN_FLIGHT_NS CLOCK_NS_A_SECOND  /* a message may be on its way for so long */
#define LAG_NS (10 * CLOCK_NS_A_SECOND) /* the route of a nats-server may be so far behind */

/* The other side of a route or a leaf connection. */
struct partner {
    struct partner *next;
    struct partner **back;
    struct link *link; /* NULL: it has closed */
    struct shard *home;
    struct account *account;     /* of a leaf connection */
    enum hold_direction outward; /* of the holds that it learns */
    struct table exchanges;      /* by store */
    struct exchange *oldest;     /* those with something to send, in the order of their turns */
    struct exchange *newest;
    /* An allocation has failed for a row or a hold. The other side sends these only once, so the link must close. */
    bool has_missed_line;
};

/* The entries that the other side gets now. */
struct transfer {
    bool is_running;
    struct version_vector has; /* what a node needs no more */
    struct entry_key after;    /* the last entry that was looked at */
    uint64_t until_ns;         /* later ones arrive live */
    uint64_t tombstone_change; /* the change of the last tombstone that was looked at */
    uint64_t tombstone_count;
    char *done; /* the words of the last line for a node */
};

/* A node that joins counts as late until it has answered this check, which follows its transfer. */
#define CHECK_OF_JOINING 1
#define CHECK_SEQUENCES 3 /* one for each kind of sequence */

enum check_stage { CHECK_NONE, CHECK_AWAITS_MESSAGES, CHECK_AWAITS_SHARDS };

struct exchange {
    struct exchange *next; /* of the store */
    struct exchange **back;
    struct exchange *older; /* of the partner, if <is_sending> */
    struct exchange *newer;
    struct partner *partner;
    struct store *store;
    bool is_sending;
    bool must_greet;
    bool must_announce;
    bool has_greeting;     /* a greeting or its reply, since this node's last greeting */
    uint64_t rules_digest; /* of the other side's rules; 0: it has none */
    uint32_t node_id;      /* its part of the ids of sequences */

    /* what it gets */
    uint64_t announced; /* the store's change at the last HAVE */
    uint64_t announced_ns;
    struct hold_cursor holds;
    struct transfer transfer;
    char *patterns;     /* that a leaf connection wants; NULL: it has not asked */
    uint64_t missed_ns; /* it may lack values from this time on; NEVER: none */
    uint64_t offer_ns;  /* when it gets these */

    /* what it sends */
    struct holder *holder;
    bool must_ask;
    bool wants_history;          /* also what this node's sequences cover */
    bool wants_values;           /* also the values of its local sequences */
    uint32_t wanted_sequence_id; /* also all of this sequence; 0: none */
    bool may_lack_values;  /* that changed during its transfer; it has named no sequences since */
    bool is_asked;         /* DONE is due */
    bool has_missed_entry; /* since it was asked, for lack of memory */
    /* Asked: when it last sent something. Otherwise it is not asked before this time. */
    uint64_t ask_ns;
    unsigned doublings; /* of the pause after a rate limit */
    uint64_t taken;     /* entries since it was asked */

    /* see confirm.h */
    uint64_t sent_check; /* of this node's check that it has not answered; 0: none */
    enum check_stage check_stage;
    uint64_t check_number;
    struct progress check_progress[CHECK_SEQUENCES];
};

static inline bool exchange_is_route(const struct exchange *x)
{
    return x->partner->account == NULL;
}

/* For struct store_callbacks. */
void exchange_on_link(struct link *link, enum link_event event);
void exchange_on_drop(struct link *link, const struct account *account, const struct stamp *stamp);
enum status exchange_on_line(struct link *link, struct bytes account, struct bytes words);
enum status exchange_on_entry(struct link *link, struct bytes account, const struct event *entry);

/* The store is new, or has other rules. Sends nothing yet. False when out of memory. */
bool exchange_follow_rules(struct store *store);

/* Sends what is due, and asks for holes. */
void exchange_maintain(struct store *store, struct shard *home);

/* Whether a node has yet to answer, or to send what it was asked for. */
bool exchange_is_fetching(const struct store *store);

/* Frees the partners whose links have closed. */
void exchange_free_closed(struct values *node);

/* The shards are stopped or gone. */
void exchange_free_all(struct store *store);

/* The first appends "LVSYNC account word". The second ends that line if there is one, sends it, and frees it. */
void exchange_begin_line(const struct exchange *x, const char *word, struct buffer *out);
void exchange_send_line(const struct exchange *x, struct buffer *line);

/* The rest needs the lock. */

/* Asks all nodes for the values of their local sequences: in a while, and once more after LAG_NS. */
void exchange_compare_later(struct store *store);

/* Whether this sequence is of this node, or of one that it has a route to. */
bool exchange_knows_node(const struct store *store, uint32_t sequence_id);

/* Returns the sequence of a row from the other side, or NULL if this node does not follow it there. */
struct sequence *exchange_accept_progress(const struct exchange *x,
                                          const struct progress *progress);

/* Whether the other side stores and may send the same subjects. */
bool exchange_is_equal(const struct exchange *x);

/* The leaf connection of <x> may lack values from this time on. */
void exchange_offer(struct exchange *x, uint64_t time_ns);

/* Notes that a rate limit has dropped a value of a leaf connection. */
void exchange_ask_later(struct exchange *x);

/* --- entries and holds: transfer.c ------------------------------------------------------------ */

/* Answers the words of WANT. */
enum status transfer_on_want(struct exchange *x, struct bytes words);

/* Begins the transfer that is due on a leaf connection. Returns whether <x> has anything to send. Needs the lock. */
bool transfer_prepare(struct exchange *x);

/* Sends one portion of the exchanges that have something. */
void transfer_send(struct partner *partner);

void transfer_end(struct transfer *transfer);

/* Handle LVAL and HOLD. */
enum status transfer_on_entry(struct exchange *x, const struct event *entry);
void transfer_on_hold(struct exchange *x, struct bytes words);

#endif
