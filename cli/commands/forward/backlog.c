#include "cli/commands/forward/backlog.h"

#include "cli/base/report.h"
#include "cli/client/listen.h"
#include "lib/base/text.h"
#include "lib/nats/headers.h"

#include <inttypes.h>
#include <stdlib.h>

#define READ_PREFIX "$SYS.READ."
#define NOTICE_SUBJECT "$SYS.CATCH_UP" /* a reply subject below it is an event id */

constexpr size_t MALLOC_BYTES = 32; /* its overhead for the blocks of an entry */

/* --- entries ---------------------------------------------------------------------------------- */

static bool is_full(const struct backlog *b)
{
    return b->bytes - b->value_bytes >= b->options.bytes_max;
}

/* Takes over the webhook. Returns false if memory runs out. */
static bool add_entry(struct backlog *b, struct webhook webhook, struct bytes subject,
                      struct bytes reply)
{
    const struct nats_message texts = {subject, reply, .payload = bytes_of_str(b->event_id)};
    size_t size = sizeof(struct backlog_entry) + nats_message_size(&texts);
    struct backlog_entry *entry = webhook.text.has_failed ? nullptr : malloc(size);
    struct nats_message copy;

    if (entry == nullptr) {
        webhook_fini(&webhook);
        return false;
    }
    *entry = (struct backlog_entry){.older = b->newest,
                                    .webhook = webhook,
                                    .number = ++b->entry_count,
                                    .bytes = size + webhook.text.cap + MALLOC_BYTES};
    copy = nats_message_copy(&texts, entry->texts);
    entry->subject = copy.subject.data;
    entry->reply = copy.reply.data;
    entry->after = copy.payload.data;
    *(b->newest != nullptr ? &b->newest->newer : &b->oldest) = entry;
    b->newest = entry;
    if (b->waiting == nullptr)
        b->waiting = entry;
    b->bytes += entry->bytes;
    b->waiting_gap_count += webhook.is_gap;
    return true;
}

/* "gap" and "reset" are queued even without room, since the endpoint needs them to repair its state. */
static void add_notice(struct backlog *b, const char *type)
{
    struct webhook webhook;

    webhook_init_notice(&webhook, type, b->options.pattern);
    b->dropped_count += !add_entry(b, webhook, bytes_of_str(b->options.pattern), (struct bytes){});
}

/* Any gap that is posted after a loss covers it. */
static void note_loss(struct backlog *b)
{
    if (b->waiting_gap_count == 0)
        add_notice(b, "gap");
}

struct backlog_entry *backlog_take(struct backlog *b)
{
    struct backlog_entry *entry = b->waiting;

    if (entry == nullptr)
        return nullptr;
    b->waiting = entry->newer;
    b->bytes -= entry->bytes;
    b->value_bytes -= entry->is_value ? entry->bytes : 0;
    b->waiting_gap_count -= entry->webhook.is_gap;
    return entry;
}

void backlog_remove(struct backlog *b, struct backlog_entry *entry)
{
    *(entry->older != nullptr ? &entry->older->newer : &b->oldest) = entry->newer;
    *(entry->newer != nullptr ? &entry->newer->older : &b->newest) = entry->older;
    webhook_fini(&entry->webhook);
    free(entry);
}

/* --- receiving -------------------------------------------------------------------------------- */

static void receive_notice(struct backlog *b, struct bytes word)
{
    if (bytes_start_with(word, bytes_of_str("refused"))) {
        report_error("cannot subscribe to %s: %.*s", b->options.pattern, BYTES_ARG(word));
        b->is_refused = true;
    } else if (bytes_equal_str(word, "gap")) {
        report_error("gap %" PRIu64 ": messages may be missing from the history of %s",
                     ++b->gap_count, b->options.pattern);
        add_notice(b, "gap");
    } else if (bytes_equal_str(word, "reset")) {
        add_notice(b, "reset");
    } else if (bytes_equal_str(word, "live")) {
        b->is_replaying = false;
    }
}

