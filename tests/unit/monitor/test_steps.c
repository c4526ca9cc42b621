/* Large documents are written in steps, between which the shards serve their clients. */
#include "node/monitor/walk.h"

#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/monitor/get_endpoint.h"

#define MANY 20000 /* subscriptions of one client: far more than a step can write */
#define CLIENTS 400

static void begin(void)
{
    fixture_open(2);
    between_steps = NULL;
}

static void end(void)
{
    free_pages();
    fixture_close();
}

TestSuite(steps, .init = begin, .fini = end);

/* Subscribes to s.<from>, s.<from + 1> ... */
static void subscribe(struct client *c, unsigned from, unsigned count)
{
    static char lines[MANY * 24];
    int len = 0;

    for (unsigned i = from; i < from + count; i++)
        len += snprintf(lines + len, sizeof lines - (size_t)len, "SUB s.%u %u\r\n", i, i);
    say(c, lines);
}

static struct client *join_with_many(unsigned shard)
{
    struct client *c = join(shard);

    subscribe(c, 0, MANY);
    return c;
}

/* Asserts that <subjects> has s.0, s.1 ... It may have others, and some of them twice. */
static void expect_each_listed(const json_t *subjects)
{
    static bool is_listed[2 * MANY];
    size_t i;
    json_t *subject;
    unsigned number;

    memset(is_listed, 0, sizeof is_listed);
    json_array_foreach(subjects, i, subject)
    {
        if (sscanf(json_string_value(subject), "s.%u", &number) == 1 && number < 2 * MANY)
            is_listed[number] = true;
    }
    for (i = 0; i < MANY; i++)
        cr_assert(is_listed[i], "s.%zu is missing", i);
}

/* --- work -------------------------------------------------------------------------------------- */

Test(steps, no_document_does_much_work_at_once)
{
    static const char *const urls[] = {
        "/connz?subs=1", "/connz?sort=subs&offset=300", "/connz?acc=$G&filter_subject=no.body",
        "/subsz?subs=1", "/subsz?subs=1&offset=19000",  "/subsz?test=s.7"};

    for (unsigned i = 0; i < CLIENTS; i++)
        join(i % 2);
    join_with_many(1);
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        get_json(urls[i]);
        cr_expect_lt(most_work, STEP_VISITS_MAX, "%s: %u", urls[i], most_work);
        cr_expect_gt(steps, 4, "%s: %u", urls[i], steps);
    }
}

Test(steps, slow_machine_needs_more_steps)
{
    unsigned steps_when_fast;

    join_with_many(1);
    get_json("/connz?subs=1");
    steps_when_fast = steps;
    fixture.work_ns_a_reading = STEP_NS;
    get_json("/connz?subs=1");
    cr_expect_gt(steps, 2 * steps_when_fast);
}

Test(steps, accounts_are_written_in_steps)
{
    char text[16384] = "accounts: [B";

    for (unsigned i = 0; i < 1000; i++)
        snprintf(text + strlen(text), sizeof text - strlen(text), ", A%u", i);
    snprintf(text + strlen(text), sizeof text - strlen(text), "]");
    configure(text);
    item(get_json("/accstatz?unused=1"), "account_statz", 1002, 1003);
    cr_expect_gt(steps, 5);
    cr_expect_lt(most_work, STEP_VISITS_MAX);
}

Test(steps, accstatz_lists_in_parts_if_the_accounts_do_not_fit_on_a_document)
{
    char text[64];
    size_t shown;
    json_t *page;

    for (unsigned i = 0; i < 5998; i++) { /* beside $G and $SYS */
        snprintf(text, sizeof text, "A%u", i);
        cr_assert_not_null(broker_account(&fixture.broker, bytes_of_str(text)));
    }
    page = get_json("/accstatz?unused=1");
    shown = json_array_size(json_object_get(page, "account_statz"));
    cr_assert(shown > 4000 && shown < 6000, "%zu", shown);
    expect_number(page, "total", 6000);
    snprintf(text, sizeof text, "/accstatz?unused=1&offset=%zu", shown);
    item(get_json(text), "account_statz", 0, 6000 - shown);
    item(get_json("/accstatz?unused=1&offset=5990&limit=3"), "account_statz", 0, 3);
    expect_missing(get_json("/accstatz?unused=1&acc=A1"), "total");
}

