/* fuzz_callout: the answer of an auth callout service.
 *
 * The input is tried as it is, and must never let anybody in. Its two lines are also signed, as the members of "nats"
 * in the response and in its user token, so that mutations get behind the signatures. The user then gets in only if the
 * issuer has signed, and cannot read requests. */
#include "node/features/operator/claims/callout_answer.h"
#include "node/features/operator/claims/xkey.h"

#include <assert.h>
#include <stdio.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const uint8_t node_secret[NKEY_BYTES] = {8};
static const uint8_t service_secret[NKEY_BYTES] = {16};
static struct nkey_pair issuer, stranger, user_key;
static char node_xkey[NKEY_TEXT_LEN + 1];
static char service_xkey[NKEY_TEXT_LEN + 1];
static struct callout_rules rules = {.account = AUTH_GLOBAL_ACCOUNT, .issuer = issuer.public_key};
static struct operator_rules of_authority = {.callout = &rules};
static const struct authority authority = {0};
static const struct auth auth = {.authority = &authority, .of_authority = &of_authority};

static bool lets_in(struct bytes payload)
{
    struct user_admission at = {.auth = &auth,
                                .type = CONNECTION_STANDARD,
                                .ip = "192.0.2.7",
                                .wall_ns = UINT64_C(1700000000000000000)};
    struct callout_answer answer = {0};
    struct user *user = NULL;
    const char *reason;

    memcpy(answer.user_key, user_key.public_key, sizeof answer.user_key);
    memcpy(answer.xkey, service_xkey, sizeof answer.xkey);
    reason = callout_answer_read(&answer, payload, "N", node_secret);
    if (reason == NULL)
        reason = callout_answer_judge(&answer, &auth, NULL, at.wall_ns);
    if (reason == NULL) {
        struct login_refusal refusal;

        user = user_claims_admit(&answer.user, &at, &refusal);
        reason = refusal.text;
    }
    assert(user == NULL ? strlen(reason) < sizeof answer.error : reason == NULL);
    assert(user == NULL ||
           !permissions_may_receive(user->permissions, bytes_of_str(LOGIN_REQUEST_SUBJECT),
                                    bytes_of("", 0)));
    user_unref(user);
    callout_answer_fini(&answer);
    return reason == NULL;
}

static void sign(struct buffer *out, const struct nkey_pair *signer, const char *type,
                 const char *audience, struct bytes members, struct bytes token)
{
    struct buffer claims = {.max = SIZE_MAX};

    buffer_printf(&claims,
                  "{\"iss\":\"%s\",\"sub\":\"%s\",\"aud\":\"%s\",\"nats\":{\"type\":\"%s\","
                  "\"version\":2,\"jwt\":\"%.*s\"",
                  signer->public_key, user_key.public_key, audience, type, BYTES_ARG(token));
    buffer_put(&claims, members);
    buffer_put_str(&claims, "}}");
    nats_jwt_sign(out, buffer_bytes(&claims), signer);
    buffer_fini(&claims);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = size == 0 ? bytes_of("", 0) : bytes_of((const char *)data, size);
    struct bytes of_user = input;
    struct bytes of_response = bytes_take_until(&of_user, '\n');
    const struct nkey_pair *signer = size % 8 == 7 ? &stranger : &issuer;
    struct buffer token = {.max = SIZE_MAX}, response = token, sealed = token;
    bool is_in = false;

    if (node_xkey[0] == '\0') {
        nkey_pair_init(&issuer, NKEY_ACCOUNT, (uint8_t[NKEY_BYTES]){1});
        nkey_pair_init(&stranger, NKEY_ACCOUNT, (uint8_t[NKEY_BYTES]){2});
        nkey_pair_init(&user_key, NKEY_USER, (uint8_t[NKEY_BYTES]){3});
        xkey_public(node_secret, node_xkey);
        xkey_public(service_secret, service_xkey);
    }
    assert(!lets_in(input));
    sign(&token, signer, "user", AUTH_GLOBAL_ACCOUNT, of_user, bytes_of("", 0));
    sign(&response, &issuer, "authorization_response", "N", of_response, buffer_bytes(&token));
    if (size % 2 == 0)
        is_in = lets_in(buffer_bytes(&response));
    else if (xkey_seal(&sealed, buffer_bytes(&response), service_secret, node_xkey))
        is_in = lets_in(buffer_bytes(&sealed));
    assert(!is_in || signer == &issuer);
    buffer_fini(&token);
    buffer_fini(&response);
    buffer_fini(&sealed);
    return 0;
}
