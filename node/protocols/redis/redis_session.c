/* redis_session: reads the commands of a Redis client, checks them, and runs them.
 *
 * The broker calls redis_input() with the bytes that it has read. docs/reference/redis.md lists the commands and the
 * texts of errors.
 *
 * Threads    The client's shard. */
#include "node/protocols/redis/redis_client.h"

#include "node/auth/auth.h"
#include "node/auth/user.h"
#include "node/protocols/redis/redis_names.h"

#include <stdlib.h>

#define ANY_COUNT RESP_STRINGS_MAX
#define NAMES_BYTES_MAX (1u << 20)        /* of a command, besides its longest string */
#define ANONYMOUS_PENDING_MAX (64u << 10) /* unwritten answers before a required login */
#define TRANSACTION_BYTES_MAX (8u << 20)
#define SMALL_PAYLOAD_BYTES (64u << 10)
#define TRANSACTION_COMMANDS_MAX 65536

/* A transaction is parsed twice. After MULTI, each command is only checked and answered with QUEUED. It is not copied,
 * but stays in the client's input, where the broker's limits for unfinished messages apply. EXEC rewinds the input, and
 * the commands run until the same EXEC is read again.
 *
 * The answers are collected in <answers>, since they form one array that no message may interrupt. The input is
 * consumed only at the end. Otherwise the runtime would copy the rest of it whenever the client pauses. */
struct redis_transaction {
    size_t kept_bytes; /* the bytes from the end of MULTI to the next command to parse */
    uint32_t count;    /* of commands */
    bool is_spoiled;   /* a command was refused, so EXEC will fail and no input is kept */
    /* This is the second pass. */
    bool is_running;
    struct buffer answers;
    uint64_t charge; /* for <answers> */
};

/* One call of redis_input(). */
struct input {
    struct bytes rest; /* behind the commands that a transaction keeps */
    /* Update_session() refreshes this and the next two fields after each command but PUBLISH. */
    struct session_view session;
    struct resp_limits limits;
    char separator;
    struct buffer out;
};

/* NULL outside of MULTI. */
static struct redis_transaction *transaction_of(const struct redis_client *r)
{
    return r->unfinished == REDIS_TRANSACTION ? r->transaction : NULL;
}

static bool is_queuing(const struct redis_client *r)
{
    return transaction_of(r) != NULL && !r->transaction->is_running;
}

void redis_send(struct redis_client *r, struct buffer *out)
{
    if (out->has_failed)
        client_close(r->client, STATUS_OUT_OF_MEMORY);
    else if (transaction_of(r) != NULL && r->transaction->is_running)
        buffer_put(&r->transaction->answers, buffer_bytes(out));
    else if (out->len > 0)
        client_send(r->client, buffer_bytes(out));
    out->len = 0;
}

void redis_set_charge(struct redis_client *r, uint64_t *charge, uint64_t bytes)
{
    client_charge(r->client, (int64_t)(bytes - *charge));
    *charge = bytes;
}

/* --- PUBLISH ---------------------------------------------------------------------------------- */

/* Many frameworks crash on an error from PUBLISH. An overlong channel, whose name may come from an end user, is
 * therefore answered with 0 receivers. */
static void put_refusal(const struct input *in, struct published result, struct buffer *out)
{
    struct publish_error error = verdict_error(result.verdict);

    if (result.status == STATUS_LINE_TOO_LONG) {
        resp_put_integer(out, 0);
    } else if (error.status == 403) {
        resp_put_error(out, "NOPERM No permissions to access a channel");
    } else if (error.status == 413) {
        resp_put_error(out, "ERR message is larger than max_payload (%u bytes)",
                       in->session.payload_max);
    } else if (error.status == 429) {
        resp_put_error(out, "ERR rate limit exceeded");
    } else {
        resp_put_error(out, "ERR message is lost (%s)", loss_name(result.verdict.reason));
    }
}

