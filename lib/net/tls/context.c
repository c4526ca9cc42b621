#include "lib/net/tls/context.h"

#include "lib/base/bytes.h"
#include "lib/base/clock.h"
#include "lib/base/libcrypto.h"
#include "lib/base/log.h"
#include "lib/base/system_file.h"
#include "lib/base/text.h"
#include "lib/base/text_file.h"
#include "lib/base/token_bucket.h"
#include "lib/net/tls/choice.h"
#include "lib/net/tls/handshake.h"
#include "lib/net/tls/library.h"
#include "lib/net/tls/seal.h"
#include "lib/net/tls/signature.h"
#include "lib/net/tls/trust.h"

#include <glob.h>
#include <limits.h>
#include <mbedtls/error.h>
#include <mbedtls/oid.h>
#include <mbedtls/pem.h>
#include <mbedtls/ssl_ticket.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* One of the context's own certificates. */
struct identity {
    mbedtls_x509_crt chain; /* the certificate, and those that signed it */
    mbedtls_pk_context key;
    struct tls_signer signer; /* for <key> */
    X509 *copy;               /* to compare names, if there are several identities; or NULL */
};

struct tls_context {
    mbedtls_ssl_config config;
    mbedtls_x509_crt roots; /* of the CA file; servers send their names to clients */
    struct tls_trust trust;
    mbedtls_ssl_ticket_context tickets;
    int suites[TLS_SUITES_MAX + 1];
    library_curve curves[TLS_CURVES_MAX + 1];
    bool can_sign; /* keyUsage of its own certificates */
    struct token_bucket handshakes;
    enum tls_side side;
    bool is_mutual;
    double seconds;                                 /* the time limit for a handshake */
    unsigned char digest[crypto_generichash_BYTES]; /* of the settings and certificates */
    atomic_uint refs;
    size_t identity_count; /* at least 1; that of a client may be empty */
    struct identity identities[];
};

/* --- files ----------------------------------------------------------------------------------- */

/* A server reads these files several times, while it runs. A pipe could make it wait forever. */
static char *read_pem_file(const char *what, const char *file, struct net_error *error)
{
    const char *reason;
    char *text = text_file_read(file, TEXT_FILE_PEM_BYTES_MAX, TEXT_FILE_REGULAR, &reason);

    if (text == NULL)
        net_error_set(error, "cannot read the %s %s (PEM): %s", what, file, reason);
    return text;
}

/* An error code of mbedTLS is the sum of a high-level and a low-level code. */
static int high_level_code(int failure)
{
    return -(-failure & 0xff80);
}

static bool is_unsupported_algorithm(int failure)
{
    int above = high_level_code(failure);

    return above == MBEDTLS_ERR_PK_UNKNOWN_PK_ALG || above == MBEDTLS_ERR_PK_UNKNOWN_NAMED_CURVE ||
           above == MBEDTLS_ERR_PK_FEATURE_UNAVAILABLE || above == MBEDTLS_ERR_X509_UNKNOWN_SIG_ALG;
}

/* Whether the encoding is broken, as by a missing line. Other errors concern what it says. */
static bool is_damage(int failure)
{
    int above = high_level_code(failure);

    return above == MBEDTLS_ERR_PEM_NO_HEADER_FOOTER_PRESENT ||
           above == MBEDTLS_ERR_PEM_INVALID_DATA || above == MBEDTLS_ERR_X509_INVALID_FORMAT ||
           above == MBEDTLS_ERR_PK_KEY_INVALID_FORMAT;
}

/* <has_block>: the file has a PEM block of the expected kind. */
static void explain_file_error(const char *what, const char *file, bool has_block, int failure,
                               struct net_error *error)
{
    char reason[128];

