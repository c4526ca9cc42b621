#include "node/broker/output/batch.h"

#include "lib/base/minmax.h"
#include "node/broker/api/history.h"

#include <assert.h>
#include <stdlib.h>

#define TEXT_BYTES_KEPT ((size_t)1 << 20) /* of a renderer */
#define PIECES_MAX (2 * BATCH_MAX + 1)
#define WHOLE_PIECE_BYTES ((size_t)16 << 10) /* see render_whole() */

static_assert(BATCH_MAX < BATCH_END, "a message's place in its batch fits into a chain");

bool batch_init(struct batch *batch)
{
    *batch = (struct batch){0};
    batch->messages = calloc(BATCH_MAX, sizeof *batch->messages);
    batch->pieces = calloc(PIECES_MAX, sizeof *batch->pieces);
    batch->payloads = calloc(BATCH_MAX, sizeof(struct block *));
    if (batch->messages != NULL && batch->pieces != NULL && batch->payloads != NULL)
        return true;
    batch_fini(batch);
    return false;
}

void batch_fini(struct batch *batch)
{
    free(batch->messages);
    free(batch->pieces);
    free(batch->payloads);
    *batch = (struct batch){0};
}

void batch_drop_shared(struct batch *batch)
{
    if (!batch->has_shared)
        return;
    for (uint32_t i = 0; i < batch->count; i++) {
        if (batch->payloads[i] != NULL)
            block_unref(batch->payloads[i]);
        batch->payloads[i] = NULL;
    }
    while (batch->template_count > 0)
        block_unref(batch->templates[--batch->template_count].piece.block);
    batch->has_shared = false;
}

