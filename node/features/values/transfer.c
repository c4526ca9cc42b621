/* transfer: sends entries, tombstones and holds to another server, and stores those that it sends. exchange.h
 * declares the functions, and exchange.c decides when to ask for a transfer.
 *
 * A transfer answers WANT. It goes out in portions whenever the link has room: first the holds, then the entries in
 * the order of time, and on a route the tombstones and DONE. Each entry or tombstone is one line with a payload:
 *
 *     LVAL account subject kind version age sequence time end-user header-size size
 *
 * The kind is "message", "retained", or "gone" for a tombstone. The sequence is 0 if it would mean nothing to the
 * receiver: for a local sequence, and always on a leaf connection. The receiver then compares the value with its
 * own, and gives it a new stamp if it wins.
 *
 * A leaf connection transfers no history. There, "gone" is a *probe*: it names the version of a history message, and a
 * receiver that lacks this message gives its readers a gap. */
#include "node/features/values/dispatch.h"
#include "node/features/values/exchange.h"
#include "node/features/values/scan.h"
#include "node/features/values/store_client.h"

#include <stdlib.h>

#define VISITS_MAX 1000 /* of one portion */
/* If a transfer meets more tombstones, they change faster than they are sent. */
#define TOMBSTONES_MAX 250000
#define WANT_BYTES_MAX ((size_t)16 << 10) /* on a leaf connection */

/* The output of one transfer_send(). It is collected under the locks of the stores, and sent afterwards. */
struct portion {
    struct store_link_view link;
    struct buffer out;
    uint64_t visits;
};

/* --- beginning and end ------------------------------------------------------------------------ */

void transfer_end(struct transfer *transfer)
{
    version_vector_clear(&transfer->has);
    free(transfer->done);
    *transfer = (struct transfer){0};
}

/* Begins to send the entries after <start_ns>, or none if that is NEVER. Only nodes get tombstones. */
static void begin_transfer(struct exchange *x, uint64_t start_ns)
{
    x->transfer.is_running = true;
    x->transfer.after = entry_key_behind(start_ns);
    x->transfer.until_ns = x->store->sequences.newest_ns;
    x->transfer.tombstone_change = exchange_is_route(x) && start_ns != NEVER ? 0 : NEVER;
}

/* Whether the sequences may cover messages that this node has yet to fetch, because its rules have changed. */
static bool is_refetching(const struct store *store)
{
    for (const struct exchange *x = store->exchanges; x != NULL; x = x->next) {
        if (exchange_is_route(x) && x->wants_history &&
            (!x->has_greeting || x->must_ask || x->is_asked))
            return true;
    }
    return false;
}

/* Reads the WANT of a node into a version vector, and begins the transfer. Prepares DONE now, because the transfer
 * may leave out entries that arrive later, and DONE must not claim these. */
static enum status begin_for_node(struct exchange *x, struct bytes words)
{
    bool wants_retained = headers_mention(words, "retained");
    bool wants_values = bytes_skip(&words, " all");
    const struct sequences *sequences = &x->store->sequences;
    struct version_vector *has = &x->transfer.has;
    bool is_unsure = is_refetching(x->store);
    struct buffer done = {.max = SIZE_MAX / 2};
    struct progress progress;

    if ((!wants_values && !bytes_skip(&words, " new")) ||
        !bytes_take_u64(&words, STAMP_NS_MAX, &has->default_ns))
        return STATUS_BAD_ARGUMENTS;
    if (headers_mention(words, "joining"))
        x->sent_check = CHECK_OF_JOINING;
    if (!version_vector_align(has, sequences))
        return STATUS_OUT_OF_MEMORY;
    while (progress_parse(&words, &progress)) {
        const struct sequence *sequence = sequences_find(sequences, (uint32_t)progress.id);

        /* Go back to the holes that the other node has skipped if it wants all, or if this node has more of them. */
        if (sequence != NULL) {
            has->items[sequence - sequences->items].time_ns =
                wants_values || sequence->complete_ns > progress.complete_ns ? progress.complete_ns
                                                                             : progress.settled_ns;
        }
    }
    buffer_put_u64(&done, sequences->horizon_ns);
    for (uint32_t i = 0; i < sequences->count; i++) {
        struct sequence sequence = sequences->items[i];

        sequence.complete_ns = is_unsure ? 0 : sequence.complete_ns;
        if (((sequence.id & SEQUENCE_LOCAL) != 0 && !wants_values) ||
            ((sequence.id & SEQUENCE_KIND_MASK) == SEQUENCE_RETAINED && !wants_retained))
            has->items[i].time_ns = NEVER;
        else
            progress_write(progress_of(&sequence), &done);
    }
    x->transfer.done = buffer_finish(&done);
    if (x->transfer.done == NULL)
        return STATUS_OUT_OF_MEMORY;
    begin_transfer(x, version_vector_start(has, sequences, false, NULL));
    return STATUS_OK;
}

