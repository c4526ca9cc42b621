#include "cli/commands/services/kubernetes/instance_set.h"

#include "cli/client/connection.h"
#include "lib/base/buffer.h"
#include "lib/base/table.h"
#include "lib/nats/micro.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

struct entry {
    json_t *answer;
    natsSubscription *requests;
    natsSubscription *ping;
    char key[];
};

static struct {
    pthread_mutex_t lock; /* for <entries> and their answers; only the main thread changes them */
    struct table entries;
    /* Arrays of natsSubscription *. libnats 3.4 can still be adding a message to one that has ended, until it has read
     * a later PONG. */
    struct buffer checks;
    struct buffer ended;
    size_t confirmed_checks; /* the first ones of <checks>, which the server has processed */
    bool has_changed;
} set = {.lock = PTHREAD_MUTEX_INITIALIZER, .checks.max = SIZE_MAX, .ended.max = SIZE_MAX};

static bool has_key(const void *item, const void *key)
{
    return strcmp(((const struct entry *)item)->key, key) == 0;
}

static uint32_t hash_key(const char *key)
{
    return bytes_hash(bytes_of_str(key));
}

static struct entry *find_entry(const char *key)
{
    return table_find(&set.entries, hash_key(key), has_key, key);
}

/* Runs on a thread of libnats. */
static void answer_request(natsConnection *nats, natsSubscription *, natsMsg *msg, void *)
{
    struct bytes key = bytes_of_str(natsMsg_GetSubject(msg));
    const char *type = bytes_skip(&key, "$SRV.STATS.")       ? "stats"
                       : bytes_skip(&key, "$SRV.INFO.")      ? "info"
                       : bytes_skip(&key, MICRO_PING_PREFIX) ? "ping"
                                                             : nullptr;
    const struct entry *entry;
    struct buffer text;

    buffer_init(&text, SIZE_MAX);
    pthread_mutex_lock(&set.lock);
    if (type != nullptr && (entry = find_entry(key.data)) != nullptr) {
        BUFFER_FORMAT(&text, "{\"type\":\"io.nats.micro.v1.%_response\",%", bytes_of_str(type),
                      bytes_of_str(json_string_value(entry->answer) + 1));
    }
    pthread_mutex_unlock(&set.lock);
    if (text.len > 0 && !text.has_failed && natsMsg_GetReply(msg) != nullptr)
        natsConnection_Publish(nats, natsMsg_GetReply(msg), text.data, (int)text.len);
    buffer_fini(&text);
    natsMsg_Destroy(msg);
}

static void ignore_message(natsConnection *, natsSubscription *, natsMsg *msg, void *)
{
    natsMsg_Destroy(msg);
}

static bool subscribe_to(natsSubscription **sub, natsConnection *nats, const char *prefix,
                         const char *key, natsMsgHandler handler)
{
    char subject[512];

    snprintf(subject, sizeof subject, "%s%s", prefix, key);
    return natsConnection_Subscribe(sub, nats, subject, handler, nullptr) == NATS_OK;
}

static void push_subscription(struct buffer *array, natsSubscription *sub)
{
    buffer_put(array, bytes_of((const char *)&sub, sizeof sub));
}

/* Returns false if the array is empty. */
static bool take_subscription(struct buffer *array, natsSubscription **sub)
{
    if (array->len == 0)
        return false;
    memcpy(sub, buffer_bytes(array).data, sizeof *sub);
    buffer_take(array, sizeof *sub);
    return true;
}

static void end_subscription(natsSubscription *sub)
{
    natsSubscription_Unsubscribe(sub);
    push_subscription(&set.ended, sub);
    set.has_changed = true;
}

static bool add_entry(natsConnection *nats, const char *key, json_t *answer)
{
    struct entry *entry = calloc(1, sizeof *entry + strlen(key) + 1);
    bool is_added;

    if (entry == nullptr)
        return false;
    memcpy(entry->key, key, strlen(key) + 1);
    entry->answer = answer;
    pthread_mutex_lock(&set.lock);
    is_added = table_add(&set.entries, hash_key(key), entry);
    pthread_mutex_unlock(&set.lock);
    if (!is_added) {
        free(entry);
        return false;
    }
    json_incref(answer);
    return subscribe_to(&entry->requests, nats, "$SRV.*.", key, answer_request) &&
           subscribe_to(&entry->ping, nats, MICRO_PING_PREFIX, key, ignore_message);
}

bool instance_set_put(natsConnection *nats, const char *key, json_t *answer)
{
    struct entry *entry = find_entry(key);
    natsSubscription *check = nullptr;

    if (entry != nullptr && json_equal(entry->answer, answer))
        return true;
    set.has_changed = true;
    if (entry == nullptr)
        return add_entry(nats, key, answer);
    pthread_mutex_lock(&set.lock);
    json_decref(entry->answer);
    entry->answer = json_incref(answer);
    pthread_mutex_unlock(&set.lock);
    if (!subscribe_to(&check, nats, MICRO_CHECK_PREFIX, key, ignore_message))
        return false;
    push_subscription(&set.checks, check);
    return !set.checks.has_failed;
}

static void free_entry(struct entry *entry)
{
    end_subscription(entry->ping);
    end_subscription(entry->requests);
    json_decref(entry->answer);
    free(entry);
}

void instance_set_remove(const char *key)
{
    struct entry *entry = find_entry(key);

    if (entry == nullptr)
        return;
    pthread_mutex_lock(&set.lock);
    table_remove(&set.entries, hash_key(key), entry);
    pthread_mutex_unlock(&set.lock);
    free_entry(entry);
}

static void destroy_subscriptions(struct buffer *array)
{
    for (natsSubscription *sub; take_subscription(array, &sub);)
        natsSubscription_Destroy(sub);
    buffer_fini(array);
}

bool instance_set_commit(natsConnection *nats)
{
    natsSubscription *sub;

    /* They have lasted since the previous call, so the node cannot cancel their announcement against their end. */
    for (; set.confirmed_checks > 0 && take_subscription(&set.checks, &sub); set.confirmed_checks--)
        end_subscription(sub);
    if (!set.has_changed)
        return true;
    if (natsConnection_FlushTimeout(nats, CONNECTION_TIMEOUT_MS) != NATS_OK)
        return false;
    set.has_changed = false;
    destroy_subscriptions(&set.ended);
    set.confirmed_checks = set.checks.len / sizeof(natsSubscription *);
    return true;
}

void instance_set_clear(void)
{
    struct table entries;
    struct entry *entry;

    pthread_mutex_lock(&set.lock);
    entries = set.entries;
    set.entries = (struct table){};
    pthread_mutex_unlock(&set.lock);
    for (uint32_t at = 0; (entry = table_next(&entries, &at)) != nullptr;)
        free_entry(entry);
    table_fini(&entries);
    destroy_subscriptions(&set.checks);
    set.confirmed_checks = 0;
    destroy_subscriptions(&set.ended);
}
