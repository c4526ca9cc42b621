#include "lookupd/registry/catalog/event_log.h"

#include "lib/base/buffer.h"
#include "lib/base/random.h"
#include "lib/json/put.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

void event_log_init(struct event_log *log, uint64_t seed)
{
    struct random random;

    *log = (struct event_log){.records = NULL};
    random_init(&random, seed);
    snprintf(log->run, sizeof log->run, "%08" PRIx32, (uint32_t)(random_next(&random) >> 32));
}

static size_t record_bytes(const struct event_record *record)
{
    return record->data == NULL
               ? 0
               : strlen(record->cluster) + strlen(record->account) + strlen(record->data);
}

static void clear_record(struct event_record *record)
{
    free(record->cluster);
    free(record->account);
    free(record->data);
    *record = (struct event_record){.number = 0};
}

void event_log_fini(struct event_log *log)
{
    for (size_t i = 0; log->records != NULL && i < EVENT_LOG_EVENTS && i <= log->last; i++)
        clear_record(&log->records[i]);
    free(log->records);
    log->records = NULL;
    log->bytes = 0;
}

/* Renders the whole JSON object. NULL if memory runs out or the text exceeds EVENT_LOG_DATA_MAX. */
static char *render_event(struct bytes cluster, struct bytes data, uint64_t wall_ns)
{
    struct buffer text;
    char *copy = NULL;

    buffer_init(&text, EVENT_LOG_DATA_MAX);
    json_put_open(&text, NULL, '{');
    json_put_time(&text, "at", wall_ns);
    json_put_text(&text, "cluster", cluster);
    json_put_raw(&text, NULL, data);
    json_put_close(&text, '}');
    if (!text.has_failed)
        copy = bytes_dup(buffer_bytes(&text));
    buffer_fini(&text);
    return copy;
}

static struct event_record *record_slot(const struct event_log *log, uint64_t number)
{
    return &log->records[number % EVENT_LOG_EVENTS];
}

/* Drops the oldest events until the rest fits. Readers can no longer resume from the dropped
 * ones. */
static void drop_oldest_events(struct event_log *log)
{
    if (log->last >= EVENT_LOG_EVENTS && log->oldest < log->last - EVENT_LOG_EVENTS)
        log->oldest = log->last - EVENT_LOG_EVENTS;
    for (; log->bytes > EVENT_LOG_BYTES_MAX && log->oldest < log->last; log->oldest++) {
        struct event_record *record = record_slot(log, log->oldest);

        if (record->number != log->oldest)
            continue;
        log->bytes -= record_bytes(record);
        clear_record(record);
        log->lost = log->oldest > log->lost ? log->oldest : log->lost;
    }
}

void event_log_add(struct event_log *log, const char *type, const struct event_scope *scope,
                   struct bytes data, uint64_t wall_ns)
{
    struct event_record record = {.number = ++log->last, .type = type};

    if (log->records == NULL)
        log->records = calloc(EVENT_LOG_EVENTS, sizeof *log->records);
    if (log->records != NULL) {
        log->bytes -= record_bytes(record_slot(log, record.number));
        clear_record(record_slot(log, record.number));
        record.cluster = bytes_dup(scope->cluster);
        record.account = bytes_dup(scope->account);
        record.data = render_event(scope->cluster, data, wall_ns);
    }
    if (record.cluster == NULL || record.account == NULL || record.data == NULL) {
        clear_record(&record);
        log->lost = log->last;
        return;
    }
    *record_slot(log, record.number) = record;
    log->bytes += record_bytes(&record);
    drop_oldest_events(log);
    if (log->listener != NULL)
        log->listener(log->listener_arg, record_slot(log, record.number));
}

void event_log_lose(struct event_log *log)
{
    log->lost = ++log->last;
}

/* Parses "run-number". False if the ID is of another run. */
static bool parse_event_id(const struct event_log *log, struct bytes id, uint64_t *number)
{
    const size_t run_len = sizeof log->run - 1;

    return id.len > run_len + 1 && memcmp(id.data, log->run, run_len) == 0 &&
           id.data[run_len] == '-' && bytes_to_u64(bytes_after(id, run_len + 1), log->last, number);
}

bool event_log_resume(const struct event_log *log, struct bytes id, uint64_t *next)
{
    uint64_t number;

    *next = log->last + 1;
    if (!parse_event_id(log, id, &number) || number < log->lost ||
        log->last - number > EVENT_LOG_EVENTS)
        return false;
    *next = number + 1;
    return true;
}

const struct event_record *event_log_find(const struct event_log *log, uint64_t number)
{
    const struct event_record *record;

    if (log->records == NULL || number == 0)
        return NULL;
    record = record_slot(log, number);
    return record->number == number ? record : NULL;
}
