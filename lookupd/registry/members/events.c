#include "lookupd/registry/members/events.h"

#include "lib/base/log.h"
#include "lib/json/put.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

/* --- writing one event ------------------------------------------------------------------------ */

static void begin_event(struct buffer *data)
{
    buffer_init(data, EVENT_LOG_DATA_MAX);
}

static void add_event(struct registry *registry, const struct event_scope *scope, const char *type,
                      struct buffer *data)
{
    if (data->has_failed)
        event_log_lose(&registry->events);
    else
        event_log_add(&registry->events, type, scope, buffer_bytes(data), registry->wall_ns);
    buffer_fini(data);
}

/* Events about a node concern every account. */
static void add_node_event(struct registry *registry, const struct member *member, const char *type,
                           struct buffer *data)
{
    const struct event_scope scope = {.cluster = bytes_of_str(member_cluster(member)),
                                      .account = bytes_of("", 0)};

    add_event(registry, &scope, type, data);
}

static void put_node(struct buffer *data, const struct member *member)
{
    json_put_open(data, "node", '{');
    json_put_str(data, "id", member->info.server_id);
    json_put_str(data, "name", member_name(member));
    json_put_str(data, "zone", member->zone);
    json_put_close(data, '}');
}

/* --- nodes ------------------------------------------------------------------------------------ */

void events_joined(struct registry *registry, const struct member *member)
{
    struct buffer data;

    log_event(LOG_INFO, "node.joined",
              "name=\"%s\" id=%s cluster=\"%s\" remote=%s version=\"%s\" nodes=%u",
              member_name(member), member->info.server_id, member_cluster(member), member->remote,
              member->info.version == NULL ? "" : member->info.version, registry->member_count);
    begin_event(&data);
    put_node(&data, member);
    add_node_event(registry, member, "node.joined", &data);
}

void events_left(struct registry *registry, const struct member *member, const char *reason)
{
    struct buffer data;

    log_event(LOG_INFO, "node.left",
              "name=\"%s\" id=%s cluster=\"%s\" remote=%s reason=%s status=\"%s\" nodes=%u",
              member_name(member), member->info.server_id, member_cluster(member), member->remote,
              reason, status_reason(member->session->status), registry->member_count - 1);
    begin_event(&data);
    put_node(&data, member);
    json_put_str(&data, "reason", reason);
    add_node_event(registry, member, "node.left", &data);
}

void events_changed(struct registry *registry, const struct member *member)
{
    const char *state = member_state_name(member_state(registry, member));
    struct buffer data;

    log_event(LOG_INFO, "node.changed", "name=\"%s\" id=%s cluster=\"%s\" state=%s",
              member_name(member), member->info.server_id, member_cluster(member), state);
    begin_event(&data);
    put_node(&data, member);
    json_put_str(&data, "state", state);
    add_node_event(registry, member, "node.changed", &data);
}

void events_leaf(struct registry *registry, const struct tombstone *leaf, const char *type)
{
    const struct event_scope scope = {.cluster = bytes_of_str(leaf->cluster),
                                      .account = bytes_of_str(leaf->account)};
    struct buffer data;

    begin_event(&data);
    json_put_str(&data, "account", leaf->account);
    json_put_str(&data, "id", leaf->id);
    json_put_str(&data, "name", leaf->name);
    add_event(registry, &scope, type, &data);
}

/* --- subjects and services -------------------------------------------------------------------- */

/* Events of the global account do not name it. */
static void begin_account_event(struct buffer *data, struct bytes account)
{
    begin_event(data);
    if (!bytes_equal_str(account, REGISTRY_GLOBAL_ACCOUNT))
        json_put_text(data, "account", account);
}

void events_interest(struct registry *registry, const struct subject_name *subject,
                     struct bytes queue, enum subjects_change change)
{
    const struct event_scope scope = {.cluster = subject->cluster, .account = subject->account};
    struct buffer data;

    if ((change != SUBJECTS_ADDED && change != SUBJECTS_REMOVED) ||
        subject->pattern.data[0] == '$' || subject->pattern.data[0] == '_')
        return;
    begin_account_event(&data, subject->account);
    json_put_text(&data, "subject", subject->pattern);
    json_put_text_if(&data, "queue", queue);
    add_event(registry, &scope, change == SUBJECTS_ADDED ? "subject.added" : "subject.removed",
              &data);
}

static void begin_service_event(struct buffer *data, const struct service *service)
{
    begin_account_event(data, service->account);
    json_put_text(data, "service", service->name);
}

static void add_service_event(struct registry *registry, const struct service *service,
                              const char *type, struct buffer *data)
{
    const struct event_scope scope = {.cluster = service->cluster, .account = service->account};

    add_event(registry, &scope, type, data);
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

void events_instance_added(struct registry *registry, const struct instance *instance)
{
    struct buffer data;

    begin_instance_event(&data, instance);
    add_service_event(registry, instance->service, "service.added", &data);
}

void events_instance_changed(struct registry *registry, const struct instance *instance)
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

void events_instance_removed(struct registry *registry, const struct instance *instance)
{
    struct buffer data;

    begin_instance_event(&data, instance);
    add_service_event(registry, instance->service, "service.removed", &data);
}

void events_service(struct registry *registry, const struct service *service)
{
    struct buffer data;

    begin_service_event(&data, service);
    add_service_event(registry, service,
                      service->down_since_wall_ns != 0 ? "service.down" : "service.up", &data);
}

/* --- too many changes at once ----------------------------------------------------------------- */

void events_reset(struct registry *registry, const struct member *member)
{
    struct buffer data;

    begin_event(&data);
    json_put_str(&data, "reason", "a node with too many subjects to list has left");
    add_node_event(registry, member, "reset", &data);
}
