#include "node/broker/cluster/interest_sync.h"

#include "lib/base/buffer.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/cluster/pending_interest.h"
#include "node/broker/cluster/route.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

/* The servers that get a line. Some interest is only for natter nodes: the subjects that detect rings of leaf nodes,
 * and queue groups whose pattern cluster.permissions do not import. A nats-server ignores "import_allow" and
 * "import_deny" in our INFO, and would choose such a group for messages that this node rejects. */
enum receivers { ALL_NODES, NATTER_NODES, NATS_SERVERS, RECEIVER_KINDS, NO_NODES };

/* Whether a line is for all servers, or only for those that do or do not know origins (route_knows_origins()). */
enum origins { ANY_ORIGINS, WITH_ORIGINS, WITHOUT_ORIGINS, ORIGIN_KINDS };

/* Lines to send, for each kind of receiver. */
struct interest_lines {
    struct route *only; /* NULL: they are for all routes */
    struct buffer to[RECEIVER_KINDS][ORIGIN_KINDS];
};

/* These two iterate over all routes, or over the single route <only> if that is not NULL. */
static struct route *first_route(const struct cluster *cluster, struct route *only)
{
    return only != NULL ? only : cluster->routes;
}

static struct route *next_route(const struct route *route, const struct route *only)
{
    return only != NULL ? NULL : route->next;
}

static void init_lines(struct interest_lines *lines, struct route *only)
{
    lines->only = only;
    for (int kind = 0; kind < RECEIVER_KINDS; kind++) {
        for (int origins = 0; origins < ORIGIN_KINDS; origins++)
            buffer_init(&lines->to[kind][origins], SIZE_MAX);
    }
}

/* Returns which nodes cluster.permissions allow to know of the interest. */
static enum receivers receivers_of(const struct cluster *cluster, const struct account *account,
                                   const struct interest_change *change)
{
    if (!route_permissions_announce(cluster->home, account, change->pattern))
        return NO_NODES;
    if (change->queue.len > 0 && !route_permissions_import(cluster->home, account, change->pattern))
        return NATTER_NODES;
    if (interest_is_for_rings(change->pattern))
        return NATTER_NODES;
    return ALL_NODES;
}

static bool is_receiver(const struct route *route, enum receivers receivers, enum origins origins)
{
    if (origins != ANY_ORIGINS && route_knows_origins(route) != (origins == WITH_ORIGINS))
        return false;
    return receivers == ALL_NODES ||
           (receivers != NO_NODES && route_is_natter(route) == (receivers == NATTER_NODES));
}

/* The same change for nodes that do not know origins. A change with an origin has totals of 0, so these nodes get no
 * line for it. Its members count in the total of a separate change, which has no origin. */
static struct interest_change total_of(const struct interest_change *change)
{
    struct interest_change total = *change;

    total.weight = change->total;
    total.told = change->total_told;
    return total;
}

/* The same change for nats-servers. natter also uses the weight to say that all members of a group are silent
 * (client/silent_member.h), and nats-servers get the weight 1 then. */
static struct interest_change for_nats_servers(const struct interest_change *change)
{
    struct interest_change plain = *change;
    uint32_t *weights[] = {&plain.weight, &plain.told, &plain.total, &plain.total_told};

    for (size_t i = 0; i < sizeof weights / sizeof weights[0]; i++) {
        if (*weights[i] == INTEREST_WEIGHT_SILENT)
            *weights[i] = 1;
    }
    return plain;
}

/* The same change for natter nodes and lookup daemons, which do not learn of covered interest (local_interest.h). */
static struct interest_change for_natter_nodes(const struct interest_change *change)
{
    struct interest_change visible = *change;

    if (change->is_covered)
        visible.weight = visible.total = 0;
    if (change->was_covered)
        visible.told = visible.total_told = 0;
    return visible;
}

static void write_for(struct interest_lines *lines, enum receivers receivers,
                      const struct account *account, const struct interest_change *change)
{
    struct interest_change total = total_of(change);
    bool is_same = total.weight == change->weight && total.told == change->told;

    if (receivers == NO_NODES)
        return;
    if (change->weight != change->told)
        interest_line_write(&lines->to[receivers][is_same ? ANY_ORIGINS : WITH_ORIGINS], account,
                            change);
    if (!is_same && total.weight != total.told)
        interest_line_write(&lines->to[receivers][WITHOUT_ORIGINS], account, &total);
}

