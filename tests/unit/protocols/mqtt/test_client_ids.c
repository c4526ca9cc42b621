/* CLAIM, and owners that move or leave. integration/mqtt/client_ids has the devices. */
#include "node/protocols/mqtt/client_ids.h"

#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define KEY "d286f659494433bfd39d445d33030e92" /* of the id "car" in $G */
#define FUTURE "900000000000000000"

static struct owner {
    struct client *client;
    struct client_id_claim claim;
} owners[3];
static unsigned owner_count;

static struct owner *claim_at(unsigned shard)
{
    struct owner *h = &owners[owner_count++];

    h->client = join(shard);
    cr_assert(client_ids_claim(h->client, &h->claim, bytes_of_str("car"), 0));
    return h;
}

static bool is_taken_over(const struct owner *h)
{
    fixture_carry();
    return h->client->peer.status == STATUS_DUPLICATE_CLIENT_ID;
}

static struct fake_route *with_client_ids(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    n->version = NATTER_VERSION;
    n->more = ",\"client_ids\":true";
    fake_route_introduces_itself(n);
    fake_route_heard(n);
    return n;
}

static void open_cluster(void)
{
    cluster_open(3);
}

TestSuite(client_ids, .init = open_cluster, .fini = fixture_close);

Test(client_ids, only_nodes_with_the_flag_learn_of_a_claim)
{
    struct fake_route *nodes[] = {with_client_ids("b"), natter_dials_in("c"),
                                  fake_route_dials_in("d")};

    for (int i = 0; i < 3; i++)
        fake_route_heard(nodes[i]);
    fake_route_say(nodes[0], "MOD mqtt CLAIM " KEY " " FUTURE "0 7 further words\r\n");
    cr_assert_not(is_taken_over(claim_at(1)));
    cr_assert_str_eq(fake_route_heard(nodes[0]),
                     "MOD mqtt CLAIM " KEY " " FUTURE "1 18171372179126418514\r\n");
    cr_assert_str_empty(fake_route_heard(nodes[1]));
    cr_assert_str_empty(fake_route_heard(nodes[2]));
}

Test(client_ids, older_claim_is_answered_and_server_ids_break_ties)
{
    struct fake_route *b = with_client_ids("b");
    struct fake_route *x = with_client_ids("x");
    struct owner *h;

    fake_route_say(b, "MOD mqtt CLAIM " KEY " " FUTURE "0\r\n");
    h = claim_at(0);
    fake_route_heard(b);
    fake_route_say(b, "MOD mqtt CLAIM " KEY " 5\r\nMOD mqtt CLAIM " KEY " " FUTURE "1\r\n");
    cr_assert_str_eq(fake_route_heard(b), "MOD mqtt CLAIM " KEY " " FUTURE
                                          "1 18171372179126418514\r\nMOD mqtt CLAIM " KEY " " FUTURE
                                          "1 18171372179126418514\r\n");
    cr_assert_not(is_taken_over(h));
    fake_route_say(x, "MOD mqtt CLAIM " KEY " " FUTURE "1\r\n");
    cr_assert(is_taken_over(h));
}

Test(client_ids, owner_that_moves_meanwhile_is_closed)
{
    struct owner *old = claim_at(1);
    struct owner *new = claim_at(0);

    cr_assert(peer_move(&old->client->peer, fixture.shards[2]));
    cr_assert(is_taken_over(old));
    cr_assert_not(is_taken_over(new));
    cr_assert_not(client_ids_release(new->client, &new->claim));
}

Test(client_ids, owner_that_leaves_meanwhile_learns_that_it_was_replaced)
{
    struct owner *old = claim_at(1);
    struct owner *new = claim_at(0);

    cr_assert(client_ids_release(old->client, &old->claim));
    leave(old->client);
    cr_assert_not(is_taken_over(new));
    claim_at(0);
    cr_assert(is_taken_over(new));
}

Test(client_ids, malformed_or_early_line_closes_the_route)
{
    struct owner *h = claim_at(0);
    struct fake_route *nodes[] = {with_client_ids("b"), with_client_ids("c"),
                                  fake_route_connects("d")};

    fake_route_say(nodes[0], "MOD mqtt CLAIM " KEY "\r\n");
    fake_route_say(nodes[1], "MOD mqtt CLAIM 0123456789abcdef0123456789abcdeX 1\r\n");
    fake_route_say(nodes[2], "MOD mqtt CLAIM " KEY " " FUTURE "0\r\n");
    for (int i = 0; i < 3; i++)
        cr_assert(fake_route_is_cut(nodes[i]));
    cr_assert_not(is_taken_over(h));
}
