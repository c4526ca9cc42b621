#include "lib/base/secret.h"

#include "lib/base/bytes.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

Test(secret, only_the_exact_secret_is_equal)
{
    cr_expect(secret_is_equal("s3cret", "s3cret"));
    cr_expect_not(secret_is_equal("s3cret", "s3creT"));
    cr_expect_not(secret_is_equal("s3cret", "S3cret"));
    cr_expect_not(secret_is_equal("s3cret", "s3cre"));
    cr_expect_not(secret_is_equal("s3cret", "s3cret!"));
    cr_expect_not(secret_is_equal("s3cret", ""));
    cr_expect_not(secret_is_equal("s3cret", NULL));
}

Test(secret, missing_secret_equals_the_empty_one)
{
    cr_expect(secret_is_equal("", ""));
    cr_expect(secret_is_equal("", NULL));
    cr_expect_not(secret_is_equal("", "x"));
}

Test(secret, any_whole_line_is_accepted)
{
    const char *lines = "new\nold";

    cr_expect(secret_is_any_line(lines, "new"));
    cr_expect(secret_is_any_line(lines, "old"));
    cr_expect(secret_is_any_line(lines, "old\r\n"), "the end of a line in a file");
    cr_expect_not(secret_is_any_line(lines, lines));
    cr_expect_not(secret_is_any_line(lines, "ne"));
    cr_expect_not(secret_is_any_line(lines, ""));
    cr_expect_not(secret_is_any_line(lines, NULL));
    cr_expect_not(secret_is_any_line("new\n", ""), "there is no line behind the last end");
    cr_expect(secret_is_any_line("", NULL));
}

Test(secret, lines_are_copied_in_turn)
{
    char line[4];

    cr_expect_eq(secret_count_lines("new\nold\n"), 2);
    cr_expect_eq(secret_count_lines(""), 1);
    for (size_t i = 0; i < 4; i++) {
        cr_expect(secret_copy_line("new\nold\n", i, line, sizeof line));
        cr_expect_str_eq(line, i % 2 == 0 ? "new" : "old");
    }
    cr_expect_not(secret_copy_line("older", 0, line, sizeof line));
    cr_expect_str_empty(line);
}

/* --- core files --- */

#define CORE_BYTES_MAX (64u << 20)

static void crash_with_secret(const char *folder, const char *text)
{
    const struct rlimit all = {CORE_BYTES_MAX, CORE_BYTES_MAX};
    char *secret = malloc(64);

    snprintf(secret, 64, "%s-%s", text, "dromedary");
    if (chdir(folder) == 0 && setrlimit(RLIMIT_CORE, &all) == 0)
        secret_keep_from_cores();
    signal(SIGABRT, SIG_DFL);
    abort();
}

/* Returns the core file, if the kernel writes it to the process's directory; else nothing. */
static struct bytes read_core_file(const char *folder, pid_t pid)
{
    static char core[CORE_BYTES_MAX];
    char path[2][128];
    size_t len = 0;

    snprintf(path[0], sizeof path[0], "%s/core", folder);
    snprintf(path[1], sizeof path[1], "%s/core.%d", folder, (int)pid);
    for (int i = 0; i < 2; i++) {
        FILE *file = fopen(path[i], "r");

        if (file == NULL)
            continue;
        len = fread(core, 1, sizeof core, file);
        fclose(file);
        unlink(path[i]);
    }
    return bytes_of(core, len);
}

Test(secret, core_file_contains_no_secret)
{
    char folder[] = "/tmp/natter-test-core-XXXXXX";
    struct bytes core;
    pid_t pid;
    int status;

    cr_assert_not_null(mkdtemp(folder));
    pid = fork();
    if (pid == 0)
        crash_with_secret(folder, "camel");
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert(WIFSIGNALED(status));
    core = read_core_file(folder, pid);
    fprintf(stderr, "the core file has %zu bytes\n", core.len);
    cr_expect(core.len == 0 || memmem(core.data, core.len, "camel-dromedary", 15) == NULL);
    rmdir(folder);
}
