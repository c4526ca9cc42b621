#include "lib/settings/program.h"

#include "lib/base/suggest.h"
#include "lib/base/text.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

bool next_word(const char **list, struct bytes *name)
{
    size_t len = *list == NULL ? 0 : strcspn(*list, " ");

    if (len == 0)
        return false;
    *name = bytes_of(*list, len);
    *list += len;
    if (**list == ' ')
        (*list)++;
    return true;
}

/* --- names with dots --- */

/* The offset of the key in a full name: 8 in "cluster.name". */
static size_t key_offset(struct bytes name)
{
    size_t at = name.len;

    while (at > 0 && name.data[at - 1] != '.')
        at--;
    return at;
}

static struct bytes block_of(struct bytes name)
{
    size_t at = key_offset(name);

    return bytes_of(name.data, at == 0 ? 0 : at - 1);
}

/* Whether <name> is the full name of <key> in <block>. A key that contains a dot never matches. */
static bool is_in_block(struct bytes name, struct bytes block, const char *key)
{
    return bytes_equal(block_of(name), block) &&
           bytes_equal_nocase(bytes_after(name, key_offset(name)), key);
}

struct bytes option_block(const struct option *option)
{
    return block_of(bytes_of_str(option->name));
}

const struct option *option_by_name(const struct settings_program *program, const char *name)
{
    for (size_t i = 0; i < program->option_count; i++) {
        if (strcmp(program->options[i].name, name) == 0)
            return &program->options[i];
    }
    return NULL;
}

const struct option *option_sibling(const struct settings_program *program,
                                    const struct option *option, const char *name)
{
    struct bytes block = option_block(option);
    const char *prefix = option->prefix == NULL ? "" : option->prefix;
    char full[128];

    snprintf(full, sizeof full, "%.*s%s%s%s", BYTES_ARG(block), block.len > 0 ? "." : "", prefix,
             name);
    return option_by_name(program, full);
}

const struct option *option_by_key(const struct settings_program *program, struct bytes block,
                                   const char *key)
{
    for (size_t i = 0; i < program->option_count; i++) {
        const struct option *option = &program->options[i];

        if (is_in_block(bytes_of_str(option->name), block, key))
            return option;
        if (bytes_equal(option_block(option), block) && text_has_word_nocase(option->aliases, key))
            return option;
    }
    return NULL;
}

const struct option *option_similar(const struct settings_program *program, struct bytes block,
                                    const char *key)
{
    for (size_t i = 0; i < program->option_count; i++) {
        const struct option *option = &program->options[i];
        const char *leaf = option->name + (block.len > 0 ? block.len + 1 : 0);

        if (bytes_equal(option_block(option), block) &&
            word_is_similar(bytes_of_str(leaf), bytes_of_str(key)))
            return option;
    }
    return NULL;
}

static const char *block_name(const struct settings_program *program, const char *key)
{
    const struct block_alias *a = program->block_aliases;

    while (a != NULL && a->alias != NULL && strcasecmp(a->alias, key) != 0)
        a++;
    return a == NULL || a->alias == NULL ? key : a->name;
}

bool block_by_key(const struct settings_program *program, struct bytes block, const char *key,
                  struct bytes *out)
{
    const struct option *tree = option_by_key(program, block, key);

    if (block.len == 0)
        key = block_name(program, key);
    if (tree != NULL && tree->type == OPTION_TREE)
        return false;
    for (size_t i = 0; i < program->option_count; i++) {
        struct bytes within = option_block(&program->options[i]);

        while (within.len > block.len) {
            if (is_in_block(within, block, key)) {
                *out = within;
                return true;
            }
            within = block_of(within);
        }
    }
    return false;
}

const struct option *option_by_flag(const struct settings_program *program, struct bytes flag)
{
    for (size_t i = 0; i < program->option_count; i++) {
        if (text_has_word(program->options[i].flags, flag))
            return &program->options[i];
    }
    return NULL;
}

static bool lists_similar_flag(const char *list, struct bytes flag, struct bytes *out)
{
    while (next_word(&list, out)) {
        if (word_is_similar(*out, flag))
            return true;
    }
    return false;
}

bool flag_similar(const struct settings_program *program, struct bytes flag, struct bytes *out)
{
    for (size_t i = 0; i < program->option_count; i++) {
        if (lists_similar_flag(program->options[i].flags, flag, out))
            return true;
    }
    for (size_t i = 0; i < program->command_count; i++) {
        if (program->commands[i].help != NULL &&
            lists_similar_flag(program->commands[i].flags, flag, out))
            return true;
    }
    return false;
}

const struct unsupported_option *unsupported_by_key(const struct settings_program *program,
                                                    struct bytes block, const char *key)
{
    for (size_t i = 0; i < program->unsupported_count; i++) {
        const char *list = program->unsupported[i].names;
        struct bytes name;

        while (next_word(&list, &name)) {
            if (is_in_block(name, block, key))
                return &program->unsupported[i];
        }
    }
    return NULL;
}

const struct unsupported_option *unsupported_by_flag(const struct settings_program *program,
                                                     struct bytes flag)
{
    for (size_t i = 0; i < program->unsupported_count; i++) {
        if (text_has_word(program->unsupported[i].flags, flag))
            return &program->unsupported[i];
    }
    return NULL;
}

const struct command_flag *command_by_flag(const struct settings_program *program,
                                           struct bytes flag)
{
    for (size_t i = 0; i < program->command_count; i++) {
        if (text_has_word(program->commands[i].flags, flag))
            return &program->commands[i];
    }
    return NULL;
}
