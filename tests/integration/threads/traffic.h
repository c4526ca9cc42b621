/* traffic: publishers that number their messages, and subscribers that check them.
 *
 * A *stream* is the messages of one kind from one publisher. The test fails at once if a message arrives twice, out of
 * order, damaged, or at a subscriber that must not get it. While the traffic is *reliable*, each message must arrive.
 * At first it is not.
 *
 * Threads   The test's. The functions only queue text: clients_serve() sends and receives it. */
#ifndef NATTER_TESTS_INTEGRATION_THREADS_TRAFFIC_H
#define NATTER_TESTS_INTEGRATION_THREADS_TRAFFIC_H

#include "lib/base/random.h"

struct traffic_counts {
    uint64_t published;
    uint64_t unreliable; /* those among them that may be lost */
    uint64_t received;
    uint64_t skipped;   /* by subscribers that have stayed */
    uint64_t confirmed; /* messages that depended on confirm_subscriptions */
    uint64_t gaps;      /* that readers of history messages were told of */
};

/* Connects all clients. Call nodes_start() first. */
void traffic_start(struct random *random);
void traffic_free(void);

/* Lets each publisher send some messages and a PING, and changes some subscriptions. */
void traffic_send_round(void);

/* Changes many last values, while their subscribers subscribe again. */
void traffic_send_values(void);

/* Lets one publisher send megabytes, so that rings and outboxes fill up. */
void traffic_flood(void);

/* Lets each publisher send one message of each kind, and a PING. Returns the least number of messages that this sends
 * over routes. */
unsigned traffic_send_probes(void);

/* Makes <count> subscriptions with confirm_subscriptions, one after another. Publishers send to each when its PONG has
 * come. Does nothing while the last call is unfinished. */
void traffic_confirm(unsigned count);

/* Applies to the messages that are published from now on. Also forgets which probes have arrived. */
void traffic_set_reliable(bool is_reliable);

/* Each of these returns NULL, or a text that says what has yet to happen.
 *   room      No publisher has more than two PINGs unanswered.
 *   pongs     All PINGs are answered.
 *   probes    Each stream has reached each of its subscribers since traffic_set_reliable().
 *   messages  All reliable messages, last values and notices of gaps have arrived. */
const char *traffic_lacks_room(void);
const char *traffic_lacks_pongs(void);
const char *traffic_lacks_probes(void);
const char *traffic_lacks_messages(void);

struct traffic_counts traffic_counts(void);

#endif
