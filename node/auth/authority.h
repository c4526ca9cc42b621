/* authority: a module that decides about logins, and may bring its own accounts. It is the one hook for logins.
 *
 * read() sets auth->authority if the configuration uses the module. With AUTH_EXTERNAL, all users and accounts then
 * come from the module. Otherwise decides() selects its logins. The table stands here because auth_build() calls it.
 * node/broker/api/login.h has the functions that such a module needs.
 *
 * Threads    Each callback names its thread. None may be NULL. At most one module has an authority. */
#ifndef NATTER_NODE_AUTH_AUTHORITY_H
#define NATTER_NODE_AUTH_AUTHORITY_H

#include "lib/nats/status.h"
#include "node/auth/auth.h"

struct account;
struct auth_reading;
struct auth_sources;
struct doc;
struct peer;
struct shard;

struct authority {
    /* Replaces the random id of a new node by a key that the module signs with. False without random numbers. */
    bool (*make_id)(void *state, char id[NKEY_TEXT_LEN + 1]);
    /* Runs when users and accounts have been read. It must set auth->system_account. The main thread. */
    void (*read)(struct auth_reading *r, const struct auth_sources *sources);
    void (*free)(void *of_authority); /* any thread */

    /* --- logins; the peer's shard --- */

    /* Whether it decides about <user> of the configuration, or about an unknown one (NULL) that has given this <name>
     * or nkey. <name> may be NULL. */
    bool (*decides)(const struct auth *auth, const struct user *user, const char *name,
                    enum connection_type type);
    /* Calls login_wait(), and returns STATUS_OK. <by_default> is no_auth_user if the peer has no credentials, or NULL.
     * Otherwise returns STATUS_AUTH_UNAVAILABLE, or STATUS_NOT_AUTHORIZED with a constant *reason. */
    enum status (*begin)(struct peer *p, const struct user *by_default, const char **reason);
    /* Judges a user that it has made, at the end of the login and after each change. With STATUS_OK, *current gets a
     * reference for the caller. Otherwise it is NULL. */
    enum status (*renew)(struct shard *shard, const struct user *user, const struct user **current);

    /* --- its accounts; the home shard, and only with AUTH_EXTERNAL --- */

    /* Begins to load an account that has no connections. Accepts any name. */
    void (*load)(struct shard *home, const char *account);
    /* Whether the account cannot be used yet, but may be soon. */
    bool (*is_loading)(const struct shard *home, const char *account);
    /* All shards have new options. Afterwards no account may point into the old ones. */
    void (*reloaded)(struct shard *home);
    /* Add members to /varz, and to an account in /accountz. The latter include "expired" and "complete". */
    void (*put_node)(struct doc *doc, const struct auth *auth);
    void (*put_account)(struct doc *doc, struct account *account);
};

static inline bool authority_decides(const struct auth *auth, const struct user *user,
                                     const char *name, enum connection_type type)
{
    return auth->authority != NULL && auth->authority->decides(auth, user, name, type);
}

#define LOGIN_REQUEST_SUBJECT "$SYS.REQ.USER.AUTH"
#define LOGIN_INBOX_PREFIX "$SYS._INBOX."

/* Whether a message may carry credentials, or a verdict on them. No node imports or stores these. That includes a node
 * without an authority, since it forwards those of other servers. */
static inline bool authority_uses(struct bytes subject)
{
    return bytes_equal_str(subject, LOGIN_REQUEST_SUBJECT) ||
           bytes_start_with(subject, bytes_of_str(LOGIN_INBOX_PREFIX));
}

#endif
