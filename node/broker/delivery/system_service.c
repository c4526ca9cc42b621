#include "node/broker/delivery/system_service.h"

#include "node/broker/client/client.h"
#include "node/broker/client/waiting.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#define USER_INFO "$SYS.REQ.USER.INFO"

static bool is_about_own_account(struct bytes subject)
{
    return bytes_equal_str(subject, "$SYS.REQ.SERVER.PING.CONNZ") ||
           bytes_equal_str(subject, "$SYS.REQ.ACCOUNT.PING.CONNZ") ||
           bytes_equal_str(subject, "$SYS.REQ.SERVER.PING.TRAFFICZ") ||
           bytes_equal_str(subject, "$SYS.REQ.ACCOUNT.PING.TRAFFICZ") ||
           bytes_equal_str(subject, "$SYS.REQ.ACCOUNT.PING.STATZ");
}

enum system_service system_service_find(const struct broker *broker, const struct account *account,
                                        struct bytes subject)
{
    if (!bytes_start_with(subject, bytes_of_str("$SYS.")))
        return SYSTEM_SERVICE_NONE;
    if (store_callbacks != NULL && bytes_equal_str(subject, LAST_VALUE_REQUEST_SUBJECT))
        return SYSTEM_SERVICE_CLIENT;
    if (!broker->has_system)
        return SYSTEM_SERVICE_NONE;
    if (bytes_equal_str(subject, USER_INFO))
        return SYSTEM_SERVICE_CLIENT;
    if (account == &broker->system)
        return SYSTEM_SERVICE_NONE;
    return is_about_own_account(subject) ? SYSTEM_SERVICE_ACCOUNT : SYSTEM_SERVICE_NONE;
}

static void request_values(struct client *c, struct subscription *inbox, const struct event *e)
{
    if (waiting_begin(c) &&
        store_callbacks->request(inbox, e->reply, bytes_after(e->payload, e->header_len)))
        peer_refill(&c->peer, REFILL_SOME); /* so requests in a row do not pile up */
    else
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

uint32_t system_service_answer(struct shard *shard, const struct source *from,
                               const struct event *event)
{
    struct client *client = from->peer == NULL ? NULL : client_of(from->peer);
    struct subscription *inbox;

    if (client == NULL || from->hops > 0)
        return 0;
    step_count_operation(shard);
    if (!tracing_note_node(shard) || event->reply.len == 0)
        return 1;
    if (bytes_equal_str(event->subject, USER_INFO))
        MODULES_CALL(send_user_info, client, event->reply);
    else if ((inbox = no_responders_find_inbox(client, event->reply)) != NULL &&
             client_may_receive(inbox, event->reply))
        request_values(client, inbox, event);
    return 1;
}

struct bytes system_service_account_subject(const struct account *account, struct bytes subject,
                                            char out[SYSTEM_SERVICE_SUBJECT_MAX])
{
    const char *dot = memrchr(subject.data, '.', subject.len);
    struct bytes what = bytes_after(subject, (size_t)(dot - subject.data));
    struct buffer text = buffer_over(out, SYSTEM_SERVICE_SUBJECT_MAX);

    BUFFER_FORMAT(&text, "$SYS.REQ.ACCOUNT.%%", account_name(account), what);
    return buffer_bytes(&text);
}
