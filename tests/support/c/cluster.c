#include "tests/support/c/cluster.h"

#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <assert.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { NAME_BYTES = 16, PROBE_INTERVAL_MS = 5, POLL_INTERVAL_MS = 20 };

/* Without "protocol":1 a client gets no further INFO. */
static const char connect_line[] = "CONNECT {\"verbose\":false,\"pedantic\":false}\r\n";

struct server {
    struct cluster_place place;
    char name[NAME_BYTES];
    char url[64];
    struct node *node; /* NULL before its first start */
    uint16_t port;
    uint16_t route_port;
    int holders[2]; /* keep the ports reserved while it is down */
    bool runs;
    bool frozen;
};

struct cluster {
    struct server servers[CLUSTER_PLACES_MAX];
    size_t count;
    bool complained; /* a server had a problem, and was restarted since */
};

static struct server *server_at(const struct cluster *cluster, size_t at)
{
    assert(at < cluster->count);
    return (struct server *)&cluster->servers[at];
}

size_t cluster_count(const struct cluster *cluster)
{
    return cluster->count;
}

static bool is_awake(const struct cluster *cluster, size_t at)
{
    const struct server *server = server_at(cluster, at);

    return server->runs && !server->frozen;
}

struct node *cluster_node(const struct cluster *cluster, size_t at)
{
    return server_at(cluster, at)->node;
}

uint16_t cluster_port(const struct cluster *cluster, size_t at)
{
    return server_at(cluster, at)->port;
}

uint16_t cluster_route_port(const struct cluster *cluster, size_t at)
{
    return server_at(cluster, at)->route_port;
}

const char *cluster_url(const struct cluster *cluster, size_t at)
{
    return server_at(cluster, at)->url;
}

bool cluster_is_reference(const struct cluster *cluster, size_t at)
{
    const char *program = server_at(cluster, at)->place.program;

    return program == NULL ? node_is_reference() : node_is_reference_program(program);
}

static void release_ports(struct server *server)
{
    close(server->holders[0]);
    close(server->holders[1]);
}

static void choose_ports(struct server *server)
{
    server->port = node_hold_port(&server->holders[0]);
    server->route_port = node_hold_port(&server->holders[1]);
    snprintf(server->url, sizeof server->url, "nats://127.0.0.1:%u", (unsigned)server->port);
}

struct cluster *cluster_new(const struct cluster_place places[], size_t count)
{
    struct cluster *cluster = calloc(1, sizeof *cluster);

    assert(cluster != NULL && count <= CLUSTER_PLACES_MAX);
    cluster->count = count;
    for (size_t i = 0; i < count; i++) {
        struct server *server = &cluster->servers[i];
        server->place = places[i];
        snprintf(server->name, sizeof server->name, "n%zu", i);
        choose_ports(server);
    }
    return cluster;
}

void cluster_change(struct cluster *cluster, size_t at, const struct cluster_place *place)
{
    struct server *server = server_at(cluster, at);

    assert(!server->runs);
    server->place = *place;
}

void cluster_move(struct cluster *cluster, size_t at)
{
    struct server *server = server_at(cluster, at);

    assert(!server->runs);
    release_ports(server);
    choose_ports(server);
}

static void write_routes(const struct cluster *cluster, size_t at, FILE *out)
{
    const struct cluster_place *place = &cluster->servers[at].place;
    unsigned others = ((1u << cluster->count) - 1) & ~CLUSTER_PLACE(at);
    unsigned routes = place->routes == 0 ? others : place->routes;

    fputs("    routes: [\n", out);
    for (size_t i = 0; i < cluster->count; i++) {
        if ((routes & CLUSTER_PLACE(i)) == 0)
            continue;
        fputs("        \"nats-route://", out);
        if (place->user != NULL)
            fprintf(out, "%s:%s@", place->user, place->password);
        fprintf(out, "127.0.0.1:%u\"\n", (unsigned)cluster->servers[i].route_port);
    }
    fputs("    ]\n", out);
}

static void write_tls(const struct cluster_place *place, FILE *out)
{
    const char *keys = getenv("NATTER_CLUSTER_KEYS");

    if (place->tls != NULL && place->tls[0] != '\0') {
        fprintf(out, "    tls { %s }\n", place->tls);
    } else if (place->tls == NULL && keys != NULL) {
        fprintf(out,
                "    tls { cert_file: \"%s/server.pem\", key_file: \"%s/server.key\", ca_file: "
                "\"%s/ca.pem\" }\n",
                keys, keys, keys);
    }
}

