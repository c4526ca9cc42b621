#include "node/config/imports.h"

#include "lib/base/conf.h"
#include "lib/base/text.h"
#include "lib/nats/interest.h"
#include "lib/nats/subject.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* --- the accounts that an export admits ------------------------------------------------------ */

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

struct admitted_accounts *admitted_accounts_new(const struct conf_value *list)
{
    struct admitted_accounts *names;
    size_t count = 0;

    for (const struct conf_value *name = list->first; name != nullptr; name = name->next)
        count++;
    names = calloc(1, sizeof *names + count * sizeof *names->items);
    if (names == nullptr)
        return nullptr;
    atomic_init(&names->refs, 1);
    for (const struct conf_value *name = list->first; name != nullptr; name = name->next) {
        if ((names->items[names->count++] = strdup(text_or_empty(name->text))) == nullptr) {
            admitted_accounts_unref(names);
            return nullptr;
        }
    }
    qsort((void *)names->items, names->count, sizeof *names->items, compare_names);
    return names;
}

void admitted_accounts_unref(struct admitted_accounts *names)
{
    if (names == nullptr || atomic_fetch_sub(&names->refs, 1) > 1)
        return;
    for (size_t i = 0; i < names->count; i++)
        free(names->items[i]);
    free(names);
}

bool admitted_accounts_have(const struct admitted_accounts *names, const char *name)
{
    return names != nullptr &&
           bsearch((const void *)&name, (const void *)names->items, names->count,
                   sizeof *names->items, compare_names) != nullptr;
}

static bool are_same_names(const struct admitted_accounts *a, const struct admitted_accounts *b)
{
    bool is_same = a != nullptr && b != nullptr && a->count == b->count;

    for (size_t i = 0; is_same && i < a->count; i++)
        is_same = strcmp(a->items[i], b->items[i]) == 0;
    return is_same || a == b;
}

/* --- building -------------------------------------------------------------------------------- */

struct bytes import_token_at(const char *subject, size_t position)
{
    struct bytes rest = bytes_of_str(subject);
    struct bytes token;

    while (subject_next_token(&rest, &token)) {
        if (--position == 0)
            return token;
    }
    return bytes_of("", 0);
}

const struct export *exports_find(const struct export *exports, size_t count,
                                  const struct wanted_import *wanted,
                                  bool (*admits)(const struct export *export, const void *arg),
                                  const void *arg)
{
    struct bytes subject = bytes_of_str(wanted->subject);
    const struct export *found = NULL;
    bool has_exact = false;

    for (size_t i = 0; i < count; i++) {
        const struct export *e = &exports[i];
        bool is_exact;

        if (e->kind != wanted->kind || strncmp(e->subject, wanted->subject, e->literal_len) != 0 ||
            strcmp(e->account, wanted->account) != 0 ||
            !subject_covers(bytes_of_str(e->subject), subject) ||
            (e->account_position > 0 &&
             !bytes_equal_str(import_token_at(wanted->subject, e->account_position),
                              wanted->importer)))
            continue;
        is_exact = strcmp(e->subject, wanted->subject) == 0;
        if (is_exact && !has_exact)
            found = NULL;
        has_exact |= is_exact;
        if ((is_exact || (!has_exact && found == NULL)) &&
            (e->restriction == NULL || admits(e, arg)))
            found = e;
    }
    return found;
}

/* Sets the import's account, and its transforms in both directions. */
static bool make_transforms(const struct wanted_import *wanted, struct import *import,
                            struct transform_error *refusal)
{
    const char *prefix = text_or_empty(wanted->prefix);
    size_t len = strlen(prefix);
    char here[TRANSFORM_TEXT_MAX + 2]; /* if it is truncated, it is too long for a transform */

    snprintf(here, sizeof here, "%s%s%s", prefix, len > 0 && prefix[len - 1] != '.' ? "." : "",
             wanted->to != NULL ? wanted->to : wanted->subject);
    import->account = strdup(wanted->account);
    if (import->account != NULL) {
        import->inward = subject_transform_new(bytes_of_str(wanted->subject), bytes_of_str(here),
                                               TRANSFORM_REVERSIBLE, refusal);
    }
    if (import->inward != NULL)
        import->outward = subject_transform_reverse(import->inward);
    return import->outward != NULL;
}

static struct bytes identifying_subject(const struct import *import, enum import_kind kind)
{
    return subject_transform_source(kind == IMPORT_STREAM ? import->inward : import->outward);
}

/* A second import with the same subjects would deliver everything twice. */
static bool is_duplicate(const struct import_list *list, const struct import *import,
                         enum import_kind kind)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct import *other = &list->items[i];

        if (other->hash == import->hash && strcmp(other->account, import->account) == 0 &&
            bytes_equal(identifying_subject(other, kind), identifying_subject(import, kind)))
            return true;
    }
    return false;
}

static void free_import(struct import *import)
{
    free(import->account);
    admitted_accounts_unref(import->admitted);
    subject_transform_free(import->outward);
    subject_transform_free(import->inward);
}

static struct bytes subject_here(const void *items, uint32_t at)
{
    return subject_transform_source(((const struct import *)items)[at].outward);
}

