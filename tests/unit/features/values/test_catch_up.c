/* Readers of history messages at one node, with other nodes played by the test. tests/sim has whole clusters. */
#include "node/broker/session/turn.h"
#include "node/features/values/event_id.h"
#include "node/features/values/reader.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/features/values/store_probe.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define CHAT "last_value: [ { subject: \"c.>\", history: 3, max_age: 1m }, \"p.>\" ]\n"
#define AT_ONCE "authorization { confirm_subscriptions: false }" /* fake nodes answer no PING */
#define OF_B (1280u | SEQUENCE_HISTORY)                          /* a sequence of another node */

static struct client *feed;
static char id[sizeof CATCH_UP_PREFIX + EVENT_ID_MAX]; /* the last one that events() has seen */
static uint64_t start_ns;

static void begin(const char *configuration)
{
    cluster_open(2);
    configure(configuration);
    feed = join_as(0, "ann");
    snprintf(id, sizeof id, CATCH_UP_SUBJECT);
    fixture.broker.wall_offset_ns = broker_wall_ns(fixture.shards[0]);
    fixture.broker.wall_ns = NULL; /* it stands still */
    start_ns = broker_wall_ns(fixture.shards[0]);
}

TestSuite(catch_up, .fini = fixture_close);

/* Publishes each letter as a message. */
static void publish(const char *subject, const char *letters)
{
    const char *text = "";

    for (; *letters != '\0'; letters++)
        text = text_of("%sPUB %s 1\r\n%c\r\n", text, subject, *letters);
    say(feed, text);
}

/* Returns the bodies that the client has received, each followed by a blank. */
static const char *events(struct client *c)
{
    struct bytes text = heard_bytes(c);
    const char *bodies = "";

    while (text.len > 0) {
        struct bytes line = bytes_take_until(&text, '\n');
        bool has_headers = line.data[0] == 'H';
        uint64_t sizes[2] = {0};
        struct bytes word;

        if (!bytes_start_with(bytes_after(line, has_headers), bytes_of_str("MSG ")))
            continue;
        for (line.len--; bytes_take_word(&line, &word);) {
            if (bytes_start_with(word, bytes_of_str(CATCH_UP_PREFIX)))
                snprintf(id, sizeof id, "%.*s", BYTES_ARG(word));
            sizes[0] = has_headers ? sizes[1] : 0;
            bytes_to_u64(word, UINT32_MAX, &sizes[1]);
        }
        bodies = text_of("%s%.*s ", bodies, (int)(sizes[1] - sizes[0]), text.data + sizes[0]);
        text = bytes_after(text, sizes[1] + 2);
    }
    return bodies;
}

static struct client *resume(const char *pattern)
{
    struct client *c = join_as(1, "bob");

    sayf(c, "SUB %s 0\r\nSUB %s 1\r\nPING\r\n", id, pattern);
    return c;
}

/* Connects, reads and leaves. */
static const char *visit(const char *pattern)
{
    struct client *c = resume(pattern);
    const char *text = events(c);

    leave(c);
    return text;
}

static struct fake_route *keeping_node(void)
{
    struct fake_route *n = fake_route_connects("b");

    n->version = NATTER_VERSION;
    n->more = ",\"value_versions\":true";
    fake_route_introduces_itself(n);
    return n;
}

/* Message number <at> of OF_B. */
static void arrive(struct fake_route *n, unsigned at, char letter)
{
    unsigned long long time_ns = start_ns + at;

    fake_route_sayf(n, "LVER 1 %llu %u %llu %llu 0\r\nRMSG $G c.a 1\r\n%c\r\n", time_ns, OF_B,
                    at == 1 ? 0 : time_ns - 1, time_ns, letter);
}

/* Sets the id that another node gives to that message. */
static void set_id_in_sequence(uint32_t sequence_id, unsigned at)
{
    struct sequence sequence = {.id = sequence_id, .released_ns = start_ns + at};
    struct buffer text = buffer_over(id, sizeof id - 1);

    buffer_put_str(&text, CATCH_UP_PREFIX);
    event_id_write(&(struct store){.name = "$G", .sequences = {.items = &sequence, .count = 1}},
                   NULL, 0, &text);
    id[text.len] = '\0';
}

