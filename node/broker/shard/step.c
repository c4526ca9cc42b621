#include "node/broker/shard/step.h"

#include "lib/base/clock.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"

/* Work is ordinary if it takes no longer than this. Both are many times the usual. */
#define ORDINARY_NS_AN_OPERATION UINT64_C(20000)
#define ORDINARY_NS_A_DELIVERY UINT64_C(2000)

/* So many visits at once are never ordinary. Otherwise a client could hide them among many cheap messages. */
#define ORDINARY_VISITS_MAX 1000

#define SAMPLE_NS CLOCK_NS_A_MS

/* Reads the thread's clock. Returns for how long the thread has not run since the last call. */
static uint64_t take_sample(struct shard *shard, uint64_t now_ns)
{
    struct shard_step *step = &shard->step;
    uint64_t thread_ns = step->clock.thread_ns(shard);
    uint64_t passed_ns = now_ns - step->sample.ns;
    uint64_t run_ns = thread_ns - step->sample.thread_ns;

    step->sample.ns = now_ns;
    step->sample.thread_ns = thread_ns;
    return passed_ns > run_ns ? passed_ns - run_ns : 0;
}

void step_charge(struct shard *shard, struct account *account, uint64_t work_ns)
{
    const struct shard_step *step = &shard->step;
    uint64_t now_ns = shard->now_ns + (step->is_timed ? step->last.ns - step->begun_ns : 0);

    if (account == &shard->broker->system)
        return;
    work_budget_charge(&account->work_budget, now_ns, work_ns);
}

/* Charges the payer for the time since the last reading, if that was heavy work. An account that is alone delays
 * nobody. */
static void charge_if_heavy(struct shard *shard, uint64_t now_ns, uint64_t operations)
{
    struct shard_step *step = &shard->step;
    uint64_t spent_ns = now_ns - step->last.ns;
    uint64_t ordinary_ns = ORDINARY_NS_AN_OPERATION;

    if (!step->blocks_others && shard->now_ns >= step->shared_until_ns)
        return;
    if (step_visits(step) - step->last.visits < ORDINARY_VISITS_MAX) {
        ordinary_ns += (operations - step->last.operations) * ORDINARY_NS_AN_OPERATION +
                       (shard->stats.out_msgs - step->last.deliveries) * ORDINARY_NS_A_DELIVERY;
    }
    if (spent_ns > ordinary_ns) {
        uint64_t absent_ns = take_sample(shard, now_ns);

        if (spent_ns > ordinary_ns + absent_ns)
            step_charge(shard, step->payer, spent_ns - absent_ns);
    }
}

void step_read_clock(struct shard *shard)
{
    struct shard_step *step = &shard->step;
    uint64_t now_ns = step->clock.now_ns(shard);
    uint64_t operations = step->operations + (step->sender == NULL ? 0 : step->sender->in_msgs);

    if (!step->is_timed)
        step->begun_ns = now_ns;
    else if (step->payer != NULL)
        charge_if_heavy(shard, now_ns, operations);
    if (now_ns - step->sample.ns >= SAMPLE_NS)
        take_sample(shard, now_ns);
    step->is_timed = true;
    step->is_over = now_ns - step->begun_ns >= STEP_NS;
    step->last.ns = now_ns;
    step->last.operations = operations;
    step->last.deliveries = shard->stats.out_msgs;
    step->last.visits = step_visits(step);
    step->visits_left = STEP_VISITS_A_READING;
}

struct account *step_set_payer(struct shard *shard, struct account *account)
{
    struct shard_step *step = &shard->step;
    struct account *before = step->payer;

    if (account == &shard->broker->system)
        account = NULL;
    if (account == before)
        return before;
    step_read_clock(shard);
    step->payer = account;
    if (account != NULL && account != step->last_payer) {
        if (step->last_payer != NULL)
            step->shared_until_ns = shard->now_ns + FLOWS_SHARED_NS;
        step->last_payer = account;
    }
    return before;
}
