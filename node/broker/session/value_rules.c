#include "node/broker/session/value_rules.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/nats/subject.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/shard/broker.h"

#include <stdio.h>

#define AGE_MAX_NS (UINT64_C(1) << 61)

bool value_rules_hide_digests(struct link *link)
{
    const struct leaf *leaf = leaf_of(&link->peer);

    return leaf != NULL && leaf->rules.listed_bytes[LEAF_OUTWARD] > 0;
}

bool value_rules_may_send(struct link *link, struct account *account, struct bytes subject)
{
    const struct leaf *leaf = leaf_of(&link->peer);

    return leaf == NULL ? route_permissions_export(link->peer.shard, account, subject)
                        : leaf_rules_check(leaf, LEAF_OUTWARD, subject) == LEAF_CROSSES;
}

static bool copy_version(void *version, const struct last_value *value)
{
    *(struct value_version *)version = value->version;
    return true;
}

/* Leaves out the values that cannot win. Otherwise the same ones would use up the limit in each exchange. */
static bool passes_rate_limit(struct link *link, struct account *account,
                              const struct last_value *value, bool *was_limited)
{
    struct peer *p = &link->peer;
    struct value_version present;

    if (value->version.time_ns != 0 &&
        last_values_get(account, value->subject, p->shard->now_ns, copy_version, &present) &&
        !value_version_is_higher(value->version, present))
        return false;
    if (login_rate_limit_spend(p, value->payload.len))
        return true;
    *was_limited = true;
    return false;
}

/* A leaf connection cannot publish to a subject that the account maps to another one. */
static bool may_take(struct link *link, struct account *account, const struct last_value *value,
                     bool *was_limited)
{
    struct peer *p = &link->peer;
    struct leaf *leaf = leaf_of(p);
    const struct mappings *mappings = atomic_load(&account->mappings);
    const struct mapped *mapped;

    if (leaf == NULL)
        return route_permissions_import(p->shard, account, value->subject);
    if (leaf_rules_check(leaf, LEAF_INWARD, value->subject) != LEAF_CROSSES ||
        (leaf->login.has_dropping_limit && !passes_rate_limit(link, account, value, was_limited)))
        return false;
    if (mappings == NULL)
        return true;
    mapped = subject_mapping_apply(p->shard, mappings, value->subject);
    return mapped != NULL && mapped->outcome == MAPPING_UNCHANGED;
}

bool value_rules_read_version(struct link *link, struct bytes args, struct value_version *version,
                              uint64_t *number)
{
    uint64_t wall_ns = broker_wall_ns(link->peer.shard);
    bool is_trusted = link->values.is_trusted;

    if (!bytes_to_u64(bytes_take_until(&args, ' '), UINT64_MAX, &version->time_ns) ||
        !bytes_to_u64(bytes_take_until(&args, ' '), UINT64_MAX, &version->author) ||
        !bytes_to_u64(args, AGE_MAX_NS, number))
        return false;
    if (!is_trusted && !value_version_is_guessed(*version))
        version->author = value_author_through(version->author, link->values.author);
    if (version->time_ns <=
        wall_ns + (is_trusted ? VALUE_VERSION_AHEAD_MAX_NS : VALUE_VERSION_LEAF_AHEAD_MAX_NS))
        return true;
    log_ratelimited(LOG_WARN, "last_value.wrong_clock", "peer=\"%s\" ahead_seconds=%llu",
                    link->peer.kind->name_of(&link->peer),
                    (unsigned long long)((version->time_ns - wall_ns) / CLOCK_NS_A_SECOND));
    version->time_ns = 0;
    return true;
}

/* Returns since when all messages of this author have arrived, if it gives no versions. UINT64_MAX: they do not. */
static uint64_t connected_since(const struct link *link, struct value_version version)
{
    const struct value_exchanges *all = &link->peer.shard->broker->value_exchanges;

    for (const struct link_values *v = value_version_is_guessed(version) ? all->upstream : NULL;
         v != NULL; v = v->next) {
        if ((v->author | VALUE_AUTHOR_GUESSED) == version.author && !v->link->peer.is_closing)
            return v->opened_ns;
    }
    return UINT64_MAX;
}

enum last_value_merge value_rules_take(struct link *link, struct account *account,
                                       struct last_value *value, bool *was_limited)
{
    struct shard *shard = link->peer.shard;
    struct last_value_change change = {.now_ns = shard->now_ns, .wall_ns = broker_wall_ns(shard)};
    enum last_value_merge result;

    if (!subject_is_matchable(value->subject) || !may_take(link, account, value, was_limited) ||
        !storable_clean_value(shard, value))
        return LAST_VALUE_IGNORED;
    if (value->version.time_ns == 0) {
        value->version.time_ns =
            change.wall_ns > value->age_ns ? change.wall_ns - value->age_ns : 1;
        value->version.author |= VALUE_AUTHOR_GUESSED;
    }
    change.connected_ns = connected_since(link, value->version);
    result = last_values_merge(account, value, &change);
    if (result == LAST_VALUE_NEWS) {
        value->is_retained = !last_values_overlap(account, value->subject);
        delivery_publish_stored(shard, account, value, change.number, NULL);
    }
    return result;
}

void value_rules_take_hold(struct link *link, struct account *account, struct bytes args,
                           bool is_held)
{
    struct peer *p = &link->peer;
    struct hold_change change = {bytes_take_until(&args, ' '), is_held, VALUE_CLIENT_GONE};

    if (bytes_equal_str(args, value_end_names[VALUE_NODE_LOST]))
        change.why = VALUE_NODE_LOST;
    if (subject_is_matchable(change.subject) &&
        (!is_held || leaf_of(p) == NULL ||
         leaf_rules_check(leaf_of(p), LEAF_INWARD, change.subject) == LEAF_CROSSES)) {
        presence_take_change(account, p->cid, link->values.is_upstream ? HOLDS_DOWN : HOLDS_UP,
                             &change, p->shard->now_ns);
    }
}

/* Holds do not wait behind messages, and may fill half of the room for these. */
bool value_rules_send_holds(struct link *link, struct account *account, struct hold_cursor *cursor)
{
    struct peer *p = &link->peer;
    const char *name = link->account == NULL ? account->name : "-";
    char subject[LAST_VALUE_SUBJECT_MAX];
    char line[sizeof subject + ACCOUNT_NAME_MAX + 32];
    struct hold_change change;

    while (!p->is_closing && p->outbox.pending <= link_messages_max(link) / 2) {
        enum hold_reading found = presence_read(
            account, link->values.is_upstream ? HOLDS_UP : HOLDS_DOWN, cursor, &change, subject);
        int len = 0;

        if (found == HOLDS_ARE_READ)
            return true;
        if (found == HOLDS_RESET) {
            len = snprintf(line, sizeof line, "LVSYNC %s RESET\r\n", name);
        } else if (value_rules_may_send(link, account, change.subject)) {
            len = snprintf(line, sizeof line, "LVSYNC %s %s %.*s%s%s\r\n", name,
                           change.is_held ? "HOLD" : "FREE", BYTES_ARG(change.subject),
                           change.is_held ? "" : " ",
                           change.is_held ? "" : value_end_names[change.why]);
        }
        if (len > 0)
            peer_send(p, bytes_of(line, (size_t)len));
        if (step_is_over(p->shard, STEP_VISITS_AN_OPERATION))
            break;
    }
    return false;
}
