/* shard_messages: messages from one shard to another.
 *
 * When messages have subscribers on another shard, their publisher's shard sends a record there: the subject,
 * the queue group if it is for one, and the messages, each with its subject if that is another one. The other shard
 * delivers them by its own plan. Messages
 * for other servers go to the home shard, which has the links, and name the links. A message too long for a
 * record travels in a block of its own, which changes its owner.
 *
 * If the ring to a shard is full, records wait, and accounts take turns (backlog.h). Meanwhile the runtime does not
 * read from clients of an account that has records waiting. So each account has little more than one read waiting.
 *
 * A shard also holds and releases the sources of other shards: see pace.h.
 *
 * Threads    Call each function on the thread of the shard it is given. The runtime's rings pass records between
 *            threads. */
#ifndef NATTER_NODE_BROKER_SHARD_SHARD_MESSAGES_H
#define NATTER_NODE_BROKER_SHARD_SHARD_MESSAGES_H

#include "lib/base/bytes.h"
#include "node/broker/output/batch.h"
#include "node/broker/shard/backlog.h"
#include "node/broker/shard/source.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Messages of this size or more travel in blocks of their own. */
#define SHARD_MESSAGES_BLOCK_BYTES ((size_t)16 << 10)

/* SHARD_BATCH_BYTES is the target size of a record. With the longest subjects and queue group, which
 * the control line limits, no record exceeds SHARD_MESSAGES_RECORD_MAX. So a ring must hold twice that. */
#define SHARD_BATCH_BYTES ((size_t)64 << 10)
#define SHARD_MESSAGES_RECORD_MAX ((size_t)224 << 10)

struct shard_messages {
    struct backlog *backlogs; /* by destination; NULL with one shard */
    unsigned count;           /* number of shards */
    uint32_t waiting;         /* records */
    uint32_t accounts_done;   /* how often the last waiting record of an account was sent */
    /* The bytes of blocks that this shard has sent, minus those that it has received, and the growth of its backlogs.
     * The runtime collects and resets the number, to count the memory that is on its way between shards. */
    int64_t transit_bytes;
};

/* Routes, which carry messages of all accounts, are read until this many bytes wait. */
#define SHARD_MESSAGES_ROUTES_MAX ((size_t)8 << 20)

/* <count> is the number of shards. Returns false if memory runs out. */
bool shard_messages_init(struct shard_messages *shard_messages, unsigned count);
void shard_messages_fini(struct shard_messages *shard_messages);

/* Messages for one shard: a chain linked by <next>, or <count> messages in order if <next> is NULL. */
struct shard_batch {
    unsigned to;
    struct source source; /* as that shard sees it; its <peer> is paused while the ring is full */
    const struct account *waits_as; /* whose turn its records take while the ring is full */
    struct bytes subject;           /* of the messages that have none of their own */
    uint32_t subject_max;           /* see struct batch; 0: none has */
    uint64_t stamp;                 /* of the plan for <subject>, which fitted the other subjects */
    const uint64_t *links;          /* SOURCE_SHARD_LINKS: their cids */
    uint32_t link_count;
    uint64_t number; /* see struct arrival; 0: they were not stored */
    const struct message *messages;
    const uint16_t *next;
    uint32_t at;
    uint32_t count;
};

/* Sends messages, and pauses the publisher if the ring is full. If memory runs out, the messages are lost. */
void shard_messages_send(struct shard *shard, const struct shard_batch *batch);

/* Sends a module's note (api/intake.h). If memory runs out, it counts as a lost message. */
void shard_messages_send_note(struct shard *shard, unsigned to, const struct note *note);

/* Lets the shard of <source> call peer_set_held(). Returns false if memory runs out. */
bool shard_messages_send_hold(struct shard *shard, const struct client_ref *source, bool is_held);

/* Tells the requester's shard that a request with this reply subject had no receiver on this shard. */
void shard_messages_send_no_responders(struct shard *shard, const struct client_ref *client_ref,
                                       struct bytes reply);

/* Whether the other shard <to> has handled all records of this one. This is much cheaper than waking it to ask. */
bool shard_messages_are_handled(const struct shard *shard, unsigned to);

/* Asks shard <to> for an answer. The question passes through shard <via>, which may be the same. When the answer
 * arrives, so has everything that <via> had sent before it got the question, and <to> has handled the earlier records
 * of <via>. Returns false if memory runs out. */
bool shard_messages_send_fence(struct shard *shard, unsigned via, unsigned to,
                               const struct client_ref *client_ref);

/* Wakes shard <to>: the record has no contents, and only makes that shard end a turn. Its main use is to let the home
 * shard announce changed interest. Fences and lanes also use it, to wake the shards that wait for them. */
void shard_messages_send_interest_changed(struct shard *shard, unsigned to);

enum shard_messages_kind {
    SHARD_MESSAGES_MESSAGES,
    SHARD_MESSAGES_HOLD,
    SHARD_MESSAGES_RELEASE,
    SHARD_MESSAGES_NOTE, /* <subject> has the contents; the tail of its only message is the payload */
    SHARD_MESSAGES_NO_RESPONDERS,
    SHARD_MESSAGES_INTEREST_CHANGED,
    SHARD_MESSAGES_FENCE, /* asks the shard in <subject> for SHARD_MESSAGES_FENCED */
    SHARD_MESSAGES_FENCED /* the answer */
};

/* A record, as the receiving shard reads it. The strings are valid as long as the record. */
struct shard_messages_record {
    enum shard_messages_kind kind;
    struct source source; /* without <peer>; other kinds than messages have only <client_ref> */
    bool is_bulk;         /* see struct shard */
    uint64_t number;
    uint64_t stamp; /* these two: see struct shard_batch */
    uint32_t subject_max;
    struct message_trace *trace; /* of its only message, with a reference for the reader; or NULL */
    struct bytes subject;        /* SHARD_MESSAGES_NO_RESPONDERS: the reply subject */
    struct bytes links;          /* cids, eight bytes each */
    uint32_t count;              /* number of messages */
    const char *heads, *texts;   /* for shard_messages_take_message() */
};

/* Reads a complete record from the ring. */
void shard_messages_read(struct bytes bytes, struct shard_messages_record *out);

/* Answers a SHARD_MESSAGES_FENCE, or passes it on if it is for another shard that still has records to handle. */
void shard_messages_answer_fence(struct shard *shard, const struct shard_messages_record *fence);

/* Reads the contents of SHARD_MESSAGES_NOTE. The caller adds the data of the payload. */
void shard_messages_read_note(struct bytes contents, struct note *out);

/* Takes the next message. If the result is not NULL, it is the block that contains the message, and
 * the caller owns it. A message without a tail was lost because memory ran out. */
struct block *shard_messages_take_message(struct shard_messages_record *record, struct message *m);

/* Skips <count> messages that were taken from an earlier reading of the same record. */
void shard_messages_skip(struct shard_messages_record *record, uint32_t count);

/* Tries to send the waiting records. */
void shard_messages_retry(struct shard *shard);

/* Whether not to read from clients of <account> until its records are sent. NULL: from routes. */
bool shard_messages_must_wait(const struct shard_messages *shard_messages,
                              const struct account *account);

static inline bool shard_messages_is_congested(const struct shard_messages *shard_messages)
{
    return shard_messages->waiting > 0;
}

#endif
