/* Holes, confirmations and the limits of sequences, with other nodes played by the test. */
#include "node/features/values/event_id.h"
#include "node/protocols/http/http_client.h"
#include "tests/unit/features/values/value_lines.h"

#define CHAT(more) "last_value: [ { subject: \"c.>\", history: 1000" more " } ]\n"
#define OF_B sequence_of("b", SEQUENCE_HISTORY)
#define OF_GONE sequence_of("z", SEQUENCE_HISTORY)

static struct fake_route *b;
static unsigned long long start_ns;

TestSuite(sequences, .fini = fixture_close);

static void begin_with_b(const char *configuration)
{
    begin(2, configuration);
    http_options(&fixture.options)->is_served = true;
    b = met_node("b");
    start_ns = in(-SECOND);
    last_reply = CATCH_UP_SUBJECT;
}

/* The time of message <number> of a sequence. */
static unsigned long long at(unsigned number)
{
    return number == 0 ? 0 : start_ns + number;
}

static const char *stamp(unsigned sequence, unsigned number, int count)
{
    return text_of("LVER %d %llu %u %llu %llu 0\r\n", count, at(number), sequence, at(number - 1),
                   at(number));
}

static void arrive(unsigned sequence, unsigned number)
{
    fake_route_sayf(b, "%sRMSG $G c.a 1\r\n%u\r\n", stamp(sequence, number, 1), number);
}

static const char *history(void)
{
    probe_check(&fixture.broker.global);
    return probe_history(&fixture.broker.global, "c.a");
}

/* It goes on behind the last event id. */
static struct client *reader(void)
{
    struct client *c = join(1);

    sayf(c, "SUB %s 0\r\nSUB c.a 1\r\nPING\r\n", last_reply);
    settle();
    return c;
}

/* --- holes ------------------------------------------------------------------------------------ */

Test(sequences, overtaken_message_closes_its_hole_without_a_request)
{
    struct client *c;

    begin_with_b(CHAT(""));
    c = reader();
    arrive(OF_B, 3);
    arrive(OF_B, 1);
    pass(0.1);
    cr_expect_str_eq(bodies(c), "live 1 ");
    arrive(OF_B, 2);
    cr_expect_str_eq(bodies(c), "2 3 ");
    pass(1);
    cr_expect_not(is_asked(b));
}

Test(sequences, hole_is_fetched_and_a_reader_gets_each_message_once)
{
    struct client *c, *plain;

    begin_with_b(CHAT(""));
    c = reader();
    plain = subscriber(1, "SUB c.a 1\r\n");
    arrive(OF_B, 1);
    arrive(OF_B, 3);
    cr_expect_str_eq(bodies(plain), "1 3 ");
    pass(0.4);
    cr_assert_eq(count_of(fake_route_heard(b), text_of("WANT all 0%s", progress(OF_B, at(1)))), 1);
    fake_route_say(b, entry_in(OF_B, "c.a", at(2), "2"));
    fake_route_say(b, entry_in(OF_B, "c.a", at(3), "3"));
    done(b, progress(OF_B, at(3)));
    arrive(OF_B, 2);
    arrive(OF_B, 4);
    cr_expect_str_eq(bodies(c), "live 1 2 3 id 4 ");
    cr_expect_str_eq(history(), "1 2 3 4 ");
    pass(1);
    cr_expect_not(is_asked(b));
}

Test(sequences, lost_last_message_is_noticed_and_asked_of_the_next_node_if_one_is_silent)
{
    struct fake_route *c;

    begin_with_b(CHAT(""));
    c = met_node("c");
    have(b, "more", progress(OF_B, at(1)));
    pass(0.4);
    cr_expect_eq(is_asked(b) + is_asked(c), 1);
    pass(1.1);
    cr_expect_eq(is_asked(b) + is_asked(c), 1);
}

