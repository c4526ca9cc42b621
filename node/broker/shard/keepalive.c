#include "node/broker/shard/keepalive.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"

#define FIRST_PING_DELAY_NS (2 * CLOCK_NS_PER_SEC)
#define LATE_TIMER_NS CLOCK_NS_PER_SEC
#define LAST_READ_DELAY_NS (80 * CLOCK_NS_PER_MS)
#define AUTH_TIMEOUT_AFTER_STOP_NS (2 * CLOCK_NS_PER_SEC)
#define RTT_REFRESH_NS (3600 * CLOCK_NS_PER_SEC)

static uint64_t ping_interval_ns(const struct peer *p)
{
    return p->kind->ping_rules(p).interval_ns;
}

/* When to check the socket of a blocked peer. Noticing progress takes two checks, so the first one
 * is after half of write_deadline. If the peer may block, another check always follows, so it misses no deadline. */
static uint64_t next_socket_check_ns(const struct peer *p)
{
    uint64_t deadline_ns = (uint64_t)p->shard->options->write_deadline_ns;

    if (p->kind->ping_rules(p).may_block)
        return max_of(p->blocked_ns, p->write_checked_ns) + deadline_ns / 2;
    return p->blocked_ns + (p->write_checked_ns < p->blocked_ns ? deadline_ns / 2 : deadline_ns);
}

/* Returns how long the current stage of keepalive_watch() lasts. A distant client has more time for its PONG. */
static uint64_t watch_stage_ns(const struct peer *p)
{
    uint64_t timeout_ns = (uint64_t)p->shard->options->queue_member_timeout_ns;

    if (p->liveness == LIVENESS_ASKED)
        return timeout_ns / 4 * 3 + (p->rtt_ns < timeout_ns ? p->rtt_ns : timeout_ns);
    return timeout_ns / 4;
}

/* Returns when the probe, or the stage of a client's watch, ends. Leaf nodes get more time, since they may be far
 * away. */
static uint64_t probe_end_ns(const struct peer *p)
{
    if (p->type == PEER_CLIENT)
        return p->probed_ns + watch_stage_ns(p);
    return p->probed_ns + PROBE_NS + (p->type == PEER_LEAF ? 2 * p->rtt_ns : 0);
}

/* Returns when the peer's timed wait ends; 0: it has none, or it waits for a turn that does not come while it is
 * held. */
static uint64_t wait_end_ns(const struct peer *p)
{
    return peer_is_held(p) && (p->waits & WAIT_TURN) != 0 ? 0 : p->resume_due_ns;
}

void keepalive_set_timer(struct peer *p)
{
    uint64_t due = p->ping_due_ns;

    if (p->output != OUTPUT_FLOWING && next_socket_check_ns(p) < due)
        due = next_socket_check_ns(p);
    if (p->admit_due_ns != 0 && p->admit_due_ns < due)
        due = p->admit_due_ns;
    if (p->expires_ns != 0 && p->expires_ns < due)
        due = p->expires_ns;
    if (p->probed_ns != 0 && probe_end_ns(p) < due)
        due = probe_end_ns(p);
    if (wait_end_ns(p) != 0 && wait_end_ns(p) < due)
        due = wait_end_ns(p);
    if (!timers_set(&p->shard->timers, &p->deadline.timer, due))
        peer_continue(p, WAIT_TIMED);
}

/* Notes whether the peer has accepted data since the last call. */
static void check_socket_progress(struct peer *p)
{
    p->write_checked_ns = p->shard->now_ns;
    if ((p->shard->has_write_progress != NULL && p->shard->has_write_progress(p)) ||
        p->output == OUTPUT_AWAITS_TURN)
        p->write_progress_ns = p->shard->now_ns;
}

/* Whether the peer has sent or accepted anything since then. */
static bool is_alive(struct peer *p, uint64_t since_ns)
{
    check_socket_progress(p);
    return p->heard_ns >= since_ns || p->output == OUTPUT_AWAITS_TURN ||
           (p->write_progress_ns > since_ns && !p->kind->ping_rules(p).needs_answer);
}

/* Whether a link needs a PING to confirm its messages. A busy link is never silent, so it would get a PING only once an
 * hour. If it broke, all messages of that hour would count as perhaps lost. */
static bool needs_confirmation(const struct peer *p)
{
    return p->type != PEER_CLIENT && p->pongs_due == 0 && p->out_msgs != p->confirmed_msgs;
}

/* Whether this node may be late in answering the link's PINGs. They can be queued behind many messages, or unread while
 * a route or lane waits. This node then sends PINGs itself, so that the other side does not take it for dead. */
