#include "tests/sim/oracle.h"

#include "lib/nats/subject.h"
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* Each payload begins with the message's number, to find its record on arrival. */
#define MARK_LEN 9 /* "%08x:" */
#define HEADERS "NATS/1.0\r\nKind: sim\r\n\r\n"

enum distance { SAME_NODE, SAME_ZONE, ANYWHERE };

struct sim_message {
    unsigned publisher;
    char subject[SIM_SUBJECT_MAX];
    size_t size; /* of the payload */
    bool has_headers;
    bool is_exact;
    bool is_promised;
    bool may_detour;    /* a group member that may not receive it forwards it */
    uint32_t plain_due; /* matching plain subscriptions */
    uint32_t plain_got;
    uint32_t groups_due; /* matching queue groups, one bit each */
    uint32_t groups_got;
    enum distance nearest[SIM_QUEUES]; /* nearest member of each group when it was published */

    bool is_request;
    bool is_answered_503;
};

/* --- expected receivers ---------------------------------------------------------------------------- */

static unsigned queue_number(const char *queue)
{
    assert(queue[0] == 'q' && queue[1] >= '0' && queue[1] < '0' + SIM_QUEUES && queue[2] == '\0');
    return (unsigned)(queue[1] - '0');
}

static enum distance distance(const struct sim_node *a, const struct sim_node *b)
{
    if (a == b)
        return SAME_NODE;
    return a->options.zone[0] != '\0' && strcmp(a->options.zone, b->options.zone) == 0 ? SAME_ZONE
                                                                                       : ANYWHERE;
}

/* Maps distances that this cluster's queue_affinity does not distinguish to the same value. */
static enum distance effective_distance(const struct sim *sim, enum distance d)
{
    if (sim->options.queue_affinity == AFFINITY_NONE)
        return ANYWHERE;
    if (sim->options.queue_affinity == AFFINITY_ZONE && d == SAME_NODE)
        return SAME_ZONE;
    return d;
}

static void count_sub(struct sim_message *m, const struct sim_client *c, const struct sim_sub *sub,
                      enum distance d)
{
    unsigned queue;

    if (sub->is_ended || !subject_matches(bytes_of_str(sub->pattern), bytes_of_str(m->subject)))
        return;
    if (!sim_client_may_receive(c, m->subject)) {
        m->may_detour = true;
        return;
    }
    if (sub->queue == NULL) {
        m->plain_due++;
        return;
    }
    queue = queue_number(sub->queue);
    if ((m->groups_due & 1u << queue) == 0 || d < m->nearest[queue])
        m->nearest[queue] = d;
    m->groups_due |= 1u << queue;
}

static void count_due(struct sim *sim, struct sim_message *m)
{
    const struct sim_client *publisher = sim->clients[m->publisher];
    const struct sim_node *from = publisher->socket.node;

    for (unsigned i = 0; i < sim->client_count; i++) {
        const struct sim_client *c = sim->clients[i];
        enum distance d = effective_distance(sim, distance(from, c->socket.node));

        bool is_excluded = c->is_gone || c->account != publisher->account ||
                           (c->has_no_echo && c->index == m->publisher);

        for (unsigned k = 0; k < c->sub_count && !is_excluded; k++)
            count_sub(m, c, &c->subs[k], d);
    }
}

/* --- publishing -------------------------------------------------------------------------------- */

static struct sim_message *message_new(struct sim_client *c, const char *subject, size_t size)
{
    struct sim_oracle *oracle = &c->sim->oracle;
    struct sim_message *m;

    if (oracle->count == oracle->cap) {
        oracle->cap = oracle->cap == 0 ? 256 : oracle->cap * 2;
        oracle->messages = realloc(oracle->messages, oracle->cap * sizeof *oracle->messages);
        assert(oracle->messages != NULL);
    }
    m = &oracle->messages[oracle->count++];
    *m = (struct sim_message){.publisher = c->index,
                              .size = size < MARK_LEN ? MARK_LEN : size,
                              .has_headers = sim_below(c->sim, 4) == 0,
                              .is_exact = oracle->is_exact,
                              .is_promised = oracle->is_promised};
    snprintf(m->subject, sizeof m->subject, "%s", subject);
    count_due(c->sim, m);
    return m;
}

