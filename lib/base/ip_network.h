/* ip_network: IP addresses and networks as text.
 *
 * Threads    Any. Allocates nothing. */
#ifndef NATTER_LIB_BASE_IP_NETWORK_H
#define NATTER_LIB_BASE_IP_NETWORK_H

#include "lib/base/bytes.h"

#define IPV4_BYTES 4
#define IPV6_BYTES 16

/* Returns the number of bytes of the address, or 0 if <text> is none. */
size_t ip_parse(struct bytes text, unsigned char out[IPV6_BYTES]);

/* Whether <text> is a host name without a final dot, or an IPv4 address. It never begins with '-', so a script can
 * pass it to a command. */
bool ip_is_host_name(struct bytes text);

/* Checks a network such as "10.0.0.0/8", "fc00::/7" or "192.0.2.1". Returns what is wrong, or NULL. */
const char *ip_network_check(const char *network);

/* Whether <ip> is in one of the <networks>, which are separated by spaces. */
bool ip_networks_contain(const char *networks, const char *ip);

#endif
