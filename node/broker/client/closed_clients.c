#include "node/broker/client/closed_clients.h"

#include "lib/base/text.h"
#include "node/auth/auth.h"
#include "node/broker/account/accounts.h"
#include "node/broker/client/client.h"
#include "node/broker/client/waiting.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

static_assert(AUTH_USER_NAME_MAX <= CLIENT_USER_MAX, "monitoring can search for every user");

/* --- facts about a client ---------------------------------------------------------------------- */

void client_get_facts(const struct client *client, struct client_facts *out)
{
    const struct peer *p = &client->peer;
    const struct user_labels labels = login_user_labels(&client->login);
    const char *name_tag = account_name_tag(client->account);

    *out = (struct client_facts){
        .cid = p->cid,
        .started_ns = p->started_ns,
        .active_ns = p->active_ns,
        .status = p->status,
        .rtt_ns = p->rtt_ns,
        .pending = p->outbox.pending,
        .waiting = client->waiting == NULL ? 0 : client->waiting->bytes,
        .dropped_msgs = client->waiting == NULL ? 0 : client->waiting->dropped,
        .in_msgs = p->in_msgs,
        .in_bytes = p->in_bytes,
        .out_msgs = p->out_msgs,
        .out_bytes = p->out_bytes,
        .subscriptions = client_subscription_count(client),
        .refused_subscriptions = p->refused_subscriptions,
        .port = p->port,
        .is_silent = client->is_silent,
        .port_kind = client->port_kind,
        .tls_version = text_or_empty(p->tls_version),
        .tls_suite = text_or_empty(p->tls_suite),
        .ip = p->ip,
        .name = text_or_empty(client->connect.name),
        .lang = text_or_empty(client->connect.lang),
        .version = text_or_empty(client->connect.version),
        .user = login_user_name(&client->login),
        .account = client->login.is_admitted ? client->account->name : "",
        .name_tag = name_tag == client->account->name ? "" : name_tag,
        .issuer_key = text_or_empty(labels.issuer_key),
        .tags = labels.tags,
        .unsupported = p->kind->format == NULL ? "" : text_or_empty(client->connect.unsupported),
        .slow_rule = waiting_rule_text(client),
    };
}

/* --- closed clients ---------------------------------------------------------------------------- */

struct closed_client {
    struct client_facts facts;
    char texts[];
};

/* Strings to copy, because the client owns them, and how much of each. */
static const struct {
    size_t at;
    size_t max;
} text_fields[] = {
    {offsetof(struct client_facts, ip), PEER_IP_MAX},
    {offsetof(struct client_facts, unsupported), CLOSED_CLIENT_TEXT_MAX},
    {offsetof(struct client_facts, name), CLOSED_CLIENT_TEXT_MAX},
    {offsetof(struct client_facts, lang), CLOSED_CLIENT_TEXT_MAX},
    {offsetof(struct client_facts, version), CLOSED_CLIENT_TEXT_MAX},
    {offsetof(struct client_facts, user), CLIENT_USER_MAX},
    {offsetof(struct client_facts, account), ACCOUNT_NAME_MAX},
    {offsetof(struct client_facts, name_tag), ACCOUNT_NAME_MAX},
    {offsetof(struct client_facts, issuer_key), NKEY_TEXT_LEN},
    {offsetof(struct client_facts, slow_rule), SLOW_RULE_TEXT_SIZE},
};

#define TEXT_FIELDS (sizeof text_fields / sizeof text_fields[0])

static const char **text_field(struct client_facts *facts, size_t i)
{
    return (const char **)((char *)facts + text_fields[i].at);
}

static struct closed_client *copy_facts(const struct client *client, uint64_t now_ns)
{
    struct client_facts facts;
    struct closed_client *copy;
    size_t len = 0;

    client_get_facts(client, &facts);
    facts.stopped_ns = now_ns;
    facts.tags = NULL;
    for (size_t i = 0; i < TEXT_FIELDS; i++)
        len += strnlen(*text_field(&facts, i), text_fields[i].max) + 1;
    copy = malloc(sizeof *copy + len);
    if (copy == NULL)
        return NULL;
    len = 0;
    for (size_t i = 0; i < TEXT_FIELDS; i++) {
        const char **text = text_field(&facts, i);
        size_t text_len = strnlen(*text, text_fields[i].max);

        *text = memcpy(copy->texts + len, *text, text_len);
        copy->texts[len + text_len] = '\0';
        len += text_len + 1;
    }
    copy->facts = facts;
    return copy;
}

void closed_clients_fini(struct closed_clients *closed)
{
    for (uint32_t i = 0; i < closed->cap; i++)
        free(closed->ring[i]);
    free(closed->ring);
    *closed = (struct closed_clients){0};
}

/* Allocates the ring for the first closed client. When a reload changes its size, all clients are forgotten. */
static bool set_cap(struct closed_clients *closed, uint32_t max)
{
    if (closed->cap == max)
        return max > 0;
    closed_clients_fini(closed);
    if (max == 0)
        return false;
    closed->ring = calloc(max, sizeof *closed->ring);
    closed->cap = closed->ring == NULL ? 0 : max;
    return closed->ring != NULL;
}

void closed_clients_add(struct closed_clients *closed, const struct client *client, uint64_t now_ns,
                        uint32_t max)
{
    struct closed_client *copy;
    struct closed_client **place;

    if (!set_cap(closed, max))
        return;
    copy = copy_facts(client, now_ns);
    if (copy == NULL)
        return;
    place = &closed->ring[closed->total % closed->cap];
    free(*place);
    *place = copy;
    copy->facts.close_number = ++closed->total;
    if (closed->count < closed->cap)
        closed->count++;
}

const struct client_facts *closed_clients_at(const struct closed_clients *closed, uint32_t i)
{
    assert(i < closed->count);
    return &closed->ring[(closed->total - 1 - i) % closed->cap]->facts;
}

const struct client_facts *closed_clients_find(const struct closed_clients *closed,
                                               uint64_t close_number, uint64_t cid)
{
    /* Clients closed since; wraps around for future numbers. */
    uint64_t after = closed->total - close_number;
    const struct client_facts *facts;

    if (close_number == 0 || after >= closed->count)
        return NULL;
    facts = closed_clients_at(closed, (uint32_t)after);
    return facts->cid == cid ? facts : NULL;
}

void closed_clients_check(const struct closed_clients *closed)
{
    assert(closed->count <= closed->cap);
    assert(closed->count <= closed->total);
    for (uint32_t i = 0; i < closed->count; i++)
        assert(closed_clients_at(closed, i)->stopped_ns != 0);
}
