#include "lib/net/tls/trust.h"

#include "lib/base/libcrypto.h"
#include "lib/net/tls/choice.h"
#include "lib/net/tls/context.h"
#include "lib/net/tls/library.h"

#include <arpa/inet.h>
#include <mbedtls/asn1.h>
#include <mbedtls/oid.h>
#include <mbedtls/pem.h>
#include <mbedtls/platform.h>
#include <mbedtls/ssl_ticket.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define PEM_BEGIN "-----BEGIN CERTIFICATE-----"
#define PEM_END "-----END CERTIFICATE-----"
#define SECURITY_LEVEL 2 /* of libcrypto: 112 bits */
#define HOST_BYTES_MAX 255

/* Declared like the functions that they replace, so the build fails if an upgrade of mbedTLS changes these. */
__typeof__(mbedtls_x509_crt_parse_der) __wrap_mbedtls_x509_crt_parse_der;
__typeof__(mbedtls_x509_crt_verify_restartable) __real_mbedtls_x509_crt_verify_restartable,
    __wrap_mbedtls_x509_crt_verify_restartable;

/* --- reading certificates ---------------------------------------------------------------------- */

static int pass_extension(void *arg, const mbedtls_x509_crt *certificate,
                          const mbedtls_x509_buf *oid, int is_critical, const unsigned char *at,
                          const unsigned char *end)
{
    (void)arg, (void)certificate, (void)oid, (void)is_critical, (void)at, (void)end;
    return 0;
}

/* The issuer follows the optional version, the serial number and the algorithm (RFC 5280, 4.1). */
static bool has_empty_issuer(const unsigned char *der, size_t len)
{
    constexpr int sequence = MBEDTLS_ASN1_CONSTRUCTED | MBEDTLS_ASN1_SEQUENCE;
    static const int skipped[] = {MBEDTLS_ASN1_CONSTRUCTED | MBEDTLS_ASN1_CONTEXT_SPECIFIC,
                                  MBEDTLS_ASN1_INTEGER, sequence};
    unsigned char *at = (unsigned char *)(uintptr_t)der;
    const unsigned char *end = der + len;

    /* Enter the certificate, and its signed part. */
    for (int depth = 0; depth < 2; depth++) {
        if (mbedtls_asn1_get_tag(&at, end, &len, sequence) != 0)
            return false;
    }
    for (size_t i = 0; i < sizeof skipped / sizeof skipped[0]; i++) {
        if (mbedtls_asn1_get_tag(&at, end, &len, skipped[i]) == 0)
            at += len;
    }
    return mbedtls_asn1_get_tag(&at, end, &len, sequence) == 0 && len == 0;
}

static int parse_der(mbedtls_x509_crt *chain, const unsigned char *der, size_t len)
{
    int failure = mbedtls_x509_crt_parse_der_with_ext_cb(chain, der, len, 1, pass_extension, NULL);

    return failure != 0 && has_empty_issuer(der, len) ? TLS_EMPTY_ISSUER : failure;
}

/* mbedTLS calls this for each certificate of a peer, and for the one in a session ticket. */
int __wrap_mbedtls_x509_crt_parse_der(mbedtls_x509_crt *chain, const unsigned char *der, size_t len)
{
    return parse_der(chain, der, len);
}

int tls_trust_read(mbedtls_x509_crt *out, const char *text, int *number)
{
    int failure = 0;

    *number = 0;
    for (const char *at = strstr(text, PEM_BEGIN), *next; at != NULL; at = next) {
        mbedtls_pem_context pem;
        size_t used;
        int result = MBEDTLS_ERR_PEM_INVALID_DATA;

        mbedtls_pem_init(&pem);
        next = strstr(at + 1, PEM_BEGIN);
        if (next == NULL || memmem(at, (size_t)(next - at), PEM_END, strlen(PEM_END)) != NULL)
            result = mbedtls_pem_read_buffer(&pem, PEM_BEGIN, PEM_END, (const unsigned char *)at,
                                             NULL, 0, &used);
        if (result == 0)
            result = parse_der(out, pem.buf, pem.buflen);
        mbedtls_pem_free(&pem);
        *number += failure == 0;
        failure = failure != 0 ? failure : result;
    }
    return *number > 0 ? failure : MBEDTLS_ERR_X509_INVALID_FORMAT;
}

void tls_trust_ignore_key_usage(mbedtls_x509_crt *certificate)
{
    certificate->ext_types &= ~MBEDTLS_X509_EXT_KEY_USAGE;
}

/* --- lists of certificates for libcrypto ------------------------------------------------------- */

typedef STACK_OF(X509) x509_list;

static int count_of(const x509_list *list)
{
    return libcrypto.OPENSSL_sk_num((const OPENSSL_STACK *)list);
}

