/* node_view: shows nodes, and runs the commands that act on one node.
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_COMMANDS_CLUSTER_NODE_VIEW_H
#define NATTER_CLI_COMMANDS_CLUSTER_NODE_VIEW_H

#include "cli/print/table.h"
#include "cli/query/daemon.h"

/* The columns in a list of nodes. */
#define NODE_VIEW_COLUMN_COUNT 12
extern const struct table_column node_view_columns[NODE_VIEW_COLUMN_COUNT];

/* Options of a command for one node. */
struct node_view_options {
    struct daemon_options daemon;
    const char *node; /* its ID, the beginning of its ID, or its name */
};
extern const struct node_view_options node_view_defaults;
extern const struct args_operand node_view_operands[];

/* Requests <action>, such as "drain", for the node; NULL only shows it. Prints the node's new
 * state and returns the exit status. */
enum command_status node_view_run(const struct daemon_options *options, const char *node,
                                  const char *action);

#endif
