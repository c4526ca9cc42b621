/* The CPU time, deliveries and messages of an end user: node/broker/login/end_user_limits.h. */
#include "node/broker/login/end_user_limits.h"

#include "lib/base/clock.h"
#include "tests/unit/broker/login/token_users.h"

TestSuite(end_user_limits, .init = begin, .fini = fixture_close);

#define MESSAGE "PUB chat 0\r\n\r\n"
#define ANY_RATE "max_messages_per_second: -1"

static unsigned wait_ms(struct client *c)
{
    return (unsigned)((end_user_wait_ns(&c->peer, fixture.now_ns) + CLOCK_NS_PER_MS / 2) /
                      CLOCK_NS_PER_MS);
}

static bool gets_pong(struct client *c)
{
    heard(c);
    say(c, "PING\r\n");
    return count_of(heard(c), "PONG\r\n") > 0;
}

/* Returns the last of <count> new subscribers, which alternate between the shards. */
static struct client *fill_room(unsigned count)
{
    struct client *c = NULL;

    while (count-- > 0)
        say(c = join_as(count % 2, "backend"), "SUB chat 1\r\n");
    return c;
}

/* Returns the last of <count> new connections of an end user. */
static struct client *connect_often(const char *name, unsigned count)
{
    struct client *c = NULL;

    while (count-- > 0)
        c = end_user(name, "");
    return c;
}

/* Expects that the log and the counter behind natter_end_user_limited_total show only this limit. */
static void expect_reported(enum end_user_limit limit, const char *name)
{
    cr_expect_eq(count_of(fixture_log(), "end_user.limited"), 1, "%s", fixture_log());
    cr_expect_eq(count_of(fixture_log(), text_of(" limit=%s ", name)), 1, "%s", fixture_log());
    for (enum end_user_limit other = 0; other < END_USER_LIMITS; other++)
        cr_expect_eq(fixture.broker.limited_end_users[other], other == limit, "limit %d", other);
}

/* --- CPU time -------------------------------------------------------------------------------- */

/* Lets the client use <ms> of CPU time. The user's allowance may run out meanwhile, so this bypasses the session. */
static void use_cpu(struct client *c, unsigned ms)
{
    for (; ms > 0; ms--) {
        bool is_measured = end_user_begin_work(&c->peer);

        fixture.worked_ns += CLOCK_NS_PER_MS;
        if (is_measured)
            end_user_end_work(&c->peer);
    }
}

/* One message to a very large room cannot be interrupted. */
Test(end_user_limits, long_work_costs_no_more_than_its_time)
{
    struct client *ann;

    trust(OWN);
    ann = end_user("ann", "");
    fixture.work_ns_a_reading = 90 * CLOCK_NS_PER_MS;
    say(ann, "");
    fixture.work_ns_a_reading = 0;
    cr_expect(gets_pong(ann));
}

Test(end_user_limits, user_gets_a_tenth_of_a_cpu_with_a_burst_of_one_second)
{
    struct client *eve;

    trust(OWN);
    eve = end_user("eve", "");
    pass(60); /* idle time is not saved up */
    fixture_keep_log();
    use_cpu(eve, 100);
    cr_expect(gets_pong(eve));
    use_cpu(eve, 50);
    cr_expect_not(gets_pong(eve));
    expect_reported(END_USER_CPU, "cpu_time");
    pass(0.49);
    cr_expect_str_eq(heard(eve), "");
    pass(0.02);
    cr_expect_str_eq(heard(eve), "PONG\r\n");
}

Test(end_user_limits, cpu_time_is_shared_by_all_connections_of_a_user_and_delays_nobody_else)
{
    struct client *first, *second, *backend;

    trust(OWN);
    first = end_user("eve", "");
    second = end_user("eve", "");
    backend = join_as(0, "backend");
    use_cpu(first, 70);
    use_cpu(second, 70);
    use_cpu(backend, 1000);
    cr_expect_not(gets_pong(first));
    cr_expect_not(gets_pong(second));
    cr_expect(gets_pong(end_user("ann", "")));
    cr_expect(gets_pong(backend));
}

