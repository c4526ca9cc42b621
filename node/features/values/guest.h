/* guest: the module's state in a client, and the functions that serve clients.
 *
 * A client is a *member* of each store in which it reads kept messages, holds values, or waits for a confirmation.
 *
 * Ownership  The client owns its guest, and has none while it needs none. A member holds its account.
 * Threads    The client's shard. The functions take the locks that they need. api/store.h describes most of them. */
#ifndef NATTER_NODE_FEATURES_VALUES_GUEST_H
#define NATTER_NODE_FEATURES_VALUES_GUEST_H

#include "node/features/values/presence.h"

struct member {
    struct member *other; /* of the same guest */
    struct store *store;
    struct guest *guest;
    struct holder *holder;
    uint64_t stored_ns; /* the time of its last message that is not confirmed; 0: none */
    bool has_kept;      /* one of these is kept */

    /* of a reader */
    bool is_wide;             /* it needs no search until it is live */
    uint8_t index;            /* among those that read */
    struct member *next;      /* in the store's <readers> */
    struct member **back;     /* NULL: it does not read this store */
    struct search *search;    /* see scan.h */
    uint64_t released;        /* it has the messages up to this number */
    uint64_t checked;         /* removals up to this change of the store mean no further gap */
    struct position position; /* unless it is READER_LIVE in only one store */
};

enum reader_state {
    READER_NONE,
    READER_SUBSCRIBING,
    READER_PLACING, /* the node may have to catch up first */
    READER_BEHIND,  /* it reads from the store */
    READER_LIVE     /* see news.h */
};

struct guest {
    struct client *client;
    struct member *members;

    /* replay.c */
    struct replay *oldest; /* in the order of their turns */
    struct replay *newest;
    struct table replays; /* by subscription */
    uint32_t replay_bytes;
    uint16_t request_count;

    /* reader.c */
    enum reader_state state : 8;
    uint8_t read_count; /* of members that read */
    bool wants_nothing_live;
    bool has_values;     /* its subscriptions may match values outside a history */
    bool was_reset;      /* it has had NOTICE_RESET */
    bool was_live;       /* it has had NOTICE_LIVE */
    bool needs_id;       /* it gets NOTICE_ID when it is live again */
    uint16_t sid_len;    /* a sid may contain NUL */
    uint64_t placed_ns;  /* it waits no longer than this for its PING, or its place */
    char *last_id;       /* while it has no place; NULL: it is new */
    struct range *range; /* of reader_limit(), until it is live; or NULL */
    char *sid;           /* NULL: an empty one */

    /* confirm.c */
    struct guest *next;  /* in the node's <waiters> */
    struct guest **back; /* NULL: it does not wait */
    const char *refusal;
};

/* Returns NULL if it has none. */
static inline struct guest *guest_of(const struct client *client)
{
    return client_states(client)[values_slot];
}

/* Both find or add one. NULL when out of memory. */
struct guest *guest_get(struct client *client);
struct member *guest_join(struct client *client, struct store *store);

/* Sends an entry as <to>, with its age, and with the header <added> if that has a name. */
void guest_send(struct subscription *sub, struct outgoing to, const struct entry *e,
                uint64_t now_ns, struct headers_field added);

uint64_t guest_refill(struct client *client);
void guest_forget(struct client *client, const struct subscription *sub);
void guest_moved(struct client *client);
size_t guest_bytes(const struct client *client);
void guest_free(struct client *client);

/* --- live messages: arrivals.c ---------------------------------------------------------------- */

void arrivals_put(struct shard *shard, struct arrival *arrival);
bool arrivals_hold(struct client *client, struct bytes subject, struct bytes body);
bool arrivals_is_overtaken(struct client *client, struct bytes subject, uint64_t time_ns);
enum freshness arrivals_check(struct shard *shard, struct account *account, struct bytes subject,
                              uint64_t number);

/* A kept message may arrive after readers have passed its place: behind a skipped hole, or after other rules. Their
 * ids cover it, so they get a gap by a mark with a new time. Needs the lock, and the pinned subject. */
void arrivals_mark_if_overdue(struct store *store, const struct stamp *added, bool is_refetched);

/* Whether to keep a time from <link>. That of another cluster is useless if it is far ahead, or if the times of this
 * cluster are. Reports a wrong clock. Needs the lock. */
bool arrivals_believe(struct store *store, struct link *link, uint64_t time_ns);

/* --- last values: replay.c -------------------------------------------------------------------- */

#define REPLAY_REQUESTS_MAX 256 /* unfinished ones of a client */

bool replay_begin(struct subscription *sub, bool is_repeated);
bool replay_request(struct subscription *inbox, struct bytes reply, struct bytes pattern);
void replay_refill(struct guest *guest);
void replay_forget(struct guest *guest, const struct subscription *sub);

/* --- kept messages: reader.c ------------------------------------------------------------------ */

#define READER_ACCOUNTS_MAX 8
#define READER_FEEDS_MAX 1000 /* with more of either, each start is a gap */

bool reader_begin(struct client *client, const struct bytes *last_id, struct bytes sid);
bool reader_limit(struct client *client, uint64_t last, uint64_t recent_ns, const char *until);
void reader_start(struct client *client);
void reader_end_sid(struct client *client, struct bytes sid);
void reader_end(struct guest *guest);
bool reader_reads(struct client *client, const struct account *account);
bool reader_takes(struct client *client, const struct account *account, uint64_t number,
                  struct bytes reply, bool is_slow);
void reader_notify(const struct guest *guest, enum notice notice, struct bytes id);

/* Returns the same as guest_refill(). */
uint64_t reader_refill(struct guest *guest);

/* Handles NOTE_REWIND and NOTE_ID. */
void reader_on_note(struct store *store, struct shard *shard, const struct note *note);

#endif
