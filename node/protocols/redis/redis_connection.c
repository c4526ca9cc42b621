/* redis_connection: the commands that Redis libraries send about their connection and their server.
 *
 * The answers describe one standalone Redis without keys.
 *
 * Threads    The client's shard. */
#include "node/protocols/redis/redis_client.h"

void redis_set_name(struct redis_client *r, enum client_label label, struct bytes text)
{
    text.len = text.len < REDIS_NAME_BYTES_MAX ? text.len : REDIS_NAME_BYTES_MAX;
    client_set_label(r->client, label, text);
}

void redis_note_command(struct redis_client *r, struct bytes name, struct buffer *out)
{
    if (!client_note_unsupported(r->client, name, HARMFUL,
                                 "The Redis port supports only pub/sub. The application may hide "
                                 "the error for this command"))
        out->len = 0;
}

static void set_info(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    struct bytes key = resp_take(command);
    struct bytes value = resp_take(command);
    bool is_name = bytes_equal_nocase(key, "lib-name");

    if (!is_name && !bytes_equal_nocase(key, "lib-ver")) {
        resp_put_error(out, "ERR Unrecognized option '%.*s'", RESP_WORD(key));
    } else if (!bytes_is_word(value) || !bytes_are_ascii(value)) {
        resp_put_error(out, "ERR %.*s cannot contain spaces, newlines or special characters.",
                       RESP_WORD(key));
    } else {
        redis_set_name(r, is_name ? CLIENT_LANGUAGE : CLIENT_VERSION, value);
        resp_put_status(out, "OK");
    }
}

bool redis_client_command(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    enum subcommand { ID, GETNAME, SETNAME, SETINFO, UNKNOWN };
    static const char *const names[] = {"client|id", "client|getname", "client|setname",
                                        "client|setinfo"};
    static const uint32_t counts[] = {[SETNAME] = 1, [SETINFO] = 2};
    struct bytes word = resp_take(command);
    const char *name = session_view(r->client).name;
    enum subcommand sub = ID;

    while (sub < UNKNOWN && !bytes_equal_nocase(word, strchr(names[sub], '|') + 1))
        sub++;
    if (sub == UNKNOWN) {
        redis_put_unknown_subcommand(out, "CLIENT", word);
        if (bytes_equal_nocase(word, "tracking"))
            redis_note_command(r, bytes_of_str("client_tracking"), out);
    } else if (command->count != counts[sub]) {
        redis_put_wrong_count(out, names[sub]);
    } else if (sub == ID) {
        resp_put_integer(out, client_view(r->client).cid);
    } else if (sub == GETNAME && name[0] == '\0') {
        resp_put_null(out, r->is_resp3);
    } else if (sub == GETNAME) {
        resp_put_str(out, name);
    } else if (sub == SETINFO) {
        set_info(r, command, out);
    } else if (redis_check_name(word = resp_take(command), out)) {
        redis_set_name(r, CLIENT_NAME, word);
        resp_put_status(out, "OK");
    }
    return true;
}

bool redis_cluster(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    (void)r, (void)command;
    resp_put_error(out, "ERR This instance has cluster support disabled");
    return true;
}

bool redis_config(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    struct bytes word = resp_take(command);

    if (!bytes_equal_nocase(word, "get"))
        redis_put_unknown_subcommand(out, "CONFIG", word);
    else if (command->count == 0)
        redis_put_wrong_count(out, "config|get");
    else
        resp_put_map(out, r->is_resp3, 0);
    if (bytes_equal_nocase(word, "set"))
        redis_note_command(r, bytes_of_str("config_set"), out);
    return true;
}

bool redis_echo(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    (void)r;
    resp_put_string(out, resp_take(command));
    return true;
}

bool redis_info(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    (void)r, (void)command;
    resp_put_str(out, "# Server\r\nredis_version:" REDIS_VERSION "\r\nredis_mode:standalone\r\n"
                      "server_name:natter\r\n\r\n# Persistence\r\nloading:0\r\n\r\n"
                      "# Replication\r\nrole:master\r\nconnected_slaves:0\r\n\r\n"
                      "# Cluster\r\ncluster_enabled:0\r\n");
    return true;
}

bool redis_quit(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    (void)command;
    resp_put_status(out, "OK");
    redis_send(r, out);
    client_close(r->client,
                 STATUS_PEER_ERROR); /* shown as "Client Closed"; the output is still written */
    return true;
}

bool redis_role(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    (void)r, (void)command;
    buffer_put_str(out, "*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n");
    return true;
}

/* Channels ignore the database in Redis, too. */
bool redis_select(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    int64_t number;

    (void)r;
    if (resp_to_integer(resp_take(command), &number))
        resp_put_status(out, "OK");
    else
        resp_put_error(out, "ERR value is not an integer or out of range");
    return true;
}

bool redis_check_name(struct bytes name, struct buffer *out)
{
    if (bytes_is_word(name) && bytes_are_ascii(name))
        return true;
    resp_put_error(out, "ERR Client names cannot contain spaces, newlines or special characters.");
    return false;
}

void redis_put_unknown_subcommand(struct buffer *out, const char *name, struct bytes word)
{
    resp_put_error(out, "ERR unknown subcommand '%.*s'. Try %s HELP.", RESP_WORD(word), name);
}

void redis_put_wrong_count(struct buffer *out, const char *name)
{
    resp_put_error(out, "ERR wrong number of arguments for '%s' command", name);
}
