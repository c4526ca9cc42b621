#include "node/broker/session/leaf_session.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/text.h"
#include "lib/nats/route_parser.h"
#include "lib/nats/subject.h"
#include "lib/nats/trace_headers.h"
#include "lib/nats/user_key.h"
#include "lib/nats/version.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/fence.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/session/leaf_login.h"
#include "node/broker/session/leaf_move.h"
#include "node/broker/session/link_session.h"
#include "node/broker/session/reply_rule.h"
#include "node/broker/session/service_checks.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/traffic.h"

#include <stdio.h>
#include <stdlib.h>

#define CONNECT_BYTES_MAX (32 << 10) /* most of it may be a JWT */
#define LOOP_PAUSE_NS (30 * CLOCK_NS_PER_SEC)
#define VERSION_PAUSE_NS (5 * CLOCK_NS_PER_SEC)

/* Messages from a hub are not subject to the account's limit: the hub has its own. */
static uint32_t payload_max_of(const struct leaf *leaf)
{
    int64_t max = leaf->peer.shard->options->max_payload;

    return leaf->account == NULL || leaf->link.is_dialled
               ? (uint32_t)max
               : login_payload_max(&leaf->peer, leaf->account);
}

/* --- the handshake ---------------------------------------------------------------------------- */

/* A server without a cluster uses its own name instead. */
static void copy_cluster_name(struct broker *broker, char out[SERVER_INFO_NAME_MAX + 1])
{
    broker_read(broker);
    snprintf(out, SERVER_INFO_NAME_MAX + 1, "%s",
             broker->cluster_name == NULL ? broker->server_name : broker->cluster_name);
    broker_read_end(broker);
}

/* Sends the hub's INFO. With <is_accepted> it is the answer to CONNECT, and names the account and the permissions. Only
 * leaf nodes that have logged in learn the addresses of other nodes. */
static void send_info(struct leaf *leaf, bool is_accepted)
{
    const struct broker *broker = leaf->peer.shard->broker;
    const struct options *options = leaf->peer.shard->options;
    const char *urls[LEAF_URLS_MAX];
    struct server_info info = {.server_id = broker->server_id,
                               .server_name = broker->server_name,
                               .version = NATTER_VERSION,
                               .proto = TRACE_PROTOCOL,
                               .go = NATTER_LANGUAGE,
                               .host = options->leafnode_host,
                               .port = leaf->leafnodes->port,
                               .headers = !options->no_header_support,
                               .auth_required = login_is_required(&leaf->peer),
                               .tls_required = leaf->tls.is_required,
                               .tls_verify = leaf->tls.is_mutual,
                               .max_payload = payload_max_of(leaf),
                               .client_id = leaf->peer.cid,
                               .nonce = leaf->login.nonce,
                               .info_on_connect = true,
                               .natter_proto = NATTER_PROTOCOL,
                               .leafnode_urls = {.items = urls}};
    char cluster[SERVER_INFO_NAME_MAX + 1];
    char line[SERVER_INFO_LINE_MAX];
    char *import = NULL;
    char *export = NULL;
    size_t len;

    copy_cluster_name(leaf->peer.shard->broker, cluster);
    info.cluster = cluster;
    if (leaf->account != NULL) {
        info.leafnode_urls = leafnodes_list_urls(leaf->leafnodes, leaf->peer.ip, urls);
        info.nonce = NULL;
    }
    if (leaf->account != NULL && is_accepted) {
        info.connect_info = true;
        info.remote_account = leaf->account->name;
        info.acc_is_sys = broker->has_system && leaf->account == &broker->system;
        info.import = import = leaf_rules_write(&leaf->rules, LEAF_OUTWARD);
        info.export = export = leaf_rules_write(&leaf->rules, LEAF_INWARD);
    }
    len = server_info_write(&info, line, sizeof line);
    if (len == 0)
        peer_close(&leaf->peer, STATUS_LINE_TOO_LONG); /* very many permissions */
    peer_send(&leaf->peer, bytes_of(line, len));
    free(import);
    free(export);
}

void leaf_session_update_urls(struct leafnodes *leafnodes)
{
    const char *items[LEAF_URLS_MAX];
    struct server_urls urls = leafnodes_list_urls(leafnodes, "127.0.0.1", items);
    uint64_t digest = 0;

    for (size_t i = 0; i < urls.count; i++)
        digest += bytes_digest(bytes_of_str(items[i]), 0);
    if (digest == leafnodes->urls_digest)
        return;
    leafnodes->urls_digest = digest;
    for (struct leaf *l = leafnodes->first; l != NULL; l = l->next) {
        if (l->account != NULL && l->dial == NULL)
            send_info(l, false);
    }
}

