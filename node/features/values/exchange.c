/* Anti-entropy: finds out what this node lacks, and asks other nodes for it. exchange.h lists the lines of the
 * protocol, and transfer.c answers the requests.
 *
 * Nodes compare *progress*, which is the time up to which they have each sequence. For example, node A has published
 * messages at the times 10, 20 and 30, and a partition has kept the last two from node B. When the route opens again
 * (only the lines that repair B are shown, in short):
 *
 *     A to B   HAVE a:30          B learns that sequence a goes up to 30, and sets <must_ask>
 *     B to A   WANT a:10          B says what it has, and sets <is_asked>
 *     A to B   LVAL 20, LVAL 30   the transfer
 *     A to B   DONE a:30          B adopts this progress, even if A had evicted or replaced some of the messages
 *
 * While the route is open, a later stamp or "HAVE more" reveals a lost message as a hole. If the hole lasts, this node
 * asks all partners, one after another. If none can fill the hole, it is skipped, and readers get a gap.
 *
 * Progress can be trusted fully only between nodes with equal rules and no permissions on the route
 * (exchange_is_equal()). Any other partner may have left out subjects. If this node has had to adopt the progress of
 * such a partner for a third node, it asks each equal partner once for everything (begin_full_sync()).
 *
 * The handlers of lines and link events mostly set flags. exchange_maintain() turns these into lines. */
#include "node/features/values/exchange.h"

#include "node/auth/auth.h"
#include "node/features/values/confirm.h"
#include "node/features/values/markers.h"
#include "node/features/values/store_client.h"

#include <stdio.h>
#include <stdlib.h>

/* A store that changes sends "HAVE more" at this interval, each time to one node. */
#define ANNOUNCE_NS CLOCK_NS_PER_SEC
/* A node that has not loaded the account gets HAVE again at this interval. */
#define REMIND_NS (10 * CLOCK_NS_PER_SEC)
/* If a node sends nothing for this long after WANT, the next node is asked, too. */
#define SILENT_NS CLOCK_NS_PER_SEC
#define STALL_NS (30 * CLOCK_NS_PER_SEC) /* see exchange_delays_readiness() */
#define RETRY_NS CLOCK_NS_PER_SEC        /* before a failed transfer is repeated */
#define NAME_SIZE 512
#define REPAIRED_WORD " repaired=" /* ends a HAVE */

/* --- lines ------------------------------------------------------------------------------------ */

void exchange_begin_line(const struct exchange *x, const char *word, struct buffer *out)
{
    out->max = SIZE_MAX / 2;
    BUFFER_FORMAT(out, "LVSYNC % %", bytes_of_str(x->store->name), bytes_of_str(word));
}

void exchange_send_line(const struct exchange *x, struct buffer *line)
{
    if (line->len > 0)
        buffer_put_str(line, "\r\n");
    if (x->partner->link != NULL)
        link_send_text(x->partner->link, line);
    buffer_fini(line);
}

/* Writes HAVE, with the progress of the sequences that have advanced since the last HAVE to this partner. */
static void write_have(struct exchange *x, const char *word, struct buffer *out)
{
    const struct store *store = x->store;

    exchange_begin_line(x, word, out);
    if (store->rules_digest != 0) {
        buffer_printf(out, " %llu %u", (unsigned long long)store->rules_digest,
                      store->sequences.node_id);
        for (uint32_t i = 0; i < store->sequences.count; i++) {
            if (store->sequences.items[i].change > x->announced)
                progress_write(progress_of(&store->sequences.items[i]), out);
        }
        if (x->repaired_node_id != 0)
            buffer_printf(out, REPAIRED_WORD "%u", x->repaired_node_id);
    } else {
        buffer_put_str(out, " 0 0");
    }
    x->repaired_node_id = 0;
    x->announced = store->change;
    x->announced_ns = store->now_ns;
    x->must_announce = false;
}

static bool is_ready_node(const struct exchange *x)
{
    return x->partner->link != NULL && !link_view(x->partner->link).info->unready;
}

/* A node with other rules may lack subjects, so it cannot replace one with equal rules. */
static unsigned rank_as_source(const struct exchange *x)
{
    return exchange_is_equal(x) ? 2 : 1;
}

