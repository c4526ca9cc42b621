/* /traffic: the busiest accounts, subjects and clients of all nodes, and messages without subscribers. The daemon asks
 * the nodes. */
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/traffic_sum.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/member.h"

#define LIMIT_DEFAULT 20

struct parameters {
    char account[CALL_ACCOUNT_SIZE];
    char cluster[CALL_CLUSTER_SIZE];
    char node[CALL_NAME_SIZE];
    bool is_by_bytes;
    bool is_recent;
    uint64_t limit;
};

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

static void free_traffic(struct api_later *later)
{
    traffic_sum_fini(later->state);
}

static bool take_traffic(struct api_later *later, uint32_t index, struct member *member,
                         struct bytes json)
{
    json_t *answer = json_read(json);
    bool is_valid = traffic_sum_add(later->state, answer, later->nodes[index].name);

    (void)member;
    json_decref(answer);
    return is_valid;
}

/* nats-servers do not know the request, so the daemon does not wait for them. */
static void ask_nodes(struct api_call *call, const struct parameters *p)
{
    static const struct later_kind kind = {"TRAFFICZ", take_traffic, free_traffic};
    struct api_later *later = call_wait(call, &kind, sizeof(struct traffic_sum));

    if (later == NULL)
        return;
    ((struct traffic_sum *)later->state)->is_by_bytes = p->is_by_bytes;
    json_put_str(&later->question, "acc", p->account);
    json_put_str(&later->question, "sort", p->is_by_bytes ? "bytes" : "msgs");
    json_put_flag(&later->question, "recent", p->is_recent);
    json_put_number(&later->question, "limit", traffic_sum_node_limit((size_t)p->limit));
    for (struct member *m = call->registry->members; m != NULL; m = m->next) {
        uint32_t index;

        if (!call_wants(p->cluster, member_cluster(m)) || !call_wants(p->node, m->info.server_id))
            continue;
        index = later_add_node(later, m);
        if (member_is_natter(m))
            later_ask(later, index, m);
    }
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

static void put_answer(struct api_call *call, const struct traffic_sum *sum, size_t limit)
{
    struct buffer *out = &call->reply->body;
    json_t *result = add_name_tags(call->registry, traffic_sum_result(sum, limit));

    later_begin_answer(call->later, out);
    call_put_json(call, NULL, result, JSON_EMBED | JSON_REAL_PRECISION(9));
    json_put_close(out, '}');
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
