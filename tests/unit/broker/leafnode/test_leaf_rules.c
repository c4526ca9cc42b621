/* Which interest and which messages cross a leaf connection: docs/reference/leaf-nodes.md. */
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

static void begin(void)
{
    cluster_open(2);
    fake_leafs_begin();
}

TestSuite(leaf_rules, .init = begin, .fini = fixture_close);

#define USER(name, permissions)                                                                    \
    "{ user: " name ", password: x, permissions: { " permissions " } }\n"
#define SHOP(site_permissions, more)                                                               \
    "accounts { SHOP { users: [ " USER("ali", "") USER("site", site_permissions) " ]\n" more " }"  \
                                                                                 "\n"
#define SHARED "default_js_domain { \"$G\": \"\" }"
#define JETSTREAM "$JS.API.INFO $KV.b.key $OBJ.b.C.1"

static const char *greeting; /* what the last leaf node or hub has heard when it connected */

static struct leaf *leaf_joins_as(const char *user, const char *cluster, const char *more)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, text_of("CONNECT {\"name\":\"%s\",\"user\":\"%s\",\"pass\":\"x\"%s}\r\n",
                                cluster, user, more));
    greeting = fake_leaf_heard(leaf);
    cr_assert(!peer_is_closing(&leaf->peer), "%s", greeting);
    return leaf;
}

/* <first> and <second>: further members of its two INFOs. */
static struct leaf *hub_accepts(const char *first, const char *second)
{
    struct leaf *hub = fake_hub_is_reached();

    fake_leaf_say(
        hub, text_of("INFO {\"client_id\":3,\"leafnode_urls\":[],\"info_on_connect\":true%s}\r\n"
                     "INFO {\"connect_info\":true%s}\r\n",
                     first, second));
    greeting = fake_leaf_heard(hub);
    return hub;
}

/* Another node, which says from which leaf nodes its interest comes. */
static struct fake_route *node_joins(void)
{
    struct fake_route *b = fake_route_connects("b");

    b->more = ",\"lnoc\":true,\"lnocu\":true";
    fake_route_introduces_itself(b);
    return b;
}

/* Subscribes to each of the patterns, and returns those that the other side learns. */
static const char *learned(struct client *c, struct leaf *leaf, const char *patterns)
{
    static int sid;
    const char *result = "";
    struct bytes pattern;

    for (struct bytes rest = bytes_of_str(patterns); bytes_take_word(&rest, &pattern);) {
        sayf(c, "SUB %.*s %d\r\n", BYTES_ARG(pattern), ++sid);
        if (count_of(fake_leaf_heard(leaf), "LS+ ") > 0)
            result = text_of("%s%s%.*s", result, result[0] == '\0' ? "" : " ", BYTES_ARG(pattern));
    }
    return result;
}

/* Publishes to each of the subjects, and returns those that the other side receives. */
static const char *sent(struct client *c, struct leaf *leaf, const char *subjects)
{
    const char *result = "";
    struct bytes subject;

    for (struct bytes rest = bytes_of_str(subjects); bytes_take_word(&rest, &subject);) {
        sayf(c, "PUB %.*s 0\r\n\r\n", BYTES_ARG(subject));
        if (count_of(fake_leaf_heard(leaf), "LMSG ") > 0)
            result = text_of("%s%s%.*s", result, result[0] == '\0' ? "" : " ", BYTES_ARG(subject));
    }
    return result;
}

/* The other side sends to each of the subjects. Returns those that <c> receives. */
static const char *accepted(struct leaf *leaf, struct client *c, const char *subjects)
{
    const char *result = "";
    struct bytes subject;

    say(c, "SUB > all\r\n");
    heard(c);
    for (struct bytes rest = bytes_of_str(subjects); bytes_take_word(&rest, &subject);) {
        fake_leaf_say(leaf, text_of("LMSG %.*s 0\r\n\r\n", BYTES_ARG(subject)));
        if (heard(c)[0] != '\0')
            result = text_of("%s%s%.*s", result, result[0] == '\0' ? "" : " ", BYTES_ARG(subject));
    }
    return result;
}

/* A reader takes a message with that subject for a notice of its node. */
Test(leaf_rules, other_side_cannot_forge_the_notices_of_readers)
{
    cr_expect_str_eq(accepted(fake_leaf_joins("north"), join(0), "$SYS.CATCH_UP a"), "a");
    cr_expect_str_eq(accepted(hub_accepts("", ""), join(1), "$SYS.CATCH_UP a"), "a");
}

/* --- JetStream -------------------------------------------------------------------------------- */

