#include "cli/client/connection.h"

#include "cli/base/interrupt.h"
#include "cli/base/quantity.h"
#include "cli/base/report.h"
#include "cli/base/time_limit.h"
#include "cli/client/credentials.h"
#include "cli/client/server_trust.h"
#include "cli/client/server_url.h"
#include "lib/base/clock.h"
#include "lib/base/ip_network.h"
#include "lib/base/minmax.h"
#include "lib/base/random.h"
#include "lib/base/secret.h"
#include "lib/base/text_file.h"
#include "lib/nats/subject.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#define TLS_SCHEME "tls://"
#define COMMA_HINT "(a comma in a password is written %2C)"
#define URL_SIZE 8192 /* with escaped credentials */
#define HOST_SIZE 256
#define NAMES_WAIT_MS 500
/* When the machine of its node vanishes, an instance has 5.5 s until lookup daemons let its check expire. libnats
 * reconnects after three PING intervals at most, and may then try another node on the same machine. */
#define REGISTER_PING_MS 1000
#define REGISTER_TIMEOUT_MS 2000

static const char default_url[] = CONNECTION_DEFAULT_URL;

/* A connection that is being opened. */
struct attempt {
    struct connection *connection;
    char *urls[CONNECTION_SERVERS_MAX];   /* for libnats, each allocated separately */
    bool are_cut[CONNECTION_SERVERS_MAX]; /* see server_url_is_cut() */
    int count;
    bool url_has_user;
    enum connection_use use;
    int64_t limit_ms;
};

static bool has_scheme(const char *url, const char *scheme)
{
    return strncasecmp(url, scheme, strlen(scheme)) == 0;
}

/* libnats ignores the scheme and would use plain TCP, for example for wss://. */
static bool check_scheme(const char *url)
{
    const char *scheme_end = strstr(url, "://");
    size_t len = scheme_end != NULL ? (size_t)(scheme_end - url) : 0;

    if (len == 0 || has_scheme(url, TLS_SCHEME) || has_scheme(url, "nats://"))
        return true;
    if (strcspn(url, ":@") < len)
        report_error("cannot read the server's URL: in a password '/' is written %%2F");
    else
        report_error("--server supports nats:// and tls:// URLs, not %.*s://", (int)len, url);
    return false;
}

/* Splits "nats://a:4222, b" at its commas, which changes <text>. Returns false after reporting the error. */
static bool read_servers(struct attempt *a, char *text)
{
    struct connection *c = a->connection;
    char *url = strtok_r(text, ", \t", &text);

    for (; url != NULL && a->count < CONNECTION_SERVERS_MAX; url = strtok_r(NULL, ", \t", &text)) {
        size_t used = strlen(c->servers);

        if (!check_scheme(url))
            return false;
        if (!credentials_are_escaped(url))
            return report_error("cannot read the server's URL: %s", CREDENTIALS_BAD_ESCAPE);
        a->url_has_user |= strchr(url, '@') != NULL;
        c->wants_tls |= has_scheme(url, TLS_SCHEME);
        a->are_cut[a->count] = server_url_is_cut(url, text);
        snprintf(c->servers + used, sizeof c->servers - used, "%s%s", a->count > 0 ? ", " : "",
                 a->are_cut[a->count] ? COMMA_HINT : server_url_address(url));
        a->urls[a->count] = credentials_translate_url(url, !credentials_are_given(&c->options));
        if (a->urls[a->count++] == NULL)
            return report_error("out of memory");
    }
    return (a->count > 0 && url == NULL) ||
           report_error("--server needs 1 to %d addresses, separated by commas",
                        CONNECTION_SERVERS_MAX);
}

static atomic_bool is_lost;
static atomic_bool has_ended;
static atomic_bool is_opening; /* without a time limit */
static bool is_left_open;

/* --- handshakes that hang --------------------------------------------------------------------- */

/* libnats has no time limit for a TLS handshake, and does not reveal its socket. But that is the only blocking TCP
 * socket that natter opens. So a thread looks for one that is silent while libnats connects, and breaks it. */
