/* host_names: the IP addresses of instances whose address is a host name.
 *
 * DNS needs them, because forwarders such as CoreDNS and dnsmasq do not follow a CNAME, and neither does glibc.
 *
 * Ownership  An instance owns its struct host_name.
 * Threads    The registry's thread. */
#ifndef NATTER_LOOKUPD_DISCOVERY_DIRECTORY_HOST_NAMES_H
#define NATTER_LOOKUPD_DISCOVERY_DIRECTORY_HOST_NAMES_H

#include "lib/net/resolver.h"
#include "lookupd/discovery/directory/directory.h"

#define HOST_NAME_IPS_MAX 4
#define HOST_NAME_FAILURES_MAX 3 /* in a row; then the name has no addresses */

struct host_name {
    struct resolver_request *request; /* may be NULL */
    size_t count;                     /* of the last answer */
    uint32_t failures;
    char ips[HOST_NAME_IPS_MAX][ADDRESS_IP_SIZE];
};

/* Resolves the address. Does nothing if the address is no name, if <resolver> is NULL, or at the resolver's
 * limit. */
void host_name_resolve(struct resolver *resolver, struct instance *instance);

/* Frees instance->host_name, if there is one. */
void host_name_forget(struct instance *instance);

#endif
