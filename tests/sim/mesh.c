#include "tests/sim/mesh.h"

#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/cluster/gossip.h"
#include "node/broker/delivery/delivery.h"
#include "tests/sim/dial.h"
#include "tests/sim/sim.h"
#include "tests/sim/wishes.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

const char *sim_flaw(const char *format, ...)
{
    static char text[512];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    return text;
}

/* --- routes ------------------------------------------------------------------------------------ */

static const char *pair_flaw(struct sim *sim, struct sim_node *a, struct sim_node *b)
{
    unsigned count;

    if (sim_node_route(a, b) == NULL)
        return sim_flaw("%s has no route to %s", a->host.name, b->host.name);
    count = sim_network_count(sim, a->host.index, b->host.index);
    if (count != 1)
        return sim_flaw("%s and %s have %u connections", a->host.name, b->host.name, count);
    return NULL;
}

/* knowledge.h checks routes to lookup daemons. */
static const char *routes_flaw(const struct sim_node *node, unsigned due)
{
    const struct sim *sim = node->host.sim;
    unsigned count = 0;
    unsigned registered = 0;

    for (const struct route *r = node->cluster.routes; r != NULL; r = r->next) {
        bool is_of_mesh = sim_route_host(r)->index < sim->node_count;

        count += is_of_mesh;
        registered += is_of_mesh && r->link.is_registered;
    }
    if (count == due && registered == due)
        return NULL;
    return sim_flaw("%s has %u routes, %u of them registered, expected %u", node->host.name, count,
                    registered, due);
}

const char *sim_mesh_flaw(struct sim *sim)
{
    unsigned running = 0;
    const char *wrong;

    for (unsigned i = 0; i < sim->node_count; i++)
        running += sim_node_runs(&sim->nodes[i]);
    for (unsigned i = 0; i < sim->node_count; i++) {
        struct sim_node *a = &sim->nodes[i];

        if (sim_node_runs(a) && (wrong = routes_flaw(a, running - 1)) != NULL)
            return wrong;
        for (unsigned k = 0; k < sim->node_count && sim_node_runs(a); k++) {
            if (k == i || !sim_node_runs(&sim->nodes[k]))
                continue;
            if ((wrong = pair_flaw(sim, a, &sim->nodes[k])) != NULL)
                return wrong;
        }
    }
    return NULL;
}

/* --- interest ---------------------------------------------------------------------------------- */

/* NULL: the node has not seen the account yet. */
static struct account *account_on(struct sim_node *node, unsigned account)
{
    return accounts_find(&node->broker.accounts, bytes_of_str(sim_accounts[account]));
}

/* Compares what node <a> knows of the interest of node <b> with the subscriptions of its clients. */
static const char *route_interest_flaw(struct sim_node *a, struct sim_node *b, unsigned number,
                                       const struct wishes *wishes)
{
    static const struct table nothing;
    const struct account *account = account_on(a, number);
    const struct route *route = sim_node_route(a, b);
    const struct table *wants;
    const struct subscription *sub;
    uint32_t count;

    assert(route != NULL);
    wants = account == NULL ? &nothing : link_interest(&route->link, account);
    count = table_count(wants);
    if (count != wishes_count(wishes))
        return sim_flaw("%s knows %u subjects of %s in %s, expected %u", a->host.name, count,
                        b->host.name, sim_accounts[number], wishes_count(wishes));
    for (uint32_t at = 0; (sub = table_next(wants, &at)) != NULL;) {
        struct bytes pattern = subscription_pattern(sub);
        struct bytes queue = subscription_queue(sub);
        const struct wish *wish = wishes_find(wishes, pattern, queue);

        if (wish == NULL)
            return sim_flaw("%s knows interest of %s in \"%.*s\" \"%.*s\", which it does not have",
                            a->host.name, b->host.name, BYTES_ARG(pattern), BYTES_ARG(queue));
        if (queue.len > 0 && sub->weight != wish->weight)
            return sim_flaw("%s knows %u members on %s of \"%.*s\" \"%.*s\", expected %u",
                            a->host.name, sub->weight, b->host.name, BYTES_ARG(pattern),
                            BYTES_ARG(queue), wish->weight);
    }
    return NULL;
}

