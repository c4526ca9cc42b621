#include "node/runtime/reload.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/net/tls/stream.h"
#include "lib/process/files.h"
#include "lib/settings/ports.h"
#include "lib/websocket/websocket_stream.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/session/turn.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/node.h"
#include "node/runtime/ports_file.h"

#include <string.h>

struct options_command {
    const struct options *options;
    uint32_t excess; /* in: connections to close; out: how many of them the worker did not have */
};

/* True if the new pinned_certs still accept the public key of the other side. If the list has changed, this is false
 * for a connection in a handshake, because that handshake checks against the old list. The client then reconnects. */
static bool is_still_pinned(struct connection *conn, const struct tls_settings *before,
                            const struct tls_settings *now)
{
    const struct stream *stream = websocket_stream_below(&conn->stream);

    if (now->pinned_certs[0] == '\0' || strcmp(before->pinned_certs, now->pinned_certs) == 0)
        return true;
    return conn->handshake == NULL &&
           (stream->transport == NULL || tls_stream_is_pinned(stream, now->pinned_certs));
}

static const struct tls_settings *tls_settings_of(struct peer *p, const struct options *options)
{
    if (p->type == PEER_CLIENT &&
        client_protocol_transport(client_of(p)->port_kind) != TRANSPORT_WEBSOCKET)
        return client_protocol_options(client_of(p)->port_kind, options).tls;
    if (p->type == PEER_CLIENT || (p->type == PEER_LEAF && leaf_of(p)->by_websocket))
        return client_protocol_options(PORT_WEBSOCKET, options).tls;
    return p->type == PEER_LEAF ? client_protocol_leaf_options(options).tls : &options->cluster_tls;
}

/* True for a connection that this node has dialled for leafnodes.remotes. leaf_io_reload() applies its options. */
static bool is_hub(struct peer *p)
{
    return p->type == PEER_LEAF && leaf_of(p)->dial != NULL;
}

static enum port_tls leaf_port_tls(const struct options *options)
{
    struct port_options port = client_protocol_leaf_options(options);

    return port_tls_of(port.tls, port.tls_is_optional);
}

/* True if the reload demands TLS or a certificate that this leaf node has not been asked for. */
static bool predates_leaf_tls(struct peer *p, const struct options *before,
                              const struct options *now)
{
    const struct tls_settings *tls = &now->leafnode_tls;
    bool is_verify_new = tls->verify && !before->leafnode_tls.verify;

    if (p->type != PEER_LEAF)
        return false;
    if (leaf_of(p)->by_websocket)
        return is_verify_new && !client_protocol_websocket_verifies_like(before, tls);
    return leaf_port_tls(now) >= PORT_TLS_REQUIRED && leaf_port_tls(now) > leaf_port_tls(before);
}

static void close_untrusted_peers(struct worker *worker, const struct options *before,
                                  const struct options *now)
{
    for (struct connection *conn = worker->connections; conn != NULL; conn = conn->next) {
        struct peer *p = conn->peer; /* NULL: the session has ended */

        if (p != NULL && !is_hub(p) &&
            (!is_still_pinned(conn, tls_settings_of(p, before), tls_settings_of(p, now)) ||
             predates_leaf_tls(p, before, now)))
            peer_close(p, STATUS_TLS_HANDSHAKE);
    }
}

/* Closes up to <excess> clients, or connections that have not logged in. Returns how many are left to close. */
static uint32_t close_excess(struct worker *worker, bool is_logged_in, uint32_t excess)
{
    for (struct peer *p = worker->shard.peers; p != NULL && excess > 0; p = p->next) {
        if (client_of(p) == NULL || client_is_logged_in(client_of(p)) != is_logged_in ||
            client_of(p)->login.is_turned_away)
            continue;
        peer_close(p, STATUS_TOO_MANY_CONNECTIONS);
        excess--;
    }
    return excess;
}

