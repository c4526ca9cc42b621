/* store: the interface between the broker and the one feature that stores messages, node/features/values. The README
 * of that directory defines the terms. The broker calls struct store_callbacks, and the feature calls the functions
 * below it.
 *
 *     a batch enters the node --> put() --> subscribers, other shards (check()), links (with its stamp)
 *     a client subscribes     --> subscribed(), refill() --> subscription_send_stored()
 *     LVSYNC, LVAL            --> on_line(), on_entry()
 *
 * Only messages to the patterns of account_set_stored() reach the feature, so others pay nothing. It gets no
 * requests and no answers: see delivery/storable.h.
 *
 * Threads    That of the shard or client that is passed. Links belong to the home shard. Functions that are "safe"
 *            take no lock and close nobody, so the feature may call them under a lock of its own. */
#ifndef NATTER_NODE_BROKER_API_STORE_H
#define NATTER_NODE_BROKER_API_STORE_H

#include "lib/nats/headers.h"
#include "node/broker/api/history.h"
#include "node/broker/api/protocol.h"

struct permissions;

#define LAST_VALUE_REQUEST_SUBJECT "$SYS.REQ.LAST_VALUE"
#define COUNT_REQUEST_SUBJECT "$SYS.REQ.COUNT"

/* Interest in exactly this subject asks for all messages with the retain flag. Permissions apply to the subjects of
 * these messages, and not to this interest. */
#define INTEREST_RETAINED "$MQTT.natter.retained"

static inline bool interest_is_for_retained(struct bytes pattern)
{
    return bytes_equal(pattern, bytes_of(INTEREST_RETAINED, sizeof INTEREST_RETAINED - 1));
}

/* Identifies and orders a stored message. The node where the message enters the cluster sets it. The broker carries
 * the stamp of a batch's first message to other shards and nodes:
 *
 *     LVER count version sequence previous time end-user */
struct stamp {
    uint64_t version_ns;  /* the highest version is the last value; 0: there is no stamp */
    uint64_t time_ns;     /* serves as the message's sequence number */
    uint64_t previous_ns; /* the time of the message before it in its sequence */
    uint32_t sequence_id; /* names the publishing node */
    uint64_t end_user;    /* a digest of the publisher, if that is an end user; otherwise 0 */
};

#define STAMP_NS_MAX (UINT64_C(1) << 62) /* so that sums cannot overflow */

/* Returns the stamp of message <index> of a batch. */
static inline struct stamp stamp_of_message(struct stamp stamp, uint64_t index)
{
    if (stamp.version_ns != 0 && index > 0) {
        stamp.version_ns += index;
        stamp.time_ns += index;
        stamp.previous_ns = stamp.time_ns - 1;
    }
    return stamp;
}

/* Messages to one subject that have just entered the node: see delivery_message(). */
struct arrival {
    struct account *account;
    struct bytes subject;
    uint32_t count;
    struct client *client; /* the publisher; NULL: none on this node */
    struct link *link;     /* that has brought them, or NULL */
    bool is_retained;
    bool enters_cluster; /* no other node gets them without a stamp */
    bool is_awaited;     /* the client will call client_await_stored() */
    bool
        may_refuse; /* the client learns of a refusal; otherwise what does not fit is still delivered */
    bool is_dry_run;       /* put() only decides, and changes nothing */
    bool has_headers;      /* any of the messages */
    size_t size_max;       /* no message has more bytes of headers and payload */
    uint64_t dated_ns;     /* see client_backdate(); 0: they describe the present */
    uint64_t connected_ns; /* when the client has connected, on the same clock */
    struct stamp stamp;    /* as it has come; put() completes it */

    /* results */
    uint64_t number; /* grows with each change of a store on this node; 0: they are not stored */
    const char
        *refusal; /* why they are delivered but not stored although a rule applies, or NULL */
    uint32_t ignored_count; /* see delivery_ignore_message() */
    /* By which the store recognizes a retry of the last message: a digest of its id, or its version; or 0. */
    uint64_t identity;
    /* One is a retry, and no route leads to the node that accepted its original. */
    bool is_original_orphaned;
    bool is_history; /* readers get them from flush() */
    bool revokes;    /* notes to all shards are on their way: see revocation_mark() */
    bool has_lost;   /* another value stays, so subscribers need repeat() */
};