    mbedtls_strerror(failure, reason, sizeof reason);
    if (failure == TLS_EMPTY_ISSUER) {
        net_error_set(error, "the %s %s " TLS_EMPTY_ISSUER_TEXT, what, file);
    } else if (failure == MBEDTLS_ERR_PK_PASSWORD_REQUIRED) {
        net_error_set(error, "the %s %s is encrypted: remove its password", what, file);
    } else if (is_unsupported_algorithm(failure)) {
        net_error_set(
            error,
            "the %s %s uses an unsupported algorithm: use RSA, or ECDSA with P-256, P-384 or "
            "P-521 (Ed25519 is not supported)",
            what, file);
    } else if (!has_block) {
        net_error_set(error, "the %s %s cannot be used: the file contains something else", what,
                      file);
    } else if (is_damage(failure)) {
        net_error_set(
            error, "the %s %s is damaged: copy it again, from its BEGIN line to its END line (%s)",
            what, file, reason);
    } else {
        net_error_set(error, "the %s %s cannot be used: %s", what, file, reason);
    }
}

/* With <may_skip>, it is enough that the library supports one of the certificates. */
static bool read_certificates(mbedtls_x509_crt *out, const char *what, const char *file,
                              bool may_skip, struct net_error *error)
{
    TEXT_FILE_AUTO char *text = read_pem_file(what, file, error);
    char numbered[64];
    int failure;
    int number;

    if (text == NULL)
        return false;
    failure = tls_trust_read(out, text, &number);
    if (failure == 0 || (may_skip && out->raw.len > 0))
        return true;
    snprintf(numbered, sizeof numbered, "certificate number %d in the file", number);
    explain_file_error(out->raw.len > 0 || number > 1 ? numbered : what, file,
                       strstr(text, " CERTIFICATE-") != NULL, failure, error);
    return false;
}

static bool read_key(struct identity *identity, struct tls_files files, struct net_error *error)
{
    const char *file = files.key_file;
    TEXT_FILE_AUTO char *text = NULL;
    int failure;

    if (!text_is_set(file)) {
        net_error_set(error, "the certificate %s has no key: name its key file", files.cert_file);
        return false;
    }
    if ((text = read_pem_file("key", file, error)) == NULL)
        return false;
    failure = library_read_key(&identity->key, text);
    if (failure != 0) {
        explain_file_error("key", file, strstr(text, " PRIVATE KEY-") != NULL, failure, error);
        return false;
    }
    if (!library_is_pair(&identity->chain.pk, &identity->key)) {
        net_error_set(error, "the key %s does not match the certificate %s", file, files.cert_file);
        return false;
    }
    return true;
}

static bool has_purpose(const mbedtls_x509_crt *certificate, const char *oid)
{
    return mbedtls_x509_crt_check_extended_key_usage(certificate, oid, strlen(oid)) == 0;
}

/* Servers: whether a handshake can succeed with this certificate. */
static bool check_usable(const struct tls_context *context, const struct identity *identity,
                         const char *file, struct net_error *error)
{
    bool is_rsa = mbedtls_pk_can_do(&identity->key, MBEDTLS_PK_RSA);

    if (!has_purpose(&identity->chain, MBEDTLS_OID_SERVER_AUTH)) {
        net_error_set(
            error, "the certificate %s is not for servers: its extendedKeyUsage lacks serverAuth",
            file);
        return false;
    }
    if (!tls_suites_fit_key(context->suites, is_rsa)) {
        net_error_set(error,
                      "cipher_suites: none of them fits the certificate %s, which has an %s key",
                      file, is_rsa ? "RSA" : "ECDSA");
        return false;
    }
    return true;
}

static bool read_identity(struct tls_context *context, struct identity *identity,
                          struct tls_files files, struct net_error *error)
{
    const unsigned char *der;

    if (!read_certificates(&identity->chain, "certificate", files.cert_file, false, error) ||
        !read_key(identity, files, error))
        return false;
    if (context->side == TLS_SERVER && !check_usable(context, identity, files.cert_file, error))
        return false;
    context->can_sign &=
        mbedtls_x509_crt_check_key_usage(&identity->chain, MBEDTLS_X509_KU_DIGITAL_SIGNATURE) == 0;
    tls_trust_ignore_key_usage(&identity->chain);
    tls_signer_init(&identity->signer, &identity->key);
    if (identity > context->identities)
        identity[-1].signer.next = &identity->signer;
    if (context->identity_count == 1)
        return true;
    der = identity->chain.raw.p;
    identity->copy = libcrypto.d2i_X509(NULL, &der, (long)identity->chain.raw.len);
    if (identity->copy == NULL)
        net_error_set(error, "the certificate %s cannot be used: it is damaged", files.cert_file);
    return identity->copy != NULL;
}

