#include "cli/query/daemon_url.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* An option or a variable that contains addresses. */
struct source {
    const char *name;
    const char *kind;
    uint16_t port; /* for addresses without a scheme */
};

static const struct source lookupd_option = {"--lookupd", "a lookup daemon", 4161};
static const struct source lookupd_variable = {DAEMON_URL_VARIABLE, "a lookup daemon", 4161};
static const struct source http_option = {"--http", "a monitoring port", 8222};

/* The result has no '/' at its end. Free it with free(). */
static char *write_url(const struct url *url, struct bytes login)
{
    bool is_v6 = strchr(url->host, ':') != NULL;
    struct bytes path = url->path;
    struct buffer text = {.max = SIZE_MAX};

    while (bytes_end_with(path, "/"))
        path.len--;
    buffer_printf(&text, "%s://%.*s%s%s%s",
                  bytes_equal_nocase(url->scheme, "https") ? "https" : "http", BYTES_ARG(login),
                  is_v6 ? "[" : "", url->host, is_v6 ? "]" : "");
    if (url->port != 0)
        buffer_printf(&text, ":%u", url->port);
    buffer_put(&text, path);
    return buffer_finish(&text);
}

/* <url> is the valid result for <text>. */
static bool fill_url(struct daemon_url *out, struct url *url, const char *text, uint16_t port)
{
    const char *login = url->has_user ? url->user.data : url->address.data;
    uint64_t number;

    if (strspn(text, "0123456789") == strlen(text)) { /* only a port */
        if (!bytes_to_u64(bytes_of_str(text), UINT16_MAX, &number))
            return false;
        snprintf(url->host, sizeof url->host, "127.0.0.1");
        url->port = (uint16_t)number;
    }
    if (*url->host == '\0' || !bytes_is_word(bytes_of_str(text)) ||
        strpbrk(url->path.data, "?#") != NULL ||
        (url->scheme.len > 0 && !bytes_equal_nocase(url->scheme, "http") &&
         !bytes_equal_nocase(url->scheme, "https")))
        return false;
    if (url->scheme.len == 0 && url->port == 0)
        url->port = port;
    out->base = write_url(url, bytes_of(login, (size_t)(url->address.data - login)));
    out->shown = write_url(url, bytes_of_str(""));
    return out->base != NULL && out->shown != NULL;
}

/* Adds the address <text>, which <rest> follows in the list. */
static bool add_url(struct daemon_urls *urls, const char *text, const char *rest,
                    const struct source *source, struct args_error *error)
{
    struct url url;
    bool is_valid = url_parse(bytes_of_str(text), URL_WITH_PATH, &url);

    if (url_is_cut(text, rest)) {
        return args_fail(
            error, "%s: begin each address with http://, and write %%2C for a comma in a password",
            source->name);
    }
    if (!url_decode(url.user, NULL) || !url_decode(url.password, NULL))
        return args_fail(error, "cannot read a URL of %s: %s", source->name, URL_BAD_ESCAPE);
    /* Do not show the address: it may be a user and a password without a host. */
    return (is_valid && fill_url(&urls->items[urls->count++], &url, text, source->port)) ||
           args_fail(error,
                     "%s: cannot read the address of %s; write host, host:port or http://host:port",
                     source->name, source->kind);
}

static bool read_urls(struct daemon_urls *urls, const char *rest, const struct source *source,
                      struct args_error *error)
{
    bool is_read = true;

    *urls = (struct daemon_urls){.count = 0};
    while (is_read && *(rest += strspn(rest, ", \t")) != '\0' &&
           urls->count < DAEMON_URL_COUNT_MAX) {
        char *url = bytes_dup(bytes_trim(bytes_of(rest, strcspn(rest, ","))));

        rest += strcspn(rest, ",");
        is_read = url != NULL ? add_url(urls, url, rest, source, error)
                              : args_fail(error, "out of memory");
        free(url);
    }
    if (is_read && (urls->count == 0 || *rest != '\0'))
        is_read = args_fail(error, "%s needs 1 to %d addresses, separated by commas", source->name,
                            DAEMON_URL_COUNT_MAX);
    if (!is_read)
        daemon_urls_free(urls);
    return is_read;
}

bool daemon_urls_read(struct daemon_urls *urls, const char *option, const char *variable,
                      struct args_error *error)
{
    bool has_variable = variable != NULL && *variable != '\0';

    if (option != NULL)
        return read_urls(urls, option, &lookupd_option, error);
    return read_urls(urls, has_variable ? variable : DAEMON_URL_DEFAULT, &lookupd_variable, error);
}

bool daemon_urls_read_http(struct daemon_urls *urls, const char *option, struct args_error *error)
{
    return read_urls(urls, option, &http_option, error);
}

void daemon_urls_free(struct daemon_urls *urls)
{
    for (size_t i = 0; i < urls->count; i++) {
        free(urls->items[i].base);
        free(urls->items[i].shown);
    }
    *urls = (struct daemon_urls){.count = 0};
}
