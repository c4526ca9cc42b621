/* natter completion: prints a script for a shell. */
#include "cli/commands/local/completion.h"

#include "cli/base/report.h"
#include "cli/client/context.h"
#include "lib/base/bytes.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* --- candidates ------------------------------------------------------------------------------- */

/* Prints the word if it begins with <current>, the word that is being typed. */
static void print_candidate(const char *current, const char *prefix, struct bytes word,
                            const char *description)
{
    char text[128];

    snprintf(text, sizeof text, "%s%.*s", prefix, BYTES_ARG(word));
    if (strncmp(text, current, strlen(current)) == 0)
        printf("%s\t%.*s\n", text, (int)strcspn(description, "\n"), description);
}

/* Finds the option that <word> names, as "--count" or "-n". NULL if there is none. */
static const struct args_option *find_option(const struct args_group *const *group,
                                             const char *word)
{
    for (; *group != NULL; group++) {
        for (size_t i = 0; i < (*group)->option_count; i++) {
            const struct args_option *row = &(*group)->options[i];
            bool is_long = strncmp(word, "--", 2) == 0 && strcmp(word + 2, row->name) == 0;
            bool is_short =
                row->letter != '\0' && word[0] == '-' && word[1] == row->letter && word[2] == '\0';

            if (is_long || is_short)
                return row;
        }
    }
    return NULL;
}

static void print_options(const char *current, const struct args_group *const *group)
{
    for (; *group != NULL; group++) {
        for (size_t i = 0; i < (*group)->option_count; i++)
            print_candidate(current, "--", bytes_of_str((*group)->options[i].name),
                            (*group)->options[i].help);
    }
}

static void print_contexts(const char *current)
{
    json_auto_t *names = context_names();

    for (size_t i = 0; i < json_array_size(names); i++)
        print_candidate(current, "", bytes_of_str(json_string_value(json_array_get(names, i))),
                        "context");
}

/* Returns false if the option takes the name of a file. */
static bool print_values(const char *current, const struct args_option *option)
{
    if (strcmp(option->name, "context") == 0)
        print_contexts(current);
    return option->value == NULL || strcmp(option->value, "FILE") != 0;
}

/* Prints the words that can follow those of <begun>, such as "list" after "server". */
static void print_next_words(const char *current, char **begun, int begun_count)
{
    const struct command_group *group = NULL;
    int word_count = 0;
    const char *last = "";
    size_t last_len = 0;

    if (begun_count > 0) {
        group = command_find_group(begun_count, begun, &word_count);
        if (group == NULL || word_count < begun_count)
            return; /* no command begins like this */
    }
    for (const struct command *const *row = command_all; *row != NULL; row++) {
        const char *word = command_word_in_group(*row, group);
        size_t len = word != NULL ? strcspn(word, " ") : 0;
        const char *summary = (*row)->summary;

        if (word == NULL || (len == last_len && strncmp(word, last, len) == 0))
            continue; /* several commands of one group follow each other */
        for (const struct command_group *g = command_groups; g->name != NULL; g++) {
            if (strlen(g->name) == (size_t)(word - (*row)->name) + len &&
                strncmp(g->name, (*row)->name, strlen(g->name)) == 0)
                summary = g->summary;
        }
        print_candidate(current, "", bytes_of(word, len), summary);
        last = word;
        last_len = len;
    }
}

static void print_operands(const char *current, const struct command *command)
{
    static const char *const shells[] = {"bash", "zsh", "fish"};

    if (strncmp(command->name, "context ", strlen("context ")) == 0) {
        print_contexts(current);
    } else if (command == &command_completion) {
        for (size_t i = 0; i < sizeof shells / sizeof shells[0]; i++)
            print_candidate(current, "", bytes_of_str(shells[i]), "shell");
    }
}