/* mbedTLS calls this with the name that the client asks for (SNI). It chooses among the certificates that are offered
 * here by the client's algorithms. Without any, it takes the first of the context. */
static int offer_identities(void *arg, mbedtls_ssl_context *ssl, const unsigned char *name,
                            size_t len)
{
    struct tls_context *context = arg;
    char host[256];
    int failure = 0;

    if (len >= sizeof host || !bytes_is_word(bytes_of((const char *)name, len)))
        return 0;
    snprintf(host, sizeof host, "%.*s", (int)len, name);
    for (size_t i = 0; i < context->identity_count && failure == 0; i++) {
        struct identity *identity = &context->identities[i];

        if (tls_certificate_has_name(identity->copy, host))
            failure = mbedtls_ssl_set_hs_own_cert(ssl, &identity->chain, &identity->key);
    }
    return failure;
}

static bool read_identities(struct tls_context *context, const struct tls_settings *settings,
                            struct net_error *error)
{
    struct identity *first = context->identities;
    int failure;

    if (!tls_is_configured(settings)) {
        if (context->side == TLS_CLIENT && !text_is_set(settings->key_file))
            return true;
        net_error_set(error, "there is no certificate: name a certificate file and its key file");
        return false;
    }
    context->can_sign = true;
    for (size_t i = 0; i < context->identity_count; i++) {
        if (!read_identity(context, &first[i], tls_settings_files(settings, i), error))
            return false;
    }
    if (context->identity_count > 1 && context->side == TLS_SERVER)
        mbedtls_ssl_conf_sni(&context->config, offer_identities, context);
    failure = mbedtls_ssl_conf_own_cert(&context->config, &first->chain, &first->key);
    if (failure != 0)
        net_error_set(error, "out of memory");
    return failure == 0;
}

static bool verifies_peer(const struct tls_context *context, const struct tls_settings *settings)
{
    return context->side == TLS_SERVER ? settings->verify : !settings->insecure;
}

/* Adds the certificates in system_file_ca_dirs(), and ignores other files, as Go does. False if there are none.
 * Distributions fill such a directory with the certificates of <bundle_file>, several times. Parsing these would take
 * seconds on a small machine, so files whose text is a part of that file are skipped. */
static bool read_root_dirs(mbedtls_x509_crt *roots, const char *bundle_file)
{
    const char *dirs = system_file_ca_dirs();
    struct bytes rest = bytes_of_str(dirs == NULL ? "" : dirs);
    struct net_error ignored;
    TEXT_FILE_AUTO char *bundle =
        dirs == NULL ? NULL : read_pem_file("CA file", bundle_file, &ignored);

    while (rest.len > 0) {
        struct bytes dir = bytes_take_until(&rest, ':');
        char pattern[PATH_MAX];
        glob_t files;

        snprintf(pattern, sizeof pattern, "%.*s/*", (int)dir.len, dir.data);
        if (dir.len == 0 || glob(pattern, 0, NULL, &files) != 0)
            continue;
        for (size_t i = 0; i < files.gl_pathc; i++) {
            TEXT_FILE_AUTO char *text = read_pem_file("CA file", files.gl_pathv[i], &ignored);

            if (text != NULL && (bundle == NULL || strstr(bundle, text) == NULL))
                (void)tls_trust_read(roots, text, &(int){});
        }
        globfree(&files);
    }
    return roots->raw.len > 0;
}

/* Reads the CA certificates. Those of the system are too many to send their names to each client. */
static bool read_roots(struct tls_context *context, const struct tls_settings *settings,
                       struct net_error *error)
{
    bool is_system = !text_is_set(settings->ca_file);
    const char *file = is_system ? system_file_ca_certificates() : settings->ca_file;
    bool has_dirs;

