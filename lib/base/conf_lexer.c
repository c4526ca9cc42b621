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

/* True for Unicode spaces, zero-width spaces and the byte order mark. */
static bool is_unicode_blank(uint32_t point)
{
    return point == 0x85 || point == 0xa0 || point == 0x1680 ||
           (point >= 0x2000 && point <= 0x200b) || point == 0x2028 || point == 0x2029 ||
           point == 0x202f || point == 0x205f || point == 0x2060 || point == 0x3000 ||
           point == 0xfeff;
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
    if (len == 0 || !is_unicode_blank(point))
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

/* --- keys and include paths --- */

/* Reads a quoted text without escapes. */
static bool take_raw_quoted(struct conf_lexer *lx, struct bytes *out)
{
    struct conf_place opened = conf_lexer_place(lx);
    int quote = peek_raw(lx);
    char *from;

    conf_lexer_step(lx);
    from = lx->at;
    while (peek_raw(lx) != quote) {
        if (peek_raw(lx) == CONF_LEXER_END)
            return conf_lexer_fail(lx, opened, "missing closing quote");
        conf_lexer_step(lx);
    }
    *out = bytes_of(from, (size_t)(lx->at - from));
    conf_lexer_step(lx);
    return true;
}

bool conf_lexer_key(struct conf_lexer *lx, struct bytes *key, bool *is_bare)
{
    int c = conf_lexer_peek(lx);
    char *from = lx->at;

    *is_bare = c != '"' && c != '\'';
    if (!*is_bare)
        return take_raw_quoted(lx, key);
    if (c == '=' || c == ':' || c == ',' || c == ';' || c == ']' || c == CONF_LEXER_END)
        return conf_lexer_fail_here(lx, "expected a key");
    while (c != CONF_LEXER_END && c != '=' && c != ':' && !isspace(c)) {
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
        return take_raw_quoted(lx, path);
    if (isdigit(c) || is_value_end(c) || (c != CONF_LEXER_END && strchr("[{(-\\", c) != NULL))
        return conf_lexer_fail_here(lx, "expected the path of a file to include");
    while (c != CONF_LEXER_END && !isspace(c) && c != ';' && c != '}') {
        conf_lexer_step(lx);
        c = conf_lexer_peek(lx);
    }
    *path = bytes_of(from, (size_t)(lx->at - from));
    return true;
}

/* --- strings --- */

/* Reads the next byte, or the escape sequence that it begins, and stores the resulting byte at *to. */
static bool take_byte(struct conf_lexer *lx, char *to)
{
    static const char names[] = "tnr\"\\";
    static const char bytes[] = "\t\n\r\"\\";
    struct conf_place place = conf_lexer_place(lx);
    const char *name;
    int c = peek_raw(lx);

    conf_lexer_step(lx);
    *to = (char)c; /* never overtakes the reading position */
    if (c != '\\')
        return true;
    c = peek_raw(lx);
    if (c == 'x') {
        int high = bytes_hex_digit(peek_second(lx));
        int low = lx->end - lx->at > 2 ? bytes_hex_digit((unsigned char)lx->at[2]) : -1;

        if (high < 0 || low < 0)
            return conf_lexer_fail(lx, place, "expected two hexadecimal digits after \\x");
        *to = (char)(high << 4 | low);
        lx->at += 3; /* none of these is a newline */
        return true;
    }
    name = c == CONF_LEXER_END ? NULL : memchr(names, c, sizeof names - 1);
    if (name == NULL)
        return conf_lexer_fail(lx, place,
                               "invalid escape; \\xHH, \\t, \\n, \\r, \\\" and \\\\ are allowed");
    *to = bytes[name - names];
    conf_lexer_step(lx);
    return true;
}

static bool take_double_quoted(struct conf_lexer *lx, struct conf_scalar *out)
{
    struct conf_place opened = conf_lexer_place(lx);
    char *from;
    char *to;
    int c;

    conf_lexer_step(lx);
    from = to = lx->at;
    while ((c = peek_raw(lx)) != '"') {
        if (c == CONF_LEXER_END)
            return conf_lexer_fail(lx, opened, "missing closing quote");
        if (!take_byte(lx, to++))
            return false;
    }
    conf_lexer_step(lx);
    out->text = bytes_of(from, (size_t)(to - from));
    return true;
}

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
    char *from = lx->at;
    char *to = from;
    bool has_escapes = false;
    int c;

    while (!is_value_end(c = conf_lexer_peek(lx)) && c != '\'') {
        has_escapes |= c == '\\';
        if (!take_byte(lx, to++))
            return false;
    }
    out->text = bytes_of(from, (size_t)(to - from));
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
    if (c == '"')
        return take_double_quoted(lx, out);
    if (c == '\'')
        return take_raw_quoted(lx, &out->text);
    if (c == '(')
        return take_block(lx, out);
    if (is_value_end(c))
        return conf_lexer_fail_here(lx, "expected a value");
    return take_word(lx, out);
}
