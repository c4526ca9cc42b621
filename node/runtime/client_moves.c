#include "node/runtime/client_moves.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/runtime/node.h"

#define REFUSAL_SECONDS 3.0
#define CLOSING_INTERVAL_NS (900 * CLOCK_NS_PER_MS)

/* --- choosing clients ------------------------------------------------------------------------- */

struct move_step {
    const struct node *node;
    const struct move_rule *rule;
    bool is_counting;
    uint64_t counts
        [PORT_KINDS]
        [MOVE_NEVER]; /* the clients of each port and rank; then those that are left to move */
    uint64_t total;   /* counted, and then moved */
};

static void visit_shard(void *context, struct shard *shard)
{
    struct move_step *step = context;

    for (struct peer *p = shard->peers; p != nullptr; p = p->next) {
        struct client *c = client_of(p);
        enum move_rank rank;
        uint64_t *count;

        if (c == nullptr || !client_is_logged_in(c) || peer_is_ending(p) ||
            (rank = step->rule->rank(c, step->node)) == MOVE_NEVER)
            continue;
        /* Protocols such as HTTP share the WebSocket port. */
        count =
            &step->counts[client_protocols[c->port_kind].is_served != nullptr ? PORT_WEBSOCKET
                                                                              : c->port_kind][rank];
        if (step->is_counting) {
            ++*count;
            step->total++;
        } else if (*count > 0) {
            --*count;
            step->total++;
            step->rule->move(c);
        }
    }
}

static uint64_t pace_of(struct node *node)
{
    return client_moves_per_second(accounts_count_clients(&node->broker.accounts));
}

uint64_t client_moves_step(struct node *node, const struct move_rule *rule, uint64_t count_max)
{
    struct shard *home = &node->workers[SHARD_HOME].shard;
    struct move_step step = {.node = node, .rule = rule, .is_counting = true};
    uint64_t count;
    uint64_t rest;

    worker_call_all(home, visit_shard, &step);
    count = min_of(min_of(count_max, pace_of(node)), step.total);
    if (count == 0)
        return 0;
    /* Each port passes the remainder of its share on. The first one is random, so that rounding favours no port. */
    rest = random_next(&home->random) % step.total;
    for (unsigned port = 0; port < PORT_KINDS; port++) {
        uint64_t *counts = step.counts[port];
        uint64_t share;

        rest += (counts[MOVE_FIRST] + counts[MOVE_LATER]) * count;
        share = rest / step.total;
        rest %= step.total;
        counts[MOVE_FIRST] = min_of(counts[MOVE_FIRST], share);
        counts[MOVE_LATER] = share - counts[MOVE_FIRST];
    }
    step.is_counting = false;
    step.total = 0;
    worker_call_all(home, visit_shard, &step);
    return step.total;
}

/* --- websocket.max_connection_age ------------------------------------------------------------- */

/* The cid chooses 90% to 109% of the age, so that clients that have connected together do not reconnect together. */
static enum move_rank rank_by_age(const struct client *c, const struct node *node)
{
    uint64_t percent = 90 + peer_cid_hash(c->peer.cid) % 20;
    uint64_t due_ns =
        c->peer.started_ns + (uint64_t)node->options->websocket_max_age_ns / 100 * percent;

    return c->peer.shard->now_ns >= due_ns && !client_must_move(c) && client_resumes(c)
               ? MOVE_FIRST
               : MOVE_NEVER;
}

static void ask_to_move(struct client *c)
{
    client_ask_to_move(c);
}

/* Takes a step for each percent of the age, and one per second while more clients are due. */
static void on_age_timer(struct ev_loop *, ev_timer *timer, int)
{
    struct node *node = timer->data;
    uint64_t pace = pace_of(node);
    uint64_t wait_ns = CLOCK_NS_PER_SEC;

    if (node->options->websocket_max_age_ns == 0 || node->is_leaving)
        return;
    if (client_moves_step(node, &(struct move_rule){rank_by_age, ask_to_move}, pace) < pace)
        wait_ns = max_of(wait_ns, (uint64_t)node->options->websocket_max_age_ns / 100);
    worker_set_timer(&node->workers[SHARD_HOME], timer, (double)wait_ns / 1e9);
}

void client_moves_limit_age(struct node *node)
{
    struct worker *home = &node->workers[SHARD_HOME];
    ev_timer *timer = &node->client_moves.aging;

    if (ev_is_active(timer) && ev_timer_remaining(home->loop, timer) <= 1)
        return; /* frequent reloads must not postpone the step */
    ev_set_cb(timer, on_age_timer);
    timer->data = node;
    worker_set_timer(home, timer, 1);
}

/* --- a drained node --------------------------------------------------------------------------- */

/* Members of a work queue that finish their jobs are skipped, so that the other clients need not wait for them. */
static enum move_rank rank_for_drain(const struct client *c, const struct node *)
{
    return client_is_finishing(c) ? MOVE_NEVER : MOVE_FIRST;
}

static void on_refusal_end(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    client_moves_end(timer->data);
}

void client_moves_continue(struct node *node)
{
    struct client_moves *moves = &node->client_moves;
    struct worker *home = &node->workers[SHARD_HOME];
    uint64_t count = accounts_count_clients(&node->broker.accounts);
    uint64_t moved;

    client_ports_suspend(node);
    if (!ev_is_active(&moves->refusal)) {
        log_event(LOG_INFO, "node.refusing_clients", "reason=\"it is drained\"");
        ev_timer_init(&moves->refusal, on_refusal_end, 0, REFUSAL_SECONDS);
        moves->refusal.data = node;
        atomic_store(&node->broker.drained_cid, atomic_load(&node->broker.last_cid));
        node_update_info(node);
    }
    ev_timer_again(home->loop, &moves->refusal);
    if (count == 0 || home->shard.now_ns - moves->closed_ns < CLOSING_INTERVAL_NS)
        return;
    moves->closed_ns = home->shard.now_ns;
    moved =
        client_moves_step(node, &(struct move_rule){rank_for_drain, client_move_away}, UINT64_MAX);
    log_event(LOG_INFO, "node.clients_moved", "count=%llu of=%llu", (unsigned long long)moved,
              (unsigned long long)count);
}

void client_moves_end(struct node *node)
{
    if (!ev_is_active(&node->client_moves.refusal))
        return;
    ev_timer_stop(node->workers[SHARD_HOME].loop, &node->client_moves.refusal);
    if (node->client_ports[PORT_NATS].acceptor.listener == NULL)
        return; /* the node is stopping */
    log_event(LOG_INFO, "node.accepting_clients", "drained=%s",
              atomic_load(&node->broker.is_drained) ? "yes" : "no");
    client_ports_resume(node);
}
