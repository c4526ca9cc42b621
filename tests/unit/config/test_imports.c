/* Exports and imports of accounts. */
#include "node/config/imports.h"

#include "tests/unit/config/auth_case.h"

#define EXPORTER "accounts { A { exports: [ "
#define IMPORTER " ] }, C {}, B { imports: [ "
#define END " ] } }"

/* Returns an account's imports of one kind. */
static const struct import_list *imports_of(const char *account, enum import_kind kind)
{
    for (size_t i = 0; i < auth->account_count; i++) {
        if (strcmp(auth->accounts[i].name, account) == 0 && auth->accounts[i].imports != NULL)
            return &auth->accounts[i].imports->of[kind];
    }
    cr_assert_fail("%s imports nothing", account);
    return NULL;
}

static const char *copy_subject(struct bytes text)
{
    static char copies[4][64];
    static unsigned last;

    last = (last + 1) % 4;
    snprintf(copies[last], sizeof copies[last], "%.*s", BYTES_ARG(text));
    return copies[last];
}

/* Returns the pattern in A that a subscription to <pattern> in B receives, or "". */
static const char *exporter_pattern(const struct import *import, const char *pattern)
{
    char text[TRANSFORM_RESULT_MAX];
    struct bytes there;

    return import_reaches(import, bytes_of_str(pattern), text, &there) ? copy_subject(there) : "";
}

/* Returns the subject in B of a message that is published to <subject> in A, or "". */
static const char *importer_subject(const struct import *import, const char *subject)
{
    char text[TRANSFORM_RESULT_MAX];
    struct bytes here;

    return subject_transform_apply(import->inward, bytes_of_str(subject), NULL, text, sizeof text,
                                   &here) == TRANSFORM_DONE
               ? copy_subject(here)
               : "";
}

Test(imports, stream_import_maps_subjects, .fini = end)
{
    const struct import *import;

    cr_assert_not_null(
        build_auth(EXPORTER "{stream: \"st.>\"}, {stream: \"w.*.*\"}" IMPORTER
                            "{stream: {account: A, subject: \"st.>\"}},"
                            "{stream: {account: A, subject: \"st.x.*\"}, prefix: pre},"
                            "{stream: {account: A, subject: \"w.*.*\"}, to: \"x.$2.$1\"}" END),
        "%s", complaints);
    import = imports_of("B", IMPORT_STREAM)->items;
    cr_expect_str_eq(import->account, "A");
    cr_expect_str_eq(exporter_pattern(import, "st.a.b"), "st.a.b");
    cr_expect_str_eq(exporter_pattern(import, ">"), "st.>");
    cr_expect_str_eq(exporter_pattern(import, "*.a"), "st.a");
    cr_expect_str_eq(exporter_pattern(import, "*"), "");
    cr_expect_str_eq(importer_subject(import, "st.a.b"), "st.a.b");
    import++;
    cr_expect_str_eq(exporter_pattern(import, "pre.>"), "st.x.*");
    cr_expect_str_eq(exporter_pattern(import, "*.*.*.a"), "st.x.a");
    cr_expect_str_eq(exporter_pattern(import, "st.x.a"), "");
    cr_expect_str_eq(importer_subject(import, "st.x.a"), "pre.st.x.a");
    import++;
    cr_expect_str_eq(exporter_pattern(import, "x.1.*"), "w.*.1");
    cr_expect_str_eq(exporter_pattern(import, "x.>"), "w.*.*");
    cr_expect_str_eq(importer_subject(import, "w.a.b"), "x.b.a");
    cr_expect_eq(imports_of("B", IMPORT_STREAM)->count, 3);
    cr_expect_eq(imports_of("B", IMPORT_SERVICE)->count, 0);
}

Test(imports, service_import_has_response_settings, .fini = end)
{
    const struct import *import;

    cr_assert_not_null(
        build_auth(EXPORTER
                   "{service: a}, {service: \"b.*\", response: chunked, threshold: 1m}" IMPORTER
                   "{service: {account: A, subject: a}},"
                   "{service: {account: A, subject: \"b.*\"}, to: \"my.$1.b\", share: true}" END),
        "%s", complaints);
    import = imports_of("B", IMPORT_SERVICE)->items;
    cr_expect_eq(import->response, RESPONSE_SINGLE);
    cr_expect_eq(import->threshold_ns, 120000000000);
    cr_expect_not(import->shares);
    import++;
    cr_expect_eq(import->response, RESPONSE_STREAM);
    cr_expect_eq(import->threshold_ns, 60000000000);
    cr_expect(import->shares);
    cr_expect_str_eq(exporter_pattern(import, "my.x.b"), "b.x");
}

Test(imports, private_export_overrides_a_public_wildcard, .fini = end)
{
    cr_expect_null(build_auth(EXPORTER "{service: \"*\"}, {service: s, accounts: [C]}" IMPORTER
                                       "{service: {account: A, subject: s}}" END));
    cr_expect_null(build_auth(EXPORTER "{service: s, accounts: [C]}, {service: \"*\"}" IMPORTER
                                       "{service: {account: A, subject: s}}" END));
    cr_expect_not_null(build_auth(EXPORTER "{service: s, accounts: [C]}, {service: \"*\"}" IMPORTER
                                           "{service: {account: A, subject: t}}" END));
}

