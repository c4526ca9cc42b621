#include "lib/base/log.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <pthread.h>
#include <regex.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

static char folder[] = "/tmp/natter-test-log-XXXXXX";
static char path[64];
static char rotated[64];

static void make_folder(void)
{
    cr_assert_not_null(mkdtemp(folder));
    snprintf(path, sizeof path, "%s/log", folder);
    snprintf(rotated, sizeof rotated, "%s/log.1", folder);
}

static void remove_folder(void)
{
    unlink(path);
    unlink(rotated);
    rmdir(folder);
}

TestSuite(log, .init = make_folder, .fini = remove_folder);

static void log_to_file(enum log_level level)
{
    cr_assert(log_open(&(struct log_options){.level = level, .path = path}));
}

/* Returns the content of <file>; valid until the next call. */
static const char *read_log(const char *file)
{
    static char text[1 << 20];
    FILE *in = fopen(file, "r");
    size_t n;

    cr_assert_not_null(in);
    n = fread(text, 1, sizeof text - 1, in);
    fclose(in);
    text[n] = '\0';
    return text;
}

/* Returns the only line of the log, without the "[pid] " at its start. */
static const char *read_only_line(void)
{
    const char *text = read_log(path);
    char pid[32];

    snprintf(pid, sizeof pid, "[%d] ", (int)getpid());
    cr_assert_eq(strncmp(text, pid, strlen(pid)), 0, "does not begin with the pid: %s", text);
    return text + strlen(pid);
}

static bool is_match(const char *text, const char *pattern)
{
    regex_t regex;
    bool found;

    cr_assert_eq(regcomp(&regex, pattern, REG_EXTENDED | REG_NOSUB), 0);
    found = regexec(&regex, text, 0, NULL, 0) == 0;
    regfree(&regex);
    return found;
}

Test(log, line_has_event_and_fields)
{
    log_to_file(LOG_INFO);
    log_event(LOG_INFO, "client.closed", "cid=%d reason=\"%s\"", 12, "Slow Consumer");
    cr_expect_str_eq(read_only_line(), "[INF] client.closed cid=12 reason=\"Slow Consumer\"\n");
}

Test(log, event_needs_no_fields)
{
    log_to_file(LOG_INFO);
    log_event(LOG_WARN, "server.ready", NULL);
    cr_expect_str_eq(read_only_line(), "[WRN] server.ready\n");
}

Test(log, time_has_microseconds)
{
    cr_assert(log_open(
        &(struct log_options){.level = LOG_INFO, .with_time = true, .in_utc = true, .path = path}));
    log_event(LOG_ERROR, "server.failed", NULL);
    cr_expect(is_match(read_only_line(), "^20[0-9]{2}/[01][0-9]/[0-3][0-9] "
                                         "[0-2][0-9]:[0-5][0-9]:[0-6][0-9]\\.[0-9]{6} "
                                         "\\[ERR\\] server.failed\n$"));
}

Test(log, time_is_local_or_utc)
{
    char utc[128], local[128];

    setenv("TZ", "XYZ-14", 1);
    cr_assert(log_open(
        &(struct log_options){.level = LOG_INFO, .with_time = true, .in_utc = true, .path = path}));
    log_event(LOG_INFO, "a", NULL);
    snprintf(utc, sizeof utc, "%.13s", read_only_line());
    unlink(path);
    cr_assert(log_open(&(struct log_options){.level = LOG_INFO, .with_time = true, .path = path}));
    log_event(LOG_INFO, "a", NULL);
    snprintf(local, sizeof local, "%.13s", read_only_line());
    cr_expect_str_neq(utc, local);
}

