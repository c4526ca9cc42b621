/* socket: a node's side of a connection, to a client or another node.
 *
 * It does what the runtime does for a connection: keeps incomplete operations until more bytes arrive, and all input
 * while the peer is waiting, writes the outbox, and frees a closing peer after its last output.
 *
 * Ownership  The socket owns incomplete input, and unsent output of a freed peer.
 * Threads    One. */
#ifndef NATTER_TESTS_SIM_SOCKET_H
#define NATTER_TESTS_SIM_SOCKET_H

#include "lib/base/bytes.h"
#include "node/broker/api/deadline.h"
#include "node/broker/shard/lost.h"

#include <stdbool.h>

struct sim_node;
struct sim_socket;

struct sim_socket_kind {
    /* How many bytes can be sent now. */
    size_t (*room)(const struct sim_socket *s);
    void (*send)(struct sim_socket *s, struct bytes text);
    /* The node has closed the connection; <s> has no peer any more. */
    void (*closed)(struct sim_socket *s);
    bool is_patient; /* write output of a closed peer later, when there is room */
};

struct sim_socket {
    const struct sim_socket_kind *kind;
    struct sim_node *node; /* this side's node */
    struct peer *peer;     /* NULL: not accepted yet, or closed */
    bool is_hung_up;       /* the other side is gone: writes are impossible */
    bool was_waiting;      /* by the last input, so <kept> may contain whole operations */
    enum status why;       /* the other side hung up while it was waiting; STATUS_OK: it did not */
    char *kept;            /* an incomplete operation */
    size_t kept_len;
    struct unsent unsent;    /* output of a closed peer */
    struct deadline give_up; /* drops <unsent> after write_deadline */
};

/* Attaches the broker's <peer> to the connection. */
void sim_socket_open(struct sim_socket *s, struct peer *peer);

/* Passes received bytes to the broker, in pieces of random size. */
void sim_socket_read(struct sim_socket *s, struct bytes text);

/* The other side has closed the connection, or is lost. */
void sim_socket_hang_up(struct sim_socket *s, enum status why);

/* Writes as much as there is room for. Frees the peer if it is closing. */
void sim_socket_flush(struct sim_socket *s);

/* Continues writing after a full window. */
void sim_socket_has_room(struct sim_socket *s);

/* Frees everything without sending; the node has ended. */
void sim_socket_abandon(struct sim_socket *s);

#endif
