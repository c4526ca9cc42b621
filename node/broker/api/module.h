/* module: how the broker calls a protocol or a feature, without knowing its name.
 *
 * The directory NAME of a module defines `const struct module NAME_module`, and has a row in node/modules.c. That row
 * defines `const unsigned NAME_slot`, which selects the module's options and state. feature.h and protocol.h have the
 * functions that a module may call.
 *
 * Threads    The tables are constant. Each callback names its thread. Any member of struct module may be NULL. */
#ifndef NATTER_NODE_BROKER_API_MODULE_H
#define NATTER_NODE_BROKER_API_MODULE_H

#include "lib/base/buffer.h"
#include "lib/nats/loss.h"
#include "lib/nats/status.h"
#include "node/config/options.h"

struct account;
struct auth_account;
struct auth_reading;
struct event;
struct intake_callbacks;
struct message_trace;
struct note;
struct client;
struct link;
struct lock_callbacks;
struct option;
struct doc;
struct peer;
struct protocol;
struct reading;
struct server_info;
struct shard;
struct store_callbacks;
struct subscription;
struct unsupported_option;

/* In this order. A node that stops without lame duck mode has only the last. */
enum drain_stage {
    DRAIN_PORTS,   /* its ports are closed, so a client that it closes goes elsewhere */
    DRAIN_CLIENTS, /* it waits for the modules before it closes its clients */
    DRAIN_CLOSING, /* it has stopped waiting */
    DRAIN_NODE     /* the node stops, and is about to close its routes */
};

/* What the system account reports. All are required. */
struct event_callbacks {
    /* The home shard has new options; a token has set the max_connections of one account. */
    void (*reloaded)(struct shard *home);
    void (*limit_changed)(struct shard *home, struct account *account);
    /* The rest runs on the peer's shard. A client, leaf node or hub has logged in. One is about to be freed, with or
     * without a login. Both may publish. */
    void (*peer_joined)(struct peer *peer);
    void (*peer_left)(struct peer *peer);
};

/* A monitoring endpoint. It is served on the home shard. */
struct module_endpoint {
    const char *path;    /* "/namez" */
    const char *request; /* "NAMEZ", in the system account */
    const char *title;
    const char *list; /* the member of the answer that has the rows of all accounts */
    /* Writes the elements of that list (lib/json/doc.h) for one account. */
    void (*put_rows)(struct account *account, struct doc *doc);
    /* Writes a short list of that name, which lookup daemons read in /varz. */
    void (*put_extract)(const struct shard *home, struct doc *doc);
};

struct module {
    /* --- options; the main thread --- */

    /* Rows as in lib/settings/program.h, which end with a NULL name. Their offsets refer to the module's own struct,
     * which options_of_module() returns. They stand under the heading <section>, whatever their own section is. */
    const char *section;
    const struct option *options;
    size_t options_bytes;                         /* at most MODULE_OPTIONS_BYTES_MAX */
    const struct unsupported_option *unsupported; /* they end with NULL names */
    /* Reports conflicts between options with reading_report(). */
    void (*check)(struct reading *reading, const struct options *options);
    /* Builds data from valid options, once options->auth exists. release() frees that data. */
    void (*derive)(struct reading *reading, struct options *options);
    void (*release)(struct options *options);
    /* Reads the option of an account that has the module's name into account->of_modules. That of the global account
     * is an OPTION_TREE at the top level, with which the module's own struct begins. */
    void (*read_account)(struct auth_reading *reading, const struct conf_value *value,
                         struct auth_account *account);

    /* --- the node --- */

    /* Its state in the node has this size, and begins as zeros: see module_state(). */
    size_t state_bytes;
    /* Once the shards and the configured accounts exist, before any shard runs or any peer connects. False: the module
     * has logged why the node cannot start. */
    bool (*open)(struct shard *home);
    /* After all shards have stopped, before they are freed. Also called if open() has failed, or has not run. */
    void (*stop)(struct shard *home);
    /* After all shards and accounts are gone. */
    void (*fini)(void *state);

    /* At the end of each turn of the home shard, and at the time that due_ns() returns. It may publish. */
    void (*turn_end)(struct shard *home);
    /* 0: at once; UINT64_MAX: never. Other shards ask after their subscriptions have changed, and wake the home shard
     * if the answer is 0. */
    uint64_t (*due_ns)(const struct shard *shard, bool is_home);

    /* --- accounts and clients --- */

