/* monitoring: the node's HTTP port for monitoring.
 *
 * node/monitor renders the endpoints and knows nothing about struct node. This module collects the data for it: each
 * value on a document comes from a field of struct monitor_facts.
 *
 * Threads   main thread */
#ifndef NATTER_NODE_RUNTIME_MONITORING_H
#define NATTER_NODE_RUNTIME_MONITORING_H

#include <stdbool.h>

struct node;

/* Listens if a monitoring port is configured. False on failure, which is logged. */
bool monitoring_open(struct node *node);

/* Loads the certificate again, if the port uses HTTPS. If it cannot be used, logs the reason, keeps the previous one
 * and returns false. */
bool monitoring_load_tls(struct node *node);

#endif
