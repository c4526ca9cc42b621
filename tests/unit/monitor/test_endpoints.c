/* The monitoring endpoints, except those that list clients, subscriptions or accounts. */
#include "lib/base/log.h"
#include "lib/nats/version.h"
#include "node/broker/shard/lost.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/monitor/get_endpoint.h"

#include <stdio.h>

static void begin(void)
{
    facts = (struct monitor_facts){0};
    fixture_open(2);
}

static void end(void)
{
    free_pages();
    fixture_close();
}

TestSuite(endpoints, .init = begin, .fini = end);

Test(endpoints, healthz_is_503_while_the_node_shuts_down)
{
    cr_expect_str_eq(get_text("/healthz?js-enabled-only=true"), "{\"status\":\"ok\"}");
    cr_expect_eq(reply.status, 200);
    facts.is_stopping = true;
    expect_error("/healthz", 503, "{\"status\":\"error\",\"error\":\"the node is shutting down\"}");
    cr_expect_str_eq(reply.content_type, "application/json");
    cr_expect_not_null(strstr(get_text("/metrics"), "\nnatter_draining 1\n"));
}

Test(endpoints, probes_distinguish_starting_ready_and_alive)
{
    facts.unready = "full";
    cr_expect_str_eq(get_text("/livez"), "{\"status\":\"ok\"}");
    expect_error("/startupz", 503, "{\"status\":\"error\",\"error\":\"the node is starting\"}");
    expect_error("/readyz", 503, "{\"status\":\"error\",\"error\":\"full\"}");
    cr_expect_not_null(strstr(get_text("/metrics"), "\nnatter_ready 0\n"));
    facts.has_started = true;
    facts.unready = NULL;
    cr_expect_str_eq(get_text("/startupz"), "{\"status\":\"ok\"}");
    cr_expect_str_eq(get_text("/readyz"), "{\"status\":\"ok\"}");
    cr_expect_not_null(strstr(get_text("/metrics"), "\nnatter_ready 1\n"));
}

Test(endpoints, unknown_paths_are_404)
{
    static const char *const paths[] = {"/metrics/", "/varz2", "/healthz2", "/VARZ"};

    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        expect_error(paths[i], 404, "404 page not found\n");
}

Test(endpoints, index_links_to_all_endpoints)
{
    static const char *const paths[] = {"varz",     "connz",    "routez",  "subsz",
                                        "accountz", "accstatz", "healthz", "metrics"};

    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        char link[64];

        snprintf(link, sizeof link, "href=\"/%s\"", paths[i]);
        cr_expect_not_null(strstr(get_text("/"), link), "%s", body);
    }
}

Test(endpoints, varz_shows_options_and_counters)
{
    const json_t *page;

    fixture.options.max_payload = 1000;
    fixture.options.ping_interval_ns = 5000000000;
    facts.usage.started_wall_ns =
        WALL_NS + fixture.now_ns + UINT64_C(3600000000000); /* it was set back */
    facts.usage.uptime_ns = UINT64_C(65000000000);
    facts.usage.mem_bytes = 5000000;
    facts.usage.sum.in_msgs = 7;
    facts.shards = 2;
    facts.port = 4222;
    join(1);
    page = get_json("/varz");
    expect_text(page, "server_id", "NA1");
    expect_text(page, "server_name", "a \"node\"");
    expect_text(page, "version", NATTER_VERSION);
    expect_text(page, "start", "2023-11-14T23:30:00.000Z");
    expect_text(page, "uptime", "1m5s");
    expect_number(page, "port", 4222);
    expect_number(page, "max_payload", 1000);
    expect_number(page, "ping_interval", 5000000000);
    expect_number(page, "mem", 5000000);
    expect_number(page, "in_msgs", 7);
    expect_number(page, "connections", 1);
    expect_number(page, "gomaxprocs", 2);
    expect_text(page, "system_account", "$SYS");
    expect_missing(page, "auth_required");
    expect_missing(page, "tls_required");
    cr_expect_eq(json_object_size(json_object_get(page, "cluster")), 0);
    fixture.options.cluster_name = (char[]){"lonely"};
    expect_text(json_object_get(get_json("/varz"), "cluster"), "name", "lonely");
}

