/* syncer: `natter register --kubernetes`, which registers the endpoints of Kubernetes Services.
 *
 *     API server --api_watch--> Services, EndpointSlices --endpoints--> instances --instance_set--> node
 *
 * It registers nothing until it has listed both kinds completely, and keeps its last list while the API server is
 * unreachable. The syncer is also an instance itself, whose check fails while its list is missing or stale.
 *
 * Replicas elect no leader: all register the same IDs, so the daemons list each instance once. A replica that alone has
 * lost the API server would keep removed endpoints listed. So each publishes the age of its list on $SRV.AGE.NAME, and
 * withdraws its instances while another list is newer by more than the time in which a list becomes stale.
 *
 * Threads   The main thread. There is one syncer in a process. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_SYNCER_H
#define NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_SYNCER_H

#include "cli/client/connection.h"
#include "cli/commands/services/kubernetes/api_watch.h"

#define SYNCER_DEFAULT_PERIOD_MS 10000

struct syncer_options {
    struct api_server server; /* without a URL, the syncer uses the credentials of its pod */
    struct args_list grants;  /* each has pairs NAMESPACE=NAME, separated by commas */
    uint32_t ready_port;      /* 0: none */
};

/* Checks the options, and starts to watch. <name> is that of the syncer's own service. Both must live as long as the
 * process. Reports errors; end the process with _exit() after one. */
enum command_status syncer_start(const struct syncer_options *options, const char *name);

/* Brings the instances on <c> up to date. Call it regularly. It closes the connection if that is of no use any more. */
void syncer_refresh(struct connection *c);

/* Forgets the instances on a connection that has been closed, so that the next one gets them all. */
void syncer_disconnect(void);

#endif
