#include "lib/net/resolver.h"

#include "lib/base/list.h"
#include "lib/base/text.h"

#include <ares.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TICK_SECONDS 0.25
#define FIRST_TIMEOUT_MS 2000   /* for each name server; the second try waits twice as long */
#define RECEIVE_BYTES (1 << 20) /* many answers can arrive at one socket together */
#define BLANKS " \t\r\n"

/* c-ares cannot cancel a single query, so a cancelled request lasts until its answer. */
struct resolver_request {
    struct resolver *resolver;
    struct dns_client *client;
    struct resolver_request *older; /* among the answered ones */
    struct resolver_request *newer;
    resolver_done_fn *done; /* NULL: it is cancelled */
    void *arg;
    char host[ADDRESS_HOST_MAX + 1];
    char (*addresses)[ADDRESS_IP_SIZE];
    size_t count;
    int status; /* of c-ares */
};

struct dns_socket {
    ev_io watcher;
    struct dns_socket *next;
    struct dns_socket **back;
};

/* A channel of c-ares, which reads resolv.conf only when it starts. So it takes requests until its first tick, and ends
 * after their answers. */
struct dns_client {
    struct dns_client *next;
    struct dns_client **back;
    struct ev_loop *loop;
    ares_channel channel;
    struct dns_socket *sockets;
    ev_timer tick;
    size_t requests;
    bool is_old;
};

struct resolver {
    struct ev_loop *loop;
    struct dns_client *clients; /* the newest first */
    struct {
        struct resolver_request *oldest;
        struct resolver_request *newest;
    } answered;
    ev_async answers_came;
    size_t requests; /* neither called back nor cancelled */
    bool *is_freed;  /* while it calls back; otherwise NULL */
};

/* --- answers --------------------------------------------------------------------------------- */

/* Leaves out duplicates. */
static void add_address(struct resolver_request *request, const struct sockaddr *socket_address)
{
    struct address_ip address;
    void *more;

    address_of_socket(socket_address, &address);
    for (size_t i = 0; i < request->count; i++) {
        if (strcmp(request->addresses[i], address.ip) == 0)
            return;
    }
    if (request->count == RESOLVER_ADDRESSES_MAX ||
        (more = realloc(request->addresses, (request->count + 1) * ADDRESS_IP_SIZE)) == NULL)
        return;
    request->addresses = more;
    memcpy(request->addresses[request->count++], address.ip, sizeof address.ip);
}

/* False if <text> is no IP address. */
static bool add_literal(struct resolver_request *request, const char *text)
{
    struct sockaddr_storage literal;

    if (address_to_socket(text, 0, &literal) == 0)
        return false;
    add_address(request, (struct sockaddr *)&literal);
    return true;
}

/* Newer versions of c-ares merge the lines that share a name or an address. A node's name would then also have the
 * addresses of the other nodes, if all have a common alias. */
static bool find_in_hosts(struct resolver_request *request)
{
    FILE *file = fopen(_PATH_HOSTS, "re");
    char *line = NULL;
    size_t size = 0;

    if (file == NULL)
        return false;
    while (getline(&line, &size, file) > 0) {
        const char *ip, *name;
        char *rest;

        line[strcspn(line, "#")] = '\0';
        ip = strtok_r(line, BLANKS, &rest);
        while (ip != NULL && (name = strtok_r(NULL, BLANKS, &rest)) != NULL) {
            if (strcasecmp(name, request->host) == 0)
                add_literal(request, ip);
        }
    }
    free(line);
    (void)fclose(file);
    return request->count > 0;
}

static void queue_answer(struct resolver_request *request, int status)
{
    request->status = status == ARES_SUCCESS && request->count == 0 ? ARES_ENODATA : status;
    QUEUE_ADD(&request->resolver->answered, request);
    ev_async_send(request->resolver->loop, &request->resolver->answers_came);
}

