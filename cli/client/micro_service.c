#include "cli/client/micro_service.h"

#include "cli/base/report.h"
#include "cli/client/own_address.h"
#include "lib/base/clock.h"
#include "lib/base/ip_network.h"
#include "lib/nats/micro.h"

#include <arpa/inet.h>
#include <assert.h>
#include <ctype.h>
#include <jansson.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TYPE "io.nats.micro.v1."
#define NAME_SIZE 64
#define ID_SIZE 32
#define SUBJECT_SIZE 160

static struct {
    pthread_mutex_t lock;
    struct micro_service_options options;
    char id[ID_SIZE];
    char started[CLOCK_TEXT_SIZE];
    uint64_t request_count;
    uint64_t error_count;
    uint64_t busy_ns;
    char last_error[128];
    json_t *check; /* the endpoint's "data"; may be NULL */
    atomic_bool is_failing;
    natsConnection *_Atomic first; /* the connection that is no standby */
    char first_node[MICRO_NODE_ID_SIZE];
    json_t *own_address; /* NULL: the daemon derives it from the first connection */
} service = {.lock = PTHREAD_MUTEX_INITIALIZER};

static_assert(MICRO_METADATA_BYTES_MAX == 16384 && MICRO_METADATA_KEYS_MAX == 64 &&
                  MICRO_KEY_BYTES_MAX == 256,
              "MICRO_SERVICE_METADATA_RULES names the limits");

bool micro_service_check_name(const char *what, const char *name)
{
    size_t len = 0;

    while (isalnum((unsigned char)name[len]) || name[len] == '-' || name[len] == '_')
        len++;
    if (len > 0 && len < NAME_SIZE && name[len] == '\0')
        return true;
    return report_error("%s takes letters, digits, '-' and '_', not '%.60s'", what, name);
}

bool micro_service_is_host(const char *text)
{
    struct in6_addr ip;
    struct bytes name = bytes_of_str(text);

    if (inet_pton(AF_INET6, text, &ip) == 1)
        return !IN6_IS_ADDR_UNSPECIFIED(&ip);
    if (name.len > 0 && name.data[name.len - 1] == '.')
        name.len--;
    return ip_is_host_name(name) && !bytes_equal_str(name, "0.0.0.0");
}

static bool add_tags(json_t *metadata, const json_t *tags)
{
    struct buffer joined;
    char separator = ',';
    bool is_added;

    for (size_t i = 0; i < json_array_size(tags); i++) {
        const char *tag = json_string_value(json_array_get(tags, i));

        if (strchr(tag, MICRO_TAG_SEPARATOR) != NULL)
            return false;
        if (strchr(tag, ',') != NULL)
            separator = MICRO_TAG_SEPARATOR;
    }
    buffer_init(&joined, SIZE_MAX);
    for (size_t i = 0; i < json_array_size(tags); i++)
        buffer_printf(&joined, "%s%c", json_string_value(json_array_get(tags, i)), separator);
    is_added = !joined.has_failed;
    if (joined.len > 0) {
        json_object_set_new(
            metadata, "tags",
            json_stringn(buffer_bytes(&joined).data, joined.len - (separator == ',')));
    }
    buffer_fini(&joined);
    return is_added;
}

bool micro_service_add_metadata(json_t *metadata, const char *address, uint32_t port,
                                const json_t *tags)
{
    size_t bytes = 0;

    if (address != NULL)
        json_object_set_new(metadata, "address", json_string(address));
    if (port != 0)
        json_object_set_new(metadata, "port", json_sprintf("%u", port));
    if (!add_tags(metadata, tags))
        return false;
    for (void *at = json_object_iter(metadata); at != NULL;
         at = json_object_iter_next(metadata, at)) {
        if (json_object_iter_key_len(at) > MICRO_KEY_BYTES_MAX)
            return false;
        bytes += json_object_iter_key_len(at) + json_string_length(json_object_iter_value(at));
    }
    return bytes <= MICRO_METADATA_BYTES_MAX &&
           json_object_size(metadata) <= MICRO_METADATA_KEYS_MAX;
}

/* --- answers ---------------------------------------------------------------------------------- */

