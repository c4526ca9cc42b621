/* instances: finds the instances of services, asks them, and decides their status.
 *
 *     RS+ $G $SRV.PING.adder.42  -->  new  --$SRV.STATS.adder.42, every 4 s-->  ok or failing
 *     RS- $G $SRV.PING.adder.42  -->  removed after a deregistration; otherwise moving until its lease ends
 *     RS+ $G $SRV.CHECK.adder.42 -->  it is asked at once, and after RS- too
 *
 * Each answer renews the instance's *lease*. An instance whose lease has ended is silent, whatever the reason.
 * find_lease_end() in instances.c has the rule.
 *
 * The results are in the directory (directory.h). The wall clock and the instance's ID decide when it is asked.
 * So the requests are spread evenly, and all daemons see the same counters at the same time.
 *
 * A sidecar subscribes at several nodes. The daemon asks it at all of them, but lists the node, zone and address of its
 * first connection (MICRO_FIRST_NODE).
 *
 * Threads    The registry's thread.
 * Limits     A full directory drops statistics, and then refuses the growth of the users who hold most. No instance
 *            leaves for another. Instances are asked at a fixed pace, whether or not others have answered. */
#ifndef NATTER_LOOKUPD_DISCOVERY_DIRECTORY_INSTANCES_H
#define NATTER_LOOKUPD_DISCOVERY_DIRECTORY_INSTANCES_H

#include "lookupd/discovery/directory/directory.h"
#include "lookupd/registry/members/registry.h"

/* Questions in 50 ms. That is enough for a full directory of sidecars in each interval. */
#define INSTANCES_BATCH_MAX 1000
#define INSTANCES_INTERVAL_NS (4 * CLOCK_NS_PER_SEC)
/* A client library subscribes to several subjects for a service. All of them exist after this time. */
#define INSTANCES_DELAY_NS (100 * CLOCK_NS_PER_MS)
/* More than two intervals, so one question may be lost. The next sweep ends the lease within ten seconds. */
#define INSTANCES_LEASE_NS (9500 * CLOCK_NS_PER_MS)
/* A replicated instance outlasts the connection of the process that has registered it by so long. */
#define INSTANCES_RESTART_NS (30 * CLOCK_NS_PER_SEC)
/* An instance is asked at so many nodes at a time. A sidecar uses three, and one more may have a stale connection. */
#define INSTANCES_QUESTIONS_MAX 4
/* After the first node has registered, the others follow within this time: they try at least once a second. */
#define INSTANCES_SETTLE_NS (1500 * CLOCK_NS_PER_MS)
#define INSTANCES_SETTLE_MAX_NS (4 * CLOCK_NS_PER_SEC) /* even if some instances are still new */
/* A node that has another daemon of the same host name finds this one only at its next DNS lookup, within ten seconds.
 * The daemon waits this long for nodes that the registered ones have routes to. */
#define INSTANCES_LATE_NODES_NS (12 * CLOCK_NS_PER_SEC)
#define INSTANCES_RECOVERY_NS INSTANCES_INTERVAL_NS /* in which every instance is asked again */
/* Trouble that lasts so long is an incident. */
#define INSTANCES_LASTING_NS (30 * CLOCK_NS_PER_SEC)
/* A service without any instance is down for this time. Then it counts as stopped on purpose, and is forgotten.
 * That happens at once if a running syncer has deregistered the last instance. */
#define INSTANCES_MISSED_NS (600 * CLOCK_NS_PER_SEC)

struct instances {
    struct registry_watcher watcher; /* first */
    struct directory directory;
    bool is_passive;      /* asks no instance; the simulator does not expect these requests */
    struct timers timers; /* of instances */
    struct timers service_timers; /* of services that are down */
    struct {
        struct instance *oldest;
        struct instance *newest;
    } due; /* to be asked */
    uint32_t batch_count;
    uint64_t batch_end_ns;
    uint32_t refused_count; /* of instances; exact after each sweep */
    uint64_t refused_since_wall_ns;
    struct resolver *resolver; /* for host_names.h; may be NULL. The caller owns it */
    uint64_t sweep_ns;         /* when to look at the leases of all instances */
    uint64_t blind_end_ns;     /* a moment after it has a node again */
    uint64_t recovery_end_ns;
    uint64_t doubt_since_wall_ns;
    uint64_t partial_since_wall_ns; /* since when it hears only some nodes */
    uint64_t first_join_ns;
    uint64_t settle_end_ns; /* when to stop waiting for the answers of new instances */
    /* When to see whether the directory is known; 0: it is, or there is no node. */
    uint64_t settle_due_ns;
};

/* Becomes the watcher of a registry that has no members yet. Call instances_fini() when it has none left. */
void instances_init(struct instances *instances, struct registry *registry);
void instances_fini(struct registry *registry);

static inline struct instances *instances_of(const struct registry *registry)
{
    return (struct instances *)registry->watcher;
}

static inline struct directory *directory_of(const struct registry *registry)
{
    return &instances_of(registry)->directory;
}

/* Whether a service that seems to be down may be reported. */
static inline bool instances_can_judge(const struct registry *registry)
{
    return directory_of(registry)->is_known && registry->member_count > 0;
}

void instances_check(const struct registry *registry);

#endif
