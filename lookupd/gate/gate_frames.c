#include "lookupd/gate/gate_frames.h"

#include "lib/base/log.h"
#include "lib/net/http/render.h"

#include <stdio.h>
#include <stdlib.h>

/* Bytes that the gate has not used yet, plus new input. */
#define UNREAD_MAX ((size_t)64 << 10)

/* --- output ----------------------------------------------------------------------------------- */

/* Writes a CLOSE frame with the reason, in the same words as a node. */
static void write_close_frame(struct gate_frames *frames)
{
    enum status st = frames->gate.ended_by;
    const char *reason = st == STATUS_OK ? "No Nodes Registered" : status_reason(st);
    char close[WEBSOCKET_CONTROL_MAX];
    size_t len = websocket_write_close(close, websocket_close_code(st), bytes_of_str(reason));

    buffer_put(&frames->out, bytes_of(close, len));
}

/* Sends the gate's new output as one frame. */
static void send_gate_output(struct gate_frames *frames)
{
    struct buffer *words = &frames->gate.out;
    char head[WEBSOCKET_HEAD_MAX];

    if (words->len > 0) {
        buffer_put(&frames->out, bytes_of(head, websocket_write_head(head, words->len)));
        buffer_put(&frames->out, buffer_bytes(words));
        buffer_take(words, words->len);
    }
    if (frames->gate.is_closing)
        write_close_frame(frames);
    frames->is_closing = frames->gate.is_closing || frames->out.has_failed;
}

/* --- the HTTP of nodes ------------------------------------------------------------------------ */

/* A page may read this response, which has nothing secret. The node checks the origin again. The parser
 * has refused values with line breaks. */
static void allow_page(const struct http_request *request, struct buffer *fields)
{
    struct bytes value;

    if (http_request_header(request, "Origin", &value))
        BUFFER_FORMAT(fields, "Access-Control-Allow-Origin: %\r\n", value);
    if (http_request_header(request, "Access-Control-Request-Headers", &value))
        BUFFER_FORMAT(fields, "Access-Control-Allow-Headers: %\r\n", value);
    buffer_put_str(fields, "Access-Control-Allow-Credentials: true\r\n");
}

/* The location has no scheme, so the client keeps its own, as a WebSocket client does. */
static void redirect_request(struct gate_frames *frames, const struct http_request *request)
{
    struct http_head head = {.status = 204, .connection = "close"};
    struct buffer fields = {.max = GATE_FRAMES_OUT_MAX};
    const char *text = "";
    const char *url;
    char *lines;

    if (!origin_is_allowed(&frames->upgrade.policy, request)) {
        head.status = 403;
        text = "this origin is not allowed; see websocket.allowed_origins\n";
    } else if (request->method != HTTP_OPTIONS) {
        url = gate_choose_http(frames->registry, frames->ip, request->method == HTTP_GET);
        head.status = url == NULL ? 503 : 307;
        if (url == NULL)
            text = "no node serves HTTP; see websocket.http\n";
        else
            BUFFER_FORMAT(&fields, "Location: //%%%%\r\n", bytes_of_str(url), request->path,
                          bytes_of_str(request->query.len > 0 ? "?" : ""), request->query);
    }
    if (head.status != 403)
        allow_page(request, &fields);
    head.fields = lines = buffer_finish(&fields);
    head.content_type = text[0] == '\0' ? NULL : "text/plain; charset=utf-8";
    head.length = strlen(text);
    http_render_head(&frames->out, &head);
    buffer_put_str(&frames->out, text);
    free(lines);
    frames->is_closing = true;
}

static void read_head(struct gate_frames *frames, struct bytes in)
{
    struct http_request request;
    enum http_parse_result result = http_parse_head(frames->head, &in, &request);

    if (result == HTTP_PARSE_MORE)
        return;
    if (result == HTTP_PARSE_WHOLE && websocket_upgrade_is_plain_http(&request))
        redirect_request(frames, &request);
    http_parse_free(frames->head);
    frames->head = NULL;
}

/* --- the HTTP upgrade ------------------------------------------------------------------------- */

