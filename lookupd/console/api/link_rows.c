#include "lookupd/console/api/link_rows.h"

#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/registry/members/account_names.h"

#define ROWS_BYTES_MAX ((size_t)8 << 20)

/* The node that has answered. */
struct reporter {
    const char *node;
    const char *node_id;
    const char *now; /* by its clock */
    const struct registry *names;
};

static void begin_row(struct buffer *out, const struct reporter *reporter, const char *state,
                      const char *kind)
{
    json_put_open(out, NULL, '{');
    json_put_str(out, "node", reporter->node);
    json_put_str(out, "node_id", reporter->node_id);
    json_put_str(out, "state", state);
    json_put_str(out, "kind", kind);
}

static void put_remote_down(struct buffer *out, const json_t *remote,
                            const struct reporter *reporter)
{
    begin_row(out, reporter, "down", "hub");
    json_put_str(out, "account", json_read_text(remote, "account"));
    json_put_str(out, "address", json_read_text(remote, "address"));
    buffer_put_str(out, "}\n");
}

static void put_address(struct buffer *out, const json_t *link)
{
    const char *ip = json_read_text(link, "ip");
    char address[128];

    snprintf(address, sizeof address, strchr(ip, ':') == NULL ? "%s:%llu" : "[%s]:%llu", ip,
             (unsigned long long)json_read_number(link, "port"));
    json_put_str(out, "address", address);
}

/* Writes what routes and leaf connections have in common. */
static void end_row(struct buffer *out, const json_t *link, const struct reporter *reporter)
{
    static const char *const counters[] = {"dropped_msgs", "in_msgs", "out_msgs", "in_bytes",
                                           "out_bytes"};

    put_address(out, link);
    json_put_number(out, "subscriptions", json_read_number(link, "subscriptions"));
    json_put_number(out, "pending_bytes", json_read_number(link, "pending_size"));
    for (size_t i = 0; i < sizeof counters / sizeof counters[0]; i++)
        json_put_number(out, counters[i], json_read_number(link, counters[i]));
    json_put_fixed(out, "rtt_ms", json_read_seconds(link, "rtt") * 1e3, 3);
    json_put_str(out, "connected", json_read_text(link, "start"));
    json_put_str(out, "at", reporter->now);
    buffer_put_str(out, "}\n");
}

static void put_leaf(struct buffer *out, const json_t *leaf, const struct reporter *reporter)
{
    begin_row(out, reporter, "up",
              json_is_true(json_object_get(leaf, "is_spoke")) ? "hub" : "leaf");
    json_put_number(out, "id", json_read_number(leaf, "id"));
    json_put_str(out, "name", json_read_text(leaf, "name"));
    json_put_str(out, "account", json_read_text(leaf, "account"));
    if (reporter->names != NULL) {
        json_put_str_if(
            out, "name_tag",
            account_names_get(reporter->names, bytes_of_str(json_read_text(leaf, "account"))));
    }
    json_put_str(out, "remote_account", json_read_text(leaf, "remote_account"));
    end_row(out, leaf, reporter);
}

static void put_route(struct buffer *out, const json_t *route, const struct reporter *reporter)
{
    begin_row(out, reporter, "up", "route");
    json_put_number(out, "id", json_read_number(route, "rid"));
    json_put_str(out, "name", json_read_text(route, "remote_name"));
    json_put_str(out, "remote_id", json_read_text(route, "remote_id"));
    end_row(out, route, reporter);
}

bool link_rows_read(struct link_rows *rows, uint64_t max, struct bytes json, const char *node,
                    const char *node_id, const struct registry *names)
{
    json_t *answer = json_read(json);
    const json_t *data = json_object_get(answer, "data");
    const json_t *leafs = json_object_get(data, "leafs");
    const json_t *down = json_object_get(data, "remotes_down");
    const json_t *routes = json_object_get(data, "routes");
    const struct reporter reporter = {node, node_id, json_read_text(data, "now"), names};
    bool is_good = json_is_object(data);

    *rows = (struct link_rows){0};
    buffer_init(&rows->text, ROWS_BYTES_MAX);
    for (size_t i = 0; i < json_array_size(down); i++) {
        if (rows->count++ < max)
            put_remote_down(&rows->text, json_array_get(down, i), &reporter);
    }
    for (size_t i = 0; i < json_array_size(leafs); i++) {
        if (rows->count++ < max)
            put_leaf(&rows->text, json_array_get(leafs, i), &reporter);
    }
    for (size_t i = 0; i < json_array_size(routes); i++) {
        if (rows->count++ < max)
            put_route(&rows->text, json_array_get(routes, i), &reporter);
    }
    json_decref(answer);
    is_good = is_good && !rows->text.has_failed;
    if (!is_good)
        link_rows_fini(rows);
    return is_good;
}

void link_rows_fini(struct link_rows *rows)
{
    buffer_fini(&rows->text);
    *rows = (struct link_rows){0};
}
