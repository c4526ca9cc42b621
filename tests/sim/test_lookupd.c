#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/split.h"
#include "tests/sim/sim.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* Starts nodes that know only lookup daemons: by default three nodes and one daemon. */
static struct sim *start_sim(struct sim_options options)
{
    if (options.nodes == 0)
        options.nodes = 3;
    if (options.lookupds == 0)
        options.lookupds = 1;
    if (options.seed == 0)
        options.seed = 42;
    options.joining = JOIN_LOOKUPD;
    return sim_new(&options);
}

static void start_all(struct sim *sim)
{
    for (unsigned i = 0; i < sim->host_count; i++)
        sim_host_start(sim->hosts[i]);
}

static void expect_mesh_within(struct sim *sim, double seconds)
{
    cr_expect(sim_run_until(sim, sim_mesh_is_full, seconds) >= 0, "after %.1f s: %s", seconds,
              sim_mesh_flaw(sim));
}

static void expect_known_within(struct sim *sim, double seconds)
{
    cr_expect(sim_run_until(sim, sim_all_is_known, seconds) >= 0, "after %.1f s: %s", seconds,
              sim_knowledge_flaw(sim));
}

static struct sim *start_known_sim(struct sim_options options)
{
    struct sim *sim = start_sim(options);

    expect_known_within(sim, 5);
    return sim;
}

static struct sim_host *daemon_host(struct sim *sim, unsigned number)
{
    return &sim_lookupd(sim, number)->host;
}

/* Daemon <number>'s entry for a node; NULL: there is none. */
static struct member *member_of(struct sim *sim, unsigned number, sim_hosts node)
{
    return registry_find(&sim_lookupd(sim, number)->registry,
                         bytes_of_str(sim_node_of(sim, node)->host.name));
}

/* Why daemon <number> considers a node gone; "": it does not. */
static const char *tombstone_reason(struct sim *sim, unsigned number, const char *name)
{
    const struct registry *registry = &sim_lookupd(sim, number)->registry;

    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next) {
        if (strcmp(t->name, name) == 0)
            return departure_name(t->reason);
    }
    return "";
}

/* --- forming --------------------------------------------------------------------------------------- */

Test(lookupd, nodes_that_know_only_a_lookupd_form_mesh_within_a_second)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct sim *sim = start_sim((struct sim_options){.nodes = 6, .seed = seed});

        expect_mesh_within(sim, 1);
        sim_free(sim);
    }
}

Test(lookupd, returning_node_is_introduced_to_all)
{
    struct sim *sim = start_known_sim((struct sim_options){.nodes = 4});

    sim_node_stop(sim_node_of(sim, NODE_D));
    sim_run_seconds(sim, 60);
    sim_node_move(sim_node_of(sim, NODE_D));
    sim_node_start(sim_node_of(sim, NODE_D));
    expect_mesh_within(sim, 1);
    expect_known_within(sim, 1);
    sim_free(sim);
}

Test(lookupd, simultaneous_start_forms_one_cluster)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        for (int has_made_up_name = 0; has_made_up_name < 2; has_made_up_name++) {
            struct sim *sim = start_sim((struct sim_options){
                .nodes = 10, .lookupds = 3, .seed = seed, .has_made_up_name = has_made_up_name});

            expect_known_within(sim, 10);
            sim_free(sim);
        }
    }
}

Test(lookupd, clusters_that_share_a_lookupd_stay_separate)
{
    struct sim *sim = start_sim((struct sim_options){.nodes = 5, .is_down = true});

    for (unsigned i = 0; i < 5; i++)
        sim->nodes[i].options.cluster_name = (char *)(uintptr_t)(i < 2 ? "east" : "west");
    start_all(sim);
    sim_subscribe(sim, NODE_A, "a.>");
    sim_subscribe(sim, NODE_C, "c.>");
    sim_run_seconds(sim, 30);
    cr_expect_eq(sim_node_of(sim, NODE_A)->cluster.registered_count, 1);
    cr_expect_eq(sim_node_of(sim, NODE_C)->cluster.registered_count, 2);
    cr_expect_eq(sim_network_count(sim, 0, 2), 0);
    cr_expect_eq(sim_node_of(sim, NODE_A)->cluster.dial_targets.count, 2, "the daemon, and B");
    cr_expect(sim_lookupds_know_all(sim), "%s", sim_lookupds_flaw(sim));
    cr_expect_str_eq(member_cluster(member_of(sim, 1, NODE_B)), "east");
    cr_expect_str_eq(member_cluster(member_of(sim, 1, NODE_C)), "west");
    sim_free(sim);
}

