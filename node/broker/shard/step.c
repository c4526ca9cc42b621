#include "node/broker/shard/step.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"
#include "node/config/tokens.h"

#define SAMPLE_NS CLOCK_NS_PER_MS
#define LOG_NS (LOG_WINDOW_SECONDS * CLOCK_NS_PER_SEC)
#define END_USER_CREDIT_NS (250 * CLOCK_NS_PER_MS)
#define END_USER_PAUSE_MAX_NS (10 * CLOCK_NS_PER_SEC) /* one message can be a second of work */
#define END_USER_SHARE 10 /* beyond its credit, an end user gets 1/END_USER_SHARE of a CPU */
#define QUICKLY_PARSED_BYTES 1024

static void on_log_timer(struct deadline *deadline, uint64_t now_ns)
{
    step_flush_log((struct shard *)((char *)deadline - offsetof(struct shard, step.log_timer)),
                   now_ns);
}

/* Writes the account's line if it is due, or sets the timer. If that fails, the next line counts these pauses. */
static void log_pauses(struct shard *shard, struct account *account, uint64_t now_ns)
{
    struct work_budget *budget = &account->work_budget;
    struct deadline *later = &shard->step.log_timer;
    uint64_t due_ns = atomic_load(&budget->unlogged.due_ns);

    if (atomic_load(&budget->unlogged.count) == 0)
        return;
    if (now_ns >= due_ns &&
        atomic_compare_exchange_strong(&budget->unlogged.due_ns, &due_ns, shard->now_ns + LOG_NS)) {
        log_event(
            LOG_INFO, "account.throttled", "account=\"%s\" work_us=%llu pause_us=%llu pauses=%llu",
            account->name,
            (unsigned long long)(atomic_exchange(&budget->unlogged.work_ns, 0) / CLOCK_NS_PER_US),
            (unsigned long long)(atomic_exchange(&budget->unlogged.pause_ns, 0) / CLOCK_NS_PER_US),
            (unsigned long long)atomic_exchange(&budget->unlogged.count, 0));
    } else if (!timer_is_set(&later->timer)) {
        later->act = on_log_timer;
        timers_set(&shard->timers, &later->timer, shard->now_ns + LOG_NS);
    }
}

void step_flush_log(struct shard *shard, uint64_t now_ns)
{
    for (struct account *a = shard->broker->accounts.first; a != NULL;
         a = accounts_next_in(a, ACCOUNTS_TROUBLED))
        log_pauses(shard, a, now_ns);
}

void step_log_pause(struct shard *shard, struct account *account, uint64_t work_ns,
                    uint64_t pause_ns)
{
    struct work_budget *budget = &account->work_budget;

    account_add_to(account, ACCOUNTS_TROUBLED);
    atomic_fetch_add(&budget->unlogged.work_ns, work_ns);
    atomic_fetch_add(&budget->unlogged.pause_ns, pause_ns);
    atomic_fetch_add(&budget->unlogged.count, 1);
    log_pauses(shard, account, shard->now_ns);
}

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

uint64_t step_end_user_wait_ns(const struct end_user_usage *end_user, uint64_t now_ns)
{
    uint64_t until_ns = atomic_load(&end_user->throttled_until_ns);

    now_ns += END_USER_CREDIT_NS;
    return until_ns >= now_ns + WORK_TOLERANCE_NS ? until_ns - now_ns : 0;
}

/* A leaky bucket: work moves <throttled_until_ns> ahead by END_USER_SHARE times its duration. The end user waits only
 * for the part that is more than END_USER_CREDIT_NS in the future. More connections than the default limit allows mean
 * that many visitors share one name, so their share grows accordingly. */
void step_charge_end_user(struct end_user_usage *end_user, uint64_t now_ns, uint64_t work_ns)
{
    uint64_t ended = atomic_load(&end_user->held);
    uint64_t connections =
        max_of(atomic_load(&end_user->connections), ended + END_USER_CONNECTIONS) - ended;
    uint64_t until_ns = max_of(atomic_load(&end_user->throttled_until_ns), now_ns) +
                        END_USER_SHARE * work_ns * END_USER_CONNECTIONS / connections;

    atomic_store(&end_user->throttled_until_ns, min_of(until_ns, now_ns + END_USER_PAUSE_MAX_NS));
}

struct end_user_usage *step_set_end_user(struct shard *shard, struct end_user_usage *end_user)
{
    struct shard_step *step = &shard->step;
    struct end_user_usage *before = step->end_user;

    if (before != NULL && step->output.writes > 0)
        step_charge_end_user(before, step_now_ns(shard), step->output.work_ns);
    step->output.writes = step->output.work_ns = 0;
    step->end_user = end_user;
    return before;
}

