#include "lookupd/console/relay/relays.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/net/dialler.h"
#include "lookupd/console/relay/relay.h"
#include "lookupd/registry/choice/choice.h"
#include "lookupd/registry/choice/client_url.h"
#include "lookupd/registry/members/member.h"

#include <stdio.h>
#include <stdlib.h>

#define ADDRESSES_MAX 4                  /* of a node */
#define BEHIND_BYTES ((size_t)256 << 10) /* a listener with more unsent data sees no messages */
#define WAIT_SECONDS 5                   /* for the node, in TLS, writing and closing */

/* One request. It ends when neither the HTTP client nor the connection to the node is left. */
struct relay_connection {
    struct relay_connection *next;
    struct relay_connection **back; /* see list.h */
    struct relays *relays;
    struct relay relay;
    struct address addresses[ADDRESSES_MAX];
    uint32_t address_count;
    uint32_t tried;
    struct dialler dialler;
    struct channel *channel;    /* to the node */
    struct http_stream *stream; /* to the HTTP client */
    ev_timer second;
};

static void try_next_address(struct relay_connection *c);

static void free_connection(struct relay_connection *c)
{
    ev_timer_stop(c->relays->channels.loop, &c->second);
    LIST_REMOVE(c);
    relay_fini(&c->relay);
    free(c);
}

static void on_stream_gone(void *arg, struct http_stream *stream)
{
    struct relay_connection *c = arg;

    (void)stream;
    c->stream = NULL;
    dialler_cancel(&c->dialler);
    if (c->channel != NULL)
        channel_close(c->channel);
    else
        free_connection(c);
}

/* Call this whenever the relay may have changed. */
static void send_output(struct relay_connection *c)
{
    struct relay *relay = &c->relay;

    if (c->stream == NULL)
        return;
    if (relay->out.has_failed || relay->to_node.has_failed)
        relay_fail(relay, "out of memory");
    if (relay->phase == RELAY_TALKS && c->channel != NULL) {
        channel_write(c->channel, buffer_bytes(&relay->to_node));
        buffer_fini(&relay->to_node);
    }
    http_stream_send(c->stream, buffer_bytes(&relay->out));
    buffer_fini(&relay->out);
    relay->is_behind = http_stream_pending(c->stream) > BEHIND_BYTES;
    if (relay->phase == RELAY_IS_OVER)
        http_stream_end(c->stream);
}

static void on_second(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct relay_connection *c = timer->data;

    (void)loop;
    (void)events;
    relay_next_second(&c->relay);
    send_output(c);
}

/* --- the connection to the node --------------------------------------------------------------- */

static void start_tls(struct relay_connection *c)
{
    struct relays *relays = c->relays;
    const struct tls_settings settings = {.ca_file = (char *)(uintptr_t)relays->ca_file,
                                          .timeout_ns = WAIT_SECONDS * CLOCK_NS_PER_SEC};
    struct net_error error = {.text = "out of memory"};

    /* The daemon shows no certificate of its own: the node could take it for a user. */
    if (relays->tls == NULL)
        relays->tls = tls_context_new(TLS_CLIENT, &settings, &error);
    if (relays->tls != NULL &&
        channel_encrypt_client(c->channel, relays->tls, c->addresses[c->tried - 1].host))
        c->relay.phase = RELAY_TALKS;
    else
        relay_fail(&c->relay, error.text);
}

static size_t on_input(void *arg, struct channel *channel, struct bytes in)
{
    struct relay_connection *c = arg;
    size_t used = relay_input(&c->relay, in);

    (void)channel;
    if (c->relay.phase == RELAY_ENCRYPTS)
        start_tls(c);
    send_output(c);
    return c->relay.phase == RELAY_IS_OVER ? in.len : used;
}

/* This may run at the end of the loop's turn, after the HTTP server has written. So the timer sends the output. */
static void on_closed(void *arg, struct channel *channel, enum channel_end end)
{
    struct relay_connection *c = arg;
    struct ev_loop *loop = c->relays->channels.loop;

    (void)channel;
    c->channel = NULL;
    if (c->stream == NULL) {
        free_connection(c);
        return;
    }
    relay_fail(&c->relay, end == CHANNEL_TLS_FAILED
                              ? "the node's certificate is not valid for this daemon: see its log"
                              : "the node closed the connection");
    ev_timer_stop(loop, &c->second);
    ev_timer_set(&c->second, 0., 0.);
    ev_timer_start(loop, &c->second);
}

static void on_dialled(void *arg, const struct dialler_result *result)
{
    static const struct channel_handler handler = {.input = on_input, .closed = on_closed};
    struct relay_connection *c = arg;

    if (result->fd >= 0)
        c->channel = channel_open(&c->relays->channels, result->fd, &result->peer, &handler, c);
    if (c->channel == NULL)
        try_next_address(c);
}

