#include "tests/unit/broker/fake_route.h"

#include "lib/base/clock.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/session/route_session.h"
#include "node/broker/session/turn.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PORT 6222
#define DIALS_MAX (DIAL_TARGETS_MAX + 1)
#define SEEDS_MAX 8

struct cluster test_cluster;

static struct fake_route *fake_routes;
static struct dial_target *dials[DIALS_MAX];
static size_t dial_count;
static struct seed *unresolved[SEEDS_MAX];
static size_t unresolved_count;
static struct seed_url seeds[SEEDS_MAX];
static struct seed_url lookupds[SEEDS_MAX];

/* --- start and end ---------------------------------------------------------------------------- */

static void resolve(void *arg, struct seed *seed)
{
    (void)arg;
    assert(unresolved_count < SEEDS_MAX);
    unresolved[unresolved_count++] = seed;
}

static void dial(void *arg, struct dial_target *dial_target)
{
    (void)arg;
    assert(dial_count < DIALS_MAX);
    dials[dial_count++] = dial_target;
}

static void info_changed(void *arg)
{
    (void)arg;
    fixture.info_is_due = true;
}

static uint64_t fixed_time(void)
{
    return UINT64_C(1796079326123) * CLOCK_NS_PER_MS;
}

/* Reports fixed resource usage, and the traffic counted by the shards. */
static void measure(struct node *arg, struct usage *out)
{
    (void)arg;
    *out = (struct usage){.wall_ns = fixed_time(),
                          .started_wall_ns = UINT64_C(1796079000000) * CLOCK_NS_PER_MS,
                          .mem_bytes = 4 << 20,
                          .cpu_percent = 12.5,
                          .cores = 2};
    for (unsigned i = 0; i < fixture.shard_count; i++)
        usage_add(&out->sum, &fixture.shards[i]->shown);
}

void cluster_options(struct options *options)
{
    options->cluster_name = (char *)(uintptr_t)"east";
    options->cluster_host = (char *)(uintptr_t)"0.0.0.0";
    options->cluster_port = PORT;
    options->cluster_forget_after_ns = 600 * (int64_t)CLOCK_NS_PER_SEC;
    options->cluster_auth_timeout_ns = 2 * (int64_t)CLOCK_NS_PER_SEC;
    options->cluster_ping_interval_ns = 3 * (int64_t)CLOCK_NS_PER_SEC;
    options->cluster_ping_max = 2;
    options->seeds.items = seeds;
    options->lookupds.items = lookupds;
    options->connect_retries = -1;
}

void name_seed(const char *host, uint16_t port)
{
    assert(fixture.options.seeds.count < SEEDS_MAX);
    seeds[fixture.options.seeds.count++] =
        (struct seed_url){.host = (char *)(uintptr_t)host, .port = port};
}

void name_lookupd(const char *host, uint16_t port)
{
    assert(fixture.options.lookupds.count < SEEDS_MAX);
    lookupds[fixture.options.lookupds.count++] =
        (struct seed_url){.host = (char *)(uintptr_t)host, .port = port};
}

/* fixture_close() has freed the routes of all fake nodes. */
static void forget(void)
{
    while (fake_routes != NULL) {
        struct fake_route *next = fake_routes->next;

        free(fake_routes);
        fake_routes = next;
    }
    dial_count = unresolved_count = 0;
}

/* Every name resolves to one address. */
static void resolve_all(void)
{
    while (unresolved_count > 0) {
        struct seed *seed = unresolved[--unresolved_count];
        const char *address = seed->url.host;

        membership_resolved(&test_cluster, seed, &address, 1, fixture.now_ns);
        turn_end(fixture.shards[0]);
    }
}

void system_open(void)
{
    struct system_callbacks callbacks = {.measure = measure};

    fixture.broker.wall_ns = fixed_time;
    system_account_open(fixture.shards[0], &callbacks);
}

bool cluster_begin(void)
{
    struct cluster_callbacks callbacks = {
        .resolve = resolve, .dial = dial, .info_changed = info_changed};
    const char *own_url = "10.0.0.13:4222";

    forget();
    fixture.closed = forget;
    snprintf(fixture.broker.server_id, sizeof fixture.broker.server_id, "id-m");
    fixture.broker.loop_secret = 0;
    fixture.broker.ports[PORT_NATS] = 4222;
    if (!broker_set_urls(&fixture.broker.own_urls[PORT_NATS], &own_url, 1))
        return false;
    if (!membership_init(&test_cluster, fixture.shards[0], &callbacks, fixture.seed)) {
        membership_fini(&test_cluster);
        return false;
    }
    system_open();
    membership_start(&test_cluster, PORT, fixture.now_ns);
    resolve_all();
    membership_tick(&test_cluster, fixture.now_ns);
    fixture_check();
    return true;
}