void step_charge(struct shard *shard, struct account *account, uint64_t work_ns)
{
    struct work_budget *budget = &account->work_budget;
    uint64_t now_ns = step_now_ns(shard);

    if (shard->step.end_user != NULL) {
        step_charge_end_user(shard->step.end_user, now_ns, work_ns);
        shard->step.is_over |= step_end_user_wait_ns(shard->step.end_user, now_ns) > 0;
        return;
    }
    account_add_to(account, ACCOUNTS_TROUBLED);
    if (account == &shard->broker->system || !work_budget_charge(budget, now_ns, work_ns))
        return;
    shard->step.is_over |= account == shard->step.payer;
    step_log_pause(shard, account, work_ns,
                   atomic_load(&budget->throttled_until_ns) - now_ns - work_ns);
}

/* Charges the payer for the time since the last reading, if that was more than <ordinary_ns>. */
static void charge_if_heavy(struct shard *shard, uint64_t now_ns, uint64_t ordinary_ns)
{
    struct shard_step *step = &shard->step;
    struct work_budget *budget;
    uint64_t spent_ns = now_ns - step->last.ns;
    uint64_t absent_ns;
    uint64_t until_ns;

    if (step_visits(step) - step->last.visits >= STEP_ORDINARY_VISITS_MAX + step->ordinary_visits)
        ordinary_ns = 0;
    ordinary_ns += STEP_ORDINARY_NS_PER_OPERATION;
    if (spent_ns <= ordinary_ns)
        return;
    /* An account that is alone delays nobody else, but an end user delays the rest of its account. */
    if (step->end_user == NULL &&
        (sharing_was_always_alone(&shard->broker->sharing) ||
         (!step->blocks_others && sharing_is_alone(&shard->broker->sharing, shard->now_ns))))
        return;
    absent_ns = take_sample(shard, now_ns);
    if (spent_ns <= ordinary_ns + absent_ns)
        return;
    /* While the system did not run this thread, other accounts were not served either. So a running pause of the payer
     * is extended by that time. */
    budget = &step->payer->work_budget;
    until_ns = atomic_load(&budget->throttled_until_ns);
    if (until_ns > step_now_ns(shard))
        work_budget_extend(budget, until_ns + absent_ns);
    step->last.ns += absent_ns;
    step_charge(shard, step->payer, spent_ns - absent_ns);
}

void step_read_clock(struct shard *shard)
{
    struct shard_step *step = &shard->step;
    uint64_t now_ns = step->clock.now_ns(shard);
    uint64_t ordinary_ns = step->ordinary_ns +
                           shard->stats.out_msgs * STEP_ORDINARY_NS_PER_DELIVERY +
                           shard->stats.out_bytes * STEP_ORDINARY_NS_PER_BYTE;

    if (step->sender != NULL)
        ordinary_ns += step_ordinary_ns(step->sender->in_msgs, step->sender->in_bytes);
    if (!step->is_timed)
        step->begun_ns = now_ns;
    else if (step->payer != NULL)
        charge_if_heavy(shard, now_ns, ordinary_ns - step->last.ordinary_ns);
    if (now_ns - step->sample.ns >= SAMPLE_NS)
        take_sample(shard, now_ns);
    step->is_timed = true;
    step->is_over |= now_ns - step->begun_ns >= STEP_NS + step->added_ns;
    step->last.ns = now_ns;
    step->last.ordinary_ns = ordinary_ns;
    step->last.visits = step_visits(step);
    step->ordinary_visits = 0;
    step->visits_left = STEP_VISITS_PER_CLOCK_CHECK;
}

void step_count_and_renew(struct shard *shard, uint64_t visits)
{
    shard->step.visits_left -= (int64_t)visits;
    if (shard->step.is_timed && shard->step.added_ns == 0)
        shard->step.added_ns = shard->step.clock.now_ns(shard) - shard->step.begun_ns;
    step_read_clock(shard);
}

void step_excuse_parsing(struct shard *shard, size_t bytes)
{
    if (bytes > QUICKLY_PARSED_BYTES && shard->step.payer != NULL)
        shard->step.last.ns = shard->step.clock.now_ns(shard);
}

/* Notes that an account is active on the node. Each write costs the other shards a cache miss, so nothing is noted in
 * the first tenth of SHARING_NS after a change of accounts. */
static void note_active(struct broker *broker, const struct account *account, uint64_t now_ns)
{
    if (sharing_is_alone(&broker->sharing, now_ns + SHARING_NS / 10 * 9))
        sharing_note(&broker->sharing, (uintptr_t)account, now_ns);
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