/* Begins to send all values that match <patterns>. A message that another shard is delivering right now may miss
 * both the partner's new interest and this transfer. So the latest values are offered once more. */
static enum status begin_for_leaf(struct exchange *x, struct bytes patterns)
{
    uint64_t wall_ns = x->store->wall_ns;

    if (patterns.len > WANT_BYTES_MAX)
        return STATUS_BAD_ARGUMENTS;
    if (x->patterns == NULL)
        x->probed_change = x->store->change;
    free(x->patterns);
    x->patterns = bytes_dup(patterns);
    if (x->patterns == NULL)
        return STATUS_OUT_OF_MEMORY;
    begin_transfer(x, 0);
    x->transfer.probe_from_ns = x->follows_outage ? 0 : wall_ns - min_of(wall_ns, LAG_NS);
    exchange_offer(x, wall_ns - min_of(wall_ns, IN_FLIGHT_NS));
    return STATUS_OK;
}

enum status transfer_on_want(struct exchange *x, struct bytes words)
{
    enum status st;

    transfer_end(&x->transfer);
    store_write(x->store, x->partner->home);
    st = exchange_is_route(x) ? begin_for_node(x, words) : begin_for_leaf(x, words);
    store_write_end(x->store, x->partner->home);
    return st;
}

bool transfer_prepare(struct exchange *x)
{
    struct store *store = x->store;
    struct hold_cursor holds = x->holds;
    struct hold_change change;

    if (x->missed_ns != NEVER && (x->transfer.is_running || store->now_ns < x->offer_ns)) {
        store_maintain_in(store, TICK_NS);
    } else if (x->missed_ns != NEVER) {
        begin_transfer(x, x->missed_ns - min_of(x->missed_ns, 1));
        x->missed_ns = NEVER;
    }
    return x->transfer.is_running || presence_read(store, x->partner->outward, &holds, &change);
}

/* --- sending ---------------------------------------------------------------------------------- */

static bool has_room(struct portion *p)
{
    return p->out.len < p->link.portion_bytes && p->visits++ < VISITS_MAX;
}

/* The numbers of an LVAL line. This file reads the first WORDS of them, and the link's parser reads the sizes. */
enum { VERSION, AGE, SEQUENCE, TIME, END_USER, WORDS, HEADER_SIZE = WORDS, SIZE, NUMBERS };

static void write_line(const struct exchange *x, struct portion *p, const struct subject *s,
                       const char *kind, const uint64_t numbers[NUMBERS], struct bytes payload)
{
    if (!link_may_send(x->partner->link, x->store->account, subject_name(s)))
        return;
    BUFFER_FORMAT(&p->out, "LVAL % % %", bytes_of_str(exchange_is_route(x) ? x->store->name : "-"),
                  subject_name(s), bytes_of_str(kind));
    for (int i = 0; i < NUMBERS; i++) {
        buffer_put_str(&p->out, " ");
        buffer_put_u64(&p->out, numbers[i]);
    }
    BUFFER_FORMAT(&p->out, "\r\n%\r\n", payload);
}

static void write_tombstone(const struct exchange *x, struct portion *p, const struct subject *s,
                            uint32_t sequence_id, uint64_t time_ns)
{
    if (exchange_is_route(x) && (sequence_id & SEQUENCE_LOCAL) == 0) {
        write_line(x, p, s, "gone",
                   (const uint64_t[NUMBERS]){[SEQUENCE] = sequence_id, [TIME] = time_ns},
                   bytes_of("", 0));
    }
}

/* Writes one entry. A history message that exceeds the partner's max_payload becomes a tombstone, so its readers get a
 * gap. */
