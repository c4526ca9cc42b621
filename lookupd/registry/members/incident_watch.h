/* incident_watch: notices incidents, and adds them to the registry's list (catalog/incidents.h).
 *
 * Nodes remember their closed clients. When a load report shows that there are new ones, the daemon asks for those that
 * the node has disconnected. So it also learns what happened while it was not running.
 *
 * Threads   The registry's thread.
 * Limits    INCIDENT_WATCH_CLIENTS_MAX from each node for each load report: the latest. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_INCIDENT_WATCH_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_INCIDENT_WATCH_H

#include "lookupd/registry/catalog/incidents.h"

struct member;
struct registry;

#define INCIDENT_WATCH_CLIENTS_MAX 256

/* Part of each member. */
struct incident_watch {
    bool has_joined; /* that is in the list */
    bool is_draining;
    bool is_rebalancing;
    char commanded_by[64]; /* the user of the last drain or undrain */
    uint64_t commanded_ns;
    /* These three: at the last question about clients that the node has answered. */
    uint64_t closed_clients;
    uint64_t slow_consumers;
    uint64_t answered_ns; /* 0: never */
    uint64_t asked_closed_clients;
    uint64_t asked_slow_consumers;
    uint64_t leaf_lost_wall_ns; /* the latest loss after which leaf_watch.h has asked the node */
};

/* An incident of <member> that happens now. Its texts belong to the member. */
struct incident incident_watch_about(const struct member *member, enum incident_kind kind);

/* Adds an incident to the registry's list. */
void incident_watch_record(struct registry *registry, struct incident incident);

/* Records that the node has joined, once. All nodes register again when a daemon restarts, so the time is that of the
 * node's start. Call it when that is known, or never will be. */
void incident_watch_joined(struct member *member);

void incident_watch_load(struct member *member);  /* after each load report */
void incident_watch_state(struct member *member); /* after each change of its state */
void incident_watch_info(struct member *member);  /* after each INFO */

/* Call it before a drain or undrain. */
void incident_watch_command(struct member *member, const char *user);

#endif
