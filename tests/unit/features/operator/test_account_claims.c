/* Tokens of accounts: which are valid, and which of their imports are active. */
#include "node/features/operator/claims/linked_account.h"
#include "tests/unit/config/auth_case.h"
#include "tests/unit/support/out_of_memory.h"
#include "tests/unit/support/signed_token.h"

#include <sodium.h>

#define NOW_S 5000
#define STREAM "{'type':'stream','subject':"
#define SERVICE "{'type':'service','subject':"

static struct account_claims *importer;
static struct account_claims *exporter;
static const char *error;
static struct linked_account linked;
static char inactive[400];

static void configure(const char *options)
{
    build_auth(test_json("trusted_keys: %s, resolver: MEMORY\n%s", test_key("O"), options));
    cr_assert_not_null(auth, "%s", complaints);
}

static void start(void)
{
    configure("");
}

static void finish(void)
{
    linked_account_fini(&linked);
    account_claims_unref(importer);
    account_claims_unref(exporter);
    end();
}

TestSuite(account_claims, .init = start, .fini = finish);

/* In <nats>, @ stands for the member "account" with the key of the exporter. Returns the error or flaw, or "". */
static const char *load(struct account_claims **claims, const char *name, const char *nats)
{
    const char *token;

    for (const char *at; (at = strchr(nats, '@')) != NULL;)
        nats = test_json("%.*s'account':'%s'%s", (int)(at - nats), nats, test_key("AEXP"), at + 1);
    if (strstr(nats, "limits") == NULL)
        nats = test_json(UNLIMITED_ACCOUNT ",%s", nats);
    token = signed_token("O", name, "account", "%s", nats);
    account_claims_unref(*claims);
    *claims = account_claims_read(bytes_of_str(token), &error);
    return *claims == NULL ? error : (*claims)->flaw != NULL ? (*claims)->flaw : "";
}

#define load_importer(...) load(&importer, "AIMP", test_json(__VA_ARGS__))
#define load_exporter(...) load(&exporter, "AEXP", test_json(__VA_ARGS__))

static const struct account_claims *find(void *arg, const char *key)
{
    (void)arg;
    return exporter != NULL && strcmp(key, exporter->key) == 0 ? exporter : NULL;
}

static void note_inactive(void *arg, const struct wanted_import *import, const char *reason)
{
    (void)arg, (void)import;
    snprintf(inactive, sizeof inactive, "%s", reason);
}

/* Returns why an import is inactive, or "". */
static const char *link_at(int64_t now_s)
{
    cr_assert_not_null(importer, "%s", error);
    inactive[0] = '\0';
    linked_account_fini(&linked);
    if (!linked_account_init(&linked, importer,
                             &(struct linking){auth, now_s, find, note_inactive, NULL}))
        return "out of memory";
    return inactive;
}

/* Returns the pattern in the exporting account for a subscription or request, or "". */
static const char *reached(enum import_kind kind, const char *pattern)
{
    const struct imports *imports = linked.account.imports;
    char text[TRANSFORM_RESULT_MAX];
    struct bytes there;

    for (size_t i = 0; imports != NULL && i < imports->of[kind].count; i++) {
        if (import_reaches(&imports->of[kind].items[i], bytes_of_str(pattern), text, &there))
            return test_json("%.*s", BYTES_ARG(there));
    }
    return "";
}

static const char *mapped(const struct auth_account *account, const char *subject)
{
    char text[TRANSFORM_RESULT_MAX];
    struct mapped result = mappings_apply(
        account->mappings, &(struct mapping_request){.subject = bytes_of_str(subject)}, text);

    return result.outcome == MAPPING_CHANGED ? test_json("%.*s", BYTES_ARG(result.subject)) : "";
}

/* --- validation ------------------------------------------------------------------------------- */

