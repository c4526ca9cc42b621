#include "tests/sim/client.h"

#include "node/broker/client/client.h"
#include "node/broker/session/client_session.h"
#include "tests/sim/allocations.h"
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define FLUSH_NS_MAX (100 * SIM_US_NS)

const char *const sim_accounts[SIM_ACCOUNTS] = {"$G", "shop", "mill"};

/* --- text ------------------------------------------------------------------------------------- */

void sim_text_add(struct sim_text *text, struct bytes more)
{
    if (text->len + more.len + 1 > text->cap) {
        text->cap = (text->len + more.len + 1) * 2;
        text->data = realloc(text->data, text->cap);
        assert(text->data != NULL);
    }
    if (more.len > 0)
        memcpy(text->data + text->len, more.data, more.len);
    text->len += more.len;
    text->data[text->len] = '\0';
}

void sim_text_drop(struct sim_text *text, size_t n)
{
    assert(n <= text->len);
    if (n > 0)
        memmove(text->data, text->data + n, text->len - n + 1);
    text->len -= n;
}

void sim_text_fini(struct sim_text *text)
{
    free(text->data);
    *text = (struct sim_text){0};
}

/* --- connection ---------------------------------------------------------------------------------- */

static struct sim_client *client_of_socket(const struct sim_socket *s)
{
    return (struct sim_client *)(uintptr_t)s;
}

static size_t client_room(const struct sim_socket *s)
{
    const struct sim_client *c = client_of_socket(s);

    return c->is_stalled ? 0 : c->is_slow ? c->room : SIZE_MAX;
}

static void handle_input(struct sim_client *c);

static void send_to_client(struct sim_socket *s, struct bytes text)
{
    struct sim_client *c = client_of_socket(s);

    c->room -= c->is_slow ? text.len : 0;
    sim_text_add(&c->input, text);
    handle_input(c);
}

static void client_closed(struct sim_socket *s)
{
    struct sim_client *c = client_of_socket(s);

    if (!c->is_gone)
        sim_log(&c->sim->trace, "c%u of %s is closed by the node", c->index, s->node->host.name);
    c->is_gone = true;
}

static const struct sim_socket_kind sim_client_kind = {
    .room = client_room, .send = send_to_client, .closed = client_closed};

/* --- sending ------------------------------------------------------------------------------------- */

static bool can_send(const struct sim_client *c)
{
    return c->socket.peer != NULL && c->socket.node->host.state == HOST_UP &&
           !c->socket.node->is_in_turn;
}

static void flush_output(struct sim_client *c)
{
    struct sim_text text = c->output;

    if (c->is_gone || c->socket.peer == NULL || text.len == 0 || c->is_gathering)
        return;
    if (!can_send(c)) {
        if (c->socket.node->host.state == HOST_UP)
            sim_set(c->sim, &c->flush, 1 + sim_between(c->sim, 0, FLUSH_NS_MAX));
        return;
    }
    c->output = (struct sim_text){0};
    c->first_unsent = 0;
    sim_node_begin(c->socket.node);
    sim_socket_read(&c->socket, bytes_of(text.data, text.len));
    sim_node_end(c->socket.node);
    sim_text_fini(&text);
    /* The oracles assume that a message is published by now. */
    while (c->socket.peer != NULL && (c->socket.peer->waits & WAIT_SHARDS) != 0 &&
           c->socket.node->ways.waiting > 0) {
        sim_node_begin(c->socket.node);
        ways_deliver_one(&c->socket.node->ways, &c->sim->random);
        sim_node_end(c->socket.node);
    }
}

/* The client has sent its last byte. Its node sees the end of the input. */
static void end_input(struct sim_client *c)
{
    sim_node_begin(c->socket.node);
    peer_close_in_order(c->socket.peer, STATUS_PEER_CLOSED);
    sim_node_end(c->socket.node);
}

static void on_flush(struct deadline *deadline, uint64_t now_ns)
{
    struct sim_client *c =
        (struct sim_client *)((char *)deadline - offsetof(struct sim_client, flush));

    (void)now_ns;
    flush_output(c);
    if (!c->is_drained || c->is_gone || !can_send(c))
        return;
    sim_log(&c->sim->trace, "c%u has drained and disconnects from %s", c->index,
            c->socket.node->host.name);
    c->is_gone = true;
    end_input(c);
}

void sim_client_say(struct sim_client *c, struct bytes text)
{
    sim_text_add(&c->output, text);
    flush_output(c);
}

