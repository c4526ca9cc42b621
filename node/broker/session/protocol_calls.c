/* The calls of protocol modules to the broker: see api/protocol.h for their contracts. They apply the same rules as for
 * a NATS client, mostly through client_session.h and subscribe.h.
 *
 * Delivery works on NATS text: a subject, and a *tail* with the reply subject, the sizes and the payload. If a module's
 * input lacks that form, client_reserve_subject() and copy_tail() build it in a block of *copies*. Consecutive messages
 * share that block, so they can still form a batch. */
#include "lib/base/minmax.h"
#include "lib/nats/subject.h"
#include "node/broker/api/history.h"
#include "node/broker/api/intake.h"
#include "node/broker/client/client_auth.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/delayed_pongs.h"
#include "node/broker/session/history_order.h"
#include "node/broker/session/protocol_session.h"
#include "node/broker/session/publish_acks.h"
#include "node/broker/session/subscribe.h"
#include "node/broker/shard/keepalive.h"

/* --- a client --------------------------------------------------------------------------------- */

struct session_view session_view(const struct client *c)
{
    return (struct session_view){.options = c->peer.shard->options,
                                 .name = client_kind.name_of(&c->peer),
                                 .control_line_max = c->peer.limits.control_line_max,
                                 .payload_max = c->peer.limits.payload_max,
                                 .subscription_count = table_count(&c->subs),
                                 .expires_ns =
                                     c->peer.expires_ns == 0 ? UINT64_MAX : c->peer.expires_ns,
                                 .connected_ns = c->peer.started_ns,
                                 .pending_bytes = c->peer.outbox.pending,
                                 .is_admitted = c->login.is_admitted,
                                 .is_logged_in = client_is_logged_in(c),
                                 .must_move = client_must_move(c),
                                 .is_turned_away = c->login.is_turned_away,
                                 .is_encrypted = c->peer.tls_version != NULL,
                                 .is_on_loopback = c->login.is_on_loopback,
                                 .has_certificate = c->login.certificate != NULL};
}

void client_send(struct client *c, struct bytes text)
{
    peer_send(&c->peer, text);
}

void client_reject(struct client *c, enum status why)
{
    delivery_flush(c->peer.shard);
    peer_close_in_order(&c->peer, why);
}

void client_set_format_flag(struct client *c, bool *flag, bool value)
{
    if (*flag == value)
        return;
    if (c->waiting != NULL)
        waiting_flush_all(c);
    client_lock(c);
    *flag = value;
    client_unlock(c);
    client_regroup(&c->peer);
}

/* --- its input -------------------------------------------------------------------------------- */

bool client_goes_on(struct client *c)
{
    if (c->peer.shard->step.is_over && c->login.is_admitted)
        client_session_yield(c);
    return !peer_is_ending(&c->peer) && !peer_is_waiting(&c->peer);
}

uint64_t client_end_user_wait_ns(struct client *c)
{
    return end_user_wait_ns(&c->peer, c->peer.shard->now_ns);
}

void client_begin_operation(struct client *c)
{
    delivery_flush(c->peer.shard);
    step_count_operation(c->peer.shard);
}