Test(leaf_rules, hub_learns_no_interest_that_would_make_it_close_the_connection)
{
    struct leaf *hub = hub_accepts(",\"domain\":\"d\"", "");
    struct client *c = join(1);

    cr_expect_str_eq(learned(c, hub, JETSTREAM " $KV.> $JSC.x $NRG.x $JS.d.API.INFO $LDS.x"), "");
    say(c, "SUB $KV.b.key workers q\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "");
    cr_expect_str_eq(learned(c, hub, "$JS.e.API.INFO $JS.d.API.* $JS.API $JS.ACK.S.C *.b.key"),
                     "$JS.e.API.INFO $JS.d.API.* $JS.API $JS.ACK.S.C *.b.key");
}

Test(leaf_rules, hub_that_connects_names_its_domain_in_connect)
{
    struct leaf *hub = leaf_joins_as("", "west", ",\"is_hub\":true,\"domain\":\"d\"");

    cr_expect_str_eq(learned(join(0), hub, JETSTREAM " $JS.d.API.INFO a"), "a");
}

Test(leaf_rules, jetstream_crosses_to_and_from_a_hub_only_with_a_domain)
{
    struct leaf *hub = fake_hub_accepts("");

    fake_leaf_say(hub, "LS+ >\r\n");
    cr_expect_str_eq(sent(join(1), hub, JETSTREAM " $JS.d.API.INFO $JS.ACK.S $JS.FC.S $JSC.x"),
                     "$JS.d.API.INFO $JS.ACK.S $JS.FC.S $JSC.x");
    cr_expect_str_eq(accepted(hub, join(0), JETSTREAM " $JS.d.API.INFO"), "$JS.d.API.INFO");
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_JETSTREAM_DOMAIN], 6);
}

Test(leaf_rules, hub_accepts_jetstream_from_a_leaf_node_but_sends_none)
{
    struct leaf *leaf = fake_leaf_joins("west");

    fake_leaf_say(leaf, "LS+ >\r\n");
    fake_leaf_say(fake_leaf_joins("north"), "LMSG $KV.b.key 0\r\n\r\n");
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_JETSTREAM_DOMAIN], 1);
    cr_expect_str_eq(sent(join(0), leaf, JETSTREAM " a"), "a");
    cr_expect_str_eq(learned(join(0), leaf, JETSTREAM " $KV.> a"), "a");
    cr_expect_str_eq(accepted(leaf, join(0), JETSTREAM), JETSTREAM);
}

Test(leaf_rules, system_account_also_keeps_the_subjects_of_servers_with_streams)
{
    struct client *ali;
    struct leaf *leaf;

    configure("accounts { $SYS { users: [ " USER("ali", "") " ] } }");
    ali = join_as(0, "ali");
    leaf = leaf_joins_as("ali", "west", "");
    fake_leaf_say(leaf, "LS+ >\r\n");
    fake_leaf_heard(leaf); /* events */
    cr_expect_str_eq(sent(ali, leaf, JETSTREAM " $JSC.x $NRG.x a"), "a");
    cr_expect_str_eq(learned(ali, leaf, "$JS.API.> $JSC.> $NRG.V.x a"), "a");
}

Test(leaf_rules, only_leaf_nodes_learn_that_the_cluster_takes_requests_for_streams)
{
    configure("");
    leaf_joins_as("", "west", "");
    cr_expect_eq(count_of(greeting, "LS+ $JS.API.>\r\n"), 1, "%s", greeting);
    hub_accepts("", "");
    cr_expect_eq(count_of(greeting, "LS+ $JS"), 0, "%s", greeting);
}

Test(leaf_rules, empty_default_domain_lets_jetstream_cross)
{
    struct leaf *hub;

    configure(SHARED);
    hub = fake_hub_accepts("");
    fake_leaf_say(hub, "LS+ >\r\n");
    cr_expect_str_eq(sent(join(0), hub, JETSTREAM), JETSTREAM);
    cr_expect_str_eq(learned(join(0), hub, JETSTREAM " $KV.>"), "$KV.>", "it may still close");
    cr_expect_str_eq(accepted(hub, join(0), "$KV.b.key"), "$KV.b.key");
    configure(SHARED);
    cr_expect(!peer_is_closing(&hub->peer));
    configure("");
    cr_expect_eq(hub->peer.status, STATUS_ACCOUNT_CHANGED);
}

Test(leaf_rules, default_domain_takes_requests_to_the_hub)
{
    struct leaf *hub;

    configure("default_js_domain { \"$G\": d }");
    hub = hub_accepts("", "");
    cr_expect_eq(count_of(greeting, "LS+ $JS") + count_of(greeting, "LS+ $KV"), 0, "%s", greeting);
    fake_leaf_say(hub, "LS+ $JS.d.API.$KV.>\r\n");
    say(join(0), "PUB $KV.b.key in 0\r\n\r\n");
    cr_expect_str_eq(fake_leaf_heard(hub), "LMSG $JS.d.API.$KV.b.key in 0\r\n\r\n");
}

/* --- the permissions that a hub names --------------------------------------------------------- */

Test(leaf_rules, subjects_of_servers_need_permission_to_reach_a_hub)
{
    struct client *server = join(0);
    struct leaf *hub =
        fake_hub_accepts(",\"import\":{\"allow\":[\"down.>\"]},\"export\":{\"allow\":[\"up.>\"]}");

    cr_expect_str_eq(learned(join(0), hub, "_R_.x $JS.ACK.S $GR.x $SYS.x x.* *.x down.x"),
                     "*.x down.x");
    fake_leaf_say(hub, "LS+ >\r\n");
    cr_expect_str_eq(sent(join(0), hub, "$LDS.x _R_.x.y $JS.ACK.S $JS.FC.S up.x"), "up.x");
    say(server, "SUB _GR_.> gateway\r\n");
    cr_expect_str_eq(
        accepted(hub, server,
                 "$LDS.x $GR.x _R_.x.y $JS.ACK.S _GR_.abcdef.ghijkl.x _GR_.abcdef.ghijkl.down.x"),
        "_GR_.abcdef.ghijkl.down.x");
    say(server, "SUB _R_.x.> 1\r\nSUB $JS.ACK.* 2\r\n");
    cr_expect_str_eq(accepted(hub, server, "_R_.x.y $JS.ACK.S"), "");
    fake_leaf_say(hub, "LS+ _R_.hub.>\r\n");
    cr_expect_str_eq(sent(join(0), hub, "_R_.hub.1"), "_R_.hub.1");
}