void batch_clear(struct batch *batch)
{
    batch_drop_shared(batch);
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

/* --- rendering -------------------------------------------------------------------------------- */

static inline uint32_t next_selected(const struct selection *selection, uint32_t at)
{
    return selection->next == NULL ? at + 1 : selection->next[at];
}

/* The most that a form adds to a tail, if the message has the subject of its batch. */
static inline size_t head_bytes_max(const struct form *form)
{
    if (form->shape == FORM_FRAMED)
        return form->prefix.len + FORMAT_HEAD_EXTRA;
    if (form->server_letter == '\0')
        return form->prefix.len;
    return form->prefix.len + form->marks.len + form->queues.len + sizeof "+  0 " - 1;
}

/* The bytes of <m> that its receivers get after the first line, or the head of the frame. */
static inline struct bytes visible_payload(const struct form *form, const struct message *m)
{
    size_t len = m->size - (form->headers ? 0 : m->header_len);

    return bytes_of(m->tail + m->tail_len - 2 - len, form->shape == FORM_FRAMED ? len : len + 2);
}

/* Returns how many bytes of the selected tails the form leaves out. */
static size_t omitted_bytes(const struct batch *batch, const struct form *form,
                            const struct selection *selection)
{
    size_t bytes = 0;

    for (uint32_t i = 0, at = selection->at; i < selection->count; i++) {
        const struct message *m = &batch->messages[at];

        /* A frame may have the reply and the headers in its head. */
        if (form->shape == FORM_FRAMED) {
            bytes += head_bytes_max(form) + m->tail_len - write_frame_head(form, m, NULL) -
                     visible_payload(form, m).len;
        } else {
            bytes += (form->headers ? 0 : m->header_len) + min_of(m->reply_len, form->reply_cut);
        }
        at = next_selected(selection, at);
    }
    return bytes;
}

size_t batch_text_bytes(const struct batch *batch, const struct form *form,
                        const struct selection *selection)
{
    size_t bytes = selection->tail_bytes + selection->count * head_bytes_max(form);

    if (batch->subject_max > 0) { /* some messages replace the subject in the prefix */
        size_t replaced = form->server_letter != '\0'
                              ? form->subject_len
                              : form->prefix.len - form->sid_len - strlen("HMSG   ");

        for (uint32_t left = selection->count, at = selection->at; left > 0; left--) {
            if (batch->messages[at].subject_len > 0)
                bytes += batch->messages[at].subject_len - replaced;
            at = next_selected(selection, at);
        }
    }
    if ((!form->headers && batch->header_bytes > 0) ||
        (form->reply_cut > 0 && batch->messages[selection->at].reply_len > 0))
        bytes -= omitted_bytes(batch, form, selection);
    return bytes;
}

/* Returns a reference to a block with room for <len> bytes behind <used>. NULL if memory runs out. */
static inline struct block *reserve_text(const struct destination *to, size_t len)
{
    return to->outbox != NULL ? outbox_reserve(to->outbox, to->blocks, len)
                              : block_take_for(to->blocks, to->audience, len);
}

static inline void add_piece(struct batch *batch, struct block *block, const char *data, size_t len)
{
    struct piece *piece = &batch->pieces[batch->piece_count++];

    block_ref(block);
    piece->block = block;
    piece->data = data;
    piece->len = (uint32_t)len;
    piece->template_count = 0;
}

/* Makes a piece of the text that was written to <block> from <used> up to <end>. */
static inline void add_written_piece(struct batch *batch, struct block *block, const char *end)
{
    const char *begin = block->data + block->used;

    assert(end <= block->data + block->capacity);
    if (end > begin)
        add_piece(batch, block, begin, (size_t)(end - begin));
    block->used = (uint32_t)(end - block->data);
}

void batch_drop_pieces(struct batch *batch)
{
    for (uint32_t i = 0; i < batch->piece_count; i++)
        block_unref(batch->pieces[i].block);
    batch->piece_count = 0;
}

/* Returns the size from which a payload is long. Sharing it costs each receiver two slices, while the texts of a large
 * audience merge into one. */
static inline size_t long_payload_bytes(const struct destination *to)
{
    return max_of(to->is_one_of_many ? BATCH_SHARE_BYTES_OF_MANY : BATCH_SHARE_BYTES,
                  to->receivers * (2 * SLICE_BYTES));
}

/* Adds the payload of message <at> as a piece of its own. False if memory runs out. */
static bool add_payload_piece(struct batch *batch, uint32_t at, struct bytes payload,
                              bool stays_in_input, struct block_pool *blocks)
{
    const struct message *m = &batch->messages[at];
    struct bytes whole = bytes_of(message_payload(m).data, m->size + 2);

    if (stays_in_input) {
        add_piece(batch, batch->input_block, payload.data, payload.len);
        return true;
    }
    if (batch->payloads[at] == NULL) {
        batch->payloads[at] = block_take(blocks, whole.len);
        if (batch->payloads[at] == NULL)
            return false;
        memcpy(batch->payloads[at]->data, whole.data, whole.len);
        batch->has_shared = true;
    }
    add_piece(batch, batch->payloads[at], batch->payloads[at]->data + (payload.data - whole.data),
              payload.len);
    return true;
}

/* batch_render() for messages that are long on average. Their first lines, and the short messages between them, go into
 * one block. */
__attribute__((noinline)) static bool render_long(struct batch *batch, const struct form *form,
                                                  const struct selection *selection,
                                                  const struct destination *to)
{
    size_t long_bytes = long_payload_bytes(to);
    bool stays_in_input =
        batch->input_block != NULL && 2 * selection->payload_bytes >= batch->input_block->capacity;
    size_t bytes = batch_text_bytes(batch, form, selection);
    bool has_memory = true;
    struct block *block;
    char *end;

    for (uint32_t i = 0, at = selection->at; i < selection->count; i++) {
        size_t len = visible_payload(form, &batch->messages[at]).len;

        bytes -= len >= long_bytes ? len : 0;
        at = next_selected(selection, at);
    }
    block = reserve_text(to, bytes);
    if (block == NULL)
        return false;
    end = block->data + block->used;
    for (uint32_t i = 0, at = selection->at; i < selection->count && has_memory; i++) {
        const struct message *m = &batch->messages[at];
        struct bytes payload = visible_payload(form, m);

        if (payload.len >= long_bytes) {
            end += batch_write_line(form, m, end);
            add_written_piece(batch, block, end);
            has_memory = add_payload_piece(batch, at, payload, stays_in_input, to->blocks);
        } else {
            end = form->shape == FORM_FRAMED ? put_framed(end, form, m, false)
                                             : put_message(end, form, m);
        }
        at = next_selected(selection, at);
    }
    add_written_piece(batch, block, end);
    block_unref(block);
    if (!has_memory)
        batch_drop_pieces(batch);
    return has_memory;
}

/* batch_render() for short messages, which become one piece. <is_framed> is a constant, so each kind of form has a loop
 * of its own. */
__attribute__((always_inline)) static inline bool
render_short(struct batch *batch, const struct form *form, const struct selection *selection,
             const struct destination *to, bool is_framed)
{
    struct block *block = reserve_text(to, batch_text_bytes(batch, form, selection));
    char *end;

    if (block == NULL)
        return false;
    end = block->data + block->used;
    for (uint32_t left = selection->count, at = selection->at; left > 0; left--) {
        const struct message *m = &batch->messages[at];

        end = is_framed ? put_framed(end, form, m, false) : put_message(end, form, m);
        at = next_selected(selection, at);
    }
    add_written_piece(batch, block, end);
    block_unref(block);
    return true;
}

__attribute__((noinline)) static bool render_frames(struct batch *batch, const struct form *form,
                                                    const struct selection *selection,
                                                    const struct destination *to)
{
    return render_short(batch, form, selection, to, true);
}

/* Writes <m> with a struct template_head, and without the sid of <form>. It needs room for the sid nevertheless. */
static char *put_template_message(char *at, const struct form *form, const struct message *m,
                                  size_t subject_len)
{
    char *line = at + sizeof(struct template_head);
    struct bytes payload = visible_payload(form, m);
    size_t before = (m->header_len > 0 && form->headers ? sizeof "HMSG " : sizeof "MSG ") +
                    (m->subject_len > 0 ? m->subject_len : subject_len);
    size_t rest_of_line = batch_write_line(form, m, line) - before - form->sid_len;
    struct template_head head = {.before_sid = (uint32_t)before,
                                 .after_sid = (uint32_t)(rest_of_line + payload.len)};

    memcpy(at, &head, sizeof head);
    memmove(line + before, line + before + form->sid_len, rest_of_line);
    return put_bytes(line + before + rest_of_line, payload.data, payload.len);
}

/* Adds a template to the batch, in place of the last one if there is no room. False if memory runs out. */
__attribute__((noinline)) static bool write_template(struct batch *batch, const struct form *form,
                                                     struct bytes subject,
                                                     const struct destination *to)
{
    struct selection all = batch_select_all(batch, form);
    size_t bytes = batch_text_bytes(batch, form, &all) - (all.count - 1) * form->sid_len +
                   all.count * sizeof(struct template_head);
    struct block *block = block_take_for(to->blocks, to->audience, bytes);
    char *begin, *end;

    if (block == NULL)
        return false;
    begin = end = block->data + block->used;
    for (uint32_t i = 0; i < all.count; i++)
        end = put_template_message(end, form, &batch->messages[i], subject.len);
    assert(end <= begin + bytes);
    block->used += (uint32_t)(end - begin);
    if (batch->template_count == BATCH_TEMPLATES_MAX)
        block_unref(batch->templates[--batch->template_count].piece.block);
    batch->templates[batch->template_count++] =
        (struct batch_template){.piece = {.block = block,
                                          .data = begin,
                                          .len = (uint32_t)(end - begin),
                                          .template_count = all.count},
                                .subject = subject.data,
                                .reply_cut = form->reply_cut,
                                .headers = form->headers,
                                .audience = to->audience};
    batch->has_shared = true;
    return true;
}

static const struct batch_template *find_template(const struct batch *batch,
                                                  const struct form *form, struct bytes subject,
                                                  uint64_t audience)
{
    for (uint32_t i = batch->template_count; i-- > 0;) {
        const struct batch_template *t = &batch->templates[i];

        if (t->subject == subject.data && t->reply_cut == form->reply_cut &&
            t->headers == form->headers && t->audience == audience)
            return t;
    }
    return NULL;
}

bool batch_render_template(struct batch *batch, const struct form *form, struct bytes subject,
                           const struct destination *to)
{
    const struct batch_template *template = find_template(batch, form, subject, to->audience);

    assert(batch->piece_count == 0);
    if (template == NULL) {
        if (!write_template(batch, form, subject, to))
            return false;
        template = &batch->templates[batch->template_count - 1];
    }
    block_ref(template->piece.block);
    batch->pieces[0] = template->piece;
    batch->pieces[0].sid =
        bytes_of(form->prefix.data + form->prefix.len - form->sid_len - 1, form->sid_len);
    batch->piece_count = 1;
    return true;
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
    block = text->has_failed ? NULL : block_take(pool, text->len);
    move_text(text, block == NULL ? NULL : block->data);
    return block;
}

/* batch_render() for FORM_WHOLE. The sizes are not known in advance, so the text is collected in a buffer, and then
 * copied to a block. No message is split between pieces. */
__attribute__((noinline)) static bool render_whole(struct batch *batch, const struct form *form,
                                                   const struct selection *selection,
                                                   const struct destination *to)
{
    struct buffer *text = &form->renderer->text;

    for (uint32_t left = selection->count, at = selection->at; left > 0;) {
        struct block *block;
        size_t len;

        for (; left > 0 && text->len < WHOLE_PIECE_BYTES; left--) {
            write_whole(form, &batch->messages[at]);
            at = next_selected(selection, at);
        }
        len = text->len;
        block = text->has_failed ? NULL : reserve_text(to, len);
        move_text(text, block == NULL ? NULL : block->data + block->used);
        if (block == NULL) {
            batch_drop_pieces(batch);
            return false;
        }
        add_written_piece(batch, block, block->data + block->used + len);
        block_unref(block);
    }
    return true;
}

bool batch_render(struct batch *batch, const struct form *form, const struct selection *selection,
                  const struct destination *to)
{
    assert(batch->piece_count == 0);
    if (selection->count == 0)
        return true;
    if (form->shape == FORM_WHOLE)
        return render_whole(batch, form, selection, to);
    if (selection->payload_bytes >= selection->count * long_payload_bytes(to))
        return render_long(batch, form, selection, to);
    return form->shape == FORM_FRAMED ? render_frames(batch, form, selection, to)
                                      : render_short(batch, form, selection, to, false);
}
