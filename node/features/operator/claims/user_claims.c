#include "node/features/operator/claims/user_claims.h"

#include "lib/base/clock.h"
#include "node/auth/authority.h"
#include "node/auth/credentials.h"
#include "node/features/operator/claims/operator.h"
#include "node/features/operator/claims/user_rights.h"

#include <sodium.h>
#include <stdlib.h>

/* A user that was made from a token. It is constant once it is shared, so renew_user() makes a copy if the account's
 * default permissions or the node's settings change. The default permissions themselves are also kept in such a struct,
 * which all users without permissions share.
 *
 * It has a reference to each JSON value and user in it. Any of them may be NULL. */
struct claimed_user {
    struct user_owner owner; /* first */
    struct user user;
    struct user_labels labels;
    struct granted granted;
    /* In a copy: the original user, which owns the texts, and any permissions other than the defaults. */
    const struct user *origin;
    const struct user *settings; /* keeps the configuration that <user.slow_rules> point into */
    const struct user *defaults; /* that of its account, if it <uses_defaults> */
    const struct user *sentinel; /* see struct user_admission */
    json_t *digest; /* of its signing key's scope; in <defaults>, of the default_permissions */
    int64_t issued_s;
    bool uses_defaults;
    bool is_bearer;
    char texts[]; /* its key, issuer, account and name */
};

/* --- signing keys ----------------------------------------------------------------------------- */

/* An element of "signing_keys" is a key, or a scope with a key. */
static const char *key_of(const json_t *signer)
{
    return json_string_value(json_is_object(signer) ? nats_jwt_member(signer, "key") : signer);
}

/* Whether <key> may sign users of <account>. *scope is [scope, digest], or NULL if the key has none. */
static bool find_signer(const struct account_claims *account, const char *key,
                        const struct auth *auth, json_t **scope)
{
    const json_t *is_strict = json_object_get(trust_of(auth)->keys, account->issuer);
    json_t *signer = json_object_get(account->signers, key);

    *scope = NULL;
    if (!json_is_true(is_strict) && strcmp(key, account->key) == 0)
        return true;
    *scope = json_is_array(signer) ? signer : NULL;
    return signer != NULL;
}

/* Returns the SHA-256 of a JSON value, or NULL when out of memory. When an account gets a new token, each of its
 * connections checks whether its scope or the default permissions have changed. Comparing digests makes that quick. */
static json_t *new_digest(const json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS);
    unsigned char digest[crypto_hash_sha256_BYTES];

    if (text == NULL)
        return NULL;
    crypto_hash_sha256(digest, (unsigned char *)text, strlen(text));
    free(text);
    return json_stringn_nocheck((char *)digest, sizeof digest);
}

bool user_claims_is_signer(const struct account_claims *account, const char *key)
{
    return strcmp(key, account->key) == 0 || json_object_get(account->signers, key) != NULL;
}

bool user_claims_is_scoped(const struct account_claims *account, const char *key)
{
    return json_is_array(json_object_get(account->signers, key));
}

/* Returns false when out of memory. Skips an unusable <signer>, and sets *flaw. */
static bool add_signer(struct account_claims *account, json_t *signer, const char **flaw)
{
    const char *error = NULL;
    struct user_rights rights;
    json_t *entry = json_true();

    if (!nkey_is_valid(NKEY_ACCOUNT, key_of(signer)))
        error = "a signing key is not the key of an account";
    else if (json_is_object(signer) &&
             strcmp(nats_jwt_text(signer, "kind", &error), "user_scope") != 0)
        error = "a signing key has an unknown kind of scope";
    else
        error = user_rights_read(&rights, nats_jwt_member(signer, "template"), -1);
    if (error != NULL) {
        *flaw = error;
        return true;
    }
    if (json_is_object(signer))
        entry = json_pack("[Oo]", signer, new_digest(signer));
    return json_object_set_new(account->signers, key_of(signer), entry) == 0;
}

/* --- users ------------------------------------------------------------------------------------ */

static void free_user(struct user_owner *owner)
{
    struct claimed_user *u = (struct claimed_user *)owner;

    granted_fini(&u->granted);
    json_decref((json_t *)u->labels.tags);
    json_decref(u->digest);
    user_unref(u->defaults);
    user_unref(u->settings);
    user_unref(u->sentinel);
    user_unref(u->origin);
    free(u);
}

