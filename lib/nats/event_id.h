/* event_id: says which kept messages (docs/guides/real-time.md) a reader has, in a way that every node understands.
 *
 * Messages of different nodes and shards arrive in any order. Those of one *source* arrive in order, and have growing
 * times. So an id lists the last time of each source. Sources that have long been silent share one time, the *floor*.
 *
 * A client subscribes to CATCH_UP_SUBJECT, or to CATCH_UP_PREFIX and an id. It receives ids as reply subjects of the
 * second form. docs/reference/protocol.md describes that.
 *
 * Threads   any.
 * Limits    EVENT_ID_SOURCES_MAX sources. Beyond that, the one with the earliest time goes into the floor. */
#ifndef NATTER_LIB_NATS_EVENT_ID_H
#define NATTER_LIB_NATS_EVENT_ID_H

#include "lib/base/bytes.h"

#define CATCH_UP_SUBJECT "$SYS.CATCH_UP"
#define CATCH_UP_PREFIX CATCH_UP_SUBJECT "."

#define EVENT_ID_SOURCES_MAX 32
#define EVENT_ID_TEXT_MAX (11 + 17 * EVENT_ID_SOURCES_MAX)

static inline bool catch_up_is_subject(struct bytes subject)
{
    return bytes_start_with(subject, bytes_of_str(CATCH_UP_PREFIX)) ||
           bytes_equal_str(subject, CATCH_UP_SUBJECT);
}

/* The place of a message. */
struct position {
    uint64_t time_ns; /* since 1970 */
    uint32_t source;
};

/* All zeros cover nothing. Only the first event_id_bytes() count. */
struct event_id {
    uint64_t floor_ns;
    uint32_t count;
    struct position last[EVENT_ID_SOURCES_MAX];
};

static inline size_t event_id_bytes(const struct event_id *id)
{
    return offsetof(struct event_id, last) + id->count * sizeof *id->last;
}

/* Returns NULL if the id does not list the source. */
const struct position *event_id_find(const struct event_id *id, uint32_t source);

/* Returns the time up to which the id covers the messages of a source. */
uint64_t event_id_time(const struct event_id *id, uint32_t source);

static inline bool event_id_covers(const struct event_id *id, struct position p)
{
    return p.time_ns <= event_id_time(id, p.source);
}

/* Lets the id cover <p> and the earlier messages of its source; or all that <other> covers. */
void event_id_add(struct event_id *id, struct position p);
void event_id_join(struct event_id *id, const struct event_id *other);

/* Moves the sources with times before <before_ns> into the floor. Then makes sure that <issuer> is listed. */
void event_id_shorten(struct event_id *id, uint64_t before_ns, uint32_t issuer);

bool event_id_equal(const struct event_id *a, const struct event_id *b);

/* Writes letters, digits, '-' and '_', and returns how many. */
size_t event_id_write(const struct event_id *id, char out[EVENT_ID_TEXT_MAX]);

/* Accepts any bytes. False if event_id_write() has not written them; *id then covers nothing. */
bool event_id_read(struct bytes text, struct event_id *id);

#endif
