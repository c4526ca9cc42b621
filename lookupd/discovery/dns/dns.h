/* dns: answers DNS queries for services and nodes from the registry.
 *
 * A query comes in as bytes, and its answer goes out as bytes. names.h lists the names, and
 * docs/reference/discovery.md describes the answers. The daemon answers only for its own domain, and never asks
 * another server. While it misses some nodes, has none, or distrusts silence (directory.h), it is silent in place of
 * SERVFAIL, so that resolvers ask the next daemon.
 *
 * Ownership  Borrows the registry and the texts of the options.
 * Threads    The registry's thread.
 * Limits     Those below. A UDP answer to a private address is as large as the query's EDNS size allows. Other
 *            addresses get at most 512 bytes, because a forged query could direct the answer at anybody. */
#ifndef NATTER_LOOKUPD_DISCOVERY_DNS_DNS_H
#define NATTER_LOOKUPD_DISCOVERY_DNS_DNS_H

#include "lookupd/discovery/dns/message.h"
#include "lookupd/registry/members/registry.h"

#define DNS_DOMAIN_MAX 100    /* bytes */
#define DNS_INSTANCES_MAX 512 /* in one answer; of a larger service, it has a random part */
#define DNS_NEGATIVE_TTL_MAX_S 5

struct dns_options {
    const char *domain;   /* dns_domain_is_valid() */
    const char *accounts; /* whose services it serves, separated by spaces */
    uint32_t ttl_s;
};

struct dns {
    struct registry *registry;
    struct dns_options options;
    char domain[NS_MAXCDNAME]; /* in wire format */
    size_t domain_len;
};

bool dns_domain_is_valid(const char *domain);

void dns_init(struct dns *dns, struct registry *registry, const struct dns_options *options);
void dns_set_options(struct dns *dns, const struct dns_options *options);

enum dns_transport { DNS_UDP, DNS_TCP };

/* Writes the answer to the message <in> from the address <ip>, and returns its length. 0: it gets no answer. <out> has
 * room for DNS_UDP_MAX bytes, or for NS_MAXMSG with TCP. Neither message has the length that TCP puts before it. */
size_t dns_answer(struct dns *dns, struct bytes in, const char *ip, enum dns_transport transport,
                  char *out);

#endif
