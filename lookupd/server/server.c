#include "lookupd/server/server.h"

#include "lib/base/cgroup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/base/random.h"
#include "lib/base/text.h"
#include "lib/net/address.h"
#include "lib/net/resolver.h"
#include "lib/net/tls/context.h"
#include "lib/process/files.h"
#include "lib/settings/ports.h"
#include "lookupd/registry/choice/choice.h"

#include <assert.h>
#include <string.h>

#define NATS_PORT 4222
#define IDLE_SECONDS 1.0 /* an idle loop wakes up this often */

/* --- options ---------------------------------------------------------------------------------- */

/* The time for a server's handshake, which includes that of TLS. */
static int64_t auth_timeout_ns(const struct options *options)
{
    const struct tls_settings *tls = &options->cluster_tls;

    return options->auth_timeout_ns + (tls_is_configured(tls) ? tls->timeout_ns : 0);
}

/* Converts an advertised address to "host:port". "" if there is none. */
static void write_advertised_url(const char *advertise, int default_port,
                                 char out[REGISTRY_URL_SIZE])
{
    struct address address;
    struct net_error error;

    static_assert(REGISTRY_URL_SIZE >= ADDRESS_URL_SIZE, "room for each URL");
    out[0] = '\0';
    if (advertise[0] != '\0' &&
        address_parse(bytes_of_str(advertise), default_port, &address, &error))
        address_to_url(address.host, (unsigned)address.port, out);
}

/* Returns a third of max_memory, or 0 for no limit. Subjects get one third, and unread HTTP answers another. The last
 * is for the parts with fixed limits: the directory, the events, and the answer that is being written. */
static uint64_t memory_third_bytes(const struct options *options)
{
    uint64_t limit = cgroup_memory_limit_bytes(&system_dirs_usual);
    uint64_t bytes =
        options->max_memory_bytes > 0 ? (uint64_t)options->max_memory_bytes : limit - limit / 4;

    static_assert(CGROUP_NO_LIMIT == 0, "no limit of either means no limit for subjects");
    return (bytes + 2) / 3;
}

/* Derives the registry's options. False if memory runs out; the networks of the zones have been
 * checked before. */
static bool set_registry_options(struct registry_options *chosen, const struct options *options)
{
    *chosen = (struct registry_options){.name = options->server_name,
                                        .cluster = options->cluster_name,
                                        .user = options->cluster_user,
                                        .password = options->cluster_password,
                                        .system_account = options->system_account,
                                        .datacenter = options->datacenter,
                                        .trusts_account_names = options->trust_account_names,
                                        .max_nodes = options->max_nodes,
                                        .max_subjects = options->max_subjects,
                                        .max_subject_bytes = memory_third_bytes(options),
                                        .auth_timeout_ns = auth_timeout_ns(options),
                                        .ping_interval_ns = options->ping_interval_ns,
                                        .ping_max = options->ping_max,
                                        .tombstone_for_ns = options->tombstone_for_ns,
                                        .gathers_incidents = true};
    write_advertised_url(options->client_advertise, NATS_PORT, chosen->client_url);
    write_advertised_url(options->websocket_advertise, 0, chosen->websocket_url);
    for (const struct conf_value *pair = options->zones == NULL ? NULL : options->zones->first;
         pair != NULL; pair = pair->next) {
        const char *why;

        if (!zones_add(&chosen->zones, bytes_of_str(pair->key), pair->text, &why)) {
            log_event(LOG_ERROR, "lookupd.zone", "network=\"%s\" reason=\"%s\"", pair->key, why);
            return false;
        }
    }
    return true;
}

/* The memory for connections that have not finished their handshake, if the daemon has no memory limit. */
#define UNFINISHED_BYTES ((size_t)128 << 20)

/* Applies the options that say who may connect, and how much memory they get before a login. */
static void apply_port_options(struct server *server)
{
    size_t bytes = memory_third_bytes(server->options) / 4;

    server->routes.channels.limits.unfinished_max = bytes > 0 ? bytes : UNFINISHED_BYTES;
    dns_port_limit_memory(server->dns, server->routes.channels.limits.unfinished_max);
    http_server_limit_output(server->web.http, memory_third_bytes(server->options));
    http_server_trust_proxies(server->web.http, server->options->http_trusted_proxies);
}

static struct dns_options dns_options_of(const struct options *options)
{
    return (struct dns_options){.domain = options->dns_domain,
                                .accounts = options->dns_accounts,
                                .ttl_s =
                                    (uint32_t)((uint64_t)options->dns_ttl_ns / CLOCK_NS_PER_SEC)};
}

/* Whether the web UI's relay must use TLS at the nodes' client ports. A ca_file without verify implies that, because
 * its only use is then to check the certificates of nodes. */