bool gate_frames_open(struct gate_frames *frames, struct registry *registry, const char *ip,
                      uint16_t gate_port, const struct origin_policy *policy)
{
    *frames = (struct gate_frames){.registry = registry, .port = gate_port};
    snprintf(frames->ip, sizeof frames->ip, "%s", ip);
    buffer_init(&frames->unread, UNREAD_MAX);
    buffer_init(&frames->out, GATE_FRAMES_OUT_MAX);
    if (!websocket_upgrade_init(&frames->upgrade, policy))
        return false;
    frames->head = http_parse_new();
    if (frames->head == NULL)
        websocket_upgrade_fini(&frames->upgrade);
    return frames->head != NULL;
}

/* Rejects a connection that never became a WebSocket client. No gate has counted it. */
static void reject_connection(struct gate_frames *frames, const char *why)
{
    frames->is_closing = true;
    frames->registry->counts.gate_refused++;
    log_ratelimited(LOG_INFO, "gate.turned_away", "ip=%s reason=\"%s\"", frames->ip, why);
}

static void open_gate(struct gate_frames *frames)
{
    const struct gate_port port = {.number = frames->port, .by_websocket = true};

    websocket_upgrade_fini(&frames->upgrade);
    frames->has_gate = gate_open(&frames->gate, frames->registry, frames->ip, &port);
    if (frames->has_gate)
        send_gate_output(frames);
    else
        reject_connection(frames, "out of memory");
}

static void read_upgrade(struct gate_frames *frames, struct bytes in)
{
    switch (websocket_upgrade_input(&frames->upgrade, in, &frames->out)) {
    case WEBSOCKET_UPGRADE_MORE:
        break;
    case WEBSOCKET_UPGRADE_DONE:
        open_gate(frames);
        break;
    case WEBSOCKET_UPGRADE_REFUSED:
        reject_connection(frames, frames->upgrade.refusal);
        break;
    }
}

/* --- input ------------------------------------------------------------------------------------ */

static void pass_payload_to_gate(struct gate_frames *frames, const struct websocket_event *event)
{
    char *room = buffer_reserve(&frames->unread, event->payload.len);

    if (room == NULL) {
        gate_refuse(&frames->gate, STATUS_OUT_OF_MEMORY);
        return;
    }
    websocket_unmask(event, room);
    buffer_commit(&frames->unread, event->payload.len);
    buffer_take(&frames->unread, gate_input(&frames->gate, buffer_bytes(&frames->unread)));
}

static void handle_frame(struct gate_frames *frames, const struct websocket_event *event)
{
    char control[WEBSOCKET_CONTROL_MAX];
    size_t len = 0;

    switch (event->kind) {
    case WEBSOCKET_DATA:
        pass_payload_to_gate(frames, event);
        send_gate_output(frames);
        break;
    case WEBSOCKET_PING:
        len = websocket_write_pong(control, event->payload);
        break;
    case WEBSOCKET_PONG:
        break;
    case WEBSOCKET_CLOSE:
        len = websocket_write_close_reply(control, event->payload);
        frames->is_closing = true;
        break;
    }
    buffer_put(&frames->out, bytes_of(control, len));
    frames->is_closing = frames->is_closing || frames->out.has_failed;
}

void gate_frames_input(struct gate_frames *frames, struct bytes in)
{
    struct websocket_event event;
    enum status st;

    if (!frames->is_closing && frames->head != NULL)
        read_head(frames, in);
    if (!frames->is_closing && !frames->has_gate) {
        read_upgrade(frames, in);
        return;
    }
    while (!frames->is_closing &&
           (st = websocket_next(&frames->reader, &in, &event)) != STATUS_MORE) {
        if (st == STATUS_OK) {
            handle_frame(frames, &event);
        } else {
            gate_refuse(&frames->gate, st);
            send_gate_output(frames);
        }
    }
}

void gate_frames_expire(struct gate_frames *frames)
{
    if (frames->is_closing)
        return;
    if (!frames->has_gate) {
        reject_connection(frames, "it sent no request in time");
        return;
    }
    gate_expire(&frames->gate);
    send_gate_output(frames);
}

void gate_frames_fini(struct gate_frames *frames)
{
    http_parse_free(frames->head);
    websocket_upgrade_fini(&frames->upgrade);
    if (frames->has_gate)
        gate_fini(&frames->gate);
    buffer_fini(&frames->unread);
    buffer_fini(&frames->out);
}
