/* Stream imports: on one shard, between shards, and over routes. */
#include "node/broker/account/stream_import.h"

#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>

/* SHOP exports streams to WEB, which exports some of them to FAR. */
#define SHOP                                                                                       \
    "SHOP { users: [ {user: ali, password: x} ], "                                                 \
    "exports: [ {stream: \"st.>\"}, {stream: \"w.*.*\"} ] }\n"
#define FAR                                                                                        \
    "FAR { users: [ {user: tom, password: x} ], "                                                  \
    "imports: [ {stream: {account: WEB, subject: \"shop.st.far\"}, to: here} ] }\n"
#define WEB(imports)                                                                               \
    "WEB { users: [ {user: eve, password: x}, "                                                    \
    "{user: kid, password: x, permissions: {subscribe: {deny: \"shop.st.secret\"}}} ], "           \
    "exports: [ {stream: \"shop.>\"} ], imports: [ " imports " ] }\n"
#define PREFIXED "{stream: {account: SHOP, subject: \"st.>\"}, prefix: shop}\n"
#define REORDERED "{stream: {account: SHOP, subject: \"w.*.*\"}, to: \"x.$2.$1\"}\n"

static struct client *ali;
static struct client *eve;

static void configure_and_join(unsigned shards)
{
    configure("accounts { " SHOP WEB(PREFIXED REORDERED) FAR "}");
    ali = join_as(0, "ali");
    eve = join_as(shards - 1, "eve");
}

static void open(unsigned shards)
{
    fixture_open(shards);
    configure_and_join(shards);
}

static void publish(struct client *c, const char *subject)
{
    sayf(c, "PUB %s 1\r\nx\r\n", subject);
}

/* Publishes one message to <subject> in SHOP, and returns what eve in WEB receives on a
 * subscription to <pattern>. */
static const char *receive_import(const char *pattern, const char *subject)
{
    sayf(eve, "SUB %s 7\r\n", pattern);
    publish(ali, subject);
    say(eve, "UNSUB 7\r\n");
    return heard(eve);
}

Test(stream_import, imported_stream_has_the_importers_subject)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        open(shards);
        cr_expect_str_eq(receive_import("shop.st.foo", "st.foo"), "MSG shop.st.foo 7 1\r\nx\r\n");
        cr_expect_str_eq(receive_import(">", "st.a.b"), "MSG shop.st.a.b 7 1\r\nx\r\n");
        cr_expect_str_eq(receive_import("*.*.b", "st.b"), "MSG shop.st.b 7 1\r\nx\r\n");
        cr_expect_str_eq(receive_import("*.*.b", "st.c"), "");
        cr_expect_str_eq(receive_import("x.2.*", "w.1.2"), "MSG x.2.1 7 1\r\nx\r\n");
        cr_expect_str_eq(receive_import("x.2.*", "w.2.1"), "");
        cr_expect_str_eq(receive_import("st.foo", "st.foo"), "");
        cr_expect_str_eq(receive_import(">", "other"), "");
        fixture_close();
    }
}

Test(stream_import, service_instance_is_not_registered_at_the_exporter)
{
    fixture_open(1);
    configure("accounts { SHOP { users: [ {user: ali, password: x} ], exports: [ {stream: \">\"} ] "
              "}\n" WEB("{stream: {account: SHOP, subject: \">\"}, prefix: e}") "}");
    ali = join_as(0, "ali");
    eve = join_as(0, "eve");
    cr_expect_str_eq(receive_import("e.$SRV.PING.db.1", "$SRV.PING.db.1"), "");
    cr_expect_str_neq(receive_import("e.$SRV.PING.db.*", "$SRV.PING.db.1"), "");
    fixture_close();
}

/* Messages of the importing account stay there, and reply subjects are not mapped. Importers
 * without subscriptions are no responders. */
Test(stream_import, messages_flow_only_to_the_importer)
{
    open(1);
    say(ali, "SUB inb 1\r\nPUB st.foo inb 1\r\nx\r\n");
    cr_expect_str_eq(heard(ali), "HMSG inb 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n");
    say(eve, "SUB shop.> 7\r\n");
    say(ali, "SUB > 2\r\nPUB st.foo _INBOX.1 1\r\nx\r\n");
    cr_expect_str_eq(heard(ali), "MSG st.foo 2 _INBOX.1 1\r\nx\r\n");
    cr_expect_str_eq(heard(eve), "MSG shop.st.foo 7 _INBOX.1 1\r\nx\r\n");
    publish(eve, "shop.st.foo");
    cr_expect_str_eq(heard(eve), "MSG shop.st.foo 7 1\r\nx\r\n");
    cr_expect_str_eq(heard(ali), "");
    fixture_close();
}

