#include "cli/commands/forward/courier.h"

#include "cli/base/report.h"
#include "cli/client/outgoing.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"

#include <inttypes.h>

#define JOB_REPLY_PREFIX "$JOB." /* a work queue gives it to a job that nobody waits for */

constexpr uint64_t BACKOFF_FIRST_MS = 250;
constexpr uint64_t BACKOFF_MAX_MS = 10'000;

static bool has_caller(const struct backlog_entry *entry)
{
    return *entry->reply != '\0' &&
           strncmp(entry->reply, JOB_REPLY_PREFIX, strlen(JOB_REPLY_PREFIX)) != 0;
}

static void begin_post(struct courier_post *p, struct backlog_entry *entry)
{
    struct courier *c = p->courier;

    transfer_fini(&p->transfer);
    *p = (struct courier_post){.state = COURIER_WAITS,
                               .courier = c,
                               .entry = entry,
                               .deadline_ns = max_of(clock_now_ns(), c->resume_ns) +
                                              (uint64_t)c->retry_ms * CLOCK_NS_PER_MS};
}

static void end_post(struct courier_post *p)
{
    transfer_fini(&p->transfer);
    if (p->entry != nullptr)
        backlog_remove(p->courier->backlog, p->entry);
    p->entry = nullptr;
    p->state = COURIER_IDLE;
}

/* --- gaps ------------------------------------------------------------------------------------- */

/* The gap keeps the entry's place in the backlog, so the position does not pass a loss that the endpoint has not heard
 * of. It has a new id, because the endpoint may have processed an earlier gap without answering. */
static void post_gap(struct courier_post *p, struct backlog_entry *entry)
{
    webhook_fini(&entry->webhook);
    webhook_init_notice(&entry->webhook, "gap", p->courier->backlog->options.pattern);
    entry->reply = "";
    begin_post(p, entry);
}

static void add_to_overdue_gap(struct courier_post *p)
{
    struct courier_post *overdue = &p->courier->posts[0];
    struct backlog_entry *kept = p->entry;
    uint64_t due_ns = overdue->entry != nullptr ? overdue->due_ns : p->due_ns;
    uint64_t backoff_ms = max_of(overdue->backoff_ms, p->backoff_ms);

    p->entry = overdue->entry;
    if (p->entry != nullptr && p->entry->number < kept->number) {
        p->entry = kept;
        kept = overdue->entry;
    }
    post_gap(overdue, kept);
    overdue->due_ns = due_ns;
    overdue->backoff_ms = backoff_ms;
    overdue->deadline_ns = LOOP_NEVER;
    end_post(p);
}

/* --- finishing an entry ----------------------------------------------------------------------- */

/* Replies with the response's body. A failure also has the headers that microservices use. */
static void send_reply(struct courier_post *p)
{
    const struct webhook_result *result = &p->result;
    const struct buffer *response = &p->transfer.body;
    struct courier *c = p->courier;
    char error[sizeof result->error + 32];
    char code[64];
    struct args_list headers = {.items = {error, code}};
    struct outgoing reply = {
        .subject = p->entry->reply, .headers = &headers, .payload = buffer_bytes(response)};
    enum connection_result sent;

    if (result->outcome != WEBHOOK_DELIVERED) {
        snprintf(error, sizeof error, "Nats-Service-Error: %s", result->error);
        snprintf(code, sizeof code, "Nats-Service-Error-Code: %ld",
                 result->http_status >= 400 ? result->http_status : 502);
        headers.count = 2;
        if (result->http_status < 400 || response->has_failed ||
            response->len + sizeof error + sizeof code > response->max)
            reply.payload.len = 0;
    }
    sent = outgoing_publish(c->backlog->connection, &reply, (struct bytes){});
    if (sent == CONNECTION_OK)
        c->has_replied = true;
    else
        report_error("cannot reply to %s, %" PRIu64 " in total: %s", p->entry->webhook.id,
                     ++c->unanswered_count, connection_explain(c->backlog->connection, sent));
}

/* Counts the last result. A reply may then have to wait for the connection. */
static void conclude(struct courier_post *p)
{
    const struct backlog_entry *entry = p->entry;
    struct courier *c = p->courier;

    if (p->result.outcome == WEBHOOK_DELIVERED) {
        c->delivered_count += !entry->webhook.is_gap;
    } else if (entry->webhook.is_gap) {
        report_error("the endpoint has not accepted the gap %s: %s", entry->webhook.id,
                     p->result.error);
    } else {
        report_error("gave up %s on %.200s, %" PRIu64 " in total: %s", entry->webhook.id,
                     entry->subject, ++c->given_up_count, p->result.error);
    }
    p->state = COURIER_REPLIES;
    p->deadline_ns = loop_after(c->retry_ms);
}

static void finish(struct courier_post *p)
{
    if (*p->entry->reply != '\0')
        send_reply(p);
    if (p->result.outcome == WEBHOOK_DELIVERED || p->entry->webhook.is_gap || has_caller(p->entry))
        end_post(p);
    else if (p->courier->posts[0].entry != nullptr)
        add_to_overdue_gap(p);
    else
        post_gap(p, p->entry);
}

static void run_out_of_time(struct courier_post *p)
{
    if (p->entry->webhook.is_gap)
        add_to_overdue_gap(p);
    else
        conclude(p);
}