    if (!verifies_peer(context, settings) && is_system)
        return true;
    has_dirs =
        is_system && read_root_dirs(&context->roots, file); /* then it need not have a file */
    if (!read_certificates(&context->roots, "CA file", file, is_system, error) && !has_dirs)
        return false;
    if (verifies_peer(context, settings) &&
        tls_trust_set_roots(&context->trust, &context->roots) > 0 && !is_system) {
        net_error_set(error, "the CA file %s cannot be used: a certificate in it is damaged", file);
        return false;
    }
    mbedtls_ssl_conf_ca_chain(&context->config, &context->roots, NULL);
    if (is_system)
        mbedtls_ssl_conf_cert_req_ca_list(&context->config, MBEDTLS_SSL_CERT_REQ_CA_LIST_DISABLED);
    return true;
}

/* --- rules ----------------------------------------------------------------------------------- */

/* The names were checked when the options were read. mbedTLS may still refuse some, depending on its version. */
static bool choose_ciphers(struct tls_context *context, const struct tls_settings *settings,
                           struct tls_versions versions, struct net_error *error)
{
    int curves[TLS_CURVES_MAX + 1] = {0};

    if (!tls_choose_suites(text_or_empty(settings->cipher_suites), versions, context->suites)) {
        net_error_set(error, "cipher_suites: none of them belongs to TLS 1.2, and this port has "
                             "only that version (" MBEDTLS_VERSION_STRING_FULL ")");
        return false;
    }
    tls_choose_curves(text_or_empty(settings->curve_preferences), curves);
    for (size_t i = 0; i < sizeof curves / sizeof curves[0]; i++)
        context->curves[i] = (library_curve)curves[i];
    mbedtls_ssl_conf_ciphersuites(&context->config, context->suites);
    library_set_curves(&context->config, context->curves);
    return true;
}

static bool set_versions(struct tls_context *context, struct tls_versions versions,
                         struct net_error *error)
{
    if (!versions.has_1_2 && !versions.has_1_3) {
        net_error_set(error, "min_version 1.3 is not available: " LIBRARY_WITHOUT_TLS_1_3);
        return false;
    }
    library_set_versions(&context->config, versions.has_1_2, versions.has_1_3);
    return true;
}

static bool choose_pins(struct tls_context *context, const struct tls_settings *settings,
                        struct net_error *error)
{
    if (!text_is_set(settings->pinned_certs))
        return true;
    if (context->side == TLS_SERVER && !settings->verify) {
        net_error_set(error, "pinned_certs needs client certificates: set verify");
        return false;
    }
    context->trust.pins = bytes_dup(bytes_of_str(settings->pinned_certs));
    if (context->trust.pins == NULL) {
        net_error_set(error, "cannot set up TLS: out of memory");
        return false;
    }
    return true;
}

/* A TLS 1.3 ticket does not contain the client's certificate, which other modules need. So clients that must show one
 * do a full handshake each time. */
static int choose_tickets(struct tls_context *context, const struct tls_settings *settings)
{
    int failure = mbedtls_ssl_ticket_setup(&context->tickets, library_random, NULL,
                                           MBEDTLS_CIPHER_AES_256_GCM, TLS_TICKET_SECONDS);
    if (settings->verify)
        library_disable_1_3_tickets(&context->config);
    if (failure == 0)
        mbedtls_ssl_conf_session_tickets_cb(&context->config, mbedtls_ssl_ticket_write,
                                            tls_trust_parse_ticket, &context->tickets);
    return failure;
}

/* Whether the peer needs a valid certificate, or any certificate (to check its pin), or none. */
static int auth_mode(const struct tls_context *context, const struct tls_settings *settings)
{
    if (verifies_peer(context, settings))
        return MBEDTLS_SSL_VERIFY_REQUIRED;
    return text_is_set(settings->pinned_certs) ? MBEDTLS_SSL_VERIFY_OPTIONAL
                                               : MBEDTLS_SSL_VERIFY_NONE;
}

static bool set_rules(struct tls_context *context, const struct tls_settings *settings,
                      struct net_error *error)
{
    struct tls_versions versions = {.has_1_2 = settings->min_version != TLS_1_3,
                                    .has_1_3 = LIBRARY_HAS_TLS_1_3};
    mbedtls_ssl_config *config = &context->config;
    int failure = mbedtls_ssl_config_defaults(
        config, context->side == TLS_SERVER ? MBEDTLS_SSL_IS_SERVER : MBEDTLS_SSL_IS_CLIENT,
        MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT);

