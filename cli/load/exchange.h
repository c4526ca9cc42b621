/* exchange: requests and their replies.
 *
 * Each requester keeps a number of requests open, and sends the next one when a reply arrives. Responders of the
 * exchange send the payload back. Without them, other programs must answer; any reply will do.
 *
 * Ownership  The exchange owns its connections from exchange_open() to exchange_close().
 * Threads    The caller's. */
#ifndef NATTER_CLI_LOAD_EXCHANGE_H
#define NATTER_CLI_LOAD_EXCHANGE_H

#include <stdbool.h>
#include <stdint.h>

#include "cli/load/broker.h"
#include "cli/load/histogram.h"

#define EXCHANGE_OUTSTANDING_MAX 64
#define EXCHANGE_PROGRESS_MS 100

struct exchange; /* opaque */

struct exchange_options {
    struct load_broker broker; /* for requesters */
    struct load_broker far;    /* for responders */
    bool is_across;            /* <far> is another node */
    unsigned requesters;       /* at least 1 */
    unsigned responders;       /* 0: other programs answer */
    unsigned outstanding;      /* open requests of each requester, 1 to EXCHANGE_OUTSTANDING_MAX */
    size_t size;               /* of payloads */
    /* All responders are one queue group. NULL: each requester has its own subject and its own responder. */
    const char *subject;
    const char *inbox_prefix; /* at most 72 bytes; NULL: "_INBOX" */
    uint64_t rate;            /* requests per second of all requesters; 0: as many as possible */
    /* Called every EXCHANGE_PROGRESS_MS. Returns false to end the run. May be NULL. */
    bool (*on_progress)(const struct exchange *exchange, void *arg);
    void *progress_arg;
};

struct exchange_result {
    uint64_t replies;
    uint64_t ns;                     /* from the first request to the last reply */
    const struct histogram *latency; /* valid until the next run */
    /* The server has answered that nobody subscribes to the subject. This ends the run. */
    bool has_no_responders;
};

struct exchange *exchange_open(const struct exchange_options *options);

/* Sends <count> requests, or requests for <duration_ms> if <count> is 0. Returns when all have a reply. */
struct exchange_result exchange_run(struct exchange *exchange, uint64_t duration_ms,
                                    uint64_t count);

/* The number of replies that requester <index> has received in this run. */
uint64_t exchange_replies(const struct exchange *exchange, unsigned index);

void exchange_close(struct exchange *exchange);

#endif
