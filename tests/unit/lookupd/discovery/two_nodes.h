/* two_nodes: the natter nodes a and b of the cluster "shop", at which programs run the service "web". */
#ifndef NATTER_TESTS_UNIT_LOOKUPD_DISCOVERY_TWO_NODES_H
#define NATTER_TESTS_UNIT_LOOKUPD_DISCOVERY_TWO_NODES_H

#include "lib/nats/version.h"
#include "tests/unit/lookupd/discovery/programs.h"

#define NATTER ",\"version\":\"" NATTER_VERSION "\",\"natter_proto\":1"
#define PASSING_CHECK "\"data\":{\"check\":\"passing\"}"
#define FAILING_CHECK "\"data\":{\"check\":\"failing\",\"output\":\"disk full\"}"

extern struct server *a; /* in the zone "east" */
extern struct server *b; /* in "west" */
extern const struct directory *const directory;

/* Opens the fixture, registers both nodes, and waits until the directory is known. */
void open_cluster(void);
void close_cluster(void);
void register_nodes(void);

/* Lets time pass while the programs answer. */
void run_for(double seconds);

/* The reports of a node about programs[id]. ends() is a deregistration, followed by the close. */
struct program *starts(struct server *server, unsigned id, const char *metadata);
void says_deregistration(unsigned id, int seconds);
void is_closed_by_node(unsigned id);
void ends(unsigned id);

/* Sends a load report of b. */
void reports_route_to_a(void);

/* Completes a query with the account, and with the name "web" unless it has one. */
struct directory_query of_web(struct directory_query query);
#define QUERY(...) of_web((struct directory_query){__VA_ARGS__})
#define ALL QUERY(.statuses = 0)
#define PASSING QUERY(.statuses = DIRECTORY_HEALTHY)

/* Returns "1:ok 2:silent". */
const char *list_of(struct directory_query query);

/* The DNS answer: list_of(PASSING), or "unknown". */
const char *served(void);

/* Expects <part> among the events since the last call. */
void expect_event(const char *part);

#endif
