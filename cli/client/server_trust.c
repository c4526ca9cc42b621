#include "cli/client/server_trust.h"

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

static _Thread_local SSL_CTX *newest_context; /* see server_trust_only() */

static bool has_host_or_address(const X509 *certificate)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    bool has_one = false;

    for (int i = 0; i < sk_GENERAL_NAME_num(names) && !has_one; i++) {
        int type = sk_GENERAL_NAME_value(names, i)->type;

        has_one = type == GEN_DNS || type == GEN_IPADD;
    }
    GENERAL_NAMES_free(names);
    return has_one;
}

/* The host flags are for OpenSSL's comparison of names. libcurl compares them itself, and uses the CN if the
 * certificate has neither a host name nor an address. */
static int verify_server(X509_STORE_CTX *path, void *arg)
{
    X509_VERIFY_PARAM *rules = X509_STORE_CTX_get0_param(path);

    (void)arg;
    X509_VERIFY_PARAM_set_hostflags(rules, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT |
                                               X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    X509_VERIFY_PARAM_set_flags(rules, X509_V_FLAG_PARTIAL_CHAIN);
    if (X509_verify_cert(path) != 1)
        return 0;
    if (has_host_or_address(X509_STORE_CTX_get0_cert(path)))
        return 1;
    X509_STORE_CTX_set_error(path, X509_V_ERR_HOSTNAME_MISMATCH);
    return 0;
}

/* OpenSSL calls this in SSL_CTX_new(), so that a program can attach its own data. */
static void on_new_context(void *context, void *data, CRYPTO_EX_DATA *all_data, int index,
                           long number, void *arg)
{
    (void)data, (void)all_data, (void)index, (void)number, (void)arg;
    SSL_CTX_set_cert_verify_callback(context, verify_server, NULL);
    newest_context = context;
}

bool server_trust_init(void)
{
    return SSL_CTX_get_ex_new_index(0, NULL, on_new_context, NULL, NULL) >= 0;
}

natsStatus server_trust_only(natsOptions *options, const char *ca_file)
{
    X509_STORE *empty;
    natsStatus s;

    newest_context = NULL;
    s = natsOptions_SetSecure(options, true); /* creates the context */
    if (s != NATS_OK)
        return s;
    if (newest_context == NULL || (empty = X509_STORE_new()) == NULL)
        return NATS_SSL_ERROR;
    SSL_CTX_set_cert_store(newest_context, empty);
    return natsOptions_LoadCATrustedCertificates(options, ca_file);
}
