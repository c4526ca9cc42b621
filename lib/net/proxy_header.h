/* proxy_header: the PROXY protocol, in which a load balancer sends the address of a client before the client's bytes.
 *
 * Reads version 1 (text) and version 2 (binary) of HAProxy's proxy-protocol.txt, for TCP over IPv4 and IPv6. It skips
 * the extensions (TLVs) of version 2. The header proves nothing: accept it only from trusted addresses.
 *
 * Threads  Any.
 * Memory   Allocates nothing. An incomplete header stays in the socket. The caller limits the time. */
#ifndef NATTER_LIB_NET_PROXY_HEADER_H
#define NATTER_LIB_NET_PROXY_HEADER_H

#include "lib/net/address.h"

#define PROXY_HEADER_BYTES_MAX 4096

enum proxy_header {
    PROXY_HEADER_CLIENT,  /* it names a client */
    PROXY_HEADER_LOCAL,   /* it names none, as in a health check: LOCAL or UNKNOWN */
    PROXY_HEADER_ABSENT,  /* the connection begins with other bytes */
    PROXY_HEADER_MORE,    /* the bytes so far do not decide */
    PROXY_HEADER_INVALID, /* also if it is too long, or names UDP or a Unix socket */
    PROXY_HEADER_ENDED    /* the connection has ended before its bytes decided */
};

/* Parses the first bytes of a connection. Sets *len to the length of a valid header, and otherwise to 0. Sets *client
 * for PROXY_HEADER_CLIENT. Never returns PROXY_HEADER_ENDED. */
enum proxy_header proxy_header_parse(struct bytes in, struct address_ip *client, size_t *len);

/* Takes a valid header out of the non-blocking socket <fd>, and no other byte. After PROXY_HEADER_MORE, the socket
 * becomes readable only when more has arrived; call again then. */
enum proxy_header proxy_header_read(int fd, struct address_ip *client);

#endif
