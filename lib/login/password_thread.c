#include "lib/login/password_thread.h"

#include "lib/base/bytes.h"
#include "lib/base/clock.h"
#include "lib/base/text.h"
#include "lib/login/password.h"

#include <assert.h>
#include <string.h>
#include <time.h>

static struct password_check *check_of(struct fair_item *item)
{
    return (struct password_check *)item; /* its first member */
}

static void finish(struct password_check *check, enum password_result result)
{
    check->result = result;
    check->done(check);
}

/* Finishes all items of a list. */
static void finish_all(struct fair_item *item, enum password_result result)
{
    while (item != NULL) {
        struct fair_item *next = item->next;

        finish(check_of(item), result);
        item = next;
    }
}

/* --- on the thread ---------------------------------------------------------------------------- */

/* Waits for the next password. NULL when the thread is stopping. */
static struct password_check *wait_for_check(struct password_thread *thread)
{
    struct password_check *check = NULL;

    pthread_mutex_lock(&thread->lock);
    while (thread->queue.count == 0 && !thread->is_stopping)
        pthread_cond_wait(&thread->changed, &thread->lock);
    if (!thread->is_stopping)
        check = check_of(fair_queue_take(&thread->queue));
    pthread_mutex_unlock(&thread->lock);
    return check;
}

/* Returns early when the thread is stopping. */
static void rest(struct password_thread *thread, uint64_t ns)
{
    uint64_t until_ns = clock_now_ns() + ns;
    struct timespec until = {.tv_sec = (time_t)(until_ns / CLOCK_NS_PER_SEC),
                             .tv_nsec = (long)(until_ns % CLOCK_NS_PER_SEC)};

    pthread_mutex_lock(&thread->lock);
    while (!thread->is_stopping && clock_now_ns() < until_ns)
        pthread_cond_timedwait(&thread->changed, &thread->lock, &until);
    pthread_mutex_unlock(&thread->lock);
}

/* All unknown users have the same decoy hash. If different names shared a wrong result, two of them would be refused
 * faster if neither exists. */
static bool has_same_result(const struct fair_item *item, const void *key)
{
    const struct password_check *waiting = (const struct password_check *)item;
    const struct password_check *checked = key;

    return memcmp(&waiting->digest, &checked->digest, sizeof checked->digest) == 0 &&
           (checked->result == PASSWORD_RIGHT || text_equal(waiting->name, checked->name));
}

/* Remembers the password if it is right. Returns the waiting checks that have the same result, linked by <next>. */
static struct fair_item *share_result(struct password_thread *thread,
                                      const struct password_check *check)
{
    struct fair_item *same;

    pthread_mutex_lock(&thread->lock);
    if (check->result == PASSWORD_RIGHT)
        known_passwords_add(&thread->known, &check->digest);
    same = fair_queue_take_all(&thread->queue, has_same_result, check);
    pthread_mutex_unlock(&thread->lock);
    return same;
}

static void *check_passwords(void *arg)
{
    struct password_thread *thread = arg;
    struct password_check *check;

    while ((check = wait_for_check(thread)) != NULL) {
        uint64_t before_ns = clock_thread_ns();
        bool is_right = check->verify != NULL ? check->verify(check)
                                              : password_fits_hash(check->hash, check->given);
        uint64_t spent_ns = clock_thread_ns() - before_ns;
        enum password_result result = is_right ? PASSWORD_RIGHT : PASSWORD_WRONG;
        struct fair_item *same;

        check->result = result;
        same = check->verify == NULL ? share_result(thread, check) : NULL;
        check->done(check); /* may free it */
        finish_all(same, result);
        if (!is_right && thread->rest > 0)
            rest(thread, spent_ns * thread->rest);
    }
    return NULL;
}

/* --- on other threads ------------------------------------------------------------------------- */

