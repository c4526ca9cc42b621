#include "node/broker/shard/pace.h"

#include "lib/base/minmax.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"

#include <string.h>

/* The cost of messages for consumers that are behind. */
#define CLIENT_NS_PER_BYTE 154 /* 6.5 MB/s, like nats-server's 10 ms for each read of 64 KiB */
#define LINK_NS_PER_BYTE 10    /* 100 MB/s */
#define MESSAGE_NS_MAX (5 * CLOCK_NS_PER_MS)
#define DELAY_NS_MAX (40 * CLOCK_NS_PER_MS)

/* Such messages cost at least the time to write them to all their receivers, but no more per byte than a client's.
 * Otherwise large messages, or those of a link, would arrive faster than that, and all receivers would be closed. */
#define RECEIVER_NS_PER_BYTE 1 /* 1 GB/s */
#define RECEIVERS_DELAY_NS_MAX (100 * CLOCK_NS_PER_MS)

/* Under memory pressure, the cost of a client's messages whose consumers all *lag*, which means that they have over
 * PACE_LAG_BYTES pending. A link does not pay it, because the messages of all other clients would wait too. */
#define LAG_NS_PER_BYTE 1540 /* 650 kB/s */
#define LAG_DELAY_NS_MAX (100 * CLOCK_NS_PER_MS)

/* By default one end user cannot have this many subscriptions. */
#define HIGH_FANOUT 1000

/* The pending output of all receivers together that takes a shard about a second to write. */
#define LATE_BYTES (HIGH_FANOUT * PACE_LAG_BYTES)

/* One shard's charge to the publisher of a batch. */
struct report {
    uint64_t cid;
    uint64_t behind_ns;     /* the cost of the messages for those that are behind */
    uint64_t write_ns;      /* their least cost; those of several shards do not add up */
    uint32_t lagging_count; /* of the messages, if all consumers lag; otherwise 0 */
    uint16_t batch;
};

/* --- consumers -------------------------------------------------------------------------------- */

size_t pace_behind_bytes(const struct peer *consumer)
{
    uint64_t memory_bytes = consumer->shard->memory.limit_bytes;

    return min_of(peer_max_pending(consumer) / 4 * 3,
                  memory_bytes == 0 ? SIZE_MAX : memory_bytes / 8);
}

void pace_note_backlog(const struct peer *consumer, size_t pending, const struct source *from,
                       struct pace_amount messages, size_t receivers)
{
    struct shard *shard = consumer->shard;
    bool may_slow = !consumer->is_end_user && !peer_has_stopped(consumer);
    bool is_from_client = from->client_ref.type == PEER_CLIENT;
    bool is_between_links = !is_from_client && consumer->type != PEER_CLIENT;
    /* Its socket has room, so it is the node that cannot write as fast as the publisher sends. */
    bool is_written_late = consumer->type == PEER_CLIENT && consumer->blocked_ns == 0 &&
                           pending > PACE_LAG_BYTES && receivers * pending > LATE_BYTES;

    /* With fewer receivers, a link may go on: the messages of all other clients would wait too. */
    if ((is_written_late && (receivers > HIGH_FANOUT || (may_slow && is_from_client))) ||
        (may_slow && !is_between_links && pending >= pace_behind_bytes(consumer))) {
        pace_note_behind(&shard->pace, messages);
        shard->pace.receivers = receivers;
    }
    shard->pace.has_lagging |=
        may_slow && is_from_client && shard->memory.is_under_pressure && pending > PACE_LAG_BYTES;
}

/* --- publishers ------------------------------------------------------------------------------- */

static uint64_t cost_ns(enum peer_type publisher, uint64_t bytes, uint32_t count)
{
    return min_of(bytes * (publisher == PEER_CLIENT ? CLIENT_NS_PER_BYTE : LINK_NS_PER_BYTE),
                  count * MESSAGE_NS_MAX);
}

static uint64_t write_cost_ns(uint64_t bytes, size_t receivers)
{
    return min_of(bytes * min_of(receivers * RECEIVER_NS_PER_BYTE, CLIENT_NS_PER_BYTE),
                  RECEIVERS_DELAY_NS_MAX);
}

bool pace_must_wait(const struct peer *p, uint64_t now_ns)
{
    return p->delayed_until_ns > now_ns + PACE_TOLERANCE_NS;
}

