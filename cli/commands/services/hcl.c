#include "cli/commands/services/hcl.h"

#include "lib/base/buffer.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define END (-1)

struct parser {
    struct bytes text;
    struct bytes rest;
    const char *failure; /* the first one; NULL: none */
    size_t failed_at;    /* its offset in <text> */
};

static json_t *read_value(struct parser *p, unsigned depth);

/* Returns NULL. */
static json_t *fail(struct parser *p, const char *reason)
{
    if (p->failure == NULL) {
        p->failure = reason;
        p->failed_at = p->text.len - p->rest.len;
    }
    return NULL;
}

/* --- tokens ----------------------------------------------------------------------------------- */

/* Skips to behind the next <end>. If there is none, it skips nothing and returns false. */
static bool skip_past(struct parser *p, const char *end)
{
    const char *found = memmem(p->rest.data, p->rest.len, end, strlen(end));

    if (found != NULL)
        p->rest = bytes_after(p->rest, (size_t)(found - p->rest.data) + strlen(end));
    return found != NULL;
}

/* Skips white space and comments, and returns the next byte, or END. */
static int peek(struct parser *p)
{
    while (p->rest.len > 0 && p->failure == NULL) {
        if (isspace((unsigned char)p->rest.data[0])) {
            p->rest = bytes_after(p->rest, 1);
        } else if (bytes_skip(&p->rest, "#") || bytes_skip(&p->rest, "//")) {
            while (p->rest.len > 0 && p->rest.data[0] != '\n' && p->rest.data[0] != '\r')
                p->rest = bytes_after(p->rest, 1);
        } else if (!bytes_skip(&p->rest, "/*")) {
            return (unsigned char)p->rest.data[0];
        } else if (!skip_past(p, "*/")) {
            fail(p, "the comment does not end");
        }
    }
    return END;
}

static bool take(struct parser *p, const char *token)
{
    return peek(p) != END && bytes_skip(&p->rest, token);
}

/* Takes a name or a number. The result may be empty. */
static struct bytes take_word(struct parser *p)
{
    struct bytes word = bytes_of(p->rest.data, 0);

    while (
        word.len < p->rest.len && word.data[word.len] != '\0' &&
        (isalnum((unsigned char)word.data[word.len]) || strchr("_-.", word.data[word.len]) != NULL))
        word.len++;
    p->rest = bytes_after(p->rest, word.len);
    return word;
}

/* Takes what follows a backslash, and returns the byte that it stands for. */
static char take_escape(struct parser *p)
{
    static const struct {
        const char *text;
        char byte;
    } escapes[] = {{"n", '\n'}, {"r", '\r'}, {"t", '\t'}, {"\"", '"'}, {"\\", '\\'}};

    for (size_t i = 0; i < sizeof escapes / sizeof escapes[0]; i++) {
        if (bytes_skip(&p->rest, escapes[i].text))
            return escapes[i].byte;
    }
    fail(p, "this escape is not supported");
    return '\\';
}

/* Reads what follows the opening quote. As in Consul, a part such as ${A:-"b"} stays as it is, with any quotes and
 * backslashes. */
static json_t *read_string(struct parser *p)
{
    struct buffer out = {.max = SIZE_MAX / 2};
    json_t *string;
    size_t braces = 0;

    while (p->failure == NULL && (braces > 0 || !bytes_skip(&p->rest, "\""))) {
        char c = p->rest.len > 0 ? p->rest.data[0] : '\0';

        if (c == '\0' || c == '\n') {
            fail(p, "the string does not end in its line");
        } else if (braces == 0 && bytes_skip(&p->rest, "${")) {
            buffer_put_str(&out, "${");
            braces = 1;
        } else {
            p->rest = bytes_after(p->rest, 1);
            if (braces == 0 && c == '\\')
                c = take_escape(p);
            else if (braces > 0 && c == '{')
                braces++;
            else if (braces > 0 && c == '}')
                braces--;
            buffer_put(&out, bytes_of(&c, 1));
        }
    }
    string = out.len == 0 ? json_string("") : json_stringn(buffer_bytes(&out).data, out.len);
    if (string == NULL || out.has_failed)
        fail(p, "the string is not UTF-8, or memory has run out");
    buffer_fini(&out);
    return string;
}

