#include "node/broker/session/subscriber_count.h"

#include "lib/base/list.h"
#include "lib/nats/route_parser.h"
#include "node/broker/account/subscription.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/login/task.h"
#include "node/broker/shard/broker.h"

#include <stdio.h>
#include <stdlib.h>

#define ASKED_NODES_MAX 512 /* further ones count as 1 */

struct count_question {
    struct task task; /* first */
    struct deadline deadline;
    struct count_question *next; /* in cluster->questions */
    struct count_question **back;
    struct shard *home;
    subscriber_count_fn *done;
    uint64_t id;
    uint64_t cid; /* of the client */
    unsigned shard;
    char kind;
    struct bytes account; /* these two texts follow <routes> */
    struct bytes subject;
    uint64_t count; /* so far */
    size_t route_count;
    uint64_t routes[]; /* the cids of those that have yet to answer */
};

/* --- counting on this node -------------------------------------------------------------------- */

struct tally {
    uint64_t count;
    size_t route_count; /* with interest in the subject; may exceed ASKED_NODES_MAX */
    uint64_t routes[ASKED_NODES_MAX];
};

char subscriber_count_kind(const struct subscription *sub)
{
    if (!subscription_has_sid(sub) || client_of(sub->peer)->port_kind != PORT_REDIS)
        return 0;
    return subscription_sid(sub).data[0];
}

/* A route has one such subscription at most for a subject. The others are for queue groups and leaf nodes. */
static bool is_of_other_node(const struct subscription *sub)
{
    return sub->peer != NULL && sub->peer->type == PEER_ROUTE && subscription_is_plain(sub) &&
           sub->origin == 0 && !link_is_gone(sub->peer);
}

static void count_here(struct shard *shard, struct account *account, char kind,
                       struct bytes subject, uint64_t visits_max, struct tally *tally)
{
    struct interest_entry *first;
    uint64_t visits = 0;

    tally->count = tally->route_count = 0;
    account_read(account);
    first = interest_find_literal(&account->interest, subject);
    for (struct interest_entry *e = first; e != NULL; e = e->next == first ? NULL : e->next) {
        const struct subscription *sub = subscription_of(e);

        if (subscriber_count_kind(sub) == kind)
            tally->count++;
        else if (is_of_other_node(sub) && tally->route_count++ < ASKED_NODES_MAX)
            tally->routes[tally->route_count - 1] = sub->peer->cid;
        if (++visits == visits_max) {
            tally->count += tally->count == 0;
            break;
        }
    }
    account_read_end(account);
    step_count(shard, visits);
}

/* --- asking ----------------------------------------------------------------------------------- */

static void free_question(struct task *task)
{
    free(task);
}

static void report(struct task *task, struct shard *shard)
{
    struct count_question *q = (struct count_question *)task;
    struct peer *p = shard_find(shard, q->cid);

    if (p != NULL)
        q->done(client_of(p), q, q->count);
    free(q);
}

