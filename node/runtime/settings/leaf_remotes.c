#include "node/runtime/settings/leaf_remotes.h"

#include "lib/base/conf.h"
#include "lib/base/suggest.h"
#include "lib/nats/subject.h"
#include "lib/net/http/authorization.h"
#include "lib/net/tls/context.h"
#include "lib/settings/option_field.h"
#include "lib/settings/settings.h"
#include "lib/settings/settings_url.h"
#include "lib/settings/settings_value.h"
#include "node/auth/auth.h"
#include "node/config/options.h"
#include "node/config/read/auth_read.h"
#include "node/runtime/settings/leaf_key.h"

#include <stdio.h>
#include <stdlib.h>

#define PROXY_PORT 80 /* of a URL without a port */
#define NO_ACCOUNT "expected the name of an account in accounts"

static void report(struct reading *r, const struct conf_value *value, const char *problem)
{
    reading_report(r, true, value->place, "leafnodes.remotes: %s", problem);
}

static void report_unknown(struct reading *r, const struct conf_value *value, const char *keys)
{
    char text[UNKNOWN_KEY_TEXT_MAX];

    unknown_key_describe(value, keys, text);
    reading_report(r, true, value->key_place, "leafnodes.remotes: %s", text);
}

static void read_flag(struct reading *r, const struct conf_value *value, bool *flag)
{
    if (value->kind == CONF_BOOL)
        *flag = value->boolean;
    else
        reading_report(r, true, value->place, "leafnodes.remotes: %s: expected true or false",
                       value->key);
}

/* Parses a duration with a copy of the row of leafnodes.dial_timeout, so that the same syntax and range apply. 0
 * remains 0, and choose_timeouts() replaces it later. */
static void read_timeout(struct reading *r, const struct conf_value *value, int64_t *ns)
{
    struct option row = *option_by_name(reading_program(r), "leafnodes.dial_timeout");
    struct options read = {0};
    struct value_problem problem = {""};
    bool is_read;

    row.name = value->key;
    row.default_number = 0;
    is_read = option_set_from_conf(reading_program(r), &row, &read, value, &problem);
    if (problem.text[0] != '\0')
        reading_report(r, !is_read, value->place, "leafnodes.remotes: %s", problem.text);
    *ns = read.leafnode_dial_timeout_ns;
}

/* --- URLs ------------------------------------------------------------------------------------- */

/* Removes "scheme://" from *url, and returns the scheme. It is empty if there is none. */
static struct bytes take_scheme(struct bytes *url)
{
    const char *end = memmem(url->data, url->len, "://", 3);
    struct bytes scheme = bytes_of(url->data, end == NULL ? 0 : (size_t)(end - url->data));

    *url = bytes_after(*url, end == NULL ? 0 : scheme.len + 3);
    return scheme;
}

/* Returns what is wrong with the scheme of a hub's URL, or NULL. */
static const char *apply_scheme(struct bytes scheme, struct leaf_remote *remote)
{
    static const char *const schemes[] = {"",     "nats-leaf", "leaf", "leafnode",
                                          "nats", "tls",       "ws",   "wss"};
    bool by_websocket = bytes_equal_nocase(scheme, "ws") || bytes_equal_nocase(scheme, "wss");

    for (size_t i = 0; i < sizeof schemes / sizeof schemes[0]; i++) {
        if (!bytes_equal_nocase(scheme, schemes[i]))
            continue;
        if (remote->urls.count > 0 && by_websocket != remote->by_websocket)
            return "URLs with ws:// or wss:// cannot be mixed with others";
        remote->by_websocket = by_websocket;
        remote->needs_tls |= bytes_equal_nocase(scheme, "tls") || bytes_equal_nocase(scheme, "wss");
        return NULL;
    }
    return "the URL must start with nats-leaf://, tls://, ws:// or wss://";
}

/* Removes the path from *url, and returns it without slashes at its end. A path with '@' stays: it is probably a part
 * of the password, and seed_url_read() says so. */
static struct bytes take_path(struct bytes *url)
{
    const char *slash = memchr(url->data, '/', url->len);
    struct bytes path = bytes_after(*url, slash == NULL ? url->len : (size_t)(slash - url->data));

    if (memchr(path.data, '@', path.len) != NULL)
        return bytes_of("", 0);
    url->len -= path.len;
    while (path.len > 0 && path.data[path.len - 1] == '/')
        path.len--;
    return path;
}

