/* natter register: a sidecar that registers a non-NATS application as a service instance. */
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/base/supervisor.h"
#include "cli/commands/services/kubernetes/syncer.h"
#include "cli/commands/services/sidecar_pool.h"

#include <assert.h>
#include <signal.h>
#include <unistd.h>

#define START_MS 5000 /* a program may take this long to pass its check, before it is `failing` */

struct register_options {
    struct command_common common;
    const char *name;
    struct args_list program;
    const char *address;
    uint32_t port; /* 0: none */
    struct args_list tags;
    struct args_list meta;
    const char *version;
    const char *description;
    bool checks_tcp;
    struct health_check check;
    int64_t stop_delay_ms;
    uint32_t connections;
    const char *config_dir;
    bool validates;
    bool syncs_kubernetes;
    struct syncer_options syncer;
};
static_assert(offsetof(struct register_options, common) == 0, "common comes first");

/* The end of the process closes all connections at once, and the kernel ends the checks. */
static void leave(int)
{
    _exit(COMMAND_DONE);
}

/* <arg> is the sidecar. Returns only after an error that another attempt would not cure. */
static enum command_status stay_registered(const void *arg)
{
    struct sidecar *s = (struct sidecar *)(uintptr_t)arg;
    const struct register_options *o = (const struct register_options *)s->common;
    enum command_status status;

    signal(SIGINT, leave);
    signal(SIGTERM, leave);
    sidecar_start(s);
    while ((status = sidecar_advance(s)) == COMMAND_DONE) {
        if (o->syncs_kubernetes)
            syncer_refresh(&s->service,
                           s->registered_ns != 0 ? &s->links[0].link.connection : NULL);
        loop_run(loop_after(INTERRUPT_POLL_MS));
    }
    sidecar_stop(s);
    return status;
}

static enum command_status register_directory(const struct register_options *o,
                                              const struct sidecar *model)
{
    const struct sidecar_pool_options pool = {o->config_dir, o->address, o->check.ca_file, model};
    json_auto_t *services = NULL;

    if (o->validates) {
        services = sidecar_pool_read(&pool);
        return services != NULL ? COMMAND_DONE : COMMAND_USAGE;
    }
    signal(SIGINT, leave);
    signal(SIGTERM, leave);
    signal(SIGQUIT, leave);
    return sidecar_pool_run(&pool);
}

/* --- the command ------------------------------------------------------------------------------ */

static int count_checks(const struct register_options *o)
{
    return o->checks_tcp + (o->check.url != NULL) + (o->check.command != NULL);
}

/* Whether there is an argument for which the files of --config-dir have a field. */
static bool describes_service(const struct register_options *o)
{
    const struct register_options *defaults = command_register.defaults;

    return o->name != NULL || o->port != 0 || o->tags.count > 0 || o->meta.count > 0 ||
           count_checks(o) > 0 || o->check.failures != defaults->check.failures ||
           o->check.interval_ms != defaults->check.interval_ms ||
           o->check.timeout_ms != defaults->check.timeout_ms;
}

static bool check_kubernetes_options(const struct register_options *o)
{
    const struct syncer_options *s = &o->syncer;

    if (o->syncs_kubernetes &&
        (o->config_dir != nullptr || o->program.count > 0 || count_checks(o) > 0))
        return report_error("with --kubernetes, remove --config-dir, COMMAND and the checks");
    if (!o->syncs_kubernetes &&
        (s->server.url != nullptr || s->server.ca_file != nullptr ||
         s->server.token_file != nullptr || s->server.period_ms != SYNCER_DEFAULT_PERIOD_MS ||
         s->grants.count > 0 || s->ready_port != 0))
        return report_error("--grant, --ready-port and the options --api-* need --kubernetes");
    return true;
}

static bool check_options(const struct register_options *o)
{
    json_auto_t *texts = json_pack("[s, s]", o->version, o->description);

    for (size_t i = 0; i < o->tags.count; i++) {
        if (*o->tags.items[i] == '\0' || strchr(o->tags.items[i], MICRO_TAG_SEPARATOR) != NULL)
            return report_error("--tag takes one tag without a line break; repeat it for more");
    }
    for (size_t i = 0; i < o->meta.count; i++) {
        if (*o->meta.items[i] == '=' || strchr(o->meta.items[i], '=') == NULL)
            return report_error("--meta takes KEY=VALUE, not '%.60s'", o->meta.items[i]);
    }
    if (o->address != NULL && !micro_service_is_host(o->address)) {
        report_error("--address takes only a host name or an IP address that clients can connect "
                     "to, such as 10.0.0.7 or fd00::7, not '%.60s'; use --port for the port",
                     o->address);
        return false;
    }
    if (o->config_dir != NULL && describes_service(o)) {
        report_error("with --config-dir, the files describe the services; remove NAME, COMMAND, "
                     "--port, --tag, --meta and the options of checks");
        return false;
    }
    if (o->config_dir == NULL && o->validates)
        report_error("--validate needs --config-dir");
    else if (o->config_dir == NULL && o->name == NULL)
        report_error("NAME is missing; see 'natter register --help'");
    else if (texts == NULL)
        report_error("--version and --description take text in UTF-8");
    else if (count_checks(o) > 1)
        report_error("use only one of --check-tcp, --check-http and --check");
    else if (o->connections > SIDECAR_CONNECTIONS_MAX)
        report_error("--connections takes a number from 1 to %zu", SIDECAR_CONNECTIONS_MAX);
    else if (o->checks_tcp && o->port == 0)
        report_error("--check-tcp needs --port");
    else if (o->check.url != NULL && !transfer_is_url(o->check.url))
        report_error("--check-http takes %s", HEALTH_CHECK_URL_RULES);
    else if (o->check.ca_file != NULL && access(o->check.ca_file, R_OK) != 0)
        report_error("--check-ca: cannot read %s", o->check.ca_file);
    else
        return o->config_dir != NULL || micro_service_check_name("NAME", o->name);
    return false;
}

