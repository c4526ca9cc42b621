#include "node/runtime/system_callbacks.h"

#include "lib/base/array.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/json/read.h"
#include "lib/nats/server_request.h"
#include "lib/settings/settings.h"
#include "node/broker/client/client.h"
#include "node/broker/leafnode/leaf.h"
#include "node/monitor/pages.h"
#include "node/monitor/system_pages.h"
#include "node/runtime/lame_duck.h"
#include "node/runtime/node.h"
#include "node/runtime/reload.h"

#include <stdio.h>
#include <stdlib.h>

/* --- one connection ---------------------------------------------------------------------------- */

/* Does something to a client, leaf node or hub, if it belongs to this worker. */
struct client_command {
    struct command command; /* first */
    uint64_t cid;
    void (*act)(struct client_command *command, struct peer *p);
    enum status status; /* for close_client() */
    bool is_found;
    bool is_refused;
};

static void close_client(struct client_command *command, struct peer *p)
{
    peer_close(p, command->status);
}

static void ask_client_to_move(struct client_command *command, struct peer *p)
{
    command->is_refused = client_of(p) == NULL || !client_ask_to_move(client_of(p));
}

static void find_client(struct worker *worker, struct command *posted)
{
    struct client_command *command = (struct client_command *)posted;
    struct peer *p = shard_find(&worker->shard, command->cid);

    if (p != NULL && (client_of(p) != NULL || leaf_of(p) != NULL) && !peer_is_closing(p)) {
        command->is_found = true;
        command->act(command, p);
    }
}

/* Asks one worker after another. */
static void command_client(struct node *node, struct client_command *command)
{
    command->command.run = find_client;
    for (unsigned i = 0; i < node->worker_count && !command->is_found; i++)
        worker_call(&node->workers[i], &command->command);
}

/* Closes the clients and leaf nodes of one user. */
struct user_command {
    struct command command; /* first */
    struct bytes account;
    const char *user;
    unsigned closed;
};

static void close_user(struct worker *worker, struct command *posted)
{
    struct user_command *command = (struct user_command *)posted;

    for (struct peer *p = worker->shard.peers; p != NULL; p = p->next) {
        const struct login *login = login_of(p);
        const struct account *account = login == NULL ? NULL : p->kind->account_of(p);

        if (account != NULL && !peer_is_closing(p) &&
            strcmp(login_user_name(login), command->user) == 0 &&
            bytes_equal_str(command->account, account->name)) {
            peer_close(p, STATUS_KICKED);
            command->closed++;
        }
    }
}

/* --- requests that change something ------------------------------------------------------------ */

__attribute__((format(printf, 3, 4))) static void refuse(struct system_answer *answer, int error,
                                                         const char *format, ...)
{
    va_list arguments;

    answer->error = error;
    va_start(arguments, format);
    vsnprintf(answer->text, sizeof answer->text, format, arguments);
    va_end(arguments);
}

/* False if the request names no user. The account in its subject wins: an import may let a tenant use that subject. */
static bool kick_user(struct node *node, const struct system_question *question,
                      struct system_answer *answer)
{
    json_t *options = json_read(question->options);
    struct user_command command = {.command.run = close_user,
                                   .account = question->account,
                                   .user = json_read_text(options, "user")};
    bool is_named;

    if (command.account.len == 0)
        command.account = bytes_of_str(json_read_text(options, "account"));
    is_named = command.user[0] != '\0' && command.account.len > 0;
    for (unsigned i = 0; is_named && i < node->worker_count; i++)
        worker_call(&node->workers[i], &command.command);
    if (is_named) {
        log_event(LOG_INFO, "user.kicked", "account=\"%.*s\" user=\"%.100s\" connections=%u",
                  BYTES_ARG(command.account), command.user, command.closed);
        buffer_printf(&answer->data, "{\"closed\":%u}", command.closed);
    }
    json_decref(options);
    return is_named;
}

