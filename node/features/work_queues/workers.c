/* workers: the workers of a queue, and their jobs in flight. queue.h describes the public functions.
 *
 * The queue lives on the home shard, but a worker's connection can be on any shard. They talk through notes:
 *
 *     home shard                                             the client's shard
 *     workers_dispatch(), begin_flight()  -- NOTE_JOB -->    deliver_job()
 *     finish_job()                     <-- NOTE_RESPONSE --  workers_on_publish()
 *     take_back()                      <-- NOTE_RETURNED --  deliver_job() has failed
 *
 * A response is an ordinary message to the job's reply subject. It is recognised by the hash (digest) of that subject.
 * Several jobs can have the same reply subject. Those are "alike", and their serial numbers tell them apart.
 *
 * To "move" a client means to close it between two jobs, so that it reconnects, for example when the node drains. */
#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/nats/subject.h"
#include "node/broker/api/protocol.h"
#include "node/features/work_queues/queue.h"

#include <stdlib.h>

/* A job in flight keeps a payload only up to this size, since max_pending does not limit such jobs. */
#define KEPT_PAYLOAD_MAX 128

/* A client that must move is closed this long after its last job, since it may still send messages about that job. */
#define QUIET_NS (250 * CLOCK_NS_PER_MS)

/* A busy client that must move still gets jobs for this long. Otherwise one long job would idle all its workers. */
#define MOVING_NS (30 * CLOCK_NS_PER_SEC)

/* --- clients ---------------------------------------------------------------------------------- */

static bool is_same_client(const void *item, const void *key)
{
    const struct worker_client *a = item;
    const struct worker_client *b = key;

    return a->cid == b->cid && a->link_cid == b->link_cid;
}

static struct worker_client *find_client(const struct work_account *all, struct worker_client key)
{
    return table_find(&all->clients, queue_hash(key.cid, key.link_cid), is_same_client, &key);
}

/* Returns NULL when out of memory. */
static struct worker_client *find_or_add_client(struct work_account *all, struct worker_client key)
{
    struct worker_client *c = find_client(all, key);

    if (c != NULL || (c = malloc(sizeof *c)) == NULL)
        return c;
    *c = key;
    if (table_add(&all->clients, queue_hash(c->cid, c->link_cid), c))
        return c;
    free(c);
    return NULL;
}

static void free_client_if_unused(struct work_account *all, struct worker_client *c)
{
    if (c->workers != NULL || c->close_ns != 0)
        return;
    table_remove(&all->clients, queue_hash(c->cid, c->link_cid), c);
    free(c);
}

/* --- coming and going ------------------------------------------------------------------------- */

struct job_worker *worker_new(struct work_queue *q, struct bytes pattern, struct bytes sid)
{
    struct job_worker *w = calloc(1, sizeof *w + pattern.len + sid.len);

    if (w == NULL)
        return NULL;
    w->queue = q;
    w->pattern = bytes_of(memcpy(w->text, pattern.data, pattern.len), pattern.len);
    w->sid = bytes_of(memcpy(w->text + pattern.len, sid.data, sid.len), sid.len);
    return w;
}

static void free_if_unused(struct job_worker *w)
{
    if (w->back != NULL || w->in_flight > 0)
        return;
    if (w->client != NULL) {
        if ((*w->sibling_back = w->next_sibling) != NULL)
            w->next_sibling->sibling_back = w->sibling_back;
        w->client->load -= w->load;
        free_client_if_unused(w->queue->owned_by, w->client);
    }
    free(w);
}

void worker_update_load(struct job_worker *w)
{
    uint64_t max = (uint64_t)w->queue->rule.max_in_flight;

    w->client->load -= w->load;
    w->load = (w->node == NULL ? w->in_flight : max - min_of(max, worker_room(w))) + w->is_late;
    w->client->load += w->load;
}

void worker_wake(struct job_worker *w)
{
    struct work_account *all = w->queue->owned_by;
    struct worker_client *c = w->client;

    worker_update_load(w);
    if ((c->last_job_ns != 0 || all->node->moves_workers) && w->node == NULL && c->in_flight == 0 &&
        c->close_ns == 0) {
        c->close_ns = queue_now_ns(w->queue) + QUIET_NS;
        QUEUE_ADD(&all->moving, c);
    }
    if (w->back != NULL && !w->is_ready) {
        QUEUE_ADD(&w->queue->ready, w);
        w->is_ready = true;
    }
    queue_mark_dirty(w->queue);
}

