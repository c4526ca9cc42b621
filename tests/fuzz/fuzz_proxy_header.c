/* fuzz_proxy_header: any bytes as the start of a connection. Once some bytes decide, further ones change nothing. */
#include "lib/net/proxy_header.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct address_ip client;
    struct sockaddr_storage address;
    size_t len, part_len;
    enum proxy_header whole, part;

    if (size == 0)
        return 0;
    whole = proxy_header_parse(bytes_of((const char *)data, size), &client, &len);
    assert(len <= size && len <= PROXY_HEADER_BYTES_MAX);
    assert(whole != PROXY_HEADER_MORE || size < PROXY_HEADER_BYTES_MAX);
    assert(whole != PROXY_HEADER_CLIENT || address_to_socket(client.ip, 0, &address) > 0);
    part =
        proxy_header_parse(bytes_of((const char *)data, data[size - 1] % size), &client, &part_len);
    assert(part == PROXY_HEADER_MORE || (part == whole && part_len == len));
    return 0;
}
