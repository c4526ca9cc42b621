#include "node/broker/shard/pace.h"

#include "lib/base/array.h"
#include "lib/base/minmax.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"

#include <string.h>

/* Each record carries a *mark*: the number of the input times two, plus this bit. The bit says that the publisher's
 * shard still counts the receiving shard as behind, and needs a report if that is wrong. */
#define MARK_ASKS 1u

struct pace_watch {
    struct pace_consumer consumer;
    uint64_t shards; /* whose publishers wait for it */
};

enum report_kind {
    REPORT_BEHIND,    /* all consumers that a publisher's input has reached on the shard */
    REPORT_KEEPS_UP,  /* that is no longer true */
    REPORT_CAUGHT_UP, /* a watched consumer; for all publishers */
    REPORT_CONGESTED  /* a link that the publisher feeds is more than half full */
};

struct report {
    uint64_t cid;                  /* of the publisher */
    const struct account *account; /* of a consumer that is a leaf connection; otherwise NULL */
    uint16_t bit;                  /* of the watched consumer; 0: none */
    uint8_t ticks;
    uint8_t kind;
    bool is_link; /* the consumer */
    bool is_intake;
    bool is_half_full;
    bool accepts_credit; /* it is a link that has room to spare, or has stopped */
    bool is_full_leaf;
};

/* --- publishers ------------------------------------------------------------------------------- */

void pace_count_input(struct peer *p, size_t bytes)
{
    uint64_t received = (uint32_t)(p->out_msgs - p->credited_msgs);
    uint64_t credit = min_of(p->credit_kib + received * PACE_CREDIT_KIB, PACE_CREDIT_KIB_MAX);

    p->credited_msgs = (uint32_t)p->out_msgs;
    p->credit_kib = (uint32_t)(credit - min_of(credit, (bytes + 1023) / 1024));
    p->input_kib = min_of(p->input_kib + bytes / 1024, PACE_TICKS_MAX - 1) & 63u;
}

static bool has_credit(const struct peer *p, const struct report *report)
{
    return report->accepts_credit && p->credit_kib > 0 && p->type == PEER_CLIENT && !p->is_end_user;
}

/* Whether any consumer for which the publisher waits is no longer behind. */
static bool has_caught_up(const struct peer *p)
{
    return (p->awaited_consumers & ~p->shard->pace.behind) != 0;
}

static void pause_if_all_behind(struct peer *p)
{
    if (p->receiver_shards == 0 || (p->receiver_shards & ~p->shards_behind) != 0)
        return;
    if (p->kind->request_pause != NULL && !p->kind->request_pause(p))
        return;
    p->ticks_left = p->pause_ticks;
    peer_pause(p);
}

/* Returns how much of the pause that a consumer asks for applies to this publisher. */
static unsigned ticks_for(const struct peer *p, const struct report *report)
{
    unsigned max = 1;

    if (p->type == PEER_CLIENT && report->is_link &&
        (report->account == NULL || report->account == p->kind->account_of(p)))
        max = 1u + p->input_kib;
    else if (p->kind->parallel_count != NULL &&
             sharing_was_always_alone(&p->shard->broker->sharing))
        max = p->kind->parallel_count(p);
    return report->ticks < max ? report->ticks : max;
}

/* A publisher that waits for each confirmation would send only one message per pause. So small inputs cause no pause
 * while the consumer is less than half full, except for a busy link, whose backlog delays others. */
static bool is_too_small_to_pause(const struct peer *p, const struct report *report)
{
    return p->input_kib < PACE_INPUT_KIB_MIN && !report->is_half_full &&
           (!report->is_link || report->ticks == 1);
}

/* A full work queue does not pause workers or routes. It only drains by their input, so a pause would make it worse.
 * A leaf connection that is nearly full pauses only clients. It is never closed for being slow, so it would delay all
 * other messages of a link indefinitely. */
static bool is_exempt(const struct peer *p, const struct report *report)
{
    if (report->is_intake)
        return p->is_worker || p->type == PEER_ROUTE;
    return is_too_small_to_pause(p, report) || has_credit(p, report) ||
           (p->type != PEER_CLIENT && report->is_full_leaf);
}

static void handle_report(struct shard *shard, unsigned from, const struct report *report)
{
    struct peer *p = shard_find(shard, report->cid);

    if (report->kind == REPORT_CAUGHT_UP) {
        shard->pace.behind &= (uint16_t)~report->bit;
        shard->pace.has_ended_pauses = true;
    } else if (report->kind == REPORT_CONGESTED) {
        if (p != NULL && report->ticks > p->congestion_ticks && !has_credit(p, report)) {
            p->congestion_ticks = (uint8_t)min_of(report->ticks, 1u + p->input_kib);
            peer_pause(p);
        }
    } else if (p != NULL && (report->kind == REPORT_KEEPS_UP || is_exempt(p, report))) {
        p->shards_behind &= ~(UINT64_C(1) << from);
        p->ticks_left = 0;
        shard->pace.has_ended_pauses |= p->is_paused;
    } else if (p != NULL) {
        shard->pace.behind |= report->bit;
        p->awaited_consumers |= report->bit;
        p->shards_behind |= UINT64_C(1) << from;
        p->pause_ticks = ticks_for(p, report) & 63u;
        pause_if_all_behind(p);
    }
}

