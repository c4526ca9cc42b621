/* How settings are read, with a small program made up for this test: a kiln. The tables of the real programs have
 * their own tests. */
#include "lib/process/file_watch.h"
#include "lib/settings/checks.h"
#include "lib/settings/command_line.h"
#include "lib/settings/option_field.h"
#include "lib/settings/password_file.h"
#include "lib/settings/program.h"
#include "lib/settings/settings_help.h"
#include "lib/settings/settings_main.h"
#include "lib/settings/settings_show.h"
#include "lib/settings/settings_value.h"
#include "tests/unit/settings/operator.h"

#include <signal.h>
#include <sys/stat.h>

/* --- the kiln --- */

struct options {
    char *name;
    int64_t heat;
    int64_t heat_max;
    char *door_host;
    int64_t door_port;
    char *user;
    char *password;
    char *password_file;
    char *clays;
    bool is_loud;
    bool is_heard;
    const struct conf_value *recipe;
    int64_t cook;   /* of the command line */
    int64_t *steps; /* in the recipe, on the heap */
};

static const char *refuse_clay(const char *name)
{
    return strcmp(name, "sand") == 0 ? "it melts to glass" : NULL;
}

#define FIELD(name) .offset = offsetof(struct options, name)

static const struct option rows[] = {
    {"name", NULL, "n name", "<name>", 0, OPTION_TEXT, FIELD(name), .default_label = "none",
     .help = "Its name"},
    {"heat", "warmth", "heat", "<degrees>", 0, OPTION_INTEGER, FIELD(heat), .default_number = 900,
     .min = 0, .max = 2000, .is_reloadable = true, .help = "How hot it gets"},
    {"heat_max", NULL, NULL, NULL, 0, OPTION_INTEGER, FIELD(heat_max), .default_number = 1300,
     .min = 0, .max = 2000, .help = "How hot it may get"},
    {"loud", NULL, "L", NULL, 0, OPTION_BOOL, FIELD(is_loud), .is_reloadable = true,
     .help = "Crackle"},
    {"heard", NULL, NULL, NULL, 0, OPTION_BOOL, FIELD(is_heard), .is_reloadable = true,
     .help = "Be heard"},
    {"clays", NULL, NULL, NULL, 1, OPTION_WORDS, FIELD(clays), .check_word = refuse_clay,
     .default_label = "any", .is_reloadable = true, .help = "What may be burnt"},
    {"recipe", NULL, NULL, NULL, 1, OPTION_TREE, FIELD(recipe), .is_secret = true,
     .default_label = "none", .is_reloadable = true, .help = "What it does, step by step"},
    {"recipe.cook", NULL, "cook", "<number>", 1, OPTION_INTEGER, FIELD(cook), .max = 100,
     .is_reloadable = true, .help = "By whom"},
    {"door.listen", NULL, "door", "<address>", 1, OPTION_LISTEN, 0, .default_label = "closed",
     .help = "Where the door is"},
    {"door.host", NULL, NULL, NULL, 1, OPTION_TEXT, FIELD(door_host),
     .default_text = "::", .help = "Its address"},
    {"door.port", NULL, NULL, NULL, 1, OPTION_INTEGER, FIELD(door_port), .min = -1, .max = 65535,
     .help = "Its port"},
    {"guild.authorization.user", NULL, NULL, NULL, 1, OPTION_TEXT, FIELD(user),
     .help = "Who may open it"},
    {"guild.authorization.password", NULL, NULL, NULL, 1, OPTION_TEXT, FIELD(password),
     .is_secret = true, .is_reloadable = true, .help = "And with what"},
    {"guild.authorization.password_file", NULL, NULL, NULL, 1, OPTION_TEXT, FIELD(password_file),
     .passwords_for = "password", .is_secret = true, .is_reloadable = true,
     .help = "And where that is written"},
};

static const struct unsupported_option unsupported_options[] = {
    {"chimney", "chimney", .feature = "smoke", .instead = "open a window"},
    {"soot", "soot", "<grams>", .ignored = "it burns clean"},
};

static const struct command_flag commands[] = {
    {"c", "<file>", COMMAND_CONFIG, NULL, "Read this file"},
    {"t", NULL, COMMAND_TEST, NULL, "Check the file"},
    {"sl", "<signal>", COMMAND_SIGNAL, NULL, "Send a signal"},
    {"LL", NULL, COMMAND_SET, "loud heard", "Crackle and be heard"},
    {"h", NULL, COMMAND_HELP, NULL, "Show this"},
    {"v", NULL, COMMAND_VERSION, NULL, "Show the version"},
};

