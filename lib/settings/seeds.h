/* seeds: a list of servers to connect to.
 *
 * settings_url.h parses, prints, copies and frees it.
 *
 * Owns      its texts, on the heap.
 * Threads   any, once it is read. */
#ifndef NATTER_LIB_SETTINGS_SEEDS_H
#define NATTER_LIB_SETTINGS_SEEDS_H

#include <stdint.h>

/* A server: "nats-route://user:password@host:port". */
struct seed_url {
    char *host; /* an address, or a name that may have several addresses */
    uint16_t port;
    char *user; /* NULL: none */
    char *password;
    char *path; /* only for the WebSocket port of a hub: "/bus"; NULL: none */
};

struct seed_list {
    struct seed_url *items;
    int64_t count;
};

#endif
