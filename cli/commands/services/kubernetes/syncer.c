#include "cli/commands/services/kubernetes/syncer.h"

#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/commands/services/kubernetes/endpoints.h"
#include "cli/commands/services/kubernetes/instance_set.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/json/read.h"

#include <errno.h>
#include <netinet/in.h>
#include <unistd.h>

#define POD_DIRECTORY "/var/run/secrets/kubernetes.io/serviceaccount"

constexpr uint64_t STALE_PERIODS = 3; /* enough to give up a silent watch, and to try another one */
constexpr uint64_t AGES_PER_PERIOD = 4;

static struct {
    struct api_server server;
    struct api_watch services;
    struct api_watch slices;
    json_t *grants;
    uint64_t period_ns;
    char age_subject[100];
    int ready_fd; /* bound, and listening once the first list is registered; -1: none */

    json_t
        *registered; /* the instances of each Service on the connection; nullptr: it has no list */
    struct instance_set set; /* without a connection until there is one */
    uint64_t refresh_ns;
    uint64_t announce_ns;
    uint64_t cluster_id;        /* see identify_cluster() */
    uint64_t confirmed_ns;      /* of the older watch; 0: there is no list yet */
    uint64_t outdated_until_ns; /* another replica has a much newer list */
} syncer = {.ready_fd = -1};

/* --- the age of the list ---------------------------------------------------------------------- */

/* Sets syncer.confirmed_ns, and the result of the syncer's own check. */
static void review_age(struct micro_service *own)
{
    uint64_t confirmed_ns = min_of(syncer.services.confirmed_ns, syncer.slices.confirmed_ns);
    const char *error = *syncer.slices.error != '\0' ? syncer.slices.error : syncer.services.error;
    char failure[sizeof syncer.slices.error + 64] = "";

    syncer.confirmed_ns = confirmed_ns;
    if (confirmed_ns == 0 || clock_now_ns() - confirmed_ns > STALE_PERIODS * syncer.period_ns) {
        snprintf(failure, sizeof failure, "the list of Kubernetes endpoints is %s%s%s",
                 confirmed_ns == 0 ? "missing" : "stale", *error != '\0' ? ": " : "", error);
    }
    micro_service_set_check(own, failure, false);
}

/* The syncers of two Kubernetes clusters may have been given the same name, and must not displace each other. Each
 * cluster has a slice for its API server, whose UID tells them apart. */
static void identify_cluster(void)
{
    const json_t *slice = json_object_get(syncer.slices.objects, "default/kubernetes");

    syncer.cluster_id = bytes_digest(bytes_of_str(json_read_text(slice, "uid")), 0);
}

/* Gets "CLUSTER_ID AGE_NS". The syncer's own messages arrive here, too. */
static void compare_ages(void *, const struct nats_message *message)
{
    uint64_t confirmed_ns = syncer.confirmed_ns;
    uint64_t now_ns = clock_now_ns();
    struct bytes text = message->payload;
    uint64_t cluster_id, age_ns;

    if (confirmed_ns != 0 && text.len > 0 && bytes_take_u64(&text, UINT64_MAX, &cluster_id) &&
        cluster_id == syncer.cluster_id && bytes_take_u64(&text, INT64_MAX, &age_ns) &&
        now_ns - confirmed_ns > age_ns + STALE_PERIODS * syncer.period_ns)
        syncer.outdated_until_ns = now_ns + syncer.period_ns;
}

static void announce_age(struct connection *c)
{
    uint64_t now_ns = clock_now_ns();
    char age[48];

    /* Only a replica that serves its list may displace another one. */
    if (syncer.registered != nullptr && now_ns >= syncer.announce_ns) {
        snprintf(age, sizeof age, "%llu %llu", (unsigned long long)syncer.cluster_id,
                 (unsigned long long)(now_ns - syncer.confirmed_ns));
        connection_publish(c, &(struct nats_message){.subject = bytes_of_str(syncer.age_subject),
                                                     .payload = bytes_of_str(age)});
        syncer.announce_ns = now_ns + syncer.period_ns / AGES_PER_PERIOD;
    }
}

/* --- starting --------------------------------------------------------------------------------- */

