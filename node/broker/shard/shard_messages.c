#include "node/broker/shard/shard_messages.h"

#include "lib/base/text.h"
#include "lib/nats/message_trace.h"
#include "node/broker/api/intake.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdlib.h>

/* A record consists of this head, the links, the subject, the strings of the source, the heads of the messages, and
 * their texts. The heads are together, so that the reader need not wait for one cache miss to find the next head. */
struct record_head {
    struct account *account;
    struct message_trace *trace;
    struct client_ref client_ref;
    uint64_t number;
    uint64_t stamp;
    struct stamp stamp_of_first;
    uint64_t release_number;
    uint16_t count; /* messages */
    uint16_t subject_max;
    uint32_t link_count;
    uint32_t subject_len;
    uint32_t queues_len;
    uint32_t origin_len;
    uint32_t left_accounts_len;
    uint32_t stored_len;
    uint8_t kind;
    uint8_t source_kind;
    uint8_t flags;
    uint8_t reroutes;
    bool is_bulk;
};

/* The head of a message in a record. Its text, which is its own subject and its tail, may be in <block> instead. */
struct __attribute__((packed, may_alias)) record_message {
    struct block *block;
    uint32_t tail_len;
    uint32_t size;
    uint32_t header_len;
    uint16_t reply_len;
    uint16_t subject_len;
};

/* The *tail* of a message is its protocol text from the reply subject to the final CR LF. If the message has another
 * subject than its batch, that subject and a blank precede the tail. Returns the length of these two. */
static size_t subject_room(size_t subject_len)
{
    return subject_len + (subject_len > 0);
}

static size_t padded(size_t len)
{
    return (len + 7) & ~(size_t)7;
}

bool shard_messages_init(struct shard_messages *shard_messages, unsigned count)
{
    *shard_messages = (struct shard_messages){.count = count};
    if (count == 1)
        return true;
    shard_messages->backlogs = calloc(count, sizeof *shard_messages->backlogs);
    return shard_messages->backlogs != NULL;
}

/* --- records --------------------------------------------------------------------------------- */

static struct bytes take_part(const char **at, size_t len)
{
    *at += len;
    return bytes_of(*at - len, len);
}

void shard_messages_read(struct bytes record, struct shard_messages_record *out)
{
    struct record_head head;
    const char *at = record.data + sizeof head;
    struct bytes queues, origin, left_accounts;

    assert(record.len >= sizeof head);
    memcpy(&head, record.data, sizeof head);
    out->kind = head.kind;
    out->is_bulk = head.is_bulk;
    out->number = head.number;
    out->stamp = head.stamp;
    out->subject_max = head.subject_max;
    out->trace = head.trace;
    out->count = head.count;
    out->links = take_part(&at, head.link_count * sizeof(uint64_t));
    out->subject = take_part(&at, head.subject_len);
    queues = take_part(&at, head.queues_len);
    origin = take_part(&at, head.origin_len);
    left_accounts = take_part(&at, head.left_accounts_len);
    /* If a member is left out, gcc clears the whole struct by a slow instruction. */
    out->source = (struct source){.account = head.account,
                                  .peer = NULL,
                                  .client_ref = head.client_ref,
                                  .queues = queues,
                                  .origin = origin,
                                  .left_accounts = left_accounts,
                                  .stored_subject = take_part(&at, head.stored_len),
                                  .stamp = head.stamp_of_first,
                                  .release_number = head.release_number,
                                  .kind = head.source_kind,
                                  .flags = head.flags,
                                  .reroutes = head.reroutes,
                                  .hops = 0,
                                  .is_shared = false};
    out->heads = record.data + padded((size_t)(at - record.data));
    out->texts = out->heads + head.count * sizeof(struct record_message);
}

struct block *shard_messages_take_message(struct shard_messages_record *record, struct message *m)
{
    const struct record_message *head = (const void *)take_part(&record->heads, sizeof *head).data;
    size_t before = subject_room(head->subject_len);
    const char *text = head->block != NULL
                           ? head->block->data
                           : take_part(&record->texts, before + head->tail_len).data;

    *m = (struct message){.tail = text + before,
                          .tail_len = head->tail_len,
                          .size = head->size,
                          .header_len = head->header_len,
                          .reply_len = head->reply_len,
                          .subject_len = head->subject_len};
    return head->block;
}

void shard_messages_skip(struct shard_messages_record *record, uint32_t count)
{
    for (; count > 0; count--) {
        const struct record_message *head =
            (const void *)take_part(&record->heads, sizeof *head).data;

        if (head->block == NULL)
            record->texts += subject_room(head->subject_len) + head->tail_len;
    }
}

