/* password_thread: a thread that checks passwords against bcrypt hashes.
 *
 * A bcrypt check takes as long as the operator has chosen, far too long for an event loop. The caller embeds a
 * struct password_check, and done() tells it the result:
 *
 *     password_thread_add(&thread, &check, network);   -->   check.done(&check), on the thread
 *
 * Networks take turns, and so do the user names in each (fair_queue.h): a thousand logins from one address delay other
 * clients by one check at most, and a thousand with one name delay other users at that address by one. An unknown name
 * has its own turn too, or the order of the results would show which users exist.
 *
 * A password that has fitted its hash is remembered (known_passwords.h), and then accepted at once. So a thousand
 * clients with the same password need one check. A wrong password is not remembered, but the checks that are waiting
 * with the same name and password share its result, so clients with an old password do not delay the others.
 *
 * Once a password is known, the delay alone tells a client that its guess is wrong. So the caller must count a check
 * with <is_known_wrong> as a failed login at once, although it answers only after done().
 *
 * Ownership  It owns its thread, which starts with the first password. The caller owns the checks and their texts,
 *            which must stay valid until done().
 * Threads    password_thread_init(), _stop(), _take() and _fini() on one thread, the others on any.
 * Limits     <queue_max> passwords wait. Beyond that, the network with the most waiting passwords has one refused. */
#ifndef NATTER_LIB_LOGIN_PASSWORD_THREAD_H
#define NATTER_LIB_LOGIN_PASSWORD_THREAD_H

#include "lib/login/fair_queue.h"
#include "lib/login/known_passwords.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

enum password_result {
    PASSWORD_WRONG,
    PASSWORD_RIGHT,
    PASSWORD_REFUSED /* not checked: too many others were waiting */
};

struct password_check {
    struct fair_item item;         /* first; in the queue */
    struct password_digest digest; /* set by password_thread_add() */
    const char *hash;
    const char *given;
    const char *name; /* the user name that has selected <hash>, as the client sent it; or NULL */
    /* If set, the thread calls it in place of bcrypt, and remembers nothing. Returns whether <given> is right. */
    bool (*verify)(struct password_check *check);
    bool is_known_wrong; /* set by password_thread_add(): another password has fitted <hash> */
    enum password_result result;
    /* Called on the thread, or within another function if the password is known or refused. */
    void (*done)(struct password_check *check);
};

struct password_thread {
    pthread_mutex_t lock; /* protects everything below */
    pthread_cond_t changed;
    struct fair_queue queue;
    struct known_passwords known;
    uint32_t queue_max;
    uint32_t rest; /* see password_thread_init() */
    bool is_stopping;
    bool has_thread;
    pthread_t thread;
};

/* After a wrong password, the thread rests for <rest> times the CPU time of the check. With 3, wrong passwords
 * use at most a quarter of one core. */
void password_thread_init(struct password_thread *thread, uint32_t queue_max, uint32_t rest);

/* Queues a check for a client from <network> (address_network() in lib/net/address.h). False if the thread cannot be
 * started or is stopping, or when out of memory; then done() is not called. */
bool password_thread_add(struct password_thread *thread, struct password_check *check,
                         uint64_t network);

/* Removes a check that nobody waits for any more, so that the caller can free it. False if it is too late: done() has
 * been called, or will be. */
bool password_thread_cancel(struct password_thread *thread, struct password_check *check);

/* Refuses the waiting checks from <network> against <hash>, or against any hash if that is NULL. Call it after too many
 * wrong passwords, which would otherwise all be checked. */
void password_thread_refuse(struct password_thread *thread, uint64_t network, const char *hash);

/* Forgets all known passwords. Call it when the hashes may have changed. */
void password_thread_forget(struct password_thread *thread);

/* Ends the thread after the current check. Afterwards done() is not called any more. */
void password_thread_stop(struct password_thread *thread);

/* Removes a check that was still waiting when the thread stopped, so that the caller can free it. NULL: none. */
struct password_check *password_thread_take(struct password_thread *thread);

/* Call it after password_thread_stop(), with an empty queue. */
void password_thread_fini(struct password_thread *thread);

#endif
