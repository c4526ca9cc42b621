#include "tests/unit/lookupd/api_request.h"

#include "lookupd/server/web.h"
#include "tests/unit/lookupd/fixture.h"

#include <assert.h>
#include <criterion/criterion.h>
#include <stdlib.h>

struct api_facts facts = {.modules = web_modules};
struct http_header ask_header;
struct api_caller ask_caller = {
    .login = LOGIN_RIGHT, .role = ROLE_OPERATOR, .name = "admin", .has_users = true};

static struct api_reply reply;
static char *text;

/* Removes the method from the front of the question, as in "POST /nodes/a/drain". */
static enum http_method take_method(const char **question)
{
    static const struct {
        const char *name;
        enum http_method method;
    } methods[] = {{"GET ", HTTP_GET},   {"HEAD ", HTTP_HEAD},     {"POST ", HTTP_POST},
                   {"PUT ", HTTP_PUT},   {"DELETE ", HTTP_DELETE}, {"OPTIONS ", HTTP_OPTIONS},
                   {"WHAT ", HTTP_OTHER}};

    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        if (strncmp(*question, methods[i].name, strlen(methods[i].name)) != 0)
            continue;
        *question += strlen(methods[i].name);
        return methods[i].method;
    }
    return HTTP_GET;
}

static struct http_request request_of(const char *question)
{
    struct http_request request = {.method = take_method(&question)};
    const char *query = strchr(question, '?');

    request.path =
        bytes_of(question, query == NULL ? strlen(question) : (size_t)(query - question));
    request.query = bytes_of_str(query == NULL ? "" : query + 1);
    return request;
}

static void drop_answer(void)
{
    buffer_fini(&reply.body);
    if (reply.later != NULL)
        api_later_free(reply.later);
    reply.later = NULL;
    free(reply.watch);
    reply.watch = NULL;
}

struct api_reply *ask(const char *question)
{
    struct http_request request = request_of(question);

    if (ask_header.name.len > 0)
        request.headers[request.header_count++] = ask_header;
    drop_answer();
    reply = (struct api_reply){.status = -1};
    buffer_init(&reply.body, API_ANSWER_MAX);
    facts.modules = web_modules;
    api_answer(&fixture.registry, &facts, &ask_caller, &request, &reply);
    buffer_check(&reply.body);
    fixture_check();
    return &reply;
}

const char *ask_text(const char *question)
{
    ask(question);
    free(text);
    text = bytes_dup(buffer_bytes(&reply.body));
    assert(text != NULL);
    return text;
}

static json_t *parse_json(const char *json, const char *whose)
{
    json_error_t error;
    json_t *value = json_loads(json, JSON_DECODE_ANY | JSON_REJECT_DUPLICATES, &error);

    cr_assert_not_null(value, "%s: %s: %s", whose, error.text, json);
    return value;
}

json_t *ask_json(const char *question)
{
    json_t *answer = parse_json(ask_text(question), question);

    cr_expect_str_eq(reply.content_type, "application/json");
    return answer;
}

/* Follows <path> into an object or array. */
static json_t *find_value(json_t *value, const char *path)
{
    char name[64];
    size_t len = strcspn(path, ".");

    assert(len < sizeof name);
    if (path[0] == '\0')
        return value;
    memcpy(name, path, len);
    name[len] = '\0';
    value = json_is_array(value) ? json_array_get(value, strtoul(name, NULL, 10))
                                 : json_object_get(value, name);
    return path[len] == '\0' || value == NULL ? value : find_value(value, path + len + 1);
}

static void expect_json(const char *question, json_t *actual, const char *json)
{
    json_t *expected = parse_json(json, "expected");
    char *shown = actual == NULL ? NULL : json_dumps(actual, JSON_COMPACT | JSON_ENCODE_ANY);

    cr_expect(json_equal(actual, expected), "%s: it is\n%s\nand not\n%s", question,
              shown == NULL ? "nothing" : shown, json);
    free(shown);
    json_decref(expected);
}

void expect_answer(const char *question, int status, const char *json)
{
    json_t *answer = ask_json(question);

    cr_expect_eq(reply.status, status, "%s: %d", question, reply.status);
    expect_json(question, answer, json);
    json_decref(answer);
}

void expect_part(const char *question, const char *path, const char *json)
{
    json_t *answer = ask_json(question);

    expect_json(question, find_value(answer, path), json);
    json_decref(answer);
}

/* Frees <answer>. */
static const char *show_part(json_t *answer, const char *path)
{
    json_t *part = find_value(answer, path);
    char *shown =
        part == NULL ? NULL : json_dumps(part, JSON_COMPACT | JSON_ENCODE_ANY | JSON_SORT_KEYS);
    const char *kept = text_of("%s", shown == NULL ? "nothing" : shown);

    free(shown);
    json_decref(answer);
    return kept;
}

const char *part_of(const char *question, const char *path)
{
    return show_part(ask_json(question), path);
}

const struct api_later *ask_later(void)
{
    cr_assert_not_null(reply.later);
    return reply.later;
}

const char *later_part(const char *question, const char *path)
{
    struct http_request request = request_of(question);
    struct api_later *later = reply.later;

    cr_assert(later != NULL && api_later_is_ready(later), "%s", question);
    api_answer_later(&fixture.registry, &facts, &request, later, &reply);
    free(text);
    text = bytes_dup(buffer_bytes(&reply.body));
    api_later_free(later);
    return show_part(parse_json(text, question), path);
}

void ask_fini(void)
{
    drop_answer();
    free(text);
    text = NULL;
}
