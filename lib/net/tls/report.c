#include "lib/net/tls/report.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/metrics.h"
#include "lib/net/tls/context.h"

#include <assert.h>
#include <stdio.h>

#define NAME_SIZE 96

void tls_report_begin(struct tls_report *report, bool is_loaded)
{
    report->count = 0;
    report->is_stale = !is_loaded;
    report->refused += !is_loaded;
}

void tls_report_add(struct tls_report *report, const char *port, const struct tls_context *context)
{
    if (context == NULL)
        return;
    uint64_t expires_s = tls_context_expires(context);

    assert(report->count < TLS_REPORT_PORTS_MAX);
    report->certificates[report->count].port = port;
    report->certificates[report->count++].expires_s = expires_s;
    if (expires_s * CLOCK_NS_PER_SEC <= clock_wall_ns()) {
        log_event(LOG_WARN, "tls.expired",
                  "for=%s reason=\"the certificate, or one that signed it, has expired: renew it\"",
                  port);
    }
}

void tls_report_write(const struct tls_report *report, const char *prefix, struct buffer *out)
{
    char name[NAME_SIZE];

    snprintf(name, sizeof name, "%scertificates_refused_total", prefix);
    metrics_put_single(out, name, "counter",
                       "Failed certificate reloads; the old ones stay in use.", report->refused);
    snprintf(name, sizeof name, "%scertificates_stale", prefix);
    metrics_put_single(out, name, "gauge",
                       "1 while old certificates are in use because the last reload failed.",
                       report->is_stale);
    snprintf(name, sizeof name, "%scertificate_expiry_time_seconds", prefix);
    metrics_put_head(out, name, "gauge",
                     "Earliest expiry in the certificate chain of a port, as Unix time.");
    for (size_t i = 0; i < report->count; i++) {
        buffer_put_str(out, name);
        metrics_put_label(out, "{port=", report->certificates[i].port);
        buffer_printf(out, "} %llu\n", (unsigned long long)report->certificates[i].expires_s);
    }
}