Test(sequences, hole_that_nobody_can_fill_gives_a_gap_and_a_later_node_fills_it)
{
    struct fake_route *later;
    struct client *c, *late;

    begin_with_b(CHAT(""));
    c = reader();
    arrive(OF_GONE, 1);
    arrive(OF_GONE, 3);
    pass(0.4);
    cr_assert(is_asked(b));
    late = reader();
    pass(3.1);
    cr_expect_str_eq(bodies(late), "gap 1 live ");
    done(b, progress(OF_GONE, at(1)));
    cr_expect_eq(count_of(bodies(c), " gap 3 "), 1);
    have(b, "more", text_of(" %u:%llu:%llu:0", OF_GONE, at(1), at(3)));
    pass(1);
    cr_expect_not(is_asked(b));
    later = answer_greeting(new_node("c"), progress(OF_GONE, at(3)));
    cr_assert(is_asked(later));
    fake_route_say(later, entry_in(OF_GONE, "c.a", at(2), "2"));
    done(later, progress(OF_GONE, at(3)));
    last_reply = CATCH_UP_SUBJECT;
    cr_expect_str_eq(bodies(reader()), "1 2 3 incomplete live ");
}

/* Returns the id of message 2 of b, which this node has not seen. */
static const char *id_from_b(void)
{
    struct store *store = store_of(&fixture.broker.global);
    struct vector_item item = {at(2), OF_B};
    char text[EVENT_ID_MAX];
    struct buffer id = buffer_over(text, sizeof text);

    cr_assert_eq(store->sequences.count, 1);
    event_id_write(store, &(struct version_vector){0, &item, 1}, OF_B, &id);
    return text_of(CATCH_UP_PREFIX "%.*s", BYTES_ARG(buffer_bytes(&id)));
}

Test(sequences, reader_that_is_ahead_waits_for_a_slow_route)
{
    struct client *c;

    begin_with_b(CHAT(""));
    arrive(OF_B, 1);
    last_reply = id_from_b();
    c = reader();
    for (int i = 0; i < 10; i++) {
        pass(1);
        cr_assert_str_eq(bodies(c), "");
        settle();
    }
    arrive(OF_B, 2);
    arrive(OF_B, 3);
    pass(0.1);
    cr_expect_str_eq(bodies(c), "3 live ");
}

Test(sequences, reader_that_is_ahead_of_all_connected_nodes_gets_a_gap)
{
    struct client *c;

    begin_with_b(CHAT(""));
    arrive(OF_B, 1);
    last_reply = id_from_b();
    c = reader();
    pass(3.1);
    cr_expect_str_eq(bodies(c), "");
    settle();
    cr_assert(is_asked(b));
    done(b, progress(OF_B, at(1)));
    pass(0.1);
    cr_expect_str_eq(bodies(c), "gap live ");
}

/* Its ids cover the sequence of b, so it would get neither the earlier messages nor a gap after moving to b. */
Test(sequences, new_reader_gets_a_gap_while_a_partition_withholds_the_messages_of_a_new_rule)
{
    struct fake_route *later;

    begin_with_b("last_value: [ { subject: other, history: 10 } ]");
    fixture.options.cluster_forget_after_ns = 60 * SECOND;
    fake_route_sayf(b, "%sRMSG $G other 1\r\nx\r\n", stamp(OF_B, 1, 1));
    fake_route_leaves(b);
    configure("last_value: [ { subject: other, history: 10 }, { subject: c.a, history: 10 } ]");
    pass(1);
    cr_expect_str_eq(bodies(reader()), "gap live ");
    later = answer_greeting(new_node("b"), progress(OF_B, at(1)));
    done(later, progress(OF_B, at(1)));
    last_reply = CATCH_UP_SUBJECT;
    cr_expect_str_eq(bodies(reader()), "live ");
}

Test(sequences, node_that_leaves_while_it_is_asked_blocks_no_reader)
{
    struct client *c;

    begin_with_b(CHAT(""));
    c = reader();
    arrive(OF_B, 2);
    pass(0.4);
    fake_route_leaves(b);
    settle();
    cr_expect_str_eq(bodies(c), "live gap 2 id ");
}

Test(sequences, messages_keep_their_stamps_behind_one_that_is_denied_or_too_large)
{
    begin_with_b(CHAT("") "of_nodes { import { deny: c.no } }");
    link_set_limits(&b->route->link, 1000);
    fake_route_sayf(b, "%sRMSG $G c.a 1\r\n1\r\nRMSG $G c.no 1\r\n2\r\nRMSG $G c.a 1\r\n3\r\n",
                    stamp(OF_B, 1, 3));
    cr_expect_eq(version_of("c.a"), at(3));
    fake_route_sayf(b,
                    "%sRMSG $G c.a 1\r\n4\r\nRMSG $G c.a 2000\r\n%02000d\r\nRMSG $G c.a 1\r\n6\r\n",
                    stamp(OF_B, 4, 3), 5);
    settle();
    cr_expect_eq(version_of("c.a"), at(6));
    cr_expect_str_eq(history(), "1 3 4 6 ");
}

