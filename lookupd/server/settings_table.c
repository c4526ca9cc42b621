#include "lookupd/server/settings_table.h"

#include "lib/base/ip_network.h"
#include "lib/nats/version.h"
#include "lib/net/address.h"
#include "lib/process/health_check.h"
#include "lib/settings/checks.h"
#include "lib/settings/ports.h"
#include "lib/settings/shared_options.h"
#include "lookupd/discovery/dns/dns.h"
#include "lookupd/registry/catalog/zones.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/registry.h"
#include "lookupd/server/options.h"

enum section {
    SECTION_SERVER,
    SECTION_NODES,
    SECTION_CLIENTS,
    SECTION_HTTP,
    SECTION_DNS,
    SECTION_TLS,
    SECTION_LOG,
    SECTION_COUNT
};

static const char *const sections[SECTION_COUNT] = {
    [SECTION_SERVER] = "Server", [SECTION_NODES] = "Nodes", [SECTION_CLIENTS] = "Clients",
    [SECTION_HTTP] = "HTTP API", [SECTION_DNS] = "DNS",     [SECTION_TLS] = "TLS for the HTTP API",
    [SECTION_LOG] = "Logging",
};

/* Each row is a struct option (lib/settings/program.h). Its first columns have no designators:
 *
 *     {name in the file, aliases, flags, the flag's argument in --help, section, type, FIELD(in struct options), ...}
 *
 * Aliases and flags are separated by spaces: "p port" means -p and --port. An option without <is_reloadable> needs a
 * restart. Macros such as TLS_OPTIONS() add several rows (lib/settings/shared_options.h).
 *
 * After it has read the values, lib/settings calls imply(), check() and derive() below, in this order. They report
 * an error with reading_report(reading, true, ...), and a warning with false. */