static void write_entry(const struct exchange *x, struct portion *p, const struct entry *e)
{
    struct bytes payload = p->link.has_headers ? bytes_of(e->payload, e->size) : entry_body(e);
    uint64_t numbers[NUMBERS] = {
        [VERSION] = e->version_ns,
        [AGE] = min_of(entry_age_ns(e, shard_view(p->link.shard).now_ns), STAMP_NS_MAX),
        [HEADER_SIZE] = payload.len - entry_body(e).len,
        [SIZE] = payload.len};

    if (exchange_is_route(x) && (e->sequence_id & SEQUENCE_LOCAL) == 0) {
        numbers[SEQUENCE] = e->sequence_id;
        numbers[TIME] = e->time_ns;
        numbers[END_USER] = e->end_user;
    } else if (e != e->subject->value) {
        return;
    }
    if (payload.len <= p->link.payload_max) {
        write_line(x, p, e->subject, e->subject->rule->is_retained ? "retained" : "message",
                   numbers, payload);
    } else if (e->is_kept) {
        write_tombstone(x, p, e->subject, e->sequence_id, e->time_ns);
    }
}

/* Writes a probe for the subject of <e>, unless the message has come from the hubs and would go back there. */
static void write_probe(const struct exchange *x, struct portion *p, const struct entry *e,
                        uint32_t sequence_id, uint64_t version_ns)
{
    uint64_t age_ns = min_of(entry_age_ns(e, shard_view(p->link.shard).now_ns), STAMP_NS_MAX);

    if (x->partner->outward == HOLDS_DOWN || (sequence_id & SEQUENCE_LOCAL) == 0) {
        write_line(x, p, e->subject, "gone",
                   (const uint64_t[NUMBERS]){[VERSION] = version_ns, [AGE] = age_ns},
                   bytes_of("", 0));
    }
}

/* The last value does not show what a leaf connection has missed, because a live message can have replaced it. So each
 * recent history message needs a probe, and so does the newest of the earlier ones. */
static bool needs_probe(const struct exchange *x, const struct entry *e)
{
    const struct entry *next;

    if (exchange_is_route(x) || !e->is_kept)
        return false;
    next = entry_after(e->subject->history, IN_HISTORY, entry_key_of(e));
    return next == NULL || next->time_ns >= x->transfer.probe_from_ns;
}

/* This function, write_entries() and write_tombstones() return true if they have written all, and false if they need
 * another portion. */
static bool write_holds(struct exchange *x, struct portion *p)
{
    struct hold_change change;

    while (has_room(p) && !presence_has_outrun(x->store, x->partner->outward, &x->holds)) {
        if (!presence_read(x->store, x->partner->outward, &x->holds, &change))
            return true;
        if (!link_may_send(x->partner->link, x->store->account, subject_name(change.subject)))
            continue;
        exchange_begin_line(x, "HOLD", &p->out);
        BUFFER_FORMAT(&p->out, " % %\r\n", subject_name(change.subject),
                      bytes_of_str(change.is_held ? "yes" : value_end_names[change.why]));
        if (change.is_held && change.subject->value != NULL)
            write_entry(x, p, change.subject->value);
    }
    p->visits = VISITS_MAX;
    return false;
}

/* A node wants what its version vector lacks. A leaf connection wants what matches its patterns. */
static bool is_wanted(const struct exchange *x, struct portion *p, const struct entry *e)
{
    const struct subject *s = e->subject;
    struct bytes pattern;

    if (exchange_is_route(x))
        return e->time_ns > version_vector_time(&x->transfer.has, e->sequence_id);
    for (struct bytes rest = bytes_of_str(x->patterns); bytes_take_word(&rest, &pattern);
         p->visits++) {
        if (interest_is_for_retained(pattern) ? s->rule->is_retained
                                              : subject_matches(pattern, subject_name(s)))
            return true;
    }
    return false;
}

