/* queue_cases: the publisher and the workers that the tests of work queues share.
 *
 * Owns      nothing; the fixture owns the clients.
 * Threads   one. */
#ifndef NATTER_TESTS_UNIT_FEATURES_WORK_QUEUES_QUEUE_CASES_H
#define NATTER_TESTS_UNIT_FEATURES_WORK_QUEUES_QUEUE_CASES_H

#include "node/features/work_queues/work_queues.h"
#include "tests/unit/broker/auth_cases.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define RULE_WITH_WAIT(max_wait, more)                                                             \
    "work_queues: [ {subject: \"jobs.>\", group: w, max_wait: " max_wait ", " more "} ]\n"
#define RULE(more) RULE_WITH_WAIT("30s", more)
#define JOB(subject, text) "PUB jobs." subject " 1\r\n" text "\r\n"
#define REQUEST(text) "PUB jobs.a in 1\r\n" text "\r\n"

static struct client *publisher;
static char replies[64][64]; /* of all jobs that workers have got, in order */
static unsigned reply_count;

static inline void begin_with(const char *configuration)
{
    configure(configuration);
    publisher = join(1);
    say(publisher, "SUB in 9\r\n");
}

static inline struct client *worker_on(unsigned shard, const char *pattern)
{
    struct client *c = join(shard);

    sayf(c, "SUB %s w 1\r\n", pattern);
    return c;
}

/* Returns the payloads of the jobs that it has received, which have one letter each. */
static inline const char *jobs_of(struct client *c)
{
    const char *letters = "";

    for (const char *at = heard(c); (at = strstr(at, "MSG jobs.")) != NULL; at++) {
        cr_assert_eq(sscanf(at, "MSG %*s %*s %63s", replies[reply_count++]), 1);
        letters = text_of("%s%c", letters, strchr(at, '\n')[1]);
    }
    return letters;
}

static inline void respond(struct client *c, unsigned job)
{
    sayf(c, "PUB %s 2\r\nok\r\n", replies[job]);
}

static inline void wait_for(double seconds)
{
    pass(seconds);
    fixture_carry();
}

static inline void copy_stats(const struct work_queue_stats *stats, void *out)
{
    *(struct work_queue_stats *)out = *stats;
}

static inline struct work_queue_stats stats(void)
{
    struct work_queue_stats out = {0};

    work_queues_list(fixture.shards[0], copy_stats, &out);
    return out;
}

static inline uint64_t lost(enum loss reason)
{
    return fixture.broker.losses.by_reason[reason];
}

#define expect_part(text, part)                                                                    \
    do {                                                                                           \
        const char *whole = (text);                                                                \
        cr_expect(strstr(whole, part) != NULL, "%s", whole);                                       \
    } while (0)

/* Publishes a traced job, and returns the trace. */
static inline const char *trace_job(const char *more_headers)
{
    const char *headers = text_of("NATS/1.0\r\nNats-Trace-Dest: in\r\n%s\r\n", more_headers);

    sayf(publisher, "HPUB jobs.a %zu %zu\r\n%s1\r\n", strlen(headers), strlen(headers) + 1,
         headers);
    return heard(publisher);
}

#endif
