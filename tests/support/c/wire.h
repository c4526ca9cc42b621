/* wire: a raw TCP connection to a node.
 *
 * It sends bytes as given, and keeps received bytes until the test takes them. It reads only on request: a connection
 * that no test function reads from is a slow consumer.
 *
 * Ownership  Owns the socket and received bytes.
 * Threads    One for each connection.
 * Waiting    Uses poll() with a deadline and never sleeps. */
#ifndef NATTER_TESTS_SUPPORT_C_WIRE_H
#define NATTER_TESTS_SUPPORT_C_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum wire_state {
    WIRE_OPEN,
    WIRE_CLOSED, /* by the peer, in order or by a reset */
    WIRE_LATE    /* nothing arrived before the deadline */
};

struct wire {
    int fd;
    bool broken;         /* a send failed: the peer is gone */
    size_t split;        /* write size in bytes; 0: write everything at once */
    int64_t opened_ms;   /* time of connecting */
    int64_t received_ms; /* time of the last read that returned bytes */
    char *data;          /* received, not yet taken; valid until the next wire_more() */
    size_t len;
    size_t size;
};

/* Connects to 127.0.0.1. False: refused. <receive_bytes> limits the kernel's receive buffer; 0: the default. */
bool wire_open(struct wire *wire, uint16_t port, int receive_bytes);

void wire_close(struct wire *wire); /* in order; can be repeated */
void wire_reset(struct wire *wire); /* with a TCP reset */

/* Sends everything, and waits if the peer does not read. If the peer is gone, the rest is dropped. */
void wire_send(struct wire *wire, const char *data, size_t len);
void wire_send_text(struct wire *wire, const char *text);

/* Reads once and appends to <data>. <deadline> is a time of now_ms(). */
enum wire_state wire_more(struct wire *wire, int64_t deadline);

/* Drops the first <len> received bytes. */
void wire_take(struct wire *wire, size_t len);

/* Takes what nodes send by themselves, if the received bytes begin with it, and returns true: a PING, which it answers,
 * or the INFO after the first PONG. */
bool wire_skip(struct wire *wire);

/* The following functions wait up to NODE_DEADLINE_MS and call wire_skip() meanwhile. If something else arrives, they
 * print it and return false. */
bool wire_expect(struct wire *wire, const char *text);
bool wire_await(struct wire *wire, const char *text); /* skips everything before <text> */
bool wire_expect_info(struct wire *wire);             /* takes one INFO line */
bool wire_expect_closed(struct wire *wire);           /* fails if anything else arrives before */
bool wire_expect_cut_off(struct wire *wire);          /* skips everything, but fails on "-ERR" */

/* Connects, takes the INFO line, sends <connect>, a whole line, and waits for the first PONG. */
bool wire_join(struct wire *wire, uint16_t port, const char *connect);

/* Requests a page over HTTP. Returns the response with its header, or NULL if nothing listens there. The caller frees
 * it. */
char *wire_request_page(uint16_t port, const char *path);

/* Prints bytes to stderr, escaped and truncated. */
void wire_print(const char *data, size_t len);

#endif
