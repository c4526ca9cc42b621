/* listen: subscribes, and passes each message to a handler, in the order of arrival.
 *
 * It stops after --count messages, after --timeout or --wait, after Ctrl-C or SIGTERM, when the
 * server cancels a subscription, or when the handler fails. After a timeout, a signal or a
 * cancellation it drains first: it unsubscribes, then handles every message that the server had
 * already sent, however long that takes. A second signal ends the program at once. */
#ifndef NATTER_CLI_CLIENT_LISTEN_H
#define NATTER_CLI_CLIENT_LISTEN_H

#include "cli/client/inbox.h"

#include <stdint.h>

/* How long to wait for the server while draining. */
#define LISTEN_DRAIN_MS 3000

/* Handles a message, which the listener frees afterwards. <number> counts from 1.
 * Returns false to stop after an error, which the handler has reported. */
typedef bool listen_fn(const struct inbox_message *message, uint64_t number, void *arg);

struct listen_options {
    const struct args_list *subjects;
    const char *queue;  /* NULL: no queue group */
    uint32_t count;     /* messages after which to stop; 0: no limit */
    int64_t timeout_ms; /* 0: no limit */
    int64_t silence_ms; /* so long without a message counts as a timeout; 0: no limit */
    /* Returns false for messages that are ignored, and not counted. NULL: there are none. */
    bool (*accepts)(const struct nats_message *message, const void *arg);
};

/* Unsubscribes the running listener on <c> at once, for a handler that has noticed a signal. */
void listen_take_no_more(struct connection *c);

/* Reports dropped messages and returns the exit status for them. */
enum command_status listen_report_lost(uint64_t count);

/* Reports "listening on SUBJECT, SUBJECT" when the server has confirmed the subscription, and at the
 * end how much was received. Returns the exit status: COMMAND_DONE after <count> messages or, if
 * there is no limit, after the timeout or a signal. */
enum command_status listen_run(struct connection *c, const struct listen_options *options,
                               listen_fn *handle, void *arg);

#endif