bool user_claims_read_account(struct account_claims *account, const char **flaw)
{
    const json_t *signers = nats_jwt_list(account->nats, "signing_keys", flaw);
    struct claimed_user *u;

    if (json_array_size(signers) > 0 && (account->signers = json_object()) == NULL)
        return false;
    for (size_t i = 0; i < json_array_size(signers); i++) {
        if (!add_signer(account, json_array_get(signers, i), flaw))
            return false;
    }
    if (account->default_permissions == NULL)
        return true;
    u = malloc(sizeof *u);
    if (u == NULL)
        return false;
    *u = (struct claimed_user){.owner = {.references = 1, .free = free_user},
                               .user.owner = &u->owner};
    account->defaults = &u->user;
    if (!user_rights_grant_defaults(account->default_permissions, &u->granted, flaw))
        return false;
    u->user.permissions = u->granted.permissions;
    if (u->user.permissions != NULL &&
        (u->digest = new_digest(account->default_permissions)) == NULL)
        return false;
    if (u->user.permissions == NULL) { /* nsc writes empty ones into each token */
        user_unref(account->defaults);
        account->defaults = NULL;
    }
    return true;
}

/* Returns the node's rules for slow subscribers (auth->sole has the node-wide settings). They can drop messages, so
 * they do not apply to the system account, whose tools need every event and answer. */
static const struct slow_rule_list *slow_rules_for(const struct auth *auth, const struct user *user)
{
    return auth_is_system_account(auth, user->account) ? NULL
                                                       : auth->sole.slow_rules.of[SLOW_OF_NODE];
}

/* Denies the subjects of the auth callout to a user in the service's account, who could otherwise read the credentials
 * of others. Call it when <u> has its other permissions. Shared default permissions are copied first.
 * Returns false when out of memory. */
static bool hide_callout(struct claimed_user *u, const struct auth *auth,
                         const struct account_claims *account)
{
    const char *flaw;

    if (!callout_is_exposed(callout_rules_of(auth, account), &u->user))
        return true;
    if (u->defaults != NULL &&
        !user_rights_grant_defaults(account->default_permissions, &u->granted, &flaw))
        return false;
    if (u->granted.permissions == NULL)
        u->granted.permissions = calloc(1, sizeof *u->granted.permissions);
    u->user.permissions = u->granted.permissions;
    return u->user.permissions != NULL && callout_deny(u->granted.permissions);
}

/* Gives <u> its first reference, and everything that can change while it is connected. */
static void complete_user(struct claimed_user *u, const struct auth *auth,
                          const struct account_claims *account)
{
    atomic_init(&u->owner.references, 1);
    u->owner.free = free_user;
    u->user.owner = &u->owner;
    u->user.labels = &u->labels;
    u->user.confirms = auth->sole.confirms;
    u->user.slow_rules.of[SLOW_OF_NODE] = slow_rules_for(auth, &u->user);
    u->settings = slow_rules_exist(&u->user.slow_rules) ? user_ref(&auth->sole) : NULL;
    json_incref((json_t *)u->labels.tags);
    json_incref(u->digest);
    if (u->uses_defaults) {
        u->defaults = user_ref(account->defaults);
        u->user.permissions = u->defaults == NULL ? NULL : u->defaults->permissions;
    }
}

static int32_t limit_of(int64_t claimed)
{
    return claimed < 0 || claimed > INT32_MAX ? -1 : (int32_t)claimed;
}

/* NULL when out of memory. */
static struct claimed_user *new_user(const struct nats_jwt *jwt, const struct user_admission *how)
{
    bool keeps_name = how->is_from_callout && jwt->name[0] == '\0' && how->login_name != NULL;
    const char *account = how->account == NULL ? jwt->audience : how->account->key;
    const char *name = keeps_name ? how->login_name : jwt->name;
    const char *texts[] = {jwt->subject, jwt->issuer, account, name};
    struct claimed_user *u =
        calloc(1, sizeof *u + 2 * (size_t)NKEY_TEXT_LEN + strlen(account) + strlen(name) + 4);
    size_t at = 0;