static const struct option options_table[] = {
    /* server */
    {"listen", NULL, NULL, NULL, SECTION_SERVER, OPTION_LISTEN, 0,
     .default_label = "port 4160 of host",
     .help = "Host and port for nodes: \"0.0.0.0:4160\", \"[::1]:4160\", \":4160\" or 4160. Sets "
             "host and port"},
    {"host", "net", "a addr net", "<host>", SECTION_SERVER, OPTION_TEXT, FIELD(host),
     .default_text = "0.0.0.0", .default_label = "0.0.0.0; 127.0.0.1 without a login",
     .help = "Listen for nodes on this address or host name. It is also the default of [the other "
             "ports](../guides/security.md#listening-addresses)"},
    {"port", NULL, "p port", "<port>", SECTION_SERVER, OPTION_INTEGER, FIELD(port),
     .default_number = 4160, .min = -1, .max = 65535, .zero_is_default = true,
     .help = "Listen for nodes on this port; -1 picks a free one"},
    {"server_name", "name", "n name server_name", "<name>", SECTION_SERVER, OPTION_TEXT,
     FIELD(server_name), .default_label = "the server ID",
     .help = "Name of this lookup daemon. Up to 255 bytes without spaces"},
    FILE_OPTIONS(SECTION_SERVER),
    {"drain_timeout", NULL, "drain_timeout", "<duration>", SECTION_SERVER, OPTION_DURATION,
     FIELD(drain_timeout_ns), .min = 0, .max = DURATION_MAX, .seconds = SECONDS_WARNED,
     .is_reloadable = true, .default_label = "stop immediately",
     .help = "After SIGTERM, keep serving for this long while /readyz fails, so that load "
             "balancers can choose another daemon. A second SIGTERM stops the daemon immediately"},

    /* nodes */
    {"cluster.name", NULL, "cluster_name", "<name>", SECTION_NODES, OPTION_TEXT,
     FIELD(cluster_name), .default_label = "any cluster",
     .help = "Accept only nodes of this cluster. Up to 255 bytes without spaces. Nodes without a "
             "configured cluster name adopt it. Without this option any cluster can register, and "
             "each only sees its own nodes"},
    {"cluster.authorization.user", "username", NULL, NULL, SECTION_NODES, OPTION_TEXT,
     FIELD(cluster_user), .default_label = "none", .is_never_empty = true, .is_reloadable = true,
     .help = "Require nodes to authenticate as this user"},
    {"cluster.authorization.password", "pass", NULL, NULL, SECTION_NODES, OPTION_TEXT,
     FIELD(cluster_password), .is_secret = true, .default_label = "none", .is_never_empty = true,
     .is_reloadable = true, .help = "Password that nodes must present"},
    {"cluster.authorization.password_file", NULL, NULL, NULL, SECTION_NODES, OPTION_TEXT,
     FIELD(cluster_password_file), .passwords_for = "password", .is_secret = true,
     .default_label = "none", .is_reloadable = true,
     .help = "File with up to 8 passwords, one per line. Nodes may authenticate with any of them, "
             "so you can [rotate the password](../guides/security.md#the-cluster-password) without "
             "downtime"},
    {"cluster.authorization.timeout", NULL, NULL, NULL, SECTION_NODES, OPTION_DURATION,
     FIELD(auth_timeout_ns), .default_number = 2 * SECONDS, .min = MILLISECONDS, .max = DAYS,
     .zero_is_default = true, .seconds = SECONDS_ACCEPTED, .is_reloadable = true,
     .help = "Authentication timeout for nodes. A number means seconds"},
    TLS_OPTIONS("cluster.tls.", SECTION_NODES, cluster_tls, TLS_NO_FLAG),
    {"cluster.allow_non_tls", NULL, NULL, NULL, SECTION_NODES, OPTION_BOOL,
     FIELD(cluster_allow_non_tls),
     .help = "Accept plaintext connections from nodes even though cluster.tls is set. These nodes "
             "must present the password. Set it only while you [enable or disable "
             "TLS](cluster.md#switch-tls-on-or-off)"},
    {"system_account", "system", NULL, NULL, SECTION_NODES, OPTION_TEXT, FIELD(system_account),
     .default_text = "$SYS",
     .help = "The system account of the nats-servers that register; in operator mode its public "
             "key. natter nodes report their own"},
    {"trust_account_names", NULL, NULL, NULL, SECTION_NODES, OPTION_BOOL,
     FIELD(trust_account_names), .is_reloadable = true,
     .help = "In [operator mode](operator-mode.md#names-and-keys): the API and DNS also "
             "accept the "
             "name of an account in place of its key. Set it only if tenants cannot choose these "
             "names"},
    {"zones", NULL, NULL, NULL, SECTION_NODES, OPTION_TREE, FIELD(zones), .default_label = "none",
     .is_reloadable = true,
     .help = "Zones by network, such as { \"10.1.0.0/16\": \"eu-a\" }. Clients, and nodes without "
             "a zone of their own, belong to the zone of the smallest network that contains their "
             "address"},
    {"max_nodes", NULL, NULL, NULL, SECTION_NODES, OPTION_INTEGER, FIELD(max_nodes),
     .default_number = 4096, .min = 1, .max = 1000000, .zero_is_default = true,
     .is_reloadable = true,
     .help = "Maximum number of registered nodes. Further nodes are rejected"},
    {"max_subjects", NULL, NULL, NULL, SECTION_NODES, OPTION_INTEGER, FIELD(max_subjects),
     .default_number = 1000000, .min = 1, .max = INT32_MAX, .zero_is_default = true,
     .is_reloadable = true,
     .help = "Maximum number of subjects per node, counted once for each queue group. Further "
             "subjects are ignored and counted, but small accounts may exceed the limit by 10%"},
    {"max_memory", NULL, "max_memory", "<size>", SECTION_NODES, OPTION_SIZE,
     FIELD(max_memory_bytes), .min = 0, .max = INT64_MAX,
     .default_label = "3/4 of the cgroup's limit, if there is one", .is_reloadable = true,
     .help = "Memory limit of the daemon, such as 1gb. Subjects may use up to a third of it. "
             "Further subjects are ignored until there is room, which makes subject lookups "
             "incomplete. 0 means the default"},
    SERVER_PING_OPTIONS("", SECTION_NODES, ping_interval_ns, ping_max),
    {"tombstone_for", NULL, NULL, NULL, SECTION_NODES, OPTION_DURATION, FIELD(tombstone_for_ns),
     .default_number = MINUTES, .min = SECONDS, .max = DURATION_MAX, .zero_is_default = true,
     .seconds = SECONDS_WARNED, .is_reloadable = true,
     .help = "How long to show nodes that shut down gracefully, and to hide nodes after 'natter "
             "tombstone'. Lost nodes are shown for a day"},

    /* clients of the nodes */
    {"client_advertise", NULL, "client_advertise", "<host:port>", SECTION_CLIENTS, OPTION_ADDRESS,
     FIELD(client_advertise), .default_label = "the addresses of nodes",
     .help = "Nodes advertise this address to their clients instead of their own addresses. Use a "
             "load balancer, Kubernetes Service or DNS name that leads to the nodes. The default "
             "port is 4222"},
    {"websocket.advertise", NULL, NULL, NULL, SECTION_CLIENTS, OPTION_ADDRESS,
     FIELD(websocket_advertise), .default_label = "the addresses of nodes",
     .help = "Like client_advertise, for WebSocket clients. The port is required"},

    /* HTTP API */
    {"http.listen", NULL, "http", "<host:port>", SECTION_HTTP, OPTION_LISTEN, 0,
     .default_label = "port 4161 of host",
     .help = "Host and port of the HTTP API. The flag also takes \"\" to disable it"},
    {"http.host", "net", NULL, NULL, SECTION_HTTP, OPTION_TEXT, FIELD(http_host),
     .default_text = "0.0.0.0", .default_label = "the value of host; 127.0.0.1 without a login",
     .help = "Serve the HTTP API on this address or host name"},
    {"http.port", NULL, "m http_port", "<port>", SECTION_HTTP, OPTION_INTEGER, FIELD(http_port),
     .default_number = 4161, .min = -1, .max = 65535,
     .help = "Serve the HTTP API on this port; -1 picks a free one, 0 disables it"},
    {"http.no_tls", NULL, NULL, NULL, SECTION_HTTP, OPTION_BOOL, FIELD(http_no_tls),
     .is_reloadable = true, .help = "Do not use TLS for HTTP, even if there is a certificate"},
    {"http.users", NULL, NULL, NULL, SECTION_HTTP, OPTION_TREE, FIELD(http_users),
     .is_secret = true, .default_label = "none: everybody can read, and nobody can drain nodes",
     .is_reloadable = true,
     .help = "An array of users, such as { user: admin, password: $ADMIN_PASSWORD, role: "
             "operator }, or with a token instead of the password. A viewer can read, an operator "
             "can also drain nodes. With accounts: [SHOP], a viewer sees only these accounts. See "
             "[the guide](../guides/lookup-daemons.md#http-users-and-roles)"},
    {"http.trusted_proxies", NULL, NULL, NULL, SECTION_HTTP, OPTION_WORDS,
     FIELD(http_trusted_proxies), .default_label = "none", .check_word = ip_network_check,
     .is_reloadable = true,
     .help = "Take the address of a client from X-Forwarded-For, if the request comes from one of "
             "these addresses and networks"},
    {"http.public_reads", NULL, NULL, NULL, SECTION_HTTP, OPTION_BOOL, FIELD(http_public_reads),
     .is_reloadable = true,
     .help = "Allow unauthenticated read access, even if users are configured. A reload can turn "
             "this off, but only a restart turns it on"},
    {"http.public_discovery", NULL, NULL, NULL, SECTION_HTTP, OPTION_BOOL,
     FIELD(http_public_discovery), .is_reloadable = true,
     .help = "Allow unauthenticated access to the services of all accounts and to the metrics, but "
             "not to users or subjects"},
    {"datacenter", NULL, NULL, NULL, SECTION_HTTP, OPTION_TEXT, FIELD(datacenter),
     .default_text = "dc1", .is_reloadable = true,
     .help = "Datacenter name that Consul clients use to query the services of all clusters"},
    {"http.allowed_hosts", NULL, NULL, NULL, SECTION_HTTP, OPTION_WORDS, FIELD(http_allowed_hosts),
     .default_label = "only IP addresses and private names", .is_reloadable = true,
     .help = "Additional host names at which the API accepts unauthenticated requests, such as "
             "lookup.example.com or \"*.example.com\". \"*\" allows all. See [the "
             "rules](lookupd-api.md#host-names)"},
    {"relay_requires_tls", NULL, NULL, NULL, SECTION_HTTP, OPTION_BOOL, FIELD(relay_requires_tls),
     .is_reloadable = true,
     .help = "The web UI's relay connects to nodes only with TLS, so it never sends credentials in "
             "plaintext. tls.ca_file without tls.verify implies this"},

    /* DNS */
    {"dns.listen", NULL, NULL, NULL, SECTION_DNS, OPTION_LISTEN, 0, .default_label = "disabled",
     .help = "Host and port of the DNS server. Sets dns.host and dns.port"},
    {"dns.host", "net", NULL, NULL, SECTION_DNS, OPTION_TEXT, FIELD(dns_host),
     .default_text = "0.0.0.0", .default_label = "the value of host",
     .help = "Answer DNS queries on this address or host name"},
    {"dns.port", NULL, NULL, NULL, SECTION_DNS, OPTION_INTEGER, FIELD(dns_port), .min = -1,
     .max = 65535, .default_label = "disabled",
     .help = "Answer [DNS queries](../guides/service-discovery.md#dns) for services and nodes on "
             "this port, over UDP and TCP. -1 picks a free port, 0 disables it"},
    {"dns.accounts", NULL, NULL, NULL, SECTION_DNS, OPTION_WORDS, FIELD(dns_accounts),
     .default_label = "none", .is_reloadable = true,
     .help = "Accounts whose services are published in DNS, which has no authentication. Required "
             "with dns.port. If you have not defined accounts, use \"$G\" in quotes"},
    {"dns.domain", NULL, NULL, NULL, SECTION_DNS, OPTION_TEXT, FIELD(dns_domain),
     .default_text = "natter", .is_reloadable = true,
     .help = "Domain suffix of all DNS names. Queries for other domains are refused"},
    {"dns.ttl", NULL, NULL, NULL, SECTION_DNS, OPTION_DURATION, FIELD(dns_ttl_ns),
     .default_number = SECONDS, .min = 0, .max = DAYS, .seconds = SECONDS_ACCEPTED,
     .is_reloadable = true,
     .help = "TTL of DNS records, rounded down to seconds. Negative responses are cached for at "
             "most 5 seconds. A number means seconds"},

    /* encryption */
    TLS_OPTIONS("tls.", SECTION_TLS, tls, TLS_FLAG),

    /* logging */
    LOG_LEVEL_OPTIONS(SECTION_LOG),
    LOG_FILE_OPTIONS(SECTION_LOG),
};

