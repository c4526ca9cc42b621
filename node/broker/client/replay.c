#include "node/broker/client/replay.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"
#include "node/auth/permissions.h"
#include "node/broker/account/accounts.h"
#include "node/broker/account/last_values.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/catch_up.h"
#include "node/broker/client/client.h"
#include "node/broker/client/waiting.h"
#include "node/broker/output/batch.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

/* The end of the answers to a request. The numbers are those of JetStream's direct get. */
#define STATUS_LINE(text) HEADERS_VERSION " " text "\r\n\r\n"
#define END_OF_VALUES STATUS_LINE("204 EOB")
#define BAD_PATTERN STATUS_LINE("400 Expected A Subject As Payload")
#define DENIED STATUS_LINE("403 Permissions Violation")
#define NO_VALUE STATUS_LINE("404 Message Not Found")
#define TOO_MANY STATUS_LINE("429 Too Many Requests")

#define VISITS_MAX 500 /* values that one refill looks at */
#define CURSORS_MAX 64 /* of one client; further replays wait until one of these has ended */
#define VISITS_AN_OPEN 4

/* The values of one account for one subscription or request. */
struct replay {
    struct replay *older;
    struct replay *newer;
    struct subscription *sub;
    struct account *account;
    struct last_value_cursor *cursor; /* NULL until its first turn */
    uint64_t import_id;               /* see stream_import_id(); 0: the client's own account */
    uint64_t number_max;              /* see last_values_open() */
    bool has_sent;
    uint32_t pattern_len;
    uint32_t reply_len; /* 0: not a request */
    char text[];        /* pattern, reply */
};

/* The unfinished replays of a client. It is freed when there is none. */
struct replays {
    struct deadline deadline; /* first; set if no write will continue them */
    struct timers *timers;
    struct client *client;
    struct replay *oldest; /* in the order of their turns */
    struct replay *newest;
    struct table by_sub;
    uint32_t requests;
    uint32_t cursors;
    size_t pending_max; /* where the current portion ends */
    size_t bytes;
};

static struct bytes pattern_of(const struct replay *r)
{
    return bytes_of(r->text, r->pattern_len);
}

static struct bytes reply_of(const struct replay *r)
{
    return bytes_of(r->text + r->pattern_len, r->reply_len);
}

/* --- adding and removing ---------------------------------------------------------------------- */

static uint32_t hash_of(const struct subscription *sub)
{
    return peer_cid_hash((uintptr_t)sub);
}

static bool is_replay_to(const void *item, const void *key)
{
    return ((const struct replay *)item)->sub == key;
}

static size_t bytes_of_replay(const struct replay *r)
{
    return sizeof *r + r->pattern_len + r->reply_len +
           (r->cursor == NULL ? 0 : last_values_cursor_bytes(r->cursor));
}

static void on_due(struct deadline *deadline, uint64_t now_ns)
{
    (void)now_ns;
    peer_refill(&((struct replays *)deadline)->client->peer, REFILL_SOME);
}

/* NULL when out of memory. */
static struct replays *get_replays(struct client *c)
{
    struct replays *all;

    if (!waiting_begin(c))
        return NULL;
    if (c->waiting->replays != NULL)
        return c->waiting->replays;
    all = malloc(sizeof *all);
    if (all != NULL)
        *all =
            (struct replays){.deadline.act = on_due, .timers = &c->peer.shard->timers, .client = c};
    c->waiting->replays = all;
    return all;
}

static void free_if_done(struct client *c)
{
    struct replays *all = c->waiting->replays;

    if (all == NULL || all->oldest != NULL)
        return;
    timers_cancel(all->timers, &all->deadline.timer);
    table_fini(&all->by_sub);
    free(all);
    c->waiting->replays = NULL;
}

/* Adds a copy of <model>. False when out of memory. */
static bool add_replay(struct client *c, const struct replay *model, struct bytes pattern,
                       struct bytes reply)
{
    struct replays *all = get_replays(c);
    struct replay *r = all == NULL ? NULL : malloc(sizeof *r + pattern.len + reply.len);

    if (r == NULL || !table_add(&all->by_sub, hash_of(model->sub), r)) {
        free(r);
        return false;
    }
    *r = *model;
    account_hold(r->account);
    r->pattern_len = (uint32_t)pattern.len;
    r->reply_len = (uint32_t)reply.len;
    memcpy(mempcpy(r->text, pattern.data, pattern.len), reply.data, reply.len);
    QUEUE_ADD(all, r);
    all->requests += reply.len > 0;
    all->bytes += bytes_of_replay(r);
    return true;
}

