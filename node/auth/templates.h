/* templates: makes the permissions of one end user from the templates of an issuer and the claims of a token.
 *
 *     "team.{{teams}}.>"  with  {"teams":["red","a.b"]}  -->  "team.red.>", "team.a~2Eb.>"
 *
 * A claim is a text, an integer, or a list of these. It never becomes more than a part of one token of a subject.
 * Otherwise an end user named ">" would get the subjects of everybody. So all ASCII characters but letters, digits,
 * '-', '@' and '_' are written as ~XX. So is '_' at the start of a subject, directly after "_INBOX.", and in the first
 * claim of "{{a}}_{{b}}". A claim that is missing or empty gives no entry of "allow", and is an error in "deny".
 * Internal to node/config.
 *
 * Threads    Any.
 * Limits     TEMPLATES_ENTRIES_MAX and TEMPLATES_BYTES_MAX for all lists together. */
#ifndef NATTER_NODE_AUTH_TEMPLATES_H
#define NATTER_NODE_AUTH_TEMPLATES_H

#include "lib/base/buffer.h"
#include "lib/json/read.h"
#include "node/auth/tokens.h"

#define TEMPLATES_ENTRIES_MAX 1024
#define TEMPLATES_BYTES_MAX ((size_t)64 << 10)

/* The lists of struct permissions. */
enum { PUBLISH_ALLOW, PUBLISH_DENY, SUBSCRIBE_ALLOW, SUBSCRIBE_DENY, TEMPLATES_LISTS };

struct expansion {
    const json_t *claims;
    json_t *used; /* an object; gets each claim that was needed, or null, under its whole name */
    struct buffer text; /* the entries of one list after the other, each ended by NUL */
    uint32_t counts[TEMPLATES_LISTS];
    /* A template has given no entry or several, so the entries are not at the places of their templates. */
    bool is_shifted[TEMPLATES_LISTS];
    uint32_t steps;
    bool is_client;    /* not a leaf node, so it gets its own inbox prefix */
    const char *error; /* why the token must be refused; or NULL */
};

/* Returns the first entry with a stray brace, or with two claims in one token. NULL: there is none. "{{a}}-{{b}}"
 * would be the same for ("x-y", "z") and ("x", "y-z"). Only "{{a}}_{{b}}" is allowed, because '_' is escaped in its
 * first claim. */
const struct permission_entry *templates_find_invalid(const struct permissions *templates);

/* Sets issuer->indexes, which <auth> owns, when the templates are final. They have "*" for each token with a claim, so
 * all users of the issuer can share them, except for a list that <is_shifted>. */
void templates_index(struct auth *auth, struct token_issuer *issuer);

/* Fills <e>, of which the caller has set <claims>, <used>, <text> and <is_client>. A later call can take <used> as its
 * claims. */
void templates_expand(const struct token_issuer *issuer, struct expansion *e);

/* Appends <text> as it appears in a subject, such as "ann@example~2Ecom". */
void templates_encode(struct bytes text, bool escapes_underscore, struct buffer *out);

/* Whether templates_encode() can return <token> without <escapes_underscore>. */
bool templates_is_encoded(struct bytes token);

/* Returns the claim with this name, which may be a path such as "realm.roles". NULL: none. */
json_t *templates_find_claim(const json_t *object, struct bytes path);

#endif
