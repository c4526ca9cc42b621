/* write_timeout: detects a peer that no longer accepts data.
 *
 * A socket becomes writable only when a good part of its send buffer is free. On a slow line that can take long, so the
 * timeout starts again as long as the peer acknowledges anything.
 *
 * Ownership  Owns its timer.
 * Threads    The loop's thread. */
#ifndef NATTER_LIB_NET_WRITE_TIMEOUT_H
#define NATTER_LIB_NET_WRITE_TIMEOUT_H

#include <ev.h>
#include <stdbool.h>

struct write_timeout {
    struct ev_loop *loop;
    ev_timer timer;
    int fd;
    unsigned unconfirmed; /* unacknowledged bytes when the timer started */
    void (*lost)(void *arg);
    void *arg;
};

/* Prepares the timeout for <fd>. The loop calls <lost> when the peer has acknowledged nothing for <seconds>. */
void write_timeout_init(struct write_timeout *write_timeout, struct ev_loop *loop, int fd,
                        double seconds, void (*lost)(void *arg), void *arg);

/* Starts the timer, or restarts it. Call this when output is pending. */
void write_timeout_begin(struct write_timeout *write_timeout);
void write_timeout_end(struct write_timeout *write_timeout); /* does nothing if it is not running */

static inline bool write_timeout_has_begun(const struct write_timeout *write_timeout)
{
    return ev_is_active(&write_timeout->timer);
}

#endif
