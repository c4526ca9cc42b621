/* loss: the reasons why a node can lose a message.
 *
 * One table serves the log, the metrics, the monitoring endpoints, traces and docs/reference/message-loss.md.
 * lost_count() in node/broker/shard/lost.h counts a loss. Each row needs a test in tests/unit/broker/test_lost.c.
 *
 * Threads   any. */
#ifndef NATTER_LIB_NATS_LOSS_H
#define NATTER_LIB_NATS_LOSS_H

#include "lib/base/bytes.h"

/* X(reason, name in metrics and JSON, what happened, what to do) */
#define LOSS_TABLE(X)                                                                              \
    X(LOSS_PUBLISH_DENIED, "publish_denied",                                                       \
      "the sender may not publish to the subject, or with these headers",                          \
      "Allow the subject in the sender's publish permissions, or correct what its error names.")   \
    X(LOSS_RATE_LIMIT, "rate_limit",                                                               \
      "the sender's user or account has exceeded a rate limit, which all its connections share",   \
      "Publish less, or raise max_messages_per_second or max_bytes_per_second.")                   \
    X(LOSS_MAPPING, "mapping", "the weights of a subject mapping drop it",                         \
      "Make sure that the mapping's weights add up to 100.")                                       \
    X(LOSS_MAPPING_FAILED, "mapping_failed", "a subject mapping gives no valid subject for it",    \
      "Check the mapping's destination, and the subject that the sender uses.")                    \
    X(LOSS_TOO_LARGE, "too_large", "its payload or its names are too long",                        \
      "Send smaller messages and shorter names, or raise max_payload on all nodes.")               \
    X(LOSS_SLOW_CONSUMER, "slow_consumer", "the subscriber was disconnected as a slow consumer",   \
      "Make the subscriber faster, or share its work in a queue group.")                           \
    X(LOSS_REPLACED, "replaced",                                                                   \
      "a slow_subscribers rule replaced it with a newer message on the same subject",              \
      "Remove the rule if the subscriber needs every message.")                                    \
    X(LOSS_DROPPED_OLDEST, "dropped_oldest",                                                       \
      "the subscriber's buffer was full, and a slow_subscribers rule drops the oldest messages",   \
      "Make the subscriber faster, or raise max_pending of the rule.")                             \
    X(LOSS_CONNECTION_CLOSED, "connection_closed", "the subscriber's connection was closed",       \
      "Drain the subscriber before it exits, and check its network.")                              \
    X(LOSS_NO_QUEUE_MEMBER, "no_queue_member",                                                     \
      "the member of the queue group has left or may not receive it, and there is no other",       \
      "Keep a member of the queue group running that may receive the subject.")                    \
    X(LOSS_WORK_QUEUE_FULL, "work_queue_full", "its work queue is full",                           \
      "Start more workers, or raise max_pending of the work queue.")                               \
    X(LOSS_JOB_EXPIRED, "job_expired", "the job expired before a worker was free",                 \
      "Start more workers that may receive the subject, or raise max_wait.")                       \
    X(LOSS_REQUESTER_GONE, "requester_gone", "the requester left while the job was queued",        \
      "Start more workers, or publish without a reply subject if you do not need the reply.")      \
    X(LOSS_WORKER_GONE, "worker_gone", "its worker disconnected without replying",                 \
      "Have workers unsubscribe and finish their jobs before they exit.")                          \
    X(LOSS_UNCONFIRMED, "unconfirmed", "its work queue cannot tell whether it has had the job",    \
      "Let publishers back off while the work queue is full, and start more workers.")             \
    X(LOSS_TOO_MANY_QUEUE_GROUPS, "too_many_queue_groups",                                         \
      "it is for too many queue groups on another node",                                           \
      "Use fewer queue groups for the subject, or shorter names.")                                 \
    X(LOSS_TOO_MANY_WILDCARDS, "too_many_wildcards",                                               \
      "matching its subject with the wildcards takes too long",                                    \
      "Use fewer tokens in the subject, or fewer different wildcard subscriptions.")               \
    X(LOSS_IMPORT_FAILED, "import_failed", "a service import cannot forward it",                   \
      "Check the service imports for a cycle and for invalid subjects and user names.")            \
    X(LOSS_LATE_RESPONSE, "late_response",                                                         \
      "its request from another account was answered or has expired",                              \
      "Respond once and sooner, or set response_type and response_threshold of the export.")       \
    X(LOSS_ROUTE_FULL, "route_full", "the route's send buffer is full",                            \
      "Check the other node ('natter server report routes' names it) and the network, or limit "   \
      "the publishers' rates.")                                                                    \
    X(LOSS_LEAFNODE_FULL, "leafnode_full", "the leaf connection's send buffer is full",            \
      "Check the leaf node or hub and the network to it, or limit the publishers' rates.")         \
    X(LOSS_ROUTE_CLOSED, "route_closed",                                                           \
      "the connection to another node, a leaf node or a hub has ended",                            \
      "Find the cause in the log events cluster.left and leafnode.disconnected.")                  \
    X(LOSS_ROUTE_DENIED, "route_denied",                                                           \
      "the node may not import the subject from another node or a hub",                            \
      "Allow the subject in cluster.permissions.import, or remove it from deny_imports.")          \
    X(LOSS_JETSTREAM_DOMAIN, "jetstream_domain",                                                   \
      "it is for JetStream and names no domain, so it may not cross a leaf connection",            \
      "Set the JetStream domain in the client, or set default_js_domain.")                         \
    X(LOSS_SYSTEM_BUSY, "system_busy", "too many system account requests are pending",             \
      "Send fewer monitoring requests at once.")                                                   \
    X(LOSS_ABANDONED, "abandoned",                                                                 \
      "the node has stalled, and the publisher has disconnected or may have timed out",            \
      "Have senders wait for the response and retry, and find out why the node stalled.")          \
    X(LOSS_BAD_VERSION, "bad_version",                                                             \
      "its subject is versioned, and it has no valid Nats-Version header",                         \
      "Send the header Nats-Version with a whole number from 0 to 2^63 - 1.")                      \
    X(LOSS_STORE_FULL, "store_full", "it exceeds a limit of the store, so it is not stored",       \
      "Raise the limit that last_value.refused in the log names, or send smaller messages.")       \
    X(LOSS_OUT_OF_MEMORY, "out_of_memory", "the node has run out of memory",                       \
      "Give the node more memory.")                                                                \
    X(LOSS_SHUTDOWN, "shutdown", "the node shut down before it was delivered",                     \
      "Set drain_timeout, so that clients move to other nodes first.")

enum loss : uint16_t {
    LOSS_NONE,
#define LOSS_ENUM(reason, name, text, advice) reason,
    LOSS_TABLE(LOSS_ENUM)
#undef LOSS_ENUM
        LOSS_COUNT
};

/* The columns of the table. All are "" for LOSS_NONE. */
const char *loss_name(enum loss reason);
const char *loss_text(enum loss reason);
const char *loss_advice(enum loss reason);

/* Whether the configuration asks for such losses, or clients cause them all the time. They fire no alert. The alert
 * NatterMessagesLost has the same list. */
bool loss_is_routine(enum loss reason);

/* Returns the reason with this name, or LOSS_NONE. */
enum loss loss_find(struct bytes name);

#endif
