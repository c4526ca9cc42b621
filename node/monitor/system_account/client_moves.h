/* client_moves: chooses the clients that a lookup daemon moves to other nodes.
 *
 * Once per second the daemon says how many clients this node may keep. The node closes some of the others, which then
 * connect elsewhere. Only clients that have logged in count, so other connections cause nothing.
 *
 * The clients are taken from the accounts that have more of them here than on the other nodes:
 *
 *     account    here    on each other node    more
 *     SHOP        500                   450      50
 *     WEB         300                     0     300    <- only WEB loses clients, until its 300 are down to 50
 *
 * So an account that connects to a single node disconnects nobody else. A drained node closes the clients of all
 * accounts. Any other node moves only NATS clients. If an account has too few of them, the others still lose only
 * their own part of the excess.
 *
 * The node learns the numbers of other nodes from account_connections.h, which it asks for at the first request.
 *
 * After its first disconnect, a JavaScript client tries the same address again, whatever INFO has said. It would log
 * in, subscribe, and be closed a second time. So a drained node refuses this one attempt, and the client tries the
 * next address. That must happen before INFO: later, the client reports a disconnect and waits for its timeout. So the
 * node recognizes the client only by a hash of its IP address. A node that is not drained must not refuse the wrong
 * client. It accepts the connection, and moves that client before any other.
 *
 * Threads   the home shard's; for the functions with a client, that client's. */
#ifndef NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_CLIENT_MOVES_H
#define NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_CLIENT_MOVES_H

#include <stdbool.h>
#include <stdint.h>

struct client;
struct system_account;

/* In each CLIENT_MOVES_NS, the node closes at most this percentage of its clients, plus one. */
#define CLIENT_MOVES_PERCENT 5
#define CLIENT_MOVES_NS (UINT64_C(900) * 1000 * 1000)

/* Closes some clients if there are more than <keep>. Several daemons may ask at the same time. */
void client_moves_request(struct system_account *system, uint64_t keep);

#define CLIENT_MOVES_RETURN_SECONDS 5
#define CLIENT_MOVES_SLOTS 256 /* for the hashes of addresses */

/* Whether this is a JavaScript client that has learned further addresses. It does not shuffle them. */
bool client_moves_in_fixed_order(const struct client *client);

/* Closes a client to move it. A worker of a work queue first finishes its jobs. A subscriber whose protocol has
 * notify() is closed by that protocol, which may let it connect elsewhere first. */
void client_moves_close(struct client *client);

/* Call it for a new connection. Sets <has_returned> once for each JavaScript client from the same address that was
 * closed in the last CLIENT_MOVES_RETURN_SECONDS. Returns true in that case if the node is drained. */
bool client_moves_turns_away(struct client *client);

#endif
