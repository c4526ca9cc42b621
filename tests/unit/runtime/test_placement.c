#include "node/runtime/placement.h"

#include <criterion/criterion.h>
#include <string.h>

/* A simulated machine: its CPUs, other programs that use some of them, and connections that each need a share of
 * a CPU. Each step is one sample, and the decisions of placement take effect at once. */
#define STEP_NS (250 * CLOCK_NS_PER_MS)
#define SECONDS(n) ((n) * 4) /* in steps */
#define CONNECTIONS_MAX 4000

struct connection {
    unsigned shard;
    double demand; /* CPUs */
    uint64_t group;
    uint64_t moved_at_ns;
    unsigned moves;
};

static struct placement placement;
static double cpus;
static double busy_elsewhere; /* CPUs that other programs need */
static unsigned shards;
static uint64_t now_ns;
static struct connection connections[CONNECTIONS_MAX];
static size_t connection_count;
static unsigned moves; /* number of moves since start_machine() */
static struct placement_load loads[PLACEMENT_SHARDS_MAX];

static void start_machine(double cpu_count, unsigned shard_count)
{
    cpus = cpu_count;
    shards = shard_count;
    now_ns = 1000 * CLOCK_NS_PER_SEC;
    placement_init(&placement, shard_count, PLACEMENT_FILL);
}

static double demand_on(unsigned shard)
{
    double demand = 0;

    for (size_t i = 0; i < connection_count; i++)
        demand += connections[i].shard == shard ? connections[i].demand : 0;
    return demand;
}

static uint32_t count_on(unsigned shard)
{
    uint32_t count = 0;

    for (size_t i = 0; i < connection_count; i++)
        count += connections[i].shard == shard;
    return count;
}

static double at_most_one(double demand)
{
    return demand < 1 ? demand : 1;
}

/* Fills in the load of each shard's thread. If all programs together need more CPUs than there are, each thread
 * gets its share and waits for the rest. Returns the number of idle CPUs. */
static double share_cpus(void)
{
    double wanted = busy_elsewhere;
    double part;

    for (unsigned i = 0; i < shards; i++)
        wanted += at_most_one(demand_on(i));
    part = wanted > cpus ? cpus / wanted : 1;
    for (unsigned i = 0; i < shards; i++) {
        double demand = at_most_one(demand_on(i));

        loads[i] = (struct placement_load){
            .busy = demand * part,
            .waiting = demand * (1 - part),
            .connections = count_on(i),
        };
    }
    return wanted < cpus ? cpus - wanted : 0;
}

static void move_connections(const struct placement_move *move)
{
    static struct placement_candidate candidates[CONNECTIONS_MAX];
    size_t count = 0;
    size_t picked;
    size_t moved_count = 0;

    cr_assert_neq(move->from, move->to);
    cr_assert(move->share > 0 && move->share <= 1);
    for (size_t i = 0; i < connection_count; i++) {
        struct connection *conn = &connections[i];

        if (conn->shard == move->from) {
            candidates[count++] = (struct placement_candidate){.connection = conn,
                                                               .work = conn->demand,
                                                               .group = conn->group,
                                                               .moved_at_ns = conn->moved_at_ns};
        }
    }
    picked = placement_pick(candidates, count, move->share, now_ns);
    for (size_t i = 0; i < count; i++) {
        struct connection *conn = candidates[i].connection;

        if (!candidates[i].goes)
            continue;
        conn->shard = move->to;
        conn->moved_at_ns = now_ns;
        conn->moves++;
        moved_count++;
    }
    cr_assert_eq(moved_count, picked);
    cr_assert_leq(picked, PLACEMENT_MOVE_MAX);
    moves++;
}

static void step(void)
{
    struct placement_move move;
    struct placement_sample sample = {.loads = loads};

    now_ns += STEP_NS;
    sample.now_ns = now_ns;
    sample.idle_cpus = share_cpus();
    if (placement_update(&placement, &sample, &move))
        move_connections(&move);
    placement_check(&placement);
}

