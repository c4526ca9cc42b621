/* A slow check can answer with a user that no configuration lists, as a token or a service would. */
#include "node/broker/login/login.h"

#include "node/auth/authority.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"

#include <criterion/criterion.h>

#define USERS                                                                                      \
    "accounts { SHOP { users: [ {user: eve, password: x}, {user: slow, password: "                 \
    "\"$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC\"} ] } }"
#define CONNECT "CONNECT {\"verbose\":false,\"name\":\"w\",\"user\":\"slow\",\"pass\":\"x\"}\r\n"

static struct verification {
    uint64_t cid;
} check;

static struct verification *begin_check(void *arg, struct shard *shard, uint64_t cid,
                                        const struct credentials_result *claim)
{
    (void)arg, (void)shard, (void)claim;
    check.cid = cid;
    return &check;
}

static void begin(void)
{
    fixture_open(1);
    fake_leafs_begin();
    configure(USERS);
    fixture.shards[0]->password_verifier = (struct verify_callbacks){.begin = begin_check};
}

TestSuite(login, .init = begin, .fini = fixture_close);

static bool is_freed;

static void note_freed(struct user_owner *owner)
{
    (void)owner;
    is_freed = true;
}

static enum status keep_user(struct shard *shard, const struct user *user,
                             const struct user **current)
{
    (void)shard;
    *current = user_ref(user);
    return STATUS_OK;
}

/* <p> has just connected, and publishes with <message>. */
static void use_issued_user(struct peer *p, const char *message)
{
    struct user_owner owner = {.references = 1, .free = note_freed};
    struct user issued = {.owner = &owner,
                          .is_issued = true,
                          .name = "guest",
                          .password = "",
                          .nkey = "",
                          .account = "SHOP"};
    struct client *eve = join_as(0, "eve");
    struct auth *auth = (struct auth *)(uintptr_t)p->shard->options->auth;

    say(eve, "SUB news 1\r\n");
    peer_says(p, bytes_of_str(CONNECT));
    auth->authority = &(const struct authority){.renew = keep_user};
    login_answer(p->shard, check.cid, STATUS_OK, &issued, NULL);
    auth->authority = nullptr;
    user_unref(&issued);
    peer_says(p, bytes_of_str(message));
    cr_expect_str_eq(heard(eve), "MSG news 1 1\r\n1\r\n");
    cr_expect_not(is_freed);
    configure(USERS); /* it has no authority */
    cr_expect(peer_is_closing(p));
    fixture_part(p);
    cr_expect(is_freed);
}

Test(login, issued_user_of_a_client_ends_with_its_issuer)
{
    use_issued_user(&join_saying(0, NULL)->peer, "PUB news 1\r\n1\r\n");
}

Test(login, issued_user_of_a_leaf_node_ends_with_its_issuer)
{
    use_issued_user(&fake_leaf_connects()->peer, "LMSG news 1\r\n1\r\n");
}