Test(log, json_line_has_time_pid_level_and_event)
{
    struct log_options options = {
        .level = LOG_INFO, .with_time = true, .in_json = true, .path = path};
    char rest[128];

    setenv("TZ", "XYZ-5:30", 1);
    cr_assert(log_open(&options));
    log_event(LOG_WARN, "client.closed", "cid=%d reason=\"%s\"", 12, "Slow Consumer");
    cr_expect(is_match(read_log(path), "^\\{\"time\":\"20[0-9]{2}-[01][0-9]-[0-3][0-9]T"
                                       "[0-2][0-9]:[0-5][0-9]:[0-6][0-9]\\.[0-9]{6}\\+05:30\","));
    snprintf(rest, sizeof rest,
             "\"pid\":%d,\"level\":\"warn\",\"event\":\"client.closed\",\"cid\":12,"
             "\"reason\":\"Slow Consumer\"}\n",
             (int)getpid());
    cr_expect_not_null(strstr(read_log(path), rest), "%s", read_log(path));

    unlink(path);
    options.in_utc = true;
    cr_assert(log_open(&options));
    log_event(LOG_INFO, "utc", NULL);
    cr_expect(is_match(read_log(path),
                       "\\.[0-9]{6}Z\",\"pid\":[0-9]+,\"level\":\"info\",\"event\":\"utc\"}\n$"));
}

Test(log, lines_of_nats_server_are_only_in_the_text_format)
{
    struct log_options options = {.level = LOG_INFO, .path = path};

    cr_assert(log_open(&options));
    log_nats_line("Listening for client connections on %s", "[::1]:4222");
    cr_expect_str_eq(read_only_line(), "[INF] Listening for client connections on [::1]:4222\n");
    options.in_json = true;
    cr_assert(log_open(&options));
    log_nats_line("Server is ready");
    cr_expect_null(strstr(read_log(path), "ready"));
}

Test(log, events_above_the_level_are_not_written)
{
    log_to_file(LOG_WARN);
    cr_expect(log_is_on(LOG_ERROR));
    cr_expect(log_is_on(LOG_WARN));
    cr_expect_not(log_is_on(LOG_INFO));
    log_event(LOG_INFO, "too.quiet", NULL);
    log_event(LOG_TRACE, "much.too.quiet", NULL);
    log_event(LOG_WARN, "loud", NULL);
    cr_expect_str_eq(read_only_line(), "[WRN] loud\n");
}

Test(log, value_cannot_forge_a_line)
{
    log_to_file(LOG_INFO);
    log_event(LOG_INFO, "client.named", "name=\"%s\"", "x\r\n[1] [ERR] forged\x1b[2J\x7f");
    cr_expect_str_eq(read_only_line(),
                     "[INF] client.named name=\"x\\x0d\\x0a[1] [ERR] forged\\x1b[2J\\x7f\"\n");
}

Test(log, long_line_is_cut_and_ends_in_a_newline)
{
    char text[3 * LOG_LINE_MAX];
    const char *line;

    memset(text, 'x', sizeof text - 1);
    text[sizeof text - 1] = '\0';
    log_to_file(LOG_INFO);
    log_event(LOG_INFO, "client.named", "name=%s", text);
    line = read_log(path);
    cr_expect_eq(strlen(line), LOG_LINE_MAX);
    cr_expect_eq(strchr(line, '\n'), line + LOG_LINE_MAX - 1);
}

Test(log, reopening_follows_a_rotated_file)
{
    log_to_file(LOG_INFO);
    log_event(LOG_INFO, "before", NULL);
    cr_assert_eq(rename(path, rotated), 0);
    log_event(LOG_INFO, "between", NULL);
    log_to_file(LOG_INFO);
    log_event(LOG_INFO, "after", NULL);
    cr_expect_str_eq(read_only_line(), "[INF] after\n");
    cr_expect(is_match(read_log(rotated), "before\n.*between\n$"));
}

Test(log, failed_open_changes_nothing)
{
    log_to_file(LOG_INFO);
    errno = 0;
    cr_expect_not(log_open(&(struct log_options){
        .level = LOG_TRACE, .with_time = true, .path = "/no/such/folder/log"}));
    cr_expect_eq(errno, ENOENT);
    cr_expect_not(log_is_on(LOG_TRACE));
    log_event(LOG_INFO, "still.here", NULL);
    cr_expect_str_eq(read_only_line(), "[INF] still.here\n");
}

Test(log, lines_go_to_standard_error_without_a_path)
{
    cr_assert_not_null(freopen(path, "w", stderr));
    log_event(LOG_INFO, "first", NULL); /* before any log_open() */
    cr_expect(is_match(read_only_line(), "\\[INF\\] first\n$"));
    cr_assert(log_open(&(struct log_options){.level = LOG_INFO}));
    log_event(LOG_INFO, "second", NULL);
    cr_expect(is_match(read_only_line(), "first\n.*\\[INF\\] second\n$"));
}

