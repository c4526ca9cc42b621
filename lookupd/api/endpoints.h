/* endpoints: the functions that answer requests, one for each path. docs/reference/lookupd-api.md describes the
 * answers.
 *
 * Threads   The registry's thread. */
#ifndef NATTER_LOOKUPD_API_ENDPOINTS_H
#define NATTER_LOOKUPD_API_ENDPOINTS_H

struct api_call;

typedef void api_function(struct api_call *call);

api_function api_nodes_list, api_nodes_one, api_nodes_config, api_nodes_drain, api_nodes_undrain,
    api_nodes_tombstone, api_nodes_dismiss;
api_function api_clients, api_kick;
api_function api_routes, api_leafnodes;
api_function api_traffic;
api_function api_queues;
api_function api_history;
api_function api_problems;
api_function api_incidents, api_daemons;
api_function api_whoami, api_logout;
api_function api_lookup;
api_function api_subjects;
api_function api_accounts;
api_function api_services_list, api_services_one; /* this and the next two lines: in discovery/ */
api_function api_prometheus_services, api_prometheus_nodes;
api_function api_consul_services, api_consul_catalog, api_consul_health, api_consul_checks,
    api_consul_other;
api_function api_connect;
api_function api_events;
api_function api_ping, api_info, api_health, api_readiness, api_startup;
api_function api_metrics;

#endif