static const struct command_flag command_table[] = {
    CONFIG_COMMANDS,
    {"sl signal", "<signal>[=<pid>]", COMMAND_SIGNAL, NULL,
     "Send a signal to a running natter-lookupd: stop, quit, term, reopen or reload. If several "
     "are running, add a process ID or PID file"},
    {"DV", NULL, COMMAND_SET, "debug trace", "Enable debug logging and log protocol lines"},
    HELP_COMMANDS,
};

/* Reports each wrong entry at its place. */
static void check_zones(struct reading *reading, const struct conf_value *map)
{
    struct zones zones = {0};

    if (map->kind != CONF_MAP) {
        reading_report(reading, true, map->place, "zones: expected a map of strings");
        return;
    }
    for (const struct conf_value *pair = map->first; pair != NULL; pair = pair->next) {
        struct bytes zone = bytes_of(pair->text, pair->text_len);
        const char *why;

        if (zone.len == 0 || zone.len > SERVER_INFO_ZONE_MAX || !bytes_is_word(zone))
            why = "a zone name must be 1 to 63 bytes long, without spaces";
        else if (zones.count == 4096)
            why = "too many entries: the limit is 4096";
        else if (zones_add(&zones, bytes_of_str(pair->key), pair->text, &why))
            continue;
        reading_report(reading, true, pair->key_place, "zones: %s", why);
    }
    zones_fini(&zones);
}