Test(end_user_limits, busy_user_takes_turns_apart_from_its_account)
{
    struct client *backend, *eve, *other;

    trust(OWN);
    backend = join_as(0, "backend");
    eve = end_user("eve", "");
    other = end_user("eve", "");
    use_cpu(eve, 5);
    peer_mark_dirty(&other->peer);
    fixture_serve();
    cr_expect_eq(other->peer.flow->key, backend->peer.flow->key);
    use_cpu(eve, 10);
    peer_mark_dirty(&other->peer);
    fixture_serve();
    cr_expect_eq(other->peer.flow->key, FLOW_BUSY_END_USERS);
    pass(0.1);
    peer_mark_dirty(&other->peer);
    fixture_serve();
    cr_expect_eq(other->peer.flow->key, backend->peer.flow->key);
}

Test(end_user_limits, time_in_which_the_thread_did_not_run_costs_nothing)
{
    struct client *ann;

    trust(OWN);
    ann = end_user("ann", "");
    fixture.absent_ns_a_reading = CLOCK_NS_PER_SEC;
    say(ann, MESSAGE);
    cr_expect_eq(wait_ms(ann), 0);
}

Test(end_user_limits, new_connection_waits_for_the_cpu_time_of_a_closed_one)
{
    struct client *backend, *c;

    trust(OWN);
    backend = fill_room(1);
    use_cpu(c = end_user("eve", ""), 150);
    leave(c);
    for (int i = 0; i < 200; i++) /* the node forgets idle users meanwhile */
        leave(end_user(text_of("passer%d", i), ""));
    fixture.port_kind = PORT_REDIS;
    sayf(c = join_saying(0, NULL), "AUTH %s\r\nPUBLISH chat x\r\n", token_of("eve", ""));
    cr_expect_str_eq(heard(backend), "");
    pass(1);
    say(c, "");
    cr_expect_str_eq(heard(backend), "MSG chat 1 1\r\nx\r\n");
}

/* With this clock, the work between two readings takes a millisecond. */
static uint64_t busy_thread_ns(const struct shard *shard)
{
    (void)shard;
    return fixture.worked_ns += CLOCK_NS_PER_MS;
}

Test(end_user_limits, renewals_that_another_thread_verifies_use_cpu_time)
{
    struct client *eve;
    int count = 0;

    trust(OWN);
    eve = end_user("eve", "");
    eve->peer.shard->step.clock.thread_ns = busy_thread_ns;
    for (; count < 1000 && wait_ms(eve) == 0; count++) {
        eve->login.verification = (void *)&count;
        peer_wait(&eve->peer, WAIT_LOGIN);
        login_answer(eve->peer.shard, eve->peer.cid, STATUS_OK, eve->login.user, NULL);
    }
    cr_expect_eq(count, 101);
}

Test(end_user_limits, replay_uses_cpu_time_and_continues_after_the_wait)
{
    struct client *backend, *eve;
    unsigned count;

    trust("permissions { subscribe: \"*.kept\" }");
    backend = join_as(0, "backend");
    for (int i = 0; i < 100; i++)
        say_large(backend, text_of("%d.kept", i), 'x', 50000);
    say(eve = end_user("eve", ""), "SUB *.kept 1\r\n");
    fixture.work_ns_a_reading = 200 * CLOCK_NS_PER_MS;
    step_end(eve->peer.shard); /* the runtime writes in a step of its own */
    count = count_of(heard(eve), "MSG ");
    fixture.work_ns_a_reading = 0;
    cr_expect_gt(wait_ms(eve), 0);
    cr_expect_lt(count, 100);
    for (int i = 0; i < 200 && count < 100; i++) {
        pass(0.1);
        count += count_of(heard(eve), "MSG ");
    }
    cr_expect_eq(count, 100);
}

Test(end_user_limits, cpu_time_applies_per_50_connections)
{
    struct client *guest;

    trust(OWN ", limits { max_connections: -1 }");
    guest = connect_often("guest", 100);
    use_cpu(guest, 200);
    cr_expect_eq(wait_ms(guest), 0);
    use_cpu(guest, 100);
    cr_expect(wait_ms(guest) >= 500 && wait_ms(guest) < 510, "%u ms", wait_ms(guest));
}