static char filler(uint32_t number)
{
    return (char)('a' + number % 26);
}

static void send_message(struct sim_client *c, uint32_t number, const char *before,
                         const char *reply)
{
    const struct sim_message *m = &c->sim->oracle.messages[number];
    struct sim_text text = {0};
    char line[256];
    const char *blank = reply == NULL ? "" : " ";
    char *payload;

    sim_text_add(&text, bytes_of_str(before));
    reply = reply == NULL ? "" : reply;
    if (m->has_headers)
        snprintf(line, sizeof line, "HPUB %s%s%s %zu %zu\r\n" HEADERS, m->subject, blank, reply,
                 sizeof HEADERS - 1, sizeof HEADERS - 1 + m->size);
    else
        snprintf(line, sizeof line, "PUB %s%s%s %zu\r\n", m->subject, blank, reply, m->size);
    sim_text_add(&text, bytes_of_str(line));
    payload = malloc(m->size + 1);
    assert(payload != NULL);
    snprintf(payload, m->size + 1, "%08x:", number);
    memset(payload + MARK_LEN, filler(number), m->size - MARK_LEN);
    sim_text_add(&text, bytes_of(payload, m->size));
    free(payload);
    sim_text_add(&text, bytes_of_str("\r\n"));
    if (c->first_unsent == 0)
        c->first_unsent = number + 1;
    sim_client_say(c, bytes_of(text.data, text.len));
    sim_text_fini(&text);
}

void sim_oracle_publish(struct sim_client *c, const char *subject, const char *reply, size_t size)
{
    uint32_t number = c->sim->oracle.count;
    struct sim_message *m = message_new(c, subject, size);

    sim_log(&c->sim->trace, "c%u of %s publishes %x to %s: for %u, groups %x%s", c->index,
            c->socket.node->host.name, number, subject, m->plain_due, m->groups_due,
            m->is_exact ? "" : " at most");
    send_message(c, number, "", reply);
}

void sim_oracle_request(struct sim_client *c, const char *subject, size_t size)
{
    uint32_t number = c->sim->oracle.count;
    struct sim_message *m = message_new(c, subject, size);
    unsigned sid = c->sub_count + 1;
    char inbox[SIM_SUBJECT_MAX];
    char before[SIM_SUBJECT_MAX * 2];

    m->is_request = true;
    snprintf(inbox, sizeof inbox, "_INBOX.%u.%x", c->index, number);
    sim_log(&c->sim->trace, "c%u of %s requests %x from %s: for %u, groups %x%s", c->index,
            c->socket.node->host.name, number, subject, m->plain_due, m->groups_due,
            m->is_exact ? "" : " at most");
    sim_client_record_sub(c, inbox, NULL);
    snprintf(before, sizeof before, "SUB %s %u\r\n", inbox, sid);
    send_message(c, number, before, inbox);
}

/* --- receiving ------------------------------------------------------------------------------------- */

static struct sim_message *find_message(struct sim *sim, const struct sim_received *got,
                                        uint32_t *number)
{
    char mark[MARK_LEN + 1] = {0};
    unsigned found = 0;

    if (got->payload.len < MARK_LEN)
        sim_fail("received a payload of %zu bytes that no client has published", got->payload.len);
    memcpy(mark, got->payload.data, MARK_LEN);
    if (sscanf(mark, "%08x:", &found) != 1 || found >= sim->oracle.count)
        sim_fail("received a payload that no client has published: \"%s...\"", mark);
    *number = found;
    return &sim->oracle.messages[found];
}

