/* store_client: the module's state in a client, and the functions that serve clients.
 *
 * A client is a *member* of each store in which it holds values, or waits for a confirmation.
 *
 * Ownership  The client owns its store_client, and has none while it needs none. A member holds its account.
 * Threads    The client's shard. The functions take the locks that they need. api/store.h describes most of them. */
#ifndef NATTER_NODE_FEATURES_VALUES_STORE_CLIENT_H
#define NATTER_NODE_FEATURES_VALUES_STORE_CLIENT_H

#include "node/features/values/presence.h"

struct publisher {
    struct publisher *sibling; /* of the same store_client */
    struct store *store;
    struct store_client *owner;
    struct holder *holder;
    uint64_t stored_ns; /* the time of its last message that is not confirmed; 0: none */
    bool has_kept;      /* one of these is kept */
};

struct store_client {
    struct client *client;
    struct publisher *publishers;

    /* replay.c */
    struct {
        struct replay *oldest;
        struct replay *newest;
    } replay_queue;       /* in the order in which they are served */
    struct table replays; /* by subscription */
    uint32_t replay_bytes;
    uint16_t request_count;

    /* reader.h */
    struct table readers;  /* of single subscriptions, by their address */
    struct reader *reader; /* of all other subscriptions, or NULL */
    struct {
        struct reader *oldest;
        struct reader *newest;
    } reader_queue; /* those that are not live, in the order of their turns */

    /* confirm.c */
    struct store_client *next;  /* in the node's <waiters> */
    struct store_client **back; /* NULL: it does not wait */
    const char *refusal;
};

/* Returns NULL if it has none. */
static inline struct store_client *store_client_of(const struct client *client)
{
    return client_states(client)[values_slot];
}

/* Both find or add one. NULL when out of memory. */
struct store_client *store_client_get(struct client *client);
struct publisher *store_client_get_publisher(struct client *client, struct store *store);

/* Sends an entry as <to>, with its age, and with the header <added> if that has a name. */
void store_client_send_entry(struct subscription *sub, struct outgoing to, const struct entry *e,
                             uint64_t now_ns, struct headers_field added);

uint64_t store_client_refill(struct client *client);
void store_client_forget(struct client *client, const struct subscription *sub);
void store_client_moved(struct client *client);
size_t store_client_bytes(const struct client *client);
void store_client_free(struct client *client);

/* --- live messages: arrivals.c ---------------------------------------------------------------- */

void arrivals_put(struct shard *shard, struct arrival *arrival);
bool arrivals_hold(struct client *client, enum hold_request request, struct bytes subject,
                   struct bytes body);
bool arrivals_is_overtaken(struct client *client, struct bytes subject, uint64_t time_ns);
enum freshness arrivals_check(struct shard *shard, struct account *account, struct bytes subject,
                              uint64_t number);

/* A kept message may arrive after readers have passed its place: behind a skipped hole, or after other rules. Their
 * ids cover it, so they get a gap by a tombstone with a new time. Needs the lock, and the pinned subject. */
void arrivals_add_gap_if_late(struct store *store, const struct stamp *added, bool is_refetched);

/* Whether to keep a time from <link>. That of another cluster is useless if it is far ahead, or if the times of this
 * cluster are. Reports a wrong clock. Needs the lock. */
bool arrivals_accept_time(struct store *store, struct link *link, uint64_t time_ns);

/* --- last values: replay.c -------------------------------------------------------------------- */

#define REPLAY_REQUESTS_MAX 256 /* unfinished ones of a client */

bool replay_begin(struct subscription *sub, bool is_repeated);
bool replay_request(struct subscription *inbox, struct bytes reply, struct bytes pattern);
bool replay_is_running(const struct store_client *sc,
                       const struct subscription *sub); /* NULL: any */
void replay_refill(struct store_client *sc);
void replay_forget(struct store_client *sc, const struct subscription *sub);

#endif