Test(endpoints, varz_lists_server_tags)
{
    char *text;

    expect_missing(get_json("/varz"), "tags");
    fixture.options.server_tags = (char[]){"az:1 pool"};
    text = json_dumps(json_object_get(get_json("/varz"), "tags"), JSON_COMPACT);
    cr_expect_str_eq(text, "[\"az:1\",\"pool\"]");
    free(text);
}

/* Some tools fail if a field is missing or null. */
Test(endpoints, endpoints_of_missing_features_are_empty)
{
    const json_t *page = get_json("/leafz");

    expect_number(page, "leafnodes", 0);
    item(page, "leafs", 0, 0);
    cr_expect(json_is_object(json_object_get(get_json("/gatewayz"), "outbound_gateways")));
    page = get_json("/jsz?acc=x&streams=true");
    cr_expect(json_is_true(json_object_get(page, "disabled")));
    expect_number(page, "streams", 0);
    expect_error("/jsz?leader-only=1", 400, "filtered response: not leader");
}

Test(endpoints, leafz_lists_leaf_nodes_and_hubs)
{
    const json_t *page;
    const json_t *leaf;

    fake_leafs_begin();
    fake_leaf_connects(); /* without CONNECT it is none yet */
    fake_leaf_say(fake_leaf_joins("west"), "LS+ a\r\nLS+ b\r\nLMSG x 2\r\nhi\r\n");
    fake_hub_accepts("");
    page = get_json("/leafz");
    expect_number(page, "leafnodes", 2);
    leaf = item(page, "leafs", 0, 2);
    expect_text(leaf, "name", "hub");
    cr_expect(json_is_true(json_object_get(leaf, "is_spoke")));
    leaf = item(page, "leafs", 1, 2);
    expect_text(leaf, "name", "west-1");
    expect_text(leaf, "account", "$G");
    expect_text(leaf, "ip", "192.0.2.9");
    expect_number(leaf, "subscriptions", 2);
    expect_number(leaf, "in_msgs", 1);
    cr_expect(json_is_false(json_object_get(leaf, "is_spoke")));
    expect_missing(leaf, "subscriptions_list");
    leaf = item(get_json("/leafz?subs=1"), "leafs", 1, 2);
    item(leaf, "subscriptions_list", 0, 2);
    expect_number(get_json("/leafz?acc=$G"), "leafnodes", 2);
    expect_number(get_json("/leafz?acc=SHOP"), "leafnodes", 0);
}

/* Between two steps, the connection whose subscriptions are being written closes. */
static struct leaf *leaf_that_closes;

static void close_leaf(void)
{
    if (steps == 1)
        peer_close(&leaf_that_closes->peer, STATUS_KICKED);
}

Test(endpoints, leafz_writes_many_subscriptions_in_steps)
{
    const json_t *page;
    char line[32];

    fake_leafs_begin();
    fake_leaf_joins("north");
    leaf_that_closes = fake_leaf_joins("west");
    for (int i = 0; i < STEP_VISITS_MAX; i++) {
        snprintf(line, sizeof line, "LS+ a.%d\r\n", i);
        fake_leaf_say(leaf_that_closes, line);
    }
    page = get_json("/leafz?subs=1");
    item(item(page, "leafs", 0, 2), "subscriptions_list", 0, STEP_VISITS_MAX);
    cr_expect_gt(steps, 1);
    between_steps = close_leaf;
    page = get_json("/leafz?subs=1");
    between_steps = NULL;
    expect_number(page, "leafnodes", 1);
    expect_text(item(page, "leafs", 0, 1), "name", "north-1");
}

static const json_t *traffic_of_leafs(const json_t *account, const char *direction)
{
    return json_object_get(json_object_get(account, direction), "leafs");
}