static void expect_intact(const struct sim_message *m, uint32_t number,
                          const struct sim_received *got)
{
    if (!bytes_equal_str(got->subject, m->subject))
        sim_fail("%x was published to %s, but arrives as %.*s", number, m->subject,
                 BYTES_ARG(got->subject));
    if (got->payload.len != m->size ||
        got->headers.len != (m->has_headers ? sizeof HEADERS - 1 : 0))
        sim_fail("%x arrives with %zu bytes, expected %zu", number, got->payload.len, m->size);
    for (size_t i = MARK_LEN; i < m->size; i++) {
        if (got->payload.data[i] != filler(number))
            sim_fail("%x differs at byte %zu of %zu", number, i, m->size);
    }
}

static void expect_same_account(const struct sim_client *c, const struct sim_client *publisher,
                                uint32_t number)
{
    if (c->account != publisher->account)
        sim_fail("c%u of account %s receives %x, which was published in %s", c->index,
                 sim_accounts[c->account], number, sim_accounts[publisher->account]);
}

static struct sim_sub *expect_asked(struct sim_client *c, const struct sim_received *got)
{
    struct sim_sub *sub;

    if (got->sid < 1 || got->sid > c->sub_count)
        sim_fail("c%u receives for sid %u, which does not exist", c->index, got->sid);
    sub = &c->subs[got->sid - 1];
    if (sub->is_ended && !c->has_stalled)
        sim_fail("c%u receives for sid %u (%s), which it has ended", c->index, got->sid,
                 sub->pattern);
    if (!subject_matches(bytes_of_str(sub->pattern), got->subject))
        sim_fail("c%u receives %.*s for %s", c->index, BYTES_ARG(got->subject), sub->pattern);
    return sub;
}

/* The message reaches the first member that was chosen for it, without a detour. */
static bool is_direct(const struct sim_message *m)
{
    return m->is_exact && !m->may_detour;
}

/* Messages of one publisher must arrive in order, each once. */
static void expect_next(struct sim_client *c, struct sim_sub *sub, unsigned publisher,
                        uint32_t number)
{
    if (publisher >= sub->last_count) {
        unsigned count = c->sim->client_count;

        assert(publisher < count);
        sub->last = realloc(sub->last, count * sizeof *sub->last);
        assert(sub->last != NULL);
        memset(sub->last + sub->last_count, 0, (count - sub->last_count) * sizeof *sub->last);
        sub->last_count = count;
    }
    if (sub->last[publisher] == number + 1)
        sim_fail("c%u receives %x for %s twice", c->index, number, sub->pattern);
    if (sub->last[publisher] > number)
        sim_fail("c%u receives %x of c%u for %s, after %x", c->index, number, publisher,
                 sub->pattern, sub->last[publisher] - 1);
    sub->last[publisher] = number + 1;
}

static void expect_near(struct sim_client *c, const struct sim_message *m, unsigned queue,
                        uint32_t number)
{
    const struct sim_node *from = c->sim->clients[m->publisher]->socket.node;
    enum distance d = effective_distance(c->sim, distance(from, c->socket.node));

    if (is_direct(m) && d > m->nearest[queue])
        sim_fail("%x went to c%u of %s, though group q%u has members nearer to %s", number,
                 c->index, c->socket.node->host.name, queue, from->host.name);
}

static void receive_503(struct sim_client *c, const struct sim_received *got)
{
    struct sim *sim = c->sim;
    unsigned requester = 0;
    unsigned number = 0;
    char inbox[SIM_SUBJECT_MAX];
    struct sim_message *m;

    snprintf(inbox, sizeof inbox, "%.*s", BYTES_ARG(got->subject));
    if (sscanf(inbox, "_INBOX.%u.%x", &requester, &number) != 2 || requester != c->index ||
        number >= sim->oracle.count || !sim->oracle.messages[number].is_request)
        sim_fail("c%u gets a 503 for %s, which is none of its requests", c->index, inbox);
    m = &sim->oracle.messages[number];
    if (m->is_answered_503)
        sim_fail("c%u gets two 503 for request %x", c->index, number);
    m->is_answered_503 = true;
}

/* A request that another node has forwarded may arrive before the interest in its reply subject. Then the
 * answer may be lost. */
