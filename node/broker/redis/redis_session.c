#include "node/broker/redis/redis_session.h"

#include "lib/redis/redis_commands.h"
#include "node/broker/client/client_auth.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/redis/redis_client.h"
#include "node/broker/redis/redis_subscribe.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/held_pongs.h"

#define ANY_COUNT RESP_STRINGS_MAX

void redis_send(struct redis_client *r, struct buffer *out)
{
    if (out->has_failed)
        peer_close(&r->client.peer, STATUS_OUT_OF_MEMORY);
    else if (out->len > 0)
        peer_send(&r->client.peer, buffer_bytes(out));
    out->len = 0;
}

void redis_set_protocol(struct redis_client *r, bool is_resp3)
{
    if (r->is_resp3 == is_resp3)
        return;
    client_lock(&r->client);
    r->is_resp3 = is_resp3;
    client_unlock(&r->client);
    client_regroup(&r->client.peer);
}

/* --- small commands --------------------------------------------------------------------------- */

static bool is_in_subscribed_state(const struct redis_client *r)
{
    return !r->is_resp3 && client_subscription_count(&r->client) > 0;
}

static bool on_ping(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    redis_put_pong(out, command, is_in_subscribed_state(r));
    return true;
}

/* --- the table of commands -------------------------------------------------------------------- */

enum {
    BEFORE_LOGIN = 1,     /* it works before a required login */
    WHILE_SUBSCRIBED = 2, /* it works in the subscribed state of RESP2 */
};

static const struct command_row {
    const char *name;
    redis_handler *run;
    uint32_t arguments_min;
    uint32_t arguments_max;
    unsigned flags;
} commands[] = {
    {"ping", on_ping, 0, 1, WHILE_SUBSCRIBED},
    {"subscribe", redis_subscribe, 1, ANY_COUNT, WHILE_SUBSCRIBED},
    {"psubscribe", redis_subscribe, 1, ANY_COUNT, WHILE_SUBSCRIBED},
    {"ssubscribe", redis_subscribe, 1, ANY_COUNT, WHILE_SUBSCRIBED},
    {"unsubscribe", redis_subscribe, 0, ANY_COUNT, WHILE_SUBSCRIBED},
    {"punsubscribe", redis_subscribe, 0, ANY_COUNT, WHILE_SUBSCRIBED},
    {"sunsubscribe", redis_subscribe, 0, ANY_COUNT, WHILE_SUBSCRIBED},
};

static const struct command_row *find_command(struct bytes name)
{
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (bytes_equal_nocase(name, commands[i].name))
            return &commands[i];
    }
    return NULL;
}

/* Returns the row of a command that may run. Otherwise writes the error, and returns NULL. */
static const struct command_row *
check_command(struct redis_client *r, const struct resp_command *command, struct buffer *out)
{
    const struct command_row *row = find_command(command->name);

    if (row == NULL)
        redis_put_unknown_command(out, command->name);
    else if (command->count < row->arguments_min || command->count > row->arguments_max)
        redis_put_wrong_count(out, row->name);
    else if (!r->client.login.is_admitted && (row->flags & BEFORE_LOGIN) == 0)
        resp_put_error(out, "NOAUTH Authentication required.");
    else if (is_in_subscribed_state(r) && (row->flags & WHILE_SUBSCRIBED) == 0)
        redis_put_only_subscribing(out, row->name);
    else
        return row;
    return NULL;
}

/* --- input ------------------------------------------------------------------------------------ */

static size_t redis_input(struct peer *p, struct bytes in, struct block *holder)
{
    struct redis_client *r = redis_client_of(p);
    struct resp_limits limits = {p->limits.control_line_max, p->limits.payload_max, 8 << 20, false};
    struct buffer out = {.max = SIZE_MAX};
    struct bytes rest = in;
    struct resp_command command;

    (void)holder;
    client_session_begin_input(&r->client);
    while (!peer_is_ending(p) && !p->is_suspended) {
        struct bytes before = rest;
        enum resp_result result = resp_next(&r->parser, &limits, &rest, &command);
        const struct command_row *row;

        if (result != RESP_COMMAND) {
            if (result != RESP_MORE)
                peer_close(p, STATUS_BAD_ARGUMENTS);
            break;
        }
        row = check_command(r, &command, &out);
        if (row != NULL && !row->run(r, &command, &out))
            rest = before;
        redis_send(r, &out);
    }
    buffer_fini(&out);
    client_session_end_input(&r->client);
    return in.len - rest.len;
}

static size_t redis_need(const struct peer *p, struct bytes rest)
{
    return resp_need(&((const struct redis_client *)p)->parser, rest);
}

/* --- the other functions of a peer ------------------------------------------------------------ */

/* Redis says why it closes a connection only if it is full. */
static void redis_send_error(struct peer *p, enum status st)
{
    if (st == STATUS_TOO_MANY_CONNECTIONS || st == STATUS_ACCOUNT_FULL)
        peer_send(p, bytes_of_str("-ERR max number of clients reached\r\n"));
}

static void redis_resumed(struct peer *p)
{
    redis_subscribe_resume(redis_client_of(p));
}

static void redis_free(struct peer *p)
{
    redis_subscribe_end(redis_client_of(p));
    client_session_free(p);
}

static const struct peer_kind redis_kind = {
    CLIENT_SESSION_KIND,
    .extra_bytes = sizeof(struct redis_client) - sizeof(struct client),
    .login = &client_login_rules,
    .format = &redis_message_format,
    .input = redis_input,
    .need = redis_need,
    .options_changed = client_session_options_changed,
    .send_error = redis_send_error,
    .ping_rules = client_session_ping_rules,
    .moved = held_pongs_moved,
    .writable = held_pongs_writable,
    .resumed = redis_resumed,
    .free = redis_free,
};

struct client *redis_session_begin(const struct peer_setup *setup)
{
    struct peer_setup of_redis = *setup;
    struct client *c;

    of_redis.kind = &redis_kind;
    c = client_session_begin(&of_redis);
    if (c != NULL) {
        c->verbose = c->pedantic = false;
        client_set_checked(c);
    }
    return c;
}