/* Whether the partner is ready, and no ready node that is as good a source has completed a transfer yet. */
static bool is_needed_source(const struct exchange *x)
{
    return is_ready_node(x) && rank_as_source(x) > x->store->supplied_rank;
}

/* Whether the next WANT asks for a sequence from its beginning. See close_exchange(). */
static bool wants_whole_sequence(const struct exchange *x, uint32_t id)
{
    return (id & SEQUENCE_NODE_MASK) == x->lost_node_id &&
           (!sequence_is_history(id) || x->wants_lost_history);
}

/* Writes WANT. A node answers with all of each sequence that the line leaves out. */
static void write_want(struct exchange *x, struct buffer *out)
{
    const struct store *store = x->store;
    /* An old cluster has so many sequences that the horizon rises during the first transfer. If that transfer is
     * interrupted, this node lacks entries before its horizon. */
    bool omits_progress =
        x->wants_everything || (store->sequences.horizon_ns > 0 && is_needed_source(x));

    x->must_ask = x->has_missed_entry = false;
    x->is_asked = true;
    x->was_unready = !is_ready_node(x);
    x->ask_ns = store->now_ns;
    exchange_begin_line(x, "WANT", out);
    buffer_printf(out, " %s %llu", x->wants_skipped ? "all" : "new",
                  omits_progress ? 0 : (unsigned long long)store->sequences.horizon_ns);
    for (uint32_t i = 0; i < store->sequences.count && !omits_progress; i++) {
        const struct sequence *sequence = &store->sequences.items[i];

        if (sequence->change > 0 && !wants_whole_sequence(x, sequence->id))
            progress_write(progress_of(sequence), out);
    }
    buffer_put_str(out, " message_ids"); /* version 1.1 sends no ids without it */
    buffer_put_str(out, store->retains ? " retained" : "");
    buffer_put_str(out, shard_view(x->partner->home).is_joining ? " joining" : "");
    buffer_put_str(out, revocations_are_stored(store) ? " " REVOCATIONS_WORD : "");
    x->wants_skipped = false;
    x->asked_node_id = x->lost_node_id;
    x->lost_node_id = 0;
}

/* Forgets what was sent and asked. Both sides do so at a greeting. */
static void reset_exchange(struct exchange *x)
{
    transfer_end(&x->transfer);
    x->holds = (struct hold_cursor){0};
    buffer_fini(&x->unsent_markers);
    x->announced = 0;
    x->has_greeting = x->must_ask = x->is_asked = false;
    x->check_stage = CHECK_NONE;
}

/* --- the other side --------------------------------------------------------------------------- */

bool exchange_is_equal(const struct exchange *x)
{
    return x->rules_digest == x->store->rules_digest && x->partner->link != NULL &&
           !store_link_view(x->partner->link).is_restricted;
}

/* Whether the greeting is complete, and both sides store something for this account. */
static bool both_have_rules(const struct exchange *x)
{
    return x->has_greeting && x->rules_digest != 0 && x->store->rules_digest != 0;
}

bool exchange_knows_node(const struct store *store, uint32_t sequence_id)
{
    for (const struct exchange *x = store->exchanges; x != NULL; x = x->next) {
        if (x->node_id == (sequence_id & SEQUENCE_NODE_MASK))
            return true;
    }
    return store->sequences.node_id == (sequence_id & SEQUENCE_NODE_MASK);
}

/* A partner with other rules may have stored only a part of a third node's sequence. So its progress counts only for
 * its own sequences, and for those of nodes that this node cannot ask directly. */
struct sequence *exchange_accept_progress(const struct exchange *x, const struct progress *progress)
{
    struct store *store = x->store;
    uint32_t id = (uint32_t)progress->id;

    if (!arrivals_accept_time(store, x->partner->link, progress->settled_ns))
        return NULL;
    if (((id & SEQUENCE_KIND_MASK) == SEQUENCE_RETAINED && !store->retains) ||
        ((id & SEQUENCE_NODE_MASK) != x->node_id && !exchange_is_equal(x) &&
         exchange_knows_node(store, id)))
        return NULL;
    x->partner->has_missed_line |= !sequences_reserve(store, id, progress->settled_ns);
    return sequences_note_time(store, id, progress->settled_ns);
}

/* --- what is due ------------------------------------------------------------------------------ */