Test(endpoints, accounts_and_totals_include_leaf_nodes)
{
    struct leaf *leaf;
    const json_t *page;

    fake_leafs_begin();
    leaf = fake_leaf_joins("west");
    fake_leaf_joins("north");
    fake_leaf_say(leaf, "LS+ a\r\nLMSG x 2\r\nhi\r\n");
    say(join(0), "PUB a 3\r\nabc\r\n");
    fixture_part(&leaf->peer); /* its traffic still counts */
    page = item(get_json("/accstatz"), "account_statz", 0, 1);
    expect_number(page, "conns", 1);
    expect_number(page, "leafnodes", 1);
    expect_number(page, "total_conns", 2);
    expect_number(traffic_of_leafs(page, "sent"), "bytes", 3);
    expect_number(traffic_of_leafs(page, "received"), "bytes", 2);
    expect_number(json_object_get(page, "received"), "bytes", 5);
    page = json_object_get(get_json("/accountz?acc=$G"), "account_detail");
    expect_number(page, "leafnode_connections", 1);
    facts.usage.sum = (struct shard_stats){.in_bytes = 5, .out_bytes = 3};
    page = get_json("/varz");
    expect_number(page, "leafnodes", 1);
    expect_number(page, "in_client_bytes", 3);
    expect_number(page, "out_client_bytes", 0);
    cr_expect_not_null(strstr(get_text("/metrics"), "\nnatter_leafnode_in_bytes_total 2\n"));
}

Test(endpoints, varz_shows_the_port_for_leaf_nodes_and_all_hubs)
{
    struct seed_url url = {.host = (char *)(uintptr_t)"::1", .port = 7422};
    struct leaf_remote remotes[2] = {{.urls = {.items = &url, .count = 1},
                                      .account = (char *)(uintptr_t)"SHOP",
                                      .denied_exports = (char *)(uintptr_t)"a.> b "}};
    const json_t *leaf;
    const json_t *remote;

    cr_expect_eq(json_object_size(json_object_get(get_json("/varz"), "leaf")), 0);
    fake_leafs_begin();
    fake_hub_accepts("");
    remotes[1] = fake_hub_remote;
    fixture.options.leafnode_port = -1;
    fixture.options.leaf_remotes = remotes;
    fixture.options.leaf_remote_count = 2;
    leaf = json_object_get(get_json("/varz"), "leaf");
    expect_number(leaf, "port", 7422);
    remote = item(leaf, "remotes", 0, 2);
    expect_text(remote, "local_account", "SHOP");
    cr_expect_str_eq(json_string_value(item(remote, "urls", 0, 1)), "[::1]:7422");
    cr_expect_str_eq(json_string_value(item(json_object_get(remote, "deny"), "exports", 1, 2)),
                     "b");
    cr_expect(json_is_false(json_object_get(remote, "connected")));
    remote = item(leaf, "remotes", 1, 2);
    expect_missing(remote, "deny");
    cr_expect(json_is_true(json_object_get(remote, "connected")));
    remote = item(get_json("/leafz"), "remotes_down", 0, 1);
    expect_text(remote, "account", "SHOP");
    expect_text(remote, "address", "[::1]:7422");
    get_text("/metrics");
    cr_expect_eq(count_of(body, "\nnatter_leafnode_up{account=\"SHOP\",remote=\"[::1]:7422\"} 0\n"),
                 1);
    cr_expect_eq(
        count_of(body, "\nnatter_leafnode_up{account=\"$G\",remote=\"10.0.0.9:7422\"} 1\n"), 1);
    remotes[0] = remotes[1]; /* Prometheus would refuse a page with both */
    cr_expect_eq(count_of(get_text("/metrics"), "\nnatter_leafnode_up{"), 1);
    fixture.options.leaf_remotes = NULL;
    fixture.options.leaf_remote_count = 0;
}

Test(endpoints, repeated_slashes_are_ignored)
{
    static char path[] = "/natter";

    expect_text(get_json("//varz"), "server_id", "NA1");
    cr_expect_not_null(strstr(get_text("//"), "href=\"/varz\""), "%s", body);
    fixture.options.http_base_path = path;
    expect_text(get_json("//natter//varz"), "server_id", "NA1");
}

Test(endpoints, varz_counts_requests_by_endpoint)
{
    const json_t *counts;

    get_json("/subsz");
    get_json("/subscriptionsz?subs=1");
    get_text("/nowhere");
    counts = json_object_get(get_json("//varz"), "http_req_stats");
    expect_number(counts, "/subsz", 2);
    expect_number(counts, "/varz", 1);
    cr_expect_eq(json_object_size(counts), 2);
}

