#include "lib/base/conf.h"

#include "lib/base/conf_lexer.h"
#include "lib/base/conf_tree.h"
#include "lib/base/text.h"
#include "lib/base/text_file.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

/* The state of one conf_read_...() call, shared by all files it includes. */
struct reader {
    struct conf *conf;
    struct conf_error *error;
    unsigned depth; /* current nesting of maps, arrays, includes and variables */
    unsigned files; /* files read so far */
    size_t values;  /* values in the tree so far */
    size_t bytes;   /* of files and variables so far */
    bool may_include;
    bool is_running; /* the server already runs, so it must not wait for a pipe */
    void (*on_file)(void *arg, const char *path); /* called for each file; or NULL */
    void *arg;
};

/* The map being read and the maps around it, in which variables are looked up. */
struct scope {
    struct conf_node *map;
    const struct scope *outer;
};

/* One text being parsed: a file, or the value of an environment variable. */
struct source {
    struct reader *reader;
    struct conf_lexer lx;
    bool is_environment;
};

static bool read_value(struct source *s, const struct scope *scope, struct conf_node **out);
static bool read_file(struct reader *r, const char *path, struct conf_lexer *from,
                      struct conf_place place, struct conf_node *map);

const char *conf_kind_name(enum conf_kind kind)
{
    static const char *const names[] = {
        [CONF_MAP] = "a map",          [CONF_ARRAY] = "an array",   [CONF_STRING] = "a string",
        [CONF_INTEGER] = "an integer", [CONF_FLOAT] = "a fraction", [CONF_BOOL] = "a boolean",
    };

    return names[kind];
}

static bool fail_out_of_memory(struct source *s)
{
    return conf_lexer_fail(&s->lx, conf_lexer_place(&s->lx), "out of memory");
}

/* --- limits --- */

static bool enter_level(struct source *s)
{
    if (s->reader->depth == CONF_DEPTH_MAX) {
        return conf_lexer_fail(&s->lx, conf_lexer_place(&s->lx),
                               "maps, arrays, includes and variables are nested more than %d deep",
                               CONF_DEPTH_MAX);
    }
    s->reader->depth++;
    return true;
}

static bool count_values(struct source *s, size_t more)
{
    s->reader->values += more;
    if (s->reader->values > CONF_VALUES_MAX) {
        return conf_lexer_fail(&s->lx, conf_lexer_place(&s->lx),
                               "there are more than %d values in this configuration",
                               CONF_VALUES_MAX);
    }
    return true;
}

static bool count_bytes(struct reader *r, size_t more, struct conf_lexer *lx,
                        struct conf_place place)
{
    r->bytes += more;
    return r->bytes <= CONF_BYTES_MAX ||
           conf_lexer_fail(lx, place,
                           "with its includes and variables, the configuration is too large; the "
                           "limit is %u MiB",
                           CONF_BYTES_MAX >> 20);
}

/* The bytes of all keys and texts in <value>. Readers of the tree may copy them for each use of a variable. */
static size_t bytes_in(const struct conf_value *value)
{
    size_t bytes = value->text_len;

    for (const struct conf_value *member = value->first; member != NULL; member = member->next)
        bytes += (member->key != NULL ? strlen(member->key) : 0) + bytes_in(member);
    return bytes;
}

/* Creates a value with the current place. */
static struct conf_node *add_node_here(struct source *s, enum conf_kind kind)
{
    struct conf_node *node;

    if (!count_values(s, 1))
        return NULL;
    node = conf_tree_node(s->reader->conf, kind, conf_lexer_place(&s->lx));
    if (node == NULL)
        fail_out_of_memory(s);
    return node;
}

/* --- variables --- */

/* Parses <text>, the content of an environment variable, as one value. */
static bool read_environment_value(struct source *s, const char *text, struct conf_node **out)
{
    struct source inner = {.reader = s->reader, .is_environment = true};
    char *copy = conf_tree_copy(s->reader->conf, bytes_of_str(text));

    if (copy == NULL)
        return fail_out_of_memory(s);
    conf_lexer_init(&inner.lx, copy, strlen(copy), "the environment", s->reader->error);
    conf_lexer_skip_blanks(&inner.lx);
    if (conf_lexer_peek(&inner.lx) == CONF_LEXER_END)
        return conf_lexer_fail(&inner.lx, conf_lexer_place(&inner.lx), "it is empty");
    if (!read_value(&inner, NULL, out))
        return false;
    conf_lexer_skip_space(&inner.lx);
    if (conf_lexer_peek(&inner.lx) != CONF_LEXER_END)
        return conf_lexer_fail_here(
            &inner.lx, "expected a single value; put it in quotes if it contains spaces");
    return true;
}

