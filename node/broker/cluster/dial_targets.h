/* dial_targets: addresses where other nodes may be, and when to dial them.
 *
 * The operator configures seeds: nodes (routes) and lookup daemons (lookupd). A host name may have many
 * addresses, and they may change. So seeds are resolved again and again, and each address is a dial target.
 * Gossip adds more. A target without a route is dialled, with backoff and jitter, until the node answers:
 *
 *     seed --resolve--> address \
 *                                dial target --dial--> a route: dial_targets_connected()
 *     gossip ---------> address /                 \--> no route: dial_targets_failed()
 *
 * Several addresses may lead to the same node. While there is a route to it, none of them is dialled. The
 * last attempt or gossip message tells which node is at an address.
 *
 * Targets are freed when they are of no use:
 *  - known only from gossip: not reachable for cluster_forget_after_ns, after at least one attempt, or after
 *    connect_retries further attempts
 *  - from a seed: no seed has this address any more, and there is no route to it
 * Seeds themselves stay until a reload removes them.
 *
 * If there is no route to any seed (or no route at all, without seeds), the DIAL_TARGETS_KEPT targets seen
 * last stay. They may be the only way back to the cluster, since the seeds may no longer exist.
 *
 * Owns      its seeds and targets. Targets are freed by dial_targets_tick() and dial_targets_fini(), but
 *           never during a dial or with a route, so the runtime may keep a pointer until it has reported the
 *           result. Seeds are freed by dial_targets_set_options() and dial_targets_fini(), or by
 *           dial_targets_resolved() if they were being resolved.
 * Threads   one. No clock and no sockets: time is an argument, and struct dial_targets_callbacks does the I/O.
 * Limits    DIAL_TARGETS_MAX, and DIAL_TARGETS_GOSSIP_MAX; further addresses are ignored.
 * Memory    allocates for seeds and new targets. When out of memory, the known ones stay. */
#ifndef NATTER_NODE_BROKER_CLUSTER_DIAL_TARGETS_H
#define NATTER_NODE_BROKER_CLUSTER_DIAL_TARGETS_H

#include "lib/base/random.h"
#include "lib/base/table.h"
#include "node/broker/cluster/dial_seed.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define DIAL_TARGETS_MAX 4096
/* Gossip adds no targets beyond this number: the rest is for seeds. */
#define DIAL_TARGETS_GOSSIP_MAX (DIAL_TARGETS_MAX / 2)
/* New addresses from gossip that are dialled at the same time. If hundreds of nodes start together, each handshake
 * would otherwise wait for all others, and many would take too long. */
#define DIAL_TARGETS_AT_ONCE 32
#define DIAL_TARGETS_BUCKETS 128
/* Targets that stay when they may be the only way back to the cluster. */
#define DIAL_TARGETS_KEPT 8

/* Maximum backoff for lookup daemons: at most a second with its random part. There are few of them, and after
 * a restart they should soon know all nodes again. */
#define DIAL_TARGET_BACKOFF_LOOKUPD_NS (UINT64_C(800) * 1000 * 1000)

/* The I/O that dial_targets needs. Both functions return before they report a result. */
struct dial_targets_callbacks {
    void *arg;
    /* Find all addresses of seed->url.host, then call dial_targets_resolved() once. Copy the
     * host: it may be freed meanwhile. */
    void (*resolve)(void *arg, struct seed *seed);
    /* Connect to target->host and target->port; if the host is a name, try all its addresses. Then
     * call dial_targets_connected(), dial_targets_found_self() or dial_targets_failed(), once. */
    void (*dial)(void *arg, struct dial_target *target);
};

/* The certificate must contain one of these. */
struct dial_target_names {
    const char *name;
    const char *other_name; /* may be NULL, or the same */
    const char *address;    /* may be NULL, or the same */
};

struct dial_targets {
    const struct options *options; /* replaced on reload, by dial_targets_set_options() */
    struct dial_targets_callbacks callbacks;
    struct random random;
    struct seed *seeds;
    struct dial_target *first;
    uint32_t count;
    struct table by_address;                         /* struct dial_target by host and port */
    struct dial_target *by_id[DIAL_TARGETS_BUCKETS]; /* those with a server id, by its hash */
};

/* <options> must stay valid until they are replaced. Seeds are resolved at the next tick. Two seeds with the
 * same host and port become one, with the credentials of the first; it is for lookup daemons if one of them
 * is. False when out of memory; then you may call dial_targets_fini(), but need not. */
bool dial_targets_init(struct dial_targets *targets, const struct options *options,
                       const struct dial_targets_callbacks *callbacks, uint64_t seed,
                       uint64_t now_ns);

/* The results of attempts under way must not be reported afterwards. */
void dial_targets_fini(struct dial_targets *targets);