Test(stream_import, maximum_counts_messages_of_both_accounts)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        open(shards);
        say(eve, "SUB shop.st.foo 7\r\nUNSUB 7 3\r\n");
        publish(ali, "st.foo");
        publish(eve, "shop.st.foo");
        say(ali, "PUB st.foo 1\r\n3\r\nPUB st.foo 1\r\n4\r\n");
        cr_expect_str_eq(heard(eve), "MSG shop.st.foo 7 1\r\nx\r\nMSG shop.st.foo 7 1\r\nx\r\n"
                                     "MSG shop.st.foo 7 1\r\n3\r\n");
        cr_expect_eq(client_subscription_count(eve), 0);
        fixture_close();
    }
}

Test(stream_import, queue_group_has_members_in_both_accounts)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        size_t here = 0;
        size_t there = 0;

        open(shards);
        say(eve, "SUB shop.st.job workers 7\r\n");
        say(ali, "SUB st.job workers 7\r\n");
        for (int i = 0; i < 100; i++)
            publish(ali, "st.job");
        here = heard_bytes(ali).len / strlen("MSG st.job 7 1\r\nx\r\n");
        there = heard_bytes(eve).len / strlen("MSG shop.st.job 7 1\r\nx\r\n");
        cr_expect_eq(here + there, 100);
        cr_expect(here > 20 && there > 20, "%zu and %zu", here, there);
        fixture_close();
    }
}

Test(stream_import, permissions_apply_to_the_importers_subject)
{
    struct client *kid;

    open(2);
    kid = join_as(0, "kid");
    say(kid, "SUB shop.> 7\r\n");
    publish(ali, "st.secret");
    publish(ali, "st.open");
    cr_expect_str_eq(heard(kid), "MSG shop.st.open 7 1\r\nx\r\n");
    fixture_close();
}

Test(stream_import, imported_stream_can_be_imported_again)
{
    struct client *tom;

    open(2);
    tom = join_as(1, "tom");
    say(tom, "SUB * 7\r\n");
    publish(ali, "st.far");
    publish(ali, "st.near");
    cr_expect_str_eq(heard(tom), "MSG here 7 1\r\nx\r\n");
    publish(eve, "shop.st.far");
    cr_expect_str_eq(heard(tom), "MSG here 7 1\r\nx\r\n");
    fixture_close();
}

Test(stream_import, overlapping_imports_deliver_twice_up_to_the_maximum)
{
    fixture_open(1);
    configure("accounts { " SHOP WEB(
        PREFIXED "{stream: {account: SHOP, subject: \"st.a\"}, to: \"shop.st.a\"}") "}");
    ali = join_as(0, "ali");
    eve = join_as(0, "eve");
    cr_expect_str_eq(receive_import("shop.*.a", "st.a"),
                     "MSG shop.st.a 7 1\r\nx\r\nMSG shop.st.a 7 1\r\nx\r\n");
    say(eve, "SUB shop.*.a 7\r\nUNSUB 7 1\r\n");
    publish(ali, "st.a");
    cr_expect_str_eq(heard(eve), "MSG shop.st.a 7 1\r\nx\r\n");
    fixture_close();
}

/* Changes whenever an imported subscription that matches <subject> is added, removed or touched. */
static uint64_t exporter_stamp(const char *subject)
{
    struct bytes name = bytes_of_str(subject);

    return interest_stamp(interest_stamp_at(&ali->account->interest, name, bytes_hash(name)));
}

Test(stream_import, reload_does_no_work_for_unchanged_imports)
{
    uint64_t before;

    open(2);
    say(eve, "SUB > 7\r\n");
    say(join_as(0, "kid"), "SUB shop.st.> 1\r\n");
    before = exporter_stamp("w.1.2") + exporter_stamp("st.a");
    for (int i = 0; i < 3; i++)
        configure(text_of("accounts { " SHOP WEB(PREFIXED REORDERED) FAR " NEW%d {} }", i));
    cr_expect_eq(exporter_stamp("w.1.2") + exporter_stamp("st.a"), before);
    publish(ali, "w.1.2");
    cr_expect_str_eq(heard(eve), "MSG x.2.1 7 1\r\nx\r\n");
    configure("accounts { " SHOP WEB(
        PREFIXED "{stream: {account: SHOP, subject: \"w.*.*\"}, to: \"x.$1.$2\"}") FAR "}");
    cr_expect_neq(exporter_stamp("w.1.2") + exporter_stamp("st.a"), before);
    publish(ali, "w.1.2");
    cr_expect_str_eq(heard(eve), "MSG x.1.2 7 1\r\nx\r\n");
    fixture_close();
}

Test(stream_import, reload_follows_a_change_in_the_middle_of_a_chain)
{
    struct client *tom;

    open(2);
    tom = join_as(1, "tom");
    say(tom, "SUB here 1\r\n");
    configure("accounts { " FAR SHOP WEB(REORDERED) "}");
    publish(ali, "st.far");
    cr_expect_str_eq(heard(tom), "");
    configure("accounts { " FAR SHOP WEB(PREFIXED) "}");
    publish(ali, "st.far");
    cr_expect_str_eq(heard(tom), "MSG here 1 1\r\nx\r\n");
    fixture_close();
}

