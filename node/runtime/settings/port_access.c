#include "node/runtime/settings/port_access.h"

#include "lib/base/text.h"
#include "lib/net/address.h"
#include "lib/settings/ports.h"
#include "node/auth/authority.h"
#include "node/broker/client/client_protocol.h"
#include "node/runtime/settings/settings_table.h"

#define LABEL "  %-16s"

static bool shares_websocket_port(const struct options *o, enum port_kind kind)
{
    return client_protocols[kind].is_served != NULL && client_protocols[kind].is_served(o);
}

/* A protocol that shares the WebSocket port, such as HTTP, has the options of that port. */
static struct port_options port_of(const struct options *o, enum port_kind kind)
{
    return client_protocol_options(shares_websocket_port(o, kind) ? PORT_WEBSOCKET : kind, o);
}

static bool needs_certificate(const struct options *o, enum port_kind kind)
{
    struct port_options port = port_of(o, kind);

    return port_tls_of(port.tls, port.tls_is_optional) == PORT_TLS_MUTUAL;
}

unsigned port_access_unmapped_types(const struct options *o)
{
    unsigned mapped = 0;

    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        const struct tls_settings *tls = port_of(o, kind).tls;

        if (tls == &o->tls || (client_protocols[kind].follows_verify_and_map && tls->verify))
            mapped |= client_protocols[kind].connection_type;
    }
    return ~mapped;
}

/* Returns the user of a connection without credentials, or NULL. */
static const struct user *find_default_user(const struct auth *auth, enum connection_type type)
{
    const struct user *user = auth_asks(auth) ? auth_no_auth_user(auth, type) : &auth->sole;

    return user != NULL && user_allows_connection(user, type) &&
                   !authority_decides(auth, user, NULL, type)
               ? user
               : NULL;
}

static const struct user *default_user_of_port(const struct options *o, enum port_kind kind)
{
    return port_of(o, kind).port == 0 ? NULL
                                      : find_default_user(client_protocol_auth(kind, o),
                                                          client_protocols[kind].connection_type);
}

static void check_shared_port(struct reading *r, const struct options *o, enum port_kind kind)
{
    const char *name = client_protocols[kind].name;

    if (!client_protocol_websocket_verifies_like(o, &client_protocol_settings(kind, o)->tls)) {
        reading_report(r, true, reading_place(r, "websocket.port", NULL),
                       "websocket.%s: clients could bypass the certificate that %s.tls requires; "
                       "give websocket.tls the same verify, ca_file and pinned_certs",
                       name, name);
    }
}

/* --- what each port demands --- */

static struct port_protection protection_of(const struct auth *auth, enum connection_type type,
                                            enum port_tls tls)
{
    const struct user *user = find_default_user(auth, type);

    return (struct port_protection){.login = user == nullptr       ? PORT_LOGIN_REQUIRED
                                             : user == &auth->sole ? PORT_LOGIN_NONE
                                                                   : PORT_LOGIN_OPTIONAL,
                                    .tls = tls,
                                    .checks_certificate_name = auth_maps_certificates(auth, type)};
}

static struct port_protection client_protection(const struct options *o, enum port_kind kind)
{
    struct port_options port = port_of(o, kind);

    return protection_of(client_protocol_auth(kind, o), client_protocols[kind].connection_type,
                         port_tls_of(port.tls, port.tls_is_optional));
}

static struct port_protection leaf_protection(const struct options *o)
{
    struct port_options port = client_protocol_leaf_options(o);

    return protection_of(options_leaf_auth(o), CONNECTION_LEAFNODE,
                         port_tls_of(port.tls, port.tls_is_optional));
}

static struct port_protection cluster_protection(const struct options *o)
{
    struct port_protection port =
        port_protection_of_cluster(o->cluster_password, &o->cluster_tls, o->cluster_allow_non_tls);

    port.checks_certificate_name = o->cluster_tls_names_user || o->cluster_tls_names_host;
    return port;
}

static bool clients_authenticate(const struct options *o)
{
    return auth_asks(o->auth) || needs_certificate(o, PORT_NATS);
}