void pace_receive(struct shard *shard, unsigned from, struct bytes contents)
{
    struct report report;

    memcpy(&report, contents.data, sizeof report);
    handle_report(shard, from, &report);
}

uint16_t pace_mark(const struct peer *p, unsigned to)
{
    uint64_t asks;

    if (p == NULL)
        return 0;
    asks = p->shards_behind & UINT64_C(1) << to;
    p->shard->pace.asked |= asks;
    return (uint16_t)(p->shard->pace.inputs * 2u + (asks != 0 ? MARK_ASKS : 0));
}

bool pace_is_over(struct peer *p, bool is_tick)
{
    if (is_tick && p->ticks_left > 0)
        p->ticks_left--;
    if (is_tick && p->congestion_ticks > 0)
        p->congestion_ticks--;
    return p->congestion_ticks == 0 && (p->ticks_left == 0 || has_caught_up(p));
}

void pace_resume(struct peer *p)
{
    if (has_caught_up(p))
        p->shards_behind = 0;
    p->awaited_consumers = 0;
    p->ticks_left = p->congestion_ticks = 0;
    p->input_kib = 0;
    p->is_paused = false;
}

/* --- consumers -------------------------------------------------------------------------------- */

static void send_report(struct shard *shard, unsigned to, const struct report *report)
{
    if (to == shard->index)
        handle_report(shard, to, report);
    else
        shard_messages_send_pace(shard, to, bytes_of((const char *)report, sizeof *report));
}

/* Hashes a consumer to one of 16 bits. If two consumers share a bit, a pause may end early, which is harmless. */
static uint16_t bit_of(const struct pace_consumer *consumer)
{
    uint64_t key = consumer->cid + (consumer->account == NULL ? 0 : consumer->account->index);

    return (uint16_t)(1u << (peer_cid_hash(key) >> 28));
}

/* Lets the shard <to> learn when the consumer has caught up. False if there is no room for that. */
static bool watch(struct pace *pace, const struct pace_consumer *consumer, bool is_link,
                  unsigned to)
{
    uint32_t at = 0;

    while (at < pace->watched_count && (pace->watched[at].consumer.cid != consumer->cid ||
                                        pace->watched[at].consumer.account != consumer->account))
        at++;
    if (at == pace->watched_count) {
        if ((at >= PACE_WATCHED_MAX && !is_link) ||
            !array_grow(&pace->watched, &pace->watched_cap, at + 1, sizeof *pace->watched))
            return false;
        pace->watched[pace->watched_count++] = (struct pace_watch){.consumer = *consumer};
    }
    pace->watched[at].shards |= UINT64_C(1) << to;
    return true;
}

static bool has_stopped(const struct peer *consumer)
{
    return consumer->blocked_ns != 0 &&
           consumer->shard->now_ns >= consumer->blocked_ns + PACE_STOPPED_NS;
}

static uint8_t ticks_wanted(const struct peer *consumer, size_t pending)
{
    size_t max = peer_messages_max(consumer);

    if (has_stopped(consumer))
        return 1;
    return (uint8_t)(pending >= max ? PACE_TICKS_MAX : 1 + pending * PACE_TICKS_MAX / max);
}

/* Whether a client has accepted nothing for longer than write_deadline. One that may block stays for minutes then. */
static bool has_stalled(const struct peer *p)
{
    return p->type == PEER_CLIENT && p->blocked_ns != 0 &&
           p->shard->now_ns > p->blocked_ns + (uint64_t)p->shard->options->write_deadline_ns;
}

static bool accepts_credit(const struct peer *link, size_t pending)
{
    return has_stopped(link) || pending < peer_messages_max(link) / 4 * 3;
}

static void report_behind(struct shard *shard, unsigned to, uint64_t cid, size_t pending,
                          const struct pace_consumer *fastest)
{
    const struct peer *consumer = shard_find(shard, fastest->cid);
    struct report report = {.kind = REPORT_BEHIND,
                            .cid = cid,
                            .ticks = 1,
                            .is_intake = fastest->cid == 0,
                            .is_link = consumer != NULL && consumer->type != PEER_CLIENT};

    report.accepts_credit = report.is_link && accepts_credit(consumer, pending);
    report.is_half_full = consumer != NULL && pending > peer_messages_max(consumer) / 2;
    if (consumer != NULL && has_stalled(consumer)) {
        report.kind = REPORT_KEEPS_UP; /* so the publisher does not wait for it */
    } else if (consumer != NULL && watch(&shard->pace, fastest, report.is_link, to)) {
        report.bit = bit_of(fastest);
        report.ticks = ticks_wanted(consumer, pending);
        report.account = consumer->type == PEER_LEAF ? consumer->kind->account_of(consumer) : NULL;
        report.is_full_leaf =
            consumer->type == PEER_LEAF && pending > (size_t)shard->options->max_pending / 4 * 3;
    }
    send_report(shard, to, &report);
}

