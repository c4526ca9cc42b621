#include "tests/sim/network.h"

#include "lib/base/list.h"
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdlib.h>

#define DEFAULT_WINDOW ((size_t)256 << 10)
#define DEFAULT_LATENCY_NS (200 * SIM_US_NS)
#define DEFAULT_BYTES_PER_SEC UINT64_C(125000000)

/* After a cut, bytes in flight are retransmitted within this time. */
#define RETRANSMIT_NS_MAX (500 * SIM_MS_NS)

#define SEGMENTS_PER_SEC 10
#define SEGMENT_BYTES_MIN 1460

enum segment_kind { SEGMENT_BYTES, SEGMENT_FIN, SEGMENT_RESET };

struct sim_segment {
    struct sim_segment *next;
    enum segment_kind kind;
    uint64_t arrives_ns;
    size_t len;
    char data[];
};

static void on_arrival(struct deadline *deadline, uint64_t now_ns);

void sim_network_init(struct sim_network *network)
{
    network->window = DEFAULT_WINDOW;
    network->latency_ns = DEFAULT_LATENCY_NS;
    network->default_bytes_a_second = DEFAULT_BYTES_PER_SEC;
}

static struct sim_wire **pair_of(struct sim_network *network, unsigned a, unsigned b)
{
    return a < b ? &network->pairs[a][b] : &network->pairs[b][a];
}

struct sim_wire *sim_network_between(const struct sim *sim, unsigned a, unsigned b)
{
    return a < b ? sim->network.pairs[a][b] : sim->network.pairs[b][a];
}

static unsigned index_of(const struct sim_end *end)
{
    return end->host->index;
}

static bool is_cut_towards(struct sim_end *end)
{
    return end->wire->sim->network.is_cut[index_of(sim_end_other(end))][index_of(end)];
}

/* The host still has the address that <end> was connected to. */
static bool host_answers(const struct sim_end *end)
{
    return end->host->is_there && strcmp(end->host->ip, end->ip) == 0;
}

/* --- segments -------------------------------------------------------------------------------------- */

static void drop_segments(struct sim_end *to)
{
    while (to->first != NULL) {
        struct sim_segment *segment = to->first;

        to->first = segment->next;
        free(segment);
    }
    to->last = &to->first;
}

static void schedule_arrival(struct sim_end *to, uint64_t not_before_ns)
{
    struct sim *sim = to->wire->sim;
    uint64_t due;

    if (to->first == NULL)
        return;
    due = to->first->arrives_ns > not_before_ns ? to->first->arrives_ns : not_before_ns;
    sim_set(sim, &to->arrival, due > sim->now_ns ? due - sim->now_ns : 0);
}

static uint64_t bandwidth(struct sim_end *to)
{
    struct sim_network *network = &to->wire->sim->network;
    uint64_t own = network->bytes_a_second[index_of(sim_end_other(to))][index_of(to)];

    return own != 0 ? own : network->default_bytes_a_second;
}

static void send_segment(struct sim_end *to, enum segment_kind kind, struct bytes text)
{
    struct sim *sim = to->wire->sim;
    struct sim_segment *segment = malloc(sizeof *segment + text.len);
    uint64_t begin = sim->now_ns > to->busy_until_ns ? sim->now_ns : to->busy_until_ns;
    uint64_t latency = to->wire->latency_ns + sim_between(sim, 0, to->wire->latency_ns / 4);

    assert(segment != NULL);
    to->busy_until_ns = begin + text.len * SIM_SECOND_NS / bandwidth(to);
    segment->next = NULL;
    segment->kind = kind;
    segment->len = text.len;
    segment->arrives_ns = to->busy_until_ns + latency;
    if (segment->arrives_ns < to->last_arrival_ns)
        segment->arrives_ns = to->last_arrival_ns;
    to->last_arrival_ns = segment->arrives_ns;
    if (text.len > 0)
        memcpy(segment->data, text.data, text.len);
    *to->last = segment;
    to->last = &segment->next;
    if (to->first == segment)
        schedule_arrival(to, 0);
}

/* --- sending --------------------------------------------------------------------------------------- */

size_t sim_end_room(struct sim_end *end)
{
    struct sim_end *to = sim_end_other(end);
    size_t window = to->wire->sim->network.window;

    return to->in_flight < window ? window - to->in_flight : 0;
}

bool sim_end_is_reading(struct sim_end *end, uint64_t *before)
{
    const struct sim_end *to = sim_end_other(end);
    bool is_other = to->acknowledged != *before;

    *before = to->acknowledged;
    return is_other && to->in_flight > 0;
}

bool sim_end_awaits_data(const struct sim_end *end)
{
    for (const struct sim_segment *s = end->first; s != NULL; s = s->next) {
        struct bytes text = bytes_of(s->data, s->len);

        if (!bytes_equal_str(text, "PING\r\n") && !bytes_equal_str(text, "PONG\r\n"))
            return true;
    }
    return false;
}

