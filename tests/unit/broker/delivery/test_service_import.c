/* Requests to services in other accounts: on one shard, several shards, and other nodes. */
#include "node/broker/delivery/service_import.h"

#include "lib/nats/headers.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define SHOP(more)                                                                                 \
    "SHOP { users: [ {user: ali, password: x} ], exports: [ {service: \"stock.*\"}, "              \
    "{service: list, response: stream, threshold: 1s} ] " more " }\n"
#define WEB                                                                                        \
    "WEB { users: [ {user: eve, password: x}, {user: bob, password: x} ], exports: [ {service: "   \
    "\"ask.*\"} ], imports: [ {service: {account: SHOP, subject: \"stock.*\"}, to: \"ask.*\"}\n"   \
    "{service: {account: SHOP, subject: list}, share: true} ] }\n"
#define FAR                                                                                        \
    "FAR { users: [ {user: tom, password: x} ], "                                                  \
    "imports: [ {service: {account: WEB, subject: \"ask.7\"}, to: seven} ] }\n"

#define NOBODY "HMSG in 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n"

static struct client *ali; /* responds */
static struct client *eve; /* sends requests */

static void clients_join(unsigned shards)
{
    configure("accounts { " SHOP("") WEB FAR "}");
    ali = join_as(0, "ali");
    eve = join_as(shards - 1, "eve");
    say(eve, "SUB in 1\r\n");
}

static void open_node(unsigned shards)
{
    fixture_open(shards);
    clients_join(shards);
}

/* Splits the request that the responder has received into its reply subject and the rest. */
static char reply[64];

static const char *split_request(struct client *responder)
{
    const char *text = heard(responder);
    const char *at = strstr(text, "_R_.");
    static char rest[2048];

    reply[0] = '\0';
    if (at == NULL)
        return text;
    sscanf(at, "%63s", reply);
    snprintf(rest, sizeof rest, "%.*s*%s", (int)(at - text), text, at + strlen(reply));
    return rest;
}

static void respond(struct client *responder, const char *payload)
{
    sayf(responder, "PUB %s %zu\r\n%s\r\n", reply, strlen(payload), payload);
}

#define INFO(text) "NATS/1.0\r\nNats-Request-Info: " text "\r\n\r\n"

Test(service_import, request_reaches_the_exporter_and_the_response_returns)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        open_node(shards);
        say(ali, "SUB stock.* 5\r\n");
        say(eve, "PUB ask.7 in 2\r\nhi\r\n");
        cr_expect_str_eq(split_request(ali),
                         "HMSG stock.7 5 * 46 48\r\n" INFO("{\"acc\":\"WEB\"}") "hi\r\n");
        respond(ali, "yes");
        respond(ali, "no");
        cr_expect_str_eq(heard(eve), "MSG in 1 3\r\nyes\r\n");
        say(eve, "PUB ask.7 2\r\nhi\r\n");
        cr_expect_str_eq(heard(ali), "HMSG stock.7 5 46 48\r\n" INFO("{\"acc\":\"WEB\"}") "hi\r\n");
        fixture_close();
    }
}

Test(service_import, only_the_node_describes_the_client)
{
    open_node(1);
    say(ali, "SUB > 5\r\n");
    eve->peer.rtt_ns = 17;
    say(eve, "HPUB ask.7 in 45 46\r\nNATS/1.0\r\nnats-request-info: forged\r\nA: b\r\n\r\nx\r\n");
    cr_expect_str_eq(split_request(ali),
                     "HMSG stock.7 5 * 61 62\r\nNATS/1.0\r\n"
                     "Nats-Request-Info: {\"acc\":\"WEB\",\"rtt\":17}\r\nA: b\r\n\r\nx\r\n");
    say(eve, "PUB list in 0\r\n\r\n");
    cr_expect_not_null(
        strstr(split_request(ali),
               "{\"start\":\"1970-01-01T00:16:40.000Z\",\"host\":\"192.0.2.7\",\"id\":2,"
               "\"acc\":\"WEB\",\"user\":\"eve\",\"rtt\":17,\"server\":\"world\","
               "\"kind\":\"Client\",\"client_type\":\"nats\"}"));
    fixture_close();
}

#define OURS "Nats-Request-Info: {\"acc\":\"WEB\"}\r\n"

