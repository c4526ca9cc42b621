/* protocols: the protocols of --protocol, as cli/load/protocol.h describes them.
 *
 * Threads  Any. */
#ifndef NATTER_TESTS_BENCH_PROTOCOLS_H
#define NATTER_TESTS_BENCH_PROTOCOLS_H

#include "cli/load/protocol.h"

enum protocol_number { PROTOCOL_NATS, PROTOCOL_REDIS, PROTOCOL_MQTT, PROTOCOL_COUNT };

/* The entry of NATS is NULL. */
extern const struct load_protocol *const protocols[PROTOCOL_COUNT];

#endif