bool imports_add(struct imports **imports, const struct wanted_import *wanted,
                 const struct export *export, struct transform_error *refusal)
{
    struct import import = {
        .shares = wanted->shares,
        .allows_trace = wanted->allows_trace || export->allows_trace,
        .response = export->response,
        .is_private = export->restriction != nullptr || export->account_position > 0,
        .threshold_ns = export->threshold_ns > 0 ? export->threshold_ns : IMPORT_THRESHOLD_NS};
    struct import_list *list;
    struct import *items = NULL;

    snprintf(refusal->text, sizeof refusal->text, "out of memory");
    if (*imports == NULL && (*imports = calloc(1, sizeof **imports)) == NULL)
        return false;
    list = &(*imports)->of[wanted->kind];
    if (make_transforms(wanted, &import, refusal)) {
        import.hash = bytes_hash(identifying_subject(&import, wanted->kind)) ^
                      bytes_hash(bytes_of_str(import.account));
        if (!is_duplicate(list, &import, wanted->kind))
            items = realloc(list->items, (list->count + 1) * sizeof *items);
        else
            snprintf(refusal->text, sizeof refusal->text, "%s import already exists",
                     import_kind_name(wanted->kind));
    }
    if (items == NULL) {
        free_import(&import);
        return false;
    }
    import.admitted = export->admitted;
    if (import.admitted != nullptr)
        atomic_fetch_add(&import.admitted->refs, 1);
    list->items = items;
    items[list->count++] = import;
    subject_index_update(&list->index, items, (uint32_t)list->count, subject_here);
    return true;
}

/* --- following ------------------------------------------------------------------------------- */

size_t import_walk_count(struct import_walk *walk, const struct imports *imports,
                         enum import_kind kind)
{
    size_t count = imports == NULL ? 0 : imports->of[kind].count;

    if (count == 0 || walk->hops == 0 || !imports->is_unchecked)
        return count;
    if (count > walk->visits_left) {
        count = walk->visits_left;
        walk->is_cut = true;
    }
    walk->visits_left -= (unsigned)count;
    return count;
}

/* True if the newest import of the path leads back to an account on the path, with a subject that would take the
 * same import again. So A and B may import from each other, as long as they import different subjects. */
static bool closes_cycle(const struct import_walk *walk, struct bytes there)
{
    for (unsigned i = 0; i <= walk->hops; i++) {
        if (strcmp(walk->accounts[i], walk->path[walk->hops]->account) == 0 &&
            subject_overlap(subject_transform_source(walk->path[i]->outward), there))
            return true;
    }
    return false;
}

bool import_walk_is_admitted(const struct import_walk *walk, const struct import *import)
{
    return walk->hops == 0 || !import->is_private ||
           strcmp(walk->accounts[0], import->account) == 0 ||
           admitted_accounts_have(import->admitted, walk->accounts[0]);
}

bool import_walk_enter(struct import_walk *walk, const struct imports *imports,
                       const struct import *import, struct bytes there)
{
    if (walk->hops == 0 && imports->is_unchecked) {
        if (walk->chains_left < IMPORT_CHAINS_MIN)
            walk->chains_left = IMPORT_CHAINS_MIN;
        if (walk->visits_left < IMPORT_VISITS_MIN)
            walk->visits_left = IMPORT_VISITS_MIN;
    }
    if (walk->hops < IMPORT_HOPS_MAX && walk->chains_left > 0) {
        walk->chains_left--;
        walk->path[walk->hops] = import;
        if (!imports->is_unchecked || !closes_cycle(walk, there)) {
            walk->accounts[++walk->hops] = import->account;
            return true;
        }
    }
    walk->is_cut = true;
    return false;
}

bool import_reaches(const struct import *import, struct bytes pattern,
                    char out[TRANSFORM_RESULT_MAX], struct bytes *there)
{
    struct bytes here = subject_transform_source(import->outward);
    char text[TRANSFORM_RESULT_MAX];
    struct bytes both;

    if (pattern.len + here.len > sizeof text)
        return false;
    both = subject_intersect(pattern, here, text);
    return both.len > 0 &&
           subject_transform_pattern(import->outward, both, out, TRANSFORM_RESULT_MAX, there) ==
               TRANSFORM_DONE &&
           (!subject_has_wildcard(*there) || subject_token_count(*there) <= INTEREST_TOKENS_MAX);
}

/* --- sharing and freeing --------------------------------------------------------------------- */

static void free_list(struct import_list *list)
{
    if (list->sharers != NULL && atomic_fetch_sub(list->sharers, 1) > 1)
        return;
    for (size_t i = 0; i < list->count; i++)
        free_import(&list->items[i]);
    subject_index_free(list->index);
    free(list->items);
    free(list->sharers);
}

static bool is_same_stream(const struct import *a, const struct import *b)
{
    return strcmp(a->account, b->account) == 0 && a->allows_trace == b->allows_trace &&
           subject_transform_is_equal(a->inward, b->inward) && a->is_private == b->is_private &&
           are_same_names(a->admitted, b->admitted);
}

bool imports_share_streams(struct imports *fresh, struct imports *before)
{
    struct import_list none = {0};
    struct import_list *now = fresh == NULL ? &none : &fresh->of[IMPORT_STREAM];
    struct import_list *kept = before == NULL ? &none : &before->of[IMPORT_STREAM];

    if (now->count != kept->count)
        return false;
    if (now->count == 0 || now->items == kept->items)
        return true;
    for (size_t i = 0; i < now->count; i++) {
        if (!is_same_stream(&now->items[i], &kept->items[i]))
            return false;
    }
    if (kept->sharers == NULL) {
        kept->sharers = malloc(sizeof *kept->sharers);
        if (kept->sharers == NULL)
            return false;
        atomic_init(kept->sharers, 1);
    }
    atomic_fetch_add(kept->sharers, 1);
    free_list(now);
    *now = *kept;
    return true;
}

void imports_free(struct imports *imports)
{
    if (imports == NULL)
        return;
    free_list(&imports->of[IMPORT_STREAM]);
    free_list(&imports->of[IMPORT_SERVICE]);
    free(imports);
}