/* nats-server 2.15 gives the same verdicts. */
static const struct {
    const char *nats;
    const char *error; /* a part of it; "": the token is valid */
} verdicts[] = {
    {"'exports':[" STREAM "'a.>'}," SERVICE "'a.b'}]", ""},
    {"'exports':[" STREAM "'a.*'}," STREAM "'*.b'}]", ""},
    {"'exports':[" SERVICE "'a.>'}," SERVICE "'a.b'}]", "already exports"},
    {"'exports':[" STREAM "'a.b'}," STREAM "'*.b'}]", "already exports"},
    {"'exports':[" STREAM "'a'}," STREAM "'a'}]", "already exports"},
    {"'exports':[" STREAM "'a..b'}]", "not valid"},
    {"'exports':[" STREAM "'a b'}]", "spaces"},
    {"'exports':[{'type':'stream'}]", "not valid"},
    {"'exports':[{'subject':'a'}]", "invalid export type"},
    {"'exports':[" STREAM "7}]", "wrong type"},
    {"'exports':[" STREAM "'a','revocations':{'*':'x'}}]", "wrong type"},
    {"'exports':[" STREAM "'a','response_type':'Stream'}]", "only valid for services"},
    {"'exports':[" STREAM "'a','response_threshold':5}]", "only valid for services"},
    {"'exports':[" STREAM "'a','allow_trace':true}]", "only valid for services"},
    {"'exports':[" SERVICE "'a','response_type':'stream'}]", "invalid response type"},
    {"'exports':[" SERVICE "'a','response_threshold':-1}]", "negative"},
    {"'exports':[" SERVICE "'a','service_latency':{'sampling':'headers','results':'r'}}]", ""},
    {"'exports':[" SERVICE "'a.*','account_token_position':2}]", ""},
    {"'exports':[" SERVICE "'a.*','account_token_position':1}]", "must match a *"},
    {"'exports':[" SERVICE "'a.*','account_token_position':3}]", "must match a *"},
    {"'exports':[" SERVICE "'a.*','account_token_position':-1}]", "must match a *"},
    {"'exports':[" STREAM "'a'}],'limits':{}", "more exports than allowed by the operator"},
    {"'exports':[" STREAM "'a'}],'limits':{'exports':1}", ""},
    {"'exports':[" STREAM "'*'}],'limits':{'exports':1}", "wildcard exports"},
    {"'exports':[" STREAM "'*'}],'limits':{'exports':-1}", ""},
    {"'imports':[" STREAM "'a',@}],'limits':{}", "more imports than allowed by the operator"},
    {"'imports':[" STREAM "'a'}]", "not specified"},
    {"'imports':[" STREAM "'a','account':'no key'}]", ""},
    {"'imports':[" STREAM "'a',@,'share':true}]", "only valid for"},
    {"'imports':[" SERVICE "'a',@,'allow_trace':true}]", "only valid for"},
    {"'imports':[" STREAM "'a',@,'to':'b','local_subject':'c'}]", "replaces To"},
    {"'imports':[" STREAM "'a.*',@,'local_subject':'c'}]", "local subject"},
    {"'imports':[" STREAM "'a.*',@,'local_subject':'c.$2'}]", "local subject"},
    {"'imports':[" STREAM "'a.>',@,'local_subject':'c.*'}]", "local subject"},
    {"'imports':[" STREAM "'a',@,'token':'hello'}]", "invalid activation token"},
    {"'imports':[" STREAM "'a',@}," STREAM "'a',@}]", ""},
    {"'imports':[" SERVICE "'a.*',@}," SERVICE "'b',@,'local_subject':'a.b'}]", "overlapping"},
    {"'imports':[" SERVICE "'b.*',@,'local_subject':'a.$1'}," SERVICE "'a.b',@}]", "overlapping"},
    {"'imports':[" SERVICE "'a.b',@}," SERVICE "'b.*',@,'local_subject':'a.$1'}]", "overlapping"},
    {"'imports':[" SERVICE "'a.b',@}," SERVICE "'b',@,'local_subject':'a.$x'}]", ""},
    {"'imports':[" SERVICE "'a.b',@}," SERVICE "'a.$1',@}]", ""},
    {"'imports':[" SERVICE "'a',@}," SERVICE "'a','account':'OTHER'}]", ""},
    {"'mappings':{'a':[{'subject':'b','weight':60},{'subject':'c','weight':41}]}", "total weight"},
    {"'mappings':{'a':[{'subject':'b'},{'subject':'c','weight':1}]}", "total weight"},
    {"'mappings':{'a':[{'subject':'b'},{'subject':'c','weight':9,'cluster':'x'}]}", ""},
    {"'mappings':{'a b':[{'subject':'b'}]}", "spaces"},
    {"'mappings':{'a':[{'subject':''}]}", "not valid"},
    {"'limits':{'conn':'many'}", "wrong type"},
};