Test(sequences, node_with_other_rules_stands_in_only_for_nodes_that_are_gone)
{
    struct fake_route *other;
    const char *vector, *text;

    begin_with_b(CHAT(""));
    other = new_node("c");
    vector = text_of("%s%s", progress(OF_B, at(5)), progress(OF_GONE, at(5)));
    fake_route_sayf(other, "LVSYNC $G HAVE reply 1 %u%s\r\n", sequence_of("c", 0), vector);
    settle();
    cr_assert(is_asked(other));
    done(other, vector);
    cr_expect_eq(count_of(fake_route_heard(b), "WANT all 0 message_ids\r\n"), 1,
                 "an equal node may have more");
    done(b, "");
    text = fetch(b, "");
    cr_expect_eq(count_of(text, text_of("DONE 0%s\r\n", progress(OF_GONE, at(5)))), 1, "%s", text);
    cr_expect_eq(count_of(text, "WANT"), 0);
}

Test(sequences, evicted_messages_are_not_fetched_again_and_are_passed_on_as_gone)
{
    begin_with_b(CHAT(", max_messages: 2"));
    for (unsigned i = 1; i <= 4; i++)
        arrive(OF_B, i);
    have(b, "more", progress(OF_B, at(4)));
    pass(1);
    cr_expect_not(is_asked(b));
    fake_route_say(b, entry_in(OF_B, "c.a", at(1), "1"));
    cr_expect_str_eq(history(), "3 4 ");
    cr_expect_eq(probe_figures(&fixture.broker.global).fetched, 0);
    cr_expect_eq(number_after(fetch(b, ""), "LVAL $G c.a gone ", 3), at(2));
    cr_expect_eq(count_of(fetch(b, progress(OF_B, at(2))), " gone "), 0);
}

Test(sequences, tombstones_that_are_forgotten_during_a_transfer_show_in_its_end)
{
    begin_with_b(CHAT(", max_messages: 1"));
    for (unsigned i = 1; i <= 20000; i++)
        fake_route_sayf(b, "%sRMSG $G c.%u 1\r\nx\r\n", stamp(OF_B, i, 1), i);
    fake_route_heard(b);
    fake_route_say(b, "LVSYNC $G WANT all 0\r\n");
    for (struct store *store = store_of(&fixture.broker.global); store->tombstones != NULL;)
        tombstone_forget(store, tombstone_after(store, 0));
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), text_of("DONE 0 %u:%llu:%llu:%llu\r\n", OF_B,
                                                       at(20000), at(20000), at(19999))),
                 1);
}

/* --- many sequences --------------------------------------------------------------------------- */

/* Each has one message, and belongs to a node that is gone. */
static void add_sequences(unsigned first, unsigned last)
{
    for (unsigned i = first; i <= last; i++) {
        fake_route_sayf(b, "LVER 1 %llu %u 0 %llu 0\r\nRMSG $G c.a 1\r\nx\r\n", at(i),
                        4000000000U + 8 * i + SEQUENCE_HISTORY, at(i));
        pass(0.001);
        fake_route_heard(b);
    }
}

Test(sequences, quiet_sequences_are_folded_into_a_short_id)
{
    begin_with_b(CHAT(""));
    start_ns = in(-700 * SECOND);
    add_sequences(1, 10);
    cr_expect_eq(count_of(bodies(reader()), "x "), 10);
    cr_expect_lt(strlen(last_reply), 60);
    add_sequences(11, 11);
    cr_expect_str_eq(bodies(reader()), "x live ");
}

Test(sequences, sequence_that_appears_below_the_floor_of_an_id_gives_a_gap)
{
    struct client *c;

    begin_with_b(CHAT(""));
    start_ns = in(-700 * SECOND);
    add_sequences(2, 3);
    bodies(reader());
    add_sequences(1, 1);
    c = reader();
    pass(3.2);
    cr_expect_str_eq(bodies(c), "");
    settle();
    done(b, "");
    pass(0.1);
    cr_expect_str_eq(bodies(c), "gap live ");
}