Test(endpoints, callback_parameter_returns_no_javascript)
{
    cr_expect_eq(get_text("/leafz?callback=f")[0], '{');
    cr_expect_str_eq(reply.content_type, "application/json");
}

Test(endpoints, http_base_path_applies_to_all_endpoints)
{
    static char path[] = "/natter/";

    fixture.options.http_base_path = path;
    expect_text(get_json("/natter/varz"), "http_base_path", path);
    cr_expect_not_null(strstr(get_text("/natter"), "href=\"/natter/varz\""), "%s", body);
    cr_expect_str_eq(get_text("/natter/healthz"), "{\"status\":\"ok\"}");
    expect_error("/varz", 404, "404 page not found\n");
    expect_error("/natterz", 404, "404 page not found\n");
}

/* --- /metrics ---------------------------------------------------------------------------------- */

static void expect_line(const char *line)
{
    char expected[256];

    snprintf(expected, sizeof expected, "\n%s\n", line);
    cr_expect_not_null(strstr(get_text("/metrics"), expected), "no line \"%s\" in\n%s", line, body);
}

Test(endpoints, lost_messages_are_shown_for_the_node_and_each_account)
{
    lost_count(
        fixture.shards[1],
        &(struct lost){.reason = LOSS_RATE_LIMIT, .count = 4, .account = &fixture.broker.global});
    lost_count(fixture.shards[0], &(struct lost){.reason = LOSS_TOO_LARGE, .count = 1});
    expect_line("natter_messages_lost_total{reason=\"rate_limit\"} 4");
    expect_line("natter_messages_lost_total{reason=\"route_full\"} 0");
    expect_line("natter_messages_perhaps_lost_total 0");
    expect_line("natter_account_messages_lost_total{account=\"$G\",reason=\"rate_limit\"} 4");
    cr_expect_eq(count_of(get_text("/metrics"), "natter_account_messages_lost_total{"), 1);
    cr_expect_eq(count_of(get_text("/varz"), "\"rate_limit\": 4,"), 1);
    cr_expect_eq(count_of(get_text("/accstatz?unused=1"), "\"too_large\": 1"), 1);
    cr_expect_eq(count_of(get_text("/accstatz?unused=1&acc=$G"), "\"rate_limit\": 4"), 1);
    cr_expect_eq(count_of(get_text("/accstatz?unused=1&acc=$G"), "too_large"), 0);
    cr_expect_eq(count_of(get_text("/accstatz?unused=1&acc=$SYS"), "rate_limit"), 0);
}

Test(endpoints, history_messages_and_gaps_are_counted)
{
    configure("last_value: { subject: a, history: 2 }");
    say(join(0), "PUB a 1\r\n1\r\nPUB a 1\r\n2\r\nPUB a 1\r\n3\r\n");
    say(join(0), "SUB $SYS.CATCH_UP.forged 0\r\nSUB a 1\r\nPING\r\n");
    expect_line("natter_history_messages{account=\"$G\"} 2");
    expect_line("natter_last_values_fetched_total{account=\"$G\"} 0");
    expect_line("natter_gaps_total{cause=\"unknown_id\"} 1");
    expect_line("natter_gaps_total{cause=\"removed\"} 0");
    expect_line("natter_confirmations_late_total 0");
}

Test(endpoints, last_values_are_shown_for_the_node_and_their_account)
{
    static const char *const paths[] = {"/varz", "/accountz?acc=$G", "/accstatz?unused=1"};

    configure("last_value: [ \"*\" ], authorization { limits { max_last_values: 2 } }");
    say(join(0), "PUB a 1\r\n1\r\nPUB b 1\r\n1\r\nPUB c 1\r\n1\r\n");
    expect_line("natter_last_values{account=\"$G\"} 2");
    expect_line("natter_last_values_evicted_total{account=\"$G\"} 1");
    cr_expect_eq(count_of(get_text("/metrics"), "natter_last_value_bytes{"), 1);
    for (int i = 0; i < 3; i++) {
        cr_expect_eq(count_of(get_text(paths[i]), "\"values\": 2,"), 1, "%s", paths[i]);
        cr_expect_eq(count_of(get_text(paths[i]), "\"evicted\": 1,"), 1, "%s", paths[i]);
    }
    cr_expect_eq(count_of(get_text("/accountz?acc=$SYS"), "last_values"), 0);
    cr_expect_eq(count_of(get_text("/subsz?subs=1"), "\"sid\""), 0);
}