Test(stream_import, reload_changes_imports)
{
    open(2);
    say(eve, "SUB > 7\r\n");
    configure(
        "accounts { " SHOP WEB("{stream: {account: SHOP, subject: \"st.>\"}, prefix: new}") "}");
    publish(ali, "st.a");
    publish(ali, "w.1.2");
    cr_expect_str_eq(heard(eve), "MSG new.st.a 7 1\r\nx\r\n");
    configure("accounts { " SHOP "WEB { users: [ {user: eve, password: x} ] } }");
    publish(ali, "st.a");
    cr_expect_str_eq(heard(eve), "");
    configure("accounts { " SHOP WEB(PREFIXED) "}");
    publish(ali, "st.a");
    cr_expect_str_eq(heard(eve), "MSG shop.st.a 7 1\r\nx\r\n");
    fixture_close();
}

Test(stream_import, imports_survive_a_move_and_a_new_connect)
{
    open(2);
    say(eve, "SUB shop.> 7\r\n");
    say(ali, "HPUB st.a 12 13\r\nNATS/1.0\r\n\r\nx\r\n");
    cr_expect_str_eq(heard(eve), "HMSG shop.st.a 7 12 13\r\nNATS/1.0\r\n\r\nx\r\n");
    say(eve, "CONNECT {\"headers\":false,\"no_responders\":false}\r\n");
    say(ali, "HPUB st.a 12 13\r\nNATS/1.0\r\n\r\nx\r\n");
    cr_expect_str_eq(heard(eve), "MSG shop.st.a 7 1\r\nx\r\n");
    cr_assert(peer_move(&eve->peer, fixture.shards[0]));
    publish(ali, "st.a");
    cr_expect_str_eq(heard(eve), "MSG shop.st.a 7 1\r\nx\r\n");
    fixture_close();
}

Test(stream_import, interest_in_the_exporting_account_is_announced)
{
    struct fake_route *b;

    cluster_open(2);
    b = fake_route_dials_in("b");
    configure_and_join(2);
    fake_route_heard(b);
    say(eve, "SUB shop.*.foo 7\r\nSUB shop.*.job workers 8\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ SHOP st.foo\r\nRS+ SHOP st.job workers 1\r\n"
                                          "RS+ WEB shop.*.foo\r\nRS+ WEB shop.*.job workers 1\r\n");
    fake_route_say(b, "RMSG SHOP st.foo 1\r\nx\r\nRMSG SHOP st.job | workers 1\r\ny\r\n");
    cr_expect_str_eq(heard(eve), "MSG shop.st.foo 7 1\r\nx\r\nMSG shop.st.job 8 1\r\ny\r\n");
    say(eve, "UNSUB 7\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- WEB shop.*.foo\r\nRS- SHOP st.foo\r\n");
    leave(eve);
    cr_expect_str_eq(fake_route_heard(b),
                     "RS- WEB shop.*.job workers\r\nRS- SHOP st.job workers\r\n");
    fixture_close();
}

/* If any allocation fails, the client has the whole subscription or none. A reload must not leave half of one. */
Test(stream_import, out_of_memory_leaves_no_partial_subscription)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        open(2);
        out_of_memory_begin(nth, false);
        say(eve, "SUB shop.> 7\r\nSUB shop.*.foo workers 8\r\n");
        publish(ali, "st.foo");
        has_failed = out_of_memory_end();
        publish(ali, "st.foo");
        if (!has_failed)
            cr_expect_eq(heard_bytes(eve).len, 4 * strlen("MSG shop.st.foo 7 1\r\nx\r\n"));
        out_of_memory_begin(nth, false);
        turn_set_options(fixture.shards[1], &fixture.options);
        has_failed = out_of_memory_end() || has_failed;
        fixture_close();
    }
}

/* An account pays for names that collide. */
Test(stream_import, changed_subscription_is_no_collision)
{
    open(1);
    say(eve, "SUB shop.> 7\r\n");
    table_collisions = 0;
    client_touch_subscription(eve, client_find_subscription(eve, bytes_of_str("7")));
    cr_expect_eq(table_collisions, 0);
    fixture_close();
}

Test(stream_import, message_is_not_imported_if_its_prefix_makes_the_subject_too_long)
{
    fixture_open(1);
    fixture.options.max_control_line = 2 * TRANSFORM_RESULT_MAX;
    configure_and_join(1);
    cr_expect_str_eq(receive_import(">", text_of("st.%s", large('x', TRANSFORM_RESULT_MAX - 4))),
                     "");
    cr_expect_str_eq(receive_import(">", "st.a"), "MSG shop.st.a 7 1\r\nx\r\n");
    fixture_close();
}
