/* natter: finds the command, reads its options, and runs it. */
#include "cli/base/command.h"
#include "cli/base/report.h"
#include "cli/client/context.h"
#include "cli/client/credentials.h"
#include "cli/commands/local/completion.h"
#include "cli/help.h"
#include "cli/man.h"
#include "cli/print/output.h"
#include "cli/query/daemon.h"
#include "lib/base/buffer.h"
#include "lib/base/secret.h"
#include "lib/base/system_file.h"
#include "lib/nats/version.h"

#include <crypt.h>
#include <ev.h>
#include <gnu/libc-version.h>
#include <jansson.h>
#include <libsmartcols.h>
#include <openssl/crypto.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

/* Options may come before the command: `natter -s URL pub ...` equals `natter pub -s URL ...`. */
static const struct args_spec program_spec = {
    .groups = (const struct args_group *const[]){&command_program_group, NULL},
    .operands = (const struct args_operand[]){{.name = NULL}},
    .stops_at_operand = true,
};

/* jansson uses this, too. So no command prints an answer from which parts are missing for lack of memory. */
static void *allocate(size_t size)
{
    void *memory = malloc(size);

    report_need_memory(memory != NULL);
    return memory;
}

/* Reports which words can follow the name of a group. */
static void report_incomplete_command(const struct command_group *group)
{
    char room[REPORT_LINE_MAX];
    struct buffer words = buffer_over(room, sizeof room);
    const char *last = "";

    for (const struct command *const *row = command_all; *row != NULL; row++) {
        const char *word = command_word_in_group(*row, group);
        size_t len = word != NULL ? strcspn(word, " ") : 0;

        if (word == NULL || (strncmp(word, last, len) == 0 && last[len] == ' '))
            continue; /* the next command of "server report ..." */
        buffer_printf(&words, "%s%.*s", words.len > 0 ? ", " : "", (int)len, word);
        last = word;
    }
    report_error("'%s' is followed by %.*s; see 'natter %s --help'", group->name,
                 BYTES_ARG(buffer_bytes(&words)), group->name);
}

/* Reports that no command begins with argv. */
static void report_unknown_command(int argc, char **argv)
{
    int group_words;
    const struct command_group *group = command_find_group(argc, argv, &group_words);
    const char *word;
    const char *prefix = group != NULL ? group->name : "";
    const char *gap = group != NULL ? " " : "";
    struct args_nearest nearest = {0};

    if (group != NULL && group_words == argc) {
        report_incomplete_command(group);
        return;
    }
    if (command_report_substitute(argc, argv))
        return;
    word = argv[group_words];
    for (const struct command *const *row = command_all; *row != NULL; row++) {
        const char *known = command_word_in_group(*row, group);

        if (known == NULL || strchr(known, ' ') != NULL)
            continue;
        args_compare(&nearest, word, known);
        if ((*row)->alias != NULL)
            args_compare(&nearest, word, (*row)->alias);
    }
    for (const struct command_group *row = command_groups; group == NULL && row->name != NULL;
         row++)
        args_compare(&nearest, word, row->name);
    if (nearest.known != NULL) {
        report_error("unknown command '%s%s%s' (did you mean '%s%s%s'?); see 'natter %s%s--help'",
                     prefix, gap, word, prefix, gap, nearest.known, prefix, gap);
    } else {
        report_error("unknown command '%s%s%s'; see 'natter %s%s--help'", prefix, gap, word, prefix,
                     gap);
    }
}

static enum command_status report_usage_error(const struct command *command,
                                              const struct args_error *error)
{
    report_error("%s; see 'natter %s%s--help'", error->text, command != NULL ? command->name : "",
                 command != NULL ? " " : "");
    return command != NULL && command->is_check ? COMMAND_CHECK_UNKNOWN : COMMAND_USAGE;
}

/* Rejects the options for another kind of peer. */
static bool check_peer_options(const struct command *command, enum command_peer peer,
                               const struct command_common *common, struct args_error *error)
{
    const char *how = peer != command->peer ? " with these options" : "";
    bool is_of_server = peer != COMMAND_OF_LOOKUPD;

    if (peer == COMMAND_OF_USER) /* `natter context add` takes both */
        return true;
    if (!is_of_server && (common->nkey != NULL || common->creds != NULL))
        return args_fail(error, "'%s'%s does not support --nkey and --creds", command->name, how);
    if ((is_of_server ? common->lookupd : common->server) == NULL)
        return true;
    for (const struct args_group *const *group = command->groups; *group != NULL; group++) {
        if (*group == &command_discovery_group)
            return common->server == NULL || args_fail(error, "use either --server or --lookupd");
    }
    return args_fail(error, "'%s'%s uses --%s, not --%s", command->name, how,
                     is_of_server ? "server" : "lookupd", is_of_server ? "lookupd" : "server");
}

/* Prints the help for the command or the group that argv begins with. Unless <is_wanted>, only if --help follows. */
static enum command_status print_help(int argc, char **argv, bool is_wanted)
{
    int word_count;
    const struct command *command = command_find(argc, argv, &word_count);
    const struct command_group *group = command_find_group(argc, argv, &word_count);

