/* Accounts that use the streams of nats-servers in the same cluster. */
#include "node/config/imports.h"

#include "tests/unit/config/auth_case.h"

#define CLUSTER "cluster {}\n"

static const struct auth_account *account(const char *name)
{
    return auth_find_account(auth, name);
}

/* The number of services that the account imports from the system account. */
static size_t count_imports(const char *name)
{
    const struct auth_account *a = account(name);
    size_t count = 0;

    for (size_t i = 0; a != NULL && a->imports != NULL && i < a->imports->of[IMPORT_SERVICE].count;
         i++) {
        const struct import *import = &a->imports->of[IMPORT_SERVICE].items[i];

        count += import->is_from_system &&
                 bytes_equal_str(subject_transform_source(import->outward), "$JS.API.>");
    }
    return count;
}

Test(jetstream_read, accounts_import_the_requests_that_they_enable)
{
    cr_assert_not_null(build_auth(CLUSTER
                                  "accounts { A { jetstream: enabled }, B {}, C { jetstream: "
                                  "disabled }, D { jetstream { max_mem: 1g } }, E { "
                                  "jetstream { enabled: false } }, $SYS {} }"),
                       "%s", complaints);
    cr_expect_eq(count_imports("A"), 1);
    cr_expect(account("A")->imports->of[IMPORT_SERVICE].items[0].shares);
    cr_expect_eq(count_imports("B"), 0);
    cr_expect_eq(count_imports("C"), 0);
    cr_expect_eq(count_imports("D"), 1);
    cr_expect_eq(count_imports("E"), 0);
    cr_expect_eq(count_imports("$G"), 0);
    cr_expect_str_eq(warnings, "");
    end();
}

Test(jetstream_read, without_accounts_the_global_account_has_it)
{
    cr_assert_not_null(build_auth(CLUSTER), "%s", complaints);
    cr_expect_eq(count_imports("$G"), 1);
    cr_assert_not_null(build_auth(CLUSTER "mappings { a: b }, accounts { $SYS {} }"));
    cr_expect_eq(count_imports("$G"), 1);
    cr_assert_not_null(build_auth(CLUSTER "accounts { A {} }"));
    cr_expect_eq(count_imports("$G"), 0);
    cr_assert_not_null(build_auth("accounts { $SYS {} }"), "no cluster");
    cr_expect_eq(count_imports("$G"), 0);
    end();
}

Test(jetstream_read, imports_written_by_hand_are_kept)
{
    cr_assert_not_null(
        build_auth(
            CLUSTER
            "system_account: SYS\n accounts { SYS { exports: [ {service: \"$JS.API.>\"} ] }\n"
            "A { jetstream: enabled, imports: [ {service: {account: SYS, subject: "
            "\"$JS.API.>\"}} ] } }"),
        "%s", complaints);
    cr_expect_eq(count_imports("A"), 1);
    end();
}

Test(jetstream_read, without_a_cluster_nothing_would_ever_be_stored)
{
    cr_expect(is_refused(
        "jetstream {}",
        "1:1: jetstream: natter has no JetStream; see docs/reference/differences.md. Remove "
        "the option, or add a cluster block to use the streams of nats-servers in the "
        "same cluster. For streams behind a hub, see default_js_domain"));
    cr_expect_not_null(build_auth("jetstream: disabled"));
    cr_expect_not_null(build_auth("jetstream { enabled: false, store_dir: x }"));
    cr_expect_not_null(build_auth("accounts { A { jetstream: enabled }, B {} }"));
    cr_expect_str_eq(warnings,
                     "1:16: jetstream has no effect without a cluster: natter-node stores "
                     "nothing itself\n");
    end();
}

Test(jetstream_read, options_for_storage_cause_one_warning)
{
    cr_assert_not_null(build_auth(CLUSTER "jetstream { store_dir: \"/data\", max_mem: 1g }"), "%s",
                       complaints);
    cr_expect_str_eq(warnings,
                     "2:13: jetstream: options for storage have no effect in natter-node, because "
                     "nats-servers in the same cluster store the streams\n");
    end();
}

