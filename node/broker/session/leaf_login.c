#include "node/broker/session/leaf_login.h"

#include "node/auth/auth.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

/* --- the account and its limits --------------------------------------------------------------- */

/* Returns the name of the user's account. <sole> is the user that all connections share if the configuration has no
 * list of users. Its account comes from the options of the leaf node port. */
static const char *account_of_user(const struct leaf *leaf, const struct user *user)
{
    const struct options *options = leaf->peer.shard->options;

    return user == NULL || user == &options_leaf_auth(options)->sole ? options->leafnode_account
                                                                     : user->account;
}

const char *leaf_login_account(const struct leaf *leaf)
{
    return account_of_user(leaf, leaf->login.user);
}

enum status leaf_login_enter(struct leaf *leaf)
{
    enum status st;

    leaf->is_counted = true;
    atomic_fetch_add(&leaf->peer.shard->broker->leaf_logins, 1);
    atomic_fetch_add(&leaf->account->leaf_logins, 1);
    st = login_enter_node(&leaf->peer);
    if (st != STATUS_OK)
        return st;
    if (!login_has_memory(&leaf->peer))
        return STATUS_NODE_FULL;
    return account_has_too_many_leafs(leaf->account) ? STATUS_ACCOUNT_FULL
                                                     : login_check_subscription_limit(&leaf->peer);
}

bool leaf_login_lacks_account(const struct leaf *leaf)
{
    struct broker *broker = leaf->peer.shard->broker;
    const struct account *account = leaf->account;

    if (!auth_is_external(leaf->peer.shard->options->auth))
        return false;
    if (account == NULL)
        account = accounts_find(&broker->accounts, bytes_of_str(leaf->remote->account));
    return account == NULL || account_label(account) == NULL;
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

static const struct permissions *permissions_of(const struct user *user)
{
    return user == NULL ? NULL : user->permissions;
}

bool leaf_login_set_permissions(struct leaf *leaf)
{
    const struct permissions *permissions = permissions_of(leaf->login.user);
    struct leaf_rules rules = {0};
    bool is_done = leaf_rules_add_user(&rules, permissions) &&
                   leaf_rules_add(&rules, LEAF_OUTWARD, &leaf->connect->permissions);

    leaf->view.is_restricted = !permissions_have_same_lists(permissions, NULL);
    if (is_done)
        leaf_set_rules(leaf, &rules);
    leaf_rules_fini(&rules);
    return is_done;
}

/* --- reload and end --------------------------------------------------------------------------- */

/* Whether the connection can continue as <user> after a reload: account and permissions must be unchanged. */
static bool may_stay_as(const struct leaf *leaf, const struct user *user)
{
    return strcmp(account_of_user(leaf, user), leaf->account->name) == 0 &&
           permissions_have_same_lists(permissions_of(leaf->login.user), permissions_of(user));
}

enum status leaf_login_options_changed(struct leaf *leaf)
{
    struct peer *p = &leaf->peer;
    const struct user *user;
    enum status st = STATUS_OK;

    if (leaf->login.is_admitted && !peer_is_closing(p)) {
        st = login_find_again(p, &user);
        if (st == STATUS_OK && leaf->account != NULL && !may_stay_as(leaf, user))
            st = STATUS_ACCOUNT_CHANGED;
        if (st == STATUS_OK)
            login_set_user(p, user);
        user_unref(user);
    }
    if (st == STATUS_OK && leaf->account != NULL) {
        if (leaf_login_lacks_account(leaf))
            st = STATUS_ACCOUNT_EXPIRED;
        else if (leaf->is_counted && account_label(leaf->account) != NULL &&
                 account_has_too_many_leafs(leaf->account))
            st = STATUS_ACCOUNT_FULL; /* closing it lowers the count, so the others may stay */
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
