#include "node/features/operator/account_links.h"

#include "lib/base/log.h"
#include "node/features/operator/operator_state.h"

#include <stdlib.h>

#define PAUSE_FIRST_NS CLOCK_NS_PER_MS
#define PAUSE_LAST_NS (60 * CLOCK_NS_PER_SEC)

struct account_links {
    struct deadline deadline; /* first; see on_links_due() */
    uint64_t pause_ns;        /* doubles each time */
    struct loaded_account *entry;
    struct table exporters; /* struct loaded_account, each with a reference */
    struct table importers;
    struct account_links *next_found; /* see find_exporters() */
    bool is_found;
};

/* --- exporters and importers ------------------------------------------------------------------ */

static uint32_t hash_of(const struct loaded_account *entry)
{
    return bytes_hash(bytes_of_str(entry->key));
}

static void on_links_due(struct deadline *deadline, uint64_t now_ns);

static struct account_links *take_links(struct loaded_account *entry)
{
    if (entry->links == NULL && (entry->links = calloc(1, sizeof *entry->links)) != NULL)
        *entry->links = (struct account_links){.deadline.act = on_links_due, .entry = entry};
    return entry->links;
}

void account_links_stop(struct loaded_account *entry)
{
    if (entry->links != NULL)
        timers_cancel(shard_view(entry->all->home).timers, &entry->links->deadline.timer);
}

void account_links_free(struct loaded_account *entry)
{
    if (entry->links == NULL)
        return;
    table_fini(&entry->links->exporters);
    table_fini(&entry->links->importers);
    free(entry->links);
    entry->links = NULL;
}

static bool has_imports(const struct loaded_account *entry)
{
    return entry->claims != NULL && entry->claims->import_count > 0;
}

static void drop_links_if_empty(struct loaded_account *entry)
{
    if (entry->links != NULL && !has_imports(entry) &&
        table_count(&entry->links->exporters) + table_count(&entry->links->importers) == 0) {
        account_links_stop(entry);
        account_links_free(entry);
    }
}

static void release_exporter(struct loaded_account *entry, struct loaded_account *exporter)
{
    if (exporter->links != NULL)
        table_remove(&exporter->links->importers, hash_of(entry), entry);
    drop_links_if_empty(exporter);
    loaded_accounts_unref(exporter);
}

/* Adds the account <key> to the new table <exporters>, and fetches its token. If the old table has it, it is moved from
 * there. On failure, the imports from that account stay inactive. The importer's hash serves as the network, so an
 * account with many unknown exporters hardly delays the fetches of others. */
static void ref_exporter(struct loaded_account *entry, const char *key, struct table *exporters)
{
    struct loaded_account *exporter =
        strcmp(key, entry->key) == 0 ? NULL : loaded_accounts_ref(entry->all, key, hash_of(entry));
    uint32_t hash = exporter == NULL ? 0 : hash_of(exporter);

    if (exporter == NULL)
        return;
    if (table_contains(exporters, hash, exporter)) {
        loaded_accounts_unref(exporter);
    } else if (table_remove(&entry->links->exporters, hash, exporter)) {
        loaded_accounts_unref(exporter); /* the reference of the old table */
        if (!table_add(exporters, hash, exporter))
            release_exporter(entry, exporter);
    } else if (take_links(exporter) == NULL ||
               !table_add(&exporter->links->importers, hash_of(entry), entry) ||
               !table_add(exporters, hash, exporter)) {
        release_exporter(entry, exporter);
    }
}

/* Takes a reference to each exporter that entry->claims names, and releases the others. */
static void ref_exporters(struct loaded_account *entry)
{
    size_t count = entry->claims == NULL ? 0 : entry->claims->import_count;
    struct table exporters = {0};
    struct loaded_account *exporter;

    if ((count == 0 ? entry->links : take_links(entry)) == NULL)
        return;
    for (size_t i = 0; i < count; i++)
        ref_exporter(entry, entry->claims->imports[i].wanted.account, &exporters);
    for (uint32_t at = 0; (exporter = table_next(&entry->links->exporters, &at)) != NULL;)
        release_exporter(entry, exporter);
    table_fini(&entry->links->exporters);
    entry->links->exporters = exporters;
    drop_links_if_empty(entry);
}

/* Extends the list that begins with <first> by all direct and indirect exporters of its members. <is_found> marks the
 * members: the caller sets it for the initial ones, and must clear it for all afterwards. */
static void find_exporters(struct account_links *first)
{
    for (struct account_links *links = first; links != NULL; links = links->next_found) {
        struct loaded_account *exporter;

        for (uint32_t at = 0; (exporter = table_next(&links->exporters, &at)) != NULL;) {
            if (exporter->links->is_found)
                continue;
            exporter->links->is_found = true;
            exporter->links->next_found = links->next_found;
            links->next_found = exporter->links;
        }
    }
}

/* --- time ------------------------------------------------------------------------------------- */

static bool is_fetching_any_exporter(struct account_links *first)
{
    bool is_fetching = false;

    first->is_found = true;
    first->next_found = NULL;
    find_exporters(first);
    for (struct account_links *links = first; links != NULL; links = links->next_found) {
        is_fetching |= links->entry->is_fetching;
        links->is_found = false;
    }
    return is_fetching;
}

static bool lacks_exporter(const struct account_links *links)
{
    const struct loaded_account *exporter;

    for (uint32_t at = 0; (exporter = table_next(&links->exporters, &at)) != NULL;) {
        if (exporter->claims == NULL)
            return true;
    }
    return false;
}

/* Sets the timer if there is something to wait for. It fires after the current pause, or earlier if an activation token
 * begins or ends. Even a distant end is polled like this, because somebody may set the wall clock. */
