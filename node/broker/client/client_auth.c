#include "node/broker/client/client_auth.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/auth/auth.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/permission_cache.h"
#include "node/broker/client/revocation.h"
#include "node/broker/client/waiting.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

#define INTERACTIVE_LOGIN_NS (30 * CLOCK_NS_PER_SEC)

/* --- setting the user ------------------------------------------------------------------------ */

/* A client with subscriptions cannot change its account. */
static enum status enter_account(struct client *c, const char *name)
{
    struct account *account = broker_account(c->peer.shard->broker, bytes_of_str(name));

    if (account == NULL)
        return STATUS_OUT_OF_MEMORY;
    if (account == c->account && c->login.is_admitted)
        return STATUS_OK;
    return client_subscription_count(c) > 0 ? STATUS_ACCOUNT_CHANGED : client_join(c, account);
}

/* Removes the subscriptions that are no longer allowed. Only NATS can report that, so other clients must connect again.
 * They are closed with STATUS_ACCOUNT_CHANGED, although their account is the same. */
static enum status drop_denied_subscriptions(struct client *c)
{
    uint32_t count = client_subscription_count(c);
    struct subscription **denied;
    struct subscription *sub;
    uint32_t denied_count = 0;

    if (c->login.permissions == NULL || count == 0)
        return STATUS_OK;
    denied = malloc(count * sizeof *denied);
    if (denied == NULL)
        return STATUS_OUT_OF_MEMORY;
    for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != NULL;) {
        if (permissions_may_subscribe(c->login.permissions, subscription_pattern(sub),
                                      subscription_queue(sub)) == SUBSCRIBE_DENIED)
            denied[denied_count++] = sub;
    }
    for (uint32_t i = 0; i < denied_count; i++) {
        client_note_refused_subscription(c, subscription_pattern(denied[i]), STATUS_DENIED);
        client_deny(c, &(struct denial){.what = "Subscription to",
                                        .name = subscription_pattern(denied[i]),
                                        .queue = subscription_queue(denied[i]),
                                        .more = " (sid \"",
                                        .of = subscription_sid(denied[i]),
                                        .end = "\")"});
        client_drop_subscription(c, denied[i]);
    }
    free(denied);
    return denied_count > 0 && client_protocol_is_module(c->port_kind) ? STATUS_ACCOUNT_CHANGED
                                                                       : STATUS_OK;
}

/* Sets the user, and the flags that depend on it. Plans cache the permissions and slow_subscribers rules of their
 * subscribers, so they are invalidated if the old or the new user has any.
 *
 * <is_unchanged> skips that for a reload that leaves the permissions as they were. The rules may still differ, but only
 * this shard's plans contain them, and a reload clears those anyway. */
static void set_user(struct client *c, const struct user *user, bool is_unchanged)
{
    bool was_in_plans = c->login.permissions != NULL || client_may_wait(c);
    bool changes_filters = !is_unchanged && (c->login.permissions != NULL ||
                                             (user != NULL && user->permissions != NULL));

    if (changes_filters)
        client_mark_unfiltered(c, false);
    login_set_user(&c->peer, user);
    if (changes_filters)
        client_mark_unfiltered(c, true);
    revocation_follow(c);
    tokens_count_subscriptions(user, client_subscription_count(c));
    c->peer.allows_responses = c->login.permissions != NULL && c->login.permissions->has_responses;
    /* Messages arrive without their reply subjects if the protocol or the permissions demand that. */
    c->peer.hides_replies = !format_gets_all_parts(c->peer.kind->format) ||
                            permissions_hide_replies(c->login.permissions);
    if (c->waiting != NULL)
        waiting_rules_changed(c);
    if (!is_unchanged && (was_in_plans || c->login.permissions != NULL || client_may_wait(c)) &&
        client_subscription_count(c) > 0)
        client_regroup(&c->peer); /* touches all its subscriptions */
    /* Decide again whether each message of the client needs a check, or may take the fast path. */
    client_set_checks(c);
}

static bool is_other_user(const struct client *c, const struct user *user)
{
    return user != NULL && c->login.user != NULL &&
           (strcmp(user->account, c->login.user->account) != 0 ||
            !login_is_same_user(&c->login, &(struct login){.user = user}));
}

/* Gives the client the account and the permissions of <user>, which is NULL without a configuration. After a reload or
 * the renewal of a token, the client may still respond to the requests that it has received. */