/* How a batch from another shard relates to the stored value of its subject. */
enum freshness {
    FRESHNESS_CURRENT,
    FRESHNESS_OLD,        /* a later change is on its way to this shard */
    FRESHNESS_SUPERSEDED, /* this shard may have delivered a higher version, and must drop the batch */
    FRESHNESS_LOST, /* the batch is outdated and nothing follows, so subscribers need repeat() */
    FRESHNESS_ENDED /* the same: the value has ended, and its notice may have come first */
};

struct store_settings {
    /* set by the runtime */
    int64_t retained_bytes_max;    /* of each account; -1: no limit; 0: the node retains nothing */
    _Atomic uint64_t memory_bytes; /* the budget of the node; 0: it has none */
    _Atomic unsigned percent;      /* see store_percent(); 0: the default */

    /* set by the feature */
    _Atomic bool has_stores;
    _Atomic uint64_t stored_bytes; /* in all stores */
    _Atomic bool wants_trim;       /* it has freed much memory */
};

/* All stores together may use this percentage of the node's memory. The node keeps it free for them. */
static inline unsigned store_percent(const struct store_settings *settings)
{
    unsigned percent = atomic_load_explicit(&settings->percent, memory_order_relaxed);

    return percent == 0 ? STORE_PERCENT_DEFAULT : percent;
}

enum link_event {
    LINK_OPENED,
    LINK_CLOSED,          /* it may come within any function that sends */
    LINK_HAS_ROOM,        /* see link_wait_for_room() */
    LINK_HAS_PERMISSIONS, /* its permissions have changed */
};

/* A batch of STORED_FOR_READERS, as the broker offers it to one subscription. */
struct reader_offer {
    uint64_t number;    /* of the last message */
    struct bytes reply; /* of the last message */
    bool is_slow;       /* the client's rule of slow_subscribers would let messages wait */
};

/* A client asks how many stored values match a pattern. */
struct count_request {
    struct bytes pattern; /* any bytes */
    /* With <inbox>, the reply subject of a request to COUNT_REQUEST_SUBJECT. Otherwise the sid of a NATS client. */
    struct bytes address;
    struct subscription *inbox; /* NULL: the answer is for client_send_count() */
    bool is_watched;            /* the client also gets each change, until end_reader() */
};

/* None may be NULL. */
struct store_callbacks {
    /* Applies the account's new <options>. <retains>: it may have retained messages. Runs on the thread of the home
     * shard, perhaps before that shard exists. False when out of memory. */
    bool (*configure)(void *state, struct store_settings *settings, struct account *account,
                      const struct auth_account *options, bool retains);
    /* Whether a message to <pattern> may be stored without the retain flag. Any shard. */
    bool (*overlaps)(const struct account *account, struct bytes pattern);
    /* Whether a rule with presence matches <subject>. Any shard. */
    bool (*is_presence)(const struct account *account, struct bytes subject);
    /* Whether one of the account's rules is versioned. Any shard. Safe. */
    bool (*has_versions)(const struct account *account);
    /* Returns when the user of this subject was last revoked, since 1970; or 0. A start without the store of another
     * node revokes all users. <account> may be NULL. Any shard. */
    uint64_t (*revoked_ns)(const struct account *account, struct bytes subject);
    /* A message or note of the account was dropped on its way to its receivers, because an allocation has failed. Any
     * shard. Safe. */
    void (*delivery_failed)(const struct account *account);
    /* Messages to <pattern> may exist that put() has not seen, so their readers need a gap. <publisher> limits that to
     * the subjects that it allows. It and <account> may be NULL. False if no history is concerned. Any shard,
     * also within a delivery. */
    bool (*missed)(struct shard *shard, struct account *account, struct bytes pattern,
                   const struct permissions *publisher);
    /* Adds its figures to a document about <account>; NULL: about the node. The home shard. */
    void (*put_figures)(const void *state, const struct account *account, struct doc *doc);

    /* --- messages. The first two run within a delivery; the others after it, and may publish --- */

    /* Decides about each message of a batch, stamps and stores the accepted ones, and sets the results in <arrival>. */
    void (*put)(struct shard *shard, struct arrival *arrival);
    /* Another shard has sent the messages of the change <number>, and this one is about to deliver them. */
    enum freshness (*check)(struct shard *shard, struct account *account, struct bytes subject,
                            uint64_t number);
    /* Sends the stored value to this shard's subscribers, which have just received an outdated message. */
    void (*repeat)(struct shard *shard, struct account *account, struct bytes subject);
    /* Sends waiting history messages to readers. The home shard calls it after each such batch, wherever that has
     * entered. */
    void (*flush)(struct shard *home, struct account *account);

