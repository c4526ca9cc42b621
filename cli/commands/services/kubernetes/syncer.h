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
 * There is one syncer in a process. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_SYNCER_H
#define NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_SYNCER_H

#include "cli/client/micro_service.h"
#include "cli/commands/services/kubernetes/api_watch.h"

#define SYNCER_DEFAULT_PERIOD_MS 10000

struct syncer_options {
    struct api_server server; /* without a URL, the syncer uses the credentials of its pod */
    struct args_list grants;  /* each has pairs NAMESPACE=NAME, separated by commas */
    uint32_t ready_port;      /* 0: none */
};

/* Checks the options, and starts to watch. <name> is that of the syncer's own service. Both must live as long as the
 * process. Reports errors. */
enum command_status syncer_start(const struct syncer_options *options, const char *name);

/* Brings the syncer's own check, and the instances on <c>, up to date. Call it after each turn of the loop. <c> is
 * nullptr from the end of one connection until the service is registered on the next, which then gets all instances. */
void syncer_refresh(struct micro_service *own, struct connection *c);

#endif
