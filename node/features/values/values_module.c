/* Connects the module to the broker. Start at the two tables at the end, which name the function behind each
 * callback.
 *
 * This file also creates and frees stores, runs their maintenance, and reports readiness, problems and metrics. Each
 * store has a timer for its maintenance, which belongs to the home shard. Other shards call store_wake() instead of
 * setting it. */
#include "lib/base/metrics.h"
#include "lib/json/doc.h"
#include "node/auth/auth.h"
#include "node/features/values/confirm.h"
#include "node/features/values/dispatch.h"
#include "node/features/values/event_id.h"
#include "node/features/values/markers.h"
#include "node/features/values/reader.h"

#include <stdio.h>
#include <stdlib.h>

#define PROBLEM_NS (60 * CLOCK_NS_PER_SEC)
#define TRIM_BYTES_MIN (UINT64_C(8) << 20) /* less is not worth returning to the system */

/* --- stores ----------------------------------------------------------------------------------- */

/* Returns NULL when out of memory. The store's timer stays set for its whole life, if only to NEVER, so that later
 * calls of timers_set() need no memory and cannot fail. */
static struct store *new_store(struct values *node, struct account *account)
{
    struct account_view view = account_view(account);
    struct store *store = calloc(1, sizeof *store);

    if (store == NULL || !timers_set(&node->timers, &store->timer, NEVER)) {
        free(store);
        return NULL;
    }
    store->node = node;
    store->account = account;
    store->name = view.name;
    store->all_revoked_ns = node->started_wall_ns;
    store->lock.callbacks = view.lock->callbacks;
    LIST_ADD(&node->stores, store);
    node->settings->has_stores = true;
    view.states[values_slot] = store;
    return store;
}

static bool configure_store(void *state, struct store_settings *settings, struct account *account,
                            const struct auth_account *options, bool retains)
{
    const struct last_value_option *option = &options->last_value;
    struct store *store = store_of(account);
    struct values *node = state;
    bool is_new = store == NULL;
    bool has_changed = false;
    bool is_complete;

    if (node->settings == NULL) /* other shards read it during a reload */
        node->settings = settings;
    node->loading.max = SIZE_MAX / 2;
    retains = retains && settings->retained_bytes_max != 0 && !option->retains_nothing;
    if (is_new && option->rule_count == 0 && !retains && !option->has_revocations)
        return true;
    if (is_new && (store = new_store(node, account)) == NULL)
        return false;
    is_complete = rules_apply(store, option, retains, &has_changed);
    store->needs_full_sync |= has_changed && !is_new;
    store_wake(store, NULL);
    return (!has_changed || exchange_follow_rules(store)) && is_complete;
}

/* Makes the timers of all woken stores due. A store that is already overdue keeps its place before the others. */
static void take_woken(struct values *node, uint64_t now_ns)
{
    for (struct store *store = atomic_exchange(&node->woken, NULL), *next; store != NULL;
         store = next) {
        next = store->next_woken;
        store->is_woken = false;
        timers_set(&node->timers, &store->timer, min_of(store->timer.due_ns, now_ns));
    }
}

static void free_store(void *state)
{
    struct store *store = state;
    struct values *node = store->node;

    take_woken(node, 0);
    timers_cancel(&node->timers, &store->timer);
    exchange_free_all(store);
    count_free(store);
    presence_free(store);
    entries_free(store);
    rules_free(store->rules);
    markers_free(store);
    sequences_free(store);
    dispatch_free(store->notices);
    dispatch_free(store->bulk.first);
    LIST_REMOVE(store);
    account_view(store->account).states[values_slot] = NULL;
    free(store->reviewed);
    free(store);
}

static bool open_node(struct shard *home)
{
    struct values *node = module_state(home, values_slot);

    node->started_wall_ns = shard_wall_ns(home);
    for (struct store *store = node->stores; store != nullptr; store = store->next)
        store->all_revoked_ns = node->started_wall_ns;
    return true;
}

static void free_node(void *state)
{
    struct values *node = state;

    exchange_free_closed(node);
    timers_fini(&node->timers);
    buffer_fini(&node->loading);
}

/* --- maintenance ------------------------------------------------------------------------------ */

/* Does the background work of one store, and sets its timer. Each part calls store_maintain_in() if it has more to
 * do. */
