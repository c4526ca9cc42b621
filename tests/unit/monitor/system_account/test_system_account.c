#include "node/monitor/system_account/system_account.h"

#include "node/auth/auth.h"
#include "node/broker/cluster/membership.h"
#include "tests/unit/broker/beside_b.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* Reports and responses of this node, "id-m", in the system account. */

TestSuite(system_account, .init = one_shard, .fini = fixture_close);
TestSuite(system_account_over_shards, .init = three_shards, .fini = fixture_close);

#define STATSZ "$SYS.SERVER.id-m.STATSZ"
#define STATSZ_INTEREST "RS+ $SYS $SYS.SERVER.*.STATSZ\r\n"
#define REQUEST "$SYS.REQ.SERVER.id-m"

static unsigned statsz_heard(struct fake_route *n)
{
    return count_of(fake_route_heard(n), "RMSG $SYS " STATSZ " ");
}

/* Lets whole seconds pass. The other node answers PING. */
static void answer_pings_for(struct fake_route *n, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        pass(1);
        fake_route_say(n, "PING\r\n");
    }
}

/* Requests are answered by a timer. */
static const char *next_heard(struct fake_route *n)
{
    pass(0.001);
    return fake_route_heard(n);
}

/* Sends a request to <subject> and returns the answer. */
static const char *answer_to(const char *subject, const char *payload)
{
    fake_route_sayf(b, "RS+ $SYS $SYS._INBOX.b.1\r\nRMSG $SYS %s $SYS._INBOX.b.1 %zu\r\n%s\r\n",
                    subject, strlen(payload), payload);
    return next_heard(b);
}

static bool is_statsz(const char *text)
{
    return count_of(text, "RMSG $SYS $SYS._INBOX.b.1 ") == 1 && count_of(text, "\"statsz\":{") == 1;
}

/* --- the account ------------------------------------------------------------------------------ */

Test(system_account, new_route_receives_interest_in_system_requests)
{
    struct fake_route *c = fake_route_connects("c");
    const char *text;

    fake_route_introduces_itself(c);
    text = fake_route_heard(c);
    cr_expect_eq(count_of(text, "RS+ $SYS $SYS.REQ.SERVER.PING\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ $SYS $SYS.REQ.SERVER.PING.*\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ $SYS " REQUEST ".*\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ $SYS $SYS.REQ.ACCOUNT.*.*\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ $SYS"), 4);
}

Test(system_account, clients_in_other_accounts_have_no_access)
{
    struct client *a = join(0);

    fake_route_say(b, STATSZ_INTEREST "RS+ $SYS foo\r\nRS+ $SYS $SYS.>\r\n");
    say(a, "SUB > 1\r\n");
    fake_route_heard(b);
    say(a, "PUB foo 2\r\nhi\r\nPUB $SYS.SERVER.id-m.STATSZ 2\r\nhi\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG"), 0);
    heard(a);
    fake_route_say(b, "RMSG $SYS foo 2\r\nhi\r\nRMSG $SYS $SYS.SERVER.id-b.STATSZ 2\r\n{}\r\n");
    pass(6);
    cr_expect_eq(count_of(heard(a), "MSG"), 0);
    cr_expect_eq(statsz_heard(b), 2);
}

Test(system_account, interest_there_does_not_count_as_a_responder_elsewhere)
{
    struct client *a = join_saying(
        0, "{\"verbose\":false,\"headers\":true,\"no_responders\":true,\"protocol\":1}");

    fake_route_say(b, "RS+ $SYS >\r\n");
    say(a, "SUB in.x 1\r\n");
    heard(a);
    say(a, "PUB foo in.x 0\r\n\r\n");
    cr_expect_eq(count_of(heard(a), "NATS/1.0 503"), 1);
}

/* A system account other than "$SYS", or none. */
static struct fake_route *start_with(const char *system_account)
{
    static struct auth auth;

    fixture_close();
    fixture_open(1);
    auth.system_account = system_account;
    fixture.options.auth = &auth;
    broker_fini(&fixture.broker);
    cr_assert(broker_init(&fixture.broker, &fixture.options, NULL));
    cluster_options(&fixture.options);
    cr_assert(cluster_begin());
    return fake_route_dials_in("b");
}

Test(system_account, may_have_another_name)
{
    b = start_with("OPS");
    fake_route_say(b, "RS+ OPS $SYS.SERVER.>\r\nRS+ $SYS $SYS.SERVER.>\r\n");
    pass(1);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG OPS $SYS.SERVER.id-m.STATSZ"), 1);
    fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.id-m.DRAIN 0\r\n\r\n");
    cr_expect_not(atomic_load(&fixture.broker.is_drained));
    fake_route_say(b, "RMSG OPS $SYS.REQ.SERVER.id-m.DRAIN 0\r\n\r\n");
    pass(0.001);
    cr_expect(atomic_load(&fixture.broker.is_drained));
}