Test(leaf_rules, hub_may_name_permissions_with_queue_groups)
{
    struct leaf *hub =
        fake_hub_accepts(",\"import\":{\"allow\":[\"a q\",\"b\"],\"deny\":[\"b q\"]}");

    cr_assert(!peer_is_closing(&hub->peer));
    cr_expect_str_eq(learned(join(0), hub, "a b"), "b");
    hub = fake_hub_accepts(",\"import\":{\"allow\":[\"c q\"]}");
    cr_expect_str_eq(learned(join(0), hub, "c d"), "");
}

/* --- the permissions of a leaf node's user ---------------------------------------------------- */

Test(leaf_rules, leaf_node_needs_permission_to_acknowledge_jetstream_messages)
{
    struct client *server;
    struct leaf *leaf;

    configure(SHOP("publish: \"$JS.ACK.OWN.>\"", "") "}");
    server = join_as(0, "ali");
    leaf = leaf_joins_as("site", "west", "");
    say(server, "SUB $JS.ACK.OTHER.> other\r\n");
    cr_expect_str_eq(accepted(leaf, server, "$JS.ACK.OTHER.C $JS.ACK.OWN.C"), "$JS.ACK.OWN.C");
}

Test(leaf_rules, wildcard_gives_a_leaf_node_no_answers_of_others)
{
    struct leaf *leaf;

    configure(SHOP("subscribe: \"pub.>\"", "") "}");
    leaf = leaf_joins_as("site", "west", "");
    fake_leaf_say(
        leaf,
        "LS+ >\r\nLS+ _R_.>\r\nLS+ _R_.*.>\r\nLS+ _R_.a.*\r\nLS+ _R_.a.b\r\nLS+ _R_.a.> q 1\r\n");
    cr_expect_str_eq(sent(join_as(1, "ali"), leaf, "_R_.a.b $JS.ACK.S.C $LDS.x pub.a"), "pub.a");
}

Test(leaf_rules, leaf_node_receives_stored_messages_but_no_answers_for_a_server_that_has_gone)
{
    struct fake_route *b;
    struct leaf *leaf;

    configure(SHOP("subscribe: \"pub.>\"", "") "}");
    b = node_joins();
    leaf = leaf_joins_as("site", "west", "");
    fake_route_say(b, "RS+ SHOP _R_.other.>\r\n");
    fake_leaf_say(leaf, "LS+ _R_.own.>\r\nLS+ _R_.other.>\r\nLS+ pub.in\r\n");
    fake_route_say(b, "RS- SHOP _R_.other.>\r\n");
    cr_expect_str_eq(sent(join_as(1, "ali"), leaf, "_R_.own.1 _R_.other.1"), "");
    fake_route_say(b, "RMSG SHOP pub.in $JS.ACK.S.C.1.2.3.4.0@orders 0\r\n\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG pub.in $JS.ACK.S.C.1.2.3.4.0@orders 0\r\n\r\n");
}

Test(leaf_rules, leaf_node_answers_other_accounts_but_cannot_read_the_answers_of_others)
{
    struct client *ali;
    struct client *web;
    struct leaf *leaf;
    const char *reply;

    configure(SHOP(
        "subscribe: ask, publish: \"_R_.>\"",
        "exports: [ { service: ask } ]") "WEB { users: [ " USER("web",
                                                                "") " ], imports: [ { service: { "
                                                                    "account: SHOP, subject: ask } "
                                                                    "} ] } }");
    leaf = leaf_joins_as("site", "west", "");
    ali = join_as(0, "ali");
    web = join_as(0, "web");
    fake_leaf_say(leaf, "LS+ ask\r\n");
    say(web, "SUB in 1\r\nPUB ask in 0\r\n\r\n");
    greeting = fake_leaf_heard(leaf);
    cr_assert_eq(count_of(greeting, "LS+ _R_."), 1, "%s", greeting);
    reply = text_of("%.17s", strstr(greeting, "ask _R_.") + strlen("ask "));
    fake_leaf_say(leaf, text_of("LS+ %.11s>\r\nLMSG %s 2\r\nhi\r\n", reply, reply));
    cr_expect_str_eq(heard(web), "MSG in 1 2\r\nhi\r\n");
    cr_expect_str_eq(sent(ali, leaf, reply), "");
}

#define ACK "$JS.ACK.S.C.1.2.3.4.0"
#define GATEWAY "_GR_.abcdef.ghijkl."

