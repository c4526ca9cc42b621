#include "node/broker/login/login.h"
#include "lib/base/ip_network.h"
#include "lib/base/minmax.h"
#include "lib/base/text.h"
#include "lib/jwt/jwt.h"
#include "node/broker/account/stream_import.h"

#include "lib/nats/connect.h"
#include "node/auth/authority.h"
#include "node/auth/certificate.h"
#include "node/auth/credentials.h"
#include "node/broker/api/store.h"
#include "node/broker/api/task.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

static const struct auth *auth_of(struct peer *p)
{
    return p->kind->login->auth_of(p);
}

void login_free_certificate(struct login *login)
{
    if (login->has_refusal)
        free(login->refusal);
    else
        certificate_free(login->certificate);
    login->certificate = NULL;
}

/* Returns <user>, or NULL if it may not use this type of connection. */
static const struct user *if_allowed(const struct login *login, const struct user *user)
{
    return user != NULL && user_allows_connection(user, login->type) ? user : NULL;
}

static bool is_external(const struct peer *p)
{
    return auth_is_external(p->shard->options->auth);
}

/* Returns <user> as the current configuration has it, with a reference for the caller; or NULL. */
static const struct user *find_current(struct peer *p, const struct user *user)
{
    const struct auth *auth = auth_of(p);

    if (user == NULL || auth == NULL)
        return NULL;
    if (is_external(p))
        return auth->authority->renew(p->shard, user, &user) == STATUS_OK ? user : NULL;
    if (user->kind == AUTH_JWT)
        user = tokens_renew(auth, user);
    else if (user->is_issued && auth->authority == nullptr)
        user = nullptr; /* the auth callout has been removed */
    else if (user->is_issued)
        auth->authority->renew(p->shard, user, &user);
    else
        user = user_ref(auth_find_again(auth, user));
    if (if_allowed(login_of(p), user) != NULL)
        return user;
    user_unref(user);
    return NULL;
}

/* --- before CONNECT --------------------------------------------------------------------------- */

bool login_is_required(struct peer *p)
{
    return auth_of(p) != NULL && auth_asks(auth_of(p));
}

bool login_begin(struct peer *p, enum connection_type type, bool needs_nonce)
{
    struct login *login = login_of(p);

    login->type = (uint16_t)type;
    needs_nonce |=
        login_is_required(p) && (auth_has_nkeys(auth_of(p)) || auth_of(p)->authority != NULL);
    return !needs_nonce || nonce_make(login->nonce);
}

static void start_timeout(struct peer *p, uint64_t now_ns)
{
    keepalive_expect(p, now_ns + (uint64_t)p->kind->login->timeout_ns(p));
}

void login_expect_connect(struct peer *p)
{
    if (p->is_in_handshake)
        keepalive_expect(p, KEEPALIVE_LATER);
    else
        start_timeout(p, p->started_ns);
}

void login_end_handshake(struct peer *p)
{
    if (p->admit_due_ns != 0)
        start_timeout(p, p->shard->now_ns);
}

void login_show_certificate(struct peer *p, struct bytes der)
{
    struct login *login = login_of(p);
    const struct auth *auth = auth_of(p);

    if (!login_is_required(p) || login->certificate != NULL)
        return;
    /* A client of the WebSocket port may turn out to have another protocol. */
    if (auth_maps_any_certificate(auth) && p->type == PEER_CLIENT)
        login->certificate = certificate_read(der);
    if (auth->authority != NULL)
        certificate_add_pem(&login->certificate, der);
}

bool login_find_default_user(struct peer *p, const struct user **user)
{
    const struct auth *auth = auth_of(p);

    if (login_of(p)->is_foreign) {
        *user = nullptr;
        return false;
    }
    if (!login_is_required(p)) {
        *user = auth == NULL ? NULL : &auth->sole;
        return true;
    }
    *user = if_allowed(login_of(p), auth_no_auth_user(auth, login_of(p)->type));
    if (authority_decides(auth, *user, NULL, login_of(p)->type))
        *user = NULL;
    return *user != NULL;
}

