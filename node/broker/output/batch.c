#include "node/broker/output/batch.h"

#include "node/broker/api/history.h"

#include <assert.h>
#include <stdlib.h>

#define TEXT_BYTES_KEPT ((size_t)1 << 20) /* of a renderer */
#define PIECES_MAX (2 * BATCH_MAX + 1)
#define STRETCH_BYTES (BLOCK_BYTES / 2) /* rendered at a time */

static_assert(BATCH_MAX < BATCH_END, "a message's place in its batch fits into a chain");

bool batch_init(struct batch *batch)
{
    *batch = (struct batch){0};
    batch->messages = calloc(BATCH_MAX, sizeof *batch->messages);
    batch->pieces = calloc(PIECES_MAX, sizeof *batch->pieces);
    if (batch->messages != NULL && batch->pieces != NULL)
        return true;
    batch_fini(batch);
    return false;
}

void batch_fini(struct batch *batch)
{
    free(batch->messages);
    free(batch->pieces);
    *batch = (struct batch){0};
}

void batch_clear(struct batch *batch)
{
    batch->count = 0;
    batch->tail_bytes = 0;
    batch->payload_bytes = 0;
    batch->header_bytes = 0;
    batch->subject_max = 0;
}

struct selection batch_select_all(const struct batch *batch, const struct form *form)
{
    return (struct selection){.count = batch->count,
                              .payload_bytes =
                                  batch->payload_bytes - (form->headers ? 0 : batch->header_bytes),
                              .tail_bytes = batch->tail_bytes};
}

struct selection batch_select_chain(const struct batch *batch, const struct form *form,
                                    const uint16_t *next, uint16_t first)
{
    struct selection chain = {.next = next, .at = first};

    for (uint32_t at = first; at != BATCH_END; at = next[at]) {
        const struct message *m = &batch->messages[at];

        chain.count++;
        chain.payload_bytes += m->size - (form->headers ? 0 : m->header_len);
        chain.tail_bytes += m->tail_len;
    }
    return chain;
}

static inline struct bytes visible_reply(const struct form *form, const struct message *m)
{
    return bytes_of(m->tail, m->reply_len > form->reply_cut ? m->reply_len - form->reply_cut : 0);
}

/* Writes the part of a frame that precedes the body. The format encodes the reply subject and the headers there in
 * its own way, so form->headers is false. Returns 0 if the message is too large. With a NULL <out>, it only checks
 * that. */
static inline size_t write_frame_head(const struct form *form, const struct message *m, char *out)
{
    struct renderer *r = form->renderer;

    r->message.reply = visible_reply(form, m);
    r->message.headers = message_headers(m);
    return r->format->write_head(&r->message, form->prefix, m->size - m->header_len, out);
}

bool batch_fits(const struct form *form, const struct message *m)
{
    return form->shape != FORM_FRAMED || write_frame_head(form, m, NULL) > 0;
}

uint32_t batch_keep_fitting(const struct batch *batch, const struct form *form,
                            struct selection *selection, uint16_t *next)
{
    uint32_t count = selection->count;
    uint16_t first = BATCH_END;
    uint16_t *link = &first;
    struct outgoing bare = {.variant = form->renderer->message.variant};

    /* The usual case: if all messages together would fit into one frame, each of them fits. */
    if (form->renderer->format->write_head(&bare, form->prefix,
                                           selection->tail_bytes + FORMAT_HEAD_EXTRA, NULL) > 0)
        return 0;
    for (uint32_t i = 0, at = selection->at; i < count; i++) {
        if (batch_fits(form, &batch->messages[at])) {
            *link = (uint16_t)at;
            link = &next[at];
        }
        at = selection->next == NULL ? at + 1 : next[at];
    }
    *link = BATCH_END;
    *selection = batch_select_chain(batch, form, next, first);
    return count - selection->count;
}

static char *put_bytes(char *at, const char *data, size_t len)
{
    memcpy(at, data, len);
    return at + len;
}

size_t batch_prefix_len(struct bytes subject, struct bytes sid)
{
    return sizeof "HMSG   " - 1 + subject.len + sid.len;
}

