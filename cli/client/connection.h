/* connection: connects the commands to a NATS server.
 *
 * On failure it reports the reason and the server's address, but never its password.
 *
 * Ownership  Owns the natsConnection from connection_open() to connection_close().
 * Threads    The main thread opens and closes. libnats reads and reconnects in its own threads. */
#ifndef NATTER_CLI_CLIENT_CONNECTION_H
#define NATTER_CLI_CLIENT_CONNECTION_H

#include "cli/client/credentials.h"

#include <nats/nats.h>

#define CONNECTION_DEFAULT_URL "nats://127.0.0.1:4222"
#define CONNECTION_SERVERS_MAX 64
#define CONNECTION_TIMEOUT_MS 5000       /* for a server's first answer, and for each PING */
#define CONNECTION_OPEN_MS 30000         /* at most, to connect to any of the servers */
#define CONNECTION_RECONNECT_WAIT_MS 500 /* between two attempts to reconnect */
#define CONNECTION_KEPT_MAX 96           /* subscriptions */

/* The purpose of a connection. */
enum connection_use {
    CONNECTION_TO_PUBLISH, /* collects messages and sends them in large blocks */
    CONNECTION_TO_REQUEST, /* sends at once, because the command waits for a reply */
    CONNECTION_TO_PUBLISH_MANY, /* like the first, but reconnects without limit; see connection_await() */
    CONNECTION_TO_REQUEST_MANY, /* like the second, and reconnects in the same way */
    CONNECTION_TO_LISTEN,       /* sends at once, and reconnects without limit */
    CONNECTION_TO_REGISTER      /* the same, and notices a silent server within seconds */
};

struct connection {
    natsConnection *nats;
    char servers[768]; /* as given, but without users and passwords; for messages to the user */
    natsSubscription *ended;                     /* see connection_unsubscribe() */
    natsSubscription *kept[CONNECTION_KEPT_MAX]; /* see connection_keep() */
    size_t kept_count;
    natsSubscription *failing; /* see micro_service_refresh() */
    char *first_url;           /* with its login; only for CONNECTION_TO_REGISTER */
    natsStatistics *stats;     /* only for the uses *_MANY */
    uint64_t reconnect_count;  /* at the last connection_await() */
    bool is_standby;
    struct command_common options; /* completed from variables */
    bool wants_tls;                /* an option or a URL requires TLS */
    bool trusts_one_name;          /* advertised servers must also have the name in its URL */
    bool is_pod;                   /* it logs in with the token of a ServiceAccount */
    bool asks_for_prefix;          /* see connection_inbox_prefix() */
    char inbox_prefix[CREDENTIALS_PREFIX_SIZE];
};

/* The URLs that connection_open() uses, separated by commas: common->server, NATS_URL or the default. */
const char *connection_urls(const struct command_common *common);

/* Connects to one of connection_urls(). Servers list the connection as <name>, unless --name gives another one.
 * Returns COMMAND_DONE if it is open. Otherwise the error has been reported, and there is nothing to close.
 *
 * Ends the whole process if connecting, with DNS and TLS, takes longer than <limit_ms> or CONNECTION_OPEN_MS, except
 * for CONNECTION_TO_REGISTER; see time_limit.h. A connection to publish or to request has the same <limit_ms> for a
 * blocked write. 0 sets no limit. */
enum command_status connection_open(struct connection *c, const struct command_common *common,
                                    const char *name, enum connection_use use, int64_t limit_ms);

/* Opens another connection with the login and options of <first>, which is a CONNECTION_TO_REGISTER. <address> is
 * "IP:port", resolved from <host>. It reports nothing, never reconnects, and closes when its node asks it to move.
 * Any thread may call this, but only one at a time. That thread also calls connection_close(). */
bool connection_open_standby(struct connection *c, const struct connection *first,
                             const char *address, const char *host);

/* Writes a new subject below <prefix>, which has at most 200 bytes; NULL: that of the connection.
 * Nobody can guess it. Fails if the kernel gives no random numbers. */
#define CONNECTION_INBOX_SIZE 256
natsStatus connection_make_inbox(struct connection *c, const char *prefix,
                                 char out[CONNECTION_INBOX_SIZE]);

/* Returns the prefix of the user's inboxes. If the user has logged in with a JWT, the first call asks the node. */
const char *connection_inbox_prefix(struct connection *c);

/* Ends a subscription, which may be NULL. libnats 3.4 can still be adding a message to it on its own thread, so it is
 * freed later: by the next call, when messages have arrived on a newer subscription, or by connection_close(). Do not
 * use it afterwards. */
void connection_unsubscribe(struct connection *c, natsSubscription *sub);

/* Keeps a subscription until connection_close(). At most CONNECTION_KEPT_MAX. */
void connection_keep(struct connection *c, natsSubscription *sub);

/* Closes the connection. One that is lost stays open, because libnats would block. */
void connection_close(struct connection *c);

/* Waits without limit while a connection for a use *_MANY is reconnecting. Does nothing for other uses. */
void connection_await(struct connection *c);

/* Whether such a connection has been lost since connection_await(), so that the server may not have received what was
 * sent since then. <status> is the result of the last call of libnats. False for other uses. */
bool connection_was_interrupted(struct connection *c, natsStatus status);

/* True while a connection is reconnecting. libnats then holds the connection's lock
 * while it resolves names and connects, so most of its functions block for many seconds. */
bool connection_is_lost(void);

/* True if libnats has given up a connection, for example because the server does not accept its
 * user any more. */
bool connection_has_ended(void);

/* True if connection_close() left a lost connection open. Then end the process without waiting
 * for libnats. */
bool connection_is_left_open(void);

/* Waits until the server has processed everything that was sent. Fails if it has rejected
 * something. */
enum command_status connection_confirm(struct connection *c, int64_t timeout_ms);

/* Reports that <doing> failed because of <status>, as in "cannot publish: ...". Returns the exit
 * status. */
enum command_status connection_failed(struct connection *c, natsStatus status, const char *doing);

/* Reports and returns true if the server has rejected a publish or a subscription. */
bool connection_was_denied(struct connection *c);

#endif
