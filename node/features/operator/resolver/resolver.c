#include "node/features/operator/resolver/resolver.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/json/put.h"
#include "lib/nats/parser.h"
#include "node/features/operator/claims/account_claims.h"
#include "node/features/operator/resolver/account_files.h"
#include "node/features/operator/resolver/resolver_io.h"

#include <stdio.h>
#include <stdlib.h>

/* How often to check for new servers and expired tokens. */
#define SYNC_CHECK_NS (500 * CLOCK_NS_PER_MS)
#define SYNC_RETRY_NS (10 * CLOCK_NS_PER_SEC) /* after the last token of an incomplete sync */
#define SYNC_LOOKUPS_MAX 64                   /* of RESOLVER_LOOKUPS_MAX */

#define PROBLEM_NS (90 * CLOCK_NS_PER_SEC) /* lookup daemons ask once per minute */
#define SUBJECT_SIZE 320

/* One member of this queue group answers a request for all tokens. */
#define PACK_SUBJECT "$SYS.REQ.CLAIMS.PACK"
#define PACK_QUEUE "responder"

/* The pause between two steps of an answer to PACK. It grows with each byte that waits for the receiver. */
#define PACK_PAUSE_NS (8 * CLOCK_NS_PER_MS)
#define PACK_PAUSE_NS_PER_BYTE 100

/* Classes of jobs, which are stored in slow.network. The thread for the disk serves the classes in rotation, so a sync
 * hardly delays logins. The jobs of one class keep their order. */
enum { FOR_LOGINS, FOR_REQUESTS, FOR_SYNC };

/* Sets of enum resolver_type. */
enum { ANY = 15, FULL = 1 << RESOLVER_FULL, DIRECTORY = FULL | 1 << RESOLVER_CACHE };

/* The subjects of nats-server. A "*" is the key of an account. */
static const struct request_subject {
    const char *pattern;
    enum job_kind kind;
    unsigned types;
} subjects[] = {{"$SYS.REQ.ACCOUNT.*.CLAIMS.UPDATE", JOB_UPDATE, ANY},
                {"$SYS.ACCOUNT.*.CLAIMS.UPDATE", JOB_UPDATE, ANY},
                {"$SYS.REQ.CLAIMS.UPDATE", JOB_UPDATE, DIRECTORY},
                {"$SYS.REQ.CLAIMS.LIST", JOB_LIST, DIRECTORY},
                {"$SYS.REQ.CLAIMS.DELETE", JOB_DELETE, DIRECTORY},
                {"$SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP", JOB_LOOKUP, FULL},
                {PACK_SUBJECT, JOB_PACK, FULL},
                {NULL, JOB_ANSWER, DIRECTORY}}; /* the resolver's <inbox> */

#define SUBJECTS (sizeof subjects / sizeof subjects[0])

struct job_queue {
    struct resolver_job *oldest, *newest;
    uint32_t count;
};

struct request_subscription {
    struct node_subscription sub; /* first */
    struct account_resolver *resolver;
    enum job_kind kind;
};

struct account_resolver {
    /* constant, so any thread may read them */
    struct shard *home;
    struct account *system; /* NULL: the node has no system account */
    struct resolver_io io;
    struct operator_trust trust; /* a reload frees the original */
    char operator_key[NKEY_TEXT_LEN + 1];
    char system_key[NKEY_TEXT_LEN + 1]; /* only with a directory */
    char inbox[SUBJECT_SIZE];           /* "$SYS._INBOX.<id>.CLAIMS.*": a key, or "PACK" */

    struct request_subscription subs[SUBJECTS];
    uint64_t failing_until_ns; /* see resolver_find_problem() */
    char problem[192];
    size_t backlog_bytes;
    bool has_dropped; /* the current sync may have missed tokens, and must be repeated */

