/* daemon_url: parses the addresses of lookup daemons.
 *
 *     host, host:port                  the default port is 4161
 *     http://host, https://host        the default port is 80 or 443
 *     http://proxy/path                a path is kept
 *     several, separated by commas
 *
 * Ownership  Owns its texts until daemon_urls_free().
 * Threads    Any. Does no I/O; host names are resolved when connecting. */
#ifndef NATTER_CLI_QUERY_DAEMON_URL_H
#define NATTER_CLI_QUERY_DAEMON_URL_H

#include "cli/base/args.h"
#include "lib/base/url.h"

#define DAEMON_URL_DEFAULT "http://127.0.0.1:4161"
#define DAEMON_URL_VARIABLE "NATTER_LOOKUPD"
#define DAEMON_URL_COUNT_MAX 16

struct daemon_url {
    char *base;  /* such as "http://me:secret@10.0.0.7:4161", without a '/' at the end */
    char *shown; /* the same without user and password, for messages to the user */
};

struct daemon_urls {
    struct daemon_url items[DAEMON_URL_COUNT_MAX];
    size_t count; /* at least 1 */
};

/* Parses <option> (--lookupd), or else <variable> (the environment), or else the default. Either
 * may be NULL, and an empty variable is ignored. Returns false and sets *error if an address is
 * invalid; then there is nothing to free. */
bool daemon_urls_read(struct daemon_urls *urls, const char *option, const char *variable,
                      struct args_error *error);

/* The same for --http: monitoring ports of servers, by default 8222. */
bool daemon_urls_read_http(struct daemon_urls *urls, const char *option, struct args_error *error);

void daemon_urls_free(struct daemon_urls *urls);

#endif
