#include "lib/nats/loss_report.h"

#include "lib/json/read.h"
#include "lib/nats/loss.h"

static json_t *new_row(const json_t *answer, const char *reason, const char *text,
                       const char *advice)
{
    return json_pack("{s:O?, s:s, s:s, s:s}", "server",
                     json_object_get(json_object_get(answer, "server"), "name"), "reason", reason,
                     "text", text, "advice", advice);
}

static void add_count(json_t *rows, json_t *row, const json_t *account, json_t *count)
{
    json_object_set_new(row, "account", json_pack("O?", json_object_get(account, "acc")));
    json_object_set(row, "messages", count);
    json_array_append_new(rows, row);
}

void loss_report_add_account(json_t *rows, const json_t *answer, const json_t *account)
{
    json_t *perhaps = json_object_get(account, "perhaps_lost_msgs");
    const char *name;
    json_t *count;

    json_object_foreach(json_object_get(account, "lost_msgs"), name, count)
    {
        enum loss reason = loss_find(bytes_of_str(name));

        if (json_integer_value(count) > 0)
            add_count(rows, new_row(answer, name, loss_text(reason), loss_advice(reason)), account,
                      count);
    }
    if (json_integer_value(perhaps) > 0) {
        add_count(rows,
                  new_row(answer, LOSS_REPORT_PERHAPS, "it was written to a connection that broke",
                          "Some of these may have arrived. Find out why the connection broke."),
                  account, perhaps);
    }
}

size_t loss_report_add_outages(json_t *rows, const json_t *answer, size_t max)
{
    const json_t *node = json_object_get(json_object_get(answer, "data"), "no_account");
    const json_t *list = json_object_get(node, "outages");

    for (size_t i = 0; i < json_array_size(list) && json_array_size(rows) < max; i++) {
        json_t *row =
            new_row(answer, "node_unreachable",
                    "without a route, a server does not know the node's subscribers, so it "
                    "cannot count the messages that they missed",
                    "Check the node and the network to it.");

        json_object_update_missing(row, json_array_get(list, i));
        json_array_append_new(rows, row);
    }
    return json_read_number(node, "total_outages");
}
