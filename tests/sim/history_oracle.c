#include "tests/sim/history_oracle.h"

#include "node/broker/api/history.h"
#include "tests/sim/allocations.h"
#include "tests/sim/pick.h"
#include "tests/sim/sim.h"
#include "tests/sim/stores.h"
#include "tests/sim/value_oracle.h"

#include <stdio.h>

#define MESSAGES_MAX 4000 /* so that a long history stays far below its limit */
#define READERS 8
#define SHORT_KEEP 3 /* as in HISTORY_RULES */
#define ENDLESS UINT32_MAX

enum { LONG_END = 2, SHORT_END = 4, SUBJECTS };

static const char *const subjects[SUBJECTS] = {"long.a", "long.b", "short.a", "short.b",
                                               "expiring.a"};

/* Messages are numbered from 1. */
struct history_message {
    const struct sim_client *publisher;
    unsigned subject;
    bool is_forgotten;  /* by its publisher's node */
    bool is_safe;       /* it must survive this calm time */
    bool may_be_absent; /* from any store */
};

struct history_reader {
    struct sim_client *client; /* NULL: none yet */
    unsigned account;
    bool reads_all;
    bool is_single; /* one subscription is the reader, and not the connection */
    /* Its id is from before a change of rules, which can cause a gap. An idle reader gets a newer one in 5 s, but
     * a single subscription only in 30 s. */
    bool has_old_id;
    bool is_live;
    bool was_live;    /* on any connection */
    uint32_t budget;  /* its connection breaks after so many further events; 0: it is broken */
    uint32_t began;   /* the last message before its first id */
    uint32_t excused; /* the last message before its last gap */
    uint32_t oldest[SUBJECTS];                      /* see note_full_histories() */
    char id[sizeof CATCH_UP_PREFIX + EVENT_ID_MAX]; /* the subject to resume with */
    bool has[MESSAGES_MAX];                         /* since its last gap */
};

static struct history_oracle {
    struct sim *sim;
    bool is_calm;
    bool may_have_losses; /* so a reader that resumes within old messages may get a gap */
    uint32_t count;
    uint64_t received;
    struct history_message messages[MESSAGES_MAX];
    struct history_reader readers[READERS];
} oracle;

/* --- publishing ------------------------------------------------------------------------------- */

static void publish_history(struct sim_client *c, unsigned subject, size_t size)
{
    if (!stores_have_rules(c->socket.node) || oracle.count + 1 == MESSAGES_MAX)
        return;
    oracle.may_have_losses |= !oracle.is_calm;
    oracle.messages[++oracle.count] =
        (struct history_message){.publisher = c,
                                 .subject = subject,
                                 .is_safe = oracle.is_calm,
                                 .is_forgotten = allocations_fail_at(c->socket.node),
                                 .may_be_absent = allocations_fail_at(c->socket.node)};
    sim_log(&oracle.sim->trace, "c%u of %s publishes k%u to %s", c->index,
            c->socket.node->host.name, oracle.count, subjects[subject]);
    sim_client_sayf(c, "PUB %s %zu\r\n%-*u\r\n", subjects[subject], size + 8, (int)size + 8,
                    oracle.count);
}

/* If a short history lacked a message, it would differ in its older ones, too. */
void history_oracle_publish(struct sim_client *c, size_t size)
{
    publish_history(
        c, sim_below(oracle.sim, allocations_fail_at(c->socket.node) ? LONG_END : SUBJECTS), size);
}

void history_oracle_publish_long(struct sim_client *c, size_t size)
{
    publish_history(c, sim_below(oracle.sim, LONG_END), size);
}

void history_oracle_allow_evictions(void)
{
    for (uint32_t n = 1; n <= oracle.count; n++)
        oracle.messages[n].may_be_absent = true;
}

static bool must_survive(const struct history_message *m)
{
    return m->is_safe || (!m->publisher->is_gone && !m->is_forgotten);
}

/* --- readers ---------------------------------------------------------------------------------- */

