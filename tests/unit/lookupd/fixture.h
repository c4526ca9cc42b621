/* fixture: a registry without sockets, and servers that register with it.
 *
 *     struct server *a = server_registers("a");
 *     says(a, "RS+ $G orders.*\r\n");
 *     new_events();                       "node.joined shop {...}\nsubject.added shop {...}\n"
 *
 * A server's ID is a letter, which also gives its address: 10.0.0.1 for "a". It sends what a
 * nats-server sends, either at once or byte by byte. registry_check() runs after every step.
 *
 * Threads   One. There is a single fixture. */
#ifndef NATTER_TESTS_UNIT_LOOKUPD_FIXTURE_H
#define NATTER_TESTS_UNIT_LOOKUPD_FIXTURE_H

#include "lookupd/discovery/directory/instances.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#define SERVERS_MAX 64
#define STOCK "2.9.25"

struct server {
    const char *id;
    struct server_session *session; /* NULL: not connected */
    struct buffer unread;           /* input that the session has not used yet */
    bool is_silent;                 /* does not answer PINGs */
    uint32_t woken;
};

struct fixture {
    struct registry registry;
    struct instances instances;
    struct registry_options options;
    uint64_t now_ns;
    uint64_t wall_ns;
    bool byte_by_byte;
    struct server servers[SERVERS_MAX];
    char events[1 << 16]; /* lines of "type cluster data", without the time */
};

extern struct fixture fixture;

void fixture_open(void);     /* with the default options */
bool fixture_try_open(void); /* false if memory runs out */
void fixture_close(void);
void fixture_check(void);

/* Connects a server. NULL if memory runs out. */
struct server *server_dials(const char *id);

/* Connects a server and sends its CONNECT and INFO, with <more> members at the end of INFO. The
 * daemon's answer is discarded. */
struct server *server_registers(const char *id);
struct server *server_registers_with(const char *id, const char *cluster, const char *more);

void server_leaves(struct server *server);

/* Sends a load report with this number of clients. */
void reports_clients(struct server *server, unsigned connections);

__attribute__((format(printf, 2, 3))) void says(struct server *server, const char *format, ...);
void says_bytes(struct server *server, struct bytes text);

/* Takes the daemon's output for this server. The daemon's ID is shown as OWN. Valid for the next
 * few calls. */
const char *hears(struct server *server);

/* Answers the first request in <heard>, which the daemon sent in the system account. */
void answers_daemon(struct server *server, const char *heard, const char *json);

bool is_closed(const struct server *server);
struct member *member_of(const struct server *server); /* NULL if it is not registered */

/* The first two lines of a nats-server with this ID and cluster. */
const char *connect_line(const char *id, const char *cluster);
const char *info_line(const char *id, const char *cluster, const char *more);

/* The daemon's INFO for a server of this cluster, as hears() shows it. */
const char *daemon_info(const char *cluster);

/* Lets time pass. Servers answer PINGs, unless is_silent is set. */
void pass(double seconds);

/* Lets time pass while the process is suspended. */
void sleep_through(double seconds);

/* Starts recording events again after a test has stopped it. */
void fixture_listen(void);

/* Takes the events since the last call, as lines like "node.joined shop {...}". */
const char *new_events(void);

/* Formats a text. It is valid until the eighth call from here. */
__attribute__((format(printf, 1, 2))) const char *text_of(const char *format, ...);

size_t count_of(const char *text, const char *part);

#endif
