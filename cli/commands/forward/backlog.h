/* backlog: subscribes, and keeps the messages as webhooks until they are finished.
 *
 * Outside a queue group, the subscription is a resumable one ($SYS.READ, see docs/reference/protocol.md), and the
 * backlog knows the event id of its newest entry. After a reconnect, it subscribes again after that id. It does the
 * same when a history message has found no room, and ignores the stored messages of that *stale* subscription until
 * then.
 *
 * Ownership  Owns its entries, also those that were taken, until backlog_remove(). It must not move.
 * Limits     <bytes_max> for the entries that wait. Beyond this it drops messages that are not in a history, and a gap
 *            follows. The last values of one subscription come on top, because a node closes a client that reads them
 *            as slowly as an endpoint may accept them. */
#ifndef NATTER_CLI_COMMANDS_FORWARD_BACKLOG_H
#define NATTER_CLI_COMMANDS_FORWARD_BACKLOG_H

#include "cli/client/connection.h"
#include "cli/commands/forward/webhook.h"

constexpr size_t BACKLOG_ID_SIZE = 601; /* an event id and its NUL */

struct backlog_options {
    const char *pattern;
    const char *queue; /* nullptr: no queue group */
    const char *after; /* the event id after which to begin; nullptr: begin with new messages */
    uint32_t bytes_max;
};

struct backlog_entry {
    struct backlog_entry *older, *newer;
    struct webhook webhook;
    uint64_t number;     /* in the order of arrival, from 1 */
    size_t bytes;        /* of memory */
    bool is_value;       /* a stored one */
    const char *subject; /* these three point into <texts> */
    const char *reply;   /* empty: it is not a request or a job */
    const char *after;   /* the event id from which it would arrive again; may be empty */
    char texts[];
};

/* Zero it, and call backlog_open(). */
struct backlog {
    struct connection *connection;
    struct backlog_options options;
    struct backlog_entry *oldest, *newest;
    struct backlog_entry *waiting; /* the oldest one that has not been taken */
    size_t bytes;                  /* of those that wait */
    size_t value_bytes;            /* the part of the stored values in that */
    size_t waiting_gap_count;
    char event_id[BACKLOG_ID_SIZE]; /* of the newest entry, or newer; empty: there is no history */

    uint64_t sid;
    uint64_t open_count; /* of the connection, when the subscription was made */
    bool is_resumable;
    bool has_answer;   /* the subscription has received something */
    bool has_advanced; /* it has queued a history message */
    bool is_replaying; /* it is receiving the stored messages */
    bool has_plain;    /* the pattern has had a message that is neither stored nor a request */
    bool is_stale;
    bool is_refused;
    bool has_denied_reply;

    uint64_t entry_count; /* ever queued */
    uint64_t dropped_count;
    uint64_t reported_dropped_count;
    uint64_t gap_count;          /* of those that the node has reported */
    uint64_t interruption_count; /* times when messages without a history may have been missed */
    bool is_behind;              /* it has ignored history messages, and not asked for them again */
    uint64_t reported_denial;    /* a digest of the last one */
};

/* Subscribes on a CONNECTION_TO_REQUEST_MANY, and waits for the server's confirmation. Returns false after reporting
 * the error. In either case, end with backlog_close(), and remove all entries. */
bool backlog_open(struct backlog *b, struct connection *c, const struct backlog_options *options);

/* Call it regularly. It reports losses, and subscribes again, for which it runs the loop. Returns false if no more
 * messages can arrive, after reporting why. */
bool backlog_maintain(struct backlog *b);

/* Unsubscribes, and waits up to LISTEN_DRAIN_MS for the messages that the server has already sent. */
void backlog_close(struct backlog *b);

/* Returns the oldest entry that waits, or nullptr. */
struct backlog_entry *backlog_take(struct backlog *b);

/* Frees an entry that was taken. */
void backlog_remove(struct backlog *b, struct backlog_entry *entry);

/* The event id that skips no entry which is still here. Empty if there is none. */
static inline const char *backlog_position(const struct backlog *b)
{
    return b->oldest != nullptr ? b->oldest->after : b->event_id;
}

#endif
