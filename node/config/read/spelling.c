/* spelling: finds rules that are valid subjects, but do not match what their author means.
 *
 * A *rule* is any subject in the configuration, such as a permission. Almost any text is a valid subject, so
 * deny: "secret.a, secret.b" or deny: "secret/#" would silently protect nothing. Commas, apostrophes and letters of any
 * script also occur in real subjects, so only their position makes them an error.
 * auth_read.h declares the functions. */
#include "lib/base/buffer.h"
#include "lib/base/text.h"
#include "lib/base/utf8.h"
#include "lib/nats/subject.h"
#include "node/config/read/auth_read.h"

#include <stdlib.h>
#include <uchar.h>

#define RULE_BYTES_MAX 200 /* errors show no more, and a longer rule gets no other spelling */

/* --- typing errors ---------------------------------------------------------------------------- */

static bool is_one_of(uint32_t point, const char32_t *set)
{
    while (*set != 0 && *set != point)
        set++;
    return *set != 0;
}

#define APOSTROPHES U"'\u2019"
#define QUOTES U"\"`\u00ab\u00bb\u2018\u201a\u201c\u201d\u201e" APOSTROPHES
#define SEPARATORS U",;\uff0c"
#define WIDE_WILDCARDS U"\uff0a\uff1e"

/* Whether <text> begins with a token that is a wildcard. */
static bool begins_with_wildcard(struct bytes text)
{
    struct bytes token = bytes_take_until(&text, '.');

    return subject_is_star(token) || subject_is_tail(token);
}

static bool ends_with_wildcard(struct bytes text)
{
    return text.len > 0 && begins_with_wildcard(bytes_after(text, text.len - 1)) &&
           (text.len == 1 || text.data[text.len - 2] == '.');
}

/* Returns what is wrong with the character <point> between <before> and <after>, or NULL. <first> is the first token
 * with its dot, and <is_quoted> says whether a quote precedes. */
static const char *find_typing_error(uint32_t point, struct bytes before, struct bytes after,
                                     struct bytes first, bool is_quoted)
{
    bool is_misplaced = before.len == 0 || ends_with_wildcard(before);

    if (point == '\r' || point == '\n')
        return "a line end; remove it";
    if (point == ' ' || point == '\t')
        return "a space, which no subject or queue group can contain";
    if (utf8_is_control(point) || utf8_is_blank(point))
        return "an invisible character; remove it, or type the text again";
    if (is_one_of(point, QUOTES) &&
        (is_misplaced || (after.len == 0 && !is_quoted && !is_one_of(point, APOSTROPHES)))) {
        return point < 0x80
                   ? "a quote that would be part of the subject; remove it"
                   : "a typographic quote that would be part of the subject; use straight quotes";
    }
    if (is_one_of(point, SEPARATORS) &&
        (is_misplaced || after.len == 0 || after.data[0] == ' ' || begins_with_wildcard(after) ||
         (first.len > 0 && bytes_start_with(after, first))))
        return "a comma or semicolon, which does not separate subjects inside a string; write a "
               "list, such as [\"a.b\", \"a.c\"]";
    if (is_one_of(point, WIDE_WILDCARDS) &&
        (before.len == 0 || before.data[before.len - 1] == '.') &&
        (after.len == 0 || after.data[0] == '.'))
        return "a full-width character, which is no wildcard; write * or >";
    return nullptr;
}

bool auth_check_name(struct auth_reading *r, struct conf_place place, struct bytes name)
{
    const char *dot = name.len == 0 ? nullptr : memchr(name.data, '.', name.len);
    struct bytes first = bytes_of(name.data, dot == nullptr ? 0 : (size_t)(dot + 1 - name.data));
    bool is_quoted = false;
    bool is_in_braces = false;

    for (size_t at = 0, len; at < name.len; at += len) {
        struct bytes rest = bytes_after(name, at);
        struct bytes before = bytes_of(name.data, at);
        int shown = at < RULE_BYTES_MAX ? (int)at : RULE_BYTES_MAX;
        const char *error;
        uint32_t point;

        len = utf8_read(rest, &point);
        if (len == 0) {
            auth_report(r, place, "the text after \"%.*s\" is not UTF-8; save the file as UTF-8",
                        shown, name.data);
            return false;
        }
        /* Functions in mappings have commas and spaces, and claims in templates any name. */
        if (bytes_start_with(rest, bytes_of_str(is_in_braces ? "}}" : "{{")))
            is_in_braces = !is_in_braces;
        if (is_in_braces && !utf8_is_control(point))
            continue;
        error = find_typing_error(point, before, bytes_after(rest, len), first, is_quoted);
        if (error != nullptr && at == 0)
            auth_report(r, place, "the text begins with U+%04X, %s", point, error);
        else if (error != nullptr)
            auth_report(r, place, "\"%.*s\" is followed by U+%04X, %s", shown, name.data, point,
                        error);
        if (error != nullptr)
            return false;
        is_quoted |= is_one_of(point, QUOTES);
    }
    return true;
}

