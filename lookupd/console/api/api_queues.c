/* /queues: the work queues of an account. The daemon asks the nodes for their /queuez, and adds up their parts. */
#include "lib/base/minmax.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "lookupd/registry/members/member.h"

#include <stdlib.h>

constexpr uint64_t BEHIND_MS = 10'000; /* as in the alert NatterJobsWait */

static const char *const sums[] = {"depth",     "bytes",    "in_flight",   "abandoned",
                                   "workers",   "received", "handed_over", "finished",
                                   "timed_out", "lost",     "perhaps_lost"};

struct queues {
    char subject[CALL_NAME_SIZE]; /* these two are filters */
    char group[CALL_NAME_SIZE];
    json_t *rows;     /* by "cluster account subject group" */
    uint64_t history; /* 1: it is wanted */
    bool is_of_all;   /* accounts */
    bool has_nodes;   /* also nats-servers */
    bool lacks_memory;
};

static void free_queues(struct api_later *later)
{
    struct queues *queues = later->state;

    json_decref(queues->rows);
}

/* The functions of jansson accept NULL, so this finds each failure. */
static void set(struct queues *queues, json_t *object, const char *name, json_t *value)
{
    queues->lacks_memory |= json_object_set_new(object, name, value) != 0;
}

static void add_number(struct queues *queues, json_t *object, const char *name, uint64_t number)
{
    uint64_t sum = json_read_number(object, name) + number;

    set(queues, object, name, json_integer(sum < INT64_MAX ? (json_int_t)sum : INT64_MAX));
}

static void note_loss(struct queues *queues, json_t *row, uint64_t age_ms)
{
    if (json_object_get(row, "last_lost_ms") == nullptr ||
        age_ms < json_read_number(row, "last_lost_ms"))
        set(queues, row, "last_lost_ms", json_integer((json_int_t)age_ms));
}

/* Notes when nodes were lost with jobs of the queue <key>. */
static void note_lost_nodes(struct queues *queues, const struct registry *registry, const char *key)
{
    for (size_t i = 0; i < registry->incidents.count; i++) {
        const struct incident *loss = registry->incidents.entries[i].incident;

        if (loss->kind == INCIDENT_LOST &&
            json_read_number(json_object_get(registry->lost_depths, loss->texts[INCIDENT_NODE_ID]),
                             key) > 0) {
            note_loss(queues, json_object_get(queues->rows, key),
                      (registry->wall_ns - min_of(loss->at_ns, registry->wall_ns)) /
                          CLOCK_NS_PER_MS);
        }
    }
}

/* A loss counts for as long as /problems reports a crash. */
static const char *state_of(const json_t *row)
{
    if (json_object_get(row, "owner") == nullptr)
        return "unknown";
    if (json_read_number(row, "workers") == 0 && json_read_number(row, "depth") > 0)
        return "unserved";
    if (json_object_get(row, "last_lost_ms") != nullptr &&
        json_read_number(row, "last_lost_ms") < LOST_NODES_CRASH_NS / CLOCK_NS_PER_MS)
        return "losing";
    if (json_object_get(row, "trouble") != nullptr)
        return "problem";
    return json_read_number(row, "oldest_ms") > BEHIND_MS ? "behind" : "ok";
}

/* Adds one node's <part> of a queue to its <row>. */
static void add_part(struct queues *queues, json_t *row, const json_t *part, const char *node)
{
    uint64_t oldest_ms = json_read_number(part, "oldest_ms");
    json_t *reasons = json_object_get(part, "lost_by_reason");

    if (json_is_true(json_object_get(part, "is_owner")))
        set(queues, row, "owner", json_string(node));
    if (oldest_ms >= json_read_number(row, "oldest_ms"))
        set(queues, row, "oldest_ms", json_integer((json_int_t)oldest_ms));
    if (json_object_get(part, "last_lost_ms") != nullptr)
        note_loss(queues, row, json_read_number(part, "last_lost_ms"));
    if (json_read_text(part, "trouble")[0] != '\0')
        set(queues, row, "trouble", json_incref(json_object_get(part, "trouble")));
    for (size_t i = 0; i < sizeof sums / sizeof sums[0]; i++)
        add_number(queues, row, sums[i], json_read_number(part, sums[i]));
    for (void *at = json_object_iter(reasons); at != NULL; at = json_object_iter_next(reasons, at))
        add_number(queues, json_object_get(row, "lost_by_reason"), json_object_iter_key(at),
                   json_read_number(reasons, json_object_iter_key(at)));
    /* Without the owner's part the depth is unknown, and an autoscaler must not take it for 0. */
    if (json_object_get(row, "owner") != NULL) {
        json_object_del(row, "unfinished");
        add_number(queues, row, "unfinished", json_read_number(row, "depth"));
        add_number(queues, row, "unfinished", json_read_number(row, "in_flight"));
        add_number(queues, row, "unfinished", json_read_number(row, "abandoned"));
    }
    set(queues, row, "state", json_string(state_of(row)));
}

