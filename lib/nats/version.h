/* version: the version that natter's servers report in INFO and in events.
 *
 * Clients and peers take it for a version of nats-server, and derive from the number which
 * features they may use. natter's servers recognize each other by "natter" in it. */
#ifndef NATTER_LIB_NATS_VERSION_H
#define NATTER_LIB_NATS_VERSION_H

#define NATTER_VERSION "2.11.0-natter.0.1.0"

/* Reported as "go", which is the Go version in nats-server. */
#define NATTER_LANGUAGE "c17"

#endif
