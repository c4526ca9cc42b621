/* Requests without a login, of viewers, and of operators. */
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_callers, .init = fixture_open, .fini = close_fixture);

static const char *const probes[] = {"/ping",     "/livez",   "/readyz",
                                     "/startupz", "/healthz", "HEAD /livez"};
static const char *const reads[] = {"/nodes", "/connect", "/metrics", "/events", "/info"};
static const char *const actions[] = {"POST /nodes/a/drain", "POST /nodes/a/undrain",
                                      "POST /nodes/a/tombstone"};

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

static void expect_status(const char *const *questions, size_t count, int status)
{
    for (size_t i = 0; i < count; i++)
        cr_expect_eq(ask(questions[i])->status, status, "%s", questions[i]);
}

static void expect_refused(const char *const *questions, size_t count, int status,
                           const char *message)
{
    for (size_t i = 0; i < count; i++)
        expect_answer(questions[i], status, text_of("{\"message\":\"%s\"}", message));
}

static void begin(enum api_login login, enum api_role role, bool has_users)
{
    pass(12); /* so that /readyz is 200 */
    server_registers("a");
    ask_caller =
        (struct api_caller){.login = login, .role = role, .name = "", .has_users = has_users};
}

Test(api_callers, everybody_may_read_if_there_are_no_users)
{
    begin(LOGIN_NONE, ROLE_VIEWER, false);
    expect_status(probes, COUNT(probes), 200);
    expect_status(reads, COUNT(reads), 200);
    expect_refused(actions, COUNT(actions), 403, "NO_USERS");
}

Test(api_callers, only_probes_need_no_login_if_there_are_users)
{
    begin(LOGIN_NONE, ROLE_NONE, true);
    expect_status(probes, COUNT(probes), 200);
    expect_refused(reads, COUNT(reads), 401, "LOGIN_REQUIRED");
    expect_refused(actions, COUNT(actions), 401, "LOGIN_REQUIRED");
    cr_expect_str_eq(ask("/nodes")->authenticate,
                     "Basic realm=\"natter-lookupd\", charset=\"UTF-8\"");
    expect_answer("/nowhere", 401, "{\"message\":\"LOGIN_REQUIRED\"}");
}

Test(api_callers, viewer_may_read)
{
    begin(LOGIN_RIGHT, ROLE_VIEWER, true);
    expect_status(reads, COUNT(reads), 200);
    expect_refused(actions, COUNT(actions), 403, "NOT_AN_OPERATOR");
    cr_expect_null(ask("POST /nodes/a/drain")->authenticate);
}

Test(api_callers, operator_may_do_everything)
{
    begin(LOGIN_RIGHT, ROLE_OPERATOR, true);
    expect_status(reads, COUNT(reads), 200);
    expect_status(actions, COUNT(actions), 200);
    cr_expect(ask("POST /nodes/a/drain")->is_action);
    cr_expect_not(ask("/nodes")->is_action);
}

Test(api_callers, wrong_credentials_are_refused_even_if_reading_is_public)
{
    begin(LOGIN_WRONG, ROLE_NONE, true);
    expect_refused(reads, COUNT(reads), 401, "WRONG_CREDENTIALS");
    expect_refused(actions, COUNT(actions), 401, "WRONG_CREDENTIALS");
    ask_caller.login = LOGIN_LIMITED;
    expect_refused(reads, COUNT(reads), 429, "TOO_MANY_FAILED_LOGINS");
}

Test(api_callers, foreign_web_page_cannot_use_the_login_of_an_operator)
{
    begin(LOGIN_RIGHT, ROLE_OPERATOR, true);
    ask_header = (struct http_header){bytes_of_str("Sec-Fetch-Site"), bytes_of_str("cross-site")};
    expect_refused(actions, COUNT(actions), 403, "FOREIGN_ORIGIN");
    expect_status(reads, COUNT(reads), 200);
    ask_header.value = bytes_of_str("same-origin");
    expect_status(actions, COUNT(actions), 200);
}

Test(api_callers, only_an_operator_may_publish_listen_and_request)
{
    static const char *const relayed[] = {"POST /relay", "POST /relay?listen=a"};

    begin(LOGIN_RIGHT, ROLE_VIEWER, true);
    expect_refused(relayed, COUNT(relayed), 403, "NOT_AN_OPERATOR");
    ask_caller.role = ROLE_OPERATOR;
    expect_status(relayed, COUNT(relayed), 202);
    ask_header = (struct http_header){bytes_of_str("Sec-Fetch-Site"), bytes_of_str("cross-site")};
    expect_refused(relayed, COUNT(relayed), 403, "FOREIGN_ORIGIN");
}

