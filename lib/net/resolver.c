#include "lib/net/resolver.h"

#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/* A request passes through these states:
 *
 *     resolver_ask() --> WAITING --a thread--> LOOKED_UP --> ANSWERED --the loop--> callback, then freed
 *
 * WAITING and ANSWERED requests are in a queue, and belong to the thread that removes them from it. A LOOKED_UP
 * request belongs to the thread that resolves it, which frees it if it was cancelled meanwhile. */
enum request_state { REQUEST_WAITING, REQUEST_LOOKED_UP, REQUEST_ANSWERED };

struct resolver_request {
    struct resolver *resolver;
    struct resolver_request *next; /* in its queue */
    enum request_state state;
    bool is_cancelled; /* during the lookup */
    resolver_done_fn *done;
    void *arg;
    char host[ADDRESS_HOST_MAX + 1];

    char (*addresses)[ADDRESS_IP_SIZE];
    size_t count;
    struct net_error error; /* if there is no address */
};

struct queue {
    struct resolver_request *first;
    struct resolver_request *last;
    size_t count;
};

/* Still exists after resolver_free() while a thread is resolving a name. */
struct resolver {
    struct ev_loop *loop;
    ev_async answers_came;
    size_t requests; /* neither answered nor cancelled; only for the loop's thread */

    pthread_mutex_t lock; /* for everything below */
    pthread_cond_t request_came;
    struct queue waiting;
    struct queue answered;
    unsigned threads;
    unsigned idle; /* threads that wait for a request */
    unsigned refs; /* one for each thread, one for the owner, one while answers are delivered */
    bool is_closed;
};

/* --- queues ---------------------------------------------------------------------------------- */

static void queue_add(struct queue *queue, struct resolver_request *request)
{
    request->next = NULL;
    if (queue->first == NULL)
        queue->first = request;
    else
        queue->last->next = request;
    queue->last = request;
    queue->count++;
}

/* Returns NULL if the queue is empty. */
static struct resolver_request *queue_take(struct queue *queue)
{
    struct resolver_request *request = queue->first;

    if (request == NULL)
        return NULL;
    queue->first = request->next;
    queue->count--;
    return request;
}

static void queue_remove(struct queue *queue, struct resolver_request *request)
{
    struct resolver_request **at = &queue->first;
    struct resolver_request *before = NULL;

    while (*at != request) {
        assert(*at != NULL);
        before = *at;
        at = &before->next;
    }
    *at = request->next;
    if (queue->last == request)
        queue->last = before;
    queue->count--;
}

static void request_free(struct resolver_request *request)
{
    free(request->addresses);
    free(request);
}

static void queue_free_all(struct queue *queue)
{
    struct resolver_request *request;

    while ((request = queue_take(queue)) != NULL)
        request_free(request);
}

/* --- one name -------------------------------------------------------------------------------- */

static void add_address(struct resolver_request *request, const char *ip)
{
    for (size_t i = 0; i < request->count; i++) {
        if (strcmp(request->addresses[i], ip) == 0)
            return;
    }
    memcpy(request->addresses[request->count++], ip, strlen(ip) + 1);
}

/* Stores the addresses that were found: without duplicates, at most RESOLVER_ADDRESSES_MAX. */
static void set_addresses(struct resolver_request *request, const struct addrinfo *found)
{
    request->addresses = calloc(RESOLVER_ADDRESSES_MAX, sizeof *request->addresses);
    if (request->addresses == NULL) {
        net_error_set(&request->error, "out of memory");
        return;
    }
    for (; found != NULL && request->count < RESOLVER_ADDRESSES_MAX; found = found->ai_next) {
        struct address_ip address;

        if (found->ai_family != AF_INET && found->ai_family != AF_INET6)
            continue;
        address_of_socket(found->ai_addr, &address);
        add_address(request, address.ip);
    }
    if (request->count == 0)
        net_error_set(&request->error, "\"%s\" has no address", request->host);
}

/* Blocks until the system has an answer. */
static void resolve_name(struct resolver_request *request)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    int result = getaddrinfo(request->host, NULL, &hints, &found);

    if (result != 0) {
        net_error_set(&request->error, "cannot find the address of \"%s\": %s", request->host,
                      result == EAI_SYSTEM ? strerror(errno) : gai_strerror(result));
        request->error.is_absent = result == EAI_NONAME || result == EAI_NODATA;
        return;
    }
    set_addresses(request, found);
    freeaddrinfo(found);
}

