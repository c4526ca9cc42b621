/* Flow control for stored messages: decides when the store may send a client the next chunk, and how large it is. The
 * store itself decides what to send. stored.h defines the terms, and stored_refill() is the algorithm.
 *
 * For example, a new subscription matches 1 MiB of last values:
 *
 *  1. stored_refill() limits the outbox to 64 KiB, and calls the store. The store calls subscription_send_stored()
 *     until client_has_room() is false, and remembers where it has stopped.
 *  2. The bytes of this chunk are charged to the shard's allowance, which bounds the unwritten chunks of all clients.
 *  3. The runtime writes to the socket, and stored_refill() runs again. It returns the written bytes to the allowance,
 *     and goes on with step 1 until the store has nothing left.
 *
 * So the client's own reading drives the loop. If no write is to come, one of two other things continues it: the
 * shard's queue if the allowance was used up (stored_serve_queue()), or else a timer (refill_in()).
 *
 * Clients that have stopped reading could hold the whole allowance. So a shard also has a *reserve*, in which each end
 * user, and each other connection, can have one chunk. A client that reads therefore does not wait for those that do
 * not, unless they are so many that they fill the reserve, too.
 *
 * Even then a shard *overcommits* one more chunk. The next may follow as soon as that one has been written, or
 * otherwise after a delay in proportion to its size. One end user must not be able to impose that delay on everybody,
 * so a shard has a second place for an end user's chunk.
 *
 * The sections "subscriptions", "interests" and "readers" are not part of this loop. They pass calls between the broker
 * and the store, and write the notices for readers. */
#include "node/broker/client/stored.h"

#include "lib/base/list.h"
#include "lib/base/minmax.h"
#include "node/auth/tokens.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/subscriber.h"
#include "node/broker/client/waiting.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/shard/broker.h"
#include "node/config/permissions.h"

#include <stdio.h>

/* An overcommitted chunk that its client does not read delays the next one, by 0.1 s for a chunk of the usual size. */
#define OVERCOMMIT_NS_PER_BYTE 1500
#define OVERCOMMIT_NS_MAX (2 * CLOCK_NS_PER_SEC)

/* A client whose socket has been full for this long reads slowly, and lets the others go first. */
#define SLOW_READER_NS (250 * CLOCK_NS_PER_MS)

/* A joining node sends no stored messages, because its store is incomplete. It checks again at this interval. */
#define JOINING_RETRY_NS (50 * CLOCK_NS_PER_MS)

/* --- the allowance ---------------------------------------------------------------------------- */

uint64_t stored_queue_due_ns(const struct shard *shard)
{
    return shard->refills.bytes < shard->refills.bytes_max ? 0 : shard->refills.shared.due_ns;
}

/* Returns how long the client has to wait because its own end user has an overcommitted chunk. */
static uint64_t own_overcommit_wait_ns(const struct client *c)
{
    const struct shard *shard = c->peer.shard;
    const struct overcommit *own = &shard->refills.of_user;

    if (shard->now_ns >= own->due_ns || shard->refills.bytes < shard->refills.bytes_max ||
        own->user != tokens_single_end_user(c->login.user))
        return 0;
    return own->due_ns - shard->now_ns;
}

/* Notes that the client has been sent a chunk of <bytes>, although the allowance was used up. */
static void overcommit(struct client *c, size_t bytes)
{
    struct refill_allowance *refills = &c->waiting->shard->refills;
    const struct end_user_usage *user = tokens_single_end_user(c->login.user);
    uint64_t now_ns = c->waiting->shard->now_ns;
    bool is_own =
        user != NULL && (now_ns >= refills->of_user.due_ns || refills->of_user.user == user);

    *(is_own ? &refills->of_user : &refills->shared) = (struct overcommit){
        .chunk = &c->waiting->chunk,
        .user = user,
        .due_ns = now_ns + min_of(bytes * OVERCOMMIT_NS_PER_BYTE, OVERCOMMIT_NS_MAX)};
}

