#include "cli/query/daemon.h"

#include "cli/base/report.h"
#include "cli/client/credentials.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Texts for errors of libcurl. */
static const struct reason {
    CURLcode code;
    enum command_status status;
    const char *text;
} reasons[] = {
    {CURLE_OUT_OF_MEMORY, COMMAND_FAILED, "out of memory"},
    {CURLE_OPERATION_TIMEDOUT, COMMAND_NO_SERVER, "cannot connect within --timeout"},
    {CURLE_COULDNT_RESOLVE_HOST, COMMAND_NO_SERVER, "cannot resolve its name"},
    {CURLE_GOT_NOTHING, COMMAND_FAILED, "it closed the connection without a response"},
    {CURLE_PARTIAL_FILE, COMMAND_FAILED, "its response was truncated"},
    {CURLE_RECV_ERROR, COMMAND_FAILED, "its response was truncated"},
    {CURLE_SEND_ERROR, COMMAND_FAILED, "it closed the connection without a response"},
    {CURLE_PEER_FAILED_VERIFICATION, COMMAND_NO_SERVER,
     "cannot verify its certificate; --tlsca names a file with its CA certificates"},
    {CURLE_SSL_CONNECT_ERROR, COMMAND_NO_SERVER,
     "the TLS handshake failed; it may require --tlscert and --tlskey"},
    {CURLE_SSL_CACERT_BADFILE, COMMAND_USAGE, "the file that --tlsca names cannot be used"},
    {CURLE_SSL_CERTPROBLEM, COMMAND_USAGE, "the files of --tlscert and --tlskey cannot be used"},
    {CURLE_WEIRD_SERVER_REPLY, COMMAND_FAILED, "it does not speak HTTP"},
    {CURLE_UNSUPPORTED_PROTOCOL, COMMAND_FAILED, "it does not speak HTTP"},
};

/* The TLS options have no effect on an http:// URL, so reject the combination. The files of a context may be meant only
 * for the nodes. */
static bool check_tls_options(const struct daemon *d)
{
    if ((d->common->tls_ca == NULL || d->common->is_ca_inherited) &&
        (d->common->tls_cert == NULL || d->common->is_cert_inherited))
        return true;
    for (size_t i = 0; i < d->urls.count; i++) {
        if (strncmp(d->urls.items[i].base, "https://", strlen("https://")) == 0)
            continue;
        report_error("--tlsca and --tlscert need https:// URLs, but the lookup daemon is at %s",
                     d->urls.items[i].shown);
        return false;
    }
    return true;
}

enum command_status daemon_run(const struct command *command, struct daemon_options *options)
{
    struct daemon d = {.timeout_ms = options->timeout_ms, .common = &options->common};
    enum command_status status = command->is_check ? COMMAND_CHECK_UNKNOWN : COMMAND_USAGE;
    struct args_error error;

    if (!daemon_urls_read(&d.urls, options->common.lookupd, getenv(DAEMON_URL_VARIABLE), &error))
        return report_failure(status, "%s", error.text);
    options->opened = &d;
    if (check_tls_options(&d))
        status = command->run(options);
    options->opened = NULL;
    daemon_urls_free(&d.urls);
    return status;
}

static const char *display_url(const struct daemon *d)
{
    return d->urls.items[d->at].shown;
}

/* Options come first, then the URL, then variables. Returns the daemon's URL, with its own credentials if they
 * count. */
static const char *set_login(const struct daemon *d, struct transfer *t)
{
    const struct daemon_url *url = &d->urls.items[d->at];
    const char *user = d->is_finding_nodes ? NULL : d->common->user;
    const char *password = d->is_finding_nodes ? NULL : d->common->password;
    const char *token = d->is_finding_nodes ? NULL : d->common->token;

    if (user == NULL && password == NULL && token == NULL && strcmp(url->base, url->shown) != 0)
        return url->base;
    if (user == NULL)
        user = credentials_read_variable(DAEMON_USER_VARIABLE);
    if (password == NULL)
        password = credentials_read_variable(DAEMON_PASSWORD_VARIABLE);
    if (user == NULL && token == NULL)
        token = credentials_read_variable(DAEMON_TOKEN_VARIABLE);
    t->token = token;
    t->user = token == NULL ? user : NULL;
    t->password = token == NULL ? password : NULL;
    return user != NULL || token != NULL ? url->shown : url->base;
}