static bool add_message(struct backlog *b, const struct nats_message *message, struct bytes id)
{
    struct webhook webhook;

    webhook_init_message(&webhook, message, id);
    return add_entry(b, webhook, message->subject, id.len > 0 ? (struct bytes){} : message->reply);
}

static void receive(void *arg, const struct nats_message *message)
{
    struct backlog *b = arg;
    struct bytes id = message->reply;
    bool has_id = b->is_resumable && bytes_skip(&id, NOTICE_SUBJECT ".");
    bool is_notice = b->is_resumable && bytes_equal_str(message->subject, NOTICE_SUBJECT);
    bool is_history = has_id && !is_notice;
    /* Each new subscription receives the last values again. */
    bool is_value =
        !has_id && b->is_replaying &&
        headers_value(message->headers, bytes_of_str("\n" LAST_VALUE_AGE_HEADER ":")).len > 0;
    /* Notices come first. If they could crowd out the history, each new subscription would repeat them. */
    bool has_room = !is_full(b) || (is_history && !b->has_advanced) || is_value;

    b->has_answer = true;
    b->has_plain |= !is_notice && !is_value && message->reply.len == 0;
    b->is_stale |= !has_room && is_history;
    if (b->is_stale && (has_id || is_notice || is_value)) {
        b->is_behind |= is_history;
        return;
    }
    /* Without a position, nothing says what an earlier forwarder has posted of this history. */
    if (has_id && *b->event_id == '\0')
        add_notice(b, "gap");
    if (is_notice) {
        receive_notice(b, message->payload);
    } else if (has_room && add_message(b, message, has_id ? id : (struct bytes){})) {
        b->has_advanced |= is_history;
        b->newest->is_value = is_value;
        b->value_bytes += is_value ? b->newest->bytes : 0;
    } else {
        b->dropped_count++;
        note_loss(b);
    }
    if (has_id)
        text_copy(id, b->event_id, sizeof b->event_id);
}

/* A nats-server may deny the probe, which is no error. */
static void on_denial(void *arg, const char *text)
{
    struct backlog *b = arg;
    uint64_t digest = bytes_digest(bytes_of_str(text), 0);

    if (strstr(text, "\"" READ_PREFIX) != nullptr || digest == b->reported_denial)
        return;
    b->reported_denial = digest;
    report_error("the server refused: %s", text);
    if (nats_client_denies_subscription(text))
        b->is_refused = true;
    else
        b->has_denied_reply = true;
}

/* --- subscribing ------------------------------------------------------------------------------ */

/* Ends the subscription. Returns whether all its messages have been received. */
static bool end_subscription(struct backlog *b)
{
    struct connection *c = b->connection;
    enum connection_result result;

    nats_client_drain(&c->client, b->sid);
    result = connection_flush(c, LISTEN_DRAIN_MS);
    nats_client_unsubscribe(&c->client, b->sid);
    return result == CONNECTION_OK;
}

static void note_refused_probe(void *is_resumable, const struct nats_message *)
{
    *(bool *)is_resumable = true;
}

/* A nats-server would accept a resumable subscription, and never send anything. A node refuses an invalid one. */
static enum connection_result ask_if_resumable(struct backlog *b)
{
    struct connection *c = b->connection;
    enum connection_result result;
    uint64_t sid = nats_client_subscribe(
        &c->client, &(struct nats_subscription){READ_PREFIX "PROBE", .handle = note_refused_probe,
                                                .arg = &b->is_resumable});

    b->is_resumable = false;
    result = sid != 0 ? connection_flush(c, CONNECTION_TIMEOUT_MS) : CONNECTION_NO_MEMORY;
    nats_client_unsubscribe(&c->client, sid);
    return result;
}

/* Only the subscription of a queue group is restored by a reconnect. */
static enum connection_result subscribe(struct backlog *b)
{
    const struct backlog_options *o = &b->options;
    enum connection_result result = o->queue == nullptr ? ask_if_resumable(b) : CONNECTION_OK;
    struct buffer text = {.max = SIZE_MAX};
    char *subject;