/* If the host is an IP address, stores it as the answer and returns true. */
static bool set_literal_address(struct resolver_request *request)
{
    struct sockaddr_storage address;
    struct addrinfo found = {.ai_addr = (struct sockaddr *)&address};

    found.ai_addrlen = address_to_socket(request->host, 0, &address);
    if (found.ai_addrlen == 0)
        return false;
    found.ai_family = address.ss_family;
    set_addresses(request, &found);
    return true;
}

/* --- threads --------------------------------------------------------------------------------- */

static void resolver_unref(struct resolver *resolver)
{
    bool is_last;

    pthread_mutex_lock(&resolver->lock);
    is_last = --resolver->refs == 0;
    pthread_mutex_unlock(&resolver->lock);
    if (!is_last)
        return;
    pthread_cond_destroy(&resolver->request_came);
    pthread_mutex_destroy(&resolver->lock);
    free(resolver);
}

/* Blocks until there is a request. Returns NULL when the resolver is closed. */
static struct resolver_request *wait_for_request(struct resolver *resolver)
{
    struct resolver_request *request;

    pthread_mutex_lock(&resolver->lock);
    resolver->idle++;
    while (!resolver->is_closed && resolver->waiting.count == 0)
        pthread_cond_wait(&resolver->request_came, &resolver->lock);
    resolver->idle--;
    request = queue_take(&resolver->waiting);
    if (request != NULL)
        request->state = REQUEST_LOOKED_UP;
    pthread_mutex_unlock(&resolver->lock);
    return request;
}

/* Passes an answer to the loop. The caller holds the lock, and the resolver must not be closed: its loop may no longer
 * exist then. */
static void queue_answer(struct resolver *resolver, struct resolver_request *request)
{
    request->state = REQUEST_ANSWERED;
    queue_add(&resolver->answered, request);
    ev_async_send(resolver->loop, &resolver->answers_came);
}

/* Passes an answer to the loop, or frees the request if it was cancelled meanwhile. */
static void finish_lookup(struct resolver *resolver, struct resolver_request *request)
{
    bool is_awaited;

    pthread_mutex_lock(&resolver->lock);
    is_awaited = !resolver->is_closed && !request->is_cancelled;
    if (is_awaited)
        queue_answer(resolver, request);
    pthread_mutex_unlock(&resolver->lock);
    if (!is_awaited)
        request_free(request);
}

static void *run_resolver_thread(void *arg)
{
    struct resolver *resolver = arg;
    struct resolver_request *request;

    while ((request = wait_for_request(resolver)) != NULL) {
        resolve_name(request);
        finish_lookup(resolver, request);
    }
    resolver_unref(resolver);
    return NULL;
}

/* Starts a detached thread that blocks all signals. Returns 0 or an errno. The caller holds the lock. */
static int start_resolver_thread(struct resolver *resolver)
{
    pthread_attr_t detached;
    pthread_t thread;
    sigset_t all;
    sigset_t before;
    int result = pthread_attr_init(&detached);

    if (result != 0)
        return result;
    pthread_attr_setdetachstate(&detached, PTHREAD_CREATE_DETACHED);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    result = pthread_create(&thread, &detached, run_resolver_thread, resolver);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&detached);
    if (result != 0)
        return result;
    resolver->threads++;
    resolver->refs++;
    return 0;
}

/* --- the loop's side ------------------------------------------------------------------------- */

static struct resolver_request *take_answered(struct resolver *resolver)
{
    struct resolver_request *request;

    pthread_mutex_lock(&resolver->lock);
    request = queue_take(&resolver->answered);
    pthread_mutex_unlock(&resolver->lock);
    return request;
}

static void call_back(struct resolver_request *request)
{
    const char *addresses[RESOLVER_ADDRESSES_MAX];

    for (size_t i = 0; i < request->count; i++)
        addresses[i] = request->addresses[i];
    request->resolver->requests--;
    request->done(request->arg, addresses, request->count,
                  request->count == 0 ? &request->error : NULL);
    request_free(request);
}

/* Delivers the answers that are there now, one at a time: a callback can cancel other requests or free the resolver.
 * New answers wait for the next turn, so a callback that always asks again cannot block the loop. */
