#include "lib/base/conf_lexer.h"

#include "lib/base/text.h"
#include "lib/base/utf8.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

bool conf_is_newline(int c)
{
    return c == '\n' || c == '\r';
}

/* True if <c> ends an unquoted value. '#' does not: "a#b" is one word. */
static bool is_value_end(int c)
{
    return isblank(c) || conf_is_newline(c) || c == ',' || c == ';' || c == ']' || c == '}' ||
           c == CONF_LEXER_END;
}

/* --- position --- */

void conf_lexer_init(struct conf_lexer *lx, char *text, size_t len, const char *file,
                     struct conf_error *error)
{
    *lx = (struct conf_lexer){
        .at = text, .end = text + len, .line_start = text, .line = 1, .file = file, .error = error};
}

/* Returns the next byte without replacing Unicode blanks; for quotes, blocks and comments. */
static int peek_raw(const struct conf_lexer *lx)
{
    return lx->at < lx->end ? (unsigned char)*lx->at : CONF_LEXER_END;
}

int conf_lexer_peek(struct conf_lexer *lx)
{
    int c = peek_raw(lx);
    uint32_t point;
    size_t len;

    if (c < 0x80)
        return c;
    len = utf8_read(bytes_of(lx->at, (size_t)(lx->end - lx->at)), &point);
    if (len == 0 || !utf8_is_blank(point))
        return c;
    memset(lx->at, ' ', len);
    return ' ';
}

static int peek_second(const struct conf_lexer *lx)
{
    return lx->end - lx->at > 1 ? (unsigned char)lx->at[1] : CONF_LEXER_END;
}

void conf_lexer_step(struct conf_lexer *lx)
{
    if (*lx->at++ == '\n') {
        lx->line++;
        lx->line_start = lx->at;
    }
}

struct conf_place conf_lexer_place(const struct conf_lexer *lx)
{
    return (struct conf_place){
        .file = lx->file, .line = lx->line, .column = (unsigned)(lx->at - lx->line_start) + 1};
}

/* --- errors --- */

bool conf_lexer_fail(struct conf_lexer *lx, struct conf_place place, const char *format, ...)
{
    struct conf_error *error = lx->error;
    va_list args;

    snprintf(error->file_name, sizeof error->file_name, "%s", place.file);
    error->place = place;
    error->place.file = error->file_name;
    va_start(args, format);
    vsnprintf(error->message, sizeof error->message, format, args);
    va_end(args);
    for (char *c = error->message; *c != '\0'; c++) { /* names may hold anything */
        if ((unsigned char)*c < ' ' || *c == 0x7f)
            *c = '?';
    }
    return false;
}

bool conf_lexer_fail_here(struct conf_lexer *lx, const char *expected)
{
    int c = conf_lexer_peek(lx);
    char got[24] = "other text";

    if (c == CONF_LEXER_END)
        snprintf(got, sizeof got, "the end of the file");
    else if (conf_is_newline(c))
        snprintf(got, sizeof got, "a new line");
    else if (c == '\0')
        snprintf(got, sizeof got, "a NUL byte");
    else if (strchr("{}[]()=:,;\"'", c) != NULL)
        snprintf(got, sizeof got, "'%c'", c);
    return conf_lexer_fail(lx, conf_lexer_place(lx), "%s, but got %s", expected, got);
}

/* --- blanks and comments --- */

void conf_lexer_skip_blanks(struct conf_lexer *lx)
{
    while (isblank(conf_lexer_peek(lx)))
        conf_lexer_step(lx);
}

void conf_lexer_skip_space(struct conf_lexer *lx)
{
    while (isspace(conf_lexer_peek(lx)))
        conf_lexer_step(lx);
}

int conf_lexer_next_in_line(struct conf_lexer *lx)
{
    conf_lexer_skip_blanks(lx);
    if (peek_raw(lx) == '#' || (peek_raw(lx) == '/' && peek_second(lx) == '/')) {
        while (lx->at < lx->end && !conf_is_newline(peek_raw(lx)))
            conf_lexer_step(lx);
    }
    return peek_raw(lx);
}