static bool may_answer_late(const struct peer *p, uint64_t now_ns)
{
    return p->type != PEER_CLIENT && p->admit_due_ns == 0 && !p->is_in_handshake &&
           ((p->type == PEER_ROUTE && peer_is_waiting(p)) ||
            (p->in_msgs > 0 && now_ns < p->heard_ns + ping_interval_ns(p) / 2));
}

/* Whether a PING is due. Not while the peer is sending, and not while it could not answer. */
static bool needs_ping(const struct peer *p, uint64_t now_ns)
{
    return now_ns >= p->ping_due_ns &&
           (now_ns - p->heard_ns >= ping_interval_ns(p) || p->needs_rtt ||
            now_ns - p->ping_sent_ns >= RTT_REFRESH_NS) &&
           p->admit_due_ns == 0 && !peer_is_waiting(p) && !p->is_in_handshake;
}

void keepalive_ping(struct peer *p)
{
    if (p->pongs_due == 0 && (p->kind->has_waiting == NULL || !p->kind->has_waiting(p)))
        p->pinged_msgs = p->out_msgs;
    p->pongs_due++;
    peer_send(p, bytes_of_str("PING\r\n"));
}

/* Sends a PING whose answer has a deadline. */
static void demand_pong(struct peer *p)
{
    if (p->deadlines == DEADLINES_RUN && p->output == OUTPUT_FLOWING)
        p->deadlines = DEADLINES_AWAIT_WRITE;
    keepalive_ping(p);
}

/* The PING of demand_pong() has not left before now, so the time for its answer begins again. */
static void restart_wait_for_pong(struct peer *p, uint64_t now_ns)
{
    if (p->probed_ns > p->heard_ns && p->liveness != LIVENESS_WATCHED)
        p->probed_ns = now_ns;
    if (p->pings_out > 0 && p->ping_sent_ns > p->heard_ns)
        p->ping_due_ns = now_ns + ping_interval_ns(p);
}

void keepalive_ask_tcp(struct peer *p)
{
    if (p->shard->probe_socket != NULL && p->shard->probe_socket(p) && p->outbox.pending == 0)
        p->confirmed_msgs = p->pinged_msgs = p->out_msgs;
}

static void send_ping_if_needed(struct peer *p, uint64_t now_ns)
{
    if (!needs_ping(p, now_ns)) {
        bool is_quiet = now_ns - p->heard_ns >= ping_interval_ns(p);

        p->ping_due_ns = (is_quiet ? now_ns : p->heard_ns) + ping_interval_ns(p);
        if (needs_confirmation(p) || may_answer_late(p, now_ns))
            keepalive_ping(p); /* not one of <pings_out>: it must not close a silent peer earlier */
        return;
    }
    p->ping_due_ns = now_ns + ping_interval_ns(p);
    p->needs_rtt = false;
    p->ping_sent_ns = now_ns;
    if (p->kind->ping != NULL) {
        if (p->outbox.pending == 0)
            p->confirmed_msgs = p->pinged_msgs = p->out_msgs;
        p->kind->ping(p);
        return;
    }
    if (p->kind->ping_rules(p).is_left_to_tcp) {
        if (p->kind->ping_rules(p).must_speak)
            p->ping_due_ns = p->heard_ns + ping_interval_ns(p);
        keepalive_ask_tcp(p);
        return;
    }
    p->next_pong = p->next_pong >= PONG_OF_WATCH ? PONG_OF_WATCH_THEN_TIMED : PONG_TIMED;
    p->pings_out++;
    check_socket_progress(p);
    demand_pong(p);
}

void keepalive_set_liveness(struct peer *p, enum liveness to)
{
#define FROM(stage) (1u << LIVENESS_##stage)
    static const uint8_t sources[] = {
        /* A probe has passed, or a client has left its queue groups. */
        [LIVENESS_UNCHECKED] = FROM(PROBING) | FROM(UNWATCHABLE),
        /* It has got its first PONG, or has spoken. */
        [LIVENESS_IDLE] = FROM(UNCHECKED) | FROM(WATCHED) | FROM(ASKED) | FROM(SILENT),
        [LIVENESS_WATCHED] = FROM(IDLE),
        /* A member that works off a backlog gets more time. */
        [LIVENESS_ASKED] = FROM(WATCHED) | FROM(ASKED),
        [LIVENESS_SILENT] = FROM(ASKED) | FROM(SILENT),
        [LIVENESS_UNWATCHABLE] = FROM(UNCHECKED),
        /* The last round of a flush ends as a probe. */
        [LIVENESS_PROBING] = FROM(UNCHECKED) | FROM(FLUSHING),
        [LIVENESS_FLUSHING] = FROM(UNCHECKED) | FROM(PROBING) | FROM(FLUSHING)};
#undef FROM
    enum liveness from = p->liveness;

    assert((sources[to] >> from & 1) != 0);
    p->liveness = to;
    if (to <= LIVENESS_IDLE || to == LIVENESS_UNWATCHABLE)
        p->probed_ns = 0;
    else if (from != LIVENESS_FLUSHING || to != LIVENESS_PROBING)
        p->probed_ns = p->shard->now_ns;
    if ((from == LIVENESS_SILENT) != (to == LIVENESS_SILENT))
        p->kind->set_silent(p, to == LIVENESS_SILENT);
}