static X509 *item_of(const x509_list *list, int index)
{
    return libcrypto.OPENSSL_sk_value((const OPENSSL_STACK *)list, index);
}

static void free_list(x509_list *list)
{
    for (int i = 0; i < count_of(list); i++)
        libcrypto.X509_free(item_of(list, i));
    libcrypto.OPENSSL_sk_free((OPENSSL_STACK *)list);
}

/* False if libcrypto cannot read the certificate, or if <list> is NULL. */
static bool add_copy(x509_list *list, const mbedtls_x509_crt *certificate)
{
    const unsigned char *der = certificate->raw.p;
    X509 *copy = list == NULL ? NULL : libcrypto.d2i_X509(NULL, &der, (long)certificate->raw.len);

    if (copy != NULL && libcrypto.OPENSSL_sk_push((OPENSSL_STACK *)list, copy) > 0)
        return true;
    libcrypto.X509_free(copy);
    return false;
}

int tls_trust_set_roots(struct tls_trust *trust, const mbedtls_x509_crt *first)
{
    int skipped = 0;

    trust->is_verifying = true;
    trust->roots = (x509_list *)libcrypto.OPENSSL_sk_new_null();
    for (const mbedtls_x509_crt *at = first; at != NULL && at->version != 0; at = at->next)
        skipped += !add_copy(trust->roots, at);
    /* libcrypto decodes the extensions at their first use. Let it do that before threads share them. */
    for (int i = 0; i < count_of(trust->roots); i++)
        (void)libcrypto.X509_get_extended_key_usage(item_of(trust->roots, i));
    libcrypto.ERR_clear_error();
    return skipped;
}

void tls_trust_fini(struct tls_trust *trust)
{
    if (trust->roots != NULL)
        free_list(trust->roots);
    free(trust->pins);
    *trust = (struct tls_trust){0};
}

/* --- session tickets --------------------------------------------------------------------------- */

/* A ticket contains the start of its session, but not the chain. So the start is moved back, until the ticket's
 * lifetime ends with the first certificate that expires. */
static void limit_ticket(mbedtls_ssl_session *session, const x509_list *chain)
{
    for (int i = 0; i < count_of(chain); i++) {
        const ASN1_TIME *not_after = libcrypto.X509_get0_notAfter(item_of(chain, i));
        struct tm end;
        time_t start =
            libcrypto.ASN1_TIME_to_tm(not_after, &end) == 1 ? timegm(&end) - TLS_TICKET_SECONDS : 0;

        if (start < session->start)
            session->start = start;
    }
}

int tls_trust_parse_ticket(void *tickets, mbedtls_ssl_session *session, unsigned char *ticket,
                           size_t len)
{
    int failure = mbedtls_ssl_ticket_parse(tickets, session, ticket, len);

    if (failure == 0 && session->peer_cert != NULL &&
        time(NULL) >= session->start + TLS_TICKET_SECONDS)
        return MBEDTLS_ERR_SSL_SESSION_TICKET_EXPIRED;
    return failure;
}

/* --- the chain --------------------------------------------------------------------------------- */

static bool is_server(const struct tls_check *check)
{
    return check->ssl->conf->endpoint == MBEDTLS_SSL_IS_SERVER;
}

/* libcrypto calls this with each result. For the purpose, only the extendedKeyUsage counts. */
static int judge_purpose(int is_valid, X509_STORE_CTX *path)
{
    const struct tls_check *check = libcrypto.X509_STORE_CTX_get_ex_data(path, 0);
    uint32_t usages = XKU_ANYEKU | (is_server(check) ? XKU_SSL_CLIENT : XKU_SSL_SERVER);
    X509 *certificate = libcrypto.X509_STORE_CTX_get_current_cert(path);

    if (is_valid || libcrypto.X509_STORE_CTX_get_error(path) != X509_V_ERR_INVALID_PURPOSE)
        return is_valid;
    return (libcrypto.X509_get_extended_key_usage(certificate) & usages) != 0;
}

