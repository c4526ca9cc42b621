/* Users from tokens in operator mode: who may log in, with which rights, and what a changed account does to them. */
#include "lib/base/clock.h"
#include "node/features/operator/claims/operator.h"
#include "node/features/operator/claims/user_claims.h"
#include "tests/unit/config/auth_case.h"
#include "tests/unit/support/out_of_memory.h"
#include "tests/unit/support/signed_token.h"

#include <sodium.h>
#include <unistd.h>

#define NONCE "PXoWU7zWAMt75FY"
#define NOON_S INT64_C(1799150400) /* 2027-01-05 12:00:00 UTC */
#define HOUR_S INT64_C(3600)

static struct account_claims *account;
static const struct user *user;
static struct user_admission peer;

static void finish(void)
{
    user_unref(user);
    account_claims_unref(account);
    end();
}

static void set_time(int64_t wall_s)
{
    peer.wall_ns = (uint64_t)wall_s * CLOCK_NS_PER_SEC;
}

static void configure(const char *of_operator, const char *options)
{
    build_auth(test_json("operator: %s, resolver: MEMORY\n%s",
                         signed_token_of("O", "O", "operator", "", of_operator), options));
    cr_assert_not_null(auth, "%s", complaints);
}

/* False if the token is invalid, or has an unusable part. */
static bool load(const char *token)
{
    const char *error;

    account_claims_unref(account);
    account = account_claims_read(bytes_of_str(token), &error);
    return account != NULL && account->flaw == NULL;
}

#define set_account(...)                                                                           \
    cr_assert(load(signed_token_with("O", "A", "account", "'name':'shop'", __VA_ARGS__)))

static void begin(void)
{
    peer = (struct user_admission){.type = CONNECTION_STANDARD, .ip = "127.0.0.1"};
    set_time(NOON_S);
    configure("", "");
    set_account(UNLIMITED_ACCOUNT);
}

TestSuite(user_claims, .init = begin, .fini = finish);

static const char *sign_nonce(const struct nkey_pair *pair, int variant)
{
    uint8_t signature[crypto_sign_BYTES];

    crypto_sign_detached(signature, NULL, (const uint8_t *)NONCE, strlen(NONCE), pair->secret_key);
    return sodium_bin2base64(test_keep(malloc(100)), 100, signature, sizeof signature, variant);
}

/* Sets <user>. Returns "", or the reason for refusing it. */
static const char *log_in_with(const char *token, const char *signature)
{
    struct user_claims claims;
    struct login_refusal refusal = {.text = user_claims_read(&claims, token, NONCE, signature)};

    user_unref(user);
    peer.auth = auth;
    peer.account = account;
    user = refusal.text != NULL ? NULL : user_claims_admit(&claims, &peer, &refusal);
    user_claims_fini(&claims);
    cr_assert((user == NULL) == (refusal.text != NULL));
    return refusal.text == NULL ? "" : refusal.text;
}

static const char *log_in(const char *token)
{
    struct nkey_pair pair = test_key_pair("U");

    return log_in_with(token, sign_nonce(&pair, sodium_base64_VARIANT_URLSAFE_NO_PADDING));
}

#define log_in_plain(...) log_in(signed_token("A", "U", "user", __VA_ARGS__))

/* A user of the signing key "A-key". */
static const char *keyed_token(const char *name, const char *tags)
{
    return signed_token_with("A-key", "U", "user", test_json("'name':'%s'", name),
                             "'issuer_account':'%s','tags':[%s]", test_key("A"), tags);
}

static void set_scope(const char *template)
{
    set_account(
        "'tags':['tier:gold'],'signing_keys':[{'kind':'user_scope','key':'%s','template':{%s}}]",
        test_key("A-key"), template);
}

