/* batch: collects messages to one subject, or to several with the same receivers, and renders them for subscribers.
 *
 * Every subscriber receives the same text after a prefix of its own:
 *
 *     MSG <subject> <sid> [<reply> ]<sizes>CRLF<payload>CRLF
 *     |---- prefix -----| |------------- tail -------------|
 *
 * A batch keeps the tails. Rendering it for subscribers with the same prefix gives a list of pieces for their
 * outboxes, and rendering it as a template (outbox.h) gives one piece for subscribers with any sid.
 *
 * Short messages are copied into the rendered text. A long payload is a piece of its own, which all texts of the batch
 * share. It stays in the block that it was read into if the receiver's messages fill half of that block. Otherwise it
 * is copied once, into a block of its size.
 *
 * A *form* (struct form) describes the text that one group of receivers needs, and a *selection* says which messages
 * they get. A selection is the whole batch, or a *chain*: a list of message indexes, where next[i] follows i, and
 * BATCH_END ends it. delivery/fan_out.h and delivery/forward.c call batch_render(), append the pieces to each
 * outbox, and call batch_drop_pieces().
 *
 * A tail ends with the headers, the body and CR LF. So the headers begin at tail + tail_len - 2 - size.
 *
 * Ownership  Owns its arrays. A piece holds a reference to its block until batch_drop_pieces().
 * Threads    Its shard's.
 * Limits     BATCH_MAX messages. */
#ifndef NATTER_NODE_BROKER_OUTPUT_BATCH_H
#define NATTER_NODE_BROKER_OUTPUT_BATCH_H

#include "lib/base/bytes.h"
#include "lib/nats/parser.h"
#include "node/broker/api/format.h"
#include "node/broker/output/block.h"
#include "node/broker/output/outbox.h"

#include <stdbool.h>
#include <stdint.h>

#define BATCH_MAX 1024
#define BATCH_SHARE_BYTES 4096 /* a payload is long from this size on, for a few receivers */
/* A plan whose receivers need more texts than this makes copies expensive: see <is_one_of_many>. */
#define BATCH_FEW_TEXTS 32
#define BATCH_SHARE_BYTES_OF_MANY 256
#define BATCH_TEMPLATES_MAX 4      /* that a batch keeps for later receivers */
#define BATCH_WHOLE_REPLY SIZE_MAX /* see <reply_cut> */
#define BATCH_END UINT16_MAX       /* marks the end of a chain of messages */

struct message {
    const char *tail;
    uint32_t tail_len;
    uint32_t size;       /* headers and payload */
    uint32_t header_len; /* 0: no headers */
    uint16_t reply_len;  /* 0: none; otherwise the tail begins with it */
    /* 0: the subject is that of the batch. Otherwise this one and a space precede the tail. */
    uint16_t subject_len;
};

/* Returns the subject of <m>, whose batch has the subject <of_batch>. */
static inline struct bytes message_subject(const struct message *m, struct bytes of_batch)
{
    return m->subject_len == 0 ? of_batch : bytes_of(m->tail - m->subject_len - 1, m->subject_len);
}

/* Returns the headers and the body of <m>. */
static inline struct bytes message_payload(const struct message *m)
{
    return bytes_of(m->tail + m->tail_len - 2 - m->size, m->size);
}

static inline struct bytes message_headers(const struct message *m)
{
    return bytes_of(message_payload(m).data, m->header_len);
}

/* A rendered template. The other members say which receivers it fits. */
struct batch_template {
    struct piece piece;
    const char *subject;
    size_t reply_cut;
    bool headers;
    uint64_t audience;
};

/* Keep the three byte counters apart. Side by side, the compiler adds to them as one vector, which
 * may cross a cache line; that costs more than the rest of batch_add(). */
struct batch {
    struct message *messages; /* room for BATCH_MAX */
    uint32_t count;
    uint32_t piece_count;
    size_t tail_bytes;         /* total length of all tails */
    struct block *input_block; /* the block that contains the tails; NULL: they must be copied */
    uint64_t payload_bytes;    /* headers included */
    struct piece *pieces;      /* result of batch_render() */
    uint64_t header_bytes;
    uint32_t subject_max; /* at least every <subject_len>; set it before batch_add() */

    /* The texts of the batch share these fields until batch_clear(). */
    bool has_shared;         /* <payloads> or <templates> are in use */
    struct block **payloads; /* by message: the copy of a long payload and its CR LF, or NULL */
    uint32_t template_count;
    struct batch_template templates[BATCH_TEMPLATES_MAX];
};

/* The memory behind a shard's current form for clients. It begins as zeros. */
struct renderer {
    struct outgoing message; /* the parts that all messages of the batch share */
    const struct message_format *format;
    const struct subscription *sub;
    char *prefix;
    uint32_t prefix_cap;
    struct buffer text; /* for format->write() */
};

/* How a protocol writes a message: see api/format.h.
 *   FORM_PREFIXED  a constant prefix, followed by the tail, as in NATS
 *   FORM_FRAMED    a head that format->write_head() writes for each message, followed by the bare body, as in MQTT
 *   FORM_WHOLE     format->write() writes all of it, as for server-sent events */
enum __attribute__((packed)) form_shape { FORM_PREFIXED, FORM_FRAMED, FORM_WHOLE };

