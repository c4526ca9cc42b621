#include "node/broker/redis/redis_connection.h"

#include "lib/redis/redis_commands.h"

#include <stdlib.h>

/* Traces on other shards read the name while they have locked an account. */
void redis_set_name(struct redis_client *r, char **field, struct bytes text)
{
    char *before = *field;
    char *copy = text.len == 0 ? NULL
                               : bytes_dup(bytes_of(text.data, text.len < REDIS_NAME_BYTES_MAX
                                                                   ? text.len
                                                                   : REDIS_NAME_BYTES_MAX));
    bool is_shared = client_subscription_count(&r->client) > 0;

    if (is_shared)
        client_lock(&r->client);
    *field = copy;
    if (is_shared)
        client_unlock(&r->client);
    free(before);
}

static void set_info(struct redis_client *r, struct resp_command *command, struct buffer *out)
{
    struct connect_options *connect = &r->client.connect;
    struct bytes key = resp_take(command);
    struct bytes value = resp_take(command);
    bool is_name = bytes_equal_nocase(key, "lib-name");

    if (!is_name && !bytes_equal_nocase(key, "lib-ver")) {
        resp_put_error(out, "ERR Unrecognized option '%.*s'", RESP_WORD(key));
    } else if (!bytes_is_word(value) || !bytes_are_ascii(value)) {
        resp_put_error(out, "ERR %.*s cannot contain spaces, newlines or special characters.",
                       RESP_WORD(key));
    } else {
        redis_set_name(r, is_name ? &connect->lang : &connect->version, value);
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
    char **name = &r->client.connect.name;
    enum subcommand sub = ID;

    while (sub < UNKNOWN && !bytes_equal_nocase(word, strchr(names[sub], '|') + 1))
        sub++;
    if (sub == UNKNOWN) {
        redis_put_unknown_subcommand(out, "client", word);
    } else if (command->count != counts[sub]) {
        redis_put_wrong_count(out, names[sub]);
    } else if (sub == ID) {
        resp_put_integer(out, r->client.peer.cid);
    } else if (sub == GETNAME && *name == NULL) {
        resp_put_null(out, r->is_resp3);
    } else if (sub == GETNAME) {
        resp_put_str(out, *name);
    } else if (sub == SETINFO) {
        set_info(r, command, out);
    } else if (redis_check_name(word = resp_take(command), out)) {
        redis_set_name(r, name, word);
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
        redis_put_unknown_subcommand(out, "config", word);
    else if (command->count == 0)
        redis_put_wrong_count(out, "config|get");
    else
        resp_put_map(out, r->is_resp3, 0);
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
    peer_close(&r->client.peer,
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
