/* The cluster options of natter-node. */
#include "node/auth/auth.h"
#include "tests/unit/runtime/settings_case.h"

#include "lib/settings/settings_url.h"

TestSuite(settings_cluster, .init = begin, .fini = settings_fixture_fini);

#define SECRET "open-sesame"

/* The routes as text, without passwords; empty if <o> is NULL. */
static const char *seeds(const struct options *o)
{
    static char shown[1024];

    shown[0] = '\0';
    if (o != NULL)
        seeds_show(&o->seeds, shown, sizeof shown);
    return shown;
}

/* --- the block --- */

Test(settings_cluster, node_has_no_cluster_by_default)
{
    const struct options *o = flags(NULL, NULL);

    cr_assert_not_null(o);
    cr_expect_not(options_have_cluster(o));
    cr_expect_eq(o->cluster_port, 0);
    cr_expect_str_eq(o->cluster_host, "0.0.0.0");
    cr_expect_str_empty(o->cluster_name);
    cr_expect_str_empty(o->cluster_advertise);
    cr_expect_str_empty(o->cluster_user);
    cr_expect_str_empty(o->cluster_password);
    cr_expect_eq(o->seeds.count, 0);
    cr_expect_not(o->no_advertise);
    cr_expect_str_empty(o->client_advertise);
    cr_expect_str_empty(o->zone);
    cr_expect_eq(o->queue_affinity, AFFINITY_NONE);
    cr_expect_eq(o->connect_retries, -1);
    cr_expect_eq(o->cluster_forget_after_ns, 600000000000);
    cr_expect_eq(o->cluster_max_pending, 0);
    cr_expect_eq(o->cluster_auth_timeout_ns, 2000000000);
    cr_expect_eq(o->cluster_ping_interval_ns, 3000000000);
    cr_expect_eq(o->cluster_ping_max, 2);
    cr_expect_not(options_have_cluster(config("cluster { name: east }")));
    cr_expect_not(options_have_cluster(config("cluster {}")));
}

Test(settings_cluster, block_sets_its_options)
{
    const struct options *o =
        config("zone: a, queue_affinity: zone, client_advertise: \"example.com:4222\"\ncluster {\n "
               "name: east, listen: 127.0.0.1:6222\n authorization { user: route, password: " SECRET
               ", timeout: \"5s\" }\n routes: [\n  \"nats-route://u:p@a:6222\"\n  nats://b:6223,\n "
               " c:6224\n ]\n advertise: \"10.0.0.1\", no_advertise: true, connect_retries: 0\n "
               "ping_interval: \"1s\", ping_max: 4, max_pending: 8mb, forget_after: \"1h\"\n}\n");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_empty(err_text);
    cr_expect(options_have_cluster(o));
    cr_expect_str_eq(o->cluster_name, "east");
    cr_expect_str_eq(o->cluster_host, "127.0.0.1");
    cr_expect_eq(o->cluster_port, 6222);
    cr_expect_str_eq(o->host, "0.0.0.0", "clients have a place of their own");
    cr_expect_eq(o->port, 4222);
    cr_expect_str_eq(o->cluster_user, "route");
    cr_expect_str_eq(o->cluster_password, SECRET);
    cr_expect_eq(o->cluster_auth_timeout_ns, 5000000000);
    cr_expect_str_eq(
        seeds(o),
        "[\"nats-route://u:***@a:6222\", \"nats-route://b:6223\", \"nats-route://c:6224\"]");
    cr_expect_str_eq(o->seeds.items[0].password, "p");
    cr_expect_str_eq(o->cluster_advertise, "10.0.0.1");
    cr_expect(o->no_advertise);
    cr_expect_eq(o->connect_retries, 0);
    cr_expect_eq(o->cluster_ping_interval_ns, 1000000000);
    cr_expect_eq(o->cluster_ping_max, 4);
    cr_expect_eq(o->cluster_max_pending, 8 << 20);
    cr_expect_eq(o->cluster_forget_after_ns, 3600000000000);
    cr_expect_str_eq(o->zone, "a");
    cr_expect_eq(o->queue_affinity, AFFINITY_ZONE);
    cr_expect_str_eq(o->client_advertise, "example.com:4222");
}

