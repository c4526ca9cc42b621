#include "lib/process/files.h"

#include "lib/base/log.h"
#include "lib/base/system_file.h"
#include "lib/base/text.h"
#include "lib/json/put.h"
#include "lib/net/interfaces.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PID_TEXT_SIZE 32
#define URL_BYTES_MAX (ADDRESS_URL_SIZE + 64) /* of a URL in the ports file, with scheme and name */
#define PORTS_BYTES_MAX (PROCESS_PORTS_MAX * INTERFACES_MAX * URL_BYTES_MAX)

/* Like nats-server, names the file after argv[0]. Test tools wait for "nats-server_<pid>.ports". */
static void format_ports_path(const struct process_files *files, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s_%d.ports", files->ports_dir, program_invocation_short_name,
             (int)getpid());
}

static bool log_write_failure(const char *path, const char *why)
{
    log_event(LOG_ERROR, "file.failed", "reason=\"cannot write %s: %s\"", path, why);
    return false;
}

/* O_NONBLOCK: otherwise opening a named pipe waits for its reader. */
static bool write_file(const char *path, int flags, struct bytes text)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_NONBLOCK | O_NOCTTY | O_CLOEXEC | flags, 0666);
    bool is_written = fd >= 0 && dprintf(fd, "%.*s", BYTES_ARG(text)) == (int)text.len;

    if (fd >= 0 && close(fd) != 0)
        is_written = false;
    return is_written || log_write_failure(path, strerror(errno));
}

/* --- the pid file ------------------------------------------------------------------------------ */

/* Returns the first word of a regular file. It is empty for other files, since reading from them may wait. */
static struct bytes read_first_word(const char *path, char room[PID_TEXT_SIZE])
{
    struct bytes word = bytes_of("", 0);
    struct stat status;
    struct bytes text;

    if (stat(path, &status) == 0 && S_ISREG(status.st_mode) &&
        system_file_read(path, room, PID_TEXT_SIZE, &text))
        bytes_take_word(&text, &word);
    return word;
}

/* The option may name another file by mistake. A crash of the machine can leave a pid file empty, or full of NULs. */
static bool may_overwrite(const char *path)
{
    char room[PID_TEXT_SIZE];
    struct bytes word = read_first_word(path, room);
    uint64_t pid;

    return word.len == 0 || bytes_to_u64(word, UINT64_MAX, &pid) ||
           log_write_failure(path, "it contains something other than a process ID");
}

static bool has_own_pid(const char *path)
{
    char room[PID_TEXT_SIZE];
    uint64_t pid;

    return bytes_to_u64(read_first_word(path, room), UINT64_MAX, &pid) && pid == (uint64_t)getpid();
}

static bool write_pid(const char *path)
{
    char text[PID_TEXT_SIZE];

    snprintf(text, sizeof text, "%d", (int)getpid());
    return may_overwrite(path) && write_file(path, O_TRUNC, bytes_of_str(text));
}

/* --- the ports file ---------------------------------------------------------------------------- */

static void append_url(struct buffer *out, const struct process_port *port, const char *host)
{
    char url[ADDRESS_URL_SIZE];

    address_to_url(host, port->port, url);
    json_put_name(out, NULL);
    buffer_printf(out, "\"%s://%s\"", port->scheme, url);
}

static void append_port(struct buffer *out, const struct process_port *port)
{
    int family = strcmp(port->host, "0.0.0.0") == 0 ? AF_INET : AF_UNSPEC;
    struct interfaces hosts = {.count = 0};
    struct net_error error;

    if (address_is_any(port->host))
        interfaces_list_with_loopback(family, &hosts, &error);
    json_put_open(out, port->name, '[');
    if (hosts.count == 0)
        append_url(out, port, port->host);
    for (size_t i = 0; i < hosts.count; i++)
        append_url(out, port, hosts.ips[i]);
    json_put_close(out, ']');
}

static bool write_ports(const struct process_files *files, const struct process_port ports[],
                        size_t count)
{
    char path[PATH_MAX];
    struct buffer text;
    bool is_written;

    assert(count <= PROCESS_PORTS_MAX);
    buffer_init(&text, PORTS_BYTES_MAX);
    json_put_open(&text, NULL, '{');
    for (size_t i = 0; i < count; i++) {
        if (ports[i].port != 0)
            append_port(&text, &ports[i]);
    }
    json_put_close(&text, '}');
    format_ports_path(files, path);
    /* Other users may know the name and share the directory, so never write through a link. */
    system_file_remove(path);
    is_written = text.has_failed ? log_write_failure(path, strerror(ENOMEM))
                                 : write_file(path, O_EXCL, buffer_bytes(&text));
    buffer_fini(&text);
    return is_written;
}

/* --- both files -------------------------------------------------------------------------------- */

/* Does not change an existing file: it may belong to the process that now uses the port. */
bool process_files_check(const struct process_files *files)
{
    const char *path = files->pid_file;
    int fd;

    if (!text_is_set(path))
        return true;
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
    if (fd >= 0)
        unlink(path);
    else if (errno == EEXIST)
        fd = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0)
        return log_write_failure(path, strerror(errno));
    close(fd);
    return may_overwrite(path);
}

bool process_files_write(const struct process_files *files, const struct process_port ports[],
                         size_t count)
{
    if (text_is_set(files->ports_dir))
        write_ports(files, ports, count);
    return !text_is_set(files->pid_file) || write_pid(files->pid_file);
}

void process_files_remove(const struct process_files *files)
{
    char path[PATH_MAX];

    if (text_is_set(files->pid_file) && has_own_pid(files->pid_file))
        system_file_remove(files->pid_file);
    if (!text_is_set(files->ports_dir))
        return;
    format_ports_path(files, path);
    system_file_remove(path);
}