Test(end_user_limits, connections_that_only_hold_a_will_do_not_raise_the_limits)
{
    struct client *eve;

    trust(OWN ", limits { max_connections: -1 }");
    eve = connect_often("eve", 100);
    client_end_user(eve)->held = 90;
    use_cpu(eve, 200);
    client_end_user(eve)->held = 0;
    cr_expect_geq(wait_ms(eve), 1000);
}

/* --- deliveries ------------------------------------------------------------------------------ */

#define UNLIMITED 250

/* Returns how many messages of <size> the user publishes without having to wait afterwards, at most UNLIMITED. */
static unsigned count_free_messages(struct client *c, size_t size)
{
    unsigned count = 0;

    for (; count < UNLIMITED; count++) {
        say_large(c, "chat", 'x', size);
        if (wait_ms(c) > 0)
            break;
    }
    return count;
}

Test(end_user_limits, user_causes_100000_deliveries_per_second_by_default)
{
    struct client *ann, *room;

    trust(OWN ", limits { " ANY_RATE " }");
    room = fill_room(500);
    ann = end_user("ann", "");
    fixture_keep_log();
    cr_expect_eq(count_free_messages(ann, 0), 200);
    expect_reported(END_USER_DELIVERIES, "max_deliveries_per_second");
    heard(room);
    say(ann, MESSAGE);
    cr_expect_str_eq(heard(room), "");
    pass(0.01);
    cr_expect_str_eq(heard(room), "MSG chat 1 0\r\n\r\n", "it is delayed, and not lost");
}

Test(end_user_limits, subscribers_on_all_shards_importers_and_queue_groups_count_as_deliveries)
{
    configure(text_of(
        "accounts { WEB { users: [ {user: backend, password: x} ], exports: [ {stream: chat} ] }\n"
        "LOG { users: [ {user: logger, password: x} ], "
        "imports: [ {stream: {account: WEB, subject: chat}} ] } }\n"
        "authorization { tokens: [ %s ] }",
        issuer_with("account: WEB, " OWN ", limits { max_deliveries_per_second: 100 }")));
    fill_room(2);
    for (unsigned shard = 0; shard < 2; shard++) {
        say(join_as(shard, "logger"), "SUB chat 1\r\n");
        say(join_as(shard, "backend"), "SUB chat workers 1\r\n");
    }
    cr_expect_eq(count_free_messages(end_user("ann", ""), 0), 100 / 5);
    cr_expect_eq(count_free_messages(end_user("bob", ""), 0), 100 / 5, "on the other shard");
}

Test(end_user_limits, each_kib_of_a_message_counts_as_one_more_delivery)
{
    trust(OWN ", limits { max_deliveries_per_second: 100 }");
    fill_room(2);
    cr_expect_eq(count_free_messages(end_user("ann", ""), 1023), 50);
    cr_expect_eq(count_free_messages(end_user("bob", ""), 1024), 25);
    cr_expect_eq(count_free_messages(end_user("eve", ""), 4096), 10);
}

Test(end_user_limits, deliveries_make_a_user_busy)
{
    struct client *eve;

    trust("limits { max_deliveries_per_second: 100 }, permissions { publish: chat }");
    fill_room(8);
    eve = end_user("eve", "");
    say(eve, MESSAGE);
    cr_expect_not(end_user_is_busy(&eve->peer));
    say(eve, MESSAGE);
    cr_expect(end_user_is_busy(&eve->peer));
}

Test(end_user_limits, minus_one_removes_the_limit_on_deliveries)
{
    trust(OWN ", limits { max_deliveries_per_second: -1, " ANY_RATE " }");
    fill_room(200);
    cr_expect_eq(count_free_messages(end_user("ann", ""), 2048), UNLIMITED);
}

