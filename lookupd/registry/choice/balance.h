/* balance: moves clients from one node to others. Once a second this module asks a node to close a few of its clients,
 * which then connect to other nodes.
 *
 *   - A node that an operator has drained keeps no clients.
 *   - With the option balance, a node keeps its share. Otherwise clients stay where they are when nodes are added.
 *
 *     share = average of the nodes with the same cluster and zone, plus a tenth, plus one
 *
 * Nodes that have not reported their load do not count. Shares apply only when no node of the cluster has joined or
 * been stopping for balance_after. During a rolling upgrade, clients would be moved to nodes that stop next.
 *
 * A node near its max_connections, or without memory for new clients, does not lower the share of others.
 *
 * The request contains the number of clients to keep. So several daemons can ask at the same time, and old load reports
 * do no harm. docs/internals/lookupd-protocol.md describes the request.
 *
 * Clients may come back to the same node: others may be full, or clients cannot reach them. So if a node still has
 * about as many clients after BALANCE_TRIAL_REQUESTS, it keeps them until another node joins, or for BALANCE_PAUSE_NS.
 *
 * Threads   The registry's thread. */
#ifndef NATTER_LOOKUPD_REGISTRY_CHOICE_BALANCE_H
#define NATTER_LOOKUPD_REGISTRY_CHOICE_BALANCE_H

#include <stdbool.h>
#include <stdint.h>

struct member;
struct registry;

#define BALANCE_INTERVAL_NS (UINT64_C(1000) * 1000 * 1000)
#define BALANCE_TRIAL_REQUESTS 30
#define BALANCE_PAUSE_NS (3600 * BALANCE_INTERVAL_NS)

/* Asks nodes to move clients if it is time. *due_ns is kept by the caller; 0 at first. */
void balance_tick(struct registry *registry, uint64_t *due_ns);

/* Whether requests to this node are paused although it still has too many clients. */
bool balance_is_stuck(const struct registry *registry, const struct member *member);

#endif