struct bytes batch_write_prefix(struct bytes subject, struct bytes sid, char *out)
{
    char *at = put_bytes(out, "HMSG ", 5);

    at = put_bytes(at, subject.data, subject.len);
    *at++ = ' ';
    at = put_bytes(at, sid.data, sid.len);
    *at++ = ' ';
    return bytes_of(out, (size_t)(at - out));
}

size_t batch_tail_room(const struct event *e)
{
    return e->reply.len + e->payload.len + 2 * BYTES_U64_MAX + sizeof "  \r\n\r\n";
}

char *batch_write_sizes(struct bytes reply, bool has_headers, size_t header_len, size_t size,
                        char *out)
{
    if (reply.len > 0) {
        out = put_bytes(out, reply.data, reply.len);
        *out++ = ' ';
    }
    if (has_headers) {
        out += bytes_put_u64(out, header_len);
        *out++ = ' ';
    }
    return put_bytes(out + bytes_put_u64(out, size), "\r\n", 2);
}

__attribute__((flatten)) size_t batch_write_tail(const struct event *e, char *out)
{
    char *at = batch_write_sizes(e->reply, e->has_headers, e->header_len, e->payload.len, out);

    if (e->payload.len > 0)
        at = put_bytes(at, e->payload.data, e->payload.len);
    at = put_bytes(at, "\r\n", 2);
    return (size_t)(at - out);
}

/* Most copies are short. Two overlapping moves of a constant size are faster than a call of memcpy(). */
static inline char *put_short_bytes(char *at, const char *data, size_t len)
{
    if (len >= 16 && len <= 32) {
        char head[16];
        char tail[16];

        memcpy(head, data, 16);
        memcpy(tail, data + len - 16, 16);
        memcpy(at, head, 16);
        memcpy(at + len - 16, tail, 16);
        return at + len;
    }
    if (len >= 8 && len < 16) {
        char head[8];
        char tail[8];

        memcpy(head, data, 8);
        memcpy(tail, data + len - 8, 8);
        memcpy(at, head, 8);
        memcpy(at + len - 8, tail, 8);
        return at + len;
    }
    return put_bytes(at, data, len);
}

/* The same as put_prefix(), for a message with another subject than the batch. */
static inline char *put_own_prefix(char *at, const struct form *form, const struct message *m,
                                   size_t skip)
{
    const char *sid = form->prefix.data + form->prefix.len - form->sid_len - 1;

    memcpy(at, form->prefix.data + skip, 5);
    at = put_short_bytes(at + 5 - skip, m->tail - m->subject_len - 1, m->subject_len + 1u);
    for (size_t i = 0; i <= form->sid_len; i++)
        *at++ = sid[i];
    return at;
}

static inline char *put_prefix(char *at, const struct form *form, const struct message *m,
                               bool has_headers)
{
    size_t skip = has_headers ? 0 : 1;

    if (m->subject_len > 0)
        return put_own_prefix(at, form, m, skip);
    return put_short_bytes(at, form->prefix.data + skip, form->prefix.len - skip);
}

static inline bool has_queue_names(const struct form *form)
{
    return form->queues.len + form->marks.len > 0;
}

/* Length of the end of the tail that is copied unchanged. */
static inline size_t unchanged_len(const struct form *form, const struct message *m)
{
    return (has_queue_names(form) || form->reply_cut > 0 || form->has_origin) && m->reply_len > 0
               ? m->tail_len - m->reply_len - 1
               : m->tail_len;
}

/* Writes "MSG subject sid reply ", with the reply as <reply_cut> says. */
__attribute__((noinline)) static char *put_cut_prefix(char *at, const struct form *form,
                                                      const struct message *m, bool has_headers)
{
    at = put_prefix(at, form, m, has_headers);
    if (form->reply_cut == BATCH_WHOLE_REPLY || m->reply_len == 0)
        return at;
    at = put_bytes(at, m->tail, m->reply_len - form->reply_cut);
    *at++ = ' ';
    return at;
}

/* Writes everything before the unchanged end of the tail, for another server: "RMSG account subject + reply queues
 * ". See struct form. */
