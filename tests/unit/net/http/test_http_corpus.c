/* Runs the fuzz target for HTTP on its corpus, without libFuzzer. So the corpus also reaches llhttp in Debian 13, where
 * only gcc builds the tests. */
#include "tests/fuzz/fuzz_http.c" /* NOLINT(bugprone-suspicious-include) */

#include <criterion/criterion.h>
#include <glob.h>
#include <stdio.h>

Test(http_corpus, each_input_gives_the_same_requests_in_pieces_of_any_size)
{
    static uint8_t data[1 << 20];
    glob_t found;

    cr_assert_eq(glob(NATTER_SOURCE "/tests/fuzz/corpus/http/*", 0, NULL, &found), 0);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        FILE *file = fopen(found.gl_pathv[i], "rb");
        size_t size;

        cr_assert_not_null(file);
        size = fread(data, 1, sizeof data, file);
        fclose(file);
        for (data[0] = 0; data[0] < 64;
             data[0]++) /* the first byte chooses the size of the pieces */
            LLVMFuzzerTestOneInput(data, size);
    }
    globfree(&found);
}