static bool write_entries(struct exchange *x, struct portion *p)
{
    struct transfer *t = &x->transfer;
    const struct entry *e;
    struct scan scan;

    scan_init(&scan, x->store, SCAN_ALL, NULL);
    scan_begin(&scan, t->after, SCAN_FORWARD);
    for (; (e = scan_next(&scan)) != NULL && e->time_ns <= t->until_ns;
         t->after = entry_key_of(e)) {
        if (!has_room(p))
            return false;
        if (!is_wanted(x, p, e))
            continue;
        if (exchange_is_route(x) || e->subject->link_cid != (uint32_t)p->link.cid)
            write_entry(x, p, e);
        if (needs_probe(x, e))
            write_probe(x, p, e, e->sequence_id, e->version_ns);
    }
    return true;
}

/* Tombstones come last, so they include the entries that were removed before their turn. */
static bool write_tombstones(struct exchange *x, struct portion *p)
{
    struct transfer *t = &x->transfer;

    for (const struct tombstone *tombstone;
         (tombstone = tombstone_after(x->store, t->tombstone_change)) != NULL;
         t->tombstone_change = tombstone->change) {
        if (!has_room(p))
            return false;
        if (++t->tombstone_count > TOMBSTONES_MAX)
            break;
        if (tombstone->time_ns > version_vector_time(&t->has, tombstone->sequence_id))
            write_tombstone(x, p, tombstone->subject, tombstone->sequence_id, tombstone->time_ns);
    }
    return true;
}

/* Tells a leaf connection of the messages that this node has missed itself. */
static bool write_missed(struct exchange *x, struct portion *p)
{
    for (const struct tombstone *t; (t = tombstone_after(x->store, x->probed_change)) != NULL;
         x->probed_change = t->change) {
        if (!has_room(p))
            return false;
        if (t->link_cid != 0 && t->link_cid != (uint32_t)p->link.cid && t->subject->value != NULL)
            write_probe(x, p, t->subject->value, t->sequence_id, t->time_ns);
    }
    return true;
}

/* Writes DONE. Tombstones that were not sent are reported as forgotten, so the partner's readers still get their
 * gaps. */
static void write_done(const struct exchange *x, struct portion *p)
{
    struct bytes words = bytes_of_str(x->transfer.done);

    exchange_begin_line(x, "DONE ", &p->out);
    buffer_put(&p->out, bytes_take_until(&words, ' '));
    for (struct progress progress; progress_parse(&words, &progress);) {
        const struct sequence *sequence =
            sequences_find(&x->store->sequences, (uint32_t)progress.id);
        bool has_all = sequence != NULL && x->transfer.tombstone_count <= TOMBSTONES_MAX;

        progress.forgotten_ns =
            min_of(progress.settled_ns, has_all ? sequence->forgotten_ns : NEVER);
        progress_write(progress, &p->out);
    }
    buffer_put_str(&p->out, "\r\n");
    if (x->sent_check == CHECK_OF_JOINING)
        buffer_printf(&p->out, "LVSYNC %s CHECK %d\r\n", x->store->name, CHECK_OF_JOINING);
}

/* Returns true if the exchange has nothing left to send. Holds come first, because the partner ignores a presence
 * value that nobody holds. */
static bool write_exchange(struct exchange *x, struct portion *p)
{
    if (!x->has_greeting || x->rules_digest == 0)
        return true;
    if (!write_holds(x, p) ||
        (x->transfer.is_running &&
         !(write_entries(x, p) &&
           (exchange_is_route(x) ? write_tombstones(x, p) : write_missed(x, p)))))
        return false;
    if (x->transfer.done != NULL)
        write_done(x, p);
    transfer_end(&x->transfer);
    return true;
}

void transfer_send(struct partner *partner)
{
    struct portion p = {.link = store_link_view(partner->link), .out.max = SIZE_MAX / 2};
    struct exchange *x;

    while ((x = partner->oldest) != NULL && has_room(&p)) {
        QUEUE_REMOVE(partner, x);
        account_lock_read(&x->store->lock);
        x->is_sending = !write_exchange(x, &p);
        account_lock_read_end(&x->store->lock);
        if (x->is_sending)
            QUEUE_ADD(partner, x);
    }
    shard_count_work(partner->home, p.visits);
    link_send_text(partner->link, &p.out);
    buffer_fini(&p.out);
    if (x != NULL && partner->link != NULL && !link_wait_for_room(partner->link))
        store_wake(x->store, partner->home);
}

/* --- receiving -------------------------------------------------------------------------------- */

