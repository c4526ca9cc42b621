#include "tests/sim/value_oracle.h"

#include "tests/sim/allocations.h"
#include "tests/sim/pick.h"
#include "tests/sim/sim.h"
#include "tests/sim/stores.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define PUBLISHERS_MAX 160
#define SHARED_COUNT (VALUE_ACCOUNTS * VALUE_SHARED_SUBJECTS)
#define SUBJECTS_MAX (SHARED_COUNT + PUBLISHERS_MAX * VALUE_OWN_SUBJECTS)
#define SUBSCRIBERS_MAX 8
#define ID_HEADER "\r\nId: "

/* Messages are numbered from 1. */
struct published_value {
    unsigned publisher;
    unsigned subject;
    uint32_t previous; /* to the same subject */
    bool is_deletion;
};

struct value_publisher {
    struct sim_client *client;
    uint32_t stored_from; /* its node has stored this message and the later ones */
    bool may_be_offline;  /* its node lacked memory when it connected */
};

struct value_subject {
    char name[16];
    unsigned account;
    uint32_t last;
    bool allows_any;
    bool may_differ;
    bool may_be_dropped; /* by a message without a stamp */
    bool has_unstamped;  /* since the last rest, so that message may still be in flight */
};

struct value_subscriber {
    struct sim_client *client; /* NULL: none */
    bool is_calm;
    bool may_miss;                         /* its node has lacked the option, or memory */
    uint32_t by_publisher[PUBLISHERS_MAX]; /* the latest live message */
    uint32_t by_subject[SUBJECTS_MAX];     /* the last one that it has received */
    uint32_t highest[SUBJECTS_MAX];        /* of those that it has received */
    bool is_deleted[SUBJECTS_MAX];         /* by a stored deletion since then */
};

/* A node's values at the end of its last turn. */
struct value_node {
    uint32_t incarnation;
    uint64_t number;
    uint32_t values[SUBJECTS_MAX];
};

static struct value_oracle {
    struct sim *sim;
    bool has_histories;
    struct published_value *messages;
    uint32_t count;
    uint32_t calm_from; /* the first message of this calm time; 0: it is not calm */
    uint32_t rested;    /* the last message before the last rest */
    uint64_t received;
    unsigned publisher_count;
    unsigned subject_count;
    unsigned next_subscriber;
    struct value_publisher publishers[PUBLISHERS_MAX];
    struct value_subject subjects[SUBJECTS_MAX];
    struct value_subscriber subscribers[SUBSCRIBERS_MAX];
    struct value_node nodes[VALUE_NODES_MAX];
} oracle;

/* The body begins with the number. A deletion has it in a header. */
static uint32_t number_in(struct bytes headers, struct bytes body)
{
    const char *at = memmem(headers.data, headers.len, ID_HEADER, strlen(ID_HEADER));
    unsigned long number = strtoul(body.len > 0 ? body.data : at + strlen(ID_HEADER), NULL, 10);

    assert(number >= 1 && number <= oracle.count);
    return (uint32_t)number;
}

static const struct sim_node *node_of(uint32_t number)
{
    return oracle.publishers[oracle.messages[number].publisher].client->socket.node;
}

static bool are_in_one_cluster(const struct sim_node *a, const struct sim_node *b)
{
    return strcmp(a->options.cluster_name, b->options.cluster_name) == 0;
}

/* Whether <node> is in a leaf cluster, and the message was published in the cluster of its hub. */
static bool is_copy_from_hub(const struct sim_node *node, uint32_t number)
{
    const struct sim_node *hub = node->leaf.hubs[0].node;

    return hub != NULL && node->options.seeds.count > 0 && are_in_one_cluster(hub, node_of(number));
}

/* --- publishing ------------------------------------------------------------------------------- */

static void add_subject(unsigned account)
{
    struct value_subject *subject = &oracle.subjects[oracle.subject_count];

    snprintf(subject->name, sizeof subject->name, "v.%u", oracle.subject_count++);
    subject->account = account;
}