#define WATCHED_FILES 256
static bool is_inherited[WATCHED_FILES];

static bool is_blocking_connection(int fd, struct tcp_info *info)
{
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, info, &(socklen_t){sizeof *info}) == 0 &&
           info->tcpi_state == TCP_ESTABLISHED && (fcntl(fd, F_GETFL) & O_NONBLOCK) == 0;
}

static void *watch_handshakes(void *arg)
{
    for (;; sleep(1)) {
        for (int fd = 0; fd < WATCHED_FILES && (is_lost || is_opening); fd++) {
            struct tcp_info info;

            if (!is_inherited[fd] && is_blocking_connection(fd, &info) &&
                info.tcpi_last_data_recv > CONNECTION_TIMEOUT_MS)
                shutdown(fd, SHUT_RDWR);
        }
    }
    return arg;
}

static void begin_watching_handshakes(void)
{
    pthread_t thread;

    /* Other descriptors may belong to a running health check, and be reused. */
    for (int fd = 0; fd < WATCHED_FILES; fd++)
        is_inherited[fd] = is_blocking_connection(fd, &(struct tcp_info){0});
    if (pthread_create(&thread, NULL, watch_handshakes, NULL) == 0)
        pthread_detach(thread);
}

/* --- options ---------------------------------------------------------------------------------- */

static void on_disconnected(natsConnection *nats, void *arg)
{
    (void)arg;
    atomic_store(&is_lost, true);
    if (!natsConnection_IsClosed(nats) && !interrupt_received())
        report_notice("lost the connection to the server; reconnecting");
}

static void on_closed(natsConnection *nats, void *arg)
{
    (void)nats;
    (void)arg;
    atomic_store(&is_lost, false);
    atomic_store(&has_ended, true);
}

static void on_reconnected(natsConnection *nats, void *arg)
{
    char url[URL_SIZE] = "";

    atomic_store(&is_lost, false);
    natsConnection_GetConnectedUrl(nats, url, sizeof url);
    report_notice("reconnected to %s%s", server_url_address(url), (const char *)arg);
}

/* Without a handler, libnats prints errors itself. Dropped messages are reported here, because
 * the main thread may be blocked writing to standard output; it reports their number later.
 * connection_was_denied() reports rejected operations. */
static void on_error(natsConnection *nats, natsSubscription *sub, natsStatus status, void *arg)
{
    static atomic_flag has_warned = ATOMIC_FLAG_INIT;

    (void)nats;
    (void)sub;
    (void)arg;
    if (status == NATS_SLOW_CONSUMER && !atomic_flag_test_and_set(&has_warned))
        report_error("losing messages: they arrive faster than they can be printed");
}

static natsStatus set_reconnect(natsOptions *options, enum connection_use use)
{
    static char missed[] = "; messages published in the meantime were missed";
    static char nothing[] = "";
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    natsStatus s = natsOptions_SetMaxReconnect(options, -1);

    pthread_once(&once, begin_watching_handshakes);
    if (s == NATS_OK)
        s = natsOptions_SetReconnectWait(options, CONNECTION_RECONNECT_WAIT_MS);
    if (s == NATS_OK)
        s = natsOptions_SetDisconnectedCB(options, on_disconnected, NULL);
    if (s == NATS_OK)
        s = natsOptions_SetReconnectedCB(options, on_reconnected,
                                         use == CONNECTION_TO_LISTEN ? missed : nothing);
    if (s == NATS_OK && use == CONNECTION_TO_REGISTER)
        s = natsOptions_SetPingInterval(options, REGISTER_PING_MS);
    /* The connection's address becomes that of the instance, and many programs serve only IPv4. */
    if (s == NATS_OK && use == CONNECTION_TO_REGISTER)
        s = natsOptions_IPResolutionOrder(options, 46);
    if (s == NATS_OK)
        s = natsOptions_SetClosedCB(options, on_closed, NULL);
    /* One thread handles the messages of all subscriptions, in the order of their arrival. */
    if (s == NATS_OK)
        s = natsOptions_UseGlobalMessageDelivery(options, true);
    return s;
}

