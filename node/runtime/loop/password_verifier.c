#include "node/runtime/loop/password_verifier.h"

#include "lib/base/secret.h"
#include "lib/net/address.h"
#include "node/auth/credentials.h"
#include "node/auth/token_keys.h"
#include "node/broker/api/task.h"
#include "node/broker/login/login.h"
#include "node/broker/shard/broker.h"
#include "node/runtime/loop/worker.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#define KEYS_CHECK_SECONDS 0.1

struct verification {
    struct slow_task slow; /* first */
    struct password_thread *thread;
    uint64_t cid;
    const struct user *user; /* the answer, if the password is right */
    char *hash;
    char *given;
    char *name;
    /* Only for a token. <user> then begins as a placeholder that keeps the issuer alive, and verify_token() replaces
     * it. */
    struct token_login token;
    struct login_refusal refusal; /* why the token is wrong */
    uint64_t fetched_ns;          /* of the issuer's keys, before the check */
    ev_timer keys_timer;          /* runs while the token waits for a fetch */
};

static struct slow_task *slow_task_of(struct password_check *check)
{
    return (struct slow_task *)((char *)check - offsetof(struct slow_task, check));
}

static void post_result(struct password_check *check)
{
    struct slow_task *slow = slow_task_of(check);

    slow->is_refused = check->result == PASSWORD_REFUSED;
    worker_post(worker_of(slow->shard), &slow->task);
}

static void verification_free(struct task *task)
{
    struct verification *v = (struct verification *)task;

    user_unref(v->user);
    free(v->hash);
    free(v->name);
    secret_free(v->given);
    free(v);
}

/* --- the result ------------------------------------------------------------------------------- */

static enum status status_of(enum password_result result)
{
    if (result == PASSWORD_RIGHT)
        return STATUS_OK;
    return result == PASSWORD_REFUSED ? STATUS_AUTH_UNAVAILABLE : STATUS_NOT_AUTHORIZED;
}

/* Once an address has too many failed logins, its other passwords are not checked any more. Its tokens are, because
 * some of them may be renewals. */
static void refuse_others_if_blocked(const struct verification *v)
{
    struct shard *shard = v->slow.shard;

    if (v->slow.check.result == PASSWORD_WRONG && v->token.issuer == nullptr &&
        !address_limits_allow_login(&shard->broker->address_limits, shard->options,
                                    v->slow.check.item.network, shard->now_ns))
        password_thread_refuse(v->thread, v->slow.check.item.network, nullptr);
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
    v->token.wall_ns = broker_wall_ns(v->slow.shard);
    if (!keys->has_fetch_failed &&
        password_thread_add(v->thread, &v->slow.check, v->slow.check.item.network))
        return;
    /* The token may be right, so let the client try again. */
    v->slow.check.result = PASSWORD_REFUSED;
    post_result(&v->slow.check);
}

/* Returns true if no key verifies the token, which now waits for a fetch of jwks_url. The identity provider may just
 * have rotated its keys. So the token is only wrong if a fetch that began after the login has not brought the key. */
static bool wait_for_keys(struct verification *v)
{
    if (v->slow.check.result != PASSWORD_WRONG || v->refusal.kind != REFUSAL_NO_KEY ||
        v->token.issuer->keys->url == NULL)
        return false;
    if (v->fetched_ns >= v->token.now_ns) {
        if (v->token.issuer->keys->has_fetch_failed)
            v->slow.check.result = PASSWORD_REFUSED;
        return false;
    }
    v->token.issuer->keys->is_wanted = true;
    ev_timer_init(&v->keys_timer, check_again_if_fetched, KEYS_CHECK_SECONDS, KEYS_CHECK_SECONDS);
    v->keys_timer.data = v;
    ev_timer_start(worker_of(v->slow.shard)->loop, &v->keys_timer);
    return true;
}

/* On the worker's thread. */
static void report_verdict(struct task *task, struct shard *shard)
{
    struct verification *v = (struct verification *)task;

    if (!v->slow.is_abandoned && wait_for_keys(v))
        return;
    if (!v->slow.is_abandoned) {
        login_answer(shard, v->cid, status_of(v->slow.check.result), v->user, &v->refusal);
        refuse_others_if_blocked(v);
    }
    verification_free(&v->slow.task);
}

/* On the thread for tokens. */
static bool verify_token(struct password_check *check)
{
    struct verification *v = (struct verification *)slow_task_of(check);
    const struct user *user;

    v->token.token = v->given;
    user = tokens_log_in(&v->token, &v->refusal);
    if (user != NULL) {
        user_unref(v->user);
        v->user = user;
    }
    return user != NULL;
}