void sim_client_sayf(struct sim_client *c, const char *format, ...)
{
    char *text;
    va_list args;
    int len;

    va_start(args, format);
    len = vasprintf(&text, format, args);
    va_end(args);
    assert(len >= 0);
    sim_client_say(c, bytes_of(text, (size_t)len));
    free(text);
}

void sim_client_resume(struct sim_client *c)
{
    if (c->is_gone)
        return;
    sim_node_begin(c->socket.node);
    if (!c->is_stalled)
        sim_socket_has_room(&c->socket);
    sim_node_end(c->socket.node);
    flush_output(c);
}

/* --- receiving ----------------------------------------------------------------------------------- */

#define FIELDS_MAX 6

static unsigned split(struct bytes line, struct bytes *fields)
{
    unsigned count = 0;
    size_t at = 0;

    while (at < line.len) {
        size_t begin = at;

        while (at < line.len && line.data[at] != ' ')
            at++;
        assert(count < FIELDS_MAX);
        fields[count++] = bytes_of(line.data + begin, at - begin);
        while (at < line.len && line.data[at] == ' ')
            at++;
    }
    return count;
}

static size_t parse_size(struct bytes text)
{
    uint64_t value = 0;
    bool is_number = bytes_to_u64(text, UINT32_MAX, &value);

    assert(is_number);
    return (size_t)value;
}

static void keep_message(struct sim_client *c, const struct sim_received *m)
{
    bool is_503 = bytes_start_with(m->headers, bytes_of_str("NATS/1.0 503"));

    if (c->kept.len > 0)
        sim_text_add(&c->kept, bytes_of_str("|"));
    sim_text_add(&c->kept, m->subject);
    sim_text_add(&c->kept, bytes_of_str(" "));
    sim_text_add(&c->kept, is_503 ? bytes_of_str("503") : m->payload);
}

/* Reads "MSG subject sid [reply] size" or "HMSG subject sid [reply] header-size size", and the payload. Returns
 * the payload's length with its line end; 0: incomplete. */
static size_t handle_message(struct sim_client *c, struct bytes line, struct bytes rest)
{
    struct bytes fields[FIELDS_MAX];
    unsigned count = split(line, fields);
    bool has_headers = line.data[0] == 'H';
    unsigned sizes = has_headers ? 2 : 1;
    struct sim_received m = {0};
    size_t total;
    size_t header_len;

    assert(count == 3 + sizes || count == 4 + sizes);
    total = parse_size(fields[count - 1]);
    header_len = has_headers ? parse_size(fields[count - 2]) : 0;
    if (rest.len < total + 2)
        return 0;
    assert(header_len <= total && memcmp(rest.data + total, "\r\n", 2) == 0);
    m.subject = fields[1];
    m.sid = (unsigned)parse_size(fields[2]);
    if (count == 4 + sizes)
        m.reply = fields[3];
    m.headers = bytes_of(rest.data, header_len);
    m.payload = bytes_of(rest.data + header_len, total - header_len);
    if (c->is_of_test)
        keep_message(c, &m);
    else if (c->receive != NULL)
        c->receive(c, &m);
    else
        sim_oracle_receive(c, &m);
    return total + 2;
}

/* Workloads fill queues and stores on purpose, and fail allocations. The oracles follow each message by its fate. */
static bool is_refusal(struct bytes line)
{
    static const char *const reasons[] = {"(work_queue_full)", "(store_full)", "(out_of_memory)"};

    for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++) {
        if (memmem(line.data, line.len, reasons[i], strlen(reasons[i])) != nullptr)
            return true;
    }
    return false;
}

/* Handles the first operation. Returns its length; 0: incomplete. */
static size_t handle_operation(struct sim_client *c)
{
    const char *end = memchr(c->input.data, '\n', c->input.len);
    struct bytes line;
    size_t len;

    if (end == NULL)
        return 0;
    len = (size_t)(end + 1 - c->input.data);
    assert(len >= 2 && end[-1] == '\r');
    line = bytes_of(c->input.data, len - 2);
    if (bytes_start_with(line, bytes_of_str("MSG ")) ||
        bytes_start_with(line, bytes_of_str("HMSG "))) {
        size_t payload = handle_message(c, line, bytes_of(end + 1, c->input.len - len));

        return payload == 0 ? 0 : len + payload;
    }
    if (bytes_equal_str(line, "PING")) {
        sim_client_say(c, bytes_of_str("PONG\r\n"));
    } else if (bytes_start_with(line, bytes_of_str("INFO "))) {
        sim_text_drop(&c->info, c->info.len);
        sim_text_add(&c->info, line);
    } else if (bytes_equal_str(line, "PONG")) {
        c->is_drained = c->is_draining;
        if (c->is_drained)
            sim_set(c->sim, &c->flush, 1 + sim_between(c->sim, 0, FLUSH_NS_MAX));
    } else if (!c->has_stalled && !is_refusal(line)) {
        sim_fail("c%u receives unexpected \"%.*s\"", c->index, BYTES_ARG(line));
    }
    return len;
}