static bool is_ip_address(const char *host)
{
    return ip_parse(bytes_of_str(host), (uint8_t[16]){0}) > 0;
}

/* A server advertises other servers before TLS begins. An attacker on the network could therefore advertise its own
 * name, for which the system's CAs give it a certificate. So only the host names that the user has given count. */
static natsStatus trust_given_names(natsOptions *options, const struct attempt *a)
{
    struct server_url url;

    if (a->count == 0 || !server_url_parse(&url, a->urls[0]) || is_ip_address(url.host))
        return NATS_OK;
    if (a->count > 1)
        return natsOptions_SetIgnoreDiscoveredServers(options, true);
    a->connection->trusts_one_name = true;
    return natsOptions_SetExpectedHostname(options, url.host);
}

/* libnats ignores the scheme of URLs. SetSecure covers all servers, including those learned
 * later: libnats sends nothing to a server without TLS. */
static natsStatus set_tls(natsOptions *options, const struct attempt *a)
{
    const struct command_common *common = &a->connection->options;
    natsStatus s = NATS_OK;

    if (common->tls_ca != NULL)
        s = server_trust_only(options, common->tls_ca);
    else if (a->connection->wants_tls && (s = natsOptions_SetSecure(options, true)) == NATS_OK)
        s = trust_given_names(options, a);
    if (s == NATS_OK && common->tls_host != NULL)
        s = natsOptions_SetExpectedHostname(options, common->tls_host);
    if (s == NATS_OK && common->tls_cert != NULL)
        s = natsOptions_LoadCertificatesChain(options, common->tls_cert, common->tls_key);
    return s;
}

static bool sends_many(enum connection_use use)
{
    return use == CONNECTION_TO_PUBLISH_MANY || use == CONNECTION_TO_REQUEST_MANY;
}

static natsStatus set_options(natsOptions *options, const struct attempt *a, int64_t write_ms)
{
    const struct command_common *common = &a->connection->options;
    bool listens = a->use == CONNECTION_TO_LISTEN || a->use == CONNECTION_TO_REGISTER;
    bool reconnects = listens || sends_many(a->use);
    /* Each server has its share of the time, so that all of them can be tried. */
    uint64_t share_ms = max_of((uint64_t)a->limit_ms / max_of((uint64_t)a->count, 1), 1);
    uint64_t timeout_ms =
        a->use == CONNECTION_TO_REGISTER ? REGISTER_TIMEOUT_MS : CONNECTION_TIMEOUT_MS;
    char *name = credentials_escape(common->connection_name);
    natsStatus s = name != NULL ? natsOptions_SetName(options, name) : NATS_NO_MEMORY;

    free(name);
    if (s == NATS_OK)
        s = natsOptions_SetServers(options, (const char **)a->urls, a->count);
    /* Try the servers in the given order: a lookup daemon lists the best node first. A sidecar with a single name
     * shuffles its addresses, because libnats tries no further one after a node that accepts but hangs. */
    if (s == NATS_OK)
        s = natsOptions_SetNoRandomize(options, a->count > 1 || a->use != CONNECTION_TO_REGISTER);
    if (s == NATS_OK)
        s = credentials_set(common, options);
    if (s == NATS_OK)
        s = set_tls(options, a);
    if (s == NATS_OK && reconnects && (common->tls_ca != NULL || common->tls_cert != NULL))
        server_trust_reread_files(common);
    if (s == NATS_OK)
        s = natsOptions_SetTimeout(options, (int64_t)min_of(share_ms, timeout_ms));
    if (s == NATS_OK && !listens)
        s = natsOptions_SetWriteDeadline(options, write_ms);
    if (s == NATS_OK)
        s = natsOptions_SetErrorHandler(options, on_error, NULL);
    /* By default libnats passes small writes to a thread that waits a millisecond for more. */
    if (s == NATS_OK)
        s = natsOptions_SetSendAsap(options, a->use != CONNECTION_TO_PUBLISH &&
                                                 a->use != CONNECTION_TO_PUBLISH_MANY);
    /* Only a verbose client learns that a node has dropped a message, as at a rate limit. */
    if (s == NATS_OK && (a->use == CONNECTION_TO_PUBLISH || a->use == CONNECTION_TO_PUBLISH_MANY))
        s = natsOptions_SetVerbose(options, true);
    if (s == NATS_OK)
        s = reconnects ? set_reconnect(options, a->use)
                       : natsOptions_SetAllowReconnect(options, false);
    return s;
}

