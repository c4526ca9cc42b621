#include "lib/base/system_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

bool system_file_open_standard(void)
{
    /* open() returns the lowest free descriptor, which is <fd> here. */
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", O_RDWR) != fd)
            return false;
    }
    return true;
}

void system_file_raise_limit(void)
{
    struct rlimit limit;
    rlim_t count;
    int fd;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
    count = limit.rlim_max < SYSTEM_FILE_PREPARED ? limit.rlim_max : SYSTEM_FILE_PREPARED;
    fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, (int)count - 1); /* the table never shrinks */
    if (fd >= 0)
        close(fd);
}

bool system_file_is_special(const char *path)
{
    struct stat status;

    return lstat(path, &status) == 0 && !S_ISREG(status.st_mode);
}

void system_file_remove(const char *path)
{
    if (!system_file_is_special(path))
        unlink(path);
}

const struct system_dirs system_dirs_usual = {.proc = "/proc", .cgroup = "/sys/fs/cgroup"};

/* The kernel returns some files in pieces, so one read may not be enough. */
bool system_file_read_fd(int fd, char *room, size_t size, struct bytes *out)
{
    size_t len = 0;
    ssize_t n;

    do {
        n = pread(fd, room + len, size - len, (off_t)len);
        if (n > 0)
            len += (size_t)n;
    } while ((n > 0 && len < size) || (n < 0 && errno == EINTR));
    if (n < 0)
        return false;
    len = strnlen(room, len);
    if (len > 0 && room[len - 1] == '\n')
        len--;
    *out = bytes_of(room, len);
    return true;
}

bool system_file_read(const char *path, char *room, size_t size, struct bytes *out)
{
    int fd =
        open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK); /* a named pipe would wait for a writer */
    bool was_read;

    if (fd < 0)
        return false;
    was_read = system_file_read_fd(fd, room, size, out);
    close(fd);
    return was_read;
}

bool system_file_take_number(struct bytes *text, uint64_t *out)
{
    return bytes_take_u64(text, UINT64_MAX, out);
}

const char *system_file_ca_certificates(void)
{
    static const char *const paths[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Alpine, Arch */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora, Red Hat */
        "/etc/pki/tls/certs/ca-bundle.crt",                  /* Amazon Linux */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
        "/etc/ssl/cert.pem",
    };
    const char *chosen = getenv("SSL_CERT_FILE");

    if (chosen != NULL && chosen[0] != '\0')
        return chosen;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        if (access(paths[i], F_OK) == 0)
            return paths[i];
    }
    return paths[0];
}

const char *system_file_ca_dirs(void)
{
    const char *dirs = getenv("SSL_CERT_DIR");

    return dirs != NULL && dirs[0] != '\0' ? dirs : NULL;
}