static void remove_replay(struct replays *all, struct replay *r)
{
    QUEUE_REMOVE(all, r);
    table_remove(&all->by_sub, hash_of(r->sub), r);
    all->requests -= r->reply_len > 0;
    all->cursors -= r->cursor != NULL;
    all->bytes -= bytes_of_replay(r);
    if (r->cursor != NULL)
        last_values_close(r->cursor);
    account_release(r->account);
    free(r);
}

struct beginning {
    struct client *client;
    struct subscription *sub;
    uint64_t number;
    bool has_number;
    bool is_repeated; /* the subscription is not new, so no live message may be left out */
    bool has_failed;
};

static bool may_have_values(const struct client *c, const struct account *account,
                            struct bytes pattern)
{
    return last_values_overlap(account, pattern) ||
           (client_takes_retained(&c->peer) && last_values_may_retain(account, pattern));
}

static void begin_in_account(struct beginning *b, struct account *account, struct bytes pattern,
                             uint64_t import_id)
{
    struct client *c = b->client;
    bool needs_number =
        c->peer.shard->shard_messages.count > 1 || last_values_reloaded(account) != 0;
    struct replay model = {.sub = b->sub, .account = account, .import_id = import_id};

    if (b->has_failed || !may_have_values(c, account, pattern))
        return;
    /* The subscription is in the interest by now. So it receives all messages with a higher number live: see
     * store_batch(). */
    if (!b->has_number)
        b->number = last_values_number(account);
    b->has_number = true;
    model.number_max = b->number;
    b->has_failed = !add_replay(c, &model, pattern, bytes_of("", 0)) ||
                    !waiting_hold(c, b->sub, needs_number && !b->is_repeated ? b->number : 0);
}

static bool begin_for_import(const struct stream_import *imported, void *arg)
{
    struct bytes pattern = subscription_pattern(imported->sub);

    if (may_have_values(((struct beginning *)arg)->client, imported->account, pattern))
        begin_in_account(arg, imported->account, pattern, stream_import_id(imported));
    return false;
}

static enum status begin(struct client *c, struct subscription *sub, bool is_repeated)
{
    struct beginning b = {.client = c, .sub = sub, .is_repeated = is_repeated};

    if (!subscription_is_plain(sub))
        return STATUS_OK;
    begin_in_account(&b, c->account, subscription_pattern(sub), 0);
    stream_import_find(&c->stream_imports, sub, begin_for_import, &b);
    return b.has_failed ? STATUS_OUT_OF_MEMORY : STATUS_OK;
}

enum status replay_begin(struct client *c, struct subscription *sub)
{
    return begin(c, sub, false);
}

enum status replay_repeat(struct client *c, struct subscription *sub)
{
    struct replays *all = c->waiting == NULL ? NULL : c->waiting->replays;
    struct replay *r;

    while (all != NULL && (r = table_find(&all->by_sub, hash_of(sub), is_replay_to, sub)) != NULL) {
        remove_replay(all, r);
        waiting_release(c, sub);
    }
    if (all != NULL)
        free_if_done(c);
    return begin(c, sub, true);
}

void replay_forget(struct client *c, const struct subscription *sub)
{
    struct replays *all = c->waiting->replays;
    struct replay *r;

    while (all != NULL &&
           (r = sub == NULL ? all->oldest
                            : table_find(&all->by_sub, hash_of(sub), is_replay_to, sub)) != NULL)
        remove_replay(all, r);
    free_if_done(c);
}

/* --- one message ------------------------------------------------------------------------------ */

/* A message for a subscription. */
struct stored {
    struct bytes subject;
    struct bytes reply; /* may be empty */
    struct bytes headers;
    const struct headers_field *added; /* NULL: send <headers> as they are */
    struct bytes body;
};

static char *put_word(char *at, struct bytes word)
{
    at = mempcpy(at, word.data, word.len);
    *at++ = ' ';
    return at;
}

