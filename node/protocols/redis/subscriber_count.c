#include "node/protocols/redis/subscriber_count.h"

#include "lib/base/list.h"
#include "node/auth/auth.h"
#include "node/protocols/redis/redis_client.h"

#include <stdio.h>
#include <stdlib.h>

#define ASKED_NODES_MAX 512 /* further ones count as 1 */

struct count_question {
    struct task task; /* first */
    struct deadline deadline;
    struct count_question *next; /* in struct redis_node */
    struct count_question **back;
    struct shard *home;
    subscriber_count_fn *done;
    uint64_t id;
    uint64_t cid; /* of the client */
    unsigned shard;
    char kind;
    char account[AUTH_ACCOUNT_NAME_MAX + 1];
    struct bytes subject; /* its text is stored behind <routes> */
    uint64_t count;       /* so far */
    size_t route_count;
    uint64_t routes[]; /* the cids of those that have yet to answer */
};

/* --- counting on this node -------------------------------------------------------------------- */

struct tally {
    struct subscriber_search search; /* first */
    char kind;
    uint64_t count;
    size_t route_count; /* with interest in the subject; may exceed ASKED_NODES_MAX */
    uint64_t routes[ASKED_NODES_MAX];
};

static bool count_client(struct subscriber_search *search, const struct subscription *sub)
{
    struct tally *tally = (struct tally *)search;

    tally->count += subscription_view(sub).sid.data[0] == tally->kind;
    return true;
}

static void note_node(struct subscriber_search *search, uint64_t cid, struct bytes pattern)
{
    struct tally *tally = (struct tally *)search;

    (void)pattern;
    if (tally->route_count++ < ASKED_NODES_MAX)
        tally->routes[tally->route_count - 1] = cid;
}

static void count_here(struct shard *shard, struct account *account, char kind,
                       struct bytes subject, struct tally *tally)
{
    tally->search = (struct subscriber_search){.format = &redis_message_format,
                                               .subject = subject,
                                               .on_client = count_client,
                                               .on_node = note_node};
    tally->kind = kind;
    tally->count = tally->route_count = 0;
    account_search(account, &tally->search);
    shard_count_work(shard, tally->search.visits);
}

/* --- asking ----------------------------------------------------------------------------------- */

/* Only its address is used: as a link's state, it marks a node whose answer is overdue. */
static char overdue;

static struct redis_node *node_of(const struct shard *shard)
{
    return module_state(shard, redis_slot);
}

static void report(struct task *task, struct shard *shard)
{
    struct count_question *q = (struct count_question *)task;
    struct client *c = shard_find_client(shard, q->cid);

    if (c != NULL)
        q->done(c, q, q->count);
    free(q);
}

/* Sends the question back to the client's shard. Each node that has not answered counts as 1. */
static void finish(struct count_question *q)
{
    if (q->back != NULL) {
        timers_cancel(shard_view(q->home).timers, &q->deadline.timer);
        table_remove(&node_of(q->home)->questions_by_id, bytes_hash_number(q->id), q);
        LIST_REMOVE(q);
    }
    q->count += q->route_count;
    q->task.done = report;
    task_send(q->home, &q->task, q->shard);
}

static void on_question_due(struct deadline *deadline, uint64_t now_ns)
{
    struct count_question *q =
        (struct count_question *)((char *)deadline - offsetof(struct count_question, deadline));

    (void)now_ns;
    for (size_t i = 0; i < q->route_count; i++)
        link_view(shard_find_link(q->home, q->routes[i])).states[redis_slot] = &overdue;
    finish(q);
}

/* Returns whether an answer will come. */
static bool ask_route(struct count_question *q, struct link *link)
{
    char line[AUTH_ACCOUNT_NAME_MAX + 64];

    if (link == NULL || link_view(link).info->redis.separator == NULL)
        return false;
    if (link_view(link).states[redis_slot] == &overdue || link_view(link).is_behind) {
        q->count++;
        return false;
    }
    snprintf(line, sizeof line, "COUNT %s %llu %c ", q->account, (unsigned long long)q->id,
             q->kind);
    return link_send_line(link, redis_slot, line, q->subject);
}

