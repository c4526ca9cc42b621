/* store_client: the state that this module keeps for one client connection.
 *
 * A client can use the stores in four roles at once:
 *
 *     store_client --> replays      last values that a new subscription or a request has yet to get (replay.c)
 *                  --> readers      subscriptions that follow a history of messages (reader.h)
 *                  --> counts       numbers of values that it has asked for, or watches (count.c)
 *                  --> publishers   for each store, the values that the client holds and its unconfirmed messages
 *
 * The broker calls most of these functions through struct store_callbacks (api/store.h). This header also declares
 * the functions of arrivals.c, replay.c and count.c, which serve publishers and subscribers.
 *
 * Ownership  The client owns its store_client, in the module's slot. The slot is NULL until a role needs it, so
 *            other clients pay nothing.
 * Threads    The client's shard. The functions take the locks that they need, unless noted. */
#ifndef NATTER_NODE_FEATURES_VALUES_STORE_CLIENT_H
#define NATTER_NODE_FEATURES_VALUES_STORE_CLIENT_H

#include "node/features/values/presence.h"

/* A client as a publisher to one store. It is added when the client first publishes a presence value, or a message
 * that needs a confirmation. A client can have several, because a service import carries its messages to another
 * account. */
struct publisher {
    struct publisher *sibling; /* the next publisher of the same client */
    struct store *store;
    struct store_client *owner;
    struct holder *holder;        /* the subjects that it holds (presence.h), or NULL */
    uint64_t stored_ns;           /* it awaits a check that begins at this time or later; 0: none */
    uint64_t message_ns;          /* the time of its latest unconfirmed message */
    uint32_t message_sequence_id; /* of that message */
    bool has_history;             /* an unconfirmed message is a history message */
};

struct store_client {
    struct client *client;
    struct publisher *publishers;

    /* replay.c */
    struct {
        struct replay *oldest;
        struct replay *newest;
    } replay_queue;             /* in the order in which they are served */
    struct table replays;       /* the same replays, by subscription */
    uint32_t replay_bytes;      /* their memory, and that of <counts> */
    uint16_t request_count;     /* of replays that have a struct request, and of <counts> */
    struct count_watch *counts; /* count.c */

    /* reader.h */
    struct table readers;  /* of single subscriptions, by their address */
    struct reader *reader; /* of all other subscriptions, or NULL */
    struct {
        struct reader *oldest;
        struct reader *newest;
    } reader_queue; /* the readers that are not live, in the order in which they are served */

    /* confirm.c */
    struct store_client *next;  /* in the node's <waiters> */
    struct store_client **back; /* NULL: the client awaits no confirmation */
};

/* Returns NULL if the module has no state for this client. */
static inline struct store_client *store_client_of(const struct client *client)
{
    return client_states(client)[values_slot];
}

/* Both return the existing object, or add one. They return NULL when out of memory, and take no lock. */
struct store_client *store_client_get(struct client *client);
struct publisher *store_client_get_publisher(struct client *client, struct store *store);

/* Sends a stored message to <sub>, with the subject and the reply subject of <to>. Adds a header with the message's
 * age, and the header <added> unless its name is NULL. Call it within a refill, with the store locked. */
void store_client_send_entry(struct subscription *sub, struct outgoing to, const struct entry *e,
                             uint64_t now_ns, struct headers_field added);

#define STORE_REQUESTS_MAX                                                                         \
    256 /* unfinished ones of a client, including the counts that it watches */
#define STATUS_LINE(text) HEADERS_VERSION " " text "\r\n\r\n" /* the headers of an empty answer */

bool store_client_may_subscribe(struct client *client, struct bytes pattern);

/* Checks a request for the values that match <pattern>, or for their number. Accepts any bytes. Returns STATUS_OK,
 * STATUS_BAD_SUBJECT, STATUS_DENIED or STATUS_TOO_MANY_SUBSCRIPTIONS. */
enum status store_client_check_request(struct client *client, struct bytes pattern);

