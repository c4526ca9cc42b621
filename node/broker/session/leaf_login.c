#include "node/broker/session/leaf_login.h"

#include "lib/base/buffer.h"
#include "lib/base/log.h"
#include "node/auth/credentials.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

/* --- credentials ------------------------------------------------------------------------------ */

static const struct auth *auth_of(const struct leaf *leaf)
{
    return options_leaf_auth(leaf->peer.shard->options);
}

static enum connection_type type_of(const struct leaf *leaf)
{
    return leaf->by_websocket ? CONNECTION_LEAFNODE_WEBSOCKET : CONNECTION_LEAFNODE;
}

static enum status refuse(struct leaf *leaf, const char *reason)
{
    const struct connect_options *connect = &leaf->connect->common;
    const char *user = connect->user != NULL ? connect->user : connect->nkey;
    struct shard *shard = leaf->peer.shard;

    log_ratelimited(LOG_WARN, "leafnode.unauthorized",
                    "ip=%s port=%u user=\"%.100s\" reason=\"%s\"", leaf->peer.ip, leaf->peer.port,
                    user == NULL ? "" : user, reason);
    address_limits_note_failure(&shard->broker->address_limits, shard->options, leaf->peer.network,
                                shard->now_ns);
    return STATUS_NOT_AUTHORIZED;
}

static bool is_blocked(const struct leaf *leaf)
{
    struct shard *shard = leaf->peer.shard;

    return !address_limits_allow_login(&shard->broker->address_limits, shard->options,
                                       leaf->peer.network, shard->now_ns);
}

/* The system account is for the servers of one cluster. */
static enum status accept_user(struct leaf *leaf, const struct user *user)
{
    const struct auth *of_clients = leaf->peer.shard->options->auth;
    const char *system = of_clients == NULL ? NULL : of_clients->system_account;

    if (system != NULL && strcmp(user->account, system) == 0)
        return refuse(leaf, "leaf nodes cannot use the system account");
    leaf->user = user;
    return STATUS_OK;
}

static enum status start_password_check(struct leaf *leaf, const struct credentials_result *result)
{
    struct shard *shard = leaf->peer.shard;
    const struct verify_callbacks *callbacks = &shard->password_verifier;

    leaf->verification =
        callbacks->begin == NULL
            ? NULL
            : callbacks->begin(callbacks->arg, shard, leaf->peer.cid, result->hash, result->given);
    if (leaf->verification == NULL)
        return STATUS_VERIFIER_FULL;
    leaf->user = result->user; /* NULL for unknown users, which are checked against a decoy */
    peer_suspend(&leaf->peer);
    keepalive_expect(&leaf->peer, 0);
    return STATUS_OK;
}

enum status leaf_login_check(struct leaf *leaf)
{
    const struct connect_options *connect = &leaf->connect->common;
    struct credentials credentials = {.user = connect->user,
                                      .password = connect->pass,
                                      .token = connect->auth_token,
                                      .nkey = connect->nkey,
                                      .signature = connect->sig,
                                      .nonce = leaf->nonce,
                                      .type = type_of(leaf)};
    struct credentials_result result;

    leaf->auth = auth_of(leaf);
    if (leaf->auth == NULL || !auth_asks(leaf->auth))
        return STATUS_OK;
    if (is_blocked(leaf))
        return STATUS_TOO_MANY_CONNECTIONS;
    switch (credentials_check(leaf->auth, &credentials, &result)) {
    case CREDENTIALS_RIGHT:
        return accept_user(leaf, result.user);
    case CREDENTIALS_HASHED:
        return start_password_check(leaf, &result);
    case CREDENTIALS_WRONG:
        break;
    }
    return refuse(leaf, "wrong credentials");
}

enum status leaf_login_verified(struct leaf *leaf, enum status verdict)
{
    const struct user *claimed = leaf->user;

    leaf->verification = NULL;
    leaf->user = NULL;
    peer_resume(&leaf->peer);
    if (is_blocked(leaf))
        return STATUS_TOO_MANY_CONNECTIONS;
    if (verdict == STATUS_OK && claimed != NULL)
        return accept_user(leaf, claimed);
    return verdict == STATUS_VERIFIER_FULL ? verdict : refuse(leaf, "wrong credentials");
}

const char *leaf_login_account(const struct leaf *leaf)
{
    return leaf->user == NULL || leaf->user == &leaf->auth->sole
               ? leaf->peer.shard->options->leafnode_account
               : leaf->user->account;
}

/* --- permissions ------------------------------------------------------------------------------ */

/* Writes the subjects of a list. Those that name a queue group do not allow others to receive all messages. */
static void put_subjects(struct buffer *out, const struct permission_list *list, bool is_deny)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (is_deny || list->entries[i].queue.len == 0) {
            buffer_put(out, list->entries[i].subject);
            buffer_put_str(out, " ");
        }
    }
}

