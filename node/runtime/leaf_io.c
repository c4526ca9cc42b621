#include "node/runtime/leaf_io.h"

#include "lib/base/clock.h"
#include "lib/base/conf.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/text.h"
#include "lib/net/dialler.h"
#include "lib/net/http/tunnel.h"
#include "lib/net/interfaces.h"
#include "lib/settings/settings_url.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/dial_seed.h"
#include "node/broker/session/leaf_session.h"
#include "node/broker/shard/broker.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/loop/worker.h"
#include "node/runtime/settings/leaf_key.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FAILURES_KEPT 8
#define LEARNED_MAX 64
#define ACCOUNT_WAIT_NS (10 * CLOCK_NS_PER_MS)

/* After a hub has asked this node to move, a load balancer may still choose that node of the hub. */
#define MOVE_RETRY_NS (100 * CLOCK_NS_PER_MS)
#define MOVES_APART_NS CLOCK_NS_PER_SEC /* so that a hub cannot keep this node busy */

/* A hub, and the attempt to connect to it. */
struct leaf_dial {
    struct leaf_io *leaf_io;
    struct leaf_dial *next;
    struct leaf_dial **back;          /* see list.h */
    const struct leaf_remote *remote; /* in the current options */
    struct seed_url url;              /* of the current attempt or connection */
    size_t url_index;                 /* of <url>: counts the URLs of <remote>, then <learned> */
    uint64_t order_seed;              /* see leaf_io_next_url() */
    char host[ADDRESS_HOST_MAX + 1];  /* of <url> */
    struct address *learned;          /* from the hub; NULL: none */
    size_t learned_count;
    ev_timer timer;        /* starts the next attempt */
    uint64_t moved_ns;     /* of the first attempt after the last handover; 0: none */
    uint64_t next_move_ns; /* the earliest <moved_ns> for the next handover */
    struct dialler dialler;
    struct http_tunnel tunnel; /* follows the dialler if there is a proxy */
    struct user_key key;       /* of the current connection */
    struct tls_context *tls;   /* NULL: not needed so far */
    /* Hashes of the failures that were logged since the last working connection. */
    uint64_t failures[FAILURES_KEPT];
    size_t failure_count;
};

/* --- addresses -------------------------------------------------------------------------------- */

/* Returns the configured URL of the current attempt. A learned address has none, so it uses the first configured URL
 * for the user, the password, and the name that the hub's certificate must have. */
static const struct seed_url *configured_url(const struct leaf_dial *dial)
{
    const struct seed_list *urls = &dial->remote->urls;

    return &urls->items[dial->url_index < (size_t)urls->count ? dial->url_index : 0];
}

static void choose_url(struct leaf_dial *dial, size_t index)
{
    size_t count = (size_t)dial->remote->urls.count;

    assert(index < count || dial->learned != NULL);
    dial->url_index = index;
    dial->url = *configured_url(dial);
    if (index >= count)
        dial->url.port = (uint16_t)dial->learned[index - count].port;
    snprintf(dial->host, sizeof dial->host, "%s",
             index < count ? dial->url.host : dial->learned[index - count].host);
    dial->url.host = dial->host; /* what is learned can change during a connection */
}

static uint64_t place_of_url(uint64_t seed, size_t index)
{
    return bytes_digest(bytes_of((const char *)&index, sizeof index), seed);
}

/* A hash gives each URL a place on a circle of 2^64 numbers. The unsigned subtraction wraps, so it is the distance
 * forwards along the circle. The nearest URL wins. */
size_t leaf_io_next_url(uint64_t seed, size_t index, size_t count)
{
    uint64_t after = place_of_url(seed, index) + 1;
    size_t next = 0;

    for (size_t i = 1; i < count; i++) {
        if (place_of_url(seed, i) - after < place_of_url(seed, next) - after)
            next = i;
    }
    return next;
}

