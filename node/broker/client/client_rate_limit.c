#include "node/broker/client/client_rate_limit.h"

#include "lib/base/log.h"
#include "node/auth/auth.h"
#include "node/broker/client/client.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

enum { USER_LIMIT, ACCOUNT_LIMIT, LIMIT_COUNT };

struct client_rate_limit {
    struct rate_limit *reserved[LIMIT_COUNT]; /* limits that have counted the message; or NULL */
    size_t bytes;                             /* size of the message */
    bool is_paid; /* the message is counted, and may pass after the wait */
};

static void find_limits(const struct client *c, struct rate_limit *out[LIMIT_COUNT])
{
    out[USER_LIMIT] = c->user == NULL ? NULL : c->user->rate_limit;
    out[ACCOUNT_LIMIT] = atomic_load(&c->account->rate_limit);
}

/* --- limits that drop messages --------------------------------------------------------------- */

static void log_excess(const struct client *c, struct rate_limit *rate_limit, bool is_user_limit)
{
    uint64_t count = rate_limit_note_excess(rate_limit, c->peer.shard->now_ns);

    if (count == 0)
        return;
    log_event(LOG_INFO, "quota.exceeded", "of=%s account=\"%s\" user=\"%.100s\" %s=%llu",
              is_user_limit ? "user" : "account", c->account->name, client_user_name(c),
              rate_limit->drops ? "dropped" : "held", (unsigned long long)count);
}

bool client_rate_limit_spend(struct client *c, size_t bytes)
{
    struct shard *shard = c->peer.shard;
    struct rate_limit *limits[LIMIT_COUNT];

    find_limits(c, limits);
    for (int i = 0; i < LIMIT_COUNT; i++) {
        if (limits[i] == NULL || !limits[i]->drops ||
            rate_limit_take(limits[i], shard->now_ns, 1, bytes) == 0)
            continue;
        if (i == ACCOUNT_LIMIT && limits[USER_LIMIT] != NULL && limits[USER_LIMIT]->drops)
            rate_limit_give_back(limits[USER_LIMIT], 1, bytes);
        log_excess(c, limits[i], i == USER_LIMIT);
        return false;
    }
    return true;
}

/* --- limits that delay messages -------------------------------------------------------------- */

static void return_tokens(struct client_rate_limit *state)
{
    for (int i = 0; i < LIMIT_COUNT; i++) {
        if (state->reserved[i] != NULL)
            rate_limit_give_back(state->reserved[i], 1, state->bytes);
    }
}

/* Counts the message in each limit that delays, and returns the longest wait. */
static uint64_t reserve_tokens(struct client *c, size_t bytes,
                               struct rate_limit *reserved[LIMIT_COUNT])
{
    uint64_t now_ns = c->peer.shard->now_ns;
    uint64_t longest_ns = 0;

    find_limits(c, reserved);
    for (int i = 0; i < LIMIT_COUNT; i++) {
        uint64_t wait_ns;

        if (reserved[i] != NULL && reserved[i]->drops)
            reserved[i] = NULL;
        if (reserved[i] == NULL)
            continue;
        wait_ns = rate_limit_reserve(reserved[i], now_ns, 1, bytes);
        if (wait_ns > CLIENT_RATE_LIMIT_WAIT_MIN_NS)
            log_excess(c, reserved[i], i == USER_LIMIT);
        longest_ns = wait_ns > longest_ns ? wait_ns : longest_ns;
    }
    return longest_ns;
}

bool client_rate_limit_allows(struct client *c, size_t bytes)
{
    struct shard *shard = c->peer.shard;
    struct rate_limit *reserved[LIMIT_COUNT];
    struct client_rate_limit *state = c->client_rate_limit;
    uint64_t wait_ns;

    if (state != NULL && state->is_paid) {
        state->is_paid = false;
        return true;
    }
    wait_ns = reserve_tokens(c, bytes, reserved);
    if (wait_ns <= CLIENT_RATE_LIMIT_WAIT_MIN_NS)
        return true;
    if (state == NULL)
        state = c->client_rate_limit = calloc(1, sizeof *state);
    if (state == NULL || !peer_suspend_until(&c->peer, shard->now_ns + wait_ns)) {
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
        return false;
    }
    memcpy(state->reserved, reserved, sizeof reserved);
    state->bytes = bytes;
    shard->stats.held++;
    state->is_paid = true;
    return false;
}

/* --- creation and removal -------------------------------------------------------------------- */

void client_rate_limit_end(struct client *c)
{
    struct client_rate_limit *state = c->client_rate_limit;

    if (c->peer.resume_due_ns != 0)
        peer_resume(&c->peer);
    if (state != NULL && state->is_paid)
        return_tokens(state);
    free(state);
    c->client_rate_limit = NULL;
}

void client_rate_limit_begin(struct client *c)
{
    struct rate_limit *limits[LIMIT_COUNT];

    client_rate_limit_end(c);
    find_limits(c, limits);
    c->peer.has_delaying_limit = false;
    c->has_dropping_limit = false;
    for (int i = 0; i < LIMIT_COUNT; i++) {
        if (limits[i] != NULL && limits[i]->drops)
            c->has_dropping_limit = true;
        else if (limits[i] != NULL)
            c->peer.has_delaying_limit = true;
    }
}
