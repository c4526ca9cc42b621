/* closed_clients: facts about a client, and about the clients that disconnected last.
 *
 * Monitoring (/connz) can show why a connection closed. So each shard remembers the last max_closed_clients
 * clients.
 *
 * Ownership  Owns copies of their strings.
 * Threads    The shard's.
 * Cost       About 250 bytes and one allocation for each closed client. If memory runs out, the client is not
 *            remembered. */
#ifndef NATTER_NODE_BROKER_CLIENT_CLOSED_CLIENTS_H
#define NATTER_NODE_BROKER_CLIENT_CLOSED_CLIENTS_H

#include "lib/nats/status.h"
#include "node/config/options.h"

#include <stdbool.h>
#include <stdint.h>

struct client;
struct json_t;

#define CLIENT_USER_MAX 1024 /* bytes in a user name */

/* Texts from CONNECT are cut to this many bytes once the client has closed. They can be as long as a line, so clients
 * that come and go could fill the memory with them. */
#define CLOSED_CLIENT_TEXT_MAX 256

/* Strings are never NULL, but may be empty. */
struct client_facts {
    uint64_t cid;
    uint64_t started_ns;   /* times use the shards' clock */
    uint64_t active_ns;    /* as in struct peer */
    uint64_t stopped_ns;   /* 0: still connected */
    uint64_t close_number; /* counts the closed clients of its shard from 1; 0: still connected */
    enum status status;    /* why it closed */
    uint64_t rtt_ns;       /* 0: not measured */
    uint64_t pending;      /* bytes */
    uint64_t waiting;      /* bytes that are not in its outbox yet: see waiting.h */
    uint64_t dropped_msgs; /* of those */
    uint64_t in_msgs;
    uint64_t in_bytes;
    uint64_t out_msgs;
    uint64_t out_bytes;
    uint64_t subscriptions;
    uint16_t refused_subscriptions;
    uint16_t port;
    bool is_silent; /* see silent_member.h */
    enum port_kind port_kind;
    const char *tls_version; /* this and the next: see peer.h */
    const char *tls_suite;
    const char *ip;
    const char *name; /* this and the next two: from CONNECT */
    const char *lang;
    const char *version;
    const char *user;     /* see login_user_name() */
    const char *account;  /* empty without a login, so that no account sees the logins of others */
    const char *name_tag; /* see account_name_tag(); empty without a token */
    const char *issuer_key;    /* of the user's token */
    const struct json_t *tags; /* the same; NULL if there are none, or the client has closed */
    const char *unsupported;   /* names between blanks: see client_note_unsupported() */
    const char *slow_rule;     /* see waiting_rule_text() */
};

/* Fills <out>. Its strings are valid until the client sends something or disconnects. */
void client_get_facts(const struct client *client, struct client_facts *out);

struct closed_client;

struct closed_clients {
    struct closed_client **ring; /* NULL until a client has closed */
    uint32_t cap;
    uint32_t count;
    /* clients closed since the ring was allocated; the next one goes to total % cap */
    uint64_t total;
};

void closed_clients_fini(struct closed_clients *closed);

/* Call this before <client> is freed. <max> clients are remembered from now on; a change of <max>
 * forgets all earlier ones. */
void closed_clients_add(struct closed_clients *closed, const struct client *client, uint64_t now_ns,
                        uint32_t max);

/* Returns the <i>th of <count> clients, beginning with the last closed one. Its strings are valid
 * until another client closes. */
const struct client_facts *closed_clients_at(const struct closed_clients *closed, uint32_t i);

/* Returns the client with this <cid> and <close_number>, or NULL if it is not on this shard or no longer remembered. */
const struct client_facts *closed_clients_find(const struct closed_clients *closed,
                                               uint64_t close_number, uint64_t cid);

void closed_clients_check(const struct closed_clients *closed);

#endif
