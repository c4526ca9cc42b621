#include "lib/base/buffer.h"
#include "lib/base/clock.h"
#include "node/auth/credentials.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* The protocol between leaf nodes and hubs. The node under test is in cluster "east". */

static void one_shard(void)
{
    cluster_open(1);
    fake_leafs_begin();
}

static void two_shards(void)
{
    cluster_open(2);
    fake_leafs_begin();
}

static void no_cluster(void)
{
    fixture_open(2);
    fake_leafs_begin();
}

TestSuite(leaf_session, .init = one_shard, .fini = fixture_close);
TestSuite(leaf_shards, .init = two_shards, .fini = fixture_close);
TestSuite(leaf_alone, .init = no_cluster, .fini = fixture_close);

/* --- the handshake ---------------------------------------------------------------------------- */

Test(leaf_session, leaf_node_learns_its_account_before_the_interest)
{
    struct leaf *leaf = fake_leaf_connects();
    const char *text = fake_leaf_heard(leaf);

    say(join(0), "SUB orders 1\r\nSUB work q 2\r\n");
    cr_expect(count_of(text, "\"info_on_connect\":true,\"leafnode_urls\":[]") == 1, "%s", text);
    cr_expect(count_of(text, "\"cluster\":\"east\"") == 1, "%s", text);
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w-1\",\"cluster\":\"west\",\"headers\":true}\r\n");
    text = fake_leaf_heard(leaf);
    cr_expect(count_of(text, "INFO {") == 1 && text[0] == 'I', "%s", text);
    cr_expect(count_of(text, "\"connect_info\":true,\"remote_account\":\"$G\"") == 1, "%s", text);
    cr_expect(count_of(text, "LS+ orders\r\n") == 1, "%s", text);
    cr_expect(count_of(text, "LS+ work q 1\r\n") == 1, "%s", text);
    cr_expect(count_of(text, "LS+ $LDS.") == 1, "%s", text);
}

#define SITE "{ user: site, password: secret }"

static enum status status_after(const char *text)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, text);
    return peer_is_closing(&leaf->peer) ? leaf->peer.status : STATUS_OK;
}

Test(leaf_session, wrong_connections_are_refused)
{
    configure("leaf_users: [ " SITE " ]");
    cr_expect_eq(status_after("CONNECT {\"lang\":\"go\"}\r\n"), STATUS_WRONG_LEAF_PORT);
    cr_expect_eq(status_after("CONNECT {\"name\":\"a\"}\r\n"), STATUS_NOT_AUTHORIZED);
    cr_expect_eq(status_after("CONNECT {\"name\":\"a\",\"user\":\"site\",\"pass\":\"x\"}\r\n"),
                 STATUS_NOT_AUTHORIZED);
    cr_expect_eq(status_after("CONNECT {\"name\":\"a\",\"user\":\"site\",\"pass\":\"secret\"}\r\n"),
                 STATUS_OK);
    cr_expect_eq(status_after("CONNECT {\"name\":\"a\",\"user\":\"site\",\"pass\":\"secret\","
                              "\"cluster\":\"east\"}\r\n"),
                 STATUS_SAME_CLUSTER);
    cr_expect_eq(status_after("LS+ orders\r\n"), STATUS_NOT_AUTHORIZED);
    cr_expect_eq(status_after("PING\r\n"), STATUS_NOT_AUTHORIZED);
    cr_expect_eq(status_after("CONNECT {\"deny_pub\":7}\r\n"), STATUS_BAD_CONNECT);
}

Test(leaf_session, each_user_has_an_account)
{
    struct leaf *site = fake_leaf_connects();
    struct leaf *shop = fake_leaf_connects();

    configure("leaf_users: [ " SITE ", { user: shop, password: other, account: SHOP } ]");
    fake_leaf_say(site, "CONNECT {\"name\":\"a\",\"user\":\"site\",\"pass\":\"secret\"}\r\n");
    fake_leaf_say(shop, "CONNECT {\"name\":\"b\",\"user\":\"shop\",\"pass\":\"other\"}\r\n");
    cr_expect_str_eq(site->account->name, "$G");
    cr_expect_str_eq(shop->account->name, "SHOP");
    fake_leaf_heard(shop);
    fake_leaf_say(site, "LS+ a\r\n");
    cr_expect_str_eq(fake_leaf_heard(shop), "");
    configure("leaf_users: [ " SITE " ]"); /* a reload */
    cr_expect(!peer_is_closing(&site->peer));
    cr_expect_eq(shop->peer.status, STATUS_NOT_AUTHORIZED);
}

#define CONNECT_ALI "CONNECT {\"name\":\"w\",\"user\":\"ali\",\"pass\":\"x\"}\r\n"
#define ALI(permissions)                                                                           \
    "accounts { SHOP { users: [ { user: ali, password: x, permissions: { " permissions " } } ] } " \
    "}"