    struct resolver_listener listener;
    struct job_queue asking;   /* fetches from other servers or the URL */
    struct job_queue pausing;  /* all other jobs that are on no thread */
    struct fair_queue waiting; /* the fetches among them, until there is room in <asking> */
    struct resolver_job *packs[RESOLVER_PACKS_MAX];
    uint64_t ready_ns;     /* see resolver_is_ready() */
    uint64_t sync_ns;      /* when the last sync began, or last brought a token */
    bool is_synced;        /* the last sync has ended, and has missed nothing */
    bool is_receiving;     /* the answer to PACK has begun, and not ended */
    uint64_t responders;   /* see sum_responders() */
    struct buffer missed;  /* the keys of tokens that came faster than the disk could take them */
    uint32_t missed_asked; /* keys taken from <missed> whose lookup is under way */
    /* Only with MEMORY, otherwise NULL: the latest token of each account that was ever needed or pushed. Without it, an
     * account that is loaded later would fall back from a pushed token to the preload. */
    json_t *used;
    /* The preloads of the last configuration. A directory takes only those that change, since it may have dropped the
     * newer token that has replaced one. */
    json_t *preloaded;
};

static bool is_type(const struct account_resolver *r, unsigned types)
{
    return (types >> r->trust.resolver.type & 1) != 0;
}

static json_t *preload_of(const struct account_resolver *r)
{
    return trust_of(shard_view(r->home).options->auth)->preload;
}

/* --- the life of a job ------------------------------------------------------------------------- */

/* Runs on the thread for the disk. on_worked() follows on the home shard. */
static void work(struct task *task)
{
    struct resolver_job *job = (struct resolver_job *)task;
    const struct account_resolver *r = job->resolver;

    if (job->in.has_failed)
        job->error = "the token is too large, or memory has run out";
    else if (is_type(r, DIRECTORY))
        account_files_work(r->io.files, job);
    else if (job->in.len > 0 || job->kind == JOB_UPDATE)
        resolver_job_read(job, buffer_bytes(&job->in));
}

static void on_worked(struct task *task, struct shard *shard);

static void free_job(struct task *task)
{
    struct resolver_job *job = (struct resolver_job *)task;

    buffer_fini(&job->in);
    buffer_fini(&job->out);
    account_claims_unref(job->claims);
    free(job);
}

static void end_job(struct resolver_job *job)
{
    job->resolver->backlog_bytes -= job->bytes;
    free_job(&job->slow.task);
}

/* <queue> may be NULL. Cancels the job's deadline. */
static void move_job(struct resolver_job *job, struct job_queue *queue)
{
    timers_cancel(shard_view(job->resolver->home).timers, &job->deadline.timer);
    fair_queue_remove(&job->resolver->waiting, &job->item);
    if (job->queue != NULL) {
        QUEUE_REMOVE(job->queue, job);
        job->queue->count--;
    }
    job->queue = queue;
    if (queue != NULL) {
        QUEUE_ADD(queue, job);
        queue->count++;
    }
}

static void send_job(struct resolver_job *job)
{
    move_job(job, NULL);
    job->slow.task.done = on_worked;
    job->is_unfinished = false;
    job->error = NULL;
    task_work(job->resolver->home, &job->slow);
}

static struct resolver_job *job_of(struct fair_item *item)
{
    return (struct resolver_job *)((char *)item - offsetof(struct resolver_job, item));
}

static void on_due(struct deadline *deadline, uint64_t now_ns)
{
    (void)now_ns;
    send_job((struct resolver_job *)((char *)deadline - offsetof(struct resolver_job, deadline)));
}

static void send_job_later(struct resolver_job *job, struct job_queue *queue, uint64_t wait_ns)
{
    struct shard *home = job->resolver->home;

    move_job(job, queue);
    if (!timers_set(shard_view(home).timers, &job->deadline.timer,
                    shard_view(home).now_ns + wait_ns))
        send_job(job);
}

/* NULL when out of memory. */
static struct resolver_job *new_job(struct account_resolver *r, enum job_kind kind,
                                    struct bytes key, struct bytes in, struct bytes reply)
{
    struct resolver_job *job = calloc(1, sizeof *job + reply.len);

