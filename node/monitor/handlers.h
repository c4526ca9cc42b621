/* handlers: one function for each endpoint.
 *
 * Names, types and meanings of the fields are those of nats-server, so that its tools can read them.
 * docs/reference/differences.md lists the differences.
 *
 * Threads   main thread */
#ifndef NATTER_NODE_MONITOR_HANDLERS_H
#define NATTER_NODE_MONITOR_HANDLERS_H

#include "node/broker/account/usage.h"
#include "node/monitor/request.h"

endpoint_fn varz_write;     /* /varz */
endpoint_fn connz_write;    /* /connz */
endpoint_fn routez_write;   /* /routez */
endpoint_fn subsz_write;    /* /subsz */
endpoint_fn accountz_write; /* /accountz */
endpoint_fn accstatz_write; /* /accstatz */
endpoint_fn leafz_write;    /* /leafz */

/* nats-server has no such endpoints. */
endpoint_fn metrics_write;         /* /metrics */
endpoint_fn trafficz_write;        /* /trafficz */
endpoint_fn tenantz_write;         /* /tenantz */
endpoint_fn module_endpoint_write; /* the endpoint of request->module */

endpoint_fn account_info_write; /* the details of the account "acc"; only in the system account */

/* Adds the traffic of the shard's clients, leaf nodes and hubs to <context>, a struct account_traffic. */
void account_traffic_add(void *context, struct shard *shard);

/* The clients' part of the messages and bytes in <sum>, the counters of all shards. Only the home shard's thread. */
struct shard_stats traffic_of_clients(const struct broker *broker, const struct shard_stats *sum);

/* Writes "lost_msgs", with the reasons that have occurred, and "perhaps_lost_msgs". */
void put_losses(struct doc *doc, const struct losses *losses);

/* Writes "outages", the newest first, and "total_outages", unless no node has been unreachable. */
void put_outages(struct doc *doc, const struct broker *broker);

/* Writes the figures of the store for <account>; NULL: for all. */
void put_last_values(struct doc *doc, const struct accounts *accounts,
                     const struct account *account);

/* Writes the request counters of all endpoints, for /varz. */
void put_requests(struct request *request);

/* natter does not have these features. The endpoints say so to tools that request them from every server. */
endpoint_fn gatewayz_write; /* /gatewayz */
endpoint_fn jsz_write;      /* /jsz */

#endif