Test(sequences, more_sequences_than_an_id_can_list_give_no_gap)
{
    begin_with_b(CHAT(""));
    add_sequences(1, 50);
    cr_expect_eq(count_of(bodies(reader()), "x "), 50);
    cr_expect_leq(strlen(last_reply), strlen(CATCH_UP_PREFIX) + 600);
    add_sequences(51, 52);
    cr_expect_str_eq(bodies(reader()), "x x live ");
}

Test(sequences, node_claims_no_horizon_before_its_first_transfer_has_ended)
{
    struct fake_route *c;

    begin_with_b(CHAT(""));
    add_sequences(1, SEQUENCES_MAX + 20);
    c = answer_greeting(new_node("c"), progress(OF_GONE, at(900)));
    cr_expect_not_null(strstr(fake_route_heard(c), "WANT all 0 message_ids\r\n"));
    fake_route_sayf(c, "LVSYNC $G DONE 0%s\r\n", progress(OF_GONE, at(900)));
    c = answer_greeting(new_node("d"), progress(OF_GONE, at(900)));
    cr_expect_eq(number_after(fake_route_heard(c), "WANT all ", 0), at(21));
}

Test(sequences, messages_of_forgotten_sequences_still_reach_readers_and_nodes)
{
    const char *text, *vector;

    begin_with_b(CHAT(""));
    add_sequences(1, SEQUENCES_MAX + 20);
    cr_expect_eq(count_of(bodies(reader()), "x "), SEQUENCES_MAX + 20);
    add_sequences(SEQUENCES_MAX + 21, SEQUENCES_MAX + 21);
    cr_expect_eq(count_of(bodies(reader()), "x live "), 1, "perhaps behind a gap");
    text = fetch(b, "");
    cr_expect_eq(count_of(text, "LVAL "), SEQUENCES_MAX + 21);
    cr_assert_eq(number_after(text, "DONE ", 0), at(21));
    vector = strstr(text, "DONE ") + strlen("DONE ");
    fake_route_sayf(b, "LVSYNC $G WANT new %s", vector);
    settle();
    text = fake_route_heard(b);
    cr_expect(count_of(text, "DONE ") == 1 && count_of(text, "LVAL ") == 0, "%.200s", text);
}

/* --- wrong clocks ----------------------------------------------------------------------------- */

static uint64_t corrected_ns;

static uint64_t corrected_time(void)
{
    return corrected_ns;
}

static void correct_clock(long long seconds)
{
    corrected_ns = in(seconds * SECOND);
    fixture.broker.wall_ns = corrected_time;
}

Test(sequences, node_whose_clock_was_behind_has_each_message_once)
{
    begin_with_b(CHAT(""));
    start_ns = in(600 * SECOND);
    arrive(OF_B, 1);
    say(join(0), "PUB c.a 1\r\nx\r\n");
    correct_clock(600);
    fake_route_say(b, entry_in(OF_B, "c.a", at(1), "1"));
    cr_expect_str_eq(history(), "1 x ");
}

Test(sequences, node_whose_clock_was_ahead_keeps_the_order)
{
    begin_with_b(CHAT(""));
    say(join(0), "PUB c.a 1\r\n1\r\n");
    correct_clock(-600);
    say(join(0), "PUB c.a 1\r\n2\r\n");
    cr_expect_str_eq(history(), "1 2 ");
    fake_leaf_say(fake_leaf_joins("west"), "LMSG c.a 1\r\n3\r\n");
    cr_expect_str_eq(value_of("c.a"), "3");
}

/* --- confirmations ---------------------------------------------------------------------------- */

static struct client *post(unsigned shard)
{
    struct client *c;

    fixture.port_kind = PORT_HTTP;
    c = join_saying(shard, NULL);
    fixture.port_kind = PORT_NATS;
    say(c, "POST /publish/c.a HTTP/1.1\r\nHost: here\r\nContent-Length: 1\r\n\r\nx");
    settle();
    return c;
}

static bool is_confirmed(struct client *c)
{
    settle();
    return count_of(heard(c), "HTTP/1.1 204") == 1;
}

static bool is_confirmed_alone(struct client *c)
{
    const char *text;

    settle();
    text = heard(c);
    return count_of(text, "HTTP/1.1 202 Accepted") == 1 && count_of(text, "Nats-Event-Id: ") == 1;
}

static void answer_only_check(struct fake_route *n)
{
    const char *text = fake_route_heard(n);

    cr_assert_eq(count_of(text, "CHECK "), 1, "%s", text);
    fake_route_sayf(n, "LVSYNC $G GOT %llu\r\n", number_after(text, "CHECK ", 0));
}