static void call_back(const struct resolver_request *request)
{
    const char *addresses[RESOLVER_ADDRESSES_MAX];
    struct net_error error;

    for (size_t i = 0; i < request->count; i++)
        addresses[i] = request->addresses[i];
    net_error_set(&error, "cannot find the address of \"%s\": %s", request->host,
                  ares_strerror(request->status));
    error.is_absent = request->status == ARES_ENOTFOUND || request->status == ARES_ENODATA ||
                      request->status == ARES_EBADNAME;
    request->resolver->requests--;
    request->done(request->arg, addresses, request->count, request->count == 0 ? &error : NULL);
}

/* Frees the answered requests that are there now. A callback can cancel others, or free the resolver. New answers wait
 * for the next turn, so a callback that always asks again cannot block the loop. */
static void end_answered(struct resolver *resolver, const bool *is_freed)
{
    struct resolver_request *request = resolver->answered.oldest;

    resolver->answered.oldest = resolver->answered.newest = NULL;
    for (struct resolver_request *next; request != NULL; request = next) {
        next = request->newer;
        if (!*is_freed && request->done != NULL)
            call_back(request);
        free(request->addresses);
        free(request);
    }
}

static void on_answers(struct ev_loop *loop, ev_async *watcher, int events)
{
    struct resolver *resolver = watcher->data;
    bool is_freed = false;

    (void)loop;
    (void)events;
    resolver->is_freed = &is_freed;
    end_answered(resolver, &is_freed);
    if (!is_freed)
        resolver->is_freed = NULL;
}

/* --- c-ares ---------------------------------------------------------------------------------- */

static void on_dns_answer(void *arg, int status, int timeouts, struct ares_addrinfo *found)
{
    struct resolver_request *request = arg;

    (void)timeouts;
    if (found != NULL) {
        for (const struct ares_addrinfo_node *at = found->nodes; at != NULL; at = at->ai_next)
            add_address(request, at->ai_addr);
        ares_freeaddrinfo(found);
    }
    request->client->requests--;
    queue_answer(request, status);
}

static void on_dns_socket(struct ev_loop *loop, ev_io *watcher, int events)
{
    const struct dns_client *client = watcher->data;

    (void)loop;
    ares_process_fd(client->channel, (events & EV_READ) != 0 ? watcher->fd : ARES_SOCKET_BAD,
                    (events & EV_WRITE) != 0 ? watcher->fd : ARES_SOCKET_BAD);
}

/* If memory runs out, the queries at this socket time out. */
static void watch_dns_socket(void *arg, ares_socket_t fd, int reads, int writes)
{
    struct dns_client *client = arg;
    struct dns_socket *entry = client->sockets;
    int events = (reads ? EV_READ : 0) | (writes ? EV_WRITE : 0);

    while (entry != NULL && entry->watcher.fd != fd)
        entry = entry->next;
    if (entry != NULL) {
        ev_io_stop(client->loop, &entry->watcher);
        LIST_REMOVE(entry);
    }
    if (events == 0 || (entry == NULL && (entry = malloc(sizeof *entry)) == NULL)) {
        free(entry);
        return;
    }
    LIST_ADD(&client->sockets, entry);
    ev_io_init(&entry->watcher, on_dns_socket, fd, events);
    entry->watcher.data = client;
    ev_io_start(client->loop, &entry->watcher);
}

/* Answers its requests, and closes its sockets. */
static void free_dns_client(struct dns_client *client)
{
    ares_destroy(client->channel);
    ev_timer_stop(client->loop, &client->tick);
    LIST_REMOVE(client);
    free(client);
}

static void on_dns_tick(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct dns_client *client = timer->data;

    (void)loop;
    (void)events;
    client->is_old = true;
    ares_process_fd(client->channel, ARES_SOCKET_BAD, ARES_SOCKET_BAD); /* for the timeouts */
    if (client->requests == 0)
        free_dns_client(client);
}