/* Without users of their own, leaf nodes log in as clients do. */
Test(leaf_session, leaf_node_has_the_permissions_of_its_user)
{
    struct leaf *leaf = fake_leaf_connects();
    const char *text;

    configure(ALI("publish: \"up.*\", subscribe: { deny: secret }"));
    fake_leaf_heard(leaf);
    fake_leaf_say(leaf, CONNECT_ALI);
    cr_assert(!peer_is_closing(&leaf->peer));
    cr_expect_str_eq(leaf->account->name, "SHOP");
    text = fake_leaf_heard(leaf);
    cr_expect(count_of(text, "\"export\":{\"allow\":[\"up.*\"]}") == 1, "%s", text);
    cr_expect(count_of(text, "\"import\":{\"deny\":[\"secret\"]}") == 1, "%s", text);
    fake_leaf_say(leaf, "LS+ secret\r\nLS+ open\r\n");
    cr_expect_eq(leaf->link.interest_count, 1);
    configure(ALI("subscribe: { deny: secret }, publish: \"up.*\""));
    cr_expect(!peer_is_closing(&leaf->peer));
    configure(ALI("publish: \"up.*\""));
    cr_expect_eq(leaf->peer.status, STATUS_ACCOUNT_CHANGED);
}

#define WITHOUT_USERS(permissions) "authorization { default_permissions: { " permissions " } }"

Test(leaf_session, default_permissions_apply_without_users)
{
    struct leaf *leaf = fake_leaf_connects();
    const char *text;

    configure(WITHOUT_USERS("publish: \"up.*\""));
    fake_leaf_heard(leaf);
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\"}\r\n");
    text = fake_leaf_heard(leaf);
    cr_expect(count_of(text, "\"export\":{\"allow\":[\"up.*\"]}") == 1, "%s", text);
    configure(WITHOUT_USERS("publish: [\"up.*\"]"));
    cr_expect(!peer_is_closing(&leaf->peer));
    configure(WITHOUT_USERS("publish: \"down.*\""));
    cr_expect_eq(leaf->peer.status, STATUS_ACCOUNT_CHANGED);
}

Test(leaf_session, user_must_allow_leaf_nodes)
{
    configure("accounts { SHOP { users: [ { user: ali, password: x, clients: [STANDARD] } ] } }");
    cr_expect_eq(status_after(CONNECT_ALI), STATUS_NOT_AUTHORIZED);
    configure("accounts { SHOP { users: [ { user: ali, password: x, clients: [LEAFNODE] } ] } }");
    cr_expect_eq(status_after(CONNECT_ALI), STATUS_OK);
    configure("accounts { $SYS { users: [ { user: ali, password: x } ] } }");
    cr_expect_eq(status_after(CONNECT_ALI), STATUS_OK);
}

Test(leaf_session, account_limits_its_leaf_nodes)
{
    configure("accounts { SHOP { limits: { max_leafnodes: 1 }, users: [ { user: ali, password: x } "
              "] } }");
    cr_expect_eq(status_after(CONNECT_ALI), STATUS_OK);
    cr_expect_eq(status_after("CONNECT {\"name\":\"v\",\"user\":\"ali\",\"pass\":\"x\"}\r\n"),
                 STATUS_ACCOUNT_FULL);
}

Test(leaf_session, max_payload_of_the_account_applies_to_leaf_nodes)
{
    struct leaf *leaf = fake_leaf_connects();

    configure(
        "accounts { SHOP { limits: { max_payload: 4 }, users: [ { user: ali, password: x } ] } "
        "}");
    fake_leaf_say(leaf, CONNECT_ALI "LMSG orders 4\r\nfour\r\n");
    cr_expect(!peer_is_closing(&leaf->peer));
    fake_leaf_say(leaf, "LMSG orders 5\r\nfive!\r\n");
    cr_expect(!peer_is_closing(&leaf->peer));
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_TOO_LARGE], 1);
}

Test(leaf_session, address_with_failed_logins_has_to_wait)
{
    configure("leaf_users: [ " SITE " ]");
    fixture.options.max_failed_logins_per_ip = 2;
    for (int i = 0; i < 2; i++)
        cr_expect_eq(status_after(CONNECT_ALI), STATUS_NOT_AUTHORIZED);
    cr_expect_eq(status_after(CONNECT_ALI), STATUS_ADDRESS_BLOCKED);
}

/* --- password checks on another thread --- */

static struct verification {
    const struct user *user;
    bool is_abandoned;
} check;

static struct verification *begin_check(void *arg, struct shard *shard, uint64_t cid,
                                        const struct credentials_result *claim)
{
    (void)arg, (void)shard, (void)cid;
    check.user = claim->user;
    check.is_abandoned = false;
    return &check;
}

static void abandon_check(struct verification *v)
{
    v->is_abandoned = true;
}

static struct leaf *leaf_with_hashed_password(void)
{
    struct leaf *leaf = fake_leaf_connects();

