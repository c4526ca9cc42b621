#include "lib/settings/settings_url.h"

#include "lib/base/text.h"
#include "lib/base/url.h"
#include "lib/base/utf8.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* --- parsing --- */

static const char *read_user(const struct url *url, struct settings_url *out)
{
    static_assert(sizeof out->user > SETTINGS_URL_BYTES_MAX &&
                  sizeof out->password > SETTINGS_URL_BYTES_MAX);
    out->has_user = true;
    out->has_password = url->has_password;
    if (url->user.len == 0)
        return "there is no user before '@'";
    if (!url_decode(url->user, out->user))
        return "the user contains an invalid '%'; write it as %25";
    if (!url_decode(url->password, out->password))
        return "the password contains an invalid '%'; write it as %25";
    if (!utf8_is_valid(bytes_of_str(out->user)) || !utf8_is_valid(bytes_of_str(out->password)))
        return "user and password must be valid UTF-8";
    return NULL;
}

/* Does not pass on the messages of address_parse(): they quote the text, which may be part of a password. */
static const char *read_address(struct bytes text, struct settings_url *out)
{
    struct net_error error;

    if (text.len == 0)
        return "the URL has no host";
    if (!address_parse(text, SETTINGS_URL_PORT_NONE, &out->address, &error))
        return "the URL must end with a host and a port up to 65535";
    return NULL;
}

const char *settings_url_read(struct bytes text, struct settings_url *out)
{
    struct url url;
    const char *problem = NULL;

    *out = (struct settings_url){.address.port = SETTINGS_URL_PORT_NONE};
    static_assert(SETTINGS_URL_BYTES_MAX == 1023, "the message below says so");
    if (text.len > SETTINGS_URL_BYTES_MAX)
        return "the URL is longer than 1023 bytes";
    url_parse(text, URL_WITH_PATH,
              &url); /* an address to listen at may also be a port, or have port 0 */
    if (bytes_equal_nocase(url.scheme, "http") || bytes_equal_nocase(url.scheme, "https"))
        return "the URL must start with nats-route:// or nats://, and name the port for nodes "
               "(4160 for a lookup daemon), not the HTTP port";
    if ((url.scheme.len > 0 || bytes_start_with(text, bytes_of_str("://"))) &&
        !bytes_equal_nocase(url.scheme, "nats-route") && !bytes_equal_nocase(url.scheme, "nats"))
        return "the URL must start with nats-route:// or nats://";
    if (memchr(url.path.data, '@', url.path.len) != NULL)
        return "in a user or password, write '/' as %2F, '?' as %3F and '#' as %23";
    if (url.path.len > 0 && !bytes_equal_str(url.path, "/"))
        return "remove the text after the port";
    if (url.has_user)
        problem = read_user(&url, out);
    return problem != NULL ? problem : read_address(url.address, out);
}

/* --- servers to connect to --- */

void seed_url_free(struct seed_url *url)
{
    free(url->host);
    free(url->user);
    free(url->password);
    free(url->path);
    *url = (struct seed_url){0};
}

static bool seed_url_copy(const struct seed_url *from, struct seed_url *to)
{
    *to = (struct seed_url){.port = from->port};
    if (text_dup(from->host, &to->host) && text_dup(from->user, &to->user) &&
        text_dup(from->password, &to->password) && text_dup(from->path, &to->path))
        return true;
    seed_url_free(to);
    return false;
}

const char *seed_url_read(struct bytes text, int64_t default_port, struct seed_url *out)
{
    struct settings_url read;
    const char *problem = settings_url_read(text, &read);
    struct seed_url parts;

    if (problem != NULL)
        return problem;
    if (read.address.host[0] == '\0')
        return "the URL has no host";
    if (read.address.port == SETTINGS_URL_PORT_NONE && default_port > 0)
        read.address.port = (int)default_port;
    if (read.address.port == SETTINGS_URL_PORT_NONE)
        return "the URL has no port";
    if (read.address.port <= 0)
        return "the port must be from 1 to 65535";
    parts = (struct seed_url){.host = read.address.host,
                              .port = (uint16_t)read.address.port,
                              .user = read.has_user ? read.user : NULL,
                              .password = read.has_user ? read.password : NULL};
    return seed_url_copy(&parts, out) ? NULL : "out of memory";
}

bool seed_url_is_equal(const struct seed_url *a, const struct seed_url *b)
{
    return a->port == b->port && text_equal(a->host, b->host) && text_equal(a->user, b->user) &&
           text_equal(a->password, b->password) && text_equal(a->path, b->path);
}

void seed_url_show(const struct seed_url *url, char *out, size_t size)
{
    char address[ADDRESS_URL_SIZE];
    bool has_password = url->password != NULL && url->password[0] != '\0';

    address_to_url(url->host, url->port, address);
    if (url->user == NULL)
        snprintf(out, size, "nats-route://%s", address);
    else if (has_password)
        snprintf(out, size, "nats-route://%s:***@%s", url->user, address);
    else /* the user may be a token */
        snprintf(out, size, "nats-route://***@%s", address);
}

/* --- lists --- */

bool seeds_add(struct seed_list *list, const struct seed_url *url)
{
    size_t count = (size_t)list->count;
    struct seed_url *items = realloc(list->items, (count + 1) * sizeof *items);

    if (items == NULL)
        return false;
    items[count] = *url;
    list->items = items;
    list->count++;
    return true;
}

bool seeds_copy(struct seed_list *to, const struct seed_list *from)
{
    for (int64_t i = 0; i < from->count; i++) {
        struct seed_url copy;

        if (!seed_url_copy(&from->items[i], &copy))
            return false;
        if (!seeds_add(to, &copy)) {
            seed_url_free(&copy);
            return false;
        }
    }
    return true;
}

bool seeds_are_equal(const struct seed_list *a, const struct seed_list *b)
{
    bool are_equal = a->count == b->count;

    for (int64_t i = 0; are_equal && i < a->count; i++)
        are_equal = seed_url_is_equal(&a->items[i], &b->items[i]);
    return are_equal;
}

void seeds_show(const struct seed_list *list, char *out, size_t size)
{
    size_t len = 1;

    snprintf(out, size, "[");
    for (int64_t i = 0; i < list->count && len < size; i++) {
        char url[SETTINGS_URL_BYTES_MAX + 1];

        seed_url_show(&list->items[i], url, sizeof url);
        len += (size_t)snprintf(out + len, size - len, "%s\"%s\"", i == 0 ? "" : ", ", url);
    }
    if (len < size)
        snprintf(out + len, size - len, "]");
}

void seeds_clear(struct seed_list *list)
{
    for (int64_t i = 0; i < list->count; i++)
        seed_url_free(&list->items[i]);
    free(list->items);
    *list = (struct seed_list){0};
}