/* Whether the greeting or a transfer from this partner is still to come. */
static bool awaits_partner(const struct exchange *x)
{
    return x->must_greet || !x->has_greeting || x->must_ask || x->is_asked;
}

bool exchange_is_fetching(const struct store *store)
{
    for (const struct exchange *x = store->exchanges; x != NULL && store->rules_digest != 0;
         x = x->next) {
        if (awaits_partner(x))
            return true;
    }
    return false;
}

bool exchange_fetches_everything(const struct store *store)
{
    for (const struct exchange *x = store->exchanges; x != nullptr; x = x->next) {
        if (x->wants_everything && awaits_partner(x))
            return true;
    }
    return false;
}

/* Call it when the connected nodes have sent everything after a change of rules or permissions. A node that is cut off
 * may have further messages in the sequences that no connected node owns. These sequences become skipped holes, which
 * starting nodes inherit, and which every node asks for when it meets one that has them. */
static void end_refetch(struct store *store, bool misses_nodes)
{
    store->is_refetching = false;
    for (uint32_t i = 0; i < store->sequences.count && misses_nodes; i++) {
        struct sequence *sequence = &store->sequences.items[i];

        if (!exchange_knows_node(store, sequence->id)) {
            sequence->complete_ns = 0;
            sequences_skip_holes(store, sequence);
        }
    }
}

/* Lets a starting node wait for another STALL_NS, unless this is only a repeated transfer from a node that it does not
 * need. */
static void extend_stall_deadline(const struct exchange *x)
{
    if (!x->has_transferred || is_needed_source(x))
        x->store->node->stalled_ns = shard_view(x->partner->home).now_ns + STALL_NS;
}

bool exchange_delays_readiness(struct store *store, uint64_t now_ns)
{
    for (struct exchange *x = store->exchanges; x != NULL && store->rules_digest != 0;
         x = x->next) {
        if (!is_needed_source(x))
            continue;
        /* The partner was still starting when it was last asked, so it may have more by now. */
        if (x->was_unready && both_have_rules(x) && !x->must_ask) {
            x->must_ask = x->wants_skipped = true;
            extend_stall_deadline(x);
            store_wake(store, x->partner->home);
        }
        if (awaits_partner(x) && now_ns >= store->node->stalled_ns) {
            log_ratelimited(LOG_WARN, "last_value.source_stalled", "account=\"%s\" peer=\"%s\"",
                            store->name, link_view(x->partner->link).name);
            store_write(store, x->partner->home);
            store_report(store,
                         "The first transfer of stored messages has stalled, which keeps the "
                         "node unready. last_value.source_stalled in its log names the peer.");
            store_write_end(store, x->partner->home);
            return true;
        }
    }
    return now_ns < store->node->stalled_ns && exchange_is_fetching(store);
}

/* Schedules a WANT for each partner with rules. With <for_skipped>, it also covers the holes that were skipped. */
static void ask_all_nodes(struct store *store, bool for_skipped)
{
    for (struct exchange *x = store->exchanges; x != NULL; x = x->next) {
        x->must_ask |= both_have_rules(x);
        x->wants_skipped |= for_skipped;
    }
}

void exchange_note_repair(const struct exchange *x, const struct stamp *stamp)
{
    const struct sequence *sequence = sequences_find(&x->store->sequences, stamp->sequence_id);

    if ((stamp->sequence_id & SEQUENCE_NODE_MASK) != x->asked_node_id || sequence == nullptr ||
        stamp->time_ns > sequence->complete_ns)
        return;
    for (struct exchange *other = x->store->exchanges; other != nullptr; other = other->next) {
        if (other != x && both_have_rules(other)) {
            other->repaired_node_id = x->asked_node_id;
            other->must_announce = true;
        }
    }
    store_wake(x->store, x->partner->home);
}

void exchange_note_missed(const struct exchange *x, const struct stamp *stamp)
{
    const struct sequence *sequence = sequences_find(&x->store->sequences, stamp->sequence_id);

    x->store->has_missed_live |= sequence_is_history(stamp->sequence_id) &&
                                 (sequence == nullptr || stamp->time_ns > sequence->settled_ns) &&
                                 !shard_view(x->partner->home).is_joining;
}

