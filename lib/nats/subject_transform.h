/* subject_transform: converts one subject into another, for subject mappings and imports.
 *
 *     source        destination                      subject           result
 *     w.*.*         x.$2.{{wildcard(1)}}             w.a.b             x.b.a
 *     p.*           p.{{partition(3,1)}}.$1          p.foo             p.0.foo
 *     s.*           s.{{split(1,-)}}                 s.a-b--c          s.a.b.c
 *     st.>          pre.st.>                         st.a.b            pre.st.a.b
 *
 * The source is a subject or a pattern. In the destination, "$n" and functions in double braces
 * stand for whole tokens. n is the number of a "*" in the source, from 1; unused wildcards are
 * dropped. A final ">" copies what the source's ">" matched: either both have one, or neither.
 *
 *     wildcard(n)                the token itself; same as "$n"
 *     partition(b, n1, n2...)    FNV-1a hash of the joined tokens, modulo b
 *     partition(b)               the same with the whole subject
 *     random(b)                  a random number from 0 to b-1
 *     split(n, delimiter)        splits the token at each delimiter; empty pieces are left out
 *     splitfromleft(n, k)        two tokens, the first of k bytes
 *     splitfromright(n, k)       two tokens, the last of k bytes
 *     slicefromleft(n, k)        tokens of k bytes, the remainder last
 *     slicefromright(n, k)       tokens of k bytes, the remainder first
 *     left(n, k), right(n, k)    the first or last k bytes
 *
 * No publisher can produce an empty token: a token remains whole if it is not longer than k, if
 * it consists of delimiters only, or if k is 0 or negative. Tokens are cut between bytes, which
 * may split a multi-byte character. Clients may publish to a literal "p.*" or "p.>", which matches no other pattern
 * than those that would match any token there; it becomes "x.*" and "x.>". Names of JetStream consumers contain such
 * subjects.
 *
 * We reject some destinations that nats-server accepts but that make no sense: placeholder number
 * 0, braces around a part of a token, partition(0, 1), and splitting at an empty delimiter.
 *
 * Ownership  A transform has its own copies of the texts, and never changes.
 * Threads    Any.
 * Memory     Allocates only when it is created. */
#ifndef NATTER_LIB_NATS_SUBJECT_TRANSFORM_H
#define NATTER_LIB_NATS_SUBJECT_TRANSFORM_H

#include "lib/base/bytes.h"
#include "lib/base/random.h"

#define TRANSFORM_TEXT_MAX 4096    /* bytes of a source or a destination; same as a control line */
#define TRANSFORM_TOKENS_MAX 64    /* tokens of a destination */
#define TRANSFORM_WILDCARDS_MAX 32 /* wildcards of a source, and arguments of one partition() */
#define TRANSFORM_RESULT_MAX 32768 /* bytes of a result */

enum transform_rules {
    TRANSFORM_FREE,
    TRANSFORM_MAY_DROP_TAIL, /* the same, but the destination need not repeat the ">" of the source */
    /* For imports, which also need the reverse transform: only "$n" and wildcard() are allowed, and each
     * wildcard of the source must occur exactly once. The k-th "*" of the destination is short for "$k". */
    TRANSFORM_REVERSIBLE
};

/* Why a transform is invalid, in nats-server's words where it has the same error. */
struct transform_error {
    char text[320];
    /* The transform may be valid; only ever set, so start with a zeroed struct. */
    bool lacks_memory;
};

struct subject_transform;

/* Creates a transform. Returns NULL and fills *refusal if it is invalid or memory is out. */
struct subject_transform *subject_transform_new(struct bytes source, struct bytes destination,
                                                enum transform_rules rules,
                                                struct transform_error *refusal);

/* Creates the reverse of a reversible transform: it converts each result back into the original
 * subject. NULL when memory is out. */
struct subject_transform *subject_transform_reverse(const struct subject_transform *transform);

void subject_transform_free(struct subject_transform *transform); /* NULL is fine */

/* The source; valid as long as the transform. */
struct bytes subject_transform_source(const struct subject_transform *transform);

/* Whether both were made from the same texts. */
bool subject_transform_is_equal(const struct subject_transform *a,
                                const struct subject_transform *b);

/* True if equal subjects always have equal results: the transform does not use random(). */
bool subject_transform_is_deterministic(const struct subject_transform *transform);

enum transform_outcome {
    TRANSFORM_DONE,
    TRANSFORM_NO_MATCH, /* the source does not match the subject */
    TRANSFORM_NO_RESULT /* the result exceeds <cap> or TRANSFORM_RESULT_MAX, or would contain a wildcard */
};

/* Converts <subject>, to which a client publishes. *result is a view into <out>. Only random()
 * uses <chance>; if that is NULL, random() gives 0. */
enum transform_outcome subject_transform_apply(const struct subject_transform *transform,
                                               struct bytes subject, struct random *chance,
                                               char *out, size_t cap, struct bytes *result);

/* Converts the pattern of a subscription with a reversible transform. Wildcards move like the
 * tokens that they match. Returns TRANSFORM_NO_MATCH if <pattern> matches more than the source. */
enum transform_outcome subject_transform_pattern(const struct subject_transform *transform,
                                                 struct bytes pattern, char *out, size_t cap,
                                                 struct bytes *result);

#endif
