#include "lib/settings/reloader.h"

#include "lib/base/log.h"
#include "lib/base/service_notify.h"
#include "lib/settings/settings_main.h"

#include <string.h>

static const struct process_settings *process_of(const struct reloader *reloader,
                                                 const struct settings *settings)
{
    return (const void *)((const char *)settings->options + reloader->setup.process_offset);
}

/* --- on the thread ---------------------------------------------------------------------------- */

static void log_problem(void *, bool is_error, const char *line)
{
    log_event(is_error ? LOG_ERROR : LOG_WARN, "reload.warning", "reason=\"%s\"", line);
}

/* Changes are logged on the loop, so that they apply to whatever the server does after these lines. */
static void keep_change(void *changes, const struct settings_change *change)
{
    buffer_printf(changes, "%d%s%c%s%c%s%c", change->needs_restart, change->name, '\0',
                  change->from, '\0', change->to, '\0');
}

static void read_settings(struct reloader *reloader)
{
    const struct settings *running = *reloader->setup.running;

    buffer_init(&reloader->changes, SIZE_MAX);
    /* Note the state of the files first, so that a change during the reading causes another reload. */
    settings_watch(running, &reloader->watch);
    reloader->fresh = settings_reload(
        running, &(struct settings_listener){
                     .problem = log_problem, .change = keep_change, .arg = &reloader->changes});
    if (reloader->fresh == nullptr)
        return;
    settings_watch_new(running, reloader->fresh, &reloader->watch);
    reloader->has_changed = !settings_are_equal(running, reloader->fresh);
}

static void *run_thread(void *arg)
{
    struct reloader *reloader = arg;

    settings_free(reloader->unused);
    reloader->unused = nullptr;
    if (reloader->reads)
        read_settings(reloader);
    ev_async_send(reloader->setup.loop, &reloader->done);
    return nullptr;
}

/* --- on the loop ------------------------------------------------------------------------------ */

/* Gives the thread the work that there is, unless it is busy. */
static void start_work(struct reloader *reloader)
{
    int error;

    if (reloader->has_thread || reloader->reads ||
        (!reloader->is_requested && reloader->unused == nullptr))
        return;
    if (reloader->is_requested) {
        reloader->is_requested = false;
        reloader->reads = true;
        reloader->begun++;
        file_watch_clear(&reloader->watch);
        service_notify_reloading();
    }
    error = pthread_create(&reloader->thread, nullptr, run_thread, reloader);
    reloader->has_thread = error == 0;
    if (reloader->has_thread || !reloader->reads)
        return;
    log_event(LOG_ERROR, "reload.no_thread", "reason=\"%s\"", strerror(error));
    settings_watch(*reloader->setup.running, &reloader->watch);
    ev_async_send(reloader->setup.loop, &reloader->done);
}

static void log_changes(const struct buffer *changes)
{
    for (struct bytes rest = buffer_bytes(changes); rest.len > 0 && !changes->has_failed;) {
        bool needs_restart = rest.data[0] == '1';
        const char *name = bytes_take_until(&rest, '\0').data + 1;
        const char *from = bytes_take_until(&rest, '\0').data;
        const char *to = bytes_take_until(&rest, '\0').data;

        log_event(needs_restart ? LOG_WARN : LOG_INFO,
                  needs_restart ? "reload.needs_restart" : "reload.changed",
                  "option=%s from=\"%s\" to=\"%s\"", name, from, to);
    }
}

static void end_reload(struct reloader *reloader)
{
    const struct reloader_setup *setup = &reloader->setup;
    struct settings *before = *setup->running;
    struct settings *fresh = reloader->fresh;
    bool is_applied;

    log_changes(&reloader->changes);
    buffer_fini(&reloader->changes);
    is_applied = fresh != nullptr && open_log(process_of(reloader, fresh)) &&
                 setup->apply(setup->arg, fresh, reloader->has_changed);
    if (fresh != nullptr)
        reloader->unused = *setup->running == fresh ? before : fresh;
    reloader->fresh = nullptr;
    reloader->reads = false;
    if (process_of(reloader, *setup->running)->reload_on_change)
        file_watch_resume(&reloader->watch);
    if (!is_applied)
        log_event(LOG_ERROR, "reload.failed", "reason=\"nothing was changed\"");
    service_notify_ready(is_applied ? "" : "The last reload was refused: see the log");
    setup->ended(setup->arg, reloader->begun, !is_applied);
}

static void join_thread(struct reloader *reloader)
{
    if (reloader->has_thread)
        pthread_join(reloader->thread, nullptr);
    reloader->has_thread = false;
}

static void on_done(struct ev_loop *, ev_async *done, int)
{
    struct reloader *reloader = done->data;

    join_thread(reloader);
    if (reloader->reads)
        end_reload(reloader);
    start_work(reloader);
}

static void on_files_changed(void *arg)
{
    struct reloader *reloader = arg;

    log_event(LOG_INFO, "reload.file_changed", "path=\"%s\"",
              (*reloader->setup.running)->command_line.config_path);
    reloader_request(reloader);
}

void reloader_begin(struct reloader *reloader, const struct reloader_setup *setup)
{
    *reloader = (struct reloader){.setup = *setup};
    ev_async_init(&reloader->done, on_done);
    reloader->done.data = reloader;
    ev_async_start(setup->loop, &reloader->done);
    file_watch_begin(&reloader->watch, setup->loop, FILE_WATCH_SECONDS, on_files_changed, reloader);
    if (process_of(reloader, *setup->running)->reload_on_change) {
        settings_watch(*setup->running, &reloader->watch);
        file_watch_resume(&reloader->watch);
    }
}

uint64_t reloader_request(struct reloader *reloader)
{
    uint64_t number = reloader->begun + 1;

    reloader->is_requested = true;
    start_work(reloader);
    return number;
}

void reloader_end(struct reloader *reloader)
{
    if (reloader->setup.loop == nullptr)
        return;
    join_thread(reloader);
    settings_free(reloader->unused);
    settings_free(reloader->fresh);
    buffer_fini(&reloader->changes);
    ev_async_stop(reloader->setup.loop, &reloader->done);
    file_watch_end(&reloader->watch);
    *reloader = (struct reloader){};
}
