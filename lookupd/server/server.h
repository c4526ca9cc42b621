/* server: one complete lookup daemon.
 *
 * It connects a registry with its ports, the event loop and a timer. All decisions are made in
 * the registry and the API.
 *
 *     routes --> sessions --\
 *     web    --> api ---------> registry --> event log --> readers of /events
 *     dns_port --> dns -----/
 *
 * Ownership  Owns everything except its options and the loop.
 * Threads    One: the loop's. */
#ifndef NATTER_LOOKUPD_SERVER_SERVER_H
#define NATTER_LOOKUPD_SERVER_SERVER_H

#include "lib/net/tls/report.h"
#include "lib/process/file_watch.h"
#include "lookupd/discovery/directory/instances.h"
#include "lookupd/discovery/dns/dns_port.h"
#include "lookupd/registry/members/registry.h"
#include "lookupd/server/options.h"
#include "lookupd/server/routes.h"
#include "lookupd/server/web.h"

struct server {
    struct ev_loop *loop;
    const struct options *options;
    /* The options in use, and room for the next ones after a reload. */
    struct registry_options chosen[2];
    unsigned chosen_now;
    struct registry registry;
    bool has_registry;
    struct instances instances;
    struct routes routes;
    struct web web;
    struct dns_port *dns;            /* NULL: closed */
    struct tls_context *cluster_tls; /* for servers; NULL: no encryption */
    struct tls_context *tls;         /* for clients and HTTP */
    struct file_watch tls_watch;
    struct tls_report certificates;
    struct api_process process;
    uint64_t moves_due_ns; /* see choice_move_clients() */
    ev_check turn_begin;   /* updates the registry's time when the loop wakes up */
    ev_prepare turn_end;   /* sets <due> before the loop sleeps */
    ev_timer due;
};

/* Opens all ports. <options> must outlive the server. False after a failure, which has been
 * logged. Call server_close() in either case. */
bool server_open(struct server *server, struct ev_loop *loop, const struct options *options);

/* Applies new options, as far as they can change in a running daemon. They must outlive the
 * server; the previous ones may be freed. False if memory runs out; the previous options then
 * stay in use. */
bool server_set_options(struct server *server, const struct options *options);

void server_close(struct server *server);

#endif
