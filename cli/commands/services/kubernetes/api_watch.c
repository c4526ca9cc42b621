#include "cli/commands/services/kubernetes/api_watch.h"

#include "cli/base/report.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/base/text_file.h"
#include "lib/base/url.h"
#include "lib/json/read.h"
#include "lib/json/scan.h"

#include <stdarg.h>
#include <stdlib.h>

constexpr size_t BODY_BYTES_MAX = (size_t)64 << 20;
constexpr size_t TOKEN_BYTES_MAX = (size_t)64 << 10;
constexpr uint64_t PAUSE_MS_MIN = 250; /* from the start of one request to the next, except pages */
constexpr uint64_t RETRY_AFTER_MS_MAX = 60'000;
constexpr uint64_t LIST_PERIODS = 18; /* from one list to the next: three minutes by default */
constexpr uint64_t LIST_MS_MAX = 300'000;

/* When a connection was last found to have ended, so the server may have restarted. The watches share their
 * connections, and only one of them may notice that. */
static uint64_t disconnected_ns;

/* Notes the first error of an attempt, and returns false. */
[[gnu::format(printf, 2, 3)]] static bool fail(struct api_watch *watch, const char *format, ...)
{
    va_list arguments;

    if (watch->failure[0] != '\0')
        return false;
    va_start(arguments, format);
    vsnprintf(watch->failure, sizeof watch->failure, format, arguments);
    va_end(arguments);
    for (char *at = watch->failure; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || (unsigned char)*at > '~')
            *at = '?';
    }
    return false;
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

    json_object_foreach(watch->objects, key, object)
        note_change(watch, object, json_object_get(objects, key));
    json_object_foreach(objects, key, object)
        note_change(watch, json_object_get(watch->objects, key), object);
    json_decref(watch->objects);
    watch->objects = json_incref(objects);
}

static void update_object(struct api_watch *watch, const json_t *object, bool is_deleted)
{
    json_auto_t *name = make_key(object);
    json_auto_t *reduced = is_deleted ? nullptr : watch->reduce(object);
    const char *key = json_string_value(name);

    note_change(watch, json_object_get(watch->objects, key), reduced);
    if (reduced != nullptr)
        json_object_set(watch->objects, key, reduced);
    else
        json_object_del(watch->objects, key);
}

/* --- listing and watching --------------------------------------------------------------------- */

/* Adds the items of a page to <objects>, and returns its metadata, or nullptr if it is no list. Only one item at a time
 * becomes a tree, because a tree takes many times the memory of its text. */
static json_t *read_page(struct api_watch *watch, json_t *objects)
{
    struct bytes members[2], rest, item;

    json_scan_members(buffer_bytes(&watch->transfer.body),
                      (const char *const[]){"metadata", "items", nullptr}, members);
    for (rest = json_scan_inside(members[1], '['); json_scan_next(&rest, &item);) {
        json_auto_t *object = json_read(item);
        json_auto_t *key = make_key(object);

        if (object == nullptr)
            return nullptr;
        json_object_set_new(objects, json_string_value(key), watch->reduce(object));
    }
    return members[1].len > 0 ? json_read(members[0]) : nullptr;
}

static bool apply_event(struct api_watch *watch, struct bytes line)
{
    json_auto_t *event = json_read(line);
    const json_t *object = json_object_get(event, "object");
    const char *type = json_read_text(event, "type");

    snprintf(watch->version, sizeof watch->version, "%s",
             json_read_text(json_object_get(object, "metadata"), "resourceVersion"));
    if (strcmp(type, "ERROR") == 0)
        return fail(watch, "status %lld %s", json_read_signed(object, "code"),
                    json_read_text(object, "message"));
    if (watch->version[0] == '\0')
        return fail(watch, "the response is no event of Kubernetes");
    if (strcmp(type, "BOOKMARK") != 0)
        update_object(watch, object, strcmp(type, "DELETED") == 0);
    return true;
}

/* Takes the complete lines from the body of a watch, each of which is an event. */
static bool apply_events(struct transfer *t)
{
    struct api_watch *watch = t->arg;

    while (t->status == 200 && watch->scanned_bytes < t->body.len) {
        struct bytes text = buffer_bytes(&t->body);
        const char *end =
            memchr(text.data + watch->scanned_bytes, '\n', text.len - watch->scanned_bytes);

        watch->scanned_bytes = end == nullptr ? text.len : 0;
        if (end == nullptr)
            break;
        if (!apply_event(watch, bytes_of(text.data, (size_t)(end - text.data))))
            return false;
        buffer_take(&t->body, (size_t)(end + 1 - text.data));
    }
    return true;
}

/* --- requests --------------------------------------------------------------------------------- */

static void on_response(struct transfer *t);

static void end_attempt(struct api_watch *watch)
{
    bool has_succeeded = *watch->failure == '\0';
    uint64_t retry_after_ms = min_of((uint64_t)watch->transfer.retry_after_ms, RETRY_AFTER_MS_MAX);

    if (strcmp(watch->error, watch->failure) != 0 && has_succeeded)
        report_notice("can read %s again", watch->path);
    else if (strcmp(watch->error, watch->failure) != 0)
        report_error("cannot read %s from Kubernetes, and will retry: %s", watch->path,
                     watch->failure);
    memcpy(watch->error, watch->failure, sizeof watch->error);
    json_decref(watch->listed);
    watch->listed = nullptr;
    transfer_fini(&watch->transfer);
    if (has_succeeded)
        watch->confirmed_ns = clock_now_ns();
    else
        *watch->version = '\0';
    watch->backoff_ms = has_succeeded
                            ? PAUSE_MS_MIN
                            : min_of(2 * watch->backoff_ms, (uint64_t)watch->server->period_ms / 2);
    loop_set_timer(&watch->timer, max_of(watch->start_ns + watch->backoff_ms * CLOCK_NS_PER_MS,
                                         has_succeeded ? 0 : loop_after((int64_t)retry_after_ms)));
}