/* Like a redis_handler, but it continues the batch, and sends its answer itself. */
static bool publish(struct redis_client *r, const struct input *in,
                    const struct resp_publish *message)
{
    struct event e = {.kind = EVENT_PUBLISH,
                      .subject = message->channel,
                      .reply = bytes_of("", 0),
                      .payload = message->payload,
                      .tail = message->tail};
    char answer[80];
    struct buffer out = buffer_over(answer, sizeof answer);
    struct published result;

    if (e.subject.len <= in->session.control_line_max &&
        !redis_channel_is_subject(e.subject, in->separator)) {
        char *room = client_reserve_subject(r->client, &e, REDIS_SUBJECT_BYTES_MAX(e.subject.len));

        if (room == NULL)
            return true;
        e.subject = redis_channel_to_subject(e.subject, in->separator, room);
    }
    result = client_publish(r->client, &e, 0);
    if (result.status == STATUS_MORE)
        return false;
    if (result.verdict.kind != VERDICT_REFUSED)
        resp_put_integer(&out, result.receivers);
    else
        put_refusal(in, result, &out);
    redis_send(r, &out);
    return true;
}

/* --- transactions, and other changes of state ------------------------------------------------- */

static void end_transaction(struct redis_client *r)
{
    if (transaction_of(r) == NULL)
        return;
    redis_set_charge(r, &r->transaction->charge, 0);
    buffer_fini(&r->transaction->answers);
    free(r->transaction);
    r->unfinished = REDIS_NOTHING;
}

static bool on_multi(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    (void)command;
    if (is_queuing(r)) {
        resp_put_error(out, "ERR MULTI calls can not be nested");
    } else if (transaction_of(r) == NULL) {
        r->transaction = calloc(1, sizeof *r->transaction);
        out->has_failed |= r->transaction == NULL;
        r->unfinished = r->transaction == NULL ? REDIS_NOTHING : REDIS_TRANSACTION;
        resp_put_status(out, "OK");
    }
    return true;
}

static bool on_exec(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    struct redis_transaction *t = transaction_of(r);

    (void)command;
    if (t == NULL) {
        resp_put_error(out, "ERR EXEC without MULTI");
    } else if (t->is_spoiled) {
        resp_put_error(out, "EXECABORT Transaction discarded because of previous errors.");
    } else if (t->is_running) {
        t->is_running = false;
        redis_send(r, &t->answers);
    } else {
        t->is_running = true; /* read_command() goes back to the first command */
        buffer_init(&t->answers, SIZE_MAX);
        resp_put_array(out, t->count);
        return true;
    }
    end_transaction(r);
    return true;
}

static bool on_discard(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    (void)command;
    if (transaction_of(r) == NULL)
        resp_put_error(out, "ERR DISCARD without MULTI");
    else
        resp_put_status(out, "OK");
    end_transaction(r);
    return true;
}

static bool on_reset(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    (void)command, (void)out;
    end_transaction(r);
    client_set_label(r->client, CLIENT_NAME, bytes_of("", 0));
    redis_subscribe_reset(r);
    return true;
}

/* In RESP2, messages look like answers, so a client with subscriptions may use only a few commands. */
static bool is_in_subscribed_state(const struct redis_client *r)
{
    return !r->is_resp3 && session_view(r->client).subscription_count > 0;
}

static bool on_ping(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    bool is_subscribed = is_in_subscribed_state(r);

    if (is_subscribed) {
        resp_put_array(out, 2);
        resp_put_str(out, "pong");
    }
    if (is_subscribed || command->count > 0)
        resp_put_string(out, resp_take(command));
    else
        resp_put_status(out, "PONG");
    return true;
}

/* --- the table of commands -------------------------------------------------------------------- */

enum {
    BEFORE_LOGIN = 1,     /* it works before a required login */
    WHILE_SUBSCRIBED = 2, /* it works in the subscribed state of RESP2 */
    QUEUED = 4,           /* after MULTI it waits for EXEC */
    NOT_QUEUED = 8,       /* after MULTI it runs at once; commands with neither flag fail there */
};

