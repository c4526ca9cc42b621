/* auth_build: builds a struct auth from the blocks of the configuration, and checks the rules between them.
 *
 * Ownership  The caller frees the result with auth_free(). The blocks must outlive it (see auth.h).
 * Threads    Any, but one at a time. */
#ifndef NATTER_NODE_CONFIG_READ_AUTH_BUILD_H
#define NATTER_NODE_CONFIG_READ_AUTH_BUILD_H

#include "node/auth/auth.h"

/* Asks the protocols about a rule: see respell() in node/broker/api/protocol.h. <run> may be NULL. */
struct buffer;
struct respeller {
    const struct options *options;
    void (*run)(const struct options *options, struct bytes rule, struct buffer *out);
};

/* The option that a feature has in each account, such as work_queues. */
struct auth_reading;
struct module_option {
    const char *key; /* NULL: the module in this slot has none */
    /* Fills account->of_modules. <account> has its <key_rules> already. NULL: the build lacks the module. */
    void (*read)(struct auth_reading *r, const struct conf_value *value,
                 struct auth_account *account);
    const struct conf_value *global; /* its value for the global account; or NULL */
};

/* The input of auth_build(). Configuration blocks and strings may be NULL. */
struct auth_sources {
    const struct conf_value *authorization;
    const struct conf_value *pod_tokens; /* entries before those of authorization.tokens */
    const struct conf_value *accounts;
    const struct conf_value *mappings;             /* for the global account */
    const struct conf_value *unrouted;             /* the same */
    const struct conf_value *last_value;           /* the same */
    const struct conf_value *queue_groups;         /* the same */
    const struct conf_value *tenants;              /* the same */
    struct module_option of_modules[FEATURES_MAX]; /* by slot */
    const struct conf_value *of_nodes;             /* permissions of routes: import and export */
    const struct conf_value *jetstream;
    const struct conf_value *default_js_domain;
    const struct conf_value *slow_subscribers; /* for all accounts but the system account */
    const struct authority *authority;         /* NULL: the build has none */
    const void *authority_options;             /* of its module */
    const struct auth *running;                /* at a reload; or NULL */
    bool is_in_cluster;
    bool lacks_store; /* the build has no module that stores messages */
    const char *no_auth_user;
    struct conf_place no_auth_user_place;
    struct port_user port_users[AUTH_PORTS_MAX]; /* without <user> */
    const char *system_account;                  /* NULL or empty: AUTH_SYSTEM_ACCOUNT */
    struct conf_place system_account_place;
    bool no_system_account;  /* only use AUTH_SYSTEM_ACCOUNT if it is among <accounts> */
    bool maps_certificates;  /* verify_and_map: passwords are optional, no_auth_user is ignored */
    unsigned mapped_types;   /* connection types with a verify_and_map of their own */
    unsigned unmapped_types; /* see struct auth */
    struct respeller respeller;
    int64_t timeout_ns; /* if <authorization> has no timeout; 0: two seconds */
    /* from the command line; these replace the credentials in <authorization> */
    const char *user;
    const char *password;
    const char *token;
};

struct auth_listener {
    void (*complain)(void *arg, struct conf_place place, const char *text);
    void (*warn)(void *arg, struct conf_place place, const char *text); /* may be NULL */
    void *arg;
};

/* Builds the configuration. Calls complain() for each error, then returns NULL. Calls warn() for
 * settings that work differently than in nats-server. */
struct auth *auth_build(const struct auth_sources *sources, const struct auth_listener *listener);

/* The block leafnodes.authorization. Strings may be NULL or empty. */
struct auth_leaf_sources {
    const char *user; /* a single user, with a password or an nkey */
    const char *password;
    const char *nkey;
    struct conf_place place;        /* of this user */
    const char *account;            /* of users without their own */
    const struct conf_value *users; /* NULL: none */
    struct respeller respeller;
};

/* Builds a configuration with only these users; each can have its own account. Errors are as with auth_build(). */
struct auth *auth_build_leafnodes(const struct auth_leaf_sources *sources,
                                  const struct auth_listener *listener);

#endif
