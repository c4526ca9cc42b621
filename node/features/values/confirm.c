#include "node/features/values/confirm.h"

#include "node/features/values/event_id.h"
#include "node/features/values/store_client.h"

/* --- clients ---------------------------------------------------------------------------------- */

static bool is_confirmed(const struct publisher *pub)
{
    return pub->stored_ns <= pub->store->confirmations.confirmed_ns;
}

/* Appends an event id that covers the publisher's last message, but no later one. So a reader that starts from this
 * id gets all that follows. */
static void write_id(const struct publisher *pub, struct buffer *out)
{
    struct store *store = pub->store;
    struct vector_item items[SEQUENCES_MAX];

    account_lock_read(&store->lock);
    for (uint32_t i = 0; i < store->sequences.count; i++)
        items[i].time_ns = min_of(store->sequences.items[i].settled_ns, pub->message_ns);
    event_id_write(
        store, &(struct version_vector){store->sequences.horizon_ns, items, store->sequences.count},
        pub->message_sequence_id, out);
    account_lock_read_end(&store->lock);
}

enum confirmation confirm_await(struct client *client, struct buffer *id)
{
    struct shard *shard = client_view(client).shard;
    struct values *node = module_state(shard, values_slot);
    struct shard_view view = shard_view(shard);
    struct store_client *sc = store_client_of(client);
    bool is_alone = false;

    if (sc->back != NULL)
        LIST_REMOVE(sc);
    sc->back = NULL;
    for (const struct publisher *pub = sc->publishers; pub != NULL && view.has_routes;
         pub = pub->sibling) {
        if (is_confirmed(pub))
            continue;
        pub->store->confirmations.wanting_shards |= UINT64_C(1) << view.index;
        store_wake(pub->store, shard);
        LIST_ADD(&node->waiters[view.index], sc);
        client_sleep(client, 2 * CONFIRM_NS);
        return CONFIRMATION_PENDING;
    }
    for (struct publisher *pub = sc->publishers; pub != NULL; pub = pub->sibling) {
        if (pub->stored_ns != 0)
            is_alone |= view.has_routes ? pub->store->confirmations.is_alone : view.misses_nodes;
        if (pub->has_history && id != NULL)
            write_id(pub, id);
        pub->stored_ns = pub->message_ns = 0;
        pub->has_history = false;
    }
    if (!is_alone)
        return CONFIRMATION_DONE;
    node->confirmed_alone++;
    return CONFIRMATION_ALONE;
}

void confirm_follow_client(struct store_client *sc)
{
    struct shard *shard = client_view(sc->client).shard;
    struct values *node = module_state(shard, values_slot);
    unsigned index = client_shard_index(sc->client);

    if (sc->back == nullptr)
        return;
    LIST_REMOVE(sc);
    LIST_ADD(&node->waiters[index], sc);
    for (const struct publisher *pub = sc->publishers; pub != nullptr; pub = pub->sibling) {
        pub->store->confirmations.wanting_shards |= UINT64_C(1) << index;
        store_wake(pub->store, shard);
    }
}

static void wake_waiters(const struct store *store, unsigned shard_index)
{
    for (const struct store_client *sc = store->node->waiters[shard_index]; sc != NULL;
         sc = sc->next) {
        for (const struct publisher *pub = sc->publishers; pub != NULL; pub = pub->sibling) {
            if (pub->store == store && is_confirmed(pub))
                client_wake(sc->client);
        }
    }
}

void confirm_on_note(struct store *store, struct shard *shard, const struct note *note)
{
    if (note->kind == NOTE_CONFIRMED)
        wake_waiters(store, shard_view(shard).index);
    else if (note->kind == NOTE_FLUSH) {
        revocation_apply(shard); /* a lane's NOTE_REVOKED may still be on its way */
        store_send_notes(store, shard, UINT64_C(1) << SHARD_HOME,
                         (struct note){.kind = NOTE_FLUSHED});
    } else if (--store->confirmations.unflushed_shards == 0) {
        store_wake(store, shard);
    }
}

