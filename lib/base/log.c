#include "lib/base/log.h"

#include "lib/base/bytes.h"
#include "lib/base/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

/* log_event() reads these while another thread may be in log_open(). Each is read on its own, and
 * any mixture of old and new values is harmless. */
static _Atomic int level_now = LOG_INFO;
static _Atomic bool with_time_now = true;
static _Atomic bool in_utc_now = false;
static _Atomic bool in_json_now = false;
static _Atomic bool is_file_now = false;
static _Atomic bool shows_errors_now = false;

/* The log's descriptor: standard error until the first log_open(), then a descriptor of our own
 * whose number never changes. A reload replaces the file behind it in one step (dup3), so no
 * thread ever writes to a closed or reused descriptor. */
static _Atomic int output_fd = STDERR_FILENO;

/* O_NONBLOCK: otherwise opening a named pipe waits for its reader. */
static int open_log_output(const char *path)
{
    if (path == NULL || path[0] == '\0')
        return fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    return open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0640);
}

/* Makes <fd> the log's output and takes ownership of it, also on failure. */
static bool replace_log_output(int fd)
{
    int current = atomic_load(&output_fd);
    int error = 0;

    if (current == STDERR_FILENO) {
        atomic_store(&output_fd, fd);
        return true;
    }
    if (dup3(fd, current, O_CLOEXEC) < 0)
        error = errno;
    close(fd);
    errno = error;
    return error == 0;
}

bool log_open(const struct log_options *options)
{
    int fd = open_log_output(options->path);

    if (fd < 0 || !replace_log_output(fd))
        return false;
    atomic_store(&level_now, (int)options->level);
    atomic_store(&with_time_now, options->with_time);
    atomic_store(&in_utc_now, options->in_utc);
    atomic_store(&in_json_now, options->in_json);
    atomic_store(&is_file_now, options->path != NULL && options->path[0] != '\0');
    return true;
}

void log_show_errors(bool is_on)
{
    atomic_store(&shows_errors_now, is_on);
}

bool log_is_on(enum log_level level)
{
    return (int)level <= atomic_load_explicit(&level_now, memory_order_relaxed);
}

/* --- building a line --------------------------------------------------------------------------- */

/* In JSON, the time has the format of RFC 3339. */
static void add_time(struct log_line *line)
{
    uint64_t now_ns = clock_wall_ns();
    time_t seconds = (time_t)(now_ns / CLOCK_NS_PER_SEC);
    char date[32];
    char clock[64];
    char zone[64] = "Z";
    struct tm tm;

    if (atomic_load(&in_utc_now))
        gmtime_r(&seconds, &tm);
    else
        localtime_r(&seconds, &tm);
    strftime(date, sizeof date, line->is_json ? "%Y-%m-%d" : "%Y/%m/%d", &tm);
    snprintf(clock, sizeof clock, "%02d:%02d:%02d.%06u", tm.tm_hour, tm.tm_min, tm.tm_sec,
             (unsigned)(now_ns % CLOCK_NS_PER_SEC / CLOCK_NS_PER_US));
    if (tm.tm_gmtoff != 0)
        snprintf(zone, sizeof zone, "%c%02ld:%02ld", tm.tm_gmtoff < 0 ? '-' : '+',
                 labs(tm.tm_gmtoff) / 3600, labs(tm.tm_gmtoff) / 60 % 60);
    if (line->is_json)
        log_line_add(line, "time=%sT%s%s", date, clock, zone);
    else
        log_line_add(line, "%s %s ", date, clock);
}

/* Writes the start of a line: process id, time, level and event. */
static void begin_line(struct log_line *line, enum log_level level, const char *event)
{
    static const char *const names[] = {
        [LOG_ERROR] = "ERR", [LOG_WARN] = "WRN",  [LOG_INFO] = "INF",
        [LOG_DEBUG] = "DBG", [LOG_TRACE] = "TRC",
    };
    static const char *const json_names[] = {
        [LOG_ERROR] = "error", [LOG_WARN] = "warn",   [LOG_INFO] = "info",
        [LOG_DEBUG] = "debug", [LOG_TRACE] = "trace",
    };

    log_line_begin(line, atomic_load(&in_json_now));
    if (line->is_json) {
        if (atomic_load(&with_time_now))
            add_time(line);
        log_line_add(line, "pid=%d level=%s event=%s", (int)getpid(), json_names[level], event);
        return;
    }
    log_line_add(line, "[%d] ", (int)getpid());
    if (atomic_load(&with_time_now))
        add_time(line);
    log_line_add(line, "[%s] %s", names[level], event);
}

/* --- the writer thread -------------------------------------------------------------------------- */

#define QUEUE_BYTES (512 * 1024)
#define WRITER_PAUSE_NS 1000000
#define POLL_TIMEOUT_MS 500

static _Atomic bool has_writer;
static _Atomic uint64_t lost_lines;