/* Checks the block that the service receives for a request with <block>. A client cannot send a malformed one, but a
 * hub can, so the function that rewrites it is called directly. */
static void expect_headers(const char *block, size_t len, const char *seen)
{
    const struct headers_field added[] = {{"Nats-Request-Info", bytes_of_str("{\"acc\":\"WEB\"}")},
                                          {}};
    const struct headers_change change = {added, (const char *const[]){"Nats-Request-Info", NULL}};
    char out[1024] = "";

    sayf(eve, "HPUB ask.7 %zu %zu\r\n", len, len);
    say_bytes(eve, bytes_of(block, len));
    say(eve, "\r\n");
    if (len == 0 || headers_check(bytes_of(block, len)) != HEADERS_MALFORMED) {
        cr_expect_str_eq(strstr(heard(ali), "NATS/1.0"), seen, "%s", block);
        return;
    }
    cr_expect_str_empty(heard(ali), "%s", block);
    cr_assert_lt(headers_rewrite_room(bytes_of(block, len), &change) + 2, sizeof out);
    memcpy(headers_rewrite(bytes_of(block, len), &change, out), "\r\n", sizeof "\r\n");
    cr_expect_str_eq(out, seen, "%s", block);
}

#define EXPECT_HEADERS(block, seen) expect_headers(block, sizeof(block) - 1, seen "\r\n\r\n")

Test(service_import, forged_request_info_headers_are_removed)
{
    open_node(1);
    say(ali, "SUB stock.* 5\r\n");
    EXPECT_HEADERS("NATS/1.0\r\n Nats-Request-Info: x\r\nA: b\r\n\r\n",
                   "NATS/1.0\r\n" OURS "A: b\r\n");
    EXPECT_HEADERS("NATS/1.0\r\nA: b\r\n\0Nats-Request-Info : x\r\n\r\n",
                   "NATS/1.0\r\n" OURS "A: b\r\n");
    EXPECT_HEADERS("NATS/1.0\r\nA: b\nNats-Request-Info: x\n\n", "NATS/1.0\r\n" OURS "A: b\r\n");
    EXPECT_HEADERS("NATS/1.0\r\nA: b\r\nNats-Request-Info: x\r\n y\r\n\tz: z\r\nC: d\r\n\r\n",
                   "NATS/1.0\r\n" OURS "A: b\r\nC: d\r\n");
    EXPECT_HEADERS("NATS/1.0\r\nNats-Request-Infos: x\r\n\r\n",
                   "NATS/1.0\r\n" OURS "Nats-Request-Infos: x\r\n");
    fixture_close();
}

Test(service_import, malformed_header_blocks_forge_and_hide_nothing)
{
    open_node(1);
    say(ali, "SUB stock.* 5\r\n");
    EXPECT_HEADERS("NATS/1.0 100 Idle\r\n\r\n", "NATS/1.0 100 Idle\r\n" OURS);
    EXPECT_HEADERS("NATS/1.0  Nats-Request-Info: x\r\n\r\n", "NATS/1.0\r\n" OURS);
    EXPECT_HEADERS("Nats-Request-Info: x\r\nA: b\r\n\r\n", "NATS/1.0\r\n" OURS "A: b\r\n");
    EXPECT_HEADERS("NATS/1.0\r\n\r\nNats-Request-Info: x\r\n\r\n", "NATS/1.0\r\n" OURS);
    EXPECT_HEADERS("\r\nNats-Request-Info: x\r\n\r\n", "NATS/1.0\r\n" OURS);
    EXPECT_HEADERS("NATS/1.0\r\n x\r\nA: b\r\n c\r\nno header\r\n\r\n",
                   "NATS/1.0\r\n" OURS "A: b c\r\n");
    EXPECT_HEADERS("NATS/1.0\r\nA: b\r\nNats-Request-Info: x", "NATS/1.0\r\n" OURS "A: b\r\n");
    EXPECT_HEADERS("", "NATS/1.0\r\n" OURS);
    fixture_close();
}

