/* fuzz_monitor: requests to the monitoring endpoints and the system account of a node whose peers have any names.
 *
 * The input is a script of steps that end with '~' (play.h). The first letter of a step:
 *
 *     /       the step is a path with its query
 *     $       a user of the system account sends a request: the step is its subject, a blank, and its payload
 *     A L R   a client, a leaf node or another node sends the rest
 *     a       the client disconnects, and a new one connects
 *     T       a second passes
 *
 * A document that claims to be JSON must be valid, and so must each answer of the system account. */
#include "lib/json/read.h"
#include "node/monitor/request.h"
#include "tests/fuzz/play.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <assert.h>

#define SCRIPT_MAX 4096
#define VISITS_MAX 64

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct client *admin;
static struct client *client;
static struct leaf *leaf;
static struct fake_route *route;
static struct planned_visit {
    struct monitor_visit *visit;
    unsigned shard;
} visits[VISITS_MAX];
static size_t visit_count;

static void collect_facts(void *arg, struct monitor_facts *out)
{
    (void)arg;
    *out = (struct monitor_facts){.server_id = fixture.broker.server_id,
                                  .server_name = fixture.broker.server_name,
                                  .has_started = true,
                                  .broker = &fixture.broker,
                                  .home = fixture.shards[0],
                                  .options = &fixture.options,
                                  .now_ns = fixture.now_ns,
                                  .usage.wall_ns = broker_wall_ns(fixture.shards[0]),
                                  .shards = fixture.shard_count,
                                  .connections = atomic_load(&fixture.broker.connections),
                                  .subscriptions = fixture.broker.accounts.subscriptions,
                                  .leafnodes = leafnodes_count(fixture.broker.leafnodes),
                                  .routes = test_cluster.registered_count,
                                  .http_host = ""};
}

static void plan_visit(void *arg, unsigned shard, struct monitor_visit *visit)
{
    (void)arg;
    assert(visit_count < VISITS_MAX);
    visits[visit_count++] = (struct planned_visit){visit, shard};
}

static uint64_t request_counts[MONITOR_REQUESTS_MAX];
static const struct monitor_callbacks callbacks = {
    .collect_facts = collect_facts, .visit = plan_visit, .requests = request_counts};

static void run_visits(void)
{
    while (visit_count > 0) {
        struct planned_visit next = visits[--visit_count];

        next.visit->look(next.visit, fixture.shards[next.shard]);
        next.visit->done(next.visit);
    }
}

static void ignore_step(void *arg)
{
    (void)arg;
}

static void check_json(struct bytes text)
{
    json_t *value = json_loadb(text.data, text.len, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);

    assert(value != NULL);
    json_decref(value);
}

static void get_endpoint(struct bytes url)
{
    struct bytes path = bytes_take_until(&url, '?');
    const struct http_request http = {.path = path, .query = url};
    struct request *request = monitor_begin(&callbacks, &http, "127.0.0.1");

    while (!request_is_complete(request)) {
        request_continue(request, ignore_step, NULL);
        run_visits();
    }
    if (text_equal(request->reply.content_type, "application/json"))
        check_json(buffer_bytes(&request->reply.body));
    request_free(request);
}

static void ask_system_account(struct bytes payload)
{
    struct bytes subject = bytes_take_until(&payload, ' ');

    if (!bytes_is_word(subject) || !bytes_start_with(subject, bytes_of_str("$SYS.REQ.")))
        return;
    heard(admin); /* the other node may have published anything */
    sayf(admin, "PUB %.*s answer %zu\r\n", BYTES_ARG(subject), payload.len);
    say_bytes(admin, payload);
    say(admin, "\r\n");
    for (int i = 0; i < 10; i++) {
        pass(0.01);
        run_visits();
    }
    for (struct bytes text = heard_bytes(admin); text.len > 0;) {
        struct bytes line = bytes_take_until(&text, '\n');

        if (bytes_skip(&line, "MSG answer "))
            check_json(bytes_take_until(&text, '\r'));
    }
}

static void run_step(struct bytes text)
{
    char what = text.data[0];
    struct bytes rest = bytes_after(text, 1);

    if (what == '/') {
        get_endpoint(text);
    } else if (what == '$') {
        ask_system_account(text);
    } else if (what == 'A') {
        say_bytes(client, rest);
    } else if (what == 'L') {
        peer_says(&leaf->peer, rest);
    } else if (what == 'R') {
        fake_route_say_bytes(route, rest);
    } else if (what == 'a') {
        leave(client);
        client = join_as(1, "ali");
    } else if (what == 'T') {
        pass(1);
    }
    run_visits();
    fixture_carry();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > SCRIPT_MAX)
        return 0;
    cluster_open(2);
    fixture.options.max_closed_clients = 4;
    test_system.callbacks.monitor = &callbacks;
    configure("accounts { \"$SYS\" { users: [ {user: admin, password: x} ] }\n"
              "SHOP { users: [ {user: ali, password: x, permissions: {publish: {deny: a.no}}} ]\n"
              "  mappings: {\"m.*\": \"a.$1\"}, limits {max_connections: 5}\n"
              "  exports: [ {stream: \"a.>\"}, {service: ask} ] }\n"
              "WEB { imports: [ {stream: {account: SHOP, subject: \"a.>\"}, prefix: s},\n"
              "  {service: {account: SHOP, subject: ask}} ] } }");
    fake_leafs_begin();
    fake_leafs_need_no_login();
    admin = join_as(0, "admin");
    say(admin, "SUB answer 1\r\nSUB $SYS.ACCOUNT.> 2\r\nSUB $SYS.SERVER.> 3\r\n");
    client = join_as(1, "ali");
    leaf = fake_leaf_joins("west");
    route = natter_dials_in("b");
    play(bytes_of((const char *)data, size), run_step);
    fixture_close();
    return 0;
}
