#include "lookupd/discovery/api/blocked.h"

#include "lib/base/list.h"
#include "lib/base/text.h"
#include "lib/nats/server_info.h"
#include "lookupd/discovery/api/query.h"

#include <stdlib.h>

/* A turn of the loop answers about this much, so that other work goes on, and the answers to thousands of readers are
 * not in memory at the same time. */
#define BYTES_PER_TURN ((size_t)256 << 10)
#define BYTES_PER_READER ((size_t)4 << 10) /* counted for each, besides its answer */

struct blocked_reader {
    struct blocked_reader *next;
    struct blocked_reader **back; /* see list.h */
    struct blocked_group *group;
    struct http_wait *wait;
    ev_timer timeout;
};

/* It is freed with its last reader. */
struct blocked_group {
    struct blocked_group *next; /* while it waits */
    struct blocked_group **back;
    struct blocked_group *older; /* while it is due */
    struct blocked_group *newer;
    struct blocked *blocked;
    struct blocked_reader *readers;
    uint32_t reader_count;
    bool is_due;
    struct api_caller caller;
    struct api_watch *watch;
    size_t key_len;
    char key[]; /* whether it is local, user, zone, path and parameters */
};

/* --- groups ----------------------------------------------------------------------------------- */

static struct bytes key_of(const struct blocked_group *group)
{
    return bytes_of(group->key, group->key_len);
}

static bool has_key(const void *item, const void *key)
{
    return bytes_equal(key_of(item), *(const struct bytes *)key);
}

/* Takes over <watch>. NULL if memory runs out. */
static struct blocked_group *find_or_add_group(struct blocked *blocked, struct bytes key,
                                               const struct api_caller *caller,
                                               struct api_watch *watch)
{
    struct blocked_group *group = table_find(&blocked->by_key, bytes_hash(key), has_key, &key);

    if (group != NULL) {
        free(watch);
        return group;
    }
    group = malloc(sizeof *group + key.len);
    if (group == NULL || !table_add(&blocked->by_key, bytes_hash(key), group)) {
        free(group);
        free(watch);
        return NULL;
    }
    *group = (struct blocked_group){
        .blocked = blocked, .caller = *caller, .watch = watch, .key_len = key.len};
    memcpy(group->key, key.data, key.len);
    LIST_ADD(&blocked->waiting, group);
    return group;
}

static void stop_waiting(struct blocked_group *group)
{
    table_remove(&group->blocked->by_key, bytes_hash(key_of(group)), group);
    LIST_REMOVE(group);
}

static void make_due(struct blocked_group *group)
{
    stop_waiting(group);
    QUEUE_ADD(&group->blocked->due, group);
    group->is_due = true;
}

static void drop_reply(struct api_reply *reply)
{
    buffer_fini(&reply->body);
    reply->status = 0;
}

static void free_group_if_empty(struct blocked_group *group)
{
    struct blocked *blocked = group->blocked;

    if (group->readers != NULL)
        return;
    if (blocked->due.oldest == group)
        drop_reply(&blocked->reply);
    if (group->is_due)
        QUEUE_REMOVE(&blocked->due, group);
    else
        stop_waiting(group);
    free(group->watch);
    free(group);
}

/* --- readers ---------------------------------------------------------------------------------- */

static void free_reader(void *arg)
{
    struct blocked_reader *reader = arg;
    struct blocked_group *group = reader->group;

    ev_timer_stop(group->blocked->loop, &reader->timeout);
    LIST_REMOVE(reader);
    free(reader);
    group->reader_count--;
    group->blocked->count--;
    free_group_if_empty(group);
}

/* Called by http_wait_end(). */
static void answer_reader(void *arg, const struct http_request *request,
                          struct http_exchange *exchange)
{
    struct blocked_reader *reader = arg;
    struct blocked *blocked = reader->group->blocked;
    struct api_reply own = {0};
    struct api_reply *reply = blocked->due.oldest == reader->group ? &blocked->reply : &own;

    if (reply->status == 0) {
        buffer_init(&reply->body, API_ANSWER_MAX);
        blocked->callbacks.answer(blocked->callbacks.arg, &reader->group->caller, request, exchange,
                                  reply);
    }
    blocked->callbacks.send(reply, exchange);
    blocked->sent_bytes += BYTES_PER_READER + reply->body.len;
    drop_reply(&own);
    free_reader(reader);
}

