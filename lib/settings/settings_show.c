#include "lib/settings/settings_show.h"

#include "lib/base/clock.h"
#include "lib/settings/settings_url.h"

#include <inttypes.h>
#include <stdio.h>

void show_size(int64_t bytes, char *out, size_t size)
{
    static const char *const units[] = {"", "kb", "mb", "gb", "tb"};
    size_t unit = 0;

    while (bytes != 0 && bytes % 1024 == 0 && unit + 1 < sizeof units / sizeof units[0]) {
        bytes /= 1024;
        unit++;
    }
    snprintf(out, size, "%" PRId64 "%s", bytes, units[unit]);
}

void show_duration(int64_t ns, char *out, size_t size)
{
    static const struct {
        const char *name;
        uint64_t ns;
    } units[] = {{"h", 3600 * CLOCK_NS_PER_SEC}, {"m", 60 * CLOCK_NS_PER_SEC},
                 {"s", CLOCK_NS_PER_SEC},        {"ms", CLOCK_NS_PER_MS},
                 {"us", CLOCK_NS_PER_US},        {"ns", 1}};
    uint64_t left = ns < 0 ? 0 - (uint64_t)ns : (uint64_t)ns;
    size_t len = ns < 0 ? 1 : 0;

    snprintf(out, size, "%s", ns == 0 ? "0s" : "-");
    for (size_t i = 0; i < sizeof units / sizeof units[0] && len < size; i++) {
        uint64_t count = left / units[i].ns;

        left %= units[i].ns;
        if (count > 0)
            len += (size_t)snprintf(out + len, size - len, "%" PRIu64 "%s", count, units[i].name);
    }
}

/* Returns the word that stands for a number, or NULL. */
static const char *word_for(const struct option *option, int64_t number)
{
    const struct option_word *word = option->words;

    while (word != NULL && word->name != NULL && word->number != number)
        word++;
    return word == NULL ? NULL : word->name;
}

void option_show_number(const struct option *option, int64_t number, char *out, size_t size)
{
    const char *word = word_for(option, number);

    if (word != NULL)
        snprintf(out, size, "%s", word);
    else if (option->type == OPTION_SIZE && number >= 0)
        show_size(number, out, size);
    else if (option->type == OPTION_DURATION)
        show_duration(number, out, size);
    else
        snprintf(out, size, "%" PRId64, number);
}

/* Returns the word of an OPTION_CHOICE with this index. */
static struct bytes choice_name(const struct option *option, int64_t number)
{
    const char *list = option->choices;
    struct bytes name = {.data = ""};

    while (next_word(&list, &name) && number > 0)
        number--;
    return name;
}

static void show_text(const struct option *option, const char *text, char *out, size_t size)
{
    bool is_hidden = option->is_secret && text != NULL && text[0] != '\0';

    snprintf(out, size, "\"%s\"", is_hidden ? "***" : text == NULL ? "" : text);
}

void option_show(const struct option *option, const struct options *options, char *out, size_t size)
{
    const void *at = (const char *)options + option->offset;

    switch (option->type) {
    case OPTION_BOOL:
        snprintf(out, size, "%s", *(const bool *)at ? "true" : "false");
        break;
    case OPTION_INTEGER:
    case OPTION_SIZE:
    case OPTION_DURATION:
        option_show_number(option, *(const int64_t *)at, out, size);
        break;
    case OPTION_CHOICE:
        snprintf(out, size, "%.*s", BYTES_ARG(choice_name(option, *(const int64_t *)at)));
        break;
    case OPTION_TEXT:
    case OPTION_ADDRESS:
    case OPTION_WORDS:
        show_text(option, *(char *const *)at, out, size);
        break;
    case OPTION_SEEDS:
        seeds_show(at, out, size);
        break;
    case OPTION_TREE: /* it may contain passwords */
        snprintf(out, size, "%s", *(const void *const *)at == NULL ? "none" : "***");
        break;
    case OPTION_LISTEN: /* it only sets two other options */
        snprintf(out, size, "%s", "");
        break;
    }
}

/* Writes "an integer from -1 to 65535"; <what> is "an integer". */
static void show_range(const struct option *option, const char *what, char *out, size_t size)
{
    char min[32];
    char max[32];

    option_show_number(option, option->min, min, sizeof min);
    option_show_number(option, option->max, max, sizeof max);
    if (option->max == INT64_MAX || option->max == INT32_MAX) {
        snprintf(out, size, "%s of at least %s%s", what, min,
                 option->type == OPTION_SIZE ? ", such as 64mb" : "");
    } else {
        snprintf(out, size, "%s from %s to %s%s", what, min, max,
                 option->type == OPTION_DURATION ? ", such as \"2m\"" : "");
    }
}

/* Writes "false, true, auto, or a duration such as "10s"", for a duration that also accepts words. */
static void show_words_or_duration(const struct option *option, char *out, size_t size)
{
    size_t len = 0;

    for (const struct option_word *word = option->words; word->name != NULL && len < size; word++) {
        if (word_for(option, word->number) == word->name) /* no synonyms */
            len += (size_t)snprintf(out + len, size - len, "%s, ", word->name);
    }
    if (len < size)
        snprintf(out + len, size - len, "or a duration such as \"10s\"");
}

void show_words(const char *list, char *out, size_t size)
{
    struct bytes word;
    size_t len = 0;

    while (next_word(&list, &word) && len < size) {
        len += (size_t)snprintf(out + len, size - len, "%.*s%s", BYTES_ARG(word),
                                *list == '\0'               ? ""
                                : strchr(list, ' ') == NULL ? " or "
                                                            : ", ");
    }
}

void option_show_expected(const struct option *option, char *out, size_t size)
{
    static const char *const what[] = {
        [OPTION_BOOL] = "true or false",
        [OPTION_INTEGER] = "an integer",
        [OPTION_SIZE] = "a size",
        [OPTION_DURATION] = "a duration",
        [OPTION_TEXT] = "a string",
        [OPTION_ADDRESS] = "\"host\" or \"host:port\"",
        [OPTION_SEEDS] = "an array of URLs such as \"nats-route://host:6222\"",
        [OPTION_WORDS] = "an array of strings",
        [OPTION_TREE] = "a block",
        [OPTION_LISTEN] = "\"host:port\" or a port",
    };

    if (option->words != NULL) {
        show_words_or_duration(option, out, size);
    } else if (option->type == OPTION_INTEGER || option->type == OPTION_SIZE ||
               option->type == OPTION_DURATION) {
        show_range(option, what[option->type], out, size);
    } else if (option->type == OPTION_SEEDS && option->default_number > 0) {
        snprintf(out, size, "an array of addresses such as \"host:%lld\"",
                 (long long)option->default_number);
    } else if (option->type == OPTION_CHOICE) {
        show_words(option->choices, out, size);
    } else {
        snprintf(out, size, "%s", what[option->type]);
    }
}
