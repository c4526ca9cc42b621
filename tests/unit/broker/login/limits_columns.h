/* limits_columns: the kinds of connection in test_limits_table.c, and how each of them logs in, publishes and
 * subscribes. Only that file includes it. */
#ifndef NATTER_TESTS_UNIT_BROKER_LOGIN_LIMITS_COLUMNS_H
#define NATTER_TESTS_UNIT_BROKER_LOGIN_LIMITS_COLUMNS_H

#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/route.h"
#include "node/protocols/http/http_client.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/protocols/mqtt/device.h"

#include <sodium.h>

enum column_index {
    CLIENT,
    WEBSOCKET_CLIENT,
    HTTP_CLIENT,
    LEAF,
    WEBSOCKET_LEAF,
    HUB,
    ROUTE,
    REDIS_CLIENT,
    MQTT_CLIENT,
    WEBSOCKET_MQTT_CLIENT,
    COLUMNS
};

struct column {
    const char *name;
    enum peer_type peer_type;
    enum port_kind port_kind;
    const char *connection_type; /* in allowed_connection_types */
    const char *publish;         /* the words before the subject */
    const char *subscribe;
};

static const struct column columns[COLUMNS] = {
    [CLIENT] = {"client", PEER_CLIENT, PORT_NATS, "STANDARD", "PUB", "SUB"},
    [WEBSOCKET_CLIENT] = {"WebSocket client", PEER_CLIENT, PORT_WEBSOCKET, "WEBSOCKET", "PUB",
                          "SUB"},
    [HTTP_CLIENT] = {"HTTP client", PEER_CLIENT, PORT_HTTP, "HTTP", NULL, NULL},
    [LEAF] = {"leaf node", PEER_LEAF, PORT_NATS, "LEAFNODE", "LMSG", "LS+"},
    [WEBSOCKET_LEAF] = {"WebSocket leaf node", PEER_LEAF, PORT_WEBSOCKET, "LEAFNODE_WS", "LMSG",
                        "LS+"},
    [HUB] = {"hub", PEER_LEAF, PORT_NATS, NULL, "LMSG", "LS+"},
    [ROUTE] = {"route", PEER_ROUTE, PORT_NATS, NULL, "RMSG A", "RS+ A"},
    [REDIS_CLIENT] = {"Redis client", PEER_CLIENT, PORT_REDIS, "REDIS", "PUBLISH", "SUBSCRIBE"},
    [MQTT_CLIENT] = {"MQTT client", PEER_CLIENT, PORT_MQTT, "MQTT", NULL, NULL},
    [WEBSOCKET_MQTT_CLIENT] = {"WebSocket MQTT client", PEER_CLIENT, PORT_MQTT_WEBSOCKET, "MQTT_WS",
                               NULL, NULL},
};

static const struct column *column; /* under test */
static unsigned opened;             /* connections of that kind so far */

static bool is_redis(void)
{
    return column->port_kind == PORT_REDIS;
}

static bool is_http(void)
{
    return column->port_kind == PORT_HTTP;
}

static bool is_mqtt(void)
{
    return client_protocols[column->port_kind].name_is_id;
}

/* Opens a connection of the kind under test, which has sent nothing. Only for columns with a login. */
static struct peer *open_silent(void)
{
    struct peer *p;

    http_options(&fixture.options)->is_served = is_http();
    fixture.port_kind = column->port_kind;
    p = column->peer_type == PEER_CLIENT ? &join_saying(0, NULL)->peer
                                         : &fake_leaf_connects()->peer;
    fixture.port_kind = PORT_NATS;
    return p;
}

static void send_text(struct peer *p, const char *text)
{
    if (!peer_is_closing(p))
        peer_says(p, bytes_of_str(text));
}

static void send_command(struct peer *p, const char *name, const char *first, const char *second)
{
    send_text(p, text_of("*3\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n", strlen(name), name,
                         strlen(first), first, strlen(second), second));
}

/* Returns "" if there is no such member. */
static const char *member_of(const char *members, const char *name)
{
    const char *key = text_of("\"%s\":\"", name);
    const char *at = strstr(members, key);

    return at == NULL ? ""
                      : text_of("%.*s", (int)strcspn(at + strlen(key), "\""), at + strlen(key));
}

/* A stream takes its whole connection, so a browser sends later requests on others. */
static struct web_page {
    const char *fields; /* of each request */
    const char *query;  /* all subjects so far; NULL: it has no stream */
    struct peer *other; /* the last of these connections; or NULL */
} web_pages[256];       /* by cid */

#define PAGE_OF(p) (&web_pages[(p)->cid % 256])

