#include "node/runtime/loop/password_verifier.h"

#include "lib/base/clock.h"
#include "lib/base/secret.h"
#include "lib/net/address.h"
#include "node/auth/credentials.h"
#include "node/auth/token_keys.h"
#include "node/broker/login/login.h"
#include "node/broker/login/task.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/peer.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/worker.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>

#define KEYS_LOOK_SECONDS 0.1

struct verification {
    struct command command; /* first: posts the result to the worker */
    struct password_check check;
    struct password_thread *thread;
    struct worker *worker;
    uint64_t cid;
    bool is_abandoned;       /* the client has disconnected */
    const struct user *user; /* the answer, if the password is right */
    char *hash;
    char *given;
    struct token_login
        token;           /* if it is a token: <user> keeps its issuer until the check replaces it */
    const char *reason;  /* why the token is wrong */
    uint64_t fetched_ns; /* of the issuer's keys, before the check */
    ev_timer keys_timer; /* runs while the token waits for a fetch */
};

static struct verification *verification_of(struct password_check *check)
{
    return (struct verification *)((char *)check - offsetof(struct verification, check));
}

static void verification_free(struct verification *v)
{
    user_unref(v->user);
    free(v->hash);
    secret_free(v->given);
    free(v);
}

/* --- the result ------------------------------------------------------------------------------- */

static enum status status_of(enum password_result result)
{
    switch (result) {
    case PASSWORD_RIGHT:
        return STATUS_OK;
    case PASSWORD_REFUSED:
        return STATUS_NOT_JUDGED;
    case PASSWORD_WRONG:
        break;
    }
    return STATUS_NOT_AUTHORIZED;
}

/* Once an address has too many failed logins, its other passwords are not checked any more. */
static void refuse_others_if_blocked(const struct verification *v)
{
    struct shard *shard = &v->worker->shard;

    if (v->check.result == PASSWORD_WRONG &&
        !address_limits_allow_login(&shard->broker->address_limits, shard->options,
                                    v->check.item.network, shard->now_ns))
        password_thread_refuse_like(v->thread, &v->check);
}

static void post_verdict(struct password_check *check)
{
    struct verification *v = verification_of(check);

    worker_post(v->worker, &v->command);
}

static void check_again_if_fetched(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct verification *v = timer->data;
    const struct token_keys *keys = v->token.issuer->keys;

    (void)events;
    if (keys->fetched_ns == v->fetched_ns)
        return;
    ev_timer_stop(loop, timer);
    v->fetched_ns = keys->fetched_ns;
    v->token.wall_ns = broker_wall_ns(&v->worker->shard);
    if (!keys->has_fetch_failed && password_thread_add(v->thread, &v->check, v->check.item.network))
        return;
    v->check.result = PASSWORD_REFUSED; /* the token may be right, so let the client try again */
    post_verdict(&v->check);
}

/* A key is only unknown if a fetch that began after the login has not brought it. */
static bool wait_for_keys(struct verification *v)
{
    if (v->check.result != PASSWORD_WRONG || v->reason != jwt_result_text(JWT_UNKNOWN_KEY) ||
        v->token.issuer->keys->url == NULL)
        return false;
    if (v->fetched_ns >= v->token.now_ns) {
        if (v->token.issuer->keys->has_fetch_failed)
            v->check.result = PASSWORD_REFUSED;
        return false;
    }
    v->token.issuer->keys->is_wanted = true;
    ev_timer_init(&v->keys_timer, check_again_if_fetched, KEYS_LOOK_SECONDS, KEYS_LOOK_SECONDS);
    v->keys_timer.data = v;
    ev_timer_start(v->worker->loop, &v->keys_timer);
    return true;
}

/* On the worker's thread. */
static void report_verdict(struct worker *worker, struct command *command)
{
    struct verification *v = (struct verification *)command;

    if (!v->is_abandoned && wait_for_keys(v))
        return;
    if (!v->is_abandoned) {
        worker->shard.now_ns = clock_now_ns();
        login_answer(&worker->shard, v->cid, status_of(v->check.result), v->user, v->reason);
        refuse_others_if_blocked(v);
    }
    verification_free(v);
}

/* On the thread for tokens. */
static bool verify_token(struct password_check *check)
{
    struct verification *v = verification_of(check);
    const struct user *user;

    v->token.token = v->given;
    user = tokens_log_in(&v->token, &v->reason);
    if (user != NULL) {
        user_unref(v->user);
        v->user = user;
    }
    return user != NULL;
}

/* --- new passwords, on the worker's thread ---------------------------------------------------- */

static struct verification *verification_new(struct password_thread *thread, struct worker *worker,
                                             uint64_t cid, const struct credentials_result *claim)
{
    struct verification *v = calloc(1, sizeof *v);

    if (v == NULL)
        return NULL;
    v->command.run = report_verdict;
    v->thread = thread;
    v->worker = worker;
    v->cid = cid;
    v->user = user_ref(claim->user);
    v->hash = bytes_dup(bytes_of_str(claim->hash));
    v->given = bytes_dup(bytes_of_str(claim->given));
    v->check.hash = v->hash;
    v->check.given = v->given;
    v->check.done = post_verdict;
    if (claim->token != NULL) {
        v->token = *claim->token;
        v->fetched_ns = v->token.issuer->keys->fetched_ns;
        v->check.verify = verify_token;
    }
    if (v->hash != NULL && v->given != NULL)
        return v;
    verification_free(v);
    return NULL;
}

