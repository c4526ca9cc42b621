/* history: lets the client of a protocol catch up with kept messages, and wait until its own messages are stored.
 *
 *     client_resume_after(), client_subscribe()..., client_catch_up()
 *         -->  [NOTICE_RESET, last values], [NOTICE_GAP], kept messages, NOTICE_LIVE
 *
 * Its kept messages have an id (format.h), which covers all its subscriptions. The protocol needs notify().
 *
 * A NATS client subscribes to CATCH_UP_SUBJECT, or to CATCH_UP_PREFIX and an id. It receives ids as reply subjects of
 * the second form. docs/reference/protocol.md describes that. With READ_PREFIX, one subscription is a reader by
 * itself, and has its own ids.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_API_HISTORY_H
#define NATTER_NODE_BROKER_API_HISTORY_H

#include "node/broker/api/module.h"

#define CATCH_UP_SUBJECT "$SYS.CATCH_UP"
#define CATCH_UP_PREFIX CATCH_UP_SUBJECT "."
#define READ_PREFIX "$SYS.READ."
#define HOLD_PREFIX "$SYS.HOLD."
#define EVENT_ID_MAX 600 /* letters, digits, '-' and '_' */

static inline bool catch_up_is_subject(struct bytes subject)
{
    return bytes_start_with(subject, bytes_of_str(CATCH_UP_PREFIX)) ||
           bytes_equal_str(subject, CATCH_UP_SUBJECT);
}

/* <id> is the last one that the client has had, or empty. An invalid one causes NOTICE_GAP. Closes the client if memory
 * runs out. */
void client_resume_after(struct client *client, struct bytes id);

/* Call it next. Of the kept messages so far, the client gets only the <last> of each account;
 * UINT64_MAX: all. Unless <until> is NULL, it wants nothing live: it gets each last value, and the kept messages that
 * this id covers. Any other text stands for the present. The protocol must then close it at NOTICE_LIVE. Closes the
 * client if memory runs out. */
void client_limit_history(struct client *client, uint64_t last, const char *until);

enum hold_request {
    HOLD_SET,   /* the subject is to have this body */
    HOLD_RENEW, /* the same, but a value that somebody else has published meanwhile stays */
    HOLD_END
};

/* Begins or ends the client's hold of a value that ends with its clients, and publishes nothing. False if the client
 * has to publish <body> instead: the value is missing, different or too old, or the permission is in doubt. */
bool client_hold_value(struct client *client, enum hold_request request, struct bytes subject,
                       struct bytes body);

/* Its subscriptions are complete. NOTICE_LIVE follows their confirmation and their stored messages, also if no subject
 * has a history. */
void client_catch_up(struct client *client);

/* Whether somebody else has changed the value of <subject> after this time, on the clock of timers. */
bool client_is_overtaken(struct client *client, struct bytes subject, uint64_t time_ns);

/* Says that the client's next messages describe this earlier time. They replace no value that has overtaken them in
 * this sense. Call it again with 0 before input() or end() returns. Each call delivers the messages so far. */
void client_backdate(struct client *client, uint64_t time_ns);

/* The next two concern the messages that were delivered since their last result: those with PUBLISH_RETAINED, or all in
 * a protocol with <is_http>. See client_confirm_messages(). */

/* Returns the name of a limit that has kept one of them out of the store, or NULL. */
const char *client_take_refusal(struct client *client);

enum confirmation {
    CONFIRMATION_PENDING, /* the client sleeps, and must ask again */
    CONFIRMATION_DONE,    /* the other nodes have them, apart from nodes that are a second late */
    CONFIRMATION_ALONE    /* no other node has them, because all are late or lost */
};

/* Asks whether those that were stored would survive this node. Unless that is pending or <id> is NULL, it appends an id
 * that covers the kept ones to <id>, if there are any. */
enum confirmation client_await_stored(struct client *client, struct buffer *id);

#endif