/* "pub SUBJECT", or "sub SUBJECT [QUEUE]". Mappings apply before permissions. */
static bool may(const char *action)
{
    struct bytes rest = bytes_of_str(action + 3);
    struct bytes subject, queue;
    char room[TRANSFORM_RESULT_MAX];

    cr_assert_not_null(user);
    bytes_take_word(&rest, &subject);
    bytes_take_word(&rest, &queue);
    if (user->permissions == NULL)
        return true;
    if (action[0] == 'p' && account != NULL && account->account.mappings != NULL) {
        struct mapped mapped = mappings_apply(account->account.mappings,
                                              &(struct mapping_request){.subject = subject}, room);

        subject = mapped.outcome == MAPPING_CHANGED ? mapped.subject : subject;
    }
    return action[0] == 'p'
               ? permissions_may_publish(user->permissions, subject)
               : permissions_may_subscribe(user->permissions, subject, queue) != SUBSCRIBE_DENIED;
}

/* Replaces <user> if it stays. */
static enum status judge(void)
{
    const struct user *current;
    enum status verdict = user_claims_judge(user, auth, account, peer.wall_ns, &current);

    cr_assert((current != NULL) == (verdict == STATUS_OK));
    if (current != NULL) {
        user_unref(user);
        user = current;
    }
    return verdict;
}

/* --- the vectors, on which nats-server 2.15 agrees -------------------------------------------- */

static const char *answer_to(const json_t *login)
{
    const char *token = json_read_text(login, "jwt");
    const char *form = json_read_text(login, "sig");
    const char *secret = json_read_text(login, "seed");
    const char *stored = NULL;
    uint8_t seed[NKEY_BYTES];
    struct nkey_pair pair;
    struct nats_jwt jwt;

    cr_assert(
        nkey_decode_seed((enum nkey_kind)((secret[1] - 'A') << 3), bytes_of_str(secret), seed));
    nkey_pair_init(&pair, NKEY_USER, seed);
    if (nats_jwt_peek(&jwt, bytes_of_str(token), NATS_JWT_USER) == NULL)
        stored = json_read_text_or_null(trust_of(auth)->preload, nats_jwt_account(&jwt));
    nats_jwt_fini(&jwt);
    if (stored == NULL || !load(stored))
        return "Authorization Violation";
    log_in_with(token, strcmp(form, "none") == 0
                           ? NULL
                           : sign_nonce(&pair, strcmp(form, "std") == 0
                                                   ? sodium_base64_VARIANT_ORIGINAL
                                                   : sodium_base64_VARIANT_URLSAFE_NO_PADDING));
    if (user == NULL)
        return "Authorization Violation";
    return account->account.max_connections == 0 ? "maximum account active connections exceeded"
                                                 : "ok";
}

Test(user_claims, all_login_vectors_get_the_answer_of_nats_server)
{
    static char text[1 << 16];
    json_t *logins =
        json_load_file(NATTER_SOURCE "/tests/support/jwt-vectors/logins.json", 0, NULL);
    FILE *file = fopen(NATTER_SOURCE "/tests/support/jwt-vectors/operator.conf", "r");

    cr_assert(file != NULL && fread(text, 1, sizeof text - 1, file) > 0);
    fclose(file);
    cr_assert_not_null(build_auth(text), "%s", complaints);
    cr_assert_geq(json_array_size(logins), 59);
    for (size_t i = 0; i < json_array_size(logins); i++) {
        const json_t *login = json_array_get(logins, i);
        const char *name = json_read_text(login, "name");
        const char *answer = answer_to(login);

        cr_assert_str_eq(answer, json_read_text(login, "expect"), "%s", name);
        for (int allowed = 0; allowed < 2; allowed++) {
            const json_t *actions = json_object_get(login, allowed ? "may" : "maynot");

            for (size_t k = 0; k < json_array_size(actions); k++)
                cr_expect(may(json_string_value(json_array_get(actions, k))) == allowed, "%s: %zu",
                          name, k);
        }
    }
    json_decref(logins);
}

/* --- who may log in --------------------------------------------------------------------------- */

Test(user_claims, user_has_the_key_account_limits_and_expiry_of_its_token)
{
    cr_assert_str_eq(log_in(signed_token_with("A", "U", "user", "'name':'ann','exp':1799150400",
                                              "'subs':3,'tags':['a:b']")),
                     "");
    cr_expect_str_eq(user->nkey, test_key("U"));
    cr_expect_str_eq(user->account, test_key("A"));
    cr_expect_str_eq(user->labels->name, "ann");
    cr_expect_str_eq(user->labels->issuer_key, test_key("A"));
    cr_expect_eq(json_array_size(user->labels->tags), 1);
    cr_expect(user->has_limits && user->max_subscriptions == 3 && user->max_payload == 0);
    cr_expect_eq(user->expires_wall_ns, peer.wall_ns + CLOCK_NS_PER_SEC);
    cr_expect_null(auth->sole.labels);
    cr_assert_str_eq(log_in_plain("'subs':4294967296,'payload':-1"), "");
    cr_expect(user->max_subscriptions == -1 && user->max_payload == -1);
}

