/* Reads "exports" and "imports" of the accounts: see imports.h.
 *
 * imports_read() makes three passes, because an account may import from one that comes later in the file. It
 * collects all exports, then matches each import with an export, and finally follows the chains of imports to find
 * cycles. Only the imports are kept. */
#include "lib/base/array.h"
#include "lib/nats/subject.h"
#include "node/config/imports.h"
#include "node/config/read/auth_read.h"
#include "node/config/read/pattern_index.h"

#include <assert.h>
#include <stdlib.h>
#include <strings.h>

struct reading {
    struct auth_reading *r;
    struct export *exports;
    uint32_t count;
    uint32_t cap;
    /* By enum import_kind. The scopes are the accounts, and the numbers are positions in <exports>, or in an account's
     * list of imports. */
    struct pattern_index exported[2];
    struct pattern_index imported[2];
};

/* --- accounts -------------------------------------------------------------------------------- */

static struct auth_account *find_account(const struct reading *reading, const char *name)
{
    return auth_find_account(reading->r->auth, name);
}

/* The global and the system account always exist. They export nothing, but other accounts can name them. */
static bool check_account(const struct reading *reading, const struct conf_value *value,
                          const char *name, enum import_kind kind, const char *what)
{
    if (find_account(reading, name) != NULL || strcmp(name, AUTH_GLOBAL_ACCOUNT) == 0 ||
        strcmp(name, AUTH_SYSTEM_ACCOUNT) == 0)
        return true;
    auth_report(reading->r, value->place, "\"%.100s\" account not defined for %s %s", name,
                import_kind_name(kind), what);
    return false;
}

/* --- fields of exports and imports ----------------------------------------------------------- */

static void read_subject(struct auth_reading *r, const struct conf_value *value, void *field)
{
    const char *text = auth_text(r, value, value->key);

    if (text == NULL || !auth_check_rule(r, value->place, bytes_of_str(text), RULE_SHARED))
        return;
    if (subject_check_subscription(bytes_of_str(text)) == STATUS_OK)
        *(const char **)field = text;
    else
        auth_report(r, value->place, "%.100s: \"%.200s\" is not a valid subject", value->key, text);
}

/* An entry is either a stream or a service; a second one is an error. */
static void read_kind(struct auth_reading *r, const struct conf_value *value, bool *has_kind,
                      enum import_kind *kind)
{
    *kind = strcasecmp(value->key, import_kind_name(IMPORT_STREAM)) == 0 ? IMPORT_STREAM
                                                                         : IMPORT_SERVICE;
    if (*has_kind) {
        auth_report(r, value->place, "Detected %s but already saw a %s", import_kind_name(*kind),
                    import_kind_name(*kind == IMPORT_STREAM ? IMPORT_SERVICE : IMPORT_STREAM));
    }
    *has_kind = true;
}

/* --- exports --------------------------------------------------------------------------------- */

struct export_block {
    const struct reading *reading;
    struct export export;
    bool has_kind;
    const struct conf_value *response; /* a field about responses; NULL: none */
};

static void read_exported(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct export_block *block = field;

    read_kind(r, value, &block->has_kind, &block->export.kind);
    read_subject(r, value, &block->export.subject);
}

static void read_response(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct export_block *block = field;
    const char *text = auth_text(r, value, value->key);

    block->response = value;
    if (text == NULL)
        return;
    if (strcasecmp(text, "stream") == 0 || strcasecmp(text, "chunk") == 0 ||
        strcasecmp(text, "chunked") == 0)
        block->export.response = RESPONSE_STREAM;
    else if (strcasecmp(text, "single") != 0 && strcasecmp(text, "singleton") != 0)
        auth_report(r, value->place, "Unknown response type: expected single, stream or chunked");
}

static void read_threshold(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct export_block *block = field;
    int64_t ns;

    block->response = value;
    if (conf_get_duration(value, &ns) != CONF_DURATION_WITH_UNIT || ns <= 0)
        auth_error(r, value, value->key, "how long to wait, such as \"2m\"");
    else
        block->export.threshold_ns = ns;
}

static void read_allowed_accounts(struct auth_reading *r, const struct conf_value *value,
                                  void *field)
{
    struct export_block *block = field;

    block->export.restriction = value;
    for (const struct conf_value *name = auth_first_item(r, value, "accounts"); name != NULL;
         name = name->next) {
        const char *text = auth_text(r, name, "accounts");

        if (text != NULL)
            check_account(block->reading, name, text, block->export.kind, "export");
    }
}