Test(account_claims, a_token_that_breaks_a_rule_applies_and_names_the_rule)
{
    for (size_t i = 0; i < sizeof verdicts / sizeof verdicts[0]; i++) {
        const char *text = load_importer("%s", verdicts[i].nats);

        cr_expect_not_null(importer);
        cr_expect(verdicts[i].error[0] == '\0' ? text[0] == '\0'
                                               : strstr(text, verdicts[i].error) != NULL,
                  "%s: %s", verdicts[i].nats, text);
    }
}

Test(account_claims, a_token_of_another_type_is_refused)
{
    cr_expect_null(
        account_claims_read(bytes_of_str(signed_token("A", "U", "user", "'subs':1")), &error));
    cr_expect_not_null(error);
}

Test(account_claims, unusable_entries_allow_nothing_and_the_others_apply)
{
    load_exporter("'exports':[" STREAM "'a.>'}," STREAM "'x y'}," STREAM "'b'}," STREAM
                  "'a.secret','token_req':true}]");
    load_importer("'imports':[" STREAM "'..',@}," STREAM "'a.secret',@}," STREAM "'b',@}]");
    link_at(NOW_S);
    cr_expect_str_eq(reached(IMPORT_STREAM, "b"), "b");
    cr_expect_str_empty(reached(IMPORT_STREAM, "a.secret"));
    load_exporter("'exports':[" STREAM "'a.>'},{'subject':'a.secret','token_req':true}]");
    cr_expect_eq(exporter->export_count, 0);
    load_exporter("'limits':{'exports':1,'wildcards':true},'exports':[" STREAM "'a.>'}," STREAM
                  "'a.secret','token_req':true}]");
    cr_expect_eq(exporter->export_count, 0);
    load_importer("'revocations':{'*':'soon'}");
    cr_expect(importer->is_closed);
}

Test(account_claims, a_subject_cannot_carry_a_line_of_the_protocol)
{
    cr_expect_str_eq(load_importer("'imports':[" STREAM "'a',@,'to':'x\\r\\nPING'}]"),
                     "a subject has spaces");
}

/* Returns <count> exports, whose subjects have two tokens more than <tail>. */
static const char *many_exports(int count, const char *tail)
{
    struct buffer text;

    buffer_init(&text, 1 << 20);
    for (int i = 0; i < count; i++)
        buffer_put_str(&text, test_json("%s" STREAM "'a.%d%s'}", i == 0 ? "" : ",", i, tail));
    return test_keep(buffer_finish(&text));
}

Test(account_claims, the_number_and_the_length_of_subjects_are_limited)
{
    const char *tail = ".a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a";

    cr_expect_str_eq(load_exporter("'exports':[%s]", many_exports(1024, "")), "");
    cr_expect_str_eq(load_exporter("'exports':[%s]", many_exports(1025, "")),
                     "the account contains more than 1024 exports");
    for (int i = 0; i < 6; i++)
        tail = test_json("%s%s", tail, tail);
    cr_expect_str_eq(load_exporter("'exports':[%s]", many_exports(32, tail)),
                     "the account's subjects have more than 32768 tokens");
}

Test(account_claims, an_account_works_without_a_mapping_that_cannot_be_applied)
{
    cr_assert_str_neq(load_importer("'mappings':{'a':[{'subject':'b.$1'}],'c':[{'subject':'d'}]}"),
                      "");
    cr_expect_str_eq(mapped(&importer->account, "a"), "");
    cr_expect_str_eq(mapped(&importer->account, "c"), "d");
}

Test(account_claims, absent_limits_are_zero)
{
    load_importer("'limits':{'conn':3,'subs':-1,'payload':-7}");
    cr_expect_eq(importer->account.max_connections, 3);
    cr_expect_eq(importer->account.max_subscriptions, -1);
    cr_expect_eq(importer->account.max_payload, -1);
    cr_expect_eq(importer->account.max_leafnodes, 0);
}

/* --- imports ---------------------------------------------------------------------------------- */

