/* Each reason for a lost message, from the cause to the sentence in the guide. */
#include "lib/base/log.h"
#include "node/broker/cluster/route.h"
#include "node/broker/shard/lost.h"
#include "node/config/imports.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define HI "PUB foo 2\r\nhi\r\n"
#define SHOP(more) "SHOP { users: [ {user: ann, password: x} ]\n" more "}\n"

static char log_path[] = "/tmp/natter-lost-XXXXXX";
static struct fake_route *b;

static void begin(void)
{
    int fd = mkstemp(log_path);

    cr_assert_geq(fd, 0);
    close(fd);
    cluster_open(2);
    cr_assert(log_open(&(struct log_options){.level = LOG_INFO, .path = log_path}));
    b = fake_route_dials_in("b");
}

static void end(void)
{
    fixture_close();
    unlink(log_path);
}

TestSuite(lost, .init = begin, .fini = end);

static bool file_has(const char *path, const char *part)
{
    static char text[65536];
    FILE *file = fopen(path, "r");

    cr_assert_not_null(file, "%s", path);
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    fclose(file);
    return strstr(text, part) != NULL;
}

static struct losses *losses_in(const char *account)
{
    return &broker_account(&fixture.broker, bytes_of_str(account))->losses;
}

static struct client *subscriber(unsigned shard)
{
    struct client *c = join(shard);

    say(c, "SUB foo 1\r\n");
    return c;
}

static void publish(unsigned count, size_t size)
{
    struct client *c = join(0);

    for (unsigned i = 0; i < count; i++)
        say_large(c, "foo", 'x', size);
}

/* --- one cause for each reason ---------------------------------------------------------------- */

struct expected {
    const char *account;
    uint64_t count;
};

static struct expected publish_denied(void)
{
    configure(
        "accounts { SHOP { users: [ {user: ann, password: x, permissions: {publish: bar}} ] } }");
    say(join_as(0, "ann"), HI "PUB bar 0\r\n\r\n" HI);
    return (struct expected){"SHOP", 2};
}

static struct expected rate_limit(void)
{
    configure("accounts { " SHOP("limits { max_messages_per_second: 2, over_limit: drop }") "}");
    say(join_as(0, "ann"), HI HI HI HI HI);
    return (struct expected){"SHOP", 3};
}

static struct expected mapping(void)
{
    configure("accounts { " SHOP("mappings: { foo: [{destination: foo, weight: 0}] }") "}");
    say(join_as(0, "ann"), HI);
    return (struct expected){"SHOP", 1};
}

static struct expected mapping_failed(void)
{
    configure("accounts { " SHOP("mappings: { \"foo.*\": \"$1.$1.$1.$1.$1.$1.$1.$1.$1\" }") "}");
    sayf(join_as(0, "ann"), "PUB foo.%s 2\r\nhi\r\n", large('x', TRANSFORM_RESULT_MAX / 9 + 1));
    return (struct expected){"SHOP", 1};
}

static struct expected too_large(void)
{
    fake_route_sayf(b, "RS+ $G %s\r\n", large('w', 65536)); /* no message */
    fake_route_sayf(b, "RMSG $G %s 2\r\nhi\r\n", large('w', 65536));
    say(join(0), "PUB foo 99999999\r\n");
    return (struct expected){"$G", 2};
}

static struct expected slow_consumer(void)
{
    struct client *slow = subscriber(0);

    fixture.options.max_pending = 10000;
    publish(1, 1000);
    take(slow, 0);
    pass(2); /* a client that still reads would get its messages */
    publish(19, 1000);
    cr_expect_eq(slow->peer.status, STATUS_SLOW_PENDING);
    return (struct expected){"$G", 10};
}

static struct expected replaced(void)
{
    configure("slow_subscribers: [ { keep: latest, every: 1s } ]");
    subscriber(0);
    publish(5, 10);
    return (struct expected){"$G", 3};
}

static struct expected dropped_oldest(void)
{
    struct client *slow;