static void set_id(unsigned at)
{
    set_id_in_sequence(OF_B, at);
}

static const char *events_after(struct client *c, double seconds)
{
    pass(seconds);
    fixture_carry();
    return events(c);
}

Test(catch_up, new_reader_gets_the_history_messages_and_a_plain_subscription_only_the_last)
{
    struct client *plain;

    begin(CHAT);
    publish("c.a", "1234");
    publish("c.b", "5");
    publish("p.a", "67");
    cr_assert_str_eq(visit("*.*"), "reset 7 2 3 4 5 live ");
    plain = join_as(1, "bob");
    say(plain, "SUB c.a 1\r\n");
    publish("c.a", "8");
    cr_assert_str_eq(strstr(heard(plain), "\r\n\r\n"), "\r\n\r\n4\r\nMSG c.a 1 1\r\n8\r\n");
}

Test(catch_up, subscriber_learns_that_there_are_no_stored_messages)
{
    struct client *c;

    begin("");
    c = resume("x");
    cr_assert(bytes_start_with(heard_bytes(c),
                               bytes_of_str("MSG $SYS.CATCH_UP 0 4\r\nlive\r\nPONG\r\n")));
    cr_assert_eq(client_waiting_bytes(c), 0);
}

Test(catch_up, reader_gets_what_it_has_missed_and_then_a_burst_beyond_the_history)
{
    struct client *c;

    begin(CHAT);
    cr_assert_str_eq(visit("c.*"), "live ");
    publish("c.a", "12");
    cr_assert_str_eq(visit("c.*"), "1 2 live ");
    publish("c.b", "3");
    c = resume("c.*");
    say(c, "SUB c.a 2\r\n"); /* a later subscription gets the last value */
    publish("c.a", "45678");
    cr_assert_str_eq(events(c), "3 live 2 4 5 6 7 8 ");
    cr_assert_str_eq(visit("c.*"), "live ");
}

Test(catch_up, keep_gives_a_gap_only_to_readers_of_that_subject)
{
    const char *before;

    begin(CHAT);
    visit("c.*");
    before = text_of("%s", id);
    publish("c.a", "12345");
    cr_assert_str_eq(visit("c.b"), "live ");
    snprintf(id, sizeof id, "%s", before);
    cr_assert_str_eq(visit("c.a"), "gap 3 4 5 live ");
}

Test(catch_up, expiry_gives_a_gap_but_not_to_an_idle_reader_that_was_connected)
{
    struct client *c;

    begin(CHAT);
    c = resume("c.b");
    publish("c.a", "1");
    cr_assert_str_eq(events_after(c, 70), "live id ");
    cr_assert_str_eq(visit("c.b"), "live ");
    publish("c.b", "2");
    pass(70);
    cr_assert_str_eq(visit("c.b"), "gap live ");
    cr_assert_eq(probe_figures(&fixture.broker.global).bytes, 0);
}

Test(catch_up, history_messages_count_in_the_limits_of_the_account)
{
    begin("accounts { A { " CHAT "limits { max_last_values: 3 }\n"
          "users: [ {user: ann, password: x}, {user: bob, password: x} ] } }");
    publish("p.a", "0");
    visit("c.*");
    publish("c.a", "123");
    cr_assert_str_eq(visit("*.*"), "reset 0 gap 2 3 live ");
}

Test(catch_up, node_that_is_behind_leaves_out_what_the_id_covers)
{
    struct fake_route *b;
    struct client *c;

    begin(CHAT AT_ONCE);
    b = keeping_node();
    arrive(b, 1, '1');
    set_id(3);
    c = resume("c.*");
    arrive(b, 2, '2');
    arrive(b, 3, '3');
    arrive(b, 4, '4');
    cr_assert_str_eq(events_after(c, 0.1), "4 live ");
}

Test(catch_up, reader_waits_at_a_hole_until_it_is_filled)
{
    struct fake_route *b;
    struct client *c;

    begin(CHAT AT_ONCE);
    b = keeping_node();
    arrive(b, 1, '1');
    c = resume("c.*");
    arrive(b, 3, '3');
    cr_assert_str_eq(events(c), "1 live ");
    arrive(b, 2, '2');
    cr_assert_str_eq(events(c), "2 3 ");
    cr_assert_str_eq(visit("c.*"), "live ");
}

