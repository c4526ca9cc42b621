/* Every JSON field in the monitoring endpoints of nats-server must be on those of natter-node, with the same type.
 *
 * Both run in one cluster with the same configuration and clients. If a newer nats-server adds a field, this test
 * prints it. Add it to natter's page, or to <omitted>. */
#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"
#include "tests/unit/support/tls_keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { NATTER, REFERENCE, SERVERS, TEXT_BYTES = 2048, PATH_BYTES = 256 };

/* nats-server adds imports to every account, so every account has some here. */
static const char config[] =
    "http: \"127.0.0.1:%u\"\n"
    "websocket { listen: \"127.0.0.1:%u\", no_tls: true }\n"
    "leafnodes { listen: \"127.0.0.1:%u\", authorization { user: site, password: pw, account: SHOP "
    "}\n"
    " remotes = [ { url: \"nats-leaf://127.0.0.1:1\", account: WEB, deny_exports: \"a\" } ] }\n"
    "accounts {\n"
    " ALL { users = [ { user: any, password: any } ] }\n"
    " SHOP { users = [ { user: ali, password: ali } ]\n"
    "  mappings = { old: new }\n"
    "  exports = [ { stream: \"st.>\" }, { service: \"stock.*\" } ]\n"
    "  imports = [ { service: { account: SYS, subject: clock } } ] }\n"
    " WEB { users = [ { user: eve, password: eve } ]\n"
    "  imports = [ { stream: { account: SHOP, subject: \"st.>\" }, prefix: shop }\n"
    "              { service: { account: SHOP, subject: \"stock.*\" }, to: \"ask.$1\" } ] }\n"
    " SYS { users = [ { user: sys, password: sys } ]\n"
    "  exports = [ { service: clock } ]\n"
    "  imports = [ { service: { account: SHOP, subject: \"stock.*\" } } ] }\n"
    "}\n"
    "system_account: SYS\n"
    "no_auth_user: any\n";

static const char *const pages[] = {
    "/varz",
    "/connz",
    "/connz?subs=1",
    "/connz?subs=detail&auth=1",
    "/connz?state=closed&auth=1",
    "/routez?subs=1",
    "/routez?subs=detail",
    "/subsz",
    "/subsz?subs=1",
    "/accountz",
    "/accountz?acc=SHOP",
    "/accountz?acc=WEB",
    "/accountz?acc=SYS",
    "/accstatz",
    "/accstatz?unused=1",
    "/leafz?subs=1",
    "/gatewayz",
    "/jsz",
    "/healthz",
};

/* Fields that natter omits on purpose, with everything inside. docs/reference/differences.md lists them. */
static const char *const omitted[] = {
    "/connz connections.name", /* of the leaf node, which natter lists only on /leafz */
    "/connz connections.tls_peer_certs",
    "/varz config_digest",
    "/varz disk_io_wait_stats", /* for JetStream */
    "/varz feature_flags",
    "/varz leaf.tls_timeout", /* leaf nodes have no TLS */
    "/routez routes.subscriptions_list_detail.msgs",
    "/subsz num_matches",
    "/accountz account_detail.sublist_stats.num_matches",
};

static uint16_t http_ports[SERVERS];
static uint16_t leaf_ports[SERVERS];
static struct wire leafs[SERVERS];

TestSuite(monitoring, .fini = mixed_fini, .timeout = 300);

/* --- requests -------------------------------------------------------------------------------------- */

/* The whole response. The caller frees it. HTTP/1.0 prevents chunked responses. */
static char *request_page(size_t server, const char *url)
{
    int64_t end = now_ms() + MIXED_TIMEOUT_MS;
    char request[TEXT_BYTES];
    struct wire wire;
    char *answer;

    snprintf(request, sizeof request, "GET %s HTTP/1.0\r\nHost: a\r\n\r\n", url);
    cr_assert(wire_open(&wire, http_ports[server], 0));
    wire_send_text(&wire, request);
    while (wire_more(&wire, end) == WIRE_OPEN)
        continue;
    answer = strndup(wire.data, wire.len);
    wire_close(&wire);
    return answer;
}

