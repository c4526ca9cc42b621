#include "tests/integration/threads/traffic.h"

#include "lib/base/clock.h"
#include "node/broker/cluster/fence.h"
#include "tests/integration/threads/clients.h"
#include "tests/integration/threads/nodes.h"
#include "tests/integration/threads/require.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#define COUNT_OF(array) (sizeof(array) / sizeof(array)[0])
#define BIT(kind) (1U << (kind))

/* Subjects with last values of each publisher. Probes use only the first, so they repair no other. */
#define VALUE_KEYS 8
#define LARGE_BYTES 40000
#define FLOOD_MESSAGES 400

enum kind {
    PLAIN,
    WIDE,   /* a new subject for each message */
    OPEN,   /* the same, with a subscriber that has permissions */
    SECRET, /* denied to that subscriber */
    EXPORTED,
    VALUE,
    HISTORY,
    QUEUED,
    JOB,
    REQUEST,                     /* and one more kind for each further node that responds */
    CONFIRMED = REQUEST + NODES, /* only sent after the PONG for a new subscription */
    KINDS
};

#define REQUESTS (BIT(CONFIRMED) - BIT(REQUEST))
#define ALL_KINDS (BIT(KINDS) - 1)
#define LEAF_KINDS (ALL_KINDS & ~(BIT(VALUE) | BIT(HISTORY) | BIT(CONFIRMED)))
#define MILL_KINDS (BIT(PLAIN) | BIT(WIDE) | BIT(QUEUED) | BIT(REQUEST) | BIT(REQUEST + LEAF))
#define MIXED (BIT(OPEN) | BIT(SECRET))
#define UNDER_T (BIT(PLAIN) | MIXED | BIT(VALUE) | BIT(HISTORY) | BIT(QUEUED) | BIT(JOB))
#define COUNTED_ONCE (BIT(QUEUED) | BIT(JOB) | REQUESTS | BIT(CONFIRMED))

enum fate { MAY_ARRIVE, MUST_ARRIVE, HAS_ARRIVED };

struct numbered {
    unsigned sent;        /* the number of the next message */
    unsigned mark;        /* <sent> at the last traffic_set_reliable() */
    unsigned char *fates; /* for COUNTED_ONCE: enum fate of each message */
    unsigned awaited;     /* those with MUST_ARRIVE */
    unsigned arrived_end; /* one more than the highest number with HAS_ARRIVED */
};

struct publisher {
    struct test_client client; /* first */
    unsigned node;
    const char *user;
    unsigned kinds;
    unsigned serial;             /* counts its messages of all kinds, from 1 */
    unsigned values[VALUE_KEYS]; /* the serial of each last value */
    struct numbered streams[KINDS];
};

#define PUBLISHER(index, name, mask) {.node = (index), .user = (name), .kinds = (mask)}

static struct publisher publishers[] = {
    PUBLISHER(0, "shop", ALL_KINDS),     PUBLISHER(0, "shop", ALL_KINDS),
    PUBLISHER(1, "shop", ALL_KINDS),     PUBLISHER(1, "shop", ALL_KINDS),
    PUBLISHER(2, "shop", ALL_KINDS),     PUBLISHER(2, "shop", ALL_KINDS),
    PUBLISHER(LEAF, "shop", LEAF_KINDS), PUBLISHER(LEAF, "shop", LEAF_KINDS),
    PUBLISHER(0, "web", REQUESTS),       PUBLISHER(2, "web", REQUESTS),
    PUBLISHER(0, "mill", MILL_KINDS),    PUBLISHER(2, "mill", MILL_KINDS),
    PUBLISHER(LEAF, "mill", MILL_KINDS),
};

#define PUBLISHERS COUNT_OF(publishers)

enum flag {
    SHARES = 1,  /* each message goes to one of several subscribers */
    ANSWERS = 2, /* it sends the payload back */
    CHANGES = 4, /* it unsubscribes and subscribes again, so it misses messages */
    READS = 8    /* it is a reader of history messages */
};

