#include "node/broker/redis/redis_session.h"

#include "lib/redis/redis_commands.h"
#include "lib/redis/redis_names.h"
#include "node/broker/account/accounts.h"
#include "node/broker/client/client_auth.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/redis/redis_client.h"
#include "node/broker/redis/redis_connection.h"
#include "node/broker/redis/redis_login.h"
#include "node/broker/redis/redis_pubsub.h"
#include "node/broker/redis/redis_subscribe.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/held_pongs.h"
#include "node/broker/shard/protocol_log.h"

#include <assert.h>
#include <stdlib.h>

#define ANY_COUNT RESP_STRINGS_MAX
#define NAMES_BYTES_MAX (1u << 20)        /* of a command, besides its longest string */
#define ANONYMOUS_PENDING_MAX (64u << 10) /* unwritten answers before a required login */
#define TRANSACTION_BYTES_MAX (8u << 20)
#define TRANSACTION_COMMANDS_MAX 65536

/* The commands after MULTI stay in the client's input, where they count as an unfinished message. EXEC reads them a
 * second time. Their answers gather, since no message may stand between them. The input is consumed only at the end,
 * because the runtime would copy its rest in each pause. */
struct redis_transaction {
    size_t kept_bytes; /* of the input, before the next command */
    uint32_t count;    /* of commands */
    bool is_spoiled;   /* EXEC fails, so nothing is kept */
    bool is_running;
    struct buffer answers;
    struct redis_charge charge; /* for <answers> */
};

/* Beyond this size, malloc() takes 16 bytes more, and tests/bench/redis misses its goal for memory. */
static_assert(sizeof(struct redis_client) <= 768, "keep idle Redis clients small");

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
        peer_close(&r->client.peer, STATUS_OUT_OF_MEMORY);
    else if (transaction_of(r) != NULL && r->transaction->is_running)
        buffer_put(&r->transaction->answers, buffer_bytes(out));
    else if (out->len > 0)
        peer_send(&r->client.peer, buffer_bytes(out));
    out->len = 0;
}

