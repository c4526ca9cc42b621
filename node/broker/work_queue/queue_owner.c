/* A queue in a cluster: its owner, the credit of workers, and jobs on routes. docs/internals/cluster-protocol.md
 * describes the lines. */
#include "lib/base/buffer.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/rendezvous.h"
#include "lib/nats/subject.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/shard/lost.h"
#include "node/broker/work_queue/queue.h"

#include <stdlib.h>

/* A former owner announces the group for so long after the new one. Third servers learn of both on different routes. */
#define OVERLAP_NS (250 * CLOCK_NS_A_MS)

/* A new node waits at most so long for its routes before its workers take jobs. */
#define JOINING_NS CLOCK_NS_A_SECOND

/* Jobs stay in their queue while so much waits for the route, and try again after this time. */
#define ROUTE_BUSY_BYTES ((size_t)1 << 20)
#define ROUTE_RETRY_NS CLOCK_NS_A_MS

enum { NODE_ANNOUNCES = 1, NODE_HAS_WORKERS = 2, NODE_FLAGS = 4 };

/* --- sending ---------------------------------------------------------------------------------- */

static bool knows_queues(const struct route *route)
{
    return cluster_has_node(route) && route->info.work_queues;
}

/* Returns NULL if the route has closed. */
static struct route *route_to(const struct work_queue *q, const struct queue_node *node)
{
    struct peer *p = shard_find(q->peer.shard, node->cid);

    return p == NULL || p->is_closing ? NULL : route_of(p);
}

static void put_word(struct buffer *line, struct bytes word)
{
    buffer_put_str(line, " ");
    buffer_put(line, word);
}

static void put_number(struct buffer *line, uint64_t number)
{
    buffer_put_str(line, " ");
    buffer_put_u64(line, number);
}

/* Sends "WQ account subject group verb a b[ pattern]". <route> may be NULL. */
static void send_line(const struct work_queue *q, struct route *route, const char *verb,
                      const uint64_t numbers[2], struct bytes pattern)
{
    char text[ACCOUNT_NAME_MAX + 2 * WORK_QUEUE_NAME_MAX + 128];
    struct buffer line = buffer_over(text, sizeof text);

    if (route == NULL)
        return;
    buffer_put_str(&line, "WQ");
    put_word(&line, account_name(q->owned_by->account));
    put_word(&line, q->pattern);
    put_word(&line, q->group);
    put_word(&line, bytes_of_str(verb));
    put_number(&line, numbers[0]);
    put_number(&line, numbers[1]);
    buffer_put_str(&line, pattern.len > 0 ? " " : "\r\n");
    peer_send(&route->peer, buffer_bytes(&line));
    if (pattern.len > 0) {
        peer_send(&route->peer, pattern);
        peer_send(&route->peer, bytes_of_str("\r\n"));
    }
}

static void send_state(const struct work_queue *q, struct route *route)
{
    uint64_t state = q->told < 0 ? 0 : (uint64_t)q->told;

    send_line(q, route, q->told < 0 ? "GONE" : "NODE",
              (uint64_t[]){state / NODE_FLAGS, state % NODE_FLAGS}, bytes_of("", 0));
}

static uint32_t hash_of(uint64_t id, const struct queue_node *node)
{
    return peer_cid_hash(node == NULL ? id : id + (node->cid << 32));
}

void queue_owner_tell_credit(struct job_worker *w)
{
    struct work_queue *q = w->queue;

    if (w->id == 0) {
        if (!table_add(&q->by_id, hash_of(q->owned_by->last_id + 1, NULL), w))
            return;
        w->id = ++q->owned_by->last_id;
        w->taken = 0;
    }
    send_line(q, route_to(q, q->owner), "CREDIT", (uint64_t[]){w->id, w->taken + worker_room(w)},
              w->pattern);
}

void queue_owner_forget(struct job_worker *w)
{
    struct work_queue *q = w->queue;

    if (w->id == 0)
        return;
    table_remove(&q->by_id, hash_of(w->id, w->node), w);
    if (w->node == NULL && q->owner != NULL)
        send_line(q, route_to(q, q->owner), "LEFT", (uint64_t[]){w->id, 0}, bytes_of("", 0));
    w->id = 0;
}

/* Writes "JMSG account subject group worker bit refused stamp age [reply] header-size size" and the payload into the
 * shard's writer. Returns an empty text when out of memory. */
