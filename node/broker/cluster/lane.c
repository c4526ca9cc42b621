#include "node/broker/cluster/lane.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/shard/broker.h"

#include <stdarg.h>
#include <stdio.h>

void lane_send(struct route *to, const char *format, ...)
{
    char line[256] = "LANE ";
    size_t len = strlen(line);
    va_list args;

    va_start(args, format);
    vsnprintf(line + len, sizeof line - len - 2, format, args);
    va_end(args);
    len = strlen(line);
    line[len++] = '\r';
    line[len++] = '\n';
    peer_send(&to->peer, bytes_of(line, len));
}

void lane_stop_shards_soon(const struct cluster *cluster)
{
    cluster->callbacks.lanes.stop_soon(cluster->callbacks.lanes.arg);
}

/* --- sending ---------------------------------------------------------------------------------- */

static bool is_lane_of(const void *item, const void *cid)
{
    return ((const struct route *)item)->lane->shared->route_cid == *(const uint64_t *)cid;
}

struct route *lane_find(const struct shard *shard, uint64_t cid)
{
    return table_find(&shard->lanes, peer_cid_hash(cid), is_lane_of, &cid);
}

bool lane_list(struct route *link)
{
    struct lane *lane = link->lane;

    lane->is_listed =
        table_add(&link->peer.shard->lanes, peer_cid_hash(lane->shared->route_cid), link);
    return lane->is_listed;
}

void lane_unlist(struct route *link)
{
    struct lane *lane = link->lane;

    if (lane->is_listed)
        table_remove(&link->peer.shard->lanes, peer_cid_hash(lane->shared->route_cid), link);
    lane->is_listed = false;
}

bool lane_follow_interest(struct route *link, const struct account *account, struct outbox *outbox)
{
    uint64_t count = atomic_load(&account->interest_count);
    struct shard *shard = link->peer.shard;
    char line[sizeof "LANE AFTER  \r\n" + (size_t)2 * BYTES_U64_MAX];
    size_t len;

    if (count == link->lane->announced[account->index])
        return true;
    link->lane->announced[account->index] = count;
    if (accounts_have_changed(&shard->broker->accounts))
        shard_messages_send_interest_changed(shard, SHARD_HOME);
    len = (size_t)snprintf(line, sizeof line, "LANE AFTER %u %llu\r\n", account->index,
                           (unsigned long long)count);
    return outbox_append_copy(outbox, &shard->slices, &shard->blocks, bytes_of(line, len), false);
}

/* --- receiving -------------------------------------------------------------------------------- */

/* Whether the MARK has arrived. If not, asks the home shard to wake this shard at the next one. The second look catches
 * a MARK that has arrived just before that request. */
static bool has_mark_arrived(const struct route *link, uint64_t index, uint64_t mark)
{
    struct lanes_shared *shared = link->lane->shared;

    if (atomic_load(&shared->marks[index]) >= mark)
        return true;
    atomic_fetch_or(&shared->waiting_shards, UINT64_C(1) << link->peer.shard->index);
    return atomic_load(&shared->marks[index]) >= mark;
}

static enum status on_after(struct route *link, struct bytes args)
{
    struct lane *lane = link->lane;
    uint64_t mark;

    if (!lane_take_number(&args, ACCOUNTS_MAX - 1, &lane->awaited_index) ||
        !lane_take_number(&args, INT64_MAX, &mark))
        return STATUS_BAD_ARGUMENTS;
    if (has_mark_arrived(link, lane->awaited_index, mark))
        return STATUS_OK;
    lane->awaited_mark = mark;
    LIST_ADD(&link->peer.shard->waiting_lanes, link);
    /* A waiting peer does not move to another shard, so it can stay in this shard's list. */
    peer_wait(&link->peer, WAIT_INTEREST);
    return STATUS_OK;
}

static void stop_waiting(struct route *link)
{
    if (link->lane->awaited_mark != 0)
        LIST_REMOVE(link);
    link->lane->awaited_mark = 0;
}

void lane_resume_waiting(struct shard *shard)
{
    for (struct route *link = shard->waiting_lanes; link != NULL; link = link->next) {
        if (!has_mark_arrived(link, link->lane->awaited_index, link->lane->awaited_mark))
            continue;
        stop_waiting(link);
        peer_continue(&link->peer, WAIT_INTEREST);
    }
}

static enum status on_barrier(struct route *link, struct bytes args, bool is_last)
{
    struct lane *lane = link->lane;
    uint32_t arrived;
    uint32_t expected;

    if (!lane_take_number(&args, INT64_MAX, &lane->barrier) || lane->barrier == 0)
        return STATUS_BAD_ARGUMENTS;
    lane_set_stage(link, is_last ? LANE_ENDING : LANE_ACTIVE);
    peer_wait(&link->peer, WAIT_LANES);
    arrived = atomic_fetch_add(&lane->shared->arrived, 1) + 1;
    expected = atomic_load(&lane->shared->expected);
    if (expected != 0 && arrived >= expected)
        lane_stop_shards_soon(link->cluster);
    return STATUS_OK;
}

