/* programs: instances whose answers a test can change. */
#ifndef NATTER_TESTS_UNIT_LOOKUPD_DISCOVERY_PROGRAMS_H
#define NATTER_TESTS_UNIT_LOOKUPD_DISCOVERY_PROGRAMS_H

#include "tests/unit/lookupd/fixture.h"

/* An instance of the service "web". Its ID is its index, from 1. */
struct program {
    struct server *server;   /* NULL: it does not run */
    const char *metadata;    /* members of an object */
    const char *endpoint;    /* the same */
    const char *ip;          /* of its client */
    struct server *intruder; /* there, a client that may not answer has the same subscription */
    const char *first_node;  /* the server ID that a sidecar reports; may be NULL */
    bool hangs;
    bool is_reached; /* also at other nodes, as a sidecar is */
    bool is_replicated;
    bool is_denied;
    unsigned requests;
    unsigned errors;
    unsigned asked;
    unsigned asked_for_info;
};

#define PROGRAMS 10
extern struct program programs[PROGRAMS];

/* Answers the requests that the daemon has sent to <server>, unless that is silent. */
void programs_answer(struct server *server);

#endif
