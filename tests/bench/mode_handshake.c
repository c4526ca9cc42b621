#include <inttypes.h>
#include <stdio.h>

#include "cli/load/fail.h"
#include "cli/load/peer.h"
#include "lib/base/clock.h"
#include "tests/bench/modes.h"
#include "tests/bench/probe.h"

/* Connects and waits for the PONG. */
static void connect_once(const struct load_options *options, SSL_SESSION *session)
{
    struct peer peer;

    peer_resume(&peer, "newcomer", &options->broker, session);
    peer_abort(&peer);
}

/* NULL without TLS. */
static SSL_SESSION *first_session(const struct load_options *options)
{
    struct peer peer;
    SSL_SESSION *session;

    peer_open(&peer, "first comer", &options->broker);
    session = peer.tls == NULL ? NULL : tls_session(peer.tls);
    peer_abort(&peer);
    return session;
}

void mode_handshake(const struct load_options *options)
{
    SSL_SESSION *first, *session;
    uint64_t count = 0;
    uint64_t begun_ns, end_ns, now_ns, cpu_ns;

    if (options->numbers[LOAD_RESUMED] && options->broker.trust == NULL)
        fail("--resumed needs --tls");
    first = first_session(options);
    session = options->numbers[LOAD_RESUMED] ? first : NULL;
    connect_once(options, session); /* not measured: the first connection costs more */
    begun_ns = now_ns = clock_now_ns();
    end_ns = begun_ns + options->numbers[LOAD_DURATION_MS] * 1000000;
    cpu_ns = probe_cpu_ns(options);
    for (; now_ns < end_ns; now_ns = clock_now_ns(), count++)
        connect_once(options, session);
    cpu_ns = probe_cpu_ns(options) - cpu_ns;
    SSL_SESSION_free(first);
    printf("handshakes=%" PRIu64 " rate=%.0f cpu_ns=%.0f\n", count,
           (double)count * 1e9 / (double)(now_ns - begun_ns), (double)cpu_ns / (double)count);
}
