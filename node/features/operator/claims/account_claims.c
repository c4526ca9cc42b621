#include "node/features/operator/claims/account_claims.h"

#include "lib/base/buffer.h"
#include "lib/nats/subject.h"
#include "node/features/operator/claims/user_claims.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

/* A token is read in parts, such as one export. require() and the JSON readers record what is wrong with the current
 * part, and end_part() then says whether to keep it. */
struct reading {
    struct account_claims *claims;
    char broken[400];        /* the rule that the current part breaks; or empty */
    const char *undecodable; /* a member of that part has the wrong type */
    char flaw[400];          /* of the first unusable part; or empty */
    bool lacks_memory;
    size_t tokens; /* in all subjects so far */
};

static bool has_failed(const struct reading *r)
{
    return r->undecodable != NULL || r->broken[0] != '\0';
}

/* Ends a part of the token, and returns whether it is usable. */
static bool end_part(struct reading *r)
{
    bool is_usable = !has_failed(r);

    if (!is_usable && r->flaw[0] == '\0')
        snprintf(r->flaw, sizeof r->flaw, "%s",
                 r->undecodable != NULL ? r->undecodable : r->broken);
    r->undecodable = NULL;
    r->broken[0] = '\0';
    return is_usable;
}

/* Notes the first rule that the current part breaks. */
__attribute__((format(printf, 3, 4))) static void require(struct reading *r, bool holds,
                                                          const char *format, ...)
{
    va_list args;

    if (holds || has_failed(r))
        return;
    va_start(args, format);
    vsnprintf(r->broken, sizeof r->broken, format, args);
    va_end(args);
}

static const char *check_subject(struct reading *r, const char *text)
{
    struct bytes subject = bytes_of_str(text);

    r->tokens += subject_token_count(subject);
    require(r, bytes_is_word(subject), "a subject has spaces");
    require(r,
            subject.len <= TRANSFORM_TEXT_MAX && subject_check_subscription(subject) == STATUS_OK,
            "subject \"%.100s\" is not valid", text);
    require(r, r->tokens <= ACCOUNT_CLAIMS_TOKENS_MAX,
            "the account's subjects have more than %d tokens", ACCOUNT_CLAIMS_TOKENS_MAX);
    return text;
}

/* Returns NULL if it is absent and not <is_needed>. */
static const char *read_subject(struct reading *r, const json_t *object, const char *name,
                                bool is_needed)
{
    const char *text = nats_jwt_text(object, name, &r->undecodable);

    return text[0] == '\0' && !is_needed ? NULL : check_subject(r, text);
}

static enum import_kind read_kind(struct reading *r, const json_t *entry, const char *what)
{
    const char *type = nats_jwt_text(entry, "type", &r->undecodable);

    require(r, strcmp(type, "stream") == 0 || strcmp(type, "service") == 0, "invalid %s type",
            what);
    return strcmp(type, "stream") == 0 ? IMPORT_STREAM : IMPORT_SERVICE;
}

/* Returns room for the entries of "exports" or "imports", or NULL. Lowers *count to those that are allowed. */
static void *reserve_entries(struct reading *r, size_t *count, const char *name, size_t size)
{
    const json_t *limits = nats_jwt_object(r->claims->nats, "limits", &r->undecodable);
    uint64_t max = (uint64_t)nats_jwt_number(limits, name, &r->undecodable);
    void *entries;

    require(r, *count <= max, "the account contains more %s than allowed by the operator", name);
    require(r, *count <= ACCOUNT_CLAIMS_ENTRIES_MAX, "the account contains more than %d %s",
            ACCOUNT_CLAIMS_ENTRIES_MAX, name);
    end_part(r);
    max = max < ACCOUNT_CLAIMS_ENTRIES_MAX ? max : ACCOUNT_CLAIMS_ENTRIES_MAX;
    *count = *count < max ? *count : max;
    entries = *count == 0 ? NULL : calloc(*count, size);
    r->lacks_memory |= *count > 0 && entries == NULL;
    return entries;
}

static bool is_nested(const char *a, const char *b)
{
    return subject_covers(bytes_of_str(a), bytes_of_str(b)) ||
           subject_covers(bytes_of_str(b), bytes_of_str(a));
}

/* --- exports --------------------------------------------------------------------------------- */

