#include "node/broker/cluster/cluster_name.h"

#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* The name of the cluster: configured, or generated and then agreed upon. */

static void with_configured_name(void)
{
    cluster_open(1);
}

/* Generated names are compared. Ours is "MADE-UP" here. */
static void with_generated_name(void)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    fixture.options.cluster_name = (char *)(uintptr_t)"";
    cluster_begin();
    snprintf(test_cluster.name, sizeof test_cluster.name, "MADE-UP");
}

TestSuite(cluster_name, .init = with_configured_name, .fini = fixture_close);
TestSuite(generated_cluster_name, .init = with_generated_name, .fini = fixture_close);

static struct fake_route *connect_from_cluster(const char *name, const char *cluster,
                                               bool is_generated)
{
    struct fake_route *n = fake_route_connects(name);

    fake_route_heard(n);
    n->cluster = cluster;
    if (is_generated)
        n->connect = n->more = ",\"cluster_dynamic\":true";
    fake_route_introduces_itself(n);
    return n;
}

static struct fake_route *send_info_of_cluster(const char *name, const char *cluster)
{
    struct fake_route *n = fake_route_connects(name);

    fake_route_say(n, connect_of(n));
    n->cluster = cluster;
    fake_route_heard(n);
    fake_route_say(n, info_of(n));
    return n;
}

/* --- configured names ------------------------------------------------------------------------- */

Test(cluster_name, nodes_with_the_same_name_connect)
{
    cr_expect(connect_from_cluster("b", "east", false)->route->link.is_registered);
}

Test(cluster_name, other_name_in_connect_is_rejected)
{
    struct fake_route *b = connect_from_cluster("b", "west", false);

    cr_expect_eq(fake_route_status(b), STATUS_WRONG_CLUSTER);
    cr_expect_str_eq(
        fake_route_heard(b),
        "-ERR 'Rejecting connection, cluster name \"west\" does not match \"east\"'\r\n");
}

Test(cluster_name, other_name_in_info_is_rejected)
{
    cr_expect_eq(fake_route_status(send_info_of_cluster("b", "west")), STATUS_WRONG_CLUSTER);
}

Test(cluster_name, connect_without_a_name_is_accepted)
{
    struct fake_route *b = fake_route_connects("b");

    fake_route_say(b, "CONNECT {\"verbose\":false,\"name\":\"id-b\"}\r\n");
    fake_route_say(b, info_of(b));
    cr_expect(b->route->link.is_registered);
}

Test(cluster_name, configured_name_wins_over_generated_one)
{
    struct fake_route *b = connect_from_cluster("b", "zzz", true);

    cr_expect_eq(fake_route_status(b), STATUS_OK, "it will adopt ours");
    cr_expect_str_eq(test_cluster.name, "east");
}

Test(cluster_name, name_of_any_length_is_answered)
{
    struct fake_route *b = connect_from_cluster("b", large('n', 3000), false);

    cr_expect_eq(fake_route_status(b), STATUS_WRONG_CLUSTER);
    cr_expect_eq(count_of(fake_route_heard(b), "-ERR 'Rejecting connection"), 1);
    b = connect_from_cluster("b", large('n', 3000), true);
    cr_expect_eq(fake_route_status(b), STATUS_WRONG_CLUSTER);
}

Test(cluster_name, clients_receive_it_in_info)
{
    struct client *a = join_saying(0, NULL);

    cr_expect_eq(count_of(heard(a), "\"cluster\":\"east\""), 1);
}

/* --- generated names -------------------------------------------------------------------------- */

Test(generated_cluster_name, differs_at_each_start)
{
    char first[CLUSTER_NAME_MAX + 1];

    cr_assert(cluster_name_choose(&test_cluster));
    snprintf(first, sizeof first, "%s", test_cluster.name);
    cr_assert(cluster_name_choose(&test_cluster));
    cr_expect_str_neq(test_cluster.name, first);
    cr_expect_gt(strlen(first), 20);
}

Test(generated_cluster_name, is_sent_as_dynamic)
{
    cr_expect_eq(count_of(fake_route_heard(fake_route_connects("b")), "\"cluster_dynamic\":true"),
                 1);
}

Test(generated_cluster_name, is_replaced_by_a_configured_name)
{
    struct fake_route *b = connect_from_cluster("b", "A", false);

    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_str_eq(test_cluster.name, "A");
    cr_expect_eq(fake_route_status(connect_from_cluster("c", "other", false)), STATUS_WRONG_CLUSTER,
                 "now the name counts as configured");
}