static const struct role {
    unsigned node;
    const char *user;
    const char *subject; /* and queue group */
    unsigned kinds;
    unsigned flags;
} roles[] = {
    {0, "shop", "t.plain.*", BIT(PLAIN), 0},
    {1, "shop", "t.plain.*", BIT(PLAIN), 0},
    {1, "shop", "t.plain.*", BIT(PLAIN), CHANGES},
    {2, "shop", "t.>", UNDER_T, 0},
    {LEAF, "shop", "t.plain.*", BIT(PLAIN), 0},
    {0, "shop", "wide.>", BIT(WIDE), 0},
    {0, "shop", "wide.*.*", BIT(WIDE), CHANGES},
    {1, "shop", "wide.>", BIT(WIDE), 0},
    {2, "shop", "wide.>", BIT(WIDE), CHANGES},
    {LEAF, "shop", "wide.>", BIT(WIDE), 0},
    {0, "guest", "t.mixed.>", BIT(OPEN), 0},
    {1, "guest", "t.mixed.>", BIT(OPEN), 0},
    {1, "shop", "t.mixed.>", MIXED, 0},
    {LEAF, "shop", "t.mixed.>", MIXED, CHANGES},
    {1, "web", "shop.exported.>", BIT(EXPORTED), 0},
    {2, "web", "shop.>", BIT(EXPORTED), CHANGES},
    {0, "shop", "t.value.>", BIT(VALUE), 0},
    {0, "shop", "t.value.>", BIT(VALUE), CHANGES},
    {1, "shop", "t.value.>", BIT(VALUE), CHANGES},
    {2, "shop", "t.value.>", BIT(VALUE), CHANGES},
    {0, "shop", "t.history.>", BIT(HISTORY), READS},
    {1, "shop", "t.history.>", BIT(HISTORY), READS},
    {0, "shop", "t.queue.* group", BIT(QUEUED), SHARES},
    {0, "shop", "t.queue.* group", BIT(QUEUED), SHARES | CHANGES},
    {1, "shop", "t.queue.* group", BIT(QUEUED), SHARES | CHANGES},
    {2, "shop", "t.queue.* group", BIT(QUEUED), SHARES},
    {LEAF, "shop", "t.queue.* group", BIT(QUEUED), SHARES},
    {0, "shop", "t.job.> workers", BIT(JOB), SHARES | ANSWERS},
    {1, "shop", "t.job.> workers", BIT(JOB), SHARES | ANSWERS | CHANGES},
    {2, "shop", "t.job.> workers", BIT(JOB), SHARES | ANSWERS},
    {0, "shop", "ask.0", BIT(REQUEST), ANSWERS},
    {1, "shop", "ask.1", BIT(REQUEST + 1), ANSWERS},
    {2, "shop", "ask.2", BIT(REQUEST + 2), ANSWERS},
    {LEAF, "shop", "ask.3", BIT(REQUEST + LEAF), ANSWERS},
    {1, "mill", "t.plain.*", BIT(PLAIN), 0},
    {LEAF, "mill", "t.plain.*", BIT(PLAIN), 0},
    {2, "mill", "wide.>", BIT(WIDE), 0},
    {LEAF, "mill", "wide.>", BIT(WIDE), 0},
    {1, "mill", "t.queue.* group", BIT(QUEUED), SHARES},
    {LEAF, "mill", "t.queue.* group", BIT(QUEUED), SHARES | CHANGES},
    {0, "mill", "ask.0", BIT(REQUEST), ANSWERS},
    {LEAF, "mill", "ask.3", BIT(REQUEST + LEAF), ANSWERS},
};

/* The account MILL shares nothing with the others. */
static bool may_hear(const struct role *role, unsigned from)
{
    return (strcmp(role->user, "mill") == 0) == (strcmp(publishers[from].user, "mill") == 0);
}

struct subscriber {
    struct test_client client; /* first */
    const struct role *role;
    unsigned sid;
    bool is_subscribed;
    unsigned heard_sid; /* of its last message; <values> belongs to that subscription */
    unsigned next[PUBLISHERS][KINDS];
    unsigned serials[PUBLISHERS];
    unsigned values[PUBLISHERS][VALUE_KEYS];
    bool has_skipped; /* since the traffic was last made unreliable */
    bool knows_of_gap;
};

static struct subscriber subscribers[COUNT_OF(roles)];

/* Clients with confirm_subscriptions. One of them is in use, and has one PING unanswered at most. */
static struct {
    struct test_client clients[HUB_NODES];
    unsigned node;
    unsigned number;          /* of its latest subscription and subject */
    unsigned left;            /* subscriptions that have yet to be confirmed */
    uint64_t asked_ns;        /* 0: it has not asked since the traffic became reliable */
    uint64_t asked_before_ns; /* the same for the PING before */
    bool was_late;
} confirming;

static struct random *chance;
static bool is_reliable;
static bool is_flooding;
static struct traffic_counts counts;
static char padding[LARGE_BYTES + 26]; /* the alphabet, again and again */

