#include "tests/sim/users.h"

#include "lib/base/conf.h"
#include "node/config/read/auth_build.h"

#include <assert.h>
#include <stdio.h>

#define DENIED_1 "b.a"
#define DENIED_2 "a.b.c"
#define DENIED_3 "c.a.b"

#define RESTRICTED ", permissions: {subscribe: {deny: [" DENIED_1 ", " DENIED_2 ", " DENIED_3 "]}}"

#define BLOCK(name, account, permissions)                                                          \
    name " { users: [ {user: \"" account "\", password: x},"                                       \
         " {user: \"" account "-restricted\", password: x" permissions "} ] }\n"

#define BLOCKS(permissions, more_accounts)                                                         \
    BLOCK("authorization", "$G", permissions)                                                      \
    "accounts {\n" more_accounts BLOCK("shop", "shop", permissions)                                \
        BLOCK("mill", "mill", permissions) "}\n"

static void print_config_error(void *arg, struct conf_place place, const char *why)
{
    (void)arg;
    fprintf(stderr, "users, line %u: %s\n", place.line, why);
}

static struct auth *build_auth(const char *text, struct conf **conf)
{
    struct auth_listener listener = {.complain = print_config_error};
    struct auth_sources sources = {.no_auth_user = "$G"};
    struct conf_error error;
    struct auth *auth;

    *conf = conf_read_text(bytes_of_str(text), NULL, &error);
    assert(*conf != NULL);
    sources.authorization = conf_find(conf_root(*conf), "authorization");
    sources.accounts = conf_find(conf_root(*conf), "accounts");
    auth = auth_build(&sources, &listener);
    assert(auth != NULL);
    return auth;
}

void sim_users_init(struct sim_users *users)
{
    users->auth = build_auth(BLOCKS(RESTRICTED, ""), &users->conf);
    users->lax_auth = build_auth(BLOCKS("", "late {}\n"), &users->lax_conf);
}

void sim_users_fini(struct sim_users *users)
{
    if (users->auth == NULL)
        return;
    auth_free(users->auth);
    auth_free(users->lax_auth);
    conf_free(users->conf);
    conf_free(users->lax_conf);
}

bool sim_users_are_denied(struct bytes subject)
{
    return bytes_equal_str(subject, DENIED_1) || bytes_equal_str(subject, DENIED_2) ||
           bytes_equal_str(subject, DENIED_3);
}
