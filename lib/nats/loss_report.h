/* loss_report: turns a node's answer to ACCSTATZ into rows about its lost messages, for the CLI and the web UI.
 *
 * Each row has "server", "reason", and the "text" and "advice" for that reason. These two are "" if only a newer node
 * knows the reason.
 *
 * Threads    Any.
 * Memory     If it runs out, rows are missing. */
#ifndef NATTER_LIB_NATS_LOSS_REPORT_H
#define NATTER_LIB_NATS_LOSS_REPORT_H

#include <jansson.h>

#define LOSS_REPORT_PERHAPS "perhaps_lost" /* the reason for messages that may have arrived */

/* Appends a row with "account" and "messages" for each reason. <account> is an item of "account_statz" in <answer>, or
 * its "no_account". */
void loss_report_add_account(json_t *rows, const json_t *answer, const json_t *account);

/* Appends the times in which the node had no route to another, until there are <max> rows. Returns the number of its
 * outages, which may be higher. */
size_t loss_report_add_outages(json_t *rows, const json_t *answer, size_t max);

#endif
