#include "cli/client/answers.h"

#include "cli/base/report.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#define POLL_MS 50 /* longest wait before checking whether the server has refused the request */

static enum command_status receive(struct connection *c, const struct answers_request *q,
                                   natsSubscription *sub, uint64_t sent_ns, json_t *list)
{
    uint64_t deadline_ns = sent_ns + (uint64_t)q->timeout_ms * CLOCK_NS_A_MS;
    uint64_t silent_ns = deadline_ns;
    size_t bytes = 0;

    while (clock_now_ns() < deadline_ns && (q->wants_all || json_array_size(list) == 0)) {
        natsMsg *msg = NULL;
        natsStatus s = natsSubscription_NextMsg(&msg, sub, POLL_MS);
        uint64_t now_ns = clock_now_ns();
        json_t *answer;

        if (s == NATS_NO_RESPONDERS)
            return COMMAND_NO_RESPONDERS;
        if (s == NATS_TIMEOUT && connection_was_denied(c))
            return COMMAND_FAILED;
        if (s == NATS_TIMEOUT && now_ns >= silent_ns)
            break;
        if (s == NATS_TIMEOUT)
            continue;
        if (s != NATS_OK)
            return connection_failed(c, s, "wait for answers");
        answer = json_read(bytes_of(natsMsg_GetData(msg), (size_t)natsMsg_GetDataLength(msg)));
        bytes += (size_t)natsMsg_GetDataLength(msg);
        natsMsg_Destroy(msg);
        if (json_object_set_new(answer, "rtt_ms",
                                json_real((double)(now_ns - sent_ns) / (double)CLOCK_NS_A_MS)) ==
            0) {
            json_array_append(list, answer);
            silent_ns = now_ns + ANSWERS_SILENCE_MS * CLOCK_NS_A_MS;
        }
        json_decref(answer);
        if (bytes > ANSWERS_BYTES_MAX) {
            report_notice("there are too many answers; showing only the first ones");
            break;
        }
    }
    return json_array_size(list) > 0 ? COMMAND_DONE : COMMAND_TIMED_OUT;
}

enum command_status answers_collect(struct connection *c, const struct answers_request *request,
                                    json_t **list)
{
    natsInbox *inbox = NULL;
    natsSubscription *sub = NULL;
    natsStatus s = natsInbox_Create(&inbox);
    enum command_status status;
    uint64_t sent_ns;

    if (s == NATS_OK)
        s = natsConnection_SubscribeSync(&sub, c->nats, inbox);
    sent_ns = clock_now_ns();
    if (s == NATS_OK)
        s = natsConnection_PublishRequestString(c->nats, request->subject, inbox, request->payload);
    *list = json_array();
    status = s == NATS_OK ? receive(c, request, sub, sent_ns, *list)
                          : connection_failed(c, s, "send the request");
    if (status != COMMAND_DONE) {
        json_decref(*list);
        *list = NULL;
    }
    connection_unsubscribe(c, sub);
    natsInbox_Destroy(inbox);
    return status;
}

enum command_status answers_about_user(struct connection *c, int64_t timeout_ms, json_t **list)
{
    const struct answers_request request = {
        .subject = "$SYS.REQ.USER.INFO", .payload = "", .timeout_ms = timeout_ms};

    return answers_collect(c, &request, list);
}
