#include "cli/load/tls.h"

#include <errno.h>
#include <openssl/bio.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "cli/load/fail.h"
#include "lib/base/bytes.h"
#include "lib/base/minmax.h"

#define RECV_BYTES ((size_t)64 << 10) /* encrypted bytes of one read */

struct tls {
    SSL *ssl;
    BIO *out; /* encrypted; owned by <ssl> */
};

/* The bytes from a socket. OpenSSL takes all of it at once, so it can be on the reader's stack. A buffer of the
 * thread would be cleared at the start of every command. */
static _Thread_local struct bytes sealed;

static bool wants_input(const struct tls *tls, int result)
{
    return SSL_get_error(tls->ssl, result) == SSL_ERROR_WANT_READ;
}

/* Returns the result of recv(2). */
static ssize_t read_encrypted(int fd, char data[RECV_BYTES], int flags)
{
    ssize_t n = recv(fd, data, RECV_BYTES, flags);

    sealed = bytes_of(data, n > 0 ? (size_t)n : 0);
    return n;
}

/* Reads <sealed>. A BIO in OpenSSL's own memory would clear and copy everything once more. */
static int take_sealed(BIO *in, char *out, int len)
{
    size_t n = min_of(sealed.len, (size_t)len);

    BIO_clear_retry_flags(in);
    if (n == 0) {
        BIO_set_retry_read(in);
        return -1;
    }
    memcpy(out, sealed.data, n);
    sealed = bytes_after(sealed, n);
    return (int)n;
}

static long control(BIO *in, int command, long number, void *pointer)
{
    (void)in, (void)command, (void)number, (void)pointer;
    return 0;
}

static BIO *new_input(void)
{
    static BIO_METHOD *method;
    BIO *in;

    if (method == NULL) {
        method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "input");
        if (method == NULL || BIO_meth_set_read(method, take_sealed) != 1 ||
            BIO_meth_set_ctrl(method, control) != 1)
            fail("OpenSSL is out of memory");
    }
    in = BIO_new(method);
    if (in != NULL)
        BIO_set_init(in, 1);
    return in;
}

static void perform_handshake(struct tls *tls, int fd)
{
    char data[RECV_BYTES];
    int result;
    char byte;

    while ((result = SSL_connect(tls->ssl)) != 1) {
        if (!wants_input(tls, result))
            fail("the TLS handshake failed");
        if (!tls_flush(tls, fd, 0))
            fail_errno("TLS handshake: send");
        if (read_encrypted(fd, data, 0) <= 0)
            fail("the broker closed the connection during the TLS handshake");
    }
    /* The next connection needs the buffer. With TLS 1.3, nats-server sends a session ticket along with its last
     * message. */
    if (sealed.len > 0 && !wants_input(tls, SSL_read(tls->ssl, &byte, 1)))
        fail("the broker sent something before CONNECT");
    if (!tls_flush(tls, fd, 0))
        fail_errno("TLS handshake: send");
}

struct tls *tls_open(int fd, const struct tls_trust *trust, SSL_SESSION *session)
{
    struct tls *tls = must_alloc(1, sizeof *tls);
    BIO *in = new_input();

    tls->ssl = trust->new_client(trust->context, trust->host);
    tls->out = BIO_new(BIO_s_mem());
    if (tls->ssl == NULL || in == NULL || tls->out == NULL)
        fail("OpenSSL is out of memory");
    SSL_set_bio(tls->ssl, in, tls->out);
    if (session != NULL)
        SSL_set_session(tls->ssl, session);
    perform_handshake(tls, fd);
    if (SSL_version(tls->ssl) < SSL_get_max_proto_version(tls->ssl)) /* 0, unless it was set */
        fail("the broker does not support TLS 1.3");
    if (session != NULL && !SSL_session_reused(tls->ssl))
        fail("the broker does not resume a TLS session");
    return tls;
}

void tls_close(struct tls *tls)
{
    if (tls == NULL)
        return;
    SSL_set_shutdown(tls->ssl,
                     SSL_SENT_SHUTDOWN | SSL_RECEIVED_SHUTDOWN); /* keeps the session resumable */
    SSL_free(tls->ssl);
    free(tls);
}

SSL_SESSION *tls_session(const struct tls *tls)
{
    return SSL_get1_session(tls->ssl);
}

void tls_seal(struct tls *tls, const char *data, size_t len)
{
    if (len > 0 && SSL_write(tls->ssl, data, (int)len) != (int)len)
        fail("OpenSSL cannot encrypt");
}

bool tls_flush(struct tls *tls, int fd, int flags)
{
    char *data;
    long len;

    while ((len = BIO_get_mem_data(tls->out, &data)) > 0) {
        ssize_t n = send(fd, data, (size_t)len, flags | MSG_NOSIGNAL);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return false;
        while (n > 0) /* drops the bytes that were sent */
            n -= BIO_read(tls->out, data, (int)n);
    }
    return true;
}

/* Decrypts all complete records. Returns the number of bytes. */
static size_t open_records(struct tls *tls, char *buffer, size_t room, bool *has_ended)
{
    size_t len = 0;
    int n = 0;

    while (len < room && (n = SSL_read(tls->ssl, buffer + len, (int)(room - len))) > 0)
        len += (size_t)n;
    if (len == room)
        fail("more TLS records than fit the buffer");
    *has_ended = !wants_input(tls, n);
    return len;
}

ssize_t tls_read(struct tls *tls, int fd, char *buffer, size_t room, int flags)
{
    char data[RECV_BYTES];
    size_t len = 0;
    bool has_ended = false;

    while (len == 0 && !has_ended) {
        ssize_t n = read_encrypted(fd, data, flags);

        if (n <= 0) {
            sealed = (struct bytes){};
            return n;
        }
        len = open_records(tls, buffer, room, &has_ended);
    }
    sealed = (struct bytes){}; /* a stream that has ended leaves a rest */
    return (ssize_t)len;
}