static void maintain_store(struct store *store, struct shard *home)
{
    store_write(store, home);
    store->due_ns = NEVER;
    store->is_in_maintenance = true;
    while (rules_review_next(store) || presence_maintain(store) || store_clean(store)) {
        if (shard_count_work(home, STEP_VISITS_PER_OPERATION) || dispatch_is_congested(store)) {
            store_maintain_in(store, CLOCK_NS_PER_MS);
            break;
        }
    }
    event_id_fold_sequences(store);
    revocations_maintain(store);
    markers_maintain(store);
    store_write_end(store, home);

    shard_begin_step(home);
    exchange_maintain(store, home);
    dispatch_publish(store, home, true);
    dispatch_refresh_ids(store, home);
    confirm_maintain(store, home);

    store_write(store, home);
    store->is_in_maintenance = false;
    timers_set(&store->node->timers, &store->timer, max_of(store->due_ns, store->now_ns + 1));
    store_write_end(store, home);
}

/* Signed, because another shard may change the store between the two reads. */
static int64_t evictable_bytes(const struct store *store)
{
    return (int64_t)(store->charged_bytes - store_exempt_bytes(store));
}

/* Evicts from the largest store while all stores together exceed their memory. Freed entries stay resident, so it
 * also asks the runtime to trim the heap when the stores have shrunk to half of their peak. */
static void limit_memory(struct values *node, struct shard *home)
{
    uint64_t bytes = node->settings->stored_bytes;
    uint64_t excess = values_excess_bytes(node);
    struct store *largest = node->stores;

    node->peak_bytes = max_of(node->peak_bytes, bytes);
    if (node->peak_bytes >= TRIM_BYTES_MIN && bytes <= node->peak_bytes / 2) {
        node->peak_bytes = bytes;
        node->settings->wants_trim = true;
    }
    if ((int64_t)excess <= 0)
        return;
    for (struct store *store = largest; store != NULL; store = store->next) {
        if (evictable_bytes(store) > evictable_bytes(largest))
            largest = store;
    }
    store_write(largest, home);
    while (store_bytes(largest) + excess > largest->charged_bytes &&
           store_evict_for_memory(largest) && !shard_count_work(home, STEP_VISITS_PER_OPERATION))
        continue;
    store_write_end(largest, home);
}

static uint64_t find_due_ns(const struct shard *shard, bool is_home)
{
    const struct values *node = module_state(shard, values_slot);

    if (node->woken != NULL || (is_home && node->has_closed_partners))
        return 0;
    return is_home && node->stores != NULL ? timers_next_due(&node->timers) : NEVER;
}

#define STORES_PER_TURN 32

static void maintain_stores(struct shard *home)
{
    struct values *node = module_state(home, values_slot);
    uint64_t now_ns;

    if (node->has_closed_partners)
        exchange_free_closed(node);
    if (node->stores == NULL)
        return;
    now_ns = shard_view(home).now_ns;
    if (find_due_ns(home, true) > now_ns && values_excess_bytes(node) == 0)
        return;
    shard_begin_step(home);
    limit_memory(node, home);
    take_woken(node, now_ns);
    for (int i = 0; i < STORES_PER_TURN && timers_next_due(&node->timers) <= now_ns; i++) {
        maintain_store((struct store *)node->timers.heap[0], home);
        if (shard_count_work(home, STEP_VISITS_PER_OPERATION))
            break;
    }
    shard_begin_step(home);
}

/* --- health and figures ----------------------------------------------------------------------- */

/* Returns why the node is not ready, or NULL. A joining node first loads the accounts of the others, and fetches
 * their stored messages. Otherwise a rolling restart would erase them. */
static const char *find_unreadiness(const struct shard *home)
{
    struct values *node = module_state(home, values_slot);
    struct shard_view view = shard_view((struct shard *)home);
    bool is_fetching = false;

    if (!view.is_joining)
        return NULL;
    /* With an operator, the node learns only from other nodes which accounts have stores. */
    if (view.misses_sources && (node->stores != NULL || auth_is_external(view.options->auth)))
        return "the node reaches no ready node, so it lacks their stored messages: check the "
               "network between the nodes, and that a lookup daemon runs";
    while (node->loading.len > 0 && !is_fetching && view.now_ns < node->stalled_ns) {
        const char *name = buffer_bytes(&node->loading).data;

        is_fetching = account_is_loading((struct shard *)home, name, false);
        if (!is_fetching)
            buffer_take(&node->loading, strlen(name) + 1);
    }
    for (struct store *store = node->stores; store != NULL; store = store->next)
        is_fetching |= exchange_delays_readiness(store, view.now_ns);
    return is_fetching ? "the node is starting: it is fetching the last values of the other nodes"
                       : NULL;
}

/* Before the node stops, one last check (confirm.h) makes sure that the other nodes have its messages. Returns true
 * when all these checks have ended. */
