#include "node/broker/client/client_auth.h"

#include "lib/base/log.h"
#include "node/auth/certificate.h"
#include "node/auth/credentials.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/client_rate_limit.h"
#include "node/broker/client/permission_cache.h"
#include "node/broker/client/waiting.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

static bool requires_credentials(const struct auth *auth)
{
    return auth != NULL && auth_asks(auth);
}

/* --- setting the user ------------------------------------------------------------------------ */

/* Any shard may be reading the user of a subscriber for a plan. */
static void set_user(struct client *c, const struct user *user,
                     const struct permissions *permissions)
{
    bool is_shared = client_subscription_count(c) > 0;
    bool regroups = is_shared && permissions != c->permissions;

    if (is_shared)
        account_write(c->account);
    c->user = user;
    c->permissions = permissions;
    if (is_shared)
        account_write_end(c->account);
    if (regroups)
        client_regroup(&c->peer);
}

/* Call this when <user> has changed. Plans contain the rules of their subscribers. */
static void update_slow_rules(struct client *c)
{
    bool might_wait = c->may_wait;

    c->may_wait = c->waiting != NULL || slow_rules_exist(client_slow_rules(c));
    if (c->waiting != NULL)
        waiting_rules_changed(c);
    if ((might_wait || c->may_wait) && client_subscription_count(c) > 0)
        client_regroup(&c->peer);
}

/* A client with subscriptions cannot change its account. */
static enum status enter_account(struct client *c, const char *name)
{
    struct account *account = broker_account(c->peer.shard->broker, bytes_of_str(name));

    if (account == NULL)
        return STATUS_OUT_OF_MEMORY;
    if (account == c->account && c->is_admitted)
        return STATUS_OK;
    return client_subscription_count(c) > 0 ? STATUS_ACCOUNT_CHANGED : client_join(c, account);
}

static void free_certificate(struct client *c)
{
    certificate_free(c->certificate);
    c->certificate = NULL;
}

static enum status apply_user(struct client *c, const struct auth *auth, const struct user *user)
{
    const struct permissions *permissions = user == NULL ? NULL : user->permissions;
    const struct user *before = c->user;
    struct permission_cache *permission_cache =
        permissions == NULL ? NULL : permission_cache_new(permissions);
    enum status st;

    if (permissions != NULL && permission_cache == NULL)
        return STATUS_OUT_OF_MEMORY;
    st = enter_account(c, user == NULL ? AUTH_GLOBAL_ACCOUNT : user->account);
    if (st != STATUS_OK) {
        permission_cache_free(permission_cache);
        return st;
    }
    if (permission_cache != NULL && c->permission_cache != NULL && auth != c->auth)
        permission_cache_take_replies(permission_cache, c->permission_cache, c->peer.shard->now_ns);
    permission_cache_free(c->permission_cache);
    c->permission_cache = permission_cache;
    c->peer.allows_responses = permissions != NULL && permissions->has_responses;
    set_user(c, user_ref(user), permissions);
    c->auth = auth;
    update_slow_rules(c);
    client_set_checked(c);
    user_unref(before);
    c->is_admitted = true;
    free_certificate(c);
    keepalive_expect(&c->peer, 0);
    return STATUS_OK;
}

/* Removes the subscriptions that are no longer allowed. */
static enum status drop_denied_subscriptions(struct client *c)
{
    uint32_t count = client_subscription_count(c);
    struct subscription **denied;
    struct subscription *sub;
    uint32_t denied_count = 0;

    if (c->permissions == NULL || count == 0)
        return STATUS_OK;
    denied = malloc(count * sizeof *denied);
    if (denied == NULL)
        return STATUS_OUT_OF_MEMORY;
    for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != NULL;) {
        if (permissions_may_subscribe(c->permissions, subscription_pattern(sub),
                                      subscription_queue(sub)) == SUBSCRIBE_DENIED)
            denied[denied_count++] = sub;
    }
    for (uint32_t i = 0; i < denied_count; i++) {
        client_deny(c, &(struct denial){.what = "Subscription to",
                                        .name = subscription_pattern(denied[i]),
                                        .more = " (sid \"",
                                        .of = subscription_sid(denied[i]),
                                        .end = "\")"});
        client_drop_subscription(c, denied[i]);
    }
    free(denied);
    return STATUS_OK;
}

static enum status reapply_user(struct client *c, const struct auth *auth, const struct user *user)
{
    enum status st;

    if (user == NULL && requires_credentials(auth))
        return STATUS_NOT_AUTHORIZED;
    st = apply_user(c, auth, user);
    return st == STATUS_OK ? drop_denied_subscriptions(c) : st;
}

static enum connection_type connection_type_of(const struct client *c)
{
    return client_protocols[c->port_kind].connection_type;
}

