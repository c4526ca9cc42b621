/* tokens: users that log in with a JWT of their application (authorization.tokens).
 *
 * docs/guides/tokens.md explains the settings.
 *
 * Ownership  struct auth owns the issuers.
 * Threads    Any. */
#ifndef NATTER_NODE_AUTH_TOKENS_H
#define NATTER_NODE_AUTH_TOKENS_H

#include "lib/base/table.h"
#include "node/auth/user.h"

/* An entry of authorization.tokens. */
struct token_issuer {
    struct token_issuer *next;
    const char *issuer;      /* the claim "iss" */
    const char *audience;    /* one of the claim "aud" */
    struct token_keys *keys; /* token_keys.h */
    /* The account and limits of each person. Its permissions, which may be NULL, are templates. */
    struct user user;
    const char *permissions_claim; /* NULL: tokens cannot bring permissions */
    int64_t max_connections;       /* of one person at this node; -1: no limit */
};

#endif
