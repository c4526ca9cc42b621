/* keepalive: PINGs, stale connections and blocked writes.
 *
 * A peer gets a PING after an interval of silence, soon after it has sent CONNECT, and once an hour to measure
 * the round trip time. After too many unanswered PINGs the connection is stale and closes. A peer whose socket
 * accepts nothing for write_deadline is a slow consumer. Routes have a shorter interval, so that a lost node
 * is noticed within seconds. The rules are in docs/reference/protocol.md.
 *
 * A peer is alive as long as it sends or accepts anything: its PONG may be queued behind other data in either
 * direction. A link that brings messages gets a PING in each interval, so that the sender of a backlog hears this node.
 * write_deadline does not close a route while the other side speaks.
 *
 * A peer never pays for the node's own lateness, except that its login expires on time:
 *
 * - Input that the node has not read counts as heard, and a socket with room as accepting data.
 * - The time for an answer begins when the PING is written.
 * - A missed deadline closes a connection only after the node has had one more chance to read its socket.
 * - If a timer fires late, the process was stopped or starved, and all deadlines start again. A link whose own PINGs
 *   may be unread then gets a PING (may_answer_late()).
 *
 * Each peer has one timer, for the earliest of all its deadlines. Start reading at on_timer(). Besides the regular
 * PINGs, there are three checks, of which one runs at a time (enum liveness):
 *
 *   probe   Is this link still alive? The link is closed if not.
 *   flush   A probe whose PONG also proves that all earlier data has arrived.
 *   watch   Does this member of a queue group still answer? If not, other members get its messages.
 *
 * A PONG also *confirms* the messages that were sent before its PING. If the connection breaks, the unconfirmed
 * messages are counted as "perhaps lost" (lost.h).
 *
 * Threads    The peer's shard.
 * Cost       Nothing for each message: the node compares times only when a peer's timer fires. A member of a queue
 *            group moves its timer only a few times in queue_member_timeout. */
#ifndef NATTER_NODE_BROKER_SHARD_KEEPALIVE_H
#define NATTER_NODE_BROKER_SHARD_KEEPALIVE_H

#include "node/broker/shard/peer.h"

/* Whether a timer fired more than a second late: this one, which was set for <due_ns>, or another
 * one within the last second. Then the process was stopped or had no CPU time, and missed
 * deadlines do not count. */
bool keepalive_was_stopped(struct shard *shard, uint64_t due_ns, uint64_t now_ns);

/* Call these when the connection has started, and when its TLS or WebSocket handshake is done, if it has one. There are
 * no PINGs during a handshake. Afterwards, until keepalive_begin_pings(), they only find dead connections: the first
 * one comes after an interval of silence. */
void keepalive_start(struct peer *p, uint64_t now_ns);
void keepalive_end_handshake(struct peer *p, uint64_t now_ns);

/* Lets the first PING follow soon, to measure the round trip time. Call this when a client has sent CONNECT and when it
 * gets its first PONG, and when a route is registered. Clients expect PONG before any PING, and on a slow line CONNECT
 * can arrive seconds after the connection has started. */
void keepalive_begin_pings(struct peer *p, uint64_t now_ns);

/* Call this when the peer's first hold (pace.h) has begun, or its last one has ended. */
void keepalive_note_hold(struct peer *p);

/* Sets the peer's one timer to the earliest of its deadlines, which include that of peer_wait_until(). If memory
 * runs out, the connection goes on without deadlines. */
void keepalive_set_timer(struct peer *p);

/* Begins a stage, and tells a client's kind when its silence begins or ends. It does not set the timer. */
void keepalive_set_liveness(struct peer *p, enum liveness to);

/* Whether the peer has missed a deadline. The timer for its last read must not move then. */
static inline bool keepalive_is_overdue(const struct peer *p)
{
    return p->deadlines >= DEADLINES_MISSED;
}

/* Call this when the peer has its turn. */
static inline void keepalive_note_turn(struct peer *p)
{
    if (p->deadlines == DEADLINES_MISSED)
        p->deadlines = DEADLINES_FINAL;
}

/* Sends a PING now. It does not count towards ping_max. */
void keepalive_ping(struct peer *p);

/* For a protocol without PINGs: if TCP has acknowledged all output, those messages are no longer "perhaps lost". */
void keepalive_ask_tcp(struct peer *p);

/* Sends the next regular PING at <due_ns>, even if there is traffic. */
void keepalive_ping_at(struct peer *p, uint64_t due_ns);

/* Call this when PONG arrives. */
void keepalive_pong(struct peer *p, uint64_t now_ns);

/* Sends a PING. When keepalive_is_flushed() becomes true, the other side has read everything sent so far, and
 * everything that it sent before has arrived; or it was silent for PROBE_NS, and the peer is closed. */
void keepalive_flush(struct peer *p);
bool keepalive_is_flushed(const struct peer *p);

/* Sets the deadline for the peer to authenticate. 0: none, or it has done so. Until then it gets no
 * PING. KEEPALIVE_LATER: the deadline is set after the TLS or WebSocket handshake, which has its own timeout. */
#define KEEPALIVE_LATER UINT64_MAX
void keepalive_expect(struct peer *p, uint64_t due_ns);

/* Call this after writing to the socket: <n> bytes were written, and <is_blocked> if it accepts no more. */
void keepalive_written(struct peer *p, size_t n, bool is_blocked, uint64_t now_ns);

/* Call this when a client in LIVENESS_IDLE was sent a message as a member of a queue group. If it sends nothing for a
 * quarter of queue_member_timeout, it gets a PING, which counts neither towards ping_max nor for the round trip time.
 * If it neither sends anything nor works off a backlog in the rest of that time, it is silent (peer_kind.set_silent)
 * until it answers. */
void keepalive_watch(struct peer *p);

/* Sends a PING, and closes the peer unless it sends or accepts anything within PROBE_NS. A leaf node has two round
 * trips more. Used if another connection claims to be the same server. */
#define PROBE_NS (UINT64_C(2) * 1000 * 1000 * 1000)
void keepalive_probe(struct peer *p);

#endif
