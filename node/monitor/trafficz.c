/* /trafficz: the busiest accounts, subjects and clients, messages without subscribers, and losses. Only in natter.
 *
 * Each shard keeps these lists, from samples of its messages (node/broker/shard/traffic.h). collect_list()
 * merges the rows of all shards, and put_list() writes the largest. The counts are estimates, and "msgs_margin" is
 * two standard deviations. The *window* is the time that they cover. */
#include "lib/base/array.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/traffic.h"
#include "node/monitor/handlers.h"

#include <stdlib.h>

#define LIMIT_DEFAULT 20
#define KEPT_MAX 4096 /* rows of a list, from the shards so far */

static const char *const list_names[TRAFFIC_LISTS] = {
    [TRAFFIC_ACCOUNTS] = "accounts", [TRAFFIC_SUBJECTS] = "subjects",
    [TRAFFIC_CLIENTS] = "clients",   [TRAFFIC_NO_SUBSCRIBERS] = "no_subscribers",
    [TRAFFIC_LOST] = "lost",
};

struct rows {
    struct traffic_row *items;
    uint32_t count;
    uint32_t cap;
};

struct trafficz {
    struct traffic_query query; /* with the list of the next step */
    struct rows lists[TRAFFIC_LISTS];
    int (*compare)(const void *a, const void *b);
    uint64_t limit;
    uint32_t written; /* rows of the current list */
    double seconds;
};

static void free_rows(void *state)
{
    struct trafficz *z = state;

    for (size_t i = 0; i < TRAFFIC_LISTS; i++)
        free(z->lists[i].items);
}

/* --- collecting -------------------------------------------------------------------------------- */

static int compare_keys(const void *a, const void *b)
{
    const struct traffic_row *one = a;
    const struct traffic_row *other = b;

    if (one->account != other->account)
        return one->account->index < other->account->index ? -1 : 1;
    return (one->key > other->key) - (one->key < other->key);
}

static int compare_msgs(const void *a, const void *b)
{
    uint64_t one = ((const struct traffic_row *)a)->counts.msgs;
    uint64_t other = ((const struct traffic_row *)b)->counts.msgs;

    return one == other ? compare_keys(a, b) : one > other ? -1 : 1;
}

static int compare_bytes(const void *a, const void *b)
{
    uint64_t one = ((const struct traffic_row *)a)->counts.bytes;
    uint64_t other = ((const struct traffic_row *)b)->counts.bytes;

    return one == other ? compare_msgs(a, b) : one > other ? -1 : 1;
}

/* Adds up the rows of different shards with the same key. */
static void merge_rows(struct rows *rows)
{
    uint32_t last = 0;

    qsort(rows->items, rows->count, sizeof *rows->items, compare_keys);
    for (uint32_t i = 1; i < rows->count; i++) {
        struct traffic_counts *sum = &rows->items[last].counts;
        const struct traffic_row *row = &rows->items[i];

        if (compare_keys(&rows->items[last], row) != 0) {
            rows->items[++last] = *row;
            continue;
        }
        sum->msgs += row->counts.msgs;
        sum->bytes += row->counts.bytes;
        sum->no_subscribers += row->counts.no_subscribers;
        sum->variance += row->counts.variance;
    }
    rows->count = last + 1;
}

/* Reads one list in each step. */
static bool collect_list(struct request *request)
{
    struct trafficz *z = request->state;
    struct rows *rows = &z->lists[z->query.list];
    uint32_t count_before = rows->count;
    struct traffic_row row;

    for (uint32_t at = 0;
         !request->doc.out->has_failed && traffic_next(request->visited, &z->query, &at, &row);) {
        if (array_grow(&rows->items, &rows->cap, rows->count + 1, sizeof row))
            rows->items[rows->count++] = row;
        else
            request->doc.out->has_failed = true;
    }
    if (rows->count > count_before) {
        if (count_before > 0)
            merge_rows(rows);
        qsort(rows->items, rows->count, sizeof row, z->compare);
        rows->count = rows->count < KEPT_MAX ? rows->count : KEPT_MAX;
    }
    z->query.list = (enum traffic_list)((z->query.list + 1) % TRAFFIC_LISTS);
    return z->query.list == 0;
}

/* --- writing ----------------------------------------------------------------------------------- */

/* Rounded up. The node does not link the math library. */
static uint64_t square_root(uint64_t number)
{
    uint64_t root = 0;

    for (uint64_t bit = UINT64_C(1) << 31; bit > 0; bit >>= 1) {
        if ((root + bit) * (root + bit) <= number)
            root += bit;
    }
    return root + (root * root < number);
}

/* With three decimals. */
static void put_rate(struct doc *doc, const char *name, uint64_t count, double seconds)
{
    doc_real(doc, name, (double)(uint64_t)((double)count * 1000 / seconds + 0.5) / 1000);
}

