/* relay: passes NATS operations of the web UI to a node's client port, and the node's operations back.
 *
 *     request body, SUB of a listener, PING --> to_node        to be sent when the phase is RELAY_TALKS
 *     node's text --> INFO, messages --> out                   lines of JSON; see docs/reference/lookupd-api.md
 *
 * A listener has one ordinary subscription. It sees the first messages of each second, and the number of the others. If
 * the daemon cannot read them all, the node disconnects it like any slow consumer. The relay sends a PING each second,
 * so that the listener knows until when it has missed nothing.
 *
 * Ownership  Owns its buffers.
 * Threads    Any; one at a time. */
#ifndef NATTER_LOOKUPD_CONSOLE_RELAY_RELAY_H
#define NATTER_LOOKUPD_CONSOLE_RELAY_RELAY_H

#include "lib/nats/nats_client.h"

#define RELAY_SHOWN_PER_SEC 100             /* messages */
#define RELAY_KEPT_MAX ((size_t)16 << 10)   /* bytes of headers and payload that a listener sees */
#define RELAY_REPLY_MAX ((size_t)129 << 10) /* the same for others: a whole event of a trace */
#define RELAY_SUBJECT_SIZE 1024
#define RELAY_LINE_MAX ((size_t)NATS_CLIENT_LINE_MAX)
#define RELAY_INPUT_MAX (RELAY_LINE_MAX + RELAY_REPLY_MAX)
#define RELAY_ANSWER_SECONDS 15   /* for INFO, and for a whole relay that does not listen */
#define RELAY_LISTEN_SECONDS 3600 /* then a listener is disconnected */

enum relay_phase {
    RELAY_NEW,      /* waits for INFO */
    RELAY_ENCRYPTS, /* either side requires TLS: start it, and set RELAY_TALKS */
    RELAY_TALKS,
    RELAY_IS_OVER /* <out> has the end of the response */
};

struct relay {
    struct buffer to_node;
    struct buffer out;
    enum relay_phase phase;
    bool needs_tls; /* set by the runtime before INFO, as is the next one */
    char node_id[64];
    bool is_behind; /* set by the runtime: the listener reads too slowly, so show nothing */
    char subject[RELAY_SUBJECT_SIZE]; /* of a listener; otherwise "" */
    uint32_t seconds;
    size_t skipped;   /* bytes of a message that are still to be skipped */
    bool is_accepted; /* the node has answered the first PING */
    uint32_t pings;   /* sent since the node's last input */
    uint32_t shown;   /* messages in this second */
    uint64_t hidden;  /* messages that <out> has not reported yet */
};

/* <operations> begin with CONNECT, and the node checks them. The relay listens to <subject>, unless that is "". An
 * invalid subject ends the relay. */
void relay_init(struct relay *relay, struct bytes operations, const char *subject);
void relay_fini(struct relay *relay);

/* Processes what the node sent, and returns the number of bytes used. Pass the rest again with the next input. */
size_t relay_input(struct relay *relay, struct bytes in);

/* Call it once a second. */
void relay_next_second(struct relay *relay);

/* Ends the response with <text>. Does nothing if the relay is over. */
void relay_fail(struct relay *relay, const char *text);

#endif
