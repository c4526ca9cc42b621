#include "lookupd/discovery/api/endpoints.h"

#include "lib/base/metrics.h"
#include "lookupd/discovery/api/query.h"
#include "lookupd/http/problems.h"
#include "lookupd/registry/members/member.h"

#include <stdio.h>

#define DAEMON "natter_lookupd_"

/* --- metrics ---------------------------------------------------------------------------------- */

#define SERVICES_MAX 2000 /* beyond this number, each account gets an equal share of the series */
#define SERVICE_NAME_MAX 128 /* bytes */

struct service_series {
    struct buffer *out;
    const char *lead; /* the name of the metric, and of the first label */
    unsigned statuses;
    bool wants_down;
    uint32_t left; /* for this account */
    uint32_t count;
};

/* Leaves out names that ADR-32 does not allow. Two of them could become the same label. */
static bool put_service_sample(void *arg, const struct service *service)
{
    struct service_series *series = arg;
    char text[SUBJECTS_ACCOUNT_MAX + MEMBER_CLUSTER_MAX + 1];

    snprintf(text, sizeof text, "%.*s", BYTES_ARG(service->name));
    if ((service->down_since_wall_ns != 0) != series->wants_down ||
        service->name.len > SERVICE_NAME_MAX ||
        strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_") !=
            service->name.len)
        return true;
    if (series->left == 0 || series->count == 2 * SERVICES_MAX)
        return false;
    series->count++;
    series->left--;
    metrics_put_label(series->out, series->lead, text);
    snprintf(text, sizeof text, "%.*s", BYTES_ARG(service->account));
    metrics_put_label(series->out, ",account=", text);
    snprintf(text, sizeof text, "%.*s", BYTES_ARG(service->cluster));
    metrics_put_label(series->out, ",cluster=", text);
    buffer_printf(series->out, "} %u\n", service_count(service, series->statuses));
    return true;
}

/* The services that are down come first in each account. If there are more accounts than series, the others are left
 * out. A daemon that does not know the services writes none. */
static void put_service_samples(struct api_call *call, const char *lead, unsigned statuses)
{
    struct service_series series = {.out = &call->reply->body, .lead = lead, .statuses = statuses};
    const struct directory *directory = directory_of(call->registry);
    const struct directory_account *account;

    if (!instances_can_judge(call->registry))
        return;
    for (uint32_t at = 0; (account = table_next(&directory->accounts, &at)) != NULL;) {
        const struct directory_query query = {.account = account->name, .wants_empty = true};

        series.left = directory->services.count <= SERVICES_MAX
                          ? SERVICES_MAX
                          : (SERVICES_MAX - 1) / table_count(&directory->accounts) + 1;
        series.wants_down = true;
        directory_services(directory, &query, put_service_sample, &series);
        series.wants_down = false;
        if (table_count(&directory->accounts) <= SERVICES_MAX)
            directory_services(directory, &query, put_service_sample, &series);
    }
}

static void put_service_metrics(struct api_call *call)
{
    const struct directory *directory = directory_of(call->registry);
    struct buffer *out = &call->reply->body;

    metrics_put_single(out, DAEMON "service_instances", "gauge", "Running service instances.",
                       directory->instance_count);
    metrics_put_single(out, DAEMON "service_instances_refused", "gauge",
                       "Instances omitted because the directory is full.",
                       instances_of(call->registry)->refused_count);
    metrics_put_single(out, DAEMON "services_incomplete", "gauge",
                       "1 if the daemon is not in contact with all nodes, and may miss instances.",
                       directory->is_partial);
    metrics_put_single(out, DAEMON "services_in_doubt", "gauge",
                       "1 if the daemon has lost at least half of the nodes of a cluster.",
                       directory->is_in_doubt);
    metrics_put_head(out, DAEMON "service_healthy_instances", "gauge",
                     "Instances of a service that are ok or moving.");
    put_service_samples(call, DAEMON "service_healthy_instances{service=", DIRECTORY_HEALTHY);
    metrics_put_head(out, DAEMON "service_unhealthy_instances", "gauge",
                     "Instances of a service that are silent or failing.");
    put_service_samples(call, DAEMON "service_unhealthy_instances{service=", DIRECTORY_BROKEN);
}

