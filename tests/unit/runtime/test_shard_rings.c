#include "node/runtime/loop/shard_rings.h"

#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/shard_messages.h"

#include <criterion/criterion.h>

enum { WRITER, READER, SHARDS };

#define UNKNOWN_CID 42

static struct broker broker;
static struct shard_rings shard_rings;
static struct shard shards[SHARDS];
static struct ev_loop *loops[SHARDS];
static struct shard_rings_end *ends[SHARDS];

static uint64_t stopped_clock(const struct shard *shard)
{
    (void)shard;
    return 0;
}

static void open_rings(void)
{
    cr_assert(shard_rings_init(&shard_rings, SHARDS));
    for (unsigned i = 0; i < SHARDS; i++) {
        cr_assert(shard_init(&shards[i], &broker, i, SHARDS, 1));
        shards[i].step.clock.now_ns = stopped_clock;
        loops[i] = ev_loop_new(EVFLAG_AUTO);
        ends[i] = shard_rings_attach(&shard_rings, &shards[i], loops[i]);
    }
}

static void close_rings(void)
{
    for (unsigned i = 0; i < SHARDS; i++) {
        shard_fini(&shards[i]);
        ev_loop_destroy(loops[i]);
    }
    shard_rings_fini(&shard_rings);
}

TestSuite(shard_rings, .init = open_rings, .fini = close_rings, .timeout = 300);

static bool is_woken(unsigned shard)
{
    return ev_async_pending(&ends[shard]->rung);
}

/* One call receives for a limited time only. */
static void receive_all(unsigned shard)
{
    while (shard_rings_receive(ends[shard]))
        continue;
}

static void send_one(void)
{
    shard_messages_answer_fence(
        &shards[WRITER],
        &(struct shard_messages_record){.source.client_ref = {.cid = UNKNOWN_CID, .shard = READER},
                                        .subject = bytes_of(&(char){WRITER}, 1)});
}

Test(shard_rings, sleeping_shard_is_woken_by_a_message)
{
    cr_expect(shard_rings_may_sleep(ends[READER]));
    send_one();
    cr_expect_not(is_woken(READER), "nothing is published before the turn ends");
    cr_expect(shard_rings_publish(ends[WRITER]));
    cr_expect(is_woken(READER));
}

Test(shard_rings, running_shard_is_not_woken_and_reads_before_it_sleeps)
{
    send_one();
    shard_rings_publish(ends[WRITER]);
    cr_expect_not(is_woken(READER));
    cr_expect_not(shard_rings_may_sleep(ends[READER]));
    cr_expect(shard_rings_receive(ends[READER]));
    cr_expect(shard_rings_may_sleep(ends[READER]));
}

Test(shard_rings, shard_stops_looking_at_a_ring_that_is_empty)
{
    send_one();
    shard_rings_publish(ends[WRITER]);
    cr_expect_eq(ring_bell_active(&ends[READER]->bell), 1 << WRITER);
    receive_all(READER);
    cr_expect_eq(ring_bell_active(&ends[READER]->bell), 0);
}

/* The worker decides by its busy time whether to keep polling. */
Test(shard_rings, time_spent_on_records_is_not_idle_time)
{
    receive_all(READER);
    cr_expect_eq(shards[READER].busy_ns, 0);
    while (!shard_messages_is_congested(&shards[WRITER].shard_messages))
        send_one();
    shard_rings_publish(ends[WRITER]);
    receive_all(READER);
    cr_expect_gt(shards[READER].busy_ns, 0);
}

/* Nothing else would retry these messages, so the reader must wake the sender. */
Test(shard_rings, sleeping_sender_is_woken_when_a_full_ring_has_room)
{
    while (!shard_messages_is_congested(&shards[WRITER].shard_messages))
        send_one();
    shard_rings_publish(ends[WRITER]);
    cr_expect(shard_rings_may_sleep(ends[WRITER]));
    receive_all(READER);
    cr_expect(is_woken(WRITER));
    shard_rings_wake(ends[WRITER]);
    shard_rings_receive(ends[WRITER]);
    cr_expect_not(shard_messages_is_congested(&shards[WRITER].shard_messages));
}

Test(shard_rings, sender_does_not_sleep_while_there_is_room)
{
    while (!shard_messages_is_congested(&shards[WRITER].shard_messages))
        send_one();
    shard_rings_publish(ends[WRITER]);
    receive_all(READER);
    cr_expect_not(shard_rings_may_sleep(ends[WRITER]));
}

Test(shard_rings, full_rings_of_many_shards_fit_into_the_memory_limit)
{
    struct shard *writer = &shards[WRITER];
    uint64_t bytes = 0;

    broker.used_shards = 0xffff;
    writer->memory.limit_bytes = 384 << 20;
    for (; writer->callbacks.reserve(ends[WRITER], READER, 8000) != NULL; bytes += 8000)
        writer->callbacks.commit(ends[WRITER], READER, 8000, 0);
    cr_expect_gt(bytes, 0);
    cr_expect_lt(16 * 15 * bytes, writer->memory.limit_bytes / 8);
}

Test(shard_rings, idle_sender_returns_the_pages_of_its_rings_and_then_sleeps)
{
    ev_timer *trimmer = &ends[WRITER]->trimmer;

    cr_expect_not(ev_is_active(trimmer));
    send_one();
    shard_rings_publish(ends[WRITER]);
    receive_all(READER);
    for (int second = 0; second < 2; second++) {
        cr_assert(ev_is_active(trimmer));
        ev_invoke(loops[WRITER], trimmer, EV_TIMER);
    }
    cr_expect_eq(ends[WRITER]->has_pages, 0);
    cr_expect_not(ev_is_active(trimmer));
}
