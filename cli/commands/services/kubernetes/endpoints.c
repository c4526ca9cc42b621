#include "cli/commands/services/kubernetes/endpoints.h"

#include "cli/base/report.h"
#include "cli/client/micro_service.h"
#include "lib/json/read.h"

#include <stdlib.h>

#define LABEL_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-"

static json_t *dump_compactly(const json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT);
    json_t *string = json_string_nocheck(text);

    free(text);
    return string;
}

/* --- Services --------------------------------------------------------------------------------- */

/* Pods may register NAMESPACE and NAMESPACE_SERVICEACCOUNT. No namespace has '_' in its name, so these are its own. */
static bool may_take_name(const char *namespace, const char *name, const json_t *grants)
{
    json_auto_t *grant = json_sprintf("%s=%s", namespace, name);
    json_auto_t *any = json_sprintf("%s=*", namespace);
    struct bytes rest = bytes_of_str(name);

    if (bytes_skip(&rest, namespace) &&
        (rest.len == 0 || (bytes_skip(&rest, "_") && rest.len > 0 &&
                           strspn(rest.data, LABEL_CHARACTERS) == rest.len)))
        return true;
    return json_object_get(grants, json_string_value(grant)) != nullptr ||
           json_object_get(grants, json_string_value(any)) != nullptr;
}

/* <wanted> is the name or number of one of the Service's <ports>; nullptr selects the first. */
static const json_t *find_service_port(const json_t *ports, const char *wanted)
{
    for (size_t i = 0; i < json_array_size(ports); i++) {
        const json_t *port = json_array_get(ports, i);
        char number[24];

        snprintf(number, sizeof number, "%lld", json_read_signed(port, "port"));
        if (wanted == nullptr || strcmp(wanted, json_read_text(port, "name")) == 0 ||
            strcmp(wanted, number) == 0)
            return port;
    }
    return nullptr;
}

/* Half of the limit is left for the other metadata, all of which Kubernetes limits to 253 bytes. */
static_assert(MICRO_METADATA_BYTES_MAX / 2 == 8192, "the error below names the limit");

json_t *endpoints_reduce_service(const json_t *object, const json_t *grants)
{
    const json_t *metadata = json_object_get(object, "metadata");
    const json_t *annotations = json_object_get(metadata, "annotations");
    const char *namespace = json_read_text(metadata, "namespace");
    const char *own_name = json_read_text(metadata, "name");
    const char *name = json_read_text_or_null(annotations, "natter/name");
    const char *tags = json_read_text_or_null(annotations, "natter/tags");
    const char *wanted_port = json_read_text_or_null(annotations, "natter/port");
    const json_t *spec = json_object_get(object, "spec");
    const json_t *port = find_service_port(json_object_get(spec, "ports"), wanted_port);
    json_auto_t *default_name = json_sprintf("%s_%s", namespace, own_name);
    char what[200];

    snprintf(what, sizeof what, "skipping the Service %s/%s: natter/name", namespace, own_name);
    if (name != nullptr && !micro_service_check_name(what, name))
        return nullptr;
    if (name != nullptr && !may_take_name(namespace, name, grants)) {
        report_error("%s must be %s or %s_NAME, unless the syncer has the grant %s=%s", what,
                     namespace, namespace, namespace, name);
    } else if (strcmp(json_read_text(spec, "type"), "ExternalName") == 0) {
        report_error("skipping the Service %s/%s: an ExternalName has no endpoints; register its "
                     "host with 'natter register --address'",
                     namespace, own_name);
    } else if (wanted_port != nullptr && port == nullptr) {
        report_error("skipping the Service %s/%s: natter/port must be the name or number of one of "
                     "its ports",
                     namespace, own_name);
    } else if (tags != nullptr && strlen(tags) > MICRO_METADATA_BYTES_MAX / 2) {
        report_error("skipping the Service %s/%s: natter/tags can have at most 8192 bytes",
                     namespace, own_name);
    } else {
        return json_pack("{s:o, s:s, s:s*, s:O*, s:{s:s, s:s, s:s*}}", "service",
                         json_sprintf("%s/%s", namespace, own_name), "name",
                         name != nullptr ? name : json_string_value(default_name), "port",
                         port != nullptr ? json_read_text(port, "name") : nullptr, "family",
                         json_array_get(json_object_get(spec, "ipFamilies"), 0), "metadata",
                         "kubernetes_namespace", namespace, "kubernetes_service", own_name, "tags",
                         tags);
    }
    return nullptr;
}

/* --- slices ----------------------------------------------------------------------------------- */

/* Without conditions, an endpoint is ready. With publishNotReadyAddresses, a terminating one is "ready" too. */
static const char *find_failure(const json_t *conditions)
{
    if (json_is_true(json_object_get(conditions, "terminating")))
        return "it is terminating";
    return json_is_false(json_object_get(conditions, "ready")) ? "it is not ready" : "";
}

enum { ADDRESS, FAILURE, ZONE, POD, NODE };

/* The syncer keeps the slices of all Services, because only those of Kubernetes's own controller carry the labels of
 * their Service. So it keeps them as short texts. */
