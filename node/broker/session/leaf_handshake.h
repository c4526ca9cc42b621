/* leaf_handshake: how a leaf node and its hub introduce themselves, and agree on the account and the permissions.
 *
 *     leaf node                            hub
 *               <-------------------- INFO
 *       CONNECT -------------------->
 *               <-------------------- INFO with the hub's account
 *               <---- LS+, LS-, LMSG, PING ---->
 *
 * TLS begins after the first INFO, or before it if both sides are configured so.
 *
 * The file serves both roles, and a struct leaf always describes the other side:
 *
 * - This node has accepted the connection (<dial> is NULL): leaf_handshake_on_connect(), login_check(), accept_leaf().
 * - This node has dialled it: handle_info(), send_connect(), enter_remote_account().
 *
 * Both ways end in enter_account(), so <account> is NULL during the handshake. <is_hub> says that the other side is the
 * hub. That is usually the dialled side, but the configuration of a remote can swap the roles. <view> has the facts
 * that decide which interest the other side learns. A *restricted* leaf node is one whose user has permissions.
 *
 * Threads   the home shard's. */
#ifndef NATTER_NODE_BROKER_SESSION_LEAF_HANDSHAKE_H
#define NATTER_NODE_BROKER_SESSION_LEAF_HANDSHAKE_H

#include "lib/base/clock.h"
#include "lib/nats/route_parser.h"
#include "node/broker/leafnode/leaf.h"

/* How long a leaf node waits before it dials again, if its connection has formed a ring. */
#define LOOP_PAUSE_NS (30 * CLOCK_NS_PER_SEC)

extern const struct login_rules leaf_login_rules;

/* Handles the CONNECT of a leaf node. The handshake ends when its credentials have been checked. */
enum status leaf_handshake_on_connect(struct leaf *leaf, const struct route_event *e);

/* Handles any INFO, also those after the handshake. */
enum status leaf_handshake_on_info(struct leaf *leaf, const struct route_event *e);

/* Sends the hub's INFO. With <is_accepted> it is the answer to CONNECT, and names the account and the permissions. Only
 * leaf nodes that have logged in learn the addresses of other nodes. */
void leaf_handshake_send_info(struct leaf *leaf, bool is_accepted);

/* Returns the largest payload that the other side may send. Messages from a hub are not subject to the account's
 * limit: the hub has its own. */
uint32_t leaf_handshake_payload_max(const struct leaf *leaf);

/* The connections form a ring: what one server sends would come back. Logs that and tells the other side. Returns
 * the error with which the caller closes the connection. */
enum status leaf_handshake_refuse_loop(struct leaf *leaf);

#endif