static void try_next_address(struct relay_connection *c)
{
    if (c->tried == c->address_count)
        relay_fail(&c->relay, "the daemon cannot connect to the node's client port");
    if (c->relay.phase == RELAY_IS_OVER) {
        send_output(c);
        return;
    }
    c->tried++;
    dialler_start(&c->dialler,
                  &(struct dialler_request){.loop = c->relays->channels.loop,
                                            .resolver = c->relays->resolver,
                                            .host = c->addresses[c->tried - 1].host,
                                            .port = (uint16_t)c->addresses[c->tried - 1].port,
                                            .timeout_ns = RELAYS_DIAL_SECONDS * CLOCK_NS_PER_SEC,
                                            .done = on_dialled,
                                            .arg = c});
}

/* --- choosing a node -------------------------------------------------------------------------- */

/* Whether the node connected to this daemon from the address in <url>, "10.0.0.7:4222". Then it can surely be reached
 * there. */
static bool is_remote(const struct member *m, const char *url)
{
    size_t len = (size_t)(strrchr(m->remote, ':') - m->remote);

    return len > 0 && strncmp(url, m->remote, len) == 0 && url[len] == ':';
}

static void add_addresses(struct relay_connection *c, const struct member *node, bool are_remote)
{
    const char *urls[CLIENT_URLS_LOOKED_AT];
    size_t count = client_url_gather(&node->info.connect_urls, urls, CLIENT_URLS_LOOKED_AT);
    struct net_error error;

    for (size_t i = 0; i < count && c->address_count < ADDRESSES_MAX; i++) {
        if (is_remote(node, urls[i]) == are_remote &&
            address_parse(bytes_of_str(urls[i]), 0, &c->addresses[c->address_count], &error))
            c->address_count++;
    }
}

static void choose_node(struct relay_connection *c, const struct http_request *request)
{
    struct member *best[CHOICE_MAX] = {};
    char cluster[MEMBER_CLUSTER_MAX + 1];
    char id[sizeof c->relay.node_id];

    http_request_parameter(request, "cluster", cluster, sizeof cluster);
    if (http_request_parameter(request, "node", id, sizeof id) != HTTP_PARAMETER_MISSING) {
        best[0] = registry_find_id(c->relays->registry, bytes_of_str(id));
    } else {
        choice_make(c->relays->registry,
                    &(struct choice_request){.cluster = bytes_of_str(cluster), .count = 1}, false,
                    best);
    }
    if (best[0] == nullptr) {
        relay_fail(&c->relay, "no node accepts clients");
        return;
    }
    snprintf(c->relay.node_id, sizeof c->relay.node_id, "%s", best[0]->info.server_id);
    c->relay.needs_tls = c->relays->needs_tls || best[0]->condition.requires_tls;
    add_addresses(c, best[0], true);
    add_addresses(c, best[0], false);
}

/* --- requests --------------------------------------------------------------------------------- */

static bool is_within_limits(const struct relays *relays)
{
    uint32_t count = 0;
    uint32_t listeners = 0;

    for (const struct relay_connection *c = relays->connections; c != NULL; c = c->next) {
        count++;
        listeners += c->relay.subject[0] != '\0';
    }
    return count <= RELAYS_MAX && listeners <= RELAYS_LISTENERS_MAX;
}

bool relays_serve(struct relays *relays, const struct http_request *request,
                  struct http_exchange *exchange)
{
    struct relay_connection *c = calloc(1, sizeof *c);
    char subject[RELAY_SUBJECT_SIZE];

    if (c == NULL)
        return false;
    c->relays = relays;
    LIST_ADD(&relays->connections, c);
    ev_timer_init(&c->second, on_second, 1., 1.);
    c->second.data = c;
    http_request_parameter(request, "listen", subject, sizeof subject);
    relay_init(&c->relay, request->body, subject);
    if (is_within_limits(relays))
        c->stream = http_exchange_stream(exchange, "application/x-ndjson", on_stream_gone, c);
    if (c->stream == NULL) {
        free_connection(c);
        return false;
    }
    ev_timer_start(relays->channels.loop, &c->second);
    choose_node(c, request);
    try_next_address(c);
    return true;
}

bool relays_open(struct relays *relays, struct ev_loop *loop, struct registry *registry)
{
    static const struct channel_limits limits = {.input_max = RELAY_INPUT_MAX,
                                                 .output_max = (size_t)2 << 20,
                                                 .write_seconds = WAIT_SECONDS,
                                                 .close_seconds = WAIT_SECONDS};

    *relays = (struct relays){.resolver = resolver_new(loop)};
    if (relays->resolver == NULL)
        return false;
    relays->registry = registry;
    channels_init(&relays->channels, loop, &limits);
    return true;
}

void relays_set_tls(struct relays *relays, const char *ca_file, bool needs_tls)
{
    relays->needs_tls = needs_tls;
    relays->ca_file = ca_file;
    tls_context_replace(&relays->tls, NULL);
}

void relays_close(struct relays *relays)
{
    /* Their HTTP clients have gone, so only connections to nodes are left. */
    for (struct relay_connection *c = relays->connections, *next; c != NULL; c = next) {
        next = c->next;
        free_connection(c);
    }
    channels_fini(&relays->channels);
    resolver_free(relays->resolver);
    tls_context_replace(&relays->tls, NULL);
}
