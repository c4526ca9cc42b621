#include "node/runtime/placement.h"

#include <assert.h>
#include <stdlib.h>

static_assert(PLACEMENT_MOVE_INTERVAL_NS < PLACEMENT_STAY_NS,
              "shards settle before a moved connection may move again");

#define NO_SHARD UINT32_MAX

/* Groups and connections rarely add up exactly to the share that should move, so a move may exceed it. Groups may
 * exceed it by 20 %. A single connection may exceed it by 50 %: that still halves the difference between the two
 * shards. */
#define OVERSHOOT_OF_GROUPS 1.2
#define OVERSHOOT_OF_ONE 1.5

void placement_init(struct placement *placement, unsigned shard_count, enum placement_policy policy)
{
    assert(PLACEMENT_LIGHT < PLACEMENT_COOL); /* a merged shard must not be hot at once */
    assert(PLACEMENT_COOL < PLACEMENT_FULL && PLACEMENT_FULL < PLACEMENT_HOT);
    assert(shard_count >= 1 && shard_count <= PLACEMENT_SHARDS_MAX);
    *placement =
        (struct placement){.shard_count = shard_count, .usable = shard_count, .policy = policy};
}

bool placement_limit(struct placement *placement, unsigned cpus)
{
    unsigned usable = cpus < placement->shard_count ? cpus : placement->shard_count;
    bool has_changed = usable != placement->usable;

    assert(cpus >= 1 && placement->policy == PLACEMENT_FILL);
    placement->usable = usable;
    return has_changed;
}

bool placement_is_awake(const struct placement *placement, unsigned shard)
{
    const struct placement_shard *state = &placement->shards[shard];

    assert(shard < placement->shard_count);
    return shard == 0 || state->last.connections > 0 || placement->now_ns < state->expects_until_ns;
}

/* True if another thread, or more work for an existing one, would find an idle CPU. */
static bool machine_has_room(const struct placement *placement)
{
    for (unsigned i = 0; i < placement->shard_count; i++) {
        if (placement->shards[i].last.waiting > PLACEMENT_ROOM_WAITING)
            return false;
    }
    return placement->idle_cpus >= PLACEMENT_ROOM_IDLE;
}

static unsigned lowest_asleep(const struct placement *placement)
{
    for (unsigned i = 0; i < placement->usable; i++) {
        if (!placement_is_awake(placement, i))
            return i;
    }
    return NO_SHARD;
}

/* The awake shard with the lowest load. The lower number wins a tie. */
static unsigned least_loaded(const struct placement *placement)
{
    unsigned best = 0;

    for (unsigned i = 1; i < placement->usable; i++) {
        if (placement_is_awake(placement, i) &&
            placement->shards[i].load < placement->shards[best].load)
            best = i;
    }
    return best;
}

static unsigned fewest_connections(const struct placement *placement)
{
    unsigned best = 0;

    for (unsigned i = 1; i < placement->shard_count; i++) {
        if (placement->shards[i].last.connections < placement->shards[best].last.connections)
            best = i;
    }
    return best;
}

static unsigned choose_for_new(const struct placement *placement)
{
    if (placement->policy == PLACEMENT_SPREAD)
        return fewest_connections(placement);
    for (unsigned i = 0; i < placement->usable; i++) {
        if (placement_is_awake(placement, i) && placement->shards[i].load < PLACEMENT_FULL)
            return i;
    }
    if (machine_has_room(placement) && lowest_asleep(placement) != NO_SHARD)
        return lowest_asleep(placement);
    return least_loaded(placement);
}

static void expect_connections(struct placement *placement, unsigned shard)
{
    placement->shards[shard].expects_until_ns = placement->now_ns + PLACEMENT_MOVE_INTERVAL_NS;
}

unsigned placement_for_new(struct placement *placement)
{
    unsigned shard = choose_for_new(placement);

    placement->shards[shard].last.connections++;
    expect_connections(placement, shard);
    return shard;
}

/* The first shard below <from> that could take over all its work and stay light. */
static unsigned find_merge_target(const struct placement *placement, unsigned from)
{
    for (unsigned i = 0; i < from && i < placement->usable; i++) {
        double together = placement->shards[i].load + placement->shards[from].load;

        if (placement_is_awake(placement, i) && together < PLACEMENT_LIGHT)
            return i;
    }
    return NO_SHARD;
}

static void store_sample(struct placement *placement, const struct placement_sample *sample)
{
    placement->now_ns = sample->now_ns;
    placement->idle_cpus = sample->idle_cpus;
    for (unsigned i = 0; i < placement->shard_count; i++) {
        struct placement_shard *state = &placement->shards[i];
        double load = sample->loads[i].busy + sample->loads[i].waiting;

        state->last = sample->loads[i];
        state->load = load < 1.0 ? load : 1.0;
        state->hot_samples = state->load > PLACEMENT_HOT ? state->hot_samples + 1 : 0;
    }
    for (unsigned i = 0; i < placement->shard_count; i++) {
        struct placement_shard *state = &placement->shards[i];
        bool is_light = state->last.connections > 0 && find_merge_target(placement, i) != NO_SHARD;

        state->light_samples = is_light ? state->light_samples + 1 : 0;
    }
}

