/* system_file: reads the small files in /proc and /sys, prepares the file descriptors, and removes files.
 *
 * Functions take the paths of these directories as arguments, so that tests can imitate a machine.
 *
 * Threads    Any. Allocates nothing. */
#ifndef NATTER_LIB_BASE_SYSTEM_FILE_H
#define NATTER_LIB_BASE_SYSTEM_FILE_H

#include "lib/base/bytes.h"

#include <stdbool.h>

#define SYSTEM_FILE_PATH_MAX 4096 /* bytes, including the NUL */

/* Opens /dev/null for each of standard input, output and error that is closed. Call it first in
 * main(): otherwise the next file or connection would get such a descriptor, and output would be
 * written to it. Returns false if /dev/null is needed and cannot be opened; then end the process. */
bool system_file_open_standard(void);

/* The kernel takes 8 bytes for each. */
#define SYSTEM_FILE_PREPARED 32768

/* Raises the limit of open files as far as the system permits. Each connection needs one. Also makes Linux enlarge its
 * table of descriptors to SYSTEM_FILE_PREPARED. Call it before the first thread starts: afterwards, each doubling of
 * that table stops accept() for 10 to 20 ms. */
void system_file_raise_limit(void);

/* Whether something other than a regular file has this name: a device, a pipe, a directory or a symbolic link. natter
 * makes none of these, so it must not remove them or rename a file over them. Root could destroy /dev/null. */
bool system_file_is_special(const char *path);

/* Removes <path> if it is a regular file. */
void system_file_remove(const char *path);

/* The path of the system's CA certificates (PEM): $SSL_CERT_FILE, or that of the distribution. If the system has none,
 * returns Debian's path, so that the caller's error can name a file. */
const char *system_file_ca_certificates(void);

/* Directories with further CA certificates, separated by colons: $SSL_CERT_DIR. NULL if that is empty or not set. */
const char *system_file_ca_dirs(void);

/* The directories of the kernel's files. */
struct system_dirs {
    const char *proc;   /* usually "/proc" */
    const char *cgroup; /* usually "/sys/fs/cgroup" */
};

extern const struct system_dirs system_dirs_usual;

/* Reads the beginning of a file of the kernel, or of a PID file; text_file.h reads those that users write. Puts
 * into <room> as much as fits, up to the first NUL. *out is a view into <room>, without the last newline. Returns
 * false if the file does not exist or cannot be read. */
bool system_file_read(const char *path, char *room, size_t size, struct bytes *out);

/* Like system_file_read(), from the beginning of an open file. */
bool system_file_read_fd(int fd, char *room, size_t size, struct bytes *out);

/* Removes the first word of a line and reads it as a number. Returns false if it is not a number; it is
 * removed in any case. */
bool system_file_take_number(struct bytes *text, uint64_t *out);

#endif
