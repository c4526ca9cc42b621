#include "lookupd/gate/gate.h"

#include "lib/base/log.h"
#include "lib/nats/connect.h"
#include "lib/nats/parser.h"
#include "lib/nats/server_info.h"
#include "lib/nats/version.h"
#include "lookupd/registry/choice/choice.h"
#include "lookupd/registry/choice/client_url.h"
#include "lookupd/registry/members/member.h"

#include <stdio.h>

/* Bytes. Only a client that sends PINGs without end reaches this. */
#define OUT_MAX ((size_t)128 << 10)
#define MAX_PAYLOAD (1 << 20)
/* Clients with a key need something to sign. The gate checks nothing, and no node has a nonce of this length. */
#define NONCE "natter-gate"

/* --- writing to the client -------------------------------------------------------------------- */

static void send_error(struct gate *gate, const char *text)
{
    buffer_printf(&gate->out, "-ERR '%s'\r\n", text);
}

static bool has_ip_address(const char *url)
{
    return url[0] == '[' || url[strspn(url, "0123456789.")] == ':';
}

/* Writes INFO with the URLs of these nodes, in this order. A single URL is sent in two spellings.
 * False if memory runs out. */
static bool send_info(struct gate *gate, struct member *const *nodes, size_t count)
{
    const char *urls[GATE_URLS_MAX];
    char respelled[GATE_URLS_MAX][CLIENT_URL_MAX + 2];
    struct server_info info = {
        .server_id = gate->registry->server_id,
        .server_name = gate->registry->name,
        .version = NATTER_VERSION,
        .proto = 1,
        .go = NATTER_LANGUAGE,
        .host = "0.0.0.0",
        .port = gate->port.number,
        .headers = true,
        .tls_required = gate->port.has_tls,
        .tls_verify = gate->port.is_mutual,
        .max_payload = MAX_PAYLOAD,
        .client_id = gate->client_id,
        .client_ip = gate->ip,
        .nonce = NONCE,
        .connect_urls = {.items = urls},
    };
    char line[SERVER_INFO_LINE_MAX];
    size_t len;

    for (size_t i = 0; i < count; i++) {
        info.connect_urls.count =
            client_url_gather(client_urls_of(&nodes[i]->info, gate->port.by_websocket), urls,
                              info.connect_urls.count, GATE_URLS_MAX);
    }
    /* Go and C clients check a node's certificate against the gate's host name only if they have
     * learned its IP address here. So these URLs must differ from those that nodes announce. */
    for (size_t i = 0; gate->port.has_tls && i < info.connect_urls.count; i++) {
        if (has_ip_address(urls[i])) {
            client_url_respell(urls[i], respelled[i]);
            urls[i] = respelled[i];
        }
    }
    if (info.connect_urls.count == 1) {
        client_url_respell(urls[0], respelled[1]);
        urls[info.connect_urls.count++] = respelled[1];
    }
    len = server_info_write(&info, line, sizeof line);
    buffer_put(&gate->out, bytes_of(line, len));
    return len > 0 && !gate->out.has_failed;
}

/* --- choosing a node -------------------------------------------------------------------------- */

static struct choice_request wish_of(const struct registry *registry, const char *ip, size_t count)
{
    const char *zone = zones_find(&registry->options->zones, ip);
    const char *cluster = registry->options->cluster;

    return (struct choice_request){.zone = bytes_of_str(zone == NULL ? "" : zone),
                                   .cluster = bytes_of_str(cluster == NULL ? "" : cluster),
                                   .count = count};
}

static size_t choose_nodes(const struct gate *gate, size_t count, bool is_taken,
                           struct member *best[CHOICE_MAX])
{
    struct choice_request wish = wish_of(gate->registry, gate->ip, count);

    wish.websocket = gate->port.by_websocket;
    return choice_make(gate->registry, &wish, is_taken, best);
}

const char *gate_choose_http(struct registry *registry, const char *ip, bool is_taken)
{
    struct choice_request wish = wish_of(registry, ip, 1);
    struct member *best[CHOICE_MAX];
    const char *url = NULL;

    wish.websocket = wish.http = true;
    if (choice_make(registry, &wish, is_taken, best) > 0)
        client_url_gather(&best[0]->info.ws_connect_urls, &url, 0, 1);
    registry->counts.gate_greeted++;
    *(url != NULL ? &registry->counts.gate_sent_on : &registry->counts.gate_empty) += 1;
    return url;
}

/* Tells the chosen node's counter that this client will not connect. */
static void uncount_client(struct gate *gate)
{
    struct member *node = registry_find_id(gate->registry, bytes_of_str(gate->node_id));

    if (node != NULL)
        choice_take_back(node);
    gate->node_id[0] = '\0';
}

/* Counts the client at the best node, and returns that node. NULL if there is none. */
static struct member *take_node(struct gate *gate)
{
    struct member *best[CHOICE_MAX];

    if (choose_nodes(gate, 1, true, best) == 0)
        return NULL;
    snprintf(gate->node_id, sizeof gate->node_id, "%s", best[0]->info.server_id);
    return best[0];
}

