/* Logins over HTTP. HASH is of "sesame", with the lowest cost. */
#include "lookupd/console/access/access.h"

#include "tests/unit/net/http/http_client.h"

#include <sched.h>
#include <sodium.h>
#include <stdio.h>

#define HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC"
#define OTHER_HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NO8UlrYcW05FiuCj/SxsFO/ZtiN9.mNzy"
#define TOKEN "0123456789abcdef"

static struct access tested;
static struct users users = {
    .items = {{.name = "admin", .password = HASH, .token = "", .role = ROLE_OPERATOR},
              {.name = "ali", .password = "secret", .token = "", .role = ROLE_VIEWER},
              {.name = "prometheus", .password = "", .token = TOKEN, .role = ROLE_VIEWER}},
    .count = 3};

/* Answers with what is known about the caller. */
static void describe_caller(void *arg, const struct api_caller *caller,
                            const struct http_request *request, struct http_exchange *exchange)
{
    static const char *const logins[] = {"none", "right", "wrong", "limited"};
    static const char *const roles[] = {"nothing", "discovery", "viewer", "operator"};
    char text[100];
    int len = snprintf(text, sizeof text, "[%s %s %s]", logins[caller->login], roles[caller->role],
                       caller->name);

    (void)arg;
    (void)request;
    http_exchange_answer(exchange,
                         &(struct http_answer){.status = 200, .body = bytes_of(text, (size_t)len)});
}

static void begin(void)
{
    const struct access_callbacks callbacks = {.serve = describe_caller};

    http_client_set_up(&(struct http_server_callbacks){
        .serve = access_serve, .refuse = write_error_body, .arg = &tested});
    access_open(&tested, loop, &callbacks);
    access_set_users(&tested, &users, ROLE_NONE);
}

static void end(void)
{
    http_server_close(server);
    server = NULL;
    access_close(&tested);
    http_client_tear_down();
}

TestSuite(access, .init = begin, .fini = end, .timeout = 300);

static void send_request(int fd, const char *path, const char *scheme, const char *credentials)
{
    char request[512];

    snprintf(request, sizeof request, "GET %s HTTP/1.1\r\nHost: a\r\n%s%s%s%s\r\n", path,
             scheme == NULL ? "" : "Authorization: ", scheme == NULL ? "" : scheme,
             scheme == NULL ? "" : credentials, scheme == NULL ? "" : "\r\n");
    send_text(fd, request);
}

/* Receives a whole answer and returns its body. */
static const char *receive_answer(int fd)
{
    static char answer[1024];
    size_t len = 0;

    do {
        cr_assert_eq(receive_bytes(fd, 1), RECEIVED_ALL, "after %.*s", (int)len, answer);
        answer[len++] = received_text[0];
        answer[len] = '\0';
    } while (answer[len - 1] != ']');
    return strchr(answer, '[');
}

static const char *basic(const char *user, const char *password)
{
    static char text[256];
    char pair[128];
    int len = snprintf(pair, sizeof pair, "%s:%s", user, password);

    sodium_bin2base64(text, sizeof text, (const unsigned char *)pair, (size_t)len,
                      sodium_base64_VARIANT_ORIGINAL);
    return text;
}

static const char *log_in(const char *user, const char *password)
{
    int fd = dial();

    send_request(fd, "/nodes", "Basic ", basic(user, password));
    return receive_answer(fd);
}

static const char *ask(const char *path, const char *scheme, const char *credentials)
{
    int fd = dial();

    send_request(fd, path, scheme, credentials);
    return receive_answer(fd);
}

Test(access, users_log_in_with_passwords_and_tokens)
{
    cr_expect_str_eq(log_in("ali", "secret"), "[right viewer ali]");
    cr_expect_str_eq(log_in("ali", "secreT"), "[wrong nothing ]");
    cr_expect_str_eq(log_in("admin", "sesame"), "[right operator admin]");
    cr_expect_str_eq(log_in("admin", "sesamf"), "[wrong nothing ]");
    cr_expect_str_eq(log_in("admin", HASH), "[wrong nothing ]");
    cr_expect_str_eq(log_in("nobody", "sesame"), "[wrong nothing ]");
    cr_expect_str_eq(log_in("nobody", "secret"), "[wrong nothing ]");
    cr_expect_str_eq(log_in("prometheus", TOKEN), "[wrong nothing ]");
    cr_expect_str_eq(log_in(TOKEN, ""), "[right viewer prometheus]");
    cr_expect_str_eq(ask("/nodes", "Bearer ", TOKEN), "[right viewer prometheus]");
    cr_expect_str_eq(ask("/nodes", "Bearer ", "0123456789abcdeF"), "[wrong nothing ]");
    cr_expect_str_eq(ask("/nodes", "Digest ", "x"), "[wrong nothing ]");
    cr_expect_str_eq(ask("/nodes", NULL, NULL), "[none nothing ]");
}