/* Frees closing peers at once, because they still point at the old options. */
static void apply_options_to_shard(void *context, struct shard *shard)
{
    struct options_command *applied = context;
    const struct options *before = shard->options;
    uint32_t excess = applied->excess;

    turn_set_options(shard, applied->options);
    close_untrusted_peers(worker_of(shard), before, applied->options);
    excess = close_excess(worker_of(shard), false, excess);
    applied->excess = close_excess(worker_of(shard), true, excess);
    worker_free_closing(worker_of(shard));
}

/* Applies the new options to one worker after the other. Returns when no worker uses the old ones any more. Connections
 * above the limit are closed on each worker in proportion to its connections. */
static void apply_options(struct node *node)
{
    uint64_t max = (uint64_t)node->options->max_connections; /* -1 is above any count */
    uint64_t count = atomic_load(&node->broker.connections);
    uint64_t excess = count > max ? count - max : 0;
    uint64_t seen = 0;
    uint64_t assigned_excess = 0;

    /* connection_count includes routes and leaf connections, which are not closed here. Worker 0 has most of them,
     * so it comes last, and its count does not distort the shares of the others. */
    for (unsigned i = node->worker_count; i-- > 0;) {
        struct options_command command = {.options = node->options};
        uint64_t cumulative_excess;

        seen += atomic_load(&node->workers[i].connection_count);
        cumulative_excess = seen >= count ? excess : excess * seen / count;
        command.excess = (uint32_t)(cumulative_excess - assigned_excess);
        worker_call(&node->workers[i], apply_options_to_shard, &command);
        assigned_excess = cumulative_excess - command.excess;
    }
}

static bool apply_settings(void *arg, struct settings *fresh, bool has_changed)
{
    struct node *node = arg;
    const struct options *options;

    process_files_remove(&node->options->process.files);
    if (has_changed) { /* otherwise only files such as certificates are read again */
        node->settings = fresh;
        node->options = fresh->options;
    }
    options = node->options;
    node->configured_wall_ns = clock_wall_ns();
    ports_file_write(node);
    client_ports_name_urls(node);
    node_load_tls(node);
    key_sources_load(&node->key_sources, &node->workers[0], options->auth);
    node->cluster_io.cluster.is_reloading = has_changed;
    stop_the_world(node, NULL, NULL); /* closes the lanes, if is_reloading is set */
    node_make_accounts(node);
    pressure_choose(&node->pressure, options->max_memory_bytes, node->workers[0].loop);
    /* Deliver messages between shards first, so that clients receive them before they are closed. */
    stop_the_world(node, NULL, NULL);
    apply_options(node);
    if (auth_is_external(options->auth))
        options->auth->authority->reloaded(&node->workers[SHARD_HOME].shard);
    node->cluster_io.cluster.is_reloading = false;
    leaf_io_reload(&node->leaf_io);
    client_moves_limit_age(node);
    if (has_changed)
        password_thread_forget(&node->password_verifier.thread);
    if (options_have_cluster(options) != cluster_io_is_on(&node->cluster_io))
        log_event(LOG_WARN, "reload.needs_restart", "option=cluster");
    log_event(LOG_INFO, "reload.done", "shards=%u changed=%s", node->worker_count,
              has_changed ? "yes" : "no");
    worker_trim_soon(&node->workers[0]);
    return true;
}

static void on_reload_ended(void *arg, uint64_t number, bool is_refused)
{
    struct node *node = arg;

    node->is_reload_refused = is_refused;
    node->reloads_refused += is_refused;
    system_requests_reloaded(system_account_of(&node->workers[SHARD_HOME].shard), number,
                             is_refused);
}

void reload_begin(struct node *node)
{
    reloader_begin(&node->reloader,
                   &(struct reloader_setup){.loop = node->workers[SHARD_HOME].loop,
                                            .running = &node->settings,
                                            .process_offset = offsetof(struct options, process),
                                            .apply = apply_settings,
                                            .ended = on_reload_ended,
                                            .arg = node});
}

uint64_t reload_on_request(struct node *node)
{
    log_event(LOG_INFO, "reload.requested", "by=\"system account\"");
    if (node->settings == NULL || node->settings->command_line.config_path == NULL)
        return 0;
    return reloader_request(&node->reloader);
}
