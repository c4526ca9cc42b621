/* /incidents: what has happened to nodes and clients, the latest first. */
#include "lib/base/conf.h"
#include "lib/base/search.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"

#include <stdio.h>

struct incident_filter {
    uint64_t since_ns;
    uint64_t until_ns;
    bool kinds[INCIDENT_KINDS];
    char node[CALL_CLUSTER_SIZE];
    char account[CALL_ACCOUNT_SIZE];
    char cluster[CALL_CLUSTER_SIZE];
    char search[256];
};

/* --- parameters ------------------------------------------------------------------------------- */

/* Reads a time, or a duration before now. Leaves *out_ns unchanged if the parameter is missing. */
static bool read_moment(struct api_call *call, const char *name, const char *error,
                        uint64_t *out_ns)
{
    uint64_t wall_ns = call->registry->wall_ns;
    char text[64];
    int64_t ago_ns;

    if (!call_text(call, name, text, sizeof text))
        return false;
    if (text[0] == '\0')
        return true;
    if (conf_parse_duration(bytes_of_str(text), &ago_ns) && ago_ns >= 0) {
        *out_ns = wall_ns > (uint64_t)ago_ns ? wall_ns - (uint64_t)ago_ns : 0;
        return true;
    }
    *out_ns = json_parse_time_ns(text);
    if (*out_ns == 0)
        call_refuse(call, 400, error);
    return *out_ns != 0;
}

/* "node.lost", or one of its two words. */
static bool names_kind(struct bytes word, enum incident_kind kind)
{
    struct bytes rest = bytes_of_str(incident_kind_name(kind));

    return bytes_equal(word, rest) || bytes_equal(word, bytes_take_until(&rest, '.')) ||
           bytes_equal(word, rest);
}

static bool read_kinds(struct api_call *call, bool kinds[INCIDENT_KINDS])
{
    char text[256];
    struct bytes rest;

    if (!call_text(call, "kind", text, sizeof text))
        return false;
    for (rest = bytes_of_str(text[0] == '\0' ? "node,client,service" : text); rest.len > 0;) {
        struct bytes word = bytes_take_until(&rest, ',');
        bool is_known = false;

        for (enum incident_kind kind = 0; kind < INCIDENT_KINDS; kind++) {
            if (names_kind(word, kind))
                kinds[kind] = is_known = true;
        }
        if (!is_known) {
            call_refuse(call, 400, "INVALID_ARG_KIND");
            return false;
        }
    }
    return true;
}

static bool read_incident_filter(struct api_call *call, struct incident_filter *filter)
{
    *filter = (struct incident_filter){.until_ns = UINT64_MAX};
    return read_moment(call, "since", "INVALID_ARG_SINCE", &filter->since_ns) &&
           read_moment(call, "until", "INVALID_ARG_UNTIL", &filter->until_ns) &&
           read_kinds(call, filter->kinds) &&
           call_text(call, "node", filter->node, sizeof filter->node) &&
           call_account(call, filter->account) &&
           call_text(call, "cluster", filter->cluster, sizeof filter->cluster) &&
           call_text(call, "search", filter->search, sizeof filter->search);
}

/* --- GET /incidents --------------------------------------------------------------------------- */

#define WORDS_SIZE (INCIDENT_TEXT_MAX + 80)

/* Says what happened, after the name of the node, client or service. */
static void describe_incident(const struct incident *incident, char out[WORDS_SIZE])
{
    static const char *const words[INCIDENT_KINDS] = {
        [INCIDENT_JOINED] = "joined",
        [INCIDENT_LEFT] = "left",
        [INCIDENT_LOST] = "was lost",
        [INCIDENT_RETURNED] = "is back",
        [INCIDENT_REPLACED] = "was replaced: the cluster is complete again",
        [INCIDENT_DISMISSED] = "was dismissed",
        [INCIDENT_DRAINED] = "started draining",
        [INCIDENT_UNDRAINED] = "was put back into service",
        [INCIDENT_REBALANCING] = "started moving clients for a rebalance",
        [INCIDENT_REBALANCED] = "ended its rebalance",
        [INCIDENT_CUT_OFF] = "was disconnected",
        [INCIDENT_SERVICE_DOWN] = "lost its last healthy instance",
        [INCIDENT_SERVICE_UP] = "has a healthy instance again",
        [INCIDENT_INSTANCE_BROKEN] = "has a broken instance",
        [INCIDENT_INSTANCE_RECOVERED] = "has an instance that works again",
    };
    const char *reason = incident->texts[INCIDENT_REASON];
    const char *by = incident->texts[INCIDENT_BY];

    if (incident->kind == INCIDENT_LOST)
        reason = incident->is_silent ? "it stopped responding" : "it disconnected without notice";
    if (incident->kind == INCIDENT_LOST && incident_is_of_leaf(incident))
        snprintf(out, WORDS_SIZE, "was lost as a leaf node: %s", reason);
    else if (incident->kind == INCIDENT_DRAINED && by[0] != '\0')
        snprintf(out, WORDS_SIZE, "%s, requested by %s", words[incident->kind], by);
    else if (by[0] != '\0')
        snprintf(out, WORDS_SIZE, "%s by %s", words[incident->kind], by);
    else
        snprintf(out, WORDS_SIZE, "%s%s%s", words[incident->kind], reason[0] ? ": " : "", reason);
}