Test(service_import, requester_gets_503_without_responders_in_both_accounts)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        struct client *bob;

        open_node(shards);
        say(eve, "PUB ask.7 in 2\r\nhi\r\n");
        cr_expect_str_eq(heard(eve), NOBODY);
        bob = join_as(0, "bob");
        say(bob, "SUB ask.7 9\r\n");
        say(eve, "PUB ask.7 in 2\r\nhi\r\n");
        cr_expect_str_eq(heard(bob), "MSG ask.7 9 in 2\r\nhi\r\n");
        cr_expect_str_eq(heard(eve), "");
        say(ali, "SUB stock.* 5\r\n");
        say(eve, "PUB ask.7 in 2\r\nhi\r\nPUB ask.7 in 2\r\nho\r\n");
        cr_expect_str_eq(heard(bob), "MSG ask.7 9 in 2\r\nhi\r\nMSG ask.7 9 in 2\r\nho\r\n");
        cr_expect_not_null(strstr(heard(ali), "ho\r\n"));
        fixture_close();
    }
}

/* Subscribers on another shard unsubscribe while the request is on its way to them. */
Test(service_import, requester_gets_503_when_responders_have_just_left)
{
    struct client *bob;
    struct client *tom;

    open_node(2);
    bob = join_as(0, "bob");
    tom = join_as(1, "tom");
    say(tom, "SUB in 1\r\n");
    for (unsigned stays = 0; stays <= 1; stays++) {
        say(ali, "SUB stock.* 5\r\n");
        say(bob, "SUB ask.* 5\r\n");
        fixture.is_still = true;
        say(eve, "PUB ask.7 in 2\r\nhi\r\n");
        say(tom, "PUB seven in 2\r\nhi\r\n");
        say(ali, "UNSUB 5\r\n");
        say(bob, stays ? "" : "UNSUB 5\r\n");
        fixture.is_still = false;
        cr_expect_str_eq(heard(eve), "");
        fixture_carry();
        cr_expect_str_eq(heard(eve), stays ? "" : NOBODY);
        cr_expect_str_eq(heard(tom), stays ? "" : NOBODY);
    }
    fixture_close();
}

Test(service_import, stream_of_responses_ends_with_an_empty_payload_or_a_timeout)
{
    open_node(2);
    say(ali, "SUB list 5\r\n");
    say(eve, "PUB list in 2\r\nhi\r\n");
    split_request(ali);
    respond(ali, "a");
    pass(0.9);
    respond(ali, "b");
    pass(0.9);
    respond(ali, "");
    respond(ali, "c");
    cr_expect_str_eq(heard(eve), "MSG in 1 1\r\na\r\nMSG in 1 1\r\nb\r\nMSG in 1 0\r\n\r\n");
    say(eve, "PUB list in 2\r\nhi\r\n");
    split_request(ali);
    pass(1.1);
    respond(ali, "late");
    cr_expect_null(strstr(heard(eve), "late"));
    fixture_close();
}

Test(service_import, response_may_have_a_reply_subject)
{
    open_node(2);
    say(ali, "SUB stock.* 5\r\nSUB back 6\r\n");
    say(eve, "PUB ask.7 in 2\r\nhi\r\n");
    split_request(ali);
    sayf(ali, "PUB %s back 4\r\nwho?\r\n", reply);
    cr_expect_str_eq(split_request(eve), "MSG in 1 * 4\r\nwho?\r\n");
    respond(eve, "me");
    cr_expect_str_eq(heard(ali), "MSG back 6 2\r\nme\r\n");
    fixture_close();
}

Test(service_import, other_accounts_cannot_respond)
{
    struct client *tom;

    open_node(2);
    say(ali, "SUB stock.* 5\r\n");
    tom = join_as(1, "tom");
    say(eve, "PUB ask.7 in 2\r\nhi\r\n");
    split_request(ali);
    respond(tom, "forged");
    respond(eve, "forged");
    cr_expect_str_eq(heard(eve), "");
    respond(ali, "true");
    cr_expect_str_eq(heard(eve), "MSG in 1 4\r\ntrue\r\n");
    fixture_close();
}

Test(service_import, request_may_pass_through_several_accounts)
{
    struct client *tom;

    open_node(2);
    say(ali, "SUB stock.* 5\r\n");
    tom = join_as(0, "tom");
    say(tom, "SUB in 1\r\nPUB seven in 2\r\nhi\r\n");
    cr_expect_str_eq(split_request(ali), "HMSG stock.7 5 * 58 60\r\n" INFO(
                                             "{\"acc\":\"FAR\",\"svc\":\"WEB\"}") "hi\r\n");
    respond(ali, "far");
    cr_expect_str_eq(heard(tom), "MSG in 1 3\r\nfar\r\n");
    fixture_close();
}