static void on_learned(void *arg, void *of_leaf, const struct server_urls *urls)
{
    struct leaf_dial *dial = of_leaf;
    struct net_error error;

    (void)arg;
    free(dial->learned);
    dial->learned_count = 0;
    dial->learned = NULL;
    if (urls->count > 0 && !dial->remote->ignores_learned && !dial->remote->by_websocket)
        dial->learned = calloc(LEARNED_MAX, sizeof *dial->learned);
    for (size_t i = 0; dial->learned != NULL && i < urls->count; i++) {
        struct address *next = &dial->learned[dial->learned_count];

        if (dial->learned_count < LEARNED_MAX &&
            address_parse(bytes_of_str(urls->items[i]), LEAF_PORT, next, &error) &&
            next->port > 0 && next->host[0] != '\0' &&
            seed_list_find(&dial->remote->urls, next->host, next->port) == NULL)
            dial->learned_count++;
    }
}

/* --- failures --------------------------------------------------------------------------------- */

/* Whether the hub still waits for this node to move. */
static bool is_moving(const struct leaf_dial *dial)
{
    return dial->moved_ns != 0 && clock_now_ns() < dial->moved_ns + LEAF_HANDOVER_MOVE_NS;
}

/* Logs each failure only once, however often the node tries again. */
static void log_failure(struct leaf_dial *dial, bool was_reached, const char *reason)
{
    const struct seed_url *url = &dial->url;
    uint64_t digest = bytes_digest(bytes_of_str(reason), dial->url_index);
    bool is_known = is_moving(dial);

    for (size_t i = 0; i < FAILURES_KEPT && i < dial->failure_count; i++)
        is_known |= dial->failures[i] == digest;
    log_event(is_known ? LOG_DEBUG : LOG_WARN,
              was_reached ? "leafnode.failed" : "leafnode.unreachable",
              "host=%s port=%u reason=\"%s\"", url->host, url->port, reason);
    if (!is_known)
        dial->failures[dial->failure_count++ % FAILURES_KEPT] = digest;
}

static void connect_after(struct leaf_dial *dial, uint64_t pause_ns)
{
    worker_set_timer(dial->leaf_io->home, &dial->timer,
                     (double)pause_ns / (double)CLOCK_NS_PER_SEC);
}

static void retry_after_failure(struct leaf_dial *dial, const char *reason)
{
    struct shard *home = &dial->leaf_io->home->shard;
    uint64_t usual_ns =
        is_moving(dial) ? MOVE_RETRY_NS : (uint64_t)home->options->leafnode_reconnect_ns;

    log_failure(dial, false, reason);
    connect_after(dial, usual_ns + random_next(&home->random) % usual_ns);
}

/* A connection to a hub has ended. Schedules the next attempt. <of_leaf> is the struct leaf_dial that
 * make_dialled_leaf() gave the session, as in the other callbacks. */
static void on_closed(void *arg, void *of_leaf, const struct leaf_end *end)
{
    struct leaf_io *leaf_io = arg;
    struct leaf_dial *dial = of_leaf;
    uint64_t usual_ns = (uint64_t)leaf_io->home->shard.options->leafnode_reconnect_ns;
    uint64_t now_ns = clock_now_ns();

    if (end->is_handed_over) {
        dial->moved_ns = now_ns > dial->next_move_ns ? now_ns : dial->next_move_ns;
        dial->next_move_ns = dial->moved_ns + MOVES_APART_NS;
        usual_ns = dial->moved_ns - now_ns;
    } else if (is_moving(dial)) {
        usual_ns = MOVE_RETRY_NS;
    }
    if (end->reason != NULL)
        log_failure(dial, true, end->reason);
    else
        dial->failure_count = 0;
    if (!leaf_io->is_stopped)
        connect_after(dial, end->pause_ns > usual_ns ? end->pause_ns : usual_ns);
}

/* --- TLS with hubs ---------------------------------------------------------------------------- */

static bool load_dial_tls(struct leaf_dial *dial, struct net_error *error)
{
    struct tls_context *context = tls_context_new(TLS_CLIENT, &dial->remote->tls, error);

    if (context == NULL)
        return false;
    tls_context_replace(&dial->tls, context);
    tls_context_unref(context);
    return true;
}

static struct handshake_terms dial_terms(const struct leaf_dial *dial)
{
    return (struct handshake_terms){.context = dial->tls,
                                    .first_ns = TLS_FIRST_ALWAYS,
                                    .transport = dial->remote->by_websocket ? TRANSPORT_WEBSOCKET
                                                                            : TRANSPORT_TCP,
                                    .server_name = configured_url(dial)->host,
                                    .server_other_name = dial->host,
                                    .server_address = dial->host};
}

