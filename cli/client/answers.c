#include "cli/client/answers.h"

#include "cli/base/report.h"
#include "cli/print/headers.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#define POLL_MS 50 /* longest wait before checking whether the server has refused the request */

void answers_open(struct answers *a, const char *prefix)
{
    a->status = connection_make_inbox(a->connection, prefix, a->inbox);
    if (a->status == NATS_OK)
        a->status = natsConnection_SubscribeSync(&a->sub, a->connection->nats, a->inbox);
    if (a->status == NATS_OK)
        a->status = natsSubscription_SetPendingLimits(
            a->sub, -1, a->pending_bytes_max > 0 ? a->pending_bytes_max : -1);
    a->sent_ns = clock_now_ns();
}

void answers_ask(struct answers *a, const char *subject, const char *payload)
{
    a->sent_ns = clock_now_ns();
    if (a->status == NATS_OK)
        a->status =
            natsConnection_PublishRequestString(a->connection->nats, subject, a->inbox, payload);
}

static double elapsed_ms(const struct answers *a)
{
    return (double)(clock_now_ns() - a->sent_ns) / (double)CLOCK_NS_PER_MS;
}

bool answers_next(struct answers *a, int64_t wait_ms)
{
    int64_t left_ms = a->timeout_ms - (int64_t)elapsed_ms(a);
    natsMsg *msg = NULL;

    wait_ms = left_ms < wait_ms ? left_ms : wait_ms;
    if (a->status == NATS_OK)
        a->status = wait_ms > 0 ? natsSubscription_NextMsg(&msg, a->sub, wait_ms) : NATS_TIMEOUT;
    if (a->status != NATS_OK)
        return false;
    a->rtt_ms = elapsed_ms(a);
    a->bytes += payload_of(msg).len;
    json_decref(a->last);
    a->last = json_read(payload_of(msg));
    natsMsg_Destroy(msg);
    return true;
}

void answers_close(struct answers *a)
{
    connection_unsubscribe(a->connection, a->sub);
    json_decref(a->last);
}

enum command_status answers_collect(struct connection *c, const struct answers_request *q,
                                    json_t **list)
{
    struct answers a = {
        .connection = c, .timeout_ms = q->timeout_ms, .pending_bytes_max = 4 * ANSWERS_BYTES_MAX};
    bool is_denied = false;

    *list = json_array();
    answers_open(&a, NULL);
    answers_ask(&a, q->subject, q->payload);
    while (a.status == NATS_OK && a.bytes <= ANSWERS_BYTES_MAX &&
           (q->wants_all || json_array_size(*list) == 0)) {
        bool is_first = json_array_size(*list) == 0;

        if (answers_next(&a, is_first ? POLL_MS : ANSWERS_SILENCE_MS) &&
            json_object_set_new(a.last, "rtt_ms", json_real(a.rtt_ms)) == 0)
            json_array_append(*list, a.last);
        is_denied = a.status == NATS_TIMEOUT && connection_was_denied(c);
        if (a.status == NATS_TIMEOUT && is_first && !is_denied &&
            elapsed_ms(&a) < (double)q->timeout_ms)
            a.status = NATS_OK;
    }
    answers_close(&a);
    if (a.bytes > ANSWERS_BYTES_MAX)
        report_notice("there are too many replies; showing only the first ones");
    if (a.status == NATS_NO_RESPONDERS)
        return COMMAND_NO_RESPONDERS;
    if (a.status != NATS_OK && a.status != NATS_TIMEOUT)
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