/* Returns what is wrong with <text>, or NULL. */
static const char *add_url(struct bytes text, struct leaf_remote *remote)
{
    const char *problem = apply_scheme(take_scheme(&text), remote);
    struct bytes path = remote->by_websocket ? take_path(&text) : bytes_of("", 0);
    struct seed_url url;

    if (problem != NULL)
        return problem;
    if (path.len > SETTINGS_URL_BYTES_MAX)
        return "the URL's path is too long";
    if (!bytes_is_word(path) || memchr(path.data, '?', path.len) != NULL ||
        memchr(path.data, '#', path.len) != NULL)
        return "in the URL's path, write a space as %20, '?' as %3F and '#' as %23";
    problem = seed_url_read(text, LEAF_PORT, &url);
    if (problem != NULL)
        return problem;
    url.path = path.len == 0 ? NULL : bytes_dup(path);
    if ((path.len == 0 || url.path != NULL) && seeds_add(&remote->urls, &url))
        return NULL;
    seed_url_free(&url);
    return "out of memory, or too many URLs";
}

static void read_urls(struct reading *r, const struct conf_value *value, struct leaf_remote *remote)
{
    CONF_EACH (item, value) {
        const char *problem = conf_is_text(item)
                                  ? add_url(bytes_of(item->text, item->text_len), remote)
                                  : "expected a URL";

        if (problem != NULL)
            report(r, item, problem);
    }
}

/* --- the proxy -------------------------------------------------------------------------------- */

/* Returns what is wrong, or NULL. Texts that are not set are empty. */
static const char *set_proxy(struct seed_url *proxy, struct bytes url, struct bytes user,
                             struct bytes password)
{
    const char *problem;

    if (url.len == 0)
        return user.len + password.len == 0 ? NULL : "url is missing";
    if ((user.len == 0) != (password.len == 0))
        return "set both username and password, or neither";
    if (user.len > HTTP_CREDENTIAL_MAX || password.len > HTTP_CREDENTIAL_MAX)
        return "the username or the password is too long";
    if (!bytes_equal_nocase(take_scheme(&url), "http"))
        return "the URL must start with http://; to encrypt what passes the proxy, use tls:// or "
               "wss:// for the hub";
    problem = seed_url_read(url, PROXY_PORT, proxy);
    if (problem != NULL || user.len == 0)
        return problem;
    free(proxy->user);
    free(proxy->password);
    proxy->user = bytes_dup(user);
    proxy->password = bytes_dup(password);
    return proxy->user == NULL || proxy->password == NULL ? "out of memory" : NULL;
}

static void read_proxy(struct reading *r, const struct conf_value *value,
                       struct leaf_remote *remote)
{
    static const char usage[] = "expected { url, username, password, timeout }";
    struct bytes url = bytes_of("", 0);
    struct bytes user = url;
    struct bytes password = url;
    const char *problem = value->kind == CONF_MAP ? NULL : usage;

    for (const struct conf_value *m = value->first; problem == NULL && m != NULL; m = m->next) {
        if (auth_is_key(m, "timeout"))
            read_timeout(r, m, &remote->proxy_timeout_ns);
        else if (auth_is_key(m, "url") && conf_is_text(m))
            url = bytes_of(m->text, m->text_len);
        else if (auth_is_key(m, "username") && conf_is_text(m))
            user = bytes_of(m->text, m->text_len);
        else if (auth_is_key(m, "password") && conf_is_text(m))
            password = bytes_of(m->text, m->text_len);
        else if (auth_is_key(m, "url username password"))
            problem = usage;
        else if (!m->used_as_variable)
            report_unknown(r, m, "url username password timeout");
    }
    seed_url_free(&remote->proxy);
    if (problem == NULL)
        problem = set_proxy(&remote->proxy, url, user, password);
    if (problem != NULL)
        reading_report(r, true, value->place, "leafnodes.remotes: proxy: %s", problem);
}

/* --- accounts and subjects -------------------------------------------------------------------- */

