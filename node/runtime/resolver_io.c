#include "node/runtime/resolver_io.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/runtime/account_files.h"

#include <errno.h>
#include <stdlib.h>

static void use_directory(void *arg, struct resolver_job *job)
{
    account_files_work(((struct resolver_io *)arg)->files, job);
}

static void on_token(void *arg, struct bytes body, const char *error)
{
    struct resolver_job *job = arg;

    if (error != NULL)
        log_ratelimited(LOG_WARN, "resolver.fetch_failed", "account=%s reason=\"%s\"", job->key,
                        error);
    job->is_answered = error == NULL || strcmp(error, HTTP_GET_NOT_FOUND) == 0;
    resolver_job_answer(job, error == NULL ? body : bytes_of("", 0));
}

static void *get_token(void *arg, struct resolver_job *job)
{
    const struct resolver_io *io = arg;
    struct http_get_request request = io->request;

    buffer_printf(&job->out, "%s%s%c", io->url, job->key, '\0');
    request.url = job->out.data;
    request.done = on_token;
    request.arg = job;
    return job->out.has_failed ? NULL : http_get_start(&request);
}

static void cancel_get(void *get)
{
    http_get_cancel(get);
}

struct url_check {
    struct ev_loop *loop;
    struct net_error *error;
};

static void on_checked(void *arg, struct bytes body, const char *error)
{
    struct url_check *check = arg;

    (void)body;
    net_error_set(check->error, "%s", error == NULL ? "" : error);
    ev_break(check->loop, EVBREAK_ALL);
}

/* The node's loop must not run yet, so the check has its own. Leaves *error empty if the URL answers. */
static void check_url(struct http_get_request request, struct net_error *error)
{
    struct url_check check = {.loop = ev_loop_new(EVFLAG_AUTO), .error = error};

    request.loop = check.loop;
    if (request.loop == NULL)
        return;
    request.resolver = resolver_new(request.loop);
    request.done = on_checked;
    request.arg = &check;
    if (request.resolver != NULL && http_get_start(&request) != NULL)
        ev_run(request.loop, 0);
    resolver_free(request.resolver);
    ev_loop_destroy(request.loop);
}

static void open_url(struct resolver_io *io, struct ev_loop *loop, const struct options *options,
                     struct net_error *error)
{
    const struct resolver_options *resolver = &options->auth->trust->resolver;

    io->url = strdup(resolver->url);
    io->request =
        (struct http_get_request){.loop = loop,
                                  .resolver = resolver_new(loop),
                                  .url = io->url,
                                  .body_bytes_max = NATS_JWT_BYTES_MAX,
                                  .seconds = (double)resolver->timeout_ns / CLOCK_NS_A_SECOND};
    if (strncmp(resolver->url, "https:", 6) == 0 &&
        (io->request.tls = tls_context_new(TLS_CLIENT, &options->resolver_tls, error)) == NULL)
        return;
    net_error_set(error, "out of memory");
    if (io->url != NULL && io->request.resolver != NULL)
        check_url(io->request, error);
}

bool resolver_io_open(struct resolver_io *io, struct ev_loop *loop, const struct options *options,
                      const char *system_account)
{
    const struct operator_trust *trust = options->auth == NULL ? NULL : options->auth->trust;
    struct net_error error = {0};

    io->callbacks = (struct resolver_callbacks){
        .arg = io, .work = use_directory, .get = get_token, .cancel = cancel_get};
    if (trust == NULL || trust->resolver.type == RESOLVER_MEMORY)
        return true;
    if (trust->resolver.type != RESOLVER_URL) {
        io->files = account_files_open(trust->resolver.dir, system_account);
        if (io->files == NULL)
            log_event(LOG_ERROR, "resolver.directory_failed", "dir=\"%s\" reason=\"%s\"",
                      trust->resolver.dir, strerror(errno));
        return io->files != NULL;
    }
    open_url(io, loop, options, &error);
    if (error.text[0] != '\0') /* the URL may contain a secret */
        log_event(LOG_ERROR, "resolver.url_failed",
                  "reason=\"could not fetch the URL of the resolver: %s\"", error.text);
    return error.text[0] == '\0';
}

void resolver_io_close(struct resolver_io *io)
{
    account_files_close(io->files);
    resolver_free(io->request.resolver);
    tls_context_unref(io->request.tls);
    free(io->url);
    *io = (struct resolver_io){0};
}