/* --- publishing ------------------------------------------------------------------------------ */

static void write_subject(char *out, size_t size, unsigned from, enum kind kind, unsigned key)
{
    static const char *const beginnings[] = {"t.plain",   "wide",     "t.mixed",
                                             "t.mixed",   "exported", "t.value",
                                             "t.history", "t.queue",  "t.job"};
    unsigned number = publishers[from].streams[kind].sent;

    if (kind == CONFIRMED)
        snprintf(out, size, "confirmed.%u", confirming.number);
    else if (kind >= REQUEST)
        snprintf(out, size, "ask.%u inbox.%u.%u", kind - REQUEST, from, publishers[from].serial);
    else if (kind == OPEN || kind == SECRET)
        snprintf(out, size, "t.mixed.%u.%s.%u", from, kind == OPEN ? "open" : "secret", number);
    else if (kind == WIDE || kind == EXPORTED || kind == VALUE)
        snprintf(out, size, "%s.%u.%u", beginnings[kind], from, kind == VALUE ? key : number);
    else
        snprintf(out, size, "%s.%u", beginnings[kind], from);
}

static void note_fate(struct numbered *stream, bool must_arrive)
{
    if ((stream->sent & (stream->sent - 1)) == 0)
        stream->fates = realloc(stream->fates, 2 * (size_t)stream->sent + 1);
    require(stream->fates != NULL, "out of memory");
    stream->fates[stream->sent] = must_arrive ? MUST_ARRIVE : MAY_ARRIVE;
    stream->awaited += must_arrive;
}

static void publish(unsigned from, enum kind kind, unsigned key, bool must_arrive)
{
    struct publisher *p = &publishers[from];
    struct numbered *stream = &p->streams[kind];
    unsigned serial = ++p->serial;
    bool is_large = is_flooding || random_below(chance, 200) == 0;
    int padding_len = (int)random_below(chance, is_large ? LARGE_BYTES : 64);
    char subject[64];
    char head[64];
    int head_len =
        snprintf(head, sizeof head, "%u %u %u %u %u ", from, kind, stream->sent, serial, key);

    write_subject(subject, sizeof subject, from, kind, key);
    if ((BIT(kind) & REQUESTS) != 0) {
        client_say(&p->client, "SUB inbox.%u.%u %u\r\nUNSUB %u 1\r\n", from, serial, serial,
                   serial);
    }
    client_say(&p->client, "PUB %s %d\r\n%s%.*s\r\n", subject, head_len + padding_len, head,
               padding_len, padding + serial % 26);
    if (kind == VALUE)
        p->values[key] = serial;
    if ((BIT(kind) & COUNTED_ONCE) != 0)
        note_fate(stream, must_arrive);
    stream->sent++;
    counts.published++;
    counts.unreliable += !is_reliable;
}

/* Several messages of one kind in a row form batches. */
static void publish_some(unsigned from)
{
    for (int runs = 0; runs < 4; runs++) {
        enum kind kind = random_below(chance, CONFIRMED);
        unsigned count = 1 + random_below(chance, kind <= EXPORTED ? 12 : 2);

        while ((publishers[from].kinds & BIT(kind)) != 0 && count-- > 0) {
            publish(from, kind == OPEN || kind == SECRET ? OPEN + random_below(chance, 2) : kind,
                    1 + random_below(chance, VALUE_KEYS - 1), is_reliable);
        }
    }
}

void traffic_flood(void)
{
    is_flooding = true;
    for (int i = 0; i < FLOOD_MESSAGES; i++)
        publish(0, EXPORTED, 0, is_reliable); /* all its subscribers are at other nodes */
    is_flooding = false;
}

unsigned traffic_send_probes(void)
{
    unsigned routed = 0;

    for (unsigned from = 0; from < PUBLISHERS; from++) {
        for (enum kind kind = 0; kind < CONFIRMED; kind++) {
            if ((publishers[from].kinds & BIT(kind)) != 0)
                publish(from, kind, 0, is_reliable);
        }
        client_ping(&publishers[from].client);
        if (publishers[from].kinds == ALL_KINDS)
            routed += 3 * (HUB_NODES - 1); /* PLAIN, OPEN and a request, to each other node */
    }
    return routed;
}

/* --- checking what arrives ------------------------------------------------------------------- */

struct label {
    unsigned from;
    unsigned kind;
    unsigned number;
    unsigned serial;
    unsigned key;
};