Test(steps, filter_subject_looks_only_at_subscriptions_of_the_account)
{
    configure("accounts { SHOP { users: [ {user: ali, password: x} ] }\n"
              " WEB { users: [ {user: bob, password: x} ] } }");
    subscribe(join_as(0, "ali"), 0, MANY);
    say(join_as(0, "bob"), "SUB x.* 1\r\n");
    item(get_json("/connz?acc=WEB&filter_subject=x.y"), "connections", 0, 1);
    cr_expect_lt(most_work, 100, "%u", most_work);
    cr_expect_lt(steps, 10);
}

/* --- documents that would be too large ---------------------------------------------------------- */

/* Subscribes to <count> subjects of a thousand bytes. */
static void subscribe_to_long_subjects(struct client *c, unsigned count)
{
    static char lines[MANY * 24];
    int len = 0;

    for (unsigned i = 1; i <= count; i++) {
        len += snprintf(lines + len, sizeof lines - (size_t)len, "SUB %01000u %u\r\n", i, i);
        if (i % 100 == 0 || i == count) {
            say(c, lines);
            len = 0;
        }
    }
}

/* Lists 300 connections with 20,000 bytes of subjects each. */
static void expect_as_many_as_fit(unsigned shards)
{
    const json_t *page;
    size_t count;

    for (unsigned i = 0; i < 300; i++)
        subscribe_to_long_subjects(join(i % shards), 20);
    page = get_json("/connz?subs=1&limit=290");
    count = json_array_size(json_object_get(page, "connections"));
    cr_expect(count > 140 && count < 210, "%zu", count);
    expect_number(page, "num_connections", count);
    expect_number(page, "limit", count);
    expect_number(page, "total", 300);
    for (size_t i = 0; i < count; i++) { /* the first ones, as the document is sorted */
        const json_t *connection = item(page, "connections", i, count);

        expect_number(connection, "cid", i + 1);
        item(connection, "subscriptions_list", 0, 20);
    }
}

/* "nats-top -u" asks for so many, and needs an answer. */
Test(steps, connz_lists_as_many_connections_as_fit)
{
    expect_as_many_as_fit(1);
}

Test(steps, connz_lists_as_many_connections_as_fit_from_all_shards)
{
    expect_as_many_as_fit(2);
}

Test(steps, subscriptions_that_do_not_fit_are_only_counted)
{
    const json_t *connection;

    subscribe_to_long_subjects(join(1), 5000);
    connection = item(get_json("/connz?subs=1"), "connections", 0, 1);
    expect_missing(connection, "subscriptions_list");
    expect_number(connection, "subscriptions", 5000);
    cr_expect(json_is_true(json_object_get(connection, "subscriptions_omitted")));
}

/* --- what happens between two steps ------------------------------------------------------------ */

static struct client *leaving[CLIENTS];
static unsigned left;

static void replace_clients(void)
{
    for (unsigned i = 0; i < 20 && left < CLIENTS; i++) {
        leave(leaving[left++]);
        join(left % 2);
    }
}

Test(steps, clients_that_stay_are_listed_once)
{
    struct client *staying[CLIENTS];
    const json_t *connections;

    left = 0;
    for (unsigned i = 0; i < CLIENTS; i++) {
        staying[i] = join(i % 2);
        leaving[i] = join(i % 2);
    }
    between_steps = replace_clients;
    connections = json_object_get(get_json("/connz?limit=1024&subs=1"), "connections");
    cr_expect_gt(left, 100);
    for (unsigned i = 0; i < 10; i++) { /* the oldest ones come first */
        unsigned times = 0;

        for (size_t at = 0; at < json_array_size(connections); at++)
            times += (uint64_t)json_integer_value(json_object_get(json_array_get(connections, at),
                                                                  "cid")) == staying[i]->peer.cid;
        cr_expect_eq(times, 1, "%u times", times);
    }
}