static void ask_routes(struct task *task, struct shard *home)
{
    struct count_question *q = (struct count_question *)task;
    struct redis_node *node = node_of(home);
    struct shard_view view = shard_view(home);
    size_t candidates = q->route_count;

    q->home = home;
    q->id = ++node->last_question;
    q->route_count = 0;
    for (size_t i = 0; i < candidates; i++) {
        if (ask_route(q, shard_find_link(home, q->routes[i])))
            q->routes[q->route_count++] = q->routes[i];
    }
    if (q->route_count == 0 || !timers_reserve(view.timers) ||
        !table_add(&node->questions_by_id, bytes_hash_number(q->id), q)) {
        finish(q);
        return;
    }
    LIST_ADD(&node->questions, q);
    timers_set(view.timers, &q->deadline.timer, view.now_ns + SUBSCRIBER_COUNT_NS);
}

const struct count_question *subscriber_count_ask(struct client *c, char kind, struct bytes subject,
                                                  uint64_t *count, subscriber_count_fn *done)
{
    struct client_view client = client_view(c);
    struct shard *shard = client.shard;
    struct count_question *q;
    struct tally tally;
    size_t asked;

    count_here(shard, client.account, kind, subject, &tally);
    *count = tally.count;
    if (tally.route_count == 0 || !route_permissions_export(shard, client.account, subject))
        return NULL;
    asked = tally.route_count < ASKED_NODES_MAX ? tally.route_count : ASKED_NODES_MAX;
    q = malloc(sizeof *q + asked * sizeof q->routes[0] + subject.len);
    *count += tally.route_count - (q == NULL ? 0 : asked);
    if (q == NULL)
        return NULL;
    *q = (struct count_question){.task = {.done = ask_routes, .discard = task_free},
                                 .deadline.act = on_question_due,
                                 .done = done,
                                 .cid = client.cid,
                                 .shard = client_shard_index(c),
                                 .kind = kind,
                                 .route_count = asked};
    memcpy(q->routes, tally.routes, asked * sizeof q->routes[0]);
    snprintf(q->account, sizeof q->account, "%s", account_view(client.account).name);
    q->subject = bytes_of(memcpy(q->routes + asked, subject.data, subject.len), subject.len);
    task_send(shard, &q->task, SHARD_HOME);
    return q;
}

/* --- lines of other nodes --------------------------------------------------------------------- */

static void take_answer(struct count_question *q, uint64_t cid, uint64_t count)
{
    for (size_t i = 0; i < q->route_count; i++) {
        if (q->routes[i] == cid) {
            q->routes[i] = q->routes[--q->route_count];
            q->count += count;
        }
    }
    if (q->route_count == 0)
        finish(q);
}

static void answer(struct link *link, struct bytes name, uint64_t id, char kind,
                   struct bytes subject)
{
    struct shard *home = link_view(link).shard;
    struct account *account = shard_find_account(home, name);
    struct tally tally;
    char line[64];

    tally.count = 0;
    if (account != NULL && route_permissions_import(home, account, subject))
        count_here(home, account, kind, subject, &tally);
    snprintf(line, sizeof line, "TALLY %llu %llu", (unsigned long long)id,
             (unsigned long long)tally.count);
    link_send_line(link, redis_slot, line, bytes_of("", 0));
}

static bool has_id(const void *question, const void *id)
{
    return ((const struct count_question *)question)->id == *(const uint64_t *)id;
}

enum status subscriber_count_on_line(struct link *link, struct bytes words)
{
    struct link_view other = link_view(link);
    bool is_question = bytes_skip(&words, "COUNT ");
    struct bytes account, word, subject;
    struct count_question *q;
    uint64_t id, count;

    if (!is_question && !bytes_skip(&words, "TALLY "))
        return STATUS_OK; /* a verb of a later version */
    if ((is_question && !bytes_take_word(&words, &account)) || !bytes_take_word(&words, &word) ||
        !bytes_to_u64(word, UINT64_MAX, &id) || !bytes_take_word(&words, &word))
        return STATUS_BAD_ARGUMENTS;
    if (is_question) {
        if (word.len != 1 || !bytes_take_word(&words, &subject))
            return STATUS_BAD_ARGUMENTS;
        answer(link, account, id, word.data[0], subject);
        return STATUS_OK;
    }
    if (!bytes_to_u64(word, UINT32_MAX, &count))
        return STATUS_BAD_ARGUMENTS;
    other.states[redis_slot] = NULL;
    q = table_find(&node_of(other.shard)->questions_by_id, bytes_hash_number(id), has_id, &id);
    if (q != NULL)
        take_answer(q, other.cid, count);
    return STATUS_OK;
}

void subscriber_count_link_closed(struct link *link)
{
    struct link_view other = link_view(link);

    for (struct count_question *q = node_of(other.shard)->questions, *next; q != NULL; q = next) {
        next = q->next;
        take_answer(q, other.cid, 0);
    }
}