/* The text of the configuration file. The caller frees it. */
static char *write_config(const struct cluster *cluster, size_t at)
{
    const struct server *server = &cluster->servers[at];
    const struct cluster_place *place = &server->place;
    const char *name = place->cluster_name == NULL ? "test" : place->cluster_name;
    char *text = NULL;
    size_t size;
    FILE *out = open_memstream(&text, &size);

    assert(out != NULL);
    fprintf(out, "server_name: \"%s\"\n", server->name);
    fputs("cluster {\n", out);
    if (name[0] != '\0')
        fprintf(out, "    name: \"%s\"\n", name);
    fprintf(out, "    listen: \"127.0.0.1:%u\"\n", (unsigned)server->route_port);
    if (place->user != NULL)
        fprintf(out, "    authorization { user: \"%s\", password: \"%s\" }\n", place->user,
                place->password);
    if (place->routes != CLUSTER_NONE)
        write_routes(cluster, at, out);
    write_tls(place, out);
    if (place->cluster_lines != NULL)
        fprintf(out, "%s\n", place->cluster_lines);
#ifdef NATTER_SANITIZED
    else if (place->tolerates_silence && !cluster_is_reference(cluster, at))
        fputs("    ping_interval: \"15s\"\n", out); /* a PONG may wait behind megabytes */
#endif
    fprintf(out, "}\n%s\n", place->lines == NULL ? "" : place->lines);
    if (!cluster_is_reference(cluster, at)) /* a member keeps its share on a slow machine */
        fputs("queue_member_timeout: \"1m\"\n", out);
    int status = fclose(out);
    assert(status == 0);
    (void)status;
    return text;
}

void cluster_start(struct cluster *cluster, size_t at)
{
    struct server *server = server_at(cluster, at);
    bool is_alone = server->place.is_alone;
    char *config = is_alone ? NULL : write_config(cluster, at);
    struct node_options options = {.program = server->place.program,
                                   .config = config,
                                   .port = server->port,
                                   .route_port = is_alone ? 0 : server->route_port};

    assert(!server->runs);
    if (server->node == NULL)
        server->node = node_start_with(&options);
    else
        node_start_again(server->node, &options);
    server->runs = true;
    free(config);
}

void cluster_start_all(struct cluster *cluster)
{
    for (size_t i = 0; i < cluster->count; i++)
        cluster_start(cluster, i);
}

void cluster_signal(struct cluster *cluster, size_t at, int signal)
{
    node_signal(server_at(cluster, at)->node, signal);
}

void cluster_freeze(struct cluster *cluster, size_t at)
{
    cluster_signal(cluster, at, SIGSTOP);
    server_at(cluster, at)->frozen = true;
}

void cluster_thaw(struct cluster *cluster, size_t at)
{
    cluster_signal(cluster, at, SIGCONT);
    server_at(cluster, at)->frozen = false;
}

void cluster_kill(struct cluster *cluster, size_t at)
{
    struct server *server = server_at(cluster, at);

    assert(server->runs);
    server->runs = server->frozen = false;
    if (node_kill(server->node))
        return;
    fprintf(stderr, "cluster: %s ended by itself\n", server->name);
    node_print_log(server->node);
    cluster->complained = true;
}

bool cluster_stop(struct cluster *cluster, size_t at)
{
    struct server *server = server_at(cluster, at);

    assert(server->runs);
    if (server->frozen)
        cluster_thaw(cluster, at);
    server->runs = false;
    if (node_end(server->node))
        return true;
    cluster->complained = true;
    return false;
}

/* Whether the subscriber has received a message. Answers PINGs. */
static bool has_received_probe(struct wire *to)
{
    wire_more(to, now_ms() + PROBE_INTERVAL_MS);
    while (wire_skip(to))
        continue;
    return to->len >= 4 && memcmp(to->data, "MSG ", 4) == 0;
}

static bool send_probes(struct wire *from, struct wire *to)
{
    static unsigned probes;
    char subscribe[96], publish[96];
    int64_t end = now_ms() + CLUSTER_DEADLINE_MS;
    unsigned number = probes++;

    snprintf(subscribe, sizeof subscribe, "SUB cluster.probe.%d.%u 1\r\nPING\r\n", (int)getpid(),
             number);
    snprintf(publish, sizeof publish, "PUB cluster.probe.%d.%u 0\r\n\r\n", (int)getpid(), number);
    wire_send_text(to, subscribe);
    if (!wire_expect(to, "PONG\r\n"))
        return false;
    while (now_ms() < end && !from->broken && !to->broken) {
        wire_send_text(from, publish);
        if (has_received_probe(to))
            return true;
    }
    return false;
}