static const struct command_row {
    const char *name;
    redis_handler *run; /* NULL: publish() */
    uint32_t arguments_min;
    uint32_t arguments_max;
    unsigned flags;
} commands[] = {
    {"publish", NULL, 2, 2, QUEUED},
    {"spublish", NULL, 2, 2, QUEUED},
    {"subscribe", redis_subscribe, 1, ANY_COUNT, WHILE_SUBSCRIBED},
    {"psubscribe", redis_subscribe, 1, ANY_COUNT, WHILE_SUBSCRIBED},
    {"ssubscribe", redis_subscribe, 1, ANY_COUNT, WHILE_SUBSCRIBED},
    {"unsubscribe", redis_subscribe, 0, ANY_COUNT, WHILE_SUBSCRIBED},
    {"punsubscribe", redis_subscribe, 0, ANY_COUNT, WHILE_SUBSCRIBED},
    {"sunsubscribe", redis_subscribe, 0, ANY_COUNT, WHILE_SUBSCRIBED},
    {"multi", on_multi, 0, 0, NOT_QUEUED},
    {"exec", on_exec, 0, 0, NOT_QUEUED},
    {"discard", on_discard, 0, 0, NOT_QUEUED},
    {"ping", on_ping, 0, 1, WHILE_SUBSCRIBED | QUEUED},
    {"auth", redis_auth, 1, ANY_COUNT, BEFORE_LOGIN},
    {"hello", redis_hello, 0, ANY_COUNT, BEFORE_LOGIN},
    {"reset", on_reset, 0, 0, BEFORE_LOGIN | WHILE_SUBSCRIBED | NOT_QUEUED},
    {"quit", redis_quit, 0, ANY_COUNT, BEFORE_LOGIN | WHILE_SUBSCRIBED | NOT_QUEUED},
    {"client", redis_client_command, 1, ANY_COUNT, 0},
    {"echo", redis_echo, 1, 1, 0},
    {"select", redis_select, 1, 1, 0},
    {"info", redis_info, 0, ANY_COUNT, 0},
    {"role", redis_role, 0, 0, 0},
    {"config", redis_config, 1, ANY_COUNT, 0},
    {"cluster", redis_cluster, 1, ANY_COUNT, 0},
    {"pubsub", redis_pubsub, 1, ANY_COUNT, 0},
};

static const struct command_row *find_command(struct bytes name)
{
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (bytes_equal_nocase(name, commands[i].name))
            return &commands[i];
    }
    return NULL;
}

/* Answers an unknown command. COMMAND and SENTINEL are not reported as unsupported: libraries send them to learn the
 * kind of server, and expect the error. */
static void refuse_unknown(struct redis_client *r, struct bytes name, struct buffer *out)
{
    struct client_view client = client_view(r->client);

    resp_put_error(out, "ERR unknown command '%.*s', natter has only publish and subscribe",
                   RESP_WORD(name));
    if (bytes_start_with(name, bytes_of_str("\x16\x03"))) { /* a ClientHello */
        log_ratelimited(LOG_INFO, "client.handshake_failed", "cid=%llu ip=%s port=%u reason=\"%s\"",
                        (unsigned long long)client.cid, client.ip, client.port,
                        "the client starts TLS, but redis.tls is not set");
        client_close(r->client, STATUS_TLS_HANDSHAKE);
        return;
    }
    if (session_view(r->client).is_admitted && !bytes_equal_nocase(name, "command") &&
        !bytes_equal_nocase(name, "sentinel"))
        redis_note_command(r, name, out);
}

/* A client with a small payload limit, such as an end user, must not hold much more memory by a transaction. */
static size_t transaction_bytes_max(const struct redis_client *r)
{
    return session_view(r->client).payload_max <= SMALL_PAYLOAD_BYTES ? 8 * SMALL_PAYLOAD_BYTES
                                                                      : TRANSACTION_BYTES_MAX;
}