static enum status apply_user(struct client *c, const struct user *user, bool is_reload)
{
    const struct permissions *permissions = user == NULL ? NULL : user->permissions;
    bool is_unchanged = is_reload && c->login.is_admitted &&
                        permissions_have_same_lists(c->login.permissions, permissions);
    struct permission_cache *cache;
    enum status st;

    if (c->login.is_admitted && user == c->login.user)
        return STATUS_OK;
    cache = permissions == NULL ? NULL : permission_cache_new(permissions);
    if (permissions != NULL && cache == NULL)
        return STATUS_OUT_OF_MEMORY;
    st = enter_account(c, user == NULL ? AUTH_GLOBAL_ACCOUNT : user->account);
    if (st != STATUS_OK) {
        permission_cache_free(cache);
        return st;
    }
    if (cache != NULL && c->permission_cache != NULL && (is_reload || !is_other_user(c, user)))
        permission_cache_take_replies(cache, c->permission_cache, c->peer.shard->now_ns);
    permission_cache_free(c->permission_cache);
    c->permission_cache = cache;
    set_user(c, user, is_unchanged);
    return is_unchanged ? STATUS_OK : drop_denied_subscriptions(c);
}

/* --- the rules of its login ------------------------------------------------------------------ */

static const struct auth *auth_of_clients(const struct peer *p)
{
    return client_protocol_auth(((const struct client *)p)->port_kind, p->shard->options);
}

static int64_t timeout_of_clients(const struct peer *p)
{
    const struct options *options = p->shard->options;
    enum port_kind kind = ((const struct client *)p)->port_kind;
    int64_t own_ns = client_protocol_is_module(kind)
                         ? client_protocol_settings(kind, options)->auth_timeout_ns
                         : 0;

    /* Unauthenticated clients must not fill the node by means of the longer timeout. The cast turns -1, which means no
     * limit, into the largest number. */
    if (client_protocols[kind].has_interactive_login &&
        broker_count_logins(p->shard->broker) <= (uint64_t)options->max_connections / 2)
        return (int64_t)max_of((uint64_t)options->auth->timeout_ns, INTERACTIVE_LOGIN_NS);
    return own_ns != 0 ? own_ns : options->auth->timeout_ns;
}

static const struct connect_options *connect_of_client(const struct peer *p)
{
    return &((const struct client *)p)->connect;
}

/* Gives the client the user of a login, which may be its second one. End users may not change their user, because they
 * could collect subscriptions under several names. Clients of other protocols than NATS may do so only if they have
 * had no credentials, and have no subscriptions. A new token for the same user is no such change. */
static enum status log_in_as(struct client *c, const struct user *user)
{
    const struct user *now = c->login.user;
    const struct end_user_usage *usage = now == NULL ? NULL : now->usage;
    bool is_other = is_other_user(c, user);
    enum status st;

    if (is_other && client_protocol_is_module(c->port_kind) && client_is_logged_in(c) &&
        (c->login_attempt == ATTEMPT_FURTHER || client_subscription_count(c) > 0))
        return STATUS_DENIED;
    if (is_other && now->is_end_user)
        return STATUS_USER_CHANGED;
    st = apply_user(c, user, false);
    /* Subscriptions made under the former login, such as no_auth_user, must fit the limit of the new user. */
    if (st == STATUS_OK && user != NULL && user->usage != NULL && user->usage != usage &&
        client_subscription_count(c) > 0 &&
        login_is_at_subscription_limit(&c->peer, client_subscription_count(c) - 1))
        return STATUS_USER_CHANGED;
    return st;
}

static enum status accept_client(struct peer *p, const struct user *user)
{
    enum status st = log_in_as(client_of(p), user);

    /* A client without a name gets that of the Kubernetes pod in its token. Other protocols are left alone, because the
     * name has a meaning there, such as the client ID of MQTT. */
    if (st == STATUS_OK && tokens_pod_of(user) != NULL && p->kind->name_of(p)[0] == '\0' &&
        !client_protocol_is_module(client_of(p)->port_kind))
        (void)client_set_label(client_of(p), CLIENT_NAME, bytes_of_str(tokens_pod_of(user)));
    connect_forget_secrets(&client_of(p)->connect);
    client_options_changed(p); /* the user may have its own max_payload */
    if (st == STATUS_OK)
        st = login_check_subscription_limit(p);
    /* For other protocols client_login() checks the memory, since their clients may never send credentials. */
    if (st == STATUS_OK && !client_is_logged_in(client_of(p)) &&
        !client_protocol_is_module(client_of(p)->port_kind) && !login_has_memory(p))
        st = STATUS_NODE_FULL;
    if (st == STATUS_OK)
        client_send_ok(client_of(p));
    if (st == STATUS_OK && client_of(p)->connect.heartbeats)
        client_send_info(client_of(p), true);
    return st;
}