static void handle_input(struct sim_client *c)
{
    size_t at = 0;
    size_t n;
    struct sim_text all = c->input;

    /* handle_operation() reads c->input, so advance it in place. */
    while (c->input.len > 0 && (n = handle_operation(c)) > 0) {
        c->input.data += n;
        c->input.len -= n;
        at += n;
    }
    all.len = c->input.len + at;
    c->input = all;
    sim_text_drop(&c->input, at);
}

/* --- connecting, subscribing, leaving -------------------------------------------------------------- */

struct sim_client *sim_client_new(struct sim *sim, unsigned index)
{
    struct sim_client *c = calloc(1, sizeof *c);
    struct sim_node *node = &sim->nodes[index];
    struct peer_setup setup = {.shard = node->shards[sim_below(sim, node->shard_count)],
                               .ip = "192.0.2.7",
                               .port = 5555,
                               .now_ns = sim_host_now(&node->host)};
    struct client *client;

    assert(c != NULL && node->host.state == HOST_UP);
    c->sim = sim;
    c->index = sim->client_count;
    c->socket.kind = &sim_client_kind;
    c->socket.node = node;
    c->flush.act = on_flush;
    sim->clients = realloc(sim->clients, (sim->client_count + 1) * sizeof *sim->clients);
    assert(sim->clients != NULL);
    sim->clients[sim->client_count++] = c;
    sim_log(&sim->trace, "c%u connects to %s", c->index, node->host.name);
    allocations_begin_safe();
    sim_node_begin(node);
    setup.cid = atomic_fetch_add(&node->broker.last_cid, 1) + 1;
    client = client_session_begin(&setup);
    assert(client != NULL);
    sim_socket_open(&c->socket, &client->peer);
    sim_node_end(node);
    sim_client_say(c, bytes_of_str("CONNECT {\"verbose\":false,\"pedantic\":false,\"headers\":true,"
                                   "\"no_responders\":true,\"protocol\":1}\r\nPING\r\n"));
    allocations_end_safe();
    return c;
}

static void log_in(struct sim_client *c)
{
    sim_client_sayf(c,
                    "CONNECT {\"verbose\":false,\"pedantic\":false,\"headers\":true,"
                    "\"no_responders\":true,\"protocol\":1,\"user\":\"%s%s\",\"pass\":\"x\"}\r\n",
                    sim_accounts[c->account], c->is_restricted ? "-restricted" : "");
    assert(c->output.len == 0);
}

bool sim_client_may_receive(const struct sim_client *c, const char *subject)
{
    return !c->is_restricted || !sim_users_are_denied(bytes_of_str(subject));
}

void sim_client_join(struct sim_client *c, unsigned account, bool is_restricted)
{
    struct broker *broker = &c->socket.node->broker;
    struct account *joined = broker_account(broker, bytes_of_str(sim_accounts[account]));
    enum status st;

    assert(joined != NULL && c->sub_count == 0 && !c->is_gone);
    c->account = account;
    c->is_restricted = is_restricted && c->sim->users.auth != NULL;
    sim_log(&c->sim->trace, "c%u joins account %s%s", c->index, sim_accounts[account],
            c->is_restricted ? ", restricted" : "");
    if (c->sim->users.auth != NULL) {
        allocations_begin_safe();
        log_in(c);
        allocations_end_safe();
        return;
    }
    sim_node_begin(c->socket.node);
    st = client_join(client_of(c->socket.peer), joined);
    assert(st == STATUS_OK);
    sim_node_end(c->socket.node);
}

void sim_client_free(struct sim_client *c)
{
    assert(c->socket.peer == NULL);
    sim_unset(c->sim, &c->flush);
    for (unsigned i = 0; i < c->sub_count; i++) {
        free(c->subs[i].pattern);
        free(c->subs[i].queue);
        free(c->subs[i].last);
    }
    free(c->subs);
    free(c->socket.kept);
    sim_text_fini(&c->input);
    sim_text_fini(&c->output);
    sim_text_fini(&c->kept);
    sim_text_fini(&c->info);
    free(c);
}

