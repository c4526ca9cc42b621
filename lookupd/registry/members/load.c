#include "lookupd/registry/members/load.h"

#include "lib/base/minmax.h"
#include "lib/json/read.h"

#include <stdlib.h>

static void add_traffic(uint64_t counters[LOAD_COUNTERS], const json_t *object, const char *in,
                        const char *out)
{
    counters[LOAD_IN_MSGS] += json_read_number(json_object_get(object, in), "msgs");
    counters[LOAD_IN_BYTES] += json_read_number(json_object_get(object, in), "bytes");
    counters[LOAD_OUT_MSGS] += json_read_number(json_object_get(object, out), "msgs");
    counters[LOAD_OUT_BYTES] += json_read_number(json_object_get(object, out), "bytes");
}

static struct load_listed read_listed(const json_t *routes, const struct load_listed *last)
{
    struct load_listed listed = {0};

    for (size_t i = 0; i < json_array_size(routes); i++) {
        const json_t *route = json_array_get(routes, i);
        uint64_t rid = json_read_number(route, "rid");

        add_traffic(listed.counters, route, "received", "sent");
        listed.rid_sum += rid;
        if (rid <= last->rid_max)
            listed.old_rid_sum += rid;
        listed.rid_max = max_of(listed.rid_max, rid);
    }
    return listed;
}

/* Divides the traffic since the last report between clients and routes. Their counters never go back. */
static void divide_traffic(struct load *load, const struct load *last, const json_t *statsz)
{
    bool has_clients = json_object_get(statsz, "sent_to_clients") != NULL;
    bool has_closed = load->listed.old_rid_sum != last->listed.rid_sum;
    double seconds = (double)subtract_or_zero(load->at_wall_ns, last->at_wall_ns) / 1e9;
    uint64_t of_clients[LOAD_COUNTERS] = {0};

    add_traffic(of_clients, statsz, "received_from_clients", "sent_to_clients");
    for (unsigned i = 0; i < LOAD_COUNTERS; i++) {
        uint64_t all = subtract_or_zero(load->all[i], last->all[i]);
        uint64_t clients = subtract_or_zero(of_clients[i], last->of_clients[i]);
        uint64_t others = subtract_or_zero(all, clients);
        uint64_t routes = subtract_or_zero(load->listed.counters[i], last->listed.counters[i]);
        double expected = last->unlisted_rates[i] * seconds;
        uint64_t unlisted;

        if (has_closed)
            routes = expected < (double)others ? subtract_or_zero(others, (uint64_t)expected) : 0;
        unlisted = subtract_or_zero(others, routes);
        load->of_routes[i] = last->of_routes[i] + routes;
        load->of_clients[i] = last->of_clients[i] + (has_clients ? clients : unlisted);
        load->unlisted_rates[i] = last->at_wall_ns != 0 && seconds >= 1 ? (double)unlisted / seconds
                                                                        : last->unlisted_rates[i];
    }
}

static struct load read_statsz(const json_t *statsz, const struct load *last, uint64_t now_wall_ns)
{
    double cpu = json_read_real(statsz, "cpu");
    const char *started = json_read_text(statsz, "start");
    struct load load = {.at_wall_ns = now_wall_ns,
                        .connections = json_read_number(statsz, "connections"),
                        .total_connections = json_read_number(statsz, "total_connections"),
                        .subscriptions = json_read_number(statsz, "subscriptions"),
                        .cpu = cpu > 0 ? cpu : 0,
                        .mem_bytes = json_read_number(statsz, "mem"),
                        .slow_consumers = json_read_number(statsz, "slow_consumers"),
                        .listed = read_listed(json_object_get(statsz, "routes"), &last->listed)};

    add_traffic(load.all, statsz, "received", "sent");
    divide_traffic(&load, last, statsz);
    if (strlen(started) < sizeof load.started)
        memcpy(load.started, started, strlen(started));
    return load;
}

static int compare_names(const void *a, const void *b)
{
    uint32_t first = *(const uint32_t *)a, second = *(const uint32_t *)b;

    return (first > second) - (first < second);
}

void load_routes_sort(struct load_routes *routes)
{
    uint32_t heard = routes->heard_count;

    if (routes->count == 0)
        return;
    qsort(routes->names, heard, sizeof *routes->names, compare_names);
    qsort(routes->names + heard, routes->count - heard, sizeof *routes->names, compare_names);
}

static bool has_name(const struct load_routes *routes, uint32_t from, uint32_t to, uint32_t name)
{
    return from < to &&
           bsearch(&name, routes->names + from, to - from, sizeof name, compare_names) != nullptr;
}

bool load_routes_hear(const struct load_routes *routes, uint32_t name)
{
    return has_name(routes, 0, routes->heard_count, name);
}

bool load_routes_have(const struct load_routes *routes, uint32_t name)
{
    return load_routes_hear(routes, name) ||
           has_name(routes, routes->heard_count, routes->count, name);
}

/* Servers without routes leave out the list. Then active_servers shows that the server would name them: old ones do not
 * have it. */
static struct load_routes read_routes(const json_t *statsz)
{
    const json_t *list = json_object_get(statsz, "routes");
    struct load_routes routes = {.is_known = json_is_array(list) ||
                                             json_object_get(statsz, "active_servers") != NULL};
    size_t count = json_array_size(list);

    if (count == 0)
        return routes;
    routes.names = count > LOAD_ROUTES_MAX ? NULL : malloc(count * sizeof *routes.names);
    routes.is_known = routes.names != NULL;
    for (size_t i = 0; i < count && routes.is_known; i++) {
        const char *name = json_read_text(json_array_get(list, i), "name");
        uint32_t hash = bytes_hash(bytes_of_str(name));

        routes.is_known = name[0] != '\0';
        routes.names[routes.count++] = hash;
        if (!json_is_true(json_object_get(json_array_get(list, i), "silent"))) {
            routes.names[i] = routes.names[routes.heard_count];
            routes.names[routes.heard_count++] = hash;
        }
    }
    load_routes_sort(&routes);
    return routes;
}

bool load_read(struct bytes json, const char *server_id, uint64_t now_wall_ns, struct load *out,
               struct load_routes *routes)
{
    json_t *message = json_read(json);
    const json_t *statsz = json_object_get(message, "statsz");
    const char *sender_id = json_read_text(json_object_get(message, "server"), "id");
    bool is_good = json_is_object(statsz) && strcmp(sender_id, server_id) == 0;

    if (is_good) {
        *out = read_statsz(statsz, out, now_wall_ns);
        *routes = read_routes(statsz);
    }
    json_decref(message);
    return is_good;
}