    if (word_count < argc)
        is_wanted = strcmp(argv[word_count], "--help") == 0 || strcmp(argv[word_count], "-h") == 0;
    if (argc == 0) {
        help_print_program(&program_spec);
    } else if (command != NULL) {
        help_print_command(command);
    } else if (group != NULL && is_wanted) {
        help_print_group(group);
    } else {
        report_unknown_command(argc, argv);
        return COMMAND_USAGE;
    }
    return COMMAND_DONE;
}

/* Runs <command>. argv[0] is its name, and <options> already contains the options before it. */
static enum command_status parse_and_run(const struct command *command, int argc, char **argv,
                                         void *options)
{
    struct command_common *common = options;
    const struct args_spec spec = {.groups = command->groups, .operands = command->operands};
    struct args_error error;
    int first = args_read_options(&spec, argc, argv, options, &error);
    enum command_peer peer = command->peer;
    enum command_status status;

    if (first == 0)
        return report_usage_error(command, &error);
    if (common->wants_help) {
        help_print_command(command);
        return COMMAND_DONE;
    }
    if (!args_read_operands(&spec, argc, argv, first, options, &error) ||
        !credentials_check_options(common, &error))
        return report_usage_error(command, &error);
    report_open(common->is_quiet);
    if (command->asks_lookupd != NULL && command->asks_lookupd(options))
        peer = COMMAND_OF_LOOKUPD;
    if (!check_peer_options(command, peer, common, &error))
        return report_usage_error(command, &error);
    if (peer != COMMAND_OF_USER && !context_apply(common, peer))
        return command->is_check ? COMMAND_CHECK_UNKNOWN : COMMAND_USAGE;
    if (!output_open(common))
        return COMMAND_USAGE;
    status = peer == COMMAND_OF_LOOKUPD ? daemon_run(command, options) : command->run(options);
    if (!output_flush())
        status = command->is_check ? COMMAND_CHECK_UNKNOWN : COMMAND_FAILED;
    return status;
}

static enum command_status run_command(int argc, char **argv, const struct command_common *common)
{
    int word_count;
    const struct command *command = command_find(argc, argv, &word_count);
    void *options;
    enum command_status status;

    if (command == NULL)
        return print_help(argc, argv, false);
    options = memset(allocate(command->options_bytes), 0, command->options_bytes);
    if (command->defaults != NULL)
        memcpy(options, command->defaults, command->options_bytes);
    *(struct command_common *)options = *common;
    status = parse_and_run(command, argc - word_count + 1, argv + word_count - 1, options);
    free(options);
    return status;
}

/* Shared libraries report their own version, which may be newer than their header. libxcrypt has no such function. */
static void print_version(void)
{
    const char *smartcols;

    scols_get_library_version(&smartcols);
    printf("natter %s\n", NATTER_RELEASE);
    printf("  glibc %s\n", gnu_get_libc_version());
    printf("  jansson %s\n", jansson_version_str());
    if (transfer_load() == NULL)
        printf("  libcurl %s\n", libcurl.version_info(CURLVERSION_NOW)->version);
    printf("  libev %d.%d\n", ev_version_major(), ev_version_minor());
    printf("  libsmartcols %s\n", smartcols);
    printf("  libsodium %s\n", sodium_version_string());
    printf("  libxcrypt %s\n", XCRYPT_VERSION_STR);
    printf("  OpenSSL %s\n", OpenSSL_version(OPENSSL_VERSION_STRING));
    printf("  xxHash %d.%d.%d\n", XXH_VERSION_MAJOR, XXH_VERSION_MINOR, XXH_VERSION_RELEASE);
}

static enum command_status run_program(int argc, char **argv)
{
    struct command_common common = {0};
    struct args_error error;
    int first;

    report_open(false);
    if (argc > 1 && strcmp(argv[1], "--complete") == 0) /* see completion.h */
        return completion_print(argc - 2, argv + 2, &program_spec) ? COMMAND_DONE : COMMAND_FAILED;
    if (argc == 3 && strcmp(argv[1], "--man-pages") == 0) /* see cmake/install.cmake */
        return man_write_pages(argv[2], &program_spec) ? COMMAND_DONE : COMMAND_FAILED;
    first = args_read_options(&program_spec, argc, argv, &common, &error);
    if (first == 0)
        return report_usage_error(NULL, &error);
    if (common.wants_version) {
        print_version();
        return COMMAND_DONE;
    }
    if (common.wants_help)
        return print_help(argc - first, argv + first, true);
    if (first == argc)
        return report_failure(COMMAND_USAGE, "COMMAND is missing; see 'natter --help'");
    if (strcmp(argv[first], "help") == 0)
        return print_help(argc - first - 1, argv + first + 1, true);
    return run_command(argc - first, argv + first, &common);
}

int main(int argc, char **argv)
{
    enum command_status status;

    if (!system_file_open_standard()) {
        perror("natter: cannot open /dev/null");
        return COMMAND_FAILED;
    }
    secret_keep_from_cores();
    json_set_alloc_funcs(allocate, free);
    status = run_program(argc, argv);
    return status == COMMAND_DONE && !output_flush() ? COMMAND_FAILED : (int)status;
}
