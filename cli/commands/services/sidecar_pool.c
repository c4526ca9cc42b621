#include "cli/commands/services/sidecar_pool.h"

#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/commands/services/consul_files.h"
#include "lib/base/system_file.h"
#include "lib/json/read.h"

#include <signal.h>
#include <stdlib.h>

/* A lookup daemon lists an instance only after it has asked it, about 0.2 s after the registration. */
constexpr uint64_t LISTING_NS = CLOCK_NS_PER_SEC;

struct member {
    struct member *next;
    struct member *predecessor; /* runs the service as it was before a reload; may be nullptr */
    json_t *service;
    struct sidecar sidecar;
    char id[];
};

struct pool {
    const struct sidecar_pool_options *options;
    struct member *members;
};

/* Also ends its predecessor. Accepts nullptr. */
static void end_member(struct member *m)
{
    while (m != nullptr) {
        struct member *predecessor = m->predecessor;

        sidecar_stop(&m->sidecar);
        for (size_t i = 0; i < m->sidecar.checks.count; i++)
            free((void *)(uintptr_t)m->sidecar.checks.items[i].check.program);
        free(m->sidecar.checks.items);
        json_decref(m->service);
        free(m);
        m = predecessor;
    }
}

static struct member *start_member(const struct sidecar_pool_options *o, const char *id,
                                   json_t *service)
{
    const json_t *checks = json_object_get(service, "checks");
    struct checker *checkers = calloc(json_array_size(checks) + 1, sizeof *checkers);
    struct member *m = calloc(1, sizeof *m + strlen(id) + 1);
    size_t count = json_array_size(checks);

    report_need_memory(checkers != nullptr && m != nullptr);
    for (size_t i = 0; i < count; i++) {
        report_need_memory(consul_files_get_check(json_array_get(checks, i), &checkers[i].check));
        checkers[i].check.ca_file = o->ca_file;
    }
    memcpy(m->id, id, strlen(id) + 1);
    m->service = json_incref(service);
    m->sidecar.common = o->model->common;
    m->sidecar.connection_count = o->model->connection_count;
    m->sidecar.service.options = o->model->service.options;
    m->sidecar.service.options.name = json_read_text(service, "name");
    m->sidecar.service.options.metadata = json_object_get(service, "metadata");
    m->sidecar.checks = (struct health_checks){.label = m->id, .items = checkers, .count = count};
    sidecar_start(&m->sidecar);
    return m;
}

/* Removes the member that runs the service <id> of the new <services>, perhaps under an id that is gone. */
static struct member *take_member(struct member **list, const json_t *services, const char *id)
{
    const char *name = json_read_text(json_object_get(services, id), "name");
    struct member **found = nullptr;
    struct member *taken;

    for (struct member **at = list; *at != nullptr; at = &(*at)->next) {
        if (strcmp((*at)->id, id) == 0 ||
            (found == nullptr && json_object_get(services, (*at)->id) == nullptr &&
             strcmp((*at)->sidecar.service.options.name, name) == 0))
            found = at;
    }
    if (found == nullptr)
        return nullptr;
    taken = *found;
    *found = taken->next;
    return taken;
}

json_t *sidecar_pool_read(const struct sidecar_pool_options *options)
{
    json_t *services = consul_files_read(options->dir, options->address);
    size_t count = json_object_size(services);

    if (services != nullptr)
        report_notice("%s has %zu service%s", options->dir, count, REPORT_PLURAL(count));
    return services;
}

static bool load_services(struct pool *p)
{
    json_auto_t *services = nullptr;
    struct member *former = p->members;
    const char *id;
    json_t *service;

    report_skip_repeats(false);
    services = sidecar_pool_read(p->options);
    if (services == nullptr)
        return false;
    p->members = nullptr;
    json_object_foreach(services, id, service)
    {
        struct member *old = take_member(&former, services, id);
        bool is_same =
            old != nullptr && strcmp(old->id, id) == 0 && json_equal(old->service, service);
        struct member *m = is_same ? old : start_member(p->options, id, service);

        if (!is_same && old != nullptr && old->predecessor != nullptr) {
            /* One that has not taken over yet leaves the service to its own predecessor. */
            m->predecessor = old->predecessor;
            old->predecessor = nullptr;
            end_member(old);
        } else if (!is_same) {
            m->predecessor = old;
        }
        m->next = p->members;
        p->members = m;
    }
    for (struct member *next; former != nullptr; former = next) {
        next = former->next;
        end_member(former);
    }
    return true;
}

static void on_hangup(struct ev_loop *, ev_signal *watcher, int)
{
    if (!load_services(watcher->data))
        report_error("the reload has failed; the running services stay as they are");
}

static void advance_member(struct member *m)
{
    const struct sidecar *s = &m->sidecar;
    bool has_failed = sidecar_advance(&m->sidecar) != COMMAND_DONE;

    if (m->predecessor == nullptr)
        return;
    sidecar_advance(&m->predecessor->sidecar);
    /* After a failure, the service must not stay listed with its old checks. */
    if (has_failed || *s->service.failure != '\0' ||
        (s->registered_ns != 0 && clock_now_ns() >= s->registered_ns + LISTING_NS &&
         connection_is_open(&s->links[0].link.connection))) {
        end_member(m->predecessor);
        m->predecessor = nullptr;
    }
}

enum command_status sidecar_pool_run(const struct sidecar_pool_options *options)
{
    struct pool p = {.options = options};
    ev_signal hangup = {.data = &p};

    system_file_raise_limit();
    ev_signal_init(&hangup, on_hangup, SIGHUP);
    ev_signal_start(loop_get(), &hangup);
    if (!load_services(&p)) {
        ev_signal_stop(loop_get(), &hangup);
        return COMMAND_USAGE;
    }
    for (;;) {
        for (struct member *m = p.members; m != nullptr; m = m->next)
            advance_member(m);
        loop_run(loop_after(INTERRUPT_POLL_MS));
    }
}