Test(lookupd, learns_ignored_subjects_when_there_is_memory_again)
{
    struct sim *sim = start_sim((struct sim_options){.is_down = true});
    struct sim_lookupd *lookupd = sim_lookupd(sim, 1);
    char subject[32];

    lookupd->options.max_subject_bytes = 10000;
    start_all(sim);
    expect_mesh_within(sim, 5);
    for (unsigned i = 0; i < 200; i++) {
        snprintf(subject, sizeof subject, "orders.%u", i);
        sim_subscribe(sim, i % 2 == 0 ? NODE_A : NODE_B, subject);
    }
    sim_run_seconds(sim, 60);
    cr_expect_not(sim_lookupds_know_all(sim));
    cr_expect_eq(lookupd->registry.member_count, 3);
    lookupd->options.max_subject_bytes = 100000;
    expect_known_within(sim, 20);
    sim_run_seconds(sim, 20);
    cr_expect_eq(member_of(sim, 1, NODE_A)->ignored.since_wall_ns, 0);
    sim_free(sim);
}

Test(lookupd, nodes_without_cluster_name_use_that_of_the_lookupd)
{
    struct sim *sim = start_sim((struct sim_options){.has_made_up_name = true, .is_down = true});

    sim_lookupd(sim, 1)->options.cluster = "shop";
    start_all(sim);
    expect_mesh_within(sim, 5);
    expect_known_within(sim, 5);
    for (unsigned i = 0; i < 3; i++)
        cr_expect_str_eq(sim->nodes[i].cluster.name, "shop");
    sim_free(sim);
}

/* --- subjects, services, nodes --------------------------------------------------------------------- */

Test(lookupd, lookupd_follows_subscribe_and_unsubscribe)
{
    struct sim *sim = start_known_sim((struct sim_options){.lookupds = 2});
    struct member *member = member_of(sim, 2, NODE_A);

    sim_subscribe(sim, NODE_A, "orders.*");
    sim_subscribe_queue(sim, NODE_A, "jobs", "workers");
    sim_subscribe_queue(sim, NODE_B, "jobs", "workers");
    expect_known_within(sim, 0.1);
    cr_expect_eq(member_subject_count(member), 2);
    sim_unsubscribe(sim, NODE_A, "orders.*");
    expect_known_within(sim, 0.1);
    cr_expect_eq(member_subject_count(member), 1);
    sim_client_leave(sim_client_of(sim, NODE_A));
    expect_known_within(sim, 0.1);
    cr_expect_eq(member_subject_count(member), 0);
    sim_free(sim);
}

static unsigned count_instances(struct sim *sim, const char *service);

Test(lookupd, service_is_listed_while_its_client_is_connected)
{
    struct sim *sim = start_known_sim((struct sim_options){0});

    sim_subscribe(sim, NODE_A, "$SRV.PING.orders.1");
    sim_subscribe(sim, NODE_B, "$SRV.PING.orders.2");
    expect_known_within(sim, 0.1);
    cr_expect_eq(count_instances(sim, "orders"), 2);
    sim_client_leave(sim_client_of(sim, NODE_B));
    expect_known_within(sim, 0.1);
    cr_expect_eq(count_instances(sim, "orders"), 1);
    sim_node_crash(sim_node_of(sim, NODE_A));
    sim_run_seconds(sim, 10);
    cr_expect_eq(count_instances(sim, "orders"), 0, "a crashed node times out");
    sim_free(sim);
}

struct service_tally {
    const char *name;
    unsigned count;
};