Test(endpoints, metrics_show_the_counters)
{
    facts.usage = (struct usage){
        .started_wall_ns = UINT64_C(1700000000999999999),
        .mem_bytes = 5000000,
        .cpu_percent = 12.5,
        .sum = {.in_msgs = 1, .out_bytes = UINT64_MAX, .slow_consumers = 3, .delayed = 5}};
    facts.certificates = (struct tls_report){
        .certificates = {{"clients", 1797596468}}, .count = 1, .is_stale = true};
    facts.lock_wait_ns[0] = 250000000;
    peer_note_limit(&join(0)->peer, END_USER_DELIVERIES);
    expect_line("natter_lock_wait_seconds_total 0.250000");
    expect_line("natter_end_user_limited_total{limit=\"max_deliveries_per_second\"} 1");
    expect_line("natter_end_user_limited_total{limit=\"cpu_time\"} 0");
    expect_line("natter_build_info{version=\"" NATTER_VERSION
                "\",name=\"a \\\"node\\\"\",id=\"NA1\",cluster=\"\"} 1");
    expect_line("natter_start_time_seconds 1700000000");
    expect_line("natter_cpu_percent 12.5");
    expect_line("natter_resident_memory_bytes 5000000");
    expect_line("natter_connections 1");
    expect_line("natter_in_msgs_total 1");
    expect_line("natter_out_bytes_total 18446744073709551615");
    expect_line("natter_slow_consumers_total 3");
    expect_line("natter_rate_limit_delayed_msgs_total 5");
    expect_line("natter_certificate_expiry_time_seconds{port=\"clients\"} 1797596468");
    expect_line("natter_certificates_stale 1");
    cr_expect_eq(reply.status, 200);
}

Test(endpoints, metrics_show_the_memory_limit_if_there_is_one)
{
    facts.memory_used_bytes = 70;
    expect_line("natter_memory_used_bytes 70");
    cr_expect_null(strstr(body, "natter_memory_limit_bytes "));
    facts.memory_limit_bytes = 100;
    expect_line("natter_memory_limit_bytes 100");
}

Test(endpoints, metrics_count_ratelimited_log_events)
{
    log_ratelimited(LOG_INFO, "client.strange", "i=%d", 1);
    expect_line("natter_log_events_total{event=\"client.strange\"} 1");
}

/* --- /routez ----------------------------------------------------------------------------------- */

TestSuite(endpoints_with_routes, .fini = end);

Test(endpoints_with_routes, other_protocol_version_is_reported_and_gets_plain_messages)
{
    struct fake_route *b;

    cluster_open(1);
    fixture_keep_log();
    fake_route_dials_in("c");
    b = fake_route_connects("b");
    b->more = ",\"natter_proto\":99";
    fake_route_introduces_itself(b);
    fake_route_say(b, "RS+ $G news\r\n");
    say(join(0), "PUB news 0\r\n\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $G news"), 1);
    cr_expect_eq(count_of(fixture_log(), "link.protocol_mismatch"), 1);
    expect_line("natter_protocol_mismatches 1");
    fake_route_leaves(b);
    expect_line("natter_protocol_mismatches 0");
}

/* "nats server info" only shows a cluster with URLs. */
Test(endpoints_with_routes, varz_lists_the_nodes_that_no_option_names)
{
    const json_t *part;

    cluster_open(1);
    expect_missing(json_object_get(get_json("/varz"), "cluster"), "urls");
    fake_route_dials_in("b");
    part = json_object_get(get_json("/varz"), "cluster");
    cr_expect_str_eq(json_string_value(item(part, "urls", 0, 1)), "10.0.0.2:6222");
    name_seed("2001:db8::1", 6222);
    part = json_object_get(get_json("/varz"), "cluster");
    cr_expect_str_eq(json_string_value(item(part, "urls", 0, 1)), "[2001:db8::1]:6222");
}