Test(system_account, may_be_missing)
{
    b = start_with(NULL);
    fake_route_say(b, "RS+ $SYS >\r\n");
    pass(1);
    fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.id-m.DRAIN x 0\r\n\r\n");
    system_account_say(fixture.shards[0], ".SHUTDOWN");
    cr_expect_eq(count_of(fake_route_heard(b), "SYS"), 0);
    cr_expect_not(atomic_load(&fixture.broker.is_drained));
}

Test(system_account, messages_are_not_passed_on_between_servers)
{
    struct fake_route *c = fake_route_dials_in("c");

    fake_route_say(c, "RS+ $SYS $SYS.SERVER.>\r\n");
    fake_route_say(b, "RMSG $SYS $SYS.SERVER.id-b.STATSZ 2\r\n{}\r\n");
    cr_expect_eq(count_of(fake_route_heard(c), "id-b.STATSZ"), 0);
}

/* A nats-server has about six such subscriptions for each replicated stream or consumer. */
Test(system_account, interest_counts_beside_that_of_thousands_of_raft_groups)
{
    static char lines[12000 * sizeof "RS+ $SYS $NRG.AE.10000\r\n"];
    size_t len = 0;

    for (int i = 0; i < 12000; i++)
        len += (size_t)snprintf(lines + len, sizeof lines - len, "RS+ $SYS $NRG.AE.%d\r\n", i);
    fake_route_say(b, lines);
    fake_route_say(b, STATSZ_INTEREST);
    pass(1);
    cr_expect_eq(statsz_heard(b), 1);
}

/* --- STATSZ ----------------------------------------------------------------------------------- */

Test(system_account, statsz_is_not_sent_without_subscribers)
{
    answer_pings_for(b, 30);
    cr_expect_eq(statsz_heard(b), 0);
}

Test(system_account, statsz_is_sent_soon_and_then_every_five_seconds)
{
    fake_route_say(b, STATSZ_INTEREST);
    pass(0.24);
    cr_expect_eq(statsz_heard(b), 0, "others may connect at the same time");
    pass(0.02);
    cr_expect_eq(statsz_heard(b), 1);
    pass(4.9);
    cr_expect_eq(statsz_heard(b), 0);
    pass(0.2);
    cr_expect_eq(statsz_heard(b), 1);
    answer_pings_for(b, 50);
    cr_expect_eq(statsz_heard(b), 10);
}

Test(system_account, statsz_is_sent_only_to_subscribers)
{
    struct fake_route *c = fake_route_dials_in("c");
    struct fake_route *d = fake_route_dials_in("d");

    fake_route_say(b, STATSZ_INTEREST);
    fake_route_say(c, "RS+ $SYS $SYS.SERVER.>\r\n" STATSZ_INTEREST);
    fake_route_say(d, "RS+ $SYS $SYS.SERVER.*.SHUTDOWN\r\n");
    pass(1);
    cr_expect_eq(statsz_heard(b), 1);
    cr_expect_eq(statsz_heard(c), 1, "once, even after several requests");
    cr_expect_eq(statsz_heard(d), 0);
}

Test(system_account, statsz_is_sent_to_one_member_of_a_queue_group)
{
    struct fake_route *c = fake_route_dials_in("c");
    unsigned at_b = 0;
    unsigned at_c = 0;

    fake_route_say(b, "RS+ $SYS $SYS.SERVER.*.STATSZ q 1\r\n");
    fake_route_say(c, "RS+ $SYS $SYS.SERVER.*.STATSZ q 1\r\n");
    fake_route_heard(b);
    for (int i = 0; i < 20; i++) {
        for (int second = 0; second < 5; second++) {
            answer_pings_for(b, 1);
            fake_route_say(c, "PING\r\n");
        }
        at_b += count_of(fake_route_heard(b), "RMSG $SYS " STATSZ " | q ");
        at_c += count_of(fake_route_heard(c), "RMSG $SYS " STATSZ " | q ");
    }
    cr_expect_eq(at_b + at_c, 20);
    cr_expect_gt(at_b, 0);
    cr_expect_gt(at_c, 0);
}

Test(system_account, statsz_pauses_without_subscribers)
{
    fake_route_say(b, STATSZ_INTEREST);
    pass(1);
    fake_route_heard(b);
    fake_route_say(b, "RS- $SYS $SYS.SERVER.*.STATSZ\r\n");
    answer_pings_for(b, 20);
    cr_expect_eq(statsz_heard(b), 0);
    fake_route_say(b, STATSZ_INTEREST);
    pass(0.3);
    cr_expect_eq(statsz_heard(b), 1);
}