static struct label read_label(const struct received *message, unsigned kinds)
{
    struct label label = {0};
    unsigned *fields[] = {&label.from, &label.kind, &label.number, &label.serial, &label.key};
    const char *at = message->payload;
    size_t rest;

    for (size_t i = 0; i < COUNT_OF(fields); i++) {
        char *end;

        *fields[i] = (unsigned)strtoul(at, &end, 10);
        require(*end == ' ', "a message to %s is damaged", message->subject);
        at = end + 1;
    }
    rest = message->len - (size_t)(at - message->payload);
    require(label.from < PUBLISHERS && label.kind < KINDS && label.key < VALUE_KEYS &&
                label.number < publishers[label.from].streams[label.kind].sent &&
                rest < LARGE_BYTES && memcmp(at, padding + label.serial % 26, rest) == 0,
            "a message to %s is damaged", message->subject);
    require((kinds & BIT(label.kind)) != 0, "%s has reached the wrong subscriber",
            message->subject);
    counts.received++;
    return label;
}

static void check_once(struct label label, const struct received *message)
{
    struct numbered *stream = &publishers[label.from].streams[label.kind];

    require(stream->fates[label.number] != HAS_ARRIVED, "%s: number %u has arrived twice",
            message->subject, label.number);
    stream->awaited -= stream->fates[label.number] == MUST_ARRIVE;
    stream->fates[label.number] = HAS_ARRIVED;
    if (label.number >= stream->arrived_end)
        stream->arrived_end = label.number + 1;
}

static void check_order(struct subscriber *s, struct label label, const struct received *message)
{
    unsigned *next = &s->next[label.from][label.kind];
    unsigned mark = publishers[label.from].streams[label.kind].mark;

    require(label.serial > s->serials[label.from],
            "%s at node %u: %s from node %u has arrived twice or late: serial %u after %u",
            s->role->subject, s->role->node, message->subject, publishers[label.from].node,
            label.serial, s->serials[label.from]);
    s->serials[label.from] = label.serial;
    if (label.number > *next && (s->role->flags & CHANGES) == 0) {
        require(!is_reliable || label.number <= mark,
                "%s at node %u: %s from node %u has number %u instead of %u", s->role->subject,
                s->role->node, message->subject, publishers[label.from].node, label.number, *next);
        s->has_skipped |= *next > 0;
        counts.skipped += label.number - *next;
    }
    *next = label.number + 1;
}

/* A subscription that is still receiving stored messages may get one of them twice. */
static void check_value(struct subscriber *s, struct label label, const struct received *message)
{
    unsigned *known = &s->values[label.from][label.key];

    if (message->sid != s->heard_sid)
        memset(s->values, 0, sizeof s->values);
    s->heard_sid = message->sid;
    /* A live message may be older. The stored value follows it then: see lacks_stored(). */
    require(!message->is_stored || label.serial >= *known,
            "%s at node %u: the stored value of %s has gone from serial %u to %u", s->role->subject,
            s->role->node, message->subject, *known, label.serial);
    *known = label.serial;
}

static void on_message(struct test_client *client, const struct received *message)
{
    struct subscriber *s = (struct subscriber *)client;
    struct label label;

    if (strcmp(message->subject, "$SYS.CATCH_UP") == 0) {
        s->knows_of_gap |= strcmp(message->payload, "gap") == 0;
        counts.gaps += strcmp(message->payload, "gap") == 0;
        return;
    }
    label = read_label(message, s->role->kinds);
    require(may_hear(s->role, label.from), "%s has reached another account", message->subject);
    if (label.kind == VALUE)
        check_value(s, label, message);
    if ((s->role->flags & SHARES) != 0)
        check_once(label, message);
    else if (!message->is_stored || (s->role->flags & READS) != 0)
        check_order(s, label, message);
    if ((s->role->flags & ANSWERS) != 0) {
        require(message->reply != NULL, "%s has lost its reply subject", message->subject);
        client_say(client, "PUB %s %zu\r\n%s\r\n", message->reply, message->len, message->payload);
    }
}

static void on_response(struct test_client *client, const struct received *message)
{
    struct label label = read_label(message, REQUESTS);

    require(client == &publishers[label.from].client && message->sid == label.serial,
            "%s has the response to another request", message->subject);
    check_once(label, message);
}

static void on_confirmed_message(struct test_client *client, const struct received *message)
{
    (void)client;
    check_once(read_label(message, BIT(CONFIRMED)), message);
}

/* --- subscriptions --------------------------------------------------------------------------- */