/* How to render messages for one group of receivers.
 *
 * For clients, the prefix is "HMSG subject sid "; messages without headers skip its first byte. For
 * routes, it is "HMSG account subject "; messages without headers begin with RMSG instead. If queue
 * groups are named, they follow the reply. Leaf nodes receive the same without the account, and LMSG instead of RMSG:
 *
 *     RMSG account subject [reply] size          RMSG account subject + reply queues size
 *                                                RMSG account subject | queues size
 *
 * Other nodes receive messages from leaf nodes as "LMSG cluster account subject ", always with two sizes: see
 * <has_origin>. */
struct form {
    struct bytes prefix;
    union {                        /* for messages with another subject than the one in <prefix> */
        size_t sid_len;            /* to clients */
        size_t subject_len;        /* to servers: of the one in <prefix> */
        struct renderer *renderer; /* unless FORM_PREFIXED; FORM_FRAMED has only one subject */
    };
    /* Bytes at the end of each reply that clients do not receive: "@" and the stored subject (jetstream.h). Then
     * <prefix> has that subject. 0: none. BATCH_WHOLE_REPLY: they receive no reply. */
    size_t reply_cut;
    /* Queue groups that the other node must serve, each followed by a space. Empty: none. */
    struct bytes queues;
    struct bytes marks; /* see storable.h and service_import.h; sent before <queues> */
    /* The first letter of messages without headers to another server: 'R' for nodes, 'L' for leaf nodes. 0: clients. */
    char server_letter;
    bool has_origin; /* the prefix names a cluster of leaf nodes */
    bool headers;
    enum form_shape shape;
};

/* Some messages of a batch: all of them, or a linked chain. The totals apply to one struct form. */
struct selection {
    const uint16_t *next; /* the successors in the chain; NULL: all messages */
    uint32_t at;          /* first message */
    uint32_t count;
    uint64_t payload_bytes; /* without headers, if the form has none */
    size_t tail_bytes;
};

/* The receivers of a rendered text. They decide which block it goes into. */
struct destination {
    struct block_pool *blocks;
    const struct outbox *outbox; /* of the only receiver; NULL: several share the text */
    uint64_t audience;           /* of those: see block_take_for() */
    uint32_t receivers;
    bool is_one_of_many; /* payloads are long from BATCH_SHARE_BYTES_OF_MANY on */
};

bool batch_init(struct batch *batch);
void batch_fini(struct batch *batch);

/* Adds a message to a batch that is not full. The tail must stay unchanged until batch_clear(). */
static inline void batch_add(struct batch *batch, const struct message *m)
{
    batch->messages[batch->count++] = *m;
    batch->tail_bytes += m->tail_len;
    batch->payload_bytes += m->size;
    batch->header_bytes += m->header_len;
}

/* Writes the prefix for a client's subscription (struct form). <out> needs batch_prefix_len() bytes. */
size_t batch_prefix_len(struct bytes subject, struct bytes sid);
struct bytes batch_write_prefix(struct bytes subject, struct bytes sid, char *out);

/* Writes the tail of a publish in canonical form, for clients that send extra spaces or leading
 * zeros. Returns its length. <out> needs batch_tail_room() bytes. */
size_t batch_tail_room(const struct event *e);
size_t batch_write_tail(const struct event *e, char *out);

/* Writes the first line of a tail, and returns its end. */
char *batch_write_sizes(struct bytes reply, bool has_headers, size_t header_len, size_t size,
                        char *out);

/* Renders one message of a FORM_WHOLE into a block of that size. NULL when out of memory. */
struct block *batch_render_alone(const struct form *form, const struct message *m,
                                 struct block_pool *pool);

/* Renders the first line of a message into <out>, and returns its length. batch_line_room() bytes are enough for a
 * client, if the message has the subject of its batch. */
size_t batch_line_room(const struct form *form, const struct message *m);
size_t batch_write_line(const struct form *form, const struct message *m, char *out);

/* False if the receivers of a form with a frame do not take the message, since it is too large. */
bool batch_fits(const struct form *form, const struct message *m);

/* Removes such messages from <selection>, and returns their number. It may become a chain in <next>, which must be
 * its own array if it is a chain already. */
uint32_t batch_keep_fitting(const struct batch *batch, const struct form *form,
                            struct selection *selection, uint16_t *next);

/* Releases the templates and the copies of payloads. Outboxes keep their own references. */
void batch_drop_shared(struct batch *batch);

/* Removes all messages, and calls batch_drop_shared(). */
void batch_clear(struct batch *batch);

struct selection batch_select_all(const struct batch *batch, const struct form *form);

/* Selects the chain of messages that begins with <first>. */
struct selection batch_select_chain(const struct batch *batch, const struct form *form,
                                    const uint16_t *next, uint16_t first);

/* Returns an upper bound for the bytes that a receiver gets of the selected messages. It is only a few bytes per
 * message too high. Not for FORM_WHOLE. */
size_t batch_text_bytes(const struct batch *batch, const struct form *form,
                        const struct selection *selection);

/* Renders the selected messages into batch->pieces. All must fit: see batch_fits(). Returns false, without
 * pieces, if memory runs out. */
bool batch_render(struct batch *batch, const struct form *form, const struct selection *selection,
                  const struct destination *to);

/* The same for all messages and NATS clients, but the piece is a template with the sid of <form>. The messages are
 * rendered only if the batch keeps no template with that <subject> (by its address), form and audience. */
bool batch_render_template(struct batch *batch, const struct form *form, struct bytes subject,
                           const struct destination *to);

void batch_drop_pieces(struct batch *batch);

#endif