static bool may_take(const struct exchange *x, struct bytes subject)
{
    return subject_is_matchable(subject) && !storable_excludes(subject) &&
           link_may_take(x->partner->link, x->store->account, subject);
}

void transfer_on_hold(struct exchange *x, struct bytes words)
{
    struct bytes subject = bytes_take_until(&words, ' ');
    enum hold_direction inward = x->partner->outward == HOLDS_UP ? HOLDS_DOWN : HOLDS_UP;
    bool is_held = bytes_equal_str(words, "yes");
    struct store *store = x->store;
    const struct rule *rule;

    if (is_held ? !may_take(x, subject) : !subject_is_matchable(subject))
        return;
    store_write(store, x->partner->home);
    rule = store_open_subject(store, subject, false);
    if (store->pinned != NULL && !is_held) {
        presence_release(store, x->holder, store->pinned,
                         bytes_equal_str(words, value_end_names[VALUE_NODE_LOST])
                             ? VALUE_NODE_LOST
                             : VALUE_CLIENT_GONE);
    } else if (rule != NULL && rule->grace_ns > 0 && subject.len <= LAST_VALUE_SUBJECT_MAX) {
        if (store->pinned == NULL || (!presence_hold(store, &x->holder, inward, store->pinned) &&
                                      presence_has_room(store, store->pinned)))
            x->partner->has_missed_line = true;
    }
    store_write_end(store, x->partner->home);
}

/* Whether a value without a sequence beats that of the pinned subject.
 *
 * Each node gives the message of a nats-server a version of its own. So between nodes, an equal body is the same
 * message, and a value that has just arrived live is at least as good as any other. */
static bool wins_comparison(const struct exchange *x, const struct addition *a)
{
    struct bytes body = bytes_after(a->message.payload, a->message.header_len);
    struct store *store = x->store;
    const struct subject *s = store->pinned;

    if (store_compare(s, a->stamp.version_ns, body) <= 0)
        return false;
    if (!exchange_is_route(x) || s == NULL || s->value == NULL)
        return true;
    if (bytes_equal(body, entry_body(s->value)))
        return false;
    exchange_compare_later(store); /* the other node may just be behind */
    return s->link_cid != 0 || entry_age_ns(s->value, store->now_ns) >= IN_FLIGHT_NS;
}

/* Messages without a stamp join a local sequence if they come from another node or a hub. */
static uint32_t local_flag(const struct exchange *x)
{
    return x->partner->outward == HOLDS_UP ? SEQUENCE_LOCAL : 0;
}

/* Gives a value that has won the comparison a stamp of this node, but keeps its version. It uses two times. With a
 * history, the first is for a tombstone: the messages before this value are unknown, so readers must get a gap. */
static void enter_value(const struct exchange *x, const struct rule *rule, struct addition *a)
{
    struct store *store = x->store;
    uint64_t version_ns = a->stamp.version_ns;

    sequences_stamp(store, rule_kind(rule) | local_flag(x), 2, &a->stamp);
    sequences_note_messages(store, &a->stamp, 2);
    if (rule->keep > 0)
        tombstone_add(store, store->pinned, a->stamp.sequence_id, a->stamp.time_ns);
    a->stamp.time_ns++;
    a->stamp.version_ns = version_ns;
    if (rule->keep > 0)
        dispatch_queue_message(store, NULL, &a->stamp);
}

/* Whether this node would have removed the entry by now, or has done so. */
static bool is_obsolete(const struct exchange *x, const struct rule *rule, const struct addition *a)
{
    const struct store *store = x->store;
    const struct sequence *sequence = sequences_find(&store->sequences, a->stamp.sequence_id);

    if (a->message.payload.len == a->message.header_len && rule->keep == 0)
        return a->age_ns >= DELETION_NS;
    /* A starting node has not seen the grace time begin, and the value's client may reconnect to it. */
    if (rule->grace_ns > 0 && !presence_is_held(store->pinned) &&
        !(exchange_is_route(x) && shard_view(x->partner->home).is_joining))
        return true;
    if (a->stamp.version_ns <= rule->evicted_ns &&
        (sequence == NULL ? !subject_has_value(store->pinned)
                          : a->stamp.time_ns <= sequence->complete_ns))
        return true;
    /* An expired value must still end an older one. */
    return a->age_ns >= rule->max_age_ns && !subject_has_value(store->pinned);
}