static const char *const sections[] = {"Fire", "House"};

static void imply(struct options *options)
{
    options->is_heard |= options->is_loud;
}

static void check(struct reading *reading, const struct options *options)
{
    if (options->heat > options->heat_max)
        reading_report(reading, true, reading_place(reading, "heat_max", "heat"), "it melts");
    check_name(reading, "name", options->name, 20);
    check_authorization(reading, "guild", options->user, options->password);
}

static void check_merged(struct reading *reading, const struct options *options)
{
    if (options->heat > options->heat_max)
        reading_report(reading, true, READING_NOWHERE, "it would melt");
}

/* Counts the steps of a recipe. They must be strings. */
static void derive(struct reading *reading, struct options *options)
{
    const struct conf_value *step = options->recipe == NULL ? NULL : options->recipe->first;

    options->steps = calloc(1, sizeof *options->steps);
    for (; step != NULL; step = step->next) {
        if (step->kind != CONF_STRING)
            reading_report(reading, true, step->place, "no step");
        *options->steps += 1;
    }
}

static void release(struct options *options)
{
    free(options->steps);
    options->steps = NULL;
}

#define ROWS(table) (sizeof(table) / sizeof(table)[0])

static const struct settings_program kiln = {
    .name = "kiln",
    .version = "7.0",
    .noun = "kiln",
    .purpose = "Burns clay.",
    .document = "kiln.md",
    .rows = "kiln.c",
    .signals = "stop quit term reload",
    .sections = sections,
    .section_count = ROWS(sections),
    .options = rows,
    .option_count = ROWS(rows),
    .unsupported = unsupported_options,
    .unsupported_count = ROWS(unsupported_options),
    .commands = commands,
    .command_count = ROWS(commands),
    .options_size = sizeof(struct options),
    .imply = imply,
    .check = check,
    .check_merged = check_merged,
    .derive = derive,
    .release = release,
};

static void begin(void)
{
    settings_fixture_init(&kiln);
}

TestSuite(settings_program, .init = begin, .fini = settings_fixture_fini);

/* --- reading its settings --- */

Test(settings_program, flags_override_the_file_and_the_file_overrides_defaults)
{
    const struct options *o;

    write_file("n.conf", "warmth: 1000\nheat_max: 1100\n");
    o = flags("-c", "n.conf", "--heat=1050", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->heat, 1050);
    cr_expect_eq(o->heat_max, 1100);
    cr_expect_str_eq(o->door_host, "::");
}

Test(settings_program, errors_begin_with_the_program_name)
{
    cr_expect_null(flags("--cold", NULL));
    cr_expect_str_eq(err_text,
                     "kiln: unknown flag -cold\nRun 'kiln --help' for a list of flags.\n");
    cr_expect_null(flags("--chimney", NULL));
    cr_expect_str_eq(err_text, "kiln: --chimney: kiln does not support smoke; open a window\nRun "
                               "'kiln --help' for a list of flags.\n");
    cr_expect_str_eq(error_in("chimney: 1"),
                     "1:1: chimney: kiln does not support smoke; open a window");
}

Test(settings_program, ignored_options_cause_a_warning)
{
    cr_expect_not_null(flags("--soot", "30", NULL));
    cr_expect_str_eq(err_text,
                     "kiln: warning: --soot: this has no effect in kiln: it burns clean\n");
    cr_expect_not_null(config("soot: 30"));
    cr_expect_str_eq(err_text,
                     "kiln: warning: n.conf:1:1: soot has no effect in kiln: it burns clean\n");
}

Test(settings_program, program_checks_report_the_line_and_column)
{
    cr_expect_str_eq(error_in("\nheat: 1400"), "2:7: it melts");
    cr_expect_str_eq(error_in("heat: 900, heat_max: 800"), "1:22: it melts");
    cr_expect_str_eq(error_in("name: \"a b\""),
                     "1:7: name: the name must not contain spaces or control characters");
    cr_expect_str_eq(
        error_in("guild { authorization { password: x } }"),
        "1:35: guild.authorization: the password needs a user; set guild.authorization.user");
    cr_expect_str_eq(error_in("guild { authorization { user: a, password: \"$2a$11$x\" } }"),
                     "1:44: guild.authorization.password: this is a bcrypt hash; kiln needs the "
                     "password in plain text");
}

Test(settings_program, option_sets_those_it_implies)
{
    const struct options *o = flags("-L", NULL);

    cr_assert_not_null(o);
    cr_expect(o->is_loud && o->is_heard);
    o = flags("-LL", NULL);
    cr_expect(o->is_loud && o->is_heard);
}