void daemon_use_tls_files(struct transfer *t, const struct command_common *common)
{
    struct command_common files = *common;

    credentials_inherit_tls_variables(&files);
    t->cert_file = files.tls_cert;
    t->key_file = files.tls_key;
    t->ca_file = files.tls_ca;
    t->trusts_system_cas = files.tls_ca != nullptr && files.is_ca_inherited;
}

/* The caller frees the result. NULL if memory runs out. */
static char *make_url(const char *base, const struct daemon_request *q)
{
    struct buffer url;

    buffer_init(&url, SIZE_MAX);
    buffer_printf(&url, "%s%s%s", base, q->path, q->item != NULL ? "/" : "");
    if (q->item != NULL)
        url_put_escaped(&url, bytes_of_str(q->item));
    if (q->part != nullptr)
        buffer_printf(&url, "/%s", q->part);
    if (q->action != NULL)
        buffer_printf(&url, "/%s", q->action);
    if (*q->query != '\0') {
        buffer_put_str(&url, "?");
        for (size_t i = 0; i < DAEMON_FILTERS_MAX; i++)
            url_put_argument(&url, q->filters[i][0], q->filters[i][1]);
        url_put_argument(&url, "account", q->account);
        url_put_argument(&url, "cluster", q->cluster);
        buffer_put_str(&url, q->query);
    }
    return buffer_finish(&url);
}

/* Sends the request to the current daemon. Keeps only the callback of <t>. */
static void start_request(const struct daemon *d, const struct daemon_request *q,
                          struct transfer *t)
{
    char *url;

    *t = (struct transfer){.post.data = q->action != NULL ? "" : NULL,
                           .keeps_dots = true, /* a node's name may be ".." */
                           .timeout_ms = d->timeout_ms + q->wait_ms,
                           .connect_timeout_ms = d->timeout_ms,
                           .on_done = t->on_done,
                           .arg = t->arg,
                           .body.max = DAEMON_ANSWERS_BYTES_MAX + 1 - d->taken_bytes};
    t->url = url = make_url(set_login(d, t), q);
    daemon_use_tls_files(t, d->common);
    transfer_start(t);
    free(url);
}

void daemon_explain_curl_error(const struct transfer *t, struct daemon_failure *failure)
{
    CURLcode code = t->code;
    struct reason reason = {code, COMMAND_NO_SERVER, libcurl.easy_strerror(code)};

    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++) {
        if (reasons[i].code == code)
            reason = reasons[i];
    }
    if (code == CURLE_COULDNT_CONNECT && t->system_errno != 0)
        reason.text = strerror(t->system_errno);
    if (code == CURLE_OPERATION_TIMEDOUT && t->was_connected)
        reason = (struct reason){code, COMMAND_TIMED_OUT, "no answer within --timeout"};
    failure->status = reason.status;
    snprintf(failure->text, sizeof failure->text, "%s", reason.text);
    failure->text[0] = (char)tolower((unsigned char)failure->text[0]);
}

static enum command_status give_up(const struct daemon *d, const struct daemon_failure *failure)
{
    struct buffer all;

    buffer_init(&all, REPORT_LINE_MAX);
    for (size_t i = 0; i < d->urls.count; i++)
        buffer_printf(&all, "%s%s", i > 0 ? ", " : "", d->urls.items[i].shown);
    report_error("no lookup daemon %s at %.*s: %s%s",
                 failure->is_not_ready ? "is ready" : "answers", BYTES_ARG(buffer_bytes(&all)),
                 failure->text,
                 failure->is_not_ready || d->is_finding_nodes
                     ? ""
                     : "; set --lookupd or " DAEMON_URL_VARIABLE " to its address");
    buffer_fini(&all);
    return failure->status;
}

