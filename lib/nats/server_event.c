#include "lib/nats/server_event.h"

#include "lib/base/clock.h"
#include "lib/base/json_text.h"

#include <jansson.h>
#include <stdlib.h>

#define REAL_DIGITS 4

static char *dump_and_free(json_t *object)
{
    char *text = NULL;

    if (object != NULL)
        text = json_dumps(object, JSON_COMPACT | JSON_REAL_PRECISION(REAL_DIGITS));
    json_decref(object);
    return text;
}

static json_t *number_to_json(uint64_t value)
{
    return json_integer(value > INT64_MAX ? INT64_MAX : (json_int_t)value);
}

/* Returns NULL if there are none. */
static json_t *tags_to_json(const char *tags)
{
    struct bytes rest = bytes_of_str(tags == NULL ? "" : tags);
    json_t *list = NULL;
    struct bytes tag;

    while (bytes_take_word(&rest, &tag)) {
        if (list == NULL)
            list = json_array();
        json_array_append_new(list, json_stringn(tag.data, tag.len));
    }
    return list;
}

static json_t *source_to_json(const struct event_source *source)
{
    bool has_cluster = source->cluster != NULL && source->cluster[0] != '\0';
    char time[CLOCK_TEXT_SIZE];

    clock_write(source->wall_ns, time);
    return json_pack("{s:s,s:s,s:s,s:s*,s:s,s:o*,s:b,s:i,s:o,s:s}", "name", source->name, "host",
                     source->host, "id", source->id, "cluster",
                     has_cluster ? source->cluster : NULL, "ver", source->version, "tags",
                     tags_to_json(source->tags), "jetstream", 0, "flags", 0, "seq",
                     number_to_json(source->seq), "time", time);
}

static json_t *traffic_to_json(const struct event_traffic *traffic)
{
    return json_pack("{s:o,s:o}", "msgs", number_to_json(traffic->msgs), "bytes",
                     number_to_json(traffic->bytes));
}

static json_t *route_to_json(const struct event_route *route)
{
    return json_pack("{s:o,s:s,s:o,s:o,s:o}", "rid", number_to_json(route->rid), "name",
                     route->name, "sent", traffic_to_json(&route->sent), "received",
                     traffic_to_json(&route->received), "pending", number_to_json(route->pending));
}

/* Like nats-server, leaves out an empty list. */
static bool add_routes(json_t *statsz, const struct event_statsz *of)
{
    json_t *routes;

    if (of->route_count == 0)
        return true;
    routes = json_array();
    for (size_t i = 0; routes != NULL && i < of->route_count; i++) {
        if (json_array_append_new(routes, route_to_json(&of->routes[i])) != 0) {
            json_decref(routes);
            routes = NULL;
        }
    }
    return json_object_set_new(statsz, "routes", routes) == 0;
}

static json_t *statsz_to_json(const struct event_statsz *of)
{
    char start[CLOCK_TEXT_SIZE];
    json_t *statsz;

    clock_write(of->started_wall_ns, start);
    statsz = json_pack("{s:s,s:o,s:o,s:f,s:o,s:o,s:o,s:o,s:o,s:o,s:o,s:o,s:o}", "start", start,
                       "mem", number_to_json(of->mem_bytes), "cores", number_to_json(of->cores),
                       "cpu", of->cpu_percent, "connections", number_to_json(of->connections),
                       "total_connections", number_to_json(of->total_connections),
                       "active_accounts", number_to_json(of->active_accounts), "subscriptions",
                       number_to_json(of->subscriptions), "sent", traffic_to_json(&of->sent),
                       "sent_to_clients", traffic_to_json(&of->sent_to_clients), "received",
                       traffic_to_json(&of->received), "received_from_clients",
                       traffic_to_json(&of->received_from_clients), "slow_consumers",
                       number_to_json(of->slow_consumers));
    if (statsz == NULL)
        return NULL;
    if (add_routes(statsz, of) &&
        json_object_set_new(statsz, "active_servers", number_to_json(of->active_servers)) == 0)
        return statsz;
    json_decref(statsz);
    return NULL;
}

char *server_event_write(const struct event_source *source)
{
    return dump_and_free(source_to_json(source));
}

char *server_event_write_statsz(const struct event_source *source,
                                const struct event_statsz *statsz)
{
    return dump_and_free(
        json_pack("{s:o,s:o}", "server", source_to_json(source), "statsz", statsz_to_json(statsz)));
}

char *server_event_write_flag(const struct event_source *source, const char *name, bool value)
{
    return dump_and_free(
        json_pack("{s:o,s:{s:b}}", "server", source_to_json(source), "data", name, value));
}

char *server_event_write_id(const struct event_source *source)
{
    return dump_and_free(
        json_pack("{s:s,s:s,s:s}", "name", source->name, "host", source->host, "id", source->id));
}

char *server_event_write_account(const struct event_source *source, const char *account)
{
    return dump_and_free(json_pack("{s:o,s:s}", "server", source_to_json(source), "acc", account));
}

char *server_event_write_error(const struct event_source *source, int code, const char *text)
{
    return dump_and_free(json_pack("{s:o,s:{s:i,s:s}}", "server", source_to_json(source), "error",
                                   "code", code, "description", text));
}

char *server_event_write_refusal(const struct event_source *source, const char *text)
{
    return dump_and_free(json_pack("{s:o,s:n,s:{s:i,s:s}}", "server", source_to_json(source),
                                   "data", "error", "code", 500, "description", text));
}

