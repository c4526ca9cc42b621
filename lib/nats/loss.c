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

enum loss loss_find(struct bytes name)
{
    for (enum loss reason = LOSS_NONE + 1; reason < LOSS_COUNT; reason++) {
        if (bytes_equal_str(name, reasons[reason].name))
            return reason;
    }
    return LOSS_NONE;
}