/* Advice if the daemon refuses the login or the action. NULL for other answers. */
static const char *find_advice(const char *message)
{
    static const struct {
        const char *message;
        const char *advice;
    } all[] = {
        {"LOGIN_REQUIRED", "needs credentials: set --user and --password, or --token, or write "
                           "them in the address: --lookupd http://USER:PASSWORD@HOST"},
        {"WRONG_CREDENTIALS", "does not accept this user, password or token"},
        {"TOO_MANY_FAILED_LOGINS", "has seen too many failed logins; try again in a minute"},
        {"NODE_IS_STOPPING", "cannot undrain the node, because it is shutting down"},
        {"NOT_AN_OPERATOR",
         "gives this user read-only access; log in as a user with role: operator"},
        {"LIMITED_TO_ACCOUNTS",
         "limits this user to specific accounts, and this command concerns all accounts"},
        {"FOREIGN_ACCOUNT", "does not let this user see this account"},
        {"MISSING_ARG_ACCOUNT", "needs to know the account: set --account"},
        {"UNKNOWN_ACCOUNT", "knows no account of this name; 'natter accounts' lists them"},
        {"AMBIGUOUS_ACCOUNT",
         "knows several accounts of this name; use the key that 'natter accounts NAME' shows"},
        {"UNTRUSTED_ACCOUNT_NAME", "accepts names of accounts only with trust_account_names; use "
                                   "the key that 'natter accounts NAME' shows"},
        {"UNKNOWN_HOST", "rejects this host name without authentication; add the name to "
                         "http.allowed_hosts in its configuration, or use its IP address"},
        {"NO_USERS", "is read-only, because it has no users; add an operator to http.users in its "
                     "configuration, and log in with --user and --password"},
    };

    for (size_t i = 0; message != NULL && i < sizeof all / sizeof all[0]; i++) {
        if (strcmp(all[i].message, message) == 0)
            return all[i].advice;
    }
    return NULL;
}

/* <message> is that of the answer; NULL if it did not come from a lookup daemon. */
static enum command_status report_http_error(const struct daemon *d, const struct daemon_request *q,
                                             long http_status, const char *message)
{
    if (d->is_finding_nodes && text_equal(message, "LOGIN_REQUIRED")) {
        report_error("the lookup daemon at %s needs its own credentials: set %s and %s, or %s",
                     display_url(d), DAEMON_USER_VARIABLE, DAEMON_PASSWORD_VARIABLE,
                     DAEMON_TOKEN_VARIABLE);
    } else if (find_advice(message) != NULL) {
        report_error("the lookup daemon at %s %s", display_url(d), find_advice(message));
    } else if (http_status == 404 && message != NULL && strcmp(message, "NOT_FOUND") != 0) {
        if (!q->ignores_404)
            report_error("%s", q->unknown != NULL ? q->unknown : message);
        return COMMAND_NOT_FOUND;
    } else if (message != NULL && http_status != 404) {
        report_error("the lookup daemon at %s rejected the request: %s (%ld)", display_url(d),
                     message, http_status);
    } else {
        report_error("%s answered with HTTP status %ld; is it a lookup daemon?", display_url(d),
                     http_status);
    }
    return COMMAND_FAILED;
}

/* Handles a complete answer. */
static enum command_status read_answer(struct daemon *d, const struct daemon_request *q,
                                       long http_status, struct bytes body, json_t **out,
                                       struct daemon_failure *failure)
{
    json_error_t error;
    json_auto_t *document = json_loadb(body.data, body.len, JSON_ALLOW_NUL, &error);
    const char *message = json_read_text_or_null(document, "message");
    const char *index = json_read_text(document, "index");

