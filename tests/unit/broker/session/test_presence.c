/* Values that end with their clients, and notices about values that end. tests/sim plays them between whole nodes. */
#include "node/broker/account/presence.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define RULE(more) "last_value: [ {subject: \"p.>\", ends_with_client: true" more "}, \"v.>\" ]\n"
#define PUBLISH "PUB p.a 1\r\nx\r\n"

static struct client *watcher;

static void begin(const char *configuration)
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
    struct last_value_stats stats = {0};

    last_values_add_stats(&fixture.broker.global, &stats);
    return stats.values;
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
            while (r->peer.pongs_due > 0 && !r->peer.is_closing)
                turn_input(&r->peer, bytes_of_str("PONG\r\n"), NULL, fixture.now_ns);
        }
    }
    return messages_of(watcher);
}

/* It has offered its values, and may send them. */
static struct fake_route *node(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    n->version = NATTER_VERSION;
    n->more = ",\"value_versions\":true";
    fake_route_introduces_itself(n);
    heard_within(0.02);
    fake_route_say(n, "LVSYNC $G ASK\r\nLVSYNC $G OFFER\r\n");
    heard_within(0.02);
    return n;
}

static void send_value(struct fake_route *n)
{
    fake_route_sayf(n, "LVAL $G p.a %llu 8 0 0 1\r\nx\r\n",
                    (unsigned long long)broker_wall_ns(fixture.shards[0]));
}

Test(presence, value_ends_a_grace_time_after_its_client)
{
    struct client *c;

    begin(RULE(""));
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
    begin(RULE(", grace: 2s"));
    leave(holder(0));
    cr_expect_str_eq(heard_within(1.9), "");
    holder(2);
    cr_expect_str_eq(heard_within(30), "");
}

Test(presence, value_ends_with_the_last_of_two_clients_in_either_order)
{
    begin(RULE(""));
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

    begin(RULE(""));
    c = join(0);
    say(c, "PUB v.a 1\r\nx\r\n");
    heard(watcher);
    leave(c);
    cr_expect_str_eq(heard_within(20), "");
    cr_expect_eq(presence_next_due(&fixture.broker.accounts.last_values), UINT64_MAX);
}

Test(presence, deletion_is_marked_and_no_second_notice_follows)
{
    struct client *c;

    begin(RULE(""));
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

    begin(RULE(""));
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

    begin(RULE(", max_age: 10s"));
    c = holder(0);
    cr_expect_str_eq(heard_within(12), notice("p.a", "expired"));
    leave(c);
    cr_expect_str_eq(heard_within(20), "");
}

Test(presence, eviction_is_reported_unless_the_subject_has_a_value_again)
{
    struct client *c;

    begin("last_value: \"v.>\"\nauthorization { limits { max_last_values: 1 } }");
    c = join(2);
    say(c, "PUB v.a 1\r\nx\r\nPUB v.b 1\r\nx\r\nPUB v.a 1\r\nx\r\n");
    cr_expect_str_eq(heard_within(1),
                     text_of("MSG v.a 1 1\r\nx\r\nMSG v.b 1 1\r\nx\r\nMSG v.a 1 1\r\nx\r\n%s",
                             notice("v.b", "evicted")));
}

Test(presence, notice_from_another_shard_does_not_follow_a_later_value)
{
    struct client *c;

    begin(RULE(""));
    c = join(1);
    leave(holder(0));
    fixture.is_still = true;
    pass(6);
    say(c, PUBLISH);
    fixture.is_still = false;
    cr_expect_str_eq(heard_within(1), "MSG p.a 1 1\r\nx\r\n");
}

Test(presence, notice_follows_imports_and_permissions)
{
    struct client *allowed;
    struct client *denied;
    struct client *c;

    cluster_open(2);
    configure(
        "accounts { A { users: [{user: ann, password: x}], exports: [{stream: \"p.>\"}]\n" RULE(
            "") "}\nB { imports: [{stream: {account: A, subject: \"p.>\"}, prefix: a}], users: [\n"
                "{user: bob, password: x}, {user: eve, password: x,\n"
                "permissions: {subscribe: {deny: \"a.p.a\"}}}] } }");
    allowed = join_as(1, "bob");
    denied = join_as(1, "eve");
    say(allowed, "SUB a.> 1\r\n");
    say(denied, "SUB a.> 1\r\n");
    c = join_as(0, "ann");
    say(c, PUBLISH);
    heard(allowed);
    leave(c);
    watcher = allowed;
    cr_expect_str_eq(heard_within(6), notice("a.p.a", "client_gone"));
    cr_expect_str_eq(messages_of(denied), "");
}

