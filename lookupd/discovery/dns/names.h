/* names: what a name in the daemon's domain stands for.
 *
 *     [TAG.]NAME.service[.ZONE.zone][.ACCOUNT.account]      the instances of a service
 *     _NAME._TAG.service[.ZONE.zone][.ACCOUNT.account]      the same in the form of RFC 2782; _tcp means any tag
 *     nodes[.ZONE.zone]                                     the nodes
 *     0a000007.addr                                         10.0.0.7, as the target of an SRV record; or IPv6
 *
 * Upper and lower case are the same. As in Consul, a tag can have dots, and the datacenter can follow "service".
 *
 * Threads   Any.
 * Memory    Allocates nothing. */
#ifndef NATTER_LOOKUPD_DISCOVERY_DNS_NAMES_H
#define NATTER_LOOKUPD_DISCOVERY_DNS_NAMES_H

#include "lib/base/buffer.h"

struct registry;

enum dns_name_kind {
    DNS_NAME_UNKNOWN,
    DNS_NAME_TOO_EARLY, /* the daemon may not have learned the name of its account yet */
    DNS_NAME_DOMAIN,
    DNS_NAME_BRANCH, /* has no records, but names below it have: "service" (RFC 8020) */
    DNS_NAME_SERVICE,
    DNS_NAME_NODES,
    DNS_NAME_ADDRESS
};

struct dns_name {
    enum dns_name_kind kind;
    struct bytes account; /* as the configuration spells it */
    struct bytes service;
    char tag[256]; /* these two are empty for any */
    struct bytes zone;
    bool is_srv_form; /* _NAME._TAG */
    char ip[16];
    size_t ip_len; /* 4 or 16 */
};

/* <labels> is the part of a valid name in wire format that stands before the domain. Names of services are unknown
 * unless their account is in <accounts>, which are separated by spaces. The result points into both. */
struct dns_name dns_name_read(struct bytes labels, const struct registry *registry,
                              const char *accounts);

/* Appends the labels of a DNS_NAME_ADDRESS. */
void dns_name_put_address(struct buffer *out, struct bytes ip);

#endif
