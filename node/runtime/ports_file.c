#include "node/runtime/ports_file.h"

#include "lib/base/log.h"
#include "lib/process/files.h"
#include "node/broker/client/client_protocol.h"
#include "node/runtime/node.h"
#include "node/runtime/settings/settings_table.h"

/* In the list of ports, these follow the ports of clients. */
enum { AT_MONITORING = PORT_KINDS, AT_ROUTES, AT_LEAFNODES, PORT_COUNT };

_Static_assert(PORT_COUNT <= PROCESS_PORTS_MAX, "all ports must fit into the ports file");

static void list_ports(struct node *node, struct process_port ports[PORT_COUNT])
{
    const struct options *options = node->options;
    unsigned route_port = cluster_io_is_on(&node->cluster_io) ? node->cluster_io.cluster.port : 0;

    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        const struct protocol *protocol = &client_protocols[kind];
        struct port_options port = client_protocol_options(kind, options);

        ports[kind] = (struct process_port){
            protocol->name, tls_is_configured(port.tls) ? protocol->tls_scheme : protocol->scheme,
            port.host, node->broker.ports[kind]};
    }
    ports[AT_MONITORING] =
        (struct process_port){"monitoring", options->https_port != 0 ? "https" : "http",
                              monitoring_host(options), monitor_port(&node->monitor)};
    ports[AT_ROUTES] =
        (struct process_port){"cluster", tls_is_configured(&options->cluster_tls) ? "tls" : "nats",
                              options->cluster_host, route_port};
    ports[AT_LEAFNODES] = (struct process_port){"leafnodes", "nats", options->leafnode_host,
                                                node->leaf_io.leafnodes.port};
}

bool ports_file_write(struct node *node)
{
    struct process_port ports[PORT_COUNT] = {0};

    list_ports(node, ports);
    return process_files_write(&node->options->process.files, ports, PORT_COUNT);
}

static const char *url_of(const struct process_port *port, char out[ADDRESS_URL_SIZE])
{
    address_to_url(port->host, port->port, out);
    return out;
}

void ports_file_log(struct node *node)
{
    struct process_port ports[PORT_COUNT] = {0};
    char url[ADDRESS_URL_SIZE];

    list_ports(node, ports);
    for (enum port_kind kind = PORT_NATS + 1; kind < client_protocol_count; kind++) {
        if (ports[kind].port != 0)
            log_nats_line("Listening for %s clients on %s://%s", ports[kind].name,
                          ports[kind].scheme, url_of(&ports[kind], url));
    }
    if (ports[PORT_NATS].port != 0)
        log_nats_line("Listening for client connections on %s", url_of(&ports[PORT_NATS], url));
    log_nats_line("Server is ready");
    if (ports[AT_ROUTES].port != 0)
        log_nats_line("Listening for route connections on %s", url_of(&ports[AT_ROUTES], url));
}
