/* tokens: users that log in with a JWT of their application (authorization.tokens).
 *
 *     tokens_find_issuer()  -->  tokens_log_in()  -->  tokens_enter()  <--  tokens_renew(), after a reload
 *
 * Each connection gets a user, named by a claim. It keeps only the claims that its permissions come from
 * (templates.h), never the token. The users with one issuer and one name are an end user, and share its limits.
 * docs/reference/tokens.md explains the settings.
 *
 * Ownership  struct auth owns the issuers, and these own their end users. A user has a reference to its struct auth.
 * Threads    Any, but one at a time in tokens_enter(): the caller does the locking.
 * Memory     About 500 bytes for a user with five permissions. */
#ifndef NATTER_NODE_AUTH_TOKENS_H
#define NATTER_NODE_AUTH_TOKENS_H

#include "lib/base/table.h"
#include "lib/nats/status.h"
#include "node/auth/user.h"

struct auth;
struct subject_index;

struct end_users {
    struct table by_name;
    uint32_t swept_count; /* the number of end users after the last sweep_end_users() */
};

/* The limits of one end user at this node. -1: none. */
/* The value below for end users, and none for backends and leaf nodes. */
#define TOKEN_LIMIT_DEFAULT (-2)
#define END_USER_CONNECTIONS 50
#define END_USER_SUBSCRIPTIONS 1000
#define END_USER_PAYLOAD_BYTES 65536
#define END_USER_SUBJECT_BYTES 256
#define END_USER_DELIVERIES_PER_SECOND 100000
#define END_USER_MESSAGES_PER_SECOND 100
struct token_limits {
    int64_t connections;
    int64_t subscriptions;
    int64_t payload_bytes;
    int64_t subject_bytes;
    int64_t deliveries_per_second;
};

/* A revocation only needs to be stored for as long as a token can live. */
#define REVOCABLE_LIFETIME_S 3600

/* A claim must be or contain <value>. Integers, true and false are compared as their text. */
struct required_claim {
    const struct required_claim *next;
    const char *name; /* or a path */
    const char *value;
};

/* An entry of authorization.tokens. */
struct token_issuer {
    struct token_issuer *next;
    const struct token_issuer *previous;
    const char *issuer;                    /* the claim "iss"; NULL: any */
    const char *audience;                  /* one of the claim "aud"; NULL: any */
    const struct required_claim *required; /* all of them; NULL: none */
    const char *name_claim;
    struct token_keys *keys; /* token_keys.h */
    /* The account and limits of each end user. Its permissions, which may be NULL, are templates. */
    struct user user;
    const char *permissions_claim;    /* NULL: tokens cannot bring permissions */
    struct subject_index *indexes[4]; /* of the lists of templates: see templates_index() */
    struct token_limits limits;
    bool checks_only_at_login; /* connections outlast their tokens */
    bool is_revocable;         /* see node/broker/client/revocation.h */
    const char *inboxes;       /* such as "_INBOX._user.", which the name follows; NULL: none */
    struct end_users end_users;
};

/* A token and its connection. */
struct token_login {
    struct token_issuer *issuer;
    const char *token;
    enum connection_type type;
    uint64_t wall_ns; /* since 1970 */
    uint64_t now_ns;  /* when the login began, on the clock of the shard */
};

/* Returns the first issuer that the claims of <token> fit, without checking the signature. Otherwise returns NULL, and
 * sets *reason if <auth> has issuers and <token> is not NULL. All reasons here are constant texts for the log. */
struct token_issuer *tokens_find_issuer(const struct auth *auth, const char *token,
                                        const char **reason);

/* Whether its signatures take too long for a shard: those of public keys. */
bool tokens_are_slow(const struct token_issuer *issuer);

/* Checks the token. Returns a user with one reference, or NULL and sets *refusal. */
const struct user *tokens_log_in(const struct token_login *login, struct login_refusal *refusal);

