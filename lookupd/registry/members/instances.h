/* instances: what the running micro-services say about themselves.
 *
 *     RS+ $G $SRV.PING.adder.42  --1 s later-->  $SRV.STATS.adder.42  --answer-->  requests, errors, times
 *
 * Each instance is asked once when it appears, and again by instances_ask().
 *
 * Ownership  Owns the instances, which live as long as somebody subscribes to their subject.
 * Threads    The registry's thread.
 * Limits     INSTANCES_BYTES_MAX for all instances. At that limit, the account that has most loses its newest
 *            instances, which are then listed without statistics. At most INSTANCES_ASKED_MAX of those that have just
 *            appeared are asked at the same time, and their accounts take turns. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_INSTANCES_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_INSTANCES_H

#include "lib/base/bytes.h"
#include "lib/base/table.h"
#include "lookupd/registry/catalog/subjects.h"

#include <stdbool.h>
#include <stdint.h>

struct registry;

#define INSTANCES_BYTES_MAX ((size_t)32 << 20)
#define INSTANCE_BYTES 512                     /* counted for each, besides its names and details */
#define INSTANCES_ANSWER_MAX ((size_t)1 << 20) /* bytes; a longer answer counts as none */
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

struct instance_queue {
    struct instance *oldest;
    struct instance *newest;
};

struct instance {
    struct instance *next;  /* of the same account, the newest first */
    struct instance **back; /* see list.h */
    struct instance_account *account;
    struct instance *older; /* in the queue of those that will be asked for the first time */
    struct instance *newer;
    struct instance_queue *queue; /* NULL: it is in none */
    uint64_t due_ns;
    struct registry *registry;
    uint32_t asked; /* requests without an answer */
    enum instance_status status;
    struct instance_stats stats;
    struct subject_name name; /* its texts are in <text> */
    char text[];
};

/* The instances of one account, in all clusters. It is freed with its last one. */
struct instance_account {
    struct instance_account *older; /* in the turns of struct instances, unless <due> is empty */
    struct instance_account *newer;
    struct instance_queue due; /* their delay is over */
    struct instance *first;
    size_t bytes;
};

struct instances {
    struct table by_name;
    struct table accounts; /* struct instance_account by the name that its instances have */
    struct instance_account *largest; /* NULL: not known */
    struct instance_queue delayed;
    struct {
        struct instance_account *oldest;
        struct instance_account *newest;
    } turns;
    uint32_t asked; /* requests without an answer, to all instances */
    size_t bytes;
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
 * answer. Takes a few passes over the text, and no memory in proportion to it. */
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
