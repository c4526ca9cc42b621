/* reader_chunk: sends a reader that is behind the next part of its history. Only for reader.c, with which it shares the
 * definitions below.
 *
 * Threads   The shard of the reader's client. */
#ifndef NATTER_NODE_FEATURES_VALUES_READER_CHUNK_H
#define NATTER_NODE_FEATURES_VALUES_READER_CHUNK_H

#include "node/features/values/reader.h"

#define NO_GAP GAP_CAUSES
#define ALL_MESSAGES UINT64_MAX /* instead of a number of last messages */

/* The part of the history that a reader wants, such as the last 50 messages: see client_limit_history(). */
struct range {
    struct version_vector end; /* only for a snapshot */
    struct entry_key first;    /* skip_to_last_messages() has counted back to here */
    uint64_t uncounted;        /* messages that it has yet to count; ALL_MESSAGES: skip none */
    uint64_t asked_ns;         /* the time of the request; later messages are not counted */
    bool is_page;              /* see client_read_page() */
    bool has_more;   /* earlier messages precede the page, and <until> is now the id for these */
    bool is_trimmed; /* the subjects of the page have tombstones */
    bool had_gap;    /* its id was unknown */
    char until[];    /* the event id at which a snapshot ends */
};

static inline struct shard *shard_of(const struct reader *reader)
{
    return client_view(reader->owner->client).shard;
}

static inline bool reads_page(const struct reader *reader)
{
    return reader->range != nullptr && reader->range->is_page;
}

/* Calls <visit> for the reader's subscription, or for those of its connection, until it returns true. */
static inline bool find_interest(const struct reader *reader,
                                 bool (*visit)(const struct sub_interest *interest, void *arg),
                                 void *arg)
{
    return client_find_interest(reader->owner->client, reader->sub, visit, arg);
}

static inline void notify(const struct reader *reader, enum notice notice, struct bytes id)
{
    client_notify(reader->owner->client, bytes_of(reader->sid, reader->sid_len), notice, id);
}

static inline void send_gap(const struct reader *reader, enum gap_cause cause)
{
    struct values *node = module_state(shard_of(reader), values_slot);

    node->gaps[cause]++;
    notify(reader, NOTICE_GAP, bytes_of("", 0));
}

/* Sends one chunk under the store's lock. Returns true if the reader has all that the store has released. */
bool reader_send_chunk(struct reader *reader);

#endif
