#include "lookupd/console/ui/ui.h"

#include "lookupd/console/ui/ui_files.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

static struct http_answer answer;

/* Returns whether the request is for the web UI. */
static bool ask(enum http_method method, const char *path, const char *known_etag)
{
    struct http_request request = {.method = method, .path = bytes_of_str(path)};

    if (known_etag != NULL) {
        request.headers[0] =
            (struct http_header){bytes_of_str("If-None-Match"), bytes_of_str(known_etag)};
        request.header_count = 1;
    }
    return ui_find_answer(&request, &answer);
}

Test(page, root_leads_to_the_web_ui)
{
    cr_assert(ask(HTTP_GET, "/", NULL));
    cr_expect_eq(answer.status, 303);
    cr_expect_str_eq(answer.fields, "Location: ui/\r\n");
    cr_assert(ask(HTTP_GET, "/ui", NULL));
    cr_expect_eq(answer.status, 303);
}

Test(page, other_paths_belong_to_the_api)
{
    cr_expect_not(ask(HTTP_GET, "/nodes", NULL));
    cr_expect_not(ask(HTTP_GET, "/u", NULL));
    cr_expect_not(ask(HTTP_GET, "/uid", NULL));
}

Test(page, files_have_types_and_a_strict_policy)
{
    cr_assert(ask(HTTP_GET, "/ui/", NULL));
    cr_expect_eq(answer.status, 200);
    cr_expect_str_eq(answer.content_type, "text/html; charset=utf-8");
    cr_expect_eq(memcmp(answer.body.data, "<!doctype html>", 15), 0);
    cr_expect_not_null(strstr(answer.fields, "Content-Security-Policy: default-src 'none'; "));

    cr_assert(ask(HTTP_HEAD, "/ui/app.js", NULL));
    cr_expect_eq(answer.status, 200);
    cr_expect_str_eq(answer.content_type, "text/javascript; charset=utf-8");
}

Test(page, unchanged_file_is_not_sent_again)
{
    const struct ui_file *file = &ui_files[0];
    char path[128];

    snprintf(path, sizeof path, "/ui/%s", file->name);
    cr_assert(ask(HTTP_GET, path, file->etag));
    cr_expect_eq(answer.status, 304);
    cr_expect_eq(answer.body.len, 0);
    cr_expect_not_null(strstr(answer.fields, file->etag));

    cr_assert(ask(HTTP_GET, path, "\"older\""));
    cr_expect_eq(answer.status, 200);
    cr_expect_eq(answer.body.len, file->len);
}

Test(page, unknown_files_and_other_methods_are_refused)
{
    cr_assert(ask(HTTP_GET, "/ui/../main.c", NULL));
    cr_expect_eq(answer.status, 404);
    cr_assert(ask(HTTP_POST, "/ui/", NULL));
    cr_expect_eq(answer.status, 405);
    cr_expect_str_eq(answer.allow, "GET, HEAD");
}