static void check_dns(struct reading *reading, const struct options *options)
{
    if (!dns_domain_is_valid(options->dns_domain)) {
        reading_report(
            reading, true, reading_place(reading, "dns.domain", NULL),
            "dns.domain: expected a name such as \"natter.internal\", of at most %d bytes",
            DNS_DOMAIN_MAX);
    }
    if (options->dns_port != 0 && options->dns_accounts[0] == '\0') {
        reading_report(reading, true, reading_place(reading, "dns.accounts", "dns.port"),
                       "dns: name the accounts whose services everybody may look up, such as "
                       "accounts: [\"$G\"]");
    }
    if (options->dns_port == 0 && options->dns_accounts[0] != '\0') {
        reading_report(reading, false, reading_place(reading, "dns.accounts", NULL),
                       "dns.accounts has no effect without dns.port, such as port: 4163");
    }
}

/* WebSocket has no default port that the daemon could add. */
static void check_websocket_advertise(struct reading *reading, const char *advertise)
{
    struct address address;
    struct net_error error;

    if (advertise[0] != '\0' &&
        (!address_parse(bytes_of_str(advertise), 0, &address, &error) || address.port <= 0)) {
        reading_report(reading, true, reading_place(reading, "websocket.advertise", NULL),
                       "websocket.advertise: add the port, as in \"ws.example.com:443\"");
    }
}