/* Writes the name of the other side's cluster as other nodes learn it: without blanks, and never empty. */
static enum status set_cluster(struct leaf *leaf, const char *name)
{
    size_t len = strlen(name);

    if (len >= sizeof leaf->cluster)
        return STATUS_NAME_TOO_LONG;
    for (size_t i = 0; i < len; i++)
        leaf->cluster[i] = (char)((unsigned char)name[i] <= ' ' ? '_' : name[i]);
    if (len == 0)
        snprintf(leaf->cluster, sizeof leaf->cluster, "_%llu", (unsigned long long)leaf->peer.cid);
    leaf->origin = interest_origin(leaf_cluster_name(leaf));
    return STATUS_OK;
}

/* Connects the leaf to its account. <cluster>: that of the other side. */
static enum status enter_account(struct leaf *leaf, struct account *account, const char *cluster)
{
    struct peer *p = &leaf->peer;
    enum status st = set_cluster(leaf, cluster);
    char hub[32];

    if (st != STATUS_OK)
        return st;
    /* A message never returns to its origin, which for a leaf node is its cluster. Each connection to a hub is an
     * origin of its own: several may lead to one cluster, and each must receive what comes from the others. */
    snprintf(hub, sizeof hub, "hub %llu", (unsigned long long)leaf->first_cid);
    if (account == NULL ||
        !leaf_register(leaf, account, bytes_of_str(leaf->is_hub ? hub : leaf->cluster)) ||
        !login_enter_account(p, account))
        return STATUS_OUT_OF_MEMORY;
    login_rate_limit_reset(p);
    link_set_limits(&leaf->link, payload_max_of(leaf));
    keepalive_expect(p, 0);
    keepalive_begin_pings(p, p->shard->now_ns);
    log_event(LOG_INFO, "leafnode.connected",
              "role=%s peer=\"%s\" ip=%s port=%u account=\"%s\" remote_account=\"%s\"",
              leaf->is_hub ? "leaf" : "hub", leaf->name, p->ip, p->port, account->name,
              leaf->remote_account);
    return STATUS_OK;
}

/* A leaf node chooses its own name, and could disconnect another one by copying that name. So a user with permissions
 * replaces only its own connections. */
static bool may_replace(const struct leaf *leaf, const struct leaf *earlier)
{
    return !leaf->view.is_restricted || login_is_same_user(&leaf->login, &earlier->login);
}

/* A leaf node that connects again replaces its earlier connection, which may be dead. Old nats-servers do not name
 * their account: they may have several connections that look alike. Returns false if the leaf node was asked to move,
 * and must try another node instead. */
static bool close_duplicates(const struct leaf *leaf)
{
    for (struct leaf *l = leaf->leafnodes->first; l != NULL; l = l->next) {
        if (l != leaf && l->account != NULL && l->account == leaf->account && l->dial == NULL &&
            (l->view.origin == leaf->view.origin || l->is_hub) && leaf->remote_account[0] != '\0' &&
            strcmp(l->name, leaf->name) == 0 &&
            strcmp(l->remote_account, leaf->remote_account) == 0 && may_replace(leaf, l)) {
            if (l->handover == HANDOVER_ASKED && !l->peer.is_closing)
                return false;
            peer_close(&l->peer, STATUS_DUPLICATE_LEAF);
        }
    }
    return true;
}

/* Leaf nodes recognize these words, and wait longer before they try again. */
static enum status refuse_old_version(struct leaf *leaf)
{
    char text[128];

    snprintf(text, sizeof text, "connection rejected since minimum version required is \"%.40s\"",
             leaf->peer.shard->options->leafnode_min_version);
    peer_send_error(&leaf->peer, bytes_of_str(text));
    return STATUS_OLD_LEAF;
}

/* Completes the handshake of a leaf node whose credentials are right. */
static enum status accept_leaf(struct leaf *leaf)
{
    struct shard *shard = leaf->peer.shard;
    struct account *account = broker_account(shard->broker, bytes_of_str(leaf_login_account(leaf)));
    const struct leaf_connect *connect = leaf->connect;
    const char *name = text_or_empty(connect->common.name);
    const char *cluster = connect->common.cluster == NULL ? name : connect->common.cluster;
    char own_cluster[SERVER_INFO_NAME_MAX + 1];
    enum status st;

