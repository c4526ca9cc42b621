/* /nodes: the registered servers, and commands for one of them. */
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/choice/choice.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <stdio.h>
#include <stdlib.h>

/* --- JSON of a node and of a tombstone -------------------------------------------------------- */

static void put_counters(struct buffer *out, const char *part,
                         const uint64_t counters[LOAD_COUNTERS])
{
    for (unsigned i = 0; i < LOAD_COUNTERS; i++) {
        char name[32];

        snprintf(name, sizeof name, "%s_%s%s",
                 i == LOAD_IN_MSGS || i == LOAD_IN_BYTES ? "in" : "out", part,
                 i < LOAD_IN_BYTES ? "msgs" : "bytes");
        json_put_number(out, name, counters[i]);
    }
}

static void put_load(struct buffer *out, const struct load *load)
{
    if (load->at_wall_ns == 0) {
        json_put_raw(out, "load", bytes_of_str("null"));
        return;
    }
    json_put_open(out, "load", '{');
    json_put_number(out, "connections", load->connections);
    json_put_number(out, "subscriptions", load->subscriptions);
    json_put_real(out, "cpu", load->cpu, 6);
    json_put_number(out, "mem", load->mem_bytes);
    json_put_number(out, "slow_consumers", load->slow_consumers);
    put_counters(out, "", load->all);
    put_counters(out, "client_", load->of_clients);
    put_counters(out, "route_", load->of_routes);
    json_put_str_if(out, "started", load->started);
    json_put_time(out, "at", load->at_wall_ns);
    json_put_close(out, '}');
}

static void put_node(struct buffer *out, const struct registry *registry, const struct member *m)
{
    json_put_open(out, NULL, '{');
    json_put_str(out, "id", m->info.server_id);
    json_put_str(out, "name", member_name(m));
    json_put_str(out, "cluster", member_cluster(m));
    json_put_str(out, "zone", m->zone);
    json_put_str(out, "version", m->info.version);
    json_put_str(out, "kind", member_is_natter(m) ? "natter" : "nats-server");
    json_put_str(out, "state", member_state_name(member_state(registry, m)));
    json_put_flag(out, "stopping", member_is_stopping(m));
    json_put_flag(out, "rebalancing", m->info.rebalancing);
    json_put_str(out, "remote_address", m->remote);
    json_put_flag(out, "encrypted", m->session->is_encrypted);
    json_put_str(out, "route_url", m->route_url);
    json_put_list(out, "client_urls", m->info.connect_urls.items, m->info.connect_urls.count);
    json_put_list(out, "ws_urls", m->info.ws_connect_urls.items, m->info.ws_connect_urls.count);
    json_put_list(out, "redis_urls", m->info.redis.urls.items, m->info.redis.urls.count);
    json_put_time(out, "since", m->since_wall_ns);
    json_put_number(out, "subjects", member_subject_count(m));
    put_load(out, &m->load);
    json_put_close(out, '}');
}

static void put_tombstone(struct buffer *out, const struct tombstone *t)
{
    json_put_open(out, NULL, '{');
    json_put_str(out, "id", t->id);
    json_put_str(out, "name", t->name);
    json_put_str(out, "cluster", t->cluster);
    json_put_str_if(out, "account", t->account);
    json_put_str(out, "zone", t->zone);
    json_put_str(out, "reason", departure_name(t->reason));
    json_put_flag(out, "lost", t->is_lost);
    json_put_flag(out, "missing", tombstone_is_missing(t));
    json_put_time(out, "since", t->since_wall_ns);
    json_put_time(out, "until", t->until_wall_ns);
    json_put_close(out, '}');
}

/* --- GET /nodes ------------------------------------------------------------------------------- */

