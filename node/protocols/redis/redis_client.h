/* redis_client: the state of a client of the Redis port, and how its commands answer.
 *
 * Ownership  The broker keeps it as the state of the client.
 * Threads    The client's shard. Any shard may read <is_resp3> while the account is locked. */
#ifndef NATTER_NODE_PROTOCOLS_REDIS_REDIS_CLIENT_H
#define NATTER_NODE_PROTOCOLS_REDIS_REDIS_CLIENT_H

#include "node/protocols/redis/resp.h"

#include "lib/base/log.h"
#include "lib/base/table.h"
#include "node/broker/api/protocol.h"

extern const unsigned redis_slot;

struct redis_options {
    struct port_settings port; /* first */
    int64_t separator;         /* see redis_separator() */
};

static inline struct redis_options *redis_options(const struct options *options)
{
    return options_of_module(options, redis_slot);
}

/* The character that separates the parts of a channel, as a text: "." or ":". */
static inline const char *redis_separator(const struct options *options)
{
    return redis_options(options)->separator == 0 ? "." : ":";
}

/* The state of the module in the node. */
struct redis_node {
    /* for the home shard: see subscriber_count.h */
    struct count_question *questions;
    struct table questions_by_id;
    uint64_t last_question;
    char problem[256];
};

struct redis_pubsub;
struct redis_subscribing;
struct redis_transaction;

/* A client has at most one unfinished command. A transaction refuses the other two kinds, and during those the client's
 * input is not read. */
enum redis_unfinished { REDIS_NOTHING, REDIS_TRANSACTION, REDIS_SUBSCRIBING, REDIS_PUBSUB };

struct redis_client {
    struct client *client; /* NULL before its first input */
    struct resp_parser parser;
    union { /* see <unfinished> */
        struct redis_transaction *transaction;
        struct redis_subscribing *subscribing;
        struct redis_pubsub *pubsub;
    };
    uint32_t shard_channel_count; /* among its subscriptions */
    uint8_t unfinished;           /* enum redis_unfinished */
    bool is_resp3;                /* change it by client_set_format_flag() */
    bool is_logging_in : 1;       /* the current command waits for its check */
    bool has_tried_certificate : 1;
    uint8_t failed_logins;
};

/* Runs a command, whose number of arguments is right. No batch is pending. The caller sends <out> afterwards. The
 * function may close the client or let it wait. If the client waits, it may return false: then it gets the same
 * command again when the client is resumed. */
typedef bool redis_handler(struct redis_client *r, struct resp_command *command,
                           struct buffer *out);

/* Sends <out> now, and empties it. Closes the client if <out> has failed. */
void redis_send(struct redis_client *r, struct buffer *out);

/* Tells the broker that an unfinished command now uses <bytes> of memory. *charge remembers the previous amount, and
 * begins as 0. Call it with 0 bytes when the command ends. */
void redis_set_charge(struct redis_client *r, uint64_t *charge, uint64_t bytes);

/* --- redis_session.c -------------------------------------------------------------------------- */

/* See struct protocol. */
size_t redis_input(struct client *c, struct bytes bytes);
size_t redis_need(const struct client *c, struct bytes rest);
void redis_resumed(struct client *c);
void redis_end(struct client *c, enum status why);

/* --- redis_login.c ---------------------------------------------------------------------------- */

redis_handler redis_auth, redis_hello;

/* Logs in a client that sends an ordinary command without AUTH: as the user for clients without credentials, or by its
 * certificate. Returns false if the client waits or closes. True does not mean success, so check is_admitted. */
bool redis_login_by_default(struct redis_client *r);

/* The send_error() of struct protocol. */
void redis_send_error(struct client *c, enum status st);

/* --- redis_connection.c ----------------------------------------------------------------------- */

#define REDIS_NAME_BYTES_MAX 1024

redis_handler redis_client_command, redis_cluster, redis_config, redis_echo, redis_info, redis_quit,
    redis_role, redis_select;

/* Like client_set_label(), but cuts the text at REDIS_NAME_BYTES_MAX. */
void redis_set_name(struct redis_client *r, enum client_label label, struct bytes text);

#define REDIS_VERSION "7.2.0" /* clients choose their commands by it */

/* Records for monitoring that the client has used a command that natter lacks. <out> already has the error. If
 * refuse_unsupported closes the client, <out> is emptied, since redis_send_error() has answered instead. */
void redis_note_command(struct redis_client *r, struct bytes name, struct buffer *out);

/* Checks a name for a client. Returns false after an error. */
bool redis_check_name(struct bytes name, struct buffer *out);

/* These append the errors of Redis 7. <name> is like "CLIENT" for the first, and like "client|id" for the second. */
void redis_put_unknown_subcommand(struct buffer *out, const char *name, struct bytes word);
void redis_put_wrong_count(struct buffer *out, const char *name); /* of arguments */

/* --- redis_subscribe.c ------------------------------------------------------------------------ */

/* The first byte of a sid. */
enum { REDIS_SID_CHANNEL = 'c', REDIS_SID_SHARD_CHANNEL = 's', REDIS_SID_PATTERN = 'p' };

extern const struct message_format redis_message_format;

/* Handles any of the six commands, and returns true. May close the client or let it wait. */
redis_handler redis_subscribe;

/* The last part of RESET: ends all subscriptions without confirmations, then switches to RESP2 and answers. */
void redis_subscribe_reset(struct redis_client *r);

/* Continues the unfinished command, if there is one. Call it when the client is resumed, before its next command. */
void redis_subscribe_resume(struct redis_client *r);

/* Frees the unfinished command, if there is one. */
void redis_subscribe_end(struct redis_client *r);

/* --- redis_pubsub.c --------------------------------------------------------------------------- */

#define REDIS_NUMSUB_CHANNELS_MAX 1000
#define REDIS_FOUND_MAX 10000
#define REDIS_FOUND_BYTES_MAX ((size_t)1 << 20)

/* The redis_handler for the command, which has at least one argument. Only errors go to <out>. */
bool redis_pubsub(struct redis_client *r, struct resp_command *command, struct buffer *out);

/* Continues the unfinished command, if there is one. Call it when the client is resumed, before its next command. */
void redis_pubsub_resume(struct redis_client *r);

/* Frees the unfinished command, if there is one. */
void redis_pubsub_end(struct redis_client *r);

#endif
