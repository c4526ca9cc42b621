/* Users who are limited to accounts. The tests go through the table of routes, so they also try each new route. */
#include "lib/nats/version.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"
#include "tests/unit/lookupd/routes.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define ROUTES_MAX 100
#define COUNT(array) (sizeof(array) / sizeof(array)[0])

static const char *const own[] = {"SHOP", "DEPOT"};
static struct server *a;

static void begin(void)
{
    fixture_open();
    pass(12);
    a = server_registers_with("a", "shop", ",\"version\":\"" NATTER_VERSION "\"");
    says(a, "RS+ SHOP orders\r\nRS+ SHOP $SRV.PING.billing.one\r\n");
    fixture.instances.directory.is_known = true;
    /* The configuration allows only viewers to have accounts, but the routes do not rely on that. */
    ask_caller.accounts = own;
    ask_caller.account_count = 1;
}

static void end(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_limited, .init = begin, .fini = end);

/* Gives the account the same names as SHOP has, and some of its own. */
static void add_account(const char *name)
{
    says(a, "RS+ %s orders\r\nRS+ %s secret\r\n", name, name);
    says(a, "RS+ %s $SRV.PING.billing.two\r\nRS+ %s $SRV.PING.secret.one\r\n", name, name);
}

/* The request for route number <index>, or NULL. Valid until the next call. */
static const char *question_of(size_t index, const char *query)
{
    static char question[256];
    enum http_method method;
    const char *path = api_route(index, &method);
    const char *star = path == NULL ? NULL : strchr(path, '*');

    if (path == NULL)
        return NULL;
    if (star != NULL)
        path = text_of("%.*s%s%s", (int)(star - path), path,
                       strncmp(path, "/nodes", 6) == 0 ? "a" : "billing", star + 1);
    snprintf(question, sizeof question, "%s%s?%s%s", method == HTTP_POST ? "POST " : "", path,
             strcmp(path, "/lookup") == 0 ? "subject=>&" : "", query);
    return question;
}

/* Returns the body. Fails if the request acts, or asks for more than the account SHOP. */
static char *ask_within_shop(const char *question)
{
    const struct api_reply *reply;
    const char *heard;

    hears(a);
    reply = ask(question);
    heard = hears(a);
    cr_expect(!reply->is_action || reply->status == 403, "%s", question);
    cr_expect(!reply->is_relayed, "%s", question);
    cr_expect_eq(count_of(heard, "$SYS.REQ."), count_of(heard, "\"acc\":\"SHOP\""), "%s: %s",
                 question, heard);
    cr_expect(!reply->is_events || strcmp(reply->wish.account, "SHOP") == 0, "%s", question);
    return bytes_dup(buffer_bytes(&reply->body));
}

Test(api_limited, no_answer_depends_on_other_accounts)
{
    static const char *const queries[] = {"",
                                          "account=",
                                          "account=SHOP",
                                          "account=SECRET",
                                          "account=$G",
                                          "account=*",
                                          "account=&account=SECRET",
                                          "account=SHOP&account=SECRET"};
    static char *before[COUNT(queries)][ROUTES_MAX];
    const char *question;

    for (size_t q = 0; q < COUNT(queries); q++) {
        for (size_t i = 0; (question = question_of(i, queries[q])) != NULL; i++) {
            cr_assert_lt(i, ROUTES_MAX);
            before[q][i] = ask_within_shop(question);
        }
    }
    add_account("SECRET");
    add_account("$G");
    reports_clients(a, 7);
    for (size_t q = 0; q < COUNT(queries); q++) {
        for (size_t i = 0; (question = question_of(i, queries[q])) != NULL; i++) {
            char *after = ask_within_shop(question);

            cr_expect_str_eq(after, before[q][i], "%s: %s", question, after);
            free(after);
            free(before[q][i]);
        }
    }
}

Test(api_limited, routes_of_the_whole_cluster_are_refused)
{
    static const char *const refused[] = {"/nodes",
                                          "/nodes/a",
                                          "/nodes/a/config",
                                          "/routes",
                                          "/leafnodes?account=SHOP",
                                          "/history",
                                          "/problems",
                                          "/metrics",
                                          "POST /nodes/a/drain",
                                          "POST /relay"};

    for (size_t i = 0; i < COUNT(refused); i++)
        expect_part(refused[i], "message", "\"LIMITED_TO_ACCOUNTS\"");
}

Test(api_limited, user_with_one_account_need_not_name_it)
{
    add_account("$G");
    expect_part("/subjects", "subjects.0.subject", "\"orders\"");
    expect_part("/subjects", "total", "1");
    expect_part("/accounts", "total", "1");
    expect_part("/whoami", "accounts", "[\"SHOP\"]");
}

Test(api_limited, user_with_several_accounts_names_one)
{
    ask_caller.account_count = 2;
    add_account("DEPOT");
    add_account("SECRET");
    expect_part("/incidents", "message", "\"MISSING_ARG_ACCOUNT\"");
    expect_part("/subjects?account=DEPOT", "total", "2");
    expect_part("/subjects?account=SECRET", "message", "\"FOREIGN_ACCOUNT\"");
    expect_part("/subjects?account=NOWHERE", "message", "\"FOREIGN_ACCOUNT\"");
    expect_part("/accounts", "total", "2");
}

Test(api_limited, events_of_other_accounts_are_left_out)
{
    const struct event_log *log = &fixture.registry.events;
    const struct event_filter wish = ask("/events")->wish;
    uint64_t first = log->last + 1;

    add_account("SECRET");
    add_account("$G");
    pass(40); /* the instances do not answer */
    cr_assert_geq(log->last, first);
    for (uint64_t i = first; i <= log->last; i++) {
        const struct event_record *record = event_log_find(log, i);

        cr_expect_eq(api_wants_event(&wish, record),
                     strstr(record->data, "\"account\":\"SHOP\"") != NULL, "%s %s", record->type,
                     record->data);
    }
}

Test(api_limited, client_of_another_account_is_left_out_even_if_a_node_lists_it)
{
    const char *question = "/clients?node=a&cid=7";

    hears(a);
    ask(question);
    answers_daemon(a, hears(a),
                   "{\"data\":{\"total\":1,\"connections\":[{\"cid\":7,\"account\":\"SECRET\"}]}}");
    cr_expect_str_eq(later_part(question, "clients"), "[]");
}
