/* The file with incidents. */
#include "lookupd/server/incident_file.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static char folder[] = "/tmp/natter-incidents-XXXXXX";
static struct incident_file file;

static const char *path_of(const char *ending)
{
    return text_of("%s/incidents%s", folder, ending);
}

static void open_folder(void)
{
    cr_assert_not_null(mkdtemp(folder));
    fixture_open();
}

static void remove_folder(void)
{
    incident_file_close(&file);
    fixture_close();
    unlink(path_of(""));
    unlink(path_of(".damaged"));
    rmdir(folder);
}

TestSuite(incident_file, .init = open_folder, .fini = remove_folder);

static void restart_daemon(void)
{
    incident_file_close(&file);
    fixture_close();
    fixture_open();
    incident_file_open(&file, &fixture.registry, path_of(""));
}

static void write_news(void)
{
    pass(11);
    incident_file_tick(&file);
    while (file.is_writing) {
        sched_yield();
        incident_file_tick(&file);
    }
}

static size_t size_of(const char *path)
{
    struct stat status;

    return stat(path, &status) == 0 ? (size_t)status.st_size : 0;
}

Test(incident_file, torn_file_keeps_its_whole_lines_and_is_repaired)
{
    restart_daemon();
    write_news();
    server_leaves(server_registers("a"));
    write_news();
    server_leaves(server_registers_with("b", "farm", ""));
    incident_file_close(&file);
    cr_assert_eq(truncate(path_of(""), (off_t)size_of(path_of("")) - 10), 0);
    restart_daemon();
    cr_expect_eq(fixture.registry.incidents.count, 1);
    cr_expect_str_eq(fixture.registry.tombstones.first->id, "a");
    cr_expect_gt(size_of(path_of(".damaged")), 0);
    unlink(path_of(".damaged"));
    server_leaves(server_registers_with("c", "farm", ""));
    restart_daemon();
    cr_expect_eq(fixture.registry.incidents.count, 2);
    cr_expect_eq(size_of(path_of(".damaged")), 0);
}

Test(incident_file, start_with_a_clock_that_is_behind_keeps_a_copy)
{
    restart_daemon();
    sleep_through(2 * 3600);
    server_leaves(server_registers("a"));
    restart_daemon(); /* at the first time again */
    write_news();
    cr_expect_gt(size_of(path_of(".damaged")), 0);
}

Test(incident_file, full_file_is_replaced)
{
    restart_daemon();
    write_news();
    cr_assert_eq(truncate(path_of(""), INCIDENT_FILE_BYTES_MAX), 0);
    file.bytes = INCIDENT_FILE_BYTES_MAX;
    server_leaves(server_registers("a"));
    write_news();
    cr_expect_lt(size_of(path_of("")), 1000);
}

Test(incident_file, pipe_is_left_alone_and_a_huge_file_is_not_read_whole)
{
    FILE *huge;

    cr_assert_eq(mkfifo(path_of(""), 0600), 0);
    restart_daemon();
    cr_expect_not(fixture.registry.incidents.is_saved);
    unlink(path_of(""));
    huge = fopen(path_of(""), "w");
    cr_assert_eq(ftruncate(fileno(huge), (off_t)1 << 34), 0);
    fclose(huge);
    restart_daemon();
    write_news();
    cr_expect(fixture.registry.incidents.is_saved);
    cr_expect_eq(size_of(path_of("")), 0);
}

Test(incident_file, pipes_that_appear_later_are_not_removed_or_replaced)
{
    static const char *const endings[] = {"", ".new"};
    struct stat status;

    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        restart_daemon();
        cr_assert_eq(mkfifo(path_of(endings[i]), 0600), 0);
        write_news();
        cr_expect_not(fixture.registry.incidents.is_saved);
        incident_file_close(&file);
        cr_expect(lstat(path_of(endings[i]), &status) == 0 && S_ISFIFO(status.st_mode));
        unlink(path_of(endings[i]));
    }
}

Test(incident_file, write_that_fails_is_tried_again)
{
    rmdir(folder);
    restart_daemon();
    server_leaves(server_registers("a"));
    write_news();
    cr_expect_not(fixture.registry.incidents.is_saved);
    cr_assert_eq(mkdir(folder, 0700), 0);
    write_news();
    cr_expect(fixture.registry.incidents.is_saved);
    cr_expect_gt(size_of(path_of("")), 0);
}
