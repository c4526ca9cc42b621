#include "lib/nats/route_url.h"

#include <stdio.h>

#define PORT_MAX 65535

/* Returns the rest of <text> after <mark>, or all of it if there is no <mark>. */
static struct bytes after_mark(struct bytes text, const char *mark)
{
    const char *at = memmem(text.data, text.len, mark, strlen(mark));

    return at == NULL ? text : bytes_after(text, (size_t)(at - text.data) + strlen(mark));
}

static struct bytes text_before(struct bytes text, char mark)
{
    return bytes_take_until(&text, mark);
}

/* Splits "[v6]:port", "host:port", "host" or a bare IPv6 address. */
static void split_host_port(struct bytes text, struct bytes *host, struct bytes *port)
{
    *port = bytes_of("", 0);
    if (text.len > 0 && text.data[0] == '[') {
        *host = text_before(bytes_after(text, 1), ']');
        if (text.len > host->len + 3)
            *port = bytes_after(text, host->len + 3);
        return;
    }
    *host = text_before(text, ':');
    if (host->len < text.len)
        *port = bytes_after(text, host->len + 1);
    if (memchr(port->data, ':', port->len) != NULL) {
        *host = text;
        *port = bytes_of("", 0);
    }
}

bool route_url_read(struct bytes text, uint16_t default_port, struct route_url *out)
{
    uint64_t number = default_port;
    struct bytes host;
    struct bytes port;

    text = after_mark(text_before(after_mark(text, "://"), '/'), "@");
    split_host_port(text, &host, &port);
    if (host.len == 0 || host.len > ROUTE_URL_HOST_MAX)
        return false;
    if (port.len > 0 && !bytes_to_u64(port, PORT_MAX, &number))
        return false;
    if (number == 0)
        return false;
    *out = (struct route_url){.port = (uint16_t)number};
    memcpy(out->host, host.data, host.len);
    return true;
}

void route_url_write(const char *host, uint16_t port, char out[ROUTE_URL_SIZE])
{
    bool is_v6 = strchr(host, ':') != NULL;

    snprintf(out, ROUTE_URL_SIZE, "nats-route://%s%.*s%s:%u/", is_v6 ? "[" : "", ROUTE_URL_HOST_MAX,
             host, is_v6 ? "]" : "", port);
}
