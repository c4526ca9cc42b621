/* key_sharing: lets a node that cannot fetch its jwks_url use the public keys that other nodes have fetched.
 *
 *     node without keys                             node with keys
 *     INFO {"wants_keys":true}, PING  ----------->
 *                                     <-----------  KEYS source [json], for each entry of tokens; then PONG
 *
 * The source is a digest of the URL and its CA file, or of the name of a file. Only the keys of URLs are sent. If the
 * other node has a source that this one lacks, the configuration has changed. This node is then not ready until it has
 * its own keys, so a rolling upgrade stops.
 *
 * So a node that restarts while the identity provider is down can still verify the JWTs of its clients.
 * session/route_session.c calls these functions for PING and KEYS, and admission.c asks whether the node may be ready.
 *
 * Threads   The home shard's, which also fetches the keys.
 * Limits    KEY_SHARING_BYTES_MAX for one set. */
#ifndef NATTER_NODE_BROKER_CLUSTER_KEY_SHARING_H
#define NATTER_NODE_BROKER_CLUSTER_KEY_SHARING_H

#include "node/broker/cluster/cluster.h"

#define KEY_SHARING_BYTES_MAX 65000

/* Whether an entry of authorization.tokens has no keys. */
bool key_sharing_lacks_keys(const struct cluster *cluster);

/* Whether the node must not become ready, as described above. */
bool key_sharing_holds_back(const struct cluster *cluster);

/* Call it for each PING. Sends the keys if the other node wants them, until it has sent those of all entries. */
void key_sharing_send(struct route *route);

/* Handles the <words> of KEYS. Ignores keys that are invalid or needless. STATUS_BAD_ARGUMENTS without a source. */
enum status key_sharing_on_line(struct route *route, struct bytes words);

#endif
