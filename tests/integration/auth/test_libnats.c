/* Authentication with libnats: tokens, passwords, hashes and keys, right and wrong ones. */
#include "tests/support/c/node.h"

#include <criterion/criterion.h>
#include <nats/nats.h>
#include <pthread.h>
#include <stdatomic.h>

#define OK(call) cr_assert_eq((call), NATS_OK, "%s: %s", #call, nats_GetLastError(NULL))

#define TIMEOUT_MS 45000

/* bcrypt hash of "sesame", at the default cost of the nats tools. */
#define HASH "$2a$11$zVHmKQtGGQob.b/Nc7l9NOqG07IRBlWh59J2KvW7qT9yu6wH1OiyK"

/* A user's seed and its public key. */
#define SEED "SUAACCAPCYOSIKZSHFAEOTSVLRRWU4LYP6DI3FE3UKU3BN56YXGNHWVCJA"
#define KEY "UDSAGCMYZ7K22FZDYFU7SVVKBOPLQYM3LGJL2YJMFL2CR26HT6G7AGME"

/* The seed of another user. */
#define OTHER_SEED "SUANVU6MYW7LPMFJUKNZJDMGP54HC2TDLRKU4R2AHEZCWJA5CYHQQAPSUA"

static struct node *node;

static void stop(void)
{
    cr_expect(node_stop(node));
    nats_Close();
}

TestSuite(auth, .fini = stop, .timeout = 300);

static natsOptions *new_options(void)
{
    natsOptions *opts;

    OK(natsOptions_Create(&opts));
    OK(natsOptions_SetURL(opts, node_url(node)));
    OK(natsOptions_SetAllowReconnect(opts, false));
    OK(natsOptions_SetTimeout(opts, TIMEOUT_MS));
    return opts;
}

/* Connects with <opts>, waits for a PONG, and frees <opts>. */
static natsStatus connect_with(natsOptions *opts)
{
    natsConnection *nc = NULL;
    natsStatus status = natsConnection_Connect(&nc, opts);

    if (status == NATS_OK)
        status = natsConnection_FlushTimeout(nc, TIMEOUT_MS);
    natsConnection_Destroy(nc);
    natsOptions_Destroy(opts);
    return status;
}

static natsStatus connect_as(const char *user, const char *password)
{
    natsOptions *opts = new_options();

    OK(natsOptions_SetUserInfo(opts, user, password));
    return connect_with(opts);
}

static natsStatus connect_with_token(const char *token)
{
    natsOptions *opts = new_options();

    OK(natsOptions_SetToken(opts, token));
    return connect_with(opts);
}

Test(auth, token_authenticates)
{
    node = node_start("authorization { token: sesame }\n");
    cr_expect_eq(connect_with_token("sesame"), NATS_OK);
    cr_expect_eq(connect_with_token("sesam"), NATS_CONNECTION_AUTH_FAILED);
    cr_expect_eq(connect_with(new_options()), NATS_CONNECTION_AUTH_FAILED);
}

Test(auth, password_authenticates)
{
    node = node_start("authorization { users = [ { user: ali, password: sesame } ] }\n");
    cr_expect_eq(connect_as("ali", "sesame"), NATS_OK);
    cr_expect_eq(connect_as("ali", "sesam"), NATS_CONNECTION_AUTH_FAILED);
    cr_expect_eq(connect_as("ala", "sesame"), NATS_CONNECTION_AUTH_FAILED);
    cr_expect_eq(connect_with(new_options()), NATS_CONNECTION_AUTH_FAILED);
}

Test(auth, hashed_password_authenticates)
{
    node = node_start("authorization { users = [ { user: ali, password: \"" HASH "\" } ] }\n");
    cr_expect_eq(connect_as("ali", "sesame"), NATS_OK);
    cr_expect_eq(connect_as("ali", "sesam"), NATS_CONNECTION_AUTH_FAILED);
}

static void *connect_once(void *arg)
{
    *(natsStatus *)arg = connect_as("ali", "sesame");
    return NULL;
}

Test(auth, password_checks_do_not_delay_other_clients)
{
    pthread_t threads[8];
    natsStatus statuses[8];
    natsConnection *fast;
    natsOptions *opts;

    node = node_start("authorization { timeout: 20\n"
                      "users = [ { user: ali, password: \"" HASH "\" }\n"
                      "{ user: eve, password: apple } ] }\n");
    opts = new_options();
    OK(natsOptions_SetUserInfo(opts, "eve", "apple"));
    OK(natsConnection_Connect(&fast, opts));
    natsOptions_Destroy(opts);
    for (int i = 0; i < 8; i++)
        cr_assert_eq(pthread_create(&threads[i], NULL, connect_once, &statuses[i]), 0);
    for (int i = 0; i < 50; i++)
        OK(natsConnection_FlushTimeout(fast, TIMEOUT_MS));
    for (int i = 0; i < 8; i++) {
        pthread_join(threads[i], NULL);
        cr_expect_eq(statuses[i], NATS_OK);
    }
    natsConnection_Destroy(fast);
}

/* libnats 3.4 sends no signature if it begins with a NUL, which happens once in 256 times. */
static bool is_signature_dropped;

static natsStatus sign(char **error, unsigned char **signature, int *length, const char *nonce,
                       void *seed)
{
    natsStatus s = nats_Sign(seed, nonce, signature, length);

    (void)error;
    is_signature_dropped = s == NATS_OK && (*signature)[0] == '\0';
    return s;
}

static natsStatus connect_with_key(const char *seed)
{
    natsStatus s;

    do {
        natsOptions *opts = new_options();

        OK(natsOptions_SetNKey(opts, KEY, sign, (void *)(uintptr_t)seed));
        s = connect_with(opts);
    } while (is_signature_dropped);
    return s;
}

Test(auth, nkey_authenticates)
{

    node = node_start("authorization { users = [ { nkey: " KEY " } ] }\n");
    cr_expect_eq(connect_with_key(SEED), NATS_OK);
    cr_expect_eq(connect_with_key(OTHER_SEED), NATS_CONNECTION_AUTH_FAILED);
    cr_expect_eq(connect_with(new_options()), NATS_CONNECTION_AUTH_FAILED);
}

static void on_error(natsConnection *nc, natsSubscription *sub, natsStatus status, void *closure)
{
    (void)nc;
    (void)sub;
    *(_Atomic int *)closure = (int)status;
}

Test(auth, permissions_violation_keeps_the_connection)
{
    _Atomic int last_error = NATS_OK;
    natsConnection *nc;
    natsOptions *opts;

    node = node_start("authorization { users = [ { user: eve, password: apple,\n"
                      "permissions { publish: foo } } ] }\n");
    opts = new_options();
    OK(natsOptions_SetUserInfo(opts, "eve", "apple"));
    OK(natsOptions_SetErrorHandler(opts, on_error, (void *)&last_error));
    OK(natsConnection_Connect(&nc, opts));
    OK(natsConnection_PublishString(nc, "bar", "x"));
    OK(natsConnection_FlushTimeout(nc, TIMEOUT_MS));
    for (int i = 0; i < 2000 && last_error == NATS_OK; i++)
        nats_Sleep(10);
    cr_expect_eq(last_error, NATS_NOT_PERMITTED);
    OK(natsConnection_PublishString(nc, "foo", "x"));
    OK(natsConnection_FlushTimeout(nc, TIMEOUT_MS));
    natsConnection_Destroy(nc);
    natsOptions_Destroy(opts);
}
