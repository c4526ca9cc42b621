/* Finds messages that a merged value has overtaken, also if that value is gone meanwhile. */
#include "node/broker/account/last_value_store.h"

#include <stdlib.h>

#define GONE_VALUES 1024

struct gone_value {
    uint64_t subject; /* a digest */
    struct value_version version;
};

static size_t place_of(struct bytes subject, struct value_version version)
{
    return (bytes_hash(subject) ^ version.author >> 1) % GONE_VALUES;
}

void stored_note_gone(struct last_value_store *store, const struct stored_value *v)
{
    if (!v->is_merged || value_version_is_guessed(v->version) || store->is_reviewed)
        return;
    if (store->gone == NULL)
        store->gone = calloc(GONE_VALUES, sizeof *store->gone);
    if (store->gone != NULL)
        store->gone[place_of(stored_subject(v), v->version)] =
            (struct gone_value){bytes_digest(stored_subject(v), 0), v->version};
}

static bool stands_for(struct value_version merged, struct value_version sent, uint64_t time_max_ns)
{
    return merged.author == sent.author && sent.time_ns <= merged.time_ns &&
           merged.time_ns <= time_max_ns;
}

/* An author that has forgotten a value begins again with its clock. So a value that is gone must not be ahead. */
bool stored_has_overtaken(const struct last_value_store *store, const struct stored_value *v,
                          const struct last_value *message, uint64_t wall_ns)
{
    struct value_version sent = message->version;
    uint64_t ahead_ns =
        v != NULL && stored_is_valid(store, v, store->now_ns) ? VALUE_VERSION_AHEAD_MAX_NS : 0;
    const struct gone_value *gone =
        store->gone == NULL ? NULL : &store->gone[place_of(message->subject, sent)];

    return (v != NULL && v->is_merged && stands_for(v->version, sent, wall_ns + ahead_ns)) ||
           (gone != NULL && stands_for(gone->version, sent, wall_ns) &&
            gone->subject == bytes_digest(message->subject, 0));
}

bool last_values_have_overtaken(struct account *account, const struct last_value *value,
                                uint64_t now_ns, uint64_t wall_ns)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    bool is_overtaken;

    stored_write(store, now_ns);
    is_overtaken = stored_has_overtaken(store, stored_find(store, value->subject), value, wall_ns);
    stored_write_end(store);
    return is_overtaken;
}
