#include "node/runtime/settings/leaf_remotes.h"

#include "lib/base/buffer.h"
#include "lib/base/conf.h"
#include "lib/base/text.h"
#include "lib/base/url.h"
#include "lib/nats/leaf_connect.h"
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

/* The listener of a remote's reading has the reading of all settings as its argument. */
static struct reading *settings_of(const struct auth_reading *r)
{
    return r->listener->arg;
}

static void report_remote_error(void *arg, struct conf_place place, const char *text)
{
    reading_report(arg, true, place, "leafnodes.remotes: %s", text);
}

static void report_remote_warning(void *arg, struct conf_place place, const char *text)
{
    reading_report(arg, false, place, "leafnodes.remotes: %s", text);
}

static void report(struct auth_reading *r, const struct conf_value *value, const char *problem)
{
    auth_report(r, value->place, "%s", problem);
}

static void read_flag(struct auth_reading *r, const struct conf_value *value, void *field)
{
    if (value->kind == CONF_BOOL)
        *(bool *)field = value->boolean;
    else
        auth_report(r, value->place, "%s: expected true or false", value->key);
}

/* Parses a duration with a copy of the row of leafnodes.dial_timeout, so that the same syntax and range apply. 0
 * remains 0, and choose_timeouts() replaces it later. */
static void read_timeout(struct auth_reading *r, const struct conf_value *value, void *field)
{
    int64_t *ns = field;
    struct option row = *option_by_name(reading_program(settings_of(r)), "leafnodes.dial_timeout");
    struct options read = {0};
    struct value_problem problem = {""};
    bool is_read;

    row.name = value->key;
    row.default_number = 0;
    is_read = option_set_from_conf(reading_program(settings_of(r)), &row, &read, value, &problem);
    if (problem.text[0] != '\0')
        (is_read ? auth_warn : auth_report)(r, value->place, "%s", problem.text);
    *ns = read.leafnode_dial_timeout_ns;
}

/* --- URLs ------------------------------------------------------------------------------------- */

/* Removes "scheme://" from *url, and returns the scheme. It is empty if there is none. */
static struct bytes take_scheme(struct bytes *url)
{
    struct url parts;