    if (leaf_version_number(connect->common.version) <
        leaf_version_number(shard->options->leafnode_min_version))
        return refuse_old_version(leaf);
    copy_cluster_name(shard->broker, own_cluster);
    if (strcmp(cluster, own_cluster) == 0)
        return STATUS_SAME_CLUSTER;
    snprintf(leaf->name, sizeof leaf->name, "%s", name);
    snprintf(leaf->remote_account, sizeof leaf->remote_account, "%s",
             text_or_empty(connect->remote_account));
    if (!leaf_login_set_permissions(leaf))
        return STATUS_OUT_OF_MEMORY;
    leaf->peer.headers = connect->common.headers && !shard->options->no_header_support;
    leaf->link.has_connected = true;
    leaf->is_natter = link_check_protocol(&leaf->link, connect->natter_proto);
    leaf->proto = connect->common.protocol;
    leaf->is_hub = connect->is_hub;
    leaf->view.is_isolated = connect->isolate;
    leaf->view.domain = interest_origin(bytes_of_str(text_or_empty(connect->domain)));
    st = enter_account(leaf, account, cluster);
    if (st != STATUS_OK)
        return st;
    if (!close_duplicates(leaf))
        return STATUS_SHUTDOWN;
    st = leaf_login_enter(leaf);
    if (st != STATUS_OK)
        return st;
    send_info(leaf, true); /* before LS+ */
    MODULES_CALL(peer_joined, &leaf->peer);
    leaf_login_forget_connect(leaf);
    return STATUS_OK;
}

static enum status accept_leaf_user(struct peer *p, const struct user *user)
{
    login_set_user(p, user);
    return accept_leaf(leaf_of(p));
}

/* Returns the time limit for the next step of the handshake: the CONNECT of a leaf node, the first INFO of a hub, or
 * the hub's answer to our CONNECT. */
static int64_t timeout_of_leafs(const struct peer *p)
{
    const struct leaf *leaf = (const struct leaf *)p;

    if (leaf->remote == NULL)
        return p->shard->options->leafnode_auth_timeout_ns;
    return leaf->link.has_connected ? leaf->remote->login_timeout_ns
                                    : leaf->remote->first_info_timeout_ns;
}

static const struct connect_options *connect_of_leaf(const struct peer *p)
{
    const struct leaf_connect *connect = ((const struct leaf *)p)->connect;

    return connect == NULL ? NULL : &connect->common;
}

static struct log_window refused_leafs;

static const struct auth *auth_of_leaf(const struct peer *p)
{
    return options_leaf_auth(p->shard->options);
}

static const struct login_rules leaf_login_rules = {.offset = offsetof(struct leaf, login),
                                                    .imports_offset =
                                                        offsetof(struct leaf, link.stream_imports),
                                                    .auth_of = auth_of_leaf,
                                                    .timeout_ns = timeout_of_leafs,
                                                    .connect_of = connect_of_leaf,
                                                    .accept = accept_leaf_user,
                                                    .refusal_event = "leafnode.unauthorized",
                                                    .refusal_level = LOG_WARN,
                                                    .refusal_window = &refused_leafs};

static enum status on_connect(struct leaf *leaf, const struct route_event *e)
{
    struct leaf_connect *connect;
    enum status st;

    if (leaf->dial != NULL || leaf->link.has_connected || leaf->connect != NULL)
        return STATUS_PROTOCOL_ORDER;
    connect = calloc(1, sizeof *connect);
    st = connect == NULL ? STATUS_OUT_OF_MEMORY : leaf_connect_read(e->message.args, connect);
    if (st != STATUS_OK) {
        free(connect);
        return st;
    }
    leaf->connect = connect;
    if (connect->common.lang != NULL)
        return STATUS_WRONG_LEAF_PORT; /* it is a client */
    return login_check(&leaf->peer);
}

/* --- the handshake with a hub ----------------------------------------------------------------- */

/* What follows in the outbox is encrypted. */
static bool start_tls(struct leaf *leaf)
{
    const struct leaf_callbacks *callbacks = &leaf->leafnodes->callbacks;

    keepalive_expect(&leaf->peer, KEEPALIVE_LATER);
    return callbacks->encrypt(callbacks->arg, leaf->dial, &leaf->peer);
}

/* The INFO of a client port has only client_id, and that of a route may have only leafnode_urls. nats-server 2.15
 * leaves out leafnode_urls if it has no_advertise, and old hubs do not know info_on_connect. */
static bool is_from_leaf_port(const struct server_info *info)
{
    return info->client_id != 0 && (info->info_on_connect || info->leafnode_urls.items != NULL);
}