    if (job == NULL)
        return NULL;
    *job =
        (struct resolver_job){.slow = {.task.discard = free_job, .work = work, .uses_disk = true},
                              .trust = &r->trust,
                              .kind = kind,
                              .resolver = r,
                              .deadline.act = on_due};
    /* A key that is too long is cut to one byte. It stays invalid then, while its first 56 bytes might be a valid
     * key. */
    if (key.len > 0)
        snprintf(job->key, sizeof job->key, "%.*s", key.len > NKEY_TEXT_LEN ? 1 : (int)key.len,
                 key.data);
    if (reply.len > 0)
        job->reply = bytes_of(memcpy(job->memory, reply.data, reply.len), reply.len);
    buffer_init(&job->in, NATS_JWT_BYTES_MAX);
    buffer_init(&job->out, SIZE_MAX);
    buffer_put(&job->in, in);
    return job;
}

/* Starts a job for the node itself. <token> may be NULL. */
static bool begin_job(struct account_resolver *r, enum job_kind kind, const char *key,
                      const json_t *token, uint64_t network)
{
    struct resolver_job *job =
        new_job(r, kind, bytes_of_str(key),
                bytes_of(json_string_value(token), json_string_length(token)), bytes_of("", 0));

    if (job == NULL)
        return false;
    job->network = network;
    job->slow.network = kind == JOB_SYNC ? FOR_SYNC : FOR_LOGINS;
    send_job(job);
    return true;
}

/* --- messages ---------------------------------------------------------------------------------- */

/* Returns the bytes that wait for the receiver, as far as this shard knows them; SIZE_MAX if there is no receiver. */
static size_t publish(struct account_resolver *r, struct bytes subject, const char *reply,
                      struct bytes payload)
{
    struct event event = {.kind = EVENT_PUBLISH,
                          .subject = subject,
                          .reply = bytes_of_str(reply),
                          .payload = payload};

    return subject.len == 0 ? SIZE_MAX : delivery_publish_own(r->home, r->system, &event);
}

static void request(struct account_resolver *r, const char *subject, const char *about,
                    struct bytes payload)
{
    char reply[SUBJECT_SIZE];

    snprintf(reply, sizeof reply, "%.*s%s", (int)strlen(r->inbox) - 1, r->inbox, about);
    publish(r, bytes_of_str(subject), reply, payload);
}

static struct receivers_view find_receivers(struct account_resolver *r, const char *subject)
{
    return r->system == NULL ? (struct receivers_view){0}
                             : delivery_find_receivers(r->home, r->system, bytes_of_str(subject));
}

/* Answers with job->out as the data, or else with a status in the form of nats-server. */
static void answer(struct resolver_job *job, const char *account, const char *status)
{
    char cluster[SERVER_INFO_NAME_MAX + 1];
    struct event_source source = broker_event_source(job->resolver->home, cluster);
    struct buffer text;

    buffer_init(&text, SIZE_MAX);
    json_put_open(&text, NULL, '{');
    server_event_put_source(&text, "server", &source);
    if (status == NULL) {
        json_put_raw(&text, "data", buffer_bytes(&job->out));
    } else {
        json_put_open(&text, job->error == NULL ? "data" : "error", '{');
        json_put_str_if(&text, "account", account);
        json_put_number(&text, "code", job->error == NULL ? 200 : 500);
        json_put_str(&text, job->error == NULL ? "message" : "description", status);
        json_put_close(&text, '}');
    }
    json_put_close(&text, '}');
    if (!text.has_failed)
        publish(job->resolver, job->reply, "", buffer_bytes(&text));
    buffer_fini(&text);
}

/* --- fetching ---------------------------------------------------------------------------------- */

void resolver_job_answer(struct resolver_job *job, struct bytes token)
{
    job->get = NULL;
    buffer_put(&job->in, token);
    send_job(job);
}

/* Asks the servers with a full resolver for the token. We know how many nodes will answer, but not how many servers are
 * behind a leaf connection or a client. In that case only a token or the timeout ends the wait. */
static void look_up(struct account_resolver *r, struct resolver_job *job)
{
    char subject[SUBJECT_SIZE];
    struct receivers_view receivers;

    snprintf(subject, sizeof subject, "$SYS.REQ.ACCOUNT.%s.CLAIMS.LOOKUP", job->key);
    receivers = find_receivers(r, subject);
    if (!receivers.has_any) {
        job->is_answered = is_type(r, FULL);
        send_job(job);
        return;
    }
    job->awaited = receivers.node_count > 0 ? receivers.node_count : UINT32_MAX;
    request(r, subject, job->key, bytes_of("", 0));
    send_job_later(job, &r->asking,
                   job->kind == JOB_MERGE ? 3 * SYNC_RETRY_NS
                                          : (uint64_t)r->trust.resolver.timeout_ns);
}