    /* --- clients. False means a lack of memory in the first six --- */

    /* A plain subscription is new, or wants its stored messages again. Sends nothing yet. */
    bool (*subscribed)(struct subscription *sub, bool is_repeated);
    /* A request to LAST_VALUE_REQUEST_SUBJECT for <pattern>, which may be any bytes. <inbox> gets the answers.
     * It may send them at once, as refill() does, if client_has_room(). */
    bool (*request)(struct subscription *inbox, struct bytes reply, struct bytes pattern);
    /* Refuses the request at once, or leaves the answer to refill(). */
    bool (*count)(struct client *client, const struct count_request *request);
    /* The client becomes a reader. <last_id> may be any bytes, or NULL. <sid> is for client_notify(). */
    bool (*begin_reader)(struct client *client, const struct bytes *last_id, struct bytes sid);
    /* A new plain subscription, which has skipped subscribed(), becomes a reader by itself. It begins after <last_id>;
     * or, if that is NULL, with the <last> history messages, where UINT64_MAX means all. */
    bool (*read)(struct subscription *sub, const struct bytes *last_id, uint64_t last);
    /* These three: see history.h. */
    bool (*limit_reader)(struct client *client, uint64_t last, const char *until, bool is_page);
    bool (*is_event_id)(const struct account *account, struct bytes text);
    bool (*hold)(struct client *client, enum hold_request request, struct bytes subject,
                 struct bytes body);
    void (*start_reader)(struct client *client); /* its subscriptions are complete */
    void (*end_reader)(struct client *client,
                       struct bytes sid); /* or a count, if it has this sid */
    /* Whether <sub> must not get the history messages of its account on their ordinary way. Within a delivery. */
    bool (*is_reader)(struct client *client, const struct subscription *sub);
    /* Whether it gets a batch of STORED_FOR_READERS. Within a delivery. */
    bool (*reader_takes)(struct client *client, const struct subscription *sub,
                         struct reader_offer *offer);
    /* Sends stored messages while client_has_room(). Returns the nanoseconds after which it wants to go on, or
     * UINT64_MAX. The broker also calls it after each write. */
    uint64_t (*refill)(struct client *client);
    /* <sub> ends, and must get no more stored messages. It is NULL if the client closes. */
    void (*forget)(struct client *client, const struct subscription *sub);
    void (*moved)(struct client *client); /* perhaps to another shard */
    size_t (*client_bytes)(const struct client *client);
    bool (*is_overtaken)(struct client *client, struct bytes subject,
                         uint64_t time_ns); /* these two: see history.h */
    enum confirmation (*await)(struct client *client, struct buffer *id);
    /* Whether put() would ignore this message if the client had published it before, up to <age_ns> ago. */
    bool (*can_check_retry)(struct client *client, const struct event *message, uint64_t age_ns);

    /* --- routes to natter nodes. An error closes the link --- */

    void (*on_link)(struct link *link, enum link_event event);
    /* "LVSYNC account words", and "LVAL account subject words sizes" with the words in entry->args. */
    enum status (*on_line)(struct link *link, struct bytes account, struct bytes words);
    enum status (*on_entry)(struct link *link, struct bytes account, const struct event *entry);
};

/* For the broker: the table of the one module that has it, or NULL; and the slot of that module. */
extern const struct store_callbacks *store_callbacks;
extern unsigned store_slot;

/* --- accounts and messages -------------------------------------------------------------------- */

/* Subscribes the node to copies of these patterns, and then ends those of the last call. False when out of memory;
 * nothing has changed then. Only within configure(). */
bool account_set_stored(struct account *account, const struct bytes *patterns, uint32_t count);

/* Whether an authority (authority.h) is still loading this account. <begins>: it should do so now. The home shard. */
bool account_is_loading(struct shard *home, const char *name, bool begins);

/* This node has missed live history messages of the account, and so have its leaf nodes. Tells them. The home shard. */
void account_pass_on_gap(struct shard *home, const struct account *account);

/* Whether messages to this subject are never stored. Safe. */
bool storable_excludes(struct bytes subject);

