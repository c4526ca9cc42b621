/* link_rows: the connections of one node to other servers, from its answer to ROUTEZ or LEAFZ.
 *
 * Ownership  Owns its rows.
 * Threads    One.
 * Memory     About 400 bytes for each row, at most <max> rows. */
#ifndef NATTER_LOOKUPD_CONSOLE_API_LINK_ROWS_H
#define NATTER_LOOKUPD_CONSOLE_API_LINK_ROWS_H

#include "lib/base/buffer.h"

#include <stdbool.h>
#include <stdint.h>

struct registry;

struct link_rows {
    struct buffer text; /* a JSON object on each line; hubs that are down come first */
    uint64_t count;     /* also those that were not kept */
};

/* Reads {"server":{...},"data":{...}} with "routes", "leafs" or "remotes_down", and keeps the first <max> rows. False
 * if it is no such answer, or memory runs out; there is nothing to free then. <names> has those of the accounts, or
 * is NULL. */
bool link_rows_read(struct link_rows *rows, uint64_t max, struct bytes json, const char *node,
                    const char *node_id, const struct registry *names);
void link_rows_fini(struct link_rows *rows); /* also for zeros */

#endif