Test(catch_up, hole_that_no_node_fills_gives_a_gap_unless_the_id_covers_it)
{
    struct fake_route *b;
    struct client *c;

    begin(CHAT);
    b = keeping_node();
    arrive(b, 1, '1');
    c = resume("c.*");
    arrive(b, 5, '5');
    fake_route_leaves(b);
    cr_assert_str_eq(events_after(c, 30), "1 live gap 5 id ");
    cr_assert_str_eq(visit("c.*"), "live ");
    set_id(3);
    cr_assert_str_eq(visit("c.*"), "gap 5 live ");
}

Test(catch_up, new_reader_gets_a_gap_while_its_node_has_a_hole)
{
    struct fake_route *b;

    begin(CHAT AT_ONCE);
    b = keeping_node();
    arrive(b, 1, '1');
    arrive(b, 3, '3');
    pass(0.5);
    cr_assert(strstr(events_after(resume("c.*"), 3.1), "gap ") != NULL);
}

Test(catch_up, message_of_a_nats_server_arrives_without_an_id_and_is_followed_by_a_gap)
{
    struct fake_route *b;
    struct client *c;

    begin(CHAT AT_ONCE);
    b = keeping_node();
    arrive(b, 1, '1');
    c = resume("c.*");
    cr_assert_str_eq(events(c), "1 live ");
    fake_route_say(fake_route_dials_in("z"), "RMSG $G c.a 1\r\nx\r\n");
    cr_assert_not_null(strstr(heard(c), "MSG c.a 1 1\r\nx\r\nMSG $SYS.CATCH_UP 0 3\r\ngap\r\n"));
    arrive(b, 2, '2');
    cr_assert_str_eq(visit("c.*"), "gap 2 live ");
}

Test(catch_up, forged_and_foreign_ids_give_one_gap)
{
    begin(CHAT);
    publish("c.a", "1");
    set_id(9);
    cr_assert_str_eq(events_after(resume("c.*"), 3.1), "gap 1 live ");
    cr_assert_str_eq(visit("c.*"), "live ");
    for (int len = 1; len < 500; len += 27) {
        snprintf(id, sizeof id, CATCH_UP_PREFIX "%0*d", len, 0);
        cr_assert_str_eq(visit("c.*"), "gap 1 live ");
    }
    say(feed, "PUB x " CATCH_UP_PREFIX "1 0\r\n\r\n");
    cr_assert(strstr(heard(feed), "Permissions Violation") != NULL);
}

Test(catch_up, id_stays_short_while_nodes_come_and_go)
{
    struct fake_route *b;

    begin(CHAT);
    b = keeping_node();
    for (unsigned i = 1; i < 2 * SEQUENCES_MAX; i++) {
        unsigned long long time_ns = start_ns + i;

        fake_route_sayf(b, "LVER 1 %llu %u 0 %llu 0\r\nRMSG $G c.a 1\r\nx\r\n", time_ns,
                        i << 3 | SEQUENCE_HISTORY, time_ns);
    }
    fake_route_leaves(b);
    leave(feed);
    pass(3700);
    feed = join_as(0, "ann");
    publish("c.a", "0");
    pass(1);
    visit("c.*");
    publish("c.a", "1");
    cr_assert_str_eq(visit("c.*"), "1 live ");
    cr_assert_leq(strlen(id), strlen(CATCH_UP_PREFIX) + 50, "%s", id);
    cr_assert_str_eq(visit("c.*"), "live ");
}

