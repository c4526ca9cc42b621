#include "lib/nats/subject_transform.h"

#include "lib/nats/subject.h"
#include "lib/nats/transform_token.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

struct subject_transform {
    struct bytes source;
    struct bytes constant;   /* the destination, if it is the same for all subjects; else empty */
    bool is_literal;         /* the source has no wildcards */
    uint32_t wildcard_count; /* wildcards in the source */
    enum transform_rules rules;
    uint32_t token_count; /* tokens of the destination */
    char *texts;          /* storage of <source> and the tokens, in the same allocation */
    struct transform_token tokens[];
};

/* ---- creating ---- */

static bool reject_subject(struct transform_error *refusal, const char *why)
{
    snprintf(refusal->text, sizeof refusal->text, "invalid subject: %s", why);
    return false;
}

static uint32_t count_stars(struct bytes pattern)
{
    uint32_t count = 0;
    struct bytes token;

    while (subject_next_token(&pattern, &token))
        count += subject_is_star(token);
    return count;
}

static bool ends_in_tail(struct bytes pattern)
{
    return (pattern.len == 1 || (pattern.len > 1 && pattern.data[pattern.len - 2] == '.')) &&
           pattern.data[pattern.len - 1] == '>';
}

static bool check_source(struct bytes source, struct transform_error *refusal)
{
    if (source.len > TRANSFORM_TEXT_MAX)
        return reject_subject(refusal, "the source is too long");
    if (!bytes_is_word(source) || subject_check_subscription(source) != STATUS_OK)
        return reject_subject(refusal, "the source is not a valid subscription subject");
    if (count_stars(source) > TRANSFORM_WILDCARDS_MAX)
        return reject_subject(refusal, "the source has too many wildcards");
    return true;
}

/* Blanks are allowed inside functions in braces. */
static bool is_valid_destination_token(struct bytes token)
{
    bool is_function = token.len >= 4 && memcmp(token.data, "{{", 2) == 0 &&
                       memcmp(token.data + token.len - 2, "}}", 2) == 0;

    for (size_t i = 0; i < token.len; i++) {
        if (!bytes_is_word(bytes_of(token.data + i, 1)) && !(is_function && token.data[i] == ' '))
            return false;
    }
    return token.len > 0;
}

static bool check_destination(struct bytes source, struct bytes destination,
                              enum transform_rules rules, struct transform_error *refusal)
{
    struct bytes rest = destination;
    struct bytes token;

    if (destination.len > TRANSFORM_TEXT_MAX ||
        subject_token_count(destination) > TRANSFORM_TOKENS_MAX)
        return reject_subject(refusal, "the destination is too long");
    if (subject_check_subscription(destination) != STATUS_OK)
        return transform_fail(refusal, "invalid mapping destination: invalid subject", destination);
    while (subject_next_token(&rest, &token)) {
        if (!is_valid_destination_token(token))
            return transform_fail(refusal, "invalid mapping destination: invalid subject",
                                  destination);
        if (subject_is_star(token) && rules != TRANSFORM_REVERSIBLE)
            return reject_subject(refusal, "use \"$1\" instead of \"*\" in the destination");
    }
    if (ends_in_tail(source) != ends_in_tail(destination) &&
        (rules != TRANSFORM_MAY_DROP_TAIL || ends_in_tail(destination)))
        return reject_subject(refusal, "source and destination must both end in \">\", or neither");
    return true;
}

/* Allocates a transform with <source> and room for <token_count> tokens and <text_len> more bytes of text. */
static struct subject_transform *new_transform(struct bytes source, size_t token_count,
                                               size_t text_len)
{
    size_t size = sizeof(struct subject_transform) + token_count * sizeof(struct transform_token);
    struct subject_transform *t = malloc(size + source.len + text_len);

    if (t == NULL)
        return NULL;
    t->texts = (char *)t + size;
    memcpy(t->texts, source.data, source.len);
    t->source = bytes_of(t->texts, source.len);
    t->is_literal = !subject_has_wildcard(source);
    t->wildcard_count = count_stars(source);
    t->token_count = (uint32_t)token_count;
    return t;
}

/* The <k>-th "*" of a reversible destination stands for the <k>-th wildcard of the source. */
static bool read_star(const struct subject_transform *t, struct bytes text, uint32_t k,
                      struct transform_token *out, struct transform_error *refusal)
{
    if (k >= t->wildcard_count)
        return reject_subject(refusal, "the destination has more wildcards than the source");
    *out = (struct transform_token){.kind = TRANSFORM_WILDCARD, .text = text, .wildcard_count = 1};
    out->wildcards[0] = (uint8_t)k;
    return true;
}

