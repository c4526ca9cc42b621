/* delay: a TCP proxy that simulates a slow line.
 *
 * It connects to the target for each incoming connection, and forwards bytes in both directions after a fixed delay, in
 * order and unchanged. Without a rate, it limits only the latency, not the throughput.
 *
 * Threads  One of its own from start to stop, in the network namespace where it was started. */
#ifndef NATTER_TESTS_INTEGRATION_NETWORK_DELAY_H
#define NATTER_TESTS_INTEGRATION_NETWORK_DELAY_H

#include <stdint.h>

#define DELAY_BYTES_MAX (256 << 20) /* in flight in one direction of a connection */

struct delay; /* opaque: a thread and its connections */

struct delay_options {
    uint16_t port;      /* listens here, on all addresses */
    const char *target; /* an IPv4 address */
    uint16_t target_port;
    int one_way_ms;
    int bytes_per_second; /* in each direction; 0: no limit */
};

struct delay *delay_start(const struct delay_options *options);
void delay_stop(struct delay *delay);

#endif
