#include "node/broker/delivery/plan.h"

#include "node/broker/account/subscription.h"
#include "node/broker/client/waiting.h"
#include "node/broker/session/turn.h"
#include "node/broker/shard/source.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

/* --- helpers ---------------------------------------------------------------------------------- */

static void one_shard(void)
{
    fixture_open(1);
}

static void three_shards(void)
{
    fixture_open(3);
}

TestSuite(plan, .init = one_shard, .fini = fixture_close);
TestSuite(plan_over_shards, .init = three_shards, .fini = fixture_close);

static struct plan *plan_at(unsigned shard, const char *subject)
{
    struct plan *p =
        plan_find(fixture.shards[shard], &(struct source){.account = &fixture.broker.global},
                  bytes_of_str(subject));

    cr_assert_not_null(p);
    cr_assert(plan_is_current(p));
    return p;
}

static struct plan *plan(const char *subject)
{
    return plan_at(0, subject);
}

static uint64_t built(void)
{
    return fixture.shards[0]->delivery->plans.built;
}

/* Whether the plan for <subject> is built again. */
static bool is_rebuilt(const char *subject)
{
    uint64_t before = built();

    plan(subject);
    return built() > before;
}

static int compare_text(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static const char *join_sorted(const char **words, size_t count)
{
    const char *text = "";

    qsort(words, count, sizeof *words, compare_text);
    for (size_t i = 0; i < count; i++)
        text = text_of("%s%s%s", text, i > 0 ? "; " : "", words[i]);
    return text;
}

/* "foo 1 x3": the groups' prefixes and sizes; 'without' marks groups without headers. */
static const char *groups(const struct plan *p)
{
    const char *words[64];

    for (uint32_t i = 0; i < p->group_count; i++) {
        const struct plan_group *g = &p->groups[i];

        words[i] = text_of("%s%.*s %.*s x%u", g->headers ? "" : "without ",
                           BYTES_ARG(plan_subject_for(p, g->name)),
                           BYTES_ARG(subscription_sid(p->members[g->member_at])), g->member_count);
    }
    return join_sorted(words, p->group_count);
}

/* "workers 2+3": queue groups with their members here and elsewhere. */
static const char *queues(const struct plan *p)
{
    const char *words[64];

    for (uint32_t i = 0; i < p->queue_count; i++) {
        const struct plan_queue *q = &p->queues[i];

        words[i] = text_of("%.*s %u+%u", BYTES_ARG(plan_text(p, q->name_at, q->name_len)),
                           q->local_count, q->shard_weight);
    }
    return join_sorted(words, p->queue_count);
}

/* --- contents --------------------------------------------------------------------------------- */

Test(plan, without_subscribers_is_empty)
{
    cr_expect(plan("foo")->is_empty);
    say(join(0), "SUB bar 1\r\n");
    cr_expect(plan("foo")->is_empty);
    cr_expect_not(plan("bar")->is_empty);
}

Test(plan, groups_subscriptions_that_receive_the_same_bytes)
{
    for (int i = 0; i < 3; i++)
        say(join(0), "SUB foo 1\r\n");
    say(join(0), "SUB foo 2\r\n");
    say(join_saying(0, "{\"headers\":false}"), "SUB foo 1\r\n");
    cr_expect_str_eq(groups(plan("foo")), "foo 1 x3; foo 2 x1; without foo 1 x1");
    cr_expect_eq(plan("foo")->member_count, 5);
}

Test(plan, contains_all_matching_patterns)
{
    say(join(0), "SUB foo.bar 1\r\n");
    say(join(0), "SUB foo.* 1\r\n");
    say(join(0), "SUB > 1\r\n");
    say(join(0), "SUB foo.baz 1\r\n");
    cr_expect_str_eq(groups(plan("foo.bar")), "foo.bar 1 x3");
}

Test(plan, merges_queue_groups_with_the_same_name)
{
    say(join(0), "SUB foo workers 1\r\n");
    say(join(0), "SUB f* workers 1\r\nSUB * workers 2\r\n");
    say(join(0), "SUB foo others 3\r\n");
    cr_expect_str_eq(queues(plan("foo")), "others 1+0; workers 2+0", "f* is a literal");
    say(join(0), "SUB > workers 1\r\n");
    cr_expect_str_eq(queues(plan("foo")), "others 1+0; workers 3+0");
    cr_expect_str_eq(groups(plan("foo")), "");
}

/* --- plans that deliver messages singly ------------------------------------------------------- */

Test(plan, allows_batches_if_each_client_gets_one_copy)
{
    say(join(0), "SUB foo 1\r\nSUB bar 2\r\n");
    say(join(0), "SUB foo 1\r\n");
    say(join(0), "SUB foo workers 1\r\n");
    cr_expect_not(plan("foo")->delivers_singly);
}

Test(plan, delivers_singly_to_a_client_with_two_subscriptions)
{
    say(join(0), "SUB foo.bar 1\r\nSUB foo.* 2\r\n");
    cr_expect(plan("foo.bar")->delivers_singly);
    cr_expect_not(plan("foo.baz")->delivers_singly);
}

Test(plan, delivers_singly_to_a_client_that_is_also_in_a_queue_group)
{
    say(join(0), "SUB foo 1\r\nSUB foo workers 2\r\n");
    cr_expect(plan("foo")->delivers_singly);
}

/* A high maximum must not make messages more expensive, but the subscription has to end in time. */
Test(plan, delivers_singly_only_when_a_subscription_ends_soon)
{
    static const char publish[] = "PUB foo 0\r\n\r\n";
    static char publishes[1000 * sizeof publish];
    const size_t max = SUBSCRIPTION_SOON + 500;
    struct client *publisher = join(0);
    struct client *subscriber = join(0);
    size_t received = 0;

    for (size_t i = 0; i < 1000; i++)
        memcpy(publishes + i * strlen(publish), publish, strlen(publish));
    say(subscriber, text_of("SUB foo 1\r\nUNSUB 1 %zu\r\n", max));
    cr_expect_not(plan("foo")->delivers_singly);
    for (size_t sent = 0; sent < max; sent += 1000) {
        say(publisher, publishes);
        received += strlen(heard(subscriber)) / strlen("MSG foo 1 0\r\n\r\n");
        take(subscriber, SIZE_MAX);
        cr_expect(plan("foo")->delivers_singly || plan("foo")->is_empty);
    }
    cr_expect_eq(received, max);
    cr_expect(plan("foo")->is_empty);
}

Test(plan, delivers_singly_to_a_client_in_two_queue_groups)
{
    say(join(0), "SUB foo workers 1\r\nSUB foo others 2\r\n");
    cr_expect(plan("foo")->delivers_singly);
}

Test(plan, delivers_singly_while_a_subscription_has_a_maximum)
{
    struct client *c = join(0);

    say(c, "SUB foo 1\r\n");
    cr_expect_not(plan("foo")->delivers_singly);
    say(c, "UNSUB 1 5\r\n");
    cr_expect(plan("foo")->delivers_singly);
    say(c, "UNSUB 1\r\n");
    cr_expect_not(plan("foo")->delivers_singly);
}

Test(plan, queue_groups_that_cannot_share_a_template_make_short_batches)
{
    for (int i = 0; i < 200; i++) {
        sayf(join(0), "SUB alike g%03d 1\r\n", i);
        sayf(join_saying(0, i % 2 == 0 ? "{\"headers\":true}" : "{\"headers\":false}"),
             "SUB mixed g%03d 1\r\n", i);
    }
    cr_expect_gt(plan("alike")->batch_max, 500);
    cr_expect_leq(200 * plan("mixed")->batch_max, PLAN_BATCH_COPIES_MAX);
}

Test(plan, paused_subscriptions_make_short_batches)
{
    for (int i = 0; i < 200; i++) {
        struct client *c = join(0);

        say(c, "SUB all 1\r\nSUB one 2\r\n");
        cr_assert(waiting_pause(c, client_find_subscription(c, bytes_of_str("1")), 0));
        if (i == 0)
            cr_assert(waiting_pause(c, client_find_subscription(c, bytes_of_str("2")), 0));
    }
    cr_expect_leq(200 * plan("all")->batch_max, PLAN_BATCH_COPIES_MAX);
    cr_expect_gt(plan("one")->batch_max, 500);
}

Test(plan, clients_that_need_single_messages_do_not_end_batching_for_the_others)
{
    struct client *twice = join(0), *ending = join(0), *other = NULL;

    say(twice, "SUB a.* 1\r\nSUB a.> 2\r\n");
    say(ending, "SUB a.* 1\r\nUNSUB 1 2\r\n");
    for (int i = 0; i < 20; i++)
        say(other = join(0), "SUB a.* 1\r\n");
    cr_expect(plan("a.x")->batch_max == BATCH_MAX && plan("a.x")->is_general);
    say(join(0), "PUB a.x 0\r\n\r\nPUB a.yy 0\r\n\r\nPUB a.z 0\r\n\r\n");
    cr_expect_str_eq(heard(other), "MSG a.x 1 0\r\n\r\nMSG a.yy 1 0\r\n\r\nMSG a.z 1 0\r\n\r\n");
    cr_expect_str_eq(heard(ending), "MSG a.x 1 0\r\n\r\nMSG a.yy 1 0\r\n\r\n");
    cr_expect_eq(client_subscription_count(ending), 0);
    cr_expect_str_eq(heard(twice), "MSG a.x 1 0\r\n\r\nMSG a.x 2 0\r\n\r\nMSG a.yy 1 0\r\n\r\n"
                                   "MSG a.yy 2 0\r\n\r\nMSG a.z 1 0\r\n\r\nMSG a.z 2 0\r\n\r\n");
}

Test(plan, another_subscriber_does_not_fragment_the_outboxes_of_a_large_fanout)
{
    struct client *from = join(0);
    struct client *c = NULL;

    say(join(0), "SUB a.x 2\r\nSUB a.y 3\r\n");
    for (int i = 0; i < 40; i++)
        say(c = join(0), "SUB a.* 1\r\n");
    for (int i = 0; i < 100; i++)
        say(from, "PUB a.x 0\r\n\r\nPUB a.y 0\r\n\r\n");
    cr_expect_lt(outbox_memory_bytes(&c->peer.outbox, &c->peer.shard->slices),
                 c->peer.outbox.pending / 4);
    cr_expect_eq(count_of(heard(c), "MSG a."), 200);
}

Test(plan, history_subscribers_get_single_messages_from_a_batch)
{
    struct client *twice, *other = NULL;
    char payloads[10] = "";

    configure("last_value: [ {subject: a, history: 10} ]");
    say(twice = join(0), "SUB $SYS.READ.ALL.a 1\r\nSUB $SYS.READ.ALL.a 2\r\n");
    heard(twice);
    for (int i = 0; i < 20; i++) {
        say(other = join(0), "SUB $SYS.READ.ALL.a 1\r\n");
        heard(other);
    }
    cr_expect_eq(plan("a")->batch_max, BATCH_MAX);
    say(join(0), "PUB a 2\r\n#1\r\nPUB a 2\r\n#2\r\nPUB a 2\r\n#3\r\n");
    cr_expect_eq(count_of(heard(other), "#"), 3);
    for (const char *at = heard(twice); strlen(payloads) < 9 && (at = strchr(at, '#')) != NULL;)
        payloads[strlen(payloads)] = *++at;
    cr_expect_str_eq(payloads, "112233");
}

/* 16,700 long sids must not make a plan larger than its limit. */
Test(plan, contains_no_sids_and_one_copy_of_the_subject)
{
    struct client *c = join(0);
    const char *subject = large('s', 3000);

    for (int i = 0; i < 100; i++)
        sayf(c, "SUB > %d%s\r\nSUB > workers %d%s\r\n", i, large('p', 3000), i, large('q', 3000));
    plan(subject);
    cr_expect_lt(fixture.shards[0]->delivery->plans.bytes, 30000);
    say(c, text_of("PUB %s 0\r\n\r\n", subject));
    cr_expect_eq(strlen(heard(c)) / 6000, 101);
}

/* --- the cache -------------------------------------------------------------------------------- */

Test(plan, is_cached_while_nothing_changes)
{
    say(join(0), "SUB foo 1\r\n");
    cr_expect(is_rebuilt("foo"));
    for (int i = 0; i < 10; i++)
        cr_expect_not(is_rebuilt("foo"));
}

Test(plan, is_cached_without_subscribers)
{
    cr_expect(is_rebuilt("foo"));
    cr_expect_not(is_rebuilt("foo"));
}

Test(plan, stays_valid_while_inboxes_change)
{
    struct client *c = join(0);

    say(c, "SUB orders.* 1\r\n");
    plan("orders.paid");
    for (unsigned i = 0; i < 100; i++)
        sayf(c, "SUB _INBOX.abc.* %u\r\nUNSUB %u\r\n", i + 2, i + 2);
    cr_expect_not(is_rebuilt("orders.paid"));
}

Test(plan, is_rebuilt_when_subscriptions_change)
{
    struct client *c = join(0);
    struct client *other = join(0);

    plan("foo.bar");
    say(c, "SUB foo.bar 1\r\n");
    cr_expect(is_rebuilt("foo.bar"));
    say(other, "SUB foo.* 1\r\n");
    cr_expect(is_rebuilt("foo.bar"));
    say(c, "UNSUB 1\r\n");
    cr_expect(is_rebuilt("foo.bar"));
    leave(other);
    cr_expect(is_rebuilt("foo.bar"));
    cr_expect(plan("foo.bar")->is_empty);
}

Test(plan, is_rebuilt_when_a_client_enables_headers)
{
    struct client *c = join_saying(0, NULL);

    say(c, "SUB foo 1\r\n");
    cr_expect_str_eq(groups(plan("foo")), "without foo 1 x1");
    say(c, "CONNECT {\"headers\":true}\r\n");
    cr_expect_str_eq(groups(plan("foo")), "foo 1 x1");
}

Test(plan, cache_may_overflow)
{
    struct client *c = join(0);

    say(c, "SUB > 1\r\nSUB s.7 7\r\n");
    for (unsigned i = 0; i < 2 * 3 * PLAN_CACHE_SLOTS; i++)
        plan(text_of("s.%u", i / 2));
    cr_expect_str_eq(groups(plan("s.7")), "s.7 1 x1; s.7 7 x1");
    cr_expect_str_eq(groups(plan("s.8")), "s.8 1 x1");
}

Test(plan, cache_respects_its_memory_limit)
{
    struct client *c = join(0);
    size_t most = 0;

    for (int i = 0; i < 1000; i++)
        sayf(c, "SUB > %d\r\n", i);
    for (int i = 0; i < 2000; i++) {
        plan(text_of("subject.%d", i)); /* only a subject that comes again gets its own plan */
        cr_assert_eq(plan(text_of("subject.%d", i))->member_count, 1000);
        if (fixture.shards[0]->delivery->plans.bytes > most)
            most = fixture.shards[0]->delivery->plans.bytes;
    }
    cr_expect_leq(most, PLAN_CACHE_BYTES_MAX);
    cr_expect_gt(most, PLAN_CACHE_BYTES_MAX / 2, "but they are kept");
}

Test(plan, two_alternating_subjects_are_both_cached)
{
    say(join(0), "SUB > 1\r\n");
    for (unsigned i = 0; i < 200; i++)
        plan(text_of("s.%u", i));
    for (unsigned i = 0; i < 200; i++) {
        plan(text_of("s.%u", i)); /* this may still be the plan of another subject */
        cr_expect_str_eq(groups(plan(text_of("s.%u", i))), text_of("s.%u 1 x1", i));
        cr_expect_not(is_rebuilt(text_of("s.%u", i)));
    }
}

Test(plan, new_subjects_reuse_the_plan_of_their_patterns)
{
    say(join(0), "SUB a.* 1\r\nSUB a.*.x 2\r\nSUB a.7 3\r\n");
    for (unsigned i = 0; i < 100; i++) {
        cr_expect_str_eq(groups(plan(text_of("a.%u", i))),
                         i == 7 ? "a.7 1 x1; a.7 3 x1" : text_of("a.%u 1 x1", i));
        cr_expect_str_eq(groups(plan(text_of("a.%u.x", i))), text_of("a.%u.x 2 x1", i));
    }
    cr_expect_eq(built(), 3);
    say(join(0), "SUB a.* 4\r\n");
    cr_expect_str_eq(groups(plan("a.new")), "a.new 1 x1; a.new 4 x1");
}

/* --- other subjects --------------------------------------------------------------------------- */

/* Whether the plan for <subject> can deliver messages to <other>. */
static bool fits(const char *subject, const char *other)
{
    return plan_fits(plan(subject), fixture.shards[0], &fixture.broker.global, bytes_of_str(other));
}

Test(plan, fits_subjects_that_match_the_same_patterns)
{
    say(join(0), "SUB > 1\r\n");
    say(join(0), "SUB s.* 1\r\n");
    say(join(0), "SUB s.own 1\r\n");
    cr_expect(fits("s.1", "s.2"));
    cr_expect(fits("t", "u.v.w"));
    cr_expect_not(fits("s.1", "t.1"));
    cr_expect_not(fits("t.1", "s.1"));
    cr_expect_not(fits("s.1", "s.own"));
    cr_expect_not(fits("s.own", "s.1"));
    cr_expect_not(fits("s.1", "s."));
    cr_expect_not(fits("s.1", "$SYS.REQ.USER.INFO"));
}

Test(plan, fits_other_subjects_only_while_interest_is_unchanged)
{
    const struct plan *p;

    say(join(0), "SUB > 1\r\n");
    p = plan("a");
    cr_expect(plan_fits(p, fixture.shards[0], &fixture.broker.global, bytes_of_str("b")));
    say(join(0), "SUB > 1\r\n");
    cr_expect_not(plan_fits(p, fixture.shards[0], &fixture.broker.global, bytes_of_str("b")));
    cr_expect(fits("a", "b"));
}

Test(plan, fits_no_other_subject_if_a_receiver_has_permissions)
{
    struct client *eve;

    configure("authorization { users: [ { user: eve, password: x, "
              "permissions: { subscribe: { allow: \">\", deny: \"secret\" } } }, "
              "{ user: ali, password: x } ] }");
    eve = join_as(0, "eve");
    say(eve, "SUB > 1\r\n");
    say(join_as(0, "ali"), "PUB a 1\r\nx\r\nPUB secret 1\r\ny\r\nPUB b 1\r\nz\r\n");
    cr_expect_str_eq(heard(eve), "MSG a 1 1\r\nx\r\nMSG b 1 1\r\nz\r\n");
}

Test(plan, serves_many_subjects_with_the_same_receivers)
{
    struct client *c = join(0);
    const char *messages = "";
    const char *expected = "";
    uint64_t before = built();

    say(join(0), "SUB s.own 7\r\n");
    say(c, "SUB > 1\r\n");
    for (unsigned i = 0; i < 100; i++) {
        messages = text_of("%sPUB s.%u 1\r\nx\r\nPUB s.%u r 1\r\ny\r\n", messages, i, i);
        expected = text_of("%sMSG s.%u 1 1\r\nx\r\nMSG s.%u 1 r 1\r\ny\r\n", expected, i, i);
    }
    say(c, messages);
    cr_expect_str_eq(heard(c), expected);
    cr_expect_eq(built(), before + 1);
}

/* --- several shards --------------------------------------------------------------------------- */

Test(plan_over_shards, lists_shards_with_plain_subscriptions)
{
    say(join(1), "SUB foo 1\r\n");
    say(join(1), "SUB foo 1\r\n");
    say(join(2), "SUB foo.* 1\r\n");
    say(join(0), "SUB foo 9\r\n");
    cr_expect_eq(plan("foo")->plain_shards, 1u << 1);
    cr_expect_str_eq(groups(plan("foo")), "foo 9 x1");
    cr_expect_eq(plan_at(1, "foo")->plain_shards, 1u << 0);
    cr_expect_str_eq(groups(plan_at(1, "foo")), "foo 1 x2");
    cr_expect_eq(plan("foo.bar")->plain_shards, 1u << 2);
    cr_expect_not(plan("foo.bar")->is_empty);
}

Test(plan_over_shards, counts_queue_group_members_on_other_shards)
{
    struct plan *p;

    say(join(0), "SUB foo workers 1\r\n");
    for (int i = 0; i < 2; i++)
        say(join(1), "SUB foo workers 1\r\n");
    for (int i = 0; i < 3; i++)
        say(join(2), "SUB foo workers 1\r\n");
    p = plan("foo");
    cr_expect_str_eq(queues(p), "workers 1+5");
    cr_expect_eq(p->queues[0].remote_count, 2, "two shards");
    cr_expect_str_eq(queues(plan_at(1, "foo")), "workers 2+4");
    cr_expect_eq(p->plain_shards, 0);
    cr_expect_not(p->delivers_singly);
}

Test(plan_over_shards, delivers_singly_if_a_shard_gets_two_copies)
{
    say(join(1), "SUB foo 1\r\nSUB foo workers 2\r\n");
    cr_expect(plan("foo")->delivers_singly);
    say(join(1), "SUB bar workers 1\r\nSUB bar others 2\r\n");
    cr_expect(plan("bar")->delivers_singly);
    say(join(2), "SUB baz 1\r\n");
    say(join(1), "SUB baz workers 2\r\n");
    cr_expect_not(plan("baz")->delivers_singly);
}

Test(plan_over_shards, is_rebuilt_after_changes_on_another_shard)
{
    struct client *c = join(2);

    cr_expect(plan("foo")->is_empty);
    say(c, "SUB foo 1\r\n");
    cr_expect_eq(plan("foo")->plain_shards, 1u << 2);
    say(c, "UNSUB 1\r\n");
    cr_expect(plan("foo")->is_empty);
}

/* --- other nodes ------------------------------------------------------------------------------ */

static struct fake_route *b;
static struct fake_route *c;

static void two_nodes(void)
{
    cluster_open(2);
    b = fake_route_dials_in("b");
    c = fake_route_dials_in("c");
    fake_route_heard(b); /* gossip about c */
}

TestSuite(plan_over_nodes, .init = two_nodes, .fini = fixture_close);

static void publish_many(struct client *publisher, int count)
{
    for (int i = 0; i < count; i++)
        say(publisher, "PUB foo 0\r\n\r\n");
}

Test(plan_over_nodes, a_node_gets_one_copy_for_all_its_patterns)
{
    fake_route_say(b, "RS+ $G foo\r\nRS+ $G *\r\nRS+ $G >\r\n");
    fake_route_say(c, "RS+ $G foo\r\nRS+ $G bar\r\n");
    say(join(0), "PUB foo 0\r\n\r\nPUB baz 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo 0\r\n\r\nRMSG $G baz 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(c), "RMSG $G foo 0\r\n\r\n");
}

/* The fixture's random numbers are always the same. */
Test(plan_over_nodes, each_queue_member_is_as_likely_wherever_it_is)
{
    struct client *here = join(0);
    struct client *there = join(1);
    double counts[4];

    say(here, "SUB foo q 1\r\nSUB foo q 2\r\n");
    say(there, "SUB foo q 1\r\n");
    fake_route_say(b, "RS+ $G foo q 3\r\nRS+ $G * q 4\r\n");
    fake_route_say(c, "RS+ $G foo q 5\r\n");
    publish_many(join(0), 1500);
    counts[0] = count_of(heard(here), "MSG");
    counts[1] = count_of(heard(there), "MSG");
    counts[2] = count_of(fake_route_heard(b), "RMSG");
    counts[3] = count_of(fake_route_heard(c), "RMSG");
    cr_expect_eq(counts[0] + counts[1] + counts[2] + counts[3], 1500);
    cr_expect_float_eq(counts[0], 200, 60);
    cr_expect_float_eq(counts[1], 100, 40);
    cr_expect_float_eq(counts[2], 700, 80);
    cr_expect_float_eq(counts[3], 500, 80);
}

Test(plan_over_nodes, a_node_gets_one_copy_for_plain_and_queue_interest)
{
    fake_route_say(b, "RS+ $G foo\r\nRS+ $G foo q 1\r\n");
    fake_route_say(c, "RS+ $G foo p 1\r\n");
    publish_many(join(0), 1);
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo | q 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(c), "RMSG $G foo | p 0\r\n\r\n");
}

Test(plan_over_nodes, with_interest_only_on_other_nodes_is_not_empty)
{
    cr_expect(plan("foo")->is_empty);
    fake_route_say(b, "RS+ $G foo\r\n");
    cr_expect_not(plan("foo")->is_empty);
    fake_route_leaves(b);
    cr_expect(plan("foo")->is_empty);
}

Test(plan_over_nodes, is_rebuilt_when_a_nodes_interest_changes)
{
    fake_route_say(b, "RS+ $G foo q 1\r\n");
    plan("foo");
    cr_expect_not(is_rebuilt("foo"));
    fake_route_say(b, "RS+ $G foo q 1\r\n");
    cr_expect_not(is_rebuilt("foo"), "nothing has changed");
    fake_route_say(b, "RS+ $G foo q 2\r\n");
    cr_expect(is_rebuilt("foo"));
    fake_route_say(b, "RS- $G foo q\r\n");
    cr_expect(is_rebuilt("foo"));
}

Test(plan_over_nodes, huge_weights_do_not_overflow)
{
    /* Together with the member here, they would add up to 2^32 + 1. */
    fake_route_say(b, "RS+ $G foo q 858993459\r\nRS+ $G * q 858993459\r\nRS+ $G > q 858993459\r\n");
    fake_route_say(c, "RS+ $G foo q 858993459\r\nRS+ $G * q 858993460\r\n");
    say(join(0), "SUB foo q 1\r\n");
    publish_many(join(0), 20);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG") + count_of(fake_route_heard(c), "RMSG"), 20);
}

Test(plan_over_nodes, queue_affinity_leaves_out_distant_members)
{
    struct client *publisher = join(0);
    struct client *near = join(1);

    fixture.options.queue_affinity = AFFINITY_NODE;
    fake_route_say(b, "RS+ $G foo q 3\r\n");
    publish_many(publisher, 20);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG"), 20);
    say(near, "SUB foo q 1\r\n");
    publish_many(publisher, 20);
    cr_expect_eq(count_of(heard(near), "MSG"), 20, "members on another shard are near");
    fixture.options.queue_affinity = AFFINITY_NONE;
    for (unsigned i = 0; i < 2; i++)
        turn_set_options(fixture.shards[i], &fixture.options);
    publish_many(publisher, 20);
    cr_expect_gt(count_of(fake_route_heard(b), "RMSG"), 0);
}