static void ask_for_waiting(struct account_resolver *r)
{
    bool has_url = r->trust.resolver.type == RESOLVER_URL;

    while (r->waiting.count > 0 &&
           r->asking.count < (has_url ? RESOLVER_GETS_MAX : RESOLVER_LOOKUPS_MAX)) {
        struct resolver_job *job = job_of(fair_queue_take(&r->waiting));

        move_job(job, &r->asking);
        if (!has_url)
            look_up(r, job);
        else if ((job->get = resolver_io_get(&r->io, job)) == NULL)
            send_job(job);
    }
}

/* The first token ends the wait, and so does the last empty answer. */
static void take_answer(struct account_resolver *r, struct bytes key, struct bytes token)
{
    struct resolver_job *job = r->asking.oldest;

    while (job != NULL && !bytes_equal_str(key, job->key))
        job = job->newer;
    if (job != NULL)
        job->is_answered = true;
    if (job != NULL && (token.len > 0 || --job->awaited == 0))
        resolver_job_answer(job, token);
}

static void note_problem(struct account_resolver *r, const char *verb, const char *key)
{
    r->failing_until_ns = shard_view(r->home).now_ns + PROBLEM_NS;
    snprintf(r->problem, sizeof r->problem,
             "The resolver could not %s the token of account %.56s. Search the node's log for "
             "\"resolver\".",
             verb, key);
}

/* If the token was not found locally, queues the job to ask other servers or the URL, once. Otherwise tells the
 * listener the result. Like the other continue_...() functions, it returns true if the job goes on. */
static bool continue_fetch(struct account_resolver *r, struct resolver_job *job)
{
    const char *reason = job->error != NULL ? job->error : "the resolver does not know the account";
    enum status failure = STATUS_NOT_AUTHORIZED;
    bool is_gone = r->used != NULL && json_object_get(r->used, job->key) == NULL;

    if (job->claims == NULL && r->used == NULL && !job->has_asked) {
        job->has_asked = true;
        if (job->network == RESOLVER_BACKGROUND)
            move_job(job, &r->pausing);
        else
            send_job_later(job, &r->pausing, (uint64_t)r->trust.resolver.timeout_ns);
        if (job->queue != NULL && !fair_queue_add(&r->waiting, &job->item, job->network, 0))
            send_job(job);
        if (r->waiting.count > RESOLVER_FETCHES_MAX)
            send_job(job_of(fair_queue_take_last(&r->waiting)));
        return true;
    }
    if (job->slow.is_refused || (job->has_asked && !job->is_answered && job->error == NULL)) {
        failure = STATUS_AUTH_UNAVAILABLE;
        reason = "the resolver got no response";
        note_problem(r, "fetch", job->key);
    }
    r->listener.fetched(r->listener.arg, job->key, is_gone ? NULL : job->claims, failure, reason);
    return false;
}

bool resolver_fetch(struct account_resolver *r, const char *key, uint64_t network)
{
    json_t *token = NULL;

    if (!nkey_is_valid(NKEY_ACCOUNT, key))
        return false;
    if (r->used != NULL && (token = json_object_get(r->used, key)) == NULL) {
        token = json_object_get(preload_of(r), key);
        if (token != NULL && json_object_set(r->used, key, token) != 0)
            return false;
    }
    return begin_job(r, JOB_FETCH, key, token, network);
}

/* --- the exchange of all tokens ---------------------------------------------------------------- */

/* Publishes the next tokens of an answer to PACK, and after the last one an empty message. <pending> is SIZE_MAX if the
 * answer is abandoned. A node that still has <missed> tokens does not answer, since its own lookups would wait behind
 * the answer on the route. */
