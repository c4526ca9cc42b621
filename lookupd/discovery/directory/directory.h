/* directory: which services exist, where their instances are, and whether they work.
 *
 * HTTP, Consul's API, Prometheus and DNS all ask here, so that filters, the order, "healthy" and the index exist once.
 * instances.c fills it.
 *
 *     const struct directory_query query = {.account = account, .name = name, .statuses = DIRECTORY_HEALTHY};
 *
 *     if (!directory_can_answer(directory, &query))
 *         return 503;
 *     directory_instances(directory, &query, put_instance, out);
 *
 * Ownership  Owns services and instances. Pointers to them are valid until the registry gets input or a tick.
 * Threads    The registry's thread.
 * Cost       Queries allocate nothing. A binary search finds a service; then only its instances are looked at.
 * Limits     DIRECTORY_BYTES_MAX for everything. See directory_has_room(). */
#ifndef NATTER_LOOKUPD_DISCOVERY_DIRECTORY_DIRECTORY_H
#define NATTER_LOOKUPD_DISCOVERY_DIRECTORY_DIRECTORY_H

#include "lib/base/table.h"
#include "lookupd/discovery/directory/instance.h"

/* What is outside the reserve holds 25,000 instances, even if each is a service of its own. */
#define DIRECTORY_BYTES_MAX ((size_t)52 << 20)
#define DIRECTORY_RESERVE_BYTES ((size_t)16 << 20) /* of these, for users who hold little */
#define DIRECTORY_SHARES 16384                     /* users with the same hash count as one */

/* Sets of statuses. */
#define DIRECTORY_STATUS(status) (1U << (status))
#define DIRECTORY_HEALTHY (DIRECTORY_STATUS(INSTANCE_OK) | DIRECTORY_STATUS(INSTANCE_MOVING))
#define DIRECTORY_BROKEN (DIRECTORY_STATUS(INSTANCE_SILENT) | DIRECTORY_STATUS(INSTANCE_FAILING))

/* Pointers in the order of their names. */
struct directory_list {
    void **items;
    uint32_t count;
    uint32_t capacity;
};

/* A service in one account of one cluster. */
struct service {
    struct bytes name;
    struct bytes account;
    struct bytes cluster;
    uint32_t counts[INSTANCE_STATUSES]; /* of its instances */
    uint64_t down_since_wall_ns;        /* when it lost its last healthy instance; 0: it has not */
    uint64_t
        last_loss_ns; /* when a check last began to fail, or a healthy instance deregistered; 0: never */

    /* The rest is for the directory and for instances.c. */
    struct directory_list instances;
    struct directory_account *owner;
    uint64_t digest; /* the sum of those of its instances */
    bool was_healthy;
    bool has_lasted; /* it has been down for long enough to be an incident */
    bool has_incident;
    struct timer timer; /* while it is down */
    char text[];
};

/* The services of one account, in all clusters. It is freed with its last one. */
struct directory_account {
    uint64_t digest;
    size_t bytes;
    struct bytes name;
    char text[];
};

struct directory {
    /* Grows with each change of any answer, except of counters. Compare it once in each turn of the event loop. */
    uint64_t changes;
    bool is_known;    /* the daemon has asked the instances that it found at its start */
    bool is_partial;  /* some nodes, or all, are out of the daemon's reach */
    bool is_blind;    /* all are */
    bool is_in_doubt; /* about some cluster: see reach.h */
    /* While it is partial or in doubt, and for INSTANCES_RECOVERY_NS after that, a start or a stall. */
    bool distrusts_silence;
    uint64_t distrust_from_ns;      /* that holds only for leases that have ended after this time */
    struct directory_list services; /* by account, name without regard to case, name, and cluster */
    struct table accounts;          /* struct directory_account by name */
    uint32_t instance_count;
    size_t bytes;
    size_t service_bytes;              /* the part for services, without their instances */
    uint32_t shares[DIRECTORY_SHARES]; /* the bytes of each user's instances */
};

/* Empty texts and zeros select everything. */
struct directory_query {
    struct bytes account;
    struct bytes cluster;
    struct bytes name; /* of the service; needs <account> */
    struct bytes tags; /* see instance_has_tags() */
    struct bytes zone; /* only instances in this zone */
    struct bytes near; /* the asker's zone: its instances come first */
    unsigned statuses; /* a set of DIRECTORY_STATUS() */
    bool is_remote;    /* the asker is on another machine than the daemon */
    bool ignores_case; /* of name, tag and zone, as DNS does */
    /* directory_services() also visits services that are down and have no instance left. */
    bool wants_empty;
    /* The instances of a service begin with this one, modulo their number; to spread load. */
    uint32_t rotation;
};

