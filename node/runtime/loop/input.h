/* input: reads from a connection's socket, and passes complete operations to turn_input().
 *
 * A read may end in the middle of an operation. A short remainder is copied in front of the next read. A large
 * operation gets a block of its own, and the next reads go directly into it. A connection without a remainder holds no
 * buffer.
 *
 * The remainder is connection->cut. It decides how input_read() reads:
 *
 *     none, or below 16 KiB     read_next()       into the block that all connections of the worker share
 *     size known and large      read_gathered()   into a block of that size; this is called *gathering*
 *     long, size unknown        read_growing()    into a block that doubles when it is full
 *
 * Threads   the connection's worker */
#ifndef NATTER_NODE_RUNTIME_LOOP_INPUT_H
#define NATTER_NODE_RUNTIME_LOOP_INPUT_H

#include "lib/base/bytes.h"

#include <stdbool.h>

struct connection;
struct worker;

/* The most that is read at once from a client that has not logged in. */
#define INPUT_UNAUTHENTICATED_BYTES 4096

/* Reads once. Closes the peer if the other side has closed, or if reading fails. Returns whether so much was read that
 * there is probably more. */
bool input_read(struct connection *connection);

/* Processes the input that was left over while the peer was waiting, and continues to read. */
void input_resume(struct connection *connection);

/* Forgets the part of an operation that has arrived so far. */
void input_drop(struct connection *connection);

/* Copies that part to a block of another worker. False if memory runs out. */
bool input_move(struct connection *connection, struct worker *to);

/* Lets the peer process bytes that the handshake has read, before all others. */
void input_put_back(struct connection *connection, struct bytes received);

#endif