    if (result != CONNECTION_OK)
        return result;
    if (b->is_resumable && *b->event_id != '\0')
        buffer_printf(&text, READ_PREFIX "AFTER.%s.", b->event_id);
    else if (b->is_resumable)
        buffer_put_str(&text, READ_PREFIX "LAST.0.");
    buffer_put_str(&text, o->pattern);
    subject = buffer_finish(&text);
    b->sid = subject == nullptr
                 ? 0
                 : nats_client_subscribe(&b->connection->client,
                                         &(struct nats_subscription){
                                             subject, o->queue, .is_transient = o->queue == nullptr,
                                             .handle = receive, .arg = b});
    free(subject);
    if (b->sid == 0)
        return CONNECTION_NO_MEMORY;
    b->open_count = b->connection->open_count;
    b->is_stale = b->has_advanced = b->has_answer = false;
    b->is_replaying = b->is_resumable;
    b->is_behind &= !b->is_resumable;
    return CONNECTION_OK;
}

bool backlog_open(struct backlog *b, struct connection *c, const struct backlog_options *options)
{
    uint64_t deadline_ns = loop_after(CONNECTION_TIMEOUT_MS);
    enum connection_result result;

    b->connection = c;
    b->options = *options;
    c->hooks = (struct connection_hooks){.on_denial = on_denial, .arg = b};
    snprintf(b->event_id, sizeof b->event_id, "%s", text_or_empty(options->after));
    result = subscribe(b);
    /* A PONG could wait behind many last values. */
    while (result == CONNECTION_OK && b->is_resumable && !b->has_answer && loop_run(deadline_ns))
        continue;
    if (result == CONNECTION_OK && !b->has_answer)
        result = connection_flush(c, CONNECTION_TIMEOUT_MS);
    if (result != CONNECTION_OK) {
        connection_failed(c, result, "subscribe");
        return false;
    }
    if (options->after != nullptr && !b->is_resumable)
        return report_error("--after needs a natter node, but this server has no history");
    return !b->is_refused;
}

static void report_dropped(struct backlog *b)
{
    uint64_t count = b->dropped_count - b->reported_dropped_count;

    if (count > 0) {
        report_error("dropped %" PRIu64 " message%s, %" PRIu64
                     " in total: the backlog is full; raise --concurrency or --max-pending",
                     count, REPORT_PLURAL(count), b->dropped_count);
    }
    b->reported_dropped_count = b->dropped_count;
}

/* Only a history is fetched again. Nothing tells whether the pattern also has other subjects, except their messages. */
static void note_interruption(struct backlog *b, const char *what)
{
    bool has_history = b->is_resumable && *b->event_id != '\0';

    if (!has_history || b->has_plain)
        note_loss(b);
    report_error("interruption %" PRIu64 ": %s; messages %smay have been missed",
                 ++b->interruption_count, what, has_history ? "that are not in a history " : "");
}

bool backlog_maintain(struct backlog *b)
{
    struct connection *c = b->connection;
    bool has_reconnected = b->open_count != c->open_count;
    bool has_queue = b->options.queue != nullptr;

    report_dropped(b);
    if (connection_has_ended(c)) {
        connection_failed(c, CONNECTION_LOST, "continue listening");
        return false;
    }
    /* Without room, each new subscription would only add its notices and values. */
    if (!connection_is_open(c) || !(has_reconnected ? has_queue || b->bytes < b->options.bytes_max
                                                    : b->is_stale && b->waiting == nullptr))
        return !b->is_refused;
    if (!has_queue && ((!has_reconnected && !end_subscription(b)) || subscribe(b) != CONNECTION_OK))
        return true; /* the next call tries again */
    b->open_count = c->open_count;
    connection_flush(c, CONNECTION_TIMEOUT_MS); /* a backend may reload as soon as it has the gap */
    note_interruption(b, has_reconnected ? "subscribed again after a reconnect"
                                         : "subscribed again after a full backlog");
    return true;
}

void backlog_close(struct backlog *b)
{
    if (!end_subscription(b) || b->open_count != b->connection->open_count)
        note_interruption(b, "the server was unreachable");
    report_dropped(b);
}
