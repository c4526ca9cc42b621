#include "node/broker/session/leaf_move.h"

#include "lib/base/clock.h"
#include "node/broker/delivery/queue_reroute.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/leafnode/leaf_gaps.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

#define CHECK_NS (100 * CLOCK_NS_PER_MS)
#define SWITCH_NS_MAX (3 * CLOCK_NS_PER_SEC) /* the hub may wait PROBE_NS for a silent node */
#define ENDING_NS CLOCK_NS_PER_SEC           /* for late copies, if the hub is a nats-server */
#define COMPARING_NS_MAX CLOCK_NS_PER_SEC
#define ROUND_PAUSE_NS (5 * CLOCK_NS_PER_MS)

/* After the first round, all nodes of the hub know the interest of the new connection. The messages that they have sent
 * before arrive by the end of the second. */
#define EARLY_ROUNDS 2

#define BUCKETS 32768
#define COPIES_PER_BUCKET 8

enum move_stage {
    MOVE_SENDING_INTEREST,
    MOVE_AWAITING_INTEREST, /* and PONG, which shows that the hub has read ours */
    MOVE_SETTLING,          /* the hub's other nodes learn of it */
    MOVE_COMPARING,         /* in rounds; each is a fence on both connections */
    MOVE_SWITCHING,
    MOVE_ENDING,
    MOVE_AWAITING_COPIES /* if the hub is a nats-server, the next PONG ends the move */
};

/* Counts the messages with one digest. */
struct copies {
    uint32_t digest;
    int32_t surplus; /* arrivals on the old connection minus those on the new one */
    /* The part of <surplus> that dates from before this round, and expires at its end. */
    int32_t due;
    uint16_t round;   /* <rounds_begun> when the last of these messages arrived */
    bool is_in_doubt; /* <surplus> may include early messages, whose copies never come */
    bool has_dropped; /* on the new connection */
};

struct leaf_move {
    struct deadline deadline; /* first */
    struct leaf *from;        /* the old connection; NULL from MOVE_ENDING on */
    struct leaf *to;
    enum move_stage stage;
    uint64_t interest_count; /* of <to>, one step ago */
    uint64_t seed;
    uint64_t switch_due_ns; /* for MOVE_COMPARING */
    uint16_t rounds_begun;
    uint16_t rounds_done;
    bool has_doubt;      /* a message in doubt has arrived in this round */
    bool has_last_fence; /* it was sent after the old connection had closed */
    struct copies copies[BUCKETS][COPIES_PER_BUCKET];
};

/* --- messages that arrive twice --------------------------------------------------------------- */

/* Frees a slot. Counts the messages that were dropped as copies, but have never come on the old connection. */
static void clear_slot(struct leaf_move *move, struct copies *copies)
{
    if (copies->has_dropped && copies->surplus < 0) {
        lost_count(move->to->peer.shard,
                   &(struct lost){.reason = LOSS_ROUTE_CLOSED,
                                  .count = (uint64_t)-(int64_t)copies->surplus,
                                  .account = move->to->account,
                                  .peer = &move->to->peer});
    }
    *copies = (struct copies){.round = move->rounds_begun};
}

/* Copies that have not come by the end of a round never will. After a whole round without the message, none is on its
 * way on either connection. */
static void expire_surplus(struct leaf_move *move, struct copies *copies)
{
    if (copies->round < move->rounds_done) {
        clear_slot(move, copies);
    } else if (copies->round == move->rounds_done) {
        copies->surplus -= copies->due;
        copies->due = 0;
    }
}

/* Returns the slot of the message, or a free one. NULL: there is none. Each copy of a traced message has headers of its
 * own. */
static struct copies *find_copies(struct leaf_move *move, const struct event *m)
{
    struct bytes payload = bytes_after(m->payload, m->kind == EVENT_TRACED ? m->header_len : 0);
    uint64_t digest =
        bytes_digest(payload, bytes_digest(m->reply, bytes_digest(m->subject, move->seed)));
    struct copies *bucket = move->copies[(digest >> 32) % BUCKETS];
    struct copies *unused = NULL;

    for (struct copies *c = bucket; c < bucket + COPIES_PER_BUCKET; c++) {
        expire_surplus(move, c);
        if (c->digest == (uint32_t)digest)
            return c;
        if (c->surplus == 0 && (unused == NULL || unused->is_in_doubt))
            unused = c;
    }
    if (unused != NULL)
        *unused = (struct copies){.digest = (uint32_t)digest};
    return unused;
}

static void count_copy(struct leaf_move *move, struct copies *copies, bool is_on_old)
{
    if (copies->round != move->rounds_begun && copies->surplus > 0)
        copies->due = copies->surplus;
    copies->due -= !is_on_old && copies->due > 0;
    copies->surplus += is_on_old ? 1 : -1;
    copies->round = move->rounds_begun;
    copies->is_in_doubt |= move->stage < MOVE_SWITCHING && move->rounds_done < EARLY_ROUNDS;
    move->has_doubt |= copies->is_in_doubt;
}

