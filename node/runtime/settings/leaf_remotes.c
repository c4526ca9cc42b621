#include "node/runtime/settings/leaf_remotes.h"

#include "lib/base/clock.h"
#include "lib/base/conf.h"
#include "lib/nats/subject.h"
#include "lib/net/tls/context.h"
#include "lib/settings/option_field.h"
#include "lib/settings/settings.h"
#include "lib/settings/settings_url.h"
#include "node/auth/auth.h"
#include "node/broker/options.h"
#include "node/runtime/settings/leaf_key.h"

#include <stdlib.h>
#include <strings.h>

#define GLOBAL_ACCOUNT "$G"
#define TLS_TIMEOUT_NS ((int64_t)(2 * CLOCK_NS_A_SECOND)) /* without a block tls */
#define NO_ACCOUNT "expected the name of an account in accounts, other than the system account"

static void report(struct reading *r, const struct conf_value *value, const char *problem)
{
    reading_report(r, true, value->place, "leafnodes.remotes: %s", problem);
}

static bool is_key(const struct conf_value *value, const char *const *names)
{
    while (*names != NULL && strcasecmp(value->key, *names) != 0)
        names++;
    return *names != NULL;
}

/* Whether there is a path behind the host. */
static bool has_path(struct bytes rest)
{
    const char *slash = memchr(rest.data, '/', rest.len);

    return slash != NULL && slash != rest.data + rest.len - 1;
}

/* Removes "nats-leaf://" and the like. Returns what is wrong with the URL, or NULL. */
static const char *take_scheme(struct bytes *rest, struct leaf_remote *remote)
{
    struct bytes url = *rest;
    bool is_encrypted = bytes_skip(rest, "tls://") || bytes_skip(rest, "wss://");
    bool by_websocket = bytes_start_with(url, bytes_of_str("wss://")) || bytes_skip(rest, "ws://");

    if (remote->urls.count > 0 && by_websocket != remote->by_websocket)
        return "URLs with ws:// or wss:// cannot be mixed with others";
    if (by_websocket && has_path(*rest))
        return "natter-node does not support a path in the URL of a WebSocket port";
    remote->by_websocket = by_websocket;
    remote->needs_tls |= is_encrypted;
    if (is_encrypted || by_websocket || bytes_skip(rest, "nats-leaf://") ||
        bytes_start_with(url, bytes_of_str("nats://")))
        return NULL;
    return memmem(url.data, url.len, "://", 3) == NULL
               ? NULL
               : "the URL must start with nats-leaf://, tls://, ws:// or wss://";
}

static void read_url(struct reading *r, const struct conf_value *value, struct leaf_remote *remote)
{
    struct bytes text = bytes_of(value->text, value->text_len);
    struct seed_url url;
    const char *problem = conf_is_text(value) ? take_scheme(&text, remote) : "expected a URL";

    if (problem == NULL)
        problem = seed_url_read(text, LEAF_PORT, &url);
    if (problem != NULL) {
        report(r, value, problem);
    } else if (!seeds_add(&remote->urls, &url)) {
        seed_url_free(&url);
        report(r, value, "out of memory, or too many URLs");
    }
}

static void read_urls(struct reading *r, const struct conf_value *value, struct leaf_remote *remote)
{
    if (value->kind != CONF_ARRAY) {
        read_url(r, value, remote);
        return;
    }
    for (const struct conf_value *item = value->first; item != NULL; item = item->next)
        read_url(r, item, remote);
}

bool leaf_remotes_have_account(const struct options *options, const char *name)
{
    const struct auth *auth = options->auth;

    if (strcmp(name, GLOBAL_ACCOUNT) == 0)
        return true;
    for (size_t i = 0; auth != NULL && i < auth->account_count; i++) {
        if (strcmp(auth->accounts[i].name, name) == 0)
            return auth->system_account == NULL || strcmp(auth->system_account, name) != 0;
    }
    return false;
}

static void read_account(struct reading *r, const struct options *options,
                         const struct conf_value *value, struct leaf_remote *remote)
{
    if (!conf_is_text(value) || !leaf_remotes_have_account(options, value->text)) {
        report(r, value, "account: " NO_ACCOUNT);
        return;
    }
    free(remote->account);
    remote->account = bytes_dup(bytes_of(value->text, value->text_len));
}

static bool is_pattern(const struct conf_value *value)
{
    return conf_is_text(value) && strpbrk(value->text, " \t\r\n") == NULL &&
           subject_check_subscription(bytes_of(value->text, value->text_len)) == STATUS_OK;
}

