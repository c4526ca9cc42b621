#include "tests/support/c/numbered.h"

#include "tests/support/c/node.h"

#include <criterion/criterion.h>
#include <nats/nats.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    TIMEOUT_MS = 45000,
    PAUSE_US = 1000,
    POLL_INTERVAL_MS = 2,
    MOVE_EVERY_MS = 50, /* reconnect interval */
    OUTSTANDING_MAX = 60 * 1024 * 1024,
    NUMBERED_MAX = 128,
    MEMORY_BITS = 65536 /* how many of the last numbers are remembered */
};

#define OK(call) cr_assert_eq((call), NATS_OK, "%s: %s", #call, nats_GetLastError(NULL))

struct numbered {
    natsConnection *from, *to;
    natsSubscription *sub;
    pthread_t thread;
    char subject[64];
    size_t payload_bytes;
    int pause_us;
    atomic_bool ends;
    _Atomic uint64_t published; /* also the next number */
    _Atomic uint64_t disconnects;
    pthread_mutex_t lock; /* protects all below */
    uint64_t next;        /* the highest received number, plus 1 */
    uint64_t received;
    uint64_t duplicates;
    uint64_t late;
    uint64_t lost;
    uint64_t forgiven;               /* losses below this number are ignored */
    uint8_t memory[MEMORY_BITS / 8]; /* a bit for each of the last numbers: received or not */
};

/* Static, because libnats may call back for a connection that has already been destroyed. */
static struct numbered all[NUMBERED_MAX];
static unsigned started;

static void on_disconnect(natsConnection *nc, void *arg)
{
    struct numbered *numbered = arg;

    (void)nc;
    numbered->disconnects++;
}

static bool was_received(const struct numbered *numbered, uint64_t number)
{
    return (numbered->memory[number % MEMORY_BITS / 8] >> number % 8 & 1) != 0;
}

static void mark_received(struct numbered *numbered, uint64_t number, bool came)
{
    uint8_t bit = (uint8_t)(1u << number % 8);
    uint8_t *place = &numbered->memory[number % MEMORY_BITS / 8];

    *place = came ? *place | bit : *place & (uint8_t)~bit;
}

/* Counts a number below the highest: late, or a duplicate. Numbers too old to be remembered count as duplicates. */
static void count_late(struct numbered *numbered, uint64_t number)
{
    if (numbered->next - number > MEMORY_BITS || was_received(numbered, number)) {
        numbered->duplicates++;
        return;
    }
    mark_received(numbered, number, true);
    numbered->late++;
    if (number >= numbered->forgiven && numbered->lost > 0)
        numbered->lost--;
}

/* Counts a new highest number. Those skipped are lost, unless they arrive late. */
static void count_new(struct numbered *numbered, uint64_t number)
{
    uint64_t first = numbered->next > numbered->forgiven ? numbered->next : numbered->forgiven;

    numbered->lost += number > first ? number - first : 0;
    if (number - numbered->next >= MEMORY_BITS)
        memset(numbered->memory, 0, sizeof numbered->memory);
    else
        for (uint64_t lost = numbered->next; lost < number; lost++)
            mark_received(numbered, lost, false);
    mark_received(numbered, number, true);
    numbered->next = number + 1;
}

static void on_message(natsConnection *nc, natsSubscription *sub, natsMsg *msg, void *arg)
{
    struct numbered *numbered = arg;
    uint64_t number = UINT64_MAX;

    (void)nc;
    (void)sub;
    if (natsMsg_GetDataLength(msg) >= (int)sizeof number)
        memcpy(&number, natsMsg_GetData(msg), sizeof number);
    natsMsg_Destroy(msg);
    pthread_mutex_lock(&numbered->lock);
    numbered->received++;
    if (number < numbered->next)
        count_late(numbered, number);
    else
        count_new(numbered, number);
    pthread_mutex_unlock(&numbered->lock);
}

static uint64_t next_expected(struct numbered *numbered)
{
    pthread_mutex_lock(&numbered->lock);
    uint64_t next = numbered->next;
    pthread_mutex_unlock(&numbered->lock);
    return next;
}

/* Publishes a number again if the client refused it, because its buffer was full while its server is gone. Waits
 * while more is in flight than a server accepts. */
