#include "node/config/mappings.h"

#include "lib/base/table.h"
#include "lib/base/text.h"
#include "lib/json/doc.h"
#include "lib/nats/subject.h"
#include "lib/nats/subject_index.h"

#include <stdio.h>
#include <stdlib.h>

#define PERCENT_MAX 100

struct destination {
    struct subject_transform *transform;
    struct bytes subject; /* as configured */
    struct bytes cluster; /* the list it belongs to; empty: the general one */
    uint32_t from;        /* chosen if a random number from 0 to 99 is at least this, */
    uint32_t below;       /* and less than this */
    bool is_steady;       /* always chosen, and gives the same result for the same subject */
};

/* One source and its destinations. */
struct mapping {
    struct bytes source;
    /* The source is also a destination. If the weights add up to less than 100, the other messages are dropped. */
    bool names_source;
    bool drops_all;
    bool has_clusters; /* some destinations are for one cluster only */
    size_t count;
    struct destination destinations[];
};

struct mappings {
    struct table literals;
    struct mapping **patterns;
    uint32_t pattern_count;
    struct subject_index *index;  /* of <patterns> */
    struct table pattern_sources; /* the same by their source, to find a repeated one */
    enum transform_rules rules;
};

/* --- creation -------------------------------------------------------------------------------- */

struct mappings *mappings_new(void)
{
    return calloc(1, sizeof(struct mappings));
}

void mappings_let_drop_tails(struct mappings *mappings)
{
    mappings->rules = TRANSFORM_MAY_DROP_TAIL;
}

static void mapping_free(struct mapping *mapping)
{
    for (size_t i = 0; i < mapping->count; i++)
        subject_transform_free(mapping->destinations[i].transform);
    free(mapping);
}

void mappings_free(struct mappings *mappings)
{
    struct mapping *mapping;

    if (mappings == NULL)
        return;
    for (uint32_t at = 0; (mapping = table_next(&mappings->literals, &at)) != NULL;)
        mapping_free(mapping);
    table_fini(&mappings->literals);
    for (size_t i = 0; i < mappings->pattern_count; i++)
        mapping_free(mappings->patterns[i]);
    table_fini(&mappings->pattern_sources);
    free(mappings->patterns);
    subject_index_free(mappings->index);
    free(mappings);
}

size_t mappings_count(const struct mappings *mappings)
{
    return table_count(&mappings->literals) + mappings->pattern_count;
}

/* *at counts the slots of the table of literals first, and then the patterns. */
bool mappings_next_source(const struct mappings *mappings, uint32_t *at, struct bytes *source)
{
    uint32_t slots = table_slots(&mappings->literals);
    const struct mapping *mapping = *at < slots ? table_next(&mappings->literals, at) : NULL;

    if (mapping == NULL) {
        if (*at < slots)
            *at = slots;
        if (*at - slots >= mappings->pattern_count)
            return false;
        mapping = mappings->patterns[(*at)++ - slots];
    }
    *source = mapping->source;
    return true;
}

static bool set_refusal(struct transform_error *refusal, const char *text)
{
    snprintf(refusal->text, sizeof refusal->text, "%s", text);
    return false;
}

static bool set_out_of_memory(struct transform_error *refusal)
{
    refusal->lacks_memory = true;
    return set_refusal(refusal, "out of memory");
}

/* --- adding a mapping ------------------------------------------------------------------------ */

/* Sums the weights up to <destinations[last]>, in the list that it belongs to. */
static int64_t total_weight(const struct mapping_destination *destinations, size_t last)
{
    int64_t total = 0;

    for (size_t i = 0; i <= last; i++) {
        if (bytes_equal(destinations[i].cluster, destinations[last].cluster))
            total += destinations[i].weight;
    }
    return total;
}

static bool check_destinations(const struct mapping_destination *destinations, size_t count,
                               struct transform_error *refusal)
{
    if (count > MAPPINGS_DESTINATIONS_MAX)
        return set_refusal(refusal, "too many destinations");
    for (size_t i = 0; i < count; i++) {
        struct bytes subject = destinations[i].subject;

        for (size_t earlier = 0; earlier < i; earlier++) {
            if (bytes_equal(destinations[earlier].subject, subject)) {
                snprintf(refusal->text, sizeof refusal->text, "duplicate entry for \"%.*s\"",
                         subject.len > 200 ? 200 : (int)subject.len, subject.data);
                return false;
            }
        }
        if (destinations[i].weight < 0 || destinations[i].weight > PERCENT_MAX)
            return set_refusal(refusal, "individual weights need to be <= 100");
        if (total_weight(destinations, i) > PERCENT_MAX)
            return set_refusal(refusal, "total weight needs to be <= 100");
    }
    return true;
}

static struct bytes copy_text(char **at, struct bytes text)
{
    struct bytes copy = bytes_of(*at, text.len);

    *at = text_append(*at, text) + 1; /* the memory is zeroed, so a NUL follows */
    return copy;
}