/* Returns the user for clients without credentials on this port, or NULL. */
static const struct user *find_no_auth_user(const struct client *c, const struct auth *auth)
{
    const struct user *no_auth_user = auth->no_auth_user;

    return no_auth_user != NULL && user_allows_connection(no_auth_user, connection_type_of(c))
               ? no_auth_user
               : NULL;
}

bool client_auth_asks_for_credentials(const struct client *c)
{
    const struct auth *auth = c->peer.shard->options->auth;
    const struct user *no_auth_user =
        requires_credentials(auth) ? find_no_auth_user(c, auth) : NULL;

    return requires_credentials(auth) && (no_auth_user == NULL || no_auth_user == &auth->sole);
}

/* --- new clients ----------------------------------------------------------------------------- */

enum status client_auth_begin(struct client *c)
{
    const struct options *options = c->peer.shard->options;
    const struct auth *auth = options->auth;

    c->auth = auth;
    if (!requires_credentials(auth))
        return apply_user(c, auth, auth == NULL ? NULL : &auth->sole);
    if (auth_has_nkeys(auth) && !nonce_make(c->nonce))
        return STATUS_OUT_OF_MEMORY;
    /* The client has this user until it sends other credentials. */
    if (find_no_auth_user(c, auth) != NULL) {
        enum status st = apply_user(c, auth, auth->no_auth_user);

        if (st != STATUS_ACCOUNT_FULL)
            return st;
    }
    keepalive_expect(&c->peer, c->peer.is_in_handshake
                                   ? KEEPALIVE_LATER
                                   : c->peer.started_ns + (uint64_t)auth->timeout_ns);
    return STATUS_OK;
}

void client_auth_await_connect(struct client *c)
{
    if (c->peer.admit_due_ns != 0)
        keepalive_expect(&c->peer, c->peer.shard->now_ns + (uint64_t)c->auth->timeout_ns);
}

/* An unreadable certificate is treated like none. */
void client_auth_show_certificate(struct client *c, struct bytes der)
{
    const struct auth *auth = c->peer.shard->options->auth;

    if (requires_credentials(auth) && auth->maps_certificates && c->certificate == NULL)
        c->certificate = certificate_read(der);
}

/* --- CONNECT --------------------------------------------------------------------------------- */

static bool is_same_or_missing(const char *named, const char *stored)
{
    return named == NULL || strcmp(named, stored) == 0;
}

/* A repeated CONNECT may only change other options. */
static bool keeps_user(const struct client *c, const struct connect_options *connect)
{
    if (!c->is_admitted || c->user == NULL || connect->sig != NULL)
        return false;
    if (c->auth->maps_certificates && c->user->nkey[0] == '\0')
        return true; /* the certificate decides, whatever CONNECT says */
    return connect->pass == NULL && connect->auth_token == NULL &&
           is_same_or_missing(connect->user, c->user->name) &&
           is_same_or_missing(connect->nkey, c->user->nkey);
}

enum status client_auth_refuse(struct client *c)
{
    const char *user = c->connect.user != NULL ? c->connect.user : c->connect.nkey;
    char certified[256] = "";

    if (c->certificate != NULL)
        certificate_show(c->certificate, certified, sizeof certified);
    log_ratelimited(LOG_INFO, "client.unauthorized",
                    "cid=%llu ip=%s port=%u user=\"%.100s\" certificate=\"%s\"",
                    (unsigned long long)c->peer.cid, c->peer.ip, c->peer.port,
                    user == NULL ? "" : user, certified);
    c->has_failed_login = true;
    address_limits_note_failure(&c->peer.shard->broker->address_limits, c->peer.shard->options,
                                c->peer.network, c->peer.shard->now_ns);
    return STATUS_NOT_AUTHORIZED;
}

/* True if its address has too many failed logins. Then nobody learns whether the password is right. */
static bool is_blocked(struct client *c)
{
    struct shard *shard = c->peer.shard;
    bool is_allowed = address_limits_allow_login(&shard->broker->address_limits, shard->options,
                                                 c->peer.network, shard->now_ns);

    c->has_failed_login |= !is_allowed;
    return !is_allowed;
}

/* Starts the password check. The authentication timeout stops meanwhile. */
static enum status start_password_check(struct client *c, const struct credentials_result *result)
{
    const struct verify_callbacks *callbacks = &c->peer.shard->password_verifier;

    c->verification = callbacks->begin == NULL
                          ? NULL
                          : callbacks->begin(callbacks->arg, c->peer.shard, c->peer.cid,
                                             result->hash, result->given);
    if (c->verification == NULL)
        return STATUS_VERIFIER_FULL;
    c->claimed_user = user_ref(result->user);
    peer_suspend(&c->peer);
    keepalive_expect(&c->peer, 0);
    return STATUS_OK;
}

