/* natter server kick, reload, and account kick: requests in the system account that change something. */
#include "cli/base/report.h"
#include "cli/client/answers.h"
#include "cli/client/outgoing.h"
#include "cli/print/rows.h"
#include "cli/query/server_source.h"
#include "lib/json/read.h"
#include "lib/nats/nkey.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

struct control_options {
    struct server_options server;
    const char *client; /* its number, or its user */
    const char *account;
    const char *name; /* of the server; NULL: the only one */
    bool is_forced;   /* without effect */
};
static_assert(offsetof(struct control_options, server.common) == 0, "common comes first");

struct control {
    const char *request; /* the last token of the subject */
    const char *payload;
    const char *doing; /* for errors: "cannot ..." */
    const char *done;
};

/* Counts the servers that are called <name> or, failing that, whose id begins with it. *found is one of
 * them. */
static size_t find_servers(const json_t *answers, const char *name, const json_t **found)
{
    size_t count = 0;

    for (int by_id = 0; by_id <= 1 && count == 0; by_id++) {
        for (size_t i = 0; i < json_array_size(answers); i++) {
            const json_t *server = json_object_get(json_array_get(answers, i), "server");

            if (by_id ? strncmp(json_read_text(server, "id"), name, strlen(name)) == 0
                      : strcmp(json_read_text(server, "name"), name) == 0) {
                *found = server;
                count++;
            }
        }
    }
    return count;
}

static enum command_status send_request(struct server_source *source, const json_t *server,
                                        const struct control *control)
{
    const char *name = json_read_text(server, "name");
    const char *id = json_read_text(server, "id");
    char subject[NKEY_TEXT_LEN + 32];
    const struct answers_request request = {
        .subject = subject, .payload = control->payload, .timeout_ms = source->options->timeout_ms};
    enum command_status status;
    const json_t *error;
    json_auto_t *answers = NULL;

    snprintf(subject, sizeof subject, "$SYS.REQ.SERVER.%.*s.%s", NKEY_TEXT_LEN, id,
             control->request);
    if (!outgoing_check_subject("subject", subject, OUTGOING_TO_PUBLISH))
        return COMMAND_FAILED;
    status = answers_collect(&source->connection, &request, &answers);
    error = rows_find(json_array_get(answers, 0), "error");
    if (error != NULL) {
        report_error("%s cannot %s: %s", name, control->doing,
                     json_read_text(error, "description"));
        status = strstr(json_read_text(error, "description"), "no such") != NULL ? COMMAND_NOT_FOUND
                                                                                 : COMMAND_FAILED;
    } else if (status == COMMAND_NO_RESPONDERS) {
        report_error("%s cannot %s: it has version %s, and this request needs 2.10", name,
                     control->doing, json_read_text(server, "ver"));
    } else if (status == COMMAND_TIMED_OUT) {
        report_error("%s does not answer in time; it may still %s", name, control->doing);
    } else if (status == COMMAND_DONE) {
        report_notice("%s has %s", name, control->done);
    }
    return status;
}

static enum command_status choose_and_send(struct server_source *source, const char *name,
                                           const struct control *control)
{
    const json_t *server = NULL;
    json_auto_t *answers = NULL;
    enum command_status status =
        server_source_ask(source, &(struct server_question){.endpoint = "STATSZ"}, &answers);
    size_t count;

    if (status != COMMAND_DONE)
        return status;
    count = find_servers(answers, name != NULL ? name : "", &server);
    if (name == NULL && (count > 1 || source->server_count > 1))
        report_error("SERVER is missing, and there are several; see 'natter server list'");
    else if (count > 1)
        report_error("'%s' matches %zu servers; use an id from 'natter server list'", name, count);
    else if (count == 0)
        report_error("no server is called '%s'; see 'natter server list'", name);
    else
        return send_request(source, server, control);
    return count == 0 ? COMMAND_NOT_FOUND : COMMAND_USAGE;
}

static enum command_status run_control(const struct control_options *o,
                                       const struct control *control)
{
    struct server_source source;
    enum command_status status;

    if (o->name != NULL && *o->name == '\0')
        return report_failure(COMMAND_USAGE, "SERVER is empty");
    status = server_source_open(&source, &o->server);
    if (status != COMMAND_DONE)
        return status;
    status = choose_and_send(&source, o->name, control);
    server_source_close(&source);
    return status;
}

static enum command_status run_kick(const void *options)
{
    const struct control_options *o = options;
    char payload[48];
    char doing[48];
    char done[48];
    uint64_t cid;

