#include "node/monitor/system_account/client_moves.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/monitor/system_account/system_account.h"

#include <stdlib.h>

/* system->moved_clients counts the JavaScript clients that are expected to come back, by a hash of their address.
 * Each slot is one atomic word, because all shards use it. The low COUNT_BITS are the count, and the high bits are
 * the second at which the count expires. */
#define COUNT_BITS 16
#define COUNT_MAX ((UINT64_C(1) << COUNT_BITS) - 1)

/* Whether clients can choose between this node and the other one. */
static bool shares_clients(const struct shard *home, const struct route *route)
{
    const char *zone = home->options->zone;
    const char *other = route->info.zone;

    if (route->info.ldm || route->has_left)
        return false;
    return route->is_near ||
           ((zone == NULL || zone[0] == '\0') && (other == NULL || other[0] == '\0'));
}

/* How many clients the account has on each of the other nodes, on average. */
static uint32_t average_elsewhere(const struct shard *home, const struct account *account)
{
    const struct cluster *cluster = home->broker->cluster;
    uint64_t clients = 0;
    uint32_t nodes = 0;

    for (const struct route *r = cluster_first_node(cluster); r != NULL; r = cluster_next_node(r)) {
        if (!shares_clients(home, r))
            continue;
        clients += account->index < r->connections_cap ? r->connections[account->index] : 0;
        nodes++;
    }
    return nodes == 0 ? 0 : (uint32_t)(clients / nodes);
}

/* The sum of what each number has above <level>. */
static uint64_t sum_above(const uint32_t *numbers, uint32_t count, uint32_t level)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < count; i++)
        sum += numbers[i] > level ? numbers[i] - level : 0;
    return sum;
}

/* Takes <total> from the largest numbers, and replaces each number by the amount that was taken from it. For
 * example, taking 270 from {50, 300} leaves 40 of each, so the result is {10, 260}. A binary search finds that level
 * of 40. */
static void take_from_largest(uint32_t *numbers, uint32_t count, uint64_t total)
{
    uint32_t level = 0; /* what remains of the largest */
    uint32_t high = UINT32_MAX;
    uint64_t rest;

    while (level < high) {
        uint32_t middle = level + (high - level) / 2;

        if (sum_above(numbers, count, middle) <= total)
            high = middle;
        else
            level = middle + 1;
    }
    rest = total - sum_above(numbers, count, level);
    for (uint32_t i = 0; i < count; i++) {
        bool gives_one_more = level > 0 && numbers[i] >= level && rest > 0;

        numbers[i] = (numbers[i] > level ? numbers[i] - level : 0) + gives_one_more;
        rest -= gives_one_more;
    }
}

/* Clients of other protocols leave only a drained node. */
static void limit_to_nats_clients(const struct accounts *accounts, uint32_t *numbers,
                                  uint32_t count)
{
    for (const struct account *a = accounts->first; a != NULL && a->index < count;
         a = accounts_next_local(a)) {
        uint32_t here = atomic_load(&a->logged_in);
        uint32_t staying = atomic_load(&a->module_clients);
        uint32_t movable = here > staying ? here - staying : 0;

        if (numbers[a->index] > movable)
            numbers[a->index] = movable;
    }
}

/* Divides the node's <excess> among the accounts, and moves up to <step> of these clients. */
static void move_clients(struct system_account *system, uint64_t excess, uint64_t step,
                         bool is_drained)
{
    const struct accounts *accounts = &system->home->broker->accounts;
    uint32_t count = atomic_load(&accounts->count);
    uint32_t *numbers = calloc(count, sizeof *numbers);

    if (numbers == NULL)
        return; /* the daemon asks again */
    for (const struct account *a = accounts->first; a != NULL && a->index < count;
         a = accounts_next_local(a)) {
        uint32_t here = atomic_load(&a->logged_in);
        uint32_t elsewhere = is_drained ? 0 : average_elsewhere(system->home, a);

        numbers[a->index] = here > elsewhere ? here - elsewhere : 0;
    }
    take_from_largest(numbers, count, excess);
    if (!is_drained)
        limit_to_nats_clients(accounts, numbers, count);
    take_from_largest(numbers, count, step);
    system->callbacks.move_clients(system->callbacks.node, numbers, count);
    free(numbers);
}

