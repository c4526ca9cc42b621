#include "lib/nats/nats_client.h"

#include "lib/base/table.h"
#include "lib/base/text.h"
#include "lib/json/put.h"
#include "lib/nats/parser_line.h"
#include "lib/nats/version.h"

#include <inttypes.h>
#include <stdlib.h>

/* A subscription. They are restored in their original order, because that of a microservice matters. */
struct nats_client_entry {
    struct nats_client_entry *older, *newer;
    struct nats_subscription wanted; /* <count_max> is what remains */
    uint64_t sid;
    bool is_draining;
    char texts[];
};

/* --- messages --------------------------------------------------------------------------------- */

size_t nats_message_size(const struct nats_message *m)
{
    return m->subject.len + m->reply.len + m->headers.len + m->payload.len + 4;
}

struct nats_message nats_message_copy(const struct nats_message *message, char *room)
{
    struct nats_message copy = *message;
    struct bytes *parts[] = {&copy.subject, &copy.reply, &copy.headers, &copy.payload};

    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        *text_append(room, *parts[i]) = '\0';
        parts[i]->data = room;
        room += parts[i]->len + 1;
    }
    return copy;
}

bool nats_message_is_no_responders(const struct nats_message *message)
{
    return message->payload.len == 0 &&
           bytes_start_with(message->headers, bytes_of_str("NATS/1.0 503"));
}

/* --- control lines ---------------------------------------------------------------------------- */

static enum status read_message(struct line *line, void *out)
{
    struct nats_line *read = out;
    struct line_sizes sizes;

    if (!line_take_sizes(line, &sizes))
        return STATUS_BAD_ARGUMENTS;
    read->subject = line_first_word(&line->args);
    read->sid = line_first_word(&line->args);
    read->reply = line_first_word(&line->args);
    read->header_len = sizes.header_len;
    read->total_len = sizes.total_len;
    return read->sid.len > 0 && line->args.len == 0 ? STATUS_OK : STATUS_BAD_ARGUMENTS;
}

static enum status read_text(struct line *line, void *out)
{
    struct nats_line *read = out;

    read->args = line->args;
    if (bytes_skip(&read->args, "'") && bytes_end_with(read->args, "'"))
        read->args.len--;
    return STATUS_OK;
}

enum status nats_client_read_line(struct bytes *in, struct nats_line *line)
{
    static const struct line_operation operations[] = {
        {"MSG", LINE_ARGUMENTS, NATS_LINE_MESSAGE, 1, read_message},
        {"HMSG", LINE_ARGUMENTS, NATS_LINE_MESSAGE, 2, read_message},
        {"+OK", LINE_IGNORED, NATS_LINE_OTHER, 0, nullptr},
        {"PING", LINE_IGNORED, NATS_LINE_PING, 0, nullptr},
        {"PONG", LINE_IGNORED, NATS_LINE_PONG, 0, nullptr},
        {"INFO", LINE_ARGUMENTS_AT_ONCE, NATS_LINE_INFO, 0, read_text},
        {"-ERR", LINE_ARGUMENTS_AT_ONCE, NATS_LINE_ERROR, 0, read_text},
        {"+ACK", LINE_IGNORED, NATS_LINE_OTHER, 0, nullptr},
        {"-NAK", LINE_IGNORED, NATS_LINE_OTHER, 0, nullptr},
    };
    static const struct line_dialect dialect = {operations, sizeof operations / sizeof *operations};
    static const struct parser_limits limits = {.control_line_max = NATS_CLIENT_LINE_MAX};
    const char *begin = in->data;
    int kind;
    enum status st = in->len == 0 ? STATUS_MORE : line_next(&dialect, &limits, in, line, &kind);

    if (st != STATUS_OK)
        return st;
    line->kind = (enum nats_line_kind)kind;
    line->text = bytes_of(begin, (size_t)(in->data - begin) - 1);
    line->text.len -= bytes_end_with(line->text, "\r");
    return STATUS_OK;
}

/* A node words a dropped message as a violation, because client libraries close the connection at any other error. */
bool nats_client_denies_subscription(const char *text)
{
    return strstr(text, "for Subscription") != nullptr;
}

