#include "lookupd/registry/members/events.h"

#include "lib/base/log.h"
#include "lib/base/text.h"
#include "lib/json/put.h"
#include "lib/nats/version.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

/* --- writing one event ------------------------------------------------------------------------ */

void events_add(struct registry *registry, const struct event_scope *scope, const char *type,
                struct buffer *data)
{
    if (data->has_failed)
        event_log_lose(&registry->events);
    else
        event_log_add(&registry->events, type, scope, buffer_bytes(data), registry->wall_ns);
    buffer_fini(data);
}

/* Adds an event that names the node, and has the member <key> unless <text> is NULL. It concerns every account. */
static void add_node_event(struct registry *registry, const struct member *member, const char *type,
                           const char *key, const char *text)
{
    const struct event_scope scope = {.cluster = bytes_of_str(member_cluster(member))};
    struct buffer data = {.max = EVENT_LOG_DATA_MAX};

    json_put_open(&data, "node", '{');
    json_put_str(&data, "id", member->info.server_id);
    json_put_str(&data, "name", member_name(member));
    json_put_str(&data, "zone", member->zone);
    json_put_close(&data, '}');
    json_put_str_if(&data, key, text);
    events_add(registry, &scope, type, &data);
}

/* --- nodes ------------------------------------------------------------------------------------ */

void events_joined(struct registry *registry, const struct member *member)
{
    log_event(LOG_INFO, "node.joined",
              "name=\"%s\" id=%s cluster=\"%s\" remote=%s version=\"%s\" nodes=%u",
              member_name(member), member->info.server_id, member_cluster(member), member->remote,
              text_or_empty(member->info.version), registry->member_count);
    if (version_is_mismatch(member->info.natter_proto))
        log_event(LOG_WARN, "node.protocol_mismatch", "name=\"%s\" protocol=%d own=%d",
                  member_name(member), (int)member->info.natter_proto, NATTER_PROTOCOL);
    add_node_event(registry, member, "node.joined", NULL, NULL);
}

void events_left(struct registry *registry, const struct member *member, const char *reason)
{
    log_event(LOG_INFO, "node.left",
              "name=\"%s\" id=%s cluster=\"%s\" remote=%s reason=%s status=\"%s\" nodes=%u",
              member_name(member), member->info.server_id, member_cluster(member), member->remote,
              reason, status_reason(member->session->status), registry->member_count - 1);
    add_node_event(registry, member, "node.left", "reason", reason);
}

void events_changed(struct registry *registry, const struct member *member)
{
    const char *state = member_state_name(member_state(registry, member));

    log_event(LOG_INFO, "node.changed", "name=\"%s\" id=%s cluster=\"%s\" state=%s",
              member_name(member), member->info.server_id, member_cluster(member), state);
    add_node_event(registry, member, "node.changed", "state", state);
}

void events_leaf(struct registry *registry, const struct tombstone *leaf, const char *type)
{
    const struct event_scope scope = {.cluster = bytes_of_str(leaf->cluster),
                                      .account = bytes_of_str(leaf->account)};
    struct buffer data;

    buffer_init(&data, EVENT_LOG_DATA_MAX);
    json_put_str(&data, "account", leaf->account);
    json_put_str(&data, "id", leaf->id);
    json_put_str(&data, "name", leaf->name);
    events_add(registry, &scope, type, &data);
}

/* --- subjects --------------------------------------------------------------------------------- */

/* Events of the global account do not name it. */
void events_begin(struct buffer *data, struct bytes account)
{
    buffer_init(data, EVENT_LOG_DATA_MAX);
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
    events_begin(&data, subject->account);
    json_put_text(&data, "subject", subject->pattern);
    json_put_text_if(&data, "queue", queue);
    events_add(registry, &scope, change == SUBJECTS_ADDED ? "subject.added" : "subject.removed",
               &data);
}

/* --- too many changes at once ----------------------------------------------------------------- */

void events_reset(struct registry *registry, const struct member *member)
{
    const struct event_scope scope = {.cluster = bytes_of_str(member_cluster(member))};

    event_log_add(&registry->events, "reset", &scope,
                  bytes_of_str("\"reason\":\"a node with too many subjects to list has left\""),
                  registry->wall_ns);
}