/* Asks all nodes for a hole that has lasted too long. If all have answered and the hole remains, its messages are
 * lost, and it is skipped. */
static void request_missing(struct store *store)
{
    for (uint32_t i = 0; i < store->sequences.count && store->rules_digest != 0; i++) {
        struct sequence *sequence = &store->sequences.items[i];

        if (sequence->known_ns > sequence->settled_ns)
            store_maintain_in(store, TICK_NS);
        if (!sequence_is_stuck(sequence, store->now_ns))
            continue;
        if (!sequence->is_requested) {
            sequence->is_requested = true;
            ask_all_nodes(store, false);
        } else if (!exchange_is_fetching(store)) {
            log_ratelimited(LOG_WARN, "last_value.hole", "account=\"%s\" reason=\"%s\"",
                            store->name, "no connected node has some stored messages");
            if (sequence_is_history(sequence->id))
                store_report(store, "History is incomplete, and no connected node has the rest, so "
                                    "subscribers got a gap. Look for a lost node or route.");
            store->has_missed_live |= sequence_is_history(sequence->id);
            sequences_skip_holes(store, sequence);
        }
    }
}

uint32_t exchange_await_survey(struct store *store)
{
    store->surveys.is_wanted = true;
    return store->surveys.begun + 1;
}

bool exchange_has_surveyed(const struct store *store, uint32_t number)
{
    return store->surveys.ended >= number;
}

static void maintain_surveys(struct store *store)
{
    if (!exchange_is_fetching(store))
        store->surveys.ended = store->surveys.begun;
    if (store->surveys.ended == store->surveys.begun &&
        atomic_exchange(&store->surveys.is_wanted, false)) {
        store->surveys.begun++;
        ask_all_nodes(store, false);
        store_maintain_in(store, 0); /* there may be no node to ask */
    }
}

/* Returns the partner that may get WANT now, or NULL. Nodes are asked one after another, so each entry comes once, but
 * a silent one is not waited for. Those with equal rules come first. */
static const struct exchange *choose_node_to_ask(struct store *store)
{
    const struct exchange *chosen = NULL;

    for (const struct exchange *x = store->exchanges; x != NULL; x = x->next) {
        if (x->is_asked && store->now_ns < x->ask_ns + SILENT_NS)
            return NULL;
        if (x->must_ask && !x->is_asked && store->now_ns >= x->ask_ns &&
            (chosen == NULL || exchange_is_equal(x)))
            chosen = x;
    }
    return chosen;
}

/* Decides which nodes get "HAVE more". That line reveals the loss of a sequence's last message, which no later stamp
 * can show. All nodes learn of a new sequence at once. Otherwise only the node that has waited longest gets the
 * line. */
static void choose_nodes_to_announce(struct store *store, bool has_operator)
{
    struct exchange *chosen = NULL;
    uint64_t change = 0;

    for (uint32_t i = 0; i < store->sequences.count; i++)
        change = max_of(change, store->sequences.items[i].change);
    for (struct exchange *x = store->exchanges; x != NULL && store->rules_digest != 0;
         x = x->next) {
        /* In operator mode, a partner without rules may not have loaded the account. Progress makes it load the
         * account (answer_without_rules()), so repeat all of it from time to time. */
        if (has_operator && x->rules_digest == 0 && store->subjects != NULL) {
            x->announced = store->now_ns >= x->announced_ns + REMIND_NS ? 0 : x->announced;
            store_maintain_in(store, REMIND_NS);
        }
        if (x->announced >= change)
            continue;
        x->must_announce |= store->announced_count != store->sequences.count;
        if (chosen == NULL || x->announced_ns < chosen->announced_ns)
            chosen = x;
    }
    store->announced_count = store->sequences.count;
    if (chosen == NULL)
        return;
    if (store->now_ns >= store->announce_ns) {
        chosen->must_announce = true;
        store->announce_ns = store->now_ns + ANNOUNCE_NS;
    }
    store_maintain_in(store, store->announce_ns - store->now_ns);
}

/* Sends the next line that is due, and returns true. If there is none, queues the exchange for transfer_send() if
 * needed. <is_chosen>: it is this node's turn to be asked. */