static bool read_tokens(struct subject_transform *t, struct bytes destination,
                        struct transform_error *refusal)
{
    struct transform_token *out = t->tokens;
    uint32_t stars = 0;
    struct bytes token;

    for (; subject_next_token(&destination, &token); out++) {
        if (subject_is_star(token) ? !read_star(t, token, stars++, out, refusal)
                                   : !transform_token_read(token, t->wildcard_count, out, refusal))
            return false;
    }
    return true;
}

/* A transform is reversible if it uses each wildcard exactly once and no functions. */
static bool check_reversible(const struct subject_transform *t, struct bytes destination,
                             struct transform_error *refusal)
{
    uint64_t seen = 0;

    static_assert(TRANSFORM_WILDCARDS_MAX < 64, "one bit for each wildcard");
    for (uint32_t i = 0; i < t->token_count; i++) {
        const struct transform_token *token = &t->tokens[i];

        if (token->kind == TRANSFORM_TEXT || token->kind == TRANSFORM_TAIL)
            continue;
        if (token->kind != TRANSFORM_WILDCARD) {
            return transform_fail(refusal,
                                  "invalid mapping destination: the only mapping function allowed "
                                  "for import transforms is {{Wildcard()}}",
                                  token->text);
        }
        if ((seen >> token->wildcards[0] & 1) != 0) {
            return transform_fail(
                refusal, "invalid mapping destination: using a token wildcard twice", destination);
        }
        seen |= UINT64_C(1) << token->wildcards[0];
    }
    if (seen != (UINT64_C(1) << t->wildcard_count) - 1) {
        return transform_fail(refusal,
                              "invalid mapping destination: not using all of the token wildcard(s)",
                              destination);
    }
    return true;
}

/* If the destination has only plain text, keeps it as the result for all subjects. It was checked before. */
static void set_constant_result(struct subject_transform *t, struct bytes destination)
{
    t->constant = destination;
    for (uint32_t i = 0; i < t->token_count; i++) {
        if (t->tokens[i].kind != TRANSFORM_TEXT)
            t->constant.len = 0;
    }
}

struct subject_transform *subject_transform_new(struct bytes source, struct bytes destination,
                                                enum transform_rules rules,
                                                struct transform_error *refusal)
{
    struct subject_transform *t;
    char *copy;

    if (!check_source(source, refusal) || !check_destination(source, destination, rules, refusal))
        return NULL;
    t = new_transform(source, subject_token_count(destination), destination.len);
    if (t == NULL) {
        snprintf(refusal->text, sizeof refusal->text, "out of memory");
        refusal->lacks_memory = true;
        return NULL;
    }
    t->rules = rules;
    copy = t->texts + source.len;
    memcpy(copy, destination.data, destination.len);
    destination = bytes_of(copy, destination.len);
    if (!read_tokens(t, destination, refusal) ||
        (rules == TRANSFORM_REVERSIBLE && !check_reversible(t, destination, refusal))) {
        free(t);
        return NULL;
    }
    set_constant_result(t, destination);
    return t;
}

void subject_transform_free(struct subject_transform *transform)
{
    free(transform);
}

struct bytes subject_transform_source(const struct subject_transform *transform)
{
    return transform->source;
}

bool subject_transform_is_equal(const struct subject_transform *a,
                                const struct subject_transform *b)
{
    bool is_equal = a->rules == b->rules && a->token_count == b->token_count &&
                    bytes_equal(a->source, b->source);

    for (uint32_t i = 0; is_equal && i < a->token_count; i++)
        is_equal = bytes_equal(a->tokens[i].text, b->tokens[i].text);
    return is_equal;
}

bool subject_transform_is_deterministic(const struct subject_transform *transform)
{
    for (uint32_t i = 0; i < transform->token_count; i++) {
        if (transform->tokens[i].kind == TRANSFORM_RANDOM)
            return false;
    }
    return true;
}

/* ---- reversing ---- */

/* Writes the pattern that matches all results of <t>. positions[k] becomes the position that
 * wildcard k of the source has among the wildcards of that pattern. */
static size_t write_pattern(const struct subject_transform *t, char *out,
                            uint8_t positions[TRANSFORM_WILDCARDS_MAX])
{
    size_t len = 0;
    uint8_t stars = 0;

    for (uint32_t i = 0; i < t->token_count; i++) {
        const struct transform_token *token = &t->tokens[i];
        struct bytes text = token->text;

        if (token->kind == TRANSFORM_WILDCARD) {
            positions[token->wildcards[0]] = stars++;
            text = bytes_of_str("*");
        }
        if (i > 0)
            out[len++] = '.';
        memcpy(out + len, text.data, text.len);
        len += text.len;
    }
    return len;
}

