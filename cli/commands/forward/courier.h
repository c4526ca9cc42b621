/* courier: posts the entries of a backlog, each until it is delivered or given up, and sends the replies.
 *
 * With a concurrency of 1 it keeps the order. An entry that it gives up becomes a gap, unless a caller gets the error.
 * A gap is never given up. But after the time for retries it is *overdue*: it is then retried beside the other entries,
 * because an endpoint may fail only on gaps. All later gaps merge with it.
 *
 * Ownership  It must not move from courier_start() to courier_stop(). */
#ifndef NATTER_CLI_COMMANDS_FORWARD_COURIER_H
#define NATTER_CLI_COMMANDS_FORWARD_COURIER_H

#include "cli/commands/forward/backlog.h"
#include "lib/base/random.h"

constexpr uint32_t COURIER_CONCURRENCY_MAX = 256; /* 1024 descriptors are a usual limit */

/* The attempts for one entry. */
struct courier_post {
    enum { COURIER_IDLE, COURIER_WAITS, COURIER_POSTS, COURIER_REPLIES } state;
    struct courier *courier;
    struct backlog_entry *entry;
    struct transfer transfer;
    struct webhook_result result; /* of the last attempt */
    uint64_t due_ns;              /* of the next one */
    uint64_t deadline_ns;
    uint64_t backoff_ms;
};

/* Set the first members, and leave the others zero. */
struct courier {
    struct backlog *backlog;
    const struct webhook_endpoint *endpoint;
    uint32_t concurrency;
    int64_t retry_ms;
    /* Is called with the backlog's position whenever that may have changed. May be nullptr. */
    void (*on_position)(void *arg, const char *event_id);
    void *arg;

    uint64_t delivered_count; /* gaps count in neither of these two */
    uint64_t given_up_count;
    uint64_t unanswered_count;
    bool has_replied;
    bool is_refused; /* the endpoint has answered 410, so nothing more is posted */

    uint64_t resume_ns; /* of the latest Retry-After */
    struct random random;
    ev_prepare turn;
    ev_timer timer;
    struct courier_post posts[1 + COURIER_CONCURRENCY_MAX]; /* the first is for an overdue gap */
};

/* From now on, it works whenever the loop runs. */
void courier_start(struct courier *c);

/* The number of entries that it has not finished, without gaps. */
uint64_t courier_count_unfinished(const struct courier *c);

/* Whether nothing is left, except perhaps an overdue gap. */
bool courier_is_done(const struct courier *c);

/* Gives up all remaining entries. Read the backlog's position before. */
void courier_stop(struct courier *c);

#endif