Test(leaf_rules, leaf_node_needs_permission_for_the_subject_that_subscribers_see)
{
    struct leaf *leaf;
    struct client *ali;

    configure(SHOP("publish: { allow: [in, \"site.*\"], deny: site.x }", "") "}");
    leaf = leaf_joins_as("site", "west", "");
    ali = join_as(1, "ali");
    say(ali, "SUB in 1\r\nSUB _R_.a.> 2\r\n");
    fake_leaf_say(leaf, "LMSG in " ACK "@admin 0\r\n\r\n"
                        "LMSG in " ACK "@site.x 0\r\n\r\n"
                        "LMSG in " ACK "@" GATEWAY "site.a 0\r\n\r\n"
                        "LMSG in " ACK "@_R_.a.b 0\r\n\r\n"
                        "LMSG _R_.a.b " ACK "@admin 0\r\n\r\n"
                        "LMSG in " GATEWAY ACK "@admin 0\r\n\r\n"
                        "LMSG in " GATEWAY GATEWAY ACK "@admin 0\r\n\r\n"
                        "LMSG in " ACK "@site.a 0\r\n\r\n");
    cr_expect_str_eq(heard(ali), "MSG site.a 1 " ACK " 0\r\n\r\n");
}

Test(leaf_rules, leaf_node_receives_no_stored_subject_that_is_denied)
{
    struct leaf *leaf;

    configure(SHOP("subscribe: { allow: in, deny: secret }", "") "}");
    leaf = leaf_joins_as("site", "west", "");
    fake_leaf_say(leaf, "LS+ in\r\n");
    fake_route_say(node_joins(),
                   "RMSG SHOP in " ACK "@secret 0\r\n\r\nRMSG SHOP in " ACK "@orders 0\r\n\r\n");
    greeting = fake_leaf_heard(leaf);
    cr_expect(count_of(greeting, "@secret") == 0 && count_of(greeting, "@orders") == 1);
}

Test(leaf_rules, queue_group_of_a_leaf_node_receives_no_stored_subject_that_is_denied_to_it)
{
    struct leaf *leaf;

    configure(SHOP("subscribe: { deny: \"secret guests\" }", "") "}");
    leaf = leaf_joins_as("site", "west", "");
    fake_leaf_say(leaf, "LS+ in guests 1\r\nLS+ in staff 1\r\n");
    fake_leaf_heard(leaf);
    fake_route_say(node_joins(), "RMSG SHOP in + " ACK "@secret guests 0\r\n\r\n"
                                 "RMSG SHOP in + " ACK "@orders guests 0\r\n\r\n"
                                 "RMSG SHOP in + " ACK "@secret staff 0\r\n\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG in + " ACK "@orders guests 0\r\n\r\n"
                                            "LMSG in + " ACK "@secret staff 0\r\n\r\n");
}