Test(catch_up, reader_gets_imported_messages_only_live_and_without_an_id)
{
    struct client *c;

    begin(
        "accounts { A { " CHAT
        "exports: [ {stream: \"c.>\"} ], users: [ {user: ann, password: x} ] }\n"
        "B { " CHAT "imports: [ {stream: {account: A, subject: \"c.>\"}, prefix: a} ]\n"
        "users: [ {user: cy, password: x}\n"
        "{user: bob, password: x, permissions: {subscribe: {deny: [a.c.secret, c.secret]}}} ] } }");
    say(join_as(1, "ann"), "SUB " CATCH_UP_SUBJECT " 0\r\nSUB c.* 1\r\nPING\r\n");
    publish("c.a", "1");
    c = resume(">");
    cr_assert_str_eq(events(c), "reset live ");
    publish("c.secret", "2");
    publish("c.a", "3");
    cr_assert_str_eq(heard(c), "MSG a.c.a 1 1\r\n3\r\n");
    say(join_as(0, "cy"), "PUB c.secret 1\r\n4\r\nPUB c.a 1\r\n5\r\n");
    cr_assert_str_eq(visit(">"), "reset 5 live ");
}

Test(catch_up, fetched_messages_rewind_only_the_readers_of_their_subjects)
{
    struct client *readers[5];
    struct fake_route *n;
    unsigned long long at;
    size_t others_len = 0;

    begin(CHAT AT_ONCE);
    n = keeping_node();
    for (int i = 0; i < 5; i++)
        readers[i] = resume(text_of("c.%c", 'a' + i));
    at = start_ns + 1000;
    fake_route_sayf(n, "LVSYNC $G HAVE first 1 1280 %u:%llu:%llu:0\r\n", OF_B, at + 1, at + 1);
    pass(0.2);
    for (int i = 0; i < 5; i++)
        events(readers[i]);
    fake_route_sayf(n, "LVAL $G c.a message %llu 0 %u %llu 0 0 1\r\n1\r\n", at, OF_B, at);
    fake_route_sayf(n, "LVAL $G c.b gone 0 0 %u %llu 0 0 0\r\n\r\n", OF_B, at + 1);
    fake_route_sayf(n, "LVSYNC $G DONE 0 %u:%llu:%llu:0\r\n", OF_B, at + 1, at + 1);
    cr_expect_str_eq(events_after(readers[0], 0.2), "1 id ");
    cr_expect_str_eq(events(readers[1]), "gap id ");
    for (int i = 2; i < 5; i++)
        others_len += strlen(events(readers[i]));
    cr_expect_leq(others_len, strlen("id "), "one idle reader may be due for a newer id");
}

Test(catch_up, long_history_comes_in_chunks_and_a_slow_reader_with_a_rule_is_told_of_its_gap)
{
    const char *text;
    struct client *c;

    begin("last_value: [ { subject: \"c.>\", history: 50 } ]\nslow_subscribers: [ { subject: "
          "\"c.>\", "
          "keep: latest } ]");
    for (int i = 0; i < 50; i++)
        say_large(feed, "c.a", 'x', 10000);
    c = resume("c.*");
    cr_assert_lt(c->peer.outbox.pending, 200000);
    cr_assert_eq(strlen(events(c)), 50 * 10001 + strlen("live "));
    for (int i = 0; i < 100; i++)
        say_large(feed, "c.a", 'x', 10000);
    publish("c.a", "!");
    text = events(c);
    cr_assert(strstr(text, " gap ") != NULL && strstr(text, " ! ") != NULL);
    cr_assert_str_eq(visit("c.*"), "live ");
}

static void begin_with_long_history(size_t allowance_bytes)
{
    begin("last_value: [ { subject: \"c.>\", history: 50 } ]");
    for (int i = 0; i < 50; i++)
        say_large(feed, "c.a", 'x', 10000);
    fixture.shards[1]->refills.bytes_max = allowance_bytes;
}

#define LONG_HISTORY_LEN (50 * 10001 + strlen("live "))

Test(catch_up, readers_share_an_allowance_and_all_catch_up)
{
    struct client *readers[10];
    size_t received = 0;

    begin_with_long_history(100000);
    for (int i = 0; i < 10; i++)
        readers[i] = resume("c.*");
    leave(readers[9]); /* from the queue */
    for (int round = 0; round < 100; round++) {
        size_t pending = 0;

        pass(0.001);
        for (int i = 0; i < 9; i++)
            pending += readers[i]->peer.outbox.pending;
        cr_assert_lt(pending, 250000,
                     "the allowance, the chunk that exceeds it, and the overcommit");
        received += strlen(events(readers[round % 9]));
    }
    cr_assert_eq(received, 9 * LONG_HISTORY_LEN);
    cr_assert_eq(fixture.shards[1]->refills.bytes, 0);
}

