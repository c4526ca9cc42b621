/* Values that end with their clients, and notices about values that end. tests/sim plays them between whole nodes. */
#include "tests/unit/features/values/value_lines.h"

#include <criterion/criterion.h>

#define RULE(more) "last_value: [ {subject: \"p.>\", presence: true" more "}, \"v.>\" ]\n"
#define PUBLISH "PUB p.a 1\r\nx\r\n"

static struct client *watcher;

static void begin_watching(const char *configuration)
{
    cluster_open(3);
    configure(configuration);
    watcher = join(1);
    say(watcher, "SUB *.* 1\r\n");
    heard(watcher);
}

TestSuite(presence, .fini = fixture_close);

static const char *notice(const char *subject, const char *why)
{
    const char *headers =
        text_of("NATS/1.0\r\nNats-Last-Value-Age: 0\r\nNats-Last-Value-Deleted: %s\r\n\r\n", why);

    return text_of("HMSG %s 1 %zu %zu\r\n%s\r\n", subject, strlen(headers), strlen(headers),
                   headers);
}

static struct client *holder(unsigned shard)
{
    struct client *c = join(shard);

    say(c, PUBLISH);
    heard(watcher);
    return c;
}

static uint64_t values(void)
{
    return probe_figures(&fixture.broker.global).values;
}

/* Leaves out PING and INFO. */
static const char *messages_of(struct client *c)
{
    struct bytes rest = heard_bytes(c);
    const char *text = "";

    while (rest.len > 0) {
        struct bytes line = bytes_take_until(&rest, '\n');

        if (!bytes_start_with(line, bytes_of_str("PING")) &&
            !bytes_start_with(line, bytes_of_str("INFO")))
            text = text_of("%s%.*s\n", text, BYTES_ARG(line));
    }
    return text;
}

/* Routes answer their PINGs meanwhile. */
static const char *heard_within(double seconds)
{
    for (int i = 0; i < 20; i++) {
        pass(seconds / 20);
        fixture_carry();
        for (struct route *r = test_cluster.routes; r != NULL; r = r->next) {
            while (r->peer.pongs_due > 0 && !peer_is_closing(&r->peer))
                turn_input(&r->peer, bytes_of_str("PONG\r\n"), NULL, fixture.now_ns);
        }
    }
    return messages_of(watcher);
}

static struct fake_route *node(const char *name)
{
    return answer_greeting(new_node(name), "");
}

static void send_value(struct fake_route *n)
{
    fake_route_say(n, entry("p.a", in(0), "x"));
}

Test(presence, value_ends_a_grace_time_after_its_client)
{
    struct client *c;

    begin_watching(RULE(""));
    c = holder(2);
    cr_expect_str_eq(heard_within(30), "");
    leave(c);
    cr_expect_str_eq(heard_within(4.9), "");
    cr_expect_str_eq(heard_within(0.2), notice("p.a", "client_gone"));
    cr_expect_eq(values(), 0);
    cr_expect_str_eq(heard_within(30), "");
}

Test(presence, client_reconnects_unnoticed)
{
    begin_watching(RULE(", grace: 2s"));
    leave(holder(0));
    cr_expect_str_eq(heard_within(1.9), "");
    holder(2);
    cr_expect_str_eq(heard_within(30), "");
}

Test(presence, value_ends_with_the_last_of_two_clients_in_either_order)
{
    begin_watching(RULE(""));
    for (unsigned first = 0; first < 2; first++) {
        struct client *tabs[] = {holder(0), holder(2)};

        leave(tabs[first]);
        cr_expect_str_eq(heard_within(20), "");
        leave(tabs[1 - first]);
        cr_expect_str_eq(heard_within(6), notice("p.a", "client_gone"));
    }
}

Test(presence, other_values_outlive_their_client)
{
    struct client *c;

    begin_watching(RULE(""));
    c = join(0);
    say(c, "PUB v.a 1\r\nx\r\n");
    heard(watcher);
    leave(c);
    cr_expect_str_eq(heard_within(20), "");
    cr_expect_eq(values(), 1);
}

Test(presence, deletion_is_marked_and_no_second_notice_follows)
{
    struct client *c;

    begin_watching(RULE(""));
    c = holder(0);
    say(c, "PUB p.a 0\r\n\r\n");
    leave(c);
    cr_expect_str_eq(
        heard_within(20),
        "HMSG p.a 1 46 46\r\nNATS/1.0\r\nNats-Last-Value-Deleted: deleted\r\n\r\n\r\n");
}

Test(presence, publisher_cannot_forge_a_reason)
{
    struct client *c;

    begin_watching(RULE(""));
    c = join(0);
    say(c, "HPUB v.a 46 47\r\nNATS/1.0\r\nnats-last-value-deleted: expired\r\n\r\nx\r\n");
    cr_expect_null(strstr(heard(watcher), "expired"));
    say(c, "HPUB v.a 46 46\r\nNATS/1.0\r\nNats-Last-Value-Deleted: expired\r\n\r\n\r\n");
    cr_expect_str_eq(
        heard(watcher),
        "HMSG v.a 1 46 46\r\nNATS/1.0\r\nNats-Last-Value-Deleted: deleted\r\n\r\n\r\n");
}

