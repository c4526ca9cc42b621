/* What /varz and /accountz show of the operator and of the tokens of accounts. operator_state.h declares the functions,
 * and the monitor calls them through the table in operator_module.c. */
#include "lib/base/clock.h"
#include "lib/json/doc.h"
#include "node/features/operator/operator_state.h"

#include <stdio.h>

/* Writes each key with the time up to which its tokens are revoked, unless there are none. */
static void put_revocations(struct doc *doc, const char *name, const json_t *revocations)
{
    const double max_s = (double)(INT64_MAX / CLOCK_NS_PER_SEC);
    const char *key;
    json_t *time;

    if (json_object_size(revocations) == 0)
        return;
    doc_open(doc, name, '{');
    json_object_foreach((json_t *)revocations, key, time)
    {
        double seconds = json_number_value(time);

        seconds = seconds < 0 ? 0 : seconds < max_s ? seconds : max_s;
        doc_wall_time(doc, key, (uint64_t)seconds * CLOCK_NS_PER_SEC);
    }
    doc_close(doc, '}');
}

static void put_claimed_terms(struct doc *doc, const struct account_claims *claims)
{
    static const char *const limits[] = {"conn", "leaf", "subs", "payload"};
    const char *error = NULL;

    doc_open(doc, "exports", '[');
    for (const struct export *e = claims->exports;
         e != NULL && e < claims->exports + claims->export_count; e++) {
        doc_open(doc, NULL, '{');
        doc_str(doc, "subject", e->subject);
        doc_str(doc, "type", e->kind == IMPORT_SERVICE ? "service" : "stream");
        /* Only an export that requires an activation token has a <restriction>, which is the JSON of its
         * revocations. */
        doc_flag(doc, "token_req", e->restriction != NULL);
        put_revocations(doc, "revoked_activations", e->restriction);
        doc_close(doc, '}');
    }
    doc_close(doc, ']');
    put_revocations(doc, "revoked_user", claims->revocations);
    doc_open(doc, "limits", '{');
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        /* A negative number means no limit. A missing or invalid one is shown as 0, so <error> is not needed. */
        int64_t limit = nats_jwt_number(nats_jwt_member(claims->nats, "limits"), limits[i], &error);
        char text[32];

        snprintf(text, sizeof text, "%lld", (long long)limit);
        if (limit >= 0)
            doc_str(doc, limits[i], text);
    }
    doc_close(doc, '}');
}

void operator_put_account(struct doc *doc, struct account *account)
{
    const struct loaded_account *entry = loaded_account_of(account);
    const struct account_claims *claims = current_claims_of(account);
    bool is_expired = claims == NULL && entry != NULL && entry->ending == STATUS_ACCOUNT_EXPIRED;

    doc_flag(doc, "expired", is_expired);
    /* An account is incomplete while the node lacks its token. An account whose name is no nkey needs no token. */
    doc_flag(doc, "complete",
             claims != NULL || is_expired ||
                 !nkey_is_valid(NKEY_ACCOUNT, account_view(account).name));
    if (claims == NULL)
        return;
    doc_str(doc, "issuer_key", claims->issuer);
    doc_texts(doc, "tags", claims->tags);
    doc_open(doc, "decoded_jwt", '{');
    doc_str(doc, "jti", claims->id);
    doc_i64_at(doc, "iat", &claims->issued_s);
    doc_i64_at(doc, "exp", &claims->expires_s);
    doc_close(doc, '}');
    put_claimed_terms(doc, claims);
}

void operator_put_node(struct doc *doc, const struct auth *auth)
{
    if (trust_of(auth)->key[0] == '\0')
        return;
    doc_open(doc, "trusted_operators_claim", '[');
    doc_open(doc, NULL, '{');
    doc_str(doc, "name", trust_of(auth)->name);
    doc_str(doc, "sub", trust_of(auth)->key);
    doc_close(doc, '}');
    doc_close(doc, ']');
}