/* The other node has delivered all messages of the lane. */
static enum status on_end(struct route *link)
{
    link->peer.confirmed_msgs = link->peer.pinged_msgs = link->peer.out_msgs;
    lane_set_stage(link, LANE_ENDED);
    peer_close(&link->peer, STATUS_LANE_ENDED);
    return STATUS_OK;
}

enum status lane_on_line(struct route *link, struct bytes args)
{
    const struct lane *lane = link->lane;
    struct bytes verb = bytes_take_until(&args, ' ');
    bool is_last = bytes_equal_str(verb, "LAST");
    bool receives = lane->way == LANE_IN && lane->stage <= LANE_ACTIVE;

    if (bytes_equal_str(verb, "AFTER"))
        return receives ? on_after(link, args) : STATUS_PROTOCOL_ORDER;
    if (is_last || bytes_equal_str(verb, "BARRIER"))
        return receives ? on_barrier(link, args, is_last) : STATUS_PROTOCOL_ORDER;
    if (bytes_equal_str(verb, "END"))
        return lane->way == LANE_OUT && lane->stage == LANE_ENDING ? on_end(link)
                                                                   : STATUS_PROTOCOL_ORDER;
    return STATUS_OK;
}

/* --- counters and the end --------------------------------------------------------------------- */

void lane_publish(struct route *link)
{
    struct lane *lane = link->lane;
    struct lanes_shared *shared = lane == NULL ? NULL : lane->shared;
    const struct peer *p = &link->peer;
    const uint64_t counts[LANE_COUNTS] = {
        [LANE_IN_MSGS] = p->in_msgs,
        [LANE_IN_BYTES] = p->in_bytes,
        [LANE_OUT_MSGS] = p->out_msgs,
        [LANE_OUT_BYTES] = p->out_bytes,
        [LANE_DROPPED] = link->link.dropped,
        [LANE_PENDING] = peer_is_closing(p) ? 0 : p->outbox.pending + link->queue.pending};

    if (shared == NULL)
        return;
    if (p->out_msgs != lane->counts[LANE_OUT_MSGS]) {
        atomic_fetch_add(&shared->work[lane->sender],
                         lane_work(p->out_msgs - lane->counts[LANE_OUT_MSGS],
                                   p->out_bytes - lane->counts[LANE_OUT_BYTES]));
    }
    for (int i = 0; i < LANE_COUNTS; i++) {
        if (counts[i] != lane->counts[i])
            atomic_fetch_add(&shared->counts[i], counts[i] - lane->counts[i]);
        lane->counts[i] = counts[i];
    }
}

static bool carries_messages(enum lane_stage stage)
{
    return stage == LANE_ACTIVE || stage == LANE_ENDING;
}

void lane_set_stage(struct route *link, enum lane_stage stage)
{
    struct lane *lane = link->lane;
    bool is_open = carries_messages(stage);

    if (is_open != carries_messages(lane->stage)) {
        enum status why = link->peer.status == STATUS_OK ? STATUS_LANE_ENDED : link->peer.status;

        atomic_fetch_add(&lane->shared->active, is_open ? 1 : UINT32_MAX);
        log_event(LOG_INFO, is_open ? "lane.opened" : "lane.closed",
                  "peer=\"%s\" cid=%llu direction=%s sending_shard=%u reason=\"%s\"",
                  route_name(link), (unsigned long long)link->peer.cid,
                  lane->way == LANE_OUT ? "out" : "in", lane->sender,
                  is_open ? "Lane Needed" : status_reason(why));
    }
    lane->stage = stage;
}

void lane_closed(struct peer *p)
{
    struct route *link = route_of(p);
    struct lane *lane = link->lane;
    struct lanes_shared *shared = lane == NULL ? NULL : lane->shared;
    bool is_silent = p->status == STATUS_STALE || status_fate(p->status) == CLOSES_SLOW;
    enum status none = STATUS_OK;

    if (shared == NULL)
        return;
    if (carries_messages(lane->stage) &&
        atomic_compare_exchange_strong(&shared->failure, &none,
                                       is_silent ? p->status : STATUS_LANE_BROKEN))
        lane_stop_shards_soon(link->cluster);
    if (lane->stage == LANE_OPENING)
        log_ratelimited(LOG_INFO, "lane.failed", "peer=\"%s\" ip=%s port=%u reason=\"%s\"",
                        route_name(link), p->ip, p->port, status_reason(p->status));
    lane_set_stage(link, LANE_ENDED);
    lane_unlist(link);
    stop_waiting(link);
    lane_publish(link);
    atomic_fetch_sub(&link->cluster->lane_count, 1);
    lane->shared = NULL;
    atomic_store(&shared->slots[lane->way][lane->sender], NULL);
}
