#include "cli/commands/services/standby.h"

#include "cli/base/interrupt.h"
#include "cli/client/micro_service.h"
#include "cli/client/server_url.h"
#include "lib/base/minmax.h"

#include <netdb.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdlib.h>

#define RETRY_MS_MAX 8000
#define ADDRESSES_MAX 256 /* whose node is remembered */

static struct {
    struct connection *first;
    pthread_t threads[STANDBY_MAX];
    uint32_t count;
    atomic_bool is_stopping;
    atomic_uint open_count;
    pthread_mutex_t lock; /* for the rest; held while connecting */
    char nodes[STANDBY_MAX][MICRO_NODE_ID_SIZE];
    json_t *node_by_address; /* avoids connecting again only to find a node that is in use */
} standby = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* Adds "IP:port": "host" for each address of <server>. IPv4 is preferred, as for the first connection. */
static void resolve_server(const char *server, json_t *hosts)
{
    struct addrinfo v4 = {.ai_family = AF_INET}, v6 = {.ai_family = AF_INET6}, *list;
    char ip[NI_MAXHOST], address[SERVER_URL_ADDRESS_SIZE];
    struct server_url url;

    if (!server_url_parse(&url, server) || (getaddrinfo(url.host, NULL, &v4, &list) != 0 &&
                                            getaddrinfo(url.host, NULL, &v6, &list) != 0))
        return;
    for (const struct addrinfo *a = list; a != NULL; a = a->ai_next) {
        if (getnameinfo(a->ai_addr, a->ai_addrlen, ip, sizeof ip, NULL, 0, NI_NUMERICHOST) != 0)
            continue;
        server_url_write_address(address, ip, url.port);
        if (json_object_get(hosts, address) == NULL)
            json_object_set_new(hosts, address, json_string(url.host));
    }
    freeaddrinfo(list);
}

static bool is_node_in_use(const char *node)
{
    for (size_t i = 0; i < STANDBY_MAX; i++) {
        if (strcmp(node, standby.nodes[i]) == 0)
            return true;
    }
    return micro_service_is_first_node(node);
}

/* Connects, and writes the server's ID to <node>. False if that fails, or the node is in use. */
static bool try_address(struct connection *c, const char *address, const char *host, char *node)
{
    const char *known = json_string_value(json_object_get(standby.node_by_address, address));
    char id[MICRO_NODE_ID_SIZE] = "";

    if ((known != NULL && is_node_in_use(known)) ||
        !connection_open_standby(c, standby.first, address, host))
        return false;
    if (json_object_size(standby.node_by_address) == ADDRESSES_MAX)
        json_object_clear(standby.node_by_address);
    if (natsConnection_GetConnectedServerId(c->nats, id, sizeof id) == NATS_OK && *id != '\0')
        json_object_set_new(standby.node_by_address, address, json_string(id));
    if (is_node_in_use(id) || micro_service_start(c, NULL) != NATS_OK) {
        connection_close(c);
        return false;
    }
    memcpy(node, id, sizeof id);
    return true;
}

static bool connect_to_unused_node(struct connection *c, char *node)
{
    json_auto_t *hosts = json_object();
    char **servers = NULL;
    int count = 0;

    natsConnection_GetServers(standby.first->nats, &servers, &count);
    for (int i = 0; i < count; i++) {
        resolve_server(servers[i], hosts);
        free(servers[i]);
    }
    free(servers);
    if (json_object_size(hosts) == 1)
        return false;
    while (json_object_size(hosts) > 0 && !standby.is_stopping) {
        void *at = json_object_iter(hosts);

        for (uint32_t n = randombytes_uniform((uint32_t)json_object_size(hosts)); n > 0; n--)
            at = json_object_iter_next(hosts, at);
        if (try_address(c, json_object_iter_key(at), json_string_value(json_object_iter_value(at)),
                        node))
            return true;
        json_object_del(hosts, json_object_iter_key(at));
    }
    return false;
}

/* <arg> is the thread's entry in standby.nodes. */
static void *keep_standby(void *arg)
{
    char *node = arg;
    uint64_t retry_ms = CONNECTION_RECONNECT_WAIT_MS;

    while (!standby.is_stopping) {
        struct connection c;
        bool is_open, is_refused = false;
        uint64_t seen = 0;

        pthread_mutex_lock(&standby.lock);
        *node = '\0';
        is_open = connect_to_unused_node(&c, node);
        pthread_mutex_unlock(&standby.lock);
        if (is_open) {
            standby.open_count++;
            while (!standby.is_stopping && !natsConnection_IsClosed(c.nats) &&
                   !micro_service_is_first_node(node) && !is_refused) {
                micro_service_refresh(&c);
                nats_Sleep(INTERRUPT_POLL_MS);
                is_refused = micro_service_is_refused(&c, &seen);
            }
            standby.open_count--;
            connection_close(&c);
        }
        retry_ms = is_open && !is_refused ? CONNECTION_RECONNECT_WAIT_MS
                                          : min_of(2 * retry_ms, RETRY_MS_MAX);
        for (uint64_t ms = 0; ms < retry_ms && !standby.is_stopping; ms += INTERRUPT_POLL_MS)
            nats_Sleep(INTERRUPT_POLL_MS);
    }
    return NULL;
}

void standby_start(struct connection *first, uint32_t count)
{
    standby.first = first;
    standby.is_stopping = false;
    if (standby.node_by_address == NULL)
        standby.node_by_address = json_object();
    while (standby.count < count && pthread_create(&standby.threads[standby.count], NULL,
                                                   keep_standby, standby.nodes[standby.count]) == 0)
        standby.count++;
}

bool standby_is_connected(void)
{
    return standby.open_count > 0;
}

void standby_stop(void)
{
    standby.is_stopping = true;
    while (standby.count > 0)
        pthread_join(standby.threads[--standby.count], NULL);
}