Test(endpoints_with_routes, routez_shows_the_subscriptions_of_a_route)
{
    struct fake_route *b;
    const json_t *route;
    const json_t *page;

    cluster_open(2);
    b = fake_route_dials_in("b");
    fake_route_say(b, "RS+ $G foo\r\nRS+ $G bar q 3\r\n");
    pass(3);
    fake_route_say(b, "PING\r\n");
    expect_text(item(get_json("/routez"), "routes", 0, 1), "idle", "3s");
    say(join(1), "PUB foo 2\r\nhi\r\n");
    page = get_json("/routez?subs=1");
    expect_number(page, "num_routes", 1);
    route = item(page, "routes", 0, 1);
    expect_text(route, "remote_id", "id-b");
    expect_number(route, "out_msgs", 1);
    expect_number(route, "out_bytes", 2);
    expect_text(route, "idle", "0s");
    expect_number(route, "subscriptions", 2);
    cr_expect(json_is_false(json_object_get(route, "did_solicit")));
    cr_expect(json_is_false(json_object_get(route, "is_configured")));
    item(route, "subscriptions_list", 0, 2);
    say(join(0), "SUB foo 1\r\n");
    expect_number(get_json("/varz"), "subscriptions", 1); /* of clients, as in STATSZ */
    expect_number(get_json("/subsz"), "num_subscriptions", 3);
    expect_number(json_object_get(get_json("/accountz?acc=$G"), "account_detail"), "subscriptions",
                  3);
    expect_text(json_object_get(get_json("/varz"), "cluster"), "name", "east");
    expect_missing(item(get_json("/routez"), "routes", 0, 1), "subscriptions_list");
}

Test(endpoints_with_routes, varz_separates_client_and_route_traffic)
{
    struct fake_route *b;
    const json_t *page;

    cluster_open(1);
    b = fake_route_dials_in("b");
    fake_route_say(b, "RS+ $G foo\r\n");
    say(join(0), "SUB bar 1\r\nPUB foo 2\r\nhi\r\nPUB bar 2\r\nhi\r\n");
    fake_route_say(b, "RMSG $G bar 5\r\nhello\r\n");
    fake_route_leaves(b);
    facts.usage.sum = fixture.shards[0]->stats;
    facts.of_routes = cluster_traffic(&test_cluster, &facts.usage.sum);
    page = get_json("/varz");
    expect_number(page, "in_msgs", 3);
    expect_number(page, "in_client_msgs", 2);
    expect_number(page, "in_client_bytes", 4);
    expect_number(page, "out_msgs", 3);
    expect_number(page, "out_client_msgs", 2);
    get_text("/metrics");
    expect_line("natter_client_in_msgs_total 2");
    expect_line("natter_route_in_bytes_total 5");
}

Test(endpoints_with_routes, varz_separates_stale_routes)
{
    const json_t *page;

    cluster_open(1);
    fake_route_dials_in("b");
    pass(30);
    facts.usage.sum = fixture.shards[0]->stats;
    page = get_json("/varz");
    expect_number(page, "stale_connections", 1);
    expect_number(json_object_get(page, "stale_connection_stats"), "routes", 1);
    expect_number(json_object_get(page, "stale_connection_stats"), "clients", 0);
}

Test(endpoints_with_routes, routez_marks_configured_seeds)
{
    const json_t *route;

    fixture_open(1);
    cluster_options(&fixture.options);
    name_seed("10.0.0.2", 6222);
    cr_assert(cluster_begin());
    fake_route_answers("b");
    route = item(get_json("/routez"), "routes", 0, 1);
    cr_expect(json_is_true(json_object_get(route, "did_solicit")));
    cr_expect(json_is_true(json_object_get(route, "is_configured")));
    cr_expect_str_eq(
        json_string_value(item(json_object_get(get_json("/varz"), "cluster"), "urls", 0, 1)),
        "10.0.0.2:6222");
}