    /* The account has new options, which are valid until the next call. The home shard; nothing is locked. */
    void (*account_configured)(struct shard *home, struct account *account,
                               const struct auth_account *options);
    /* The node ends, and its shards are gone. Gets the module's state in an account, unless that is NULL. */
    void (*account_freed)(void *state);
    /* Only for a client in which the feature has a state. Its subscriptions have ended. Its shard; do not publish. */
    void (*client_freed)(struct client *client);
    /* Such a client must move. The feature calls <close> on its shard once it has finished its work,
     * which can be at once. <close> is always the same, or NULL for a client whose view says <has_expired>. The feature
     * rejects that one with STATUS_AUTH_EXPIRED. If <close> returns false, the client stays and gets work again. */
    void (*finish_client)(struct client *client, bool (*close)(struct client *client));

    /* Gets what the module has sent from another shard with note_send(): see intake.h. */
    void (*on_note)(struct shard *shard, const struct note *note);

    /* --- roles, each with a table of its own --- */

    const struct protocol
        *protocols; /* serves clients: see protocol.h; they end with a NULL name */
    const struct intake_callbacks *intake; /* takes the messages of queue groups: see intake.h */
    const struct store_callbacks *store;   /* keeps messages: see store.h */
    const struct authority *authority;     /* decides about logins: see node/auth/authority.h */
    const struct event_callbacks *events;  /* observes connections and reloads */

    /* --- other nodes; the home shard --- */

    /* Adds to the INFO for other nodes and lookup daemons. Texts must live as long as <options>. */
    void (*describe)(const struct options *options, struct server_info *info);
    /* The link to another node has been registered, or has closed. It may close without having been registered. */
    void (*link_opened)(struct link *link);
    void (*link_closed)(struct link *link);
    /* Handles what its counterpart has sent with link_send_line(). An error closes the link. It must ignore unknown
     * verbs, which a later version may send. */
    enum status (*on_line)(struct link *link, struct bytes words);
    /* The same for link_send_message(), if this node has the account. message->args has the words, and then the reply
     * subject if there is one. Ask route_permissions_import(). */
    enum status (*on_link_message)(struct link *link, struct account *account,
                                   const struct event *message);

    /* --- health and monitoring --- */

    /* All of these run on the home shard. */

    /* Returns a constant text with the reason why clients should connect elsewhere, or NULL. /readyz shows it, and a
     * new node delays its admission to the cluster for as long as there is a reason. */
    const char *(*unready)(const struct shard *home);
    /* Not even the NATS port opens during that delay, however long it takes. */
    bool is_needed_for_logins;
    /* Ends its work, and returns true once that is done. The node asks again until then, but not for ever. */
    bool (*drain)(struct shard *home, enum drain_stage stage);
    /* Returns sentences about what needs an operator, or NULL. They are valid until the next call. They appear under
     * the module's name in /varz, in the metric natter_problem, and in /problems of the lookup daemons. Name what
     * is affected, and say what to do, in at most 383 bytes. Give the kind an alert in deploy/monitoring. */
    const char *(*problem)(const struct shard *home);
    /* Counts the messages that no other node has or would take, so that stopping this node now would lose them. /varz
     * shows the number under the module's name in "lost_on_stop". */
    uint64_t (*count_lost_on_stop)(const struct shard *home);
    /* Appends to /metrics: see lib/base/metrics.h. */
    void (*put_metrics)(const struct shard *home, struct buffer *out);
    /* The same for metrics that have samples for each account. Appends those of the metric <index> for one <account>,
     * or its head if that is NULL. False if there are only <index> such metrics. */
    bool (*put_account_metric)(size_t index, struct account *account, struct buffer *out);
    const struct module_endpoint *endpoint;
};

/* A row of node/modules.c. */
struct module_entry {
    const char *name;
    const struct module *module; /* &module_absent: this build does not have it */
    const char *keys;
    const char *flags;
};

extern const struct module module_absent;   /* it has no callbacks */
extern const struct module_entry modules[]; /* by slot; they end with a NULL name */

/* For the broker and the runtime: loops over the entries whose module has <member>. */
#define MODULES_WITH(entry, member)                                                                \
    for (const struct module_entry *entry = modules; entry->name != NULL; entry++)                 \
        if (entry->module->member)

/* Returns the module whose endpoint has this <request>, or NULL. */
static inline const struct module *module_of_request(struct bytes name)
{
    MODULES_WITH (entry, endpoint) {
        if (bytes_equal_str(name, entry->module->endpoint->request))
            return entry->module;
    }
    return NULL;
}

#define MODULES_CALL(callback, ...)                                                                \
    do {                                                                                           \
        MODULES_WITH (each, callback)                                                              \
            each->module->callback(__VA_ARGS__);                                                   \
    } while (0)

/* The same for a callback in the table of a role, such as <events>. */
#define MODULES_CALL_IN(role, callback, ...)                                                       \
    do {                                                                                           \
        MODULES_WITH (each, role)                                                                  \
            each->module->role->callback(__VA_ARGS__);                                             \
    } while (0)

#endif
