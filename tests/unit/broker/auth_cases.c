#include "tests/unit/broker/auth_cases.h"

#include "lib/base/conf.h"
#include "node/broker/session/turn.h"
#include "node/config/read/auth_build.h"
#include "node/features/operator/operator_state.h"
#include "node/features/work_queues/rules.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define CONNECT_SIZE 256

/* The current configuration and the one before. Plans may use the old one until their shard has
 * the new one. */
static struct {
    struct conf *conf;
    struct auth *auth;
    struct auth *leaf_auth;
} current, former;

static void complain(void *arg, struct conf_place place, const char *text)
{
    (void)arg;
    fprintf(stderr, "%u:%u: %s\n", place.line, place.column, text);
}

static void (*closed_as_well)(void); /* the fixture's previous closed() function */

static void forget_former(void)
{
    auth_free(former.auth);
    auth_free(former.leaf_auth);
    conf_free(former.conf);
    former.auth = NULL;
    former.leaf_auth = NULL;
    former.conf = NULL;
}

static void forget_all(void)
{
    former = current;
    current.auth = NULL;
    current.leaf_auth = NULL;
    current.conf = NULL;
    forget_former();
    if (closed_as_well != NULL)
        closed_as_well();
}

/* NULL: they log in as clients do. */
static struct auth *read_leaf_users(const struct conf_value *users,
                                    const struct auth_listener *listener)
{
    struct auth *auth =
        users == NULL ? NULL
                      : auth_build_leafnodes(
                            &(struct auth_leaf_sources){.users = users, .account = "$G"}, listener);

    assert(users == NULL || auth != NULL);
    return auth;
}

void configure(const char *text)
{
    struct auth_listener listener = {.complain = complain};
    struct conf_error error;
    const struct conf_value *no_auth_user, *system;
    bool is_whole;

    former = current;
    current.conf = conf_read_text(bytes_of_str(text), NULL, &error);
    if (current.conf == NULL)
        fprintf(stderr, "%s\n", error.message);
    assert(current.conf != NULL);
    no_auth_user = conf_find(conf_root(current.conf), "no_auth_user");
    system = conf_find(conf_root(current.conf), "system_account");
    current.auth = auth_build(
        &(struct auth_sources){
            .authorization = conf_find(conf_root(current.conf), "authorization"),
            .accounts = conf_find(conf_root(current.conf), "accounts"),
            .default_js_domain = conf_find(conf_root(current.conf), "default_js_domain"),
            .mappings = conf_find(conf_root(current.conf), "mappings"),
            .unrouted = conf_find(conf_root(current.conf), "unrouted"),
            .last_value = conf_find(conf_root(current.conf), "last_value"),
            .of_modules = {{"work_queues", work_queue_read,
                            conf_find(conf_root(current.conf), "work_queues")}},
            .queue_groups = conf_find(conf_root(current.conf), "queue_groups"),
            .tenants = conf_find(conf_root(current.conf), "tenants"),
            .slow_subscribers = conf_find(conf_root(current.conf), "slow_subscribers"),
            .authority = operator_module.authority,
            .authority_options =
                &(struct operator_options){
                    .trusted_keys = conf_find(conf_root(current.conf), "trusted_keys"),
                    .resolver = conf_find(conf_root(current.conf), "resolver"),
                    .resolver_preload = conf_find(conf_root(current.conf), "resolver_preload")},
            .system_account = system == NULL ? NULL : system->text,
            .maps_certificates = conf_find(conf_root(current.conf), "verify_and_map") != NULL,
            .is_in_cluster = fixture.broker.cluster != NULL,
            .no_auth_user = no_auth_user == NULL ? NULL : no_auth_user->text,
            .of_nodes = conf_find(conf_root(current.conf), "of_nodes")},
        &listener);
    assert(current.auth != NULL);
    current.leaf_auth =
        read_leaf_users(conf_find(conf_root(current.conf), "leaf_users"), &listener);
    fixture.options.auth = current.auth;
    fixture.options.leaf_auth = current.leaf_auth;
    fixture.options.accounts = conf_find(conf_root(current.conf), "accounts");
    fixture.options.cluster_permissions = conf_find(conf_root(current.conf), "of_nodes");
    if (fixture.closed != forget_all)
        closed_as_well = fixture.closed;
    fixture.closed = forget_all;
    is_whole = accounts_configure(&fixture.broker.accounts, current.auth);
    assert(is_whole);
    for (unsigned i = 0; i < fixture.shard_count; i++)
        turn_set_options(fixture.shards[i], &fixture.options);
    loaded_accounts_reload(fixture.shards[SHARD_HOME]);
    fixture_carry();
    forget_former();
}

struct client *join_as(unsigned shard, const char *user)
{
    char connect[CONNECT_SIZE];
    struct client *c;

    snprintf(connect, sizeof connect,
             "{\"verbose\":false,\"headers\":true,\"no_responders\":true,\"protocol\":1,"
             "\"user\":\"%s\",\"pass\":\"x\"}",
             user);
    c = join_saying(shard, connect);
    if (c != NULL)
        heard(c);
    return c;
}