static void refuse_position(struct auth_reading *r, const struct conf_value *value, void *)
{
    auth_error_missing(
        r, value,
        "export a separate subject to each account, and name the account in \"accounts\"");
}

/* These come first, because the errors of other keys name the kind. */
static const struct block_key export_kind_keys[] = {
    {"stream", .read = read_exported}, {"service", .read = read_exported}, {}};

static const struct block_key export_keys[] = {
    {.more = export_kind_keys, .is_separate = true},
    {"accounts", .read = read_allowed_accounts},
    {"response_type response", .read = read_response},
    {"response_threshold threshold response_max_time response_time", .read = read_threshold},
    {"allow_trace", auth_read_flag, BLOCK_FIELD(export_block, export.allows_trace)},
    {"account_token_position", .read = refuse_position, .is_hidden = true},
    {"latency", .read = auth_ignore, .is_hidden = true},
    {}};

static void read_export(struct reading *reading, const char *account, const struct conf_value *map)
{
    struct export_block block = {.reading = reading, .export = {.account = account}};
    struct export export;

    if (!auth_expect_map(reading->r, map, "exports", "a map for each"))
        return;
    block_read_part(reading->r, map, export_kind_keys, &block);
    block_read(reading->r, map, export_keys, &block);
    export = block.export;
    if (!block.has_kind) {
        auth_report(reading->r, map->place, "exports: expected a stream or a service");
    } else if (export.kind == IMPORT_STREAM && block.response != NULL) {
        auth_report(reading->r, block.response->place,
                    "Detected response directive on non-service");
    } else if (export.kind == IMPORT_STREAM && export.allows_trace) {
        auth_report(reading->r, map->place, "Detected allow_trace directive on non-service");
    } else if (!array_grow(&reading->exports, &reading->cap, reading->count + 1, sizeof export)) {
        auth_report(reading->r, map->place, "out of memory");
    } else if (export.subject != NULL) {
        if (export.restriction != nullptr &&
            (export.admitted = admitted_accounts_new(export.restriction)) == nullptr)
            auth_report(reading->r, map->place, "out of memory");
        if (!pattern_index_add(&reading->exported[export.kind], find_account(reading, account),
                               bytes_of_str(export.subject), reading->count))
            auth_report(reading->r, map->place, "out of memory");
        reading->exports[reading->count++] = export;
    }
}

/* --- imports --------------------------------------------------------------------------------- */

struct import_block {
    struct wanted_import entry;
    bool has_kind;
};

static const struct block_key import_source_keys[] = {
    {"account", auth_read_text, BLOCK_FIELD(wanted_import, account)},
    {"subject", read_subject, BLOCK_FIELD(wanted_import, subject)},
    {}};

static void read_source(struct auth_reading *r, const struct conf_value *map, void *field)
{
    struct import_block *block = field;
    unsigned errors;

    read_kind(r, map, &block->has_kind, &block->entry.kind);
    errors = r->errors;
    if (!auth_expect_map(r, map, map->key, "a map with an account and a subject"))
        return;
    block_read(r, map, import_source_keys, &block->entry);
    if (errors == r->errors && (block->entry.account == NULL || block->entry.subject == NULL))
        auth_report(r, map->place, "Expect an account name and a subject");
}

static void read_prefix(struct auth_reading *r, const struct conf_value *value, void *field)
{
    const char *text = auth_text(r, value, value->key);

    if (text != NULL && auth_check_name(r, value->place, bytes_of_str(text)))
        *(const char **)field = text;
}

static const struct block_key import_keys[] = {
    {"stream", .read = read_source},
    {"service", .read = read_source},
    {"prefix", read_prefix, BLOCK_FIELD(import_block, entry.prefix)},
    {"to", read_subject, BLOCK_FIELD(import_block, entry.to)},
    {"share", auth_read_flag, BLOCK_FIELD(import_block, entry.shares)},
    {"allow_trace", auth_read_flag, BLOCK_FIELD(import_block, entry.allows_trace)},
    {}};

/* Returns an error text if the entry's fields contradict each other, or NULL. */
static const char *find_contradiction(const struct wanted_import *entry)
{
    if (entry->kind == IMPORT_SERVICE && entry->subject != NULL &&
        subject_is_revocation(bytes_of_str(entry->subject)))
        return "imports: only the backends of an account itself can revoke its tokens";
    if (entry->kind == IMPORT_SERVICE && entry->allows_trace)
        return "Detected allow_trace directive on a non-stream";
    if (entry->prefix == NULL)
        return NULL;
    if (entry->kind == IMPORT_SERVICE)
        return "a service import cannot have a 'prefix'; use 'to'";
    if (entry->to != NULL)
        return "Stream import can not have a 'prefix' and a 'to' property";
    if (subject_has_wildcard(bytes_of_str(entry->prefix)))
        return "stream import prefix can not contain wildcard tokens";
    return NULL;
}

