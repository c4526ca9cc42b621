#include "tests/unit/support/tls_keys.h"

#include "lib/base/text_file.h"

#include <criterion/criterion.h>
#include <criterion/hooks.h>
#include <stdio.h>
#include <stdlib.h>

#define TLS_KEYS_VARIABLE "NATTER_TEST_KEYS"

const char *key_folder(void)
{
    return getenv(TLS_KEYS_VARIABLE);
}

char *key_file(const char *name)
{
    static char texts[16][256];
    static unsigned next;
    char *text = texts[next++ % 16];

    snprintf(text, sizeof texts[0], "%s/%s", key_folder(), name);
    return text;
}

static void run_with_folder(const char *command)
{
    char line[1024];

    snprintf(line, sizeof line, "%s %s", command, key_folder());
    if (system(line) != 0) {
        fprintf(stderr, "tls_keys: %s failed; is openssl there?\n", line);
        exit(EXIT_FAILURE);
    }
}

ReportHook(PRE_ALL)(struct criterion_test_set *tests)
{
    char folder[] = "/tmp/natter-keys-XXXXXX";

    (void)tests;
    if (mkdtemp(folder) == NULL || setenv(TLS_KEYS_VARIABLE, folder, 1) != 0)
        exit(EXIT_FAILURE);
    run_with_folder(NATTER_MAKE_KEYS);
}

ReportHook(POST_ALL)(struct criterion_global_stats *stats)
{
    (void)stats;
    run_with_folder("rm -rf");
}

const char *pem_of(const char *path)
{
    static char *text;
    const char *reason;

    text_file_free(&text);
    text = text_file_read(path, 1 << 20, TEXT_FILE_REGULAR, &reason);
    return text != NULL ? text : "";
}
