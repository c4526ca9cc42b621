#include "node/features/operator/operator_login.h"

#include "lib/base/secret.h"
#include "lib/nats/connect.h"
#include "node/features/operator/callout.h"
#include "node/features/operator/claims/operator.h"
#include "node/features/operator/operator_state.h"

#include <stdio.h>
#include <stdlib.h>

enum token_source { TOKEN_OF_CONNECT, TOKEN_OF_SENTINEL, TOKEN_OF_CALLOUT };

struct operator_login {
    struct slow_task slow; /* first */
    struct account_waiter waiter;
    uint64_t cid;
    unsigned shard;
    enum token_source source;
    char *token;
    const struct user *sentinel; /* with TOKEN_OF_CALLOUT: see struct user_admission */
    char *signature;             /* of the nonce; or NULL */
    char nonce[LOGIN_NONCE_SIZE];
    struct user_claims claims;
    char key[NKEY_TEXT_LEN + 1]; /* of its account */
    struct account *account;     /* the account that it has waited for; or NULL */
    enum status failure;         /* the answer if the account cannot be used */
    char refusal[160];           /* for the log; or empty */
};

static void free_login(struct task *task)
{
    struct operator_login *l = (struct operator_login *)task;

    user_claims_fini(&l->claims);
    secret_free(l->token);
    secret_free(l->signature);
    user_unref(l->sentinel);
    free(l);
}

static void end_login(struct operator_login *l, struct shard *shard, enum status result,
                      const struct user *user, const struct login_refusal *refusal)
{
    login_answer(shard, l->cid, result, user, refusal);
    user_unref(user);
    free_login(&l->slow.task);
}

/* Returns NULL, and ends the login, if the peer is gone or the login cannot go on. */
static struct peer *find_peer(struct operator_login *l, struct shard *shard)
{
    if (l->slow.is_abandoned)
        free_login(&l->slow.task);
    else if (l->slow.is_refused)
        end_login(l, shard, STATUS_AUTH_UNAVAILABLE, NULL, NULL);
    else
        return shard_find(shard, l->cid);
    return NULL;
}

/* --- the account is loaded -------------------------------------------------------------------- */

struct user_admission operator_login_admission(struct peer *p, const struct account_claims *account,
                                               bool is_from_callout)
{
    struct login_view login = login_view(p);

    return (struct user_admission){.auth = shard_view(login.shard).options->auth,
                                   .account = account,
                                   .type = login.type,
                                   .ip = login.ip,
                                   .is_from_callout = is_from_callout,
                                   .login_name = login.connect->user,
                                   .wall_ns = shard_wall_ns(login.shard)};
}

/* Ends the login, and frees <l>. If the account has an auth callout, a valid token is not enough: the login continues
 * in callout.c, except for the service's own users and for tokens that the service has issued. */
static void admit_to_account(struct operator_login *l, struct peer *p,
                             const struct account_claims *account)
{
    struct user_admission at = operator_login_admission(p, account, l->source == TOKEN_OF_CALLOUT);
    const struct callout_rules *callout = callout_rules_of(at.auth, account);
    struct login_refusal refusal;
    struct user *user;

    /* Without a callout service that checks other credentials, the sentinel is an anonymous login. */
    if (l->source == TOKEN_OF_SENTINEL && callout == nullptr && login_view(p).is_foreign) {
        end_login(l, login_view(p).shard, STATUS_NOT_AUTHORIZED, nullptr,
                  &(struct login_refusal){.text = LOGIN_FOREIGN_PAGE});
        return;
    }
    at.sentinel = l->sentinel;
    l->claims.has_proof |= l->source == TOKEN_OF_CALLOUT;
    user = user_claims_admit(&l->claims, &at, &refusal);
    if (user != NULL && !at.is_from_callout && callout != NULL &&
        !callout_is_service(callout, user)) {
        /* If the sentinel has replaced a bad token, remove that token from CONNECT. The service would assume that the
         * node has verified it. */
        if (l->source == TOKEN_OF_SENTINEL) {
            secret_free(login_view(p).connect->jwt);
            ((struct connect_options *)login_view(p).connect)->jwt = NULL;
        }
        if (callout_begin(p, account->key, user) != STATUS_OK)
            login_answer(login_view(p).shard, l->cid, STATUS_AUTH_UNAVAILABLE, NULL, NULL);
        user_unref(user);
        free_login(&l->slow.task);
        return;
    }
    end_login(l, login_view(p).shard, user != NULL ? STATUS_OK : STATUS_NOT_AUTHORIZED, user,
              &refusal);
}

/* --- waiting for the account ------------------------------------------------------------------ */

