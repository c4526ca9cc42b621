/* backlog: subscribes, and queues the messages as webhooks until a worker takes them.
 *
 * Outside a queue group, the subscription is a resumable one ($SYS.READ, see docs/reference/protocol.md), and the
 * backlog knows the event id of its newest entry. The subscription becomes *stale* when the connection is lost, because
 * libnats then repeats it with its original id, or when a history message finds no room. The backlog ignores the stored
 * messages of a stale subscription, and later replaces it with one that begins after that event id.
 *
 * Threads    Any may take entries. The main thread calls the other functions. One backlog in a process, because libnats
 *            can deliver messages until the process ends.
 * Limits     <bytes_max>, plus a few entries. Beyond this it drops and counts messages that are not in a history. */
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
    struct backlog_entry *next;
    struct webhook webhook;
    uint64_t number;     /* in the order of arrival, from 1 */
    size_t bytes;        /* of memory */
    const char *subject; /* these three point into <texts> */
    const char *reply;   /* empty: it is not a request or a job */
    const char
        *after; /* the event id from which a subscription would receive it again; may be empty */
    char texts[];
};

struct backlog_totals {
    uint64_t entry_count; /* ever queued */
    uint64_t dropped_count;
    uint64_t gap_count;
    uint64_t interruption_count; /* times when messages without a history may have been missed */
    bool is_behind;              /* it has ignored history messages, and not asked for them again */
    char event_id[BACKLOG_ID_SIZE]; /* of the newest entry, or newer; empty: there is no history */
};

/* Subscribes on a CONNECTION_TO_REQUEST_MANY, and waits for the server's confirmation. Returns false after reporting
 * the error. In either case, end with backlog_close(). */
bool backlog_open(struct connection *c, const struct backlog_options *options);

/* Call it regularly. It reports losses, and replaces a stale subscription. Returns false if no more messages can
 * arrive, after reporting why. */
bool backlog_maintain(void);

/* Unsubscribes, and waits up to LISTEN_DRAIN_MS for the messages that the server has already sent. */
struct backlog_totals backlog_close(void);

/* Waits until the server has processed the replies on the connection. Returns false if it has denied one or does not
 * answer, which has been reported. */
bool backlog_confirm_replies(void);

/* Waits for the oldest entry. Returns nullptr once the backlog is closed and empty. */
struct backlog_entry *backlog_take(void);
void backlog_entry_free(struct backlog_entry *entry);

#endif
