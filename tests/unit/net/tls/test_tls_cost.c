/* Expensive keys and certificates are rejected, and all other results are those of mbedTLS. */
#include "lib/net/tls/cost.h"

#include "lib/base/libcrypto.h"
#include "lib/base/random.h"
#include "lib/net/tls/seal.h"
#include "lib/net/tls/signature.h"
#include "tests/unit/net/tls/tls_pair.h"

#include <criterion/criterion.h>
#include <mbedtls/ecdh.h>
#include <mbedtls/ecdsa.h>
#include <mbedtls/ecp.h>
#include <mbedtls/pk.h>
#include <mbedtls/rsa.h>
#include <mbedtls/version.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

/* Counts the calls of the fast libraries. Those of send(2) and libsodium are redirected by the linker. */
static int sends; /* and those of send(2) */
static struct libcrypto real;
static int signed_by_libcrypto, verified_by_libcrypto, multiplied_by_libcrypto,
    multiplied_by_sodium;

__typeof__(send) __real_send, __wrap_send;
__typeof__(crypto_scalarmult_curve25519) __real_crypto_scalarmult_curve25519,
    __wrap_crypto_scalarmult_curve25519;
__typeof__(mbedtls_ecdsa_read_signature) __real_mbedtls_ecdsa_read_signature;
__typeof__(mbedtls_ecp_mul) __real_mbedtls_ecp_mul;

ssize_t __wrap_send(int fd, const void *data, size_t len, int flags)
{
    sends++;
    return __real_send(fd, data, len, flags);
}

static int count_sign(EVP_PKEY_CTX *operation, unsigned char *out, size_t *len,
                      const unsigned char *digest, size_t digest_len)
{
    signed_by_libcrypto++;
    return real.EVP_PKEY_sign(operation, out, len, digest, digest_len);
}

static int count_verify(EVP_PKEY_CTX *operation, const unsigned char *signature, size_t len,
                        const unsigned char *digest, size_t digest_len)
{
    verified_by_libcrypto++;
    return real.EVP_PKEY_verify(operation, signature, len, digest, digest_len);
}

static int count_mul(const EC_GROUP *curve, EC_POINT *out, const BIGNUM *base_factor,
                     const EC_POINT *point, const BIGNUM *factor, BN_CTX *memory)
{
    multiplied_by_libcrypto++;
    return real.EC_POINT_mul(curve, out, base_factor, point, factor, memory);
}

static void count_calls(void)
{
    cr_assert(tls_seal_init());
    real = libcrypto;
    libcrypto.EVP_PKEY_sign = count_sign;
    libcrypto.EVP_PKEY_verify = count_verify;
    libcrypto.EC_POINT_mul = count_mul;
}

TestSuite(tls_cost, .init = count_calls);

int __wrap_crypto_scalarmult_curve25519(unsigned char *out, const unsigned char *secret,
                                        const unsigned char *point)
{
    multiplied_by_sodium++;
    return __real_crypto_scalarmult_curve25519(out, secret, point);
}

/* Reads a 1024-bit RSA key whose exponent has so many bits, as from a certificate. */
static int read_exponent(size_t bits)
{
    unsigned char n[128], e[128] = {0}, der[512];
    unsigned char *at = der + sizeof der;
    mbedtls_pk_context key;
    int result;

    memset(n, 0xff, sizeof n);
    e[sizeof e - 1] = 1;
    e[sizeof e - 1 - (bits - 1) / 8] |= (unsigned char)(1 << (bits - 1) % 8);
    mbedtls_pk_init(&key);
    cr_assert_eq(mbedtls_pk_setup(&key, mbedtls_pk_info_from_type(MBEDTLS_PK_RSA)), 0);
    cr_assert_eq(mbedtls_rsa_import_raw(mbedtls_pk_rsa(key), n, sizeof n, NULL, 0, NULL, 0, NULL, 0,
                                        e, sizeof e),
                 0);
    result = mbedtls_pk_write_pubkey_der(&key, der, sizeof der);
    cr_assert_gt(result, 0);
    mbedtls_pk_free(&key);
    mbedtls_pk_init(&key);
    at -= result;
    result = mbedtls_pk_parse_subpubkey(&at, der + sizeof der, &key);
    mbedtls_pk_free(&key);
    return result;
}

Test(tls_cost, long_exponents_are_rejected)
{
    cr_expect_eq(read_exponent(17), 0);
    cr_expect_eq(read_exponent(TLS_COST_EXPONENT_BITS_MAX), 0);
    cr_expect_neq(read_exponent(TLS_COST_EXPONENT_BITS_MAX + 1), 0);
    cr_expect_neq(read_exponent(1000), 0);
}