static void check_trust(struct reading *r, const struct options *o)
{
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        if (port_of(o, kind).port != 0)
            port_check_trust(r, client_protocols[kind].label, client_protection(o, kind),
                             port_of(o, kind).tls);
    }
    if (o->leafnode_port != 0)
        port_check_trust(r, "leaf nodes", leaf_protection(o), client_protocol_leaf_options(o).tls);
    if (options_route_port(o) != 0 && clients_authenticate(o))
        port_check_trust(r, "other nodes", cluster_protection(o), &o->cluster_tls);
}

/* --- addresses --- */

/* A port for clients or leaf nodes. */
struct user_port {
    const char *block; /* of its options */
    const char *host;
    struct port_protection protection;
    const struct user *default_user; /* of connections without credentials; or NULL */
    bool is_private_by_default;      /* as the servers of Redis and MQTT are */
};

static void place_user_port(struct reading *r, struct options *o, struct user_port port)
{
    bool is_open = port_admits_anybody(port.protection);
    bool bypasses_certificate = is_open && needs_certificate(o, PORT_NATS) &&
                                port.default_user == default_user_of_port(o, PORT_NATS);
    bool has_open_clients = port_admits_anybody(client_protection(o, PORT_NATS));
    char name[64];
    char reason[160];
    char step[160];

    snprintf(name, sizeof name, "%s.host", port.block);
    if (option_by_name(reading_program(r), name) == nullptr)
        return; /* the module always listens on host */
    if (bypasses_certificate) {
        snprintf(reason, sizeof reason,
                 "clients need a certificate, but anybody gets the same rights at the %s port",
                 port.block);
        snprintf(step, sizeof step, "set %s.tls.verify, or add users to authorization", port.block);
        /* With no_auth_user and an address, the operator has asked for exactly this. */
        if (port.protection.login == PORT_LOGIN_NONE && port_host_is_written(r, name) &&
            !port_host_is_loopback(port.host)) {
            reading_report(r, true, reading_place(r, name, nullptr), "%s; %s", reason, step);
        }
        if (port.protection.login != PORT_LOGIN_NONE)
            snprintf(step, sizeof step, "set %s.tls.verify, or %s: 0.0.0.0", port.block, name);
        port_keep_local(r, o, name, reason, step);
    } else if (is_open && port.is_private_by_default &&
               !(has_open_clients && port_host_is_written(r, "host"))) {
        snprintf(reason, sizeof reason, "anybody can connect to the %s port", port.block);
        snprintf(step, sizeof step, "require authentication, or set %s: 0.0.0.0%s", name,
                 has_open_clients ? " or --addr 0.0.0.0" : "");
        port_keep_local(r, o, name, reason, step);
    } else {
        port_follow_host(r, o, name);
    }
}

static bool is_other_machine(const char *host)
{
    return !port_host_is_loopback(host) && !address_is_any(host);
}

/* Returns an option which shows that the cluster extends to other machines, or NULL. */
static const char *find_remote_option(const struct options *o)
{
    struct address advertised;
    struct net_error error;

    for (int64_t i = 0; i < o->seeds.count; i++) {
        if (is_other_machine(o->seeds.items[i].host))
            return "cluster.routes";
    }
    for (int64_t i = 0; i < o->lookupds.count; i++) {
        if (is_other_machine(o->lookupds.items[i].host))
            return "lookupd";
    }
    return address_parse(bytes_of_str(o->cluster_advertise), 0, &advertised, &error) &&
                   is_other_machine(advertised.host)
               ? "cluster.advertise"
               : nullptr;
}

#define CLUSTER_STEP                                                                               \
    "set the same user and password in cluster.authorization on all nodes, one at a time, and "    \
    "then on the lookup daemons"

/* Nodes that cannot reach each other form separate clusters without any error, so a default that could cause this
 * always makes -t fail. */