static bool is_reserved_for(const void *chunk, const void *owner)
{
    return ((const struct stored_chunk *)chunk)->reserved_for == owner;
}

static uint32_t hash_of_owner(const void *owner)
{
    return bytes_hash_number((uintptr_t)owner);
}

/* Gives the client's next chunk a place in the reserve, if it needs one and may have it. */
static bool enter_reserve(struct client *c)
{
    struct refill_allowance *refills = &c->waiting->shard->refills;
    struct stored_chunk *chunk = &c->waiting->chunk;
    const void *user = tokens_single_end_user(c->login.user);
    const void *owner = user != nullptr ? user : c;

    if (refills->bytes < refills->bytes_max || chunk->charged_bytes > 0 ||
        refills->reserve_bytes >= refills->reserve_bytes_max ||
        table_find(&refills->reserve, hash_of_owner(owner), is_reserved_for, owner) != nullptr ||
        !table_add(&refills->reserve, hash_of_owner(owner), chunk))
        return false;
    chunk->reserved_for = owner;
    return true;
}

/* Sets how much of the allowance or the reserve the client uses. With 0, it leaves the reserve. */
static void set_charged_bytes(struct waiting *w, size_t bytes)
{
    struct refill_allowance *refills = &w->shard->refills;

    /* An overcommitted chunk that has been written or cancelled delays nobody. */
    if (bytes == 0 && refills->of_user.chunk == &w->chunk)
        refills->of_user = (struct overcommit){0};
    if (bytes == 0 && refills->shared.chunk == &w->chunk)
        refills->shared = (struct overcommit){0};
    *(w->chunk.reserved_for != nullptr ? &refills->reserve_bytes : &refills->bytes) +=
        bytes - w->chunk.charged_bytes;
    w->chunk.charged_bytes = bytes;
    if (bytes == 0 && w->chunk.reserved_for != nullptr) {
        table_remove(&refills->reserve, hash_of_owner(w->chunk.reserved_for), &w->chunk);
        w->chunk.reserved_for = nullptr;
    }
}

static bool reads_slowly(const struct client *c)
{
    return peer_stalled_ns(&c->peer) > SLOW_READER_NS;
}

static void leave_refill_queue(struct waiting *w)
{
    if (w->chunk.is_queued)
        QUEUE_REMOVE(&w->shard->refills, &w->chunk);
    w->chunk.is_queued = false;
}

/* Removes the client from the timers and the allowance of w->shard. */
static void cancel_refills(struct waiting *w)
{
    timers_cancel(&w->shard->timers, &w->chunk.deadline.timer);
    leave_refill_queue(w);
    set_charged_bytes(w, 0);
}

void stored_serve_queue(struct shard *shard)
{
    /* Each refill takes the first client out of the queue, and may use up the allowance again. */
    while (shard->refills.oldest != NULL && shard->now_ns >= stored_queue_due_ns(shard))
        peer_refill(&shard->refills.oldest->client->peer, REFILL_SOME);
}

/* --- subscriptions ---------------------------------------------------------------------------- */

/* These two tell what the protocol of a client can receive. NATS clients have no <format>. */
static bool takes_retained(const struct peer *p)
{
    return p->kind->format != NULL && p->kind->format->skips_retained != NULL;
}

static bool takes_stored(const struct peer *p)
{
    return p->kind->format == NULL || !p->kind->format->is_live_only;
}

bool stored_reaches(const struct subscription *sub, const struct account *account, bool is_retained)
{
    if (client_of(sub->peer)->account != account)
        return false;
    if (!is_retained)
        return takes_stored(sub->peer);
    return takes_retained(sub->peer) && !sub->peer->kind->format->skips_retained(sub);
}

bool stored_subscribe(struct subscription *sub, bool is_repeated)
{
    const struct client *c = client_of(sub->peer);

    return store_callbacks == NULL || !takes_stored(sub->peer) ||
           c->account->states[store_slot] == NULL || store_callbacks->subscribed(sub, is_repeated);
}

