#include "lib/nats/loss.h"

static const struct {
    const char *name;
    const char *text;
    const char *advice;
} reasons[LOSS_COUNT] = {{"", "", ""},
#define LOSS_ROW(reason, name, text, advice) {name, text, advice},
                         LOSS_TABLE(LOSS_ROW)
#undef LOSS_ROW
};

const char *loss_name(enum loss reason)
{
    return reasons[reason].name;
}

const char *loss_text(enum loss reason)
{
    return reasons[reason].text;
}

const char *loss_advice(enum loss reason)
{
    return reasons[reason].advice;
}

bool loss_is_routine(enum loss reason)
{
    return reason == LOSS_PUBLISH_DENIED || reason == LOSS_RATE_LIMIT || reason == LOSS_MAPPING ||
           reason == LOSS_CONNECTION_CLOSED || reason == LOSS_LATE_RESPONSE ||
           reason == LOSS_ROUTE_DENIED || reason == LOSS_JETSTREAM_DOMAIN ||
           reason == LOSS_REPLACED || reason == LOSS_DROPPED_OLDEST || reason == LOSS_STORE_FULL;
}

enum loss loss_find(struct bytes name)
{
    for (enum loss reason = LOSS_NONE + 1; reason < LOSS_COUNT; reason++) {
        if (bytes_equal_str(name, reasons[reason].name))
            return reason;
    }
    return LOSS_NONE;
}
