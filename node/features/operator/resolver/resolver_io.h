/* resolver_io: opens the directory or the URL in which resolver.c finds tokens, and fetches from that URL.
 *
 * Threads    The main thread. The directory belongs to the thread for the disk. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_RESOLVER_RESOLVER_IO_H
#define NATTER_NODE_FEATURES_OPERATOR_RESOLVER_RESOLVER_IO_H

#include "lib/net/http/get.h"
#include "node/config/options.h"
#include "node/features/operator/resolver/resolver_job.h"

struct resolver_io {
    struct account_files *files;
    char *url;
    struct http_get_request request; /* what all requests to the URL share */
};

/* Opens the directory, or waits until the URL has answered. Does nothing for MEMORY. False on
 * failure, which is logged. <io> must be zeroed, and <system_account> must outlive it. */
bool resolver_io_open(struct resolver_io *io, struct ev_loop *loop, const struct options *options,
                      const char *system_account);

/* Begins to fetch job->key from the URL, and later calls resolver_job_answer(). Uses job->out until then. NULL when out
 * of memory. */
struct http_get *resolver_io_get(const struct resolver_io *io, struct resolver_job *job);

/* Call it when all jobs have ended, also if resolver_io_open() has failed. */
void resolver_io_close(struct resolver_io *io);

#endif