static void write_interest(struct interest_lines *lines, const struct cluster *cluster,
                           const struct account *account, const struct interest_change *change)
{
    enum receivers receivers = receivers_of(cluster, account, change);
    struct interest_change plain = for_nats_servers(change);
    struct interest_change visible = for_natter_nodes(change);

    if (receivers == ALL_NODES &&
        (change->was_covered || plain.weight != change->weight || plain.told != change->told ||
         plain.total != change->total || plain.total_told != change->total_told)) {
        write_for(lines, NATS_SERVERS, account, &plain);
        receivers = NATTER_NODES;
    }
    write_for(lines, receivers, account, &visible);
}

/* --- sending ---------------------------------------------------------------------------------- */

/* Removes whole lines of about ROUTE_QUANTUM_BYTES from <text>, so that accounts can take turns on a slow route. */
static struct bytes take_lines(struct bytes *text)
{
    struct bytes lines = *text;

    if (text->len > ROUTE_QUANTUM_BYTES) {
        const char *end =
            memchr(text->data + ROUTE_QUANTUM_BYTES, '\n', text->len - ROUTE_QUANTUM_BYTES);

        lines.len = (size_t)(end - text->data) + 1;
    }
    *text = bytes_after(*text, lines.len);
    return lines;
}

/* Appends text to the routes that receive lines. */
static void append_to_routes(struct cluster *cluster, struct route *only,
                             const struct account *account, enum receivers receivers,
                             enum origins origins, struct bytes lines)
{
    for (struct route *r = first_route(cluster, only); r != NULL; r = next_route(r, only)) {
        if (r->interest_form != INTEREST_AS_LINES || !is_receiver(r, receivers, origins))
            continue;
        if (!route_queue_add_interest(&r->queue, &r->peer, account, lines))
            r->interest_form = INTEREST_LOST;
        r->has_unconfirmed_interest = true;
        peer_mark_dirty(&r->peer);
    }
}

/* Marks routes that have missed a line because memory ran out. They cannot be closed yet, as an account may be
 * locked. */
static void lose_interest(struct cluster *cluster, struct route *only)
{
    for (struct route *r = first_route(cluster, only); r != NULL; r = next_route(r, only)) {
        if (r->interest_form != INTEREST_NOT_SENT)
            r->interest_form = INTEREST_LOST;
    }
}

static void send_buffer(struct cluster *cluster, struct route *only, const struct account *account,
                        enum receivers receivers, enum origins origins, const struct buffer *text)
{
    struct bytes rest = buffer_bytes(text);

    if (text->has_failed)
        lose_interest(cluster, only);
    while (rest.len > 0)
        append_to_routes(cluster, only, account, receivers, origins, take_lines(&rest));
}

/* Sends lines about one account to the routes that receive lines, and leaves <lines> empty. */
static void send_lines(struct cluster *cluster, const struct account *account,
                       struct interest_lines *lines)
{
    for (int kind = 0; kind < RECEIVER_KINDS; kind++) {
        for (int origins = 0; origins < ORIGIN_KINDS; origins++) {
            struct buffer *text = &lines->to[kind][origins];

            send_buffer(cluster, lines->only, account, (enum receivers)kind, (enum origins)origins,
                        text);
            buffer_fini(text);
        }
    }
}

/* If <change> has made covered interest exact, a later change may withdraw the pattern that covered it. That RS- could
 * be in another buffer and overtake the RS+, so this sends the lines so far. */
static void send_if_uncovered(struct cluster *cluster, const struct account *account,
                              struct interest_lines *lines, const struct interest_change *change)
{
    if (change->was_covered && !change->is_covered && change->total > 0)
        send_lines(cluster, account, lines);
}

/* Closes the routes that have missed a change. That locks accounts, so the caller must have no lock. */
static void close_lost_routes(struct cluster *cluster, struct route *only)
{
    for (struct route *r = first_route(cluster, only); r != NULL; r = next_route(r, only)) {
        if (r->interest_form == INTEREST_LOST)
            peer_close(&r->peer, STATUS_OUT_OF_MEMORY);
    }
}

/* --- changes ---------------------------------------------------------------------------------- */