/* Two accounts whose mappings send requests back and forth. */
#define CIRCLE(name, other)                                                                        \
    name " { users: [ {user: " name ", password: x} ], exports: [ {service: a} ], mappings: { a: " \
         "b }, imports: [ {service: {account: " other ", subject: a}, to: b} ] }\n"

Test(service_import, mappings_of_the_exporter_apply_without_endless_loops)
{
    struct client *one;

    open_node(1);
    configure("accounts { " SHOP(", mappings: { \"stock.*\": \"v2.$1\" }") WEB FAR "}");
    say(ali, "SUB v2.* 5\r\n");
    say(eve, "PUB ask.7 in 2\r\nhi\r\n");
    cr_expect_not_null(strstr(split_request(ali), "HMSG v2.7 5 * "));
    fixture_close();
    fixture_open(1);
    configure("accounts { " CIRCLE("ONE", "TWO") CIRCLE("TWO", "ONE") "}");
    one = join_as(0, "ONE");
    say(one, "SUB in 1\r\nPUB b in 2\r\nhi\r\n");
    cr_expect_str_eq(heard(one), text_of("%s" NOBODY, refusal_of("b", LOSS_IMPORT_FAILED)));
    fixture_close();
}

/* SHOP maps requests for "a" back to WEB, as "admin.stop". */
Test(service_import, imports_do_not_bypass_the_clients_permissions)
{
    struct client *bob;

    fixture_open(1);
    configure("accounts {\n"
              "SHOP { users: [ {user: ali, password: x} ], exports: [ {service: a} ],\n"
              "imports: [ {service: {account: WEB, subject: admin.stop}, to: a} ] }\n"
              "WEB { users: [ {user: bob, password: x},\n"
              "{user: eve, password: x, permissions { publish { deny: \"admin.>\" } } } ],\n"
              "exports: [ {service: admin.stop} ],\n"
              "imports: [ {service: {account: SHOP, subject: a} } ] } }");
    bob = join_as(0, "bob");
    eve = join_as(0, "eve");
    say(bob, "SUB admin.* 1\r\n");
    say(eve, "SUB in 1\r\nPUB a in 2\r\nhi\r\n");
    cr_expect_str_eq(heard(bob), "");
    cr_expect_str_eq(heard(eve),
                     "-ERR 'Permissions Violation for Publish to \"a\", dropped (publish_denied): "
                     "its service import leads to a denied subject'\r\n" NOBODY);
    say(bob, "PUB a 2\r\nhi\r\n");
    cr_expect_not_null(strstr(heard(bob), "hi\r\n"));
    fixture_close();
}

Test(service_import, denied_reply_subjects_are_rejected)
{
    open_node(2);
    configure("accounts { SHOP { users: [ {user: ali, password: x, permissions {\n"
              "publish { deny: \"admin.>\" } } } ],\n"
              "exports: [ {service: \"stock.*\"}, {service: list} ] }\n" WEB FAR "}");
    say(ali, "SUB stock.* 5\r\n");
    say(eve, "PUB ask.7 in 2\r\nhi\r\n");
    split_request(ali);
    sayf(ali, "PUB %s admin.stop 0\r\n\r\n", reply);
    cr_expect_str_eq(heard(ali),
                     "-ERR 'Permissions Violation for Publish with Reply of \"admin.stop\"; the "
                     "user needs a publish permission for this subject, which is no inbox'\r\n");
    respond(ali, "yes");
    cr_expect_str_eq(heard(eve), "MSG in 1 3\r\nyes\r\n");
    fixture_close();
}