json_t *endpoints_reduce_slice(const json_t *object)
{
    const json_t *metadata = json_object_get(object, "metadata");
    const json_t *endpoints = json_object_get(object, "endpoints");
    const json_t *ports = json_object_get(object, "ports");
    const char *type = json_read_text(object, "addressType");
    json_auto_t *rows = json_array();
    json_auto_t *numbers = json_object();
    json_auto_t *content = json_pack("{s:O, s:O}", "rows", rows, "ports", numbers);

    /* Like kube-proxy, ignore FQDN slices, and all but the first address: the API defines no meaning for them. */
    if (strcmp(type, "IPv4") != 0 && strcmp(type, "IPv6") != 0)
        return nullptr;
    for (size_t i = 0; i < json_array_size(ports); i++) {
        const json_t *port = json_array_get(ports, i);

        json_object_set_new(numbers, json_read_text(port, "name"),
                            json_integer(json_read_signed(port, "port")));
    }
    for (size_t i = 0; i < json_array_size(endpoints); i++) {
        const json_t *endpoint = json_array_get(endpoints, i);
        const json_t *target = json_object_get(endpoint, "targetRef");
        const char *address =
            json_string_value(json_array_get(json_object_get(endpoint, "addresses"), 0));
        bool is_pod = strcmp(json_read_text(target, "kind"), "Pod") == 0;

        /* The address becomes part of a subject. */
        if (address == nullptr || !micro_service_is_host(address))
            continue;
        json_array_append_new(rows, json_pack("[s, s, s, s, s]", address,
                                              find_failure(json_object_get(endpoint, "conditions")),
                                              json_read_text(endpoint, "zone"),
                                              is_pod ? json_read_text(target, "name") : "",
                                              json_read_text(endpoint, "nodeName")));
    }
    return json_pack(
        "{s:s, s:s, s:o, s:o}", "uid", json_read_text(metadata, "uid"), "family", type, "service",
        json_sprintf("%s/%s", json_read_text(metadata, "namespace"),
                     json_read_text(json_object_get(metadata, "labels"), ENDPOINTS_SLICE_LABEL)),
        "content", dump_compactly(content));
}

/* --- instances -------------------------------------------------------------------------------- */

static const char *column(const json_t *row, size_t index)
{
    return json_string_value(json_array_get(row, index));
}

/* An endpoint can be in two slices while it moves between them. It passes if either copy does, because the failure of a
 * passing one is empty, and so comes first. */
static bool precedes(const json_t *row, const json_t *other)
{
    int order = 0;

    for (size_t i = FAILURE; i <= NODE && order == 0; i++)
        order = strcmp(column(row, i), column(other, i));
    return order < 0;
}

static json_t *make_answer(const json_t *service, const char *id, const json_t *row, uint32_t port)
{
    json_auto_t *metadata = json_deep_copy(json_object_get(service, "metadata"));
    const char *failure = column(row, FAILURE);
    json_auto_t *answer =
        json_pack("{s:s, s:s, s:s, s:b, s:s, s:O, s:[{s:{s:s, s:s}}]}", "name",
                  json_read_text(service, "name"), "id", id, "version", "0.0.0", MICRO_REPLICATED,
                  true, MICRO_ZONE, column(row, ZONE), "metadata", metadata, "endpoints", "data",
                  "check", *failure == '\0' ? "passing" : "failing", "output", failure);

    if (*column(row, POD) != '\0')
        json_object_set_new(metadata, "kubernetes_pod", json_string(column(row, POD)));
    if (*column(row, NODE) != '\0')
        json_object_set_new(metadata, "kubernetes_node", json_string(column(row, NODE)));
    (void)micro_service_add_metadata(metadata, column(row, ADDRESS), port, nullptr);
    return dump_compactly(answer);
}

/* The instances of one Service so far. */
struct collection {
    const json_t *service;
    json_t *instances;
    json_t *rows_by_id;
    json_t *pods; /* a key for each one that has an instance in the Service's first family */
};

static void add_slice(struct collection *c, const json_t *slice, bool is_first_family)
{
    json_auto_t *content = json_read(bytes_of_str(json_read_text(slice, "content")));
    const char *port_name = json_read_text_or_null(c->service, "port");
    const json_t *rows = json_object_get(content, "rows");
    const json_t *number = json_object_get(json_object_get(content, "ports"), port_name);
    uint32_t port = (uint16_t)json_integer_value(number);

    /* Pods that lack a named target port are in a slice without that port, and get no traffic. */
    if (port_name != nullptr && number == nullptr)
        return;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        const json_t *other;
        char id[200], key[400];

        if (is_first_family && *column(row, POD) != '\0')
            json_object_set_new(c->pods, column(row, POD), json_null());
        else if (json_object_get(c->pods, column(row, POD)) != nullptr)
            continue;
        snprintf(id, sizeof id, "%s_%.45s_%u", json_read_text(c->service, "service"),
                 column(row, ADDRESS), port);
        for (char *at = id; (at = strpbrk(at, "/.:")) != nullptr;)
            *at = *at == '/' ? '_' : '-';
        other = json_object_get(c->rows_by_id, id);
        if (other != nullptr && !precedes(row, other))
            continue;
        json_object_set(c->rows_by_id, id, row);
        snprintf(key, sizeof key, "%s.%s", json_read_text(c->service, "name"), id);
        json_object_set_new(c->instances, key, make_answer(c->service, id, row, port));
    }
}

/* A dual-stack pod is in a slice of each family, but is one instance. */
json_t *endpoints_make_instances(const json_t *service, const json_t *slices)
{
    const json_t *family = json_object_get(service, "family");
    json_auto_t *rows_by_id = json_object();
    json_auto_t *pods = json_object();
    struct collection c = {service, json_object(), rows_by_id, pods};

    for (int pass = 0; pass < 2; pass++) {
        for (size_t i = 0; i < json_array_size(slices); i++) {
            const json_t *slice = json_array_get(slices, i);
            bool is_first_family = json_equal(family, json_object_get(slice, "family"));

            if (is_first_family == (pass == 0))
                add_slice(&c, slice, is_first_family);
        }
    }
    return c.instances;
}
