#include "node/features/values/event_id.h"

#include "node/features/values/exchange.h"

#define QUIET_NS (600 * CLOCK_NS_A_SECOND) /* then the run of a node that is gone has ended */
/* The digest covers this time before the floor. Nodes may have forgotten earlier runs. */
#define DIGESTED_NS (CLOCK_NS_A_SECOND * 24 * 3600)

enum { ACCOUNT_LEN = 3, COUNT_LEN = 2, RUN_LEN = 5, TIME_LEN = 11, DIGEST_LEN = 6 };
enum { COUNT_MASK = 63, HAS_FLOOR = 64, IS_CUT = 128 };

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/* The part for one account. */
struct id {
    uint64_t account;
    uint64_t all_ns;
    uint64_t floor_ns;
    uint32_t digest;
    uint32_t count;
    bool is_cut;
    struct point listed[EVENT_ID_RUNS_MAX];
};

static uint64_t digest_account(const struct store *store)
{
    return bytes_digest(bytes_of_str(store->name), 0) >> (64 - 6 * ACCOUNT_LEN);
}

static uint32_t digest_end(const struct run *run, const struct id *id)
{
    return run->passed_ns <= id->all_ns || (run->id & RUN_LOCAL) != 0
               ? 0
               : (uint32_t)bytes_digest(bytes_of("", 0), run->passed_ns ^ run->id);
}

/* --- writing ---------------------------------------------------------------------------------- */

static char *put_digits(char *out, uint64_t number, int len)
{
    while (len-- > 0)
        *out++ = digits[number >> 6 * len & 63];
    return out;
}

static void write_id(const struct id *id, struct buffer *out)
{
    bool has_floor = id->floor_ns != 0 || id->all_ns != 0;
    char text[EVENT_ID_MAX];
    char *at = put_digits(text, id->account, ACCOUNT_LEN);

    at = put_digits(at, id->count | (has_floor ? HAS_FLOOR : 0) | (id->is_cut ? IS_CUT : 0),
                    COUNT_LEN);
    if (has_floor) {
        at = put_digits(at, id->all_ns, TIME_LEN);
        at = put_digits(at, id->floor_ns, TIME_LEN);
        at = put_digits(at, id->digest, DIGEST_LEN);
    }
    for (uint32_t i = 0; i < id->count; i++) {
        at = put_digits(at, id->listed[i].run >> 2, RUN_LEN); /* without its kind */
        at = put_digits(at, id->listed[i].time_ns, TIME_LEN);
    }
    buffer_put(out, bytes_of(text, (size_t)(at - text)));
}

static uint64_t reached_ns(const struct runs *runs, const struct position *position, uint32_t i)
{
    return position == NULL ? runs->items[i].released_ns : position->points[i].time_ns;
}

/* Other nodes have stamped their copies of the messages in a local run by their own clocks. */
static uint64_t folded_end_ns(const struct run *run)
{
    return run->passed_ns + ((run->id & RUN_LOCAL) != 0 ? AHEAD_NS_MAX : 0);
}

void event_id_write(const struct store *store, const struct position *position, struct buffer *out)
{
    const struct runs *runs = &store->runs;
    struct id id = {.account = digest_account(store),
                    .all_ns = position == NULL ? runs->horizon_ns : position->all_ns};

    for (uint32_t i = 0; i < runs->count; i++) {
        if (runs->items[i].is_folded && reached_ns(runs, position, i) >= runs->items[i].passed_ns)
            id.floor_ns = max_of(id.floor_ns, folded_end_ns(&runs->items[i]));
    }
    id.all_ns = max_of(id.all_ns, id.floor_ns - min_of(id.floor_ns, DIGESTED_NS));
    for (uint32_t i = 0; i < runs->count; i++) {
        const struct run *run = &runs->items[i];
        uint64_t time_ns = reached_ns(runs, position, i);

        if (!run_is_kept(run->id) || run->first_ns > max_of(time_ns, id.floor_ns))
            continue;
        if (run->is_folded && time_ns >= run->passed_ns)
            id.digest += digest_end(run, &id);
        else if (id.count < EVENT_ID_RUNS_MAX)
            id.listed[id.count++] = (struct point){time_ns, run->id};
        else
            id.is_cut = true;
    }
    write_id(&id, out);
}