static enum status send_connect(struct leaf *leaf, const struct server_info *info)
{
    struct broker *broker = leaf->peer.shard->broker;
    char cluster[SERVER_INFO_NAME_MAX + 1];
    char line[CONNECT_BYTES_MAX];
    struct leaf_connect_fields fields = {.version = NATTER_VERSION,
                                         .server_id = broker->server_id,
                                         .name = broker->server_name,
                                         .cluster = cluster,
                                         .account = leaf->remote->account,
                                         .user = leaf->url->user,
                                         .pass = leaf->url->password,
                                         .is_hub = leaf->remote->is_leaf,
                                         .isolate = leaf->remote->requests_isolation,
                                         .natter_proto =
                                             info->natter_proto == 0 ? 0 : NATTER_PROTOCOL,
                                         .denied = leaf->remote->denied_imports};
    char signature[USER_KEY_SIGNATURE_SIZE];
    size_t len;

    if (!is_from_leaf_port(info))
        return STATUS_NO_LEAF_PORT;
    if ((info->tls_required || leaf->needs_tls) && !leaf->by_websocket &&
        leaf->peer.tls_version == NULL && !start_tls(leaf))
        return STATUS_TLS_HANDSHAKE;
    copy_cluster_name(broker, cluster);
    if (fields.user != NULL && !text_is_set(fields.pass))
        fields.token = fields.user; /* a URL with one word may contain either */
    if (leaf->key->public_key[0] != '\0') {
        user_key_sign(leaf->key, info->nonce, signature);
        fields.signature = signature;
        fields.jwt = leaf->key->jwt;
        fields.nkey = leaf->key->jwt == NULL ? leaf->key->public_key : NULL;
    }
    len = leaf_connect_write(&fields, line, sizeof line);
    if (len == 0)
        return STATUS_OUT_OF_MEMORY;
    peer_send(&leaf->peer, bytes_of(line, len));
    explicit_bzero(line, sizeof line);
    snprintf(leaf->name, sizeof leaf->name, "%s", text_or_empty(info->server_name));
    leaf->is_natter = link_check_protocol(&leaf->link, info->natter_proto);
    leaf->proto = info->proto;
    leaf->view.domain = interest_origin(bytes_of_str(text_or_empty(info->domain)));
    leaf->peer.headers = info->headers && !leaf->peer.shard->options->no_header_support;
    leaf->link.has_connected = true;
    if (!leaf->peer.is_in_handshake)
        login_end_handshake(&leaf->peer); /* starts the time for the answer */
    return STATUS_OK;
}

/* The hub tells its permissions when it has accepted this node, and after a change. Those of the configuration apply,
 * too. */
static enum status set_permissions(struct leaf *leaf, const struct server_info *info)
{
    struct leaf_permissions accepts = {0};
    struct leaf_permissions sends = {0};
    struct leaf_rules rules = {0};
    enum status st = leaf_permissions_read(info->export, &accepts);

    if (st == STATUS_OK)
        st = leaf_permissions_read(info->import, &sends);
    if (st == STATUS_LINE_TOO_LONG)
        snprintf(leaf->failure, sizeof leaf->failure, "its permissions have more than %d subjects",
                 LEAF_PERMISSIONS_MAX);
    if (st == STATUS_OK &&
        !(leaf_rules_add(&rules, LEAF_OUTWARD, &accepts) &&
          leaf_rules_add(&rules, LEAF_INWARD, &sends) &&
          leaf_rules_add(&rules, LEAF_OUTWARD,
                         &(struct leaf_permissions){.denied = leaf->remote->denied_exports}) &&
          leaf_rules_add(&rules, LEAF_INWARD,
                         &(struct leaf_permissions){.denied = leaf->remote->denied_imports})))
        st = STATUS_OUT_OF_MEMORY;
    if (st == STATUS_OK)
        leaf_set_rules(leaf, &rules);
    leaf_rules_fini(&rules);
    leaf_permissions_fini(&accepts);
    leaf_permissions_fini(&sends);
    return st;
}

/* The connections form a ring: what one server sends would come back. */
static enum status refuse_loop(struct leaf *leaf)
{
    char text[ACCOUNT_NAME_MAX + 128];

    log_event(LOG_ERROR, "leafnode.loop",
              "peer=\"%s\" ip=%s port=%u account=\"%s\" reason=\"the connections between leaf "
              "nodes and hubs form a loop\"",
              leaf->name, leaf->peer.ip, leaf->peer.port, leaf->account->name);
    snprintf(text, sizeof text,
             "Loop detected for leafnode account=\"%s\". Delaying attempt to reconnect for 30s",
             leaf->account->name);
    peer_send_error(&leaf->peer, bytes_of_str(text));
    leaf->pause_ns = LOOP_PAUSE_NS;
    return STATUS_LEAF_LOOP;
}

/* Checks that the <cluster> of a new hub is not also connected as a leaf node of this one, which would be a ring.
 * Normally the hub is then refused. But a restricted leaf node is closed instead. It is not trusted, and could
 * otherwise keep the hub out just by claiming the name of its cluster. */
