/* fake_peer: the test plays one end of a route, line by line.
 *
 * It only answers PING by itself. It skips lines that servers send at any time: interest of the system account and of
 * inboxes, PONG, and INFO unless the test asks for it.
 *
 *     struct fake_peer peer = {.name = "east", .letter = 'E'};
 *     fake_peer_join(&peer, route_port);
 *     fake_peer_say(&peer, "RS+ $G orders\r\n");
 *     fake_peer_expect(&peer, "RMSG $G orders 2");
 *     fake_peer_expect(&peer, "hi");
 *     fake_peer_close(&peer);
 *
 * Threads  The test's thread. If something expected does not arrive in time, the test fails. */
#ifndef NATTER_TESTS_INTEGRATION_INTEROP_FAKE_PEER_H
#define NATTER_TESTS_INTEGRATION_INTEROP_FAKE_PEER_H

#include "tests/support/c/wire.h"

#include <jansson.h>
#include <nats/nats.h>
#include <stdbool.h>
#include <stdint.h>

enum {
    FAKE_PEER_LINE_BYTES = 8192,
    FAKE_PEER_ID_BYTES = 57 /* with the NUL */
};

struct fake_peer {
    const char *name;         /* server_name */
    char letter;              /* its server_id repeats this letter */
    uint16_t port;            /* the route port in its INFO; it does not listen there */
    const char *connect_urls; /* in its INFO, as JSON without the brackets; NULL: none */
    const char *more;         /* further INFO fields, each after a comma; NULL: none */
    struct wire wire;
    json_t *info;                    /* the server's first INFO */
    char line[FAKE_PEER_LINE_BYTES]; /* the last received line of any kind */
};

/* Its server_id. */
void fake_peer_id(const struct fake_peer *peer, char id[FAKE_PEER_ID_BYTES]);

/* Connects to a server's route port and reads its INFO. */
void fake_peer_dial(struct fake_peer *peer, uint16_t route_port);

/* Listens on <port> of 127.0.0.1; accepts the next connection. */
int fake_peer_listen(uint16_t port);
void fake_peer_accept(struct fake_peer *peer, int listener);

/* Sends CONNECT, or INFO, like a nats-server before 2.10. */
void fake_peer_send_connect(struct fake_peer *peer);
void fake_peer_send_info(struct fake_peer *peer);

/* Connects and sends both: the route is complete. */
void fake_peer_join(struct fake_peer *peer, uint16_t route_port);

void fake_peer_send(struct fake_peer *peer, const char *text);

/* The next line without its end. Valid until the next call. */
const char *fake_peer_next_line(struct fake_peer *peer);
void fake_peer_expect(struct fake_peer *peer, const char *line);
void fake_peer_expect_hi(struct fake_peer *peer,
                         const char *line); /* the line and the payload "hi" */

/* The next INFO; skips everything else. The caller releases it. NULL: the server closed the connection. */
json_t *fake_peer_next_info(struct fake_peer *peer);

/* Sends PING and skips everything up to the PONG. */
void fake_peer_flush(struct fake_peer *peer);

/* Waits until the server closes the connection. Returns whether a line before that contained <word>; NULL: true. */
bool fake_peer_expect_closed(struct fake_peer *peer, const char *word);

void fake_peer_close(struct fake_peer *peer);

/* Waits until the server has processed everything that <peer> has sent, so that messages of <client> take it into
 * account. Skips lines that were not read yet. */
void fake_peer_settle(struct fake_peer *peer, natsConnection *client);

#endif