/* Schedules a transfer to the leaf connections, which have not received something at <time_ns> live. */
static void offer_from(struct store *store, uint64_t time_ns)
{
    store->offered_ns = min_of(store->offered_ns, time_ns);
    store_maintain_in(store, TICK_NS);
}

/* Adds a tombstone for history messages of the pinned subject that have never arrived here. */
static void add_missed(const struct exchange *x, const struct stamp *stamp)
{
    struct store *store = x->store;
    struct tombstone *tombstone =
        tombstone_add(store, store->pinned, stamp->sequence_id, stamp->time_ns);

    if (tombstone == NULL || (exchange_is_route(x) && shard_view(x->partner->home).is_joining))
        return;
    tombstone->link_cid = (uint32_t)store_link_view(x->partner->link).cid;
    offer_from(store, store->sequences.newest_ns);
}

void transfer_add_gap(const struct exchange *x, uint64_t version_ns)
{
    struct stamp stamp = {.version_ns = version_ns};

    sequences_stamp(x->store, SEQUENCE_KEPT | local_flag(x), 1, &stamp);
    sequences_note_messages(x->store, &stamp, 1);
    add_missed(x, &stamp);
    dispatch_queue_message(x->store, NULL, &stamp);
}

/* Whether the pinned subject has the history message with this version, or a tombstone that may stand for it. */
static bool knows_version(const struct store *store, uint64_t version_ns)
{
    const struct subject *s = store->pinned;
    const struct entry *e = entry_after(s->history, IN_HISTORY, entry_key_behind(version_ns - 1));

    for (const struct tombstone *t = s->tombstones; t != NULL; t = t->next) {
        if (t->time_ns >= version_ns)
            return true;
    }
    /* The time of a message is its version, plus the delay with which it has arrived. */
    for (int i = 0; e != NULL && e->version_ns != version_ns && i < VISITS_MAX; i++)
        e = entry_after(s->history, IN_HISTORY, entry_key_of(e));
    return e != NULL && e->version_ns == version_ns;
}

/* A subject without a value needs no gap here, because a value follows that wins: see enter_value(). */
static void take_probe(const struct exchange *x, const struct addition *a)
{
    struct store *store = x->store;
    uint64_t version_ns = a->stamp.version_ns;
    const struct rule *rule;

    store_write(store, x->partner->home);
    rule = store_open_subject(store, a->message.subject, false);
    if (rule != NULL && rule->keep > 0 && store->pinned != NULL && store->pinned->value != NULL &&
        a->age_ns < rule->max_age_ns && version_ns > rule->evicted_ns &&
        arrivals_accept_time(store, x->partner->link, version_ns) &&
        !knows_version(store, version_ns))
        transfer_add_gap(x, version_ns);
    store_write_end(store, x->partner->home);
}

/* Applies a received entry or tombstone to the pinned subject. Returns whether subscribers must get the subject's
 * value. */
static bool take_entry(struct exchange *x, const struct rule *rule, struct addition *a,
                       bool is_tombstone)
{
    struct store *store = x->store;
    struct subject *s = store->pinned;
    bool had_value = subject_has_value(s);
    bool may_cross = a->stamp.sequence_id != 0 && s != NULL && entry_has_local_version(s->value);

    if (a->stamp.sequence_id != 0)
        sequences_note_time(store, a->stamp.sequence_id, a->stamp.time_ns);
    if (is_tombstone || is_obsolete(x, rule, a)) {
        if (sequence_is_kept(a->stamp.sequence_id))
            add_missed(x, &a->stamp);
        return false;
    }
    if (a->stamp.sequence_id == 0 && !wins_comparison(x, a))
        return false;
    if (a->stamp.sequence_id == 0)
        enter_value(x, rule, a);
    store_add(store, rule, a);
    if (a->is_new && rule->grace_ns > 0)
        presence_note_message(store, s, NULL);
    x->has_missed_entry |= a->is_missing;
    x->partner->has_missed_line |= a->is_missing && rule->grace_ns > 0;
    if (a->is_new && a->age_ns < rule->max_age_ns)
        arrivals_add_gap_if_late(store, &a->stamp, x->wants_history);
    x->taken += a->is_new;
    store->figures.fetched += a->is_new;
    if (a->is_new && rule->keep > 0)
        offer_from(store, a->stamp.time_ns);
    if (!a->is_new || !a->has_won || (s->value != NULL && a->age_ns >= entry_expiry_ns(s->value)))
        return false;
    if (may_cross)
        exchange_compare_later(store); /* the former value may win at another node */
    offer_from(store, a->stamp.time_ns);
    if (!had_value && !subject_has_value(s))
        return false; /* with a new number, other shards would drop the earlier deletion */
    s->number = ++store->node->number;
    s->seen_shards = 0;
    return true;
}

