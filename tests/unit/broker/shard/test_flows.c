#include "node/broker/shard/flows.h"

#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>

#define SHOP FLOW_ACCOUNTS
#define WEB (FLOW_ACCOUNTS + 1)

static struct flows *flows;
static uint64_t clock_ns = 1;

static void begin(void)
{
    fixture_open(1);
    flows = &fixture.shards[0]->ready;
}

TestSuite(flows, .init = begin, .fini = fixture_close);

/* A client of an account, which is not marked yet. */
static struct peer *peer_in(uint32_t key)
{
    struct client *c = join(0);

    heard(c);
    peer_set_flow(&c->peer, key);
    return &c->peer;
}

/* Serves the next peer, which takes <spent_ns>. */
static struct peer *serve(int64_t spent_ns)
{
    struct peer *p = flows_next(flows);

    peer_unmark(p);
    flows_charge(flows, (uint64_t)spent_ns, clock_ns);
    return p;
}

Test(flows, serve_clients_of_one_account_in_order)
{
    struct peer *a = peer_in(SHOP);
    struct peer *b = peer_in(SHOP);

    peer_mark_dirty(a);
    peer_mark_ready(b);
    peer_mark_dirty(a);
    cr_expect_eq(serve(1), a);
    cr_expect_eq(serve(1), b);
    cr_expect_null(flows_next(flows));
}

Test(flows, let_a_quiet_account_go_before_a_busy_one)
{
    struct peer *busy[] = {peer_in(SHOP), peer_in(SHOP), peer_in(SHOP)};
    struct peer *quiet = peer_in(WEB);

    for (int i = 0; i < 3; i++)
        peer_mark_dirty(busy[i]);
    cr_expect_eq(serve(FLOW_QUANTUM_NS), busy[0]);
    peer_mark_dirty(quiet);
    cr_expect_eq(serve(1), quiet);
    cr_expect_eq(serve(FLOW_QUANTUM_NS), busy[1]);
    peer_mark_dirty(quiet);
    cr_expect_eq(serve(1), quiet);
    cr_expect_eq(serve(1), busy[2]);
}

Test(flows, give_other_peers_as_much_time_as_a_large_write_took)
{
    struct peer *subscribers[] = {peer_in(SHOP), peer_in(SHOP)};
    struct peer *callers[] = {peer_in(SHOP), peer_in(SHOP), peer_in(SHOP), peer_in(SHOP)};

    fixture.shards[0]->is_fanout = true;
    for (int i = 0; i < 2; i++)
        peer_mark_dirty(subscribers[i]);
    fixture.shards[0]->is_fanout = false;
    cr_expect_eq(serve(30000), subscribers[0]);
    for (int i = 0; i < 4; i++)
        peer_mark_ready(callers[i]);
    for (int i = 0; i < 3; i++)
        cr_expect_eq(serve(10000), callers[i]);
    cr_expect_eq(serve(30000), subscribers[1]);
    cr_expect_eq(serve(10000), callers[3]);
}

Test(flows, let_a_request_overtake_large_writes_but_not_their_publisher)
{
    struct peer *publisher = peer_in(SHOP);
    struct peer *requester = peer_in(SHOP);
    struct peer *listeners[] = {peer_in(SHOP), peer_in(SHOP), peer_in(SHOP), peer_in(SHOP)};
    static const char text[PEER_BULK_BYTES];

    for (int i = 0; i < 4; i++)
        peer_send(listeners[i], bytes_of(text, sizeof text));
    publisher->sends_bulk = true;
    peer_mark_ready(publisher);
    peer_mark_ready(requester);
    peer_mark_ready(listeners[3]); /* it has sent a request, too */
    publisher->flow->bulk_pause_ns = 1;
    cr_expect_eq(serve(1), requester);
    cr_expect_eq(serve(1), listeners[0]);
    cr_expect_eq(serve(1), listeners[3]);
    cr_expect_eq(serve(1), listeners[1]);
    cr_expect_eq(serve(1), listeners[2]);
    cr_expect_eq(serve(1), publisher);
    cr_expect_null(flows_next(flows));
}

Test(flows, let_a_reply_overtake_a_fanout)
{
    struct client *publisher = join(0);
    struct client *requester = join(0);
    struct client *listeners[] = {join(0), join(0), join(0)};

    say(requester, "SUB reply 1\r\n");
    for (int i = 0; i < 3; i++)
        say(listeners[i], "SUB room 1\r\n");
    heard(publisher);
    say(publisher, "PUB room 0\r\n\r\nPUB reply 0\r\n\r\n");
    cr_expect(serve(1) == &requester->peer || serve(1) == &requester->peer);
}

/* PING follows messages to another node, so PONG should, too. */
Test(flows, write_messages_to_a_route_before_what_their_publisher_receives)
{
    struct peer *publisher = peer_in(SHOP);
    struct peer *other = peer_in(WEB);
    struct peer *route = peer_in(FLOW_ROUTES);

    peer_mark_ready(publisher);
    peer_mark_ready(other);
    cr_expect_eq(flows_next(flows), publisher);
    peer_unmark(publisher);
    peer_mark_dirty(route);
    peer_mark_dirty(publisher);
    flows_charge(flows, 1, clock_ns);
    cr_expect_eq(serve(1), route);
    cr_expect_eq(serve(1), publisher);
    cr_expect_eq(serve(1), other);
    cr_expect_null(flows_next(flows));
}

