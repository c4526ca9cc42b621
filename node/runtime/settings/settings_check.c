/* settings_check: the rules that concern several options. settings_table.h declares these functions.
 *
 * lib/settings checks each value against its row, and then calls them in this order:
 *
 *     settings_imply()          sets options that follow from others: verify_and_map implies verify
 *     settings_check()          reports conflicts, such as a max_payload above max_pending
 *     settings_derive()         builds users, accounts and remotes, and checks the rules that need them
 *     settings_check_merged()   only in a reload; settings_derive() then runs again, for the merged options
 *     settings_release()        frees what settings_derive() has built */
#include "node/runtime/settings/settings_table.h"

#include "lib/base/bytes.h"
#include "lib/base/clock.h"
#include "lib/base/secret.h"
#include "lib/login/known_passwords.h"
#include "lib/login/password.h"
#include "lib/nats/leaf_connect.h"
#include "lib/nats/server_info.h"
#include "lib/settings/checks.h"
#include "lib/settings/settings.h"
#include "lib/settings/settings_show.h"
#include "node/broker/api/module.h"
#include "node/broker/client/client_protocol.h"
#include "node/config/options.h"
#include "node/config/read/auth_build.h"
#include "node/runtime/settings/leaf_remotes.h"
#include "node/runtime/settings/port_access.h"
#include "node/runtime/settings/unreachable_rules.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define PAYLOAD_ADVISED_MAX (INT64_C(8) << 20)
#define MEMORY_MIN (INT64_C(8) << 20) /* a node needs this much for itself and a few clients */

/* True if <password> fits the bcrypt <hash>. bcrypt is slow on purpose, and a reload runs on the home shard, whose
 * clients wait meanwhile. So this remembers the last pair that fitted, and a reload that does not change it is
 * quick. */
static bool fits_cluster_hash(const char *hash, const char *password)
{
    static struct known_passwords last;
    struct password_digest digest;

    if (!last.has_key)
        known_passwords_init(&last);
    known_passwords_digest(&last, hash, password, &digest);
    if (known_passwords_has(&last, &digest))
        return true;
    if (!password_fits_hash(hash, password))
        return false;
    known_passwords_clear(&last);
    known_passwords_add(&last, &digest);
    return true;
}

/* A node needs the cluster's password in plain text, to log in at the nodes that it learns of. Configurations of
 * nats-server often have a bcrypt hash in cluster.authorization, and the password in a URL of cluster.routes. If
 * that password fits the hash, it replaces the hash. */
static void replace_hash_by_password(struct options *options)
{
    const struct seed_list *routes = &options->seeds;
    const char *candidate = NULL;
    char *plain;

    for (int64_t i = 0; i < routes->count && candidate == NULL; i++) {
        if (routes->items[i].user != NULL &&
            strcmp(routes->items[i].user, options->cluster_user) == 0)
            candidate = routes->items[i].password;
    }
    if (candidate == NULL || !fits_cluster_hash(options->cluster_password, candidate))
        return;
    plain = bytes_dup(bytes_of_str(candidate));
    if (plain == NULL)
        return;
    secret_free(options->cluster_password);
    options->cluster_password = plain;
}

void settings_imply(struct options *options)
{
    for (char *c = options->server_tags; c != NULL && *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    if (password_is_hash(options->cluster_password))
        replace_hash_by_password(options);
    options->process.trace |= options->trace_verbose;
    options->cluster_tls.verify |= tls_is_configured(&options->cluster_tls);
    options->tls.verify |= options->tls_names_users;
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        struct port_settings *own = client_protocol_settings(kind, options);

        own->tls.verify |= own->tls_names_users;
    }
}

static void check_link_limit(struct reading *r, const struct options *o, const char *name,
                             int64_t max_pending)
{
    char a[32];
    char b[32];

    show_size(o->max_payload, a, sizeof a);
    show_size(max_pending, b, sizeof b);
    if (max_pending != 0 && o->max_payload > max_pending)
        reading_report(r, true, reading_place(r, name, "max_payload"),
                       "max_payload (%s) must not be larger than %s (%s)", a, name, b);
}