static bool send_due_line(struct exchange *x, bool is_chosen)
{
    struct partner *partner = x->partner;
    struct store *store = x->store;
    struct buffer line = {0};
    bool has_line = true;

    store_write(store, partner->home);
    if (x->must_greet || presence_has_outrun(store, &x->holds)) {
        x->must_greet = false;
        reset_exchange(x);
        write_have(x, "HAVE first", &line);
    } else if (x->must_announce) {
        write_have(x, "HAVE more", &line);
    } else if (x->must_ask && is_chosen) {
        write_want(x, &line);
    } else {
        has_line = false;
        store_maintain_in(store, x->must_ask ? TICK_NS : NEVER);
        if (both_have_rules(x) && transfer_is_due(x) && !x->is_sending) {
            x->is_sending = true;
            QUEUE_ADD(partner, x);
        }
    }
    store_write_end(store, partner->home);
    if (has_line)
        exchange_send_line(x, &line);
    return has_line;
}

void exchange_maintain(struct store *store, struct shard *home)
{
    const struct exchange *asked;
    bool passes_on_gap;

    /* Decide under the lock which lines are due. */
    store_write(store, home);
    if (store->is_refetching && !exchange_fetches_everything(store))
        end_refetch(store, shard_view(home).misses_nodes);
    request_missing(store);
    maintain_surveys(store);
    choose_nodes_to_announce(store, auth_is_external(shard_view(home).options->auth));
    asked = choose_node_to_ask(store);
    passes_on_gap = store->has_missed_live && !exchange_is_fetching(store);
    store->has_missed_live &= !passes_on_gap;
    store_write_end(store, home);

    /* Send them without the lock. Any send can close the link, so it is checked each time. */
    if (passes_on_gap)
        account_pass_on_gap(home, store->account);
    for (struct exchange *x = store->exchanges; x != NULL; x = x->next) {
        if (x->partner->link != NULL && x->partner->has_missed_line)
            link_close(x->partner->link, STATUS_OUT_OF_MEMORY);
        while (x->partner->link != NULL && send_due_line(x, x == asked))
            continue;
        if (x->partner->link != NULL && x->is_sending && !link_wait_for_room(x->partner->link))
            transfer_send(x->partner);
    }
}

/* --- lines of the other side ------------------------------------------------------------------ */

/* Handles HAVE. The first one after a reset (<is_greeting>) makes this node ask for what it lacks. Later ones mostly
 * just reveal holes, for request_missing(). */
static enum status on_have(struct exchange *x, struct bytes words)
{
    bool is_first = bytes_skip(&words, "first");
    bool is_reply = !is_first && bytes_skip(&words, "reply");
    struct store *store = x->store;
    struct buffer reply = {0};
    bool is_greeting;
    bool fetches = false;
    struct progress progress;
    uint64_t node;

    if ((!is_first && !is_reply && !bytes_skip(&words, "more")) ||
        !bytes_take_u64(&words, UINT64_MAX, &x->rules_digest) ||
        !bytes_take_u64(&words, UINT32_MAX, &node))
        return STATUS_BAD_ARGUMENTS;
    store_write(store, x->partner->home);
    x->node_id = (uint32_t)node;

    /* The partner begins anew, or stores nothing. Its earlier requests and holds are void. */
    if (is_first || x->rules_digest == 0) {
        reset_exchange(x);
        presence_leave(store, &x->holder, VALUE_NODE_LOST);
    }
    if (is_first)
        write_have(x, "HAVE reply", &reply);
    is_greeting = !x->has_greeting && (is_first || is_reply || x->rules_digest == 0);
    x->has_greeting |= is_greeting;
    x->may_lack_values = false;
    if (is_greeting && both_have_rules(x)) {
        x->wants_skipped = true;
        x->was_unready = !is_ready_node(x);
        x->wants_everything |= store->needs_full_sync && exchange_is_equal(x);
        /* The messages that a starting node has fetched are probably on their way here too, and a transfer would
         * overtake it. So a ready node waits, and asks only for holes that remain. That is not enough while it
         * fetches the messages of new rules, since their only source may have failed. */
        fetches =
            !x->was_unready || shard_view(x->partner->home).is_joining || store->is_refetching;
        /* Even an empty store says for how long nobody has been revoked. */
        x->must_ask = fetches && (words.len > 0 || revocations_are_stored(store));
    }