static void place_cluster_port(struct reading *r, struct options *o)
{
    /* A route reaches all accounts, so it is more open even than a client port with a no_auth_user. */
    bool is_too_open = port_admits_anybody(cluster_protection(o)) && clients_authenticate(o);
    bool is_written = port_host_is_written(r, "cluster.host");
    const char *remote = find_remote_option(o);
    bool dials =
        o->seeds.count + o->lookupds.count > 0; /* otherwise it cannot tell where the others are */
    struct conf_place place = reading_place(r, "cluster.port", "lookupd");

    if (is_too_open && is_written && !port_host_is_loopback(o->cluster_host)) {
        reading_report(r, true, reading_place(r, "cluster.host", nullptr),
                       "clients must authenticate, but anybody could join at the cluster port on "
                       "%s, and read all messages; " CLUSTER_STEP,
                       o->cluster_host);
    } else if (is_too_open && remote != nullptr) {
        reading_report(r, true, reading_place(r, remote, nullptr),
                       "clients must authenticate, but other nodes need not, and %s names another "
                       "machine; " CLUSTER_STEP,
                       remote);
    } else if (is_too_open) {
        port_keep_local(r, o, "cluster.host",
                        "clients must authenticate, but anybody can join at the cluster port",
                        CLUSTER_STEP);
    } else if (is_written || o->cluster_port == 0 || address_is_any(o->host) ||
               (port_host_is_loopback(o->host) && dials && remote == nullptr)) {
        port_follow_host(r, o, "cluster.host");
    } else if (port_host_is_loopback(o->host) && remote != nullptr) {
        reading_report(r, true, place,
                       "cluster.port would listen only on %s, the value of host, but %s names "
                       "another machine; set cluster.host: 0.0.0.0",
                       o->host, remote);
    } else {
        port_follow_host(r, o, "cluster.host");
        reading_warn(r, place,
                     "other nodes may not reach this one at %s, the value of host; set "
                     "cluster.host: 0.0.0.0, or set it to that address if they do",
                     o->host);
    }
}

static void check_leaf_tls(struct reading *r, const struct options *o)
{
    if (o->leafnode_no_tls && tls_is_configured(&o->leafnode_tls)) {
        reading_report(r, true, reading_place(r, "leafnodes.no_tls", nullptr),
                       "leafnodes: no_tls contradicts the tls block; remove one of them");
    }
    if (client_protocol_leaf_options(o).tls == &o->tls && tls_is_configured(&o->tls)) {
        reading_note(r, reading_place(r, "leafnodes.port", nullptr),
                     "leafnodes.port uses the top-level tls block; for leaf nodes without TLS, set "
                     "leafnodes.no_tls: true");
    }
}

/* The leaf port takes the users of clients unless it has its own, even if it has other TLS settings. */
static void place_leaf_port(struct reading *r, struct options *o)
{
    struct port_protection protection = leaf_protection(o);

    if (o->leaf_auth == nullptr && protection.login == PORT_LOGIN_REQUIRED &&
        protection.tls != PORT_TLS_MUTUAL && needs_certificate(o, PORT_NATS)) {
        port_keep_local(
            r, o, "leafnodes.host",
            "clients need a certificate, but their passwords are enough at the leafnodes port",
            "set leafnodes.tls.verify, or leafnodes.authorization, or leafnodes.host: 0.0.0.0");
        return;
    }
    place_user_port(r, o,
                    (struct user_port){.block = "leafnodes",
                                       .host = o->leafnode_host,
                                       .protection = protection,
                                       .default_user = find_default_user(options_leaf_auth(o),
                                                                         CONNECTION_LEAFNODE)});
}

/* The guest of a port on loopback must not reach other machines through the protocol that <shared> serves on the
 * WebSocket port, unless every WebSocket client is that user anyway. */