int conf_lexer_next(struct conf_lexer *lx)
{
    while (isspace(conf_lexer_next_in_line(lx)))
        conf_lexer_step(lx);
    return peek_raw(lx);
}

/* --- text that does not mean what it seems to --- */

static bool is_name_byte(char c)
{
    return isalnum((unsigned char)c) || c == '_';
}

/* Returns the length of the variable's name at <at>, or 0. */
static size_t name_len(const struct conf_lexer *lx, const char *at)
{
    size_t len = 0;

    while (at + len < lx->end && is_name_byte(at[len]))
        len++;
    return len > 0 && !isdigit((unsigned char)*at) ? len : 0;
}

/* Refuses ${NAME} and ${NAME:-default} at the next byte. Nothing has expanded it, and as a password it is public. */
static bool check_no_placeholder(struct conf_lexer *lx)
{
    size_t len = peek_raw(lx) == '$' && peek_second(lx) == '{' ? name_len(lx, lx->at + 2) : 0;
    const char *after = len > 0 ? lx->at + 2 + len : lx->end;

    return after == lx->end || (*after != '}' && *after != ':') ||
           conf_lexer_fail(lx, conf_lexer_place(lx),
                           "variables are not expanded in quotes or braces; write $NAME as the "
                           "whole value, or \\x24 for a literal $");
}

/* Refuses "$NAME" at the next byte if the environment has that variable. Others, such as "$SYS", are ordinary text. */
static bool check_no_quoted_variable(struct conf_lexer *lx)
{
    size_t len = peek_second(lx) == '$' ? name_len(lx, lx->at + 2) : 0;
    const char *after = len > 0 ? lx->at + 2 + len : lx->end;
    char name[256];

    return after == lx->end || *after != *lx->at ||
           !text_copy(bytes_of(lx->at + 2, len), name, sizeof name) || getenv(name) == NULL ||
           conf_lexer_fail(lx, conf_lexer_place(lx),
                           "variables are not expanded in quotes; remove the quotes, or write "
                           "\\x24 for a literal $");
}

/* Word processors replace quotes with characters that would become part of the word. */
static bool check_no_typographic_quote(struct conf_lexer *lx)
{
    uint32_t point = 0;

    if (peek_raw(lx) < 0x80 || utf8_read(bytes_of(lx->at, (size_t)(lx->end - lx->at)), &point) == 0)
        point = 0;
    return (point != 0xab && point != 0xbb && (point < 0x2018 || point > 0x201f)) ||
           conf_lexer_fail(lx, conf_lexer_place(lx),
                           "this is a typographic quote; replace it with a straight one (\")");
}

/* --- strings --- */

/* Reads <prefix> and <count> hexadecimal digits. Returns their value, or -1. */
static int take_hex(struct conf_lexer *lx, const char *prefix, size_t count)
{
    struct bytes rest = bytes_of(lx->at, (size_t)(lx->end - lx->at));
    int value = 0;

    if (!bytes_skip(&rest, prefix) || rest.len < count)
        return -1;
    for (size_t i = 0; i < count; i++) {
        int digit = bytes_hex_digit((unsigned char)rest.data[i]);

        if (digit < 0)
            return -1;
        value = value << 4 | digit;
    }
    lx->at += strlen(prefix) + count; /* none of these is a newline */
    return value;
}

/* Reads the next byte, or the escape sequence that it begins, and appends the result at *to. That never overtakes the
 * reading position. */