/* Decides how each route learns of an account's changes. Returns true if some routes have too many lines queued, and
 * only note the net changes (pending_interest.h).
 *
 * A route that is still getting its initial interest always gets lines. In the net changes, an RS- and a later RS+
 * cancel out, which is wrong if the other node has never got the first RS+. */
static bool choose_forms(struct cluster *cluster, const struct account *account)
{
    bool some_are_slow = false;

    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (r->interest_form == INTEREST_LOST)
            continue;
        if (!r->link.is_registered || peer_is_closing(&r->peer)) {
            r->interest_form = INTEREST_NOT_SENT;
        } else if (r->synced_account != NULL ||
                   route_queue_takes_lines(&r->queue, &r->peer, account,
                                           cluster->interest_lines_max)) {
            r->interest_form = INTEREST_AS_LINES;
        } else {
            r->interest_form = INTEREST_AS_CHANGES;
            some_are_slow = true;
        }
    }
    return some_are_slow;
}

static void note_change(struct cluster *cluster, const struct account *account,
                        const struct interest_change *change)
{
    enum receivers receivers = receivers_of(cluster, account, change);

    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        struct interest_change known = route_knows_origins(r) ? *change : total_of(change);

        if (r->interest_form != INTEREST_AS_CHANGES || !is_receiver(r, receivers, ANY_ORIGINS))
            continue;
        known = route_is_natter(r) ? for_natter_nodes(&known) : for_nats_servers(&known);
        if (!route_queue_note_interest(&r->queue, account, &known))
            r->interest_form = INTEREST_LOST;
        r->has_unconfirmed_interest = true;
    }
}

static void sync_account(struct cluster *cluster, struct account *account)
{
    bool some_are_slow = choose_forms(cluster, account);
    struct interest_lines lines;
    struct interest_change change;

    init_lines(&lines, NULL);
    while (local_interest_take_change(&account->local_interest, &change)) {
        write_interest(&lines, cluster, account, &change);
        send_if_uncovered(cluster, account, &lines, &change);
        if (some_are_slow)
            note_change(cluster, account, &change);
    }
    send_lines(cluster, account, &lines);
    /* Messages on lanes, the extra connections of other shards, must not overtake this interest. The other node delays
     * them until it has read this MARK line: see lane.h. */
    for (struct route *r = cluster->routes; r != NULL && cluster->lane_count > 0; r = r->next) {
        if (!lanes_mark_interest(r, account, atomic_load(&account->interest_count)))
            r->interest_form = INTEREST_LOST;
    }
}

void interest_sync_changes(struct cluster *cluster)
{
    struct broker *broker = cluster->home->broker;

    if (!accounts_have_changed(&broker->accounts))
        return;
    for (struct account *a = accounts_take_changed(&broker->accounts), *next; a != NULL; a = next) {
        account_write(a);
        next = account_unlist(a);
        sync_account(cluster, a);
        account_write_end(a);
    }
    close_lost_routes(cluster, NULL);
}

/* --- all interest ----------------------------------------------------------------------------- */

/* Prepares to send all interest as lines, to one route or to all. They follow the changes that wait. */
static void begin_with_lines(struct cluster *cluster, struct route *only)
{
    for (struct route *r = first_route(cluster, only); r != NULL; r = next_route(r, only)) {
        if (!r->link.is_registered || peer_is_closing(&r->peer))
            r->interest_form = INTEREST_NOT_SENT;
        else if (route_queue_write_interest(&r->queue, &r->peer))
            r->interest_form = INTEREST_AS_LINES;
        else
            r->interest_form = INTEREST_LOST;
    }
}

/* Announces one interest again after the permissions have changed. Nodes that may no longer know it get an RS-. */
static void update_interest(struct interest_lines *lines, const struct cluster *cluster,
                            const struct account *account, const struct interest_change *change)
{
    struct interest_change none = {
        .pattern = change->pattern, .queue = change->queue, .origin = change->origin};
    enum receivers receivers = receivers_of(cluster, account, change);
    enum origins origins = change->origin.len > 0 ? WITH_ORIGINS : ANY_ORIGINS;

    if (receivers == NO_NODES)
        interest_line_write(&lines->to[ALL_NODES][origins], account, &none);
    else if (receivers == NATTER_NODES)
        interest_line_write(&lines->to[NATS_SERVERS][origins], account, &none);
    write_interest(lines, cluster, account, change);
}