/* Starts TLS on a connection to a hub, after the hub's plaintext INFO. False on failure. */
static bool encrypt(void *arg, void *of_leaf, struct peer *peer)
{
    struct leaf_dial *dial = of_leaf;
    struct handshake_terms terms;
    struct net_error error;

    (void)arg;
    if (dial->tls == NULL && !load_dial_tls(dial, &error)) {
        leaf_session_handshake_failed(leaf_of(peer), error.text);
        return false;
    }
    terms = dial_terms(dial);
    return handshake_begin(peer->owner, &terms);
}

/* --- connecting to hubs ----------------------------------------------------------------------- */

static struct peer *make_dialled_leaf(void *arg, const struct peer_setup *setup)
{
    struct leaf_dial *dial = arg;
    struct leaf_dialled dialled = {.remote = dial->remote,
                                   .url = &dial->url,
                                   .key = &dial->key,
                                   .dial = dial,
                                   .has_used_tls = dial->tls != NULL};
    struct leaf *leaf = leaf_session_open(&dial->leaf_io->leafnodes, setup, &dialled);

    return leaf == NULL ? NULL : &leaf->peer;
}

static void on_hub_reached(void *arg, const struct dialler_result *result)
{
    struct leaf_dial *dial = arg;
    struct handshake_terms terms = dial_terms(dial);
    bool begins_with_handshake = dial->remote->tls_first || dial->remote->by_websocket;
    struct connection_setup setup = {.fd = result->fd,
                                     .address = &result->peer,
                                     .make = make_dialled_leaf,
                                     .arg = dial,
                                     .terms = begins_with_handshake ? &terms : NULL};
    char url[ADDRESS_URL_SIZE + SETTINGS_URL_BYTES_MAX];

    if (dial->remote->by_websocket) {
        const char *path = configured_url(dial)->path;
        size_t len = address_to_url(dial->host, dial->url.port, url);

        snprintf(url + len, sizeof url - len, "%s", text_or_empty(path));
        terms.websocket_url = url;
        terms.upgrade_ns = dial->remote->first_info_timeout_ns;
    }
    if (result->fd < 0)
        retry_after_failure(dial, result->error.text);
    else if (!connection_open(dial->leaf_io->home, &setup))
        retry_after_failure(dial, "out of memory");
}

static void on_proxy_reached(void *arg, const struct dialler_result *result)
{
    struct leaf_dial *dial = arg;
    struct http_tunnel_request request = {.loop = dial->leaf_io->home->loop,
                                          .host = dial->host,
                                          .port = dial->url.port,
                                          .user = dial->remote->proxy.user,
                                          .password = dial->remote->proxy.password,
                                          .timeout_ns = (uint64_t)dial->remote->proxy_timeout_ns,
                                          .done = on_hub_reached,
                                          .arg = dial};
    struct net_error error;

    if (result->fd >= 0) {
        http_tunnel_start(&dial->tunnel, result, &request);
        return;
    }
    net_error_set(&error, "proxy: %s", result->error.text);
    retry_after_failure(dial, error.text);
}

static void start_dialler(struct leaf_dial *dial)
{
    const struct leaf_remote *remote = dial->remote;
    bool has_proxy = remote->proxy.host != NULL;
    const struct seed_url *url = has_proxy ? &remote->proxy : &dial->url;
    struct worker *home = dial->leaf_io->home;
    struct dialler_request request = {
        .loop = home->loop,
        .resolver = dial->leaf_io->resolver,
        .host = url->host,
        .port = url->port,
        .timeout_ns = (uint64_t)(has_proxy ? remote->proxy_timeout_ns : remote->dial_timeout_ns),
        .first = random_next(&home->shard.random),
        .done = has_proxy ? on_proxy_reached : on_hub_reached,
        .arg = dial};

    dialler_start(&dial->dialler, &request);
}

/* A connection would fail while the local account is being loaded. It could also fail while the account still has
 * interest of a former hub, whose loop subjects would look like a ring to the next one. */