/* Returns NULL after reporting an error. */
static json_t *make_metadata(const struct register_options *o)
{
    json_auto_t *metadata = json_object();
    json_auto_t *tags = json_array();
    int failed = 0;

    for (size_t i = 0; i < o->meta.count; i++) {
        const char *item = o->meta.items[i];
        size_t len = strcspn(item, "=");

        failed |= json_object_setn_new(metadata, item, len, json_string(item + len + 1));
    }
    for (size_t i = 0; i < o->tags.count; i++)
        failed |= json_array_append_new(tags, json_string(o->tags.items[i]));
    if (failed != 0)
        report_error("--tag and --meta take text in UTF-8");
    else if (!micro_service_add_metadata(metadata, o->address, o->port, tags))
        report_error("%s", MICRO_SERVICE_METADATA_RULES);
    else
        return json_incref(metadata);
    return NULL;
}

static enum command_status run_register(const void *options)
{
    const struct register_options *o = options;
    const char *host = o->address != NULL ? o->address : "localhost";
    struct checker checker = {.check = o->check};
    struct sidecar s = {
        .common = &o->common,
        .connection_count = o->syncs_kubernetes ? 1 : o->connections,
        /* The syncer's pod starts before the nodes have reloaded its grant. */
        .awaits_permission = o->syncs_kubernetes,
        .service.options = {.name = o->name, .description = o->description, .version = o->version},
        .checks = {.label = o->name,
                   .items = &checker,
                   .count = (size_t)count_checks(o),
                   .patience_ms = o->program.count > 0 ? START_MS : 0}};
    json_auto_t *metadata = NULL;
    enum command_status status;
    char tcp[URL_ADDRESS_SIZE];

    if (!check_kubernetes_options(o) || !check_options(o))
        return COMMAND_USAGE;
    if (o->config_dir != NULL)
        return register_directory(o, &s);
    s.service.options.metadata = metadata = make_metadata(o);
    if (metadata == NULL)
        return COMMAND_USAGE;
    url_write_address(tcp, host, (uint16_t)o->port);
    checker.check.tcp = o->checks_tcp ? tcp : NULL;
    if (o->syncs_kubernetes && (status = syncer_start(&o->syncer, o->name)) != COMMAND_DONE)
        return status;
    if (o->program.count == 0)
        return stay_registered(&s);
    _exit(supervisor_run(&(struct supervisor_options){.program = &o->program,
                                                      .stop_delay_ms = o->stop_delay_ms,
                                                      .assist = stay_registered,
                                                      .arg = &s}));
}

#define FIELD(name) offsetof(struct register_options, name)

static const struct args_option instance_options[] = {
    {'p', "port", "PORT", ARGS_PORT, 1, FIELD(port), "the port on which the program listens"},
    {0, "address", "HOST", ARGS_TEXT, 0, FIELD(address),
     "its address, if that is not the one from which\nnatter connects"},
    {0, "tag", "TAG", ARGS_LIST, 0, FIELD(tags), "add a tag; may be repeated"},
    {0, "meta", "KEY=VALUE", ARGS_LIST, 0, FIELD(meta), "add metadata; may be repeated"},
    {0, "version", "VERSION", ARGS_TEXT, 0, FIELD(version), "the program's version"},
    {0, "description", "TEXT", ARGS_TEXT, 0, FIELD(description), "description of the service"},
    {0, "stop-delay", "DURATION", ARGS_DURATION, 0, FIELD(stop_delay_ms),
     "delay before signalling COMMAND"},
    {0, "connections", "N", ARGS_NUMBER, 1, FIELD(connections), "stay connected to up to N nodes"},
    {0, "config-dir", "DIR", ARGS_TEXT, 0, FIELD(config_dir),
     "register the services of Consul's JSON\nand HCL files in DIR, in place of NAME"},
    {0, "validate", NULL, ARGS_FLAG, 0, FIELD(validates), "only check those files"},
};