bool password_thread_add(struct password_thread *thread, struct password_check *check,
                         uint64_t network)
{
    struct password_check *refused = NULL;
    bool is_running;
    bool is_known;

    check->item.lane = NULL;
    if (check->verify == NULL)
        known_passwords_digest(&thread->known, check->hash, check->given, &check->digest);
    pthread_mutex_lock(&thread->lock);
    if (!thread->has_thread && !thread->is_stopping)
        thread->has_thread = pthread_create(&thread->thread, NULL, check_passwords, thread) == 0;
    is_running = thread->has_thread && !thread->is_stopping;
    is_known =
        is_running && check->verify == NULL && known_passwords_has(&thread->known, &check->digest);
    check->is_known_wrong = check->verify == NULL && !is_known &&
                            known_passwords_has_hash(&thread->known, &check->digest);
    if (is_running && !is_known) {
        const char *user = text_is_set(check->name) ? check->name : check->hash;

        is_running =
            fair_queue_add(&thread->queue, &check->item, network, bytes_hash(bytes_of_str(user)));
        pthread_cond_signal(&thread->changed);
        if (thread->queue.count > thread->queue_max)
            refused = check_of(fair_queue_take_last(&thread->queue));
    }
    pthread_mutex_unlock(&thread->lock);
    if (is_known)
        finish(check, PASSWORD_RIGHT);
    if (refused != NULL)
        finish(refused, PASSWORD_REFUSED);
    return is_running;
}

bool password_thread_cancel(struct password_thread *thread, struct password_check *check)
{
    bool was_waiting;

    pthread_mutex_lock(&thread->lock);
    was_waiting = fair_queue_remove(&thread->queue, &check->item) != NULL;
    pthread_mutex_unlock(&thread->lock);
    return was_waiting;
}

static bool is_like(const struct fair_item *item, const void *key)
{
    const struct password_check *waiting = (const struct password_check *)item;
    const struct password_check *like = key;

    return item->network == like->item.network &&
           (like->hash == nullptr || strcmp(waiting->hash, like->hash) == 0);
}

void password_thread_refuse(struct password_thread *thread, uint64_t network, const char *hash)
{
    const struct password_check like = {.item.network = network, .hash = hash};
    struct fair_item *refused;

    pthread_mutex_lock(&thread->lock);
    refused = fair_queue_take_all(&thread->queue, is_like, &like);
    pthread_mutex_unlock(&thread->lock);
    finish_all(refused, PASSWORD_REFUSED);
}

void password_thread_forget(struct password_thread *thread)
{
    pthread_mutex_lock(&thread->lock);
    known_passwords_clear(&thread->known);
    pthread_mutex_unlock(&thread->lock);
}

/* --- start and stop --------------------------------------------------------------------------- */

void password_thread_init(struct password_thread *thread, uint32_t queue_max, uint32_t rest)
{
    pthread_condattr_t attributes;

    *thread = (struct password_thread){.queue_max = queue_max, .rest = rest};
    known_passwords_init(&thread->known);
    pthread_mutex_init(&thread->lock, NULL);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC); /* that of clock_now_ns() */
    pthread_cond_init(&thread->changed, &attributes);
    pthread_condattr_destroy(&attributes);
}

void password_thread_stop(struct password_thread *thread)
{
    pthread_mutex_lock(&thread->lock);
    thread->is_stopping = true;
    pthread_cond_signal(&thread->changed);
    pthread_mutex_unlock(&thread->lock);
    if (thread->has_thread)
        pthread_join(thread->thread, NULL);
    thread->has_thread = false;
}

struct password_check *password_thread_take(struct password_thread *thread)
{
    return check_of(fair_queue_take(&thread->queue));
}

void password_thread_fini(struct password_thread *thread)
{
    assert(thread->queue.count == 0 && !thread->has_thread);
    known_passwords_fini(&thread->known);
    pthread_cond_destroy(&thread->changed);
    pthread_mutex_destroy(&thread->lock);
}