static bool read_grants(const struct args_list *grants)
{
    syncer.grants = json_object();
    for (size_t i = 0; i < grants->count; i++) {
        for (struct bytes rest = bytes_of_str(grants->items[i]); rest.len > 0;) {
            struct bytes pair = bytes_trim(bytes_take_until(&rest, ','));
            struct bytes name = pair;

            if (bytes_take_until(&name, '=').len == 0 || name.len == 0)
                return report_error("--grant takes NAMESPACE=NAME, not '%.*s'", BYTES_ARG(pair));
            json_object_setn_new_nocheck(syncer.grants, pair.data, pair.len, json_null());
        }
    }
    return true;
}

/* The token of a pod goes only to the API server of that pod. */
static bool use_pod_defaults(struct api_server *server)
{
    static char url[300];
    const char *host = credentials_read_variable("KUBERNETES_SERVICE_HOST");
    const char *port = credentials_read_variable("KUBERNETES_SERVICE_PORT");

    if (host == nullptr || port == nullptr)
        return report_error("outside a pod, --kubernetes needs --api-server");
    snprintf(url, sizeof url, strchr(host, ':') != nullptr ? "https://[%s]:%s" : "https://%s:%s",
             host, port);
    server->url = url;
    if (server->ca_file == nullptr)
        server->ca_file = POD_DIRECTORY "/ca.crt";
    if (server->token_file == nullptr)
        server->token_file = POD_DIRECTORY "/token";
    return true;
}

static bool check_server(const struct api_server *server)
{
    const char *files[] = {server->ca_file, server->token_file};
    struct url url;
    bool is_valid = url_parse(bytes_of_str(server->url), URL_WITH_PATH, &url);
    bool has_tls = bytes_equal_nocase(url.scheme, "https");

    if (!is_valid || !(has_tls || bytes_equal_nocase(url.scheme, "http")))
        return report_error("--api-server takes a URL, such as https://10.0.0.1:6443");
    if (server->period_ms < 1000 || server->period_ms % 1000 != 0)
        return report_error("--api-period takes whole seconds, and at least one");
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (files[i] != nullptr && !has_tls)
            return report_error("--api-ca and --api-token-file need an https:// URL");
        if (files[i] != nullptr && access(files[i], R_OK) != 0)
            return report_error("cannot read %s: %s", files[i], strerror(errno));
    }
    return true;
}

/* A port that is bound, but not listening, refuses connections. The pod may have only one family of addresses. */
static bool bind_ready_port(uint32_t port)
{
    const struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons((uint16_t)port)};
    const struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = v6.sin6_port};
    const int type = SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC;
    int fd = socket(AF_INET6, type, 0);
    bool is_v6 = fd >= 0;

    if (is_v6)
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){0}, sizeof(int));
    else
        fd = socket(AF_INET, type, 0);
    syncer.ready_fd = fd;
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
        bind(fd, is_v6 ? (const void *)&v6 : (const void *)&v4, is_v6 ? sizeof v6 : sizeof v4) == 0)
        return true;
    return report_error("--ready-port: cannot use port %u: %s", port, strerror(errno));
}

static json_t *reduce_service(const json_t *object)
{
    return endpoints_reduce_service(object, syncer.grants);
}

enum command_status syncer_start(const struct syncer_options *options, const char *name)
{
    syncer.server = options->server;
    if (!read_grants(&options->grants) ||
        (syncer.server.url == nullptr && !use_pod_defaults(&syncer.server)) ||
        !check_server(&syncer.server))
        return COMMAND_USAGE;
    if (options->ready_port != 0 && !bind_ready_port(options->ready_port))
        return COMMAND_FAILED;
    syncer.period_ns = (uint64_t)syncer.server.period_ms * CLOCK_NS_PER_MS;
    snprintf(syncer.age_subject, sizeof syncer.age_subject, "$SRV.AGE.%s", name);
    syncer.services = (struct api_watch){.server = &syncer.server,
                                         .path = "/api/v1/services",
                                         .selector = ENDPOINTS_SERVICE_SELECTOR,
                                         .reduce = reduce_service};
    syncer.slices = (struct api_watch){.server = &syncer.server,
                                       .path = "/apis/discovery.k8s.io/v1/endpointslices",
                                       .selector = ENDPOINTS_SLICE_LABEL,
                                       .reduce = endpoints_reduce_slice};
    api_watch_start(&syncer.services);
    api_watch_start(&syncer.slices);
    return COMMAND_DONE;
}

/* --- registering ------------------------------------------------------------------------------ */

/* Returns {"NAMESPACE/NAME": {"service", "slices"}} for the Services that have changed since the last call, or for all
 * of them. One that is gone has no "service". */
