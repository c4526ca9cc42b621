#include "node/broker/session/leaf_handshake.h"

#include "lib/base/log.h"
#include "lib/base/text.h"
#include "lib/nats/route_parser.h"
#include "lib/nats/trace_headers.h"
#include "lib/nats/user_key.h"
#include "lib/nats/version.h"
#include "node/broker/leafnode/leaf_gaps.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/session/leaf_login.h"
#include "node/broker/session/leaf_move.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>
#include <stdlib.h>

#define CONNECT_BYTES_MAX (32 << 10) /* most of it may be a JWT */

uint32_t leaf_handshake_payload_max(const struct leaf *leaf)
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

void leaf_handshake_send_info(struct leaf *leaf, bool is_accepted)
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
                               .max_payload = leaf_handshake_payload_max(leaf),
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
    link_set_limits(&leaf->link, leaf_handshake_payload_max(leaf));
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
            if (l->handover == HANDOVER_ASKED && !peer_is_closing(&l->peer))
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
    /* The account sends interest and messages in the form that the leaf node understands, so note that first. */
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
    /* An earlier connection of this leaf node goes first, so that it does not count against the limits below. */
    if (!close_duplicates(leaf))
        return STATUS_SHUTDOWN;
    st = leaf_login_enter(leaf);
    if (st != STATUS_OK)
        return st;
    leaf_handshake_send_info(leaf, true); /* before LS+ */
    MODULES_CALL_IN(events, peer_joined, &leaf->peer);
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

const struct login_rules leaf_login_rules = {.offset = offsetof(struct leaf, login),
                                             .imports_offset =
                                                 offsetof(struct leaf, link.stream_imports),
                                             .auth_of = auth_of_leaf,
                                             .timeout_ns = timeout_of_leafs,
                                             .connect_of = connect_of_leaf,
                                             .accept = accept_leaf_user,
                                             .refusal_event = "leafnode.unauthorized",
                                             .refusal_level = LOG_WARN,
                                             .refusal_window = &refused_leafs};

enum status leaf_handshake_on_connect(struct leaf *leaf, const struct route_event *e)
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
    /* CONNECT contains the credentials, so TLS must begin before it. */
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
    struct leaf_rules rules = {.permissions.is_for_servers = true};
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

enum status leaf_handshake_refuse_loop(struct leaf *leaf)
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
        peer_close(&below->peer, leaf_handshake_refuse_loop(below));
    return below == NULL ? STATUS_OK : leaf_handshake_refuse_loop(hub);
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
    if (st == STATUS_OK && leaf->account == NULL && info->connect_info &&
        !peer_is_closing(&leaf->peer))
        st = enter_remote_account(leaf, info);
    if (st == STATUS_OK && info->ldm && leaf->account != NULL)
        leaf_move_ask(leaf);
    return st;
}

enum status leaf_handshake_on_info(struct leaf *leaf, const struct route_event *e)
{
    bool is_known = leaf->account != NULL;
    struct server_info info;
    enum status st;

    if (bytes_equal(e->message.args, bytes_of_str(LEAF_FENCE_JSON))) {
        if (leaf->dial == NULL) {
            leaf_handover_fence(leaf);
        } else {
            leaf_gaps_fenced(leaf);
            leaf_move_fenced(leaf);
        }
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
        MODULES_CALL_IN(events, peer_joined, &leaf->peer);
    return st;
}
