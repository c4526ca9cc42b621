/* leaf_figure: measures what a hub sends when it has many leaf nodes.
 *
 * The hub is a cluster of three nodes. Each leaf node is a cluster of its own, with subscribers to ten subjects.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_LEAF_FIGURE_H
#define NATTER_TESTS_SIM_LEAF_FIGURE_H

/* Prints, for 10 and 100 leaf nodes: the bytes on all connections together when a leaf node joins, when a client at a
 * leaf node subscribes to a new subject, and when it publishes a message that all leaf nodes receive, or one. */
void figure_leafs(void);

#endif