static bool awaits_account(const struct leaf_dial *dial)
{
    const struct shard *home = &dial->leaf_io->home->shard;
    const struct auth *auth = home->options->auth;

    for (const struct leaf *l = home->broker->leafnodes->first; l != nullptr; l = l->next) {
        if (l->link.is_dialled && l->link.shed_account != nullptr &&
            strcmp(l->link.shed_account->name, dial->remote->account) == 0)
            return true;
    }
    return auth_is_external(auth) && auth->authority->is_loading(home, dial->remote->account);
}

static void connect_to_hub(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct leaf_dial *dial = timer->data;
    size_t count = (size_t)dial->remote->urls.count + dial->learned_count;
    struct net_error error;

    (void)loop;
    (void)events;
    if (awaits_account(dial)) {
        connect_after(dial, ACCOUNT_WAIT_NS);
        return;
    }
    choose_url(dial, dial->remote->keeps_order
                         ? (dial->url_index + 1) % count
                         : leaf_io_next_url(dial->order_seed, dial->url_index, count));
    user_key_fini(&dial->key);
    if ((dial->tls != NULL || !dial->remote->needs_tls || load_dial_tls(dial, &error)) &&
        leaf_key_load(&dial->key, dial->remote, &error))
        start_dialler(dial);
    else
        retry_after_failure(dial, error.text);
}

/* False when out of memory. */
static bool add_dial(struct leaf_io *leaf_io, const struct leaf_remote *remote)
{
    struct leaf_dial *dial = calloc(1, sizeof *dial);

    if (dial == NULL)
        return false;
    dial->leaf_io = leaf_io;
    dial->remote = remote;
    dial->order_seed = random_next(&leaf_io->home->shard.random);
    /* the first attempt takes the URL that follows this one */
    choose_url(dial, remote->keeps_order ? (size_t)remote->urls.count - 1
                                         : random_below(&leaf_io->home->shard.random,
                                                        (uint32_t)remote->urls.count));
    ev_timer_init(&dial->timer, connect_to_hub, 0, 0);
    dial->timer.data = dial;
    LIST_ADD(&leaf_io->dials, dial);
    return true;
}

static void stop_dial(struct leaf_dial *dial)
{
    ev_timer_stop(dial->leaf_io->home->loop, &dial->timer);
    dialler_cancel(&dial->dialler);
    http_tunnel_cancel(&dial->tunnel);
}

static void free_dial(struct leaf_dial *dial)
{
    LIST_REMOVE(dial);
    tls_context_unref(dial->tls);
    user_key_fini(&dial->key);
    free(dial->learned);
    free(dial);
}

/* --- accepting leaf nodes --------------------------------------------------------------------- */

static struct peer *make_accepted_leaf(void *arg, const struct peer_setup *setup)
{
    struct leaf_io *leaf_io = arg;
    struct leaf *leaf = leaf_session_open(&leaf_io->leafnodes, setup, NULL);

    return leaf == NULL ? NULL : &leaf->peer;
}

static void on_accepted(void *arg, const struct listener_accepted *accepted)
{
    struct leaf_io *leaf_io = arg;
    struct port_options port = client_protocol_leaf_options(leaf_io->home->shard.options);
    struct handshake_terms terms = {.context = leaf_io->tls,
                                    .is_optional = port.tls_is_optional,
                                    .first_ns = port.tls_first_ns};

    connection_open(leaf_io->home, &(struct connection_setup){.fd = accepted->fd,
                                                              .address = &accepted->peer,
                                                              .make = make_accepted_leaf,
                                                              .arg = leaf_io,
                                                              .terms = &terms});
}

/* --- leaf nodes at the WebSocket port --------------------------------------------------------- */

/* A connection to the WebSocket port begins as a client, on any worker. If its upgrade request shows that it is a
 * leaf node, this task carries the stream to worker 0, which serves all leaf connections. */
struct adoption {
    struct task task; /* first */
    struct leaf_io *leaf_io;
    struct stream stream;
    struct address_ip address;
    const char *tls_version;
    const char *tls_suite;
};

static struct peer *make_adopted_leaf(void *arg, const struct peer_setup *setup)
{
    const struct adoption *adoption = arg;
    struct peer_setup by_websocket = *setup;
    struct peer *peer;

    by_websocket.transport = TRANSPORT_WEBSOCKET;
    peer = make_accepted_leaf(adoption->leaf_io, &by_websocket);
    if (peer != NULL) {
        peer->tls_version = adoption->tls_version;
        peer->tls_suite = adoption->tls_suite;
    }
    return peer;
}

