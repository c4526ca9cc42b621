/* client_ports: the ports where clients connect, one for each row of client_protocol.h.
 *
 * Each accepted connection goes to the worker that balance.h chooses. This module also determines the URLs that the
 * node advertises to clients and to other nodes.
 *
 * Ownership  It owns the ports and references to their TLS contexts.
 * Threads    main thread */
#ifndef NATTER_NODE_RUNTIME_CLIENT_PORTS_H
#define NATTER_NODE_RUNTIME_CLIENT_PORTS_H

#include "lib/net/acceptor.h"
#include "lib/net/tls/context.h"
#include "node/config/options.h"

#include <stdbool.h>

struct node;
struct options;
struct tls_settings;

struct client_port {
    struct node *node;
    enum port_kind kind;
    struct acceptor acceptor;
    struct tls_context *tls; /* for new connections; NULL: no TLS */
    bool has_no_addresses;   /* reading the machine's addresses failed, and this was logged */
};

/* Listens on all configured ports. False on failure, which is logged.
 *
 * While a node is still joining its cluster, the messages of its clients would reach no other node. So the node does
 * not accept clients until it is ready (admission.h). Only the NATS port opens earlier, as that of nats-server does, if
 * the other nodes are silent or refuse this one.
 *
 * Meanwhile, connections wait in the kernel's listen queue. But the other ports refuse connections if they have fixed
 * numbers, so that a proxy tries another node. A POST or an MQTT will could otherwise outwait its sender, and follow
 * the sender's newer messages.
 *
 * The node logs "Server is ready" when the NATS port begins to accept. */
bool client_ports_open(struct node *node);

/* The first makes the kernel refuse new clients, and the second accepts them again. A second call does nothing. The
 * node stops if a port cannot listen again. */
void client_ports_suspend(struct node *node);
void client_ports_resume(struct node *node);

/* Stops listening. A second call does nothing. */
void client_ports_close(struct node *node);

/* Determines the URLs where clients can connect. True if they have changed. If the addresses cannot be read, the
 * previous URLs stay. */
bool client_ports_name_urls(struct node *node);

#endif