static bool take_character(struct conf_lexer *lx, char **to)
{
    static const char names[] = "tnrbf/\"\\";
    static const char bytes[] = "\t\n\r\b\f/\"\\";
    struct conf_place place = conf_lexer_place(lx);
    const char *name;
    int c = peek_raw(lx);

    if (c != '\\') {
        if (!check_no_placeholder(lx))
            return false;
        conf_lexer_step(lx);
    } else if (peek_second(lx) == 'u') {
        uint32_t point;
        size_t len = utf8_read_escape(bytes_of(lx->at, (size_t)(lx->end - lx->at)), &point);

        if (len == 0) {
            return conf_lexer_fail(lx, place,
                                   "expected a Unicode character in four hexadecimal digits after "
                                   "\\u; write \\\\ for a backslash");
        }
        lx->at += len; /* none of these is a newline */
        *to += utf8_write(point, *to);
        return true;
    } else if (peek_second(lx) == 'x') {
        if ((c = take_hex(lx, "\\x", 2)) < 0)
            return conf_lexer_fail(lx, place, "expected two hexadecimal digits after \\x");
    } else if ((name = memchr(names, peek_second(lx), sizeof names - 1)) != NULL) {
        c = (unsigned char)bytes[name - names];
        lx->at += 2;
    } else {
        return conf_lexer_fail(
            lx, place,
            "invalid escape; \\xHH and those of JSON are allowed; write \\\\ for a "
            "backslash");
    }
    *(*to)++ = (char)c;
    return true;
}

/* Reads a text in single or double quotes. */
static bool take_quoted(struct conf_lexer *lx, bool has_escapes, struct bytes *out)
{
    struct conf_place opened = conf_lexer_place(lx);
    int quote = peek_raw(lx);
    char *from = lx->at + 1;
    char *to = from;

    if (!check_no_quoted_variable(lx))
        return false;
    conf_lexer_step(lx);
    while (peek_raw(lx) != quote) {
        if (peek_raw(lx) == CONF_LEXER_END)
            return conf_lexer_fail(lx, opened, "missing closing quote");
        if (!has_escapes && peek_raw(lx) == '\\')
            *to++ = *lx->at++;
        else if (!take_character(lx, &to))
            return false;
    }
    conf_lexer_step(lx);
    *out = bytes_of(from, (size_t)(to - from));
    return true;
}

/* --- keys and include paths --- */

bool conf_lexer_key(struct conf_lexer *lx, struct bytes *key, bool *is_bare)
{
    int c = conf_lexer_peek(lx);
    struct conf_place place = conf_lexer_place(lx);
    char *from = lx->at;

    *is_bare = c != '"' && c != '\'';
    if (!*is_bare) {
        return take_quoted(lx, c == '"', key) &&
               (memchr(key->data, '\0', key->len) == NULL ||
                conf_lexer_fail(lx, place, "a key must not contain NUL bytes"));
    }
    if (!check_no_typographic_quote(lx))
        return false;
    if (c == '=' || c == ':' || c == ',' || c == ';' || c == ']' || c == CONF_LEXER_END)
        return conf_lexer_fail_here(lx, "expected a key");
    while (c != CONF_LEXER_END && c != '=' && c != ':' && !isspace(c)) {
        if (!check_no_placeholder(lx))
            return false;
        conf_lexer_step(lx);
        c = conf_lexer_peek(lx);
    }
    *key = bytes_of(from, (size_t)(lx->at - from));
    return true;
}

bool conf_lexer_include_path(struct conf_lexer *lx, struct bytes *path)
{
    int c = conf_lexer_peek(lx);
    char *from = lx->at;

    if (c == '"' || c == '\'')
        return take_quoted(lx, false, path);
    if (!check_no_typographic_quote(lx))
        return false;
    if (isdigit(c) || is_value_end(c) || (c != CONF_LEXER_END && strchr("[{(-\\", c) != NULL))
        return conf_lexer_fail_here(lx, "expected the path of a file to include");
    while (c != CONF_LEXER_END && !isspace(c) && c != ';' && c != '}') {
        conf_lexer_step(lx);
        c = conf_lexer_peek(lx);
    }
    *path = bytes_of(from, (size_t)(lx->at - from));
    return true;
}

/* --- values --- */

/* Reads a block: "( text )", unescaped, up to a ')' on a line of its own. */
static bool take_block(struct conf_lexer *lx, struct conf_scalar *out)
{
    struct conf_place opened = conf_lexer_place(lx);
    char *from;

    conf_lexer_step(lx);
    from = lx->at;
    for (;;) {
        int c = peek_raw(lx);

        if (c == CONF_LEXER_END)
            return conf_lexer_fail(lx, opened,
                                   "this '(' is never closed; put a ')' on a line of its own");
        if (c == ')' && lx->at == lx->line_start &&
            (peek_second(lx) == CONF_LEXER_END || conf_is_newline(peek_second(lx))))
            break;
        conf_lexer_step(lx);
    }
    out->text = bytes_of(from, (size_t)(lx->at - from));
    conf_lexer_step(lx);
    return true;
}