static void open_adopted(struct task *task, struct shard *shard)
{
    struct adoption *adoption = (struct adoption *)task;

    connection_open(worker_of(shard), &(struct connection_setup){.stream = &adoption->stream,
                                                                 .address = &adoption->address,
                                                                 .make = make_adopted_leaf,
                                                                 .arg = adoption});
    free(adoption);
}

static void adopt(void *arg, struct peer *peer)
{
    struct leaf_io *leaf_io = arg;
    struct adoption *adoption = calloc(1, sizeof *adoption);

    if (adoption == NULL)
        return; /* the caller closes the peer, and so the socket */
    adoption->task.done = open_adopted;
    adoption->leaf_io = leaf_io;
    adoption->stream = connection_take_stream(peer->owner);
    adoption->address.port = peer->port;
    snprintf(adoption->address.ip, sizeof adoption->address.ip, "%s", peer->ip);
    adoption->tls_version = peer->tls_version;
    adoption->tls_suite = peer->tls_suite;
    worker_post(leaf_io->home, &adoption->task);
}

/* --- reload ----------------------------------------------------------------------------------- */

/* Takes a dial with an equal remote out of the list. NULL: there is none. */
static struct leaf_dial *take_dial(struct leaf_dial *dials, const struct leaf_remote *remote)
{
    while (dials != NULL && !conf_is_equal(dials->remote->source, remote->source))
        dials = dials->next;
    if (dials != NULL)
        LIST_REMOVE(dials);
    return dials;
}

/* Keeps a dial whose remote has not changed. The dial and its connection point into the old options, which are about
 * to be freed, so redirect them to <remote>. */
static void keep_dial(struct leaf_dial *dial, const struct leaf_remote *remote)
{
    dial->remote = remote;
    dial->url.user = configured_url(dial)->user;
    dial->url.password = configured_url(dial)->password;
    dial->url.path = configured_url(dial)->path;
    for (struct leaf *leaf = dial->leaf_io->leafnodes.first; leaf != NULL; leaf = leaf->next) {
        if (leaf->dial == dial)
            leaf->remote = remote;
    }
    LIST_ADD(&dial->leaf_io->dials, dial);
}

static void remove_dial(struct leaf_dial *dial)
{
    for (struct leaf *leaf = dial->leaf_io->leafnodes.first; leaf != NULL; leaf = leaf->next) {
        if (leaf->dial != dial)
            continue;
        leaf_handover_give_notice(leaf);
        peer_close(&leaf->peer, STATUS_SHUTDOWN);
    }
    stop_dial(dial);
    free_dial(dial);
}

void leaf_io_give_notice(struct leaf_io *leaf_io)
{
    for (struct leaf *leaf = leaf_io->leafnodes.first; leaf != NULL; leaf = leaf->next)
        leaf_handover_give_notice(leaf);
}

void leaf_io_reload(struct leaf_io *leaf_io)
{
    const struct options *options = leaf_io->home->shard.options;
    struct leaf_dial *before = leaf_io->dials;

    if (leaf_io->is_stopped)
        return;
    leaf_io->dials = NULL;
    if (before != NULL)
        before->back = &before;
    for (size_t i = 0; i < options->leaf_remote_count; i++) {
        const struct leaf_remote *remote = &options->leaf_remotes[i];
        struct leaf_dial *dial = take_dial(before, remote);

        if (dial != NULL)
            keep_dial(dial, remote);
        else if (add_dial(leaf_io, remote))
            connect_after(leaf_io->dials, 0);
        else
            log_event(LOG_ERROR, "leafnode.not_added", "host=%s reason=\"out of memory\"",
                      remote->urls.items[0].host);
    }
    for (struct leaf_dial *dial = before, *next; dial != NULL; dial = next) {
        next = dial->next;
        remove_dial(dial);
    }
}

