/* pages: one function for each page.
 *
 * Names, types and meanings of the fields are those of nats-server, so that its tools can read them.
 * docs/guides/monitoring.md lists the differences.
 *
 * Threads   main thread */
#ifndef NATTER_NODE_MONITOR_PAGES_H
#define NATTER_NODE_MONITOR_PAGES_H

#include "node/broker/account/usage.h"
#include "node/monitor/request.h"

page_fn varz_write;     /* /varz */
page_fn connz_write;    /* /connz */
page_fn routez_write;   /* /routez */
page_fn subsz_write;    /* /subsz */
page_fn accountz_write; /* /accountz */
page_fn accstatz_write; /* /accstatz */
page_fn leafz_write;    /* /leafz */

/* nats-server has no such pages. */
page_fn metrics_write;  /* /metrics */
page_fn trafficz_write; /* /trafficz */
page_fn queuez_write;   /* /queuez */

/* Writes the part of /metrics about work queues. */
void put_work_queue_metrics(const struct shard *home, struct buffer *out);

page_fn account_info_write; /* the details of the account "acc"; only in the system account */

/* The traffic of accounts: one sum for each, by its local_index. */
struct account_traffic {
    struct shard_stats *sums;
    uint32_t count;
};

/* Adds the traffic of the shard's clients, leaf nodes and hubs. */
void account_traffic_add(struct account_traffic *traffic, const struct shard *shard);

/* Writes "lost_msgs", with the reasons that have occurred, and "perhaps_lost_msgs". */
void put_losses(struct page *page, const struct losses *losses);

/* Writes "outages", the newest first, and "total_outages", unless no node has been unreachable. */
void put_outages(struct page *page, const struct broker *broker);

/* Writes "last_values", unless all figures are 0. */
struct last_value_stats;
void put_last_values(struct page *page, const struct last_value_stats *stats);

/* Writes the request counters of all pages, for /varz. */
void put_requests(struct request *request);

/* natter does not have these features. The pages say so to tools that request them from every server. */
page_fn gatewayz_write; /* /gatewayz */
page_fn jsz_write;      /* /jsz */

#endif