static bool hand_over(struct shard *home, enum drain_stage stage)
{
    struct values *node = module_state(home, values_slot);
    bool is_done = true;

    if (stage != DRAIN_NODE)
        return true;
    for (struct store *store = node->stores; store != NULL; store = store->next) {
        if (!node->is_stopping && (store->charged_bytes > 0 || store->markers != nullptr)) {
            store->confirmations.wanting_shards |= UINT64_C(1) << SHARD_HOME;
            confirm_maintain(store, home);
        }
        is_done &= store->confirmations.wanting_shards == 0 && store->confirmations.checked_ns == 0;
    }
    node->is_stopping = true;
    return is_done;
}

static const char *find_problem(const struct shard *home)
{
    struct values *node = module_state(home, values_slot);
    uint64_t now_ns = shard_view((struct shard *)home).now_ns;

    for (const struct store *store = node->stores; store != NULL; store = store->next) {
        const char *problem = store->problem;

        if (problem != NULL && now_ns < store->problem_ns + PROBLEM_NS) {
            snprintf(node->problem, sizeof node->problem, "Account %.56s: %s", store->name,
                     problem);
            return node->problem;
        }
    }
    return NULL;
}

/* Whether another node stores the same subjects, is not still fetching them from this one, and stays. A drained node
 * may be stopped at any time, so it counts only for the log of a node that is stopping now. */
static bool has_replica(const struct values *node, const struct store *store)
{
    for (const struct exchange *x = store->exchanges; x != nullptr; x = x->next) {
        const struct server_info *info =
            exchange_is_equal(x) ? link_view(x->partner->link).info : nullptr;

        if (info != nullptr && !info->unready && !info->stopping &&
            (!info->ldm || node->is_stopping))
            return true;
    }
    return false;
}

/* Presence values end with their clients anyway, and a node that lacks revocations refuses all older tokens. */
static uint64_t count_lost_on_stop(const struct shard *home)
{
    const struct values *node = module_state(home, values_slot);
    uint64_t count = 0;

    for (struct store *store = node->stores; store != nullptr; store = store->next) {
        account_lock_read(&store->lock);
        for (const struct rule *rule = has_replica(node, store) ? nullptr : store->rules;
             rule != nullptr; rule = rule->next) {
            if (!rule_has_presence(rule) && !rule->is_revocation)
                count += rule->sets[MESSAGES].used.count;
        }
        account_lock_read_end(&store->lock);
    }
    return count;
}

#define FIGURE(field, name, type, help)                                                            \
    {                                                                                              \
        #field,                                                                                    \
        {                                                                                          \
            "natter_" name, type, help, offsetof(struct figures, field)                            \
        }                                                                                          \
    }

static const struct figure {
    const char *key;
    struct metric metric;
} figures[] = {
    FIGURE(values, "last_values", "gauge", "Subjects that have a last value."),
    FIGURE(deletions, "last_value_deletions", "gauge", "Tombstones of deleted last values."),
    FIGURE(bytes, "last_value_bytes", "gauge",
           "Memory used by last values, history and tombstones."),
    FIGURE(evicted, "last_values_evicted_total", "counter",
           "Stored messages that were evicted at a limit."),
    FIGURE(refused, "last_values_refused_total", "counter", "Messages that could not be stored."),
    FIGURE(ignored, "last_values_ignored_total", "counter",
           "Messages that were ignored as duplicates or outdated versions."),
    FIGURE(history, "history_messages", "gauge", "Messages in the histories of subjects."),
    FIGURE(fetched, "last_values_fetched_total", "counter",
           "Stored messages replicated from the store of another node."),
};

#define FIGURES (sizeof figures / sizeof figures[0])

static uint64_t read_figure(struct store *store, const struct figure *figure)
{
    uint64_t value;

    account_lock_read(&store->lock);
    value = metrics_read(&figure->metric, &store->figures);
    account_lock_read_end(&store->lock);
    return value;
}

static void put_figures(const void *state, const struct account *account, struct doc *doc)
{
    const struct values *node = state;
    uint64_t sums[FIGURES];
    bool has_any = false;

    for (size_t i = 0; i < FIGURES; i++) {
        sums[i] = 0;
        for (struct store *store = account == NULL ? node->stores : store_of(account);
             store != NULL; store = account == NULL ? store->next : NULL)
            sums[i] += read_figure(store, &figures[i]);
        has_any |= sums[i] > 0;
    }
    if (!has_any)
        return;
    doc_open(doc, "last_values", '{');
    for (size_t i = 0; i < FIGURES; i++)
        doc_number(doc, figures[i].key, sums[i]);
    doc_close(doc, '}');
}

