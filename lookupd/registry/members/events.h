/* events: describes changes in the event log and in the daemon's own log.
 *
 * Threads   The registry's thread.
 * Memory    If memory runs out, the event is lost (event_log.h). */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_EVENTS_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_EVENTS_H

#include "lookupd/registry/members/registry.h"

/* The member is registered when these are called. */
void events_joined(struct registry *registry, const struct member *member);
void events_left(struct registry *registry, const struct member *member, const char *reason);
void events_changed(struct registry *registry, const struct member *member); /* its state */

/* <type> is "leafnode.lost" or "leafnode.returned". */
void events_leaf(struct registry *registry, const struct tombstone *leaf, const char *type);

/* Reports that a cluster's interest in <subject> has changed. Subjects that begin with '$' or '_' are not reported. */
void events_interest(struct registry *registry, const struct subject_name *subject,
                     struct bytes queue, enum subjects_change change);

void events_instance_added(struct registry *registry, const struct instance *instance);
void events_instance_changed(struct registry *registry,
                             const struct instance *instance); /* its status or node */
void events_instance_removed(struct registry *registry, const struct instance *instance);

/* Reports that <service> has lost its last healthy instance, or has one again. */
void events_service(struct registry *registry, const struct service *service);

/* Reports that too much has changed to list each change. Readers must reload everything. */
void events_reset(struct registry *registry, const struct member *member);

#endif