static struct verification *begin_verification(void *arg, struct shard *shard, uint64_t cid,
                                               const struct credentials_result *claim)
{
    struct password_verifier *verifier = arg;
    struct password_thread *thread =
        claim->token != NULL ? &verifier->token_thread : &verifier->thread;
    struct worker *worker = (struct worker *)shard; /* its first member */
    struct verification *v = verification_new(thread, worker, cid, claim);

    if (v == NULL ||
        password_thread_add(thread, &v->check, address_network(shard_find(shard, cid)->ip)))
        return v;
    verification_free(v);
    return NULL;
}

static void abandon_verification(struct verification *v)
{
    bool waits_for_keys = ev_is_active(&v->keys_timer);

    ev_timer_stop(v->worker->loop, &v->keys_timer);
    if (waits_for_keys || password_thread_cancel(v->thread, &v->check))
        verification_free(v);
    else
        v->is_abandoned = true; /* report_verdict() frees it */
}

/* --- tasks ------------------------------------------------------------------------------------ */

/* The runtime's part of a task. */
struct carrier {
    struct password_check check; /* first */
    struct command command;
    struct password_verifier *verifier;
    struct worker *to;
    struct task *task;
};

static_assert(sizeof(struct carrier) <= TASK_RUNTIME_WORDS * sizeof(uint64_t), "it fits a task");

static struct carrier *carrier_of(struct command *command)
{
    return (struct carrier *)((char *)command - offsetof(struct carrier, command));
}

/* A peer may still point to the task, so it is only freed at the very end. */
static void discard_later(struct carrier *c)
{
    c->command.next = atomic_exchange(&c->verifier->discarded, &c->command);
}

static void finish_task(struct worker *worker, struct command *command)
{
    struct carrier *c = carrier_of(command);

    worker->shard.now_ns = clock_now_ns();
    c->task->is_refused = c->check.result == PASSWORD_REFUSED;
    if (c->verifier->is_stopped)
        discard_later(c);
    else
        c->task->done(c->task, &worker->shard);
}

static bool work_on_task(struct password_check *check)
{
    struct task *task = ((struct carrier *)check)->task;

    if (!task->is_abandoned)
        task->work(task);
    return true;
}

static void post_task(struct password_check *check)
{
    struct carrier *c = (struct carrier *)check;

    if (c->verifier->is_stopped)
        discard_later(c);
    else
        worker_post(c->to, &c->command);
}

static void send_task(void *arg, struct shard *from, struct task *task, unsigned to)
{
    struct carrier c = {.check = {.hash = "", .verify = work_on_task, .done = post_task},
                        .command.run = finish_task,
                        .verifier = arg,
                        .to = (struct worker *)from - from->index + to,
                        .task = task};
    struct password_check *check = memcpy(task->of_runtime, &c, sizeof c);

    if (task->work != NULL) {
        if (password_thread_add(task->uses_disk ? &c.verifier->disk_thread
                                                : &c.verifier->token_thread,
                                check, task->network))
            return;
        check->result = PASSWORD_REFUSED;
    }
    post_task(check);
}

struct verify_callbacks password_verifier_callbacks(struct password_verifier *password_verifier)
{
    return (struct verify_callbacks){.arg = password_verifier,
                                     .begin = begin_verification,
                                     .abandon = abandon_verification,
                                     .send = send_task};
}

/* --- start and stop -------------------------------------------------------------------------- */

void password_verifier_init(struct password_verifier *password_verifier)
{
    *password_verifier = (struct password_verifier){.is_stopped = false};
    password_thread_init(&password_verifier->thread, PASSWORD_VERIFIER_QUEUE_MAX, 0);
    password_thread_init(&password_verifier->token_thread, PASSWORD_VERIFIER_TOKENS_MAX, 0);
    password_thread_init(&password_verifier->disk_thread, UINT32_MAX, 0);
}

void password_verifier_forget(struct password_verifier *password_verifier)
{
    password_thread_forget(&password_verifier->thread);
}

void password_verifier_stop(struct password_verifier *password_verifier)
{
    password_verifier->is_stopped = true;
    password_thread_stop(&password_verifier->thread);
    password_thread_stop(&password_verifier->token_thread);
    password_thread_stop(&password_verifier->disk_thread);
}

void password_verifier_fini(struct password_verifier *password_verifier)
{
    struct password_check *check;

    while ((check = password_thread_take(&password_verifier->thread)) != NULL ||
           (check = password_thread_take(&password_verifier->disk_thread)) != NULL ||
           (check = password_thread_take(&password_verifier->token_thread)) != NULL) {
        if (check->verify == work_on_task)
            discard_later((struct carrier *)check);
        else
            verification_free(verification_of(check));
    }
    for (struct command *command = password_verifier->discarded, *next; command != NULL;
         command = next) {
        struct task *task = carrier_of(command)->task;

        next = command->next;
        task->discard(task);
    }
    password_thread_fini(&password_verifier->thread);
    password_thread_fini(&password_verifier->token_thread);
    password_thread_fini(&password_verifier->disk_thread);
}
