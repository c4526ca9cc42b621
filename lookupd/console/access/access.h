/* access: finds out who sends an HTTP request, before it is answered.
 *
 *     http_server --> access_serve() --> callbacks.serve(caller)
 *                          |                 ^
 *                          +-- bcrypt thread-+       the first login with a bcrypt password takes about 0.1 s
 *
 * Once a password has fitted its hash, it is known (lib/login/known_passwords.h). So a client that sends its password
 * with each request costs one check. A wrong password always costs one.
 *
 * Guessing    Wrong passwords are limited (lib/login/login_limits.h), and checking their hashes uses at most a quarter
 *             of one core. Unknown names take as long as those of users. But they share one limit, so after twenty
 *             of them the status shows which names exist.
 * Ownership   Owns the thread. The users belong to the caller.
 * Threads     The loop's thread.
 * Limits      ACCESS_CHECKS_MAX passwords wait for the thread. Beyond that, the network with the most has one
 *             refused. */
#ifndef NATTER_LOOKUPD_CONSOLE_ACCESS_ACCESS_H
#define NATTER_LOOKUPD_CONSOLE_ACCESS_ACCESS_H

#include "lib/login/login_limits.h"
#include "lib/login/password_thread.h"
#include "lib/net/http/server.h"
#include "lookupd/console/access/users.h"

#define ACCESS_CHECKS_MAX 256

struct access_callbacks {
    /* Answers the request. caller->name is valid until it returns. */
    void (*serve)(void *arg, const struct api_caller *caller, const struct http_request *request,
                  struct http_exchange *exchange);
    void *arg;
};

struct login;

struct access {
    struct ev_loop *loop;
    struct access_callbacks callbacks;
    const struct users *users; /* never NULL */
    enum api_role public_role;
    struct login_limits limits;
    struct password_thread thread;
    ev_async woken;       /* signals results */
    pthread_mutex_t lock; /* protects <finished> */
    struct login *finished;
};

/* Call access_set_users() before the first request. */
void access_open(struct access *access, struct ev_loop *loop,
                 const struct access_callbacks *callbacks);

/* Call it after all connections have closed. */
void access_close(struct access *access);

/* From now on these are the users. They must live until the next call. Callers without a login have
 * <public_role>. */
void access_set_users(struct access *access, const struct users *users, enum api_role public_role);

/* The serve() of the HTTP server. <arg> is the struct access. The struct user of a login becomes the owner of its
 * connection (http_exchange_set_owner()). */
void access_serve(void *arg, const struct http_request *request, struct http_exchange *exchange);

#endif