static struct bytes write_job(const struct work_queue *q, const struct job_worker *w,
                              const struct job *job)
{
    struct shard *home = q->peer.shard;
    struct event e = job_event(job);
    size_t room = ACCOUNT_NAME_MAX + e.subject.len + q->group.len + 128 + batch_tail_room(&e);
    char *text = writer_reserve(&home->writer, room);
    struct buffer line;

    if (text == NULL)
        return bytes_of("", 0);
    line = buffer_over(text, room);
    buffer_put_str(&line, "JMSG");
    put_word(&line, account_name(q->owned_by->account));
    put_word(&line, e.subject);
    put_word(&line, q->group);
    put_number(&line, w == NULL ? 0 : w->id);
    put_number(&line, w == NULL ? 0 : w->bit);
    put_number(&line, job->refused);
    put_number(&line, job->arrived_ns);
    put_number(&line, home->now_ns > job->arrived_ns ? home->now_ns - job->arrived_ns : 0);
    buffer_put_str(&line, " ");
    e.has_headers = true; /* always two sizes */
    return bytes_of(text, line.len + batch_write_tail(&e, text + line.len));
}

/* False when out of memory. */
static bool append_job(struct route *route, struct outbox *outbox, struct bytes text, size_t size)
{
    struct peer *p = &route->peer;
    struct shard *home = p->shard;

    if (text.len == 0 ||
        !outbox_append(outbox, &home->slices, home->writer.block, text.data, text.len))
        return false;
    writer_commit(&home->writer, text.len);
    outbox_mark(outbox, p->out_msgs);
    p->out_msgs++;
    p->out_bytes += size;
    home->stats.out_msgs++;
    home->stats.out_bytes += size;
    route_queue_added(&route->queue, p, outbox, text.len);
    peer_mark_dirty(p);
    return true;
}

bool queue_owner_send(struct work_queue *q, struct queue_node *to, struct job_worker *w,
                      struct job *job)
{
    struct shard *home = q->peer.shard;
    struct account *account = q->owned_by->account;
    struct route *route;
    struct outbox *outbox = NULL;
    enum loss loss = LOSS_NONE;

    interest_sync_changes(home->broker->cluster); /* the response may need it at once */
    route = route_to(q, to);
    if (route != NULL)
        outbox = route_queue_outbox(&route->queue, &route->peer, account);
    if (outbox == NULL || outbox->pending > ROUTE_BUSY_BYTES ||
        outbox->pending > link_messages_max(&route->link) / 2) {
        queue_look_at(q, home->now_ns + ROUTE_RETRY_NS);
        return false;
    }
    job_unlink(q, job);
    if (!route_permissions_export(home, account, job_event(job).subject))
        loss = LOSS_ROUTE_DENIED;
    else if (!append_job(route, outbox, write_job(q, w, job), job->size))
        loss = LOSS_OUT_OF_MEMORY;
    if (loss != LOSS_NONE)
        job_lose(q, job, loss);
    else
        job_free(q, job);
    if (loss == LOSS_NONE && w != NULL)
        w->taken++;
    return true;
}

/* --- the owner -------------------------------------------------------------------------------- */

enum queue_rank queue_owner_rank(const struct shard *home)
{
    const struct broker *broker = home->broker;

    if (broker->work.is_stopping)
        return RANK_STOPPING;
    if (broker_is_leaving(broker))
        return RANK_DRAINING;
    return broker->cluster == NULL || broker->cluster->admission.is_ready ? RANK_READY
                                                                          : RANK_UNREADY;
}

bool queue_owner_is_joining(struct work_queue *q)
{
    const struct admission *admission = &q->peer.shard->broker->cluster->admission;
    uint64_t end_ns = admission->wait_until_ns - ADMISSION_WAIT_NS + JOINING_NS;

    if (queue_owner_rank(q->peer.shard) != RANK_UNREADY || q->peer.shard->now_ns >= end_ns)
        return false;
    queue_look_at(q, end_ns);
    return true;
}

static uint64_t score_of(const struct work_queue *q, const char *server_id)
{
    uint64_t key = bytes_digest(account_name(q->owned_by->account), 0);

    return rendezvous_score(bytes_digest(q->group, bytes_digest(q->pattern, key)),
                            bytes_digest(bytes_of_str(server_id), 0));
}

/* Whether cluster.permissions let this node share the queue with others. */
static bool is_shared(const struct work_queue *q)
{
    return q->peer.shard->broker->cluster != NULL &&
           route_permissions_export(q->peer.shard, q->owned_by->account, q->pattern) &&
           route_permissions_import(q->peer.shard, q->owned_by->account, q->pattern);
}

/* The bits mean other workers from now on. */
static void forget_refusals(struct work_queue *q)
{
    for (struct job *job = q->has_refusals ? q->waiting.oldest : NULL; job != NULL;
         job = job->newer)
        job->refused = 0;
    q->has_refusals = false;
}

