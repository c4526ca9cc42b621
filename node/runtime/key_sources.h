/* key_sources: keeps the keys of authorization.tokens current (node/auth/token_keys.h).
 *
 * It reads a file again when the file changes. It fetches a URL at the start, after a reload, at intervals, and when no
 * key verifies a token. After a failure the last good keys stay. docs/reference/tokens.md has the times. If a key has
 * been removed, it closes the connections whose tokens depend on that key.
 *
 * The keys verify the signatures of JWTs with which clients log in. An *issuer* is one entry of
 * authorization.tokens. A *source* is the file or the jwks_url that its keys come from.
 *
 * Threads    main thread. Shards only set a flag in struct token_keys, which a timer looks at.
 * Cost       None without tokens. */
#ifndef NATTER_NODE_RUNTIME_KEY_SOURCES_H
#define NATTER_NODE_RUNTIME_KEY_SOURCES_H

#include "lib/process/file_watch.h"

struct auth;
struct worker;

/* Begin with a zeroed one. */
struct key_sources {
    struct worker *home;
    struct ev_loop *loop; /* of <home> */
    const struct auth *auth;
    struct key_source *first;
    struct resolver *resolver; /* NULL until there is a URL */
    struct file_watch watch;
    uint64_t failures;     /* of reading or fetching, since the start */
    char problems[2][448]; /* texts of key_sources_find_problem(), indexed by <has_keys> */
};

/* Call it at the start, and at a reload before the shards use <auth>. The previous configuration must still exist: its
 * fetched keys are taken over. <auth> may be NULL. */
void key_sources_load(struct key_sources *sources, struct worker *home, const struct auth *auth);

void key_sources_stop(struct key_sources *sources);

/* The number of files and URLs whose last attempt has failed. */
uint64_t key_sources_count_failing(const struct key_sources *sources);

/* Describes the first issuer whose last attempt has failed, and that still <has_keys> from before, or has none. NULL if
 * there is no such issuer. The next call with the same arguments overwrites the text. */
const char *key_sources_find_problem(struct key_sources *sources, bool has_keys);

#endif
