#include "node/broker/session/leaf_login.h"

#include "lib/base/buffer.h"
#include "node/auth/permissions.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

/* --- the account and its limits --------------------------------------------------------------- */

static const char *account_of_user(const struct leaf *leaf, const struct user *user)
{
    bool is_listed = user != NULL && user->kind == AUTH_USERS &&
                     (user->name[0] != '\0' || user->nkey[0] != '\0');

    return is_listed ? user->account : leaf->peer.shard->options->leafnode_account;
}

const char *leaf_login_account(const struct leaf *leaf)
{
    return account_of_user(leaf, leaf->login.user);
}

enum status leaf_login_enter(struct leaf *leaf)
{
    leaf->is_counted = true;
    atomic_fetch_add(&leaf->peer.shard->broker->leaf_logins, 1);
    atomic_fetch_add(&leaf->account->leaf_logins, 1);
    if (!login_enter_node(&leaf->peer))
        return STATUS_TOO_MANY_CONNECTIONS;
    return account_has_too_many_leafs(leaf->account) ? STATUS_ACCOUNT_FULL : STATUS_OK;
}

void leaf_login_leave(struct leaf *leaf)
{
    if (!leaf->is_counted)
        return;
    leaf->is_counted = false;
    atomic_fetch_sub(&leaf->peer.shard->broker->leaf_logins, 1);
    atomic_fetch_sub(&leaf->link.account->leaf_logins, 1);
    login_leave_node(&leaf->peer);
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

bool leaf_login_set_permissions(struct leaf *leaf)
{
    struct leaf_permissions accepts;
    struct leaf_permissions sends;

    if (!read_permissions(leaf->login.user, &accepts, &sends))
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

static bool may_stay_as(const struct leaf *leaf, const struct user *user)
{
    return strcmp(account_of_user(leaf, user), leaf->account->name) == 0 &&
           has_same_permissions(leaf->login.user, user);
}

enum status leaf_login_options_changed(struct leaf *leaf)
{
    struct peer *p = &leaf->peer;
    const struct user *user;
    enum status st = STATUS_OK;

    if (leaf->login.is_admitted && !p->is_closing) {
        st = login_find_again(p, &user);
        if (st == STATUS_OK && leaf->account != NULL && !may_stay_as(leaf, user))
            st = STATUS_ACCOUNT_CHANGED;
        if (st == STATUS_OK)
            login_set_user(p, user);
    }
    login_rate_limit_reset(p);
    return st;
}

void leaf_login_forget_connect(struct leaf *leaf)
{
    if (leaf->connect != NULL)
        leaf_connect_fini(leaf->connect);
    free(leaf->connect);
    leaf->connect = NULL;
}
