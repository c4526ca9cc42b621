/* redis_commands: the parts of commands and the errors that need no state.
 *
 * The functions append to <out> what Redis 7 answers. A <name> is that of a command in lower case; for a subcommand
 * it is "client|setname".
 *
 * Threads    Any. */
#ifndef NATTER_LIB_REDIS_REDIS_COMMANDS_H
#define NATTER_LIB_REDIS_REDIS_COMMANDS_H

#include "lib/redis/resp.h"

#define REDIS_VERSION "7.2.0" /* clients choose their commands by it */

/* The arguments of HELLO. A text that is not given has data == NULL. */
struct redis_hello {
    bool is_resp3;
    struct bytes user;
    struct bytes password;
    struct bytes name;
};

/* Reads the arguments of HELLO, from a client that now has the protocol <is_resp3>. Returns false after an error. */
bool redis_read_hello(struct resp_command *command, bool is_resp3, struct redis_hello *hello,
                      struct buffer *out);

/* Answers HELLO. */
void redis_put_hello(struct buffer *out, bool is_resp3, uint64_t id);

/* Checks a name for a client. Returns false after an error. */
bool redis_check_name(struct bytes name, struct buffer *out);

/* Answers PING. <is_subscribed>: the client uses RESP2, and has subscriptions. */
void redis_put_pong(struct buffer *out, struct resp_command *command, bool is_subscribed);

/* Confirms one channel or pattern of the (un)subscribe command <name>. channel.data == NULL: there was none. */
void redis_put_confirmation(struct buffer *out, bool is_resp3, const char *name,
                            struct bytes channel, size_t count);

void redis_put_unknown_command(struct buffer *out, struct bytes word);
void redis_put_unknown_subcommand(struct buffer *out, const char *name, struct bytes word);
void redis_put_wrong_count(struct buffer *out, const char *name); /* of arguments */
void redis_put_only_subscribing(struct buffer *out, const char *name);

#endif