static bool count_service(void *arg, struct subject *subject)
{
    struct service_tally *tally = arg;
    struct bytes name;
    struct bytes id;

    if (subjects_service(subject_pattern(subject), &name, &id))
        tally->count += bytes_equal_str(name, tally->name);
    return true;
}

static unsigned count_instances(struct sim *sim, const char *service)
{
    const struct subjects_scope scope = {.account = bytes_of_str("$G")};
    struct service_tally tally = {.name = service};

    subjects_with_prefix(&sim_lookupd(sim, 1)->registry.subjects, &scope, bytes_of_str("$SRV."),
                         count_service, &tally);
    return tally.count;
}

Test(lookupd, tombstone_tells_why_a_node_is_gone)
{
    struct sim *sim = start_known_sim((struct sim_options){.nodes = 5});

    sim_node_begin_lame_duck(sim_node_of(sim, NODE_A));
    sim_run_seconds(sim, 1);
    cr_expect_eq(member_state(&sim_lookupd(sim, 1)->registry, member_of(sim, 1, NODE_A)),
                 MEMBER_DRAINING);
    cr_expect_str_eq(tombstone_reason(sim, 1, "n1"), "", "it is still there");
    sim_node_stop(sim_node_of(sim, NODE_A));
    sim_node_leave(sim_node_of(sim, NODE_B));
    sim_node_stop(sim_node_of(sim, NODE_C));
    sim_node_crash(sim_node_of(sim, NODE_D));
    sim_run_seconds(sim, 10);
    cr_expect_str_eq(tombstone_reason(sim, 1, "n1"), "left", "as a lame duck");
    cr_expect_str_eq(tombstone_reason(sim, 1, "n2"), "left", "it announced its shutdown");
    cr_expect_str_eq(tombstone_reason(sim, 1, "n3"), "closed");
    cr_expect_str_eq(tombstone_reason(sim, 1, "n4"), "silent");
    cr_expect_str_eq(tombstone_reason(sim, 1, "n5"), "");
    expect_known_within(sim, 1);
    sim_run_seconds(sim, 61);
    cr_expect_eq(sim_lookupd(sim, 1)->registry.tombstones.count, 2, "lost nodes stay");
    sim_free(sim);
}

Test(lookupd, drain_request_reaches_all_lookupds_and_nodes)
{
    struct sim *sim = start_known_sim((struct sim_options){.lookupds = 2});
    struct sim_lookupd *first = sim_lookupd(sim, 1);

    sim_client_of(sim, NODE_A); /* this client gets the updated INFO */
    sim_lookupd_begin(first);
    registry_drain(&first->registry, member_of(sim, 1, NODE_B));
    sim_lookupd_end(first);
    sim_run_seconds(sim, 0.1);
    cr_expect(broker_is_leaving(&sim_node_of(sim, NODE_B)->broker));
    cr_expect(sim_all_is_known(sim), "%s", sim_knowledge_flaw(sim));
    sim_lookupd_begin(first);
    registry_undrain(&first->registry, member_of(sim, 1, NODE_B));
    sim_lookupd_end(first);
    sim_run_seconds(sim, 0.1);
    cr_expect_not(broker_is_leaving(&sim_node_of(sim, NODE_B)->broker));
    cr_expect(sim_all_is_known(sim), "%s", sim_knowledge_flaw(sim));
    sim_free(sim);
}

Test(lookupd, restarted_node_replaces_its_old_entry)
{
    struct sim *sim = start_known_sim((struct sim_options){.lookupds = 2});

    sim_subscribe(sim, NODE_B, "old");
    sim_run_seconds(sim, 1);
    sim_node_crash(sim_node_of(sim, NODE_B));
    sim_node_move(sim_node_of(sim, NODE_B));
    sim_run_seconds(sim, 1); /* the others have not noticed yet */
    sim_node_start(sim_node_of(sim, NODE_B));
    expect_known_within(sim, 5);
    sim_free(sim);
}