enum nats_error_kind nats_client_classify_error(const char *text)
{
    if (strcasestr(text, "permissions violation") != nullptr)
        return strstr(text, "\", dropped (") != nullptr ? NATS_ERROR_DROPPED : NATS_ERROR_DENIED;
    if (strcasestr(text, "stale connection") != nullptr ||
        strcasestr(text, "slow consumer") != nullptr ||
        strcasestr(text, "authentication timeout") != nullptr)
        return NATS_ERROR_PASSING;
    if (strcasestr(text, "authorization violation") != nullptr ||
        strcasestr(text, "authentication") != nullptr)
        return NATS_ERROR_LOGIN;
    return NATS_ERROR_FATAL;
}

enum nats_tls_choice nats_client_choose_tls(const struct server_info *info, bool needs_tls)
{
    if (info->tls_required || (needs_tls && info->tls_available))
        return NATS_TLS_START;
    return needs_tls ? NATS_TLS_NOT_OFFERED : NATS_TLS_OFF;
}

/* --- subscriptions ---------------------------------------------------------------------------- */

/* Only the client chooses sids, so they need no secret hash. */
static uint32_t hash_sid(uint64_t sid)
{
    return (uint32_t)(sid * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

static bool has_sid(const void *item, const void *sid)
{
    return ((const struct nats_client_entry *)item)->sid == *(const uint64_t *)sid;
}

static struct nats_client_entry *find_entry(const struct nats_client *client, uint64_t sid)
{
    return client->oldest == nullptr
               ? nullptr
               : table_find(client->subscriptions, hash_sid(sid), has_sid, &sid);
}

static void remove_entry(struct nats_client *client, struct nats_client_entry *entry)
{
    *(entry->older != nullptr ? &entry->older->newer : &client->oldest) = entry->newer;
    *(entry->newer != nullptr ? &entry->newer->older : &client->newest) = entry->older;
    table_remove(client->subscriptions, hash_sid(entry->sid), entry);
    free(entry);
}

static void put_subscription(struct nats_client *client, const struct nats_client_entry *entry)
{
    const struct nats_subscription *s = &entry->wanted;

    buffer_printf(&client->out, "SUB %s %s%s%" PRIu64 "\r\n", s->subject, s->queue,
                  *s->queue != '\0' ? " " : "", entry->sid);
    if (s->count_max > 0)
        buffer_printf(&client->out, "UNSUB %" PRIu64 " %" PRIu64 "\r\n", entry->sid, s->count_max);
}

uint64_t nats_client_subscribe(struct nats_client *client, const struct nats_subscription *wanted)
{
    const char *queue = wanted->queue != nullptr ? wanted->queue : "";
    size_t subject_size = strlen(wanted->subject) + 1;
    struct nats_client_entry *entry = malloc(sizeof *entry + subject_size + strlen(queue) + 1);

    if (entry == nullptr)
        return 0;
    *entry = (struct nats_client_entry){
        .older = client->newest, .wanted = *wanted, .sid = ++client->last_sid};
    entry->wanted.subject = memcpy(entry->texts, wanted->subject, subject_size);
    entry->wanted.queue = memcpy(entry->texts + subject_size, queue, strlen(queue) + 1);
    if (client->subscriptions == nullptr)
        client->subscriptions = calloc(1, sizeof *client->subscriptions);
    if (client->subscriptions == nullptr ||
        !table_add(client->subscriptions, hash_sid(entry->sid), entry)) {
        free(entry);
        return 0;
    }
    *(entry->older != nullptr ? &entry->older->newer : &client->oldest) = entry;
    client->newest = entry;
    if (client->phase == NATS_CLIENT_IS_READY)
        put_subscription(client, entry);
    return entry->sid;
}

void nats_client_drain(struct nats_client *client, uint64_t sid)
{
    struct nats_client_entry *entry = find_entry(client, sid);

    if (entry == nullptr || entry->is_draining)
        return;
    if (client->phase != NATS_CLIENT_IS_READY) {
        remove_entry(client, entry);
        return;
    }
    entry->is_draining = true;
    buffer_printf(&client->out, "UNSUB %" PRIu64 "\r\n", sid);
}

void nats_client_unsubscribe(struct nats_client *client, uint64_t sid)
{
    struct nats_client_entry *entry;

    nats_client_drain(client, sid);
    entry = find_entry(client, sid);
    if (entry != nullptr)
        remove_entry(client, entry);
}

/* --- connections ------------------------------------------------------------------------------ */

void nats_client_init(struct nats_client *client, uint64_t ping_interval_ns)
{
    *client = (struct nats_client){.out.max = SIZE_MAX / 2, .ping_interval_ns = ping_interval_ns};
}

void nats_client_fini(struct nats_client *client)
{
    for (struct nats_client_entry *entry = client->oldest, *next; entry != nullptr; entry = next) {
        next = entry->newer;
        free(entry);
    }
    client->oldest = client->newest = nullptr;
    if (client->subscriptions != nullptr)
        table_fini(client->subscriptions);
    free(client->subscriptions);
    client->subscriptions = nullptr;
    nats_client_reset(client);
    server_info_fini(&client->info);
}

void nats_client_reset(struct nats_client *client)
{
    for (struct nats_client_entry *entry = client->oldest, *next; entry != nullptr; entry = next) {
        next = entry->newer;
        if (entry->is_draining || entry->wanted.is_transient)
            remove_entry(client, entry);
    }
    buffer_fini(&client->out);
    client->phase = NATS_CLIENT_AWAITS_INFO;
    client->pong_count = client->ping_count;
}

void nats_client_put_connect(struct nats_client *client, const struct nats_login *login)
{
    bool has_headers = client->phase == NATS_CLIENT_AWAITS_INFO || client->info.headers;
    struct buffer *out = &client->out;

    buffer_put_str(out, "CONNECT {");
    json_put_flag(out, "verbose", login->is_verbose);
    json_put_flag(out, "pedantic", false);
    json_put_flag(out, "tls_required", login->has_tls);
    json_put_str_if(out, "name", login->name);
    json_put_str(out, "lang", "C");
    json_put_str(out, "version", NATTER_RELEASE);
    json_put_number(out, "protocol", 1);
    json_put_flag(out, "echo", true);
    json_put_flag(out, "headers", has_headers);
    json_put_flag(out, "no_responders", has_headers);
    json_put_str_if(out, "user", login->user);
    json_put_str_if(out, "pass", login->password);
    json_put_str_if(out, "auth_token", login->token);
    json_put_str_if(out, "jwt", login->jwt);
    json_put_str_if(out, "nkey", login->nkey);
    if (login->key != nullptr) {
        char signature[USER_KEY_SIGNATURE_SIZE];

        user_key_sign(login->key, client->info.nonce, signature);
        json_put_str(out, "sig", signature);
    }
    buffer_put_str(out, "}\r\n");
}

void nats_client_log_in(struct nats_client *client, const struct nats_login *login)
{
    nats_client_put_connect(client, login);
    nats_client_ping(client);
    client->phase = NATS_CLIENT_LOGS_IN;
}

uint64_t nats_client_ping(struct nats_client *client)
{
    buffer_put_str(&client->out, "PING\r\n");
    return ++client->ping_count;
}

void nats_client_note_life(struct nats_client *client, uint64_t now_ns)
{
    client->unanswered_count = 0;
    client->ping_ns = now_ns + client->ping_interval_ns;
}

bool nats_client_tick(struct nats_client *client, uint64_t now_ns)
{
    if (now_ns < client->ping_ns)
        return true;
    if (client->unanswered_count == NATS_CLIENT_PINGS_MAX)
        return false;
    client->unanswered_count++;
    client->ping_ns = now_ns + client->ping_interval_ns;
    nats_client_ping(client);
    return true;
}

enum status nats_client_publish(struct nats_client *client, const struct nats_message *message)
{
    constexpr size_t frame_max = sizeof "HPUB    \r\n\r\n" + 2 * (size_t)BYTES_U64_MAX;
    size_t size = message->headers.len + message->payload.len;
    char *begin, *at;

    if (message->headers.len > 0 && !client->info.headers)
        return STATUS_HEADERS_NOT_NEGOTIATED;
    if (client->info.max_payload > 0 && size > (uint64_t)client->info.max_payload)
        return STATUS_PAYLOAD_TOO_LARGE;
    begin =
        buffer_reserve(&client->out, frame_max + message->subject.len + message->reply.len + size);
    if (begin == nullptr)
        return STATUS_OUT_OF_MEMORY;
    at = text_append(begin, bytes_of_str(message->headers.len > 0 ? "HPUB " : "PUB "));
    at = text_append(at, message->subject);
    *at++ = ' ';
    if (message->reply.len > 0) {
        at = text_append(at, message->reply);
        *at++ = ' ';
    }
    if (message->headers.len > 0) {
        at += bytes_put_u64(at, message->headers.len);
        *at++ = ' ';
    }
    at += bytes_put_u64(at, size);
    at = text_append(at, bytes_of_str("\r\n"));
    at = text_append(text_append(at, message->headers), message->payload);
    at = text_append(at, bytes_of_str("\r\n"));
    buffer_commit(&client->out, (size_t)(at - begin));
    return STATUS_OK;
}

/* --- input ------------------------------------------------------------------------------------ */

static enum nats_event_kind take_info(struct nats_client *client, struct bytes json)
{
    struct server_info info;

    if (server_info_read(json, &info) != STATUS_OK)
        return NATS_EVENT_INVALID;
    server_info_fini(&client->info);
    client->info = info;
    if (client->phase != NATS_CLIENT_AWAITS_INFO)
        return NATS_EVENT_INFO;
    client->phase = NATS_CLIENT_IS_GREETED;
    return NATS_EVENT_GREETING;
}

static enum nats_event_kind take_pong(struct nats_client *client)
{
    client->pong_count += client->pong_count < client->ping_count;
    if (client->phase != NATS_CLIENT_LOGS_IN)
        return NATS_EVENT_NONE;
    client->phase = NATS_CLIENT_IS_READY;
    for (struct nats_client_entry *entry = client->oldest; entry != nullptr; entry = entry->newer)
        put_subscription(client, entry);
    return NATS_EVENT_READY;
}

/* A message for an unknown sid was on its way when the subscription ended. */
static enum nats_event_kind take_message(struct nats_client *client, const struct nats_line *line,
                                         const char *body, struct nats_event *event)
{
    struct nats_client_entry *entry;
    uint64_t sid;

    if (client->phase != NATS_CLIENT_IS_READY || memcmp(body + line->total_len, "\r\n", 2) != 0)
        return NATS_EVENT_INVALID;
    if (!bytes_to_u64(line->sid, UINT64_MAX, &sid) || (entry = find_entry(client, sid)) == nullptr)
        return NATS_EVENT_NONE;
    event->message = (struct nats_message){
        .subject = line->subject,
        .reply = line->reply,
        .headers = bytes_of(body, line->header_len),
        .payload = bytes_of(body + line->header_len, line->total_len - line->header_len)};
    event->handle = entry->wanted.handle;
    event->arg = entry->wanted.arg;
    if (entry->wanted.count_max > 0 && --entry->wanted.count_max == 0)
        remove_entry(client, entry);
    return NATS_EVENT_MESSAGE;
}

enum nats_event_kind nats_client_input(struct nats_client *client, struct bytes *in,
                                       uint64_t now_ns, struct nats_event *event)
{
    enum nats_event_kind kind = NATS_EVENT_NONE;

    if (in->len > 0)
        nats_client_note_life(client, now_ns);
    while (kind == NATS_EVENT_NONE) {
        struct bytes rest = *in;
        struct nats_line line;
        enum status st = nats_client_read_line(&rest, &line);

        if (st != STATUS_OK)
            return st == STATUS_MORE ? NATS_EVENT_NONE : NATS_EVENT_INVALID;
        if (client->phase == NATS_CLIENT_AWAITS_INFO && line.kind != NATS_LINE_INFO &&
            line.kind != NATS_LINE_ERROR)
            return NATS_EVENT_INVALID;
        switch (line.kind) {
        case NATS_LINE_MESSAGE:
            if (rest.len < (size_t)line.total_len + 2)
                return NATS_EVENT_NONE;
            kind = take_message(client, &line, rest.data, event);
            rest = bytes_after(rest, (size_t)line.total_len + 2);
            break;
        case NATS_LINE_INFO:
            kind = take_info(client, line.args);
            break;
        case NATS_LINE_PING:
            buffer_put_str(&client->out, "PONG\r\n");
            break;
        case NATS_LINE_PONG:
            kind = take_pong(client);
            break;
        case NATS_LINE_ERROR:
            event->error = line.args;
            kind = NATS_EVENT_ERROR;
            break;
        case NATS_LINE_OTHER:
            break;
        }
        *in = rest;
    }
    return kind;
}