static void check_local_guest(struct reading *r, const struct options *o, enum port_kind shared)
{
    const char *name = client_protocols[shared].name;
    const struct user *guest = default_user_of_port(o, shared);

    if (!port_admits_anybody(client_protection(o, shared)) ||
        port_host_is_loopback(port_of(o, shared).host) ||
        guest == default_user_of_port(o, PORT_WEBSOCKET))
        return;
    for (enum port_kind own = PORT_OF_MODULES; own < client_protocol_count; own++) {
        if (text_equal(client_protocols[own].name, name) && default_user_of_port(o, own) == guest &&
            port_host_is_loopback(port_of(o, own).host)) {
            reading_report(
                r, true, reading_place(r, "websocket.port", nullptr),
                "websocket.%s: the %s port admits anybody only from this machine, but the "
                "websocket port would admit other machines too; limit the user to one of the two "
                "with allowed_connection_types, or set %s.host: 0.0.0.0",
                name, name, name);
        }
    }
}

static void place_ports(struct reading *r, struct options *o)
{
    for (enum port_kind kind = PORT_WEBSOCKET; kind < client_protocol_count; kind++) {
        struct port_options port = client_protocol_options(kind, o);

        if (port.port == 0)
            continue;
        place_user_port(
            r, o,
            (struct user_port){.block = client_protocols[kind].name,
                               .host = port.host,
                               .protection = client_protection(o, kind),
                               .default_user = default_user_of_port(o, kind),
                               .is_private_by_default = client_protocol_is_module(kind)});
    }
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        if (shares_websocket_port(o, kind))
            check_local_guest(r, o, kind);
    }
    if (o->leafnode_port != 0)
        place_leaf_port(r, o);
    /* A reload that adds lookup daemons opens no port. */
    if (options_route_port(reading_is_merged(r) ? reading_running(r) : o) != 0)
        place_cluster_port(r, o);
}

/* --- all checks --- */

/* A template that fails can leave a password empty, and the user's name would then be enough. */
static void check_passwords_remain(struct reading *r, const struct auth *running,
                                   const struct auth *merged, enum connection_type type)
{
    for (size_t i = 0; i <= merged->user_count; i++) {
        const struct user *user = i < merged->user_count ? &merged->users[i] : &merged->sole;
        const struct user *before;

        if (!text_is_set(user->name) || text_is_set(user->password))
            continue;
        before = text_equal(user->name, running->sole.name) ? &running->sole
                                                            : auth_find_user(running, user->name);
        if (before != nullptr && text_is_set(before->password) &&
            auth_accepts_name(merged, user, type)) {
            reading_report(
                r, true, user->place,
                "user \"%.200s\" would no longer require a password; if you intend that, restart "
                "the node instead of reloading it",
                user->name);
        }
    }
}

static void check_reload(struct reading *r, const struct options *running,
                         const struct options *merged)
{
    if (merged->leaf_auth != nullptr)
        check_passwords_remain(r, options_leaf_auth(running), merged->leaf_auth,
                               CONNECTION_LEAFNODE);
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        const struct auth *auth = client_protocol_auth(kind, merged);

        if (port_of(running, kind).port == 0)
            continue;
        port_check_reload(r, client_protocols[kind].label, client_protection(running, kind),
                          client_protection(merged, kind));
        if (kind == PORT_NATS || auth != merged->auth) {
            check_passwords_remain(r, client_protocol_auth(kind, running), auth,
                                   client_protocols[kind].connection_type);
        }
    }
    if (running->leafnode_port != 0) {
        port_check_reload(r, "leaf nodes", leaf_protection(running), leaf_protection(merged));
    } else if (running->websocket_port != 0 && running->leaf_auth != nullptr) {
        port_check_reload(
            r, "leaf nodes",
            protection_of(running->leaf_auth, CONNECTION_LEAFNODE_WEBSOCKET, PORT_TLS_NONE),
            protection_of(options_leaf_auth(merged), CONNECTION_LEAFNODE_WEBSOCKET, PORT_TLS_NONE));
    }
    port_check_reload(r, "other nodes", cluster_protection(running), cluster_protection(merged));
}