static void read_response(struct reading *r, const json_t *entry, struct export *export)
{
    const char *type = nats_jwt_text(entry, "response_type", &r->undecodable);
    bool has_latency = nats_jwt_object(entry, "service_latency", &r->undecodable) != NULL;

    export->threshold_ns = nats_jwt_number(entry, "response_threshold", &r->undecodable);
    export->allows_trace = nats_jwt_flag(entry, "allow_trace", &r->undecodable);
    if (strcmp(type, "Stream") == 0 || strcmp(type, "Chunked") == 0)
        export->response = RESPONSE_STREAM;
    else
        require(r, type[0] == '\0' || strcmp(type, "Singleton") == 0, "invalid response type");
    require(r, export->threshold_ns >= 0, "negative response threshold is invalid");
    require(r,
            export->kind == IMPORT_SERVICE || (type[0] == '\0' && export->threshold_ns == 0 &&
                                               !has_latency && !export->allows_trace),
            "stream export \"%.100s\" has a field that is only valid for services",
            export->subject);
}

static void read_export(struct reading *r, const json_t *entry, struct export *export)
{
    int64_t position = nats_jwt_number(entry, "account_token_position", &r->undecodable);
    const json_t *revocations = nats_jwt_revocations(entry, &r->undecodable);

    export->account = r->claims->key;
    export->kind = read_kind(r, entry, "export");
    export->subject = read_subject(r, entry, "subject", true);
    export->literal_len = strcspn(export->subject, "*>");
    if (nats_jwt_flag(entry, "token_req", &r->undecodable))
        export->restriction = revocations != NULL ? revocations : json_null();
    export->account_position = (size_t)position;
    read_response(r, entry, export);
    require(r, position == 0 || subject_is_star(import_token_at(export->subject, (size_t)position)),
            "account token position must match a * in \"%.100s\"", export->subject);
}

/* If one export covers another, both are unusable. Suppose that "orders.>" is public and "orders.secret" is private:
 * dropping only the second would open it to everybody. For the same reason, all exports are unusable if there are too
 * many to compare. */
static void read_exports(struct reading *r, const json_t *limits)
{
    const json_t *list = nats_jwt_list(r->claims->nats, "exports", &r->undecodable);
    bool allows_wildcards = nats_jwt_flag(limits, "wildcards", &r->undecodable) ||
                            nats_jwt_number(limits, "exports", &r->undecodable) == -1;
    size_t count = json_array_size(list);
    struct export *all = r->claims->exports = reserve_entries(r, &count, "exports", sizeof *all);
    bool is_usable[ACCOUNT_CLAIMS_ENTRIES_MAX];

    for (size_t i = 0; all != NULL && i < count; i++) {
        read_export(r, json_array_get(list, i), &all[i]);
        require(r, allows_wildcards || !subject_has_wildcard(bytes_of_str(all[i].subject)),
                "the account contains wildcard exports that are not allowed by the operator");
        for (size_t j = 0; j < i && r->tokens <= ACCOUNT_CLAIMS_TOKENS_MAX; j++) {
            if ((all[j].kind != all[i].kind && is_usable[j] && !has_failed(r)) ||
                !is_nested(all[j].subject, all[i].subject))
                continue;
            is_usable[j] = false;
            require(r, false, "%s export subject \"%.100s\" already exports \"%.100s\"",
                    import_kind_name(all[i].kind), all[j].subject, all[i].subject);
        }
        is_usable[i] = end_part(r);
    }
    for (size_t i = 0; all != NULL && i < count; i++) {
        if (is_usable[i] && count == json_array_size(list) &&
            r->tokens <= ACCOUNT_CLAIMS_TOKENS_MAX)
            all[r->claims->export_count++] = all[i];
    }
}

/* --- imports --------------------------------------------------------------------------------- */

/* Only the exporter's claims tell whether the token's signer and times are good: see linked_account.c. */
static void read_activation(struct reading *r, const char *token, struct claimed_import *import)
{
    const struct wanted_import *wanted = &import->wanted;
    struct nats_jwt jwt;
    const char *why = nats_jwt_read(&jwt, bytes_of_str(token), NATS_JWT_ACTIVATION);
    const char *kind = nats_jwt_text(jwt.nats, "kind", &why);
    struct bytes subject = bytes_of_str(nats_jwt_text(jwt.nats, "subject", &why));

    if (why == NULL && strcmp(nats_jwt_account(&jwt), wanted->account) != 0)
        why = "it is from another account";
    else if (why == NULL && strcmp(jwt.subject, wanted->importer) != 0)
        why = "it is for another account";
    else if (why == NULL && strcmp(kind, import_kind_name(wanted->kind)) != 0)
        why = "it is for another type of import";
    else if (why == NULL && (subject_check_subscription(subject) != STATUS_OK ||
                             !subject_covers(subject, bytes_of_str(wanted->subject))))
        why = "it is for another subject";
    if (why == NULL) {
        snprintf(import->signer, sizeof import->signer, "%s", jwt.issuer);
        import->issued_s = jwt.issued_s;
        import->begins_s = jwt.begins_s;
        import->expires_s = jwt.expires_s;
    } else {
        require(r, false, "import \"%.100s\" contains an invalid activation token: %s",
                wanted->subject, why);
    }
    nats_jwt_fini(&jwt);
}