/* Callers fill one buffer while the writer thread writes the other; then the writer swaps them. */
static struct {
    pthread_mutex_t lock;
    pthread_cond_t has_lines;
    _Atomic bool is_idle; /* everything is written, and the writer waits for has_lines */
    unsigned filling;
    size_t len;
    uint64_t lost; /* lines lost after the last one in the buffer */
    char buffers[2][QUEUE_BYTES];
} queue = {.lock = PTHREAD_MUTEX_INITIALIZER, .has_lines = PTHREAD_COND_INITIALIZER};

/* Used only by the writer thread. */
static uint64_t unreported_lines; /* lost lines not yet reported by "log.lost" */
static bool is_in_mid_line;       /* the last write stopped in the middle of a line */

/* Once a line is lost, drop all others until the writer has swapped the buffers. So "log.lost"
 * appears exactly where lines are missing. */
static void enqueue(const struct log_line *line)
{
    bool was_idle;

    pthread_mutex_lock(&queue.lock);
    if (queue.lost > 0 || line->len > QUEUE_BYTES - queue.len) {
        queue.lost++;
        atomic_fetch_add(&lost_lines, 1);
    } else {
        memcpy(queue.buffers[queue.filling] + queue.len, line->text, line->len);
        queue.len += line->len;
    }
    was_idle = atomic_exchange(&queue.is_idle, false);
    pthread_mutex_unlock(&queue.lock);
    if (was_idle)
        pthread_cond_signal(&queue.has_lines);
}

/* Waits for lines and takes all of them. *lost: how many lines were lost after the last one. */
static struct bytes dequeue(uint64_t *lost)
{
    struct bytes lines;

    pthread_mutex_lock(&queue.lock);
    while (queue.len == 0) {
        atomic_store(&queue.is_idle, true);
        pthread_cond_wait(&queue.has_lines, &queue.lock);
    }
    lines = bytes_of(queue.buffers[queue.filling], queue.len);
    *lost = queue.lost;
    queue.filling ^= 1;
    queue.len = 0;
    queue.lost = 0;
    pthread_mutex_unlock(&queue.lock);
    return lines;
}

/* Writes <text> and returns how many bytes were written; fewer only if the system reports an
 * error. It waits for a full pipe or a stopped terminal in poll(), not in write(), so that a
 * reload can switch to another file meanwhile. */
static size_t write_to_output(struct bytes text)
{
    size_t done = 0;

    while (done < text.len) {
        struct pollfd output = {.fd = atomic_load(&output_fd), .events = POLLOUT};
        ssize_t n;

        if (poll(&output, 1, POLL_TIMEOUT_MS) == 0)
            continue;
        n = write(output.fd, text.data + done, text.len - done);
        if (n > 0)
            done += (size_t)n;
        else if (n == 0 || (errno != EINTR && errno != EAGAIN))
            break;
    }
    return done;
}

static uint64_t count_lines(struct bytes text)
{
    uint64_t count = 0;

    for (size_t i = 0; i < text.len; i++)
        count += text.data[i] == '\n';
    return count;
}

/* Writes whole lines and returns how many were lost. */
static uint64_t write_lines(struct bytes lines)
{
    size_t done;

    if (is_in_mid_line && write_to_output(bytes_of_str("\n")) == 0)
        return count_lines(lines);
    is_in_mid_line = false;
    done = write_to_output(lines);
    is_in_mid_line = done > 0 && lines.data[done - 1] != '\n';
    return count_lines(bytes_after(lines, done));
}

static void report_lost_lines(void)
{
    struct log_line line;

    if (unreported_lines == 0)
        return;
    begin_line(&line, LOG_WARN, "log.lost");
    log_line_add(&line, " lines=%llu", (unsigned long long)unreported_lines);
    log_line_end(&line);
    if (write_lines(bytes_of(line.text, line.len)) == 0)
        unreported_lines = 0;
}

/* Takes as many whole lines as a pipe accepts atomically: other processes may write to the same pipe. */
static struct bytes take_pipe_chunk(struct bytes *lines)
{
    struct bytes chunk = bytes_of(lines->data, lines->len < PIPE_BUF ? lines->len : PIPE_BUF);

    while (chunk.data[chunk.len - 1] != '\n')
        chunk.len--;
    *lines = bytes_after(*lines, chunk.len);
    return chunk;
}

/* The pause collects lines. Without it a busy log would wake this thread for each line. */
static void *writer_thread(void *arg)
{
    for (;;) {
        uint64_t lost_after;
        struct bytes lines = dequeue(&lost_after);

        while (lines.len > 0) {
            uint64_t lost;

            report_lost_lines();
            lost = write_lines(take_pipe_chunk(&lines));
            atomic_fetch_add(&lost_lines, lost);
            unreported_lines += lost;
        }
        unreported_lines += lost_after;
        report_lost_lines();
        nanosleep(&(struct timespec){.tv_nsec = WRITER_PAUSE_NS}, NULL);
    }
    return arg;
}