static bool contains_text(const struct registry *registry, const struct incident *incident,
                          const char *search)
{
    const char *texts[INCIDENT_TEXTS + 2];
    char words[WORDS_SIZE];
    char client[32] = "";

    memcpy(texts, incident->texts, sizeof incident->texts);
    describe_incident(incident, words);
    texts[INCIDENT_NODE_ID] = words; /* any few letters occur in some ID */
    if (incident->cid != 0)
        snprintf(client, sizeof client, "client %llu", (unsigned long long)incident->cid);
    texts[INCIDENT_TEXTS] = client;
    texts[INCIDENT_TEXTS + 1] = account_names_get(registry, bytes_of_str(texts[INCIDENT_ACCOUNT]));
    return search_matches(bytes_of_str(search), texts, sizeof texts / sizeof texts[0]);
}

static bool passes_filter(const struct registry *registry, const struct incident *incident,
                          const struct incident_filter *filter)
{
    const char *const *texts = incident->texts;

    return filter->kinds[incident->kind] && incident->at_ns <= filter->until_ns &&
           call_wants(filter->cluster, texts[INCIDENT_CLUSTER]) &&
           call_wants(filter->account, texts[INCIDENT_ACCOUNT]) &&
           (call_wants(filter->node, texts[INCIDENT_NODE]) ||
            call_wants(filter->node, texts[INCIDENT_NODE_ID])) &&
           (filter->search[0] == '\0' || contains_text(registry, incident, filter->search));
}

static const char *const text_names[INCIDENT_TEXTS] = {
    [INCIDENT_CLUSTER] = "cluster", [INCIDENT_NODE] = "node",
    [INCIDENT_NODE_ID] = "node_id", [INCIDENT_REASON] = "reason",
    [INCIDENT_BY] = "by",           [INCIDENT_CLIENT] = "client",
    [INCIDENT_USER] = "user",       [INCIDENT_ACCOUNT] = "account",
    [INCIDENT_IP] = "ip",           [INCIDENT_ZONE] = "zone",
    [INCIDENT_SERVICE] = "service", [INCIDENT_INSTANCE] = "instance",
};

void api_incidents(struct api_call *call)
{
    struct incidents *incidents = &call->registry->incidents;
    struct buffer *out = &call->reply->body;
    struct incident_filter filter;
    struct page page;
    size_t first;

    if (!read_incident_filter(call, &filter) || !call_page(call, &page))
        return;
    incidents_expire(incidents, call->registry->wall_ns);
    first = incidents_find_time(incidents, filter.since_ns);
    json_put_open(out, NULL, '{');
    json_put_open(out, "incidents", '[');
    for (size_t i = incidents->count; i > first;) {
        const struct incident *incident = incidents->entries[--i].incident;
        char words[WORDS_SIZE];

        if (!passes_filter(call->registry, incident, &filter) || !page_takes(&page))
            continue;
        describe_incident(incident, words);
        json_put_open(out, NULL, '{');
        json_put_time(out, "at", incident->at_ns);
        json_put_str(out, "kind", incident_kind_name(incident->kind));
        for (size_t k = 0; k < INCIDENT_TEXTS; k++)
            json_put_str_if(out, text_names[k], incident->texts[k]);
        json_put_number_if(out, "cid", incident->cid);
        json_put_number_if(out, "nodes", incident->nodes);
        call_put_name_tag(call, bytes_of_str(incident->texts[INCIDENT_ACCOUNT]));
        json_put_str(out, "text", words);
        json_put_close(out, '}');
    }
    page_end(&page, out);
}
