/* exchange: replication. Keeps a store equal to the store of the same account at another node.
 *
 * Live messages reach other nodes like all messages. The exchange repairs what they have missed, for example
 * during a partition or before their start (anti-entropy). A *partner* is the node at the other end of a route, and
 * an *exchange* is the state for one partner and one store. Both sides send these lines, all but LVAL after "LVSYNC
 * account":
 *
 *     HAVE first|reply|more rules node progress...   announces how far the sender has each sequence
 *     WANT all|new horizon progress... flags         asks for all that the sender lacks
 *     LVAL ...                                       one entry or tombstone of the answer, the *transfer*
 *     DONE horizon progress...                       ends the transfer: the receiver now has this much, too
 *     HOLD subject yes|reason                        see presence.h
 *     GAP sequence previous time scope               see markers.h
 *     CHECK number progress..., GOT number           see confirm.h
 *
 * "HAVE first" is the *greeting*. It resets the exchange when a link opens or the rules change, and is answered by
 * "HAVE reply". Most events only set a flag such as <must_ask>, and exchange_maintain() sends the line later,
 * because nothing may be sent under the store's lock.
 *
 * docs/internals/values.md has the details.
 *
 * Ownership  A partner owns its exchanges: one for each store that its link carries.
 * Threads    The home shard. The functions take the store's lock if they need it, unless noted.
 * Limits     Entries are written when the link has room, so they are never dropped. */
#ifndef NATTER_NODE_FEATURES_VALUES_EXCHANGE_H
#define NATTER_NODE_FEATURES_VALUES_EXCHANGE_H

#include "node/features/values/presence.h"

struct partner {
    struct partner *next;
    struct partner **back;
    struct link *link; /* NULL: it has closed */
    struct shard *home;
    struct table exchanges;  /* by store */
    struct exchange *oldest; /* those with something to send, in the order of their turns */
    struct exchange *newest;
    /* An allocation has failed for a progress record or a hold. The partner sends these only once, so the link must
     * close. */
    bool has_missed_line;
};

/* The state of the answer to a WANT, which is sent in chunks. */
struct transfer {
    struct version_vector has; /* what the other node has, or does not want */
    struct entry_key after;    /* the last entry that was looked at */
    uint64_t until_ns;         /* later ones arrive live */
    uint64_t tombstone_change; /* the change of the last tombstone that was looked at */
    uint64_t tombstone_count;
    uint64_t marker_change;  /* the same for markers */
    bool wants_revocations;  /* WANT has REVOCATIONS_WORD */
    uint64_t all_revoked_ns; /* of the store, when the transfer began */
    char *done;              /* the arguments of DONE; NULL: no transfer is running */
};

/* The number of the check that follows the transfer to a joining node. That node gets no other check until it has
 * answered, so publishers do not wait behind its transfer. */
#define CHECK_OF_JOINING 1
/* One for each kind of sequence. The rest is for other nodes whose messages a publisher has repeated. */
#define CHECK_SEQUENCES 8

enum check_stage { CHECK_NONE, CHECK_AWAITS_MESSAGES, CHECK_AWAITS_SHARDS };

struct exchange {
    struct exchange *next; /* of the store */
    struct exchange **back;
    struct exchange *older; /* of the partner, if <is_sending> */
    struct exchange *newer;
    struct partner *partner;
    struct store *store;
    bool is_sending;
    bool must_greet;       /* "HAVE first" is due */
    bool must_announce;    /* "HAVE more" is due */
    bool has_greeting;     /* the partner has greeted or replied since the last reset */
    uint64_t rules_digest; /* of the other side's rules; 0: it has none */
    uint32_t node_id;      /* its part of the ids of sequences */

    /* sending to the partner */
    uint64_t announced; /* the store's change at the last HAVE */
    uint64_t announced_ns;
    uint32_t repaired_node_id; /* for the next HAVE: see exchange_note_repair(); 0: none */
    struct hold_cursor holds;
    struct buffer unsent_markers; /* GAP lines */
    struct transfer transfer;

    /* fetching from the partner */
    struct holder *holder;   /* the holds that the partner has announced, or NULL */
    bool must_ask;           /* WANT is due */
    bool wants_everything;   /* ask for everything, even for what this node seems to have */
    bool wants_skipped;      /* ask for the holes that this node has skipped, too */
    uint32_t lost_node_id;   /* ask for all values that a lost node has published; 0: none */
    bool wants_lost_history; /* and for all its history messages */
    uint32_t asked_node_id;  /* the <lost_node_id> of the last WANT */
    /* The partner has sent no HAVE or CHECK since its DONE. This node may lack values that changed during the
     * transfer, and would not know it. */
    bool may_lack_values;
    /* A transfer had only the tombstone of a message that a history here would have kept. */
    bool may_lack_history;
    bool is_asked;         /* WANT was sent, and DONE has yet to arrive */
    bool has_transferred;  /* its first transfer has ended */
    bool was_unready;      /* the partner was starting at the greeting or the last WANT */
    bool has_missed_entry; /* an entry of this transfer was lost for lack of memory */
    /* With <is_asked>, the time of WANT or of the partner's last entry. Otherwise the earliest time for the next
     * WANT. */
    uint64_t ask_ns;
    uint64_t taken; /* entries since it was asked */