Test(system_account, statsz_stops_when_the_subscriber_is_lost)
{
    struct fake_route *c = fake_route_dials_in("c");

    fake_route_say(c, STATSZ_INTEREST);
    fake_route_leaves(c);
    pass(1);
    cr_expect_eq(fixture.broker.system.interest.entry_count, 0);
}

Test(system_account, statsz_numbers_are_correct)
{
    struct client *a = join(0);
    struct client *gone = join(0);
    const char *text;

    leave(gone);
    say(a, "SUB foo 1\r\nSUB bar.* q 2\r\n");
    fake_route_say(b, "RS+ $G x\r\nRS+ $G y\r\nRMSG $G foo 4\r\nfour\r\n");
    say(a, "PUB x 3\r\nabc\r\nPUB nobody 1\r\n.\r\n");
    text = answer_to(REQUEST ".STATSZ", "");
    cr_expect_eq(count_of(text, "\"connections\":1,\"total_connections\":2,"), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"subscriptions\":2,"), 1, "URLs of this node only");
    cr_expect_eq(
        count_of(text, "\"sent\":{\"msgs\":2,\"bytes\":7},"
                       "\"sent_to_clients\":{\"msgs\":1,\"bytes\":4},"
                       "\"received\":{\"msgs\":4,\"bytes\":8},"
                       "\"received_from_clients\":{\"msgs\":2,\"bytes\":4},\"slow_consumers\":0"),
        1);
    cr_expect_eq(count_of(text, "\"mem\":4194304,\"cores\":2,\"cpu\":12.5,"), 1);
    cr_expect_eq(count_of(text, "\"start\":\"2026-11-30T22:50:00.000Z\""), 1);
    cr_expect_eq(count_of(text, "\"time\":\"2026-11-30T22:55:26.123Z\""), 1);
    cr_expect_eq(count_of(text, text_of("\"routes\":[{\"rid\":%llu,\"name\":\"b\","
                                        "\"sent\":{\"msgs\":1,\"bytes\":3},"
                                        "\"received\":{\"msgs\":2,\"bytes\":4},",
                                        (unsigned long long)b->route->peer.cid)),
                 1);
    cr_expect_eq(count_of(text, "\"active_servers\":2}}"), 1);
    cr_expect_eq(count_of(text, "\"name\":\"world\",\"host\":\"0.0.0.0\",\"id\":\"id-m\","
                                "\"cluster\":\"east\",\"ver\":\"" NATTER_VERSION "\","),
                 1);
}

Test(system_account, events_are_numbered)
{
    cr_expect_eq(count_of(answer_to(REQUEST ".STATSZ", ""), "\"seq\":1,"), 1);
    cr_expect_eq(count_of(answer_to(REQUEST ".STATSZ", ""), "\"seq\":2,"), 1);
}

Test(system_account_over_shards, statsz_counts_all_shards)
{
    const char *text;

    say(join(1), "SUB foo 1\r\n");
    say(join(2), "PUB foo 2\r\nhi\r\n");
    text = answer_to(REQUEST ".STATSZ", "");
    cr_expect_eq(count_of(text, "\"connections\":2"), 1);
    cr_expect_eq(count_of(text, "\"subscriptions\":1,"), 1);
    cr_expect_eq(count_of(text, "\"sent\":{\"msgs\":1,\"bytes\":2},"
                                "\"sent_to_clients\":{\"msgs\":1,\"bytes\":2},"
                                "\"received\":{\"msgs\":2,\"bytes\":2},"),
                 1);
}

/* --- requests --------------------------------------------------------------------------------- */

Test(system_account, request_to_all_servers_is_answered)
{
    cr_expect(is_statsz(answer_to("$SYS.REQ.SERVER.PING", "")));
    cr_expect(is_statsz(answer_to("$SYS.REQ.SERVER.PING.STATSZ", "")));
    cr_expect(is_statsz(answer_to("$SYS.REQ.SERVER.PING", "{}")));
}

Test(system_account, request_to_this_server_is_answered)
{
    cr_expect(is_statsz(answer_to(REQUEST ".STATSZ", "")));
    cr_expect_str_eq(answer_to("$SYS.REQ.SERVER.id-b.STATSZ", ""), "");
    cr_expect_str_eq(answer_to(REQUEST ".NOTHING", ""), "");
}

