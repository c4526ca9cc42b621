#include "lib/nats/version.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/session/turn.h"

#include "lib/base/clock.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

/* Registering routes, and duplicate routes. */

#define NATTER NATTER_VERSION

static void one_shard(void)
{
    cluster_open(1);
}

TestSuite(membership, .init = one_shard, .fini = fixture_close);

static uint32_t registered_count(void)
{
    return test_cluster.registered_count;
}

static struct fake_route *connect_with_version(const char *name, const char *version)
{
    struct fake_route *n = fake_route_connects(name);

    n->version = version;
    fake_route_introduces_itself(n);
    return n;
}

/* --- one route for each pair ------------------------------------------------------------------ */

Test(membership, each_node_has_one_route)
{
    fake_route_dials_in("b");
    fake_route_dials_in("c");
    fake_route_dials_in("z");
    cr_expect_eq(registered_count(), 3);
    cr_expect_not_null(cluster_find(&test_cluster, "id-c"));
    cr_expect_null(cluster_find(&test_cluster, "id-d"));
}

Test(membership, closed_node_is_not_found)
{
    fake_route_leaves(fake_route_dials_in("b"));
    cr_expect_eq(registered_count(), 0);
    cr_expect_null(cluster_find(&test_cluster, "id-b"));
}

/* --- this node itself ------------------------------------------------------------------------- */

Test(membership, route_to_itself_is_closed)
{
    struct fake_route *m = fake_route_connects("m");

    fake_route_heard(m);
    m->server_name = "world";
    fake_route_introduces_itself(m);
    cr_expect_eq(fake_route_status(m), STATUS_SELF_ROUTE);
    cr_expect_str_eq(fake_route_heard(m), "", "without a word");
}

static void with_itself_as_a_seed(void)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    name_seed("10.0.0.13", 6222);
    cluster_begin();
}

/* A load balancer may lead to another node next time. */
Test(cluster_seeds, seed_that_leads_to_this_node_is_dialled_again, .init = with_itself_as_a_seed,
     .fini = fixture_close)
{
    struct fake_route *m = fake_route_is_reached("m");

    fake_route_introduces_itself(m);
    cr_expect_eq(fake_route_status(m), STATUS_SELF_ROUTE);
    pass(1);
    cr_expect_str_eq(asked_to_dial(), "", "not at once");
    pass(2);
    cr_expect_eq(fake_route_status(fake_route_answers("b")), STATUS_OK);
}

/* --- seeds ------------------------------------------------------------------------------------ */

static void with_a_seed(void)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    name_seed("10.0.0.2", 6222);
    cluster_begin();
}

TestSuite(cluster_seeds);

Test(cluster_seeds, seed_is_dialled_until_a_node_answers, .init = with_a_seed,
     .fini = fixture_close)
{
    struct fake_route *b;

    for (int i = 0; i < 30; i++) {
        cr_assert_str_eq(asked_to_dial(), "10.0.0.2:6222");
        dial_fails();
        pass(6);
    }
    b = fake_route_answers("b");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    pass(2.5);
    cr_expect_str_eq(asked_to_dial(), "");
}

/* A second attempt would give an overloaded node even more to do. */
Test(cluster_seeds, slow_node_has_time_to_answer, .init = with_a_seed, .fini = fixture_close)
{
    struct fake_route *b = fake_route_is_reached("b");

    pass(1.9);
    cr_expect_eq(test_cluster.admission.state, ADMISSION_TRYING);
    pass(0.2);
    cr_expect_eq(test_cluster.admission.state, ADMISSION_UNREACHABLE, "it counts as silent");
    pass(17);
    cr_expect_str_eq(asked_to_dial(), "");
    fake_route_introduces_itself(b);
    cr_expect_eq(test_cluster.registered_count, 1);
    cr_expect_eq(test_cluster.admission.state, ADMISSION_UNREACHABLE);
}

Test(cluster_seeds, node_that_never_answers_is_dialled_again, .init = with_a_seed,
     .fini = fixture_close)
{
    struct fake_route *b = fake_route_is_reached("b");

    pass(20.2);
    cr_expect_eq(fake_route_status(b), STATUS_AUTH_TIMEOUT);
    pass(1);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.2:6222");
}