/* Splits the bytes so that a slow line delivers them gradually. */
static void send_bytes(struct sim_end *to, struct bytes text)
{
    size_t max = bandwidth(to) / SEGMENTS_PER_SEC;

    max = max < SEGMENT_BYTES_MIN ? SEGMENT_BYTES_MIN : max;
    for (; text.len > max; text = bytes_after(text, max))
        send_segment(to, SEGMENT_BYTES, bytes_of(text.data, max));
    send_segment(to, SEGMENT_BYTES, text);
}

void sim_end_send(struct sim_end *end, struct bytes text)
{
    struct sim_end *to = sim_end_other(end);
    struct sim *sim = to->wire->sim;

    sim_log(&sim->trace, "%s > %s  %zu: %.*s", end->host->name, to->host->name, text.len,
            (int)(text.len < 90 ? text.len : 90), text.data);
    sim->network.bytes_sent += text.len;
    to->in_flight += text.len;
    send_bytes(to, text);
}

static void leave_open(struct sim_end *end, enum sim_end_state state)
{
    struct sim_network *network = &end->wire->sim->network;

    end->state = state;
    if (sim_end_other(end)->state == END_OPEN)
        return;
    end->wire->next_closed = network->closed_wires;
    network->closed_wires = end->wire;
}

void sim_end_close(struct sim_end *end)
{
    struct sim_end *other = sim_end_other(end);

    if (end->state != END_OPEN)
        return;
    end->wire->sim->network.closed_ends++;
    leave_open(end, END_CLOSED);
    end->dial_target = NULL;
    sim_log(&end->wire->sim->trace, "%s closes its connection with %s", end->host->name,
            other->host->name);
    if (!end->is_hung_up)
        send_segment(other, SEGMENT_FIN, bytes_of("", 0));
}

void sim_end_lose(struct sim_end *end)
{
    if (end->state != END_OPEN)
        return;
    leave_open(end, END_LOST);
    end->dial_target = NULL;
    drop_segments(sim_end_other(end)); /* a crashed host retransmits nothing */
}

/* --- receiving ------------------------------------------------------------------------------------- */

/* A running program uses this end. */
static bool is_served(const struct sim_end *end)
{
    return end->state == END_OPEN && end->host->state == HOST_UP;
}

/* Acknowledges <n> bytes, unless the way back is cut. This makes room in the sender's window. */
static void acknowledge(struct sim_end *to, size_t n)
{
    struct sim_end *from = sim_end_other(to);

    to->unacknowledged += n;
    if (is_cut_towards(from))
        return;
    to->in_flight -= to->unacknowledged;
    to->acknowledged += to->unacknowledged;
    to->unacknowledged = 0;
    if (is_served(from) && from->owner != NULL)
        from->host->program->has_room(from);
}

static void send_reset(struct sim_end *to)
{
    drop_segments(to);
    send_segment(to, SEGMENT_RESET, bytes_of("", 0));
}

/* Handles a segment for an end that is closed or lost: answers bytes with a reset. */
static void reject_segment(struct sim_end *to)
{
    bool is_bytes = to->first->kind == SEGMENT_BYTES;

    drop_segments(to);
    if (is_bytes && !to->lingers && host_answers(to) && sim_end_other(to)->state == END_OPEN)
        send_reset(sim_end_other(to));
}

static struct sim_segment *take_arrived(struct sim_end *to, uint64_t now_ns)
{
    struct sim_segment *segment = to->first;

    if (segment == NULL || segment->arrives_ns > now_ns)
        return NULL;
    to->first = segment->next;
    if (to->first == NULL)
        to->last = &to->first;
    return segment;
}

static void deliver_segment(struct sim_end *to, const struct sim_segment *segment)
{
    const struct sim_program *program = to->host->program;

    if (segment->kind == SEGMENT_BYTES) {
        if (!to->is_hung_up)
            program->read(to, bytes_of(segment->data, segment->len));
    } else {
        to->is_hung_up = true;
        program->hang_up(to, segment->kind == SEGMENT_FIN ? STATUS_PEER_CLOSED : STATUS_READ_ERROR);
    }
    acknowledge(to, segment->len);
}

static void on_arrival(struct deadline *deadline, uint64_t now_ns)
{
    struct sim_end *to = (struct sim_end *)((char *)deadline - offsetof(struct sim_end, arrival));
    struct sim_segment *segment;

    if (is_cut_towards(to))
        return; /* sim_network_heal() continues */
    while (to->first != NULL && to->state != END_OPEN)
        reject_segment(to);
    while (is_served(to) && (segment = take_arrived(to, now_ns)) != NULL) {
        deliver_segment(to, segment);
        free(segment);
    }
    if (is_served(to))
        schedule_arrival(to, 0);
}

