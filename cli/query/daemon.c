#include "cli/query/daemon.h"

#include "cli/base/report.h"
#include "cli/client/credentials.h"
#include "lib/base/clock.h"
#include "lib/base/system_file.h"
#include "lib/json/read.h"
#include "lib/nats/version.h"

#include <ctype.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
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
    d.curl = curl_easy_init(); /* send_request() fails if it is NULL */
    options->opened = &d;
    if (check_tls_options(&d))
        status = command->run(options);
    options->opened = NULL;
    curl_easy_cleanup(d.curl);
    curl_global_cleanup();
    daemon_urls_free(&d.urls);
    return status;
}

static const char *display_url(const struct daemon *d)
{
    return d->urls.items[d->at].shown;
}

/* NULL keeps the default. */
static bool set_text_option(CURL *curl, CURLoption option, const char *text)
{
    return text == NULL || curl_easy_setopt(curl, option, text) == CURLE_OK;
}

/* Options come first, then the URL, then variables. Returns the daemon's URL, with its own credentials if they count.
 * NULL if memory runs out. */
static const char *set_login(const struct daemon *d)
{
    const struct daemon_url *url = &d->urls.items[d->at];
    const char *user = d->is_finding_nodes ? NULL : d->common->user;
    const char *password = d->is_finding_nodes ? NULL : d->common->password;
    const char *token = d->is_finding_nodes ? NULL : d->common->token;
    bool is_set;

    if (user == NULL && password == NULL && token == NULL && strcmp(url->base, url->shown) != 0)
        return url->base;
    if (user == NULL)
        user = credentials_read_variable(DAEMON_USER_VARIABLE);
    if (password == NULL)
        password = credentials_read_variable(DAEMON_PASSWORD_VARIABLE);
    if (user == NULL && token == NULL)
        token = credentials_read_variable(DAEMON_TOKEN_VARIABLE);
    if (token != NULL) {
        is_set = curl_easy_setopt(d->curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER) == CURLE_OK &&
                 set_text_option(d->curl, CURLOPT_XOAUTH2_BEARER, token);
    } else {
        is_set = set_text_option(d->curl, CURLOPT_USERNAME, user) &&
                 set_text_option(d->curl, CURLOPT_PASSWORD, password);
    }
    return !is_set ? NULL : user != NULL || token != NULL ? url->shown : url->base;
}

/* Returning anything but <size> ends the transfer with CURLE_WRITE_ERROR. */
static size_t append_body(char *data, size_t one, size_t size, void *arg)
{
    struct buffer *body = arg;

    if (body != NULL)
        buffer_put(body, bytes_of(data, one * size));
    return body != NULL && body->has_failed ? 0 : size;
}

CURLcode daemon_transfer(CURL *curl, const char *url, const char *ca_file, int64_t timeout_ms,
                         struct buffer *body, long *http_status)
{
    CURLcode code;

    if (url == NULL || !set_text_option(curl, CURLOPT_URL, url) ||
        !set_text_option(curl, CURLOPT_USERAGENT, "natter/" NATTER_RELEASE) ||
        !set_text_option(curl, CURLOPT_PROTOCOLS_STR, "http,https") ||
        !set_text_option(curl, CURLOPT_PROXY, "") ||
        !set_text_option(curl, CURLOPT_CAINFO,
                         ca_file != NULL ? ca_file : system_file_ca_certificates()) ||
        !set_text_option(curl, CURLOPT_CAPATH, system_file_ca_dirs()))
        return CURLE_OUT_OF_MEMORY;
    if (ca_file != nullptr) /* libcurl has a directory by default, too */
        curl_easy_setopt(curl, CURLOPT_CAPATH, (const char *)nullptr);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, append_body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, body);
    code = curl_easy_perform(curl);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, http_status);
    return code;
}

