#include "node/protocols/mqtt/client_ids.h"

#include "lib/base/minmax.h"
#include "node/auth/tokens.h"
#include "node/broker/api/protocol.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

/* Closes an owner on another shard, or announces a claim to other nodes. */
struct client_id_task {
    struct task task; /* first */
    /* The claim whose owner is to be closed, or NULL if it was released meanwhile. The table's lock guards it. */
    struct client_id_claim *closed;
    struct client_id_claim announced;
};

/* --- the table -------------------------------------------------------------------------------- */

void client_ids_fini(void *state)
{
    table_fini(&((struct client_ids *)state)->claims);
}

static struct client_ids *ids_of(const struct shard *shard)
{
    return module_state(shard, mqtt_slot);
}

/* The final zero separates the texts. */
static void add_text(crypto_generichash_state *state, const char *text)
{
    text = text == NULL ? "" : text;
    crypto_generichash_update(state, (const uint8_t *)text, strlen(text) + 1);
}

static void make_key(const char *account, const struct user *user, struct bytes id, uint8_t *key)
{
    bool is_end_user = user != NULL && user->kind == AUTH_JWT;
    crypto_generichash_state state;

    crypto_generichash_init(&state, NULL, 0, CLIENT_ID_KEY_BYTES);
    add_text(&state, account);
    add_text(&state, is_end_user ? tokens_issuer_of(user)->issuer : NULL);
    add_text(&state, is_end_user ? user->name : NULL);
    crypto_generichash_update(&state, (const uint8_t *)id.data, id.len);
    crypto_generichash_final(&state, key, CLIENT_ID_KEY_BYTES);
}

static uint64_t identify_user(const struct user *user)
{
    uint8_t digest[CLIENT_ID_KEY_BYTES];
    crypto_generichash_state state;

    crypto_generichash_init(&state, NULL, 0, sizeof digest);
    add_text(&state, user == NULL ? NULL : user->origin);
    add_text(&state, user == NULL ? NULL : user->name[0] != '\0' ? user->name : user->nkey);
    crypto_generichash_final(&state, digest, sizeof digest);
    return bytes_digest(bytes_of((const char *)digest, sizeof digest), 0);
}

/* A client could choose ids whose keys collide in the table. bytes_hash() prevents that with its secret seed. */
static uint32_t hash_of(const struct client_id_claim *claim)
{
    return bytes_hash(bytes_of((const char *)claim->key, sizeof claim->key));
}

static bool has_key(const void *claim, const void *key)
{
    return memcmp(((const struct client_id_claim *)claim)->key, key, CLIENT_ID_KEY_BYTES) == 0;
}

/* --- closing the previous owner -------------------------------------------------------------- */

static void close_here(struct shard *shard, const struct client_id_claim *claim)
{
    if (claim->will_timer != NULL)
        timers_set(shard_view(shard).timers, claim->will_timer, shard_view(shard).now_ns);
    else
        client_close(claim->owner, STATUS_DUPLICATE_CLIENT_ID);
}

/* The owner may have left meanwhile, or moved to another shard. */
static void close_owner(struct task *task, struct shard *shard)
{
    struct client_id_task *t = (struct client_id_task *)task;
    struct client *owner;
    unsigned to;

    account_lock_write(&ids_of(shard)->lock);
    owner = t->closed == NULL ? NULL : t->closed->owner;
    to = owner == NULL ? shard_view(shard).index : client_shard_index(owner);
    if (owner != NULL && to == shard_view(shard).index)
        t->closed->closer = NULL;
    account_lock_write_end(&ids_of(shard)->lock);
    if (to != shard_view(shard).index) {
        task_send(shard, task, to);
        return;
    }
    if (owner != NULL)
        close_here(shard, t->closed);
    free(t);
}

static struct client_id_task *new_task(void (*done)(struct task *task, struct shard *shard))
{
    struct client_id_task *t = malloc(sizeof *t);

    if (t != NULL)
        *t = (struct client_id_task){.task = {.done = done, .discard = task_free}};
    return t;
}

/* Unlocks the table, and closes the owner of the claim <old>. That claim has been removed from the table, or is NULL.
 * If memory runs out, an owner on another shard stays connected. */
static void unlock_and_close(struct shard *shard, struct client_id_claim *old, uint64_t new_user)
{
    struct client_id_task *t = NULL;
    struct client_id_claim *here = NULL;

    if (old != NULL) {
        old->stamp = 0;
        old->is_replaced = old->user == new_user;
        if (client_shard_index(old->owner) == shard_view(shard).index)
            here = old;
        else if ((t = old->closer = new_task(close_owner)) != NULL)
            t->closed = old;
    }
    account_lock_write_end(&ids_of(shard)->lock);
    if (here != NULL)
        close_here(shard, here);
    if (t != NULL)
        close_owner(&t->task, shard);
}

/* --- other nodes ------------------------------------------------------------------------------ */

static void send_claim(struct link *link, const struct client_id_claim *claim)
{
    char key[2 * CLIENT_ID_KEY_BYTES + 1];
    char line[sizeof key + 64];

    if (!link_view(link).info->client_ids)
        return;
    sodium_bin2hex(key, sizeof key, claim->key, sizeof claim->key);
    snprintf(line, sizeof line, "CLAIM %s %llu %llu", key, (unsigned long long)claim->stamp,
             (unsigned long long)claim->user);
    link_send_line(link, mqtt_slot, line, bytes_of("", 0));
}

static void announce(struct task *task, struct shard *home)
{
    for (struct link *link = NULL; (link = link_next(home, link)) != NULL;)
        send_claim(link, &((struct client_id_task *)task)->announced);
    free(task);
}

