/* /connect: the best nodes for a client to connect to. */
#include "lib/json/put.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/choice/choice.h"
#include "lookupd/registry/choice/client_url.h"
#include "lookupd/registry/members/member.h"

#define NODES_USUAL 3

static void put_urls(struct buffer *out, struct member *const *nodes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char *urls[CLIENT_URLS_LOOKED_AT];
        size_t url_count =
            client_url_gather(&nodes[i]->info.connect_urls, urls, CLIENT_URLS_LOOKED_AT);

        for (size_t k = 0; k < url_count; k++) {
            json_put_name(out, NULL);
            buffer_printf(out, "\"nats://%s\"", urls[k]); /* usable URLs need no escaping */
        }
    }
}

static void put_nodes(struct buffer *out, struct member *const *nodes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        json_put_open(out, NULL, '{');
        json_put_str(out, "id", nodes[i]->info.server_id);
        json_put_str(out, "name", member_name(nodes[i]));
        json_put_str(out, "zone", nodes[i]->zone);
        json_put_str(out, "cluster", member_cluster(nodes[i]));
        json_put_close(out, '}');
    }
}

/* Assumes that the client connects to the first node, and counts it there. */
void api_connect(struct api_call *call)
{
    const struct number_range counts = {.usual = NODES_USUAL, .min = 1, .max = CHOICE_MAX};
    struct buffer *out = &call->reply->body;
    struct member *best[CHOICE_MAX];
    struct choice_request wish = {.count = 0};
    char cluster[CALL_CLUSTER_SIZE];
    char zone[CALL_ZONE_SIZE];
    uint64_t n;
    size_t count;

    if (!call_text(call, "zone", zone, sizeof zone) ||
        !call_text(call, "cluster", cluster, sizeof cluster) || !call_number(call, "n", counts, &n))
        return;
    wish.zone = bytes_of_str(zone);
    if (wish.zone.len == 0 && call->facts->caller_zone != NULL)
        wish.zone = bytes_of_str(call->facts->caller_zone);
    wish.cluster = bytes_of_str(cluster);
    wish.count = (size_t)n;
    count = choice_make(call->registry, &wish, call->request->method == HTTP_GET, best);
    if (count == 0) {
        call_refuse(call, 503, "NO_NODES");
        return;
    }
    json_put_open(out, NULL, '{');
    json_put_open(out, "urls", '[');
    put_urls(out, best, count);
    json_put_close(out, ']');
    json_put_open(out, "nodes", '[');
    put_nodes(out, best, count);
    json_put_close(out, ']');
    json_put_close(out, '}');
}