    if (http_status == 503 && text_equal(message, "NO_NODES")) {
        *failure = (struct daemon_failure){.text = "it has no node for clients (503)",
                                           .status = COMMAND_NO_SERVER,
                                           .is_not_ready = true};
        return failure->status;
    }
    if (http_status == 503) {
        failure->status = COMMAND_NO_SERVER;
        failure->is_not_ready = text_equal(message, "NOT_KNOWN_YET");
        snprintf(failure->text, sizeof failure->text, "it has %s (503)",
                 failure->is_not_ready ? "just started, or is missing nodes"
                                       : "too many connections");
        return failure->status;
    }
    snprintf(d->index, sizeof d->index, "%.*s", (int)strspn(index, "0123456789"), index);
    if (http_status != 200)
        return report_http_error(d, q, http_status, message);
    if (!json_is_object(document)) {
        report_error("cannot read the response from %s: %s; is it a lookup daemon?", display_url(d),
                     document == NULL ? error.text : "not a JSON object");
        return COMMAND_FAILED;
    }
    d->taken_bytes += body.len;
    *out = json_incref(document);
    return COMMAND_DONE;
}

/* Handles a request that has ended, and frees its body. Sets *failure if the next daemon should be tried. */
static enum command_status finish_request(struct daemon *d, const struct daemon_request *q,
                                          struct transfer *t, json_t **out,
                                          struct daemon_failure *failure)
{
    enum command_status status = COMMAND_FAILED;

    if (t->body.has_failed || d->taken_bytes + t->body.len > DAEMON_ANSWERS_BYTES_MAX) {
        report_error("the response from %s is larger than %zu MiB; use --limit to request less",
                     display_url(d), DAEMON_ANSWERS_BYTES_MAX >> 20);
    } else if (t->code == CURLE_OK) {
        status = read_answer(d, q, t->status, buffer_bytes(&t->body), out, failure);
    } else {
        daemon_explain_curl_error(t, failure);
    }
    transfer_fini(t);
    return status;
}

enum command_status daemon_fetch(struct daemon *d, const struct daemon_request *q, json_t **out)
{
    uint64_t deadline_ns = clock_now_ns() + (uint64_t)d->timeout_ms * CLOCK_NS_PER_MS;
    /* Report each failure once, and none while finding nodes, which `natter register` repeats without limit. */
    bool is_quiet = d->is_finding_nodes;
    bool is_one_not_ready = false;

    for (;;) {
        struct daemon_failure failure = {0};
        struct transfer t = {};
        enum command_status status;

        start_request(d, q, &t);
        transfer_await(&t);
        status = finish_request(d, q, &t, out, &failure);
        if (failure.status == COMMAND_DONE)
            return status;
        is_one_not_ready |= failure.is_not_ready;
        if (d->at + 1 < d->urls.count) {
            if (!is_quiet)
                report_notice("no answer from %s: %s; trying %s", display_url(d), failure.text,
                              d->urls.items[d->at + 1].shown);
            d->at++;
            continue;
        }
        if (!d->never_gives_up && (!is_one_not_ready || clock_now_ns() >= deadline_ns))
            return give_up(d, &failure);
        if (!is_quiet && !failure.is_not_ready)
            report_notice("no answer from %s: %s; trying again", display_url(d), failure.text);
        is_quiet = true;
        d->at = 0;
        loop_sleep(DAEMON_RETRY_MS);
    }
}

/* --- finding nodes ---------------------------------------------------------------------------- */

static const struct daemon_request connect_request = {.path = "/connect"};

struct node_finder {
    struct connection_finder finder; /* first */
    struct connection *connection;
    struct command_common common;
    struct daemon daemon;
    struct transfer transfer;
};

/* Returns the URLs of the best nodes in the format of --server, or NULL after reporting the error. */
static char *read_node_urls(const struct daemon *d, const json_t *answer)
{
    const json_t *urls = json_object_get(answer, "urls");
    struct buffer servers = {.max = SIZE_MAX};

    for (size_t i = 0; i < SERVER_LIST_GIVEN_MAX && json_is_string(json_array_get(urls, i)); i++)
        buffer_printf(&servers, "%s,", json_string_value(json_array_get(urls, i)));
    if (servers.len > 0)
        return buffer_finish(&servers);
    report_error("%s lists no nodes; is it a lookup daemon?", display_url(d));
    return NULL;
}

