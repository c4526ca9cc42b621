/* value_lines: plays the other side in an exchange of last values, and reads what the node has stored. */
#ifndef NATTER_TESTS_UNIT_BROKER_SESSION_VALUE_LINES_H
#define NATTER_TESTS_UNIT_BROKER_SESSION_VALUE_LINES_H

#include "node/auth/rate_limit.h"
#include "node/broker/account/last_values.h"
#include "node/broker/session/turn.h"
#include "node/broker/session/value_exchange.h"
#include "node/broker/shard/broker.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define PRICES "last_value: \"p.>\"\n"
#define VERSIONS ",\"value_versions\":true"
#define DEAD 8 /* an author without a route */
#define SECOND 1000000000LL

static inline void begin(unsigned shards, const char *configuration)
{
    cluster_open(shards);
    configure(configuration);
    fake_leafs_begin();
}

/* Returns the time of a version, relative to the node's wall clock. */
static inline unsigned long long in(long long ns)
{
    return broker_wall_ns(fixture.shards[0]) + (unsigned long long)ns;
}

static inline unsigned long long author_of(const char *name)
{
    return value_author(text_of("id-%s", name));
}

static inline struct fake_route *new_node(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    n->version = NATTER_VERSION;
    n->more = VERSIONS;
    fake_route_introduces_itself(n);
    return n;
}

/* Lets the fences end: all routes answer their PINGs. Nobody reads the other lines. */
static inline void settle(void)
{
    for (int i = 0; i < 8; i++) {
        pass(0.001);
        fixture_carry();
        for (struct route *r = test_cluster.routes; r != NULL; r = r->next) {
            while (r->peer.pongs_due > 0 && !r->peer.is_closing)
                turn_input(&r->peer, bytes_of_str("PONG\r\n"), NULL, fixture.now_ns);
        }
    }
}

/* The node has asked for its values, and waits for them. */
static inline struct fake_route *offering_node(const char *name)
{
    struct fake_route *n = new_node(name);

    settle();
    fake_route_say(n, "LVSYNC $G OFFER\r\n");
    settle();
    return n;
}

/* A node that has no values. */
static inline struct fake_route *met_node(const char *name)
{
    struct fake_route *n = offering_node(name);

    fake_route_say(n, "LVSYNC $G END\r\n");
    fake_route_heard(n);
    return n;
}

static inline const char *lval(const char *subject, unsigned long long time_ns,
                               unsigned long long author, const char *body)
{
    return text_of("LVAL $G %s %llu %llu 0 0 %zu\r\n%s\r\n", subject, time_ns, author, strlen(body),
                   body);
}

static inline const char *lver(const char *subject, unsigned long long time_ns,
                               unsigned long long author, int count)
{
    return text_of("LVER %u %llu %llu %d\r\n", value_subject_digest(bytes_of_str(subject)), time_ns,
                   author, count);
}

static inline void ask(struct fake_route *n)
{
    pass(0.2);
    fake_route_say(n, "LVSYNC $G ASK\r\n");
    settle();
}

static inline const char *fetch(struct fake_route *n, const char *patterns)
{
    ask(n);
    fake_route_sayf(n, "LVSYNC $G WANT - %s\r\n", patterns);
    return fake_route_heard(n);
}

static inline bool note_value(void *arg, const struct last_value *value)
{
    struct last_value *copy = arg;

    *copy = *value;
    copy->payload = bytes_of_str(text_of("%.*s", BYTES_ARG(value->payload)));
    return true;
}

static inline struct last_value stored(const char *subject)
{
    struct last_value value = {.payload = bytes_of_str("")};

    last_values_get(&fixture.broker.global, bytes_of_str(subject), fixture.now_ns, note_value,
                    &value);
    return value;
}

static inline const char *value_of(const char *subject)
{
    return stored(subject).payload.data;
}

static inline struct client *subscriber(unsigned shard, const char *sub)
{
    struct client *c = join(shard);

    say(c, sub);
    heard(c);
    return c;
}

#endif
