/* value_lines: plays the other side in an exchange of last values, and reads what the node has stored. */
#ifndef NATTER_TESTS_UNIT_FEATURES_VALUES_VALUE_LINES_H
#define NATTER_TESTS_UNIT_FEATURES_VALUES_VALUE_LINES_H

#include "node/broker/session/turn.h"
#include "node/broker/shard/broker.h"
#include "node/config/rate_limit.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/features/values/store_probe.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define PRICES "last_value: \"p.>\"\n"
#define VERSIONS ",\"natter_proto\":1,\"value_versions\":true"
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

/* Returns the id of a sequence of that node; for kind 0, the node's part of it. */
static inline unsigned sequence_of(const char *name, unsigned kind)
{
    return (unsigned)name[0] << 8 | kind;
}

static inline struct fake_route *new_node(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    n->version = NATTER_VERSION;
    n->more = VERSIONS;
    fake_route_introduces_itself(n);
    return n;
}

/* Lets a moment pass. All routes answer their PINGs. Nobody reads the other lines. */
static inline void settle(void)
{
    for (int i = 0; i < 8; i++) {
        pass(0.001);
        fixture_carry();
        for (struct route *r = test_cluster.routes; r != NULL; r = r->next) {
            while (r->peer.pongs_due > 0 && !peer_is_closing(&r->peer))
                turn_input(&r->peer, bytes_of_str("PONG\r\n"), NULL, fixture.now_ns);
        }
    }
}

/* Returns word <index> behind <start> as a number. */
static inline unsigned long long number_after(const char *text, const char *start, int index)
{
    const char *at = strstr(text, start);

    cr_assert_not_null(at, "\"%s\" is not in \"%s\"", start, text);
    for (at += strlen(start); index > 0; index--)
        at = strchr(at, ' ') + 1;
    return strtoull(at, NULL, 10);
}

static unsigned long long rules_digest; /* of the last greeting that was answered */

/* Sends HAVE as a node with equal rules. */
static inline void have(struct fake_route *n, const char *word, const char *vector)
{
    fake_route_sayf(n, "LVSYNC $G HAVE %s %llu %u%s\r\n", word, rules_digest,
                    sequence_of(n->name, 0), vector);
    settle();
}

static inline struct fake_route *answer_greeting(struct fake_route *n, const char *vector)
{
    settle();
    rules_digest = number_after(fake_route_heard(n), "LVSYNC $G HAVE first ", 0);
    have(n, "reply", vector);
    return n;
}

/* Describes a sequence without holes. */
static inline const char *progress(unsigned sequence, unsigned long long time_ns)
{
    return text_of(" %u:%llu:%llu:0", sequence, time_ns, time_ns);
}

static inline void done(struct fake_route *n, const char *vector)
{
    fake_route_sayf(n, "LVSYNC $G DONE 0%s\r\n", vector);
    settle();
}

/* Reads all that <n> has received. */
static inline bool is_asked(struct fake_route *n)
{
    return count_of(fake_route_heard(n), " WANT ") > 0;
}

/* A node with equal rules and no values. */
static inline struct fake_route *met_node(const char *name)
{
    struct fake_route *n = answer_greeting(new_node(name), "");

    fake_route_heard(n);
    return n;
}

static inline const char *entry_in(unsigned sequence, const char *subject,
                                   unsigned long long time_ns, const char *body)
{
    return text_of("LVAL $G %s message %llu 0 %u %llu 0 0 %zu\r\n%s\r\n", subject, time_ns,
                   sequence, time_ns, strlen(body), body);
}

/* A value that has entered the cluster at b. */
static inline const char *entry(const char *subject, unsigned long long time_ns, const char *body)
{
    return entry_in(sequence_of("b", SEQUENCE_VALUES), subject, time_ns, body);
}

/* The stamp of such values. */
static inline const char *lver(unsigned long long time_ns, int count)
{
    return text_of("LVER %d %llu %u 0 %llu 0\r\n", count, time_ns,
                   sequence_of("b", SEQUENCE_VALUES), time_ns);
}

/* Asks for all that <vector> do not cover. */
static inline const char *fetch(struct fake_route *n, const char *vector)
{
    fake_route_sayf(n, "LVSYNC $G WANT all 0%s\r\n", vector);
    settle();
    return fake_route_heard(n);
}

static inline unsigned long long version_of(const char *subject)
{
    return probe_version(&fixture.broker.global, subject);
}

static inline const char *value_of(const char *subject)
{
    return probe_value(&fixture.broker.global, subject);
}

static inline struct client *subscriber(unsigned shard, const char *sub)
{
    struct client *c = join(shard);

    say(c, sub);
    heard(c);
    return c;
}

static const char *last_reply; /* of the last message with an event id that bodies() has read */

/* Returns the bodies that <c> has received, each followed by a space. Stored values are in parentheses. */
static inline const char *bodies(struct client *c)
{
    const char *all = "";

    for (struct bytes text = heard_bytes(c); text.len > 0;) {
        struct bytes line = bytes_take_until(&text, '\n');
        bool has_headers = bytes_skip(&line, "H");
        bool is_value =
            has_headers && strstr(text_of("%.*s", BYTES_ARG(line)), CATCH_UP_SUBJECT) == NULL;
        uint64_t header_len = 0, size = 0;
        struct bytes word;

        if (!bytes_skip(&line, "MSG "))
            continue;
        bytes_take_word(&line, &word);
        for (line.len--; bytes_take_word(&line, &word);) {
            if (bytes_start_with(word, bytes_of_str(CATCH_UP_PREFIX)))
                last_reply = text_of("%.*s", BYTES_ARG(word));
            header_len = has_headers ? size : 0;
            bytes_to_u64(word, UINT32_MAX, &size);
        }
        all = text_of(is_value ? "%s(%.*s) " : "%s%.*s ", all, (int)(size - header_len),
                      text.data + header_len);
        text = bytes_after(text, size + 2);
    }
    return all;
}

#endif
