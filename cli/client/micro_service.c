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
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TYPE "io.nats.micro.v1."
#define NAME_SIZE 64
#define SUBJECT_SIZE 160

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

static json_t *make_endpoint(const struct micro_service *service)
{
    const struct micro_service_options *o = &service->options;

    if (o->subject == NULL) {
        return json_pack("{s:s, s:o, s:s}", "name", "check", "subject",
                         json_sprintf("$SRV.STATS.%s.%s", service->options.name, service->id),
                         "queue_group", "");
    }
    return json_pack("{s:s, s:s, s:s}", "name", service->options.name, "subject", o->subject,
                     "queue_group", o->queue);
}

static json_t *make_common(const struct micro_service *service, const char *type)
{
    const struct micro_service_options *o = &service->options;

    return json_pack("{s:s, s:s, s:s, s:s, s:o}", "type", type, "name", service->options.name, "id",
                     service->id, "version", o->version, "metadata",
                     o->metadata != NULL ? json_deep_copy(o->metadata) : json_object());
}

static json_t *make_info(const struct micro_service *service)
{
    json_t *info = make_common(service, TYPE "info_response");
    json_t *endpoint = make_endpoint(service);

    json_object_set_new(endpoint, "metadata", json_object());
    json_object_set_new(info, "description", json_string(service->options.description));
    json_object_set_new(info, "endpoints", json_pack("[o]", endpoint));
    return info;
}

static json_t *make_stats(const struct micro_service *service)
{
    json_t *stats = make_common(service, TYPE "stats_response");
    json_t *endpoint = make_endpoint(service);
    uint64_t requests = service->request_count;

    json_object_set_new(endpoint, "num_requests", json_integer((json_int_t)requests));
    json_object_set_new(endpoint, "num_errors", json_integer((json_int_t)service->error_count));
    json_object_set_new(endpoint, "last_error", json_string(service->last_error));
    json_object_set_new(endpoint, "processing_time", json_integer((json_int_t)service->busy_ns));
    json_object_set_new(endpoint, "average_processing_time",
                        json_integer((json_int_t)(requests > 0 ? service->busy_ns / requests : 0)));
    if (service->check != NULL) {
        json_object_set_new(endpoint, "data",
                            json_pack("{s:s, s:s*}", "check", service->check, "output",
                                      *service->failure != '\0' ? service->failure : NULL));
    }
    if (*service->first_node != '\0')
        json_object_set_new(stats, MICRO_FIRST_NODE, json_string(service->first_node));
    json_object_set_new(stats, "started", json_string(service->started));
    json_object_set_new(stats, "endpoints", json_pack("[o]", endpoint));
    return stats;
}

void micro_service_locate(struct micro_service_link *first)
{
    struct micro_service *service = first->service;
    const char *node = first->connection.client.info.server_id;

    snprintf(service->first_node, sizeof service->first_node, "%s", node != NULL ? node : "");
    if (json_object_get(service->options.metadata, "address") != NULL ||
        !own_address_choose(&first->connection, service->own_address))
        *service->own_address = '\0';
}

/* <arg> is the link. */
static void answer(void *arg, const struct nats_message *request)
{
    struct micro_service_link *link = arg;
    const struct micro_service *service = link->service;
    struct bytes subject = request->subject;
    json_auto_t *document = NULL;
    char *text;

    if (link->connection.use == CONNECTION_TO_REGISTER)
        micro_service_locate(link);
    document = bytes_skip(&subject, "$SRV.STATS")  ? make_stats(service)
               : bytes_skip(&subject, "$SRV.PING") ? make_common(service, TYPE "ping_response")
                                                   : make_info(service);
    if (*service->own_address != '\0')
        json_object_set_new(json_object_get(document, "metadata"), "address",
                            json_string(service->own_address));
    text = json_dumps(document, JSON_COMPACT);
    if (request->reply.len > 0 && text != NULL) {
        connection_publish(
            &link->connection,
            &(struct nats_message){.subject = request->reply, .payload = bytes_of_str(text)});
    }
    free(text);
}

/* --- starting --------------------------------------------------------------------------------- */

static uint64_t subscribe(struct micro_service_link *link, const char *subject)
{
    return nats_client_subscribe(
        &link->connection.client,
        &(struct nats_subscription){subject, .handle = answer, .arg = link});
}

bool micro_service_start(struct micro_service_link *link, struct micro_service *service)
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    /* $SRV.PING.NAME.ID registers the instance, so it is the last subscription. */
    static const char *const verbs[] = {"INFO", "STATS", "PING"};

    if (*service->id == '\0') {
        for (size_t i = 0; i < sizeof service->id - 1; i++)
            service->id[i] = digits[randombytes_uniform(sizeof digits - 1)];
        clock_write(clock_wall_ns(), service->started);
    }
    link->service = service;
    link->failing_sid = 0;
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        const char *tokens[] = {verbs[i], service->options.name, service->id};
        char subject[SUBJECT_SIZE] = "$SRV";

        for (size_t k = 0; k < 3; k++) {
            snprintf(subject + strlen(subject), sizeof subject - strlen(subject), ".%s", tokens[k]);
            if ((link->connection.use != CONNECTION_TO_STAND_BY || tokens[k] == service->id) &&
                subscribe(link, subject) == 0)
                return false;
        }
    }
    return true;
}

bool micro_service_is_refused(const struct micro_service *service, const char *denial)
{
    char subject[SUBJECT_SIZE];

    snprintf(subject, sizeof subject, MICRO_PING_PREFIX "%s.%s", service->options.name,
             service->id);
    return nats_client_denies_subscription(denial) && strstr(denial, subject) != nullptr;
}

void micro_service_set_check(struct micro_service *service, const char *failure, bool has_warning)
{
    service->check = *failure != '\0' ? "failing" : has_warning ? "warning" : "passing";
    snprintf(service->failure, sizeof service->failure, "%s", failure);
}

void micro_service_refresh(struct micro_service_link *link)
{
    const struct micro_service *service = link->service;
    char subject[SUBJECT_SIZE];

    if (*service->failure == '\0') {
        nats_client_unsubscribe(&link->connection.client, link->failing_sid);
        link->failing_sid = 0;
    } else if (link->failing_sid == 0) {
        snprintf(subject, sizeof subject, MICRO_CHECK_PREFIX "%s.%s", service->options.name,
                 service->id);
        link->failing_sid = subscribe(link, subject);
    }
}

void micro_service_count(struct micro_service *service, uint64_t ns, const char *error)
{
    service->request_count++;
    service->busy_ns += ns;
    if (error != NULL) {
        service->error_count++;
        snprintf(service->last_error, sizeof service->last_error, "%s", error);
    }
}
