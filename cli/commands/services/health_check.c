#include "cli/commands/services/health_check.h"

#include "cli/base/escape.h"
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "lib/base/clock.h"
#include "lib/base/text_file.h"
#include "lib/base/utf8.h"

#include <stdio.h>

#define OUTPUT_SIZE HEALTH_CHECK_OUTPUT_SIZE
#define HTTP_TOO_MANY_REQUESTS 429

/* The first failing check gives the instance its reason. */
static void tell_service(const struct health_checks *all)
{
    bool was_failing = *all->service->failure != '\0';
    const char *reason = "";
    bool has_warning = false;

    for (size_t i = 0; i < all->count && *reason == '\0'; i++) {
        reason = all->items[i].failure;
        has_warning |= all->items[i].has_warning;
    }
    micro_service_set_check(all->service, reason, has_warning);
    if (*reason != '\0' && !was_failing)
        report_error("the check of %s fails: %s", all->label, reason);
    else if (*reason == '\0' && was_failing)
        report_notice("the check of %s passes", all->label);
}

/* <failure> is empty if the run has passed. <is_mild>: Consul would take it for a warning. */
static void finish_run(struct checker *checker, const char *failure, bool is_mild)
{
    const struct health_check *c = &checker->check;
    struct health_checks *all = checker->all;
    bool has_warning = is_mild && c->allows_warning;
    bool has_passed = has_warning || *failure == '\0';

    if (!checker->has_result && !has_passed && clock_now_ns() < all->patience_ns) {
        loop_set_timer(&checker->timer, loop_after(INTERRUPT_POLL_MS));
        return;
    }
    checker->failure_count = has_passed ? 0 : checker->failure_count + 1;
    if (!checker->has_result || has_passed || checker->failure_count >= c->failures) {
        snprintf(checker->failure, OUTPUT_SIZE, "%s", has_passed ? "" : failure);
        checker->has_warning = has_warning;
        all->awaited_count -= !checker->has_result;
        checker->has_result = true;
        tell_service(all);
    }
    loop_set_timer(&checker->timer, loop_after(c->interval_ms));
}

static void on_response(struct transfer *t)
{
    /* The final status decides, even if the body never ends. */
    CURLcode code = t->status / 100 == 2 || t->status >= 400 ? CURLE_OK : t->code;
    char failure[OUTPUT_SIZE] = "";

    if (code == CURLE_COULDNT_CONNECT)
        snprintf(failure, OUTPUT_SIZE, "cannot connect");
    else if (code == CURLE_OPERATION_TIMEDOUT)
        snprintf(failure, OUTPUT_SIZE, "no answer in time");
    else if (code != CURLE_OK)
        snprintf(failure, OUTPUT_SIZE, "%s", libcurl.easy_strerror(code));
    else if (!t->only_connects && t->status / 100 != 2)
        snprintf(failure, OUTPUT_SIZE, "HTTP status %ld", t->status);
    finish_run(t->arg, failure, t->status == HTTP_TOO_MANY_REQUESTS);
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
static void on_command_done(struct shell_command *command)
{
    char failure[OUTPUT_SIZE];

    snprintf(failure, sizeof failure, "%s", command->error);
    if (*failure != '\0')
        write_first_line(buffer_bytes(&command->output), failure);
    finish_run(command->arg, failure, command->exit_status == 1);
}

static void start_run(struct ev_loop *, ev_timer *timer, int)
{
    struct checker *checker = timer->data;
    const struct health_check *c = &checker->check;

    if (c->tcp == NULL && c->url == NULL) {
        if (!shell_command_start(&checker->command))
            on_command_done(&checker->command);
        return;
    }
    checker->transfer = (struct transfer){
        .url = c->tcp != NULL ? c->tcp : c->url,
        .only_connects = c->tcp != NULL,
        .follows_redirects = true,
        .is_fresh = true,
        .closes = true,
        .skips_verify = c->skips_verify,
        .ca_file = c->ca_file,
        /* That file applies to all checks, and others may have public certificates. */
        .trusts_system_cas = c->ca_file != NULL,
        .timeout_ms = c->timeout_ms,
        .on_done = on_response,
        .arg = checker};
    transfer_start(&checker->transfer);
}

void health_checks_start(struct health_checks *checks, struct micro_service *service)
{
    checks->service = service;
    checks->patience_ns = loop_after(checks->patience_ms);
    checks->awaited_count = checks->count;
    for (size_t i = 0; i < checks->count; i++) {
        struct checker *checker = &checks->items[i];

        checker->all = checks;
        checker->command =
            (struct shell_command){.command = checker->check.command,
                                   .program = checker->check.program,
                                   .timeout_ms = checker->check.timeout_ms,
                                   .on_done = on_command_done,
                                   .arg = checker,
                                   .output.max = (size_t)2 * OUTPUT_SIZE}; /* so that a cut shows */
        ev_init(&checker->timer, start_run);
        checker->timer.data = checker;
        loop_set_timer(&checker->timer, 0);
    }
}

void health_checks_stop(struct health_checks *checks)
{
    for (size_t i = 0; i < checks->count; i++) {
        ev_timer_stop(loop_get(), &checks->items[i].timer);
        transfer_fini(&checks->items[i].transfer);
        shell_command_fini(&checks->items[i].command);
    }
}