/* The page's JSON. The caller releases it. */
static json_t *request_json(size_t server, const char *url)
{
    char *answer = request_page(server, url);
    const char *body = strstr(answer, "\r\n\r\n");
    json_t *page = body == NULL ? NULL : json_loads(body, 0, NULL);

    cr_assert_not_null(page, "%s of server %zu is no JSON: %s", url, server, answer);
    free(answer);
    return page;
}

/* --- comparing --------------------------------------------------------------------------------- */

static bool is_omitted(const char *path)
{
    for (size_t i = 0; i < sizeof omitted / sizeof omitted[0]; i++) {
        size_t len = strlen(omitted[i]);

        if (strncmp(path, omitted[i], len) == 0 && (path[len] == '\0' || path[len] == '.'))
            return true;
    }
    return false;
}

/* Merges all objects in <list>, because fields with the value zero may be missing in some. The caller releases the
 * result. */
static json_t *merge(const json_t *list)
{
    json_t *all = json_object();
    const json_t *item;
    size_t i;

    json_array_foreach(list, i, item)
    {
        if (json_is_object(item))
            json_object_update_recursive(all, (json_t *)item);
    }
    return all;
}

static bool same_type(const json_t *a, const json_t *b)
{
    return json_typeof(a) == json_typeof(b) || (json_is_number(a) && json_is_number(b)) ||
           (json_is_boolean(a) && json_is_boolean(b));
}

/* Counts fields of <reference> that are missing in <natter> or have another type. Prints them if <prints>. */
static int compare(const char *path, const json_t *reference, const json_t *natter, bool prints)
{
    const char *name;
    json_t *member;
    int count = 0;

    if (json_is_array(reference)) {
        json_t *all[] = {merge(reference), merge(natter)};

        count = compare(path, all[0], all[1], prints);
        json_decref(all[0]);
        json_decref(all[1]);
        return count;
    }
    json_object_foreach((json_t *)reference, name, member)
    {
        json_t *ours = json_object_get(natter, name);
        char at[PATH_BYTES];

        snprintf(at, sizeof at, "%s%s%s", path, strchr(path, ' ') == NULL ? " " : ".", name);
        if (is_omitted(at))
            continue;
        if (ours != NULL && (same_type(member, ours) || json_is_null(member))) {
            count += compare(at, member, ours, prints);
            continue;
        }
        count++;
        if (prints)
            fprintf(stderr, "%s: %s\n", at, ours == NULL ? "missing" : "another type");
    }
    return count;
}

/* Retries until <end>: some fields, such as the round-trip time, appear later. */
static bool has_all_members(const char *url, int64_t end)
{
    char path[PATH_BYTES];

    snprintf(path, sizeof path, "%.*s", (int)strcspn(url, "?"), url);
    for (;; sleep_ms(50)) {
        json_t *reference = request_json(REFERENCE, url);
        json_t *natter = request_json(NATTER, url);
        bool is_late = now_ms() > end;
        int count = compare(path, reference, natter, is_late);

        json_decref(reference);
        json_decref(natter);
        if (count == 0 || is_late)
            return count == 0;
    }
}

/* --- tests ------------------------------------------------------------------------------------- */

/* Connects a client of each account that publishes and subscribes, and one that disconnects again. */
static void connect_clients(size_t server)
{
    static const char *const users[] = {"ali", "eve", "sys"};

    for (size_t i = 0; i < sizeof users / sizeof users[0]; i++) {
        natsConnection *nc = mixed_client_as(server, users[i]);

        mixed_subscribe(nc, "st.x");
        mixed_subscribe_queue(nc, "st.*", "q");
        OK(natsConnection_PublishString(nc, "st.x", "hello"));
        OK(natsConnection_Flush(nc));
    }
    mixed_disconnect(mixed_client_as(server, "ali"));
}