static bool may_move(const struct placement *placement, unsigned shard)
{
    return placement->now_ns >= placement->shards[shard].next_move_ns;
}

/* The busiest shard that has been hot for long enough and has at least two connections. */
static unsigned find_giver(const struct placement *placement)
{
    unsigned best = NO_SHARD;

    for (unsigned i = 0; i < placement->shard_count; i++) {
        const struct placement_shard *state = &placement->shards[i];

        if (state->hot_samples < PLACEMENT_HOT_SAMPLES || state->last.connections < 2 ||
            !may_move(placement, i))
            continue;
        if (best == NO_SHARD || state->load > placement->shards[best].load)
            best = i;
    }
    return best;
}

/* An awake shard with little load, or else one that sleeps. */
static unsigned find_taker(const struct placement *placement)
{
    unsigned best = NO_SHARD;

    for (unsigned i = 0; i < placement->usable; i++) {
        double load = placement->shards[i].load;

        if (!placement_is_awake(placement, i) || load >= PLACEMENT_COOL || !may_move(placement, i))
            continue;
        if (best == NO_SHARD || load < placement->shards[best].load)
            best = i;
    }
    return best != NO_SHARD ? best : lowest_asleep(placement);
}

/* Plans a move from a hot shard that gives both shards the same load. With loads of 0.9 and 0.3, a load of 0.3
 * moves, which is a share of one third. */
static bool plan_relief(const struct placement *placement, struct placement_move *move)
{
    double give;
    double take;

    if (placement->policy == PLACEMENT_FILL && !machine_has_room(placement))
        return false;
    move->from = find_giver(placement);
    move->to = find_taker(placement);
    if (move->from == NO_SHARD || move->to == NO_SHARD)
        return false;
    give = placement->shards[move->from].load;
    take = placement->shards[move->to].load;
    if (take >= give)
        return false; /* a new thread can be busy with its own start, without any connections */
    move->share = (give - take) / 2 / give;
    return true;
}

/* Merges a shard that has been light for long enough into a lower one. Starts with the highest. */
static bool plan_merge(const struct placement *placement, struct placement_move *move)
{
    if (placement->policy != PLACEMENT_FILL)
        return false;
    for (unsigned from = placement->shard_count; from-- > 1;) {
        unsigned to = find_merge_target(placement, from);

        if (placement->shards[from].light_samples < PLACEMENT_LIGHT_SAMPLES || to == NO_SHARD ||
            !may_move(placement, from) || !may_move(placement, to))
            continue;
        *move = (struct placement_move){.from = from, .to = to, .share = 1.0};
        return true;
    }
    return false;
}

/* Empties the shards that are not usable any more. */
static bool plan_retreat(const struct placement *placement, struct placement_move *move)
{
    for (unsigned from = placement->shard_count; from-- > placement->usable;) {
        if (placement->shards[from].last.connections == 0 || !may_move(placement, from))
            continue;
        *move = (struct placement_move){.from = from, .to = least_loaded(placement), .share = 1.0};
        return true;
    }
    return false;
}

bool placement_update(struct placement *placement, const struct placement_sample *sample,
                      struct placement_move *move)
{
    assert(sample->now_ns >= placement->now_ns);
    store_sample(placement, sample);
    if (!plan_retreat(placement, move) && !plan_relief(placement, move) &&
        !plan_merge(placement, move))
        return false;
    placement->shards[move->from].next_move_ns = placement->now_ns + PLACEMENT_MOVE_INTERVAL_NS;
    placement->shards[move->to].next_move_ns = placement->now_ns + PLACEMENT_MOVE_INTERVAL_NS;
    expect_connections(placement, move->to);
    return true;
}

static bool may_go(const struct placement_candidate *candidate, uint64_t now_ns)
{
    return candidate->moved_at_ns == 0 || now_ns - candidate->moved_at_ns >= PLACEMENT_STAY_NS;
}

static int compare_groups(const void *left, const void *right)
{
    const struct placement_candidate *a = left;
    const struct placement_candidate *b = right;

    return (a->group > b->group) - (a->group < b->group);
}

/* Heaviest groups first. Members of a group stay next to each other. */
static int compare_weights(const void *left, const void *right)
{
    const struct placement_candidate *a = left;
    const struct placement_candidate *b = right;

    if (a->group_work != b->group_work)
        return a->group_work < b->group_work ? 1 : -1;
    if (a->group != b->group)
        return compare_groups(left, right);
    return (a->work < b->work) - (a->work > b->work);
}