static int status_at(const char *host, const char *question)
{
    ask_header = (struct http_header){bytes_of_str("Host"), bytes_of_str(host)};
    return ask(question)->status;
}

Test(api_callers, reading_without_a_login_needs_a_host_name_that_no_web_page_can_own)
{
    static const char *const known[] = {"127.0.0.1:4161",
                                        "10.0.0.1",
                                        "[::1]:4161",
                                        "[::ffff:10.0.0.1]",
                                        "localhost",
                                        "lookupd-1:4161",
                                        "a.b.svc",
                                        "a.b.SVC.cluster.local.:80",
                                        "host.docker.internal",
                                        "shop-natter-lookupd.natter",
                                        "Lookup.example.com:443",
                                        "a.b.example.org",
                                        ""};
    static const char *const foreign[] = {
        "evil.com",           "evil.com.:4161", "127.0.0.1.evil.com",
        "localhost.evil.com", "a.svc.evil.com", "evil.xlocal",
        "evil.com1",          "evil.com..",     "xlookup.example.com",
        "example.org",        "evilexample.org"};

    begin(LOGIN_NONE, ROLE_VIEWER, false);
    facts.allowed_hosts = "lookup.example.com *.example.org";
    for (size_t i = 0; i < COUNT(known); i++)
        cr_expect_eq(status_at(known[i], "/nodes"), 200, "%s", known[i]);
    for (size_t i = 0; i < COUNT(foreign); i++)
        cr_expect_eq(status_at(foreign[i], "/nodes"), 403, "%s", foreign[i]);
    expect_status(reads, COUNT(reads), 403);
    cr_expect_not_null(strstr(ask_text("/nodes"), "http.allowed_hosts"));
    expect_status(probes, COUNT(probes), 200);
    facts.allowed_hosts = "*";
    expect_status(reads, COUNT(reads), 200);
}

Test(api_callers, host_name_matters_for_public_reads_but_not_after_a_login)
{
    begin(LOGIN_NONE, ROLE_VIEWER, true);
    cr_expect_eq(status_at("evil.com", "/nodes"), 403);
    ask_caller.login = LOGIN_RIGHT;
    cr_expect_eq(status_at("evil.com", "/nodes"), 200);
}

Test(api_callers, unknown_parameter_is_refused_with_the_known_ones_except_by_probes)
{
    begin(LOGIN_NONE, ROLE_VIEWER, false);
    expect_answer("/connect?n=1&zones=a", 400,
                  "{\"message\":\"UNKNOWN_PARAMETER\",\"text\":\"The parameter 'zones' is unknown. "
                  "This path takes these: zone cluster n.\"}");
    expect_part("/info?x", "text", "\"The parameter 'x' is unknown. This path takes none.\"");
    expect_part("/info?\xff\"", "message", "\"UNKNOWN_PARAMETER\"");
    cr_expect_eq(ask("/nodes?&limit=1&&zone&")->status, 200);
    cr_expect_eq(ask("/healthz?js-enabled-only=true")->status, 200);
}

Test(api_callers, whoami_asks_for_a_login_only_on_request)
{
    begin(LOGIN_NONE, ROLE_VIEWER, true);
    expect_answer("/whoami", 200,
                  "{\"user\":\"\",\"role\":\"viewer\",\"logged_in\":false,\"has_users\":true}");
    expect_answer("/whoami?login=1", 401, "{\"message\":\"LOGIN_REQUIRED\"}");
    cr_expect_eq(ask("/whoami?login=2")->status, 400);
    ask_caller = (struct api_caller){
        .login = LOGIN_RIGHT, .role = ROLE_OPERATOR, .name = "a\"b", .has_users = true};
    expect_answer(
        "/whoami?login=1", 200,
        "{\"user\":\"a\\\"b\",\"role\":\"operator\",\"logged_in\":true,\"has_users\":true}");
}

Test(api_callers, logout_accepts_only_the_credentials_that_replace_the_real_ones)
{
    begin(LOGIN_NONE, ROLE_NONE, true);
    ask_header = (struct http_header){bytes_of_str("Authorization"), bytes_of_str("Basic YTpi")};
    expect_answer("/logout", 401, "{\"message\":\"LOGIN_REQUIRED\"}");
    ask_header.value = bytes_of_str("Basic bG9nZ2VkLW91dDot");
    expect_answer("/logout", 200, "{}");
    expect_refused(reads, COUNT(reads), 401, "LOGIN_REQUIRED");
}