static enum status break_ring(struct leaf *hub, const char *cluster)
{
    struct leaf *below;

    while ((below = leaf_find_below(hub, cluster)) != NULL && below->view.is_restricted)
        peer_close(&below->peer, refuse_loop(below));
    return below == NULL ? STATUS_OK : refuse_loop(hub);
}

static enum status enter_remote_account(struct leaf *leaf, const struct server_info *info)
{
    struct broker *broker = leaf->peer.shard->broker;
    const char *cluster = info->cluster == NULL ? leaf->name : info->cluster;
    enum status st;

    snprintf(leaf->remote_account, sizeof leaf->remote_account, "%s",
             text_or_empty(info->remote_account));
    leaf->view.is_isolated = leaf->remote->is_isolated;
    st = enter_account(leaf, broker_account(broker, bytes_of_str(leaf->remote->account)), cluster);
    return st == STATUS_OK && leaf->is_hub ? break_ring(leaf, cluster) : st;
}

/* Handles INFO on a connection that this node has dialled. The first INFO is answered with CONNECT, and the second
 * completes the handshake. Later ones bring new addresses or permissions, or announce lame duck mode. */
static enum status handle_info(struct leaf *leaf, const struct server_info *info)
{
    const struct leaf_callbacks *callbacks = &leaf->leafnodes->callbacks;
    enum status st = STATUS_OK;

    if (leaf_login_lacks_account(leaf)) {
        snprintf(leaf->failure, sizeof leaf->failure, "the local account has no valid token");
        return STATUS_ACCOUNT_EXPIRED;
    }
    if (info->max_payload > 0)
        leaf->link.sent_payload_max = (size_t)info->max_payload;
    if (!leaf->link.has_connected) {
        st = send_connect(leaf, info);
        if (st == STATUS_OK)
            leaf_move_check_headers(leaf);
        if (st != STATUS_OK || info->info_on_connect)
            return st;
        st = set_permissions(leaf, info); /* old hubs do not answer CONNECT */
        return st == STATUS_OK ? enter_remote_account(leaf, info) : st;
    }
    /* Learn addresses only from a later INFO. The first one is not encrypted, so an attacker could have changed
     * them. */
    if (info->leafnode_urls.items != NULL)
        callbacks->learned(callbacks->arg, leaf->dial, &info->leafnode_urls);
    if (info->connect_info || info->import != NULL || info->export != NULL)
        st = set_permissions(leaf, info);
    if (st == STATUS_OK && leaf->account == NULL && info->connect_info && !leaf->peer.is_closing)
        st = enter_remote_account(leaf, info);
    if (st == STATUS_OK && info->ldm && leaf->account != NULL)
        leaf_move_ask(leaf);
    return st;
}

static enum status on_info(struct leaf *leaf, const struct route_event *e)
{
    bool is_known = leaf->account != NULL;
    struct server_info info;
    enum status st;

    if (bytes_equal(e->message.args, bytes_of_str(LEAF_FENCE_JSON))) {
        if (leaf->dial == NULL)
            leaf_handover_fence(leaf);
        else
            leaf_move_fenced(leaf);
        return STATUS_OK;
    }
    if (leaf->dial == NULL) {
        leaf_handover_info(leaf); /* nats-servers send it to ask for compression */
        return STATUS_OK;
    }
    st = server_info_read(e->message.args, &info);
    if (st != STATUS_OK)
        return st;
    st = handle_info(leaf, &info);
    server_info_fini(&info);
    if (st == STATUS_OK && leaf->account != NULL && !is_known)
        MODULES_CALL(peer_joined, &leaf->peer);
    return st;
}

/* --- interest and messages -------------------------------------------------------------------- */

/* Whether to ignore an LS+, so that it does not spread to other servers. There are three cases:
 *
 * - A loop subject has a queue group, which no real one has.
 * - A restricted or isolated leaf node sends an echo subject (leafnode/leaf.h). It may have learned that subject from
 *   us, and could use it to fake a ring and so disconnect others.
 * - The permissions of a leaf node let no message to this subject pass. This does not apply to a dialled connection,
 *   since the hub can change the permissions while it stays open. */
static bool is_needless(const struct leaf *leaf, const struct interest_change *change)
{
    if (interest_is_for_loops(change->pattern)) {
        return change->queue.len > 0 ||
               (leaf_view_is_guarded(&leaf->view) &&
                bytes_start_with(change->pattern, bytes_of_str(INTEREST_ECHO_PREFIX)));
    }
    return leaf->dial == NULL && !subject_has_wildcard(change->pattern) &&
           !interest_is_for_retained(change->pattern) &&
           leaf_rules_check_out(leaf, change->pattern, change->queue) != LEAF_CROSSES;
}

