/* arrivals: stamps and stores live messages. store_client.h declares the functions.
 *
 * The broker calls arrivals_put() on the shard where a batch enters the node, before it delivers the batch. The
 * batch comes from a client or from another server, and has one subject (struct arrival in api/store.h).
 *
 * Where a message enters the cluster, decide() gives the store's verdict (api/verdict.h) before anything changes.
 *
 * Subscribers get each accepted message, even one that *loses* against the stored value because its version is lower.
 * They would then end with another value than the store. arrivals_put() and arrivals_check() detect that, and the
 * broker sends the value after the message. dispatch.h has the exceptions for histories and versions. */
#include "node/features/values/dispatch.h"
#include "node/features/values/exchange.h"
#include "node/features/values/markers.h"
#include "node/features/values/store_client.h"

#include <sodium.h>

/* The year 2106. A later time could push the following stamps beyond STAMP_NS_MAX. */
#define ACCEPTED_NS_MAX (STAMP_NS_MAX - STAMP_NS_MAX / 16)
#define RENEWAL_PART 16 /* a holder publishes a value again after this part of max_age */

/* The stamp of another node also identifies its message. If this node replaced the stamp, a later fetch would store
 * the message again. So it accepts a time even if a clock is wrong. */
bool arrivals_accept_time(struct store *store, struct link *link, uint64_t time_ns)
{
    if (time_ns <= store->wall_ns + AHEAD_NS_MAX)
        return true;
    log_ratelimited(LOG_WARN, "last_value.wrong_clock", "peer=\"%s\" ahead_seconds=%llu",
                    store_link_view(link).name,
                    (unsigned long long)((time_ns - store->wall_ns) / CLOCK_NS_PER_SEC));
    store_report(
        store, "Message timestamps are far ahead of this node's clock, so a clock is or was wrong. "
               "The first last_value.wrong_clock in the log names the other node. Use NTP.");
    return time_ns < ACCEPTED_NS_MAX;
}

/* Returns the key of the client's share, which is the same at all nodes, or 0 if the client is not an end user. The
 * hash is cryptographic, because end users may choose their names, and must not find one that uses the share of
 * another. A namesake whose messages come from another account is another user. */
static uint64_t digest_end_user(const struct store *store, struct client *client)
{
    const struct user *user = client == NULL ? NULL : client_view(client).user;
    uint64_t key[2] = {0};
    uint64_t digest[2];

    if (user == NULL || !user->is_end_user)
        return 0;
    key[0] = user->origin == NULL ? 0 : bytes_digest(bytes_of_str(user->origin), 0);
    if (client_view(client).account != store->account)
        key[1] = bytes_digest(bytes_of_str(account_view(client_view(client).account).name), 0);
    crypto_generichash((unsigned char *)digest, sizeof digest, (const unsigned char *)user->name,
                       strlen(user->name), (unsigned char *)key, sizeof key);
    return digest[0] % (STAMP_NS_MAX / 2) + 1;
}

static uint32_t cid_of(struct client *client)
{
    return client == NULL ? 0 : (uint32_t)client_view(client).cid;
}

/* Whether somebody other than <client> has set the value of <s> after <time_ns>. <s> may be NULL. Both times are on
 * this node's monotonic clock, so the clocks of other nodes do not matter. */
static bool has_overtaken(const struct subject *s, struct client *client, uint64_t time_ns)
{
    const struct entry *known = subject_entry_to_beat(s);

    return known != nullptr && s->publisher_cid != cid_of(client) &&
           (int64_t)(known->created_ns - time_ns) > 0;
}

bool arrivals_is_overtaken(struct client *client, struct bytes subject, uint64_t time_ns)
{
    struct store *store = store_of(client_view(client).account);
    bool is_overtaken;

    if (store == NULL)
        return false;
    account_lock_read(&store->lock);
    is_overtaken = has_overtaken(subject_find(store, subject), client, time_ns);
    account_lock_read_end(&store->lock);
    return is_overtaken;
}

/* Returns the version for a message that describes an earlier time, such as the MQTT will "offline". The will must
 * replace the "online" of its own connection. But the device may have reconnected to another node, and its new
 * "online" must win. So the will gets the lowest version that beats the known value, and none from before its
 * connection began. If the known value has overtaken the will, the will gets a version that loses. */
