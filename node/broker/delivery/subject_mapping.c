#include "node/broker/delivery/subject_mapping.h"

#include "lib/base/text.h"
#include "lib/nats/headers.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>
#include <stdlib.h>

/* A subject and the result of mapping it. */
struct cached_mapping {
    const struct mappings *mappings; /* NULL: unused */
    size_t subject_len;
    char subject[SUBJECT_MAPPING_SUBJECT_MAX];
    struct mapped mapped;
    char out[SUBJECT_MAPPING_SUBJECT_MAX];
};

struct subject_mapping {
    char cluster[CLUSTER_NAME_MAX + 1]; /* name of this node's cluster; empty: none */
    uint32_t cluster_names;             /* broker->cluster_names when the name was copied */
    uint32_t last;                      /* index of the entry used last */
    struct cached_mapping cache[SUBJECT_MAPPING_CACHED];
    struct mapped mapped; /* the last result */
    char out[TRANSFORM_RESULT_MAX];
};

static void refresh_cluster_name(struct subject_mapping *subject_mapping, struct broker *broker)
{
    broker_read(broker);
    subject_mapping->cluster_names = atomic_load(&broker->cluster_names);
    snprintf(subject_mapping->cluster, sizeof subject_mapping->cluster, "%s",
             broker->cluster_name == NULL ? "" : broker->cluster_name);
    broker_read_end(broker);
    for (size_t i = 0; i < SUBJECT_MAPPING_CACHED; i++)
        subject_mapping->cache[i].mappings = NULL;
}

static struct subject_mapping *subject_mapping_of(struct shard *shard)
{
    struct subject_mapping *subject_mapping = shard->delivery->subject_mapping;

    if (subject_mapping == NULL) {
        subject_mapping = calloc(1, sizeof *subject_mapping);
        if (subject_mapping == NULL)
            return NULL;
        shard->delivery->subject_mapping = subject_mapping;
        refresh_cluster_name(subject_mapping, shard->broker);
    } else if (subject_mapping->cluster_names != atomic_load(&shard->broker->cluster_names)) {
        refresh_cluster_name(subject_mapping, shard->broker);
    }
    return subject_mapping;
}

/* Returns the cached result, or NULL. Begins with the entry used last. */
static const struct cached_mapping *find_cached(struct subject_mapping *subject_mapping,
                                                const struct mappings *mappings,
                                                struct bytes subject)
{
    for (uint32_t i = 0; i < SUBJECT_MAPPING_CACHED; i++) {
        uint32_t at = (subject_mapping->last + i) % SUBJECT_MAPPING_CACHED;
        const struct cached_mapping *m = &subject_mapping->cache[at];

        if (m->mappings == mappings && bytes_equal(bytes_of(m->subject, m->subject_len), subject)) {
            subject_mapping->last = at;
            return m;
        }
    }
    return NULL;
}

static void add_to_cache(struct subject_mapping *subject_mapping, const struct mappings *mappings,
                         struct bytes subject)
{
    const struct mapped *mapped = &subject_mapping->mapped;
    struct cached_mapping *m =
        &subject_mapping->cache[(subject_mapping->last + 1) % SUBJECT_MAPPING_CACHED];

    if (!mapped->is_steady || subject.len == 0 || subject.len > sizeof m->subject ||
        mapped->subject.len > sizeof m->out)
        return;
    subject_mapping->last = (uint32_t)(m - subject_mapping->cache);
    m->mappings = mappings;
    m->subject_len = subject.len;
    memcpy(m->subject, subject.data, subject.len);
    m->mapped = *mapped;
    m->mapped.subject = bytes_of(m->out, mapped->subject.len);
    text_append(m->out, mapped->subject);
}

static struct mapped apply_mappings(struct shard *shard,
                                    const struct subject_mapping *subject_mapping,
                                    const struct mappings *mappings, const struct event *message,
                                    char *out)
{
    struct mapping_request request = {.subject = message->subject,
                                      .cluster = bytes_of_str(subject_mapping->cluster),
                                      .chance = &shard->random};
    struct mapped mapped = mappings_apply(mappings, &request, out);
    struct bytes id;
    struct random of_id;

    if (mapped.is_steady)
        return mapped;
    id = headers_read(bytes_of(message->payload.data, message->header_len), MESSAGE_ID_HEADER);
    if (id.len == 0)
        return mapped;
    random_init(&of_id, bytes_digest(id, bytes_digest(message->subject, 0)));
    request.chance = &of_id;
    return mappings_apply(mappings, &request, out);
}

const struct mapped *subject_mapping_apply(struct shard *shard, const struct mappings *mappings,
                                           const struct event *message)
{
    struct bytes subject = message->subject;
    struct subject_mapping *subject_mapping = subject_mapping_of(shard);
    const struct cached_mapping *m =
        subject_mapping == NULL ? NULL : find_cached(subject_mapping, mappings, subject);

    if (subject_mapping == NULL)
        return NULL;
    if (m != NULL)
        return &m->mapped;
    subject_mapping->mapped =
        apply_mappings(shard, subject_mapping, mappings, message, subject_mapping->out);
    add_to_cache(subject_mapping, mappings, subject);
    return &subject_mapping->mapped;
}

struct mapped subject_mapping_apply_once(struct shard *shard, const struct mappings *mappings,
                                         const struct event *message,
                                         char out[TRANSFORM_RESULT_MAX])
{
    const struct subject_mapping *subject_mapping = subject_mapping_of(shard);

    if (subject_mapping == NULL)
        return (struct mapped){.outcome = MAPPING_DROPPED, .has_failed = true}; /* out of memory */
    return apply_mappings(shard, subject_mapping, mappings, message, out);
}

struct bytes subject_mapping_cluster(struct shard *shard)
{
    const struct subject_mapping *subject_mapping = subject_mapping_of(shard);

    return subject_mapping == NULL ? bytes_of_str("") : bytes_of_str(subject_mapping->cluster);
}

void subject_mapping_clear(struct shard *shard)
{
    free(shard->delivery->subject_mapping);
    shard->delivery->subject_mapping = NULL;
}
