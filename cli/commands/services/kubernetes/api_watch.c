#include "cli/commands/services/kubernetes/api_watch.h"

#include "cli/base/report.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/base/text_file.h"
#include "lib/json/read.h"
#include "lib/json/scan.h"

#include <stdarg.h>
#include <stdlib.h>

constexpr size_t BODY_BYTES_MAX = (size_t)64 << 20;
constexpr size_t TOKEN_BYTES_MAX = (size_t)64 << 10;
constexpr uint64_t PAUSE_MS_MIN = 250; /* from the start of one request to the next, except pages */
constexpr uint64_t RETRY_AFTER_S_MAX = 60;

/* The state of a watch's thread. */
struct client {
    struct api_watch *watch;
    CURL *curl;
    struct buffer body;   /* of a page or an error, or the incomplete line of a watch */
    size_t scanned_bytes; /* of that line */
    char version[128];    /* the resourceVersion of the copy; empty: it must be listed */
    char error[sizeof(struct api_watch){}.error]; /* of the current attempt */
};

/* Notes the first error of an attempt, and returns false. */
[[gnu::format(printf, 2, 3)]] static bool fail(struct client *c, const char *format, ...)
{
    va_list arguments;

    if (c->error[0] != '\0')
        return false;
    va_start(arguments, format);
    vsnprintf(c->error, sizeof c->error, format, arguments);
    va_end(arguments);
    for (char *at = c->error; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || (unsigned char)*at > '~')
            *at = '?';
    }
    return false;
}

/* <status> is the API's object of that kind, or nullptr. */
static bool fail_with_status(struct client *c, long code, const json_t *status)
{
    /* 504 means that the version is too new, as after etcd was restored from a backup. */
    if (code == 410 || code == 504)
        c->version[0] = '\0';
    return fail(c, "status %ld %s", code, json_read_text(status, "message"));
}

/* --- the copy --------------------------------------------------------------------------------- */

static json_t *make_key(const json_t *object)
{
    const json_t *metadata = json_object_get(object, "metadata");

    return json_sprintf("%s/%s", json_read_text(metadata, "namespace"),
                        json_read_text(metadata, "name"));
}

/* Either version of the object may be nullptr. A slice can move from one Service to another. */
static void note_change(struct api_watch *watch, const json_t *before, const json_t *after)
{
    if (json_equal(before, after))
        return;
    if (before != nullptr)
        json_object_set_new(watch->changed, json_read_text(before, "service"), json_null());
    if (after != nullptr)
        json_object_set_new(watch->changed, json_read_text(after, "service"), json_null());
}

static void replace_objects(struct api_watch *watch, json_t *objects)
{
    const char *key;
    json_t *object;

    pthread_mutex_lock(&watch->lock);
    json_object_foreach(watch->objects, key, object)
        note_change(watch, object, json_object_get(objects, key));
    json_object_foreach(objects, key, object)
        note_change(watch, json_object_get(watch->objects, key), object);
    json_decref(watch->objects);
    watch->objects = json_incref(objects);
    pthread_mutex_unlock(&watch->lock);
}

static void update_object(struct api_watch *watch, const json_t *object, bool is_deleted)
{
    json_auto_t *name = make_key(object);
    json_auto_t *reduced = is_deleted ? nullptr : watch->reduce(object);
    const char *key = json_string_value(name);

    pthread_mutex_lock(&watch->lock);
    note_change(watch, json_object_get(watch->objects, key), reduced);
    if (reduced != nullptr)
        json_object_set(watch->objects, key, reduced);
    else
        json_object_del(watch->objects, key);
    pthread_mutex_unlock(&watch->lock);
}

/* --- requests --------------------------------------------------------------------------------- */