Test(sequences, publishers_that_wait_during_a_check_share_the_next)
{
    struct client *first, *second, *third;

    begin_with_b(CHAT(""));
    first = post(0);
    second = post(1);
    leave(post(1));
    third = post(0);
    fake_route_say(b, "LVSYNC $G GOT 1\r\n");
    cr_expect_not(is_confirmed(first));
    answer_only_check(b);
    cr_expect(is_confirmed(first));
    cr_expect_not(is_confirmed(second) || is_confirmed(third));
    answer_only_check(b);
    cr_expect(is_confirmed(second) && is_confirmed(third));
}

Test(sequences, publish_acks_of_one_read_wait_for_one_check)
{
    struct client *c;

    begin_with_b(CHAT(""));
    c = join(1);
    say(c, "CONNECT {\"publish_acks\":true}\r\nPUB plain 0\r\n\r\n");
    settle();
    cr_expect_str_eq(heard(c), "+ACK 1\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "CHECK "), 0);
    say(c, "PUB c.a 1\r\nx\r\nPUB c.* 1\r\nx\r\nPUB c.b 1\r\nx\r\n");
    settle();
    cr_expect_str_eq(heard(c), "-NAK 3 400 invalid subject\r\n");
    answer_only_check(b);
    settle();
    cr_expect_str_eq(heard(c), "+ACK 4\r\n");
    say(c, "PUB c.a 1\r\nx\r\n");
    leave(c);
    settle();
    answer_only_check(b);
}

Test(sequences, late_node_is_skipped_until_it_has_answered)
{
    struct client *c;

    begin_with_b(CHAT(""));
    c = post(1);
    pass(0.9);
    cr_expect_not(is_confirmed(c));
    pass(0.1);
    cr_expect(is_confirmed_alone(c));
    cr_expect(is_confirmed_alone(post(1)));
    answer_only_check(b);
    c = post(1);
    cr_expect_not(is_confirmed(c));
    fake_route_leaves(b);
    cr_expect(is_confirmed_alone(c));
}

Test(sequences, one_other_node_is_enough_for_204)
{
    struct client *c;

    begin_with_b(CHAT(""));
    fake_route_leaves(met_node("lost"));
    met_node("slow");
    c = post(1);
    answer_only_check(b);
    pass(1);
    cr_expect(is_confirmed(c));
}

Test(sequences, node_answers_202_until_it_has_forgotten_its_lost_peer)
{
    begin_with_b(CHAT(""));
    fixture.options.cluster_forget_after_ns = 60 * SECOND;
    fake_route_say(b, "RS+ $G c.>\r\n");
    fake_route_leaves(b);
    pass(59);
    cr_expect(is_confirmed_alone(post(1)));
    pass(2);
    cr_expect(is_confirmed(post(1)));
}

Test(sequences, node_whose_peer_has_left_in_order_answers_204)
{
    begin_with_b(CHAT(""));
    fake_route_say(b, "RS+ $G c.>\r\n");
    test_cluster.routes->info.stopping = true;
    fake_route_leaves(b);
    cr_expect(is_confirmed(post(1)));
}

Test(sequences, joining_node_is_skipped_until_it_has_read_its_transfer)
{
    begin_with_b(CHAT(""));
    fake_route_say(b, "LVSYNC $G WANT all 0 joining\r\n");
    cr_expect(is_confirmed(post(1)));
    answer_only_check(b);
    cr_expect_not(is_confirmed(post(1)));
}

Test(sequences, check_is_repeated_after_a_greeting)
{
    struct client *c;

    begin_with_b(CHAT(""));
    c = post(0);
    fake_route_heard(b);
    have(b, "first", "");
    answer_only_check(b);
    cr_expect(is_confirmed(c));
}

Test(sequences, check_is_answered_when_all_shards_have_its_messages)
{
    begin_with_b(CHAT(""));
    subscriber(1, "SUB c.a 1\r\n");
    fake_route_sayf(b, "LVSYNC $G CHECK 7%s\r\n", progress(OF_B, at(1)));
    settle();
    fixture.is_still = true;
    arrive(OF_B, 1);
    cr_expect_eq(count_of(fake_route_heard(b), "GOT"), 0);
    fixture.is_still = false;
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), "GOT 7\r\n"), 1);
}
