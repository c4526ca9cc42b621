#include "lib/nats/message_trace.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/base/text.h"
#include "lib/json/put.h"
#include "lib/nats/headers.h"
#include "lib/nats/trace_headers.h"

#include <stdlib.h>

/* For the description of the server, and the end of the event. */
#define RESERVED_BYTES 1024

#define HEADER_LINES_MAX 32

/* An entry as JSON. */
struct trace_text {
    struct trace_text *next; /* the one before it, until message_trace_write() reverses the list */
    bool is_member;
    size_t len;
    char text[];
};

/* --- entries ---------------------------------------------------------------------------------- */

static void put_error(struct buffer *out, const struct trace_entry *e)
{
    json_put_text_if(out, "error", e->error);
    json_put_text_if(out, "reason", e->reason);
    json_put_text_if(out, "rule", e->rule);
}

/* Writes all but the closing brace. */
static void put_entry(struct buffer *out, const struct trace_entry *e)
{
    static const char *const types[] = {[TRACE_INGRESS] = "in",
                                        [TRACE_MAPPING] = "sm",
                                        [TRACE_SERVICE_IMPORT] = "si",
                                        [TRACE_STREAM_EXPORT] = "se",
                                        [TRACE_EGRESS] = "eg"};
    char time[CLOCK_TEXT_SIZE];

    json_put_open(out, NULL, '{');
    if (e->step != TRACE_MEMBER) {
        clock_write(e->wall_ns, time);
        time[CLOCK_TEXT_SIZE - 2] = '\0'; /* microseconds follow instead of the Z */
        json_put_str(out, "type", types[e->step]);
        json_put_name(out, "ts");
        buffer_printf(out, "\"%s%03uZ\"", time, (unsigned)(e->wall_ns / CLOCK_NS_PER_US % 1000));
    }
    if (e->step == TRACE_INGRESS || e->step == TRACE_EGRESS || e->step == TRACE_MEMBER) {
        json_put_signed(out, "kind", (int)e->kind);
        json_put_number(out, "cid", e->cid);
    }
    json_put_text_if(out, "name", e->name);
    json_put_text_if(out, "user", e->user);
    json_put_text_if(out, "hop", e->hop);
    json_put_text_if(out, "acc", e->account);
    json_put_text_if(out, "subj", e->subject);
    json_put_text_if(out, "from", e->from);
    json_put_text_if(out, "to", e->to);
    json_put_text_if(out, "sub", e->pattern);
    json_put_text_if(out, "queue", e->queue);
    json_put_text_if(out, "outcome", e->outcome);
    json_put_number_if(out, "pending", e->pending);
    json_put_number_if(out, "dropped", e->dropped);
    json_put_number_if(out, "count", e->count);
    if (e->is_store)
        json_put_flag(out, "store", true);
    put_error(out, e);
    if (e->is_hidden)
        json_put_flag(out, "hidden", true);
}

/* Returns NULL without room or memory. */
static struct trace_text *new_text(struct message_trace *trace, const struct trace_entry *entry)
{
    int64_t room = atomic_load(&trace->room);
    struct trace_text *text = NULL;
    struct buffer out;

    if (room <= 0)
        return NULL;
    buffer_init(&out, (size_t)room);
    put_entry(&out, entry);
    json_put_close(&out, '}');
    if (out.has_failed)
        atomic_store(&trace->room, 0);
    else if (atomic_fetch_sub(&trace->room, (int64_t)out.len + 1) > (int64_t)out.len)
        text = malloc(sizeof *text + out.len);
    if (text != NULL) {
        *text = (struct trace_text){.is_member = entry->step == TRACE_MEMBER, .len = out.len};
        memcpy(text->text, buffer_bytes(&out).data, out.len);
    }
    buffer_fini(&out);
    return text;
}

void message_trace_add(struct message_trace *trace, const struct trace_entry *entry)
{
    struct trace_text *text = new_text(trace, entry);

    if (entry->step == TRACE_EGRESS || entry->is_hidden)
        atomic_store(&trace->has_receiver, true);
    if (text == NULL) {
        atomic_fetch_add(&trace->omitted, 1);
        return;
    }
    text->next = atomic_load(&trace->last);
    while (!atomic_compare_exchange_weak(&trace->last, &text->next, text))
        continue;
}

/* --- the message ------------------------------------------------------------------------------ */

struct header {
    struct bytes name;
    struct bytes value;
};

/* Takes the first headers of the block, and always the destination and the hop, which tools need. Returns their
 * number. */
static size_t choose_headers(struct bytes block, const struct message_trace *trace,
                             size_t bytes_max, struct header chosen[HEADER_LINES_MAX])
{
    size_t count = 0;
    size_t bytes = 0;
    struct bytes line;
    struct header h;

    chosen[count++] = (struct header){bytes_of_str(TRACE_HEADER_DEST), trace->dest};
    if (trace->hop.len > 0)
        chosen[count++] = (struct header){bytes_of_str(TRACE_HEADER_HOP), trace->hop};
    headers_take_line(&block, &line);
    for (size_t read = 0; read < HEADERS_ODD_LINES_MAX && count < HEADER_LINES_MAX &&
                          headers_take_line(&block, &line);
         read++) {
        if (bytes + line.len > bytes_max || !headers_split(line, &h.name, &h.value) ||
            bytes_equal_str(h.name, TRACE_HEADER_DEST) || bytes_equal_str(h.name, TRACE_HEADER_HOP))
            continue;
        bytes += line.len;
        chosen[count++] = h;
    }
    return count;
}

