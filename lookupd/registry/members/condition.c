#include "lookupd/registry/members/condition.h"

#include <stdio.h>

static uint64_t first_expiry(const json_t *varz)
{
    const json_t *const ports[] = {varz, json_object_get(varz, "cluster"),
                                   json_object_get(varz, "websocket"),
                                   json_object_get(varz, "redis"), json_object_get(varz, "mqtt")};
    uint64_t first = 0;

    for (size_t i = 0; i < sizeof ports / sizeof ports[0]; i++) {
        uint64_t expires_s = json_read_time_ns(ports[i], "tls_cert_not_after") / 1000000000;

        if (expires_s != 0 && (first == 0 || expires_s < first))
            first = expires_s;
    }
    return first;
}

static void note(uint64_t *since_ns, bool is_so, uint64_t now_ns)
{
    if (!is_so)
        *since_ns = 0;
    else if (*since_ns == 0)
        *since_ns = now_ns;
}

static uint64_t count_hubs_down(const json_t *varz)
{
    const json_t *remotes = json_object_get(json_object_get(varz, "leaf"), "remotes");
    uint64_t count = 0;

    for (size_t i = 0; i < json_array_size(remotes); i++)
        count += json_is_false(json_object_get(json_array_get(remotes, i), "connected"));
    return count;
}

/* Slow consumers are a problem of their own. */
static void read_losses(struct condition *condition, const json_t *counts, uint64_t now_wall_ns)
{
    uint64_t most = 0;

    if (now_wall_ns - condition->losses_read_ns < 59 * CLOCK_NS_PER_SEC)
        return;
    for (enum loss reason = LOSS_NONE + 1; reason < LOSS_COUNT; reason++) {
        uint64_t count = json_read_number(counts, loss_name(reason));

        if (count > condition->lost_counts[reason] + most && !loss_is_routine(reason) &&
            reason != LOSS_SLOW_CONSUMER) {
            most = count - condition->lost_counts[reason];
            condition->loss = reason;
        }
        condition->lost_counts[reason] = count;
    }
    note(&condition->losing_since_ns, condition->losses_read_ns != 0 && most > 0, now_wall_ns);
    condition->losses_read_ns = now_wall_ns;
}

static void read_problems(struct condition *condition, json_t *texts, uint64_t now_wall_ns)
{
    struct reported_problem found[CONDITION_PROBLEMS_MAX] = {0};
    void *at = json_object_iter(texts);

    for (size_t i = 0; i < CONDITION_PROBLEMS_MAX && at != NULL;
         i++, at = json_object_iter_next(texts, at)) {
        snprintf(found[i].kind, sizeof found[i].kind, "%s", json_object_iter_key(at));
        snprintf(found[i].text, sizeof found[i].text, "%s",
                 json_read_text(texts, json_object_iter_key(at)));
        found[i].since_ns = now_wall_ns;
        for (size_t k = 0; k < CONDITION_PROBLEMS_MAX; k++) {
            if (strcmp(condition->problems[k].kind, found[i].kind) == 0)
                found[i].since_ns = condition->problems[k].since_ns;
        }
    }
    memcpy(condition->problems, found, sizeof found);
}

void condition_read(struct condition *condition, const json_t *varz, uint64_t now_wall_ns)
{
    const json_t *own = json_object_get(varz, "natter");
    json_t *problems = json_object_get(own, "problems");
    const json_t *lost_on_stop = json_object_get(own, "lost_on_stop");
    uint64_t limit = json_read_number(own, "memory_limit");
    uint64_t used = json_read_number(own, "memory_used");

    if (json_is_object(varz)) {
        condition->cert_expires_s = first_expiry(varz);
        condition->requires_tls = json_is_true(json_object_get(varz, "tls_required"));
        condition->max_connections = json_read_number(varz, "max_connections");
        condition->unreachable = json_read_number(own, "members_unreachable");
        condition->lost_on_stop = json_read_number(lost_on_stop, "work_queues") +
                                  json_read_number(lost_on_stop, "values");
        condition->memory_percent = limit == 0 ? 0 : (unsigned)((double)used / (double)limit * 100);
        condition->is_memory_full = json_is_true(json_object_get(own, "memory_full"));
        condition->is_full =
            condition->is_memory_full || json_object_get(problems, "open_files") != NULL;
        note(&condition->reload_refused_since_ns,
             json_is_true(json_object_get(own, "reload_refused")), now_wall_ns);
        note(&condition->memory_pressure_since_ns,
             condition->is_memory_full || condition->memory_percent >= CONDITION_MEMORY_PERCENT,
             now_wall_ns);
        note(&condition->no_route_since_ns, condition->unreachable > 0, now_wall_ns);
        condition->hubs_down = count_hubs_down(varz);
        note(&condition->no_hub_since_ns, condition->hubs_down > 0, now_wall_ns);
        read_problems(condition, problems, now_wall_ns);
        read_losses(condition, json_object_get(own, "lost_msgs"), now_wall_ns);
    }
}