static bool reads(const struct history_reader *r, const struct history_message *m)
{
    return m->publisher->account == r->account && (r->reads_all || m->subject < LONG_END);
}

static void note_notice(struct history_reader *r, struct bytes notice)
{
    sim_log(&oracle.sim->trace, "r%td gets \"%.*s\"", r - oracle.readers, BYTES_ARG(notice));
    r->is_live |= bytes_equal_str(notice, "live");
    r->was_live |= r->is_live;
    if (!bytes_equal_str(notice, "gap"))
        return;
    if (oracle.is_calm && !r->reads_all && !r->has_old_id &&
        (r->was_live || !oracle.may_have_losses))
        sim_fail("r%td gets a needless gap", r - oracle.readers);
    r->excused = oracle.count;
    memset(r->has, 0, sizeof r->has);
}

static void note_message(struct history_reader *r, const struct sim_received *received)
{
    struct bytes body = received->payload;
    uint64_t n = 0;

    if (!bytes_to_u64(bytes_take_until(&body, ' '), oracle.count, &n) || n == 0 ||
        !reads(r, &oracle.messages[n]) ||
        !bytes_equal_str(received->subject, subjects[oracle.messages[n].subject]))
        sim_fail("r%td receives k%u with another subject or account", r - oracle.readers,
                 (unsigned)n);
    sim_log(&oracle.sim->trace, "r%td receives k%u", r - oracle.readers, (unsigned)n);
    if (r->has[n] || received->reply.len == 0)
        sim_fail("r%td receives k%u %s", r - oracle.readers, (unsigned)n,
                 r->has[n] ? "twice" : "without an id");
    r->has[n] = true;
    oracle.received++;
}

static void on_event(struct sim_client *c, const struct sim_received *received)
{
    struct history_reader *r = oracle.readers;

    while (r < oracle.readers + READERS && r->client != c)
        r++;
    if (r == oracle.readers + READERS || r->budget == 0)
        return;
    r->budget--;
    if (r->id[0] == '\0')
        r->began = oracle.count;
    if (received->reply.len >= sizeof r->id)
        sim_fail("r%td gets an id of %zu bytes", r - oracle.readers, received->reply.len);
    if (received->reply.len > 0)
        snprintf(r->id, sizeof r->id, "%.*s", BYTES_ARG(received->reply));
    if (bytes_equal_str(received->subject, CATCH_UP_SUBJECT))
        note_notice(r, received->payload);
    else if (received->payload.len > 0) /* otherwise a value has expired */
        note_message(r, received);
    r->has_old_id &= received->reply.len == 0;
}

static void disconnect_reader(struct history_reader *r)
{
    r->budget = 0;
    if (r->client != NULL && r->client->socket.node->host.state == HOST_UP)
        sim_client_leave(r->client);
}

static bool is_connected(const struct history_reader *r)
{
    return r->budget > 0 && !r->client->is_gone;
}

/* Either one subscription is the reader, or the connection, two of whose patterns overlap. */
static void subscribe(struct history_reader *r)
{
    bool is_new = r->id[0] == '\0';

    r->is_single = !r->reads_all && (oracle.count + r->budget) % 2 == 0;
    if (r->is_single) {
        sim_client_sayf(r->client, "SUB " READ_PREFIX "%s%s.long.* 1\r\nPING\r\n",
                        is_new ? "ALL" : "AFTER.", is_new ? "" : r->id + strlen(CATCH_UP_PREFIX));
    } else {
        sim_client_sayf(r->client, "SUB %s 9\r\nSUB long.* 1\r\nSUB long.a 2\r\n%sPING\r\n",
                        is_new ? CATCH_UP_SUBJECT : r->id,
                        r->reads_all ? "SUB short.* 3\r\nSUB expiring.a 4\r\n" : "");
    }
}

/* A new reader has no claim to what `history` has already removed at its first node. Other nodes may still have those
 * messages for good, if that node crashes before it has replicated their successors. */
