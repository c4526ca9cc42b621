#include "lib/base/ip_network.h"

#include "lib/base/text.h"

#include <arpa/inet.h>
#include <ctype.h>

bool ip_is_host_name(struct bytes text)
{
    constexpr size_t name_bytes_max = 253;
    constexpr size_t label_bytes_max = 63;
    size_t label = 0;

    if (text.len == 0 || text.len > name_bytes_max || text.data[0] == '-')
        return false;
    for (size_t i = 0; i < text.len; i++) {
        char c = text.data[i];

        if (c == '.' ? label == 0 : !isalnum((unsigned char)c) && c != '-' && c != '_')
            return false;
        label = c == '.' ? 0 : label + 1;
        if (label > label_bytes_max)
            return false;
    }
    return label > 0;
}

size_t ip_parse(struct bytes text, unsigned char out[IPV6_BYTES])
{
    char terminated[INET6_ADDRSTRLEN];

    if (!text_copy(text, terminated, sizeof terminated))
        return 0;
    if (inet_pton(AF_INET, terminated, out) == 1)
        return IPV4_BYTES;
    return inet_pton(AF_INET6, terminated, out) == 1 ? IPV6_BYTES : 0;
}

/* Returns the number of bytes of the address, or 0 if <text> is no network. */
static size_t parse_network(struct bytes text, unsigned char ip[IPV6_BYTES], uint64_t *bits)
{
    size_t text_len = text.len;
    struct bytes address = bytes_take_until(&text, '/');
    size_t len = ip_parse(address, ip);

    *bits = len * 8;
    return address.len == text_len || bytes_to_u64(text, len * 8, bits) ? len : 0;
}

const char *ip_network_check(const char *network)
{
    unsigned char ip[IPV6_BYTES];
    uint64_t bits;

    return parse_network(bytes_of_str(network), ip, &bits) != 0
               ? NULL
               : "expected an IP address, or a network such as \"10.0.0.0/8\"";
}

bool ip_networks_contain(const char *networks, const char *ip)
{
    unsigned char address[IPV6_BYTES], network[IPV6_BYTES];
    size_t len = ip_parse(bytes_of(ip, strcspn(ip, "%")), address);
    uint64_t bits;

    for (struct bytes rest = bytes_of_str(networks); len > 0 && rest.len > 0;) {
        if (parse_network(bytes_take_until(&rest, ' '), network, &bits) == len &&
            memcmp(address, network, bits / 8) == 0 &&
            (bits % 8 == 0 || (address[bits / 8] ^ network[bits / 8]) >> (8 - bits % 8) == 0))
            return true;
    }
    return false;
}