void cluster_open(unsigned shards)
{
    bool has_begun;

    fixture_open(shards);
    cluster_options(&fixture.options);
    has_begun = cluster_begin();
    assert(has_begun);
}

/* --- names ------------------------------------------------------------------------------------ */

const char *ip_of(const char *name)
{
    return text_of("10.0.0.%d", name[0] - 'a' + 1);
}

const char *connect_of(const struct fake_route *n)
{
    return text_of("CONNECT {\"echo\":true,\"verbose\":false,\"pedantic\":false,"
                   "\"tls_required\":false,\"headers\":true,\"name\":\"%s\",\"cluster\":\"%s\"%s}"
                   "\r\n",
                   n->id, n->cluster, n->connect);
}

const char *info_of(const struct fake_route *n)
{
    return text_of("INFO {\"server_id\":\"%s\",\"server_name\":\"%s\",\"version\":\"%s\","
                   "\"go\":\"go1.22\",\"host\":\"0.0.0.0\",\"port\":%d,%s"
                   "\"max_payload\":1048576,\"nonce\":\"x\",\"cluster\":\"%s\",\"connect_urls\":"
                   "[\"%s:4222\"]%s} \r\n",
                   n->id, n->server_name, n->version, PORT,
                   n->refuses_headers ? "" : "\"headers\":true,", n->cluster, ip_of(n->name),
                   strcmp(n->version, NATTER_VERSION) == 0
                       ? text_of(",\"natter_proto\":1%s", n->more)
                       : n->more);
}

const char *gossip_about(const char *name)
{
    return text_of("INFO {\"server_id\":\"id-%s\",\"server_name\":\"%s\",\"version\":\"%s\","
                   "\"host\":\"0.0.0.0\",\"port\":%d,\"headers\":true,\"cluster\":\"east\","
                   "\"ip\":\"nats-route://%s:%d/\"}\r\n",
                   name, name, STOCK_VERSION, PORT, ip_of(name), PORT);
}

static struct fake_route *meet(const char *name, struct dial_target *dial_target)
{
    struct fake_route *n = calloc(1, sizeof *n);

    if (n == NULL)
        return NULL;
    *n = (struct fake_route){.next = fake_routes,
                             .name = name,
                             .id = text_of("id-%s", name),
                             .server_name = name,
                             .version = STOCK_VERSION,
                             .cluster = "east",
                             .connect = "",
                             .more = "",
                             .has_dialled = dial_target == NULL};
    fake_routes = n;
    n->route = route_session_open(&test_cluster,
                                  &(struct peer_setup){.shard = fixture.shards[0],
                                                       .cid = fixture_next_cid(),
                                                       .ip = ip_of(name),
                                                       .port = 40000,
                                                       .has_handshake = fixture.has_handshake,
                                                       .now_ns = fixture.now_ns},
                                  dial_target);
    if (n->route == NULL)
        return NULL;
    if (!fixture_attend(&n->route->peer)) {
        peer_free(&n->route->peer);
        n->route = NULL;
        return NULL;
    }
    fixture_check();
    return n;
}

/* --- dialling --------------------------------------------------------------------------------- */

static struct dial_target *take_dial(void)
{
    struct dial_target *dial_target = dials[0];

    assert(dial_count > 0);
    memmove(dials, dials + 1, --dial_count * sizeof *dials);
    return dial_target;
}

const char *asked_to_dial(void)
{
    const char *text = "";

    resolve_all();
    for (size_t i = 0; i < dial_count; i++)
        text = text_of("%s%s%s:%u", text, i > 0 ? " " : "", dials[i]->host, dials[i]->port);
    return text;
}

void dial_fails(void)
{
    membership_dial_failed(&test_cluster, take_dial(), DIAL_TARGET_ABSENT, "refused",
                           fixture.now_ns);
    turn_end(fixture.shards[0]);
    fixture_check();
}

struct fake_route *fake_route_connects(const char *name)
{
    return meet(name, NULL);
}

struct fake_route *fake_route_is_reached(const char *name)
{
    struct dial_target *dial_target = take_dial();
    struct fake_route *n = meet(name, dial_target);

    /* the route has not reported the result */
    if (n == NULL && dial_target_is_dialling(dial_target))
        membership_dial_failed(&test_cluster, dial_target, DIAL_TARGET_SILENT, "memory is out",
                               fixture.now_ns);
    return n;
}

/* --- sending ---------------------------------------------------------------------------------- */

void fake_route_say_bytes(struct fake_route *n, struct bytes text)
{
    peer_says(&n->route->peer, text);
}

void fake_route_say(struct fake_route *n, const char *text)
{
    fake_route_say_bytes(n, bytes_of_str(text));
}

