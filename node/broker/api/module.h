/* module: how the broker calls a protocol or a feature, without knowing its name.
 *
 * The directory NAME of a module defines `const struct module NAME_module`, and has a row in node/modules.c. That row
 * defines `const unsigned NAME_slot`, which selects the module's options and state. feature.h and protocol.h have the
 * functions that a module may call.
 *
 * Threads    The tables are constant. Each callback names its thread. Any callback may be NULL. */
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
struct intake;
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
    /* Before any shard exists. It cannot fail. <locks>: see account_lock.h. */
    void (*init)(void *state, const struct lock_callbacks *locks);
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

    /* --- messages: see intake.h. Only for accounts in which the feature has a state --- */

    /* A client's subscription with a queue group was added, or is about to be removed. True hides it from other
     * servers. Any shard; the account is locked for writing. */
    bool (*on_member)(void *state, struct subscription *sub, bool is_added);
    /* Whether plans leave a member of the intake's group out. <link_cid> is 0, unless the member stands for the clients
     * of another node. Any shard; the account is locked. */
    bool (*stands_in_for)(const struct intake *intake, uint64_t link_cid);
    /* Takes a message; true applies backpressure. The home shard; do not publish. If <trace> is not NULL, add to it
     * what happens to the message: now, or before tracing_release(). With trace->is_only, do nothing else.
     * <is_rerouted>: it may have been meant for a member that did not take it. */
    bool (*on_intake)(struct intake *intake, const struct event *message,
                      struct message_trace *trace, bool is_rerouted);
    /* Replaces on_intake() if the publisher waits for the result in client_await_intakes(). Takes a message, and
     * returns why it is lost, or LOSS_NONE. Set message->cid to 0 if that result is final. Otherwise call
     * intake_confirm() later. It runs on the publisher's shard, and must not publish. */
    enum loss (*on_confirmed_intake)(struct shard *shard, struct note *message);
    /* Whether on_confirmed_intake() would report a loss now. Any shard. */
    bool (*refuses_intake)(struct account *account, struct bytes subject, struct bytes group);
    void (*on_note)(struct shard *shard, const struct note *note);
    /* Sees a client's message before any check: each one after note_deliver() to that client, and otherwise at least
     * those whose subject begins with '_' or '$'. True: it goes to nobody else. The client's shard; do not publish. */
    bool (*on_publish)(struct client *client, const struct event *message);
    /* A client has answered a PING, after note_deliver() to it. Its shard. */
    void (*on_pong)(struct client *client);

    const struct store_callbacks *store; /* keeps messages: see store.h */
    const struct authority *authority;   /* decides about logins: see node/auth/authority.h */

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
    /* Appends to /metrics: see lib/base/metrics.h. */
    void (*put_metrics)(const struct shard *home, struct buffer *out);
    /* Writes the members of its endpoint (lib/json/doc.h), about one <account>, or about all if that is "". NULL asks
     * for a short extract, which lookup daemons read in /varz. */
    void (*put_endpoint)(const struct shard *home, const char *account, struct doc *doc);
    const char *endpoint_path;    /* "/namez" */
    const char *endpoint_request; /* "NAMEZ", in the system account */
    const char *endpoint_title;

    /* --- events, for the system account --- */

    /* The home shard has new options; a token has set the max_connections of one account. */
    void (*reloaded)(struct shard *home);
    void (*limit_changed)(struct shard *home, struct account *account);
    /* The rest runs on the peer's shard. A client, leaf node or hub has logged in. One is about to be freed, with or
     * without a login. Both may publish. */
    void (*peer_joined)(struct peer *peer);
    void (*peer_left)(struct peer *peer);

    /* --- protocols --- */

    const struct protocol *protocols; /* they end with a NULL name */
    /* If <rule>, a subject in the configuration, is spelled as in this protocol, writes the subject that is meant. The
     * main thread. */
    void (*respell)(const struct options *options, struct bytes rule, struct buffer *out);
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

/* Returns the module with this <endpoint_request>, or NULL. */
static inline const struct module *module_of_request(struct bytes name)
{
    MODULES_WITH (entry, put_endpoint) {
        if (bytes_equal_str(name, entry->module->endpoint_request))
            return entry->module;
    }
    return NULL;
}

#define MODULES_CALL(callback, ...)                                                                \
    do {                                                                                           \
        MODULES_WITH (each, callback)                                                              \
            each->module->callback(__VA_ARGS__);                                                   \
    } while (0)

#endif