static bool lists_importer(const struct export *export, const void *name)
{
    return admitted_accounts_have(export->admitted, name);
}

/* Returns false if no export allows the import. */
static bool find_export(struct reading *reading, struct conf_place place,
                        const struct wanted_import *entry, struct export *out)
{
    struct pattern_numbers numbers = {};
    struct export *candidates = nullptr;
    const struct export *found = nullptr;

    if (pattern_index_find(&reading->exported[entry->kind], find_account(reading, entry->account),
                           bytes_of_str(entry->subject), PATTERN_COVERS, &numbers))
        candidates = calloc(numbers.count + 1, sizeof *candidates);
    if (candidates == nullptr) {
        auth_report(reading->r, place, "out of memory");
    } else {
        assert(numbers.count == 0 || reading->exports != nullptr);
        for (uint32_t i = 0; i < numbers.count; i++)
            candidates[i] = reading->exports[numbers.items[i]];
        found = exports_find(candidates, numbers.count, entry, lists_importer, entry->importer);
    }
    if (found != nullptr)
        *out = *found;
    free(numbers.items);
    free(candidates);
    return found != nullptr;
}

/* The messages of an imported stream are delivered live, so the importer's rule would never store them. */
static void check_last_values(struct reading *reading, struct conf_place place,
                              const struct auth_account *account)
{
    const struct last_value_option *option = &account->last_value;
    const struct import_list *streams = &account->imports->of[IMPORT_STREAM];
    const struct import *import = &streams->items[streams->count - 1];

    for (size_t i = 0; i < option->rule_count; i++) {
        if (!subject_overlap(bytes_of_str(option->rules[i].pattern),
                             subject_transform_source(import->outward)))
            continue;
        auth_report(reading->r, place,
                    "last_value: \"%.60s\" of %.40s matches an imported stream, whose messages are "
                    "not stored. Narrow it, or let %.40s publish through a service import",
                    option->rules[i].pattern, account->name, import->account);
    }
}

static void add_import(struct reading *reading, struct conf_place place,
                       const struct wanted_import *entry, struct auth_account *account)
{
    const char *kind = import_kind_name(entry->kind);
    const struct import_list *list;
    struct transform_error refusal;
    struct export export;

    if (!find_export(reading, place, entry, &export)) {
        auth_report(reading->r, place,
                    "Error adding %s import \"%.100s\": %s import not authorized", kind,
                    entry->subject, kind);
        return;
    }
    /* No chain passes an importer that exports nothing. It gets no list of admitted accounts, so a reload that changes
     * this list does not rebuild its subscriptions. */
    if (!pattern_index_has_scope(&reading->exported[entry->kind], account))
        export.admitted = nullptr;
    if (!imports_add(&account->imports, entry, &export, &refusal)) {
        auth_report(reading->r, place, "Error adding %s import \"%.100s\": %s", kind,
                    entry->subject, refusal.text);
        return;
    }
    list = &account->imports->of[entry->kind];
    if (!pattern_index_add(&reading->imported[entry->kind], account,
                           subject_transform_source(list->items[list->count - 1].outward),
                           (uint32_t)list->count - 1))
        auth_report(reading->r, place, "out of memory");
    if (entry->kind == IMPORT_STREAM)
        check_last_values(reading, place, account);
}

/* Each import begins a chain. imports_add() compares it with the account's others, so stop at the limit. */
static bool has_too_many_imports(struct reading *reading, struct conf_place place,
                                 const struct auth_account *account)
{
    for (enum import_kind kind = IMPORT_STREAM; kind <= IMPORT_SERVICE; kind++) {
        if (account->imports != nullptr && account->imports->of[kind].count > IMPORT_CHAINS_MAX) {
            auth_report(reading->r, place,
                        "%s: there are more than %d %s imports; combine some with wildcards",
                        account->name, IMPORT_CHAINS_MAX, import_kind_name(kind));
            return true;
        }
    }
    return false;
}

static void read_import(struct reading *reading, const struct conf_value *map,
                        struct auth_account *account)
{
    struct import_block block = {.entry = {.importer = account->name}};
    const struct wanted_import *entry = &block.entry;
    unsigned errors = reading->r->errors;
    const char *why;

