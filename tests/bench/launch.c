#include "tests/bench/launch.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "cli/load/fail.h"
#include "lib/base/clock.h"

#define STOP_TIMEOUT_S 5

/* Runs in the child. The server's output goes to stderr, which the caller may have redirected. */
static void exec_server(char **command, uint64_t *exec_at_ns)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(STDERR_FILENO, STDOUT_FILENO);
    *exec_at_ns = clock_now_ns();
    execv(command[0], command);
    _exit(127);
}

/* The pipe closes when exec succeeds. Shared memory returns the time just before. */
struct launch launch_start(char **command)
{
    uint64_t *exec_at_ns =
        mmap(NULL, sizeof *exec_at_ns, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    struct launch launch = {0};
    int done[2];
    char byte;

    if (command[0] == NULL)
        fail("this mode needs a command after \"--\"");
    if (exec_at_ns == MAP_FAILED || pipe2(done, O_CLOEXEC) != 0)
        fail_errno("no memory or pipe to start %s", command[0]);
    launch.pid = fork();
    if (launch.pid < 0)
        fail_errno("fork");
    if (launch.pid == 0)
        exec_server(command, exec_at_ns);
    close(done[1]);
    if (read(done[0], &byte, 1) != 0)
        fail_errno("waiting for %s to start", command[0]);
    close(done[0]);
    launch.exec_at_ns = *exec_at_ns;
    munmap(exec_at_ns, sizeof *exec_at_ns);
    return launch;
}

bool launch_has_ended(struct launch *launch)
{
    if (!launch->is_over)
        launch->is_over = waitpid(launch->pid, NULL, WNOHANG) == launch->pid;
    return launch->is_over;
}

void launch_stop(struct launch *launch)
{
    uint64_t give_up_ns = clock_now_ns() + STOP_TIMEOUT_S * CLOCK_NS_PER_SEC;

    if (!launch_has_ended(launch))
        kill(launch->pid, SIGTERM);
    while (!launch_has_ended(launch)) {
        if (clock_now_ns() > give_up_ns)
            kill(launch->pid, SIGKILL);
        nanosleep(&(struct timespec){.tv_nsec = (long)CLOCK_NS_PER_MS}, NULL);
    }
}
