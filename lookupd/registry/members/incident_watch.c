#include "lookupd/registry/members/incident_watch.h"

#include "lib/base/minmax.h"
#include "lib/json/read.h"
#include "lib/nats/status.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <stdio.h>

#define COMMAND_NS (10 * CLOCK_NS_PER_SEC) /* a later change has another cause */
#define OVERLAP_SECONDS 4                  /* between two questions: an answer may be late */
/* nats-servers send all closed clients, so they are asked less often, unless they have new slow consumers. */
#define NATS_SERVER_PAUSE_NS (30 * CLOCK_NS_PER_SEC)

struct incident incident_watch_about(const struct member *member, enum incident_kind kind)
{
    return (struct incident){.kind = kind,
                             .at_ns = member->session->registry->wall_ns,
                             .texts = {[INCIDENT_CLUSTER] = member_cluster(member),
                                       [INCIDENT_NODE] = member_name(member),
                                       [INCIDENT_NODE_ID] = member->info.server_id}};
}

void incident_watch_record(struct registry *registry, struct incident incident)
{
    incidents_add(&registry->incidents, &incident, registry->wall_ns);
}

/* --- nodes ------------------------------------------------------------------------------------ */

void incident_watch_joined(struct member *member)
{
    struct incident incident = incident_watch_about(member, INCIDENT_JOINED);
    uint64_t started_ns;

    if (member->watch.has_joined)
        return;
    member->watch.has_joined = true;
    started_ns = json_parse_time_ns(member->load.started);
    incident.at_ns =
        started_ns != 0 && started_ns < member->since_wall_ns ? started_ns : member->since_wall_ns;
    incident_watch_record(member->session->registry, incident);
}

void incident_watch_command(struct member *member, const char *user)
{
    snprintf(member->watch.commanded_by, sizeof member->watch.commanded_by, "%s", user);
    member->watch.commanded_ns = member->session->registry->now_ns;
}

void incident_watch_state(struct member *member)
{
    struct registry *registry = member->session->registry;
    struct incident_watch *watch = &member->watch;
    bool is_draining = member->is_drained || member->is_lame_duck;
    struct incident incident =
        incident_watch_about(member, is_draining ? INCIDENT_DRAINED : INCIDENT_UNDRAINED);

    if (is_draining == watch->is_draining)
        return;
    watch->is_draining = is_draining;
    if (registry->now_ns < watch->commanded_ns + COMMAND_NS)
        incident.texts[INCIDENT_BY] = watch->commanded_by;
    incident_watch_record(registry, incident);
    watch->commanded_by[0] = '\0';
}

static void on_rebalance_result(void *arg, uint32_t, struct bytes json)
{
    struct member *member = arg;
    struct incident incident = incident_watch_about(member, INCIDENT_REBALANCED);
    json_auto_t *answer = json_read(json);
    const json_t *data = json_object_get(answer, "data");
    const char *state = json_read_text(data, "state");
    char reason[INCIDENT_TEXT_MAX];

    snprintf(reason, sizeof reason, "it moved %llu of %llu clients%s",
             (unsigned long long)json_read_number(data, "moved"),
             (unsigned long long)json_read_number(data, "planned"),
             strcmp(state, "clients_return") == 0 ? ", and gave up because they came back"
             : strcmp(state, "cancelled") == 0    ? ", and was cancelled"
                                                  : "");
    if (data != nullptr)
        incident.texts[INCIDENT_REASON] = reason;
    incident_watch_record(member->session->registry, incident);
}

void incident_watch_info(struct member *member)
{
    struct registry *registry = member->session->registry;

    if (member->info.rebalancing == member->watch.is_rebalancing)
        return;
    member->watch.is_rebalancing = member->info.rebalancing;
    if (member->info.rebalancing)
        incident_watch_record(registry, incident_watch_about(member, INCIDENT_REBALANCING));
    else
        requests_send_to_node(registry, member, "REBALANCE", "", on_rebalance_result, member, 0);
}

/* --- clients ---------------------------------------------------------------------------------- */

static void record_client(const struct member *member, const json_t *row)
{
    struct incident incident = incident_watch_about(member, INCIDENT_CUT_OFF);
    const char *account = json_read_text(row, "account");
    uint64_t stop_ns = json_read_time_ns(row, "stop");

    incident.texts[INCIDENT_REASON] = json_read_text(row, "reason");
    incident.texts[INCIDENT_CLIENT] = json_read_text(row, "name");
    if (!member_reveals_tokens(member))
        incident.texts[INCIDENT_USER] = json_read_text(row, "authorized_user");
    incident.texts[INCIDENT_ACCOUNT] = account[0] == '\0' ? REGISTRY_GLOBAL_ACCOUNT : account;
    incident.texts[INCIDENT_IP] = json_read_text(row, "ip");
    incident.cid = json_read_number(row, "cid");
    if (stop_ns != 0 && stop_ns < incident.at_ns)
        incident.at_ns = stop_ns;
    if (status_reason_is_cut_off(incident.texts[INCIDENT_REASON],
                                 json_read_text(row, "lang")[0] != '\0'))
        incident_watch_record(member->session->registry, incident);
}

static void on_closed_clients(void *arg, uint32_t tag, struct bytes json)
{
    struct member *member = arg;
    json_t *answer = json_read(json);
    const json_t *rows = json_object_get(json_object_get(answer, "data"), "connections");
    size_t count = json_array_size(rows);

    (void)tag;
    if (answer != NULL) {
        member->watch.closed_clients = member->watch.asked_closed_clients;
        member->watch.slow_consumers = member->watch.asked_slow_consumers;
        member->watch.answered_ns = member->session->registry->now_ns;
    }
    for (size_t i = count < INCIDENT_WATCH_CLIENTS_MAX ? count : INCIDENT_WATCH_CLIENTS_MAX; i > 0;)
        record_client(member, json_array_get(rows, --i));
    json_decref(answer);
}

static void ask_for_closed_clients(struct registry *registry, struct member *member)
{
    struct incident_watch *watch = &member->watch;
    const struct load *load = &member->load;
    uint64_t closed = subtract_or_zero(load->total_connections, load->connections);
    uint64_t ago_ns =
        watch->answered_ns == 0 ? INCIDENTS_KEPT_NS : registry->now_ns - watch->answered_ns;
    char payload[128];

    if (load->slow_consumers == watch->slow_consumers &&
        (closed == watch->closed_clients ||
         (!member_is_natter(member) && ago_ns < NATS_SERVER_PAUSE_NS)))
        return;
    watch->asked_closed_clients = closed;
    watch->asked_slow_consumers = load->slow_consumers;
    snprintf(payload, sizeof payload,
             "{\"state\":1,\"sort\":\"stop\",\"auth\":true,\"limit\":%d,\"cut_off\":%llu}",
             INCIDENT_WATCH_CLIENTS_MAX,
             (unsigned long long)(ago_ns / CLOCK_NS_PER_SEC) + OVERLAP_SECONDS);
    requests_send_to_node(registry, member, "CONNZ", payload, on_closed_clients, member, 0);
}

void incident_watch_load(struct member *member)
{
    struct registry *registry = member->session->registry;

    incident_watch_joined(member);
    if (registry->options->gathers_incidents)
        ask_for_closed_clients(registry, member);
}
