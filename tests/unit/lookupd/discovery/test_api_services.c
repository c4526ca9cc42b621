/* /services: services are recognized by their subscriptions. */
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

/* These tests do not wait until the daemon is sure that it knows all services. */
static void open_fixture(void)
{
    fixture_open();
    fixture.instances.directory.is_known = true;
}

TestSuite(api_services, .init = open_fixture, .fini = close_fixture);

static void expect_no_service(const char *question)
{
    cr_expect_eq(ask(question)->status, 404, "%s", question);
    expect_part(question, "message", "\"SERVICE_NOT_FOUND\"");
}

/* Subscribes to the subjects by which a service is discovered. */
static void runs_service(struct server *server, const char *name, const char *id)
{
    says(server, "RS+ $G $SRV.PING\r\nRS+ $G $SRV.PING.%s\r\nRS+ $G $SRV.PING.%s.%s\r\n", name,
         name, id);
}

#define NONE_HAS_ANSWERED                                                                          \
    "\"status\":\"new\",\"healthy\":0,\"ok\":0,\"silent\":0,\"failing\":0,\"moving\":0,"
#define NO_PROFILE "\"tags\":[],\"metadata\":{},"
#define IS_NEW "\"reason\":\"it has not replied yet\"," NO_PROFILE

Test(api_services, listed_with_numbers_of_instances_and_nodes)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");

    runs_service(a, "adder", "1");
    runs_service(a, "adder", "2");
    pass(1);
    runs_service(b, "adder", "3");
    runs_service(b, "a-clock", "9");
    expect_part(
        "/services", "services",
        "[{\"name\":\"a-clock\",\"cluster\":\"shop\",\"instances\":1,\"new\":1," NONE_HAS_ANSWERED
        "\"requests\":0,\"errors\":0,\"average_ms\":0.0,\"nodes\":1,\"since\":\"2026-11-30T22:55:"
        "27.000Z\"},"
        "{\"name\":\"adder\",\"cluster\":\"shop\",\"instances\":3,\"new\":3," NONE_HAS_ANSWERED
        "\"requests\":0,\"errors\":0,\"average_ms\":0.0,\"nodes\":2,"
        "\"since\":\"2026-11-30T22:55:26.000Z\"}]");
    expect_part("/services", "total", "2");
    expect_part("/services?limit=1&offset=1", "services.0.name", "\"adder\"");
}

Test(api_services, lists_the_instances_of_one_service)
{
    struct server *a = server_registers_with("a", "shop", ",\"zone\":\"east\"");
    struct server *b = server_registers("b");

    runs_service(a, "adder", "1");
    pass(1);
    runs_service(b, "adder", "2");
    runs_service(b, "adder2", "3");
    expect_part("/services/adder", "name", "\"adder\"");
    expect_part("/services/adder", "instances",
                "["
                "{\"id\":\"1\",\"cluster\":\"shop\",\"node\":{\"id\":\"a\",\"name\":\"name-a\","
                "\"zone\":\"east\"},\"zone\":\"east\","
                "\"since\":\"2026-11-30T22:55:26.000Z\",\"status\":\"new\"," IS_NEW
                "\"requests\":0,\"errors\":0,\"average_ms\":0.0},"
                "{\"id\":\"2\",\"cluster\":\"shop\",\"node\":{\"id\":\"b\",\"name\":\"name-b\","
                "\"zone\":\"\"},\"since\":\"2026-11-30T22:55:27.000Z\",\"status\":\"new\"," IS_NEW
                "\"requests\":0,\"errors\":0,\"average_ms\":0.0}]");
    expect_part("/services/adder?limit=1&offset=1", "instances.0.id", "\"2\"");
    expect_part("/services/adder?limit=1&offset=1", "total", "2");
}

