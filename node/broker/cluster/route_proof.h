/* route_proof: opens a route without sending the cluster password.
 *
 * The address of a lost node may belong to anybody by now, such as the next pod with that IP. So both sides prove that
 * they know the password, unless the configuration or a recent announcement names the address:
 *
 *     connecting node                        accepting node
 *     PING                            --->                          (allow_non_tls makes it wait for a first byte)
 *                                     <---   INFO {"challenge":...}
 *     CONNECT {"sig":"nonce proof"}   --->
 *                                     <---   INFO {"proof":...}
 *     INFO                            --->
 *
 * A proof is an HMAC-SHA-256, keyed with the password, of its direction, both nonces, both server ids, the user and the
 * address that was dialled. The accepting node takes only its own address, so a listener cannot relay the handshake to
 * another node. Servers that send no challenge, such as nats-server, get no CONNECT.
 *
 * Threads   the home shard's. Allocates nothing. */
#ifndef NATTER_NODE_BROKER_CLUSTER_ROUTE_PROOF_H
#define NATTER_NODE_BROKER_CLUSTER_ROUTE_PROOF_H

#include <stddef.h>
#include <stdint.h>

/* Hexadecimal digits and a NUL. */
constexpr size_t ROUTE_NONCE_SIZE = 33;
constexpr size_t ROUTE_PROOF_SIZE = 65;
constexpr size_t ROUTE_SIG_SIZE = ROUTE_NONCE_SIZE + ROUTE_PROOF_SIZE;

enum route_proof_stage : uint8_t { PROOF_NOT_AWAITED, PROOF_AWAITS_CHALLENGE, PROOF_AWAITS_ANSWER };

struct route_proof {
    enum route_proof_stage stage;     /* of a dialled route */
    char challenge[ROUTE_NONCE_SIZE]; /* of an accepted route, until CONNECT; empty: none */
    /* The accepting node's proof: the one to expect, or the one to send in the next INFO. Empty: none. */
    char answer[ROUTE_PROOF_SIZE];
};

struct route;

/* Whether a dialled route may carry the password itself. With required TLS it may, since the certificate of the other
 * side is verified first. */
bool route_proof_is_unnecessary(const struct route *route);

/* Gives an accepted route its challenge, if this node has a password. */
void route_proof_offer(struct route *route);

/* Answers the challenge in route->info with the value for "sig", and notes the answer to expect. False if there is no
 * challenge, or no random number. */
[[nodiscard]] bool route_proof_sign(struct route *route, const char *user, const char *password,
                                    char sig[ROUTE_SIG_SIZE]);

/* Checks the <sig> of the node <server_id> against each cluster password. If one fits, sets the answer. */
[[nodiscard]] bool route_proof_check(struct route *route, const char *server_id, const char *sig);

#endif