static void run_steps(unsigned steps)
{
    for (unsigned i = 0; i < steps; i++)
        step();
}

/* Connects <count> clients that each need <demand> of a CPU. Returns the index of the first one. */
static size_t connect_clients(size_t count, double demand)
{
    size_t first = connection_count;

    cr_assert_leq(first + count, CONNECTIONS_MAX);
    for (size_t i = 0; i < count; i++)
        connections[connection_count++] =
            (struct connection){.shard = placement_for_new(&placement), .demand = demand};
    return first;
}

static void set_demand(size_t first, size_t count, double demand)
{
    for (size_t i = first; i < first + count; i++)
        connections[i].demand = demand;
}

static void disconnect_all(void)
{
    connection_count = 0;
}

static unsigned most_moves_of_one(void)
{
    unsigned most = 0;

    for (size_t i = 0; i < connection_count; i++)
        most = connections[i].moves > most ? connections[i].moves : most;
    return most;
}

Test(placement, light_load_uses_one_shard)
{
    start_machine(8, 8);
    for (unsigned i = 0; i < 100; i++) {
        connect_clients(10, 0.0005);
        step();
    }
    run_steps(SECONDS(60));
    cr_expect_eq(count_on(0), 1000);
    cr_expect_eq(moves, 0);
}

Test(placement, new_connections_wake_the_next_shard_only_when_the_first_is_full)
{
    start_machine(4, 4);
    connect_clients(7, 0.1);
    step();
    cr_expect_eq(count_on(0), 7);
    connect_clients(1, 0.1);
    cr_expect_eq(count_on(1), 1);
    cr_expect(placement_is_awake(&placement, 1));
    cr_expect_not(placement_is_awake(&placement, 2));
    connect_clients(3, 0.1);
    cr_expect_eq(count_on(1), 4, "shard 1 is already awake");
}

Test(placement, new_connections_return_to_the_first_shard_when_its_load_drops)
{
    start_machine(4, 4);
    connect_clients(8, 0.1);
    step();
    connect_clients(2, 0.1);
    set_demand(0, 4, 0.0);
    step();
    connect_clients(1, 0.1);
    cr_expect_eq(count_on(0), 9);
}

Test(placement, no_shard_wakes_without_an_idle_cpu)
{
    start_machine(2, 2);
    busy_elsewhere = 1.2;
    connect_clients(4, 0.25);
    run_steps(SECONDS(30));
    connect_clients(10, 0.05);
    run_steps(SECONDS(30));
    cr_expect_eq(count_on(0), 14);
    cr_expect_eq(moves, 0);
}

Test(placement, no_shard_wakes_before_the_first_sample)
{
    start_machine(8, 8);
    connect_clients(1000, 0.01);
    cr_expect_eq(count_on(0), 1000);
}

Test(placement, new_connections_go_to_the_least_busy_shard_when_all_are_full)
{
    start_machine(2, 2);
    connect_clients(10, 0.1);
    step();
    connect_clients(8, 0.1);
    run_steps(1);
    cr_expect_eq(count_on(1), 8);
    connect_clients(1, 0.0);
    cr_expect_eq(count_on(1), 9);
}

Test(placement, hot_shard_gives_half_of_its_work_to_another)
{
    start_machine(4, 4);
    connect_clients(16, 0.001);
    run_steps(SECONDS(5));
    cr_expect_eq(count_on(0), 16);
    set_demand(0, 16, 0.06);
    run_steps(SECONDS(10));
    cr_expect_eq(moves, 1);
    cr_expect_eq(count_on(1), 8, "about half of them moved");
    cr_expect_eq(count_on(2), 0);
}