/* cluster.tls implies verify. A node with TLS always has a certificate, because it also accepts routes. So the
 * daemon can demand one. */
static void imply(struct options *options)
{
    options->cluster_tls.verify |= tls_is_configured(&options->cluster_tls);
}

static struct non_tls_options non_tls_options_of(const struct options *options)
{
    return (struct non_tls_options){.is_allowed = options->cluster_allow_non_tls,
                                    .has_tls = tls_is_configured(&options->cluster_tls),
                                    .has_password = options->cluster_password[0] != '\0'};
}

static void check(struct reading *reading, const struct options *options)
{
    check_name(reading, "server_name", options->server_name, SERVER_INFO_NAME_MAX);
    check_name(reading, "cluster.name", options->cluster_name, SERVER_INFO_NAME_MAX);
    check_name(reading, "system_account", options->system_account, SUBJECTS_ACCOUNT_MAX);
    check_authorization(reading, "cluster", options->cluster_user, options->cluster_password);
    if (options->zones != NULL)
        check_zones(reading, options->zones);
    check_dns(reading, options);
    check_tls(reading, options, "tls", &options->tls, false);
    check_tls(reading, options, "cluster.tls", &options->cluster_tls, false);
    check_non_tls(reading, non_tls_options_of(options),
                  non_tls_options_of(reading_running(reading)));
    check_websocket_advertise(reading, options->websocket_advertise);
}

static void complain_of_user(void *arg, struct conf_place place, const char *text)
{
    reading_report(arg, true, place, "%s", text);
}

static struct port_protection node_protection(const struct options *options)
{
    return port_protection_of_cluster(options->cluster_password, &options->cluster_tls,
                                      options->cluster_allow_non_tls);
}

static struct port_protection http_protection(const struct options *options)
{
    return (struct port_protection){
        .login = !users_are_required(options->users) ? PORT_LOGIN_NONE
                 : options->http_public_reads        ? PORT_LOGIN_OPTIONAL
                                                     : PORT_LOGIN_REQUIRED,
        .tls = options->http_no_tls ? PORT_TLS_NONE : port_tls_of(&options->tls, false)};
}