/* The workers get new ids, so their totals begin at 0. */
static void set_owner(struct work_queue *q, struct queue_node *owner)
{
    for (struct job_worker *w = q->workers; w != NULL; w = w->next) {
        if (w->node == NULL)
            queue_owner_forget(w);
        worker_wake(w);
    }
    forget_refusals(q);
    q->owner = owner;
}

/* Changes something that plans depend on. */
static void lock_plans(struct work_queue *q)
{
    account_write(q->owned_by->account);
    if (!q->is_removed)
        interest_touch(&q->owned_by->account->interest, &q->intake->entry);
}

static void drop_node(struct work_queue *q, struct queue_node **at)
{
    struct queue_node *node = *at;

    for (struct job_worker *w = q->workers, *next; w != NULL; w = next) {
        next = w->next;
        if (w->node == node)
            worker_dismiss(w);
    }
    if (q->owner == node)
        set_owner(q, NULL);
    lock_plans(q);
    *at = node->next;
    account_write_end(q->owned_by->account);
    free(node);
}

/* A job only moves on to a node with a higher rank or score, so it does not circle. */
static void choose_owner(struct work_queue *q, uint64_t rank)
{
    uint64_t score =
        rank == RANK_STOPPING ? UINT64_MAX : score_of(q, q->peer.shard->broker->server_id);
    struct queue_node *owner = NULL;

    for (struct queue_node **at = &q->nodes, *node; (node = *at) != NULL;) {
        if (route_to(q, node) == NULL || !is_shared(q)) {
            drop_node(q, at);
            continue;
        }
        if (node->rank > rank || (node->rank == rank && node->score > score)) {
            owner = node;
            rank = node->rank;
            score = node->score;
        }
        at = &node->next;
    }
    if (owner != q->owner)
        set_owner(q, owner);
    if (q->stats.is_owner != (owner == NULL) && q->nodes != NULL) {
        log_ratelimited(LOG_INFO, "work_queue.owner",
                        "account=%s subject=\"%s\" group=\"%s\" is_this_node=%s",
                        q->owned_by->account->name, q->rule.subject, q->rule.group,
                        owner == NULL ? "yes" : "no");
    }
    q->stats.is_owner = owner == NULL;
}

/* Other nodes than the owner announce the group as long as the owner does not, and pass the jobs on. */
static bool must_announce(struct work_queue *q, uint64_t rank, bool announces)
{
    uint64_t now_ns = q->peer.shard->now_ns;

    if (q->owner == NULL || (q->owner->flags & NODE_ANNOUNCES) == 0 || !announces) {
        q->withdraw_ns = 0;
        if (rank == RANK_STOPPING)
            return announces && q->owner != NULL;
        return q->owner == NULL || (q->owner->flags & NODE_ANNOUNCES) == 0;
    }
    if (q->withdraw_ns == 0)
        q->withdraw_ns = now_ns + OVERLAP_NS;
    if (now_ns < q->withdraw_ns)
        queue_look_at(q, q->withdraw_ns);
    return now_ns < q->withdraw_ns;
}

void queue_owner_update(struct work_queue *q)
{
    struct account *account = q->owned_by->account;
    struct cluster *cluster = q->peer.shard->broker->cluster;
    int rank = q->is_removed ? RANK_STOPPING : (int)queue_owner_rank(q->peer.shard);
    bool announces;
    bool has_workers;
    int state = -1;

    if (q->retire_ns != 0 && rank > RANK_DRAINING)
        rank = RANK_DRAINING;
    choose_owner(q, (uint64_t)rank);
    announces = !q->is_removed && must_announce(q, (uint64_t)rank, q->announces);
    has_workers =
        q->workers != NULL || (q->owner != NULL && (q->owner->flags & NODE_HAS_WORKERS) != 0);
    if (!q->is_removed && (announces != q->announces || has_workers != q->has_workers)) {
        lock_plans(q);
        q->has_workers = has_workers;
        if (account_set_announced(account, q->intake, announces))
            q->announces = announces;
        account_write_end(account);
    }
    if (!q->is_removed && is_shared(q))
        state = rank * NODE_FLAGS + (q->announces ? NODE_ANNOUNCES : 0) +
                (q->workers != NULL ? NODE_HAS_WORKERS : 0);
    if (state == q->told || cluster == NULL)
        return;
    q->told = state;
    for (struct route *r = cluster->routes; r != NULL; r = r->next)
        send_state(q, knows_queues(r) ? r : NULL);
}