struct subject_transform *subject_transform_reverse(const struct subject_transform *transform)
{
    size_t token_count = subject_token_count(transform->source);
    uint8_t positions[TRANSFORM_WILDCARDS_MAX] = {0};
    char pattern[TRANSFORM_TEXT_MAX];
    struct subject_transform *t;
    struct transform_token *out;
    struct bytes token;
    struct bytes rest;
    size_t len;
    uint32_t k = 0;

    assert(transform->rules == TRANSFORM_REVERSIBLE);
    len = write_pattern(transform, pattern, positions);
    t = new_transform(bytes_of(pattern, len), token_count, transform->source.len);
    if (t == NULL)
        return NULL;
    t->rules = TRANSFORM_REVERSIBLE;
    memcpy(t->texts + len, transform->source.data, transform->source.len);
    rest = bytes_of(t->texts + len, transform->source.len);
    for (out = t->tokens; subject_next_token(&rest, &token); out++) {
        *out = (struct transform_token){.kind = TRANSFORM_TEXT, .text = token};
        if (subject_is_tail(token)) {
            out->kind = TRANSFORM_TAIL;
        } else if (subject_is_star(token)) {
            out->kind = TRANSFORM_WILDCARD;
            out->wildcard_count = 1;
            out->wildcards[0] = positions[k++];
        }
    }
    set_constant_result(t, bytes_of(t->texts + len, transform->source.len));
    return t;
}

/* ---- applying ---- */

/* The text that the wildcards of the source matched. */
struct match {
    struct bytes subject;
    struct bytes tail;
    struct bytes wildcards[TRANSFORM_WILDCARDS_MAX];
};

/* The result so far. <is_full> is set when something did not fit. */
struct result {
    char *data;
    size_t cap;
    size_t len;
    bool is_full;
};

static void append_text(struct result *r, struct bytes text)
{
    if (r->is_full || text.len > r->cap - r->len) {
        r->is_full = true;
        return;
    }
    memcpy(r->data + r->len, text.data, text.len);
    r->len += text.len;
}

static void append_dot(struct result *r)
{
    append_text(r, bytes_of(".", 1));
}

static void append_number(struct result *r, uint32_t number)
{
    char digits[BYTES_U64_MAX];

    append_text(r, bytes_of(digits, bytes_put_u64(digits, number)));
}

static uint32_t fnv1a(uint32_t hash, struct bytes text)
{
    for (size_t i = 0; i < text.len; i++)
        hash = (hash ^ (unsigned char)text.data[i]) * UINT32_C(0x01000193);
    return hash;
}

static void append_partition(struct result *r, const struct transform_token *token,
                             const struct match *match)
{
    uint32_t hash = UINT32_C(0x811c9dc5);

    for (uint32_t i = 0; i < token->wildcard_count; i++)
        hash = fnv1a(hash, match->wildcards[token->wildcards[i]]);
    if (token->wildcard_count == 0)
        hash = fnv1a(hash, match->subject);
    append_number(r, hash % token->number);
}

static void append_split(struct result *r, struct bytes text, struct bytes delimiter)
{
    size_t begin = 0;
    size_t before = r->len;

    for (size_t at = 0; at <= text.len;) {
        bool is_end = at == text.len;

        if (!is_end && !bytes_start_with(bytes_after(text, at), delimiter)) {
            at++;
            continue;
        }
        if (at > begin) {
            if (r->len > before)
                append_dot(r);
            append_text(r, bytes_of(text.data + begin, at - begin));
        }
        at += is_end ? 1 : delimiter.len;
        begin = at;
    }
    if (r->len == before) /* only delimiters */
        append_text(r, text);
}

/* Appends <text>, cut after <first> bytes and then after each <size> bytes. */
static void append_slices(struct result *r, struct bytes text, size_t first, size_t size)
{
    size_t len = first > 0 ? first : size;

    while (text.len > len) {
        append_text(r, bytes_of(text.data, len));
        append_dot(r);
        text = bytes_after(text, len);
        len = size;
    }
    append_text(r, text);
}

/* Applies a function that cuts a token. <n> is within the token. */
static void append_cut(struct result *r, enum transform_kind kind, struct bytes text, size_t n)
{
    switch (kind) {
    case TRANSFORM_SPLIT_FROM_LEFT:
        append_slices(r, text, n, text.len);
        break;
    case TRANSFORM_SPLIT_FROM_RIGHT:
        append_slices(r, text, text.len - n, text.len);
        break;
    case TRANSFORM_SLICE_FROM_LEFT:
        append_slices(r, text, n, n);
        break;
    case TRANSFORM_SLICE_FROM_RIGHT:
        append_slices(r, text, text.len % n, n);
        break;
    case TRANSFORM_LEFT:
        append_text(r, bytes_of(text.data, n));
        break;
    default:
        assert(kind == TRANSFORM_RIGHT);
        append_text(r, bytes_after(text, text.len - n));
        break;
    }
}