bool completion_print(int count, char **words, const struct args_spec *program)
{
    const char *current = count > 0 ? words[count - 1] : "";
    const struct args_group *const *options = program->groups;
    const struct args_option *open = NULL; /* the option whose value comes next */
    const struct command *command = NULL;
    char *begun[8];
    int begun_count = 0;

    for (int i = 0; i < count - 1; i++) {
        int word_count;

        if (open != NULL) {
            open = NULL;
        } else if (words[i][0] == '-') {
            open = find_option(options, words[i]);
            open = open != NULL && open->kind != ARGS_FLAG ? open : NULL;
        } else if (command == NULL && begun_count < (int)(sizeof begun / sizeof begun[0])) {
            begun[begun_count++] = words[i];
            command = command_find(begun_count, begun, &word_count);
            options = command != NULL ? command->groups : options;
        }
    }
    if (open != NULL)
        return print_values(current, open);
    if (*current == '-')
        print_options(current, options);
    else if (command != NULL && command->operands->name != NULL &&
             strcmp(command->operands->name, "FILE") == 0)
        return false;
    else if (command != NULL)
        print_operands(current, command);
    else
        print_next_words(current, begun, begun_count);
    return true;
}

/* --- scripts ---------------------------------------------------------------------------------- */

struct completion_options {
    struct command_common common;
    const char *shell;
};
static_assert(offsetof(struct completion_options, common) == 0, "common comes first");

/* Each script asks natter for the candidates, and completes file names if it returns 1. */
static const struct script {
    const char *shell;
    const char *text;
} scripts[] = {
    {"bash", "# natter completion bash\n"
             "_natter() {\n"
             "    local candidates word\n"
             "\n"
             "    COMPREPLY=()\n"
             "    candidates=$(\"${COMP_WORDS[0]}\" --complete "
             "\"${COMP_WORDS[@]:1:COMP_CWORD}\" 2>/dev/null) || {\n"
             "        compopt -o default\n"
             "        return\n"
             "    }\n"
             "    while IFS=$'\\t' read -r word _; do\n"
             "        [ -z \"$word\" ] || COMPREPLY+=(\"$word\")\n"
             "    done <<<\"$candidates\"\n"
             "}\n"
             "complete -F _natter natter\n"},
    {"zsh",
     "#compdef natter\n"
     "# natter completion zsh\n"
     "_natter() {\n"
     "    local output line\n"
     "    local -a candidates\n"
     "\n"
     "    output=$(\"${words[1]}\" --complete \"${(@)words[2,CURRENT]}\" 2>/dev/null) || {\n"
     "        _files\n"
     "        return\n"
     "    }\n"
     "    for line in \"${(@f)output}\"; do\n"
     "        [[ -z $line ]] || candidates+=(\"${${line%%$'\\t'*}//:/\\\\:}:${line#*$'\\t'}\")\n"
     "    done\n"
     "    _describe natter candidates\n"
     "}\n"
     "if [ \"$funcstack[1]\" = _natter ]; then\n"
     "    _natter \"$@\"\n"
     "else\n"
     "    compdef _natter natter\n"
     "fi\n"},
    {"fish", "# natter completion fish\n"
             "function __natter_complete\n"
             "    set -l words (commandline -opc) (commandline -ct)\n"
             "    $words[1] --complete $words[2..-1] 2>/dev/null\n"
             "    or __fish_complete_path (commandline -ct)\n"
             "end\n"
             "complete -c natter -f -a '(__natter_complete)'\n"},
};

static enum command_status run_completion(const void *options)
{
    const struct completion_options *o = options;

    for (size_t i = 0; i < sizeof scripts / sizeof scripts[0]; i++) {
        if (strcmp(scripts[i].shell, o->shell) == 0)
            return fputs(scripts[i].text, stdout) >= 0 ? COMMAND_DONE : COMMAND_FAILED;
    }
    return report_failure(COMMAND_USAGE, "SHELL is bash, zsh or fish, not '%.40s'", o->shell);
}

const struct command command_completion = {
    .name = "completion",
    .peer = COMMAND_OF_USER,
    .summary = "generate a shell completion script",
    .details = "Prints a script for the shell. Debian's package installs these scripts, so you\n"
               "need this command only if you have built natter yourself.\n",
    .examples = "  echo 'source <(natter completion bash)' >>~/.bashrc\n"
                "  echo 'source <(natter completion zsh)' >>~/.zshrc      # after compinit\n"
                "  natter completion fish >~/.config/fish/completions/natter.fish\n",
    .groups = {&command_help_group},
    .operands = {{"SHELL", true, offsetof(struct completion_options, shell), "bash, zsh or fish"}},
    .options_bytes = sizeof(struct completion_options),
    .run = run_completion,
};