static bool continue_pack(struct account_resolver *r, struct resolver_job *job)
{
    struct bytes rest = buffer_bytes(&job->out);
    size_t pending = r->missed.len > 0 ? SIZE_MAX : 0;

    while (rest.len > 0 && pending != SIZE_MAX && !job->out.has_failed)
        pending = publish(r, job->reply, "", bytes_take_until(&rest, '\0'));
    if (job->out.has_failed || job->error != NULL)
        /* Omit the empty message, or the receiver would think that it has all tokens. */
        pending = SIZE_MAX;
    buffer_fini(&job->out);
    if (job->is_unfinished && pending != SIZE_MAX) {
        send_job_later(job, &r->pausing, PACK_PAUSE_NS + pending * PACK_PAUSE_NS_PER_BYTE);
        return true;
    }
    if (pending != SIZE_MAX)
        publish(r, job->reply, "", bytes_of("", 0));
    for (size_t i = 0; i < RESOLVER_PACKS_MAX; i++)
        r->packs[i] = r->packs[i] == job ? NULL : r->packs[i];
    return false;
}

/* False if there are too many, or the sender's last request is still being answered. */
static bool add_pack(struct account_resolver *r, struct resolver_job *job)
{
    struct resolver_job **place = NULL;

    for (size_t i = 0; i < RESOLVER_PACKS_MAX; i++) {
        if (r->packs[i] == NULL)
            place = &r->packs[i];
        else if (bytes_equal(r->packs[i]->reply, job->reply))
            return false;
    }
    if (place != NULL)
        *place = job;
    return place != NULL;
}

/* Returns a number that changes with the other servers that have a full resolver. 0: there are none. */
static uint64_t sum_responders(struct account_resolver *r)
{
    struct receivers_view receivers = find_receivers(r, PACK_SUBJECT);

    return is_type(r, FULL) && receivers.has_queue ? receivers.links_sum : 0;
}

const char *resolver_find_problem(const struct account_resolver *r)
{
    if (r == NULL || shard_view(r->home).now_ns >= r->failing_until_ns)
        return NULL;
    return r->problem;
}

bool resolver_is_ready(struct account_resolver *r)
{
    return r == NULL || shard_view(r->home).now_ns >= r->ready_ns || sum_responders(r) == 0;
}

/* Called for each token of a sync. Returns true if the backlog has no room for it. A nats-server sends its tokens at
 * its own pace, and asking for all of them again would block its route again. So we keep only the key, and
 * ask_for_missed() looks the token up later, at the pace of the disk. */
static bool is_put_off(struct account_resolver *r, const struct resolver_job *job)
{
    r->is_receiving = true;
    r->sync_ns = shard_view(r->home).now_ns;
    if (r->backlog_bytes < RESOLVER_BACKLOG_BYTES_MAX / 2 || !nkey_is_valid(NKEY_ACCOUNT, job->key))
        return false;
    buffer_put_str(&r->missed, job->key);
    return true;
}

static void ask_for_missed(struct account_resolver *r)
{
    while (!r->is_receiving && r->missed.len > 0 && r->missed_asked < SYNC_LOOKUPS_MAX) {
        struct bytes key = bytes_after(buffer_bytes(&r->missed), r->missed.len - NKEY_TEXT_LEN);
        struct resolver_job *job = new_job(r, JOB_MERGE, key, bytes_of("", 0), bytes_of("", 0));

        if (job == NULL)
            return;
        if (r->missed.has_failed)
            r->has_dropped = true;
        if ((r->missed.len -= NKEY_TEXT_LEN) == 0)
            buffer_fini(&r->missed);
        r->missed_asked++;
        job->has_asked = true;
        job->slow.network = FOR_SYNC;
        look_up(r, job);
    }
}

/* The answer to PACK has ended. This job repeats until the missed tokens have been looked up. Only its first run clears
 * <is_receiving>. */
static bool continue_sync_end(struct account_resolver *r, struct resolver_job *job)
{
    r->is_receiving &= job->has_asked;
    job->has_asked = true;
    if (r->missed.len > 0 || r->missed_asked > 0) {
        send_job_later(job, &r->pausing, SYNC_CHECK_NS);
        return true;
    }
    r->is_synced = !r->has_dropped;
    r->has_dropped = false;
    if (r->is_synced && r->ready_ns != 0) {
        log_event(
            LOG_INFO, "resolver.synced", "after_ms=%llu",
            (unsigned long long)((shard_view(r->home).now_ns + RESOLVER_READY_NS - r->ready_ns) /
                                 CLOCK_NS_PER_MS));
        r->ready_ns = 0;
    }
    return false;
}

