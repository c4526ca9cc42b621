#include "cli/client/server_trust.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

static _Thread_local SSL_CTX *newest_context; /* see server_trust_only() */
static struct command_common files;           /* see server_trust_reread_files() */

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

/* Loads the files into a context of their own, so that an error leaves the connection's settings intact. */
static void on_handshake_step(const SSL *connection, int step, int result)
{
    SSL *ssl = (SSL *)(uintptr_t)connection;
    STACK_OF(X509) *chain = NULL;
    SSL_CTX *loaded;

    (void)result;
    if (step != SSL_CB_HANDSHAKE_START || (loaded = SSL_CTX_new(TLS_client_method())) == NULL)
        return;
    SSL_CTX_set_default_passwd_cb_userdata(loaded, (char[]){""}); /* never prompt */
    if (files.tls_ca != NULL && SSL_CTX_load_verify_locations(loaded, files.tls_ca, NULL) == 1)
        SSL_set1_verify_cert_store(ssl, SSL_CTX_get_cert_store(loaded));
    if (files.tls_cert != NULL && SSL_CTX_use_certificate_chain_file(loaded, files.tls_cert) == 1 &&
        SSL_CTX_use_PrivateKey_file(loaded, files.tls_key, SSL_FILETYPE_PEM) == 1 &&
        SSL_CTX_check_private_key(loaded) == 1) {
        SSL_CTX_get0_chain_certs(loaded, &chain);
        SSL_certs_clear(ssl);
        SSL_use_cert_and_key(ssl, SSL_CTX_get0_certificate(loaded), SSL_CTX_get0_privatekey(loaded),
                             chain, 1);
    }
    SSL_CTX_free(loaded);
    ERR_clear_error();
}

void server_trust_reread_files(const struct command_common *common)
{
    files = *common;
    SSL_CTX_set_info_callback(newest_context, on_handshake_step);
}