/* Returns the stage of keepalive_watch() that follows the one that has just ended. */
static enum liveness next_watch_stage(struct peer *p)
{
    if (p->heard_ns > p->probed_ns || p->shard->options->queue_member_timeout_ns == 0)
        return LIVENESS_IDLE;
    if (p->liveness == LIVENESS_SILENT)
        return LIVENESS_SILENT;
    check_socket_progress(p);
    return p->liveness == LIVENESS_WATCHED || p->write_progress_ns > p->probed_ns ? LIVENESS_ASKED
                                                                                  : LIVENESS_SILENT;
}

static void continue_watch(struct peer *p)
{
    keepalive_set_liveness(p, next_watch_stage(p));
    if (p->liveness == LIVENESS_ASKED && p->pongs_due == 0) { /* otherwise an earlier PING serves */
        p->next_pong = PONG_OF_WATCH;
        demand_pong(p);
    }
}

void keepalive_watch(struct peer *p)
{
    if (keepalive_is_overdue(p))
        return;
    keepalive_set_liveness(p, LIVENESS_WATCHED);
    keepalive_set_timer(p);
}

/* Whether write_deadline spares a blocked link, because the other server has sent something since. A node with a
 * backlog does read, but TCP shows that only after megabytes. A nats-server reads nothing while it sends all account
 * tokens to a resolver. Only routes and leaf connections of the system account are trusted that far. */
static bool is_busy_server(const struct peer *p)
{
    return p->heard_ns > p->blocked_ns &&
           (p->type == PEER_ROUTE ||
            (p->type == PEER_LEAF && p->kind->account_of(p) == &p->shard->broker->system));
}

/* Returns why the connection must close now, or STATUS_OK. */
static enum status check_deadlines(struct peer *p, uint64_t now_ns)
{
    if (p->output != OUTPUT_FLOWING && now_ns >= next_socket_check_ns(p)) {
        check_socket_progress(p);
        if (p->write_progress_ns > p->blocked_ns || p->kind->ping_rules(p).has_slow_rule ||
            is_busy_server(p))
            p->blocked_ns = now_ns;
        else if (now_ns >= next_socket_check_ns(p))
            return STATUS_SLOW_DEADLINE;
    }
    if (p->admit_due_ns != 0 && now_ns >= p->admit_due_ns)
        return STATUS_AUTH_TIMEOUT;
    if (p->probed_ns != 0 && now_ns >= probe_end_ns(p)) {
        bool is_flushing = p->liveness == LIVENESS_FLUSHING;

        /* A node that flushes is stopping. STATUS_SLOW_DEADLINE discards the output, so the node need not wait for
         * it. */
        if (p->type == PEER_CLIENT)
            continue_watch(p);
        else if (is_alive(p, p->probed_ns))
            keepalive_set_liveness(p, is_flushing ? LIVENESS_FLUSHING : LIVENESS_UNCHECKED);
        else
            return is_flushing ? STATUS_SLOW_DEADLINE : STATUS_STALE;
    }
    if (now_ns >= p->ping_due_ns && p->kind->ping_rules(p).must_speak &&
        now_ns - p->heard_ns >= ping_interval_ns(p))
        return STATUS_STALE;
    if (p->pings_out > 0 && needs_ping(p, now_ns)) {
        if (is_alive(p, p->ping_sent_ns))
            p->pings_out = 0;
        else if ((int64_t)p->pings_out + 1 > p->kind->ping_rules(p).unanswered_max)
            return STATUS_STALE;
    }
    return STATUS_OK;
}

bool keepalive_was_stopped(struct shard *shard, uint64_t due_ns, uint64_t now_ns)
{
    if (now_ns > due_ns + LATE_TIMER_NS)
        shard->resumed_ns = now_ns;
    return now_ns < shard->resumed_ns + LATE_TIMER_NS;
}

