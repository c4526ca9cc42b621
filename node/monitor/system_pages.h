/* system_pages: answers requests in the system account with monitoring pages.
 *
 *     $SYS.REQ.SERVER.PING.CONNZ {"sort":"subs","limit":10}      like /connz?sort=subs&limit=10
 *
 * Threads   main thread
 * Limits    those of the pages, and MONITOR_ANSWER_MAX. */
#ifndef NATTER_NODE_MONITOR_SYSTEM_PAGES_H
#define NATTER_NODE_MONITOR_SYSTEM_PAGES_H

#include "node/broker/system_account/system_requests.h"
#include "node/monitor/request.h"

/* Starts to answer. Returns NULL if <answer> has an error. Otherwise call system_pages_end() when the request is
 * complete. */
struct request *system_pages_begin(const struct monitor_callbacks *callbacks,
                                   const struct system_question *question,
                                   struct system_answer *answer);

/* Fills in <answer>, whose buffer the caller initialises and frees, and frees the request. */
void system_pages_end(struct request *request, struct system_answer *answer);

#endif
