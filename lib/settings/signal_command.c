#include "lib/settings/signal_command.h"

#include "lib/base/system_file.h"
#include "lib/base/text.h"
#include "lib/base/text_file.h"
#include "lib/settings/settings_show.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define NAME_BYTES_MAX 15  /* the kernel cuts longer process names in /proc */
#define START_WAIT_MS 5000 /* for a server that has not reached main() yet */
#define START_POLL_MS 5

__attribute__((format(printf, 2, 3))) static bool fail_signal(char *problem, const char *format,
                                                              ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(problem, SIGNAL_COMMAND_PROBLEM_SIZE, format, args);
    va_end(args);
    return false;
}

static bool read_signal(const struct settings_program *program, struct bytes name, int *out)
{
    static const struct {
        const char *name;
        int signal;
    } signals[] = {{"stop", SIGKILL},   {"quit", SIGINT},   {"term", SIGTERM},
                   {"reopen", SIGUSR1}, {"reload", SIGHUP}, {"ldm", SIGUSR2}};

    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        if (bytes_equal_str(name, signals[i].name) && text_has_word(program->signals, name)) {
            *out = signals[i].signal;
            return true;
        }
    }
    return false;
}

/* Parses a process ID. 0 is an error: kill() would signal our whole process group. */
static bool read_pid(struct bytes text, pid_t *out)
{
    uint64_t pid;

    if (!bytes_to_u64(text, INT_MAX, &pid) || pid < 1)
        return false;
    *out = (pid_t)pid;
    return true;
}

static bool find_by_file(const char *path, pid_t *pid, char *problem)
{
    const char *reason;
    TEXT_FILE_AUTO char *text = text_file_read(path, 32, TEXT_FILE_REGULAR, &reason);
    struct bytes rest = bytes_of_str(text != NULL ? text : "");

    if (text == NULL)
        return fail_signal(problem, "cannot read the PID file '%.200s': %s", path, reason);
    if (!read_pid(bytes_trim(text_take_line(&rest)), pid))
        return fail_signal(problem, "there is no process ID in '%.200s'", path);
    return true;
}

/* A process, as described in /proc. */
struct process {
    char text[512];    /* "123 (natter-node) S 1 ..." */
    struct bytes name; /* at most NAME_BYTES_MAX bytes */
    bool is_zombie;    /* it has ended, but its parent has not read the exit status yet */
};

/* False if the process does not exist, or /proc does not show it. */
static bool read_process(pid_t pid, struct process *out)
{
    char path[64];
    struct bytes stat;
    const char *begin;
    const char *end;

    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    if (!system_file_read(path, out->text, sizeof out->text, &stat))
        return false;
    begin = memchr(stat.data, '(', stat.len);
    end = memrchr(stat.data, ')', stat.len); /* the name may contain parentheses */
    if (begin == NULL || end == NULL || end < begin || end + 2 >= stat.data + stat.len)
        return false;
    out->name = bytes_of(begin + 1, (size_t)(end - begin - 1));
    out->is_zombie = end[2] == 'Z';
    return true;
}

static bool is_called(const struct process *process, const char *name)
{
    return bytes_equal(process->name, bytes_of(name, strnlen(name, NAME_BYTES_MAX)));
}

/* The binary may run under another name, through a link such as "nats-server". */
static bool is_our_program(const struct process *process, const char *program)
{
    return is_called(process, program) || is_called(process, program_invocation_short_name);
}

/* Finds the only other process that runs our binary. */
static bool find_running_process(const char *program, pid_t *pid, char *problem)
{
    struct process process;
    DIR *proc = opendir("/proc");
    struct dirent *entry;
    char pids[256] = "";
    size_t len = 0;
    int count = 0;

    if (proc == NULL)
        return fail_signal(problem, "cannot read /proc: %s", strerror(errno));
    while ((entry = readdir(proc)) != NULL) {
        pid_t candidate;

        if (!read_pid(bytes_of_str(entry->d_name), &candidate) || candidate == getpid())
            continue;
        if (!read_process(candidate, &process) || process.is_zombie ||
            !is_our_program(&process, program))
            continue;
        count++;
        *pid = candidate;
        if (len < sizeof pids)
            len += (size_t)snprintf(pids + len, sizeof pids - len, " %d", (int)candidate);
    }
    closedir(proc);
    if (count == 0)
        return fail_signal(problem, "no %s is running", program);
    if (count > 1) {
        return fail_signal(problem,
                           "several %s are running:%s; add the process ID: --signal NAME=PID",
                           program, pids);
    }
    return true;
}

static bool reject_signal(const struct settings_program *program, char *problem)
{
    char words[64];

    show_words(program->signals, words, sizeof words);
    return fail_signal(problem, "unknown signal; expected %s", words);
}

bool signal_command_read(const struct settings_program *program, const char *text,
                         struct signal_command *out, char problem[SIGNAL_COMMAND_PROBLEM_SIZE])
{
    const char *equals = strchr(text, '=');
    struct bytes name =
        equals == NULL ? bytes_of_str(text) : bytes_of(text, (size_t)(equals - text));

    if (!read_signal(program, name, &out->signal))
        return reject_signal(program, problem);
    if (equals == NULL)
        return find_running_process(program->name, &out->pid, problem);
    if (read_pid(bytes_of_str(equals + 1), &out->pid))
        return true;
    return find_by_file(equals + 1, &out->pid, problem);
}

/* Whether the set of signals that has this <name> in /proc/PID/status contains the signal. */
static bool set_has_signal(const char *status, const char *name, int number)
{
    const char *at = strstr(status, name);

    return at != NULL && (strtoull(at + strlen(name), NULL, 16) >> (number - 1) & 1) != 0;
}

/* Whether the process neither holds back, ignores nor handles the signal. False if /proc does not tell. A new process
 * blocks all signals for a moment, but a server never blocks SIGTERM. */
static bool has_default_action(const struct signal_command *command)
{
    char path[64], text[4096] = "";
    struct bytes status;

    snprintf(path, sizeof path, "/proc/%d/status", (int)command->pid);
    if (!system_file_read(path, text, sizeof text - 1, &status))
        return false;
    if (set_has_signal(text, "SigBlk:", command->signal) &&
        !set_has_signal(text, "SigBlk:", SIGTERM))
        return false;
    return !set_has_signal(text, "SigIgn:", command->signal) &&
           !set_has_signal(text, "SigCgt:", command->signal);
}

/* kill() succeeds for a zombie, although nothing receives the signal. */
bool signal_command_send(const struct signal_command *command)
{
    struct process process;

    if (read_process(command->pid, &process) && process.is_zombie) {
        errno = ESRCH;
        return false;
    }
    if (command->signal == SIGHUP || command->signal == SIGUSR1 || command->signal == SIGUSR2) {
        for (int ms = 0; ms < START_WAIT_MS && has_default_action(command); ms += START_POLL_MS)
            poll(NULL, 0, START_POLL_MS);
    }
    return kill(command->pid, command->signal) == 0;
}