Test(service_import, deny_list_of_a_responder_always_applies)
{
    static const char *const denied[] = {"_R_.>", "unused", ">"};

    for (unsigned i = 0; i < 3; i++) {
        char text[1024];
        struct fake_route *b;

        cluster_open(2);
        b = fake_route_dials_in("b");
        snprintf(text, sizeof text,
                 "accounts { SHOP { users: [ {user: ali, password: x, permissions {\n"
                 "publish { deny: [\"%s\", \"admin.>\"] }, allow_responses: true } } ],\n"
                 "exports: [ {service: \"stock.*\"}, {service: list} ] }\n" WEB "}",
                 denied[i]);
        configure(text);
        ali = join_as(0, "ali");
        eve = join_as(1, "eve");
        say(eve, "SUB in 1\r\n");
        say(ali, "SUB stock.* 5\r\n");
        say(eve, "PUB ask.7 in 2\r\nhi\r\n");
        split_request(ali);
        respond(ali, "yes");
        cr_expect_str_eq(heard(eve), i == 0 ? "" : "MSG in 1 3\r\nyes\r\n", "deny %s", denied[i]);
        heard(ali);
        fake_route_say(b, "RMSG SHOP stock.8 admin.stop 2\r\nhi\r\n");
        cr_expect_str_eq(heard(ali), "MSG stock.8 5 admin.stop 2\r\nhi\r\n");
        say(ali, "PUB admin.stop 0\r\n\r\n");
        cr_expect_str_eq(heard(ali),
                         "-ERR 'Permissions Violation for Publish to \"admin.stop\"'\r\n");
        fixture_close();
    }
}

/* One subject can reach several services in different accounts. */
Test(service_import, mappings_of_accounts_are_separate)
{
    struct client *tom;

    fixture_open(1);
    configure("accounts { " SHOP(
        ", mappings: { \"stock.*\": \"v2.$1\" }") "MORE { users: [ {user: tom, password: x} ], "
                                                  "exports: [ {service: \"more.*\"} ] }\n"
                                                  "WEB { users: [ {user: eve, password: x} ], "
                                                  "mappings: { \"old.*\": \"new.$1\" },"
                                                  "imports: [ {service: {account: SHOP, subject: "
                                                  "\"stock.*\"}, to: \"new.*\"}\n"
                                                  "{service: {account: MORE, subject: \"more.*\"}, "
                                                  "to: \"new.*\"} ] } }");
    ali = join_as(0, "ali");
    tom = join_as(0, "tom");
    eve = join_as(0, "eve");
    say(ali, "SUB > 5\r\n");
    say(tom, "SUB > 5\r\n");
    say(eve, "SUB in 1\r\nPUB old.7 in 2\r\nhi\r\n");
    cr_expect_not_null(strstr(split_request(ali), "HMSG v2.7 5 * "));
    respond(ali, "a");
    cr_expect_not_null(strstr(split_request(tom), "HMSG more.7 5 * "));
    respond(tom, "b");
    cr_expect_str_eq(heard(eve), "MSG in 1 1\r\na\r\nMSG in 1 1\r\nb\r\n");
    fixture_close();
}

/* The pending request stays with the shard that has sent it. */
Test(service_import, client_that_moves_to_another_shard_gets_its_response)
{
    open_node(2);
    say(ali, "SUB stock.* 5\r\n");
    say(eve, "PUB ask.7 in 2\r\nhi\r\n");
    split_request(ali);
    cr_assert(peer_move(&eve->peer, fixture.shards[0]));
    respond(ali, "yes");
    cr_expect_str_eq(heard(eve), "MSG in 1 3\r\nyes\r\n");
    fixture_close();
}

Test(service_import, reload_changes_the_imported_services)
{
    open_node(2);
    say(ali, "SUB stock.* 5\r\n");
    say(eve, "PUB ask.7 in 2\r\nhi\r\n");
    split_request(ali);
    configure("accounts { " SHOP("") "WEB { users: [ {user: eve, password: x} ] } }");
    respond(ali, "yes");
    cr_expect_str_eq(heard(eve), "MSG in 1 3\r\nyes\r\n");
    say(eve, "PUB ask.7 in 2\r\nhi\r\n");
    cr_expect_str_eq(heard(eve), NOBODY);
    fixture_close();
}

#define TENANT(name)                                                                               \
    name " { users: [ {user: " name ", password: x} ], "                                           \
         "imports: [ {service: {account: SHOP, subject: \"stock.*\"}} ] }\n"

