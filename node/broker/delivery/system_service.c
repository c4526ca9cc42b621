#include "node/broker/delivery/system_service.h"

#include "node/broker/client/client.h"
#include "node/broker/client/replay.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>
#include <stdlib.h>

#define USER_INFO "$SYS.REQ.USER.INFO"

static bool ends_with(struct bytes subject, const char *end)
{
    size_t len = strlen(end);

    return subject.len > len && memcmp(subject.data + subject.len - len, end, len) == 0;
}

static bool begins_with(struct bytes subject, const char *begin)
{
    return bytes_start_with(subject, bytes_of_str(begin));
}

/* The events are those that other servers send to each other. */
static bool is_for_node(struct bytes subject)
{
    return begins_with(subject, "$SYS.REQ.SERVER.") || begins_with(subject, "$SYS.REQ.ACCOUNT.") ||
           (begins_with(subject, "$SYS.SERVER.") &&
            (ends_with(subject, ".CONNS") || ends_with(subject, ".SHUTDOWN") ||
             ends_with(subject, ".LAMEDUCK")));
}

static bool is_for_resolver(struct bytes subject)
{
    if (bytes_skip(&subject, "$SYS.REQ.ACCOUNT.") || bytes_skip(&subject, "$SYS.ACCOUNT.") ||
        bytes_skip(&subject, "$SYS._INBOX."))
        bytes_take_until(&subject, '.');
    else if (!bytes_skip(&subject, "$SYS.REQ."))
        return false;
    return begins_with(subject, "CLAIMS.");
}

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
    if (!begins_with(subject, "$SYS."))
        return SYSTEM_SERVICE_NONE;
    if (bytes_equal_str(subject, REPLAY_REQUEST_SUBJECT))
        return SYSTEM_SERVICE_LAST_VALUE;
    if (broker->system_hooks.arg == NULL)
        return SYSTEM_SERVICE_NONE;
    if (bytes_equal_str(subject, USER_INFO))
        return SYSTEM_SERVICE_USER;
    if (account == &broker->system && broker->system_hooks.resolver != NULL &&
        is_for_resolver(subject))
        return SYSTEM_SERVICE_CLAIMS;
    if (account == &broker->system)
        return is_for_node(subject) ? SYSTEM_SERVICE_NODE : SYSTEM_SERVICE_NONE;
    return is_about_own_account(subject) ? SYSTEM_SERVICE_ACCOUNT : SYSTEM_SERVICE_NONE;
}

/* The node's own messages are not for its resolver. */
static bool pass_to_resolver(struct shard *shard, const struct source *from, const struct event *e)
{
    return from->peer != NULL && from->kind != SOURCE_RESPONSE &&
           (!tracing_note_node(shard) || shard->broker->system_hooks.receive_claims(shard, e));
}

/* The node is no member of the queue group in its own plans. It answers its clients if there is no other. */
static bool is_pack_for_others(struct shard *shard, const struct source *from, struct bytes subject)
{
    const struct plan *plan;

    if (!bytes_equal_str(subject, SYSTEM_PACK_SUBJECT))
        return false;
    plan = from->kind == SOURCE_CLIENT
               ? plan_find(shard, from->account, subject, from->left_accounts)
               : NULL;
    return plan == NULL || plan_find_queue(plan, bytes_of_str(SYSTEM_PACK_QUEUE)) != NULL;
}

bool system_service_receive_pack(struct shard *shard, const struct source *from,
                                 const struct event *event)
{
    struct bytes names = from->queues;
    struct bytes name;

    return bytes_equal_str(event->subject, SYSTEM_PACK_SUBJECT) && bytes_take_word(&names, &name) &&
           bytes_equal_str(name, SYSTEM_PACK_QUEUE) && !bytes_take_word(&names, &name) &&
           system_service_find(shard->broker, from->account, event->subject) ==
               SYSTEM_SERVICE_CLAIMS &&
           pass_to_resolver(shard, from, event);
}

uint32_t system_service_receive(struct shard *shard, const struct source *from,
                                const struct event *event)
{
    const struct system_hooks *hooks = &shard->broker->system_hooks;
    enum system_service service = system_service_find(shard->broker, from->account, event->subject);

    if (service == SYSTEM_SERVICE_CLAIMS)
        return !is_pack_for_others(shard, from, event->subject) &&
               pass_to_resolver(shard, from, event);
    return shard->index == SHARD_HOME && service == SYSTEM_SERVICE_NODE &&
           (!tracing_note_node(shard) || hooks->receive(hooks->arg, event));
}

uint32_t system_service_describe_user(struct shard *shard, const struct source *from,
                                      const struct event *event)
{
    const struct system_hooks *hooks = &shard->broker->system_hooks;
    const struct client *client = from->peer == NULL ? NULL : client_of(from->peer);
    struct source node = {.account = from->account,
                          .kind = SOURCE_RESPONSE,
                          .left_accounts = storable_mark_for(event->reply)};
    struct event answer = {.kind = EVENT_PUBLISH, .subject = event->reply};
    char *text;

    if (client == NULL || from->hops > 0)
        return 0;
    text =
        !tracing_note_node(shard) || event->reply.len == 0 ? NULL : hooks->describe_client(client);
    if (text != NULL) {
        answer.payload = bytes_of_str(text);
        delivery_publish_at_once(shard, &node, &answer, NULL);
        step_count_operation(shard);
    }
    free(text);
    return 1;
}

uint32_t system_service_send_values(struct shard *shard, const struct source *from,
                                    const struct event *event)
{
    struct client *client = from->peer == NULL ? NULL : client_of(from->peer);
    struct subscription *inbox;

    if (client == NULL || from->hops > 0)
        return 0;
    inbox = tracing_note_node(shard) ? no_responders_find_inbox(client, event->reply) : NULL;
    step_count_operation(shard);
    if (inbox != NULL && client_may_receive(inbox, event->reply))
        replay_request(client, inbox, event->reply, bytes_after(event->payload, event->header_len));
    return 1;
}

struct bytes system_service_account_subject(const struct account *account, struct bytes subject,
                                            char out[SYSTEM_SERVICE_SUBJECT_MAX])
{
    const char *what = ends_with(subject, ".STATZ")   ? "STATZ"
                       : ends_with(subject, ".CONNZ") ? "CONNZ"
                                                      : "TRAFFICZ";
    int len =
        snprintf(out, SYSTEM_SERVICE_SUBJECT_MAX, "$SYS.REQ.ACCOUNT.%s.%s", account->name, what);

    return bytes_of(out, (size_t)len);
}