bool worker_enlist(struct job_worker *w)
{
    struct worker_client key = {.link_cid = w->node == NULL ? 0 : w->node->cid, .cid = w->cid};

    w->client = find_or_add_client(w->queue->owned_by, key);
    if (w->client == NULL)
        return false;
    w->tag = queue_owner_client_tag(w->queue, w->node, w->cid);
    w->sibling_back = &w->client->workers;
    if ((w->next_sibling = w->client->workers) != NULL)
        w->next_sibling->sibling_back = &w->next_sibling;
    w->client->workers = w;
    LIST_ADD(&w->queue->workers, w);
    w->queue->stats.workers += w->node == NULL;
    worker_wake(w);
    return true;
}

void worker_dismiss(struct job_worker *w)
{
    if (w->is_ready)
        QUEUE_REMOVE(&w->queue->ready, w);
    if (w->back != NULL) {
        LIST_REMOVE(w);
        w->queue->stats.workers -= w->node == NULL;
    }
    w->back = NULL;
    fairness_trim_remote_jobs(w, 0);
    queue_owner_forget(w);
    free_if_unused(w);
}

static bool has_sub(const void *item, const void *key)
{
    return ((const struct job_worker *)item)->sub == key;
}

/* Without memory, the subscription stays an ordinary member of its group. */
static struct job_worker *add_worker(struct work_queue *q, struct subscription *sub)
{
    struct subscription_view member = subscription_view(sub);
    struct job_worker *w = worker_new(q, member.pattern, member.sid);

    if (w == NULL)
        return NULL;
    w->sub = sub;
    w->cid = member.cid;
    w->user = client_user_hash(member.client);
    if (table_add(&q->by_sub, queue_hash((uintptr_t)sub, 0), w))
        return w;
    free_if_unused(w);
    return NULL;
}

/* Records that <sub> has joined or left the group. This runs on any shard, so it leaves the rest to
 * workers_take_changes() on the home shard. Returns whether <sub> is a worker now. */
static bool note_worker(struct work_queue *q, struct subscription *sub, bool is_added)
{
    struct job_worker *w = table_find(&q->by_sub, queue_hash((uintptr_t)sub, 0), has_sub, sub);

    if (w == NULL && (!is_added || (w = add_worker(q, sub)) == NULL))
        return false;
    if (!is_added) {
        table_remove(&q->by_sub, queue_hash((uintptr_t)sub, 0), w);
        w->sub = NULL;
    }
    if (!w->is_changed)
        w->next_changed = atomic_exchange(&q->changed, w);
    w->is_changed = true;
    queue_mark_dirty(q);
    return is_added;
}

/* Returns true to hide the subscription from other servers, which must send their jobs to the queue instead. A wider
 * subscription stays visible: with a rule for "jobs.a", a worker on "jobs.*" still needs "jobs.b". */
bool workers_on_member(void *state, struct subscription *sub, bool is_added)
{
    const struct work_account *all = state;
    struct subscription_view member = subscription_view(sub);
    bool is_covered = false;

    for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
        if (bytes_equal(member.group, q->intake.group) &&
            subject_overlap(member.pattern, q->intake.pattern) &&
            note_worker(q, sub, is_added && member.gets_replies && !q->is_removed))
            is_covered |= subject_covers(q->intake.pattern, member.pattern);
    }
    return is_covered;
}

/* Refreshes what the worker has cached about its client. The account must be locked. */
static void look_at_client(struct job_worker *w)
{
    w->is_stopped |= w->sub == NULL;
    if (w->sub == NULL)
        return;
    w->shard = client_shard_index(subscription_view(w->sub).client);
    w->is_restricted = subscription_view(w->sub).permissions != NULL;
    w->cursor = NULL;
}

