/* /v1: the part of Consul's HTTP API that load balancers read.
 *
 * The answers follow those of Consul 1.7; tests/integration/discovery/consul_clients.test.js compares them. Each
 * instance has one check. Consul's "Node" is the machine of the instance, which its address names. */
#include "lib/base/text.h"
#include "lib/json/put.h"
#include "lookupd/discovery/api/endpoints.h"
#include "lookupd/discovery/api/query.h"
#include "lookupd/registry/members/member.h"

#include <stdio.h>
#include <stdlib.h>

#define WEIGHTS "{\"Passing\":1,\"Warning\":1}"

struct answer {
    struct query query;
    struct buffer *out;
    const char *datacenter;
    const char *only_status; /* of the checks to list; NULL: any */
    uint64_t replied_ns;     /* not 0 if it lists held instances: see directory_can_hold() */
    json_t *listed;          /* the names so far, in a list without repeats */
};

/* As in Consul, DNS serves an instance with a warning, but a query for "passing" omits it. GitLab relies on that to
 * tell its primary database from the replicas. */
static const char *check_status_of(const struct answer *answer, const struct instance *instance)
{
    if (answer->replied_ns != 0 && directory_is_held(instance, answer->replied_ns))
        return "warning";
    if ((DIRECTORY_STATUS(instance->status) & DIRECTORY_HEALTHY) == 0)
        return "critical";
    return instance->stats.has_warning ? "warning" : "passing";
}

static bool is_omitted(const struct answer *answer, const struct instance *instance)
{
    return answer->only_status != NULL &&
           strcmp(answer->only_status, check_status_of(answer, instance)) != 0;
}

/* "passing" without a value means true. */
static bool read_passing(struct api_call *call, struct answer *answer)
{
    char text[8];
    enum http_parameter found = http_request_parameter(call->request, "passing", text, sizeof text);
    struct bytes value = bytes_of_str(found == HTTP_PARAMETER_FOUND ? text : "?");

    if (found == HTTP_PARAMETER_MISSING || bytes_equal_str(value, "0") ||
        bytes_equal_nocase(value, "false"))
        return true;
    answer->query.selects.statuses = DIRECTORY_HEALTHY;
    answer->only_status = "passing";
    if (value.len == 0 || bytes_equal_str(value, "1") || bytes_equal_nocase(value, "true"))
        return true;
    call_refuse(call, 400, "INVALID_ARG_PASSING");
    return false;
}

/* "dc" is the option datacenter, or the name of a cluster. Consul answers others with 500. */
static bool read_datacenter(struct api_call *call, struct answer *answer)
{
    char name[sizeof call->cluster];

    if (!call_text(call, "dc", name, sizeof name))
        return false;
    if (name[0] == '\0' || strcmp(name, answer->datacenter) == 0)
        return true;
    answer->datacenter = memcpy(call->cluster, name, sizeof name);
    answer->query.selects.cluster = bytes_of_str(call->cluster);
    if (registry_has_cluster(call->registry, answer->query.selects.cluster) ||
        directory_has_service(answer->query.directory, &answer->query.selects))
        return true;
    call_explain(call, 500, "UNKNOWN_DATACENTER",
                 "No path to datacenter: name a cluster, or set the daemon's option datacenter.");
    return false;
}

/* Traefik polls the health of each service without "passing", and applies no change to any route if one request fails.
 * So in place of 503 it gets the instances that it would have kept, with a warning, which it accepts by default. A
 * blocking query concerns only its own service, and keeps the 503. */
static bool hold_instances(struct api_call *call, struct answer *answer)
{
    struct query *query = &answer->query;
    uint64_t replied_ns;
    char index[32];

    if (query->selects.statuses != 0 ||
        http_request_parameter(call->request, "index", index, sizeof index) !=
            HTTP_PARAMETER_MISSING ||
        directory_can_answer(query->directory, &query->selects) ||
        !directory_can_hold(query->directory, &query->selects, &replied_ns))
        return false;
    answer->replied_ns = replied_ns;
    call->reply->is_last = true; /* another daemon may know better */
    /* Not the index of these instances, so that a blocking query learns when the warnings end. */
    snprintf(query->index, sizeof query->index, "1");
    return true;
}

