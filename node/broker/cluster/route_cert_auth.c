#include "node/broker/cluster/route_cert_auth.h"

#include "node/auth/certificate.h"
#include "node/broker/cluster/route.h"
#include "node/broker/shard/shard.h"
#include "node/config/options.h"

bool route_cert_auth_is_needed(const struct options *options)
{
    return options->cluster_tls_names_user || options->cluster_tls_names_host;
}

static bool names_host(const struct certificate *certificate, const struct seed_list *routes)
{
    for (int64_t i = 0; i < routes->count; i++) {
        if (certificate_names_host(certificate, routes->items[i].host))
            return true;
    }
    return false;
}

void route_cert_auth_check(struct route *route, struct bytes der)
{
    const struct options *options = route->peer.shard->options;
    struct certificate *certificate =
        route_cert_auth_is_needed(options) ? certificate_read(der) : NULL;

    if (certificate == NULL)
        return;
    route->is_cert_authenticated =
        (options->cluster_tls_names_user && options->cluster_user[0] != '\0' &&
         certificate_names(certificate, options->cluster_user)) ||
        (options->cluster_tls_names_host && names_host(certificate, &options->seeds));
    certificate_free(certificate);
}