/* <name> is the text after '$': "2b$11$..." is the rest of a bcrypt hash. */
static bool looks_like_password_hash(const char *name)
{
    const char *end = strchr(name, '$');

    return end != NULL && end > name && strchr(end + 1, '$') != NULL;
}

static bool find_in_environment(struct source *s, const char *name, struct conf_place place,
                                struct conf_node **out)
{
    const char *text = getenv(name);
    char message[sizeof s->reader->error->message];

    /* Do not show an unknown name: it may be an unquoted password that begins with '$'. */
    if (text == NULL) {
        return conf_lexer_fail(
            &s->lx, place,
            looks_like_password_hash(name)
                ? "this looks like a password hash but was read as a variable; put it in quotes"
                : "this variable is set neither above nor in the environment; if it is a string "
                  "that begins with $, put it in quotes");
    }
    if (!count_bytes(s->reader, strlen(text), &s->lx, place) || !enter_level(s))
        return false;
    if (!read_environment_value(s, text, out)) {
        if (s->is_environment) /* one variable refers to another: report only the first */
            return false;
        snprintf(message, sizeof message, "%s", s->reader->error->message);
        return conf_lexer_fail(&s->lx, place, "the environment variable '%.200s': %s", name,
                               message);
    }
    s->reader->depth--;
    return true;
}

/* Creates a new value equal to that of the variable <name>. Members of maps and arrays are shared, not copied. */
static bool read_variable(struct source *s, const struct scope *scope, struct bytes name,
                          struct conf_place place, struct conf_node **out)
{
    struct conf_node *found = NULL;
    struct conf_node *node;

    for (; scope != NULL && found == NULL; scope = scope->outer)
        found = conf_tree_find(s->reader->conf, scope->map, name);
    if (found == NULL) {
        char *text = conf_tree_copy(s->reader->conf, name);

        if (text == NULL)
            return fail_out_of_memory(s);
        if (!find_in_environment(s, text, place, out))
            return false;
        (*out)->value.place = place;
        return true;
    }
    found->value.used_as_variable = true;
    if (!count_values(s, found->weight) ||
        !count_bytes(s->reader, bytes_in(&found->value), &s->lx, place))
        return false;
    node = conf_tree_node(s->reader->conf, found->value.kind, place);
    if (node == NULL)
        return fail_out_of_memory(s);
    node->weight = found->weight;
    node->value.first = found->value.first;
    node->value.text = found->value.text;
    node->value.text_len = found->value.text_len;
    node->value.integer = found->value.integer;
    node->value.number = found->value.number;
    node->value.boolean = found->value.boolean;
    *out = node;
    return true;
}

/* --- values --- */

static bool read_scalar(struct source *s, const struct scope *scope, struct conf_node **out)
{
    struct conf_place place = conf_lexer_place(&s->lx);
    struct conf_scalar scalar;
    struct conf_node *node;

    if (!conf_lexer_scalar(&s->lx, &scalar))
        return false;
    if (scalar.is_variable)
        return read_variable(s, scope, scalar.text, place, out);
    node = add_node_here(s, scalar.kind);
    if (node == NULL)
        return false;
    node->value.place = place;
    node->value.text = conf_tree_copy(s->reader->conf, scalar.text);
    if (node->value.text == NULL)
        return fail_out_of_memory(s);
    node->value.text_len = scalar.text.len;
    node->value.integer = scalar.integer;
    node->value.number = scalar.number;
    node->value.boolean = scalar.boolean;
    *out = node;
    return true;
}

static bool read_array(struct source *s, const struct scope *scope, struct conf_node **out)
{
    struct conf_node *array = add_node_here(s, CONF_ARRAY);

    if (array == NULL)
        return false;
    conf_lexer_step(&s->lx);
    while (conf_lexer_next(&s->lx) != ']') {
        struct conf_node *element = NULL;
        int c;

        if (!read_value(s, scope, &element))
            return false;
        assert(element != NULL);
        if (!conf_tree_add(s->reader->conf, array, element))
            return fail_out_of_memory(s);
        c = conf_lexer_next_in_line(&s->lx);
        if (c == ',')
            conf_lexer_step(&s->lx);
        else if (c != ']' && !conf_is_newline(c))
            return conf_lexer_fail_here(&s->lx,
                                        "expected ',', ']' or a new line after an array element");
    }
    conf_lexer_step(&s->lx);
    *out = array;
    return true;
}

/* --- entries: a key and its value, or an include --- */

