/* mappings: rewrites the subjects that clients of an account publish to.
 *
 *     mappings {
 *         "orders.*": "orders.{{partition(3,1)}}.$1"
 *         "foo":      [ { destination: foo.v1, weight: 90% }, { destination: foo.v2, weight: 10% } ]
 *         "bar":      [ { destination: bar.x, weight: 100% }, { destination: bar.e, weight: 100%, cluster: east } ]
 *     }
 *
 * Each message is mapped at most once, before anything else: the result is not mapped again. If several
 * sources match, a source without wildcards wins, then the most specific: compared from the left, a literal
 * token wins over "*", and "*" over ">".
 *
 * Weights are percentages. Destinations with a "cluster" form a list of their own, which replaces the general
 * list on nodes of that cluster. The weights of a list add up to at most 100. The rest of the messages keeps
 * its subject, unless any list names the source itself as a destination: then the rest is dropped on purpose,
 * as in nats-server.
 *
 * Ownership  Owns copies of its strings.
 * Threads    Constant once filled; any thread may read. Only filling it allocates.
 * Limits     MAPPINGS_MAX sources, MAPPINGS_DESTINATIONS_MAX destinations for each.
 * Cost       One table lookup for all literal sources, and a search of subject_index.h for the others. */
#ifndef NATTER_NODE_CONFIG_MAPPINGS_H
#define NATTER_NODE_CONFIG_MAPPINGS_H

#include "lib/base/conf.h"
#include "lib/base/random.h"
#include "lib/nats/subject_transform.h"

#include <stddef.h>
#include <stdint.h>

#define MAPPINGS_MAX 4096
#define MAPPINGS_DESTINATIONS_MAX 256

struct mappings;

struct mapping_destination {
    struct bytes subject; /* may contain placeholders such as "$1" */
    int64_t weight;       /* percentage */
    struct bytes cluster; /* only on nodes of this cluster; empty: on all others */
};

/* Returns an empty set, or NULL if memory runs out. */
struct mappings *mappings_new(void);

/* From now on, accepts a destination that does not use the ">" of its source, as in "orders.>": "dead". The option
 * unrouted allows that. For mappings, nats-server refuses it. */
void mappings_let_drop_tails(struct mappings *mappings);

void mappings_free(struct mappings *mappings);

size_t mappings_count(const struct mappings *mappings);

/* Returns the next source, in no particular order. False at the end. *at is 0 at the start. */
bool mappings_next_source(const struct mappings *mappings, uint32_t *at, struct bytes *source);

/* Adds a mapping, or replaces the one with the same source. On failure it returns false, fills
 * *refusal with an error text (that of nats-server, if there is one), and changes nothing. */
bool mappings_add(struct mappings *mappings, struct bytes source,
                  const struct mapping_destination *destinations, size_t count,
                  struct transform_error *refusal);

/* Adds a mapping that drops all messages. <source> must be valid. False when out of memory. */
bool mappings_refuse(struct mappings *mappings, struct bytes source);

enum mapping_outcome {
    MAPPING_UNCHANGED,
    MAPPING_CHANGED,
    MAPPING_DROPPED /* by its weight, unless <has_failed> */
};

/* A subject to map. */
struct mapping_request {
    struct bytes subject;
    struct bytes cluster;  /* the node's cluster; empty: none */
    struct random *chance; /* NULL: not random; the first possible destination is chosen */
};

struct mapped {
    enum mapping_outcome outcome;
    bool is_steady;       /* this subject always maps to the same result in this cluster */
    bool has_failed;      /* MAPPING_DROPPED: the mapping or its result is not valid */
    struct bytes subject; /* MAPPING_CHANGED: the new subject, in <out> */
};

struct mapped mappings_apply(const struct mappings *mappings, const struct mapping_request *request,
                             char out[TRANSFORM_RESULT_MAX]);

/* Whether is_wanted() accepts <subject>, or what any destination of any weight or cluster makes of it. A destination
 * with random() always counts. <mappings> may be NULL. */
bool mappings_may_lead_to(const struct mappings *mappings, struct bytes subject,
                          bool (*is_wanted)(struct bytes result, const void *arg), const void *arg);

/* Writes the member <name> of /accountz, unless there are none. Accepts NULL. */
struct doc;
void mappings_put(const struct mappings *mappings, const char *name, struct doc *doc);

#endif
