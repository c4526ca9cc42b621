#include "lookupd/registry/members/load.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct load load;
static struct load_routes routes;

static bool read_load(const char *json)
{
    load = (struct load){.connections = 77};
    return load_read(bytes_of_str(json), "NID", 5, &load, &routes);
}

Test(load, reads_the_statsz_event)
{
    cr_assert(
        read_load("{\"server\":{\"name\":\"n1\",\"id\":\"NID\",\"seq\":3},\"statsz\":{"
                  "\"start\":\"2026-11-30T22:55:26Z\",\"mem\":14671872,\"cores\":2,\"cpu\":1.5,"
                  "\"connections\":3,\"total_connections\":9,\"subscriptions\":57,"
                  "\"sent\":{\"msgs\":10,\"bytes\":100},\"received\":{\"msgs\":20,\"bytes\":200},"
                  "\"slow_consumers\":1,\"routes\":[{\"rid\":5}]}}"));
    cr_expect_eq(load.at_wall_ns, 5);
    cr_expect_eq(load.connections, 3);
    cr_expect_eq(load.subscriptions, 57);
    cr_expect_eq(load.cpu, 1.5);
    cr_expect_eq(load.mem_bytes, 14671872);
    cr_expect_eq(load.slow_consumers, 1);
    cr_expect_str_eq(load.started, "2026-11-30T22:55:26Z");
    cr_expect_eq(load.all[LOAD_OUT_MSGS], 10);
    cr_expect_eq(load.all[LOAD_OUT_BYTES], 100);
    cr_expect_eq(load.all[LOAD_IN_MSGS], 20);
    cr_expect_eq(load.all[LOAD_IN_BYTES], 200);
}

Test(load, reads_the_names_of_routes)
{
    cr_assert(read_load("{\"server\":{\"id\":\"NID\"},\"statsz\":{\"active_servers\":1}}"));
    cr_expect(routes.is_known);
    cr_expect_eq(routes.count, 0);
    cr_assert(read_load("{\"server\":{\"id\":\"NID\"},\"statsz\":{}}"));
    cr_expect_not(routes.is_known);
    cr_assert(read_load("{\"server\":{\"id\":\"NID\"},\"statsz\":{\"routes\":["
                        "{\"name\":\"n1\"},{\"name\":\"n2\"}]}}"));
    cr_expect(routes.is_known);
    cr_expect_eq(routes.count, 2);
    cr_expect(load_routes_have(&routes, bytes_hash(bytes_of_str("n2"))));
    cr_expect_not(load_routes_have(&routes, bytes_hash(bytes_of_str("n9"))));
    free(routes.names);
    cr_assert(read_load("{\"server\":{\"id\":\"NID\"},\"statsz\":{\"routes\":[{\"rid\":1}]}}"));
    cr_expect_not(routes.is_known, "old servers do not name them");
    free(routes.names);
}

/* The next report, after five seconds, with one route. <of_clients> is -1 for a server that does not report it. */
static void receives(unsigned all, int of_clients, unsigned rid, unsigned of_route)
{
    char clients[128] = "";
    char json[512];

    if (of_clients >= 0)
        snprintf(clients, sizeof clients,
                 "\"sent_to_clients\":{},\"received_from_clients\":{\"msgs\":%d},", of_clients);
    snprintf(json, sizeof json,
             "{\"server\":{\"id\":\"NID\"},\"statsz\":{\"received\":{\"msgs\":%u},%s"
             "\"routes\":[{\"rid\":%u,\"received\":{\"msgs\":%u}}]}}",
             all, clients, rid, of_route);
    cr_assert(load_read(bytes_of_str(json), "NID", load.at_wall_ns + 5000000000, &load, &routes));
    free(routes.names);
}

static void expect_parts(uint64_t of_clients, uint64_t of_routes)
{
    cr_expect_eq(load.of_clients[LOAD_IN_MSGS], of_clients);
    cr_expect_eq(load.of_routes[LOAD_IN_MSGS], of_routes);
}

/* A leaf node sends 10 messages between two reports. */
Test(load, separates_clients_from_routes_also_when_a_route_is_replaced)
{
    receives(1110, 100, 5, 1000);
    receives(2220, 200, 5, 2000);
    expect_parts(200, 2000);
    receives(3330, 300, 9, 400);
    expect_parts(300, 3000);
    receives(4440, 400, 9, 1400);
    expect_parts(400, 4000);
}

Test(load, clients_of_an_old_server_have_what_routes_have_not_carried)
{
    receives(1100, -1, 5, 1000);
    receives(2200, -1, 5, 2000);
    expect_parts(200, 2000);
    receives(3300, -1, 9, 400);
    expect_parts(300, 3000);
    receives(4350, -1, 9, 1400);
    expect_parts(350, 4000);
}

Test(load, parts_never_go_back)
{
    receives(1100, 100, 5, 1000);
    receives(1100, 90, 5, 900);
    expect_parts(100, 1000);
}

Test(load, missing_or_invalid_fields_are_zero)
{
    cr_assert(read_load("{\"server\":{\"id\":\"NID\"},\"statsz\":{\"mem\":-1,\"cpu\":-3,\"sent\":7,"
                        "\"connections\":\"many\"}}"));
    cr_expect_eq(load.mem_bytes, 0);
    cr_expect_eq(load.cpu, 0);
    cr_expect_eq(load.all[LOAD_OUT_MSGS], 0);
    cr_expect_eq(load.connections, 0);
}

Test(load, cpu_may_be_an_integer)
{
    cr_assert(read_load("{\"server\":{\"id\":\"NID\"},\"statsz\":{\"cpu\":12}}"));
    cr_expect_eq(load.cpu, 12);
}

Test(load, ignores_invalid_reports_and_other_servers)
{
    const char *const texts[] = {
        "",
        "{",
        "[]",
        "{}",
        "{\"statsz\":{}}",
        "{\"server\":{\"id\":\"OTHER\"},\"statsz\":{}}",
        "{\"server\":{\"id\":7},\"statsz\":{}}",
        "{\"server\":[],\"statsz\":{}}",
        "{\"server\":{\"id\":\"NID\"},\"statsz\":[]}",
        "{\"server\":{\"id\":\"NID\"}}",
        "{\"server\":{\"id\":\"NID\"},\"statsz\":{}} x",
        "{\"server\":{\"id\":\"NID\"},\"statsz\":{\"mem\":99999999999999999999}}",
    };

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        cr_expect(!read_load(texts[i]), "%s", texts[i]);
        cr_expect_eq(load.connections, 77);
    }
}