    url_parse(*url, URL_WITHOUT_PATH, &parts);
    *url = bytes_after(*url, parts.scheme.len == 0 ? 0 : parts.scheme.len + strlen("://"));
    return parts.scheme;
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

static void read_urls(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct leaf_remote *remote = field;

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

struct proxy_block {
    struct bytes url;
    struct bytes user;
    struct bytes password;
    int64_t timeout_ns;
};

/* A value that is no text has no data. */
static void read_proxy_text(struct auth_reading *, const struct conf_value *value, void *field)
{
    *(struct bytes *)field = bytes_of(value->text, value->text_len);
}

static const struct block_key proxy_keys[] = {
    {"url", read_proxy_text, BLOCK_FIELD(proxy_block, url)},
    {"username", read_proxy_text, BLOCK_FIELD(proxy_block, user)},
    {"password", read_proxy_text, BLOCK_FIELD(proxy_block, password)},
    {"timeout", read_timeout, BLOCK_FIELD(proxy_block, timeout_ns)},
    {}};

static void read_proxy(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct leaf_remote *remote = field;
    struct proxy_block block = {
        .url = bytes_of("", 0), .user = bytes_of("", 0), .password = bytes_of("", 0)};
    const char *problem = "expected { url, username, password, timeout }";

    block_read(r, value, proxy_keys, &block);
    remote->proxy_timeout_ns = block.timeout_ns;
    seed_url_free(&remote->proxy);
    if (value->kind == CONF_MAP && block.url.data != NULL && block.user.data != NULL &&
        block.password.data != NULL)
        problem = set_proxy(&remote->proxy, block.url, block.user, block.password);
    if (problem != NULL)
        auth_report(r, value->place, "proxy: %s", problem);
}

/* --- accounts and subjects -------------------------------------------------------------------- */

static bool has_account(const struct auth *auth, const char *name)
{
    return auth == NULL || auth_has_account(auth, name) ||
           (auth_is_external(auth) && nkey_is_valid(NKEY_ACCOUNT, name));
}

bool leaf_remotes_have_account(const struct options *options, const char *name)
{
    return has_account(options->auth, name);
}

static void read_account(struct auth_reading *r, const struct conf_value *value, void *field)
{
    char **account = field;

    if (!conf_is_text(value) || !has_account(r->auth, value->text)) {
        report(r, value, "account: " NO_ACCOUNT);
        return;
    }
    free(*account);
    *account = bytes_dup(bytes_of(value->text, value->text_len));
}

static bool is_pattern(const struct conf_value *value)
{
    return conf_is_text(value) && strpbrk(value->text, " \t\r\n") == NULL &&
           subject_check_subscription(bytes_of(value->text, value->text_len)) == STATUS_OK;
}

/* Adds a subject or a list of subjects. */
static void read_subjects(struct auth_reading *r, const struct conf_value *value, void *field)
{
    char **subjects = field;
    struct buffer text;
    size_t count = 0;

    buffer_init(&text, CONF_FILE_BYTES_MAX);
    buffer_put_str(&text, text_or_empty(*subjects));
    CONF_EACH (item, value) {
        if (++count > LEAF_PERMISSIONS_MAX) {
            auth_report(r, item->place,
                        "%s: there are more than %d subjects; combine some with wildcards",
                        value->key, LEAF_PERMISSIONS_MAX);
            break;
        }
        if (item->kind == CONF_MAP && r->auth == nullptr)
            continue; /* the configuration is refused anyway, and nothing could own the text */
        if (item->kind == CONF_MAP) {
            const char *exact = permissions_read_exact_entry(r, item);
            struct permission_entry entry;

            if (exact != nullptr && permission_entry_parse(&entry, bytes_of_str(exact), false))
                buffer_printf(&text, "%s ", exact);
            else
                report(r, item, "expected a subject");
            continue;
        }
        if (conf_is_text(item) &&
            !auth_check_rule(r, item->place, bytes_of(item->text, item->text_len), RULE_DENIES))
            break;
        if (!is_pattern(item)) {
            report(r, item, "expected a subject");
            break;
        }
        buffer_printf(&text, "%s ", item->text);
    }
    free(*subjects);
    *subjects = text.len == 0 ? NULL : bytes_dup(buffer_bytes(&text));
    if (text.has_failed || (text.len > 0 && *subjects == NULL))
        report(r, value, "out of memory");
    buffer_fini(&text);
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
static void read_tls(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct leaf_remote *remote = field;
    struct options *options = options_new(reading_program(settings_of(r)));

    if (options == NULL) {
        report(r, value, "out of memory");
        return;
    }
    options->leafnode_tls.timeout_ns = 0; /* see choose_timeouts() */
    reading_read_block(settings_of(r), "leafnodes.tls", value, options);
    free_tls(&remote->tls);
    remote->tls = options->leafnode_tls;
    remote->tls_first = options->leafnode_tls_first_ns != 0;
    remote->needs_tls = true;
    options->leafnode_tls = (struct tls_settings){0};
    options_free(reading_program(settings_of(r)), options);
}

/* --- a remote --------------------------------------------------------------------------------- */

static void read_key(struct auth_reading *r, const struct conf_value *value,
                     struct leaf_remote *remote, const char **field)
{
    if (!conf_is_text(value))
        report(r, value, "expected the name of a file");
    else if (remote->credentials != NULL || remote->nkey != NULL)
        report(r, value, "credentials and nkey cannot both be set; choose one");
    else
        *field = value->text;
}

static void read_credentials(struct auth_reading *r, const struct conf_value *value, void *remote)
{
    read_key(r, value, remote, &((struct leaf_remote *)remote)->credentials);
}

static void read_nkey(struct auth_reading *r, const struct conf_value *value, void *remote)
{
    read_key(r, value, remote, &((struct leaf_remote *)remote)->nkey);
}

static void ignore_compression(struct auth_reading *r, const struct conf_value *value, void *)
{
    auth_warn(r, value->key_place, "%s is ignored: connections to hubs are not compressed",
              value->key);
}

static void ignore_no_masking(struct auth_reading *r, const struct conf_value *value, void *)
{
    auth_warn(r, value->key_place, "%s is ignored: frames are always masked, which all hubs accept",
              value->key);
}

static void ignore_migration(struct auth_reading *r, const struct conf_value *value, void *)
{
    auth_warn(r, value->key_place, "%s is ignored: natter-node keeps no streams", value->key);
}

static const struct block_key remote_keys[] = {
    {"url urls", .read = read_urls},
    {"account local", read_account, BLOCK_FIELD(leaf_remote, account)},
    {"deny_imports deny_import", read_subjects, BLOCK_FIELD(leaf_remote, denied_imports),
     .is_restriction = true},
    {"deny_exports deny_export", read_subjects, BLOCK_FIELD(leaf_remote, denied_exports),
     .is_restriction = true},
    {"credentials creds", .read = read_credentials},
    {"nkey seed", .read = read_nkey},
    {"tls", .read = read_tls},
    {"proxy", .read = read_proxy},
    {"hub", read_flag, BLOCK_FIELD(leaf_remote, is_leaf)},
    {"disabled", read_flag, BLOCK_FIELD(leaf_remote, is_disabled)},
    {"isolate isolate_leafnode_interest", read_flag, BLOCK_FIELD(leaf_remote, is_isolated)},
    {"request_isolation", read_flag, BLOCK_FIELD(leaf_remote, requests_isolation)},
    {"no_randomize dont_randomize", read_flag, BLOCK_FIELD(leaf_remote, keeps_order)},
    {"ignore_discovered_servers", read_flag, BLOCK_FIELD(leaf_remote, ignores_learned)},
    {"dial_timeout", read_timeout, BLOCK_FIELD(leaf_remote, dial_timeout_ns)},
    {"first_info_timeout", read_timeout, BLOCK_FIELD(leaf_remote, first_info_timeout_ns)},
    {"compression ws_compression ws_compress websocket_compression websocket_compress",
     .read = ignore_compression, .is_hidden = true},
    {"ws_no_masking websocket_no_masking", .read = ignore_no_masking, .is_hidden = true},
    {"jetstream_cluster_migrate js_cluster_migrate", .read = ignore_migration, .is_hidden = true},
    {}};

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
static void check_files(struct auth_reading *r, const struct leaf_remote *remote)
{
    struct net_error error;
    struct user_key key;
    struct tls_context *context =
        remote->needs_tls ? tls_context_new(TLS_CLIENT, &remote->tls, &error) : NULL;

    if (remote->needs_tls && context == NULL)
        auth_report(r, remote->source->place, "tls: %s", error.text);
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
        if (text_has_word_nocase("url urls", m->key) && (m->kind != CONF_ARRAY || m->first != NULL))
            return true;
    }
    return false;
}

static void read_remote(struct auth_reading *r, struct options *options,
                        const struct conf_value *value)
{
    struct leaf_remote remote = {.source = value};

    if (value->kind != CONF_MAP) {
        report(r, value, "expected a list of { url, account }");
        return;
    }
    remote.account = strdup(AUTH_GLOBAL_ACCOUNT);
    block_read(r, value, remote_keys, &remote);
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

static void build_users(struct reading *r, struct options *options, struct respeller respeller)
{
    struct auth_leaf_sources sources = {.user = options->leafnode_user,
                                        .password = options->leafnode_password,
                                        .nkey = options->leafnode_nkey,
                                        .place = reading_place(r, "leafnodes.authorization.user",
                                                               "leafnodes.authorization.password"),
                                        .account = options->leafnode_account,
                                        .users = options->leafnode_users,
                                        .respeller = respeller};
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

void leaf_remotes_build(struct reading *settings, struct options *options,
                        struct respeller respeller)
{
    const struct conf_value *list = options->leafnode_remotes;
    struct auth_listener listener = {
        .complain = report_remote_error, .warn = report_remote_warning, .arg = settings};
    struct auth_reading r = {.listener = &listener,
                             .sources = &(struct auth_sources){.respeller = respeller},
                             .auth = options->auth};
    size_t count = 0;

    build_users(settings, options, respeller);
    if (list == NULL)
        return;
    if (list->kind != CONF_ARRAY) {
        report(&r, list, "expected a list of { url, account }");
        return;
    }
    for (const struct conf_value *item = list->first; item != NULL; item = item->next)
        count++;
    if (count == 0)
        return;
    options->leaf_remotes = calloc(count, sizeof *options->leaf_remotes);
    if (options->leaf_remotes == NULL) {
        report(&r, list, "out of memory");
        return;
    }
    for (const struct conf_value *item = list->first; item != NULL; item = item->next)
        read_remote(&r, options, item);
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