void workers_take_changes(struct work_queue *q)
{
    struct job_worker *left = NULL;
    struct job_worker *w;

    if (atomic_load(&q->changed) == NULL)
        return;
    account_lock_write(q->owned_by->lock);
    while ((w = atomic_load(&q->changed)) != NULL) {
        atomic_store(&q->changed, w->next_changed);
        w->is_changed = false;
        look_at_client(w);
        if (w->sub == NULL) {
            w->next_changed = left;
            left = w;
        } else if (w->back == NULL) {
            worker_enlist(w);
        } else {
            worker_wake(w); /* a reload may have changed its room or its permissions */
        }
    }
    account_lock_write_end(q->owned_by->lock);
    while ((w = left) != NULL) { /* writing to a route may close it, which takes the lock */
        left = w->next_changed;
        worker_dismiss(w);
    }
}

/* --- notes between the home shard and a worker's shard ---------------------------------------- */

/* In a note about a job, <id> is its digest and <detail> its serial. A job that returns brings its payload back. */
enum note_kind {
    NOTE_JOB,
    NOTE_RESPONSE, /* from a client that has had a job */
    /* From any other client. <cid> is set only if it has permissions, and <detail> is its client_user_hash(). */
    NOTE_OTHER_RESPONSE,
    NOTE_NEW_JOB, /* see admission.c */
    NOTE_RECEIPT, /* for the publisher of that job; <detail> is the loss */
    NOTE_PING,
    NOTE_PONG,
    NOTE_RETURNED, /* the job was not delivered: the subscription has ended, moved or changed */
    NOTE_CLOSING,  /* the same, because its client is closing */
    /* A client has disconnected. Jobs may still be on their way to it, and those must return to the queue instead of
     * counting as lost. So its shard sends NOTE_LEFT, the home shard answers NOTE_FENCE, and the shard answers
     * NOTE_GONE. Notes keep their order, so by then all undelivered jobs are back. */
    NOTE_LEFT,
    NOTE_FENCE,
    NOTE_GONE,
    /* A client must move. Its shard sends NOTE_FINISHING, and gets NOTE_FINISHED when its last job has ended. */
    NOTE_FINISHING,
    NOTE_FINISHED,
    NOTE_STAYS /* its move was cancelled */
};

static void answer_note(struct shard *shard, unsigned to, const struct note *note,
                        enum note_kind kind)
{
    struct note answer = *note;

    answer.slot = work_queues_slot;
    answer.kind = kind;
    note_send(shard, to, &answer);
}

/* A client can move to another shard at any time, so these rare notes go to all. */
static void tell_client(const struct work_account *all, uint64_t cid, enum note_kind kind)
{
    for (uint64_t left = shard_view(all->home).used_shards; left != 0; left &= left - 1) {
        answer_note(all->home, (unsigned)__builtin_ctzll(left),
                    &(struct note){.account = all->account, .cid = cid}, kind);
    }
}

void workers_tell_publisher(struct shard *home, struct account *account, struct job_sender sender,
                            enum loss loss)
{
    answer_note(home, sender.shard,
                &(struct note){.account = account, .cid = sender.id, .detail = loss}, NOTE_RECEIPT);
}

/* --- on the client's shard -------------------------------------------------------------------- */

static void deliver_job(struct shard *shard, const struct note *note)
{
    struct client *c = shard_find_client(shard, note->cid);
    enum status st = note_deliver(shard, note);

    if (st == STATUS_OK) /* any state marks the client as one that has had a job */
        client_states(c)[work_queues_slot] = c;
    else
        answer_note(shard, SHARD_HOME, note, st == STATUS_DENIED ? NOTE_RETURNED : NOTE_CLOSING);
}

static void report_response(struct client *c, struct bytes subject, enum note_kind kind)
{
    struct client_view view = client_view(c);
    const struct work_account *all = work_account_of(view.account);
    struct note note = {.account = view.account, .id = bytes_digest(subject, all->digest_seed)};

    if (all->reply_filter[note.id % REPLY_FILTER_SIZE] == 0)
        return;
    note.cid = kind == NOTE_RESPONSE || view.permissions != NULL ? view.cid : 0;
    note.detail = kind == NOTE_RESPONSE ? 0 : client_user_hash(c);
    answer_note(view.shard, SHARD_HOME, &note, kind);
}