static void check_sizes(struct reading *r, const struct options *o)
{
    char a[32];
    char b[32];

    show_size(o->max_payload, a, sizeof a);
    show_size(o->max_pending, b, sizeof b);
    if (o->max_payload > o->max_pending) {
        reading_report(r, true, reading_place(r, "max_payload", "max_pending"),
                       "max_payload (%s) must not be larger than max_pending (%s)", a, b);
    } else if (o->max_payload > PAYLOAD_ADVISED_MAX) {
        reading_report(r, false, reading_place(r, "max_payload", NULL),
                       "max_payload (%s) is larger than the recommended maximum of 8mb", a);
    }
    check_link_limit(r, o, "cluster.max_pending", o->cluster_max_pending);
    check_link_limit(r, o, "leafnodes.max_pending", o->leafnode_max_pending);
    show_size(o->max_memory_bytes, a, sizeof a);
    show_size(MEMORY_MIN, b, sizeof b);
    if (o->max_memory_bytes != 0 && o->max_memory_bytes < MEMORY_MIN)
        reading_report(r, true, reading_place(r, "max_memory", NULL),
                       "max_memory: expected 0 or a size of at least %s, but got %s", b, a);
}

static void check_times(struct reading *r, const struct options *o)
{
    char a[64];
    char b[64];

    show_duration(o->lame_duck_grace_period_ns, a, sizeof a);
    show_duration(o->lame_duck_duration_ns, b, sizeof b);
    if (o->lame_duck_grace_period_ns >= o->lame_duck_duration_ns) {
        reading_report(r, true, reading_place(r, "lame_duck_grace_period", "lame_duck_duration"),
                       "lame_duck_grace_period (%s) must be shorter than lame_duck_duration (%s)",
                       a, b);
    }
}

/* As in nats-server, --routes needs a cluster port. Routes in the file do not. A place with line 0 is a flag. */
static void check_routes_flag(struct reading *r, const struct options *o)
{
    struct conf_place place = reading_place(r, "cluster.routes", NULL);

    if (o->seeds.count > 0 && o->cluster_port == 0 && place.file != NULL && place.line == 0)
        reading_report(r, true, place,
                       "this needs a port for other nodes; add --cluster nats://0.0.0.0:6222");
}

static void check_monitoring(struct reading *r, const struct options *o)
{
    struct conf_place place = reading_place(r, "https_port", NULL);

    if (o->http_port != 0 && o->https_port != 0) {
        reading_report(r, true, place, "http_port and https_port cannot both be set; choose one");
    }
    if (o->https_port != 0 && !tls_is_configured(&o->tls))
        reading_report(r, true, place, "https_port: no certificate; set tls.cert_file");
}

/* Returns where an option was set whose name begins with <block>, a dot and <start>. */
static struct conf_place place_in_block(struct reading *r, const char *block, const char *start)
{
    const struct settings_program *program = reading_program(r);
    struct conf_place place = READING_NOWHERE;
    char prefix[64];

    snprintf(prefix, sizeof prefix, "%s.%s", block, start);
    for (size_t i = 0; i < program->option_count && place.file == NULL; i++) {
        if (strncmp(program->options[i].name, prefix, strlen(prefix)) == 0)
            place = reading_place(r, program->options[i].name, NULL);
    }
    return place;
}

/* Checks the block of a module's port, such as mqtt { ... }. */
static void check_own_port(struct reading *r, const struct options *o, enum port_kind kind)
{
    const char *block = client_protocols[kind].name;
    const struct port_settings *own = client_protocol_settings(kind, o);
    const struct tls_settings *tls = &own->tls;
    struct conf_place port = place_in_block(r, block, "port");
    struct conf_place other = place_in_block(r, block, "");
    char name[32];

    snprintf(name, sizeof name, "%s.tls", block);
    if (tls->cert_file != NULL)
        check_tls(r, o, name, tls, false);
    if (own->port == 0 && port.file == NULL && other.file != NULL)
        reading_report(r, false, other, "%s: the block has no port, so it has no effect", block);
    if (own->no_tls && tls_is_configured(tls)) {
        reading_report(r, true, place_in_block(r, block, "no_tls"),
                       "%s: no_tls contradicts the tls block; remove one of them", block);
    }
}

static struct non_tls_options non_tls_options_of(const struct options *options)
{
    return (struct non_tls_options){.is_allowed = options->cluster_allow_non_tls,
                                    .has_tls = tls_is_configured(&options->cluster_tls),
                                    .has_password = options->cluster_password[0] != '\0'};
}

