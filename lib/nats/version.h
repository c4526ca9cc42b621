/* version: the version of natter. */
#ifndef NATTER_LIB_NATS_VERSION_H
#define NATTER_LIB_NATS_VERSION_H

/* The only place to change for a release. CMake and deploy/release read this line, and deploy/helm/generate copies
 * the number into the chart and the manifests. */
#define NATTER_RELEASE "0.1.0"

/* The servers report this in INFO and in events. Clients and peers take it for a version of nats-server, and derive
 * from the number which features they may use. natter's servers recognize each other by "natter" in it. */
#define NATTER_VERSION "2.11.0-natter." NATTER_RELEASE

/* Reported as "go", which is the Go version in nats-server. */
#define NATTER_LANGUAGE "c17"

#endif