bool leaf_remotes_have_account(const struct options *options, const char *name)
{
    const struct auth *auth = options->auth;

    return auth == NULL || auth_has_account(auth, name) ||
           (auth_is_external(auth) && nkey_is_valid(NKEY_ACCOUNT, name));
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
    CONF_EACH (item, value) {
        char *longer;

        if (!is_pattern(item) ||
            asprintf(&longer, "%s%s ", *subjects == NULL ? "" : *subjects, item->text) < 0) {
            report(r, item, is_pattern(item) ? "out of memory" : "expected a subject");
            return;
        }
        free(*subjects);
        *subjects = longer;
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

/* The tls block of a remote has the same keys as leafnodes.tls. So this reads the block into temporary options, and
 * moves the result to <remote>. */
static void read_tls(struct reading *r, const struct conf_value *value, struct leaf_remote *remote)
{
    struct options *options = options_new(reading_program(r));

    if (options == NULL) {
        report(r, value, "out of memory");
        return;
    }
    options->leafnode_tls.timeout_ns = 0; /* see choose_timeouts() */
    reading_read_block(r, "leafnodes.tls", value, options);
    free_tls(&remote->tls);
    remote->tls = options->leafnode_tls;
    remote->tls_first = options->leafnode_tls_first_ns != 0;
    remote->needs_tls = true;
    options->leafnode_tls = (struct tls_settings){0};
    options_free(reading_program(r), options);
}

/* --- a remote --------------------------------------------------------------------------------- */

static void read_key(struct reading *r, const struct conf_value *value, struct leaf_remote *remote,
                     const char **field)
{
    if (!conf_is_text(value))
        report(r, value, "expected the name of a file");
    else if (remote->credentials != NULL || remote->nkey != NULL)
        report(r, value, "credentials and nkey cannot both be set; choose one");
    else
        *field = value->text;
}

/* Reports a member that natter does not read. */
static void report_unread(struct reading *r, const struct conf_value *value)
{
    const char *reason = NULL; /* natter does less than nats-server, without harm */

    if (auth_is_key(value, "compression ws_compression ws_compress websocket_compression "
                           "websocket_compress"))
        reason = "connections to hubs are not compressed";
    if (auth_is_key(value, "ws_no_masking websocket_no_masking"))
        reason = "frames are always masked, which all hubs accept";
    if (auth_is_key(value, "jetstream_cluster_migrate js_cluster_migrate"))
        reason = "natter-node keeps no streams";
    if (reason != NULL) {
        reading_report(r, false, value->key_place, "leafnodes.remotes: %s is ignored: %s",
                       value->key, reason);
    } else if (!value->used_as_variable) {
        report_unknown(
            r, value,
            "url account deny_imports deny_exports credentials nkey tls proxy hub disabled "
            "isolate request_isolation no_randomize ignore_discovered_servers dial_timeout "
            "first_info_timeout");
    }
}

/* Reads one key of a remote. The words in each string are the key and its aliases. */
static void read_member(struct reading *r, const struct options *options,
                        const struct conf_value *value, struct leaf_remote *remote)
{
    if (auth_is_key(value, "url urls"))
        read_urls(r, value, remote);
    else if (auth_is_key(value, "account local"))
        read_account(r, options, value, remote);
    else if (auth_is_key(value, "deny_imports deny_import"))
        read_subjects(r, value, &remote->denied_imports);
    else if (auth_is_key(value, "deny_exports deny_export"))
        read_subjects(r, value, &remote->denied_exports);
    else if (auth_is_key(value, "hub"))
        read_flag(r, value, &remote->is_leaf);
    else if (auth_is_key(value, "ignore_discovered_servers"))
        read_flag(r, value, &remote->ignores_learned);
    else if (auth_is_key(value, "isolate_leafnode_interest isolate"))
        read_flag(r, value, &remote->is_isolated);
    else if (auth_is_key(value, "request_isolation"))
        read_flag(r, value, &remote->requests_isolation);
    else if (auth_is_key(value, "no_randomize dont_randomize"))
        read_flag(r, value, &remote->keeps_order);
    else if (auth_is_key(value, "disabled"))
        read_flag(r, value, &remote->is_disabled);
    else if (auth_is_key(value, "dial_timeout"))
        read_timeout(r, value, &remote->dial_timeout_ns);
    else if (auth_is_key(value, "first_info_timeout"))
        read_timeout(r, value, &remote->first_info_timeout_ns);
    else if (auth_is_key(value, "proxy"))
        read_proxy(r, value, remote);
    else if (auth_is_key(value, "tls"))
        read_tls(r, value, remote);
    else if (auth_is_key(value, "credentials creds"))
        read_key(r, value, remote, &remote->credentials);
    else if (auth_is_key(value, "nkey seed"))
        read_key(r, value, remote, &remote->nkey);
    else
        report_unread(r, value);
}

static int64_t longer_of(int64_t a_ns, int64_t b_ns)
{
    return a_ns > b_ns ? a_ns : b_ns;
}

/* Sets the limits that are still 0. Dialling takes one round trip, and each later step at most two. So dial_timeout
 * alone is enough for a slow line. */
static void choose_timeouts(const struct options *options, struct leaf_remote *remote)
{
    int64_t step_ns;

    if (remote->dial_timeout_ns == 0)
        remote->dial_timeout_ns = options->leafnode_dial_timeout_ns;
    step_ns = longer_of(2 * remote->dial_timeout_ns, options->leafnode_auth_timeout_ns);
    if (remote->proxy_timeout_ns == 0)
        remote->proxy_timeout_ns = step_ns;
    if (remote->tls.timeout_ns == 0)
        remote->tls.timeout_ns = step_ns;
    if (remote->first_info_timeout_ns == 0)
        remote->first_info_timeout_ns = step_ns;
    remote->login_timeout_ns = longer_of(step_ns, remote->first_info_timeout_ns);
}

/* Reads the remote's files, so that a configuration that passes also works. */
static void check_files(struct reading *r, const struct leaf_remote *remote)
{
    struct net_error error;
    struct user_key key;
    struct tls_context *context =
        remote->needs_tls ? tls_context_new(TLS_CLIENT, &remote->tls, &error) : NULL;

    if (remote->needs_tls && context == NULL)
        reading_report(r, true, remote->source->place, "leafnodes.remotes: tls: %s", error.text);
    tls_context_unref(context);
    if (!leaf_key_load(&key, remote, &error))
        report(r, remote->source, error.text);
    user_key_fini(&key);
}

static void free_remote(struct leaf_remote *remote)
{
    seeds_clear(&remote->urls);
    seed_url_free(&remote->proxy);
    free(remote->account);
    free(remote->denied_imports);
    free(remote->denied_exports);
    free_tls(&remote->tls);
}

/* Whether <remote> has a URL, even a wrong one. */
static bool names_url(const struct conf_value *remote)
{
    for (const struct conf_value *m = remote->first; m != NULL; m = m->next) {
        if (auth_is_key(m, "url urls") && (m->kind != CONF_ARRAY || m->first != NULL))
            return true;
    }
    return false;
}

static void read_remote(struct reading *r, struct options *options, const struct conf_value *value)
{
    struct leaf_remote remote = {.source = value};

    if (value->kind != CONF_MAP) {
        report(r, value, "expected a list of { url, account }");
        return;
    }
    remote.account = strdup(AUTH_GLOBAL_ACCOUNT);
    for (const struct conf_value *member = value->first; member != NULL; member = member->next)
        read_member(r, options, member, &remote);
    if (remote.is_disabled) {
        free_remote(&remote);
        return;
    }
    choose_timeouts(options, &remote);
    if (remote.account == NULL)
        report(r, value, "out of memory");
    else if (!names_url(value))
        report(r, value, "url is missing");
    else
        check_files(r, &remote);
    options->leaf_remotes[options->leaf_remote_count++] = remote;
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
    for (size_t i = 0; i < auth->user_count; i++) {
        if (!leaf_remotes_have_account(options, auth->users[i].account))
            report_auth_error(r, auth->users[i].place, "account: " NO_ACCOUNT);
    }
    if (!auth_asks(auth)) {
        auth_free(auth);
        return;
    }
    options->leaf_auth = auth;
    if (auth->user_count == 0) {
        report_auth_warning(r, options->leafnode_users->place,
                            "the list of users is empty, so no leaf node can connect; to admit "
                            "the users of clients, remove the list");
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
    for (size_t i = 0; i < options->leaf_remote_count; i++)
        free_remote(&options->leaf_remotes[i]);
    free(options->leaf_remotes);
    options->leaf_remotes = NULL;
    options->leaf_remote_count = 0;
    auth_free(options->leaf_auth);
    options->leaf_auth = NULL;
}
