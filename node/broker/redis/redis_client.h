/* redis_client: the state of a client of the Redis port, and how its commands answer.
 *
 * Ownership  It is one allocation with its struct client.
 * Threads    The client's shard. Any shard may read <is_resp3> while the account is locked. */
#ifndef NATTER_NODE_BROKER_REDIS_REDIS_CLIENT_H
#define NATTER_NODE_BROKER_REDIS_REDIS_CLIENT_H

#include "lib/redis/resp.h"
#include "node/broker/client/client.h"

struct redis_pubsub;
struct redis_subscribing;
struct redis_transaction;

/* At most one of them at a time: MULTI refuses the other two, and they suspend the client. */
enum redis_unfinished { REDIS_NOTHING, REDIS_TRANSACTION, REDIS_SUBSCRIBING, REDIS_PUBSUB };

struct redis_client {
    struct client client; /* first */
    struct resp_parser parser;
    union { /* see <unfinished> */
        struct redis_transaction *transaction;
        struct redis_subscribing *subscribing;
        struct redis_pubsub *pubsub;
    };
    uint32_t shard_channel_count; /* among its subscriptions */
    uint8_t unfinished;           /* enum redis_unfinished */
    bool is_resp3;                /* change it by redis_set_protocol() */
    uint8_t login_state;          /* see redis_login.c */
    uint8_t failed_logins;
};

/* <p> must be a Redis client. */
static inline struct redis_client *redis_client_of(struct peer *p)
{
    return (struct redis_client *)p;
}

/* Runs a command, whose number of arguments is right. No batch is pending. The caller sends <out> afterwards. The
 * function may suspend or close the client. If it has suspended the client, it may return false: then it gets the same
 * command again when the client is resumed. */
typedef bool redis_handler(struct redis_client *r, struct resp_command *command,
                           struct buffer *out);

/* Sends <out> now, and empties it. Closes the client if <out> has failed. */
void redis_send(struct redis_client *r, struct buffer *out);

/* The memory of an unfinished command. It counts like that of the client's subscriptions. Begins as zeros. */
struct redis_charge {
    struct account *payer; /* held, since the client may change its account */
    uint64_t bytes;
};

/* Replaces the amount. Set it to 0 in the end. */
void redis_set_charge(struct redis_client *r, struct redis_charge *charge, uint64_t bytes);

/* Switches between RESP2 and RESP3, also for the messages of its subscriptions. */
void redis_set_protocol(struct redis_client *r, bool is_resp3);

#endif