static bool set_rules(X509_STORE_CTX *path, struct tls_check *check)
{
    X509_VERIFY_PARAM *rules = libcrypto.X509_STORE_CTX_get0_param(path);
    int purpose = is_server(check) ? X509_PURPOSE_SSL_CLIENT : X509_PURPOSE_SSL_SERVER;

    libcrypto.X509_STORE_CTX_set_verify_cb(path, judge_purpose);
    libcrypto.X509_VERIFY_PARAM_set_auth_level(rules, SECURITY_LEVEL);
    libcrypto.X509_VERIFY_PARAM_set_hostflags(rules, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
    return libcrypto.X509_VERIFY_PARAM_set_flags(rules, X509_V_FLAG_PARTIAL_CHAIN |
                                                            X509_V_FLAG_POLICY_CHECK) == 1 &&
           libcrypto.X509_VERIFY_PARAM_add0_policy(rules, libcrypto.OBJ_nid2obj(NID_any_policy)) ==
               1 &&
           libcrypto.X509_STORE_CTX_set_ex_data(path, 0, check) == 1 &&
           libcrypto.X509_STORE_CTX_set_purpose(path, purpose) == 1;
}

/* Returns X509_V_OK or libcrypto's error. After a wrong signature, *root is the CA that it has tried. */
static int verify_path(struct tls_check *check, x509_list *sent, x509_list *roots,
                       const void **root)
{
    X509_STORE_CTX *path = libcrypto.X509_STORE_CTX_new();
    int error = X509_V_ERR_OUT_OF_MEM;

    if (path != NULL && libcrypto.X509_STORE_CTX_init(path, NULL, item_of(sent, 0), sent) == 1 &&
        set_rules(path, check)) {
        const x509_list *chain;
        bool is_valid;

        libcrypto.X509_STORE_CTX_set0_trusted_stack(path, roots);
        is_valid = libcrypto.X509_verify_cert(path) == 1;
        chain = libcrypto.X509_STORE_CTX_get0_chain(path);
        *root = item_of(chain, count_of(chain) - 1);
        error = libcrypto.X509_STORE_CTX_get_error(path);
        if (is_valid) {
            error = X509_V_OK;
            limit_ticket(check->ssl->session_negotiate, chain);
        } else if (error == X509_V_OK) {
            error = X509_V_ERR_UNSPECIFIED;
        }
    }
    libcrypto.X509_STORE_CTX_free(path);
    return error;
}

/* An old and a new CA often have the same name. Unless the certificate identifies its issuer's key, libcrypto tries
 * only the first of them. So try again without that one. */
static int verify_chain(struct tls_check *check, x509_list *sent)
{
    OPENSSL_STACK *roots = libcrypto.OPENSSL_sk_dup((const OPENSSL_STACK *)check->trust->roots);
    const void *root = NULL;
    int error = X509_V_ERR_OUT_OF_MEM;

    while (roots != NULL) {
        error = verify_path(check, sent, (x509_list *)roots, &root);
        if (error != X509_V_ERR_CERT_SIGNATURE_FAILURE ||
            libcrypto.OPENSSL_sk_delete_ptr(roots, root) == NULL)
            break;
    }
    libcrypto.OPENSSL_sk_free(roots);
    return error;
}

/* --- the name ---------------------------------------------------------------------------------- */

bool tls_is_address(const char *name)
{
    struct in6_addr unused;

    return inet_pton(AF_INET, name, &unused) == 1 || inet_pton(AF_INET6, name, &unused) == 1;
}

/* Looks for the name, and for the same with "*" as its first label. libcrypto's own wildcards would also match a part
 * of a label, but not "*.natter", which is common in Kubernetes. */
bool tls_certificate_has_name(X509 *certificate, const char *name)
{
    const unsigned flags = X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_WILDCARDS;
    char host[HOST_BYTES_MAX + 1];
    size_t len = strlen(name);
    char *dot;

    if (tls_is_address(name))
        return libcrypto.X509_check_ip_asc(certificate, name, 0) == 1;
    if (len == 0 || len > HOST_BYTES_MAX || name[0] == '.') /* libcrypto: any host of a domain */
        return false;
    snprintf(host, sizeof host, "%.*s", (int)(len - (name[len - 1] == '.')), name);
    if (libcrypto.X509_check_host(certificate, host, 0, flags, NULL) == 1)
        return true;
    dot = strchr(host, '.');
    if (dot == NULL)
        return false;
    dot[-1] = '*';
    return libcrypto.X509_check_host(certificate, dot - 1, 0, flags, NULL) == 1;
}

static bool has_accepted_name(const struct tls_check *check, X509 *certificate)
{
    bool expects_name = false;

    for (size_t i = 0; i < TLS_NAME_KINDS; i++) {
        if (check->names[i] != NULL && tls_certificate_has_name(certificate, check->names[i]))
            return true;
        expects_name = expects_name || check->names[i] != NULL;
    }
    return !expects_name;
}

/* --- one handshake ----------------------------------------------------------------------------- */

/* Returns X509_V_OK or libcrypto's error. A wrong name is reported only if nothing else is wrong. */
static int verify_peer(struct tls_check *check, const mbedtls_x509_crt *first)
{
    x509_list *sent = (x509_list *)libcrypto.OPENSSL_sk_new_null();
    int error = X509_V_ERR_UNSPECIFIED;

    if (add_copy(sent, first)) {
        const mbedtls_x509_crt *at = first->next;

        for (int count = 1; at != NULL && count < TLS_TRUST_CHAIN_MAX; at = at->next, count++)
            (void)add_copy(sent, at); /* the chain may be complete without it */
        error = verify_chain(check, sent);
    }
    if (error == X509_V_OK && !has_accepted_name(check, item_of(sent, 0)))
        error = X509_V_ERR_HOSTNAME_MISMATCH;
    free_list(sent);
    libcrypto.ERR_clear_error();
    return error;
}

/* The flag of mbedTLS for an error of libcrypto. It selects the alert for the peer, and the text for the log. */
static uint32_t flag_for(struct tls_check *check, int error)
{
    switch (error) {
    case X509_V_OK:
        return 0;
    case X509_V_ERR_HOSTNAME_MISMATCH:
        return MBEDTLS_X509_BADCERT_CN_MISMATCH;
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return MBEDTLS_X509_BADCERT_EXPIRED;
    case X509_V_ERR_INVALID_PURPOSE:
        return MBEDTLS_X509_BADCERT_EXT_KEY_USAGE;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        return MBEDTLS_X509_BADCERT_NOT_TRUSTED;
    default:
        check->reason = libcrypto.X509_verify_cert_error_string(error);
        return MBEDTLS_X509_BADCERT_NOT_TRUSTED;
    }
}

/* mbedTLS's callback for the certificates of a peer. Its own has depth 0, and the others follow it in a list. This only
 * adds flags, so the check is safe even if mbedTLS is not kept from its own. */
static int check_peer(void *arg, mbedtls_x509_crt *certificate, int depth, uint32_t *flags)
{
    struct tls_check *check = arg;
    const struct tls_trust *trust = check->trust;
    unsigned char digest[crypto_hash_sha256_BYTES];

    if (depth > 0)
        return 0;
    tls_trust_ignore_key_usage(certificate);
    crypto_hash_sha256(digest, certificate->pk_raw.p, certificate->pk_raw.len);
    if (trust->pins != NULL && !tls_is_pinned(trust->pins, digest))
        return TLS_NOT_PINNED;
    if (trust->is_verifying)
        *flags |= flag_for(check, verify_peer(check, certificate));
    return 0;
}

int __wrap_mbedtls_x509_crt_verify_restartable(
    mbedtls_x509_crt *chain, mbedtls_x509_crt *roots, mbedtls_x509_crl *revoked,
    const mbedtls_x509_crt_profile *profile, const char *name, uint32_t *flags,
    int (*callback)(void *, mbedtls_x509_crt *, int, uint32_t *), void *arg,
    mbedtls_x509_crt_restart_ctx *restart)
{
    int failure;

    if (callback != check_peer)
        return __real_mbedtls_x509_crt_verify_restartable(chain, roots, revoked, profile, name,
                                                          flags, callback, arg, restart);
    *flags = 0;
    failure = check_peer(arg, chain, 0, flags);
    /* From here on, only the peer's own certificate is needed. The others can take 400 KiB in parsed form. */
    mbedtls_x509_crt_free(chain->next);
    mbedtls_free(chain->next);
    chain->next = NULL;
    if (failure != 0) {
        *flags = UINT32_MAX; /* as mbedTLS does */
        return failure;
    }
    return *flags == 0 ? 0 : MBEDTLS_ERR_X509_CERT_VERIFY_FAILED;
}

void tls_check_init(struct tls_check *check, const struct tls_trust *trust,
                    mbedtls_ssl_context *ssl)
{
    *check = (struct tls_check){.trust = trust, .ssl = ssl};
    mbedtls_ssl_set_verify(ssl, check_peer, check);
}

void tls_check_fini(struct tls_check *check)
{
    for (size_t i = 0; i < TLS_NAME_KINDS; i++)
        free(check->names[i]);
    *check = (struct tls_check){0};
}

bool tls_check_accept(struct tls_check *check, enum tls_name_kind kind, const char *name)
{
    char *copy = strdup(name);

    if (copy == NULL)
        return false;
    free(check->names[kind]);
    check->names[kind] = copy;
    return true;
}

bool tls_check_explain(const struct tls_check *check, char *out, size_t size)
{
    uint32_t flags = mbedtls_ssl_get_verify_result(check->ssl);
    const char *name = check->names[TLS_NAME_DIALLED];

    if (flags == 0 || flags == UINT32_MAX)
        return false;
    if (check->reason != NULL) {
        snprintf(out, size, "the certificate is not valid: %s", check->reason);
    } else if (flags == MBEDTLS_X509_BADCERT_CN_MISMATCH) {
        snprintf(out, size, "the certificate is not valid for %s",
                 name != NULL && !tls_is_address(name) ? name : "the target address");
    } else {
        if (mbedtls_x509_crt_verify_info(out, size, "", flags) <= 0)
            return false;
        out[strcspn(out, "\n")] = '\0';
    }
    return true;
}
