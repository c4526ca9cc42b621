#include "lookupd/discovery/directory/unseen.h"

#include "lib/base/minmax.h"
#include "lib/net/dialler.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <stdlib.h>
#include <unistd.h>

#define PROBE_INTERVAL_NS (2 * CLOCK_NS_PER_SEC)
#define PROBE_TIMEOUT_NS (3500 * CLOCK_NS_PER_MS) /* TCP tries three times */
/* A node that returns announces its instances within this time. */
#define REPRIEVE_NS (2 * CLOCK_NS_PER_SEC)
/* After a partition, the nodes do not return at the same moment. */
#define DOUBT_LINGERS_NS (3 * CLOCK_NS_PER_SEC)
#define STALL_NS CLOCK_NS_PER_SEC /* a sweep is this late */
#define WITNESSES_MAX 16          /* nodes whose routes are searched for one name */

struct probe {
    struct dialler dialler;
    struct instances *instances;
    uint64_t due_ns;
    uint64_t round; /* of its last attempt */
    bool is_open;
    bool was_open; /* at any attempt */
};

/* --- nodes ------------------------------------------------------------------------------------ */

/* Returns a random node that has reported after <since_ns> that it hears the node <name>. NULL if there is none. The
 * routes of a nats-server do not count: it also lists those to daemons, and those that are silent. */
static struct member *find_witness(struct registry *registry, struct bytes cluster,
                                   const char *name, uint64_t since_ns)
{
    uint32_t hash = bytes_hash(bytes_of_str(name));
    struct member *witness = NULL;
    uint32_t searched = 0;
    uint32_t found = 0;

    for (struct member *m = registry->members; m != NULL && searched < WITNESSES_MAX; m = m->next) {
        if (!member_is_heard(m) || !member_is_natter(m) || m->load.at_ns < since_ns ||
            !bytes_equal_str(cluster, m->cluster))
            continue;
        searched++;
        for (uint32_t i = 0; i < m->routes.heard_count; i++) {
            if (m->routes.names[i] == hash && random_below(&registry->random, ++found) == 0)
                witness = m;
        }
    }
    return witness;
}

/* A registered node that is silent counts as lost: the reports of the others are too old to tell. */
static struct unseen_nodes judge_cluster(struct registry *registry, struct bytes cluster)
{
    uint32_t direct = 0, indirect = 0, lost = 0;
    uint64_t reported = 0; /* the most nodes that one of them hears, with itself */
    bool is_recent;
    bool has_silent;

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (!bytes_equal_str(cluster, m->cluster))
            continue;
        direct += member_is_heard(m);
        lost += !member_is_heard(m);
        if (member_is_natter(m))
            reported = max_of(reported, m->routes.heard_count + 1);
    }
    is_recent = has_silent = lost > 0;
    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next) {
        uint64_t age_ns = registry->now_ns + LOST_NODES_SHOWN_NS - t->until_ns;

        if (!tombstone_is_missing(t) || tombstone_is_leaf(t) ||
            !bytes_equal_str(cluster, t->cluster))
            continue;
        if (find_witness(registry, cluster, t->name, registry->now_ns - age_ns) != NULL) {
            indirect++;
        } else if (age_ns < UNSEEN_NS_MAX) {
            lost++;
            is_recent |= age_ns < UNSEEN_HALF_NS;
        }
    }
    return (struct unseen_nodes){.are_all = direct == 0,
                                 .are_some = has_silent || indirect > 0 || reported > direct,
                                 .are_half = lost > direct + indirect ||
                                             (lost == direct + indirect && is_recent)};
}

struct unseen_nodes unseen_find_nodes(struct registry *registry)
{
    struct unseen_nodes nodes = {.are_all = true, .are_some = registry->members == NULL};

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (m->next == NULL || strcmp(m->cluster, m->next->cluster) != 0) {
            struct unseen_nodes of_cluster = judge_cluster(registry, bytes_of_str(m->cluster));

            nodes.are_all &= of_cluster.are_all;
            nodes.are_some |= of_cluster.are_some;
            nodes.are_half |= of_cluster.are_half;
        }
    }
    return nodes;
}

void unseen_end_sweep(struct instances *instances, uint64_t now_ns)
{
    struct directory *directory = &instances->directory;

    if (!directory->is_known || directory->is_in_doubt || now_ns >= instances->sweep_ns + STALL_NS)
        instances->recovery_end_ns = now_ns + INSTANCES_RECOVERY_NS;
    directory->distrusts_silence = now_ns < instances->recovery_end_ns;
    instances->probe_round += !instances->has_waiting_probes;
    instances->has_waiting_probes = false;
}

/* --- ports ------------------------------------------------------------------------------------ */

