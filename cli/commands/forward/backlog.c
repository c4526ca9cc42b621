#include "cli/commands/forward/backlog.h"

#include "cli/base/report.h"
#include "cli/client/listen.h"
#include "lib/base/clock.h"
#include "lib/nats/headers.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#define READ_PREFIX "$SYS.READ."
#define NOTICE_SUBJECT "$SYS.CATCH_UP" /* a reply subject below it is an event id */

static struct {
    struct connection *connection;
    struct backlog_options options;

    /* The main thread changes these only while no subscription is open. */
    natsSubscription *sub;
    bool is_resumable;
    uint64_t reconnect_count; /* when the subscription was made */
    atomic_bool is_open;
    atomic_bool has_answer; /* a resumable subscription has received something */
    atomic_bool is_refused;

    /* Only for the main thread. */
    uint64_t reported_reconnect_count;
    uint64_t reported_dropped_count;
    char reported_denial[256];

    pthread_mutex_t lock; /* for the rest */
    pthread_cond_t has_changed;
    struct backlog_entry *first;
    struct backlog_entry **end;
    size_t bytes;
    bool has_advanced; /* the subscription has queued a history message */
    bool is_stale;
    bool is_closed;
    struct backlog_totals totals;
} backlog = {.lock = PTHREAD_MUTEX_INITIALIZER,
             .has_changed = PTHREAD_COND_INITIALIZER,
             .end = &backlog.first};

/* This count changes before libnats repeats a subscription, whereas its callbacks may come after the first messages.
 * UINT64_MAX while the connection is lost, because libnats would block. */
static uint64_t count_reconnects(natsConnection *nats)
{
    natsStatistics *stats = nullptr;
    uint64_t count = UINT64_MAX;

    if (!connection_is_lost() && natsStatistics_Create(&stats) == NATS_OK &&
        natsConnection_GetStats(nats, stats) == NATS_OK)
        natsStatistics_GetCounts(stats, nullptr, nullptr, nullptr, nullptr, &count);
    natsStatistics_Destroy(stats);
    return count;
}

/* --- receiving, on the thread of libnats and with the lock ------------------------------------ */

/* Takes over the webhook's body. */
static void add_entry(struct webhook webhook, const char *subject, const char *reply)
{
    const char *after = backlog.totals.event_id;
    size_t size =
        sizeof(struct backlog_entry) + strlen(subject) + strlen(reply) + strlen(after) + 3;
    struct backlog_entry *entry = webhook.body.has_failed ? nullptr : malloc(size);
    char *at;

    if (entry == nullptr) {
        buffer_fini(&webhook.body);
        backlog.totals.dropped_count++;
        return;
    }
    *entry = (struct backlog_entry){.webhook = webhook,
                                    .number = ++backlog.totals.entry_count,
                                    .bytes = size + webhook.body.cap};
    entry->subject = at = entry->texts;
    entry->reply = at = mempcpy(at, subject, strlen(subject) + 1);
    entry->after = at = mempcpy(at, reply, strlen(reply) + 1);
    memcpy(at, after, strlen(after) + 1);
    *backlog.end = entry;
    backlog.end = &entry->next;
    backlog.bytes += entry->bytes;
}

/* "gap" and "reset" are queued even without room, since the endpoint needs them to repair its state. */
static void receive_notice(const char *word)
{
    struct webhook webhook;

    if (strncmp(word, "refused", strlen("refused")) == 0) {
        report_error("cannot subscribe to %s: %s", backlog.options.pattern, word);
        backlog.is_refused = true;
    } else if (strcmp(word, "gap") == 0 || strcmp(word, "reset") == 0) {
        if (*word == 'g')
            report_error("gap %" PRIu64 ": messages may be missing from the history of %s",
                         ++backlog.totals.gap_count, backlog.options.pattern);
        webhook_init_notice(&webhook, word, backlog.options.pattern);
        add_entry(webhook, backlog.options.pattern, "");
    }
}

/* Whether this is a last value, which each new subscription receives again. */
static bool is_stored_value(natsMsg *msg)
{
    const char *age;

    return natsMsg_GetDataLength(msg) > 0 &&
           natsMsgHeader_Get(msg, LAST_VALUE_AGE_HEADER, &age) == NATS_OK;
}

