/* The pid file and the ports file. */
#include "lib/process/files.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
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
    FILE *file;

    cr_expect(process_files_check(&files));
    cr_expect_str_eq(content(pid_file), "(none)");
    file = fopen(pid_file, "we");
    cr_assert_not_null(file);
    fputs("77", file);
    fclose(file);
    cr_expect(process_files_check(&files));
    cr_expect_str_eq(content(pid_file), "77", "it may belong to another server");
    files.pid_file = folder;
    cr_expect_not(process_files_check(&files));
    files.pid_file = "/nowhere/pid";
    cr_expect_not(process_files_check(&files));
    files.pid_file = "";
    cr_expect(process_files_check(&files));
}
