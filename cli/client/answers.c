#include "cli/client/answers.h"

#include "cli/base/report.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <stdlib.h>

#define POLL_MS 50 /* longest wait before checking whether the server has refused the request */

void answers_open(struct answers *a, const char *prefix)
{
    a->received.bytes_max = INBOX_BYTES_MAX;
    if (connection_make_inbox(a->connection, prefix, a->inbox))
        a->sid = inbox_subscribe(&a->received, a->connection,
                                 (struct nats_subscription){.subject = a->inbox});
    a->status = a->sid != 0 ? CONNECTION_OK : CONNECTION_NO_MEMORY;
    a->sent_ns = clock_now_ns();
}

void answers_ask(struct answers *a, const char *subject, const char *payload)
{
    a->sent_ns = clock_now_ns();
    if (a->status == CONNECTION_OK) {
        a->status = connection_publish(a->connection,
                                       &(struct nats_message){.subject = bytes_of_str(subject),
                                                              .reply = bytes_of_str(a->inbox),
                                                              .payload = bytes_of_str(payload)});
    }
}

static double elapsed_ms(const struct answers *a)
{
    return (double)(clock_now_ns() - a->sent_ns) / (double)CLOCK_NS_PER_MS;
}

bool answers_next(struct answers *a, int64_t wait_ms)
{
    int64_t left_ms = a->timeout_ms - (int64_t)elapsed_ms(a);
    uint64_t deadline_ns = left_ms > 0 ? loop_after(left_ms < wait_ms ? left_ms : wait_ms) : 0;
    struct inbox_message *message;

    if (a->status != CONNECTION_OK)
        return false;
    while (a->received.count == 0 && !connection_has_ended(a->connection) && loop_run(deadline_ns))
        continue;
    message = left_ms > 0 ? inbox_take(&a->received) : NULL;
    if (message == NULL) {
        a->status = connection_has_ended(a->connection) ? CONNECTION_LOST : CONNECTION_TIMED_OUT;
    } else if (nats_message_is_no_responders(&message->parts)) {
        a->status = CONNECTION_NO_RESPONDERS;
    } else {
        a->rtt_ms = elapsed_ms(a);
        a->bytes += message->parts.payload.len;
        json_decref(a->last);
        a->last = json_read(message->parts.payload);
    }
    free(message);
    return a->status == CONNECTION_OK;
}

void answers_close(struct answers *a)
{
    nats_client_unsubscribe(&a->connection->client, a->sid);
    inbox_fini(&a->received);
    json_decref(a->last);
}

enum command_status answers_collect(struct connection *c, const struct answers_request *q,
                                    json_t **list)
{
    struct answers a = {.connection = c, .timeout_ms = q->timeout_ms};
    bool is_denied = false;

    *list = json_array();
    answers_open(&a, NULL);
    answers_ask(&a, q->subject, q->payload);
    while (a.status == CONNECTION_OK && a.bytes <= ANSWERS_BYTES_MAX &&
           (q->wants_all || json_array_size(*list) == 0)) {
        bool is_first = json_array_size(*list) == 0;

        if (answers_next(&a, is_first ? POLL_MS : ANSWERS_SILENCE_MS) &&
            json_object_set_new(a.last, "rtt_ms", json_real(a.rtt_ms)) == 0)
            json_array_append(*list, a.last);
        is_denied = a.status == CONNECTION_TIMED_OUT && connection_was_denied(c);
        if (a.status == CONNECTION_TIMED_OUT && is_first && !is_denied &&
            elapsed_ms(&a) < (double)q->timeout_ms)
            a.status = CONNECTION_OK;
    }
    answers_close(&a);
    if (a.bytes > ANSWERS_BYTES_MAX)
        report_notice("there are too many replies; showing only the first ones");
    if (a.status == CONNECTION_NO_RESPONDERS)
        return COMMAND_NO_RESPONDERS;
    if (a.status != CONNECTION_OK && a.status != CONNECTION_TIMED_OUT)
        return connection_failed(c, a.status, "wait for replies");
    return is_denied                    ? COMMAND_FAILED
           : json_array_size(*list) > 0 ? COMMAND_DONE
                                        : COMMAND_TIMED_OUT;
}

enum command_status answers_about_user(struct connection *c, int64_t timeout_ms, json_t **list)
{
    const struct answers_request request = {
        .subject = "$SYS.REQ.USER.INFO", .payload = "", .timeout_ms = timeout_ms};

    return answers_collect(c, &request, list);
}
