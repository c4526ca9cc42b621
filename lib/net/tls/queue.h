/* tls_queue: TLS handshakes that can continue, and wait for time in their event loop.
 *
 * A step of a handshake can take milliseconds. So it does not run when its socket becomes ready, but at the end of the
 * loop's turn, after all other events. Each turn has a limited time for handshakes, so many new clients do not delay
 * those that are connected. Do not watch the socket of a queued handshake; then waiting handshakes cost nothing.
 *
 * When many clients connect at once, the oldest runs first, so that everybody gets through. Clients give up after a few
 * seconds. So a handshake that has waited for TLS_QUEUE_PATIENCE_NS comes after the others, and among those the newest
 * runs first. Handshakes that have begun run before all others: half a handshake is wasted work.
 *
 * Ownership  The queue owns nothing: entries are part of the caller's structs.
 * Threads    The loop's thread.
 * Limits     TLS_QUEUE_NS_PER_TURN. */
#ifndef NATTER_LIB_NET_TLS_QUEUE_H
#define NATTER_LIB_NET_TLS_QUEUE_H

#include "lib/base/clock.h"

#include <ev.h>
#include <stdbool.h>
#include <stddef.h>

/* After this much time, the remaining handshakes wait for the next turn. */
#define TLS_QUEUE_NS_PER_TURN (CLOCK_NS_PER_MS / 4)

#define TLS_QUEUE_PATIENCE_NS (CLOCK_NS_PER_SEC / 2)

/* A client's timeout does not count while its handshake is queued, up to this time. */
#define TLS_QUEUE_WAIT_NS_MAX (10 * CLOCK_NS_PER_SEC)

/* Entries in the order of their arrival. */
struct tls_entries {
    struct tls_entry *oldest;
    struct tls_entry *newest;
};

/* A zeroed entry is in no queue. */
struct tls_entry {
    struct tls_entry *older;
    struct tls_entry *newer;
    struct tls_entries *in; /* NULL: in no queue */
    uint64_t since_ns;      /* when it joined the queue */
    bool has_begun;         /* it has had a turn before */
};

struct tls_queue {
    struct tls_entries begun;
    struct tls_entries waiting; /* less than TLS_QUEUE_PATIENCE_NS */
    struct tls_entries late;
    struct ev_loop *loop;
    ev_idle sleepless; /* keeps the loop from sleeping while the queue is not empty */
};

void tls_queue_init(struct tls_queue *queue, struct ev_loop *loop);
void tls_queue_fini(struct tls_queue *queue); /* the queue must be empty */

void tls_queue_add(struct tls_queue *queue, struct tls_entry *entry, uint64_t now_ns);
void tls_queue_leave(struct tls_entry *entry); /* does nothing if it is in no queue */

static inline bool tls_queue_has(const struct tls_entry *entry)
{
    return entry->in != NULL;
}

/* Whether a timeout that has passed is the queue's fault: then start it again. */
static inline bool tls_queue_delays(const struct tls_entry *entry, uint64_t now_ns)
{
    return tls_queue_has(entry) && now_ns < entry->since_ns + TLS_QUEUE_WAIT_NS_MAX;
}

/* Removes the entry that runs next, and returns it. NULL: there is none. */
struct tls_entry *tls_queue_take(struct tls_queue *queue, uint64_t now_ns);

/* Call this at the end of a turn, from an ev_prepare. It removes entries and calls <step> for each, until the time is
 * used up. <step> can free the entry. */
void tls_queue_turn(struct tls_queue *queue, void (*step)(struct tls_entry *entry));

#endif