/* --- this node's check ------------------------------------------------------------------------ */

void confirm_repeat_check(struct exchange *x)
{
    struct store *store = x->store;
    struct buffer line = {0};

    if (x->sent_check == 0)
        return;
    exchange_begin_line(x, "CHECK ", &line);
    buffer_put_u64(&line, x->sent_check);
    account_lock_read(&store->lock);
    for (uint32_t kind = SEQUENCE_VALUES; kind <= SEQUENCE_RETAINED; kind++) {
        const struct sequence *sequence =
            sequences_find(&store->sequences, store->sequences.node_id | kind);

        if (sequence != NULL)
            progress_write(progress_of(sequence), &line);
    }
    /* A publisher has repeated a message of another node, which may have failed before all nodes had it. */
    for (uint32_t i = 0; i < store->sequences.count; i++) {
        const struct sequence *sequence = &store->sequences.items[i];

        if (sequence->repeated_ns > store->confirmations.confirmed_ns &&
            (sequence->id & SEQUENCE_NODE_MASK) != store->sequences.node_id)
            progress_write(progress_of(sequence), &line);
    }
    account_lock_read_end(&store->lock);
    exchange_send_line(x, &line);
}

static void begin_check(struct store *store, struct shard *home)
{
    struct confirmations *c = &store->confirmations;

    store_write(store, home);
    c->waiting_shards = atomic_exchange(&c->wanting_shards, 0);
    c->checked_ns = ++store->sequences.clock_ns;
    c->due_ns = store->now_ns + CONFIRM_NS;
    c->is_answered = false;
    store_write_end(store, home);
    for (struct exchange *x = store->exchanges; x != NULL; x = x->next) {
        if (x->sent_check == 0) {
            x->sent_check = c->checked_ns;
            confirm_repeat_check(x);
        }
    }
}

/* Ends the running check if all nodes have answered or its time is up, and wakes the publishers. False if it goes
 * on. */
static bool end_check(struct store *store, struct shard *home)
{
    struct confirmations *c = &store->confirmations;
    bool misses_nodes = shard_view(home).misses_nodes;
    bool waits = false;

    store_write(store, home);
    for (const struct exchange *x = store->exchanges; x != NULL && !waits; x = x->next) {
        misses_nodes |= x->sent_check > CHECK_OF_JOINING && x->partner->link != NULL;
        if (x->sent_check != c->checked_ns || x->partner->link == NULL)
            continue;
        waits = store->now_ns < c->due_ns;
        if (waits) {
            store_maintain_in(store, c->due_ns - store->now_ns);
        } else {
            store->node->skipped_nodes++;
            log_ratelimited(LOG_WARN, "last_value.node_late", "account=\"%s\" peer=\"%s\"",
                            store->name, store_link_view(x->partner->link).name);
        }
    }
    store_write_end(store, home);
    if (waits)
        return false;
    c->is_alone = misses_nodes && !c->is_answered;
    c->confirmed_ns = c->checked_ns;
    c->checked_ns = 0;
    /* The check may also cover clients that have begun to wait while it ran. */
    store_send_notes(store, home, c->waiting_shards | c->wanting_shards,
                     (struct note){.kind = NOTE_CONFIRMED});
    return true;
}

/* --- the checks of other nodes ---------------------------------------------------------------- */

/* While this node is joining, it answers a check without waiting for the messages. It has no clients yet, and its
 * first transfer may take long. */
enum status confirm_on_line(struct exchange *x, struct bytes words)
{
    bool is_check = bytes_skip(&words, "CHECK ");
    struct shard *home = x->partner->home;
    uint64_t number;