static bool nodes_use_tls(const struct options *options)
{
    const struct tls_settings *tls = &options->tls;

    return options->relay_requires_tls || (text_is_set(tls->ca_file) && !tls->verify);
}

/* Loads keys and certificates for new connections. False if some cannot be used. */
static bool load_tls(struct server *server)
{
    const struct options *options = server->options;
    bool is_loaded;

    file_watch_clear(&server->tls_watch);
    file_watch_add_tls(&server->tls_watch, &options->tls);
    file_watch_add_tls(&server->tls_watch, &options->cluster_tls);
    file_watch_start(&server->tls_watch);
    is_loaded =
        tls_context_load(&server->cluster_tls, TLS_SERVER, &options->cluster_tls, "servers");
    is_loaded = tls_context_load(&server->tls, TLS_SERVER, &options->tls, "clients") && is_loaded;
    routes_encrypt(&server->routes, server->cluster_tls, options->cluster_allow_non_tls);
    if (server->web.http != NULL) {
        http_server_encrypt(server->web.http, options->http_no_tls ? NULL : server->tls);
        relays_set_tls(&server->web.relays, options->tls.ca_file, nodes_use_tls(options));
    }
    tls_report_begin(&server->certificates, is_loaded);
    tls_report_add(&server->certificates, "servers", server->cluster_tls);
    tls_report_add(&server->certificates, "clients", server->tls);
    return is_loaded;
}

static void on_certificates_changed(void *arg)
{
    (void)load_tls(arg);
}

/* Clients are sent to registered servers and log in there, so anybody who can register can
 * collect passwords. */
static void warn_if_unprotected(const struct options *options)
{
    if (!port_host_is_loopback(options->host) &&
        port_admits_anybody(port_protection_of_cluster(
            options->cluster_password, &options->cluster_tls, options->cluster_allow_non_tls))) {
        log_event(LOG_WARN, "lookupd.unauthenticated",
                  "reason=\"any server can register, and clients are sent to it with their "
                  "passwords: set cluster.authorization or cluster.tls\"");
    }
    if (options->cluster_allow_non_tls && tls_is_configured(&options->cluster_tls)) {
        log_event(LOG_WARN, "lookupd.non_tls_allowed",
                  "reason=\"nodes may register without TLS: remove cluster.allow_non_tls when all "
                  "servers have cluster.tls\"");
    }
    if (options->http_port != 0 && !users_are_required(options->users)) {
        log_event(
            LOG_INFO, "http.read_only",
            "reason=\"there are no users, so everybody can read, and nobody can drain nodes: set "
            "http.users\"");
    }
}

static enum api_role public_role(const struct options *options)
{
    if (options->http_public_reads)
        return ROLE_VIEWER;
    return options->http_public_discovery ? ROLE_DISCOVERY : ROLE_NONE;
}

bool server_set_options(struct server *server, const struct options *options)
{
    struct registry_options *before = &server->chosen[server->chosen_now];
    struct registry_options *now = &server->chosen[1 - server->chosen_now];
    const struct dns_options dns = dns_options_of(options);

    if (!set_registry_options(now, options)) {
        zones_fini(&now->zones);
        return false;
    }
    server->options = options;
    apply_port_options(server);
    web_set_users(&server->web, options->users, public_role(options), options->http_allowed_hosts);
    dns_port_set_options(server->dns, &dns);
    registry_set_options(&server->registry, now);
    server->chosen_now = 1 - server->chosen_now;
    zones_fini(&before->zones);
    warn_if_unprotected(options);
    /* The files have just been checked; if one fails now, the old one stays in use. */
    (void)load_tls(server);
    return true;
}

/* --- time ------------------------------------------------------------------------------------- */

static void update_time(struct server *server)
{
    registry_set_time(&server->registry, clock_now_ns(), clock_wall_ns());
}

static void on_loop_wakeup(struct ev_loop *loop, ev_check *watcher, int events)
{
    (void)loop;
    (void)events;
    update_time(watcher->data);
}

static void on_due(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct server *server = timer->data;

    (void)loop;
    (void)events;
    update_time(server);
    registry_tick(&server->registry);
    choice_move_clients(&server->registry, &server->moves_due_ns);
}