static void check_local_subject(struct reading *r, const struct wanted_import *wanted)
{
    struct transform_error refusal = {0};
    struct subject_transform *transform = subject_transform_new(
        bytes_of_str(wanted->subject), bytes_of_str(wanted->to), TRANSFORM_REVERSIBLE, &refusal);

    r->lacks_memory |= refusal.lacks_memory;
    require(r, transform != NULL, "local subject \"%.100s\": %.200s", wanted->to, refusal.text);
    subject_transform_free(transform);
}

static void read_import(struct reading *r, const json_t *entry, struct claimed_import *import)
{
    struct wanted_import *wanted = &import->wanted;
    const char *token = nats_jwt_text(entry, "token", &r->undecodable);
    const char *old_to = read_subject(r, entry, "to", false);

    wanted->importer = r->claims->key;
    wanted->kind = read_kind(r, entry, "import");
    wanted->account = nats_jwt_text(entry, "account", &r->undecodable);
    wanted->subject = read_subject(r, entry, "subject", true);
    wanted->to = read_subject(r, entry, "local_subject", false);
    wanted->shares = nats_jwt_flag(entry, "share", &r->undecodable);
    wanted->allows_trace = nats_jwt_flag(entry, "allow_trace", &r->undecodable);
    require(r, wanted->account[0] != '\0', "account to import from is not specified");
    require(r, wanted->kind == IMPORT_STREAM ? !wanted->shares : !wanted->allows_trace,
            "share is only valid for service imports, and allow_trace for stream imports");
    require(r, old_to == NULL || wanted->to == NULL, "Local Subject replaces To");
    if (has_failed(r))
        return;
    if (wanted->to != NULL) {
        check_local_subject(r, wanted);
    } else if (wanted->kind == IMPORT_STREAM) {
        wanted->prefix = old_to;
    } else if (old_to != NULL) { /* a service's deprecated "to" is the exporter's subject */
        wanted->to = wanted->subject;
        wanted->subject = old_to;
    }
    if (token[0] != '\0')
        read_activation(r, token, import);
}

/* Returns the importer's subject, for the caller to free. A "local_subject" gets "*" in place of each "$1". */
static char *new_local_pattern(struct reading *r, const json_t *entry,
                               const struct wanted_import *wanted)
{
    bool has_references = nats_jwt_text(entry, "local_subject", &r->undecodable)[0] != '\0';
    struct bytes rest = bytes_of_str(wanted->to != NULL ? wanted->to : wanted->subject);
    struct buffer text = {.max = SIZE_MAX};
    struct bytes token;

    while (subject_next_token(&rest, &token)) {
        bool is_reference = has_references && token.len > 1 && token.data[0] == '$' &&
                            strspn(token.data + 1, "0123456789") == token.len - 1;

        buffer_put(&text, is_reference ? bytes_of_str("*") : token);
        buffer_put_str(&text, rest.data != NULL ? "." : "");
    }
    return buffer_finish(&text);
}

/* Checks the service import <last> against the earlier ones from the same exporter. Neither local subject may cover the
 * other, as "a.*" covers "a.b". */
static void check_overlaps(struct reading *r, char *const *patterns, size_t last)
{
    const struct claimed_import *all = r->claims->imports;

    r->lacks_memory |= patterns[last] == NULL;
    require(r, patterns[last] != NULL, "out of memory");
    for (size_t i = 0; i < last && patterns[last] != NULL; i++) {
        require(r,
                patterns[i] == NULL ||
                    strcmp(all[i].wanted.account, all[last].wanted.account) != 0 ||
                    !is_nested(patterns[i], patterns[last]),
                "overlapping subject namespace for the imports \"%.100s\" and \"%.100s\"",
                all[i].wanted.subject, all[last].wanted.subject);
    }
}

