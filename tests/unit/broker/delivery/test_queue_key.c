/* Queue groups that choose their member by a key. */
#include "lib/base/rendezvous.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define RULE(how) "queue_groups: [ { subject: \"jobs.>\", group: w, " how " } ]\n"
#define BY_TOKEN RULE("key_token: 2")
#define USERS                                                                                      \
    "no_auth_user: any, authorization { users: [ {user: any, password: x}, {user: denied, "        \
    "password: x, permissions: {subscribe: {deny: \"jobs.*.x\"}}} ] }\n"

enum { KEYS = 300, RECEIVERS_MAX = 12, NOBODY = -1 };

/* Members, nodes and leaf nodes. NULL: it has left. */
static struct peer *receivers[RECEIVERS_MAX];
static int receiver_count;

/* The index of each key's receiver. */
struct owners {
    int of[KEYS];
};

static void begin(void)
{
    cluster_open(3);
    configure(BY_TOKEN);
}

TestSuite(queue_key, .init = begin, .fini = fixture_close);

static int add_receiver(struct peer *p)
{
    receivers[receiver_count] = p;
    return receiver_count++;
}

static int add_member(struct client *c)
{
    say(c, "SUB jobs.> w 1\r\n");
    return add_receiver(&c->peer);
}

static void add_members(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        add_member(join(i % 3));
}

static void remove_member(int at)
{
    leave(client_of(receivers[at]));
    receivers[at] = NULL;
}

static struct fake_route *add_node(const char *name, unsigned weight)
{
    struct fake_route *n = natter_dials_in(name);

    fake_route_sayf(n, "RS+ $G jobs.> w %u\r\n", weight);
    add_receiver(&n->route->peer);
    return n;
}

/* Sends <start>, a key, <end> and the key as payload, for all keys at once. No key may arrive twice. */
static struct owners send_keys(struct peer *from, const char *start, const char *end)
{
    char *text = text_room((size_t)KEYS * 100);
    struct owners owners;
    size_t len = 0;

    for (int key = 0; key < KEYS; key++) {
        len += (size_t)snprintf(text + len, 100, "%s%03d%s=%03d\r\n", start, key, end, key);
        owners.of[key] = NOBODY;
    }
    peer_says(from, bytes_of(text, len));
    for (int i = 0; i < receiver_count; i++) {
        struct bytes rest = receivers[i] == NULL ? bytes_of("", 0) : peer_hears(receivers[i]);
        uint64_t key;

        while (rest.len > 0) {
            struct bytes line = bytes_take_until(&rest, '\n');

            if (bytes_skip(&line, "=") && bytes_to_u64(bytes_of(line.data, 3), KEYS - 1, &key)) {
                cr_assert_eq(owners.of[key], NOBODY);
                owners.of[key] = i;
            }
        }
    }
    return owners;
}

static struct owners publish(struct client *from)
{
    return send_keys(&from->peer, "PUB jobs.", ".x 4\r\n");
}

static int share(struct owners owners, int receiver)
{
    int count = 0;

    for (int key = 0; key < KEYS; key++)
        count += owners.of[key] == receiver;
    return count;
}

static int moved(struct owners before, struct owners after)
{
    int count = 0;

    for (int key = 0; key < KEYS; key++)
        count += before.of[key] != after.of[key];
    return count;
}

/* --- one node --------------------------------------------------------------------------------- */

Test(queue_key, key_reaches_one_member_from_every_shard_and_subject_and_after_a_move)
{
    struct owners owners;

    add_members(6);
    owners = publish(join(0));
    for (int i = 0; i < 6; i++)
        cr_expect_gt(share(owners, i), KEYS / 12);
    cr_expect_eq(share(owners, NOBODY), 0);
    cr_expect_eq(moved(owners, publish(join(1))), 0);
    cr_expect_eq(moved(owners, send_keys(&join(2)->peer, "PUB jobs.", " 4\r\n")), 0);
    cr_assert(peer_move(receivers[0], fixture.shards[2]));
    cr_assert(peer_move(receivers[4], fixture.shards[0]));
    cr_expect_eq(moved(owners, publish(join(0))), 0);
}

Test(queue_key, subjects_with_the_same_receivers_keep_their_own_keys)
{
    struct client *publisher = join(0);

    add_member(join(0));
    add_member(join(0));
    configure("queue_groups: { subject: \"jobs.*.x\", group: w, key_token: 2 }");
    cr_expect_eq(moved(publish(join(1)), publish(publisher)), 0);
    cr_expect_eq(
        moved(publish(join(1)),
              send_keys(&publisher->peer, "PUB jobs.other 0\r\n\r\nPUB jobs.", ".x 4\r\n")),
        0);
}

Test(queue_key, only_the_keys_of_a_member_move_when_it_comes_or_goes)
{
    struct owners before, after;

    add_members(5);
    before = publish(join(0));
    add_member(join(1));
    after = publish(join(0));
    cr_expect_eq(moved(before, after), share(after, 5));
    cr_expect_lt(moved(before, after), KEYS / 4);
    remove_member(2);
    cr_expect_eq(moved(after, publish(join(0))), share(after, 2));
}

