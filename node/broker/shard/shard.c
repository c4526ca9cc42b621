#include "node/broker/shard/shard.h"

#include "node/broker/shard/peer.h"

#include <assert.h>
#include <stdlib.h>

bool shard_init(struct shard *shard, struct broker *broker, unsigned index, unsigned shard_count,
                uint64_t seed)
{
    assert(index < shard_count && shard_count <= SHARDS_MAX);
    *shard = (struct shard){.index = index, .broker = broker, .refills.bytes_max = SIZE_MAX};
    shard->step.visits_left = STEP_VISITS_PER_CLOCK_CHECK;
    random_init(&shard->random, seed + index);
    shard->info_broadcast.shard = shard;
    if (shard_messages_init(&shard->shard_messages, shard_count))
        return true;
    shard_fini(shard);
    return false;
}

void shard_fini(struct shard *shard)
{
    assert(shard->peers == NULL);
    free(shard->traffic);
    outbox_clear(&shard->discarded, &shard->slices);
    shard_messages_fini(&shard->shard_messages);
    pace_fini(&shard->pace);
    flows_fini(&shard->ready);
    table_fini(&shard->by_cid);
    table_fini(&shard->order_waits);
    table_fini(&shard->refills.reserve);
    table_fini(&shard->delayed_pongs_by_cid);
    timers_fini(&shard->timers);
    free(shard->renderer.prefix);
    buffer_fini(&shard->renderer.text);
    slice_pool_trim(&shard->slices, SIZE_MAX);
    block_pool_fini(&shard->blocks);
}

#define DISCARDED_BYTES ((size_t)64 << 10) /* an outbox up to this size is freed at once */
#define DISCARDED_PER_TURN 2000            /* pieces; takes a tenth of a millisecond or two */

void shard_discard(struct shard *shard, struct outbox *outbox)
{
    if (outbox->pending <= DISCARDED_BYTES)
        outbox_clear(outbox, &shard->slices);
    else
        outbox_move_all(&shard->discarded, outbox);
}

bool shard_free_discarded(struct shard *shard)
{
    struct outbox *discarded = &shard->discarded;

    for (int i = 0; i < DISCARDED_PER_TURN && discarded->first != NULL; i++)
        outbox_consume(discarded, &shard->slices, discarded->first->len);
    return discarded->first == NULL;
}

static bool has_cid(const void *item, const void *key)
{
    return ((const struct peer *)item)->cid == *(const uint64_t *)key;
}

struct peer *shard_find(const struct shard *shard, uint64_t cid)
{
    return table_find(&shard->by_cid, peer_cid_hash(cid), has_cid, &cid);
}

static void check_unwritten(const struct peer_queue *queue)
{
    for (const struct peer *p = queue->oldest; p != NULL; p = p->newer) {
        assert(p->queue == queue);
        assert(p->newer == NULL ? queue->newest == p : p->newer->older == p);
    }
}

void shard_check(const struct shard *shard)
{
    uint32_t count = 0;

    for (const struct peer *p = shard->peers; p != NULL; p = p->next) {
        assert(p->shard == shard);
        assert(p->next == NULL || p->number > p->next->number);
        assert(*p->back == p);
        outbox_check(&p->outbox);
        p->kind->check(p);
        count++;
    }
    assert(count == table_count(&shard->by_cid));
    flows_check(&shard->ready);
    check_unwritten(&shard->unwritten);
    check_unwritten(&shard->gathering);
    timers_check(&shard->timers);
}

/* --- tasks: see api/task.h -------------------------------------------------------------------- */

void task_send(struct shard *from, struct task *task, unsigned to)
{
    from->callbacks.post(from, task, to);
}

void task_work(struct shard *from, struct slow_task *slow)
{
    from->callbacks.work(from, slow);
}