static bool put_account_metric(size_t index, struct account *account, struct buffer *out)
{
    struct store *store = store_of(account);
    const struct metric *metric;

    if (index == FIGURES)
        return false;
    metric = &figures[index].metric;
    if (account == NULL) {
        metrics_put_head(out, metric->name, metric->type, metric->help);
    } else if (store != NULL && store->rules_digest != 0) {
        buffer_put_str(out, metric->name);
        metrics_put_label(out, "{account=", store->name);
        buffer_printf(out, "} %llu\n", (unsigned long long)read_figure(store, &figures[index]));
    }
    return true;
}

static void put_metrics(const struct shard *home, struct buffer *out)
{
    static const char *const causes[GAP_CAUSES] = {"removed", "hole", "unknown_id", "forgotten",
                                                   "id_too_long"};
    const struct values *node = module_state(home, values_slot);

    metrics_put_head(out, "natter_gaps_total", "counter",
                     "Gaps reported to history subscribers, by cause.");
    for (int i = 0; i < GAP_CAUSES; i++)
        buffer_printf(out, "natter_gaps_total{cause=\"%s\"} %llu\n", causes[i],
                      (unsigned long long)node->gaps[i]);
    metrics_put_single(out, "natter_confirmations_late_total", "counter",
                       "Times that another node did not confirm stored messages within a second.",
                       node->skipped_nodes);
    metrics_put_single(
        out, "natter_confirmations_unreplicated_total", "counter",
        "Publishes confirmed without replication, because all other nodes were late or lost.",
        node->confirmed_alone);
}

/* --- the tables ------------------------------------------------------------------------------- */

static bool overlaps(const struct account *account, struct bytes pattern)
{
    return (rules_overlapped(store_of(account), pattern) & ~(1U << SEQUENCE_RETAINED)) != 0;
}

static bool is_presence(const struct account *account, struct bytes subject)
{
    return (rules_overlapped(store_of(account), subject) & RULES_WITH_PRESENCE) != 0;
}

static bool has_versions(const struct account *account)
{
    const struct store *store = store_of(account);

    return store != nullptr && store->has_versions;
}

static void count_failed_delivery(const struct account *account)
{
    struct store *store = store_of(account);

    if (store != nullptr)
        store->failed_deliveries++;
}

static void repeat_value(struct shard *shard, struct account *account, struct bytes subject)
{
    dispatch_publish_value(store_of(account), shard, subject, STORED_ON_THIS_SHARD);
}

static void flush_history(struct shard *home, struct account *account)
{
    dispatch_publish(store_of(account), home, false);
}

static void on_note(struct shard *shard, const struct note *note)
{
    if (note->kind == NOTE_REWIND || note->kind == NOTE_ID)
        reader_on_note(store_of(note->account), shard, note);
    else if (note->kind == NOTE_REVOKED)
        revocation_apply(shard);
    else
        confirm_on_note(store_of(note->account), shard, note);
}

static const struct store_callbacks callbacks = {
    .configure = configure_store,
    .overlaps = overlaps,
    .is_presence = is_presence,
    .has_versions = has_versions,
    .revoked_ns = revocations_find_ns,
    .delivery_failed = count_failed_delivery,
    .missed = markers_note_missed,
    .put_figures = put_figures,
    .put = arrivals_put,
    .check = arrivals_check,
    .repeat = repeat_value,
    .flush = flush_history,
    .subscribed = replay_begin,
    .request = replay_request,
    .count = count_begin,
    .begin_reader = reader_begin,
    .read = reader_begin_single,
    .limit_reader = reader_limit,
    .is_event_id = event_id_is_valid,
    .hold = arrivals_hold,
    .start_reader = reader_start,
    .end_reader = store_client_end_sid,
    .is_reader = reader_reads,
    .reader_takes = reader_takes,
    .refill = store_client_refill,
    .forget = store_client_forget,
    .moved = store_client_moved,
    .client_bytes = store_client_bytes,
    .can_check_retry = arrivals_can_check_retry,
    .is_overtaken = arrivals_is_overtaken,
    .await = confirm_await,
    .on_link = exchange_on_link,
    .on_line = exchange_on_line,
    .on_entry = exchange_on_entry,
};

const struct module values_module = {
    .state_bytes = sizeof(struct values),
    .open = open_node,
    .fini = free_node,
    .turn_end = maintain_stores,
    .due_ns = find_due_ns,
    .account_freed = free_store,
    .client_freed = store_client_free,
    .on_note = on_note,
    .store = &callbacks,
    .unready = find_unreadiness,
    .drain = hand_over,
    .problem = find_problem,
    .count_lost_on_stop = count_lost_on_stop,
    .put_metrics = put_metrics,
    .put_account_metric = put_account_metric,
};