/* Whether the daemon knows enough to answer the query. Otherwise answer 503 or SERVFAIL, so that load balancers keep
 * their servers. False if:
 *
 *   - the directory is not known;
 *   - it is blind, and has nothing for the query;
 *   - it doubts a silent instance of a service, and no healthy one has replied to a question that was asked after the
 *     doubted ones first missed one. While it is blind, the doubted one is enough. A query without a name fails for
 *     this reason only if it selects by status. */
bool directory_can_answer(const struct directory *directory, const struct directory_query *query);

/* Whether the instance is silent, but may be healthy out of the daemon's reach: the daemon distrusts silence, or gets
 * no timely reports from that instance's node. */
bool directory_doubts(const struct directory *directory, const struct instance *instance);

/* For a proxy that reads all services in one pass, and applies nothing if one of them fails. If the daemon only misses
 * a minority of the nodes, it can tell such a proxy what a 503 would have made it keep: the healthy instances, and the
 * silent ones for which directory_is_held() is true. Otherwise this returns false, since no answer of the daemon is
 * reliable. Sets *replied_ns for directory_is_held(). */
bool directory_can_hold(const struct directory *directory, const struct directory_query *query,
                        uint64_t *replied_ns);
bool directory_is_held(const struct instance *instance, uint64_t replied_ns);

/* Reads the name of a status, or "passing". False if it is neither. */
bool directory_read_statuses(struct bytes text, unsigned *statuses);

/* Calls <each> for the selected instances, until it returns false: near ones first, then by service, then by ID.
 * With <is_remote>, it may get a copy of an instance, which has another address.
 * Returns whether it was stopped. If <each> is NULL, it stops at the first one, and so tells whether there is any. */
typedef bool directory_instance_fn(void *arg, const struct instance *instance);
bool directory_instances(const struct directory *directory, const struct directory_query *query,
                         directory_instance_fn *each, void *arg);

/* The same for the services with the query's account, cluster and name, in order. */
typedef bool directory_service_fn(void *arg, const struct service *service);
bool directory_services(const struct directory *directory, const struct directory_query *query,
                        directory_service_fn *each, void *arg);

/* Whether directory_services() would find any. */
bool directory_has_service(const struct directory *directory, const struct directory_query *query);

/* A hash of the selected instances, without counters, times, reasons and order. It is equal at two daemons that know
 * the same, never 0, and below 10^14. Looks at each instance if the query has a tag, zone or statuses. */
uint64_t directory_index(const struct directory *directory, const struct directory_query *query);

/* Changes whenever the index of <query> or directory_can_answer() may have, and looks at no instance. A blocked reader
 * compares this when directory->changes has grown, and the index only if this differs. It ignores <distrusts_silence>,
 * since a 503 would only tell the reader to keep the answer that it has. <query> must name an account. */
uint64_t directory_version(const struct directory *directory, const struct directory_query *query);

/* The number of its instances with one of <statuses>; 0 counts all. */
uint32_t service_count(const struct service *service, unsigned statuses);

/* "ok": it has healthy instances, and no silent or failing one. "degraded": it has both. "down": it has no healthy one.
 * "new": none has answered yet. */
const char *service_status_name(const struct service *service);

/* --- for instances.c -------------------------------------------------------------------------- */

struct service_name {
    struct bytes account;
    struct bytes name;
    struct bytes cluster;
};

/* NULL if there is none. */
struct instance *directory_find(const struct directory *directory, const struct service_name *name,
                                struct bytes id);

/* Adds an instance that does not exist yet, and its service if needed. The caller sets its node, and then calls
 * directory_update(). NULL if memory runs out. */
struct instance *directory_add(struct directory *directory, const struct service_name *name,
                               struct bytes id);

/* Call this after each change of an instance. It brings address, counts, index and memory up to date. */
void directory_update(struct directory *directory, struct instance *instance);

/* Frees an instance, but leaves its service. */
void directory_remove(struct directory *directory, struct instance *instance);
void directory_remove_service(struct directory *directory,
                              struct service *service); /* an empty one */

/* The index of a user in directory->shares. <user> is the number that its node reports. Until then, an instance belongs
 * to DIRECTORY_NEWCOMERS. */
#define DIRECTORY_NEWCOMERS UINT64_MAX
uint32_t directory_share(struct bytes account, uint64_t user);
void directory_set_user(struct directory *directory, struct instance *instance, uint64_t user);

/* Whether a user may grow, if <spare_bytes> more were in use. It may use the reserve while it holds less than it leaves
 * free, and its account less than SUBJECTS_RESERVE_FACTOR times that. So the user who holds most is refused first. */
bool directory_has_room(const struct directory *directory, struct bytes account, uint32_t share,
                        size_t spare_bytes);

void directory_fini(struct directory *directory); /* every service must have been removed */
void directory_check(const struct directory *directory);

#endif
