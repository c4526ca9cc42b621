#include "node/broker/shard/protocol_log.h"

#include "node/broker/account/subscription.h"
#include "node/broker/shard/peer.h"

static const char *const operation_names[] = {
    [EVENT_CONNECT] = "CONNECT",   [EVENT_PUBLISH] = "PUB", [EVENT_SUBSCRIBE] = "SUB",
    [EVENT_UNSUBSCRIBE] = "UNSUB", [EVENT_PING] = "PING",   [EVENT_PONG] = "PONG",
    [EVENT_IGNORED] = "ignored",   [EVENT_TRACED] = "PUB",  [EVENT_MALFORMED] = "PUB",
};

void protocol_log_event(const struct peer *p, const struct event *e)
{
    bool publishes = event_is_message(e);
    bool names_sid = e->kind == EVENT_SUBSCRIBE || e->kind == EVENT_UNSUBSCRIBE;
    struct bytes subject = e->kind == EVENT_SUBSCRIBE || publishes ? e->subject : bytes_of("", 0);
    struct bytes reply = publishes ? e->reply : bytes_of("", 0);
    struct bytes sid = names_sid ? e->sid : bytes_of("", 0);

    log_event(LOG_TRACE, "peer.in",
              "cid=%llu op=%s subject=\"%.*s\" reply=\"%.*s\" sid=\"%.*s\" bytes=%zu",
              (unsigned long long)p->cid, operation_names[e->kind], BYTES_ARG(subject),
              BYTES_ARG(reply), BYTES_ARG(sid), publishes ? e->payload.len : 0);
}

static const char *const route_operation_names[] = {
    [ROUTE_CONNECT] = "CONNECT",   [ROUTE_INFO] = "INFO",    [ROUTE_MESSAGE] = "RMSG",
    [ROUTE_INTEREST] = "RS+",      [ROUTE_PING] = "PING",    [ROUTE_NO_INTEREST] = "RS-",
    [ROUTE_PONG] = "PONG",         [ROUTE_ERROR] = "-ERR",   [ROUTE_VALUE] = "LVAL",
    [ROUTE_VALUE_SYNC] = "LVSYNC", [ROUTE_VERSION] = "LVER", [ROUTE_MODULE_MESSAGE] = "MMSG",
    [ROUTE_LANE] = "LANE",         [ROUTE_MODULE] = "MOD",   [ROUTE_TOKEN_KEYS] = "KEYS",
    [ROUTE_IGNORED] = "ignored",
};

/* With leaf nodes, and for what comes from them on routes, three operations have other names. */
static const char *name_of_operation(const struct peer *p, const struct route_event *e)
{
    enum route_event_kind kind = e->kind;

    if (p->type != PEER_LEAF && e->origin.len == 0)
        return route_operation_names[kind];
    if (kind == ROUTE_MESSAGE)
        return "LMSG";
    if (kind == ROUTE_INTEREST)
        return "LS+";
    return kind == ROUTE_NO_INTEREST ? "LS-" : route_operation_names[kind];
}

void protocol_log_route_event(const struct peer *p, const struct route_event *e)
{
    bool is_message = e->kind == ROUTE_MESSAGE;
    bool has_names = is_message || e->kind == ROUTE_INTEREST || e->kind == ROUTE_NO_INTEREST;
    struct bytes none = bytes_of("", 0);
    struct bytes queues = is_message ? e->queues : e->message.queue;

    log_event(LOG_TRACE, "route.in",
              "cid=%llu op=%s account=\"%.*s\" subject=\"%.*s\" reply=\"%.*s\" queues=\"%.*s\" "
              "bytes=%zu",
              (unsigned long long)p->cid, name_of_operation(p, e),
              BYTES_ARG(has_names ? e->account : none),
              BYTES_ARG(has_names ? e->message.subject : none),
              BYTES_ARG(is_message ? e->message.reply : none), BYTES_ARG(has_names ? queues : none),
              is_message ? e->message.payload.len : 0);
}

void protocol_log_mapping(const struct peer *p, struct bytes from, struct bytes to)
{
    log_event(LOG_TRACE, "peer.mapped", "cid=%llu from=\"%.*s\" to=\"%.*s\"",
              (unsigned long long)p->cid, BYTES_ARG(from), BYTES_ARG(to));
}

/* The CONNECT that a node sends to other nodes contains a password, and a lane's key is one. */
void protocol_log_text(const struct peer *p, struct bytes text)
{
    if (bytes_start_with(text, bytes_of_str("CONNECT ")))
        text = bytes_of_str("CONNECT ...");
    else if (bytes_start_with(text, bytes_of_str("LANE KEY ")) ||
             bytes_start_with(text, bytes_of_str("LANE JOIN ")))
        text.len = strlen("LANE JOIN");
    log_event(LOG_TRACE, "peer.out", "cid=%llu text=\"%.*s\"", (unsigned long long)p->cid,
              BYTES_ARG(text));
}

void protocol_log_delivery(const struct subscription *sub, struct bytes subject, uint32_t count)
{
    log_event(LOG_TRACE, "peer.deliver", "cid=%llu sid=\"%.*s\" subject=\"%.*s\" messages=%u",
              (unsigned long long)sub->peer->cid, BYTES_ARG(subscription_sid(sub)),
              BYTES_ARG(subject), count);
}
