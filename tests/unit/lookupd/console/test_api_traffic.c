/* /traffic */
#include "lib/nats/version.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_traffic, .init = fixture_open, .fini = close_fixture);

#define QUESTION "/traffic?account=SHOP&limit=2&recent=true"
#define ROW(subject, rate)                                                                         \
    "{\"account\":\"SHOP\",\"subject\":\"" subject "\",\"cid\":7,\"msgs\":10,\"msgs_rate\":" rate  \
    "}"
#define PAGE(own, rate)                                                                            \
    "{\"data\":{\"seconds\":5,\"subjects\":[" ROW(own, rate) "," ROW(                              \
        "both", "2.25") "],\"no_subscribers\":[" ROW("both", rate) "]}}"

static struct server *natter_registers(const char *id)
{
    return server_registers_with(id, "shop", ",\"version\":\"" NATTER_VERSION "\"");
}

Test(api_traffic, adds_up_subjects_and_keeps_clients_apart)
{
    struct server *a = natter_registers("a");
    struct server *b = natter_registers("b");
    const char *text;

    server_registers("c"); /* a nats-server, which the daemon does not wait for */
    ask(QUESTION);
    text = hears(a);
    cr_expect_eq(count_of(text, "$SYS.REQ.SERVER.a.TRAFFICZ "), 1);
    cr_expect_eq(
        count_of(text, "{\"acc\":\"SHOP\",\"sort\":\"msgs\",\"recent\":true,\"limit\":102}"), 1,
        "%s", text);
    answers_daemon(a, text, PAGE("of.a", "3"));
    answers_daemon(b, hears(b), PAGE("of.b", "4"));
    text = later_part(QUESTION, "");
    cr_expect_eq(count_of(text, "\"missing_nodes\":[\"name-c\"]"), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"msgs\":20,\"msgs_margin\":0,\"msgs_rate\":4.5,"), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"subject\":\"both\"},{"), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"subject\":\"of.b\"}]"), 1, "%s", text);
    cr_expect_eq(count_of(text, "of.a"), 0, "%s", text);
    cr_expect_eq(count_of(text, "\"node\":\"name-a\""), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"node\":\"name-b\""), 1, "%s", text);
}

Test(api_traffic, clients_have_the_id_of_their_node_which_can_be_asked_alone)
{
    struct server *a = natter_registers("a");

    natter_registers("b");
    ask("/traffic?node=a");
    answers_daemon(
        a, hears(a),
        "{\"server\":{\"id\":\"a\"},\"data\":{\"subjects\":[],\"clients\":[" ROW("", "1") "]}}");
    cr_expect_str_eq(later_part("/traffic?node=a", "clients.0.node_id"), "\"a\"");
}

Test(api_traffic, refuses_wrong_parameters_and_has_empty_lists_without_nodes)
{
    expect_answer("/traffic?sort=x", 400, "{\"message\":\"INVALID_ARG_SORT\"}");
    expect_answer("/traffic?recent=x", 400, "{\"message\":\"INVALID_ARG_RECENT\"}");
    server_registers("a");
    expect_part("/traffic?cluster=other", "subjects", "[]");
}
