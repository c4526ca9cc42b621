/* trace_tree: shows the events of a trace as a tree, and says what follows from them.
 *
 *     0.000 ms  n1: orders.paid in account SHOP
 *     0.004 ms  ├─ ✓ client billing (cid 5), subscribed to orders.*
 *     0.210 ms  └─ route to n2
 *     0.215 ms     └─ ✗ client audit (cid 9), subscribed to >: it may not receive this subject
 *
 * Threads   The main thread.
 * Limits    TRACE_TREE_LINES_MAX lines. TRACE_TREE_CLIENTS_MAX clients of one server in each of these lists: those that
 *           receive the message, those that do not, and other members of a queue group. All are counted. */
#ifndef NATTER_CLI_COMMANDS_MESSAGES_TRACE_TREE_H
#define NATTER_CLI_COMMANDS_MESSAGES_TRACE_TREE_H

#include "cli/client/tracer.h"

#define TRACE_TREE_LINES_MAX 10000
#define TRACE_TREE_CLIENTS_MAX 20

/* Traces a message and prints the result, as text or as JSON. Returns COMMAND_DONE if the
 * message reaches a subscriber, or a place where the trace cannot follow it. */
enum command_status trace_tree_run(struct tracer *tracer, const struct outgoing *out,
                                   bool is_delivered, bool is_json);

#endif
