/* health_check: runs the health checks of a sidecar, and gives their result to micro_service.
 *
 * The instance passes while all of its checks pass. While a check runs, its previous result counts. A slow
 * check delays no other one. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_HEALTH_CHECK_H
#define NATTER_CLI_COMMANDS_SERVICES_HEALTH_CHECK_H

#include "cli/base/shell_command.h"
#include "cli/client/micro_service.h"
#include "cli/query/transfer.h"

#define HEALTH_CHECK_OUTPUT_SIZE 200 /* of the text that says why a check fails */
#define HEALTH_CHECKS_MAX 32         /* of one instance */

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

/* Set <check>, and leave the rest zero. */
struct checker {
    struct health_check check;
    struct health_checks *all;
    char failure[HEALTH_CHECK_OUTPUT_SIZE]; /* empty: it passes */
    bool has_warning;
    bool has_result;
    uint64_t failure_count; /* in a row */
    ev_timer timer;
    struct transfer transfer;
    struct shell_command command;
};

/* Set the first four members, and leave the others zero. */
struct health_checks {
    const char *label; /* for the changes that are reported on standard error */
    struct checker *items;
    size_t count;
    int64_t patience_ms; /* a check is repeated for so long before its first result is a failure */

    struct micro_service *service;
    uint64_t patience_ns;
    size_t awaited_count; /* of checks without a result */
};

/* Neither argument may move until health_checks_stop(). */
void health_checks_start(struct health_checks *checks, struct micro_service *service);
void health_checks_stop(struct health_checks *checks);

#endif
