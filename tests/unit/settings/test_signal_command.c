/* natter-node --signal: finding the process and sending the signal. */
#include "lib/settings/signal_command.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

static const struct settings_program program = {
    .name = "natter-node",
    .signals = "stop quit term reopen reload ldm",
};

static char path[64];
static char problem[SIGNAL_COMMAND_PROBLEM_SIZE];
static struct signal_command command;

static void begin(void)
{
    int fd;

    snprintf(path, sizeof path, "/tmp/natter-pid-XXXXXX");
    fd = mkstemp(path);
    cr_assert_geq(fd, 0);
    close(fd);
}

static void end(void)
{
    unlink(path);
}

TestSuite(signal_command, .init = begin, .fini = end);

/* Whether "<signal>=FILE" is accepted if the file contains <pid>. */
static bool reads_file(const char *signal, const char *pid)
{
    char text[128];
    FILE *file = fopen(path, "w");

    cr_assert_not_null(file);
    fputs(pid, file);
    fclose(file);
    snprintf(text, sizeof text, "%s=%s", signal, path);
    return signal_command_read(&program, text, &command, problem);
}

Test(signal_command, accepts_a_signal_and_a_process_id)
{
    static const struct {
        const char *text;
        int signal;
    } cases[] = {{"stop=77", SIGKILL},   {"quit=77", SIGINT},   {"term=77", SIGTERM},
                 {"reopen=77", SIGUSR1}, {"reload=77", SIGHUP}, {"ldm=77", SIGUSR2}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        cr_assert(signal_command_read(&program, cases[i].text, &command, problem), "%s", problem);
        cr_expect_eq(command.signal, cases[i].signal);
        cr_expect_eq(command.pid, 77);
    }
}

Test(signal_command, accepts_a_pid_file)
{
    cr_assert(reads_file("reload", "78"), "%s", problem);
    cr_expect_eq(command.pid, 78);
    cr_assert(reads_file("reload", "79\n"), "%s", problem);
    cr_expect_eq(command.pid, 79);
    cr_expect_not(reads_file("reload", "nobody"));
    cr_expect_not(reads_file("reload", ""));
    cr_expect_not(reads_file("reload", "-1"));
}

Test(signal_command, rejects_unknown_signals_and_processes)
{
    cr_expect_not(signal_command_read(&program, "dance=77", &command, problem));
    cr_expect_not_null(strstr(problem, "unknown signal"));
    cr_expect_not(signal_command_read(&program, "reload=/nowhere.pid", &command, problem));
    cr_expect_not_null(strstr(problem, "/nowhere.pid"));
    cr_expect_not(signal_command_read(&program, "reload=0", &command, problem),
                  "would signal our process group");
    cr_expect_not(signal_command_read(&program, "reload=-1", &command, problem),
                  "would signal every process");
    cr_expect_not(signal_command_read(&program, "", &command, problem));
}

/* Starts a child process with this name, which waits until it is killed. */
static pid_t start_child_called(const char *name)
{
    int pipe_fds[2];
    char byte;
    pid_t child;

    cr_assert_eq(pipe(pipe_fds), 0);
    child = fork();
    if (child == 0) {
        prctl(PR_SET_NAME, name);
        if (write(pipe_fds[1], "", 1) != 1)
            _exit(1);
        for (;;)
            pause();
    }
    cr_assert_eq(read(pipe_fds[0], &byte, 1), 1);
    close(pipe_fds[0]);
    close(pipe_fds[1]);
    return child;
}

static pid_t start_child(void)
{
    return start_child_called("natter-node");
}

/* Whether "ldm" without a process ID finds <child>. If other processes with the same name are running, the error
 * message must list it. */
static bool finds(pid_t child)
{
    const char *at = problem;
    int pid = 0;
    int len;

    if (signal_command_read(&program, "ldm", &command, problem))
        return command.pid == child;
    at += strcspn(at, ":");
    for (at += *at == ':'; sscanf(at, " %d%n", &pid, &len) == 1 && pid != child;)
        at += len;
    return pid == child;
}

Test(signal_command, finds_the_running_process_by_name)
{
    pid_t child = start_child();
    int status;

    cr_expect(finds(child), "%s", problem);
    kill(child, SIGKILL);
    cr_assert_eq(waitpid(child, &status, 0), child);
}

/* "nats-server --signal reload", where nats-server is a link to natter-node. */
Test(signal_command, finds_a_process_with_the_name_we_were_started_as)
{
    static char name[] = "nats-server-of-ours";
    pid_t child = start_child_called(name);
    int status;

    cr_expect_not(finds(child));
    program_invocation_short_name = name;
    cr_expect(finds(child), "%s", problem);
    kill(child, SIGKILL);
    cr_assert_eq(waitpid(child, &status, 0), child);
}

/* A supervisor, or process 1 of a container, may leave zombies behind. */
Test(signal_command, ignores_zombies)
{
    pid_t child = start_child();
    siginfo_t ended;
    int status;

    cr_expect(finds(child));
    kill(child, SIGKILL);
    cr_assert_eq(waitid(P_PID, (id_t)child, &ended, WEXITED | WNOWAIT), 0);
    cr_expect_not(finds(child));
    command = (struct signal_command){.signal = SIGHUP, .pid = child};
    cr_expect_not(signal_command_send(&command));
    cr_assert_eq(waitpid(child, &status, 0), child);
}

Test(signal_command, sends_the_signal)
{
    pid_t child = start_child();
    int status;

    command = (struct signal_command){.signal = SIGKILL, .pid = child};
    cr_expect(signal_command_send(&command));
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_expect_eq(WTERMSIG(status), SIGKILL);
    cr_expect_not(signal_command_send(&command), "the process has ended");
}

Test(signal_command, waits_until_a_starting_server_can_take_the_signal)
{
    pid_t child = fork();
    int status;

    cr_assert_geq(child, 0);
    if (child == 0) {
        sigset_t set;

        prctl(PR_SET_PDEATHSIG, SIGKILL);
        poll(NULL, 0, 100); /* a slow start, before main() */
        sigemptyset(&set);
        sigaddset(&set, SIGUSR1);
        sigprocmask(SIG_BLOCK, &set, NULL);
        while (sigpending(&set) == 0 && !sigismember(&set, SIGUSR1))
            poll(NULL, 0, 1);
        _exit(0);
    }
    command = (struct signal_command){.signal = SIGUSR1, .pid = child};
    cr_expect(signal_command_send(&command));
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_expect(WIFEXITED(status), "signal %d ended it", WTERMSIG(status));
}