static bool take_parts(struct api_later *later, uint32_t index, struct member *member,
                       struct bytes json)
{
    struct queues *queues = later->state;
    const char *cluster = member_cluster(member);
    json_t *answer = json_read(json);
    const json_t *parts = json_object_get(json_object_get(answer, "data"), "queues");
    bool is_valid = json_is_array(parts);

    for (size_t i = 0; i < json_array_size(parts); i++) {
        const json_t *part = json_array_get(parts, i);
        const char *account = json_read_text(part, "account");
        const char *subject = json_read_text(part, "subject");
        const char *group = json_read_text(part, "group");
        uint64_t lost = lost_nodes_note_depth(member, part);
        char *key;

        if (!call_wants(queues->subject, subject) || !call_wants(queues->group, group))
            continue;
        if (asprintf(&key, "%s %s %s %s", cluster, account, subject, group) < 0) {
            queues->lacks_memory = true;
            break;
        }
        if (json_object_get(queues->rows, key) == NULL) {
            set(queues, queues->rows, key,
                json_pack("{s:s*, s:s, s:s, s:s, s:I, s:o*, s:{s:o*}}", "account",
                          queues->is_of_all ? account : NULL, "subject", subject, "group", group,
                          "cluster", cluster, "lost", (json_int_t)lost, "history",
                          queues->history ? json_array() : NULL, "lost_by_reason", "node_lost",
                          lost > 0 ? json_integer((json_int_t)lost) : NULL));
            if (lost > 0)
                note_lost_nodes(queues, later->registry, key);
        }
        add_part(queues, json_object_get(queues->rows, key), part, later->nodes[index].name);
        json_array_append(json_object_get(json_object_get(queues->rows, key), "history"),
                          json_object_get(member->queue_samples, key));
        free(key);
    }
    json_decref(answer);
    return is_valid;
}

/* nats-servers have no work queues. */
static void ask_nodes(struct api_call *call, const struct subjects_scope *scope)
{
    static const struct later_kind kind = {"QUEUEZ", take_parts, free_queues};
    struct queues queues = {.rows = NULL};
    struct api_later *later;
    uint64_t all;

    if (!call_number(call, "all", (struct number_range){0, 0, 1}, &all) ||
        !call_number(call, "history", (struct number_range){0, 0, 1}, &queues.history) ||
        !call_text(call, "subject", queues.subject, sizeof queues.subject) ||
        !call_text(call, "group", queues.group, sizeof queues.group))
        return;
    later = call_wait(call, &kind, sizeof queues);
    if (later == NULL)
        return;
    queues.rows = json_object();
    queues.is_of_all = all == 1 && call->caller->account_count == 0;
    json_put_text(&later->question, "acc", queues.is_of_all ? bytes_of("", 0) : scope->account);
    for (struct member *m = call->registry->members; m != NULL; m = m->next) {
        queues.has_nodes |= call_wants(call->cluster, member_cluster(m));
        if (member_is_natter(m) && call_wants(call->cluster, member_cluster(m)))
            later_ask(later, later_add_node(later, m), m);
    }
    *(struct queues *)later->state = queues;
}

static int compare_keys(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void put_answer(struct api_call *call, struct page *page)
{
    struct buffer *out = &call->reply->body;
    const struct queues *queues = call->later->state;
    const char **keys = calloc(json_object_size(queues->rows) + 1, sizeof *keys);
    size_t count = 0;

    out->has_failed |= keys == NULL || queues->lacks_memory;
    if (keys == NULL)
        return;
    for (void *at = json_object_iter(queues->rows); at != NULL;
         at = json_object_iter_next(queues->rows, at))
        keys[count++] = json_object_iter_key(at);
    qsort(keys, count, sizeof *keys, compare_keys);
    later_begin_answer(call->later, out);
    json_put_open(out, "queues", '[');
    for (size_t i = 0; i < count; i++) {
        if (page_takes(page))
            call_put_json(call, NULL, json_object_get(queues->rows, keys[i]), JSON_SORT_KEYS);
    }
    page_end(page, out);
    free(keys);
}

/* An autoscaler takes an empty list for "no jobs", so only a daemon that has heard all nodes may send one. */
static bool knows_enough(const struct api_later *later)
{
    const struct queues *queues = later->state;
    bool is_complete = queues->has_nodes &&
                       later->registry->now_ns - later->registry->started_ns >= API_SETTLING_NS;

    for (uint32_t i = 0; i < later->node_count; i++)
        is_complete &= later->nodes[i].has_answered;
    return is_complete || json_object_size(queues->rows) > 0;
}

void api_queues(struct api_call *call)
{
    struct subjects_scope scope;
    struct page page;

    if (!call_scope(call, &scope) || !call_page(call, &page))
        return;
    if (call->later == NULL)
        ask_nodes(call, &scope);
    else if (!knows_enough(call->later)) {
        call_explain(call, 503, "NOT_KNOWN_YET",
                     "This lookup daemon has no nodes, or has not heard from all of them.");
    } else {
        put_answer(call, &page);
    }
}
