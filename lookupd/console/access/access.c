#include "lookupd/console/access/access.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/secret.h"
#include "lib/login/password.h"
#include "lib/net/address.h"
#include "lib/net/http/authorization.h"
#include "lookupd/console/api/endpoints.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define REST 3 /* see password_thread_init() */

/* A password that is being checked against a bcrypt hash. */
struct login {
    struct password_check check;
    struct access *access;
    struct http_wait *wait; /* NULL: the connection has closed */
    struct login *next;     /* in the list of results */
    char *hash;
    char *name;
    char *password;
};

static void login_free(struct login *login)
{
    free(login->hash);
    free(login->name);
    secret_free(login->password);
    free(login);
}

/* --- callers ---------------------------------------------------------------------------------- */

/* A caller without credentials. */
static struct api_caller anonymous_caller(const struct access *access)
{
    bool has_users = users_are_required(access->users);

    return (struct api_caller){.login = LOGIN_NONE,
                               .role = has_users ? access->public_role : ROLE_VIEWER,
                               .name = "",
                               .has_users = has_users};
}

static struct api_caller caller_of(const struct user *user)
{
    return (struct api_caller){.login = LOGIN_RIGHT,
                               .role = user->role,
                               .name = user->name,
                               .has_users = true,
                               .accounts = user->accounts,
                               .account_count = user->account_count};
}

/* Answers a request with wrong credentials (LOGIN_WRONG), or with some that were not checked (LOGIN_LIMITED). <user> is
 * the user whose name was given, or NULL. */
static void refuse(struct access *access, enum api_login login, const struct user *user,
                   const struct http_request *request, struct http_exchange *exchange)
{
    struct api_caller caller = {.login = login, .name = "", .has_users = true};

    /* Do not log an unknown name: it may be a password in the wrong place. */
    log_ratelimited(LOG_WARN, "http.login_failed", "ip=%s user=\"%s\" reason=\"%s\"",
                    http_exchange_ip(exchange), user == NULL ? "?" : user->name,
                    login == LOGIN_WRONG ? "wrong credentials" : "too many failed logins");
    access->callbacks.serve(access->callbacks.arg, &caller, request, exchange);
}

/* <user> is NULL for a request without credentials. */
static void admit(struct access *access, const struct user *user,
                  const struct http_request *request, struct http_exchange *exchange)
{
    struct api_caller caller = user != nullptr ? caller_of(user) : anonymous_caller(access);

    http_exchange_set_owner(exchange, user);
    access->callbacks.serve(access->callbacks.arg, &caller, request, exchange);
}

/* --- passwords -------------------------------------------------------------------------------- */

/* All names that are not configured count as one. */
static struct bytes limited_name(const struct user *user)
{
    return bytes_of_str(user == NULL ? "" : user->name);
}

static bool may_log_in(const struct access *access, const struct user *user,
                       const struct http_exchange *exchange)
{
    return login_limits_allow(&access->limits, address_network(http_exchange_ip(exchange)),
                              limited_name(user), clock_now_ns());
}

/* Answers once the password has been compared. After too many failures, nobody learns whether it was right. */
static void finish_login(struct access *access, const struct user *user, bool is_right,
                         const struct http_request *request, struct http_exchange *exchange)
{
    if (!may_log_in(access, user, exchange)) {
        refuse(access, LOGIN_LIMITED, user, request, exchange);
    } else if (is_right) {
        admit(access, user, request, exchange);
    } else {
        login_limits_note_failure(&access->limits, address_network(http_exchange_ip(exchange)),
                                  limited_name(user), clock_now_ns());
        refuse(access, LOGIN_WRONG, user, request, exchange);
    }
}

/* --- passwords with a bcrypt hash ------------------------------------------------------------- */

/* On the thread: passes the result to the loop. */
static void on_checked(struct password_check *check)
{
    struct login *login = (struct login *)check; /* its first member */
    struct access *access = login->access;

    pthread_mutex_lock(&access->lock);
    login->next = access->finished;
    access->finished = login;
    pthread_mutex_unlock(&access->lock);
    ev_async_send(access->loop, &access->woken);
}