struct sim_client *value_oracle_publisher(struct sim_node *node, unsigned account)
{
    struct value_publisher *p;

    if (node == NULL || node->host.state != HOST_UP || node->is_leaving)
        return NULL;
    for (p = oracle.publishers; p < oracle.publishers + oracle.publisher_count; p++) {
        if (!p->client->is_gone && p->client->socket.node == node && p->client->account == account)
            return sim_client_is_usable(p->client) ? p->client : NULL;
    }
    if (oracle.publisher_count == PUBLISHERS_MAX)
        return NULL;
    *p = (struct value_publisher){.client = sim_client_new(oracle.sim, node->host.index)};
    sim_client_join(p->client, account, false);
    sim_client_sayf(p->client, "PUB online.%u 1\r\n1\r\n", oracle.publisher_count++);
    p->may_be_offline = allocations_fail_at(node);
    p->stored_from = stores_have_rules(node) ? 0 : oracle.count + 1;
    for (unsigned i = 0; i < VALUE_OWN_SUBJECTS; i++)
        add_subject(account);
    return p->client;
}

static unsigned publisher_of(const struct sim_client *c)
{
    unsigned index = 0;

    while (oracle.publishers[index].client != c)
        index++;
    return index;
}

static void publish(struct sim_client *c, unsigned index, size_t size)
{
    struct value_subject *subject = &oracle.subjects[index];
    uint32_t number = ++oracle.count;
    char headers[40];
    int len = snprintf(headers, sizeof headers, "NATS/1.0" ID_HEADER "%u\r\n\r\n", number);

    oracle.messages = realloc(oracle.messages, (number + 1) * sizeof *oracle.messages);
    assert(oracle.messages != NULL);
    oracle.messages[number] = (struct published_value){.publisher = publisher_of(c),
                                                       .subject = index,
                                                       .previous = subject->last,
                                                       .is_deletion = size == 0};
    subject->last = number;
    subject->allows_any = false;
    subject->may_differ = allocations_fail_at(c->socket.node);
    subject->may_be_dropped = subject->has_unstamped;
    if (!stores_have_rules(c->socket.node))
        value_oracle_forget(c->socket.node);
    sim_log(&oracle.sim->trace, "c%u of %s publishes %u to %s, %zu bytes", c->index,
            c->socket.node->host.name, number, subject->name, size);
    if (size == 0)
        sim_client_sayf(c, "HPUB %s %d %d\r\n%s\r\n", subject->name, len, len, headers);
    else
        sim_client_sayf(c, "PUB %s %zu\r\n%-*u\r\n", subject->name, size + 8, (int)size + 8,
                        number);
}

void value_oracle_publish(struct sim_client *c, unsigned own_subject, size_t size)
{
    publish(c, SHARED_COUNT + publisher_of(c) * VALUE_OWN_SUBJECTS + own_subject, size);
}

void value_oracle_publish_shared(struct sim_client *c, unsigned shared_subject, size_t size)
{
    publish(c, c->account * VALUE_SHARED_SUBJECTS + shared_subject, size);
}

void value_oracle_allow_any(unsigned account, unsigned shared_subject)
{
    oracle.subjects[account * VALUE_SHARED_SUBJECTS + shared_subject].allows_any = true;
}

void value_oracle_allow_evictions(void)
{
    for (unsigned i = 0; i < oracle.subject_count; i++)
        oracle.subjects[i].may_differ = true;
}

void value_oracle_excuse_subscribers(const struct sim_node *node)
{
    for (unsigned i = 0; i < SUBSCRIBERS_MAX; i++) {
        struct value_subscriber *s = &oracle.subscribers[i];

        s->may_miss |= s->client != NULL && s->client->socket.node == node;
    }
}