Test(service_import, requests_from_many_accounts_share_a_plan)
{
    struct client *tenants[4];
    uint64_t built;

    fixture_open(1);
    configure("accounts { " SHOP("") TENANT("t0") TENANT("t1") TENANT("t2") TENANT("t3") "}");
    ali = join_as(0, "ali");
    say(ali, "SUB stock.* 1\r\n");
    for (int i = 0; i < 4; i++) {
        char name[] = {'t', (char)('0' + i), '\0'};

        tenants[i] = join_as(0, name);
    }
    for (int i = 0; i < 4; i++)
        say(tenants[i], "PUB stock.7 1\r\nx\r\n");
    built = fixture.shards[0]->delivery->plans.built;
    for (int i = 0; i < 40; i++)
        say(tenants[i % 4], "PUB stock.7 1\r\nx\r\n");
    cr_expect_eq(fixture.shards[0]->delivery->plans.built, built);
    cr_expect_eq(count_of(heard(ali), "MSG stock.7 1 "), 44);
    fixture_close();
}

Test(service_import, response_from_another_node_returns)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        struct fake_route *b;
        char prefix[32];

        cluster_open(shards);
        b = fake_route_dials_in("b");
        clients_join(shards);
        fake_route_heard(b);
        fake_route_say(b, "RS+ SHOP stock.*\r\n");
        say(eve, "PUB ask.7 in 2\r\nhi\r\n");
        cr_expect_eq(sscanf(fake_route_heard(b),
                            "RS+ SHOP %31s HMSG SHOP stock.7 + %63s _sys_.WEB 46 48", prefix,
                            reply),
                     2);
        cr_expect_eq(strncmp(prefix, reply, strlen(prefix) - 1), 0, "%s %s", prefix, reply);
        fake_route_sayf(b, "RMSG SHOP %s | w w 3\r\nyes\r\n", reply); /* for a queue group only */
        cr_expect_str_eq(heard(eve), "");
        fake_route_sayf(b, "RMSG SHOP %s 3\r\nyes\r\n", reply);
        cr_expect_str_eq(heard(eve), "MSG in 1 3\r\nyes\r\n");

        say(ali, "SUB stock.8 5\r\n");
        fake_route_heard(b);
        fake_route_say(b, "RS+ SHOP _R_.other.>\r\nRMSG SHOP stock.8 _R_.other.abc 2\r\nhi\r\n");
        cr_expect_str_eq(split_request(ali), "MSG stock.8 5 * 2\r\nhi\r\n");
        respond(ali, "yes");
        cr_expect_str_eq(fake_route_heard(b), "RMSG SHOP _R_.other.abc 3\r\nyes\r\n");
        fixture_close();
    }
}

Test(service_import, large_request_and_response_arrive)
{
    static char large[100001];

    memset(large, 'x', sizeof large - 1);
    open_node(2);
    say(ali, "SUB stock.* 5\r\n");
    sayf(eve, "PUB ask.7 in %zu\r\n%s\r\n", sizeof large - 1, large);
    cr_expect_eq(sscanf(heard(ali), "HMSG stock.7 5 %63s 46 100046", reply), 1);
    respond(ali, large);
    cr_expect_eq(heard_bytes(eve).len, strlen("MSG in 1 100000\r\n\r\n") + 100000);
    fixture_close();
}

/* Whichever allocation fails, nothing leaks, and the next request is answered. */
Test(service_import, out_of_memory_loses_only_the_request)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        open_node(2);
        say(ali, "SUB stock.* 5\r\n");
        out_of_memory_begin(nth, false);
        say(eve, "PUB ask.7 in 2\r\nhi\r\n");
        has_failed = out_of_memory_end();
        heard(ali);
        if (!peer_is_closing(&eve->peer)) {
            heard(eve);
            say(eve, "PUB ask.7 in 2\r\nhi\r\n");
            split_request(ali);
            out_of_memory_begin(nth, false);
            respond(ali, "yes");
            has_failed = out_of_memory_end() || has_failed;
        }
        fixture_close();
    }
}

/* The answer would be a request without a description of its client. */
Test(service_import, answer_of_the_node_is_no_request)
{
    fixture_open(1);
    system_open();
    clients_join(1);
    say(ali, "SUB stock.7 1\r\n");
    say(eve, "PUB $SYS.REQ.USER.INFO ask.7 0\r\n\r\n");
    cr_expect_str_eq(heard(ali), "");
    fixture_close();
}