static void answer_login(void *arg, const struct http_request *request,
                         struct http_exchange *exchange)
{
    struct login *login = arg;
    struct access *access = login->access;
    const struct user *user = users_find_name(access->users, login->name);
    /* A reload may have changed the user meanwhile. */
    bool is_right = login->check.result == PASSWORD_RIGHT && user != NULL &&
                    strcmp(user->password, login->hash) == 0;

    if (login->check.is_known_wrong) /* start_check() has counted it */
        refuse(access, LOGIN_WRONG, user, request, exchange);
    else if (login->check.result == PASSWORD_REFUSED)
        refuse(access, LOGIN_LIMITED, user, request, exchange);
    else
        finish_login(access, user, is_right, request, exchange);
    if (login->check.result == PASSWORD_WRONG && !may_log_in(access, user, exchange))
        password_thread_refuse(&access->thread, login->check.item.network, login->hash);
}

static void forget_login(void *arg)
{
    struct login *login = arg;

    login->wait = NULL;
    if (password_thread_cancel(&login->access->thread, &login->check))
        login_free(login); /* otherwise on_woken() does it */
}

static struct login *take_finished(struct access *access)
{
    struct login *finished;

    pthread_mutex_lock(&access->lock);
    finished = access->finished;
    access->finished = NULL;
    pthread_mutex_unlock(&access->lock);
    return finished;
}

static void on_woken(struct ev_loop *loop, ev_async *watcher, int events)
{
    struct access *access = watcher->data;
    struct login *next;

    (void)loop;
    (void)events;
    for (struct login *login = take_finished(access); login != NULL; login = next) {
        next = login->next;
        if (login->wait != NULL)
            http_wait_end(login->wait);
        login_free(login);
    }
}

static struct login *login_new(struct access *access, const char *hash,
                               const struct http_credentials *credentials)
{
    struct login *login = calloc(1, sizeof *login);

    if (login == NULL)
        return NULL;
    login->access = access;
    login->hash = bytes_dup(bytes_of_str(hash));
    login->name = bytes_dup(bytes_of_str(credentials->user));
    login->password = bytes_dup(bytes_of_str(credentials->secret));
    login->check.hash = login->hash;
    login->check.given = login->password;
    login->check.name = login->name;
    login->check.done = on_checked;
    if (login->hash != NULL && login->name != NULL && login->password != NULL)
        return login;
    login_free(login);
    return NULL;
}

/* Checks the password on the thread, and answers then. False if that is not possible now. */
static bool start_check(struct access *access, const char *hash,
                        const struct http_credentials *credentials, struct http_exchange *exchange)
{
    struct login *login = login_new(access, hash, credentials);
    const struct http_wait_callbacks callbacks = {
        .answer = answer_login, .gone = forget_login, .arg = login};

    if (login == NULL)
        return false;
    login->wait = http_exchange_wait(exchange, &callbacks);
    if (login->wait == NULL) {
        login_free(login);
        return false;
    }
    if (!password_thread_add(&access->thread, &login->check,
                             address_network(http_exchange_ip(exchange)))) {
        login->check.result = PASSWORD_REFUSED;
        on_checked(&login->check);
    }
    if (login->check.is_known_wrong)
        login_limits_note_failure(&access->limits, login->check.item.network,
                                  bytes_of_str(login->name), clock_now_ns());
    return true;
}

/* --- requests --------------------------------------------------------------------------------- */

/* The user whose password is checked instead, if there is no user with that name. NULL if all users have tokens. */
static const struct user *find_decoy(const struct users *users)
{
    const struct user *decoy = NULL;

    for (uint32_t i = 0; i < users->count; i++) {
        const struct user *user = &users->items[i];

        if (password_is_hash(user->password))
            return user;
        if (user->password[0] != '\0')
            decoy = user;
    }
    return decoy;
}

