#include "cli/commands/services/sidecar.h"

#include "cli/base/report.h"
#include "cli/query/daemon.h"
#include "lib/base/minmax.h"

#include <stdio.h>

constexpr uint64_t RETRY_MS_MAX = 8000;
constexpr size_t ADDRESSES_MAX = 256; /* whose node is remembered */

static void on_denial(void *arg, const char *text)
{
    struct sidecar_link *l = arg;

    l->is_refused |= micro_service_is_refused(&l->sidecar->service, text);
}

static void end_link(struct sidecar_link *l, bool backs_off)
{
    connection_close(&l->link.connection);
    l->retry_ms = backs_off
                      ? min_of(2 * max_of(l->retry_ms, CONNECTION_RECONNECT_WAIT_MS), RETRY_MS_MAX)
                      : CONNECTION_RECONNECT_WAIT_MS;
    l->retry_ns = loop_after((int64_t)l->retry_ms);
    l->is_started = l->is_refused = false;
}

/* --- standby connections ---------------------------------------------------------------------- */

static void note_node(struct sidecar *s, const char *address, const char *node)
{
    if (json_object_size(s->node_by_address) == ADDRESSES_MAX)
        json_object_clear(s->node_by_address);
    json_object_set_new(s->node_by_address, address, json_string(node));
}

static bool is_node_in_use(const struct sidecar *s, const char *node)
{
    for (size_t i = 1; i < s->connection_count; i++) {
        const struct connection *c = &s->links[i].link.connection;

        if (connection_is_open(c) && text_equal(node, c->client.info.server_id))
            return true;
    }
    return strcmp(node, s->service.first_node) == 0;
}

static bool accepts_standby(void *arg, const char *address, const char *node)
{
    struct sidecar *s = ((struct sidecar_link *)arg)->sidecar;

    if (node != nullptr)
        note_node(s, address, node);
    else
        node = json_string_value(json_object_get(s->node_by_address, address));
    return node == nullptr || !is_node_in_use(s, node);
}

/* Whether the node of the first connection has confirmed its subscriptions. */
static bool is_first_registered(const struct sidecar *s)
{
    const struct connection *c = &s->links[0].link.connection;

    return connection_is_open(c) && c->open_count == s->open_count &&
           c->client.pong_count >= s->ping;
}

static void advance_standby(struct sidecar *s, struct sidecar_link *l)
{
    const struct connection *first = &s->links[0].link.connection;
    struct connection *c = &l->link.connection;

    if (!l->is_started) {
        if (s->registered_ns == 0 || clock_now_ns() < l->retry_ns)
            return;
        connection_start_standby(c, first);
        c->hooks = (struct connection_hooks){on_denial, accepts_standby, l};
        l->is_started = true;
        report_need_memory(micro_service_start(&l->link, &s->service));
    }
    micro_service_refresh(&l->link);
    /* Until the first connection has registered, this one may be the last, and closing it would remove the instance. */
    if (l->is_refused || connection_has_ended(c))
        end_link(l, l->is_refused || c->open_count == 0);
    else if (connection_is_open(c) && is_first_registered(s) &&
             (c->client.info.ldm || text_equal(c->client.info.server_id, s->service.first_node)))
        end_link(l, false);
}

/* --- the first connection --------------------------------------------------------------------- */

static enum command_status start_first(struct sidecar *s)
{
    struct sidecar_link *l = &s->links[0];
    enum command_status status;

    report_skip_repeats(true);
    status = daemon_start_sidecar(&l->link.connection, s->common, s->name);
    if (status != COMMAND_DONE) {
        end_link(l, true);
        return status == COMMAND_USAGE ? status : COMMAND_DONE;
    }
    report_need_memory(micro_service_start(&l->link, &s->service));
    l->link.connection.hooks = (struct connection_hooks){.on_denial = on_denial, .arg = l};
    l->is_started = true;
    s->open_count = 0;
    s->has_warned = false;
    return COMMAND_DONE;
}

static void start_over(struct sidecar *s, bool backs_off)
{
    for (size_t i = 0; i < s->connection_count; i++)
        end_link(&s->links[i], backs_off && i == 0);
    s->registered_ns = 0;
}

/* A refusal after a registration is not final, because it comes from a change of permissions, which may be undone.
 * Other denials are reported once: a user may be denied other subjects, or the answers, and is still registered. */
static enum command_status advance_first(struct sidecar *s)
{
    struct sidecar_link *l = &s->links[0];
    struct connection *c = &l->link.connection;
    const char *name = s->service.options.name;

    if (l->is_refused) {
        report_error(
            "this user may not register %s: it needs permission to subscribe to $SRV.*.%s.*", name,
            name);
        start_over(s, !s->awaits_permission);
        return s->awaits_permission ? COMMAND_DONE : COMMAND_FAILED;
    }
    if (connection_has_ended(c)) {
        start_over(s, false);
        return COMMAND_DONE;
    }
    micro_service_refresh(&l->link);
    if (!connection_is_open(c))
        return COMMAND_DONE;
    if (s->open_count != c->open_count) {
        s->open_count = c->open_count;
        s->ping = nats_client_ping(&c->client);
        micro_service_locate(&l->link);
        note_node(s, c->address, s->service.first_node);
    }
    if (!is_first_registered(s))
        return COMMAND_DONE;
    if (*c->denial != '\0' && !s->has_warned)
        report_error("some requests about %s will get no reply: %s", name, c->denial);
    s->has_warned |= *c->denial != '\0';
    if (s->registered_ns == 0) {
        s->registered_ns = clock_now_ns();
        s->awaits_permission = true;
        report_skip_repeats(false);
        report_notice("registered %s as instance %s", s->checks.label, s->service.id);
    }
    return COMMAND_DONE;
}

void sidecar_start(struct sidecar *s)
{
    snprintf(s->name, sizeof s->name, "natter register %s", s->service.options.name);
    s->node_by_address = json_object();
    for (size_t i = 0; i < s->connection_count; i++)
        s->links[i].sidecar = s;
    health_checks_start(&s->checks, &s->service);
}

enum command_status sidecar_advance(struct sidecar *s)
{
    enum command_status status = COMMAND_DONE;

    if (s->links[0].is_started)
        status = advance_first(s);
    else if (s->checks.awaited_count == 0 && clock_now_ns() >= s->links[0].retry_ns)
        status = start_first(s);
    for (size_t i = 1; i < s->connection_count; i++)
        advance_standby(s, &s->links[i]);
    return status;
}

void sidecar_stop(struct sidecar *s)
{
    start_over(s, false);
    health_checks_stop(&s->checks);
    json_decref(s->node_by_address);
}