/* Async-signal-safe. */
static void wait_until_written(void)
{
    for (int ms = 0; ms < LOG_EXIT_WAIT_MS && !atomic_load(&queue.is_idle); ms++)
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
}

/* Writes the last lines, which may explain the crash, then lets the signal end the process. */
static void write_log_and_crash(int number)
{
    wait_until_written();
    /* SA_RESETHAND restored the default action, which applies when this handler returns. */
    raise(number);
}

/* Keeps handlers that are already installed, such as those of a sanitizer. */
static void install_crash_handlers(void)
{
    static const int numbers[] = {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL};
    struct sigaction action = {.sa_handler = write_log_and_crash, .sa_flags = (int)SA_RESETHAND};
    struct sigaction before;

    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            sigaction(numbers[i], &action, NULL);
    }
}

void log_start_writer(void)
{
    sigset_t all;
    sigset_t before;
    pthread_t thread;
    int error;

    sigfillset(&all); /* other threads handle signals; SIGTTOU must not stop the process */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    error = pthread_create(&thread, NULL, writer_thread, NULL);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error != 0) {
        log_event(LOG_WARN, "log.unbuffered", "reason=\"%s\"", strerror(error));
        return;
    }
    pthread_detach(thread);
    atomic_store(&has_writer, true);
    atexit(wait_until_written);
    install_crash_handlers();
}

uint64_t log_lost_lines(void)
{
    return atomic_load(&lost_lines);
}

/* --- events ------------------------------------------------------------------------------------ */

static bool write_to(int fd, const struct log_line *line)
{
    return TEMP_FAILURE_RETRY(write(fd, line->text, line->len)) >= 0;
}

static void write_line(const struct log_line *line)
{
    if (atomic_load(&has_writer))
        enqueue(line);
    else if (!write_to(atomic_load(&output_fd), line))
        atomic_fetch_add(&lost_lines, 1);
}

/* <suppressed>: how many events like this one were not written. */
__attribute__((format(printf, 4, 0))) static void write_event(enum log_level level,
                                                              const char *event,
                                                              uint64_t suppressed,
                                                              const char *fields, va_list values)
{
    int error = errno; /* keep errno, so that callers can log between a failure and its report */
    struct log_line line;

    begin_line(&line, level, event);
    if (fields != NULL && fields[0] != '\0') {
        log_line_add(&line, " ");
        log_line_add_list(&line, fields, values);
    }
    if (suppressed > 0)
        log_line_add(&line, " suppressed=%llu", (unsigned long long)suppressed);
    log_line_end(&line);
    write_line(&line);
    if (level == LOG_ERROR && atomic_load(&shows_errors_now) && atomic_load(&is_file_now))
        write_to(STDERR_FILENO, &line);
    errno = error;
}

void log_event(enum log_level level, const char *event, const char *fields, ...)
{
    va_list values;

    if (!log_is_on(level))
        return;
    va_start(values, fields);
    write_event(level, event, 0, fields, values);
    va_end(values);
}

void log_nats_line(const char *format, ...)
{
    struct log_line line;
    va_list values;

    if (atomic_load(&in_json_now))
        return;
    begin_line(&line, LOG_INFO, "");
    va_start(values, format);
    log_line_add_list(&line, format, values);
    va_end(values);
    log_line_end(&line);
    write_line(&line);
}

/* --- rate-limited events ------------------------------------------------------------------------ */

static struct log_window *_Atomic windows; /* events that have happened, newest first */

static void register_window(struct log_window *window, const char *event)
{
    window->event = event;
    window->next = atomic_load(&windows);
    while (!atomic_compare_exchange_weak(&windows, &window->next, window))
        continue;
}

/* True if this event may be written; then a new window begins. */
static bool try_open_window(struct log_window *window)
{
    uint64_t now_ns = clock_now_ns();
    uint64_t closes_ns = atomic_load(&window->closes_ns);

    return now_ns >= closes_ns &&
           atomic_compare_exchange_strong(&window->closes_ns, &closes_ns,
                                          now_ns + LOG_WINDOW_SECONDS * CLOCK_NS_PER_SEC);
}

void log_window_event(struct log_window *window, enum log_level level, const char *event,
                      const char *fields, ...)
{
    va_list values;

    if (atomic_fetch_add(&window->count, 1) == 0)
        register_window(window, event);
    if (!log_is_on(level))
        return;
    if (!log_is_on(LOG_DEBUG) && !try_open_window(window)) {
        atomic_fetch_add(&window->left_out, 1);
        return;
    }
    va_start(values, fields);
    write_event(level, event, atomic_exchange(&window->left_out, 0), fields, values);
    va_end(values);
}

const struct log_window *log_window_next(const struct log_window *window)
{
    return window == NULL ? atomic_load(&windows) : window->next;
}
