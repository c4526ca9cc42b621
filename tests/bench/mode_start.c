#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "cli/load/fail.h"
#include "lib/base/clock.h"
#include "tests/bench/launch.h"
#include "tests/bench/modes.h"
#include "tests/bench/probe.h"

#define POLL_NS 50000 /* interval between connection attempts: the error of the result */
#define START_TIMEOUT_S 30

static bool is_listening(const struct sockaddr_in *broker)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int result;

    if (fd < 0)
        fail_errno("socket");
    result = connect(fd, (const struct sockaddr *)broker, sizeof *broker);
    if (result != 0 && errno != ECONNREFUSED)
        fail_errno("connect");
    close(fd);
    return result == 0;
}

static void wait_for_listening(const struct load_options *options, struct launch *launch)
{
    uint64_t give_up_ns = clock_now_ns() + START_TIMEOUT_S * CLOCK_NS_PER_SEC;

    while (!is_listening(&options->broker.at.v4)) {
        if (launch_has_ended(launch))
            fail("%s ended instead of listening", options->command[0]);
        if (clock_now_ns() > give_up_ns) {
            kill(launch->pid, SIGKILL);
            fail("%s does not listen", options->command[0]);
        }
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
}

void mode_start(const struct load_options *options)
{
    struct probe_memory memory;
    uint64_t listening_at_ns;
    struct launch launch;

    if (is_listening(&options->broker.at.v4))
        fail("port %d is in use", ntohs(options->broker.at.v4.sin_port));
    prctl(PR_SET_TIMERSLACK, 1UL);
    launch = launch_start(options->command);
    wait_for_listening(options, &launch);
    listening_at_ns = clock_now_ns();
    memory = probe_memory_at_rest(launch.pid);
    launch_stop(&launch);
    printf("listening_ns=%" PRIu64 " rss_bytes=%" PRIu64 " pss_bytes=%" PRIu64
           " private_bytes=%" PRIu64 "\n",
           listening_at_ns - launch.exec_at_ns, memory.rss_bytes, memory.pss_bytes,
           memory.private_bytes);
}
