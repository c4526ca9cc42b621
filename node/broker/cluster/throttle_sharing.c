#include "node/broker/cluster/throttle_sharing.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/broker/api/task.h"
#include "node/broker/cluster/route.h"
#include "node/broker/login/login.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/config/auth.h"
#include "node/config/tokens.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#define CHARGE_NS_MIN (5 * CLOCK_NS_PER_MS)
#define CHARGE_NS_MAX (10 * CLOCK_NS_PER_SEC)
#define CHARGE_AGE_NS_MAX (2 * CLOCK_NS_PER_SEC)
#define HEX_NAME_SIZE (2 * AUTH_USER_NAME_MAX + 1)

/* A line on its way to the home shard, which owns the routes. */
struct charge {
    struct task task; /* first */
    char line[sizeof "MOD tokens CHARGE    \r\n" + 3 * (size_t)BYTES_U64_MAX + HEX_NAME_SIZE];
};

static uint64_t issuer_digest(const struct user *user)
{
    return bytes_digest(bytes_of_str(user->origin), bytes_digest(bytes_of_str(user->account), 0));
}

static bool may_share_name(const struct user *user)
{
    int64_t max = tokens_issuer_of(user)->limits.connections;

    return max == -1 || max > END_USER_CONNECTIONS;
}

static void free_charge(struct task *task)
{
    free(task);
}

static void send_charge(struct task *task, struct shard *home)
{
    for (struct route *r = cluster_first_node(home->broker->cluster); r != NULL;
         r = cluster_next_node(r)) {
        if (route_is_natter(r) && r->peer.outbox.pending < peer_max_pending(&r->peer) / 2)
            peer_send(&r->peer, bytes_of_str(((struct charge *)task)->line));
    }
    free_charge(task);
}

void throttle_sharing_charge(struct peer *publisher, uint64_t work_ns)
{
    const struct user *user = publisher->is_end_user ? login_of(publisher)->user : NULL;
    struct end_user_usage *usage = user == NULL ? NULL : user->usage;
    char name[HEX_NAME_SIZE];
    struct charge *charge;

    if (usage == NULL || may_share_name(user) ||
        atomic_fetch_add(&usage->unshared_ns, work_ns) + work_ns < CHARGE_NS_MIN ||
        (charge = malloc(sizeof *charge)) == NULL)
        return;
    sodium_bin2hex(name, sizeof name, (const unsigned char *)user->name, strlen(user->name));
    snprintf(charge->line, sizeof charge->line, "MOD tokens CHARGE %llu %llu %llu %s\r\n",
             (unsigned long long)broker_wall_ns(publisher->shard),
             (unsigned long long)atomic_exchange(&usage->unshared_ns, 0) / 2,
             (unsigned long long)issuer_digest(user), name);
    charge->task = (struct task){.done = send_charge, .discard = free_charge};
    task_send(publisher->shard, &charge->task, SHARD_HOME);
}

/* The user need not be connected here: it could otherwise connect to one node after the other. */
static void apply_charge(struct shard *home, struct token_issuer *issuer, const char *name,
                         uint64_t work_ns)
{
    struct account_lock *lock = &home->broker->address_limits.lock;
    struct end_user_usage *usage;

    account_lock_write(lock);
    usage = tokens_get_usage(issuer, name, home->now_ns);
    if (usage != NULL)
        step_charge_end_user(usage, home->now_ns, min_of(work_ns, CHARGE_NS_MAX));
    account_lock_write_end(lock);
}

enum status throttle_sharing_on_line(struct route *route, struct bytes words)
{
    struct shard *home = route->peer.shard;
    const struct auth *auth = home->options->auth;
    unsigned char name[AUTH_USER_NAME_MAX + 1] = {0};
    struct bytes hex;
    uint64_t sent_ns;
    uint64_t work_ns;
    uint64_t digest;

    if (auth == NULL || !cluster_has_node(route) || !bytes_skip(&words, "CHARGE "))
        return STATUS_OK;
    if (!bytes_take_u64(&words, INT64_MAX, &sent_ns) ||
        !bytes_take_u64(&words, UINT64_MAX, &work_ns) ||
        !bytes_take_u64(&words, UINT64_MAX, &digest) || !bytes_take_word(&words, &hex) ||
        sodium_hex2bin(name, sizeof name - 1, hex.data, hex.len, NULL, NULL, NULL) != 0)
        return STATUS_BAD_ARGUMENTS;
    if (sent_ns + CHARGE_AGE_NS_MAX < broker_wall_ns(home))
        return STATUS_OK;
    for (struct token_issuer *issuer = auth->issuers; issuer != NULL; issuer = issuer->next) {
        if (issuer->user.is_end_user && issuer_digest(&issuer->user) == digest)
            apply_charge(home, issuer, (const char *)name, work_ns);
    }
    return STATUS_OK;
}
