/* across: waits until messages cross the route between two nodes.
 *
 * Nodes need some time to connect and to exchange their interest. Measurements across a route
 * start only when probes arrive.
 *
 * Threads  One at a time. */
#ifndef NATTER_CLI_LOAD_ACROSS_H
#define NATTER_CLI_LOAD_ACROSS_H

#include "cli/load/peer.h"

/* Publishes probes to <subject> until each of <subscribers> has received one, and returns when each has received
 * the last. Each subscriber has one subscription to <subject>, with the sid FRAME_SID. Its <frame_len> is
 * restored; its <frames> includes the probes. Fails if no probe arrives within ACROSS_TIMEOUT_S. */
#define ACROSS_TIMEOUT_S 15 /* nodes may dial each other only once per second */
void across_settle(struct peer *publisher, const char *subject, struct peer *const *subscribers,
                   unsigned count);

#endif