void event_id_fold_runs(struct store *store)
{
    struct run *quietest = NULL;
    uint32_t listed = 0;

    for (uint32_t i = 0; i < store->runs.count; i++) {
        struct run *run = &store->runs.items[i];
        bool is_local = (run->id & RUN_LOCAL) != 0;

        if (!run_is_kept(run->id) || run->is_folded)
            continue;
        listed++;
        if (run->known_ns > run->passed_ns)
            continue;
        if (run->passed_ns + QUIET_NS < store->wall_ns &&
            (is_local || !exchange_knows_node(store, run->id))) {
            run->is_folded = true;
            listed--;
        } else if (!is_local && (quietest == NULL || run->passed_ns < quietest->passed_ns)) {
            quietest = run;
        }
    }
    if (listed >= EVENT_ID_RUNS_MAX && quietest != NULL) {
        quietest->is_folded = true;
        store_tend_in(store, 0);
    }
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Clears *is_valid for other characters, and at the end of the text. */
static uint64_t take_digits(struct bytes *text, int len, bool *is_valid)
{
    uint64_t number = 0;

    for (; len > 0; len--) {
        const char *digit =
            text->len == 0 ? NULL : memchr(digits, text->data[0], sizeof digits - 1);

        if (digit == NULL) {
            *is_valid = false;
            return 0;
        }
        number = number << 6 | (uint64_t)(digit - digits);
        *text = bytes_after(*text, 1);
    }
    return number;
}

static bool take_id(struct bytes *text, struct id *id)
{
    bool is_valid = true;
    uint64_t account = take_digits(text, ACCOUNT_LEN, &is_valid);
    uint64_t count = take_digits(text, COUNT_LEN, &is_valid);

    *id = (struct id){
        .account = account, .count = count & COUNT_MASK, .is_cut = (count & IS_CUT) != 0};
    if (id->count > EVENT_ID_RUNS_MAX)
        return false;
    if ((count & HAS_FLOOR) != 0) {
        id->all_ns = take_digits(text, TIME_LEN, &is_valid);
        id->floor_ns = take_digits(text, TIME_LEN, &is_valid);
        id->digest = (uint32_t)take_digits(text, DIGEST_LEN, &is_valid);
    }
    for (uint32_t i = 0; i < id->count; i++) {
        id->listed[i].run = take_digits(text, RUN_LEN, &is_valid) << 2 | RUN_KEPT;
        id->listed[i].time_ns = take_digits(text, TIME_LEN, &is_valid);
    }
    return is_valid;
}

/* Sets *is_foreign if it names a local run of another node. */
static enum id_result check_listed(const struct runs *runs, const struct id *id, bool *is_foreign)
{
    enum id_result result = id->is_cut ? ID_WAS_TOO_LONG : ID_IS_KNOWN;

    for (uint32_t i = 0; i < id->count; i++) {
        const struct run *run = runs_find(runs, (uint32_t)id->listed[i].run);

        if (run == NULL && (id->listed[i].run & RUN_LOCAL) != 0)
            *is_foreign = true;
        else if (id->listed[i].time_ns > (run == NULL ? runs->horizon_ns : run->passed_ns))
            result = ID_IS_AHEAD;
        else if (run != NULL && id->listed[i].time_ns > run->released_ns && result == ID_IS_KNOWN)
            result = ID_IS_EARLY;
    }
    return result == ID_IS_KNOWN && *is_foreign ? ID_IS_FOREIGN : result;
}

enum id_result event_id_read(const struct store *store, struct bytes text,
                             struct position *position)
{
    const struct runs *runs = &store->runs;
    bool is_foreign = false;
    enum id_result result;
    struct position listed;
    struct id id;

    do {
        if (!take_id(&text, &id))
            return ID_IS_FOREIGN;
    } while (id.account != digest_account(store));
    result = check_listed(runs, &id, &is_foreign);
    listed = (struct position){NEVER, id.listed, id.count};
    position->all_ns = min_of(id.all_ns, runs->horizon_ns);
    for (uint32_t i = 0; i < runs->count; i++) {
        const struct run *run = &runs->items[i];
        uint64_t time_ns = position_time(&listed, run->id);

        if (time_ns == NEVER && (run->id & RUN_LOCAL) != 0) {
            time_ns = is_foreign ? NEVER : id.floor_ns; /* it has had the other copies */
        } else if (time_ns == NEVER && run->passed_ns > id.floor_ns) {
            time_ns = id.all_ns;
        } else if (time_ns == NEVER && run_is_kept(run->id)) {
            id.digest -= digest_end(run, &id);
        }
        position->points[i].time_ns = min_of(time_ns, run->released_ns);
    }
    if (result != ID_IS_KNOWN || id.digest == 0)
        return result;
    return id.count + 1 >= EVENT_ID_RUNS_MAX ? ID_WAS_TOO_LONG : ID_IS_AHEAD;
}