/* Include paths are relative to the directory of the including file, even if they begin with a slash. */
static char *resolve_include_path(struct conf *conf, const char *including, struct bytes path)
{
    const char *slash = strrchr(including, '/');
    size_t dir_len = slash == NULL ? 0 : (size_t)(slash - including) + 1;
    char *joined;

    while (path.len > 0 && path.data[0] == '/')
        path = bytes_after(path, 1);
    joined = conf_tree_alloc(conf, dir_len + path.len + 1);
    if (joined != NULL)
        *text_append(mempcpy(joined, including, dir_len), path) = '\0';
    return joined;
}

static bool read_include(struct source *s, const struct scope *scope)
{
    struct conf *conf = s->reader->conf;
    struct bytes path;
    struct conf_place place;
    struct conf_node *included;
    char *joined;

    conf_lexer_skip_blanks(&s->lx);
    place = conf_lexer_place(&s->lx);
    if (!conf_lexer_include_path(&s->lx, &path))
        return false;
    if (!s->reader->may_include)
        return conf_lexer_fail(&s->lx, place, "include is not allowed here");
    joined = resolve_include_path(conf, s->lx.file, path);
    included = add_node_here(s, CONF_MAP);
    if (joined == NULL || included == NULL)
        return joined == NULL ? fail_out_of_memory(s) : false;
    if (!enter_level(s) || !read_file(s->reader, joined, &s->lx, place, included))
        return false;
    s->reader->depth--;
    return conf_tree_merge(conf, scope->map, included) || fail_out_of_memory(s);
}

static bool is_include(struct source *s, struct bytes key)
{
    int c = conf_lexer_peek(&s->lx);

    return (isblank(c) || conf_is_newline(c)) && bytes_equal_nocase(key, "include");
}

/* Skips what separates a key from its value: blanks, newlines, and at most one '=' or ':'. At the
 * top level, the value must be on the same line as that sign. */
static void skip_separator(struct source *s, bool is_top)
{
    int c;

    conf_lexer_skip_space(&s->lx);
    c = conf_lexer_peek(&s->lx);
    if (c != '=' && c != ':')
        return;
    conf_lexer_step(&s->lx);
    if (is_top)
        conf_lexer_skip_blanks(&s->lx);
    else
        conf_lexer_skip_space(&s->lx);
}

static bool read_entry(struct source *s, const struct scope *scope, bool is_top)
{
    struct conf *conf = s->reader->conf;
    struct conf_place place = conf_lexer_place(&s->lx);
    bool may_be_text = s->lx.at > s->lx.line_start && strchr(",;}", s->lx.at[-1]) != NULL;
    struct bytes key;
    bool is_bare;
    struct conf_node *node = NULL;

    if (!conf_lexer_key(&s->lx, &key, &is_bare))
        return false;
    if (is_bare && is_include(s, key))
        return read_include(s, scope);
    skip_separator(s, is_top);
    if (conf_lexer_peek(&s->lx) == CONF_LEXER_END)
        return conf_lexer_fail(&s->lx, place, "expected a value for this key");
    if (!read_value(s, scope, &node))
        return false;
    assert(node != NULL);
    node->value.key = conf_tree_copy(conf, key);
    node->value.key_place = place;
    node->value.key_may_be_text = is_bare && may_be_text;
    if (node->value.key == NULL || !conf_tree_add(conf, scope->map, node))
        return fail_out_of_memory(s);
    return true;
}

/* Skips the ',', ';' or newline after an entry. A '}' or the end of the file is left for the caller. */
static bool finish_entry(struct source *s, bool is_top)
{
    int c = conf_lexer_next_in_line(&s->lx);

    if (c == '}' || (is_top && c == CONF_LEXER_END))
        return true;
    if (c != ',' && c != ';' && !conf_is_newline(c)) {
        return conf_lexer_fail_here(&s->lx,
                                    is_top ? "expected a new line or ',' after a top-level value"
                                           : "expected a new line, ',' or '}' after a value");
    }
    conf_lexer_step(&s->lx);
    return true;
}

static bool read_map(struct source *s, const struct scope *outer, struct conf_node **out)
{
    struct conf_place opened = conf_lexer_place(&s->lx);
    struct conf_node *map = add_node_here(s, CONF_MAP);
    struct scope scope = {map, outer};

    if (map == NULL)
        return false;
    conf_lexer_step(&s->lx);
    while (conf_lexer_next(&s->lx) != '}') {
        if (conf_lexer_peek(&s->lx) == CONF_LEXER_END)
            return conf_lexer_fail(&s->lx, opened, "this '{' is never closed");
        if (!read_entry(s, &scope, false) || !finish_entry(s, false))
            return false;
    }
    conf_lexer_step(&s->lx);
    *out = map;
    return true;
}

