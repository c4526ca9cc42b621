#include "lookupd/registry/catalog/incidents.h"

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
    copy->at_ns -= copy->at_ns % CLOCK_NS_A_MS;
    to = (char *)(copy + 1);
    for (size_t i = 0; i < INCIDENT_TEXTS; i++) {
        copy->texts[i] = to;
        to = copy_printable(to, cut_text(incident->texts[i]));
    }
    return copy;
}

static struct incident_entry entry_of(struct incident *incident)
{
    bool is_of_client = !incident_is_of_node(incident) || incident_is_of_leaf(incident);
    uint32_t share = is_of_client ? bytes_hash(bytes_of_str(incident->texts[INCIDENT_ACCOUNT])) >> 8
                                  : (uint32_t)incident->kind;

    uint32_t node_hash = bytes_hash(bytes_of_str(incident->texts[INCIDENT_NODE_ID]));

    if (incident->texts[INCIDENT_SERVICE][0] != '\0') {
        node_hash ^= bytes_hash(bytes_of_str(incident->texts[INCIDENT_SERVICE])) * 31 ^
                     bytes_hash(bytes_of_str(incident->texts[INCIDENT_INSTANCE])) * 97;
    }
    return (struct incident_entry){.incident = incident,
                                   .node_hash = node_hash,
                                   .share = (uint16_t)(share % INCIDENTS_SHARES),
                                   .is_of_client = is_of_client};
}

/* --- duplicates ------------------------------------------------------------------------------- */

static uint64_t time_between(const struct incident *a, const struct incident *b)
{
    return a->at_ns > b->at_ns ? a->at_ns - b->at_ns : b->at_ns - a->at_ns;
}

static bool have_same(const struct incident *a, const struct incident *b, enum incident_text text)
{
    return strcmp(a->texts[text], b->texts[text]) == 0;
}

/* A client is cut off once, and a process starts once. A daemon that reports the other kinds twice has seen them
 * twice. */
static bool is_same(const struct incident *a, const struct incident *b)
{
    if (a->kind != b->kind || a->cid != b->cid || !have_same(a, b, INCIDENT_NODE_ID))
        return false;
    if (a->texts[INCIDENT_SERVICE][0] != '\0' &&
        !(have_same(a, b, INCIDENT_SERVICE) && have_same(a, b, INCIDENT_INSTANCE) &&
          have_same(a, b, INCIDENT_ACCOUNT) && have_same(a, b, INCIDENT_CLUSTER)))
        return false;
    if (a->kind == INCIDENT_CUT_OFF || a->kind == INCIDENT_JOINED || a->at_ns == b->at_ns)
        return true;
    return time_between(a, b) < INCIDENTS_SAME_NS &&
           strcmp(a->texts[INCIDENT_SEEN_BY], b->texts[INCIDENT_SEEN_BY]) != 0;
}

/* Returns the index of the nearest duplicate, or <count>. */
static size_t find_same(const struct incidents *incidents, const struct incident_entry *new)
{
    uint64_t nearest_ns = UINT64_MAX;
    size_t found = incidents->count;

    for (size_t i = 0; i < incidents->count; i++) {
        const struct incident_entry *entry = &incidents->entries[i];

        if (entry->node_hash != new->node_hash || entry->share != new->share ||
            !is_same(entry->incident, new->incident) ||
            time_between(entry->incident, new->incident) >= nearest_ns)
            continue;
        nearest_ns = time_between(entry->incident, new->incident);
        found = i;
    }
    return found;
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
    entry->incident->number = ++incidents->last;
}

/* On a tie the share of <added> loses. Otherwise two daemons could give each other what they have dropped, for ever. */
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

static bool make_room(struct incidents *incidents)
{
    size_t cap = incidents->cap == 0 ? 64 : 2 * incidents->cap;
    struct incident_entry *entries;

    if (incidents->count < incidents->cap)
        return true;
    entries = realloc(incidents->entries, cap * sizeof *entries);
    if (entries == NULL)
        return false;
    incidents->entries = entries;
    incidents->cap = cap;
    return true;
}

bool incidents_add(struct incidents *incidents, const struct incident *incident, uint64_t wall_ns)
{
    struct incident_entry entry;
    struct incident *copy;
    size_t same;

    if (incident->at_ns > wall_ns + INCIDENTS_AHEAD_NS ||
        incident->at_ns + INCIDENTS_KEPT_NS < wall_ns || !make_room(incidents))
        return false;
    copy = copy_incident(incident);
    if (copy == NULL)
        return false;
    entry = entry_of(copy);
    same = find_same(incidents, &entry);
    if (same < incidents->count) {
        if (copy->texts[INCIDENT_BY][0] == '\0' ||
            incidents->entries[same].incident->texts[INCIDENT_BY][0] != '\0') {
            free(copy);
            return false;
        }
        remove_entries(incidents, same, 1);
    }
    insert_entry(incidents, &entry);
    keep_limits(incidents, &entry);
    return true;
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
