#include "lookupd/console/relay/relay.h"

#include "lib/base/minmax.h"
#include "lib/json/put.h"
#include "lib/nats/subject.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

/* Begins a line of the response. */
static void begin_line(struct relay *relay, const char *name, struct bytes text)
{
    buffer_put_str(&relay->out, "{");
    json_put_text(&relay->out, name, text);
}

static void end_line(struct relay *relay)
{
    buffer_put_str(&relay->out, "}\n");
}

static void report_hidden(struct relay *relay)
{
    if (relay->hidden > 0)
        buffer_printf(&relay->out, "{\"dropped\":%" PRIu64 "}\n", relay->hidden);
    relay->hidden = 0;
}

void relay_init(struct relay *relay, struct bytes operations, const char *subject)
{
    struct bytes pattern = bytes_of_str(subject);

    *relay = (struct relay){.to_node.max = SIZE_MAX / 2, .out.max = SIZE_MAX / 2};
    buffer_put(&relay->to_node, operations);
    if (bytes_is_word(pattern) && subject_check_subscription(pattern) == STATUS_OK) {
        snprintf(relay->subject, sizeof relay->subject, "%s", subject);
        BUFFER_FORMAT(&relay->to_node, "SUB % 1\r\n", pattern);
    } else if (pattern.len > 0) {
        relay_fail(relay, "invalid subject");
    }
    buffer_put_str(&relay->to_node, "PING\r\n");
}

void relay_fini(struct relay *relay)
{
    buffer_fini(&relay->to_node);
    buffer_fini(&relay->out);
}

void relay_fail(struct relay *relay, const char *text)
{
    if (relay->phase == RELAY_IS_OVER)
        return;
    relay->phase = RELAY_IS_OVER;
    report_hidden(relay);
    begin_line(relay, "closed", bytes_of_str(text));
    end_line(relay);
}

/* --- the node's text -------------------------------------------------------------------------- */

/* With TLS, anything after INFO would be plain text from somebody else. */
static void take_info(struct relay *relay, const struct nats_line *line, bool is_last)
{
    struct server_info info = {};
    bool is_valid =
        line->kind == NATS_LINE_INFO && server_info_read(line->args, &info) == STATUS_OK;
    enum nats_tls_choice choice = nats_client_choose_tls(&info, relay->needs_tls);

    begin_line(relay, "node", bytes_of_str(relay->node_id));
    json_put_number(&relay->out, "cid", info.client_id);
    end_line(relay);
    if (!is_valid)
        relay_fail(relay, "the peer is not a NATS server");
    else if (choice == NATS_TLS_OFF)
        relay->phase = RELAY_TALKS;
    else if (choice == NATS_TLS_NOT_OFFERED)
        relay_fail(relay, "the node offers no TLS, but this daemon expects it");
    else if (is_last)
        relay->phase = RELAY_ENCRYPTS;
    else
        relay_fail(relay, "unexpected text before TLS");
    server_info_fini(&info);
}

/* <kept> is the beginning of a message's headers and payload; empty for other operations. */
static void show_operation(struct relay *relay, struct bytes line, struct bytes kept)
{
    char base64[RELAY_REPLY_MAX / 3 * 4 + 5];

    sodium_bin2base64(base64, sizeof base64, (const unsigned char *)kept.data, kept.len,
                      sodium_base64_VARIANT_ORIGINAL);
    begin_line(relay, "line", line);
    json_put_str_if(&relay->out, "base64", base64);
    end_line(relay);
}

/* Long messages are skipped as they arrive, not collected. False if more input than <in> is needed. */
static bool take_message(struct relay *relay, const struct nats_line *line, struct bytes in)
{
    size_t len = line->total_len;
    size_t kept = min_of(len, relay->subject[0] != '\0' ? RELAY_KEPT_MAX : RELAY_REPLY_MAX);

    if (in.len < kept)
        return false;
    relay->skipped = len + 2; /* with CR LF */
    if (relay->shown >= RELAY_SHOWN_PER_SEC || relay->is_behind) {
        relay->hidden++;
    } else {
        relay->shown++;
        show_operation(relay, line->text, bytes_of(in.data, kept));
    }
    return true;
}

/* Removes one operation from *in. False if it is incomplete. */
static bool take_operation(struct relay *relay, struct bytes *in)
{
    struct bytes rest = *in;
    struct nats_line line;
    enum status st = nats_client_read_line(&rest, &line);

    if (st != STATUS_OK) {
        if (st == STATUS_LINE_TOO_LONG)
            relay_fail(relay, "the node sent a line that is too long");
        else if (st != STATUS_MORE)
            relay_fail(relay, relay->phase == RELAY_NEW ? "the peer is not a NATS server"
                                                        : "the node sent an invalid message");
        return false;
    }
    relay->is_accepted |= line.kind == NATS_LINE_PONG;
    if (relay->phase == RELAY_NEW)
        take_info(relay, &line, rest.len == 0);
    else if (line.kind == NATS_LINE_PING)
        buffer_put_str(&relay->to_node, "PONG\r\n");
    else if (line.kind != NATS_LINE_MESSAGE)
        show_operation(relay, line.text, bytes_of_str(""));
    else if (!take_message(relay, &line, rest))
        return false;
    *in = rest;
    return true;
}

size_t relay_input(struct relay *relay, struct bytes in)
{
    size_t given = in.len;

    relay->pings = 0;
    do {
        size_t len = relay->skipped < in.len ? relay->skipped : in.len;

        relay->skipped -= len;
        in = bytes_after(in, len);
    } while ((relay->phase == RELAY_NEW || relay->phase == RELAY_TALKS) &&
             take_operation(relay, &in));
    return given - in.len;
}

/* --- time ------------------------------------------------------------------------------------- */

void relay_next_second(struct relay *relay)
{
    if (relay->phase == RELAY_IS_OVER)
        return;
    relay->seconds++;
    relay->shown = 0;
    report_hidden(relay);
    if (!relay->is_accepted || relay->subject[0] == '\0') {
        if (relay->seconds >= RELAY_ANSWER_SECONDS)
            relay_fail(relay, "the node did not answer in time");
    } else if (relay->seconds >= RELAY_LISTEN_SECONDS) {
        relay_fail(relay, "the one-hour limit was reached");
    } else if (relay->pings++ >= NATS_CLIENT_PINGS_MAX) {
        relay_fail(relay, "the node has stopped responding");
    } else {
        /* The PONG also keeps proxies from closing the response. */
        buffer_put_str(&relay->to_node, "PING\r\n");
    }
}
