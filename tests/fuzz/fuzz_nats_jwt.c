/* fuzz_nats_jwt: the tokens of operator mode. The target signs its input, so mutations get behind the signature.
 *
 * The lines have the claims of an activation, an operator, an account, another account and a user. The first byte of
 * each is the name of its signer. "@" and a name stand for a public key, and "@T" for the activation token. The whole
 * input is also read as a token. No user may log in unless a trusted key has signed its account. */
#include "lib/base/clock.h"
#include "node/config/read/auth_build.h"
#include "node/features/operator/claims/linked_account.h"
#include "node/features/operator/claims/operator.h"
#include "node/features/operator/claims/user_claims.h"
#include "node/features/operator/operator_state.h"
#include "tests/unit/support/signed_token.h"

#include <assert.h>

#define NOW_S 1799150400

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct nkey_pair *pair_of(char name)
{
    static const char letters[] = "OPABKU";
    static const char *const names[] = {"O", "O-key", "A", "A-other", "A-key", "U"};
    static struct nkey_pair pairs[sizeof letters - 1];
    const char *at = memchr(letters, name, sizeof letters - 1);
    size_t i = at == NULL ? 0 : (size_t)(at - letters);

    if (pairs[i].public_key[0] == '\0')
        pairs[i] = test_key_pair(names[i]);
    return &pairs[i];
}

static const char *sign_line(struct bytes *rest, const char *activation)
{
    struct bytes line = bytes_take_until(rest, '\n');
    struct buffer claims, token;

    buffer_init(&claims, 1 << 16);
    buffer_init(&token, 1 << 17);
    for (size_t i = 1; i < line.len; i++) {
        if (line.data[i] != '@' || i + 1 == line.len)
            buffer_put(&claims, bytes_of(line.data + i, 1));
        else if (line.data[++i] == 'T')
            buffer_put_str(&claims, activation);
        else
            buffer_put_str(&claims, pair_of(line.data[i])->public_key);
    }
    nats_jwt_sign(&token, buffer_bytes(&claims), pair_of(line.len == 0 ? 'O' : line.data[0]));
    buffer_fini(&claims);
    return test_keep(buffer_finish(&token));
}

static const struct account_claims *find_exporter(void *arg, const char *key)
{
    const struct account_claims *exporter = arg;

    return exporter != NULL && strcmp(exporter->key, key) == 0 ? exporter : NULL;
}

static void note_inactive(void *arg, const struct wanted_import *import, const char *reason)
{
    (void)arg;
    assert(import != NULL && reason[0] != '\0');
}

/* <other> is its exporter, and also plays a newer token of the account. */
static void try_account(const struct auth *auth, struct account_claims *account,
                        struct account_claims *other, const char *token)
{
    struct user_admission at = {.auth = auth,
                                .account = account,
                                .type = CONNECTION_STANDARD,
                                .ip = "10.0.0.1",
                                .wall_ns = NOW_S * CLOCK_NS_PER_SEC};
    struct linked_account linked = {0};
    struct user_claims claims;
    struct login_refusal refusal = {.text = user_claims_read(&claims, token, NULL, NULL)};
    const struct user *user, *current;

    claims.has_proof = true;
    user = refusal.text != NULL ? NULL : user_claims_admit(&claims, &at, &refusal);
    user_claims_fini(&claims);
    assert((user == NULL) == (refusal.text != NULL));
    linked_account_init(&linked, account,
                        &(struct linking){.auth = auth,
                                          .now_s = NOW_S,
                                          .find = find_exporter,
                                          .note_inactive = note_inactive,
                                          .arg = other});
    linked_account_fini(&linked);
    if (user == NULL)
        return;
    assert(operator_trusts(trust_of(auth), account->issuer) &&
           strcmp(user->account, account->key) == 0);
    assert(user->expires_wall_ns == 0 || user->expires_wall_ns > at.wall_ns);
    assert(user_claims_judge(user, auth, account, at.wall_ns, &current) == STATUS_OK &&
           current == user);
    user_unref(current);
    user_claims_judge(user, auth, other != NULL ? other : account, at.wall_ns, &current);
    user_unref(user);
    if (current != NULL && current->permissions != NULL)
        permissions_may_subscribe(current->permissions, bytes_of_str("a.*"), bytes_of_str("q"));
    user_unref(current);
}

static void complain(void *arg, struct conf_place place, const char *text)
{
    (void)arg;
    (void)place;
    assert(text[0] != '\0');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes rest = bytes_of((const char *)data, size);
    const char *activation = sign_line(&rest, "");
    struct conf_value operators = {
        .kind = CONF_STRING, .key = "operator", .text = (char *)sign_line(&rest, "")};
    struct conf_value resolver = {.kind = CONF_STRING, .key = "resolver", .text = "URL(http://h)"};
    struct auth *auth =
        auth_build(&(struct auth_sources){.authority = operator_module.authority,
                                          .authority_options =
                                              &(struct operator_options){.operators = &operators,
                                                                         .resolver = &resolver}},
                   &(struct auth_listener){.complain = complain});
    const char *error;
    struct account_claims *account =
        account_claims_read(bytes_of_str(sign_line(&rest, activation)), &error);
    struct account_claims *other =
        account_claims_read(bytes_of_str(sign_line(&rest, activation)), &error);
    struct nats_jwt jwt;

    if (auth != NULL && account != NULL)
        try_account(auth, account, other, sign_line(&rest, ""));
    account_claims_unref(account);
    account_claims_unref(other);
    auth_free(auth);
    nats_jwt_peek(&jwt, bytes_of((const char *)data, size), NATS_JWT_USER);
    nats_jwt_fini(&jwt);
    return 0;
}