/* Adds a subject or a list of subjects. */
static void read_subjects(struct reading *r, const struct conf_value *value, char **subjects)
{
    const struct conf_value *item = value->kind == CONF_ARRAY ? value->first : value;

    for (; item != NULL; item = value->kind == CONF_ARRAY ? item->next : NULL) {
        struct bytes subject = bytes_of(item->text, item->text_len);
        size_t len = *subjects == NULL ? 0 : strlen(*subjects);
        char *longer;

        if (!is_pattern(item)) {
            report(r, item, "expected a subject");
            return;
        }
        longer = realloc(*subjects, len + subject.len + 2);
        if (longer == NULL) {
            report(r, item, "out of memory");
            return;
        }
        *subjects = longer;
        memcpy(longer + len, subject.data, subject.len);
        memcpy(longer + len + subject.len, " ", 2);
    }
}

/* --- TLS -------------------------------------------------------------------------------------- */

static void free_tls(struct tls_settings *tls)
{
    free(tls->cert_file);
    free(tls->key_file);
    free(tls->ca_file);
    free(tls->cipher_suites);
    free(tls->curve_preferences);
    free(tls->pinned_certs);
    *tls = (struct tls_settings){0};
}

/* Reads the block with the options of leafnodes.tls. */
static void read_tls(struct reading *r, const struct conf_value *value, struct leaf_remote *remote)
{
    struct options *options = options_new(reading_program(r));

    if (options == NULL) {
        report(r, value, "out of memory");
        return;
    }
    reading_read_block(r, "leafnodes.tls", value, options);
    free_tls(&remote->tls);
    remote->tls = options->leafnode_tls;
    remote->tls_first = options->leafnode_tls_first_ns != 0;
    remote->needs_tls = true;
    options->leafnode_tls = (struct tls_settings){0};
    options_free(reading_program(r), options);
}

/* Reads its files, so that a configuration that passes also works. */
static void check_tls_files(struct reading *r, const struct conf_value *value,
                            const struct leaf_remote *remote)
{
    struct net_error error;
    struct tls_context *context =
        remote->needs_tls ? tls_context_new(TLS_CLIENT, &remote->tls, &error) : NULL;

    if (remote->needs_tls && context == NULL)
        reading_report(r, true, value->place, "leafnodes.remotes: tls: %s", error.text);
    tls_context_unref(context);
}

/* --- logging in ------------------------------------------------------------------------------- */

/* Reads the file, so that a configuration that passes also works. */
static void read_key(struct reading *r, const struct conf_value *value, struct leaf_remote *remote,
                     bool has_jwt)
{
    struct user_key key;
    struct net_error error;

    if (!conf_is_text(value)) {
        report(r, value, "expected the name of a file");
        return;
    }
    if (remote->credentials != NULL || remote->nkey != NULL)
        report(r, value, "credentials and nkey cannot both be set; choose one");
    *(has_jwt ? &remote->credentials : &remote->nkey) = value->text;
    if (!leaf_key_load(&key, remote, &error))
        report(r, value, error.text);
    user_key_fini(&key);
}

/* Reports a member that natter does not read. */
static void report_unread(struct reading *r, const struct conf_value *value)
{
    /* natter does the same as with their defaults, or less than nats-server without harm */
    static const char *const ignored[] = {"compression", "no_randomize", "dont_randomize",
                                          "jetstream_cluster_migrate", NULL};

    if (is_key(value, ignored)) {
        reading_report(r, false, value->key_place,
                       "leafnodes.remotes: %s is ignored: natter-node chooses a URL at random, and "
                       "does not compress",
                       conf_shown_key(value));
    } else if (!value->used_as_variable) {
        reading_report(r, true, value->key_place,
                       "leafnodes.remotes: natter-node does not support %s yet; it knows url, "
                       "urls, account, credentials, nkey, tls, hub, deny_imports and deny_exports",
                       conf_shown_key(value));
    }
}

static void read_member(struct reading *r, const struct options *options,
                        const struct conf_value *value, struct leaf_remote *remote)
{
    static const char *const urls[] = {"url", "urls", NULL};
    static const char *const accounts[] = {"account", "local", NULL};
    static const char *const imports[] = {"deny_imports", "deny_import", NULL};
    static const char *const exports[] = {"deny_exports", "deny_export", NULL};
    static const char *const tls[] = {"tls", NULL};
    static const char *const hub[] = {"hub", NULL};
    static const char *const ignore[] = {"ignore_discovered_servers", NULL};
    static const char *const credentials[] = {"credentials", "creds", NULL};
    static const char *const nkeys[] = {"nkey", "seed", NULL};

    if (is_key(value, urls))
        read_urls(r, value, remote);
    else if (is_key(value, accounts))
        read_account(r, options, value, remote);
    else if (is_key(value, imports))
        read_subjects(r, value, &remote->denied_imports);
    else if (is_key(value, exports))
        read_subjects(r, value, &remote->denied_exports);
    else if (is_key(value, hub) && value->kind == CONF_BOOL)
        remote->is_leaf = value->boolean;
    else if (is_key(value, ignore) && value->kind == CONF_BOOL)
        remote->ignores_learned = value->boolean;
    else if (is_key(value, tls))
        read_tls(r, value, remote);
    else if (is_key(value, credentials) || is_key(value, nkeys))
        read_key(r, value, remote, is_key(value, credentials));
    else
        report_unread(r, value);
}