static const struct args_option check_rows[] = {
    {0, "check-tcp", NULL, ARGS_FLAG, 0, FIELD(checks_tcp),
     "--port at --address or localhost must\naccept a connection"},
    {0, "check-http", "URL", ARGS_TEXT, 0, FIELD(check.url),
     "a GET must get a status of 200 to 299,\nafter any redirects"},
    {0, "check-ca", "FILE", ARGS_TEXT, 0, FIELD(check.ca_file), "CA certificates for --check-http"},
    {0, "check", "COMMAND", ARGS_TEXT, 0, FIELD(check.command), "this shell command must succeed"},
    {0, "check-failures", "N", ARGS_NUMBER, 1, FIELD(check.failures),
     "consecutive failures until failing"},
    {0, "check-interval", "DURATION", ARGS_DURATION, 0, FIELD(check.interval_ms),
     "interval between checks"},
    {0, "check-timeout", "DURATION", ARGS_DURATION, 0, FIELD(check.timeout_ms),
     "timeout for each check"},
};

static const struct args_option kubernetes_rows[] = {
    {0, "kubernetes", nullptr, ARGS_FLAG, 0, FIELD(syncs_kubernetes),
     "also register the endpoints of Services"},
    {0, "grant", "NAMESPACE=NAME", ARGS_LIST, 0, FIELD(syncer.grants),
     "let a namespace take NAME, or any with *;\nseparate several with commas"},
    {0, "api-server", "URL", ARGS_TEXT, 0, FIELD(syncer.server.url),
     "the API server, if natter is not in a pod"},
    {0, "api-ca", "FILE", ARGS_TEXT, 0, FIELD(syncer.server.ca_file), "its CA certificates"},
    {0, "api-token-file", "FILE", ARGS_TEXT, 0, FIELD(syncer.server.token_file),
     "a token for it, reread for each request"},
    {0, "api-period", "DURATION", ARGS_DURATION, 0, FIELD(syncer.server.period_ms),
     "length of a watch; the list is stale\nafter three periods"},
    {0, "ready-port", "PORT", ARGS_PORT, 1, FIELD(syncer.ready_port),
     "accept connections on this port once\nthe endpoints are registered"},
};

static const struct args_group kubernetes_group = ARGS_GROUP("Kubernetes", kubernetes_rows);
static const struct args_group instance_group = ARGS_GROUP("Options", instance_options);
static const struct args_group check_group = ARGS_GROUP("Health check", check_rows);

const struct command command_register = {
    .name = "register",
    .summary = "register any application as a service instance",
    .details = "Runs as a sidecar that keeps an instance of the service NAME registered. Lookup\n"
               "daemons then serve its address and health; see 'natter service'. The sidecar\n"
               "retries while no server is reachable. It is an ordinary NATS microservice, and\n"
               "exits with status 1 if its user may not register NAME at the start.\n"
               "\n"
               "After --, it runs COMMAND, forwards signals, and exits with COMMAND's status.\n"
               "COMMAND runs even if registering fails, and is killed if natter is killed. On\n"
               "SIGTERM or Ctrl-C the instance is deregistered first, and COMMAND gets the\n"
               "signal after --stop-delay, so that load balancers have stopped sending requests.\n"
               "\n"
               "With --config-dir, it registers the services of the files. SIGHUP rereads the\n"
               "files. --address then applies to the services that have none.\n"
               "\n"
               "With --kubernetes, it registers the endpoints of the Services that have the\n"
               "label natter/register=true. NAME is then its own service, which fails while\n"
               "its list is stale. Give all replicas for one Kubernetes cluster the same NAME.\n"
               "It keeps trying while its user may not register NAME.\n",
    .examples = "  natter register postgres --port 5432 --tag primary --check-tcp\n"
                "  natter register redis --port 6379 --check 'redis-cli ping'\n"
                "  natter register web --port 8080 --check-http http://localhost:8080/ \\\n"
                "      -- python3 -m http.server 8080\n"
                "  natter register --config-dir /etc/consul.d\n"
                "  natter register Kubernetes-eu --kubernetes --grant shop=cart\n",
    .groups = {&instance_group, &check_group, &kubernetes_group, &command_connection_group,
               &command_discovery_group, &command_common_group},
    .operands = {{"NAME", false, FIELD(name), "the service: letters, digits, '-' and '_'"},
                 {"-- COMMAND...", false, FIELD(program), "a program and its arguments"}},
    .defaults =
        &(const struct register_options){
            .version = "0.0.0",
            .description = "",
            .connections = SIDECAR_CONNECTIONS_MAX,
            .check = {.failures = 1, .interval_ms = 1000, .timeout_ms = 5000},
            .syncer.server.period_ms = SYNCER_DEFAULT_PERIOD_MS,
            .stop_delay_ms = 3000},
    .options_bytes = sizeof(struct register_options),
    .run = run_register,
};