/* Reads true, false or a number. Integers are written as in C, so 010 is 8. */
static json_t *read_word(struct parser *p)
{
    struct bytes word = take_word(p);
    char text[64];
    char *end;
    long long integer;
    double real;

    if (bytes_equal_str(word, "true") || bytes_equal_str(word, "false"))
        return json_boolean(word.data[0] == 't');
    if (word.len == 0 || word.len >= sizeof text ||
        !(isdigit((unsigned char)word.data[0]) || word.data[0] == '-'))
        return fail(p, "expected a value; a string needs double quotes");
    snprintf(text, sizeof text, "%.*s", BYTES_ARG(word));
    errno = 0;
    integer = strtoll(text, &end, 0);
    if (*end == '\0' && errno == 0)
        return json_integer(integer);
    real = strtod(text, &end);
    return *end == '\0' && strchr(text, '.') != NULL ? json_real(real) : fail(p, "invalid number");
}

/* --- lists and blocks ------------------------------------------------------------------------- */

static json_t *read_list(struct parser *p, unsigned depth)
{
    json_t *list = json_array();

    while (p->failure == NULL && !take(p, "]")) {
        if (json_array_append_new(list, read_value(p, depth)) != 0)
            fail(p, "invalid value");
        else if (!take(p, ",") && peek(p) != ']')
            fail(p, "expected ',' or ']'");
    }
    return list;
}

/* Takes over <value>. The blocks of a repeated key become an array. */
static void add_member(struct parser *p, json_t *object, const char *key, json_t *value)
{
    json_t *before = json_object_get(object, key);
    int result;

    if (before == NULL)
        result = json_object_set(object, key, value);
    else if (json_is_object(value) && json_is_object(before))
        result = json_object_set_new(object, key, json_pack("[O, O]", before, value));
    else if (json_is_object(value) && json_is_array(before))
        result = json_array_append(before, value);
    else
        result = -1;
    if (result != 0)
        fail(p, before != NULL ? "this key occurs twice" : "invalid value");
    json_decref(value);
}

/* Reads KEY = VALUE, KEY { ... } or KEY LABEL... { ... }. A label is read like the only key of a further block. */
static void read_member(struct parser *p, json_t *object, unsigned depth, bool is_label)
{
    json_auto_t *key = NULL;
    json_t *value;

    if (take(p, "\"")) {
        key = read_string(p);
    } else if (peek(p) == '_' || isalpha(peek(p))) {
        struct bytes word = take_word(p);

        key = json_stringn(word.data, word.len);
    }
    if (key == NULL || depth > HCL_DEPTH_MAX) {
        fail(p, key != NULL ? "the nesting is too deep"
                : is_label  ? "expected '=' or '{'"
                            : "expected a key");
        return;
    }
    if (peek(p) == '{' || (!is_label && take(p, "="))) {
        value = read_value(p, depth);
    } else {
        value = json_object();
        read_member(p, value, depth + 1, true);
    }
    add_member(p, object, json_string_value(key), value);
}

/* Reads members up to the byte <end>, which stays. */
static json_t *read_members(struct parser *p, unsigned depth, int end)
{
    json_t *object = json_object();

    while (p->failure == NULL && peek(p) != end) {
        if (peek(p) == END)
            fail(p, "expected '}'");
        else
            read_member(p, object, depth, false);
        take(p, ",");
    }
    return object;
}

/* After a failure, the result may be incomplete or NULL. */
static json_t *read_value(struct parser *p, unsigned depth)
{
    json_t *block;

    if (depth >= HCL_DEPTH_MAX)
        return fail(p, "the nesting is too deep");
    if (take(p, "\""))
        return read_string(p);
    if (take(p, "["))
        return read_list(p, depth + 1);
    if (take(p, "<<"))
        return fail(p, "a heredoc is not supported; use a string in double quotes");
    if (!take(p, "{"))
        return read_word(p);
    block = read_members(p, depth + 1, '}');
    take(p, "}");
    return block;
}

json_t *hcl_read(struct bytes text, json_error_t *error)
{
    struct parser p = {.text = text, .rest = text};
    json_t *document = read_members(&p, 0, END);

    if (document == NULL)
        fail(&p, "out of memory");
    if (p.failure == NULL)
        return document;
    error->line = 1;
    for (size_t i = 0; i < p.failed_at; i++)
        error->line += text.data[i] == '\n';
    snprintf(error->text, sizeof error->text, "%s", p.failure);
    json_decref(document);
    return NULL;
}