static bool put_health_entry(void *arg, const struct instance *instance);

/* <statuses>: as in struct directory_query. */
static bool begin_answer(struct api_call *call, struct answer *answer, unsigned statuses,
                         bool may_hold)
{
    *answer = (struct answer){.out = &call->reply->body,
                              .datacenter = call->registry->options->datacenter};
    if (!query_read(call, &answer->query))
        return false;
    answer->query.selects.statuses = statuses;
    answer->query.selects.ignores_case = true;
    if (!read_passing(call, answer) || !read_datacenter(call, answer) ||
        !((may_hold && hold_instances(call, answer)) || query_is_due(call, &answer->query)))
        return false;
    /* Consul's client for Go refuses an answer without the last two. */
    snprintf(call->reply->fields, sizeof call->reply->fields,
             "X-Consul-Index: %s\r\nX-Consul-KnownLeader: true\r\nX-Consul-LastContact: 0\r\n",
             answer->query.index);
    return true;
}

static void list_instances(struct api_call *call, directory_instance_fn *put, unsigned statuses,
                           const char *only_status)
{
    struct answer answer;

    if (!begin_answer(call, &answer, statuses, put == put_health_entry))
        return;
    if (only_status != NULL)
        answer.only_status = only_status;
    json_put_open(answer.out, NULL, '[');
    directory_instances(answer.query.directory, &answer.query.selects, put, &answer);
    json_put_close(answer.out, ']');
    json_decref(answer.listed);
}

static struct bytes machine_of(const struct instance *instance)
{
    return instance->address.text.len > 0 ? instance->address.text : instance->id;
}

/* Consul's watches ignore an answer that equals the one before, so ModifyIndex has to change with the index. */
static void end_entry(const struct answer *answer)
{
    json_put_number(answer->out, "CreateIndex", 1);
    json_put_raw(answer->out, "ModifyIndex", bytes_of_str(answer->query.index));
    json_put_close(answer->out, '}');
}

static void put_node_members(const struct answer *answer, const struct instance *instance,
                             const char *meta_name)
{
    struct buffer *out = answer->out;

    json_put_str(out, "ID", "");
    json_put_text(out, "Node", machine_of(instance));
    json_put_text(out, "Address", instance->address.text);
    json_put_str(out, "Datacenter", answer->datacenter);
    json_put_raw(out, "TaggedAddresses", bytes_of_str("{}"));
    json_put_open(out, meta_name, '{');
    json_put_str_if(out, "zone", instance->zone);
    json_put_close(out, '}');
}

/* --- GET /v1/catalog/services ----------------------------------------------------------------- */

/* The instances of all services with one name follow each other. */
struct tag_lists {
    struct buffer *out;
    struct bytes name;  /* empty before the first instance */
    struct buffer tags; /* an array of struct bytes */
};

static int compare_tags(const void *left, const void *right)
{
    return text_compare(*(const struct bytes *)left, *(const struct bytes *)right);
}

static void put_tag_list(struct tag_lists *lists)
{
    struct bytes *tags = (void *)lists->tags.data;
    size_t count = lists->tags.len / sizeof *tags;

    if (lists->name.len == 0)
        return;
    if (count > 0)
        qsort(tags, count, sizeof *tags, compare_tags);
    json_put_text(lists->out, NULL, lists->name);
    buffer_put_str(lists->out, ":[");
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || !bytes_equal(tags[i - 1], tags[i]))
            json_put_text(lists->out, NULL, tags[i]);
    }
    json_put_close(lists->out, ']');
    lists->out->has_failed |= lists->tags.has_failed;
    buffer_fini(&lists->tags);
}