static uint64_t backdated_version(const struct store *store, const struct arrival *arrival)
{
    const struct entry *known = subject_entry_to_beat(store->pinned);
    uint64_t since_ns = min_of(min_of(arrival->connected_ns, arrival->dated_ns), store->now_ns);
    uint64_t earliest_ns = store->wall_ns - min_of(store->wall_ns, store->now_ns - since_ns + 1);

    if (known == NULL)
        return earliest_ns;
    if (has_overtaken(store->pinned, arrival->client, arrival->dated_ns))
        return min_of(known->version_ns - 1, earliest_ns);
    return max_of(known->version_ns + 1, earliest_ns);
}

/* Stamps a batch that enters the cluster here. Returns whether the batch has a valid stamp, of this node or another. */
static bool ensure_stamp(struct store *store, const struct rule *rule, struct arrival *arrival)
{
    struct stamp *stamp = &arrival->stamp;

    if (!arrival->enters_cluster)
        return stamp_is_valid(stamp) && arrivals_accept_time(store, arrival->link, stamp->time_ns);
    *stamp = (struct stamp){.end_user = digest_end_user(store, arrival->client)};
    if (arrival->dated_ns != 0)
        stamp->version_ns = backdated_version(store, arrival);
    sequences_stamp(store, rule_kind(rule), arrival->count, stamp);
    return true;
}

/* Handles a batch that no node has stamped, and that is therefore only delivered. The old value is dropped: a new
 * subscriber should get no price rather than an outdated one.
 *
 * A hub sends all retained messages to each leaf node with an MQTT port, whether its devices want them or not. So these
 * are a problem only if they cost a value. */
static void refuse_unstamped(struct store *store, const struct rule *rule, struct arrival *arrival)
{
    bool drops_value =
        !rule_has_presence(rule) && !rule->is_revocation && subject_has_value(store->pinned);

    arrival->refusal = "sent_to_several_nodes";
    store->figures.refused += arrival->count;
    if (drops_value)
        store_drop_value(store, store->pinned);
    if (rule->is_retained && !drops_value)
        return;
    log_ratelimited(LOG_WARN, "last_value.not_stored",
                    "account=\"%s\" subject=\"%.*s\" peer=\"%s\"", store->name,
                    (int)min_of(arrival->subject.len, 200), arrival->subject.data,
                    arrival->link == NULL ? "" : store_link_view(arrival->link).name);
    store_report(store, "Messages were delivered, but not stored, because a hub, a nats-server "
                        "or a node without the rule sent them to each node. Publish them at a "
                        "node with the rule: see last_value.not_stored in the log.");
}

void arrivals_add_gap_if_late(struct store *store, const struct stamp *added, bool is_refetched)
{
    const struct sequence *sequence = sequences_find(&store->sequences, added->sequence_id);
    const struct entry *oldest;

    if (sequence == NULL || !sequence_is_history(sequence->id) ||
        added->time_ns > sequence->released_ns)
        return;
    /* A message that was fetched again and trimmed at once has been here before. */
    oldest = entry_first(store->pinned->history, IN_HISTORY);
    if (added->time_ns <= sequence->complete_ns &&
        (!is_refetched || oldest == NULL || oldest->time_ns > added->time_ns))
        return;
    markers_add(store, subject_name(store->pinned));
}

/* Returns the publisher if its client will ask for a confirmation. Otherwise, or when out of memory, NULL. */
static struct publisher *get_awaiting_publisher(struct store *store, const struct arrival *arrival)
{
    return arrival->is_awaited ? store_client_get_publisher(arrival->client, store) : nullptr;
}

/* Leaves out message <index> of the batch. If the store has <known> in its place, the publisher is confirmed when the
 * other nodes have <known>, and gets the event id of that message. */
static void ignore_message(struct store *store, struct shard *shard, struct arrival *arrival,
                           uint32_t index, struct verdict verdict, const struct entry *known)
{
    struct sequence *sequence;
    struct publisher *pub;

    delivery_ignore_message(shard, index, verdict);
    arrival->ignored_count++;
    if (known == nullptr || arrival->is_dry_run)
        return;
    store->figures.ignored++;
    pub = get_awaiting_publisher(store, arrival);
    if (pub == nullptr)
        return;
    pub->stored_ns = ++store->sequences.clock_ns;
    if (known->time_ns > pub->message_ns) {
        pub->message_ns = known->time_ns;
        pub->message_sequence_id = known->sequence_id;
    }
    sequence = sequences_find(&store->sequences, known->sequence_id);
    if (sequence != nullptr)
        sequence->repeated_ns = pub->stored_ns;
}