    if (both_have_rules(x) && progress_parse_suffix(words, REPAIRED_WORD, UINT32_MAX, &node)) {
        x->lost_node_id = (uint32_t)node;
        x->must_ask = x->wants_lost_history = true;
    }

    /* Note how far the partner has each sequence. Up to <complete_ns>, a node lacks nothing. Up to <settled_ns>, each
     * message has arrived or was skipped, so a smaller <complete_ns> means that the node has a hole. */
    while (both_have_rules(x) && progress_parse(&words, &progress)) {
        struct sequence *sequence = exchange_accept_progress(x, &progress);

        if (sequence != NULL && is_greeting) {
            sequence->is_requested |= fetches && progress.settled_ns > sequence->settled_ns;
            /* If the sequence belongs to that node, it has not ended after all. */
            sequence->is_folded &= (sequence->id & SEQUENCE_NODE_MASK) != x->node_id;
        }
        /* The partner may be able to fill a hole that was skipped, or that is being requested. */
        if (sequence != NULL && progress.complete_ns > sequence->complete_ns)
            x->must_ask |= sequence->complete_ns < sequence->settled_ns || sequence->is_requested;
    }
    store_write_end(store, x->partner->home);
    exchange_send_line(x, &reply);
    if (is_greeting)
        confirm_repeat_check(x);
    return STATUS_OK;
}

/* From now on, each node with equal rules is asked once for everything. */
static void begin_full_sync(struct store *store)
{
    store->needs_full_sync = true;
    for (struct exchange *x = store->exchanges; x != NULL; x = x->next) {
        if (both_have_rules(x) && exchange_is_equal(x))
            x->must_ask = x->wants_everything = true;
    }
}

/* Handles DONE. This node now has all that the partner had when the transfer began, and takes over its progress. */
static enum status on_done(struct exchange *x, struct bytes words)
{
    struct store *store = x->store;
    struct bytes all_words = words;
    uint64_t horizon_ns;
    struct progress progress;

    if (!bytes_take_u64(&words, STAMP_NS_MAX, &horizon_ns))
        return STATUS_BAD_ARGUMENTS;
    if (x->has_missed_entry) { /* this node lacks a part of the transfer, so it asks again */
        x->is_asked = false;
        x->must_ask = x->wants_skipped = true;
        x->ask_ns += RETRY_NS;
        return STATUS_OK;
    }
    store_write(store, x->partner->home);
    while (progress_parse(&words, &progress)) {
        struct sequence *sequence = exchange_accept_progress(x, &progress);

        if (sequence == NULL)
            continue;
        /* This partner may have left out subjects of a third node's sequence, which now counts as complete here. */
        if (progress.complete_ns > sequence->complete_ns &&
            (sequence->id & SEQUENCE_NODE_MASK) != x->node_id && !exchange_is_equal(x))
            begin_full_sync(store);
        /* This node has had no hole so far, and is about to adopt one that the partner has skipped. */
        if (sequence->complete_ns == sequence->settled_ns &&
            progress.settled_ns > max_of(progress.complete_ns, sequence->settled_ns))
            ask_all_nodes(store, true); /* another one may have a part of that hole */
        sequences_adopt(store, sequence, &progress);
    }
    /* While this node fetched everything, its own DONE lines called no sequence complete. So announce all of them
     * again. */
    for (struct exchange *other = store->exchanges; other != NULL && x->wants_everything;
         other = other->next)
        other->announced = 0;
    if (horizon_ns > store->sequences.horizon_ns && horizon_ns <= store->sequences.clock_ns)
        sequences_adopt_horizon(store, horizon_ns);
    revocations_adopt_time(store, all_words);
    store_write_end(store, x->partner->home);
    if (x->taken > 0) {
        log_ratelimited(LOG_INFO, "last_values.received", "account=%s count=%llu peer=\"%s\"",
                        store->name, (unsigned long long)x->taken,
                        store_link_view(x->partner->link).name);
    }

    /* The transfer has ended. It counts for readiness only if the partner was ready when it was asked. */
    x->is_asked = false;
    x->may_lack_values = x->has_transferred = true;
    if (!x->was_unready && is_needed_source(x))
        store->supplied_rank = rank_as_source(x);
    x->wants_everything &= x->must_ask; /* it remains for a WANT that is due already */
    x->taken = 0;
    return STATUS_OK;
}