/* Anybody who can register receives the passwords of nodes and clients, and the API shows all subjects. So a port
 * without a login is public only at an address that the operator has written. The address of a port that has a login
 * does not count for one that has none. */
static void place_ports(struct reading *reading, struct options *options)
{
    bool admits_any_node = port_admits_anybody(node_protection(options));

    if (options->http_port != 0 && port_admits_anybody(http_protection(options)) &&
        !(admits_any_node && port_host_is_written(reading, "host"))) {
        port_keep_local(reading, options, "http.host", "anybody can read at the HTTP port",
                        "set http.users without http.public_reads, or http.host: 0.0.0.0 (--http "
                        "0.0.0.0:4161)");
    } else if (options->http_port != 0) {
        port_follow_host(reading, options, "http.host");
    }
    if (admits_any_node) {
        port_keep_local(reading, options, "host", "anybody can register at the port for nodes",
                        "set cluster.authorization on all nodes and then here, or set host: "
                        "0.0.0.0 (--addr 0.0.0.0)");
    }
    if (options->dns_port != 0)
        port_follow_host(reading, options, "dns.host");
}

static void check_reload(struct reading *reading, const struct options *running,
                         const struct options *merged)
{
    port_check_reload(reading, "nodes", node_protection(running), node_protection(merged));
    if (running->http_port != 0)
        port_check_reload(reading, "HTTP", http_protection(running), http_protection(merged));
}

/* Builds the users of the HTTP API from http.users, and applies the rules that need them. release() frees them. */
static void derive(struct reading *reading, struct options *options)
{
    const struct users_listener listener = {.complain = complain_of_user, .arg = reading};

    options->users = users_read(options->http_users, &listener);
    if (options->users == nullptr)
        return;
    if (reading_is_merged(reading))
        check_reload(reading, reading_running(reading), options);
    port_check_trust(reading, "nodes", node_protection(options), &options->cluster_tls);
    if (options->http_port != 0)
        port_check_trust(reading, "HTTP", http_protection(options), &options->tls);
    place_ports(reading, options);
    if (options->users->is_empty_list && !options->http_public_reads) {
        reading_report(reading, false, options->http_users->place,
                       "http.users: the list is empty, so nobody can log in; to let everybody "
                       "read, remove the list");
    }
    for (uint32_t i = 0; i < options->users->count; i++) {
        if (options->users->items[i].account_count == 0 || !options->http_public_reads)
            continue;
        reading_report(reading, true, reading_place(reading, "http.public_reads", NULL),
                       "http.public_reads: a user with accounts could read all accounts without "
                       "authenticating; set public_reads: false");
        break;
    }
}

static void release(struct options *options)
{
    users_free(options->users);
    options->users = NULL;
}

static void describe_health_check(const struct options *options, struct health_check *check)
{
    check->is_encrypted = tls_is_configured(&options->tls) && !options->http_no_tls;
    check->host = options->http_host;
    check->port = options->http_port;
    if (options->tls.verify) {
        check->cert_file = tls_settings_files(&options->tls, 0).cert_file;
        check->key_file = tls_settings_files(&options->tls, 0).key_file;
    }
}

const struct settings_program lookupd_program = {
    .name = "natter-lookupd",
    .version = NATTER_VERSION,
    .noun = "lookup daemon",
    .purpose = "natter-lookupd connects the nodes of a cluster, and lists nodes, subjects and\n"
               "services. By default nodes register on port 4160, and the HTTP API is on\n"
               "port 4161. A port without a login serves only this machine, unless you set an\n"
               "address.",
    .document = "lookupd-options.md",
    .rows = "lookupd/server/settings_table.c",
    .signals = "stop quit term reopen reload",
    .sections = sections,
    .section_count = SECTION_COUNT,
    .options = options_table,
    .option_count = ROWS(options_table),
    .commands = command_table,
    .command_count = ROWS(command_table),
    .options_size = sizeof(struct options),
    .free_names = "zones",
    .imply = imply,
    .check = check,
    .derive = derive,
    .release = release,
    .describe_health_check = describe_health_check,
};