static void subscribe(struct subscriber *s)
{
    client_say(&s->client, "SUB %s %u\r\n", s->role->subject, ++s->sid);
    s->is_subscribed = true;
}

/* Subscribers of values subscribe again at once, so that they always have to end with the last ones. */
static void change_subscription(struct subscriber *s)
{
    if (s->is_subscribed)
        client_say(&s->client, "UNSUB %u\r\n", s->sid);
    s->is_subscribed = false;
    if (s->role->kinds == BIT(VALUE) || random_below(chance, 3) > 0)
        subscribe(s);
}

static void ask_for_confirmation(void)
{
    struct test_client *client = &confirming.clients[confirming.node];
    unsigned number = ++confirming.number;
    unsigned senders = 0;

    for (unsigned from = 0; from < PUBLISHERS; from++)
        senders += (publishers[from].kinds & BIT(CONFIRMED)) != 0;
    client_say(client, "SUB confirmed.%u %u\r\nUNSUB %u %u\r\n", number, number, number, senders);
    client_ping(client);
    confirming.asked_before_ns = confirming.asked_ns;
    confirming.asked_ns = clock_now_ns();
}

/* A node holds a PONG for FENCE_TIMEOUT_NS at most, counted from the beginning of a turn. That turn has begun after the
 * PING before. After a timeout the node does not ask the silent nodes, so later PONGs prove nothing either. */
static void on_confirmation(void)
{
    bool has_history = confirming.asked_before_ns != 0;
    uint64_t since_ns = has_history ? confirming.asked_before_ns : confirming.asked_ns;
    bool must_arrive;

    confirming.was_late |= clock_now_ns() - since_ns >= FENCE_TIMEOUT_NS;
    must_arrive = is_reliable && has_history && !confirming.was_late;
    for (unsigned from = 0; from < PUBLISHERS; from++) {
        if ((publishers[from].kinds & BIT(CONFIRMED)) != 0) {
            publish(from, CONFIRMED, 0, must_arrive);
            counts.confirmed += must_arrive;
        }
    }
    if (--confirming.left > 0)
        ask_for_confirmation();
}

void traffic_confirm(unsigned count)
{
    if (confirming.left > 0)
        return;
    confirming.left = count;
    ask_for_confirmation();
}

void traffic_send_round(void)
{
    for (size_t i = 0; i < COUNT_OF(roles); i++) {
        if ((roles[i].flags & CHANGES) != 0 && random_below(chance, 4) == 0)
            change_subscription(&subscribers[i]);
    }
    if (is_reliable)
        traffic_confirm(1);
    for (unsigned from = 0; from < PUBLISHERS; from++) {
        publish_some(from);
        client_ping(&publishers[from].client);
    }
}

void traffic_send_values(void)
{
    for (unsigned from = 0; from < PUBLISHERS; from++) {
        for (unsigned key = 1; key < VALUE_KEYS; key++) {
            while ((publishers[from].kinds & BIT(VALUE)) != 0 && random_below(chance, 2) == 0)
                publish(from, VALUE, key, is_reliable);
        }
    }
    for (size_t i = 0; i < COUNT_OF(roles); i++) {
        if (roles[i].kinds == BIT(VALUE) && (roles[i].flags & CHANGES) != 0)
            change_subscription(&subscribers[i]);
    }
}

void traffic_set_reliable(bool is_on)
{
    for (size_t i = 0; is_reliable && !is_on && i < COUNT_OF(roles); i++)
        subscribers[i].has_skipped = subscribers[i].knows_of_gap = false;
    for (unsigned from = 0; from < PUBLISHERS; from++) {
        for (enum kind kind = 0; kind < KINDS; kind++)
            publishers[from].streams[kind].mark = publishers[from].streams[kind].sent;
    }
    is_reliable = is_on;
    confirming.node = random_below(chance, HUB_NODES);
    confirming.asked_ns = 0;
    confirming.was_late = false;
}

/* --- what has yet to happen ------------------------------------------------------------------ */

static const char *describe(const char *what, const struct role *role, unsigned from, unsigned kind)
{
    static char text[256];
    int len = snprintf(text, sizeof text, "%s: kind %u of publisher %u at node %u", what, kind,
                       from, publishers[from].node);

    if (role != NULL)
        snprintf(text + len, sizeof text - (size_t)len, ", for %s at node %u", role->subject,
                 role->node);
    return text;
}

static const char *lacks_pongs(unsigned allowed)
{
    for (unsigned from = 0; from < PUBLISHERS; from++) {
        if (publishers[from].client.pings_out > allowed)
            return "the PONG for a publisher";
    }
    return NULL;
}