Test(imports, import_without_matching_export_is_rejected, .fini = end)
{
    cr_expect(is_refused(
        EXPORTER "{stream: foo}" IMPORTER "{stream: {account: A, subject: \"st.>\"}}" END,
        "1:67: Error adding stream import \"st.>\": stream import not authorized"));
    cr_expect(is_refused(
        EXPORTER "{stream: \"st.*\"}" IMPORTER "{stream: {account: A, subject: \"st.>\"}}" END,
        "1:70: Error adding stream import \"st.>\": stream import not authorized"));
    cr_expect(is_refused(EXPORTER "{service: s, accounts: [C]}" IMPORTER
                                  "{service: {account: A, subject: s}}" END,
                         "1:81: Error adding service import \"s\": service import not authorized"));
    cr_expect(is_refused(EXPORTER IMPORTER "{stream: {account: X, subject: s}}" END,
                         "1:54: \"X\" account not defined for stream import"));
    cr_expect(is_refused(EXPORTER "{stream: s, accounts: [X]}" IMPORTER END,
                         "1:50: \"X\" account not defined for stream export"));
    cr_expect_not_null(build_auth(EXPORTER "{service: s, accounts: [B, C]}" IMPORTER
                                           "{service: {account: A, subject: s}}" END));
}

Test(imports, invalid_exports_and_imports_are_rejected, .fini = end)
{
    static const struct {
        const char *exports;
        const char *imports;
        const char *complaint;
    } cases[] = {
        {"{stream: s}", "{stream: {account: A, subject: s}, prefix: p, to: t}",
         "Stream import can not have a 'prefix' and a 'to' property"},
        {"{stream: s}", "{stream: {account: A, subject: s}, prefix: \"p.*\"}",
         "stream import prefix can not contain wildcard tokens"},
        {"{service: s}", "{service: {account: A, subject: s}, prefix: p}",
         "a service import cannot have a 'prefix'; use 'to'"},
        {"{stream: \"s.*.*\"}", "{stream: {account: A, subject: \"s.*.*\"}, to: \"x.$1\"}",
         "Error adding stream import \"s.*.*\": invalid mapping destination: not using all of the "
         "token wildcard(s) in x.$1"},
        {"{stream: s}",
         "{stream: {account: A, subject: s}}, {stream: {account: A, subject: s}, prefix: p}",
         "Error adding stream import \"s\": stream import already exists"},
        {"{service: s}, {service: t}",
         "{service: {account: A, subject: s}, to: x}, {service: {account: A, subject: t}, to: x}",
         "Error adding service import \"t\": service import already exists"},
        {"{stream: s}", "{stream: {account: A}}", "Expect an account name and a subject"},
        {"{stream: s}", "{stream: s}",
         "stream: expected a map with an account and a subject, but got a string"},
        {"{stream: s}", "s", "imports: expected a map for each, but got a string"},
        {"{stream: s}", "{prefix: s}", "imports: expected a stream or a service"},
        {"{stream: s}", "{stream: {account: A, subject: s}, bogus: 1}", "unknown field \"bogus\""},
        {"{stream: \"a..b\"}", "", "stream: \"a..b\" is not a valid subject"},
        {"{stream: s, service: s}", "", "Detected service but already saw a stream"},
        {"{stream: s, response: single}", "", "Detected response directive on non-service"},
        {"{service: s, response: bogus}", "",
         "Unknown response type: expected single, stream or chunked"},
        {"{service: s, threshold: 2}", "",
         "threshold: expected how long to wait, such as \"2m\", but got an integer"},
        {"{stream: s.*, account_token_position: 2}", "",
         "account_token_position: not supported by natter-node: export a separate subject"},
        {"{accounts: [B]}", "", "exports: expected a stream or a service"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char text[600];

        snprintf(text, sizeof text, EXPORTER "%s" IMPORTER "%s" END, cases[i].exports,
                 cases[i].imports);
        cr_expect_null(build_auth(text));
        cr_expect_not_null(strstr(complaints, cases[i].complaint), "%s: %s", cases[i].complaint,
                           complaints);
        cr_expect_eq(strncmp(complaints, "1:", 2), 0, "%s", complaints);
    }
}

#define A_AND_B(of_a, of_b)                                                                        \
    "accounts { A { exports: [{stream: \">\"}], imports: [{stream: {account: B, subject: " of_a    \
    "}}] }, B { exports: [{stream: \">\"}], imports: [{stream: {account: A, subject: " of_b        \
    "}}] } }"

Test(imports, import_cycles_are_rejected, .fini = end)
{
    cr_expect_null(build_auth(A_AND_B("\"a.>\"", "\"a.b\"")));
    cr_expect_not_null(strstr(complaints, "A: a stream import forms a cycle"), "%s", complaints);
    cr_expect_not_null(build_auth(A_AND_B("\"a.>\"", "\"b.>\"")), "%s", complaints);
}

Test(imports, mistake_in_the_accounts_of_an_export_does_not_make_it_public)
{
    cr_expect(is_refused_with(EXPORTER "{ stream: a, accounts: C }" IMPORTER END,
                              "accounts: expected an array"));
    cr_expect(is_refused_with(EXPORTER "{ stream: a, acounts: [C] }" IMPORTER END,
                              "unknown field \"acounts\""));
}

Test(imports, only_a_service_export_can_allow_traces)
{
    cr_expect(is_refused_with(EXPORTER "{ stream: a, allow_trace: true }" IMPORTER END,
                              "allow_trace directive on non-service"));
    cr_expect(is_refused_with(EXPORTER "{ service: a, allow_trace: 1 }" IMPORTER END,
                              "allow_trace: expected true or false"));
}

Test(imports, malformed_lists_are_errors)
{
    cr_expect(is_refused_with("accounts { A { exports { stream: a } } }", "expected an array"));
    cr_expect(is_refused_with(EXPORTER "a" IMPORTER END, "expected a map for each"));
    cr_expect(is_refused_with(EXPORTER "{ stream: a }" IMPORTER
                                       "{ stream { account: A, subject: a, to: b } }" END,
                              "unknown field \"to\""));
}