    if (libcrypto_load() != NULL) {
        net_error_set(error, "%s", libcrypto_load());
        return false;
    }
    mbedtls_ssl_conf_rng(config, tls_signer_random, &context->identities[0].signer);
    tls_handshake_export_keys(config);
    if (failure == 0 && context->side == TLS_SERVER)
        failure = choose_tickets(context, settings);
    if (failure != 0 || !library_init() || !tls_seal_init()) {
        net_error_set(error, "cannot set up TLS: out of memory");
        return false;
    }
    mbedtls_ssl_conf_authmode(config, auth_mode(context, settings));
    mbedtls_ssl_conf_renegotiation(config, MBEDTLS_SSL_RENEGOTIATION_DISABLED);
    return set_versions(context, versions, error) &&
           choose_ciphers(context, settings, versions, error) &&
           choose_pins(context, settings, error);
}

/* --- a digest to notice changes -------------------------------------------------------------- */

static void hash_text(crypto_generichash_state *digest, const char *text)
{
    text = text_or_empty(text);
    crypto_generichash_update(digest, (const unsigned char *)text, strlen(text) + 1);
}

static void hash_certificates(crypto_generichash_state *digest, const mbedtls_x509_crt *first)
{
    for (const mbedtls_x509_crt *at = first; at != NULL && at->version != 0; at = at->next)
        crypto_generichash_update(digest, at->raw.p, at->raw.len);
    hash_text(digest, "the end"); /* separates the lists */
}

/* Leaves out the keys: they match the certificates, which are included. */
static void compute_digest(struct tls_context *context, const struct tls_settings *settings)
{
    const int64_t numbers[] = {context->side,        settings->verify,
                               settings->insecure,   settings->min_version,
                               settings->timeout_ns, settings->connection_rate_limit};
    crypto_generichash_state digest;

    crypto_generichash_init(&digest, NULL, 0, sizeof context->digest);
    crypto_generichash_update(&digest, (const unsigned char *)numbers, sizeof numbers);
    hash_text(&digest, settings->cipher_suites);
    hash_text(&digest, settings->curve_preferences);
    hash_text(&digest, settings->pinned_certs);
    for (size_t i = 0; i < context->identity_count; i++)
        hash_certificates(&digest, &context->identities[i].chain);
    hash_certificates(&digest, &context->roots);
    crypto_generichash_final(&digest, context->digest, sizeof context->digest);
}

static bool has_same_digest(const struct tls_context *a, const struct tls_context *b)
{
    return a != NULL && b != NULL && memcmp(a->digest, b->digest, sizeof a->digest) == 0;
}

/* --- beginning and end ----------------------------------------------------------------------- */

/* Returns NULL if out of memory. */
static struct tls_context *allocate_context(enum tls_side side, const struct tls_settings *settings)
{
    struct tls_context *context;
    size_t count = 1;

    while (tls_settings_files(settings, count).cert_file != NULL)
        count++;
    context = calloc(1, sizeof *context + count * sizeof *context->identities);
    if (context == NULL)
        return NULL;
    mbedtls_ssl_config_init(&context->config);
    mbedtls_x509_crt_init(&context->roots);
    mbedtls_ssl_ticket_init(&context->tickets);
    for (size_t i = 0; i < count; i++) {
        mbedtls_x509_crt_init(&context->identities[i].chain);
        mbedtls_pk_init(&context->identities[i].key);
    }
    context->identity_count = count;
    context->side = side;
    atomic_init(&context->refs, 1);
    return context;
}

struct tls_context *tls_context_new(enum tls_side side, const struct tls_settings *settings,
                                    struct net_error *error)
{
    const char *problem = tls_settings_check_certs(settings);
    struct tls_context *context = problem != NULL ? NULL : allocate_context(side, settings);

    if (context == NULL) {
        net_error_set(error, "%s", problem != NULL ? problem : "cannot set up TLS: out of memory");
        return NULL;
    }
    context->is_mutual = settings->verify;
    context->seconds = (double)settings->timeout_ns / 1e9;
    token_bucket_init(&context->handshakes, (uint64_t)settings->connection_rate_limit, 0);
    if (set_rules(context, settings, error) && read_identities(context, settings, error) &&
        read_roots(context, settings, error)) {
        compute_digest(context, settings);
        return context;
    }
    tls_context_unref(context);
    return NULL;
}