Test(catch_up, stalled_readers_that_hold_the_allowance_do_not_stop_a_new_one)
{
    struct client *c;

    begin_with_long_history(100000);
    for (int i = 0; i < 10; i++)
        resume("c.*");
    c = resume("c.*");
    cr_assert_str_eq(events(c), "");
    cr_assert_eq(strlen(events_after(c, 0.12)), LONG_HISTORY_LEN);
}

Test(catch_up, reader_holds_no_version_vector_while_its_node_is_behind)
{
    struct client *c;

    begin(CHAT AT_ONCE);
    arrive(keeping_node(), 1, 'a');
    set_id(2);
    c = resume("c.*");
    cr_assert_eq(store_client_of(c)->reader->state, READER_SEEKING);
    cr_assert_null(store_client_of(c)->reader->position.items);
}

Test(catch_up, reader_is_told_again_of_messages_that_it_loses_after_a_gap)
{
    const char *text;
    struct client *c;

    begin(CHAT);
    visit("c.*");
    for (int i = 0; i < 4; i++)
        say_large(feed, "c.a", 'x', 100000);
    c = resume("c.*");
    publish("c.a", "1234");
    text = events(c);
    cr_assert(strncmp(text, "gap x", 5) == 0);
    cr_assert_str_eq(strrchr(text, 'x'), "x gap 2 3 4 live ");
}

Test(catch_up, reader_with_too_many_subscriptions_gets_a_gap_and_plain_messages)
{
    struct client *c;

    begin(CHAT);
    c = join_as(1, "bob");
    say(c, "SUB " CATCH_UP_SUBJECT " a\r\n");
    for (int i = 0; i <= READER_INTERESTS_MAX; i++)
        sayf(c, "SUB c.%d %d\r\n", i, i);
    say(c, "PING\r\n");
    publish("c.1", "1");
    cr_assert_str_eq(events(c), "gap live 1 ");
}

Test(catch_up, other_servers_cannot_forge_an_id)
{
    static const char lines[] = "%s x real 1\r\n1\r\n%s x " CATCH_UP_PREFIX "0 1\r\n2\r\n";
    struct client *c;

    begin(CHAT);
    fake_leafs_begin();
    fake_leafs_need_no_login();
    c = resume("x");
    fake_route_say(fake_route_dials_in("z"), text_of(lines, "RMSG $G", "RMSG $G"));
    fake_leaf_say(fake_leaf_joins("west"), text_of(lines, "LMSG", "LMSG"));
    fake_leaf_say(fake_hub_accepts(""), text_of(lines, "LMSG", "LMSG"));
    cr_assert_str_eq(events(c), "live 1 1 1 ");
    cr_assert_str_eq(id, CATCH_UP_SUBJECT);
}

Test(catch_up, reader_is_told_when_a_value_expires)
{
    const char *text;
    struct client *c;

    begin(CHAT);
    c = resume("c.*");
    publish("c.a", "1");
    pass(70);
    fixture_carry();
    text = heard(c);
    cr_assert(strstr(text, "Nats-Last-Value-Deleted: expired\r\n") != NULL, "%s", text);
}

Test(catch_up, deletion_in_a_history_has_its_reason)
{
    begin(CHAT);
    say(feed, "PUB c.a 0\r\n\r\n");
    cr_assert(strstr(heard(resume("c.*")), "Nats-Last-Value-Deleted: deleted\r\n") != NULL);
}

Test(catch_up, start_does_not_look_at_too_many_subscriptions)
{
    struct client *c;
    uint64_t visits;

    begin(CHAT);
    c = join_as(1, "bob");
    for (int i = 0; i < 3 * READER_INTERESTS_MAX; i++)
        sayf(c, "SUB x.%d %d\r\n", i, i);
    visits = step_visits(&c->peer.shard->step);
    say(c, "SUB " CATCH_UP_SUBJECT " a\r\nPING\r\n");
    cr_assert_lt(step_visits(&c->peer.shard->step) - visits, 3 * READER_INTERESTS_MAX);
    cr_assert_str_eq(events(c), "gap live ");
}