static bool collect_tags(void *arg, const struct instance *instance)
{
    struct tag_lists *lists = arg;

    if (!bytes_equal(lists->name, instance->service->name))
        put_tag_list(lists);
    lists->name = instance->service->name;
    for (struct bytes rest = instance->profile.tags; rest.len > 0;) {
        struct bytes tag = bytes_take_until(&rest, MICRO_TAG_SEPARATOR);

        buffer_put(&lists->tags, bytes_of((const char *)&tag, sizeof tag));
    }
    return !lists->out->has_failed;
}

void api_consul_services(struct api_call *call)
{
    struct tag_lists lists = {.out = &call->reply->body};
    struct answer answer;

    if (!begin_answer(call, &answer, 0, false))
        return;
    answer.query.selects.near = bytes_of_str("");
    buffer_init(&lists.tags, API_ANSWER_MAX);
    json_put_open(lists.out, NULL, '{');
    directory_instances(answer.query.directory, &answer.query.selects, collect_tags, &lists);
    put_tag_list(&lists);
    json_put_close(lists.out, '}');
}

/* --- GET /v1/catalog/service/NAME ------------------------------------------------------------- */

static bool put_catalog_entry(void *arg, const struct instance *instance)
{
    const struct answer *answer = arg;
    struct buffer *out = answer->out;

    json_put_open(out, NULL, '{');
    put_node_members(answer, instance, "NodeMeta");
    json_put_str(out, "ServiceKind", "");
    json_put_text(out, "ServiceID", instance->id);
    json_put_text(out, "ServiceName", instance->service->name);
    query_put_tags(out, "ServiceTags", instance);
    json_put_text(out, "ServiceAddress", instance->address.text);
    json_put_number(out, "ServicePort", instance->profile.port);
    query_put_metadata(out, "ServiceMeta", instance);
    json_put_raw(out, NULL,
                 bytes_of_str("\"ServiceTaggedAddresses\":{},\"ServiceWeights\":" WEIGHTS
                              ",\"ServiceEnableTagOverride\":false,\"ServiceProxy\":{},"
                              "\"ServiceConnect\":{}"));
    end_entry(answer);
    return !out->has_failed;
}

void api_consul_catalog(struct api_call *call)
{
    list_instances(call, put_catalog_entry, 0, NULL);
}

/* --- GET /v1/health/checks/NAME, state/STATE, service/NAME ------------------------------------ */

static bool put_check(void *arg, const struct instance *instance)
{
    struct answer *answer = arg;
    struct buffer *out = answer->out;
    char reason[INSTANCE_REASON_SIZE];
    char id[sizeof "service:" + SUBJECTS_WORD_MAX];

    if (is_omitted(answer, instance))
        return true;
    snprintf(id, sizeof id, "service:%.*s", BYTES_ARG(instance->id));
    json_put_open(out, NULL, '{');
    json_put_text(out, "Node", machine_of(instance));
    json_put_str(out, "CheckID", id);
    json_put_str(out, "Name", "natter");
    json_put_str(out, "Status", check_status_of(answer, instance));
    json_put_str(out, "Notes", instance_status_name(instance->status));
    json_put_text(out, "Output",
                  answer->query.shows_details ? instance_reason(instance, reason)
                                              : bytes_of("", 0));
    json_put_text(out, "ServiceID", instance->id);
    json_put_text(out, "ServiceName", instance->service->name);
    query_put_tags(out, "ServiceTags", instance);
    json_put_raw(out, NULL, bytes_of_str("\"Type\":\"\",\"Definition\":{}"));
    end_entry(answer);
    return !out->has_failed;
}

void api_consul_checks(struct api_call *call)
{
    list_instances(call, put_check, 0, NULL);
}