/* The process was stopped, and data from the other side may still be unread. So restart all deadlines. */
static void restart_deadlines(struct peer *p, uint64_t now_ns)
{
    p->heard_ns = now_ns;
    p->pings_out = 0;
    if (keepalive_is_overdue(p))
        p->deadlines = DEADLINES_RUN;
    p->ping_due_ns = now_ns + ping_interval_ns(p);
    if (p->output != OUTPUT_FLOWING)
        p->blocked_ns = now_ns;
    if (p->admit_due_ns != 0 && p->admit_due_ns != KEEPALIVE_LATER)
        p->admit_due_ns = now_ns + AUTH_TIMEOUT_AFTER_STOP_NS;
    if (p->probed_ns != 0)
        p->probed_ns = now_ns;
    if (may_answer_late(p, now_ns)) /* on a starved node, every timer is late */
        keepalive_ping(p);
    keepalive_set_timer(p);
}

static bool has_unread_input(const struct peer *p)
{
    return p->shard->has_unread_input != nullptr && p->shard->has_unread_input(p);
}

/* Whether the node is not reading what the peer may have sent, so that its silence means nothing. */
static bool is_unheard(const struct peer *p)
{
    return p->is_paused || peer_is_held(p) || peer_is_waiting(p) || has_unread_input(p);
}

/* Handles a missed deadline. The peer's answer may be in its socket, so it is closed only at a later check. A CONNECT
 * can wait for its turn as long as that takes, but further input does not prolong the login. */
static void miss_deadline(struct peer *p, enum status why, uint64_t now_ns)
{
    if (!keepalive_is_overdue(p)) {
        p->deadlines = DEADLINES_MISSED;
    } else if (why != STATUS_AUTH_TIMEOUT || p->deadlines == DEADLINES_FINAL ||
               !has_unread_input(p)) {
        peer_close(p, why);
        return;
    }
    timers_set(&p->shard->timers, &p->deadline.timer, now_ns + LAST_READ_DELAY_NS);
}

static void end_wait(struct peer *p, uint64_t now_ns)
{
    p->heard_ns = now_ns; /* its socket was not read */
    peer_continue(p, WAIT_TIMED);
    keepalive_set_timer(p);
    if (p->kind->resumed != NULL)
        p->kind->resumed(p);
}

/* A held link does not read the other side's probe, so it must speak unasked: see may_answer_late(). */
static void ping_soon_if_held(struct peer *p)
{
    if (p->type != PEER_CLIENT && peer_is_held(p))
        p->ping_due_ns = min_of(p->ping_due_ns, p->shard->now_ns + PROBE_NS / 2);
}

/* The peer's timer: ends timed waits, sends PINGs, and closes expired, stale and blocked connections. */
static void on_timer(struct deadline *deadline, uint64_t now_ns)
{
    struct peer *p = (struct peer *)((char *)deadline - offsetof(struct peer, deadline));
    enum status st;

    if (peer_is_closing(p))
        return;
    if (p->expires_ns != 0 && now_ns >= p->expires_ns) {
        p->expires_ns = now_ns + (p->kind->expired == NULL ? 0 : p->kind->expired(p));
        if (p->expires_ns == now_ns)
            peer_close(p, STATUS_AUTH_EXPIRED);
        else if (!peer_is_closing(p))
            keepalive_set_timer(p);
        return;
    }
    if (wait_end_ns(p) != 0 && now_ns >= wait_end_ns(p)) {
        end_wait(p, now_ns);
        return;
    }
    if (keepalive_was_stopped(p->shard, p->deadline.timer.due_ns, now_ns)) {
        restart_deadlines(p, now_ns);
        return;
    }
    if (is_unheard(p))
        p->heard_ns = now_ns;
    if (p->deadlines == DEADLINES_AWAIT_WRITE)
        restart_wait_for_pong(p, now_ns);
    st = check_deadlines(p, now_ns);
    if (st != STATUS_OK) {
        miss_deadline(p, st, now_ns);
        return;
    }
    if (keepalive_is_overdue(p))
        p->deadlines = DEADLINES_RUN;
    if (now_ns >= p->ping_due_ns)
        send_ping_if_needed(p, now_ns);
    ping_soon_if_held(p);
    keepalive_set_timer(p);
}

void keepalive_note_hold(struct peer *p)
{
    p->heard_ns = p->shard->now_ns; /* its socket is not read during a hold */
    ping_soon_if_held(p);
    keepalive_set_timer(p);
}

