#include "tests/support/c/process.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    PATH_BYTES = 256,
    ARGS_MAX = 64,
    START_DEADLINE_MS = 45000, /* a program with sanitizers on a busy machine */
    STOP_DEADLINE_MS = 45000,
    POLL_INTERVAL_MS = 2,
    PORT_FIRST = 10000, /* below the kernel's ephemeral ports */
    PORT_COUNT = 20000,
    LOG_TAIL_BYTES = 3000,
    SANITIZER_STATUS = 77
};

struct process {
    const char *what;
    const char *program;
    char dir[PATH_BYTES];
    char path[PATH_BYTES * 2 + 16]; /* the last result of process_file() */
    bool waited;                    /* ended, or process_wait() was called: accept any status */
    bool ended;
    int status;
    pid_t pid; /* 0: never started */
};

int64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

bool is_in_time(int64_t took_ms, int64_t max_ms)
{
    if (getenv("NATTER_TIMED") == NULL)
        return true;
    fprintf(stderr, "it took %" PRId64 " ms; the limit is %" PRId64 " ms\n", took_ms, max_ms);
    return took_ms <= max_ms;
}

void sleep_ms(int ms)
{
    struct timespec pause = {.tv_sec = ms / 1000, .tv_nsec = (ms % 1000) * 1000000L};

    nanosleep(&pause, NULL);
}

static _Noreturn void fail(const char *what)
{
    fprintf(stderr, "process: %s: %s\n", what, strerror(errno));
    exit(EXIT_FAILURE);
}

/* --- ports --- */

/* Returns a socket bound to the next free port. It keeps other tests from getting the port. Servers can still
 * listen there, because they set SO_REUSEADDR. */
static int hold_next(uint16_t *port)
{
    static unsigned tries;

    for (unsigned i = 0; i < PORT_COUNT; i++) {
        unsigned offset = ((unsigned)getpid() * 61 + tries++) % PORT_COUNT;
        struct sockaddr_in address = {.sin_family = AF_INET};
        int on = 1;
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        *port = (uint16_t)(PORT_FIRST + offset);
        address.sin_port = htons(*port);
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        if (bind(fd, (struct sockaddr *)&address, sizeof address) == 0) {
            setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
            return fd;
        }
        close(fd);
    }
    fail("no free port");
}

uint16_t process_hold_port(int *holder)
{
    uint16_t port;

    *holder = hold_next(&port);
    return port;
}

uint16_t process_free_port(void)
{
    uint16_t port;

    close(hold_next(&port));
    return port;
}

/* Looks in /proc for a socket of <pid> that listens on <port>. A test connection would be seen and counted by the
 * program. */
static bool owns_socket(pid_t pid, unsigned long inode)
{
    char path[PATH_BYTES], link[64], wanted[64];
    struct dirent *entry;
    bool found = false;

    snprintf(wanted, sizeof wanted, "socket:[%lu]", inode);
    snprintf(path, sizeof path, "/proc/%d/fd", (int)pid);
    DIR *dir = opendir(path);
    while (dir != NULL && !found && (entry = readdir(dir)) != NULL) {
        ssize_t len = readlinkat(dirfd(dir), entry->d_name, link, sizeof link - 1);
        if (len < 0)
            continue;
        link[len] = '\0';
        found = strcmp(link, wanted) == 0;
    }
    if (dir != NULL)
        closedir(dir);
    return found;
}

/* Asks the kernel for the listening sockets of one address family, as sock_diag(7) describes. Reading /proc/net/tcp
 * takes a hundred times as long. */
static bool listens_in(uint8_t family, pid_t pid, uint16_t port)
{
    const struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 sockets;
    } request = {{.nlmsg_len = sizeof request,
                  .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                  .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP},
                 {.sdiag_family = family,
                  .sdiag_protocol = IPPROTO_TCP,
                  .idiag_states = 1 << TCP_LISTEN,
                  .id.idiag_sport = htons(port)}};
    struct nlmsghdr answer[512];
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    bool found = false;
    ssize_t len;

    if (send(fd, &request, sizeof request, 0) < 0 || (len = recv(fd, answer, sizeof answer, 0)) < 0)
        fail("sock_diag");
    close(fd);
    for (size_t at = 0; !found && at < (size_t)len;) {
        struct nlmsghdr *part = (void *)((char *)answer + at);
        const struct inet_diag_msg *listener = NLMSG_DATA(part);

        found = part->nlmsg_type == SOCK_DIAG_BY_FAMILY && owns_socket(pid, listener->idiag_inode);
        at += NLMSG_ALIGN(part->nlmsg_len);
    }
    return found;
}