static char *put_routed_prefix(char *at, const struct form *form, const struct message *m,
                               bool has_headers)
{
    *at = has_headers && !form->has_origin ? 'H' : form->server_letter;
    if (m->subject_len == 0) {
        at = put_short_bytes(at + 1, form->prefix.data + 1, form->prefix.len - 1);
    } else {
        at = put_short_bytes(at + 1, form->prefix.data + 1,
                             form->prefix.len - form->subject_len - 2);
        at = put_short_bytes(at, m->tail - m->subject_len - 1, m->subject_len + 1u);
    }
    if (!has_queue_names(form))
        return form->has_origin && m->reply_len > 0 ? put_bytes(at, m->tail, m->reply_len + 1u)
                                                    : at;
    if (m->reply_len > 0 && form->reply_cut == 0) {
        at = put_bytes(at, "+ ", 2);
        at = put_bytes(at, m->tail, m->reply_len + 1u);
    } else {
        at = put_bytes(at, "| ", 2);
    }
    if (form->marks.len > 0) {
        at = put_bytes(at, form->marks.data, form->marks.len);
        *at++ = ' ';
    }
    return form->queues.len > 0 ? put_bytes(at, form->queues.data, form->queues.len) : at;
}

/* This and the other functions for rarer forms are not inlined, to keep the loop for clients small. */
__attribute__((noinline)) static char *put_routed_head(char *at, const struct form *form,
                                                       const struct message *m, bool has_headers)
{
    at = put_routed_prefix(at, form, m, has_headers);
    return form->has_origin && !has_headers ? put_bytes(at, "0 ", 2) : at;
}

static inline char *put_head(char *at, const struct form *form, const struct message *m,
                             bool has_headers)
{
    if (form->server_letter != '\0')
        return put_routed_head(at, form, m, has_headers);
    return form->reply_cut > 0 ? put_cut_prefix(at, form, m, has_headers)
                               : put_prefix(at, form, m, has_headers);
}

__attribute__((noinline)) static char *put_stripped_line(char *at, const struct form *form,
                                                         const struct message *m)
{
    at = put_head(at, form, m, false);
    if (m->reply_len > 0 && !has_queue_names(form) && form->reply_cut == 0 && !form->has_origin) {
        at = put_bytes(at, m->tail, m->reply_len);
        *at++ = ' ';
    }
    at += bytes_put_u64(at, m->size - m->header_len);
    return put_bytes(at, "\r\n", 2);
}

/* Renders a message without its headers, for clients that do not support them: "MSG subject sid
 * [reply ]size CRLF payload CRLF" */
static char *put_stripped(char *at, const struct form *form, const struct message *m)
{
    size_t payload_len = m->size - m->header_len;

    at = put_stripped_line(at, form, m);
    return put_bytes(at, m->tail + m->tail_len - 2 - payload_len, payload_len + 2);
}

/* Writes a message whose reply may change. */
static char *put_changed(char *at, const struct form *form, const struct message *m)
{
    size_t len = unchanged_len(form, m);

    at = put_head(at, form, m, m->header_len > 0);
    return put_short_bytes(at, m->tail + m->tail_len - len, len);
}

static inline char *put_message(char *at, const struct form *form, const struct message *m)
{
    if (m->header_len > 0 && !form->headers)
        return put_stripped(at, form, m);
    if (form->server_letter != '\0' || form->reply_cut > 0)
        return put_changed(at, form, m);
    at = put_prefix(at, form, m, m->header_len > 0);
    return put_short_bytes(at, m->tail, m->tail_len);
}

/* Writes a frame. With <is_shared>, it writes only the head, because the body becomes a piece of its own. */
static inline char *put_framed(char *at, const struct form *form, const struct message *m,
                               bool is_shared)
{
    size_t len = m->size - m->header_len;

    at += write_frame_head(form, m, at);
    return is_shared ? at : put_short_bytes(at, m->tail + m->tail_len - 2 - len, len);
}

size_t batch_line_room(const struct form *form, const struct message *m)
{
    if (form->shape == FORM_FRAMED)
        return form->prefix.len + m->reply_len + m->header_len + FORMAT_HEAD_EXTRA;
    return form->prefix.len + m->tail_len - m->size - 2;
}