void login_demand_secret(struct peer *p)
{
    struct login *login = login_of(p);

    login->is_foreign = true;
    if (!login->is_admitted)
        return;
    login_rate_limit_end(p);
    user_unref(login->user);
    login->user = nullptr;
    login->permissions = nullptr;
    login->is_admitted = false;
    login_expect_connect(p);
}

/* --- CONNECT ---------------------------------------------------------------------------------- */

/* Logs a refused login, and marks it as failed. A <reason> of NULL stands for wrong credentials. */
static enum status log_refusal(struct peer *p, const char *reason)
{
    const struct login_rules *rules = p->kind->login;
    const struct connect_options *connect = rules->connect_of(p);
    const char *user = connect == NULL         ? NULL
                       : connect->user != NULL ? connect->user
                                               : connect->nkey;
    struct login *login = login_of(p);
    char certified[256] = "";

    if (login->certificate != NULL)
        certificate_show(login->certificate, certified, sizeof certified);
    log_window_event(rules->refusal_window, rules->refusal_level, rules->refusal_event,
                     "cid=%llu ip=%s port=%u user=\"%.100s\" certificate=\"%s\" reason=\"%s\"",
                     (unsigned long long)p->cid, p->ip, p->port, user == NULL ? "" : user,
                     certified, reason == NULL ? "wrong credentials" : reason);
    login->has_failed = true;
    return STATUS_NOT_AUTHORIZED;
}

static enum status refuse_unavailable(struct peer *p, const char *reason)
{
    const struct connect_options *connect = p->kind->login->connect_of(p);

    /* nats.py takes a silent close for success, and hangs before version 2.12. It retries after any error. */
    if (p->kind->send_error == NULL && connect != NULL && text_equal(connect->lang, "python3"))
        peer_explain(p, STATUS_AUTH_TIMEOUT);
    atomic_fetch_add(&p->shard->broker->auth_unavailable, 1);
    atomic_store(&p->shard->broker->auth_unavailable_ns, p->shard->now_ns);
    log_ratelimited(LOG_WARN, "auth.unavailable", "cid=%llu ip=%s port=%u reason=\"%s\"",
                    (unsigned long long)p->cid, p->ip, p->port,
                    reason == NULL ? "too many pending logins, or out of memory" : reason);
    login_of(p)->has_failed = true;
    return STATUS_AUTH_UNAVAILABLE;
}

/* Refuses a login. It counts towards the failed logins of the address only if it could be an attempt to guess a secret.
 * Web clients often send an expired or revoked token, or nothing, which must not lock out their address. */
static enum status refuse_login(struct peer *p, struct login_refusal refusal)
{
    struct shard *shard = p->shard;
    struct login *login = login_of(p);
    bool is_genuine = refusal.kind == REFUSAL_EXPIRED || refusal.kind == REFUSAL_UNUSABLE;

    login->has_expired = refusal.kind == REFUSAL_EXPIRED;
    if (login->has_password || (login->has_other_secret && !is_genuine))
        address_limits_note_failure(&shard->broker->address_limits, shard->options, p->network,
                                    shard->now_ns);
    return log_refusal(p, refusal.text);
}

void login_keep_reason(struct peer *p, const char *reason)
{
    struct buffer text = {.max = SIZE_MAX};

    if (!peer_is_closing(p))
        return;
    buffer_printf(&text, "%s: %s", status_reason(p->status), reason);
    login_free_certificate(login_of(p));
    login_of(p)->refusal = buffer_finish(&text);
    login_of(p)->has_refusal = login_of(p)->refusal != NULL;
}

enum status login_refuse(struct peer *p)
{
    return refuse_login(p, (struct login_refusal){});
}

void login_count_wrong_password(struct peer *p)
{
    struct shard *shard = p->shard;

    address_limits_note_failure(&shard->broker->address_limits, shard->options, p->network,
                                shard->now_ns);
    login_of(p)->is_known_wrong = true;
}

/* Counts the connection towards the limits of a user with a JWT. Does nothing for other users. */
static enum status enter_end_user(struct peer *p, const struct user *user)
{
    struct account_lock *lock = &p->shard->broker->address_limits.lock;
    bool takes_over;
    enum status st;

