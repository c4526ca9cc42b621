#include "node/runtime/client_moves.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/broker/client/client.h"
#include "node/runtime/node.h"

#define REFUSAL_SECONDS 3.0
#define CLOSING_INTERVAL_NS (900 * CLOCK_NS_PER_MS)

/* Members of a work queue that finish their jobs are skipped, so that the other clients need not wait for them. */
static void move_some_clients(void *context, struct shard *shard)
{
    uint64_t *left = context;

    for (struct peer *p = shard->peers; p != NULL && *left > 0; p = p->next) {
        struct client *c = client_of(p);

        if (c == NULL || !c->is_logged_in || c->is_finishing || peer_is_ending(p))
            continue;
        client_move_away(c);
        (*left)--;
    }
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
    uint64_t left = client_moves_per_second(count);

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
    log_event(LOG_INFO, "node.clients_moved", "count=%llu of=%llu", (unsigned long long)left,
              (unsigned long long)count);
    for (unsigned i = 0; i < node->worker_count; i++)
        worker_call(&node->workers[i], move_some_clients, &left);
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