Test(api_services, listed_separately_for_each_cluster)
{
    struct server *a = server_registers_with("a", "shop", "");
    struct server *b = server_registers_with("b", "farm", "");

    runs_service(a, "adder", "1");
    runs_service(b, "adder", "2");
    runs_service(a, "adder", "3");
    runs_service(b, "adder", "3");
    runs_service(a, "zero", "1");
    expect_part("/services", "total", "3");
    expect_part("/services", "services.0.cluster", "\"farm\"");
    expect_part("/services", "services.0.instances", "2");
    expect_part("/services", "services.1.cluster", "\"shop\"");
    expect_part("/services", "services.1.instances", "2");
    expect_part("/services?cluster=farm", "total", "1");
    expect_part("/services/adder", "total", "4");
    expect_part("/services/adder?cluster=farm", "total", "2");
    expect_no_service("/services/zero?cluster=farm");
}

Test(api_services, searches_the_requested_account)
{
    says(server_registers("a"), "RS+ $G $SRV.PING.adder.1\r\nRS+ two $SRV.PING.adder.1\r\n"
                                "RS+ two $SRV.PING.adder.2\r\n");
    expect_part("/services/adder", "total", "1");
    expect_part("/services", "services.0.instances", "1");
    expect_part("/services", "services.0.nodes", "1");
    expect_part("/services/adder?account=two", "total", "2");
    expect_part("/services?account=two", "services.0.instances", "2");
    expect_part("/services?account=three", "services", "[]");
    expect_no_service("/services/adder?account=three");
}

Test(api_services, needs_a_name_and_an_id)
{
    says(server_registers("a"), "RS+ $G $SRV.PING\r\nRS+ $G $SRV.PING.x\r\nRS+ $G $SRV.PING.x.*\r\n"
                                "RS+ $G $SRV.PING.x.1.2\r\nRS+ $G $SRV.INFO.x.1\r\n");
    expect_part("/services", "services", "[]");
    expect_no_service("/services/x");
}

Test(api_services, names_are_single_tokens)
{
    runs_service(server_registers("a"), "adder", "1");
    expect_no_service("/services/adder.1");
    expect_no_service("/services/adde");
    expect_no_service("/services/%2E");
}

Test(api_services, names_are_escaped)
{
    says(server_registers("a"), "RS+ $G $SRV.PING.a\"/.1\"\xff\r\n");
    expect_part("/services", "services.0.name", "\"a\\\"/\"");
    expect_part("/services/a%22%2F", "instances.0.id", "\"1\\\"\\ufffd\"");
}

Test(api_services, names_with_invalid_utf8_are_no_services)
{
    says(server_registers("a"), "RS+ $G $SRV.PING.a\xff.1\r\n");
    expect_part("/services", "services", "[]");
}

Test(api_services, instances_end_with_their_node)
{
    struct server *a = server_registers("a");

    server_registers("b");
    runs_service(a, "adder", "1");
    expect_part("/services/adder", "total", "1");
    server_leaves(a);
    expect_no_service("/services/adder");
}

/* --- statistics ------------------------------------------------------------------------------- */

#define STATS                                                                                      \
    "{\"type\":\"io.nats.micro.v1.stats_response\",\"name\":\"adder\",\"id\":\"1\","               \
    "\"version\":\"1.2.0\",\"endpoints\":[{\"name\":\"sum\",\"subject\":\"sum\","                  \
    "\"num_requests\":4,\"num_errors\":1,\"last_error\":\"400:no number\","                        \
    "\"processing_time\":6000000},{\"name\":\"avg\",\"subject\":\"avg.*\",\"num_requests\":0}]}"

/* Takes the subject of the inbox from the daemon's request to the instance "adder.1". */
static const char *inbox_of(const char *text)
{
    const char *line = strstr(text, "RMSG $G $SRV.STATS.adder.1 ");

    cr_assert_not_null(line, "%s", text);
    return text_of("%.*s", (int)strcspn(line + 27, " "), line + 27);
}