/* The NATS port is open by default, as that of nats-server, even if another port requires a certificate. */
static void warn_of_open_clients(struct reading *r, const struct options *o)
{
    const struct user *user = default_user_of_port(o, PORT_NATS);

    if (user == nullptr || needs_certificate(o, PORT_NATS) || port_host_is_loopback(o->host))
        return;
    for (enum port_kind kind = PORT_WEBSOCKET; kind < client_protocol_count; kind++) {
        if (needs_certificate(o, kind) && default_user_of_port(o, kind) == user) {
            reading_report(r, false, READING_NOWHERE,
                           "the %s port requires a certificate, but anybody gets the same rights "
                           "at the nats port; set verify there, too, or require authentication",
                           client_protocols[kind].name);
            return;
        }
    }
}

void port_access_check(struct reading *r, struct options *o)
{
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        if (shares_websocket_port(o, kind))
            check_shared_port(r, o, kind);
    }
    if (reading_is_merged(r))
        check_reload(r, reading_running(r), o);
    check_leaf_tls(r, o);
    check_trust(r, o);
    place_ports(r, o);
    warn_of_open_clients(r, o);
}

/* --- the summary of -t --- */

static const char *describe_reach(const char *host)
{
    return port_host_is_loopback(host) ? " (only from this machine)" : "";
}

/* Prints the line for one port: the user that clients without credentials become, and the users who have no
 * password. auth->sole is the user of a configuration without a list of users. <auth> is NULL if the port demands a
 * certificate. */
static void print_users(FILE *out, const char *label, const char *host, const struct auth *auth,
                        enum connection_type type)
{
    const struct user *by_default = auth == NULL ? NULL : find_default_user(auth, type);
    int count = by_default != NULL;

    fprintf(out, LABEL, label);
    if (by_default != NULL)
        fprintf(out, by_default->name[0] == '\0' ? "anybody%s" : "anybody, as \"%s\"",
                by_default->name);
    for (size_t i = 0; auth != NULL && i <= auth->user_count; i++) {
        const struct user *user = i < auth->user_count ? &auth->users[i] : &auth->sole;

        if (user != by_default && user->name != NULL && user->name[0] != '\0' &&
            user->password[0] == '\0' && user_allows_connection(user, type) &&
            auth_accepts_name(auth, user, type))
            fprintf(out, "%s\"%s\", by name alone", count++ > 0 ? "; " : "", user->name);
    }
    if (auth != NULL && auth->also_enters != NULL)
        fprintf(out, "%s%s", count++ > 0 ? "; " : "", auth->also_enters);
    fprintf(out, "%s\n", count > 0 ? describe_reach(host) : "nobody");
}

/* Leaf nodes also enter at the WebSocket port, which has its own address and TLS settings. */
static void print_leaf_users(const struct options *o, FILE *out)
{
    const char *host = o->leafnode_host;
    unsigned types = leaf_protection(o).tls == PORT_TLS_MUTUAL ? 0 : CONNECTION_LEAFNODE;

    if (o->websocket_port != 0 && !o->leafnode_tls.verify &&
        !needs_certificate(o, PORT_WEBSOCKET)) {
        if (types == 0 || port_host_is_loopback(host))
            host = o->websocket_host;
        types |= CONNECTION_LEAFNODE_WEBSOCKET;
    }
    print_users(out, "leafnodes", host, types == 0 ? nullptr : options_leaf_auth(o), types);
}

void port_access_print(const struct options *o, FILE *out)
{
    fputs("Who can connect without a password, token, key or certificate:\n", out);
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        if (port_of(o, kind).port != 0) {
            print_users(out, client_protocols[kind].label, port_of(o, kind).host,
                        needs_certificate(o, kind) ? NULL : client_protocol_auth(kind, o),
                        client_protocols[kind].connection_type);
        }
    }
    if (o->leafnode_port != 0)
        print_leaf_users(o, out);
    if (options_have_cluster(o) && port_admits_anybody(cluster_protection(o))) {
        fprintf(out, LABEL "anybody, with the messages of all accounts%s\n", "routes",
                describe_reach(o->cluster_host));
    } else if (options_have_cluster(o)) {
        fprintf(out, LABEL "nobody\n", "routes");
    }
    if (o->http_port != 0 || o->https_port != 0)
        fprintf(out, LABEL "anybody%s\n", "monitoring", describe_reach(monitoring_host(o)));
}
