#include "lib/base/clock.h"
#include "node/broker/session/turn.h"
#include "node/broker/shard/peer.h"

#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

/* Functions that clients and routes share. */

static struct fake_route *b;
static struct client *a;

static void open_client_and_route(void)
{
    cluster_open(2);
    b = fake_route_dials_in("b");
    a = join(0);
}

TestSuite(peer, .init = open_client_and_route, .fini = fixture_close);

static struct peer *get_route_peer(void)
{
    return &b->route->peer;
}

Test(peer, has_its_kind)
{
    cr_expect_str_eq(a->peer.kind->name, "client");
    cr_expect_str_eq(get_route_peer()->kind->name, "route");
    cr_expect_eq(client_of(&a->peer), a);
    cr_expect_null(client_of(get_route_peer()));
    cr_expect_eq(route_of(get_route_peer()), b->route);
    cr_expect_null(route_of(&a->peer));
    cr_expect_str_eq(get_route_peer()->kind->name_of(get_route_peer()), "b");
}

Test(peer, is_found_by_cid_until_it_closes)
{
    uint64_t cid = get_route_peer()->cid;

    cr_expect_neq(cid, a->peer.cid);
    cr_expect_eq(shard_find(fixture.shards[0], cid), get_route_peer());
    cr_expect_null(shard_find(fixture.shards[1], cid));
    fake_route_leaves(b);
    cr_expect_null(shard_find(fixture.shards[0], cid));
}

Test(peer, send_queues_text)
{
    peer_send(get_route_peer(), bytes_of_str("one "));
    peer_send_error(get_route_peer(), bytes_of_str("two"));
    cr_expect_str_eq(fake_route_heard(b), "one -ERR 'two'\r\n");
}

Test(peer, first_reason_to_close_is_kept)
{
    peer_close(get_route_peer(), STATUS_STALE);
    peer_close(get_route_peer(), STATUS_NOT_AUTHORIZED);
    cr_expect_eq(fake_route_status(b), STATUS_STALE);
    cr_expect_str_eq(fake_route_heard(b), "-ERR 'Stale Connection'\r\n",
                     "only the first reason is sent");
}

Test(peer, closing_peer_sends_and_receives_nothing)
{
    peer_close(get_route_peer(), STATUS_SHUTDOWN);
    peer_send(get_route_peer(), bytes_of_str("late"));
    cr_expect_str_eq(fake_route_heard(b), "");
    cr_expect_eq(turn_input(get_route_peer(), bytes_of_str("PING\r\n"), NULL, fixture.now_ns), 0);
}

Test(peer, slow_consumer_loses_pending_data)
{
    uint64_t before = fixture.shards[0]->stats.slow_consumers;

    peer_send(get_route_peer(), bytes_of_str("one"));
    peer_close(get_route_peer(), STATUS_SLOW_DEADLINE);
    cr_expect_eq(get_route_peer()->outbox.pending, 0);
    cr_expect_eq(fixture.shards[0]->stats.slow_consumers, before + 1);
}

Test(peer, status_decides_whether_an_error_closes)
{
    peer_refuse(&a->peer, STATUS_BAD_SUBJECT);
    cr_expect_not(peer_is_closing(&a->peer));
    peer_refuse(&a->peer, STATUS_LINE_TOO_LONG);
    cr_expect(peer_is_closing(&a->peer));
    cr_expect_str_eq(heard(a),
                     "-ERR 'Invalid Subject'\r\n-ERR 'maximum control line exceeded'\r\n");
}

Test(peer, counts_messages_and_bytes)
{
    uint64_t in_msgs = fixture.shards[0]->stats.in_msgs;

    say(a, "SUB foo 1\r\n");
    fake_route_say(b, "RS+ $G bar\r\nRMSG $G foo 5\r\nhello\r\nRMSG $G nobody 2\r\nhi\r\n");
    cr_expect_eq(get_route_peer()->in_msgs, 2);
    cr_expect_eq(get_route_peer()->in_bytes, 7);
    cr_expect_eq(fixture.shards[0]->stats.in_msgs, in_msgs + 2);
    say(a, "PUB bar 3\r\nhey\r\n");
    cr_expect_eq(get_route_peer()->out_msgs, 1);
    cr_expect_eq(get_route_peer()->out_bytes, 3);
}

