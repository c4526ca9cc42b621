/* Files with the credentials that a leaf node logs in with. */
#include "lib/nats/user_key.h"

#include <criterion/criterion.h>

#define SEED "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY"
#define PUBLIC_KEY "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"
#define JWT_TITLE "-----BEGIN NATS USER JWT-----"

Test(user_key, credentials_may_have_the_line_ends_of_windows)
{
    static const char text[] = JWT_TITLE "\r\na.b.c \r\n------END NATS USER JWT------\r\n\r\n"
                                         "-----BEGIN USER NKEY SEED-----\r\n" SEED "\r\n";
    struct user_key key;

    cr_assert_null(user_key_read(&key, bytes_of_str(text), true));
    cr_expect_str_eq(key.jwt, "a.b.c");
    cr_expect_str_eq(key.public_key, PUBLIC_KEY);
    user_key_fini(&key);
}

Test(user_key, missing_part_is_named_and_leaves_no_key)
{
    static const char *const cases[][2] = {{"", "user JWT"},
                                           {SEED, "user JWT"},
                                           {JWT_TITLE, "user JWT"},
                                           {JWT_TITLE "\n\n" SEED, "user JWT"},
                                           {JWT_TITLE "\na b\n" SEED, "user JWT"},
                                           {JWT_TITLE "\na.b.c\n" PUBLIC_KEY, "user seed (SU...)"}};
    struct user_key key;

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        cr_expect_str_eq(user_key_read(&key, bytes_of_str(cases[i][0]), true), cases[i][1]);
        cr_expect(key.jwt == NULL && key.public_key[0] == '\0');
    }
}

/* The node would send the seed to the hub as its JWT. */
Test(user_key, seed_in_the_place_of_the_jwt_is_refused)
{
    struct user_key key;

    cr_expect_str_eq(user_key_read(&key, bytes_of_str(JWT_TITLE "\n" SEED "\n"), true), "user JWT");
}