/* Frees the blocks of a record that will not be sent. */
static void drop_record(struct bytes bytes)
{
    struct shard_messages_record record;
    struct message m;

    shard_messages_read(bytes, &record);
    for (uint32_t i = 0; i < record.count; i++)
        free(shard_messages_take_message(&record, &m));
    if (record.trace != NULL && message_trace_unref(record.trace))
        message_trace_free(record.trace);
}

void shard_messages_fini(struct shard_messages *shard_messages)
{
    for (unsigned to = 0; shard_messages->backlogs != NULL && to < shard_messages->count; to++) {
        struct backlog *backlog = &shard_messages->backlogs[to];

        while (!backlog_is_empty(backlog)) {
            drop_record(backlog_peek(backlog));
            backlog_pop(backlog);
        }
    }
    free(shard_messages->backlogs);
    *shard_messages = (struct shard_messages){0};
}

/* --- sending --------------------------------------------------------------------------------- */

/* Returns room for a record in the ring. If the ring is full, or earlier records must go first, it returns room in the
 * backlog and sets *waits. NULL if memory runs out. Commit the record before reserving another one. <account> may be
 * NULL: see backlog.h. */
static char *reserve_record(struct shard *shard, unsigned to, const struct account *account,
                            size_t len, size_t block_bytes, bool *waits)
{
    struct shard_messages *shard_messages = &shard->shard_messages;
    struct backlog *waiting = &shard_messages->backlogs[to];
    char *room = NULL;

    if (backlog_is_empty(waiting) || !backlog_precedes(waiting, account))
        room = shard->callbacks.reserve(shard->callbacks.arg, to, len);
    *waits = room == NULL;
    if (room == NULL)
        room = backlog_add(waiting, account, len, block_bytes);
    shard_messages->waiting += *waits && room != NULL;
    return room;
}

static void commit_record(struct shard *shard, unsigned to, size_t len, size_t block_bytes,
                          bool waits)
{
    if (waits)
        shard->shard_messages.transit_bytes += (int64_t)len;
    else
        shard->callbacks.commit(shard->callbacks.arg, to, len, block_bytes);
}

static bool travels_in_block(const struct message *m)
{
    return m->tail_len >= SHARD_MESSAGES_BLOCK_BYTES;
}

static size_t message_room(const struct message *m)
{
    return sizeof(struct record_message) +
           (travels_in_block(m) ? 0 : subject_room(m->subject_len) + m->tail_len);
}

/* Fills in <head>, and writes the text to <at>. Returns the end of the text. */
static char *put_message(struct shard *shard, struct record_message *head, char *at,
                         const struct message *m)
{
    const char *text = m->tail - subject_room(m->subject_len);
    size_t len = subject_room(m->subject_len) + m->tail_len;

    head->tail_len = m->tail_len;
    head->size = m->size;
    head->header_len = m->header_len;
    head->reply_len = m->reply_len;
    head->subject_len = m->subject_len;
    head->block = NULL;
    if (!travels_in_block(m)) {
        memcpy(at, text, len);
        return at + len;
    }
    head->block = block_take_loose(len);
    if (head->block != NULL) {
        memcpy(head->block->data, text, len);
        shard->shard_messages.transit_bytes += head->block->capacity;
    } else { /* out of memory: the other shard counts the loss */
        head->tail_len = head->subject_len = 0;
    }
    return at;
}

static uint32_t next_message(const struct shard_batch *batch, uint32_t at)
{
    return batch->next == NULL ? at + 1 : batch->next[at];
}

/* Returns how many messages from <at> on fit into one record, and adds their size to *len. Those that travel in blocks
 * add to *block_bytes. */
static uint32_t measure_record(const struct shard_batch *batch, uint32_t at, uint32_t left,
                               size_t *len, size_t *block_bytes)
{
    uint32_t count = 0;

    for (; count < left; count++, at = next_message(batch, at)) {
        size_t more = message_room(&batch->messages[at]);

        if (count > 0 && *len + more > SHARD_BATCH_BYTES)
            break;
        *len += more;
        *block_bytes += travels_in_block(&batch->messages[at]) ? batch->messages[at].tail_len : 0;
    }
    return count;
}

static size_t names_len(const struct shard_batch *batch)
{
    const struct source *source = &batch->source;

    return batch->subject.len + source->queues.len + source->origin.len +
           source->left_accounts.len + source->stored_subject.len;
}