/* Returns a status of c-ares. */
static int add_dns_client(struct resolver *resolver)
{
    const int chosen = ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES | ARES_OPT_SOCK_RCVBUF |
                       ARES_OPT_LOOKUPS | ARES_OPT_SOCK_STATE_CB;
    struct dns_client *client = calloc(1, sizeof *client);
    struct ares_options options = {.timeout = FIRST_TIMEOUT_MS,
                                   .tries = 2,
                                   .socket_receive_buffer_size = RECEIVE_BYTES,
                                   .lookups = (char[]){"b"}, /* only DNS */
                                   .sock_state_cb = watch_dns_socket,
                                   .sock_state_cb_data = client};
    int status =
        client == NULL ? ARES_ENOMEM : ares_init_options(&client->channel, &options, chosen);

    if (status != ARES_SUCCESS) {
        free(client);
        return status;
    }
    client->loop = resolver->loop;
    LIST_ADD(&resolver->clients, client);
    ev_timer_init(&client->tick, on_dns_tick, TICK_SECONDS, TICK_SECONDS);
    client->tick.data = client;
    ev_timer_start(client->loop, &client->tick);
    return ARES_SUCCESS;
}

static void ask_dns(struct resolver *resolver, struct resolver_request *request)
{
    const struct ares_addrinfo_hints hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    int status = resolver->clients == NULL || resolver->clients->is_old ? add_dns_client(resolver)
                                                                        : ARES_SUCCESS;

    if (status != ARES_SUCCESS) {
        queue_answer(request, status);
        return;
    }
    request->client = resolver->clients;
    request->client->requests++;
    ares_getaddrinfo(request->client->channel, request->host, NULL, &hints, on_dns_answer, request);
}

/* --- requests -------------------------------------------------------------------------------- */

struct resolver *resolver_new(struct ev_loop *loop)
{
    struct resolver *resolver = calloc(1, sizeof *resolver);

    if (resolver == NULL)
        return NULL;
    resolver->loop = loop;
    ev_async_init(&resolver->answers_came, on_answers);
    resolver->answers_came.data = resolver;
    ev_async_start(loop, &resolver->answers_came);
    return resolver;
}

void resolver_free(struct resolver *resolver)
{
    if (resolver == NULL)
        return;
    for (struct dns_client *client = resolver->clients, *next; client != NULL; client = next) {
        next = client->next;
        free_dns_client(client);
    }
    end_answered(resolver, &(bool){true});
    if (resolver->is_freed != NULL)
        *resolver->is_freed = true;
    ev_async_stop(resolver->loop, &resolver->answers_came);
    free(resolver);
}

struct resolver_request *resolver_ask(struct resolver *resolver, const char *host,
                                      resolver_done_fn *done, void *arg, struct net_error *error)
{
    struct resolver_request *request = calloc(1, sizeof *request);

    if (request == NULL) {
        net_error_set(error, "out of memory");
    } else if (!text_copy(bytes_of_str(host), request->host, sizeof request->host)) {
        net_error_set(error, "the host is %zu bytes long: at most %d are allowed", strlen(host),
                      ADDRESS_HOST_MAX);
    } else if (!add_literal(request, host) && resolver->requests >= RESOLVER_WAITING_MAX) {
        net_error_set(error, "too many names are being resolved: the limit is %d",
                      RESOLVER_WAITING_MAX);
    } else {
        request->resolver = resolver;
        request->done = done;
        request->arg = arg;
        resolver->requests++;
        if (request->count > 0 || host[0] == '\0' || find_in_hosts(request) ||
            (strcasecmp(host, "localhost") == 0 && add_literal(request, "127.0.0.1")))
            queue_answer(request, ARES_SUCCESS);
        else
            ask_dns(resolver, request);
        return request;
    }
    free(request);
    return NULL;
}

void resolver_cancel(struct resolver_request *request)
{
    request->done = NULL;
    request->resolver->requests--;
}
