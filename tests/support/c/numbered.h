/* numbered: finds messages that a cluster loses, duplicates or reorders.
 *
 * One client publishes 0, 1, 2, ... to its own subject, and the other notes gaps, duplicates and changes of order.
 * Both are libnats clients and can reconnect to another server. Order is only guaranteed for one connection: after the
 * publisher has reconnected, its last messages may still arrive by the old server.
 *
 *     struct numbered *numbered = numbered_start(&(struct numbered_options){
 *         .from_url = cluster_url(cluster, 0), .to_url = cluster_url(cluster, 1)});
 *     numbered_reset_losses(numbered);
 *     ...
 *     struct numbered_report report = numbered_stop(numbered);
 *     cr_expect_eq(report.lost, 0);
 *
 * Threads  The publisher has its own thread from start to stop, the subscriber uses that of libnats. The thread that
 *          calls numbered_start() opens both connections. */
#ifndef NATTER_TESTS_SUPPORT_C_NUMBERED_H
#define NATTER_TESTS_SUPPORT_C_NUMBERED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct numbered; /* opaque; exists until the test process ends */

struct numbered_options {
    const char *from_url; /* the servers of publisher and subscriber */
    const char *to_url;
    const char *last_url; /* a server that they never forget; or NULL */
    bool moves;           /* to a server from INFO, after its own is gone */
    size_t payload_bytes; /* of each message, at least 8; 0: 8 */
    int pause_us;         /* between two messages; 0: 1000 */
    void (*enter)(
        size_t at); /* enters the network of a place before connecting; NULL: all share one */
    size_t from_at, to_at;
};

struct numbered_report {
    uint64_t published;
    uint64_t received;
    uint64_t lost;        /* since the last numbered_reset_losses() */
    uint64_t duplicates;  /* arrived twice; never reset */
    uint64_t late;        /* arrived after their successors; never reset */
    uint64_t disconnects; /* how often either lost its connection */
};

/* Returns after the first number has arrived. Fails the test if a client cannot connect or nothing arrives. */
struct numbered *numbered_start(const struct numbered_options *options);

/* Ignores losses among all messages published so far. */
void numbered_reset_losses(struct numbered *numbered);

struct numbered_report numbered_report(struct numbered *numbered);

/* Waits until everything published so far, or something later, has arrived. False: not within <timeout_ms>. */
bool numbered_catches_up(struct numbered *numbered, int timeout_ms);

/* Stops publishing, waits for the remaining messages, and disconnects both. */
struct numbered_report numbered_stop(struct numbered *numbered);

#endif
