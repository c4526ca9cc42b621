/* The options of operator mode, and the tables through which the broker calls the module. */
#define OPTIONS_STRUCT struct operator_options

#include "lib/base/metrics.h"
#include "lib/base/random.h"
#include "lib/settings/settings.h"
#include "lib/settings/shared_options.h"
#include "node/features/operator/account_links.h"
#include "node/features/operator/callout.h"
#include "node/features/operator/claims/xkey.h"
#include "node/features/operator/operator_login.h"
#include "node/features/operator/resolver/resolver.h"

static const struct option options[] = {
    {"operator", "operators root roots root_operator root_operators", NULL, NULL, 0, OPTION_TREE,
     FIELD(operators), .default_label = "none", .is_reloadable = true,
     .help =
         "Trusted operator: its JWT, a file that contains it, or a list of these. Users must then "
         "authenticate with JWTs, and last_value, work_queues, queue_groups and tenants apply in "
         "each account. A reload refuses other keys. See [the guide](../guides/operator-mode.md)"},
    {"trusted_keys", "trusted", NULL, NULL, 0, OPTION_TREE, FIELD(trusted_keys),
     .default_label = "none", .is_reloadable = true,
     .help =
         "Public keys that sign the accounts, in place of operator. A reload refuses other keys"},
    {"resolver", "account_resolver accounts_resolver", NULL, NULL, 0, OPTION_TREE, FIELD(resolver),
     .default_label = "the operator's account server", .is_reloadable = true,
     .help = "Source of account JWTs: MEMORY, URL(https://...), or a block. With type: full it has "
             "dir, limit, timeout, interval, allow_delete and hard_delete; with type: cache it has "
             "dir, limit, timeout and ttl. A reload refuses changes"},
    {"resolver_preload", NULL, NULL, NULL, 0, OPTION_TREE, FIELD(resolver_preload),
     .default_label = "none", .is_reloadable = true,
     .help = "Account JWTs to preload, by public key. Not available with a URL resolver"},
    {"resolver_pinned_accounts", NULL, NULL, NULL, 0, OPTION_TREE, FIELD(resolver_pinned_accounts),
     .default_label = "all accounts", .is_reloadable = true,
     .help = "Accept only users of the accounts with these public keys, and of the system account"},
    {"default_sentinel", NULL, NULL, NULL, 0, OPTION_TREE, FIELD(default_sentinel),
     .is_secret = true, .default_label = "none", .is_reloadable = true,
     .help =
         "In operator mode, the user JWT for clients that send none. It must be a bearer token"},
    {"resolver_tls.ca_file", NULL, NULL, NULL, 0, OPTION_TEXT, FIELD(resolver_tls.ca_file),
     .default_label = "the system's CAs",
     .help = "CA certificates used to verify the server of a resolver with an https URL (PEM)"},
    {"resolver_tls.cert_file", NULL, NULL, NULL, 0, OPTION_TEXT, FIELD(resolver_tls.cert_file),
     .default_label = "none", .help = "Client certificate for the resolver's server (PEM)"},
    {"resolver_tls.key_file", NULL, NULL, NULL, 0, OPTION_TEXT, FIELD(resolver_tls.key_file),
     .default_label = "none", .help = "Private key of the client certificate (PEM)"},
    {"resolver_tls.insecure", NULL, NULL, NULL, 0, OPTION_BOOL, FIELD(resolver_tls.insecure),
     .help = "Do not verify the certificate of the resolver's server"},
    {"resolver_tls.timeout", NULL, NULL, NULL, 0, OPTION_DURATION, FIELD(resolver_tls.timeout_ns),
     .default_number = 2 * SECONDS, .min = MILLISECONDS, .max = DURATION_MAX,
     .zero_is_default = true, .seconds = SECONDS_ACCEPTED,
     .help = "TLS handshake timeout for the resolver's server"},
    {0}};

static const struct unsupported_option unsupported[] = {
    {"resolver_tls.verify", .ignored = "the node verifies the server, unless insecure is set"},
    {0}};