static void check_password(struct access *access, const struct http_credentials *credentials,
                           const struct http_request *request, struct http_exchange *exchange)
{
    const struct user *user = users_find_name(access->users, credentials->user);
    const struct user *checked = user != NULL ? user : find_decoy(access->users);
    char decoy[PASSWORD_HASH_SIZE];

    if (!may_log_in(access, user, exchange)) {
        refuse(access, LOGIN_LIMITED, user, request, exchange);
    } else if (checked != NULL && password_is_hash(checked->password)) {
        password_make_decoy(checked->password, decoy);
        if (!start_check(access, user != NULL ? user->password : decoy, credentials, exchange))
            refuse(access, LOGIN_LIMITED, user, request, exchange);
    } else {
        bool is_right = checked != NULL && secret_is_equal(checked->password, credentials->secret);

        finish_login(access, user, is_right && user != NULL, request, exchange);
    }
}

/* Consul's clients send their token in a header of their own, or in a parameter. */
static void read_credentials(const struct http_request *request, struct http_credentials *out)
{
    char text[512];
    struct bytes token;

    http_authorization_read(request, out);
    if (out->kind == HTTP_CREDENTIALS_NONE &&
        http_request_header(request, "X-Consul-Token", &token) && token.len > 0)
        out->kind = http_authorization_read_token(token, out);
    if (out->kind == HTTP_CREDENTIALS_NONE &&
        bytes_start_with(request->path, bytes_of_str("/v1/")) &&
        http_request_parameter(request, "token", text, sizeof text) == HTTP_PARAMETER_FOUND &&
        text[0] != '\0')
        out->kind = http_authorization_read_token(bytes_of_str(text), out);
    explicit_bzero(text, sizeof text);
}

void access_serve(void *arg, const struct http_request *request, struct http_exchange *exchange)
{
    /* Only the console has paths that need no login. */
    static const struct api_module *const console[] = {&console_api, NULL};
    struct access *access = arg;
    struct http_credentials credentials = {.kind = HTTP_CREDENTIALS_NONE};
    const struct user *user;

    /* A proxy sends the requests of several users over one connection. */
    http_exchange_set_owner(exchange, nullptr);
    if (users_are_required(access->users) && api_needed_role(console, request) > ROLE_NONE &&
        !api_is_logged_out(request))
        read_credentials(request, &credentials);
    if (credentials.kind == HTTP_CREDENTIALS_NONE)
        admit(access, nullptr, request, exchange);
    else if (credentials.kind == HTTP_CREDENTIALS_PASSWORD)
        check_password(access, &credentials, request, exchange);
    else if (credentials.kind == HTTP_CREDENTIALS_TOKEN &&
             (user = users_find_token(access->users, credentials.secret)) != NULL)
        admit(access, user, request, exchange);
    else
        refuse(access, LOGIN_WRONG, NULL, request, exchange);
    explicit_bzero(&credentials, sizeof credentials);
}

/* --- start and stop --------------------------------------------------------------------------- */

void access_open(struct access *access, struct ev_loop *loop,
                 const struct access_callbacks *callbacks)
{
    static const struct users none;

    *access = (struct access){.loop = loop, .callbacks = *callbacks, .users = &none};
    pthread_mutex_init(&access->lock, NULL);
    password_thread_init(&access->thread, ACCESS_CHECKS_MAX, REST);
    ev_async_init(&access->woken, on_woken);
    access->woken.data = access;
    ev_async_start(loop, &access->woken);
}

void access_close(struct access *access)
{
    struct password_check *check;
    struct login *next;

    password_thread_stop(&access->thread);
    while ((check = password_thread_take(&access->thread)) != NULL)
        login_free((struct login *)check);
    for (struct login *login = access->finished; login != NULL; login = next) {
        next = login->next;
        assert(login->wait == NULL);
        login_free(login);
    }
    password_thread_fini(&access->thread);
    ev_async_stop(access->loop, &access->woken);
    pthread_mutex_destroy(&access->lock);
    login_limits_fini(&access->limits);
}

void access_set_users(struct access *access, const struct users *users, enum api_role public_role)
{
    access->users = users;
    access->public_role = public_role;
    password_thread_forget(&access->thread);
}
