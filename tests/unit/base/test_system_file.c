#include "lib/base/system_file.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

static char path[64];
static char room[64];
static struct bytes text;

/* Creates the test file. */
static void create_file(const char *bytes, size_t len)
{
    int fd;

    snprintf(path, sizeof path, "/tmp/natter-file-XXXXXX");
    fd = mkstemp(path);
    cr_assert_geq(fd, 0);
    cr_assert_eq(write(fd, bytes, len), (ssize_t)len);
    close(fd);
}

static void remove_file(void)
{
    unlink(path);
}

TestSuite(system_file, .fini = remove_file);

Test(system_file, file_is_read_without_its_last_newline)
{
    create_file("12 34\nmore\n", 11);
    cr_assert(system_file_read(path, room, sizeof room, &text));
    cr_expect(bytes_equal_str(text, "12 34\nmore"));
}

Test(system_file, long_file_is_cut_to_the_buffer)
{
    create_file("123456789", 9);
    cr_assert(system_file_read(path, room, 4, &text));
    cr_expect(bytes_equal_str(text, "1234"));
}

Test(system_file, empty_file_is_read_but_missing_file_fails)
{
    create_file("", 0);
    cr_assert(system_file_read(path, room, sizeof room, &text));
    cr_expect_eq(text.len, 0);
    cr_expect_not(system_file_read("/no/such/file", room, sizeof room, &text));
    cr_expect_not(system_file_read("/tmp", room, sizeof room, &text));
}

Test(system_file, line_is_split_into_words_and_numbers)
{
    struct bytes line = bytes_of_str("cpu0  12 x");
    struct bytes word;
    uint64_t number;

    cr_assert(bytes_take_word(&line, &word));
    cr_expect(bytes_equal_str(word, "cpu0"));
    cr_assert(system_file_take_number(&line, &number));
    cr_expect_eq(number, 12);
    cr_expect_not(system_file_take_number(&line, &number), "x is not a number");
    cr_expect_not(bytes_take_word(&line, &word));
}

/* With no free descriptors, /dev/null cannot be opened, as in a chroot without it. */
Test(system_file, open_standard_needs_dev_null_only_for_closed_descriptors)
{
    struct rlimit before;
    struct rlimit none;
    bool is_ready;
    bool is_ready_without_input;

    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &before), 0);
    none = (struct rlimit){.rlim_max = before.rlim_max};
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &none), 0);
    is_ready = system_file_open_standard();
    close(STDIN_FILENO);
    is_ready_without_input = system_file_open_standard();
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &before), 0);
    cr_expect(is_ready);
    cr_expect_not(is_ready_without_input);
}

Test(system_file, raise_limit_permits_all_files_of_the_system)
{
    struct rlimit limit;

    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = limit.rlim_max / 2;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    system_file_raise_limit();
    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    cr_expect_eq(limit.rlim_cur, limit.rlim_max);
}

Test(system_file, table_of_descriptors_is_large_before_connections_arrive)
{
    char status[4096];
    struct rlimit limit;
    const char *line;

    system_file_raise_limit();
    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    cr_assert(system_file_read("/proc/self/status", status, sizeof status, &text));
    line = memmem(text.data, text.len, "FDSize:", 7);
    cr_assert_not_null(line);
    cr_expect_geq(strtoul(line + 7, NULL, 10),
                  limit.rlim_cur < SYSTEM_FILE_PREPARED ? limit.rlim_cur : SYSTEM_FILE_PREPARED);
}
