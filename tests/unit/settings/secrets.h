/* secrets: checks that a program never prints a password, nor a part of it.
 *
 * Gives passwords of many forms to every option, in the configuration file, in the environment and as a flag, since an
 * operator may write a password in the wrong place.
 *
 * Threads   one. */
#ifndef NATTER_TESTS_UNIT_SETTINGS_SECRETS_H
#define NATTER_TESTS_UNIT_SETTINGS_SECRETS_H

#include "tests/unit/settings/operator.h"

/* Passwords that cause errors: without quotes they mean something else, end too early, or are invalid. No message may
 * contain <hidden>. */
static const struct secret {
    const char *text;
    const char *hidden;
} secrets[] = {
    {"31415926535897932384626", "31415926535897932384626"},
    {"271828e999", "271828e999"},
    {"7k7", "7k7"},
    {"4e999", "4e999"},
    {"1949-11-17", "1949-11-17"},
    {"1949-13-17T77:66:55Z", "1949-13-17T77:66:55Z"},
    {"77.88.", "77.88."},
    {"77.889k", "77.889k"},
    {"-xyzzyq", "xyzzyq"},
    {"xyzzyq", "xyzzyq"},
    {"$XYZZYQ", "XYZZYQ"},
    {"$2b$11$xyzzyq", "xyzzyq"},
    {"$2a$11$xyzzyq", "xyzzyq"},
    {"abc,xyzzyq", "xyzzyq"},
    {"abc;xyzzyq: 7", "xyzzyq"},
    {"abc}xyzzyq", "xyzzyq"},
    {"abc'xyzzyq", "xyzzyq"},
    {"\"xyzzyq", "xyzzyq"},
    {"'xyzzyq", "xyzzyq"},
    {"(xyzzyq", "xyzzyq"},
    {"{xyzzyq", "xyzzyq"},
    {"[xyzzyq", "xyzzyq"},
    {"abc xyzzyq", "xyzzyq"},
    {"\\xyzzyq", "xyzzyq"},
    {"xyz@zyq:77/88", "zyq:77/88"},
    {"nats://xyzzyq", "xyzzyq"},
    {"nats://u:xyzzyq", "xyzzyq"},
    {"nats://u:31415926", "31415926"},
    {"nats://xyzzyq@h:1", "xyzzyq"},
    {"http://u:xyzzyq@h:1/", "xyzzyq"},
    {"SUAGL5H3QWSEXYZZYQK7PNR4TYV2XJCDMB6FEOAI5UW7H3GLKQSZTNPRXY", "SEXYZZYQK7PNR4TYV2XJCD"},
};

/* Ways to write a value: plain, quoted, in a list, in a map, in a URL. */
static const struct {
    const char *before;
    const char *after;
} forms[] = {
    {"", ""},
    {"\"", "\""},
    {"'", "'"},
    {"[", "]"},
    {"[\"", "\"]"},
    {"{ a: ", " }"},
    {"\"nats://u:", "@h:1\""},
    {"[\"nats://u:", "@h:x\"]"},
};

#define SECRET_PART 4 /* no message may contain this many bytes of a secret */

/* Fails the test if the output contains a part of the secret. <input> is what caused the output. */
static inline void expect_hidden(const struct secret *secret, const char *input)
{
    size_t len = strlen(secret->hidden);
    size_t part = len < SECRET_PART ? len : SECRET_PART;

    for (size_t i = 0; i + part <= len; i++) {
        char text[SECRET_PART + 1];

        snprintf(text, sizeof text, "%.*s", (int)part, secret->hidden + i);
        cr_expect(strstr(err_text, text) == NULL && strstr(out_text, text) == NULL, "%s: %s", input,
                  err_text);
    }
}

/* Reads a configuration file with this text: <pattern>, with <value> in place of '%'. */
static inline void try_value(const char *pattern, const char *value, const struct secret *secret)
{
    size_t before = strcspn(pattern, "%");
    char text[1024];

    snprintf(text, sizeof text, "%.*s%s%s\n", (int)before, pattern, value, pattern + before + 1);
    config(text);
    expect_hidden(secret, text);
}

/* Writes the secret in every form, and as an environment variable. */
static inline void try_in_file(const char *pattern, const struct secret *secret)
{
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        char value[256];

        snprintf(value, sizeof value, "%s%s%s", forms[i].before, secret->text, forms[i].after);
        try_value(pattern, value, secret);
    }
    setenv("NATTER_TEST_VALUE", secret->text, 1);
    try_value(pattern, "$NATTER_TEST_VALUE", secret);
}

/* Writes "cluster { name: % }" for the option "cluster.name". */
static inline void write_pattern(const char *name, char *out, size_t size)
{
    size_t len = 0;
    int depth = 0;

    for (const char *dot; (dot = strchr(name, '.')) != NULL; name = dot + 1, depth++)
        len += (size_t)snprintf(out + len, size - len, "%.*s { ", (int)(dot - name), name);
    len += (size_t)snprintf(out + len, size - len, "%s: %%", name);
    while (depth-- > 0)
        len += (size_t)snprintf(out + len, size - len, " }");
}

static inline void try_by_flags(const struct option *option, const struct secret *secret)
{
    const char *list = option->flags;
    struct bytes name;

    while (next_word(&list, &name)) {
        char flag[256];
        char url[256];

        snprintf(flag, sizeof flag, "--%.*s=%s", (int)name.len, name.data, secret->text);
        flags(flag, NULL);
        expect_hidden(secret, flag);
        snprintf(flag, sizeof flag, "-%.*s", (int)name.len, name.data);
        snprintf(url, sizeof url, "nats://u:%s@h:1,x", secret->text);
        flags(flag, url, NULL);
        expect_hidden(secret, flag);
        flags(flag, "1", secret->text, NULL);
        expect_hidden(secret, "a word after a flag");
    }
}

/* Tries all options except <shown>, whose values may be printed: files, users and accounts. Also tries <patterns> of
 * configuration files, each with one '%'. Both lists end with NULL. */
static inline void expect_secrets_hidden(const char *const *shown, const char *const *patterns)
{
    for (size_t s = 0; s < sizeof secrets / sizeof secrets[0]; s++) {
        for (size_t i = 0; i < program->option_count; i++) {
            const struct option *option = &program->options[i];
            const char *const *name = shown;
            char pattern[256];

            while (*name != NULL && strcmp(*name, option->name) != 0)
                name++;
            if (*name != NULL)
                continue;
            write_pattern(option->name, pattern, sizeof pattern);
            try_in_file(pattern, &secrets[s]);
            try_by_flags(option, &secrets[s]);
        }
        for (const char *const *pattern = patterns; *pattern != NULL; pattern++)
            try_in_file(*pattern, &secrets[s]);
    }
}

/* Options whose name means a password must be marked as secret, so that a reload does not log them. */
static inline void expect_secrets_marked(void)
{
    static const char *const words[] = {"password", "pass", "token",         "nkey",
                                        "secret",   "seed", "authorization", "accounts"};

    for (size_t i = 0; i < program->option_count; i++) {
        const struct option *option = &program->options[i];
        const char *dot = strrchr(option->name, '.');
        const char *leaf = dot == NULL ? option->name : dot + 1;

        if (strcmp(option->name, "dns.accounts") == 0)
            continue; /* only the names of accounts, without their users */
        for (size_t w = 0; w < sizeof words / sizeof words[0]; w++)
            cr_expect(strcmp(leaf, words[w]) != 0 || option->is_secret, "%s", option->name);
    }
}

#endif