static enum status set_interest(struct link *link, const struct route_event *e, uint32_t weight)
{
    struct leaf *leaf = (struct leaf *)link;
    struct interest_change change = {
        .pattern = e->message.subject, .queue = e->message.queue, .weight = weight};
    const struct cluster *cluster = leaf->peer.shard->broker->cluster;

    if (cluster != NULL && interest_is_for_loops(e->message.subject))
        step_count(leaf->peer.shard, cluster->route_count);
    if (weight > 0 && leaf_interest_shows_ring(leaf, e->message.subject))
        return refuse_loop(leaf);
    if (weight > 0 && is_needless(leaf, &change))
        return STATUS_OK;
    /* On links, queue names with this prefix are marks of messages, and not real groups: see service_import.h. */
    if (bytes_start_with(e->message.queue, bytes_of_str(LEFT_ACCOUNT_PREFIX)))
        return STATUS_BAD_SUBJECT;
    return leaf_set_interest(leaf, &change);
}

/* For interest_match(): returns false, which ends the search, at a subscription of <peer>. A pattern of one character,
 * such as ">", does not count, because it is hardly the inbox of a requester. */
static bool is_no_inbox_of(struct interest_entry *entry, void *peer)
{
    return subscription_of(entry)->peer != peer ||
           subscription_pattern(subscription_of(entry)).len == 1;
}

static bool has_interest_in(struct leaf *leaf, struct bytes subject)
{
    bool has_none;

    account_read(leaf->account);
    has_none = interest_match(&leaf->account->interest, subject, is_no_inbox_of, leaf, NULL);
    account_read_end(leaf->account);
    return !has_none;
}

/* Whether the other side may use this reply subject. It must not get around its permissions by showing subscribers
 * another subject, or by letting a responder publish for it. A hub that this node has dialled has no user here. */
static bool may_use_reply(struct leaf *leaf, struct bytes reply)
{
    return leaf_rules_accept_stored_subject(leaf, reply) &&
           (!leaf->view.is_restricted || reply_rule_check(&leaf->peer, reply) == NULL);
}

/* nats-server needs no permission for these responses, so a configuration that was written for it may lack one. */
static void explain_denial(const struct leaf *leaf, struct bytes subject)
{
    if (bytes_start_with(subject, bytes_of_str(SERVICE_REPLY_PREFIX)) && leaf->dial == NULL) {
        log_ratelimited(LOG_WARN, "leafnode.response_denied",
                        "peer=\"%s\" user=\"%s\" reason=\"%s\"", leaf->name,
                        login_user_name(&leaf->login),
                        "to serve an import, the user needs a publish permission for _R_.>");
    }
}

static enum status on_message(struct link *link, const struct route_event *e,
                              struct block *input_block)
{
    struct leaf *leaf = (struct leaf *)link;
    enum leaf_crossing crossing = leaf_rules_check_in(leaf, e->message.subject);
    enum source_kind kind = leaf->is_hub ? SOURCE_HUB : SOURCE_LEAF;
    struct bytes reply = subject_without_gateway(e->message.reply);
    struct route_event plain;

    /* A hub with gateways sends the reply subject _INBOX.1 as _GR_.<cluster>.<server>._INBOX.1, because a request can
     * overtake the interest in its reply. Remove the prefix if that interest has arrived. Always remove it from
     * subjects such as $JS.ACK, because clients parse them. */
    if (reply.len < e->message.reply.len &&
        (reply.data[0] == '$' || has_interest_in(leaf, reply))) {
        plain = *e;
        plain.message.reply = reply;
        plain.message.tail.len = 0;
        e = &plain;
    }
    leaf->peer.shard->stats.leaf_in_msgs++;
    leaf->peer.shard->stats.leaf_in_bytes += e->message.payload.len;
    if (leaf->move != NULL && !leaf_move_admits(leaf, e, &kind))
        return STATUS_OK;
    if (crossing == LEAF_DENIED)
        explain_denial(leaf, e->message.subject);
    else if (crossing == LEAF_CROSSES && e->message.reply.len > 0 &&
             (subject_is_revocation(reply) || (leaf->rules.listed_bytes[LEAF_INWARD] > 0 &&
                                               !may_use_reply(leaf, e->message.reply))))
        crossing = LEAF_DENIED;
    if (traffic_is_sample(&leaf->peer)) {
        traffic_count(&leaf->peer, &(struct traffic_sample){.account = leaf->account,
                                                            .user = login_user_name(&leaf->login),
                                                            .subject = e->message.subject,
                                                            .size = e->message.payload.len});
    }
    if (crossing == LEAF_JS_BLOCKED) {
        delivery_refuse_routed(&leaf->peer, leaf->account, LOSS_JETSTREAM_DOMAIN, &e->message);
    } else if (crossing == LEAF_DENIED) { /* old hubs do not filter */
        delivery_refuse_routed(&leaf->peer, leaf->account,
                               leaf->is_hub ? LOSS_ROUTE_DENIED : LOSS_PUBLISH_DENIED, &e->message);
    } else if (leaf->login.has_dropping_limit &&
               !login_rate_limit_spend(&leaf->peer, e->message.payload.len)) {
        delivery_refuse_routed(&leaf->peer, leaf->account, LOSS_RATE_LIMIT, &e->message);
    } else if (e->message.reply.len == 0 || !leaf->is_hub ||
               !service_checks_refuse(leaf, &e->message)) {
        delivery_publish_routed(&leaf->peer, leaf->account, kind, e, input_block);
    }
    return STATUS_OK;
}

