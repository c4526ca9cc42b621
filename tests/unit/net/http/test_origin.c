/* Web pages that may open a WebSocket or change something. */
#include "lib/net/http/origin.h"

#include <criterion/criterion.h>

/* <origin> is NULL for a request without that header. */
static bool allows(const struct origin_policy *policy, const char *host, const char *origin)
{
    struct http_request request = {.headers = {{bytes_of_str("Host"), bytes_of_str(host)},
                                               {bytes_of_str("Origin"), bytes_of_str("")}},
                                   .header_count = origin == NULL ? 1 : 2};

    if (origin != NULL)
        request.headers[1].value = bytes_of_str(origin);
    return origin_is_allowed(policy, &request);
}

Test(origin, all_origins_are_allowed_without_a_policy)
{
    const struct origin_policy none = {0};

    cr_expect(allows(&none, "a", "https://evil.example"));
    cr_expect(allows(&none, "a", "null"));
}

Test(origin, request_without_an_origin_is_allowed)
{
    const struct origin_policy policy = {.is_same = true, .allowed = "https://a"};

    cr_expect(allows(&policy, "a", NULL));
}

Test(origin, same_origin_needs_the_same_host_and_port)
{
    const struct origin_policy plain = {.is_same = true};
    const struct origin_policy encrypted = {.is_same = true, .is_encrypted = true};

    cr_expect(allows(&plain, "A.example", "http://a.EXAMPLE"));
    cr_expect(allows(&plain, "a.example:80", "http://a.example/page"));
    cr_expect(allows(&encrypted, "a.example", "https://a.example"));
    cr_expect(allows(&plain, "[::1]:8080", "http://[::1]:8080"));
    cr_expect_not(allows(&plain, "a.example", "https://a.example")); /* port 443, not 80 */
    cr_expect_not(allows(&plain, "a.example", "http://b.example"));
    cr_expect_not(allows(&plain, "a.example:8080", "http://a.example"));
    cr_expect_not(allows(&plain, "a.example", "null"));
    cr_expect_not(allows(&plain, "a.example", ""));
}

Test(origin, listed_origins_are_allowed)
{
    const struct origin_policy policy = {.allowed = "https://a.example http://b.example:8080"};

    cr_expect(allows(&policy, "x", "https://a.example:443"));
    cr_expect(allows(&policy, "x", "http://b.example:8080"));
    cr_expect_not(allows(&policy, "x", "http://a.example:443"));
    cr_expect_not(allows(&policy, "x", "http://b.example"));
    cr_expect_not(allows(&policy, "x", "https://a.example.evil"));
}

Test(origin, wildcard_covers_only_names_below_its_domain)
{
    const struct origin_policy policy = {.allowed = "https://*.a.example"};
    const char *others[] = {"https://a.example",
                            "https://.a.example",
                            "https://evila.example",
                            "https://b.a.example.evil",
                            "http://b.a.example:443",
                            "https://b.a.example:8443",
                            "https://evil/b.a.example",
                            "https://*.b.a.example",
                            "https://a",
                            "null"};

    cr_expect(allows(&policy, "x", "https://b.a.example"));
    cr_expect(allows(&policy, "x", "https://c.B.A.example:443"));
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        cr_expect_not(allows(&policy, "x", others[i]), "%s", others[i]);
}

Test(origin, apps_have_schemes_of_their_own)
{
    const struct origin_policy policy = {.allowed = "capacitor://localhost chrome-extension://abc"};

    cr_expect(allows(&policy, "x", "capacitor://localhost"));
    cr_expect(allows(&policy, "x", "chrome-extension://abc"));
    cr_expect_not(allows(&policy, "x", "http://localhost"));
}

Test(origin, both_conditions_must_hold)
{
    const struct origin_policy policy = {.is_same = true, .allowed = "http://a http://b"};

    cr_expect(allows(&policy, "a", "http://a"));
    cr_expect_not(allows(&policy, "a", "http://b"));
    cr_expect_not(allows(&policy, "c", "http://c"));
}

Test(origin, list_entries_must_be_urls)
{
    cr_expect_null(origin_check("https://a.example:8443/app"));
    cr_expect_not_null(origin_check("a.example"));
    cr_expect_not_null(origin_check("https://"));
    cr_expect_not_null(origin_check("https://a b"));
    cr_expect_not_null(origin_check("https://*"));
    cr_expect_not_null(origin_check("https://*."));
    cr_expect_not_null(origin_check("https://*a.example"));
    cr_expect_not_null(origin_check("https://a.*.example"));
}

/* NULL leaves a header out. */
static bool is_own(const char *site, const char *origin, const char *host)
{
    struct http_request request = {.headers = {{bytes_of_str("Host"), bytes_of_str(host)}},
                                   .header_count = 1};

    if (site != NULL)
        request.headers[request.header_count++] =
            (struct http_header){bytes_of_str("Sec-Fetch-Site"), bytes_of_str(site)};
    if (origin != NULL)
        request.headers[request.header_count++] =
            (struct http_header){bytes_of_str("Origin"), bytes_of_str(origin)};
    return origin_is_own(&request);
}

Test(origin, programs_and_own_pages_may_change_something)
{
    cr_expect(is_own(NULL, NULL, "a:4161"));
    cr_expect(is_own("none", NULL, "a:4161"));
    cr_expect(is_own("same-origin", "http://a:4161", "a:4161"));
    cr_expect(is_own("same-origin", "https://a", "10.0.0.7"), "a proxy has changed the host");
    cr_expect(is_own(NULL, "http://A:4161", "a:4161"));
    cr_expect(is_own(NULL, "https://a", "a"), "behind a proxy that removes the encryption");
}

Test(origin, foreign_pages_may_not_change_anything)
{
    cr_expect_not(is_own("cross-site", "http://a:4161", "a:4161"));
    cr_expect_not(is_own("same-site", "http://a:4161", "a:4161"));
    cr_expect_not(is_own("cross-site", NULL, "a:4161"));
    cr_expect_not(is_own("", NULL, "a:4161"));
    cr_expect_not(is_own(NULL, "http://evil.example:4161", "a:4161"));
    cr_expect_not(is_own(NULL, "http://a:8080", "a:4161"));
    cr_expect_not(is_own(NULL, "http://a", "a:4161"));
    cr_expect_not(is_own(NULL, "null", "a:4161"));
    cr_expect_not(is_own(NULL, "http://a:4161", ""));
}