/* Reads [-]digits.digits. */
static bool parse_float(struct bytes text, double *out)
{
    static const char digits[] = "0123456789";
    char copy[64];
    size_t whole;
    size_t fraction;

    if (!text_copy(text, copy, sizeof copy))
        return false;
    text.data = copy + (copy[0] == '-');
    whole = strspn(text.data, digits);
    if (whole == 0 || text.data[whole] != '.')
        return false;
    fraction = strspn(text.data + whole + 1, digits);
    if (fraction == 0 || text.data[whole + 1 + fraction] != '\0')
        return false;
    /* strtod() depends on the locale, but no natter binary sets one. */
    *out = strtod(copy, NULL);
    return true;
}

/* Decides what an unquoted word without escapes is. It is a string unless all of it has another
 * form, so a password such as 4e29abc needs no quotes. */
static void classify_word(struct conf_scalar *word)
{
    struct bytes text = word->text;

    if (conf_parse_bool(text, &word->boolean)) {
        word->kind = CONF_BOOL;
    } else if (conf_parse_integer(text, &word->integer)) {
        word->kind = CONF_INTEGER;
    } else if (parse_float(text, &word->number)) {
        word->kind = CONF_FLOAT;
    } else if (text.data[0] == '$' && !bytes_start_with(text, bytes_of_str("$2a$"))) {
        word->is_variable = true; /* "$2a$..." is a bcrypt hash and remains a string */
        word->text = bytes_after(text, 1);
    }
}

static bool take_word(struct conf_lexer *lx, struct conf_scalar *out)
{
    struct conf_place place = conf_lexer_place(lx);
    char *from = lx->at;
    char *to = from;
    bool has_escapes = false;
    int c;

    while (!is_value_end(c = conf_lexer_peek(lx)) && c != '\'') {
        has_escapes |= c == '\\';
        if (!take_character(lx, &to))
            return false;
    }
    out->text = bytes_of(from, (size_t)(to - from));
    if (!has_escapes && bytes_equal_nocase(out->text, "null")) {
        return conf_lexer_fail(lx, place,
                               "null is not a value; set one, remove the entry, or write \"null\" "
                               "in quotes for that text");
    }
    if (c == '\'') /* ends the word but is not part of it */
        conf_lexer_step(lx);
    else if (!has_escapes)
        classify_word(out);
    return true;
}

bool conf_lexer_has_bare_function(const struct conf_lexer *lx)
{
    const char *at = lx->at;

    if (at < lx->end && strchr("\"'([", *at) != NULL)
        return false;
    if (lx->end - at >= 2 && at[0] == '{' && at[1] != '{')
        return false; /* a map: its values are checked one by one */
    while (lx->end - at > 2 && !is_value_end((unsigned char)*at) && memcmp(at, "{{", 2) != 0)
        at++;
    if (lx->end - at <= 2 || memcmp(at, "{{", 2) != 0)
        return false;
    for (at += 2; at < lx->end && ((*at | 0x20) >= 'a' && (*at | 0x20) <= 'z');)
        at++;
    return at < lx->end && *at == '(';
}

bool conf_lexer_scalar(struct conf_lexer *lx, struct conf_scalar *out)
{
    int c = conf_lexer_peek(lx);

    *out = (struct conf_scalar){.kind = CONF_STRING};
    if (c == '"' || c == '\'')
        return take_quoted(lx, c == '"', &out->text);
    if (c == '(')
        return take_block(lx, out);
    if (is_value_end(c))
        return conf_lexer_fail_here(lx, "expected a value");
    if (c == '#')
        return conf_lexer_fail_here(lx, "expected a value before the comment, or quotes around it");
    return check_no_typographic_quote(lx) && take_word(lx, out);
}