static int load_curve(mbedtls_ecp_group_id id)
{
    mbedtls_ecp_group group;
    int result;

    mbedtls_ecp_group_init(&group);
    result = mbedtls_ecp_group_load(&group, id);
    mbedtls_ecp_group_free(&group);
    return result;
}

Test(tls_cost, only_supported_curves_are_loaded)
{
    cr_expect_eq(load_curve(MBEDTLS_ECP_DP_CURVE25519), 0);
    cr_expect_eq(load_curve(MBEDTLS_ECP_DP_SECP256R1), 0);
    cr_expect_eq(load_curve(MBEDTLS_ECP_DP_SECP521R1), 0);
    cr_expect_neq(load_curve(MBEDTLS_ECP_DP_BP512R1), 0);
}

typedef int random_fn(void *arg, unsigned char *out, size_t len);

static int fill_random(void *arg, unsigned char *out, size_t len)
{
    (void)arg;
    return random_secure(out, len) ? 0 : -1;
}

/* --- X25519 --- */

static mbedtls_ecp_group x25519;

static void load_x25519(void)
{
    mbedtls_ecp_group_init(&x25519);
    cr_assert_eq(mbedtls_ecp_group_load(&x25519, MBEDTLS_ECP_DP_CURVE25519), 0);
}

static void free_x25519(void)
{
    mbedtls_ecp_group_free(&x25519);
}

/* Multiplies in little-endian hexadecimal, as in RFC 7748. Returns NULL if <x> is rejected. */
static const char *multiply(const char *secret, const char *x)
{
    static char text[2 * 32 + 1];
    mbedtls_ecp_point point;
    mbedtls_mpi d, z;
    unsigned char bytes[32];
    int failure;

    mbedtls_ecp_point_init(&point);
    mbedtls_mpi_init(&d);
    mbedtls_mpi_init(&z);
    for (size_t i = 0; i < sizeof bytes; i++)
        cr_assert_eq(sscanf(secret + 2 * i, "%2hhx", &bytes[i]), 1);
    cr_assert_eq(mbedtls_mpi_read_binary_le(&d, bytes, sizeof bytes), 0);
    for (size_t i = 0; i < sizeof bytes; i++)
        cr_assert_eq(sscanf(x + 2 * i, "%2hhx", &bytes[i]), 1);
    cr_assert_eq(mbedtls_ecp_point_read_binary(&x25519, &point, bytes, sizeof bytes), 0);
    failure = mbedtls_ecdh_compute_shared(&x25519, &z, &point, &d, fill_random, NULL);
    if (failure == 0)
        cr_assert_eq(mbedtls_mpi_write_binary_le(&z, bytes, sizeof bytes), 0);
    for (size_t i = 0; i < sizeof bytes; i++)
        snprintf(text + 2 * i, 3, "%02x", bytes[i]);
    mbedtls_ecp_point_free(&point);
    mbedtls_mpi_free(&d);
    mbedtls_mpi_free(&z);
    return failure == 0 ? text : NULL;
}

#define ALICE "77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a"
#define ALICE_PUBLIC "8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a"
#define BOB "5dab087e624a8a4b79e17f8b83800ee66f3bb1292618b6fd1c2f8b27ff88e0eb"
#define BOB_PUBLIC "de9edb7d7b7dc1b4d35b61c2ece435373f8343c85b78674dadfc7e146f882b4f"
#define SHARED "4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742"
#define BASE "0900000000000000000000000000000000000000000000000000000000000000"
#define ZERO "0000000000000000000000000000000000000000000000000000000000000000"

Test(tls_cost, x25519_matches_rfc_7748, .init = load_x25519, .fini = free_x25519)
{
    cr_expect_str_eq(multiply(ALICE, BASE), ALICE_PUBLIC);
    cr_expect_str_eq(multiply(BOB, BASE), BOB_PUBLIC);
    cr_expect_str_eq(multiply(ALICE, BOB_PUBLIC), SHARED);
    cr_expect_str_eq(multiply(BOB, ALICE_PUBLIC), SHARED);
    cr_expect_null(multiply(ALICE, ZERO), "the secret would always be 0");
}

/* --- other curves --- */