/* A thread can be busy without connections while it starts. */
Test(placement, no_connection_moves_to_a_busy_shard)
{
    struct placement_load busy[] = {{.busy = 0.9, .waiting = 0.0, .connections = 10},
                                    {.busy = 1.0, .waiting = 0.0, .connections = 0}};
    struct placement_move move;
    bool has_moved = false;

    start_machine(4, 2);
    for (int i = 0; i < 60; i++) {
        struct placement_sample sample = {.loads = busy, .now_ns = now_ns, .idle_cpus = 2};

        has_moved = placement_update(&placement, &sample, &move) || has_moved;
        now_ns += CLOCK_NS_PER_SEC / 4;
    }
    cr_expect_not(has_moved);
    busy[1].busy = 0.0;
    for (int i = 0; i < 60 && !has_moved; i++) {
        struct placement_sample sample = {.loads = busy, .now_ns = now_ns, .idle_cpus = 2};

        has_moved = placement_update(&placement, &sample, &move);
        now_ns += CLOCK_NS_PER_SEC / 4;
    }
    cr_expect(has_moved && move.share > 0 && move.share <= 1, "connections move once it is idle");
}

Test(placement, short_burst_moves_no_connection)
{
    start_machine(4, 4);
    connect_clients(16, 0.001);
    for (unsigned i = 0; i < 100; i++) {
        set_demand(0, 16, 0.06);
        run_steps(PLACEMENT_HOT_SAMPLES - 1);
        set_demand(0, 16, 0.001);
        run_steps(PLACEMENT_HOT_SAMPLES);
    }
    cr_expect_eq(moves, 0);
}

Test(placement, full_load_uses_every_shard)
{
    start_machine(8, 8);
    connect_clients(160, 0.045); /* 7.2 CPUs in all */
    run_steps(SECONDS(60));
    for (unsigned i = 0; i < shards; i++)
        cr_expect_geq(demand_on(i), 0.4, "shard %u: %.2f", i, demand_on(i));
    for (unsigned i = 0; i < shards; i++)
        cr_expect_leq(demand_on(i), 1.2, "shard %u: %.2f", i, demand_on(i));
}

Test(placement, steady_load_stops_moving_connections)
{
    unsigned moves_before;

    start_machine(8, 8);
    connect_clients(160, 0.045);
    run_steps(SECONDS(120));
    moves_before = moves;
    run_steps(SECONDS(600));
    cr_expect_eq(moves, moves_before);
}

Test(placement, alternating_load_does_not_move_connections_back_and_forth)
{
    enum { MINUTES = 10 };

    start_machine(4, 4);
    connect_clients(20, 0.05);
    for (unsigned i = 0; i < MINUTES * 12; i++) {
        set_demand(0, 10, i % 2 ? 0.09 : 0.01);
        set_demand(10, 10, i % 2 ? 0.01 : 0.09);
        run_steps(SECONDS(5));
    }
    cr_expect_leq(most_moves_of_one(), 3, "one moved %u times in %d minutes", most_moves_of_one(),
                  MINUTES);
}

Test(placement, moved_connection_stays_for_the_minimum_time)
{
    start_machine(4, 4);
    connect_clients(40, 0.02);
    for (unsigned i = 0; i < 2400; i++) {
        uint64_t moved_at_ns[40];

        for (size_t j = 0; j < 40; j++)
            moved_at_ns[j] = connections[j].moved_at_ns;
        set_demand(i * 7 % 30, 10, (i % 11) * 0.01);
        step();
        for (size_t j = 0; j < 40; j++) {
            if (moved_at_ns[j] != 0 && connections[j].moved_at_ns != moved_at_ns[j])
                cr_assert_geq(connections[j].moved_at_ns - moved_at_ns[j], PLACEMENT_STAY_NS);
        }
    }
}

Test(placement, only_connection_of_a_hot_shard_stays)
{
    start_machine(4, 4);
    connect_clients(1, 2.0);
    run_steps(SECONDS(60));
    cr_expect_eq(count_on(0), 1);
    cr_expect_eq(moves, 0);
}

Test(placement, other_connections_leave_the_one_that_fills_a_shard)
{
    start_machine(4, 4);
    connect_clients(1, 0.75);
    connect_clients(10, 0.02);
    run_steps(SECONDS(10));
    cr_expect_eq(connections[0].shard, 0);
    cr_expect_eq(count_on(1), 10);
}