static bool is_page(struct peer *p)
{
    return client_of(p) != NULL && client_of(p)->port_kind == PORT_HTTP;
}

static void page_sends(struct peer *p, const char *line, const char *fields, const char *body)
{
    struct web_page *page = PAGE_OF(p);

    if (page->query != NULL)
        p = page->other = open_silent();
    send_text(p, text_of("%s HTTP/1.1\r\nHost: a\r\n%s%sContent-Length: %zu\r\n\r\n%s", line,
                         page->fields, fields, strlen(body), body));
}

/* Its first request publishes no lines. */
static void page_logs_in(struct peer *p, const char *credentials)
{
    const char *jwt = member_of(credentials, "jwt");
    const char *pair =
        text_of("%s:%s", member_of(credentials, "user"), member_of(credentials, "pass"));
    char basic[100];

    sodium_bin2base64(basic, sizeof basic, (const unsigned char *)pair, strlen(pair),
                      sodium_base64_VARIANT_ORIGINAL);
    fixture.options.websocket_login.jwt_cookie = "jwt";
    *PAGE_OF(p) = (struct web_page){.fields = *jwt != '\0' ? text_of("Cookie: jwt=%s\r\n", jwt)
                                              : *credentials != '\0'
                                                  ? text_of("Authorization: Basic %s\r\n", basic)
                                                  : ""};
    page_sends(p, "POST /publish", "", "");
}

static void page_publishes(struct peer *p, const char *subject, const char *payload)
{
    const char *reply = strchr(subject, ' ');

    if (reply == NULL)
        page_sends(p, text_of("POST /publish/%s", subject), "", payload);
    else
        page_sends(p, "POST /publish", "",
                   text_of("{\"subject\":\"%.*s\",\"reply\":\"%s\",\"data\":\"%s\"}",
                           (int)(reply - subject), subject, reply + 1, payload));
}

static void page_subscribes(struct peer *p, const char *subject)
{
    const char *query =
        text_of("%ssubject=%s&", PAGE_OF(p)->query == NULL ? "" : PAGE_OF(p)->query, subject);

    page_sends(p, text_of("GET /subscribe?%s", query), "", "");
    PAGE_OF(p)->query = query;
}

/* Writes events as MSG, errors as -ERR, and the success of a request with an Origin as PONG. */
static const char *page_hears(struct peer *p)
{
    struct peer *other = client_is_logged_in(client_of(p)) ? PAGE_OF(p)->other : NULL;
    struct bytes rest = bytes_of_str(
        text_of("%s%s", peer_hears(p).data, other == NULL ? "" : peer_hears(other).data));
    const char *all = "";
    bool is_error = false;

    while (rest.len > 0) {
        struct bytes line = bytes_take_until(&rest, '\n');
        const char *text = text_of("%.*s", BYTES_ARG(line));

        if (bytes_skip(&line, "HTTP/1.1 "))
            is_error = line.data[0] >= '4';
        else if (bytes_skip(&line, "{\"subject\""))
            all = text_of("%sMSG %s %s \r\n%s\r\n", all, member_of(text, "subject"),
                          member_of(text, "reply"), member_of(text, "data"));
        else if (bytes_skip(&line, "{\"event\":\"closed\""))
            all = text_of("%s-ERR '%s'\r\n", all, member_of(text, "reason"));
        else if (is_error && strchr(text, '\r') == NULL)
            all = text_of("%s-ERR '%s'\r\n", all, text);
        else if (!is_error && bytes_skip(&line, "Access-Control-Allow-Origin"))
            all = text_of("%sPONG\r\n", all);
    }
    return all;
}

/* <credentials> are members of CONNECT. */
static struct peer *open_with(const char *credentials)
{
    struct peer *p = open_silent();

    if (is_http())
        page_logs_in(p, credentials);
    else if (is_mqtt())
        device_connects(p,
                        (struct device){.user = member_of(credentials, "user"),
                                        .password = text_of("%s%s", member_of(credentials, "pass"),
                                                            member_of(credentials, "jwt")),
                                        .is_v5 = *member_of(credentials, "jwt") != '\0',
                                        .keep_alive_s = 60});
    else if (!is_redis())
        send_text(p,
                  text_of("CONNECT {\"verbose\":false,\"pedantic\":false,\"name\":\"n%u\"%s}\r\n",
                          ++opened, credentials));
    else if (*member_of(credentials, "jwt") != '\0')
        send_command(p, "AUTH", "default", member_of(credentials, "jwt"));
    else if (*credentials != '\0')
        send_command(p, "AUTH", member_of(credentials, "user"), member_of(credentials, "pass"));
    return p;
}

#define AS_U ",\"user\":\"u\",\"pass\":\"x\""