void client_sleep(struct client *c, uint64_t wait_ns)
{
    if (!peer_wait_until(&c->peer, WAIT_OPERATION, c->peer.shard->now_ns + wait_ns))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

void client_wake(struct client *c)
{
    if ((c->peer.waits & WAIT_OPERATION) != 0)
        client_sleep(c, 0);
}

void client_watch_for_close(struct client *c, bool is_on)
{
    c->watches_for_close = is_on;
}

void client_hand_over(struct client *c)
{
    peer_close(&c->peer, STATUS_PEER_CLOSED);
    peer_set_life(&c->peer, LIFE_HANDS_OVER);
}

void client_forget_certificate(struct client *c)
{
    login_free_certificate(&c->login);
}

/* --- login ------------------------------------------------------------------------------------ */

/* Starts the check of credentials. If that is slow, the module calls client_login() again later, and <login_attempt>
 * keeps the check from starting twice. */
static void begin_check(struct client *c, const struct login_request *request)
{
    struct login *login = &c->login;
    enum status st = STATUS_OK;

    client_set_login_attempt(c, login->has_credentials ? ATTEMPT_FURTHER : ATTEMPT_FIRST, false);
    login->has_failed = false;
    login->may_retry = request->may_retry;
    if (login->is_turned_away)
        st = login_turned_away_status(login);
    else if (protocol_of(c)->is_http && login->is_overdue)
        st = STATUS_AUTH_TIMEOUT;
    else if (protocol_of(c)->is_http)
        st = client_auth_take_request(c, request);
    else if (!login_is_required(&c->peer))
        st = request->needs_user ? login_refuse(&c->peer) : STATUS_OK;
    else if (request->user.data != NULL || request->password.data != NULL)
        st =
            client_auth_set_credentials(c, request->user, request->password, request->may_be_token);
    if (st == STATUS_OK)
        st = login_check(&c->peer);
    if (st != STATUS_OK && !(st == STATUS_NOT_AUTHORIZED && login->may_retry))
        peer_refuse(&c->peer, st);
}

/* Returns the result of the check, or STATUS_MORE while it runs. A client that may try again keeps its former user. */
static enum status end_check(struct client *c)
{
    struct login *login = &c->login;
    bool is_accepted;

    if (login->verification == NULL || !login->has_task) /* a task still needs the secrets */
        connect_forget_secrets(&c->connect);
    if (peer_is_closing(&c->peer))
        return STATUS_PEER_CLOSED;
    if (login->verification != NULL)
        return STATUS_MORE;
    is_accepted =
        login->is_admitted && !login->has_failed && c->login_attempt != ATTEMPT_OTHER_USER;
    client_set_login_attempt(c, ATTEMPT_NONE, !is_accepted);
    if (is_accepted)
        return STATUS_OK;
    if (!login->is_admitted)
        login_expect_connect(&c->peer);
    return login->has_failed ? STATUS_NOT_AUTHORIZED : STATUS_DENIED;
}

bool client_may_stay(struct client *c)
{
    if (!login_has_memory(&c->peer))
        peer_close(&c->peer, STATUS_NODE_FULL);
    return !peer_is_closing(&c->peer);
}

enum status client_login(struct client *c, const struct login_request *request)
{
    struct peer *p = &c->peer;
    enum status st;

    if (c->login_attempt == ATTEMPT_NONE && !(request->is_implied && c->login.is_admitted))
        begin_check(c, request);
    st = c->login_attempt != ATTEMPT_NONE ? end_check(c) : STATUS_OK;
    if (st != STATUS_OK)
        return st;
    if (!client_is_logged_in(c) && !protocol_of(c)->is_http && !client_may_stay(c))
        return STATUS_PEER_CLOSED;
    c->login.has_failed = false;
    client_note_login(c);
    protocol_info_changed(p);
    if (protocol_of(c)->logs_in_first) {
        keepalive_expect(p, 0);
        keepalive_ping_at(p, p->shard->now_ns + p->kind->ping_rules(p).interval_ns);
    }
    return STATUS_OK;
}

/* --- subscriptions ---------------------------------------------------------------------------- */

/* The flags are in extra bytes behind the subscription's text, so NATS subscriptions need no room for them. */
uint32_t subscription_flags(const struct subscription *sub)
{
    uint32_t flags;

    memcpy(&flags, sub->text + subscription_extra(sub), sizeof flags);
    return flags;
}

static enum status add_subscription(struct client *c, const struct subscribing *request)
{
    uint32_t planned = request->check_count == 0 ? 0 : request->check_count - 1;
    struct subscription_request added = {
        .pattern = request->pattern,
        .sid = request->sid,
        .queue = request->queue.len == 0 ? bytes_of("", 0) : request->queue,
        .extra_bytes = protocol_of(c)->has_subscription_flags ? sizeof request->flags : 0,
        .skips_stored = request->skips_stored};
    enum status st;

    if (!c->login.is_admitted)
        return STATUS_DENIED;
    if (waiting_is_new_reader(c) && catch_up_is_subject(added.pattern))
        return STATUS_BAD_SUBJECT;
    if (added.pattern.len + added.queue.len > c->peer.limits.control_line_max ||
        added.sid.len > UINT16_MAX || subject_token_count(added.pattern) > INTEREST_TOKENS_MAX)
        return STATUS_LINE_TOO_LONG;
    /* A sid can be a Redis glob, after one byte for its kind. */
    if (client_end_user(c) != NULL && c->login.user->max_subject >= 0 &&
        added.sid.len > (size_t)c->login.user->max_subject + 1)
        return STATUS_DENIED;
    st = subscribe_check(c, added.pattern, added.queue, client_subscription_count(c) + planned,
                         request->is_own_inbox);
    return st != STATUS_OK || request->check_count > 0 ? st : client_add_subscription(c, &added);
}

enum status client_subscribe(struct client *c, const struct subscribing *request)
{
    struct subscription *old = client_find_subscription(c, request->sid);
    enum status st = STATUS_OK;

    c->peer.active_ns = c->peer.shard->now_ns;
    if (old == NULL)
        st = add_subscription(c, request);
    else if (!request->skips_stored && request->check_count == 0)
        st = stored_subscribe(old, true) ? STATUS_OK : STATUS_OUT_OF_MEMORY;
    if (st == STATUS_OUT_OF_MEMORY) {
        peer_close(&c->peer, st);
    } else if (st != STATUS_OK && !(st == STATUS_DENIED && request->is_optional)) {
        peer_log_refusal(&c->peer, st);
        client_note_refused_subscription(c, request->pattern, st);
    }
    if (st != STATUS_OK && c->peer.kind->explain != NULL)
        peer_explain(&c->peer, st);
    if (st != STATUS_OK || request->check_count > 0)
        return st;
    if (protocol_of(c)->has_subscription_flags) {
        struct subscription *sub = client_find_subscription(c, request->sid);

        if (old != NULL && subscription_flags(old) != request->flags)
            client_touch_subscription(c, old);
        memcpy(sub->text + subscription_extra(sub), &request->flags, sizeof request->flags);
    }
    protocol_warn_of_all_subjects(c, request->pattern);
    if (request->may_skip_echo)
        c->connect.echo = false;
    if (!request->is_brief)
        delayed_pongs_note_subscription(c);
    return STATUS_OK;
}

/* Returns the subscription that is still sending its waiting messages after an unsubscribe, or NULL. */
static struct subscription *find_unfinished(const struct client *c)
{
    return c->waiting == NULL ? NULL : c->waiting->unsubscribed;
}

bool client_unsubscribe(struct client *c, struct subscription *sub)
{
    c->peer.active_ns = c->peer.shard->now_ns;
    client_limit_subscription(c, sub, 0);
    return find_unfinished(c) == NULL;
}

struct subscription *client_next_subscription(const struct client *c, uint32_t *at)
{
    return find_unfinished(c) != NULL ? find_unfinished(c) : table_next(&c->subs, at);
}

void client_catch_up(struct client *c)
{
    delayed_pongs_answer(c);
    protocol_info_changed(&c->peer);
}

/* --- messages --------------------------------------------------------------------------------- */

void client_lose(struct client *c, enum loss reason)
{
    lost_count_one(&c->peer, reason, c->account, bytes_of("", 0));
}

void client_confirm_messages(struct client *c)
{
    delivery_flush(c->peer.shard);
    c->peer.shard->confirms = true;
}

bool client_await_intakes(struct client *c, uint64_t due_ns)
{
    c->awaits_intakes = false;
    if (c->open_receipts == 0 || peer_is_closing(&c->peer))
        return true;
    if (c->peer.shard->now_ns < due_ns) {
        client_await_receipts(c, due_ns);
        return false;
    }
    client_tell_verdict(c, bytes_of("", 0), verdict_of_loss(LOSS_UNCONFIRMED));
    return true;
}

void intake_confirm(struct shard *shard, uint64_t cid, enum loss loss)
{
    struct client *c = shard_find_client(shard, cid);

    if (c == NULL || peer_is_closing(&c->peer))
        return;
    if (loss != LOSS_NONE && c->connect.publish_acks)
        publish_acks_send_nak(c, verdict_error(verdict_of_loss(loss)));
    else if (loss != LOSS_NONE)
        client_tell_verdict(c, bytes_of("", 0), verdict_of_loss(loss));
    if (--c->open_receipts == 0 && c->awaits_intakes) {
        c->awaits_intakes = false;
        client_wake(c);
    }
}

bool client_send_stored(struct client *c, bool is_urgent)
{
    return c->waiting != NULL && stored_refill(c, is_urgent);
}

bool client_is_abandoned(const struct client *c)
{
    return c->peer.shard->is_abandoned != NULL && c->peer.shard->is_abandoned(&c->peer);
}

bool client_subject_is_stored(struct client *c, struct bytes subject)
{
    const struct mappings *mappings = atomic_load(&c->account->mappings);
    char out[TRANSFORM_RESULT_MAX];

    if (store_callbacks == NULL || subject.len > c->peer.limits.control_line_max ||
        subject_check_publish(subject) != STATUS_OK)
        return false;
    if (mappings != NULL) {
        struct mapped mapped = subject_mapping_apply_once(c->peer.shard, mappings,
                                                          &(struct event){.subject = subject}, out);

        if (mapped.outcome == MAPPING_CHANGED)
            subject = mapped.subject;
    }
    return !storable_excludes(subject) && store_callbacks->overlaps(c->account, subject);
}

void client_backdate(struct client *c, uint64_t time_ns)
{
    delivery_flush(c->peer.shard);
    c->peer.shard->delivery->dated_ns = time_ns;
}

void protocol_end_copies(struct shard *shard)
{
    struct protocol_input *input = &shard->delivery->input;

    if (input->copies == NULL)
        return;
    delivery_flush(shard);
    block_unref(input->copies);
    *input = (struct protocol_input){.input_block = input->input_block};
}

char *client_reserve_subject(struct client *c, const struct event *message, size_t bytes_max)
{
    struct shard *shard = c->peer.shard;
    struct protocol_input *input = &shard->delivery->input;
    size_t len = bytes_max + 1 + (message->tail.len > 0 ? 0 : batch_tail_room(message));

    if (input->room_bytes >= len)
        return input->room;
    protocol_end_copies(shard);
    input->copies = block_take(&shard->blocks, max_of(len, BLOCK_BYTES));
    if (input->copies == NULL) {
        client_lose(c, LOSS_OUT_OF_MEMORY);
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
        return NULL;
    }
    input->room = input->copies->data;
    input->room_bytes = input->copies->capacity;
    return input->room;
}

/* Completes the copy that begins with the subject, as a NATS client would have sent it. */
static void copy_tail(struct protocol_input *input, struct event *e)
{
    char *at = input->room + e->subject.len;

    *at++ = ' ';
    e->tail = bytes_of(at, batch_write_tail(e, at));
    input->room = at + e->tail.len;
    input->room_bytes -= e->subject.len + 1 + e->tail.len;
}

static struct published refuse_message(struct client *c, enum status st, enum loss loss,
                                       struct bytes subject)
{
    struct verdict verdict = verdict_of_loss(loss);

    lost_count_one(&c->peer, loss, c->account, subject);
    client_tell_verdict(c, subject, verdict);
    return (struct published){.status = st, .verdict = verdict};
}

struct published client_publish(struct client *c, struct event *e, unsigned flags)
{
    struct delivery *d = c->peer.shard->delivery;
    struct block *input_block = d->input.input_block;

    /* The parser of NATS enforces these limits for its clients. Other protocols need not. */
    if (e->subject.len + e->reply.len > c->peer.limits.control_line_max)
        return refuse_message(c, STATUS_LINE_TOO_LONG, LOSS_TOO_LARGE, bytes_of("", 0));
    if (e->payload.len > c->peer.limits.payload_max)
        return refuse_message(c, STATUS_PAYLOAD_TOO_LARGE, LOSS_TOO_LARGE, e->subject);
    if (!c->login.is_admitted)
        return refuse_message(c, STATUS_OK, LOSS_PUBLISH_DENIED, e->subject);
    if (e->has_headers && (c->peer.shard->options->no_header_support ||
                           !format_gets_all_parts(protocol_of(c)->format)))
        return (struct published){.status = STATUS_HEADERS_NOT_NEGOTIATED};
    if (e->has_headers)
        event_check_headers(e);
    /* A traced message is delivered alone. Others can join a batch if their text is that of a PUB. */
    if (e->kind != EVENT_TRACED && e->tail.len == 0 && e->subject.data == d->input.room) {
        copy_tail(&d->input, e);
        input_block = d->input.copies;
    }
    if (input_block != d->batch.input_block) /* a batch has its messages in one block */
        delivery_flush(d->shard);
    if (history_order_applies(c) && (flags & PUBLISH_LATER) == 0 && !history_order_allows(c, e))
        return (struct published){.status = STATUS_MORE};
    return client_session_publish(c, e, input_block, flags);
}