void pace_note_input(struct peer *p, uint64_t shards, size_t least_pending,
                     const struct pace_consumer *fastest)
{
    struct shard *shard = p->shard;
    bool has_reached = least_pending != SIZE_MAX;

    p->receiver_shards = shards | (uint64_t)has_reached << shard->index;
    p->shards_behind &= shard->pace.asked;
    shard->pace.asked = 0;
    shard->pace.inputs++;
    if (has_reached && least_pending > PACE_BEHIND_BYTES)
        report_behind(shard, shard->index, p->cid, least_pending, fastest);
    else if (p->shards_behind != 0)
        pause_if_all_behind(p);
    else
        p->awaited_consumers = 0;
}

/* One input can arrive as several records with the same mark. pace->last combines them, so that the shard reports each
 * input as behind at most once, and takes that back if a later record reaches a consumer that keeps up. */
void pace_note_record(struct shard *shard, unsigned from, const struct client_ref *publisher,
                      uint16_t mark, size_t least_pending, const struct pace_consumer *fastest)
{
    struct pace *pace = &shard->pace;

    if (publisher->cid == 0 || publisher->shard != from)
        return;
    if (pace->last.cid != publisher->cid || pace->last.mark != mark) {
        pace->last.seems_behind = (mark & MARK_ASKS) != 0 ||
                                  (pace->last.cid == publisher->cid && pace->last.seems_behind);
        pace->last.keeps_up = pace->last.is_reported = false;
        pace->last.cid = publisher->cid;
        pace->last.mark = mark;
    }
    pace->last.keeps_up |= least_pending <= PACE_BEHIND_BYTES;
    if (pace->last.is_reported && !pace->last.keeps_up)
        return;
    if (!pace->last.keeps_up && least_pending != SIZE_MAX) {
        pace->last.is_reported = pace->last.seems_behind = true;
        report_behind(shard, from, publisher->cid, least_pending, fastest);
    } else if (pace->last.seems_behind) {
        pace->last.seems_behind = false;
        send_report(shard, from, &(struct report){.kind = REPORT_KEEPS_UP, .cid = publisher->cid});
    }
}

/* A congested route pauses clients and leaf connections. A congested leaf connection pauses the clients of its account.
 * Other traffic stays out of the bucket, since these publishers would have to wait for it too. */
static bool yields_to_link(const struct source *from, const struct peer *link)
{
    if (link->type == PEER_ROUTE)
        return from->client_ref.type != PEER_ROUTE;
    return from->client_ref.type == PEER_CLIENT && from->account == link->kind->account_of(link) &&
           from->left_accounts.len == 0;
}

void pace_note_link(const struct peer *link, struct pace_bucket *bucket, size_t pending,
                    size_t added, const struct source *from)
{
    struct shard *shard = link->shard;
    struct report report = {.kind = REPORT_CONGESTED, .cid = from->client_ref.cid};
    uint64_t wait_ns = bucket->empty_ns > shard->now_ns ? bucket->empty_ns - shard->now_ns : 0;

    if (report.cid == 0 || pending <= peer_messages_max(link) / 2 || has_stopped(link) ||
        !yields_to_link(from, link))
        return;
    wait_ns += added * PACE_TICK_NS / PACE_CONGESTED_BYTES;
    if (wait_ns > PACE_TICKS_MAX * PACE_TICK_NS)
        wait_ns = PACE_TICKS_MAX * PACE_TICK_NS;
    bucket->empty_ns = shard->now_ns + wait_ns;
    report.accepts_credit = accepts_credit(link, pending);
    report.ticks = (uint8_t)(wait_ns / PACE_TICK_NS);
    if (report.ticks > 0)
        send_report(shard, from->client_ref.shard, &report);
}

void pace_turn_end(struct shard *shard)
{
    struct pace *pace = &shard->pace;

    for (uint32_t at = pace->watched_count; at-- > 0;) {
        struct pace_watch *w = &pace->watched[at];
        const struct peer *p = shard_find(shard, w->consumer.cid);

        if (p != NULL && !p->is_closing &&
            peer_pending(p, w->consumer.account) > PACE_CAUGHT_UP_BYTES)
            continue;
        for (uint64_t left = w->shards; left != 0; left &= left - 1) {
            send_report(shard, (unsigned)__builtin_ctzll(left),
                        &(struct report){.kind = REPORT_CAUGHT_UP, .bit = bit_of(&w->consumer)});
        }
        *w = pace->watched[--pace->watched_count];
    }
}