/* Opens a connection of the kind under test, in account A. */
static struct peer *open_peer(void)
{
    if (column == &columns[ROUTE])
        return &natter_dials_in(text_of("%c", 'a' + ++opened))->route->peer;
    if (column != &columns[HUB])
        return open_with(AS_U);
    fake_hub_remote.account = (char *)(uintptr_t)"A";
    return &fake_hub_accepts("")->peer;
}

static bool is_device(struct peer *p)
{
    return client_of(p) != NULL && client_protocols[client_of(p)->port_kind].name_is_id;
}

static const char *hear(struct peer *p)
{
    fixture_carry();
    return is_page(p) ? page_hears(p) : is_device(p) ? device_hears(p) : peer_hears(p).data;
}

static const char *topic_of(const char *subject)
{
    char topic[64] = "";

    for (size_t i = 0; subject[i] != '\0' && i < sizeof topic - 1; i++)
        topic[i] = (char)(subject[i] == '.' ? '/' : subject[i] == '*' ? '+' : subject[i]);
    return text_of("%s", topic);
}

static void publish(struct peer *p, const char *subject_and_reply, const char *payload)
{
    if (is_http())
        page_publishes(p, subject_and_reply, payload);
    else if (is_mqtt())
        device_publishes(p, 0, 0, topic_of(subject_and_reply), payload);
    else if (is_redis())
        send_command(p, column->publish, subject_and_reply, payload);
    else
        send_text(p, text_of("%s %s %zu\r\n%s\r\n", column->publish, subject_and_reply,
                             strlen(payload), payload));
}

/* A client uses the subject as its sid. */
static void subscribe(struct peer *p, const char *subject)
{
    if (is_http())
        page_subscribes(p, subject);
    else if (is_mqtt())
        device_subscribes(p, topic_of(subject));
    else if (is_redis())
        send_text(
            p, text_of("%s%s %s\r\n", strchr(subject, '*') ? "P" : "", column->subscribe, subject));
    else
        send_text(p, text_of("%s %s%s%s\r\n", column->subscribe, subject,
                             column->peer_type == PEER_CLIENT ? " " : "",
                             column->peer_type == PEER_CLIENT ? subject : ""));
}

static bool answers_ping(struct peer *p)
{
    const char *text;

    if (is_page(p))
        page_sends(p, "POST /publish", "Origin: http://a\r\n", "");
    else if (is_device(p))
        device_sends(p, 0xc0, bytes_of("", 0));
    else
        send_text(p, "PING\r\n");
    text = hear(p);
    return count_of(text, "PONG\r\n") + count_of(text, "\npong\r\n") == 1 && !peer_is_closing(p);
}

#define VIOLATION "Authorization Violation"
#define ADDRESS_IS_BLOCKED "too many failed logins from this address; try again in a minute"
#define NODE_IS_FULL "maximum connections exceeded"
#define ACCOUNT_IS_FULL "maximum account active connections exceeded"

/* A Redis client stays connected after a wrong login. It learns no other reason than a limit of connections or
 * failed logins. */
static bool is_refused(struct peer *p, const char *error)
{
    bool is_full = strcmp(error, NODE_IS_FULL) == 0 || strcmp(error, ACCOUNT_IS_FULL) == 0;
    bool is_blocked = strcmp(error, ADDRESS_IS_BLOCKED) == 0;
    const char *text;

    if (is_mqtt())
        return peer_is_closing(p) && status_text(p->status) != NULL &&
               strcmp(status_text(p->status), error) == 0 &&
               (!(is_full || is_blocked) ||
                count_of(hear(p), device_is_v5(p) ? "CONNACK 136" : "CONNACK 3") == 1);
    if (is_http() && (client_is_logged_in(client_of(p))
                          ? PAGE_OF(p)->query == NULL
                          : p->status == STATUS_AUTH_TIMEOUT)) /* no request is open */
        return peer_is_closing(p) && status_text(p->status) != NULL &&
               strcmp(status_text(p->status), error) == 0;
    if (!is_redis())
        return count_of(hear(p), text_of("-ERR '%s'\r\n", error)) == 1 && peer_is_closing(p);
    send_text(p, "PING\r\n");
    text = hear(p);
    if (!peer_is_closing(p))
        return strcmp(error, VIOLATION) == 0 && count_of(text, "-NOAUTH ") == 1;
    return status_text(p->status) != NULL && strcmp(status_text(p->status), error) == 0 &&
           count_of(text, "-ERR") == (is_full || is_blocked) &&
           count_of(text, "-ERR " ADDRESS_IS_BLOCKED) == is_blocked &&
           count_of(text, "-ERR max number of clients reached\r\n") == is_full;
}

#endif