Test(leaf_rules, hub_sends_no_stored_subject_that_is_denied)
{
    struct leaf *hub = fake_hub_accepts(",\"import\":{\"allow\":[\"in\"],\"deny\":[\"secret\"]}");
    struct client *c = join(1);

    say(c, "SUB in 1\r\n");
    fake_leaf_say(hub, "LMSG in " ACK "@secret. 0\r\n\r\n");
    fake_leaf_say(hub, "LMSG in " ACK "@secret 0\r\n\r\nLMSG in " ACK "@orders 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "MSG orders 1 " ACK " 0\r\n\r\n");
}

Test(leaf_rules, gateway_prefix_does_not_get_around_publish_permissions)
{
    struct client *ali, *site;
    struct leaf *leaf;

    configure(SHOP("publish: \"up.*\"", "mappings: { \"*.abcdef.*.up.m\": up.x }") "}");
    leaf = leaf_joins_as("site", "west", "");
    site = join_as(0, "site");
    say(ali = join_as(0, "ali"), "SUB > 1\r\n");
    say(site, "PUB up.a 0\r\n\r\nPUB " GATEWAY "up.a 0\r\n\r\nPUB " GATEWAY "up.m 0\r\n\r\n");
    fake_leaf_say(leaf, "LMSG " GATEWAY "up.a 0\r\n\r\nLMSG " GATEWAY "up.m 0\r\n\r\n"
                        "LMSG " GATEWAY "up.a | _sys_.* 1\r\nx\r\n");
    fake_route_say(node_joins(),
                   "RMSG SHOP b 0\r\n\r\nRMSG SHOP " GATEWAY "c 0\r\n\r\nRMSG SHOP d 0\r\n\r\n");
    cr_expect_str_eq(heard(ali), "MSG up.a 1 0\r\n\r\nMSG b 1 0\r\n\r\nMSG d 1 0\r\n\r\n");
}

Test(leaf_rules, gateway_prefix_does_not_hide_a_stored_reply_subject)
{
    struct client *ali;

    configure(SHOP("publish: ask", "last_value: [ stock ]") "}");
    say(ali = join_as(0, "ali"), "SUB ask 1\r\n");
    fake_leaf_say(leaf_joins_as("site", "west", ""),
                  "LMSG ask " GATEWAY "stock 0\r\n\r\nLMSG ask " GATEWAY GATEWAY "stock 0\r\n\r\n"
                  "LMSG ask " GATEWAY "_INBOX.1 0\r\n\r\n");
    cr_expect_str_eq(heard(ali), "MSG ask 1 " GATEWAY "_INBOX.1 0\r\n\r\n");
}

Test(leaf_rules, gateway_prefix_does_not_hide_a_denied_reply_subject_from_a_service_import)
{
    struct client *api;

    configure(SHOP("publish: { deny: secret }", "imports: [ {service: {account: API, subject: "
                                                "ask}} ]") "API { users: [ {user: api, password: "
                                                           "x} ], exports: [ {service: ask} ] } }");
    say(api = join_as(0, "api"), "SUB ask 1\r\n");
    fake_leaf_say(leaf_joins_as("site", "west", ""),
                  "LMSG ask " GATEWAY "secret 0\r\n\r\nLMSG ask " GATEWAY "_INBOX.1 0\r\n\r\n");
    cr_expect_eq(count_of(heard(api), "MSG ask"), 1);
}

Test(leaf_rules, poll_of_a_lookup_daemon_calls_no_imported_service)
{
    struct client *api;

    configure(SHOP(
        "publish: \">\"",
        "imports: [ {service: {account: API, subject: \"$SRV.>\"}} ]") "API { users: [ {user: api, "
                                                                       "password: x} ], exports: [ "
                                                                       "{service: \">\"} ] } }");
    say(api = join_as(0, "api"), "SUB $SRV.> 1\r\n");
    fake_leaf_say(leaf_joins_as("site", "west", ""),
                  "LMSG $SRV.STATS.db.1 _INBOX.ID.lookupd.1 0\r\n\r\n"
                  "LMSG $SRV.STATS.db.1 _INBOX.client.1 0\r\n\r\n");
    cr_expect_eq(count_of(heard(api), "MSG $SRV.STATS"), 1);
}

Test(leaf_rules, subject_with_gateway_prefix_is_not_rerouted_to_a_wildcard_member)
{
    struct leaf *member;

    configure(SHOP("publish: up", "") "}");
    fake_leaf_say(member = leaf_joins_as("ali", "north", ""), "LS+ > q 1\r\n");
    fake_leaf_say(leaf_joins_as("site", "west", ""), "LMSG " GATEWAY "up | q 0\r\n\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(member), "LMSG"), 0);
}

Test(leaf_rules, reply_subject_of_an_import_depends_on_a_secret)
{
    struct client *ali, *api;
    struct random known;
    const char *first;

    configure(SHOP(
        "", "imports: [ {service: {account: API, subject: ask}} ]") "API { users: [ {user: api, "
                                                                    "password: x} ], exports: [ "
                                                                    "{service: ask} ] } }");
    say(api = join_as(0, "api"), "SUB ask 1\r\n");
    say(ali = join_as(0, "ali"), "PUB ask in 0\r\n\r\n");
    heard(api);
    known = fixture.shards[0]->random;
    say(ali, "PUB ask in 0\r\n\r\n");
    first = text_of("%.17s", strstr(heard(api), "_R_."));
    sayf(api, "PUB %s 0\r\n\r\n", first);
    fixture.shards[0]->random = known;
    fixture.shards[0]->secret[0]++;
    say(ali, "PUB ask in 0\r\n\r\n");
    cr_expect_null(strstr(heard(api), first));
}

Test(leaf_rules, gateway_prefix_calls_no_service_whose_import_begins_with_a_wildcard)
{
    struct client *api;

    configure(
        SHOP("publish: \"up.*\"", "imports: [ {service: {account: API, subject: \"api.*.>\"}, to: "
                                  "\"$1.>\"} ]") "API { users: [ {user: api, password: x} ], "
                                                 "exports: [ {service: \"api.>\"} ] } }");
    say(api = join_as(0, "api"), "SUB api.> 1\r\n");
    fake_leaf_say(leaf_joins_as("site", "west", ""),
                  "LMSG " ACK " 0\r\n\r\nLMSG " GATEWAY "up.a 0\r\n\r\nLMSG up.a 0\r\n\r\n");
    greeting = heard(api);
    cr_expect(count_of(greeting, "MSG ") == 1 && count_of(greeting, "MSG api.up.a") == 1, "%s",
              greeting);
}

Test(leaf_rules, leaf_node_learns_only_interest_that_it_may_publish_to)
{
    struct leaf *leaf;

    configure(SHOP("publish: { allow: \"site.7.>\", deny: \"site.7.x.>\" }", "") "}");
    leaf = leaf_joins_as("site", "west", "");
    cr_expect_str_eq(
        learned(join_as(0, "ali"), leaf,
                "_INBOX.a.* site.8.> site.7.x.* $JS.ACK.S.> _R_.x > site.*.t site.7.a"),
        "> site.*.t site.7.a");
    fake_leaf_say(leaf_joins_as("ali", "north", ""), "LS+ a.*\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "");
    leaf_joins_as("site", "south", "");
    cr_expect_eq(count_of(greeting, "LS+ ") - count_of(greeting, "LS+ $LDS."), 3, "%s", greeting);
}

Test(leaf_rules, leaf_node_needs_permission_for_the_answer_subjects_of_another)
{
    struct leaf *north;

    configure(SHOP("publish: \"site.>\"", "") "}");
    fake_leaf_say(north = leaf_joins_as("ali", "north", ""), "LS+ _R_.north.>\r\n");
    fake_leaf_say(leaf_joins_as("site", "west", ""), "LMSG _R_.north.1 0\r\n\r\n");
    fake_leaf_say(leaf_joins_as("site", "south", ",\"is_hub\":true"), "LMSG _R_.north.1 0\r\n\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(north), "LMSG"), 0);
}

Test(leaf_rules, denied_queue_group_does_not_keep_messages_from_others)
{
    struct leaf *leaf;

    configure(SHOP("subscribe: { deny: \"a q\" }", "") "}");
    leaf = leaf_joins_as("site", "west", "");
    fake_leaf_say(leaf, "LS+ a q 1\r\nLS+ a r 1\r\n");
    say(join_as(0, "ali"), "PUB a 0\r\n\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG a | r 0\r\n\r\n");
}

/* Returns what a leaf node with <interest> receives of two messages, from another shard. */
static const char *jobs_for(const char *permissions, const char *interest)
{
    struct leaf *leaf;

    configure(text_of(SHOP("subscribe: %s", "") "}", permissions));
    leaf = leaf_joins_as("site", "west", "");
    fake_leaf_say(leaf, interest);
    say(join_as(1, "ali"), "PUB jobs.a 0\r\n\r\nPUB jobs.b 0\r\n\r\n");
    return fake_leaf_heard(leaf);
}

Test(leaf_rules, leaf_node_joins_only_the_queue_groups_that_its_user_may_join)
{
    cr_expect_str_eq(jobs_for("[\"jobs.>\", \"jobs.> mine\"]",
                              "LS+ jobs.> workers 1\r\nLS+ > all 1\r\nLS+ jobs.b workers 1\r\n"
                              "LS+ jobs.a mine 1\r\n"),
                     "LMSG jobs.a | mine 0\r\n\r\n");
}

Test(leaf_rules, queue_group_is_checked_for_each_subject_of_a_batch)
{
    cr_expect_str_eq(jobs_for("[\"jobs.>\", \"jobs.b mine\"]", "LS+ jobs.* workers 1\r\n"),
                     "LMSG jobs.a | workers 0\r\n\r\n");
}

Test(leaf_rules, entry_for_a_queue_group_allows_that_group_and_no_plain_subscription)
{
    cr_expect_str_eq(jobs_for("\"jobs.> mine\"", "LS+ jobs.>\r\nLS+ jobs.a mine 1\r\n"),
                     "LMSG jobs.a | mine 0\r\n\r\n");
    cr_expect_eq(count_of(greeting, "{\"allow\":[\"jobs.>\"]}"), 1, "%s", greeting);
}

Test(leaf_rules, message_is_not_rerouted_to_a_queue_group_that_the_user_may_not_join)
{
    struct leaf *leaf;

    configure(SHOP("subscribe: [\"jobs.>\", \"jobs.> mine\"]", "") "}");
    leaf = leaf_joins_as("site", "west", "");
    fake_leaf_say(leaf, "LS+ jobs.> workers 1\r\n");
    fake_route_say(node_joins(), "RMSG SHOP jobs.a | workers 0\r\n\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LMSG"), 0);
}

/* --- loop subjects ---------------------------------------------------------------------------- */

#define NATTER ",\"natter_proto\":1"

Test(leaf_rules, leaf_node_with_permissions_learns_no_loop_subjects_of_others)
{
    struct leaf *north;
    struct leaf *west;

    configure(SHOP("subscribe: \"pub.>\"", "") "}");
    north = leaf_joins_as("ali", "north", NATTER);
    fake_leaf_say(north, "LS+ $LDS.before\r\n");
    west = leaf_joins_as("site", "west", NATTER);
    cr_expect_eq(count_of(greeting, "$LDS.before"), 0);
    fake_leaf_say(north, "LS+ $LDS.after\r\nLS+ $LDS.natter.0123456789abcdef\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "");
    fake_leaf_say(west, "LS+ $LDS.west\r\n");
    cr_expect_str_eq(fake_leaf_heard(north), "LS+ $LDS.west\r\n");
}

Test(leaf_rules, leaf_node_with_permissions_learns_no_loop_subjects_by_posing_as_a_hub)
{
    struct leaf *north;
    struct leaf *west;

    configure(SHOP("subscribe: \"pub.>\"", "") "}");
    fake_hub_remote.account = (char *)(uintptr_t)"SHOP";
    fake_leaf_say(fake_hub_accepts(""), "LS+ $LDS.above\r\n");
    north = leaf_joins_as("ali", "north", NATTER);
    fake_leaf_say(north, "LS+ $LDS.before\r\n");
    west = leaf_joins_as("site", "west", NATTER ",\"is_hub\":true");
    cr_expect_eq(count_of(greeting, "$LDS.above") + count_of(greeting, "$LDS.before"), 0);
    fake_leaf_say(north, "LS+ $LDS.after\r\nLS+ $LDS.natter.0123456789abcdef\r\n");
    cr_expect_str_eq(fake_leaf_heard(west), "");
}

Test(leaf_rules, leaf_node_cannot_return_the_hub_subject_of_another_by_posing_as_a_hub)
{
    struct leaf *north;
    struct leaf *west;

    configure(SHOP("subscribe: \"pub.>\"", "") "}");
    north = leaf_joins_as("ali", "north", NATTER);
    fake_leaf_say(north, "LS+ $LDS.hub.0123456789abcdef\r\n");
    west = leaf_joins_as("site", "west", NATTER ",\"is_hub\":true");
    fake_leaf_say(west, "LS+ $LDS.hub.0123456789abcdef\r\n");
    cr_expect_eq(west->peer.status, STATUS_LEAF_LOOP);
    cr_expect_str_eq(fake_leaf_heard(north), "PING\r\n", "it is only probed");
}

Test(leaf_rules, user_with_permissions_replaces_only_its_own_connections)
{
    const char *same = ",\"remote_account\":\"A\"";
    struct leaf *other;
    struct leaf *own;

    configure(SHOP("subscribe: \"pub.>\"", "") "}");
    other = leaf_joins_as("ali", "north", same);
    own = leaf_joins_as("site", "north", same);
    leaf_joins_as("site", "north", same);
    cr_expect(!peer_is_closing(&other->peer));
    cr_expect_eq(own->peer.status, STATUS_DUPLICATE_LEAF);
}

Test(leaf_rules, leaf_node_with_permissions_cannot_keep_out_a_hub_by_using_its_name)
{
    struct leaf *forger;

    configure(SHOP("subscribe: \"pub.>\"", "") "}");
    fake_hub_remote.account = (char *)(uintptr_t)"SHOP";
    forger = leaf_joins_as("site", "main", "");
    cr_expect(!peer_is_closing(&fake_hub_accepts(",\"cluster\":\"main\"")->peer));
    cr_expect_eq(forger->peer.status, STATUS_LEAF_LOOP);
}

/* Both leaf nodes also have a second hub. */
/* Returns what follows <prefix> in its line of <text>. */
static const char *rest_of_line(const char *text, const char *prefix)
{
    cr_assert_eq(count_of(text, prefix), 1, "%s", text);
    text = strstr(text, prefix) + strlen(prefix);
    return text_of("%.*s", (int)strcspn(text, "\r"), text);
}

Test(leaf_rules, hub_subjects_show_a_ring_of_leaf_nodes_with_permissions)
{
    struct leaf *north;
    struct leaf *west;

    configure(SHOP("subscribe: \"pub.>\"", "") "}");
    north = leaf_joins_as("site", "north", "");
    west = leaf_joins_as("site", "west", "");
    fake_leaf_say(north, text_of("LS+ $LDS.hub.%s\r\n", rest_of_line(greeting, "LS+ $LDS.hub.")));
    cr_expect_eq(north->peer.status, STATUS_LEAF_LOOP);
    cr_expect(!peer_is_closing(&west->peer));
}

Test(leaf_rules, hub_subject_in_a_cluster_depends_on_a_secret)
{
    const char *guess;

    configure(SHOP("subscribe: \"pub.>\"", "") "}");
    leaf_joins_as("site", "north", "");
    guess = rest_of_line(greeting, "LS+ $LDS.hub.");
    fixture.broker.loop_secret++;
    leaf_joins_as("site", "west", "");
    cr_expect_str_neq(rest_of_line(greeting, "LS+ $LDS.hub."), guess);
}

Test(leaf_rules, forged_loop_subject_cuts_off_only_its_sender)
{
    struct fake_route *b = node_joins();
    struct leaf *north = fake_leaf_joins("north");
    struct leaf *west = fake_leaf_joins("west");
    struct leaf *south = fake_leaf_joins("south");

    fake_leaf_say(north, "LS+ $LDS.north\r\n");
    fake_route_say(b, "LS+ far $G $LDS.far\r\n");
    fake_route_heard(b);
    fake_leaf_heard(north);
    fake_leaf_say(west, "LS+ $LDS.x q 1\r\nLS+ $LDS.north\r\n");
    fake_leaf_say(south, "LS+ $LDS.far\r\n");
    say(join(0), "SUB $LDS.north 1\r\nSUB $LDS.far 2\r\n");
    cr_expect_eq(west->peer.status, STATUS_LEAF_LOOP);
    cr_expect_eq(south->peer.status, STATUS_LEAF_LOOP);
    cr_expect_str_eq(fake_leaf_heard(north), "PING\r\n", "it is only probed");
    cr_expect_eq(count_of(fake_route_heard(b), "$LDS."), 0);
}

Test(leaf_rules, loop_subject_does_not_follow_an_import)
{
    struct leaf *north;

    configure(SHOP("", "exports: [ { stream: \">\" } ]") "WEB { users: [ " USER(
        "web",
        "") " ], imports: [ { stream: { account: SHOP, subject: \">\" }, prefix: shop } ] } }");
    north = leaf_joins_as("site", "north", "");
    fake_leaf_say(leaf_joins_as("web", "west", ""), "LS+ shop.$LDS.north\r\nLS+ shop.a\r\n");
    cr_expect_str_eq(fake_leaf_heard(north), "LS+ a\r\n");
}

Test(leaf_rules, nodes_of_one_cluster_may_send_the_same_loop_subject)
{
    struct leaf *one = leaf_joins_as("", "one", ",\"cluster\":\"west\"");
    struct leaf *two = leaf_joins_as("", "two", ",\"cluster\":\"west\"");

    fake_leaf_say(one, "LS+ $LDS.below\r\n");
    fake_leaf_say(two, "LS+ $LDS.below\r\n");
    cr_expect(!peer_is_closing(&one->peer) && !peer_is_closing(&two->peer));
}

/* Two leaf nodes with the same two hubs form a ring. */
Test(leaf_rules, hubs_learn_the_loop_subjects_of_other_hubs_unless_they_would_return_them)
{
    struct leaf *natter = hub_accepts(NATTER, "");
    struct leaf *recent = hub_accepts(",\"proto\":3", "");
    struct leaf *old = hub_accepts("", "");

    fake_leaf_say(fake_hub_accepts(""), "LS+ $LDS.other\r\n");
    cr_expect_str_eq(fake_leaf_heard(natter), "LS+ $LDS.other\r\n");
    cr_expect_str_eq(fake_leaf_heard(recent), "LS+ $LDS.other\r\n");
    cr_expect_str_eq(fake_leaf_heard(old), "");
}

/* --- isolation -------------------------------------------------------------------------------- */

/* Returns a leaf node that has heard of the clients of two nodes, and maybe of leaf nodes at both. */
static struct leaf *join_crowd(const char *more)
{
    struct fake_route *b = node_joins();
    struct leaf *north = fake_leaf_joins("north");
    struct leaf *west;

    say(join(1), "SUB own 1\r\n");
    fake_route_say(b, "RS+ $G own.b\r\nLS+ far $G other.far\r\n");
    fake_leaf_say(north, "LS+ other.north\r\nLS+ $LDS.other\r\n");
    west = leaf_joins_as("", "west", more);
    fake_route_say(b, "RS+ $G own.later\r\nLS+ far $G other.later q 2\r\n");
    fake_leaf_say(north, "LS+ other.later\r\nLS- other.north\r\n");
    greeting = text_of("%s%s", greeting, fake_leaf_heard(west));
    cr_expect_eq(count_of(greeting, "LS+ own"), 3, "%s", greeting);
    return west;
}

Test(leaf_rules, leaf_nodes_learn_the_interest_of_each_other_by_default)
{
    join_crowd("");
    cr_expect_eq(count_of(greeting, "other"), 6, "%s", greeting);
}

Test(leaf_rules, leaf_node_can_ask_for_isolation)
{
    struct leaf *west = join_crowd(",\"isolate\":true");

    cr_expect_eq(count_of(greeting, "other"), 0, "%s", greeting);
    fake_leaf_say(west, "LS+ mine\r\n");
    leaf_joins_as("", "south", "");
    cr_expect_eq(count_of(greeting, "LS+ mine\r\n"), 1, "others still learn of it");
}

Test(leaf_rules, node_can_isolate_all_connections)
{
    fixture.options.leafnode_isolate = true;
    join_crowd("");
    cr_expect_eq(count_of(greeting, "other"), 0, "%s", greeting);
    hub_accepts("", "");
    cr_expect_eq(count_of(greeting, "LS+ other"), 0, "%s", greeting);
}

Test(leaf_rules, remote_can_be_isolated_and_can_ask_for_isolation)
{
    fake_leaf_say(fake_leaf_joins("west"), "LS+ below\r\nLS+ $LDS.below\r\n");
    fake_hub_remote.requests_isolation = true;
    hub_accepts("", "");
    cr_expect_eq(count_of(greeting, "\"isolate\":true") + count_of(greeting, "LS+ below"), 2);
    fake_hub_remote.requests_isolation = false;
    fake_hub_remote.is_isolated = true;
    hub_accepts("", "");
    cr_expect_eq(count_of(greeting, "isolate") + count_of(greeting, "LS+ below"), 0);
    cr_expect_eq(count_of(greeting, "LS+ $LDS.below"), 1, "rings are still found");
}

Test(leaf_rules, queue_interest_is_announced_only_for_the_subjects_that_the_leaf_node_may_receive)
{
    struct fake_route *b = node_joins();
    struct leaf *site, *other;

    configure(SHOP("subscribe: [\"cmd.west\", \"*.all\", \"_INBOX.>\"]", "") "}");
    other = leaf_joins_as("ali", "north", "");
    site = leaf_joins_as("site", "west", "");
    fake_route_heard(b);
    fake_leaf_heard(other);
    fake_leaf_say(site, "LS+ cmd.* w 2\r\n");
    cr_expect_str_eq(fake_route_heard(b),
                     "LS+ west SHOP cmd.west w 2\r\nLS+ west SHOP cmd.all w 2\r\n");
    cr_expect_str_eq(fake_leaf_heard(other), "LS+ cmd.west w 2\r\nLS+ cmd.all w 2\r\n");
    fake_leaf_say(site, "LS+ *.west w 1\r\nLS+ cmd.* w 3\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "SHOP cmd.west w 4\r\n"), 1);
    fake_leaf_say(site, "LS- cmd.* w\r\n");
    cr_expect_str_eq(fake_route_heard(b),
                     "LS+ west SHOP cmd.west w 1\r\nLS- west SHOP cmd.all w\r\n");
    fake_leaf_say(site, "LS+ _INBOX.* w 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "LS+ west SHOP _INBOX.* w 1\r\n");
}

/* Returns the LS+ line with this node's loop subject from the last greeting. */
static const char *own_loop_line(void)
{
    const char *line = strstr(greeting, "LS+ $LDS.");

    cr_assert_not_null(line, "%s", greeting);
    return text_of("%.*s\r\n", (int)strcspn(line, "\r"), line);
}

/* The next hub still knows the old loop subject, through a third hub and the one that hangs. */
Test(leaf_rules, failover_from_a_hung_hub_is_no_ring)
{
    struct leaf *hub = hub_accepts("", "");
    const char *stale = own_loop_line();

    peer_close(&hub->peer, STATUS_PEER_CLOSED);
    hub = hub_accepts("", "");
    fake_leaf_say(hub, stale);
    cr_assert_not(peer_is_closing(&hub->peer));
    fake_leaf_say(hub, own_loop_line());
    cr_expect(peer_is_closing(&hub->peer));
}