static void on_answers(struct ev_loop *loop, ev_async *watcher, int events)
{
    struct resolver *resolver = watcher->data;
    struct resolver_request *request;
    size_t count;

    (void)loop;
    (void)events;
    pthread_mutex_lock(&resolver->lock);
    count = resolver->answered.count;
    resolver->refs++;
    pthread_mutex_unlock(&resolver->lock);
    for (; count > 0 && (request = take_answered(resolver)) != NULL; count--)
        call_back(request);
    resolver_unref(resolver);
}

struct resolver *resolver_new(struct ev_loop *loop)
{
    struct resolver *resolver = calloc(1, sizeof *resolver);

    if (resolver == NULL)
        return NULL;
    resolver->loop = loop;
    resolver->refs = 1;
    pthread_mutex_init(&resolver->lock, NULL);
    pthread_cond_init(&resolver->request_came, NULL);
    ev_async_init(&resolver->answers_came, on_answers);
    resolver->answers_came.data = resolver;
    ev_async_start(loop, &resolver->answers_came);
    return resolver;
}

void resolver_free(struct resolver *resolver)
{
    if (resolver == NULL)
        return;
    pthread_mutex_lock(&resolver->lock);
    resolver->is_closed = true;
    queue_free_all(&resolver->waiting);
    queue_free_all(&resolver->answered);
    pthread_cond_broadcast(&resolver->request_came);
    pthread_mutex_unlock(&resolver->lock);
    ev_async_stop(resolver->loop, &resolver->answers_came);
    resolver_unref(resolver);
}

static struct resolver_request *request_new(struct resolver *resolver, const char *host,
                                            struct net_error *error)
{
    size_t len = strlen(host);
    struct resolver_request *request;

    if (len > ADDRESS_HOST_MAX) {
        net_error_set(error, "the host is %zu bytes long: at most %d are allowed", len,
                      ADDRESS_HOST_MAX);
        return NULL;
    }
    request = calloc(1, sizeof *request);
    if (request == NULL) {
        net_error_set(error, "out of memory");
        return NULL;
    }
    request->resolver = resolver;
    memcpy(request->host, host, len + 1);
    return request;
}

/* Queues a request for the threads, and starts another thread if all are busy. Returns 0, or an errno if there is no
 * thread at all. */
static int queue_lookup(struct resolver *resolver, struct resolver_request *request)
{
    int result = 0;

    pthread_mutex_lock(&resolver->lock);
    if (resolver->waiting.count >= resolver->idle && resolver->threads < RESOLVER_THREADS_MAX)
        result = start_resolver_thread(resolver);
    if (resolver->threads > 0) {
        result = 0;
        request->state = REQUEST_WAITING;
        queue_add(&resolver->waiting, request);
        pthread_cond_signal(&resolver->request_came);
    }
    pthread_mutex_unlock(&resolver->lock);
    return result;
}

struct resolver_request *resolver_ask(struct resolver *resolver, const char *host,
                                      resolver_done_fn *done, void *arg, struct net_error *error)
{
    struct resolver_request *request = request_new(resolver, host, error);
    int result;

    if (request == NULL)
        return NULL;
    request->done = done;
    request->arg = arg;
    if (set_literal_address(request)) {
        pthread_mutex_lock(&resolver->lock);
        queue_answer(resolver, request);
        pthread_mutex_unlock(&resolver->lock);
    } else if (resolver->requests >= RESOLVER_WAITING_MAX) {
        net_error_set(error, "too many names are being resolved: the limit is %d",
                      RESOLVER_WAITING_MAX);
        request_free(request);
        return NULL;
    } else if ((result = queue_lookup(resolver, request)) != 0) {
        net_error_set(error, "cannot start a thread to resolve \"%s\": %s", host, strerror(result));
        request_free(request);
        return NULL;
    }
    resolver->requests++;
    return request;
}

void resolver_cancel(struct resolver_request *request)
{
    struct resolver *resolver = request->resolver;
    bool is_in_lookup;

    pthread_mutex_lock(&resolver->lock);
    is_in_lookup = request->state == REQUEST_LOOKED_UP;
    if (is_in_lookup)
        request->is_cancelled = true;
    else
        queue_remove(request->state == REQUEST_WAITING ? &resolver->waiting : &resolver->answered,
                     request);
    pthread_mutex_unlock(&resolver->lock);
    resolver->requests--;
    if (!is_in_lookup)
        request_free(request);
}
