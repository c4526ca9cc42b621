#include "lookupd/registry/members/daemons.h"

#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/version.h"
#include "lookupd/registry/members/incident_json.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <stdio.h>
#include <stdlib.h>

#define ANNOUNCING_NODES 3
/* A rolling update starts the new daemon up to this long before it stops the old one. */
#define REPLACEMENT_NS (60 * CLOCK_NS_A_SECOND)

/* --- sending ---------------------------------------------------------------------------------- */

/* <to> is NULL for all. */
static void begin_message(struct buffer *json, const struct registry *registry,
                          const struct other_daemon *to)
{
    buffer_init(json, SERVER_INFO_LOOKUPD_PAYLOAD_MAX);
    json_put_open(json, NULL, '{');
    json_put_str(json, "id", registry->server_id);
    json_put_str(json, "version", NATTER_VERSION);
    json_put_time(json, "started", registry->started_wall_ns);
    json_put_number(json, "nodes", registry->member_count);
    json_put_number(json, "last", registry->incidents.last);
    json_put_str(json, "name", registry->name);
    if (to != NULL)
        json_put_str(json, "to", to->id);
}

static void send_message(struct member *member, struct buffer *json)
{
    struct buffer line;

    json_put_close(json, '}');
    buffer_init(&line, SERVER_SESSION_OUT_MAX);
    buffer_printf(&line, "RMSG %s " SERVER_INFO_LOOKUPD_SUBJECT " %zu\r\n",
                  member_system_account(member), json->len);
    buffer_put(&line, buffer_bytes(json));
    buffer_put_str(&line, "\r\n");
    if (!json->has_failed && !line.has_failed)
        server_session_send(member->session, buffer_bytes(&line));
    buffer_fini(&line);
    buffer_fini(json);
}

void daemons_announce(struct member *member)
{
    struct registry *registry = member->session->registry;
    struct buffer json;

    if (!registry->options->gathers_incidents || !member_is_natter(member) ||
        random_below(&registry->random, member->routes.count + 1) >= ANNOUNCING_NODES)
        return;
    begin_message(&json, registry, NULL);
    send_message(member, &json);
}

static void ask_for_incidents(struct member *member, const struct other_daemon *daemon)
{
    struct buffer json;

    begin_message(&json, member->session->registry, daemon);
    json_put_number(&json, "after", daemon->seen);
    send_message(member, &json);
}

static bool is_offered(const struct incident *incident, const struct member *member, uint64_t after)
{
    return incident->number > after &&
           strcmp(incident->texts[INCIDENT_CLUSTER], member_cluster(member)) == 0;
}

static void send_incidents(struct member *member, const struct other_daemon *daemon, uint64_t after)
{
    const struct incidents *incidents = &member->session->registry->incidents;
    uint64_t upto = incidents->last;
    struct buffer json;

    for (size_t i = 0; i < incidents->count; i++) {
        const struct incident *incident = incidents->entries[i].incident;

        if (incident->number + DAEMONS_BATCH - 1 < upto && is_offered(incident, member, after))
            upto = incident->number + DAEMONS_BATCH - 1;
    }
    begin_message(&json, member->session->registry, daemon);
    json_put_number(&json, "upto", upto);
    json_put_open(&json, "incidents", '[');
    for (size_t i = 0; i < incidents->count; i++) {
        const struct incident *incident = incidents->entries[i].incident;

        if (incident->number > upto || !is_offered(incident, member, after))
            continue;
        incident_json_begin(&json, incident);
        json_put_close(&json, '}');
    }
    json_put_close(&json, ']');
    send_message(member, &json);
}

/* --- receiving -------------------------------------------------------------------------------- */

/* Returns the entry for this daemon and cluster, which is zero if it is new. NULL if memory runs out. */
static struct other_daemon *find_entry(struct daemons *daemons, const char *id, const char *cluster)
{
    struct other_daemon *entry = daemons->items;

    for (size_t i = 0; i < daemons->count; i++) {
        struct other_daemon *each = &daemons->items[i];

        if (strcmp(each->id, id) == 0 && strcmp(each->cluster, cluster) == 0)
            return each;
        if (each->heard_ns < entry->heard_ns)
            entry = each;
    }
    if (daemons->count < DAEMONS_MAX) {
        entry = realloc(daemons->items, (daemons->count + 1) * sizeof *entry);
        if (entry == NULL)
            return NULL;
        daemons->items = entry;
        entry += daemons->count++;
    }
    *entry = (struct other_daemon){0};
    return entry;
}

static void update_entry(struct other_daemon *daemon, const struct member *member,
                         const json_t *message)
{
    const struct registry *registry = member->session->registry;

    if (daemon->id[0] == '\0')
        daemon->first_heard_ns = registry->now_ns;
    snprintf(daemon->id, sizeof daemon->id, "%s", json_read_text(message, "id"));
    snprintf(daemon->name, sizeof daemon->name, "%s", json_read_text(message, "name"));
    snprintf(daemon->version, sizeof daemon->version, "%s", json_read_text(message, "version"));
    snprintf(daemon->cluster, sizeof daemon->cluster, "%s", member_cluster(member));
    daemon->started_wall_ns = json_read_time_ns(message, "started");
    daemon->nodes = json_read_number(message, "nodes");
    daemon->heard_ns = registry->now_ns;
    daemon->heard_wall_ns = registry->wall_ns;
}

