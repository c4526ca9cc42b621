#include "node/features/values/markers.h"

#include "node/config/permissions.h"
#include "node/features/values/dispatch.h"
#include "node/features/values/store_client.h"

#include <stdlib.h>

#define MARKER_NS (CLOCK_NS_PER_SEC * 24 * 3600)
#define SCOPE_BYTES_MAX 8192
/* Of GAP lines that wait for one partner. It learns of further markers as holes, and fetches them. */
#define UNSENT_BYTES_MAX ((size_t)64 << 10)

/* --- scopes ----------------------------------------------------------------------------------- */

/* Whether a pattern with a minus sign matches all that <pattern> matches. */
static bool scope_excludes(struct bytes scope, struct bytes pattern)
{
    for (struct bytes word; bytes_take_word(&scope, &word);) {
        if (bytes_skip(&word, "-") && subject_covers(word, pattern))
            return true;
    }
    return false;
}

static bool scope_overlaps(struct bytes scope, struct bytes pattern)
{
    char text[2 * SCOPE_BYTES_MAX];

    for (struct bytes rest = scope, word; bytes_take_word(&rest, &word);) {
        if (bytes_skip(&word, "+") && subject_overlap(word, pattern) &&
            (word.len + pattern.len > sizeof text ||
             !scope_excludes(scope, subject_intersect(word, pattern, text))))
            return true;
    }
    return false;
}

/* Returns the subject of a scope that consists of one, if a store can have that subject. Otherwise an empty text. */
static struct bytes scope_subject(struct bytes scope)
{
    bool is_subject = bytes_skip(&scope, "+") && memchr(scope.data, ' ', scope.len) == nullptr &&
                      scope.len <= LAST_VALUE_SUBJECT_MAX && !subject_has_wildcard(scope);

    return is_subject ? scope : bytes_of("", 0);
}

/* Appends "+" and the pattern for all subjects that match both <a> and <b>, unless there are none. */
static void put_intersection(struct bytes a, struct bytes b, struct buffer *scope)
{
    char text[2 * SCOPE_BYTES_MAX];

    if (subject_overlap(a, b))
        BUFFER_FORMAT(scope, "+% ",
                      a.len + b.len > sizeof text ? a : subject_intersect(a, b, text));
}

/* Writes the scope of the history subjects that match <pattern> and that <publisher>, which may be NULL, allows. Leaves
 * it empty if there are none. */
static void write_scope(const struct store *store, struct bytes pattern,
                        const struct permissions *publisher, struct buffer *scope)
{
    const struct permission_list none = {};
    const struct permission_list *allow = publisher == nullptr ? &none : &publisher->publish_allow;
    const struct permission_list *deny = publisher == nullptr ? &none : &publisher->publish_deny;
    char text[2 * SCOPE_BYTES_MAX];

    for (const struct rule *rule = store->rules; rule != nullptr && !rule->is_retired;
         rule = rule->next) {
        struct bytes stored = rule->pattern;

        if (rule->history_max == 0 || !subject_overlap(stored, pattern))
            continue;
        if (stored.len + pattern.len <= sizeof text)
            stored = subject_intersect(stored, pattern, text);
        if (allow->count == 0)
            BUFFER_FORMAT(scope, "+% ", stored);
        for (uint32_t i = 0; i < allow->count; i++)
            put_intersection(stored, allow->entries[i].subject, scope);
    }
    for (uint32_t i = 0; i < deny->count && scope->len > 0; i++)
        BUFFER_FORMAT(scope, "-% ", deny->entries[i].subject);
}

static struct bytes scope_of(const struct marker *marker)
{
    return bytes_of(marker->scope, marker->scope_len);
}

bool marker_concerns(const struct marker *marker, struct bytes pattern)
{
    return scope_overlaps(scope_of(marker), pattern);
}

/* --- the list --------------------------------------------------------------------------------- */

static void forget_marker(struct store *store, struct marker **at)
{
    struct marker *marker = *at;

    sequences_note_forgotten(sequences_find(&store->sequences, marker->sequence_id),
                             marker->time_ns, marker->change);
    *at = marker->next;
    free(marker);
}

