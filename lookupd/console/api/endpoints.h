/* endpoints: the functions that answer requests, one for each path. docs/reference/lookupd-api.md describes the
 * answers.
 *
 * Threads   The registry's thread. */
#ifndef NATTER_LOOKUPD_CONSOLE_API_ENDPOINTS_H
#define NATTER_LOOKUPD_CONSOLE_API_ENDPOINTS_H

#include "lookupd/http/api.h"

extern const struct api_module console_api;

api_function api_nodes_list, api_nodes_one, api_nodes_config, api_nodes_drain, api_nodes_undrain,
    api_nodes_tombstone, api_nodes_dismiss;
api_function api_clients, api_kick;
api_function api_rebalance, api_rebalance_start, api_rebalance_stop;
api_function api_routes, api_leafnodes;
api_function api_traffic, api_losses;
api_function api_queues;
api_function api_tenants;
api_function api_history;
api_function api_problems;
api_function api_incidents;
api_function api_whoami, api_logout;
api_function api_lookup;
api_function api_subjects;
api_function api_accounts;
api_function api_connect;
api_function api_events;
api_function api_ping, api_info, api_health, api_readiness, api_startup;
api_function api_metrics;

/* Whether the request has the credentials that a browser sends after GET /logout. They count as none. */
bool api_is_logged_out(const struct http_request *request);

bool api_wants_event(const struct event_filter *wish, const struct event_record *record);

/* Writes one event in the format of the stream. */
void api_write_event(const struct registry *registry, const struct event_record *record,
                     struct buffer *out);

/* Writes the current position without an event: the reader has seen everything up to <number>,
 * and can resume from there. */
void api_write_place(const struct registry *registry, uint64_t number, struct buffer *out);

void api_write_reset(const struct registry *registry, struct buffer *out);

#endif
