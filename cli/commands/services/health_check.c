#include "cli/commands/services/health_check.h"

#include "cli/base/escape.h"
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/base/shell_command.h"
#include "cli/client/micro_service.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/base/text_file.h"
#include "lib/base/utf8.h"

#include <pthread.h>

#define OUTPUT_SIZE 200 /* of the text that says why a check fails */
#define HTTP_TOO_MANY_REQUESTS 429

struct checker {
    struct health_check check;
    char failure[OUTPUT_SIZE]; /* empty: it passes */
    bool has_warning;
};

static struct {
    const char *label;
    uint64_t patience_ms;
    pthread_barrier_t first_results;
    pthread_mutex_t lock; /* for the failures, and <is_failing> */
    struct checker checkers[HEALTH_CHECKS_MAX];
    bool is_failing;
} health = {.lock = PTHREAD_MUTEX_INITIALIZER};

bool health_check_is_target(const char *target)
{
    CURLU *url = curl_url();
    bool is_valid =
        url != NULL && curl_url_set(url, CURLUPART_URL, target, CURLU_GUESS_SCHEME) == CURLUE_OK;

    curl_url_cleanup(url);
    return is_valid;
}

/* This function and the next return true if the failure is one that Consul takes for a warning. libcurl limits the time
 * for TCP and HTTP, including DNS. */
static bool check_network(const struct health_check *c, char failure[OUTPUT_SIZE])
{
    long http_status = 0;
    CURL *curl = curl_easy_init();
    CURLcode code;

    curl_easy_setopt(curl, CURLOPT_DEFAULT_PROTOCOL, "http");
    curl_easy_setopt(curl, CURLOPT_CONNECT_ONLY, (long)(c->tcp != NULL));
    curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 1L);
    curl_easy_setopt(curl, CURLOPT_MAXREDIRS, 10L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, c->skips_verify ? 0L : 1L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, c->skips_verify ? 0L : 2L);
    if (c->ca_file !=
        nullptr) /* it applies to all checks, and others may have public certificates */
        daemon_trust_system_cas(curl);
    code = daemon_transfer(curl, c->tcp != NULL ? c->tcp : c->url, c->ca_file, c->timeout_ms, NULL,
                           &http_status);
    curl_easy_cleanup(curl);
    /* The final status decides, even if the body never ends. */
    if (http_status / 100 == 2 || http_status >= 400)
        code = CURLE_OK;
    if (code == CURLE_COULDNT_CONNECT)
        snprintf(failure, OUTPUT_SIZE, "cannot connect");
    else if (code == CURLE_OPERATION_TIMEDOUT)
        snprintf(failure, OUTPUT_SIZE, "no answer in time");
    else if (code != CURLE_OK)
        snprintf(failure, OUTPUT_SIZE, "%s", curl_easy_strerror(code));
    else if (c->url != NULL && http_status / 100 != 2)
        snprintf(failure, OUTPUT_SIZE, "HTTP status %ld", http_status);
    return code == CURLE_OK && http_status == HTTP_TOO_MANY_REQUESTS;
}

/* Writes the first line of <output> that is not blank, if there is one. Tabs become spaces. */
static void write_first_line(struct bytes output, char failure[OUTPUT_SIZE])
{
    struct bytes line = {};
    struct buffer text;
    size_t len;

    while (line.len == 0 && output.len > 0)
        line = bytes_trim(text_take_line(&output));
    buffer_init(&text, SIZE_MAX);
    while (line.len > 0) {
        escape_put(&text, bytes_take_until(&line, '\t'));
        buffer_put_str(&text, line.len > 0 ? " " : "");
    }
    line = buffer_bytes(&text);
    len = line.len < OUTPUT_SIZE ? line.len : OUTPUT_SIZE - sizeof "...";
    while (!utf8_is_valid(bytes_of(line.data, len)))
        len--;
    if (len > 0)
        snprintf(failure, OUTPUT_SIZE, "%.*s%s", (int)len, line.data, len < line.len ? "..." : "");
    buffer_fini(&text);
}