bool process_listens(const struct process *process, uint16_t port)
{
    return listens_in(AF_INET, process->pid, port) || listens_in(AF_INET6, process->pid, port);
}

/* --- files --- */

const char *process_file(struct process *process, const char *name)
{
    snprintf(process->path, sizeof process->path, "%s/%s", process->dir, name);
    return process->path;
}

static const char *log_file(struct process *process)
{
    char name[64];

    snprintf(name, sizeof name, "%s.log", process->what);
    return process_file(process, name);
}

void process_write(struct process *process, const char *name, const char *text)
{
    FILE *file = fopen(process_file(process, name), "we");

    if (file == NULL || fputs(text, file) < 0 || fclose(file) != 0)
        fail(name);
}

/* The whole file as a string, which the caller frees. A missing file is empty. */
static char *read_file(const char *path)
{
    size_t len = 0, size = 1 << 16;
    char *text = malloc(size);
    FILE *file = fopen(path, "re");

    if (text == NULL)
        fail("memory");
    while (file != NULL && !feof(file) && !ferror(file)) {
        if (size - len < 4096 && (text = realloc(text, size *= 2)) == NULL)
            fail("memory");
        len += fread(text + len, 1, size - len - 1, file);
    }
    if (file != NULL)
        fclose(file);
    text[len] = '\0';
    return text;
}

static bool is_report(const struct dirent *entry)
{
    return strncmp(entry->d_name, "sanitizer", strlen("sanitizer")) == 0;
}

/* Prints sanitizer reports and returns their number. */
static int print_reports(struct process *process)
{
    int reports = 0;
    struct dirent *entry;
    DIR *dir = opendir(process->dir);

    while (dir != NULL && (entry = readdir(dir)) != NULL) {
        if (!is_report(entry))
            continue;
        char *report = read_file(process_file(process, entry->d_name));
        fprintf(stderr, "%s: sanitizer report:\n%s\n", process->what, report);
        free(report);
        reports++;
    }
    if (dir != NULL)
        closedir(dir);
    return reports;
}

/* The same, and removes the directory with its files. */
static int clean_folder(struct process *process)
{
    int reports = print_reports(process);
    struct dirent *entry;
    DIR *dir = opendir(process->dir);

    while (dir != NULL && (entry = readdir(dir)) != NULL) {
        if (entry->d_name[0] != '.')
            unlink(process_file(process, entry->d_name));
    }
    if (dir != NULL)
        closedir(dir);
    rmdir(process->dir);
    return reports;
}

bool process_logs(struct process *process, const char *wanted, int deadline_ms)
{
    for (int64_t end = now_ms() + deadline_ms; now_ms() < end; sleep_ms(POLL_INTERVAL_MS)) {
        char *text = read_file(log_file(process));
        bool found = strstr(text, wanted) != NULL;
        free(text);
        if (found)
            return true;
    }
    return false;
}

int process_log_count(struct process *process, const char *wanted)
{
    char *text = read_file(log_file(process));
    int count = 0;

    for (const char *at = text; (at = strstr(at, wanted)) != NULL; at++)
        count++;
    free(text);
    return count;
}

void process_print_log(struct process *process)
{
    char *text = read_file(log_file(process));
    size_t len = strlen(text);

    fprintf(stderr, "--- end of its log:\n%s---\n",
            len > LOG_TAIL_BYTES ? text + len - LOG_TAIL_BYTES : text);
    free(text);
}

/* --- starting and ending --- */

enum { SANITIZERS = 3, OPTIONS_BYTES = 1024 };

/* Environment for a child: ours, with changed sanitizer options. */
struct environment {
    char options[SANITIZERS][OPTIONS_BYTES];
    char **strings; /* ends in NULL; the caller frees it */
};