static void on_back_from_home(struct task *task, struct shard *shard)
{
    struct operator_login *l = (struct operator_login *)task;
    struct peer *p = find_peer(l, shard);
    const struct account_claims *account;
    const char *reason;

    if (p == NULL)
        return;
    account = current_claims_of(l->account);
    if (account == NULL) {
        reason = l->account == NULL ? l->refusal : "the account has ended";
    } else {
        reason = nats_jwt_peek(
            &l->claims.jwt, bytes_of_str(l->token != NULL ? l->token : login_view(p).connect->jwt),
            NATS_JWT_USER);
    }
    if (reason != NULL) {
        end_login(l, shard, l->failure, NULL, &(struct login_refusal){.text = reason});
    } else {
        admit_to_account(l, p, account);
    }
}

static void on_account_loaded(struct account_waiter *waiter, struct loaded_account *entry,
                              enum status failure, const char *reason)
{
    struct operator_login *l =
        (struct operator_login *)((char *)waiter - offsetof(struct operator_login, waiter));

    if (entry->claims != NULL) {
        l->account = entry->account;
    } else {
        l->failure = failure;
        snprintf(l->refusal, sizeof l->refusal, "account %s: %s", entry->key, reason);
    }
    task_send(entry->all->home, &l->slow.task, l->shard);
}

static void on_at_home(struct task *task, struct shard *home)
{
    struct operator_login *l = (struct operator_login *)task;

    task->done = on_back_from_home;
    l->waiter.done = on_account_loaded;
    if (!l->slow.is_abandoned &&
        loaded_accounts_need(loaded_accounts_of(home), l->key, l->slow.network, &l->waiter))
        return;
    snprintf(l->refusal, sizeof l->refusal, "out of memory");
    if (nkey_is_valid(NKEY_ACCOUNT, l->key))
        l->failure = STATUS_AUTH_UNAVAILABLE;
    task_send(home, task, l->shard);
}

/* Sends the login to the home shard, which loads the account. An attacker could start many such logins with large
 * tokens, and disconnect. So the login frees its copy of the peer's token first. on_back_from_home() decodes the one in
 * CONNECT again, which cannot change meanwhile, and so needs no second check of its signature. */
static void wait_for_account(struct operator_login *l, struct shard *shard)
{
    snprintf(l->waiter.issuer, sizeof l->waiter.issuer, "%s", l->claims.jwt.issuer);
    nats_jwt_fini(&l->claims.jwt);
    if (l->source == TOKEN_OF_CONNECT) {
        secret_free(l->token);
        l->token = NULL;
    }
    l->slow.task.done = on_at_home;
    task_send(shard, &l->slow.task, SHARD_HOME);
}

/* --- the token -------------------------------------------------------------------------------- */

/* On the thread for signatures. */
static void read_token(struct task *task)
{
    struct operator_login *l = (struct operator_login *)task;
    const char *reason = user_claims_read(&l->claims, l->token, l->nonce, l->signature);

    if (reason != NULL)
        snprintf(l->refusal, sizeof l->refusal, "%s", reason);
    else
        snprintf(l->key, sizeof l->key, "%s", nats_jwt_account(&l->claims.jwt));
    secret_free(l->signature);
    l->signature = NULL;
}

static enum status begin_login(struct peer *p, const char *token, enum token_source source,
                               const struct user *sentinel);

/* Continues on the peer's shard. An empty <key> means that the token is unreadable or badly signed. The login then
 * starts over with the sentinel, if there is one. */
static void on_token_read(struct task *task, struct shard *shard)
{
    struct operator_login *l = (struct operator_login *)task;
    const struct auth *auth = shard_view(shard).options->auth;
    const char *sentinel = l->source == TOKEN_OF_CONNECT ? trust_of(auth)->default_sentinel : NULL;
    struct peer *p = find_peer(l, shard);
    const struct account_claims *claims;
    struct login_refusal refusal = {};

    if (p == NULL)
        return;
    if (l->key[0] == '\0' && sentinel != NULL &&
        begin_login(p, sentinel, TOKEN_OF_SENTINEL, nullptr) == STATUS_OK) {
        free_login(task);
        return;
    }
    if (l->key[0] == '\0')
        refusal.text = l->refusal;
    else if (!operator_admits_account(auth, l->key))
        refusal.text = "the account is not in resolver_pinned_accounts";
    claims = current_claims_of(shard_find_account(shard, bytes_of_str(l->key)));
    if (refusal.text != NULL || !user_claims_check_time(&l->claims, shard_wall_ns(shard), &refusal))
        end_login(l, shard, STATUS_NOT_AUTHORIZED, NULL, &refusal);
    else if (claims != NULL)
        admit_to_account(l, p, claims);
    else if (!login_has_memory(
                 p)) /* checked first, since the account would outlast a later refusal */
        end_login(l, shard, STATUS_NODE_FULL, NULL, NULL);
    else
        wait_for_account(l, shard);
}