/* Each entry in the account's table must belong to a client or to a registered route. */
static const char *table_flaw(struct sim_node *node, unsigned number, const struct wishes *wishes)
{
    const struct account *account = account_on(node, number);
    uint64_t count = account == NULL ? 0 : account->interest.entry_count;
    uint64_t due = wishes->subs;

    for (const struct route *r = node->cluster.routes; r != NULL && account != NULL; r = r->next)
        due += table_count(link_interest(&r->link, account));
    if (count != due)
        return sim_flaw("%s has %llu entries in its table of %s, expected %llu", node->host.name,
                        (unsigned long long)count, sim_accounts[number], (unsigned long long)due);
    return NULL;
}

static const char *node_interest_flaw(struct sim *sim, struct sim_node *b, unsigned number)
{
    struct wishes wishes;
    const char *wrong;

    wishes_gather(&wishes, b, number);
    wrong = table_flaw(b, number, &wishes);
    for (unsigned i = 0; i < sim->node_count && wrong == NULL; i++) {
        struct sim_node *a = &sim->nodes[i];

        if (a != b && sim_node_runs(a))
            wrong = route_interest_flaw(a, b, number, &wishes);
    }
    wishes_fini(&wishes);
    return wrong;
}

const char *sim_interest_flaw(struct sim *sim)
{
    const char *wrong = sim_mesh_flaw(sim);

    for (unsigned i = 0; i < sim->node_count && wrong == NULL; i++) {
        for (unsigned k = 0; k < SIM_ACCOUNTS && sim_node_runs(&sim->nodes[i]); k++) {
            if (wrong == NULL)
                wrong = node_interest_flaw(sim, &sim->nodes[i], k);
        }
    }
    return wrong;
}

struct coverage {
    const struct table *known; /* the interest that another node has learned */
    struct bytes pattern;      /* empty once a subscription needs it */
    struct bytes missing;      /* a subscription that <known> does not cover */
};

static bool find_missing(struct interest_entry *entry, void *arg)
{
    struct coverage *coverage = arg;
    const struct subscription *sub = subscription_of(entry);
    const struct subscription *known;

    if (sub->peer->type == PEER_ROUTE)
        return true;
    for (uint32_t at = 0; (known = table_next(coverage->known, &at)) != NULL;) {
        if (subject_covers(subscription_pattern(known), subscription_pattern(sub)))
            return true;
    }
    coverage->missing = subscription_pattern(sub);
    return false;
}

static bool find_need(struct interest_entry *entry, void *arg)
{
    struct coverage *coverage = arg;
    const struct subscription *sub = subscription_of(entry);

    if (sub->peer->type != PEER_ROUTE &&
        subject_covers(coverage->pattern, subscription_pattern(sub)))
        coverage->pattern.len = 0;
    return coverage->pattern.len > 0;
}

static const char *route_coverage_flaw(struct sim_node *a, struct sim_node *b, unsigned number)
{
    struct coverage coverage = {0};
    const struct subscription *known;

    if (a == b || !sim_node_runs(a) || !sim_node_runs(b) || account_on(a, number) == NULL ||
        account_on(b, number) == NULL)
        return NULL;
    coverage.known = link_interest(&sim_node_route(a, b)->link, account_on(a, number));
    interest_each(&account_on(b, number)->interest, find_missing, &coverage);
    if (coverage.missing.len > 0)
        return sim_flaw("%s knows no interest of %s that covers \"%.*s\"", a->host.name,
                        b->host.name, BYTES_ARG(coverage.missing));
    for (uint32_t at = 0; (known = table_next(coverage.known, &at)) != NULL;) {
        coverage.pattern = subscription_pattern(known);
        interest_each(&account_on(b, number)->interest, find_need, &coverage);
        if (coverage.pattern.len > 0)
            return sim_flaw("%s knows interest of %s in \"%.*s\", which covers nothing",
                            a->host.name, b->host.name, BYTES_ARG(coverage.pattern));
    }
    return NULL;
}

