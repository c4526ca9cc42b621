/* natter-node: reads the settings, and runs a node until a signal ends it.
 *
 *     SIGINT    stop                                       SIGHUP    reload the configuration
 *     SIGTERM   drain for drain_timeout, then stop; the    SIGUSR1   reopen the log file
 *               second one stops at once. Ignored in       SIGUSR2   start lame duck mode
 *               lame duck mode */
#include "lib/base/log.h"
#include "lib/base/service_notify.h"
#include "lib/process/files.h"
#include "lib/process/signal_watch.h"
#include "lib/settings/settings_main.h"
#include "node/runtime/lame_duck.h"
#include "node/runtime/node.h"
#include "node/runtime/ports_file.h"
#include "node/runtime/reload.h"
#include "node/runtime/settings/settings_table.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

struct node_process {
    struct node node;
    struct lame_duck lame_duck;
    struct signal_watch signals;
};

/* --- signals --------------------------------------------------------------------------------- */

/* Tells systemd how long the node takes to stop: <more_ns>, and write_deadline for each step of node_leave(). */
static void notify_stopping(struct node *node, int64_t more_ns)
{
    service_notify_stopping((uint64_t)(more_ns + 3 * node->options->write_deadline_ns));
}

static void end_on_signal(struct node_process *process, int number)
{
    const struct lame_duck *duck = &process->lame_duck;
    const struct options *options = process->node.options;

    if (number == SIGTERM && duck->is_on && !duck->is_drain) {
        log_event(LOG_INFO, "node.lame_duck", "ignored=SIGTERM");
        signal_watch_ignored(&process->signals);
    } else if (number == SIGTERM && options->drain_timeout_ns > 0 && !duck->is_on &&
               !process->node.is_leaving) {
        notify_stopping(&process->node, options->drain_timeout_ns);
        lame_duck_drain(&process->lame_duck, &process->node);
    } else {
        log_event(LOG_INFO, "node.stopping", "signal=%d", number);
        notify_stopping(&process->node, 0);
        if (process->node.is_leaving)
            node_leave_at_once(&process->node);
        lame_duck_stop(&process->lame_duck);
        node_leave(&process->node);
    }
}

static void begin_lame_duck(struct node_process *process)
{
    notify_stopping(&process->node, process->node.options->lame_duck_duration_ns);
    lame_duck_begin(&process->lame_duck, &process->node);
}

static void on_signal(void *arg, int number)
{
    struct node_process *process = arg;

    if (number == SIGHUP)
        reloader_request(&process->node.reloader);
    else if (number == SIGUSR1)
        reopen_log(&process->node.options->process);
    else if (number == SIGUSR2)
        begin_lame_duck(process);
    else
        end_on_signal(process, number);
}

/* --- running a node -------------------------------------------------------------------------- */

static int run_node(struct node_process *process, struct settings *settings)
{
    struct node *node = &process->node;
    bool is_ready = node_init(node, settings->options);
    bool has_run = false;

    node->settings = settings;
    if (!is_ready) {
        log_event(LOG_ERROR, "node.failed", "reason=\"%s\"", strerror(errno));
        return EXIT_FAILURE;
    }
    signal_watch_begin(&process->signals, node->workers[0].loop, on_signal, process);
    reload_begin(node);
    if (node_start(node)) {
        signal_watch_add_stop(&process->signals);
        has_run = ports_file_write(node);
    }
    if (has_run) {
        log_show_errors(false);
        service_notify_ready("");
        node_run(node);
        process_files_remove(&node->options->process.files);
    }
    lame_duck_stop(&process->lame_duck);
    signal_watch_end(&process->signals);
    node_stop(node);
    return has_run ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int run(struct settings *settings)
{
    static struct node_process process;
    int status;

    if (!start_log(&settings->options->process)) {
        settings_free(settings);
        return EXIT_FAILURE;
    }
    status = run_node(&process, settings);
    node_fini(&process.node);
    settings_free(process.node.settings); /* a reload may have replaced <settings> */
    return status;
}

int main(int argc, char **argv)
{
    return settings_main(node_program(), argc, argv, run);
}
