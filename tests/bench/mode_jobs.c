/* Empty jobs through a work queue of natter, or through beanstalkd (doc/protocol.txt of its source).
 *
 * Both get the same load. The publisher keeps WINDOW_JOBS jobs under way, and waits for no answer. Each worker has room
 * for ROOM_JOBS, and finishes all jobs of one read with one write. */
#include <errno.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "cli/load/fail.h"
#include "cli/load/peer.h"
#include "lib/base/clock.h"
#include "tests/bench/modes.h"
#include "tests/bench/probe.h"

#define WINDOW_JOBS 10000
#define ROOM_JOBS 100 /* natter's rule must have this max_in_flight */

struct jobs {
    bool is_beanstalkd;
    size_t peer_count;
    struct peer *peers; /* the publisher, then the workers */
    struct pollfd *polls;
    struct buffer window; /* WINDOW_JOBS commands that publish a job */
    size_t command_len;
    uint64_t sent_bytes;
    uint64_t received;
    struct buffer responses; /* of the worker that is being read */
    char input[PEER_READ_BYTES];
};

static void send_responses(struct jobs *jobs, struct peer *worker)
{
    struct bytes text = buffer_bytes(&jobs->responses);

    if (jobs->responses.has_failed)
        fail("out of memory");
    peer_send(worker, text.data, text.len);
    buffer_take(&jobs->responses, text.len);
}

/* --- natter --- */

static void finish_job(struct peer *worker, const struct peer_message *message, void *arg)
{
    struct jobs *jobs = arg;
    struct bytes reply = peer_message_reply(message);

    if (reply.len == 0)
        fail("a %s got a job without a reply subject: jobs.empty needs a work queue", worker->name);
    buffer_put_str(&jobs->responses, "PUB ");
    buffer_put(&jobs->responses, reply);
    buffer_put_str(&jobs->responses, " 0\r\n\r\n");
    jobs->received++;
}

/* --- beanstalkd --- */

static void open_beanstalkd(struct peer *peer, const char *name, const struct load_broker *broker)
{
    int on = 1;

    *peer = (struct peer){.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), .name = name};
    if (peer->fd < 0 || connect(peer->fd, &broker->at.any, sizeof broker->at) != 0 ||
        setsockopt(peer->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0)
        fail_errno("connect to beanstalkd");
}

static size_t receive(const struct peer *peer, char *buffer, size_t room)
{
    ssize_t len = recv(peer->fd, buffer, room, MSG_DONTWAIT);

    if (len == 0 || (len < 0 && errno != EAGAIN && errno != EINTR))
        fail("the broker closed the connection of a %s", peer->name);
    return len < 0 ? 0 : (size_t)len;
}

/* Deletes each job that has arrived, and reserves the next. */
static void read_beanstalkd(struct jobs *jobs, struct peer *worker)
{
    size_t kept = worker->carry_len;
    size_t len = kept + receive(worker, jobs->input + kept, sizeof jobs->input - kept);
    struct bytes rest = bytes_of(jobs->input, len);
    const char *end;

    memcpy(jobs->input, worker->carry, kept);
    while ((end = memchr(rest.data, '\n', rest.len)) != NULL) {
        struct bytes line = bytes_of(rest.data, (size_t)(end - rest.data));
        struct bytes word;

        rest = bytes_after(rest, line.len + 1);
        if (line.len <= 1 || bytes_equal_str(line, "DELETED\r"))
            continue;
        if (!bytes_take_word(&line, &word) || !bytes_equal_str(word, "RESERVED") ||
            !bytes_take_word(&line, &word))
            fail("beanstalkd sends an unexpected line");
        buffer_put_str(&jobs->responses, "delete ");
        buffer_put(&jobs->responses, word);
        buffer_put_str(&jobs->responses, "\r\nreserve\r\n");
        jobs->received++;
    }
    if (rest.len > sizeof worker->carry)
        fail("beanstalkd sends a line that is too long");
    memcpy(worker->carry, rest.data, rest.len);
    worker->carry_len = rest.len;
}

/* --- both --- */

static void open_worker(struct jobs *jobs, struct peer *worker, const struct load_broker *broker)
{
    if (jobs->is_beanstalkd) {
        open_beanstalkd(worker, "worker", broker);
        for (int i = 0; i < ROOM_JOBS; i++)
            peer_sendf(worker, "reserve\r\n");
    } else {
        peer_open(worker, "worker", broker);
        peer_sendf(worker, "SUB jobs.> workers 1\r\n");
        peer_sync(worker);
    }
}