Test(generated_cluster_name, follows_a_cluster_that_is_renamed_node_by_node)
{
    struct fake_route *b = connect_from_cluster("b", "east", false);
    struct fake_route *c = connect_from_cluster("c", "east", false);
    struct fake_route *d = fake_route_connects("d");

    d->more = ",\"cluster_adopted\":true";
    fake_route_introduces_itself(d);
    fake_route_leaves(b);
    cr_expect_eq(fake_route_status(connect_from_cluster("b", "west", false)), STATUS_WRONG_CLUSTER,
                 "c has not been renamed");
    fake_route_leaves(c);
    cr_expect_eq(count_of(fake_route_heard(fake_route_connects("e")), "\"cluster_dynamic\":true"),
                 1);
    cr_expect_eq(fake_route_status(connect_from_cluster("b", "west", false)), STATUS_OK);
    cr_expect_str_eq(test_cluster.name, "west");
    cr_expect_eq(fake_route_status(d), STATUS_OK, "it also adopts the new name");
}

Test(generated_cluster_name, greater_of_two_generated_names_wins)
{
    cr_expect_eq(fake_route_status(connect_from_cluster("b", "NADE-UP", true)), STATUS_OK);
    cr_expect_str_eq(test_cluster.name, "NADE-UP");
    cr_expect_eq(fake_route_status(connect_from_cluster("c", "LADE-UP", true)), STATUS_OK,
                 "it adopts ours");
    cr_expect_str_eq(test_cluster.name, "NADE-UP");
    cr_expect_eq(fake_route_status(connect_from_cluster("d", "given", false)), STATUS_OK);
    cr_expect_str_eq(test_cluster.name, "given", "ours still counted as generated");
}

Test(generated_cluster_name, is_replaced_by_the_name_in_info_on_a_dialled_route)
{
    struct fake_route *b = fake_route_connects("b");
    struct fake_route *c;

    b->cluster = "MADE-UP";
    b->connect = b->more = ",\"cluster_dynamic\":true";
    fake_route_introduces_itself(b);
    fake_route_say(b, gossip_about("c"));
    pass(0.2);
    c = fake_route_is_reached("c");
    c->cluster = "given";
    fake_route_say(c, info_of(c));
    cr_expect_eq(fake_route_status(c), STATUS_OK);
    cr_expect_str_eq(test_cluster.name, "given");
}

/* Otherwise all accounts would lose messages. */
Test(generated_cluster_name, adopting_a_name_keeps_the_other_routes)
{
    struct fake_route *b = connect_from_cluster("b", "MADE-UP", true);
    struct fake_route *c = fake_route_connects("c");

    fake_route_heard(b);
    fake_route_heard(c);
    connect_from_cluster("d", "given", false);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_eq(count_of(fake_route_heard(b), "\"server_id\":\"id-m\""), 1, "it learns the name");
    c->cluster = "MADE-UP";
    c->connect = c->more = ",\"cluster_dynamic\":true";
    fake_route_introduces_itself(c);
    cr_expect_eq(count_of(fake_route_heard(c), "\"cluster\":\"given\""), 1);
    cr_expect_eq(test_cluster.registered_count, 3);
}

Test(generated_cluster_name, follows_another_node_that_adopts_a_name)
{
    struct fake_route *b = connect_from_cluster("b", "MADE-UP", true);
    struct fake_route *c = connect_from_cluster("c", "MADE-UP", true);

    fake_route_heard(c);
    b->cluster = "given";
    b->connect = b->more = "";
    fake_route_say(b, info_of(b));
    cr_expect_str_eq(test_cluster.name, "given");
    cr_expect_eq(count_of(fake_route_heard(c), "\"cluster\":\"given\""), 1);
    c->cluster = "other";
    c->connect = c->more = "";
    fake_route_say(c, info_of(c));
    cr_expect_eq(fake_route_status(c), STATUS_WRONG_CLUSTER, "it went to another cluster");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

Test(generated_cluster_name, new_clients_receive_the_adopted_name)
{
    connect_from_cluster("b", "given", false);
    cr_expect_eq(count_of(heard(join_saying(0, NULL)), "\"cluster\":\"given\""), 1);
}

/* Otherwise anybody could rename the cluster. */
Test(generated_cluster_name, unauthorized_node_does_not_change_it)
{
    fixture.options.cluster_user = (char *)(uintptr_t)"u";
    fixture.options.cluster_password = (char *)(uintptr_t)"secret";
    cr_expect_eq(fake_route_status(connect_from_cluster("b", "given", false)),
                 STATUS_NOT_AUTHORIZED);
    cr_expect_str_eq(test_cluster.name, "MADE-UP");
}

Test(generated_cluster_name, connected_clients_receive_the_adopted_name)
{
    struct client *a = join(0);
    struct fake_route *b = fake_route_connects("b");

    heard(a);
    fake_route_say(b, connect_of(b));
    cr_expect_eq(count_of(heard(a), "\"cluster\":\"east\""), 1);
}