/* Appends the report path in <dir> to the sanitizers' options. */
static void prepare_environment(struct environment *environment, const char *dir)
{
    static const char *const names[SANITIZERS] = {"ASAN_OPTIONS", "UBSAN_OPTIONS", "TSAN_OPTIONS"};
    size_t count = 0, kept = 0;

    while (environ[count] != NULL)
        count++;
    environment->strings = calloc(count + SANITIZERS + 1, sizeof *environment->strings);
    if (environment->strings == NULL)
        fail("memory");
    for (size_t i = 0; i < count; i++) {
        bool replaced = false;
        for (size_t j = 0; dir != NULL && j < SANITIZERS; j++) {
            size_t len = strlen(names[j]);
            replaced =
                replaced || (strncmp(environ[i], names[j], len) == 0 && environ[i][len] == '=');
        }
        if (!replaced)
            environment->strings[kept++] = environ[i];
    }
    for (size_t j = 0; dir != NULL && j < SANITIZERS; j++) {
        const char *old = getenv(names[j]);
        snprintf(environment->options[j], OPTIONS_BYTES, "%s=%s:log_path=%s/sanitizer:exitcode=%d",
                 names[j], old == NULL ? "" : old, dir, SANITIZER_STATUS);
        environment->strings[kept++] = environment->options[j];
    }
}

/* Runs in the child after fork(). Another thread may have held a lock at that moment, so this must not allocate or
 * lock. */
static _Noreturn void exec_child(const char *const argv[], const char *output, pid_t parent,
                                 const struct environment *environment)
{
    static const char complaint[] = "cannot run the program\n";

    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent)
        _exit(127);
    int out = open(output, O_WRONLY | O_CREAT | O_APPEND, 0600);
    int in = open("/dev/null", O_RDONLY);
    dup2(in, 0);
    dup2(out, 1);
    dup2(out, 2);
    signal(SIGPIPE, SIG_DFL);
    execve(argv[0], (char *const *)(uintptr_t)argv, environment->strings);
    if (write(2, complaint, sizeof complaint - 1) < 0)
        _exit(126);
    _exit(127);
}

/* Runs <argv> with its output in <output>. Sanitizer reports go to <dir>, if not NULL. */
static pid_t spawn(const char *const argv[], const char *output, const char *dir)
{
    struct environment environment;
    pid_t parent = getpid();

    prepare_environment(&environment, dir);
    pid_t pid = fork();
    if (pid < 0)
        fail("fork");
    if (pid == 0)
        exec_child(argv, output, parent, &environment);
    free(environment.strings);
    return pid;
}

struct process *process_new(const char *what, const char *program)
{
    const char *tmp = getenv("TMPDIR");
    struct process *process = calloc(1, sizeof *process);

    if (process == NULL)
        fail("memory");
    process->what = what;
    process->program = program;
    process->ended = process->waited = true;
    snprintf(process->dir, sizeof process->dir, "%s/natter-test-XXXXXX",
             tmp == NULL ? "/tmp" : tmp);
    if (mkdtemp(process->dir) == NULL)
        fail(process->dir);
    return process;
}

void process_start(struct process *process, const char *const args[])
{
    const char *argv[ARGS_MAX] = {process->program};
    size_t count = 1;

    for (; args[count - 1] != NULL && count < ARGS_MAX - 1; count++)
        argv[count] = args[count - 1];
    process->ended = process->waited = false;
    process->pid = spawn(argv, log_file(process), process->dir);
}

pid_t process_pid(const struct process *process)
{
    return process->pid;
}

const char *process_program(const struct process *process)
{
    return process->program;
}

bool process_has_ended(struct process *process)
{
    int status;

    if (process->ended)
        return true;
    if (waitpid(process->pid, &status, WNOHANG) != process->pid)
        return false;
    process->ended = true;
    process->status =
        WIFEXITED(status) ? WEXITSTATUS(status) : PROCESS_KILLED_BY_SIGNAL + WTERMSIG(status);
    return true;
}

static bool listens_on_all(const struct process *process, const uint16_t ports[], size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!process_listens(process, ports[i]))
            return false;
    }
    return true;
}

bool process_comes_up(struct process *process, const uint16_t ports[], size_t count)
{
    for (int64_t end = now_ms() + START_DEADLINE_MS; now_ms() < end; sleep_ms(POLL_INTERVAL_MS)) {
        if (listens_on_all(process, ports, count))
            return true;
        if (process_has_ended(process))
            return false;
    }
    return false;
}

