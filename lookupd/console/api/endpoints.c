#include "lookupd/console/api/endpoints.h"

#include "lookupd/http/call.h"

static void leave_to_relay(struct api_call *call)
{
    char subject[CALL_NAME_SIZE];

    if (!call_text(call, "listen", subject, sizeof subject) ||
        !call_text(call, "cluster", call->cluster, sizeof call->cluster))
        return;
    call->reply->status = 202;
    call->reply->is_relayed = true;
}

static const struct api_route routes[] = {
    {HTTP_GET, ROLE_VIEWER, "/nodes", api_nodes_list, WHOLE_CLUSTER, "cluster zone" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/nodes/*", api_nodes_one, WHOLE_CLUSTER, ""},
    {HTTP_GET, ROLE_VIEWER, "/nodes/*/config", api_nodes_config, WHOLE_CLUSTER, ""},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/drain", api_nodes_drain, WHOLE_CLUSTER, ""},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/undrain", api_nodes_undrain, WHOLE_CLUSTER, ""},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/tombstone", api_nodes_tombstone, WHOLE_CLUSTER, ""},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/dismiss", api_nodes_dismiss, WHOLE_CLUSTER, ""},
    {HTTP_GET, ROLE_VIEWER, "/clients", api_clients, ONE_ACCOUNT,
     "search sort state account subject node cid type" PAGED},
    {HTTP_POST, ROLE_OPERATOR, "/clients/kick", api_kick, WHOLE_CLUSTER, "account user"},
    {HTTP_GET, ROLE_VIEWER, "/rebalance", api_rebalance, WHOLE_CLUSTER, "cluster"},
    {HTTP_POST, ROLE_OPERATOR, "/rebalance/start", api_rebalance_start, WHOLE_CLUSTER, "cluster"},
    {HTTP_POST, ROLE_OPERATOR, "/rebalance/stop", api_rebalance_stop, WHOLE_CLUSTER, "cluster"},
    {HTTP_GET, ROLE_VIEWER, "/routes", api_routes, WHOLE_CLUSTER, "node" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/leafnodes", api_leafnodes, WHOLE_CLUSTER, "account node" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/traffic", api_traffic, ONE_ACCOUNT,
     "account cluster node sort recent limit"},
    {HTTP_GET, ROLE_VIEWER, "/losses", api_losses, ONE_ACCOUNT, "account"},
    {HTTP_GET, ROLE_VIEWER, "/queues", api_queues, ONE_ACCOUNT,
     "account all cluster subject group history" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/tenants", api_tenants, ONE_ACCOUNT,
     "account cluster sort tenant after" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/history", api_history, WHOLE_CLUSTER, "samples hour node sum"},
    {HTTP_GET, ROLE_VIEWER, "/problems", api_problems, WHOLE_CLUSTER, ""},
    {HTTP_GET, ROLE_VIEWER, "/incidents", api_incidents, ONE_ACCOUNT,
     "since until kind node account cluster search" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/lookup", api_lookup, ONE_ACCOUNT, "subject account cluster" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/subjects", api_subjects, ONE_ACCOUNT, "prefix account cluster" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/accounts", api_accounts, OWN_ACCOUNTS,
     "cluster subject search" PAGED},
    {HTTP_GET, ROLE_DISCOVERY, "/connect", api_connect, NO_ACCOUNT, "zone cluster n"},
    {HTTP_GET, ROLE_VIEWER, "/events", api_events, ONE_ACCOUNT, "account cluster since"},
    {HTTP_POST, ROLE_OPERATOR, "/relay", leave_to_relay, WHOLE_CLUSTER, "listen cluster node"},
    {HTTP_GET, ROLE_NONE, "/ping", api_ping, NO_ACCOUNT, ANY_PARAMETERS},
    {HTTP_GET, ROLE_VIEWER, "/info", api_info, NO_ACCOUNT, ""},
    {HTTP_GET, ROLE_VIEWER, "/whoami", api_whoami, NO_ACCOUNT, "login"},
    {HTTP_GET, ROLE_NONE, "/logout", api_logout, NO_ACCOUNT, ""},
    {HTTP_GET, ROLE_NONE, "/healthz", api_health, NO_ACCOUNT, ANY_PARAMETERS},
    {HTTP_GET, ROLE_NONE, "/livez", api_health, NO_ACCOUNT, ANY_PARAMETERS},
    {HTTP_GET, ROLE_NONE, "/readyz", api_readiness, NO_ACCOUNT, ANY_PARAMETERS},
    {HTTP_GET, ROLE_NONE, "/startupz", api_startup, NO_ACCOUNT, ANY_PARAMETERS},
    {HTTP_GET, ROLE_DISCOVERY, "/metrics", api_metrics, WHOLE_CLUSTER, ""},
    {.path = NULL},
};

const struct api_module console_api = {.routes = routes};