/* A connection that is reconnecting still has its nodes, so the daemons' errors are not reported to it. */
static void on_nodes(struct transfer *t)
{
    struct node_finder *f = t->arg;
    struct daemon *d = &f->daemon;
    bool is_quiet = f->connection->open_count > 0;
    struct daemon_failure failure = {0};
    json_auto_t *answer = NULL;
    char *urls = NULL;

    d->taken_bytes = 0;
    if (is_quiet && t->status != 200)
        failure.status = COMMAND_NO_SERVER;
    else if (finish_request(d, &connect_request, t, &answer, &failure) == COMMAND_DONE)
        urls = read_node_urls(d, answer);
    transfer_fini(t);
    if (failure.status != COMMAND_DONE && d->at + 1 < d->urls.count) {
        d->at++;
        start_request(d, &connect_request, t);
        return;
    }
    if (failure.status != COMMAND_DONE && !is_quiet)
        give_up(d, &failure);
    if (urls == NULL) /* otherwise the daemon that has answered is asked first next time */
        d->at = 0;
    connection_use_servers(f->connection, urls);
    free(urls);
}

static void ask_for_nodes(struct connection_finder *finder)
{
    struct node_finder *f = (struct node_finder *)finder;

    if (f->transfer.curl == NULL)
        start_request(&f->daemon, &connect_request, &f->transfer);
}

static void free_finder(struct connection_finder *finder)
{
    struct node_finder *f = (struct node_finder *)finder;

    transfer_fini(&f->transfer);
    daemon_urls_free(&f->daemon.urls);
    free(f);
}

/* Returns NULL after reporting the error. */
static struct node_finder *new_finder(struct connection *c, const struct command_common *common,
                                      int64_t limit_ms)
{
    struct node_finder *f = malloc(sizeof *f);
    struct args_error error;

    report_need_memory(f != NULL);
    if (limit_ms == 0 || limit_ms > DAEMON_TIMEOUT_MS)
        limit_ms = DAEMON_TIMEOUT_MS;
    *f = (struct node_finder){
        .finder = {ask_for_nodes, free_finder},
        .connection = c,
        .common = *common,
        .daemon = {.timeout_ms = limit_ms, .common = &f->common, .is_finding_nodes = true},
        .transfer = {.on_done = on_nodes, .arg = f}};
    f->common.is_ca_inherited = true; /* --tlsca is meant for the nodes */
    if (daemon_urls_read(&f->daemon.urls, common->lookupd, NULL, &error))
        return f;
    free(f);
    report_error("%s", error.text);
    return NULL;
}

enum command_status daemon_start_sidecar(struct connection *c, const struct command_common *common,
                                         const char *name)
{
    struct node_finder *f = NULL;

    if (common->lookupd != NULL && (f = new_finder(c, common, 0)) == NULL)
        return COMMAND_USAGE;
    return connection_start(c, common, name, CONNECTION_TO_REGISTER, (struct connection_finder *)f);
}

enum command_status daemon_connect_to_node(struct connection *c,
                                           const struct command_common *common, const char *name,
                                           enum connection_use use, int64_t limit_ms)
{
    struct command_common with_nodes = *common;
    json_auto_t *answer = NULL;
    enum command_status status;
    struct node_finder *f;
    char *urls = NULL;

    if (common->lookupd == NULL)
        return connection_open(c, common, name, use, limit_ms);
    f = new_finder(c, common, limit_ms);
    if (f == NULL)
        return COMMAND_USAGE;
    status = daemon_fetch(&f->daemon, &connect_request, &answer);
    if (status == COMMAND_DONE) {
        with_nodes.server = urls = read_node_urls(&f->daemon, answer);
        status =
            urls != NULL ? connection_open(c, &with_nodes, name, use, limit_ms) : COMMAND_FAILED;
    }
    if (status == COMMAND_DONE) {
        c->options.server = NULL; /* it would outlive <urls> */
        c->finder = &f->finder;
    } else {
        free_finder(&f->finder);
    }
    free(urls);
    return status;
}