/* Whenever an activation begins or ends, the node links the account again, and rebuilds its imported subscriptions. A
 * token with many such times could cause that every second. In that case beginnings are rounded up, and ends down, to
 * full minutes. */
static void round_activation_times(struct claimed_import *all, size_t count)
{
    size_t timed = 0;

    for (size_t i = 0; i < count; i++)
        timed += all[i].begins_s > 0 || all[i].expires_s > 0;
    for (size_t i = 0; i < count && timed > ACCOUNT_CLAIMS_EXACT_TIMES_MAX; i++) {
        if (all[i].begins_s > 0 && all[i].begins_s < JWT_TIME_MAX_S)
            all[i].begins_s += 59 - (all[i].begins_s + 59) % 60;
        if (all[i].expires_s > 60)
            all[i].expires_s -= (all[i].expires_s + 1) % 60;
    }
}

static void read_imports(struct reading *r)
{
    const json_t *list = nats_jwt_list(r->claims->nats, "imports", &r->undecodable);
    size_t count = json_array_size(list);
    struct claimed_import *all = r->claims->imports =
        reserve_entries(r, &count, "imports", sizeof *all);
    char *patterns[ACCOUNT_CLAIMS_ENTRIES_MAX]; /* NULL for streams */
    size_t usable = 0;

    for (size_t i = 0; all != NULL && i < count; i++) {
        all[usable] = (struct claimed_import){0};
        patterns[usable] = NULL;
        read_import(r, json_array_get(list, i), &all[usable]);
        if (!has_failed(r) && all[usable].wanted.kind == IMPORT_SERVICE) {
            patterns[usable] = new_local_pattern(r, json_array_get(list, i), &all[usable].wanted);
            check_overlaps(r, patterns, usable);
        }
        if (end_part(r))
            usable++;
        else
            free(patterns[usable]);
    }
    for (size_t i = 0; i < usable; i++)
        free(patterns[i]);
    r->claims->import_count = usable;
    round_activation_times(all, usable);
}

/* --- mappings and limits --------------------------------------------------------------------- */

static void read_mapping(struct reading *r, struct mappings *mappings, const char *source,
                         const json_t *list)
{
    struct mapping_destination to[MAPPINGS_DESTINATIONS_MAX];
    struct transform_error refusal = {0};
    size_t count = json_array_size(list);

    check_subject(r, source);
    require(r, json_is_array(list) || json_is_null(list), "a mapping is not a list");
    require(r, count <= MAPPINGS_DESTINATIONS_MAX, "mapping \"%.100s\" has too many destinations",
            source);
    for (size_t i = 0; i < count && !has_failed(r); i++) {
        const json_t *entry = json_array_get(list, i);
        int64_t weight = nats_jwt_number(entry, "weight", &r->undecodable);

        to[i].subject = bytes_of_str(read_subject(r, entry, "subject", true));
        to[i].weight = weight == 0 ? 100 : weight;
        to[i].cluster = bytes_of_str(nats_jwt_text(entry, "cluster", &r->undecodable));
    }
    if (has_failed(r) || mappings_add(mappings, bytes_of_str(source), to, count, &refusal))
        return;
    r->lacks_memory |= refusal.lacks_memory;
    require(r, false, "mapping \"%.100s\": %.200s", source, refusal.text);
}

static struct mappings *read_mappings(struct reading *r, const json_t *nats)
{
    json_t *object = nats_jwt_object(nats, "mappings", &r->undecodable);
    struct mappings *mappings;
    const char *source;
    json_t *list;
    bool refuses_all = !end_part(r) || json_object_size(object) > MAPPINGS_MAX / 2;

    if (json_object_size(object) == 0 && !refuses_all)
        return NULL;
    mappings = mappings_new();
    r->lacks_memory |=
        mappings == NULL || (refuses_all && !mappings_refuse(mappings, bytes_of_str(">")));
    json_object_foreach(object, source, list)
    {
        if (mappings == NULL)
            break;
        require(r, !refuses_all && mappings_count(mappings) < ACCOUNT_CLAIMS_ENTRIES_MAX,
                "the account contains more than %d mappings", ACCOUNT_CLAIMS_ENTRIES_MAX);
        read_mapping(r, mappings, source, list);
        if (!end_part(r) && !refuses_all &&
            subject_check_subscription(bytes_of_str(source)) == STATUS_OK)
            r->lacks_memory |= !mappings_refuse(mappings, bytes_of_str(source));
    }
    return mappings;
}

