/* /queues */
#include "lib/nats/version.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_queues, .init = fixture_open, .fini = close_fixture);

#define PART(subject, is_owner, depth, oldest_ms)                                                  \
    "{\"subject\":\"" subject "\",\"group\":\"w\",\"is_owner\":" #is_owner ",\"depth\":" #depth    \
    ",\"oldest_ms\":" #oldest_ms ",\"in_flight\":2,\"lost\":3,\"lost_by_reason\":{\"full\":3}}"
#define PAGE(parts) "{\"data\":{\"queues\":[" parts "]}}"

static struct server *natter_registers(const char *id, const char *cluster)
{
    return server_registers_with(id, cluster, ",\"version\":\"" NATTER_VERSION "\"");
}

Test(api_queues, adds_up_the_parts_of_each_cluster_and_sorts_them)
{
    struct server *a = natter_registers("a", "shop");
    struct server *b = natter_registers("b", "shop");
    struct server *c = natter_registers("c", "web");
    const char *text;

    server_registers("d"); /* a nats-server, which is not missed */
    ask("/queues");
    text = hears(a);
    cr_expect_eq(count_of(text, "{\"acc\":\"$G\"}"), 1, "%s", text);
    answers_daemon(a, text, PAGE(PART("jobs", true, 5, 70)));
    answers_daemon(c, hears(c), PAGE(PART("jobs", true, 9, 1)));
    answers_daemon(b, hears(b), PAGE(PART("jobs", false, 1, 20)));
    text = later_part("/queues", "");
    cr_expect_eq(count_of(text, "\"missing_nodes\":[]"), 1, "%s", text);
    cr_expect_eq(count_of(text,
                          "[{\"bytes\":0,\"cluster\":\"shop\",\"depth\":6,\"finished\":0,"
                          "\"group\":\"w\",\"handed_over\":0,\"in_flight\":4,\"lost\":6,"
                          "\"lost_by_reason\":{\"full\":6},\"oldest_ms\":70,\"owner\":\"name-a\","
                          "\"received\":0,\"subject\":\"jobs\",\"timed_out\":0,\"unfinished\":10,"
                          "\"workers\":0},{\"bytes\":0,\"cluster\":\"web\",\"depth\":9,"),
                 1, "%s", text);
}

Test(api_queues, queue_whose_owner_is_silent_has_no_number_to_scale_by)
{
    const char *question = "/queues?subject=jobs&group=w";
    struct server *a = natter_registers("a", "shop");
    const char *text;

    natter_registers("b", "shop");
    ask(question);
    answers_daemon(a, hears(a), PAGE(PART("jobs", false, 0, 0) "," PART("other", true, 1, 1)));
    pass(3);
    text = later_part(question, "");
    cr_expect_eq(count_of(text, "\"missing_nodes\":[\"name-b\"]"), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"subject\":"), 1, "%s", text);
    cr_expect_eq(count_of(text, "unfinished"), 0, "%s", text);
}
