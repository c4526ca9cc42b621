/* fuzz_client_auth: any input from clients of a node with users.
 *
 * The first byte chooses the node's users and how input is split. The rest is a script of steps that end with '~'
 * (play.h). The first letter of a step:
 *
 *     A B     this client sends the rest       x y   it disconnects, and a new one connects
 *     V W F   pending password checks succeed, fail, or cannot be done
 *     R       a reload changes the users; the first letter of the rest chooses which
 *     T       time passes: one second for each byte of the rest
 *
 * No client may be admitted without a valid user, and until then it may receive only INFO and -ERR. All memory must be
 * freed at the end. */
#include "lib/base/conf.h"
#include "node/auth/credentials.h"
#include "node/broker/client/client_auth.h"
#include "node/broker/session/turn.h"
#include "node/config/read/auth_build.h"
#include "tests/fuzz/play.h"
#include "tests/unit/broker/fixture.h"

#include <assert.h>

#define CLIENTS 2
#define AUTH_CASES 5
#define PENDING_MAX 8
#define SCRIPT_MAX 8192

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC"
#define KEY "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"

static const char *const texts[AUTH_CASES] = {
    "authorization { token: sesame }",
    "authorization { user: ali, password: \"" HASH "\" }",
    "authorization { users: [ { user: ali, password: ali }, { user: eve, password: \"" HASH "\"\n"
    "permissions { publish: \"foo.>\", subscribe { allow: \"foo.>\", deny: \"foo.no\" } } }\n"
    "{ nkey: " KEY " } ] }",
    "authorization { users: [ { user: ali, password: ali, permissions { allow_responses: true } } "
    "] }\n"
    "accounts { A { users: [ { user: eve, password: eve } ], limits { max_connections: 1 } } }\n"
    "no_auth_user: ali",
    "",
};

static struct conf *confs[AUTH_CASES];
static struct auth *auth_cases[AUTH_CASES];
static struct client *clients[CLIENTS];

struct verification {
    struct shard *shard;
    const struct user *user; /* its configuration is never freed */
    uint64_t cid;            /* 0: cancelled */
};

static struct verification pending[PENDING_MAX];
static unsigned pending_count;

static void complain(void *arg, struct conf_place place, const char *text)
{
    (void)arg, (void)place, (void)text;
    assert(false);
}

/* Built once, for the life of the program. */
static void build_auth_cases(void)
{
    const struct auth_listener listener = {.complain = complain};

    for (size_t i = 0; i < AUTH_CASES && auth_cases[i] == NULL; i++) {
        struct conf_error error;
        struct conf *conf = conf_read_text(bytes_of_str(texts[i]), NULL, &error);
        const struct conf_value *user;

        assert(conf != NULL);
        confs[i] = conf;
        user = conf_find(conf_root(conf), "no_auth_user");
        auth_cases[i] = auth_build(
            &(struct auth_sources){.authorization = conf_find(conf_root(conf), "authorization"),
                                   .accounts = conf_find(conf_root(conf), "accounts"),
                                   .no_auth_user = user == NULL ? NULL : user->text},
            &listener);
    }
}

/* --- pending password checks --- */

static struct verification *begin_check(void *arg, struct shard *shard, uint64_t cid,
                                        const struct credentials_result *claim)
{
    (void)arg;
    assert(claim->hash[0] == '$' && claim->given[0] != '\0');
    if (pending_count == PENDING_MAX)
        return NULL;
    pending[pending_count] = (struct verification){.shard = shard, .cid = cid, .user = claim->user};
    return &pending[pending_count++];
}

static void cancel_check(struct verification *v)
{
    v->cid = 0;
}

static void finish_checks(enum status verdict)
{
    unsigned count = pending_count;

    pending_count = 0;
    for (unsigned i = 0; i < count; i++) {
        struct verification v = pending[i];

        if (v.cid != 0)
            login_answer(v.shard, v.cid, verdict, v.user, NULL);
    }
}

/* --- steps --- */

static void check_client(struct client *c)
{
    const struct auth *auth = fixture.shards[0]->options->auth;
    struct bytes text = heard_bytes(c);

    assert(!c->login.is_admitted || !auth_asks(auth) || c->login.user != NULL ||
           peer_is_closing(&c->peer));
    if (c->login.is_admitted)
        return;
    assert(client_subscription_count(c) == 0 && c->peer.in_msgs == 0);
    while (text.len > 0) {
        const char *end = memchr(text.data, '\n', text.len);

        assert(end != NULL && (text.data[0] == 'I' || text.data[0] == '-'));
        text = bytes_after(text, (size_t)(end - text.data) + 1);
    }
}

static void reload(struct bytes rest)
{
    static struct options next[2];
    static unsigned turn;
    size_t choice = rest.len == 0 ? 0 : (uint8_t)rest.data[0] % AUTH_CASES;

    turn = 1 - turn;
    next[turn] = *fixture.shards[0]->options;
    next[turn].auth = auth_cases[choice];
    turn_set_options(fixture.shards[0], &next[turn]);
}

static void run_step(struct bytes text)
{
    char what = text.data[0];
    struct bytes rest = bytes_after(text, 1);

    if (what >= 'A' && what < 'A' + CLIENTS) {
        say_bytes(clients[what - 'A'], rest);
    } else if (what >= 'x' && what < 'x' + CLIENTS) {
        leave(clients[what - 'x']);
        clients[what - 'x'] = join_saying(0, NULL);
    } else if (what == 'V' || what == 'W' || what == 'F') {
        finish_checks(what == 'V'   ? STATUS_OK
                      : what == 'W' ? STATUS_NOT_AUTHORIZED
                                    : STATUS_AUTH_UNAVAILABLE);
    } else if (what == 'R') {
        reload(rest);
    } else if (what == 'T') {
        pass(rest.len < 10 ? (double)rest.len : 10);
    }
    fixture_check();
    for (unsigned i = 0; i < CLIENTS; i++)
        check_client(clients[i]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1 || size > SCRIPT_MAX)
        return 0;
    build_auth_cases();
    fixture_open(1);
    fixture.pieces = (data[0] & 1) == 0 ? WHOLE : BYTE_BY_BYTE;
    fixture.options.auth = auth_cases[(data[0] >> 1) % AUTH_CASES];
    fixture.shards[0]->password_verifier =
        (struct verify_callbacks){.begin = begin_check, .abandon = cancel_check};
    for (unsigned i = 0; i < CLIENTS; i++)
        clients[i] = join_saying(0, NULL);
    play(bytes_of((const char *)data + 1, size - 1), run_step);
    pending_count = 0;
    fixture_close();
    return 0;
}