/* The reason is the first line that the command has printed, or else how it has ended. */
static bool check_command(const struct health_check *c, char failure[OUTPUT_SIZE])
{
    int exit_status = 0;
    const struct shell_command command = {.command = c->command,
                                          .program = c->program,
                                          .timeout_ms = c->timeout_ms,
                                          .exit_status = &exit_status};
    struct buffer output;

    buffer_init(&output, (size_t)2 * OUTPUT_SIZE); /* so that a cut shows */
    if (!shell_command_run(&command, &output, failure))
        write_first_line(buffer_bytes(&output), failure);
    buffer_fini(&output);
    return exit_status == 1;
}

static bool passes(const struct health_check *c, char failure[OUTPUT_SIZE], bool *has_warning)
{
    *failure = '\0';
    *has_warning = (c->tcp != NULL || c->url != NULL ? check_network : check_command)(c, failure) &&
                   c->allows_warning;
    if (*has_warning)
        *failure = '\0';
    return *failure == '\0';
}

/* The first failing check gives the instance its reason. */
static void set_result(struct checker *checker, const char failure[OUTPUT_SIZE], bool has_warning)
{
    const char *reason = "";

    pthread_mutex_lock(&health.lock);
    memcpy(checker->failure, failure, OUTPUT_SIZE);
    checker->has_warning = has_warning;
    for (size_t i = 0; i < HEALTH_CHECKS_MAX && *reason == '\0'; i++) {
        reason = health.checkers[i].failure;
        has_warning |= health.checkers[i].has_warning;
    }
    micro_service_set_check(reason, has_warning);
    if (*reason != '\0' && !health.is_failing)
        report_error("the check of %s fails: %s", health.label, reason);
    else if (*reason == '\0' && health.is_failing)
        report_notice("the check of %s passes", health.label);
    health.is_failing = *reason != '\0';
    pthread_mutex_unlock(&health.lock);
}

/* <arg> is the thread's checker. */
static void *keep_checking(void *arg)
{
    struct checker *checker = arg;
    const struct health_check *c = &checker->check;
    uint64_t deadline_ns = clock_now_ns() + health.patience_ms * CLOCK_NS_PER_MS;
    char failure[OUTPUT_SIZE];
    uint64_t failures = 0;
    bool has_warning;

    while (!passes(c, failure, &has_warning) && clock_now_ns() < deadline_ns)
        nats_Sleep(INTERRUPT_POLL_MS);
    set_result(checker, failure, has_warning);
    pthread_barrier_wait(&health.first_results);
    for (;;) {
        /* nats_Sleep() overflows at 72 minutes. */
        nanosleep(&(struct timespec){c->interval_ms / 1000, c->interval_ms % 1000 * 1000000}, NULL);
        failures = passes(c, failure, &has_warning) ? 0 : failures + 1;
        if (failures == 0 || failures >= c->failures)
            set_result(checker, failure, has_warning);
    }
    return NULL;
}

bool health_checks_start(const char *label, const struct health_check *checks, size_t count,
                         uint64_t patience_ms)
{
    health.label = label;
    health.patience_ms = patience_ms;
    pthread_barrier_init(&health.first_results, NULL, (unsigned)count + 1);
    for (size_t i = 0; i < count; i++) {
        health.checkers[i].check = checks[i];
        if (pthread_create(&(pthread_t){0}, NULL, keep_checking, &health.checkers[i]) != 0)
            return report_error("cannot start a thread for a check of %s", label);
    }
    pthread_barrier_wait(&health.first_results);
    return true;
}

bool health_checks_fail(void)
{
    bool is_failing;

    pthread_mutex_lock(&health.lock);
    is_failing = health.is_failing;
    pthread_mutex_unlock(&health.lock);
    return is_failing;
}