/* Runs at the end of each turn of the loop. Updates the state of DNS, and sets the timer to the next deadline. */
static void on_loop_sleep(struct ev_loop *loop, ev_prepare *watcher, int events)
{
    struct server *server = watcher->data;
    const struct directory *directory = &server->instances.directory;
    const struct directory_query healthy = {.statuses = DIRECTORY_HEALTHY};
    uint64_t due_ns = min_of(registry_next_due(&server->registry), server->moves_due_ns);
    uint64_t now_ns = server->registry.now_ns;
    double seconds = due_ns <= now_ns ? 0 : (double)(due_ns - now_ns) / 1e9;

    (void)events;
    /* A new daemon refuses DNS queries until it knows the services, or has waited long enough for late nodes.
     * Resolvers then ask another daemon at once. */
    if (directory->is_known || now_ns >= server->registry.started_ns + INSTANCES_LATE_NODES_NS)
        dns_port_serve(server->dns);
    server->process.lacks_answers =
        !directory->is_known ||
        (server->registry.members == NULL && !directory_instances(directory, &healthy, NULL, NULL));
    server->process.lacks_dns_answers = server->dns != NULL && server->process.lacks_answers;
    ev_timer_stop(loop, &server->due);
    ev_timer_set(&server->due, seconds < IDLE_SECONDS ? seconds : IDLE_SECONDS, 0.);
    ev_timer_start(loop, &server->due);
}

static void start_clock(struct server *server)
{
    ev_check_init(&server->turn_begin, on_loop_wakeup);
    /* Before any other event of this turn reads the time. */
    ev_set_priority(&server->turn_begin, EV_MAXPRI);
    ev_prepare_init(&server->turn_end, on_loop_sleep);
    ev_timer_init(&server->due, on_due, 0., 0.);
    server->turn_begin.data = server;
    server->turn_end.data = server;
    server->due.data = server;
    ev_check_start(server->loop, &server->turn_begin);
    ev_prepare_start(server->loop, &server->turn_end);
}

/* --- starting and stopping -------------------------------------------------------------------- */

static bool create_registry(struct server *server)
{
    uint64_t seed;

    server->has_registry =
        set_registry_options(&server->chosen[0], server->options) &&
        random_secure(&seed, sizeof seed) &&
        registry_init(&server->registry, &server->chosen[0], seed, clock_now_ns(), clock_wall_ns());
    if (!server->has_registry)
        log_event(LOG_ERROR, "lookupd.failed",
                  "reason=\"out of memory, or no secure random source\"");
    return server->has_registry;
}

static bool open_web(struct server *server)
{
    const struct web_setup setup = {.loop = server->loop,
                                    .registry = &server->registry,
                                    .routes = &server->routes,
                                    .certificates = &server->certificates,
                                    .process = &server->process,
                                    .users = server->options->users,
                                    .public_role = public_role(server->options),
                                    .allowed_hosts = server->options->http_allowed_hosts,
                                    .host = server->options->http_host,
                                    .port = (int)server->options->http_port};

    return setup.port == 0 || web_open(&server->web, &setup);
}

static bool open_dns(struct server *server)
{
    const struct options *options = server->options;
    const struct dns_options dns = dns_options_of(options);

    if (options->dns_port == 0)
        return true;
    server->dns = dns_port_open(server->loop, &server->registry, &dns, options->dns_host,
                                (int)options->dns_port);
    server->instances.resolver = resolver_new(server->loop);
    return server->dns != NULL && server->instances.resolver != NULL;
}

bool server_open(struct server *server, struct ev_loop *loop, const struct options *options)
{
    *server = (struct server){.loop = loop, .options = options};
    if (!process_files_check(&options->process.files) || !create_registry(server))
        return false;
    instances_init(&server->instances, &server->registry);
    start_clock(server);
    if (!routes_open(&server->routes, loop, &server->registry, options->host, (int)options->port) ||
        !open_web(server) || !open_dns(server))
        return false;
    apply_port_options(server);
    file_watch_begin(&server->tls_watch, loop, FILE_WATCH_SECONDS, on_certificates_changed, server);
    if (!load_tls(server))
        return false;
    warn_if_unprotected(options);
    log_event(LOG_INFO, "lookupd.ready", "id=%s name=%s", server->registry.server_id,
              server->registry.name);
    return true;
}

void server_close(struct server *server)
{
    /* Read before all sessions are closed. */
    const struct registry_counts counts = server->registry.counts;

    if (!server->has_registry) {
        zones_fini(&server->chosen[0].zones);
        return;
    }
    file_watch_end(&server->tls_watch);
    dns_port_close(server->dns);
    web_close(&server->web);
    routes_close(&server->routes);
    ev_timer_stop(server->loop, &server->due);
    ev_prepare_stop(server->loop, &server->turn_end);
    ev_check_stop(server->loop, &server->turn_begin);
    instances_fini(&server->registry);
    resolver_free(server->instances.resolver);
    registry_fini(&server->registry);
    zones_fini(&server->chosen[server->chosen_now].zones);
    tls_context_replace(&server->tls, NULL);
    tls_context_replace(&server->cluster_tls, NULL);
    server->has_registry = false;
    log_event(LOG_INFO, "lookupd.stopped", "joined=%llu left=%llu lost=%llu refused=%llu",
              (unsigned long long)counts.joined, (unsigned long long)counts.left,
              (unsigned long long)counts.lost, (unsigned long long)counts.refused);
}