Test(system_account, request_to_other_servers_is_ignored)
{
    cr_expect(is_statsz(answer_to("$SYS.REQ.SERVER.PING", "{\"server_name\":\"world\"}")));
    cr_expect_str_eq(answer_to("$SYS.REQ.SERVER.PING", "{\"server_name\":\"other\"}"), "");
    cr_expect_str_eq(answer_to("$SYS.REQ.SERVER.PING", "{\"cluster\":\"west\"}"), "");
}

Test(system_account, request_may_have_headers)
{
    fake_route_say(b, "RS+ $SYS in.x\r\nHMSG $SYS $SYS.REQ.SERVER.PING in.x 12 14\r\n"
                      "NATS/1.0\r\n\r\n{}\r\n");
    cr_expect_eq(count_of(next_heard(b), "RMSG $SYS in.x "), 1);
}

Test(system_account, rerouted_request_is_not_answered_again)
{
    fake_route_say(b, "RS+ $SYS in.x\r\nRMSG $SYS $SYS.REQ.SERVER.PING + in.x w w 0\r\n\r\n");
    cr_expect_str_eq(next_heard(b), "");
    fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.PING + in.x w 0\r\n\r\n");
    cr_expect_eq(count_of(next_heard(b), "RMSG $SYS in.x "), 1);
}

Test(system_account, answer_reaches_the_reply_subject)
{
    struct fake_route *c = fake_route_dials_in("c");

    fake_route_say(c, "RS+ $SYS in.c\r\n");
    fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.PING in.c 0\r\n\r\n");
    cr_expect_eq(count_of(next_heard(c), "RMSG $SYS in.c "), 1);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG"), 0);
}

Test(system_account, request_without_a_reply_is_answered_to_subscribers)
{
    fake_route_say(b, STATSZ_INTEREST "RMSG $SYS $SYS.REQ.SERVER.PING 0\r\n\r\n");
    pass(0.001);
    cr_expect_eq(statsz_heard(b), 1);
}

/* b sends <count> requests at once. */
static void flood(unsigned count)
{
    fake_route_say(b, "RS+ $SYS in.x\r\n");
    for (unsigned i = 0; i < count; i++)
        fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.PING in.x 0\r\n\r\n");
}

static unsigned answers_heard(void)
{
    return count_of(fake_route_heard(b), "RMSG $SYS in.x ");
}

Test(system_account, many_requests_take_a_tenth_of_the_time)
{
    unsigned answers;

    flood(SYSTEM_REQUESTS_MAX);
    pass(0.01);
    answers = answers_heard();
    cr_expect_geq(answers, 400, "%u", answers);
    cr_expect_leq(answers, 600, "%u", answers);
    pass(0.01);
    answers = answers_heard();
    cr_expect_geq(answers, 45, "%u", answers);
    cr_expect_leq(answers, 55, "%u", answers);
}

Test(system_account, other_connections_have_their_turn_after_some_answers)
{
    unsigned answers;

    flood(200);
    pass(0);
    answers = answers_heard();
    cr_expect_geq(answers, 40, "%u", answers);
    cr_expect_leq(answers, 60, "%u", answers);
}

Test(system_account, memory_of_waiting_requests_is_limited)
{
    fake_route_say(b, "RS+ $SYS in.x\r\n");
    for (int i = 0; i < 3; i++)
        fake_route_sayf(b, "RMSG $SYS $SYS.REQ.SERVER.PING in.x 400000\r\n%s\r\n",
                        large(' ', 400000));
    pass(1);
    cr_expect_eq(answers_heard(), 2);
}

Test(system_account, waiting_requests_are_limited)
{
    unsigned answers;

    flood(2 * SYSTEM_REQUESTS_MAX);
    pass(1);
    answers = answers_heard();
    cr_expect_eq(answers, SYSTEM_REQUESTS_MAX);
    cr_expect(is_statsz(answer_to("$SYS.REQ.SERVER.PING", "")), "then it answers again");
}

Test(system_account, request_does_not_reorder_client_messages)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\n");
    fake_route_say(b, "RS+ $SYS in.x\r\nRMSG $G foo 1\r\n1\r\nRMSG $SYS $SYS.REQ.SERVER.PING in.x "
                      "0\r\n\r\nRMSG $G foo 1\r\n2\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 1\r\n1\r\nMSG foo 1 1\r\n2\r\n");
}

/* --- SHUTDOWN --------------------------------------------------------------------------------- */

