#include "lib/login/known_passwords.h"

#include <criterion/criterion.h>
#include <string.h>

Test(known_passwords, full_table_forgets_the_older_passwords)
{
    struct known_passwords known;
    struct password_digest first;
    struct password_digest other = {0};

    known_passwords_init(&known);
    known_passwords_digest(&known, "hash", "sesame", &first);
    known_passwords_add(&known, &first);
    known_passwords_add(&known, &first); /* counts once */
    for (uint32_t i = 1; i <= KNOWN_PASSWORDS_MAX; i++) {
        uint32_t scattered = i * 2654435761u;

        if (i == KNOWN_PASSWORDS_MAX)
            cr_expect(known_passwords_has(&known, &first));
        memcpy(other.of_hash, &scattered, sizeof scattered);
        known_passwords_add(&known, &other);
    }
    cr_expect_not(known_passwords_has(&known, &first));
    cr_expect(known_passwords_has(&known, &other));
    known_passwords_fini(&known);
}