/* Spreads the PINGs of clients that have connected at the same time. */
static void set_first_ping(struct peer *p, uint64_t now_ns, uint64_t delay_ns)
{
    uint64_t spread_ns = delay_ns / 5;

    p->ping_due_ns = now_ns + delay_ns;
    if (spread_ns > 0)
        p->ping_due_ns += random_next(&p->shard->random) % spread_ns;
    p->needs_rtt = true;
    keepalive_set_timer(p);
}

void keepalive_start(struct peer *p, uint64_t now_ns)
{
    p->deadline.act = on_timer;
    p->heard_ns = now_ns;
    set_first_ping(p, now_ns, FIRST_PING_DELAY_NS + ping_interval_ns(p));
}

void keepalive_end_handshake(struct peer *p, uint64_t now_ns)
{
    p->is_in_handshake = false;
    keepalive_start(p, now_ns);
}

void keepalive_begin_pings(struct peer *p, uint64_t now_ns)
{
    bool is_short = peer_has_ponged(p) && ping_interval_ns(p) < FIRST_PING_DELAY_NS;

    set_first_ping(p, now_ns, is_short ? ping_interval_ns(p) : FIRST_PING_DELAY_NS);
}

void keepalive_ping_at(struct peer *p, uint64_t due_ns)
{
    p->ping_due_ns = due_ns;
    p->needs_rtt = true;
    keepalive_set_timer(p);
}

void keepalive_expect(struct peer *p, uint64_t due_ns)
{
    bool is_other = p->admit_due_ns != due_ns;

    p->admit_due_ns = due_ns;
    if (is_other)
        keepalive_set_timer(p);
}

static void begin_probe(struct peer *p, enum liveness stage)
{
    check_socket_progress(p); /* progress counts from now on */
    keepalive_set_liveness(p, stage);
    demand_pong(p);
    keepalive_set_timer(p);
}

void keepalive_probe(struct peer *p)
{
    if (p->liveness == LIVENESS_UNCHECKED)
        begin_probe(p, LIVENESS_PROBING);
}

void keepalive_flush(struct peer *p)
{
    peer_refill(p, REFILL_ALL); /* the PING follows everything else */
    begin_probe(p, LIVENESS_FLUSHING);
    p->flushed_in = p->pongs_due;
}

bool keepalive_is_flushed(const struct peer *p)
{
    return p->liveness != LIVENESS_FLUSHING || peer_is_closing(p);
}

void keepalive_pong(struct peer *p, uint64_t now_ns)
{
    p->confirmed_msgs = p->pinged_msgs;
    p->pongs_due -= p->pongs_due > 0;
    if (p->liveness == LIVENESS_FLUSHING && --p->flushed_in == 0)
        keepalive_set_liveness(p, LIVENESS_PROBING);
    if (p->next_pong == PONG_TIMED)
        p->rtt_ns = now_ns - p->ping_sent_ns;
    p->next_pong = p->next_pong == PONG_OF_WATCH_THEN_TIMED ? PONG_TIMED : PONG_UNTIMED;
    p->pings_out = 0;
    if (p->liveness == LIVENESS_ASKED || p->liveness == LIVENESS_SILENT)
        keepalive_set_liveness(p, LIVENESS_IDLE);
}

void keepalive_written(struct peer *p, size_t n, bool is_blocked, uint64_t now_ns)
{
    bool was_blocked = p->output != OUTPUT_FLOWING;

    if (was_blocked) /* it has had its turn, and peer_refill() asks how long it has stalled */
        peer_set_output(p, OUTPUT_BLOCKED);
    outbox_consume(&p->outbox, &p->shard->slices, n);
    if (p->is_output_paused && p->kind->writable != NULL)
        p->kind->writable(p, n);
    if (!peer_is_closing(p))
        peer_refill(p, REFILL_SOME);
    if (p->deadlines == DEADLINES_AWAIT_WRITE && (is_blocked || p->outbox.pending == 0)) {
        p->deadlines = DEADLINES_RUN;
        restart_wait_for_pong(p, now_ns);
    }
    /* A full socket has room again, so the peer is slow, not gone: its PONG is queued behind this data. Filling the
     * socket proves nothing, since the kernel of a hung process accepts that much too. */
    if (n > 0 && was_blocked) {
        p->pings_out = 0;
        p->write_progress_ns = now_ns;
    }
    peer_set_output(p, is_blocked ? OUTPUT_BLOCKED : OUTPUT_FLOWING);
    if (!is_blocked) {
        p->blocked_ns = 0;
        return;
    }
    if (n > 0 || !was_blocked)
        p->blocked_ns = now_ns;
    if (!was_blocked)
        keepalive_set_timer(p);
}
