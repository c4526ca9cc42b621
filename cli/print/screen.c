#include "cli/print/screen.h"

#include "cli/base/loop.h"
#include "cli/base/report.h"
#include "lib/base/clock.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#define ENTER "\033[?1049h\033[?25l" /* another screen, without a cursor */
#define LEAVE "\033[?25h\033[?1049l"
#define ESCAPE 27

/* The last report of the child, shared with its parent. */
static char *last_report;

static bool has_new_report;
static volatile sig_atomic_t child_pid;

/* --- the parent: restores the terminal -------------------------------------------------------- */

bool screen_is_possible(void)
{
    const char *term = getenv("TERM");

    return isatty(STDIN_FILENO) && isatty(STDOUT_FILENO) && term != NULL &&
           strcmp(term, "dumb") != 0;
}

static void pass_on(int number)
{
    if (child_pid > 0)
        kill((pid_t)child_pid, number);
}

static enum command_status wait_for_child(void)
{
    int status = 0;

    while (waitpid((pid_t)child_pid, &status, 0) < 0 && errno == EINTR)
        continue;
    return WIFEXITED(status) ? (enum command_status)WEXITSTATUS(status)
                             : (enum command_status)(128 + WTERMSIG(status));
}

/* --- the child -------------------------------------------------------------------------------- */

static void keep_report(const char *text)
{
    has_new_report = true;
    snprintf(last_report, REPORT_LINE_MAX, "%s", text);
}

const char *screen_take_report(void)
{
    const char *taken = has_new_report ? last_report : "";

    has_new_report = false;
    return taken;
}

static void on_resize(int number)
{
    (void)number; /* it ends the wait */
}

static void run_child(enum command_status (*live)(const void *arg), const void *arg)
{
    struct sigaction resized = {.sa_handler = on_resize};

    prctl(PR_SET_PDEATHSIG, SIGTERM);
    signal(SIGINT, SIG_DFL);
    signal(SIGQUIT, SIG_DFL);
    signal(SIGTERM, SIG_DFL);
    signal(SIGHUP, SIG_DFL);
    sigaction(SIGWINCH, &resized, NULL);
    report_open(true);
    report_errors_to(keep_report);
    _exit((int)live(arg));
}

enum command_status screen_run(enum command_status (*live)(const void *arg), const void *arg)
{
    struct termios before;
    struct termios raw;
    enum command_status status;

    last_report =
        mmap(NULL, REPORT_LINE_MAX, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (last_report == MAP_FAILED || tcgetattr(STDIN_FILENO, &before) != 0)
        return report_failure(COMMAND_FAILED, "cannot use the terminal: %s", strerror(errno));
    raw = before;
    raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    raw.c_cc[VMIN] = 0;
    raw.c_cc[VTIME] = 0;
    raw.c_cc[VSUSP] = _POSIX_VDISABLE; /* Ctrl-Z would leave the terminal like this */
    fflush(stdout);
    signal(SIGINT, SIG_IGN); /* the terminal sends it to both processes */
    signal(SIGQUIT, SIG_IGN);
    signal(SIGTERM, pass_on);
    signal(SIGHUP, pass_on);
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &raw);
    (void)!write(STDOUT_FILENO, ENTER, strlen(ENTER));
    child_pid = fork();
    if (child_pid == 0)
        run_child(live, arg);
    status = child_pid > 0 ? wait_for_child() : COMMAND_FAILED;
    (void)!write(STDOUT_FILENO, LEAVE, strlen(LEAVE));
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &before);
    if (status != COMMAND_DONE && *last_report != '\0')
        report_error("%s", last_report);
    return status;
}

/* Arrows are ESC [ A to ESC [ D, or ESC O A. */
static int read_arrow(void)
{
    static const int keys[] = {SCREEN_UP, SCREEN_DOWN, SCREEN_RIGHT, SCREEN_LEFT};
    char rest[2] = {0};

    if (read(STDIN_FILENO, rest, sizeof rest) != sizeof rest || rest[1] < 'A' || rest[1] > 'D')
        return ESCAPE;
    return keys[rest[1] - 'A'];
}

int screen_read_key(int64_t wait_ms)
{
    uint64_t deadline_ns = loop_after(wait_ms > 0 ? wait_ms : 0);
    unsigned char key;

    /* Another signal or the server's PING also ends the wait, but drawing again does no harm. */
    if (!loop_run_for_file(STDIN_FILENO, EV_READ, deadline_ns))
        return clock_now_ns() < deadline_ns ? SCREEN_RESIZED : SCREEN_NOTHING;
    if (read(STDIN_FILENO, &key, 1) != 1)
        return SCREEN_END;
    return key == ESCAPE ? read_arrow() : key;
}

struct winsize screen_size(void)
{
    struct winsize size = {0};

    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0)
        (void)ioctl(STDERR_FILENO, TIOCGWINSZ, &size);
    if (size.ws_row == 0)
        size.ws_row = 24;
    if (size.ws_col == 0)
        size.ws_col = 80;
    return size;
}

void screen_begin(void)
{
    fputs("\033[H\033[2J", stdout);
}