/* NULL if <text> is empty or has failed. */
static char *take_text(struct buffer *text, bool *has_failed)
{
    char *copy = text->len == 0 || text->has_failed ? NULL : bytes_dup(buffer_bytes(text));

    *has_failed |= text->has_failed || (text->len > 0 && copy == NULL);
    buffer_fini(text);
    return copy;
}

/* False when out of memory. */
static bool read_lists(struct leaf_permissions *out, const struct permission_list *allow,
                       const struct permission_list *deny, bool allows_nothing)
{
    bool has_failed = false;
    struct buffer allowed;
    struct buffer denied;

    buffer_init(&allowed, SIZE_MAX);
    buffer_init(&denied, SIZE_MAX);
    put_subjects(&allowed, allow, false);
    put_subjects(&denied, deny, true);
    if (allows_nothing || (allow->count > 0 && allowed.len == 0))
        buffer_put_str(&denied, "> ");
    *out = (struct leaf_permissions){.allowed = take_text(&allowed, &has_failed),
                                     .denied = take_text(&denied, &has_failed)};
    if (has_failed)
        leaf_permissions_fini(out);
    return !has_failed;
}

static bool read_permissions(const struct user *user, struct leaf_permissions *accepts,
                             struct leaf_permissions *sends)
{
    const struct permissions *p = user == NULL ? NULL : user->permissions;

    *accepts = *sends = (struct leaf_permissions){0};
    if (p == NULL)
        return true;
    if (!read_lists(accepts, &p->subscribe_allow, &p->subscribe_deny, false))
        return false;
    if (read_lists(sends, &p->publish_allow, &p->publish_deny, p->answers_only))
        return true;
    leaf_permissions_fini(accepts);
    return false;
}

/* Without users, the default permissions apply, as for clients. */
static const struct user *user_or_default(const struct user *user, const struct auth *auth)
{
    return user == NULL && auth != NULL ? &auth->sole : user;
}

bool leaf_login_set_permissions(struct leaf *leaf)
{
    struct leaf_permissions accepts;
    struct leaf_permissions sends;

    if (!read_permissions(user_or_default(leaf->user, leaf->auth), &accepts, &sends))
        return false;
    if (!leaf_permissions_deny(&accepts, leaf->connect->permissions.denied)) {
        leaf_permissions_fini(&accepts);
        leaf_permissions_fini(&sends);
        return false;
    }
    leaf_set_accepted(leaf, &accepts);
    leaf->sends = sends;
    return true;
}

/* --- reload and end --------------------------------------------------------------------------- */

static bool is_equal_text(const char *a, const char *b)
{
    return a == b || (a != NULL && b != NULL && strcmp(a, b) == 0);
}

static bool has_same_permissions(const struct user *a, const struct user *b)
{
    struct leaf_permissions accepts[2];
    struct leaf_permissions sends[2];
    bool is_same = false;

    if (!read_permissions(a, &accepts[0], &sends[0]))
        return false;
    if (read_permissions(b, &accepts[1], &sends[1])) {
        is_same = is_equal_text(accepts[0].allowed, accepts[1].allowed) &&
                  is_equal_text(accepts[0].denied, accepts[1].denied) &&
                  is_equal_text(sends[0].allowed, sends[1].allowed) &&
                  is_equal_text(sends[0].denied, sends[1].denied);
        leaf_permissions_fini(&accepts[1]);
        leaf_permissions_fini(&sends[1]);
    }
    leaf_permissions_fini(&accepts[0]);
    leaf_permissions_fini(&sends[0]);
    return is_same;
}

enum status leaf_login_options_changed(struct leaf *leaf)
{
    const struct auth *auth = auth_of(leaf);
    const struct auth *before = leaf->auth;
    const struct user *user = leaf->user;
    bool asks = auth != NULL && auth_asks(auth);

    leaf->auth = auth;
    leaf->user = NULL;
    if (leaf->connect != NULL) /* it has not finished its login */
        return STATUS_ACCOUNT_CHANGED;
    if (leaf->account == NULL)
        return STATUS_OK;
    if (user == NULL && !asks) {
        return has_same_permissions(user_or_default(NULL, before), user_or_default(NULL, auth))
                   ? STATUS_OK
                   : STATUS_ACCOUNT_CHANGED;
    }
    if (user == NULL || !asks)
        return STATUS_NOT_AUTHORIZED; /* or its account may be another one: it connects again */
    leaf->user = auth_find_again(auth, user);
    if (leaf->user == NULL || !user_allows_connection(leaf->user, type_of(leaf)))
        return STATUS_NOT_AUTHORIZED;
    return strcmp(leaf_login_account(leaf), leaf->account->name) == 0 &&
                   has_same_permissions(user, leaf->user)
               ? STATUS_OK
               : STATUS_ACCOUNT_CHANGED;
}

void leaf_login_end(struct leaf *leaf)
{
    if (leaf->verification != NULL)
        leaf->peer.shard->password_verifier.abandon(leaf->verification);
    leaf->verification = NULL;
    if (leaf->connect != NULL)
        leaf_connect_fini(leaf->connect);
    free(leaf->connect);
    leaf->connect = NULL;
}
