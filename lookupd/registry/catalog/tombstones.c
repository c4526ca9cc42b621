#include "lookupd/registry/catalog/tombstones.h"

#include "lib/base/bytes.h"
#include "lib/base/minmax.h"
#include "lib/base/text.h"

#include <stdlib.h>
#include <string.h>

static void free_tombstone(struct tombstone *t)
{
    free(t->id);
    free(t->name);
    free(t->cluster);
    free(t->account);
    free(t);
}

static struct tombstone *copy_of(const struct tombstone *template_of)
{
    struct tombstone *t = malloc(sizeof *t);

    if (t == NULL)
        return NULL;
    *t = *template_of;
    t->id = strdup(template_of->id);
    t->name = strdup(template_of->name);
    t->name_hash = bytes_hash(bytes_of_str(template_of->name));
    t->cluster = strdup(template_of->cluster);
    t->account = strdup(text_or_empty(template_of->account));
    if (t->id != NULL && t->name != NULL && t->cluster != NULL && t->account != NULL)
        return t;
    free_tombstone(t);
    return NULL;
}

struct tombstone *tombstones_find(const struct tombstones *tombstones, const char *id)
{
    struct tombstone *t = tombstones->first;

    while (t != NULL && strcmp(t->id, id) != 0)
        t = t->next;
    return t;
}

void tombstones_remove(struct tombstones *tombstones, struct tombstone *tombstone)
{
    struct tombstone **at = &tombstones->first;

    while (*at != tombstone)
        at = &(*at)->next;
    *at = tombstone->next;
    free_tombstone(tombstone);
    tombstones->count--;
}

static int need_of(const struct tombstone *t)
{
    return tombstone_is_leaf(t) ? 1 : 2 * (t->is_lost + tombstone_is_missing(t));
}

static struct tombstone *find_least_needed(const struct tombstones *tombstones)
{
    struct tombstone *found = tombstones->first;

    for (struct tombstone *t = found; t != NULL; t = t->next) {
        if (need_of(t) <= need_of(found))
            found = t;
    }
    return found;
}

/* The oldest leaf node of the account if that has too many, or else NULL. */
static struct tombstone *find_excess_leaf(const struct tombstones *tombstones, const char *account)
{
    size_t count = 0;

    for (struct tombstone *t = tombstones->first; t != NULL; t = t->next) {
        if (tombstone_is_leaf(t) && strcmp(t->account, account) == 0 &&
            ++count > TOMBSTONES_LEAFS_MAX)
            return t;
    }
    return NULL;
}

void tombstones_add(struct tombstones *tombstones, const struct tombstone *template_of)
{
    struct tombstone *added = copy_of(template_of);
    struct tombstone **at = &tombstones->first;
    struct tombstone *excess;

    if (added == NULL)
        return;
    while (*at != NULL && (*at)->since_wall_ns > added->since_wall_ns)
        at = &(*at)->next;
    added->next = *at;
    *at = added;
    tombstones->count++;
    excess = find_excess_leaf(tombstones, added->account);
    if (excess != NULL)
        tombstones_remove(tombstones, excess);
    else if (tombstones->count > TOMBSTONES_MAX)
        tombstones_remove(tombstones, find_least_needed(tombstones));
}

void tombstones_forget(struct tombstones *tombstones, const char *id)
{
    for (struct tombstone *t; (t = tombstones_find(tombstones, id)) != NULL;)
        tombstones_remove(tombstones, t);
}

/* The lifetime may have changed with the options, so a newer tombstone can expire before an
 * older one. */
void tombstones_expire(struct tombstones *tombstones, uint64_t now_ns)
{
    for (struct tombstone *t = tombstones->first, *next; t != NULL; t = next) {
        next = t->next;
        if (t->until_ns <= now_ns)
            tombstones_remove(tombstones, t);
    }
}

uint64_t tombstones_next_due(const struct tombstones *tombstones)
{
    uint64_t due = UINT64_MAX;

    for (const struct tombstone *t = tombstones->first; t != NULL; t = t->next)
        due = min_of(due, t->until_ns);
    return due;
}

void tombstones_fini(struct tombstones *tombstones)
{
    while (tombstones->first != NULL)
        tombstones_remove(tombstones, tombstones->first);
}

const char *departure_name(enum departure reason)
{
    static const char *const names[] = {[DEPARTURE_CLOSED] = "closed",
                                        [DEPARTURE_SILENT] = "silent",
                                        [DEPARTURE_LEFT] = "left",
                                        [DEPARTURE_TOMBSTONED] = "tombstoned",
                                        [DEPARTURE_STOPPED] = "stopped"};

    return names[reason];
}