    if (!auth_expect_map(reading->r, map, "imports", "a map for each"))
        return;
    block_read(reading->r, map, import_keys, &block);
    why = block.has_kind ? find_contradiction(entry) : "imports: expected a stream or a service";
    if (why != NULL)
        auth_report(reading->r, map->place, "%s", why);
    if (errors == reading->r->errors && entry->account != NULL &&
        check_account(reading, map, entry->account, entry->kind, "import"))
        add_import(reading, map->place, entry, account);
}

/* --- import chains --------------------------------------------------------------------------- */

/* Follows the imports that match <pattern>, and the imports of their accounts, until the walk is cut. Sets *<closed> to
 * an import whose private export has ended a chain. */
static void follow_imports(const struct reading *reading, struct import_walk *walk,
                           enum import_kind kind, struct bytes pattern,
                           const struct import **closed)
{
    const struct auth_account *account = find_account(reading, walk->accounts[walk->hops]);
    struct pattern_numbers numbers = {};
    char text[TRANSFORM_RESULT_MAX];
    struct bytes there;

    if (account == nullptr)
        return;
    if (!pattern_index_find(&reading->imported[kind], account, pattern, PATTERN_OVERLAPS, &numbers))
        auth_report(reading->r, (struct conf_place){}, "out of memory");
    for (uint32_t i = 0; i < numbers.count && !walk->is_cut; i++) {
        const struct import *import = &account->imports->of[kind].items[numbers.items[i]];

        if (!import_reaches(import, pattern, text, &there))
            continue;
        if (!import_walk_is_admitted(walk, import)) {
            *closed = import;
        } else if (import_walk_enter(walk, account->imports, import, there)) {
            follow_imports(reading, walk, kind, there, closed);
            import_walk_leave(walk);
        }
    }
    free(numbers.items);
}

static void check_import_chains(struct reading *reading, const char *account,
                                struct conf_place place)
{
    for (enum import_kind kind = IMPORT_STREAM; kind <= IMPORT_SERVICE; kind++) {
        struct import_walk walk = import_walk_from(account);
        const struct import *closed = nullptr;

        follow_imports(reading, &walk, kind, bytes_of_str(">"), &closed);
        if (closed != nullptr) {
            auth_warn(
                reading->r, place,
                "%.40s does not reach the private %s \"%.*s\" of %.40s through the account in "
                "between. If it should, add %.40s to \"accounts\" of that export",
                account, import_kind_name(kind),
                BYTES_ARG(subject_transform_source(closed->inward)), closed->account, account);
        }
        if (walk.is_cut) {
            auth_report(reading->r, place,
                        "%s: a %s import forms a cycle, or a chain of more than %d accounts, or "
                        "more than %d chains",
                        account, import_kind_name(kind), IMPORT_HOPS_MAX, IMPORT_CHAINS_MAX);
        }
    }
}

/* --- all accounts ---------------------------------------------------------------------------- */

/* Returns the first entry of an account's "exports" or "imports", or NULL. */
static const struct conf_value *first_entry(struct reading *reading,
                                            const struct conf_value *account, const char *key)
{
    const struct conf_value *list = account->kind == CONF_MAP ? conf_find(account, key) : NULL;

    return list == NULL ? NULL : auth_first_item(reading->r, list, key);
}

void imports_read(struct auth_reading *r, const struct conf_value *accounts)
{
    struct reading reading = {.r = r};
    const struct conf_value *block;

    if (accounts->kind != CONF_MAP)
        return;
    for (block = accounts->first; block != NULL; block = block->next) {
        const struct conf_value *map =
            block->used_as_variable ? NULL : first_entry(&reading, block, "exports");

        for (; map != NULL; map = map->next)
            read_export(&reading, block->key, map);
    }
    for (block = accounts->first; block != NULL; block = block->next) {
        struct auth_account *account = find_account(&reading, block->key);
        const struct conf_value *map = first_entry(&reading, block, "imports");

        for (; account != NULL && map != NULL; map = map->next) {
            read_import(&reading, map, account);
            if (has_too_many_imports(&reading, map->place, account))
                break;
        }
    }
    for (block = accounts->first; block != NULL && r->errors == 0; block = block->next)
        check_import_chains(&reading, block->key, block->key_place);
    for (enum import_kind kind = IMPORT_STREAM; kind <= IMPORT_SERVICE; kind++) {
        pattern_index_fini(&reading.exported[kind]);
        pattern_index_fini(&reading.imported[kind]);
    }
    for (uint32_t i = 0; i < reading.count; i++)
        admitted_accounts_unref(reading.exports[i].admitted);
    free(reading.exports);
}