/* Waking the thread of an unused shard costs far more than closing a connection. */
Test(peer, closing_waits_only_for_shards_that_have_had_peers)
{
    struct client *other = join(0);

    say(a, "SUB a 1\r\n");
    say(other, "SUB a 1\r\n");
    fixture.is_still = true;
    peer_close_in_order(&a->peer, STATUS_PEER_CLOSED);
    cr_expect(peer_is_closing(&a->peer));

    join(1);
    peer_close_in_order(&other->peer, STATUS_PEER_CLOSED);
    cr_expect_eq(other->peer.awaited_shards, 1);
    cr_expect_not(peer_is_closing(&other->peer));
    fixture_carry();
    fixture_carry();
    cr_expect(peer_is_closing(&other->peer));
    fixture.is_still = false;
}

Test(peer, confirmations_of_one_input_share_one_wait_for_the_other_shard)
{
    struct client *other = join(1);

    say(other, "SUB a 1\r\n");
    fixture.is_still = true;
    say(a, "PUB a 0\r\n\r\n");
    cr_expect_eq(a->peer.awaited_shards, 0, "a plain message waits for nothing");
    say(a, "PING\r\nPUB a 0\r\n\r\nPING\r\n");
    cr_expect_eq(a->peer.awaited_shards, 1);
    cr_expect_str_eq(heard(a), "");
    fixture_carry();
    cr_expect_eq(count_of(heard(other), "MSG a"), 2);
    cr_expect_eq(count_of(heard(a), "PONG"), 2);
    say(a, "PUB nobody 0\r\n\r\nPING\r\n");
    cr_expect_str_eq(heard(a), "PONG\r\n", "no other shard has a message of this client");
}

Test(peer, client_that_closes_during_that_wait_gets_its_confirmation)
{
    say(join(1), "SUB a 1\r\n");
    fixture.is_still = true;
    say(a, "PUB a 0\r\n\r\nPING\r\n");
    peer_close_in_order(&a->peer, STATUS_PEER_CLOSED);
    cr_expect_not(peer_is_closing(&a->peer));
    fixture_carry();
    cr_expect(peer_is_closing(&a->peer));
    cr_expect_eq(count_of(heard(a), "PONG"), 1);
}

Test(peer, no_reason_ends_the_wait_of_another)
{
    struct peer *p = get_route_peer();

    for (unsigned kept = WAIT_LOGIN; kept <= WAIT_OPERATION; kept <<= 1) {
        if ((kept & WAIT_TIMED) != 0)
            peer_wait_until(p, kept, fixture.now_ns + 100 * CLOCK_NS_PER_MS);
        else
            peer_wait(p, kept);
        for (unsigned other = WAIT_LOGIN; other <= WAIT_OPERATION; other <<= 1) {
            if (other == kept)
                continue;
            if ((other & WAIT_TIMED) != 0)
                peer_wait_until(p, other, fixture.now_ns);
            else
                peer_wait(p, other);
            pass(0.001);
            peer_continue(p, other);
            cr_expect_eq(p->waits, kept, "%u has ended %u", other, kept);
        }
        if ((kept & WAIT_TIMED) != 0)
            pass(0.1);
        else
            peer_continue(p, kept);
        cr_assert_not(peer_is_waiting(p));
    }
}

Test(peer, reason_can_shorten_its_own_wait)
{
    peer_wait_until(&a->peer, WAIT_OPERATION, fixture.now_ns + CLOCK_NS_PER_SEC);
    peer_wait_until(&a->peer, WAIT_OPERATION, fixture.now_ns);
    pass(0.001);
    cr_expect_not(peer_is_waiting(&a->peer));
}
