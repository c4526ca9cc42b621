#include "cli/client/server_url.h"

#include <stdio.h>

const char *server_url_address(const char *url)
{
    const char *at = strrchr(url, '@');
    const char *scheme_end = strstr(url, "://");

    if (at != NULL)
        return at + 1;
    return scheme_end != NULL ? scheme_end + 3 : url;
}

bool server_url_is_cut(const char *url, const char *rest)
{
    const char *at = strchr(rest, '@');
    const char *scheme_end = strstr(rest, "://");

    return strchr(url, '@') == NULL && at != NULL && (scheme_end == NULL || at < scheme_end);
}

bool server_url_parse(struct server_url *out, const char *url)
{
    const char *address = server_url_address(url);
    bool is_bracketed = *address == '[';
    const char *host = address + (is_bracketed ? 1 : 0);
    size_t host_len = strcspn(host, is_bracketed ? "]" : ":/");
    const char *rest = host + host_len;
    size_t port_len;

    out->login = bytes_of(url, (size_t)(address - url));
    if (is_bracketed && *rest == ']')
        rest++;
    rest += *rest == ':';
    port_len = strcspn(rest, "/");
    if (host_len == 0 || host_len >= sizeof out->host || port_len >= sizeof out->port)
        return false;
    snprintf(out->host, sizeof out->host, "%.*s", (int)host_len, host);
    snprintf(out->port, sizeof out->port, "%.*s", (int)port_len, rest);
    if (port_len == 0)
        snprintf(out->port, sizeof out->port, "%s", SERVER_URL_PORT);
    return true;
}

void server_url_write_address(char out[SERVER_URL_ADDRESS_SIZE], const char *host, const char *port)
{
    bool is_v6 = strchr(host, ':') != NULL;

    snprintf(out, SERVER_URL_ADDRESS_SIZE, "%s%s%s:%s", is_v6 ? "[" : "", host, is_v6 ? "]" : "",
             port);
}