size_t batch_write_line(const struct form *form, const struct message *m, char *out)
{
    size_t len = unchanged_len(form, m);

    if (form->shape == FORM_FRAMED)
        return (size_t)(put_framed(out, form, m, true) - out);
    if (m->header_len > 0 && !form->headers)
        return (size_t)(put_stripped_line(out, form, m) - out);
    return (size_t)(put_bytes(put_head(out, form, m, m->header_len > 0),
                              m->tail + m->tail_len - len, len - m->size - 2) -
                    out);
}

/* Maximum size of a rendered message without its tail. */
static size_t head_bytes_max(const struct batch *batch, const struct form *form)
{
    return form->prefix.len + form->marks.len + form->queues.len + sizeof "+  0 " - 1 +
           batch->subject_max;
}

/* Whether the payload is so large that outboxes refer to the input block instead of a copy. */
static bool shares_tail(const struct batch *batch, const struct form *form, const struct message *m)
{
    return m->tail_len >= BATCH_SHARE_BYTES_OF_MANY && batch->input_block != NULL &&
           m->tail_len - (form->headers ? 0 : m->header_len) >=
               (form->is_one_of_many ? BATCH_SHARE_BYTES_OF_MANY : BATCH_SHARE_BYTES);
}

static void add_piece(struct batch *batch, struct block *block, const char *data, size_t len)
{
    if (len == 0)
        return;
    block_ref(block);
    batch->pieces[batch->piece_count++] = (struct piece){.block = block, .data = data, .len = len};
}

void batch_drop_pieces(struct batch *batch)
{
    for (uint32_t i = 0; i < batch->piece_count; i++)
        block_unref(batch->pieces[i].block);
    batch->piece_count = 0;
}

/* The messages that are still to be rendered. */
struct remaining {
    uint32_t at;
    uint32_t count;
    size_t head_bytes; /* of each message, at most */
    size_t text_bytes; /* upper bound: includes shared tails */
};

/* Bytes to reserve for a message. Only its first line, or the head of its frame, is written if the tail is shared. */
static inline size_t bytes_to_reserve(const struct remaining *remaining, const struct form *form,
                                      const struct message *m, bool shares)
{
    return remaining->head_bytes + (shares ? batch_line_room(form, m) : m->tail_len);
}

static inline void skip_message(struct remaining *remaining, const struct message *m,
                                const struct selection *selection)
{
    remaining->at = selection->next == NULL ? remaining->at + 1 : selection->next[remaining->at];
    remaining->count--;
    remaining->text_bytes -= remaining->head_bytes + m->tail_len;
}

/* Renders messages until STRETCH_BYTES are full or a message has a shared tail, whose payload becomes a
 * piece of its own. Returns false if memory runs out. */
__attribute__((always_inline)) static inline bool
render_stretch(struct batch *batch, struct writer *writer, const struct form *form,
               const struct selection *selection, struct remaining *remaining, bool is_framed)
{
    const struct message *m = &batch->messages[remaining->at];
    const struct message *shared = NULL;
    size_t least = bytes_to_reserve(remaining, form, m, shares_tail(batch, form, m));
    size_t room = remaining->text_bytes < STRETCH_BYTES ? remaining->text_bytes : STRETCH_BYTES;
    char *begin = writer_reserve(writer, room < least ? least : room);
    char *to = begin;

    if (begin == NULL)
        return false;
    room = room < least ? least : room;
    while (remaining->count > 0) {
        bool shares;

        m = &batch->messages[remaining->at];
        shares = shares_tail(batch, form, m);
        if ((size_t)(to - begin) + bytes_to_reserve(remaining, form, m, shares) > room)
            break;
        skip_message(remaining, m, selection);
        if (shares) {
            shared = m;
            to += batch_write_line(form, m, to);
            break;
        }
        to = is_framed ? put_framed(to, form, m, false) : put_message(to, form, m);
    }
    add_piece(batch, writer->block, begin, (size_t)(to - begin));
    writer_commit(writer, (size_t)(to - begin));
    if (shared != NULL) {
        size_t len = shared->size - (form->headers ? 0 : shared->header_len);

        add_piece(batch, batch->input_block, shared->tail + shared->tail_len - 2 - len,
                  is_framed ? len : len + 2);
    }
    return true;
}