static json_t *take_changes(bool wants_all)
{
    json_t *changes = json_object();
    const char *key;
    json_t *value;

    identify_cluster();
    json_object_update(syncer.services.changed,
                       wants_all ? syncer.services.objects : syncer.slices.changed);
    json_object_foreach(syncer.services.changed, key, value)
    {
        json_t *service = json_object_get(syncer.services.objects, key);

        if (service != nullptr || json_object_get(syncer.registered, key) != nullptr)
            json_object_set_new(changes, key,
                                json_pack("{s:O*, s:[]}", "service", service, "slices"));
    }
    if (json_object_size(changes) > 0) {
        json_object_foreach(syncer.slices.objects, key, value)
        {
            const json_t *change = json_object_get(changes, json_read_text(value, "service"));

            json_array_append(json_object_get(change, "slices"), value);
        }
    }
    json_object_clear(syncer.services.changed);
    json_object_clear(syncer.slices.changed);
    return changes;
}

/* Both map keys to answers, and may be nullptr. */
static void replace_instances(json_t *before, json_t *after)
{
    const char *key;
    json_t *answer;

    json_object_foreach(after, key, answer)
    {
        json_t *known = json_object_get(before, key);

        /* The set keeps its reference to an unchanged answer, so share that one. */
        if (json_equal(known, answer))
            json_object_set(after, key, known);
        else
            instance_set_put(&syncer.set, key, answer);
    }
    json_object_foreach(before, key, answer)
    {
        if (json_object_get(after, key) == nullptr)
            instance_set_remove(&syncer.set, key);
    }
}

static void register_changes(void)
{
    bool is_first = syncer.registered == nullptr;
    json_auto_t *changes = take_changes(is_first);
    const char *key;
    json_t *change;

    if (is_first) {
        report_notice("registering the endpoints of %zu Service%s", json_object_size(changes),
                      REPORT_PLURAL(json_object_size(changes)));
        syncer.registered = json_object();
    }
    json_object_foreach(changes, key, change)
    {
        const json_t *service = json_object_get(change, "service");
        json_auto_t *instances =
            service != nullptr
                ? endpoints_make_instances(service, json_object_get(change, "slices"))
                : nullptr;
        json_t *before = json_object_get(syncer.registered, key);

        if (service != nullptr && json_object_size(instances) == 0 &&
            (before == nullptr || json_object_size(before) > 0)) {
            report_notice("the Service %s has no instances, because no EndpointSlice has an IP "
                          "address%s for it",
                          key, json_object_get(service, "port") != nullptr ? " and its port" : "");
        }
        replace_instances(before, instances);
        if (instances != nullptr)
            json_object_set(syncer.registered, key, instances);
        else
            json_object_del(syncer.registered, key);
    }
}

static void withdraw_instances(void)
{
    const char *key;
    json_t *instances;

    report_notice("withdrawing the endpoints, because another replica has a newer list");
    json_object_foreach(syncer.registered, key, instances) replace_instances(instances, nullptr);
    json_decref(syncer.registered);
    syncer.registered = nullptr;
}

void syncer_refresh(struct micro_service *own, struct connection *c)
{
    bool serves;

    if (c == nullptr) {
        instance_set_fini(&syncer.set);
        json_decref(syncer.registered);
        syncer.registered = nullptr;
    }
    if (clock_now_ns() < syncer.refresh_ns)
        return; /* changes are registered in batches */
    syncer.refresh_ns = loop_after(INTERRUPT_POLL_MS);
    for (int fd; syncer.ready_fd >= 0 && (fd = accept(syncer.ready_fd, nullptr, nullptr)) >= 0;)
        close(fd);
    review_age(own);
    if (c == nullptr || !connection_is_open(c))
        return;
    if (syncer.set.connection == nullptr) {
        instance_set_init(&syncer.set, c);
        nats_client_subscribe(
            &c->client, &(struct nats_subscription){syncer.age_subject, .handle = compare_ages});
    }
    serves = syncer.confirmed_ns != 0 && clock_now_ns() >= syncer.outdated_until_ns;
    if (!serves && syncer.registered != nullptr)
        withdraw_instances();
    announce_age(c);
    if (serves)
        register_changes();
    if (instance_set_commit(&syncer.set) && serves && syncer.ready_fd >= 0)
        listen(syncer.ready_fd, SOMAXCONN);
}