/* Answers a line about an account for which this node has no rules, so that the partner does not wait. With an
 * operator, the account may just not be loaded yet. The node then loads it if the line has a progress record, which
 * it recognises by the colon. */
static void answer_without_rules(struct partner *partner, struct bytes account, struct bytes words)
{
    struct values *node = module_state(partner->home, values_slot);
    struct buffer line = {.max = SIZE_MAX / 2};
    bool is_loading = false;
    char name[NAME_SIZE];

    snprintf(name, sizeof name, "%.*s", BYTES_ARG(account));
    /* If its last argument is true, account_is_loading() also starts to load the account. */
    if (!bytes_start_with(words, bytes_of_str("HOLD")))
        is_loading =
            account_is_loading(partner->home, name, memchr(words.data, ':', words.len) != NULL);
    if (is_loading && shard_view(partner->home).is_joining)
        buffer_put(&node->loading, bytes_of(name, strlen(name) + 1));
    if (bytes_skip(&words, "HAVE first") || bytes_skip(&words, "WANT"))
        buffer_printf(&line, "LVSYNC %s HAVE reply 0 0\r\n", name);
    else if (bytes_skip(&words, "CHECK ") && (!is_loading || shard_view(partner->home).is_joining))
        BUFFER_FORMAT(&line, "LVSYNC % GOT %\r\n", bytes_of_str(name), words);
    link_send_text(partner->link, &line);
    buffer_fini(&line);
}

static uint32_t hash_of(const struct store *store)
{
    return bytes_hash(bytes_of_str(store->name));
}

static bool is_exchange_of(const void *item, const void *store)
{
    return ((const struct exchange *)item)->store == store;
}

static struct exchange *find_exchange(const struct partner *partner, const struct store *store)
{
    return table_find(&partner->exchanges, hash_of(store), is_exchange_of, store);
}

/* Returns NULL if the account has no rules. */
static struct exchange *find_account_exchange(const struct partner *partner, struct bytes name)
{
    const struct store *store = store_of(shard_find_account(partner->home, name));

    return store == NULL || store->rules_digest == 0 ? NULL : find_exchange(partner, store);
}

enum status exchange_on_line(struct link *link, struct bytes account, struct bytes words)
{
    struct partner *partner = link_view(link).states[values_slot];
    struct exchange *x = find_account_exchange(partner, account);

    if (x == NULL) {
        answer_without_rules(partner, account, words);
        return STATUS_OK;
    }
    store_wake(x->store, partner->home);
    if (x->must_greet) /* what is on its way was meant for the former rules */
        send_due_line(x, false);
    if (partner->link == NULL)
        return STATUS_OK;
    if (bytes_skip(&words, "HAVE "))
        return on_have(x, words);
    if (bytes_skip(&words, "HOLD "))
        transfer_on_hold(x, words);
    else if (bytes_skip(&words, "GAP "))
        return markers_on_line(x, words);
    else if (x->has_greeting && bytes_skip(&words, "WANT"))
        return transfer_on_want(x, words);
    else if (x->is_asked && bytes_skip(&words, "DONE "))
        return on_done(x, words);
    else
        return confirm_on_line(x, words);
    return STATUS_OK;
}

enum status exchange_on_entry(struct link *link, struct bytes account, const struct event *entry)
{
    struct exchange *x = find_account_exchange(link_view(link).states[values_slot], account);

    if (x == NULL)
        return STATUS_OK;
    extend_stall_deadline(x);
    return transfer_on_entry(x, entry);
}

/* --- links and stores ------------------------------------------------------------------------- */

/* Lets the exchange begin with a greeting. Returns NULL when out of memory. */
static struct exchange *open_exchange(struct partner *partner, struct store *store)
{
    struct exchange *x = find_exchange(partner, store);

    if (x != NULL) { /* rules or permissions have changed, so progress may overstate what is here */
        x->wants_everything = true;
    } else if ((x = calloc(1, sizeof *x)) != NULL &&
               table_add(&partner->exchanges, hash_of(store), x)) {
        x->partner = partner;
        x->store = store;
        account_lock_write(&store->lock);
        LIST_ADD(&store->exchanges, x);
        account_lock_write_end(&store->lock);
    } else {
        free(x);
        return NULL;
    }
    x->must_greet = true;
    return x;
}

