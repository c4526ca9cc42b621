#include "tests/bench/attacks.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "cli/load/fail.h"
#include "cli/load/peer.h"
#include "lib/base/clock.h"
#include "tests/bench/api_clients.h"

static int ready_fd;
static _Atomic uint64_t *checked_guesses; /* shared with the process that measures */

/* --- helpers ---------------------------------------------------------------------------------- */

/* The preparations are over. */
static void report_ready(void)
{
    if (write(ready_fd, "!", 1) != 1)
        _exit(1);
}

/* Collects text and sends it in large pieces. */
struct text {
    struct peer *peer;
    size_t len;
    char data[1 << 16];
};

static void text_send(struct text *text)
{
    peer_send(text->peer, text->data, text->len);
    text->len = 0;
}

__attribute__((format(printf, 2, 3))) static void text_add(struct text *text, const char *format,
                                                           ...)
{
    va_list args;
    int len;

    if (text->len > sizeof text->data / 2)
        text_send(text);
    va_start(args, format);
    len = vsnprintf(text->data + text->len, sizeof text->data - text->len, format, args);
    va_end(args);
    text->len += (size_t)len;
}

/* Reads and discards everything that arrives at <peer> from now on, in a process of its own. */
static void read_forever(const struct peer *peer)
{
    char waste[1 << 16];
    pid_t pid = fork();

    if (pid < 0)
        fail_errno("fork");
    if (pid > 0)
        return;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    while (recv(peer->fd, waste, sizeof waste, 0) > 0)
        continue;
    kill(getppid(), SIGKILL); /* disconnected: attack again */
    _exit(0);
}

/* A node that does not allow the preparations is attacked by them, again and again. */
static void on_disconnected(const char *reason)
{
    (void)reason;
    report_ready();
}

/* Opens a subscriber and a publisher. */
static struct text *begin(const struct load_options *options, struct peer *subscriber,
                          struct peer *publisher)
{
    struct text *text = must_alloc(1, sizeof *text);

    peer_open(subscriber, "attacker", &options->broker);
    peer_open(publisher, "attacker", &options->broker);
    fail_reporter = on_disconnected;
    text->peer = subscriber;
    return text;
}

/* The subscriptions are made: publishes from now on. */
static void publish_from_now_on(struct text *text, struct peer *publisher)
{
    text_send(text);
    peer_sync(text->peer);
    read_forever(text->peer);
    read_forever(publisher);
    text->peer = publisher;
    report_ready();
}

/* --- a busy account --------------------------------------------------------------------------- */

/* Very many clients that publish as many small messages as the node reads. Each message goes to one of 64 subjects. */
#define CROWD_COUNT 3000
#define CROWD_SUBJECTS 64

static void publish_from_crowd(const struct load_options *options, bool has_subscribers)
{
    struct peer *peers = must_alloc(CROWD_COUNT, sizeof *peers);
    size_t *sent = must_alloc(CROWD_COUNT, sizeof *sent); /* bytes of the text's first round */
    struct text *text = must_alloc(1, sizeof *text);
    static char waste[1 << 16];
    size_t round_len;

    for (unsigned i = 0; i < CROWD_SUBJECTS; i++)
        text_add(text, "PUB crowd.%u 2\r\nhi\r\n", i);
    round_len = text->len;
    while (text->len + round_len <= sizeof text->data) {
        memcpy(text->data + text->len, text->data, round_len);
        text->len += round_len;
    }
    for (unsigned i = 0; i < CROWD_COUNT; i++) {
        peer_open(&peers[i], "attacker", &options->broker);
        if (has_subscribers && i % (CROWD_COUNT / CROWD_SUBJECTS) == 0)
            peer_sendf(&peers[i], "SUB crowd.%u 1\r\n", i / (CROWD_COUNT / CROWD_SUBJECTS));
    }
    report_ready();
    for (unsigned i = 0;; i = (i + 1) % CROWD_COUNT) {
        size_t len = peer_send_some(&peers[i], text->data + sent[i], text->len - round_len);

        sent[i] = (sent[i] + len) % round_len;
        while (has_subscribers && recv(peers[i].fd, waste, sizeof waste, MSG_DONTWAIT) > 0)
            continue;
    }
}

static void publish_small_messages(const struct load_options *options)
{
    publish_from_crowd(options, false);
}

static void exchange_small_messages(const struct load_options *options)
{
    publish_from_crowd(options, true);
}

#define FANOUT_BURST 20

/* One publisher sends bursts to very many clients, and waits until all have them. Without that wait, its messages would
 * fill the rings between the shards, which all accounts share. */
