/* /prometheus/services and /prometheus/nodes: targets for Prometheus.
 *
 * The format is that of https://prometheus.io/docs/prometheus/latest/http_sd/. After an error, Prometheus keeps the
 * targets that it has. */
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/discovery/api/endpoints.h"
#include "lookupd/discovery/api/query.h"
#include "lookupd/registry/members/member.h"

#include <ctype.h>
#include <stdio.h>

#define LABEL "__meta_natter_"
#define MONITORING_PORT_USUAL 8222

/* Opens a group with one target, and its labels. <host> needs no escaping. */
static void begin_group(struct buffer *out, struct bytes host, unsigned port)
{
    bool needs_brackets = host.data[0] != '[' && memchr(host.data, ':', host.len) != NULL;

    json_put_open(out, NULL, '{');
    json_put_open(out, "targets", '[');
    BUFFER_FORMAT(out, needs_brackets ? "\"[%]" : "\"%", host);
    buffer_printf(out, ":%u\"", port);
    json_put_close(out, ']');
    json_put_open(out, "labels", '{');
}

static void end_group(struct buffer *out)
{
    json_put_close(out, '}');
    json_put_close(out, '}');
}

/* --- services --------------------------------------------------------------------------------- */

/* Prometheus refuses the whole answer if the name of one label has other characters than letters, digits and '_'. */
static void name_label(const char *key, char *out, size_t size)
{
    snprintf(out, size, LABEL "metadata_%s", key);
    for (char *at = out; *at != '\0'; at++) {
        if (!isalnum((unsigned char)*at))
            *at = '_';
    }
}

static void put_metadata_labels(struct buffer *out, const struct instance *instance)
{
    json_t *labels = json_object(); /* two keys can have the same label */
    char name[sizeof LABEL "metadata_" + MICRO_KEY_BYTES_MAX];
    bool lacks_memory = false;
    struct buffer text;
    json_t *metadata;
    json_t *value;
    const char *key;

    buffer_init(&text, API_ANSWER_MAX);
    query_put_metadata(&text, NULL, instance);
    metadata = json_read_with(buffer_bytes(&text), JSON_ALLOW_NUL, &lacks_memory);
    out->has_failed |= text.has_failed || (metadata == NULL && lacks_memory);
    json_object_foreach(metadata, key, value)
    {
        name_label(key, name, sizeof name);
        out->has_failed |= json_object_set(labels, name, value) != 0;
    }
    json_object_foreach(labels, key, value) json_put_str(out, key, json_string_value(value));
    json_decref(metadata);
    json_decref(labels);
    buffer_fini(&text);
}

static bool put_instance(void *arg, const struct instance *instance)
{
    const struct api_call *call = arg;
    struct buffer *out = &call->reply->body;
    char tags[MICRO_METADATA_BYTES_MAX + 3];

    if (instance->address.kind == INSTANCE_ADDRESS_NONE || instance->profile.port == 0)
        return true;
    /* With commas at both ends, as Prometheus lists Consul's tags: ".*,primary,.*" matches. */
    snprintf(tags, sizeof tags, ",%.*s,", BYTES_ARG(instance->profile.tags));
    for (char *at = tags; (at = strchr(at, MICRO_TAG_SEPARATOR)) != NULL;)
        *at = ',';
    begin_group(out, instance->address.text, instance->profile.port);
    json_put_text(out, LABEL "service", instance->service->name);
    json_put_text(out, LABEL "id", instance->id);
    json_put_text(out, LABEL "account", instance->service->account);
    json_put_str_if(out, LABEL "account_name",
                    account_names_get(call->registry, instance->service->account));
    json_put_text(out, LABEL "cluster", instance->service->cluster);
    json_put_str(out, LABEL "node", instance->node->name);
    json_put_str(out, LABEL "zone", instance->zone);
    json_put_str(out, LABEL "status", instance_status_name(instance->status));
    json_put_text_if(out, LABEL "version", instance->profile.version);
    json_put_str_if(out, LABEL "tags", instance->profile.tags.len > 0 ? tags : "");
    put_metadata_labels(out, instance);
    end_group(out);
    return !out->has_failed;
}

void api_prometheus_services(struct api_call *call)
{
    struct buffer *out = &call->reply->body;
    struct query query;

    if (!query_read(call, &query) || !query_is_known(call, &query))
        return;
    json_put_open(out, NULL, '[');
    directory_instances(query.directory, &query.selects, put_instance, call);
    json_put_close(out, ']');
}

/* --- nodes ------------------------------------------------------------------------------------ */

static void put_node(struct api_call *call, const struct member *m, unsigned port)
{
    struct buffer *out = &call->reply->body;
    const char *colon = strrchr(m->remote, ':');

    begin_group(out, bytes_of(m->remote, (size_t)(colon - m->remote)), port);
    json_put_str(out, LABEL "node", member_name(m));
    json_put_str(out, LABEL "id", m->info.server_id);
    json_put_str(out, LABEL "cluster", member_cluster(m));
    json_put_str(out, LABEL "zone", m->zone);
    json_put_str(out, LABEL "kind", member_is_natter(m) ? "natter" : "nats-server");
    json_put_str(out, LABEL "state", member_state_name(member_state(call->registry, m)));
    json_put_str(out, LABEL "version", m->info.version);
    end_group(out);
}

/* Nodes do not announce their monitoring port, so the request names it. */
void api_prometheus_nodes(struct api_call *call)
{
    const struct number_range ports = {.usual = MONITORING_PORT_USUAL, .min = 1, .max = UINT16_MAX};
    char cluster[CALL_CLUSTER_SIZE];
    char zone[CALL_ZONE_SIZE];
    uint64_t port;

    if (!call_text(call, "cluster", cluster, sizeof cluster) ||
        !call_text(call, "zone", zone, sizeof zone) || !call_number(call, "port", ports, &port) ||
        !query_is_known(call, NULL))
        return;
    json_put_open(&call->reply->body, NULL, '[');
    for (const struct member *m = call->registry->members; m != NULL; m = m->next) {
        if (call_wants(cluster, member_cluster(m)) && call_wants(zone, m->zone))
            put_node(call, m, (unsigned)port);
    }
    json_put_close(&call->reply->body, ']');
}