Test(user_claims, token_of_another_account_or_key_is_refused)
{
    cr_expect_str_eq(log_in(signed_token_of("A2", "U", "user", "", "")),
                     "the token is for another account");
    cr_expect_str_eq(log_in(keyed_token("", "")), "the issuer is not a signing key of the account");
    cr_expect_str_eq(log_in(signed_token_of("A", "U2", "user", "", "")),
                     "missing or wrong signature of the nonce");
    cr_expect_str_eq(
        log_in(signed_claims("A2",
                             test_json("{'iss':'%s','sub':'%s','nats':{'type':'user','version':2}}",
                                       test_key("A"), test_key("U")))),
        "wrong signature");
    cr_expect_str_eq(log_in(signed_token_of("A", "U", "authorization_response", "", "")),
                     "wrong type of token");
    cr_expect_str_eq(log_in_plain("'pub':{'deny':'>'}"), "a claim has the wrong type");
    cr_expect_str_eq(log_in_plain("'proxy_required':true"),
                     "proxy_required: natter-node has no trusted proxies");
    for (int i = 0; i < 2; i++) {
        cr_assert(load(signed_token(i == 0 ? "O2" : "A", "A", "account", UNLIMITED_ACCOUNT)));
        cr_expect_str_eq(log_in_plain(UNLIMITED_USER), "no trusted key has signed the account");
    }
}

Test(user_claims, strict_operator_accepts_only_signing_keys_on_both_levels)
{
    configure(test_json("'strict_signing_key_usage':true,'signing_keys':['%s']", test_key("O-key")),
              "");
    cr_expect_str_eq(log_in_plain(UNLIMITED_USER), "no trusted key has signed the account");
    cr_assert(
        load(signed_token("O-key", "A", "account", "'signing_keys':['%s']", test_key("A-key"))));
    cr_expect_str_eq(log_in_plain(UNLIMITED_USER),
                     "the issuer is not a signing key of the account");
    cr_expect_str_eq(log_in(keyed_token("", "")), "");
}

Test(user_claims, only_pinned_accounts_may_log_in_and_stay)
{
    configure("", test_json("resolver_pinned_accounts: %s", test_key("A")));
    cr_assert_str_eq(log_in_plain(UNLIMITED_USER), "");
    configure("", test_json("resolver_pinned_accounts: [%s]", test_key("A2")));
    cr_expect_eq(judge(), STATUS_NOT_AUTHORIZED);
    cr_expect_str_eq(log_in_plain(UNLIMITED_USER),
                     "the account is not in resolver_pinned_accounts");
}

Test(user_claims, address_must_be_in_src)
{
    peer.ip = "fd00::1";
    cr_expect_str_eq(log_in_plain("'src':'10.0.0.0/8, fd00::/8,'"), "");
    cr_expect_str_eq(log_in_plain("'src':['0.0.0.0/0']"), "the address is not in src");
    cr_expect_str_eq(log_in_plain("'src':['fd00::/8','']"),
                     "src: expected networks such as 10.0.0.0/8");
    peer.ip = "";
    cr_expect_str_eq(log_in_plain("'src':['0.0.0.0/0']"), "the address is not in src");
}

/* Returns the hours until the connection ends, or -1 if it is refused. */
static int64_t hours_in(const char *zone, const char *start, const char *end)
{
    log_in_plain("'times_location':'%s','times':[{'start':'%s','end':'%s'},{'start':'03:00:00','"
                 "end':'03:00:00'}]",
                 zone, start, end);
    return user == NULL
               ? -1
               : (int64_t)((user->expires_wall_ns - peer.wall_ns) / CLOCK_NS_PER_SEC) / HOUR_S;
}