static void receive(natsMsg *msg)
{
    const char *subject = natsMsg_GetSubject(msg);
    const char *reply = natsMsg_GetReply(msg) != nullptr ? natsMsg_GetReply(msg) : "";
    struct bytes id = bytes_of_str(reply);
    bool has_id = backlog.is_resumable && bytes_skip(&id, NOTICE_SUBJECT ".");
    bool is_notice = backlog.is_resumable && strcmp(subject, NOTICE_SUBJECT) == 0;
    bool is_history = has_id && !is_notice;
    /* A gap or last values come first. If they could crowd out the history, each new subscription would repeat them. */
    bool is_full = backlog.is_closed || (backlog.bytes >= backlog.options.bytes_max &&
                                         (!is_history || backlog.has_advanced));
    struct webhook webhook;

    backlog.is_stale |= is_full && is_history;
    if (backlog.is_stale && (has_id || is_notice || is_stored_value(msg))) {
        backlog.totals.is_behind |= is_history;
        return;
    }
    if (is_notice) {
        receive_notice(natsMsg_GetDataLength(msg) > 0 ? natsMsg_GetData(msg) : "");
    } else if (is_full) {
        backlog.totals.dropped_count++;
    } else {
        webhook_init_message(&webhook, msg, has_id ? id.data : nullptr);
        add_entry(webhook, subject, has_id ? "" : reply);
        backlog.has_advanced |= is_history;
    }
    if (has_id)
        snprintf(backlog.totals.event_id, BACKLOG_ID_SIZE, "%s", id.data);
}

static void on_message(natsConnection *nats, natsSubscription *, natsMsg *msg, void *)
{
    bool is_stale = backlog.is_resumable && count_reconnects(nats) != backlog.reconnect_count;

    pthread_mutex_lock(&backlog.lock);
    backlog.is_stale |= is_stale;
    receive(msg);
    pthread_mutex_unlock(&backlog.lock);
    pthread_cond_signal(&backlog.has_changed);
    backlog.has_answer = true;
    natsMsg_Destroy(msg);
}

static void on_complete(void *)
{
    backlog.is_open = false;
}

/* --- subscribing ------------------------------------------------------------------------------ */

/* Waits until <flag> has the <value>. Returns false if that takes too long, or the connection is lost. */
static bool await_flag(const atomic_bool *flag, bool value)
{
    uint64_t deadline_ns = clock_now_ns() + LISTEN_DRAIN_MS * CLOCK_NS_PER_MS;

    while (*flag != value && !connection_is_lost() && clock_now_ns() < deadline_ns)
        nats_Sleep(1);
    return *flag == value;
}

/* Returns true once the subscription has ended, and all its messages have been received. */
static bool end_subscription(void)
{
    /* With a time limit, libnats would discard messages when it expires. */
    if (backlog.is_open && !connection_is_lost())
        natsSubscription_DrainTimeout(backlog.sub, 0);
    return await_flag(&backlog.is_open, false);
}

/* A nats-server would accept a resumable subscription, and never send anything. A node refuses an invalid one. */
static natsStatus ask_if_resumable(struct connection *c, bool *is_resumable)
{
    natsSubscription *probe = nullptr;
    natsMsg *refusal = nullptr;
    natsStatus s = natsConnection_SubscribeSync(&probe, c->nats, READ_PREFIX "PROBE");

    if (s == NATS_OK)
        s = natsConnection_FlushTimeout(c->nats, CONNECTION_TIMEOUT_MS);
    *is_resumable = s == NATS_OK && natsSubscription_NextMsg(&refusal, probe, 0) == NATS_OK;
    natsMsg_Destroy(refusal);
    natsSubscription_Destroy(probe);
    return s;
}

/* Replaces the subscription, if there is one. Without a connection, it leaves that for a later call. */
static natsStatus subscribe(void)
{
    const struct backlog_options *o = &backlog.options;
    struct connection *c = backlog.connection;
    uint64_t reconnect_count = count_reconnects(c->nats);
    bool is_resumable = false;
    natsStatus s = o->queue == nullptr ? ask_if_resumable(c, &is_resumable) : NATS_OK;
    struct buffer text;
    char *subject;

    if (s != NATS_OK || !end_subscription())
        return s != NATS_OK ? s : NATS_TIMEOUT;
    connection_unsubscribe(c, backlog.sub);
    backlog.sub = nullptr;

    buffer_init(&text, SIZE_MAX);
    if (is_resumable && *backlog.totals.event_id != '\0')
        buffer_printf(&text, READ_PREFIX "AFTER.%s.", backlog.totals.event_id);
    else if (is_resumable)
        buffer_put_str(&text, READ_PREFIX "LAST.0.");
    buffer_put_str(&text, o->pattern);
    subject = buffer_finish(&text);
    if (subject == nullptr)
        return NATS_NO_MEMORY;

    backlog.is_resumable = is_resumable;
    backlog.reconnect_count = reconnect_count;
    backlog.is_stale = false;
    backlog.has_advanced = false;
    backlog.totals.is_behind &= !is_resumable;
    s = o->queue != nullptr
            ? natsConnection_QueueSubscribe(&backlog.sub, c->nats, subject, o->queue, on_message,
                                            nullptr)
            : natsConnection_Subscribe(&backlog.sub, c->nats, subject, on_message, nullptr);
    free(subject);
    backlog.is_open = s == NATS_OK;
    if (s == NATS_OK)
        s = natsSubscription_SetPendingLimits(backlog.sub, -1, -1); /* the backlog has a limit */
    if (s == NATS_OK)
        s = natsSubscription_SetOnCompleteCB(backlog.sub, on_complete, nullptr);
    return s == NATS_OK ? natsConnection_FlushTimeout(c->nats, CONNECTION_TIMEOUT_MS) : s;
}

