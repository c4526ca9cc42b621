#include "node/broker/cluster/dial_target.h"

#include <assert.h>
#include <string.h>

static_assert(DIAL_TARGET_BACKOFF_LAST_NS < UINT32_MAX && DIAL_TARGET_JITTER_NS < UINT32_MAX,
              "random_below() takes 32 bits");

bool dial_target_leads_to(const struct dial_target *target, const char *server_id)
{
    return target->server_id[0] != '\0' &&
           strncmp(target->server_id, server_id, DIAL_TARGET_ID_MAX) == 0;
}

bool dial_target_is_unreachable(const struct dial_target *target)
{
    return !dial_target_has_route(target) && target->state != DIAL_TARGET_SELF &&
           !target->is_abandoned && target->server_id[0] != '\0' &&
           target->last_seen_ns >= target->no_route_since_ns + DIAL_TARGET_GONE_NS;
}

void dial_target_set_id(struct dial_target *target, const char *server_id)
{
    size_t len = strnlen(server_id, DIAL_TARGET_ID_MAX);

    memcpy(target->server_id, server_id, len);
    target->server_id[len] = '\0';
}

uint64_t dial_target_backoff_ns(struct random *random, uint64_t last_ns, uint32_t failures)
{
    uint64_t delay_ns = DIAL_TARGET_BACKOFF_FIRST_NS;

    for (uint32_t i = 1; i < failures && delay_ns < last_ns; i++)
        delay_ns *= 2;
    if (delay_ns > last_ns)
        delay_ns = last_ns;
    return delay_ns - delay_ns / 4 + random_below(random, (uint32_t)(delay_ns / 2) + 1);
}

uint64_t dial_target_jitter_ns(struct random *random)
{
    return random_below(random, DIAL_TARGET_JITTER_NS + 1);
}

void dial_target_connected(struct dial_target *target, uint64_t now_ns)
{
    assert(target->state == DIAL_TARGET_DIALLING);
    assert(target->server_id[0] != '\0');
    if (!target->has_other_route)
        target->route_opened_ns = now_ns;
    target->state = DIAL_TARGET_CONNECTED;
    target->has_other_route = false;
}

void dial_target_route_opened(struct dial_target *target, uint64_t now_ns)
{
    if (!dial_target_has_route(target))
        target->route_opened_ns = now_ns;
    if (target->state == DIAL_TARGET_DIALLING)
        target->has_other_route = true;
    else
        target->state = DIAL_TARGET_CONNECTED;
    target->is_abandoned = false;
    target->failures = 0;
    target->last_seen_ns = now_ns;
}

void dial_target_fail(struct dial_target *target, struct random *random, uint64_t last_ns,
                      uint64_t now_ns)
{
    assert(target->state == DIAL_TARGET_DIALLING);
    if (target->has_other_route) {
        target->has_other_route = false;
        target->state = DIAL_TARGET_CONNECTED;
        return;
    }
    target->failures++;
    target->state = DIAL_TARGET_WAITING;
    target->due_ns = now_ns + dial_target_backoff_ns(random, last_ns, target->failures);
}

void dial_target_retry_soon(struct dial_target *target, struct random *random, uint64_t now_ns)
{
    target->is_abandoned = false;
    target->has_other_route = false;
    target->failures = 0;
    target->last_seen_ns = now_ns;
    if (target->state == DIAL_TARGET_DIALLING)
        return;
    target->state = DIAL_TARGET_WAITING;
    target->due_ns = now_ns + dial_target_jitter_ns(random);
}

/* A route that closes before the other node has accepted it counts as a refusal. */
void dial_target_route_closed(struct dial_target *target, struct random *random, uint64_t last_ns,
                              uint64_t now_ns)
{
    bool was_short = now_ns < target->route_opened_ns + DIAL_TARGET_SHORT_ROUTE_NS;

    target->short_routes = was_short ? target->short_routes + 1 : 0;
    if (!was_short) {
        target->no_route_since_ns = now_ns;
        target->refused_logins = 0;
    }
    if (target->answer == DIAL_TARGET_ACCEPTS)
        target->announced_until_ns = 0;
    target->answer =
        target->answer == DIAL_TARGET_ACCEPTS ? DIAL_TARGET_UNTRIED : DIAL_TARGET_REFUSES;
    dial_target_retry_soon(target, random, now_ns);
    if (target->short_routes > 1)
        target->due_ns = now_ns + dial_target_backoff_ns(random, last_ns, target->short_routes - 1);
}
