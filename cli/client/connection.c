#include "cli/client/connection.h"

#include "cli/base/interrupt.h"
#include "cli/base/quantity.h"
#include "cli/base/report.h"
#include "cli/client/host_lookup.h"
#include "cli/client/server_trust.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/base/random.h"
#include "lib/nats/subject.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sodium.h>
#include <stdio.h>
#include <unistd.h>

/* A connection leaves a silent server after three PING intervals. When the machine of its node vanishes, an instance
 * has 5.5 s until lookup daemons let its check expire, and may first try another node on the same machine. */
constexpr uint64_t PING_MS = 4000;
constexpr uint64_t REGISTER_PING_MS = 1000;
constexpr int64_t REGISTER_TIMEOUT_MS = 2000;
constexpr size_t BLOCK_BYTES = 64 << 10; /* of one read, and of collected output */

#define NO_INFO " instead of 'INFO'; that port is not for clients, which use 4222 by default"

static const char default_url[] = CONNECTION_DEFAULT_URL;

static void try_next(struct connection *c);

static bool reconnects(const struct connection *c)
{
    return c->use >= CONNECTION_TO_PUBLISH_MANY && c->use != CONNECTION_TO_STAND_BY;
}

static bool publishes(const struct connection *c)
{
    return c->use == CONNECTION_TO_PUBLISH || c->use == CONNECTION_TO_PUBLISH_MANY;
}

static bool registers(const struct connection *c)
{
    return c->use >= CONNECTION_TO_REGISTER;
}

/* --- failures --------------------------------------------------------------------------------- */

/* <limit> is the time that has passed, such as "5s"; or "". */
static void report_failed_round(const struct connection *c, const char *limit)
{
    const char *servers = c->servers.shown;
    const char *advice = "";

    if (strcasestr(c->error, "maximum control line") != nullptr)
        advice = "; the JWT of --creds may be too long: raise max_control_line on the server";
    else if (strcasestr(c->error, "maximum account active") != nullptr)
        advice = "; the account has reached its connection limit";

    if (*c->error == '\0') {
        report_error("no server answers at %s%s%s%s%s", servers, *limit != '\0' ? " within " : "",
                     limit, c->unresolved,
                     c->options.server == default_url ? "; set --server or NATS_URL to its address"
                                                      : "");
    } else if (nats_client_classify_error(c->error) == NATS_ERROR_LOGIN) {
        report_error("cannot connect to %s: %s (%s)", servers,
                     credentials_explain_refusal(&c->options, c->servers.has_user), c->error);
    } else {
        report_error("cannot connect to %s: %s%s", servers, c->error, advice);
    }
}

static void note_unresolved(struct connection *c, const char *reason)
{
    struct url url;

    server_list_parse(c->servers.items[0].url, &url);
    if (*c->unresolved == '\0' && !c->servers.items[0].is_cut)
        snprintf(c->unresolved, sizeof c->unresolved, " (cannot resolve %s: %.40s)", url.host,
                 reason);
}

static void close_socket(struct connection *c)
{
    ev_io_stop(loop_get(), &c->reader);
    ev_io_stop(loop_get(), &c->writer);
    ev_timer_stop(loop_get(), &c->timer);
    host_lookup_cancel(c->lookup);
    c->lookup = nullptr;
    SSL_free(c->ssl);
    c->ssl = nullptr;
    if (c->fd >= 0)
        close(c->fd);
    c->fd = -1;
    buffer_fini(&c->in);
    nats_client_reset(&c->client);
}

static void end_connection(struct connection *c)
{
    close_socket(c);
    ev_prepare_stop(loop_get(), &c->sender);
    c->state = CONNECTION_HAS_ENDED;
}

static void await_round(struct connection *c)
{
    c->state = CONNECTION_WAITS;
    loop_set_timer(&c->timer, c->round_ns);
}

/* Gives up the socket, and goes on with the next address. <error> may be nullptr. */
static void fail(struct connection *c, const char *error)
{
    if (error != nullptr)
        snprintf(c->error, sizeof c->error, "%s", error);
    close_socket(c);
    if (!connection_is_open(c)) {
        try_next(c);
    } else if (!reconnects(c)) {
        end_connection(c);
    } else {
        if (!interrupt_received())
            report_notice("lost the connection to the server; reconnecting");
        server_list_rotate(&c->servers);
        await_round(c);
    }
}