/* Runs every SYNC_CHECK_NS, with our hash in job->out. Sends PACK after each interval, and when the set of other full
 * resolvers has changed. It first waits for the previous answer to end, because a nats-server continues that answer
 * even over a new route. */
static bool continue_sync(struct account_resolver *r, struct resolver_job *job)
{
    uint64_t responders = sum_responders(r);
    uint64_t pause_ns = r->is_synced ? (uint64_t)r->trust.resolver.interval_ns : SYNC_RETRY_NS;

    r->is_receiving &= shard_view(r->home).now_ns - r->sync_ns < SYNC_RETRY_NS;
    if (r->is_receiving || r->missed.len > 0 || r->missed_asked > 0) {
        if (responders != r->responders)
            r->has_dropped = true;
    } else {
        if (responders != 0 &&
            (responders != r->responders || shard_view(r->home).now_ns - r->sync_ns >= pause_ns)) {
            r->sync_ns = shard_view(r->home).now_ns;
            r->is_synced = false;
            request(r, PACK_SUBJECT, "PACK", buffer_bytes(&job->out));
        }
        r->responders = responders;
    }
    buffer_fini(&job->out);
    send_job_later(job, &r->pausing, SYNC_CHECK_NS);
    return true;
}

/* --- changes ----------------------------------------------------------------------------------- */

/* A valid token applies even if it could not be stored: it may revoke a user. */
static void end_update(struct account_resolver *r, struct resolver_job *job)
{
    const char *cache = r->trust.resolver.type == RESOLVER_CACHE ? " cache" : "";
    char status[512];

    if (r->used != NULL)
        job->is_skipped = json_object_get(preload_of(r), job->key) == NULL;
    if (job->claims != NULL && !job->is_skipped) {
        if (r->used != NULL &&
            json_object_set_new(r->used, job->key, json_string(job->claims->token)) != 0)
            job->error = "out of memory";
        r->listener.changed(r->listener.arg, job->claims);
    }
    if (job->error != NULL && job->claims != NULL)
        note_problem(r, "store", job->key);
    if (job->error != NULL) {
        snprintf(status, sizeof status, "jwt update%s resulted in error - %s", cache, job->error);
    } else if (!job->is_skipped && job->claims != NULL && job->claims->flaw != NULL) {
        snprintf(status, sizeof status, "jwt updated%s, but a part is unusable - %s", cache,
                 job->claims->flaw);
    } else {
        snprintf(status, sizeof status, job->is_skipped ? "jwt update%s skipped" : "jwt updated%s",
                 cache);
    }
    if (job->error != NULL)
        log_ratelimited(LOG_WARN, "resolver.refused", "account=\"%s\" reason=\"%s\"", job->key,
                        job->error);
    if (job->reply.len > 0)
        answer(job, job->key[0] != '\0' ? job->key : "n/a", status);
}

static void end_delete(struct account_resolver *r, struct resolver_job *job)
{
    size_t count = job->out.len / NKEY_TEXT_LEN;
    char status[256];

    for (size_t i = 0; i < count; i++) {
        snprintf(status, sizeof status, "%.*s", NKEY_TEXT_LEN, job->out.data + i * NKEY_TEXT_LEN);
        r->listener.removed(r->listener.arg, status, true);
    }
    if (job->error == NULL) {
        snprintf(status, sizeof status, "deleted %zu accounts", count);
    } else if (job->failures > 0) {
        snprintf(status, sizeof status, "deleted %zu accounts, failed for %u - %s",
                 count - job->failures, job->failures, job->error);
    } else {
        snprintf(status, sizeof status, "delete accounts request by %s failed - %s", job->key,
                 job->error);
    }
    log_event(job->error == NULL ? LOG_INFO : LOG_WARN, "resolver.delete", "result=\"%s\"", status);
    answer(job, "", status);
}