bool pace_is_slowed(const struct peer *p)
{
    return p->shard->now_ns < p->slowed_until_ns;
}

static void add_delay(struct peer *p, uint64_t ns, uint64_t delay_ns_max)
{
    uint64_t now_ns = p->shard->now_ns;
    uint64_t until_ns = max_of(p->delayed_until_ns, now_ns);

    p->delayed_until_ns = max_of(until_ns, min_of(until_ns + ns, now_ns + delay_ns_max));
    if (pace_must_wait(p, now_ns) && !p->is_closing) {
        p->slowed_until_ns = p->delayed_until_ns + DELAY_NS_MAX;
        peer_pause(p);
    }
}

/* Charges for one shard's report, as far as other reports about that batch have not done so. */
static void charge_batch(struct peer *p, struct pace_batch *batch, const struct report *report)
{
    uint64_t delay_ns_max = max_of(DELAY_NS_MAX, report->write_ns);
    uint64_t due_ns =
        min_of(batch->charged_ns + report->behind_ns, cost_ns(p->type, batch->bytes, batch->count));

    batch->unreported -= (uint32_t)min_of(batch->unreported, report->lagging_count);
    if (report->lagging_count > 0 && batch->unreported == 0) {
        delay_ns_max = LAG_DELAY_NS_MAX;
        due_ns = (uint64_t)batch->bytes * LAG_NS_PER_BYTE;
    }
    due_ns = min_of(max_of(due_ns, report->write_ns), delay_ns_max);
    if (due_ns > batch->charged_ns) {
        add_delay(p, due_ns - batch->charged_ns, delay_ns_max);
        batch->charged_ns = (uint32_t)due_ns;
    }
}

static void handle_report(struct shard *shard, const struct report *report)
{
    struct pace_batch *batch = &shard->pace.batches[report->batch % PACE_BATCHES];
    struct peer *p = shard_find(shard, report->cid);

    if (p != NULL && batch->number == report->batch)
        charge_batch(p, batch, report);
    else if (p != NULL) /* the batch is forgotten, because the other shard is that late */
        add_delay(p, max_of(report->behind_ns, report->write_ns),
                  max_of(DELAY_NS_MAX, report->write_ns));
}

void pace_receive(struct shard *shard, struct bytes contents)
{
    struct report report;

    memcpy(&report, contents.data, sizeof report);
    handle_report(shard, &report);
}

void pace_end_batch(struct shard *shard, const struct source *from, struct pace_amount all,
                    size_t head_len)
{
    struct pace *pace = &shard->pace;
    const struct client_ref *publisher = &from->client_ref;
    bool has_consumers = pace->least_pending != SIZE_MAX;
    /* The sum counts a message once for each consumer. */
    uint32_t count = (uint32_t)min_of(pace->behind.count, all.count);
    uint64_t bytes = min_of(pace->behind.bytes, all.bytes) + count * head_len;
    struct report report = {
        .cid = publisher->cid,
        .behind_ns = cost_ns(publisher->type, bytes, count),
        .write_ns = write_cost_ns(bytes, pace->receivers),
        .lagging_count = pace->has_lagging && pace->least_pending > PACE_LAG_BYTES ? all.count : 0,
        .batch = publisher->batch};

    if (from->peer != NULL) {
        struct pace_batch batch = {
            .bytes = (uint32_t)min_of(all.bytes + all.count * head_len, UINT32_MAX),
            .unreported = pace->sent + (has_consumers ? all.count : 0),
            .count = (uint16_t)all.count,
            .number = pace->next_number};

        charge_batch(from->peer, &batch, &report);
        if (pace->sent > 0)
            pace->batches[pace->next_number++ % PACE_BATCHES] = batch;
    } else if (publisher->cid != 0 && (report.behind_ns > 0 || report.lagging_count > 0)) {
        if (publisher->shard == shard->index) /* another shard has rerouted the messages */
            handle_report(shard, &report);
        else
            shard_messages_send_pace(shard, publisher->shard,
                                     bytes_of((const char *)&report, sizeof report));
    }
    pace->behind = (struct pace_amount){0};
    pace->receivers = 0;
    pace->has_lagging = false;
    pace->sent = 0;
}