static void answers_request(struct server *server, const char *json)
{
    const char *inbox = inbox_of(hears(server));
    const char *own = fixture.registry.server_id;

    /* The fixture shows the daemon's id as OWN. */
    cr_assert_eq(strncmp(inbox, "_INBOX.OWN.", 11), 0, "%s", inbox);
    says(server, "RMSG $G _INBOX.%s.%s %zu\r\n%s\r\n", own, inbox + 11, strlen(json), json);
}

static void answers_next_request(struct server *server, const char *json)
{
    hears(server);
    for (int i = 0; i < 100; i++) {
        struct bytes out;

        pass(0.1);
        out = buffer_bytes(&server->session->out);
        if (memmem(out.data, out.len, "$SRV.STATS.", 11) != NULL)
            break;
    }
    answers_request(server, json);
}

Test(api_services, new_instance_is_asked_for_its_statistics)
{
    struct server *a = server_registers("a");

    runs_service(a, "adder", "1");
    expect_part("/services/adder", "instances.0.status", "\"new\"");
    cr_expect_str_eq(hears(a), "");
    pass(1);
    answers_request(a, STATS);
    expect_part(
        "/services/adder", "instances.0",
        "{\"id\":\"1\",\"cluster\":\"shop\",\"node\":{\"id\":\"a\",\"name\":\"name-a\","
        "\"zone\":\"\"},\"since\":\"2026-11-30T22:55:26.000Z\",\"status\":\"ok\"," NO_PROFILE
        "\"requests\":4,\"errors\":1,\"average_ms\":1.5,\"version\":\"1.2.0\","
        "\"last_error\":\"400:no number\",\"endpoints\":["
        "{\"name\":\"sum\",\"subject\":\"sum\",\"requests\":4,\"errors\":1,"
        "\"average_ms\":1.5},{\"name\":\"avg\",\"subject\":\"avg.*\",\"requests\":0,"
        "\"errors\":0,\"average_ms\":0.0}]}");
    expect_part("/services", "services.0.requests", "4");
    expect_part("/services", "services.0.silent", "0");
}

Test(api_services, details_that_are_too_long_are_left_out)
{
    static char json[32768] = "{\"name\":\"adder\",\"endpoints\":[";
    struct server *a = server_registers("a");
    size_t len = strlen(json);

    for (unsigned i = 0; i < 64; i++) {
        len +=
            (size_t)snprintf(json + len, sizeof json - len,
                             "%s{\"subject\":\"%0250u\",\"num_requests\":1}", i == 0 ? "" : ",", i);
    }
    snprintf(json + len, sizeof json - len, "]}");
    runs_service(a, "adder", "1");
    pass(1);
    answers_request(a, json);
    expect_part("/services/adder", "instances.0.status", "\"ok\"");
    expect_part("/services/adder", "instances.0.requests", "64");
    cr_expect_str_eq(part_of("/services/adder", "instances.0.endpoints"), "nothing");
}

Test(api_services, instance_that_does_not_answer_is_silent)
{
    struct server *a = server_registers("a");

    runs_service(a, "adder", "1");
    pass(2);
    expect_part("/services/adder", "instances.0.status", "\"new\"");
    pass(0.1);
    expect_part("/services/adder", "instances.0.status", "\"silent\"");
    expect_part("/services", "services.0.silent", "1");
}

Test(api_services, statistics_are_fresh_without_being_asked_for)
{
    struct server *a = server_registers("a");

    runs_service(a, "adder", "1");
    pass(0.1);
    answers_request(a, STATS);
    answers_next_request(a, "{\"name\":\"adder\",\"endpoints\":[{\"num_requests\":9}]}");
    expect_part("/services/adder", "instances.0.requests", "9");
    expect_part("/services/adder", "instances.0.requests", "9");
}

Test(api_services, instance_can_stop_while_it_is_asked)
{
    struct server *a = server_registers("a");

    runs_service(a, "adder", "1");
    pass(0.1);
    says(a, "RS- $G $SRV.PING.adder.1\r\n");
    answers_request(a, STATS);
    expect_part("/services", "services", "[]");
}

