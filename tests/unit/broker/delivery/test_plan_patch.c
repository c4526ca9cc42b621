/* Plans of large queue groups whose members come and go between messages. */
#include "lib/base/random.h"
#include "node/broker/account/member_log.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

enum { SHARDS = 3, CLIENTS = 6, SIDS = 400 };

static void begin(void)
{
    cluster_open(SHARDS);
}

TestSuite(plan_patch, .init = begin, .fini = fixture_close);

static struct plan_cache *cache(void)
{
    return &fixture.shards[0]->delivery->plans;
}

static struct plan *plan_of(const char *subject)
{
    struct plan *p =
        plan_find(fixture.shards[0], &(struct source){.account = &fixture.broker.global},
                  bytes_of_str(subject));

    cr_assert_not_null(p);
    return p;
}

Test(plan_patch, members_that_join_and_leave_between_messages_need_few_builds)
{
    struct client *workers[] = {join(0), join(1)};
    struct fake_route *node = natter_dials_in("b");
    struct client *feed = join(0);

    for (unsigned sid = 0; sid < 2 * MEMBER_LOG_LENGTH; sid++)
        sayf(workers[sid % 2], "SUB jobs q old%u\r\n", sid);
    cache()->built = 0;
    for (unsigned i = 0; i < 2 * SIDS; i++) {
        sayf(workers[i % 2], i < SIDS ? "SUB jobs q %u\r\n" : "UNSUB %u\r\n", i % SIDS);
        fake_route_say(node, text_of("RS+ $G jobs q %u\r\n", 1 + i % 7));
        say(feed, "PUB jobs 0\r\n\r\n");
    }
    cr_expect_lt(cache()->built, SIDS / 10);
}

Test(plan_patch, new_subjects_need_few_builds_too)
{
    struct client *worker = join(0);

    for (unsigned sid = 0; sid < 2 * MEMBER_LOG_LENGTH + SIDS; sid++)
        sayf(worker, "SUB jobs.* q %u\r\n", sid);
    for (unsigned sid = 0; sid < SIDS; sid++) {
        sayf(worker, "UNSUB %u\r\n", sid);
        cr_assert_eq(plan_of(text_of("jobs.%u", sid))->queue_member_count,
                     2 * MEMBER_LOG_LENGTH + SIDS - sid - 1);
    }
    cr_expect_lt(cache()->built, SIDS / 10);
}

Test(plan_patch, batches_return_when_the_members_stay)
{
    struct client *workers[MEMBER_LOG_LENGTH + 2];

    for (unsigned i = 0; i < MEMBER_LOG_LENGTH + 2; i++) {
        workers[i] = join(0);
        say(workers[i], "SUB jobs q 1\r\n");
        plan_of("jobs");
    }
    cr_assert_eq(plan_of("jobs")->batch_max, 1);
    for (unsigned i = 0; i < MEMBER_LOG_LENGTH; i++)
        plan_of("jobs");
    cr_expect_eq(plan_of("jobs")->batch_max, BATCH_MAX);
}

/* Describes the queue groups of a plan, whatever the order of their members. */
static const char *describe(const struct plan *p)
{
    const char *text = text_of("%u plain", p->subscriber_count);

    for (const struct plan_queue *q = p->queues; q < p->queues + p->queue_count; q++) {
        uintptr_t sum = 0;

        for (uint32_t i = 0; i < q->local_count; i++)
            sum += (uintptr_t)p->queue_members[q->local_at + i].sub;
        text = text_of("%s; %u here (%zx), %u+%u+%u of %zu, %zu at the node:", text, q->local_count,
                       (size_t)sum, q->shard_weight, q->link_weight, q->fallback_weight,
                       (size_t)q->all.answering, (size_t)q->at_node.answering);
        for (uint32_t i = 0; i < q->remote_count; i++)
            text = text_of("%s %u", text, p->remotes[q->remote_at + i].weight);
    }
    return text;
}

static void compare_with_builds(uint64_t seed)
{
    static const char *const kinds[] = {"jobs.* q", "jobs.* q", "jobs.* q", "jobs.* r",
                                        "jobs.* r", "jobs.> q", "other q",  "jobs.*"};
    struct fake_route *node = natter_dials_in("b");
    struct client *clients[CLIENTS];
    struct random random;
    unsigned patched = 0;

    configure("authorization { users: [ {user: any, password: x}, {user: denied, password: x, "
              "permissions: {subscribe: {deny: jobs.x}}} ] }");
    random_init(&random, seed);
    for (unsigned i = 0; i < CLIENTS; i++)
        clients[i] = join_saying(
            i % SHARDS, text_of("{\"user\":\"%s\",\"pass\":\"x\"}", i == 0 ? "denied" : "any"));
    for (unsigned step = 0; step < 3000; step++) {
        struct client *c = clients[random_below(&random, CLIENTS)];
        unsigned sid = random_below(&random, SIDS / CLIENTS);
        unsigned what = random_below(&random, 8);
        const char *before;

        if (what < 4)
            sayf(c, "SUB %s %u\r\n", kinds[random_below(&random, step % 4 == 0 ? 8 : 5)], sid);
        else if (what < 7)
            sayf(c, "UNSUB %u\r\n", sid);
        else
            fake_route_say(node, sid % 8 == 0 ? "RS- $G jobs.* q\r\n"
                                              : text_of("RS+ $G jobs.* q %u\r\n", sid));
        if (step % 3 != 0)
            continue;
        before = describe(plan_of("jobs.x"));
        patched += plan_of("jobs.x")->is_patched;
        plan_cache_clear(cache());
        cr_assert_str_eq(before, describe(plan_of("jobs.x")), "step %u of seed %zu", step,
                         (size_t)seed);
    }
    cr_expect_gt(patched, 100);
}

Test(plan_patch, gives_the_receivers_of_a_new_plan)
{
    compare_with_builds(1);
}

Test(plan_patch, gives_the_receivers_of_a_new_plan_if_other_nodes_come_last)
{
    fixture.options.queue_affinity = AFFINITY_NODE;
    compare_with_builds(2);
}
