#include "lib/net/proxy_header.h"

#include "lib/base/ip_network.h"
#include "lib/net/tcp_socket.h"

#include <arpa/inet.h>
#include <errno.h>

#define V1_START "PROXY "
#define V1_BYTES_MAX 107
#define V2_START "\r\n\r\n\0\r\nQUIT\n"
#define V2_HEAD_BYTES 16 /* V2_START, the command, the family, and the length of the rest */

enum { V2_LOCAL = 0x20, V2_PROXY = 0x21 };
enum { V2_UNSPECIFIED = 0x00, V2_ANY_STREAM = 0x01, V2_TCP4 = 0x11, V2_TCP6 = 0x21 };

/* The text is the same as for a direct connection from that address. */
static enum proxy_header set_client(struct address_ip *client, const unsigned char *ip,
                                    size_t ip_len, uint64_t port)
{
    struct sockaddr_in6 in6 = {.sin6_family = AF_INET6, .sin6_port = htons((uint16_t)port)};

    in6.sin6_addr.s6_addr[10] = in6.sin6_addr.s6_addr[11] = 0xff; /* maps an IPv4 address */
    memcpy(in6.sin6_addr.s6_addr + IPV6_BYTES - ip_len, ip, ip_len);
    address_of_socket((const struct sockaddr *)&in6, client);
    return PROXY_HEADER_CLIENT;
}

/* "PROXY TCP4 192.0.2.1 10.0.0.7 40000 4222", then CR LF. */
static enum proxy_header parse_text(struct bytes in, struct address_ip *client, size_t *len)
{
    const char *end = memmem(in.data, in.len < V1_BYTES_MAX ? in.len : V1_BYTES_MAX, "\r\n", 2);
    unsigned char ip[IPV6_BYTES], own_ip[IPV6_BYTES];
    uint64_t port, own_port;
    struct bytes line, family;
    size_t ip_len;

    if (end == NULL)
        return in.len < V1_BYTES_MAX ? PROXY_HEADER_MORE : PROXY_HEADER_INVALID;
    *len = (size_t)(end - in.data) + 2;
    line = bytes_after(bytes_of(in.data, *len - 2), strlen(V1_START));
    family = bytes_take_until(&line, ' ');
    if (bytes_equal_str(family, "UNKNOWN"))
        return PROXY_HEADER_LOCAL;
    ip_len = ip_parse(bytes_take_until(&line, ' '), ip);
    /* The balancer's own address may be of the other family: nginx sends that after set_real_ip_from. */
    if (ip_len == 0 || !bytes_equal_str(family, ip_len == IPV4_BYTES ? "TCP4" : "TCP6") ||
        ip_parse(bytes_take_until(&line, ' '), own_ip) == 0 ||
        !bytes_to_u64(bytes_take_until(&line, ' '), ADDRESS_PORT_MAX, &port) ||
        !bytes_to_u64(line, ADDRESS_PORT_MAX, &own_port))
        return PROXY_HEADER_INVALID;
    return set_client(client, ip, ip_len, port);
}

/* After the head come the client's address, the balancer's, and both ports. */
static enum proxy_header parse_binary(struct bytes in, struct address_ip *client, size_t *len)
{
    const unsigned char *head = (const unsigned char *)in.data;
    const unsigned char *port;
    size_t ip_len;

    if (in.len < V2_HEAD_BYTES)
        return PROXY_HEADER_MORE;
    *len = V2_HEAD_BYTES + (size_t)(head[14] << 8 | head[15]);
    if (*len > PROXY_HEADER_BYTES_MAX || (head[12] != V2_LOCAL && head[12] != V2_PROXY))
        return PROXY_HEADER_INVALID;
    if (in.len < *len)
        return PROXY_HEADER_MORE;
    if (head[12] == V2_LOCAL || head[13] == V2_UNSPECIFIED || head[13] == V2_ANY_STREAM)
        return PROXY_HEADER_LOCAL;
    ip_len = head[13] == V2_TCP4 ? IPV4_BYTES : head[13] == V2_TCP6 ? IPV6_BYTES : 0;
    if (ip_len == 0 || *len < V2_HEAD_BYTES + 2 * ip_len + 4)
        return PROXY_HEADER_INVALID;
    port = head + V2_HEAD_BYTES + 2 * ip_len;
    return set_client(client, head + V2_HEAD_BYTES, ip_len, (uint64_t)(port[0] << 8 | port[1]));
}

static bool may_start_with(struct bytes in, const char *start, size_t len)
{
    return memcmp(in.data, start, in.len < len ? in.len : len) == 0;
}

enum proxy_header proxy_header_parse(struct bytes in, struct address_ip *client, size_t *len)
{
    enum proxy_header header = PROXY_HEADER_ABSENT;

    if (may_start_with(in, V1_START, sizeof V1_START - 1))
        header = parse_text(in, client, len);
    else if (may_start_with(in, V2_START, sizeof V2_START - 1))
        header = parse_binary(in, client, len);
    if (header != PROXY_HEADER_CLIENT && header != PROXY_HEADER_LOCAL)
        *len = 0;
    return header;
}

enum proxy_header proxy_header_read(int fd, struct address_ip *client)
{
    char text[PROXY_HEADER_BYTES_MAX];
    /* Ask before looking: the last bytes may arrive together with the end. */
    bool has_ended = tcp_socket_has_peer_closed(fd);
    ssize_t n = recv(fd, text, sizeof text, MSG_PEEK);
    enum proxy_header header;
    int low_water_mark;
    size_t len;

    if (n <= 0)
        return n < 0 && errno == EAGAIN ? PROXY_HEADER_MORE : PROXY_HEADER_ENDED;
    header = proxy_header_parse(bytes_of(text, (size_t)n), client, &len);
    low_water_mark = header == PROXY_HEADER_MORE ? (int)n + 1 : 1;
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, &low_water_mark, sizeof low_water_mark);
    if (header == PROXY_HEADER_MORE && has_ended)
        return PROXY_HEADER_ENDED;
    return len == 0 || recv(fd, text, len, 0) == (ssize_t)len ? header : PROXY_HEADER_ENDED;
}