static void note_full_histories(struct history_reader *r, const struct sim_node *node)
{
    uint32_t numbers[STORES_HISTORY_MAX];

    for (unsigned i = LONG_END; i < SHORT_END; i++) {
        bool is_full = stores_history(node, r->account, subjects[i], numbers) == SHORT_KEEP;

        r->oldest[i] = is_full ? numbers[0] : 0;
    }
}

/* In a calm time it uses only nodes that are ready, as behind a load balancer. */
static void connect_reader(struct history_reader *r, uint32_t budget)
{
    struct sim *sim = oracle.sim;
    unsigned first = sim_below(sim, sim->node_count);

    for (unsigned i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->nodes[(first + i) % sim->node_count];

        if (node->host.state != HOST_UP || node->is_leaving || !stores_have_rules(node) ||
            (oracle.is_calm && !node->cluster.admission.is_ready))
            continue;
        r->client = sim_client_new(sim, node->host.index);
        r->client->receive = on_event;
        r->budget = budget;
        r->is_live = false;
        sim_client_join(r->client, r->account, false);
        sim_log(&sim->trace, "r%td reads at %s from \"%s\"", r - oracle.readers, node->host.name,
                r->id);
        if (r->id[0] == '\0')
            note_full_histories(r, node);
        subscribe(r);
        return;
    }
}

void history_oracle_move_reader(void)
{
    struct sim *sim = oracle.sim;
    struct history_reader *r = &oracle.readers[sim_below(sim, READERS)];

    disconnect_reader(r);
    if (sim_happens(sim, 8))
        *r = (struct history_reader){.account = r->account, .reads_all = r->reads_all};
    connect_reader(r, sim_happens(sim, 2) ? ENDLESS : 1 + sim_below(sim, 12));
}

void history_oracle_return_readers(void)
{
    for (struct history_reader *r = oracle.readers; r < oracle.readers + READERS; r++) {
        if (is_connected(r)) {
            r->budget = ENDLESS;
        } else {
            disconnect_reader(r);
            connect_reader(r, ENDLESS);
        }
    }
}

void history_oracle_forget(const struct sim_node *node)
{
    oracle.may_have_losses = true;
    for (uint32_t n = 1; n <= oracle.count; n++)
        oracle.messages[n].is_forgotten |= oracle.messages[n].publisher->socket.node == node;
    for (struct history_reader *r = oracle.readers; r < oracle.readers + READERS; r++) {
        r->has_old_id |= r->is_single;
        if (r->client != NULL && r->client->socket.node == node)
            disconnect_reader(r);
    }
}

/* --- the nodes' histories --------------------------------------------------------------------- */

/* Returns for each message whether the node has it. Valid until the next call. */
static const bool *list_stored(const struct sim_node *node)
{
    static bool is_stored[MESSAGES_MAX];
    uint32_t numbers[STORES_HISTORY_MAX];

    memset(is_stored, 0, sizeof is_stored);
    for (unsigned i = 0; i < VALUE_ACCOUNTS * SHORT_END && stores_have_rules(node); i++) {
        for (unsigned k = stores_history(node, i / SHORT_END, subjects[i % SHORT_END], numbers);
             k-- > 0;)
            is_stored[numbers[k]] = true;
    }
    return is_stored;
}

static const char *completeness_flaw(const struct sim_node *node, uint32_t last)
{
    const bool *is_stored = list_stored(node);

    for (uint32_t n = 1; n <= last; n++) {
        if (oracle.messages[n].subject < LONG_END && must_survive(&oracle.messages[n]) &&
            !oracle.messages[n].may_be_absent && !is_stored[n])
            return sim_flaw("%s lacks k%u", node->host.name, n);
    }
    return NULL;
}

void history_oracle_check_fetched(const struct sim_node *node, uint32_t last)
{
    const char *flaw = stores_have_rules(node) ? completeness_flaw(node, last) : NULL;

    if (flaw != NULL)
        sim_fail("%s, but is ready", flaw);
}