static void expect_same_products(mbedtls_ecp_group_id id)
{
    mbedtls_ecp_group group;
    mbedtls_ecp_point public_key, product, expected;
    mbedtls_mpi secret;

    mbedtls_ecp_group_init(&group);
    mbedtls_ecp_point_init(&public_key);
    mbedtls_ecp_point_init(&product);
    mbedtls_ecp_point_init(&expected);
    mbedtls_mpi_init(&secret);
    cr_assert_eq(mbedtls_ecp_group_load(&group, id), 0);
    cr_assert_eq(mbedtls_ecp_gen_keypair(&group, &secret, &public_key, fill_random, NULL), 0);
    cr_expect_eq(mbedtls_ecp_mul(&group, &product, &secret, &group.G, fill_random, NULL), 0);
    cr_expect_eq(mbedtls_ecp_point_cmp(&product, &public_key), 0);
    cr_expect_eq(mbedtls_ecp_mul(&group, &product, &secret, &public_key, fill_random, NULL), 0);
    cr_expect_eq(__real_mbedtls_ecp_mul(&group, &expected, &secret, &public_key, fill_random, NULL),
                 0);
    cr_expect_eq(mbedtls_ecp_point_cmp(&product, &expected), 0);
    cr_assert_eq(mbedtls_mpi_add_int(&public_key.Y, &public_key.Y, 1), 0);
    cr_expect_neq(mbedtls_ecp_mul(&group, &product, &secret, &public_key, fill_random, NULL), 0,
                  "this point is not on the curve");
    mbedtls_ecp_group_free(&group);
    mbedtls_ecp_point_free(&public_key);
    mbedtls_ecp_point_free(&product);
    mbedtls_ecp_point_free(&expected);
    mbedtls_mpi_free(&secret);
}

Test(tls_cost, libcrypto_computes_the_same_on_other_curves)
{
    expect_same_products(MBEDTLS_ECP_DP_SECP256R1);
    expect_same_products(MBEDTLS_ECP_DP_SECP384R1);
    expect_same_products(MBEDTLS_ECP_DP_SECP521R1);
    cr_expect_geq(multiplied_by_libcrypto, 6); /* lld also redirects calls within mbedTLS */
}

/* --- signatures --- */

static const unsigned char hash[32] = "any hash";

static void make_key(mbedtls_pk_context *key, mbedtls_ecp_group_id curve)
{
    mbedtls_pk_init(key);
    if (curve == MBEDTLS_ECP_DP_NONE) {
        cr_assert_eq(mbedtls_pk_setup(key, mbedtls_pk_info_from_type(MBEDTLS_PK_RSA)), 0);
        cr_assert_eq(mbedtls_rsa_gen_key(mbedtls_pk_rsa(*key), fill_random, NULL, 2048, 65537), 0);
    } else {
        cr_assert_eq(mbedtls_pk_setup(key, mbedtls_pk_info_from_type(MBEDTLS_PK_ECKEY)), 0);
        cr_assert_eq(mbedtls_ecp_gen_key(curve, mbedtls_pk_ec(*key), fill_random, NULL), 0);
    }
}

/* mbedTLS 3.6 also asks for the size of the buffer. */
static size_t sign(mbedtls_pk_context *key, random_fn *random, void *random_arg,
                   unsigned char signature[MBEDTLS_PK_SIGNATURE_MAX_SIZE])
{
    size_t len;

#if MBEDTLS_VERSION_MAJOR >= 3
    cr_assert_eq(mbedtls_pk_sign(key, MBEDTLS_MD_SHA256, hash, sizeof hash, signature,
                                 MBEDTLS_PK_SIGNATURE_MAX_SIZE, &len, random, random_arg),
                 0);
#else
    cr_assert_eq(mbedtls_pk_sign(key, MBEDTLS_MD_SHA256, hash, sizeof hash, signature, &len, random,
                                 random_arg),
                 0);
#endif
    return len;
}

static bool is_valid(mbedtls_pk_context *key, const unsigned char *signature, size_t len)
{
    return mbedtls_pk_verify(key, MBEDTLS_MD_SHA256, hash, sizeof hash, signature, len) == 0;
}

/* The library itself, without the linker's replacement. */
static bool is_valid_for_mbedtls(mbedtls_pk_context *key, const unsigned char *signature,
                                 size_t len)
{
    return mbedtls_pk_get_type(key) == MBEDTLS_PK_RSA
               ? is_valid(key, signature, len)
               : __real_mbedtls_ecdsa_read_signature(mbedtls_pk_ec(*key), hash, sizeof hash,
                                                     signature, len) == 0;
}

Test(tls_cost, both_libraries_accept_each_others_signatures)
{
    static const mbedtls_ecp_group_id curves[] = {MBEDTLS_ECP_DP_NONE, MBEDTLS_ECP_DP_SECP256R1,
                                                  MBEDTLS_ECP_DP_SECP384R1,
                                                  MBEDTLS_ECP_DP_SECP521R1};
    unsigned char signature[MBEDTLS_PK_SIGNATURE_MAX_SIZE];
    struct tls_signer signer;
    mbedtls_pk_context key;
    size_t len;

    for (size_t i = 0; i < sizeof curves / sizeof curves[0]; i++) {
        make_key(&key, curves[i]);
        tls_signer_init(&signer, &key);
        signed_by_libcrypto = 0;
        len = sign(&key, fill_random, NULL, signature);
        cr_expect_eq(signed_by_libcrypto, 0);
        cr_expect(is_valid(&key, signature, len));
        len = sign(&key, tls_signer_random, &signer, signature);
        cr_expect_eq(signed_by_libcrypto, 1);
        cr_expect(is_valid_for_mbedtls(&key, signature, len));
        cr_expect(is_valid(&key, signature, len));
        signature[len - 1] ^= 1;
        cr_expect_not(is_valid(&key, signature, len));
        tls_signer_fini(&signer);
        mbedtls_pk_free(&key);
    }
}

