#include "lib/net/listener.h"

#include "lib/base/log.h"
#include "lib/net/tcp_socket.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FREE_PORT_TRIES 100 /* to find a port that is free on every address */

struct listener {
    int fds[LISTENER_SOCKETS_MAX];
    size_t count;
    unsigned port;
    int reserve_fd; /* -1 while another thread has taken the descriptor */
};

/* An address to listen on. */
struct candidate {
    struct address_ip address;
    int error_number; /* why the last try failed; 0: it did not */
};

static int open_reserve(void)
{
    return open("/dev/null", O_RDONLY | O_CLOEXEC);
}

/* Explains a failed bind() or listen(), with what the operator can do. */
static void explain_listen_error(struct net_error *error, const struct candidate *candidate,
                                 unsigned port)
{
    const char *ip = candidate->address.ip;
    char url[ADDRESS_URL_SIZE];

    address_to_url(ip, port, url);
    switch (candidate->error_number) {
    case EADDRINUSE:
        net_error_set(error, "%s is in use: stop what listens on it, or choose another port", url);
        break;
    case EACCES:
    case EPERM:
        net_error_set(error,
                      "no permission for port %u: choose one above 1023, or grant "
                      "CAP_NET_BIND_SERVICE",
                      port);
        break;
    case EADDRNOTAVAIL:
        net_error_set(error,
                      "%s is not an address of this machine: choose one it has, or 0.0.0.0 for all",
                      ip);
        break;
    case EMFILE:
    case ENFILE:
        net_error_set(error,
                      "no file descriptor is free to listen on port %u: raise the limit of open "
                      "files (ulimit -n)",
                      port);
        break;
    default:
        net_error_set(error, "cannot listen on %s: %s", url, strerror(candidate->error_number));
    }
}

/* --- opening ------------------------------------------------------------------------------------ */

/* Opens a listening socket on one address; -1 with errno set after a failure. */
static int listen_on(const char *ip, unsigned port, int is_v6_only)
{
    struct sockaddr_storage address;
    socklen_t len = address_to_socket(ip, (uint16_t)port, &address);
    int on = 1;
    int error_number;
    int fd;

    if (len == 0) { /* a link-local address whose interface has gone */
        errno = EADDRNOTAVAIL;
        return -1;
    }
    fd = socket(address.ss_family, SOCK_STREAM | TCP_SOCKET_FLAGS, 0);
    if (fd < 0)
        return -1;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
        (address.ss_family != AF_INET6 ||
         setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &is_v6_only, sizeof is_v6_only) == 0) &&
        bind(fd, (struct sockaddr *)&address, len) == 0 && listen(fd, LISTENER_BACKLOG) == 0)
        return fd;
    error_number = errno;
    close(fd);
    errno = error_number;
    return -1;
}

static void add_socket(struct listener *listener, int fd)
{
    struct sockaddr_storage address;
    socklen_t len = sizeof address;
    int result = getsockname(fd, (struct sockaddr *)&address, &len);
    struct address_ip bound;

    assert(result == 0);
    address_of_socket((struct sockaddr *)&address, &bound);
    listener->port = bound.port;
    listener->fds[listener->count++] = fd;
}

static void close_sockets(struct listener *listener)
{
    while (listener->count > 0)
        close(listener->fds[--listener->count]);
}

/* Listens on every candidate that works, all on the same port. Returns the candidate whose port is
 * in use, after closing the others; NULL: there is none. */
static struct candidate *try_port(struct listener *listener, struct candidate *candidates,
                                  size_t count, unsigned port)
{
    for (size_t i = 0; i < count; i++) {
        int fd = listen_on(candidates[i].address.ip, port, count > 1);

        candidates[i].error_number = fd < 0 ? errno : 0;
        if (fd >= 0) {
            add_socket(listener, fd);
            port = listener_port(listener);
        } else if (errno == EADDRINUSE) {
            close_sockets(listener);
            candidates[i].address.port = (uint16_t)port;
            return &candidates[i];
        }
    }
    return NULL;
}

/* Listens on the candidates, and logs those that it leaves out. Returns 0, or the errno that *error
 * explains. */
static int listen_on_all(struct listener *listener, struct candidate *candidates, size_t count,
                         unsigned port, struct net_error *error)
{
    struct candidate *in_use = try_port(listener, candidates, count, port);
    int error_number = 0;

    for (int i = 1; in_use != NULL && port == 0 && i < FREE_PORT_TRIES; i++)
        in_use = try_port(listener, candidates, count, port);
    if (in_use != NULL) {
        explain_listen_error(error, in_use, in_use->address.port);
        return EADDRINUSE;
    }
    for (size_t i = 0; i < count; i++) {
        if (candidates[i].error_number == 0)
            continue;
        error_number = candidates[i].error_number;
        explain_listen_error(error, &candidates[i], port);
        if (count > 1)
            log_event(LOG_WARN, "listener.address_skipped", "ip=%s reason=\"%s\"",
                      candidates[i].address.ip, error->text);
    }
    return listener->count > 0 ? 0 : error_number;
}

/* Adds an address unless it is there already: /etc/hosts often names one twice. */
static size_t add_candidate(struct candidate *candidates, size_t count, const char *host,
                            const struct sockaddr *socket_address)
{
    struct address_ip address;

    address_of_socket(socket_address, &address);
    for (size_t i = 0; i < count; i++) {
        if (strcmp(candidates[i].address.ip, address.ip) == 0)
            return count;
    }
    if (count == LISTENER_SOCKETS_MAX) {
        log_event(LOG_WARN, "listener.too_many_addresses", "host=%s skipped=%s max=%d", host,
                  address.ip, LISTENER_SOCKETS_MAX);
        return count;
    }
    candidates[count].address = address;
    return count + 1;
}