/* The prefix is first written behind the room of the head. False when out of memory. */
static bool send_frame(struct client *c, struct subscription *sub, const struct stored *m)
{
    size_t room = batch_prefix_len(m->subject, subscription_sid(sub)) + FORMAT_PREFIX_EXTRA +
                  FRAME_HEAD_EXTRA;
    char *text = writer_reserve(&c->peer.shard->writer, 2 * room + m->body.len);
    struct frame frame = c->peer.kind->format->frame(sub);
    size_t len;

    if (text == NULL)
        return false;
    frame.is_stored = true;
    len = c->peer.kind->format->write_prefix(sub, m->subject, text + room);
    len = frame.write_head(&frame, bytes_of(text + room, len), m->body.len, text);
    if (len == 0) {
        lost_count_one(&c->peer, LOSS_TOO_LARGE, c->account, m->subject);
        return true;
    }
    memcpy(text + len, m->body.data, m->body.len);
    return client_send_message(sub, m->subject, bytes_of(text, len + m->body.len), m->body.len);
}

/* The line needs the length of the headers, so they are first written behind its room. False when out of memory. */
static bool send_text(struct client *c, struct subscription *sub, const struct stored *m)
{
    size_t line_room = sizeof "HMSG     \r\n" + m->subject.len + m->reply.len +
                       subscription_sid(sub).len + (size_t)2 * BYTES_U64_MAX + FORMAT_PREFIX_EXTRA;
    size_t header_room =
        m->added == NULL ? m->headers.len : headers_prepend_room(m->headers, m->added);
    char *text = writer_reserve(&c->peer.shard->writer, line_room + header_room + m->body.len + 2);
    struct bytes headers = m->headers;
    char *at;

    if (text == NULL)
        return false;
    if (!c->peer.headers) {
        headers.len = 0;
    } else if (m->added != NULL) {
        at = headers_prepend(m->headers, m->added, text + line_room);
        headers = bytes_of(text + line_room, (size_t)(at - (text + line_room)));
    }
    if (c->peer.kind->format != NULL) {
        at = text + c->peer.kind->format->write_prefix(sub, m->subject, text);
    } else {
        at = put_word(text, bytes_of_str(headers.len > 0 ? "HMSG" : "MSG"));
        at = put_word(put_word(at, m->subject), subscription_sid(sub));
    }
    if (m->reply.len > 0)
        at = put_word(at, m->reply);
    if (headers.len > 0) {
        at += bytes_put_u64(at, headers.len);
        *at++ = ' ';
    }
    at += bytes_put_u64(at, headers.len + m->body.len);
    at = mempcpy(at, "\r\n", 2);
    memmove(at, headers.data, headers.len);
    at = mempcpy(mempcpy(at + headers.len, m->body.data, m->body.len), "\r\n", 2);
    return client_send_message(sub, m->subject, bytes_of(text, (size_t)(at - text)),
                               headers.len + m->body.len);
}

static bool send_stored(struct client *c, struct subscription *sub, const struct stored *m)
{
    const struct message_format *format = c->peer.kind->format;

    return format != NULL && format->frame != NULL ? send_frame(c, sub, m) : send_text(c, sub, m);
}

static bool send_status(struct client *c, struct subscription *sub, struct bytes reply,
                        const char *status)
{
    return subscription_is_exhausted(sub) ||
           send_stored(c, sub,
                       &(struct stored){.subject = reply,
                                        .headers = bytes_of_str(status),
                                        .body = bytes_of("", 0)});
}

bool replay_send_kept(struct subscription *sub, struct bytes subject, struct bytes reply,
                      const struct last_value *message)
{
    char age[BYTES_U64_MAX];
    const struct headers_field fields[] = {
        {LAST_VALUE_AGE_HEADER, bytes_of(age, bytes_put_u64(age, message->age_ns / CLOCK_NS_A_MS))},
        {last_value_is_deletion(message) ? LAST_VALUE_DELETED_HEADER : NULL,
         bytes_of_str(LAST_VALUE_DELETED)},
        {NULL, {0}}};

    return send_stored(
        client_of(sub->peer), sub,
        &(struct stored){.subject = subject,
                         .reply = reply,
                         .headers = bytes_of(message->payload.data, message->header_len),
                         .added = fields,
                         .body = bytes_after(message->payload, message->header_len)});
}

/* One turn of a replay. */
struct reading {
    struct client *client;
    struct replay *replay;
    const struct stream_import *imported; /* NULL: the client's own account */
    uint64_t filter_steps;
    uint32_t sent;
    bool has_failed;
};

size_t replay_portion_end(const struct client *c)
{
    size_t half = (size_t)c->peer.shard->options->max_pending / 2;
    size_t end = REPLAY_READY_BYTES;

    if (c->peer.outbox.pending >= end && waiting_portion_is_due(c, c->waiting->replayed_bytes))
        end += c->peer.outbox.pending;
    return end < half ? end : half;
}

