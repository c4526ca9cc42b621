#include "node/broker/session/client_ids.h"

#include "node/auth/tokens.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/login/task.h"
#include "node/broker/shard/broker.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

/* Closes a holder on another shard, or announces a claim to other nodes. */
struct client_id_task {
    struct task task;               /* first */
    struct client_id_claim *closed; /* under the lock; NULL: it was released */
    struct client_id_claim announced;
};

/* --- the table -------------------------------------------------------------------------------- */

/* The final zero separates the texts. */
static void add_text(crypto_generichash_state *state, const char *text)
{
    text = text == NULL ? "" : text;
    crypto_generichash_update(state, (const uint8_t *)text, strlen(text) + 1);
}

static void make_key(const struct client *c, struct bytes id, uint8_t *key)
{
    const struct user *user = c->login.user;
    bool is_person = user != NULL && user->kind == AUTH_JWT;
    crypto_generichash_state state;

    crypto_generichash_init(&state, NULL, 0, CLIENT_ID_KEY_BYTES);
    add_text(&state, c->account->name);
    add_text(&state, is_person ? tokens_issuer_of(user)->issuer : NULL);
    add_text(&state, is_person ? user->name : NULL);
    crypto_generichash_update(&state, (const uint8_t *)id.data, id.len);
    crypto_generichash_final(&state, key, CLIENT_ID_KEY_BYTES);
}

static uint64_t identify_user(const struct login *login)
{
    uint8_t digest[CLIENT_ID_KEY_BYTES];
    crypto_generichash_state state;

    crypto_generichash_init(&state, NULL, 0, sizeof digest);
    add_text(&state, login_user_origin(login));
    add_text(&state, login_user_name(login));
    crypto_generichash_final(&state, digest, sizeof digest);
    return bytes_digest(bytes_of((const char *)digest, sizeof digest), 0);
}

/* Clients can compute keys, so the table needs the hash with the secret. */
static uint32_t hash_of(const struct client_id_claim *claim)
{
    return bytes_hash(bytes_of((const char *)claim->key, sizeof claim->key));
}

static bool has_key(const void *claim, const void *key)
{
    return memcmp(((const struct client_id_claim *)claim)->key, key, CLIENT_ID_KEY_BYTES) == 0;
}

/* --- closing the previous holder -------------------------------------------------------------- */

static void free_task(struct task *task)
{
    free(task);
}

/* The holder may have left meanwhile, or moved to another shard. */
static void close_holder(struct task *task, struct shard *shard)
{
    struct client_id_task *t = (struct client_id_task *)task;
    struct peer *holder;
    unsigned to;

    account_lock_write(&shard->broker->client_ids.lock);
    holder = t->closed == NULL ? NULL : t->closed->holder;
    to = holder == NULL ? shard->index : holder->shard->index;
    if (holder != NULL && to == shard->index)
        t->closed->closer = NULL;
    account_lock_write_end(&shard->broker->client_ids.lock);
    if (to != shard->index) {
        task_send(shard, task, to);
        return;
    }
    free(t);
    if (holder != NULL)
        peer_close(holder, STATUS_DUPLICATE_CLIENT_ID);
}

static struct client_id_task *new_task(void (*done)(struct task *task, struct shard *shard))
{
    struct client_id_task *t = malloc(sizeof *t);

    if (t != NULL)
        *t = (struct client_id_task){.task = {.done = done, .discard = free_task}};
    return t;
}

/* Ends the lock, and closes the holder of <old>, which has left the table or is NULL. If memory runs out, a holder on
 * another shard stays connected. */
static void unlock_and_close(struct shard *shard, struct client_id_claim *old, uint64_t new_user)
{
    struct client_id_task *t = NULL;
    struct peer *here = NULL;

    if (old != NULL) {
        old->stamp = 0;
        old->is_replaced = old->user == new_user;
        if (old->holder->shard == shard)
            here = old->holder;
        else if ((t = old->closer = new_task(close_holder)) != NULL)
            t->closed = old;
    }
    account_lock_write_end(&shard->broker->client_ids.lock);
    if (here != NULL)
        peer_close(here, STATUS_DUPLICATE_CLIENT_ID);
    if (t != NULL)
        close_holder(&t->task, shard);
}

/* --- other nodes ------------------------------------------------------------------------------ */

