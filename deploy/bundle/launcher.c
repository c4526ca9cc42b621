/* launcher: the static binary bin/natter, which starts the CLI with its bundled loader and libraries.
 *
 * A dynamic binary names its loader by an absolute path, but users unpack an archive anywhere. README.md has the
 * layout. */
#include "lib/base/system_file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

#define CANNOT_START 127 /* as in a shell */

/* Finds the launcher's directory, resolving all symbolic links. Also works without /proc. */
static bool find_own_dir(char dir[PATH_MAX])
{
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel passes the path as a number */
    const char *started_as = (const char *)getauxval(AT_EXECFN);

    if (realpath("/proc/self/exe", dir) == NULL && realpath(started_as, dir) == NULL)
        return false;
    *strrchr(dir, '/') = '\0';
    return true;
}

int main(int argc, char **argv)
{
    char dir[PATH_MAX], loader[PATH_MAX + 32], program[PATH_MAX + 32];
    /* $ORIGIN is the directory of <program>. A real path would be split at each ':'. */
    char *first[] = {loader, "--library-path", "$ORIGIN/..", program};
    size_t first_count = sizeof first / sizeof first[0];
    char **arguments = calloc(first_count + (size_t)argc + 1, sizeof *arguments);

    if (arguments == NULL || !find_own_dir(dir)) {
        perror("natter: cannot find the directory of this program");
        free(arguments);
        return CANNOT_START;
    }
    snprintf(loader, sizeof loader, "%s/../lib/natter/natter", dir);
    snprintf(program, sizeof program, "%s/../lib/natter/bin/natter", dir);
    memcpy(arguments, first, sizeof first);
    for (int i = 1; i < argc; i++)
        arguments[first_count + (size_t)i - 1] = argv[i];

    /* Debian's OpenSSL looks in /usr/lib/ssl, which other systems do not have. The user's own value stays. */
    setenv("SSL_CERT_FILE", system_file_ca_certificates(), 0);
    execv(loader, arguments);
    fprintf(
        stderr,
        "natter: cannot start %s: %s\n"
        "natter needs the directory lib beside bin. Link to bin/natter instead of copying it.\n",
        loader, strerror(errno));
    free(arguments);
    return CANNOT_START;
}
