/* fuzz_nkey: texts of keys, valid and almost valid.
 *
 * The input is decoded as a key of each kind. Its first 32 bytes are also encoded as a key, and the following pairs of
 * position and letter change that text. Decoded keys must encode to the same text, and no text may be valid for two
 * kinds. */
#include "lib/nats/nkey.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const enum nkey_kind kinds[] = {NKEY_ACCOUNT, NKEY_CLUSTER, NKEY_SERVER, NKEY_OPERATOR,
                                       NKEY_USER};

/* Uses a heap block of exactly the text's length, so that sanitizers see overruns. */
static void try_text(const char *data, size_t len)
{
    char *text = malloc(len + (len == 0));
    uint8_t key[NKEY_BYTES];
    char again[NKEY_TEXT_LEN + 1];
    unsigned readings = 0;

    assert(text != NULL);
    memcpy(text, data, len);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (!nkey_decode(kinds[i], bytes_of(text, len), key))
            continue;
        nkey_encode(kinds[i], key, again);
        assert(len == NKEY_TEXT_LEN && memcmp(again, text, len) == 0);
        readings++;
    }
    assert(readings <= 1);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char text[NKEY_TEXT_LEN + 1];
    char right[NKEY_TEXT_LEN + 1];
    uint8_t key[NKEY_BYTES];

    try_text((const char *)data, size);
    if (size <= NKEY_BYTES)
        return 0;
    nkey_encode(kinds[data[NKEY_BYTES] % (sizeof kinds / sizeof kinds[0])], data, right);
    memcpy(text, right, sizeof text);
    for (size_t i = NKEY_BYTES + 1; i + 1 < size; i += 2)
        text[data[i] % NKEY_TEXT_LEN] = (char)data[i + 1];
    try_text(text, NKEY_TEXT_LEN);
    assert(nkey_decode(kinds[data[NKEY_BYTES] % (sizeof kinds / sizeof kinds[0])],
                       bytes_of(right, NKEY_TEXT_LEN), key));
    assert(memcmp(key, data, NKEY_BYTES) == 0);
    return 0;
}
