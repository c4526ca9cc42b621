/* Messages from one X key to another. The vector comes from the library nats-io/nkeys. */
#include "node/features/operator/claims/xkey.h"

#include <criterion/criterion.h>
#include <jansson.h>
#include <sodium.h>

static json_t *vector;
static const char *from, *to, *plain;
static uint8_t from_secret[NKEY_BYTES], to_secret[NKEY_BYTES];
static char sealed[200];
static size_t sealed_len;
static char room[200];
static struct buffer out;

static void read_vector(void)
{
    const char *from_seed, *to_seed, *hex;

    vector = json_load_file(NATTER_VECTORS "/xkey.json", 0, NULL);
    cr_assert_eq(json_unpack(vector, "{s{ssss} s{ssss} ss ss}", "from", "seed", &from_seed,
                             "public", &from, "to", "seed", &to_seed, "public", &to, "plain",
                             &plain, "sealed_hex", &hex),
                 0);
    cr_assert(nkey_decode_seed(NKEY_CURVE, bytes_of_str(from_seed), from_secret));
    cr_assert(nkey_decode_seed(NKEY_CURVE, bytes_of_str(to_seed), to_secret));
    cr_assert_eq(
        sodium_hex2bin((uint8_t *)sealed, sizeof sealed, hex, strlen(hex), NULL, &sealed_len, NULL),
        0);
    out = buffer_over(room, sizeof room);
}

static void free_vector(void)
{
    json_decref(vector);
}

TestSuite(xkey, .init = read_vector, .fini = free_vector);

Test(xkey, public_key_follows_from_the_seed)
{
    char key[NKEY_TEXT_LEN + 1];

    xkey_public(from_secret, key);
    cr_expect_str_eq(key, from);
}

Test(xkey, message_of_the_official_library_opens)
{
    cr_assert(xkey_open(&out, bytes_of(sealed, sealed_len), to_secret, from));
    cr_expect(bytes_equal_str(buffer_bytes(&out), plain));
}

Test(xkey, sealed_message_opens_and_has_a_new_nonce)
{
    char memory[200];
    struct buffer twice = buffer_over(memory, sizeof memory);

    cr_assert(xkey_seal(&twice, bytes_of_str(plain), from_secret, to));
    cr_assert(xkey_seal(&twice, bytes_of_str(plain), from_secret, to));
    cr_assert_eq(twice.len, 2 * sealed_len);
    cr_expect_arr_neq(memory, memory + sealed_len, sealed_len);
    cr_assert(xkey_open(&out, bytes_of(memory, sealed_len), to_secret, from));
    cr_expect(bytes_equal_str(buffer_bytes(&out), plain));
}

Test(xkey, changed_or_cut_message_and_other_keys_do_not_open)
{
    for (size_t i = 0; i < sealed_len; i++) {
        cr_expect_not(xkey_open(&out, bytes_of(sealed, i), to_secret, from));
        sealed[i] ^= 1;
        cr_expect_not(xkey_open(&out, bytes_of(sealed, sealed_len), to_secret, from));
        sealed[i] ^= 1;
    }
    cr_expect_not(xkey_open(&out, bytes_of(sealed, sealed_len), to_secret, to));
    cr_expect_not(xkey_open(&out, bytes_of(sealed, sealed_len), to_secret, "X"));
    cr_expect_eq(out.len, 0);
}
