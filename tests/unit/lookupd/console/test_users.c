/* The list "http.users" of the configuration. */
#include "lookupd/console/access/users.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC"
#define TOKEN "0123456789abcdef"

static struct conf *conf;
static struct users *users;
static char problems[4096];

static void note_problem(void *arg, struct conf_place place, const char *text)
{
    size_t len = strlen(problems);

    (void)arg;
    snprintf(problems + len, sizeof problems - len, "%u: %s\n", place.line, text);
}

/* Reads "users: <text>" and returns the problems. */
static const char *read_list(const char *text)
{
    const struct users_listener listener = {.complain = note_problem};
    char whole[65536];
    struct conf_error error;

    users_free(users);
    conf_free(conf);
    problems[0] = '\0';
    snprintf(whole, sizeof whole, "users: %s\n", text);
    conf = conf_read_text(bytes_of_str(whole), NULL, &error);
    cr_assert_not_null(conf, "%s", error.message);
    users = users_read(conf_find(conf_root(conf), "users"), &listener);
    cr_assert_not_null(users);
    return problems;
}

static void end(void)
{
    users_free(users);
    conf_free(conf);
}

TestSuite(users, .fini = end);

Test(users, have_passwords_tokens_and_roles)
{
    cr_expect_str_eq(read_list("[ { user: admin, password: sesame, role: operator }\n"
                               "{ username: ali, pass: \"" HASH "\", role: Viewer }\n"
                               "{ user: prometheus, token: \"" TOKEN "\" }\n"
                               "{ token: \"" TOKEN "2\", role: operator } ]"),
                     "");
    cr_expect_eq(users->count, 4);
    cr_expect_eq(users_find_name(users, "admin")->role, ROLE_OPERATOR);
    cr_expect_str_eq(users_find_name(users, "ali")->password, HASH);
    cr_expect_eq(users_find_name(users, "ali")->role, ROLE_VIEWER);
    cr_expect_null(users_find_name(users, "prometheus"), "it has no password");
    cr_expect_null(users_find_name(users, ""));
    cr_expect_str_eq(users_find_token(users, TOKEN)->name, "prometheus");
    cr_expect_eq(users_find_token(users, TOKEN)->role, ROLE_VIEWER, "the default");
    cr_expect_eq(users_find_token(users, TOKEN "2")->role, ROLE_OPERATOR);
    cr_expect_null(users_find_token(users, "sesame"));
    cr_expect_null(users_find_token(users, ""));
}

Test(users, numbers_can_be_passwords)
{
    cr_expect_str_eq(read_list("[ { user: admin, password: 12345 } ]"), "");
    cr_expect_str_eq(users_find_name(users, "admin")->password, "12345");
}

Test(users, missing_list_has_no_users)
{
    users = users_read(NULL, NULL);
    cr_assert_not_null(users);
    cr_expect_eq(users->count, 0);
    cr_expect_null(users_find_name(users, ""));
    cr_expect_null(users_find_token(users, ""));
}

Test(users, mistakes_are_reported)
{
    static const struct {
        const char *list;
        const char *problem;
    } cases[] = {
        {"admin", "expected an array of users"},
        {"[ admin ]", "expected a map for each user"},
        {"[ { user: admin } ]", "a user needs either a password or a token"},
        {"[ { user: a, password: b, token: " TOKEN " } ]",
         "a user needs either a password or a token"},
        {"[ { password: b } ]", "a password needs a user"},
        {"[ { user: a, password: b }, { user: a, password: c } ]",
         "there are two users with this name"},
        {"[ { user: \"a:b\", password: c } ]",
         "a user name must be at most 255 bytes long, without a colon"},
        {"[ { user: a, password: b, role: admin } ]", "expected the role viewer or operator"},
        {"[ { user: a, password: \"$2a$04$short\" } ]",
         "damaged bcrypt hash: no password matches it; create a new one"},
        {"[ { token: \"" HASH "\" } ]", "a token cannot be a bcrypt hash; use a password instead"},
        {"[ { token: short } ]",
         "a token needs at least 16 bytes; 'openssl rand -hex 16' prints a good one"},
        {"[ { user: a, password: b, rolle: viewer } ]",
         "unknown field \"rolle\"; did you mean role?"},
        {"[ { user: a, password: b, bogus: viewer } ]",
         "expected the fields user, password, token, role and accounts"},
        {"[ { user: a, password: b, accounts: [] } ]",
         "expected an array with at least one account, such as [SHOP]"},
        {"[ { user: a, password: b, accounts: SHOP } ]",
         "expected an array with at least one account, such as [SHOP]"},
        {"[ { user: a, password: b, accounts: [\"*\"] } ]",
         "expected the name of an account, with up to 255 bytes"},
        {"[ { user: a, password: b, accounts: [A], role: operator } ]",
         "a user with accounts must be a viewer, because an operator acts on all accounts"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char expected[256];

        snprintf(expected, sizeof expected, "1: http.users: %s\n", cases[i].problem);
        cr_expect_str_eq(read_list(cases[i].list), expected, "%s: %s", cases[i].list, problems);
    }
    cr_expect_str_eq(read_list("[ { user: a, password: \"\" } ]"),
                     "1: http.users: the value is empty\n"
                     "1: http.users: a user needs either a password or a token\n");
}

Test(users, number_is_limited)
{
    char list[16384];
    size_t len = 1;

    list[0] = '[';
    for (int i = 0; i <= USERS_MAX; i++)
        len += (size_t)snprintf(list + len, sizeof list - len, "{ user: u%d, password: p }\n", i);
    snprintf(list + len, sizeof list - len, "]");
    cr_expect_str_eq(read_list(list), "257: http.users: there are more than 256 users\n");
    cr_expect_eq(users->count, USERS_MAX);
}

Test(users, password_that_is_no_text_is_an_error)
{
    cr_expect_not_null(strstr(read_list("[ { user: a, password: [x] } ]"), "expected a string"));
    cr_expect_not_null(
        strstr(read_list("[ { user: a, password: \"x\\x00y\" } ]"), "expected a string"));
}
