#include "lib/net/tls/cost.h"

#include "lib/base/libcrypto.h"

#include <mbedtls/ecp.h>
#include <mbedtls/pk.h>
#include <mbedtls/rsa.h>
#include <pthread.h>
#include <sodium.h>
#include <stdbool.h>

typedef int random_fn(void *arg, unsigned char *out, size_t len);

/* Declared like the functions that they replace, so the build fails if an upgrade of mbedTLS changes these. */
__typeof__(mbedtls_ecp_mul) __wrap_mbedtls_ecp_mul;
__typeof__(mbedtls_ecp_mul_restartable) __real_mbedtls_ecp_mul_restartable,
    __wrap_mbedtls_ecp_mul_restartable;
__typeof__(mbedtls_ecp_group_load) __real_mbedtls_ecp_group_load, __wrap_mbedtls_ecp_group_load;
__typeof__(mbedtls_pk_parse_subpubkey) __real_mbedtls_pk_parse_subpubkey,
    __wrap_mbedtls_pk_parse_subpubkey;

/* --- key agreement ----------------------------------------------------------------------------- */

/* A point on this curve has only an X. Z = 1 means that it is not the point at infinity. */
static int multiply_x25519(mbedtls_ecp_point *out, const mbedtls_mpi *factor,
                           const mbedtls_ecp_point *point)
{
    unsigned char secret[crypto_scalarmult_curve25519_SCALARBYTES];
    unsigned char x[crypto_scalarmult_curve25519_BYTES];
    unsigned char product[crypto_scalarmult_curve25519_BYTES];
    int failure = mbedtls_mpi_write_binary_le(factor, secret, sizeof secret);

    if (failure == 0)
        failure = mbedtls_mpi_write_binary_le(&point->X, x, sizeof x);
    if (failure == 0 && crypto_scalarmult_curve25519(product, secret, x) != 0)
        failure = MBEDTLS_ERR_ECP_INVALID_KEY; /* a weak point: the secret would always be 0 */
    if (failure == 0)
        failure = mbedtls_mpi_read_binary_le(&out->X, product, sizeof product);
    if (failure == 0)
        failure = mbedtls_mpi_lset(&out->Z, 1);
    sodium_memzero(secret, sizeof secret);
    sodium_memzero(product, sizeof product);
    return failure;
}

static EC_GROUP *curves[3]; /* for libcrypto; NULL: not available */

static void load_curves(void)
{
    static const int names[] = {NID_X9_62_prime256v1, NID_secp384r1, NID_secp521r1};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        curves[i] = libcrypto.EC_GROUP_new_by_curve_name(names[i]);
}

static const EC_GROUP *find_curve(mbedtls_ecp_group_id id)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, load_curves);
    return id == MBEDTLS_ECP_DP_SECP256R1   ? curves[0]
           : id == MBEDTLS_ECP_DP_SECP384R1 ? curves[1]
           : id == MBEDTLS_ECP_DP_SECP521R1 ? curves[2]
                                            : NULL;
}

/* Computes <point> * <factor>. Both points have the encoding of TLS. */
static bool multiply_encoded(const EC_GROUP *curve, unsigned char *point, size_t *len,
                             const unsigned char *factor, size_t factor_len, bool is_base)
{
    EC_POINT *product = libcrypto.EC_POINT_new(curve);
    BIGNUM *number = libcrypto.BN_secure_new();
    bool is_done = product != NULL && number != NULL &&
                   libcrypto.BN_bin2bn(factor, (int)factor_len, number) != NULL &&
                   libcrypto.EC_POINT_oct2point(curve, product, point, *len, NULL) == 1;

    if (is_done) {
        libcrypto.BN_set_flags(number, BN_FLG_CONSTTIME);
        is_done = is_base
                      ? libcrypto.EC_POINT_mul(curve, product, number, NULL, NULL, NULL) == 1
                      : libcrypto.EC_POINT_mul(curve, product, NULL, product, number, NULL) == 1;
    }
    if (is_done)
        *len = libcrypto.EC_POINT_point2oct(curve, product, POINT_CONVERSION_UNCOMPRESSED, point,
                                            MBEDTLS_ECP_MAX_PT_LEN, NULL);
    libcrypto.EC_POINT_clear_free(product);
    libcrypto.BN_clear_free(number);
    libcrypto.ERR_clear_error();
    return is_done && *len > 0;
}

