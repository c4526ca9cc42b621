/* inbox: collects the messages of several subscriptions, in the order in which they arrive.
 *
 * libnats can wait for messages of one subscription only. So it passes them to the inbox, on one
 * thread for all subscriptions, and the command takes them from there.
 *
 * Ownership  The connection owns the subscriptions. The caller of inbox_take() owns the message.
 * Threads    The main thread calls these functions. One inbox in a process: libnats may still add
 *            messages after the command has ended its subscriptions.
 * Limits     INBOX_BYTES_MAX of memory for messages that wait. Beyond this it drops and counts them. */
#ifndef NATTER_CLI_CLIENT_INBOX_H
#define NATTER_CLI_CLIENT_INBOX_H

#include "cli/client/connection.h"

#include <stdint.h>

#define INBOX_BYTES_MAX (256 << 20)

/* Subscribes. <queue> may be NULL. <count_max>: the server ends the subscription after so many
 * messages; 0: never. */
natsStatus inbox_subscribe(struct connection *c, const char *subject, const char *queue,
                           uint32_t count_max);

/* Subscribes for a short time. The caller ends <*sub> with connection_unsubscribe(), also after an error. Its messages
 * may still be taken after that. */
natsStatus inbox_subscribe_briefly(struct connection *c, const char *subject,
                                   natsSubscription **sub);

struct inbox_message {
    natsMsg *msg;
    uint64_t arrived_ns; /* wall-clock time */
};

/* Returns the next message, which the caller destroys. Its <msg> is NULL if none has arrived
 * within <wait_ms>, or if a subscription has ended. */
struct inbox_message inbox_take(int64_t wait_ms);

size_t inbox_waiting_count(void);
uint64_t inbox_dropped_count(void);

/* Unsubscribes from everything. Messages that the server has already sent still arrive. Returns
 * false if that is not possible. May be called again. */
bool inbox_drain(struct connection *c);

/* True if all subscriptions have ended and all messages have been taken. */
bool inbox_is_drained(void);

/* Frees waiting messages, and those that still arrive. */
void inbox_close(void);

#endif
