/* broker: a server under load: its address, and how to connect to it.
 *
 * Threads  Any. */
#ifndef NATTER_CLI_LOAD_BROKER_H
#define NATTER_CLI_LOAD_BROKER_H

#include <netinet/in.h>
#include <stdint.h>
#include <sys/types.h>

#include "cli/load/protocol.h"
#include "cli/load/tls.h"
#include "lib/nats/nats_client.h"

struct load_broker {
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } at;
    pid_t pid;                            /* to measure its CPU time; 0: unknown */
    const struct load_protocol *protocol; /* NULL: NATS */
    const struct tls_trust *trust;        /* NULL: no TLS */
    const struct nats_login *login;       /* NULL: none */
};

/* User and system time of all threads that the broker ever had; 0: its pid is unknown. */
uint64_t broker_cpu_ns(const struct load_broker *broker);

#endif