/* Refuses a reload that changes the operator or the resolver, and checks the options for leaf nodes. */
static void check_operator(struct reading *r, struct options *o)
{
    const struct auth *running = reading_running(r)->auth;
    const char *changed = running == NULL ? NULL : operator_find_change(running, o->auth);

    if (changed != NULL) {
        reading_report(r, true, reading_place(r, changed, NULL),
                       "%s: a reload cannot change this in operator mode; restart the node",
                       changed);
    }
    if (trust_of(o->auth) == NULL)
        return;
    if (o->leaf_auth != NULL || strcmp(o->leafnode_account, AUTH_GLOBAL_ACCOUNT) != 0) {
        reading_report(
            r, o->leaf_auth != NULL,
            reading_place(r, "leafnodes.authorization.user",
                          o->leafnode_users != NULL ? "leafnodes.authorization.users"
                                                    : "leafnodes.authorization.account"),
            "leafnodes.authorization: with an operator, a leaf node authenticates with a "
            "credentials file, which also names its account; remove users and account");
    }
    for (size_t i = 0; i < o->leaf_remote_count; i++) {
        if (!nkey_is_valid(NKEY_ACCOUNT, o->leaf_remotes[i].account))
            reading_report(r, true, o->leaf_remotes[i].source->place,
                           "leafnodes.remotes: with an operator, set account to a public key");
    }
}

/* Creates the keys with which this process signs and encrypts callout requests. The public signing key becomes the
 * server id, which a service names as the audience of its answer. */
static bool make_keys(void *of_module, char id[NKEY_TEXT_LEN + 1])
{
    struct operator_state *state = of_module;
    uint8_t seed[NKEY_BYTES];

    if (!random_secure(seed, sizeof seed) ||
        !random_secure(state->xkey_secret, sizeof state->xkey_secret))
        return false;
    nkey_pair_init(&state->key, NKEY_SERVER, seed);
    xkey_public(state->xkey_secret, state->xkey);
    memcpy(id, state->key.public_key, sizeof state->key.public_key);
    return true;
}

static void stop_operator(struct shard *home)
{
    callout_stop(operator_state_of(home));
    loaded_accounts_stop(loaded_accounts_of(home));
}

static void fini_operator(void *state)
{
    callout_fini(state);
    loaded_accounts_fini(&((struct operator_state *)state)->loaded);
}

static const char *find_unreadiness(const struct shard *home)
{
    return resolver_is_ready(loaded_accounts_of(home)->resolver)
               ? NULL
               : "the resolver is copying the accounts of another server";
}

static const char *find_problem(const struct shard *home)
{
    const char *problem = resolver_find_problem(loaded_accounts_of(home)->resolver);

    if (loaded_accounts_of(home)->is_full)
        return "The node has no room for more accounts. A restart frees the unused ones.";
    if (problem != NULL || loaded_accounts_of(home)->flawed_count == 0)
        return problem;
    return "Part of an account JWT is unusable. Search the node's log for \"resolver.unusable\".";
}

static void put_metrics(const struct shard *home, struct buffer *out)
{
    metrics_put_single(out, "natter_accounts_incomplete", "gauge",
                       "Loaded accounts whose JWT is partly unusable.",
                       (uint64_t)loaded_accounts_of(home)->flawed_count);
}

static const struct authority authority = {.make_id = make_keys,
                                           .read = operator_read,
                                           .free = operator_free,
                                           .decides = callout_decides,
                                           .begin = operator_login_begin,
                                           .renew = operator_login_renew,
                                           .load = loaded_accounts_load,
                                           .is_loading = loaded_accounts_is_loading,
                                           .reloaded = loaded_accounts_reload,
                                           .put_node = operator_put_node,
                                           .put_account = operator_put_account};

const struct module operator_module = {.section = "Operator mode",
                                       .options = options,
                                       .options_bytes = sizeof(struct operator_options),
                                       .unsupported = unsupported,
                                       .derive = check_operator,
                                       .state_bytes = sizeof(struct operator_state),
                                       .open = loaded_accounts_open,
                                       .stop = stop_operator,
                                       .fini = fini_operator,
                                       .authority = &authority,
                                       .unready = find_unreadiness,
                                       .is_needed_for_logins = true, /* it may lack revocations */
                                       .problem = find_problem,
                                       .put_metrics = put_metrics};
