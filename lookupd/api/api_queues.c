/* /queues: the work queues of an account. The daemon asks the nodes for their /queuez, and adds up their parts. */
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/api/call.h"
#include "lookupd/api/endpoints.h"
#include "lookupd/registry/members/member.h"

#include <stdlib.h>

static const char *const sums[] = {"depth",       "bytes",    "in_flight", "workers", "received",
                                   "handed_over", "finished", "timed_out", "lost"};

struct queues {
    char subject[CALL_NAME_SIZE]; /* these two are filters */
    char group[CALL_NAME_SIZE];
    json_t *
        nodes; /* by the tag of their request: {"name","cluster"}, or null once a node has answered */
    json_t *rows; /* by "cluster subject group" */
    bool lacks_memory;
};

static void free_queues(void *state)
{
    struct queues *queues = state;

    json_decref(queues->nodes);
    json_decref(queues->rows);
    free(queues);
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

/* Adds one node's <part> of a queue to its <row>. */
static void add_part(struct queues *queues, json_t *row, const json_t *part, const json_t *node)
{
    uint64_t oldest_ms = json_read_number(part, "oldest_ms");
    json_t *reasons = json_object_get(part, "lost_by_reason");

    if (json_is_true(json_object_get(part, "is_owner")))
        set(queues, row, "owner", json_string(json_read_text(node, "name")));
    if (oldest_ms >= json_read_number(row, "oldest_ms"))
        set(queues, row, "oldest_ms", json_integer((json_int_t)oldest_ms));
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
    }
}

static void on_answer(void *arg, uint32_t tag, struct bytes json)
{
    struct queues *queues = arg;
    const json_t *node = json_array_get(queues->nodes, tag);
    const char *cluster = json_read_text(node, "cluster");
    json_t *answer = json_read(json);
    const json_t *parts = json_object_get(json_object_get(answer, "data"), "queues");

    for (size_t i = 0; i < json_array_size(parts); i++) {
        const json_t *part = json_array_get(parts, i);
        const char *subject = json_read_text(part, "subject");
        const char *group = json_read_text(part, "group");
        char *key;

        if (!call_wants(queues->subject, subject) || !call_wants(queues->group, group))
            continue;
        if (asprintf(&key, "%s %s %s", cluster, subject, group) < 0) {
            queues->lacks_memory = true;
            break;
        }
        if (json_object_get(queues->rows, key) == NULL) {
            set(queues, queues->rows, key,
                json_pack("{s:s, s:s, s:s, s:{}}", "subject", subject, "group", group, "cluster",
                          cluster, "lost_by_reason"));
        }
        add_part(queues, json_object_get(queues->rows, key), part, node);
        free(key);
    }
    if (json_is_array(parts))
        json_array_set_new(queues->nodes, tag, json_null());
    json_decref(answer);
}

/* nats-servers have no work queues. */
static void ask_nodes(struct api_call *call, const struct subjects_scope *scope)
{
    struct queues *queues = calloc(1, sizeof *queues);
    struct api_later *later;
    struct buffer payload;

    call->reply->body.has_failed |= queues == NULL;
    if (queues == NULL || !call_text(call, "subject", queues->subject, sizeof queues->subject) ||
        !call_text(call, "group", queues->group, sizeof queues->group)) {
        free(queues);
        return;
    }
    later = call_wait(call, queues, free_queues);
    if (later == NULL)
        return;
    queues->nodes = json_array();
    queues->rows = json_object();
    buffer_init(&payload, 16 * CALL_ACCOUNT_SIZE);
    json_put_open(&payload, NULL, '{');
    json_put_text(&payload, "acc", scope->account);
    json_put_close(&payload, '}');
    buffer_put(&payload, bytes_of("", 1));
    for (struct member *m = call->registry->members; m != NULL; m = m->next) {
        const struct node_question question = {
            .what = "QUEUEZ", .payload = buffer_bytes(&payload).data, .waiting = &later->waiting};
        uint32_t tag = (uint32_t)json_array_size(queues->nodes);

        if (!member_is_natter(m) || !call_wants(call->cluster, member_cluster(m)))
            continue;
        if (payload.has_failed ||
            json_array_append_new(queues->nodes, json_pack("{s:s, s:s}", "name", member_name(m),
                                                           "cluster", member_cluster(m))) != 0)
            queues->lacks_memory = true;
        else
            requests_send_to_node(call->registry, m, &question, on_answer, queues, tag);
    }
    buffer_fini(&payload);
}

static int compare_keys(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void put_answer(struct buffer *out, const struct queues *queues, struct page *page)
{
    const char **keys = calloc(json_object_size(queues->rows) + 1, sizeof *keys);
    size_t count = 0;

    out->has_failed |= keys == NULL || queues->lacks_memory;
    if (keys == NULL)
        return;
    for (void *at = json_object_iter(queues->rows); at != NULL;
         at = json_object_iter_next(queues->rows, at))
        keys[count++] = json_object_iter_key(at);
    qsort(keys, count, sizeof *keys, compare_keys);
    json_put_open(out, NULL, '{');
    json_put_open(out, "missing_nodes", '[');
    for (size_t i = 0; i < json_array_size(queues->nodes); i++)
        json_put_str_if(out, NULL, json_read_text(json_array_get(queues->nodes, i), "name"));
    json_put_close(out, ']');
    json_put_open(out, "queues", '[');
    for (size_t i = 0; i < count; i++) {
        char *text;

        if (!page_takes(page))
            continue;
        text = json_dumps(json_object_get(queues->rows, keys[i]), JSON_COMPACT | JSON_SORT_KEYS);
        json_put_raw(out, NULL, bytes_of_str(text == NULL ? "" : text));
        out->has_failed |= text == NULL;
        free(text);
    }
    page_end(page, out);
    free(keys);
}

void api_queues(struct api_call *call)
{
    struct subjects_scope scope;
    struct page page;

    if (!call_scope(call, &scope) || !call_page(call, &page))
        return;
    if (call->later == NULL)
        ask_nodes(call, &scope);
    else
        put_answer(&call->reply->body, call->later->state, &page);
}