static void keep_in_list(struct store *store, const struct stamp *stamp, struct bytes scope)
{
    struct marker **at = &store->markers;
    struct marker *marker;

    for (uint32_t count = 1; *at != nullptr; at = &(*at)->next, count++) {
        if ((*at)->sequence_id == stamp->sequence_id && bytes_equal(scope_of(*at), scope))
            break;
        if (count == MARKERS_MAX) {
            forget_marker(store, at);
            break;
        }
    }
    if ((marker = *at) != nullptr) {
        if (marker->time_ns >= stamp->time_ns)
            return;
        *at = marker->next;
    } else if ((marker = malloc(sizeof *marker + scope.len)) == nullptr) {
        sequences_note_forgotten(sequences_find(&store->sequences, stamp->sequence_id),
                                 stamp->time_ns, ++store->change);
        return;
    }
    *marker = (struct marker){.next = store->markers,
                              .change = ++store->change,
                              .time_ns = stamp->time_ns,
                              .sequence_id = stamp->sequence_id,
                              .scope_len = (uint32_t)scope.len};
    memcpy(marker->scope, scope.data, scope.len);
    store->markers = marker;
}

/* If the scope is one subject, that subject must be pinned, if it can be. */
static void keep_marker(struct store *store, const struct stamp *stamp, struct bytes scope)
{
    sequences_note_time(store, stamp->sequence_id, stamp->time_ns);
    if (scope_subject(scope).len > 0)
        tombstone_add(store, store->pinned, stamp->sequence_id, stamp->time_ns);
    else
        keep_in_list(store, stamp, scope);
}

/* Counts the marker as the next message of its sequence. Live readers rewind there, and so find it. */
static void settle_marker(struct store *store, const struct stamp *stamp)
{
    dispatch_queue_message(store, nullptr, stamp);
    sequences_note_messages(store, stamp, 1);
}

bool markers_await_release(const struct store *store)
{
    for (const struct marker *marker = store->markers; marker != nullptr; marker = marker->next) {
        const struct sequence *sequence = sequences_find(&store->sequences, marker->sequence_id);

        if (sequence != nullptr && marker->time_ns > sequence->released_ns)
            return true;
    }
    return false;
}

void markers_free(struct store *store)
{
    while (store->markers != nullptr)
        forget_marker(store, &store->markers);
    buffer_fini(&store->unsent_markers);
}

/* --- this node's markers ---------------------------------------------------------------------- */

static void write_line(const struct store *store, const struct stamp *stamp, struct bytes scope,
                       struct buffer *out)
{
    buffer_printf(out, "LVSYNC %s GAP %u %llu %llu ", store->name, stamp->sequence_id,
                  (unsigned long long)stamp->previous_ns, (unsigned long long)stamp->time_ns);
    BUFFER_FORMAT(out, "%\r\n", scope);
}

/* A transfer closes holes with DONE, so its lines name no earlier time. */
void marker_write(const struct store *store, const struct marker *marker, struct buffer *out)
{
    struct stamp stamp = {.sequence_id = marker->sequence_id,
                          .previous_ns = marker->time_ns,
                          .time_ns = marker->time_ns};

    write_line(store, &stamp, scope_of(marker), out);
}

/* A scope that has not fitted into its buffer is replaced with all subjects. False if it is empty. */
static bool add_marker(struct store *store, const struct buffer *written)
{
    struct bytes scope =
        written->has_failed ? bytes_of_str("+>") : bytes_trim(buffer_bytes(written));
    struct stamp stamp = {};

    if (store->node->is_stopping || !scope_overlaps(scope, bytes_of_str(">")))
        return false;
    sequences_stamp(store, SEQUENCE_HISTORY, 1, &stamp);
    keep_marker(store, &stamp, scope);
    settle_marker(store, &stamp);
    store->unsent_markers.max = SIZE_MAX / 2;
    if (store->unsent_markers.len < UNSENT_BYTES_MAX)
        write_line(store, &stamp, scope, &store->unsent_markers);
    store_maintain_in(store, 0);
    return true;
}

