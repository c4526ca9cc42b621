/* headers: visits the headers of a received message in alphabetical order.
 *
 * libnats returns them in random order, but scripts need a stable one. */
#ifndef NATTER_CLI_PRINT_HEADERS_H
#define NATTER_CLI_PRINT_HEADERS_H

#include <nats/nats.h>

/* One key with all its values, which are valid during the call. */
typedef void headers_visit_fn(const char *key, const char *const *values, int value_count,
                              void *arg);

/* Calls <visit> for each key. Returns NATS_OK also if there are no headers. */
natsStatus headers_visit(natsMsg *msg, headers_visit_fn *visit, void *arg);

#endif