Test(end_user_limits, backends_with_tokens_have_no_limit_on_deliveries_or_messages)
{
    struct client *room, *pod;

    trust(OWN ", backends: true");
    room = fill_room(200);
    pod = end_user("pod", "");
    cr_expect_eq(count_free_messages(pod, 2048), UNLIMITED);
    cr_expect_eq(room->peer.out_msgs, UNLIMITED);
}

Test(end_user_limits, reload_changes_the_limit_on_deliveries_of_open_connections)
{
    struct client *ann;

    trust(OWN ", limits { max_deliveries_per_second: 100 }");
    fill_room(10);
    cr_expect_eq(count_free_messages(ann = end_user("ann", ""), 0), 10);
    trust(OWN ", limits { max_deliveries_per_second: 500 }");
    pass(2);
    cr_expect_eq(count_free_messages(ann, 0), 50);
}

Test(end_user_limits, deliveries_apply_per_50_connections)
{
    trust(OWN ", limits { max_deliveries_per_second: 100, max_connections: -1 }");
    fill_room(10);
    cr_expect_eq(count_free_messages(connect_often("ann", 50), 0), 10);
    cr_expect_eq(count_free_messages(connect_often("guest", 100), 0), 20);
}

Test(end_user_limits, fifteen_messages_of_4_kb_per_second_reach_2000_subscribers_without_delay)
{
    struct client *ann, *room;

    trust(OWN ", limits { max_deliveries_per_second: 200000 }");
    ann = end_user("ann", "");
    room = fill_room(2000);
    for (int i = 0; i < 75; i++) {
        say_large(ann, "chat", 'x', 4096);
        cr_assert_eq(count_of(heard(room), "MSG chat "), 1, "message %d", i);
        fixture.now_ns += CLOCK_NS_PER_SEC / 15;
    }
}

/* --- messages -------------------------------------------------------------------------------- */

/* Returns how many of 300 messages arrive at once. Expects that the rest follows. */
static unsigned count_prompt_messages(struct client *c)
{
    struct client *room = fill_room(1);
    unsigned count;

    for (int i = 0; i < 300; i++)
        say(c, MESSAGE);
    count = count_of(heard(room), "MSG chat ");
    pass(2.1);
    cr_expect_eq(count + count_of(heard(room), "MSG chat "), 300);
    return count;
}

/* A wait of 10 ms is not worth a timer, so 1% more may pass at once. */
static void expect_about(unsigned count, unsigned rate)
{
    cr_expect(count >= rate && count <= rate + rate / 100, "%u messages, not %u", count, rate);
}

Test(end_user_limits, user_publishes_100_messages_per_second_by_default)
{
    trust(OWN);
    expect_about(count_prompt_messages(end_user("ann", "")), 100);
}

Test(end_user_limits, default_rate_is_shared_by_the_connections_of_a_user_and_is_reported)
{
    struct client *first, *second;

    trust(OWN);
    first = end_user("ann", "");
    second = end_user("ann", "");
    fixture_keep_log();
    for (int i = 0; i < 51; i++) {
        say(first, MESSAGE);
        say(second, MESSAGE);
    }
    cr_expect(peer_is_waiting(&second->peer));
    expect_reported(END_USER_MESSAGES, "max_messages_per_second");
}

Test(end_user_limits, minus_one_removes_the_default_rate)
{
    trust(OWN ", limits { " ANY_RATE " }");
    cr_expect_eq(count_prompt_messages(end_user("ann", "")), 300);
}

Test(end_user_limits, configured_rate_replaces_the_default)
{
    trust(OWN ", limits { max_messages_per_second: 200 }");
    expect_about(count_prompt_messages(end_user("ann", "")), 200);
}

Test(end_user_limits, limit_on_bytes_keeps_the_default_rate_and_is_reported_by_its_name)
{
    struct client *bob;

    trust(OWN ", limits { max_bytes_per_second: 10000 }");
    fixture_keep_log();
    say_large(bob = end_user("bob", ""), "chat", 'x', 8000);
    say_large(bob, "chat", 'x', 8000);
    expect_reported(END_USER_BYTES, "max_bytes_per_second");
    pass(1);
    expect_about(count_prompt_messages(end_user("ann", "")), 100);
}