static void send_claim(struct route *route, const struct client_id_claim *claim)
{
    char key[2 * CLIENT_ID_KEY_BYTES + 1];
    char line[sizeof key + 64];

    if (!cluster_has_node(route) || !route->info.client_ids)
        return;
    sodium_bin2hex(key, sizeof key, claim->key, sizeof claim->key);
    snprintf(line, sizeof line, "CLAIM %s %llu %llu\r\n", key, (unsigned long long)claim->stamp,
             (unsigned long long)claim->user);
    peer_send(&route->peer, bytes_of_str(line));
}

static void announce(struct task *task, struct shard *home)
{
    for (struct route *route = home->broker->cluster->routes; route != NULL; route = route->next)
        send_claim(route, &((struct client_id_task *)task)->announced);
    free(task);
}

enum status client_ids_on_line(struct route *route, struct bytes words)
{
    struct shard *home = route->peer.shard;
    struct client_ids *ids = &home->broker->client_ids;
    struct client_id_claim claim = {0}, *own;
    struct bytes key, stamp, user;

    if (route->is_lookupd)
        return STATUS_OK;
    if (!bytes_take_word(&words, &key) || key.len != 2 * sizeof claim.key ||
        sodium_hex2bin(claim.key, sizeof claim.key, key.data, key.len, NULL, NULL, NULL) != 0 ||
        !bytes_take_word(&words, &stamp) || !bytes_to_u64(stamp, UINT64_MAX, &claim.stamp) ||
        (bytes_take_word(&words, &user) && !bytes_to_u64(user, UINT64_MAX, &claim.user)))
        return STATUS_BAD_ARGUMENTS;
    step_count_operation(home);
    account_lock_write(&ids->lock);
    if (claim.stamp > ids->last_stamp && claim.stamp <= INT64_MAX) /* so it never wraps around */
        ids->last_stamp = claim.stamp;
    own = table_find(&ids->claims, hash_of(&claim), has_key, claim.key);
    if (own != NULL &&
        (own->stamp != claim.stamp ? own->stamp > claim.stamp
                                   : strcmp(home->broker->server_id, route->info.server_id) > 0)) {
        claim = *own;
        account_lock_write_end(&ids->lock);
        send_claim(route, &claim); /* the route may be newer than that claim */
        return STATUS_OK;
    }
    if (own != NULL)
        table_remove(&ids->claims, hash_of(own), own);
    unlock_and_close(home, own, claim.user);
    return STATUS_OK;
}

/* --- clients ---------------------------------------------------------------------------------- */

bool client_ids_claim(struct client *c, struct client_id_claim *claim, struct bytes id)
{
    struct shard *shard = c->peer.shard;
    struct client_ids *ids = &shard->broker->client_ids;
    uint64_t wall_ns = broker_wall_ns(shard);
    struct client_id_task *t = NULL;
    struct client_id_claim *old;
    uint32_t hash;

    if (atomic_load(&shard->broker->has_routes) && (t = new_task(announce)) == NULL)
        return false;
    make_key(c, id, claim->key);
    claim->user = identify_user(&c->login);
    hash = hash_of(claim);
    account_lock_write(&ids->lock);
    old = table_find(&ids->claims, hash, has_key, claim->key);
    if (old != NULL ? !table_replace(&ids->claims, hash, old, claim)
                    : !table_add(&ids->claims, hash, claim)) {
        account_lock_write_end(&ids->lock);
        free(t);
        return false;
    }
    claim->holder = &c->peer;
    claim->stamp = ids->last_stamp = wall_ns > ids->last_stamp ? wall_ns : ids->last_stamp + 1;
    if (t != NULL)
        t->announced = *claim;
    unlock_and_close(shard, old, claim->user);
    if (t != NULL && shard->index == SHARD_HOME)
        announce(&t->task, shard);
    else if (t != NULL)
        task_send(shard, &t->task, SHARD_HOME);
    return true;
}

bool client_ids_release(struct client *c, struct client_id_claim *claim)
{
    struct client_ids *ids = &c->peer.shard->broker->client_ids;

    if (claim->holder == NULL)
        return claim->is_replaced;
    account_lock_write(&ids->lock);
    if (claim->stamp != 0)
        table_remove(&ids->claims, hash_of(claim), claim);
    claim->holder = NULL;
    if (claim->closer != NULL)
        claim->closer->closed = NULL;
    claim->closer = NULL;
    account_lock_write_end(&ids->lock);
    return claim->is_replaced;
}