    configure("slow_subscribers: [ { drop: oldest, max_pending: 25kb } ]");
    slow = subscriber(1);
    publish(1, 10);
    take(slow, 0);
    publish(6, 10000);
    return (struct expected){"$G", 4};
}

static struct expected connection_closed(void)
{
    struct client *c = subscriber(1);

    publish(2, 10);
    heard(c);
    publish(3, 10);
    peer_close(&c->peer, STATUS_PEER_CLOSED);
    leave(c);
    return (struct expected){"$G", 3};
}

static struct expected no_queue_member(void)
{
    say(join(0), "SUB foo stays 1\r\n");
    fake_route_say(b, "RMSG $G foo | stays gone 2\r\nhi\r\n");
    return (struct expected){"$G", 1};
}

/* The other node has a plain subscription, so it must not get a second copy for the last group. */
static struct expected too_many_queue_groups(void)
{
    fake_route_say(b, "RS+ $G foo\r\n");
    for (int i = 0; i < 9; i++)
        fake_route_sayf(b, "RS+ $G foo %d%s 1\r\n", i, large('q', 4000));
    publish(1, 10);
    return (struct expected){"$G", 1};
}

static struct expected too_many_wildcards(void)
{
    static char lines[64 << 15];
    size_t len = 0;

    for (int i = 0; i < 1 << 15; i++) {
        char pattern[31] = {0};

        for (int bit = 0; bit < 15; bit++)
            memcpy(pattern + 2 * bit, i >> bit & 1 ? "*." : "a.", 2);
        len += (size_t)snprintf(lines + len, sizeof lines - len, "SUB %sz %d\r\n", pattern, i);
    }
    say(join(0), lines);
    pass(1);
    say(join(0), "PUB a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.x 0\r\n\r\n");
    return (struct expected){"$G", 1};
}

#define CIRCLE(name, other)                                                                        \
    name " { users: [ {user: " name ", password: x} ], exports: [ {service: a} ]\n"                \
         " imports: [ {service: {account: " other ", subject: a}, to: b} ], mappings: {a: b} }\n"

static struct expected import_failed(void)
{
    configure("accounts { " CIRCLE("ONE", "TWO") CIRCLE("TWO", "ONE") "}");
    say(join_as(0, "ONE"), "PUB b 2\r\nhi\r\n");
    return (struct expected){IMPORT_HOPS_MAX % 2 == 0 ? "ONE" : "TWO", 1};
}

static struct expected late_response(void)
{
    struct client *service;
    const char *reply;

    configure("accounts { " SHOP(
        "exports: [ {service: foo} ]") "WEB { users: [ {user: bob, password: x} ]\n"
                                       " imports: [ {service: {account: SHOP, subject: foo}} ] } "
                                       "}");
    service = join_as(1, "ann");
    say(service, "SUB foo 1\r\n");
    say(join_as(0, "bob"), "SUB in 1\r\nPUB foo in 2\r\nhi\r\n");
    reply = strstr(heard(service), "_R_.");
    cr_assert_not_null(reply);
    sayf(service, "PUB %.17s 0\r\n\r\nPUB %.17s 0\r\n\r\n", reply, reply);
    return (struct expected){"SHOP", 1};
}

static struct expected route_full(void)
{
    fixture.options.cluster_max_pending = 10000;
    fake_route_say(b, "RS+ $G foo\r\n");
    publish(30, 1000);
    return (struct expected){"$G", 30 - count_of(fake_route_heard(b), "RMSG $G foo 1000\r\n")};
}

static struct expected leafnode_full(void)
{
    fake_leafs_begin();
    fake_leaf_say(fake_leaf_joins("west"), "LS+ foo\r\n");
    fixture.options.leafnode_max_pending = 10000;
    publish(5, 3000);
    return (struct expected){"$G", 2};
}

/* Two wait for the route, and one is on its way from another shard. */
static struct expected route_closed(void)
{
    struct client *ann;