static bool read_value(struct source *s, const struct scope *scope, struct conf_node **out)
{
    int c = conf_lexer_peek(&s->lx);
    bool ok;

    if (conf_lexer_has_bare_function(&s->lx)) {
        return conf_lexer_fail(&s->lx, conf_lexer_place(&s->lx),
                               "a string with {{...}} needs quotes: \"orders.{{wildcard(1)}}\"");
    }
    if (c != '{' && c != '[')
        return read_scalar(s, scope, out);
    if (!enter_level(s))
        return false;
    ok = c == '{' ? read_map(s, scope, out) : read_array(s, scope, out);
    s->reader->depth--;
    return ok;
}

/* --- files --- */

/* Reads the entries of a file into <map>. Braces around the whole file are allowed, as in JSON,
 * and an unmatched brace at the top level is ignored. */
static bool read_entries(struct source *s, struct conf_node *map)
{
    struct scope scope = {map, NULL};
    char *nul = memchr(s->lx.at, '\0', (size_t)(s->lx.end - s->lx.at));

    if (nul != NULL) {
        while (s->lx.at < nul)
            conf_lexer_step(&s->lx);
        return conf_lexer_fail_here(&s->lx, "expected text");
    }
    for (int c; (c = conf_lexer_next(&s->lx)) != CONF_LEXER_END;) {
        if (c == '{' || c == '}')
            conf_lexer_step(&s->lx);
        else if (!read_entry(s, &scope, true) || !finish_entry(s, true))
            return false;
    }
    return true;
}

/* Reads the entries of <text> into <map>. The lexer changes its text, so it gets a copy. */
static bool read_text(struct reader *r, struct bytes text, const char *name, struct conf_node *map)
{
    char *copy = conf_tree_copy(r->conf, text);
    struct source s = {.reader = r, .lx.error = r->error};

    if (copy == NULL)
        return conf_lexer_fail(&s.lx, (struct conf_place){.file = name}, "out of memory");
    conf_lexer_init(&s.lx, copy, text.len, name, r->error);
    return read_entries(&s, map);
}

/* Reads the file at <path> into <map>. If it cannot be opened or read, the error points at
 * <place> in <from>, the text that includes it. */
static bool read_file(struct reader *r, const char *path, struct conf_lexer *from,
                      struct conf_place place, struct conf_node *map)
{
    TEXT_FILE_AUTO char *text = NULL;
    const char *reason;

    if (++r->files > CONF_FILES_MAX)
        return conf_lexer_fail(from, place, "more than %d files are included", CONF_FILES_MAX);
    if (r->on_file != NULL)
        r->on_file(r->arg, path);
    text = text_file_read(path, CONF_FILE_BYTES_MAX,
                          r->is_running ? TEXT_FILE_REGULAR : TEXT_FILE_ANY, &reason);
    if (text == NULL)
        return conf_lexer_fail(from, place, "cannot read '%.200s': %s", path, reason);
    return count_bytes(r, strlen(text), from, place) && read_text(r, bytes_of_str(text), path, map);
}

/* --- the public functions --- */

/* Makes a tree from *text or, if that is NULL, from the file at <path>. */
static struct conf *read_root(struct reader r, const char *path, const struct bytes *text,
                              struct conf_error *error)
{
    struct conf *conf = conf_tree_new();
    char *name =
        conf == NULL ? NULL : conf_tree_copy(conf, bytes_of_str(path == NULL ? "(text)" : path));
    struct conf_lexer nowhere = {.error = error};

    *error = (struct conf_error){.place.file = error->file_name};
    r.conf = conf;
    r.error = error;
    r.may_include = path != NULL;
    if (name == NULL) {
        snprintf(error->message, sizeof error->message, "out of memory");
    } else if (text != NULL
                   ? read_text(&r, *text, name, conf->root)
                   : read_file(&r, name, &nowhere, (struct conf_place){.file = name}, conf->root)) {
        table_fini(&conf->index);
        return conf;
    }
    conf_free(conf);
    return NULL;
}

struct conf *conf_read_file(const char *path, struct conf_error *error)
{
    return read_root((struct reader){0}, path, NULL, error);
}

struct conf *conf_read_file_again(const char *path, struct conf_error *error)
{
    return read_root((struct reader){.is_running = true}, path, NULL, error);
}

void conf_list_files(const char *path, void (*file)(void *arg, const char *path), void *arg)
{
    struct conf_error error;

    conf_free(read_root((struct reader){.is_running = true, .on_file = file, .arg = arg}, path,
                        NULL, &error));
}

struct conf *conf_read_text(struct bytes text, const char *name, struct conf_error *error)
{
    return read_root((struct reader){.files = 1}, name, &text, error);
}

const char *conf_shown_key(const struct conf_value *value)
{
    return value->key_may_be_text ? "***" : value->key;
}

const struct conf_value *conf_root(const struct conf *conf)
{
    return &conf->root->value;
}
