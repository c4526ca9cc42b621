/* address_limits: connections and failed logins of each IP address.
 *
 * Both limits are off by default. They are for public nodes, where one machine could otherwise use up max_connections,
 * or try passwords without end. All addresses of an IPv6 /64 network count as one, since they usually belong to one
 * customer.
 *
 * Owns      an entry for each address with connections, or with recent failures.
 * Threads   any shard; a lock protects the entries. Nothing is locked while both limits are off.
 * Limits    ADDRESS_ENTRIES_MAX. Beyond that, further addresses are not limited. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_ADDRESS_LIMITS_H
#define NATTER_NODE_BROKER_ACCOUNT_ADDRESS_LIMITS_H

#include "lib/base/clock.h"
#include "lib/base/table.h"
#include "lib/nats/status.h"
#include "node/broker/api/account_lock.h"

#include <stdbool.h>
#include <stdint.h>

#define ADDRESS_ENTRIES_MAX 100000

/* The network of a load balancer's connection, unless its PROXY header has named a client. It has no limits. */
#define ADDRESS_UNKNOWN UINT64_MAX

/* An address may fail max_failed_logins_per_ip times at once. Its failures are forgotten one by one, as many in this
 * time, so typos at a lower rate never add up to a block. */
#define ADDRESS_FAILURES_NS (60 * CLOCK_NS_PER_SEC)

struct options;

/* <network> identifies the address: see address_network() in lib/net/address.h. */
struct address_limits {
    struct account_lock lock;
    struct table entries;
    uint64_t swept_ns; /* when unused entries were last removed because there were too many */
};

void address_limits_fini(struct address_limits *limits);

/* Counts a connection from <network>. Sets *is_counted if address_limits_leave() must be called when it closes.
 *   STATUS_ADDRESS_BLOCKED       the address has too many failed logins
 *   STATUS_TOO_MANY_CONNECTIONS */
enum status address_limits_enter(struct address_limits *limits, const struct options *options,
                                 uint64_t network, uint64_t now_ns, bool *is_counted);

/* A connection that was counted has closed. */
void address_limits_leave(struct address_limits *limits, uint64_t network, uint64_t now_ns);

/* False if <network> has too many failed logins. Ask before looking at a password, and again before using the result of
 * a slow check: others may have failed meanwhile. Each shard can look at one password between the last failure and its
 * count. */
bool address_limits_allow_login(struct address_limits *limits, const struct options *options,
                                uint64_t network, uint64_t now_ns);

/* Counts a failed login. */
void address_limits_note_failure(struct address_limits *limits, const struct options *options,
                                 uint64_t network, uint64_t now_ns);

#endif
