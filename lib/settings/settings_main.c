#include "lib/settings/settings_main.h"

#include "lib/base/bytes.h"
#include "lib/base/log.h"
#include "lib/base/random.h"
#include "lib/base/secret.h"
#include "lib/base/system_file.h"
#include "lib/process/health_check.h"
#include "lib/process/signal_watch.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int send_signal(const struct settings_program *program, struct settings *settings)
{
    bool is_sent = signal_command_send(&settings->signal);

    if (!is_sent)
        fprintf(stderr, "%s: cannot send a signal to process %d: %s\n", program->name,
                (int)settings->signal.pid, strerror(errno));
    settings_free(settings);
    return is_sent ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int check_health(const struct settings_program *program, struct settings *settings)
{
    struct health_check check = {.base_path = ""};
    struct net_error reason;
    bool is_ready;

    program->describe_health_check(settings->options, &check);
    is_ready = health_check_run(&check, &reason);
    if (is_ready)
        printf("%s: ready\n", program->name);
    else
        fprintf(stderr, "%s: not ready: %s\n", program->name, reason.text);
    settings_free(settings);
    return is_ready ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* A failed write must not end the process, only return an error: to a closed pipe (SIGPIPE), or to a log file that has
 * reached its size limit, ulimit -f (SIGXFSZ). */
static void ignore_write_signals(void)
{
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);
}

int settings_main(const struct settings_program *program, int argc, char **argv,
                  int (*run)(struct settings *settings))
{
    enum settings_action action;
    struct settings *settings;
    unsigned char secret[BYTES_HASH_SECRET_BYTES];

    signal_watch_block();
    if (!system_file_open_standard()) {
        fprintf(stderr, "%s: cannot open /dev/null: %s\n", program->name, strerror(errno));
        return EXIT_FAILURE;
    }
    if (!random_secure(secret, sizeof secret)) {
        fprintf(stderr, "%s: cannot read random numbers from the system\n", program->name);
        return EXIT_FAILURE;
    }
    bytes_hash_set_secret(secret);
    settings = settings_read(program, argc, argv, stdout, stderr, &action);
    if (settings == NULL)
        return action == SETTINGS_EXIT_OK ? EXIT_SUCCESS : EXIT_FAILURE;
    if (action == SETTINGS_SEND_SIGNAL)
        return send_signal(program, settings);
    system_file_raise_limit();
    ignore_write_signals();
    if (action == SETTINGS_CHECK_HEALTH)
        return check_health(program, settings);
    signal_watch_exit_on_stop();
    return run(settings);
}

/* --- the log --- */

bool open_log(const struct process_settings *settings)
{
    struct log_options log = {.level = LOG_INFO,
                              .with_time = settings->logtime,
                              .in_utc = settings->logtime_utc,
                              .in_json = settings->log_format == LOG_FORMAT_JSON,
                              .path = settings->log_file};

    if (settings->debug)
        log.level = LOG_DEBUG;
    if (settings->trace)
        log.level = LOG_TRACE;
    if (log_open(&log))
        return true;
    log_event(LOG_ERROR, "log.failed", "reason=\"cannot open the log file %s: %s\"",
              settings->log_file, strerror(errno));
    return false;
}

void reopen_log(const struct process_settings *settings)
{
    bool is_open = open_log(settings);

    log_event(is_open ? LOG_INFO : LOG_ERROR, "log.reopened", "ok=%s", is_open ? "yes" : "no");
}

bool start_log(const struct process_settings *settings)
{
    if (!settings->core_memory)
        secret_keep_from_cores();
    if (!open_log(settings))
        return false;
    log_show_errors(true);
    log_start_writer();
    return true;
}