static void answer_request(struct sim_client *c, const struct sim_received *got, bool must_arrive)
{
    struct sim_oracle *oracle = &c->sim->oracle;
    bool is_exact = oracle->is_exact;
    char reply[SIM_SUBJECT_MAX];

    snprintf(reply, sizeof reply, "%.*s", BYTES_ARG(got->reply));
    oracle->is_exact = is_exact && must_arrive;
    sim_oracle_publish(c, reply, NULL, sim_below(c->sim, 100));
    oracle->is_exact = is_exact;
}

void sim_oracle_receive(struct sim_client *c, const struct sim_received *got)
{
    struct sim_sub *sub = expect_asked(c, got);
    struct sim_message *m;
    uint32_t number;

    if (bytes_start_with(got->headers, bytes_of_str("NATS/1.0 503"))) {
        receive_503(c, got);
        return;
    }
    m = find_message(c->sim, got, &number);
    /* Promised messages may be published while a node has the unrestricted users. */
    if (!m->is_promised && !sim_client_may_receive(c, m->subject))
        sim_fail("c%u receives %x to %s, which its user may not receive", c->index, number,
                 m->subject);
    c->sim->oracle.received++;
    expect_intact(m, number, got);
    expect_same_account(c, c->sim->clients[m->publisher], number);
    /* A queue message may return from a node whose member has left. Then its publisher is unknown, and echo
     * possible. */
    if (c->has_no_echo && m->publisher == c->index && (sub->queue == NULL || is_direct(m)))
        sim_fail("c%u receives %x, its own message, with echo disabled", c->index, number);
    sub->received++;
    sub->promised += m->is_promised && sim_client_may_receive(c, m->subject);
    if (sub->max != 0 && sub->received > sub->max && !c->has_stalled)
        sim_fail("c%u receives %x for %s, message %u of %u", c->index, number, sub->pattern,
                 sub->received, sub->max);
    sub->is_ended |= sub->max != 0 && sub->received >= sub->max;
    if (sub->queue == NULL || is_direct(m)) /* forwarded queue messages may arrive late */
        expect_next(c, sub, m->publisher, number);
    if (sub->queue == NULL) {
        m->plain_got++;
    } else {
        unsigned queue = queue_number(sub->queue);

        if (m->groups_got & 1u << queue)
            sim_fail("%x reaches a second member of group q%u: c%u", number, queue, c->index);
        m->groups_got |= 1u << queue;
        expect_near(c, m, queue, number);
    }
    if (c->responds && got->reply.len > 0)
        answer_request(c, got, is_direct(m)); /* <m> may have moved */
}

/* --- final checks ---------------------------------------------------------------------------------- */

static void trace_missing_receivers(struct sim *sim, const struct sim_message *m, uint32_t number)
{
    for (unsigned i = 0; i < sim->client_count; i++) {
        const struct sim_client *c = sim->clients[i];

        if (c->account != sim->clients[m->publisher]->account)
            continue;
        for (unsigned k = 0; k < c->sub_count && !c->is_gone; k++) {
            const struct sim_sub *sub = &c->subs[k];
            bool has_it = m->publisher < sub->last_count && sub->last[m->publisher] > number;

            if (!sub->is_ended && !has_it &&
                subject_matches(bytes_of_str(sub->pattern), bytes_of_str(m->subject)))
                sim_log(&sim->trace, "c%u of %s may be missing %x, by %s %s", c->index,
                        c->socket.node->host.name, number, sub->pattern,
                        sub->queue == NULL ? "" : sub->queue);
        }
    }
}

static void settle_exact(struct sim *sim, const struct sim_message *m, uint32_t number)
{
    bool is_for_nobody = m->plain_due == 0 && m->groups_due == 0;

    uint32_t groups_got = m->may_detour ? m->groups_got & m->groups_due : m->groups_got;

    if (m->plain_got != m->plain_due || groups_got != m->groups_due) {
        trace_missing_receivers(sim, m, number);
        sim_fail("%x of c%u to %s has reached %u of %u subscriptions, groups %x of %x", number,
                 m->publisher, m->subject, m->plain_got, m->plain_due, m->groups_got,
                 m->groups_due);
    }
    if (m->is_request && !m->may_detour && m->is_answered_503 != is_for_nobody)
        sim_fail("request %x of c%u to %s %s", number, m->publisher, m->subject,
                 is_for_nobody ? "got no 503" : "got a 503");
}

