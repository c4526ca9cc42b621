#include "node/features/values/sequences.h"

#include "lib/base/array.h"
#include "node/features/values/dispatch.h"

#include <stdlib.h>

#define EARLY_MAX 4096 /* spans of one sequence; the messages of further ones are fetched again */

/* --- the list --------------------------------------------------------------------------------- */

/* Returns the index of the first sequence whose id is not lower. */
static uint32_t find_index(const struct sequences *sequences, uint32_t id)
{
    uint32_t low = 0;

    for (uint32_t high = sequences->count; low < high;) {
        uint32_t middle = (low + high) / 2;

        if (sequences->items[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct sequence *sequences_find(const struct sequences *sequences, uint32_t id)
{
    uint32_t at = find_index(sequences, id);

    return at < sequences->count && sequences->items[at].id == id ? &sequences->items[at] : NULL;
}

static void remove_sequence(struct store *store, uint32_t at)
{
    struct sequence *sequence = &store->sequences.items[at];

    dispatch_drop(store, sequence, NEVER);
    free(sequence->early);
    memmove(sequence, sequence + 1, (--store->sequences.count - at) * sizeof *sequence);
}

void sequences_adopt_horizon(struct store *store, uint64_t horizon_ns)
{
    struct sequences *sequences = &store->sequences;

    sequences->horizon_ns = max_of(sequences->horizon_ns, horizon_ns);
    for (uint32_t i = sequences->count; i-- > 0;) {
        if (sequences->items[i].known_ns <= sequences->horizon_ns)
            remove_sequence(store, i);
    }
}

/* Returns NULL when out of memory. */
static struct sequence *find_or_add_sequence(struct store *store, uint32_t id)
{
    struct sequences *sequences = &store->sequences;
    struct sequence *sequence = sequences_find(sequences, id);
    uint64_t quietest_ns = NEVER;
    uint32_t at;

    if (sequence != NULL)
        return sequence;
    if (sequences->count == SEQUENCES_MAX) {
        for (uint32_t i = 0; i < sequences->count; i++)
            quietest_ns = min_of(quietest_ns, sequences->items[i].known_ns);
        sequences_adopt_horizon(store, quietest_ns);
    }
    if (!array_grow(&sequences->items, &sequences->cap, sequences->count + 1, sizeof *sequence))
        return NULL;
    at = find_index(sequences, id);
    sequence = &sequences->items[at];
    memmove(sequence + 1, sequence, (sequences->count++ - at) * sizeof *sequence);
    *sequence = (struct sequence){.id = id, .first_ns = NEVER};
    sequence->complete_ns = sequence->settled_ns = sequence->known_ns = sequence->released_ns =
        sequences->horizon_ns;
    store_maintain_in(store, 0); /* other nodes may have to load the account */
    return sequence;
}

bool sequences_reserve(struct store *store, uint32_t id, uint64_t time_ns)
{
    return time_ns <= store->sequences.horizon_ns || find_or_add_sequence(store, id) != NULL;
}

void sequences_free(struct store *store)
{
    sequences_adopt_horizon(store, NEVER);
    free(store->sequences.items);
}

/* --- stamps ----------------------------------------------------------------------------------- */

void sequences_follow_clock(struct store *store, const char *server_id, uint64_t elapsed_ns)
{
    struct sequences *sequences = &store->sequences;

    /* The id depends on the time, so a store that is created again does not continue the sequences of the former
     * one. */
    if (sequences->node_id == 0) {
        uint64_t seed = bytes_digest(bytes_of_str(store->name), store->wall_ns);

        sequences->node_id =
            (uint32_t)max_of(bytes_digest(bytes_of_str(server_id), seed) & SEQUENCE_NODE_MASK,
                             SEQUENCE_KIND_MASK + 1);
    }
    /* A clock that is far ahead must not stand still until the wall clock arrives: in a partition, the later of two
     * messages would then not get the later time. At half speed it does, and the wall clock still catches up. */
    if (sequences->clock_ns > store->wall_ns + AHEAD_NS_MAX)
        sequences->clock_ns += elapsed_ns / 2;
    sequences->clock_ns = max_of(sequences->clock_ns, store->wall_ns);
}

void sequences_stamp(struct store *store, enum sequence_kind kind, uint32_t count,
                     struct stamp *stamp)
{
    struct sequences *sequences = &store->sequences;
    const struct sequence *sequence = find_or_add_sequence(store, sequences->node_id | kind);

    stamp->sequence_id = sequences->node_id | kind;
    stamp->previous_ns = sequence == NULL ? 0 : sequence->settled_ns;
    /* Nodes whose clocks follow a faster one take different steps, so they rarely choose the same time. */
    stamp->time_ns = max_of(sequences->clock_ns, stamp->version_ns) + 1 + sequences->node_id % 61;
    if (stamp->version_ns == 0)
        stamp->version_ns = stamp->time_ns;
    sequences->clock_ns = stamp->time_ns + count - 1;
}

struct sequence *sequences_note_time(struct store *store, uint32_t id, uint64_t time_ns)
{
    struct sequences *sequences = &store->sequences;
    struct sequence *sequence =
        time_ns <= sequences->horizon_ns ? NULL : find_or_add_sequence(store, id);

    sequences->clock_ns = max_of(sequences->clock_ns, time_ns);
    sequences->newest_ns = max_of(sequences->newest_ns, time_ns);
    if (sequence == NULL)
        return NULL;
    sequence->first_ns = min_of(sequence->first_ns, time_ns);
    if (time_ns > sequence->known_ns) {
        if (sequence->known_ns == sequence->settled_ns)
            sequence->stuck_ns = store->now_ns;
        sequence->known_ns = time_ns;
        store_maintain_in(store, TICK_NS);
    }
    return sequence;
}

/* --- holes ------------------------------------------------------------------------------------ */

void sequences_note_forgotten(struct sequence *sequence, uint64_t time_ns, uint64_t change)
{
    if (sequence == nullptr)
        return;
    sequence->first_ns = min_of(sequence->first_ns, time_ns);
    sequence->forgotten_ns = max_of(sequence->forgotten_ns, time_ns);
    sequence->forgotten_change = max_of(sequence->forgotten_change, change);
}

/* Advances <settled_ns> to <time_ns>, and over the early spans that follow without a hole. <complete_ns> follows,
 * unless a skipped hole lies before it. */
static void settle_up_to(struct store *store, struct sequence *sequence, uint64_t time_ns)
{
    uint32_t joined = 0;

    if (time_ns > sequence->settled_ns) {
        sequence->settled_ns = time_ns;
        sequence->stuck_ns = store->now_ns;
        sequence->is_folded = sequence->is_requested = false;
    }
    for (; joined < sequence->early_count &&
           sequence->early[joined].previous_ns <= sequence->settled_ns;
         joined++)
        sequence->settled_ns = max_of(sequence->settled_ns, sequence->early[joined].last_ns);
    sequence->early_count -= joined;
    if (joined > 0)
        memmove(sequence->early, sequence->early + joined,
                sequence->early_count * sizeof *sequence->early);
    if (sequence->complete_ns >= sequence->skipped_ns)
        sequence->complete_ns = sequence->settled_ns;
    sequence->known_ns = max_of(sequence->known_ns, sequence->settled_ns);
    sequence->change = ++store->change;
    store_maintain_in(store, TICK_NS);
}

/* Remembers messages that have arrived beyond a hole. Extends the span before them if they touch it. */
static void add_early(struct sequence *sequence, struct span span)
{
    uint32_t at = sequence->early_count;

    while (at > 0 && sequence->early[at - 1].previous_ns > span.previous_ns)
        at--;
    if (at > 0 && sequence->early[at - 1].last_ns >= span.previous_ns) {
        sequence->early[at - 1].last_ns = max_of(sequence->early[at - 1].last_ns, span.last_ns);
    } else if (sequence->early_count < EARLY_MAX &&
               array_grow(&sequence->early, &sequence->early_cap, sequence->early_count + 1,
                          sizeof span)) {
        memmove(sequence->early + at + 1, sequence->early + at,
                (sequence->early_count++ - at) * sizeof span);
        sequence->early[at] = span;
    }
}

void sequences_note_messages(struct store *store, const struct stamp *stamp, uint32_t count)
{
    struct span span = {stamp->previous_ns, stamp->time_ns + count - 1};
    struct sequence *sequence = sequences_note_time(store, stamp->sequence_id, span.last_ns);

    if (sequence == NULL)
        return;
    sequence->first_ns = min_of(sequence->first_ns, stamp->time_ns);
    if (span.previous_ns <= sequence->settled_ns)
        settle_up_to(store, sequence, span.last_ns);
    else
        add_early(sequence, span);
}

void sequences_adopt(struct store *store, struct sequence *sequence,
                     const struct progress *progress)
{
    if (progress->complete_ns <= sequence->complete_ns &&
        progress->settled_ns <= sequence->settled_ns)
        return;
    if (progress->forgotten_ns > sequence->settled_ns)
        sequences_note_forgotten(sequence, progress->forgotten_ns, ++store->change);
    /* Fetched messages are not queued for live readers. Holes that the other node has skipped are skipped here, too. */
    if (progress->settled_ns > sequence->settled_ns) {
        sequence->unqueued_ns = max_of(sequence->unqueued_ns, progress->settled_ns);
        if (progress->complete_ns < progress->settled_ns)
            sequence->skipped_ns = progress->settled_ns;
    }
    sequence->complete_ns = max_of(sequence->complete_ns, progress->complete_ns);
    settle_up_to(store, sequence, progress->settled_ns);
}

void sequences_skip_holes(struct store *store, struct sequence *sequence)
{
    sequence->skipped_ns = sequence->unqueued_ns = sequence->known_ns;
    sequences_note_forgotten(sequence, sequence->known_ns, ++store->change);
    settle_up_to(store, sequence, sequence->known_ns);
}

bool sequence_is_stuck(const struct sequence *sequence, uint64_t now_ns)
{
    return sequence->known_ns > sequence->settled_ns &&
           (sequence->is_requested || now_ns >= sequence->stuck_ns + SEQUENCE_STUCK_NS);
}

/* --- progress records ------------------------------------------------------------------------- */

void progress_write(struct progress progress, struct buffer *out)
{
    const uint64_t numbers[] = {progress.id, progress.complete_ns, progress.settled_ns,
                                progress.forgotten_ns};

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        buffer_put_str(out, i == 0 ? " " : ":");
        buffer_put_u64(out, numbers[i]);
    }
}

bool progress_parse(struct bytes *words, struct progress *progress)
{
    struct bytes word;

    return bytes_take_word(words, &word) &&
           bytes_to_u64(bytes_take_until(&word, ':'), UINT32_MAX, &progress->id) &&
           bytes_to_u64(bytes_take_until(&word, ':'), STAMP_NS_MAX, &progress->complete_ns) &&
           bytes_to_u64(bytes_take_until(&word, ':'), STAMP_NS_MAX, &progress->settled_ns) &&
           bytes_to_u64(word, STAMP_NS_MAX, &progress->forgotten_ns) &&
           progress->complete_ns <= progress->settled_ns;
}

bool progress_parse_suffix(struct bytes line, const char *name, uint64_t max, uint64_t *number)
{
    const char *space = memrchr(line.data, ' ', line.len);
    struct bytes word = space == nullptr ? line : bytes_after(line, (size_t)(space - line.data));

    return bytes_skip(&word, name) && bytes_to_u64(word, max, number);
}

/* --- version vectors -------------------------------------------------------------------------- */

static int compare_items(const void *key, const void *item)
{
    const struct vector_item *a = key;
    const struct vector_item *b = item;

    return a->sequence_id < b->sequence_id ? -1 : a->sequence_id > b->sequence_id;
}

uint64_t version_vector_time(const struct version_vector *vector, uint32_t sequence_id)
{
    struct vector_item key = {.sequence_id = sequence_id};
    const struct vector_item *found =
        vector->count == 0 ? NULL
                           : bsearch(&key, vector->items, vector->count, sizeof key, compare_items);

    return found == NULL ? vector->default_ns : found->time_ns;
}

/* The allocation that contains the items of one or more vectors. */
struct vector_storage {
    _Atomic uint32_t refs; /* atomic, because readers move between shards */
    struct vector_item items[];
};

static struct vector_storage *storage_of(const struct version_vector *vector)
{
    return (void *)((char *)vector->items - offsetof(struct vector_storage, items));
}

bool version_vector_init(struct version_vector *vector, uint64_t default_ns, uint32_t count)
{
    struct vector_storage *storage = malloc(sizeof *storage + count * sizeof *storage->items);

    if (storage == NULL)
        return false;
    atomic_init(&storage->refs, 1);
    *vector = (struct version_vector){default_ns, storage->items, count};
    return true;
}

struct version_vector version_vector_share(const struct version_vector *vector)
{
    storage_of(vector)->refs++;
    return *vector;
}

size_t version_vector_bytes(const struct version_vector *vector)
{
    return vector->items == NULL ? 0
                                 : vector->count * sizeof *vector->items / storage_of(vector)->refs;
}

bool version_vector_align(struct version_vector *vector, const struct sequences *sequences)
{
    struct version_vector aligned;

    if (!version_vector_init(&aligned, vector->default_ns, sequences->count))
        return false;
    for (uint32_t i = 0; i < aligned.count; i++)
        aligned.items[i] = (struct vector_item){vector->default_ns, sequences->items[i].id};
    for (uint32_t i = 0, at = 0; i < vector->count; i++) {
        struct vector_item item = vector->items[i];

        while (at < aligned.count && aligned.items[at].sequence_id < item.sequence_id)
            at++;
        /* If the store has forgotten a sequence, only <default_ns> can say that the vector has its messages. */
        if (at < aligned.count && aligned.items[at].sequence_id == item.sequence_id)
            aligned.items[at++] = item;
        else
            aligned.default_ns = max_of(aligned.default_ns, item.time_ns);
    }
    version_vector_clear(vector);
    *vector = aligned;
    return true;
}

uint64_t version_vector_start(const struct version_vector *vector,
                              const struct sequences *sequences, bool is_reader,
                              const struct version_vector *end)
{
    uint64_t start_ns = vector->default_ns < sequences->horizon_ns ? vector->default_ns : NEVER;

    for (uint32_t i = 0; i < sequences->count; i++) {
        const struct sequence *sequence = &sequences->items[i];
        uint64_t time_ns = vector->items[i].time_ns;

        if (is_reader
                ? sequence_is_history(sequence->id) && time_ns < sequence_end_ns(sequence, end)
                : time_ns < sequence->known_ns)
            start_ns = min_of(start_ns, max_of(time_ns, sequence->first_ns - 1));
    }
    return start_ns;
}

void version_vector_clear(struct version_vector *vector)
{
    if (vector->items != NULL && --storage_of(vector)->refs == 0)
        free(storage_of(vector));
    *vector = (struct version_vector){0};
}