void stored_forget(struct client *c, const struct subscription *sub)
{
    if (stored_knows(c))
        store_callbacks->forget(c, sub);
    if (sub == NULL)
        cancel_refills(c->waiting);
}

bool subscription_pause(struct subscription *sub, uint64_t number)
{
    return waiting_pause(client_of(sub->peer), sub,
                         sub->peer->shard->shard_messages.count > 1 ? number : 0);
}

void subscription_resume(struct subscription *sub)
{
    waiting_resume(client_of(sub->peer), sub);
}

/* --- interests -------------------------------------------------------------------------------- */

static bool visit_interest(struct subscription *sub,
                           bool (*visit)(const struct sub_interest *interest, void *arg), void *arg)
{
    return subscription_is_plain(sub) && !subscription_is_exhausted(sub) &&
           visit(&(struct sub_interest){sub, subscription_pattern(sub), takes_retained(sub->peer)},
                 arg);
}

bool client_find_interest(struct client *c, struct subscription *sub,
                          bool (*visit)(const struct sub_interest *interest, void *arg), void *arg)
{
    if (sub != NULL)
        return visit_interest(sub, visit, arg);
    for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != NULL;) {
        if (visit_interest(sub, visit, arg))
            return true;
    }
    return false;
}

bool sub_interest_accepts(const struct sub_interest *interest, struct bytes subject,
                          uint64_t *visits)
{
    struct peer *p = interest->sub->peer;
    const struct permissions *permissions = client_of(p)->login.permissions;
    const struct message_format *format = p->kind->format;
    uint64_t steps = 0;
    bool accepts;

    if (permissions != NULL && !permissions_may_receive(permissions, subject, bytes_of("", 0)))
        return false;
    accepts = format == NULL || format->filter == NULL ||
              format->filter(p->shard->options, interest->sub, subject, &steps) == FILTER_ACCEPTS;
    *visits += steps / FILTER_STEPS_PER_VISIT;
    return accepts;
}

/* --- chunks ----------------------------------------------------------------------------------- */

static void on_chunk_due(struct deadline *deadline, uint64_t now_ns)
{
    (void)now_ns;
    peer_refill(&((struct stored_chunk *)deadline)->client->peer, REFILL_SOME);
}