bool cluster_linked(struct cluster *cluster, size_t from, size_t to)
{
    struct wire publisher = {.fd = -1}, subscriber = {.fd = -1};
    bool linked = wire_join(&publisher, cluster_port(cluster, from), connect_line) &&
                  wire_join(&subscriber, cluster_port(cluster, to), connect_line) &&
                  send_probes(&publisher, &subscriber);

    if (!linked)
        fprintf(stderr, "cluster: no message from n%zu reaches n%zu\n", from, to);
    wire_close(&publisher);
    wire_close(&subscriber);
    return linked;
}

bool cluster_meshed(struct cluster *cluster)
{
    for (size_t from = 0; from < cluster->count; from++) {
        for (size_t to = 0; to < cluster->count; to++) {
            if (from != to && is_awake(cluster, from) && is_awake(cluster, to) &&
                !cluster_linked(cluster, from, to))
                return false;
        }
    }
    return true;
}

unsigned cluster_advertised_in(const struct cluster *cluster, const char *line)
{
    const char *brace = strchr(line, '{');
    json_t *info = brace == NULL ? NULL : json_loads(brace, JSON_DISABLE_EOF_CHECK, NULL);
    json_t *urls = json_object_get(info, "connect_urls"), *url;
    unsigned places = 0;
    size_t i;

    json_array_foreach(urls, i, url)
    {
        const char *colon = json_is_string(url) ? strrchr(json_string_value(url), ':') : NULL;
        unsigned found = CLUSTER_NONE; /* a port of no place */
        for (size_t at = 0; colon != NULL && at < cluster->count; at++) {
            if (strtoul(colon + 1, NULL, 10) == cluster->servers[at].port)
                found = CLUSTER_PLACE(at);
        }
        places |= found;
    }
    json_decref(info);
    return places;
}

/* The places in the INFO of a new client; CLUSTER_NONE: it cannot connect. */
static unsigned read_advertised(const struct cluster *cluster, size_t at)
{
    struct wire wire = {.fd = -1};
    int64_t end = now_ms() + NODE_DEADLINE_MS;
    unsigned places = CLUSTER_NONE;

    if (!wire_open(&wire, cluster_port(cluster, at), 0))
        return places;
    while (wire.len == 0 || memchr(wire.data, '\n', wire.len) == NULL) {
        if (wire_more(&wire, end) != WIRE_OPEN)
            break;
    }
    char *line = strndup(wire.len == 0 ? "" : wire.data, wire.len);
    places = cluster_advertised_in(cluster, line);
    free(line);
    wire_close(&wire);
    return places;
}

bool cluster_advertises(struct cluster *cluster, size_t at, unsigned places)
{
    unsigned advertised = CLUSTER_NONE;

    for (int64_t end = now_ms() + CLUSTER_DEADLINE_MS; now_ms() < end; sleep_ms(POLL_INTERVAL_MS)) {
        advertised = read_advertised(cluster, at);
        if ((advertised | CLUSTER_PLACE(at)) == (places | CLUSTER_PLACE(at)))
            return true;
    }
    fprintf(stderr, "cluster: INFO of n%zu lists the places 0x%x, expected 0x%x\n", at, advertised,
            places);
    return false;
}

bool cluster_end(struct cluster *cluster)
{
    bool good = !cluster->complained;

    for (size_t i = 0; i < cluster->count; i++) {
        if (cluster->servers[i].frozen)
            cluster_thaw(cluster, i);
    }
    for (size_t i = 0; i < cluster->count; i++) {
        if (cluster->servers[i].node != NULL)
            good = node_stop(cluster->servers[i].node) && good;
        release_ports(&cluster->servers[i]);
    }
    free(cluster);
    return good;
}

void cluster_abandon(struct cluster *cluster)
{
    if (cluster == NULL)
        return;
    for (size_t i = 0; i < cluster->count; i++) {
        struct server *server = &cluster->servers[i];
        release_ports(server);
        if (server->node == NULL)
            continue;
        fprintf(stderr, "cluster: %s, clients at port %u, routes at %u\n", server->name,
                (unsigned)server->port, (unsigned)server->route_port);
        node_abandon(server->node);
    }
    free(cluster);
}