static void on_worked(struct task *task, struct shard *shard)
{
    struct resolver_job *job = (struct resolver_job *)task;
    struct account_resolver *r = job->resolver;
    bool goes_on = false;

    if (job->kind == JOB_MERGE && job->slow.network == FOR_SYNC)
        r->sync_ns = shard_view(shard).now_ns;
    if (job->kind == JOB_MERGE && job->has_asked) {
        r->missed_asked--;
        if (job->in.len == 0) { /* nobody has answered: the next sync begins anew */
            r->has_dropped = true;
            buffer_fini(&r->missed);
        }
    }
    if (job->slow.is_refused)
        job->error = "out of memory or threads";
    if (job->kind == JOB_PACK)
        goes_on = continue_pack(r, job);
    else if ((goes_on = job->is_unfinished))
        send_job(job);
    else if (job->kind == JOB_FETCH)
        goes_on = continue_fetch(r, job);
    else if (job->kind == JOB_SYNC)
        goes_on = continue_sync(r, job);
    else if (job->kind == JOB_SYNC_END)
        goes_on = continue_sync_end(r, job);
    else if (job->kind == JOB_DELETE)
        end_delete(r, job);
    else if (job->kind == JOB_MERGE || job->kind == JOB_UPDATE)
        end_update(r, job);
    else if (job->kind == JOB_LOOKUP && !job->out.has_failed)
        publish(r, job->reply, "", buffer_bytes(&job->out));
    else if (job->error == NULL && !job->out.has_failed)
        answer(job, NULL, NULL);
    if (!goes_on)
        end_job(job);
    ask_for_waiting(r);
    ask_for_missed(r);
}

void resolver_reload(struct account_resolver *r)
{
    json_t *preload = preload_of(r);
    const char *key;
    json_t *token;
    void *next;

    json_object_foreach_safe(r->used, next, key, token)
    {
        if (json_object_get(preload, key) != NULL)
            continue;
        r->listener.removed(r->listener.arg, key, false);
        json_object_del(r->used, key);
    }
    json_object_foreach(preload, key, token)
    {
        const json_t *before = json_object_get(r->used != NULL ? r->used : r->preloaded, key);
        bool is_needed = r->used == NULL || before != NULL
                             ? !json_equal(before, token)
                             : r->listener.is_in_use(r->listener.arg, key);

        if (is_needed && ((r->used != NULL && json_object_set(r->used, key, token) != 0) ||
                          !begin_job(r, JOB_MERGE, key, token, 0)))
            log_ratelimited(LOG_ERROR, "resolver.preload_failed",
                            "account=%s reason=\"out of memory\"", key);
    }
    json_decref(r->preloaded);
    r->preloaded = json_incref(preload);
}

/* --- receiving --------------------------------------------------------------------------------- */

static void begin_request(struct account_resolver *r, struct resolver_job *job)
{
    if (job->kind == JOB_UPDATE && !is_type(r, FULL)) {
        struct nats_jwt jwt = {0};

        /* Only to learn the key; the thread for the disk reports a bad token. */
        if (job->key[0] == '\0')
            resolver_job_peek(job, buffer_bytes(&job->in), &jwt);
        nats_jwt_fini(&jwt);
        job->is_skipped = !r->listener.is_in_use(r->listener.arg, job->key);
    }
    if ((job->kind == JOB_PACK && !add_pack(r, job)) ||
        (job->kind == JOB_MERGE && is_put_off(r, job)))
        end_job(job);
    else
        send_job(job);
}