static void kick(struct node *node, const struct system_question *question,
                 struct system_answer *answer)
{
    struct client_command command = {.act = close_client, .status = STATUS_KICKED};

    if (kick_user(node, question, answer))
        return;
    if (question->account.len > 0) {
        refuse(answer, 400, "user must be the name of a user");
        return;
    }
    if (!server_request_read_number(question->options, "cid", &command.cid)) {
        refuse(answer, 400, "cid must be the number of a connection");
        return;
    }
    command_client(node, &command);
    if (command.is_found)
        log_event(LOG_INFO, "client.kicked", "cid=%llu", (unsigned long long)command.cid);
    else
        refuse(answer, 500, "no such client or leafnode id");
}

static void ask_to_move(struct node *node, const struct system_question *question,
                        struct system_answer *answer)
{
    struct client_command command = {.act = ask_client_to_move};

    if (!server_request_read_number(question->options, "cid", &command.cid)) {
        refuse(answer, 400, "cid must be the number of a client");
        return;
    }
    command_client(node, &command);
    if (!command.is_found) {
        refuse(answer, 500, "no such client id");
    } else if (command.is_refused) {
        refuse(
            answer, 500,
            "client does not support Lame Duck Mode or is not ready to receive the notification");
    }
}

static void reload(struct node *node, const struct system_question *question,
                   struct system_answer *answer)
{
    (void)question;
    log_event(LOG_INFO, "reload.requested", "by=\"system account\"");
    if (node->settings == NULL || node->settings->command_line.config_path == NULL)
        refuse(answer, 500, "can only reload config when a file is provided using -c or --config");
    else if (!reload_node(node))
        refuse(answer, 500, "the configuration is invalid: the node's log says why");
}

static const struct action {
    const char *name;
    void (*act)(struct node *node, const struct system_question *question,
                struct system_answer *answer);
} actions[] = {{"RELOAD", reload}, {"KICK", kick}, {"LDM", ask_to_move}};

/* --- the functions for the broker -------------------------------------------------------------- */

static void measure(void *arg, struct usage *out)
{
    node_measure(arg, out);
}

static void move_clients(void *arg, uint32_t *counts, uint32_t accounts)
{
    lame_duck_move_clients(arg, counts, accounts);
}

/* Ends a step: the answer is complete, or needs further ones. */
static void on_step(void *arg)
{
    struct system_answer *answer = arg;
    struct request *request = answer->unfinished;

    answer->took_ns = request->took_ns;
    if (request_is_complete(request)) {
        answer->unfinished = NULL;
        system_pages_end(request, answer);
    }
    system_requests_continue(answer);
}

static void continue_answer(void *arg, struct system_answer *answer)
{
    (void)arg;
    request_continue(answer->unfinished, on_step, answer);
}

static void abandon_answer(void *arg, struct system_answer *answer)
{
    (void)arg;
    request_free(answer->unfinished);
    answer->unfinished = NULL;
}

static void answer_question(void *arg, const struct system_question *question,
                            struct system_answer *answer)
{
    struct node *node = arg;
    uint64_t begin_ns = clock_now_ns();
    struct request *request;
    size_t i = 0;

    while (i < sizeof actions / sizeof actions[0] && strcmp(actions[i].name, question->name) != 0)
        i++;
    if (i < sizeof actions / sizeof actions[0]) {
        actions[i].act(node, question, answer);
    } else {
        request = system_pages_begin(&node->monitor.callbacks, question, answer);
        if (request != NULL && request_is_complete(request))
            system_pages_end(request, answer);
        else
            answer->unfinished = request;
    }
    answer->took_ns = clock_now_ns() - begin_ns;
}

/* --- all shards at once ------------------------------------------------------------------------ */

struct visit_command {
    struct command command; /* first */
    void (*visit)(void *context, const struct shard *shard);
    void *context;
};