Test(user_claims, connection_ends_with_its_range_of_times)
{
    cr_expect_eq(hours_in("UTC", "12:00:00", "14:00:00"), 2);
    cr_expect_eq(hours_in("UTC", "08:00:00", "12:00:00"), -1);
    cr_expect_eq(hours_in("UTC", "12:00:01", "14:00:00"), -1);
    cr_expect_eq(hours_in("UTC", "11:00:00", "02:00:00"), 14);
    cr_expect_eq(hours_in("UTC", "22:00:00", "13:00:00"), 1);
    cr_expect_eq(hours_in("UTC", "22:00:00", "11:00:00"), -1);
    cr_expect_eq(hours_in("UTC", "8", "14:00:00"), -1);
    cr_expect_eq(hours_in("Nowhere/Town", "00:00:00", "23:59:59"), -1);
    if (access("/usr/share/zoneinfo/Europe/Berlin", R_OK) != 0)
        return;
    cr_expect_eq(hours_in("Europe/Berlin", "12:30:00", "14:00:00"), 1);
    set_time(NOON_S + 81 * 24 * HOUR_S); /* the day before summer time */
    cr_expect_eq(hours_in("Europe/Berlin", "12:30:00", "08:00:00"), 18);
}

Test(user_claims, token_of_a_callout_without_an_operator_names_its_account)
{
    account_claims_unref(account);
    account = NULL;
    build_auth("");
    cr_assert_str_eq(
        log_in(signed_token_with("A", "U", "user", "'aud':'APP'", "'pub':{'allow':['a']}")), "");
    cr_expect_str_eq(user->account, "APP");
    cr_expect(!user->has_limits && may("pub a") && !may("pub b"));
}

/* --- templates -------------------------------------------------------------------------------- */

Test(user_claims, template_gives_every_combination_of_tags)
{
    set_scope(
        "'pub':{'allow':['{{ tag(A) }}.{{tag(b)}}.{{Account-Name()}}','{{tag(a)}}.{{tag(a)}}']},"
        "'sub':{'allow':['jobs {{account-tag(tier)}}']},'payload':5");
    cr_assert_str_eq(log_in(keyed_token("ann", "'a:1','a:2','ab:3','b:x','b:y'")), "");
    cr_expect(may("pub 1.x.shop") && may("pub 2.y.shop") && may("pub 1.y.shop") && may("pub 2.2"));
    cr_expect(!may("pub 3.x.shop") && !may("pub 1.2"));
    cr_expect(may("sub jobs gold") && !may("sub jobs"));
    cr_expect(user->max_subscriptions == -1 && user->max_payload == 5);
}

Test(user_claims, name_never_becomes_a_wildcard_but_a_tag_may)
{
    set_scope("'sub':{'allow':['orders.{{name()}}','teams.{{tag(team)}}']}");
    cr_assert_str_eq(log_in(keyed_token("*", "'team:*'")), "");
    cr_expect(!may("sub orders.ann") && may("sub teams.red"));
    cr_assert_str_eq(log_in(keyed_token("ann.>", "")), "");
    cr_expect(!may("sub orders.ann.paid"));
    cr_assert_str_eq(log_in(keyed_token("a*b@example.com", "")), "");
    cr_expect(may("sub orders.a*b@example.com"));
}

Test(user_claims, template_without_a_value_never_allows_more)
{
    set_scope("'pub':{'allow':['a.{{tag(x)}}']},'sub':{'allow':['a.{{name()}}']}");
    cr_assert_str_eq(log_in(keyed_token("b c", "")), "");
    cr_expect(!may("pub z") && !may("sub z") && !may("sub a.b c") && !may("sub z q"));
    set_scope("'sub':{'deny':['a.{{name()}}','{{tag(x)}}']}");
    cr_expect_str_eq(log_in(keyed_token("b", "'x:y'")), "");
    cr_expect_str_eq(log_in(keyed_token("b", "")),
                     "a deny entry of the template gives no valid subject");
    cr_expect_str_eq(log_in(keyed_token("b c", "'x:y'")),
                     "a deny entry of the template gives no valid subject");
    set_scope("'pub':{'allow':['{{TAG(x)}}']}");
    cr_expect_str_eq(log_in(keyed_token("b", "'x:y'")), "unknown function in the template");
}

