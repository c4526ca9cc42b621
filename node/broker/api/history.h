/* history: lets the client of a protocol catch up with history messages, hold presence values, and wait until its own
 * messages are stored.
 *
 * *History messages* are retained for a subject whose rule has `history`. A *reader* is a client that gets each of them
 * once, or NOTICE_GAP if it may have missed some. A protocol makes its client a reader with these calls, and gets
 * the notices through its notify():
 *
 *     client_resume_after(), client_subscribe()..., client_catch_up()
 *         -->  [NOTICE_RESET, last values], [NOTICE_GAP], history messages, [NOTICE_INCOMPLETE], NOTICE_LIVE
 *
 * Each history message comes with an event id (format.h), which says how far the client has read in all its
 * subscriptions. With that id, the client can resume at any node.
 *
 * A NATS client subscribes to CATCH_UP_SUBJECT, or to CATCH_UP_PREFIX and an id. It receives ids as reply subjects
 * of the second form. With READ_PREFIX, one subscription is a reader by itself, and has its own ids.
 * docs/reference/protocol.md describes both.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_API_HISTORY_H
#define NATTER_NODE_BROKER_API_HISTORY_H

#include "node/broker/api/module.h"

#define CATCH_UP_SUBJECT "$SYS.CATCH_UP"
#define CATCH_UP_PREFIX CATCH_UP_SUBJECT "."
#define READ_PREFIX "$SYS.READ."
#define RETRY_PREFIX "$SYS.RETRY."
#define HOLD_PREFIX "$SYS.HOLD."
#define EVENT_ID_MAX 600 /* letters, digits, '-' and '_' */

static inline bool catch_up_is_subject(struct bytes subject)
{
    return bytes_start_with(subject, bytes_of_str(CATCH_UP_PREFIX)) ||
           bytes_equal_str(subject, CATCH_UP_SUBJECT);
}

/* Makes the client a reader. <id> is the last event id that it has received, or empty. An invalid id causes
 * NOTICE_GAP. Closes the client if memory runs out. */
void client_resume_after(struct client *client, struct bytes id);

/* Optional, directly after client_resume_after(). Of the history messages so far, the client gets only the
 * <last> ones; UINT64_MAX means all.
 *
 * Unless <until> is NULL, the client wants a snapshot without live messages: each last value, and the history messages
 * up to the event id <until>. A text that is no id stands for the present. The protocol must close such a client at
 * NOTICE_LIVE. Closes the client if memory runs out. */
void client_limit_history(struct client *client, uint64_t last, const char *until);

/* In place of that: the client wants a *page*, which is a snapshot of the last <limit> history messages before the one
 * with the id <before>. Before NOTICE_LIVE, it gets NOTICE_MORE with the id for the next page, or one of the three
 * notices that end a history. */
void client_read_page(struct client *client, uint64_t limit, const char *before);

/* Whether <text> has an event id of the client's account. */
bool client_is_event_id(struct client *client, struct bytes text);

/* Asks how many stored values match <pattern>, which must be valid. The client gets one NOTICE_COUNT, perhaps before
 * this returns. No batch may be pending. Closes the client if memory runs out. */
void client_count_values(struct client *client, struct bytes pattern);

enum hold_request {
    HOLD_SET,   /* the subject is to have this body */
    HOLD_RENEW, /* the same, but a value that somebody else has published meanwhile stays */
    HOLD_END
};

/* Begins or ends the client's hold of a value that ends with its clients, and publishes nothing. False if the client
 * has to publish <body> instead: the value is missing, different or too old, or the permission is in doubt. */
bool client_hold_value(struct client *client, enum hold_request request, struct bytes subject,
                       struct bytes body);

/* Whether the client begins to hold a presence value by publishing it. See holds_values() in protocol.h. */
bool client_holds_published_values(const struct client *client);

/* Call it when the reader has made all its subscriptions. NOTICE_LIVE follows their confirmation and their stored
 * messages, even if no subject has a history. */
void client_catch_up(struct client *client);

/* Sends the next chunk of stored messages now, if the outbox has room, and returns whether more are left. With
 * <is_urgent>, it does so even while other clients queue for theirs. No batch may be pending. May close the client. */
bool client_send_stored(struct client *client, bool is_urgent);

/* Whether a rule of the client's account stores messages to <subject>, after the account's mappings. False for an
 * invalid subject. Takes the lock of the store. */
bool client_subject_is_stored(struct client *client, struct bytes subject);

/* Whether somebody else has changed the value of <subject> after this time, on the clock of timers. */
bool client_is_overtaken(struct client *client, struct bytes subject, uint64_t time_ns);

/* Says that the client's next messages describe this earlier time, as an MQTT will describes the end of a
 * connection. They replace no value for which client_is_overtaken() is true. Call it again with 0 before input() or
 * end() returns. Each call first delivers the messages that were published so far. */
void client_backdate(struct client *client, uint64_t time_ns);

/* The wait of a client that has ended, and has a last message to publish. It begins as zeros. */
struct order_wait {
    struct timer *timer;
    uint64_t cid;
    unsigned answers; /* that other shards have yet to send; 0: the wait is over */
};

/* Call it in end(). History messages and others take different ways between shards, so the last message could overtake
 * earlier ones. In that case, this sets wait->answers, and the client should linger with <timer> set. The timer becomes
 * due when the wait is over. Call the second function before you free <wait>. */
void client_await_order(struct client *client, struct order_wait *wait, struct timer *timer);
void client_cancel_order_wait(struct client *client, struct order_wait *wait);

enum confirmation {
    CONFIRMATION_PENDING, /* the client sleeps, and must ask again */
    CONFIRMATION_DONE,    /* the other nodes have them, apart from nodes that are a second late */
    CONFIRMATION_ALONE    /* no other node has them, because all are late or lost */
};

/* Asks whether other nodes have the stored messages, so that they would survive this node. It concerns the messages
 * that were delivered since its last result: those with PUBLISH_RETAINED, or all in a protocol with on_verdict(). See
 * client_confirm_messages(). If the result is final, <id> is not NULL and some of the messages are history messages, it
 * appends an event id that covers them to <id>. */
enum confirmation client_await_stored(struct client *client, struct buffer *id);

#endif