/* --- problems --------------------------------------------------------------------------------- */

#define PARTIAL_NS (30 * CLOCK_NS_PER_SEC) /* a node that starts or ends is missed for less */
#define SERVICES_OF_ACCOUNT_MAX 20         /* so that one tenant cannot fill the list */

struct down_services {
    struct problems *problems;
    const struct directory_account *account; /* of the last one */
    uint32_t count_of_account;
};

static bool until_check_output(void *arg, const struct instance *instance)
{
    *(struct bytes *)arg = instance->stats.check_output;
    return instance->stats.check_output.len == 0;
}

static bool check_service(void *arg, const struct service *service)
{
    struct down_services *down = arg;
    struct problems *problems = down->problems;
    uint32_t broken = service_count(service, DIRECTORY_BROKEN);
    const struct problem problem = {.severity = broken > 0 ? CRITICAL : WARNING,
                                    .kind = "service_down",
                                    .since_wall_ns = service->down_since_wall_ns,
                                    .service = service->name,
                                    .account = service->account,
                                    .cluster = service->cluster};
    bool is_global = bytes_equal_str(service->account, REGISTRY_GLOBAL_ACCOUNT);
    const char *name = account_names_get(problems->registry, service->account);
    const struct directory_query query = {.account = service->account, .name = service->name};
    const struct directory_query failing = {.account = service->account,
                                            .cluster = service->cluster,
                                            .name = service->name,
                                            .statuses = DIRECTORY_STATUS(INSTANCE_FAILING)};
    struct bytes output = bytes_of("", 0);
    const char *state = broken > 0 ? "healthy instance. Each instance shows the reason"
                                   : "instance left. Start one";

    if (service->down_since_wall_ns == 0 ||
        (broken > 0 && !directory_can_answer(directory_of(problems->registry), &query)))
        return true;
    down->count_of_account = down->account == service->owner ? down->count_of_account + 1 : 1;
    down->account = service->owner;
    if (down->count_of_account > SERVICES_OF_ACCOUNT_MAX)
        return true;
    if (directory_instances(directory_of(problems->registry), &failing, until_check_output,
                            &output))
        state = "healthy instance. A check says: ";
    else
        output = bytes_of("", 0);
    problems_add(problems, problem, "The service '%.*s'%s%.*s%s%s%s has no %s%.*s.",
                 (int)(service->name.len < 128 ? service->name.len : 128), service->name.data,
                 is_global ? "" : " of account ", is_global ? 0 : (int)service->account.len,
                 service->account.data, name[0] == '\0' ? "" : " (", name,
                 name[0] == '\0' ? "" : ")", state, BYTES_ARG(output));
    return true;
}

/* Reports the first such instance of each account. */
static bool check_permissions(void *arg, const struct instance *instance)
{
    struct down_services *down = arg;
    const struct service *service = instance->service;
    const struct problem problem = {.severity = WARNING,
                                    .kind = "service_denied",
                                    .since_wall_ns = instance->status_since_wall_ns,
                                    .service = service->name,
                                    .account = service->account,
                                    .cluster = service->cluster};

    if (!instance->may_not_answer || down->account == service->owner)
        return true;
    down->account = service->owner;
    problems_add(down->problems, problem,
                 "Permissions prevent an instance of '%.*s' from replying, so it gets no traffic. "
                 "Its user needs $SRV.*.NAME.* and allow_responses.",
                 (int)(service->name.len < 128 ? service->name.len : 128), service->name.data);
    return true;
}