/* Many parsers refuse JSON with a NUL in a text. So it is shown like invalid UTF-8. */
static void put_subject(struct doc *doc, struct traffic_subject subject)
{
    for (size_t i = 0; i < subject.len; i++) {
        if (subject.text[i] == '\0')
            subject.text[i] = '\xff';
    }
    doc_text(doc, "subject", bytes_of(subject.text, subject.len));
}

static void put_row(struct doc *doc, enum traffic_list list, const struct traffic_row *row,
                    double seconds)
{
    doc_open(doc, NULL, '{');
    doc_str(doc, "account", row->account->name);
    if (list == TRAFFIC_LOST)
        doc_str(doc, "reason",
                row->reason == LOSS_NONE ? "subscription_refused" : loss_name(row->reason));
    if (list != TRAFFIC_ACCOUNTS && list != TRAFFIC_CLIENTS)
        put_subject(doc, row->subject);
    if (list != TRAFFIC_ACCOUNTS && list != TRAFFIC_SUBJECTS) {
        doc_number(doc, "cid", row->sender.cid);
        doc_str(doc, "kind", row->sender.is_leaf ? "Leafnode" : "Client");
        doc_str(doc, "name", row->sender.name);
        doc_str(doc, "user", row->sender.user);
        doc_str(doc, "ip", row->sender.ip);
    }
    doc_number(doc, "msgs", row->counts.msgs);
    doc_number(doc, "msgs_margin", 2 * square_root(row->counts.variance));
    doc_number(doc, "bytes", row->counts.bytes);
    doc_number(doc, "no_subscribers", row->counts.no_subscribers);
    put_rate(doc, "msgs_rate", row->counts.msgs, seconds);
    put_rate(doc, "bytes_rate", row->counts.bytes, seconds);
    doc_close(doc, '}');
}

/* Writes some rows in each step, on the home shard. */
static bool put_list(struct request *request)
{
    struct trafficz *z = request->state;
    const struct rows *rows = &z->lists[z->query.list];
    struct doc *doc = &request->doc;

    if (z->written == 0)
        doc_open(doc, list_names[z->query.list], '[');
    for (; z->written < rows->count && z->written < z->limit; z->written++) {
        if (request_must_pause(request))
            return false;
        put_row(doc, z->query.list, &rows->items[z->written], z->seconds);
        request_count(request, STEP_VISITS_PER_OPERATION);
    }
    doc_close(doc, ']');
    z->written = 0;
    z->query.list = (enum traffic_list)((z->query.list + 1) % TRAFFIC_LISTS);
    return z->query.list == 0;
}

static void put_lists(struct request *request)
{
    request_visit(request, HOME_SHARD, put_list, request_end);
}

static bool read_order(struct request *request, struct trafficz *z)
{
    char sort[32];

    if (!request_text(request, "sort", sort, sizeof sort))
        return false;
    z->compare = strcmp(sort, "bytes") == 0 ? compare_bytes : compare_msgs;
    return sort[0] == '\0' || strcmp(sort, "msgs") == 0 || z->compare == compare_bytes ||
           request_refuse(request, "invalid sorting option: %s", sort);
}

/* A window does not begin before the node has started. */
static double window_seconds(const struct monitor_facts *facts, enum traffic_window window)
{
    uint64_t ns = min_of(traffic_window_ns(window, facts->now_ns), facts->usage.uptime_ns);

    return (double)max_of(ns / CLOCK_NS_PER_MS, 1000) / 1000;
}

void trafficz_write(struct request *request)
{
    struct trafficz *z = request_make_state(request, sizeof *z, free_rows);
    const struct monitor_facts *facts = &request->facts;
    char account[ACCOUNT_NAME_MAX + 1];
    int64_t limit;
    bool is_recent;

    if (z == NULL || !request_text(request, "acc", account, sizeof account) ||
        !request_number(request, "limit", &limit) || !request_flag(request, "recent", &is_recent) ||
        !read_order(request, z))
        return;
    z->limit = limit < 1 ? LIMIT_DEFAULT : min_of((uint64_t)limit, REQUEST_LIMIT_MAX);
    z->query = (struct traffic_query){
        .window = is_recent ? TRAFFIC_RECENT : TRAFFIC_LONG,
        .account = accounts_find(&facts->broker->accounts, bytes_of_str(account)),
        .now_ns = facts->now_ns};
    z->seconds = window_seconds(facts, z->query.window);
    request_begin(request);
    doc_flag(&request->doc, "enabled", !facts->options->no_traffic_stats);
    doc_real(&request->doc, "seconds", z->seconds);
    if (account[0] != '\0' && z->query.account == NULL)
        put_lists(request); /* the account may exist on other nodes */
    else
        request_visit(request, ALL_SHARDS, collect_list, put_lists);
}
