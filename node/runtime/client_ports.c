#include "node/runtime/client_ports.h"

#include "lib/base/ip_network.h"
#include "lib/base/log.h"
#include "lib/net/interfaces.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/session/protocol_session.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/node.h"
#include "node/runtime/ports_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static struct port_options port_options_of(const struct client_port *port)
{
    return client_protocol_options(port->kind, port->node->options);
}

/* --- accepting --------------------------------------------------------------------------------- */

/* Hands an accepted connection to another worker. */
struct open_task {
    struct task task; /* first */
    enum port_kind kind;
    struct listener_accepted accepted;
    struct handshake_terms terms;
};

static struct peer *make_client(void *arg, const struct peer_setup *setup)
{
    struct peer_setup at_port = *setup;
    struct client *c;

    at_port.port_kind = *(const enum port_kind *)arg;
    c = protocol_begin_client(&at_port);
    return c == NULL ? NULL : &c->peer;
}

static void open_client(struct worker *worker, struct open_task *open)
{
    connection_open(worker, &(struct connection_setup){.fd = open->accepted.fd,
                                                       .address = &open->accepted.peer,
                                                       .make = make_client,
                                                       .arg = &open->kind,
                                                       .terms = &open->terms});
}

static void open_posted_client(struct task *task, struct shard *shard)
{
    struct open_task *open = (struct open_task *)task;

    open_client(worker_of(shard), open);
    tls_context_unref(open->terms.context);
    free(open);
}

static struct handshake_terms handshake_terms_of(const struct client_port *port, const char *ip)
{
    struct port_options options = port_options_of(port);

    return (struct handshake_terms){.context = port->tls,
                                    .is_optional = options.tls_is_optional,
                                    .first_ns = options.tls_first_ns,
                                    .transport = client_protocol_transport(port->kind),
                                    .is_from_proxy = options.proxies != NULL &&
                                                     ip_networks_contain(options.proxies, ip)};
}

/* Runs on worker 0 for each accepted socket. If memory for the task runs out, worker 0 keeps the connection. */
static void open_on_worker(void *arg, const struct listener_accepted *accepted)
{
    struct client_port *port = arg;
    struct node *node = port->node;
    unsigned chosen = client_protocols[port->kind].is_single_threaded
                          ? SHARD_HOME
                          : balance_choose(&node->balance);
    struct open_task open = {.task.done = open_posted_client,
                             .kind = port->kind,
                             .accepted = *accepted,
                             .terms = handshake_terms_of(port, accepted->peer.ip)};
    struct open_task *posted = chosen == 0 ? NULL : malloc(sizeof *posted);

    if (posted == NULL) {
        open_client(&node->workers[0], &open);
        return;
    }
    if (open.terms.context != NULL)
        tls_context_ref(open.terms.context);
    *posted = open;
    worker_post(&node->workers[chosen], &posted->task);
}

static bool listen_on_port(struct client_port *port)
{
    const struct options *all = port->node->options;
    struct port_options options = port_options_of(port);

    if (options.port == 0)
        return true;
    if (!acceptor_open(&port->acceptor, port->node->workers[0].loop, options.host,
                       (int)options.port, client_protocols[port->kind].label))
        return false;
    if (port->kind != PORT_NATS && options.port > 0 && all->seeds.count + all->lookupds.count > 0)
        listener_suspend(port->acceptor.listener);
    port->node->broker.ports[port->kind] = (uint16_t)listener_port(port->acceptor.listener);
    acceptor_reserve_files(&port->acceptor);
    return true;
}

/* Stops the node, and returns false, if the port cannot listen again. */
static bool resume_port(struct client_port *port)
{
    if (acceptor_resume(&port->acceptor))
        return true;
    log_event(LOG_ERROR, "listener.lost", "for=%s reason=\"%s\"",
              client_protocols[port->kind].label, strerror(errno));
    node_leave(port->node);
    return false;
}

static bool module_holds_logins(const struct cluster *cluster)
{
    /* This loops over the modules that have the callback unready(). */
    MODULES_WITH (entry, unready) {
        if (entry->module->is_needed_for_logins && entry->module->unready(cluster->home) != NULL)
            return true;
    }
    return false;
}

