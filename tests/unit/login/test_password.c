#include "lib/login/password.h"

#include <criterion/criterion.h>

/* All hashes are of "sesame", with the lowest cost. */

Test(password, recognizes_bcrypt_hashes)
{
    cr_expect(password_is_hash("$2a$11$W2zko751"));
    cr_expect(password_is_hash("$2b$04$W2zko751"));
    cr_expect(password_is_hash("$2x$04$W2zko751"));
    cr_expect(password_is_hash("$2y$04$W2zko751"));
    cr_expect_not(password_is_hash(""));
    cr_expect_not(password_is_hash("$2"));
    cr_expect_not(password_is_hash("$2c$11$W2zko751"));
    cr_expect_not(password_is_hash("$2a$1$W2zko751"));
    cr_expect_not(password_is_hash("$1$11$W2zko751"));
}

Test(password, damaged_hash_is_recognized)
{
    static const char *const damaged[] = {
        "$2a$04$", "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvq",
        "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqCC",
        "$2a$04$!VHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC",
        "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvq!"};

    cr_expect_not(
        password_is_damaged("$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC"));
    for (size_t i = 0; i < sizeof damaged / sizeof damaged[0]; i++)
        cr_expect(password_is_damaged(damaged[i]), "%s", damaged[i]);
}

Test(password, hash_matches_only_its_password)
{
    cr_expect(password_fits_hash("$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC",
                                 "sesame"));
    cr_expect(password_fits_hash("$2b$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC",
                                 "sesame"));
    cr_expect_not(password_fits_hash("$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC",
                                     "sesamf"));
    cr_expect_not(
        password_fits_hash("$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC", ""));
}

Test(password, invalid_hash_matches_nothing)
{
    cr_expect_not(password_fits_hash("$2a$04$short", "sesame"));
    cr_expect_not(password_fits_hash("$2a$99$zVHmKQtGGQob.b/Nc7l9NO8UlrYcW05FiuCj/SxsFO/ZtiN9.mNzy",
                                     "sesame"));
    cr_expect_not(password_fits_hash("*0", "*0"));
}

Test(password, decoy_costs_the_same_and_matches_nothing)
{
    const char *hash = "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC";
    char decoy[PASSWORD_HASH_SIZE];

    password_make_decoy(hash, decoy);
    cr_expect_eq(memcmp(decoy, hash, strlen("$2a$04$")), 0);
    cr_expect_not(password_is_damaged(decoy));
    cr_expect_not(password_fits_hash(decoy, "sesame"));
    cr_expect_not(password_fits_hash(decoy, decoy));
}

Test(password, new_hash_has_its_own_salt_and_matches_its_password)
{
    char first[PASSWORD_HASH_SIZE];
    char second[PASSWORD_HASH_SIZE];

    cr_assert(password_make_hash("sesame", 4, first) && password_make_hash("sesame", 4, second));
    cr_expect_str_neq(first, second);
    cr_expect(password_fits_hash(first, "sesame"));
    cr_expect_not(password_fits_hash(first, "sesamf"));
    cr_expect_not(password_make_hash("sesame", 3, first));
}