/* Whether a value from a leaf connection can win, and fits into the rate limit. Values that cannot win are not
 * charged. Otherwise each repeated transfer would spend the limit on the same first values, and never reach the
 * rest. */
static bool passes_rate_limit(struct exchange *x, const struct addition *a)
{
    struct store *store = x->store;
    struct shard *home = x->partner->home;
    int order;

    account_lock_read(&store->lock);
    order = store_compare(subject_find(store, a->message.subject), a->stamp.version_ns,
                          bytes_after(a->message.payload, a->message.header_len));
    account_lock_read_end(&store->lock);
    if (order <= 0 || link_pay(x->partner->link, a->message.payload.len))
        return order > 0;
    store_write(store, home);
    exchange_ask_later(x);
    store_write_end(store, home);
    return false;
}

/* If arrivals_accept_time() refuses the stamp, derives a version from the entry's age. Ages do not depend on wall
 * clocks, so the younger value wins. */
static void check_stamp(const struct exchange *x, struct addition *a)
{
    struct store *store = x->store;

    store_write(store, x->partner->home);
    if (!arrivals_accept_time(store, x->partner->link,
                              max_of(a->stamp.version_ns, a->stamp.time_ns))) {
        const struct subject *s = subject_find(store, a->message.subject);

        a->stamp =
            (struct stamp){.version_ns = store->wall_ns - min_of(store->wall_ns, a->age_ns) + 1};
        if (s != NULL && s->value != NULL &&
            a->age_ns + IN_FLIGHT_NS < entry_age_ns(s->value, store->now_ns))
            a->stamp.version_ns = max_of(a->stamp.version_ns, s->value->version_ns + 1);
    }
    store_write_end(store, x->partner->home);
}

enum status transfer_on_entry(struct exchange *x, const struct event *entry)
{
    struct addition a = {.message = *entry,
                         .link_cid = (uint32_t)store_link_view(x->partner->link).cid};
    struct bytes words = bytes_trim(entry->args);
    struct bytes kind = bytes_take_until(&words, ' ');
    struct shard *home = x->partner->home;
    struct store *store = x->store;
    const struct rule *rule;
    uint64_t n[WORDS];
    bool must_publish;

    for (int i = 0; i < WORDS; i++) {
        if (!bytes_take_u64(&words, i == SEQUENCE ? UINT32_MAX : STAMP_NS_MAX, &n[i]))
            return STATUS_BAD_ARGUMENTS;
    }
    a.age_ns = n[AGE];
    if (exchange_is_route(x) && n[TIME] > 0 && n[TIME] >= n[VERSION])
        a.stamp = (struct stamp){
            .time_ns = n[TIME], .sequence_id = (uint32_t)n[SEQUENCE], .end_user = n[END_USER]};
    a.stamp.version_ns = max_of(n[VERSION], 1);
    if (!may_take(x, entry->subject))
        return STATUS_OK;
    if (!exchange_is_route(x) && bytes_equal_str(kind, "gone")) {
        take_probe(x, &a);
        return STATUS_OK;
    }
    check_stamp(x, &a);
    if (!exchange_is_route(x) && !passes_rate_limit(x, &a))
        return STATUS_OK;
    store_write(store, home);
    if (x->is_asked)
        x->ask_ns = store->now_ns;
    rule = store_open_subject(store, entry->subject, bytes_equal_str(kind, "retained"));
    must_publish = rule != NULL && take_entry(x, rule, &a, bytes_equal_str(kind, "gone"));
    store_write_end(store, home);
    if (must_publish)
        dispatch_publish_value(store, home, entry->subject, 0);
    return x->partner->has_missed_line ? STATUS_OUT_OF_MEMORY : STATUS_OK;
}