enum status client_auth_connect(struct client *c)
{
    const struct auth *auth = c->peer.shard->options->auth;
    const struct connect_options *connect = &c->connect;
    struct credentials credentials = {.user = connect->user,
                                      .password = connect->pass,
                                      .token = connect->auth_token,
                                      .nkey = connect->nkey,
                                      .signature = connect->sig,
                                      .certificate = c->certificate,
                                      .nonce = c->nonce,
                                      .type = connection_type_of(c)};
    struct credentials_result result;

    c->has_credentials |= !credentials_are_empty(&credentials) || c->certificate != NULL;
    if (!requires_credentials(auth) || keeps_user(c, connect))
        return STATUS_OK;
    if (is_blocked(c))
        return STATUS_TOO_MANY_CONNECTIONS;
    switch (credentials_check(auth, &credentials, &result)) {
    case CREDENTIALS_RIGHT:
        return reapply_user(c, auth, result.user);
    case CREDENTIALS_HASHED:
        return start_password_check(c, &result);
    case CREDENTIALS_WRONG:
        break;
    }
    return client_auth_refuse(c);
}

/* <claimed_user> is NULL for unknown users, which are checked against a decoy. */
static enum status apply_check_result(struct client *c, enum status verdict)
{
    if (is_blocked(c))
        return STATUS_TOO_MANY_CONNECTIONS;
    if (verdict == STATUS_OK && c->claimed_user != NULL)
        return reapply_user(c, c->auth, c->claimed_user);
    return verdict == STATUS_VERIFIER_FULL ? verdict : client_auth_refuse(c);
}

void client_auth_verified(struct shard *shard, uint64_t cid, enum status verdict)
{
    struct peer *p = shard_find(shard, cid);
    struct client *c = p == NULL ? NULL : client_of(p);
    enum status st;

    if (c == NULL || c->verification == NULL)
        return;
    c->verification = NULL;
    peer_resume(p);
    st = p->is_closing ? STATUS_OK : apply_check_result(c, verdict);
    user_unref(c->claimed_user);
    c->claimed_user = NULL;
    if (st != STATUS_OK)
        peer_refuse(p, st);
    else
        client_send_ok(c);
}

/* --- reload and removal ---------------------------------------------------------------------- */

/* Finds <user> in another configuration. Returns NULL if it is not there, or may not use this type of connection. */
static const struct user *find_in_reloaded_auth(const struct client *c, const struct auth *auth,
                                                const struct user *user)
{
    const struct user *reloaded = user == NULL ? NULL : auth_find_again(auth, user);

    return reloaded != NULL && user_allows_connection(reloaded, connection_type_of(c)) ? reloaded
                                                                                       : NULL;
}

/* Keep waiting for the password check only if the user's credentials are unchanged. */
static enum status recheck_claim(struct client *c, const struct auth *auth)
{
    const struct user *before = c->claimed_user;

    c->claimed_user =
        requires_credentials(auth) ? user_ref(find_in_reloaded_auth(c, auth, before)) : NULL;
    user_unref(before);
    return c->claimed_user == NULL ? STATUS_NOT_AUTHORIZED : STATUS_OK;
}

static enum status recheck_user(struct client *c, const struct auth *auth)
{
    const struct user *user = auth == NULL ? NULL : &auth->sole;
    bool is_without_credentials = !c->has_credentials || c->verification != NULL;

    if (requires_credentials(auth) && !c->is_admitted) {
        c->auth = auth; /* no credentials yet, or they are still being checked */
        return STATUS_OK;
    }
    if (requires_credentials(auth))
        user = is_without_credentials ? find_no_auth_user(c, auth)
                                      : find_in_reloaded_auth(c, auth, c->user);
    if (user != NULL && c->user != NULL && strcmp(user->account, c->user->account) != 0)
        return STATUS_ACCOUNT_CHANGED;
    return reapply_user(c, auth, user);
}

void client_auth_options_changed(struct client *c)
{
    const struct auth *auth = c->peer.shard->options->auth;
    enum status st = STATUS_OK;

    if (auth == c->auth)
        return;
    client_rate_limit_end(c); /* it may have tokens of the account's old limit */
    if (!c->peer.is_closing && c->verification != NULL)
        st = recheck_claim(c, auth);
    if (!c->peer.is_closing && st == STATUS_OK)
        st = recheck_user(c, auth);
    c->auth = auth; /* a closing client keeps only its user */
    if (st != STATUS_OK)
        peer_close(&c->peer, st);
}

void client_auth_end(struct client *c)
{
    const struct verify_callbacks *callbacks = &c->peer.shard->password_verifier;

    if (c->verification != NULL)
        callbacks->abandon(c->verification);
    c->verification = NULL;
    free_certificate(c);
    client_rate_limit_end(c);
    permission_cache_free(c->permission_cache);
    user_unref(c->claimed_user);
    user_unref(c->user);
}
