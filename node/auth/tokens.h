/* tokens: users that log in with a JWT of their application (authorization.tokens).
 *
 *     tokens_find_issuer()  -->  tokens_log_in()  -->  tokens_enter()  <--  tokens_renew(), after a reload
 *
 * Each connection gets a user, named by the claim "sub". It keeps only the claims that its permissions come from
 * (templates.h), never the token. The users with one issuer and one name are a person, and share its limits.
 * docs/guides/tokens.md explains the settings.
 *
 * Ownership  struct auth owns the issuers, and these own their people. A user has a reference to its struct auth.
 * Threads    Any, but one at a time in tokens_enter(): the caller does the locking.
 * Memory     About 500 bytes for a user with five permissions. People exist only if the issuer has limits. */
#ifndef NATTER_NODE_AUTH_TOKENS_H
#define NATTER_NODE_AUTH_TOKENS_H

#include "lib/base/table.h"
#include "lib/nats/status.h"
#include "node/auth/user.h"

struct auth;

struct people {
    struct table by_name;
    uint32_t swept_count; /* of those that the last sweep has left */
};

/* An entry of authorization.tokens. */
struct token_issuer {
    struct token_issuer *next;
    const char *issuer;      /* the claim "iss"; NULL: any */
    const char *audience;    /* one of the claim "aud"; NULL: any */
    struct token_keys *keys; /* token_keys.h */
    /* The account and limits of each person. Its permissions, which may be NULL, are templates. */
    struct user user;
    const char *permissions_claim; /* NULL: tokens cannot bring permissions */
    int64_t max_connections;       /* of one person at this node; -1: no limit */
    bool has_open_inboxes;         /* some people in its account may choose any inbox */
    struct people people;
};

/* A token and its connection. */
struct token_login {
    struct token_issuer *issuer;
    const char *token;
    enum connection_type type;
    uint64_t wall_ns; /* since 1970 */
    uint64_t now_ns;  /* when the login began, on the clock of the shard */
};

/* Returns the first issuer that <token> names, without checking it. Otherwise returns NULL, and sets *reason if <auth>
 * has issuers and <token> is not NULL. All reasons here are constant texts for the log. */
struct token_issuer *tokens_find_issuer(const struct auth *auth, const char *token,
                                        const char **reason);

/* Whether its signatures take too long for a shard: those of public keys. */
bool tokens_are_slow(const struct token_issuer *issuer);

/* Checks the token. Returns a user with one reference, or NULL and a *reason. */
const struct user *tokens_log_in(const struct token_login *login, const char **reason);

/* Returns <user>, who is of AUTH_JWT, with the settings that <auth> has for its issuer, and with a reference for the
 * caller. NULL if it has to show its token again: the issuer is gone, or needs a claim that was not kept. */
const struct user *tokens_renew(const struct auth *auth, const struct user *user);

/* Lets a user of AUTH_JWT share the limits of its person, until it is freed. Call it before the connection takes the
 * user. <replaced> is the connection's user so far, or NULL: the same person may always go on.
 *   STATUS_TOO_MANY_CONNECTIONS, STATUS_OUT_OF_MEMORY */
enum status tokens_enter(const struct user *user, const struct user *replaced, uint64_t now_ns);

/* <user> must be of AUTH_JWT. The result lives as long as the user. */
const struct token_issuer *tokens_issuer_of(const struct user *user);

/* Whether both have the same <issuer> and <audience>. */
bool tokens_is_same_issuer(const struct token_issuer *a, const struct token_issuer *b);

#endif
