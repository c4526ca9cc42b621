/* get_endpoint: requests monitoring endpoints from a broker without sockets (tests/unit/broker/fixture.h).
 *
 *     fixture_open(1);
 *     json_t *page = get_json("/connz?subs=1");
 *     expect_number(document, "total", 0);
 *
 * Documents are written in steps; a test can do something in between.
 *
 * Ownership  Documents belong to this file until free_pages(). */
#ifndef NATTER_TESTS_UNIT_MONITOR_GET_ENDPOINT_H
#define NATTER_TESTS_UNIT_MONITOR_GET_ENDPOINT_H

#include "node/broker/cluster/cluster.h"
#include "node/broker/leafnode/leaf.h"
#include "node/monitor/request.h"
#include "node/monitor/system_account/system_account.h"
#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>
#include <jansson.h>
#include <string.h>

#define WALL_NS (UINT64_C(1700000000) * 1000000000)

/* A step ends before so many visits. It reads the clock late, both at its beginning and at its end. */
#define STEP_VISITS_MAX                                                                            \
    ((int)(STEP_NS / FIXTURE_NS_PER_VISIT) +                                                       \
     2 * (STEP_VISITS_PER_CLOCK_CHECK + STEP_VISITS_PER_OPERATION))

static struct monitor_facts facts; /* a test may set more members */
static struct monitor_reply reply; /* the last response, without its body */
static char body[5 << 20];
static void (*between_steps)(void); /* runs between two steps, unless NULL */
static unsigned steps;              /* of the last document */
static uint32_t most_work;          /* visits in one of its steps */
static json_t *pages[32];
static size_t page_count;

static inline void fill_facts(void *arg, struct monitor_facts *out)
{
    (void)arg;
    *out = facts;
    out->server_id = "NA1";
    out->server_name = "a \"node\"";
    out->broker = &fixture.broker;
    out->home = fixture.shards[0];
    out->options = &fixture.options;
    out->now_ns = fixture.now_ns;
    out->usage.wall_ns = WALL_NS + fixture.now_ns;
    out->shards = fixture.shard_count;
    out->connections = atomic_load(&fixture.broker.connections);
    out->subscriptions = fixture.broker.accounts.subscriptions;
    out->leafnodes = leafnodes_count(fixture.broker.leafnodes);
    for (unsigned i = 0; i < fixture.shard_count; i++) {
        const struct shard_stats *stats = &fixture.shards[i]->stats;

        usage_sum(&out->usage.sum, &(struct shard_stats){.leaf_in_msgs = stats->leaf_in_msgs,
                                                         .leaf_in_bytes = stats->leaf_in_bytes,
                                                         .leaf_out_msgs = stats->leaf_out_msgs,
                                                         .leaf_out_bytes = stats->leaf_out_bytes});
    }
    out->routes = fixture.broker.cluster == NULL ? 0 : fixture.broker.cluster->registered_count;
}

static struct monitor_visit *next_visit;
static unsigned next_shard;

static inline void plan_visit(void *arg, unsigned shard, struct monitor_visit *visit)
{
    (void)arg;
    cr_assert_null(next_visit);
    next_visit = visit;
    next_shard = shard;
}

static inline const struct monitor_callbacks *test_callbacks(void)
{
    static uint64_t requests[MONITOR_REQUESTS_MAX];
    static const struct monitor_callbacks callbacks = {
        .collect_facts = fill_facts, .visit = plan_visit, .requests = requests};

    return &callbacks;
}

static inline void on_step(void *arg)
{
    (void)arg;
    steps++;
}

/* Does all steps of a document. */
static inline void finish_page(struct request *request)
{
    steps = 0;
    most_work = 0;
    while (!request_is_complete(request)) {
        struct monitor_visit *visit;
        uint64_t visits;

        if (between_steps != NULL)
            between_steps();
        request_continue(request, on_step, request);
        visit = next_visit;
        next_visit = NULL;
        visits = step_visits(&fixture.shards[next_shard]->step);
        visit->look(visit, fixture.shards[next_shard]);
        visits = step_visits(&fixture.shards[next_shard]->step) - visits;
        if (visits > most_work)
            most_work = (uint32_t)visits;
        visit->done(visit);
    }
}

/* Returns the body of the response. Its status and type are in <reply>. */
static inline const char *get_text(const char *url)
{
    const char *query = strchr(url, '?');
    struct http_request http = {.path = bytes_of_str(url)};
    struct request *request;

    if (query != NULL) {
        http.path.len = (size_t)(query - url);
        http.query = bytes_of_str(query + 1);
    }
    request = monitor_begin(test_callbacks(), &http, "127.0.0.1");
    cr_assert_not_null(request);
    finish_page(request);
    reply = request->reply;
    cr_assert_lt(reply.body.len, sizeof body);
    memcpy(body, buffer_bytes(&reply.body).data, reply.body.len);
    body[reply.body.len] = '\0';
    request_free(request);
    return body;
}

static inline json_t *get_json(const char *url)
{
    json_error_t error;
    json_t *page = json_loads(get_text(url), JSON_REJECT_DUPLICATES, &error);

    cr_assert_eq(reply.status, 200, "%s: %s", url, body);
    cr_assert_str_eq(reply.content_type, "application/json");
    cr_assert_not_null(page, "%s: %s in line %d of\n%s", url, error.text, error.line, body);
    cr_assert_lt(page_count, sizeof pages / sizeof pages[0]);
    pages[page_count++] = page;
    return page;
}

static inline void free_pages(void)
{
    while (page_count > 0)
        json_decref(pages[--page_count]);
}

static inline void expect_error(const char *url, int status, const char *text)
{
    cr_expect_str_eq(get_text(url), text);
    cr_expect_eq(reply.status, status, "%s: %d", url, reply.status);
}

/* These check a member of an object. The test fails if it is missing or has another type. */
static inline void expect_number(const json_t *object, const char *name, uint64_t number)
{
    const json_t *value = json_object_get(object, name);

    cr_assert(json_is_integer(value), "%s is no number in\n%s", name, body);
    cr_expect_eq((uint64_t)json_integer_value(value), number, "%s is %lld", name,
                 (long long)json_integer_value(value));
}

static inline void expect_text(const json_t *object, const char *name, const char *text)
{
    const json_t *value = json_object_get(object, name);

    cr_assert(json_is_string(value), "%s is no text in\n%s", name, body);
    cr_expect_str_eq(json_string_value(value), text);
}

static inline void expect_missing(const json_t *object, const char *name)
{
    cr_expect_null(json_object_get(object, name), "there is %s in\n%s", name, body);
}

/* Returns item <i> of a list that must have <count> items. */
static inline json_t *item(const json_t *object, const char *list, size_t i, size_t count)
{
    const json_t *items = json_object_get(object, list);

    cr_assert(json_is_array(items), "%s is no list in\n%s", list, body);
    cr_assert_eq(json_array_size(items), count, "%zu in\n%s", json_array_size(items), body);
    return json_array_get(items, i);
}

#endif
