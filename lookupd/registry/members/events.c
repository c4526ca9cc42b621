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

/* --- subjects and services -------------------------------------------------------------------- */

/* A cluster has gained or lost a subscriber of a subject. */
struct change {
    struct registry *registry;
    const struct member *member;
    const struct subject_name *subject;
    bool is_added;
};

/* Events of the global account do not name it. */
static void begin_interest_event(const struct change *change, struct buffer *data)
{
    begin_event(data);
    if (!bytes_equal_str(change->subject->account, REGISTRY_GLOBAL_ACCOUNT))
        json_put_text(data, "account", change->subject->account);
}

static void add_interest_event(const struct change *change, const char *type, struct buffer *data)
{
    const struct event_scope scope = {.cluster = change->subject->cluster,
                                      .account = change->subject->account};

    add_event(change->registry, &scope, type, data);
}

static void add_service_event(const struct change *change, struct bytes name, struct bytes id)
{
    struct buffer data;

    begin_interest_event(change, &data);
    json_put_text(&data, "service", name);
    json_put_text(&data, "id", id);
    put_node(&data, change->member);
    add_interest_event(change, change->is_added ? "service.added" : "service.removed", &data);
}

/* A service instance runs as long as anybody in the cluster subscribes to its subject, with or
 * without a queue group. */
static bool has_service_started_or_stopped(const struct change *change)
{
    const struct subject *subject = subjects_find(&change->registry->subjects, change->subject);
    const struct holding *first = subject == NULL ? NULL : subject->holdings;

    return change->is_added ? first != NULL && first->next == NULL : first == NULL;
}

static void add_subject_event(const struct change *change, struct bytes queue)
{
    struct buffer data;

    begin_interest_event(change, &data);
    json_put_text(&data, "subject", change->subject->pattern);
    json_put_text_if(&data, "queue", queue);
    add_interest_event(change, change->is_added ? "subject.added" : "subject.removed", &data);
}

void events_interest(struct registry *registry, const struct member *member,
                     const struct subject_name *subject, struct bytes queue,
                     enum subjects_change change)
{
    const struct change event = {registry, member, subject, .is_added = change == SUBJECTS_ADDED};
    struct bytes name;
    struct bytes id;

    if (change != SUBJECTS_ADDED && change != SUBJECTS_REMOVED)
        return;
    if (subjects_service(subject->pattern, &name, &id)) {
        if (has_service_started_or_stopped(&event))
            add_service_event(&event, name, id);
    } else if (subject->pattern.data[0] != '$' && subject->pattern.data[0] != '_') {
        add_subject_event(&event, queue);
    }
}

/* --- too many changes at once ----------------------------------------------------------------- */

void events_reset(struct registry *registry, const struct member *member)
{
    struct buffer data;

    begin_event(&data);
    json_put_str(&data, "reason", "a node with too many subjects to list has left");
    add_node_event(registry, member, "reset", &data);
}