Test(settings_program, word_list_is_an_array_or_a_single_word)
{
    const struct options *o = config("clays: [kaolin, \"ball_clay\", stoneware]");
    static char many[OPTION_WORDS_BYTES_MAX + 64];

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->clays, "kaolin ball_clay stoneware");
    cr_expect_str_eq(error_in("clays: [kaolin, sand]"), "1:17: clays: it melts to glass");
    cr_expect_str_eq(error_in("clays: [\"ball clay\"]"),
                     "1:9: clays: expected words without spaces");
    cr_expect_str_eq(config("clays: kaolin")->clays, "kaolin");
    cr_expect_str_eq(error_in("clays: {}"),
                     "1:8: clays: expected an array of strings, but got a map");
    snprintf(many, sizeof many, "clays: [a, \"%0*d\"]", OPTION_WORDS_BYTES_MAX, 0);
    cr_expect_str_eq(error_in(many), "1:12: clays: the list is too long");
}

Test(settings_program, listen_url_accepts_a_user_only_if_the_port_has_users)
{
    const struct options *o = flags("--door", "127.0.0.1:80", NULL);

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->door_host, "127.0.0.1");
    cr_expect_eq(o->door_port, 80);
    cr_expect_null(flags("--door", "nats://a:b@127.0.0.1:80", NULL));
    cr_expect_str_eq(
        err_text,
        "kiln: --door: door.listen: this port has no users; remove the user from the URL\n");
    o = flags("--door", "", NULL);
    cr_assert_not_null(o);
    cr_expect_eq(o->door_port, 0);
}

Test(settings_program, reload_applies_some_changes_and_reports_the_others)
{
    const struct options *o = config("heat: 1000, name: a");

    cr_assert_not_null(o, "%s", err_text);
    o = reload("heat: 1100, name: b");
    cr_assert_not_null(o, "%s", reload_text);
    cr_expect_str_eq(reload_text, "name: \"a\" -> \"b\" (restart)\nheat: 1000 -> 1100\n");
    cr_expect_str_eq(o->name, "a");
    cr_expect_eq(o->heat, 1100);
}

Test(settings_program, reload_fails_if_new_values_conflict_with_running_ones)
{
    cr_assert_not_null(config("heat: 1000"));
    cr_expect_null(reload("heat: 1500, heat_max: 1600"));
    cr_expect_str_eq(reload_text, "error it would melt\n");
    cr_expect_eq(settings->options->heat, 1000);
}

