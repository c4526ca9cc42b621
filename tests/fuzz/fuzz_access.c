/* fuzz_access: logins to the HTTP API of a lookup daemon.
 *
 * The input is a script of steps that end with '~' (play.h). The first letter of a step:
 *
 *     /       a request: the step is its path and query, and then a line "name:value" for each header
 *     B       a request whose header Authorization has the rest as "user:password"
 *     U       the rest is a configuration with "users", which is only read
 *
 * Each request is served once. A caller becomes a user only with that user's secret. The linker replaces the four
 * functions of the HTTP server that logins need. */
#include "lib/base/log.h"
#include "lookupd/console/access/access.h"
#include "tests/fuzz/play.h"

#include <assert.h>
#include <sodium.h>

#define SCRIPT_MAX 1024
#define TOKEN "0123456789abcdef"
#define HASH_OF_SESAME "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
const char *__wrap_http_exchange_ip(const struct http_exchange *exchange);
struct http_wait *__wrap_http_exchange_wait(struct http_exchange *exchange,
                                            const struct http_wait_callbacks *callbacks);
void __wrap_http_wait_end(struct http_wait *wait);
void __wrap_http_exchange_set_owner(struct http_exchange *exchange, const void *owner);

static const struct users users = {
    .items = {{.name = "admin", .password = HASH_OF_SESAME, .token = "", .role = ROLE_OPERATOR},
              {.name = "ali", .password = "secret", .token = "", .role = ROLE_VIEWER},
              {.name = "prometheus", .password = "", .token = TOKEN, .role = ROLE_VIEWER}},
    .count = 3};

static struct access tested;
static struct http_request request;
static struct http_wait_callbacks waiting;
static const char *served_user; /* "": none; NULL: the request waits */

const char *__wrap_http_exchange_ip(const struct http_exchange *exchange)
{
    (void)exchange;
    return "192.0.2.7";
}

struct http_wait *__wrap_http_exchange_wait(struct http_exchange *exchange,
                                            const struct http_wait_callbacks *callbacks)
{
    (void)exchange;
    waiting = *callbacks;
    return (struct http_wait *)&waiting;
}

void __wrap_http_wait_end(struct http_wait *wait)
{
    (void)wait;
    waiting.answer(waiting.arg, &request, NULL);
}

void __wrap_http_exchange_set_owner(struct http_exchange *, const void *)
{
}

static void note_caller(void *arg, const struct api_caller *caller,
                        const struct http_request *served, struct http_exchange *exchange)
{
    (void)arg, (void)served, (void)exchange;
    assert(served_user == NULL);
    assert((caller->login == LOGIN_RIGHT) == (caller->role != ROLE_NONE));
    served_user = caller->name;
}

static void send_request(struct bytes text)
{
    request = (struct http_request){.method = HTTP_GET, .query = bytes_take_until(&text, '\n')};
    request.path = bytes_take_until(&request.query, '?');
    while (text.len > 0 && request.header_count < HTTP_HEADERS_MAX) {
        struct http_header *header = &request.headers[request.header_count++];

        header->value = bytes_take_until(&text, '\n');
        header->name = bytes_take_until(&header->value, ':');
    }
    served_user = NULL;
    access_serve(&tested, &request, NULL);
    while (served_user == NULL)
        ev_run(tested.loop, EVRUN_ONCE);
}

static void send_password(struct bytes login)
{
    char text[2 * SCRIPT_MAX] = "/nodes\nAuthorization:Basic ";
    size_t len = strlen(text);

    sodium_bin2base64(text + len, sizeof text - len, (const uint8_t *)login.data, login.len,
                      sodium_base64_VARIANT_ORIGINAL);
    send_request(bytes_of_str(text));
    assert(
        served_user[0] == '\0' ||
        bytes_equal_str(login, text_equal(served_user, "admin") ? "admin:sesame" : "ali:secret"));
}

static void ignore_complaint(void *arg, struct conf_place place, const char *text)
{
    (void)arg, (void)place, (void)text;
}

static void read_users(struct bytes text)
{
    struct conf_error error;
    struct conf *conf = conf_read_text(text, NULL, &error);

    if (conf == NULL)
        return;
    users_free(users_read(conf_find(conf_root(conf), "users"),
                          &(struct users_listener){.complain = ignore_complaint}));
    conf_free(conf);
}

static void run_step(struct bytes text)
{
    if (text.data[0] == '/')
        send_request(text);
    else if (bytes_skip(&text, "B"))
        send_password(text);
    else if (bytes_skip(&text, "U"))
        read_users(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > SCRIPT_MAX)
        return 0;
    log_open(&(struct log_options){.level = LOG_ERROR});
    access_open(&tested, ev_default_loop(0), &(struct access_callbacks){.serve = note_caller});
    access_set_users(&tested, &users, ROLE_NONE);
    play(bytes_of((const char *)data, size), run_step);
    access_close(&tested);
    return 0;
}