static void read_remote(struct reading *r, struct options *options, const struct conf_value *value)
{
    struct leaf_remote *remote = &options->leaf_remotes[options->leaf_remote_count++];

    if (value->kind != CONF_MAP) {
        report(r, value, "expected a list of { url, account }");
        return;
    }
    remote->source = value;
    remote->account = bytes_dup(bytes_of_str(GLOBAL_ACCOUNT));
    remote->tls.timeout_ns = TLS_TIMEOUT_NS;
    for (const struct conf_value *member = value->first; member != NULL; member = member->next)
        read_member(r, options, member, remote);
    if (remote->account == NULL)
        report(r, value, "out of memory");
    else if (remote->urls.count == 0)
        report(r, value, "url is missing");
    else
        check_tls_files(r, value, remote);
}

/* --- users that leaf nodes log in as ---------------------------------------------------------- */

static void report_auth_error(void *arg, struct conf_place place, const char *text)
{
    reading_report(arg, true, place, "leafnodes.authorization: %s", text);
}

static void report_auth_warning(void *arg, struct conf_place place, const char *text)
{
    reading_report(arg, false, place, "leafnodes.authorization: %s", text);
}

static void check_accounts(struct reading *r, const struct options *options,
                           const struct auth *auth)
{
    for (size_t i = 0; i < auth->user_count; i++) {
        if (!leaf_remotes_have_account(options, auth->users[i].account))
            report_auth_error(r, auth->users[i].place, "account: " NO_ACCOUNT);
    }
}

static void build_users(struct reading *r, struct options *options)
{
    struct auth_leaf_sources sources = {.user = options->leafnode_user,
                                        .password = options->leafnode_password,
                                        .nkey = options->leafnode_nkey,
                                        .place = reading_place(r, "leafnodes.authorization.user",
                                                               "leafnodes.authorization.password"),
                                        .account = options->leafnode_account,
                                        .users = options->leafnode_users};
    struct auth_listener listener = {
        .complain = report_auth_error, .warn = report_auth_warning, .arg = r};
    struct auth *auth = auth_build_leafnodes(&sources, &listener);

    if (auth == NULL)
        return;
    check_accounts(r, options, auth);
    if (auth_asks(auth)) {
        options->leaf_auth = auth;
        return;
    }
    auth_free(auth);
    if (options->leafnode_users != NULL) {
        reading_report(r, false, options->leafnode_users->place,
                       "leafnodes.authorization.users: there are none, so the users of clients "
                       "log in");
    }
}

/* --- both ------------------------------------------------------------------------------------- */

void leaf_remotes_build(struct reading *r, struct options *options)
{
    const struct conf_value *list = options->leafnode_remotes;
    size_t count = 0;

    build_users(r, options);
    if (list == NULL)
        return;
    if (list->kind != CONF_ARRAY) {
        report(r, list, "expected a list of { url, account }");
        return;
    }
    for (const struct conf_value *item = list->first; item != NULL; item = item->next)
        count++;
    if (count == 0)
        return;
    options->leaf_remotes = calloc(count, sizeof *options->leaf_remotes);
    if (options->leaf_remotes == NULL) {
        report(r, list, "out of memory");
        return;
    }
    for (const struct conf_value *item = list->first; item != NULL; item = item->next)
        read_remote(r, options, item);
}

void leaf_remotes_free(struct options *options)
{
    for (size_t i = 0; i < options->leaf_remote_count; i++) {
        seeds_clear(&options->leaf_remotes[i].urls);
        free(options->leaf_remotes[i].account);
        free(options->leaf_remotes[i].denied_imports);
        free(options->leaf_remotes[i].denied_exports);
        free_tls(&options->leaf_remotes[i].tls);
    }
    free(options->leaf_remotes);
    options->leaf_remotes = NULL;
    options->leaf_remote_count = 0;
    auth_free(options->leaf_auth);
    options->leaf_auth = NULL;
}