/* libnats does not read the -ERR that answers a verbose CONNECT, and only quotes it. Returns the server's text, or NULL
 * if the last error is another one. */
static const char *verbose_refusal(void)
{
    static const char begin[] = "Expected '+OK', got '-ERR '";
    static thread_local char text[256];
    const char *why = nats_GetLastError(NULL);

    if (why == nullptr || (why = strstr(why, begin)) == nullptr)
        return nullptr;
    why += sizeof begin - 1;
    snprintf(text, sizeof text, "%.*s", (int)strcspn(why, "'"), why);
    return text;
}

/* The last error text of libnats, without the location in its source code. */
static const char *libnats_error_text(natsStatus status)
{
    const char *why = nats_GetLastError(NULL);
    const char *place_end = why != NULL ? strstr(why, "): ") : NULL;

    if (verbose_refusal() != nullptr)
        return verbose_refusal();
    if (place_end != NULL && *why == '(')
        return place_end + 3;
    return why != NULL && *why != '\0' ? why : natsStatus_GetText(status);
}

/* Advice to append to the error text <why>. Empty if there is none. */
static const char *find_advice(const char *why)
{
    static const struct {
        const char *part;
        const char *advice;
    } known[] = {
        {"local issuer certificate", "; --tlsca names a file with CA certificates"},
        {"self-signed certificate", "; --tlsca names a file with CA certificates"},
        {"loading trusted certificates", "; --tlsca takes a file of certificates in PEM format"},
        {"hostname mismatch", "; use a name in --server that the certificate contains"},
        {"IP address mismatch", "; use a name in --server that the certificate contains"},
        {"instead of 'INFO'", "; that port is not for clients, which use 4222 by default"},
        {"aximum control line",
         "; the JWT of --creds may be too long: raise max_control_line on the server"},
        {"aximum account active", "; the account has reached its connection limit"},
        {"handshake error: (null)", "; the server may require --tlscert and --tlskey"},
    };

    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (strstr(why, known[i].part) != NULL)
            return known[i].advice;
    }
    return "";
}

/* --- host names that cannot be resolved ------------------------------------------------------- */

/* The host in <url>. Empty for an IPv6 address. */
static struct bytes host_of(const char *url)
{
    const char *address = server_url_address(url);

    return bytes_of(address, *address == '[' ? 0 : strcspn(address, ":/"));
}

/* libnats does not report that a name cannot be resolved. So after a failure, resolve the names
 * again for at most NAMES_WAIT_MS, and write " (cannot resolve NAME: REASON)" or nothing to
 * <out>. */