/* Writes an error unless the command may run. <row> is NULL for an unknown one. */
static void check_command(struct redis_client *r, const struct command_row *row,
                          const struct resp_command *command, struct buffer *out)
{
    const struct redis_transaction *t = transaction_of(r);

    if (row == NULL)
        refuse_unknown(r, command->name, out);
    else if (command->count < row->arguments_min || command->count > row->arguments_max)
        redis_put_wrong_count(out, row->name);
    else if (!session_view(r->client).is_admitted && (row->flags & BEFORE_LOGIN) == 0)
        resp_put_error(out, "NOAUTH Authentication required.");
    else if ((row->flags & WHILE_SUBSCRIBED) == 0 && is_in_subscribed_state(r)) {
        resp_put_error(
            out,
            "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
            "RESET are allowed in this context",
            row->name);
    } else if (!is_queuing(r) || (row->flags & NOT_QUEUED) != 0) {
        return;
    } else if ((row->flags & QUEUED) == 0) {
        resp_put_error(out, "ERR Command not allowed inside a transaction");
    } else if (t->kept_bytes > transaction_bytes_max(r) || t->count == TRANSACTION_COMMANDS_MAX) {
        resp_put_error(out, "ERR transaction is too large");
    }
}

/* <command> has the strings before the one that is too large. */
static void refuse_large(struct redis_client *r, struct input *in, const struct command_row *row,
                         const struct resp_command *command)
{
    struct published refusal = {.status = command->count == 0 ? STATUS_LINE_TOO_LONG
                                                              : STATUS_PAYLOAD_TOO_LARGE,
                                .verdict = verdict_of_loss(LOSS_TOO_LARGE)};

    if (!in->session.is_admitted) {
        resp_put_error(&in->out, "NOAUTH Authentication required.");
    } else if (row != NULL && row->run == NULL && command->count <= 1) {
        client_lose(r->client, LOSS_TOO_LARGE);
        put_refusal(in, refusal, &in->out);
    } else if (command->count == 0 && row != NULL && strstr(row->name, "subscribe") != NULL) {
        resp_put_error(&in->out, "ERR channel name is too long");
    } else {
        resp_put_error(&in->out, "ERR command is too large");
    }
}

/* --- input ------------------------------------------------------------------------------------ */

static void update_session(const struct redis_client *r, struct input *in)
{
    struct session_view session = session_view(r->client);
    uint32_t line_max = session.control_line_max;
    uint32_t string_max = session.payload_max > line_max ? session.payload_max : line_max;
    const struct user *user = client_view(r->client).user;
    uint32_t names_max = user != NULL && user->is_end_user ? SMALL_PAYLOAD_BYTES : NAMES_BYTES_MAX;
    bool is_anonymous = !session.is_admitted && !session.has_certificate;
    const struct auth *auth = session.options->auth;
    uint32_t login_max =
        line_max + (auth != NULL && auth->issuers != NULL ? RESP_ANONYMOUS_STRING_BYTES_MAX : 1024);

    in->session = session;
    in->separator = redis_separator(session.options)[0];
    in->limits =
        (struct resp_limits){.inline_bytes_max = line_max,
                             .string_bytes_max = string_max,
                             .command_bytes_max = is_anonymous ? login_max : string_max + names_max,
                             .is_anonymous = is_anonymous};
}

static size_t kept_bytes(const struct redis_client *r)
{
    return transaction_of(r) == NULL ? 0 : r->transaction->kept_bytes;
}

/* Checks a command, and runs or queues it. False if it must be read again. */
static bool run_command(struct redis_client *r, struct input *in, struct resp_command *command,
                        bool is_too_large)
{
    const struct command_row *row = find_command(command->name);
    bool runs = false;
    bool is_done;

    if (!in->session.is_logged_in && !is_too_large &&
        (row == NULL || (row->flags & BEFORE_LOGIN) == 0)) {
        if (!redis_login_by_default(r))
            return false;
        update_session(r, in);
    }
    if (is_too_large)
        refuse_large(r, in, row, command);
    else
        check_command(r, row, command, &in->out);
    if (row == NULL || in->out.len > 0 || in->out.has_failed) {
        if (is_queuing(r))
            r->transaction->is_spoiled = true;
    } else if (is_queuing(r) && (row->flags & QUEUED) != 0) {
        r->transaction->count++;
        resp_put_status(&in->out, "QUEUED");
    } else if (row->run == NULL) {
        struct resp_publish message = {.channel = resp_take(command)};

        message.payload = resp_take(command);
        message.tail = resp_tail(command, message.payload);
        return publish(r, in, &message);
    } else {
        runs = true;
    }
    client_begin_operation(r->client);
    is_done = !runs || row->run(r, command, &in->out);
    redis_send(r, &in->out);
    update_session(r, in);
    if (!in->session.is_admitted && in->session.pending_bytes > ANONYMOUS_PENDING_MAX)
        client_close(r->client, STATUS_PROTOCOL_ORDER);
    return is_done;
}