/* --- new passwords, on the worker's thread ---------------------------------------------------- */

static struct verification *begin_verification(void *arg, struct shard *shard, uint64_t cid,
                                               const struct credentials_result *claim)
{
    struct password_verifier *verifier = arg;
    struct peer *p = shard_find(shard, cid);
    struct verification *v = calloc(1, sizeof *v);
    const char *name = claim->name != NULL ? claim->name : "";

    if (v == NULL)
        return NULL;
    v->slow.task = (struct task){.done = report_verdict, .discard = verification_free};
    v->thread = claim->token != NULL ? &verifier->token_thread : &verifier->thread;
    v->slow.shard = shard;
    v->slow.login_bytes = sizeof *v + strlen(claim->given) + strlen(name);
    v->cid = cid;
    v->user = user_ref(claim->user);
    v->hash = bytes_dup(bytes_of_str(claim->hash));
    v->given = bytes_dup(bytes_of_str(claim->given));
    v->name = bytes_dup(bytes_of_str(name));
    v->slow.check.name = v->name;
    v->slow.check.hash = v->hash;
    v->slow.check.given = v->given;
    v->slow.check.done = post_result;
    if (claim->token != NULL) {
        v->token = *claim->token;
        v->fetched_ns = v->token.issuer->keys->fetched_ns;
        v->slow.check.verify = verify_token;
    }
    if (v->hash == NULL || v->given == NULL || v->name == NULL ||
        !password_thread_add(v->thread, &v->slow.check, address_network(p->ip))) {
        verification_free(&v->slow.task);
        return NULL;
    }
    if (v->slow.check.is_known_wrong)
        login_count_wrong_password(p);
    return v;
}

static void abandon_verification(struct verification *v)
{
    bool waits_for_keys = ev_is_active(&v->keys_timer);

    ev_timer_stop(worker_of(v->slow.shard)->loop, &v->keys_timer);
    if (waits_for_keys || password_thread_cancel(v->thread, &v->slow.check))
        verification_free(&v->slow.task);
    else
        v->slow.is_abandoned = true; /* report_verdict() frees it */
}

/* --- tasks ------------------------------------------------------------------------------------ */

static bool work_on_task(struct password_check *check)
{
    struct slow_task *slow = slow_task_of(check);

    if (!slow->is_abandoned)
        slow->work(&slow->task);
    return true;
}

static void begin_work(struct shard *from, struct slow_task *slow)
{
    struct password_verifier *verifier = from->password_verifier.arg;
    struct password_thread *thread =
        slow->uses_disk ? &verifier->disk_thread : &verifier->token_thread;

    slow->shard = from;
    slow->check = (struct password_check){
        .hash = "", .verify = work_on_task, .result = PASSWORD_REFUSED, .done = post_result};
    if (!password_thread_add(thread, &slow->check, slow->network))
        post_result(&slow->check);
}

size_t password_verifier_login_bytes(const struct login *login)
{
    if (login->verification == NULL)
        return 0;
    return login->has_task ? login->task->login_bytes : login->verification->slow.login_bytes;
}

void password_verifier_attach(struct password_verifier *password_verifier, struct shard *shard)
{
    shard->callbacks.work = begin_work;
    shard->password_verifier = (struct verify_callbacks){
        .arg = password_verifier, .begin = begin_verification, .abandon = abandon_verification};
}

/* --- start and stop -------------------------------------------------------------------------- */

void password_verifier_init(struct password_verifier *password_verifier)
{
    password_thread_init(&password_verifier->thread, PASSWORD_VERIFIER_QUEUE_MAX, 0);
    password_thread_init(&password_verifier->token_thread, PASSWORD_VERIFIER_TOKENS_MAX, 0);
    password_thread_init(&password_verifier->disk_thread, UINT32_MAX, 0);
}

void password_verifier_stop(struct password_verifier *password_verifier)
{
    password_thread_stop(&password_verifier->thread);
    password_thread_stop(&password_verifier->token_thread);
    password_thread_stop(&password_verifier->disk_thread);
}

void password_verifier_fini(struct password_verifier *password_verifier)
{
    struct password_check *check;

    while ((check = password_thread_take(&password_verifier->thread)) != NULL ||
           (check = password_thread_take(&password_verifier->disk_thread)) != NULL ||
           (check = password_thread_take(&password_verifier->token_thread)) != NULL)
        slow_task_of(check)->task.discard(&slow_task_of(check)->task);
    password_thread_fini(&password_verifier->thread);
    password_thread_fini(&password_verifier->token_thread);
    password_thread_fini(&password_verifier->disk_thread);
}
