/* store_probe: reads the stores of the fixture's node. Tests use only these functions to look inside a store. */
#ifndef NATTER_TESTS_UNIT_FEATURES_VALUES_STORE_PROBE_H
#define NATTER_TESTS_UNIT_FEATURES_VALUES_STORE_PROBE_H

#include "node/features/values/store.h"
#include "tests/unit/broker/fixture.h"

#include <assert.h>

static inline const struct subject *probe_subject(const struct account *account, const char *name)
{
    const struct store *store = store_of(account);

    return store == NULL ? NULL : subject_find(store, bytes_of_str(name));
}

/* Returns the body of the last value; "" for a deletion, or if there is none. */
static inline const char *probe_value(const struct account *account, const char *subject)
{
    const struct subject *s = probe_subject(account, subject);

    return subject_has_value(s) ? text_of("%.*s", BYTES_ARG(entry_body(s->value))) : "";
}

/* Returns the version of the last value or deletion; 0 if there is none. */
static inline uint64_t probe_version(const struct account *account, const char *subject)
{
    const struct subject *s = probe_subject(account, subject);

    return s == NULL || s->value == NULL ? 0 : s->value->version_ns;
}

/* Returns the bodies of the history messages, each followed by a space. */
static inline const char *probe_history(const struct account *account, const char *subject)
{
    const struct subject *s = probe_subject(account, subject);
    struct entry_key key = entry_key_behind(0);
    const char *text = "";

    for (const struct entry *e; s != NULL && (e = entry_after(s->history, IN_HISTORY, key)) != NULL;
         key = entry_key_of(e))
        text = text_of("%s%.*s ", text, BYTES_ARG(entry_body(e)));
    return text;
}

/* Accepts NULL, and an account without a store. */
static inline struct figures probe_figures(const struct account *account)
{
    const struct store *store = store_of(account);

    return store == NULL ? (struct figures){0} : store->figures;
}

/* Returns the memory of all stores of the node. <account> has one of them. */
static inline uint64_t probe_node_bytes(const struct account *account)
{
    return store_of(account)->node->settings->stored_bytes;
}

static inline void probe_count_subject(const struct subject *s, struct figures *sum)
{
    struct entry_key key = entry_key_behind(0);
    uint32_t kept = 0;

    assert(s->value != NULL || s->history != NULL || s->tombstones != NULL || s->held != NULL ||
           s->ids != nullptr);
    for (const struct entry *e; (e = entry_after(s->history, IN_HISTORY, key)) != NULL;
         key = entry_key_of(e)) {
        assert(e->is_history && e->subject == s);
        sum->bytes += entry_bytes(e);
        kept++;
    }
    assert(kept == s->history_count);
    sum->history += kept;
    if (s->value != NULL) {
        sum->bytes += s->value->is_history ? 0 : entry_bytes(s->value);
        *(subject_has_value(s) ? &sum->values : &sum->deletions) += 1;
    }
}

/* Returns the bytes on the set, and adds those of its ids to *id_bytes. */
static inline uint64_t probe_check_set(const struct store *store, const struct entry_set *set,
                                       uint64_t *id_bytes)
{
    struct entry_key key = entry_key_behind(0);
    struct amount sum = {0};

    for (const struct entry *e; (e = entry_after(set->entries, IN_RULE, key)) != NULL;
         key = entry_key_of(e)) {
        assert(entry_set_of(e) == set);
        assert(!e->is_id || message_id_lookup(store, e->subject, e->id_digest) == e);
        *id_bytes += e->is_id ? entry_bytes(e) : 0;
        sum = (struct amount){sum.count + 1, sum.bytes + entry_bytes(e)};
    }
    assert(sum.count == set->used.count && sum.bytes == set->used.bytes);
    return sum.bytes;
}

/* Asserts that the subjects, rules and figures of the account's store agree. */
static inline void probe_check(const struct account *account)
{
    const struct store *store = store_of(account);
    struct subject_key key = {0};
    struct figures sum = {0};
    uint64_t indexed_bytes = 0;
    uint64_t id_bytes = 0;

    if (store == NULL)
        return;
    for (const struct subject *s; (s = subject_next(store, &key)) != NULL;) {
        assert(subject_find(store, subject_name(s)) == s);
        probe_count_subject(s, &sum);
    }
    for (const struct rule *rule = store->rules; rule != NULL; rule = rule->next) {
        for (int i = 0; i < ENTRY_SETS; i++)
            indexed_bytes += probe_check_set(store, &rule->sets[i], &id_bytes);
    }
    assert(id_bytes == (uint64_t)ENTRY_BYTES * table_count(&store->ids));
    sum.bytes += id_bytes;
    assert(sum.values == store->figures.values && sum.deletions == store->figures.deletions);
    assert(sum.history == store->figures.history);
    assert(sum.bytes == store->figures.bytes && sum.bytes == indexed_bytes);
}

#endif
