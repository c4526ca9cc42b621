/* /traffic: the busiest accounts, subjects and clients of all nodes, and messages without subscribers. The daemon asks
 * the nodes. */
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/traffic_sum.h"
#include "lookupd/api/call.h"
#include "lookupd/api/endpoints.h"
#include "lookupd/registry/members/member.h"

#include <stdlib.h>

#define LIMIT_DEFAULT 20

struct node {
    char *name;
    bool has_answered;
};

struct traffic {
    struct traffic_sum sum;
    uint32_t node_count;
    struct node nodes[];
};

struct parameters {
    char account[CALL_ACCOUNT_SIZE];
    char cluster[CALL_CLUSTER_SIZE];
    char node[CALL_NAME_SIZE];
    bool is_by_bytes;
    bool is_recent;
    uint64_t limit;
};

static void free_traffic(void *state)
{
    struct traffic *traffic = state;

    for (uint32_t i = 0; i < traffic->node_count; i++)
        free(traffic->nodes[i].name);
    traffic_sum_fini(&traffic->sum);
    free(traffic);
}

static bool read_parameters(struct api_call *call, struct parameters *out)
{
    char sort[16];
    char recent[16];

    if (!call_account(call, out->account) ||
        !call_text(call, "cluster", out->cluster, sizeof out->cluster) ||
        !call_text(call, "node", out->node, sizeof out->node) ||
        !call_text(call, "sort", sort, sizeof sort) ||
        !call_text(call, "recent", recent, sizeof recent) ||
        !call_number(call, "limit", (struct number_range){LIMIT_DEFAULT, 1, API_LIMIT_MAX},
                     &out->limit))
        return false;
    out->is_by_bytes = strcmp(sort, "bytes") == 0;
    out->is_recent = strcmp(recent, "true") == 0 || strcmp(recent, "1") == 0;
    if (!out->is_by_bytes && !call_wants(sort, "msgs"))
        call_refuse(call, 400, "INVALID_ARG_SORT");
    else if (!out->is_recent && !call_wants(recent, "false") && !call_wants(recent, "0"))
        call_refuse(call, 400, "INVALID_ARG_RECENT");
    return call->reply->status == 200;
}

static void on_answer(void *arg, uint32_t tag, struct bytes json)
{
    struct traffic *traffic = arg;
    struct node *node = &traffic->nodes[tag];
    json_t *answer = json_read(json);

    node->has_answered = traffic_sum_add(&traffic->sum, answer, node->name);
    json_decref(answer);
}

/* nats-servers do not know the request, so the daemon does not wait for them. */
static void ask_nodes(struct api_call *call, const struct parameters *p)
{
    struct registry *registry = call->registry;
    struct traffic *traffic =
        calloc(1, sizeof *traffic + registry->member_count * sizeof traffic->nodes[0]);
    struct api_later *later = traffic == NULL ? NULL : call_wait(call, traffic, free_traffic);
    struct buffer payload;

    call->reply->body.has_failed |= traffic == NULL;
    if (later == NULL)
        return;
    traffic->sum.is_by_bytes = p->is_by_bytes;
    buffer_init(&payload, 16 * CALL_ACCOUNT_SIZE);
    json_put_open(&payload, NULL, '{');
    json_put_str(&payload, "acc", p->account);
    json_put_str(&payload, "sort", p->is_by_bytes ? "bytes" : "msgs");
    json_put_flag(&payload, "recent", p->is_recent);
    json_put_number(&payload, "limit", traffic_sum_node_limit((size_t)p->limit));
    json_put_close(&payload, '}');
    buffer_put(&payload, bytes_of("", 1));
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        const struct node_question question = {
            .what = "TRAFFICZ", .payload = buffer_bytes(&payload).data, .waiting = &later->waiting};
        uint32_t i = traffic->node_count;

        if (!call_wants(p->cluster, member_cluster(m)) || !call_wants(p->node, m->info.server_id))
            continue;
        traffic->nodes[traffic->node_count++].name = strdup(member_name(m));
        if (traffic->nodes[i].name != NULL && !payload.has_failed && member_is_natter(m))
            requests_send_to_node(registry, m, &question, on_answer, traffic, i);
    }
    buffer_fini(&payload);
}

/* Returns <result>. */
static json_t *add_name_tags(const struct registry *registry, json_t *result)
{
    const char *key;
    json_t *rows;

    json_object_foreach(result, key, rows)
    {
        for (size_t i = 0; i < json_array_size(rows); i++) {
            json_t *row = json_array_get(rows, i);
            const char *name =
                account_names_get(registry, bytes_of_str(json_read_text(row, "account")));

            if (name[0] != '\0')
                json_object_set_new(row, "name_tag", json_string(name));
        }
    }
    return result;
}

static void put_answer(struct api_call *call, const struct traffic *traffic, size_t limit)
{
    struct buffer *out = &call->reply->body;
    json_t *result = add_name_tags(call->registry, traffic_sum_result(&traffic->sum, limit));
    char *text = json_dumps(result, JSON_COMPACT | JSON_EMBED | JSON_REAL_PRECISION(9));

    json_put_open(out, NULL, '{');
    json_put_open(out, "missing_nodes", '[');
    for (uint32_t i = 0; i < traffic->node_count; i++) {
        if (traffic->nodes[i].has_answered)
            continue;
        json_put_str(out, NULL, traffic->nodes[i].name);
    }
    json_put_close(out, ']');
    json_put_raw(out, NULL, bytes_of_str(text == NULL ? "" : text));
    json_put_close(out, '}');
    out->has_failed |= text == NULL;
    free(text);
    json_decref(result);
}

void api_traffic(struct api_call *call)
{
    struct parameters parameters;

    if (!read_parameters(call, &parameters))
        return;
    if (call->later == NULL)
        ask_nodes(call, &parameters);
    else
        put_answer(call, call->later->state, (size_t)parameters.limit);
}
