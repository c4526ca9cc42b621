#include "node/broker/session/turn.h"
#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

static void begin(void)
{
    fixture_open(1);
}

TestSuite(shard, .init = begin, .fini = fixture_close);

Test(shard, finds_clients_by_cid_until_they_disconnect)
{
    struct client *a = join(0);
    struct client *b = join(0);
    uint64_t cid = a->peer.cid;

    cr_expect_eq(shard_find(fixture.shards[0], cid), &a->peer);
    cr_expect_eq(shard_find(fixture.shards[0], b->peer.cid), &b->peer);
    leave(a);
    cr_expect_null(shard_find(fixture.shards[0], cid));
    cr_expect_eq(shard_find(fixture.shards[0], b->peer.cid), &b->peer);
}

Test(shard, serves_each_dirty_client_once)
{
    struct client *a = join(0);

    heard(a);
    cr_expect_null(flows_next(&fixture.shards[0]->ready));
    say(a, "PING\r\nPING\r\n");
    cr_expect_eq(flows_next(&fixture.shards[0]->ready), &a->peer);
    fixture_serve();
    cr_expect_null(flows_next(&fixture.shards[0]->ready));
}

/* Messages of busy publishers may wait, but not if there are many already. */
Test(shard, only_little_output_waits)
{
    struct shard *shard = fixture.shards[0];
    struct client *a = join(0);
    struct client *b = join(0);

    heard(a);
    heard(b);
    say(a, "SUB foo 1\r\n");
    shard->is_bulk = true;
    peer_mark_unwritten(&a->peer);
    peer_mark_unwritten(&b->peer);
    cr_expect_eq(shard->unwritten.oldest, &a->peer);
    shard->is_bulk = false;
    say_large(b, "foo", 'x', PEER_BULK_BYTES);
    shard->is_bulk = true;
    peer_unmark(&a->peer);
    peer_mark_unwritten(&a->peer);
    cr_expect_eq(a->peer.flow->bulk.newest, &a->peer);
    shard->is_bulk = false;
}

/* Publishes one message to foo, in an input that is otherwise only for a subject without subscribers. */
static void publish_in_bulk(struct client *from, int size)
{
    static char text[3 * TURN_BULK_BYTES];
    int len = snprintf(text, sizeof text, "PUB foo %d\r\n%*s\r\nPUB other %d\r\n%*s\r\n", size,
                       size, "", (int)TURN_BULK_BYTES, (int)TURN_BULK_BYTES, "");

    turn_input(&from->peer, bytes_of(text, (size_t)len), NULL, fixture.now_ns);
}

/* Returns a subscriber that has just received its first message, and has sent nothing for a while. */
static struct client *join_listener(struct client *publisher)
{
    struct client *c = join(0);

    say(c, "SUB foo 1\r\n");
    heard(c);
    fixture.now_ns += PEER_LISTEN_NS;
    publish_in_bulk(publisher, 1);
    cr_expect_eq(c->peer.queue, &c->peer.shard->unwritten, "a first message does not gather");
    heard(c);
    return c;
}

Test(shard, bulk_messages_for_a_listener_gather_until_a_timer_ends_that)
{
    struct shard *shard = fixture.shards[0];
    struct client *publisher = join(0);
    struct client *c = join_listener(publisher);
    uint64_t due_ns = fixture.now_ns + PEER_GATHER_NS;

    publish_in_bulk(publisher, 1);
    fixture.now_ns = due_ns - 1;
    publish_in_bulk(publisher, 1);
    turn_tick(shard, fixture.now_ns);
    cr_expect_eq(c->peer.queue, &shard->gathering);
    cr_expect_eq(turn_next_due(shard), due_ns);
    turn_tick(shard, ++fixture.now_ns);
    cr_expect_eq(c->peer.queue, &shard->unwritten);
    cr_expect_gt(turn_next_due(shard), due_ns);
}

Test(shard, large_writes_light_traffic_and_clients_that_talk_do_not_gather)
{
    struct shard *shard = fixture.shards[0];
    struct client *publisher = join(0);
    struct client *c = join_listener(publisher);

    publish_in_bulk(publisher, 1);
    publish_in_bulk(publisher, PEER_LARGE_WRITE_BYTES);
    cr_expect_eq(c->peer.queue, &shard->unwritten);
    heard(c);

    publish_in_bulk(publisher, 1);
    turn_input(&publisher->peer, bytes_of_str("PUB foo 0\r\n\r\n"), NULL, fixture.now_ns);
    cr_expect_eq(c->peer.queue, &c->peer.flow->peers);
    heard(c);

    say(c, "PUB reply 0\r\n\r\n");
    publish_in_bulk(publisher, 1);
    cr_expect_eq(c->peer.queue, &shard->unwritten);
}

/* Otherwise nobody would write its messages. */
Test(shard, client_with_unwritten_messages_is_dirty_if_its_socket_is_ready)
{
    struct shard *shard = fixture.shards[0];
    struct client *a = join(0);
    struct client *b = join(0);

    heard(a);
    heard(b);
    shard->is_bulk = true;
    peer_mark_unwritten(&a->peer);
    cr_expect_not(a->peer.is_dirty);
    peer_mark_ready(&a->peer);
    cr_expect(a->peer.is_dirty);
    peer_mark_ready(&b->peer); /* the other way round */
    cr_expect_not(b->peer.is_dirty);
    peer_mark_unwritten(&b->peer);
    cr_expect(b->peer.is_dirty);
    cr_expect_null(shard->unwritten.oldest);
    shard->is_bulk = false;
}

Test(shard, new_options_apply_to_existing_clients)
{
    struct options options = fixture.options;
    struct client *c = join_saying(0, "{\"verbose\":false,\"protocol\":1}");

    say(c, "PING\r\n");
    heard(c);
    options.max_payload = 10;
    turn_set_options(fixture.shards[0], &options);
    cr_expect_eq(count_of(heard(c), "\"max_payload\":10"), 1);
    say(c, "PUB foo 11\r\nhello world\r\n");
    cr_expect_eq(count_of(heard(c), "Maximum Payload Violation"), 1);
    turn_set_options(fixture.shards[0], &fixture.options);
}

Test(shard, counts_messages_and_bytes)
{
    const struct shard_stats *stats = &fixture.shards[0]->stats;
    struct client *c = join(0);

    say(c, "SUB foo 1\r\nSUB foo 2\r\nPUB foo 5\r\nhello\r\nPUB bar 2\r\nhi\r\n");
    cr_expect_eq(stats->in_msgs, 2);
    cr_expect_eq(stats->in_bytes, 7);
    cr_expect_eq(stats->out_msgs, 2);
    cr_expect_eq(stats->out_bytes, 10);
    leave(c);
    cr_expect_eq(stats->in_msgs, 2, "counters keep the traffic of closed clients");
}