/* Needs the lock. */
static void free_exchange(struct exchange *x)
{
    reset_exchange(x);
    presence_leave(x->store, &x->holder, VALUE_NODE_LOST);
    if (x->is_sending)
        QUEUE_REMOVE(x->partner, x);
    LIST_REMOVE(x);
    free(x);
}

bool exchange_follow_rules(struct store *store)
{
    bool is_complete = true;

    for (struct partner *p = store->node->partners; p != NULL; p = p->next) {
        if (p->link != NULL)
            is_complete &= open_exchange(p, store) != NULL;
    }
    return is_complete;
}

void exchange_free_all(struct store *store)
{
    for (struct exchange *x = store->exchanges, *next; x != NULL; x = next) {
        next = x->next;
        table_remove(&x->partner->exchanges, hash_of(store), x);
        free_exchange(x);
    }
}

/* Frees the exchange of a closed link. The partner's last messages may have reached only some nodes,
 * so this node announces what it has. The other nodes take over a transfer that is unfinished, or
 * that still awaited the greeting after a change of rules. */
static void close_exchange(struct exchange *x)
{
    bool is_unfinished = x->must_ask || x->is_asked || x->may_lack_values ||
                         (x->wants_everything && !x->has_greeting);
    struct shard *home = x->partner->home;
    struct store *store = x->store;

    store_write(store, home);
    if (is_unfinished)
        ask_all_nodes(store, true);
    for (struct exchange *other = store->exchanges; other != NULL; other = other->next) {
        other->must_announce |= other->announced < store->change;
        other->wants_everything |= is_unfinished && x->wants_everything;
        /* Values that the partner changed during its transfer may be missing without a hole, so fetch them all.
         * Histories can be large, so they are fetched again only if one lacks a message. */
        if (is_unfinished) {
            other->lost_node_id = x->node_id;
            other->wants_lost_history = x->may_lack_history;
        }
    }
    free_exchange(x);
    store_write_end(store, home);
    store_wake(store, home);
}

void exchange_free_closed(struct values *node)
{
    node->has_closed_partners = false;
    for (struct partner *p = node->partners, *next; p != NULL; p = next) {
        struct exchange *x;

        next = p->next;
        if (p->link != NULL)
            continue;
        for (uint32_t at = 0; (x = table_next(&p->exchanges, &at)) != NULL;)
            close_exchange(x);
        table_fini(&p->exchanges);
        LIST_REMOVE(p);
        free(p);
    }
}

/* Begins the exchanges of a new partner, or begins them again after its permissions have changed. */
static void greet_partner(struct values *node, struct partner *partner, bool has_new_permissions)
{
    for (struct store *store = node->stores; store != NULL && partner->link != NULL;
         store = store->next) {
        struct exchange *x = open_exchange(partner, store);

        if (has_new_permissions) {
            store_write(store, partner->home);
            store->needs_full_sync = store->is_refetching = true;
            store_write_end(store, partner->home);
        }
        /* At once, so that a new node knows all accounts before it is admitted. */
        if (x != NULL)
            send_due_line(x, false);
        else
            link_close(partner->link, STATUS_OUT_OF_MEMORY);
    }
}

void exchange_on_link(struct link *link, enum link_event event)
{
    struct link_view view = link_view(link);
    struct values *node = module_state(view.shard, values_slot);
    struct partner *partner = view.states[values_slot];

    if (event == LINK_OPENED &&
        (partner = view.states[values_slot] = malloc(sizeof *partner)) != NULL) {
        *partner = (struct partner){.link = link, .home = view.shard};
        LIST_ADD(&node->partners, partner);
        node->stalled_ns = shard_view(view.shard).now_ns + STALL_NS;
    }
    if (partner == NULL) {
        link_close(link, STATUS_OUT_OF_MEMORY);
    } else if (event == LINK_CLOSED) {
        /* A link can close within any send, while a caller uses the partner. exchange_free_closed() frees it later. */
        partner->link = NULL;
        node->has_closed_partners = true;
    } else if (event == LINK_HAS_ROOM) {
        transfer_send(partner);
    } else {
        greet_partner(node, partner, event == LINK_HAS_PERMISSIONS);
    }
}