static void finish(struct count_question *q)
{
    if (q->back != NULL) {
        timers_cancel(&q->home->timers, &q->deadline.timer);
        table_remove(&q->home->broker->cluster->questions_by_id, peer_cid_hash(q->id), q);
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
        route_of(shard_find(q->home, q->routes[i]))->owes_count = true;
    finish(q);
}

/* Returns whether an answer will come. */
static bool ask_route(struct count_question *q, struct peer *p)
{
    char line[ACCOUNT_NAME_MAX + 64];

    if (p == NULL || !cluster_has_node(route_of(p)) || route_of(p)->info.redis.separator == NULL)
        return false;
    if (route_of(p)->owes_count || p->outbox.pending > link_pending_max(p) / 2) {
        q->count++;
        return false;
    }
    snprintf(line, sizeof line, "COUNT %.*s %llu %c ", BYTES_ARG(q->account),
             (unsigned long long)q->id, q->kind);
    peer_send(p, bytes_of_str(line));
    peer_send(p, q->subject);
    peer_send(p, bytes_of_str("\r\n"));
    return !p->is_closing;
}

static void ask_routes(struct task *task, struct shard *home)
{
    struct count_question *q = (struct count_question *)task;
    struct cluster *cluster = home->broker->cluster;
    size_t candidates = q->route_count;

    q->home = home;
    q->id = ++cluster->last_question;
    q->route_count = 0;
    for (size_t i = 0; i < candidates; i++) {
        if (ask_route(q, shard_find(home, q->routes[i])))
            q->routes[q->route_count++] = q->routes[i];
    }
    if (q->route_count == 0 || !timers_reserve(&home->timers) ||
        !table_add(&cluster->questions_by_id, peer_cid_hash(q->id), q)) {
        finish(q);
        return;
    }
    LIST_ADD(&cluster->questions, q);
    timers_set(&home->timers, &q->deadline.timer, home->now_ns + SUBSCRIBER_COUNT_NS);
}

const struct count_question *subscriber_count_ask(struct client *c, char kind, struct bytes subject,
                                                  uint64_t *count, subscriber_count_fn *done)
{
    struct shard *shard = c->peer.shard;
    struct bytes name = account_name(c->account);
    struct count_question *q;
    struct tally tally;
    size_t asked;
    char *text;

    count_here(shard, c->account, kind, subject, UINT64_MAX, &tally);
    *count = tally.count;
    if (tally.route_count == 0 || !route_permissions_export(shard, c->account, subject))
        return NULL;
    asked = tally.route_count < ASKED_NODES_MAX ? tally.route_count : ASKED_NODES_MAX;
    q = malloc(sizeof *q + asked * sizeof q->routes[0] + name.len + subject.len);
    *count += tally.route_count - (q == NULL ? 0 : asked);
    if (q == NULL)
        return NULL;
    *q = (struct count_question){.task = {.done = ask_routes, .discard = free_question},
                                 .deadline.act = on_question_due,
                                 .done = done,
                                 .cid = c->peer.cid,
                                 .shard = shard->index,
                                 .kind = kind,
                                 .route_count = asked};
    memcpy(q->routes, tally.routes, asked * sizeof q->routes[0]);
    text = (char *)(q->routes + asked);
    q->account = bytes_of(memcpy(text, name.data, name.len), name.len);
    q->subject = bytes_of(memcpy(text + name.len, subject.data, subject.len), subject.len);
    task_send(shard, &q->task, SHARD_HOME);
    return q;
}

/* --- lines of other nodes --------------------------------------------------------------------- */

static void take_answer(struct count_question *q, const struct route *route, uint64_t count)
{
    for (size_t i = 0; i < q->route_count; i++) {
        if (q->routes[i] == route->peer.cid) {
            q->routes[i] = q->routes[--q->route_count];
            q->count += count;
        }
    }
    if (q->route_count == 0)
        finish(q);
}

static void answer(struct route *route, struct account *account, uint64_t id, char kind,
                   struct bytes subject)
{
    struct shard *home = route->peer.shard;
    struct tally tally;
    char line[64];

    tally.count = 0;
    if (account != NULL && route_permissions_import(home, account, subject)) {
        bool is_throttled = work_budget_throttled_ns(&account->work_budget, home->now_ns) > 0;

        step_set_payer(home, account);
        count_here(home, account, kind, subject,
                   is_throttled ? SUBSCRIBER_COUNT_THROTTLED_VISITS : UINT64_MAX, &tally);
        step_set_payer(home, NULL);
    }
    snprintf(line, sizeof line, "TALLY %llu %llu\r\n", (unsigned long long)id,
             (unsigned long long)tally.count);
    peer_send(&route->peer, bytes_of_str(line));
}

static bool has_id(const void *question, const void *id)
{
    return ((const struct count_question *)question)->id == *(const uint64_t *)id;
}

enum status subscriber_count_on_line(struct route *route, const struct route_event *e)
{
    struct bytes rest = e->message.args, word, subject;
    struct count_question *q;
    uint64_t id, count;

    if (route->is_lookupd)
        return STATUS_OK;
    if (!bytes_take_word(&rest, &word) || !bytes_to_u64(word, UINT64_MAX, &id) ||
        !bytes_take_word(&rest, &word))
        return STATUS_BAD_ARGUMENTS;
    if (e->kind == ROUTE_COUNT) {
        if (word.len != 1 || word.data[0] == 0 || !bytes_take_word(&rest, &subject))
            return STATUS_BAD_ARGUMENTS;
        answer(route, route_account(route, e->account), id, word.data[0], subject);
        return STATUS_OK;
    }
    if (!bytes_to_u64(word, UINT32_MAX, &count))
        return STATUS_BAD_ARGUMENTS;
    route->owes_count = false;
    q = table_find(&route->cluster->questions_by_id, peer_cid_hash(id), has_id, &id);
    if (q != NULL)
        take_answer(q, route, count);
    return STATUS_OK;
}

void subscriber_count_route_closed(struct route *route)
{
    for (struct count_question *q = route->cluster->questions, *next; q != NULL; q = next) {
        next = q->next;
        take_answer(q, route, 0);
    }
}
