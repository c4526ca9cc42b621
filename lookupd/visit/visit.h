/* visit: a short conversation with a node, as an ordinary client.
 *
 *     node --INFO-->  [TLS]  --CONNECT, PUB, PING-->  PONG               done
 *                            --CONNECT, SUB, PING-->  PONG, MSG, MSG ...  listening
 *                            --CONNECT, SUB, PUB, PING-->  PONG, MSG     done, with a reply
 *
 * Bytes and the time come in; bytes for the node and events for the listener gather in buffers.
 *
 * A listener never gets more messages from the node than the daemon can read. Each second, the node may send a limited
 * number (UNSUB with a maximum). The listener sees the first ones, and the number of the others.
 *
 * Ownership  Owns its buffers. visit_fini() overwrites the credentials.
 * Threads    Any; one at a time.
 * Limits     See below. */
#ifndef NATTER_LOOKUPD_VISIT_VISIT_H
#define NATTER_LOOKUPD_VISIT_VISIT_H

#include "lib/base/buffer.h"

#include <stdbool.h>
#include <stdint.h>

#define VISIT_SHOWN_A_SECOND 100 /* messages that a listener sees */
#define VISIT_READ_A_SECOND 500  /* messages that the node sends for one listener */
#define VISIT_READ_BYTES_A_SECOND ((uint64_t)4 << 20) /* about; then there are fewer messages */
#define VISIT_FIRST_SECOND 50             /* messages, before the size of messages is known */
#define VISIT_KEPT_MAX ((size_t)16 << 10) /* bytes of headers and payload that are shown */
#define VISIT_LINE_MAX ((size_t)100 << 10)
#define VISIT_INPUT_MAX (VISIT_LINE_MAX + VISIT_KEPT_MAX)
#define VISIT_SUBJECT_MAX 1024

enum visit_phase {
    VISIT_NEW,      /* waits for INFO */
    VISIT_ENCRYPTS, /* either side requires TLS: start it, then call visit_greet() */
    VISIT_GREETED,  /* waits for PONG */
    VISIT_WAITS,    /* for the reply to its request */
    VISIT_LISTENS,  /* messages arrive */
    VISIT_DONE,     /* the message has been published, or <reply> has arrived */
    VISIT_FAILED    /* see <code> and <text>; or the node has ended a listener's connection */
};

struct visit {
    enum visit_phase phase;
    bool is_listener;
    bool needs_tls; /* set by the runtime before INFO: send no greeting without TLS */
    uint32_t
        timeout_ms; /* for the reply; 0 if the visit sends no request. The runtime keeps the time */
    struct buffer reply;    /* as a JSON object */
    uint64_t cid;           /* the node's number for this connection; 0: unknown */
    struct buffer greeting; /* sent after INFO; contains credentials */
    char subject[VISIT_SUBJECT_MAX + 1];
    const char *code;      /* of a failure, such as "REFUSED_BY_NODE" */
    char text[256];        /* the node's words */
    struct buffer out;     /* for the node */
    struct buffer events;  /* for the listener */
    size_t skipped;        /* bytes of a message that are still to be skipped */
    uint64_t sid;          /* of the current subscription */
    uint64_t received;     /* messages for it */
    uint64_t received_max; /* then the node ends it */
    uint32_t shown;        /* in this second, as are the following */
    uint32_t hidden;
    uint64_t bytes;
    bool is_behind; /* set by the runtime: the listener reads too slowly, so show nothing */
};

/* Prepares a visit that sends <greeting>, complete protocol lines, and takes it over. It must end with PING. */
void visit_init(struct visit *visit, struct buffer *greeting);

/* The same for a listener. <greeting> ends with CONNECT, and the visit adds its subscription. */
void visit_init_listener(struct visit *visit, struct buffer *greeting, struct bytes subject);

void visit_fini(struct visit *visit);

/* Processes what the node sent, and returns the number of bytes used. Pass the rest again together with the next
 * input. */
size_t visit_input(struct visit *visit, struct bytes in);

/* Sends the greeting. For VISIT_ENCRYPTS only. */
void visit_greet(struct visit *visit);

/* Call it once a second while the visit listens. */
void visit_next_second(struct visit *visit);

void visit_fail(struct visit *visit, const char *code, struct bytes text);

#endif
