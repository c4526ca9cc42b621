/* token_keys: the keys of one entry of authorization.tokens, and the file or URL that they come from.
 *
 * Files are read with the configuration. The runtime replaces the keys when the file changes, and fetches URLs
 * (node/runtime/key_sources.h).
 *
 * Ownership  struct auth owns them, and links all of them.
 * Threads    Any, but only one may replace <current>, with token_keys_replace(). */
#ifndef NATTER_NODE_AUTH_TOKEN_KEYS_H
#define NATTER_NODE_AUTH_TOKEN_KEYS_H

#include "lib/jwt/jwt_keys.h"

#include <stdatomic.h>

struct token_keys {
    struct token_keys *next;
    enum jwt_keys_format format;
    const char *file;                  /* NULL if there is a URL */
    const char *url;                   /* NULL if there is a file */
    const char *ca_file;               /* for the URL; NULL: the system's */
    const char *token_file;            /* only for the API server of Kubernetes; otherwise NULL */
    const char *issuer;                /* of the token in that file */
    struct jwt_keys *current;          /* NULL: the URL has not been fetched yet */
    _Atomic uint64_t replaced_wall_ns; /* when <current> was set, since 1970 */
    bool may_have_lost_keys;           /* in a replacement; the replacing thread clears it */
    atomic_bool is_wanted;             /* a token has fitted no key since the last fetch began */
    atomic_bool has_fetch_failed;      /* the last one */
    _Atomic uint64_t fetched_ns;       /* when the last finished fetch began; set after its keys */
};

/* Frees the current keys of <first> and of those that follow it. Accepts NULL. */
void token_keys_free(struct token_keys *first);

/* Like jwt_keys_find_signer(), with the current keys. */
enum jwt_result token_keys_verify(struct token_keys *keys, const struct jwt *jwt, uint64_t *signer);

/* Whether the key <signer> was removed before a token's expiry. A key rotation removes it only afterwards. False while
 * the keys have yet to be fetched. */
bool token_keys_have_withdrawn(const struct token_keys *keys, uint64_t signer,
                               uint64_t expires_wall_ns);

/* Takes over the caller's reference to <fresh>. Ignores NULL. <wall_ns> is the time since 1970. */
void token_keys_replace(struct token_keys *keys, struct jwt_keys *fresh, uint64_t wall_ns);

/* Reads the file again. Returns NULL, or the reason why the keys stay as they are. */
const char *token_keys_load(struct token_keys *keys, uint64_t wall_ns);

/* Reads <token_file> into <room>, which has JWT_BYTES_MAX bytes. Empty if there is no token. */
struct bytes token_keys_read_own_token(const struct token_keys *keys, char *room);

#endif