    if (user == NULL || user->kind != AUTH_JWT)
        return STATUS_OK;
    takes_over = p->kind->login->takes_over != NULL && p->kind->login->takes_over(p, user);
    account_lock_write(lock);
    st = tokens_enter(user, login_of(p)->user, takes_over, p->shard->now_ns);
    account_lock_write_end(lock);
    if (st != STATUS_OK)
        p->is_end_user = user->is_end_user; /* so the error names the option */
    return st;
}

bool login_is_revoked(const struct shard *shard, const struct user *user)
{
    struct bytes subject = tokens_revocation_subject(user);
    uint64_t revoked_ns;

    if (user == NULL || subject.len == 0)
        return false;
    revoked_ns = store_callbacks->revoked_ns(
        accounts_find(&shard->broker->accounts, bytes_of_str(user->account)), subject);
    return revoked_ns != 0 && tokens_issued_wall_ns(user) <= revoked_ns;
}

/* Accepts <user>, and drops the caller's reference to it. NULL gets the <refusal>. */
static enum status admit_user(struct peer *p, const struct user *user, struct login_refusal refusal)
{
    enum status st;

    if (user == NULL)
        return refuse_login(p, refusal);
    if (tokens_revocation_subject(user).len > 0 && atomic_load(&p->shard->broker->is_joining))
        st = refuse_unavailable(p, "the node is starting, and does not know the revocations yet");
    else if (login_is_revoked(p->shard, user))
        st = refuse_login(p, (struct login_refusal){REFUSAL_EXPIRED, "the token has been revoked"});
    else
        st = enter_end_user(p, user);
    if (st == STATUS_OK)
        st = p->kind->login->accept(p, user);
    user_unref(user);
    return st;
}

/* False if its address has too many failed logins. Then nobody learns whether the password is right. */
static bool address_allows_login(const struct peer *p)
{
    struct shard *shard = p->shard;

    return address_limits_allow_login(&shard->broker->address_limits, shard->options, p->network,
                                      shard->now_ns);
}

static enum status refuse_blocked(struct peer *p)
{
    login_of(p)->has_failed = true;
    return STATUS_ADDRESS_BLOCKED;
}

/* Hands a slow check to the runtime. The peer waits for login_answer(), and its login timeout stops. */
static enum status start_verification(struct peer *p, const struct credentials_result *claim)
{
    const struct verify_callbacks *callbacks = &p->shard->password_verifier;
    struct login *login = login_of(p);

    if (callbacks->begin != NULL)
        login->verification = callbacks->begin(callbacks->arg, p->shard, p->cid, claim);
    if (login->verification == NULL)
        return refuse_unavailable(p, NULL);
    peer_wait(p, WAIT_LOGIN);
    keepalive_expect(p, 0);
    return STATUS_OK;
}

void login_wait(struct peer *p, struct slow_task *task)
{
    login_of(p)->task = task;
    login_of(p)->has_task = true;
    task->network = p->network;
    peer_wait(p, WAIT_LOGIN);
    keepalive_expect(p, 0);
}

static enum status ask_authority(struct peer *p, const struct user *by_default)
{
    const char *reason = NULL;
    enum status st = auth_of(p)->authority->begin(p, by_default, &reason);

    /* So a reload asks the authority about this user, and does not fall back to the default user. */
    login_of(p)->has_credentials |= st == STATUS_OK;
    return st == STATUS_NOT_AUTHORIZED ? refuse_login(p, (struct login_refusal){.text = reason})
                                       : st;
}

static enum status check_token(struct peer *p, struct token_issuer *issuer, const char *text)
{
    struct token_login token = {.issuer = issuer,
                                .token = text,
                                .type = login_of(p)->type,
                                .wall_ns = broker_wall_ns(p->shard),
                                .now_ns = p->shard->now_ns};
    struct login_refusal refusal;
    const struct user *user;

    if (tokens_are_slow(issuer)) {
        return start_verification(
            p, &(struct credentials_result){
                   .user = &issuer->user, .hash = "", .given = text, .token = &token});
    }
    user = tokens_log_in(&token, &refusal);
    return admit_user(p, user, refusal);
}

static bool is_same_or_missing(const char *named, const char *stored)
{
    return named == NULL || strcmp(named, stored) == 0;
}