Test(api_services, only_the_node_that_was_asked_can_answer)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");
    const char *inbox;

    runs_service(a, "adder", "1");
    pass(1);
    inbox = inbox_of(hears(a));
    says(b, "RMSG $G _INBOX.%s.%s %zu\r\n%s\r\n", fixture.registry.server_id, inbox + 11,
         strlen(STATS), STATS);
    expect_part("/services/adder", "instances.0.status", "\"new\"");
}

Test(api_services, invalid_statistics_count_as_silence)
{
    static const char *const answers[] = {"", "[]", "{}", "{\"name\":\"adder\"", "{\"name\":7}"};
    struct server *a = server_registers("a");

    runs_service(a, "adder", "1");
    for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++) {
        answers_next_request(a, STATS);
        expect_part("/services", "services.0.silent", "0");
        for (int question = 0; question < 4; question++) /* until the lease has ended */
            answers_next_request(a, answers[i]);
        expect_part("/services", "services.0.silent", "1");
    }
}

/* Announces instances with long ids in the account GREEDY. */
static void runs_greedy_services(struct server *server, unsigned count, int id_len)
{
    for (unsigned i = 0; i < count; i++) {
        char line[SUBJECTS_WORD_MAX];
        int len = snprintf(line, sizeof line, "RS+ GREEDY $SRV.PING.x.%0*u\r\n", id_len, i);

        cr_assert_eq(server_session_input(server->session, bytes_of(line, (size_t)len)),
                     (size_t)len);
    }
}

Test(api_services, many_new_instances_are_asked_in_chunks)
{
    runs_greedy_services(server_registers("a"), INSTANCES_BATCH_MAX + 50, 1);
    pass(0.1);
    cr_expect_eq(fixture.instances.batch_count, INSTANCES_BATCH_MAX);
    cr_expect_not_null(fixture.instances.due.oldest);
}

Test(api_services, greedy_account_displaces_only_its_own_instances)
{
    struct server *a = server_registers("a");

    runs_service(a, "old", "1");
    runs_greedy_services(a, 9000, 3500);
    pass(0.2);
    hears(a);
    runs_service(a, "adder", "1");
    cr_expect_lt(fixture.instances.directory.instance_count, 9000);
    pass(0.1);
    answers_request(a, STATS);
    expect_part("/services/adder", "instances.0.endpoints.0.name", "\"sum\"");
    expect_part("/services/old", "instances.0.requests", "0");
}

Test(api_services, silent_instances_of_one_account_delay_others_only_until_their_turn)
{
    struct server *a = server_registers("a");

    runs_greedy_services(a, 8100, 1);
    pass(0.5);
    hears(a);
    runs_service(a, "adder", "1");
    pass(0.1);
    answers_request(a, STATS);
    expect_part("/services/adder", "instances.0.status", "\"ok\"");
}

static char *put_part(char *at, const char *text)
{
    return mempcpy(at, text, strlen(text));
}

static size_t json_bytes;

static void *counting_malloc(size_t size)
{
    json_bytes += size;
    return malloc(size);
}

Test(api_services, long_answer_is_read_without_memory_in_proportion)
{
    static char json[INSTANCE_ANSWER_MAX + 1];
    char *at = put_part(json, "{\"name\":\"adder\",\"endpoints\":[{\"data\":[");
    struct instance_stats stats;

    for (unsigned i = 0; i < 300000; i++)
        at = put_part(at, "{},");
    at = put_part(at, "{}],\"num_requests\":7}]}");
    json_set_alloc_funcs(counting_malloc, free);
    cr_assert(instance_stats_read(bytes_of_str(json), &stats));
    cr_expect_eq(stats.requests, 7);
    cr_expect_lt(json_bytes, 10000);
    free((char *)(uintptr_t)stats.details.data);
    memset(at, ' ', (size_t)(json + sizeof json - at));
    cr_expect_not(instance_stats_read(bytes_of(json, sizeof json), &stats));
}
