/* inbox: collects messages in the order in which they arrive, until the command takes them.
 *
 * Ownership  Owns the messages that wait. End its subscriptions, or close their connection, before inbox_fini().
 * Limits     <bytes_max> of memory for messages that wait. Beyond this it drops and counts them. */
#ifndef NATTER_CLI_CLIENT_INBOX_H
#define NATTER_CLI_CLIENT_INBOX_H

#include "cli/client/connection.h"

#define INBOX_BYTES_MAX (256 << 20)

struct inbox_message {
    struct inbox_message *next;
    struct nats_message parts; /* a NUL follows the subject and the reply subject */
    uint64_t arrived_ns;       /* wall-clock time */
    char texts[];
};

/* Set the first member, and leave the others zero. */
struct inbox {
    size_t bytes_max;
    struct inbox_message *first, *last;
    size_t count;
    size_t bytes;
    uint64_t dropped_count;
    bool has_warned;
};

/* Returns the sid, or 0 if memory runs out. It sets the handler of <wanted>. */
uint64_t inbox_subscribe(struct inbox *inbox, struct connection *c,
                         struct nats_subscription wanted);

/* Returns the oldest message, which the caller frees with free(), or nullptr. It does not run the loop. */
struct inbox_message *inbox_take(struct inbox *inbox);

void inbox_fini(struct inbox *inbox);

#endif
