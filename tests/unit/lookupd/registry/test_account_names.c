/* Operator mode: accounts are keys, and their names are untrusted. */
#include "lib/nats/nkey.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static struct server *a;
static char keys[3][NKEY_TEXT_LEN + 1];

static void make_key(uint32_t number, char out[NKEY_TEXT_LEN + 1])
{
    uint8_t key[NKEY_BYTES] = {0};

    memcpy(key, &number, sizeof number);
    nkey_encode(NKEY_ACCOUNT, key, out);
}

static void begin(void)
{
    fixture_open();
    fixture.options.trusts_account_names = true;
    a = server_registers("a");
    for (uint32_t i = 0; i < 3; i++)
        make_key(i, keys[i]);
}

static void end(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(account_names, .init = begin, .fini = end);

static void answer_name(const char *key, const char *name)
{
    const char *request = strstr(hears(a), "ACCOUNTZ");

    cr_assert(request != NULL && strstr(request, key) != NULL);
    answers_daemon(
        a, request,
        text_of("{\"data\":{\"account_detail\":{\"account_name\":\"%s\",\"name_tag\":\"%s\"}}}",
                key, name));
}

static void appears(const char *key, const char *subject, const char *name)
{
    says(a, "RS+ %s %s\r\n", key, subject);
    answer_name(key, name);
}

static const char *subject_in(const char *account)
{
    return part_of(text_of("/subjects?account=%s", account), "subjects.0.subject");
}

static int status_of(const char *account)
{
    return ask(text_of("/subjects?account=%s", account))->status;
}

static const char *name_of(const char *key)
{
    return account_names_get(&fixture.registry, bytes_of_str(key));
}

Test(account_names, name_selects_an_account_only_if_it_is_trusted_and_unique)
{
    appears(keys[0], "orders", "shop");
    cr_expect_str_eq(subject_in("Shop"), "\"orders\"");
    cr_expect_eq(status_of("depot"), 404);
    fixture.options.trusts_account_names = false;
    expect_part("/subjects?account=shop", "message", "\"UNTRUSTED_ACCOUNT_NAME\"");
    expect_part("/accounts?search=HO", "accounts.0.name_tag", "\"shop\"");
    expect_part("/accounts?search=depot", "total", "0");
    fixture.options.trusts_account_names = true;
    says(a, "RS- %s orders\r\n", keys[0]); /* an idle account keeps its name */
    appears(keys[1], "forged", "SHOP");
    cr_expect_eq(status_of("shop"), 409);
    cr_expect_str_eq(subject_in(keys[1]), "\"forged\"");
}

Test(account_names, name_never_replaces_another_account)
{
    says(a, "RS+ PLAIN orders\r\n");
    appears(keys[0], "forged", "PLAIN");
    cr_expect_str_eq(subject_in("PLAIN"), "\"orders\"");
    appears(keys[1], "forged", keys[2]);
    cr_expect_str_eq(subject_in(keys[2]), "nothing");
    cr_expect_str_eq(name_of(keys[1]), "");
}

Test(account_names, malicious_names_are_dropped)
{
    static const char *const names[] = {
        "$G",
        "*",
        "a\\nb",
        "\\u001b[2J",
        "a\\u202eb",

        "0123456789012345678901234567890123456789012345678901234567890123"};
    char key[NKEY_TEXT_LEN + 1];

    for (uint32_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        make_key(i, key);
        appears(key, "x", names[i]);
        cr_expect_str_eq(name_of(key), "", "%s", names[i]);
    }
}

Test(account_names, name_grants_no_access_and_reveals_none_of_others)
{
    const char *const own[] = {keys[0], "depot"};

    appears(keys[0], "orders", "shop");
    appears(keys[1], "secret", "depot");
    appears(keys[2], "secret", "bank");
    ask_caller.accounts = own;
    ask_caller.account_count = 2;
    cr_expect_str_eq(subject_in("shop"), "\"orders\"");
    cr_expect_str_eq(subject_in("depot"), "nothing");
    cr_expect_eq(status_of("bank"), 403);
    cr_expect_eq(status_of("unknown"), 403);
    expect_part("/accounts?search=bank", "total", "0");
}

/* pass() discards requests. */
static void renew_after(uint64_t ns)
{
    fixture.now_ns += ns;
    registry_set_time(&fixture.registry, fixture.now_ns, fixture.wall_ns);
    account_names_renew(&fixture.registry);
}

Test(account_names, names_are_renewed_and_those_of_unused_accounts_forgotten)
{
    appears(keys[0], "orders", "shop");
    renew_after(ACCOUNT_NAME_RENEW_NS);
    answer_name(keys[0], "store");
    cr_expect_str_eq(name_of(keys[0]), "store");
    server_leaves(a);
    renew_after(ACCOUNT_NAME_RENEW_NS);
    cr_expect_str_eq(name_of(keys[0]), "store");
    renew_after(ACCOUNT_NAME_KEPT_NS);
    cr_expect_str_eq(name_of(keys[0]), "");
}

Test(account_names, request_without_an_answer_is_repeated)
{
    says(a, "RS+ %s x\r\n", keys[0]);
    hears(a);
    registry_set_time(&fixture.registry, fixture.now_ns += REQUESTS_WAIT_NS, fixture.wall_ns);
    requests_tick(&fixture.registry);
    answer_name(keys[0], "shop");
    cr_expect_str_eq(name_of(keys[0]), "shop");
}

Test(account_names, many_new_accounts_cause_few_requests_at_a_time)
{
    char key[NKEY_TEXT_LEN + 1];
    const char *heard;

    for (uint32_t i = 0; i < 3 * ACCOUNT_NAMES_ASKED_MAX; i++) {
        make_key(i, key);
        says(a, "RS+ %s x\r\n", key);
    }
    heard = hears(a);
    cr_expect_eq(count_of(heard, "ACCOUNTZ"), ACCOUNT_NAMES_ASKED_MAX);
    answers_daemon(a, heard, "{}");
    cr_expect_eq(count_of(hears(a), "ACCOUNTZ"), 1);
}

Test(account_names, node_names_its_system_account)
{
    struct server *b =
        server_registers_with("b", "shop", text_of(",\"system_account\":\"%s\"", keys[0]));

    says(b, "RS+ %s x\r\nRS+ %s x\r\n", keys[0], keys[1]);
    cr_expect_not_null(strstr(hears(b), text_of("RMSG %s $SYS.REQ.SERVER.b.ACCOUNTZ", keys[0])));
    expect_part("/accounts", "total", "1");
}
