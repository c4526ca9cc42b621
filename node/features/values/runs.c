#include "node/features/values/runs.h"

#include "lib/base/array.h"
#include "node/features/values/news.h"

#include <inttypes.h>
#include <stdlib.h>

#define EARLY_MAX 4096 /* spans of one run; the messages of further ones are fetched again */

/* --- the list --------------------------------------------------------------------------------- */

/* Returns the index of the first run whose id is not lower. */
static uint32_t find_index(const struct runs *runs, uint32_t id)
{
    uint32_t low = 0;

    for (uint32_t high = runs->count; low < high;) {
        uint32_t middle = (low + high) / 2;

        if (runs->items[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct run *runs_find(const struct runs *runs, uint32_t id)
{
    uint32_t at = find_index(runs, id);

    return at < runs->count && runs->items[at].id == id ? &runs->items[at] : NULL;
}

static void remove_run(struct store *store, uint32_t at)
{
    struct run *run = &store->runs.items[at];

    news_drop(store, run, NEVER);
    free(run->early);
    memmove(run, run + 1, (--store->runs.count - at) * sizeof *run);
}

void runs_adopt_horizon(struct store *store, uint64_t horizon_ns)
{
    struct runs *runs = &store->runs;

    runs->horizon_ns = max_of(runs->horizon_ns, horizon_ns);
    for (uint32_t i = runs->count; i-- > 0;) {
        if (runs->items[i].known_ns <= runs->horizon_ns)
            remove_run(store, i);
    }
}

struct run *runs_get(struct store *store, uint32_t id)
{
    struct runs *runs = &store->runs;
    struct run *run = runs_find(runs, id);
    uint64_t quietest_ns = NEVER;
    uint32_t at;

    if (run != NULL)
        return run;
    if (runs->count == RUNS_MAX) {
        for (uint32_t i = 0; i < runs->count; i++)
            quietest_ns = min_of(quietest_ns, runs->items[i].known_ns);
        runs_adopt_horizon(store, quietest_ns);
    }
    if (!array_grow(&runs->items, &runs->cap, runs->count + 1, sizeof *run))
        return NULL;
    at = find_index(runs, id);
    run = &runs->items[at];
    memmove(run + 1, run, (runs->count++ - at) * sizeof *run);
    *run = (struct run){.id = id, .first_ns = NEVER};
    run->whole_ns = run->passed_ns = run->known_ns = run->released_ns = runs->horizon_ns;
    store_tend_in(store, 0); /* other nodes may have to load the account */
    return run;
}

bool runs_reserve(struct store *store, uint32_t id, uint64_t time_ns)
{
    return time_ns <= store->runs.horizon_ns || runs_get(store, id) != NULL;
}

void runs_free(struct store *store)
{
    runs_adopt_horizon(store, NEVER);
    free(store->runs.items);
}

/* --- stamps ----------------------------------------------------------------------------------- */

bool runs_are_ahead(const struct store *store)
{
    return store->runs.clock_ns > store->wall_ns + AHEAD_NS_MAX;
}

void runs_follow_clock(struct store *store, const char *server_id, uint64_t elapsed_ns)
{
    struct runs *runs = &store->runs;

    if (runs->own == 0) {
        uint64_t seed = bytes_digest(bytes_of_str(store->name), store->wall_ns);

        runs->own =
            (uint32_t)max_of(bytes_digest(bytes_of_str(server_id), seed) & RUN_NODE_MASK, 8);
    }
    /* At half speed, the later message of a partition still wins, and the wall clock catches up in the end. */
    if (runs_are_ahead(store))
        runs->clock_ns += elapsed_ns / 2;
    runs->clock_ns = max_of(runs->clock_ns, store->wall_ns);
}

void runs_stamp(struct store *store, uint32_t kind, uint32_t count, struct stamp *stamp)
{
    struct runs *runs = &store->runs;
    const struct run *run = runs_get(store, runs->own | kind);

    stamp->run = runs->own | kind;
    stamp->previous_ns = run == NULL ? 0 : run->passed_ns;
    /* Nodes whose clocks follow a faster one take different steps, so they rarely choose the same time. */
    stamp->time_ns = max_of(runs->clock_ns, stamp->version_ns) + 1 + runs->own % 61;
    if (stamp->version_ns == 0)
        stamp->version_ns = stamp->time_ns;
    runs->clock_ns = stamp->time_ns + count - 1;
}

struct run *runs_note_time(struct store *store, uint32_t id, uint64_t time_ns)
{
    struct runs *runs = &store->runs;
    struct run *run = time_ns <= runs->horizon_ns ? NULL : runs_get(store, id);

    runs->clock_ns = max_of(runs->clock_ns, time_ns);
    runs->newest_ns = max_of(runs->newest_ns, time_ns);
    if (run != NULL) {
        run->first_ns = min_of(run->first_ns, time_ns);
        runs_note_known(store, run, time_ns);
    }
    return run;
}

/* --- holes ------------------------------------------------------------------------------------ */

void runs_note_known(struct store *store, struct run *run, uint64_t time_ns)
{
    if (time_ns <= run->known_ns)
        return;
    if (run->known_ns == run->passed_ns)
        run->stuck_ns = store->now_ns;
    run->known_ns = time_ns;
    store_tend_in(store, TICK_NS);
}

void runs_note_forgotten(struct run *run, uint64_t time_ns, uint64_t change)
{
    run->first_ns = min_of(run->first_ns, time_ns);
    run->forgotten_ns = max_of(run->forgotten_ns, time_ns);
    run->forgotten_change = max_of(run->forgotten_change, change);
}

/* Moves on to <time_ns>, and over the early spans that follow without a hole. */
static void pass(struct store *store, struct run *run, uint64_t time_ns)
{
    uint32_t joined = 0;

    if (time_ns > run->passed_ns) {
        run->passed_ns = time_ns;
        run->stuck_ns = store->now_ns;
        run->is_folded = run->is_sought = false;
    }
    for (; joined < run->early_count && run->early[joined].previous_ns <= run->passed_ns; joined++)
        run->passed_ns = max_of(run->passed_ns, run->early[joined].last_ns);
    run->early_count -= joined;
    if (joined > 0)
        memmove(run->early, run->early + joined, run->early_count * sizeof *run->early);
    if (run->whole_ns >= run->skipped_ns)
        run->whole_ns = run->passed_ns;
    run->known_ns = max_of(run->known_ns, run->passed_ns);
    run->change = ++store->change;
    store_tend_in(store, TICK_NS);
}

static void add_early(struct run *run, struct span span)
{
    uint32_t at = run->early_count;

    while (at > 0 && run->early[at - 1].previous_ns > span.previous_ns)
        at--;
    if (at > 0 && run->early[at - 1].last_ns >= span.previous_ns) {
        run->early[at - 1].last_ns = max_of(run->early[at - 1].last_ns, span.last_ns);
    } else if (run->early_count < EARLY_MAX &&
               array_grow(&run->early, &run->early_cap, run->early_count + 1, sizeof span)) {
        memmove(run->early + at + 1, run->early + at, (run->early_count++ - at) * sizeof span);
        run->early[at] = span;
    }
}

void runs_note_messages(struct store *store, const struct stamp *stamp, uint32_t count)
{
    struct span span = {stamp->previous_ns, stamp->time_ns + count - 1};
    struct run *run = runs_note_time(store, stamp->run, span.last_ns);

    if (run == NULL)
        return;
    run->first_ns = min_of(run->first_ns, stamp->time_ns);
    if (span.previous_ns <= run->passed_ns)
        pass(store, run, span.last_ns);
    else
        add_early(run, span);
}

void runs_adopt(struct store *store, struct run *run, const struct row *row)
{
    if (row->whole_ns <= run->whole_ns && row->passed_ns <= run->passed_ns)
        return;
    if (row->forgotten_ns > run->passed_ns)
        runs_note_forgotten(run, row->forgotten_ns, ++store->change);
    if (row->passed_ns > run->passed_ns) {
        run->unlisted_ns = max_of(run->unlisted_ns, row->passed_ns);
        if (row->whole_ns < row->passed_ns)
            run->skipped_ns = row->passed_ns;
    }
    run->whole_ns = max_of(run->whole_ns, row->whole_ns);
    pass(store, run, row->passed_ns);
}

void runs_skip_holes(struct store *store, struct run *run)
{
    run->skipped_ns = run->unlisted_ns = run->known_ns;
    runs_note_forgotten(run, run->known_ns, ++store->change);
    pass(store, run, run->known_ns);
}

bool run_is_stuck(const struct run *run, uint64_t now_ns)
{
    return run->known_ns > run->passed_ns &&
           (run->is_sought || now_ns >= run->stuck_ns + RUN_STUCK_NS);
}

/* --- rows ------------------------------------------------------------------------------------- */

void row_write(struct row row, struct buffer *out)
{
    buffer_printf(out, " %" PRIu64 ":%" PRIu64 ":%" PRIu64 ":%" PRIu64, row.id, row.whole_ns,
                  row.passed_ns, row.forgotten_ns);
}

bool row_take(struct bytes *words, struct row *row)
{
    struct bytes word;

    return bytes_take_word(words, &word) &&
           bytes_to_u64(bytes_take_until(&word, ':'), UINT32_MAX, &row->id) &&
           bytes_to_u64(bytes_take_until(&word, ':'), STAMP_NS_MAX, &row->whole_ns) &&
           bytes_to_u64(bytes_take_until(&word, ':'), STAMP_NS_MAX, &row->passed_ns) &&
           bytes_to_u64(word, STAMP_NS_MAX, &row->forgotten_ns) && row->whole_ns <= row->passed_ns;
}

/* --- positions -------------------------------------------------------------------------------- */

static int compare_points(const void *key, const void *item)
{
    const struct point *a = key;
    const struct point *b = item;

    return a->run < b->run ? -1 : a->run > b->run;
}

uint64_t position_time(const struct position *position, uint32_t run)
{
    struct point key = {.run = run};
    const struct point *found =
        position->count == 0
            ? NULL
            : bsearch(&key, position->points, position->count, sizeof key, compare_points);

    return found == NULL ? position->all_ns : found->time_ns;
}

bool position_align(struct position *position, const struct runs *runs)
{
    struct point *points = calloc(runs->count + 1, sizeof *points);

    if (points == NULL)
        return false;
    for (uint32_t i = 0; i < runs->count; i++)
        points[i] = (struct point){position_time(position, runs->items[i].id), runs->items[i].id};
    for (uint32_t i = 0; i < position->count; i++) {
        /* The horizon has passed it. */
        if (runs_find(runs, (uint32_t)position->points[i].run) == NULL)
            position->all_ns = max_of(position->all_ns, position->points[i].time_ns);
    }
    free(position->points);
    position->points = points;
    position->count = runs->count;
    return true;
}

uint64_t position_start(const struct position *position, const struct runs *runs, bool is_reader,
                        const struct position *end)
{
    uint64_t start_ns = position->all_ns < runs->horizon_ns ? position->all_ns : NEVER;

    for (uint32_t i = 0; i < runs->count; i++) {
        const struct run *run = &runs->items[i];
        uint64_t time_ns = position->points[i].time_ns;

        if (is_reader ? run_is_kept(run->id) && time_ns < run_end_ns(run, end)
                      : time_ns < run->known_ns)
            start_ns = min_of(start_ns, max_of(time_ns, run->first_ns - 1));
    }
    return start_ns;
}

void position_clear(struct position *position)
{
    free(position->points);
    *position = (struct position){0};
}