/* After a reload: returns <user>, who is of AUTH_JWT, with the settings that <auth> has for its issuer, and with a
 * reference for the caller.
 *
 * The token is not kept, so this returns NULL whenever only the token could decide. The client must then log in
 * again. That happens if the issuer or the token's key is gone, if a new template needs a claim that was not kept, or
 * if a new entry before the issuer might fit the token. With <checks_only_at_login>, a user can move between entries
 * that differ only in the name that they require. */
const struct user *tokens_renew(const struct auth *auth, const struct user *user);

/* Whether <user>, which may be NULL, has a token whose key was removed before the token expired. */
bool tokens_has_lost_key(const struct user *user);

/* Lets a user of AUTH_JWT share the limits of its end user, until it is freed. Call it before the connection takes the
 * user. <replaced> is the connection's user so far, or NULL: the same end user may always go on. A connection that
 * <takes_over> from another one may exceed the limit by one.
 *   STATUS_TOO_MANY_CONNECTIONS, STATUS_OUT_OF_MEMORY */
enum status tokens_enter(const struct user *user, const struct user *replaced, bool takes_over,
                         uint64_t now_ns);

/* Returns the usage of <user>, which may be NULL, if its name stands for one end user. NULL for a backend, and if its
 * issuer allows more than END_USER_CONNECTIONS, so that many visitors may share a name. */
const struct end_user_usage *tokens_single_end_user(const struct user *user);

/* Whether <user>, which may be NULL, may leave another delayed MQTT will. All wills can fall due at once, so an end
 * user may have as many as connections, or END_USER_CONNECTIONS if that is more. */
bool tokens_may_delay_will(const struct user *user);

/* Returns how many connections the name of <user>, who has a token, may have at this node; -1: any number. */
int32_t tokens_connections_max(const struct user *user);

/* Notes that the connection of <user> now has <count> subscriptions. Call it on that connection's thread. Ignores NULL,
 * and users without <usage>. */
void tokens_count_subscriptions(const struct user *user, uint32_t count);

/* Likewise for the memory of the connection's backlog, but <user> must have a token. Returns the sum of what all
 * connections of that user have noted last. */
uint64_t tokens_count_backlog(const struct user *user, uint64_t bytes);

/* Whether the connection of an end user may add a subscription that duplicates <count> of its others. Each duplicate
 * adds work to a publisher's messages, so the highest counts of the user's connections may add up to a tenth of
 * max_subscriptions, or to 100 if that is more. Call it on that connection's thread, after tokens_enter(). */
bool tokens_admit_duplicates(const struct user *user, uint32_t count);

/* The first returns that highest count of the connection, and the second lowers it to <count>. Both accept any user,
 * and NULL. */
uint32_t tokens_duplicates(const struct user *user);
void tokens_reduce_duplicates(const struct user *user, uint32_t count);

/* Returns the subscriptions of the other connections with the same user name, such as the replicas of a backend; 0 for
 * a user without <usage>. */
uint32_t tokens_other_subscriptions(const struct user *user);

/* <user> must be of AUTH_JWT. The result lives as long as the user. */
const struct token_issuer *tokens_issuer_of(const struct user *user);

/* Whether an entry for <account> has "revocable". <auth> may be NULL. */
bool tokens_are_revocable(const struct auth *auth, const char *account);

/* Returns the subject that revokes <user>, such as "$SYS.REVOKE.ann". It lives as long as the user. Empty for NULL,
 * and for a user that is not revocable. */
struct bytes tokens_revocation_subject(const struct user *user);

/* Whether <subject> could be one of these. */
bool tokens_is_revocation_subject(struct bytes subject);

/* The claim "iat" of a revocable user, in nanoseconds since 1970. */
uint64_t tokens_issued_wall_ns(const struct user *user);

/* "NAMESPACE/POD" if <user> comes from the token of a Kubernetes pod, or NULL. It lives as long as the user. */
const char *tokens_pod_of(const struct user *user);

/* Whether both have the same <issuer>, <audience> and <required>. */
bool tokens_is_same_issuer(const struct token_issuer *a, const struct token_issuer *b);

/* Frees the end users of <first> and of the issuers that follow it. */
void tokens_free(struct token_issuer *first);

#endif
