/* route_cert_auth: whether a certificate identifies the other side as a node.
 *
 * The cluster's CA may also have signed certificates of clients. So the operator can require that a node's
 * certificate contains the cluster's user (verify_and_map), or a host in its routes
 * (verify_cert_and_check_known_urls). With both options one of them is enough. No password is needed then.
 * A node that connects without TLS (cluster.allow_non_tls) has no certificate, and needs the password.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_CLUSTER_ROUTE_CERT_AUTH_H
#define NATTER_NODE_BROKER_CLUSTER_ROUTE_CERT_AUTH_H

#include "lib/base/bytes.h"

#include <stdbool.h>

struct options;
struct route;

/* Whether nodes must identify themselves by certificate. */
bool route_cert_auth_is_needed(const struct options *options);

/* Checks the certificate, in DER, that was shown on an accepted route and that TLS has verified.
 * Call it before CONNECT arrives. */
void route_cert_auth_check(struct route *route, struct bytes certificate);

#endif