static void *publish_numbers(void *arg)
{
    struct numbered *numbered = arg;
    struct timespec pause = {.tv_nsec = numbered->pause_us * 1000L};
    char *payload = calloc(1, numbered->payload_bytes);

    while (payload != NULL && !numbered->ends) {
        uint64_t number = numbered->published;
        memcpy(payload, &number, sizeof number);
        if ((number - next_expected(numbered)) * numbered->payload_bytes < OUTSTANDING_MAX &&
            natsConnection_Publish(numbered->from, numbered->subject, payload,
                                   (int)numbered->payload_bytes) == NATS_OK)
            numbered->published++;
        nanosleep(&pause, NULL); /* a steady rate, not a flood */
    }
    free(payload);
    return NULL;
}

static natsConnection *open_client(struct numbered *numbered, const char *url,
                                   const struct numbered_options *given)
{
    const char *urls[] = {url, given->last_url};
    natsOptions *options;
    natsConnection *nc;

    OK(natsOptions_Create(&options));
    OK(natsOptions_SetServers(options, urls, given->last_url == NULL ? 1 : 2));
    OK(natsOptions_SetNoRandomize(options, given->last_url != NULL));
    OK(natsOptions_SetAllowReconnect(options, given->moves));
    OK(natsOptions_SetMaxReconnect(options, -1));
    OK(natsOptions_SetReconnectWait(options, MOVE_EVERY_MS));
    OK(natsOptions_SetTimeout(options, TIMEOUT_MS));
    OK(natsOptions_SetDisconnectedCB(options, on_disconnect, numbered));
    OK(natsConnection_Connect(&nc, options));
    natsOptions_Destroy(options);
    return nc;
}

static bool wait_until_received(struct numbered *numbered, uint64_t number, int timeout_ms)
{
    int64_t end = now_ms() + timeout_ms;

    while (next_expected(numbered) < number) {
        if (now_ms() > end)
            return false;
        sleep_ms(POLL_INTERVAL_MS);
    }
    return true;
}

struct numbered *numbered_start(const struct numbered_options *options)
{
    cr_assert_lt(started, NUMBERED_MAX);
    struct numbered *numbered = &all[started];
    cr_assert_eq(pthread_mutex_init(&numbered->lock, NULL), 0);
    snprintf(numbered->subject, sizeof numbered->subject, "numbered.%u", started++);
    numbered->payload_bytes = options->payload_bytes == 0 ? 8 : options->payload_bytes;
    numbered->pause_us = options->pause_us == 0 ? PAUSE_US : options->pause_us;
    if (options->enter != NULL)
        options->enter(options->to_at);
    numbered->to = open_client(numbered, options->to_url, options);
    if (options->enter != NULL)
        options->enter(options->from_at);
    numbered->from = open_client(numbered, options->from_url, options);
    OK(natsConnection_Subscribe(&numbered->sub, numbered->to, numbered->subject, on_message,
                                numbered));
    OK(natsSubscription_SetPendingLimits(numbered->sub, -1, -1));
    OK(natsConnection_Flush(numbered->to));
    cr_assert_eq(pthread_create(&numbered->thread, NULL, publish_numbers, numbered), 0);
    cr_assert(wait_until_received(numbered, 1, TIMEOUT_MS), "no message from %s reaches %s",
              options->from_url, options->to_url);
    numbered_reset_losses(numbered);
    return numbered;
}

void numbered_reset_losses(struct numbered *numbered)
{
    pthread_mutex_lock(&numbered->lock);
    numbered->forgiven = numbered->published;
    numbered->lost = 0;
    pthread_mutex_unlock(&numbered->lock);
}

struct numbered_report numbered_report(struct numbered *numbered)
{
    pthread_mutex_lock(&numbered->lock);
    struct numbered_report report = {.published = numbered->published,
                                     .received = numbered->received,
                                     .lost = numbered->lost,
                                     .duplicates = numbered->duplicates,
                                     .late = numbered->late,
                                     .disconnects = numbered->disconnects};
    pthread_mutex_unlock(&numbered->lock);
    return report;
}

bool numbered_catches_up(struct numbered *numbered, int timeout_ms)
{
    return wait_until_received(numbered, numbered->published, timeout_ms);
}

struct numbered_report numbered_stop(struct numbered *numbered)
{
    bool complete = numbered_catches_up(numbered, TIMEOUT_MS);

    numbered->ends = true;
    pthread_join(numbered->thread, NULL);
    complete = complete && wait_until_received(numbered, numbered->published, TIMEOUT_MS);
    struct numbered_report report = numbered_report(numbered);
    if (!complete) /* the last messages are missing */
        report.lost += report.published - next_expected(numbered);
    natsConnection_Destroy(numbered->from);
    natsConnection_Close(numbered->to);
    natsSubscription_Destroy(numbered->sub); /* no message is in flight now: see mixed.c */
    natsConnection_Destroy(numbered->to);
    return report;
}