static struct mapping *mapping_new(enum transform_rules rules, struct bytes source,
                                   const struct mapping_destination *destinations, size_t count,
                                   struct transform_error *refusal)
{
    size_t size = sizeof(struct mapping) + count * sizeof(struct destination);
    size_t text_bytes = source.len + 1;
    struct mapping *mapping;
    char *texts;

    for (size_t i = 0; i < count; i++)
        text_bytes += destinations[i].subject.len + destinations[i].cluster.len + 2;
    mapping = calloc(1, size + text_bytes);
    if (mapping == NULL) {
        set_out_of_memory(refusal);
        return NULL;
    }
    texts = (char *)mapping + size;
    mapping->source = copy_text(&texts, source);
    for (size_t i = 0; i < count; i++) {
        const struct mapping_destination *given = &destinations[i];
        struct subject_transform *transform =
            subject_transform_new(source, given->subject, rules, refusal);
        uint32_t below;

        if (transform == NULL) {
            mapping_free(mapping);
            return NULL;
        }
        below = (uint32_t)total_weight(destinations, i);
        mapping->names_source |= bytes_equal(given->subject, source);
        mapping->has_clusters |= given->cluster.len > 0;
        mapping->destinations[mapping->count++] =
            (struct destination){.transform = transform,
                                 .subject = copy_text(&texts, given->subject),
                                 .cluster = copy_text(&texts, given->cluster),
                                 .from = below - (uint32_t)given->weight,
                                 .below = below,
                                 .is_steady = given->weight == PERCENT_MAX &&
                                              subject_transform_is_deterministic(transform)};
    }
    return mapping;
}

static bool is_source(const void *item, const void *key)
{
    return bytes_equal(((const struct mapping *)item)->source, *(const struct bytes *)key);
}

static bool add_literal(struct mappings *m, struct mapping *mapping)
{
    uint32_t hash = bytes_hash(mapping->source);
    struct mapping *old = table_find(&m->literals, hash, is_source, &mapping->source);

    if (old == NULL)
        return table_add(&m->literals, hash, mapping);
    table_replace(&m->literals, hash, old, mapping);
    mapping_free(old);
    return true;
}

/* Rates the next token: -1 for none, 0 for a literal, 1 for "*", 2 for ">". */
static int token_generality(struct bytes *rest)
{
    struct bytes token;

    if (!subject_next_token(rest, &token))
        return -1;
    if (subject_is_tail(token))
        return 2;
    return subject_is_star(token);
}

static bool is_more_specific(struct bytes a, struct bytes b)
{
    int a_generality;
    int b_generality;

    do {
        a_generality = token_generality(&a);
        b_generality = token_generality(&b);
    } while (a_generality == b_generality && a_generality >= 0);
    return a_generality < b_generality;
}

static struct bytes source_at(const void *patterns, uint32_t at)
{
    return ((const struct mapping *const *)patterns)[at]->source;
}

static bool add_pattern(struct mappings *m, struct mapping *mapping)
{
    uint32_t hash = bytes_hash(mapping->source);
    struct mapping *old = table_find(&m->pattern_sources, hash, is_source, &mapping->source);
    struct mapping **patterns;
    size_t at = 0;

    if (old != NULL) {
        while (m->patterns[at] != old)
            at++;
        m->patterns[at] = mapping;
        table_replace(&m->pattern_sources, hash, old, mapping);
        mapping_free(old);
        return true;
    }
    patterns = realloc(m->patterns, (m->pattern_count + 1) * sizeof(struct mapping *));
    if (patterns == NULL)
        return false;
    m->patterns = patterns;
    if (!table_add(&m->pattern_sources, hash, mapping))
        return false;
    patterns[m->pattern_count++] = mapping;
    subject_index_update(&m->index, (const void *)patterns, m->pattern_count, source_at);
    return true;
}

/* Frees <mapping> when out of memory. */
static bool insert_mapping(struct mappings *m, struct mapping *mapping)
{
    if (subject_has_wildcard(mapping->source) ? add_pattern(m, mapping) : add_literal(m, mapping))
        return true;
    mapping_free(mapping);
    return false;
}

bool mappings_add(struct mappings *mappings, struct bytes source,
                  const struct mapping_destination *destinations, size_t count,
                  struct transform_error *refusal)
{
    struct mapping *mapping;

    if (subject_check_subscription(source) != STATUS_OK)
        return set_refusal(refusal, "invalid subject");
    if (mappings_count(mappings) >= MAPPINGS_MAX)
        return set_refusal(refusal, "too many mappings");
    if (!check_destinations(destinations, count, refusal))
        return false;
    mapping = mapping_new(mappings->rules, source, destinations, count, refusal);
    return mapping != NULL && (insert_mapping(mappings, mapping) || set_out_of_memory(refusal));
}

bool mappings_refuse(struct mappings *mappings, struct bytes source)
{
    struct transform_error refusal;
    struct mapping *mapping = mapping_new(mappings->rules, source, NULL, 0, &refusal);

    if (mapping != NULL)
        mapping->drops_all = true;
    return mapping != NULL && insert_mapping(mappings, mapping);
}

/* --- applying -------------------------------------------------------------------------------- */

