#include "node/broker/shard/step.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"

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
    uint64_t now_ns = step_now_ns(shard);

    if (account == &shard->broker->system ||
        !work_budget_charge(&account->work_budget, now_ns, work_ns))
        return;
    shard->step.is_over |= account == shard->step.payer;
    log_ratelimited(LOG_INFO, "account.throttled", "account=\"%s\" work_us=%llu pause_us=%llu",
                    account->name, (unsigned long long)(work_ns / CLOCK_NS_A_US),
                    (unsigned long long)((atomic_load(&account->work_budget.throttled_until_ns) -
                                          now_ns - work_ns) /
                                         CLOCK_NS_A_US));
}

/* Charges the payer for the time since the last reading, if that was more than <ordinary_ns>. */
static void charge_if_heavy(struct shard *shard, uint64_t now_ns, uint64_t ordinary_ns)
{
    struct shard_step *step = &shard->step;
    uint64_t spent_ns = now_ns - step->last.ns;
    uint64_t absent_ns;
    uint64_t until_ns;

    if (step_visits(step) - step->last.visits >= STEP_ORDINARY_VISITS_MAX)
        ordinary_ns = 0;
    ordinary_ns += STEP_ORDINARY_NS_AN_OPERATION;
    if (spent_ns <= ordinary_ns ||
        (!step->blocks_others && shard->now_ns >= atomic_load(&shard->broker->shared_until_ns)))
        return;
    absent_ns = take_sample(shard, now_ns);
    if (spent_ns <= ordinary_ns + absent_ns)
        return;
    /* Others have gained nothing from the time in which the thread did not run, so that does not count as a pause. */
    until_ns = atomic_load(&step->payer->work_budget.throttled_until_ns);
    if (until_ns > step_now_ns(shard))
        work_budget_extend(&step->payer->work_budget, until_ns + absent_ns);
    step->last.ns += absent_ns;
    step_charge(shard, step->payer, spent_ns - absent_ns);
}

void step_read_clock(struct shard *shard)
{
    struct shard_step *step = &shard->step;
    uint64_t now_ns = step->clock.now_ns(shard);
    uint64_t ordinary_ns = step->ordinary_ns + shard->stats.out_msgs * STEP_ORDINARY_NS_A_DELIVERY +
                           shard->stats.out_bytes * STEP_ORDINARY_NS_A_BYTE;

    if (step->sender != NULL)
        ordinary_ns += step_ordinary_ns(step->sender->in_msgs, step->sender->in_bytes);
    if (!step->is_timed)
        step->begun_ns = now_ns;
    else if (step->payer != NULL)
        charge_if_heavy(shard, now_ns, ordinary_ns - step->last.ordinary_ns);
    if (now_ns - step->sample.ns >= SAMPLE_NS)
        take_sample(shard, now_ns);
    step->is_timed = true;
    step->is_over |= now_ns - step->begun_ns >= STEP_NS;
    step->last.ns = now_ns;
    step->last.ordinary_ns = ordinary_ns;
    step->last.visits = step_visits(step);
    step->visits_left = STEP_VISITS_A_READING;
}

/* Notes whether several accounts are active. The shards share these fields, so they write them seldom. */
static void note_active(struct broker *broker, const struct account *account, uint64_t now_ns)
{
    if (atomic_load(&broker->last_payer) != account &&
        atomic_load(&broker->shared_until_ns) < now_ns + FLOWS_SHARED_NS / 10 * 9 &&
        atomic_exchange(&broker->last_payer, account) != NULL)
        atomic_store(&broker->shared_until_ns, now_ns + FLOWS_SHARED_NS);
}

void step_change_payer(struct shard *shard, struct account *account)
{
    if (account == &shard->broker->system)
        account = NULL;
    if (account == shard->step.payer)
        return;
    step_read_clock(shard);
    shard->step.payer = account;
    if (account != NULL)
        note_active(shard->broker, account, shard->now_ns);
}