Test(cluster_seeds, seed_is_not_dialled_while_its_node_has_a_route, .init = with_a_seed,
     .fini = fixture_close)
{
    struct fake_route *b = fake_route_answers("b");
    struct fake_route *again = fake_route_connects("b");

    fake_route_introduces_itself(again);
    cr_expect_eq(fake_route_status(again), STATUS_DUPLICATE_ROUTE);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_str_eq(asked_to_dial(), "");
}

Test(cluster_seeds, seed_is_dialled_again_when_the_route_closes, .init = with_a_seed,
     .fini = fixture_close)
{
    fake_route_leaves(fake_route_answers("b"));
    pass(0.2);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.2:6222");
}

Test(cluster_seeds, dialled_route_may_be_a_duplicate_of_an_accepted_one, .init = with_a_seed,
     .fini = fixture_close)
{
    struct fake_route *came = fake_route_dials_in("b");
    struct fake_route *b = fake_route_is_reached("b");

    fake_route_say(b, info_of(b));
    cr_expect_eq(fake_route_status(b), STATUS_DUPLICATE_ROUTE);
    fake_route_say(came, "PONG\r\n");
    pass(2.2);
    cr_expect_str_eq(asked_to_dial(), "", "the seed has its route");
    fake_route_leaves(came);
    pass(0.2);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.2:6222");
}

/* This happens with a wrong port in `routes`. */
Test(cluster_seeds, client_and_http_ports_are_rejected, .init = with_a_seed, .fini = fixture_close)
{
    struct fake_route *b = fake_route_is_reached("b");

    b->more = ",\"client_id\":7,\"client_ip\":\"10.0.0.13\"";
    fake_route_introduces_itself(b);
    cr_expect_eq(fake_route_status(b), STATUS_CLIENT_PORT);
    pass(1);
    b = fake_route_is_reached("b");
    fake_route_say(b, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_HTTP_PORT);
    cr_expect_eq(registered_count(), 0);
}

/* Also if it had dialled us: it may not know that we are still here. */
Test(membership, lost_node_that_had_dialled_us_is_dialled)
{
    fake_route_leaves(fake_route_dials_in("b"));
    pass(0.2);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.2:6222");
}

/* Otherwise the work of forming a cluster would grow with the cube of its nodes. */
Test(membership, large_cluster_looks_at_all_routes_once_for_many_changes)
{
    struct fake_route *b = fake_route_dials_in("b");
    uint32_t reviews;

    for (int i = 0; i < CLUSTER_SMALL_MAX; i++)
        fake_route_connects("c");
    reviews = test_cluster.review_count;
    for (int i = 0; i < 300; i++)
        fake_route_connects("d");
    fake_route_leaves(b);
    cr_expect_eq(test_cluster.review_count, reviews);
    pass(0.2);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.2:6222");
    cr_expect_leq(test_cluster.review_count, reviews + 3);
}

/* --- duplicates ------------------------------------------------------------------------------- */

Test(membership, second_route_to_nats_server_is_closed_silently)
{
    const char *names[] = {"b", "z"};

    for (size_t i = 0; i < 2; i++) {
        struct fake_route *first = fake_route_dials_in(names[i]);
        struct fake_route *second = fake_route_connects(names[i]);

        fake_route_heard(second);
        fake_route_introduces_itself(second);
        cr_expect_eq(fake_route_status(second), STATUS_DUPLICATE_ROUTE);
        cr_expect_str_eq(fake_route_heard(second), "");
        cr_expect_eq(fake_route_status(first), STATUS_OK);
    }
    cr_expect_eq(registered_count(), 2);
}

Test(membership, node_with_the_smaller_id_closes_the_second_route)
{
    struct fake_route *first = connect_with_version("z", NATTER);
    struct fake_route *second = connect_with_version("z", NATTER);

    cr_expect_eq(fake_route_status(first), STATUS_OK);
    cr_expect_eq(fake_route_status(second), STATUS_DUPLICATE_ROUTE, "our id is id-m");
}

