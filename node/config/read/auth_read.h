/* auth_read: reads the configuration blocks that struct auth is built from.
 *
 * auth_build() in auth_build.c calls these functions. auth_read.c has the shared helpers, and reads users and accounts.
 * The other *_read.c files read one option each.
 *
 * Threads    One thread at a time. */
#ifndef NATTER_NODE_CONFIG_READ_AUTH_READ_H
#define NATTER_NODE_CONFIG_READ_AUTH_READ_H

#include "node/config/read/auth_build.h"
#include "node/config/read/block.h"

struct auth_reading {
    const struct auth_listener *listener;
    const struct auth_sources *sources;
    struct auth *auth;
    const char *user; /* the single user of "authorization" or of the command line */
    const char *password;
    struct conf_place place;          /* of the single user, for error messages */
    const struct conf_value *callout; /* the block auth_callout, for the authority; or NULL */
    struct earlier_issuers *earlier_issuers; /* of tokens_read(); or NULL */
    uint32_t user_cap;
    uint32_t account_cap;
    bool has_flags;    /* credentials on the command line replace those of "authorization" */
    bool is_in_tokens; /* it is reading authorization.tokens */
    bool has_users;    /* the configuration has a list of users, maybe an empty one */
    unsigned errors;
};

/* Reports an error. The text may quote names of users and accounts, subjects and known keys, but no
 * other value: it may be a password in the wrong place. */
__attribute__((format(printf, 3, 4))) void
auth_report(struct auth_reading *r, struct conf_place place, const char *format, ...);

/* Reports a warning. */
__attribute__((format(printf, 3, 4))) void
auth_warn(struct auth_reading *r, struct conf_place place, const char *format, ...);

/* Checks any configured subject, part of one, or queue group for typing errors that leave it valid: quotes, invisible
 * characters, a list in one string. Skips what is between "{{" and "}}". Returns false after reporting an error. */
bool auth_check_name(struct auth_reading *r, struct conf_place place, struct bytes name);

enum rule_use {
    RULE_SHARED, /* a mapping, import or export: nats-server has these too, and accepts any valid subject */
    RULE_OWN,    /* only natter has the option */
    RULE_ALLOWS, /* a permission */
    RULE_DENIES  /* a permission that opens the node if it matches nothing */
};

/* The same for a pattern, which is also checked for the syntax of other protocols, such as "secret/#". That is an
 * error, and for RULE_SHARED a warning. The caller checks that the pattern is valid. */
bool auth_check_rule(struct auth_reading *r, struct conf_place place, struct bytes rule,
                     enum rule_use use);

/* Reports a value of the wrong type: "<what>: expected <expected>, but got ...". */
void auth_error(struct auth_reading *r, const struct conf_value *value, const char *what,
                const char *expected);

/* Reports a security feature of nats-server that natter does not support, unless its value is
 * false. <instead> tells the user what to do. */
void auth_error_missing(struct auth_reading *r, const struct conf_value *value,
                        const char *instead);

/* Whether a value switches something on. A block does, unless it contains "enabled: false". */
bool auth_is_on(const struct conf_value *value);

/* Whether <value> is a map. If not, it calls auth_error(). */
bool auth_expect_map(struct auth_reading *r, const struct conf_value *value, const char *what,
                     const char *expected);

/* Return the first member of a map, or of an array. For other values they report an error about <what>, and return
 * NULL. */
const struct conf_value *auth_first_field(struct auth_reading *r, const struct conf_value *map,
                                          const char *what);
const struct conf_value *auth_first_item(struct auth_reading *r, const struct conf_value *array,
                                         const char *what);

/* Returns zeroed memory that r->auth owns, or NULL after reporting that memory is out. */
void *auth_allocate(struct auth_reading *r, size_t size);

/* Returns a copy that r->auth owns. Returns <text> itself if it is NULL, or after reporting that memory is out. */
const char *auth_keep(struct auth_reading *r, const char *text);

/* Returns such a copy of the text of a value, or NULL after reporting an error. */
const char *auth_text(struct auth_reading *r, const struct conf_value *value, const char *what);

/* Return true or false, and a number from 1 to <max>. They return false or 0 after reporting an error. */
bool auth_flag(struct auth_reading *r, const struct conf_value *value);
int64_t auth_count(struct auth_reading *r, const struct conf_value *value, int64_t max);

/* Readers for tables of keys (block.h), each with the type of its field. */
block_read_fn auth_read_text;  /* const char *; unchanged after an error */
block_read_fn auth_read_flag;  /* bool */
block_read_fn auth_read_limit; /* int64_t: a number, or -1; unchanged after an error */
block_read_fn auth_ignore; /* none: warns that natter ignores the key, unless its value is false */
block_read_fn
    auth_read_permissions; /* const struct permissions *; refuses a second name for them */