Test(log, logging_preserves_errno)
{
    log_to_file(LOG_INFO);
    errno = EXDEV;
    log_event(LOG_INFO, "anything", "n=%d", 1);
    cr_expect_eq(errno, EXDEV);
}

enum { WRITERS = 4, LINES = 500 };

static void *log_many_lines(void *arg)
{
    for (int i = 0; i < LINES; i++)
        log_event(LOG_INFO, "line", "writer=%d text=aaaaaaaaaabbbbbbbbbbcccccccccc", *(int *)arg);
    return NULL;
}

Test(log, lines_stay_whole_with_many_threads_and_reopening)
{
    pthread_t threads[WRITERS];
    int numbers[WRITERS];
    int whole = 0;
    char *text;

    log_to_file(LOG_INFO);
    for (int i = 0; i < WRITERS; i++) {
        numbers[i] = i;
        cr_assert_eq(pthread_create(&threads[i], NULL, log_many_lines, &numbers[i]), 0);
    }
    for (int i = 0; i < 50; i++)
        log_to_file(LOG_INFO);
    for (int i = 0; i < WRITERS; i++)
        pthread_join(threads[i], NULL);

    text = strdup(read_log(path));
    for (char *line = text, *end; (end = strchr(line, '\n')) != NULL; line = end + 1, whole++) {
        *end = '\0';
        cr_assert(is_match(line, "^\\[[0-9]+\\] \\[INF\\] line writer=[0-3] "
                                 "text=a{10}b{10}c{10}$"),
                  "broken line: %s", line);
    }
    cr_expect_eq(whole, WRITERS * LINES);
    free(text);
}

/* --- the writer thread -------------------------------------------------------------------------- */

/* Sends the log to a pipe, as under a service manager. Returns the reading end. */
static int log_to_pipe(void)
{
    int ends[2];

    cr_assert_eq(pipe(ends), 0);
    cr_assert_eq(dup2(ends[1], STDERR_FILENO), STDERR_FILENO);
    close(ends[1]);
    cr_assert(log_open(&(struct log_options){.level = LOG_INFO}));
    return ends[0];
}

/* Logs more than the pipe and the buffers hold. Without the writer thread this would block for ever. */
Test(log, lost_lines_are_counted_when_the_log_is_not_read, .timeout = 300)
{
    FILE *pipe = fdopen(log_to_pipe(), "r");
    unsigned long long sent = 0, next = 0, number, lost;
    char line[LOG_LINE_MAX];

    log_start_writer();
    while (log_lost_lines() < 1000)
        log_event(LOG_INFO, "line", "number=%llu text=aaaaaaaaaabbbbbbbbbb", sent++);
    while (next < sent && fgets(line, sizeof line, pipe) != NULL) {
        if (sscanf(line, "[%*d] [INF] line number=%llu text=aaaaaaaaaabbbbbbbbbb\n", &number) ==
            1) {
            cr_assert_eq(number, next, "%llu instead of %llu", number, next);
            next++;
        } else {
            cr_assert_eq(sscanf(line, "[%*d] [WRN] log.lost lines=%llu\n", &lost), 1, "%s", line);
            next += lost;
        }
    }
    cr_expect_eq(next, sent);
    fclose(pipe);
}

Test(log, log_can_be_reopened_while_the_pipe_is_full, .timeout = 300)
{
    int pipe = log_to_pipe();

    log_start_writer();
    while (log_lost_lines() == 0)
        log_event(LOG_INFO, "before", NULL);
    log_to_file(LOG_INFO);
    while (strstr(read_log(path), "log.lost lines=") == NULL)
        sched_yield();
    close(pipe);
}

/* Runs a process that logs and then calls <end>. Returns its exit status. */
static int run_and_end(void (*end)(void))
{
    pid_t child;
    int status;

#ifdef NATTER_SANITIZED
    cr_skip("sanitizers do not support threads after fork()");
#endif
    child = fork();
    if (child == 0) {
        log_to_file(LOG_INFO);
        log_start_writer();
        for (int i = 0; i < 1000; i++)
            log_event(LOG_INFO, "line", "number=%d", i);
        end();
    }
    cr_assert_eq(waitpid(child, &status, 0), child);
    return status;
}

