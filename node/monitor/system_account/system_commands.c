#include "node/monitor/system_account/system_commands.h"

#include "lib/base/array.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/json/read.h"
#include "lib/nats/server_request.h"
#include "node/broker/client/client.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>
#include <stdlib.h>

/* --- one connection ---------------------------------------------------------------------------- */

struct client_command {
    uint64_t cid;       /* of a client, leaf node or hub */
    enum status status; /* closes it; STATUS_OK: asks it to move */
    bool is_found;
    bool is_refused;
};

static void close_or_move_client(void *context, struct shard *shard)
{
    struct client_command *command = context;
    struct peer *p = shard_find(shard, command->cid);

    if (p == NULL || login_of(p) == NULL || peer_is_closing(p))
        return;
    command->is_found = true;
    if (command->status != STATUS_OK)
        peer_close(p, command->status);
    else
        command->is_refused = client_of(p) == NULL || !client_ask_to_move(client_of(p));
}

/* Closes the clients and leaf nodes of one user. */
struct user_command {
    struct bytes account;
    const char *user;
    unsigned closed;
};

static void close_user(void *context, struct shard *shard)
{
    struct user_command *command = context;

    for (struct peer *p = shard->peers; p != NULL; p = p->next) {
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

static void refuse(struct system_answer *answer, int error, const char *text)
{
    answer->error = error;
    snprintf(answer->text, sizeof answer->text, "%s", text);
}

/* Closes all connections of a user. Returns false if the request names no user or no account. An account in the
 * subject overrides the one in the payload. Otherwise a tenant that may use $SYS.REQ.ACCOUNT.SHOP.KICK through an
 * import could kick the users of other accounts. */
static bool kick_user(struct shard *home, const struct system_question *question,
                      struct system_answer *answer)
{
    json_t *options = json_read(question->options);
    struct user_command command = {.account = question->account,
                                   .user = json_read_text(options, "user")};
    bool is_named;

    if (command.account.len == 0)
        command.account = bytes_of_str(json_read_text(options, "account"));
    is_named = command.user[0] != '\0' && command.account.len > 0;
    if (is_named) {
        home->callbacks.visit_all(home, close_user, &command);
        log_event(LOG_INFO, "user.kicked", "account=\"%.*s\" user=\"%.100s\" connections=%u",
                  BYTES_ARG(command.account), command.user, command.closed);
        buffer_printf(&answer->data, "{\"closed\":%u}", command.closed);
    }
    json_decref(options);
    return is_named;
}

/* KICK closes a client, a leaf node or all connections of a user. LDM asks a client to move. */
static void kick_or_move(struct shard *home, const struct system_question *question,
                         struct system_answer *answer)
{
    bool is_kick = strcmp(question->name, "KICK") == 0;
    struct client_command command = {.status = is_kick ? STATUS_KICKED : STATUS_OK};

    if (is_kick && kick_user(home, question, answer))
        return;
    /* This is a security check. A request for one account must not name a cid, which could belong to another
     * account. */
    if (question->account.len > 0) {
        refuse(answer, 400, "user must be the name of a user");
        return;
    }
    if (!server_request_read_number(question->options, "cid", &command.cid)) {
        refuse(answer, 400,
               is_kick ? "cid must be the number of a connection"
                       : "cid must be the number of a client");
        return;
    }
    home->callbacks.visit_all(home, close_or_move_client, &command);
    if (!command.is_found)
        refuse(answer, 500, is_kick ? "no such client or leafnode id" : "no such client id");
    else if (is_kick)
        log_event(LOG_INFO, "client.kicked", "cid=%llu", (unsigned long long)command.cid);
    if (command.is_refused) {
        refuse(
            answer, 500,
            "client does not support Lame Duck Mode or is not ready to receive the notification");
    }
}

void system_commands_run(struct system_account *system, const struct system_question *question,
                         struct system_answer *answer)
{
    uint64_t begin_ns = clock_now_ns();

    kick_or_move(system->home, question, answer);
    answer->took_ns = clock_now_ns() - begin_ns;
}

/* --- clients above max_connections ------------------------------------------------------------- */

struct account_cids {
    const struct account *account;
    uint64_t *items;
    uint32_t count;
    uint32_t cap;
};

static void collect_cids(void *context, struct shard *shard)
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

/* All shards take their cids from one counter, so a higher cid is a newer connection. */
static int compare_newest_first(const void *a, const void *b)
{
    uint64_t one = *(const uint64_t *)a;
    uint64_t other = *(const uint64_t *)b;

    return (one < other) - (one > other);
}

void system_commands_close_newest(struct shard *home, const struct account *account, uint32_t count)
{
    struct account_cids cids = {.account = account};

    home->callbacks.visit_all(home, collect_cids, &cids);
    if (cids.count > 0)
        qsort(cids.items, cids.count, sizeof *cids.items, compare_newest_first);
    for (uint32_t i = 0; i < count && i < cids.count; i++) {
        struct client_command command = {.cid = cids.items[i], .status = STATUS_ACCOUNT_FULL};

        home->callbacks.visit_all(home, close_or_move_client, &command);
    }
    free(cids.items);
}