/* Whether a mapping renames the subject. The message on the old connection then goes to all queue groups
 * (SOURCE_HUB_RENAMED), so no group needs its copy. */
static bool is_mapped(const struct leaf *hub, const struct event *message)
{
    const struct mappings *mappings = atomic_load(&hub->account->mappings);
    const struct mapped *mapped =
        mappings == NULL ? NULL : subject_mapping_apply(hub->peer.shard, mappings, message);

    return mappings != NULL && (mapped == NULL || mapped->outcome != MAPPING_UNCHANGED);
}

bool leaf_move_admits(struct leaf *hub, const struct route_event *e, enum source_kind *kind)
{
    struct leaf_move *move = hub->move;
    struct bytes queues = e->queues;
    struct copies *copies;

    if (queues.len > 0)
        (void)storable_take_mark(&queues);
    if (queue_reroute_read_mark(queues) > 0)
        return true;
    copies = find_copies(move, &e->message);
    if (move->from == NULL && (copies == NULL || copies->surplus <= 0))
        return true;
    if (copies == NULL) {
        bool is_on_old = hub == move->from;

        if (!is_on_old && queues.len > 0)
            lost_count_one(&hub->peer, LOSS_OUT_OF_MEMORY, hub->account, e->message.subject);
        peer_close(&move->to->peer, STATUS_OUT_OF_MEMORY); /* frees <move> */
        return is_on_old;
    }
    count_copy(move, copies, hub == move->from);
    if (hub == move->from)
        return true;
    if (move->from == NULL && copies->is_in_doubt) /* perhaps it is no copy */
        lost_count_one(&hub->peer, LOSS_ROUTE_CLOSED, hub->account, e->message.subject);
    *kind = SOURCE_LEAF_REROUTED;
    if (queues.len > 0 && !is_mapped(hub, &e->message))
        return true;
    copies->has_dropped = true;
    return false;
}

/* Call it when the old connection has closed. */
static void count_missing(struct leaf_move *move)
{
    for (size_t b = 0; b < BUCKETS; b++) {
        for (struct copies *c = move->copies[b]; c < move->copies[b] + COPIES_PER_BUCKET; c++) {
            if (c->surplus < 0)
                clear_slot(move, c);
        }
    }
}

/* --- steps ------------------------------------------------------------------------------------ */

static void end_move(struct leaf_move *move)
{
    struct leaf *to = move->to;

    timers_cancel(&to->peer.shard->timers, &move->deadline.timer);
    if (move->from != NULL)
        move->from->move = NULL;
    to->move = NULL;
    free(move);
}

static void continue_after(struct leaf_move *move, enum move_stage stage, uint64_t wait_ns)
{
    struct shard *shard = move->to->peer.shard;

    move->stage = stage;
    if (!timers_set(&shard->timers, &move->deadline.timer, shard->now_ns + wait_ns))
        peer_close(&move->to->peer, STATUS_OUT_OF_MEMORY);
}

/* Whether the new connection seems to have all interest of the hub. The PONG alone does not prove that, because it can
 * overtake a long list of interest. So the count must also have stopped growing, or have reached the old one. */
static bool has_interest_of_hub(struct leaf_move *move)
{
    uint64_t before = move->interest_count;

    move->interest_count = move->to->link.interest_count;
    return keepalive_is_flushed(&move->to->peer) &&
           (move->interest_count <= before ||
            move->interest_count >= move->from->link.interest_count);
}

static void begin_switch(struct leaf_move *move)
{
    struct leaf *from = move->from;

    link_replace_interest(&from->link, &move->to->link);
    move->to->peer.is_output_paused = true;
    peer_wait(&move->to->peer, WAIT_LEAF_MOVE);
    continue_after(move, MOVE_SWITCHING, SWITCH_NS_MAX);
    if (from->move != NULL)
        peer_send(&from->peer, bytes_of_str("INFO {\"ldm\":true}\r\n"));
}

/* Sending may close the connection, and so free its move. */
static void send_fence(struct leaf *hub)
{
    hub->awaits_fence = true;
    peer_send(&hub->peer, bytes_of_str(LEAF_FENCE));
}

/* Begins a round, or switches if no doubt remains or the time is over. */
static void compare_or_switch(struct leaf_move *move, uint64_t now_ns)
{
    struct leaf *from = move->from;
    struct leaf *to = move->to;
    bool is_waiting = from->awaits_fence || to->awaits_fence;

    if (now_ns >= move->switch_due_ns || !from->is_natter || !to->is_natter ||
        (!is_waiting && move->rounds_done >= EARLY_ROUNDS && !move->has_doubt)) {
        begin_switch(move);
        return;
    }
    if (!is_waiting) {
        move->rounds_begun++;
        move->has_doubt = false;
    }
    continue_after(move, MOVE_COMPARING, ROUND_PAUSE_NS);
    if (!is_waiting && from->move != NULL)
        send_fence(from);
    if (!is_waiting && to->move != NULL)
        send_fence(to);
}

