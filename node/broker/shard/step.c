#include "node/broker/shard/step.h"

#include "node/broker/shard/shard.h"

void step_read_clock(struct shard *shard)
{
    struct shard_step *step = &shard->step;
    uint64_t now_ns = step->clock.now_ns(shard);

    if (!step->is_timed)
        step->begun_ns = now_ns;
    step->is_timed = true;
    step->is_over |= now_ns - step->begun_ns >= STEP_NS;
    step->visits = step_visits(step);
    step->visits_left = STEP_VISITS_PER_CLOCK_CHECK;
}

void step_count_and_renew(struct shard *shard, uint64_t visits)
{
    struct shard_step *step = &shard->step;

    step->visits_left -= (int64_t)visits;
    if (!step->is_renewed)
        step->is_timed = false;
    step->is_renewed = true;
    step_read_clock(shard);
}
