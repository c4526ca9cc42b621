/* api_clients: two clients of a lookup daemon's HTTP API. One guesses passwords, the other one knows its own.
 *
 * They have different addresses: the daemon limits wrong passwords of each address. "run" configures the user "admin".
 *
 * Threads  The main thread. The client that knows its password has a thread of its own. */
#ifndef NATTER_TESTS_BENCH_API_CLIENTS_H
#define NATTER_TESTS_BENCH_API_CLIENTS_H

#include <stdint.h>

#include "cli/load/histogram.h"

/* Guesses passwords of "admin" and of users that do not exist, as fast as possible. Counts those that the daemon has
 * checked. Others are refused with status 429. */
__attribute__((noreturn)) void api_guess_passwords(unsigned port, _Atomic uint64_t *checked);

/* A client that sends API_RATE requests a second. The first one is its login. Fails if a request is refused. */
#define API_RATE 20
struct api_client;
struct api_client *api_client_start(unsigned port);

/* Writes how long each answer took since the request was due. */
void api_client_stop(struct api_client *client, struct histogram *latency);

#endif