    if (u == NULL)
        return NULL;
    for (size_t i = 0; i < 4; i++) {
        texts[i] = memcpy(u->texts + at, texts[i], strlen(texts[i]) + 1);
        at += strlen(texts[i]) + 1;
    }
    u->user = (struct user){.kind = AUTH_EXTERNAL,
                            .is_issued = true,
                            .origin = how->is_from_callout ? "callout" : NULL,
                            .name = how->is_from_callout ? texts[3] : "",
                            .password = "",
                            .nkey = texts[0],
                            .account = texts[2]};
    u->labels = (struct user_labels){.issuer_key = texts[1], .name = texts[3], .tags = jwt->tags};
    u->issued_s = jwt->issued_s;
    return u;
}

/* --- logging in ------------------------------------------------------------------------------- */

const char *user_claims_read(struct user_claims *claims, const char *token, const char *nonce,
                             const char *signature)
{
    const char *error = nats_jwt_read(&claims->jwt, bytes_of_str(token), NATS_JWT_USER);
    uint8_t key[NKEY_BYTES];

    claims->has_proof = error == NULL &&
                        nkey_decode(NKEY_USER, bytes_of_str(claims->jwt.subject), key) &&
                        nonce_is_signed(nonce, signature, key);
    return error;
}

/* Replaces the token's <rights> by the template, if its signing key has a *scope. */
static const char *check_account(const struct nats_jwt *jwt, const struct user_admission *at,
                                 struct user_rights *rights, json_t **scope)
{
    const struct account_claims *account = at->account;

    if (strcmp(nats_jwt_account(jwt), account->key) != 0)
        return "the token is for another account";
    if (!operator_admits_account(at->auth, account->key))
        return "the account is not in resolver_pinned_accounts";
    if (!operator_trusts(trust_of(at->auth), account->issuer))
        return "no trusted key has signed the account";
    if (!find_signer(account, jwt->issuer, at->auth, scope))
        return "the issuer is not a signing key of the account";
    if (*scope != NULL && !rights->is_empty)
        return "the user of a scoped key has permissions or limits of its own";
    if (*scope != NULL)
        user_rights_read(rights, nats_jwt_member(json_array_get(*scope, 0), "template"), -1);
    if (!account_claims_are_current(account, (int64_t)(at->wall_ns / CLOCK_NS_PER_SEC)))
        return "the account has expired, or is not yet valid";
    if (account->is_closed)
        return "the revocations, limits or authorization of the account are unusable";
    if (rights->is_bearer && account->disallows_bearer)
        return "the account does not allow bearer tokens";
    return NULL;
}

bool user_claims_check_time(const struct user_claims *claims, uint64_t wall_ns,
                            struct login_refusal *refusal)
{
    enum jwt_result result =
        nats_jwt_check_time(&claims->jwt, (int64_t)(wall_ns / CLOCK_NS_PER_SEC));

    if (result != JWT_OK)
        *refusal = (struct login_refusal){result == JWT_EXPIRED ? REFUSAL_EXPIRED : REFUSAL_WRONG,
                                          jwt_result_text(result)};
    return result == JWT_OK;
}

struct user *user_claims_admit(const struct user_claims *claims, const struct user_admission *at,
                               struct login_refusal *refusal)
{
    const struct nats_jwt *jwt = &claims->jwt;
    int64_t ends_s = jwt->expires_s == 0 ? 0 : jwt->expires_s + 1;
    const char **reason = &refusal->text;
    struct user_rights rights;
    struct claimed_user *u;
    json_t *scope = NULL;