static const char *repeated(const char *text, int times)
{
    const char *all = "";

    for (int i = 0; i < times; i++)
        all = test_json("%s%s", all, text);
    return all;
}

Test(user_claims, expansion_of_a_template_is_bounded)
{
    char tags[2048];

    snprintf(tags, sizeof tags, "%s'c:'", repeated("'a:1','b:1','d:1','e:1',", 64));
    set_scope("'pub':{'allow':['{{tag(a)}}.{{tag(b)}}']}");
    cr_assert_str_eq(log_in(keyed_token("", tags)), "");
    cr_expect_eq(user->permissions->publish_allow.count, PERMISSION_ENTRIES_MAX);
    set_scope("'pub':{'allow':['{{tag(a)}}.{{tag(b)}}','x']}");
    cr_expect_str_eq(log_in(keyed_token("", tags)), "too many permissions");
    set_scope("'pub':{'allow':['{{tag(a)}}{{tag(b)}}{{tag(d)}}{{tag(e)}}{{tag(none)}}']}");
    cr_expect_str_eq(log_in(keyed_token("", tags)), "too many permissions");
    set_scope(test_json("'pub':{'allow':['a%s']}", repeated("{{name()}}", 33)));
    cr_expect_str_eq(log_in(keyed_token("", "")), "too many permissions");
}

Test(user_claims, template_decides_about_bearer_and_connection_type)
{
    set_scope("'bearer_token':true,'allowed_connection_types':['websocket']");
    cr_expect_str_eq(log_in_with(keyed_token("", ""), NULL), "connection type is not allowed");
    peer.type = CONNECTION_WEBSOCKET;
    cr_expect_str_eq(log_in_with(keyed_token("", ""), NULL), "");
    set_scope("");
    cr_expect_str_eq(
        log_in_with(signed_token("A-key", "U", "user", "'bearer_token':true,'issuer_account':'%s'",
                                 test_key("A")),
                    NULL),
        "the user of a scoped key has permissions or limits of its own");
}

Test(user_claims, account_with_invalid_keys_revocations_or_defaults_has_a_flaw)
{
    const char *key = test_key("A-key");
    const char *const claims[] = {
        "'signing_keys':[5]",
        "'signing_keys':[{}]",
        test_json("'signing_keys':['%s']", test_key("U")),
        test_json("'signing_keys':[{'key':'%s'}]", key),
        test_json("'signing_keys':[{'key':'%s','kind':'user_scope','template':{'pub':[]}}]", key),
        test_json("'signing_keys':[{'key':'%s','kind':'user_scope','template':1}]", key),
        "'revocations':{'*':'1'}",
        "'default_permissions':{'pub':{'allow':['a..b']}}"};

    for (size_t i = 0; i < sizeof claims / sizeof claims[0]; i++)
        cr_expect_not(load(signed_token_of("O", "A", "account", "", claims[i])), "%s", claims[i]);
}

/* --- open connections ------------------------------------------------------------------------- */

Test(user_claims, changed_account_ends_only_the_users_concerned)
{
    const struct user *first;

    cr_assert_str_eq(log_in_plain("'bearer_token':true"), "");
    first = user;
    set_account("'revocations':{'*':999,'%s':2000}", test_key("U2"));
    cr_expect(judge() == STATUS_OK && user == first);
    set_account("'revocations':{'%s':1000}", test_key("U"));
    cr_expect_eq(judge(), STATUS_AUTH_REVOKED);
    set_account("'limits':{'disallow_bearer':true}");
    cr_expect_eq(judge(), STATUS_NOT_AUTHORIZED);
    cr_assert_str_eq(log_in_plain(UNLIMITED_USER), "");
    cr_expect_eq(judge(), STATUS_OK);
    cr_assert(load(signed_token_of("O", "A", "account", "'exp':5", "")));
    cr_expect_eq(judge(), STATUS_ACCOUNT_EXPIRED);
}