Test(settings_program, file_without_options_causes_a_warning)
{
    cr_assert_not_null(config("\n# heat: 1000\n"));
    cr_expect_str_eq(err_text, "kiln: warning: n.conf: the file has no options\n");
    cr_expect_not_null(reload(NULL), "%s", reload_text);
    cr_expect_null(flags("-t", "-c", "n.conf", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_FAILURE, "as in nats-server");
}

Test(settings_program, reload_of_an_emptied_file_is_refused)
{
    cr_assert_not_null(config("heat: 1000"));
    cr_expect_null(reload(""));
    cr_expect_str_eq(reload_text, "error n.conf: the file has no options\n");
    cr_expect_eq(settings->options->heat, 1000);
}

Test(settings_program, only_signals_of_the_program_are_accepted)
{
    cr_expect_null(flags("-sl", "ldm=1", NULL));
    cr_expect_str_eq(err_text, "kiln: unknown signal; expected stop, quit, term or reload\n");
    cr_expect_null(flags("-sl", "term=77", NULL));
    cr_expect_eq(action, SETTINGS_SEND_SIGNAL);
    cr_expect_eq(settings->signal.signal, SIGTERM);
}

/* Tools that start a link called nats-server look for this name. */
Test(settings_program, version_has_the_name_that_the_program_was_started_with)
{
    char *argv[] = {(char[]){"./bin/nats-server"}, (char[]){"-v"}, NULL};
    FILE *out = fmemopen(out_text, sizeof out_text, "w");

    cr_expect_null(settings_read(&kiln, 2, argv, out, stderr, &action));
    fclose(out);
    cr_expect_eq(strstr(out_text, "nats-server: v7.0\n"), out_text);
}

Test(settings_program, help_and_page_are_generated_from_the_table)
{
    static char page[16384];
    FILE *out = fmemopen(page, sizeof page, "w");

    cr_expect_null(flags("-h", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_OK);
    cr_expect_eq(strncmp(out_text, "Usage: kiln [flags]\n\nBurns clay.\n\n", 33), 0);
    cr_expect_not_null(strstr(out_text, "\nFire:\n"));
    cr_expect_not_null(strstr(out_text, "--heat <degrees>"));
    cr_expect_null(flags("-v", NULL));
    cr_expect_eq(strstr(out_text, "kiln: v7.0\n"), out_text);
    settings_write_markdown(&kiln, out);
    fclose(out);
    cr_expect_not_null(strstr(page, "# Options of kiln\n"));
    cr_expect_not_null(strstr(page, "| `clays` |  | an array of strings | any | yes |"));
    cr_expect_not_null(strstr(page, "## Options of nats-server that kiln does not have\n"));
}

/* --- settings_main() --- */

#define RAN 42

static char name_that_ran[32];

static int burn(struct settings *given)
{
    snprintf(name_that_ran, sizeof name_that_ran, "%s", given->options->name);
    settings_free(given);
    return RAN;
}

static int start(char *flag, char *value)
{
    char *argv[] = {(char[]){"kiln"}, flag, value, NULL};

    return settings_main(&kiln, value == NULL ? 2 : 3, argv, burn);
}

Test(settings_program, main_runs_the_program_only_with_valid_settings)
{
    cr_expect_eq(start((char[]){"-n"}, (char[]){"big"}), RAN);
    cr_expect_str_eq(name_that_ran, "big");
    name_that_ran[0] = '\0';
    cr_expect_eq(start((char[]){"-v"}, NULL), EXIT_SUCCESS);
    cr_expect_eq(start((char[]){"-nonsense"}, NULL), EXIT_FAILURE);
    cr_expect_eq(start((char[]){"-sl"}, (char[]){"stop=999999999"}), EXIT_FAILURE,
                 "no such process");
    cr_expect_str_empty(name_that_ran);
}

/* --- blocks that the program parses itself --- */

Test(settings_program, tree_option_keeps_the_block_and_derives_data)
{
    const struct options *o = config("recipe { a: heat, b: cool }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(*o->steps, 2);
    cr_expect_str_eq(conf_find(o->recipe, "B")->text, "cool");
    cr_expect_eq(*config("heat: 1000")->steps, 0);
}

Test(settings_program, error_inside_a_tree_is_reported_with_its_place)
{
    cr_expect_str_eq(error_in("heat: 7\nrecipe { a: heat\n b: 7 }"), "3:5: no step");
}

Test(settings_program, option_below_a_tree_is_set_only_by_its_flag)
{
    const struct options *o;

    write_file("n.conf", "recipe { cook: ann }");
    o = flags("-c", "n.conf", "--cook", "7", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->cook, 7);
    cr_expect_str_eq(conf_find(o->recipe, "cook")->text, "ann");
}

Test(settings_program, reload_reports_changed_trees_without_their_content)
{
    const struct options *o;

    cr_assert_not_null(config("recipe { a: heat }"));
    o = reload("\n\nrecipe { a: heat } # elsewhere");
    cr_assert_not_null(o);
    cr_expect_str_eq(reload_text, "");
    cr_expect_eq(*o->steps, 1);
    o = reload("recipe { a: heat, b: cool }");
    cr_assert_not_null(o);
    cr_expect_str_eq(reload_text, "recipe: *** -> ***\n");
    cr_expect_eq(*o->steps, 2);
    cr_expect_null(reload("recipe { a: 7 }"));
    cr_expect_eq(*settings->options->steps, 2);
}

/* --- files with passwords --- */

#define GUILD "guild { authorization { user: ann, password_file: keys } }"

/* Returns the passwords in a file with this text, or the error. */
static const char *passwords_in(const char *text)
{
    const struct options *o;

    write_file("keys", text);
    o = config(GUILD);
    return o != NULL ? o->password : error_in(GUILD);
}

Test(settings_program, password_file_has_a_password_on_each_line)
{
    cr_expect_str_eq(passwords_in("a b"), "a b");
    cr_expect_str_empty(err_text);
    cr_expect_str_eq(passwords_in("new\n"), "new");
    cr_expect_str_empty(err_text);
    cr_expect_str_eq(passwords_in("\r\n\nnew\r\n\nold\r\n\r\n"), "new\nold");
    cr_expect_not_null(strstr(err_text,
                              "warning: n.conf:1:51: guild.authorization.password_file: 2 "
                              "passwords are valid; when all servers have read them"),
                       "%s", err_text);
    cr_expect_str_eq(passwords_in("\xef\xbb\xbf new \t\n \n"), "new");
    cr_expect_not_null(strstr(passwords_in("# for the cluster\nnew"), "a line has a comment"));
}

Test(settings_program, check_of_the_file_passes_while_there_are_two_passwords)
{
    write_file("keys", "new\nold\n");
    write_file("n.conf", GUILD);
    cr_expect_null(flags("-t", "-c", "n.conf", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_OK, "%s", err_text);
}

Test(settings_program, unusable_password_file_is_refused_with_the_reason)
{
    static char long_text[PASSWORD_FILE_BYTES_MAX + 2];
    const char *file = "1:51: guild.authorization.password_file: ";

#define EXPECT_ERROR(text, error)                                                                  \
    do {                                                                                           \
        const char *found = (text);                                                                \
        cr_expect(strncmp(found, file, strlen(file)) == 0, "%s", found);                           \
        cr_expect_str_eq(found + strlen(file), error);                                             \
    } while (0)

    EXPECT_ERROR(error_in(GUILD), "cannot read the file: No such file or directory");
    EXPECT_ERROR(passwords_in(""), "the file contains no password");
    EXPECT_ERROR(passwords_in("\r\n\n"), "the file contains no password");
    EXPECT_ERROR(passwords_in("1\n2\n3\n4\n5\n6\n7\n8\n9"),
                 "the file contains 9 passwords; the limit is 8");
    memset(long_text, 'x', sizeof long_text - 1);
    EXPECT_ERROR(passwords_in(long_text),
                 "cannot read the file: it is too large; the limit is 16 KiB");
    remove("keys");
    cr_assert_eq(mkfifo("keys", 0600), 0);
    EXPECT_ERROR(
        error_in(GUILD),
        "cannot read the file: it is a pipe or a terminal, for which a running server cannot wait");
    remove("keys");
    cr_expect_not_null(strstr(passwords_in("$2b$11$ab"), "this is a bcrypt hash"));
}

Test(settings_program, password_and_its_file_exclude_each_other)
{
    write_file("keys", "new");
    cr_expect_not_null(
        strstr(error_in("guild { authorization { user: ann, password: a, password_file: keys } }"),
               "cannot both be set; choose one"));
    cr_expect_not_null(
        strstr(error_in("guild { authorization { user: ann, password: \"a\\nb\" } }"),
               "the password has several lines"));
}

Test(settings_program, reload_reads_the_password_file_again)
{
    struct settings *before;

    cr_assert_str_eq(passwords_in("old"), "old");
    write_file("keys", "new\nold");
    cr_assert_str_eq(reload(NULL)->password, "new\nold");
    cr_expect_not_null(strstr(reload_text, "guild.authorization.password: \"***\" -> \"***\"\n"),
                       "%s", reload_text);
    before = settings;
    write_file("keys", "");
    cr_expect_null(reload(NULL));
    cr_expect_eq(settings, before, "the old passwords stay in use");
}

static void count_change(void *arg)
{
    ++*(int *)arg;
}

/* Runs the loop until the watch has reported a change. */
static void await_change(struct ev_loop *loop, const int *changes, int expected)
{
    while (*changes < expected)
        ev_run(loop, EVRUN_ONCE);
}

static void watch_files(struct file_watch *watch)
{
    file_watch_clear(watch);
    settings_watch(settings, watch);
    file_watch_resume(watch);
}

/* Kubernetes replaces a Secret by pointing a symbolic link to another directory. */
Test(settings_program, watch_notices_replaced_and_new_password_files, .timeout = 300)
{
    struct ev_loop *loop = ev_loop_new(0);
    struct file_watch watch;
    struct settings *before;
    int changes = 0;

    cr_assert_eq(
        system("mkdir v1 v2 && echo old >v1/keys && ln -s v1 data && ln -s data/keys keys"), 0);
    write_file("n.conf", GUILD);
    cr_assert_str_eq(flags("-c", "n.conf", NULL)->password, "old");
    file_watch_begin(&watch, loop, 0.001, count_change, &changes);
    watch_files(&watch);
    cr_assert_eq(system("echo new >v2/keys && ln -s v2 next && mv -T next data"), 0);
    await_change(loop, &changes, 1);
    before = settings;
    watch_files(&watch);
    write_file("n.conf", "guild { authorization { user: ann, password_file: more } }");
    write_file("more", "newer");
    settings = settings_reload(
        before, &(struct settings_listener){.problem = record_problem, .change = record_change});
    cr_assert_not_null(settings);
    cr_expect_not(settings_are_equal(before, settings));
    settings_watch_new(before, settings, &watch);
    await_change(loop, &changes, 2);
    settings_free(before);
    watch_files(&watch);
    write_file("more", "newest");
    await_change(loop, &changes, 3);
    file_watch_end(&watch);
    ev_loop_destroy(loop);
}