static void explain_names(const struct attempt *attempt, char *out, size_t size)
{
    /* Static, because the resolver may use them after this function returns. */
    static char hosts[CONNECTION_SERVERS_MAX][HOST_SIZE];
    static struct gaicb requests[CONNECTION_SERVERS_MAX];
    struct gaicb *list[CONNECTION_SERVERS_MAX];
    uint64_t deadline_ns = clock_now_ns() + NAMES_WAIT_MS * CLOCK_NS_PER_MS;

    *out = '\0';
    for (int i = 0; i < attempt->count; i++) {
        if (gai_error(&requests[i]) == EAI_INPROGRESS)
            return; /* from an earlier attempt */
    }
    for (int i = 0; i < attempt->count; i++) {
        if (requests[i].ar_result != NULL)
            freeaddrinfo(requests[i].ar_result);
        snprintf(hosts[i], HOST_SIZE, "%.*s", BYTES_ARG(host_of(attempt->urls[i])));
        requests[i] = (struct gaicb){.ar_name = hosts[i]};
        list[i] = *hosts[i] != '\0' && !attempt->are_cut[i] ? &requests[i] : NULL;
    }
    if (getaddrinfo_a(GAI_NOWAIT, list, attempt->count, NULL) != 0)
        return;
    for (int i = 0; i < attempt->count && *out == '\0'; i++) {
        int code = list[i] != NULL ? gai_error(list[i]) : 0;
        uint64_t now_ns = clock_now_ns();

        if (code == EAI_INPROGRESS && now_ns < deadline_ns) {
            struct timespec left = {.tv_nsec = (long)(deadline_ns - now_ns)};

            gai_suspend((const struct gaicb *const *)&list[i], 1, &left);
            code = gai_error(list[i]);
        }
        if (code != 0)
            snprintf(out, size, " (cannot resolve %.255s: %s)", hosts[i],
                     code == EAI_INPROGRESS ? "no answer from DNS" : gai_strerror(code));
    }
}

/* --- connecting, and reporting why it failed -------------------------------------------------- */

/* <limit> is the time that has passed, such as "5s"; or "". */
static void report_no_answer(const struct attempt *attempt, const char *limit)
{
    const struct connection *c = attempt->connection;
    char names[HOST_SIZE + 64];

    explain_names(attempt, names, sizeof names);
    report_error(
        "no server answers at %s%s%s%s%s", c->servers, *limit != '\0' ? " within " : "", limit,
        names, c->options.server == default_url ? "; set --server or NATS_URL to its address" : "");
}

static void report_timeout(void *arg)
{
    const struct attempt *attempt = arg;

    report_no_answer(attempt, quantity_duration(attempt->limit_ms).text);
}

static const char *login_error_text(const struct attempt *attempt)
{
    const struct command_common *c = &attempt->connection->options;

    if (c->creds != NULL)
        return "the server does not accept these credentials: the user may be expired or revoked, "
               "or the account not pushed to the server; the server's log has the reason";
    if (c->nkey != NULL)
        return "the server does not accept this key";
    if (c->password != NULL)
        return "wrong user or password";
    if (c->user != NULL || c->token != NULL)
        return "the server does not accept this token; its log has the reason, such as the expiry";
    if (attempt->url_has_user)
        return "the server does not accept the credentials in the URL";
    return "the server requires a user and password, a token, --nkey or --creds";
}

static enum command_status explain_failure(const struct attempt *attempt, natsStatus status)
{
    const char *servers = attempt->connection->servers;
    const char *why = verbose_refusal();

    if (why != nullptr && (strcasestr(why, "authorization violation") != nullptr ||
                           strcasestr(why, "authentication") != nullptr))
        status = NATS_CONNECTION_AUTH_FAILED;
    switch (status) {
    case NATS_NO_SERVER:
    case NATS_TIMEOUT:
        report_no_answer(attempt, "");
        return COMMAND_NO_SERVER;
    case NATS_CONNECTION_AUTH_FAILED:
        report_error("cannot connect to %s: %s (%s)", servers, login_error_text(attempt),
                     libnats_error_text(status));
        return COMMAND_NO_SERVER;
    case NATS_SECURE_CONNECTION_WANTED:
        report_error("cannot connect to %s: the server does not require TLS, but tls://, --tlsca "
                     "or --tlscert does",
                     servers);
        return COMMAND_NO_SERVER;
    case NATS_ADDRESS_MISSING:
    case NATS_INVALID_ARG:
        /* Do not show the address: it may be a user and a password without a host. */
        report_error("cannot read the server's address; write host, host:port or nats://host:port"
                     "%s",
                     strstr(servers, COMMA_HINT) != NULL ? " " COMMA_HINT : "");
        return COMMAND_USAGE;
    case NATS_NO_MEMORY:
        return report_failure(COMMAND_FAILED, "out of memory");
    default:
        why = libnats_error_text(status);
        report_error("cannot connect to %s: %s%s", servers, why, find_advice(why));
        return COMMAND_NO_SERVER;
    }
}