/* Applies new options; the old ones may be freed afterwards.
 *  - Removed seeds (by host and port) go, with their addresses. Addresses with a route stay as if known from
 *    gossip, and addresses of another seed stay with that.
 *  - New seeds are resolved at the next tick.
 *  - The others get their new credentials.
 * A removed seed that is being resolved stays until then, and the result is ignored. False when out of
 * memory: some new seed is missing. */
bool dial_targets_set_options(struct dial_targets *targets, const struct options *options,
                              uint64_t now_ns);

/* Resolves, dials and frees what is due. */
void dial_targets_tick(struct dial_targets *targets, uint64_t now_ns);

/* Returns when to call dial_targets_tick() next. It may be in the past; 0: a target is to be freed.
 * UINT64_MAX: nothing to do until something happens. Costs a look at all targets. */
uint64_t dial_targets_next_due(const struct dial_targets *targets);

/* Reports the addresses of a seed, as text. <count> 0: resolving has failed, and the known addresses stay.
 * New addresses are dialled at the next tick. */
void dial_targets_resolved(struct dial_targets *targets, struct seed *seed,
                           const char *const *addresses, size_t count, uint64_t now_ns);

/* Gossip, or the INFO of a route, says that a node is at this address. <server_id> may be empty. <has_route>:
 * there is a route to <server_id> already. Otherwise a new address is dialled soon, and so is a known one
 * where another node was before. Ignores hosts that are empty or too long, and port 0. */
void dial_targets_add_from_gossip(struct dial_targets *targets, const char *host, uint16_t port,
                                  const char *server_id, bool has_route, uint64_t now_ns);

/* Dialling has reached node <server_id> (not empty), and there is a route to it: this one or another. Includes
 * dial_targets_route_opened(). */
void dial_targets_connected(struct dial_targets *targets, struct dial_target *target,
                            const char *server_id, uint64_t now_ns);

/* Dialling has reached this node itself. The address is dialled again if it comes from a seed: see
 * DIAL_TARGET_SELF_BACKOFFS. If it is known only from gossip, it is freed cluster_forget_after_ns after
 * gossip last named it. */
void dial_targets_found_self(struct dial_targets *targets, struct dial_target *target,
                             uint64_t now_ns);

/* Dialling, or the handshake after it, has failed. */
void dial_targets_failed(struct dial_targets *targets, struct dial_target *target,
                         enum dial_target_answer answer, uint64_t now_ns);

/* Dialling has reached a server without TLS. The attempt continues with a second connection, with <skips_tls> set, and
 * does not count as a failure. The next attempt begins with TLS again: the server may have it by then. */
void dial_targets_dial_without_tls(struct dial_targets *targets, struct dial_target *target);

/* The node that <target> leads to has refused our password. If there is a route to it already, <target> is NULL, and
 * <server_id> names it. */
void dial_targets_login_refused(struct dial_targets *targets, struct dial_target *target,
                                const char *server_id);

/* There is no route to <server_id> any more. Its addresses are dialled again, soon unless
 * several short routes came before. */
void dial_targets_route_closed(struct dial_targets *targets, const char *server_id,
                               uint64_t now_ns);

/* Whether an address of <server_id> comes from a seed. */
bool dial_targets_has_seed_for(const struct dial_targets *targets, const char *server_id);

/* Stops dialling <server_id>, or anybody if it is NULL, except at addresses from seeds. The caller closes routes. */
void dial_targets_abandon(struct dial_targets *targets, const char *server_id);

/* There is a route to <server_id>, whichever side dialled. Its addresses are not dialled. */
void dial_targets_route_opened(struct dial_targets *targets, const char *server_id,
                               uint64_t now_ns);

/* Whether each seed has been resolved, and each address dialled, at least once. Can become false again when new
 * addresses appear. */
bool dial_targets_are_tried(const struct dial_targets *targets);

/* Returns how many nodes should have a route but have none (dial_target_is_unreachable()), each once. A seed
 * for nodes where none has ever answered counts as a node. Lookup daemons do not count. */
uint32_t dial_targets_count_unreachable(const struct dial_targets *targets);

/* Returns the targets that lead to <server_id>, one after another: begin with <previous> NULL, and stop at NULL. */
struct dial_target *dial_targets_next_to(const struct dial_targets *targets, const char *server_id,
                                         const struct dial_target *previous);

/* Returns the target at this address, or NULL. */
struct dial_target *dial_targets_find(const struct dial_targets *targets, const char *host,
                                      uint16_t port);

/* Returns the names that the certificate of a node at this address may have: the host as configured, or as
 * known from gossip. If that is an IP address, the first host name in `routes` will do, too: certificates seldom
 * contain addresses. The first host name in `lookupd` will always do for a node, so that adding `routes` needs no new
 * certificates. Valid until the next reload, as long as the target exists. */
struct dial_target_names dial_targets_names_of(const struct dial_targets *targets,
                                               const struct dial_target *target);

/* Asserts the invariants. */
void dial_targets_check(const struct dial_targets *targets);

#endif
