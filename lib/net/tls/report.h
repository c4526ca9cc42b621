/* tls_report: the state of a program's certificates, as metrics (lib/base/metrics.h).
 *
 * Reports when each certificate expires, and whether a reload failed so that old certificates are still in use.
 *
 * Ownership  Keeps the names of ports, which must be constants.
 * Threads    One.
 * Limits     TLS_REPORT_PORTS_MAX. */
#ifndef NATTER_LIB_NET_TLS_REPORT_H
#define NATTER_LIB_NET_TLS_REPORT_H

#include "lib/base/buffer.h"

#define TLS_REPORT_PORTS_MAX 10

struct tls_context;

struct tls_report {
    struct {
        const char *port;   /* "clients" */
        uint64_t expires_s; /* seconds since 1970; see tls_context_expires() */
    } certificates[TLS_REPORT_PORTS_MAX];
    size_t count;
    uint64_t refused; /* failed reloads since the start */
    bool is_stale;    /* the last reload failed */
};

/* Call this after each reload; <is_loaded> says whether it succeeded. Then add each port again. */
void tls_report_begin(struct tls_report *report, bool is_loaded);

/* Adds the certificate of <port>, and logs a warning if it has expired. Ignores a NULL <context>: the port has no
 * TLS. */
void tls_report_add(struct tls_report *report, const char *port, const struct tls_context *context);

/* Appends the metrics. Their names start with <prefix>, "natter_". */
void tls_report_write(const struct tls_report *report, const char *prefix, struct buffer *out);

#endif