/* Writes the head, links and names for <count> messages from <first> on. Returns where the messages begin. */
static char *put_names(char *at, struct shard *shard, const struct shard_batch *batch,
                       uint32_t first, uint32_t count)
{
    const struct source *source = &batch->source;
    struct record_head head = {.account = source->account,
                               .trace = shard->trace,
                               .client_ref = source->client_ref,
                               .number = batch->number,
                               .stamp_of_first = stamp_of_message(source->stamp, first),
                               .release_number = source->release_number + first,
                               .stamp = batch->stamp,
                               .count = (uint16_t)count,
                               .subject_max = (uint16_t)batch->subject_max,
                               .link_count = batch->link_count,
                               .subject_len = (uint32_t)batch->subject.len,
                               .queues_len = (uint32_t)source->queues.len,
                               .origin_len = (uint32_t)source->origin.len,
                               .left_accounts_len = (uint32_t)source->left_accounts.len,
                               .stored_len = (uint32_t)source->stored_subject.len,
                               .kind = SHARD_MESSAGES_MESSAGES,
                               .source_kind = source->kind,
                               .flags = source->flags,
                               .reroutes = source->reroutes,
                               .is_bulk = shard->is_bulk};
    char *end;

    if (source->peer != NULL)
        head.client_ref.batch = shard->pace.batch_number;
    memcpy(at, &head, sizeof head);
    at = text_append(at + sizeof head, bytes_of((const char *)batch->links,
                                                batch->link_count * sizeof *batch->links));
    end = at + padded(names_len(batch));
    at = text_append(at, batch->subject);
    at = text_append(at, source->queues);
    at = text_append(at, source->origin);
    at = text_append(at, source->left_accounts);
    text_append(at, source->stored_subject);
    return end;
}

void shard_messages_send(struct shard *shard, const struct shard_batch *batch)
{
    size_t fixed_len = sizeof(struct record_head) + padded(names_len(batch)) +
                       batch->link_count * sizeof *batch->links;
    uint32_t left = batch->count;
    uint32_t at = batch->at;

    /* A record always has room for one message, even with the longest names. */
    assert(fixed_len + sizeof(struct record_message) + SHARD_MESSAGES_BLOCK_BYTES <=
           SHARD_MESSAGES_RECORD_MAX);
    while (left > 0) {
        size_t len = fixed_len;
        size_t block_bytes = 0;
        uint32_t count = measure_record(batch, at, left, &len, &block_bytes);
        bool waits;
        char *room = reserve_record(shard, batch->to, batch->waits_as, len, block_bytes, &waits);
        struct record_message *heads;
        char *to;

        if (room == NULL) {
            lost_count(shard, &(struct lost){.reason = LOSS_OUT_OF_MEMORY,
                                             .count = left,
                                             .account = batch->source.account,
                                             .subject = batch->subject});
            return;
        }
        if (shard->trace != NULL)
            message_trace_ref(shard->trace);
        heads = (void *)put_names(room, shard, batch, at, count);
        to = (char *)(heads + count);
        for (uint32_t i = 0; i < count; i++, at = next_message(batch, at))
            to = put_message(shard, &heads[i], to, &batch->messages[at]);
        commit_record(shard, batch->to, len, block_bytes, waits);
        if (waits && batch->source.peer != NULL)
            peer_pause(batch->source.peer);
        shard->stats.forwarded += count;
        left -= count;
    }
}

/* The record has the struct note and its strings in the place of a subject, and the payload as its only message. The
 * pointers in the copied struct are stale, so shard_messages_read_note() sets them again. */
void shard_messages_send_note(struct shard *shard, unsigned to, const struct note *note)
{
    const struct event *e = &note->message;
    size_t contents_len =
        sizeof *note + note->sid.len + note->group.len + e->subject.len + e->reply.len;
    struct record_head head = {.account = note->account,
                               .trace = note->trace,
                               .count = 1,
                               .subject_len = (uint32_t)contents_len,
                               .kind = SHARD_MESSAGES_NOTE,
                               .is_bulk = shard->is_bulk};
    struct message m = {.tail = e->payload.len > 0 ? e->payload.data : "",
                        .tail_len = (uint32_t)e->payload.len};
    size_t len = sizeof head + padded(contents_len) + message_room(&m);
    size_t block_bytes = travels_in_block(&m) ? m.tail_len : 0;
    bool waits;
    char *room = reserve_record(shard, to, note->account, len, block_bytes, &waits);
    struct peer *sender;
    char *at;

    if (room == NULL) {
        lost_count(shard, &(struct lost){
                              .reason = LOSS_OUT_OF_MEMORY, .count = 1, .account = note->account});
        return;
    }
    if (note->trace != NULL)
        message_trace_ref(note->trace);
    at = mempcpy(mempcpy(room, &head, sizeof head), note, sizeof *note);
    at = text_append(text_append(at, note->sid), note->group);
    text_append(text_append(at, e->subject), e->reply);
    at = room + len - message_room(&m);
    put_message(shard, (void *)at, at + sizeof(struct record_message), &m);
    commit_record(shard, to, len, block_bytes, waits);
    if (waits && note->pauses_sender && (sender = shard_find(shard, note->cid)) != nullptr)
        peer_pause(sender);
    shard->stats.forwarded++;
}