void markers_add(struct store *store, struct bytes subject)
{
    char text[SCOPE_BYTES_MAX];
    struct buffer scope = buffer_over(text, sizeof text);

    BUFFER_FORMAT(&scope, "+%", subject);
    add_marker(store, &scope);
}

/* Pins the subject of a scope that is one subject. False if the store keeps no history of it. */
static bool open_scope(struct store *store, struct bytes scope)
{
    struct bytes subject = scope_subject(scope);
    const struct rule *rule =
        subject.len == 0 ? nullptr : store_open_subject(store, subject, false);

    return subject.len == 0 || (rule != nullptr && rule->history_max > 0);
}

bool markers_note_missed(struct shard *shard, struct account *account, struct bytes pattern,
                         const struct permissions *publisher)
{
    struct store *store = store_of(account);
    char text[SCOPE_BYTES_MAX];
    struct buffer scope = buffer_over(text, sizeof text);
    bool is_added;

    if (store == nullptr)
        return false;
    store_write(store, shard);
    write_scope(store, pattern, publisher, &scope);
    is_added = (scope.has_failed || open_scope(store, bytes_trim(buffer_bytes(&scope)))) &&
               add_marker(store, &scope);
    store_write_end(store, shard);
    return is_added;
}

void markers_maintain(struct store *store)
{
    const struct buffer *lines = &store->unsent_markers;

    /* Only a transfer applies the permissions of a route. */
    for (struct exchange *x = store->exchanges; x != nullptr && lines->len > 0; x = x->next) {
        x->unsent_markers.max = SIZE_MAX / 2;
        if (x->rules_digest != 0 && x->partner->link != nullptr && !lines->has_failed &&
            x->unsent_markers.len < UNSENT_BYTES_MAX &&
            !store_link_view(x->partner->link).is_restricted)
            buffer_put(&x->unsent_markers, buffer_bytes(lines));
    }
    buffer_fini(&store->unsent_markers);

    for (struct marker **at = &store->markers; *at != nullptr;) {
        uint64_t end_ns = (*at)->time_ns + MARKER_NS;

        if (end_ns <= store->wall_ns) {
            forget_marker(store, at);
        } else {
            store_maintain_in(store, end_ns - store->wall_ns);
            at = &(*at)->next;
        }
    }
}

/* --- the markers of other nodes --------------------------------------------------------------- */

static bool is_valid_scope(struct bytes scope)
{
    bool is_valid = scope.len > 0 && scope.len <= SCOPE_BYTES_MAX;

    for (struct bytes word; is_valid && bytes_take_word(&scope, &word);)
        is_valid = (bytes_skip(&word, "+") || bytes_skip(&word, "-")) && word.len > 0;
    return is_valid;
}

enum status markers_on_line(struct exchange *x, struct bytes words)
{
    struct store *store = x->store;
    struct stamp stamp = {};
    struct bytes scope;
    uint64_t sequence_id;

    if (!bytes_take_u64(&words, UINT32_MAX, &sequence_id) ||
        !bytes_take_u64(&words, STAMP_NS_MAX, &stamp.previous_ns) ||
        !bytes_take_u64(&words, STAMP_NS_MAX, &stamp.time_ns))
        return STATUS_BAD_ARGUMENTS;
    stamp.sequence_id = (uint32_t)sequence_id;
    scope = bytes_trim(words);
    if (!sequence_is_history(stamp.sequence_id) || !is_valid_scope(scope))
        return STATUS_BAD_ARGUMENTS;
    store_write(store, x->partner->home);
    if (arrivals_accept_time(store, x->partner->link, stamp.time_ns)) {
        /* A message that was only delivered has reached the leaf nodes, too. */
        if (scope_subject(scope).len == 0)
            exchange_note_missed(x, &stamp);
        if (open_scope(store, scope))
            keep_marker(store, &stamp, scope);
        if (stamp.previous_ns < stamp.time_ns)
            settle_marker(store, &stamp);
    }
    store_write_end(store, x->partner->home);
    return STATUS_OK;
}