/* Whether this is a repeated CONNECT without new credentials. It only changes options, and the peer keeps its user. */
static bool keeps_user(struct peer *p, const struct connect_options *connect)
{
    const struct user *user = if_allowed(login_of(p), login_of(p)->user);

    if (user == NULL || connect->sig != NULL)
        return false;
    if (user->kind == AUTH_EXTERNAL)
        return connect->jwt == NULL && connect->pass == NULL && connect->auth_token == NULL;
    if (user->is_mapped && user->nkey[0] == '\0' &&
        auth_maps_certificates(auth_of(p), login_of(p)->type))
        return true; /* the certificate decides, whatever CONNECT says */
    return connect->pass == NULL && connect->auth_token == NULL &&
           is_same_or_missing(connect->user, user->name) &&
           is_same_or_missing(connect->nkey, user->nkey);
}

/* Protocols without a field for tokens offer the password as one. */
static bool is_token(const char *given, const char *token)
{
    return given != NULL && token != NULL && strcmp(given, token) == 0;
}

/* Whether right <credentials> had a secret. An anonymous user, a name alone and a certificate have none. */
static bool has_proved_secret(const struct auth *auth, const struct credentials *credentials,
                              const struct user *user)
{
    return auth->kind == AUTH_TOKEN ||
           (text_is_set(credentials->nkey) && text_is_set(user->nkey)) ||
           (text_is_set(credentials->password) && text_is_set(user->password));
}

/* Whether a peer that has logged in with a signed token shows the next one. In operator mode an auth callout may check
 * any other secret in CONNECT, so there must be none. */
static bool is_renewal(struct peer *p, const struct connect_options *connect)
{
    const struct user *user = login_of(p)->user;

    if (user == nullptr || login_of(p)->has_password)
        return false;
    if (is_external(p))
        return connect->jwt != nullptr && connect->pass == nullptr &&
               connect->auth_token == nullptr;
    return user->kind == AUTH_JWT && connect->auth_token != nullptr &&
           jwt_is_token(bytes_of_str(connect->auth_token));
}

/* The neighbours of somebody who mistypes a password must keep their connections, so they may renew their tokens.
 * Only the signature is checked, which nobody can guess: not the configured token, and no password. */
static enum status check_while_blocked(struct peer *p, const struct connect_options *connect)
{
    struct token_issuer *issuer;
    const char *reason;

    if (!login_of(p)->is_renewing)
        return refuse_blocked(p);
    if (is_external(p))
        return ask_authority(p, nullptr);
    issuer = tokens_find_issuer(auth_of(p), connect->auth_token, &reason);
    return issuer != nullptr ? check_token(p, issuer, connect->auth_token) : refuse_blocked(p);
}

/* In operator mode, the authority alone decides. Otherwise the order is: users in the configuration, issuers of JWTs,
 * auth callout, and last the slow check of a password hash. */
enum status login_check(struct peer *p)
{
    const struct login_rules *rules = p->kind->login;
    const struct connect_options *connect = rules->connect_of(p);
    struct login *login = login_of(p);
    struct credentials credentials = {.user = connect->user,
                                      .password = connect->pass,
                                      .token = connect->auth_token,
                                      .nkey = connect->nkey,
                                      .signature = connect->sig,
                                      .certificate = login->certificate,
                                      .nonce = login->nonce,
                                      .type = login->type};
    struct credentials_result result;
    enum credentials_verdict verdict;
    struct token_issuer *issuer = NULL;
    const char *reason = NULL;
    bool asks_service;