bool gate_open(struct gate *gate, struct registry *registry, const char *ip,
               const struct gate_port *port)
{
    struct member *node;

    *gate = (struct gate){.registry = registry, .port = *port, .opened_ns = registry->now_ns};
    buffer_init(&gate->out, OUT_MAX);
    snprintf(gate->ip, sizeof gate->ip, "%s", ip);
    gate->client_id = ++registry->counts.gate_greeted;
    node = take_node(gate);
    if (send_info(gate, &node, node != NULL))
        return true;
    gate_fini(gate);
    return false;
}

void gate_fini(struct gate *gate)
{
    if (!gate->is_connected)
        uncount_client(gate);
    buffer_fini(&gate->out);
}

/* --- ending the conversation ------------------------------------------------------------------ */

static void begin_closing(struct gate *gate, enum status status)
{
    gate->is_closing = true;
    gate->ended_by = status;
}

void gate_refuse(struct gate *gate, enum status status)
{
    const char *text = status_text(status);

    if (gate->is_closing)
        return;
    begin_closing(gate, status);
    gate->registry->counts.gate_refused++;
    if (text != NULL)
        send_error(gate, text);
    log_event(LOG_DEBUG, "gate.refused", "ip=%s status=%s", gate->ip, status_name(status));
}

/* The JavaScript clients: "nats.js", "nats.ws", "nats.deno". */
static bool is_javascript_client(const struct connect_options *connect)
{
    return connect->lang != NULL && strncmp(connect->lang, "nats.", 5) == 0;
}

/* Writes a second INFO with fallback nodes. The node named in the first INFO stays first if it
 * is still open, because that is where the client is counted. */
static void send_fallback_nodes(struct gate *gate)
{
    struct registry *registry = gate->registry;
    struct member *known = registry_find_id(registry, bytes_of_str(gate->node_id));
    struct member *best[CHOICE_MAX];
    struct member *nodes[GATE_NODES_MAX] = {known};
    size_t best_count = choose_nodes(gate, GATE_NODES_MAX, false, best);
    size_t count = known != NULL && choice_is_open(registry, known);

    for (size_t i = 0; i < best_count && count < GATE_NODES_MAX; i++) {
        if (best[i] != known)
            nodes[count++] = best[i];
    }
    send_info(gate, nodes, count);
}

/* While connecting, JavaScript clients ignore every error except authentication errors. Two of
 * those in a row, with no other error between them, would make the client give up for good. */
static void redirect_client(struct gate *gate, bool is_javascript)
{
    begin_closing(gate, STATUS_TOO_MANY_CONNECTIONS);
    if (is_javascript)
        send_fallback_nodes(gate);
    send_error(gate, status_text(STATUS_TOO_MANY_CONNECTIONS));
    if (is_javascript)
        send_error(gate, "User Authentication Expired");
    gate->registry->counts.gate_sent_on++;
    log_event(LOG_DEBUG, "gate.sent_on", "ip=%s node=%s", gate->ip, gate->node_id);
}

static void answer_connect(struct gate *gate, const struct connect_options *connect)
{
    gate->is_connected = true;
    if (gate->node_id[0] != '\0') {
        redirect_client(gate, is_javascript_client(connect));
        return;
    }
    if (!is_javascript_client(connect))
        begin_closing(gate, STATUS_OK);
    send_error(gate, "no nodes are registered");
    gate->registry->counts.gate_empty++;
    log_event(LOG_DEBUG, "gate.empty", "ip=%s", gate->ip);
}

void gate_expire(struct gate *gate)
{
    if (!gate->is_connected || gate->is_closing)
        gate_refuse(gate, STATUS_AUTH_TIMEOUT);
    else if (take_node(gate) != NULL)
        redirect_client(gate, true);
    else if (gate->registry->now_ns >= gate->opened_ns + GATE_WAIT_NS)
        begin_closing(gate, STATUS_OK);
}

/* --- reading from the client ------------------------------------------------------------------ */

static enum status on_connect(struct gate *gate, struct bytes json)
{
    struct connect_options connect;
    enum status st;

    connect_init(&connect);
    st = connect_read(json, &connect);
    if (st == STATUS_OK)
        answer_connect(gate, &connect);
    connect_fini(&connect);
    return st;
}

/* The gate accepts no messages or subscriptions. */
static enum status handle_operation(struct gate *gate, const struct event *event)
{
    if (event->kind == EVENT_CONNECT)
        return on_connect(gate, event->args);
    if (event->kind == EVENT_PING)
        buffer_put_str(&gate->out, "PONG\r\n");
    else if (event->kind != EVENT_PONG && event->kind != EVENT_IGNORED)
        return STATUS_PROTOCOL_ORDER;
    return STATUS_OK;
}

size_t gate_input(struct gate *gate, struct bytes in)
{
    static const struct parser_limits limits = {.control_line_max = GATE_LINE_MAX,
                                                .headers_allowed = true};
    size_t given = in.len;
    struct event event;
    enum status st;

    while (!gate->is_closing && !gate->is_connected &&
           (st = parser_next(&limits, &in, &event)) != STATUS_MORE) {
        if (st == STATUS_OK)
            st = handle_operation(gate, &event);
        if (st == STATUS_OK && gate->taken_bytes + given - in.len > GATE_GREETING_MAX)
            st = STATUS_LINE_TOO_LONG;
        if (st != STATUS_OK)
            gate_refuse(gate, st);
    }
    gate->taken_bytes += given - in.len;
    return gate->is_closing || gate->is_connected ? given : given - in.len;
}
