#include "node/features/operator/claims/linked_account.h"

#include "lib/nats/subject.h"
#include "node/features/operator/claims/operator.h"
#include "node/features/operator/claims/user_claims.h"

/* The arguments of is_activated(), which exports_find() calls for a private export (one with token_req). */
struct activation {
    const struct claimed_import *import;
    const struct account_claims *exporter;
    int64_t now_s;
    const char **reason;
};

static bool is_activated(const struct export *export, const void *arg)
{
    const struct activation *a = arg;
    const struct claimed_import *import = a->import;

    if (import->signer[0] == '\0')
        *a->reason = "the export needs an activation token";
    else if (!user_claims_is_signer(a->exporter, import->signer))
        *a->reason = "no key of the exporter has signed the activation token";
    else if (user_claims_is_scoped(a->exporter, import->signer))
        *a->reason = "a scoped signing key cannot sign activation tokens";
    else if (a->now_s < import->begins_s || (import->expires_s > 0 && a->now_s > import->expires_s))
        *a->reason = "the activation token has expired, or is not valid yet";
    else if (nats_jwt_is_revoked(export->restriction, import->wanted.importer, import->issued_s))
        *a->reason = "the activation token is revoked";
    else
        return true;
    return false;
}

static void link_import(struct linked_account *linked, const struct claimed_import *import,
                        const struct linking *with, size_t *comparisons)
{
    const struct account_claims *exporter = with->find(with->arg, import->wanted.account);
    const char *reason = exporter == NULL ? "the exporter is unknown" : "no export allows it";
    struct activation activation = {import, exporter, with->now_s, &reason};
    const struct export *export = NULL;
    int64_t due_s = import->begins_s > with->now_s ? import->begins_s : import->expires_s + 1;
    struct transform_error refusal;

    if (exporter != NULL) {
        struct bytes subject = bytes_of_str(import->wanted.subject);

        *comparisons += exporter->export_count * (subject_token_count(subject) + subject.len / 64);
        if (*comparisons > LINKED_ACCOUNT_COMPARISONS_MAX)
            reason = "the account has too many imports from accounts with many exports";
        else
            export = exports_find(exporter->exports, exporter->export_count, &import->wanted,
                                  is_activated, &activation);
    }
    if (due_s > with->now_s && due_s < linked->due_s)
        linked->due_s = due_s;
    if (export == NULL)
        with->note_inactive(with->arg, &import->wanted, reason);
    else if (!imports_add(&linked->account.imports, &import->wanted, export, &refusal))
        with->note_inactive(with->arg, &import->wanted, refusal.text);
}

bool linked_account_init(struct linked_account *linked, struct account_claims *claims,
                         const struct linking *with)
{
    struct auth_account *account = &linked->account;
    size_t comparisons = 0;
    bool is_complete = true;

    *linked = (struct linked_account){claims->account, account_claims_ref(claims), INT64_MAX};
    for (size_t i = 0; i < claims->import_count; i++)
        link_import(linked, &claims->imports[i], with, &comparisons);
    operator_share_rules(with->auth, account);
    /* auth_give_jetstream() adds mappings for a JetStream domain. The claims are constant and shared, so it gets a
     * copy. */
    if (account->mappings != NULL && (with->auth->js_domain != NULL ||
                                      auth_default_js_domain(with->auth, claims->key) != NULL)) {
        account->mappings = account_claims_copy_mappings(claims);
        is_complete = account->mappings != NULL;
    }
    is_complete &= auth_give_jetstream(with->auth, account);
    if (account->imports != NULL)
        account->imports->is_unchecked = true;
    return is_complete;
}

void linked_account_fini(struct linked_account *linked)
{
    if (linked->claims != NULL && linked->account.mappings != linked->claims->account.mappings)
        mappings_free(linked->account.mappings);
    imports_free(linked->account.imports);
    account_claims_unref(linked->claims);
    *linked = (struct linked_account){0};
}

static bool has_same(const struct account_claims *a, const struct account_claims *b,
                     const char *name)
{
    const json_t *of_a = nats_jwt_member(a->nats, name);
    const json_t *of_b = nats_jwt_member(b->nats, name);

    return of_a == of_b || json_equal(of_a, of_b);
}

bool linked_account_has_same_exports(const struct account_claims *a, const struct account_claims *b)
{
    if (a == NULL || b == NULL || a == b)
        return a == b;
    /* An export that the limits forbid is unusable, and is a flaw. Without a flaw, the limits do not matter here. */
    return has_same(a, b, "exports") && has_same(a, b, "signing_keys") &&
           ((a->flaw == NULL && b->flaw == NULL) || has_same(a, b, "limits"));
}