bool leaf_io_load_tls(struct leaf_io *leaf_io, const struct options *options)
{
    bool is_loaded;

    if (leaf_io->is_stopped)
        return true; /* leaf_io_reload() has not updated the remotes */
    is_loaded = tls_context_load(&leaf_io->tls, TLS_SERVER,
                                 client_protocol_leaf_options(options).tls, "leafnodes");
    for (struct leaf_dial *dial = leaf_io->dials; dial != NULL; dial = dial->next) {
        struct net_error error;

        if ((dial->tls == NULL && !dial->remote->needs_tls) || load_dial_tls(dial, &error))
            continue;
        log_event(LOG_ERROR, "leafnode.tls_failed", "host=%s reason=\"%s\"", dial->url.host,
                  error.text);
        is_loaded = false;
    }
    return is_loaded;
}

/* --- start and stop --------------------------------------------------------------------------- */

bool leaf_io_init(struct leaf_io *leaf_io, struct worker *home)
{
    const struct options *options = home->shard.options;
    struct leaf_callbacks callbacks = {.arg = leaf_io,
                                       .closed = on_closed,
                                       .learned = on_learned,
                                       .encrypt = encrypt,
                                       .adopt = adopt};

    *leaf_io = (struct leaf_io){.home = home,
                                .leafnodes = {.home = &home->shard, .callbacks = callbacks},
                                .resolver = resolver_new(home->loop)};
    home->shard.broker->leafnodes = &leaf_io->leafnodes;
    for (size_t i = 0; i < options->leaf_remote_count; i++) {
        if (!add_dial(leaf_io, &options->leaf_remotes[i]))
            return false;
    }
    return leaf_io->resolver != NULL;
}

/* Uses leafnodes.advertise, else the address that the port listens on, else the first one of the machine. */
static void choose_own_url(struct leaf_io *leaf_io, const struct options *options)
{
    struct address address = {.port = leaf_io->leafnodes.port};
    const char *host = options->leafnode_host;
    struct interfaces all;
    struct net_error error;

    if (text_is_set(options->leafnode_advertise)) {
        if (!address_parse(bytes_of_str(options->leafnode_advertise), leaf_io->leafnodes.port,
                           &address, &error))
            return;
        host = address.host;
    } else if (address_is_any(host)) {
        if (!interfaces_list(AF_UNSPEC, &all, &error) || all.count == 0)
            return;
        host = all.ips[0];
    }
    address_to_url(host, (unsigned)address.port, leaf_io->url);
    leaf_io->home->shard.broker->leafnode_url = leaf_io->url;
}

bool leaf_io_start(struct leaf_io *leaf_io)
{
    const struct options *options = leaf_io->home->shard.options;

    if (options->leafnode_port != 0) {
        if (!acceptor_open(&leaf_io->acceptor, leaf_io->home->loop, options->leafnode_host,
                           (int)options->leafnode_port, "leafnodes"))
            return false;
        leaf_io->leafnodes.port = (uint16_t)listener_port(leaf_io->acceptor.listener);
        if (!options->leafnode_no_advertise)
            choose_own_url(leaf_io, options);
        acceptor_reserve_files(&leaf_io->acceptor);
    }
    for (struct leaf_dial *dial = leaf_io->dials; dial != NULL; dial = dial->next)
        connect_after(dial, 0);
    return true;
}

void leaf_io_accept(struct leaf_io *leaf_io)
{
    if (leaf_io->acceptor.listener != NULL && leaf_io->acceptor.accept == NULL)
        acceptor_serve(&leaf_io->acceptor, on_accepted, leaf_io);
}

void leaf_io_hand_over(struct leaf_io *leaf_io)
{
    acceptor_close(&leaf_io->acceptor);
    leaf_handover_begin(&leaf_io->leafnodes);
}

void leaf_io_stop(struct leaf_io *leaf_io)
{
    acceptor_close(&leaf_io->acceptor);
    leaf_io->is_stopped = true;
    for (struct leaf_dial *dial = leaf_io->dials; dial != NULL; dial = dial->next)
        stop_dial(dial);
    resolver_free(leaf_io->resolver);
    leaf_io->resolver = NULL;
}

void leaf_io_fini(struct leaf_io *leaf_io)
{
    for (struct leaf_dial *dial = leaf_io->dials, *next; dial != NULL; dial = next) {
        next = dial->next;
        free_dial(dial);
    }
    resolver_free(leaf_io->resolver);
    tls_context_unref(leaf_io->tls);
    *leaf_io = (struct leaf_io){0};
}
