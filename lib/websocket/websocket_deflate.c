#include "lib/websocket/websocket_deflate.h"

#include "lib/base/poison.h"

#include <pthread.h>
#include <stdlib.h>
#define ZLIB_CONST
#include <zlib.h>

#define WINDOW_BITS 14 /* covers a chunk */
#define MEMORY_LEVEL 7
#define SLOTS 32768 /* at most half of them are used */

/* A stored block has its type, and then its length twice. A flush ends with an empty one. */
#define STORED_TYPE 0
#define STORED_LENGTH_BYTES 4

/* A chunk in the cache: its text, and then its compressed form. */
struct chunk {
    uint32_t hash;
    uint16_t len;
    uint16_t deflated_len; /* 0: it does not get smaller */
    char bytes[];
};

struct cache {
    z_stream zlib;
    size_t used;
    size_t count;
    uint32_t slots[SLOTS]; /* 1 + the offset of a chunk; 0: free */
    _Alignas(struct chunk) char chunks[WEBSOCKET_CACHE_BYTES];
};

struct websocket_inflater {
    z_stream zlib;
    struct bytes frames;  /* in <input>: not parsed yet */
    struct bytes payload; /* in <input>: unmasked, and not delivered yet */
    bool has_output;      /* zlib may hold more than the caller had room for */
    char input[WEBSOCKET_INFLATER_INPUT_BYTES];
};

/* --- the state of a thread --------------------------------------------------------------------- */

static _Thread_local struct {
    struct cache *cache;
    struct websocket_inflater *spare;
    uint64_t deflated_bytes;
} thread;

static pthread_key_t end_key; /* only for its destructor */
static bool has_end_key;

static void free_inflater(struct websocket_inflater *inflater)
{
    if (inflater != NULL)
        inflateEnd(&inflater->zlib);
    free(inflater);
}

static void end_thread(void *unused)
{
    (void)unused;
    if (thread.cache != NULL)
        deflateEnd(&thread.cache->zlib);
    free(thread.cache);
    free_inflater(thread.spare);
}

static void create_end_key(void)
{
    has_end_key = pthread_key_create(&end_key, end_thread) == 0;
}

static bool free_at_thread_end(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, create_end_key);
    return has_end_key && pthread_setspecific(end_key, &thread) == 0;
}

/* --- compressing ------------------------------------------------------------------------------- */

static struct cache *thread_cache(void)
{
    if (thread.cache != NULL || !free_at_thread_end())
        return thread.cache;
    thread.cache = calloc(1, sizeof *thread.cache);
    if (thread.cache != NULL &&
        deflateInit2(&thread.cache->zlib, Z_BEST_SPEED, Z_DEFLATED, -WINDOW_BITS, MEMORY_LEVEL,
                     Z_DEFAULT_STRATEGY) != Z_OK) {
        free(thread.cache);
        thread.cache = NULL;
    }
    return thread.cache;
}

/* Appends a chunk to the cache, which has room for twice its text. */
static struct chunk *add_chunk(struct cache *cache, struct bytes text, uint32_t hash)
{
    struct chunk *chunk = (struct chunk *)(void *)(cache->chunks + cache->used);
    z_stream *zlib = &cache->zlib;
    size_t align = _Alignof(struct chunk);

    *chunk = (struct chunk){.hash = hash, .len = (uint16_t)text.len};
    memcpy(chunk->bytes, text.data, text.len);
    deflateReset(zlib);
    zlib->next_in = (const Bytef *)text.data;
    zlib->next_out = (Bytef *)chunk->bytes + text.len;
    zlib->avail_in = zlib->avail_out = (uInt)text.len;
    if (deflate(zlib, Z_SYNC_FLUSH) == Z_OK && zlib->avail_out > 0)
        chunk->deflated_len = (uint16_t)(text.len - zlib->avail_out - STORED_LENGTH_BYTES);
    thread.deflated_bytes += text.len;
    cache->used += (sizeof *chunk + text.len + chunk->deflated_len + align - 1) / align * align;
    cache->count++;
    return chunk;
}

/* Returns compressed blocks, followed by the type of a stored block. Empty: leave <text> as it is. */
static struct bytes deflate_chunk(struct bytes text)
{
    struct cache *cache = text.len < WEBSOCKET_DEFLATE_BYTES_MIN + 2 ? NULL : thread_cache();
    const struct chunk *chunk;
    uint32_t hash, at;