static void open_jobs(struct jobs *jobs, const struct load_options *options)
{
    const char *command =
        jobs->is_beanstalkd ? "put 0 0 3600 0\r\n\r\n" : "PUB jobs.empty 0\r\n\r\n";

    jobs->command_len = strlen(command);
    buffer_init(&jobs->responses, SIZE_MAX);
    buffer_init(&jobs->window, SIZE_MAX);
    for (int i = 0; i < WINDOW_JOBS; i++)
        buffer_put_str(&jobs->window, command);
    if (jobs->window.has_failed)
        fail("out of memory");
    jobs->peer_count = 1 + options->numbers[LOAD_SUBS];
    jobs->peers = must_alloc(jobs->peer_count, sizeof *jobs->peers);
    jobs->polls = must_alloc(jobs->peer_count, sizeof *jobs->polls);
    (jobs->is_beanstalkd ? open_beanstalkd : peer_open)(jobs->peers, "publisher", &options->broker);
    for (size_t i = 0; i < jobs->peer_count; i++) {
        if (i > 0)
            open_worker(jobs, &jobs->peers[i], &options->far);
        jobs->polls[i] = (struct pollfd){.fd = jobs->peers[i].fd, .events = POLLIN};
    }
}

static void close_jobs(struct jobs *jobs)
{
    for (size_t i = 0; i < jobs->peer_count; i++)
        peer_close(&jobs->peers[i]);
    buffer_fini(&jobs->responses);
    buffer_fini(&jobs->window);
    free(jobs->peers);
    free(jobs->polls);
    free(jobs);
}

/* Publishes as much as the socket takes, until <total> jobs are sent. */
static void publish(struct jobs *jobs, uint64_t total)
{
    size_t left = total * jobs->command_len - jobs->sent_bytes;
    const char *from = buffer_bytes(&jobs->window).data + jobs->sent_bytes % jobs->command_len;
    size_t sent = left == 0 ? 0 : peer_send_some(jobs->peers, from, left);

    jobs->sent_bytes += sent;
    jobs->polls[0].events = sent < left ? POLLIN | POLLOUT : POLLIN;
}

static void read_peers(struct jobs *jobs)
{
    if (poll(jobs->polls, jobs->peer_count, PEER_WAIT_S * 1000) == 0)
        fail("jobs are lost: only %" PRIu64 " have arrived", jobs->received);
    if ((jobs->polls[0].revents & ~POLLOUT) != 0)
        receive(jobs->peers, jobs->input, sizeof jobs->input);
    for (size_t i = 1; i < jobs->peer_count; i++) {
        if (jobs->polls[i].revents == 0)
            continue;
        if (jobs->is_beanstalkd)
            read_beanstalkd(jobs, &jobs->peers[i]);
        else
            peer_read_messages(&jobs->peers[i], jobs->input, finish_job, jobs);
        send_responses(jobs, &jobs->peers[i]);
    }
}

/* Publishes for <duration_ms>, and returns the number of jobs when all have arrived. */
static uint64_t run_jobs(struct jobs *jobs, uint64_t duration_ms)
{
    uint64_t end_ns = clock_now_ns() + duration_ms * (CLOCK_NS_PER_SEC / 1000);
    uint64_t before = jobs->received;
    uint64_t total = before + WINDOW_JOBS;

    while (jobs->received < total) {
        publish(jobs, total);
        read_peers(jobs);
        if (jobs->received > jobs->sent_bytes / jobs->command_len)
            fail("a job has arrived twice");
        if (clock_now_ns() < end_ns)
            total = jobs->received + WINDOW_JOBS;
    }
    return total - before;
}

void mode_jobs(const struct load_options *options)
{
    struct jobs *jobs = must_alloc(1, sizeof *jobs);
    uint64_t count, ns, cpu_ns;

    jobs->is_beanstalkd = options->numbers[LOAD_BEANSTALKD] != 0;
    open_jobs(jobs, options);
    run_jobs(jobs, options->numbers[LOAD_WARMUP_MS]);
    cpu_ns = probe_cpu_ns(options);
    ns = clock_now_ns();
    count = run_jobs(jobs, options->numbers[LOAD_DURATION_MS]);
    ns = clock_now_ns() - ns;
    cpu_ns = probe_cpu_ns(options) - cpu_ns;
    printf("jobs=%" PRIu64 " rate=%.0f cpu_ns=%.0f\n", count, (double)count * 1e9 / (double)ns,
           (double)cpu_ns / (double)count);
    close_jobs(jobs);
}