/* --- the other operations --------------------------------------------------------------------- */

static bool contains(struct bytes text, const char *part)
{
    return memmem(text.data, text.len, part, strlen(part)) != NULL;
}

/* Records an -ERR. After some errors, this node waits longer before it dials again. The connection stays open: if the
 * error is fatal, the other side closes it. */
static enum status on_error(struct leaf *leaf, const struct route_event *e)
{
    struct bytes text = e->message.args;

    if (leaf->dial != NULL && leaf->account == NULL)
        snprintf(leaf->failure, sizeof leaf->failure, "%.*s", BYTES_ARG(text));
    else
        log_ratelimited(LOG_WARN, "leafnode.error", "peer=\"%s\" ip=%s port=%u text=\"%.*s\"",
                        leaf->name, leaf->peer.ip, leaf->peer.port, BYTES_ARG(text));
    if (contains(text, "Loop detected") || contains(text, "same cluster name"))
        leaf->pause_ns = LOOP_PAUSE_NS;
    else if (contains(text, "minimum version required"))
        leaf->pause_ns = VERSION_PAUSE_NS;
    return STATUS_OK;
}

static enum status on_other(struct link *link, const struct route_event *e)
{
    struct leaf *leaf = (struct leaf *)link;

    switch (e->kind) {
    case ROUTE_CONNECT:
        return on_connect(leaf, e);
    case ROUTE_INFO:
        return on_info(leaf, e);
    case ROUTE_ERROR:
        return on_error(leaf, e);
    case ROUTE_PONG:
        leaf_handover_pong(leaf);
        return STATUS_OK;
    default:
        return STATUS_OK;
    }
}

/* --- the functions of a peer ------------------------------------------------------------------ */

static size_t leaf_session_need(const struct peer *p, struct bytes rest)
{
    return leaf_parser_need(&p->limits, rest);
}

static void leaf_session_options_changed(struct peer *p)
{
    struct leaf *leaf = leaf_of(p);
    enum status st = leaf_login_options_changed(leaf);
    uint32_t payload_max = p->limits.payload_max;

    link_set_limits(&leaf->link, payload_max_of(leaf));
    if (st == STATUS_OK && leaf_has_outdated_rules(leaf))
        st = STATUS_ACCOUNT_CHANGED;
    if (st == STATUS_OK)
        st = link_rebuild_imports(&leaf->link);
    if (st != STATUS_OK)
        peer_close(p, st);
    else if (!leaf->link.is_dialled && p->limits.payload_max != payload_max)
        send_info(leaf, false); /* the leaf node drops larger messages itself */
}

static const char *leaf_session_name(const struct peer *p)
{
    return ((const struct leaf *)p)->name;
}

static struct ping_rules leaf_session_ping_rules(const struct peer *p)
{
    const struct options *options = p->shard->options;
    enum port_kind port = ((const struct leaf *)p)->by_websocket ? PORT_WEBSOCKET : PORT_NATS;

    return (struct ping_rules){
        .interval_ns = (uint64_t)client_protocol_options(port, options).ping_interval_ns,
        .unanswered_max = options->ping_max};
}