bool workers_on_publish(struct client *c, const struct event *e)
{
    bool is_worker = client_states(c)[work_queues_slot] != NULL;

    report_response(c, e->subject, is_worker ? NOTE_RESPONSE : NOTE_OTHER_RESPONSE);
    if (is_worker && e->reply.len > 0)
        report_response(c, e->reply, NOTE_RESPONSE);
    return bytes_start_with(e->subject, bytes_of_str(JOB_REPLY_PREFIX));
}

void workers_send_new_job(struct shard *shard, const struct note *note)
{
    answer_note(shard, SHARD_HOME, note, NOTE_NEW_JOB);
}

/* False if a second login has taken the client to an account without queues. */
static bool tell_home(struct client *c, enum note_kind kind)
{
    struct client_view view = client_view(c);

    if (work_account_of(view.account) == NULL)
        return false;
    answer_note(view.shard, SHARD_HOME, &(struct note){.account = view.account, .cid = view.cid},
                kind);
    return true;
}

void workers_on_pong(struct client *c)
{
    tell_home(c, NOTE_PONG);
}

void workers_client_freed(struct client *c)
{
    tell_home(c, NOTE_LEFT);
}

static void close_finished(struct client *c)
{
    struct client_view view = client_view(c);
    struct work_node *work = module_state(view.shard, work_queues_slot);

    if (view.has_expired)
        client_reject(c, STATUS_AUTH_EXPIRED);
    else if (work->close_client == NULL || shard_view(view.shard).is_lame_duck)
        client_reject(c, STATUS_SHUTDOWN);
    else if (!work->close_client(c))
        tell_home(c, NOTE_STAYS);
}

void workers_finish_client(struct client *c, bool (*close)(struct client *c))
{
    struct work_node *work = module_state(client_view(c).shard, work_queues_slot);

    if (close != NULL)
        atomic_store(&work->close_client, close);
    if (!tell_home(c, NOTE_FINISHING))
        close_finished(c);
}

static void ping_or_close(struct shard *shard, const struct note *note)
{
    struct client *c = shard_find_client(shard, note->cid);

    if (c == NULL)
        return;
    if (note->kind != NOTE_PING)
        close_finished(c);
    else if (!client_send_ping(c))
        workers_on_pong(c);
}

/* --- jobs in flight --------------------------------------------------------------------------- */

uint64_t worker_room(const struct job_worker *w)
{
    uint64_t max = (uint64_t)w->queue->rule.max_in_flight;

    if (w->node != NULL)
        return w->total > w->taken ? w->total - w->taken : 0;
    if (w->is_stopped ||
        (w->client->last_job_ns != 0 && w->client->last_job_ns < queue_now_ns(w->queue)) ||
        w->client->is_pinged || w->client->close_ns != 0 || w->queue->owned_by->node->is_finishing)
        return 0;
    return max > w->in_flight ? max - w->in_flight : 0;
}

bool workers_match(const struct work_queue *q, const struct job *job)
{
    for (const struct job_worker *w = q->workers; w != NULL; w = w->next) {
        if (job->publisher != w->tag && subject_matches(w->pattern, job_event(job).subject))
            return true;
    }
    return false;
}

bool worker_accepts(const struct job_worker *w, const struct job *job)
{
    struct event e = job_event(job);
    bool accepts;

    if (job->publisher == w->tag || !subject_matches(w->pattern, e.subject))
        return false;
    if (!w->is_restricted)
        return w->node == NULL || (job->refused >> w->bit & 1) == 0;
    account_lock_read(w->queue->owned_by->lock);
    accepts = w->sub != NULL && client_may_receive(w->sub, e.subject);
    account_lock_read_end(w->queue->owned_by->lock);
    return accepts;
}

static bool has_digest(const void *item, const void *key)
{
    return ((const struct job *)item)->digest == *(const uint64_t *)key;
}

static struct job *find_oldest_alike(const struct work_account *all, uint64_t digest)
{
    return table_find(&all->flying, (uint32_t)digest, has_digest, &digest);
}

/* Registers a job under the digest of <reply>, so that its response can find it. False when out of memory. */
static bool watch_reply(struct work_account *all, struct job *job, struct bytes reply)
{
    struct job *oldest;

    job->digest = bytes_digest(reply, all->digest_seed);
    job->serial = ++all->last_serial;
    oldest = find_oldest_alike(all, job->digest);
    if (oldest == NULL && !table_add(&all->flying, (uint32_t)job->digest, job))
        return false;
    job->next_alike = oldest == NULL ? job : oldest;
    job->previous_alike = oldest == NULL ? job : oldest->previous_alike;
    job->previous_alike->next_alike = job;
    job->next_alike->previous_alike = job;
    all->reply_filter[job->digest % REPLY_FILTER_SIZE]++;
    return true;
}