static bool has_room(const struct client *c)
{
    return c->peer.outbox.pending < c->waiting->replays->pending_max;
}

static bool passes_filter(struct reading *reading, struct bytes subject)
{
    const struct peer *p = &reading->client->peer;

    return p->kind->format == NULL ||
           p->kind->format->filter(p->shard->options, reading->replay->sub, subject,
                                   &reading->filter_steps) == FILTER_ACCEPTS;
}

/* Whether the filter has left time for another value. */
static bool has_time(const struct reading *reading)
{
    return reading->filter_steps / FILTER_STEPS_A_VISIT < VISITS_MAX;
}

/* Runs while the store is locked, so it only copies the value. */
static bool send_value(void *arg, const struct last_value *value)
{
    struct reading *reading = arg;
    struct replay *r = reading->replay;
    char name[TRANSFORM_RESULT_MAX];
    char age[BYTES_U64_MAX];
    struct bytes subject = stream_import_subject(reading->imported, value->subject, name);
    const struct headers_field fields[] = {
        {LAST_VALUE_AGE_HEADER, bytes_of(age, bytes_put_u64(age, value->age_ns / CLOCK_NS_A_MS))},
        {r->reply_len > 0 ? LAST_VALUE_SUBJECT_HEADER : NULL, subject},
        {NULL, {0}}};
    const struct permissions *permissions = reading->client->login.permissions;

    if (subject.len == 0 ||
        (value->is_retained && !client_takes_retained(&reading->client->peer)) ||
        (r->reply_len == 0 &&
         catch_up_replaces_value(reading->client, r->account, value->subject)) ||
        (permissions != NULL && !permissions_may_receive(permissions, subject, bytes_of("", 0))) ||
        !passes_filter(reading, subject))
        return has_time(reading);
    reading->has_failed =
        !send_stored(reading->client, r->sub,
                     &(struct stored){.subject = r->reply_len > 0 ? reply_of(r) : subject,
                                      .headers = bytes_of(value->payload.data, value->header_len),
                                      .added = fields,
                                      .body = bytes_after(value->payload, value->header_len)});
    reading->sent++;
    r->has_sent = true;
    return !reading->has_failed && !subscription_is_exhausted(r->sub) &&
           has_room(reading->client) && has_time(reading);
}

/* --- turns ------------------------------------------------------------------------------------ */

static bool has_import_id(const struct stream_import *imported, void *arg)
{
    const struct replay *r = arg;

    return imported->account == r->account && stream_import_id(imported) == r->import_id;
}

static bool may_subscribe(const struct client *c, struct bytes pattern)
{
    return c->login.permissions == NULL ||
           permissions_may_subscribe(c->login.permissions, pattern, bytes_of("", 0)) !=
               SUBSCRIBE_DENIED;
}

/* Returns true if it has nothing more to send. A reload may have taken away its import or its permission. */
static bool read_values(struct reading *reading, uint32_t *visits)
{
    struct client *c = reading->client;
    struct replays *all = c->waiting->replays;
    struct replay *r = reading->replay;
    bool is_done = true;

    if (subscription_is_exhausted(r->sub))
        return true;
    if (r->import_id != 0)
        reading->imported = stream_import_find(&c->stream_imports, r->sub, has_import_id, r);
    if (r->import_id != 0 ? reading->imported == NULL
                          : r->reply_len > 0 && !may_subscribe(c, pattern_of(r)))
        return true;
    all->bytes -= bytes_of_replay(r);
    if (r->cursor == NULL) {
        r->cursor = last_values_open(r->account, pattern_of(r), r->number_max);
        all->cursors += r->cursor != NULL;
    }
    reading->has_failed = r->cursor == NULL;
    if (r->cursor != NULL)
        is_done = last_values_read(r->cursor, c->peer.shard->now_ns, visits, send_value, reading);
    all->bytes += bytes_of_replay(r);
    return is_done;
}

/* False when out of memory. */
static bool finish(struct client *c, struct replay *r)
{
    bool is_sent = true;

    if (r->reply_len == 0)
        waiting_release(c, r->sub);
    else if (subject_has_wildcard(pattern_of(r)))
        is_sent = send_status(c, r->sub, reply_of(r), END_OF_VALUES);
    else if (!r->has_sent)
        is_sent = send_status(c, r->sub, reply_of(r), NO_VALUE);
    remove_replay(c->waiting->replays, r);
    free_if_done(c);
    return is_sent;
}