void sim_end_resume(struct sim_end *end)
{
    schedule_arrival(end, 0);
}

/* --- wires ------------------------------------------------------------------------------------ */

static void init_end(struct sim_wire *wire, unsigned side, struct sim_host *host)
{
    struct sim_end *end = &wire->ends[side];

    end->wire = wire;
    end->host = host;
    memcpy(end->ip, host->ip, sizeof end->ip);
    end->last = &end->first;
    end->arrival.act = on_arrival;
}

struct sim_wire *sim_wire_new(struct sim_host *dialler, struct sim_host *acceptor)
{
    struct sim *sim = dialler->sim;
    struct sim_wire *wire = calloc(1, sizeof *wire);
    struct sim_network *network = &sim->network;
    struct sim_wire **pair = pair_of(network, dialler->index, acceptor->index);

    assert(wire != NULL);
    wire->sim = sim;
    wire->latency_ns = sim_between(sim, network->latency_ns / 2, network->latency_ns * 2);
    init_end(wire, 0, dialler);
    init_end(wire, 1, acceptor);
    LIST_ADD(&network->wires, wire);
    wire->next_of_pair = *pair;
    *pair = wire;
    return wire;
}

static void free_wire(struct sim_wire *wire)
{
    struct sim_wire **at =
        pair_of(&wire->sim->network, index_of(&wire->ends[0]), index_of(&wire->ends[1]));

    while (*at != wire)
        at = &(*at)->next_of_pair;
    *at = wire->next_of_pair;
    for (int side = 0; side < 2; side++) {
        assert(wire->ends[side].owner == NULL);
        drop_segments(&wire->ends[side]);
        sim_unset(wire->sim, &wire->ends[side].arrival);
    }
    LIST_REMOVE(wire);
    free(wire);
}

void sim_network_sweep(struct sim *sim)
{
    struct sim_wire *wire;

    while ((wire = sim->network.closed_wires) != NULL) {
        sim->network.closed_wires = wire->next_closed;
        free_wire(wire);
    }
}

void sim_network_fini(struct sim *sim)
{
    while (sim->network.wires != NULL)
        free_wire(sim->network.wires);
}

void sim_network_for_each(struct sim_host *host, void (*act)(struct sim_end *end))
{
    for (struct sim_wire *wire = host->sim->network.wires; wire != NULL; wire = wire->next) {
        for (int side = 0; side < 2; side++) {
            if (wire->ends[side].host == host && wire->ends[side].state == END_OPEN)
                act(&wire->ends[side]);
        }
    }
}

static void abandon_end(struct sim_end *end)
{
    if (end->owner != NULL)
        end->host->program->abandon(end);
    assert(end->owner == NULL);
}

void sim_network_abandon(struct sim_host *host)
{
    sim_network_for_each(host, abandon_end);
}

unsigned sim_network_count(const struct sim *sim, unsigned a, unsigned b)
{
    unsigned count = 0;

    for (struct sim_wire *wire = sim_network_between(sim, a, b); wire != NULL;
         wire = wire->next_of_pair)
        count += wire->ends[0].state == END_OPEN && wire->ends[1].state == END_OPEN;
    return count;
}

/* --- faults ----------------------------------------------------------------------------------- */

void sim_network_cut(struct sim *sim, unsigned from, unsigned to)
{
    if (from != to)
        sim->network.is_cut[from][to] = true;
}

void sim_network_heal(struct sim *sim, unsigned from, unsigned to)
{
    if (!sim->network.is_cut[from][to])
        return;
    sim->network.is_cut[from][to] = false;
    for (struct sim_wire *wire = sim_network_between(sim, from, to); wire != NULL;
         wire = wire->next_of_pair) {
        for (int side = 0; side < 2; side++) {
            struct sim_end *end = &wire->ends[side];

            if (index_of(end) == to && index_of(sim_end_other(end)) == from)
                schedule_arrival(end, sim->now_ns + sim_between(sim, 0, RETRANSMIT_NS_MAX));
            if (index_of(end) == from && index_of(sim_end_other(end)) == to)
                acknowledge(end, 0);
        }
    }
}

void sim_network_reboot(struct sim_host *host)
{
    for (struct sim_wire *wire = host->sim->network.wires; wire != NULL; wire = wire->next) {
        for (int side = 0; side < 2; side++) {
            struct sim_end *end = &wire->ends[side];
            struct sim_end *other = sim_end_other(end);

            if (end->host == host && end->state == END_LOST && host_answers(end) &&
                other->state == END_OPEN &&
                end->in_flight > 0) /* the peer retransmits and gets a reset */
                send_reset(other);
        }
    }
}
