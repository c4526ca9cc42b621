/* /history: the load of each node in the last ten minutes, or the last hour. */
#include "lib/json/put.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"

#include <math.h>

#define VALUE_MAX 1e15F /* larger ones, which no node has, are written as this */

/* Writes small numbers with one decimal. */
static void put_value(struct buffer *out, float value)
{
    uint64_t tenths;

    if (isnan(value)) {
        buffer_put_str(out, "null");
        return;
    }
    tenths = (uint64_t)((double)value * 10 + 0.5);
    buffer_put_u64(out, tenths / 10);
    if (tenths % 10 != 0 && value < 1000) {
        buffer_put_str(out, ".");
        buffer_put_u64(out, tenths % 10);
    }
}

struct wish {
    const struct history *history;
    bool is_hour;
    uint32_t count; /* of samples */
};

/* Of the nodes from <first> to before <end>. NAN if none has a sample. */
static float add_samples(const struct wish *wish, const struct history_node *first,
                         const struct history_node *end, enum history_series series, uint32_t age)
{
    double sum = NAN;

    for (const struct history_node *node = first; node != end; node = node->next) {
        float value = wish->is_hour ? history_hour_sample(wish->history, node, series, age)
                                    : history_sample(wish->history, node, series, age);

        if (!isnan(value))
            sum = isnan(sum) ? value : sum + value;
    }
    return sum > VALUE_MAX ? VALUE_MAX : (float)sum;
}

/* Writes the members of an object, and closes it. */
static void put_series(struct buffer *out, const struct wish *wish,
                       const struct history_node *first, const struct history_node *end)
{
    static const char *const names[HISTORY_SERIES] = {
        [HISTORY_CONNECTIONS] = "connections",
        [HISTORY_CPU] = "cpu",
        [HISTORY_MEM] = "mem",
        [HISTORY_SLOW_CONSUMERS] = "slow_consumers",
        [HISTORY_IN_CLIENT_MSGS] = "in_client_msgs",
        [HISTORY_OUT_CLIENT_MSGS] = "out_client_msgs",
        [HISTORY_IN_CLIENT_BYTES] = "in_client_bytes",
        [HISTORY_OUT_CLIENT_BYTES] = "out_client_bytes",
        [HISTORY_IN_ROUTE_MSGS] = "in_route_msgs",
        [HISTORY_OUT_ROUTE_MSGS] = "out_route_msgs",
    };

    for (enum history_series series = 0; series < HISTORY_SERIES; series++) {
        json_put_open(out, names[series], '[');
        for (uint32_t age = wish->count; age-- > 0;) {
            json_put_name(out, NULL);
            put_value(out, add_samples(wish, first, end, series, age));
        }
        json_put_close(out, ']');
    }
    json_put_close(out, '}');
}

static void put_nodes(struct buffer *out, const struct wish *wish, const char *id)
{
    struct page page = {.limit = API_LIMIT_MAX};

    json_put_open(out, "nodes", '[');
    for (const struct history_node *node = wish->history->nodes; node != NULL; node = node->next) {
        if (!call_wants(id, node->id) || !page_takes(&page))
            continue;
        json_put_open(out, NULL, '{');
        json_put_str(out, "id", node->id);
        json_put_str(out, "name", node->name);
        put_series(out, wish, node, node->next);
    }
    json_put_close(out, ']');
    json_put_number(out, "total", page.total);
}

void api_history(struct api_call *call)
{
    const struct history *history = &call->registry->history;
    const struct number_range counts = {.usual = HISTORY_SAMPLES, .min = 1, .max = HISTORY_SAMPLES};
    const struct number_range flag = {.max = 1};
    struct buffer *out = &call->reply->body;
    char id[CALL_NAME_SIZE];
    struct wish wish;
    uint64_t count;
    uint64_t hour;
    uint64_t sum;

    if (!call_number(call, "samples", counts, &count) || !call_number(call, "hour", flag, &hour) ||
        !call_number(call, "sum", flag, &sum) || !call_text(call, "node", id, sizeof id))
        return;
    wish = (struct wish){.history = history, .is_hour = hour == 1, .count = (uint32_t)count};
    json_put_open(out, NULL, '{');
    json_put_number(out, "interval_s",
                    HISTORY_INTERVAL_NS / 1000000000 * (wish.is_hour ? HISTORY_HOUR_STEP : 1));
    json_put_time(out, "end",
                  wish.is_hour ? history_hour_end_wall_ns(history) : history->end_wall_ns);
    if (sum == 1) {
        json_put_open(out, "sum", '{');
        put_series(out, &wish, history->nodes, NULL);
    } else {
        put_nodes(out, &wish, id);
    }
    json_put_close(out, '}');
}
