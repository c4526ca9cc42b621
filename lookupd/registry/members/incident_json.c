#include "lookupd/registry/members/incident_json.h"

#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/registry/members/lost_nodes.h"

#define LINE_BYTES_MAX 8192

static const char *const text_names[INCIDENT_TEXTS] = {
    [INCIDENT_CLUSTER] = "cluster",
    [INCIDENT_NODE] = "node",
    [INCIDENT_NODE_ID] = "node_id",
    [INCIDENT_REASON] = "reason",
    [INCIDENT_BY] = "by",
    [INCIDENT_CLIENT] = "client",
    [INCIDENT_USER] = "user",
    [INCIDENT_ACCOUNT] = "account",
    [INCIDENT_IP] = "ip",
    [INCIDENT_SEEN_BY] = "seen_by",
    [INCIDENT_ZONE] = "zone",
    [INCIDENT_SERVICE] = "service",
    [INCIDENT_INSTANCE] = "instance",
};

void incident_json_begin(struct buffer *out, const struct incident *incident)
{
    json_put_open(out, NULL, '{');
    json_put_time(out, "at", incident->at_ns);
    json_put_str(out, "kind", incident_kind_name(incident->kind));
    for (size_t i = 0; i < INCIDENT_TEXTS; i++)
        json_put_str_if(out, text_names[i], incident->texts[i]);
    json_put_number_if(out, "cid", incident->cid);
    json_put_number_if(out, "nodes", incident->nodes);
}

bool incident_json_read(const json_t *object, struct incident *out)
{
    const char *kind = json_read_text(object, "kind");

    *out = (struct incident){.at_ns = json_read_time_ns(object, "at"),
                             .cid = json_read_number(object, "cid"),
                             .nodes = (uint32_t)json_read_number(object, "nodes")};
    while (out->kind < INCIDENT_KINDS && strcmp(incident_kind_name(out->kind), kind) != 0)
        out->kind++;
    for (size_t i = 0; i < INCIDENT_TEXTS; i++)
        out->texts[i] = json_read_text(object, text_names[i]);
    return out->kind < INCIDENT_KINDS && out->at_ns != 0 &&
           out->texts[out->kind >= INCIDENT_SERVICE_DOWN ? INCIDENT_SERVICE : INCIDENT_NODE_ID]
                     [0] != '\0';
}

void incident_json_write_lines(struct buffer *out, const struct incidents *incidents,
                               uint64_t after)
{
    for (size_t i = 0; i < incidents->count; i++) {
        if (incidents->entries[i].incident->number <= after)
            continue;
        incident_json_begin(out, incidents->entries[i].incident);
        buffer_put_str(out, "}\n");
    }
}

size_t incident_json_load_lines(struct registry *registry, struct bytes lines)
{
    size_t invalid = 0;

    while (lines.len > 0) {
        struct bytes line = bytes_take_until(&lines, '\n');
        json_t *object = line.len <= LINE_BYTES_MAX ? json_read(line) : NULL;
        struct incident incident;

        if (incident_json_read(object, &incident) &&
            incident.at_ns <= registry->wall_ns + INCIDENTS_AHEAD_NS)
            incidents_add(&registry->incidents, &incident, registry->wall_ns);
        else
            invalid++;
        json_decref(object);
    }
    lost_nodes_restore(registry);
    return invalid;
}
