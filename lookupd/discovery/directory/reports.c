#include "lookupd/discovery/directory/reports.h"

#include "lib/json/put.h"
#include "lookupd/registry/members/events.h"
#include "lookupd/registry/members/incident_watch.h"

#include <stdio.h>

static void begin_service_event(struct buffer *data, const struct service *service)
{
    events_begin(data, service->account);
    json_put_text(data, "service", service->name);
}

static void add_service_event(struct registry *registry, const struct service *service,
                              const char *type, struct buffer *data)
{
    const struct event_scope scope = {.cluster = service->cluster, .account = service->account};

    events_add(registry, &scope, type, data);
}

static void begin_instance_event(struct buffer *data, const struct instance *instance)
{
    begin_service_event(data, instance->service);
    json_put_text(data, "id", instance->id);
    json_put_open(data, "node", '{');
    json_put_str(data, "id", instance->node->id);
    json_put_str(data, "name", instance->node->name);
    json_put_str(data, "zone", instance->node->zone);
    json_put_close(data, '}');
}

void report_instance(struct registry *registry, const struct instance *instance, const char *type)
{
    struct buffer data;

    begin_instance_event(&data, instance);
    add_service_event(registry, instance->service, type, &data);
}

void report_instance_changed(struct registry *registry, const struct instance *instance)
{
    char reason[INSTANCE_REASON_SIZE];
    struct buffer data;

    begin_instance_event(&data, instance);
    json_put_str(&data, "status", instance_status_name(instance->status));
    json_put_text_if(&data, "reason", instance_reason(instance, reason));
    json_put_text_if(&data, "address", instance->address.text);
    json_put_number_if(&data, "port", instance->profile.port);
    add_service_event(registry, instance->service, "service.changed", &data);
}

void report_service(struct registry *registry, const struct service *service)
{
    struct buffer data;

    begin_service_event(&data, service);
    add_service_event(registry, service,
                      service->down_since_wall_ns != 0 ? "service.down" : "service.up", &data);
}

/* --- incidents -------------------------------------------------------------------------------- */

/* <instance> may be NULL. */
static void record_service(struct registry *registry, struct incident incident,
                           const struct service *service, const struct instance *instance)
{
    char texts[INCIDENT_TEXTS][INCIDENT_TEXT_MAX + 1];
    char reason[INSTANCE_REASON_SIZE];
    struct bytes parts[INCIDENT_TEXTS] = {[INCIDENT_CLUSTER] = service->cluster,
                                          [INCIDENT_ACCOUNT] = service->account,
                                          [INCIDENT_SERVICE] = service->name};

    if (instance != NULL) {
        parts[INCIDENT_INSTANCE] = instance->id;
        parts[INCIDENT_NODE] = bytes_of_str(instance->node->name);
        parts[INCIDENT_NODE_ID] = bytes_of_str(instance->node->id);
        parts[INCIDENT_REASON] = instance_reason(instance, reason);
    }
    for (size_t i = 0; i < INCIDENT_TEXTS; i++) {
        if (parts[i].len == 0)
            continue;
        snprintf(texts[i], sizeof texts[i], "%.*s", BYTES_ARG(parts[i]));
        incident.texts[i] = texts[i];
    }
    incident_watch_record(registry, incident);
}

void report_service_incident(struct registry *registry, struct service *service)
{
    bool is_down = service->down_since_wall_ns != 0;
    const struct incident incident = {.kind = is_down ? INCIDENT_SERVICE_DOWN : INCIDENT_SERVICE_UP,
                                      .at_ns = is_down ? service->down_since_wall_ns
                                                       : registry->wall_ns};

    if (is_down == service->has_incident || (is_down && !instances_can_judge(registry)))
        return;
    service->has_incident = is_down;
    record_service(registry, incident, service, NULL);
}

void report_instance_incident(struct registry *registry, struct instance *instance)
{
    bool is_broken = (DIRECTORY_STATUS(instance->status) & DIRECTORY_BROKEN) != 0;
    const struct incident incident = {.kind = is_broken ? INCIDENT_INSTANCE_BROKEN
                                                        : INCIDENT_INSTANCE_RECOVERED,
                                      .at_ns = instance->status_since_wall_ns};

    if (is_broken == instance->has_incident ||
        (is_broken && registry->wall_ns < incident.at_ns + INSTANCES_LASTING_NS))
        return;
    instance->has_incident = is_broken;
    record_service(registry, incident, instance->service, instance);
}
