/* events: describes changes in the event log and in the daemon's own log.
 *
 * Threads   The registry's thread.
 * Memory    If memory runs out, the event is lost (event_log.h). */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_EVENTS_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_EVENTS_H

#include "lib/base/buffer.h"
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

/* For other events: begin <data>, append members of JSON, and add the event, which frees <data>. */
void events_begin(struct buffer *data, struct bytes account);
void events_add(struct registry *registry, const struct event_scope *scope, const char *type,
                struct buffer *data);

/* Reports that too much has changed to list each change. Readers must reload everything. */
void events_reset(struct registry *registry, const struct member *member);

#endif
