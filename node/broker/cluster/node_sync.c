#include "node/broker/cluster/node_sync.h"

#include "lib/base/bytes.h"
#include "lib/base/minmax.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/gossip.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS 8 /* hexadecimal digits for each node */
#define DIGEST_SIZE 17
#define NODES_MAX (ROUTE_GREETING_MAX / DIGITS)

/* --- sets of nodes ---------------------------------------------------------------------------- */

/* Hashes of server ids, sorted, each once. */
struct node_set {
    uint32_t *items;
    size_t count;
};

static uint32_t hash_id(const char *server_id)
{
    /* dial targets know only the beginning of long ids */
    return (uint32_t)bytes_digest(bytes_of(server_id, strnlen(server_id, DIAL_TARGET_ID_MAX)), 0);
}

static int compare_hashes(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a;
    uint32_t y = *(const uint32_t *)b;

    return (x > y) - (x < y);
}

static void sort_set(struct node_set *set)
{
    size_t count = 0;

    qsort(set->items, set->count, sizeof *set->items, compare_hashes);
    for (size_t i = 0; i < set->count; i++) {
        if (i == 0 || set->items[i] != set->items[count - 1])
            set->items[count++] = set->items[i];
    }
    set->count = count;
}

static bool contains(const struct node_set *set, uint32_t hash)
{
    return set->count > 0 &&
           bsearch(&hash, set->items, set->count, sizeof hash, compare_hashes) != NULL;
}

/* Whether it will be dialled for the first time, or is being dialled. An older address may be wrong. */
static bool is_about_to_join(const struct dial_target *target)
{
    return target->server_id[0] != '\0' && target->failures == 0 && !target->is_abandoned &&
           target->route_opened_ns == 0;
}

/* Returns this node and all that it knows. The caller frees <items>; NULL when out of memory. */
static struct node_set known_nodes(const struct cluster *cluster)
{
    const struct dial_targets *targets = &cluster->dial_targets;
    size_t max = (size_t)cluster->route_count + targets->count + 1;
    struct node_set set = {.items = calloc(max, sizeof *set.items)};

    if (set.items == NULL)
        return set;
    set.items[set.count++] = hash_id(cluster->home->broker->server_id);
    for (const struct route *r = cluster_first_node(cluster); r != NULL; r = cluster_next_node(r))
        set.items[set.count++] = hash_id(r->info.server_id);
    for (const struct dial_target *t = targets->first; t != NULL; t = t->next) {
        if (is_about_to_join(t))
            set.items[set.count++] = hash_id(t->server_id);
    }
    sort_set(&set);
    return set;
}

static void write_digest(const struct node_set *set, char out[DIGEST_SIZE])
{
    struct bytes text = bytes_of((const char *)set->items, set->count * sizeof *set->items);

    snprintf(out, DIGEST_SIZE, "%016" PRIx64, bytes_digest(text, 0));
}

/* Returns the nodes in <text>. The caller frees <items>; NULL when out of memory. */
static struct node_set read_nodes(const char *text)
{
    size_t count = strlen(text) / DIGITS;
    struct node_set set = {.items = calloc(count + 1, sizeof *set.items)};

    for (size_t i = 0; set.items != NULL && i < count; i++) {
        char digits[DIGITS + 1] = "";

        memcpy(digits, text + i * DIGITS, DIGITS);
        set.items[set.count++] = (uint32_t)strtoul(digits, NULL, 16);
    }
    if (set.items != NULL)
        sort_set(&set);
    return set;
}

/* --- messages --------------------------------------------------------------------------------- */

/* Sends the list of nodes. If it is too long for a line, random gossip has to close the gaps. */
static void send_nodes(const struct node_set *set, struct route *to)
{
    char text[NODES_MAX * DIGITS + 1] = "";

    if (set->count >= NODES_MAX)
        return;
    for (size_t i = 0; i < set->count; i++)
        snprintf(text + i * DIGITS, DIGITS + 1, "%08" PRIx32, set->items[i]);
    gossip_write_info(to, &(struct server_info){.nodes = text});
}

static bool has_unknown(const struct node_set *ours, const struct node_set *theirs)
{
    for (size_t i = 0; i < theirs->count; i++) {
        if (!contains(ours, theirs->items[i]))
            return true;
    }
    return false;
}

/* Introduces the nodes that the other side's list lacks. If that list has unknown nodes, this node answers with its
 * own. Only the node with the greater id does so, or the two could exchange lists for ever. */
static void compare_nodes(struct cluster *cluster, struct route *route, const char *text,
                          const struct node_set *ours)
{
    struct node_set theirs = read_nodes(text);
    bool is_greater = strcmp(cluster->home->broker->server_id, route->info.server_id) > 0;

    if (theirs.items == NULL)
        return;
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (r != route && cluster_has_node(r) && !contains(&theirs, hash_id(r->info.server_id)))
            gossip_introduce(r, route);
    }
    if (is_greater && has_unknown(ours, &theirs))
        send_nodes(ours, route);
    free(theirs.items);
}

void node_sync_receive(struct cluster *cluster, struct route *route, const struct server_info *info)
{
    struct node_set ours = known_nodes(cluster);
    char digest[DIGEST_SIZE];

    if (ours.items == NULL || route->is_lookupd) {
        free(ours.items);
        return;
    }
    write_digest(&ours, digest);
    if (info->nodes != NULL)
        compare_nodes(cluster, route, info->nodes, &ours);
    else if (strcmp(info->nodes_digest, digest) != 0)
        send_nodes(&ours, route);
    free(ours.items);
}

/* --- time ------------------------------------------------------------------------------------- */

void node_sync_changed(struct node_sync *sync, uint64_t now_ns)
{
    if (sync->due_ns == 0)
        sync->latest_ns = now_ns + NODE_SYNC_LATEST_NS;
    sync->due_ns = min_of(now_ns + NODE_SYNC_QUIET_NS, sync->latest_ns);
}

uint64_t node_sync_due_ns(const struct node_sync *sync)
{
    return sync->due_ns == 0 ? UINT64_MAX : sync->due_ns;
}

void node_sync_tick(struct cluster *cluster, uint64_t now_ns)
{
    struct route *introducer;
    struct node_set ours;

    if (now_ns < node_sync_due_ns(&cluster->node_sync))
        return;
    cluster->node_sync.due_ns = 0;
    introducer = gossip_find_introducer(cluster, NULL);
    ours = known_nodes(cluster);
    if (ours.items == NULL)
        return;
    if (introducer != NULL) {
        char digest[DIGEST_SIZE];

        write_digest(&ours, digest);
        gossip_write_info(introducer, &(struct server_info){.nodes_digest = digest});
    }
    /* The introducer may be as new as this node, and know as little. Ready nodes know the missing ones. */
    for (struct route *r = cluster->routes; r != NULL && !cluster->admission.is_ready;
         r = r->next) {
        if (cluster->admission.meet_until_ns != 0 && r->is_accepted && route_is_natter(r) &&
            r->info.ready_nodes > 0)
            send_nodes(&ours, r);
    }
    free(ours.items);
}
