#include "lookupd/registry/catalog/incidents.h"

#include "lib/base/array.h"
#include "lib/base/utf8.h"

#include <stdlib.h>

const char *incident_kind_name(enum incident_kind kind)
{
    static const char *const names[INCIDENT_KINDS] = {
        [INCIDENT_JOINED] = "node.joined",
        [INCIDENT_LEFT] = "node.left",
        [INCIDENT_LOST] = "node.lost",
        [INCIDENT_RETURNED] = "node.returned",
        [INCIDENT_REPLACED] = "node.replaced",
        [INCIDENT_DISMISSED] = "node.dismissed",
        [INCIDENT_DRAINED] = "node.drained",
        [INCIDENT_UNDRAINED] = "node.undrained",
        [INCIDENT_REBALANCING] = "node.rebalancing",
        [INCIDENT_REBALANCED] = "node.rebalanced",
        [INCIDENT_CUT_OFF] = "client.cut_off",
        [INCIDENT_SERVICE_DOWN] = "service.down",
        [INCIDENT_SERVICE_UP] = "service.up",
        [INCIDENT_INSTANCE_BROKEN] = "service.broken",
        [INCIDENT_INSTANCE_RECOVERED] = "service.recovered",
    };

    return names[kind];
}

/* --- one incident ----------------------------------------------------------------------------- */

static struct bytes cut_text(const char *text)
{
    return text == NULL ? bytes_of("", 0) : bytes_of(text, strnlen(text, INCIDENT_TEXT_MAX));
}

static size_t text_bytes(const struct incident *incident)
{
    size_t bytes = 0;

    for (size_t i = 0; i < INCIDENT_TEXTS; i++)
        bytes += cut_text(incident->texts[i]).len + 1;
    return bytes;
}

/* Writes <text> and a NUL, with '?' for each byte that is not printable. Returns the end. */
static char *copy_printable(char *to, struct bytes text)
{
    while (text.len > 0) {
        size_t len = utf8_printable_len(text);

        if (len == 0)
            to[len++] = '?';
        else
            memcpy(to, text.data, len);
        to += len;
        text = bytes_after(text, len);
    }
    *to = '\0';
    return to + 1;
}

/* The texts follow the incident in the same allocation. */
static struct incident *copy_incident(const struct incident *incident)
{
    struct incident *copy = malloc(sizeof *copy + text_bytes(incident));
    char *to;

    if (copy == NULL)
        return NULL;
    *copy = *incident;
    copy->at_ns -= copy->at_ns % CLOCK_NS_PER_MS;
    to = (char *)(copy + 1);
    for (size_t i = 0; i < INCIDENT_TEXTS; i++) {
        copy->texts[i] = to;
        to = copy_printable(to, cut_text(incident->texts[i]));
    }
    return copy;
}

static struct incident_entry entry_of(struct incident *incident)
{
    bool is_of_client = incident->kind >= INCIDENT_CUT_OFF || incident_is_of_leaf(incident);
    uint32_t share = is_of_client ? bytes_hash(bytes_of_str(incident->texts[INCIDENT_ACCOUNT])) >> 8
                                  : (uint32_t)incident->kind;

    uint32_t node_hash = bytes_hash(bytes_of_str(incident->texts[INCIDENT_NODE_ID]));

    return (struct incident_entry){.incident = incident,
                                   .node_hash = node_hash,
                                   .share = (uint16_t)(share % INCIDENTS_SHARES),
                                   .is_of_client = is_of_client};
}

/* Nodes may report these two kinds again. But a client is disconnected once, and a process starts once. */
static bool is_duplicate(const struct incidents *incidents, const struct incident_entry *added)
{
    const struct incident *a = added->incident;

    if (a->kind != INCIDENT_CUT_OFF && a->kind != INCIDENT_JOINED)
        return false;
    for (size_t i = 0; i < incidents->count; i++) {
        const struct incident_entry *entry = &incidents->entries[i];
        const struct incident *b = entry->incident;

        if (entry->node_hash == added->node_hash && entry->share == added->share &&
            a->kind == b->kind && a->cid == b->cid &&
            strcmp(a->texts[INCIDENT_NODE_ID], b->texts[INCIDENT_NODE_ID]) == 0)
            return true;
    }
    return false;
}

/* --- the list --------------------------------------------------------------------------------- */

size_t incidents_find_time(const struct incidents *incidents, uint64_t wall_ns)
{
    size_t low = 0;
    size_t high = incidents->count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (incidents->entries[middle].incident->at_ns < wall_ns)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void remove_entries(struct incidents *incidents, size_t first, size_t count)
{
    struct incident_entry *entries = incidents->entries + first;

    for (size_t i = 0; i < count; i++) {
        struct incident_budget *budget = &incidents->budgets[entries[i].is_of_client];

        budget->count--;
        budget->bytes -= text_bytes(entries[i].incident);
        budget->shares[entries[i].share]--;
        free(entries[i].incident);
    }
    incidents->count -= count;
    memmove(entries, entries + count, (incidents->count - first) * sizeof *entries);
}

static void insert_entry(struct incidents *incidents, const struct incident_entry *entry)
{
    struct incident_budget *budget = &incidents->budgets[entry->is_of_client];
    size_t at = incidents_find_time(incidents, entry->incident->at_ns + 1);

    memmove(incidents->entries + at + 1, incidents->entries + at,
            (incidents->count - at) * sizeof *entry);
    incidents->entries[at] = *entry;
    incidents->count++;
    budget->count++;
    budget->bytes += text_bytes(entry->incident);
    budget->shares[entry->share]++;
}

/* On a tie the share of <added> loses. */
static void keep_limits(struct incidents *incidents, const struct incident_entry *added)
{
    const struct incident_budget *budget = &incidents->budgets[added->is_of_client];

    while (budget->count > INCIDENTS_MAX || budget->bytes > INCIDENTS_BYTES_MAX) {
        size_t largest = added->share;
        size_t at = 0;

        for (size_t i = 0; i < INCIDENTS_SHARES; i++) {
            if (budget->shares[i] > budget->shares[largest])
                largest = i;
        }
        while (incidents->entries[at].is_of_client != added->is_of_client ||
               incidents->entries[at].share != largest)
            at++;
        remove_entries(incidents, at, 1);
    }
}

void incidents_add(struct incidents *incidents, const struct incident *incident, uint64_t wall_ns)
{
    struct incident_entry entry;
    struct incident *copy;

    if (incident->at_ns + INCIDENTS_KEPT_NS < wall_ns ||
        !array_grow(&incidents->entries, &incidents->cap, incidents->count + 1, sizeof entry))
        return;
    copy = copy_incident(incident);
    if (copy == NULL)
        return;
    entry = entry_of(copy);
    if (is_duplicate(incidents, &entry)) {
        free(copy);
        return;
    }
    insert_entry(incidents, &entry);
    keep_limits(incidents, &entry);
}

void incidents_remove(struct incidents *incidents, size_t index)
{
    remove_entries(incidents, index, 1);
}

void incidents_expire(struct incidents *incidents, uint64_t wall_ns)
{
    if (incidents->count > 0 && wall_ns > INCIDENTS_KEPT_NS)
        remove_entries(incidents, 0, incidents_find_time(incidents, wall_ns - INCIDENTS_KEPT_NS));
}

void incidents_fini(struct incidents *incidents)
{
    for (size_t i = 0; i < incidents->count; i++)
        free(incidents->entries[i].incident);
    free(incidents->entries);
    *incidents = (struct incidents){0};
}