    fixture.shards[0]->password_verifier =
        (struct verify_callbacks){.begin = begin_check, .abandon = abandon_check};
    configure("leaf_users: [ { user: ali, password: "
              "\"$2a$04$abcdefghijklmnopqrstuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuu\" } ]");
    fake_leaf_heard(leaf);
    fake_leaf_say(leaf, CONNECT_ALI "LS+ orders\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "");
    return leaf;
}

Test(leaf_session, interest_waits_for_the_password_check)
{
    struct leaf *leaf = leaf_with_hashed_password();

    login_answer(fixture.shards[0], leaf->peer.cid, STATUS_OK, check.user, NULL);
    fake_leaf_say(leaf, "");
    cr_expect_eq(leaf->link.interest_count, 1);
    leaf = leaf_with_hashed_password();
    login_answer(fixture.shards[0], leaf->peer.cid, STATUS_NOT_AUTHORIZED, check.user, NULL);
    cr_expect_eq(leaf->peer.status, STATUS_NOT_AUTHORIZED);
    leaf = leaf_with_hashed_password();
    fixture_part(&leaf->peer);
    cr_expect(check.is_abandoned);
}

Test(leaf_session, silent_leaf_node_is_closed)
{
    struct leaf *leaf = fake_leaf_connects();

    pass(3);
    cr_expect_eq(leaf->peer.status, STATUS_AUTH_TIMEOUT);
}

Test(leaf_session, leaf_node_that_returns_replaces_its_old_connection)
{
    struct leaf *old = fake_leaf_joins("west");
    struct leaf *other = fake_leaf_joins("north");
    struct leaf *new = fake_leaf_joins("west");

    cr_expect_eq(old->peer.status, STATUS_DUPLICATE_LEAF);
    cr_expect(!peer_is_closing(&other->peer) && !peer_is_closing(&new->peer));
}

/* --- messages --------------------------------------------------------------------------------- */

static void exchange(unsigned shard)
{
    struct leaf *leaf = fake_leaf_joins("west");
    struct client *a = join(shard);

    say(a, "SUB up.* 1\r\n");
    fixture_carry();
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS+ up.*\r\n");
    fake_leaf_say(leaf,
                  "LS+ down.*\r\nLS+ down.1\r\nLMSG up.1 2\r\nhi\r\nLMSG up.2 back 2\r\nho\r\n"
                  "HMSG up.3 12 14\r\nNATS/1.0\r\n\r\nhe\r\n");
    cr_expect_str_eq(heard(a), "MSG up.1 1 2\r\nhi\r\nMSG up.2 1 back 2\r\nho\r\n"
                               "HMSG up.3 1 12 14\r\nNATS/1.0\r\n\r\nhe\r\n");
    say(a, "PUB down.1 2\r\nhi\r\nPUB down.2 back 2\r\nho\r\nHPUB down.3 12 14\r\nNATS/1.0\r\n\r\n"
           "he\r\nPUB other 1\r\nx\r\n");
    fixture_carry();
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG down.1 2\r\nhi\r\nLMSG down.2 back 2\r\nho\r\n"
                                            "HMSG down.3 12 14\r\nNATS/1.0\r\n\r\nhe\r\n");
    fake_leaf_say(leaf, "LS- down.*\r\nLS- down.1\r\n");
    say(a, "PUB down.1 2\r\nhi\r\nUNSUB 1\r\n");
    fixture_carry();
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS- up.*\r\n");
}

Test(leaf_session, messages_cross_in_both_directions)
{
    exchange(0);
}

Test(leaf_session, messages_can_arrive_byte_by_byte)
{
    fixture.pieces = BYTE_BY_BYTE;
    exchange(0);
}

Test(leaf_shards, messages_cross_between_shards)
{
    exchange(1);
}

Test(leaf_alone, messages_cross_without_a_cluster)
{
    exchange(1);
}

Test(leaf_session, message_never_returns_to_the_cluster_that_sent_it)
{
    struct leaf *west1 = fake_leaf_joins("west");
    struct leaf *west2 = fake_leaf_connects();
    struct leaf *north = fake_leaf_joins("north");

    fake_leaf_say(west2, "CONNECT {\"name\":\"west-2\",\"cluster\":\"west\"}\r\n");
    fake_leaf_heard(west2);
    fake_leaf_say(west1, "LS+ news\r\n");
    fake_leaf_say(west2, "LS+ news\r\n");
    fake_leaf_say(north, "LS+ news\r\n");
    cr_expect_str_eq(fake_leaf_heard(west1), "LS+ news\r\n"); /* of north only */
    cr_expect_str_eq(fake_leaf_heard(north), "LS+ news\r\n");
    fake_leaf_heard(west2);
    fake_leaf_say(west1, "LMSG news 2\r\nhi\r\n");
    cr_expect_str_eq(fake_leaf_heard(west1), "");
    cr_expect_str_eq(fake_leaf_heard(west2), "");
    cr_expect_str_eq(fake_leaf_heard(north), "LMSG news 2\r\nhi\r\n");
    fixture_part(&north->peer);
    cr_expect_str_eq(fake_leaf_heard(west1), "LS- news\r\n");
}

Test(leaf_session, other_nodes_are_connected_with_leaf_nodes)
{
    struct leaf *leaf = fake_leaf_joins("west");
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *c = fake_route_dials_in("c");

    fake_route_say(b, "RS+ $G up\r\nRS+ $G work q 3\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS+ up\r\nLS+ work q 3\r\n");
    fake_route_heard(b);
    fake_leaf_say(leaf, "LS+ down\r\nLS+ jobs q 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G down\r\nRS+ $G jobs q 2\r\n");
    fake_route_heard(c);
    fake_route_say(b, "RMSG $G down 2\r\nhi\r\nRMSG $G jobs | q 2\r\nho\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG down 2\r\nhi\r\nLMSG jobs | q 2\r\nho\r\n");
    cr_expect_str_eq(fake_route_heard(c), "");
    fake_leaf_say(leaf, "LMSG up 2\r\nhi\r\nLMSG work + back q 2\r\nho\r\n");
    cr_expect_str_eq(fake_route_heard(b),
                     "RMSG $G up 2\r\nhi\r\nRMSG $G work + back q 2\r\nho\r\n");
    fake_route_leaves(b);
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS- up\r\nLS- work q\r\n");
}