Test(system_account, shutdown_is_sent_to_subscribers)
{
    struct fake_route *c = fake_route_dials_in("c");
    const char *text;

    fake_route_say(b, "RS+ $SYS $SYS.SERVER.*.SHUTDOWN\r\n");
    system_account_say(fixture.shards[0], ".SHUTDOWN");
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "RMSG $SYS $SYS.SERVER.id-m.SHUTDOWN "), 1);
    cr_expect_eq(count_of(text, "\r\n{\"name\":\"world\","), 1);
    cr_expect_eq(count_of(fake_route_heard(c), "SHUTDOWN"), 0);
}

/* --- draining --------------------------------------------------------------------------------- */

/* The text that a client has received at the end of the turn. */
static const char *next_output(struct client *a)
{
    pass(0.001);
    return heard(a);
}

Test(system_account, drained_node_withdraws_its_urls)
{
    struct client *a = join(0);
    const char *text;

    text = answer_to(REQUEST ".DRAIN", "");
    cr_expect_eq(count_of(text, "INFO {\"server_id\":\"id-m\""), 1);
    cr_expect_eq(count_of(text, "\"ldm\":true"), 1);
    cr_expect_eq(count_of(text, "connect_urls"), 0);
    cr_expect_eq(count_of(text, "\"data\":{\"drained\":true}}"), 1);
    text = next_output(a);
    cr_expect_eq(count_of(text, "\"ldm\":true"), 1);
    cr_expect_eq(count_of(text, "\"connect_urls\":[\"10.0.0.2:4222\"]"), 1);
}

Test(system_account, drained_node_keeps_serving)
{
    struct client *a = join(0);

    answer_to(REQUEST ".DRAIN", "");
    heard(a);
    say(a, "SUB foo 1\r\n");
    fake_route_say(b, "RS+ $G bar\r\nRMSG $G foo 2\r\nhi\r\n");
    cr_expect_eq(count_of(heard(a), "MSG foo 1 2\r\nhi\r\n"), 1);
    say(join(0), "PUB bar 2\r\nho\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $G bar 2\r\nho\r\n"), 1);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

Test(system_account, undrain_restores_the_urls)
{
    struct client *a = join(0);
    const char *text;

    answer_to(REQUEST ".DRAIN", "");
    next_output(a);
    text = answer_to(REQUEST ".UNDRAIN", "");
    cr_expect_eq(count_of(text, "INFO {\"server_id\":\"id-m\""), 1);
    cr_expect_eq(count_of(text, "ldm"), 0);
    cr_expect_eq(count_of(text, "\"connect_urls\":[\"10.0.0.13:4222\"]"), 1);
    cr_expect_eq(count_of(text, "\"data\":{\"drained\":false}}"), 1);
    text = next_output(a);
    cr_expect_eq(count_of(text, "ldm"), 0);
    cr_expect_eq(count_of(text, "\"connect_urls\":[\"10.0.0.13:4222\",\"10.0.0.2:4222\"]"), 1);
}

Test(system_account, new_node_is_told_that_this_one_is_drained)
{
    struct fake_route *c;

    answer_to(REQUEST ".DRAIN", "");
    c = fake_route_connects("c");
    cr_expect_eq(count_of(fake_route_heard(c), "\"ldm\":true"), 1);
}

Test(system_account, repeated_drain_is_not_announced)
{
    answer_to(REQUEST ".DRAIN", "");
    cr_expect_eq(count_of(answer_to(REQUEST ".DRAIN", ""), "INFO"), 0);
    answer_to(REQUEST ".UNDRAIN", "");
    cr_expect_eq(count_of(answer_to(REQUEST ".UNDRAIN", ""), "INFO"), 0);
}

Test(system_account, undrain_does_not_end_lame_duck_mode)
{
    answer_to(REQUEST ".DRAIN", "");
    membership_begin_lame_duck(&test_cluster);
    fake_route_heard(b);
    cr_expect_eq(count_of(answer_to(REQUEST ".UNDRAIN", ""), "INFO"), 0);
    cr_expect(broker_is_leaving(&fixture.broker));
}

Test(system_account, drain_request_needs_no_reply_subject)
{
    fake_route_say(b, "RMSG $SYS " REQUEST ".DRAIN 0\r\n\r\n");
    pass(0.001);
    cr_expect(broker_is_leaving(&fixture.broker));
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG"), 0);
}

Test(system_account, clients_receive_the_urls_of_an_undrained_node_again)
{
    struct client *a = join(0);

    fake_route_sayf(b, "INFO {\"server_id\":\"id-b\",\"port\":6222,\"ldm\":true,"
                       "\"connect_urls\":[\"10.0.0.2:4222\"]}\r\n");
    cr_expect_eq(count_of(next_output(a), "10.0.0.2:4222"), 0);
    fake_route_say(b, info_of(b));
    cr_expect_eq(count_of(next_output(a), "10.0.0.2:4222"), 1);
}