/* Otherwise a message would have to wait for another account twice: before it is read, and before it is written. */
Test(flows, write_to_an_account_before_others_have_their_turn)
{
    struct peer *publisher = peer_in(SHOP);
    struct peer *subscriber = peer_in(SHOP);
    struct peer *other = peer_in(WEB);

    peer_mark_ready(publisher);
    peer_mark_ready(other);
    cr_expect_eq(flows_next(flows), publisher);
    peer_unmark(publisher);
    peer_mark_dirty(subscriber);
    flows_charge(flows, 1, clock_ns);
    cr_expect_eq(serve(1), subscriber);
    cr_expect_eq(serve(1), other);
}

/* Serves two accounts that always have something to do. Returns the time that the first has received, in percent. */
static int64_t share_of(struct peer *first, int64_t first_ns, struct peer *second,
                        int64_t second_ns)
{
    int64_t sum_ns = 0;
    int64_t first_sum_ns = 0;

    while (sum_ns < 1000 * FLOW_QUANTUM_NS) {
        struct peer *p;

        peer_mark_dirty(first);
        peer_mark_dirty(second);
        p = flows_next(flows);
        sum_ns += p == first ? first_ns : second_ns;
        first_sum_ns += p == first ? first_ns : 0;
        serve(p == first ? first_ns : second_ns);
    }
    return first_sum_ns * 100 / sum_ns;
}

Test(flows, give_accounts_the_same_time_whatever_their_messages_cost)
{
    int64_t share =
        share_of(peer_in(SHOP), FLOW_QUANTUM_NS / 100, peer_in(WEB), 5 * FLOW_QUANTUM_NS);

    cr_expect(share >= 48 && share <= 52, "%d %%", (int)share);
}

Test(flows, give_routes_more_time_than_one_account)
{
    int64_t share = share_of(peer_in(FLOW_ROUTES), 1000, peer_in(WEB), 1000);

    cr_expect(share >= 78 && share <= 82, "%d %%", (int)share);
}

/* An account that always has a little to do at once must not always go first. */
Test(flows, let_busy_accounts_have_their_turn_beside_one_that_comes_back_at_once)
{
    struct peer *busy = peer_in(SHOP);
    struct peer *eager = peer_in(WEB);
    int served = 0;

    peer_mark_dirty(busy);
    serve(2 * FLOW_QUANTUM_NS);
    peer_mark_dirty(busy);
    for (int i = 0; i < 10; i++) {
        struct peer *p;

        peer_mark_dirty(eager);
        p = serve(FLOW_QUANTUM_NS / 2);
        served += p == busy;
        if (p == busy)
            peer_mark_dirty(busy);
    }
    cr_expect_geq(served, 3);
}

Test(flows, are_idle_while_the_only_ready_client_is_served)
{
    struct peer *a = peer_in(SHOP);
    struct peer *b = peer_in(WEB);

    peer_mark_dirty(a);
    cr_expect_not(flows_are_idle(flows));
    serve(1);
    cr_expect(flows_are_idle(flows));
    peer_mark_dirty(a);
    peer_mark_ready(b);
    serve(1);
    cr_expect_not(flows_are_idle(flows));
    serve(1);
    cr_expect(flows_are_idle(flows));
}

/* Then reads and writes are split into smaller pieces. */
Test(flows, are_shared_while_a_second_account_is_active)
{
    struct peer *busy = peer_in(SHOP);
    struct peer *quiet = peer_in(WEB);

    peer_mark_dirty(busy);
    serve(1);
    cr_expect(flows_is_alone(flows, clock_ns));
    for (int i = 0; i < 10; i++) {
        clock_ns += FLOW_SHARING_NS / 2;
        peer_mark_dirty(busy);
        peer_mark_dirty(quiet);
        serve(1);
        serve(1);
        cr_expect_not(flows_is_alone(flows, clock_ns));
    }
    for (int i = 0; i < 2; i++) {
        clock_ns += 2 * FLOW_SHARING_NS;
        peer_mark_dirty(busy);
        serve(1);
    }
    cr_expect(flows_is_alone(flows, clock_ns));
}

/* Its messages come from another shard, and have to wait for this one. */
Test(flows, are_shared_while_messages_arrive_for_a_second_account)
{
    struct peer *busy = peer_in(SHOP);

    peer_mark_dirty(busy);
    serve(1);
    flows_note(flows, SHOP, clock_ns);
    cr_expect(flows_is_alone(flows, clock_ns));
    flows_note(flows, WEB, clock_ns);
    cr_expect_not(flows_is_alone(flows, clock_ns));
}

Test(flows, moving_to_another_account_keeps_a_waiting_client)
{
    struct peer *p = peer_in(SHOP);

    peer_mark_dirty(p);
    peer_set_flow(p, WEB);
    cr_expect_eq(serve(1), p);
    cr_expect_null(flows_next(flows));
}