/* Returns false if mbedTLS must multiply. */
static bool multiply_nist(mbedtls_ecp_group *group, mbedtls_ecp_point *out,
                          const mbedtls_mpi *factor, const mbedtls_ecp_point *point)
{
    const EC_GROUP *curve = find_curve(group->id);
    unsigned char encoded[MBEDTLS_ECP_MAX_PT_LEN], secret[MBEDTLS_ECP_MAX_BYTES];
    size_t len;
    bool is_done =
        curve != NULL && mbedtls_mpi_write_binary(factor, secret, sizeof secret) == 0 &&
        mbedtls_ecp_point_write_binary(group, point, MBEDTLS_ECP_PF_UNCOMPRESSED, &len, encoded,
                                       sizeof encoded) == 0 &&
        multiply_encoded(curve, encoded, &len, secret, sizeof secret, point == &group->G) &&
        mbedtls_ecp_point_read_binary(group, out, encoded, len) == 0;

    sodium_memzero(secret, sizeof secret);
    sodium_memzero(encoded, sizeof encoded);
    return is_done;
}

int __wrap_mbedtls_ecp_mul_restartable(mbedtls_ecp_group *group, mbedtls_ecp_point *out,
                                       const mbedtls_mpi *factor, const mbedtls_ecp_point *point,
                                       random_fn *random, void *random_arg,
                                       mbedtls_ecp_restart_ctx *restart)
{
    if (group->id == MBEDTLS_ECP_DP_CURVE25519)
        return multiply_x25519(out, factor, point);
    if (multiply_nist(group, out, factor, point))
        return 0;
    return __real_mbedtls_ecp_mul_restartable(group, out, factor, point, random, random_arg,
                                              restart);
}

/* For the keys of TLS 1.3. */
int __wrap_mbedtls_ecp_mul(mbedtls_ecp_group *group, mbedtls_ecp_point *out,
                           const mbedtls_mpi *factor, const mbedtls_ecp_point *point,
                           random_fn *random, void *random_arg)
{
    return __wrap_mbedtls_ecp_mul_restartable(group, out, factor, point, random, random_arg, NULL);
}

/* --- limits for what peers send ---------------------------------------------------------------- */

/* mbedTLS calls this for the key of each certificate that it reads. */
int __wrap_mbedtls_pk_parse_subpubkey(unsigned char **at, const unsigned char *end,
                                      mbedtls_pk_context *key)
{
    int failure = __real_mbedtls_pk_parse_subpubkey(at, end, key);

    if (failure != 0 || mbedtls_pk_get_type(key) != MBEDTLS_PK_RSA ||
        mbedtls_mpi_bitlen(&mbedtls_pk_rsa(*key)->E) <= TLS_COST_EXPONENT_BITS_MAX)
        return failure;
    mbedtls_pk_free(key);
    return MBEDTLS_ERR_PK_INVALID_PUBKEY;
}

int __wrap_mbedtls_ecp_group_load(mbedtls_ecp_group *group, mbedtls_ecp_group_id id)
{
    switch (id) {
    case MBEDTLS_ECP_DP_CURVE25519:
    case MBEDTLS_ECP_DP_SECP256R1:
    case MBEDTLS_ECP_DP_SECP384R1:
    case MBEDTLS_ECP_DP_SECP521R1:
        return __real_mbedtls_ecp_group_load(group, id);
    default:
        return MBEDTLS_ERR_ECP_FEATURE_UNAVAILABLE;
    }
}
