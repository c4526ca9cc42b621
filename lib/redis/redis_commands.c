#include "lib/redis/redis_commands.h"

#include <ctype.h>

bool redis_check_name(struct bytes name, struct buffer *out)
{
    if (bytes_is_word(name) && bytes_are_ascii(name))
        return true;
    resp_put_error(out, "ERR Client names cannot contain spaces, newlines or special characters.");
    return false;
}

bool redis_read_hello(struct resp_command *command, bool is_resp3, struct redis_hello *hello,
                      struct buffer *out)
{
    int64_t version = is_resp3 ? 3 : 2;

    if (command->count > 0 && !resp_to_integer(resp_take(command), &version)) {
        resp_put_error(out, "ERR Protocol version is not an integer or out of range");
        return false;
    }
    if (version != 2 && version != 3) {
        resp_put_error(out, "NOPROTO unsupported protocol version");
        return false;
    }
    *hello = (struct redis_hello){.is_resp3 = version == 3};
    while (command->count > 0) {
        struct bytes option = resp_take(command);

        if (bytes_equal_nocase(option, "auth") && command->count >= 2) {
            hello->user = resp_take(command);
            hello->password = resp_take(command);
        } else if (bytes_equal_nocase(option, "setname") && command->count >= 1) {
            hello->name = resp_take(command);
        } else {
            resp_put_error(out, "ERR Syntax error in HELLO option '%.*s'", RESP_WORD(option));
            return false;
        }
    }
    return redis_check_name(hello->name, out);
}

static void put_pair(struct buffer *out, const char *key, const char *value)
{
    resp_put_str(out, key);
    resp_put_str(out, value);
}

void redis_put_hello(struct buffer *out, bool is_resp3, uint64_t id)
{
    resp_put_map(out, is_resp3, 7);
    put_pair(out, "server", "redis");
    put_pair(out, "version", REDIS_VERSION);
    resp_put_str(out, "proto");
    resp_put_integer(out, is_resp3 ? 3 : 2);
    resp_put_str(out, "id");
    resp_put_integer(out, id);
    put_pair(out, "mode", "standalone");
    put_pair(out, "role", "master");
    resp_put_str(out, "modules");
    resp_put_array(out, 0);
}

void redis_put_pong(struct buffer *out, struct resp_command *command, bool is_subscribed)
{
    if (is_subscribed) {
        resp_put_array(out, 2);
        resp_put_str(out, "pong");
    }
    if (is_subscribed || command->count > 0)
        resp_put_string(out, resp_take(command));
    else
        resp_put_status(out, "PONG");
}

void redis_put_confirmation(struct buffer *out, bool is_resp3, const char *name,
                            struct bytes channel, size_t count)
{
    resp_put_push(out, is_resp3, 3);
    resp_put_str(out, name);
    if (channel.data == NULL)
        resp_put_null(out, is_resp3);
    else
        resp_put_string(out, channel);
    resp_put_integer(out, count);
}

void redis_put_unknown_command(struct buffer *out, struct bytes word)
{
    resp_put_error(out, "ERR unknown command '%.*s', natter has only publish and subscribe",
                   RESP_WORD(word));
}

void redis_put_unknown_subcommand(struct buffer *out, const char *name, struct bytes word)
{
    char upper[16] = "";

    for (size_t i = 0; name[i] != '\0' && i < sizeof upper - 1; i++)
        upper[i] = (char)toupper((unsigned char)name[i]);
    resp_put_error(out, "ERR unknown subcommand '%.*s'. Try %s HELP.", RESP_WORD(word), upper);
}

void redis_put_wrong_count(struct buffer *out, const char *name)
{
    resp_put_error(out, "ERR wrong number of arguments for '%s' command", name);
}

void redis_put_only_subscribing(struct buffer *out, const char *name)
{
    resp_put_error(out,
                   "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
                   "RESET are allowed in this context",
                   name);
}