/* Announces all interest of the account again. An account with changes stays in the list of changed accounts, so
 * sync_account() still sends its MARK line later. */
static void update_account(struct cluster *cluster, struct account *account)
{
    struct local_interest_walk walk;
    struct interest_lines lines;
    struct interest_change change;

    init_lines(&lines, NULL);
    while (local_interest_take_change(&account->local_interest, &change)) {
        update_interest(&lines, cluster, account, &change);
        send_if_uncovered(cluster, account, &lines, &change);
    }
    local_interest_begin_walk(&account->local_interest, &walk);
    while (local_interest_next(&walk, &change))
        update_interest(&lines, cluster, account, &change);
    local_interest_end_walk(&walk);
    send_lines(cluster, account, &lines);
}

void interest_sync_permissions(struct cluster *cluster)
{
    struct broker *broker = cluster->home->broker;

    begin_with_lines(cluster, NULL);
    for (struct account *a = broker->accounts.first; a != NULL; a = accounts_next(a)) {
        account_write(a);
        update_account(cluster, a);
        account_write_end(a);
    }
    close_lost_routes(cluster, NULL);
}

/* --- all interest, for one route --------------------------------------------------------------- */

#define BYTES_PER_VISIT 256 /* of lines: see step.h */

/* A new route gets this much interest at once, even if the step has no time left. So on a node with few subscriptions,
 * the route need not wait for another turn. */
#define FIRST_VISITS 1024

/* Moves the route's position in the initial interest to the start of <account>. NULL ends the walk. */
static void walk_account(struct route *route, struct account *account)
{
    if (route->synced_account != NULL)
        local_interest_end_walk(&route->synced);
    route->synced_account = account;
    if (account != NULL)
        local_interest_begin_walk(&account->local_interest, &route->synced);
}

/* Counts <visits>, and returns whether to continue: the step has time left, or *least_visits are not used up yet. */
static bool goes_on(struct shard *home, int64_t *least_visits, size_t visits)
{
    *least_visits -= (int64_t)visits;
    return !step_is_over(home, visits) || *least_visits > 0;
}

/* Sends the next interest of one account. False if the step is over. The walk needs no lock: it reads only what was
 * already announced, and only this shard changes that. Taking changes does need the lock. */
static bool send_next_interest(struct cluster *cluster, struct route *route, int64_t *least_visits)
{
    struct account *account = route->synced_account;
    struct interest_lines lines;
    struct interest_change change;
    bool has_time = true;

    init_lines(&lines, route);
    while (has_time && local_interest_next(&route->synced, &change)) {
        write_interest(&lines, cluster, account, &change);
        has_time = goes_on(cluster->home, least_visits,
                           1 + (change.pattern.len + change.queue.len) / BYTES_PER_VISIT);
    }
    send_lines(cluster, account, &lines);
    if (route->synced.entry == NULL)
        walk_account(route, accounts_next(account));
    return has_time && goes_on(cluster->home, least_visits, 1);
}

/* Sends interest until the step is over. If some is left, the route waits until now_ns + 1, which means the next
 * turn. */
static void send_for_a_step(struct cluster *cluster, struct route *route, int64_t least_visits)
{
    begin_with_lines(cluster, route);
    while (route->synced_account != NULL && route->interest_form == INTEREST_AS_LINES &&
           send_next_interest(cluster, route, &least_visits))
        continue;
    if (route->interest_form != INTEREST_AS_LINES)
        interest_sync_stop(route);
    else if (route->synced_account != NULL &&
             !peer_wait_until(&route->peer, WAIT_OPERATION, cluster->home->now_ns + 1))
        route->interest_form = INTEREST_LOST;
    close_lost_routes(cluster, route);
}

void interest_sync_all(struct cluster *cluster, struct route *route)
{
    walk_account(route, cluster->home->broker->accounts.first);
    send_for_a_step(cluster, route, FIRST_VISITS);
}

void interest_sync_continue(struct cluster *cluster, struct route *route)
{
    if (route->synced_account != NULL)
        send_for_a_step(cluster, route, 0);
}

void interest_sync_stop(struct route *route)
{
    walk_account(route, NULL);
}