void api_consul_state(struct api_call *call)
{
    unsigned statuses = DIRECTORY_STATUS(INSTANCE_STATUSES); /* no instance has it */
    const char *only_status = strcmp(call->name, "passing") == 0   ? "passing"
                              : strcmp(call->name, "warning") == 0 ? "warning"
                                                                   : NULL;

    if (strcmp(call->name, "any") == 0)
        statuses = ~0U; /* not 0, since fabio routes by these: see directory_can_answer() */
    else if (only_status != NULL)
        statuses = DIRECTORY_HEALTHY;
    else if (strcmp(call->name, "critical") == 0)
        statuses = ~DIRECTORY_HEALTHY;
    call->name[0] = '\0';
    list_instances(call, put_check, statuses, only_status);
}

static bool put_health_entry(void *arg, const struct instance *instance)
{
    struct answer *answer = arg;
    struct buffer *out = answer->out;

    if (is_omitted(answer, instance))
        return true;
    json_put_open(out, NULL, '{');
    json_put_open(out, "Node", '{');
    put_node_members(answer, instance, "Meta");
    end_entry(answer);
    json_put_open(out, "Service", '{');
    json_put_text(out, "ID", instance->id);
    json_put_text(out, "Service", instance->service->name);
    query_put_tags(out, "Tags", instance);
    json_put_text(out, "Address", instance->address.text);
    json_put_number(out, "Port", instance->profile.port);
    query_put_metadata(out, "Meta", instance);
    json_put_raw(out, NULL,
                 bytes_of_str("\"TaggedAddresses\":{},\"Weights\":" WEIGHTS
                              ",\"EnableTagOverride\":false,\"Proxy\":{},\"Connect\":{}"));
    end_entry(answer);
    json_put_open(out, "Checks", '[');
    (void)put_check(answer, instance);
    json_put_close(out, ']');
    json_put_close(out, '}');
    return !out->has_failed;
}

void api_consul_health(struct api_call *call)
{
    list_instances(call, put_health_entry, 0, NULL);
}

/* --- the other paths -------------------------------------------------------------------------- */

static bool put_machine(void *arg, const struct instance *instance)
{
    struct answer *answer = arg;
    struct bytes name = machine_of(instance);

    if (answer->listed == NULL)
        answer->listed = json_object();
    if (json_object_getn(answer->listed, name.data, name.len) == NULL) {
        answer->out->has_failed |=
            json_object_setn_new_nocheck(answer->listed, name.data, name.len, json_null()) != 0;
        json_put_open(answer->out, NULL, '{');
        put_node_members(answer, instance, "Meta");
        end_entry(answer);
    }
    return !answer->out->has_failed;
}

void api_consul_nodes(struct api_call *call)
{
    list_instances(call, put_machine, 0, NULL);
}

/* Consul clients ask each datacenter in this list. With the names of clusters, they would find each instance twice. */
void api_consul_datacenters(struct api_call *call)
{
    json_put_list(&call->reply->body, NULL, &call->registry->options->datacenter, 1);
}

/* Consul clients wait until this is not empty. Each daemon decides alone. */
void api_consul_leader(struct api_call *call)
{
    buffer_printf(&call->reply->body, "\"127.0.0.1:%u\"", call->registry->route_port);
}

void api_consul_self(struct api_call *call)
{
    struct buffer *out = &call->reply->body;

    buffer_put_str(out, "{\"Config\":{");
    json_put_str(out, "Datacenter", call->registry->options->datacenter);
    json_put_str(out, "NodeName", call->registry->name);
    buffer_put_str(out, "}}");
}

/* No key exists. A request for one blocks like that for a service whose name is impossible. */
void api_consul_other(struct api_call *call)
{
    struct answer answer;

    if (call->request->method != HTTP_GET ||
        !bytes_start_with(call->request->path, bytes_of_str("/v1/kv/"))) {
        call_explain(call, 501, "NOT_IMPLEMENTED",
                     "This is natter-lookupd. It implements only the service discovery queries of "
                     "Consul's API. To register a service, use 'natter register'.");
        return;
    }
    snprintf(call->name, sizeof call->name, ".");
    if (begin_answer(call, &answer, 0, false)) {
        call->reply->status = 404;
        buffer_put_str(answer.out, "[]");
    }
}