/* Reports a new permissions violation. Returns false if the subscription was denied, and not just a reply. */
static bool check_permissions(void)
{
    const char *text = "";

    if (natsConnection_GetLastError(backlog.connection->nats, &text) != NATS_NOT_PERMITTED ||
        strstr(text, "\"" READ_PREFIX) != nullptr || strcmp(text, backlog.reported_denial) == 0)
        return !backlog.is_refused;
    snprintf(backlog.reported_denial, sizeof backlog.reported_denial, "%s", text);
    connection_was_denied(backlog.connection);
    return strstr(text, "for Subscription") == nullptr;
}

bool backlog_open(struct connection *c, const struct backlog_options *options)
{
    natsStatus s;

    backlog.connection = c;
    backlog.options = *options;
    snprintf(backlog.totals.event_id, BACKLOG_ID_SIZE, "%s",
             options->after != nullptr ? options->after : "");
    s = subscribe();
    if (s != NATS_OK) {
        connection_failed(c, s, "subscribe");
        return false;
    }
    if (options->after != nullptr && !backlog.is_resumable)
        return report_error("--after needs a natter node, but this server has no history");
    if (backlog.is_resumable)
        await_flag(&backlog.has_answer, true);
    return check_permissions();
}

static void report_dropped(uint64_t total)
{
    uint64_t count = total - backlog.reported_dropped_count;

    if (count > 0) {
        report_error("dropped %" PRIu64 " message%s, %" PRIu64
                     " in total: the backlog is full; raise --concurrency or --max-pending",
                     count, REPORT_PLURAL(count), total);
    }
    backlog.reported_dropped_count = total;
}

bool backlog_maintain(void)
{
    uint64_t reconnect_count = count_reconnects(backlog.connection->nats);
    bool has_reconnected = reconnect_count != backlog.reported_reconnect_count;
    uint64_t dropped_count;
    bool can_resume;
    bool has_id;

    pthread_mutex_lock(&backlog.lock);
    dropped_count = backlog.totals.dropped_count;
    has_id = *backlog.totals.event_id != '\0';
    can_resume = backlog.is_stale && backlog.first == nullptr;
    pthread_mutex_unlock(&backlog.lock);
    report_dropped(dropped_count);
    if (connection_has_ended()) {
        connection_failed(backlog.connection, NATS_CONNECTION_CLOSED, "continue listening");
        return false;
    }
    if (reconnect_count == UINT64_MAX)
        return true;
    if (has_reconnected || can_resume || !backlog.is_open) {
        /* libnats has restored the subscription of a queue group as it should be. */
        if (backlog.options.queue == nullptr && subscribe() != NATS_OK)
            return true; /* the next call tries again */
        backlog.reported_reconnect_count = reconnect_count;
        report_error(
            "interruption %" PRIu64 ": subscribed again after %s; messages %smay have been missed",
            ++backlog.totals.interruption_count, has_reconnected ? "a reconnect" : "a full backlog",
            backlog.is_resumable && has_id ? "that are not in a history " : "");
    }
    return connection_is_lost() || check_permissions();
}

struct backlog_totals backlog_close(void)
{
    struct backlog_totals totals;

    if (!end_subscription() ||
        count_reconnects(backlog.connection->nats) != backlog.reported_reconnect_count) {
        report_error("interruption %" PRIu64
                     ": the server was unreachable; messages may have been missed",
                     ++backlog.totals.interruption_count);
    }
    if (backlog.sub != nullptr)
        connection_keep(backlog.connection, backlog.sub);
    pthread_mutex_lock(&backlog.lock);
    backlog.is_closed = true;
    totals = backlog.totals;
    pthread_mutex_unlock(&backlog.lock);
    pthread_cond_broadcast(&backlog.has_changed);
    report_dropped(totals.dropped_count);
    return totals;
}

bool backlog_confirm_replies(void)
{
    if (connection_is_lost() ||
        natsConnection_FlushTimeout(backlog.connection->nats, CONNECTION_TIMEOUT_MS) != NATS_OK)
        return report_error("the server may not have received the last replies");
    check_permissions();
    return *backlog.reported_denial == '\0';
}

struct backlog_entry *backlog_take(void)
{
    struct backlog_entry *entry;

    pthread_mutex_lock(&backlog.lock);
    while (backlog.first == nullptr && !backlog.is_closed)
        pthread_cond_wait(&backlog.has_changed, &backlog.lock);
    entry = backlog.first;
    if (entry != nullptr) {
        backlog.first = entry->next;
        backlog.bytes -= entry->bytes;
        if (backlog.first == nullptr)
            backlog.end = &backlog.first;
    }
    pthread_mutex_unlock(&backlog.lock);
    return entry;
}

void backlog_entry_free(struct backlog_entry *entry)
{
    buffer_fini(&entry->webhook.body);
    free(entry);
}
