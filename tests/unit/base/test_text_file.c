#include "lib/base/text_file.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static char folder[] = "/tmp/natter-text-XXXXXX";
static char *text;
static const char *reason;

static void enter_folder(void)
{
    cr_assert_not_null(mkdtemp(folder));
    cr_assert_eq(chdir(folder), 0);
}

static void remove_folder(void)
{
    text_file_free(&text);
    unlink("file");
    rmdir(folder);
}

TestSuite(text_file, .init = enter_folder, .fini = remove_folder);

/* Returns the text, or the reason why there is none. */
static const char *read_path(const char *path, size_t bytes_max, enum text_file_kind kind)
{
    text_file_free(&text);
    text = text_file_read(path, bytes_max, kind, &reason);
    return text != nullptr ? text : reason;
}

static const char *read_back(struct bytes content, size_t bytes_max)
{
    int fd = creat("file", 0600);

    cr_assert_eq(write(fd, content.data, content.len), (ssize_t)content.len);
    close(fd);
    return read_path("file", bytes_max, TEXT_FILE_REGULAR);
}

Test(text_file, byte_order_mark_is_skipped)
{
    cr_expect_str_eq(read_back(bytes_of_str(TEXT_FILE_BOM "a\r\n"), 100), "a\r\n");
    cr_expect_str_eq(read_back(bytes_of_str(TEXT_FILE_BOM), 100), "");
    cr_expect_str_eq(read_back(bytes_of_str(""), 100), "");
}

Test(text_file, utf16_is_refused)
{
    cr_expect_not_null(strstr(read_back(bytes_of("\xff\xfex\0", 4), 100), "not UTF-8 text"));
}

Test(text_file, file_above_the_limit_is_refused_and_never_cut)
{
    cr_expect_str_eq(read_back(bytes_of_str("12345"), 5), "12345");
    cr_expect_str_eq(read_back(bytes_of_str("12345"), 4), "it is too large; the limit is 4 bytes");
}

Test(text_file, pipe_is_read_only_by_callers_that_may_wait)
{
    char content[3000] = "";
    char path[32];
    int ends[2];

    memset(content, 'x', sizeof content - 1);
    cr_assert_eq(pipe(ends), 0);
    cr_assert_gt(write(ends[1], content, strlen(content)), 0);
    cr_assert_gt(snprintf(path, sizeof path, "/dev/fd/%d", ends[0]), 0);
    cr_expect_not_null(strstr(read_path(path, 4096, TEXT_FILE_REGULAR), "it is a pipe"));
    close(ends[1]);
    cr_expect_str_eq(read_path(path, 4096, TEXT_FILE_ANY), content);
    close(ends[0]);
}

Test(text_file, errors_of_the_system_are_reported)
{
    cr_expect_str_eq(read_path(".", 100, TEXT_FILE_REGULAR), "Is a directory");
    cr_expect_str_eq(read_path("none", 100, TEXT_FILE_REGULAR), "No such file or directory");
    cr_expect_eq(errno, ENOENT);
}

Test(text_file, path_may_begin_in_the_home_directory)
{
    read_back(bytes_of_str("home"), 100);
    setenv("HOME", folder, 1);
    cr_expect_str_eq(read_path("~/file", 100, TEXT_FILE_REGULAR), "home");
}

Test(text_file, lines_end_with_lf_or_cr_lf)
{
    struct bytes rest = bytes_of_str("a\r\n\r\n b\rc \nd");

    cr_expect(bytes_equal_str(text_take_line(&rest), "a"));
    cr_expect(bytes_equal_str(text_take_line(&rest), ""));
    cr_expect(bytes_equal_str(text_take_line(&rest), " b\rc "));
    cr_expect(bytes_equal_str(text_take_line(&rest), "d"));
    cr_expect_eq(rest.len, 0);
}
