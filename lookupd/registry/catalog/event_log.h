/* event_log: the latest changes, numbered, so that a reader can resume after a disconnect.
 *
 * A ring of the last EVENT_LOG_EVENTS changes, stored as JSON, and one listener that is called
 * for each new change. A reader resumes with the ID of the last event it saw, "run-number". The
 * run identifies this start of the daemon, because numbers begin at 1 each time.
 *
 * Ownership  The log owns the texts. A view of one is valid until the next change.
 * Threads    One.
 * Memory     If memory runs out, the event is lost but keeps its number. The listener is not
 *            called. Readers see the gap in the numbers, or fail to resume, and must reload
 *            everything. */
#ifndef NATTER_LOOKUPD_REGISTRY_CATALOG_EVENT_LOG_H
#define NATTER_LOOKUPD_REGISTRY_CATALOG_EVENT_LOG_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

#define EVENT_LOG_EVENTS 10000
#define EVENT_LOG_BYTES_MAX ((size_t)16 << 20) /* of all events; the oldest are dropped first */
#define EVENT_LOG_DATA_MAX ((size_t)1 << 20)   /* of one event; longer ones are lost */
#define EVENT_LOG_RUN_SIZE 9                   /* eight hexadecimal digits and a NUL */

struct event_record {
    uint64_t number;  /* from 1 */
    const char *type; /* such as "node.joined"; a string constant */
    char *cluster;
    char *account; /* "": the event concerns all accounts */
    char *data;    /* a JSON object */
};

/* The cluster and account that an event belongs to. */
struct event_scope {
    struct bytes cluster;
    struct bytes account; /* empty: all accounts */
};

struct event_log {
    char run[EVENT_LOG_RUN_SIZE];
    struct event_record *records; /* a ring; NULL before the first event */
    uint64_t last;                /* the latest number; 0: no event yet */
    uint64_t lost;                /* the latest number lost or dropped for its size; 0: none */
    uint64_t oldest;              /* no event before this number is kept */
    size_t bytes;                 /* total size of the kept texts */
    void (*listener)(void *arg, const struct event_record *record); /* may be NULL */
    void *listener_arg;
};

void event_log_init(struct event_log *log, uint64_t seed);
void event_log_fini(struct event_log *log);

/* Adds an event. <data> holds the members of its JSON object that follow "at" and "cluster",
 * such as "\"reason\":\"left\"". */
void event_log_add(struct event_log *log, const char *type, const struct event_scope *scope,
                   struct bytes data, uint64_t wall_ns);

/* Records that an event was lost because there was no memory to describe it. */
void event_log_lose(struct event_log *log);

/* Finds where to continue after event <id>, "run-number". Number 0 stands for the start of the log.
 * True: *next is the number of the next event.
 * False: events were lost or are no longer kept, or <id> is invalid or from another run. *next
 * is then the number of the next new event. */
bool event_log_resume(const struct event_log *log, struct bytes id, uint64_t *next);

/* The event with this number, or NULL if it is not kept. */
const struct event_record *event_log_find(const struct event_log *log, uint64_t number);

#endif