/* Runs after each turn until the node is ready: see client_ports_open(). */
static void follow_admission(struct ev_loop *loop, ev_prepare *watcher, int events)
{
    struct node *node = watcher->data;
    const struct cluster *cluster = node->broker.cluster;
    bool is_ready = cluster == NULL || cluster->admission.is_ready;

    (void)events;
    atomic_store(&node->broker.is_joining, !is_ready);
    if (is_ready)
        ev_prepare_stop(loop, watcher);
    else if (module_holds_logins(cluster) ||
             !(cluster->admission.greets_clients || admission_is_alone(&cluster->admission)))
        return;
    leaf_io_accept(&node->leaf_io);
    /* The NATS port comes last, because it logs that the node is ready. */
    for (enum port_kind kind = client_protocol_count; kind-- > 0;) {
        struct client_port *port = &node->client_ports[kind];

        /* Skip the ports that are not open, that accept already, or that must still wait. */
        if (port->acceptor.listener == NULL || port->acceptor.accept != NULL ||
            (!is_ready && kind != PORT_NATS))
            continue;
        if (!resume_port(port))
            return;
        acceptor_serve(&port->acceptor, open_on_worker, port);
        if (kind == PORT_NATS)
            ports_file_log(node);
    }
}

/* --- advertised URLs --------------------------------------------------------------------------- */

struct url_list {
    char texts[INTERFACES_MAX][ADDRESS_URL_SIZE];
    const char *items[INTERFACES_MAX];
    size_t count;
};

static void add_url(struct url_list *list, const char *host, unsigned port)
{
    address_to_url(host, port, list->texts[list->count]);
    list->items[list->count] = list->texts[list->count];
    list->count++;
}

/* False if the system does not return the machine's addresses. Logs only the first failure. */
static bool list_addresses(struct client_port *port, struct interfaces *out)
{
    struct net_error error;
    bool is_listed = interfaces_list(AF_UNSPEC, out, &error);

    if (!is_listed && !port->has_no_addresses)
        log_event(LOG_WARN, "node.addresses_unknown", "reason=\"%s\"", error.text);
    port->has_no_addresses = !is_listed;
    return is_listed;
}

/* Uses the configured client_advertise, else the address that the port listens on, else all addresses of the machine.
 * True if the URLs have changed. */
static bool update_urls(struct client_port *port)
{
    struct port_options options = port_options_of(port);
    struct broker *broker = &port->node->broker;
    struct client_urls *urls = &broker->own_urls[port->kind];
    uint16_t number = broker->ports[port->kind];
    struct interfaces all = {.are_local = false};
    struct url_list list = {.count = 0};
    struct address address;
    struct net_error error;
    bool is_set;

    if (options.advertise != NULL && options.advertise[0] != '\0' &&
        address_parse(bytes_of_str(options.advertise), number, &address, &error))
        add_url(&list, address.host, (unsigned)address.port);
    else if (!address_is_any(options.host))
        add_url(&list, options.host, number);
    else if (!list_addresses(port, &all))
        return false;
    for (size_t i = 0; i < all.count; i++)
        add_url(&list, all.ips[i], number);
    if (broker_has_urls(urls, list.items, list.count))
        return false;
    broker_lock(broker);
    is_set = broker_set_urls(urls, list.items, list.count);
    urls->are_local = is_set && all.are_local;
    broker_unlock(broker);
    log_event(LOG_INFO, "node.addresses", "for=%s count=%zu first=%s",
              client_protocols[port->kind].label, list.count,
              list.count > 0 ? list.items[0] : "none");
    return is_set;
}

bool client_ports_name_urls(struct node *node)
{
    bool have_changed = false;

    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        if (node->broker.ports[kind] != 0)
            have_changed = update_urls(&node->client_ports[kind]) || have_changed;
    }
    return have_changed;
}

/* --- start and stop ---------------------------------------------------------------------------- */

bool client_ports_open(struct node *node)
{
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        if (!listen_on_port(&node->client_ports[kind]))
            return false;
    }
    client_ports_name_urls(node);
    ev_prepare_init(&node->joining, follow_admission);
    /* Run after the worker's watcher for the end of the turn, to see its changes before the loop sleeps. */
    ev_set_priority(&node->joining, EV_MINPRI);
    node->joining.data = node;
    ev_prepare_start(node->workers[0].loop, &node->joining);
    return true;
}

void client_ports_suspend(struct node *node)
{
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++)
        acceptor_suspend(&node->client_ports[kind].acceptor);
}

void client_ports_resume(struct node *node)
{
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        if (node->client_ports[kind].acceptor.is_suspended)
            resume_port(&node->client_ports[kind]);
    }
}

void client_ports_close(struct node *node)
{
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++)
        acceptor_close(&node->client_ports[kind].acceptor);
}