    configure("accounts { " SHOP("") "}");
    ann = join_as(1, "ann");
    fake_route_say(b, "RS+ SHOP foo\r\n");
    say(ann, HI HI);
    fixture.is_still = true;
    say(ann, HI);
    fake_route_leaves(b);
    return (struct expected){"SHOP", 3};
}

static struct expected route_denied(void)
{
    configure("of_nodes { import: bar }");
    fake_route_say(b, "RMSG $G foo 2\r\nhi\r\nRMSG $G bar 2\r\nhi\r\n");
    return (struct expected){"$G", 1};
}

/* One would go to the hub, and one comes from there. */
static struct expected jetstream_domain(void)
{
    fake_leafs_begin();
    fake_leaf_say(fake_hub_accepts(""), "LS+ >\r\nLMSG $KV.b.key 0\r\n\r\n");
    say(join(0), "PUB $KV.b.key 0\r\n\r\nPUB $JS.hub.API.$KV.b.key 0\r\n\r\n");
    return (struct expected){"$G", 2};
}

static struct expected system_busy(void)
{
    for (int i = 0; i < SYSTEM_REQUESTS_MAX + 2; i++)
        fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.PING in.x 0\r\n\r\n");
    return (struct expected){"$SYS", 2};
}

static bool has_given_up(const struct peer *p)
{
    (void)p;
    return true;
}

static struct expected abandoned(void)
{
    configure("last_value: [ foo ]");
    fixture.shards[0]->is_abandoned = has_given_up;
    fixture.port_kind = PORT_HTTP;
    say(join_saying(0, NULL),
        "POST /publish/foo HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi");
    return (struct expected){"$G", 1};
}

static struct expected bad_version(void)
{
    configure("last_value: [ {subject: foo, versioned: true} ]");
    say(join(0), "PUB foo 1\r\n1\r\nPUB foo 1\r\n2\r\n");
    return (struct expected){"$G", 2};
}

static struct expected store_full(void)
{
    configure("last_value: [ {subject: foo, max_bytes: 1000} ]");
    publish(2, 2000);
    return (struct expected){"$G", 2};
}

/* Another node reports that its table of refused jobs has overflowed. */
static struct expected unconfirmed(void)
{
    const char *job = "HPUB foo 28 29\r\nNATS/1.0\r\nNats-Msg-Id: a\r\n\r\n1\r\n";

    configure("last_value: [ foo ], work_queues: {subject: foo, group: w, max_wait: 30s}");
    b = fake_route_connects("c");
    b->version = NATTER_VERSION;
    fake_route_introduces_itself(b);
    fake_route_say(b, "MOD work_queues $G - - RETRY 0 60000\r\n");
    say(join(0), text_of("%s%s", job, job));
    fixture_carry();
    return (struct expected){"$G", 1};
}

/* One message finds no plan, and two wait for a client that is closed. */
static struct expected out_of_memory(void)
{
    struct client *c = subscriber(0);

    publish(2, 10);
    out_of_memory_begin(1, true);
    delivery_publish_at_once(fixture.shards[0], &(struct source){.account = c->account},
                             &(struct event){.subject = bytes_of_str("new")}, NULL);
    cr_assert(out_of_memory_end());
    peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
    cr_expect_eq(fixture.shards[0]->stats.slow_consumers, 0);
    cr_expect_eq(peer_traffic(&c->peer).slow_consumers, 0);
    cr_expect_str_eq(status_reason(c->peer.status), "Out Of Memory");
    return (struct expected){"$G", 3};
}

static struct expected node_stops(void)
{
    struct client *c = subscriber(0);

    publish(4, 10);
    peer_close(&c->peer, STATUS_SHUTDOWN);
    leave(c);
    return (struct expected){"$G", 4};
}

static struct expected work_queue_full(void)
{
    configure("work_queues: {subject: foo, group: w, max_pending: 2500, max_wait: 30s}");
    publish(5, 1000);
    return (struct expected){"$G", 3};
}

