/* signed_token: keys and tokens of operator mode for tests. Link natter_nats_jwt.
 *
 *     signed_token("O", "A1", "account", "'limits':{'conn':-1}")
 *     signed_token("A1", "U1", "user", "'subs':-1,'issuer_account':'%s'", test_key("A2"))
 *     signed_token_with("A1", "U1", "user", "'exp':5,'name':'ann'", "'subs':-1")
 *
 * A key has a name of up to 32 bytes, whose first letter is its kind: O, A, U or N. The same name gives the same key.
 * In JSON, ' stands for ". A returned text stays valid for the next 255 calls. One thread only. */
#ifndef NATTER_TESTS_UNIT_SUPPORT_SIGNED_TOKEN_H
#define NATTER_TESTS_UNIT_SUPPORT_SIGNED_TOKEN_H

#include "node/features/operator/claims/nats_jwt.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* Absent limits are 0, so most tokens need these. */
#define UNLIMITED_ACCOUNT                                                                          \
    "'limits':{'conn':-1,'leaf':-1,'subs':-1,'payload':-1,'imports':-1,'exports':-1,"              \
    "'wildcards':true}"
#define UNLIMITED_USER "'subs':-1,'payload':-1"

/* Takes over <text>, and frees it 256 calls later. */
static inline char *test_keep(char *text)
{
    static char *kept[256];
    static uint8_t next;

    if (text == NULL)
        abort();
    free(kept[next]);
    kept[next++] = text;
    return text;
}

/* Formats JSON, and turns ' into ". */
__attribute__((format(printf, 1, 2))) static inline const char *test_json(const char *format, ...)
{
    va_list args;
    char *text;

    va_start(args, format);
    if (vasprintf(&text, format, args) < 0)
        abort();
    va_end(args);
    for (char *at = strchr(text, '\''); at != NULL; at = strchr(at, '\''))
        *at = '"';
    return test_keep(text);
}

static inline struct nkey_pair test_key_pair(const char *name)
{
    uint8_t seed[NKEY_BYTES] = {0};
    struct nkey_pair pair;

    for (size_t i = 0; i < sizeof seed && name[i] != '\0'; i++)
        seed[i] = (uint8_t)name[i];
    nkey_pair_init(&pair, (enum nkey_kind)((name[0] - 'A') << 3), seed);
    return pair;
}

/* The public key with this name. */
static inline const char *test_key(const char *name)
{
    struct nkey_pair pair = test_key_pair(name);

    return test_keep(strdup(pair.public_key));
}

/* Signs <claims> as they are. */
static inline const char *signed_claims(const char *issuer, const char *claims)
{
    struct nkey_pair pair = test_key_pair(issuer);
    size_t size = 2 * strlen(claims) + 256;
    struct buffer out = buffer_over(test_keep(calloc(1, size + 1)), size);

    nats_jwt_sign(&out, bytes_of_str(claims), &pair);
    return buffer_bytes(&out).data;
}

/* <outer> are members beside "iss" and "sub", and <inner> those of "nats". Both may be empty. */
static inline const char *signed_token_of(const char *issuer, const char *subject, const char *type,
                                          const char *outer, const char *inner)
{
    return signed_claims(
        issuer, test_json("{%s%s'iss':'%s','sub':'%s','nats':{%s%s'type':'%s','version':2}}", outer,
                          outer[0] == '\0' ? "" : ",", test_key(issuer), test_key(subject), inner,
                          inner[0] == '\0' ? "" : ",", type));
}

/* The last arguments are a format and its values, for the members of "nats". */
#define signed_token_with(issuer, subject, type, outer, ...)                                       \
    signed_token_of(issuer, subject, type, outer, test_json(__VA_ARGS__))
#define signed_token(issuer, subject, type, ...)                                                   \
    signed_token_with(issuer, subject, type, "'iat':1000", __VA_ARGS__)

#endif
