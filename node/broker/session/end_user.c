#include "node/broker/session/end_user.h"

#include "lib/base/array.h"
#include "lib/base/log.h"
#include "lib/base/utf8.h"
#include "lib/nats/headers.h"
#include "lib/nats/server_info.h"
#include "lib/nats/subject.h"
#include "node/auth/tokens.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/unrouted.h"
#include "node/broker/shard/broker.h"
#include "node/config/permissions.h"

bool end_user_may_use(const struct user *user, struct bytes name)
{
    return user == NULL || user->kind != AUTH_JWT || user->max_subject < 0 ||
           (name.len <= (size_t)user->max_subject && utf8_is_printable(name));
}

const char *end_user_check_sid(const struct user *user, struct bytes sid)
{
    if (!end_user_may_use(user, sid))
        return END_USER_NAME_ADVICE;
    /* Each delivery repeats the sid, at no cost to the subscriber. A UUID still fits. */
    return user != NULL && user->is_end_user && sid.len > 36 ? " with a sid of over 36 bytes"
                                                             : NULL;
}

/* Other bytes in a header value stop a subscriber that uses nats.java. */
static bool is_printable_ascii(struct bytes value)
{
    for (size_t i = 0; i < value.len; i++) {
        if (value.data[i] != '\t' && (value.data[i] < ' ' || value.data[i] > '~'))
            return false;
    }
    return true;
}

/* Returns why a block that has passed headers_check() is refused, or NULL. Only a trusted backend may set a status such
 * as 503, or the node's own headers. */
static const char *check_headers(struct bytes block, const struct user *user)
{
    static const char *const names[] = {
        SENDER_HEADER,          REQUEST_INFO_HEADER, LAST_VALUE_SUBJECT_HEADER,
        UNROUTED_HEADER_PREFIX, "Nats-Last-Value-",  "Nats-Trace-",
        ROLLUP_HEADER};

    if (!bytes_skip(&block, HEADERS_VERSION "\r\n"))
        return " with a status";
    for (struct bytes line; headers_take_line(&block, &line);) {
        struct bytes value = line;
        struct bytes name = bytes_take_until(&value, ':');

        if (user->is_end_user && !is_printable_ascii(value))
            return " with a header that is not printable ASCII";
        /* nats.py copies the headers of a request into its response. add_sender() replaces this one. */
        if (user->names_sender && bytes_equal_str(name, SENDER_HEADER))
            continue;
        /* nats.go makes no difference between this header and a status in the first line. */
        if (bytes_equal_str(name, "Status") && headers_mention(value, "503"))
            return " with a status";
        for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
            if (headers_may_be_named(line, names[i]))
                return " with a header that only the node may set";
        }
    }
    return NULL;
}

const char *end_user_check_message(const struct client *c, const struct event *e)
{
    const struct user *user = c->login.user;

    if (!end_user_may_use(user, e->subject))
        return END_USER_NAME_ADVICE;
    if (!end_user_may_use(user, e->reply))
        return " with this reply" END_USER_NAME_ADVICE;
    if (user->is_end_user && subject_check_publish(e->subject) != STATUS_OK)
        return ", which has a wildcard or an empty token";
    if (user->is_end_user && e->reply.len > 0 && subject_check_publish(e->reply) != STATUS_OK)
        return " with a reply that has a wildcard or an empty token";
    if (e->header_len > 0 && (user->is_end_user || user->names_sender))
        return check_headers(bytes_of(e->payload.data, e->header_len), user);
    return NULL;
}

void end_user_report_denied_response(struct client *c, struct bytes subject)
{
    const struct permissions *p = c->login.permissions;

    if (p == NULL || !p->is_strict || !p->has_responses || c->login.user->is_end_user ||
        !bytes_start_with(subject, bytes_of_str("_")) ||
        subject_matches(bytes_of_str(SERVER_INFO_LOOKUPD_INBOXES), subject))
        return;
    atomic_store(&c->peer.shard->broker->denied_response_ns, c->peer.shard->now_ns);
    log_ratelimited(LOG_WARN, "client.response_denied", "cid=%llu user=%s subject=%.*s",
                    (unsigned long long)c->peer.cid, c->login.user->name, BYTES_ARG(subject));
}

void end_user_report_backend_limit(const struct client *c, uint32_t count)
{
    const struct user *user = c->login.user;

    if (user == NULL || user->kind != AUTH_JWT || user->is_end_user ||
        count + tokens_other_subscriptions(user) < (uint32_t)user->max_subscriptions)
        return;
    atomic_store(&c->peer.shard->broker->subscription_limit_ns, c->peer.shard->now_ns);
    log_ratelimited(LOG_WARN, "client.subscription_limit", "cid=%llu ip=%s user=\"%s\"",
                    (unsigned long long)c->peer.cid, c->peer.ip, user->name);
}

static enum status add_sender(struct client *c, struct event *e, struct bytes name)
{
    static const char *const dropped[] = {SENDER_HEADER, NULL};
    struct delivery_scratch *scratch = &c->peer.shard->delivery->scratch;
    struct headers_field added[] = {{SENDER_HEADER, name}, {0}};
    struct headers_change change = {added, dropped};
    struct bytes headers = bytes_of(e->payload.data, e->header_len);
    struct bytes body = bytes_after(e->payload, e->header_len);
    size_t len;

    if (!array_grow(&scratch->named, &scratch->named_cap,
                    headers_rewrite_room(headers, &change) + body.len, 1))
        return STATUS_OUT_OF_MEMORY;
    len = (size_t)(headers_rewrite(headers, &change, scratch->named) - scratch->named);
    if (len + body.len > account_payload_max(c->account, c->peer.shard->options->max_payload))
        return STATUS_PAYLOAD_TOO_LARGE;
    if (body.len > 0)
        memcpy(scratch->named + len, body.data, body.len);
    e->payload = bytes_of(scratch->named, len + body.len);
    e->header_len = (uint32_t)len;
    e->has_headers = true;
    e->tail = bytes_of("", 0);
    return STATUS_OK;
}

enum status end_user_add_sender(struct client *c, struct event *e)
{
    struct buffer escaped = {.max = SIZE_MAX / 2};
    /* Escape the escape character too, so that two names cannot become the same. */
    struct bytes name = headers_escape(bytes_of_str(c->login.user->name), SUBJECT_ESCAPE, &escaped);
    enum status st = escaped.has_failed ? STATUS_OUT_OF_MEMORY : add_sender(c, e, name);

    buffer_fini(&escaped);
    return st;
}

void end_user_advise_prefix(struct client *c, struct bytes pattern, struct denial *denial)
{
    struct bytes prefix = permissions_reply_prefix(c->login.permissions);

    if (prefix.len == 0 || !permissions_name_inbox(pattern) || bytes_start_with(pattern, prefix))
        return;
    denial->more = "; set the inbox prefix of this client to ";
    denial->of = prefix;
    denial->end = "";
    atomic_store(&c->peer.shard->broker->wrong_inbox_ns, c->peer.shard->now_ns);
    log_ratelimited(LOG_WARN, "client.wrong_inbox", "cid=%llu ip=%s needed_prefix=%.*s",
                    (unsigned long long)c->peer.cid, c->peer.ip, BYTES_ARG(prefix));
}
