/* registration: decides which servers may register.
 *
 *     CONNECT  check credentials and the cluster's name, then answer with our INFO
 *     INFO     reject ourselves, duplicates and too many servers, then create a member
 *
 * Threads   The registry's thread. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_REGISTRATION_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_REGISTRATION_H

#include "lib/nats/connect.h"
#include "lib/nats/server_info.h"
#include "lookupd/registry/members/server_session.h"

/* Handles CONNECT: checks the server and answers with our INFO. */
enum status registration_connect(struct server_session *session,
                                 const struct connect_options *connect);

/* Handles the first INFO: registers the server and requests its load. Takes over what it needs
 * from <info>; the caller frees the rest. */
enum status registration_register(struct server_session *session, struct server_info *info);

/* Handles every further INFO, which either updates the server or is gossip about another one.
 * Takes over what it needs from <info>; the caller frees the rest. */
enum status registration_update(struct server_session *session, struct server_info *info);

/* Tells each starting node whether its cluster has a ready natter node, if that has changed. A node with stored
 * messages or work queues stays unready until it reaches one. Call it after a member has left. */
void registration_report_ready(const struct registry *registry);

/* Asks a registered natter node to announce all its interest again. False if memory runs out. */
bool registration_request_interest(const struct member *member);

#endif
