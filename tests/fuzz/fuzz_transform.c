/* fuzz_transform: a source, a destination and a subject, in three lines.
 *
 * The first byte chooses the rules and the size of the result buffer. Either the transform is valid or there is a
 * reason. A transformed subject must be valid for publishing and fit the buffer, and a reversible transform must lead
 * back to the original subject. Texts are heap blocks of exactly their length, so that sanitizers see overruns. */
#include "lib/nats/subject.h"
#include "lib/nats/subject_transform.h"

#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct bytes take_line(struct bytes *rest)
{
    const char *end = rest->len > 0 ? memchr(rest->data, '\n', rest->len) : NULL;
    size_t len = end == NULL ? rest->len : (size_t)(end - rest->data);
    char *copy = malloc(len + (len == 0));

    assert(copy != NULL);
    if (len > 0)
        memcpy(copy, rest->data, len);
    *rest = bytes_after(*rest, end == NULL ? len : len + 1);
    return bytes_of(copy, len);
}

static void try_back(const struct subject_transform *forth, struct bytes subject,
                     struct bytes there)
{
    struct subject_transform *back = subject_transform_reverse(forth);
    char *out = malloc(TRANSFORM_RESULT_MAX);
    struct bytes again;

    assert(back != NULL && out != NULL);
    assert(subject_matches(subject_transform_source(back), there));
    assert(subject_transform_apply(back, there, NULL, out, TRANSFORM_RESULT_MAX, &again) ==
           TRANSFORM_DONE);
    assert(bytes_equal(again, subject));
    free(out);
    subject_transform_free(back);
}

static void try_pattern(const struct subject_transform *t, struct bytes pattern, char *out,
                        size_t cap)
{
    struct bytes result;

    if (subject_transform_pattern(t, pattern, out, cap, &result) == TRANSFORM_DONE) {
        assert(subject_covers(subject_transform_source(t), pattern));
        assert(result.len <= cap && subject_check_subscription(result) == STATUS_OK);
    }
}

static void try_subject(const struct subject_transform *t, bool is_reversible, struct bytes subject,
                        size_t cap)
{
    char *out = malloc(cap + (cap == 0));
    struct random chance;
    struct bytes result;
    enum transform_outcome outcome;

    assert(out != NULL);
    random_init(&chance, 1);
    outcome = subject_transform_apply(t, subject, &chance, out, cap, &result);
    assert((outcome == TRANSFORM_NO_MATCH) ==
           !subject_matches(subject_transform_source(t), subject));
    if (outcome == TRANSFORM_DONE) {
        assert(result.len <= cap && result.len <= TRANSFORM_RESULT_MAX);
        assert(subject_is_matchable(result));
        if (is_reversible && subject.len <= TRANSFORM_RESULT_MAX &&
            subject_check_publish(subject) == STATUS_OK)
            try_back(t, subject, result);
    }
    if (is_reversible)
        try_pattern(t, subject, out, cap);
    free(out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct transform_error refusal = {0};
    struct bytes source;
    struct bytes destination;
    struct bytes subject;
    struct bytes rest;
    struct subject_transform *t;
    bool is_reversible;

    if (size < 1)
        return 0;
    rest = bytes_of((const char *)data + 1, size - 1);
    is_reversible = (data[0] & 1) != 0;
    source = take_line(&rest);
    destination = take_line(&rest);
    subject = take_line(&rest);
    t = subject_transform_new(source, destination,
                              is_reversible ? TRANSFORM_REVERSIBLE : TRANSFORM_FREE, &refusal);
    if (t == NULL)
        assert(refusal.text[0] != '\0');
    else
        try_subject(t, is_reversible, subject, (data[0] & 2) != 0 ? 24 : 65536);
    subject_transform_free(t);
    free((char *)source.data);
    free((char *)destination.data);
    free((char *)subject.data);
    return 0;
}
