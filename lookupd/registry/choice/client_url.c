#include "lookupd/registry/choice/client_url.h"

#include "lib/base/ip_network.h"
#include <assert.h>
#include <ctype.h>
#include <string.h>

#define PORT_MAX 65535

/* "[::1]", a host name or an IPv4 address. */
static bool is_host(struct bytes host)
{
    bool is_v6 = host.len > 2 && host.data[0] == '[' && host.data[host.len - 1] == ']';

    if (is_v6)
        host = bytes_of(host.data + 1, host.len - 2);
    for (size_t i = 0; i < host.len; i++) {
        unsigned char c = (unsigned char)host.data[i];

        if (!isalnum(c) && c != '.' && c != '-' && c != '_' && !(is_v6 && (c == ':' || c == '%')))
            return false;
    }
    return host.len > 0;
}

bool client_url_is_usable(const char *url)
{
    const char *colon = strrchr(url, ':');
    uint64_t port = 0;

    return colon != NULL && strlen(url) <= CLIENT_URL_MAX &&
           is_host(bytes_of(url, (size_t)(colon - url))) &&
           bytes_to_u64(bytes_of_str(colon + 1), PORT_MAX, &port) && port > 0;
}

size_t client_url_gather(const struct server_urls *urls, const char **out, size_t max)
{
    size_t count = 0;

    for (size_t i = 0; i < urls->count && i < CLIENT_URLS_LOOKED_AT && count < max; i++) {
        if (client_url_is_usable(urls->items[i]))
            out[count++] = urls->items[i];
    }
    return count;
}

struct bytes client_url_split(const char *url, uint16_t *port)
{
    const char *colon = strrchr(url, ':');
    size_t brackets = url[0] == '[' ? 1 : 0;
    uint64_t number = 0;

    assert(colon != NULL);
    (void)bytes_to_u64(bytes_of_str(colon + 1), PORT_MAX, &number);
    *port = (uint16_t)number;
    return bytes_of(url + brackets, (size_t)(colon - url) - 2 * brackets);
}

static bool read_ipv4(const char *url, uint8_t ip[16])
{
    uint16_t port;

    return ip_parse(client_url_split(url, &port), ip) == 4;
}

bool client_url_is_bridge(const char *url)
{
    uint8_t ip[16];

    return read_ipv4(url, ip) && ip[0] == 172 && ip[1] >= 17 && ip[1] <= 31 && ip[2] == 0 &&
           ip[3] == 1;
}

const char *client_url_find_ipv4(const struct server_urls *urls)
{
    const char *usable[CLIENT_URLS_LOOKED_AT];
    size_t count = client_url_gather(urls, usable, CLIENT_URLS_LOOKED_AT);
    uint8_t ip[16];

    for (size_t i = 0; i < count; i++) {
        if (read_ipv4(usable[i], ip) && ip[0] != 127 && !client_url_is_bridge(usable[i]))
            return usable[i];
    }
    return NULL;
}