static void set_links_deadline(struct account_links *links)
{
    struct loaded_account *entry = links->entry;
    struct shard *home = entry->all->home;
    int64_t left_s = entry->linked.due_s - loaded_account_now_s(entry);
    uint64_t wait_ns = links->pause_ns;

    if (!entry->awaits_exporters && entry->linked.due_s == INT64_MAX && !lacks_exporter(links))
        return;
    if (left_s <= (int64_t)(wait_ns / CLOCK_NS_PER_SEC) && left_s > 0)
        wait_ns = (uint64_t)left_s * CLOCK_NS_PER_SEC - shard_wall_ns(home) % CLOCK_NS_PER_SEC;
    if (!timers_set(shard_view(home).timers, &links->deadline.timer,
                    shard_view(home).now_ns + wait_ns))
        entry->awaits_exporters = false;
}

/* The timer has three tasks. It lets the first logins go on when the exporters have arrived, or after about
 * LINKS_WAIT_NS: the pauses double, so their sum is twice the last one. It links the account again when an activation
 * token begins or ends. And it fetches unknown exporters again, once the pauses have reached a second. */
static void on_links_due(struct deadline *deadline, uint64_t now_ns)
{
    struct account_links *links = (struct account_links *)deadline;
    struct loaded_account *entry = links->entry;
    uint64_t pause_ns = links->pause_ns;

    (void)now_ns;
    if (!has_imports(entry))
        return;
    if (entry->awaits_exporters &&
        (pause_ns > LINKS_WAIT_NS / 2 || !is_fetching_any_exporter(links))) {
        entry->awaits_exporters = false;
        loaded_accounts_change(entry);
    }
    if (entry->linked.due_s <= loaded_account_now_s(entry))
        loaded_accounts_change(entry);
    links->pause_ns = 2 * pause_ns < PAUSE_LAST_NS ? 2 * pause_ns : PAUSE_LAST_NS;
    if (!entry->awaits_exporters && pause_ns < CLOCK_NS_PER_SEC)
        links->pause_ns = CLOCK_NS_PER_SEC;
    set_links_deadline(links);
    if (pause_ns >= CLOCK_NS_PER_SEC && lacks_exporter(links))
        ref_exporters(entry);
}

/* --- changes ---------------------------------------------------------------------------------- */

void account_links_note_claims(struct loaded_account *entry, const struct account_claims *before)
{
    struct loaded_account *importer;

    ref_exporters(entry);
    entry->awaits_exporters = false;
    if (has_imports(entry) && entry->links != NULL) {
        entry->links->pause_ns = PAUSE_FIRST_NS;
        entry->awaits_exporters = entry->current == NULL && is_fetching_any_exporter(entry->links);
    }
    if (entry->links == NULL || linked_account_has_same_exports(before, entry->claims))
        return;
    for (uint32_t at = 0; (importer = table_next(&entry->links->importers, &at)) != NULL;)
        loaded_accounts_change(importer);
}

static const struct account_claims *find_claims(void *arg, const char *key)
{
    const struct loaded_account *entry = arg;
    const struct loaded_account *exporter = loaded_accounts_find(entry->all, key);

    if (exporter == entry)
        return entry->claims;
    /* Ignore an exporter that ref_exporter() could not record. Its changes would not reach this importer. */
    return exporter != NULL && entry->links != NULL &&
                   table_contains(&entry->links->exporters, hash_of(exporter), exporter)
               ? exporter->claims
               : NULL;
}

static void log_inactive(void *arg, const struct wanted_import *import, const char *reason)
{
    const struct loaded_account *entry = arg;
    const struct loaded_account *exporter = loaded_accounts_find(entry->all, import->account);

    if (entry->claims == NULL || entry->awaits_exporters ||
        (exporter != NULL && exporter->is_fetching))
        return;
    log_ratelimited(LOG_WARN, "import.inactive",
                    "account=%s exporter=\"%s\" subject=\"%.200s\" reason=\"%s\"", entry->key,
                    exporter == NULL ? "" : exporter->key, import->subject, reason);
}

bool account_links_make(struct loaded_account *entry, struct account_claims *claims)
{
    bool is_complete =
        linked_account_init(&entry->linked, claims,
                            &(struct linking){.auth = shard_view(entry->all->home).options->auth,
                                              .now_s = loaded_account_now_s(entry),
                                              .find = find_claims,
                                              .note_inactive = log_inactive,
                                              .arg = entry});

    if (entry->links != NULL && has_imports(entry))
        set_links_deadline(entry->links);
    return is_complete;
}

static bool imports_stream_from(const struct loaded_account *importer, const char *key)
{
    const struct imports *imports = importer->linked.account.imports;

    for (size_t i = 0; imports != NULL && i < imports->of[IMPORT_STREAM].count; i++) {
        if (strcmp(imports->of[IMPORT_STREAM].items[i].account, key) == 0)
            return true;
    }
    return false;
}

void account_links_pass_on_streams(struct loaded_account *entry)
{
    if (entry->links == NULL || entry->passes_new_streams)
        return;
    entry->passes_new_streams = true;
    entry->links->next_found = NULL;
    for (struct account_links *links = entry->links; links != NULL; links = links->next_found) {
        struct loaded_account *importer;

        for (uint32_t at = 0; (importer = table_next(&links->importers, &at)) != NULL;) {
            if (importer->passes_new_streams || !imports_stream_from(importer, links->entry->key))
                continue;
            importer->passes_new_streams = true;
            loaded_accounts_change(importer);
            importer->links->next_found = links->next_found;
            links->next_found = importer->links;
        }
    }
}