static void on_dialled(void *arg, const struct dialler_result *result)
{
    struct probe *probe = arg;

    probe->instances->probe_count--;
    probe->is_open = result->fd >= 0;
    probe->was_open |= probe->is_open;
    if (probe->is_open)
        close(result->fd);
}

static void probe_port(struct instances *instances, struct instance *instance, uint64_t now_ns)
{
    struct probe *probe = instance->probe;

    if (instances->loop == NULL || instance->profile.port == 0 || instance->client.cid == 0 ||
        !bytes_equal_str(instance->address.text, instance->client.ip) ||
        instance->address.kind == INSTANCE_ADDRESS_NAME)
        return;
    if (probe != NULL && (dialler_is_active(&probe->dialler) || now_ns < probe->due_ns ||
                          probe->round == instances->probe_round))
        return;
    if (instances->probe_count == UNSEEN_PROBES_MAX) {
        instances->has_waiting_probes = true;
        if (probe == NULL && now_ns < instance->answered_ns + UNSEEN_NS_MAX)
            instance->end_ns = max_of(instance->end_ns, now_ns + REPRIEVE_NS);
        return;
    }
    if (probe == NULL)
        instance->probe = probe = calloc(1, sizeof *probe);
    if (probe == NULL)
        return;
    probe->round = instances->probe_round;
    probe->instances = instances;
    probe->due_ns = now_ns + PROBE_INTERVAL_NS;
    instances->probe_count++;
    dialler_start(&probe->dialler, &(struct dialler_request){.loop = instances->loop,
                                                             .host = instance->client.ip,
                                                             .port = instance->profile.port,
                                                             .timeout_ns = PROBE_TIMEOUT_NS,
                                                             .done = on_dialled,
                                                             .arg = probe});
}

void unseen_forget(struct instance *instance)
{
    struct probe *probe = instance->probe;

    if (probe != NULL && dialler_is_active(&probe->dialler)) {
        probe->instances->probe_count--;
        dialler_cancel(&probe->dialler);
    }
    free(probe);
    instance->probe = NULL;
}

/* --- instances -------------------------------------------------------------------------------- */

static bool is_node_unseen(const struct registry *registry, const struct instance *instance)
{
    const struct instance_node *node = instance->node;

    if (instance->member != NULL)
        return instance->has_mute_node;
    return node->is_lost && registry_find_id(registry, bytes_of_str(node->id)) == NULL;
}

struct member *unseen_find_relay(struct registry *registry, const struct instance *instance)
{
    const struct instance_node *node = instance->node;

    if (!is_node_unseen(registry, instance) ||
        (instance->member != NULL ? instance->member->session->ponged_ns >= node->lagged_ns &&
                                        registry->now_ns >= node->lagged_ns + REQUESTS_WAIT_NS
                                  : registry_find(registry, bytes_of_str(node->name)) != NULL))
        return NULL;
    return find_witness(registry, instance->service->cluster, node->name, 0);
}

void unseen_review(struct registry *registry, struct instance *instance, struct unseen_nodes nodes)
{
    struct instance_node *node = instance->node;
    const struct probe *probe = instance->probe;
    uint64_t now_ns = registry->now_ns;
    bool is_unseen = is_node_unseen(registry, instance);

    if (is_unseen && node->judged_ns != now_ns) {
        struct unseen_nodes own = judge_cluster(registry, instance->service->cluster);

        /* A cluster without a configured name returns under another one. */
        node->is_doubted =
            own.are_half && (node->has_named_cluster || !own.are_all || nodes.are_all);
        node->judged_ns = now_ns;
    }
    if ((is_unseen && node->is_doubted) || (nodes.are_all && instance->deregistered_ns == 0 &&
                                            now_ns < instance->answered_ns + UNSEEN_NS_MAX))
        instance->doubt_end_ns = now_ns + DOUBT_LINGERS_NS;
    else if (now_ns >= instance->doubt_end_ns)
        instance->doubt_end_ns = 0;
    /* An instance that may not answer may have a check. */
    if (instance->status != INSTANCE_MOVING || instance->stats.has_check ||
        instance->may_not_answer || !(is_unseen || nodes.are_all))
        return;
    if (now_ns >= instance->answered_ns + UNSEEN_NS_MAX ||
        (probe != NULL && probe->was_open && !probe->is_open))
        instance->end_ns = now_ns;
    else if (nodes.are_all) /* its time to reconnect begins with the first node */
        instance->end_ns = now_ns + INSTANCES_MOVING_NS;
    else if (probe != NULL && probe->is_open)
        instance->end_ns = max_of(instance->end_ns, now_ns + REPRIEVE_NS);
    probe_port(instances_of(registry), instance, now_ns);
}