Test(presence, held_value_expires_once)
{
    struct client *c;

    begin_watching(RULE(", max_age: 10s"));
    c = holder(0);
    cr_expect_str_eq(heard_within(12), notice("p.a", "expired"));
    leave(c);
    cr_expect_str_eq(heard_within(20), "");
}

Test(presence, eviction_is_reported_unless_the_subject_has_a_value_again)
{
    begin_watching("last_value: \"v.>\"\nauthorization { limits { max_last_values: 1 } }");
    say(join(0), "PUB v.a 1\r\nx\r\nPUB v.b 1\r\nx\r\nPUB v.a 1\r\nx\r\n");
    cr_expect_str_eq(heard_within(1),
                     text_of("MSG v.a 1 1\r\nx\r\nMSG v.b 1 1\r\nx\r\nMSG v.a 1 1\r\nx\r\n%s",
                             notice("v.b", "evicted")));
}

Test(presence, notice_that_overtakes_its_message_from_a_third_shard_is_repeated)
{
    begin_watching("last_value: \"v.>\"\nauthorization { limits { max_last_values: 1 } }");
    say(join(2), "PUB v.a 1\r\nx\r\nPUB v.b 1\r\nx\r\nPUB v.a 1\r\nx\r\n");
    cr_expect_eq(count_of(strstr(heard_within(1), "MSG v.b 1 1\r\n"), notice("v.b", "evicted")), 1);
}

Test(presence, notice_from_another_shard_does_not_follow_a_later_value)
{
    struct client *c;

    begin_watching(RULE(""));
    c = join(1);
    leave(holder(0));
    fixture.is_still = true;
    pass(6);
    say(c, PUBLISH);
    fixture.is_still = false;
    cr_expect_str_eq(heard_within(1), "MSG p.a 1 1\r\nx\r\n");
}

Test(presence, notice_follows_permissions_and_no_import)
{
    struct client *importer;
    struct client *denied;
    struct client *c;

    cluster_open(2);
    configure("accounts { A { exports: [{stream: \"p.>\"}], users: [{user: ann, password: x}\n"
              "{user: eve, password: x, permissions: {subscribe: {deny: p.a}}}]\n" RULE(
                  "") "}\n"
                      "B { imports: [{stream: {account: A, subject: \"p.>\"}}]\n"
                      "users: [{user: bob, password: x}] } }");
    watcher = join_as(1, "ann");
    importer = join_as(1, "bob");
    denied = join_as(1, "eve");
    say(watcher, "SUB p.> 1\r\n");
    say(importer, "SUB p.> 1\r\n");
    say(denied, "SUB p.> 1\r\n");
    c = join_as(0, "ann");
    say(c, PUBLISH);
    heard(watcher);
    leave(c);
    cr_expect_str_eq(heard_within(6), notice("p.a", "client_gone"));
    cr_expect_str_eq(messages_of(importer), "MSG p.a 1 1\r\nx\r\n");
    cr_expect_str_eq(messages_of(denied), "");
}

Test(presence, many_values_of_one_client_all_end)
{
    struct client *c;

    begin_watching(RULE(""));
    c = join(0);
    for (int i = 0; i < 3000; i++)
        sayf(c, "PUB p.many.%d 1\r\nx\r\n", i);
    leave(c);
    cr_expect_eq(values(), 3000);
    heard_within(6);
    cr_expect_eq(values(), 0);
}

Test(presence, reload_adds_and_removes_the_rule)
{
    begin_watching("last_value: \"p.>\"");
    leave(holder(0));
    configure(RULE(""));
    cr_expect_str_eq(heard_within(7), notice("p.a", "expired"));
    leave(holder(0));
    configure("last_value: \"p.>\"");
    cr_expect_str_eq(heard_within(20), "");
    cr_expect_eq(values(), 1);
}

Test(presence, node_announces_its_holds_and_keeps_notices_to_itself)
{
    struct client *c;
    struct fake_route *b;
    const char *lines;

    begin_watching(RULE(""));
    c = holder(2);
    b = node("b");
    fake_route_say(b, "RS+ $G p.>\r\n");
    cr_expect_not_null(strstr(fake_route_heard(b), "LVSYNC $G HOLD p.a yes\r\n"));
    leave(c);
    heard_within(6);
    lines = fake_route_heard(b);
    cr_expect_not_null(strstr(lines, "LVSYNC $G HOLD p.a client_gone\r\n"));
    cr_expect_null(strstr(lines, "MSG $G"));
}

