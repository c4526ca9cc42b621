#include "lookupd/discovery/directory/host_names.h"

#include <stdio.h>
#include <stdlib.h>

static void on_resolved(void *arg, const char *const *ips, size_t count,
                        const struct net_error *error)
{
    struct host_name *name = arg;

    name->request = NULL;
    name->failures = error == NULL ? 0 : name->failures + 1;
    if (error != NULL && name->failures < HOST_NAME_FAILURES_MAX)
        return;
    for (name->count = 0; name->count < count && name->count < HOST_NAME_IPS_MAX; name->count++)
        snprintf(name->ips[name->count], ADDRESS_IP_SIZE, "%s", ips[name->count]);
}

void host_name_resolve(struct resolver *resolver, struct instance *instance)
{
    char host[ADDRESS_HOST_MAX + 1];
    struct net_error error;

    if (resolver == NULL || instance->address.kind != INSTANCE_ADDRESS_NAME)
        return;
    if (instance->host_name == NULL)
        instance->host_name = calloc(1, sizeof *instance->host_name);
    if (instance->host_name == NULL || instance->host_name->request != NULL)
        return;
    snprintf(host, sizeof host, "%.*s", BYTES_ARG(instance->address.text));
    instance->host_name->request =
        resolver_ask(resolver, host, on_resolved, instance->host_name, &error);
}

void host_name_forget(struct instance *instance)
{
    struct host_name *name = instance->host_name;

    if (name != NULL && name->request != NULL)
        resolver_cancel(name->request);
    free(name);
    instance->host_name = NULL;
}