/* Both only within put(). The second is for a message that is not accepted: nobody receives it, it must not be read
 * again, and the broker reports the verdict. put() counts these calls in <ignored_count>. Safe. */
struct event delivery_message(const struct shard *shard, uint32_t index);
void delivery_ignore_message(struct shard *shard, uint32_t index, struct verdict verdict);

enum {
    /* Only for those that reader_takes(); each message has the next number. */
    STORED_FOR_READERS = 1,
    STORED_HISTORY = 2,  /* not for readers */
    STORED_RETAINED = 4, /* only for those that take retained messages */
    STORED_NOTICE = 8,   /* a value has ended */
    STORED_ON_THIS_SHARD = 16
};

/* Delivers messages to one subject to the plain subscriptions of this node's clients. It causes no backpressure.
 * Other shards drop a value or a notice unless check() finds its <number> current. Not within a delivery. Returns an
 * estimate of the number of subscribers. */
uint32_t delivery_publish_stored(struct shard *shard, struct account *account, unsigned flags,
                                 uint64_t number, const struct event *messages, uint32_t count);

/* --- clients ---------------------------------------------------------------------------------- */

/* A plain subscription. Its stream imports do not count, because they deliver only live messages. */
struct sub_interest {
    struct subscription *sub;
    struct bytes pattern;
    bool takes_retained;
};

/* Visits <sub>, or all subscriptions of the client if that is NULL, until visit() returns true. Returns whether it has.
 * Leaves out queue groups, and subscriptions that have had their maximum. Safe. */
bool client_find_interest(struct client *client, struct subscription *sub,
                          bool (*visit)(const struct sub_interest *interest, void *arg), void *arg);

/* Whether permissions and the client's filter let it receive <subject>. Adds the filter's work to *visits. Safe. */
bool sub_interest_accepts(const struct sub_interest *interest, struct bytes subject,
                          uint64_t *visits);

/* Queues the live messages of <sub> until each pause has had its subscription_resume(). The subscription never gets
 * the messages up to <number> (see struct arrival), which may still be on their way from another shard. False when
 * out of memory. */
bool subscription_pause(struct subscription *sub, uint64_t number);
void subscription_resume(struct subscription *sub);

/* These two only within refill(). <added> are further headers, or NULL. Safe. */
bool client_has_room(const struct client *client);
void subscription_send_stored(struct subscription *sub, struct outgoing message,
                              const struct headers_field *added);

/* Gives a client's subscription one message, in its format. The caller has checked the permission. Frees <sub> at its
 * maximum, so no batch may be pending. Closes a slow consumer. False if nothing was sent: the client is closing, or
 * <sub> had its maximum before. */
bool subscription_deliver(struct subscription *sub, const struct outgoing *message);

/* Both are only for a client with a reader. The first lets refill() run in the next turn. The second sends a notice,
 * with an event id unless <id> is empty. */
void client_ask_for_refill(struct client *client);
void client_notify(struct client *client, struct bytes sid, enum notice notice, struct bytes id);

/* Answers a request without an inbox: with <count> if <st> is STATUS_OK, and otherwise with a refusal. */
void client_send_count(struct client *client, const struct count_request *request, enum status st,
                       uint64_t count);

/* Call it when the store has a new revocation (client/revocation.h), and then have each shard call the second function.
 * That closes the shard's clients that have been revoked since its last call, and takes the lock of the store. */
void revocation_mark(struct shard *shard, struct bytes subject);
void revocation_apply(struct shard *shard);

/* --- links ------------------------------------------------------------------------------------ */

struct store_link_view {
    const char *name;
    size_t chunk_bytes; /* to send at LINK_HAS_ROOM */
    uint64_t opened_ns; /* on the monotonic clock */
    bool has_headers;
    bool is_restricted; /* one of the two nodes has cluster.permissions */
};

/* Safe. Also for the link of an arrival, on its shard. That one may be a leaf connection. */
struct store_link_view store_link_view(struct link *link);

/* Sends whole lines. They are never dropped, and may overtake messages. Closes the link if <text> has failed. */
void link_send_text(struct link *link, const struct buffer *text);
void link_close(struct link *link, enum status why);

/* False if the link has no output. Otherwise one LINK_HAS_ROOM follows. On a link that is always full, the feature gets
 * every other turn. */
bool link_wait_for_room(struct link *link);

#endif
