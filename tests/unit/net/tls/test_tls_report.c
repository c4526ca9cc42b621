#include "lib/net/tls/report.h"

#include <criterion/criterion.h>
#include <string.h>

static const char *text_of(const struct tls_report *report)
{
    static char text[4096];
    struct buffer out;

    buffer_init(&out, sizeof text - 1);
    tls_report_write(report, "a_", &out);
    memcpy(text, buffer_bytes(&out).data, out.len);
    text[out.len] = '\0';
    buffer_fini(&out);
    return text;
}

Test(tls_report, reports_failed_reloads)
{
    struct tls_report report = {0};

    tls_report_begin(&report, true);
    tls_report_add(&report, "nobody", NULL);
    cr_expect_not_null(strstr(text_of(&report), "\na_certificates_stale 0\n"));
    cr_expect_null(strstr(text_of(&report), "nobody"));
    tls_report_begin(&report, false);
    tls_report_begin(&report, false);
    cr_expect_not_null(strstr(text_of(&report), "\na_certificates_stale 1\n"));
    tls_report_begin(&report, true);
    cr_expect_not_null(strstr(text_of(&report), "\na_certificates_stale 0\n"));
    cr_expect_not_null(strstr(text_of(&report), "\na_certificates_refused_total 2\n"));
}

Test(tls_report, reports_when_certificates_expire)
{
    const struct tls_report report = {.certificates = {{"clients", 7}, {"routes", 8}}, .count = 2};

    cr_expect_not_null(strstr(text_of(&report),
                              "a_certificate_expiry_time_seconds{port=\"clients\"} 7\n"
                              "a_certificate_expiry_time_seconds{port=\"routes\"} 8\n"));
}