/* Returns the text, NUL-terminated, and ends the buffer. NULL when memory is out. */
static char *take_text(struct buffer *buffer)
{
    buffer_put(buffer, bytes_of("", 1));
    if (!buffer->has_failed)
        return buffer->data;
    buffer_fini(buffer);
    return NULL;
}

char *server_event_write_data(const struct event_source *source, struct bytes data)
{
    char *server = server_event_write(source);
    struct buffer text;

    if (server == NULL)
        return NULL;
    buffer_init(&text, SIZE_MAX);
    buffer_put_str(&text, "{\"server\":");
    buffer_put_str(&text, server);
    free(server);
    if (data.len > 0)
        buffer_put_str(&text, ",\"data\":");
    buffer_put(&text, data);
    buffer_put_str(&text, "}");
    return take_text(&text);
}

/* ---- events about clients ---- */

/* A client's name can have any bytes. jansson refuses texts that are not UTF-8, so json_text writes these events. */

static void put_member(struct buffer *out, const char *name, const char *text)
{
    buffer_printf(out, "\"%s\":", name);
    json_text_put(out, bytes_of_str(text));
    buffer_put_str(out, ",");
}

static void put_member_if(struct buffer *out, const char *name, const char *text)
{
    if (text != NULL && text[0] != '\0')
        put_member(out, name, text);
}

static void put_time(struct buffer *out, const char *name, uint64_t wall_ns)
{
    char time[CLOCK_TEXT_SIZE];

    clock_write(wall_ns, time);
    put_member(out, name, time);
}

static void put_number(struct buffer *out, const char *name, uint64_t number)
{
    buffer_printf(out, "\"%s\":%llu,", name, (unsigned long long)number);
}

static void put_traffic(struct buffer *out, const char *name, const struct event_traffic *traffic)
{
    buffer_printf(out, "\"%s\":{\"msgs\":%llu,\"bytes\":%llu},", name,
                  (unsigned long long)traffic->msgs, (unsigned long long)traffic->bytes);
}

/* Starts an event. False when memory is out, or if the server's name is not UTF-8. */
static bool begin_advisory(struct buffer *out, const struct event_source *source, const char *type,
                           const char *id)
{
    char *server = server_event_write(source);

    buffer_init(out, SIZE_MAX);
    if (server == NULL)
        return false;
    buffer_printf(out, "{\"type\":\"io.nats.server.advisory.v1.%s\",", type);
    put_member(out, "id", id);
    put_time(out, "timestamp", source->wall_ns);
    buffer_put_str(out, "\"server\":");
    buffer_put_str(out, server);
    buffer_put_str(out, ",");
    free(server);
    return true;
}

/* Closes the innermost object, in place of the comma after its last member. */
static void end_object(struct buffer *out)
{
    if (!out->has_failed)
        out->len--;
    buffer_put_str(out, "}");
}

char *server_event_write_client(const struct event_source *source,
                                const struct event_client *client)
{
    bool has_left = client->reason != NULL;
    struct buffer out;

    if (!begin_advisory(&out, source, has_left ? "client_disconnect" : "client_connect",
                        client->event_id))
        return NULL;
    buffer_put_str(&out, "\"client\":{");
    put_time(&out, "start", client->started_wall_ns);
    put_member(&out, "host", client->host);
    put_number(&out, "id", client->cid);
    put_member(&out, "acc", client->account);
    put_member_if(&out, "user", client->user);
    put_member_if(&out, "name", client->name);
    put_member_if(&out, "lang", client->lang);
    put_member_if(&out, "ver", client->version);
    if (has_left) {
        if (client->rtt_ns > 0)
            put_number(&out, "rtt", client->rtt_ns);
        put_time(&out, "stop", source->wall_ns);
    }
    put_member(&out, "name_tag", client->account);
    put_member(&out, "kind", client->type == NULL ? "Leafnode" : "Client");
    put_member_if(&out, "client_type", client->type);
    end_object(&out);
    buffer_put_str(&out, ",");
    if (has_left) {
        put_traffic(&out, "sent", &client->sent);
        put_traffic(&out, "received", &client->received);
        put_member(&out, "reason", client->reason);
    }
    end_object(&out);
    return take_text(&out);
}

/* Tools subtract the traffic of other servers to get that of clients. That of routes is not counted. */
static void put_account_traffic(struct buffer *out, const char *name,
                                const struct event_traffic *traffic,
                                const struct event_traffic *of_leafs)
{
    static const struct event_traffic nothing;

    buffer_printf(out, "\"%s\":{\"msgs\":%llu,\"bytes\":%llu,", name,
                  (unsigned long long)traffic->msgs, (unsigned long long)traffic->bytes);
    put_traffic(out, "gateways", &nothing);
    put_traffic(out, "routes", &nothing);
    put_traffic(out, "leafs", of_leafs);
    end_object(out);
    buffer_put_str(out, ",");
}

char *server_event_write_connections(const struct event_source *source,
                                     const struct event_connections *of)
{
    struct buffer out;

    if (!begin_advisory(&out, source, "account_connections", of->event_id))
        return NULL;
    put_member(&out, "acc", of->account);
    put_member(&out, "name", of->account);
    put_number(&out, "conns", of->connections);
    put_number(&out, "leafnodes", of->leafnodes);
    put_number(&out, "total_conns", of->connections + of->leafnodes);
    put_number(&out, "num_subscriptions", of->subscriptions);
    put_account_traffic(&out, "sent", &of->sent, &of->sent_to_leafs);
    put_account_traffic(&out, "received", &of->received, &of->received_from_leafs);
    put_number(&out, "slow_consumers", of->slow_consumers);
    end_object(&out);
    return take_text(&out);
}