void redis_set_charge(struct redis_client *r, struct redis_charge *charge, uint64_t bytes)
{
    if (bytes == charge->bytes)
        return;
    if (charge->bytes == 0) {
        charge->payer = r->client.account;
        account_hold(charge->payer);
    }
    r->client.subscription_bytes += bytes - charge->bytes;
    atomic_fetch_add(&charge->payer->subscription_bytes, bytes - charge->bytes);
    charge->bytes = bytes;
    if (bytes == 0)
        account_release(charge->payer);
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

/* --- PUBLISH ---------------------------------------------------------------------------------- */

static void refuse_payload(struct redis_client *r, struct buffer *out)
{
    struct peer *p = &r->client.peer;

    lost_count_one(p, LOSS_TOO_LARGE, r->client.account, bytes_of("", 0));
    resp_put_error(out, "ERR message is larger than max_payload (%u bytes)", p->limits.payload_max);
}

static void refuse_channel(struct redis_client *r, struct buffer *out)
{
    lost_count_one(&r->client.peer, LOSS_TOO_LARGE, r->client.account, bytes_of("", 0));
    resp_put_error(out, "ERR channel name is too long");
}

/* False if the message has to wait for a rate limit. */
static bool publish_event(struct redis_client *r, struct event *e, struct block *holder,
                          struct buffer *out)
{
    struct peer *p = &r->client.peer;
    uint32_t receivers;
    enum loss loss;

    if (p->has_delaying_limit && !login_rate_limit_allows(p, e->payload.len))
        return false;
    if (protocol_log_is_on())
        protocol_log_event(p, e);
    loss = client_session_publish(&r->client, e, holder, &receivers);
    if (loss == LOSS_PUBLISH_DENIED)
        resp_put_error(out, "NOPERM No permissions to access a channel");
    else if (loss == LOSS_RATE_LIMIT)
        resp_put_error(out, "ERR rate limit exceeded");
    else if (loss == LOSS_OUT_OF_MEMORY)
        resp_put_error(out, "ERR out of memory");
    else
        resp_put_integer(out, receivers);
    return true;
}

/* Like a redis_handler, but it continues the batch, and sends its answer itself. */
static bool publish(struct redis_client *r, const struct resp_publish *message,
                    struct block *holder)
{
    struct peer *p = &r->client.peer;
    char separator = options_redis_separator(p->shard->options)[0];
    struct event e = {.kind = EVENT_PUBLISH,
                      .subject = message->channel,
                      .reply = bytes_of("", 0),
                      .payload = message->payload,
                      .tail = message->tail};
    char answer[80];
    struct buffer out = buffer_over(answer, sizeof answer);
    char room[REDIS_SUBJECT_BYTES_MAX(1024)];
    char *subject = room;
    bool is_done = true;

    if (e.subject.len <= p->limits.control_line_max &&
        !redis_channel_is_subject(e.subject, separator)) {
        if (REDIS_SUBJECT_BYTES_MAX(e.subject.len) > sizeof room)
            subject = malloc(REDIS_SUBJECT_BYTES_MAX(e.subject.len));
        if (subject != NULL)
            e.subject = redis_channel_to_subject(e.subject, separator, subject);
    }
    if (subject == NULL)
        out.has_failed = true;
    else if (e.subject.len > p->limits.control_line_max)
        refuse_channel(r, &out);
    else if (e.payload.len > p->limits.payload_max)
        refuse_payload(r, &out);
    else
        is_done = publish_event(r, &e, holder, &out);
    if (subject != room)
        free(subject);
    redis_send(r, &out);
    return is_done;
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
    redis_set_name(r, &r->client.connect.name, bytes_of("", 0));
    redis_subscribe_reset(r);
    return true;
}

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

/* Logs each name once for an account. A name with the same hash as an earlier one is left out. */
static void refuse_unknown(struct redis_client *r, struct bytes name, struct buffer *out)
{
    struct client *c = &r->client;
    uint64_t hash = 0;
    uint64_t bit;

    redis_put_unknown_command(out, name);
    if (bytes_start_with(name, bytes_of_str("\x16\x03"))) { /* a ClientHello */
        log_ratelimited(LOG_INFO, "client.handshake_failed", "cid=%llu ip=%s port=%u reason=\"%s\"",
                        (unsigned long long)c->peer.cid, c->peer.ip, c->peer.port,
                        "the client begins TLS, but redis.tls is not set");
        peer_close(&c->peer, STATUS_TLS_HANDSHAKE);
        return;
    }
    for (size_t i = 0; i < name.len && i < 32; i++)
        hash = (hash * 31 + ((unsigned char)name.data[i] | 0x20u)) % 61;
    bit = UINT64_C(1) << hash;
    if (c->login.is_admitted && (atomic_fetch_or(&c->account->logged_commands, bit) & bit) == 0) {
        log_event(LOG_WARN, "redis.unknown_command",
                  "cid=%llu ip=%s account=\"%s\" command=\"%.*s\"", (unsigned long long)c->peer.cid,
                  c->peer.ip, c->account->name, RESP_WORD(name));
    }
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
    else if (!r->client.login.is_admitted && (row->flags & BEFORE_LOGIN) == 0)
        resp_put_error(out, "NOAUTH Authentication required.");
    else if ((row->flags & WHILE_SUBSCRIBED) == 0 && is_in_subscribed_state(r))
        redis_put_only_subscribing(out, row->name);
    else if (!is_queuing(r) || (row->flags & NOT_QUEUED) != 0)
        return;
    else if ((row->flags & QUEUED) == 0)
        resp_put_error(out, "ERR Command not allowed inside a transaction");
    else if (t->kept_bytes > TRANSACTION_BYTES_MAX || t->count == TRANSACTION_COMMANDS_MAX)
        resp_put_error(out, "ERR transaction is too large");
}

/* <command> has the strings before the one that is too large. */
static void refuse_large(struct redis_client *r, const struct command_row *row,
                         const struct resp_command *command, struct buffer *out)
{
    bool publishes = row != NULL && row->run == NULL;

    if (!r->client.login.is_admitted)
        resp_put_error(out, "NOAUTH Authentication required.");
    else if (publishes && command->count == 1)
        refuse_payload(r, out);
    else if (publishes && command->count == 0)
        refuse_channel(r, out);
    else if (command->count == 0 && row != NULL && strstr(row->name, "subscribe") != NULL)
        resp_put_error(out, "ERR channel name is too long");
    else
        resp_put_error(out, "ERR command is too large");
}

/* --- input ------------------------------------------------------------------------------------ */

struct input {
    struct bytes rest; /* behind the commands that a transaction keeps */
    struct block *holder;
    struct resp_limits limits;
    struct buffer out;
};

static struct resp_limits limits_of(const struct redis_client *r)
{
    const struct login *login = &r->client.login;
    uint32_t line_max = r->client.peer.limits.control_line_max;
    uint32_t payload_max = r->client.peer.limits.payload_max;
    uint32_t string_max = payload_max > line_max ? payload_max : line_max;
    bool is_anonymous = !login->is_admitted && login->certificate == NULL;

    return (struct resp_limits){.inline_bytes_max = line_max,
                                .string_bytes_max = string_max,
                                .command_bytes_max =
                                    is_anonymous ? line_max + 1024 : string_max + NAMES_BYTES_MAX,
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
    struct shard *shard = r->client.peer.shard;
    const struct command_row *row = find_command(command->name);
    bool is_done = true;

    if (!r->client.is_logged_in && !is_too_large &&
        (row == NULL || (row->flags & BEFORE_LOGIN) == 0) && !redis_login_by_default(r))
        return false;
    if (is_too_large)
        refuse_large(r, row, command, &in->out);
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
        return publish(r, &message, in->holder);
    } else {
        delivery_flush(shard);
        is_done = row->run(r, command, &in->out);
        in->limits = limits_of(r);
    }
    delivery_flush(shard);
    redis_send(r, &in->out);
    if (!r->client.login.is_admitted && r->client.peer.outbox.pending > ANONYMOUS_PENDING_MAX)
        peer_close(&r->client.peer, STATUS_PROTOCOL_ORDER);
    step_count_operation(shard);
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
        delivery_flush(r->client.peer.shard);
        if (result == RESP_BROKEN)
            resp_put_error(&in->out, "%s", command.error);
        redis_send(r, &in->out);
        peer_close(&r->client.peer, STATUS_BAD_ARGUMENTS);
    } else if (result != RESP_MORE && !run_command(r, in, &command, result == RESP_TOO_LARGE)) {
        in->rest = bytes_of(command.begin, (size_t)(end - command.begin));
    }
    t = transaction_of(r);
    if (t != NULL && was_running)
        t->kept_bytes += (size_t)(in->rest.data - begin);
    else if (t != NULL && t->is_running)
        in->rest = bytes_of(in->rest.data - t->kept_bytes, in->rest.len + t->kept_bytes);
    else if (t != NULL) /* by empty lines, for example */
        t->is_spoiled |= t->kept_bytes > TRANSACTION_BYTES_MAX;
    if (t != NULL && !was_running && (t->is_running || t->is_spoiled))
        t->kept_bytes = 0;
    return result != RESP_MORE;
}