/* Returns the limit that keeps a message from a publisher who can be told, or LIMIT_NONE. */
static enum limit find_limit(struct store *store, const struct rule *rule,
                             const struct arrival *arrival, const struct addition *a)
{
    enum limit limit = arrival->may_refuse ? store_find_limit(store, rule, a) : LIMIT_NONE;
    const struct publisher *pub;

    if (!arrival->may_refuse || limit != LIMIT_NONE || !rule_has_presence(rule) ||
        store->pinned == nullptr || a->message.payload.len == a->message.header_len ||
        (store->pinned->held != nullptr && !client_holds_published_values(arrival->client)))
        return limit;
    pub = store_client_get_publisher(arrival->client, store);
    return presence_has_room(store, pub == nullptr ? nullptr : pub->holder, store->pinned,
                             a->stamp.end_user)
               ? LIMIT_NONE
               : LIMIT_MAX_LAST_VALUE_BYTES;
}

/* Returns the verdict on a message that enters the cluster here, and changes nothing in the store. Sets *known to the
 * entry that makes it a duplicate or outdated, or to NULL. */
static struct verdict decide(struct store *store, const struct rule *rule, struct arrival *arrival,
                             const struct addition *a, const struct entry **known)
{
    const struct subject *s = store->pinned;
    uint64_t version = 0;

    if (rule->is_versioned)
        version = store_read_version(bytes_of(a->message.payload.data, a->message.header_len));
    arrival->identity = rule->is_versioned ? version : a->id_digest;
    *known = nullptr;
    if (rule->is_versioned && version == 0)
        return verdict_of_loss(LOSS_BAD_VERSION);
    if ((*known = message_id_find(store, s, a->id_digest)) != nullptr)
        return (struct verdict){.kind = VERDICT_DUPLICATE};
    if (rule->is_versioned && s != nullptr && s->value != nullptr &&
        store_read_version(entry_headers(s->value)) >= version) {
        *known = s->value;
        return (struct verdict){.kind = VERDICT_OUTDATED};
    }
    return verdict_of_limit(find_limit(store, rule, arrival, a));
}

/* Whether a message that enters the cluster here is accepted. If not, it is left out of the batch. */
static bool admit_message(struct store *store, struct shard *shard, const struct rule *rule,
                          struct arrival *arrival, uint32_t index, const struct addition *a)
{
    const struct entry *known;
    struct verdict verdict = decide(store, rule, arrival, a, &known);

    /* A later version is not the original of this message. */
    if (known != nullptr && (verdict.kind == VERDICT_DUPLICATE ||
                             store_read_version(entry_headers(known)) == arrival->identity))
        arrival->is_original_orphaned |= !exchange_knows_node(store, known->sequence_id);
    if (verdict.limit != LIMIT_NONE && !arrival->is_dry_run)
        store_count_refusal(store, a, verdict.limit);
    if (verdict.kind != VERDICT_ACCEPTED)
        ignore_message(store, shard, arrival, index, verdict, known);
    return verdict.kind == VERDICT_ACCEPTED;
}

static struct addition addition_of(struct shard *shard, const struct arrival *arrival,
                                   uint32_t index, struct stamp stamp)
{
    struct addition a = {.message = delivery_message(shard, index),
                         .stamp = stamp,
                         .publisher_cid = cid_of(arrival->client)};

    if (a.message.header_len > 0)
        a.id_digest = message_id_digest(&a.message, stamp.end_user);
    return a;
}

/* Whether the last message of a batch stands for all: none has to be kept, remembered by its id, or refused. */
static bool needs_only_last(struct store *store, struct shard *shard, const struct rule *rule,
                            const struct arrival *arrival)
{
    struct addition largest = {
        .message = {.subject = arrival->subject, .payload.len = arrival->size_max},
        .stamp = arrival->stamp};

    if (arrival->count == 1 || arrival->is_history || rule->is_versioned)
        return false;
    for (uint32_t i = 0; arrival->has_headers && i < arrival->count; i++) {
        struct event m = delivery_message(shard, i);

        if (headers_mention(bytes_of(m.payload.data, m.header_len), MESSAGE_ID_HEADER))
            return false;
    }
    return find_limit(store, rule, arrival, &largest) == LIMIT_NONE;
}

/* Stores the accepted messages of a batch. Returns whether the last one that subscribers get is now the value. */
static bool add_messages(struct store *store, struct shard *shard, const struct rule *rule,
                         struct arrival *arrival)
{
    /* A message that is not admitted uses no stamp, so the others remain 1 ns apart. */
    uint32_t stamped = needs_only_last(store, shard, rule, arrival) ? arrival->count - 1 : 0;
    bool has_hole = false;
    bool has_won = false;