Test(settings_cluster, block_accepts_aliases_in_any_case)
{
    const struct options *o = config("CLUSTER: { Net: h, Port: -1, cluster_advertise: "
                                     "\"x:1\"\nAuthorization: { Username: u, pass: 12345 } }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->cluster_host, "h");
    cr_expect_eq(o->cluster_port, -1);
    cr_expect_str_eq(o->cluster_advertise, "x:1");
    cr_expect_str_eq(o->cluster_user, "u");
    cr_expect_str_eq(o->cluster_password, "12345");
}

Test(settings_cluster, listen_may_be_a_port_alone)
{
    const struct options *o = config("cluster { listen: 6222 }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->cluster_host, "0.0.0.0");
    cr_expect_eq(o->cluster_port, 6222);
    cr_expect_eq(config("cluster { listen: \"[::1]:-1\" }")->cluster_port, -1);
    cr_expect_str_eq(settings->options->cluster_host, "::1");
    cr_expect(is_refused("cluster { listen: h }",
                         "n.conf:1:19: cluster.listen: expected \"host:port\" or a port"));
}

Test(settings_cluster, node_with_routes_and_without_a_port_is_in_a_cluster)
{
    const struct options *o = config("cluster { routes: [ \"nats://a:6222\" ] }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect(options_have_cluster(o));
    cr_expect_eq(o->cluster_port, 0);
}

static const char *lookupds(const struct options *o)
{
    static char shown[512] = "refused";

    if (o != NULL)
        seeds_show(&o->lookupds, shown, sizeof shown);
    return shown;
}

Test(settings_cluster, lookup_daemons_have_a_default_port)
{
    cr_expect_str_eq(
        lookupds(config("lookupd: [a, \"b:1\", \"nats-route://u:p@c\"]")),
        "[\"nats-route://a:4160\", \"nats-route://b:1\", \"nats-route://u:***@c:4160\"]");
    cr_expect(options_have_cluster(config("lookupd: [a]")));
    cr_expect_null(config("lookupd: [\":1\"]"));
    cr_expect_null(config("lookupd: a"), "it must be an array");
    cr_expect_null(config("cluster { routes: [a] }"), "a route needs a port");
}

Test(settings_cluster, later_routes_replace_earlier_ones)
{
    cr_expect_str_eq(seeds(config("cluster { Routes: [a:1, b:2], routes: [c:3] }")),
                     "[\"nats-route://c:3\"]");
    cr_expect_str_eq(seeds(config("cluster { routes: [a:1, b:2] }\ncluster { routes: [c:3] }")),
                     "[\"nats-route://c:3\"]");
    cr_expect_str_eq(seeds(config("cluster { routes: [] }")), "[]");
}

Test(settings_cluster, authorization_timeout_accepts_bare_seconds)
{
    cr_expect_eq(config("cluster { authorization { timeout: 3 } }")->cluster_auth_timeout_ns,
                 3000000000);
    cr_expect_str_empty(err_text);
    cr_expect_eq(config("cluster { authorization { timeout: 0.5 } }")->cluster_auth_timeout_ns,
                 500000000);
    cr_expect_str_empty(err_text);
    cr_expect_null(config("cluster { authorization { timeout: -1.5 } }"));
    cr_expect_null(config("cluster { authorization { timeout: 99999999999.5 } }"));
    cr_expect_not_null(config("cluster { ping_interval: 5 }"));
    cr_expect_not_null(strstr(err_text, "cluster.ping_interval: a number is taken as seconds;"));
    cr_expect_null(config("cluster { ping_interval: 5.5 }"));
    cr_expect_null(config("cluster { forget_after: 60 }"));
}

Test(settings_cluster, zero_means_the_default)
{
    const struct options *o = config("cluster { listen: 1, ping_interval: \"0s\", ping_max: 0, "
                                     "max_pending: 0, authorization { timeout: 0 } }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->cluster_ping_interval_ns, 3000000000);
    cr_expect_eq(o->cluster_ping_max, 2);
    cr_expect_eq(o->cluster_max_pending, 0);
    cr_expect_eq(o->cluster_auth_timeout_ns, 2000000000);
}

Test(settings_cluster, queue_affinity_is_one_of_three_words)
{
    cr_expect_eq(config("queue_affinity: none")->queue_affinity, AFFINITY_NONE);
    cr_expect_eq(config("queue_affinity: Node")->queue_affinity, AFFINITY_NODE);
    cr_expect_eq(config("queue_affinity: \"zone\"")->queue_affinity, AFFINITY_ZONE);
    cr_expect(is_refused("queue_affinity: near",
                         "n.conf:1:17: queue_affinity: expected none, node or zone"));
    cr_expect(
        is_refused("queue_affinity: []",
                   "n.conf:1:17: queue_affinity: expected none, node or zone, but got an array"));
}

/* --- errors --- */

Test(settings_cluster, unknown_field_in_a_block_is_reported_with_its_place)
{
    cr_expect(is_refused("cluster {\n  bogus: 1\n}", "n.conf:2:3: unknown field \"bogus\""));
    cr_expect(is_refused("cluster { authorization { bogus: 1 } }",
                         "n.conf:1:27: unknown field \"bogus\""));
    cr_expect(
        is_refused("cluster { server_name: x }", "n.conf:1:11: unknown field \"server_name\""));
    cr_expect(is_refused(
        "cluster.name: x",
        "n.conf:1:1: unknown field \"cluster.name\"; write name inside the block cluster { }"));
    cr_expect(is_refused("no_advertise: true", "n.conf:1:1: unknown field \"no_advertise\""));
    cr_expect_not_null(config("cluster { N: east, name: $N }"), "%s", err_text);
    cr_expect_str_eq(settings->options->cluster_name, "east");
}

Test(settings_cluster, block_must_be_a_map)
{
    cr_expect(
        is_refused("cluster: 6222", "n.conf:1:10: cluster: expected a map, but got an integer"));
    cr_expect(is_refused("cluster { authorization: x }",
                         "n.conf:1:26: cluster.authorization: expected a map, but got a string"));
}

Test(settings_cluster, wrong_type_error_names_the_expected_type)
{
    cr_expect(is_refused("cluster { port: \"1\" }",
                         "n.conf:1:17: cluster.port: expected an integer from "
                         "-1 to 65535, but got a string; remove the quotes"));
    cr_expect(is_refused("cluster { routes: \"a:1\" }",
                         "n.conf:1:19: cluster.routes: expected an array of URLs such as "
                         "\"nats-route://host:6222\", but got a string"));
    cr_expect(is_refused("cluster { routes: { a: b } }",
                         "n.conf:1:19: cluster.routes: expected an array of URLs such as "
                         "\"nats-route://host:6222\", but got a map"));
    cr_expect(is_refused("lookupd: \"a\"",
                         "n.conf:1:10: lookupd: expected an array of addresses such as "
                         "\"host:4160\", but got a string"));
    cr_expect(
        is_refused("cluster { connect_retries: -2 }",
                   "n.conf:1:28: cluster.connect_retries: expected an integer of at least -1"));
    cr_expect(is_refused(
        "cluster { forget_after: \"0s\" }",
        "n.conf:1:25: cluster.forget_after: expected a duration from 1s to 8760h, such as \"2m\""));
    cr_expect(is_refused(
        "cluster { no_advertise: 1 }",
        "n.conf:1:25: cluster.no_advertise: expected true or false, but got an integer"));
}

Test(settings_cluster, each_invalid_route_is_reported_with_its_place)
{
    cr_expect_null(config(
        "cluster { routes: [\n  \"nats://a\"\n  b:1\n  6222\n  \"smtp://c:1\", \"d:x\" ] }"));
    cr_expect_str_eq(err_text,
                     "natter-node: n.conf:2:3: cluster.routes: the URL has no port\nnatter-node: "
                     "n.conf:4:3: cluster.routes: expected a URL such as "
                     "\"nats-route://host:6222\"\nnatter-node: n.conf:5:3: cluster.routes: the URL "
                     "must start with nats-route:// or nats://\nnatter-node: n.conf:5:17: "
                     "cluster.routes: the URL must end with a host and a port up to 65535\n");
}

Test(settings_cluster, number_of_routes_is_limited)
{
    static char text[SEEDS_MAX * 8];
    size_t len = (size_t)snprintf(text, sizeof text, "cluster { routes: [");

    for (int i = 0; i < SEEDS_MAX; i++)
        len += (size_t)snprintf(text + len, sizeof text - len, "h:%d,", i + 1);
    snprintf(text + len, sizeof text - len, "] }");
    cr_assert_not_null(config(text), "%s", err_text);
    cr_expect_eq(settings->options->seeds.count, SEEDS_MAX);
    snprintf(text + len, sizeof text - len, "h:1] }");
    cr_expect_null(config(text));
    cr_expect_not_null(strstr(err_text, "cluster.routes: too many URLs: the limit is 256"));
}

Test(settings_cluster, names_cannot_contain_spaces)
{
    cr_expect(is_refused(
        "cluster { name: \"a b\" }",
        "n.conf:1:17: cluster.name: the name must not contain spaces or control characters"));
    cr_expect(
        is_refused("zone: \"a\\tb\"",
                   "n.conf:1:7: zone: the name must not contain spaces or control characters"));
}

/* With a longer name the node would start, but other nodes and lookup daemons would reject it. */
Test(settings_cluster, names_that_other_servers_reject_are_errors)
{
    static const struct {
        const char *before;
        const char *after;
        int max;
        const char *error;
    } cases[] = {
        {"server_name: ", "", 255,
         "n.conf:1:14: server_name: the name must not be longer than 255 bytes"},
        {"cluster { name: ", " }", 255,
         "n.conf:1:17: cluster.name: the name must not be longer than 255 bytes"},
        {"zone: ", "", 63, "n.conf:1:7: zone: the name must not be longer than 63 bytes"},
        {"accounts { ", " {} }", 255, "n.conf:1:12: expected"},
        {"authorization { users: [ { password: x, user: ", " } ] }", 1024, "n.conf:1:26: expected"},
        {"cluster { authorization { user: u, password: ", " } }", 1022,
         "n.conf:1:46: cluster.authorization: user and password together must not be longer than "
         "1023 bytes"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char text[2048];

        snprintf(text, sizeof text, "%sn%0*d%s", cases[i].before, cases[i].max - 1, 0,
                 cases[i].after);
        cr_expect_not_null(config(text), "%s", err_text);
        snprintf(text, sizeof text, "%sn%0*d%s", cases[i].before, cases[i].max, 0, cases[i].after);
        cr_expect(is_refused_at(text, cases[i].error));
    }
    cr_expect(is_refused(
        "server_name: \"a\\x01b\"",
        "n.conf:1:14: server_name: the name must not contain spaces or control characters"));
    cr_expect(is_refused_at("accounts { \"a\x01z\" {} }", "n.conf:1:12: expected"));
    cr_expect(
        is_refused("cluster { authorization { user: u, password: \"\\xff\" } }",
                   "n.conf:1:46: cluster.authorization: user and password must be valid UTF-8"));
    cr_expect(is_refused("cluster { routes: [ \"nats://u:%ff@h:1\" ] }",
                         "n.conf:1:21: cluster.routes: user and password must be valid UTF-8"));
    cr_expect(is_refused("client_advertise: \"a%b\"",
                         "n.conf:1:19: client_advertise: expected \"host\" or \"host:port\""));
}

Test(settings_cluster, advertised_address_must_be_valid)
{
    cr_expect_str_eq(config("client_advertise: \"[::1]:4222\"")->client_advertise, "[::1]:4222");
    cr_expect_str_eq(config("client_advertise: \"\"")->client_advertise, "");
    cr_expect(is_refused("client_advertise: \"h:x\"",
                         "n.conf:1:19: client_advertise: expected \"host\" or \"host:port\""));
    cr_expect(is_refused("cluster { advertise: \"h:-1\" }",
                         "n.conf:1:22: cluster.advertise: expected \"host\" or \"host:port\""));
    cr_expect_null(config("cluster { advertise: 6222 }"));
    cr_expect_null(config("cluster { advertise: \"h:0\" }"));
}

Test(settings_cluster, max_payload_must_fit_the_limits_of_links)
{
    cr_expect(is_refused(
        "cluster { listen: 1, max_pending: 1kb }",
        "n.conf:1:35: max_payload (1mb) must not be larger than cluster.max_pending (1kb)"));
    cr_expect(is_refused(
        "leafnodes { max_pending: 1kb }",
        "n.conf:1:26: max_payload (1mb) must not be larger than leafnodes.max_pending (1kb)"));
}

Test(settings_cluster, password_needs_a_user_and_plain_text)
{
    cr_expect(is_refused("cluster { authorization { password: " SECRET " } }",
                         "n.conf:1:37: cluster.authorization: the password needs a user; set "
                         "cluster.authorization.user"));
    cr_expect(is_refused("cluster { authorization { user: u, password: \"$2a$11$W2zko751\" } }",
                         "n.conf:1:46: cluster.authorization.password: this is a bcrypt hash; "
                         "natter-node needs the password in plain text"));
}

Test(settings_cluster, empty_user_is_an_error_and_a_missing_password_a_warning)
{
    cr_expect(is_refused("cluster { authorization { user: \"\", password: x } }",
                         "n.conf:1:33: cluster.authorization.user: the value is empty; set one, or "
                         "remove the option"));
    cr_expect_not_null(config("cluster { authorization { user: u } }"));
    cr_expect_not_null(strstr(err_text, "warning: n.conf:1:33: cluster.authorization: this user "
                                        "has no password"),
                       "%s", err_text);
}

/* The bcrypt hash of SECRET. */
#define HASH "$2b$04$JXEhcqi5QQQh6bQxewgvouJYvPekPSDDvvrXNPoLgrZGfAD5ZMIXq"

Test(settings_cluster, hashed_password_is_accepted_if_a_route_contains_it)
{
    const struct options *options = config(
        "cluster { authorization { user: u, password: \"" HASH
        "\" }\n routes: [\"nats://a:1\", \"nats://v:x@a:2\", \"nats://u:" SECRET "@a:3\"] }");

    cr_assert_not_null(options, "%s", err_text);
    cr_expect_str_eq(options->cluster_password, SECRET);
    cr_expect_null(config("cluster { authorization { user: u, password: \"" HASH
                          "\" }\n routes: [\"nats://u:other@a:3\"] }"));
    cr_expect_null(config("cluster { authorization { user: u, password: \"" HASH
                          "\" }\n routes: [\"nats://u@a:3\", \"nats://v:" SECRET "@a:3\"] }"));
}

/* Counts the slow checks. */
bool __real_password_fits_hash(const char *hash, const char *given);
bool __wrap_password_fits_hash(const char *hash, const char *given);
static int checked;

bool __wrap_password_fits_hash(const char *hash, const char *given)
{
    checked++;
    return __real_password_fits_hash(hash, given);
}

Test(settings_cluster, hashed_password_is_checked_once_if_a_reload_keeps_it)
{
    const char *text = "cluster { authorization { user: u, password: \"" HASH
                       "\" }\n routes: [\"nats://u:" SECRET "@a:3\"] }";

    cr_assert_str_eq(config(text)->cluster_password, SECRET);
    cr_assert_str_eq(config(text)->cluster_password, SECRET);
    cr_expect_eq(checked, 1);
    cr_expect_null(config("cluster { authorization { user: u, password: \"" HASH
                          "\" }\n routes: [\"nats://u:other@a:3\"] }"));
    cr_expect_eq(checked, 2);
}

Test(settings_cluster, permissions_have_the_format_of_user_permissions)
{
    const struct options *options =
        config("cluster { permissions { import: \"a.>\", export { deny: [\"b\"] } } }");

    cr_assert_not_null(options, "%s", err_text);
    cr_expect_eq(options->auth->of_nodes->publish_allow.count, 1);
    cr_expect_eq(options->auth->of_nodes->subscribe_deny.count, 1);
    cr_expect(is_refused("cluster { permissions { import: \"a..b\" } }",
                         "n.conf:1:33: subject \"a..b\" is not a valid subject"));
}

Test(settings_cluster, permissions_can_be_set_in_authorization)
{
    const struct options *options = config(
        "cluster { authorization { user: u, password: p, permissions { import: \"a.>\" } } }");

    cr_assert_not_null(options, "%s", err_text);
    cr_expect_eq(options->auth->of_nodes->publish_allow.count, 1);
    cr_expect_str_eq(err_text, "");
    cr_expect(is_refused("cluster { permissions { export: [a, b] }\nauthorization { "
                         "default_permissions { import: \"a.>\" } } }",
                         "n.conf:2:37: cluster.permissions and cluster.authorization.permissions "
                         "cannot both be set; combine them in cluster.permissions"));
}

Test(settings_cluster, unsupported_options_are_reported_by_name)
{
    cr_expect(is_refused("cluster { authorization { users: [ {user: a} ] } }",
                         "n.conf:1:27: cluster.authorization.users: natter-node does not support "
                         "tokens or several users for routes; set one user and password"));
    cr_expect_not_null(config("cluster { pool_size: 3, accounts: [A], compression: s2_fast }"));
    cr_expect_not_null(strstr(err_text, "warning: n.conf:1:11: cluster.pool_size has no effect in "
                                        "natter-node: nodes open connections on"));
    cr_expect_not_null(strstr(err_text, "cluster.accounts has no effect"));
    cr_expect_not_null(strstr(err_text, "cluster.compression has no effect"));
    cr_expect_null(flags("-t", "-c", "n.conf", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_OK);
}

/* --- flags --- */

Test(settings_cluster, flags_are_those_of_nats_server)
{
    const struct options *o = flags(
        "--cluster", "nats://u:p%40@127.0.0.1:6222", "--cluster_name", "east", "--routes",
        "nats-route://v:w@a:1, b:2,,nats://c:3", "--no_advertise", "--cluster_advertise=x:1",
        "--client_advertise=y", "-connect_retries", "7", "--zone=z", "--queue_affinity=node", NULL);

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->cluster_host, "127.0.0.1");
    cr_expect_eq(o->cluster_port, 6222);
    cr_expect_str_eq(o->cluster_user, "u");
    cr_expect_str_eq(o->cluster_password, "p@");
    cr_expect_str_eq(o->cluster_name, "east");
    cr_expect_str_eq(seeds(o),
                     "[\"nats-route://v:***@a:1\", \"nats-route://b:2\", \"nats-route://c:3\"]");
    cr_expect(o->no_advertise);
    cr_expect_str_eq(o->cluster_advertise, "x:1");
    cr_expect_str_eq(o->client_advertise, "y");
    cr_expect_eq(o->connect_retries, 7);
    cr_expect_str_eq(o->zone, "z");
    cr_expect_eq(o->queue_affinity, AFFINITY_NODE);
}

Test(settings_cluster, cluster_flag_accepts_all_address_formats)
{
    cr_expect_eq(flags("--cluster_listen", "nats://0.0.0.0:-1", NULL)->cluster_port, -1);
    cr_expect_eq(flags("--cluster_listen=127.0.0.1:6222", NULL)->cluster_port, 6222);
    cr_expect_str_eq(settings->options->cluster_host, "127.0.0.1");
    cr_expect_eq(flags("--cluster=nats-route://:6222/", NULL)->cluster_port, 6222);
    cr_expect_str_eq(settings->options->cluster_host, "0.0.0.0");
}

Test(settings_cluster, flags_override_the_file)
{
    const struct options *o;

    write_file("n.conf", "cluster { listen: 1, name: a, routes: [x:1, y:1], no_advertise: "
                         "true\nauthorization { user: u, password: p } }");
    o = flags("-c", "n.conf", "--routes", "z:1", "--cluster_name=b", "--no_advertise=false", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(seeds(o), "[\"nats-route://z:1\"]");
    cr_expect_str_eq(o->cluster_name, "b");
    cr_expect_not(o->no_advertise);
    cr_expect_str_eq(o->cluster_user, "u");
    o = flags("-c", "n.conf", "--routes=", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->seeds.count, 0);
    o = flags("-c", "n.conf", "--cluster=nats://h:2", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->cluster_port, 2);
    cr_expect_str_eq(o->cluster_user, "u", "a URL without a user keeps that of the file");
    cr_expect_str_eq(o->cluster_password, "p");
}

Test(settings_cluster, cluster_flag_replaces_the_password_file)
{
    const struct options *o;

    write_file("password", "new\nold\n");
    write_file("n.conf", "cluster { authorization { user: u, password_file: password } }");
    o = flags("-c", "n.conf", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->cluster_password, "new\nold");
    o = flags("-c", "n.conf", "--cluster", "nats://v:p@h:1", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->cluster_password, "p");
}

Test(settings_cluster, empty_cluster_flag_leaves_the_cluster)
{
    const struct options *o;

    write_file("n.conf", "cluster { listen: 1, routes: [x:1] }");
    cr_expect(options_have_cluster(flags("-c", "n.conf", NULL)));
    cr_expect_not(options_have_cluster(flags("-c", "n.conf", "--cluster", "", NULL)));
    write_file("n.conf", "lookupd: [\"l:1\"]\ncluster { port: 1, routes: [a:1] }");
    o = flags("-c", "n.conf", "--cluster=", NULL);
    cr_assert_not_null(o);
    cr_expect_not(options_have_cluster(o));
    cr_expect_str_eq(lookupds(o), "[]", "a lookup daemon would introduce it to others");
}

Test(settings_cluster, routes_flag_needs_a_cluster_port)
{
    cr_expect_null(flags("--routes", "a:1", NULL));
    cr_expect_str_eq(err_text, "natter-node: --routes: this needs a port for other nodes; add "
                               "--cluster nats://0.0.0.0:6222\n");
    write_file("n.conf", "cluster { listen: 1 }");
    cr_expect_not_null(flags("-c", "n.conf", "--routes", "a:1", NULL));
}

Test(settings_cluster, invalid_flags_are_rejected)
{
    static const char *const cases[][2] = {
        {"--cluster=127.0.0.1", "--cluster: cluster.listen: the URL has no port"},
        {"--cluster=nats://u@h:1", "--cluster: cluster.listen: the URL has a user but no password"},
        {"--cluster_listen=tls://h:1",
         "--cluster_listen: cluster.listen: the URL must start with nats-route:// or nats://"},
        {"--routes=a:1,b", "--routes: cluster.routes: URL 2: the URL has no port"},
        {"--cluster_name=a b",
         "--cluster_name: cluster.name: the name must not contain spaces or control characters"},
        {"--queue_affinity=far", "--queue_affinity: queue_affinity: expected none, node or zone"},
        {"--connect_retries=x",
         "--connect_retries: cluster.connect_retries: expected an integer of at least -1"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char expected[256];

        snprintf(expected, sizeof expected, "natter-node: %s\n", cases[i][1]);
        cr_expect_null(flags(cases[i][0], NULL));
        cr_expect_str_eq(err_text, expected);
    }
}

/* --- secrets --- */

Test(settings_cluster, no_error_shows_a_password)
{
    static const char *const texts[] = {
        "cluster { authorization { password: " SECRET " } }",
        "cluster { authorization { user: u, password: [ " SECRET " ] } }",
        "cluster { routes: \"nats://u:" SECRET "@a:1\" }",
        "cluster { routes: [ \"nats://u:" SECRET "@a\" ] }",
        "cluster { routes: [ \"nats://u:" SECRET "/@a:1\" ] }",
        "cluster { routes: [ \"http://u:" SECRET "@a:1\" ] }",
        "cluster { listen: \"nats://u:" SECRET "@a:1\" }",
        "cluster { advertise: \"u:" SECRET "@a\" }",
        "client_advertise: \"nats://u:" SECRET "@a:1\"",
    };
    static const char *const arguments[] = {
        "--cluster=nats://u:" SECRET "@a",  "--cluster=nats://u:" SECRET,
        "--routes=nats://u:" SECRET "@a",   "--routes=nats://u:" SECRET ",x@a:1",
        "--routes=nats://u:" SECRET "@a:1", "nats://u:" SECRET "@a:1",
        "--routs=nats://u:" SECRET "@a:1",  "--pass=" SECRET,
    };

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        cr_expect_null(config(texts[i]), "%s", texts[i]);
        cr_expect_null(strstr(err_text, SECRET), "%s", err_text);
    }
    cr_expect_null(config("cluster { authorization { user: u, password: [77.5] } }"));
    cr_expect_null(strstr(err_text, "77"), "%s", err_text);
    for (size_t i = 0; i < sizeof arguments / sizeof arguments[0]; i++) {
        cr_expect_null(flags(arguments[i], NULL), "%s", arguments[i]);
        cr_expect_not(err_text[0] == '\0');
        cr_expect_null(strstr(err_text, SECRET), "%s", err_text);
    }
}

/* --- reload --- */

Test(settings_cluster, reload_applies_reloadable_options)
{
    const struct options *o;

    cr_assert_not_null(config("cluster { listen: 1, routes: [a:1] }"));
    o = reload("queue_affinity: node, client_advertise: c\ncluster { listen: 1, routes: [a:1, "
               "\"nats://u:" SECRET "@b:2\"]\nauthorization { user: u, password: " SECRET
               ", timeout: 3 }\nadvertise: d, no_advertise: true, connect_retries: 1, "
               "forget_after: \"1m\"\nmax_pending: 2mb, ping_interval: \"5s\", ping_max: 3 }");
    cr_assert_not_null(o, "%s", reload_text);
    cr_expect_str_eq(reload_text,
                     "cluster.routes: [\"nats-route://a:1\"] -> [\"nats-route://a:1\", "
                     "\"nats-route://u:***@b:2\"]\ncluster.authorization.user: \"\" -> "
                     "\"u\"\ncluster.authorization.password: \"\" -> "
                     "\"***\"\ncluster.authorization.timeout: 2s -> 3s\ncluster.advertise: \"\" -> "
                     "\"d\"\ncluster.no_advertise: false -> true\nclient_advertise: \"\" -> "
                     "\"c\"\ncluster.connect_retries: -1 -> 1\ncluster.forget_after: 10m -> "
                     "1m\ncluster.max_pending: 0 -> 2mb\ncluster.ping_interval: 3s -> "
                     "5s\ncluster.ping_max: 2 -> 3\nqueue_affinity: none -> node\n");
    cr_expect_str_eq(seeds(o), "[\"nats-route://a:1\", \"nats-route://u:***@b:2\"]");
    cr_expect_str_eq(o->seeds.items[1].password, SECRET);
    cr_expect_str_eq(o->cluster_password, SECRET);
    cr_expect_eq(o->cluster_auth_timeout_ns, 3000000000);
    cr_expect_str_eq(o->cluster_advertise, "d");
    cr_expect(o->no_advertise);
    cr_expect_str_eq(o->client_advertise, "c");
    cr_expect_eq(o->connect_retries, 1);
    cr_expect_eq(o->cluster_forget_after_ns, 60000000000);
    cr_expect_eq(o->cluster_max_pending, 2 << 20);
    cr_expect_eq(o->cluster_ping_interval_ns, 5000000000);
    cr_expect_eq(o->cluster_ping_max, 3);
    cr_expect_eq(o->queue_affinity, AFFINITY_NODE);
}

Test(settings_cluster, reload_keeps_cluster_name_address_and_zone)
{
    const struct options *o;

    cr_assert_not_null(config("cluster { listen: \"a:1\", name: x }"));
    o = reload("zone: z\ncluster { listen: \"b:2\", name: y }");
    cr_assert_not_null(o, "%s", reload_text);
    cr_expect_str_eq(
        reload_text,
        "cluster.host: \"a\" -> \"b\" (restart)\ncluster.port: 1 -> 2 (restart)\ncluster.name: "
        "\"x\" -> \"y\" (restart)\nzone: \"\" -> \"z\" (restart)\n");
    cr_expect_str_eq(o->cluster_host, "a");
    cr_expect_eq(o->cluster_port, 1);
    cr_expect_str_eq(o->cluster_name, "x");
    cr_expect_str_empty(o->zone);
}

Test(settings_cluster, reload_reports_a_changed_password_without_showing_it)
{
    const struct options *o;

    cr_assert_not_null(
        config("cluster { routes: [\"u:a@h:1\"], authorization { user: u, password: a } }"));
    o = reload("cluster { routes: [\"u:b@h:1\"], authorization { user: u, password: b } }");
    cr_assert_not_null(o, "%s", reload_text);
    cr_expect_str_eq(
        reload_text,
        "cluster.routes: [\"nats-route://u:***@h:1\"] -> "
        "[\"nats-route://u:***@h:1\"]\ncluster.authorization.password: \"***\" -> \"***\"\n");
    cr_expect_str_eq(o->seeds.items[0].password, "b");
    cr_expect_not_null(reload(NULL));
    cr_expect_str_empty(reload_text);
}

Test(settings_cluster, reload_keeps_routes_from_the_command_line)
{
    write_file("n.conf", "cluster { listen: 1, routes: [a:1] }");
    cr_assert_not_null(flags("-c", "n.conf", "--routes=b:1", NULL));
    cr_expect_str_eq(seeds(reload("cluster { listen: 1, routes: [c:1], ping_max: 3 }")),
                     "[\"nats-route://b:1\"]");
    cr_expect_str_eq(reload_text, "cluster.ping_max: 2 -> 3\n");
}