static bool set_token(struct client *c)
{
    const char *file = c->watch->server->token_file;
    const char *reason = "it is empty";
    TEXT_FILE_AUTO char *token = nullptr;

    if (file == nullptr)
        return true;
    token = text_file_read(file, TOKEN_BYTES_MAX, TEXT_FILE_REGULAR, &reason);
    if (token != nullptr)
        token[strcspn(token, " \t\r\n")] = '\0';
    if (token == nullptr || *token == '\0')
        return fail(c, "cannot read %s: %s", file, reason);
    curl_easy_setopt(c->curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    return curl_easy_setopt(c->curl, CURLOPT_XOAUTH2_BEARER, token) == CURLE_OK ||
           fail(c, "out of memory");
}

/* Sends a GET with <query>, and with the parameter <name> unless <value> is nullptr. True for a complete 200. */
static bool send_request(struct client *c, const char *query, const char *name, const char *value,
                         curl_xferinfo_callback progress)
{
    const struct api_server *server = c->watch->server;
    struct bytes base = bytes_of_str(server->url);
    struct buffer text;
    CURLcode code;
    long status = 0;
    char *url;

    buffer_fini(&c->body);
    c->scanned_bytes = 0;
    if (!set_token(c))
        return false;
    base.len -= bytes_end_with(base, "/");
    buffer_init(&text, SIZE_MAX);
    buffer_printf(&text, "%.*s%s?", BYTES_ARG(base), c->watch->path);
    daemon_url_put_argument(&text, "labelSelector", c->watch->selector);
    daemon_url_put_argument(&text, name, value);
    buffer_put_str(&text, query);
    url = buffer_finish(&text);
    curl_easy_setopt(c->curl, CURLOPT_NOPROGRESS, progress == nullptr ? 1L : 0L);
    curl_easy_setopt(c->curl, CURLOPT_XFERINFOFUNCTION, progress);
    curl_easy_setopt(c->curl, CURLOPT_XFERINFODATA, c);
    code = daemon_transfer(c->curl, url, server->ca_file, server->period_ms * 3 / 2, &c->body,
                           &status);
    free(url);
    if (c->body.has_failed)
        return fail(c, "the response is too long");
    if (code != CURLE_OK)
        return fail(c, "%s", curl_easy_strerror(code));
    if (status != 200) {
        json_auto_t *explanation = json_read(buffer_bytes(&c->body));

        return fail_with_status(c, status, explanation);
    }
    return true;
}

/* --- listing and watching --------------------------------------------------------------------- */

/* Adds the items of a page to <objects>, and returns its metadata, or nullptr if it is no list. Only one item at a time
 * becomes a tree, because a tree takes many times the memory of its text. */
static json_t *read_page(struct client *c, json_t *objects)
{
    struct bytes members[2], rest, item;

    json_scan_members(buffer_bytes(&c->body), (const char *const[]){"metadata", "items", nullptr},
                      members);
    for (rest = json_scan_inside(members[1], '['); json_scan_next(&rest, &item);) {
        json_auto_t *object = json_read(item);
        json_auto_t *key = make_key(object);

        if (object == nullptr)
            return nullptr;
        json_object_set_new(objects, json_string_value(key), c->watch->reduce(object));
    }
    return members[1].len > 0 ? json_read(members[0]) : nullptr;
}

static bool list_objects(struct client *c)
{
    json_auto_t *objects = json_object();
    json_auto_t *metadata = nullptr;
    const char *next = nullptr;

    do {
        if (!send_request(c, "limit=100", "continue", next, nullptr))
            return false;
        json_decref(metadata);
        metadata = read_page(c, objects);
        if (*json_read_text(metadata, "resourceVersion") == '\0')
            return fail(c, "the response is no list of Kubernetes");
        next = json_read_text(metadata, "continue");
    } while (*next != '\0');
    snprintf(c->version, sizeof c->version, "%s", json_read_text(metadata, "resourceVersion"));
    replace_objects(c->watch, objects);
    return true;
}

static bool apply_event(struct client *c, struct bytes line)
{
    json_auto_t *event = json_read(line);
    const json_t *object = json_object_get(event, "object");
    const char *type = json_read_text(event, "type");

    /* An error has no version, and neither has an invalid line. So the next attempt lists the objects. */
    snprintf(c->version, sizeof c->version, "%s",
             json_read_text(json_object_get(object, "metadata"), "resourceVersion"));
    if (strcmp(type, "ERROR") == 0)
        return fail_with_status(c, (long)json_read_signed(object, "code"), object);
    if (c->version[0] == '\0')
        return fail(c, "the response is no event of Kubernetes");
    if (strcmp(type, "BOOKMARK") != 0)
        update_object(c->watch, object, strcmp(type, "DELETED") == 0);
    return true;
}

/* Takes the complete lines from the body, each of which is an event. libcurl calls this as data arrives, and ends the
 * request unless the result is 0. */
static int apply_events(void *arg, curl_off_t, curl_off_t, curl_off_t, curl_off_t)
{
    struct client *c = arg;
    long status = 0;

    curl_easy_getinfo(c->curl, CURLINFO_RESPONSE_CODE, &status);
    while (status == 200 && c->scanned_bytes < c->body.len) {
        struct bytes text = buffer_bytes(&c->body);
        const char *end = memchr(text.data + c->scanned_bytes, '\n', text.len - c->scanned_bytes);

        c->scanned_bytes = end == nullptr ? text.len : 0;
        if (end == nullptr)
            break;
        if (!apply_event(c, bytes_of(text.data, (size_t)(end - text.data))))
            return 1;
        buffer_take(&c->body, (size_t)(end + 1 - text.data));
    }
    return 0;
}

static bool watch_objects(struct client *c)
{
    char query[80];

    /* Bookmarks keep the version recent while the selected objects do not change. */
    snprintf(query, sizeof query, "watch=1&allowWatchBookmarks=true&timeoutSeconds=%lld",
             (long long)c->watch->server->period_ms / 1000);
    return send_request(c, query, "resourceVersion", c->version, apply_events) &&
           apply_events(c, 0, 0, 0, 0) == 0 &&
           (c->body.len == 0 || fail(c, "the last event is incomplete"));
}

static void record_attempt(struct client *c, bool has_succeeded)
{
    struct api_watch *watch = c->watch;

    /* Only this thread writes watch->error. */
    if (strcmp(watch->error, c->error) != 0 && has_succeeded)
        report_notice("can read %s again", watch->path);
    else if (strcmp(watch->error, c->error) != 0)
        report_error("cannot read %s from Kubernetes, and will retry: %s", watch->path, c->error);
    pthread_mutex_lock(&watch->lock);
    if (has_succeeded)
        watch->confirmed_ns = clock_now_ns();
    memcpy(watch->error, c->error, sizeof c->error);
    pthread_mutex_unlock(&watch->lock);
    c->error[0] = '\0';
}

static void *keep_watching(void *arg)
{
    struct client c = {.watch = arg, .curl = curl_easy_init()};
    uint64_t backoff_ms = PAUSE_MS_MIN;

    buffer_init(&c.body, BODY_BYTES_MAX);
    for (;;) {
        uint64_t start_ns = clock_now_ns();
        bool has_succeeded = c.version[0] == '\0' ? list_objects(&c) : watch_objects(&c);
        uint64_t taken_ms = (clock_now_ns() - start_ns) / CLOCK_NS_PER_MS;
        uint64_t pause_ms;
        curl_off_t retry_after_s = 0;

        record_attempt(&c, has_succeeded);
        backoff_ms = has_succeeded
                         ? PAUSE_MS_MIN
                         : min_of(2 * backoff_ms, (uint64_t)c.watch->server->period_ms / 2);
        pause_ms = backoff_ms - min_of(taken_ms, backoff_ms);
        if (!has_succeeded) {
            curl_easy_getinfo(c.curl, CURLINFO_RETRY_AFTER, &retry_after_s);
            pause_ms = max_of(pause_ms, min_of((uint64_t)retry_after_s, RETRY_AFTER_S_MAX) * 1000);
            /* A new handle neither reuses a dead HTTP/2 connection, nor the CA certificates that it has cached. */
            curl_easy_cleanup(c.curl);
            c.curl = curl_easy_init();
        }
        nats_Sleep((int64_t)pause_ms);
    }
    return nullptr;
}

bool api_watch_start(struct api_watch *watch)
{
    pthread_mutex_init(&watch->lock, nullptr);
    watch->changed = json_object();
    return pthread_create(&(pthread_t){}, nullptr, keep_watching, watch) == 0;
}
