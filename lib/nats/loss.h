/* loss: the reasons why a node can lose a message.
 *
 * One table serves the log, the metrics, the monitoring pages, message traces and docs/guides/missing-messages.md.
 *
 * Threads   any. */
#ifndef NATTER_LIB_NATS_LOSS_H
#define NATTER_LIB_NATS_LOSS_H

#include "lib/base/bytes.h"

/* X(reason, name in metrics and JSON, what happened, what to do) */
#define LOSS_TABLE(X)                                                                              \
    X(LOSS_PUBLISH_DENIED, "publish_denied", "the sender may not publish to the subject",          \
      "Allow the subject in the publish permissions of the sender.")                               \
    X(LOSS_RATE_LIMIT, "rate_limit", "the sender has exceeded its rate limit",                     \
      "Publish less, or raise rate_limit of the user or the account.")                             \
    X(LOSS_MAPPING, "mapping", "a subject mapping drops it",                                       \
      "Let the weights of the mapping add up to 100.")                                             \
    X(LOSS_OUT_OF_MEMORY, "out_of_memory", "the node has run out of memory",                       \
      "Give the node more memory.")

enum loss {
    LOSS_NONE,
#define LOSS_ENUM(reason, name, text, advice) reason,
    LOSS_TABLE(LOSS_ENUM)
#undef LOSS_ENUM
        LOSS_COUNT
};

/* The columns of the table. All are "" for LOSS_NONE. */
const char *loss_name(enum loss reason);
const char *loss_text(enum loss reason);
const char *loss_advice(enum loss reason);

/* Returns the reason with this name, or LOSS_NONE. */
enum loss loss_find(struct bytes name);

#endif
