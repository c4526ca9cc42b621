/* unfinished_logins: limits the memory of all connections that have not logged in, on all ports of a worker.
 *
 * Their input, output and handshakes may use a quarter of the memory budget.
 * Beyond that, some are closed without an error, so that clients try again. A second limit covers their sockets and
 * state, and all memory of those that wait for the check of their credentials, or only finish writing a response. It
 * is as high as the first, and higher while the node has room, since thousands of clients can reconnect at once.
 *
 * The newest stay, so that stalled connections cannot lock out fast clients. The oldest stay too: otherwise the retries
 * of thousands of slow devices would displace each other for ever.
 *
 * Threads   the connection's worker
 * Cost      Two walks through the worker's connections each time a quarter of the limit has arrived. */
#ifndef NATTER_NODE_RUNTIME_LOOP_UNFINISHED_LOGINS_H
#define NATTER_NODE_RUNTIME_LOOP_UNFINISHED_LOGINS_H

#include "node/runtime/loop/connection.h"

/* Returns the bytes of a connection's socket, state, input, output, handshakes and credentials.
 * 0 if it has logged in, or its session has ended and its output is written. */
size_t unfinished_logins_bytes(struct connection *connection);

/* Call it after opening or reading, with that number from <before>. Ends the turn early if the limit needs checking. */
void unfinished_logins_count(struct connection *connection, size_t before);

/* Applies the limit at the end of a turn. May close and free any peer that has not logged in. */
void unfinished_logins_turn(struct worker *worker);

#endif
