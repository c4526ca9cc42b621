/* redis_login: AUTH and HELLO, and the login of a Redis client that sends neither.
 *
 * If a check takes long, the client waits, and the same command runs a second time to read the result. The password of
 * the user "default" may also be a token.
 *
 * Threads    The client's shard.
 * Limits     The third wrong password closes the connection. Name and password together have max_control_line bytes
 *            at most. */
#include "node/protocols/redis/redis_client.h"

#include "node/auth/auth.h"

#define FAILED_LOGINS_MAX 3
#define DEFAULT_USER "default"
#define WRONGPASS "WRONGPASS invalid username-password pair or user is disabled."

void redis_send_error(struct client *c, enum status st)
{
    const struct redis_client *r = client_state(c);

    /* Redis has no unsolicited errors: a client takes any text for the answer to its next command. So for other reasons
     * than these, the connection closes without a text. */
    if (st == STATUS_TOO_MANY_CONNECTIONS || st == STATUS_ACCOUNT_FULL || st == STATUS_NODE_FULL)
        client_send(c, bytes_of_str("-ERR max number of clients reached\r\n"));
    else if (st == STATUS_ADDRESS_BLOCKED) {
        client_send(
            c, bytes_of_str(
                   "-ERR too many failed logins from this address; try again in a minute\r\n"));
    } else if (st == STATUS_UNSUPPORTED) {
        client_send(c, bytes_of_str("-ERR not supported; refuse_unsupported is set\r\n"));
    } else if (st == STATUS_NOT_AUTHORIZED && r->is_logging_in) {
        client_send(c, bytes_of_str("-" WRONGPASS "\r\n"));
    }
}

static bool has_users(const struct redis_client *r)
{
    const struct auth *auth = session_view(r->client).options->auth;

    return auth != NULL && auth_asks(auth);
}

/* Whether "default" can be the name of a user. Otherwise it stands for no name. */
static bool may_name_default(const struct auth *auth)
{
    return auth != NULL && (auth->kind == AUTH_USER || auth->authority != NULL ||
                            auth_find_user(auth, DEFAULT_USER) != NULL);
}

/* Returns NULL if the client has logged in, "" if it waits or closes, and otherwise the error. user.data == NULL: the
 * client has sent no credentials. */
static const char *log_in(struct redis_client *r, struct bytes user, struct bytes password)
{
    bool is_default = bytes_equal_str(user, DEFAULT_USER);
    struct login_request request = {.password = password,
                                    .may_be_token = is_default,
                                    .needs_user = user.data != NULL && !is_default,
                                    .is_implied = user.data == NULL,
                                    .may_retry = r->failed_logins + 1 < FAILED_LOGINS_MAX};
    enum status st;

    if (!is_default || may_name_default(session_view(r->client).options->auth))
        request.user = user;
    r->is_logging_in = true;
    st = client_login(r->client, &request);
    r->is_logging_in = st == STATUS_MORE;
    if (st == STATUS_NOT_AUTHORIZED)
        r->failed_logins++;
    return st == STATUS_OK               ? NULL
           : st == STATUS_NOT_AUTHORIZED ? WRONGPASS
           : st == STATUS_DENIED         ? "ERR another user needs a new connection"
                                         : "";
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
    struct session_view session = session_view(r->client);
    const char *error;

    if (!r->is_logging_in && !session.is_admitted &&
        (!session.has_certificate || r->has_tried_certificate))
        return true;
    r->has_tried_certificate = true;
    error = log_in(r, (struct bytes){0}, (struct bytes){0});
    return error == NULL || error[0] != '\0';
}

bool redis_auth(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    const char *error;

    if (command->count > 2) {
        error = "ERR syntax error";
    } else if (command->count == 1 && !r->is_logging_in && !has_users(r)) {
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

/* The arguments of HELLO. A text that is not given has data == NULL. */
struct redis_hello {
    bool is_resp3;
    struct bytes user;
    struct bytes password;
    struct bytes name;
};

/* Reads the arguments of HELLO, from a client that now has the protocol <is_resp3>. Returns false after an error. */
static bool redis_read_hello(struct resp_command *command, bool is_resp3, struct redis_hello *hello,
                             struct buffer *out)
{
    int64_t version = is_resp3 ? 3 : 2;

    if (command->count > 0 && !resp_to_integer(resp_take(command), &version)) {
        resp_put_error(out, "ERR Protocol version is not an integer or out of range");
        return false;
    }
    if (version != 2 && version != 3) {
        resp_put_error(out, "NOPROTO unsupported protocol version");
        return false;
    }
    *hello = (struct redis_hello){.is_resp3 = version == 3};
    while (command->count > 0) {
        struct bytes option = resp_take(command);

        if (bytes_equal_nocase(option, "auth") && command->count >= 2) {
            hello->user = resp_take(command);
            hello->password = resp_take(command);
        } else if (bytes_equal_nocase(option, "setname") && command->count >= 1) {
            hello->name = resp_take(command);
        } else {
            resp_put_error(out, "ERR Syntax error in HELLO option '%.*s'", RESP_WORD(option));
            return false;
        }
    }
    return redis_check_name(hello->name, out);
}

static void put_pair(struct buffer *out, const char *key, const char *value)
{
    resp_put_str(out, key);
    resp_put_str(out, value);
}

/* Answers HELLO. */
static void redis_put_hello(struct buffer *out, bool is_resp3, uint64_t id)
{
    resp_put_map(out, is_resp3, 7);
    put_pair(out, "server", "redis");
    put_pair(out, "version", REDIS_VERSION);
    resp_put_str(out, "proto");
    resp_put_integer(out, is_resp3 ? 3 : 2);
    resp_put_str(out, "id");
    resp_put_integer(out, id);
    put_pair(out, "mode", "standalone");
    put_pair(out, "role", "master");
    resp_put_str(out, "modules");
    resp_put_array(out, 0);
}

bool redis_hello(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    struct client *c = r->client;
    struct redis_hello hello;
    const char *error = NULL;

    if (!redis_read_hello(command, r->is_resp3, &hello, out))
        return true;
    if (hello.user.data != NULL)
        error = log_in(r, hello.user, hello.password);
    else if (!session_view(c).is_admitted || r->is_logging_in)
        error = redis_login_by_default(r) ? NULL : "";
    if (error == NULL && !session_view(c).is_admitted) {
        error = "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
                "HELLO AUTH <user> <pass> option can be used to authenticate the client and select "
                "the RESP protocol version at the same time";
    }
    if (error != NULL)
        return refuse_login(error, out);
    if (hello.name.data != NULL)
        redis_set_name(r, CLIENT_NAME, hello.name);
    client_set_format_flag(r->client, &r->is_resp3, hello.is_resp3);
    redis_put_hello(out, r->is_resp3, client_view(c).cid);
    return true;
}
