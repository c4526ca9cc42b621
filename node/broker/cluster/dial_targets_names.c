/* Implements dial_targets_names_of() of dial_targets.h: the names that the TLS certificate of a dialled node may have.
 *
 * Gossip gives IP addresses, but certificates seldom contain those. So a host name from the configuration is accepted,
 * too. For example, with nats.example.com in `routes`, the node at 10.0.0.7 may show a certificate for that name or for
 * its address. The first host name in `lookupd` is also accepted, except for a daemon that has a name of its own. */
#include "node/broker/cluster/dial_targets.h"

#include <string.h>

static bool is_address(const char *host)
{
    return strchr(host, ':') != NULL || host[strspn(host, "0123456789.")] == '\0';
}

/* Returns the first host in `lookupd`, or in `routes`, that is a name. NULL: all are addresses. */
static const char *first_name(const struct dial_targets *targets, bool in_lookupd)
{
    const struct seed *seed = targets->seeds;

    while (seed != NULL &&
           (seed->is_gone || seed->is_lookupd != in_lookupd || is_address(seed->url.host)))
        seed = seed->next;
    return seed == NULL ? NULL : seed->url.host;
}

struct dial_target_names dial_targets_names_of(const struct dial_targets *targets,
                                               const struct dial_target *target)
{
    const char *host = target->seed != NULL ? target->seed->url.host : target->host;
    const char *lookupd = first_name(targets, true);
    struct dial_target_names names = {.name = host};

    if (!dial_target_is_lookupd(target) || is_address(host))
        names.other_name = lookupd;
    if (is_address(host)) {
        const char *node = first_name(targets, false);

        names.name = node != NULL ? node : lookupd != NULL ? lookupd : host;
        names.address = host;
    }
    return names;
}
