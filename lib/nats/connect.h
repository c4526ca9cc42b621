/* connect: reads and writes CONNECT, in which a client or node sends its options and credentials.
 *
 *     CONNECT {"verbose":false,"user":"web","pass":"secret","lang":"go",...}
 *
 * A peer may send CONNECT again: the fields in it change, the others stay. Nodes send it on the
 * routes they dial, with few fields; a peer that sends <lang> there is a client.
 *
 * Ownership  The struct owns its strings; an empty one is NULL. Together they are shorter than
 *            the JSON, whose length the control line limit bounds.
 * Threads    One at a time.
 * Cost       Some microseconds, once for each connection. */
#ifndef NATTER_LIB_NATS_CONNECT_H
#define NATTER_LIB_NATS_CONNECT_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"

struct connect_options {
    bool verbose;  /* answer each accepted operation with +OK */
    bool pedantic; /* check published subjects */
    bool echo;     /* deliver the client's messages to its own subscriptions too */
    bool headers;
    bool no_responders; /* report requests that no subscriber receives; needs <headers> */
    bool tls_required;
    bool heartbeats;      /* natter only: it wants frequent PINGs, and an INFO for each login */
    bool publish_acks;    /* natter only: it wants +ACK or -NAK for its messages */
    bool account;         /* it names one; obsolete, and refused */
    bool new_account;     /* obsolete; refused if set */
    bool cluster_dynamic; /* the name <cluster> was generated, not configured */
    int32_t protocol;     /* 1: accepts INFO at any time; -1: out of range; the caller checks it */

    /* only shown in monitoring */
    char *name;
    char *lang;
    char *version;

    union {                /* to keep idle clients small */
        char *cluster;     /* sent by nodes, whose <name> is their server id */
        char *unsupported; /* of a client that does not speak NATS: see client_note_unsupported() */
    };

    /* credentials; connect_forget_secrets() clears the secret ones */
    char *user;
    char *pass;
    char *auth_token;
    char *nkey;
    char *sig;
    char *jwt;
};

/* Sets the defaults that apply without CONNECT: verbose, pedantic and echo are true; everything
 * else is false, 0 or empty. */
void connect_init(struct connect_options *options);
void connect_fini(struct connect_options *options);

/* Updates *options with the fields of <json>. Ignores the case of field names, unknown fields,
 * and null values. If a field is repeated, the last one counts.
 *   STATUS_BAD_CONNECT    not a JSON object or null, text after it, or a field of the wrong type
 *   STATUS_OUT_OF_MEMORY
 * On failure *options is unchanged. */
enum status connect_read(struct bytes json, struct connect_options *options);

/* Returns the total length of its strings. */
size_t connect_text_bytes(const struct connect_options *options);

/* Overwrites and frees pass, auth_token, sig and jwt. */
void connect_forget_secrets(struct connect_options *options);

/* The fields a node sends when it dials another node. */
struct route_connect {
    const char *user; /* NULL: left out */
    const char *pass; /* NULL: left out */
    const char *sig;  /* instead of <pass>; NULL: left out */
    const char *name; /* server id */
    const char *cluster;
    bool cluster_dynamic;
    bool tls_required;
};

/* Writes the whole line, from CONNECT to CR LF and without a NUL, and returns its length. Returns
 * 0 if it is longer than <cap>, or a string is not UTF-8. Never writes <lang>: the
 * peer would take us for a client. */
size_t connect_write_route(const struct route_connect *connect, char *out, size_t cap);

/* Whether the client is nats.js, nats.ws or nats.deno. */
static inline bool connect_is_nats_js(const struct connect_options *options)
{
    return options->lang != NULL &&
           bytes_start_with(bytes_of_str(options->lang), bytes_of_str("nats."));
}

#endif