const char *sim_coverage_flaw(struct sim *sim)
{
    const char *wrong = NULL;

    for (unsigned a = 0; a < sim->node_count; a++) {
        for (unsigned b = 0; b < sim->node_count; b++) {
            for (unsigned k = 0; k < SIM_ACCOUNTS && wrong == NULL; k++)
                wrong = route_coverage_flaw(&sim->nodes[a], &sim->nodes[b], k);
        }
    }
    return wrong;
}

/* --- URLs in INFO ---------------------------------------------------------------------------------- */

/* INFO names only some nodes of a large cluster. More than half of these must run. */
static const char *some_urls_flaw(const struct sim_client *c, size_t running, size_t named)
{
    if (2 * running > named)
        return NULL;
    return sim_flaw("c%u of %s has an INFO with %zu nodes, of which %zu run", c->index,
                    c->socket.node->host.name, named, running);
}

/* INFO must name exactly the running nodes that accept clients. A single node may leave the list empty. */
static const char *client_urls_flaw(const struct sim_client *c)
{
    const struct sim *sim = c->sim;
    struct server_info info;
    const char *wrong = NULL;
    bool is_own_due = !broker_is_leaving(&c->socket.node->broker);
    size_t due = 0;
    size_t running = 0;
    enum status st;

    if (c->info.len < 5)
        return sim_flaw("c%u has received no INFO", c->index);
    st = server_info_read(bytes_of(c->info.data + 5, c->info.len - 5), &info);
    assert(st == STATUS_OK);
    for (unsigned i = 0; i < sim->node_count; i++) {
        const struct sim_node *node = &sim->nodes[i];
        bool is_named = false;

        if (!sim_node_runs(node) || broker_is_leaving(&node->broker))
            continue;
        due++;
        for (size_t k = 0; k < info.connect_urls.count; k++)
            is_named = is_named || strcmp(info.connect_urls.items[k], node->client_advertise) == 0;
        running += is_named;
        if (!is_named && wrong == NULL)
            wrong = sim_flaw("c%u of %s has an INFO without %s", c->index,
                             c->socket.node->host.name, node->host.name);
    }
    if (due == 1 && is_own_due && info.connect_urls.count == 0)
        wrong = NULL;
    else if (due > GOSSIP_CLIENT_NODES_MAX)
        wrong = some_urls_flaw(c, running, info.connect_urls.count);
    else if (wrong == NULL && info.connect_urls.count != due)
        wrong = sim_flaw("c%u of %s has an INFO with %zu nodes, expected %zu", c->index,
                         c->socket.node->host.name, info.connect_urls.count, due);
    server_info_fini(&info);
    return wrong;
}

const char *sim_urls_flaw(struct sim *sim)
{
    const char *wrong = sim_interest_flaw(sim);

    for (unsigned i = 0; i < sim->client_count && wrong == NULL; i++) {
        const struct sim_client *c = sim->clients[i];

        if (!c->is_gone && !c->is_stalled)
            wrong = client_urls_flaw(c);
    }
    return wrong;
}

/* --- leftovers ------------------------------------------------------------------------------------- */

/* The address belongs to a running host, or a configured seed names it. */
static bool is_expected_address(const struct sim *sim, const struct dial_target *dial_target)
{
    const char *seed = dial_target->seed == NULL ? "" : dial_target->seed->url.host;

    for (unsigned i = 0; i < sim->host_count; i++) {
        const struct sim_host *host = sim->hosts[i];
        bool is_named = strcmp(seed, host->name) == 0 || strcmp(seed, SIM_NAME_OF_LOOKUPDS) == 0;

        if (strcmp(host->ip, dial_target->host) == 0 && (is_named || sim_host_runs(host)))
            return true;
    }
    return false;
}

/* Nodes keep a few old addresses while they have not met any node named by their seeds. */
static unsigned spare_addresses(const struct dial_targets *dial_targets)
{
    for (const struct seed *seed = dial_targets->seeds; seed != NULL; seed = seed->next) {
        if (seed_has_route(seed))
            return 0;
    }
    return DIAL_TARGETS_KEPT;
}