const char *traffic_lacks_room(void)
{
    return lacks_pongs(2);
}

const char *traffic_lacks_pongs(void)
{
    return confirming.left > 0 ? "a held PONG" : lacks_pongs(0);
}

/* Looks for a subscriber that lacks one of the first <count> messages of a stream. */
static const char *lacks_in_order(unsigned from, enum kind kind, unsigned count)
{
    for (size_t i = 0; i < COUNT_OF(roles); i++) {
        if ((roles[i].flags & (SHARES | CHANGES)) == 0 && (roles[i].kinds & BIT(kind)) != 0 &&
            may_hear(&roles[i], from) && subscribers[i].next[from][kind] < count)
            return describe("a message", &roles[i], from, kind);
    }
    return NULL;
}

static const char *lacks_in_streams(bool wants_all)
{
    for (unsigned from = 0; from < PUBLISHERS; from++) {
        for (enum kind kind = 0; kind < KINDS; kind++) {
            const struct numbered *stream = &publishers[from].streams[kind];
            const char *lack;

            if (stream->sent == stream->mark)
                continue;
            lack = lacks_in_order(from, kind, wants_all ? stream->sent : stream->mark + 1);
            if (lack != NULL)
                return lack;
            if ((BIT(kind) & COUNTED_ONCE) != 0 &&
                (wants_all ? stream->awaited > 0 : stream->arrived_end <= stream->mark))
                return describe("a message or response", NULL, from, kind);
        }
    }
    return NULL;
}

const char *traffic_lacks_probes(void)
{
    return lacks_in_streams(false);
}

static const char *lacks_stored(const struct subscriber *s)
{
    static char text[128];

    if ((s->role->flags & READS) != 0 && s->has_skipped && !s->knows_of_gap)
        return "the notice of a gap, for a reader that has missed stored messages";
    for (unsigned from = 0; (s->role->kinds & BIT(VALUE)) != 0 && from < PUBLISHERS; from++) {
        for (unsigned key = 0; key < VALUE_KEYS; key++) {
            unsigned known = s->heard_sid == s->sid ? s->values[from][key] : 0;

            if (known == publishers[from].values[key])
                continue;
            snprintf(text, sizeof text, "serial %u of t.value.%u.%u (sid %u has %u, of %u)",
                     publishers[from].values[key], from, key, s->sid, known,
                     publishers[from].serial);
            return describe(text, s->role, from, VALUE);
        }
    }
    return NULL;
}

const char *traffic_lacks_messages(void)
{
    const char *lack = lacks_in_streams(true);

    for (size_t i = 0; lack == NULL && i < COUNT_OF(roles); i++)
        lack = lacks_stored(&subscribers[i]);
    return lack;
}

/* --- start and stop -------------------------------------------------------------------------- */

static void start_subscriber(struct subscriber *s, const struct role *role)
{
    *s = (struct subscriber){.client.on_message = on_message, .role = role};
    client_connect(&s->client, nodes_client_port(role->node), role->user);
    if ((role->flags & READS) != 0)
        client_say(&s->client, "SUB $SYS.CATCH_UP 0\r\n");
    subscribe(s);
    client_ping(&s->client);
    for (int seconds = 0; s->client.pings_out > 0; seconds += !clients_serve(1000))
        require(seconds < SILENCE_SECONDS_MAX, "node %u does not answer", role->node);
}

void traffic_start(struct random *random)
{
    chance = random;
    for (size_t i = 0; i < sizeof padding - 1; i++)
        padding[i] = (char)('a' + i % 26);
    for (size_t i = 0; i < COUNT_OF(roles); i++)
        start_subscriber(&subscribers[i], &roles[i]);
    for (struct publisher *p = publishers; p < publishers + PUBLISHERS; p++) {
        p->client.on_message = on_response;
        client_connect(&p->client, nodes_client_port(p->node), p->user);
    }
    for (unsigned i = 0; i < HUB_NODES; i++) {
        confirming.clients[i].on_message = on_confirmed_message;
        confirming.clients[i].on_pong = on_confirmation;
        client_connect(&confirming.clients[i], nodes_client_port(i), "careful");
    }
}

void traffic_free(void)
{
    for (unsigned from = 0; from < PUBLISHERS; from++) {
        for (enum kind kind = 0; kind < KINDS; kind++)
            free(publishers[from].streams[kind].fates);
    }
}

struct traffic_counts traffic_counts(void)
{
    return counts;
}