Test(presence, many_values_of_one_client_all_end)
{
    struct client *c;

    begin(RULE(""));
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
    begin("last_value: \"p.>\"");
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

    begin(RULE(""));
    c = holder(2);
    b = node("b");
    fake_route_say(b, "RS+ $G p.>\r\n");
    cr_expect_not_null(strstr(fake_route_heard(b), "LVSYNC $G HOLD p.a\r\n"));
    leave(c);
    heard_within(6);
    lines = fake_route_heard(b);
    cr_expect_not_null(strstr(lines, "LVSYNC $G FREE p.a client_gone\r\n"));
    cr_expect_null(strstr(lines, "MSG $G"));
}

Test(presence, value_of_a_lost_node_returns_only_with_its_holder)
{
    struct fake_route *b;
    struct fake_route *c;

    begin(RULE(""));
    b = node("b");
    fake_route_say(b, "LVSYNC $G HOLD p.a\r\n");
    send_value(b);
    cr_expect_not_null(strstr(heard_within(20), "\r\nx\r\n"));
    fake_route_leaves(b);
    cr_expect_str_eq(heard_within(6), notice("p.a", "node_lost"));
    c = node("c");
    send_value(c);
    fake_route_say(c, "LVSYNC $G END\r\n");
    cr_expect_eq(values(), 0);
    b = node("b");
    fake_route_say(b, "LVSYNC $G HOLD p.a\r\n");
    send_value(b);
    cr_expect_not_null(strstr(heard_within(20), "\r\nx\r\n"));
    cr_expect_eq(values(), 1);
}

Test(presence, node_asks_for_the_value_of_a_late_hold)
{
    struct fake_route *b;

    begin(RULE(""));
    b = node("b");
    fake_route_say(b, "LVSYNC $G END\r\nLVSYNC $G HOLD p.a\r\n");
    fake_route_heard(b);
    heard_within(8);
    cr_expect_not_null(strstr(fake_route_heard(b), "LVSYNC $G ASK\r\n"));
}

Test(presence, value_from_a_nats_server_lasts_while_it_is_repeated)
{
    struct fake_route *b;

    begin(RULE(""));
    b = fake_route_dials_in("b");
    for (int i = 0; i < 3; i++) {
        fake_route_say(b, "RMSG $G p.a 1\r\nx\r\n");
        cr_expect_str_eq(heard_within(4), "MSG p.a 1 1\r\nx\r\n");
    }
    cr_expect_str_eq(heard_within(2), notice("p.a", "expired"));
}

Test(presence, reset_ends_only_the_holds_that_are_not_repeated)
{
    struct fake_route *b;

    begin(RULE(""));
    b = node("b");
    fake_route_say(b, "RMSG $G p.a 1\r\nx\r\nRMSG $G p.b 1\r\nx\r\n"
                      "LVSYNC $G HOLD p.a\r\nLVSYNC $G HOLD p.b\r\n");
    heard_within(1);
    fake_route_say(b, "LVSYNC $G RESET\r\nLVSYNC $G HOLD p.a\r\n");
    cr_expect_str_eq(heard_within(20), notice("p.b", "node_lost"));
}

Test(presence, reader_of_holds_begins_again_if_it_has_missed_a_change)
{
    struct account *account = &fixture.broker.global;
    struct hold_cursor cursor = {0};
    struct hold_change change;
    char text[LAST_VALUE_SUBJECT_MAX];
    struct client *c;

    begin(RULE(""));
    c = holder(0);
    cr_expect_eq(presence_read(account, HOLDS_UP, &cursor, &change, text), HOLDS_CHANGE);
    leave(c);
    heard_within(20);
    cr_expect_eq(presence_read(account, HOLDS_UP, &cursor, &change, text), HOLDS_RESET);
    cr_expect_eq(presence_read(account, HOLDS_UP, &cursor, &change, text), HOLDS_ARE_READ);
}

Test(presence, value_beyond_the_limit_for_holds_does_not_outlive_its_client)
{
    struct client *c;

    begin(RULE("") "authorization { limits { max_last_value_bytes: 4kb } }");
    c = join(0);
    fixture_keep_log();
    for (int i = 0; i < 100; i++)
        sayf(c, "PUB p.many.%d 1\r\nx\r\n", i);
    cr_expect_not_null(strstr(fixture_log(), "last_value.not_held"));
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
              "last_value: {subject: \"p.>\", ends_with_client: true} } }");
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
              "last_value: {subject: \"p.>\", ends_with_client: true} }\n"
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
