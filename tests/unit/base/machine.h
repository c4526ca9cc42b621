/* machine: directories that replace /proc and /sys/fs/cgroup, with files that a test writes.
 *
 * Use create_machine() and delete_machine() as .init and .fini of a suite.
 *
 * Threads   one */
#ifndef NATTER_TESTS_UNIT_BASE_MACHINE_H
#define NATTER_TESTS_UNIT_BASE_MACHINE_H

#include "lib/base/cgroup.h"

#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static char machine_dir[64];
static struct system_dirs folders;

static inline void create_machine(void)
{
    static char proc[128];
    static char cgroup[128];

    snprintf(machine_dir, sizeof machine_dir, "/tmp/natter-machine-XXXXXX");
    cr_assert_not_null(mkdtemp(machine_dir));
    snprintf(proc, sizeof proc, "%s/proc", machine_dir);
    snprintf(cgroup, sizeof cgroup, "%s/cgroup", machine_dir);
    folders = (struct system_dirs){.proc = proc, .cgroup = cgroup};
}

static inline int remove_path(const char *path, const struct stat *info, int type, struct FTW *at)
{
    (void)info;
    (void)type;
    (void)at;
    return remove(path);
}

static inline void delete_machine(void)
{
    nftw(machine_dir, remove_path, 16, FTW_DEPTH | FTW_PHYS);
}

/* Writes a file such as "proc/stat", and creates its directories. */
static inline void write_machine_file(const char *name, const char *text)
{
    char path[512];
    FILE *file;

    snprintf(path, sizeof path, "%s/%s", machine_dir, name);
    for (char *slash = path + strlen(machine_dir) + 1; (slash = strchr(slash, '/')) != NULL;
         slash++) {
        *slash = '\0';
        mkdir(path, 0700);
        *slash = '/';
    }
    file = fopen(path, "w");
    cr_assert_not_null(file, "%s", path);
    fputs(text, file);
    fclose(file);
}

#endif
