#include "lib/net/http/authorization.h"

#include <criterion/criterion.h>

static struct http_credentials found;

/* Reads the credentials of a request with up to two such headers; NULL: without it. */
static enum http_credentials_kind read_headers(const char *first, const char *second)
{
    struct http_request request = {.headers = {{bytes_of_str("Host"), bytes_of_str("a")}},
                                   .header_count = 1};

    if (first != NULL)
        request.headers[request.header_count++] =
            (struct http_header){bytes_of_str("authorization"), bytes_of_str(first)};
    if (second != NULL)
        request.headers[request.header_count++] =
            (struct http_header){bytes_of_str("Authorization"), bytes_of_str(second)};
    http_authorization_read(&request, &found);
    return found.kind;
}

Test(http_authorization, reads_user_and_password)
{
    cr_expect_eq(read_headers("Basic YWRtaW46c2VzYW1l", NULL), HTTP_CREDENTIALS_PASSWORD);
    cr_expect_str_eq(found.user, "admin");
    cr_expect_str_eq(found.secret, "sesame");
    cr_expect_eq(read_headers("bAsIc   YTpiOmM=", NULL), HTTP_CREDENTIALS_PASSWORD);
    cr_expect_str_eq(found.user, "a");
    cr_expect_str_eq(found.secret, "b:c", "a password may contain colons");
}

Test(http_authorization, reads_a_token)
{
    cr_expect_eq(read_headers("Bearer 3f2a9c01", NULL), HTTP_CREDENTIALS_TOKEN);
    cr_expect_str_eq(found.secret, "3f2a9c01");
    cr_expect_eq(read_headers("Basic M2YyYTljMDE6", NULL), HTTP_CREDENTIALS_TOKEN);
    cr_expect_str_eq(found.secret, "3f2a9c01");
}

Test(http_authorization, request_without_the_header_has_no_credentials)
{
    cr_expect_eq(read_headers(NULL, NULL), HTTP_CREDENTIALS_NONE);
}

Test(http_authorization, invalid_headers_are_reported)
{
    static const char *const invalid[] = {
        "",
        "Basic",
        "Basic ",
        "Bearer ",
        "Bearer",
        "Basic Og==",            /* ":" */
        "Basic YWRtaW4=",        /* "admin" */
        "Basic YWRtaW46c2VzYW1", /* without padding */
        "Basic YWRtaW46c2VzYW1l!",
        "Basic YTpiAGM=", /* a NUL in the password */
        "Digest username=\"admin\"",
        "Basicx YWRtaW46c2VzYW1l",
    };

    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
        cr_expect_eq(read_headers(invalid[i], NULL), HTTP_CREDENTIALS_BAD, "%s", invalid[i]);
    cr_expect_eq(read_headers("Bearer a", "Bearer a"), HTTP_CREDENTIALS_BAD, "two headers");
}

Test(http_authorization, length_is_limited)
{
    char header[sizeof "Bearer " + HTTP_CREDENTIAL_MAX + 1] = "Bearer ";

    memset(header + 7, 'x', HTTP_CREDENTIAL_MAX);
    cr_expect_eq(read_headers(header, NULL), HTTP_CREDENTIALS_TOKEN);
    cr_expect_eq(strlen(found.secret), HTTP_CREDENTIAL_MAX);
    header[7 + HTTP_CREDENTIAL_MAX] = 'x';
    cr_expect_eq(read_headers(header, NULL), HTTP_CREDENTIALS_BAD);
}