/* Handles the next command if it is an ordinary PUBLISH that passes check_command(). It halves the cost. */
static bool read_usual_publish(struct redis_client *r, struct input *in)
{
    struct resp_publish message;
    size_t len;

    if (!r->client.is_logged_in || !r->client.login.is_admitted || transaction_of(r) != NULL ||
        is_in_subscribed_state(r))
        return false;
    len = resp_read_publish(&r->parser, &in->limits, in->rest, &message);
    if (len > 0 && publish(r, &message, in->holder))
        in->rest = bytes_after(in->rest, len);
    return len > 0;
}

static size_t redis_input(struct peer *p, struct bytes bytes, struct block *holder)
{
    struct redis_client *r = redis_client_of(p);
    struct input in = {.rest = bytes_after(bytes, kept_bytes(r)),
                       .holder = holder,
                       .limits = limits_of(r),
                       .out.max = SIZE_MAX};

    client_session_begin_input(&r->client);
    while (!peer_is_ending(p) && !p->is_suspended &&
           (read_usual_publish(r, &in) || read_command(r, &in))) {
        if (p->shard->step.is_over && r->client.login.is_admitted) {
            delivery_flush(p->shard);
            client_session_yield(&r->client);
        }
    }
    if (transaction_of(r) != NULL)
        redis_set_charge(r, &r->transaction->charge, r->transaction->answers.cap);
    buffer_fini(&in.out);
    client_session_end_input(&r->client);
    return bytes.len - in.rest.len - kept_bytes(r);
}

/* The end of a transaction is unknown. */
static size_t redis_need(const struct peer *p, struct bytes rest)
{
    const struct redis_client *r = (const struct redis_client *)p;

    return kept_bytes(r) > 0 ? rest.len + 1 : resp_need(&r->parser, rest);
}

/* --- the other functions of a peer ------------------------------------------------------------ */

static void redis_resumed(struct peer *p)
{
    redis_subscribe_resume(redis_client_of(p));
    redis_pubsub_resume(redis_client_of(p));
}

static void redis_free(struct peer *p)
{
    redis_subscribe_end(redis_client_of(p));
    end_transaction(redis_client_of(p));
    redis_pubsub_end(redis_client_of(p));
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