    for (uint32_t i = stamped; i < arrival->count; i++) {
        struct addition a =
            addition_of(shard, arrival, i, stamp_of_message(arrival->stamp, stamped));

        if (arrival->enters_cluster && !admit_message(store, shard, rule, arrival, i, &a))
            continue;
        stamped++;
        if (sequence_is_history(a.stamp.sequence_id))
            dispatch_queue_message(store, arrival->is_history ? &a.message : NULL, &a.stamp);
        store_add(store, rule, &a);
        if (a.is_new && arrival->is_history)
            arrivals_add_gap_if_late(store, &a.stamp, false);
        if (a.refusal != NULL)
            arrival->refusal = a.refusal;
        has_hole |= a.is_missing;
        /* Another node has accepted a version that is outdated here. */
        if (rule->is_versioned && !a.has_won && a.refusal == nullptr &&
            store->pinned->value != nullptr) {
            ignore_message(store, shard, arrival, i, (struct verdict){.kind = VERDICT_OUTDATED},
                           store->pinned->value);
        } else {
            has_won = a.has_won;
        }
    }
    /* A message that was lost for lack of memory must not count as arrived, so that the node fetches it later. */
    if (has_hole) {
        sequences_note_time(store, arrival->stamp.sequence_id,
                            arrival->stamp.time_ns + stamped - 1);
    } else if (stamped > 0) {
        sequences_note_messages(store, &arrival->stamp, stamped);
    }
    return has_won;
}

/* Decides about a traced message, which comes alone. The node where it has entered the cluster decides for all. */
static void try_message(struct store *store, struct shard *shard, const struct rule *rule,
                        struct arrival *arrival)
{
    struct addition a = addition_of(
        shard, arrival, 0, (struct stamp){.end_user = digest_end_user(store, arrival->client)});

    if (rule != nullptr && arrival->enters_cluster)
        admit_message(store, shard, rule, arrival, 0, &a);
}

/* Lets the publishing client hold a presence value, and records what confirm.c needs to answer that client. */
static void note_publisher(struct store *store, const struct rule *rule, struct arrival *arrival)
{
    struct publisher *pub =
        arrival->client == NULL ? NULL : store_client_get_publisher(arrival->client, store);
    bool holds = pub != NULL && client_holds_published_values(arrival->client);

    if (rule_has_presence(rule) && store->pinned != NULL && arrival->refusal == NULL &&
        arrival->ignored_count < arrival->count &&
        !presence_note_message(store, store->pinned, holds ? &pub->holder : NULL))
        arrival->refusal = "max_last_value_bytes";
    if (pub == NULL || !arrival->is_awaited)
        return;
    if (arrival->ignored_count < arrival->count) {
        pub->message_ns = arrival->stamp.time_ns + arrival->count - arrival->ignored_count - 1;
        pub->message_sequence_id = arrival->stamp.sequence_id;
        pub->stored_ns = max_of(pub->stored_ns, pub->message_ns);
    }
    pub->has_history |= arrival->is_history && pub->stored_ns != 0;
}

void arrivals_put(struct shard *shard, struct arrival *arrival)
{
    struct store *store = store_of(arrival->account);
    const struct rule *rule;

    store_write(store, shard);
    rule = store_open_subject(store, arrival->subject, arrival->is_retained);
    if (rule != NULL && rule->is_revocation && !revocations_admit(store, shard, arrival))
        rule = nullptr;
    if (arrival->is_dry_run) {
        try_message(store, shard, rule, arrival);
    } else if (rule != NULL && !ensure_stamp(store, rule, arrival)) {
        refuse_unstamped(store, rule, arrival);
    } else if (rule != NULL) {
        struct subject *s = store->pinned;

        arrival->number = ++store->node->number;
        arrival->is_history =
            rule->history_max > 0 && sequence_is_history(arrival->stamp.sequence_id);
        if (add_messages(store, shard, rule, arrival) && s != NULL) {
            dispatch_note_update(store, s, store->writer, arrival->number);
        } else {
            /* If a refusal has dropped the value, a notice says so. */
            arrival->has_lost = s != NULL && s->value != NULL &&
                                (arrival->refusal == NULL || subject_has_value(s)) &&
                                arrival->ignored_count < arrival->count;
        }
        if (rule_has_presence(rule) || arrival->is_awaited)
            note_publisher(store, rule, arrival);
        store->must_wake |= store->confirmations.awaits_messages;
        if (!arrival->enters_cluster && store->writer != SHARD_HOME)
            store->confirmations.has_lanes = true;
        arrival->revokes = rule->is_revocation;
    }
    /* The messages have no stamp, that of a node without this history, or a subject too long for a tombstone. */
    if (rule != nullptr && rule->history_max > 0 && !arrival->is_dry_run &&
        arrival->ignored_count < arrival->count &&
        (!arrival->is_history || arrival->subject.len > LAST_VALUE_SUBJECT_MAX))
        markers_add(store, arrival->subject);
    store_write_end(store, shard);
    if (arrival->revokes)
        revocations_announce(store, shard, arrival->subject);
    if (arrival->is_history)
        shard_count_work(shard, (uint64_t)arrival->count * STEP_VISITS_PER_OPERATION);
}

