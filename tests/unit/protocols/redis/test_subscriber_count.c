/* COUNT and TALLY: the subscribers of a subject on other nodes. integration/redis/cluster has the Redis clients. */
#include "node/protocols/redis/subscriber_count.h"

#include "node/broker/api/task.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define NOT_YET UINT64_MAX

static struct fake_route *b;
static struct fake_route *c;
static struct client *asker;
static struct task *sent_task;
static unsigned sent_to;
static uint64_t counted;

static void send_task(struct shard *from, struct task *task, unsigned to)
{
    (void)from;
    cr_assert_null(sent_task);
    sent_task = task;
    sent_to = to;
}

/* Runs the tasks, and returns the answer to the last question. */
static uint64_t answer(void)
{
    for (struct task *task; (task = sent_task) != NULL;) {
        sent_task = NULL;
        task->done(task, fixture.shards[sent_to]);
    }
    return counted;
}

static void note_count(struct client *client, const struct count_question *question, uint64_t count)
{
    (void)question;
    cr_assert_eq(client, asker);
    counted = count;
}

static void ask(const char *subject)
{
    uint64_t here;

    counted = NOT_YET;
    if (subscriber_count_ask(asker, 'c', bytes_of_str(subject), &here, note_count) == NULL)
        counted = here;
    answer();
}

static struct fake_route *with_redis_port(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    n->version = NATTER_VERSION;
    n->more = ",\"redis\":{\"urls\":[\"10.0.0.9:6379\"],\"separator\":\".\"}";
    fake_route_introduces_itself(n);
    fake_route_say(n, "RS+ $G news\r\n");
    fake_route_heard(n);
    return n;
}

static void beside_b_and_c(void)
{
    cluster_open(2);
    for (unsigned i = 0; i < 2; i++)
        fixture.shards[i]->callbacks.post = send_task;
    b = with_redis_port("b");
    c = with_redis_port("c");
    fake_route_heard(b);
    asker = join(1);
}

TestSuite(subscriber_count, .init = beside_b_and_c, .fini = fixture_close);

Test(subscriber_count, each_node_answers_once)
{
    ask("news");
    cr_assert_str_eq(fake_route_heard(b), "MOD redis COUNT $G 1 c news\r\n");
    fake_route_say(b, "MOD redis TALLY 1 3\r\nMOD redis TALLY 1 30\r\n");
    fake_route_say(c, "MOD redis TALLY 2 300\r\n");
    cr_assert_eq(answer(), NOT_YET);
    fake_route_say(c, "MOD redis TALLY 1 4 further words\r\n");
    cr_assert_eq(answer(), 7);
}

Test(subscriber_count, only_nodes_with_the_port_and_the_subject_are_asked)
{
    struct fake_route *older = natter_dials_in("d");
    struct fake_route *stock = fake_route_dials_in("e");

    fake_route_say(older, "RS+ $G a.b\r\n");
    fake_route_say(stock, "RS+ $G a.b\r\n");
    fake_route_say(b, "RS+ $G a.*\r\nRS+ $G a.b workers 1\r\n");
    fake_route_heard(b);
    fake_route_heard(older);
    ask("a.b");
    cr_assert_eq(answer(), 0);
    cr_assert_str_empty(fake_route_heard(older));
    cr_assert_str_empty(fake_route_heard(stock));
    cr_assert_str_empty(fake_route_heard(b));
}

Test(subscriber_count, silent_node_counts_as_one_and_is_awaited_only_once)
{
    ask("news");
    fake_route_say(b, "MOD redis TALLY 1 3\r\n");
    pass(0.99);
    cr_assert_eq(answer(), NOT_YET);
    pass(0.02);
    cr_assert_eq(answer(), 4);

    ask("news");
    fake_route_say(b, "MOD redis TALLY 2 5\r\n");
    cr_assert_eq(answer(), 6);

    fake_route_say(c, "MOD redis TALLY 1 9\r\n");
    ask("news");
    fake_route_say(b, "MOD redis TALLY 3 5\r\n");
    fake_route_say(c, "MOD redis TALLY 3 2\r\n");
    cr_assert_eq(answer(), 7);
}

Test(subscriber_count, node_that_leaves_counts_as_zero)
{
    ask("news");
    fake_route_say(b, "MOD redis TALLY 1 3\r\n");
    fake_route_leaves(c);
    cr_assert_eq(answer(), 3);
}

Test(subscriber_count, question_may_outlive_its_client)
{
    ask("news");
    leave(asker);
    pass(2);
    cr_assert_eq(answer(), NOT_YET);
}

Test(subscriber_count, nats_clients_and_unknown_accounts_count_as_zero)
{
    say(asker, "SUB news c1\r\n");
    fake_route_heard(b);
    fake_route_say(b, "MOD redis COUNT $G 7 c news\r\nMOD redis COUNT nobody 8 s news\r\n");
    cr_assert_str_eq(fake_route_heard(b), "MOD redis TALLY 7 0\r\nMOD redis TALLY 8 0\r\n");
}

Test(subscriber_count, malformed_line_closes_the_route)
{
    fake_route_say(b, "MOD redis COUNT $G 7 c\r\n");
    fake_route_say(c, "MOD redis TALLY 7 -1\r\n");
    cr_assert(fake_route_is_cut(b));
    cr_assert(fake_route_is_cut(c));
}