#define ACCOUNTS(of_web)                                                                           \
    "accounts { SHOP { users: [ {user: ali, password: x} ], exports: [ {service: \"stock.*\"} ] "  \
    "}\n"                                                                                          \
    "WEB { users: [ {user: eve, password: x} ]\n" of_web " } }"

Test(leaf_session, mappings_and_services_of_the_account_apply_to_leaf_nodes)
{
    char reply[64] = "";
    struct client *ali;
    struct client *eve;
    struct leaf *leaf;
    const char *text;

    configure(ACCOUNTS("mappings: { old: new }, imports: [ {service: {account: SHOP, "
                       "subject: \"stock.*\"}, to: \"ask.*\"} ]"));
    ali = join_as(0, "ali");
    eve = join_as(0, "eve");
    say(ali, "SUB stock.* 5\r\n");
    say(eve, "SUB new 1\r\nSUB new q 2\r\n");
    leaf = fake_leaf_connects();
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\",\"cluster\":\"west\",\"headers\":true,"
                        "\"user\":\"eve\",\"pass\":\"x\"}\r\n");
    text = fake_leaf_heard(leaf);
    cr_expect(count_of(text, "LS+ old\r\n") == 1 && count_of(text, "LS+ ask.*\r\n") == 1, "%s",
              text);

    fake_leaf_say(leaf, "LS+ in\r\nLMSG old 2\r\nhi\r\n");
    cr_expect_str_eq(heard(eve), "MSG new 1 2\r\nhi\r\nMSG new 2 2\r\nhi\r\n");
    fake_leaf_say(leaf, "LMSG ask.7 in 2\r\nhi\r\n");
    text = heard(ali);
    cr_expect_eq(count_of(text, "Nats-Request-Info: {\"acc\":\"WEB\""), 1, "%s", text);
    cr_assert_eq(sscanf(text, "HMSG stock.7 5 %63s", reply), 1, "%s", text);
    sayf(ali, "PUB %s 2\r\nok\r\n", reply);
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG in 2\r\nok\r\n");

    configure(ACCOUNTS(""));
    say(eve, "PING\r\n"); /* the turn ends */
    heard(eve);
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS- old\r\nLS- ask.*\r\n");
    fake_leaf_say(leaf, "LMSG old 2\r\nhi\r\nLMSG ask.7 2\r\nhi\r\n");
    cr_expect_str_eq(heard(eve), "");
    cr_expect_str_eq(heard(ali), "");
}

/* --- queue groups ----------------------------------------------------------------------------- */

static struct fake_route *node_that_knows_origins(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    n->more = ",\"lnoc\":true,\"lnocu\":true";
    fake_route_introduces_itself(n);
    fake_route_heard(n);
    return n;
}

