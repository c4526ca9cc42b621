#include "tests/sim/ways.h"

#include "node/broker/delivery/delivery.h"

#include <assert.h>
#include <stdlib.h>

struct way_record {
    struct way_record *next;
    size_t len;
    char *data; /* exactly <len> bytes, so that sanitizers see overruns */
};

void ways_init(struct ways *ways, struct shard **shards, unsigned shard_count)
{
    assert(shard_count <= WAYS_SHARDS_MAX);
    *ways = (struct ways){.shards = shards, .shard_count = shard_count};
    for (unsigned from = 0; from < shard_count; from++) {
        ways->senders[from] = (struct ways_sender){.ways = ways, .from = from};
        for (unsigned to = 0; to < shard_count; to++)
            ways->ways[from][to].last = &ways->ways[from][to].first;
    }
}

void ways_fini(struct ways *ways)
{
    assert(ways->waiting == 0);
}

static char *reserve_record(void *arg, unsigned to, size_t len)
{
    struct ways_sender *sender = arg;
    struct way *way = &sender->ways->ways[sender->from][to];
    struct way_record *record = calloc(1, sizeof *record);

    assert(to != sender->from && to < sender->ways->shard_count);
    assert(way->reserved == NULL && record != NULL);
    assert(len > 0 && len <= SHARD_MESSAGES_RECORD_MAX);
    record->data = malloc(len);
    record->len = len;
    assert(record->data != NULL);
    way->reserved = record;
    return record->data;
}

static void commit_record(void *arg, unsigned to, size_t len, size_t block_bytes)
{
    struct ways_sender *sender = arg;
    struct way *way = &sender->ways->ways[sender->from][to];

    (void)block_bytes;
    assert(way->reserved != NULL && way->reserved->len == len);
    *way->last = way->reserved;
    way->last = &way->reserved->next;
    way->reserved = NULL;
    sender->ways->waiting++;
}

static bool is_way_drained(void *arg, unsigned to)
{
    const struct ways_sender *sender = arg;

    return sender->ways->ways[sender->from][to].first == nullptr;
}

static void visit_all(struct shard *home, void (*visit)(void *context, struct shard *shard),
                      void *context)
{
    const struct ways_sender *sender = home->callbacks.arg;

    for (unsigned i = 0; i < sender->ways->shard_count; i++)
        visit(context, sender->ways->shards[i]);
}

void ways_connect(struct ways *ways, unsigned from)
{
    ways->shards[from]->callbacks = (struct shard_callbacks){.arg = &ways->senders[from],
                                                             .reserve = reserve_record,
                                                             .commit = commit_record,
                                                             .is_drained = is_way_drained,
                                                             .visit_all = visit_all};
}

static void deliver_record(struct ways *ways, unsigned from, unsigned to)
{
    struct way *way = &ways->ways[from][to];
    struct way_record *record = way->first;

    way->first = record->next;
    if (way->first == NULL)
        way->last = &way->first;
    ways->waiting--;
    while (!delivery_receive(ways->shards[to], from, bytes_of(record->data, record->len)))
        continue;
    step_end(ways->shards[to]);
    free(record->data);
    free(record);
}

struct shard *ways_deliver_one(struct ways *ways, struct random *random)
{
    unsigned count = ways->shard_count * ways->shard_count;
    unsigned begin = random_below(random, count);

    for (unsigned i = 0; i < count; i++) {
        unsigned way = (begin + i) % count;
        unsigned from = way / ways->shard_count;
        unsigned to = way % ways->shard_count;

        if (ways->ways[from][to].first != NULL) {
            deliver_record(ways, from, to);
            return ways->shards[to];
        }
    }
    return NULL;
}
