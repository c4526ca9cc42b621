/* The monitoring endpoints that list clients, subscriptions and accounts. */
#include "node/broker/client/waiting.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/monitor/get_endpoint.h"

static void begin(void)
{
    facts = (struct monitor_facts){0};
    fixture_open(2);
    fixture.options.max_closed_clients = 3;
}

static void end(void)
{
    free_pages();
    fixture_close();
}

TestSuite(lists, .init = begin, .fini = end);

static struct client *join_named(unsigned shard, const char *name)
{
    char connect[128];

    snprintf(connect, sizeof connect, "{\"verbose\":false,\"name\":\"%s\",\"lang\":\"c\"}", name);
    return join_saying(shard, connect);
}

/* The names of the connections on a page, one after another. */
static void expect_names(const char *url, const char *names)
{
    const json_t *connections = json_object_get(get_json(url), "connections");
    char all[256] = "";

    for (size_t i = 0; i < json_array_size(connections); i++) {
        const json_t *name = json_object_get(json_array_get(connections, i), "name");

        strncat(all, json_string_value(name), sizeof all - strlen(all) - 1);
    }
    cr_expect_str_eq(all, names, "%s: %s", url, all);
}

/* --- /connz ------------------------------------------------------------------------------------ */

Test(lists, connz_shows_a_client_and_its_subscriptions)
{
    const json_t *client;
    const json_t *sub;

    say(join_named(1, "a"), "SUB foo.* q 7\r\nUNSUB 7 9\r\nPUB foo.x 2\r\nhi\r\n");
    pass(3);
    client = item(get_json("/connz?subs=detail&auth=true"), "connections", 0, 1);
    expect_text(client, "kind", "Client");
    expect_text(client, "name", "a");
    expect_text(client, "lang", "c");
    expect_text(client, "uptime", "3s");
    expect_text(client, "idle", "3s");
    expect_number(client, "in_msgs", 1);
    expect_number(client, "in_bytes", 2);
    expect_number(client, "out_msgs", 1);
    expect_number(client, "subscriptions", 1);
    expect_missing(client, "stop");
    expect_missing(client, "tls_version");
    expect_missing(client, "account"); /* as nats-server leaves out "$G" */
    sub = item(client, "subscriptions_list_detail", 0, 1);
    expect_text(sub, "subject", "foo.*");
    expect_text(sub, "qgroup", "q");
    expect_text(sub, "sid", "7");
    expect_number(sub, "msgs", 1);
    expect_number(sub, "max", 9);
}

