#include "lookupd/registry/members/leaf_watch.h"

#include "lib/json/read.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <stdio.h>

#define SERVER_ID_LEN 56

struct leaf_name {
    const char *account;
    const char *name;
    char id[24];
};

static struct leaf_name name_leaf(const struct member *hub, const char *account, const char *name,
                                  const char *ip)
{
    bool is_unnamed = name[0] == '\0' || (name[0] == 'N' && strlen(name) == SERVER_ID_LEN);
    struct leaf_name leaf = {.account = account, .name = is_unnamed ? ip : name};
    uint64_t digest = bytes_digest(bytes_of_str(member_cluster(hub)), 0);

    digest = bytes_digest(bytes_of_str(leaf.name), bytes_digest(bytes_of_str(account), digest));
    snprintf(leaf.id, sizeof leaf.id, "leaf-%016llx", (unsigned long long)digest);
    return leaf;
}

static struct leaf_name name_in_event(const struct member *hub, const json_t *event)
{
    const json_t *client = json_object_get(event, "client");

    return name_leaf(hub, json_read_text(client, "acc"), json_read_text(client, "name"),
                     json_read_text(client, "host"));
}

/* A leaf node may register with this daemon, too. Then it is lost as a node of its own cluster. */
static bool is_known_as_node(const struct member *hub, const char *name)
{
    const struct registry *registry = hub->session->registry;

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (strcmp(member_name(m), name) == 0 &&
            strcmp(member_cluster(m), member_cluster(hub)) != 0)
            return true;
    }
    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next) {
        if (!tombstone_is_leaf(t) && strcmp(t->name, name) == 0 &&
            strcmp(t->cluster, member_cluster(hub)) != 0)
            return true;
    }
    return false;
}

static bool has_many_losses(const struct registry *registry, const char *account)
{
    const struct incidents *incidents = &registry->incidents;
    unsigned count = 0;

    for (size_t i = incidents_find_time(incidents, registry->wall_ns - LEAF_WATCH_LOSSES_NS);
         i < incidents->count; i++) {
        const struct incident *incident = incidents->entries[i].incident;

        count += incident->kind == INCIDENT_LOST &&
                 strcmp(incident->texts[INCIDENT_ACCOUNT], account) == 0;
    }
    return count >= LEAF_WATCH_LOSSES_MAX;
}

void leaf_watch_lost(struct member *hub, struct bytes json)
{
    struct registry *registry = hub->session->registry;
    json_t *event = json_read(json);
    const struct leaf_name leaf = name_in_event(hub, event);
    bool is_silent = strcmp(json_read_text(event, "reason"), status_reason(STATUS_STALE)) == 0;
    struct incident incident = incident_watch_about(hub, INCIDENT_LOST);

    incident.texts[INCIDENT_NODE] = leaf.name;
    incident.texts[INCIDENT_NODE_ID] = leaf.id;
    incident.texts[INCIDENT_ACCOUNT] = leaf.account;
    incident.texts[INCIDENT_ZONE] = "";
    incident.is_silent = is_silent;
    incident.texts[INCIDENT_REASON] =
        departure_name(is_silent ? DEPARTURE_SILENT : DEPARTURE_CLOSED);
    if (incident_is_of_leaf(&incident) && !has_many_losses(registry, leaf.account) &&
        !is_known_as_node(hub, leaf.name))
        lost_nodes_leaf_lost(registry, &incident);
    json_decref(event);
}

void leaf_watch_joined(struct member *hub, struct bytes json)
{
    json_t *event = json_read(json);
    const struct leaf_name leaf = name_in_event(hub, event);

    lost_nodes_leaf_seen(hub->session->registry, leaf.id);
    json_decref(event);
}

static void on_leaf_nodes(void *arg, uint32_t tag, struct bytes json)
{
    struct member *hub = arg;
    json_t *answer = json_read(json);
    const json_t *rows = json_object_get(json_object_get(answer, "data"), "leafs");

    (void)tag;
    if (answer == NULL)
        hub->watch.leaf_lost_wall_ns = 0; /* ask again */
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const struct leaf_name leaf =
            name_leaf(hub, json_read_text(row, "account"), json_read_text(row, "name"),
                      json_read_text(row, "ip"));

        lost_nodes_leaf_seen(hub->session->registry, leaf.id);
    }
    json_decref(answer);
}

void leaf_watch_load(struct member *member)
{
    struct registry *registry = member->session->registry;
    const struct tombstone *latest = registry->tombstones.first;

    while (latest != NULL &&
           (!tombstone_is_leaf(latest) || strcmp(latest->cluster, member_cluster(member)) != 0))
        latest = latest->next;
    if (latest != NULL && latest->since_wall_ns > member->watch.leaf_lost_wall_ns &&
        requests_send_to_node(registry, member, "LEAFZ", "", on_leaf_nodes, member, 0))
        member->watch.leaf_lost_wall_ns = latest->since_wall_ns;
}