static void unwatch_reply(struct work_account *all, struct job *job)
{
    if (job->next_alike == job)
        table_remove(&all->flying, (uint32_t)job->digest, job);
    else /* this does nothing unless it is the oldest */
        table_replace(&all->flying, (uint32_t)job->digest, job, job->next_alike);
    job->previous_alike->next_alike = job->next_alike;
    job->next_alike->previous_alike = job->previous_alike;
    all->reply_filter[job->digest % REPLY_FILTER_SIZE]--;
}

static void await_pong(struct job_worker *w)
{
    if (w->client->is_pinged)
        return;
    w->client->is_pinged = true;
    w->client->unread_bytes = 0;
    tell_client(w->queue->owned_by, w->cid, NOTE_PING);
}

/* Many large jobs at once could overflow the client's output, and get it closed as a slow consumer. So when half of the
 * connection's max_pending may be unread, send a PING, and give it no more jobs until the PONG. */
static void limit_unread(struct job_worker *w, uint64_t job_bytes)
{
    struct worker_client *c = w->client;

    c->largest_job_bytes = max_of(c->largest_job_bytes, job_bytes);
    c->unread_bytes = min_of(c->unread_bytes + job_bytes, c->in_flight * c->largest_job_bytes);
    if (c->in_flight > 1 &&
        c->unread_bytes > (uint64_t)shard_view(w->queue->intake.home).options->max_pending / 2)
        await_pong(w);
}

static void begin_flight(struct job_worker *w, struct job *job, struct event e,
                         struct message_trace *trace)
{
    struct work_queue *q = w->queue;
    struct shard *home = q->intake.home;
    char reply[sizeof JOB_REPLY_PREFIX + BYTES_U64_MAX] = JOB_REPLY_PREFIX;
    size_t len = sizeof JOB_REPLY_PREFIX - 1;

    if (e.reply.len == 0) {
        e.reply =
            bytes_of(reply, len + bytes_put_u64(reply + len, random_next(&q->owned_by->random) |
                                                                 UINT64_C(1) << 63));
    }
    if (!watch_reply(q->owned_by, job, e.reply)) {
        job_lose(q, job, LOSS_OUT_OF_MEMORY);
        return;
    }
    job->worker = w;
    job->sent_ns = queue_now_ns(q);
    QUEUE_ADD(&q->flying, job);
    if (job->tenant != nullptr)
        fairness_count_flight(q, job->tenant, 1);
    w->in_flight++;
    w->client->in_flight++;
    worker_update_load(w);
    q->stats.in_flight++;
    q->stats.handed_over++;
    note_send(home, w->shard,
              &(struct note){.slot = work_queues_slot,
                             .kind = NOTE_JOB,
                             .account = q->intake.account,
                             .cid = w->cid,
                             .id = job->digest,
                             .detail = job->serial,
                             .sid = w->sid,
                             .group = q->intake.group,
                             .message = e,
                             .trace = trace});
    limit_unread(w, e.subject.len + e.reply.len + e.payload.len);
}

/* Whether the job's time to live will probably end before a worker can respond. Without this check, an overloaded queue
 * would start each job just before its requester gives up, and all work would be wasted. */
static bool is_too_late(const struct work_queue *q, const struct job *job)
{
    uint64_t work_ns = job->reply_len == 0 ? 0 : q->usual_work_ns + q->usual_work_ns / 4;

    return job->ttl_ns != UINT64_MAX &&
           job_age_ns(job, queue_now_ns(q)) + min_of(work_ns, job->ttl_ns / 2) >= job->ttl_ns;
}

