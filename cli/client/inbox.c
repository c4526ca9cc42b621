#include "cli/client/inbox.h"

#include "cli/base/report.h"
#include "lib/base/clock.h"

#include <malloc.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#define ENTRY_BYTES 48 /* a struct waiting, and the overhead of malloc() for it and its message */

struct waiting {
    struct waiting *next;
    struct inbox_message message;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t has_arrived;
    struct waiting *first;
    struct waiting **last; /* the link for the next message*/
    atomic_size_t count;
    size_t bytes;
    _Atomic uint64_t dropped_count;
    atomic_size_t open_count; /* subscriptions that may still receive messages */
    bool is_closed;
    bool is_draining; /* only the main thread uses it */
} inbox = {.lock = PTHREAD_MUTEX_INITIALIZER,
           .has_arrived = PTHREAD_COND_INITIALIZER,
           .last = &inbox.first};

/* libnats does not tell the size of the headers, but allocates them in one block with the rest of the message. */
static size_t size_of(natsMsg *msg)
{
    return malloc_usable_size(msg) + ENTRY_BYTES;
}

/* Adds <msg> unless there is no room. The caller holds the lock. */
static bool add(natsMsg *msg)
{
    struct waiting *added;

    if (inbox.is_closed || inbox.bytes + size_of(msg) > INBOX_BYTES_MAX)
        return false;
    added = malloc(sizeof *added);
    if (added == NULL)
        return false;
    *added = (struct waiting){.message = {.msg = msg, .arrived_ns = clock_wall_ns()}};
    *inbox.last = added;
    inbox.last = &added->next;
    inbox.count++;
    inbox.bytes += size_of(msg);
    return true;
}

static void *report_first_loss(void *)
{
    report_error("losing messages: they arrive faster than they can be printed");
    return nullptr;
}

/* Runs on the thread of libnats, which collects messages without limit while this function blocks. So another thread
 * reports the loss: standard error may be the same full pipe that blocks the main thread. */
static void on_message(natsConnection *nats, natsSubscription *sub, natsMsg *msg, void *arg)
{
    bool is_added;
    bool is_first_loss = false;
    pthread_t reporter;

    (void)nats;
    (void)sub;
    (void)arg;
    pthread_mutex_lock(&inbox.lock);
    is_added = add(msg);
    if (is_added)
        pthread_cond_signal(&inbox.has_arrived);
    else if (!inbox.is_closed)
        is_first_loss = inbox.dropped_count++ == 0;
    pthread_mutex_unlock(&inbox.lock);
    if (is_first_loss && pthread_create(&reporter, nullptr, report_first_loss, nullptr) == 0)
        pthread_detach(reporter);
    if (!is_added)
        natsMsg_Destroy(msg);
}

/* Called after the last message of a subscription has been added. */
static void on_complete(void *arg)
{
    (void)arg;
    pthread_mutex_lock(&inbox.lock);
    inbox.open_count--;
    pthread_cond_signal(&inbox.has_arrived);
    pthread_mutex_unlock(&inbox.lock);
}

natsStatus inbox_subscribe(struct connection *c, const char *subject, const char *queue,
                           uint32_t count_max)
{
    natsSubscription *sub = NULL;
    natsStatus s =
        queue != NULL
            ? natsConnection_QueueSubscribe(&sub, c->nats, subject, queue, on_message, NULL)
            : natsConnection_Subscribe(&sub, c->nats, subject, on_message, NULL);

    if (s != NATS_OK)
        return s;
    connection_keep(c, sub);
    inbox.open_count++;
    s = natsSubscription_SetOnCompleteCB(sub, on_complete, NULL);
    if (s == NATS_OK)
        s = natsSubscription_SetPendingLimits(sub, -1, -1); /* the inbox has a limit */
    if (s == NATS_OK && count_max > 0)
        s = natsSubscription_AutoUnsubscribe(sub, (int)count_max);
    return s;
}

natsStatus inbox_subscribe_briefly(struct connection *c, const char *subject,
                                   natsSubscription **sub)
{
    natsStatus s = natsConnection_Subscribe(sub, c->nats, subject, on_message, NULL);

    return s == NATS_OK ? natsSubscription_SetPendingLimits(*sub, -1, -1) : s;
}

static struct timespec wall_time_after(int64_t ms)
{
    uint64_t ns = clock_wall_ns() + (uint64_t)ms * CLOCK_NS_PER_MS;

    return (struct timespec){.tv_sec = (time_t)(ns / CLOCK_NS_PER_SEC),
                             .tv_nsec = (long)(ns % CLOCK_NS_PER_SEC)};
}

struct inbox_message inbox_take(int64_t wait_ms)
{
    struct timespec until = wait_ms > 0 ? wall_time_after(wait_ms) : (struct timespec){0};
    struct inbox_message message = {0};
    struct waiting *taken;

    pthread_mutex_lock(&inbox.lock);
    if (inbox.first == NULL && wait_ms > 0)
        (void)pthread_cond_timedwait(&inbox.has_arrived, &inbox.lock, &until);
    taken = inbox.first;
    if (taken != NULL) {
        message = taken->message;
        inbox.first = taken->next;
        inbox.count--;
        inbox.bytes -= size_of(message.msg);
        if (inbox.first == NULL)
            inbox.last = &inbox.first;
    }
    pthread_mutex_unlock(&inbox.lock);
    free(taken);
    return message;
}

size_t inbox_waiting_count(void)
{
    return inbox.count;
}

uint64_t inbox_dropped_count(void)
{
    return inbox.dropped_count;
}

bool inbox_drain(struct connection *c)
{
    if (inbox.is_draining)
        return true;
    /* With a time limit, libnats would discard messages when it expires. */
    for (size_t i = 0; i < c->kept_count; i++)
        inbox.is_draining |= natsSubscription_DrainTimeout(c->kept[i], 0) == NATS_OK;
    return inbox.is_draining;
}

/* The order matters: no message arrives after the last subscription has ended. */
bool inbox_is_drained(void)
{
    return inbox.open_count == 0 && inbox.count == 0;
}

void inbox_close(void)
{
    struct inbox_message message;

    pthread_mutex_lock(&inbox.lock);
    inbox.is_closed = true;
    pthread_mutex_unlock(&inbox.lock);
    while ((message = inbox_take(0)).msg != NULL)
        natsMsg_Destroy(message.msg);
}
