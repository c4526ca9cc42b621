/* connection: connects the commands to a NATS server. It drives lib/nats/nats_client.h with a socket, TLS and timers.
 *
 * It tries each address of each server in turn, which is one round. On failure it reports the reason and the server's
 * address, but never its password.
 *
 * Ownership  A connection must not move until connection_close(). Subscribe with nats_client_subscribe() on its
 *            <client>. Handlers may publish, subscribe and unsubscribe, but must neither wait nor close. */
#ifndef NATTER_CLI_CLIENT_CONNECTION_H
#define NATTER_CLI_CLIENT_CONNECTION_H

#include "cli/base/loop.h"
#include "cli/client/credentials.h"
#include "lib/nats/server_list.h"

#include <netinet/in.h>
#include <openssl/types.h>

#define CONNECTION_DEFAULT_URL "nats://127.0.0.1:4222"
#define CONNECTION_TIMEOUT_MS 5000       /* to log in at one address, and for a confirmation */
#define CONNECTION_OPEN_MS 30000         /* at most, to connect to any of the servers */
#define CONNECTION_RECONNECT_WAIT_MS 500 /* from one round to the next */
#define CONNECTION_ADDRESSES_MAX 32      /* of one name */

/* The purpose of a connection. */
enum connection_use {
    CONNECTION_TO_PUBLISH, /* collects messages and sends them in large blocks */
    CONNECTION_TO_REQUEST, /* sends at once, because the command waits for a reply */
    CONNECTION_TO_PUBLISH_MANY, /* like the first, but leaves a silent server, and reconnects without limit */
    CONNECTION_TO_REQUEST_MANY, /* like the second, and reconnects in the same way */
    CONNECTION_TO_LISTEN,       /* the same, and warns of missed messages */
    CONNECTION_TO_REGISTER,     /* the same, but leaves a silent server sooner */
    CONNECTION_TO_STAND_BY      /* see connection_start_standby() */
};

enum connection_state {
    CONNECTION_HAS_ENDED,
    CONNECTION_WAITS, /* for the next round */
    CONNECTION_FINDS, /* waits for its finder */
    CONNECTION_RESOLVES,
    CONNECTION_DIALS,
    CONNECTION_ENCRYPTS,
    CONNECTION_GREETS, /* waits for INFO, or for the answer to its login */
    CONNECTION_IS_OPEN
};

enum connection_result {
    CONNECTION_OK,
    CONNECTION_TIMED_OUT,
    CONNECTION_LOST, /* it has ended, or is reconnecting */
    CONNECTION_TOO_LARGE,
    CONNECTION_NO_HEADERS,
    CONNECTION_NO_MEMORY, /* or no random numbers */
    CONNECTION_NO_RESPONDERS,
    CONNECTION_DENIED
};

union connection_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* A source of servers, which is asked before each round. It answers with connection_use_servers(). */
struct connection_finder {
    void (*ask)(struct connection_finder *finder);
    void (*free)(struct connection_finder *finder);
};

/* Any member may be nullptr. */
struct connection_hooks {
    /* Gets each permissions violation. */
    void (*on_denial)(void *arg, const char *text);
    /* Whether to use <address>. It is asked before connecting, and again after the login with the server's ID. */
    bool (*accepts)(void *arg, const char *address, const char *server_id);
    void *arg;
};

struct connection {
    struct nats_client client;
    enum connection_use use;
    enum connection_state state;

    uint64_t open_count;           /* of logins, so it changes with each reconnect */
    struct command_common options; /* completed from variables */
    struct server_list servers;    /* the first is the current one */
    union connection_address peer;
    char address[URL_ADDRESS_SIZE]; /* <peer> as text */
    int fd;
    SSL *ssl;
    bool needs_tls;       /* an option or a URL requires it, or it has been in use */
    bool trusts_one_name; /* see server_list_learn() */
    bool is_pod;          /* it logs in with the token of a ServiceAccount */
    bool asks_for_prefix; /* see connection_inbox_prefix() */
    char inbox_prefix[CREDENTIALS_PREFIX_SIZE];
    char denial[512]; /* the last permissions violation; empty: none */
    /* That can happen long after it was made: by a reload, or after a reconnect. */
    bool has_denied_subscription;
    struct connection_hooks hooks;
    struct connection_finder *finder; /* owned; may be nullptr */