static void publish_to_many_clients(const struct load_options *options)
{
    struct peer *subscribers = must_alloc(CROWD_COUNT, sizeof *subscribers);
    char burst[FANOUT_BURST * (sizeof "MSG fanout 1 2\r\nhi\r\n" - 1)];
    struct peer publisher;
    struct text *text = must_alloc(1, sizeof *text);

    for (unsigned i = 0; i < CROWD_COUNT; i++) {
        peer_open(&subscribers[i], "attacker", &options->broker);
        peer_sendf(&subscribers[i], "SUB fanout 1\r\n");
    }
    for (unsigned i = 0; i < CROWD_COUNT; i++)
        peer_sync(&subscribers[i]);
    peer_open(&publisher, "attacker", &options->broker);
    text->peer = &publisher;
    report_ready();
    for (;;) {
        for (unsigned i = 0; i < FANOUT_BURST; i++)
            text_add(text, "PUB fanout 2\r\nhi\r\n");
        text_send(text);
        for (unsigned i = 0; i < CROWD_COUNT; i++)
            (void)recv(subscribers[i].fd, burst, sizeof burst, MSG_WAITALL);
    }
}

/* --- unauthenticated clients ------------------------------------------------------------------ */

/* Replaces a connection by a new one to <broker>, which may refuse it. */
static void replace_connection(int *fd, const struct load_broker *broker)
{
    static const struct linger reset = {.l_onoff = 1}; /* leaves no port in TIME_WAIT */

    if (*fd > 0)
        close(*fd);
    *fd = socket(broker->at.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (*fd < 0 || setsockopt(*fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset) != 0)
        fail_errno("socket");
    (void)connect(*fd, &broker->at.any, sizeof broker->at);
}

/* Replaces <count> connections one after the other, all the time. Each sends <text> and, if <bytes> is not 0, so many
 * zeros. */
static void come_and_go(const struct load_options *options, unsigned count, const char *text,
                        size_t bytes)
{
    int *fds = must_alloc(count, sizeof *fds);
    char *zeros = must_alloc(1, bytes + 1);

    for (unsigned done = 0;; done++) {
        int *fd = &fds[done % count];

        replace_connection(fd, &options->broker);
        /* The node may refuse any of this. */
        if (send(*fd, text, strlen(text), MSG_NOSIGNAL) > 0 && bytes > 0)
            (void)send(*fd, zeros, bytes, MSG_NOSIGNAL);
        if (done == count)
            report_ready();
    }
}

static void connect_without_login(const struct load_options *options)
{
    come_and_go(options, 400, "CONNE", 0);
}

static void guess_passwords(const struct load_options *options)
{
    come_and_go(options, 400, "CONNECT {\"user\":\"bench2\",\"pass\":\"guess\"}\r\n", 0);
}

static void leave_messages_unfinished(const struct load_options *options)
{
    come_and_go(options, 100, "PUB x 1000010\r\n", 1000000);
}

/* --- attacks on a lookup daemon --- */

static void guess_passwords_of_api(const struct load_options *options)
{
    report_ready();
    api_guess_passwords((unsigned)options->numbers[LOAD_LOOKUP_PORT], checked_guesses);
}

/* --- subjects that collide in hash tables --- */

#define COLLIDING_SUBJECTS 2048
#define COLLIDING_LEN 840
#define GUESSES_MAX 400
#define GUESS_SUBJECTS 1024 /* enough to see whether they are slow */
#define GUESSES_END_NS (8 * CLOCK_NS_PER_SEC)

/* Subjects that all have the same hash in a server that uses XXH3 with a seed, if <guess> is right. XXH3 multiplies two
 * halves of each eight bytes, after an XOR with numbers that depend on the seed. The bytes at 0 and 768 go to the same
 * sum. If <guess> is the XOR of the numbers for their first halves, those are equal, and opposite changes to the second
 * halves cancel. */
static const char *colliding_subject(uint32_t guess, unsigned i)
{
    static char subject[COLLIDING_LEN + 1];
    char *other = subject + 768;

    memset(subject, 'a', COLLIDING_LEN);
    for (unsigned at = 0; at < 4; at++)
        other[at] = (char)('a' ^ (guess >> 8 * at & 0xff));
    subject[4] = (char)(0x40 | (i & 0x3f));
    other[4] = (char)(0x40 | (~i & 0x3f));
    subject[5] = (char)(0x21 | (i & 0xc0));
    other[5] = (char)(0x21 | (~i & 0xc0));
    subject[7] = (char)(0x81 | (i >> 4 & 0x70));
    other[7] = (char)(0x81 | (~i >> 4 & 0x70));
    return subject;
}

static int compare_numbers(const void *a, const void *b)
{
    uint32_t left = *(const uint32_t *)a, right = *(const uint32_t *)b;

    return (left > right) - (left < right);
}

/* The two numbers differ by a constant before the XOR, so some results are more likely than others. Lists these, and
 * returns their count. One of them is right for more than half of the seeds. */
static unsigned list_guesses(uint32_t guesses[GUESSES_MAX])
{
    static uint32_t samples[1 << 14];
    const unsigned sample_count = sizeof samples / sizeof samples[0];
    unsigned count = 0;

    for (uint32_t i = 0; i < sample_count; i++) {
        uint32_t number = i * 0x9e3779b1;

        samples[i] = number ^ (number + 0x0609fbf0);
    }
    qsort(samples, sample_count, sizeof samples[0], compare_numbers);
    for (unsigned i = 8; i < sample_count && count < GUESSES_MAX; i++) {
        if (samples[i] != samples[i - 8] || (count > 0 && samples[i] == guesses[count - 1]))
            continue;
        if (strpbrk(colliding_subject(samples[i], 0), " .*>\t\r\n") == NULL)
            guesses[count++] = samples[i];
    }
    return count;
}

/* Returns how long it takes to subscribe to the subjects for <guess>, and to unsubscribe. The last one is the slowest
 * to find. */
static uint64_t time_guess(struct text *text, uint32_t guess)
{
    uint64_t begun_ns = clock_now_ns();

    for (unsigned i = 0; i < GUESS_SUBJECTS; i++)
        text_add(text, "SUB %s %u\r\n", colliding_subject(guess, i), i);
    for (unsigned i = GUESS_SUBJECTS; i-- > 0;)
        text_add(text, "UNSUB %u\r\n", i);
    text_send(text);
    peer_sync(text->peer);
    return clock_now_ns() - begun_ns;
}

/* Finds subjects that collide, by the time that they take, and uses the last one again and again. */
static void use_colliding_subjects(const struct load_options *options)
{
    struct peer subscriber, publisher;
    struct text *text = begin(options, &subscriber, &publisher);
    uint32_t guesses[GUESSES_MAX];
    unsigned count = list_guesses(guesses);
    uint64_t end_ns = clock_now_ns() + GUESSES_END_NS;
    uint64_t longest_ns = 0;
    uint32_t slowest = 0;

    for (unsigned i = 0; i < count && clock_now_ns() < end_ns; i++) {
        uint64_t guess_ns = time_guess(text, guesses[i]);

        if (guess_ns > longest_ns)
            slowest = guesses[i];
        longest_ns = guess_ns > longest_ns ? guess_ns : longest_ns;
    }
    for (unsigned i = 0; i < COLLIDING_SUBJECTS; i++)
        text_add(text, "SUB %s %u\r\n", colliding_subject(slowest, i), i);
    publish_from_now_on(text, &publisher);
    text->peer = &subscriber;
    for (;;)
        text_add(text, "SUB %s x\r\nUNSUB x\r\n",
                 colliding_subject(slowest, COLLIDING_SUBJECTS - 1));
}

const struct attack attacks[] = {
    {"crowd", publish_small_messages, ATTACK_NODE},
    {"chat", exchange_small_messages, ATTACK_NODE},
    {"fanout", publish_to_many_clients, ATTACK_NODE},
    {"collisions", use_colliding_subjects, ATTACK_NODE},
    {"strangers", connect_without_login, ATTACK_NODE},
    {"passwords", guess_passwords, ATTACK_NODE},
    {"unfinished", leave_messages_unfinished, ATTACK_NODE},
    {"guesses", guess_passwords_of_api, ATTACK_LOOKUPD},
};
const unsigned attack_count = sizeof attacks / sizeof attacks[0];

/* --- processes -------------------------------------------------------------------------------- */

/* Runs the attack again and again, in a new process each time that it ends. */
__attribute__((noreturn)) static void attack_forever(const struct attack *attack,
                                                     const struct load_options *options)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    setpriority(PRIO_PROCESS, 0, 0); /* the caller's may be higher */
    /* The node may disconnect the attacker: that is no failure of the measurement. */
    if (freopen("/dev/null", "w", stderr) == NULL)
        _exit(1);
    for (;;) {
        pid_t pid = fork();

        if (pid == 0) {
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            attack->run(options);
            _exit(0);
        }
        waitpid(pid, NULL, 0);
    }
}

struct attack_process attack_start(const struct attack *attack, const struct load_options *options)
{
    int ends[2];
    pid_t pid;

    checked_guesses = mmap(NULL, sizeof *checked_guesses, PROT_READ | PROT_WRITE,
                           MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (checked_guesses == MAP_FAILED || pipe2(ends, O_CLOEXEC) != 0 || (pid = fork()) < 0)
        fail_errno("fork");
    if (pid == 0) {
        ready_fd = ends[1];
        attack_forever(attack, options);
    }
    close(ends[1]);
    return (struct attack_process){
        .pid = pid, .ready_fd = ends[0], .checked_guesses = checked_guesses};
}

bool attack_is_prepared(const struct attack_process *process, int wait_ms)
{
    struct pollfd ready = {.fd = process->ready_fd, .events = POLLIN};

    return poll(&ready, 1, wait_ms) > 0;
}

void attack_stop(struct attack_process *process)
{
    kill(process->pid, SIGKILL); /* its children die with it */
    waitpid(process->pid, NULL, 0);
    close(process->ready_fd);
    munmap(process->checked_guesses, sizeof *process->checked_guesses);
}