/* Writes "name":["value",...] for each name. */
static void put_headers(struct buffer *out, struct header *headers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (headers[i].name.len == 0)
            continue;
        json_put_text(out, NULL, headers[i].name);
        buffer_put_str(out, ":[");
        json_put_text(out, NULL, headers[i].value);
        for (size_t same = i + 1; same < count; same++) {
            if (!bytes_equal(headers[same].name, headers[i].name))
                continue;
            json_put_text(out, NULL, headers[same].value);
            headers[same].name.len = 0;
        }
        json_put_close(out, ']');
    }
}

static struct bytes copy_name(char *to, struct bytes name)
{
    text_append(to, name);
    return bytes_of(to, name.len);
}

struct message_trace *message_trace_new(const struct trace_request *request,
                                        const struct trace_entry *ingress)
{
    struct trace_headers found = trace_headers_read(request->headers);
    struct message_trace *trace = calloc(1, sizeof *trace + found.dest.len + MESSAGE_TRACE_HOP_MAX);
    size_t event_max = min_of(request->event_max, MESSAGE_TRACE_BYTES_MAX);
    struct header headers[HEADER_LINES_MAX];

    if (trace == NULL)
        return NULL;
    trace->account = request->account;
    trace->dest = copy_name(trace->names, found.dest);
    found.hop.len = min_of(found.hop.len, MESSAGE_TRACE_HOP_MAX);
    trace->hop = copy_name(trace->names + found.dest.len, found.hop);
    trace->is_only = found.is_only;
    atomic_init(&trace->refs, 1);
    buffer_init(&trace->head, SIZE_MAX / 4);
    json_put_open(&trace->head, "request", '{');
    json_put_open(&trace->head, "header", '{');
    put_headers(&trace->head, headers,
                choose_headers(request->headers, trace,
                               min_of(event_max / 16, MESSAGE_TRACE_HEADER_BYTES), headers));
    json_put_close(&trace->head, '}');
    json_put_number(&trace->head, "msgsize", request->size);
    json_put_close(&trace->head, '}');
    json_put_open(&trace->head, "events", '[');
    put_entry(&trace->head, ingress);
    atomic_init(&trace->room, (int64_t)event_max - (int64_t)trace->head.len - RESERVED_BYTES);
    return trace;
}

void message_trace_refuse(struct message_trace *trace, const struct trace_entry *why)
{
    if (!trace->is_refused)
        put_error(&trace->head, why);
    trace->is_refused = true;
}

void message_trace_note_unrouted(struct message_trace *trace, struct bytes subject)
{
    if (atomic_fetch_sub(&trace->room, (int64_t)subject.len + 16) > (int64_t)subject.len + 16)
        json_put_text_if(&trace->head, "unrouted", subject);
}

void message_trace_free(struct message_trace *trace)
{
    for (struct trace_text *text = trace->last, *next; text != NULL; text = next) {
        next = text->next;
        free(text);
    }
    buffer_fini(&trace->head);
    free(trace);
}

/* --- the event -------------------------------------------------------------------------------- */

static struct trace_text *reverse(struct trace_text *text)
{
    struct trace_text *first = NULL;

    for (struct trace_text *next; text != NULL; text = next) {
        next = text->next;
        text->next = first;
        first = text;
    }
    return first;
}

/* Writes the members, or the other entries. */
static void put_texts(struct buffer *out, const struct trace_text *text, bool members)
{
    for (; text != NULL; text = text->next) {
        if (text->is_member == members)
            json_put_raw(out, NULL, bytes_of(text->text, text->len));
    }
}

static bool has_members(const struct trace_text *text)
{
    while (text != NULL && !text->is_member)
        text = text->next;
    return text != NULL;
}

/* Says in the first entry why the message has ended on this server. */
static void explain_end(struct message_trace *trace)
{
    struct trace_entry why = {.error = bytes_of_str(loss_text(trace->loss)),
                              .reason = bytes_of_str(loss_name(trace->loss))};

    if (trace->loss == LOSS_NONE && !trace->has_receiver)
        why.reason = bytes_of_str(TRACE_NO_SUBSCRIBER);
    message_trace_refuse(trace, &why);
}

char *message_trace_write(struct message_trace *trace, const struct event_source *source)
{
    struct buffer out;

    explain_end(trace);
    trace->last = reverse(trace->last);
    buffer_init(&out, SIZE_MAX / 4);
    json_put_open(&out, NULL, '{');
    server_event_put_source(&out, "server", source);
    json_put_raw(&out, NULL, buffer_bytes(&trace->head));
    json_put_close(&out, '}');
    put_texts(&out, trace->last, false);
    json_put_close(&out, ']');
    if (has_members(trace->last)) {
        json_put_open(&out, "members", '[');
        put_texts(&out, trace->last, true);
        json_put_close(&out, ']');
    }
    if (trace->verdict != nullptr)
        json_put_str(&out, "verdict", trace->verdict);
    json_put_number_if(&out, "hops", trace->hops);
    json_put_number_if(&out, "omitted", trace->omitted);
    if (trace->has_no_routes)
        json_put_flag(&out, "no_routes", true);
    json_put_close(&out, '}');
    out.has_failed |= trace->head.has_failed;
    return buffer_finish(&out);
}
