/* reader: gives a client each history message once, or tells it of a gap. api/history.h has the order of events.
 *
 * A *reader* covers either one subscription ($SYS.READ), or all other subscriptions of its connection
 * ($SYS.CATCH_UP, and HTTP). Each reader has its own event ids, so one that begins later does not disturb the rest.
 * Its *position* is the version vector of the messages that it has from the store of its account.
 *
 *     SUBSCRIBING --> SEEKING --> BEHIND --> LIVE
 *                        ^          ^---------+     a rewind (dispatch.h)
 *                        '--------------------'     the client reads too slowly
 *
 * A reader that is behind reads from the store in chunks, up to what the home shard has released. Then it is live,
 * and takes the messages that the home shard releases for all readers.
 *
 * Ownership  The store_client owns its readers. A reader whose subjects have no history is freed when it becomes live.
 * Threads    The client's shard. The functions take the locks that they need. */
#ifndef NATTER_NODE_FEATURES_VALUES_READER_H
#define NATTER_NODE_FEATURES_VALUES_READER_H

#include "node/features/values/store_client.h"

/* A reader with more subscriptions gets a gap, and then only ordinary messages. */
#define READER_INTERESTS_MAX 1000

enum reader_state {
    READER_SUBSCRIBING, /* the client is still sending its subscriptions */
    READER_SEEKING,     /* its id becomes a position; the node may have to catch up first */
    READER_BEHIND,      /* it reads from the store */
    READER_LIVE         /* see dispatch.h */
};

/* Before a new reader gets its first message, it looks for removed messages that are later than that one. */
enum __attribute__((packed)) review { REVIEW_NONE, REVIEW_AWAITS_MESSAGE, REVIEW_RUNS };

struct reader {
    struct subscription *sub;   /* NULL: it is that of the connection */
    struct store *store;        /* NULL: it has not started, or its subjects have no history */
    uint64_t released;          /* it has the messages up to this release number */
    uint32_t failed_deliveries; /* of the store, when the reader joined it */
    uint32_t survey;            /* the one that it awaits (exchange.h); 0: none */
    enum reader_state state;
    enum review review;
    bool is_incomplete;   /* the review has found a removed message */
    bool has_missed;      /* it matches a message of the coming rewind */
    bool is_full_scan;    /* it begins no further search until it has caught up */
    uint8_t refresh_turn; /* see dispatch_refresh_ids() */
    bool is_snapshot;     /* it wants only what is stored, and ends instead of becoming live */
    bool has_values;      /* its subscriptions may match values outside a history */
    bool was_reset;       /* it has had NOTICE_RESET */
    bool was_live;        /* it has had NOTICE_LIVE */
    bool needs_id;        /* it gets NOTICE_ID when it is live again */
    uint16_t sid_len;
    struct store_client *owner;
    struct reader *older; /* in the store_client's <reader_queue>, unless it is live */
    struct reader *newer;
    struct reader *next; /* in the store's <readers> */
    struct reader **back;
    struct version_vector position; /* empty while it is live */
    struct search *search;          /* see scan.h */
    uint64_t checked;               /* removals up to this change number were checked for a gap */
    uint64_t deadline_ns;           /* when it stops waiting for the client's PING, or for a hole */
    char *last_id;       /* the id to resume after, until it has a position; NULL: it is new */
    struct range *range; /* the part of the history that it wants, until it is live; or NULL */
    char sid[];          /* for notices; empty unless the client speaks NATS */
};

/* For struct store_callbacks (api/store.h), which describes them. In this order, they are begin_reader(), read(),
 * limit_reader(), start_reader(), a part of end_reader(), is_reader() and reader_takes(). */
bool reader_begin(struct client *client, const struct bytes *last_id, struct bytes sid);
bool reader_begin_single(struct subscription *sub, const struct bytes *last_id, uint64_t last);
bool reader_limit(struct client *client, uint64_t last, const char *until, bool is_page);
void reader_start(struct client *client);
void reader_end_sid(struct client *client, struct bytes sid);
bool reader_reads(struct client *client, const struct subscription *sub);
bool reader_takes(struct client *client, const struct subscription *sub,
                  struct reader_offer *offer);

/* Returns the reader that covers <sub>, or NULL. <sc> may be NULL. */
struct reader *reader_find(const struct store_client *sc, const struct subscription *sub);

/* Sends NOTICE_RESET once, if last values may follow. Accepts NULL. */
void reader_announce_values(struct reader *reader);

/* Lets the readers that are not live take turns, each after its last values. Returns the same as
 * store_client_refill(). */
uint64_t readers_refill(struct store_client *sc);

/* Ends the reader of exactly this subscription, if it has one; or all readers if <sub> is NULL. */
void readers_forget(struct store_client *sc, const struct subscription *sub);

/* Moves the client's readers into the lists of its present shard. */
void readers_follow_client(struct store_client *sc);

/* Handles NOTE_REWIND and NOTE_ID. */
void reader_on_note(struct store *store, struct shard *shard, const struct note *note);

#endif