void worker_hand_over(struct job_worker *w, struct job *job)
{
    struct work_queue *q = w->queue;
    struct message_trace *trace = job->trace;
    bool is_copied = job->size > KEPT_PAYLOAD_MAX;
    struct job *flying;

    if (is_too_late(q, job)) {
        job_lose(q, job, LOSS_JOB_EXPIRED);
        worker_wake(w);
        return;
    }
    flying = is_copied ? job_copy(q, job, &(struct event){.payload = bytes_of("", 0)}) : job;
    job_confirm(q, job, flying == NULL ? LOSS_OUT_OF_MEMORY : LOSS_NONE);
    job->trace = NULL;
    q->traced_count -= trace != NULL;
    if (flying != NULL)
        begin_flight(w, flying, job_event(job), trace);
    if (is_copied)
        job_free(q, job);
    if (trace != NULL)
        tracing_release(q->intake.home, trace);
}

void worker_end_flight(struct job *job)
{
    struct job_worker *w = job->worker;
    struct work_queue *q = w->queue;

    unwatch_reply(q->owned_by, job);
    QUEUE_REMOVE(&q->flying, job);
    if (job->tenant != nullptr)
        fairness_end_flight(job);
    if (job->is_abandoned)
        q->stats.abandoned--;
    else
        q->stats.in_flight--;
    w->in_flight--;
    w->client->in_flight--;
    worker_wake(w);
    free_if_unused(w);
    job_free(q, job);
}

void worker_ping(struct job_worker *w)
{
    w->is_late = true;
    await_pong(w);
}

uint64_t workers_move_clients(struct work_account *all, uint64_t now_ns)
{
    struct worker_client *c;

    while ((c = all->moving.oldest) != NULL && c->close_ns <= now_ns) {
        if (now_ns != UINT64_MAX)
            tell_client(all, c->cid, NOTE_FINISHED);
        QUEUE_REMOVE(&all->moving, c);
        c->close_ns = 0;
        free_client_if_unused(all, c);
    }
    return c == NULL ? UINT64_MAX : c->close_ns;
}

static bool is_job_of(const struct job *job, const struct note *note)
{
    if (note->kind == NOTE_OTHER_RESPONSE)
        return note->cid == 0 || (note->detail != 0 && note->detail == job->worker->user);
    return note->kind == NOTE_RESPONSE ? note->cid == job->worker->cid
                                       : note->detail == job->serial;
}

/* Returns the oldest job in flight that the note is about, or NULL. A worker that has reconnected responds on a new
 * connection, so a response that ends no other job ends an abandoned one. */
static struct job *find_flying(struct shard *home, const struct note *note)
{
    struct job *oldest = find_oldest_alike(work_account_of(note->account), note->id);
    struct job *abandoned = nullptr;

    for (struct job *job = oldest; job != nullptr;
         job = job->next_alike == oldest ? nullptr : job->next_alike) {
        if (!job->is_abandoned && is_job_of(job, note))
            return job;
        if (job->is_abandoned && abandoned == nullptr)
            abandoned = job;
        shard_count_work(home, 1);
    }
    return note->kind == NOTE_RESPONSE || note->kind == NOTE_OTHER_RESPONSE ? abandoned : nullptr;
}

static void finish_job(struct job *job)
{
    struct work_queue *q = job->worker->queue;
    uint64_t work_ns = queue_now_ns(q) - job->sent_ns;

    q->usual_work_ns = q->usual_work_ns == 0 ? work_ns : (7 * q->usual_work_ns + work_ns) / 8;
    q->stats.finished += !job->is_abandoned;
    job->worker->is_late = false;
    worker_end_flight(job);
}

/* Queues an undelivered job that has timed out before it came back. */
static void add_job_again(struct shard *home, const struct note *note)
{
    struct work_queue *q =
        queue_find(note->account, note->message.subject, note->group, subject_matches);
    struct job *job = q == NULL ? NULL : job_add(q, &note->message, JOB_CONFIRMED, 0);

    if (q == NULL)
        job_release(home, note->account, note->group, &note->message);
    else if (job != NULL && !job_leave_to_exporter(q, job))
        job_attach_trace(q, job, note->trace);
}

/* Returns an undelivered job to its place in the queue. The payload comes from the note: see KEPT_PAYLOAD_MAX. */
static void take_back(struct job *job, const struct note *note)
{
    struct job_worker *w = job->worker;
    struct work_queue *q = w->queue;
    struct job *whole = job_copy(q, job, &note->message);

    w->is_stopped |= note->kind == NOTE_CLOSING;
    account_lock_read(q->owned_by->lock);
    look_at_client(w);
    account_lock_read_end(q->owned_by->lock);
    q->stats.handed_over--;
    worker_end_flight(job);
    if (whole != NULL) {
        job_attach_trace(q, whole, note->trace);
        job_insert(q, whole);
    }
}