Test(catch_up, burst_of_history_messages_counts_towards_the_end_of_a_step)
{
    uint64_t visits;

    begin(CHAT);
    publish("c.a", "1");
    visits = step_visits(&feed->peer.shard->step);
    publish("c.a", "12345678901234567890");
    cr_assert_geq(step_visits(&feed->peer.shard->step) - visits, 20 * STEP_VISITS_PER_OPERATION);
}

Test(catch_up, idle_reader_needs_at_most_320_bytes)
{
    struct client *c;

    begin(CHAT);
    publish("c.a", "a");
    c = resume("c.>");
    cr_expect_str_eq(events(c), "a live ");
    cr_expect_leq(store_client_bytes(c) + sizeof(struct reader), 320);
}

Test(catch_up, reset_begins_a_complete_list_of_values)
{
    begin(CHAT);
    publish("p.a", "1");
    publish("p.b", "2");
    cr_assert_str_eq(visit("*.*"), "reset 1 2 live ");
    say(feed, "PUB p.a 0\r\n\r\n");
    publish("c.a", "3");
    cr_assert_str_eq(visit("*.*"), "reset 2 3 live ");
    say(feed, "PUB p.b 0\r\n\r\n");
    cr_assert_str_eq(visit("*.*"), "reset live ");
    cr_assert_str_eq(visit("c.*"), "live ");
}

Test(catch_up, expiry_and_eviction_of_other_subjects_give_no_gap)
{
    static const char *const patterns[] = {"c.a.mine", "c.*.mine"};

    begin("last_value: { subject: \"c.>\", history: 3, max_age: 10s, max_messages: 20 }");
    visit("c.>");
    for (int i = 0; i < 2; i++) {
        for (int n = 0; n < 50; n++)
            publish(text_of("c.%d.other", n), "1234");
        pass(11);
        publish("c.a.mine", "5");
        cr_assert_str_eq(visit(patterns[i]), "5 live ");
    }
}

Test(catch_up, messages_from_all_shards_have_one_order_and_give_no_gap)
{
    struct client *other;
    struct client *c;

    begin(CHAT);
    other = join_as(1, "ann");
    c = resume("c.*");
    fixture.is_still = true;
    say(other, "PUB c.a 1\r\n1\r\n");
    publish("c.b", "2");
    say(other, "PUB c.b 1\r\n3\r\n");
    fixture_carry();
    cr_assert_str_eq(events(c), "live 1 2 3 ");
    publish("c.a", "4");
    say(other, "PUB c.a 1\r\n5\r\n");
    c = resume("c.*");
    fixture_carry();
    cr_assert_str_eq(events(c), "4 live 5 ");
}

Test(catch_up, request_among_history_messages_is_delivered_once_and_is_not_kept)
{
    struct client *plain;
    struct client *c;

    begin(CHAT);
    c = resume("c.*");
    plain = join_as(1, "bob");
    say(plain, "SUB c.a 1\r\n");
    say(feed, "PUB c.a 1\r\n1\r\nPUB c.a in 1\r\n?\r\nPUB c.a 1\r\n2\r\nPUB c.a in 1\r\n!\r\n");
    cr_expect_str_eq(events(plain), "1 ? 2 ! ");
    cr_expect_str_eq(events(c), "live ? ! 1 2 ");
    cr_expect_str_eq(probe_history(feed->account, "c.a"), "1 2 ");
    cr_expect_str_eq(visit("c.*"), "live ");
}

#define ROLLUP "NATS/1.0\r\nNats-Rollup: sub\r\n\r\n"

Test(catch_up, rollup_removes_the_earlier_messages_of_its_subject)
{
    begin(CHAT);
    publish("c.a", "12");
    publish("c.b", "3");
    visit("c.*");
    say(feed, "HPUB c.a 30 31\r\n" ROLLUP "4\r\nPUB c.a 1\r\n5\r\n");
    cr_expect_str_eq(probe_history(feed->account, "c.a"), "4 5 ");
    cr_expect_str_eq(visit("c.*"), "4 5 live ");
    say(feed, "HPUB c.a 30 30\r\n" ROLLUP "\r\n");
    cr_expect_str_eq(probe_history(feed->account, "c.a"), " ");
    cr_expect_str_eq(probe_history(feed->account, "c.b"), "3 ");
    probe_check(feed->account);
}

