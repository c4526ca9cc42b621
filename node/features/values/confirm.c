#include "node/features/values/confirm.h"

#include "node/features/values/event_id.h"
#include "node/features/values/guest.h"

/* --- clients ---------------------------------------------------------------------------------- */

const char *confirm_take_refusal(struct client *client)
{
    struct guest *guest = guest_of(client);
    const char *refusal = guest->refusal;

    guest->refusal = NULL;
    return refusal;
}

static bool is_confirmed(const struct member *m)
{
    return m->stored_ns <= m->store->confirmations.confirmed_ns;
}

/* The id covers no later message, so a page that starts there gets all that follows. */
static void write_id(const struct member *m, struct buffer *out)
{
    struct store *store = m->store;
    struct point points[RUNS_MAX];

    account_lock_read(&store->lock);
    for (uint32_t i = 0; i < store->runs.count; i++)
        points[i].time_ns = min_of(store->runs.items[i].passed_ns, m->stored_ns);
    event_id_write(store, &(struct position){store->runs.horizon_ns, points, store->runs.count},
                   out);
    account_lock_read_end(&store->lock);
}

enum confirmation confirm_await(struct client *client, struct buffer *id)
{
    struct shard *shard = client_view(client).shard;
    struct values *node = module_state(shard, values_slot);
    struct shard_view view = shard_view(shard);
    struct guest *guest = guest_of(client);
    bool is_alone = false;

    if (guest->back != NULL)
        LIST_REMOVE(guest);
    guest->back = NULL;
    for (const struct member *m = guest->members; m != NULL && view.has_routes; m = m->other) {
        if (is_confirmed(m))
            continue;
        m->store->confirmations.is_wanted = true;
        store_wake(m->store, shard);
        LIST_ADD(&node->waiters[view.index], guest);
        client_sleep(client, 2 * CONFIRM_NS);
        return CONFIRMATION_PENDING;
    }
    for (struct member *m = guest->members; m != NULL; m = m->other) {
        if (m->stored_ns != 0)
            is_alone |= view.has_routes ? m->store->confirmations.is_alone : view.misses_nodes;
        if (m->has_kept && id != NULL)
            write_id(m, id);
        m->stored_ns = 0;
        m->has_kept = false;
    }
    if (!is_alone)
        return CONFIRMATION_DONE;
    node->confirmed_alone++;
    return CONFIRMATION_ALONE;
}

static void wake_waiters(const struct store *store, unsigned shard_index)
{
    for (const struct guest *guest = store->node->waiters[shard_index]; guest != NULL;
         guest = guest->next) {
        for (const struct member *m = guest->members; m != NULL; m = m->other) {
            if (m->store == store && is_confirmed(m))
                client_wake(guest->client);
        }
    }
}

void confirm_on_note(struct store *store, struct shard *shard, const struct note *note)
{
    if (note->kind == NOTE_CONFIRMED)
        wake_waiters(store, shard_view(shard).index);
    else if (note->kind == NOTE_FLUSH) {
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

    if (x->checked_ns == 0)
        return;
    exchange_begin_line(x, "CHECK ", &line);
    buffer_put_u64(&line, x->checked_ns);
    account_lock_read(&store->lock);
    for (uint32_t kind = RUN_VALUES; kind <= RUN_RETAINED; kind++) {
        const struct run *run = runs_find(&store->runs, store->runs.own | kind);

        if (run != NULL)
            row_write(row_of(run), &line);
    }
    account_lock_read_end(&store->lock);
    exchange_send_line(x, &line);
}

static void begin_check(struct store *store, struct shard *home)
{
    struct confirmations *c = &store->confirmations;

    store_write(store, home);
    c->checked_ns = ++store->runs.clock_ns;
    c->due_ns = store->now_ns + CONFIRM_NS;
    c->is_answered = false;
    store_write_end(store, home);
    for (struct exchange *x = store->exchanges; x != NULL; x = x->next) {
        if (exchange_is_route(x) && x->checked_ns == 0) {
            x->checked_ns = c->checked_ns;
            confirm_repeat_check(x);
        }
    }
}

/* False while it still waits for a node. */
static bool end_check(struct store *store, struct shard *home)
{
    struct confirmations *c = &store->confirmations;
    bool misses_nodes = shard_view(home).misses_nodes;
    bool waits = false;

    store_write(store, home);
    for (const struct exchange *x = store->exchanges; x != NULL && !waits; x = x->next) {
        misses_nodes |= x->checked_ns > CHECK_OF_JOINING && x->partner->link != NULL;
        if (x->checked_ns != c->checked_ns || x->partner->link == NULL)
            continue;
        waits = store->now_ns < c->due_ns;
        if (waits) {
            store_tend_in(store, c->due_ns - store->now_ns);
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
    store_send_notes(store, home, shard_view(home).used_shards,
                     (struct note){.kind = NOTE_CONFIRMED});
    return true;
}

/* --- the checks of other nodes ---------------------------------------------------------------- */

/* A node that joins has no clients, and may be fetching for a while. So it lets nobody wait. */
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
        if (number == x->store->confirmations.checked_ns && x->digest != 0)
            x->store->confirmations.is_answered = true;
        x->checked_ns = number == x->checked_ns ? 0 : x->checked_ns;
        return STATUS_OK;
    }
    store_write(x->store, home);
    x->check_stage = CHECK_AWAITS_MESSAGES;
    x->check_number = number;
    x->may_lack_values = false;
    for (struct row *row = x->check_rows; row < x->check_rows + CHECK_ROWS; row++) {
        const struct run *run = row_take(&words, row) ? exchange_accept_row(x, row) : NULL;

        if (run == NULL || shard_view(home).is_joining)
            *row = (struct row){0};
        else if (row->passed_ns > run->passed_ns && x->has_heard && !exchange_is_equal(x))
            x->must_ask = true; /* the messages may be for subjects that this node does not store */
    }
    store_write_end(x->store, home);
    return STATUS_OK;
}

static bool has_checked_rows(const struct exchange *x)
{
    for (const struct row *row = x->check_rows; row < x->check_rows + CHECK_ROWS; row++) {
        const struct run *run = runs_find(&x->store->runs, (uint32_t)row->id);

        if (run != NULL && run->passed_ns < row->passed_ns)
            return false;
    }
    return true;
}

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

/* A note follows the messages in each ring. */
static void flush_shards(struct store *store, struct shard *home)
{
    struct confirmations *c = &store->confirmations;
    uint64_t shards = 0;

    store_write(store, home);
    c->awaits_messages = false;
    for (struct exchange *x = store->exchanges; x != NULL; x = x->next) {
        if (x->check_stage == CHECK_AWAITS_MESSAGES && has_checked_rows(x)) {
            x->check_stage = CHECK_AWAITS_SHARDS;
            shards = shard_view(home).used_shards & ~(UINT64_C(1) << SHARD_HOME);
        }
        c->awaits_messages |= x->check_stage == CHECK_AWAITS_MESSAGES;
    }
    store_write_end(store, home);
    c->unflushed_shards = (uint32_t)__builtin_popcountll(shards);
    store_send_notes(store, home, shards, (struct note){.kind = NOTE_FLUSH});
}

void confirm_tend(struct store *store, struct shard *home)
{
    struct confirmations *c = &store->confirmations;

    if (c->unflushed_shards == 0) {
        answer_flushed_checks(store);
        flush_shards(store, home);
        answer_flushed_checks(store);
    }
    if ((c->checked_ns == 0 || end_check(store, home)) && atomic_exchange(&c->is_wanted, false)) {
        begin_check(store, home);
        end_check(store, home);
    }
}
