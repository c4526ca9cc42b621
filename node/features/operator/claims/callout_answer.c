#include "node/features/operator/claims/callout_answer.h"

#include "lib/base/clock.h"
#include "node/features/operator/claims/xkey.h"

#include <stdio.h>

static const char *read_response(struct callout_answer *a, struct bytes payload,
                                 const uint8_t secret[NKEY_BYTES])
{
    const char *reason = "the reply cannot be decrypted";
    struct buffer plain;

    if (payload.len == 0)
        return "the reply is empty";
    /* A service may answer an encrypted request in plain text. A JWT begins with "eyJ", the base64 of its opening brace
     * and quote. */
    a->is_sealed = a->xkey[0] != '\0' && !bytes_start_with(payload, bytes_of_str("eyJ"));
    buffer_init(&plain, NATS_JWT_BYTES_MAX);
    if (!a->is_sealed || xkey_open(&plain, payload, secret, a->xkey))
        reason = nats_jwt_read(&a->response, a->is_sealed ? buffer_bytes(&plain) : payload,
                               NATS_JWT_AUTH_RESPONSE);
    buffer_fini(&plain);
    return reason;
}

const char *callout_answer_read(struct callout_answer *a, struct bytes payload,
                                const char *server_id, const uint8_t secret[NKEY_BYTES])
{
    const char *reason = read_response(a, payload, secret);
    const char *error = nats_jwt_text(a->response.nats, "error", &reason);

    a->token = nats_jwt_text(a->response.nats, "jwt", &reason);
    if (reason != NULL)
        return reason;
    if (strcmp(a->response.subject, a->user_key) != 0)
        return "the reply is for another user_nkey";
    if (strcmp(a->response.audience, server_id) != 0)
        return "the reply is for another server";
    if (error[0] != '\0') {
        snprintf(a->error, sizeof a->error, "the service refuses: %s", error);
        return a->error;
    }
    reason = user_claims_read(&a->user, a->token, NULL, NULL);
    a->user.has_proof = true;
    if (reason == NULL && strcmp(a->user.jwt.subject, a->user_key) != 0)
        return "the user token is for another user_nkey";
    return reason;
}

const char *callout_answer_judge(const struct callout_answer *a, const struct auth *auth,
                                 const struct account_claims *claims, uint64_t wall_ns)
{
    const struct callout_rules *rules = callout_rules_of(auth, claims);
    const struct nats_jwt *user = &a->user.jwt;
    const char *account = nats_jwt_account(user);
    bool is_signed = claims == NULL ? strcmp(a->response.issuer, rules->issuer) == 0
                                    : user_claims_is_signer(claims, a->response.issuer);
    enum jwt_result validity =
        nats_jwt_check_time(&a->response, (int64_t)(wall_ns / CLOCK_NS_PER_SEC));

    /* Only the owner of the service's X key can seal an answer, so the issuer of a sealed one is not checked. */
    if (!is_signed && !a->is_sealed)
        return "the reply has the wrong issuer";
    if (claims == NULL && strcmp(user->issuer, rules->issuer) != 0)
        return "the user token has the wrong issuer";
    if (claims == NULL && user->issuer_account[0] != '\0')
        return "the user token has an issuer_account, which needs an operator";
    if (claims == NULL && !auth_has_account(auth, user->audience))
        return "the user token names no known account in aud";
    if (claims != NULL && !callout_allows_account(rules, account))
        return "the account of the user token is not in allowed_accounts";
    return validity == JWT_OK ? nullptr : jwt_result_text(validity);
}

void callout_answer_fini(struct callout_answer *a)
{
    nats_jwt_fini(&a->response);
    user_claims_fini(&a->user);
}