/* <is_framed> is a constant, so each kind of form has a loop of its own. */
__attribute__((always_inline)) static inline bool render(struct batch *batch, struct writer *writer,
                                                         const struct form *form,
                                                         const struct selection *selection,
                                                         bool is_framed)
{
    size_t head_bytes =
        is_framed ? form->prefix.len + FORMAT_HEAD_EXTRA : head_bytes_max(batch, form);
    struct remaining remaining = {.at = selection->at,
                                  .count = selection->count,
                                  .head_bytes = head_bytes,
                                  .text_bytes =
                                      selection->tail_bytes + selection->count * head_bytes};

    assert(batch->piece_count == 0);
    while (remaining.count > 0) {
        if (!render_stretch(batch, writer, form, selection, &remaining, is_framed)) {
            batch_drop_pieces(batch);
            return false;
        }
    }
    return true;
}

__attribute__((noinline)) static bool render_frames(struct batch *batch, struct writer *writer,
                                                    const struct form *form,
                                                    const struct selection *selection)
{
    return render(batch, writer, form, selection, true);
}

/* Lets the format append one message to the renderer's text. A reply subject with CATCH_UP_PREFIX carries the id of
 * a history message: see api/history.h. */
static void write_whole(const struct form *form, const struct message *m)
{
    struct renderer *r = form->renderer;
    struct outgoing parts = r->message;
    struct bytes all = message_payload(m);

    parts.subject = message_subject(m, parts.subject);
    parts.reply = visible_reply(form, m);
    if (bytes_skip(&parts.reply, CATCH_UP_PREFIX)) {
        parts.id = parts.reply;
        parts.reply.len = 0;
    }
    parts.headers = bytes_of(all.data, form->headers ? m->header_len : 0);
    parts.payload = bytes_after(all, m->header_len);
    r->text.max = UINT32_MAX;
    r->format->write(r->sub, &parts, &r->text);
}

/* Empties <text>, after copying it to <out> unless that is NULL. */
static void move_text(struct buffer *text, char *out)
{
    if (out != NULL)
        memcpy(out, buffer_bytes(text).data, text->len);
    if (text->has_failed || text->cap > TEXT_BYTES_KEPT)
        buffer_fini(text);
    text->len = 0;
}

struct block *batch_render_alone(const struct form *form, const struct message *m,
                                 struct block_pool *pool)
{
    struct buffer *text = &form->renderer->text;
    struct block *block;

    write_whole(form, m);
    block = text->has_failed ? NULL : block_take_sized(pool, text->len);
    move_text(text, block == NULL ? NULL : block->data);
    return block;
}

/* batch_render() for FORM_WHOLE. The sizes are not known in advance, so the text is collected in a buffer, and then
 * copied to the writer. No message is split between pieces. */
__attribute__((noinline)) static bool render_whole(struct batch *batch, struct writer *writer,
                                                   const struct form *form,
                                                   const struct selection *selection)
{
    struct buffer *text = &form->renderer->text;

    for (uint32_t left = selection->count, at = selection->at; left > 0;) {
        size_t len;
        char *room;

        for (; left > 0 && text->len < STRETCH_BYTES / 4; left--) {
            write_whole(form, &batch->messages[at]);
            at = selection->next == NULL ? at + 1 : selection->next[at];
        }
        len = text->len;
        room = text->has_failed ? NULL : writer_reserve(writer, len);
        move_text(text, room);
        if (room == NULL) {
            batch_drop_pieces(batch);
            return false;
        }
        add_piece(batch, writer->block, room, len);
        writer_commit(writer, len);
    }
    return true;
}

bool batch_render(struct batch *batch, struct writer *writer, const struct form *form,
                  const struct selection *selection)
{
    if (form->shape == FORM_PREFIXED)
        return render(batch, writer, form, selection, false);
    return form->shape == FORM_FRAMED ? render_frames(batch, writer, form, selection)
                                      : render_whole(batch, writer, form, selection);
}
