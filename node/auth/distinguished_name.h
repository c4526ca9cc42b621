/* distinguished_name: names such as "CN=ali,OU=shop,O=acme", which identify the owner of a certificate.
 *
 * Each part is a type and a value. Parts joined by '+' are treated like parts joined by ','.
 *
 * Ownership  Owns its text. Do not copy the struct: the parts point into it.
 * Threads    A value. Allocates nothing.
 * Limits     DN_PARTS_MAX, DN_BYTES_MAX. Longer names are rejected. */
#ifndef NATTER_NODE_AUTH_DISTINGUISHED_NAME_H
#define NATTER_NODE_AUTH_DISTINGUISHED_NAME_H

#include "lib/base/bytes.h"

#define DN_PARTS_MAX 32
#define DN_BYTES_MAX 1024 /* all parts together */

struct distinguished_name {
    /* "CN=ali": the type in capitals, the value without escapes */
    struct bytes parts[DN_PARTS_MAX];
    size_t count;
    size_t len; /* bytes used in <room> */
    char room[DN_BYTES_MAX];
};

/* Adds a part. Returns false if there is no room. */
bool dn_add(struct distinguished_name *dn, struct bytes type, struct bytes value);

/* Parses a name in the format of RFC 2253. On failure it returns false, and *dn must not be used. */
bool dn_read(struct distinguished_name *dn, const char *text);

/* Whether both have the same parts in the same order. */
bool dn_is_same(const struct distinguished_name *a, const struct distinguished_name *b);

/* Whether both have the same parts in any order. */
bool dn_is_alike(const struct distinguished_name *a, const struct distinguished_name *b);

/* A hash for tables. It does not depend on the order of the parts. */
uint32_t dn_hash(const struct distinguished_name *dn);

#endif
