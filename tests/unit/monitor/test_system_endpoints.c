/* Requests in the system account, answered with monitoring endpoints. */
#include "node/monitor/system_account/system_endpoints.h"

#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/monitor/get_endpoint.h"

#define ACCOUNTS                                                                                   \
    "accounts {\n"                                                                                 \
    " SHOP { users: [ {user: ali, password: x} ] }\n"                                              \
    " WEB { users: [ {user: bob, password: x} ] }\n"                                               \
    "}"

static void open_node(void)
{
    fixture_open(1);
    configure(ACCOUNTS);
    say(join_as(0, "ali"), "SUB orders.* 1\r\n");
    say(join_as(0, "bob"), "SUB news 1\r\n");
}

static void close_node(void)
{
    free_pages();
    fixture_close();
}

TestSuite(system_endpoints, .init = open_node, .fini = close_node);

static struct system_answer answer; /* the last one; its data is in <body> */

/* Sends a request about <account>, or about the whole server if it is "". */
static const char *request(const char *name, const char *account, const char *options)
{
    const struct system_question question = {
        .name = name, .account = bytes_of_str(account), .options = bytes_of_str(options)};
    struct request *page;

    answer = (struct system_answer){0};
    buffer_init(&answer.data, SYSTEM_ANSWER_BYTES_MAX);
    page = system_endpoints_begin(test_callbacks(), &question, &answer);
    if (page != NULL) {
        finish_page(page);
        system_endpoints_end(page, &answer);
    }
    cr_assert_lt(answer.data.len, sizeof body);
    snprintf(body, sizeof body, "%.*s", BYTES_ARG(buffer_bytes(&answer.data)));
    buffer_fini(&answer.data);
    return body;
}

static json_t *request_json(const char *name, const char *account, const char *options)
{
    json_t *page = json_loads(request(name, account, options), 0, NULL);

    cr_assert_eq(answer.error, 0, "%s", answer.text);
    cr_assert_not_null(page, "%s", body);
    pages[page_count++] = page;
    return page;
}

static void expect_refusal(const char *name, const char *account, const char *options, int error,
                           const char *text)
{
    request(name, account, options);
    cr_expect_eq(answer.error, error, "%s %s: %d", name, options, answer.error);
    cr_expect_str_eq(answer.text, text);
    cr_expect_str_eq(body, "");
}

Test(system_endpoints, traffic_of_an_account_cannot_name_another_one)
{
    json_t *page;

    say(join_as(0, "ali"), "PUB of.shop 0\r\n\r\n");
    say(join_as(0, "bob"), "PUB of.web 0\r\n\r\n");
    item(request_json("TRAFFICZ", "", "{\"recent\":true}"), "subjects", 0, 2);
    page = request_json("TRAFFICZ", "SHOP", "{\"acc\":\"WEB\",\"account\":\"WEB\"}");
    expect_text(item(page, "subjects", 0, 1), "subject", "of.shop");
    cr_expect_null(strstr(body, "WEB"), "%s", body);
}

Test(system_endpoints, page_is_written_on_one_line)
{
    cr_expect_null(strchr(request("CONNZ", "", "{\"subscriptions\":true}"), '\n'));
    cr_expect_not_null(strstr(body, "\"total\":2,"));
    cr_expect_not_null(strstr(body, "\"subscriptions_list\":[\"news\"]"));
}

Test(system_endpoints, options_are_those_of_the_page)
{
    json_t *page = request_json("CONNZ", "", "{\"user\":\"ali\",\"auth\":true}");

    expect_text(item(page, "connections", 0, 1), "authorized_user", "ali");
    expect_number(request_json("SUBSZ", "", "{\"test\":\"orders.1\"}"), "total", 1);
}

Test(system_endpoints, connections_are_filtered_by_subject)
{
    expect_number(request_json("CONNZ", "", "{\"acc\":\"SHOP\",\"filter_subject\":\"orders.eu\"}"),
                  "total", 1);
    expect_number(request_json("CONNZ", "", "{\"acc\":\"SHOP\",\"filter_subject\":\"news\"}"),
                  "total", 0);
    expect_number(request_json("CONNZ", "", "{\"filter_subject\":\">\"}"), "total", 2);
    expect_refusal("CONNZ", "", "{\"filter_subject\":\"news\"}", 500,
                   "filter by subject only valid with account filtering");
}

Test(system_endpoints, request_about_one_account_shows_no_other)
{
    json_t *page = request_json("CONNZ", "SHOP", "{\"acc\":\"WEB\",\"auth\":true}");

    expect_text(item(page, "connections", 0, 1), "authorized_user", "ali");
    page = request_json("SUBSZ", "SHOP", "{\"account\":\"WEB\"}");
    expect_text(item(page, "subscriptions_list", 0, 1), "subject", "orders.*");
    expect_text(request_json("INFO", "WEB", ""), "account_name", "WEB");
    page = request_json("STATZ", "SHOP", "{\"accounts\":[\"WEB\"]}");
    expect_text(item(page, "account_statz", 0, 1), "acc", "SHOP");
}

Test(system_endpoints, traffic_of_all_or_some_accounts)
{
    item(request_json("STATZ", "PING", ""), "account_statz", 0, 2);
    item(request_json("STATZ", "PING", "{\"accounts\":[\"WEB\",\"SHOP\"]}"), "account_statz", 0, 2);
    item(request_json("STATZ", "PING", "{\"accounts\":[\"WEB\"]}"), "account_statz", 0, 1);
}

Test(system_endpoints, accounts_without_clients_get_no_answer)
{
    request("STATZ", "$SYS", "");
    cr_expect(answer.is_silent);
    request("STATZ", "$SYS", "{\"include_unused\":true}");
    cr_expect_not(answer.is_silent);
}

/* The member "accounts" is a list in requests for STATZ, and a flag in these. */
Test(system_endpoints, requests_about_gateways_and_jetstream_can_ask_for_all_accounts)
{
    json_t *page = request_json("GATEWAYZ", "", "{\"name\":\"\",\"accounts\":true}");

    cr_expect(json_is_object(json_object_get(page, "outbound_gateways")));
    page = request_json("JSZ", "", "{\"accounts\":true,\"streams\":true,\"leader_only\":false}");
    cr_expect(json_is_true(json_object_get(page, "disabled")));
}

Test(system_endpoints, request_for_the_jetstream_leader_gets_no_answer)
{
    request("JSZ", "", "{\"leader_only\":true}");
    cr_expect(answer.is_silent);
    request("JSZ", "", "{\"leader_only\":false}");
    cr_expect_not(answer.is_silent);
}

Test(system_endpoints, errors_have_the_texts_of_nats_server)
{
    expect_refusal("CONNZ", "", "{\"sort\":\"x\"}", 500, "invalid sorting option: x");
    expect_refusal("ACCOUNTZ", "", "{\"account\":\"X\"}", 500, "Account X does not exist");
    expect_refusal("JSZ", "SHOP", "", 500, "jetstream not enabled");
    expect_refusal("CONNZ", "", "{\"state\":\"open\"}", 400, "wrong type of state");
}

Test(system_endpoints, health_is_that_of_the_node)
{
    cr_expect_str_eq(request("HEALTHZ", "", "{\"js-enabled\":true}"),
                     "{\"status\":\"ok\",\"status_code\":200}");
    facts.is_stopping = true;
    expect_number(request_json("HEALTHZ", "", ""), "status_code", 503);
    facts.is_stopping = false;
    expect_number(request_json("HEALTHZ", "", "{\"stream\":\"s\"}"), "status_code", 400);
}
