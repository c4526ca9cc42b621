#include "node/features/operator/resolver/resolver_io.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/features/operator/resolver/account_files.h"

#include <errno.h>
#include <stdlib.h>

static void on_token(void *arg, unsigned status, struct bytes body, const char *error)
{
    struct resolver_job *job = arg;

    if (error != NULL)
        log_ratelimited(LOG_WARN, "resolver.fetch_failed", "account=%s reason=\"%s\"", job->key,
                        error);
    job->is_answered = error == NULL || status == 404;
    resolver_job_answer(job, error == NULL ? body : bytes_of("", 0));
}

struct http_get *resolver_io_get(const struct resolver_io *io, struct resolver_job *job)
{
    struct http_get_request request = io->request;

    buffer_printf(&job->out, "%s%s%c", io->url, job->key, '\0');
    request.url = job->out.data;
    request.done = on_token;
    request.arg = job;
    return job->out.has_failed ? NULL : http_get_start(&request);
}

/* Prepares the requests, and checks that the URL answers. error->text is empty on success. request.resolver is for DNS,
 * and has nothing to do with accounts. */
static void open_url(struct resolver_io *io, struct ev_loop *loop, const struct options *options,
                     struct net_error *error)
{
    const struct operator_options *own = options_of_module(options, operator_slot);
    const struct resolver_options *resolver = &trust_of(options->auth)->resolver;

    io->url = strdup(resolver->url);
    io->request =
        (struct http_get_request){.loop = loop,
                                  .resolver = resolver_new(loop),
                                  .url = io->url,
                                  .body_bytes_max = NATS_JWT_BYTES_MAX,
                                  .seconds = (double)resolver->timeout_ns / CLOCK_NS_PER_SEC};
    if (strncmp(resolver->url, "https:", 6) == 0 &&
        (io->request.tls = tls_context_new(TLS_CLIENT, &own->resolver_tls, error)) == NULL)
        return;
    net_error_set(error, "out of memory");
    if (io->url != NULL && io->request.resolver != NULL)
        http_get_check(io->request, error);
}

bool resolver_io_open(struct resolver_io *io, struct ev_loop *loop, const struct options *options,
                      const char *system_account)
{
    const struct operator_trust *trust = trust_of(options->auth);
    struct net_error error = {0};

    if (trust->resolver.type == RESOLVER_MEMORY)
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
}