static void send_last_fence(struct leaf *to)
{
    if (to->move == NULL || !to->is_natter || to->awaits_fence)
        return;
    to->move->has_last_fence = true;
    send_fence(to);
}

static void complete_move(struct leaf *to)
{
    end_move(to->move);
    leaf_gaps_begin(to);
    if (to->is_hub_leaving)
        leaf_move_ask(to);
}

void leaf_move_fenced(struct leaf *hub)
{
    struct leaf_move *move = hub->move;
    bool was_asked = hub->awaits_fence;

    hub->awaits_fence = false;
    if (move == NULL || !was_asked)
        return;
    if (move->has_last_fence)
        complete_move(hub);
    else if (move->from == NULL)
        send_last_fence(hub);
    else if (!move->from->awaits_fence && !move->to->awaits_fence)
        move->rounds_done = move->rounds_begun;
}

/* The timer of the move: advances it to the next stage. Sending may close a connection, and so free <move>. */
static void on_move_timer(struct deadline *deadline, uint64_t now_ns)
{
    struct leaf_move *move = (struct leaf_move *)deadline;
    struct leaf *to = move->to;
    enum move_stage stage = move->stage;

    if (stage == MOVE_SETTLING)
        move->switch_due_ns = now_ns + COMPARING_NS_MAX;
    if (stage == MOVE_SETTLING || stage == MOVE_COMPARING) {
        compare_or_switch(move, now_ns);
    } else if (stage == MOVE_SWITCHING) {
        peer_close(&move->from->peer, STATUS_STALE);
    } else if (stage == MOVE_AWAITING_COPIES && keepalive_is_flushed(&to->peer) &&
               !to->awaits_fence) {
        complete_move(to);
    } else if (stage == MOVE_ENDING ||
               (stage == MOVE_SENDING_INTEREST && to->account != NULL && !leaf_is_behind(to))) {
        continue_after(move, stage + 1, CHECK_NS);
        keepalive_flush(&to->peer);
    } else if (stage == MOVE_AWAITING_INTEREST && has_interest_of_hub(move)) {
        continue_after(move, MOVE_SETTLING, CHECK_NS);
    } else {
        continue_after(move, stage, CHECK_NS);
    }
}

/* --- beginning and end ------------------------------------------------------------------------ */

void leaf_move_ask(struct leaf *hub)
{
    const struct leaf_callbacks *callbacks = &hub->leafnodes->callbacks;

    hub->is_hub_leaving = true;
    if (hub->is_replaced || hub->move != NULL || !hub->is_hub)
        return;
    hub->is_replaced = true;
    callbacks->closed(callbacks->arg, hub->dial, &(struct leaf_end){.is_handed_over = true});
}

void leaf_move_begin(struct leaf *hub)
{
    struct leaf *from = hub->leafnodes->first;
    struct leaf_move *move;

    while (from != NULL &&
           (from->dial != hub->dial || !from->is_replaced || peer_is_closing(&from->peer)))
        from = from->next;
    if (from == NULL)
        return;
    move = from->link.is_gone ? NULL : calloc(1, sizeof *move);
    if (move == NULL) {
        peer_close(&from->peer, STATUS_OUT_OF_MEMORY);
        return;
    }
    move->deadline.act = on_move_timer;
    move->from = from;
    move->to = hub;
    move->seed = random_next(&hub->peer.shard->random);
    from->move = hub->move = move;
    hub->first_cid = from->first_cid;
    hub->twin_cid = from->peer.cid;
    from->twin_cid = hub->peer.cid;
    hub->link.is_gone = true;
    continue_after(move, MOVE_SENDING_INTEREST, CHECK_NS);
}

void leaf_move_check_headers(struct leaf *hub)
{
    if (hub->move != NULL && hub->move->from->peer.headers != hub->peer.headers)
        peer_close(&hub->move->from->peer, STATUS_SHUTDOWN);
}

void leaf_move_closed(struct leaf *leaf)
{
    struct leaf_move *move = leaf->move;
    struct leaf *from;
    struct leaf *to;
    bool was_switching;

    if (move == NULL)
        return;
    from = move->from;
    to = move->to;
    was_switching = move->stage == MOVE_SWITCHING;
    to->peer.is_output_paused = false;
    if (leaf == to) {
        end_move(move);
        if (was_switching)
            peer_close(&from->peer, STATUS_SHUTDOWN);
    } else if (to->account == NULL) {
        to->link.is_gone = false;
        end_move(move);
    } else {
        if (was_switching && from->gap_stage == GAP_NONE)
            to->gap_stage = GAP_NONE; /* no outage precedes the new connection */
        if (was_switching)
            peer_continue(&to->peer, WAIT_LEAF_MOVE);
        else
            link_replace_interest(&from->link, &to->link);
        from->move = NULL;
        move->from = NULL;
        count_missing(move);
        continue_after(move, MOVE_ENDING, ENDING_NS);
        send_last_fence(to);
    }
}