/* The number of consecutive candidates that belong to the same group as <first>. */
static size_t group_len(const struct placement_candidate *first, size_t count)
{
    size_t len = 1;

    while (len < count && first->group != 0 && first[len].group == first->group)
        len++;
    return len;
}

static void weigh_groups(struct placement_candidate *candidates, size_t count)
{
    qsort(candidates, count, sizeof *candidates, compare_groups);
    for (size_t i = 0, len; i < count; i += len) {
        double work = 0;

        len = group_len(&candidates[i], count - i);
        for (size_t j = i; j < i + len; j++)
            work += candidates[j].work;
        for (size_t j = i; j < i + len; j++)
            candidates[j].group_work = work;
    }
    qsort(candidates, count, sizeof *candidates, compare_weights);
}

static bool all_may_go(const struct placement_candidate *candidates, size_t count, uint64_t now_ns)
{
    for (size_t i = 0; i < count; i++) {
        if (!may_go(&candidates[i], now_ns))
            return false;
    }
    return true;
}

/* True if adding <work> brings <picked> closer to <target> without exceeding it too much. */
static bool fits_share(double picked, double work, double target, double overshoot)
{
    return work > 0 && picked + work / 2 < target && picked + work <= target * overshoot;
}

/* Picks whole groups, the heaviest first, as long as they fit. Returns the number of connections.
 * Connections that cause no work stay: moving them would not help. */
static size_t pick_groups(struct placement_candidate *candidates, size_t count, double target,
                          uint64_t now_ns)
{
    double picked_work = 0;
    size_t picked = 0;

    for (size_t i = 0, len; i < count; i += len) {
        struct placement_candidate *group = &candidates[i];

        len = group_len(group, count - i);
        if (picked + len > PLACEMENT_MOVE_MAX ||
            !fits_share(picked_work, group->group_work, target, OVERSHOOT_OF_GROUPS) ||
            !all_may_go(group, len, now_ns))
            continue;
        for (size_t j = 0; j < len; j++)
            group[j].goes = true;
        picked += len;
        picked_work += group->group_work;
    }
    return picked;
}

/* Used if no group fits: picks single connections, but does not split small groups. Two clients that exchange messages
 * lose more by talking across shards than the shard gains. */
static size_t pick_singles(struct placement_candidate *candidates, size_t count, double target,
                           uint64_t now_ns)
{
    double picked_work = 0;
    size_t picked = 0;

    for (size_t i = 0, len; i < count; i += len) {
        len = group_len(&candidates[i], count - i);
        if (len > 1 && len < PLACEMENT_GROUP_SPLIT_MIN)
            continue;
        for (size_t j = i; j < i + len && picked < PLACEMENT_MOVE_MAX; j++) {
            struct placement_candidate *candidate = &candidates[j];

            if (!fits_share(picked_work, candidate->work, target, OVERSHOOT_OF_ONE) ||
                !may_go(candidate, now_ns))
                continue;
            candidate->goes = true;
            picked++;
            picked_work += candidate->work;
        }
    }
    return picked;
}

static size_t pick_all(struct placement_candidate *candidates, size_t count, uint64_t now_ns)
{
    size_t picked = 0;

    for (size_t i = 0; i < count && picked < PLACEMENT_MOVE_MAX; i++) {
        candidates[i].goes = may_go(&candidates[i], now_ns);
        picked += candidates[i].goes;
    }
    return picked;
}

size_t placement_pick(struct placement_candidate *candidates, size_t count, double share,
                      uint64_t now_ns)
{
    double work = 0;
    size_t working = 0;
    size_t picked;

    assert(share > 0 && share <= 1);
    for (size_t i = 0; i < count; i++) {
        candidates[i].goes = false;
        work += candidates[i].work;
        working += candidates[i].work > 0;
    }
    if (share >= 1)
        return pick_all(candidates, count, now_ns);
    if (working < 2)
        return 0;
    weigh_groups(candidates, count);
    picked = pick_groups(candidates, count, work * share, now_ns);
    return picked > 0 ? picked : pick_singles(candidates, count, work * share, now_ns);
}

void placement_check(const struct placement *placement)
{
    assert(placement->shard_count >= 1 && placement->shard_count <= PLACEMENT_SHARDS_MAX);
    assert(placement->usable >= 1 && placement->usable <= placement->shard_count);
    assert(placement_is_awake(placement, 0));
    for (unsigned i = 0; i < placement->shard_count; i++) {
        const struct placement_shard *state = &placement->shards[i];

        assert(state->load >= 0 && state->load <= 1);
        assert(state->hot_samples == 0 || state->load > PLACEMENT_HOT);
        assert(state->light_samples == 0 || i > 0);
    }
}