    /* see confirm.h */
    uint64_t sent_check;          /* the number of this node's unanswered check; 0: none */
    enum check_stage check_stage; /* this and the rest describe the partner's check */
    uint64_t check_number;
    struct progress check_progress[CHECK_SEQUENCES];
};

/* For struct store_callbacks. */
void exchange_on_link(struct link *link, enum link_event event);
enum status exchange_on_line(struct link *link, struct bytes account, struct bytes words);
enum status exchange_on_entry(struct link *link, struct bytes account, const struct event *entry);

/* Call it when the store is new or its rules have changed. Schedules a greeting to each partner. False when out of
 * memory. */
bool exchange_follow_rules(struct store *store);

/* Sends what is due, and asks for holes. */
void exchange_maintain(struct store *store, struct shard *home);

/* Call it when a transfer has brought a new value. If that is of a lost node, and this node has claimed to have its
 * sequence that far, then its own transfers have lacked the value. So it tells the other partners to ask again. */
void exchange_note_repair(const struct exchange *x, const struct stamp *stamp);

/* Whether a node has yet to answer, or to send what it was asked for. Takes no lock. */
bool exchange_is_fetching(const struct store *store);

/* The same for the nodes that are asked for everything, because the sequences may cover messages that this node lacks.
 * Takes no lock. */
bool exchange_fetches_everything(const struct store *store);

/* Whether a starting node must still wait for the store. While first transfers make progress, it waits for all nodes.
 * After 30 s without progress, it waits only for ready nodes whose data no other has supplied, and reports a problem.
 * Later transfers are not progress, since continuous publishing can cause any number of them.
 *
 * Also asks a partner again that has become ready since its answer, which may have been incomplete. */
bool exchange_delays_readiness(struct store *store, uint64_t now_ns);

/* Frees the partners whose links have closed. */
void exchange_free_closed(struct values *node);

/* Frees the exchanges of a store that is being freed. Takes no lock, since the shards are gone. */
void exchange_free_all(struct store *store);

/* The first appends "LVSYNC account word". The second ends that line if there is one, sends it, and frees it. */
void exchange_begin_line(const struct exchange *x, const char *word, struct buffer *out);
void exchange_send_line(const struct exchange *x, struct buffer *line);

/* The rest needs the lock. */

/* In a *survey*, this node asks each connected node for all that it lacks. Whatever is still missing afterwards is not
 * merely late. The first function returns the number of a survey that begins after the call, and after store_wake().
 * The second tells whether that one has ended. Any shard; a read lock is enough. */
uint32_t exchange_await_survey(struct store *store);
bool exchange_has_surveyed(const struct store *store, uint32_t number);

/* Whether this sequence is of this node, or of one that it has a route to. Any shard, with the store's lock. */
bool exchange_knows_node(const struct store *store, uint32_t sequence_id);

/* Notes that the partner has a sequence this far, which may reveal a hole here. Returns the sequence, or NULL if
 * this node does not track it, or cannot rely on this partner for it. */
struct sequence *exchange_accept_progress(const struct exchange *x,
                                          const struct progress *progress);

/* Call it when the partner has sent an entry, a tombstone or a marker in place of a live message. If that is of a
 * history and is new here, this node's leaf nodes have missed it. They get a gap once all transfers have ended. */
void exchange_note_missed(const struct exchange *x, const struct stamp *stamp);

/* Whether the other side stores and may send the same subjects. */
bool exchange_is_equal(const struct exchange *x);

/* --- entries and holds: transfer.c ------------------------------------------------------------ */

/* Answers the words of WANT. */
enum status transfer_on_want(struct exchange *x, struct bytes words);

/* Returns whether <x> has anything to send. Needs the lock. */
bool transfer_is_due(const struct exchange *x);

/* Sends one chunk of the exchanges that have something. */
void transfer_send(struct partner *partner);

void transfer_end(struct transfer *transfer);

/* Handle LVAL and HOLD. */
enum status transfer_on_entry(struct exchange *x, const struct event *entry);
void transfer_on_hold(struct exchange *x, struct bytes words);

#endif