/* The first returns the status line for one of these refusals. The second sends it at once, outside a refill. */
struct bytes store_client_refusal_headers(enum status refusal);
void store_client_refuse_request(struct subscription *inbox, struct bytes reply,
                                 enum status refusal);

/* The next six functions require that the client has a store_client. */

/* Sends the next chunk of stored messages, while the client's outbox has room. Returns the nanoseconds after which
 * the broker should call again: 0 if more is ready, NEVER if nothing is left. Frees the store_client if no role
 * needs it any more. */
uint64_t store_client_refill(struct client *client);

/* Cancels the replays and the reader of a subscription that ends, or all of them if <sub> is NULL. */
void store_client_forget(struct client *client, const struct subscription *sub);

/* Ends the connection's reader, or a watched count, if it has this sid. */
void store_client_end_sid(struct client *client, struct bytes sid);

/* The broker may have moved the client to another shard. Moves it into the lists of that shard. */
void store_client_moved(struct client *client);

/* Estimates the memory of the client's state. It leaves out the fixed size of readers, so that an idle client with many
 * subscriptions does not look as if it had a backlog. */
size_t store_client_bytes(const struct client *client);

/* Frees the state, and ends the client's holds. */
void store_client_free(struct client *client);

/* --- live messages: arrivals.c ---------------------------------------------------------------- */

/* These five are put(), can_check_retry(), hold(), is_overtaken() and check() of struct store_callbacks. */
void arrivals_put(struct shard *shard, struct arrival *arrival);
bool arrivals_can_check_retry(struct client *client, const struct event *message, uint64_t age_ns);
bool arrivals_hold(struct client *client, enum hold_request request, struct bytes subject,
                   struct bytes body);
bool arrivals_is_overtaken(struct client *client, struct bytes subject, uint64_t time_ns);
enum freshness arrivals_check(struct shard *shard, struct account *account, struct bytes subject,
                              uint64_t number);

/* Call it after adding a history message, with the lock and the pinned subject. If readers have already passed the
 * message's time, their event ids wrongly say that they have it. That happens when a skipped hole is filled later,
 * or when the node fetches everything again (<is_refetched>). The function then adds a tombstone with a new time, so
 * that the readers of this subject get a gap. */
void arrivals_add_gap_if_late(struct store *store, const struct stamp *added, bool is_refetched);

/* Whether the node may use a time that came from <link>. Logs and reports a wrong clock. Needs the lock. */
bool arrivals_accept_time(struct store *store, struct link *link, uint64_t time_ns);

/* --- last values: replay.c -------------------------------------------------------------------- */

/* Queues the last values for <sub>, and pauses its live messages until they are sent. <is_repeated>: the
 * subscription is not new, but wants the values again. Sends nothing yet. False when out of memory. */
bool replay_begin(struct subscription *sub, bool is_repeated);

/* Sends or queues the answers to a request for the values that match <pattern>, or refuses it at once with a status.
 * The answers go to the subscription <inbox>, with the subject <reply>. False when out of memory. */
bool replay_request(struct subscription *inbox, struct bytes reply, struct bytes pattern);

/* Whether values are still queued for <sub>, or for any subscription if <sub> is NULL. */
bool replay_is_running(const struct store_client *sc, const struct subscription *sub);

/* Sends one chunk. The client's replays take turns, so a large one does not block the others. */
void replay_refill(struct store_client *sc);

/* Cancels the replays of a subscription that ends, or all if <sub> is NULL. Does not resume live messages. */
void replay_forget(struct store_client *sc, const struct subscription *sub);

/* --- numbers of values: count.c --------------------------------------------------------------- */

/* This is count() of struct store_callbacks. */
bool count_begin(struct client *client, const struct count_request *request);

/* Counts for one chunk, and sends the numbers that are due. Returns the same as store_client_refill(). */
uint64_t count_refill(struct store_client *sc);

/* Cancel the requests whose answers go to <inbox>, or everything if that is NULL; and the watches with this sid. */
void count_forget(struct store_client *sc, const struct subscription *inbox);
void count_end_sid(struct store_client *sc, struct bytes sid);

#endif