static json_t *make_endpoint(void)
{
    const struct micro_service_options *o = &service.options;

    if (o->subject == NULL) {
        return json_pack("{s:s, s:o, s:s}", "name", "check", "subject",
                         json_sprintf("$SRV.STATS.%s.%s", service.options.name, service.id),
                         "queue_group", "");
    }
    return json_pack("{s:s, s:s, s:s}", "name", service.options.name, "subject", o->subject,
                     "queue_group", o->queue);
}

static json_t *make_common(const char *type)
{
    const struct micro_service_options *o = &service.options;

    return json_pack("{s:s, s:s, s:s, s:s, s:o}", "type", type, "name", service.options.name, "id",
                     service.id, "version", o->version, "metadata",
                     o->metadata != NULL ? json_deep_copy(o->metadata) : json_object());
}

static json_t *make_ping(void)
{
    return make_common(TYPE "ping_response");
}

static json_t *make_info(void)
{
    json_t *info = make_common(TYPE "info_response");
    json_t *endpoint = make_endpoint();

    json_object_set_new(endpoint, "metadata", json_object());
    json_object_set_new(info, "description", json_string(service.options.description));
    json_object_set_new(info, "endpoints", json_pack("[o]", endpoint));
    return info;
}

static json_t *make_stats(void)
{
    json_t *stats = make_common(TYPE "stats_response");
    json_t *endpoint = make_endpoint();
    uint64_t requests = service.request_count;

    json_object_set_new(endpoint, "num_requests", json_integer((json_int_t)requests));
    json_object_set_new(endpoint, "num_errors", json_integer((json_int_t)service.error_count));
    json_object_set_new(endpoint, "last_error", json_string(service.last_error));
    json_object_set_new(endpoint, "processing_time", json_integer((json_int_t)service.busy_ns));
    json_object_set_new(endpoint, "average_processing_time",
                        json_integer((json_int_t)(requests > 0 ? service.busy_ns / requests : 0)));
    if (service.check != NULL)
        json_object_set_new(endpoint, "data", json_deep_copy(service.check));
    if (*service.first_node != '\0')
        json_object_set_new(stats, MICRO_FIRST_NODE, json_string(service.first_node));
    json_object_set_new(stats, "started", json_string(service.started));
    json_object_set_new(stats, "endpoints", json_pack("[o]", endpoint));
    return stats;
}

/* $SRV.PING.NAME.ID registers the instance, so it is the last subscription. */
static const struct verb {
    const char *name;
    json_t *(*make)(void);
} verbs[] = {{"INFO", make_info}, {"STATS", make_stats}, {"PING", make_ping}};

static void note_node_and_address(natsConnection *nats)
{
    char own[INET6_ADDRSTRLEN];
    char node[MICRO_NODE_ID_SIZE] = "";
    json_t *address = NULL;

    if (json_object_get(service.options.metadata, "address") == NULL &&
        own_address_choose(nats, own))
        address = json_string(own);
    natsConnection_GetConnectedServerId(nats, node, sizeof node);
    pthread_mutex_lock(&service.lock);
    if (*node != '\0') { /* it is still connected */
        memcpy(service.first_node, node, sizeof node);
        json_decref(service.own_address);
        service.own_address = json_incref(address);
    }
    json_decref(address);
    pthread_mutex_unlock(&service.lock);
}

/* <arg> is the verb. Runs on a thread of libnats. */
static void answer(natsConnection *nats, natsSubscription *sub, natsMsg *msg, void *arg)
{
    const struct verb *verb = arg;
    const char *reply = natsMsg_GetReply(msg);
    json_auto_t *document = NULL;
    char *text;

    (void)sub;
    if (service.options.subject == NULL && nats == service.first)
        note_node_and_address(nats);
    pthread_mutex_lock(&service.lock);
    document = verb->make();
    if (service.own_address != NULL)
        json_object_set_new(json_object_get(document, "metadata"), "address",
                            json_copy(service.own_address));
    pthread_mutex_unlock(&service.lock);
    text = json_dumps(document, JSON_COMPACT);
    if (reply != NULL && *reply != '\0' && text != NULL)
        natsConnection_PublishString(nats, reply, text);
    free(text);
    natsMsg_Destroy(msg);
}

/* --- starting --------------------------------------------------------------------------------- */

