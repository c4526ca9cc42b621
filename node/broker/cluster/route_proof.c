#include "node/broker/cluster/route_proof.h"

#include "lib/base/secret.h"
#include "lib/base/text.h"
#include "lib/nats/route_url.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/route.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

/* The input of both proofs of a handshake. */
struct handshake {
    const char *challenge;
    const char *accepting_id;
    char nonce[ROUTE_NONCE_SIZE];
    const char *connecting_id;
    const char *user;
    char url[ROUTE_URL_SIZE];
};

static void write_proof(const char *direction, const struct handshake *h, struct bytes password,
                        char out[ROUTE_PROOF_SIZE])
{
    const char *const parts[] = {direction,        h->challenge, h->accepting_id, h->nonce,
                                 h->connecting_id, h->user,      h->url};
    unsigned char mac[crypto_auth_hmacsha256_BYTES];
    crypto_auth_hmacsha256_state state;

    static_assert(ROUTE_PROOF_SIZE == 2 * sizeof mac + 1);
    crypto_auth_hmacsha256_init(&state, (const unsigned char *)password.data, password.len);
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
        crypto_auth_hmacsha256_update(&state, (const unsigned char *)parts[i],
                                      strlen(parts[i]) + 1);
    crypto_auth_hmacsha256_final(&state, mac);
    explicit_bzero(&state, sizeof state);
    sodium_bin2hex(out, ROUTE_PROOF_SIZE, mac, sizeof mac);
}

static bool write_nonce(char out[ROUTE_NONCE_SIZE])
{
    unsigned char random[ROUTE_NONCE_SIZE / 2];

    if (!random_secure(random, sizeof random))
        return false;
    sodium_bin2hex(out, ROUTE_NONCE_SIZE, random, sizeof random);
    return true;
}

bool route_proof_is_unnecessary(const struct route *route)
{
    const struct shard *home = route->peer.shard;
    const struct seed *seed = route->dial_target->seed;

    /* A seed keeps its addresses when its name has ceased to exist, as that of a deleted pod does. */
    return (seed != nullptr && !(seed->failures > 0 && seed->is_unknown)) ||
           home->now_ns < route->dial_target->announced_until_ns ||
           (options_require_route_tls(home->options) && !home->options->cluster_tls.insecure);
}

void route_proof_offer(struct route *route)
{
    if (text_is_set(route->peer.shard->options->cluster_user))
        (void)write_nonce(route->proof.challenge);
}

bool route_proof_sign(struct route *route, const char *user, const char *password,
                      char sig[ROUTE_SIG_SIZE])
{
    struct handshake h = {.challenge = route->info.challenge,
                          .accepting_id = route->info.server_id,
                          .connecting_id = route->peer.shard->broker->server_id,
                          .user = user};
    char proof[ROUTE_PROOF_SIZE];

    if (!text_is_set(h.challenge) || !text_is_set(h.accepting_id) || !write_nonce(h.nonce))
        return false;
    route_url_write(route->dial_target->host, route->dial_target->port, h.url);
    write_proof("connect", &h, bytes_of_str(password), proof);
    write_proof("accept", &h, bytes_of_str(password), route->proof.answer);
    snprintf(sig, ROUTE_SIG_SIZE, "%s %s", h.nonce, proof);
    return true;
}

/* Whether <given> is the connecting node's proof for this address and one of the passwords. */
static bool fits_address(struct route *route, struct handshake *h, const char *host, uint16_t port,
                         const char *given)
{
    struct bytes passwords = bytes_of_str(route->peer.shard->options->cluster_password);
    char proof[ROUTE_PROOF_SIZE];

    route_url_write(host, port, h->url);
    while (passwords.len > 0) {
        struct bytes password = bytes_take_until(&passwords, '\n');

        write_proof("connect", h, password, proof);
        if (secret_is_equal(proof, given)) {
            write_proof("accept", h, password, route->proof.answer);
            return true;
        }
    }
    return false;
}

bool route_proof_check(struct route *route, const char *server_id, const char *sig)
{
    const struct options *options = route->peer.shard->options;
    struct handshake h = {.challenge = route->proof.challenge,
                          .accepting_id = route->peer.shard->broker->server_id,
                          .connecting_id = text_or_empty(server_id),
                          .user = options->cluster_user};
    uint16_t port = route->cluster->port;
    struct route_url advertised;

    if (!text_is_set(h.challenge) || strlen(sig) != ROUTE_SIG_SIZE - 1)
        return false;
    memcpy(h.nonce, sig, ROUTE_NONCE_SIZE - 1);
    sig += ROUTE_NONCE_SIZE;
    return fits_address(route, &h, route->own_ip, port, sig) ||
           (text_is_set(options->cluster_advertise) &&
            route_url_read(bytes_of_str(options->cluster_advertise), port, &advertised) &&
            fits_address(route, &h, advertised.host, advertised.port, sig));
}