static struct expected job_expired(void)
{
    configure("work_queues: {subject: foo, group: w, max_wait: 1s}");
    publish(2, 10);
    pass(1.1);
    return (struct expected){"$G", 2};
}

static struct expected requester_gone(void)
{
    configure("work_queues: {subject: foo, group: w, max_wait: 30s}");
    say(join(0), "PUB foo _INBOX.a 0\r\n\r\n");
    pass(6);
    return (struct expected){"$G", 1};
}

static struct expected worker_gone(void)
{
    struct client *c = join(1);

    configure("work_queues: {subject: foo, group: w, max_wait: 30s}");
    say(c, "SUB foo w 1\r\n");
    publish(2, 10);
    heard(c);
    peer_close(&c->peer, STATUS_PEER_CLOSED);
    leave(c);
    fixture_carry();
    return (struct expected){"$G", 1};
}

static struct expected (*const causes[LOSS_COUNT])(void) = {
    [LOSS_PUBLISH_DENIED] = publish_denied,
    [LOSS_RATE_LIMIT] = rate_limit,
    [LOSS_MAPPING] = mapping,
    [LOSS_MAPPING_FAILED] = mapping_failed,
    [LOSS_TOO_LARGE] = too_large,
    [LOSS_SLOW_CONSUMER] = slow_consumer,
    [LOSS_REPLACED] = replaced,
    [LOSS_DROPPED_OLDEST] = dropped_oldest,
    [LOSS_CONNECTION_CLOSED] = connection_closed,
    [LOSS_NO_QUEUE_MEMBER] = no_queue_member,
    [LOSS_WORK_QUEUE_FULL] = work_queue_full,
    [LOSS_JOB_EXPIRED] = job_expired,
    [LOSS_REQUESTER_GONE] = requester_gone,
    [LOSS_WORKER_GONE] = worker_gone,
    [LOSS_TOO_MANY_QUEUE_GROUPS] = too_many_queue_groups,
    [LOSS_TOO_MANY_WILDCARDS] = too_many_wildcards,
    [LOSS_IMPORT_FAILED] = import_failed,
    [LOSS_LATE_RESPONSE] = late_response,
    [LOSS_ROUTE_FULL] = route_full,
    [LOSS_LEAFNODE_FULL] = leafnode_full,
    [LOSS_ROUTE_CLOSED] = route_closed,
    [LOSS_ROUTE_DENIED] = route_denied,
    [LOSS_JETSTREAM_DOMAIN] = jetstream_domain,
    [LOSS_SYSTEM_BUSY] = system_busy,
    [LOSS_ABANDONED] = abandoned,
    [LOSS_BAD_VERSION] = bad_version,
    [LOSS_STORE_FULL] = store_full,
    [LOSS_UNCONFIRMED] = unconfirmed,
    [LOSS_OUT_OF_MEMORY] = out_of_memory,
    [LOSS_SHUTDOWN] = node_stops,
};

static void check_reason(enum loss reason)
{
    const char *name = loss_name(reason);
    struct expected expected;
    uint64_t count;

    cr_assert(causes[reason] != NULL, "%s has no test", name);
    expected = causes[reason]();
    count = losses_in(expected.account)->by_reason[reason];
    cr_expect(count == expected.count && count > 0, "%s: %u", name, (unsigned)count);
    cr_expect_eq(fixture.broker.losses.by_reason[reason], count);
    cr_expect_eq(usage_lost_total(&fixture.broker.losses), count, "no other reason");
    cr_expect(file_has(log_path, text_of("message.lost reason=%s count=", name)));
    cr_expect(file_has(log_path, text_of("account=\"%s\" subject=", expected.account)));
    cr_expect(file_has(log_path, loss_text(reason)));
    cr_expect(file_has(NATTER_SOURCE "/docs/reference/message-loss.md",
                       text_of("| `%s` | %s | %s |", name, loss_text(reason), loss_advice(reason))),
              "the reference lacks the row of %s", name);
}