/* Returns false if <option> names a file that cannot be read, after reporting the error: libnats
 * does not report the reason. */
/* OpenSSL reads the file later, but does not say what is wrong with it. */
static bool check_file(const char *option, const char *name)
{
    TEXT_FILE_AUTO char *text = NULL;
    const char *reason;
    struct stat status;

    if (name == NULL)
        return true;
    if (stat(name, &status) != 0)
        reason = strerror(errno);
    else if (S_ISFIFO(status.st_mode))
        return true; /* it can be read only once */
    else
        text = text_file_read(name, TEXT_FILE_PEM_BYTES_MAX, TEXT_FILE_ANY, &reason);
    return text != nullptr || report_error("%s: cannot read %s: %s", option, name, reason);
}

const char *connection_urls(const struct command_common *common)
{
    const char *variable = credentials_read_variable("NATS_URL");

    if (common->server != NULL)
        return common->server;
    return variable != NULL ? variable : default_url;
}

/* Fills in missing options from the variables of the `nats` command. Returns false if the files for TLS cannot be
 * used, after reporting the error. */
static bool add_variables(struct command_common *common)
{
    common->server = connection_urls(common);
    credentials_inherit_tls_variables(common);
    if ((common->tls_cert == NULL) != (common->tls_key == NULL))
        return report_error("set both NATS_CERT and NATS_KEY, or neither");
    return check_file("--tlsca", common->tls_ca) && check_file("--tlscert", common->tls_cert) &&
           check_file("--tlskey", common->tls_key);
}

static natsStatus connect_in_time(struct attempt *a, natsOptions *options)
{
    natsStatus s;

    is_opening = a->use == CONNECTION_TO_REGISTER;
    if (!is_opening && !time_limit_set(a->limit_ms, COMMAND_NO_SERVER, report_timeout, a))
        return NATS_NO_MEMORY;
    do
        s = natsConnection_Connect(&a->connection->nats, options);
    while (s != NATS_OK && credentials_need_retry());
    if (!is_opening)
        time_limit_clear();
    is_opening = false;
    return s;
}

enum command_status connection_open(struct connection *c, const struct command_common *common,
                                    const char *name, enum connection_use use, int64_t limit_ms)
{
    struct attempt a = {.connection = c, .use = use, .limit_ms = limit_ms};
    enum command_status result = COMMAND_USAGE;
    char *urls = strdup(connection_urls(common));

    if (urls == NULL)
        return report_failure(COMMAND_FAILED, "out of memory");
    if (limit_ms == 0 || limit_ms > CONNECTION_OPEN_MS)
        a.limit_ms = CONNECTION_OPEN_MS;
    *c = (struct connection){.options = *common};
    if (common->connection_name == NULL)
        c->options.connection_name = name;
    atomic_store(&has_ended, false);
    if (add_variables(&c->options) && read_servers(&a, urls) &&
        credentials_choose(&c->options, a.url_has_user)) {
        natsOptions *options = NULL;
        natsStatus s = natsOptions_Create(&options);

        c->is_pod = credentials_write_inbox_prefix(&c->options, c->inbox_prefix);
        /* A JWT begins with "eyJ", and can also be part of a URL. */
        c->asks_for_prefix =
            !c->is_pod &&
            strstr(c->options.token != NULL ? c->options.token : c->options.server, "eyJ") != NULL;
        c->wants_tls |= c->options.tls_ca != NULL || c->options.tls_cert != NULL;
        if (s == NATS_OK)
            s = set_options(options, &a, limit_ms);
        if (s == NATS_OK && sends_many(use))
            s = natsStatistics_Create(&c->stats);
        if (s == NATS_OK)
            s = connect_in_time(&a, options);
        if (s != NATS_OK)
            natsStatistics_Destroy(c->stats);
        result = s == NATS_OK ? COMMAND_DONE : explain_failure(&a, s);
        natsOptions_Destroy(options);
    }
    if (result == COMMAND_DONE && use == CONNECTION_TO_REGISTER && a.count > 0)
        c->first_url = strdup(a.urls[0]);
    while (a.count > 0)
        secret_free(a.urls[--a.count]);
    explicit_bzero(urls, strlen(c->options.server));
    free(urls);
    return result;
}