/* The socket has ended, or TLS has failed. */
static void fail_with_socket(struct connection *c)
{
    char text[sizeof c->error];

    if (c->ssl != nullptr && server_trust_explain(c->ssl, text, sizeof text))
        fail(c, text);
    else
        fail(c, c->state == CONNECTION_GREETS ? "the server has closed the connection" : nullptr);
}

/* --- finding an address ----------------------------------------------------------------------- */

static bool is_accepted(const struct connection *c, const char *server_id)
{
    return c->hooks.accepts == nullptr || c->hooks.accepts(c->hooks.arg, c->address, server_id);
}

/* Returns false if the attempt has failed at once. */
static bool dial(struct connection *c)
{
    socklen_t size = c->peer.any.sa_family == AF_INET ? sizeof c->peer.v4 : sizeof c->peer.v6;
    size_t share_count = registers(c) ? 1 : c->address_count + 1;
    char ip[NI_MAXHOST] = "";

    getnameinfo(&c->peer.any, size, ip, sizeof ip, nullptr, 0, NI_NUMERICHOST);
    url_write_address(c->address, ip, ntohs(c->peer.v4.sin_port));
    if (!is_accepted(c, nullptr))
        return false;
    c->fd = socket(c->peer.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (c->fd < 0 || (connect(c->fd, &c->peer.any, size) != 0 && errno != EINPROGRESS)) {
        close_socket(c);
        return false;
    }
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    c->state = CONNECTION_DIALS; /* the server speaks first, so only input is awaited */
    ev_io_set(&c->reader, c->fd, EV_READ);
    ev_io_set(&c->writer, c->fd, EV_WRITE);
    ev_io_start(loop_get(), &c->reader);
    /* Until its server greets, an address has only a share of the time, so that a silent one leaves some for the
     * others. A sidecar has no overall limit, and its attempts are short already. */
    c->attempt_ns = loop_after(c->attempt_ms);
    loop_set_timer(&c->timer, loop_after(c->attempt_ms / (int64_t)share_count));
    return true;
}

/* Puts the addresses of <family> before the known ones. Sidecars shuffle them, to spread over the nodes of a name. */
static void add_addresses(struct connection *c, const struct addrinfo *list, int family)
{
    size_t first = c->address_count;

    for (; list != nullptr && c->address_count < CONNECTION_ADDRESSES_MAX; list = list->ai_next) {
        size_t at = first;

        if ((family != AF_UNSPEC && list->ai_family != family) || list->ai_addrlen > sizeof c->peer)
            continue;
        if (registers(c))
            at += randombytes_uniform((uint32_t)(c->address_count - first) + 1);
        memmove(c->addresses + at + 1, c->addresses + at,
                (c->address_count++ - at) * sizeof c->peer);
        memcpy(&c->addresses[at], list->ai_addr, list->ai_addrlen);
    }
}

static void on_resolved(void *arg, const struct addrinfo *list, int error)
{
    struct connection *c = arg;

    c->lookup = nullptr;
    if (error != 0)
        note_unresolved(c, gai_strerror(error));
    /* The address of a sidecar's connection becomes that of its instance, and many programs serve only IPv4. */
    if (c->use == CONNECTION_TO_REGISTER)
        add_addresses(c, list, AF_INET6);
    add_addresses(c, list, registers(c) ? AF_INET : AF_UNSPEC);
    if (c->address_count == 0)
        add_addresses(c, list, AF_UNSPEC);
    try_next(c);
}

static void try_next(struct connection *c)
{
    while (c->address_count > 0) {
        c->peer = c->addresses[--c->address_count];
        if (dial(c))
            return;
    }
    if (c->tried_count > 0)
        server_list_rotate(&c->servers);
    if (c->tried_count++ < c->servers.count) {
        struct url url;

        server_list_parse(c->servers.items[0].url, &url);
        c->state = CONNECTION_RESOLVES;
        c->lookup = host_lookup_start(url.host, url.port, on_resolved, c);
    } else if (c->open_count > 0) {
        await_round(c);
    } else {
        if (c->use != CONNECTION_TO_STAND_BY)
            report_failed_round(c, "");
        end_connection(c);
    }
}

static void begin_round(struct connection *c)
{
    ev_timer_stop(loop_get(), &c->timer);
    c->round_ns = loop_after(CONNECTION_RECONNECT_WAIT_MS);
    c->tried_count = c->address_count = 0;
    try_next(c);
}

/* A slow finder delays a reconnect only briefly. Its answer then counts for a later round. */
static void find_servers(struct connection *c)
{
    if (c->finder == nullptr) {
        begin_round(c);
        return;
    }
    c->state = CONNECTION_FINDS;
    if (c->servers.count > 0)
        loop_set_timer(&c->timer, loop_after(CONNECTION_RECONNECT_WAIT_MS));
    c->finder->ask(c->finder);
}

/* A server advertises other servers before TLS begins. An attacker on the network could therefore advertise its own
 * name, for which the system's CAs give it a certificate. So with those, only the names that were given count. */
static void require_tls_as_given(struct connection *c)
{
    bool is_asked_for =
        c->servers.has_tls || c->options.tls_ca != nullptr || c->options.tls_cert != nullptr;

    c->needs_tls |= is_asked_for;
    c->trusts_one_name = is_asked_for && c->options.tls_ca == nullptr;
}

static bool read_servers(struct connection *c, const char *urls)
{
    char problem[SERVER_LIST_PROBLEM_SIZE];

    return server_list_read(&c->servers, urls, "--server", problem) || report_error("%s", problem);
}

void connection_use_servers(struct connection *c, const char *urls)
{
    if (c->state != CONNECTION_FINDS && c->state != CONNECTION_WAITS)
        return;
    if (urls != nullptr && read_servers(c, urls))
        require_tls_as_given(c);
    if (c->servers.count == 0)
        end_connection(c);
    else if (c->state == CONNECTION_FINDS)
        begin_round(c);
}

/* --- the socket ------------------------------------------------------------------------------- */

/* Turns the result of an SSL call into that of a system call. */
static ssize_t translate_tls_result(const struct connection *c, int result)
{
    int error = SSL_get_error(c->ssl, result);

    errno = error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? EAGAIN : EIO;
    return result > 0 ? result : -1;
}

/* After an error the reader ends the connection, once it has taken what the server had sent. */
static void send_output(struct connection *c)
{
    struct buffer *out = &c->client.out;

    while (out->len > 0 && !out->has_failed) {
        struct bytes data = buffer_bytes(out);
        ssize_t n;

        if (c->ssl != nullptr) {
            ERR_clear_error();
            n = translate_tls_result(
                c, SSL_write(c->ssl, data.data, (int)min_of(data.len, BLOCK_BYTES)));
        } else {
            n = send(c->fd, data.data, data.len, MSG_NOSIGNAL);
        }
        if (n < 0 && errno == EAGAIN) {
            ev_io_start(loop_get(), &c->writer);
            return;
        }
        out->has_failed = n < 0;
        buffer_take(out, n < 0 ? out->len : (size_t)n);
    }
    if (out->has_failed) {
        shutdown(c->fd, SHUT_RDWR);
        buffer_fini(out);
    }
    ev_io_stop(loop_get(), &c->writer);
}

static void on_loop_turn(struct ev_loop *, ev_prepare *sender, int)
{
    struct connection *c = sender->data;

    if (c->state >= CONNECTION_GREETS && !ev_is_active(&c->writer) &&
        (c->client.out.len > 0 || c->client.out.has_failed))
        send_output(c);
}

static void log_in(struct connection *c)
{
    struct nats_login login = {
        .name = c->options.connection_name,
        /* Each +OK is a sign of life while a rate limit holds back the answer to a PING. */
        .is_verbose = c->use == CONNECTION_TO_PUBLISH_MANY,
        .has_tls = c->ssl != nullptr};

    credentials_fill_login(&c->options, c->servers.items[0].url, &login);
    nats_client_log_in(&c->client, &login);
    c->state = CONNECTION_GREETS;
}

static void continue_handshake(struct connection *c)
{
    int result;

    ERR_clear_error();
    result = SSL_do_handshake(c->ssl);
    ev_io_stop(loop_get(), &c->writer);
    if (result == 1)
        log_in(c);
    else if (SSL_get_error(c->ssl, result) == SSL_ERROR_WANT_WRITE)
        ev_io_start(loop_get(), &c->writer);
    else if (SSL_get_error(c->ssl, result) != SSL_ERROR_WANT_READ)
        fail_with_socket(c);
}

static void start_tls(struct connection *c)
{
    const char *problem = "out of memory";
    SSL_CTX *context =
        server_trust_context(&c->options, c->open_count > 0 || registers(c), &problem);
    const char *host = c->options.tls_host;

    if (context != nullptr)
        c->ssl =
            server_trust_new_client(context, host != nullptr ? host : c->servers.items[0].tls_name);
    if (c->ssl == nullptr || SSL_set_fd(c->ssl, c->fd) != 1) {
        fail(c, problem != nullptr ? problem : "out of memory");
        return;
    }
    SSL_set_mode(c->ssl, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    c->state = CONNECTION_ENCRYPTS;
    continue_handshake(c);
}

/* --- events of the client --------------------------------------------------------------------- */

/* <rest> is the input after INFO. A server that is full sends an error there. */
static void on_greeting(struct connection *c, struct bytes rest)
{
    enum nats_tls_choice choice = nats_client_choose_tls(&c->client.info, c->needs_tls);

    loop_set_timer(&c->timer, c->attempt_ns);
    if (choice == NATS_TLS_NOT_OFFERED)
        fail(c, "the server does not require TLS, but tls://, --tlsca or --tlscert does");
    else if (choice == NATS_TLS_OFF)
        log_in(c);
    else if (rest.len > 0)
        fail(c, "the server has sent unexpected text before TLS");
    else
        start_tls(c);
}

static void on_ready(struct connection *c)
{
    const char *id = c->client.info.server_id;
    struct url url;

    if (!is_accepted(c, id != nullptr ? id : "")) {
        fail(c, nullptr);
        return;
    }
    c->state = CONNECTION_IS_OPEN;
    c->needs_tls |= c->ssl != nullptr;
    for (size_t i = 0; i < c->servers.count; i++)
        c->servers.items[i].has_refused = false;
    *c->error = '\0';
    server_list_learn(&c->servers, &c->client.info.connect_urls, c->trusts_one_name);
    ev_timer_stop(loop_get(), &c->timer);
    if (c->use >= CONNECTION_TO_PUBLISH_MANY)
        loop_set_timer(&c->timer, c->client.ping_ns);
    server_list_parse(c->servers.items[0].url, &url);
    if (c->open_count++ > 0) {
        report_notice("reconnected to %.*s%s", BYTES_ARG(url.address),
                      c->use == CONNECTION_TO_LISTEN
                          ? "; messages published in the meantime were missed"
                          : "");
    }
}

/* Only a publisher fails for a dropped message: a request also gets the status 503, and a responder has further
 * requests to answer. */
static void on_denial(struct connection *c, const char *text, bool is_drop)
{
    if (c->awaits_prefix && strstr(text, "\"" USER_INBOX "\"") != nullptr)
        return; /* the user has no prefix, as after an auth callout */
    if (!is_drop || publishes(c))
        snprintf(c->denial, sizeof c->denial, "%s", text);
    c->has_denied_subscription |= nats_client_denies_subscription(text);
    if (c->hooks.on_denial != nullptr)
        c->hooks.on_denial(c->hooks.arg, text);
}

static void on_error(struct connection *c, struct bytes error)
{
    struct server *server = &c->servers.items[0];
    char text[sizeof c->error];
    enum nats_error_kind kind;

    snprintf(text, sizeof text, "%.*s%s", BYTES_ARG(error),
             c->client.phase == NATS_CLIENT_AWAITS_INFO ? NO_INFO : "");
    kind = nats_client_classify_error(text);
    if (connection_is_open(c) && (kind == NATS_ERROR_DENIED || kind == NATS_ERROR_DROPPED)) {
        on_denial(c, text, kind == NATS_ERROR_DROPPED);
        return;
    }
    memcpy(c->error, text, sizeof text);
    if (connection_is_open(c)
            ? kind == NATS_ERROR_FATAL
            : kind == NATS_ERROR_LOGIN && server->has_refused && c->open_count > 0) {
        end_connection(c);
    } else {
        server->has_refused = kind == NATS_ERROR_LOGIN && !connection_is_open(c);
        fail(c, nullptr);
    }
}

/* Returns false if the socket has been given up. */
static bool handle_event(struct connection *c, enum nats_event_kind kind,
                         const struct nats_event *event, struct bytes rest)
{
    if (kind == NATS_EVENT_MESSAGE) {
        event->handle(event->arg, &event->message);
    } else if (kind == NATS_EVENT_GREETING) {
        on_greeting(c, rest);
    } else if (kind == NATS_EVENT_READY) {
        on_ready(c);
    } else if (kind == NATS_EVENT_ERROR) {
        on_error(c, event->error);
    } else if (kind == NATS_EVENT_INVALID) {
        fail(c, c->client.phase == NATS_CLIENT_AWAITS_INFO
                    ? "unexpected text" NO_INFO
                    : "the server does not follow the protocol");
    } else if (connection_is_open(c)) {
        server_list_learn(&c->servers, &c->client.info.connect_urls, c->trusts_one_name);
    }
    return c->client.phase != NATS_CLIENT_AWAITS_INFO;
}

static void on_readable(struct ev_loop *, ev_io *reader, int)
{
    static char block[BLOCK_BYTES]; /* a TLS record fits, so OpenSSL keeps nothing back */
    struct connection *c = reader->data;
    uint64_t now_ns = clock_now_ns();
    bool has_rest = c->in.len > 0;
    enum nats_event_kind kind;
    struct nats_event event;
    struct bytes in;
    ssize_t n;

    if (c->state == CONNECTION_ENCRYPTS) {
        continue_handshake(c);
        return;
    }
    if (c->ssl != nullptr) {
        ERR_clear_error();
        n = translate_tls_result(c, SSL_read(c->ssl, block, sizeof block));
    } else {
        n = recv(c->fd, block, sizeof block, 0);
    }
    if (n <= 0) {
        if (n == 0 || errno != EAGAIN)
            fail_with_socket(c);
        return;
    }
    in = bytes_of(block, (size_t)n);
    if (has_rest) {
        buffer_put(&c->in, in);
        in = buffer_bytes(&c->in);
    }
    while ((kind = nats_client_input(&c->client, &in, now_ns, &event)) != NATS_EVENT_NONE) {
        if (!handle_event(c, kind, &event, in))
            return;
    }
    if (has_rest)
        buffer_take(&c->in, c->in.len - in.len);
    else
        buffer_put(&c->in, in);
    if (c->in.has_failed)
        fail(c, "out of memory");
}

static void on_writable(struct ev_loop *, ev_io *writer, int)
{
    struct connection *c = writer->data;

    if (c->state == CONNECTION_ENCRYPTS) {
        continue_handshake(c);
    } else {
        nats_client_note_life(&c->client, clock_now_ns());
        send_output(c);
    }
}

static void on_timer(struct ev_loop *, ev_timer *timer, int)
{
    struct connection *c = timer->data;

    if (c->state == CONNECTION_WAITS) {
        find_servers(c);
    } else if (c->state == CONNECTION_FINDS) {
        begin_round(c);
    } else if (!connection_is_open(c) || !nats_client_tick(&c->client, clock_now_ns())) {
        fail(c, nullptr);
    } else {
        loop_set_timer(timer, c->client.ping_ns);
    }
}

/* --- opening and closing ---------------------------------------------------------------------- */

const char *connection_urls(const struct command_common *common)
{
    const char *variable = credentials_read_variable("NATS_URL");

    if (common->server != NULL)
        return common->server;
    return variable != NULL ? variable : default_url;
}

static void init_connection(struct connection *c, const struct command_common *common,
                            enum connection_use use)
{
    *c = (struct connection){.use = use, .options = *common, .fd = -1, .in.max = SIZE_MAX / 2};
    c->attempt_ms = registers(c) ? REGISTER_TIMEOUT_MS : CONNECTION_TIMEOUT_MS;
    nats_client_init(&c->client, (registers(c) ? REGISTER_PING_MS : PING_MS) * CLOCK_NS_PER_MS);
    ev_init(&c->reader, on_readable);
    ev_init(&c->writer, on_writable);
    ev_init(&c->timer, on_timer);
    ev_set_priority(&c->timer, EV_MINPRI); /* after a stall, input counts before a timeout */
    ev_prepare_init(&c->sender, on_loop_turn);
    c->reader.data = c->writer.data = c->timer.data = c->sender.data = c;
    ev_prepare_start(loop_get(), &c->sender);
}

enum command_status connection_start(struct connection *c, const struct command_common *common,
                                     const char *name, enum connection_use use,
                                     struct connection_finder *finder)
{
    struct command_common *o = &c->options;
    const char *problem = nullptr;

    init_connection(c, common, use);
    c->finder = finder;
    if (o->connection_name == nullptr)
        o->connection_name = name;
    o->server = finder != nullptr ? "" : connection_urls(common);
    if (!credentials_choose_tls(o) || (finder == nullptr && !read_servers(c, o->server)) ||
        !credentials_choose(o, c->servers.has_user)) {
        connection_close(c);
        return COMMAND_USAGE;
    }
    if ((o->tls_ca != nullptr || o->tls_cert != nullptr) &&
        server_trust_context(o, false, &problem) == nullptr) {
        connection_close(c);
        return report_failure(COMMAND_NO_SERVER, "cannot connect to %s: %s",
                              finder == nullptr ? c->servers.shown : "a node", problem);
    }
    require_tls_as_given(c);
    c->is_pod = credentials_write_inbox_prefix(o, c->inbox_prefix);
    /* A JWT begins with "eyJ", and can also be part of a URL. */
    c->asks_for_prefix =
        !c->is_pod && strstr(o->token != nullptr ? o->token : o->server, "eyJ") != nullptr;
    find_servers(c);
    return COMMAND_DONE;
}

void connection_start_standby(struct connection *c, const struct connection *first)
{
    init_connection(c, &first->options, CONNECTION_TO_STAND_BY);
    c->needs_tls = first->needs_tls;
    server_list_shuffle(&c->servers, &first->servers);
    begin_round(c);
}

enum command_status connection_open(struct connection *c, const struct command_common *common,
                                    const char *name, enum connection_use use, int64_t limit_ms)
{
    enum command_status status = connection_start(c, common, name, use, nullptr);
    uint64_t deadline_ns;

    if (status != COMMAND_DONE)
        return status;
    if (limit_ms == 0 || limit_ms > CONNECTION_OPEN_MS)
        limit_ms = CONNECTION_OPEN_MS;
    deadline_ns = loop_after(limit_ms);
    /* Each server has its share of the time, so that all of them can be tried. */
    c->attempt_ms =
        (int64_t)min_of((uint64_t)limit_ms / c->servers.count + 1, CONNECTION_TIMEOUT_MS);
    while (connection_is_lost(c) && c->open_count == 0 && clock_now_ns() < deadline_ns)
        loop_run(deadline_ns);
    if (c->open_count > 0)
        return COMMAND_DONE;
    if (c->state == CONNECTION_RESOLVES)
        note_unresolved(c, "no answer from DNS");
    if (!connection_has_ended(c))
        report_failed_round(c, quantity_duration(limit_ms).text);
    connection_close(c);
    return COMMAND_NO_SERVER;
}

void connection_close(struct connection *c)
{
    if (c->sender.data == nullptr)
        return;
    if (connection_is_open(c)) {
        send_output(c);
        if (c->ssl != nullptr)
            SSL_shutdown(c->ssl);
    }
    end_connection(c);
    c->sender.data = nullptr;
    if (c->finder != nullptr)
        c->finder->free(c->finder);
    c->finder = nullptr;
    server_list_fini(&c->servers);
    nats_client_fini(&c->client);
}

/* --- using it --------------------------------------------------------------------------------- */

enum connection_result connection_publish(struct connection *c, const struct nats_message *message)
{
    enum status st;

    if (!connection_is_open(c))
        return CONNECTION_LOST;
    st = nats_client_publish(&c->client, message);
    if (!ev_is_active(&c->writer) && (!publishes(c) || c->client.out.len >= BLOCK_BYTES))
        send_output(c);
    return st == STATUS_OK                       ? CONNECTION_OK
           : st == STATUS_PAYLOAD_TOO_LARGE      ? CONNECTION_TOO_LARGE
           : st == STATUS_HEADERS_NOT_NEGOTIATED ? CONNECTION_NO_HEADERS
                                                 : CONNECTION_NO_MEMORY;
}

void connection_make_room(struct connection *c, int64_t timeout_ms)
{
    while (connection_is_open(c) && c->client.out.len >= BLOCK_BYTES) {
        uint64_t deadline_ns = timeout_ms > 0 ? loop_after(timeout_ms) : LOOP_NEVER;
        size_t len = c->client.out.len;

        while (c->client.out.len >= len && loop_run(deadline_ns))
            continue;
        if (c->client.out.len >= len)
            fail(c, "the server accepts no more data");
    }
}

enum connection_result connection_flush(struct connection *c, int64_t timeout_ms)
{
    uint64_t deadline_ns = loop_after(timeout_ms);
    uint64_t ping;

    if (!connection_is_open(c))
        return CONNECTION_LOST;
    /* The server may close the socket right after its PONG, but that takes another turn of the loop. */
    ping = nats_client_ping(&c->client);
    while (c->client.pong_count < ping && loop_run(deadline_ns))
        continue;
    return !connection_is_open(c)        ? CONNECTION_LOST
           : c->client.pong_count < ping ? CONNECTION_TIMED_OUT
                                         : CONNECTION_OK;
}

enum command_status connection_confirm(struct connection *c, int64_t timeout_ms)
{
    enum connection_result result = connection_flush(c, timeout_ms);

    if (result != CONNECTION_OK)
        return connection_failed(c, result, "confirm that the server received everything");
    return connection_was_denied(c) ? COMMAND_FAILED : COMMAND_DONE;
}

static void take_inbox_prefix(void *arg, const struct nats_message *message)
{
    struct connection *c = arg;

    if (!bytes_equal_str(message->subject, USER_INBOX) && /* not from another client */
        message->payload.len > 0 && bytes_is_word(message->payload))
        snprintf(c->inbox_prefix, sizeof c->inbox_prefix, "%.*s", BYTES_ARG(message->payload));
}

const char *connection_inbox_prefix(struct connection *c)
{
    /* Only the node knows which claim names the user. Other servers send nothing, so the default stays. */
    if (c->asks_for_prefix) {
        uint64_t sid = nats_client_subscribe(
            &c->client,
            &(struct nats_subscription){USER_INBOX, .handle = take_inbox_prefix, .arg = c});

        c->awaits_prefix = true;
        connection_flush(c, CONNECTION_TIMEOUT_MS);
        c->awaits_prefix = false;
        nats_client_unsubscribe(&c->client, sid);
    }
    c->asks_for_prefix = false;
    return c->inbox_prefix;
}

bool connection_make_inbox(struct connection *c, const char *prefix,
                           char out[CONNECTION_INBOX_SIZE])
{
    unsigned long long random[2];

    if (!random_secure(random, sizeof random))
        return false;
    snprintf(out, CONNECTION_INBOX_SIZE, "%s.%016llx%016llx",
             prefix != NULL ? prefix : connection_inbox_prefix(c), random[0], random[1]);
    return true;
}

bool connection_was_denied(const struct connection *c)
{
    return *c->denial != '\0' && !report_error("the server refused: %s", c->denial);
}

const char *connection_explain(const struct connection *c, enum connection_result result)
{
    static const char *const texts[] = {
        [CONNECTION_OK] = "",
        [CONNECTION_TIMED_OUT] = "the server did not answer in time",
        [CONNECTION_LOST] = "the connection is lost",
        [CONNECTION_TOO_LARGE] = "the message exceeds the server's max_payload",
        [CONNECTION_NO_HEADERS] = "the server does not support headers",
        [CONNECTION_NO_MEMORY] = "out of memory",
        [CONNECTION_NO_RESPONDERS] = "nobody subscribes to its subject",
    };

    if (result == CONNECTION_DENIED)
        return c->denial;
    return result == CONNECTION_LOST && *c->error != '\0' ? c->error : texts[result];
}

enum command_status connection_failed(const struct connection *c, enum connection_result result,
                                      const char *doing)
{
    if (result == CONNECTION_TIMED_OUT) {
        return report_failure(COMMAND_TIMED_OUT,
                              "cannot %s: the server at %s did not answer in time", doing,
                              c->servers.shown);
    }
    if (result == CONNECTION_TOO_LARGE) {
        return report_failure(COMMAND_FAILED,
                              "cannot %s: the server accepts at most %lld bytes in a message",
                              doing, (long long)c->client.info.max_payload);
    }
    return report_failure(COMMAND_FAILED, "cannot %s: %s", doing, connection_explain(c, result));
}