/* Gives up the jobs in flight of a client that has disconnected. They count as lost, unless this node is draining: a
 * worker that it had to close can still respond through its next node.
 *
 * Nothing tells a worker that reconnects from one that has restarted, so its new connection has all its room. It may
 * still be running these jobs, though. So they stay among the flying ones, to show up in the figure <abandoned>.
 * They take no room, so they must not make their tenants wait behind the others. */
static void abandon_jobs(const struct work_account *all, uint64_t cid)
{
    for (struct work_queue *q = all->queues; q != NULL; q = q->next) {
        uint64_t count = 0;

        for (struct job *job = q->flying.oldest; job != NULL; job = job->newer) {
            if (job->worker->cid != cid || job->is_abandoned)
                continue;
            if (all->node->moves_workers)
                q->stats.timed_out++;
            else
                job_count_loss(q, LOSS_WORKER_GONE, job_event(job).subject);
            if (job->tenant != nullptr) {
                fairness_end_flight(job);
                fairness_detach(q, job);
                job->tenant = nullptr;
            }
            job->is_abandoned = true;
            count++;
        }
        if (count == 0)
            continue;
        q->stats.in_flight -= count;
        q->stats.abandoned += count;
        queue_mark_dirty(q);
        log_ratelimited(LOG_WARN, "work_queue.jobs_abandoned",
                        "account=%s subject=\"%s\" group=\"%s\" cid=%llu jobs=%llu reason=\"%s\"",
                        q->stats.account, q->rule.subject, q->rule.group, (unsigned long long)cid,
                        (unsigned long long)count,
                        "a worker has disconnected during its jobs; if it reconnects, it gets "
                        "max_in_flight more, so limit its concurrency too");
    }
}

static void change_client(const struct work_account *all, const struct note *note)
{
    struct worker_client *c = find_client(all, (struct worker_client){.cid = note->cid});

    if (note->kind == NOTE_FINISHING && c == NULL)
        tell_client(all, note->cid, NOTE_FINISHED);
    if (c == NULL || (note->kind == NOTE_PONG && !c->is_pinged))
        return;
    if (note->kind == NOTE_PONG)
        c->is_pinged = false;
    else if (note->kind == NOTE_STAYS)
        c->last_job_ns = 0;
    else if (c->last_job_ns == 0)
        c->last_job_ns = shard_view(all->home).now_ns + MOVING_NS;
    for (struct job_worker *w = c->workers; w != NULL; w = w->next_sibling)
        worker_wake(w);
}

void workers_on_note(struct shard *shard, const struct note *note)
{
    struct job *job;

    if (note->kind == NOTE_JOB) {
        deliver_job(shard, note);
    } else if (note->kind == NOTE_RESPONSE || note->kind == NOTE_OTHER_RESPONSE) {
        if ((job = find_flying(shard, note)) != NULL)
            finish_job(job);
    } else if (note->kind == NOTE_NEW_JOB) {
        admission_on_note(shard, note);
    } else if (note->kind == NOTE_RECEIPT) {
        intake_confirm(shard, note->cid, (enum loss)note->detail);
    } else if (note->kind == NOTE_LEFT) {
        answer_note(shard, note->from, note, NOTE_FENCE);
    } else if (note->kind == NOTE_FENCE) {
        answer_note(shard, SHARD_HOME, note, NOTE_GONE);
    } else if (note->kind == NOTE_GONE) {
        abandon_jobs(work_account_of(note->account), note->cid);
    } else if (note->kind == NOTE_FINISHING || note->kind == NOTE_STAYS ||
               note->kind == NOTE_PONG) {
        change_client(work_account_of(note->account), note);
    } else if (note->kind == NOTE_FINISHED || note->kind == NOTE_PING) {
        ping_or_close(shard, note);
    } else if ((job = find_flying(shard, note)) != NULL) {
        take_back(job, note);
    } else {
        add_job_again(shard, note);
    }
}
