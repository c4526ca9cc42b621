#include "lookupd/registry/catalog/zones.h"

#include "lib/base/ip_network.h"

#include <stdlib.h>

#define BITS_V4 32
#define BITS_V6 128
#define BITS_BEFORE_V4 (BITS_V6 - BITS_V4) /* the fixed part of an IPv4 address in its IPv6 form */

/* Reads an address into its IPv6 form. *is_v4 is set if it was written as IPv4. */
static bool read_address(struct bytes text, uint8_t out[16], bool *is_v4)
{
    static const uint8_t v4_prefix[12] = {[10] = 0xff, [11] = 0xff};
    size_t len = ip_parse(text, out);

    *is_v4 = len == IPV4_BYTES;
    if (*is_v4) {
        memcpy(out + sizeof v4_prefix, out, IPV4_BYTES);
        memcpy(out, v4_prefix, sizeof v4_prefix);
    }
    return len > 0;
}

/* Whether the first <bits> bits are equal. */
static bool has_prefix(const uint8_t address[16], const uint8_t prefix[16], unsigned bits)
{
    unsigned whole = bits / 8;
    unsigned rest = bits % 8;

    if (memcmp(address, prefix, whole) != 0)
        return false;
    return rest == 0 || (address[whole] ^ prefix[whole]) >> (8 - rest) == 0;
}

static bool has_bits_after(const uint8_t address[16], unsigned bits)
{
    for (unsigned i = bits; i < BITS_V6; i++) {
        if ((address[i / 8] >> (7 - i % 8) & 1) != 0)
            return true;
    }
    return false;
}

static bool read_network(struct bytes text, struct zone_network *out, const char **why)
{
    const char *slash = text.len == 0 ? NULL : memchr(text.data, '/', text.len);
    size_t address_len = slash == NULL ? text.len : (size_t)(slash - text.data);
    unsigned bits_before;
    uint64_t bits;
    bool is_v4;

    *why = "not an IP address or network";
    if (!read_address(bytes_of(text.data, address_len), out->address, &is_v4))
        return false;
    *why = "the prefix length after '/' is invalid";
    bits_before = is_v4 ? BITS_BEFORE_V4 : 0;
    bits = BITS_V6 - bits_before;
    if (slash != NULL && !bytes_to_u64(bytes_after(text, address_len + 1), bits, &bits))
        return false;
    out->bits = (uint8_t)(bits_before + bits);
    *why = "the address has bits set after the prefix";
    return !has_bits_after(out->address, out->bits);
}

bool zones_add(struct zones *zones, struct bytes network, const char *zone, const char **why)
{
    struct zone_network added = {.zone = zone};
    struct zone_network *bigger;
    size_t place = 0;

    if (!read_network(network, &added, why))
        return false;
    *why = "the network is listed twice";
    /* Longer prefixes come first, so zones_find() can return the first match. */
    for (; place < zones->count && zones->networks[place].bits >= added.bits; place++) {
        if (zones->networks[place].bits == added.bits &&
            memcmp(zones->networks[place].address, added.address, IPV6_BYTES) == 0)
            return false;
    }
    *why = "out of memory";
    bigger = realloc(zones->networks, (zones->count + 1) * sizeof *bigger);
    if (bigger == NULL)
        return false;
    memmove(bigger + place + 1, bigger + place, (zones->count - place) * sizeof *bigger);
    bigger[place] = added;
    zones->networks = bigger;
    zones->count++;
    *why = NULL;
    return true;
}

void zones_fini(struct zones *zones)
{
    free(zones->networks);
    *zones = (struct zones){.networks = NULL};
}

const char *zones_find(const struct zones *zones, const char *ip)
{
    uint8_t address[16];
    bool is_v4;

    if (!read_address(bytes_of(ip, strcspn(ip, "%")), address, &is_v4))
        return NULL;
    for (size_t i = 0; i < zones->count; i++) {
        if (has_prefix(address, zones->networks[i].address, zones->networks[i].bits))
            return zones->networks[i].zone;
    }
    return NULL;
}