static enum status begin_login(struct peer *p, const char *token, enum token_source source,
                               const struct user *sentinel)
{
    const char *signature = source == TOKEN_OF_CALLOUT ? NULL : login_view(p).connect->sig;
    struct operator_login *l = malloc(sizeof *l);

    if (l == NULL)
        return STATUS_AUTH_UNAVAILABLE;
    *l = (struct operator_login){
        .slow = {.task = {.done = on_token_read, .discard = free_login}, .work = read_token},
        .cid = login_view(p).cid,
        .shard = shard_view(login_view(p).shard).index,
        .source = source,
        .sentinel = user_ref(sentinel),
        .failure = STATUS_NOT_AUTHORIZED,
        .token = bytes_dup(bytes_of_str(token)),
        .signature = signature == NULL ? NULL : bytes_dup(bytes_of_str(signature))};
    if (l->token == NULL || (signature != NULL && l->signature == NULL)) {
        free_login(&l->slow.task);
        return STATUS_AUTH_UNAVAILABLE;
    }
    memcpy(l->nonce, login_view(p).nonce, sizeof l->nonce);
    /* The token is also kept in its parsed form. */
    l->slow.login_bytes =
        sizeof *l + 2 * strlen(token) + (signature == NULL ? 0 : strlen(signature));
    login_wait(p, &l->slow);
    task_work(login_view(p).shard, &l->slow);
    return STATUS_OK;
}

enum status operator_login_begin(struct peer *p, const struct user *by_default, const char **reason)
{
    struct login_view login = login_view(p);
    const struct auth *auth = shard_view(login.shard).options->auth;

    if (!auth_is_external(auth))
        return callout_begin(p, callout_of(auth)->account, by_default);
    if (login.connect->jwt != NULL)
        return begin_login(p, login.connect->jwt, TOKEN_OF_CONNECT, nullptr);
    if (trust_of(auth)->default_sentinel != NULL)
        return begin_login(p, trust_of(auth)->default_sentinel, TOKEN_OF_SENTINEL, nullptr);
    *reason = "CONNECT has no jwt";
    return STATUS_NOT_AUTHORIZED;
}

enum status operator_login_issued(struct peer *p, const char *token, const struct user *sentinel)
{
    return begin_login(p, token, TOKEN_OF_CALLOUT, sentinel);
}

/* A user from a callout depends on the service's account, too: its sentinel must still be valid, and the service must
 * still be allowed to place users in the user's account. True for all other users. */
static bool is_callout_valid(struct shard *shard, const struct user *user)
{
    const struct auth *auth = shard_view(shard).options->auth;
    const struct user *sentinel = user_claims_sentinel_of(user);
    const struct account_claims *service;
    const struct user *current;
    enum status st;

    if (sentinel == nullptr)
        return true;
    service = current_claims_of(shard_find_account(shard, bytes_of_str(sentinel->account)));
    if (service == nullptr ||
        !callout_allows_account(callout_rules_of(auth, service), user->account))
        return false;
    st = user_claims_judge(sentinel, auth, service, shard_wall_ns(shard), &current);
    user_unref(current);
    return st == STATUS_OK;
}

enum status operator_login_renew(struct shard *shard, const struct user *user,
                                 const struct user **current)
{
    const struct auth *auth = shard_view(shard).options->auth;
    const struct loaded_account *entry =
        loaded_account_of(shard_find_account(shard, bytes_of_str(user->account)));
    const struct account_claims *claims = entry == NULL ? NULL : entry->current;

    *current = NULL;
    if (claims != nullptr && !is_callout_valid(shard, user))
        return STATUS_ACCOUNT_CHANGED; /* without an error, since default_sentinel may have a successor */
    if (claims != NULL)
        return user_claims_judge(user, auth, claims, shard_wall_ns(shard), current);
    if (auth_is_external(auth))
        return entry != NULL && entry->ending == STATUS_NOT_AUTHORIZED ? STATUS_NOT_AUTHORIZED
                                                                       : STATUS_ACCOUNT_EXPIRED;
    if (strcmp(user->labels->issuer_key, callout_of(auth)->issuer) == 0 &&
        !callout_is_exposed(callout_of(auth), user))
        *current = user_ref(auth_find_again(auth, user));
    return *current != NULL ? STATUS_OK : STATUS_NOT_AUTHORIZED;
}