static void append_token(struct result *r, const struct transform_token *token,
                         const struct match *match, struct random *chance)
{
    struct bytes text = match->wildcards[token->wildcards[0]];

    switch (token->kind) {
    case TRANSFORM_TEXT:
        append_text(r, token->text);
        break;
    case TRANSFORM_TAIL:
        append_text(r, match->tail);
        break;
    case TRANSFORM_WILDCARD:
        append_text(r, text);
        break;
    case TRANSFORM_PARTITION:
        append_partition(r, token, match);
        break;
    case TRANSFORM_SPLIT:
        append_split(r, text, token->delimiter);
        break;
    case TRANSFORM_RANDOM:
        append_number(r, chance != NULL ? random_below(chance, token->number) : 0);
        break;
    default:
        if (token->number == 0 || token->number >= text.len)
            append_text(r, text);
        else
            append_cut(r, token->kind, text, token->number);
        break;
    }
}

/* Starts a match. Tokens without wildcards read wildcards[0] too, without using it, so it must be set. */
static void match_init(struct match *match, struct bytes subject)
{
    match->subject = subject;
    match->tail = bytes_of("", 0);
    match->wildcards[0] = subject;
}

/* Matches <subject> with <source> and records what the wildcards match. In a pattern, ">" matches
 * more than a "*" of the source does. */
static bool match_source(struct bytes source, struct bytes subject, bool is_pattern,
                         struct match *match)
{
    struct bytes source_token;
    struct bytes token;
    struct bytes from;
    uint32_t count = 0;

    while (from = subject, subject_next_token(&source, &source_token)) {
        if (subject_is_tail(source_token)) {
            match->tail = from;
            return from.data != NULL;
        }
        if (!subject_next_token(&subject, &token) || (is_pattern && subject_is_tail(token)))
            return false;
        if (subject_is_star(source_token))
            match->wildcards[count++] = token;
        else if (!bytes_equal(source_token, token))
            return false;
    }
    return subject.data == NULL;
}

static void append_tokens(const struct subject_transform *t, const struct match *match,
                          struct random *chance, struct result *r)
{
    for (uint32_t i = 0; i < t->token_count; i++) {
        if (i > 0)
            append_dot(r);
        append_token(r, &t->tokens[i], match, chance);
    }
}

static bool match_subject(const struct subject_transform *t, struct bytes subject,
                          struct match *match)
{
    match_init(match, subject);
    if (t->is_literal)
        return bytes_equal(t->source, subject);
    return match_source(t->source, subject, false, match) && subject_is_matchable(subject);
}

enum transform_outcome subject_transform_apply(const struct subject_transform *transform,
                                               struct bytes subject, struct random *chance,
                                               char *out, size_t cap, struct bytes *result)
{
    struct result r = {.data = out, .cap = cap < TRANSFORM_RESULT_MAX ? cap : TRANSFORM_RESULT_MAX};
    struct match match;

    if (!match_subject(transform, subject, &match))
        return TRANSFORM_NO_MATCH;
    if (transform->constant.len > 0)
        append_text(&r, transform->constant);
    else
        append_tokens(transform, &match, chance, &r);
    *result = bytes_of(out, r.len);
    if (r.is_full || (transform->constant.len == 0 && !subject_is_matchable(*result)))
        return TRANSFORM_NO_RESULT;
    return TRANSFORM_DONE;
}

enum transform_outcome subject_transform_pattern(const struct subject_transform *transform,
                                                 struct bytes pattern, char *out, size_t cap,
                                                 struct bytes *result)
{
    struct result r = {.data = out, .cap = cap < TRANSFORM_RESULT_MAX ? cap : TRANSFORM_RESULT_MAX};
    struct match match;

    assert(transform->rules == TRANSFORM_REVERSIBLE);
    match_init(&match, pattern);
    if (!match_source(transform->source, pattern, true, &match) ||
        subject_check_subscription(pattern) != STATUS_OK)
        return TRANSFORM_NO_MATCH;
    append_tokens(transform, &match, NULL, &r);
    *result = bytes_of(out, r.len);
    return r.is_full ? TRANSFORM_NO_RESULT : TRANSFORM_DONE;
}
