#include "node/runtime/ports_file.h"

#include "lib/base/log.h"
#include "lib/process/files.h"
#include "node/runtime/node.h"
#include "node/runtime/settings/settings_table.h"

struct node_ports {
    struct process_port clients;
    struct process_port websocket;
    struct process_port monitoring;
    struct process_port routes;
    struct process_port leafnodes;
};

static struct node_ports ports_of(struct node *node)
{
    const struct options *options = node_options(node);
    unsigned route_port = cluster_io_is_on(&node->cluster_io) ? node->cluster_io.cluster.port : 0;

    return (struct node_ports){
        .clients = {"nats", tls_is_configured(&options->tls) ? "tls" : "nats", options->host,
                    node->broker.ports[PORT_NATS]},
        .websocket = {"websocket", node->client_ports[PORT_WEBSOCKET].tls != NULL ? "wss" : "ws",
                      options->websocket_host, node->broker.ports[PORT_WEBSOCKET]},
        .monitoring = {"monitoring", options->https_port != 0 ? "https" : "http",
                       monitoring_host(options), monitor_port(&node->monitor)},
        .routes = {"cluster", tls_is_configured(&options->cluster_tls) ? "tls" : "nats",
                   options->cluster_host, route_port},
        .leafnodes = {"leafnodes", "nats", options->leafnode_host, node->leaf_io.leafnodes.port}};
}

bool ports_file_write(struct node *node)
{
    struct node_ports ports = ports_of(node);
    struct process_port list[] = {ports.clients, ports.websocket, ports.monitoring, ports.routes,
                                  ports.leafnodes};

    return process_files_write(&node_options(node)->process.files, list,
                               sizeof list / sizeof list[0]);
}

static const char *url_of(const struct process_port *port, char out[ADDRESS_URL_SIZE])
{
    address_to_url(port->host, port->port, out);
    return out;
}

void ports_file_log(struct node *node)
{
    struct node_ports ports = ports_of(node);
    char url[ADDRESS_URL_SIZE];

    if (ports.websocket.port != 0)
        log_nats_line("Listening for websocket clients on %s://%s", ports.websocket.scheme,
                      url_of(&ports.websocket, url));
    if (ports.clients.port != 0)
        log_nats_line("Listening for client connections on %s", url_of(&ports.clients, url));
    log_nats_line("Server is ready");
    if (ports.routes.port != 0)
        log_nats_line("Listening for route connections on %s", url_of(&ports.routes, url));
}
