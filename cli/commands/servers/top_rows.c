#include "cli/commands/servers/top_rows.h"

#include "cli/base/quantity.h"
#include "cli/print/rows.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <stdio.h>
#include <string.h>

static const char *const counters[] = {"in_msgs",   "out_msgs",       "in_bytes",
                                       "out_bytes", "in_client_msgs", "out_client_msgs"};
#define COUNTER_COUNT (sizeof counters / sizeof counters[0])

/* A member of a row, and its path in the answer. */
struct source {
    const char *member;
    const char *path;
};

static void copy_members(json_t *row, const json_t *from, const struct source *sources,
                         size_t count)
{
    for (size_t i = 0; i < count; i++)
        json_object_set(row, sources[i].member, rows_find(from, sources[i].path));
}

#define COPY(row, from, sources)                                                                   \
    copy_members(row, from, sources, sizeof(sources) / sizeof *(sources))

json_t *top_rows_of_servers(const json_t *answers)
{
    static const struct source sources[] = {
        {"key", "server.id"},
        {"name", "server.name"},
        {"cluster", "server.cluster"},
        {"version", "server.ver"},
        {"start", "data.start"},
        {"cpu", "data.cpu"},
        {"mem", "data.mem"},
        {"clients", "data.connections"},
        {"subs", "data.subscriptions"},
        {"slow", "data.slow_consumers"},
        {"in_msgs", "data.in_msgs"},
        {"out_msgs", "data.out_msgs"},
        {"in_client_msgs", "data.in_client_msgs"},
        {"out_client_msgs", "data.out_client_msgs"},
        {"in_bytes", "data.in_bytes"},
        {"out_bytes", "data.out_bytes"},
    };
    json_t *rows = json_array();

    for (size_t i = 0; i < json_array_size(answers); i++) {
        json_t *row = json_object();

        COPY(row, json_array_get(answers, i), sources);
        json_array_append_new(rows, row);
    }
    return rows;
}

static json_t *make_client(const json_t *server, const json_t *connection)
{
    static const struct source sources[] = {
        {"cid", "cid"},
        {"name", "name"},
        {"account", "account"},
        {"user", "authorized_user"},
        {"start", "start"},
        {"subs", "subscriptions"},
        {"pending", "pending_bytes"},
        {"slow_rule", "slow_rule"},
        {"waiting_bytes", "waiting_bytes"},
        {"dropped_msgs", "dropped_msgs"},
        {"in_msgs", "in_msgs"},
        {"out_msgs", "out_msgs"},
        {"in_bytes", "in_bytes"},
        {"out_bytes", "out_bytes"},
    };
    json_auto_t *address = rows_address(connection, "ip");
    json_t *row = json_object();

    COPY(row, connection, sources);
    json_object_set_new(row, "name_tag",
                        json_string(rows_name_tag(connection, "account", "name_tag")));
    json_object_set(row, "server", json_object_get(server, "name"));
    json_object_set_new(
        row, "key",
        json_sprintf("%s %lld", json_read_text(server, "id"), json_read_signed(connection, "cid")));
    json_object_set(row, "address", address);
    if (*json_read_text(row, "name") == '\0')
        json_object_set(row, "name", address);
    return row;
}

json_t *top_rows_of_clients(const json_t *answers)
{
    json_t *rows = json_array();

    for (size_t i = 0; i < json_array_size(answers); i++) {
        const json_t *answer = json_array_get(answers, i);
        const json_t *list = rows_find(answer, "data.connections");

        for (size_t k = 0; k < json_array_size(list); k++)
            json_array_append_new(
                rows, make_client(json_object_get(answer, "server"), json_array_get(list, k)));
    }
    return rows;
}

static void add_rate(json_t *row, const json_t *earlier, const char *counter, double seconds)
{
    const json_t *now = json_object_get(row, counter);
    const json_t *before = json_object_get(earlier, counter);
    json_int_t growth = json_integer_value(now) - json_integer_value(before);
    char member[32];

    snprintf(member, sizeof member, "%s_rate", counter);
    if (now == NULL || before == NULL || seconds <= 0)
        return;
    /* A server that has restarted counts from 0. */
    json_object_set_new(
        row, member, json_integer(growth > 0 ? (json_int_t)((double)growth / seconds + 0.5) : 0));
}

void top_rows_add_rates(json_t *rows, const json_t *before, uint64_t elapsed_ns)
{
    json_auto_t *index = json_object(); /* the earlier rows by their keys */

    for (size_t i = 0; i < json_array_size(before); i++) {
        json_t *row = json_array_get(before, i);

        json_object_set(index, json_read_text_or_null(row, "key"), row);
    }

    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        const json_t *earlier = json_object_get(index, json_read_text(row, "key"));
        double seconds = (double)elapsed_ns / (double)CLOCK_NS_PER_SEC;

        for (size_t k = 0; k < COUNTER_COUNT && earlier != NULL; k++)
            add_rate(row, earlier, counters[k], seconds);
    }
}

size_t top_rows_count_rates(const json_t *rows)
{
    size_t count = 0;

    for (size_t i = 0; i < json_array_size(rows); i++)
        count += json_object_get(json_array_get(rows, i), "in_msgs_rate") != NULL;
    return count;
}

static struct quantity sum_of(const json_t *rows, const char *member)
{
    return quantity_count((uint64_t)top_rows_sum(rows, member));
}

void top_rows_write_rates(const json_t *rows, bool are_servers, char *out, size_t size)
{
    bool has_clients = are_servers;

    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);

        if (json_object_get(row, "in_msgs") != NULL &&
            json_object_get(row, "in_client_msgs") == NULL)
            has_clients = false;
    }
    if (has_clients) {
        snprintf(out, size, "%s msgs/s from clients, %s to them",
                 sum_of(rows, "in_client_msgs_rate").text,
                 sum_of(rows, "out_client_msgs_rate").text);
    } else {
        snprintf(out, size, "%s msgs/s in, %s out%s", sum_of(rows, "in_msgs_rate").text,
                 sum_of(rows, "out_msgs_rate").text, are_servers ? ", with routes" : "");
    }
}

double top_rows_sum(const json_t *rows, const char *member)
{
    double sum = 0;

    for (size_t i = 0; i < json_array_size(rows); i++)
        sum += json_read_real(json_array_get(rows, i), member);
    return sum;
}
