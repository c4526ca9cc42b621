/* server_url: the parts of a NATS server's URL.
 *
 *     nats://ali:secret@[::1]:4222       login "nats://ali:secret@", host "::1", port "4222"
 *     nats.example                       login "", host "nats.example", port "4222", the default
 *
 * Threads   Any. Does no I/O. */
#ifndef NATTER_CLI_CLIENT_SERVER_URL_H
#define NATTER_CLI_CLIENT_SERVER_URL_H

#include "lib/base/bytes.h"

#define SERVER_URL_PORT "4222"

struct server_url {
    struct bytes login; /* everything before the host; points into the URL */
    char host[256];     /* without brackets */
    char port[8];
};

/* Returns false if there is no host, or if a part is too long. */
bool server_url_parse(struct server_url *out, const char *url);

/* The part of <url> after the scheme, the user and the password. */
const char *server_url_address(const char *url);

/* True if <url> may be the beginning of a password with a comma, as in "nats://ali:se,cret@host".
 * Do not print it then. <rest> is the list of URLs after <url>. */
bool server_url_is_cut(const char *url, const char *rest);

/* Writes "host:port", with brackets around an IPv6 address. */
#define SERVER_URL_ADDRESS_SIZE 272
void server_url_write_address(char out[SERVER_URL_ADDRESS_SIZE], const char *host,
                              const char *port);

#endif
