/* resolver_io: the directory or the URL of the resolver in operator mode (node/broker/operator/resolver.h).
 *
 * Threads    The main thread. The directory belongs to the thread for the disk. */
#ifndef NATTER_NODE_RUNTIME_RESOLVER_IO_H
#define NATTER_NODE_RUNTIME_RESOLVER_IO_H

#include "lib/net/http/get.h"
#include "node/broker/operator/resolver_job.h"

struct resolver_io {
    struct resolver_callbacks callbacks; /* for resolver_open() */
    struct account_files *files;
    char *url;
    struct http_get_request request; /* what all requests to the URL share */
};

/* Opens the directory, or waits until the URL has answered. Does nothing for MEMORY and outside operator mode. False on
 * failure, which is logged. <io> must be zeroed, and <system_account> must outlive it. */
bool resolver_io_open(struct resolver_io *io, struct ev_loop *loop, const struct options *options,
                      const char *system_account);

/* Call it after resolver_close(), also if resolver_io_open() has failed. */
void resolver_io_close(struct resolver_io *io);

#endif
