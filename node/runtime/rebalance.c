#include "node/runtime/rebalance.h"

#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/json/put.h"
#include "lib/nats/server_request.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/membership.h"
#include "node/runtime/node.h"

/* Seconds without an excess before a run counts as done. NATS libraries may wait two seconds to reconnect. */
static constexpr unsigned QUIET_STEPS = 3;

static const char *const state_names[] = {[REBALANCE_IDLE] = "idle",
                                          [REBALANCE_RUNNING] = "running",
                                          [REBALANCE_DONE] = "done",
                                          [REBALANCE_CLIENTS_RETURN] = "clients_return",
                                          [REBALANCE_CANCELLED] = "cancelled"};

/* --- on the workers' threads ----------------------------------------------------------------- */

/* False for a client that is leaving anyway, and for an HTTP publish, which would fail if it were closed. */
static bool is_staying(const struct client *c)
{
    const struct peer *p = &c->peer;

    return client_is_logged_in(c) && !client_must_move(c) && !client_is_finishing(c) &&
           !peer_is_ending(p) &&
           (!client_protocols[c->port_kind].is_http || p->kind->has_interest(p) ||
            client_resumes(c));
}

static void count_on_shard(void *context, struct shard *shard)
{
    uint64_t *count = context;

    for (struct peer *p = shard->peers; p != nullptr; p = p->next)
        *count += client_of(p) != nullptr && is_staying(client_of(p));
}

static enum move_rank rank_client(const struct client *c, const struct node *node)
{
    if (!is_staying(c) || c->peer.started_ns > node->rebalance.began_ns)
        return MOVE_NEVER;
    return client_resumes(c) ? MOVE_FIRST : MOVE_LATER;
}

static void move_client(struct client *c)
{
    client_choose_to_move(c);
    if (client_resumes(c))
        client_ask_to_move(c);
    else
        client_move_away(c);
}

/* --- on worker 0's thread -------------------------------------------------------------------- */

static uint64_t count_clients(struct node *node)
{
    uint64_t count = 0;

    worker_call_all(&node->workers[SHARD_HOME].shard, count_on_shard, &count);
    return count;
}

static void announce(struct node *node)
{
    if (node->broker.cluster != nullptr)
        membership_set_rebalancing(node->broker.cluster,
                                   node->rebalance.state == REBALANCE_RUNNING);
}

static void end_run(struct node *node, enum rebalance_state state)
{
    struct rebalance *run = &node->rebalance;

    ev_timer_stop(node->workers[SHARD_HOME].loop, &run->step);
    run->state = state;
    announce(node);
    log_event(state == REBALANCE_CLIENTS_RETURN ? LOG_WARN : LOG_INFO, "node.rebalance_ended",
              "state=%s moved=%llu", state_names[state], (unsigned long long)run->moved);
}

static void on_step(struct ev_loop *, ev_timer *timer, int)
{
    struct node *node = timer->data;
    struct rebalance *run = &node->rebalance;
    uint64_t count = count_clients(node);
    uint64_t pace = client_moves_per_second(count);
    uint64_t excess = count - min_of(count, run->target);
    uint64_t allowed = run->planned * 3 / 2 - run->moved;
    uint64_t moved = 0;

    if (broker_is_leaving(&node->broker)) {
        end_run(node, REBALANCE_CANCELLED);
        return;
    }
    /* Other clients come and go meanwhile. After the planned moves, an excess of less than a step is no failure. */
    if (excess == 0 || (run->moved >= run->planned && excess < pace)) {
        run->count_before = UINT64_MAX;
        if (++run->quiet_steps == QUIET_STEPS)
            end_run(node, REBALANCE_DONE);
        return;
    }
    if (count < run->count_before)
        moved = client_moves_step(node, &(struct move_rule){rank_client, move_client},
                                  min_of(min_of(excess, pace), allowed));
    run->moved += moved;
    run->count_before = moved == pace ? count : UINT64_MAX;
    run->quiet_steps = 0;
    if (moved == 0)
        end_run(node, REBALANCE_CLIENTS_RETURN);
}

static void begin_run(struct node *node, uint64_t count, uint64_t target)
{
    struct worker *home = &node->workers[SHARD_HOME];
    struct rebalance *run = &node->rebalance;

    *run = (struct rebalance){};
    if (count <= target)
        return;
    *run = (struct rebalance){.state = REBALANCE_RUNNING,
                              .began_ns = home->shard.now_ns,
                              .target = target,
                              .planned = count - target,
                              .count_before = UINT64_MAX};
    log_event(LOG_INFO, "node.rebalancing", "clients=%llu target=%llu", (unsigned long long)count,
              (unsigned long long)target);
    announce(node); /* the daemons have a second to learn of it */
    ev_timer_init(&run->step, on_step, 1, 1);
    run->step.data = node;
    ev_timer_start(home->loop, &run->step);
}

void rebalance_answer(struct node *node, struct bytes options, struct buffer *out)
{
    const struct rebalance *run = &node->rebalance;
    uint64_t count = count_clients(node);
    uint64_t number = 0;

    if (server_request_read_number(options, "stop", &number))
        rebalance_cancel(node);
    else if (server_request_read_number(options, "target", &number) &&
             run->state != REBALANCE_RUNNING && !node->is_leaving)
        begin_run(node, count, number);
    json_put_open(out, nullptr, '{');
    json_put_number(out, "clients", count);
    json_put_str(out, "state", state_names[run->state]);
    json_put_number(out, "planned", run->planned);
    json_put_number(out, "moved", run->moved);
    json_put_close(out, '}');
}

void rebalance_cancel(struct node *node)
{
    if (node->rebalance.state == REBALANCE_RUNNING)
        end_run(node, REBALANCE_CANCELLED);
}