/* Publishes as an MQTT device does at QoS 0. */
static void publish_unanswered(const char *subject, size_t size)
{
    struct event e = {.kind = EVENT_PUBLISH,
                      .subject = bytes_of_str(subject),
                      .reply = bytes_of("", 0),
                      .payload = bytes_of_str(large('x', size))};

    delivery_publish_singly(feed, &e, nullptr, PUBLISH_UNANSWERED);
    fixture_carry();
}

Test(catch_up, refused_message_leaves_no_gap_and_keeps_the_value)
{
    begin("last_value: { subject: \"c.>\", history: 3, max_bytes: 1000 }");
    publish("c.a", "ab");
    say_large(feed, "c.a", 'x', 1000);
    cr_expect_str_eq(probe_value(feed->account, "c.a"), "b");
    cr_expect_str_eq(visit("c.*"), "a b live ");
}

Test(catch_up, unstored_message_reaches_live_readers_and_gives_the_others_a_gap)
{
    struct client *c;

    begin("last_value: { subject: \"c.>\", history: 3, max_bytes: 1000 }");
    c = resume("c.*");
    events(c);
    publish_unanswered("c.a", 1000);
    cr_expect_str_eq(visit("c.*"), "gap live ");
    cr_expect_eq(strlen(events(c)), 1001);
}

Test(catch_up, unstored_message_ends_the_value_but_leaves_the_history)
{
    begin("last_value: { subject: \"c.>\", history: 3, max_bytes: 1000 }");
    publish("c.a", "ab");
    publish_unanswered("c.a", 1000);
    probe_check(feed->account);
    cr_expect_str_eq(probe_value(feed->account, "c.a"), "");
    cr_expect_str_eq(visit("c.*"), "a b incomplete live ");
}

Test(catch_up, subject_that_is_too_long_gives_other_readers_no_gap)
{
    begin(CHAT);
    visit("c.a");
    publish(text_of("c.%0*d", LAST_VALUE_SUBJECT_MAX, 0), "x");
    cr_assert_eq(probe_figures(feed->account).refused, 1);
    cr_expect_str_eq(visit("c.a"), "live ");
}

/* HTTP confirms a message with such an id. */
Test(catch_up, id_that_the_home_shard_has_yet_to_release_gives_no_gap)
{
    const struct sequence *sequence;
    struct client *c;

    begin(CHAT);
    resume("c.b");
    feed = join_as(1, "ann");
    c = join_as(1, "bob");
    fixture.is_still = true;
    publish("c.a", "a");
    sequence = &store_of(feed->account)->sequences.items[0];
    cr_assert_lt(sequence->released_ns, sequence->settled_ns);
    set_id_in_sequence(sequence->id, (unsigned)(sequence->settled_ns - start_ns));
    sayf(c, "SUB %s 0\r\nSUB c.a 1\r\nPING\r\n", id);
    fixture.is_still = false;
    pass(0.1);
    cr_expect_str_eq(events(c), "live ");
}

Test(catch_up, reader_starts_without_a_ping_as_after_a_reconnect_of_nats_js)
{
    struct client *c;

    begin(CHAT);
    c = join_as(1, "bob");
    say(c, "SUB " CATCH_UP_SUBJECT " 0\r\nSUB c.a 1\r\n");
    publish("c.a", "ab");
    pass(0.5);
    cr_expect_str_eq(events(c), "");
    pass(0.6);
    cr_expect_str_eq(events(c), "a b live ");
}

Test(catch_up, notice_keeps_the_nul_in_its_sid)
{
    struct client *c;

    begin(CHAT);
    c = join_as(1, "bob");
    say_bytes(c, LITERAL("SUB " CATCH_UP_SUBJECT " a\0b\r\nPING\r\n"));
    cr_expect(has_bytes(heard_bytes(c), LITERAL("MSG " CATCH_UP_SUBJECT " a\0b ")));
}