/* --- attempts --------------------------------------------------------------------------------- */

static void on_response(struct transfer *t)
{
    struct courier_post *p = t->arg;
    struct courier *c = p->courier;

    p->result = webhook_read_result(t, has_caller(p->entry));
    p->state = COURIER_WAITS;
    if (p->result.outcome != WEBHOOK_DELIVERED && t->retry_after_ms > 0)
        c->resume_ns = max_of(c->resume_ns, loop_after(t->retry_after_ms));
    if (p->result.outcome == WEBHOOK_GONE) {
        if (!c->is_refused)
            report_error("stopping, because the endpoint has answered 410 Gone: it wants no more "
                         "webhooks");
        c->is_refused = true;
    } else if (p->result.outcome != WEBHOOK_TRY_AGAIN) {
        conclude(p);
    } else if (clock_now_ns() >= p->deadline_ns) {
        run_out_of_time(p);
    } else {
        if (p->backoff_ms == 0)
            report_notice("retrying %s: %s", p->entry->webhook.id, p->result.error);
        p->backoff_ms = min_of(max_of(2 * p->backoff_ms, BACKOFF_FIRST_MS), BACKOFF_MAX_MS);
        p->due_ns = min_of(
            loop_after((int64_t)(p->backoff_ms - random_next(&c->random) % (p->backoff_ms / 2))),
            p->deadline_ns);
    }
}

static void start_attempt(struct courier_post *p)
{
    const struct courier *c = p->courier;
    int64_t reply_bytes_max = c->backlog->connection->client.info.max_payload;

    transfer_fini(&p->transfer);
    p->transfer =
        (struct transfer){.on_done = on_response,
                          .arg = p,
                          .body.max = *p->entry->reply != '\0' ? (size_t)reply_bytes_max : 0};
    p->state = COURIER_POSTS;
    webhook_post(c->endpoint, &p->entry->webhook, &p->transfer);
}

/* Does all that is due, and returns when to call it again. */
static uint64_t advance_post(struct courier_post *p, uint64_t now_ns)
{
    struct courier *c = p->courier;

    for (;;) {
        uint64_t due_ns = max_of(p->due_ns, c->resume_ns);

        if (p->state == COURIER_REPLIES) {
            if (*p->entry->reply != '\0' && connection_is_lost(c->backlog->connection) &&
                now_ns < p->deadline_ns)
                return p->deadline_ns;
            finish(p);
        } else if (p->state == COURIER_POSTS || c->is_refused) {
            return LOOP_NEVER;
        } else if (p->state == COURIER_IDLE) {
            if (p == c->posts || c->backlog->waiting == nullptr)
                return LOOP_NEVER;
            if (now_ns < c->resume_ns)
                return c->resume_ns;
            begin_post(p, backlog_take(c->backlog));
        } else if (now_ns >= due_ns) {
            start_attempt(p);
        } else if (now_ns >= p->deadline_ns) {
            run_out_of_time(p); /* Retry-After allows no last attempt */
        } else {
            return min_of(due_ns, p->deadline_ns);
        }
    }
}

static void on_loop_turn(struct ev_loop *, ev_prepare *turn, int)
{
    struct courier *c = turn->data;
    uint64_t now_ns = clock_now_ns();
    uint64_t next_ns = LOOP_NEVER;

    for (size_t i = c->concurrency + 1; i-- > 0;) /* the others may add to the overdue gap */
        next_ns = min_of(next_ns, advance_post(&c->posts[i], now_ns));
    if (next_ns != LOOP_NEVER)
        loop_set_timer(&c->timer, next_ns);
    if (c->on_position != nullptr)
        c->on_position(c->arg, backlog_position(c->backlog));
}

void courier_start(struct courier *c)
{
    for (size_t i = 0; i <= c->concurrency; i++)
        c->posts[i].courier = c;
    random_init(&c->random, clock_wall_ns());
    ev_init(&c->timer, loop_wake);
    ev_prepare_init(&c->turn, on_loop_turn);
    c->turn.data = c;
    ev_prepare_start(loop_get(), &c->turn);
}

uint64_t courier_count_unfinished(const struct courier *c)
{
    uint64_t count = 0;

    for (const struct backlog_entry *entry = c->backlog->oldest; entry != nullptr;
         entry = entry->newer)
        count += !entry->webhook.is_gap;
    return count;
}

bool courier_is_done(const struct courier *c)
{
    return c->backlog->oldest == c->posts[0].entry && c->backlog->newest == c->posts[0].entry;
}

static void abandon(struct courier_post *p)
{
    if (p->state != COURIER_REPLIES) {
        p->result =
            (struct webhook_result){WEBHOOK_TRY_AGAIN, .error = "the forwarder is stopping"};
        conclude(p);
    }
    if (*p->entry->reply != '\0')
        send_reply(p);
    end_post(p);
}

void courier_stop(struct courier *c)
{
    ev_prepare_stop(loop_get(), &c->turn);
    ev_timer_stop(loop_get(), &c->timer);
    for (size_t i = 0; i <= c->concurrency; i++) {
        if (c->posts[i].entry != nullptr)
            abandon(&c->posts[i]);
    }
    while (c->backlog->waiting != nullptr) {
        begin_post(c->posts, backlog_take(c->backlog));
        abandon(c->posts);
    }
}
