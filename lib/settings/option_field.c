#include "lib/settings/option_field.h"

#include "lib/base/conf.h"
#include "lib/base/secret.h"
#include "lib/settings/settings_url.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void *option_field(const struct option *option, struct options *options)
{
    return (char *)options + option->offset;
}

static bool is_text(const struct option *option)
{
    return option->type == OPTION_TEXT || option->type == OPTION_ADDRESS ||
           option->type == OPTION_WORDS;
}

static bool is_number(const struct option *option)
{
    return option->type == OPTION_INTEGER || option->type == OPTION_SIZE ||
           option->type == OPTION_DURATION || option->type == OPTION_CHOICE;
}

static const void *field_in(const struct option *option, const struct options *options)
{
    return (const char *)options + option->offset;
}

/* The size of a field that owns no memory. */
static size_t plain_size(const struct option *option)
{
    if (option->type == OPTION_TREE)
        return sizeof(struct conf_value *);
    return is_number(option) ? sizeof(int64_t) : option->type == OPTION_BOOL ? sizeof(bool) : 0;
}

/* Never returns NULL: a text that was never set is empty. */
static const char *text_in(const struct option *option, const struct options *options)
{
    const char *text = *(char *const *)field_in(option, options);

    return text == NULL ? "" : text;
}

void option_clear(const struct option *option, struct options *options)
{
    if (option->type == OPTION_SEEDS)
        seeds_clear(option_field(option, options));
    if (is_text(option)) {
        char **text = option_field(option, options);

        if (option->is_secret)
            secret_free(*text);
        else
            free(*text);
        *text = NULL;
    }
}

bool option_put_text(const struct option *option, struct options *options, const char *text)
{
    char **at = option_field(option, options);
    char *copy = bytes_dup(bytes_of_str(text));

    if (copy == NULL)
        return false;
    free(*at);
    *at = copy;
    return true;
}

bool option_add_word(const struct option *option, struct options *options, const char *word)
{
    const char *before = text_in(option, options);
    size_t size = strlen(before) + 1 + strlen(word) + 1;
    char *longer = size > OPTION_WORDS_BYTES_MAX ? NULL : malloc(size);

    if (longer == NULL)
        return false;
    snprintf(longer, size, "%s%s%s", before, before[0] == '\0' ? "" : " ", word);
    option_clear(option, options);
    *(char **)option_field(option, options) = longer;
    return true;
}

/* False: out of memory. */
static bool set_default(const struct option *option, struct options *options)
{
    if (is_text(option))
        return option_put_text(option, options,
                               option->default_text == NULL ? "" : option->default_text);
    if (is_number(option))
        *(int64_t *)option_field(option, options) = option->default_number;
    if (option->type == OPTION_BOOL)
        *(bool *)option_field(option, options) = option->default_number != 0;
    return true;
}

bool option_copy(const struct option *option, struct options *to, const struct options *from)
{
    if (is_text(option))
        return option_put_text(option, to, text_in(option, from));
    if (option->type == OPTION_SEEDS)
        return seeds_copy(option_field(option, to), field_in(option, from));
    memcpy(option_field(option, to), field_in(option, from), plain_size(option));
    return true;
}

bool option_is_equal(const struct option *option, const struct options *a, const struct options *b)
{
    if (is_text(option))
        return strcmp(text_in(option, a), text_in(option, b)) == 0;
    if (option->type == OPTION_SEEDS)
        return seeds_are_equal(field_in(option, a), field_in(option, b));
    if (option->type == OPTION_TREE)
        return conf_is_equal(*(const struct conf_value *const *)field_in(option, a),
                             *(const struct conf_value *const *)field_in(option, b));
    return memcmp(field_in(option, a), field_in(option, b), plain_size(option)) == 0;
}

/* --- all options --- */

struct options *options_new(const struct settings_program *program)
{
    struct options *options = calloc(1, program->options_size);

    for (size_t i = 0; options != NULL && i < program->option_count; i++) {
        if (!set_default(&program->options[i], options)) {
            options_free(program, options);
            return NULL;
        }
    }
    return options;
}

void options_free(const struct settings_program *program, struct options *options)
{
    if (options == NULL)
        return;
    if (program->release != NULL)
        program->release(options);
    for (size_t i = 0; i < program->option_count; i++)
        option_clear(&program->options[i], options);
    free(options);
}
