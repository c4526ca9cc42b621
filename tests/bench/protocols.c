#include "tests/bench/protocols.h"

#include <stdio.h>
#include <string.h>

#include "lib/load/fail.h"
#include "lib/load/peer.h"

/* --- Redis ---
 *
 * Connections use RESP3, where the first byte tells a delivery from an answer. */

#define REDIS_PING "*1\r\n$4\r\nPING\r\n"

/* Gives the same name, language and version as the CONNECT of a NATS peer. */
static void redis_greet(struct peer *peer)
{
    peer_sendf(peer, "HELLO 3 SETNAME bench\r\n"
                     "CLIENT SETINFO LIB-NAME c\r\n"
                     "CLIENT SETINFO LIB-VER 1.0.0\r\n");
}

static size_t redis_subscribe(struct peer *peer, const char *subject, size_t size)
{
    int head_len = snprintf(NULL, 0, ">3\r\n$7\r\nmessage\r\n$%zu\r\n%s\r\n$%zu\r\n",
                            strlen(subject), subject, size);

    peer_sendf(peer, "SUBSCRIBE %s\r\n", subject);
    return (size_t)head_len + size + 2;
}

static struct frame_block redis_publish(const char *subject, size_t size)
{
    char head[FRAME_SUBJECT_MAX + 64];

    snprintf(head, sizeof head, "*3\r\n$7\r\nPUBLISH\r\n$%zu\r\n%s\r\n$%zu\r\n", strlen(subject),
             subject, size);
    return frame_block_fill(bytes_of_str(head), size, bytes_of_str("\r\n"));
}

static void redis_handle_line(struct peer *peer, struct bytes line)
{
    /* redis-server knows CLIENT SETINFO only from 7.2 on. */
    bool is_error = line.len > 0 && line.data[0] == '-' &&
                    memmem(line.data, line.len, "SETINFO", strlen("SETINFO")) == NULL;

    if (bytes_equal_str(line, "+PONG"))
        peer->pongs++;
    else if (is_error || peer->frame_len > 0)
        fail("%s: unexpected \"%.*s\"", peer->name, (int)line.len, line.data);
}

/* Takes one line. Most lines are answers to PUBLISH, which are too short for memchr() to be faster. */
static size_t redis_feed(struct peer *peer, const char *data, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (data[i] == '\n') {
            if (peer->frame_len > 0 || peer->line[0] != ':')
                redis_handle_line(peer, bytes_of(peer->line, peer->line_len));
            peer->line_len = 0;
            return i + 1;
        }
        if (data[i] != '\r' && peer->line_len < sizeof peer->line)
            peer->line[peer->line_len++] = data[i];
    }
    return len;
}

static const struct load_protocol redis = {
    .greet = redis_greet,
    .subscribe = redis_subscribe,
    .publish = redis_publish,
    .feed = redis_feed,
    .ping = {.data = REDIS_PING, .len = sizeof REDIS_PING - 1},
    .frame_start = '>',
};

const struct load_protocol *const protocols[PROTOCOL_COUNT] = {[PROTOCOL_REDIS] = &redis};