    if (keeps_user(p, connect))
        return rules->accept(p, login->user);
    login->has_password =
        connect->pass != NULL &&
        !is_token(connect->pass, connect->auth_token != NULL ? connect->auth_token : connect->jwt);
    login->has_other_secret = !credentials_are_empty(&credentials) || connect->jwt != NULL;
    login->has_credentials |=
        !credentials_are_empty(&credentials) ||
        (login->certificate != NULL && auth_maps_certificates(auth_of(p), login->type));
    /* This counts as no failed login, or any web page could lock its visitor out. */
    if (login->is_foreign && !(login_is_required(p) && login->has_other_secret))
        return log_refusal(p, LOGIN_FOREIGN_PAGE);
    if (!login_is_required(p) && login_find_default_user(p, &result.user))
        return rules->accept(p, result.user);
    login->is_renewing = is_renewal(p, connect);
    if (!address_allows_login(p))
        return check_while_blocked(p, connect);
    if (is_external(p))
        return ask_authority(p, NULL);
    verdict = credentials_check(auth_of(p), &credentials, &result);
    asks_service =
        authority_decides(auth_of(p), result.user,
                          connect->nkey != NULL ? connect->nkey : connect->user, login->type);
    if (verdict == CREDENTIALS_RIGHT && !asks_service) {
        return login->is_foreign && !has_proved_secret(auth_of(p), &credentials, result.user)
                   ? log_refusal(p, LOGIN_FOREIGN_PAGE)
                   : rules->accept(p, result.user);
    }
    if (verdict == CREDENTIALS_WRONG || is_token(result.given, credentials.token))
        issuer = tokens_find_issuer(auth_of(p), credentials.token, &reason);
    if (issuer != NULL)
        return check_token(p, issuer, credentials.token);
    login->is_renewing = false; /* no issuer knows the token, so it is checked like a password */
    if (asks_service)
        return ask_authority(p, login->has_credentials ? NULL : result.user);
    if (!login->has_credentials)
        reason = "no credentials";
    return verdict == CREDENTIALS_HASHED ? start_verification(p, &result)
                                         : refuse_login(p, (struct login_refusal){.text = reason});
}

/* The address may have been blocked or the configuration reloaded during a slow check, so both are checked again. */
static enum status apply_answer(struct peer *p, enum status result, const struct user *user,
                                struct login_refusal refusal)
{
    const struct user *current;

    if (login_of(p)->is_known_wrong) {
        login_of(p)->is_known_wrong = false; /* a Redis client may try again */
        return log_refusal(p, NULL);
    }
    if (!login_of(p)->is_renewing && !address_allows_login(p))
        return refuse_blocked(p);
    if (result == STATUS_AUTH_UNAVAILABLE)
        return refuse_unavailable(p, refusal.text);
    if (result == STATUS_NODE_FULL)
        return result;
    current = result == STATUS_OK ? find_current(p, user) : NULL;
    if (result == STATUS_OK && current == NULL && user != NULL && user->kind == AUTH_JWT)
        /* A reload has changed what the node reads from tokens, so the client must connect again. */
        return STATUS_ACCOUNT_CHANGED;
    return admit_user(p, current, refusal);
}

void login_answer(struct shard *shard, uint64_t cid, enum status result, const struct user *user,
                  const struct login_refusal *refusal)
{
    struct peer *p = shard_find(shard, cid);
    struct login *login = p == NULL ? NULL : login_of(p);
    bool is_measured;
    enum status st;

    if (login == NULL || login->verification == NULL)
        return;
    login->verification = NULL;
    login->has_task = false;
    peer_continue(p, WAIT_LOGIN);
    /* Put off our first PING. The client's own PING is still unread, and the client expects its PONG first. */
    if (!peer_is_closing(p))
        keepalive_begin_pings(p, shard->now_ns);
    is_measured = end_user_begin_work(p);
    st = peer_is_closing(p)
             ? STATUS_OK
             : apply_answer(p, result, user,
                            refusal != nullptr ? *refusal : (struct login_refusal){});
    if (is_measured)
        end_user_end_work(p);
    if (st != STATUS_OK && !(st == STATUS_NOT_AUTHORIZED && login->may_retry))
        peer_refuse(p, st);
}

/* Converts the user's expiry to the shard's monotonic clock. So setting the wall clock later does not move it. */
static void set_expiry(struct peer *p, uint64_t expires_wall_ns)
{
    uint64_t wall_ns;

    if (expires_wall_ns == 0 && p->expires_ns == 0)
        return;
    wall_ns = broker_wall_ns(p->shard);
    p->expires_ns =
        expires_wall_ns == 0
            ? 0
            : p->shard->now_ns + (expires_wall_ns > wall_ns ? expires_wall_ns - wall_ns : 1);
    keepalive_set_timer(p);
}

