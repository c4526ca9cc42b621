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
    ",\"oldest_ms\":" #oldest_ms ",\"in_flight\":2,\"abandoned\":1,\"lost\":3,"                    \
    "\"lost_by_reason\":{\"full\":3}}"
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
                          "[{\"abandoned\":2,"
                          "\"bytes\":0,\"cluster\":\"shop\",\"depth\":6,\"finished\":0,"
                          "\"group\":\"w\",\"handed_over\":0,\"in_flight\":4,\"lost\":6,"
                          "\"lost_by_reason\":{\"full\":6},\"oldest_ms\":70,\"owner\":\"name-a\","
                          "\"perhaps_lost\":0,\"received\":0,\"state\":\"unserved\","
                          "\"subject\":\"jobs\",\"timed_out\":0,\"unfinished\":12,"
                          "\"workers\":0},{\"abandoned\":1,"
                          "\"bytes\":0,\"cluster\":\"web\",\"depth\":9,"),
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

Test(api_queues, empty_list_needs_the_answers_of_all_nodes)
{
    struct server *a;

    pass(20);
    cr_expect_eq(ask("/queues")->status, 503);
    a = natter_registers("a", "shop");
    ask("/queues");
    answers_daemon(a, hears(a), PAGE(""));
    cr_expect_str_eq(later_part("/queues", "queues"), "[]");
    ask("/queues");
    pass(3);
    cr_expect_eq(count_of(later_part("/queues", ""), "NOT_KNOWN_YET"), 1);
}

/* <owner> answers with <page>, and counts three losses itself. Other nodes do not answer. */
static const char *ask_for_losses(struct server *owner, const char *page)
{
    hears(owner);
    ask("/queues");
    answers_daemon(owner, hears(owner), page);
    pass(3);
    return later_part("/queues", "queues.0.lost");
}

Test(api_queues, last_known_depth_of_a_lost_node_counts_until_it_is_back)
{
    struct server *a = natter_registers("a", "shop");
    struct server *b = natter_registers("b", "shop");

    cr_expect_str_eq(ask_for_losses(a, PAGE(PART("jobs", true, 900, 0))), "3");
    server_leaves(a);
    cr_expect_str_eq(ask_for_losses(b, PAGE(PART("jobs", true, 0, 0))), "903");
    cr_expect_str_eq(ask_for_losses(b, PAGE(PART("other", true, 0, 0))), "3");
    natter_registers("a", "shop");
    cr_expect_str_eq(ask_for_losses(b, PAGE(PART("jobs", true, 0, 0))), "3");
}

Test(api_queues, daemon_learns_the_depth_every_ten_seconds_without_being_asked)
{
    struct server *a = natter_registers("a", "shop");
    unsigned asked = 0;

    a->is_silent = true;
    for (int second = 0; second < 30; second++) {
        const char *request;

        says(a, "PONG\r\n");
        pass(1);
        request = strstr(hears(a), ".VARZ ");
        if (request != NULL && ++asked == 2) /* later questions get no answer */
            answers_daemon(a, request,
                           "{\"data\":{\"natter\":{\"queues\":[" PART("jobs", true, 70, 0) "]}}}");
    }
    cr_expect_eq(asked, 3);
    server_leaves(a);
    cr_expect_str_eq(ask_for_losses(natter_registers("b", "shop"), PAGE(PART("jobs", true, 0, 0))),
                     "73");
}

Test(api_queues, jobs_of_a_lost_node_are_a_problem_for_ten_minutes_although_it_is_replaced)
{
    struct server *a = natter_registers("a", "shop");

    ask_for_losses(a, PAGE(PART("jobs", true, 900, 0) "," PART("empty", true, 0, 0)));
    server_leaves(a);
    natter_registers("b", "shop");
    cr_expect_eq(count_of(ask_text("/problems"), "node_lost"), 0);
    cr_expect_eq(count_of(ask_text("/problems"), "jobs_lost"), 1);
    cr_expect_eq(count_of(ask_text("/problems"), "has lost about 900 jobs"), 1);
    pass(601);
    cr_expect_eq(count_of(ask_text("/problems"), "jobs_lost"), 0);
}

Test(api_queues, list_of_all_accounts_keeps_equal_subjects_apart)
{
    struct server *a = natter_registers("a", "shop");
    const char *text;

    ask("/queues?all=1");
    text = hears(a);
    cr_expect_eq(count_of(text, "{\"acc\":\"\"}"), 1, "%s", text);
    answers_daemon(a, text, PAGE("{\"account\":\"B\"},{\"account\":\"A\"}"));
    cr_expect_str_eq(later_part("/queues?all=1", "queues.1.account"), "\"B\"");
}