/* Sends a GET with <query>, and with the parameter <name> unless <value> is nullptr. */
static void send_request(struct api_watch *watch, const char *query, const char *name,
                         const char *value)
{
    const struct api_server *server = watch->server;
    struct bytes base = bytes_of_str(server->url);
    struct buffer text = {.max = SIZE_MAX};
    const char *reason = "it is empty";
    TEXT_FILE_AUTO char *token = nullptr;
    char *url;

    transfer_fini(&watch->transfer);
    watch->scanned_bytes = 0;
    if (server->token_file != nullptr) {
        token = text_file_read(server->token_file, TOKEN_BYTES_MAX, TEXT_FILE_REGULAR, &reason);
        if (token != nullptr)
            token[strcspn(token, " \t\r\n")] = '\0';
        if (token == nullptr || *token == '\0') {
            fail(watch, "cannot read %s: %s", server->token_file, reason);
            end_attempt(watch);
            return;
        }
    }
    base.len -= bytes_end_with(base, "/");
    buffer_printf(&text, "%.*s%s?", BYTES_ARG(base), watch->path);
    url_put_argument(&text, "labelSelector", watch->selector);
    url_put_argument(&text, name, value);
    buffer_put_str(&text, query);
    url = buffer_finish(&text);
    watch->transfer = (struct transfer){
        .url = url,
        .token = token,
        .ca_file = server->ca_file,
        .timeout_ms = server->period_ms * 3 / 2,
        /* After a failure, other connections may be dead too, or the CA may have been renewed. */
        .is_fresh = watch->transfer.code != CURLE_OK,
        .on_data = watch->listed == nullptr ? apply_events : nullptr,
        .on_done = on_response,
        .arg = watch,
        .body.max = BODY_BYTES_MAX};
    transfer_start(&watch->transfer);
    free(url);
}

/* Returns false if it has asked for a further page. */
static bool take_page(struct api_watch *watch)
{
    json_auto_t *metadata = read_page(watch, watch->listed);
    const char *version = json_read_text(metadata, "resourceVersion");
    const char *next = json_read_text(metadata, "continue");

    if (*version == '\0') {
        fail(watch, "the response is no list of Kubernetes");
    } else if (*next != '\0') {
        send_request(watch, "limit=100", "continue", next);
        return false;
    } else {
        snprintf(watch->version, sizeof watch->version, "%s", version);
        replace_objects(watch, watch->listed);
        watch->listed_ns = clock_now_ns();
    }
    return true;
}

static void on_response(struct transfer *t)
{
    struct api_watch *watch = t->arg;

    if (t->code != CURLE_OK || (watch->listed == nullptr && t->has_new_connection))
        disconnected_ns = clock_now_ns();
    if (t->body.has_failed) {
        fail(watch, "the response is too long");
    } else if (t->code != CURLE_OK) {
        fail(watch, "%s", libcurl.easy_strerror(t->code));
    } else if (t->status != 200) {
        json_auto_t *explanation = json_read(buffer_bytes(&t->body));

        fail(watch, "status %ld %s", t->status, json_read_text(explanation, "message"));
    } else if (watch->listed == nullptr) {
        if (t->body.len > 0)
            fail(watch, "the last event is incomplete");
    } else if (!take_page(watch)) {
        return;
    }
    end_attempt(watch);
}

static void begin_attempt(struct ev_loop *, ev_timer *timer, int)
{
    struct api_watch *watch = timer->data;
    uint64_t list_ms = min_of(LIST_PERIODS * (uint64_t)watch->server->period_ms, LIST_MS_MAX);
    char query[80];

    watch->start_ns = clock_now_ns();
    *watch->failure = '\0';
    if (*watch->version == '\0' || watch->listed_ns < disconnected_ns ||
        watch->start_ns >= watch->listed_ns + list_ms * CLOCK_NS_PER_MS) {
        watch->listed = json_object();
        send_request(watch, "limit=100", "continue", nullptr);
        return;
    }
    /* Bookmarks keep the version recent while the selected objects do not change. */
    snprintf(query, sizeof query, "watch=1&allowWatchBookmarks=true&timeoutSeconds=%lld",
             (long long)watch->server->period_ms / 1000);
    send_request(watch, query, "resourceVersion", watch->version);
}

void api_watch_start(struct api_watch *watch)
{
    watch->changed = json_object();
    watch->backoff_ms = PAUSE_MS_MIN;
    ev_init(&watch->timer, begin_attempt);
    watch->timer.data = watch;
    loop_set_timer(&watch->timer, 0);
}

void api_watch_stop(struct api_watch *watch)
{
    ev_timer_stop(loop_get(), &watch->timer);
    transfer_fini(&watch->transfer);
    json_decref(watch->listed);
    json_decref(watch->changed);
}
