#include "lookupd/registry/members/load.h"

#include "lookupd/registry/members/json_read.h"

#include <stddef.h>
#include <stdlib.h>

struct field {
    const char *object; /* inside "statsz"; NULL: a direct member of "statsz" */
    const char *name;
    size_t offset;
};

static const struct field fields[] = {
    {NULL, "connections", offsetof(struct load, connections)},
    {NULL, "total_connections", offsetof(struct load, total_connections)},
    {NULL, "subscriptions", offsetof(struct load, subscriptions)},
    {NULL, "mem", offsetof(struct load, mem_bytes)},
    {NULL, "slow_consumers", offsetof(struct load, slow_consumers)},
    {"received", "msgs", offsetof(struct load, in_msgs)},
    {"received", "bytes", offsetof(struct load, in_bytes)},
    {"sent", "msgs", offsetof(struct load, out_msgs)},
    {"sent", "bytes", offsetof(struct load, out_bytes)},
};

static bool is_from_server(const json_t *message, const char *server_id)
{
    return strcmp(json_read_text(json_object_get(message, "server"), "id"), server_id) == 0;
}

static struct load read_statsz(const json_t *statsz, uint64_t now_wall_ns)
{
    double cpu = json_number_value(json_object_get(statsz, "cpu"));
    const char *started = json_read_text(statsz, "start");
    struct load load = {.at_wall_ns = now_wall_ns, .cpu = cpu > 0 ? cpu : 0};

    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        const struct field *f = &fields[i];
        const json_t *object = f->object == NULL ? statsz : json_object_get(statsz, f->object);

        *(uint64_t *)((char *)&load + f->offset) = json_read_number(object, f->name);
    }
    if (strlen(started) < sizeof load.started)
        memcpy(load.started, started, strlen(started));
    return load;
}

/* Servers without routes leave out the list. Then active_servers shows that the server would name them: old ones do not have it. */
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

        routes.is_known = name[0] != '\0';
        routes.names[routes.count++] = bytes_hash(bytes_of_str(name));
    }
    return routes;
}

bool load_read(struct bytes json, const char *server_id, uint64_t now_wall_ns, struct load *out,
               struct load_routes *routes)
{
    json_t *message = json_read(json);
    const json_t *statsz = json_object_get(message, "statsz");
    bool is_good = json_is_object(statsz) && is_from_server(message, server_id);

    if (is_good) {
        *out = read_statsz(statsz, now_wall_ns);
        *routes = read_routes(statsz);
    }
    json_decref(message);
    return is_good;
}