static void visit_shard(struct worker *worker, struct command *command)
{
    struct visit_command *visit = (struct visit_command *)command;

    visit->visit(visit->context, &worker->shard);
}

/* Visits each shard on its own thread, between two turns of its loop. Worker 0 waits for the others. */
static void visit_shards(struct node *node, void (*visit)(void *context, const struct shard *shard),
                         void *context)
{
    struct visit_command command = {.command.run = visit_shard, .visit = visit, .context = context};

    for (unsigned i = 0; i < node->worker_count; i++)
        worker_call(&node->workers[i], &command.command);
}

static void visit_traffic(void *context, const struct shard *shard)
{
    account_traffic_add(context, shard);
}

static void add_traffic(void *arg, struct shard_stats *sums, uint32_t count)
{
    struct account_traffic traffic = {.sums = sums, .count = count};

    visit_shards(arg, visit_traffic, &traffic);
}

struct account_cids {
    const struct account *account;
    uint64_t *items;
    uint32_t count;
    uint32_t cap;
};

static void collect_cids(void *context, const struct shard *shard)
{
    struct account_cids *cids = context;

    for (struct peer *p = shard->peers; p != NULL; p = p->next) {
        const struct client *client = client_of(p);

        if (client == NULL || client->account != cids->account || !client->login.is_admitted ||
            peer_is_closing(p) ||
            !array_grow(&cids->items, &cids->cap, cids->count + 1, sizeof *cids->items))
            continue;
        cids->items[cids->count++] = p->cid;
    }
}

static int compare_newest_first(const void *a, const void *b)
{
    uint64_t one = *(const uint64_t *)a;
    uint64_t other = *(const uint64_t *)b;

    return (one < other) - (one > other);
}

static void close_newest(void *arg, const struct account *account, uint32_t count)
{
    struct node *node = arg;
    struct account_cids cids = {.account = account};

    visit_shards(node, collect_cids, &cids);
    if (cids.count > 0)
        qsort(cids.items, cids.count, sizeof *cids.items, compare_newest_first);
    for (uint32_t i = 0; i < count && i < cids.count; i++) {
        struct client_command command = {
            .cid = cids.items[i], .act = close_client, .status = STATUS_ACCOUNT_FULL};

        command_client(node, &command);
    }
    free(cids.items);
}

/* --- operator mode ----------------------------------------------------------------------------- */

struct change_command {
    struct command command; /* first */
    void (*visit)(void *context, struct shard *shard);
    void *context;
};

static void change_shard(struct worker *worker, struct command *command)
{
    struct change_command *change = (struct change_command *)command;

    change->visit(change->context, &worker->shard);
}

static void change_shards(void *arg, void (*visit)(void *context, struct shard *shard),
                          void *context)
{
    struct node *node = arg;
    struct change_command command = {
        .command.run = change_shard, .visit = visit, .context = context};

    for (unsigned i = 0; i < node->worker_count; i++)
        worker_call(&node->workers[i], &command.command);
}

bool system_callbacks_open(struct node *node)
{
    const struct loaded_callbacks of_accounts = {.arg = node,
                                                 .visit_shards = change_shards,
                                                 .free_closing = worker_free_peer,
                                                 .resolver = &node->resolver_io.callbacks};
    const struct system_callbacks callbacks = {.arg = node,
                                               .wall_ns = clock_wall_ns,
                                               .measure = measure,
                                               .answer = answer_question,
                                               .continue_answer = continue_answer,
                                               .abandon_answer = abandon_answer,
                                               .add_traffic = add_traffic,
                                               .move_clients = move_clients,
                                               .close_newest = close_newest};

    system_account_open(&node->system_account, &node->workers[0].shard, &callbacks);
    return resolver_io_open(&node->resolver_io, node->workers[0].loop, node_options(node),
                            node->broker.system.name) &&
           loaded_accounts_open(&node->loaded_accounts, &node->workers[0].shard, &of_accounts);
}