void sim_oracle_promise(struct sim *sim)
{
    assert(sim->oracle.first_unsettled == sim->oracle.count);
    sim->oracle.is_promised = true;
    for (unsigned i = 0; i < sim->client_count; i++) {
        struct sim_client *c = sim->clients[i];

        for (unsigned k = 0; k < c->sub_count; k++) {
            c->subs[k].is_known = true;
            c->subs[k].promised = 0;
        }
    }
}

/* The publisher's node has read the message. It may have closed the connection before that. */
static bool is_accepted(const struct sim *sim, uint32_t number)
{
    const struct sim_client *publisher = sim->clients[sim->oracle.messages[number].publisher];

    return publisher->first_unsent == 0 || number + 1 < publisher->first_unsent;
}

/* Whether the message was promised to this subscription, and the subscription has stayed. */
static bool is_promised_to(const struct sim_message *m, const struct sim_client *c,
                           const struct sim_sub *sub)
{
    return m->is_promised && sub->is_known && !sub->is_ended &&
           !(c->has_no_echo && c->index == m->publisher) &&
           c->account == c->sim->clients[m->publisher]->account &&
           sim_client_may_receive(c, m->subject) &&
           subject_matches(bytes_of_str(sub->pattern), bytes_of_str(m->subject));
}

static void settle_promise_to(struct sim_client *c, const struct sim_sub *sub)
{
    struct sim_oracle *oracle = &c->sim->oracle;
    uint32_t due = 0;

    for (uint32_t i = oracle->first_unsettled; i < oracle->count; i++) {
        const struct sim_message *m = &oracle->messages[i];

        if (!is_promised_to(m, c, sub) || !is_accepted(c->sim, i))
            continue;
        due++;
        if (sub->queue != NULL && (m->groups_got & 1u << queue_number(sub->queue)) == 0)
            sim_fail("%x to %s has reached no member of group %s, but c%u of %s has stayed "
                     "subscribed to %s",
                     i, m->subject, sub->queue, c->index, c->socket.node->host.name, sub->pattern);
    }
    if (sub->queue == NULL && due != sub->promised)
        sim_fail("c%u of %s has stayed subscribed, but has received %u of %u messages for %s",
                 c->index, c->socket.node->host.name, sub->promised, due, sub->pattern);
}

static void settle_promise(struct sim *sim)
{
    for (unsigned i = 0; i < sim->client_count && sim->oracle.is_promised; i++) {
        struct sim_client *c = sim->clients[i];

        for (unsigned k = 0; k < c->sub_count && !c->is_gone; k++) {
            if (c->subs[k].is_known && !c->subs[k].is_ended)
                settle_promise_to(c, &c->subs[k]);
        }
    }
    sim->oracle.is_promised = false;
}

void sim_oracle_settle(struct sim *sim)
{
    struct sim_oracle *oracle = &sim->oracle;

    settle_promise(sim);
    for (uint32_t i = oracle->first_unsettled; i < oracle->count; i++) {
        const struct sim_message *m = &oracle->messages[i];

        if (m->is_answered_503 && (m->plain_got > 0 || m->groups_got > 0))
            sim_fail("request %x was received, but also answered by 503", i);
        if (m->is_exact)
            settle_exact(sim, m, i);
        else if (!m->is_promised && m->plain_due > m->plain_got)
            oracle->lost += m->plain_due - m->plain_got;
    }
    oracle->first_unsettled = oracle->count;
}

void sim_oracle_fini(struct sim_oracle *oracle)
{
    free(oracle->messages);
    *oracle = (struct sim_oracle){0};
}