#define TEST_OF_REASON(reason, name, text, advice)                                                 \
    Test(lost, reason##_is_counted_logged_and_explained)                                           \
    {                                                                                              \
        check_reason(reason);                                                                      \
    }

LOSS_TABLE(TEST_OF_REASON)

Test(lost, publisher_gets_an_error_for_every_refusal_except_a_mapping)
{
    for (enum loss reason = LOSS_NONE + 1; reason < LOSS_COUNT; reason++) {
        cr_expect_eq(verdict_error(verdict_of_loss(reason)).status >= 400, reason != LOSS_MAPPING,
                     "%s", loss_name(reason));
    }
}

Test(lost, alert_leaves_out_the_routine_reasons)
{
    const char *left_out = "slow_consumer";

    for (enum loss reason = LOSS_NONE + 1; reason < LOSS_COUNT; reason++) {
        if (loss_is_routine(reason))
            left_out = text_of("%s|%s", left_out, loss_name(reason));
    }
    cr_expect(file_has(NATTER_SOURCE "/deploy/monitoring/alerts.yaml",
                       text_of("{reason!~\"%s\"}", left_out)),
              "%s", left_out);
}

/* --- what is not lost, or only perhaps -------------------------------------------------------- */

Test(lost, message_without_a_subscriber_that_may_receive_it_is_not_lost)
{
    configure("accounts { SHOP { users: [ {user: ann, password: x, permissions: {subscribe: {deny: "
              "foo}}} ] } }");
    say(join_as(0, "ann"), "SUB * 1\r\n" HI "PUB no.body 0\r\n\r\n");
    cr_expect_eq(usage_lost_total(&fixture.broker.losses), 0);
}

Test(lost, client_that_closes_in_order_loses_nothing)
{
    struct client *c = subscriber(0);

    publish(3, 10);
    heard(c);
    peer_close(&c->peer, STATUS_PEER_CLOSED);
    leave(c);
    cr_expect_eq(usage_lost_total(&fixture.broker.losses), 0);
    cr_expect_eq(fixture.broker.losses.perhaps, 0);
}

Test(lost, messages_written_since_the_last_answered_ping_are_perhaps_lost)
{
    struct client *c = subscriber(0);

    publish(5, 10);
    pass(3);
    cr_assert_eq(count_of(heard(c), "PING\r\n"), 1);
    publish(2, 10);
    heard(c);
    say(c, "PONG\r\n");
    publish(1, 10);
    peer_close(&c->peer, STATUS_READ_ERROR);
    leave(c);
    cr_expect_eq(losses_in("$G")->perhaps, 2);
    cr_expect_eq(losses_in("$G")->by_reason[LOSS_CONNECTION_CLOSED], 1);
}

/* Its payload looks like messages. */
Test(lost, message_that_was_written_in_part_is_perhaps_lost)
{
    struct client *c = subscriber(0);
    struct client *sender = join(0);

    sayf(sender, "PUB foo 5015\r\nMSG foo 1 0\r\n\r\n%s\r\n", large('x', 5000));
    publish(2, 5000);
    take(c, 5);
    peer_close(&c->peer, STATUS_WRITE_ERROR);
    leave(c);
    cr_expect_eq(losses_in("$G")->perhaps + usage_lost_total(losses_in("$G")), 3);
    cr_expect_geq(losses_in("$G")->perhaps, 1);
}

Test(lost, client_keeps_the_count_when_it_moves_to_another_shard)
{
    struct client *c = subscriber(0);

    publish(3, 10);
    cr_assert(peer_move(&c->peer, fixture.shards[1]));
    publish(1, 10);
    peer_close(&c->peer, STATUS_SLOW_DEADLINE);
    leave(c);
    cr_expect_eq(losses_in("$G")->by_reason[LOSS_SLOW_CONSUMER], 4);
    cr_expect_eq(losses_in("$G")->perhaps, 0);
}

Test(lost, busy_route_confirms_its_messages_every_ping_interval)
{
    fake_route_say(b, "RS+ $G foo\r\n");
    for (int second = 0; second < 60; second++) {
        publish(1, 10);
        pass(1);
        fake_route_say(b, count_of(fake_route_heard(b), "PING\r\n") > 0 ? "PONG\r\n" : "PING\r\n");
    }
    fake_route_leaves(b);
    cr_expect_leq(fixture.broker.losses_without_account.perhaps, 4);
}

Test(lost, ping_does_not_confirm_the_messages_that_it_overtakes)
{
    fake_route_say(b, "RS+ $G foo\r\n");
    publish(10, 30000);
    pass(3);
    cr_assert_eq(count_of(fake_route_heard(b), "PING\r\n"), 1);
    fake_route_say(b, "PONG\r\n");
    fake_route_leaves(b);
    cr_expect_eq(fixture.broker.losses.perhaps, 10);
}

Test(lost, account_that_must_make_room_on_a_route_has_the_loss)
{
    struct client *ann;
    struct client *bob;
    const char *trace;
    unsigned got;

    configure("accounts { " SHOP("") "WEB { users: [ {user: bob, password: x} ] } }");
    ann = join_as(0, "ann");
    bob = join_as(0, "bob");
    fixture.options.cluster_max_pending = 300000;
    fake_route_say(b, "RS+ SHOP foo\r\nRS+ WEB foo\r\n");
    for (int i = 0; i < 40; i++)
        say_large(ann, "foo", 'x', 10000);
    say(bob, "SUB t 1\r\n");
    sayf(bob, "HPUB foo 32 30032\r\nNATS/1.0\r\nNats-Trace-Dest: t\r\n\r\n%s\r\n",
         large('x', 30000));
    trace = heard(bob);
    cr_expect(strstr(trace, "\"events\"") != nullptr && strstr(trace, "route_full") == nullptr,
              "a trace of bob's message shows no loss: %s", trace);
    got = count_of(fake_route_heard(b), "RMSG SHOP foo ");
    cr_expect_eq(losses_in("SHOP")->by_reason[LOSS_ROUTE_FULL], 40 - got);
    cr_expect_eq(usage_lost_total(losses_in("WEB")), 0);
}

/* One answer waits in the outbox, and one is on its way from another shard. */
Test(lost, messages_for_a_node_that_has_announced_its_stop_are_routine)
{
    struct fake_route *node = fake_route_connects("s");
    struct client *sender = join(1);

    node->more = ",\"stopping\":true";
    fake_route_introduces_itself(node);
    fake_route_say(node, "RS+ $G stored\r\n");
    say(sender, "PUB stored 0\r\n\r\n");
    fixture.is_still = true;
    say(sender, "PUB stored 0\r\n\r\n");
    fake_route_leaves(node);
    fixture.is_still = false;
    pass(1);
    cr_expect_eq(losses_in("$G")->by_reason[LOSS_ROUTE_CLOSED], 0);
    cr_expect_eq(losses_in("$G")->by_reason[LOSS_CONNECTION_CLOSED], 2);
}

Test(lost, answers_to_a_lookup_daemon_that_has_left_are_routine)
{
    struct fake_route *daemon = fake_route_connects("l");
    struct client *instance = join(1);

    daemon->more = ",\"lookupd\":true";
    fake_route_introduces_itself(daemon);
    fake_route_say(daemon, "RS+ $G _INBOX.id-l.lookupd.*\r\n");
    say(instance, "PUB _INBOX.id-l.lookupd.1 0\r\n\r\n");
    fixture.is_still = true;
    say(instance, "PUB _INBOX.id-l.lookupd.2 0\r\n\r\n");
    fake_route_leaves(daemon);
    fixture.is_still = false;
    pass(1);
    cr_expect_eq(losses_in("$G")->by_reason[LOSS_ROUTE_CLOSED], 0);
    cr_expect_eq(losses_in("$G")->by_reason[LOSS_CONNECTION_CLOSED], 2);
}