Test(placement, connections_return_to_one_shard_when_the_load_drops)
{
    start_machine(4, 4);
    connect_clients(60, 0.03);
    run_steps(SECONDS(60));
    cr_expect_geq(count_on(1), 1);
    set_demand(0, 60, 0.001);
    run_steps(SECONDS(120));
    cr_expect_eq(count_on(0), 60);
    cr_expect_not(placement_is_awake(&placement, 1));
}

Test(placement, short_calm_merges_no_shards)
{
    unsigned moves_before;

    start_machine(4, 4);
    connect_clients(60, 0.025);
    run_steps(SECONDS(60));
    moves_before = moves;
    for (unsigned i = 0; i < 50; i++) {
        set_demand(0, 60, 0.001);
        run_steps(PLACEMENT_LIGHT_SAMPLES - 1);
        set_demand(0, 60, 0.025);
        run_steps(1);
    }
    cr_expect_eq(moves, moves_before);
}

Test(placement, many_connections_are_merged_in_several_moves)
{
    start_machine(4, 4);
    connect_clients(10, 0.1);
    step();
    connect_clients(3000, 0.00001);
    cr_expect_eq(count_on(1), 3000);
    set_demand(0, 10, 0.0);
    run_steps(SECONDS(60));
    cr_expect_eq(count_on(0), 3010);
    cr_expect_geq(moves, 3);
}

Test(placement, shard_without_connections_sleeps_again)
{
    start_machine(4, 4);
    connect_clients(8, 0.1);
    step();
    connect_clients(1, 0.1);
    run_steps(SECONDS(3));
    cr_expect(placement_is_awake(&placement, 1));
    disconnect_all();
    run_steps(SECONDS(3));
    cr_expect_not(placement_is_awake(&placement, 1));
    cr_expect(placement_is_awake(&placement, 0));
}

Test(placement, single_shard_never_moves_connections)
{
    start_machine(4, 1);
    connect_clients(100, 0.1);
    run_steps(SECONDS(60));
    connect_clients(100, 0.1);
    cr_expect_eq(count_on(0), 200);
    cr_expect_eq(moves, 0);
}

Test(placement, fixed_number_of_shards_is_used_from_the_start)
{
    start_machine(1, 3);
    placement_init(&placement, 3, PLACEMENT_SPREAD);
    connect_clients(30, 0.0);
    for (unsigned i = 0; i < 3; i++)
        cr_expect_eq(count_on(i), 10);
    run_steps(SECONDS(60));
    cr_expect_eq(moves, 0, "shards are not merged");
}

/* --- placement_pick() -------------------------------------------------------------------------- */

static struct placement_candidate candidates[CONNECTIONS_MAX];

/* True if the candidate with this number was picked. placement_pick() may have reordered them. */
static bool is_picked(uintptr_t number, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if ((uintptr_t)candidates[i].connection == number)
            return candidates[i].goes;
    }
    cr_assert(false, "candidate %zu got lost", (size_t)number);
    return false;
}

static void add_candidate(uintptr_t number, double work, uint64_t group)
{
    candidates[number] =
        (struct placement_candidate){.connection = (void *)number, .work = work, .group = group};
}

Test(placement, picks_about_the_requested_share)
{
    for (uintptr_t i = 0; i < 100; i++)
        add_candidate(i, 1.0, 0);
    cr_expect_eq(placement_pick(candidates, 100, 0.25, now_ns), 25);
}

Test(placement, picks_the_heaviest_connections_that_fit)
{
    add_candidate(0, 1, 0);
    add_candidate(1, 60, 0);
    add_candidate(2, 30, 0);
    add_candidate(3, 9, 0);
    cr_expect_eq(placement_pick(candidates, 4, 0.4, now_ns), 3);
    cr_expect_not(is_picked(1, 4));
    cr_expect(is_picked(2, 4));
    cr_expect(is_picked(3, 4));
}

