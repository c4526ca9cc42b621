#include "node/runtime/settings/port_access.h"

#include "lib/settings/settings.h"
#include "node/broker/client/client_protocol.h"
#include "node/config/authority.h"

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

    return port.tls->verify && !port.tls_is_optional;
}

unsigned port_access_unmapped_types(const struct options *o)
{
    unsigned mapped = CONNECTION_STANDARD;

    if (port_of(o, PORT_WEBSOCKET).tls == &o->tls)
        mapped |= CONNECTION_WEBSOCKET;
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        if (client_protocols[kind].is_http ? (mapped & CONNECTION_WEBSOCKET) != 0
                                           : client_protocols[kind].follows_verify_and_map &&
                                                 client_protocol_settings(kind, o)->tls.verify)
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

void port_access_check(struct reading *r, const struct options *o)
{
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        if (shares_websocket_port(o, kind))
            check_shared_port(r, o, kind);
    }
    for (enum port_kind strict = 0; strict < client_protocol_count; strict++) {
        const struct user *user =
            needs_certificate(o, strict) ? default_user_of_port(o, strict) : NULL;

        for (enum port_kind other = 0; user != NULL && other < client_protocol_count; other++) {
            if (needs_certificate(o, other) || default_user_of_port(o, other) != user)
                continue;
            reading_report(r, false, READING_NOWHERE,
                           "the %s port requires a certificate, but anybody gets the same rights "
                           "at the %s port; set verify there, too, or require authentication",
                           client_protocols[strict].name, client_protocols[other].name);
            return;
        }
    }
}

/* Prints the line for one port: the user that clients without credentials become, and the users who have no
 * password. auth->sole is the user of a configuration without a list of users. <auth> is NULL if the port demands a
 * certificate. */
static void print_users(FILE *out, const char *label, const struct auth *auth,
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
    fputs(count > 0 ? "\n" : "nobody\n", out);
}

void port_access_print(const struct options *o, FILE *out)
{
    unsigned leaf_types =
        CONNECTION_LEAFNODE | (o->websocket_port != 0 ? CONNECTION_LEAFNODE_WEBSOCKET : 0);
    bool guards_routes = o->cluster_password[0] != '\0' || options_require_route_tls(o);

    fputs("Who can connect without a password, token, key or certificate:\n", out);
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        if (port_of(o, kind).port != 0) {
            print_users(out, client_protocols[kind].label,
                        needs_certificate(o, kind) ? NULL : client_protocol_auth(kind, o),
                        client_protocols[kind].connection_type);
        }
    }
    if (o->leafnode_port != 0)
        print_users(out, "leafnodes", o->leafnode_tls.verify ? NULL : options_leaf_auth(o),
                    leaf_types);
    if (options_have_cluster(o))
        fprintf(out, LABEL "%s\n", "routes",
                guards_routes ? "nobody" : "anybody, with the messages of all accounts");
    if (o->http_port != 0 || o->https_port != 0)
        fprintf(out, LABEL "anybody\n", "monitoring");
}