block_read_fn auth_read_connection_types; /* unsigned */
block_read_fn auth_read_confirms;         /* uint8_t: enum confirms */

/* Returns a duration or a number of seconds in nanoseconds, or -1 if the value is neither. It reports nothing. */
int64_t auth_duration_ns(const struct conf_value *value);

/* Adds the entries of authorization.tokens to r->auth, or reports errors. Has no field. */
block_read_fn tokens_read;

/* Call it after the last tokens_read(). */
void tokens_read_end(struct auth_reading *r);

/* Sets r->auth->system_account to one of the configured accounts, or reports an error. */
void auth_choose_system_account(struct auth_reading *r, const struct auth_sources *sources);

/* Add the users and accounts of a block to r->auth, or report errors. */
void auth_read_authorization(struct auth_reading *r, const struct conf_value *block);
void auth_read_accounts(struct auth_reading *r, const struct conf_value *block);

/* The same for users of leaf nodes: a single one, or a list of users with an account of their own. */
void auth_read_leaf_users(struct auth_reading *r, const struct auth_leaf_sources *sources);

/* Adds the global account, which has no block of its own. <limits> may be NULL. */
void auth_read_global(struct auth_reading *r, const struct auth_sources *sources,
                      const struct conf_value *limits);

/* Adds an account without limits. The pointer is valid only until the next account is added, because the array
 * grows. Returns NULL after reporting an error. */
struct auth_account *auth_add_account(struct auth_reading *r, const char *name,
                                      struct conf_place place);

/* Lets accounts use the streams of nats-servers in the same cluster: those with "jetstream: enabled", or the global
 * account if there are no others. Also reads default_js_domain. Call it when all accounts have been read, and the
 * system account is known. */
void auth_read_jetstream(struct auth_reading *r, const struct auth_sources *sources);

/* Reads the rate limit of a "limits" block; r->auth owns it. Returns NULL if there is none, or after reporting an
 * error. Ignores keys that are not in <rate_limit_keys>, and values that are no map. */
struct rate_limit *rate_limit_read(struct auth_reading *r, const struct conf_value *block);
extern const struct block_key rate_limit_keys[];

/* Add the entries of "mappings" or "unrouted" to a struct mappings *, which they create if necessary. */
block_read_fn mappings_read;
block_read_fn mappings_read_unrouted;

/* Adds the entries of "last_value" to a struct last_value_option. */
block_read_fn last_value_read;

/* Reads a duration, a number of seconds, or -1 into an int64_t, as nanoseconds. Unchanged after an error. */
block_read_fn last_value_read_age;

/* Reports a password or token that is a damaged hash, or a placeholder. */
void auth_check_secret(struct auth_reading *r, struct conf_place place, const char *password);

/* Warns of a user without a password. nats-server also accepts these users, so the name alone is enough to log in. */
void auth_warn_of_open_user(struct auth_reading *r, struct conf_place place);

/* The members of an entry that say where its keys are: secret_file, jwks_url and so on. */
extern const struct block_key key_source_keys[];

/* Reads these members of <entry>, and ignores the others. Returns NULL after reporting an error. Consecutive
 * entries with the same "kubernetes" and "jwks_ca_file" share their keys. */
struct token_keys *token_keys_read(struct auth_reading *r, const struct conf_value *entry);

/* Reads queue_groups, a list of rules or a single one, and reports errors. Replaces *out by rules that r->auth owns. */
void key_rules_read(struct auth_reading *r, const struct conf_value *list, struct key_rules **out);

/* Reads tenants into a const struct tenant_rules *, which r->auth owns. An empty list is NULL. */
block_read_fn tenant_rules_read;

/* Reads slow_subscribers into a const struct slow_rule_list *, which r->auth owns. An empty list is NULL. */
block_read_fn slow_rules_read;

/* Reads the "exports" and "imports" of all accounts into r->auth, and reports imports without a
 * matching export. */
void imports_read(struct auth_reading *r, const struct conf_value *accounts);

/* Reads an entry in the form { subject: "a,b", queue: "c.d" }, which is not checked for typing errors. Returns
 * "subject" or "subject queue", which r->auth owns; or NULL after reporting an error. */
const char *permissions_read_exact_entry(struct auth_reading *r, const struct conf_value *map);

/* Reports a rule that never applies, because the <earlier> one in its list takes all its subjects. */
void auth_check_order(struct auth_reading *r, struct conf_place place, const char *option,
                      struct bytes earlier, struct bytes rule);

/* Reads permissions, which r->auth owns. Returns NULL after reporting an error. */
struct permissions *permissions_read(struct auth_reading *r, const struct conf_value *block);

#endif