/* While the first connection is lost, this one may be the last, and closing it would deregister the instance. */
static void leave_draining_node(natsConnection *nats, void *arg)
{
    (void)arg;
    if (!is_lost)
        natsConnection_Close(nats);
}

bool connection_open_standby(struct connection *c, const struct connection *first,
                             const char *address, const char *host)
{
    char url[URL_SIZE];
    const struct attempt a = {.connection = c,
                              .urls = {url},
                              .count = 1,
                              .use = CONNECTION_TO_REQUEST,
                              .limit_ms = REGISTER_TIMEOUT_MS};
    natsOptions *options = NULL;
    struct server_url given;
    bool is_open;

    if (first->first_url == NULL || !server_url_parse(&given, first->first_url))
        return false;
    *c = (struct connection){
        .options = first->options, .wants_tls = first->wants_tls, .is_standby = true};
    /* Like libnats, expect the given name in the certificate of a node that advertises an IP address. */
    if (is_ip_address(host) || first->trusts_one_name)
        host = given.host;
    if (c->options.tls_host == NULL && !is_ip_address(host))
        c->options.tls_host = host;
    snprintf(url, sizeof url, "%.*s%s", BYTES_ARG(given.login), address);
    is_opening = true;
    is_open =
        natsOptions_Create(&options) == NATS_OK && set_options(options, &a, 0) == NATS_OK &&
        natsOptions_SetPingInterval(options, REGISTER_PING_MS) == NATS_OK &&
        /* After a failed login, libnats would otherwise go on to a node that this one advertises. */
        natsOptions_SetIgnoreDiscoveredServers(options, true) == NATS_OK &&
        natsOptions_SetLameDuckModeCB(options, leave_draining_node, NULL) == NATS_OK &&
        natsConnection_Connect(&c->nats, options) == NATS_OK;
    is_opening = false;
    c->options.tls_host = NULL; /* it would outlive <host> */
    natsOptions_Destroy(options);
    explicit_bzero(url, sizeof url);
    return is_open;
}

/* Unlike <is_lost>, which a callback sets later, this changes before libnats writes to a new socket. */
static uint64_t count_reconnects(struct connection *c)
{
    uint64_t count = 0;

    natsConnection_GetStats(c->nats, c->stats);
    natsStatistics_GetCounts(c->stats, NULL, NULL, NULL, NULL, &count);
    return count;
}

void connection_await(struct connection *c)
{
    if (c->stats == NULL)
        return;
    while (is_lost || natsConnection_IsReconnecting(c->nats))
        nats_Sleep(INTERRUPT_POLL_MS);
    c->reconnect_count = count_reconnects(c);
}

bool connection_was_interrupted(struct connection *c, natsStatus status)
{
    if (c->stats == NULL)
        return false;
    if (status == NATS_IO_ERROR)
        nats_Sleep(INTERRUPT_POLL_MS); /* libnats reconnects only when its reader fails, too */
    return status == NATS_IO_ERROR || is_lost || natsConnection_IsReconnecting(c->nats) ||
           count_reconnects(c) != c->reconnect_count;
}

bool connection_is_lost(void)
{
    return atomic_load(&is_lost);
}

bool connection_has_ended(void)
{
    return atomic_load(&has_ended);
}

bool connection_is_left_open(void)
{
    return is_left_open;
}