/* Counts the slow checks. */
bool __real_password_fits_hash(const char *hash, const char *given);
bool __wrap_password_fits_hash(const char *hash, const char *given);
static _Atomic unsigned begun;
static _Atomic unsigned checked;
static _Atomic bool is_held; /* the thread waits before the next check */

bool __wrap_password_fits_hash(const char *hash, const char *given)
{
    begun++;
    while (is_held)
        sched_yield();
    checked++;
    return __real_password_fits_hash(hash, given);
}

static unsigned waiting_passwords(void)
{
    unsigned count;

    pthread_mutex_lock(&tested.thread.lock);
    count = tested.thread.queue.count;
    pthread_mutex_unlock(&tested.thread.lock);
    return count;
}

Test(access, wrong_password_always_costs_a_bcrypt_check)
{
    cr_expect_str_eq(log_in("admin", "sesamf"), "[wrong nothing ]");
    cr_expect_str_eq(log_in("nobody", "sesame"), "[wrong nothing ]");
    cr_expect_eq(checked, 2);
    for (int i = 0; i < 3; i++)
        cr_expect_str_eq(log_in("admin", "sesame"), "[right operator admin]");
    cr_expect_eq(checked, 3, "a right password costs one");
    cr_expect_str_eq(log_in("admin", "sesamf"), "[wrong nothing ]");
    cr_expect_str_eq(log_in("nobody", "sesame"), "[wrong nothing ]");
    cr_expect_eq(checked, 5);
}

Test(access, probes_are_answered_without_looking_at_credentials)
{
    cr_expect_str_eq(ask("/livez", "Basic ", basic("admin", "wrong")), "[none nothing ]");
    cr_expect_not(tested.thread.has_thread);
}

Test(access, reading_can_be_public)
{
    static const struct users nobody;

    access_set_users(&tested, &users, ROLE_VIEWER);
    cr_expect_str_eq(ask("/nodes", NULL, NULL), "[none viewer ]");
    cr_expect_str_eq(log_in("ali", "wrong"), "[wrong nothing ]");
    access_set_users(&tested, &nobody, ROLE_NONE);
    cr_expect_str_eq(ask("/nodes", NULL, NULL), "[none viewer ]");
    cr_expect_str_eq(log_in("ali", "wrong"), "[none viewer ]", "there is nothing to compare with");
}

Test(access, many_wrong_passwords_block_one_user)
{
    for (int i = 0; i < LOGIN_FAILURES_MAX; i++)
        cr_assert_str_eq(log_in("ali", "wrong"), "[wrong nothing ]");
    cr_expect_str_eq(log_in("ali", "wrong"), "[limited nothing ]");
    cr_expect_str_eq(log_in("ali", "secret"), "[limited nothing ]");
    cr_expect_str_eq(log_in("admin", "sesame"), "[right operator admin]");
    cr_expect_str_eq(ask("/nodes", "Bearer ", TOKEN), "[right viewer prometheus]");
}

Test(access, invented_names_do_not_lift_the_limit_of_a_user)
{
    char name[32];

    for (int i = 0; i < LOGIN_FAILURES_MAX; i++)
        cr_assert_str_eq(log_in("ali", "wrong"), "[wrong nothing ]");
    tested.thread.rest = 0;
    for (int i = 0; i < 3 * LOGIN_FAILURES_MAX; i++) {
        snprintf(name, sizeof name, "user-%d", i);
        cr_assert_str_eq(log_in(name, "wrong"),
                         i < LOGIN_FAILURES_MAX ? "[wrong nothing ]" : "[limited nothing ]");
    }
    cr_expect_eq(table_count(&tested.limits.pairs), 2, "one for ali, and one for all others");
    cr_expect_str_eq(log_in("ali", "secret"), "[limited nothing ]");
}

Test(access, wrong_passwords_that_are_checked_together_count)
{
    int fds[LOGIN_FAILURES_MAX + 5];
    int limited = 0;

    tested.thread.rest = 0;
    is_held = true;
    for (int i = 0; i < LOGIN_FAILURES_MAX + 5; i++) {
        fds[i] = dial();
        send_request(fds[i], "/nodes", "Basic ", basic("admin", (char[]){(char)('a' + i), 0}));
    }
    while (begun + waiting_passwords() < LOGIN_FAILURES_MAX + 5)
        turn();
    is_held = false;
    while (checked < LOGIN_FAILURES_MAX + 5) /* before the first result is used */
        sched_yield();
    for (int i = 0; i < LOGIN_FAILURES_MAX + 5; i++)
        limited += strcmp(receive_answer(fds[i]), "[limited nothing ]") == 0;
    cr_expect_eq(limited, 5);
}

