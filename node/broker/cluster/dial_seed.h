/* dial_seed: an address that the operator configured in routes or lookupd. Part of dial_targets.
 *
 * Threads   the same as dial_targets. Allocates nothing. */
#ifndef NATTER_NODE_BROKER_CLUSTER_DIAL_SEED_H
#define NATTER_NODE_BROKER_CLUSTER_DIAL_SEED_H

#include "node/broker/cluster/dial_target.h"
#include "node/config/options.h"

/* How often to resolve a seed: more often while there is no route to any of its addresses. After a failure the
 * backoff of a dial target applies. */
#define SEED_RESOLVE_SOON_NS (UINT64_C(1000) * 1000 * 1000)
#define SEED_RESOLVE_LATER_NS (UINT64_C(10) * 1000 * 1000 * 1000)

/* A seed and the credentials in its URL. */
struct seed {
    struct seed *next;
    struct seed_url url; /* points into the options; zeroed when <is_gone> */
    bool is_lookupd;     /* its addresses are lookup daemons */
    bool is_resolving;
    bool is_unknown;      /* the runtime sets it when resolving fails: the name does not exist */
    bool is_gone;         /* removed from the options while it was being resolved */
    uint32_t failures;    /* to resolve it, in a row */
    uint32_t reason_hash; /* of the last failure */
    uint64_t due_ns;      /* when to resolve it next */
    struct dial_target **named; /* its addresses, each once */
    uint32_t named_count;
};

/* Whether the configuration says that a lookup daemon is at this address. */
static inline bool dial_target_is_lookupd(const struct dial_target *target)
{
    return target->seed != NULL && target->seed->is_lookupd;
}

/* Whether <target> is one of its addresses. */
bool seed_has_target(const struct seed *seed, const struct dial_target *target);

/* Whether there is a route to one of its addresses. */
bool seed_has_route(const struct seed *seed);

/* Whether to log that resolving it has failed for <reason>: not if the last attempt failed for
 * the same reason. */
bool seed_has_new_failure(struct seed *seed, const char *reason);

/* Updates it from <options>. False if they do not contain it. */
bool seed_read_options(struct seed *seed, const struct options *options);

/* Returns the first entry with this host and port, or NULL. */
const struct seed_url *seed_list_find(const struct seed_list *list, const char *host, int port);

#endif