Test(lookupd, lookupd_knows_load_of_nodes)
{
    struct sim *sim = start_known_sim((struct sim_options){0});

    sim_subscribe(sim, NODE_A, "a");
    sim_subscribe(sim, NODE_A, "b");
    sim_run_seconds(sim, 6);
    cr_expect_eq(member_of(sim, 1, NODE_A)->load.connections, 1);
    cr_expect_eq(member_of(sim, 1, NODE_A)->load.subscriptions, 2);
    cr_expect_eq(member_of(sim, 1, NODE_B)->load.connections, 0);
    cr_expect_gt(member_of(sim, 1, NODE_B)->load.at_wall_ns, 0);
    sim_free(sim);
}

/* --- faults of lookup daemons ---------------------------------------------------------------------- */

static void restart_lookupd_after(struct sim *sim, double seconds, bool moves)
{
    sim_host_crash(daemon_host(sim, 1));
    sim_run_seconds(sim, seconds);
    if (moves)
        sim_host_move(daemon_host(sim, 1));
    sim_host_start(daemon_host(sim, 1));
}

Test(lookupd, restarted_lookupd_relearns_all_within_two_seconds)
{
    const double absences[] = {0.01, 0.5, 5, 60, 3600};

    for (size_t i = 0; i < sizeof absences / sizeof absences[0]; i++) {
        struct sim *sim = start_known_sim((struct sim_options){.nodes = 5, .seed = i + 1});

        sim_subscribe(sim, NODE_A, "orders.*");
        sim_subscribe_queue(sim, NODE_B, "jobs", "workers");
        sim_run_seconds(sim, 1);
        restart_lookupd_after(sim, absences[i], false);
        expect_known_within(sim, 2);
        sim_free(sim);
    }
}

Test(lookupd, nodes_find_lookupd_at_its_new_address)
{
    struct sim *sim = start_known_sim((struct sim_options){0});

    restart_lookupd_after(sim, 30, true);
    expect_known_within(sim, 15);
    sim_free(sim);
}

Test(lookupd, cluster_works_without_any_lookupd)
{
    struct sim *sim = start_known_sim((struct sim_options){.lookupds = 2});

    sim_subscribe(sim, NODE_A, "before");
    sim_run_seconds(sim, 1);
    sim_host_crash(daemon_host(sim, 1));
    sim_host_stop(daemon_host(sim, 2));
    sim_run_seconds(sim, 600);
    sim_subscribe(sim, NODE_B, "meanwhile");
    expect_known_within(sim, 1);
    sim_publish(sim, NODE_C, "before", "1");
    sim_publish(sim, NODE_C, "meanwhile", "2");
    sim_run_seconds(sim, 1);
    cr_expect_str_eq(sim_delivered(sim, NODE_A), "before 1");
    cr_expect_str_eq(sim_delivered(sim, NODE_B), "meanwhile 2");
    sim_host_start(daemon_host(sim, 1));
    sim_host_start(daemon_host(sim, 2));
    expect_known_within(sim, 2);
    sim_free(sim);
}

Test(lookupd, partitioned_lookupd_keeps_reachable_nodes)
{
    struct sim *sim = start_known_sim((struct sim_options){.nodes = 4, .lookupds = 2});

    sim_partition(sim, sim_lookupd_bit(sim, 1), NODE_A | NODE_B);
    sim_run_seconds(sim, 11);
    cr_expect_null(member_of(sim, 1, NODE_A));
    cr_expect_null(member_of(sim, 1, NODE_B));
    cr_expect_not_null(member_of(sim, 1, NODE_C));
    cr_expect_not_null(member_of(sim, 1, NODE_D));
    cr_expect_str_eq(tombstone_reason(sim, 1, "n1"), "silent");
    cr_expect(sim_lookupd_flaw(sim_lookupd(sim, 2)) == NULL, "%s",
              sim_lookupd_flaw(sim_lookupd(sim, 2)));
    cr_expect(sim_mesh_is_full(sim), "%s", sim_mesh_flaw(sim));
    sim_heal(sim);
    expect_known_within(sim, 5);
    sim_free(sim);
}

