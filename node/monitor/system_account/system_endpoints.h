/* system_endpoints: answers requests in the system account with monitoring endpoints.
 *
 *     $SYS.REQ.SERVER.PING.CONNZ {"sort":"subs","limit":10}      like /connz?sort=subs&limit=10
 *
 * Threads   main thread
 * Limits    those of the endpoints, and MONITOR_ANSWER_MAX. */
#ifndef NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_SYSTEM_ENDPOINTS_H
#define NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_SYSTEM_ENDPOINTS_H

#include "node/monitor/request.h"
#include "node/monitor/system_account/system_requests.h"

/* The ways to address a request. */
enum {
    TO_ALL = 1,    /* $SYS.REQ.SERVER.PING.<name> */
    TO_THIS = 2,   /* $SYS.REQ.SERVER.<id>.<name> */
    TO_ACCOUNT = 4 /* $SYS.REQ.ACCOUNT.<account>.<name> */
};

/* Returns the constant <name> of an endpoint that can be asked for in this <way>, or NULL. */
const char *system_endpoints_find(struct bytes name, unsigned way);

/* Starts to answer a question whose name comes from system_endpoints_find(). Returns NULL if <answer> has an error.
 * Otherwise call system_endpoints_end() when the request is complete. */
struct request *system_endpoints_begin(const struct monitor_callbacks *callbacks,
                                       const struct system_question *question,
                                       struct system_answer *answer);

/* Fills in <answer>, whose buffer the caller initialises and frees, and frees the request. */
void system_endpoints_end(struct request *request, struct system_answer *answer);

#endif
