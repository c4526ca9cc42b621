#include "lookupd/gate/gates.h"

#include "lib/base/list.h"
#include "lookupd/gate/gate.h"
#include "lookupd/gate/gate_frames.h"

#include <stdlib.h>
#include <unistd.h>

/* Bytes; enough for an INFO with the URLs of the best nodes. */
#define OUTPUT_MAX ((size_t)256 << 10)
#define RETRY_SECONDS 0.5 /* while a client waits for a node */
#define WRITE_SECONDS 2.0

/* The connection of one client. */
struct gates_client {
    struct gates_client *older;
    struct gates_client *newer;
    struct gates *gates;
    struct channel *channel;
    enum gates_kind kind;
    union {
        struct gate gate;          /* for GATES_PLAIN */
        struct gate_frames frames; /* for GATES_WEBSOCKET */
    };
    bool is_listed;
};

/* --- the list of connections, oldest first ---------------------------------------------------- */

static void unlist_client(struct gates_client *client)
{
    struct gates *gates = client->gates;

    if (!client->is_listed)
        return;
    QUEUE_REMOVE(gates, client);
    gates->count--;
    client->is_listed = false;
}

/* --- connections ----------------------------------------------------------------------------------- */

static bool open_gate(struct gates_client *client, const struct gates_listener *listener,
                      const char *ip)
{
    struct registry *registry = client->gates->registry;
    struct gate_port port = {.number = (uint16_t)gates_port(client->gates, listener->kind),
                             .has_tls = listener->tls != NULL,
                             .is_mutual =
                                 listener->tls != NULL && tls_context_is_mutual(listener->tls)};

    struct origin_policy policy = listener->gates->origins;

    if (client->kind == GATES_PLAIN)
        return gate_open(&client->gate, registry, ip, &port);
    policy.is_encrypted = port.has_tls;
    return gate_frames_open(&client->frames, registry, ip, port.number, &policy);
}

static void send_output(struct gates_client *client)
{
    bool is_plain = client->kind == GATES_PLAIN;
    struct buffer *out = is_plain ? &client->gate.out : &client->frames.out;

    if (out->len > 0) {
        channel_write(client->channel, buffer_bytes(out));
        buffer_take(out, out->len);
    }
    if (is_plain ? client->gate.is_closing : client->frames.is_closing)
        channel_close(client->channel);
}

static size_t on_input(void *arg, struct channel *channel, struct bytes in)
{
    struct gates_client *client = arg;
    size_t taken = in.len;

    (void)channel;
    if (client->kind == GATES_PLAIN)
        taken = gate_input(&client->gate, in);
    else
        gate_frames_input(&client->frames, in);
    send_output(client);
    return taken;
}

static void on_expired(void *arg, struct channel *channel)
{
    struct gates_client *client = arg;

    if (client->kind == GATES_PLAIN)
        gate_expire(&client->gate);
    else
        gate_frames_expire(&client->frames);
    channel_set_deadline(channel, RETRY_SECONDS);
    send_output(client);
}

static void client_free(struct gates_client *client)
{
    unlist_client(client);
    if (client->kind == GATES_PLAIN)
        gate_fini(&client->gate);
    else
        gate_frames_fini(&client->frames);
    free(client);
}

static void on_closed(void *arg, struct channel *channel, enum channel_end end)
{
    (void)channel;
    (void)end;
    client_free(arg);
}

static const struct channel_handler handler = {
    .input = on_input, .closed = on_closed, .expired = on_expired};

/* The connection leaves the list at once, so that several can make room within one turn of the
 * loop. */
static void drop_oldest_if_full(struct gates *gates)
{
    struct gates_client *oldest = gates->oldest;

    if (gates->count < GATES_MAX)
        return;
    unlist_client(oldest);
    channel_abort(oldest->channel);
}

static void accept_client(void *arg, const struct listener_accepted *accepted)
{
    const struct gates_listener *listener = arg;
    struct gates *gates = listener->gates;
    struct gates_client *client = calloc(1, sizeof *client);

    if (client == NULL) {
        close(accepted->fd);
        return;
    }
    client->gates = gates;
    client->kind = listener->kind;
    if (!open_gate(client, listener, accepted->peer.ip)) {
        close(accepted->fd);
        free(client);
        return;
    }
    client->channel =
        channel_open(&gates->channels, accepted->fd, &accepted->peer, &handler, client);
    if (client->channel == NULL) {
        client_free(client);
        return;
    }
    drop_oldest_if_full(gates);
    QUEUE_ADD(gates, client);
    gates->count++;
    client->is_listed = true;
    send_output(client); /* INFO is sent before TLS starts */
    channel_encrypt(client->channel, listener->tls);
    channel_set_deadline(client->channel, (double)gates->registry->options->gate_timeout_ns / 1e9);
}

/* --- ports ------------------------------------------------------------------------------------ */

void gates_init(struct gates *gates, struct ev_loop *loop, struct registry *registry)
{
    static const struct channel_limits limits = {.input_max = GATE_GREETING_MAX + 1,
                                                 .output_max = OUTPUT_MAX,
                                                 .write_seconds = WRITE_SECONDS,
                                                 .delays_tls_end = true};

    *gates = (struct gates){.registry = registry};
    channels_init(&gates->channels, loop, &limits);
}

bool gates_listen(struct gates *gates, enum gates_kind kind, const char *host, int port)
{
    static const char *const port_names[] = {
        [GATES_PLAIN] = "clients", [GATES_WEBSOCKET] = "websocket"};
    struct gates_listener *listener = &gates->listeners[kind];

    listener->gates = gates;
    listener->kind = kind;
    if (!acceptor_open(&listener->acceptor, gates->channels.loop, host, port, port_names[kind]))
        return false;
    acceptor_serve(&listener->acceptor, accept_client, listener);
    acceptor_reserve_files(&listener->acceptor);
    return true;
}

unsigned gates_port(const struct gates *gates, enum gates_kind kind)
{
    const struct listener *listener = gates->listeners[kind].acceptor.listener;

    return listener == NULL ? 0 : listener_port(listener);
}

void gates_encrypt(struct gates *gates, enum gates_kind kind, struct tls_context *context)
{
    tls_context_replace(&gates->listeners[kind].tls, context);
}

void gates_close(struct gates *gates)
{
    if (gates->registry == NULL)
        return;
    for (size_t kind = 0; kind < GATES_KINDS; kind++) {
        acceptor_close(&gates->listeners[kind].acceptor);
        tls_context_replace(&gates->listeners[kind].tls, NULL);
    }
    for (struct gates_client *client = gates->oldest, *next; client != NULL; client = next) {
        next = client->newer;
        client_free(client);
    }
    channels_fini(&gates->channels);
    gates->registry = NULL;
}