static natsStatus make_identity(const struct micro_service_options *options)
{
    natsInbox *inbox = NULL;
    natsStatus s = natsInbox_Create(&inbox); /* "_INBOX." and 22 random characters */

    if (s != NATS_OK)
        return s;
    service.options = *options;
    snprintf(service.id, sizeof service.id, "%.22s", inbox + strlen("_INBOX."));
    natsInbox_Destroy(inbox);
    clock_write(clock_wall_ns(), service.started);
    return NATS_OK;
}

natsStatus micro_service_start(struct connection *c, const struct micro_service_options *options)
{
    natsStatus s = *service.id == '\0' ? make_identity(options) : NATS_OK;

    if (!c->is_standby)
        service.first = c->nats;
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        const char *tokens[] = {verbs[i].name, service.options.name, service.id};
        char subject[SUBJECT_SIZE] = "$SRV";

        for (size_t k = 0; k < 3 && s == NATS_OK; k++) {
            natsSubscription *sub = NULL;

            snprintf(subject + strlen(subject), sizeof subject - strlen(subject), ".%s", tokens[k]);
            if (c->is_standby && tokens[k] != service.id)
                continue;
            s = natsConnection_Subscribe(&sub, c->nats, subject, answer, (void *)&verbs[i]);
            if (s == NATS_OK)
                connection_keep(c, sub);
        }
    }
    return s;
}

static void ignore_request(natsConnection *, natsSubscription *, natsMsg *msg, void *)
{
    natsMsg_Destroy(msg);
}

bool micro_service_is_refused(struct connection *c, uint64_t *seen)
{
    char subject[SUBJECT_SIZE];
    natsSubscription *probe = nullptr;
    const char *text = nullptr;

    if (natsConnection_GetLastError(c->nats, &text) != NATS_NOT_PERMITTED)
        return false;
    snprintf(subject, sizeof subject, MICRO_PING_PREFIX "%s.%s", service.options.name, service.id);
    /* A reload reports each subscription that it removes, with its sid and in any order, but libnats keeps only the
     * last error. So subscribe again to find out. The probe stays, because its end would deregister the instance. */
    if (strstr(text, subject) == nullptr && strstr(text, "(sid ") != nullptr &&
        bytes_digest(bytes_of_str(text), 0) != *seen) {
        *seen = bytes_digest(bytes_of_str(text), 0);
        if (c->kept_count == CONNECTION_KEPT_MAX ||
            natsConnection_Subscribe(&probe, c->nats, subject, ignore_request, nullptr) != NATS_OK)
            return true;
        connection_keep(c, probe);
        natsConnection_FlushTimeout(c->nats, CONNECTION_TIMEOUT_MS);
        natsConnection_GetLastError(c->nats, &text);
    }
    return strstr(text, subject) != nullptr;
}

const char *micro_service_id(void)
{
    return service.id;
}

void micro_service_set_check(const char *failure, bool has_warning)
{
    pthread_mutex_lock(&service.lock);
    json_decref(service.check);
    service.check = *failure == '\0'
                        ? json_pack("{s:s}", "check", has_warning ? "warning" : "passing")
                        : json_pack("{s:s, s:s}", "check", "failing", "output", failure);
    service.is_failing = *failure != '\0';
    pthread_mutex_unlock(&service.lock);
}

bool micro_service_is_first_node(const char *id)
{
    bool is_first;

    pthread_mutex_lock(&service.lock);
    is_first = strcmp(id, service.first_node) == 0;
    pthread_mutex_unlock(&service.lock);
    return is_first;
}

void micro_service_refresh(struct connection *c)
{
    bool is_failing = service.is_failing;
    char subject[SUBJECT_SIZE];

    if (!c->is_standby) {
        if (connection_is_lost())
            return;
        note_node_and_address(c->nats);
    }
    if (is_failing == (c->failing != NULL))
        return;
    snprintf(subject, sizeof subject, MICRO_CHECK_PREFIX "%s.%s", service.options.name, service.id);
    if (is_failing) {
        natsConnection_Subscribe(&c->failing, c->nats, subject, answer, (void *)verbs);
    } else {
        connection_unsubscribe(c, c->failing);
        c->failing = NULL;
    }
}

void micro_service_count(uint64_t ns, const char *error)
{
    pthread_mutex_lock(&service.lock);
    service.request_count++;
    service.busy_ns += ns;
    if (error != NULL) {
        service.error_count++;
        snprintf(service.last_error, sizeof service.last_error, "%s", error);
    }
    pthread_mutex_unlock(&service.lock);
}
