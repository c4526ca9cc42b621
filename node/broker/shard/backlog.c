#include "node/broker/shard/backlog.h"

#include <stdlib.h>

struct backlog_record {
    struct backlog_record *next;
    uint64_t number;
    size_t len;
    size_t block_bytes;
    char data[];
};

/* The records of one account. */
struct backlog_queue {
    struct backlog_queue *next;
    const struct account *account; /* NULL: records without an account */
    struct backlog_record *first;
    struct backlog_record *last;
};

static struct backlog_queue *find_queue(const struct backlog *backlog,
                                        const struct account *account)
{
    struct backlog_queue *queue = backlog->next;

    while (queue != NULL && queue->account != account)
        queue = queue->next;
    return queue;
}

bool backlog_precedes(const struct backlog *backlog, const struct account *account)
{
    return account == NULL ? !backlog_is_empty(backlog) : find_queue(backlog, account) != NULL;
}

static void append_queue(struct backlog *backlog, struct backlog_queue *queue)
{
    queue->next = NULL;
    if (backlog->next == NULL)
        backlog->next = queue;
    else
        backlog->last->next = queue;
    backlog->last = queue;
}

char *backlog_add(struct backlog *backlog, const struct account *account, size_t len,
                  size_t block_bytes)
{
    struct backlog_record *record = malloc(sizeof *record + len);
    struct backlog_queue *queue = find_queue(backlog, account);

    if (record == NULL)
        return NULL;
    if (queue == NULL) {
        queue = calloc(1, sizeof *queue);
        if (queue == NULL) {
            free(record);
            return NULL;
        }
        queue->account = account;
        append_queue(backlog, queue);
    }
    *record =
        (struct backlog_record){.number = ++backlog->added, .len = len, .block_bytes = block_bytes};
    backlog->bytes += len + block_bytes;
    if (queue->first == NULL)
        queue->first = record;
    else
        queue->last->next = record;
    queue->last = record;
    return record->data;
}

/* Moves the first queue to the end, so that the next account has its turn. */
static void end_turn(struct backlog *backlog)
{
    struct backlog_queue *queue = backlog->next;

    backlog->next = queue->next;
    append_queue(backlog, queue);
}

/* Whether records that were added earlier are still waiting. */
static bool has_older(const struct backlog *backlog, uint64_t number)
{
    const struct backlog_queue *queue = backlog->next;

    while (queue != NULL && queue->first->number >= number)
        queue = queue->next;
    return queue != NULL;
}

struct bytes backlog_peek(struct backlog *backlog)
{
    const struct backlog_record *record = backlog->next->first;

    if (backlog->next->account == NULL && has_older(backlog, record->number)) {
        end_turn(backlog);
        record = backlog->next->first;
    }
    return bytes_of(record->data, record->len);
}

size_t backlog_peeked_block_bytes(const struct backlog *backlog)
{
    return backlog->next->first->block_bytes;
}

bool backlog_pop(struct backlog *backlog)
{
    struct backlog_queue *queue = backlog->next;
    struct backlog_record *record = queue->first;

    queue->first = record->next;
    backlog->bytes -= record->len + record->block_bytes;
    free(record);
    if (queue->first != NULL) {
        end_turn(backlog);
        return false;
    }
    backlog->next = queue->next;
    free(queue);
    return true;
}
