/* visit_request: reads the body of POST /publish, /request and /listen.
 *
 *     {"subject":"orders.new","payload":"tea","reply":"...","headers":{"Name":"value"},
 *      "user":"ann","password":"...","token":"..."}
 *
 * Everything except the subject is optional. A request may have "timeout_ms".
 *
 * Threads   Any. */
#ifndef NATTER_LOOKUPD_VISIT_VISIT_REQUEST_H
#define NATTER_LOOKUPD_VISIT_VISIT_REQUEST_H

#include "lookupd/api/api.h"
#include "lookupd/visit/visit.h"

#define VISIT_TIMEOUT_MS 5000 /* for a reply, by default */
#define VISIT_TIMEOUT_MS_MAX 60000

/* Prepares the visit that the body asks for. Returns NULL, or the code of an error such as "INVALID_ARG_SUBJECT"; then
 * there is nothing to free. */
const char *visit_request_read(struct bytes body, enum api_visit kind, struct visit *out);

#endif