/* --- the syntax of other protocols ------------------------------------------------------------ */

/* Rewrites the wildcards of other systems into <out>. Returns an empty text if the rule has none.
 *
 *     "chat:*" --> "chat.>"      "news*" --> "news.>"      "jobs.#" --> "jobs.>"      "a.+.b" --> "a.*.b"
 *
 * A token is suspect if it is "#" or "+", or if it ends in '*' or '>' after other characters. Those characters are
 * split into tokens at ':', or else at '/'. rest.data is NULL at the last token. */
static struct bytes respell_wildcards(struct bytes rest, struct buffer *out)
{
    bool is_changed = false;
    struct bytes token;

    while (subject_next_token(&rest, &token) && token.len > 0) {
        char last = token.data[token.len - 1];

        if (strchr(token.len == 1 ? "#+" : "*>", last) != NULL) {
            is_changed = true;
            for (token.len--; token.len > 0; buffer_put_str(out, "."))
                buffer_put(
                    out, bytes_take_until(&token, memchr(token.data, ':', token.len) ? ':' : '/'));
            token = bytes_of_str(rest.data == NULL && last != '+' ? ">" : "*");
        }
        buffer_put(out, token);
        buffer_put_str(out, rest.data == NULL ? "" : ".");
    }
    return is_changed ? buffer_bytes(out) : bytes_of("", 0);
}

/* Returns why a rule with this token would deny nothing, or NULL. Claims in templates may have any name. */
static const char *find_dead_token(struct bytes rest)
{
    char name[RULE_BYTES_MAX];

    if (memmem(rest.data, rest.len, "{{", 2) != nullptr)
        return nullptr;
    for (struct bytes token; subject_next_token(&rest, &token);) {
        if (!subject_is_tail(token) && memchr(token.data, '>', token.len) != nullptr)
            return "> is a wildcard only if it is a whole token; remove what is next to it";
        if (memchr(token.data, '\\', token.len) != nullptr)
            return "it has a backslash; escapes work only in double quotes";
        if (bytes_skip(&token, "$") && text_copy(token, name, sizeof name) &&
            getenv(name) != nullptr)
            return "a variable is expanded only if it is the whole value";
    }
    return nullptr;
}

bool auth_check_rule(struct auth_reading *r, struct conf_place place, struct bytes rule,
                     enum rule_use use)
{
    const struct respeller *respeller = &r->sources->respeller;
    char room[4 * RULE_BYTES_MAX];
    struct buffer out = buffer_over(room, sizeof room);
    struct bytes meant;
    const char *if_meant = use == RULE_ALLOWS || use == RULE_DENIES
                               ? "; if you do mean this subject, write it as { subject: ... }"
                               : "";

    if (!auth_check_name(r, place, rule))
        return false;
    if (rule.len > RULE_BYTES_MAX || subject_check_subscription(rule) != STATUS_OK)
        return true;
    /* "admin.a,billing.b" cannot be told from a subject such as "users.Doe,John.inbox". */
    if (use == RULE_DENIES && memchr(rule.data, ',', rule.len) != nullptr) {
        auth_report(r, place,
                    "\"%.*s\" is one subject with a comma; to deny several, write a list%s",
                    BYTES_ARG(rule), if_meant);
        return false;
    }

    /* The protocol modules know their syntax best, so ask them first. */
    if (respeller->run != nullptr)
        respeller->run(respeller->options, rule, &out);
    meant = out.len > 0 ? buffer_bytes(&out) : respell_wildcards(rule, &out);
    if (meant.len == 0 && use == RULE_DENIES && find_dead_token(rule) != nullptr) {
        auth_report(r, place, "\"%.*s\" is taken literally: %s", BYTES_ARG(rule),
                    find_dead_token(rule));
        return false;
    }
    if (meant.len == 0)
        return true;
    (use == RULE_SHARED ? auth_warn : auth_report)(
        r, place, "\"%.*s\" is taken literally, because rules name subjects; write \"%.*s\"%s",
        BYTES_ARG(rule), BYTES_ARG(meant), if_meant);
    return use == RULE_SHARED;
}

void auth_check_order(struct auth_reading *r, struct conf_place place, const char *option,
                      struct bytes earlier, struct bytes rule)
{
    if (r->errors == 0 && subject_covers(earlier, rule)) {
        auth_report(
            r, place,
            "%s: the rule for \"%.*s\" never applies, because the first match wins; move it "
            "before the rule for \"%.*s\", or remove it",
            option, BYTES_ARG(rule), BYTES_ARG(earlier));
    }
}