Test(lookupd, lookupd_reintroduces_nodes_after_partition)
{
    struct sim *sim = start_known_sim((struct sim_options){.nodes = 4});

    sim_partition(sim, NODE_A | NODE_B, NODE_C | NODE_D);
    sim_run_seconds(sim, 300); /* longer than nodes remember unreachable addresses */
    cr_expect_eq(sim_node_of(sim, NODE_A)->cluster.registered_count, 1);
    sim_heal(sim);
    expect_known_within(sim, 20);
    sim_free(sim);
}

/* The nodes still reach the daemon, but not each other. */
Test(lookupd, lookupd_notices_a_split_within_half_a_minute)
{
    struct sim *sim = start_known_sim((struct sim_options){.nodes = 4});
    struct registry *registry = &sim_lookupd(sim, 1)->registry;

    sim_run_seconds(sim, 20);
    cr_expect_not(split_find(registry));
    sim_partition(sim, NODE_A, NODE_B | NODE_C | NODE_D);
    sim_run_seconds(sim, 30);
    cr_expect(split_find(registry));
    cr_expect_neq(member_of(sim, 1, NODE_A)->part, member_of(sim, 1, NODE_B)->part);
    cr_expect_eq(member_of(sim, 1, NODE_B)->part, member_of(sim, 1, NODE_D)->part);
    sim_heal(sim);
    sim_run_seconds(sim, 30);
    cr_expect_not(split_find(registry));
    sim_free(sim);
}

Test(lookupd, resumed_lookupd_keeps_its_nodes)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct sim *sim = start_known_sim((struct sim_options){.seed = seed});
        uint64_t joined = sim_lookupd(sim, 1)->registry.counts.joined;

        sim_run_seconds(sim, (double)seed / 3);
        sim_host_pause(daemon_host(sim, 1));
        sim_run_seconds(sim, 5);
        sim_host_resume(daemon_host(sim, 1));
        sim_run_seconds(sim, 20);
        cr_expect_eq(sim_lookupd(sim, 1)->registry.counts.joined, joined, "seed %u",
                     (unsigned)seed);
        cr_expect(sim_all_is_known(sim), "%s", sim_knowledge_flaw(sim));
        sim_free(sim);
    }
}

Test(lookupd, nodes_reconnect_after_long_pause_of_lookupd)
{
    struct sim *sim = start_known_sim((struct sim_options){0});

    sim_host_pause(daemon_host(sim, 1));
    sim_run_seconds(sim, 60);
    sim_subscribe(sim, NODE_A, "meanwhile");
    sim_host_resume(daemon_host(sim, 1));
    expect_known_within(sim, 5);
    sim_free(sim);
}

/* Each daemon introduces only the nodes that it knows, and only the first node knows both. */
Test(lookupd, nodes_with_different_lookupds_become_one_cluster)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct sim *sim = start_sim(
            (struct sim_options){.nodes = 12, .lookupds = 2, .seed = seed, .is_down = true});

        for (unsigned i = 0; i < sim->node_count; i++) {
            struct seed_list *list = &sim->nodes[i].options.lookupds;

            list->count = i == 0 ? 2 : 1;
            for (unsigned k = 0; k < 2; k++)
                list->items[k] = (struct seed_url){.host = sim->lookupds[(i + k) % 2].host.name,
                                                   .port = SIM_LOOKUPD_PORT};
        }
        start_all(sim);
        expect_mesh_within(sim, 15);
        sim_free(sim);
    }
}

/* Each node knows another one, besides the lookup daemon. */
static bool all_know_a_node(struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        if (sim->nodes[i].cluster.dial_targets.count < 2)
            return false;
    }
    return true;
}

/* Some introductions are still on their way, and are lost. */
Test(lookupd, cluster_forms_although_its_lookupd_crashes)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct sim *sim = start_sim((struct sim_options){
            .nodes = 12, .seed = seed, .latency_ns = 20 * SIM_MS_NS, .is_down = true});

        start_all(sim);
        while (!all_know_a_node(sim))
            sim_run(sim, SIM_MS_NS);
        sim_host_crash(daemon_host(sim, 1));
        expect_mesh_within(sim, 15);
        sim_free(sim);
    }
}