static void check_refused(struct problems *problems)
{
    const struct instances *instances = instances_of(problems->registry);
    const struct problem problem = {.severity = CRITICAL,
                                    .kind = "services_refused",
                                    .since_wall_ns = instances->refused_since_wall_ns};

    if (instances->refused_count > 0) {
        problems_add(problems, problem,
                     "The directory is full, and omits %u instances of the users that registered "
                     "the most. Look for service.refused in the log.",
                     instances->refused_count);
    }
}

static void check_services(struct problems *problems)
{
    const struct directory *directory = directory_of(problems->registry);
    const struct directory_query all = {.wants_empty = true};
    const struct directory_query silent = {.statuses = DIRECTORY_STATUS(INSTANCE_SILENT)};
    uint64_t since_ns = instances_of(problems->registry)->partial_since_wall_ns;
    struct problem partial = {
        .severity = WARNING, .kind = "services_incomplete", .since_wall_ns = since_ns};
    struct problem doubt = {.severity = WARNING,
                            .kind = "services_in_doubt",
                            .since_wall_ns = instances_of(problems->registry)->doubt_since_wall_ns};

    if (!instances_can_judge(problems->registry))
        return;
    check_refused(problems);
    directory_instances(directory, &silent, check_permissions,
                        &(struct down_services){.problems = problems});
    directory_services(directory, &all, check_service,
                       &(struct down_services){.problems = problems});
    if (directory->is_in_doubt && directory->instance_count > 0) {
        problems_add(problems, doubt,
                     "This daemon has lost at least half of the nodes, so lookups of their "
                     "services fail. If the nodes are permanently gone, use 'natter dismiss'.");
    }
    if (directory->is_partial && problems->registry->wall_ns > since_ns + PARTIAL_NS) {
        problems_add(
            problems, partial,
            "Instances may be missing: let every server of the cluster reach this daemon.");
    }
}

/* --- paths ------------------------------------------------------------------------------------ */

#define INSTANCES "account cluster status tag zone"
#define SERVICES INSTANCES " index wait" PAGED
/* The second line has no effect. Consul's clients send these to choose a server, or the order. */
#define CONSUL                                                                                     \
    "account cluster zone tag passing index wait dc token "                                        \
    "stale consistent cached near pretty"

static const struct api_route routes[] = {
    {HTTP_GET, ROLE_DISCOVERY, "/services", api_services_list, ONE_ACCOUNT, SERVICES},
    {HTTP_GET, ROLE_DISCOVERY, "/services/*", api_services_one, ONE_ACCOUNT, SERVICES},
    {HTTP_GET, ROLE_DISCOVERY, "/prometheus/services", api_prometheus_services, ONE_ACCOUNT,
     INSTANCES},
    {HTTP_GET, ROLE_DISCOVERY, "/prometheus/services/*", api_prometheus_services, ONE_ACCOUNT,
     INSTANCES},
    {HTTP_GET, ROLE_DISCOVERY, "/prometheus/nodes", api_prometheus_nodes, WHOLE_CLUSTER,
     "cluster zone port"},
    {HTTP_GET, ROLE_DISCOVERY, "/v1/catalog/services", api_consul_services, ONE_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_DISCOVERY, "/v1/catalog/service/*", api_consul_catalog, ONE_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_DISCOVERY, "/v1/health/service/*", api_consul_health, ONE_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_DISCOVERY, "/v1/health/checks/*", api_consul_checks, ONE_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_DISCOVERY, "/v1/health/state/*", api_consul_state, ONE_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_DISCOVERY, "/v1/catalog/nodes", api_consul_nodes, ONE_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_DISCOVERY, "/v1/catalog/datacenters", api_consul_datacenters, NO_ACCOUNT,
     CONSUL},
    {HTTP_GET, ROLE_DISCOVERY, "/v1/status/leader", api_consul_leader, NO_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_DISCOVERY, "/v1/agent/self", api_consul_self, NO_ACCOUNT, CONSUL},
    {.path = NULL},
};

const struct api_module discovery_api = {.routes = routes,
                                         .prefix = "/v1/",
                                         .answer_unknown = api_consul_other,
                                         .put_metrics = put_service_metrics,
                                         .find_problems = check_services};