static void on_timeout(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct blocked_reader *reader = timer->data;

    (void)loop;
    (void)events;
    http_wait_end(reader->wait);
}

/* Users with tokens can have the same name, or none. The key of a group tells users apart in the same way. */
static bool is_same_user(const struct api_caller *a, const struct api_caller *b)
{
    return a->login == b->login && a->accounts == b->accounts && strcmp(a->name, b->name) == 0;
}

static bool has_room(const struct blocked *blocked, const struct api_caller *caller)
{
    uint32_t count = 0;

    if (!caller->has_users || blocked->count < HTTP_LONG_WAITS_MAX / 2)
        return true;
    for (const struct blocked_group *g = blocked->waiting; g != NULL; g = g->next)
        count += is_same_user(&g->caller, caller) ? g->reader_count : 0;
    return count < HTTP_LONG_WAITS_MAX / 2;
}

static bool add_reader(struct blocked_group *group, double seconds, struct http_exchange *exchange)
{
    struct blocked_reader *reader = calloc(1, sizeof *reader);
    const struct http_wait_callbacks callbacks = {
        .answer = answer_reader, .gone = free_reader, .arg = reader, .is_long = true};

    if (reader != NULL && has_room(group->blocked, &group->caller))
        reader->wait = http_exchange_wait(exchange, &callbacks);
    if (reader == NULL || reader->wait == NULL) {
        free(reader);
        free_group_if_empty(group);
        return false;
    }
    reader->group = group;
    LIST_ADD(&group->readers, reader);
    group->reader_count++;
    group->blocked->count++;
    /* Readers that were woken together come back together. Spread their timeouts, as Consul does. */
    seconds += seconds / 16 * (group->blocked->count % 256) / 256;
    ev_timer_init(&reader->timeout, on_timeout, seconds, 0.);
    reader->timeout.data = reader;
    ev_timer_start(group->blocked->loop, &reader->timeout);
    return true;
}

bool blocked_add(struct blocked *blocked, const struct api_caller *caller, const char *zone,
                 const struct http_request *request, const struct api_reply *reply,
                 struct http_exchange *exchange)
{
    struct blocked_group *group = NULL;
    struct buffer key;

    buffer_init(&key, API_ANSWER_MAX);
    buffer_printf(&key, "%d %d %p %s%c%s%c", server_info_is_loopback(http_exchange_ip(exchange)),
                  (int)caller->login, (const void *)caller->accounts, caller->name, '\0',
                  text_or_empty(zone), '\0');
    BUFFER_FORMAT(&key, "%?%", request->path, request->query);
    if (key.has_failed)
        free(reply->watch);
    else
        group = find_or_add_group(blocked, buffer_bytes(&key), caller, reply->watch);
    buffer_fini(&key);
    return group != NULL && add_reader(group, reply->wait_seconds, exchange);
}

/* --- waking ----------------------------------------------------------------------------------- */

bool blocked_turn(struct blocked *blocked)
{
    struct blocked_group *next;

    if (blocked->changes != directory_of(blocked->registry)->changes) {
        blocked->changes = directory_of(blocked->registry)->changes;
        for (struct blocked_group *group = blocked->waiting; group != NULL; group = next) {
            next = group->next;
            if (api_watch_has_changed(group->watch, blocked->registry))
                make_due(group);
        }
    }
    for (blocked->sent_bytes = 0;
         blocked->due.oldest != NULL && blocked->sent_bytes < BYTES_PER_TURN;)
        http_wait_end(blocked->due.oldest->readers->wait);
    return blocked->due.oldest != NULL;
}

void blocked_answer_all(struct blocked *blocked)
{
    while (blocked->waiting != NULL)
        make_due(blocked->waiting);
    while (blocked->due.oldest != NULL)
        http_wait_end(blocked->due.oldest->readers->wait);
    table_fini(&blocked->by_key);
}

void blocked_init(struct blocked *blocked, struct ev_loop *loop, const struct registry *registry,
                  const struct blocked_callbacks *callbacks)
{
    *blocked = (struct blocked){.loop = loop, .registry = registry, .callbacks = *callbacks};
}
