#include "lib/nats/server_list.h"

#include "lib/base/ip_network.h"
#include "lib/base/secret.h"

#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

bool server_list_parse(const char *text, struct url *out)
{
    bool is_valid = url_parse(bytes_of_str(text), URL_WITHOUT_PATH, out);

    if (*out->host == '\0')
        snprintf(out->host, sizeof out->host, "localhost");
    if (out->port == 0)
        out->port = 4222;
    return is_valid;
}

static void free_server(struct server *server)
{
    secret_free(server->url);
    free(server->tls_name);
}

void server_list_fini(struct server_list *list)
{
    while (list->count > 0)
        free_server(&list->items[--list->count]);
}

/* Inserts a copy at a random place from <first_place> on. */
static bool insert_server(struct server_list *list, struct server server, size_t first_place)
{
    size_t at = list->count;

    server.url = strdup(server.url);
    server.tls_name = strdup(server.tls_name);
    if (list->count == SERVER_LIST_MAX || server.url == nullptr || server.tls_name == nullptr) {
        free_server(&server);
        return false;
    }
    if (first_place < at)
        at -= randombytes_uniform((uint32_t)(at - first_place) + 1);
    memmove(list->items + at + 1, list->items + at, (list->count++ - at) * sizeof server);
    list->items[at] = server;
    return true;
}

[[gnu::format(printf, 2, 3)]] static bool refuse(char *problem, const char *format, ...)
{
    va_list values;

    va_start(values, format);
    vsnprintf(problem, SERVER_LIST_PROBLEM_SIZE, format, values);
    va_end(values);
    return false;
}

static bool add_given(struct server_list *list, char *text, const char *rest, const char *source,
                      char *problem)
{
    size_t used = strlen(list->shown);
    bool is_cut = url_is_cut(text, rest);
    struct url url;
    bool is_valid = server_list_parse(text, &url);
    bool has_tls = bytes_equal_nocase(url.scheme, "tls");

    if (url.scheme.len == 0 && strstr(text, "://") != nullptr)
        return refuse(problem, "cannot read the server's URL: in a password '/' is written %%2F");
    if (url.scheme.len > 0 && !has_tls && !bytes_equal_nocase(url.scheme, "nats"))
        return refuse(problem, "%s supports nats:// and tls:// URLs, not %.*s://", source,
                      BYTES_ARG(url.scheme));
    if (!url_decode(url.user, nullptr) || !url_decode(url.password, nullptr))
        return refuse(problem, "cannot read the server's URL: %s", URL_BAD_ESCAPE);
    if (!is_valid) { /* do not show it: it may be a user and a password without a host */
        return refuse(
            problem,
            "cannot read the server's address; write host, host:port or nats://host:port%s",
            is_cut ? " " SERVER_LIST_COMMA_HINT : "");
    }
    list->has_user |= url.has_user;
    list->has_tls |= has_tls;
    snprintf(list->shown + used, sizeof list->shown - used, "%s%s", used > 0 ? ", " : "",
             is_cut ? SERVER_LIST_COMMA_HINT : url.address.data);
    return insert_server(list, (struct server){text, url.host, .is_cut = is_cut}, list->count) ||
           refuse(problem, "out of memory");
}

/* Returns <address> with the scheme and the credentials of <url>, or nullptr. */
static char *write_with_login(const char *url, struct bytes address)
{
    struct url parts;
    char *text;

    server_list_parse(url, &parts);
    return asprintf(&text, "%.*s%.*s", (int)(parts.address.data - url), url, BYTES_ARG(address)) < 0
               ? nullptr
               : text;
}

/* Gives each URL without credentials those of the first one that has some. False when out of memory. */
static bool share_login(struct server_list *list)
{
    const char *first = nullptr;
    struct url url;

    for (size_t i = 0; i < list->count && first == nullptr; i++) {
        server_list_parse(list->items[i].url, &url);
        first = url.has_user ? list->items[i].url : nullptr;
    }
    for (size_t i = 0; i < list->count && first != nullptr; i++) {
        char *text;

        server_list_parse(list->items[i].url, &url);
        if (url.has_user || list->items[i].is_cut)
            continue;
        if ((text = write_with_login(first, url.address)) == nullptr)
            return false;
        secret_free(list->items[i].url);
        list->items[i].url = text;
    }
    return true;
}

bool server_list_read(struct server_list *list, const char *text, const char *source,
                      char problem[SERVER_LIST_PROBLEM_SIZE])
{
    struct server_list read = {};
    char *copy = strdup(text);
    char *rest = copy;
    char *url = nullptr;
    bool is_read = true;

    if (copy == nullptr)
        return refuse(problem, "out of memory");
    while (is_read && (url = strtok_r(rest, ", \t", &rest)) != nullptr &&
           read.count < SERVER_LIST_GIVEN_MAX)
        is_read = add_given(&read, url, rest, source, problem);
    if (is_read && (read.count == 0 || url != nullptr))
        is_read = refuse(problem, "%s needs 1 to %zu addresses, separated by commas", source,
                         SERVER_LIST_GIVEN_MAX);
    is_read = is_read && (share_login(&read) || refuse(problem, "out of memory"));
    explicit_bzero(copy, strlen(text));
    free(copy);
    for (size_t i = 0; i < read.count; i++) {
        for (size_t k = 0; k < list->count; k++)
            read.items[i].has_refused |=
                list->items[k].has_refused && strcmp(list->items[k].url, read.items[i].url) == 0;
    }
    server_list_fini(is_read ? list : &read);
    if (is_read)
        *list = read;
    return is_read;
}

void server_list_shuffle(struct server_list *list, const struct server_list *from)
{
    for (size_t i = 0; i < from->count; i++)
        insert_server(list, from->items[i], 0);
}

void server_list_rotate(struct server_list *list)
{
    struct server first = list->items[0];

    memmove(list->items, list->items + 1, (list->count - 1) * sizeof first);
    list->items[list->count - 1] = first;
}

static bool is_ip_address(const char *host)
{
    return ip_parse(bytes_of_str(host), (uint8_t[16]){}) > 0;
}

static bool has_server(const struct server_list *list, const struct url *wanted)
{
    for (size_t i = 0; i < list->count; i++) {
        struct url url;

        server_list_parse(list->items[i].url, &url);
        if (url.port == wanted->port && strcmp(url.host, wanted->host) == 0)
            return true;
    }
    return false;
}

void server_list_learn(struct server_list *list, const struct server_urls *urls,
                       bool trusts_one_name)
{
    const struct server *first = &list->items[0];
    size_t kept = 1;

    if (urls->count == 0)
        return;
    for (size_t i = 1; i < list->count; i++) {
        if (list->items[i].is_advertised)
            free_server(&list->items[i]);
        else
            list->items[kept++] = list->items[i];
    }
    list->count = kept;
    for (size_t i = 0; i < urls->count && list->count < SERVER_LIST_MAX; i++) {
        struct server added = {.is_advertised = true};
        struct url url;

        if (!server_list_parse(urls->items[i], &url) || has_server(list, &url) ||
            (added.url = write_with_login(first->url, url.address)) == nullptr)
            continue;
        added.tls_name =
            !is_ip_address(first->tls_name) && (trusts_one_name || is_ip_address(url.host))
                ? first->tls_name
                : url.host;
        insert_server(list, added, kept);
        secret_free(added.url);
    }
}