/* Tells the runtime that a dialled connection has ended, so it can dial again. Only a failed handshake has a reason. */
static void report_end(struct leaf *leaf)
{
    const struct leaf_callbacks *callbacks = &leaf->leafnodes->callbacks;
    struct leaf_end end = {.pause_ns = leaf->pause_ns, .is_handed_over = leaf->is_hub_leaving};

    if (leaf->account != NULL) {
        end.reason = NULL;
    } else if (leaf->failure[0] != '\0') {
        end.reason = leaf->failure;
    } else if (leaf->peer.status == STATUS_PEER_CLOSED && leaf->by_websocket) {
        end.reason = "it closed the connection; is this a WebSocket port, and does the hub have "
                     "leafnodes.listen?";
    } else if (leaf->peer.status == STATUS_PEER_CLOSED) {
        end.reason = "it closed the connection; is this the port for leaf nodes?";
    } else if (leaf->peer.status == STATUS_AUTH_TIMEOUT && !leaf->link.has_connected) {
        end.reason = "it sent no INFO in time; a WebSocket port needs ws://, otherwise see "
                     "first_info_timeout and tls.handshake_first";
    } else {
        end.reason = status_reason(leaf->peer.status);
    }
    callbacks->closed(callbacks->arg, leaf->dial, &end);
}

static void leaf_session_closed(struct peer *p)
{
    struct leaf *leaf = leaf_of(p);
    bool is_handed_over = leaf->is_hub_leaving && p->status == STATUS_PEER_CLOSED;

    leaf_move_closed(leaf);
    if (leaf->account != NULL) {
        log_event(LOG_INFO, "leafnode.disconnected", "peer=\"%s\" ip=%s port=%u reason=\"%s\"",
                  leaf->name, p->ip, p->port,
                  is_handed_over ? "Handed Over" : status_reason(p->status));
    }
    if (leaf->dial != NULL && !leaf->is_replaced)
        report_end(leaf);
    leaf_login_leave(leaf);
    leaf_unregister(leaf);
}

static void leaf_session_free(struct peer *p)
{
    struct leaf *leaf = leaf_of(p);

    peer_close(p, STATUS_SHUTDOWN); /* no effect if it is already closing */
    while (!leaf_shed(p))
        continue;
    MODULES_CALL(peer_left, p);
    LIST_REMOVE(leaf);
    leaf_login_forget_connect(leaf);
    login_leave_account(p, leaf->link.account);
    login_end(p);
    leaf_rules_fini(&leaf->rules);
    fence_cancel(p->shard, &leaf->fence);
    link_fini(&leaf->link);
    free(leaf);
}

static const struct link_kind leaf_kind = {
    .peer = {LINK_PEER_KIND, .input = link_session_input, .type = PEER_LEAF, .name = "leafnode",
             .login = &leaf_login_rules, .need = leaf_session_need,
             .options_changed = leaf_session_options_changed, .ping_rules = leaf_session_ping_rules,
             .name_of = leaf_session_name, .closed = leaf_session_closed, .shed = leaf_shed,
             .free = leaf_session_free, .check = leaf_check},
    .parse = leaf_parser_next,
    .on_message = on_message,
    .on_interest = set_interest,
    .on_other = on_other,
};

struct leaf *leaf_session_open(struct leafnodes *leafnodes, const struct peer_setup *setup,
                               const struct leaf_dialled *dialled)
{
    struct peer_setup of_leaf = *setup;
    struct leaf *leaf = calloc(1, sizeof *leaf);

    if (leaf == NULL)
        return NULL;
    of_leaf.kind = &leaf_kind.peer;
    of_leaf.shard = leafnodes->home;
    if (!link_init(&leaf->link, &of_leaf, dialled != NULL)) {
        free(leaf);
        return NULL;
    }
    leaf->leafnodes = leafnodes;
    leaf->first_cid = leaf->peer.cid;
    if (dialled != NULL) {
        leaf->remote = dialled->remote;
        leaf->url = dialled->url;
        leaf->key = dialled->key;
        leaf->dial = dialled->dial;
        leaf->needs_tls = dialled->remote->needs_tls || dialled->has_used_tls;
        leaf->is_hub = !dialled->remote->is_leaf;
    }
    LIST_ADD(&leafnodes->first, leaf);
    leaf->tls = setup->tls;
    leaf->by_websocket = setup->transport == TRANSPORT_WEBSOCKET;
    login_expect_connect(&leaf->peer);
    if (dialled != NULL) {
        leaf_move_begin(leaf);
        return leaf;
    }
    if (!login_begin(&leaf->peer,
                     leaf->by_websocket ? CONNECTION_LEAFNODE_WEBSOCKET : CONNECTION_LEAFNODE,
                     true))
        peer_close(&leaf->peer, STATUS_OUT_OF_MEMORY);
    send_info(leaf, false);
    return leaf;
}

void leaf_session_handshake_failed(struct leaf *leaf, const char *reason)
{
    if (leaf->dial != NULL)
        snprintf(leaf->failure, sizeof leaf->failure, "%s", reason);
    else
        log_ratelimited(LOG_INFO, "leafnode.handshake_failed", "ip=%s port=%u reason=\"%s\"",
                        leaf->peer.ip, leaf->peer.port, reason);
}