const char *sim_dial_targets_flaw(struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->nodes[i];
        unsigned spare;

        if (!sim_node_runs(node))
            continue;
        spare = spare_addresses(&node->cluster.dial_targets);
        for (struct dial_target *c = node->cluster.dial_targets.first; c != NULL; c = c->next) {
            if (!is_expected_address(sim, c) && spare-- == 0)
                return sim_flaw("%s still knows the address %s, which no host has", node->host.name,
                                c->host);
        }
    }
    return NULL;
}

static const char *account_residue_flaw(struct sim_node *node, const struct account *account)
{
    if (account->interest.entry_count != 0)
        return sim_flaw("%s has %llu entries left in its table of %s", node->host.name,
                        (unsigned long long)account->interest.entry_count, account->name);
    if (table_count(&account->local_interest.entries) != 0 ||
        account->local_interest.oldest != NULL)
        return sim_flaw("%s has %u subjects of %s left without subscribers, and has announced %s",
                        node->host.name, table_count(&account->local_interest.entries),
                        account->name, account->local_interest.oldest != NULL ? "some" : "none");
    if (atomic_load(&account->connections) != 0)
        return sim_flaw("%s has %u clients left in %s", node->host.name,
                        atomic_load(&account->connections), account->name);
    return NULL;
}

static const char *accounts_residue_flaw(struct sim_node *node)
{
    const char *wrong = NULL;

    for (unsigned i = 0; i < SIM_ACCOUNTS && wrong == NULL; i++) {
        const struct account *account = account_on(node, i);

        wrong = account == NULL ? NULL : account_residue_flaw(node, account);
    }
    return wrong;
}

static const char *node_residue_flaw(struct sim_node *node)
{
    const char *wrong = accounts_residue_flaw(node);

    if (wrong != NULL)
        return wrong;
    for (const struct route *r = node->cluster.routes; r != NULL; r = r->next) {
        bool is_of_mesh = sim_route_host(r)->index < node->host.sim->node_count;
        uint64_t count =
            r->link.interest_count - table_count(link_interest(&r->link, &node->broker.system));

        if (!is_of_mesh && r->peer.outbox.pending != 0 &&
            node->host.sim->node_count > SIM_SMALL_MAX)
            return NULL; /* sim_is_quiet() has not waited for its report */
        if ((is_of_mesh && count != 0) || r->peer.outbox.pending != 0)
            return sim_flaw(
                "%s still knows %llu subjects of other nodes, and has %zu unsent bytes for them",
                node->host.name, (unsigned long long)count, r->peer.outbox.pending);
    }
    for (unsigned i = 0; i < node->shard_count; i++) {
        const struct shard *shard = node->shards[i];
        uint32_t due = i == 0 ? node->cluster.route_count : 0;

        if (table_count(&shard->by_cid) != due)
            return sim_flaw("%s has %u connections left on shard %u, expected %u", node->host.name,
                            table_count(&shard->by_cid), i, due);
        if (shard->blocks.bytes_in_use > 0)
            return sim_flaw("%s has %zu bytes of blocks in use on shard %u", node->host.name,
                            shard->blocks.bytes_in_use, i);
    }
    return NULL;
}

const char *sim_residue_flaw(struct sim *sim)
{
    const char *wrong = NULL;

    for (unsigned i = 0; i < sim->node_count && wrong == NULL; i++) {
        if (sim_node_runs(&sim->nodes[i]))
            wrong = node_residue_flaw(&sim->nodes[i]);
    }
    return wrong;
}

bool sim_mesh_is_full(struct sim *sim)
{
    return sim_mesh_flaw(sim) == NULL;
}

bool sim_interest_is_exact(struct sim *sim)
{
    return sim_interest_flaw(sim) == NULL;
}

bool sim_urls_are_exact(struct sim *sim)
{
    return sim_urls_flaw(sim) == NULL;
}

bool sim_dial_targets_are_exact(struct sim *sim)
{
    return sim_dial_targets_flaw(sim) == NULL;
}