void client_ids_link_opened(struct link *link)
{
    struct client_ids *ids = ids_of(link_view(link).shard);
    const struct client_id_claim *claim;
    struct client_id_claim *copies; /* sending may close the link, which takes other locks */
    uint32_t count = 0;

    account_lock_write(&ids->lock);
    copies =
        table_count(&ids->claims) == 0 ? NULL : calloc(table_count(&ids->claims), sizeof *copies);
    for (uint32_t at = 0; copies != NULL && (claim = table_next(&ids->claims, &at)) != NULL;)
        copies[count++] = *claim;
    account_lock_write_end(&ids->lock);
    for (uint32_t i = 0; i < count && !link_view(link).is_behind; i++)
        send_claim(link, &copies[i]);
    free(copies);
}

enum status client_ids_on_line(struct link *link, struct bytes words)
{
    struct shard *home = link_view(link).shard;
    struct client_ids *ids = ids_of(home);
    struct client_id_claim claim = {0}, *own;
    struct bytes key, stamp, user;

    if (!bytes_skip(&words, "CLAIM "))
        return STATUS_OK; /* a verb of a later version */
    if (!bytes_take_word(&words, &key) || key.len != 2 * sizeof claim.key ||
        sodium_hex2bin(claim.key, sizeof claim.key, key.data, key.len, NULL, NULL, NULL) != 0 ||
        !bytes_take_word(&words, &stamp) || !bytes_to_u64(stamp, UINT64_MAX, &claim.stamp) ||
        (bytes_take_word(&words, &user) && !bytes_to_u64(user, UINT64_MAX, &claim.user)))
        return STATUS_BAD_ARGUMENTS;
    account_lock_write(&ids->lock);
    if (claim.stamp > ids->last_stamp && claim.stamp <= INT64_MAX) /* so it never wraps around */
        ids->last_stamp = claim.stamp;
    own = table_find(&ids->claims, hash_of(&claim), has_key, claim.key);
    if (own != NULL && (own->stamp != claim.stamp ? own->stamp > claim.stamp
                                                  : strcmp(shard_view(home).server_id,
                                                           link_view(link).info->server_id) > 0)) {
        claim = *own;
        account_lock_write_end(&ids->lock);
        /* Our claim is newer. The other node may have missed it, if there was no route at the time. */
        send_claim(link, &claim);
        return STATUS_OK;
    }
    if (own != NULL)
        table_remove(&ids->claims, hash_of(own), own);
    unlock_and_close(home, own, claim.user);
    return STATUS_OK;
}

/* --- clients ---------------------------------------------------------------------------------- */

bool client_ids_claim(struct client *c, struct client_id_claim *claim, struct bytes id,
                      uint64_t age_ns)
{
    struct client_view client = client_view(c);
    struct shard *shard = client.shard;
    struct client_ids *ids = ids_of(shard);
    uint64_t wall_ns = shard_wall_ns(shard);
    struct client_id_task *t = NULL;
    struct client_id_claim *old;
    uint32_t hash;

    if (shard_view(shard).has_routes && (t = new_task(announce)) == NULL)
        return false;
    make_key(account_view(client.account).name, client.user, id, claim->key);
    claim->user = identify_user(client.user);
    hash = hash_of(claim);
    account_lock_write(&ids->lock);
    old = table_find(&ids->claims, hash, has_key, claim->key);
    if (old != NULL ? !table_replace(&ids->claims, hash, old, claim)
                    : !table_add(&ids->claims, hash, claim)) {
        account_lock_write_end(&ids->lock);
        free(t);
        return false;
    }
    claim->owner = c;
    claim->stamp = ids->last_stamp = wall_ns > ids->last_stamp ? wall_ns : ids->last_stamp + 1;
    if (age_ns != 0)
        claim->stamp = max_of(wall_ns - age_ns, old != NULL ? old->stamp + 1 : 1);
    if (t != NULL)
        t->announced = *claim;
    unlock_and_close(shard, old, claim->user);
    if (t != NULL && shard_view(shard).index == SHARD_HOME)
        announce(&t->task, shard);
    else if (t != NULL)
        task_send(shard, &t->task, SHARD_HOME);
    return true;
}

bool client_ids_takes_over(struct client *c, const struct user *user)
{
    struct client_ids *ids = ids_of(client_view(c).shard);
    struct client_id_claim claim, *old;
    bool is_connected;

    make_key(user->account, user, bytes_of_str(session_view(c).name), claim.key);
    account_lock_write(&ids->lock);
    old = table_find(&ids->claims, hash_of(&claim), has_key, claim.key);
    is_connected = old != NULL && old->will_timer == NULL;
    account_lock_write_end(&ids->lock);
    return is_connected;
}

bool client_ids_is_newest(struct client *c, const struct client_id_claim *claim)
{
    struct client_ids *ids = ids_of(client_view(c).shard);
    bool is_newest;

    account_lock_write(&ids->lock);
    is_newest = claim->stamp != 0;
    account_lock_write_end(&ids->lock);
    return is_newest;
}

bool client_ids_release(struct client *c, struct client_id_claim *claim)
{
    struct client_ids *ids = ids_of(client_view(c).shard);

    if (claim->owner == NULL)
        return claim->is_replaced;
    account_lock_write(&ids->lock);
    if (claim->stamp != 0)
        table_remove(&ids->claims, hash_of(claim), claim);
    claim->owner = NULL;
    if (claim->closer != NULL)
        claim->closer->closed = NULL;
    claim->closer = NULL;
    account_lock_write_end(&ids->lock);
    return claim->is_replaced;
}