/* Sets the timer that refills the client after <wait_ns>. Closes the client when out of memory. */
static void refill_in(struct client *c, uint64_t wait_ns)
{
    struct stored_chunk *chunk = &c->waiting->chunk;
    struct shard *shard = c->peer.shard;

    chunk->deadline.act = on_chunk_due;
    chunk->client = c;
    if (!timers_set(&shard->timers, &chunk->deadline.timer, shard->now_ns + wait_ns + 1))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

void client_ask_for_refill(struct client *c)
{
    refill_in(c, 0);
}

void stored_follow_client(struct client *c)
{
    struct waiting *w = c->waiting;
    bool awaits_refill = timer_is_set(&w->chunk.deadline.timer) || w->chunk.is_queued;

    if (w->shard == c->peer.shard)
        return;
    cancel_refills(w);
    if (awaits_refill)
        refill_in(c, 0);
}

bool client_has_room(const struct client *c)
{
    const struct stored_chunk *chunk = &c->waiting->chunk;

    return c->peer.outbox.pending < chunk->pending_max && chunk->ending_sub == NULL &&
           !chunk->has_failed && !peer_is_closing(&c->peer);
}

void subscription_send_stored(struct subscription *sub, struct outgoing message,
                              const struct headers_field *added)
{
    struct client *c = client_of(sub->peer);
    struct stored_chunk *chunk = &c->waiting->chunk;
    bool ended_soon = subscription_ends_soon(sub);

    /* A closing client may have lost the notice that must precede this message. */
    if (subscription_is_exhausted(sub) || chunk->has_failed || peer_is_closing(&c->peer))
        return;
    message.is_stored = true;
    chunk->has_failed = !subscriber_send(
        sub, &message, c->peer.headers || c->peer.kind->format != NULL ? added : NULL);
    /* The subscription has reached its maximum of messages, or has come near it. That cannot be handled under the
     * store's lock, so end the chunk, and leave it to stored_refill(). */
    if (subscription_is_exhausted(sub) || ended_soon != subscription_ends_soon(sub))
        chunk->ending_sub = sub;
}

/* Returns the size of the outbox at which this chunk ends. Live messages of other subscriptions may keep the outbox
 * full. A chunk is then added on top whenever the last one has been written, so stored messages do not starve.
 * The limit is at most half of max_pending, which leaves room for live messages. */
static size_t find_outbox_limit(const struct client *c)
{
    size_t half = (size_t)c->peer.shard->options->max_pending / 2;
    size_t end = STORED_READY_BYTES;

    if (c->peer.outbox.pending >= end && waiting_chunk_is_due(c, c->waiting->chunk.end_mark))
        end += c->peer.outbox.pending;
    return end < half ? end : half;
}

/* Remembers where a chunk ends in the output, and charges it to the allowance. <pending> bytes preceded it. */
static void charge_chunk(struct client *c, size_t pending)
{
    const struct refill_allowance *refills = &c->waiting->shard->refills;
    struct stored_chunk *chunk = &c->waiting->chunk;
    size_t bytes = chunk->charged_bytes + c->peer.outbox.pending - pending;

    if (c->peer.outbox.pending <= pending || chunk->pending_max == 0)
        return;
    chunk->end_mark = waiting_mark_outbox(c);
    if (refills->bytes >= refills->bytes_max && chunk->reserved_for == nullptr)
        overcommit(c, bytes);
    set_charged_bytes(c->waiting, bytes);
}

/* Lets the store send a chunk. Returns how long to wait before the next one; UINT64_MAX: no timer is needed.
 *
 * An end user is charged for the time, and so cannot keep the shard busy by asking again and again. */
static uint64_t send_chunk(struct client *c)
{
    size_t pending = c->peer.outbox.pending;
    bool is_measured = end_user_begin_work(&c->peer);
    uint64_t wait_ns;

    step_start(c->peer.shard);
    wait_ns = store_callbacks->refill(c);
    if (is_measured)
        end_user_end_work(&c->peer);
    charge_chunk(c, pending);
    return wait_ns;
}

/* Unless the client would have to wait for a chunk, the store has room to answer at once. */
void stored_request(struct subscription *inbox, struct bytes reply, struct bytes pattern)
{
    struct client *c = client_of(inbox->peer);
    const struct shard *shard = c->peer.shard;
    size_t pending = c->peer.outbox.pending;
    bool must_wait = shard->broker->is_joining || shard->refills.oldest != nullptr ||
                     shard->refills.bytes >= shard->refills.bytes_max ||
                     end_user_wait_ns(&c->peer, shard->now_ns) > 0;
    struct stored_chunk *chunk;

    if (!waiting_begin(c)) {
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
        return;
    }
    chunk = &c->waiting->chunk;
    chunk->pending_max = must_wait ? 0 : find_outbox_limit(c);
    chunk->ending_sub = nullptr;
    if (!store_callbacks->request(inbox, reply, pattern) || chunk->has_failed) {
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
        return;
    }
    charge_chunk(c, pending);
    if (chunk->ending_sub != nullptr)
        subscriber_note_delivered(chunk->ending_sub, false);
    if (stored_knows(c))
        peer_refill(&c->peer, REFILL_SOME); /* so requests in a row do not pile up */
}

bool stored_is_unwritten(const struct client *c)
{
    return c->waiting != NULL && c->waiting->chunk.charged_bytes > 0;
}

bool stored_refill(struct client *c, bool is_urgent)
{
    struct stored_chunk *chunk = &c->waiting->chunk;
    struct shard *shard = c->peer.shard;
    const struct stored_chunk *first_queued = shard->refills.oldest;
    uint64_t throttled_ns;
    uint64_t wait_ns;
    bool uses_reserve;
    bool must_queue;

    /* Return the written bytes to the allowance. Until the whole chunk is written, the size of the outbox is an upper
     * bound for the rest. */
    if (chunk->charged_bytes > 0) {
        set_charged_bytes(c->waiting, waiting_chunk_is_due(c, chunk->end_mark)
                                          ? 0
                                          : min_of(chunk->charged_bytes, c->peer.outbox.pending));
    }

    /* The client has to queue while the allowance is used up. A slow reader also yields to those that queue already. */
    uses_reserve = stored_knows(c) && !peer_is_closing(&c->peer) && enter_reserve(c);
    must_queue = !is_urgent && !uses_reserve &&
                 (shard->now_ns < stored_queue_due_ns(shard) ||
                  (reads_slowly(c) && first_queued != NULL && first_queued->client != c));
    if (!must_queue)
        leave_refill_queue(c->waiting);
    if (!stored_knows(c) || peer_is_closing(&c->peer))
        return false;

    /* A client that has to queue, or is over its limits as an end user, gets no room. The store is called anyway,
     * because only the store knows whether there is anything to wait for. */
    throttled_ns = max_of(end_user_wait_ns(&c->peer, shard->now_ns),
                          uses_reserve ? 0 : own_overcommit_wait_ns(c));
    chunk->pending_max = throttled_ns > 0 || must_queue ? 0 : find_outbox_limit(c);

    /* The store stops early for a subscription at or near its maximum. Handle that here, where the store is unlocked,
     * and let the store go on. */
    do {
        chunk->ending_sub = NULL;
        wait_ns = shard->broker->is_joining ? JOINING_RETRY_NS : send_chunk(c);
        if (chunk->ending_sub != NULL)
            subscriber_note_delivered(chunk->ending_sub, false);
    } while (chunk->ending_sub != NULL && stored_knows(c) && !shard->step.is_over);
    if (uses_reserve && chunk->charged_bytes == 0) /* the store has sent nothing */
        set_charged_bytes(c->waiting, 0);

    /* If the store has more, make sure that something asks for it: the queue, a timer, or the next write. */
    if (chunk->has_failed) {
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
    } else if (wait_ns == 0 && must_queue) {
        /* A client with an unwritten chunk stays out of the queue, since the write of that chunk will ask again. */
        if (!chunk->is_queued && chunk->charged_bytes == 0) {
            chunk->is_queued = true;
            chunk->client = c;
            if (reads_slowly(c))
                QUEUE_ADD(&c->peer.shard->refills, chunk);
            else
                QUEUE_ADD_FRONT(&c->peer.shard->refills, chunk);
        }
    } else if (wait_ns != UINT64_MAX && c->peer.outbox.pending == 0 && !peer_is_closing(&c->peer)) {
        refill_in(c, wait_ns + throttled_ns);
    }
    return wait_ns != UINT64_MAX;
}

/* --- readers ---------------------------------------------------------------------------------- */

bool stored_begin_reader(struct client *c, const struct bytes *last_id, struct bytes sid)
{
    if (!waiting_begin(c))
        return false;
    c->waiting->is_new_reader = true;
    return store_callbacks == NULL || store_callbacks->begin_reader(c, last_id, sid);
}

void stored_start_reader(struct client *c)
{
    if (!waiting_is_new_reader(c))
        return;
    c->waiting->is_new_reader = false;
    if (store_callbacks == NULL)
        client_notify(c, bytes_of("", 0), NOTICE_LIVE, bytes_of("", 0));
    else if (stored_knows(c))
        store_callbacks->start_reader(c);
}

void stored_send_notice(struct client *c, struct bytes sid, struct bytes id, struct bytes text)
{
    char memory[EVENT_ID_MAX + 64];
    struct buffer end = buffer_over(memory, sizeof memory);

    BUFFER_FORMAT(&end, id.len > 0 ? " " CATCH_UP_PREFIX "%" : "%", id);
    buffer_printf(&end, " %zu\r\n", text.len);
    PEER_SEND(&c->peer, bytes_of_str("MSG " CATCH_UP_SUBJECT " "), sid, buffer_bytes(&end), text,
              bytes_of_str("\r\n"));
}

void client_notify(struct client *c, struct bytes sid, enum notice notice, struct bytes id)
{
    if (c->peer.kind->format != NULL)
        client_protocols[c->port_kind].notify(c, notice, id);
    else
        stored_send_notice(c, sid, id, bytes_of_str(notice_name(notice)));
}

void stored_refuse_reader(struct client *c, struct bytes sid, struct bytes pattern, enum status why)
{
    struct buffer text = {.max = SIZE_MAX / 2};

    peer_log_refusal(&c->peer, why);
    if (pattern.len > 0) /* without one, the client only asks whether the server has readers */
        client_note_refused_subscription(c, pattern, why);
    if (why == STATUS_DENIED)
        BUFFER_FORMAT(&text, "refused Permissions Violation for Subscription to \"%\"", pattern);
    else
        buffer_printf(&text, "refused %s", status_text(why));
    if (text.has_failed)
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
    stored_send_notice(c, sid, bytes_of("", 0), buffer_bytes(&text));
    buffer_fini(&text);
}

/* --- the calls of sessions and protocols: see api/history.h ----------------------------------- */

void client_send_count(struct client *c, const struct count_request *request, enum status st,
                       uint64_t count)
{
    char text[sizeof "count " + BYTES_U64_MAX];
    struct buffer notice = buffer_over(text, sizeof text);

    if (c->peer.kind->format != nullptr) {
        client_notify(c, request->address, NOTICE_COUNT,
                      bytes_of(text, st == STATUS_OK ? bytes_put_u64(text, count) : 0));
    } else if (st != STATUS_OK) {
        stored_refuse_reader(c, request->address, request->pattern, st);
    } else {
        buffer_printf(&notice, "%s ", notice_name(NOTICE_COUNT));
        buffer_put_u64(&notice, count);
        stored_send_notice(c, request->address, bytes_of("", 0), buffer_bytes(&notice));
    }
}

void stored_count(struct client *c, const struct count_request *request)
{
    if (store_callbacks == nullptr)
        client_send_count(c, request, STATUS_OK, 0);
    else if (waiting_begin(c) && store_callbacks->count(c, request))
        peer_refill(&c->peer, REFILL_SOME); /* so requests in a row do not pile up */
    else
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

void client_count_values(struct client *c, struct bytes pattern)
{
    stored_count(c, &(struct count_request){.pattern = pattern, .address = bytes_of("", 0)});
}

void client_resume_after(struct client *c, struct bytes id)
{
    if (!stored_begin_reader(c, id.len > 0 ? &id : NULL, bytes_of("", 0)))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

void client_limit_history(struct client *c, uint64_t last, const char *until)
{
    if (stored_knows(c) && (last != UINT64_MAX || until != NULL) &&
        !store_callbacks->limit_reader(c, last, until, false))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

void client_read_page(struct client *c, uint64_t limit, const char *before)
{
    if (stored_knows(c) && !store_callbacks->limit_reader(c, limit, before, true))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

bool client_is_event_id(struct client *c, struct bytes text)
{
    return store_callbacks != nullptr && store_callbacks->is_event_id(c->account, text);
}

bool client_hold_value(struct client *c, enum hold_request request, struct bytes subject,
                       struct bytes body)
{
    const struct permissions *p = c->login.permissions;

    return store_callbacks != NULL &&
           (request == HOLD_END || p == NULL || permissions_may_publish(p, subject)) &&
           waiting_begin(c) && store_callbacks->hold(c, request, subject, body);
}

bool client_holds_published_values(const struct client *c)
{
    const struct protocol *protocol = &client_protocols[c->port_kind];

    return protocol->holds_values == nullptr || protocol->holds_values(c);
}

bool client_is_overtaken(struct client *c, struct bytes subject, uint64_t time_ns)
{
    return store_callbacks != NULL && store_callbacks->is_overtaken(c, subject, time_ns);
}

enum confirmation client_await_stored(struct client *c, struct buffer *id)
{
    return stored_knows(c) ? store_callbacks->await(c, id) : CONFIRMATION_DONE;
}
