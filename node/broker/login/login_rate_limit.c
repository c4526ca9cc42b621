#include "node/broker/login/login_rate_limit.h"

#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "node/broker/account/account.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/login/login.h"
#include "node/broker/shard/shard.h"
#include "node/config/rate_limit.h"

#include <stdlib.h>

enum { USER_LIMIT, ACCOUNT_LIMIT, LIMIT_COUNT };

/* A delayed message. A rate limit is a token bucket, and the message takes its tokens before it waits, which keeps its
 * place in the line. So it must not pay again when it is parsed for the second time. */
struct paid_message {
    struct rate_limit *reserved[LIMIT_COUNT]; /* limits that have counted the message; or NULL */
    size_t bytes;                             /* size of the message */
    bool is_paid; /* the message is counted, and may pass after the wait */
};

static void find_limits(struct peer *p, struct rate_limit *out[LIMIT_COUNT])
{
    const struct user *user = login_of(p)->user;
    const struct account *account = p->kind->account_of(p);

    out[USER_LIMIT] = user == NULL ? NULL : user->rate_limit;
    out[ACCOUNT_LIMIT] = account == NULL ? NULL : atomic_load(&account->rate_limit);
}

static bool has_default_rate(struct peer *p)
{
    return login_of(p)->user != NULL && login_of(p)->user->has_default_rate;
}

static bool has_default_byte_rate(struct peer *p)
{
    return login_of(p)->user != nullptr && login_of(p)->user->has_default_byte_rate;
}

/* --- limits that drop messages --------------------------------------------------------------- */

static void log_excess(struct peer *p, struct rate_limit *rate_limit, bool is_user_limit)
{
    uint64_t count = rate_limit_note_excess(rate_limit, p->shard->now_ns);

    if (is_user_limit && p->is_end_user) {
        peer_note_limit(p, atomic_load(&rate_limit->bytes.full_at_ns) >
                                   atomic_load(&rate_limit->messages.full_at_ns)
                               ? END_USER_BYTES
                               : END_USER_MESSAGES);
    }
    if (count == 0)
        return;
    log_event(LOG_INFO, "quota.exceeded", "of=%s account=\"%s\" user=\"%.100s\" %s=%llu",
              is_user_limit ? "user" : "account", p->kind->account_of(p)->name,
              login_user_name(login_of(p)), rate_limit->drops ? "dropped" : "held",
              (unsigned long long)count);
}

bool login_rate_limit_spend(struct peer *p, size_t bytes)
{
    struct shard *shard = p->shard;
    struct rate_limit *limits[LIMIT_COUNT];

    find_limits(p, limits);
    for (int i = 0; i < LIMIT_COUNT; i++) {
        if (limits[i] == NULL || !limits[i]->drops ||
            rate_limit_take(limits[i], shard->now_ns, bytes) == 0)
            continue;
        /* The account's limit drops the message, so it must not count towards the user's limit. */
        if (i == ACCOUNT_LIMIT && limits[USER_LIMIT] != NULL && limits[USER_LIMIT]->drops)
            rate_limit_give_back(limits[USER_LIMIT], bytes);
        log_excess(p, limits[i], i == USER_LIMIT);
        return false;
    }
    return true;
}

/* --- limits that delay messages -------------------------------------------------------------- */

/* Counts the message in each limit that delays, and returns the longest wait. */
static uint64_t reserve_tokens(struct peer *p, size_t bytes,
                               struct rate_limit *reserved[LIMIT_COUNT])
{
    uint64_t now_ns = p->shard->now_ns;
    uint64_t longest_ns = has_default_rate(p) ? end_user_reserve_message(p) : 0;
    uint64_t for_bytes_ns = has_default_byte_rate(p) ? end_user_reserve_bytes(p, bytes) : 0;

    if (longest_ns > LOGIN_RATE_LIMIT_WAIT_MIN_NS)
        peer_note_limit(p, END_USER_MESSAGES);
    if (for_bytes_ns > LOGIN_RATE_LIMIT_WAIT_MIN_NS)
        peer_note_limit(p, END_USER_BYTES);
    longest_ns = max_of(longest_ns, for_bytes_ns);
    find_limits(p, reserved);
    for (int i = 0; i < LIMIT_COUNT; i++) {
        uint64_t wait_ns;

        if (reserved[i] != NULL && reserved[i]->drops)
            reserved[i] = NULL;
        if (reserved[i] == NULL)
            continue;
        wait_ns = rate_limit_reserve(reserved[i], now_ns, bytes);
        if (wait_ns > LOGIN_RATE_LIMIT_WAIT_MIN_NS)
            log_excess(p, reserved[i], i == USER_LIMIT);
        longest_ns = wait_ns > longest_ns ? wait_ns : longest_ns;
    }
    return longest_ns;
}

bool login_rate_limit_allows(struct peer *p, size_t bytes)
{
    struct shard *shard = p->shard;
    struct rate_limit *reserved[LIMIT_COUNT];
    struct paid_message *state = login_of(p)->paid;
    uint64_t wait_ns;

    if (state != NULL && state->is_paid) {
        state->is_paid = false;
        return true;
    }
    wait_ns = reserve_tokens(p, bytes, reserved);
    if (wait_ns <= LOGIN_RATE_LIMIT_WAIT_MIN_NS)
        return true;
    if (state == NULL)
        state = login_of(p)->paid = calloc(1, sizeof *state);
    if (state == NULL || !peer_wait_until(p, WAIT_RATE_LIMIT, shard->now_ns + wait_ns)) {
        peer_close(p, STATUS_OUT_OF_MEMORY);
        return false;
    }
    memcpy(state->reserved, reserved, sizeof reserved);
    state->bytes = bytes;
    shard->stats.delayed++;
    state->is_paid = true;
    return false;
}

void login_rate_limit_refund(struct peer *p)
{
    struct rate_limit *limits[LIMIT_COUNT];

    if (has_default_rate(p))
        end_user_refund_message(p);
    find_limits(p, limits);
    for (int i = 0; i < LIMIT_COUNT; i++) {
        if (limits[i] != NULL && !limits[i]->drops)
            rate_limit_give_back(limits[i], 0);
    }
}

/* --- changes --------------------------------------------------------------------------------- */

void login_rate_limit_end(struct peer *p)
{
    struct login *login = login_of(p);

    if (login->paid != NULL && login->paid->is_paid) {
        for (int i = 0; i < LIMIT_COUNT; i++) {
            if (login->paid->reserved[i] != NULL)
                rate_limit_give_back(login->paid->reserved[i], login->paid->bytes);
        }
        peer_continue(p, WAIT_RATE_LIMIT);
    }
    free(login->paid);
    login->paid = NULL;
}

void login_rate_limit_reset(struct peer *p)
{
    struct login *login = login_of(p);
    struct rate_limit *limits[LIMIT_COUNT];

    login_rate_limit_end(p);
    find_limits(p, limits);
    p->has_delaying_limit = has_default_rate(p) || has_default_byte_rate(p);
    login->has_dropping_limit = false;
    for (int i = 0; i < LIMIT_COUNT; i++) {
        if (limits[i] != NULL && limits[i]->drops)
            login->has_dropping_limit = true;
        else if (limits[i] != NULL)
            p->has_delaying_limit = true;
    }
}