void value_oracle_forget(const struct sim_node *node)
{
    for (unsigned i = 0; i < oracle.publisher_count; i++) {
        if (oracle.publishers[i].client->socket.node == node)
            oracle.publishers[i].stored_from = oracle.count + 1;
    }
    /* The node may not have read these messages yet. */
    for (uint32_t n = oracle.rested + 1; n <= oracle.count; n++) {
        struct value_subject *subject = &oracle.subjects[oracle.messages[n].subject];

        if (node_of(n) == node)
            subject->has_unstamped = subject->may_be_dropped = true;
    }
    value_oracle_excuse_subscribers(node);
    memset(oracle.nodes[node->host.index].values, 0, sizeof oracle.nodes[0].values);
}

void value_oracle_note_rest(void)
{
    oracle.rested = oracle.count;
    for (unsigned i = 0; i < oracle.subject_count; i++)
        oracle.subjects[i].has_unstamped = false;
}

/* --- subscriptions ---------------------------------------------------------------------------- */

/* Whether the message has got its version from its publisher's node. */
static bool has_version(uint32_t number)
{
    return number >= oracle.publishers[oracle.messages[number].publisher].stored_from;
}

static void check_calm(const struct value_subscriber *s, uint32_t number)
{
    const struct published_value *m = &oracle.messages[number];
    uint32_t before = s->by_subject[m->subject];

    if (before != 0 && before < m->previous && m->previous >= oracle.calm_from &&
        has_version(m->previous))
        sim_fail("c%u receives %u after %u, and has missed %u", s->client->index, number, before,
                 m->previous);
}

/* A stored deletion has lost its headers, and with them its number. */
static void note_stored_deletion(struct value_subscriber *s, struct bytes subject)
{
    unsigned i = 0;

    while (!bytes_equal_str(subject, oracle.subjects[i].name))
        i++;
    sim_log(&oracle.sim->trace, "c%u receives the deletion of %s", s->client->index,
            oracle.subjects[i].name);
    s->is_deleted[i] = true;
}

static void check_message(struct value_subscriber *s, const struct sim_received *received,
                          bool is_stored)
{
    const struct sim_client *c = s->client;
    uint32_t number = number_in(received->headers, received->payload);
    const struct published_value *m = &oracle.messages[number];

    oracle.received++;
    sim_log(&oracle.sim->trace, "c%u receives %u %s", c->index, number,
            is_stored ? "stored" : "live");
    if (!bytes_equal_str(received->subject, oracle.subjects[m->subject].name) ||
        oracle.subjects[m->subject].account != c->account)
        sim_fail("c%u receives %u with another subject or account", c->index, number);
    if (!is_stored && number <= s->by_publisher[m->publisher])
        sim_fail("c%u receives %u after %u of the same publisher", c->index, number,
                 s->by_publisher[m->publisher]);
    /* A message that was delivered, but failed for an allocation, is fetched later. */
    if (oracle.has_histories && is_stored && number == s->highest[m->subject] &&
        stores_figures(c->socket.node).refused == 0)
        sim_fail("c%u receives the history message %u again", c->index, number);
    if (number > s->highest[m->subject])
        s->highest[m->subject] = number;
    if (s->is_calm && !is_stored && !s->is_deleted[m->subject])
        check_calm(s, number);
    s->by_subject[m->subject] = number;
    s->is_deleted[m->subject] = m->is_deletion;
    if (!is_stored)
        s->by_publisher[m->publisher] = number;
}

static void on_message(struct sim_client *c, const struct sim_received *received)
{
    struct value_subscriber *s = oracle.subscribers;
    bool is_stored = memmem(received->headers.data, received->headers.len, "Last-Value-Age", 14);

    while (s < oracle.subscribers + SUBSCRIBERS_MAX && s->client != c)
        s++;
    if (s == oracle.subscribers + SUBSCRIBERS_MAX)
        return;
    if (is_stored && received->payload.len == 0)
        note_stored_deletion(s, received->subject);
    else
        check_message(s, received, is_stored);
}

