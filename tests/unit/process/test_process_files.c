/* The pid file and the ports file. */
#include "lib/process/files.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static char name[] = "nats-server"; /* as if the program was started under this name */
static char folder[] = "/tmp/natter-files-XXXXXX";
static char pid_file[64];
static char ports_file[96];

static void set_up(void)
{
    cr_assert_not_null(mkdtemp(folder));
    snprintf(pid_file, sizeof pid_file, "%s/pid", folder);
    program_invocation_short_name = name;
    snprintf(ports_file, sizeof ports_file, "%s/%s_%d.ports", folder, name, (int)getpid());
}

static void tear_down(void)
{
    unlink(pid_file);
    unlink(ports_file);
    rmdir(folder);
}

TestSuite(process_files, .init = set_up, .fini = tear_down);

static const char *content(const char *path)
{
    static char text[512];
    FILE *file = fopen(path, "re");
    size_t len = file == NULL ? 0 : fread(text, 1, sizeof text - 1, file);

    if (file == NULL)
        return "(none)";
    fclose(file);
    text[len] = '\0';
    return text;
}

static void put_content(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");

    cr_assert_not_null(file);
    fputs(text, file);
    fclose(file);
}

static mode_t type_of(const char *path)
{
    struct stat status;

    return lstat(path, &status) == 0 ? status.st_mode & S_IFMT : 0;
}

Test(process_files, contain_the_pid_and_the_open_ports)
{
    struct process_files files = {.pid_file = pid_file, .ports_dir = folder};
    struct process_port ports[] = {{"nats", "nats", "127.0.0.1", 4222},
                                   {"cluster", "nats", "::1", 6222},
                                   {"monitoring", "http", "0.0.0.0", 0}};
    char pid[32];

    snprintf(pid, sizeof pid, "%d", (int)getpid());
    cr_assert(process_files_write(&files, ports, 3));
    cr_expect_str_eq(content(pid_file), pid);
    cr_expect_str_eq(content(ports_file),
                     "{\"nats\":[\"nats://127.0.0.1:4222\"],\"cluster\":[\"nats://[::1]:6222\"]}");
    process_files_remove(&files);
    cr_expect_str_eq(content(pid_file), "(none)");
    cr_expect_str_eq(content(ports_file), "(none)");
}

Test(process_files, list_all_addresses_for_a_wildcard_port)
{
    struct process_files files = {.ports_dir = folder};

    for (size_t i = 0; i < 3; i++) {
        static const char *const hosts[] = {"0.0.0.0", "::", ""};
        struct process_port port = {"nats", "nats", hosts[i], 4222};

        cr_assert(process_files_write(&files, &port, 1));
        cr_expect_eq(strncmp(content(ports_file), "{\"nats\":[\"nats://127.0.0.1:4222\"", 32), 0,
                     "%s: %s", hosts[i], content(ports_file));
        cr_expect_null(strstr(content(ports_file), "0.0.0.0"));
        cr_expect_null(strstr(content(ports_file), "[::]"));
    }
}

Test(process_files, are_not_written_without_a_path)
{
    struct process_files files = {.pid_file = "", .ports_dir = NULL};

    cr_expect(process_files_write(&files, NULL, 0));
    cr_expect_str_eq(content(pid_file), "(none)");
    cr_expect_str_eq(content(ports_file), "(none)");
    process_files_remove(&files);
}

Test(process_files, writing_fails_only_without_the_pid_file)
{
    struct process_files files = {.pid_file = "/nowhere/pid"};

    cr_expect_not(process_files_write(&files, NULL, 0));
    files = (struct process_files){.pid_file = pid_file, .ports_dir = "/nowhere"};
    cr_expect(process_files_write(&files, NULL, 0));
    cr_expect_str_neq(content(pid_file), "(none)");
}

Test(process_files, check_of_the_pid_file_changes_nothing)
{
    struct process_files files = {.pid_file = pid_file};

    cr_expect(process_files_check(&files));
    cr_expect_str_eq(content(pid_file), "(none)");
    put_content(pid_file, "77");
    cr_expect(process_files_check(&files));
    cr_expect_str_eq(content(pid_file), "77", "it may belong to another server");
    files.pid_file = folder;
    cr_expect_not(process_files_check(&files));
    files.pid_file = "/nowhere/pid";
    cr_expect_not(process_files_check(&files));
    files.pid_file = "";
    cr_expect(process_files_check(&files));
}

/* The pipe stands for a device such as /dev/null, which only root can make. */
Test(process_files, pid_is_written_to_a_pipe_or_a_link_but_neither_is_removed)
{
    struct process_files files = {.pid_file = pid_file};
    char pid[32] = "";
    int reader;

    cr_assert_eq(mkfifo(pid_file, 0600), 0);
    reader = open(pid_file, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    cr_expect(process_files_check(&files));
    cr_expect(process_files_write(&files, NULL, 0));
    cr_expect_gt(read(reader, pid, sizeof pid - 1), 0);
    close(reader);
    process_files_remove(&files);
    cr_assert_eq(type_of(pid_file), S_IFIFO);
    cr_expect_not(process_files_write(&files, NULL, 0), "without a reader it must not wait");

    unlink(pid_file);
    cr_assert_eq(symlink(ports_file, pid_file), 0);
    cr_expect(process_files_write(&files, NULL, 0));
    cr_expect_str_eq(content(ports_file), pid);
    process_files_remove(&files);
    cr_expect_eq(type_of(pid_file), S_IFLNK);
}

Test(process_files, pid_file_of_a_successor_stays)
{
    struct process_files files = {.pid_file = pid_file};

    put_content(pid_file, "4000000000\n");
    cr_assert(process_files_write(&files, NULL, 0));
    put_content(pid_file, "4000000001");
    process_files_remove(&files);
    cr_expect_str_eq(content(pid_file), "4000000001");
}

Test(process_files, file_with_other_content_is_not_taken_for_the_pid_file)
{
    struct process_files files = {.pid_file = pid_file};

    put_content(pid_file, "port: 4222\n");
    cr_expect_not(process_files_check(&files));
    cr_expect_not(process_files_write(&files, NULL, 0));
    process_files_remove(&files);
    cr_expect_str_eq(content(pid_file), "port: 4222\n");
}

Test(process_files, link_in_place_of_the_ports_file_is_left_alone)
{
    struct process_files files = {.ports_dir = folder};

    put_content(pid_file, "valuable");
    cr_assert_eq(symlink(pid_file, ports_file), 0);
    cr_expect(process_files_write(&files, NULL, 0));
    process_files_remove(&files);
    cr_expect_str_eq(content(pid_file), "valuable");
    cr_expect_eq(type_of(ports_file), S_IFLNK);
}