void work_queues_route_changed(struct route *route)
{
    for (struct work_account *all = route->peer.shard->broker->work.first; all != NULL;
         all = all->next) {
        for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
            if (!route->peer.is_closing && knows_queues(route) && q->told >= 0)
                send_state(q, route);
            queue_mark_dirty(q);
        }
    }
}

/* --- receiving -------------------------------------------------------------------------------- */

static bool take_numbers(struct bytes *words, uint64_t *numbers, size_t count)
{
    struct bytes word;

    for (size_t i = 0; i < count; i++) {
        if (!bytes_take_word(words, &word) || !bytes_to_u64(word, UINT64_MAX, &numbers[i]))
            return false;
    }
    return true;
}

/* Returns where the node is in the list, or the end of the list. */
static struct queue_node **find_node(struct work_queue *q, const struct route *route)
{
    struct queue_node **at = &q->nodes;

    while (*at != NULL && (*at)->cid != route->peer.cid)
        at = &(*at)->next;
    return at;
}

static bool is_same_worker(const void *item, const void *key)
{
    const struct job_worker *a = item;
    const struct job_worker *b = key;

    return a->id == b->id && a->node == b->node;
}

static struct job_worker *find_worker(const struct work_queue *q, struct queue_node *node,
                                      uint64_t id)
{
    return table_find(&q->by_id, hash_of(id, node), is_same_worker,
                      &(struct job_worker){.id = id, .node = node});
}

static enum status on_node(struct work_queue *q, struct route *route, const uint64_t numbers[2])
{
    struct queue_node **at = find_node(q, route);

    if (*at == NULL) {
        struct queue_node *node = calloc(1, sizeof *node);

        if (node == NULL)
            return STATUS_OUT_OF_MEMORY;
        node->cid = route->peer.cid;
        node->score = score_of(q, route->info.server_id);
        lock_plans(q);
        *at = node;
        account_write_end(q->owned_by->account);
        if (q->told >= 0)
            send_state(q, route); /* it may have ignored the last one, before it had the rule */
    }
    (*at)->rank = numbers[0] < RANK_READY ? numbers[0] : RANK_READY;
    (*at)->flags = numbers[1];
    return STATUS_OK;
}

static enum status on_credit(struct work_queue *q, struct queue_node *node,
                             const uint64_t numbers[2], struct bytes pattern)
{
    struct job_worker *w = find_worker(q, node, numbers[0]);

    if (w == NULL) {
        uint64_t used = 0;

        if (numbers[0] == 0 || subject_check_subscription(pattern) != STATUS_OK)
            return STATUS_BAD_ARGUMENTS;
        w = worker_new(q, pattern, bytes_of("", 0));
        if (w == NULL)
            return STATUS_OUT_OF_MEMORY;
        w->node = node;
        if (!table_add(&q->by_id, hash_of(numbers[0], node), w)) {
            worker_dismiss(w);
            return STATUS_OUT_OF_MEMORY;
        }
        for (struct job_worker *other = q->workers; other != NULL && used != UINT64_MAX;
             other = other->next)
            used |= other->node == NULL ? 0 : UINT64_C(1) << other->bit;
        w->id = numbers[0];
        w->bit = (unsigned)(used == UINT64_MAX ? w->id % 64 : (uint64_t)__builtin_ctzll(~used));
        forget_refusals(q);
        worker_enlist(w);
    }
    w->total = numbers[1];
    worker_wake(w);
    return STATUS_OK;
}

enum status work_queues_on_line(struct route *route, struct account *account, struct bytes words)
{
    struct bytes pattern, group, verb;
    struct queue_node **at;
    struct job_worker *w;
    struct work_queue *q;
    uint64_t numbers[2];

    if (!bytes_take_word(&words, &pattern) || !bytes_take_word(&words, &group) ||
        !bytes_take_word(&words, &verb) || !take_numbers(&words, numbers, 2))
        return STATUS_BAD_ARGUMENTS;
    q = account->work == NULL ? NULL : account->work->queues;
    while (q != NULL &&
           (q->is_removed || !bytes_equal(q->pattern, pattern) || !bytes_equal(q->group, group)))
        q = q->next;
    if (q == NULL && bytes_equal_str(verb, "NODE") && numbers[0] >= RANK_UNREADY) {
        log_ratelimited(LOG_WARN, "work_queue.rule_missing",
                        "account=%s subject=\"%.*s\" group=\"%.*s\" peer=\"%s\" reason=\"%s\"",
                        account->name, BYTES_ARG(pattern), BYTES_ARG(group), route_name(route),
                        "only the other node has this rule; give all nodes the same work_queues");
    }
    if (q == NULL || !is_shared(q))
        return STATUS_OK;
    queue_mark_dirty(q);
    at = find_node(q, route);
    if (bytes_equal_str(verb, "NODE"))
        return on_node(q, route, numbers);
    if (*at == NULL)
        return STATUS_OK;
    if (bytes_equal_str(verb, "CREDIT") && bytes_take_word(&words, &pattern))
        return on_credit(q, *at, numbers, pattern);
    if (bytes_equal_str(verb, "GONE"))
        drop_node(q, at);
    else if (bytes_equal_str(verb, "LEFT") && (w = find_worker(q, *at, numbers[0])) != NULL)
        worker_dismiss(w);
    return STATUS_OK;
}