static void exit_normally(void)
{
    exit(0);
}

Test(log, last_lines_are_written_before_exit)
{
    cr_expect_eq(run_and_end(exit_normally), 0);
    cr_expect_not_null(strstr(read_log(path), "number=999\n"));
}

Test(log, last_lines_are_written_before_a_crash)
{
    int status = run_and_end(abort);

    cr_expect(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    cr_expect_not_null(strstr(read_log(path), "number=999\n"));
}

static void exit_with_full_pipe(void)
{
    log_to_pipe();
    while (log_lost_lines() == 0)
        log_event(LOG_INFO, "line", NULL);
    exit(0);
}

Test(log, exit_does_not_block_on_a_full_pipe, .timeout = 300)
{
    cr_expect_eq(run_and_end(exit_with_full_pipe), 0);
}

static void limit_file_size(rlim_t bytes)
{
    struct rlimit limit = {.rlim_cur = bytes, .rlim_max = RLIM_INFINITY};

    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

Test(log, lines_beyond_a_file_size_limit_are_counted, .timeout = 300)
{
    signal(SIGXFSZ, SIG_IGN);
    log_to_file(LOG_INFO);
    log_start_writer();
    limit_file_size(1000);
    for (int i = 0; log_lost_lines() == 0; i++)
        log_event(LOG_INFO, "before", "number=%d", i);
    limit_file_size(RLIM_INFINITY);
    log_event(LOG_INFO, "after", NULL);
    while (strstr(read_log(path), "[INF] after\n") == NULL)
        sched_yield();
    cr_expect(is_match(read_log(path), "\n\\[[0-9]+\\] \\[WRN\\] log.lost lines=[0-9]+\n"));
}

/* --- rate-limited events ------------------------------------------------------------------------ */

static void log_knocks(int times)
{
    for (int i = 1; i <= times; i++)
        log_ratelimited(LOG_WARN, "door.knock", "who=%d", i);
}

static const struct log_window *find_window(const char *event)
{
    const struct log_window *window = NULL;

    while ((window = log_window_next(window)) != NULL && strcmp(window->event, event) != 0)
        continue;
    return window;
}

Test(log, rate_limited_event_is_written_once_per_window_and_counted)
{
    struct log_window *window;

    log_to_file(LOG_INFO);
    cr_expect_null(find_window("door.knock"));
    log_knocks(1000);
    log_ratelimited(LOG_INFO, "door.other", NULL);
    cr_expect(is_match(read_log(path), "^[^\n]* door.knock who=1\n[^\n]* door.other\n$"));
    window = (struct log_window *)find_window("door.knock");
    cr_assert_not_null(window);
    cr_expect_eq(atomic_load(&window->count), 1000);
    unlink(path);
    log_to_file(LOG_INFO);
    atomic_store(&window->closes_ns, 1); /* the window has passed */
    log_knocks(2);
    cr_expect_str_eq(read_only_line(), "[WRN] door.knock who=1 suppressed=999\n");
}

Test(log, debug_level_writes_every_event)
{
    log_to_file(LOG_DEBUG);
    log_knocks(2);
    cr_expect(is_match(read_log(path), "who=1\n[^\n]* who=2\n$"));
}

static void *log_many_knocks(void *arg)
{
    (void)arg;
    log_knocks(LINES);
    return NULL;
}

Test(log, threads_share_the_window_of_an_event)
{
    pthread_t threads[WRITERS];

    log_to_file(LOG_INFO);
    for (int i = 0; i < WRITERS; i++)
        cr_assert_eq(pthread_create(&threads[i], NULL, log_many_knocks, NULL), 0);
    for (int i = 0; i < WRITERS; i++)
        pthread_join(threads[i], NULL);
    cr_expect(is_match(read_only_line(), "^\\[WRN\\] door.knock who=[0-9]+\n$"));
    cr_expect_eq(atomic_load(&find_window("door.knock")->count), WRITERS * LINES);
}
