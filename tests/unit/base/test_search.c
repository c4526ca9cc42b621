#include "lib/base/search.h"

#include <criterion/criterion.h>

static bool finds(const char *search, const char *one, const char *other)
{
    return search_matches(bytes_of_str(search), (const char *[]){one, other}, 2);
}

Test(search, each_word_must_be_in_one_of_the_texts)
{
    cr_expect(finds(" ", "", ""));
    cr_expect(finds(" lost  node-4", "node-4", "was lost"));
    cr_expect_not(finds("node-4 lost", "node-4", "joined"));
    cr_expect_not(finds("4was", "node-4", "was lost"));
    cr_expect_not(finds("lost!", "was lost", ""));
}

Test(search, ignores_case_beyond_ascii)
{
    cr_expect(finds("überWACHUNG łódź склад ΔΙΚΤΥΟ", "Überwachung ŁÓDŹ", "СКЛАД δικτυο"));
    cr_expect_not(finds("uber", "Über", ""));
}

Test(search, invalid_bytes_match_only_themselves)
{
    cr_expect(finds("\xff", "a\xff", ""));
    cr_expect_not(finds("\xfc", "ü", "\xff"));
}