    if (cache == NULL)
        return bytes_of("", 0);
    hash = bytes_hash(text);
    for (at = hash % SLOTS; cache->slots[at] != 0; at = (at + 1) % SLOTS) {
        chunk = (const struct chunk *)(void *)(cache->chunks + cache->slots[at] - 1);
        if (chunk->hash == hash && bytes_equal(bytes_of(chunk->bytes, chunk->len), text))
            return bytes_of(chunk->bytes + chunk->len, chunk->deflated_len);
    }
    if (cache->count == SLOTS / 2 ||
        cache->used + sizeof *chunk + 2 * text.len > sizeof cache->chunks) {
        memset(cache->slots, 0, sizeof cache->slots);
        cache->used = cache->count = 0;
        at = hash % SLOTS;
    }
    cache->slots[at] = (uint32_t)cache->used + 1;
    chunk = add_chunk(cache, text, hash);
    return bytes_of(chunk->bytes + chunk->len, chunk->deflated_len);
}

/* Returns the length of the next part of <text>, which is not empty: of a control line, or of a payload. The last
 * number in the line of MSG and HMSG is the size of the payload. */
static size_t next_part(struct websocket_deflater *deflater, struct bytes text)
{
    size_t len = text.len < WEBSOCKET_CHUNK_BYTES ? text.len : WEBSOCKET_CHUNK_BYTES;

    if (deflater->payload_left > 0) {
        len = len < deflater->payload_left ? len : deflater->payload_left;
        deflater->payload_left -= (uint32_t)len;
        return len;
    }
    for (size_t i = 0; i < len; i++) {
        char c = text.data[i];

        if (deflater->operation == 0)
            deflater->operation = c;
        if (c == '\n') {
            bool is_message = deflater->operation == 'M' || deflater->operation == 'H';

            *deflater =
                (struct websocket_deflater){.payload_left = is_message ? deflater->number + 2 : 0};
            return i + 1;
        }
        if (c != '\r')
            deflater->number =
                c >= '0' && c <= '9' ? deflater->number * 10 + (uint32_t)(c - '0') : 0;
    }
    return len;
}

/* A frame alternates between stored blocks, which may be empty, and compressed chunks. */
struct frame {
    char *begin;  /* of the payload */
    char *stored; /* the text of the last stored block, which is still open */
    char *end;
};

static void end_stored_block(const struct frame *frame)
{
    size_t len = (size_t)(frame->end - frame->stored);
    unsigned char length[] = {len & 0xff, len >> 8 & 0xff, ~len & 0xff, ~len >> 8 & 0xff};

    memcpy(frame->stored - sizeof length, length, sizeof length);
}

static void add_part(struct frame *frame, struct bytes text, struct bytes deflated)
{
    if (deflated.len == 0) {
        frame->end = mempcpy(frame->end, text.data, text.len);
        return;
    }
    end_stored_block(frame);
    frame->end = (char *)mempcpy(frame->end, deflated.data, deflated.len) + STORED_LENGTH_BYTES;
    frame->stored = frame->end;
}

/* A compressed message ends with the type of an empty stored block: RFC 7692, 7.2.1. */
static struct bytes end_frame(struct frame *frame)
{
    bool is_compressed = frame->stored != frame->begin + 1 + STORED_LENGTH_BYTES;
    char head[WEBSOCKET_HEAD_MAX];
    size_t head_len;

    if (!is_compressed) {
        frame->begin = frame->stored;
    } else if (frame->end == frame->stored) {
        frame->end -= STORED_LENGTH_BYTES;
    } else {
        end_stored_block(frame);
        *frame->end++ = STORED_TYPE;
    }
    head_len = websocket_write_head(head, (uint64_t)(frame->end - frame->begin));
    if (is_compressed)
        head[0] |= WEBSOCKET_COMPRESSED;
    frame->begin = memcpy(frame->begin - head_len, head, head_len);
    return bytes_of(frame->begin, (size_t)(frame->end - frame->begin));
}

