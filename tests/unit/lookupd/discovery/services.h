/* services: healthy instances in the registry of tests/unit/lookupd/fixture.h. Also for tests/fuzz/fuzz_dns.c. */
#ifndef NATTER_TESTS_UNIT_LOOKUPD_DISCOVERY_SERVICES_H
#define NATTER_TESTS_UNIT_LOOKUPD_DISCOVERY_SERVICES_H

#include "tests/unit/lookupd/fixture.h"

/* Starts an instance with this metadata. <port> 0: none. */
void service_starts(struct server *server, const char *account, const char *name,
                    const char *address, unsigned port, const char *tags);

/* Lets three seconds pass, in which all instances answer. The daemon then knows them. */
void services_answer(void);

#endif