/* Handles the next command. False if there is none. */
static bool read_command(struct redis_client *r, struct input *in)
{
    struct resp_command command;
    const char *end = in->rest.data + in->rest.len;
    const char *begin = in->rest.data;
    enum resp_result result = resp_next(&r->parser, &in->limits, &in->rest, &command);
    struct redis_transaction *t = transaction_of(r);
    bool was_running = t != NULL && t->is_running;

    if (is_queuing(r))
        r->transaction->kept_bytes += (size_t)(in->rest.data - begin);
    if (result == RESP_BROKEN || result == RESP_HTTP) {
        client_begin_operation(r->client);
        if (result == RESP_BROKEN)
            resp_put_error(&in->out, "%s", command.error);
        redis_send(r, &in->out);
        client_close(r->client, STATUS_BAD_ARGUMENTS);
    } else if (result != RESP_MORE && !run_command(r, in, &command, result == RESP_TOO_LARGE)) {
        in->rest = bytes_of(command.begin, (size_t)(end - command.begin));
    }
    /* The command may have begun or ended a transaction. In the second pass, count what has run. If EXEC has just begun
     * that pass, rewind to the first command. In the first pass, limit the size. */
    t = transaction_of(r);
    if (t != NULL && was_running)
        t->kept_bytes += (size_t)(in->rest.data - begin);
    else if (t != NULL && t->is_running)
        in->rest = bytes_of(in->rest.data - t->kept_bytes, in->rest.len + t->kept_bytes);
    else if (t != NULL) /* empty lines never reach check_command() */
        t->is_spoiled |= t->kept_bytes > transaction_bytes_max(r);
    if (t != NULL && !was_running && (t->is_running || t->is_spoiled))
        t->kept_bytes = 0;
    return result != RESP_MORE;
}

/* The fast path: handles the next command if it is an ordinary PUBLISH that check_command() would accept. It costs half
 * as much as read_command(). */
static bool read_usual_publish(struct redis_client *r, struct input *in)
{
    struct resp_publish message;
    size_t len;

    if (!in->session.is_logged_in || transaction_of(r) != NULL ||
        (!r->is_resp3 && in->session.subscription_count > 0))
        return false;
    len = resp_read_publish(&r->parser, &in->limits, in->rest, &message);
    if (len > 0 && publish(r, in, &message))
        in->rest = bytes_after(in->rest, len);
    return len > 0;
}

size_t redis_input(struct client *c, struct bytes bytes)
{
    struct redis_client *r = client_state(c);
    struct input in = {.rest = bytes_after(bytes, kept_bytes(r)), .out.max = SIZE_MAX};

    r->client = c;
    update_session(r, &in);
    while (client_goes_on(c) && (read_usual_publish(r, &in) || read_command(r, &in)))
        continue;
    if (transaction_of(r) != NULL)
        redis_set_charge(r, &r->transaction->charge, r->transaction->answers.cap);
    buffer_fini(&in.out);
    return bytes.len - in.rest.len - kept_bytes(r);
}

/* Returns how many bytes the broker should collect before the next input. In a transaction that is unknown. */
size_t redis_need(const struct client *c, struct bytes rest)
{
    const struct redis_client *r = client_state(c);

    return kept_bytes(r) > 0 ? rest.len + 1 : resp_need(&r->parser, rest);
}

void redis_resumed(struct client *c)
{
    redis_subscribe_resume(client_state(c));
    redis_pubsub_resume(client_state(c));
}

void redis_end(struct client *c, enum status why)
{
    (void)why;
    redis_subscribe_end(client_state(c));
    end_transaction(client_state(c));
    redis_pubsub_end(client_state(c));
}
