#include "lib/nats/route_url.h"

#include "lib/base/url.h"

#include <stdio.h>

bool route_url_read(struct bytes text, uint16_t default_port, struct route_url *out)
{
    struct url url;

    static_assert(sizeof out->host == sizeof url.host);
    if (!url_parse(text, URL_WITH_PATH, &url) || *url.host == '\0' || url.port + default_port == 0)
        return false;
    out->port = url.port != 0 ? url.port : default_port;
    memcpy(out->host, url.host, sizeof url.host);
    return true;
}

void route_url_write(const char *host, uint16_t port, char out[ROUTE_URL_SIZE])
{
    char address[URL_ADDRESS_SIZE];

    url_write_address(address, host, port);
    snprintf(out, ROUTE_URL_SIZE, "nats-route://%s/", address);
}