unsigned sim_client_record_sub(struct sim_client *c, const char *pattern, const char *queue)
{
    if (c->sub_count == c->sub_cap) {
        c->sub_cap = c->sub_cap == 0 ? 8 : c->sub_cap * 2;
        c->subs = realloc(c->subs, c->sub_cap * sizeof *c->subs);
        assert(c->subs != NULL);
    }
    c->subs[c->sub_count++] = (struct sim_sub){
        .pattern = strdup(pattern),
        .queue = queue == NULL ? NULL : strdup(queue),
    };
    return c->sub_count;
}

unsigned sim_client_subscribe(struct sim_client *c, const char *pattern, const char *queue)
{
    unsigned sid = sim_client_record_sub(c, pattern, queue);

    sim_log(&c->sim->trace, "c%u of %s subscribes to %s %s", c->index, c->socket.node->host.name,
            pattern, queue == NULL ? "" : queue);
    sim_client_sayf(c, "SUB %s%s%s %u\r\n", pattern, queue == NULL ? "" : " ",
                    queue == NULL ? "" : queue, sid);
    return sid;
}

/* Whether the node has yet to read from the client, or to write messages that it gathers (PEER_GATHER_NS). */
static bool has_bytes_in_flight(const struct sim_client *c)
{
    return c->output.len > 0 || (c->socket.peer != NULL && c->socket.peer->outbox.pending > 0);
}

void sim_client_unsubscribe(struct sim_client *c, unsigned sid)
{
    struct sim_sub *sub = &c->subs[sid - 1];

    assert(sid >= 1 && sid <= c->sub_count && !sub->is_ended);
    sim_log(&c->sim->trace, "c%u of %s unsubscribes from %s %s", c->index,
            c->socket.node->host.name, sub->pattern, sub->queue == NULL ? "" : sub->queue);
    sim_client_sayf(c, "UNSUB %u\r\n", sid);
    sub->is_ended = true;
    c->has_stalled |= has_bytes_in_flight(c);
}

void sim_client_unsubscribe_after(struct sim_client *c, unsigned sid, uint32_t more)
{
    struct sim_sub *sub = &c->subs[sid - 1];

    assert(sid >= 1 && sid <= c->sub_count && !sub->is_ended && more > 0);
    sub->max = sub->received + more;
    sim_log(&c->sim->trace, "c%u of %s unsubscribes from %s %s after %u more messages", c->index,
            c->socket.node->host.name, sub->pattern, sub->queue == NULL ? "" : sub->queue, more);
    c->has_stalled |= has_bytes_in_flight(c); /* earlier output may still cause deliveries */
    sim_client_sayf(c, "UNSUB %u %u\r\n", sid, sub->max);
    c->has_stalled |= c->output.len > 0; /* the node has not read the UNSUB yet */
}

void sim_client_drain(struct sim_client *c)
{
    for (unsigned sid = 1; sid <= c->sub_count; sid++) {
        if (!c->subs[sid - 1].is_ended)
            sim_client_unsubscribe(c, sid);
    }
    c->is_draining = true;
    sim_client_say(c, bytes_of_str("PING\r\n"));
}

void sim_client_finish(struct sim_client *c)
{
    assert(can_send(c) && c->output.len == 0);
    sim_log(&c->sim->trace, "c%u closes its sending side to %s", c->index,
            c->socket.node->host.name);
    c->is_draining = true;
    c->responds = false;
    end_input(c);
}

void sim_client_disable_echo(struct sim_client *c)
{
    c->has_no_echo = true;
    sim_client_say(c, bytes_of_str("CONNECT {\"echo\":false}\r\n"));
}

void sim_client_lose(struct sim_client *c)
{
    c->is_gone = true;
    sim_socket_abandon(&c->socket);
}

void sim_client_leave(struct sim_client *c)
{
    struct sim_node *node = c->socket.node;

    if (c->is_gone)
        return;
    sim_log(&c->sim->trace, "c%u disconnects from %s", c->index, node->host.name);
    c->is_gone = true;
    sim_node_begin(node);
    sim_socket_hang_up(&c->socket, STATUS_PEER_CLOSED);
    sim_node_end(node);
}

void sim_client_read(struct sim_client *c, size_t bytes)
{
    c->room += bytes;
    sim_client_resume(c);
}

void sim_client_stall(struct sim_client *c, bool is_stalled)
{
    if (c->is_gone)
        return;
    c->is_stalled = is_stalled;
    c->has_stalled = true;
    sim_log(&c->sim->trace, "c%u of %s %s", c->index, c->socket.node->host.name,
            is_stalled ? "stops reading" : "reads again");
    if (is_stalled || c->socket.node->host.state != HOST_UP)
        return;
    sim_node_begin(c->socket.node);
    sim_socket_has_room(&c->socket);
    sim_node_end(c->socket.node);
}
