/* unseen: what the daemon believes of instances whose node it does not hear.
 *
 * The daemon asks such an instance through a node that still hears its node. Without an answer it ends at its <end_ns>,
 * INSTANCES_MOVING_NS after the last sign of life. If it has no check, that time is put off, up to UNSEEN_NS_MAX, while
 * one of these holds:
 *
 *   - The daemon hears no node at all.
 *   - Its port accepts connections. Client libraries can need minutes to notice that their node has vanished.
 *
 * A port that has accepted a connection, and then does not, ends the instance at once. The daemon connects only to the
 * address from which the instance had connected, so a tenant cannot direct it to other machines. It sends nothing.
 *
 * The daemon is *in doubt* about a cluster while it hears, directly or through others, at most half of the nodes. The
 * others are those that went missing (lost_nodes.h) within UNSEEN_NS_MAX. It may then be on the minority side of a
 * partition. So instances that would end stay listed as silent, and directory_can_answer() does not deny them.
 * The same holds while it hears no node at all, even if they have stopped in order. Silent instances of the nodes that
 * it hears are not denied either, since they may have moved to the other side.
 *
 * Threads   The registry's thread.
 * Limits    UNSEEN_PROBES_MAX connections are opened at a time. Beyond that, the instances take turns, and stay listed
 *           until their first one. */
#ifndef NATTER_LOOKUPD_DISCOVERY_DIRECTORY_UNSEEN_H
#define NATTER_LOOKUPD_DISCOVERY_DIRECTORY_UNSEEN_H

#include "lookupd/discovery/directory/instances.h"

#define UNSEEN_NS_MAX (600 * CLOCK_NS_PER_SEC) /* after its last answer */
#define UNSEEN_HALF_NS (60 * CLOCK_NS_PER_SEC) /* of doubt, if exactly half remain */
#define UNSEEN_PROBES_MAX 500

struct unseen_nodes {
    bool are_all;  /* the daemon hears no node */
    bool are_some; /* or it does not hear a registered one, or one that another node hears */
    bool are_half; /* it is in doubt about the cluster of a registered node */
};

struct unseen_nodes unseen_find_nodes(struct registry *registry);

/* Updates <distrusts_silence> of the directory, and the round of probes. Call it before <sweep_ns> advances. */
void unseen_end_sweep(struct instances *instances, uint64_t now_ns);

/* Returns a node through which to ask the instance. NULL if there is none, or the daemon hears the instance's node. */
struct member *unseen_find_relay(struct registry *registry, const struct instance *instance);

/* Updates <end_ns> and <doubt_end_ns> of the instance. Call it at least once a second. */
void unseen_review(struct registry *registry, struct instance *instance, struct unseen_nodes nodes);

/* Frees instance->probe, if there is one. */
void unseen_forget(struct instance *instance);

#endif