/* Writes the history without the messages that may be absent, and then 0. */
static void list_comparable(const struct sim_node *node, unsigned account, const char *subject,
                            uint32_t numbers[STORES_HISTORY_MAX + 1])
{
    unsigned count = stores_history(node, account, subject, numbers);
    unsigned left = 0;

    for (unsigned i = 0; i < count; i++) {
        if (!oracle.messages[numbers[i]].may_be_absent)
            numbers[left++] = numbers[i];
    }
    numbers[left] = 0;
}

static const char *equality_flaw(const struct sim_node *a, const struct sim_node *b)
{
    uint32_t at_a[STORES_HISTORY_MAX + 1];
    uint32_t at_b[STORES_HISTORY_MAX + 1];

    for (unsigned i = 0; i < VALUE_ACCOUNTS * SHORT_END; i++) {
        const char *subject = subjects[i % SHORT_END];

        if (i % SHORT_END >= LONG_END && (stores_history_is_torn(a, i / SHORT_END, subject) ||
                                          stores_history_is_torn(b, i / SHORT_END, subject)))
            continue;
        list_comparable(a, i / SHORT_END, subject, at_a);
        list_comparable(b, i / SHORT_END, subject, at_b);
        for (unsigned k = 0; at_a[k] != 0 || at_b[k] != 0; k++) {
            if (at_a[k] != at_b[k])
                return sim_flaw("message %u of %s is k%u on %s, but k%u on %s", k + 1, subject,
                                at_a[k], a->host.name, at_b[k], b->host.name);
        }
    }
    return NULL;
}

static const char *reader_flaw(const struct history_reader *r)
{
    const bool *is_stored = list_stored(r->client->socket.node);

    if (!r->is_live)
        return sim_flaw("r%td is not live", r - oracle.readers);
    for (uint32_t n = r->excused + 1; n <= oracle.count; n++) {
        const struct history_message *m = &oracle.messages[n];

        if (reads(r, m) && !r->has[n] && n >= r->oldest[m->subject] &&
            (n > r->began ? is_stored[n] || must_survive(m) : is_stored[n] && !m->may_be_absent))
            return sim_flaw("r%td misses k%u without a gap", r - oracle.readers, n);
    }
    return NULL;
}

const char *history_oracle_flaw(void)
{
    const struct sim_node *before = NULL;
    const char *flaw = NULL;

    for (unsigned i = 0; i < oracle.sim->node_count && flaw == NULL; i++) {
        const struct sim_node *node = &oracle.sim->nodes[i];

        if (!stores_have_rules(node))
            continue;
        flaw = before == NULL ? completeness_flaw(node, oracle.count) : equality_flaw(before, node);
        before = node;
    }
    for (unsigned i = 0; i < READERS && flaw == NULL; i++)
        flaw = is_connected(&oracle.readers[i]) ? reader_flaw(&oracle.readers[i]) : NULL;
    return flaw;
}

void history_oracle_begin_calm(void)
{
    oracle.is_calm = true;
    for (unsigned i = 0; i < oracle.sim->node_count; i++) {
        const bool *is_stored = list_stored(&oracle.sim->nodes[i]);

        for (uint32_t n = 1; n <= oracle.count; n++)
            oracle.messages[n].is_safe |= is_stored[n];
    }
}

void history_oracle_end_calm(void)
{
    oracle.is_calm = false;
    for (uint32_t n = 1; n <= oracle.count; n++)
        oracle.messages[n].is_safe = false;
}

uint32_t history_oracle_last(void)
{
    return oracle.count;
}

void history_oracle_count(uint64_t *published, uint64_t *received)
{
    *published += oracle.count;
    *received += oracle.received;
}

void history_oracle_init(struct sim *sim)
{
    oracle = (struct history_oracle){.sim = sim};
    for (unsigned i = 0; i < READERS; i++) {
        oracle.readers[i].account = i % VALUE_ACCOUNTS;
        oracle.readers[i].reads_all = i >= READERS / 2;
    }
}
