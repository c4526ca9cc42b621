#include "lib/process/file_watch.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define CHECK_SECONDS 0.002

static struct ev_loop *loop;
static struct file_watch watch;
static struct tls_settings settings;
static char folder[] = "/tmp/natter-watch-XXXXXX";
static unsigned reports;

static void on_changed(void *arg)
{
    (void)arg;
    reports++;
    ev_break(loop, EVBREAK_ALL);
}

static void run_command(const char *text)
{
    char line[512];

    snprintf(line, sizeof line, "cd %s && %s", folder, text);
    cr_assert_eq(system(line), 0, "%s", text);
}

static char *path_to(const char *name)
{
    static char paths[4][64];
    static unsigned next;
    char *path = paths[next++ % 4];

    snprintf(path, sizeof paths[0], "%s/%s", folder, name);
    return path;
}

/* Like a secret mounted by Kubernetes: tls.crt -> ..data/tls.crt, ..data -> ..1 */
static void set_up(void)
{
    cr_assert_not_null(mkdtemp(folder));
    run_command(
        "mkdir ..1 ..2 && echo 1 >..1/tls.crt && echo 2 >..2/tls.crt && ln -s ..1 ..data && "
        "ln -s ..data/tls.crt tls.crt && echo a >tls.key");
    settings =
        (struct tls_settings){.cert_file = path_to("tls.crt"), .key_file = path_to("tls.key")};
    loop = ev_loop_new(EVFLAG_AUTO);
    file_watch_begin(&watch, loop, CHECK_SECONDS, on_changed, NULL);
    file_watch_add_tls(&watch, &settings);
    file_watch_start(&watch);
}

static void tear_down(void)
{
    file_watch_end(&watch);
    ev_loop_destroy(loop);
    run_command("rm -rf ..1 ..2 ..data tls.* && rmdir \"$PWD\"");
}

TestSuite(file_watch, .init = set_up, .fini = tear_down, .timeout = 300);

static void expect_report_after(const char *after)
{
    unsigned before = reports;

    run_command(after);
    ev_run(loop, 0);
    cr_expect_eq(reports, before + 1);
}

static void stop_loop(struct ev_loop *in, ev_timer *timer, int events)
{
    (void)timer;
    (void)events;
    ev_break(in, EVBREAK_ALL);
}

static void run_for_checks(unsigned count)
{
    ev_timer timer;

    ev_timer_init(&timer, stop_loop, count * CHECK_SECONDS, 0);
    ev_timer_start(loop, &timer);
    ev_run(loop, 0);
    ev_timer_stop(loop, &timer);
}

Test(file_watch, reports_every_kind_of_renewal)
{
    run_for_checks(5);
    cr_expect_eq(reports, 0, "nothing has changed yet");
    expect_report_after("ln -s ..2 ..new && mv -T ..new ..data"); /* like Kubernetes */
    expect_report_after("echo b >tls.key");                       /* with the same length */
    expect_report_after("echo c >tls.new && mv tls.new tls.key");
    expect_report_after("rm tls.key");
    expect_report_after("echo c >tls.key");
    expect_report_after("cp -p tls.key tls.old && echo d >tls.key && touch -r tls.old tls.key");
    run_for_checks(5);
    cr_expect_eq(reports, 6, "nothing has changed since");
}

static void append_to_key(struct ev_loop *in, ev_prepare *turn, int events)
{
    FILE *file = fopen(settings.key_file, "a");

    (void)in;
    (void)turn;
    (void)events;
    cr_assert_not_null(file);
    fputc('x', file);
    fclose(file);
}

Test(file_watch, waits_until_a_file_is_complete)
{
    ev_prepare writer;

    ev_prepare_init(&writer, append_to_key); /* in every turn, and so between any two checks */
    ev_prepare_start(loop, &writer);
    run_for_checks(20);
    cr_expect_eq(reports, 0);
    ev_prepare_stop(loop, &writer);
    expect_report_after("true");
}

Test(file_watch, has_no_timer_without_files)
{
    file_watch_clear(&watch);
    file_watch_start(&watch);
    ev_run(loop, 0); /* returns at once: no watcher is left */
    cr_expect_eq(reports, 0);
}