/* A system without CA certificates is no error. */
static CURLcode add_system_cas(CURL *, void *context, void *)
{
    SSL_CTX_load_verify_file(context, system_file_ca_certificates());
    if (system_file_ca_dirs() != nullptr)
        SSL_CTX_load_verify_dir(context, system_file_ca_dirs());
    ERR_clear_error();
    return CURLE_OK;
}

void daemon_trust_system_cas(CURL *curl)
{
    curl_easy_setopt(curl, CURLOPT_SSL_CTX_FUNCTION, add_system_cas);
}

CURLcode daemon_transfer_as_user(CURL *curl, const char *url, const struct command_common *common,
                                 int64_t timeout_ms, struct buffer *body, long *http_status)
{
    struct command_common files = *common;

    credentials_inherit_tls_variables(&files);
    if (!set_text_option(curl, CURLOPT_SSLCERT, files.tls_cert) ||
        !set_text_option(curl, CURLOPT_SSLKEY, files.tls_key))
        return CURLE_OUT_OF_MEMORY;
    if (files.tls_ca != nullptr && files.is_ca_inherited)
        daemon_trust_system_cas(curl);
    return daemon_transfer(curl, url, files.tls_ca, timeout_ms, body, http_status);
}

/* The caller frees the result. NULL if memory runs out. */
static char *make_url(const char *base, const struct daemon_request *q)
{
    struct buffer url;

    buffer_init(&url, SIZE_MAX);
    buffer_printf(&url, "%s%s%s", base, q->path, q->item != NULL ? "/" : "");
    if (q->item != NULL)
        daemon_url_put_escaped(&url, bytes_of_str(q->item));
    if (q->part != nullptr)
        buffer_printf(&url, "/%s", q->part);
    if (q->action != NULL)
        buffer_printf(&url, "/%s", q->action);
    if (*q->query != '\0') {
        buffer_put_str(&url, "?");
        for (size_t i = 0; i < DAEMON_FILTERS_MAX; i++)
            daemon_url_put_argument(&url, q->filters[i][0], q->filters[i][1]);
        daemon_url_put_argument(&url, "account", q->account);
        daemon_url_put_argument(&url, "cluster", q->cluster);
        buffer_put_str(&url, q->query);
    }
    return buffer_finish(&url);
}

static CURLcode send_request(const struct daemon *d, const struct daemon_request *q,
                             struct buffer *body, long *http_status)
{
    const char *base;
    CURLcode code;
    char *url;

    if (d->curl == NULL)
        return CURLE_OUT_OF_MEMORY;
    curl_easy_reset(d->curl);
    base = set_login(d);
    if (base == NULL ||
        !set_text_option(d->curl, CURLOPT_POSTFIELDS, q->action != NULL ? "" : NULL))
        return CURLE_OUT_OF_MEMORY;
    curl_easy_setopt(d->curl, CURLOPT_PATH_AS_IS, 1L); /* a node's name may be ".." */
    curl_easy_setopt(d->curl, CURLOPT_QUICK_EXIT, 1L); /* do not wait for DNS when closing */
    curl_easy_setopt(d->curl, CURLOPT_CONNECTTIMEOUT_MS, (long)d->timeout_ms);
    url = make_url(base, q);
    code = daemon_transfer_as_user(d->curl, url, d->common, d->timeout_ms + q->wait_ms, body,
                                   http_status);
    free(url);
    return code;
}

/* Whether the daemon has accepted the connection. A reused connection has no connect time, but a
 * request size. */
static bool is_connected(CURL *curl)
{
    curl_off_t connect_us = 0;
    long request_bytes = 0;

    curl_easy_getinfo(curl, CURLINFO_CONNECT_TIME_T, &connect_us);
    curl_easy_getinfo(curl, CURLINFO_REQUEST_SIZE, &request_bytes);
    return connect_us > 0 || request_bytes > 0;
}