struct tls_context *tls_context_ref(struct tls_context *context)
{
    atomic_fetch_add_explicit(&context->refs, 1, memory_order_relaxed);
    return context;
}

void tls_context_unref(struct tls_context *context)
{
    if (context == NULL || atomic_fetch_sub_explicit(&context->refs, 1, memory_order_acq_rel) > 1)
        return;
    mbedtls_ssl_config_free(&context->config);
    mbedtls_ssl_ticket_free(&context->tickets);
    mbedtls_x509_crt_free(&context->roots);
    for (size_t i = 0; i < context->identity_count; i++) {
        struct identity *identity = &context->identities[i];

        mbedtls_x509_crt_free(&identity->chain);
        tls_signer_fini(&identity->signer);
        mbedtls_pk_free(&identity->key);
        if (identity->copy != NULL)
            libcrypto.X509_free(identity->copy);
    }
    tls_trust_fini(&context->trust);
    free(context);
}

void tls_context_replace(struct tls_context **slot, struct tls_context *context)
{
    struct tls_context *before = *slot;

    *slot = context == NULL ? NULL : tls_context_ref(context);
    tls_context_unref(before);
}

bool tls_context_load(struct tls_context **slot, enum tls_side side,
                      const struct tls_settings *settings, const char *label)
{
    struct tls_context *fresh = NULL;
    struct net_error error;

    if (tls_is_configured(settings)) {
        fresh = tls_context_new(side, settings, &error);
        if (fresh == NULL) {
            log_event(LOG_ERROR, "tls.failed", "for=%s reason=\"%s\"", label, error.text);
            return false;
        }
        log_event(LOG_INFO, "tls.loaded", "for=%s certificate=\"%s\" verify=%s", label,
                  tls_settings_files(settings, 0).cert_file, settings->verify ? "yes" : "no");
    }
    if (!has_same_digest(*slot, fresh))
        tls_context_replace(slot, fresh);
    tls_context_unref(fresh);
    return true;
}

double tls_context_seconds(const struct tls_context *context)
{
    return context->seconds;
}

bool tls_context_is_mutual(const struct tls_context *context)
{
    return context->is_mutual;
}

bool tls_context_admit(struct tls_context *context)
{
    if (token_bucket_take(&context->handshakes, clock_now_ns(), 1) == 0)
        return true;
    log_ratelimited(LOG_WARN, "tls.throttled", "connection_rate_limit=%llu",
                    (unsigned long long)context->handshakes.rate);
    return false;
}

static uint64_t seconds_since_1970(const mbedtls_x509_time *time)
{
    struct tm fields = {.tm_year = time->year - 1900,
                        .tm_mon = time->mon - 1,
                        .tm_mday = time->day,
                        .tm_hour = time->hour,
                        .tm_min = time->min,
                        .tm_sec = time->sec};
    time_t seconds = timegm(&fields);

    return seconds < 0 ? 0 : (uint64_t)seconds;
}

uint64_t tls_context_expires(const struct tls_context *context)
{
    uint64_t first = 0;

    for (size_t i = 0; i < context->identity_count; i++) {
        const mbedtls_x509_crt *at = &context->identities[i].chain;

        for (; at != NULL && at->version != 0; at = at->next) {
            uint64_t end = seconds_since_1970(&at->valid_to);

            first = first == 0 || end < first ? end : first;
        }
    }
    return first;
}

bool tls_context_can_sign(const struct tls_context *context)
{
    return context->can_sign;
}

bool tls_context_can_dial(const struct tls_context *context)
{
    return has_purpose(&context->identities[0].chain, MBEDTLS_OID_CLIENT_AUTH);
}

const struct mbedtls_ssl_config *tls_context_config(const struct tls_context *context)
{
    return &context->config;
}

const struct tls_trust *tls_context_trust(const struct tls_context *context)
{
    return &context->trust;
}

enum tls_side tls_context_side(const struct tls_context *context)
{
    return context->side;
}