struct mappings *account_claims_copy_mappings(const struct account_claims *claims)
{
    struct reading r = {0};
    struct mappings *mappings = read_mappings(&r, claims->nats);

    if (!r.lacks_memory)
        return mappings;
    mappings_free(mappings);
    return NULL;
}

static int64_t read_limit(struct reading *r, const json_t *limits, const char *name)
{
    int64_t limit = nats_jwt_number(limits, name, &r->undecodable);

    return limit < 0 ? -1 : limit;
}

static bool has_storage(struct reading *r, const json_t *limits)
{
    return read_limit(r, limits, "mem_storage") != 0 || read_limit(r, limits, "disk_storage") != 0;
}

static void read_limits(struct reading *r, const json_t *limits)
{
    struct auth_account *account = &r->claims->account;
    json_t *tiers = nats_jwt_object(limits, "tiered_limits", &r->undecodable);
    const char *name;
    json_t *tier;

    *account = auth_account_without_limits(r->claims->key);
    account->max_connections = read_limit(r, limits, "conn");
    account->max_leafnodes = read_limit(r, limits, "leaf");
    account->max_subscriptions = read_limit(r, limits, "subs");
    account->max_payload = read_limit(r, limits, "payload");
    account->uses_jetstream = has_storage(r, limits);
    json_object_foreach(tiers, name, tier) account->uses_jetstream |= has_storage(r, tier);
    r->claims->disallows_bearer = nats_jwt_flag(limits, "disallow_bearer", &r->undecodable);
}

/* --- the whole token ------------------------------------------------------------------------- */

static void read_body(struct reading *r)
{
    struct account_claims *claims = r->claims;
    const json_t *nats = claims->nats;
    const json_t *limits = nats_jwt_object(nats, "limits", &r->undecodable);
    const char *why =
        callout_read_claim(&claims->callout, nats_jwt_member(nats, "authorization"), claims->key);

    if (why != NULL)
        require(r, false, "%s", why);
    /* Only a check. If one entry is invalid, the others still apply. */
    nats_jwt_revocations(nats, &r->undecodable);
    claims->revocations = nats_jwt_object(nats, "revocations", &r->undecodable);
    claims->default_permissions = nats_jwt_object(nats, "default_permissions", &r->undecodable);
    read_limits(r, limits);
    claims->is_closed = !end_part(r);
    r->lacks_memory |= !user_claims_read_account(claims, &r->undecodable);
    end_part(r);
    claims->account.mappings = read_mappings(r, nats);
    read_exports(r, limits);
    read_imports(r);
    if (r->flaw[0] != '\0' && (claims->flaw = strdup(r->flaw)) == NULL)
        r->lacks_memory = true;
}

struct account_claims *account_claims_read(struct bytes token, const char **reason)
{
    struct reading r = {0};
    struct nats_jwt jwt;

    *reason = nats_jwt_read(&jwt, token, NATS_JWT_ACCOUNT);
    if (*reason == NULL && (r.claims = malloc(sizeof *r.claims + token.len + 1)) != NULL) {
        char *text = memcpy(r.claims + 1, token.data, token.len);

        text[token.len] = '\0';
        *r.claims = (struct account_claims){.references = 1,
                                            .token = text,
                                            .key = jwt.subject,
                                            .issuer = jwt.issuer,
                                            .name = jwt.name,
                                            .id = jwt.id,
                                            .issued_s = jwt.issued_s,
                                            .expires_s = jwt.expires_s,
                                            .not_before_s = jwt.begins_s,
                                            .tags = jwt.tags,
                                            .nats = jwt.nats,
                                            .json = json_incref(jwt.claims)};
        read_body(&r);
    }
    nats_jwt_fini(&jwt);
    if (*reason != NULL || (r.claims != NULL && !r.lacks_memory))
        return r.claims;
    *reason = "out of memory";
    account_claims_unref(r.claims);
    return NULL;
}

struct account_claims *account_claims_ref(struct account_claims *claims)
{
    atomic_fetch_add(&claims->references, 1);
    return claims;
}

void account_claims_unref(struct account_claims *claims)
{
    if (claims == NULL || atomic_fetch_sub(&claims->references, 1) > 1)
        return;
    mappings_free(claims->account.mappings);
    free(claims->flaw);
    free(claims->exports);
    free(claims->imports);
    user_unref(claims->defaults);
    json_decref(claims->signers);
    json_decref(claims->json);
    free(claims);
}
