/* certificate: the names in a client's certificate.
 *
 * With verify_and_map, the certificate says which user a client is. The first name that matches a user counts,
 * in this order: e-mail addresses, host names, URIs, then the subject as a distinguished name. The caller has
 * verified the certificate.
 *
 * Ownership  Owns copies of the names.
 * Threads    Constant once read. Any thread may read.
 * Limits     Ignores names beyond CERTIFICATE_NAMES_MAX, or beyond CERTIFICATE_BYTES_MAX bytes in total. */
#ifndef NATTER_NODE_AUTH_CERTIFICATE_H
#define NATTER_NODE_AUTH_CERTIFICATE_H

#include "node/auth/distinguished_name.h"

#define CERTIFICATE_NAMES_MAX 64
#define CERTIFICATE_BYTES_MAX 4096

struct certificate {
    const char *names[CERTIFICATE_NAMES_MAX]; /* in order of precedence */
    size_t count;
    /* Empty if missing or unreadable. Leaves out the parts that nats-server ignores, such as e-mail addresses. */
    struct distinguished_name subject;
    struct distinguished_name subject_without_domain; /* the same without domain components (DC) */
    char *pem;                                        /* see certificate_add_pem(); or NULL */
    size_t len;                                       /* bytes used in <room> */
    char room[CERTIFICATE_BYTES_MAX];
};

/* Parses a DER certificate. Returns NULL if it is invalid or memory runs out. */
struct certificate *certificate_read(struct bytes der);
void certificate_free(struct certificate *certificate);

/* Adds the whole certificate as text. If *certificate is NULL, it becomes one without names. Does nothing when out of
 * memory. */
void certificate_add_pem(struct certificate **certificate, struct bytes der);

/* Whether the certificate contains <name>, or <name> is its subject with the parts in any order. */
bool certificate_names(const struct certificate *certificate, const char *name);

/* Whether the certificate is valid for <host>. A '*' in the certificate matches one label at the front. */
bool certificate_names_host(const struct certificate *certificate, const char *host);

/* Writes a name for logs and monitoring: the subject, or the first other name. */
void certificate_show(const struct certificate *certificate, char *out, size_t size);

#endif