Test(queue_key, header_divides_one_batch_and_messages_without_it_are_spread)
{
    struct owners owners;

    configure(RULE("key_header: Id"));
    add_members(3);
    owners =
        send_keys(&join(0)->peer, "HPUB jobs.a 30 34\r\nNATS/1.0\r\nMy-Id: 1\r\nId:", "\r\n\r\n");
    cr_expect_eq(moved(owners, send_keys(&join(1)->peer,
                                         "HPUB jobs.b 21 25\r\nNATS/1.0\r\nId: ", "\r\n\r\n")),
                 0);
    configure(BY_TOKEN);
    cr_expect_eq(moved(owners, publish(join(2))), 0);
    configure(RULE("key_header: Id"));
    owners = publish(join(0));
    cr_expect_eq(share(owners, NOBODY), 0);
    cr_expect_gt(moved(owners, publish(join(0))), KEYS / 2);
}

Test(queue_key, member_without_echo_or_at_its_maximum_passes_on_only_its_own_keys)
{
    struct client *quiet = join_saying(1, "{\"verbose\":false,\"echo\":false}");
    struct owners owners, own;

    add_member(quiet);
    add_members(3);
    owners = publish(join(0));
    own = publish(quiet);
    cr_expect_eq(share(own, 0) + share(own, NOBODY), 0);
    cr_expect_eq(moved(owners, own), share(owners, 0));
    sayf(quiet, "UNSUB 1 %d\r\n", share(owners, 0) + 5);
    own = publish(join(0));
    cr_expect_eq(share(own, 0), 5);
    cr_expect_eq(share(own, NOBODY), 0);
    cr_expect_eq(moved(owners, own), share(owners, 0) - 5);
}

Test(queue_key, reload_adds_and_removes_a_rule_and_moves_no_key)
{
    struct client *publisher = join(1);
    struct owners owners;

    add_members(3);
    owners = publish(publisher);
    configure("");
    cr_expect_gt(moved(owners, publish(publisher)), KEYS / 2);
    configure(BY_TOKEN);
    cr_expect_eq(moved(owners, publish(publisher)), 0);
}

Test(queue_key, rule_of_the_exporter_applies_to_the_mapped_subject)
{
    struct owners owners;

    configure(
        "accounts { A { users: [ {user: a, password: x} ], exports: [ {stream: \"jobs.>\"} ]\n"
        "mappings { \"old.*.*\": \"jobs.$2.$1\" }\n" BY_TOKEN "}\n"
        "B { users: [ {user: b, password: x} ]\n"
        "imports: [ {stream: {account: A, subject: \"jobs.>\"}} ] } }");
    add_member(join_as(0, "a"));
    add_member(join_as(1, "b"));
    add_member(join_as(2, "b"));
    owners = publish(join_as(0, "a"));
    cr_expect_gt(share(owners, 2), KEYS / 6);
    cr_expect_eq(moved(owners, send_keys(&join_as(1, "a")->peer, "PUB old.y.", " 4\r\n")), 0);
}

Test(queue_key, oldest_connection_is_the_active_member)
{
    configure(RULE("single_active: true"));
    add_member(join(2));
    add_members(5);
    for (int i = 0; i < 3; i++) {
        cr_expect_eq(share(publish(join((unsigned)i)), i), KEYS);
        remove_member(i);
    }
}

/* --- other nodes ------------------------------------------------------------------------------ */

/* The choice of any node, if this one is "m". */
static char expected_node(int key, const char *names, const uint32_t *weights)
{
    uint64_t digest = bytes_digest(bytes_of_str(text_of("%03d", key)), 0);
    double best = 0;
    char node = 0;

    for (size_t i = 0; names[i] != '\0'; i++) {
        uint64_t id = bytes_digest(bytes_of_str(text_of("id-%c", names[i])), 0);
        double score = rendezvous_weighted_score(digest, id, weights[i]);

        if (score > best) {
            best = score;
            node = names[i];
        }
    }
    return node;
}

Test(queue_key, node_is_chosen_by_its_announced_weight_whatever_the_affinity)
{
    struct owners owners, routed;
    struct fake_route *b, *c;

    fixture.options.queue_affinity = AFFINITY_NODE;
    configure(USERS BY_TOKEN);
    b = add_node("b", 1);
    fake_route_say(b, "RS+ $G jobs.*.x w 3\r\nRS+ $G jobs.*.y w 9\r\n");
    c = natter_dials_in("c");
    c->route->is_near = !b->route->is_near;
    fake_route_say(c, "RS+ $G jobs.> w 1\r\n");
    add_receiver(&c->route->peer);
    add_member(join_as(1, "denied"));
    add_members(2);
    owners = publish(join(1));
    routed = send_keys(&b->route->peer, "RMSG $G jobs.", ".x | w 4\r\n");
    for (int key = 0; key < KEYS; key++) {
        cr_assert_eq("bc-mm"[owners.of[key]], expected_node(key, "bcm", (uint32_t[]){4, 1, 3}));
        cr_assert(owners.of[key] < 2 || routed.of[key] == owners.of[key]);
    }
    cr_expect(share(owners, 0) > KEYS * 4 / 10 && share(owners, 0) < KEYS * 6 / 10);
}