    if (!is_check && !bytes_skip(&words, "GOT "))
        return STATUS_OK;
    if (!bytes_take_u64(&words, UINT64_MAX, &number))
        return STATUS_BAD_ARGUMENTS;
    if (!is_check) {
        if (number == x->store->confirmations.checked_ns && x->rules_digest != 0)
            x->store->confirmations.is_answered = true;
        x->sent_check = number == x->sent_check ? 0 : x->sent_check;
        return STATUS_OK;
    }
    store_write(x->store, home);
    x->check_stage = CHECK_AWAITS_MESSAGES;
    x->check_number = number;
    x->may_lack_values = false;
    for (struct progress *progress = x->check_progress;
         progress < x->check_progress + CHECK_SEQUENCES; progress++) {
        const struct sequence *sequence =
            progress_parse(&words, progress) ? exchange_accept_progress(x, progress) : NULL;

        if (sequence == NULL || shard_view(home).is_joining)
            *progress = (struct progress){0};
        else if (progress->settled_ns > sequence->settled_ns && x->has_greeting &&
                 !exchange_is_equal(x))
            x->must_ask = true; /* the messages may be for subjects that this node does not store */
    }
    store_write_end(x->store, home);
    return STATUS_OK;
}

/* Whether this node has, or has skipped, all messages that the partner's check names. */
static bool has_checked_messages(const struct exchange *x)
{
    for (const struct progress *progress = x->check_progress;
         progress < x->check_progress + CHECK_SEQUENCES; progress++) {
        const struct sequence *sequence =
            sequences_find(&x->store->sequences, (uint32_t)progress->id);

        if (sequence != NULL && sequence->settled_ns < progress->settled_ns)
            return false;
    }
    return true;
}

/* Sends GOT for the checks that waited for the shards, once all shards have answered. */
static void answer_flushed_checks(struct store *store)
{
    for (struct exchange *x = store->exchanges;
         x != NULL && store->confirmations.unflushed_shards == 0; x = x->next) {
        struct buffer line = {0};

        if (x->check_stage != CHECK_AWAITS_SHARDS)
            continue;
        x->check_stage = CHECK_NONE;
        exchange_begin_line(x, "GOT ", &line);
        buffer_put_u64(&line, x->check_number);
        exchange_send_line(x, &line);
    }
}

/* Returns the shards that may not have delivered the messages of the partner's check yet. These messages usually come
 * from the home shard. But they can also have come on a lane, or be this node's own after a retry. */
static uint64_t find_unflushed_shards(const struct exchange *x, struct shard *home)
{
    bool are_from_home = !x->store->confirmations.has_lanes;

    for (size_t i = 0; i < CHECK_SEQUENCES; i++)
        are_from_home &=
            (x->check_progress[i].id & SEQUENCE_NODE_MASK) != x->store->sequences.node_id;
    return are_from_home ? shard_find_lagging(home)
                         : shard_view(home).used_shards & ~(UINT64_C(1) << SHARD_HOME);
}

/* Finds the checks whose messages have arrived, and sends NOTE_FLUSH to the shards that may still have some. A note
 * stays in order with messages, so a shard answers only after it has delivered those before the note. */
static void flush_shards(struct store *store, struct shard *home)
{
    struct confirmations *c = &store->confirmations;
    uint64_t shards = 0;

    store_write(store, home);
    c->awaits_messages = false;
    for (struct exchange *x = store->exchanges; x != NULL; x = x->next) {
        if (x->check_stage == CHECK_AWAITS_MESSAGES && has_checked_messages(x)) {
            x->check_stage = CHECK_AWAITS_SHARDS;
            shards |= find_unflushed_shards(x, home);
        }
        c->awaits_messages |= x->check_stage == CHECK_AWAITS_MESSAGES;
    }
    store_write_end(store, home);
    revocation_apply(home);
    c->unflushed_shards = (uint32_t)__builtin_popcountll(shards);
    store_send_notes(store, home, shards, (struct note){.kind = NOTE_FLUSH});
}

void confirm_maintain(struct store *store, struct shard *home)
{
    struct confirmations *c = &store->confirmations;

    /* Finish the last flush before the next begins. With a single shard, the next one is finished at once. */
    if (c->unflushed_shards == 0) {
        answer_flushed_checks(store);
        flush_shards(store, home);
        answer_flushed_checks(store);
    }
    if ((c->checked_ns == 0 || end_check(store, home)) && c->wanting_shards != 0) {
        begin_check(store, home);
        end_check(store, home);
    }
}
