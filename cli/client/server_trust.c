#include "cli/client/server_trust.h"

#include "lib/base/ip_network.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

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

void server_trust_apply(SSL_CTX *context)
{
    SSL_CTX_set_cert_verify_callback(context, verify_server, nullptr);
}

/* Returns nullptr, or what is wrong. */
static const char *load_files(SSL_CTX *context, const struct command_common *o)
{
    if ((o->tls_ca != nullptr ? SSL_CTX_load_verify_file(context, o->tls_ca)
                              : SSL_CTX_set_default_verify_paths(context)) != 1)
        return "error loading trusted certificates; --tlsca takes a file of certificates in PEM "
               "format";
    if (o->tls_cert == nullptr)
        return nullptr;
    if (SSL_CTX_use_certificate_chain_file(context, o->tls_cert) != 1)
        return "error loading the certificate chain; --tlscert takes a file in PEM format";
    if (SSL_CTX_use_PrivateKey_file(context, o->tls_key, SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_check_private_key(context) != 1)
        return "error loading the private key; --tlskey takes the key of --tlscert in PEM format";
    return nullptr;
}

/* A pipe can be read only once. */
static bool is_pipe(const char *file)
{
    struct stat status;

    return file != nullptr && stat(file, &status) == 0 && !S_ISREG(status.st_mode);
}

SSL_CTX *server_trust_context(const struct command_common *options, bool rereads,
                              const char **problem)
{
    static char no_password[] = "";
    static SSL_CTX *current;
    SSL_CTX *loaded;

    if (current != nullptr &&
        (!rereads || (options->tls_ca == nullptr && options->tls_cert == nullptr) ||
         is_pipe(options->tls_ca) || is_pipe(options->tls_cert) || is_pipe(options->tls_key)))
        return current;
    loaded = SSL_CTX_new(TLS_client_method());
    if (loaded != nullptr && current != nullptr)
        SSL_CTX_set_default_passwd_cb_userdata(loaded, no_password); /* never prompt again */
    *problem = loaded != nullptr ? load_files(loaded, options) : "out of memory";
    ERR_clear_error();
    if (*problem != nullptr) {
        SSL_CTX_free(loaded);
        return current;
    }
    SSL_CTX_set_verify(loaded, SSL_VERIFY_PEER, nullptr);
    server_trust_apply(loaded);
    SSL_CTX_free(current);
    return current = loaded;
}

SSL *server_trust_new_client(SSL_CTX *context, const char *host)
{
    bool is_address = ip_parse(bytes_of_str(host), (uint8_t[16]){}) > 0;
    SSL *ssl = SSL_new(context);
    char name[256];

    snprintf(name, sizeof name, "%s", host);
    if (ssl == nullptr ||
        (is_address ? X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name) != 1
                    : SSL_set1_host(ssl, name) != 1 || SSL_set_tlsext_host_name(ssl, name) != 1)) {
        SSL_free(ssl);
        return nullptr;
    }
    SSL_set_options(ssl, SSL_OP_IGNORE_UNEXPECTED_EOF); /* the protocol has its own framing */
    SSL_set_connect_state(ssl);
    return ssl;
}

bool server_trust_explain(const SSL *ssl, char *out, size_t size)
{
    long result = SSL_get_verify_result(ssl);
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    const char *advice = "";

    if (result != X509_V_OK) {
        reason = X509_verify_cert_error_string(result);
        if (result == X509_V_ERR_HOSTNAME_MISMATCH || result == X509_V_ERR_IP_ADDRESS_MISMATCH)
            advice = "; use a name in --server that the certificate contains";
        else if (strstr(reason, "issuer") != nullptr || strstr(reason, "self-signed") != nullptr)
            advice = "; --tlsca names a file with CA certificates";
    } else if (SSL_get_certificate(ssl) == nullptr) {
        advice = "; the server may require --tlscert and --tlskey";
    }
    if (reason == nullptr && SSL_is_init_finished(ssl))
        return false;
    snprintf(out, size, "TLS %s: %s%s", result != X509_V_OK ? "certificate error" : "error",
             reason != nullptr ? reason : "the server has ended the handshake", advice);
    return true;
}