Test(membership, node_with_the_greater_id_lets_the_other_decide)
{
    struct fake_route *first = connect_with_version("b", NATTER);
    struct fake_route *second = connect_with_version("b", NATTER);

    cr_expect_eq(fake_route_status(first), STATUS_OK);
    cr_expect_eq(fake_route_status(second), STATUS_OK);
    fake_route_say(second, "RS+ $G foo\r\n");
    fake_route_leaves(first);
    fake_route_heard(second);
    say(join(0), "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(second), "RMSG $G foo 2\r\nhi\r\n");
    cr_expect_eq(registered_count(), 1);
    pass(0.5);
    cr_expect_str_eq(asked_to_dial(), "", "it is still there");
}

/* The other node uses the route that it keeps, and is silent on the others. */
Test(membership, route_that_the_other_node_uses_is_kept)
{
    const char *lines[] = {"RS+ $G foo\r\n", "RMSG $G foo 2\r\nhi\r\n"};

    for (size_t i = 0; i < 2; i++) {
        struct fake_route *first = connect_with_version("b", NATTER);
        struct fake_route *second = connect_with_version("b", NATTER);
        struct fake_route *third = connect_with_version("b", NATTER);

        fake_route_say(second, "PING\r\nPONG\r\n");
        cr_expect_eq(registered_count(), 3, "these are sent on every route");
        fake_route_say(second, lines[i]);
        cr_expect_eq(fake_route_status(first), STATUS_DUPLICATE_ROUTE);
        cr_expect_eq(fake_route_status(second), STATUS_OK);
        cr_expect_eq(fake_route_status(third), STATUS_DUPLICATE_ROUTE);
        fake_route_leaves(second);
    }
}

Test(membership, duplicate_route_is_closed_after_a_timeout)
{
    struct fake_route *first = connect_with_version("b", NATTER);
    struct fake_route *second = connect_with_version("b", NATTER);

    for (int i = 0; i < 6; i++) {
        pass(1);
        fake_route_say(first, "PONG\r\n");
        if (!fake_route_is_cut(second))
            fake_route_say(second, "PONG\r\n");
    }
    cr_expect_eq(fake_route_status(first), STATUS_OK);
    cr_expect_eq(fake_route_status(second), STATUS_DUPLICATE_ROUTE);
}

Test(membership, remaining_route_stays_after_the_timeout)
{
    struct fake_route *first = connect_with_version("b", NATTER);
    struct fake_route *second = connect_with_version("b", NATTER);

    fake_route_leaves(first);
    for (int i = 0; i < 12; i++) {
        pass(1);
        fake_route_say(second, "PONG\r\n");
    }
    cr_expect_eq(fake_route_status(second), STATUS_OK);
}

/* --- whether the first route is still alive --------------------------------------------------- */

Test(membership, duplicate_route_reveals_a_dead_first_route)
{
    struct fake_route *dead = fake_route_dials_in("b");

    pass(0.5);
    fake_route_introduces_itself(fake_route_connects("b"));
    cr_expect_str_eq(fake_route_heard(dead), "PING\r\n");
    pass(1.9);
    cr_expect_eq(fake_route_status(dead), STATUS_OK);
    pass(0.2);
    cr_expect_eq(fake_route_status(dead), STATUS_STALE);
    cr_expect_eq(fake_route_status(fake_route_dials_in("b")), STATUS_OK);
    cr_expect_eq(registered_count(), 1);
}

Test(membership, first_route_that_answers_is_kept)
{
    struct fake_route *first = fake_route_dials_in("b");

    pass(0.5);
    fake_route_introduces_itself(fake_route_connects("b"));
    fake_route_introduces_itself(fake_route_connects("b"));
    cr_expect_eq(count_of(fake_route_heard(first), "PING\r\n"), 1);
    pass(1);
    fake_route_say(first, "PONG\r\n");
    pass(2);
    cr_expect_eq(fake_route_status(first), STATUS_OK);
}

static bool always_progresses(struct peer *p)
{
    (void)p;
    return true;
}

/* Its PONG waits behind the messages that it reads. */
Test(membership, busy_route_is_kept_when_a_duplicate_connects)
{
    struct fake_route *busy = fake_route_dials_in("b");
    struct fake_route *same_name = fake_route_connects("c");

    pass(0.5);
    fixture.shards[0]->has_write_progress = always_progresses;
    fake_route_introduces_itself(fake_route_connects("b"));
    pass(2.5);
    same_name->server_name = "b";
    fake_route_introduces_itself(same_name);
    pass(2.5);
    cr_expect_eq(fake_route_status(busy), STATUS_OK);
    cr_expect_eq(registered_count(), 1);
}

/* The whole process was suspended, so no node could be heard. */
Test(membership, suspended_node_does_not_close_its_routes)
{
    struct fake_route *first = fake_route_dials_in("b");

    pass(2.5);
    fake_route_say(first, "PONG\r\n");
    pass(0.2);
    fake_route_introduces_itself(fake_route_connects("b"));
    fixture.now_ns += 20 * CLOCK_NS_PER_SEC;
    pass(0.1);
    cr_expect_eq(fake_route_status(first), STATUS_OK);
    pass(13);
    cr_expect_eq(fake_route_status(first), STATUS_STALE, "but it is kept");
}

/* --- names of nodes --------------------------------------------------------------------------- */

Test(membership, node_with_our_name_is_rejected)
{
    struct fake_route *b = fake_route_connects("b");

    fake_route_heard(b);
    b->server_name = "world";
    fake_route_introduces_itself(b);
    cr_expect_eq(fake_route_status(b), STATUS_DUPLICATE_NAME);
    cr_expect_str_eq(fake_route_heard(b), "");
}

/* The same node may have restarted before its old connection has timed out. */
Test(membership, node_with_a_name_in_use_is_rejected_until_the_other_is_gone)
{
    struct fake_route *old = fake_route_dials_in("b");
    struct fake_route *anew = fake_route_connects("c");

    pass(0.5);
    anew->server_name = "b";
    fake_route_introduces_itself(anew);
    cr_expect_eq(fake_route_status(anew), STATUS_DUPLICATE_NAME);
    cr_expect_eq(count_of(fake_route_heard(old), "PING\r\n"), 1);
    pass(2.1);
    cr_expect_eq(fake_route_status(old), STATUS_STALE);
    anew = fake_route_connects("c");
    anew->server_name = "b";
    fake_route_introduces_itself(anew);
    cr_expect(anew->route->link.is_registered);
}

Test(membership, nodes_without_names_are_told_apart_by_id)
{
    struct fake_route *b = fake_route_connects("b");
    struct fake_route *c = fake_route_connects("c");

    b->server_name = c->server_name = "";
    fake_route_introduces_itself(b);
    fake_route_introduces_itself(c);
    cr_expect_eq(registered_count(), 2);
}

Test(membership, long_server_ids_are_told_apart)
{
    struct fake_route *b = fake_route_connects("b");
    struct fake_route *c = fake_route_connects("c");

    b->id = text_of("%sb", large('x', 500));
    c->id = text_of("%sc", large('x', 500));
    fake_route_introduces_itself(b);
    fake_route_introduces_itself(c);
    cr_expect_eq(registered_count(), 2);
    fake_route_leaves(b);
    cr_expect_eq(fake_route_status(c), STATUS_OK);
}

/* --- reload ----------------------------------------------------------------------------------- */

Test(membership, seeds_added_by_a_reload_are_dialled)
{
    static struct options changed;

    cluster_options(&fixture.options);
    changed = fixture.options;
    name_seed("10.0.0.5", 6222);
    changed.seeds.count = fixture.options.seeds.count;
    turn_set_options(fixture.shards[0], &changed);
    pass(0.1);
    cr_expect_str_eq(asked_to_dial(), "", "the name is resolved first");
    pass(0.1);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.5:6222");
    fake_route_answers("e");
    cr_expect_eq(registered_count(), 1);
}
