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

enum change { DIAL_BEGINS, DIAL_ENDS, DIAL_FINDS_SELF, ROUTE_OPENS, ROUTE_IS_GONE };

static void change_state(struct dial_target *target, enum change change)
{
    bool is_dialling = dial_target_is_dialling(target);
    bool has_route = dial_target_has_route(target);

    switch (change) {
    case DIAL_BEGINS: /* also after SELF, because a load balancer may lead elsewhere next time */
        assert(!is_dialling && !has_route);
        target->state = DIAL_TARGET_DIALLING;
        break;
    case DIAL_ENDS:
        assert(is_dialling);
        target->state = has_route ? DIAL_TARGET_CONNECTED : DIAL_TARGET_WAITING;
        break;
    case DIAL_FINDS_SELF: /* a route to the node that was here before no longer counts */
        assert(is_dialling && target->server_id[0] == '\0');
        target->state = DIAL_TARGET_SELF;
        break;
    case ROUTE_OPENS: /* routes are matched to targets by id, and SELF has none */
        assert(target->state != DIAL_TARGET_SELF && target->server_id[0] != '\0');
        target->state = is_dialling ? DIAL_TARGET_DIALLING_WITH_ROUTE : DIAL_TARGET_CONNECTED;
        break;
    case ROUTE_IS_GONE: /* a dial goes on, because the runtime has a pointer to the target */
        if (has_route)
            target->state = is_dialling ? DIAL_TARGET_DIALLING : DIAL_TARGET_WAITING;
        break;
    }
}

void dial_target_resolved(struct dial_target *target, uint64_t now_ns)
{
    target->is_abandoned = false;
    target->last_seen_ns = now_ns;
}

void dial_target_announced(struct dial_target *target, struct random *random, bool has_route,
                           uint64_t now_ns)
{
    if (target->is_abandoned && target->state != DIAL_TARGET_SELF)
        dial_target_retry_soon(target, random, now_ns);
    dial_target_resolved(target, now_ns);
    if (!has_route)
        target->announced_until_ns = now_ns + DIAL_TARGET_GONE_NS;
}

void dial_target_begin_dial(struct dial_target *target, uint64_t now_ns)
{
    change_state(target, DIAL_BEGINS);
    target->dialled_ns = now_ns;
    target->skips_tls = false;
}

void dial_target_found_self(struct dial_target *target, struct random *random, uint64_t now_ns)
{
    change_state(target, DIAL_FINDS_SELF);
    target->answer = DIAL_TARGET_IS_SELF;
    target->failures++;
    target->due_ns =
        now_ns + DIAL_TARGET_SELF_BACKOFFS *
                     dial_target_backoff_ns(random, DIAL_TARGET_BACKOFF_LAST_NS, target->failures);
}

void dial_target_abandon(struct dial_target *target)
{
    change_state(target, ROUTE_IS_GONE);
    target->is_abandoned = true;
}

void dial_target_connected(struct dial_target *target, uint64_t now_ns)
{
    dial_target_route_opened(target, now_ns);
    change_state(target, DIAL_ENDS);
}

void dial_target_route_opened(struct dial_target *target, uint64_t now_ns)
{
    if (!dial_target_has_route(target))
        target->route_opened_ns = now_ns;
    change_state(target, ROUTE_OPENS);
    target->is_abandoned = false;
    target->failures = 0;
    target->last_seen_ns = now_ns;
}

void dial_target_fail(struct dial_target *target, enum dial_target_answer answer,
                      struct random *random, uint64_t last_ns, uint64_t now_ns)
{
    change_state(target, DIAL_ENDS);
    target->answer = answer;
    if (answer == DIAL_TARGET_ABSENT) /* whoever listens there next was not announced */
        target->announced_until_ns = 0;
    if (dial_target_has_route(target))
        return;
    target->failures++;
    target->due_ns = now_ns + dial_target_backoff_ns(random, last_ns, target->failures);
}

void dial_target_retry_soon(struct dial_target *target, struct random *random, uint64_t now_ns)
{
    change_state(target, ROUTE_IS_GONE);
    target->is_abandoned = false;
    target->failures = 0;
    target->last_seen_ns = now_ns;
    if (target->state == DIAL_TARGET_WAITING)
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
