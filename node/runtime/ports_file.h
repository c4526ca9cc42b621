/* ports_file: tells other programs which ports a node listens on.
 *
 * Threads   main thread */
#ifndef NATTER_NODE_RUNTIME_PORTS_FILE_H
#define NATTER_NODE_RUNTIME_PORTS_FILE_H

#include <stdbool.h>

struct node;

/* Writes the pid file and the ports file. False if the pid file cannot be written, which is logged. */
bool ports_file_write(struct node *node);

/* Logs the ports. Testcontainers, the Python package nats-server and others wait for these lines, and some read the
 * port there. */
void ports_file_log(struct node *node);

#endif