static bool client_takes_over(struct peer *p, const struct user *user)
{
    const struct protocol *protocol = &client_protocols[client_of(p)->port_kind];

    return protocol->takes_over != NULL && protocol->takes_over(client_of(p), user);
}

static struct log_window refused_clients;

const struct login_rules client_login_rules = {.offset = offsetof(struct client, login),
                                               .imports_offset =
                                                   offsetof(struct client, stream_imports),
                                               .auth_of = auth_of_clients,
                                               .timeout_ns = timeout_of_clients,
                                               .connect_of = connect_of_client,
                                               .accept = accept_client,
                                               .takes_over = client_takes_over,
                                               .refusal_event = "client.unauthorized",
                                               .refusal_level = LOG_INFO,
                                               .refusal_window = &refused_clients};

/* False when out of memory. */
static bool set_text(char **text, struct bytes value)
{
    free(*text);
    *text = value.data == NULL ? NULL : bytes_dup(value);
    return value.data == NULL || *text != NULL;
}

static bool has_nul(struct bytes text)
{
    return text.len > 0 && memchr(text.data, 0, text.len) != NULL;
}

enum status client_auth_set_credentials(struct client *c, struct bytes user, struct bytes password,
                                        bool may_be_token)
{
    struct connect_options *connect = &c->connect;
    /* A JWT begins with "eyJ", which is the start of a JSON object in base64. */
    bool is_jwt = auth_is_external(c->peer.shard->options->auth) &&
                  bytes_start_with(password, bytes_of_str("eyJ"));
    size_t len = user.len + password.len;

    if ((len > c->peer.limits.control_line_max && len > c->peer.limits.connect_line_max) ||
        has_nul(user) || has_nul(password))
        return login_refuse(&c->peer);
    return set_text(&connect->user, user) && set_text(&connect->pass, password) &&
                   (!may_be_token ||
                    set_text(is_jwt ? &connect->jwt : &connect->auth_token, password))
               ? STATUS_OK
               : STATUS_OUT_OF_MEMORY;
}

enum status client_auth_take_request(struct client *c, const struct login_request *login)
{
    const struct bytes texts[] = {login->token, login->jwt, login->user, login->password};
    char **fields[] = {&c->connect.auth_token, &c->connect.jwt, &c->connect.user, &c->connect.pass};

    if (login->is_foreign) {
        if (c->login.is_admitted)
            login_leave_account(&c->peer, c->account);
        if (c->login.is_admitted && !c->login.is_turned_away)
            account_leave(c->account);
        login_demand_secret(&c->peer);
    }
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (texts[i].len > 0 && !set_text(fields[i], texts[i]))
            return STATUS_OUT_OF_MEMORY;
    }
    return STATUS_OK;
}

/* --- new clients, and reloads ---------------------------------------------------------------- */

bool client_auth_asks_for_credentials(struct client *c)
{
    const struct user *user;

    /* <sole> is the built-in user. It is the default here if only the system account has users. */
    return login_is_required(&c->peer) && (!login_find_default_user(&c->peer, &user) ||
                                           user == &c->peer.shard->options->auth->sole);
}

enum status client_auth_begin(struct client *c)
{
    struct peer *p = &c->peer;
    const struct user *user;

    if (!login_begin(p, client_protocols[c->port_kind].connection_type, false))
        return STATUS_OUT_OF_MEMORY;
    /* The client has the default user until it sends credentials. If that user's account is full, the client can still
     * log in to another one. */
    if (login_find_default_user(p, &user)) {
        enum status st = apply_user(c, user, false);

        if (st != STATUS_ACCOUNT_FULL || !login_is_required(p))
            return st;
    }
    login_expect_connect(p);
    return STATUS_OK;
}

void client_auth_options_changed(struct client *c)
{
    struct peer *p = &c->peer;
    const struct user *user;
    enum status st;

    client_set_checks(c);
    /* Such a client is above a limit of connections, and has only stayed to get the refusal in its own protocol. */
    if (c->login.is_turned_away)
        peer_close(p, login_turned_away_status(&c->login));
    if (peer_is_closing(p) || (!c->login.is_admitted && login_is_required(p)))
        return;
    st = login_find_again(p, &user);
    if (st == STATUS_OK)
        st = apply_user(c, user, true);
    user_unref(user);
    if (st != STATUS_OK)
        peer_close(p, st);
}