const char *connection_inbox_prefix(struct connection *c)
{
    natsSubscription *sub = NULL;
    natsMsg *msg = NULL;

    /* Only the node knows which claim names the user. Other servers send nothing, so the default stays. */
    if (c->asks_for_prefix && natsConnection_SubscribeSync(&sub, c->nats, USER_INBOX) == NATS_OK &&
        natsConnection_FlushTimeout(c->nats, CONNECTION_TIMEOUT_MS) == NATS_OK &&
        natsSubscription_NextMsg(&msg, sub, 0) == NATS_OK &&
        strcmp(natsMsg_GetSubject(msg), USER_INBOX) != 0 && /* not from another client */
        natsMsg_GetDataLength(msg) > 0)
        snprintf(c->inbox_prefix, sizeof c->inbox_prefix, "%s", natsMsg_GetData(msg));
    c->asks_for_prefix = false;
    natsMsg_Destroy(msg);
    natsSubscription_Destroy(sub);
    return c->inbox_prefix;
}

natsStatus connection_make_inbox(struct connection *c, const char *prefix,
                                 char out[CONNECTION_INBOX_SIZE])
{
    unsigned long long random[2];

    /* natsInbox_Create() counts upwards, so a responder could forge the replies to later requests. */
    if (!random_secure(random, sizeof random))
        return NATS_SYS_ERROR;
    snprintf(out, CONNECTION_INBOX_SIZE, "%s.%016llx%016llx",
             prefix != NULL ? prefix : connection_inbox_prefix(c), random[0], random[1]);
    return NATS_OK;
}

void connection_unsubscribe(struct connection *c, natsSubscription *sub)
{
    if (!c->is_standby && connection_is_lost())
        return; /* the connection and its subscriptions are left open */
    natsSubscription_Unsubscribe(sub);
    natsSubscription_Destroy(c->ended);
    c->ended = sub;
}

void connection_keep(struct connection *c, natsSubscription *sub)
{
    assert(c->kept_count < CONNECTION_KEPT_MAX);
    c->kept[c->kept_count++] = sub;
}

void connection_close(struct connection *c)
{
    secret_free(c->first_url);
    natsStatistics_Destroy(c->stats);
    if (!c->is_standby && connection_is_lost()) {
        is_left_open = true;
        return;
    }
    natsConnection_Close(c->nats);
    natsSubscription_Destroy(c->failing);
    natsSubscription_Destroy(c->ended);
    for (size_t i = 0; i < c->kept_count; i++)
        natsSubscription_Destroy(c->kept[i]);
    natsConnection_Destroy(c->nats);
}

bool connection_was_denied(struct connection *c)
{
    const char *text = NULL;

    if (natsConnection_GetLastError(c->nats, &text) != NATS_NOT_PERMITTED)
        return false;
    report_error("the server refused: %s", text != NULL ? text : "no permission");
    return true;
}

enum command_status connection_failed(struct connection *c, natsStatus status, const char *doing)
{
    const char *text = NULL;

    if (status == NATS_TIMEOUT) {
        report_error("cannot %s: the server at %s did not answer in time", doing, c->servers);
        return COMMAND_TIMED_OUT;
    }
    if (status == NATS_MAX_PAYLOAD) {
        report_error("cannot %s: the server accepts at most %lld bytes in a message", doing,
                     (long long)natsConnection_GetMaxPayload(c->nats));
        return COMMAND_FAILED;
    }
    natsConnection_GetLastError(c->nats, &text);
    if (text == NULL || *text == '\0')
        text = natsStatus_GetText(status);
    return report_failure(COMMAND_FAILED, "cannot %s: %s", doing, text);
}

enum command_status connection_confirm(struct connection *c, int64_t timeout_ms)
{
    natsStatus s;

    if (connection_is_lost()) {
        report_error("cannot confirm that the server received everything: the connection is lost");
        return COMMAND_FAILED;
    }
    s = natsConnection_FlushTimeout(c->nats, timeout_ms);
    if (s != NATS_OK)
        return connection_failed(c, s, "confirm that the server received everything");
    return connection_was_denied(c) ? COMMAND_FAILED : COMMAND_DONE;
}
