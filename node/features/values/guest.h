/* guest: the module's state in a client, and the functions that serve clients.
 *
 * A client is a *member* of each store in which it holds values, or waits for a confirmation.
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

    /* reader.h */
    struct table readers;  /* of single subscriptions, by their address */
    struct reader *reader; /* of all other subscriptions, or NULL */
    struct {
        struct reader *oldest;
        struct reader *newest;
    } busy; /* those that are not live, in the order of their turns */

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
bool arrivals_hold(struct client *client, enum hold_request request, struct bytes subject,
                   struct bytes body);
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
bool replay_is_running(const struct guest *guest, const struct subscription *sub); /* NULL: any */
void replay_refill(struct guest *guest);
void replay_forget(struct guest *guest, const struct subscription *sub);

#endif