void settings_check(struct reading *r, const struct options *o)
{
    if (o->cluster_permissions != NULL && o->cluster_auth_permissions != NULL) {
        reading_report(r, true, reading_place(r, "cluster.authorization.permissions", NULL),
                       "cluster.permissions and cluster.authorization.permissions cannot both be "
                       "set; combine them in cluster.permissions");
    }
    if (o->no_system_account && o->system_account[0] != '\0') {
        reading_report(r, true, reading_place(r, "no_system_account", "system_account"),
                       "no_system_account and system_account cannot both be set; choose one");
    }
    check_monitoring(r, o);
    check_tls(r, o, "websocket.tls", &o->websocket_tls, false);
    if (o->websocket_no_tls && tls_is_configured(&o->websocket_tls)) {
        reading_report(r, true, reading_place(r, "websocket.no_tls", NULL),
                       "websocket: no_tls contradicts the tls block; remove one of them");
    }
    if (o->websocket_port != 0 && !o->websocket_no_tls &&
        !tls_is_configured(client_protocol_options(PORT_WEBSOCKET, o).tls)) {
        reading_report(
            r, true, reading_place(r, "websocket.no_tls", "websocket.port"),
            "websocket: no certificate; set tls.cert_file, or no_tls: true in this block");
    }
    check_tls(r, o, "tls", &o->tls, false);
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        if (client_protocol_transport(kind) == TRANSPORT_TCP)
            check_own_port(r, o, kind);
    }
    check_tls(r, o, "cluster.tls", &o->cluster_tls, true);
    check_tls(r, o, "leafnodes.tls", &o->leafnode_tls, false);
    check_sizes(r, o);
    check_times(r, o);
    check_name(r, "server_name", o->server_name, SERVER_INFO_NAME_MAX);
    check_name(r, "cluster.name", o->cluster_name, SERVER_INFO_NAME_MAX);
    check_name(r, "zone", o->zone, SERVER_INFO_ZONE_MAX);
    check_authorization(r, "cluster", o->cluster_user, o->cluster_password);
    check_non_tls(r, non_tls_options_of(o), non_tls_options_of(reading_running(r)));
    check_routes_flag(r, o);
    MODULES_CALL(check, r, o);
}

/* A file can be valid in itself, and still conflict with options that need a restart. For example, if it raises both
 * max_payload and max_pending, a reload changes only max_payload. */
void settings_check_merged(struct reading *r, const struct options *merged)
{
    if (merged->max_payload > merged->max_pending) {
        reading_report(
            r, true, READING_NOWHERE,
            "max_payload cannot be larger than the running max_pending; restart the node to "
            "change that");
    }
}

/* --- users, accounts and permissions --- */

static void check_leafnodes(struct reading *r, const struct options *o)
{
    if (o->leafnode_tls.insecure) {
        reading_report(r, false, reading_place(r, "leafnodes.tls.insecure", NULL),
                       "leafnodes.tls.insecure has an effect only in remotes; set verify to choose "
                       "whether leaf nodes need a certificate");
    }
    if (o->leafnode_port != 0 && !leaf_remotes_have_account(o, o->leafnode_account)) {
        reading_report(r, true, reading_place(r, "leafnodes.authorization.account", NULL),
                       "leafnodes.authorization.account: expected the name of an account in "
                       "accounts");
    }
    if (o->leafnode_port != 0 && o->leaf_auth == NULL && !auth_is_external(o->auth) &&
        auth_is_system_account(o->auth, o->leafnode_account)) {
        reading_report(r, true, reading_place(r, "leafnodes.authorization.account", NULL),
                       "leafnodes.authorization.account: the system account needs authentication; "
                       "add a user and a password");
    }
    if (o->leafnode_min_version[0] != '\0' && leaf_version_number(o->leafnode_min_version) == 0) {
        reading_report(r, true, reading_place(r, "leafnodes.min_version", NULL),
                       "leafnodes.min_version: expected three numbers, such as \"2.10.0\"");
    }
    if (o->leaf_remote_count > 0 && options_have_cluster(o) && o->cluster_name[0] == '\0') {
        reading_report(r, true, reading_place(r, "leafnodes.remotes", NULL),
                       "leafnodes.remotes: hubs recognize the nodes of a cluster by its name; set "
                       "cluster.name");
    }
}

/* A node that knows no other node is ready at once. After a restart it would serve an empty store, until one of the
 * others dials it. Retained messages and revocations need no such rule: a subscriber gets retained messages that arrive
 * late, and a node that lacks revocations refuses all older tokens. */
static void check_store_sources(struct reading *r, const struct options *o)
{
    if (o->cluster_port == 0 || o->seeds.count > 0 || o->lookupds.count > 0 ||
        reading_is_health_check(r))
        return;
    for (size_t i = 0; i < o->auth->account_count; i++) {
        if (o->auth->accounts[i].last_value.rule_count > 0) {
            reading_report(r, true, reading_place(r, "cluster.port", "cluster.listen"),
                           "cluster: after a restart, this node could not fetch the messages of "
                           "last_value; list the other nodes in cluster.routes, or set lookupd");
            return;
        }
    }
}

