/* version: the version of natter. */
#ifndef NATTER_LIB_NATS_VERSION_H
#define NATTER_LIB_NATS_VERSION_H

#include <stdbool.h>
#include <stdint.h>

/* The only place to change for a release. CMake and deploy/release read this line, and deploy/helm/generate copies
 * the number into the chart and the manifests. */
#define NATTER_RELEASE "1.2.0"

/* The servers report this in INFO and in events. Clients and peers take it for a version of nats-server, and derive
 * from the number which features they may use. */
#define NATTER_VERSION "2.11.0-natter." NATTER_RELEASE

/* The version of all lines that only natter's servers exchange: "natter_proto" in INFO, and in the CONNECT of a leaf
 * node. A node treats a server with another number like a nats-server, so an upgrade across two numbers loses stored
 * messages and waiting jobs. The number therefore stays the same until 2.0. "Compatibility and protocol extensions" in
 * docs/internals/cluster-protocol.md says how to extend the protocol instead. */
#define NATTER_PROTOCOL 1

/* Whether <natter_proto> is that of natter with another protocol. nats-servers have 0. */
static inline bool version_is_mismatch(int64_t natter_proto)
{
    return natter_proto != 0 && natter_proto != NATTER_PROTOCOL;
}

/* Reported as "go", which is the Go version in nats-server. */
#define NATTER_LANGUAGE "c23"

#endif