enum { JOB_WORKER, JOB_BIT, JOB_REFUSED, JOB_STAMP, JOB_AGE, JOB_NUMBERS };

/* Returns the job's time on this node's clock. Its way here takes a varying time, which must not change the order. */
static uint64_t arrival_of(const struct work_queue *q, struct queue_node *from,
                           const uint64_t numbers[JOB_NUMBERS])
{
    uint64_t now_ns = q->peer.shard->now_ns;
    uint64_t arrived_ns = now_ns > numbers[JOB_AGE] ? now_ns - numbers[JOB_AGE] : 0;

    if (from == NULL)
        return arrived_ns;
    if (numbers[JOB_STAMP] >= from->last_stamp && arrived_ns <= from->last_arrived_ns)
        arrived_ns = from->last_arrived_ns + 1;
    from->last_stamp = numbers[JOB_STAMP];
    from->last_arrived_ns = arrived_ns;
    return arrived_ns;
}

/* Gives a job to the worker that the owner has chosen. False: it returns to the owner. */
static bool give_to_named(struct work_queue *q, struct route *route, struct job *job,
                          const uint64_t numbers[JOB_NUMBERS])
{
    struct job_worker *w;

    workers_take_changes(q); /* no job may follow NOTE_FENCE to a client that has left */
    w = find_worker(q, NULL, numbers[JOB_WORKER]);
    if (w == NULL || q->owner == NULL || q->owner->cid != route->peer.cid) {
        send_line(q, route, "LEFT", (uint64_t[]){numbers[JOB_WORKER], 0}, bytes_of("", 0));
        return false;
    }
    w->taken++;
    if (worker_room(w) > 0 && worker_accepts(w, job)) {
        worker_hand_over(w, job);
        return true;
    }
    if (worker_room(w) > 0)
        job->refused |= UINT64_C(1) << numbers[JOB_BIT] % 64;
    worker_wake(w);
    return false;
}

enum status work_queues_on_job(struct route *route, struct account *account,
                               const struct event *message)
{
    struct event e = {.kind = EVENT_PUBLISH,
                      .subject = message->subject,
                      .payload = message->payload,
                      .header_len = message->header_len,
                      .has_headers = message->header_len > 0};
    struct shard *home = route->peer.shard;
    struct bytes words = message->args;
    uint64_t numbers[JOB_NUMBERS];
    struct work_queue *q;
    struct bytes group;
    struct job *job;

    if (!bytes_take_word(&words, &group) || group.len > WORK_QUEUE_NAME_MAX ||
        !take_numbers(&words, numbers, JOB_NUMBERS))
        return STATUS_BAD_ARGUMENTS;
    if (!bytes_take_word(&words, &e.reply))
        e.reply = bytes_of("", 0);
    route->peer.in_msgs++;
    route->peer.in_bytes += e.payload.len;
    q = queue_find(account, e.subject, group);
    if (e.reply.len > CONTROL_LINE_BYTES_MAX) {
        lost_count_one(&route->peer, LOSS_TOO_LARGE, account, e.subject);
    } else if (!route_permissions_import(home, account, e.subject)) {
        lost_count_one(&route->peer, LOSS_ROUTE_DENIED, account, e.subject);
        job_refuse(home, account, e.reply, loss_name(LOSS_ROUTE_DENIED));
    } else if (q == NULL) {
        job_release(home, account, group, &e);
    } else if ((job = job_new(q, &e, arrival_of(q, *find_node(q, route), numbers))) != NULL) {
        job->refused = numbers[JOB_REFUSED];
        q->has_refusals |= job->refused != 0;
        if (numbers[JOB_WORKER] == 0 || !give_to_named(q, route, job, numbers))
            job_insert(q, job);
        queue_mark_dirty(q);
    }
    return STATUS_OK;
}
