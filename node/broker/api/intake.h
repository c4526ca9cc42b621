/* intake: a feature takes the messages of a queue group, and chooses their members itself.
 *
 *     a client       --> admit(), its shard --+
 *     another server --> on_intake() ---------+--> home shard --> note_send() --> the member's shard --> note_deliver()
 *
 * Plans treat an intake as the member that gets a message if no other can. struct intake_callbacks has its calls.
 *
 * Work queues use this. Their intake subscribes in place of the workers, so a job can wait until a worker has room. A
 * *note* then carries the job to that worker's shard.
 *
 * Threads    The home shard, unless a function says otherwise. "Locked" refers to account_view().lock. */
#ifndef NATTER_NODE_BROKER_API_INTAKE_H
#define NATTER_NODE_BROKER_API_INTAKE_H

#include "lib/nats/parser.h"
#include "node/broker/api/feature.h"
#include "node/broker/api/verdict.h"

#define INTAKES_MAX 64 /* that match one subject */

/* The longest time that a feature may keep a message. Imported services wait that much longer for a response. */
#define INTAKE_WAIT_MINUTES_MAX 10

/* The feature owns the struct and its texts. Open intakes of one group must not overlap. */
struct intake {
    struct shard *home;
    struct account *account;
    struct bytes pattern;
    struct bytes group;
    unsigned slot;
    struct subscription *sub; /* the broker's; NULL while the intake is closed */
};

/* A client's message for an intake. */
struct intake_offer {
    struct account *account;
    struct bytes group;
    struct event message;
    struct client *client;
    uint64_t
        identity; /* by which a retry is recognized: see struct arrival in store.h; 0: it cannot be */
    /* The store has had the message. So the intake takes it only if it has refused the earlier attempt. */
    bool is_retry;
    bool is_original_orphaned; /* see struct arrival */
    bool is_dry_run;  /* the intake only decides, and adds to the current trace what it would do */
    bool has_no_echo; /* the client must not receive it */
    bool wants_receipt; /* the client is confirmed only when the job is at its final node */
};

/* Whether the feature will call intake_confirm() for a message, once. */
enum intake_receipt {
    RECEIPT_NONE,
    RECEIPT_FOLLOWS,
    RECEIPT_AWAITED /* the message may have filled the intake, so the client must not go on before that call */
};

struct intake_answer {
    enum loss refusal; /* the feature counts it; or LOSS_NONE */
    enum intake_receipt receipt;
    bool is_taken;        /* or would be, in a dry run */
    bool slows_publisher; /* apply backpressure */
};

/* See <intake> in struct module. All are required, and apply only to accounts in which the feature has a state. */
struct intake_callbacks {
    /* A client's subscription with a queue group was added, or is about to be removed. True hides it from other
     * servers. Any shard; the account is locked for writing. */
    bool (*on_member)(void *state, struct subscription *sub, bool is_added);
    /* Whether plans leave a member of the intake's group out. <link_cid> is 0, unless the member stands for the clients
     * of another node. Any shard; the account is locked. */
    bool (*stands_in_for)(const struct intake *intake, uint64_t link_cid);
    /* Decides about a client's message, and takes it unless it is refused. The decision is final, at any node. It runs
     * on the client's shard, and must not publish. */
    struct intake_answer (*admit)(struct shard *shard, const struct intake_offer *offer);
    /* Takes any other message, which the feature may still drop for lack of room. True applies backpressure. The home
     * shard; do not publish. If <trace> is not NULL, add to it what happens to the message: now, or before
     * tracing_release(). With trace->is_only, do nothing else. <is_rerouted>: it may have been meant for a member that
     * did not take it. */
    bool (*on_intake)(struct intake *intake, const struct event *message,
                      struct message_trace *trace, bool is_rerouted);
    /* Sees a client's message before any check: each one after note_deliver() to that client, and otherwise at least
     * those whose subject begins with '_' or '$'. True: it goes to nobody else. The client's shard; do not publish. */
    bool (*on_publish)(struct client *client, const struct event *message);
    /* A client has answered a PING, after note_deliver() to it. Its shard. */
    void (*on_pong)(struct client *client);
};

/* Other servers know only of an announced intake. */
enum intake_state { INTAKE_CLOSED, INTAKE_HIDDEN, INTAKE_ANNOUNCED };

/* Also call it when the answer of stands_in_for() changes. The account is locked for writing. False when out of memory;
 * closing cannot fail. */
bool intake_set(struct intake *intake, enum intake_state state);

/* Delivers a message that an intake has taken earlier to one member of <group>, on any server, but not to an intake of
 * this node. False if there is none, or if a nats-server might also give it to its plain subscribers. That is not
 * counted as a loss. */
bool delivery_publish_to_group(struct shard *home, struct account *account, struct bytes group,
                               const struct event *message);

/* Returns the route to a natter node that has announced a member of <group> for <subject>, and neither drains nor
 * stops. NULL if there is none. Hold no lock. */
struct link *account_find_member_node(struct shard *home, struct account *account,
                                      struct bytes subject, struct bytes group);

/* Gives the publisher <cid> the receipt that admit() has promised. <loss> is LOSS_NONE, unless the publisher has wanted
 * the receipt and its message has not arrived. Call it on the publisher's shard, which the publisher does not leave
 * while a receipt is open. */
void intake_confirm(struct shard *shard, uint64_t cid, enum loss loss);

/* Whether any client or server is known to subscribe to <subject>. True if the search takes too long. Hold no lock. */
bool account_has_interest(struct shard *shard, struct account *account, struct bytes subject);

/* Whether messages with this subject also go to a service that the account imports. */
bool account_imports_service(const struct account *account, struct bytes subject);

/* --- the members of queue groups -------------------------------------------------------------- */

/* Calls on_member() again for all of them. The account is locked for writing. */
void account_review_members(struct account *account);

/* Whether the client's permissions allow it to receive messages with this subject. It may have subscribed to a pattern
 * of which only a part is denied. Any shard, while the account is locked. */
bool client_may_receive(const struct subscription *sub, struct bytes subject);

/* Returns a hash of the name and origin of its user, or 0 if it has none. Its shard, or while the account is locked. */
uint32_t client_user_hash(const struct client *client);

/* Sends a PING: see on_pong(). False if its protocol has none. Its shard. */
bool client_send_ping(struct client *client);

/* --- notes ------------------------------------------------------------------------------------ */

/* A note goes to another shard in order with the messages of its account, and needs no allocation. Use a task (task.h)
 * unless that matters. Each text but the payload must fit into a control line. */
struct note {
    struct account *account;
    unsigned slot;
    unsigned from; /* the index of the sending shard; the broker sets it */
    unsigned kind; /* this and the next two are the feature's */
    uint32_t detail;
    uint64_t id;
    uint64_t cid; /* this and the next two name a subscription */
    struct bytes sid;
    struct bytes group;
    struct event message;
    bool pauses_sender;          /* the client <cid> is not read while the other shard is behind */
    struct message_trace *trace; /* NULL: that of the shard's current message, if it has one */
};

/* Calls on_note() on shard <to> with a copy; at once if that is the caller's shard. Any shard. When out of memory, it
 * counts the note as a lost message. */
void note_send(struct shard *shard, unsigned to, struct note *note);

/* Within on_note(): gives the message to the subscription that the note names, by the rules for any subscriber.
 *   STATUS_DENIED       there is no such subscription on this shard, or it may not receive the subject
 *   STATUS_PEER_CLOSED  it takes no more messages */
enum status note_deliver(struct shard *shard, const struct note *note);

#endif