Test(jetstream_read, domain_is_mapped)
{
    struct mapping_request request = {.subject = bytes_of_str("$JS.hub.API.STREAM.NAMES")};
    char out[TRANSFORM_RESULT_MAX];

    cr_assert_not_null(build_auth(CLUSTER "jetstream { enabled: false, domain: hub }"), "%s",
                       complaints);
    cr_expect_str_eq(warnings, "");
    cr_expect(bytes_equal_str(mappings_apply(account("$G")->mappings, &request, out).subject,
                              "$JS.API.STREAM.NAMES"));
    cr_expect(is_refused(CLUSTER "jetstream { domain: a.b }",
                         "2:21: jetstream.domain: expected a name of up to 64 bytes without dots"));
    end();
}

static bool maps(const char *name, const char *from, const char *to)
{
    struct mapping_request request = {.subject = bytes_of_str(from)};
    char out[TRANSFORM_RESULT_MAX];
    struct mapped mapped = mappings_apply(account(name)->mappings, &request, out);

    return bytes_equal_str(mapped.outcome == MAPPING_CHANGED ? mapped.subject : request.subject,
                           to);
}

Test(jetstream_read, domain_leads_to_keys_and_objects)
{
    cr_assert_not_null(build_auth(CLUSTER "jetstream { domain: d }"), "%s", complaints);
    cr_expect(maps("$G", "$JS.d.API.$KV.b.key", "$KV.b.key"));
    cr_expect(maps("$G", "$JS.d.API.$OBJ.b.C.x", "$OBJ.b.C.x"));
    cr_expect(maps("$G", "$JS.d.API.INFO", "$JS.API.INFO"));
    cr_expect(maps("$G", "$JS.d.API.DIRECT.GET.S", "$JS.API.DIRECT.GET.S"));
    cr_expect(maps("$G", "$JS.d.API.OTHER", "$JS.d.API.OTHER"));
    end();
}

Test(jetstream_read, default_domain_is_added_to_requests)
{
    cr_assert_not_null(build_auth("accounts { A {}, B {} }\ndefault_js_domain { A: hub, B: \"\" }"),
                       "%s", complaints);
    cr_expect(maps("A", "$JS.API.INFO", "$JS.hub.API.INFO"));
    cr_expect(maps("A", "$JS.API.CONSUMER.INFO.S.C", "$JS.hub.API.CONSUMER.INFO.S.C"));
    cr_expect(maps("A", "$KV.b.key", "$JS.hub.API.$KV.b.key"));
    cr_expect_str_neq(auth_default_js_domain(auth, "A"), "");
    cr_expect_str_eq(auth_default_js_domain(auth, "B"), "");
    cr_expect_null(account("B")->mappings);
    cr_assert_not_null(build_auth(CLUSTER "default_js_domain { \"$G\": hub }"), "%s", complaints);
    cr_expect(maps("$G", "$OBJ.b.M.x", "$JS.hub.API.$OBJ.b.M.x"));
    cr_expect_eq(count_imports("$G"), 0);
    end();
}

Test(jetstream_read, wrong_default_domains_are_refused)
{
    cr_expect(is_refused_with("default_js_domain: hub", "a map from accounts to domains"));
    cr_expect(is_refused_with("default_js_domain { A: hub }", "the name of an account"));
    cr_expect(is_refused_with("accounts { S {} }\nsystem_account: S\ndefault_js_domain { S: hub }",
                              "other than the system account"));
    cr_expect(is_refused_with("accounts { A {} }\ndefault_js_domain { A: a.b }", "without dots"));
    cr_expect(is_refused_with(CLUSTER "accounts { A { jetstream: enabled } }\n"
                                      "default_js_domain { A: hub }",
                              "with enabled JetStream"));
    end();
}