/* A known password is accepted at once, so a client that gets no answer has learnt that its guess is wrong. */
Test(access, guesses_at_a_known_password_count_before_their_checks)
{
    int fds[LOGIN_FAILURES_MAX];

    tested.thread.rest = 0;
    cr_assert_str_eq(log_in("admin", "sesame"), "[right operator admin]");
    is_held = true;
    for (int i = 0; i < LOGIN_FAILURES_MAX; i++) {
        fds[i] = dial();
        send_request(fds[i], "/nodes", "Basic ", basic("admin", (char[]){(char)('a' + i), 0}));
    }
    while (begun - 1 + waiting_passwords() < LOGIN_FAILURES_MAX)
        turn();
    cr_expect_str_eq(log_in("admin", "sesame"), "[limited nothing ]");
    is_held = false;
    for (int i = 0; i < LOGIN_FAILURES_MAX; i++)
        cr_expect_str_eq(receive_answer(fds[i]), "[wrong nothing ]");
}

Test(access, each_name_costs_one_check_whether_or_not_its_user_exists)
{
    static const char *const names[] = {"admin", "nobody", "no one"};
    int fds[6];

    tested.thread.rest = 0;
    is_held = true;
    for (int i = 0; i < 6; i++) {
        fds[i] = dial();
        send_request(fds[i], "/nodes", "Basic ", basic(names[i % 3], "old"));
    }
    while (begun == 0 || waiting_passwords() < 5)
        turn();
    is_held = false;
    for (int i = 0; i < 6; i++)
        cr_expect_str_eq(receive_answer(fds[i]), "[wrong nothing ]");
    cr_expect_eq(checked, 3);
}

Test(access, right_passwords_do_not_count_as_failures)
{
    for (int i = 0; i <= LOGIN_FAILURES_MAX; i++) {
        access_set_users(&tested, &users, ROLE_NONE); /* so that the thread checks each one */
        cr_assert_str_eq(log_in("admin", "sesame"), "[right operator admin]");
        cr_assert_str_eq(log_in("ali", "secret"), "[right viewer ali]");
    }
}

Test(access, former_password_is_refused_after_a_reload)
{
    struct users changed = users;

    cr_expect_str_eq(log_in("admin", "sesame"), "[right operator admin]");
    changed.items[0].password = OTHER_HASH;
    access_set_users(&tested, &changed, ROLE_NONE);
    cr_expect_str_eq(log_in("admin", "sesame"), "[wrong nothing ]");
    access_set_users(&tested, &users, ROLE_NONE);
}

Test(access, reload_during_a_check_counts)
{
    struct users changed = users;
    int fd = dial();

    changed.items[0].password = "other";
    send_request(fd, "/nodes", "Basic ", basic("admin", "sesame"));
    while (!tested.thread.has_thread)
        turn();
    access_set_users(&tested, &changed, ROLE_NONE); /* the result is handled in a later turn */
    cr_expect_str_eq(receive_answer(fd), "[wrong nothing ]");
    access_set_users(&tested, &users, ROLE_NONE);
}

Test(access, too_many_passwords_at_once_are_refused)
{
    int waiting = dial();

    tested.thread.rest = UINT32_MAX; /* nothing is checked after the first wrong password */
    tested.thread.queue_max = 1;
    cr_expect_str_eq(log_in("admin", "sesamf"), "[wrong nothing ]");
    send_request(waiting, "/nodes", "Basic ", basic("admin", "sesame"));
    while (tested.thread.queue.count == 0)
        turn();
    cr_expect_str_eq(log_in("admin", "sesame"), "[limited nothing ]");
    expect_nothing(waiting);
}

Test(access, client_that_leaves_during_a_check_is_forgotten)
{
    int fd = dial();

    send_request(fd, "/nodes", "Basic ", basic("admin", "sesame"));
    while (!tested.thread.has_thread)
        turn();
    /* end() closes the server, and then the thread. */
}

Test(access, unknown_user_cannot_log_in_with_the_plain_password_of_another)
{
    static struct users plain = {
        .items = {{.name = "ali", .password = "secret", .token = "", .role = ROLE_OPERATOR},
                  {.name = "prometheus", .password = "", .token = TOKEN, .role = ROLE_VIEWER}},
        .count = 2};

    access_set_users(&tested, &plain, ROLE_NONE);
    cr_expect_str_eq(log_in("nobody", "secret"), "[wrong nothing ]");
    cr_expect_str_eq(log_in("prometheus", ""), "[wrong nothing ]");
    cr_expect_str_eq(log_in("ali", "secret"), "[right operator ali]");
}

Test(access, no_password_is_right_if_all_users_have_tokens)
{
    static struct users tokens = {
        .items = {{.name = "prometheus", .password = "", .token = TOKEN, .role = ROLE_VIEWER}},
        .count = 1};

    access_set_users(&tested, &tokens, ROLE_NONE);
    cr_expect_str_eq(log_in("nobody", "x"), "[wrong nothing ]");
    cr_expect_str_eq(log_in("prometheus", "x"), "[wrong nothing ]");
}
