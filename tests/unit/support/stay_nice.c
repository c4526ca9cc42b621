/* Criterion starts a new session for each test case. Linux shares the CPUs equally between sessions (its
 * "autogroups"), whatever the nice values inside them. So a test that tests/run starts with the lowest priority would
 * take CPU time from tests/chaos. This replacement gives such a test case only a new process group. */
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { LOWEST_PRIORITY = 19 };

pid_t setsid(void)
{
    if (getpriority(PRIO_PROCESS, 0) < LOWEST_PRIORITY)
        return (pid_t)syscall(SYS_setsid);
    return setpgid(0, 0) == 0 ? getpid() : -1;
}
