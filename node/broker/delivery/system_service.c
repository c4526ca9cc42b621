#include "node/broker/delivery/system_service.h"

#include "lib/json/put.h"
#include "lib/nats/server_event.h"
#include "node/broker/client/client.h"
#include "node/broker/client/stored.h"
#include "node/broker/delivery/no_responders.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/config/permissions.h"

#include <stdlib.h>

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
    if (store_callbacks != NULL && (bytes_equal_str(subject, LAST_VALUE_REQUEST_SUBJECT) ||
                                    bytes_equal_str(subject, COUNT_REQUEST_SUBJECT)))
        return SYSTEM_SERVICE_CLIENT;
    if (!broker->has_system)
        return SYSTEM_SERVICE_NONE;
    if (bytes_equal_str(subject, USER_INFO))
        return SYSTEM_SERVICE_CLIENT;
    if (account == &broker->system)
        return SYSTEM_SERVICE_NONE;
    return is_about_own_account(subject) ? SYSTEM_SERVICE_ACCOUNT : SYSTEM_SERVICE_NONE;
}

/* --- $SYS.REQ.USER.INFO ----------------------------------------------------------------------- */

/* Writes "subject queue" for an entry that names a queue group. */
static void put_entry(struct buffer *out, const struct permission_entry *entry)
{
    struct buffer text = {.max = SIZE_MAX};

    buffer_put(&text, entry->subject);
    if (entry->queue.len > 0)
        buffer_put_str(&text, " ");
    buffer_put(&text, entry->queue);
    json_put_text(out, NULL, buffer_bytes(&text));
    out->has_failed |= text.has_failed;
    buffer_fini(&text);
}

static void put_list(struct buffer *out, const char *name, const struct permission_list *list)
{
    if (list->count == 0)
        return;
    json_put_open(out, name, '[');
    for (uint32_t i = 0; i < list->count; i++)
        put_entry(out, &list->entries[i]);
    json_put_close(out, ']');
}

static void put_lists(struct buffer *out, const char *name, const struct permission_list *allow,
                      const struct permission_list *deny)
{
    json_put_open(out, name, '{');
    put_list(out, "allow", allow);
    put_list(out, "deny", deny);
    json_put_close(out, '}');
}

static void put_permissions(struct buffer *out, const struct permissions *p)
{
    json_put_open(out, "permissions", '{');
    put_lists(out, "publish", &p->publish_allow, &p->publish_deny);
    put_lists(out, "subscribe", &p->subscribe_allow, &p->subscribe_deny);
    if (p->has_responses) {
        json_put_open(out, "responses", '{');
        json_put_signed(out, "max", p->responses_max);
        json_put_signed(out, "ttl", p->responses_expires_ns);
        json_put_close(out, '}');
    }
    json_put_close(out, '}');
}

/* A client that logs in with authorization.token has no user name. Like nats-server, show a placeholder for it. */
static const char *shown_user(const struct client *c)
{
    return c->login.user != NULL && c->login.user->kind == AUTH_TOKEN ? "[REDACTED]"
                                                                      : login_user_name(&c->login);
}

/* Answers with the user, account and permissions, without secrets. Sends nothing when out of memory. */
static void send_user_info(const struct client *c, struct bytes reply)
{
    char cluster[SERVER_INFO_NAME_MAX + 1];
    struct event_source source = broker_event_source(c->peer.shard, cluster);
    struct buffer data = {.max = SIZE_MAX};
    char *text = NULL;

    json_put_open(&data, NULL, '{');
    json_put_str(&data, "user", shown_user(c));
    json_put_str(&data, "account", c->account->name);
    json_put_str(&data, "account_name", account_name_tag(c->account));
    json_put_str_if(&data, "user_name", login_user_labels(&c->login).name);
    if (c->login.permissions != NULL)
        put_permissions(&data, c->login.permissions);
    if (c->login.user != NULL && c->login.user->expires_wall_ns > source.wall_ns)
        json_put_number(&data, "expires", c->login.user->expires_wall_ns - source.wall_ns);
    json_put_close(&data, '}');
    if (!data.has_failed)
        text = server_event_write_data(&source, buffer_bytes(&data));
    buffer_fini(&data);
    if (text != NULL) {
        delivery_publish_own(c->peer.shard, c->account,
                             &(struct event){.kind = EVENT_PUBLISH,
                                             .subject = reply,
                                             .payload = bytes_of_str(text)});
    }
    free(text);
}

/* --- answers ---------------------------------------------------------------------------------- */

static void request_values(struct client *c, struct subscription *inbox, const struct event *e)
{
    struct bytes pattern = bytes_after(e->payload, e->header_len);

    if (bytes_equal_str(e->subject, COUNT_REQUEST_SUBJECT)) {
        stored_count(
            c, &(struct count_request){.pattern = pattern, .address = e->reply, .inbox = inbox});
    } else {
        stored_request(inbox, e->reply, pattern);
    }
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
        send_user_info(client, event->reply);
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
