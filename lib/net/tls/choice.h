/* tls_choice: cipher suites, curves and pinned keys, by the names that NATS uses in its configuration.
 *
 * Lists are words separated by spaces. An empty list selects the defaults for this machine.
 *
 * Threads  Any.
 * Memory   Allocates nothing. */
#ifndef NATTER_LIB_NET_TLS_CHOICE_H
#define NATTER_LIB_NET_TLS_CHOICE_H

#include "lib/net/tls/seal.h"

#include <stdbool.h>
#include <stddef.h>

#define TLS_SUITES_MAX 9
#define TLS_CURVES_MAX 4

/* Check one word of a list. Return NULL if it is valid, or else why not, as text for the operator. */
const char *tls_check_suite(const char *name);
const char *tls_check_curve(const char *name);
const char *tls_check_pin(const char *pin);

/* The versions of TLS that a port accepts. */
struct tls_versions {
    bool has_1_2;
    bool has_1_3;
};

/* Convert a list of names to the numbers of mbedTLS, best first, with a 0 at the end. The names of suites only restrict
 * TLS 1.2, as in nats-server: TLS 1.3 has all of its suites. tls_choose_suites() returns false if no suite is left. */
bool tls_choose_suites(const char *names, struct tls_versions versions,
                       int out[TLS_SUITES_MAX + 1]);
void tls_choose_curves(const char *names, int out[TLS_CURVES_MAX + 1]);

/* The cipher of a suite that tls_choose_suites() has chosen. */
enum tls_cipher tls_cipher_of_suite(int id);

/* Whether a server can use one of the suites with its key, which is RSA or ECDSA. */
bool tls_suites_fit_key(const int *suites, bool is_rsa);

/* Whether <pins> contains <digest>, in hexadecimal: the SHA-256 of a public key (SubjectPublicKeyInfo in DER). */
bool tls_is_pinned(const char *pins, const unsigned char *digest);

#endif