void process_give_up(struct process *process)
{
    fprintf(stderr, "%s: %s does not start:\n", process->what, process->program);
    process_print_log(process);
    if (!process->ended)
        kill(process->pid, SIGKILL);
    clean_folder(process);
    exit(EXIT_FAILURE);
}

void process_signal(struct process *process, int signal)
{
    if (kill(process->pid, signal) != 0)
        fail("kill");
}

int process_wait(struct process *process, int deadline_ms)
{
    process->waited = true;
    for (int64_t end = now_ms() + deadline_ms; !process_has_ended(process);
         sleep_ms(POLL_INTERVAL_MS)) {
        if (now_ms() > end)
            return PROCESS_STILL_RUNNING;
    }
    return process->status;
}

bool process_kill(struct process *process)
{
    bool judged = process->waited;

    if (process_has_ended(process))
        return judged;
    process_signal(process, SIGKILL);
    if (process_wait(process, STOP_DEADLINE_MS) == PROCESS_STILL_RUNNING)
        fail("still running after SIGKILL");
    return true;
}

bool process_end(struct process *process, bool may_exit_1)
{
    bool judged = process->waited;
    bool good = true;

    if (!process_has_ended(process)) {
        process_signal(process, SIGTERM);
        if (process_wait(process, STOP_DEADLINE_MS) == PROCESS_STILL_RUNNING) {
            fprintf(stderr, "%s: does not end after SIGTERM\n", process->what);
            process_kill(process);
            judged = true;
            good = false;
        }
    } else if (!judged) {
        fprintf(stderr, "%s: ended by itself\n", process->what);
        good = false;
    }
    process->waited = true;
    if (!judged && process->status != 0 && !(process->status == 1 && may_exit_1)) {
        fprintf(stderr, "%s: exit status %d\n", process->what, process->status);
        good = false;
    }
    if (!good)
        process_print_log(process);
    return good;
}

bool process_free(struct process *process)
{
    bool good = clean_folder(process) == 0;

    free(process);
    return good;
}

void process_abandon(struct process *process)
{
    process_kill(process);
    process_print_log(process);
    print_reports(process);
    fprintf(stderr, "%s: files are in %s\n", process->what, process->dir);
    free(process);
}

/* <field> is such as "VmRSS:". */
static int64_t read_status_kib(const struct process *process, const char *field)
{
    char path[64], line[256];
    int64_t kib = 0;

    snprintf(path, sizeof path, "/proc/%d/status", (int)process->pid);
    FILE *file = fopen(path, "re");
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        if (strncmp(line, field, strlen(field)) == 0 &&
            sscanf(line + strlen(field), "%" SCNd64, &kib) == 1)
            break;
    }
    if (file != NULL)
        fclose(file);
    return kib;
}

int64_t process_resident_kib(const struct process *process)
{
    return read_status_kib(process, "VmRSS:");
}

int64_t process_anonymous_kib(const struct process *process)
{
    return read_status_kib(process, "RssAnon:");
}

int64_t process_peak_kib(const struct process *process)
{
    return read_status_kib(process, "VmHWM:");
}

int process_open_files(const struct process *process)
{
    char path[64];
    int count = 0;

    snprintf(path, sizeof path, "/proc/%d/fd", (int)process->pid);
    DIR *dir = opendir(path);
    while (dir != NULL && readdir(dir) != NULL)
        count++;
    if (dir != NULL)
        closedir(dir);
    return count - 2; /* "." and ".." */
}

int process_run(const char *program, const char *const args[], char *output, size_t size)
{
    char path[] = "/tmp/natter-run-XXXXXX";
    const char *argv[ARGS_MAX] = {program};
    struct process process = {.what = "run"};

    for (size_t i = 0; args[i] != NULL && i < ARGS_MAX - 2; i++)
        argv[i + 1] = args[i];
    close(mkstemp(path));
    process.pid = spawn(argv, path, NULL);
    int status = process_wait(&process, START_DEADLINE_MS);
    if (status == PROCESS_STILL_RUNNING) {
        kill(process.pid, SIGKILL);
        waitpid(process.pid, NULL, 0);
    }
    char *text = read_file(path);
    snprintf(output, size, "%s", text);
    free(text);
    unlink(path);
    return status;
}
