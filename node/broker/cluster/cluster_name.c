#include "node/broker/cluster/cluster_name.h"

#include "lib/base/log.h"
#include "lib/nats/nkey.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>
#include <string.h>

/* Other shards read the name for INFO and for subject mappings, so it changes under the broker's lock. <cluster_names>
 * counts the changes, so that a shard notices when its copy is out of date. */
static void set_name(struct cluster *cluster, const char *name)
{
    struct broker *broker = cluster->home->broker;

    broker_lock(broker);
    snprintf(cluster->name, sizeof cluster->name, "%s", name);
    broker->cluster_name = cluster->name;
    atomic_fetch_add(&broker->cluster_names, 1);
    broker_unlock(broker);
}

bool cluster_name_choose(struct cluster *cluster)
{
    const char *given = cluster->home->options->cluster_name;
    uint8_t key[NKEY_BYTES];
    char name[NKEY_TEXT_LEN + 1];

    if (given != NULL && given[0] != '\0') {
        set_name(cluster, given);
        cluster->is_named = true;
        return true;
    }
    if (!random_secure(key, sizeof key))
        return false;
    nkey_encode(NKEY_SERVER, key, name);
    /* without the type letter, so that it does not look like a server id */
    set_name(cluster, name + 1);
    return true;
}

/* Whether the name that the node at <route> has sent is configured there. */
static bool has_configured_name(const struct route *route)
{
    return route->link.is_registered && !route->info.cluster_dynamic &&
           !route->info.cluster_adopted && route->info.cluster != NULL;
}

bool cluster_name_is_dynamic(const struct cluster *cluster)
{
    for (const struct route *r = cluster->routes; r != NULL && !cluster->is_named; r = r->next) {
        if (has_configured_name(r) && strcmp(r->info.cluster, cluster->name) == 0)
            return false;
    }
    return !cluster->is_named;
}

static enum status reject_name(struct cluster *cluster, struct route *route, const char *name)
{
    char text[2 * CLUSTER_NAME_MAX + 128];

    log_ratelimited(LOG_WARN, "route.wrong_cluster", "ip=%s port=%u cluster=\"%.255s\" own=\"%s\"",
                    route->peer.ip, route->peer.port, name, cluster->name);
    snprintf(text, sizeof text,
             "Rejecting connection, cluster name \"%.255s\" does not match \"%s\"", name,
             cluster->name);
    peer_send_error(&route->peer, bytes_of_str(text));
    return STATUS_WRONG_CLUSTER;
}

enum status cluster_name_agree(struct cluster *cluster, struct route *route, const char *name,
                               bool is_dynamic)
{
    if (strcmp(name, cluster->name) == 0)
        return STATUS_OK;
    if (strlen(name) > CLUSTER_NAME_MAX)
        return reject_name(cluster, route, name);
    if (cluster_name_is_dynamic(cluster) && (!is_dynamic || strcmp(cluster->name, name) < 0)) {
        log_event(LOG_INFO, "cluster.renamed", "from=%s to=%s peer=\"%s\"", cluster->name, name,
                  route_name(route));
        set_name(cluster, name);
        /* Routes get the new INFO later, once membership.c knows whether the name is configured. The callback updates
         * the INFO for clients. */
        cluster->info_number++;
        cluster->callbacks.info_changed(cluster->callbacks.arg);
        return STATUS_OK;
    }
    if (is_dynamic)
        return STATUS_OK; /* the other node will adopt our name */
    return reject_name(cluster, route, name);
}