    if (!bytes_to_u64(bytes_of_str(o->client), INT64_MAX, &cid)) {
        report_error("CID is a number from 'natter server report connections', not '%.40s'",
                     o->client);
        return COMMAND_USAGE;
    }
    snprintf(payload, sizeof payload, "{\"cid\":%" PRIu64 "}", cid);
    snprintf(doing, sizeof doing, "close client %" PRIu64, cid);
    snprintf(done, sizeof done, "closed client %" PRIu64, cid);
    return run_control(o, &(struct control){"KICK", payload, doing, done});
}

/* Sums up the answers of all nodes. */
static enum command_status send_user_kick(struct server_source *source,
                                          const struct answers_request *request)
{
    json_auto_t *answers = NULL;
    enum command_status status = answers_collect(&source->connection, request, &answers);
    uint64_t closed = 0;
    size_t count = 0;

    for (size_t i = 0; i < json_array_size(answers); i++) {
        const json_t *data = json_object_get(json_array_get(answers, i), "data");

        closed += json_read_number(data, "closed");
        count += data != NULL;
    }
    if (status != COMMAND_DONE && status != COMMAND_NO_RESPONDERS && status != COMMAND_TIMED_OUT)
        return status;
    report_notice("closed %" PRIu64 " connection%s", closed, closed == 1 ? "" : "s");
    if (count > 0 && count >= source->server_count)
        return COMMAND_DONE;
    report_error("only %zu of %zu servers have answered; nats-server cannot do this", count,
                 source->server_count);
    return COMMAND_FAILED;
}

static enum command_status run_user_kick(const void *options)
{
    const struct control_options *o = options;
    json_auto_t *body = json_pack("{ss}", "user", o->client);
    char *payload = json_dumps(body, JSON_COMPACT);
    char subject[300];
    enum command_status status = COMMAND_USAGE;
    struct server_source source;

    snprintf(subject, sizeof subject, "$SYS.REQ.ACCOUNT.%.255s.KICK", o->account);
    if (payload == NULL || o->client[0] == '\0')
        report_error("USER is empty, or not UTF-8");
    else if (outgoing_check_subject("ACCOUNT", subject, OUTGOING_TO_PUBLISH))
        status = server_source_open(&source, &o->server);
    if (status == COMMAND_DONE) {
        status = send_user_kick(
            &source, &(struct answers_request){subject, payload, o->server.timeout_ms, true});
        server_source_close(&source);
    }
    free(payload);
    return status;
}

static enum command_status run_reload(const void *options)
{
    return run_control(options, &(struct control){"RELOAD", "", "reload its configuration",
                                                  "reloaded its configuration"});
}

#define FIELD(field) offsetof(struct control_options, field)
#define SERVER_HELP "a name, id or id prefix; required if there are\nseveral servers"

static const struct control_options defaults = {
    .server = {.timeout_ms = CONNECTION_TIMEOUT_MS, .needs_system_user = true}};

static const struct args_option own_options[] = {
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(server.timeout_ms),
     "timeout for each reply"},
    {'f', "force", NULL, ARGS_FLAG, 0, FIELD(is_forced),
     "no effect: unlike `nats`, natter never prompts"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_server_kick = {
    .name = "server kick",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "close the connection of a client",
    .details = "Needs a user of the system account. 'natter server report connections' shows CID\n"
               "and SERVER; each server numbers its own clients. Most clients reconnect at once:\n"
               "to keep one out, remove its user and reload.\n"
               "\n"
               "Exits with status 6 if there is no such client or server. As in `nats`, this is\n"
               "also 'natter server request kick'.\n",
    .examples = "  natter server kick 17 east-1 --user admin\n",
    .groups = {&own_group, &command_common_group},
    .operands = {{"CID", true, FIELD(client), "the connection id of a client or leaf node"},
                 {"SERVER", false, FIELD(name), SERVER_HELP}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct control_options),
    .run = run_kick,
};

const struct command command_server_reload = {
    .name = "server reload",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "reload a server's configuration file",
    .details = "Needs a user of the system account. If the file is invalid, the server keeps its\n"
               "configuration, and the exit status is 1. As in `nats`, this is also\n"
               "'natter server config reload'.\n",
    .examples = "  natter server reload east-1 --user admin\n",
    .groups = {&own_group, &command_common_group},
    .operands = {{"SERVER", false, FIELD(name), SERVER_HELP}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct control_options),
    .run = run_reload,
};

const struct command command_account_kick = {
    .name = "account kick",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "close all connections of one user, at all nodes",
    .details = "Needs a user of the system account. This is not a ban: an end user can reconnect\n"
               "with the same token until it expires.\n",
    .examples = "  natter account kick WEB ann@example.com --user admin\n",
    .groups = {&own_group, &command_common_group},
    .operands = {{"ACCOUNT", true, FIELD(account),
                  "'$G' is the global one; in operator mode its key"},
                 {"USER", true, FIELD(client), "a user name, or the sub claim of a token"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct control_options),
    .run = run_user_kick,
};
