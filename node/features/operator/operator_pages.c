/* What /varz and /accountz show of the operator and of the tokens of accounts. operator_state.h declares the functions,
 * and the monitor calls them through the table in operator_module.c. */
#include "lib/base/clock.h"
#include "lib/json/page.h"
#include "node/features/operator/operator_state.h"

#include <stdio.h>

/* Writes each key with the time up to which its tokens are revoked, unless there are none. */
static void put_revocations(struct page *page, const char *name, const json_t *revocations)
{
    const double max_s = (double)(INT64_MAX / CLOCK_NS_PER_SEC);
    const char *key;
    json_t *time;

    if (json_object_size(revocations) == 0)
        return;
    page_open(page, name, '{');
    json_object_foreach((json_t *)revocations, key, time)
    {
        double seconds = json_number_value(time);

        seconds = seconds < 0 ? 0 : seconds < max_s ? seconds : max_s;
        page_wall_time(page, key, (uint64_t)seconds * CLOCK_NS_PER_SEC);
    }
    page_close(page, '}');
}

static void put_claimed_terms(struct page *page, const struct account_claims *claims)
{
    static const char *const limits[] = {"conn", "leaf", "subs", "payload"};
    const char *error = NULL;

    page_open(page, "exports", '[');
    for (const struct export *e = claims->exports;
         e != NULL && e < claims->exports + claims->export_count; e++) {
        page_open(page, NULL, '{');
        page_str(page, "subject", e->subject);
        page_str(page, "type", e->kind == IMPORT_SERVICE ? "service" : "stream");
        /* Only an export that requires an activation token has a <restriction>, which is the JSON of its
         * revocations. */
        page_flag(page, "token_req", e->restriction != NULL);
        put_revocations(page, "revoked_activations", e->restriction);
        page_close(page, '}');
    }
    page_close(page, ']');
    put_revocations(page, "revoked_user", claims->revocations);
    page_open(page, "limits", '{');
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        /* A negative number means no limit. A missing or invalid one is shown as 0, so <error> is not needed. */
        int64_t limit = nats_jwt_number(nats_jwt_member(claims->nats, "limits"), limits[i], &error);
        char text[32];

        snprintf(text, sizeof text, "%lld", (long long)limit);
        if (limit >= 0)
            page_str(page, limits[i], text);
    }
    page_close(page, '}');
}

void operator_put_account(struct page *page, struct account *account)
{
    const struct loaded_account *entry = loaded_account_of(account);
    const struct account_claims *claims = current_claims_of(account);
    bool is_expired = claims == NULL && entry != NULL && entry->ending == STATUS_ACCOUNT_EXPIRED;

    page_flag(page, "expired", is_expired);
    /* An account is incomplete while the node lacks its token. An account whose name is no nkey needs no token. */
    page_flag(page, "complete",
              claims != NULL || is_expired ||
                  !nkey_is_valid(NKEY_ACCOUNT, account_view(account).name));
    if (claims == NULL)
        return;
    page_str(page, "issuer_key", claims->issuer);
    page_texts(page, "tags", claims->tags);
    page_open(page, "decoded_jwt", '{');
    page_str(page, "jti", claims->id);
    page_i64_at(page, "iat", &claims->issued_s);
    page_i64_at(page, "exp", &claims->expires_s);
    page_close(page, '}');
    put_claimed_terms(page, claims);
}

void operator_put_node(struct page *page, const struct auth *auth)
{
    if (trust_of(auth)->key[0] == '\0')
        return;
    page_open(page, "trusted_operators_claim", '[');
    page_open(page, NULL, '{');
    page_str(page, "name", trust_of(auth)->name);
    page_str(page, "sub", trust_of(auth)->key);
    page_close(page, '}');
    page_close(page, ']');
}
