/* Implements the parts of api/login.h that are not in login/login.c. The module for operator mode and auth callout
 * calls them.
 *
 * In operator mode, the options of an account come from its JWT, which can change at any time. That works like a reload
 * of single accounts, and runs on the home shard:
 *
 *   account_load()     creates the account. Its struct account_load lists the account's connections.
 *   account_apply()    gives it new options, and notes what has changed.
 *   accounts_renew()   visits each shard, which checks its connections in these accounts against the new options. */
#include "node/broker/api/login.h"

#include "node/auth/certificate.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/link/link.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

struct login_view login_view(struct peer *p)
{
    const struct login *login = p == NULL ? NULL : login_of(p);

    if (login == NULL)
        return (struct login_view){0};
    return (struct login_view){
        .shard = p->shard,
        .cid = p->cid,
        .ip = p->ip,
        .type = login->type,
        .connect = p->kind->login->connect_of(p),
        .protocol = client_of(p) == NULL ? NULL : client_protocols[client_of(p)->port_kind].name,
        .nonce = login->nonce,
        .pem = login->has_refusal || login->certificate == NULL ? NULL : login->certificate->pem,
        .tls = p->tls_version == NULL ? (struct tls_names){0}
                                      : peer_tls_names(p->tls_version, p->tls_suite),
        .task = login->has_task ? login->task : NULL,
        .is_foreign = login->is_foreign};
}

/* --- accounts --------------------------------------------------------------------------------- */

struct account *account_load(struct shard *home, const char *name, struct account_load *load)
{
    *load = (struct account_load){.account = broker_account(home->broker, bytes_of_str(name))};
    if (load->account != NULL)
        load->account->load = load;
    return load->account;
}

bool account_apply(struct shard *home, struct account_load *load,
                   const struct auth_account *options)
{
    struct account *account = load->account;
    bool is_complete;

    /* The casts turn -1, which means no limit, into the largest number. */
    load->has_fewer_subscriptions =
        (uint64_t)options->max_subscriptions < (uint64_t)account->max_subscriptions;
    load->has_other_max_connections = options->max_connections != account->max_connections;
    is_complete = account_configure(account, options);
    load->has_new_streams = account->has_new_streams;
    MODULES_CALL(account_configured, home, account, options);
    account_write(account);
    interest_touch_all(&account->interest); /* plans know which subjects are imported services */
    load->needs_visit = load->is_renewed || table_count(&load->peers) > 0;
    account_write_end(account);
    return is_complete;
}

/* Applies the account's new options to one connection, which may be closed and freed. */
static void check_peer(const struct account_load *load, struct peer *p)
{
    struct client *c = client_of(p);

    if (c != NULL)
        /* With 0 as the old limit, no INFO announces the new one. nats-server sends none either. */
        p->limits.payload_max = 0;
    p->kind->options_changed(p);
    if (load->has_fewer_subscriptions && !peer_is_closing(p) && login_of(p)->is_admitted &&
        login_is_at_subscription_limit(p, c != NULL ? client_subscription_count(c)
                                                    : (uint32_t)link_of(p)->interest_count))
        peer_close(p, STATUS_NO_SUBSCRIPTIONS_LEFT);
    /* Free a closing peer now, because it may still point to the old imports. */
    if (peer_is_closing(p) && p->shard->free_peer != NULL)
        p->shard->free_peer(p);
}

/* Checking a peer takes locks, and may free it. So this first collects those of the shard. Without memory for that, it
 * searches all peers of the shard. */
static void check_peers(const struct account_load *load, struct shard *shard)
{
    struct account *account = load->account;
    uint32_t count = 0;
    struct peer **peers;
    struct peer *p;

    account_read(account);
    peers = calloc(table_count(&load->peers) + 1, sizeof(struct peer *));
    for (uint32_t at = 0; peers != NULL && (p = table_next(&load->peers, &at)) != NULL;) {
        if (p->shard == shard)
            peers[count++] = p;
    }
    account_read_end(account);
    for (uint32_t i = 0; i < count; i++)
        check_peer(load, peers[i]);
    for (struct peer *next = peers == NULL ? shard->peers : NULL; (p = next) != NULL;) {
        next = p->next;
        if (login_of(p) != NULL && p->kind->account_of(p) == account)
            check_peer(load, p);
    }
    free(peers);
}

static void visit_shard(void *first, struct shard *shard)
{
    subject_mapping_clear(shard);
    for (struct account_load *load = first; load != NULL; load = load->next) {
        if (load->needs_visit)
            check_peers(load, shard);
    }
}

void accounts_renew(struct shard *home, struct account_load *first)
{
    bool needs_visit = false;

    for (struct account_load *load = first; load != NULL; load = load->next) {
        load->account->has_new_streams = load->has_new_streams;
        needs_visit |= load->needs_visit;
    }
    if (needs_visit)
        home->callbacks.visit_all(home, visit_shard, first);
    for (struct account_load *load = first; load != NULL; load = load->next) {
        load->account->has_new_streams = false;
        if (!load->is_renewed || load->has_other_max_connections)
            MODULES_CALL_IN(events, limit_changed, home, load->account);
        load->is_renewed = true;
    }
}