Test(account_claims, an_import_needs_an_exporter_with_an_export_that_covers_it)
{
    load_importer("'imports':[" STREAM "'a.*',@}]");
    cr_expect_str_eq(link_at(NOW_S), "the exporter is unknown");
    load_exporter("'exports':[" STREAM "'a.b'}," SERVICE "'a.>'}]");
    cr_expect_str_eq(link_at(NOW_S), "no export allows it");
    load_exporter("'exports':[" STREAM "'a.>'}]");
    cr_expect_str_eq(link_at(NOW_S), "");
    cr_expect_str_eq(reached(IMPORT_STREAM, ">"), "a.*");
}

Test(account_claims, local_subject_and_the_old_field_to_rename_subjects)
{
    load_exporter("'exports':[" STREAM "'>'}," SERVICE "'>'}]");
    load_importer("'imports':[" STREAM "'a.*.*',@,'local_subject':'mine.$2.$1'}," STREAM
                  "'b.>',@,'to':'pre'}," SERVICE "'c.*',@,'local_subject':'ask.*'}," SERVICE
                  "'here',@,'to':'there'}]");
    cr_expect_str_eq(link_at(NOW_S), "");
    cr_expect_str_eq(reached(IMPORT_STREAM, "mine.1.2"), "a.2.1");
    cr_expect_str_eq(reached(IMPORT_STREAM, "pre.b.1"), "b.1");
    cr_expect_str_eq(reached(IMPORT_SERVICE, "ask.1"), "c.1");
    cr_expect_str_eq(reached(IMPORT_SERVICE, "here"), "there");
}

Test(account_claims, a_service_gets_its_settings_from_both_sides)
{
    const struct import *import;

    load_exporter("'exports':[" SERVICE "'a','response_type':'Chunked','response_threshold':7,"
                  "'allow_trace':true}," SERVICE "'b'}]");
    load_importer("'imports':[" SERVICE "'a',@,'share':true}," SERVICE "'b',@}]");
    cr_assert_str_eq(link_at(NOW_S), "");
    import = linked.account.imports->of[IMPORT_SERVICE].items;
    cr_expect(import->shares && import->allows_trace && import->response == RESPONSE_STREAM);
    cr_expect_eq(import->threshold_ns, 7);
    import++;
    cr_expect(!import->shares && !import->allows_trace && import->response == RESPONSE_SINGLE);
    cr_expect_eq(import->threshold_ns, IMPORT_THRESHOLD_NS);
}

Test(account_claims, account_token_position_admits_only_the_importers_own_key)
{
    const char *others[] = {"a.*", test_json("a.%s", test_key("AOTHER"))};

    load_exporter("'exports':[" STREAM "'a.*','account_token_position':2}]");
    load_importer("'imports':[" STREAM "'a.%s',@}]", test_key("AIMP"));
    cr_expect_str_eq(link_at(NOW_S), "");
    for (size_t i = 0; i < 2; i++) {
        load_importer("'imports':[" STREAM "'%s',@}]", others[i]);
        cr_expect_str_eq(link_at(NOW_S), "no export allows it");
    }
}

#define PRIVATE "'exports':[" STREAM "'p.>','token_req':true"
#define FOR_P "'kind':'stream','subject':'p.>'"

static const char *import_with(const char *activation)
{
    return load_importer("'imports':[" STREAM "'p.*',@,'token':'%s'}]", activation);
}

Test(account_claims, an_activation_for_something_else_makes_the_account_invalid)
{
    const char *tokens[] = {
        signed_token("AEXP", "AOTHER", "activation", FOR_P),
        signed_token("AOTHER", "AIMP", "activation", FOR_P),
        signed_token("AEXP", "AIMP", "activation", "'kind':'service','subject':'p.>'"),
        signed_token("AEXP", "AIMP", "activation", "'kind':'stream','subject':'p.a'"),
        signed_token("AEXP", "AIMP", "activation", "'kind':'stream'"),
        signed_token("AEXP", "AIMP", "account", FOR_P),
        test_json("%sA", signed_token("AEXP", "AIMP", "activation", FOR_P))};

    for (size_t i = 0; i < sizeof tokens / sizeof tokens[0]; i++)
        cr_expect(strstr(import_with(tokens[i]), "invalid activation token") != NULL, "%zu", i);
    cr_expect_str_eq(import_with(signed_token("AEXP", "AIMP", "activation", FOR_P)), "");
}

