/* instances: what the running micro-services say about themselves.
 *
 *     RS+ $G $SRV.PING.adder.42  --1 s later-->  $SRV.STATS.adder.42  --answer-->  requests, errors, times
 *
 * Each instance is asked once when it appears, and again by instances_ask().
 *
 * Ownership  Owns the instances, which live as long as somebody subscribes to their subject.
 * Threads    The registry's thread.
 * Limits     INSTANCES_MAX instances, and INSTANCES_DETAILS_MAX bytes for the details of all. Further ones are listed
 *            without statistics. At most INSTANCES_ASKED_MAX of those that have just appeared are asked at the same
 *            time. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_INSTANCES_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_INSTANCES_H

#include "lib/base/bytes.h"
#include "lib/base/table.h"
#include "lookupd/registry/catalog/subjects.h"

#include <stdbool.h>
#include <stdint.h>

struct registry;

#define INSTANCES_MAX 20000
#define INSTANCES_DETAILS_MAX ((size_t)32 << 20)
#define INSTANCES_ASKED_MAX 100
#define INSTANCES_ENDPOINTS_MAX 64 /* kept for each instance */
/* A client library subscribes to several subjects for a service. All of them exist after this time. */
#define INSTANCES_DELAY_NS (UINT64_C(1) * 1000 * 1000 * 1000)

enum instance_status {
    INSTANCE_NEW, /* has not been asked, or has not answered yet */
    INSTANCE_OK,
    INSTANCE_SILENT /* did not answer the last time; the statistics are older */
};

/* Sums over all endpoints, since the instance started. */
struct instance_stats {
    uint64_t requests;
    uint64_t errors;
    uint64_t processing_ns;
    /* Members of a JSON object: "\"version\":...,\"endpoints\":[...]". Empty if they are too long, or memory ran
     * out. */
    struct bytes details;
};

struct instance {
    struct instance *older; /* in the queue of those that will be asked for the first time */
    struct instance *newer;
    bool is_queued;
    uint64_t due_ns;
    struct registry *registry;
    uint32_t asked; /* requests without an answer */
    enum instance_status status;
    struct instance_stats stats;
    struct subject_name name; /* its texts are in <text> */
    char text[];
};

struct instances {
    struct table by_name;
    struct instance *oldest;
    struct instance *newest;
    uint32_t asked; /* requests without an answer, to all instances */
    size_t details_bytes;
};

/* NULL if there is none. */
const struct instance *instances_find(const struct registry *registry,
                                      const struct subject_name *name);

/* Asks one instance for its statistics. Its subject is "$SRV.PING.<name>.<id>". <waiting> is that of struct
 * request_text. */
void instances_ask(struct registry *registry, const struct subject_name *name, uint32_t *waiting);

static inline const char *instance_status_name(enum instance_status status)
{
    return status == INSTANCE_OK ? "ok" : status == INSTANCE_SILENT ? "silent" : "new";
}

/* Reads the answer of an instance. The details are on the heap; the caller frees them. False if it is no such
 * answer. */
bool instance_stats_read(struct bytes json, struct instance_stats *out);

/* --- for the registry's other modules --------------------------------------------------------- */

/* Call this after each change of interest. Subjects that belong to no service are ignored. */
void instances_interest(struct registry *registry, const struct subject_name *name,
                        enum subjects_change change);

void instances_tick(struct registry *registry);
uint64_t instances_next_due(const struct registry *registry);
void instances_fini(struct registry *registry);
void instances_check(const struct registry *registry);

#endif
