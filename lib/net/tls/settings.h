/* tls_settings: the operator's TLS options for one port or kind of connection.
 *
 * Plain data, part of a program's options under a name such as <tls> or <cluster_tls>. lib/settings/shared_options.h
 * describes how the options are read; tls_context turns them into what connections need.
 *
 * Ownership  The texts and <certs> belong to the program's options.
 * Threads    Any: constant once the options are read. */
#ifndef NATTER_LIB_NET_TLS_SETTINGS_H
#define NATTER_LIB_NET_TLS_SETTINGS_H

#include "lib/base/conf.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TLS_CERTS_MAX 256

enum tls_version { TLS_1_2, TLS_1_3 };

/* Files are PEM or DER. Texts can be NULL or empty if not set. Lists are words separated by spaces. */
struct tls_settings {
    char *cert_file; /* with the CA certificates that signed it; required for servers */
    char *key_file;
    /* In place of these two: a list of blocks with cert_file and key_file; or NULL. See tls_settings_files(). */
    const struct conf_value *certs;
    char *ca_file;       /* CA certificates used to verify the peer; not set: those of the system */
    bool verify;         /* server: require a client certificate */
    bool insecure;       /* client: accept any server certificate */
    char *cipher_suites; /* names as in NATS, best first; not set: the best for this machine */
    char *curve_preferences;
    char *pinned_certs;  /* SHA-256 hashes of the keys that the peer may have; not set: any */
    int64_t min_version; /* enum tls_version */
    int64_t connection_rate_limit; /* server: handshakes per second; 0: no limit */
    int64_t timeout_ns;            /* for the whole handshake */
};

/* The files of one certificate. Each is NULL or empty if it is not set. */
struct tls_files {
    const char *cert_file;
    const char *key_file;
};

/* Returns the files of the certificate at <index>, beginning with 0. Beyond the last one, both are NULL. */
struct tls_files tls_settings_files(const struct tls_settings *settings, size_t index);

/* Returns what is wrong with <certs>, as a constant text; or NULL. */
const char *tls_settings_check_certs(const struct tls_settings *settings);

/* Whether connections use TLS. */
static inline bool tls_is_configured(const struct tls_settings *settings)
{
    return settings->certs != NULL ||
           (settings->cert_file != NULL && settings->cert_file[0] != '\0');
}

#endif
