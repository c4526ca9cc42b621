/* client_url: checks the client URLs that a node advertises.
 *
 * These URLs are passed on to clients unchanged, and at least one official client crashes on a
 * URL without a ':'. So every URL that is not a plain "host:port" is ignored.
 *
 * Threads   Any. Allocates nothing. */
#ifndef NATTER_LOOKUPD_REGISTRY_CHOICE_CLIENT_URL_H
#define NATTER_LOOKUPD_REGISTRY_CHOICE_CLIENT_URL_H

#include "lib/nats/server_info.h"

#define CLIENT_URL_MAX 262       /* bytes: a host name of 255, brackets, and a port */
#define CLIENT_URLS_LOOKED_AT 64 /* of one node; any further URLs are ignored */

/* Whether <url> is "host:port" and at most CLIENT_URL_MAX bytes long, so that clients can read
 * it. */
bool client_url_is_usable(const char *url);

/* Writes up to <max> usable URLs of <urls> to <out>, and returns their number. The texts belong to the node's INFO and
 * live as long as it does. */
size_t client_url_gather(const struct server_urls *urls, const char **out, size_t max);

/* Returns the host of a usable URL, without brackets, and sets *port. The result points into <url>. */
struct bytes client_url_split(const char *url, uint16_t *port);

/* Returns the first usable URL with an IPv4 address that other machines can probably reach, or NULL. That excludes
 * loopback, and the addresses of Docker's bridges. */
const char *client_url_find_ipv4(const struct server_urls *urls);

/* Whether the host of a usable URL is one that Docker gives its bridges by default: 172.17.0.1 to 172.31.0.1. */
bool client_url_is_bridge(const char *url);

#endif