void client_moves_request(struct system_account *system, uint64_t keep)
{
    uint64_t now_ns = system->home->now_ns;
    uint64_t count = accounts_count_clients(&system->home->broker->accounts);
    uint64_t step = count * CLIENT_MOVES_PERCENT / 100 + 1;

    if (count <= keep || system->callbacks.move_clients == NULL ||
        now_ns - system->clients_moved_ns < CLIENT_MOVES_NS)
        return;
    /* The first request only subscribes to the numbers of other nodes. They arrive before the next request. A
     * drained node (<keep> is 0) does not need them. */
    if (keep > 0 && !account_connections_follow(system))
        return;
    system->clients_moved_ns = now_ns;
    if (step > count - keep)
        step = count - keep;
    log_event(LOG_INFO, "node.clients_moved", "count=%llu of=%llu", (unsigned long long)step,
              (unsigned long long)count);
    move_clients(system, count - keep, step, keep == 0);
}

/* --- clients that come back ------------------------------------------------------------------- */

static _Atomic uint64_t *slot_of(const struct client *c)
{
    return &system_account_of(c->peer.shard)
                ->moved_clients[bytes_hash(bytes_of_str(c->peer.ip)) % CLIENT_MOVES_SLOTS];
}

static uint64_t count_in(uint64_t slot, const struct client *c)
{
    return slot >> COUNT_BITS > c->peer.shard->now_ns / CLOCK_NS_PER_SEC ? slot & COUNT_MAX : 0;
}

bool client_moves_in_fixed_order(const struct client *client)
{
    return client->has_urls && connect_is_nats_js(&client->connect);
}

/* Closes the client. If it is a JavaScript client on its first move, notes that it will come back. */
static void close_now(struct client *client)
{
    uint64_t end_s = client->peer.shard->now_ns / CLOCK_NS_PER_SEC + CLIENT_MOVES_RETURN_SECONDS;
    _Atomic uint64_t *slot = slot_of(client);
    uint64_t value = atomic_load(slot);

    if (peer_is_ending(&client->peer))
        return;
    if (client_moves_in_fixed_order(client) && !client->has_returned) {
        while (!atomic_compare_exchange_weak(
            slot, &value, end_s << COUNT_BITS | ((count_in(value, client) + 1) & COUNT_MAX)))
            continue;
    }
    peer_close_in_order(&client->peer, STATUS_MOVED);
}

/* Called when a member of a work queue has finished its jobs. If a drain began its move, and the operator has undone
 * the drain since then, the client stays, and this returns false. */
static bool close_unless_undrained(struct client *client)
{
    client->is_finishing = !client->is_drained || client->peer.shard->broker->is_drained;
    if (client->is_finishing)
        close_now(client);
    return client->is_finishing;
}

void client_moves_close(struct client *client)
{
    client->is_drained = client->peer.shard->broker->is_drained;
    if (client_closes_later(client) || client_finish_work(client, close_unless_undrained))
        return;
    if (client_protocols[client->port_kind].notify != NULL &&
        client->peer.kind->has_interest(&client->peer))
        client_ask_to_move(client);
    else
        close_now(client);
}

bool client_moves_turns_away(struct client *client)
{
    _Atomic uint64_t *slot;
    uint64_t value;

    if (client_protocol_is_module(client->port_kind))
        return false;
    slot = slot_of(client);
    value = atomic_load(slot);
    while (count_in(value, client) > 0 && !client->has_returned)
        client->has_returned = atomic_compare_exchange_weak(slot, &value, value - 1);
    return client->has_returned && atomic_load(&client->peer.shard->broker->is_drained);
}