void value_oracle_subscribe(struct sim_node *node, unsigned account)
{
    struct value_subscriber *s = &oracle.subscribers[oracle.next_subscriber++ % SUBSCRIBERS_MAX];

    if (node == NULL || !stores_have_rules(node))
        return;
    if (s->client != NULL && !s->client->is_gone && s->client->socket.node->host.state == HOST_UP)
        sim_client_leave(s->client);
    *s = (struct value_subscriber){.client = sim_client_new(oracle.sim, node->host.index),
                                   .is_calm =
                                       oracle.calm_from != 0 && node->cluster.admission.is_ready};
    s->client->receive = on_message;
    sim_client_join(s->client, account, false);
    sim_client_subscribe(s->client, "v.*", NULL);
}

void value_oracle_begin_calm(void)
{
    oracle.calm_from = oracle.count + 1;
}

void value_oracle_end_calm(void)
{
    for (unsigned i = 0; i < SUBSCRIBERS_MAX; i++)
        oracle.subscribers[i].is_calm = false;
    oracle.calm_from = 0;
}

/* --- the nodes' values ------------------------------------------------------------------------ */

/* 0: none. */
static uint32_t value_on(const struct sim_node *node, const struct value_subject *subject)
{
    return stores_value(node, subject->account, subject->name);
}

/* In a history, a message that has no stamp or fails for an allocation ends the value <before> it, and leaves no
 * deletion. */
static bool may_have_refused_successor(const struct sim_node *node, uint32_t before)
{
    return oracle.has_histories && oracle.subjects[oracle.messages[before].subject].last > before &&
           stores_figures(node).refused > 0;
}

/* A subscription could begin at any time. So this finds wrong orders that the few subscribers would miss. */
static void after_turn(struct sim_node *node)
{
    struct value_node *seen = &oracle.nodes[node->host.index];
    uint64_t change = stores_change(node);

    if (seen->incarnation != node->host.incarnation)
        *seen = (struct value_node){.incarnation = node->host.incarnation};
    if (seen->number == change)
        return;
    seen->number = change;
    for (unsigned i = SHARED_COUNT; i < oracle.subject_count; i++) {
        uint32_t number = value_on(node, &oracle.subjects[i]);
        uint32_t before = seen->values[i];

        if (number == 0 || number == before)
            continue;
        if (number < before && has_version(number) && are_in_one_cluster(node, node_of(number)) &&
            !may_have_refused_successor(node, before))
            sim_fail("the value of %s on %s goes back from %u to %u", oracle.subjects[i].name,
                     node->host.name, before, number);
        seen->values[i] = number;
    }
}

static bool must_be_last(const struct value_subject *subject)
{
    const struct value_publisher *p = &oracle.publishers[oracle.messages[subject->last].publisher];

    return !subject->allows_any && !p->client->is_gone && subject->last >= p->stored_from;
}

static const char *subscriber_flaw(const struct value_subscriber *s)
{
    if (s->client == NULL || s->client->is_gone || s->may_miss || oracle.has_histories)
        return NULL;
    for (unsigned i = 0; i < oracle.subject_count; i++) {
        const struct value_subject *subject = &oracle.subjects[i];
        uint32_t seen = s->is_deleted[i] ? 0 : s->by_subject[i];
        uint32_t stored = value_on(s->client->socket.node, subject);

        if (stored == 0 && subject->last != 0 &&
            (subject->may_be_dropped || is_copy_from_hub(s->client->socket.node, subject->last)))
            continue;
        /* A message without a stamp is not stored, and the later ones were lost with their node. */
        if (stored == 0 && seen != 0 && !has_version(seen) && !must_be_last(subject))
            continue;
        if (subject->account == s->client->account && seen != stored)
            return sim_flaw("c%u has %u as the value of %s, but its node has %u", s->client->index,
                            seen, subject->name, stored);
    }
    return NULL;
}