/* A daemon whose own network fails loses all nodes. This one knows better if it was connected to the node all the
 * time. */
static bool is_contradicted(const struct registry *registry, const struct incident *incident)
{
    const struct member *m =
        registry_find_id(registry, bytes_of_str(incident->texts[INCIDENT_NODE_ID]));

    return m != NULL && m->since_wall_ns < incident->at_ns &&
           (incident->kind == INCIDENT_LOST || incident->kind == INCIDENT_RETURNED ||
            incident->kind == INCIDENT_REPLACED || incident->kind == INCIDENT_DISMISSED);
}

/* Returns whether some are new, and about nodes. */
static bool take_incidents(const struct member *member, const json_t *list)
{
    struct registry *registry = member->session->registry;
    bool has_news_of_nodes = false;

    for (size_t i = 0; i < json_array_size(list) && i < DAEMONS_BATCH; i++) {
        struct incident incident;

        if (incident_json_read(json_array_get(list, i), &incident) &&
            strcmp(incident.texts[INCIDENT_CLUSTER], member_cluster(member)) == 0 &&
            !is_contradicted(registry, &incident) &&
            incidents_add(&registry->incidents, &incident, registry->wall_ns))
            has_news_of_nodes |= incident_is_of_node(&incident);
    }
    return has_news_of_nodes;
}

static void take_message(struct member *member, struct other_daemon *daemon, const json_t *message)
{
    const char *to = json_read_text(message, "to");
    bool is_new = daemon->id[0] == '\0';
    uint64_t upto = json_read_number(message, "upto");

    update_entry(daemon, member, message);
    if (to[0] != '\0' && strcmp(to, member->session->registry->server_id) != 0)
        return;
    if (json_object_get(message, "after") != NULL) {
        send_incidents(member, daemon, json_read_number(message, "after"));
        if (!is_new)
            return;
    } else if (json_object_get(message, "incidents") != NULL) {
        if (upto <= daemon->seen)
            return; /* the same answer came through another node */
        daemon->has_news_of_nodes |= take_incidents(member, json_object_get(message, "incidents"));
        daemon->seen = upto;
    }
    /* Only after the last batch: it looks at all incidents of a day, and a later one may end what an earlier one
     * began. */
    if (daemon->has_news_of_nodes && daemon->seen >= json_read_number(message, "last")) {
        daemon->has_news_of_nodes = false;
        lost_nodes_restore(member->session->registry);
    }
    /* The question also tells a new daemon of this one. */
    if (is_new || json_read_number(message, "last") > daemon->seen)
        ask_for_incidents(member, daemon);
}

void daemons_receive(struct member *member, struct bytes json)
{
    struct registry *registry = member->session->registry;
    json_t *message = json.len <= SERVER_INFO_LOOKUPD_PAYLOAD_MAX ? json_read(json) : NULL;
    const char *id = json_read_text(message, "id");
    struct other_daemon *daemon = NULL;

    if (id[0] != '\0' && strlen(id) < sizeof daemon->id && strcmp(id, registry->server_id) != 0)
        daemon = find_entry(&registry->daemons, id, member_cluster(member));
    if (daemon != NULL)
        take_message(member, daemon, message);
    json_decref(message);
}

/* --- their state ------------------------------------------------------------------------------ */

bool daemons_is_silent(const struct registry *registry, const struct other_daemon *daemon)
{
    return registry->now_ns - daemon->heard_ns > DAEMONS_SILENT_NS;
}

/* Without a configured name, and in Kubernetes, the successor has another name. It appears when <old> falls silent, or
 * later. */
static bool is_successor(const struct registry *registry, const struct other_daemon *new,
                         const struct other_daemon *old)
{
    if (strcmp(new->id, old->id) == 0)
        return new->heard_ns > old->heard_ns || (new->heard_ns == old->heard_ns &&new < old);
    if (new->first_heard_ns > old->heard_ns && strcmp(new->name, old->name) == 0)
        return true;
    return daemons_is_silent(registry, old) &&
           new->first_heard_ns >
               old->first_heard_ns + DAEMONS_SILENT_NS &&new->first_heard_ns + REPLACEMENT_NS >
               old->heard_ns;
}

bool daemons_is_shown(const struct registry *registry, const struct other_daemon *daemon)
{
    for (size_t i = 0; i < registry->daemons.count; i++) {
        if (is_successor(registry, &registry->daemons.items[i], daemon))
            return false;
    }
    return registry->now_ns - daemon->heard_ns < DAEMONS_SHOWN_NS;
}