/* Gives the first replay its turn. Returns how many messages it has sent. */
static uint32_t take_turn(struct client *c, uint32_t *visits)
{
    struct replays *all = c->waiting->replays;
    struct replay *r = all->oldest;
    struct subscription *sub = r->sub;
    struct reading reading = {.client = c, .replay = r};
    bool ended_soon = subscription_ends_soon(sub);
    uint64_t spent;

    if (read_values(&reading, visits)) {
        reading.has_failed |= !finish(c, r);
    } else if (all->cursors < CURSORS_MAX) {
        QUEUE_REMOVE(all, r);
        QUEUE_ADD(all, r);
    }
    spent = VISITS_AN_OPEN + reading.filter_steps / FILTER_STEPS_A_VISIT;
    *visits -= *visits < spent ? *visits : (uint32_t)spent;
    client_note_delivered(c, sub, ended_soon);
    if (reading.has_failed)
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
    return reading.sent;
}

static void continue_later(struct client *c, uint64_t wait_ns)
{
    struct replays *all = c->waiting->replays;

    if (!timers_set(all->timers, &all->deadline.timer, c->peer.shard->now_ns + wait_ns))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

void replay_refill(struct client *c)
{
    struct shard *shard = c->peer.shard;
    uint64_t wait_ns = work_budget_throttled_ns(&c->account->work_budget, shard->now_ns);
    uint32_t visits = VISITS_MAX;
    uint32_t sent = 0;
    struct account *payer;

    if (c->waiting->replays == NULL)
        return;
    payer = step_set_payer(shard, c->account);
    c->waiting->replays->pending_max = replay_portion_end(c);
    while (c->waiting->replays != NULL && wait_ns == 0 && visits > 0 && has_room(c) &&
           !c->peer.is_closing)
        sent += take_turn(c, &visits);
    if (sent > 0)
        c->waiting->replayed_bytes = waiting_mark_outbox(c);
    step_count(shard, VISITS_MAX - visits);
    step_set_payer(shard, payer);
    if (c->waiting->replays != NULL && c->peer.outbox.pending == 0 && !c->peer.is_closing)
        continue_later(c, wait_ns + 1);
}

/* --- requests --------------------------------------------------------------------------------- */

static const char *find_refusal(const struct client *c, struct bytes pattern)
{
    const struct replays *all = c->waiting == NULL ? NULL : c->waiting->replays;

    if (pattern.len > c->peer.limits.control_line_max || !bytes_is_word(pattern) ||
        subject_check_subscription(pattern) != STATUS_OK)
        return BAD_PATTERN;
    if (!may_subscribe(c, pattern))
        return DENIED;
    if (!last_values_overlap(c->account, pattern))
        return subject_has_wildcard(pattern) ? END_OF_VALUES : NO_VALUE;
    return all != NULL && all->requests == REPLAY_REQUESTS_MAX ? TOO_MANY : NULL;
}

void replay_request(struct client *c, struct subscription *sub, struct bytes reply,
                    struct bytes pattern)
{
    const char *refusal = find_refusal(c, pattern);
    struct replay model = {.sub = sub, .account = c->account, .number_max = UINT64_MAX};
    bool ended_soon = subscription_ends_soon(sub);

    if (refusal == NULL ? !add_replay(c, &model, pattern, reply)
                        : !send_status(c, sub, reply, refusal))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
    if (c->peer.outbox.pending > (size_t)c->peer.shard->options->max_pending)
        peer_close(&c->peer, STATUS_SLOW_PENDING);
    client_note_delivered(c, sub, ended_soon);
    if (c->waiting != NULL) {
        free_if_done(c);
        peer_refill(&c->peer, REFILL_SOME); /* so requests in a row do not pile up */
    }
}

/* --- the client ------------------------------------------------------------------------------- */

void replay_follow_client(struct client *c)
{
    struct replays *all = c->waiting->replays;

    if (all == NULL || all->timers == &c->peer.shard->timers)
        return;
    timers_cancel(all->timers, &all->deadline.timer);
    all->timers = &c->peer.shard->timers;
    continue_later(c, 1);
}

size_t replay_bytes(const struct client *c)
{
    return c->waiting->replays == NULL ? 0 : c->waiting->replays->bytes;
}