void login_set_user(struct peer *p, const struct user *user)
{
    struct login *login = login_of(p);
    const struct user *before = login->user;
    struct account *shared = p->kind->has_interest(p) ? p->kind->account_of(p) : NULL;
    const struct table *imported = (void *)((char *)p + p->kind->login->imports_offset);

    if (shared != NULL)
        stream_import_lock(&p->shard->broker->accounts, shared, imported);
    login->user = user_ref(user);
    login->permissions = user == NULL ? NULL : user->permissions;
    if (shared != NULL)
        stream_import_unlock(&p->shard->broker->accounts, shared, imported);
    /* A waiting message may have been counted in the rate limit of <before>. */
    login_rate_limit_end(p);
    login->is_admitted = true;
    p->is_end_user = user != NULL && user->is_end_user;
    if (p->shard->step.sender == p) /* a new connection must not get around the limits */
        p->shard->step.is_over |= end_user_wait_ns(p, p->shard->now_ns) > 0;
    user_unref(before);
    if (login->type != CONNECTION_HTTP) /* a later request may need another login */
        login_free_certificate(login);
    keepalive_expect(p, 0);
    set_expiry(p, user == NULL ? 0 : user->expires_wall_ns);
}

/* --- limits ----------------------------------------------------------------------------------- */

enum status login_enter_node(struct peer *p)
{
    return broker_is_full(p->shard->broker, p->shard->options) ? STATUS_TOO_MANY_CONNECTIONS
                                                               : login_enter_address(p, p->network);
}

/* A trusted proxy connects for many clients, so its own address is not limited. It enters as ADDRESS_UNKNOWN, and a
 * later call names the address of the client. */
enum status login_enter_address(struct peer *p, uint64_t network)
{
    struct shard *shard = p->shard;
    const char *proxies = shard->options->websocket_trusted_proxies;
    bool is_proxy = !login_of(p)->is_from_proxy &&
                    (login_of(p)->type & (CONNECTION_WEBSOCKET | CONNECTION_MQTT_WEBSOCKET)) != 0 &&
                    proxies != NULL && ip_networks_contain(proxies, p->ip);

    if (network != ADDRESS_UNKNOWN) /* otherwise a PROXY header may still name another address */
        login_of(p)->is_from_proxy |= is_proxy;
    p->network = is_proxy ? ADDRESS_UNKNOWN : network;
    return address_limits_enter(&shard->broker->address_limits, shard->options, p->network,
                                shard->now_ns, &login_of(p)->is_counted_by_address);
}

void login_leave_node(struct peer *p)
{
    struct login *login = login_of(p);

    if (login->is_counted_by_address)
        address_limits_leave(&p->shard->broker->address_limits, p->network, p->shard->now_ns);
    login->is_counted_by_address = false;
}

bool login_has_memory(struct peer *p)
{
    struct broker *broker = p->shard->broker;
    unsigned percent = atomic_load(&broker->base_memory_percent);
    unsigned limit = p->type == PEER_LEAF ? FULL_FOR_LEAFS_PERCENT : FULL_FOR_BACKENDS_PERCENT;

    if (percent < (p->is_end_user ? FULL_FOR_END_USERS_PERCENT : limit) ||
        p->kind->account_of(p) == &broker->system)
        return true;
    atomic_fetch_add(&broker->refused_for_memory, 1);
    atomic_store(&broker->refused_for_memory_ns, p->shard->now_ns);
    log_ratelimited(LOG_WARN, "memory.full", "cid=%llu ip=%s percent=%u reason=\"%s\"",
                    (unsigned long long)p->cid, p->ip, percent,
                    "a new client was rejected; add nodes or memory");
    return false;
}

bool login_has_memory_to_subscribe(const struct peer *p)
{
    const struct broker *broker = p->shard->broker;

    if (broker->base_memory_percent < FULL_FOR_SUBSCRIPTIONS_PERCENT ||
        p->kind->account_of(p) == &broker->system)
        return true;
    log_ratelimited(LOG_WARN, "memory.subscription_refused", "cid=%llu ip=%s",
                    (unsigned long long)p->cid, p->ip);
    return false;
}

