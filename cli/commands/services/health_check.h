/* health_check: runs the health checks of a sidecar, and gives their result to micro_service.
 *
 * The instance passes while all of its checks pass. While a check runs, its previous result counts.
 *
 * Threads   Each check has a thread until the process ends, so a slow check delays no other one. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_HEALTH_CHECK_H
#define NATTER_CLI_COMMANDS_SERVICES_HEALTH_CHECK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HEALTH_CHECKS_MAX 32 /* of one instance */

/* Exactly one of the first four members is not NULL. */
struct health_check {
    const char *tcp;      /* "host:port", which must accept a connection */
    const char *url;      /* a GET must get a status of 200 to 299, after any redirects */
    const char *command;  /* for the shell; it must exit with status 0 */
    char *const *program; /* the same without a shell: a name and arguments, and then NULL */
    const char *ca_file;  /* for <url>; NULL: the system's CAs */
    bool skips_verify;    /* <url> may have any certificate */
    bool allows_warning;  /* HTTP status 429 and exit status 1 pass with a warning */
    uint32_t failures;    /* in a row, until a passing check counts as failed; 0 is like 1 */
    int64_t interval_ms;  /* from the end of one run to the start of the next */
    int64_t timeout_ms;
};

/* What the URL of a check must be, for error messages. */
#define HEALTH_CHECK_URL_RULES                                                                     \
    "a valid URL with a host; write a space as %20, and @ in a password as %40"

/* Whether libcurl can parse <target> as the <url> or <tcp> of a check. Otherwise that check could never pass. */
bool health_check_is_target(const char *target);

/* Starts up to HEALTH_CHECKS_MAX checks, and waits until each has its first result. A check is repeated for up to
 * <patience_ms> before that result is a failure. Changes are reported on standard error, with <label>. Call it once,
 * after curl_global_init(). All texts must live as long as the process. Returns false if a thread cannot be started,
 * after reporting that; then end the process. */
bool health_checks_start(const char *label, const struct health_check *checks, size_t count,
                         uint64_t patience_ms);

/* Whether a check fails at the moment. Any thread. */
bool health_checks_fail(void);

#endif
