#include "node/broker/redis/redis_login.h"

#include "lib/redis/redis_commands.h"
#include "node/auth/auth.h"
#include "node/broker/client/client_auth.h"
#include "node/broker/redis/redis_connection.h"
#include "node/broker/shard/shard.h"
#include "node/broker/system_account/client_events.h"

#define FAILED_LOGINS_MAX 3
#define DEFAULT_USER "default"
#define WRONGPASS "WRONGPASS invalid username-password pair or user is disabled."

/* The bits of <login_state>. */
enum {
    IS_CHECKING = 1,     /* the current command has begun a check */
    HAD_CREDENTIALS = 2, /* login.has_credentials before that */
    IS_OTHER_USER = 4, /* the credentials are right, but the client is logged in as somebody else */
    TRIED_CERTIFICATE = 8,
};

void redis_send_error(struct peer *p, enum status st)
{
    char line[128];
    struct buffer out = buffer_over(line, sizeof line);

    if (st == STATUS_DENIED) /* from client_login_rules */
        redis_client_of(p)->login_state |= IS_OTHER_USER;
    else if (st == STATUS_TOO_MANY_CONNECTIONS || st == STATUS_ACCOUNT_FULL)
        resp_put_error(&out, "ERR max number of clients reached");
    else if (st == STATUS_NOT_JOINED)
        resp_put_error(&out, "LOADING the node has not joined its cluster");
    else if (st == STATUS_NOT_AUTHORIZED && client_of(p)->login.has_failed)
        resp_put_error(&out, WRONGPASS);
    if (out.len > 0) /* otherwise a client would take the text for the answer to its next command */
        peer_send(p, buffer_bytes(&out));
}

static enum status set_credentials(struct client *c, struct bytes user, struct bytes password)
{
    const struct auth *auth = c->peer.shard->options->auth;
    bool is_default = bytes_equal_str(user, DEFAULT_USER);
    bool is_named = !is_default || auth->kind == AUTH_USER || auth->callout != NULL ||
                    auth_find_user(auth, DEFAULT_USER) != NULL;

    return client_auth_set_credentials(c, is_named ? user : (struct bytes){0}, password,
                                       is_default);
}

/* Begins a check. user.data == NULL: the client has only its certificate. */
static void begin_check(struct redis_client *r, struct bytes user, struct bytes password)
{
    struct client *c = &r->client;
    enum status st = STATUS_OK;

    r->login_state &= TRIED_CERTIFICATE;
    r->login_state |= IS_CHECKING | (c->login.has_credentials ? HAD_CREDENTIALS : 0);
    c->login.has_failed = false;
    c->login.may_retry = r->failed_logins + 1 < FAILED_LOGINS_MAX;
    if (user.data != NULL && login_is_required(&c->peer))
        st = set_credentials(c, user, password);
    else if (user.data != NULL && !bytes_equal_str(user, DEFAULT_USER))
        st = login_refuse(&c->peer);
    if (st == STATUS_OK)
        st = login_check(&c->peer);
    if (st != STATUS_OK && !(st == STATUS_NOT_AUTHORIZED && c->login.may_retry))
        peer_refuse(&c->peer, st);
}

static void count_login(struct client *c)
{
    c->login.has_failed = false;
    step_set_payer(c->peer.shard, c->account);
    client_events_login(c);
}

/* Returns NULL if the client has logged in, "" if it is suspended or closing, and otherwise the error. */
static const char *log_in(struct redis_client *r, struct bytes user, struct bytes password)
{
    struct client *c = &r->client;

    if ((r->login_state & IS_CHECKING) == 0)
        begin_check(r, user, password);
    if (c->login.verification != NULL && c->login.has_task)
        return ""; /* the task still needs the secrets */
    connect_forget_secrets(&c->connect);
    if (c->login.verification != NULL || c->peer.is_closing)
        return "";
    r->login_state &= (uint8_t)~IS_CHECKING;
    if (c->login.is_admitted && !c->login.has_failed && (r->login_state & IS_OTHER_USER) == 0) {
        count_login(c);
        return NULL;
    }
    c->login.has_credentials = (r->login_state & HAD_CREDENTIALS) != 0;
    if (!c->login.is_admitted)
        login_expect_connect(&c->peer);
    r->failed_logins += c->login.has_failed;
    return c->login.has_failed ? WRONGPASS : "ERR another user needs a new connection";
}

/* Ends a command whose login has not succeeded. Returns the result of its handler. */
static bool refuse_login(const char *error, struct buffer *out)
{
    if (error[0] != '\0')
        resp_put_error(out, "%s", error);
    return error[0] != '\0';
}

bool redis_login_by_default(struct redis_client *r)
{
    struct client *c = &r->client;
    const char *error;

    if ((r->login_state & IS_CHECKING) == 0 &&
        (c->login.is_admitted || c->login.certificate == NULL ||
         (r->login_state & TRIED_CERTIFICATE) != 0)) {
        if (c->login.is_admitted)
            count_login(c);
        return true;
    }
    r->login_state |= TRIED_CERTIFICATE;
    error = log_in(r, (struct bytes){0}, (struct bytes){0});
    return error == NULL || error[0] != '\0';
}

bool redis_auth(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    const char *error;

    if (command->count > 2) {
        error = "ERR syntax error";
    } else if (command->count == 1 && (r->login_state & IS_CHECKING) == 0 &&
               !login_is_required(&r->client.peer)) {
        error = "ERR AUTH <password> called without any password configured for the default user. "
                "Are you sure your configuration is correct?";
    } else {
        struct bytes user = command->count == 2 ? resp_take(command) : bytes_of_str(DEFAULT_USER);

        error = log_in(r, user, resp_take(command));
    }
    if (error != NULL)
        return refuse_login(error, out);
    resp_put_status(out, "OK");
    return true;
}

bool redis_hello(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    struct client *c = &r->client;
    struct redis_hello hello;
    const char *error = NULL;

    if (!redis_read_hello(command, r->is_resp3, &hello, out))
        return true;
    if (hello.user.data != NULL)
        error = log_in(r, hello.user, hello.password);
    else if (!c->login.is_admitted || (r->login_state & IS_CHECKING) != 0)
        error = redis_login_by_default(r) ? NULL : "";
    if (error == NULL && !c->login.is_admitted) {
        error = "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
                "HELLO AUTH <user> <pass> option can be used to authenticate the client and select "
                "the RESP protocol version at the same time";
    }
    if (error != NULL)
        return refuse_login(error, out);
    if (hello.name.data != NULL)
        redis_set_name(r, &c->connect.name, hello.name);
    redis_set_protocol(r, hello.is_resp3);
    redis_put_hello(out, r->is_resp3, c->peer.cid);
    return true;
}