bool login_enter_account(struct peer *p, struct account *account)
{
    bool is_listed;

    if (account->load == NULL)
        return !is_external(p);
    account_write(account);
    is_listed = table_add(&account->load->peers, peer_cid_hash(p->cid), p);
    account_write_end(account);
    return is_listed;
}

void login_leave_account(struct peer *p, struct account *account)
{
    if (account == NULL || account->load == NULL)
        return;
    account_write(account);
    table_remove(&account->load->peers, peer_cid_hash(p->cid), p);
    account_write_end(account);
}

/* Returns the peer's user if it has limits of its own, otherwise NULL. */
static const struct user *limited_user(const struct peer *p)
{
    const struct user *user =
        ((const struct login *)((const char *)p + p->kind->login->offset))->user;

    return user != NULL && user->has_limits ? user : NULL;
}

uint16_t login_connect_line_max(const struct options *options)
{
    const struct auth *auth = options->auth;
    bool takes_jwts = auth != NULL && (auth->issuers != NULL || auth->authority != NULL);

    return (uint16_t)max_of((uint64_t)options->max_control_line, takes_jwts ? JWT_BYTES_MAX : 0);
}

uint32_t login_payload_max(const struct peer *p, const struct account *account)
{
    const struct user *user = limited_user(p);
    uint32_t max = account_payload_max(account, p->shard->options->max_payload);

    return user != NULL && (uint32_t)user->max_payload < max ? (uint32_t)user->max_payload : max;
}

bool login_is_at_subscription_limit(const struct peer *p, uint32_t count)
{
    const struct user *user = limited_user(p);
    int64_t max = p->shard->options->max_subscriptions;
    int64_t of_account = atomic_load(&p->kind->account_of(p)->max_subscriptions);

    return (max > 0 && count >= max) || (of_account >= 0 && count >= of_account) ||
           (user != NULL &&
            count + tokens_other_subscriptions(user) >= (uint32_t)user->max_subscriptions);
}

enum status login_check_subscription_limit(const struct peer *p)
{
    return is_external(p) && login_is_at_subscription_limit(p, 0) ? STATUS_NO_SUBSCRIPTIONS_LEFT
                                                                  : STATUS_OK;
}

/* --- reload and end --------------------------------------------------------------------------- */

enum status login_find_again(struct peer *p, const struct user **user)
{
    const struct login *login = login_of(p);
    bool is_token_user = login->user != NULL && login->user->kind == AUTH_JWT;
    bool is_found;

    if (is_external(p) && login->user != NULL)
        return auth_of(p)->authority->renew(p->shard, login->user, user);
    if (login_is_required(p) && login->has_credentials &&
        (login->verification == NULL || is_token_user)) {
        *user = find_current(p, login->user);
        is_found = *user != NULL;
    } else {
        is_found = login_find_default_user(p, user);
        user_ref(*user);
    }
    /* A JWT or an auth callout may still admit the client under the new configuration. It gets no authorization error,
     * because libraries stop reconnecting after repeated ones. */
    if (!is_found)
        return login->user != nullptr && login->user->is_issued ? STATUS_ACCOUNT_CHANGED
                                                                : STATUS_NOT_AUTHORIZED;
    if (*user != NULL && login->user != NULL && strcmp((*user)->account, login->user->account) != 0)
        return STATUS_ACCOUNT_CHANGED;
    return enter_end_user(p, *user);
}

bool login_may_still_publish(struct peer *p, struct bytes subject)
{
    const struct user *user;
    bool is_allowed = login_find_again(p, &user) == STATUS_OK &&
                      !login_is_revoked(p->shard, user) &&
                      (user == NULL || user->permissions == NULL ||
                       permissions_may_publish(user->permissions, subject));

    user_unref(user);
    return is_allowed;
}

void login_end(struct peer *p)
{
    struct login *login = login_of(p);

    if (login->has_task)
        login->task->is_abandoned = true;
    else if (login->verification != NULL)
        p->shard->password_verifier.abandon(login->verification);
    login_free_certificate(login);
    login_rate_limit_end(p);
    login_leave_node(p);
    user_unref(login->user);
    *login = (struct login){0};
}

struct user_labels login_user_labels(const struct login *login)
{
    return login->user == NULL || login->user->labels == NULL ? (struct user_labels){0}
                                                              : *login->user->labels;
}