struct bytes websocket_deflate(struct websocket_deflater *deflater, const struct iovec *pieces,
                               size_t count, char room[WEBSOCKET_DEFLATED_FRAME_MAX], size_t *taken)
{
    struct frame frame = {.begin = room + WEBSOCKET_HEAD_MAX};

    *frame.begin = STORED_TYPE;
    frame.stored = frame.end = frame.begin + 1 + STORED_LENGTH_BYTES;
    *taken = 0;
    for (size_t i = 0; i < count; i++) {
        struct bytes rest = bytes_of(pieces[i].iov_base, pieces[i].iov_len);

        while (rest.len > 0 && *taken < 2 * WEBSOCKET_CHUNK_BYTES &&
               (size_t)(frame.end - frame.begin) < WEBSOCKET_CHUNK_BYTES) {
            bool is_payload = deflater->payload_left > 0;
            struct bytes part = bytes_of(rest.data, next_part(deflater, rest));

            add_part(&frame, part, is_payload ? deflate_chunk(part) : bytes_of("", 0));
            rest = bytes_after(rest, part.len);
            *taken += part.len;
        }
    }
    return end_frame(&frame);
}

uint64_t websocket_deflated_bytes(void)
{
    return thread.deflated_bytes;
}

/* --- inflating --------------------------------------------------------------------------------- */

struct websocket_inflater *websocket_inflater_take(void)
{
    struct websocket_inflater *inflater = thread.spare;

    thread.spare = NULL;
    if (inflater != NULL) {
        UNPOISON(inflater, sizeof *inflater);
        return inflater;
    }
    inflater = calloc(1, sizeof *inflater);
    if (inflater != NULL && inflateInit2(&inflater->zlib, -MAX_WBITS) == Z_OK)
        return inflater;
    free(inflater);
    return NULL;
}

void websocket_inflater_return(struct websocket_inflater *inflater)
{
    if (inflater == NULL || thread.spare != NULL || websocket_inflater_has_more(inflater) ||
        !free_at_thread_end()) {
        free_inflater(inflater);
        return;
    }
    thread.spare = inflater;
    POISON(&inflater->frames, sizeof *inflater - sizeof inflater->zlib);
}

bool websocket_inflater_has_more(const struct websocket_inflater *inflater)
{
    return inflater->frames.len > 0 || inflater->payload.len > 0 || inflater->has_output;
}

char *websocket_inflater_input(struct websocket_inflater *inflater)
{
    return inflater->input;
}

void websocket_inflater_fill(struct websocket_inflater *inflater, size_t len)
{
    inflater->frames = bytes_of(inflater->input, len);
}

/* Moves some of the payload to <out>, and sets *len to the bytes there. False if zlib fails. */
static bool deliver_payload(struct websocket_inflater *inflater, bool is_compressed, char *out,
                            size_t room, size_t *len)
{
    z_stream *zlib = &inflater->zlib;
    int result;

    if (!is_compressed) {
        *len = inflater->payload.len < room ? inflater->payload.len : room;
        memcpy(out, inflater->payload.data, *len);
        inflater->payload = bytes_after(inflater->payload, *len);
        return true;
    }
    zlib->next_in = (const Bytef *)inflater->payload.data;
    zlib->avail_in = (uInt)inflater->payload.len;
    zlib->next_out = (Bytef *)out;
    zlib->avail_out = (uInt)room;
    result = inflate(zlib, Z_SYNC_FLUSH);
    *len = room - zlib->avail_out;
    inflater->payload = bytes_of((const char *)zlib->next_in, zlib->avail_in);
    inflater->has_output = zlib->avail_out == 0;
    if (result == Z_STREAM_END) /* more may follow a final block: RFC 7692, 7.2.3.4 */
        result = inflateReset(zlib);
    return result == Z_OK || result == Z_BUF_ERROR;
}

enum status websocket_inflate(struct websocket_inflater *inflater, struct websocket_reader *reader,
                              char *out, size_t room, struct websocket_event *event)
{
    size_t len = 0;

    while (len == 0) {
        if (inflater->payload.len == 0 && !inflater->has_output) {
            enum status st = websocket_next(reader, &inflater->frames, event);

            if (st != STATUS_OK || event->kind != WEBSOCKET_DATA)
                return st;
            websocket_unmask(event, inflater->input + (event->payload.data - inflater->input));
            inflater->payload = event->payload;
            if (event->is_first) /* also forgets the window, which may be another client's */
                inflateReset(&inflater->zlib);
        }
        if (!deliver_payload(inflater, reader->is_compressed, out, room, &len)) {
            reader->has_failed = true;
            inflater->payload.len = 0;
            inflater->has_output = false;
            return STATUS_BAD_FRAME;
        }
    }
    *event = (struct websocket_event){.kind = WEBSOCKET_DATA, .payload = bytes_of(out, len)};
    return STATUS_OK;
}
