/* natter-lookupd: reads the settings, and runs a lookup daemon until a signal ends it.
 *
 *     SIGINT    stop                                       SIGHUP    reload the configuration
 *     SIGTERM   stop after drain_timeout; a second one     SIGUSR1   reopen the log file
 *               stops at once */
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/service_notify.h"
#include "lib/process/files.h"
#include "lib/process/signal_watch.h"
#include "lib/settings/reloader.h"
#include "lib/settings/settings_main.h"
#include "lookupd/server/server.h"
#include "lookupd/server/settings_table.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

struct control {
    struct ev_loop *loop;
    struct server server;
    struct settings *settings; /* the current ones */
    struct signal_watch signals;
    struct reloader reloader;
    ev_timer drain; /* stops the loop */
};

/* Writes the pid file and the ports file. False if the pid file cannot be written, which is logged. */
static bool write_files(const struct server *server)
{
    const struct options *options = server->options;
    bool has_tls = tls_is_configured(&options->tls);
    struct process_port ports[] = {
        {"cluster", tls_is_configured(&options->cluster_tls) ? "tls" : "nats", options->host,
         routes_port(&server->routes)},
        {"monitoring", has_tls && !options->http_no_tls ? "https" : "http", options->http_host,
         web_port(&server->web)},
        {"dns", "dns", options->dns_host, dns_port_number(server->dns)}};

    return process_files_write(&options->process.files, ports, sizeof ports / sizeof ports[0]);
}

/* --- reload ----------------------------------------------------------------------------------- */

/* The options name the pid and ports files, so remove the old files and write new ones. */
static bool apply_settings(void *arg, struct settings *fresh, bool)
{
    struct control *control = arg;
    bool is_taken;

    process_files_remove(&control->server.options->process.files);
    is_taken = server_set_options(&control->server, fresh->options);
    write_files(&control->server);
    if (is_taken) {
        control->settings = fresh;
        log_event(LOG_INFO, "reload.done", "nodes=%u", control->server.registry.member_count);
    }
    return is_taken;
}

static void on_reload_ended(void *arg, uint64_t, bool is_refused)
{
    struct server *server = &((struct control *)arg)->server;

    server->process.is_reload_refused = is_refused;
    if (is_refused) {
        server->process.reloads_refused++;
        server->process.reload_refused_wall_ns = clock_wall_ns();
    }
}

/* --- signals ---------------------------------------------------------------------------------- */

static void on_drained(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)timer;
    (void)events;
    ev_break(loop, EVBREAK_ALL);
}

/* Continues for drain_timeout after the first SIGTERM. Load balancers, such as the Services of Kubernetes, still send
 * requests for some seconds. */
static void end_on_signal(struct control *control, int number)
{
    double drain_seconds = (double)control->server.options->drain_timeout_ns / 1e9;
    bool was_stopping = control->server.process.is_stopping;

    if (number != SIGTERM || was_stopping)
        drain_seconds = 0;
    log_event(LOG_INFO, "lookupd.stopping", "signal=%d after_ms=%llu", number,
              (unsigned long long)(drain_seconds * 1000));
    service_notify_stopping((uint64_t)(drain_seconds * 1e9));
    control->server.process.is_stopping = true;
    ev_timer_stop(control->loop, &control->drain);
    ev_timer_set(&control->drain, drain_seconds, 0);
    ev_timer_start(control->loop, &control->drain);
}

static void on_signal(void *arg, int number)
{
    struct control *control = arg;

    if (number == SIGHUP) {
        reloader_request(&control->reloader);
    } else if (number == SIGUSR1) {
        reopen_log(&control->settings->options->process);
    } else if (number == SIGUSR2) { /* lame duck mode of a node: there are no clients to move */
        log_event(LOG_WARN, "lookupd.signal", "ignored=%d", number);
    } else {
        end_on_signal(control, number);
    }
}

/* --- running ---------------------------------------------------------------------------------- */

static int run_server(struct control *control)
{
    bool has_run = false;

    signal_watch_begin(&control->signals, control->loop, on_signal, control);
    ev_init(&control->drain, on_drained);
    reloader_begin(&control->reloader,
                   &(struct reloader_setup){.loop = control->loop,
                                            .running = &control->settings,
                                            .process_offset = offsetof(struct options, process),
                                            .apply = apply_settings,
                                            .ended = on_reload_ended,
                                            .arg = control});
    if (server_open(&control->server, control->loop, control->settings->options)) {
        signal_watch_add_stop(&control->signals);
        has_run = write_files(&control->server);
    }
    if (has_run) {
        log_show_errors(false);
        service_notify_ready("");
        ev_run(control->loop, 0);
        process_files_remove(&control->server.options->process.files);
    }
    ev_timer_stop(control->loop, &control->drain);
    signal_watch_end(&control->signals);
    server_close(&control->server);
    reloader_end(&control->reloader);
    return has_run ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int run(struct settings *settings)
{
    static struct control control;
    int status = EXIT_FAILURE;

    control.settings = settings;
    if (start_log(&settings->options->process)) {
        control.loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
        if (control.loop == NULL) {
            log_event(LOG_ERROR, "lookupd.failed", "reason=\"no event loop: %s\"", strerror(errno));
        } else {
            status = run_server(&control);
            ev_loop_destroy(control.loop);
        }
    }
    settings_free(control.settings);
    return status;
}

int main(int argc, char **argv)
{
    return settings_main(&lookupd_program, argc, argv, run);
}