Test(placement, picks_one_of_two_equal_connections)
{
    add_candidate(0, 1, 0);
    add_candidate(1, 1, 0);
    cr_expect_eq(placement_pick(candidates, 2, 0.4, now_ns), 1);
}

Test(placement, picks_whole_groups)
{
    for (uintptr_t i = 0; i < 16; i++)
        add_candidate(i, 1.0, 1 + i % 8); /* eight publishers, each with its subscriber */
    cr_expect_eq(placement_pick(candidates, 16, 0.5, now_ns), 8);
    for (uintptr_t i = 0; i < 8; i++)
        cr_expect_eq(is_picked(i, 16), is_picked(i + 8, 16));
}

Test(placement, splits_a_large_group)
{
    for (uintptr_t i = 0; i < 100; i++)
        add_candidate(i, 1.0, 7);
    cr_expect_eq(placement_pick(candidates, 100, 0.5, now_ns), 50);
}

Test(placement, keeps_a_group_with_a_recently_moved_member)
{
    now_ns = 100 * CLOCK_NS_PER_SEC;
    for (uintptr_t i = 0; i < 8; i++)
        add_candidate(i, 1.0, 1 + i / 2);
    candidates[0].moved_at_ns = now_ns - 1;
    cr_expect_eq(placement_pick(candidates, 8, 0.5, now_ns), 4);
    cr_expect_not(is_picked(0, 8));
    cr_expect_not(is_picked(1, 8));
}

Test(placement, leaves_idle_connections_unless_all_must_move)
{
    add_candidate(0, 1, 0);
    add_candidate(1, 1, 0);
    add_candidate(2, 0, 0);
    cr_expect_eq(placement_pick(candidates, 3, 0.5, now_ns), 1);
    cr_expect_not(is_picked(2, 3));
    cr_expect_eq(placement_pick(candidates, 3, 1.0, now_ns), 3);
}

Test(placement, picks_nothing_if_at_most_one_connection_works)
{
    cr_expect_eq(placement_pick(candidates, 0, 0.5, now_ns), 0);
    add_candidate(0, 1, 0);
    add_candidate(1, 0, 0);
    cr_expect_eq(placement_pick(candidates, 2, 0.5, now_ns), 0);
}

Test(placement, limits_the_connections_in_one_move)
{
    for (uintptr_t i = 0; i < CONNECTIONS_MAX; i++)
        add_candidate(i, 1.0, 0);
    cr_expect_eq(placement_pick(candidates, CONNECTIONS_MAX, 0.5, now_ns), PLACEMENT_MOVE_MAX);
    cr_expect_eq(placement_pick(candidates, CONNECTIONS_MAX, 1.0, now_ns), PLACEMENT_MOVE_MAX);
}

/* --- a changed number of CPUs --- */

Test(placement, shards_above_the_limit_give_all_their_connections_away)
{
    start_machine(8, 8);
    connect_clients(160, 0.045); /* 7.2 CPUs in all */
    run_steps(SECONDS(60));
    cr_expect_gt(count_on(7), 0);
    cr_expect(placement_limit(&placement, 2));
    cr_expect_not(placement_limit(&placement, 2), "nothing changed");
    cpus = 2;
    run_steps(SECONDS(60));
    cr_expect_eq(count_on(0) + count_on(1), 160);
    connect_clients(40, 0.045);
    cr_expect_eq(count_on(0) + count_on(1), 200);
}

Test(placement, load_spreads_when_the_limit_is_raised)
{
    start_machine(1, 4);
    placement_limit(&placement, 1);
    connect_clients(80, 0.045); /* 3.6 CPUs */
    run_steps(SECONDS(60));
    cr_expect_eq(count_on(0), 80);
    cpus = 4;
    cr_expect(placement_limit(&placement, 16));
    run_steps(SECONDS(60));
    for (unsigned i = 0; i < shards; i++)
        cr_expect_gt(count_on(i), 0, "shard %u", i);
}
