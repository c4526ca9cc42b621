/* event_streams: the readers of /events.
 *
 *     GET /events --> behind: sends stored events in chunks --> live: sends each event as it happens
 *
 * Ownership  A reader is freed when its connection closes.
 * Threads    The registry's thread.
 * Limits     A reader that is behind gets more only after it has read most of what was sent. If stored events are
 *            dropped before they could be sent, it receives "reset" and must reload everything. */
#ifndef NATTER_LOOKUPD_CONSOLE_API_EVENT_STREAMS_H
#define NATTER_LOOKUPD_CONSOLE_API_EVENT_STREAMS_H

#include "lib/net/http/server.h"
#include "lookupd/http/api.h"

struct event_streams {
    struct ev_loop *loop;
    const struct registry *registry;
    struct reader *readers;
    ev_timer alive;
    ev_timer behind; /* runs while any reader is behind */
};

void event_streams_open(struct event_streams *streams, struct ev_loop *loop,
                        const struct registry *registry);
void event_streams_close(struct event_streams *streams);

/* Starts the stream that <reply> describes. False, without an answer, if there is no room. */
bool event_streams_add(struct event_streams *streams, const struct api_reply *reply,
                       struct http_exchange *exchange);

/* Ends all responses. A reader that may still log in continues with Last-Event-ID, and misses nothing. */
void event_streams_end_all(struct event_streams *streams);

/* Call it for each new event. */
void event_streams_send(struct event_streams *streams, const struct event_record *record);

#endif
