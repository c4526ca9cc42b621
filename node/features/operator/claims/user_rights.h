/* user_rights: the permissions and limits in a user token, in the template of a scoped signing key, or in an account's
 * default_permissions. Only user_claims.c uses it.
 *
 *     "team.{{tag(team)}}.{{name()}}"  with  {"name":"ann","tags":["team:red"]}  -->  "team.red.ann"
 *
 * Unlike in templates.h, a value may have dots, and a tag also wildcards, as in nats-server.
 * Functions that return a text return NULL, or the reason for refusing the user.
 *
 * Threads    Any. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CLAIMS_USER_RIGHTS_H
#define NATTER_NODE_FEATURES_OPERATOR_CLAIMS_USER_RIGHTS_H

#include "node/auth/templates.h"
#include "node/features/operator/claims/user_claims.h"

#define USER_RIGHTS_BYTES_MAX ((size_t)256 << 10) /* of all entries of a user's permissions */

/* Points into the JSON. Lists and <responses> may be NULL. */
struct user_rights {
    const json_t *lists[TEMPLATES_LISTS];
    const json_t *responses;
    int64_t responses_max;
    int64_t responses_ttl_ns;
    int64_t max_subscriptions;
    int64_t max_payload;
    const json_t *networks; /* "src": a list, or one text with commas */
    const json_t *times;
    const char *zone;
    unsigned connection_types;
    bool is_bearer;
    bool needs_proxy;
    bool has_permissions;
    /* It has no permissions or limits, as is required of a user whose signing key has a scope. */
    bool is_empty;
};

/* Checks the types of the members of <object>, which may be NULL. Missing limits are <absent_limit>. */
const char *user_rights_read(struct user_rights *rights, const json_t *object,
                             int64_t absent_limit);

/* Checks the type and the address of a connection, and the time of day. With "times" it lowers *ends_s, of which 0
 * means never, to the end of the range. */
const char *user_rights_check(const struct user_rights *rights, const struct user_admission *at,
                              int64_t *ends_s);

/* Permissions, and the text of their entries. Both are NULL if there are no restrictions. */
struct granted {
    struct permissions *permissions;
    char *text;
};

/* With a <user> and its <account>, the lists are templates. Call granted_fini() in any case. */
const char *user_rights_grant(const struct user_rights *rights, const struct nats_jwt *user,
                              const struct account_claims *account, struct granted *out);

/* The same for the default_permissions of an account. An unusable entry sets *flaw, and never allows more: see
 * account_claims.h. False when out of memory. */
bool user_rights_grant_defaults(const json_t *defaults, struct granted *out, const char **flaw);

void granted_fini(struct granted *granted);

#endif