static void report_auth_error(void *arg, struct conf_place place, const char *text)
{
    reading_report(arg, true, place, "%s", text);
}

static void report_auth_warning(void *arg, struct conf_place place, const char *text)
{
    reading_report(arg, false, place, "%s", text);
}

static void ask_for_spelling(const struct options *options, struct bytes rule, struct buffer *out)
{
    for (unsigned kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        if (client_protocols[kind].respell != nullptr)
            client_protocols[kind].respell(options, rule, out);
    }
}

_Static_assert(PORT_KINDS <= AUTH_PORTS_MAX, "each port may have a no_auth_user");

static void add_port_users(struct reading *r, const struct options *o, struct auth_sources *sources)
{
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        const struct protocol *protocol = &client_protocols[kind];
        const struct port_settings *own = client_protocol_settings(kind, o);

        sources->port_users[kind] =
            (struct port_user){.type = protocol->connection_type,
                               .name = own->no_auth_user,
                               .place = place_in_block(r, protocol->name, "no_auth_user")};
        if (own->tls_names_users)
            sources->mapped_types |= protocol->connection_type;
    }
}

/* The readers of blocks cannot know the modules of this build. */
static void add_modules(struct options *o, struct auth_sources *sources)
{
    for (unsigned slot = 0; slot < FEATURES_MAX; slot++) {
        const struct module *module = modules[slot].module;
        struct module_option *option = &sources->of_modules[slot];

        option->read = module->read_account;
        if (option->read != nullptr || module == &module_absent)
            option->key = modules[slot].name;
        /* The options of such a module begin with a pointer to its block for the global account (api/module.h). */
        if (option->read != nullptr)
            option->global = *(const struct conf_value **)options_of_module(o, slot);
    }
    sources->lacks_store = true;
    MODULES_WITH (entry, store)
        sources->lacks_store = false;
    MODULES_WITH (entry, authority) {
        sources->authority = entry->module->authority;
        sources->authority_options = options_of_module(o, (unsigned)(entry - modules));
    }
}

void settings_derive(struct reading *r, struct options *o)
{
    struct auth_listener listener = {
        .complain = report_auth_error, .warn = report_auth_warning, .arg = r};
    /* as in nats-server: one second more than the TLS handshake */
    int64_t timeout_ns =
        tls_is_configured(&o->tls) ? o->tls.timeout_ns + (int64_t)CLOCK_NS_PER_SEC : 0;
    struct auth_sources sources = {.authorization = o->authorization,
                                   .pod_tokens = o->pod_tokens,
                                   .accounts = o->accounts,
                                   .mappings = o->mappings,
                                   .unrouted = o->unrouted,
                                   .last_value = o->last_value,
                                   .queue_groups = o->queue_groups,
                                   .tenants = o->tenants,
                                   .jetstream = o->jetstream,
                                   .default_js_domain = o->default_js_domain,
                                   .slow_subscribers = o->slow_subscribers,
                                   .running = reading_running(r)->auth,
                                   .is_in_cluster = options_have_cluster(o),
                                   .of_nodes = options_route_permissions(o),
                                   .no_auth_user = o->no_auth_user,
                                   .no_auth_user_place = reading_place(r, "no_auth_user", NULL),
                                   .maps_certificates = o->tls_names_users,
                                   .unmapped_types = port_access_unmapped_types(o),
                                   .respeller = {o, ask_for_spelling},
                                   .timeout_ns = timeout_ns,
                                   .system_account = o->system_account,
                                   .system_account_place = reading_place(r, "system_account", NULL),
                                   .no_system_account = o->no_system_account,
                                   .user = o->auth_user,
                                   .password = o->auth_password,
                                   .token = o->auth_token};

    add_port_users(r, o, &sources);
    add_modules(o, &sources);
    o->auth = auth_build(&sources, &listener);
    leaf_remotes_build(r, o, sources.respeller);
    if (o->auth == NULL)
        return;
    MODULES_CALL(derive, r, o);
    port_access_check(r, o);
    check_leafnodes(r, o);
    check_store_sources(r, o);
    unreachable_rules_check(r, o, &sources);
    if (!auth_is_external(o->auth) && o->websocket_login.jwt_cookie[0] != '\0') {
        reading_report(r, true, reading_place(r, "websocket.jwt_cookie", NULL),
                       "websocket.jwt_cookie needs an operator; for the tokens of an application, "
                       "use authorization.tokens with websocket.token_cookie");
    }
}

void settings_release(struct options *o)
{
    MODULES_CALL(release, o);
    auth_free(o->auth);
    o->auth = NULL;
    leaf_remotes_free(o);
}