/* Returns the cluster whose list applies: <cluster> if it has one, or an empty name for the general list. */
static struct bytes select_cluster_list(const struct mapping *mapping, struct bytes cluster)
{
    for (size_t i = 0; mapping->has_clusters && i < mapping->count; i++) {
        if (bytes_equal(mapping->destinations[i].cluster, cluster))
            return cluster;
    }
    return bytes_of(NULL, 0);
}

static struct mapped apply_destination(const struct destination *destination,
                                       const struct mapping_request *request, char *out)
{
    struct mapped mapped = {.outcome = MAPPING_CHANGED, .is_steady = destination->is_steady};

    if (subject_transform_apply(destination->transform, request->subject, request->chance, out,
                                TRANSFORM_RESULT_MAX, &mapped.subject) != TRANSFORM_DONE) {
        mapped.outcome = MAPPING_DROPPED;
        mapped.has_failed = true;
    }
    return mapped;
}

/* Chooses a destination by weight, and maps the subject to it. */
static struct mapped apply_mapping(const struct mapping *mapping,
                                   const struct mapping_request *request, char *out)
{
    struct bytes list = select_cluster_list(mapping, request->cluster);
    uint32_t number = request->chance != NULL ? random_below(request->chance, PERCENT_MAX) : 0;
    bool is_empty = true;
    uint32_t total = 0;

    for (size_t i = 0; i < mapping->count; i++) {
        const struct destination *destination = &mapping->destinations[i];

        if (!bytes_equal(destination->cluster, list))
            continue;
        if (number >= destination->from && number < destination->below)
            return apply_destination(destination, request, out);
        is_empty = false;
        total = destination->below;
    }
    return (struct mapped){.outcome = mapping->drops_all || (mapping->names_source && !is_empty)
                                          ? MAPPING_DROPPED
                                          : MAPPING_UNCHANGED,
                           .is_steady = total == 0,
                           .has_failed = mapping->drops_all};
}

/* Returns the most specific source with wildcards that matches, or NULL. */
static const struct mapping *find_pattern(const struct mappings *m, struct bytes subject)
{
    const struct mapping *best = NULL;
    struct subject_search s;

    for (subject_search_begin(&s, m->index, m->pattern_count, subject); subject_search_next(&s);) {
        const struct mapping *pattern = m->patterns[s.at];

        if (subject_matches(pattern->source, subject) &&
            (best == NULL || is_more_specific(pattern->source, best->source)))
            best = pattern;
    }
    return best;
}

static const struct mapping *find_mapping(const struct mappings *mappings, struct bytes subject)
{
    const struct mapping *mapping = NULL;

    if (table_count(&mappings->literals) > 0)
        mapping = table_find(&mappings->literals, bytes_hash(subject), is_source, &subject);
    return mapping != NULL ? mapping : find_pattern(mappings, subject);
}

struct mapped mappings_apply(const struct mappings *mappings, const struct mapping_request *request,
                             char out[TRANSFORM_RESULT_MAX])
{
    const struct mapping *mapping = find_mapping(mappings, request->subject);

    if (mapping == NULL)
        return (struct mapped){.outcome = MAPPING_UNCHANGED, .is_steady = true};
    return apply_mapping(mapping, request, out);
}

bool mappings_may_lead_to(const struct mappings *mappings, struct bytes subject,
                          bool (*is_wanted)(struct bytes result, const void *arg), const void *arg)
{
    const struct mapping *mapping = mappings == nullptr ? nullptr : find_mapping(mappings, subject);
    char out[TRANSFORM_RESULT_MAX];

    for (size_t i = 0; mapping != nullptr && i < mapping->count; i++) {
        const struct destination *destination = &mapping->destinations[i];
        struct mapped mapped =
            apply_destination(destination, &(struct mapping_request){.subject = subject}, out);

        if (!subject_transform_is_deterministic(destination->transform) ||
            (mapped.outcome == MAPPING_CHANGED && is_wanted(mapped.subject, arg)))
            return true;
    }
    return is_wanted(subject, arg);
}

/* --- showing --------------------------------------------------------------------------------- */

static void put_mapping(const struct mapping *mapping, struct doc *doc)
{
    doc_open(doc, mapping->source.data, '[');
    for (size_t i = 0; i < mapping->count; i++) {
        const struct destination *to = &mapping->destinations[i];

        doc_open(doc, NULL, '{');
        doc_str_if(doc, "cluster", &to->cluster.data);
        doc_text(doc, "subject", to->subject);
        doc_number(doc, "weight", to->below - to->from);
        doc_close(doc, '}');
    }
    doc_close(doc, ']');
}

void mappings_put(const struct mappings *mappings, const char *name, struct doc *doc)
{
    const struct mapping *mapping;

    if (mappings == NULL || mappings_count(mappings) == 0)
        return;
    doc_open(doc, name, '{');
    for (uint32_t at = 0; (mapping = table_next(&mappings->literals, &at)) != NULL;)
        put_mapping(mapping, doc);
    for (size_t i = 0; i < mappings->pattern_count; i++)
        put_mapping(mappings->patterns[i], doc);
    doc_close(doc, '}');
}
