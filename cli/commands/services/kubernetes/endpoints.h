/* endpoints: turns Services and their EndpointSlices into instances.
 *
 *     Service web/front, with the label natter/register=true      -->  the service web_front
 *     its endpoint 10.1.0.7, port 8080                            -->  the instance web_front_10-1-0-7_8080
 *
 * The result depends only on the objects, not on their order, so all replicas of the syncer register the same.
 *
 * Threads   Any. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_ENDPOINTS_H
#define NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_ENDPOINTS_H

#include <jansson.h>

#define ENDPOINTS_SERVICE_SELECTOR "natter/register=true"
#define ENDPOINTS_SLICE_LABEL "kubernetes.io/service-name"

/* Both are for api_watch.reduce. The first reports a Service that cannot be registered, and returns nullptr.
 * <grants> has a key "NAMESPACE=NAME" for each name that a namespace may take besides its own; NAME may be "*". */
json_t *endpoints_reduce_service(const json_t *object, const json_t *grants);
json_t *endpoints_reduce_slice(const json_t *object); /* the result also has its "uid" */

/* Takes a reduced Service, and an array of its reduced slices. Returns a new object that maps "NAME.ID" to the answer
 * of that instance (instance_set.h). */
json_t *endpoints_make_instances(const json_t *service, const json_t *slices);

#endif