Test(user_claims, user_must_reconnect_when_its_key_is_removed_or_gets_another_scope)
{
    set_scope("'subs':1");
    cr_assert_str_eq(log_in(keyed_token("", "")), "");
    set_scope("'subs':1");
    cr_expect_eq(judge(), STATUS_OK);
    set_scope("'subs':2");
    cr_expect_eq(judge(), STATUS_ACCOUNT_CHANGED);
    set_account("'signing_keys':['%s']", test_key("A-key"));
    cr_expect_eq(judge(), STATUS_ACCOUNT_CHANGED);
    cr_assert_str_eq(log_in(keyed_token("", "")), "");
    set_account(UNLIMITED_ACCOUNT);
    cr_expect_eq(judge(), STATUS_ACCOUNT_CHANGED);
}

Test(user_claims, empty_allow_list_forbids_publishing_only_beside_a_deny_entry)
{
    cr_assert_str_eq(log_in_plain("'pub':{'allow':[],'deny':['a']},'sub':{'allow':[],'deny':[]}"),
                     "");
    cr_expect(!may("pub a") && !may("pub b") && may("sub b"));
    cr_assert_str_eq(
        log_in_plain("'pub':{'allow':null,'deny':['a']},'sub':{'allow':[],'deny':['a']}"), "");
    cr_expect(may("pub b") && may("sub b"));
    cr_assert_str_eq(log_in_plain("'pub':{'allow':[],'deny':[]},'sub':{'deny':['a']}"), "");
    cr_expect(may("pub b"));
}

Test(user_claims, new_default_permissions_apply_at_once)
{
    cr_assert_str_eq(log_in_plain(UNLIMITED_USER), "");
    set_account("'default_permissions':{'pub':{'allow':['a']}}");
    cr_expect(judge() == STATUS_OK && may("pub a") && !may("pub b"));
    set_account("'default_permissions':{'pub':{'allow':['b']}}");
    cr_expect(judge() == STATUS_OK && !may("pub a") && may("pub b"));
    set_account(UNLIMITED_ACCOUNT);
    cr_expect(judge() == STATUS_OK && user->permissions == NULL);
    cr_expect_str_eq(user->nkey, test_key("U"));
}

Test(user_claims, users_share_the_default_permissions_and_keep_equal_ones)
{
    const struct user *first;

    set_account("'default_permissions':{'pub':{'allow':['a']},'sub':{}}");
    cr_assert_str_eq(log_in_plain(UNLIMITED_USER), "");
    first = user_ref(user);
    cr_assert_str_eq(log_in_plain(UNLIMITED_USER), "");
    cr_expect_eq(user->permissions, first->permissions);
    set_account("'default_permissions':{'sub':{},'pub':{'allow':['a']}}");
    cr_expect(judge() == STATUS_OK && user->permissions == first->permissions);
    user_unref(first);
    cr_expect(may("pub a") && !may("pub b"));
}

Test(user_claims, reload_gives_users_the_rules_for_slow_subscribers)
{
    cr_assert_str_eq(log_in_plain("'pub':{'allow':['a']}"), "");
    configure("", "slow_subscribers: [{subject: a, drop: oldest}]");
    cr_assert_eq(judge(), STATUS_OK);
    configure("", "");
    cr_expect_not_null(slow_rules_find(&user->slow_rules, bytes_of_str("a")));
    cr_expect(judge() == STATUS_OK && !slow_rules_exist(&user->slow_rules));
    cr_expect(may("pub a") && !may("pub b"));
}

Test(user_claims, lack_of_memory_never_gives_a_user_without_its_permissions)
{
    struct user_claims claims;
    bool has_failed = true;

    set_account("'default_permissions':{'pub':{'deny':['a']},'sub':{'deny':['a']}}");
    cr_assert_null(user_claims_read(&claims, signed_token("A", "U", "user", "'bearer_token':true"),
                                    NULL, NULL));
    peer.auth = auth;
    peer.account = account;
    for (uint32_t nth = 1; has_failed; nth++) {
        struct login_refusal refusal;

        out_of_memory_begin(nth, false);
        user = user_claims_admit(&claims, &peer, &refusal);
        has_failed = out_of_memory_end();
        cr_assert((user == NULL) == has_failed);
    }
    cr_expect(!may("pub a") && !may("sub a"));
    user_claims_fini(&claims);
}
