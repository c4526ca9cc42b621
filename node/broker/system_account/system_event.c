#include "node/broker/system_account/system_event.h"

#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>
#include <stdlib.h>

struct bytes system_event_subject(const char *before, const char *name, const char *after,
                                  char out[SYSTEM_SUBJECT_SIZE])
{
    int len = snprintf(out, SYSTEM_SUBJECT_SIZE, "%s%s%s", before, name, after);

    return bytes_of(out, (size_t)len);
}

void system_event_make_id(struct shard *shard, char out[SYSTEM_EVENT_ID_SIZE])
{
    static const char letters[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

    for (size_t i = 0; i < SYSTEM_EVENT_ID_SIZE - 1; i++)
        out[i] = letters[random_below(&shard->random, sizeof letters - 1)];
    out[SYSTEM_EVENT_ID_SIZE - 1] = '\0';
}

bool system_event_has_subscribers(struct shard *shard, struct bytes subject)
{
    const struct plan *plan;

    delivery_flush(shard); /* plan_find() may replace the plan of the current batch */
    plan = plan_find(shard, &shard->broker->system, subject, bytes_of("", 0));
    return plan != NULL && !plan->is_empty;
}

void system_event_publish(struct shard *shard, struct bytes subject, char *text)
{
    system_event_request(shard, subject, bytes_of("", 0), text);
}

void system_event_request(struct shard *shard, struct bytes subject, struct bytes reply, char *text)
{
    struct event event = {.kind = EVENT_PUBLISH, .subject = subject, .reply = reply};

    if (text == NULL)
        return;
    event.payload = bytes_of_str(text);
    delivery_publish_own(shard, &shard->broker->system, &event);
    free(text);
}