/* Tombstones are few, so every page lists all of them. */
void api_nodes_list(struct api_call *call)
{
    struct buffer *out = &call->reply->body;
    char cluster[CALL_CLUSTER_SIZE];
    char zone[CALL_ZONE_SIZE];
    struct page page;

    if (!call_text(call, "cluster", cluster, sizeof cluster) ||
        !call_text(call, "zone", zone, sizeof zone) || !call_page(call, &page))
        return;
    json_put_open(out, NULL, '{');
    json_put_open(out, "tombstones", '[');
    for (const struct tombstone *t = call->registry->tombstones.first; t != NULL; t = t->next) {
        if (call_wants(cluster, t->cluster))
            put_tombstone(out, t);
    }
    json_put_close(out, ']');
    json_put_open(out, "nodes", '[');
    for (const struct member *m = call->registry->members; m != NULL; m = m->next) {
        if (!call_wants(cluster, member_cluster(m)) || !call_wants(zone, m->zone) ||
            !page_takes(&page))
            continue;
        put_node(out, call->registry, m);
    }
    page_end(&page, out);
}

/* --- one node --------------------------------------------------------------------------------- */

static struct member *find_node(struct api_call *call)
{
    struct member *m = registry_find(call->registry, bytes_of_str(call->name));

    if (m == NULL)
        call_refuse(call, 404, "NODE_NOT_FOUND");
    return m;
}

void api_nodes_one(struct api_call *call)
{
    const struct member *m = find_node(call);

    if (m != NULL)
        put_node(&call->reply->body, call->registry, m);
}

/* --- GET /nodes/ID/config ----------------------------------------------------------------------- */

/* The state is the text of "data" in the node's answer. */
static bool take_config(struct api_later *later, uint32_t index, struct member *member,
                        struct bytes json)
{
    json_t *answer = json_read(json);
    char **text = later->state;

    (void)index;
    (void)member;
    *text = json_dumps(json_object_get(answer, "data"), JSON_COMPACT);
    json_decref(answer);
    return *text != NULL && **text == '{';
}

static void free_config(struct api_later *later)
{
    free(*(char **)later->state);
}

void api_nodes_config(struct api_call *call)
{
    static const struct later_kind kind = {"VARZ", take_config, free_config};

    if (call->later == NULL) {
        struct member *m = find_node(call);
        struct api_later *later = m == NULL ? NULL : call_wait(call, &kind, sizeof(char *));

        if (later != NULL)
            later_ask(later, later_add_node(later, m), m);
    } else if (call->later->nodes[0].has_answered) {
        buffer_put_str(&call->reply->body, *(char **)call->later->state);
    } else {
        call_refuse(call, 504, "NODE_DID_NOT_ANSWER");
    }
}

/* --- commands --------------------------------------------------------------------------------- */

static void run_command(struct api_call *call, void (*act)(struct registry *, struct member *))
{
    struct member *m = find_node(call);

    if (m == NULL)
        return;
    if (act == registry_undrain && member_is_stopping(m)) {
        call_explain(call, 409, "NODE_IS_STOPPING",
                     "The node is shutting down, which cannot be undone. Start it again when it "
                     "has stopped.");
        return;
    }
    if (act != registry_tombstone)
        incident_watch_command(m, call->caller->name);
    act(call->registry, m);
    put_node(&call->reply->body, call->registry, m);
}

void api_nodes_drain(struct api_call *call)
{
    run_command(call, choice_drain);
}

void api_nodes_undrain(struct api_call *call)
{
    run_command(call, registry_undrain);
}

void api_nodes_tombstone(struct api_call *call)
{
    run_command(call, registry_tombstone);
}

/* Finds a tombstone by its ID, its name, or the beginning of its ID, if that is unique. */
static struct tombstone *find_tombstone(struct api_call *call)
{
    struct tombstone *found = tombstones_find(&call->registry->tombstones, call->name);
    size_t len = strlen(call->name);
    size_t count = 0;

    if (found != NULL)
        return found;
    for (struct tombstone *t = call->registry->tombstones.first; t != NULL; t = t->next) {
        if (strcmp(t->name, call->name) == 0 || strncmp(t->id, call->name, len) == 0) {
            found = t;
            count++;
        }
    }
    if (count != 1)
        call_refuse(call, 404, "NODE_NOT_FOUND");
    return count == 1 ? found : NULL;
}

void api_nodes_dismiss(struct api_call *call)
{
    struct tombstone *t = find_tombstone(call);

    if (t == NULL)
        return;
    put_tombstone(&call->reply->body, t);
    lost_nodes_dismiss(call->registry, t, call->caller->name);
}
