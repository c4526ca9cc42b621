#include "lookupd/registry/choice/balance.h"

#include "lib/base/log.h"
#include "lookupd/registry/choice/choice.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/registry.h"

#include <assert.h>

/* Whether clients can go from one node to the other. */
static bool can_share(const struct member *a, const struct member *b)
{
    return member_may_meet(a, b) && strcmp(a->zone, b->zone) == 0;
}

/* The load of a node is unknown until its first report, or always if it uses another system account. */
static bool takes_part(const struct registry *registry, const struct member *m)
{
    return choice_is_open(registry, m) && m->load.at_wall_ns != 0;
}

/* The margin keeps a few clients that leave a full node from starting the balancing again. */
static bool is_nearly_full(const struct member *m)
{
    uint64_t max = m->condition.max_connections;

    return m->condition.is_full || (max != 0 && m->load.connections >= max - max / 10);
}

/* Only clients that have logged in count. Clients announced through /connect do not: they may never arrive. */
static uint64_t share_of(const struct registry *registry, const struct member *member)
{
    uint64_t connections = 0;
    uint64_t nodes = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (!takes_part(registry, m) || !can_share(m, member) ||
            (is_nearly_full(m) && m->load.connections < member->load.connections))
            continue;
        connections += m->load.connections;
        nodes++;
    }
    assert(nodes > 0); /* <member> itself */
    return (connections + connections / 10) / nodes + 1;
}

/* After BALANCE_TRIAL_REQUESTS a node has closed most clients above its share. Half of them are enough to continue. */
static bool has_helped(const struct member *m, uint64_t share)
{
    uint64_t from = m->balance.connections;

    return from <= share || m->load.connections <= from - (from - share + 1) / 2;
}

static bool has_open_neighbour(const struct registry *registry, const struct member *member)
{
    const struct member *m = registry->members;

    while (m != NULL && !(choice_is_open(registry, m) && member_may_meet(m, member)))
        m = m->next;
    return m != NULL;
}

/* A drained node also reports lame duck mode, but it may stay for days. */
static bool is_stopping(const struct member *m)
{
    return m->is_shutting_down || (m->is_lame_duck && !m->is_drained);
}

/* A node that is new or stopping starts the rest of all nodes of its cluster again. */
static void note_changes(struct registry *registry)
{
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        if (m->is_known_to_balance && !is_stopping(m))
            continue;
        m->is_known_to_balance = true;
        for (struct member *other = registry->members; other != NULL; other = other->next) {
            if (member_may_meet(m, other))
                other->cluster_changed_ns = registry->now_ns;
        }
    }
}

static bool is_resting(const struct registry *registry, const struct member *m)
{
    return registry->now_ns - m->cluster_changed_ns < (uint64_t)registry->options->balance_after_ns;
}

/* The number of clients that the node may keep. */
static uint64_t count_to_keep(const struct registry *registry, const struct member *m)
{
    if (m->is_drained && has_open_neighbour(registry, m))
        return 0;
    if (registry->options->balances_clients && takes_part(registry, m) && !is_resting(registry, m))
        return share_of(registry, m);
    return UINT64_MAX;
}

static void pause_requests(const struct registry *registry, struct member *m, uint64_t share)
{
    m->balance = (struct balance_trial){.paused_ns = registry->now_ns,
                                        .paused_wall_ns = registry->wall_ns,
                                        .joined = registry->counts.joined};
    log_event(LOG_WARN, "node.balance_paused",
              "node=\"%s\" clients=%llu share=%llu reason=\"its clients come back: other nodes "
              "are full, or clients cannot reach them\"",
              member_name(m), (unsigned long long)m->load.connections, (unsigned long long)share);
}

static bool is_paused(const struct registry *registry, const struct balance_trial *trial)
{
    return trial->paused_ns != 0 && trial->joined == registry->counts.joined &&
           registry->now_ns - trial->paused_ns < BALANCE_PAUSE_NS;
}

bool balance_is_stuck(const struct registry *registry, const struct member *member)
{
    return is_paused(registry, &member->balance) &&
           member->load.connections > count_to_keep(registry, member);
}

/* Whether the node should close some of its clients, of which it has more than <share>. */
static bool may_help(const struct registry *registry, struct member *m, uint64_t share)
{
    struct balance_trial *trial = &m->balance;

    if (is_paused(registry, trial))
        return false;
    if (trial->requests == BALANCE_TRIAL_REQUESTS && !has_helped(m, share)) {
        pause_requests(registry, m, share);
        return false;
    }
    if (trial->requests % BALANCE_TRIAL_REQUESTS == 0)
        *trial = (struct balance_trial){.connections = m->load.connections};
    trial->requests++;
    return true;
}

void balance_tick(struct registry *registry, uint64_t *due_ns)
{
    if (registry->now_ns < *due_ns)
        return;
    *due_ns = registry->now_ns + BALANCE_INTERVAL_NS;
    note_changes(registry);
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        uint64_t share = member_is_natter(m) ? count_to_keep(registry, m) : UINT64_MAX;

        if (m->load.connections <= share)
            m->balance.requests = 0;
        else if (may_help(registry, m, share))
            registry_move_clients(m, share);
    }
}