void daemon_explain_curl_error(CURL *curl, CURLcode code, struct daemon_failure *failure)
{
    struct reason reason = {code, COMMAND_NO_SERVER, curl_easy_strerror(code)};
    long system_errno = 0;

    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++) {
        if (reasons[i].code == code)
            reason = reasons[i];
    }
    curl_easy_getinfo(curl, CURLINFO_OS_ERRNO, &system_errno);
    if (code == CURLE_COULDNT_CONNECT && system_errno != 0)
        reason.text = strerror((int)system_errno);
    if (code == CURLE_OPERATION_TIMEDOUT && is_connected(curl))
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

/* Sends the request to the current daemon. Sets *failure if the next daemon should be tried. */
static enum command_status request_from_current(struct daemon *d, const struct daemon_request *q,
                                                json_t **out, struct daemon_failure *failure)
{
    enum command_status status = COMMAND_FAILED;
    long http_status = 0;
    struct buffer body;
    CURLcode code;

    buffer_init(&body, DAEMON_ANSWERS_BYTES_MAX - d->taken_bytes);
    code = send_request(d, q, &body, &http_status);
    if (body.has_failed) {
        report_error("the response from %s is larger than %zu MiB; use --limit to request less",
                     display_url(d), DAEMON_ANSWERS_BYTES_MAX >> 20);
    } else if (code == CURLE_OK) {
        status = read_answer(d, q, http_status, buffer_bytes(&body), out, failure);
    } else {
        daemon_explain_curl_error(d->curl, code, failure);
    }
    buffer_fini(&body);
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
        enum command_status status = request_from_current(d, q, out, &failure);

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
        poll(NULL, 0, DAEMON_RETRY_MS);
    }
}

/* Appends the URLs of the best nodes to <servers>, in the format of --server. */
static enum command_status fetch_node_urls(struct daemon *d, struct buffer *servers)
{
    json_auto_t *answer = NULL;
    enum command_status status =
        daemon_fetch(d, &(struct daemon_request){.path = "/connect"}, &answer);
    const json_t *urls = json_object_get(answer, "urls");

    for (size_t i = 0; i < CONNECTION_SERVERS_MAX && json_is_string(json_array_get(urls, i)); i++)
        buffer_printf(servers, "%s,", json_string_value(json_array_get(urls, i)));
    if (status == COMMAND_DONE && servers->len == 0)
        return report_failure(COMMAND_FAILED, "%s lists no nodes; is it a lookup daemon?",
                              display_url(d));
    return status;
}

enum command_status daemon_connect_to_node(struct connection *c,
                                           const struct command_common *common, const char *name,
                                           enum connection_use use, int64_t limit_ms)
{
    struct command_common for_daemon = *common;
    struct daemon d = {.timeout_ms = limit_ms, .common = &for_daemon, .is_finding_nodes = true};
    struct command_common with_nodes = *common;
    enum command_status status;
    struct args_error error;
    struct buffer servers;
    char *urls;

    if (common->lookupd == NULL)
        return connection_open(c, common, name, use, limit_ms);
    if (!daemon_urls_read(&d.urls, common->lookupd, NULL, &error))
        return report_failure(COMMAND_USAGE, "%s", error.text);
    if (limit_ms == 0 || limit_ms > DAEMON_TIMEOUT_MS)
        d.timeout_ms = DAEMON_TIMEOUT_MS;
    for_daemon.is_ca_inherited = true; /* --tlsca is meant for the nodes */
    buffer_init(&servers, SIZE_MAX);
    d.curl = curl_easy_init();
    status = fetch_node_urls(&d, &servers);
    curl_easy_cleanup(d.curl);
    daemon_urls_free(&d.urls);

    urls = buffer_finish(&servers);
    with_nodes.server = urls;
    if (status == COMMAND_DONE)
        status = urls != NULL ? connection_open(c, &with_nodes, name, use, limit_ms)
                              : report_failure(COMMAND_FAILED, "out of memory");
    c->options.server = NULL; /* it would outlive <urls> */
    free(urls);
    return status;
}