/* Listens on all addresses of <host>. Returns 0, an errno, or -1 if the name has no address; *error
 * then says why. */
static int listen_on_host(struct listener *listener, const char *host, unsigned port,
                          struct net_error *error)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct candidate candidates[LISTENER_SOCKETS_MAX];
    struct addrinfo *found;
    size_t count = 0;
    int result = getaddrinfo(host, NULL, &hints, &found);

    if (result != 0) {
        net_error_set(error, "cannot find the address of \"%s\": %s", host,
                      result == EAI_SYSTEM ? strerror(errno) : gai_strerror(result));
        return -1;
    }
    for (const struct addrinfo *at = found; at != NULL; at = at->ai_next)
        count = add_candidate(candidates, count, host, at->ai_addr);
    freeaddrinfo(found);
    return listen_on_all(listener, candidates, count, port, error);
}

struct listener *listener_open(const char *host, int port, struct net_error *error)
{
    unsigned number = port == ADDRESS_PORT_ANY ? 0 : (unsigned)port;
    struct listener *listener;
    int result;

    assert(port >= ADDRESS_PORT_ANY && port <= ADDRESS_PORT_MAX);
    listener = calloc(1, sizeof *listener);
    if (listener == NULL) {
        net_error_set(error, "out of memory");
        return NULL;
    }
    /* All addresses need one dual-stack socket, or one for IPv4 if the machine has no IPv6. */
    result = listen_on_host(listener, host[0] == '\0' ? "::" : host, number, error);
    if (host[0] == '\0' && (result == EAFNOSUPPORT || result == EADDRNOTAVAIL))
        result = listen_on_host(listener, "0.0.0.0", number, error);
    if (result != 0) {
        free(listener);
        return NULL;
    }
    listener->reserve_fd = open_reserve();
    return listener;
}

size_t listener_count(const struct listener *listener)
{
    return listener->count;
}

int listener_fd(const struct listener *listener, size_t i)
{
    return listener->fds[i];
}

unsigned listener_port(const struct listener *listener)
{
    return listener->port;
}

void listener_suspend(struct listener *listener)
{
    for (size_t i = 0; i < listener->count; i++) {
        struct sockaddr_storage address;
        socklen_t len = sizeof address;

        getsockname(listener->fds[i], (struct sockaddr *)&address, &len);
        shutdown(listener->fds[i], SHUT_RD);
        /* Linux has just released the port if it chose it. Otherwise this fails, and does no harm. */
        /* NOLINTNEXTLINE(bugprone-unused-return-value) */
        (void)bind(listener->fds[i], (struct sockaddr *)&address, len);
        /* With SO_REUSEADDR, another socket could take the port while this one does not listen. */
        setsockopt(listener->fds[i], SOL_SOCKET, SO_REUSEADDR, &(int){0}, sizeof(int));
    }
}

bool listener_resume(struct listener *listener)
{
    for (size_t i = 0; i < listener->count; i++) {
        if (setsockopt(listener->fds[i], SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) != 0 ||
            listen(listener->fds[i], LISTENER_BACKLOG) != 0)
            return false;
    }
    return true;
}

/* --- accepting ---------------------------------------------------------------------------------- */

/* Whether accept() reported an error that belongs to the connection, not to the listener: accept(2)
 * lists the network errors that Linux passes on and that mean "try the next one". */
static bool is_peer_error(int error_number)
{
    switch (error_number) {
    case EINTR:
    case ECONNABORTED:
    case EPROTO:
    case ENETDOWN:
    case ENOPROTOOPT:
    case EHOSTDOWN:
    case ENONET:
    case EHOSTUNREACH:
    case ENETUNREACH:
        return true;
    default:
        return false;
    }
}

/* No descriptor is left: frees the reserve to accept the waiting connection, and closes it. accept()
 * needs a descriptor before it looks for a connection, so there may be none. Another thread may take the
 * reserve's descriptor in between; then a later call opens the reserve again. */
static enum listener_result drop_connection(struct listener *listener, int listening_fd)
{
    int error_number;
    int fd;

    if (listener->reserve_fd >= 0)
        close(listener->reserve_fd);
    fd = accept4(listening_fd, NULL, NULL, TCP_SOCKET_FLAGS);
    error_number = errno;
    if (fd >= 0)
        close(fd);
    listener->reserve_fd = open_reserve();
    if (fd >= 0 || is_peer_error(error_number))
        return LISTENER_SHED;
    return error_number == EAGAIN ? LISTENER_AGAIN : LISTENER_FAILED;
}

enum listener_result listener_accept(struct listener *listener, size_t i,
                                     struct listener_accepted *out)
{
    struct sockaddr_storage peer;
    socklen_t len;
    int fd;

    do {
        len = sizeof peer;
        fd = accept4(listener->fds[i], (struct sockaddr *)&peer, &len, TCP_SOCKET_FLAGS);
    } while (fd < 0 && is_peer_error(errno));
    if (fd >= 0) {
        tcp_socket_disable_delay(fd);
        address_of_socket((struct sockaddr *)&peer, &out->peer);
        out->fd = fd;
        return LISTENER_ACCEPTED;
    }
    if (errno == EMFILE || errno == ENFILE)
        return drop_connection(listener, listener->fds[i]);
    return errno == EAGAIN ? LISTENER_AGAIN : LISTENER_FAILED;
}

void listener_close(struct listener *listener)
{
    if (listener == NULL)
        return;
    close_sockets(listener);
    if (listener->reserve_fd >= 0)
        close(listener->reserve_fd);
    free(listener);
}
