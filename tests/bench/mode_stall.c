#include <errno.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/load/fail.h"
#include "cli/load/flow.h"
#include "cli/load/peer.h"
#include "tests/bench/modes.h"

/* The subscriber that will be stopped, in its own process. It subscribes to the flow's subject, writes a byte to
 * <ready_fd>, and reads until it is killed. The broker may disconnect it as a slow consumer. */
static void run_subscriber(const struct load_options *options, int ready_fd)
{
    char buffer[1 << 16];
    struct peer peer;
    ssize_t n;

    prctl(PR_SET_PDEATHSIG, SIGKILL);
    peer_open(&peer, "stopped subscriber", &options->far);
    peer_sendf(&peer, "SUB bench.0000 1\r\nPING\r\n");
    /* The first bytes are the PONG; the rest are messages, which need no parsing. */
    if (recv(peer.fd, buffer, sizeof buffer, 0) <= 0 || write(ready_fd, "!", 1) != 1)
        _exit(1);
    do
        n = recv(peer.fd, buffer, sizeof buffer, MSG_TRUNC);
    while (n > 0 || (n < 0 && errno == EAGAIN));
    _exit(0);
}

static pid_t start_subscriber(const struct load_options *options)
{
    int ready[2];
    char byte;
    pid_t pid;

    if (pipe(ready) != 0 || (pid = fork()) < 0)
        fail_errno("fork");
    if (pid == 0)
        run_subscriber(options, ready[1]);
    close(ready[1]);
    if (read(ready[0], &byte, 1) != 1)
        fail("the subscriber to be stopped did not start");
    close(ready[0]);
    return pid;
}

static void wait_until(pid_t pid, int what)
{
    int status;

    if (waitpid(pid, &status, what) != pid)
        fail_errno("waitpid");
}

/* Deliveries a second to the other subscribers, while this one reads or is stopped. */
static double measure_rate(struct flow *flow, const struct load_options *options, bool is_stopped)
{
    pid_t one = start_subscriber(options);
    struct flow_result result;

    if (is_stopped) {
        kill(one, SIGSTOP);
        wait_until(one, WUNTRACED);
    }
    result = flow_run(flow, options->numbers[LOAD_DURATION_MS], 0);
    kill(one, SIGKILL);
    wait_until(one, 0);
    if (result.delivered == 0)
        fail("nothing was measured");
    return (double)result.delivered * 1e9 / (double)result.ns;
}

static int compare_doubles(const void *a, const void *b)
{
    double x = *(const double *)a;
    double y = *(const double *)b;

    return (x > y) - (x < y);
}

static double median(double *values, uint64_t count)
{
    qsort(values, count, sizeof *values, compare_doubles);
    return (values[(count - 1) / 2] + values[count / 2]) / 2;
}

void mode_stall(const struct load_options *options)
{
    struct load_options others = *options;
    uint64_t rounds = options->numbers[LOAD_ROUNDS];
    double *running = must_alloc(rounds, sizeof *running);
    double *stopped = must_alloc(rounds, sizeof *stopped);
    struct flow *flow;

    if (options->numbers[LOAD_SUBS] < 2 || rounds == 0)
        fail("stall needs at least two subscribers and one round");
    others.numbers[LOAD_SUBS]--;
    flow = load_open_flow(&others);
    if (options->numbers[LOAD_WARMUP_MS] > 0)
        flow_run(flow, options->numbers[LOAD_WARMUP_MS], 0);
    for (uint64_t i = 0; i < rounds; i++) {
        /* The order alternates, so that a drift affects both alike. */
        bool is_stopped_first = i % 2 == 1;
        double first = measure_rate(flow, options, is_stopped_first);
        double second = measure_rate(flow, options, !is_stopped_first);

        running[i] = is_stopped_first ? second : first;
        stopped[i] = is_stopped_first ? first : second;
    }
    flow_close(flow);
    printf("running_rate=%.0f stopped_rate=%.0f kept=%.4f\n", median(running, rounds),
           median(stopped, rounds), median(stopped, rounds) / median(running, rounds));
    free(running);
    free(stopped);
}