/* --- mbedTLS itself reaches each function that the linker replaces --- */

static int read_certificate(const char *name)
{
    mbedtls_x509_crt certificate;
    int result;

    mbedtls_x509_crt_init(&certificate);
    result = mbedtls_x509_crt_parse_file(&certificate, key_file(name));
    mbedtls_x509_crt_free(&certificate);
    return result;
}

Test(tls_cost, ecp_group_load_is_reached)
{
    cr_expect_eq(read_certificate("server.pem"), 0);
    cr_expect_eq(read_certificate("brainpool.pem"), MBEDTLS_ERR_ECP_FEATURE_UNAVAILABLE);
}

Test(tls_cost, pk_parse_subpubkey_is_reached)
{
    cr_expect_eq(read_certificate("rsa.pem"), 0);
    cr_expect_eq(read_certificate("exponent.pem"), MBEDTLS_ERR_PK_INVALID_PUBKEY);
}

/* Counts the calls of one handshake, in which the server has this certificate. */
static void count_handshake(const char *certificate, bool is_1_2)
{
    ssize_t server_result, client_result;

    has_only_1_2 = is_1_2;
    connect_with(server_context(certificate, false), client_context("ca.pem", NULL), "localhost");
    signed_by_libcrypto = verified_by_libcrypto = multiplied_by_libcrypto = multiplied_by_sodium =
        0;
    do_handshake(SIZE_MAX, &server_result, &client_result);
    cr_assert(server_result == 0 && client_result == 0);
    close_both();
}

/* mbedTLS 2.28 calls it only to compute the public part of a key. Version 3.6 also does so for TLS 1.3. */
Test(tls_cost, ecp_mul_is_reached)
{
    mbedtls_pk_context key;

    mbedtls_pk_init(&key);
    cr_expect_eq(library_read_key(&key, pem_of(key_file("private.key"))), 0);
    cr_expect_eq(multiplied_by_libcrypto, 1);
    mbedtls_pk_free(&key);
}

/* Each side computes a key and the shared secret. */
Test(tls_cost, ecp_mul_restartable_is_reached)
{
    count_handshake("rsa", true);
    cr_expect_eq(multiplied_by_sodium, 4);
    server_rules.curve_preferences = "CurveP256";
    count_handshake("rsa", true);
    cr_expect_eq(multiplied_by_libcrypto, 4);
}

Test(tls_cost, ecdsa_read_signature_is_reached)
{
    count_handshake("server", true);
    cr_expect_geq(verified_by_libcrypto, 1);
}

Test(tls_cost, pk_sign_is_reached)
{
    count_handshake("server", true);
    cr_expect_eq(signed_by_libcrypto, 1);
    count_handshake("rsa", true);
    cr_expect_eq(signed_by_libcrypto, 1);
}

#if MBEDTLS_VERSION_MAJOR >= 3
Test(tls_cost, pk_sign_ext_is_reached)
{
    count_handshake("rsa", false);
    cr_expect_eq(signed_by_libcrypto, 1);
}
#endif

/* An upgrade of mbedTLS could call other functions than those that the linker replaces. */
static void expect_fast_handshake(int verified_count)
{
    ssize_t server_result, client_result;

    sends = signed_by_libcrypto = verified_by_libcrypto = multiplied_by_sodium = 0;
    do_handshake(SIZE_MAX, &server_result, &client_result);
    cr_assert_eq(server_result, 0);
    cr_assert_eq(client_result, 0);
    cr_expect_geq(signed_by_libcrypto, 1, "the server's signature");
    cr_expect_eq(verified_by_libcrypto, verified_count, "%d verified", verified_by_libcrypto);
    /* A key and a secret on each side, and one more if the client offers both versions. */
    cr_expect_geq(multiplied_by_sodium, 4, "%d multiplications", multiplied_by_sodium);
    cr_expect_leq(sends, 4, "each side has two turns, not %d altogether", sends);
    close_both();
}

Test(tls_cost, handshakes_use_fast_libraries_and_few_system_calls)
{
    connect_both();
    expect_fast_handshake(1); /* libcrypto checks the signatures of certificates by itself */
    connect_with(server_context("server", true), client_context("ca.pem", "client"), "localhost");
    expect_fast_handshake(2);
    connect_both_by_1_2();
    expect_fast_handshake(1);
}