void fake_route_sayf(struct fake_route *n, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    fake_route_say(n, text_from(format, args));
    va_end(args);
}

const char *fake_route_heard(struct fake_route *n)
{
    return peer_hears(&n->route->peer).data;
}

void fake_route_takes(struct fake_route *n, size_t bytes)
{
    peer_takes(&n->route->peer, bytes);
}

void fake_route_introduces_itself(struct fake_route *n)
{
    if (n->has_dialled)
        fake_route_say(n, connect_of(n));
    fake_route_say(n, info_of(n));
    if (!n->is_impatient)
        fake_route_awaits_interest(n);
}

void fake_route_awaits_interest(struct fake_route *n)
{
    if (n->route == NULL || n->route->synced_account == NULL)
        return;
    while (n->route->synced_account != NULL)
        pass(1e-6);
    fake_route_say(n, "");
}

struct fake_route *natter_dials_in(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    n->version = NATTER_VERSION;
    fake_route_introduces_itself(n);
    fake_route_heard(n);
    return n;
}

struct fake_route *fake_route_dials_in(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    assert(n != NULL);
    fake_route_introduces_itself(n);
    fake_route_heard(n);
    return n;
}

struct fake_route *fake_route_answers(const char *name)
{
    struct fake_route *n = fake_route_is_reached(name);

    assert(n != NULL);
    fake_route_introduces_itself(n);
    fake_route_heard(n);
    return n;
}

/* --- closing ---------------------------------------------------------------------------------- */

void fake_route_leaves(struct fake_route *n)
{
    peer_close(&n->route->peer, STATUS_PEER_CLOSED);
    fixture_part(&n->route->peer);
    n->route = NULL;
    fixture_carry();
}

enum status fake_route_status(const struct fake_route *n)
{
    return peer_is_closing(&n->route->peer) ? n->route->peer.status : STATUS_OK;
}

bool fake_route_is_cut(const struct fake_route *n)
{
    return peer_is_closing(&n->route->peer);
}

/* --- lanes ------------------------------------------------------------------------------------ */

static struct lane_request lane_dial;
static bool is_stop_asked;

static bool dial_lane(void *arg, const struct route *route, const struct lane_request *request)
{
    (void)arg, (void)route;
    lane_dial = *request;
    return true;
}

static void stop_soon(void *arg)
{
    (void)arg;
    is_stop_asked = true;
}

static uint64_t usable_shards(void *arg)
{
    (void)arg;
    return (UINT64_C(1) << fixture.shard_count) - 1;
}

static bool move_lane(void *arg, struct peer *p, unsigned shard)
{
    (void)arg;
    return !peer_is_waiting(p) && peer_move(p, fixture.shards[shard]);
}

void cluster_allow_lanes(void)
{
    test_cluster.callbacks.lanes = (struct lane_callbacks){.dial = dial_lane,
                                                           .stop_soon = stop_soon,
                                                           .usable_shards = usable_shards,
                                                           .move = move_lane};
    lane_dial.route_cid = 0;
    is_stop_asked = false;
}

struct fake_route *fake_route_with_lanes(const char *name)
{
    struct fake_route *n = fake_route_connects(name);
    const char *line;

    n->version = NATTER_VERSION;
    n->more = ",\"lanes\":true,\"value_versions\":true";
    fake_route_introduces_itself(n);
    line = strstr(fake_route_heard(n), "LANE KEY ");
    n->key = line == NULL ? "none" : text_of("%.*s", LANE_KEY_LEN, line + strlen("LANE KEY "));
    return n;
}

struct fake_route *fake_lane_joins(const struct fake_route *n, const char *words)
{
    struct fake_route *lane = fake_route_connects(n->name);

    fake_route_heard(lane);
    fake_route_sayf(lane, "LANE JOIN %s %s\r\n", n->key, words);
    return lane;
}

struct fake_route *fake_lane_is_reached(void)
{
    struct route *route = lanes_end_dial(&test_cluster, &lane_dial);
    struct peer_setup setup = {
        .cid = fixture_next_cid(), .ip = "10.0.0.2", .now_ns = fixture.now_ns};
    struct route *link = route == NULL ? NULL : route_session_open_lane(route, &setup, &lane_dial);
    struct fake_route *lane = link == NULL ? NULL : calloc(1, sizeof *lane);

    lane_dial.route_cid = 0;
    if (lane == NULL || !fixture_attend(&link->peer)) {
        free(lane);
        return NULL;
    }
    *lane = (struct fake_route){.next = fake_routes, .route = link};
    fake_routes = lane;
    return lane;
}

void cluster_stop_shards(bool is_forced)
{
    while (is_stop_asked || is_forced) {
        is_stop_asked = is_forced = false;
        fixture_carry();
        lanes_while_stopped(&test_cluster);
        pass(1e-6);
    }
}