/* mbedTLS has other names. */
Test(lists, connz_names_versions_and_suites_of_tls_as_nats_server_does)
{
    struct client *client = join_named(0, "a");
    const json_t *shown;

    client->peer.tls_version = "TLSv1.2";
    client->peer.tls_suite = "TLS-ECDHE-RSA-WITH-AES-256-GCM-SHA384";
    shown = item(get_json("/connz"), "connections", 0, 1);
    expect_text(shown, "tls_version", "1.2");
    expect_text(shown, "tls_cipher_suite", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384");

    client->peer.tls_version = "TLSv1.3";
    client->peer.tls_suite = "TLS1-3-AES-256-GCM-SHA384";
    shown = item(get_json("/connz"), "connections", 0, 1);
    expect_text(shown, "tls_version", "1.3");
    expect_text(shown, "tls_cipher_suite", "TLS_AES_256_GCM_SHA384");
}

static void expect_idle(const char *idle)
{
    expect_text(item(get_json("/connz?sort=start"), "connections", 0, 2), "idle", idle);
}

/* "nats server cluster balance --idle" closes connections without activity. */
Test(lists, messages_and_changes_of_subscriptions_are_activity)
{
    struct client *a = join_named(0, "a");
    struct client *b = join_named(1, "b");

    pass(3);
    say(a, "PING\r\nPONG\r\n");
    expect_idle("3s");
    say(a, "SUB x 1\r\n");
    expect_idle("0s");
    pass(3);
    say(b, "PUB x 0\r\n\r\n");
    expect_idle("0s");
    pass(3);
    say(a, "PUB y 0\r\n\r\n");
    expect_idle("0s");
    pass(3);
    say(a, "UNSUB 1\r\n");
    expect_idle("0s");
    pass(3);
    expect_idle("3s");
    expect_names("/connz?sort=last", "ab");
    say(b, "PUB y 0\r\n\r\n");
    expect_names("/connz?sort=last", "ba");
}

Test(lists, connz_sorts_by_all_data_that_waits)
{
    struct waiting waiting = {.bytes = 1000};
    struct client *b;

    join_named(0, "a");
    b = join_named(1, "b");
    b->waiting = &waiting;
    expect_names("/connz?sort=pending", "ba");
    b->waiting = NULL;
}

Test(lists, connz_sorts_clients_of_all_shards)
{
    struct client *a = join_named(0, "a");
    struct client *b = join_named(1, "b");

    pass(1);
    join_named(0, "c");
    say(a, "SUB x 1\r\n");
    say(b, "SUB y 1\r\nSUB y 2\r\nPUB x 1\r\n1\r\nPUB x 1\r\n1\r\n");
    expect_names("/connz", "abc");
    expect_names("/connz?sort=subs", "bac");
    expect_names("/connz?sort=msgs_to", "abc");
    expect_names("/connz?sort=msgs_from", "bac");
    expect_names("/connz?sort=bytes_from", "bac");
    expect_names("/connz?sort=uptime", "cab");
    expect_names("/connz?sort=start", "abc");
}

Test(lists, connz_applies_offset_and_limit)
{
    const json_t *page;

    join_named(0, "a");
    join_named(1, "b");
    join_named(0, "c");
    expect_names("/connz?limit=2", "ab");
    expect_names("/connz?offset=1&limit=1", "b");
    expect_names("/connz?offset=-1&limit=0", "abc");
    page = get_json("/connz?offset=2&limit=9223372036854775806");
    expect_number(page, "num_connections", 1);
    expect_number(page, "total", 3);
    expect_number(page, "offset", 2);
    expect_number(page, "limit", 1024);
    page = get_json("/connz?offset=3");
    item(page, "connections", 0, 0);
    expect_number(page, "limit", 1024);
}

Test(lists, connz_shows_closed_clients_with_the_reason)
{
    struct client *a = join_named(0, "a");
    struct client *b = join_named(1, "b");
    const json_t *page;

    join_named(0, "c");
    pass(2);
    leave(a);
    pass(1);
    say(b, "NONSENSE\r\n");
    leave(b);
    expect_names("/connz", "c");
    expect_names("/connz?state=closed", "ab");
    expect_names("/connz?state=ANY", "abc");
    expect_names("/connz?state=closed&sort=stop", "ba");
    expect_names("/connz?state=closed&sort=reason", "ab"); /* Client Closed, Parse Error */
    page = get_json("/connz?state=closed&sort=stop");
    expect_text(item(page, "connections", 0, 2), "reason", "Parse Error");
    expect_text(item(page, "connections", 1, 2), "uptime", "2s");
    expect_text(item(page, "connections", 1, 2), "idle", "3s");
}

Test(lists, connz_finds_the_clients_that_were_disconnected_lately)
{
    struct client *a = join_named(0, "a");
    struct client *b = join_named(1, "b");

    peer_close(&a->peer, STATUS_SLOW_PENDING);
    leave(a);
    pass(3);
    peer_close(&b->peer, STATUS_SLOW_DEADLINE);
    leave(b);
    leave(join_named(0, "c"));
    expect_names("/connz?state=closed&cut_off=1000000000000", "ab");
    expect_names("/connz?state=closed&cut_off=2", "b");
}

Test(lists, kicked_clients_were_disconnected_but_moved_ones_were_not)
{
    struct client *a = join_named(0, "a");
    struct client *b = join_named(0, "b");

    peer_close(&a->peer, STATUS_KICKED);
    leave(a);
    client_move_away(b);
    leave(b);
    expect_names("/connz?state=closed&cut_off=60", "a");
    cr_expect_eq(fixture.broker.port_counts[PORT_NATS][PORT_CUT_OFFS], 0, "no reason for an alert");
}

Test(lists, max_closed_clients_limits_the_closed_clients)
{
    for (const char *name = "abcde"; *name != '\0'; name++)
        leave(join_named(0, (const char[]){*name, '\0'}));
    expect_names("/connz?state=closed", "cde");
    fixture.options.max_closed_clients = 0;
    leave(join_named(0, "f"));
    expect_names("/connz?state=closed", "");
}

Test(lists, connz_filters_by_cid_account_and_user)
{
    char url[64];

    join_named(0, "a");
    snprintf(url, sizeof url, "/connz?cid=%llu", (unsigned long long)join_named(1, "b")->peer.cid);
    expect_names(url, "b");
    expect_names("/connz?cid=77", "");
    expect_names("/connz?acc=$G", "ab");
    expect_names("/connz?acc=OTHER", "");
    expect_names("/connz?user=joe", "");
    expect_names("/connz?search=B", "b");
    expect_names("/connz?search=zz", "");
}

Test(lists, invalid_parameters_get_the_errors_of_nats_server)
{
    expect_error("/connz?sort=foo", 400, "invalid sorting option: foo");
    expect_error("/connz?sort=stop", 400, "sort by stop only valid on closed connections");
    expect_error("/connz?state=foo", 400, "Error decoding state for foo");
    expect_error("/connz?offset=1x", 400,
                 "Error decoding int for 'offset': strconv.Atoi: parsing \"1x\": invalid syntax");
    expect_error(
        "/connz?auth=foo", 400,
        "Error decoding boolean for 'auth': strconv.ParseBool: parsing \"foo\": invalid syntax");
    expect_error("/subsz?test=a.*", 400,
                 "invalid test subject, must be valid publish subject: a.*");
    expect_error("/accountz?acc=K", 400, "Account K does not exist");
    expect_error("/connz?state=%zz", 400,
                 "Error decoding 'state': the value is too long or badly escaped");
}

/* --- /subsz ------------------------------------------------------------------------------------ */

Test(lists, subsz_counts_and_lists_subscriptions)
{
    const json_t *page;

    say(join(0), "SUB a.b 1\r\nSUB a.* 2\r\n");
    say(join(1), "SUB a.> 1\r\nSUB c 2\r\n");
    page = get_json("/subsz");
    expect_number(page, "num_subscriptions", 4);
    expect_number(page, "num_inserts", 4);
    expect_number(page, "num_removes", 0);
    expect_number(page, "limit", 1024);
    expect_missing(page, "subscriptions_list");
    page = get_json("/subscriptionsz?subs=1&offset=1&limit=2");
    item(page, "subscriptions_list", 0, 2);
    expect_number(page, "total", 4);
    page = get_json("/subsz?test=a.c");
    expect_number(page, "total", 2);
    expect_text(item(page, "subscriptions_list", 0, 2), "subject", "a.*");
    expect_text(item(page, "subscriptions_list", 1, 2), "account", "$G");
    page = get_json("/subsz?test=a.b&limit=1");
    item(page, "subscriptions_list", 0, 1);
    expect_number(page, "total", 3);
    expect_number(get_json("/subsz?subs=1&acc=K"), "total", 0);
}

/* --- accounts ---------------------------------------------------------------------------------- */

Test(lists, accountz_lists_accounts_and_shows_one)
{
    const json_t *detail;

    say(join(0), "SUB a 1\r\n");
    item(get_json("/accountz"), "accounts", 0, 2);
    detail = json_object_get(get_json("/accountz?acc=$G"), "account_detail");
    expect_text(detail, "account_name", "$G");
    expect_number(detail, "client_connections", 1);
    expect_number(detail, "subscriptions", 1);
    expect_missing(detail, "is_system");
    detail = json_object_get(get_json("/accountz?acc=$SYS"), "account_detail");
    cr_expect(json_is_true(json_object_get(detail, "is_system")));
}

Test(lists, accountz_shows_exports_imports_and_mappings)
{
    const json_t *detail;
    const json_t *part;

    configure("accounts {"
              " SHOP { exports: [ { stream: \"st.>\", accounts: [WEB] },"
              "                   { service: \"stock.*\", response: stream } ],"
              "        mappings { old: new, a: [ { dest: b, weight: 90% } ] } },"
              " WEB { imports: [ { stream: { account: SHOP, subject: \"st.>\" }, prefix: shop },"
              "                  { service: { account: SHOP, subject: \"stock.*\" }, to: \"q.*\" } "
              "] } }");
    detail = json_object_get(get_json("/accountz?acc=SHOP"), "account_detail");
    part = item(detail, "exports", 0, 2);
    expect_text(part, "subject", "st.>");
    expect_text(part, "type", "stream");
    cr_expect_str_eq(json_string_value(item(part, "approved_accounts", 0, 1)), "WEB");
    expect_text(item(detail, "exports", 1, 2), "response_type", "Stream");
    part = json_object_get(detail, "mappings");
    expect_text(item(part, "old", 0, 1), "subject", "new");
    expect_number(item(part, "old", 0, 1), "weight", 100);
    expect_text(item(part, "a", 0, 1), "subject", "b");
    expect_number(item(part, "a", 0, 1), "weight", 90);
    expect_missing(detail, "imports");
    detail = json_object_get(get_json("/accountz?acc=WEB"), "account_detail");
    part = item(detail, "imports", 0, 2);
    expect_text(part, "account", "SHOP");
    expect_text(part, "subject", "st.>");
    expect_text(part, "local_subject", "shop.st.>");
    part = item(detail, "imports", 1, 2);
    expect_text(part, "subject", "stock.*");
    expect_text(part, "to", "q.*");
    expect_missing(detail, "exports");
    configure("accounts: [A, B]");
    expect_missing(json_object_get(get_json("/accountz?acc=A"), "account_detail"), "exports");
}

Test(lists, accstatz_includes_the_traffic_of_closed_clients)
{
    struct client *gone = join(0);
    const json_t *account;

    say(join(1), "SUB a 1\r\n");
    say(gone, "PUB a 2\r\nhi\r\n");
    leave(gone);
    say(join(0), "PUB a 3\r\nabc\r\n");
    account = item(get_json("/accstatz"), "account_statz", 0, 1);
    expect_text(account, "acc", "$G");
    expect_number(account, "conns", 2);
    expect_number(account, "num_subscriptions", 1);
    expect_number(json_object_get(account, "received"), "msgs", 2);
    expect_number(json_object_get(account, "received"), "bytes", 5);
    expect_number(json_object_get(account, "sent"), "msgs", 2);
    item(get_json("/accstatz?unused=1"), "account_statz", 0, 2);
}