static void connect_leaf_node(size_t server)
{
    cr_assert(wire_open(&leafs[server], leaf_ports[server], 0));
    wire_send_text(&leafs[server], "CONNECT "
                                   "{\"name\":\"edge\",\"cluster\":\"edge\",\"headers\":true,"
                                   "\"user\":\"site\",\"pass\":\"pw\"}\r\nLS+ a\r\n");
}

static void start_cluster(void)
{
    static char texts[SERVERS][TEXT_BYTES];
    struct cluster_place places[SERVERS];

    cr_assert_eq(setenv("NATTER_CLUSTER_KEYS", key_folder(), 1), 0); /* routes use TLS too */
    mixed_kinds("natter nats", places);
    for (size_t i = 0; i < SERVERS; i++) {
        http_ports[i] = node_free_port();
        leaf_ports[i] = node_free_port();
        snprintf(texts[i], sizeof texts[i], config, http_ports[i], node_free_port(), leaf_ports[i]);
        places[i].lines = texts[i];
    }
    mixed_begin(places, SERVERS);
    for (size_t i = 0; i < SERVERS; i++) {
        connect_clients(i);
        connect_leaf_node(i);
    }
}

static void stop_cluster(void)
{
    for (size_t i = 0; i < SERVERS; i++)
        wire_close(&leafs[i]);
    mixed_end();
}

Test(monitoring, endpoints_have_all_fields_of_nats_server)
{
    int64_t end;

    start_cluster();
    end = now_ms() + MIXED_TIMEOUT_MS;
    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++)
        cr_expect(has_all_members(pages[i], end), "%s", pages[i]);
    stop_cluster();
}

/* A client with TLS and a certificate. */
static natsConnection *connect_with_tls(const struct node *node)
{
    natsOptions *options;
    natsConnection *nc;

    OK(natsOptions_Create(&options));
    OK(natsOptions_SetURL(options, node_url(node)));
    OK(natsOptions_SetSecure(options, true));
    OK(natsOptions_LoadCATrustedCertificates(options, key_file("ca.pem")));
    OK(natsOptions_SetExpectedHostname(options, "localhost"));
    OK(natsOptions_LoadCertificatesChain(options, key_file("client.pem"), key_file("client.key")));
    OK(natsConnection_Connect(&nc, options));
    natsOptions_Destroy(options);
    return nc;
}

/* libnats 3.4 frees memory at exit that OpenSSL frees again, so skip exit handlers. */
static void end_at_once(int status, void *arg)
{
    (void)arg;
    fflush(NULL);
    _exit(status);
}

Test(monitoring, endpoints_have_all_tls_fields_of_nats_server)
{
    struct cluster_place places[SERVERS];
    struct node *nodes[SERVERS];
    natsConnection *clients[SERVERS];

    on_exit(end_at_once, NULL);
    mixed_kinds("natter nats", places);
    for (size_t i = 0; i < SERVERS; i++) {
        char text[TEXT_BYTES];

        http_ports[i] = node_free_port();
        snprintf(text, sizeof text,
                 "http: \"127.0.0.1:%u\"\n"
                 "tls { cert_file: \"%s\", key_file: \"%s\", ca_file: \"%s\", verify: true }\n",
                 http_ports[i], key_file("server.pem"), key_file("server.key"), key_file("ca.pem"));
        nodes[i] =
            node_start_with(&(struct node_options){.program = places[i].program, .config = text});
        clients[i] = connect_with_tls(nodes[i]);
    }
    cr_expect(has_all_members("/varz", now_ms() + MIXED_TIMEOUT_MS));
    cr_expect(has_all_members("/connz?auth=1", now_ms() + MIXED_TIMEOUT_MS));
    for (size_t i = 0; i < SERVERS; i++) {
        natsConnection_Destroy(clients[i]);
        cr_expect(node_stop(nodes[i]));
    }
}