Test(queue_key, new_member_in_a_cluster_moves_less_than_twice_its_share)
{
    struct owners before, after;

    add_node("b", 3);
    add_node("c", 3);
    add_members(3);
    before = publish(join(0));
    add_member(join(1));
    after = publish(join(0));
    cr_expect_gt(share(after, 5), KEYS / 20);
    cr_expect_lt(moved(before, after), 2 * KEYS / 10);
    for (int key = 0; key < KEYS; key++)
        cr_assert(before.of[key] == after.of[key] || after.of[key] >= 2);
}

Test(queue_key, rerouted_message_goes_where_its_key_goes_from_now_on)
{
    struct fake_route *b = add_node("b", 2);
    struct owners owners;

    add_node("c", 1);
    add_node("d", 3);
    owners = publish(join(0));
    cr_expect_eq(moved(owners, send_keys(&b->route->peer, "RMSG $G jobs.", ".x | w 4\r\n")), 0);
    cr_expect_eq(moved(owners, send_keys(&b->route->peer, "RMSG $G jobs.", ".x | w w 4\r\n")), 0);
    configure(USERS BY_TOKEN);
    add_member(join_as(1, "denied"));
    cr_expect_eq(moved(owners, publish(join(0))), 0);
    cr_expect_eq(moved(owners, send_keys(&b->route->peer, "RMSG $G jobs.", ".x | w 4\r\n")), 0);
}

Test(queue_key, rerouting_by_key_is_counted_so_that_it_ends)
{
    struct fake_route *b = add_node("b", 1);

    fake_route_say(b, "RMSG $G jobs.a | w w w 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G jobs.a | w w w w 0\r\n\r\n");
}

Test(queue_key, further_members_of_nodes_do_not_change_the_active_one)
{
    struct fake_route *nodes[] = {add_node("b", 1), add_node("c", 1)};
    struct owners owners;

    configure(RULE("single_active: true"));
    add_members(1);
    owners = publish(join(0));
    cr_assert_eq(share(owners, owners.of[0]), KEYS);
    for (int i = 0; i < 2; i++) {
        fake_route_say(nodes[i], "RS+ $G jobs.> w 1000\r\n");
        add_members(2);
        cr_expect_eq(moved(owners, publish(join(1))), 0);
    }
}

/* --- leaf nodes ------------------------------------------------------------------------------- */

Test(queue_key, hub_keeps_a_key_at_one_leaf_node_until_it_has_members_itself)
{
    struct fake_route *b = natter_dials_in("b");
    struct leaf *leafs[3];
    struct owners owners;

    fake_leafs_begin();
    for (int i = 0; i < 3; i++) {
        leafs[i] = fake_leaf_joins(text_of("edge%d", i));
        fake_leaf_say(leafs[i], "LS+ jobs.> w 2\r\n");
        add_receiver(&leafs[i]->peer);
    }
    owners = publish(join(0));
    for (int i = 0; i < 3; i++)
        cr_expect_gt(share(owners, i), KEYS / 6);
    cr_expect_eq(moved(owners, publish(join(2))), 0);
    cr_expect_eq(moved(owners, send_keys(&b->route->peer, "RMSG $G jobs.", ".x | w 4\r\n")), 0);
    cr_expect_eq(moved(owners, send_keys(&leafs[0]->peer, "LMSG jobs.", ".x | w 4\r\n")),
                 share(owners, 0));
    add_member(join(1));
    cr_expect_eq(share(publish(join(0)), 3), KEYS);
}

/* --- many subjects in one batch --- */

Test(queue_key, new_keys_share_a_plan_and_keep_their_members)
{
    struct client *feed = join(0);
    struct plan_cache *cache = &fixture.shards[0]->delivery->plans;
    const char *alone[6];
    const char *all = "";

    /* The first rule covers only some subjects of the pattern. */
    configure("queue_groups: [ { subject: \"jobs.*.b\", group: w, key_token: 3 }, "
              "{ subject: \"jobs.>\", group: w, key_token: 2 } ]\n");
    add_members(6);
    for (unsigned key = 0; key < 100; key++) {
        const char *message = text_of("PUB jobs.%u.%c 0\r\n\r\n", key, key < 90 ? 'a' : 'b');

        say(feed, message);
        all = text_of("%s%s", all, message);
    }
    for (int i = 0; i < 6; i++)
        alone[i] = heard(client_of(receivers[i]));
    plan_cache_clear(cache);
    cache->built = 0;
    say(feed, all);
    for (int i = 0; i < 6; i++)
        cr_expect_str_eq(heard(client_of(receivers[i])), alone[i]);
    cr_expect_eq(cache->built, 2);
}