bool arrivals_can_check_retry(struct client *client, const struct event *message, uint64_t age_ns)
{
    struct client_view view = client_view(client);
    struct store *store = store_of(view.account);
    uint64_t end_user = store == nullptr ? 0 : digest_end_user(store, client);
    uint64_t digest = message_id_digest(message, end_user);
    const struct rule *rule;
    bool can_check;

    if (store == nullptr || digest == 0)
        return false;
    store_write(store, view.shard);
    rule = store_open_subject(store, message->subject, false);
    can_check = rule != nullptr && store->pinned != nullptr &&
                (message_id_find(store, store->pinned, digest) != nullptr ||
                 message_ids_are_complete(store, store->pinned, end_user, age_ns));
    store_write_end(store, view.shard);
    return can_check;
}

/* Whether a client that wants to hold <body> can leave the stored value as it is, and need not publish. An equal
 * value stays until it is due for renewal. With HOLD_RENEW, a different value stays for half of max_age, so that two
 * tabs of one user do not keep overwriting each other's status. */
static bool can_stay(const struct store *store, const struct subject *s, enum hold_request request,
                     struct bytes body)
{
    uint64_t age_ns;

    if (!subject_has_value(s) || !rule_has_presence(s->rule))
        return false;
    age_ns = entry_age_ns(s->value, store->now_ns);
    if (bytes_equal(entry_body(s->value), body))
        return age_ns < s->rule->max_age_ns / RENEWAL_PART;
    return request == HOLD_RENEW && age_ns < s->rule->max_age_ns / 2;
}

bool arrivals_hold(struct client *client, enum hold_request request, struct bytes subject,
                   struct bytes body)
{
    struct client_view view = client_view(client);
    struct store *store = store_of(view.account);
    struct publisher *pub = store == NULL ? NULL : store_client_get_publisher(client, store);
    bool is_done = true;
    struct subject *s;

    if (pub == NULL)
        return false;
    store_write(store, view.shard);
    s = subject_find(store, subject);
    if (request != HOLD_END) {
        is_done = can_stay(store, s, request, body) &&
                  presence_hold(store, &pub->holder, HOLDER_CLIENT, s);
    } else if (s != NULL) {
        presence_release(store, pub->holder, s, VALUE_CLIENT_GONE);
    }
    store_write_end(store, view.shard);
    return is_done;
}

/* Messages from different shards can overtake each other, so a shard may get update 8 of a subject before update 7.
 * Its subscribers then need the value again after 7. If 8 has yet to arrive, they need nothing.
 *
 * A read lock is enough: <seen_shards> is atomic, and each shard writes only its own item of <ended>. */
enum freshness arrivals_check(struct shard *shard, struct account *account, struct bytes subject,
                              uint64_t number)
{
    unsigned index = shard_view(shard).index;
    uint64_t bit = UINT64_C(1) << index;
    enum freshness freshness = FRESHNESS_CURRENT;
    struct store *store = store_of(account);
    struct subject *s;

    account_lock_read(&store->lock);
    s = subject_find(store, subject);
    if (!dispatch_admit_update(store, s, index, number)) {
        freshness = FRESHNESS_SUPERSEDED;
    } else if (s != NULL && s->value != NULL && !subject_has_value(s) && number > s->number) {
        /* An expired or dropped value has left this deletion. Devices get no notice of that. */
        freshness = s->rule->is_retained ? FRESHNESS_CURRENT : FRESHNESS_ENDED;
    } else if (s != NULL && s->value != NULL && number != s->number) {
        freshness =
            number > s->number || (s->seen_shards & bit) != 0 ? FRESHNESS_LOST : FRESHNESS_OLD;
    } else if (s != NULL && s->value != NULL) {
        s->seen_shards |= bit;
    } else if (number < store->ended[index]) {
        freshness = FRESHNESS_ENDED;
    } else {
        store->ended[index] = number;
    }
    account_lock_read_end(&store->lock);
    return freshness;
}