Test(presence, value_of_a_lost_node_returns_only_with_its_holder)
{
    struct fake_route *b;
    struct fake_route *c;

    begin_watching(RULE(""));
    b = node("b");
    fake_route_say(b, "LVSYNC $G HOLD p.a yes\r\n");
    send_value(b);
    cr_expect_not_null(strstr(heard_within(20), "\r\nx\r\n"));
    fake_route_leaves(b);
    cr_expect_str_eq(heard_within(6), notice("p.a", "node_lost"));
    c = node("c");
    send_value(c);
    cr_expect_eq(values(), 0);
    b = node("b");
    fake_route_say(b, "LVSYNC $G HOLD p.a yes\r\n");
    send_value(b);
    cr_expect_not_null(strstr(heard_within(20), "\r\nx\r\n"));
    cr_expect_eq(values(), 1);
}

/* The other node may have ended the value meanwhile. */
Test(presence, hold_is_followed_by_its_value)
{
    begin_watching(RULE(""));
    holder(0);
    cr_expect_not_null(strstr(fake_route_heard(node("b")), "HOLD p.a yes\r\nLVAL $G p.a message "));
}

Test(presence, value_from_a_leaf_node_lasts_while_it_is_repeated)
{
    struct leaf *leaf;

    begin_watching(RULE(""));
    fake_leafs_begin();
    leaf = fake_leaf_joins("west");
    for (int i = 0; i < 3; i++) {
        fake_leaf_say(leaf, "LMSG p.a 1\r\nx\r\n");
        cr_expect_str_eq(heard_within(4), "MSG p.a 1 1\r\nx\r\n");
    }
    cr_expect_str_eq(heard_within(2), notice("p.a", "expired"));
}

Test(presence, greeting_ends_only_the_holds_that_are_not_repeated)
{
    struct fake_route *b;

    begin_watching(RULE(""));
    b = node("b");
    fake_route_sayf(b,
                    "%sRMSG $G p.a 1\r\nx\r\nRMSG $G p.b 1\r\nx\r\n"
                    "LVSYNC $G HOLD p.a yes\r\nLVSYNC $G HOLD p.b yes\r\n",
                    lver(in(0), 2));
    heard_within(1);
    fake_route_say(b, "LVSYNC $G HAVE first 1 8\r\nLVSYNC $G HOLD p.a yes\r\n");
    cr_expect_str_eq(heard_within(20), notice("p.b", "node_lost"));
}

Test(presence, slow_node_is_greeted_again_if_it_has_missed_the_end_of_a_hold)
{
    struct fake_route *b;
    struct client *c;

    begin_watching(RULE(""));
    c = holder(0);
    b = node("b");
    leave(c);
    heard_within(20);
    cr_expect_eq(count_of(fake_route_heard(b), "HAVE first"), 1);
    have(b, "reply", "");
    cr_expect_eq(count_of(fake_route_heard(b), "LVSYNC"), 0);
}

Test(presence, value_beyond_the_limit_for_holds_does_not_outlive_its_client)
{
    struct client *c;

    begin_watching(RULE("") "authorization { limits { max_last_value_bytes: 4kb } }");
    c = join(0);
    fixture_keep_log();
    for (int i = 0; i < 100; i++)
        sayf(c, "PUB p.many.%d 1\r\nx\r\n", i);
    cr_expect_not_null(strstr(fixture_log(), "last_value.refused"));
    leave(c);
    heard_within(20);
    cr_expect_eq(values(), 0);
    holder(0);
    cr_expect_str_eq(heard_within(20), "");
    cr_expect_eq(values(), 1);
}

Test(presence, mapped_value_ends_with_its_client)
{
    struct client *c;

    cluster_open(2);
    configure("accounts { A { users: [{user: ann, password: x}], mappings { hello: \"p.a\" }\n"
              "last_value: {subject: \"p.>\", presence: true} } }");
    watcher = join_as(1, "ann");
    say(watcher, "SUB p.* 1\r\n");
    c = join_as(0, "ann");
    say(c, "PUB hello 1\r\nx\r\n");
    cr_expect_str_eq(heard_within(20), "MSG p.a 1 1\r\nx\r\n");
    leave(c);
    cr_expect_str_eq(heard_within(6), notice("p.a", "client_gone"));
}

Test(presence, value_from_a_service_import_ends_with_its_client)
{
    struct client *c;

    cluster_open(2);
    configure("accounts { A { users: [{user: ann, password: x}], exports: [{service: \"p.>\"}]\n"
              "last_value: {subject: \"p.>\", presence: true} }\n"
              "B { imports: [{service: {account: A, subject: \"p.>\"}}],\n"
              "users: [{user: bob, password: x}] } }");
    watcher = join_as(1, "ann");
    say(watcher, "SUB p.* 1\r\n");
    c = join_as(0, "bob");
    say(c, PUBLISH);
    cr_expect_null(strstr(heard_within(20), "Deleted"));
    leave(c);
    cr_expect_str_eq(heard_within(6), notice("p.a", "client_gone"));
}

Test(presence, hold_keeps_the_nul_in_its_subject)
{
    begin_watching(RULE(""));
    say_bytes(join(0), LITERAL("PUB p.a\0x 1\r\n1\r\n"));
    cr_expect(has_bytes(peer_hears(&node("b")->route->peer), LITERAL("HOLD p.a\0x yes\r\n")));
}