static bool on_message(struct node_subscription *sub, const struct event *message)
{
    const struct request_subscription *s = (struct request_subscription *)sub;
    struct account_resolver *r = s->resolver;
    struct bytes in = bytes_after(message->payload, message->header_len);
    struct bytes from_wildcard = bytes_after(message->subject, strcspn(sub->pattern, "*"));
    struct bytes key = bytes_take_until(&from_wildcard, '.');
    size_t room = RESOLVER_BACKLOG_BYTES_MAX;
    struct resolver_job *job = NULL;
    enum job_kind kind = s->kind;

    if (kind == JOB_ANSWER && is_type(r, FULL) && bytes_equal_str(key, "PACK")) {
        kind = in.len > 0 ? JOB_MERGE : JOB_SYNC_END;
        key = bytes_take_until(&in, '|');
        /* Keep a fifth of the backlog for pushes and other requests. */
        room -= room / 5;
    } else if (kind == JOB_ANSWER) {
        take_answer(r, key, in);
        return true;
    }
    if (r->backlog_bytes < room)
        job = new_job(r, kind, key, in, message->reply);
    if (job == NULL) {
        if (kind == JOB_MERGE)
            r->has_dropped = true;
        lost_count(r->home, &(struct lost){.reason = LOSS_SYSTEM_BUSY,
                                           .count = 1,
                                           .account = r->system,
                                           .subject = message->subject});
        return true;
    }
    job->bytes = sizeof *job + job->in.cap + message->reply.len;
    r->backlog_bytes += job->bytes;
    job->slow.network = kind != s->kind ? FOR_SYNC : FOR_REQUESTS;
    begin_request(r, job);
    return true;
}

/* --- start and end ----------------------------------------------------------------------------- */

static bool subscribe(struct account_resolver *r)
{
    snprintf(r->inbox, sizeof r->inbox, "$SYS._INBOX.%s.CLAIMS.*", shard_view(r->home).server_id);
    for (size_t i = 0; i < SUBJECTS; i++) {
        const struct request_subject *s = &subjects[i];

        r->subs[i] = (struct request_subscription){
            .sub = {.shard = r->home,
                    .account = r->system,
                    .pattern = s->pattern != NULL ? s->pattern : r->inbox,
                    .queue = s->kind == JOB_PACK ? PACK_QUEUE : NULL,
                    .on_message = on_message},
            .resolver = r,
            .kind = s->kind};
        if (is_type(r, s->types) && !node_subscribe(&r->subs[i].sub))
            return false;
    }
    return true;
}

struct account_resolver *resolver_open(struct shard *home, const struct resolver_listener *listener)
{
    struct shard_view view = shard_view(home);
    const struct operator_trust *trust = trust_of(view.options->auth);
    struct account_resolver *r = calloc(1, sizeof *r);

    if (r == NULL)
        return NULL;
    r->home = home;
    r->listener = *listener;
    r->ready_ns = shard_view(home).now_ns + RESOLVER_READY_NS;
    r->system = view.system_account;
    buffer_init(&r->missed, (size_t)RESOLVER_MISSED_MAX * NKEY_TEXT_LEN);
    r->trust = (struct operator_trust){
        .keys = json_incref(trust->keys), .key = r->operator_key, .resolver = trust->resolver};
    snprintf(r->operator_key, sizeof r->operator_key, "%s", trust->key);
    if (is_type(r, DIRECTORY))
        snprintf(r->system_key, sizeof r->system_key, "%s", view.options->auth->system_account);
    if ((trust->resolver.type == RESOLVER_MEMORY && (r->used = json_object()) == NULL) ||
        !resolver_io_open(&r->io, view.loop, view.options, r->system_key) ||
        (r->system != NULL && !subscribe(r)) ||
        (is_type(r, DIRECTORY) && !begin_job(r, JOB_SYNC, "", NULL, 0))) {
        resolver_close(r);
        return NULL;
    }
    if (is_type(r, DIRECTORY))
        resolver_reload(r);
    return r;
}

static void free_jobs(struct job_queue *queue)
{
    for (struct resolver_job *job = queue->oldest, *newer; job != NULL; job = newer) {
        newer = job->newer;
        http_get_cancel(job->get);
        move_job(job, NULL);
        free_job(&job->slow.task);
    }
}

void resolver_close(struct account_resolver *r)
{
    if (r == NULL)
        return;
    for (size_t i = 0; i < SUBJECTS; i++)
        node_unsubscribe(&r->subs[i].sub);
    free_jobs(&r->asking);
    free_jobs(&r->pausing);
    resolver_io_close(&r->io);
    buffer_fini(&r->missed);
    json_decref(r->used);
    json_decref(r->preloaded);
    json_decref(r->trust.keys);
    free(r);
}
