#include "node/broker/login/end_user_limits.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/auth/auth.h"
#include "node/auth/tokens.h"
#include "node/broker/login/login.h"
#include "node/broker/shard/shard.h"

#define CPU_SHARE 10                         /* an end user gets a tenth */
#define BUSY_USED_NS (CLOCK_NS_PER_SEC / 10) /* a tenth of a burst */

static struct end_user_usage *usage_of(struct peer *p)
{
    const struct user *user = p->is_end_user ? login_of(p)->user : NULL;

    return user == NULL ? NULL : user->usage;
}

/* The tokens of the buckets are the nanoseconds that they take to refill. Returns those for work that would take
 * <refill_ns> at the rate of one user. Connections that have ended, and only hold a will, do not raise the rate. */
static uint64_t tokens_for(const struct end_user_usage *usage, uint64_t refill_ns)
{
    uint64_t ended = atomic_load(&usage->held);
    uint64_t connections =
        max_of(atomic_load(&usage->connections), ended + END_USER_CONNECTIONS) - ended;

    return refill_ns * END_USER_CONNECTIONS / connections;
}

static uint64_t wait_ns_of(const struct token_bucket *bucket, uint64_t now_ns)
{
    uint64_t wait_ns = token_bucket_deficit_ns(bucket, now_ns);

    return wait_ns < END_USER_WAIT_MIN_NS ? 0 : wait_ns;
}

static void charge(struct peer *p, struct token_bucket *bucket, uint64_t refill_ns,
                   enum end_user_limit limit)
{
    uint64_t now_ns = p->shard->now_ns;
    bool was_waiting = wait_ns_of(bucket, now_ns) > 0;

    token_bucket_reserve(bucket, now_ns, tokens_for(usage_of(p), refill_ns));
    if (!was_waiting && wait_ns_of(bucket, now_ns) > 0)
        peer_note_limit(p, limit);
}

bool end_user_try_measuring(struct peer *p)
{
    struct shard *shard = p->shard;
    const struct auth *auth = shard->options->auth;

    if (p->type != PEER_CLIENT || auth == NULL || auth->issuers == NULL || shard->is_measuring)
        return false;
    shard->is_measuring = true;
    shard->measured_since_ns = shard->step.clock.thread_ns(shard);
    return true;
}

void end_user_end_work(struct peer *p)
{
    struct shard *shard = p->shard;
    struct end_user_usage *usage = usage_of(p);

    shard->is_measuring = false;
    if (usage != NULL) {
        uint64_t used_ns = shard->step.clock.thread_ns(shard) - shard->measured_since_ns;

        charge(p, &usage->cpu, used_ns * CPU_SHARE, END_USER_CPU);
    }
}

void end_user_count_deliveries(struct peer *p, uint64_t count)
{
    struct end_user_usage *usage = usage_of(p);
    int32_t per_second = usage == NULL ? -1 : login_of(p)->user->max_deliveries_per_second;

    if (per_second <= 0)
        return;
    /* One charge never takes more than an hour of tokens, so this limit only prevents an overflow. */
    count = min_of(count, min_of((uint64_t)per_second * TOKEN_BURST_SECONDS_MAX, UINT32_MAX));
    charge(p, &usage->deliveries, count * CLOCK_NS_PER_SEC / (uint64_t)per_second,
           END_USER_DELIVERIES);
    p->shard->step.is_over |= wait_ns_of(&usage->deliveries, p->shard->now_ns) > 0;
}

uint64_t end_user_wait_ns(struct peer *p, uint64_t now_ns)
{
    const struct end_user_usage *usage = usage_of(p);

    return usage == NULL
               ? 0
               : max_of(wait_ns_of(&usage->cpu, now_ns), wait_ns_of(&usage->deliveries, now_ns));
}

bool end_user_is_busy(struct peer *p)
{
    const struct end_user_usage *usage = usage_of(p);

    return usage != NULL && max_of(token_bucket_time_to_full_ns(&usage->cpu, p->shard->now_ns),
                                   token_bucket_time_to_full_ns(&usage->deliveries,
                                                                p->shard->now_ns)) > BUSY_USED_NS;
}

static uint64_t message_tokens(const struct end_user_usage *usage)
{
    return tokens_for(usage, CLOCK_NS_PER_SEC / END_USER_MESSAGES_PER_SECOND);
}

uint64_t end_user_reserve_message(struct peer *p)
{
    struct end_user_usage *usage = usage_of(p);

    return usage == NULL
               ? 0
               : token_bucket_reserve(&usage->messages, p->shard->now_ns, message_tokens(usage));
}

void end_user_refund_message(struct peer *p)
{
    struct end_user_usage *usage = usage_of(p);

    if (usage != NULL)
        token_bucket_give_back(&usage->messages, message_tokens(usage));
}

uint64_t end_user_reserve_bytes(struct peer *p, size_t bytes)
{
    struct end_user_usage *usage = usage_of(p);
    uint64_t per_second = 2 * max_of(p->limits.payload_max, END_USER_PAYLOAD_BYTES);

    return usage == nullptr
               ? 0
               : token_bucket_reserve(&usage->bytes, p->shard->now_ns,
                                      tokens_for(usage, bytes * CLOCK_NS_PER_SEC / per_second));
}