    refusal->kind = REFUSAL_WRONG;
    *reason = user_rights_read(&rights, jwt->nats, jwt->version == 1 ? -1 : 0);
    if (*reason == NULL && at->account != NULL)
        *reason = check_account(jwt, at, &rights, &scope);
    if (*reason == NULL && at->account != NULL &&
        nats_jwt_is_revoked(at->account->revocations, jwt->subject, jwt->issued_s))
        *refusal = (struct login_refusal){REFUSAL_UNUSABLE, "the user is revoked"};
    if (*reason != NULL || !user_claims_check_time(claims, at->wall_ns, refusal))
        return NULL;
    if (!claims->has_proof && !rights.is_bearer)
        *reason = "missing or wrong signature of the nonce";
    if (*reason != NULL || (*reason = user_rights_check(&rights, at, &ends_s)) != NULL)
        return NULL;
    /* Read the limits again: in a token from a callout, an absent limit means none, instead of 0. */
    if (at->is_from_callout && scope == NULL)
        user_rights_read(&rights, jwt->nats, -1);
    u = new_user(jwt, at);
    if (u == NULL) {
        *reason = "out of memory";
        return NULL;
    }
    u->digest = json_array_get(scope, 1);
    u->sentinel = user_ref(at->sentinel);
    u->is_bearer = rights.is_bearer;
    u->uses_defaults = at->account != NULL && !rights.has_permissions;
    u->user.connection_types = rights.connection_types;
    u->user.expires_wall_ns = (uint64_t)ends_s * CLOCK_NS_PER_SEC;
    u->user.has_limits = at->account != NULL;
    u->user.max_subscriptions = limit_of(rights.max_subscriptions);
    u->user.max_payload = limit_of(rights.max_payload);
    complete_user(u, at->auth, at->account);
    if (!u->uses_defaults) {
        *reason = user_rights_grant(&rights, scope == NULL ? NULL : jwt, at->account, &u->granted);
        u->user.permissions = u->granted.permissions;
    }
    if (*reason == NULL && !hide_callout(u, at->auth, at->account))
        *reason = "out of memory";
    if (*reason == NULL)
        return &u->user;
    user_unref(&u->user);
    return NULL;
}

/* --- open connections ------------------------------------------------------------------------- */

static bool is_same_json(const json_t *a, const json_t *b)
{
    return a == b || json_equal(a, b);
}

static const json_t *digest_of(const struct user *defaults)
{
    return defaults == NULL ? NULL : ((const struct claimed_user *)defaults->owner)->digest;
}

/* NULL when out of memory. */
static const struct user *renew_user(const struct claimed_user *before, const struct auth *auth,
                                     const struct account_claims *account)
{
    struct claimed_user *u = malloc(sizeof *u);

    if (u == NULL)
        return NULL;
    *u = (struct claimed_user){
        .user = before->user,
        .labels = before->labels,
        .origin = user_ref(before->origin != NULL ? before->origin : &before->user),
        .sentinel = user_ref(before->sentinel),
        .digest = before->digest,
        .issued_s = before->issued_s,
        .uses_defaults = before->uses_defaults,
        .is_bearer = before->is_bearer};
    complete_user(u, auth, account);
    if (hide_callout(u, auth, account))
        return &u->user;
    user_unref(&u->user);
    return NULL;
}

const struct user *user_claims_sentinel_of(const struct user *user)
{
    return ((const struct claimed_user *)user->owner)->sentinel;
}

enum status user_claims_judge(const struct user *user, const struct auth *auth,
                              const struct account_claims *account, uint64_t wall_ns,
                              const struct user **current)
{
    const struct claimed_user *u = (const struct claimed_user *)user->owner;
    json_t *scope;

    *current = NULL;
    if (!account_claims_are_current(account, (int64_t)(wall_ns / CLOCK_NS_PER_SEC)))
        return STATUS_ACCOUNT_EXPIRED;
    if (nats_jwt_is_revoked(account->revocations, user->nkey, u->issued_s))
        return STATUS_AUTH_REVOKED;
    if ((u->is_bearer && account->disallows_bearer) || !operator_admits_account(auth, account->key))
        return STATUS_NOT_AUTHORIZED;
    if (account->is_closed || !find_signer(account, u->labels.issuer_key, auth, &scope) ||
        !is_same_json(json_array_get(scope, 1), u->digest) ||
        callout_is_exposed(callout_rules_of(auth, account), user))
        return STATUS_ACCOUNT_CHANGED;
    if ((!u->uses_defaults || is_same_json(digest_of(u->defaults), digest_of(account->defaults))) &&
        user->confirms == auth->sole.confirms &&
        user->slow_rules.of[SLOW_OF_NODE] == slow_rules_for(auth, user))
        *current = user_ref(user);
    else
        *current = renew_user(u, auth, account);
    return *current == NULL ? STATUS_ACCOUNT_CHANGED : STATUS_OK;
}