/* Returns the value that a message gives its subject; 0: none. */
static uint32_t value_from(uint32_t number)
{
    return number == 0 || oracle.messages[number].is_deletion ? 0 : number;
}

static const char *value_flaw(const struct sim_node *node, const struct value_subject *subject,
                              uint32_t expected)
{
    return value_on(node, subject) == expected
               ? NULL
               : sim_flaw("the value of %s on %s is %u, expected %u", subject->name,
                          node->host.name, value_on(node, subject), expected);
}

/* Other clusters than the publisher's may have missed the message, but their nodes must still agree. */
static const char *subject_flaw(const struct sim_node *node, const struct value_subject *subject)
{
    const struct sim_node *first = oracle.sim->nodes;

    if (subject->last == 0)
        return value_flaw(node, subject, 0);
    if (subject->may_differ || subject->may_be_dropped || is_copy_from_hub(node, subject->last))
        return NULL;
    if (must_be_last(subject) && are_in_one_cluster(node, node_of(subject->last)))
        return value_flaw(node, subject, value_from(subject->last));
    while (!stores_have_rules(first) || !are_in_one_cluster(first, node))
        first++;
    return value_flaw(node, subject, value_on(first, subject));
}

const char *value_oracle_flaw(struct sim *sim)
{
    const char *flaw = NULL;

    for (const struct sim_node *node = sim->nodes; node < sim->nodes + sim->node_count; node++) {
        for (unsigned i = 0; i < oracle.subject_count && flaw == NULL && stores_have_rules(node);
             i++)
            flaw = subject_flaw(node, &oracle.subjects[i]);
    }
    for (unsigned i = 0; i < SUBSCRIBERS_MAX && flaw == NULL; i++)
        flaw = subscriber_flaw(&oracle.subscribers[i]);
    return flaw;
}

const char *value_oracle_last_message_flaw(struct sim *sim)
{
    uint32_t last = oracle.count;
    const char *flaw = NULL;

    for (unsigned i = 0; i < sim->node_count && flaw == NULL; i++) {
        const struct sim_node *node = &sim->nodes[i];
        bool is_stored = stores_have_rules(node_of(last)) && !is_copy_from_hub(node, last);

        if (stores_have_rules(node))
            flaw = value_flaw(node, &oracle.subjects[oracle.messages[last].subject],
                              is_stored ? value_from(last) : 0);
    }
    return flaw;
}

const char *value_oracle_presence_flaw(struct sim *sim)
{
    for (unsigned i = 0; i < oracle.publisher_count; i++) {
        const struct sim_client *c = oracle.publishers[i].client;
        char name[24];

        if (!c->is_gone &&
            (oracle.publishers[i].stored_from != 0 || oracle.publishers[i].may_be_offline))
            continue;
        snprintf(name, sizeof name, "online.%u", i);
        for (const struct sim_node *node = sim->nodes; node < sim->nodes + sim->node_count;
             node++) {
            bool is_online = !c->is_gone && are_in_one_cluster(node, c->socket.node);

            if (stores_have_rules(node) && (stores_value(node, c->account, name) != 0) != is_online)
                return sim_flaw("%s shows c%u as %s", node->host.name, c->index,
                                is_online ? "offline" : "online");
        }
    }
    return NULL;
}

void value_oracle_count(uint64_t *published, uint64_t *received)
{
    *published += oracle.count;
    *received += oracle.received;
}

void value_oracle_init(struct sim *sim, bool has_histories)
{
    assert(sim->node_count <= VALUE_NODES_MAX);
    oracle = (struct value_oracle){.sim = sim, .has_histories = has_histories};
    for (unsigned i = 0; i < SHARED_COUNT; i++)
        add_subject(i / VALUE_SHARED_SUBJECTS);
    sim->after_turn = after_turn;
}

void value_oracle_fini(void)
{
    free(oracle.messages);
}
