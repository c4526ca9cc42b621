#include "node/broker/cluster/cluster.h"

#include "node/broker/cluster/interest_sync.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/shard/broker.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static const char *key_of(const struct route *route, enum route_key key)
{
    return key == ROUTE_BY_ID ? route->info.server_id : route_name(route);
}

static uint32_t bucket_of(const char *text)
{
    return bytes_hash(bytes_of_str(text)) % CLUSTER_BUCKETS;
}

void cluster_index_route(struct cluster *cluster, struct route *route)
{
    for (int key = 0; key < ROUTE_KEYS; key++) {
        route->buckets[key] = bucket_of(key_of(route, (enum route_key)key));
        route->next_by[key] = cluster->by[key][route->buckets[key]];
        cluster->by[key][route->buckets[key]] = route;
    }
}

void cluster_unindex_route(struct cluster *cluster, const struct route *route)
{
    for (int key = 0; key < ROUTE_KEYS; key++) {
        struct route **at = &cluster->by[key][route->buckets[key]];

        while (*at != route)
            at = &(*at)->next_by[key];
        *at = route->next_by[key];
    }
}

struct route *cluster_next_route(const struct cluster *cluster, enum route_key key,
                                 const char *text, const struct route *previous)
{
    struct route *r = previous == NULL ? cluster->by[key][bucket_of(text)] : previous->next_by[key];

    while (r != NULL && (!r->link.is_registered || strcmp(key_of(r, key), text) != 0))
        r = r->next_by[key];
    return r;
}

struct route *cluster_first_node(const struct cluster *cluster)
{
    struct route *r = cluster == NULL ? NULL : cluster->routes;

    return r == NULL || cluster_has_node(r) ? r : cluster_next_node(r);
}

struct route *cluster_next_node(const struct route *route)
{
    struct route *r = route->next;

    while (r != NULL && !cluster_has_node(r))
        r = r->next;
    return r;
}

struct route *cluster_find(const struct cluster *cluster, const char *server_id)
{
    return cluster_next_route(cluster, ROUTE_BY_ID, server_id, NULL);
}

/* A planned end is no outage. A node in lame duck mode is expected to close its route, but not to fall silent. */
void cluster_begin_outage(struct cluster *cluster, const struct route *lost)
{
    struct outage *outage = &cluster->outages[cluster->outage_count % CLUSTER_OUTAGES_MAX];
    enum status why = lost->peer.status;
    bool is_silent = why == STATUS_STALE || status_fate(why) == CLOSES_SLOW;
    char *name;

    if (lost->is_lookupd || !lost->is_accepted || lost->has_left || lost->info.stopping ||
        (lost->info.ldm && !is_silent) || why == STATUS_SHUTDOWN || why == STATUS_DUPLICATE_ROUTE)
        return;
    name = strdup(route_name(lost)[0] != '\0' ? route_name(lost) : lost->info.server_id);
    if (name == NULL)
        return;
    free(outage->name);
    *outage = (struct outage){.name = name,
                              .id = lost->link.id,
                              .since_ns = is_silent ? lost->peer.heard_ns : cluster->home->now_ns,
                              .why = why};
    cluster->outage_count++;
}

void cluster_end_outage(struct cluster *cluster, const struct route *route)
{
    for (size_t i = 0; i < CLUSTER_OUTAGES_MAX && !route->is_lookupd; i++) {
        struct outage *outage = &cluster->outages[i];

        if (outage->name != NULL && outage->until_ns == 0 &&
            (outage->id == route->link.id || strcmp(outage->name, route_name(route)) == 0))
            outage->until_ns = cluster->home->now_ns;
    }
}

void cluster_note_missing_nodes(const struct cluster *cluster)
{
    uint64_t forget_ns = (uint64_t)cluster->home->options->cluster_forget_after_ns;
    uint64_t until_ns = 0;

    for (const struct outage *o = cluster->outages; o < cluster->outages + CLUSTER_OUTAGES_MAX;
         o++) {
        if (o->name != NULL && o->until_ns == 0 && o->since_ns + forget_ns > until_ns)
            until_ns = o->since_ns + forget_ns;
    }
    if (admission_is_alone(&cluster->admission) &&
        (until_ns != 0 || !cluster->admission.has_met_any))
        until_ns = UINT64_MAX;
    cluster->home->broker->misses_nodes_until_ns = until_ns;
}

void cluster_flush(struct cluster *cluster)
{
    interest_sync_changes(cluster);
    for (struct route *r = cluster_first_node(cluster); r != NULL; r = cluster_next_node(r))
        lanes_flush(r);
}

bool cluster_is_flushed(const struct cluster *cluster)
{
    for (const struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (!lanes_are_flushed(r))
            return false;
    }
    return true;
}

struct shard_stats cluster_traffic(const struct cluster *cluster, const struct shard_stats *shards)
{
    struct shard_stats sum = cluster->past;

    for (const struct route *r = cluster->routes; r != NULL; r = r->next) {
        struct shard_stats traffic = peer_traffic(&r->peer);

        usage_sum(&sum, &traffic);
    }
    sum.in_msgs += shards->lane_in_msgs;
    sum.in_bytes += shards->lane_in_bytes;
    sum.out_msgs += shards->lane_out_msgs;
    sum.out_bytes += shards->lane_out_bytes;
    return sum;
}

void cluster_check(const struct cluster *cluster)
{
    uint32_t count = 0;
    uint32_t registered_count = 0;
    uint32_t lookupd_count = 0;

    for (const struct route *r = cluster->routes; r != NULL; r = r->next) {
        assert(*r->back == r && r->cluster == cluster);
        assert(!r->link.is_registered || (r->info.server_id != NULL && !peer_is_closing(&r->peer)));
        assert(!r->link.is_registered || r->dial_target == NULL);
        assert(!r->link.is_registered || cluster_find(cluster, r->info.server_id) != NULL);
        count++;
        registered_count += cluster_has_node(r);
        lookupd_count += r->link.is_registered && r->is_lookupd;
    }
    assert(count == cluster->route_count);
    assert(registered_count == cluster->registered_count);
    assert(lookupd_count == cluster->lookupd_count);
    assert(cluster->introducer == NULL || cluster_has_node(cluster->introducer));
    dial_targets_check(&cluster->dial_targets);
}