static struct client *changing;
static unsigned added;

static void subscribe_more(void)
{
    if (added++ < 10)
        subscribe(changing, MANY + added * 1000, 1000);
}

Test(steps, list_is_complete_if_others_subscribe_meanwhile)
{
    changing = join_with_many(1);
    added = 0;
    between_steps = subscribe_more;
    expect_each_listed(json_object_get(item(get_json("/connz?subs=1"), "connections", 0, 1),
                                       "subscriptions_list"));
}

static void subscribe_a_few_more(void)
{
    subscribe(changing, MANY + 10 * added++, 10);
}

/* Whenever the table of subscriptions grows: after 16,000 to 20,000 of them it does at least once. */
Test(steps, no_subscription_is_missing_while_its_table_grows)
{
    for (unsigned before = 0; before < MANY / 4; before += 250) {
        changing = join(1);
        subscribe(changing, 0, MANY);
        subscribe(changing, MANY + 10000, before);
        added = 0;
        between_steps = subscribe_a_few_more;
        expect_each_listed(json_object_get(item(get_json("/connz?subs=1"), "connections", 0, 1),
                                           "subscriptions_list"));
        between_steps = NULL;
        free_pages();
        leave(changing);
    }
}

static void leave_in_the_end(void)
{
    if (++added == 8)
        leave(changing);
}

Test(steps, client_that_leaves_is_not_listed)
{
    changing = join_with_many(1);
    join(0);
    added = 0;
    between_steps = leave_in_the_end;
    item(get_json("/connz?subs=1"), "connections", 0, 1);
    cr_expect_geq(added, 8);
}

Test(steps, client_that_resizes_its_table_cannot_restart_a_walk_forever)
{
    struct table small = {.capacity = 4};
    struct table large = {.capacity = 8};
    struct subscription_walk walk = {0};

    for (uint64_t cid = 1; cid <= 2; cid++) {
        unsigned restarts = 0;

        cr_expect_not(walk_resume(&walk, cid, &small));
        for (unsigned i = 0; i < 20; i++) {
            walk.at = 1;
            restarts += !walk_resume(&walk, cid, i % 2 == 0 ? &large : &small);
        }
        cr_expect_eq(restarts, 3, "%u", restarts);
        cr_expect_eq(walk.at, 1);
    }
}

static void close_clients(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        leave(join(0));
}

static void close_more(void)
{
    close_clients(50);
}

Test(steps, closed_clients_are_listed_once_while_others_close)
{
    const json_t *page;
    const json_t *connections;
    json_int_t last = 0;

    fixture.options.max_closed_clients = 10000;
    close_clients(900);
    between_steps = close_more;
    page = get_json("/connz?state=closed&limit=1024"); /* sorted by cid */
    connections = json_object_get(page, "connections");
    cr_expect_gt(steps, 3);
    cr_expect_geq(json_array_size(connections), 900);
    for (size_t i = 0; i < json_array_size(connections); i++) {
        json_int_t cid = json_integer_value(json_object_get(json_array_get(connections, i), "cid"));

        cr_assert_gt(cid, last);
        last = cid;
    }
}

Test(steps, abandoned_document_ends_after_its_step)
{
    struct request *request;
    struct monitor_visit *visit;

    join_with_many(0);
    request = monitor_begin(
        test_callbacks(),
        &(struct http_request){.path = bytes_of_str("/subsz"), .query = bytes_of_str("subs=1")},
        "127.0.0.1");
    request_continue(request, on_step, request);
    request_free(request);
    visit = next_visit;
    next_visit = NULL;
    steps = 0;
    visit->look(visit, fixture.shards[next_shard]);
    visit->done(visit);
    cr_expect_eq(steps, 0);
    cr_expect_null(next_visit);
}