/* Returns how many messages of <size> bytes pass before the client has to wait; at most 80. */
static unsigned count_large_messages(struct client *c, size_t size)
{
    unsigned count = 0;

    for (; count < 80; count++) {
        say_large(c, "chat", 'x', size);
        if (peer_is_waiting(&c->peer))
            break;
    }
    return count;
}

Test(end_user_limits, user_publishes_twice_its_max_payload_per_second_by_default)
{
    struct client *ann;

    trust(OWN);
    fixture_keep_log();
    cr_expect_eq(count_large_messages(ann = end_user("ann", ""), 65536), 2);
    expect_reported(END_USER_BYTES, "max_bytes_per_second");
    cr_expect_eq(count_large_messages(end_user("ann", ""), 65536), 0);
    pass(0.51);
    cr_expect_not(peer_is_waiting(&ann->peer) || peer_is_closing(&ann->peer));
    trust(OWN ", limits { max_payload: 512kb }");
    cr_expect_eq(count_large_messages(end_user("bob", ""), 65536), 16);
}

Test(end_user_limits, low_max_payload_does_not_lower_the_default_byte_rate)
{
    trust(OWN ", limits { max_payload: 1kb }");
    cr_expect_eq(count_large_messages(end_user("ann", ""), 1024), 80);
}

Test(end_user_limits, default_byte_rate_applies_per_50_connections)
{
    trust(OWN ", limits { max_connections: -1 }");
    cr_expect_eq(count_large_messages(connect_often("guest", 100), 65536), 4);
}

Test(end_user_limits, backends_and_minus_one_have_no_default_byte_rate)
{
    trust(OWN ", limits { max_bytes_per_second: -1 }");
    cr_expect_eq(count_large_messages(end_user("ann", ""), 65536), 80);
    trust(OWN ", backends: true");
    cr_expect_eq(count_large_messages(end_user("worker", ""), 65536), 80);
}

Test(end_user_limits, default_rate_applies_per_50_connections)
{
    trust(OWN ", limits { max_connections: -1 }");
    expect_about(count_prompt_messages(connect_often("guest", 100)), 200);
}

Test(end_user_limits, leaf_node_with_a_token_has_no_default_rate)
{
    struct client *room;
    struct leaf *leaf;

    trust(OWN ", allowed_connection_types: [LEAFNODE]");
    room = fill_room(1);
    fake_leaf_say(leaf = fake_leaf_connects(), connect_with(token_of("shop", "")));
    for (int i = 0; i < 300; i++)
        fake_leaf_say(leaf, "LMSG chat 0\r\n\r\n");
    cr_expect_eq(count_of(heard(room), "MSG chat "), 300);
}

Test(end_user_limits, repeated_presence_values_do_not_count_towards_the_default_rate)
{
    struct client *ann;

    configure(text_of("last_value: [ {subject: chat, presence: true} ]\n"
                      "authorization { tokens: [ %s ] }",
                      issuer_with(OWN)));
    ann = end_user("ann", "");
    say(ann, "PUB $SYS.HOLD.SET.chat 1\r\nx\r\n");
    for (int i = 0; i < 300; i++)
        say(ann, "PUB $SYS.HOLD.RENEW.chat 1\r\nx\r\n");
    cr_expect_str_eq(heard(ann), "");
    cr_expect(gets_pong(ann));
}

/* --- output ---------------------------------------------------------------------------------- */

Test(end_user_limits, user_above_max_pending_loses_its_output_although_it_still_reads)
{
    struct client *ann, *backend;

    trust(OWN);
    fixture.options.max_pending = 100000;
    say(ann = end_user("ann", ""), "SUB chat 1\r\n");
    backend = join_as(0, "backend");
    for (int i = 0; i < 10; i++) {
        take(ann, 1);
        say_large(backend, "chat", 'x', 10000);
    }
    cr_expect_eq(ann->peer.status, STATUS_SLOW_PENDING);
    cr_expect_eq(count_of(heard(ann), "MSG "), 0);
}