Test(leaf_session, other_nodes_learn_which_cluster_messages_and_interest_come_from)
{
    struct leaf *west = fake_leaf_joins("west");
    struct leaf *north = fake_leaf_joins("north");
    struct fake_route *b = node_that_knows_origins("b");
    struct fake_route *c = fake_route_dials_in("c");
    struct client *client = join(0);

    fake_route_heard(b);
    fake_leaf_say(west, "LS+ news\r\nLS+ work q 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "LS+ west $G news\r\nLS+ west $G work q 2\r\n");
    cr_expect_str_eq(fake_route_heard(c), "RS+ $G news\r\nRS+ $G work q 2\r\n");
    say(client, "SUB news 1\r\nSUB work q 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G news\r\nRS+ $G work q 1\r\n");
    cr_expect_str_eq(fake_route_heard(c), "RS+ $G work q 3\r\n");
    say(client, "UNSUB 1\r\nUNSUB 2\r\n");
    fake_leaf_say(west, "LS- work q\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- $G news\r\nRS- $G work q\r\nLS- west $G work q\r\n");
    cr_expect_str_eq(fake_route_heard(c), "RS+ $G work q 2\r\nRS- $G work q\r\n");

    fake_leaf_heard(west);
    fake_leaf_heard(north);
    fake_route_say(b, "LS+ west $G up\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "");
    cr_expect_str_eq(fake_leaf_heard(north), "LS+ up\r\n");
    fake_route_say(b, "RS+ $G up\r\n");
    fake_route_say(c, "RS+ $G up\r\n");
    fake_leaf_say(
        west,
        "LMSG up 2\r\nhi\r\nLMSG up re 2\r\nhi\r\nHMSG up re 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "LMSG west $G up 0 2\r\nhi\r\n"
                                          "LMSG west $G up re 0 2\r\nhi\r\n"
                                          "LMSG west $G up re 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(c), "RMSG $G up 2\r\nhi\r\nRMSG $G up re 2\r\nhi\r\n"
                                          "HMSG $G up re 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");

    fake_leaf_say(north, "LS+ news\r\n");
    fake_leaf_heard(west);
    fake_leaf_heard(north);
    fake_route_say(b, "LMSG west $G news 0 2\r\nhi\r\nLMSG west $G news re 0 2\r\nho\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "");
    cr_expect_str_eq(fake_leaf_heard(north), "LMSG news 2\r\nhi\r\nLMSG news re 2\r\nho\r\n");
}

Test(leaf_session, node_with_subscribers_only_in_the_cluster_of_the_sender_gets_no_message)
{
    struct leaf *west = fake_leaf_joins("west");
    struct leaf *north = fake_leaf_joins("north");
    struct fake_route *b = node_that_knows_origins("b");

    fake_route_say(b, "LS+ west $G news\r\nLS+ west $G work q 1\r\n");
    fake_leaf_say(west, "LMSG news 2\r\nhi\r\nLMSG work | q 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    fake_leaf_say(north, "LMSG news 2\r\nhi\r\nLMSG work | q 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "LMSG north $G news 0 2\r\nhi\r\n"
                                          "LMSG north $G work | q 0 2\r\nhi\r\n");
}

Test(leaf_session, members_of_other_nodes_come_before_those_behind_their_leaf_nodes)
{
    struct fake_route *b = node_that_knows_origins("b");
    struct fake_route *c = node_that_knows_origins("c");
    struct client *client = join(0);

    fake_route_heard(b);
    fake_route_say(b, "LS+ west $G work q 1000\r\n");
    fake_route_say(c, "RS+ $G work q 1\r\n");
    for (int i = 0; i < 20; i++)
        say(client, "PUB work 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    cr_expect_eq(count_of(fake_route_heard(c), "RMSG $G work | q 2\r\n"), 20);
    fake_route_say(c, "RS- $G work q\r\n");
    say(client, "PUB work 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G work | q 2\r\nhi\r\n");
}

Test(leaf_session, queue_members_here_come_before_those_of_leaf_nodes)
{
    struct leaf *leaf = fake_leaf_joins("west");
    struct client *a = join(0);
    struct client *b = join(0);

    fake_leaf_say(leaf, "LS+ work q 100\r\n");
    say(a, "SUB work q 1\r\n");
    fake_leaf_heard(leaf);
    for (int i = 0; i < 20; i++)
        say(b, "PUB work 1\r\nx\r\n");
    cr_expect_eq(count_of(heard(a), "MSG work 1 1\r\n"), 20);
    cr_expect_str_eq(fake_leaf_heard(leaf), "");
    say(a, "UNSUB 1\r\n");
    fake_leaf_heard(leaf);
    say(b, "PUB work 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG work | q 1\r\nx\r\n");
}

Test(leaf_session, leaf_node_with_both_kinds_of_interest_gets_one_message)
{
    struct leaf *leaf = fake_leaf_joins("west");

    fake_leaf_say(leaf, "LS+ work\r\nLS+ work q 1\r\nLS+ work.> r 1\r\nLS+ * r 1\r\n");
    say(join(0), "PUB work back 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG work + back q r 1\r\nx\r\n");
}

Test(leaf_session, only_named_queue_groups_receive_a_message)
{
    struct leaf *leaf = fake_leaf_joins("west");
    struct client *a = join(0);

    say(a, "SUB work q 1\r\nSUB work r 2\r\nSUB work 3\r\n");
    fake_leaf_say(leaf, "LMSG work 1\r\nx\r\n");
    cr_expect_str_eq(heard(a), "MSG work 3 1\r\nx\r\n");
    fake_leaf_say(leaf, "LMSG work | r 1\r\nx\r\n");
    cr_expect_eq(count_of(heard(a), "MSG work 2 1\r\nx\r\n"), 1);
}

Test(leaf_session, group_without_members_here_is_served_by_another_leaf_node)
{
    struct leaf *west = fake_leaf_joins("west");
    struct leaf *north = fake_leaf_joins("north");

    fake_leaf_say(west, "LS+ work q 1000\r\n");
    fake_leaf_say(north, "LS+ work q 1\r\n");
    fake_leaf_heard(west);
    fake_leaf_heard(north);
    for (int i = 0; i < 10; i++)
        fake_leaf_say(west, "LMSG work | q 1\r\nx\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "");
    cr_expect_eq(count_of(fake_leaf_heard(north), "LMSG work | q 1\r\nx\r\n"), 10);
}

/* --- hubs ------------------------------------------------------------------------------------- */

Test(leaf_session, node_logs_in_to_its_hub)
{
    struct leaf *hub = fake_hub_is_reached();
    const char *text;

    say(join(0), "SUB down 1\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "");
    fake_leaf_say(hub, fake_hub_info);
    text = fake_leaf_heard(hub);
    cr_expect(count_of(text, "CONNECT {") == 1 && count_of(text, "LS+") == 0, "%s", text);
    cr_expect_eq(lost_hubs.learned, 0); /* that was not encrypted */
    cr_expect(count_of(text, "\"user\":\"site\",\"pass\":\"secret\"") == 1, "%s", text);
    cr_expect(count_of(text, "\"cluster\":\"east\"") == 1, "%s", text);
    fake_leaf_say(hub, "INFO {\"connect_info\":true,\"remote_account\":\"H\","
                       "\"leafnode_urls\":[\"h1:7422\",\"h2:7422\"]}\r\n");
    cr_expect_eq(lost_hubs.learned, 2);
    text = fake_leaf_heard(hub);
    cr_expect(count_of(text, "LS+ down\r\n") == 1 && count_of(text, "LS+ $LDS.") == 1, "%s", text);
}

Test(leaf_session, node_signs_the_nonce_of_its_hub)
{
    static const char seed[] = "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY";
    struct leaf *hub = fake_hub_is_reached();
    const char *text;

    cr_assert_null(user_key_read(&fake_hub_key, bytes_of_str(seed), false));
    fake_leaf_say(hub, fake_hub_info);
    text = fake_leaf_heard(hub);
    cr_expect(
        count_of(text, "\"nkey\":\"UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4\"") ==
            1,
        "%s", text);
    cr_expect(count_of(text, "\"sig\":\"") == 1 && count_of(text, seed) == 0, "%s", text);
    fake_hub_key.jwt = bytes_dup(bytes_of_str("a.b.c"));
    hub = fake_hub_is_reached();
    fake_leaf_say(hub, fake_hub_info);
    text = fake_leaf_heard(hub);
    cr_expect(count_of(text, "\"jwt\":\"a.b.c\"") == 1 && count_of(text, "nkey") == 0, "%s", text);
    user_key_fini(&fake_hub_key);
}

/* nats-server compresses only if the other side offers it, or answers its offer with INFO. */
Test(leaf_session, compression_is_neither_offered_nor_accepted)
{
    struct leaf *hub = fake_hub_is_reached();
    const char *text;

    cr_expect_eq(count_of(fake_leaf_heard(fake_leaf_connects()), "compress"), 0);
    fake_leaf_say(hub, "INFO {\"client_id\":3,\"leafnode_urls\":[],\"info_on_connect\":true,"
                       "\"compression\":\"s2_auto\"}\r\n");
    text = fake_leaf_heard(hub);
    cr_expect(strncmp(text, "CONNECT ", 8) == 0 && count_of(text, "s2_") == 0, "%s", text);
}

Test(leaf_session, old_hub_sends_only_one_info)
{
    struct leaf *hub = fake_hub_is_reached();

    fake_leaf_say(hub, "INFO {\"client_id\":3,\"leafnode_urls\":[]}\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(hub), "LS+ $LDS."), 1);
}

Test(leaf_session, hub_that_requires_tls_learns_the_password_only_over_tls)
{
    struct leaf *hub = fake_hub_is_reached();
    const char *info = "INFO {\"client_id\":3,\"leafnode_urls\":[],\"tls_required\":true}\r\n";

    fake_leaf_say(hub, info);
    cr_expect(hub->peer.is_in_handshake && !peer_is_closing(&hub->peer));
    hub = fake_hub_is_reached();
    fake_leaf_say(hub, text_of("%sPING\r\n", info));
    cr_expect_eq(hub->peer.status, STATUS_PROTOCOL_ORDER);
    hub = fake_hub_is_reached();
    fake_leaf_say(hub, fake_hub_info); /* from somebody on the way */
    cr_expect(hub->peer.is_in_handshake && !peer_is_closing(&hub->peer));
}

Test(leaf_session, node_can_require_tls_itself)
{
    struct leaf *hub;

    fake_hub_remote.needs_tls = true;
    hub = fake_hub_is_reached();
    fake_leaf_say(hub, fake_hub_info);
    cr_expect(hub->peer.is_in_handshake && !peer_is_closing(&hub->peer));
}

Test(leaf_session, port_of_another_kind_is_recognized)
{
    struct leaf *hub = fake_hub_is_reached();

    fake_leaf_say(hub, "INFO {\"client_id\":3}\r\n");
    cr_expect_eq(hub->peer.status, STATUS_NO_LEAF_PORT);
    cr_expect_eq(lost_hubs.count, 1);
    hub = fake_hub_is_reached();
    fake_leaf_say(hub, "INFO {\"lnoc\":true,\"leafnode_urls\":[\"10.0.0.7:7422\"]}\r\n");
    cr_expect_eq(hub->peer.status, STATUS_NO_LEAF_PORT, "a route");
}

Test(leaf_session, each_step_of_a_slow_hub_has_its_own_time_limit)
{
    struct leaf *hub;

    fake_hub_remote.first_info_timeout_ns = 5 * (int64_t)CLOCK_NS_PER_SEC;
    fake_hub_remote.login_timeout_ns = 7 * (int64_t)CLOCK_NS_PER_SEC;
    hub = fake_hub_is_reached();
    pass(4);
    fake_leaf_say(hub, fake_hub_info);
    pass(6);
    cr_expect(!peer_is_closing(&hub->peer));
    pass(2);
    cr_expect_eq(hub->peer.status, STATUS_AUTH_TIMEOUT);
    hub = fake_hub_is_reached();
    pass(6);
    cr_expect_eq(hub->peer.status, STATUS_AUTH_TIMEOUT);
}

Test(leaf_session, hub_that_advertises_no_address_is_recognized)
{
    struct leaf *hub = fake_hub_is_reached();

    fake_leaf_say(hub, "INFO {\"client_id\":3,\"info_on_connect\":true}\r\n");
    cr_expect_not_null(strstr(fake_leaf_heard(hub), "CONNECT {"));
    cr_expect(!peer_is_closing(&hub->peer));
}

/* Each node of a cluster is connected to the hub itself. */
static void expect_no_hub_traffic_between_nodes(struct leaf *hub)
{
    struct leaf *leaf = fake_leaf_joins("west");
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);

    say(a, "SUB news 1\r\n");
    fake_route_say(b, "RS+ $G news\r\nRS+ $G other\r\n");
    fake_leaf_say(leaf, "LS+ news\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LS+ news\r\n"); /* not "other" */
    fake_route_heard(b);
    fake_leaf_heard(leaf);
    fake_leaf_say(hub, "LS+ up\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS+ up\r\n");
    fake_leaf_say(hub, "LMSG news 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "MSG news 1 2\r\nhi\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG news 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    fake_route_say(b, "RMSG $G up 2\r\nhi\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "");
    fake_leaf_say(leaf, "LMSG up 2\r\nhi\r\n");
    say(a, "PUB up 2\r\nho\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LMSG up 2\r\nhi\r\nLMSG up 2\r\nho\r\n");
}

Test(leaf_session, traffic_of_the_hub_does_not_pass_between_nodes)
{
    expect_no_hub_traffic_between_nodes(fake_hub_accepts(""));
}

/* hub: true in the remotes of the other side */
Test(leaf_session, hub_can_connect_to_its_leaf_node)
{
    struct leaf *hub = fake_leaf_connects();

    fake_leaf_say(hub, "CONNECT {\"name\":\"h\",\"headers\":true,\"is_hub\":true}\r\n");
    fake_leaf_heard(hub);
    expect_no_hub_traffic_between_nodes(hub);
}

Test(leaf_session, node_can_connect_as_a_hub)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct leaf *leaf;

    fake_hub_remote.is_leaf = true;
    leaf = fake_hub_accepts("");
    fake_route_heard(b);
    fake_leaf_say(leaf, "LS+ down\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G down\r\n");
    fake_route_say(b, "RS+ $G news\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS+ news\r\n");
}

/* --- limits ----------------------------------------------------------------------------------- */

Test(leaf_session, slow_leaf_node_loses_messages_but_stays_connected)
{
    struct leaf *leaf = fake_leaf_joins("west");
    struct client *a = join(0);

    fixture.options.leafnode_max_pending = 10000;
    fake_leaf_say(leaf, "LS+ big\r\n");
    for (int i = 0; i < 5; i++)
        say_large(a, "big", 'x', 3000);
    cr_expect_eq(leaf->link.dropped, 2);
    cr_expect(!peer_is_closing(&leaf->peer));
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LMSG big 3000\r\n"), 3);
    say_large(a, "big", 'x', 3000);
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LMSG big 3000\r\n"), 1);
}

/* Says four messages, and returns how many arrive. */
static unsigned count_passed(struct leaf *leaf, struct client *to,
                             const struct rate_limit_limits *limits)
{
    static struct rate_limit limit;

    rate_limit_init(&limit, limits);
    atomic_store(&fixture.broker.global.rate_limit, &limit);
    turn_set_options(fixture.shards[0], &fixture.options);
    fake_leaf_say(leaf, "LMSG news 1\r\n1\r\nLMSG news 1\r\n2\r\n"
                        "LMSG news 1\r\n3\r\nLMSG news 1\r\n4\r\n");
    return count_of(heard(to), "MSG news");
}

Test(leaf_session, rate_limit_of_the_account_counts_messages_from_leaf_nodes)
{
    struct leaf *leaf = fake_leaf_joins("west");
    struct client *a = join(0);

    say(a, "SUB news 1\r\n");
    cr_expect_eq(count_passed(leaf, a,
                              &(struct rate_limit_limits){
                                  .messages_per_second = 10, .messages_burst = 2, .drops = true}),
                 2);
    cr_expect(!peer_is_waiting(&leaf->peer));
    cr_expect_eq(
        count_passed(leaf, a,
                     &(struct rate_limit_limits){.messages_per_second = 10, .messages_burst = 2}),
        2);
    cr_expect(peer_is_waiting(&leaf->peer));
    pass(1);
    fake_leaf_say(leaf, "PING\r\n");
    cr_expect_str_eq(heard(a), "MSG news 1 1\r\n3\r\nMSG news 1 1\r\n4\r\n");
    atomic_store(&fixture.broker.global.rate_limit, NULL);
}

Test(leaf_session, subscriptions_are_limited)
{
    struct leaf *leaf = fake_leaf_joins("west");

    fixture.options.max_subscriptions = 2;
    fake_leaf_say(leaf, "LS+ a\r\nLS+ b\r\nLS+ c\r\nLS+ a\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "-ERR 'maximum subscriptions exceeded'\r\n");
    cr_expect_eq(leaf->link.interest_count, 2);
}

Test(leaf_session, invalid_subject_leaves_the_connection_open)
{
    struct leaf *leaf = fake_leaf_joins("west");

    fake_leaf_say(leaf, "LS+ a..b\r\nLS- unknown\r\nPING\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "-ERR 'Invalid Subject'\r\nPONG\r\n");
    fake_leaf_say(leaf, "LS+ a b\r\n");
    cr_expect_eq(leaf->peer.status, STATUS_BAD_ARGUMENTS);
}

/* Subscribes <count> times to the subject. */
static void subscribe_often(const char *subject, int count)
{
    struct client *a = join(0);

    for (int i = 0; i < count; i++)
        sayf(a, "SUB %s %d\r\n", subject, i);
}

Test(leaf_session, message_that_names_very_many_queue_groups_takes_limited_time)
{
    const struct shard_step *step = &fixture.shards[0]->step;
    struct leaf *leaf = fake_leaf_joins("west");
    struct buffer line;
    uint64_t visits;

    subscribe_often("news q", 500);
    buffer_init(&line, SIZE_MAX);
    buffer_put_str(&line, "LMSG news | x");
    for (int i = 0; i < 20000; i++)
        buffer_put_str(&line, " y x");
    buffer_put_str(&line, " 0\r\n\r\n");
    visits = step_visits(step);
    cr_expect_eq(turn_input(&leaf->peer, buffer_bytes(&line), NULL, fixture.now_ns), line.len);
    cr_expect_gt((step_visits(step) - visits) * FIXTURE_NS_PER_VISIT, CLOCK_NS_PER_MS);
    cr_expect_lt((step_visits(step) - visits) * FIXTURE_NS_PER_VISIT, 20 * CLOCK_NS_PER_MS);
    buffer_fini(&line);
}

Test(leaf_session, others_have_their_turn_between_messages_to_an_absent_group)
{
    static const char message[] = "LMSG news | x 0\r\n\r\n";
    struct leaf *leaf = fake_leaf_joins("west");
    const char *twice = text_of("%s%s", message, message);

    subscribe_often("news q", 5000);
    pass(1);
    fake_leaf_say(leaf, message); /* finds the receivers */
    pass(1);
    cr_expect_eq(turn_input(&leaf->peer, bytes_of_str(twice), NULL, fixture.now_ns),
                 strlen(message));
}

/* Returns the visits to find a leaf node with 100 queue groups for the subject. <denied>: members of its deny_pub */
static uint64_t work_to_find_leaf(const char *subject, const char *denied)
{
    struct leaf *leaf = fake_leaf_connects();
    struct client *a = join(0);
    const char *publish = text_of("PUB %s 0\r\n\r\n", subject);

    fake_leaf_say(leaf,
                  text_of("CONNECT {\"name\":\"%s\",\"deny_pub\":[%s]}\r\n", subject, denied));
    for (int i = 0; i < 100; i++)
        fake_leaf_say(leaf, text_of("LS+ %s q%d 1\r\n", subject, i));
    turn_input(&a->peer, bytes_of_str(publish), NULL, fixture.now_ns);
    return fixture.shards[0]->delivery->plans.visits;
}

Test(leaf_session, permissions_are_checked_once_for_all_interest_of_a_leaf_node)
{
    uint64_t visits = work_to_find_leaf("a", "");

    cr_expect_eq(work_to_find_leaf("b", text_of("\"%0*d\"", 3 * LEAF_RULES_BYTES_PER_VISIT, 0)),
                 visits + 3);
}

/* --- lack of memory --------------------------------------------------------------------------- */

/* Says it, if the connection exists and is open. */
static void try_to_say(struct leaf *leaf, const char *text)
{
    if (leaf != NULL && !peer_is_closing(&leaf->peer))
        fake_leaf_say(leaf, text);
}

static void use_both_sides(void)
{
    struct leaf *leaf = fake_leaf_connects();
    struct leaf *hub = fake_hub_is_reached();
    struct client *a = join_saying(0, "{\"verbose\":false,\"headers\":true}");

    try_to_say(leaf, "CONNECT {\"name\":\"w\",\"deny_pub\":[\"x\"],\"remote_account\":\"A\"}\r\n");
    try_to_say(hub, fake_hub_info);
    try_to_say(hub, "INFO {\"connect_info\":true,\"import\":{\"deny\":[\"y\"]}}\r\n");
    try_to_say(leaf, "LS+ down.*\r\nLS+ work q 3\r\n");
    try_to_say(hub, "LS+ up.*\r\nLS+ work q 3\r\n");
    if (a != NULL && !peer_is_closing(&a->peer))
        say(a, "SUB news 1\r\nSUB work q 2\r\nPUB down.1 1\r\nx\r\nPUB up.1 1\r\nx\r\nUNSUB 2\r\n");
    try_to_say(leaf, "LMSG news 1\r\nx\r\nLMSG work | q 1\r\nx\r\nLMSG  up.1 + re q 01\r\nx\r\n");
    try_to_say(hub, "LMSG down.1 1\r\nx\r\nLS+ work q 2\r\nLS- up.*\r\n");
    try_to_say(leaf, "LS- down.*\r\n");
    if (a != NULL && !peer_is_closing(&a->peer))
        say(a, "SUB last 3\r\n");
}

/* fixture_check() and fixture_close() check all structures, and that nothing is leaked. */
Test(leaf_without_memory, every_allocation_can_fail, .timeout = 300)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        fixture_open(1);
        fake_leafs_begin();
        out_of_memory_begin(nth, false);
        use_both_sides();
        has_failed = out_of_memory_end();
        fixture_close();
    }
}

/* Each client learns the id. Another leaf node could announce these subjects, and so cut off this node. */
Test(leaf_alone, loop_subjects_do_not_follow_from_the_id)
{
    struct leaf *hub = fake_hub_is_reached();
    const char *guess;

    fake_leaf_say(hub, "INFO {\"client_id\":3,\"leafnode_urls\":[]}\r\n");
    guess = strstr(fake_leaf_heard(hub), "LS+ $LDS.");
    cr_assert_not_null(guess);
    fixture.broker.loop_secret++;
    fake_leaf_say(hub, guess);
    cr_expect(!peer_is_closing(&hub->peer));
}