Test(account_claims, a_private_export_needs_an_activation_from_one_of_its_keys)
{
    load_exporter(PRIVATE "}]");
    import_with("");
    cr_expect_str_eq(link_at(NOW_S), "the export needs an activation token");
    import_with(signed_token("AKEY", "AIMP", "activation", FOR_P ",'issuer_account':'%s'",
                             test_key("AEXP")));
    cr_expect_str_eq(link_at(NOW_S), "no key of the exporter has signed the activation token");
    load_exporter(PRIVATE "}],'signing_keys':['%s']", test_key("AKEY"));
    cr_expect_str_eq(link_at(NOW_S), "");
    load_exporter(PRIVATE "}],'signing_keys':[{'kind':'user_scope','key':'%s'}]", test_key("AKEY"));
    cr_expect_str_eq(link_at(NOW_S), "a scoped signing key cannot sign activation tokens");
}

Test(account_claims, an_activation_of_version_1_works)
{
    const char *claims = test_json("{'iss':'%s','sub':'%s','type':'activation','nats':{'type':"
                                   "'stream','subject':'p.>'}}",
                                   test_key("AEXP"), test_key("AIMP"));
    char *token = test_keep(strdup(signed_claims("AEXP", claims)));
    struct nkey_pair pair = test_key_pair("AEXP");
    char *begin = strchr(token, '.') + 1, *end = strrchr(token, '.');
    uint8_t signature[crypto_sign_BYTES];

    crypto_sign_detached(signature, NULL, (uint8_t *)begin, (size_t)(end - begin), pair.secret_key);
    sodium_bin2base64(end + 1, strlen(end), signature, sizeof signature,
                      sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    load_exporter(PRIVATE "}]");
    import_with(token);
    cr_expect_str_eq(link_at(NOW_S), "");
}

Test(account_claims, an_activation_works_between_its_times)
{
    load_exporter(PRIVATE "}]");
    import_with(signed_token_with("AEXP", "AIMP", "activation", "'nbf':100,'exp':200", FOR_P));
    cr_expect_str_neq(link_at(99), "");
    cr_expect_eq(linked.due_s, 100);
    cr_expect_str_eq(link_at(100), "");
    cr_expect_str_eq(link_at(200), "");
    cr_expect_eq(linked.due_s, 201);
    cr_expect_str_neq(link_at(201), "");
    cr_expect_eq(linked.due_s, INT64_MAX);
}

Test(account_claims, many_activations_change_the_account_only_once_a_minute)
{
    const char *imports = "";

    for (int i = 0; i <= ACCOUNT_CLAIMS_EXACT_TIMES_MAX; i++) {
        const char *times = test_json("'nbf':%d,'exp':%d", 61 + i, 600 + i);

        imports = test_json("%s%s" STREAM "'p.%d',@,'token':'%s'}", imports, i == 0 ? "" : ",", i,
                            signed_token_with("AEXP", "AIMP", "activation", times, FOR_P));
    }
    load_exporter(PRIVATE "}]");
    load_importer("'imports':[%s]", imports);
    link_at(1);
    cr_expect_eq(linked.due_s, 120);
    cr_expect_str_eq(link_at(120), "");
    cr_expect_eq(linked.due_s, 600);
    link_at(600);
    cr_expect(linked.account.imports == NULL && linked.due_s == INT64_MAX);
}

Test(account_claims, a_revocation_ends_the_activations_that_were_issued_until_then)
{
    import_with(signed_token("AEXP", "AIMP", "activation", FOR_P));
    load_exporter(PRIVATE ",'revocations':{'%s':999,'%s':1000}}]", test_key("AIMP"), test_key("A"));
    cr_expect_str_eq(link_at(NOW_S), "");
    load_exporter(PRIVATE ",'revocations':{'%s':1000}}]", test_key("AIMP"));
    cr_expect_str_eq(link_at(NOW_S), "the activation token is revoked");
    load_exporter(PRIVATE ",'revocations':{'*':1000}}]");
    cr_expect_str_eq(link_at(NOW_S), "the activation token is revoked");
}

/* --- JetStream -------------------------------------------------------------------------------- */

#define STORAGE "'limits':{'disk_storage':-1}"
#define MAPPING "'mappings':{'a':[{'subject':'b'}]}"

Test(account_claims, storage_in_the_limits_gives_access_to_the_streams_of_the_cluster)
{
    const char *limits[] = {STORAGE, "'limits':{'tiered_limits':{'R3':{'mem_storage':5}}}"};

    load_importer(STORAGE);
    link_at(NOW_S);
    cr_expect_null(linked.account.imports);
    configure("cluster {}");
    for (size_t i = 0; i < 2; i++) {
        load_importer("%s", limits[i]);
        link_at(NOW_S);
        cr_assert_str_eq(reached(IMPORT_SERVICE, "$JS.API.INFO"), "$JS.API.INFO");
        cr_expect(linked.account.imports->of[IMPORT_SERVICE].items->is_from_system);
    }
    load_importer("'limits':{'streams':5}");
    link_at(NOW_S);
    cr_expect_null(linked.account.imports);
}

Test(account_claims, a_domain_adds_mappings_and_leaves_the_claims_alone)
{
    load_importer(STORAGE "," MAPPING);
    configure("cluster {}, jetstream { domain: hub }");
    link_at(NOW_S);
    cr_expect_str_eq(mapped(&linked.account, "$JS.hub.API.INFO"), "$JS.API.INFO");
    cr_expect_str_eq(mapped(&linked.account, "a"), "b");
    configure(test_json("default_js_domain { %s: far }", importer->key));
    link_at(NOW_S);
    cr_expect_str_eq(mapped(&linked.account, "$JS.API.INFO"), "$JS.far.API.INFO");
    cr_expect_eq(mappings_count(importer->account.mappings), 1);
}

Test(account_claims, lack_of_memory_never_loses_a_mapping_unnoticed)
{
    const char *token = signed_token("O", "AIMP", "account",
                                     "'limits':{'imports':1,'exports':1,'mem_storage':1}," MAPPING
                                     ",'exports':[" STREAM "'e'}],'imports':[" STREAM
                                     "'a','local_subject':'c','account':'%s'}]",
                                     test_key("AEXP"));
    bool has_failed = true;

    configure("cluster {}, jetstream { domain: hub }");
    load_exporter("'exports':[" STREAM "'a'}]");
    for (uint32_t nth = 1; has_failed; nth++) {
        const char *result = "no claims";

        account_claims_unref(importer);
        out_of_memory_begin(nth, false);
        importer = account_claims_read(bytes_of_str(token), &error);
        if (importer != NULL)
            result = link_at(NOW_S);
        has_failed = out_of_memory_end();
        if (result[0] == '\0') {
            cr_assert_null(importer->flaw, "%s", importer->flaw);
            cr_assert_str_eq(mapped(&linked.account, "a"), "b", "%u", nth);
            cr_assert_str_eq(reached(IMPORT_STREAM, "c"), "a");
        }
    }
}

/* Returns 512 entries, whose subjects are a number and <tail>. */
static const char *numbered_streams(const char *tail, const char *more)
{
    struct buffer list;

    buffer_init(&list, SIZE_MAX);
    for (int i = 0; i < 512; i++)
        buffer_printf(&list, "%s" STREAM "'%d%s'%s}", i > 0 ? "," : "", i, tail, more);
    buffer_put(&list, bytes_of("", 1));
    return test_keep(list.data);
}

Test(account_claims, imports_beyond_the_limit_of_comparisons_are_inactive)
{
    const char *from = test_json(",'account':'%s'", test_key("AEXP"));

    cr_assert_str_eq(load_exporter("'exports':[%s]", numbered_streams(".>", "")), "");
    load_importer("'imports':[%s]", numbered_streams(".2.3.4.5.6.7.8.9.a.b.c.d.e.f.g", from));
    cr_expect_str_eq(link_at(NOW_S), "");
    load_importer("'imports':[%s]", numbered_streams(".2.3.4.5.6.7.8.9.a.b.c.d.e.f.g.h", from));
    cr_expect_not_null(strstr(link_at(NOW_S), "too many imports"));
}