void shard_messages_read_note(struct bytes contents, struct note *out)
{
    const char *at = contents.data + sizeof *out;

    memcpy(out, contents.data, sizeof *out);
    out->sid = take_part(&at, out->sid.len);
    out->group = take_part(&at, out->group.len);
    out->message.subject = take_part(&at, out->message.subject.len);
    out->message.reply = take_part(&at, out->message.reply.len);
    out->message.tail = bytes_of("", 0);
}

void shard_messages_retry(struct shard *shard)
{
    struct shard_messages *shard_messages = &shard->shard_messages;

    for (unsigned to = 0; shard_messages->waiting > 0 && to < shard_messages->count; to++) {
        struct backlog *backlog = &shard_messages->backlogs[to];

        while (!backlog_is_empty(backlog)) {
            struct bytes record = backlog_peek(backlog);
            char *room = shard->callbacks.reserve(shard->callbacks.arg, to, record.len);

            if (room == NULL)
                break;
            memcpy(room, record.data, record.len);
            shard->callbacks.commit(shard->callbacks.arg, to, record.len,
                                    backlog_peeked_block_bytes(backlog));
            shard_messages->waiting--;
            shard_messages->transit_bytes -= (int64_t)record.len;
            shard_messages->accounts_done += backlog_pop(backlog);
        }
    }
}

bool shard_messages_must_wait(const struct shard_messages *shard_messages,
                              const struct account *account)
{
    for (unsigned to = 0; shard_messages->waiting > 0 && to < shard_messages->count; to++) {
        const struct backlog *backlog = &shard_messages->backlogs[to];

        if (account == NULL ? backlog->bytes > SHARD_MESSAGES_ROUTES_MAX
                            : backlog_precedes(backlog, account))
            return true;
    }
    return false;
}

bool shard_messages_are_handled(const struct shard *shard, unsigned to)
{
    return backlog_is_empty(&shard->shard_messages.backlogs[to]) &&
           shard->callbacks.is_drained(shard->callbacks.arg, to);
}

/* Sends a record without messages. <subject> may be empty. Returns false if memory runs out. */
static bool send_short_record(struct shard *shard, unsigned to, struct record_head head,
                              struct bytes subject)
{
    size_t len = sizeof head + padded(subject.len);
    bool waits;
    char *room = reserve_record(shard, to, NULL, len, 0, &waits);

    if (room == NULL)
        return false;
    head.subject_len = (uint32_t)subject.len;
    memcpy(room, &head, sizeof head);
    text_append(room + sizeof head, subject);
    commit_record(shard, to, len, 0, waits);
    return true;
}

bool shard_messages_send_hold(struct shard *shard, const struct client_ref *source, bool is_held)
{
    struct record_head head = {.kind = is_held ? SHARD_MESSAGES_HOLD : SHARD_MESSAGES_RELEASE,
                               .client_ref = *source};

    return send_short_record(shard, source->shard, head, bytes_of("", 0));
}

void shard_messages_send_no_responders(struct shard *shard, const struct client_ref *client_ref,
                                       struct bytes reply)
{
    send_short_record(
        shard, client_ref->shard,
        (struct record_head){.kind = SHARD_MESSAGES_NO_RESPONDERS, .client_ref = *client_ref},
        reply);
}

bool shard_messages_send_fence(struct shard *shard, unsigned via, unsigned to,
                               const struct client_ref *client_ref)
{
    return send_short_record(
        shard, via, (struct record_head){.kind = SHARD_MESSAGES_FENCE, .client_ref = *client_ref},
        bytes_of(&(char){(char)to}, 1));
}

void shard_messages_answer_fence(struct shard *shard, const struct shard_messages_record *fence)
{
    const struct client_ref *client_ref = &fence->source.client_ref;
    unsigned to = (uint8_t)fence->subject.data[0];

    if (to != shard->index && !shard_messages_are_handled(shard, to) &&
        shard_messages_send_fence(shard, to, to, client_ref))
        return;
    send_short_record(
        shard, client_ref->shard,
        (struct record_head){.kind = SHARD_MESSAGES_FENCED, .client_ref = *client_ref},
        bytes_of("", 0));
}

void shard_messages_send_interest_changed(struct shard *shard, unsigned to)
{
    send_short_record(shard, to, (struct record_head){.kind = SHARD_MESSAGES_INTEREST_CHANGED},
                      bytes_of("", 0));
}