    /* The rest is for connection.c. */
    char error[512];      /* why a server has refused or ended it; empty: none has answered */
    char unresolved[320]; /* " (cannot resolve NAME: REASON)", or empty */
    union connection_address addresses[CONNECTION_ADDRESSES_MAX]; /* still to try, the last first */
    size_t address_count;
    size_t tried_count; /* of servers in this round */
    uint64_t round_ns;  /* when the next one may begin */
    int64_t attempt_ms;
    uint64_t attempt_ns; /* when the login at <peer> must be complete */
    bool awaits_prefix;  /* connection_inbox_prefix() is asking the server */
    struct host_lookup *lookup;
    struct buffer in;
    ev_io reader, writer;
    ev_timer timer;
    ev_prepare sender;
};

/* The URLs that connection_open() uses, separated by commas: common->server, NATS_URL or the default. */
const char *connection_urls(const struct command_common *common);

/* Connects to one of connection_urls(), within <limit_ms> (0: no limit) and CONNECTION_OPEN_MS. Servers list the
 * connection as <name>, unless --name gives another one. Returns COMMAND_DONE if it is open. Otherwise the error has
 * been reported, and there is nothing to close. */
enum command_status connection_open(struct connection *c, const struct command_common *common,
                                    const char *name, enum connection_use use, int64_t limit_ms);

/* Like connection_open(), but does not wait. If the first round fails, the connection reports that, and ends. With a
 * <finder>, which it takes over, it ignores connection_urls(). */
enum command_status connection_start(struct connection *c, const struct command_common *common,
                                     const char *name, enum connection_use use,
                                     struct connection_finder *finder);

/* Starts a connection with the login of <first>, to a random one of its servers. It reports nothing, prefers IPv4, and
 * never reconnects. */
void connection_start_standby(struct connection *c, const struct connection *first);

/* The answer of a finder, in the format of --server. nullptr: it has none, and has reported that if the connection has
 * never been open. */
void connection_use_servers(struct connection *c, const char *urls);

/* Does nothing if it is zeroed or closed already. */
void connection_close(struct connection *c);

static inline bool connection_is_open(const struct connection *c)
{
    return c->state == CONNECTION_IS_OPEN;
}

/* A connection that reconnects ends if the server reports a fatal error, or refuses its login twice while no
 * other server accepts it. */
static inline bool connection_has_ended(const struct connection *c)
{
    return c->state == CONNECTION_HAS_ENDED;
}

/* Whether it is connecting or reconnecting. */
static inline bool connection_is_lost(const struct connection *c)
{
    return !connection_is_open(c) && !connection_has_ended(c);
}

/* Whether it has begun to reconnect since it had this <open_count>, so that the server may have missed something. */
static inline bool connection_was_interrupted(const struct connection *c, uint64_t open_count)
{
    return connection_is_lost(c) || c->open_count != open_count;
}

/* Never waits. */
enum connection_result connection_publish(struct connection *c, const struct nats_message *message);

/* Waits while much output is unsent. If the server accepts none of it for <timeout_ms>, the connection is lost. */
void connection_make_room(struct connection *c, int64_t timeout_ms);

/* Waits until the server has processed everything that was sent. The second function also reports errors, and fails if
 * the server has rejected something. */
enum connection_result connection_flush(struct connection *c, int64_t timeout_ms);
enum command_status connection_confirm(struct connection *c, int64_t timeout_ms);

/* Writes a new subject below <prefix>, which has at most 200 bytes; NULL: that of the connection.
 * Nobody can guess it. Fails if the kernel gives no random numbers. */
#define CONNECTION_INBOX_SIZE 256
bool connection_make_inbox(struct connection *c, const char *prefix,
                           char out[CONNECTION_INBOX_SIZE]);

/* Returns the prefix of the user's inboxes. If the user has logged in with a JWT, the first call asks the node. */
const char *connection_inbox_prefix(struct connection *c);

const char *connection_explain(const struct connection *c, enum connection_result result);

/* Reports that <doing> failed, as in "cannot publish: ...". Returns the exit status. */
enum command_status connection_failed(const struct connection *c, enum connection_result result,
                                      const char *doing);

/* Reports and returns true if the server has rejected a publish or a subscription. */
bool connection_was_denied(const struct connection *c);

#endif
