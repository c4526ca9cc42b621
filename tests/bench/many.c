#include "tests/bench/many.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/load/fail.h"

#define CHUNK_BYTES (1 << 18)
#define LINE_MAX_BYTES 96
#define ORDERS_PER_SHOP 100

void many_subject(char subject[FRAME_SUBJECT_MAX], uint64_t index)
{
    snprintf(subject, FRAME_SUBJECT_MAX, "shop.%04" PRIu64 ".order.%07" PRIu64,
             index / ORDERS_PER_SHOP, index);
}

static void subscribe_range(struct peer *peer, uint64_t first, uint64_t end, uint64_t first_sid)
{
    char *chunk = must_alloc(1, CHUNK_BYTES);
    char subject[FRAME_SUBJECT_MAX];
    size_t len = 0;

    for (uint64_t i = first; i < end; i++) {
        many_subject(subject, i);
        len += (size_t)snprintf(chunk + len, LINE_MAX_BYTES, "SUB %s %" PRIu64 "\r\n", subject,
                                i - first + first_sid);
        if (len + LINE_MAX_BYTES > CHUNK_BYTES || i + 1 == end) {
            peer_send(peer, chunk, len);
            len = 0;
        }
    }
    free(chunk);
}

void many_subscribe(struct peer *peers, unsigned peer_count, uint64_t count, uint64_t first_sid)
{
    for (unsigned i = 0; i < peer_count; i++)
        subscribe_range(&peers[i], count * i / peer_count, count * (i + 1) / peer_count, first_sid);
    for (unsigned i = 0; i < peer_count; i++)
        peer_sync(&peers[i]);
}
