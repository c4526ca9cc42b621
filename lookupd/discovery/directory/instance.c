/* Reads the answers of a microservice, as described in NATS ADR-32:
 *
 *     {"type":"io.nats.micro.v1.stats_response","name":"adder","version":"1.0.0","metadata":{"port":"80"},
 *      "endpoints":[{"name":"sum","subject":"sum","num_requests":7,"num_errors":1,
 *                    "last_error":"400:not a number","processing_time":1200000,"data":{"check":"passing"}}]} */
#include "lookupd/discovery/directory/instance.h"

#include "lib/base/ip_network.h"
#include "lib/base/utf8.h"
#include "lib/json/put.h"
#include "lib/json/scan.h"
#include "lookupd/registry/choice/client_url.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/registry.h"
#include "lookupd/registry/members/server_session.h"

#include <stdio.h>
#include <stdlib.h>

#define DETAILS_MAX ((size_t)16 << 10)
#define PROFILE_MAX ((size_t)128 << 10) /* enough for the longest metadata, all of it escaped */

const char *instance_status_name(enum instance_status status)
{
    static const char *const names[INSTANCE_STATUSES] = {[INSTANCE_NEW] = "new",
                                                         [INSTANCE_OK] = "ok",
                                                         [INSTANCE_SILENT] = "silent",
                                                         [INSTANCE_FAILING] = "failing",
                                                         [INSTANCE_MOVING] = "moving"};

    return names[status];
}

struct bytes instance_reason(const struct instance *instance, char out[INSTANCE_REASON_SIZE])
{
    static const char *const reasons[INSTANCE_STATUSES] = {
        [INSTANCE_NEW] = "it has not replied yet",
        [INSTANCE_OK] = "",
        [INSTANCE_SILENT] = "it does not reply",
        [INSTANCE_FAILING] = "its check fails",
        [INSTANCE_MOVING] = "its node is gone, or has asked it to move"};
    struct bytes output = instance->stats.check_output;

    if (instance->status == INSTANCE_OK && instance->profile.is_cut)
        return bytes_of_str(
            "some of its metadata is omitted, because it is too long or not a string");
    if (instance->status == INSTANCE_SILENT && instance->may_not_answer)
        return bytes_of_str("permissions prevent it from replying");
    if (instance->status != INSTANCE_FAILING || output.len == 0)
        return bytes_of_str(reasons[instance->status]);
    snprintf(out, INSTANCE_REASON_SIZE, "its check fails: %.*s", BYTES_ARG(output));
    return bytes_of_str(out);
}

static bool has_tag(const struct instance *instance, struct bytes tag, bool ignores_case)
{
    for (struct bytes rest = instance->profile.tags; rest.len > 0;) {
        struct bytes own = bytes_take_until(&rest, MICRO_TAG_SEPARATOR);

        if (ignores_case ? own.len == tag.len && strncasecmp(own.data, tag.data, tag.len) == 0
                         : bytes_equal(own, tag))
            return true;
    }
    return false;
}

bool instance_has_tags(const struct instance *instance, struct bytes tags, bool ignores_case)
{
    while (tags.len > 0) {
        if (!has_tag(instance, bytes_take_until(&tags, MICRO_TAG_SEPARATOR), ignores_case))
            return false;
    }
    return true;
}

/* --- addresses -------------------------------------------------------------------------------- */

struct instance_address instance_address_read(struct bytes text)
{
    struct instance_address address = {.text = bytes_of("", 0)};
    size_t ip_len;

    if (text.len > 2 && text.data[0] == '[' && text.data[text.len - 1] == ']')
        text = bytes_of(text.data + 1, text.len - 2);
    else if (text.len > 1 && text.data[text.len - 1] == '.')
        text.len--;
    ip_len = ip_parse(text, address.ip);
    if (ip_len > 0)
        address.kind = ip_len == IPV4_BYTES ? INSTANCE_ADDRESS_IPV4 : INSTANCE_ADDRESS_IPV6;
    else if (ip_is_host_name(text))
        address.kind = INSTANCE_ADDRESS_NAME;
    if (address.kind != INSTANCE_ADDRESS_NONE)
        address.text = text;
    return address;
}

/* --- both answers ----------------------------------------------------------------------------- */

/* <value> is JSON. */
static void put_text(struct buffer *out, const char *name, struct bytes value)
{
    char text[INSTANCE_TEXT_MAX];

    json_put_text(out, name, json_scan_text(value, text, sizeof text));
}

static bool has_text(struct bytes value)
{
    char first;

    return json_scan_text(value, &first, 1).len > 0;
}

/* Some libraries send an object. */
static struct bytes find_description(struct bytes error)
{
    struct bytes description;

    json_scan_members(error, (const char *const[]){"description", NULL}, &description);
    return description.len > 0 ? description : error;
}

enum {
    NAME,
    VERSION,
    DESCRIPTION,
    METADATA,
    ENDPOINTS,
    FIRST_NODE,
    ZONE,
    REPLICATED,
    ANSWER_MEMBERS
};

static bool scan_answer(struct bytes json, struct bytes members[ANSWER_MEMBERS])
{
    static const char *const names[] = {"name",     "version",        "description",
                                        "metadata", "endpoints",      MICRO_FIRST_NODE,
                                        MICRO_ZONE, MICRO_REPLICATED, NULL};

    if (json.len > INSTANCE_ANSWER_MAX)
        return false;
    json_scan_members(json, names, members);
    return has_text(members[NAME]);
}

/* --- the profile ------------------------------------------------------------------------------ */

struct metadata {
    struct buffer json;
    struct buffer tags;
    struct buffer address;
    uint64_t port;
    uint64_t keys[MICRO_METADATA_KEYS_MAX]; /* digests, to keep each key once */
    size_t key_count;
    bool is_cut;
    size_t bytes;
};

static void put_tags(struct buffer *out, struct bytes tags)
{
    char separator =
        memchr(tags.data, MICRO_TAG_SEPARATOR, tags.len) != NULL ? MICRO_TAG_SEPARATOR : ',';

    while (tags.len > 0) {
        struct bytes tag = bytes_trim(bytes_take_until(&tags, separator));

        if (tag.len > 0 && out->len > 0)
            buffer_printf(out, "%c", MICRO_TAG_SEPARATOR);
        buffer_put(out, tag);
    }
}

/* Both are JSON. Numbers and flags count as their text, because JavaScript sends what it is given. */
static void add_pair(struct metadata *metadata, struct bytes json_key, struct bytes json_value)
{
    char key[MICRO_KEY_BYTES_MAX + 1];
    char text[MICRO_METADATA_BYTES_MAX + 8];
    struct bytes name = json_scan_text(json_key, key, sizeof key);
    struct bytes value =
        json_value.data[0] == '"' ? json_scan_text(json_value, text, sizeof text) : json_value;
    uint64_t digest = bytes_digest(name, 0);

    for (size_t i = 0; i < metadata->key_count; i++) {
        if (metadata->keys[i] == digest)
            return;
    }
    if (name.len == 0 || name.len > MICRO_KEY_BYTES_MAX || !utf8_is_printable(name) ||
        json_value.data[0] == '{' || json_value.data[0] == '[' ||
        metadata->key_count == MICRO_METADATA_KEYS_MAX ||
        metadata->bytes + name.len + value.len > MICRO_METADATA_BYTES_MAX) {
        metadata->is_cut = true;
        return;
    }
    metadata->keys[metadata->key_count++] = digest;
    metadata->bytes += name.len + value.len;
    key[name.len] = '\0';
    json_put_text(&metadata->json, key, value);
    if (strcmp(key, "tags") == 0)
        put_tags(&metadata->tags, value);
    else if (strcmp(key, "address") == 0)
        buffer_put(&metadata->address, value);
    else if (strcmp(key, "port") == 0)
        (void)bytes_to_u64(value, UINT16_MAX, &metadata->port);
}

/* The keys that have a meaning come first, so that others cannot push them out. */
static void read_metadata(struct bytes object, struct metadata *metadata)
{
    static const char *const names[] = {"address", "port", "tags", NULL};
    static const char *const keys[] = {"\"address\"", "\"port\"", "\"tags\""};
    struct bytes rest = json_scan_inside(object, '{');
    struct bytes values[3];
    struct bytes key;
    struct bytes value;

    json_scan_members(object, names, values);
    for (size_t i = 0; i < 3; i++) {
        if (values[i].len > 0)
            add_pair(metadata, bytes_of_str(keys[i]), values[i]);
    }
    for (size_t i = 0; i <= MICRO_METADATA_KEYS_MAX && json_scan_next(&rest, &key) &&
                       json_scan_next(&rest, &value);
         i++) {
        if (value.len > 0)
            add_pair(metadata, key, value);
    }
}

/* Copies the texts of <profile> into one allocation. */
static bool own_texts(struct instance_profile *profile)
{
    struct bytes *texts[] = {&profile->version, &profile->description, &profile->metadata,
                             &profile->tags,    &profile->address,     &profile->zone};
    char *at;

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        profile->bytes += texts[i]->len;
    at = profile->memory = malloc(profile->bytes + 1);
    if (at == NULL)
        return false;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        *texts[i] = instance_copy_text(&at, *texts[i]);
    return true;
}

bool instance_profile_read(struct bytes json, struct instance_profile *out)
{
    struct bytes members[ANSWER_MEMBERS];
    struct metadata metadata = {.port = 0};
    char version[INSTANCE_TEXT_MAX];
    char description[INSTANCE_TEXT_MAX];
    char zone[sizeof(struct instance){}.zone - 1];
    bool is_read;

    if (!scan_answer(json, members))
        return false;
    buffer_init(&metadata.json, PROFILE_MAX);
    buffer_init(&metadata.tags, PROFILE_MAX);
    buffer_init(&metadata.address, PROFILE_MAX);
    read_metadata(members[METADATA], &metadata);
    *out = (struct instance_profile){
        .version = json_scan_text(members[VERSION], version, sizeof version),
        .description = json_scan_text(members[DESCRIPTION], description, sizeof description),
        .metadata = buffer_bytes(&metadata.json),
        .tags = buffer_bytes(&metadata.tags),
        .address = buffer_bytes(&metadata.address),
        .zone = json_scan_text(members[ZONE], zone, sizeof zone),
        .has_zone = members[ZONE].len > 0,
        .is_cut = metadata.is_cut,
        .port = (uint16_t)metadata.port};
    is_read = !metadata.json.has_failed && !metadata.tags.has_failed &&
              !metadata.address.has_failed && own_texts(out);
    buffer_fini(&metadata.json);
    buffer_fini(&metadata.tags);
    buffer_fini(&metadata.address);
    return is_read;
}

/* --- statistics ------------------------------------------------------------------------------- */

/* Both are JSON. */
struct endpoint_texts {
    struct bytes last_error;
    struct bytes check_output;
};

static void read_check(struct bytes data, struct instance_stats *stats,
                       struct endpoint_texts *texts)
{
    struct bytes members[2];

    json_scan_members(data, (const char *const[]){"check", "output", NULL}, members);
    stats->has_warning |= bytes_equal_str(members[0], "\"warning\"");
    if (!bytes_equal_str(members[0], "\"failing\""))
        return;
    stats->fails_check = true;
    texts->check_output = members[1];
}

static void put_endpoint(struct buffer *out, struct bytes endpoint, struct instance_stats *sums,
                         struct endpoint_texts *texts)
{
    enum { TITLE, SUBJECT, REQUESTS, ERRORS, TIME, LAST_ERROR, DATA, MEMBERS };
    static const char *const names[] = {
        "name", "subject", "num_requests", "num_errors", "processing_time", "last_error",
        "data", NULL};
    struct bytes members[MEMBERS];
    uint64_t requests;
    uint64_t errors;
    uint64_t processing_ns;
    struct bytes error;

    json_scan_members(endpoint, names, members);
    requests = json_scan_number(members[REQUESTS]);
    errors = json_scan_number(members[ERRORS]);
    processing_ns = json_scan_number(members[TIME]);
    sums->requests += requests;
    sums->errors += errors;
    sums->processing_ns += processing_ns;
    error = find_description(members[LAST_ERROR]);
    if (has_text(error))
        texts->last_error = error;
    read_check(members[DATA], sums, texts);
    if (members[TITLE].len + members[SUBJECT].len == 0)
        return; /* its row would say nothing, and be far longer than "{}" */
    /* A sum, because some libraries list the endpoints in another order each time. */
    sums->endpoints_digest += bytes_digest(members[SUBJECT], bytes_digest(members[TITLE], 0));
    json_put_open(out, NULL, '{');
    put_text(out, "name", members[TITLE]);
    put_text(out, "subject", members[SUBJECT]);
    json_put_number(out, "requests", requests);
    json_put_number(out, "errors", errors);
    json_put_fixed(out, "average_ms",
                   requests == 0 ? 0. : (double)processing_ns / (double)requests / 1e6, 3);
    json_put_close(out, '}');
}

static void read_endpoints(struct bytes endpoints, struct instance_stats *out)
{
    struct bytes rest = json_scan_inside(endpoints, '[');
    struct endpoint_texts texts = {bytes_of("", 0), bytes_of("", 0)};
    char output[INSTANCE_TEXT_MAX];
    struct bytes endpoint;
    struct buffer details;
    size_t len;

    buffer_init(&details, DETAILS_MAX);
    json_put_open(&details, "endpoints", '[');
    for (size_t i = 0; i < INSTANCE_ENDPOINTS_MAX && json_scan_next(&rest, &endpoint); i++)
        put_endpoint(&details, endpoint, out, &texts);
    json_put_close(&details, ']');
    put_text(&details, "last_error", texts.last_error);
    len = details.len;
    buffer_put(&details, json_scan_text(texts.check_output, output, sizeof output));
    if (!details.has_failed)
        out->details.data = bytes_dup(buffer_bytes(&details));
    if (out->details.data != NULL) {
        out->details.len = len;
        out->check_output = bytes_of(out->details.data + len, details.len - len);
    }
    buffer_fini(&details);
}

bool instance_stats_read(struct bytes json, struct instance_stats *out)
{
    struct bytes members[ANSWER_MEMBERS];
    char id[MICRO_NODE_ID_SIZE];

    *out = (struct instance_stats){.requests = 0};
    if (!scan_answer(json, members))
        return false;
    out->profile_digest = bytes_digest(members[METADATA], bytes_digest(members[VERSION], 0));
    if (members[ZONE].len > 0)
        out->profile_digest = bytes_digest(members[ZONE], out->profile_digest);
    out->is_replicated = bytes_equal_str(members[REPLICATED], "true");
    out->has_metadata = members[METADATA].len > 0;
    if (has_text(members[FIRST_NODE]))
        out->first_node = bytes_digest(json_scan_text(members[FIRST_NODE], id, sizeof id), 0);
    read_endpoints(members[ENDPOINTS], out);
    return true;
}

/* --- its node --------------------------------------------------------------------------------- */

static bool advertises(const struct member *member, const char *ip)
{
    const char *urls[CLIENT_URLS_LOOKED_AT];
    size_t count = client_url_gather(&member->info.connect_urls, urls, CLIENT_URLS_LOOKED_AT);
    uint16_t port;

    for (size_t i = 0; i < count; i++) {
        if (bytes_equal_str(client_url_split(urls[i], &port), ip))
            return true;
    }
    return false;
}

void instance_client_locate(struct instance_client *client, const struct member *member)
{
    const char *ip = member->session->ip;
    const char *url = NULL;
    struct bytes host = bytes_of_str(ip);
    uint16_t port;

    client->is_node_local = server_info_is_loopback(ip);
    /* A dual-stack node registers over either protocol, but many programs serve only IPv4. */
    if (client->is_node_local || (strchr(ip, ':') != NULL && advertises(member, ip)))
        url = client_url_find_ipv4(&member->info.connect_urls);
    if (client->is_node_local && url == NULL)
        client_url_gather(&member->info.connect_urls, &url, 1);
    if (url != NULL)
        host = client_url_split(url, &port);
    snprintf(client->node_ip, sizeof client->node_ip, "%.*s", BYTES_ARG(host));
    /* An advertised name may be that of a load balancer. */
    if (server_info_is_loopback(client->node_ip) ||
        instance_address_read(host).kind == INSTANCE_ADDRESS_NAME)
        client->node_ip[0] = '\0';
    /* A client reconnects to any address that its node advertises, even that of Docker's bridge. */
    client->is_beside_node = server_info_is_loopback(client->ip) ||
                             (!client->is_node_local && strchr(client->node_ip, ':') == NULL &&
                              advertises(member, client->ip) && advertises(member, ip));
}

void instance_update_zone(struct instance *instance)
{
    const struct instance_node *node = instance->node;
    char ip[sizeof instance->client.ip];
    const char *zone;

    snprintf(ip, sizeof ip, "%.*s", BYTES_ARG(instance->address.text));
    zone = zones_find(&node->registry->options->zones,
                      instance->address.kind == INSTANCE_ADDRESS_NAME ? instance->client.ip : ip);
    if (zone == nullptr && instance->profile.has_zone)
        snprintf(instance->zone, sizeof instance->zone, "%.*s", BYTES_ARG(instance->profile.zone));
    else
        snprintf(instance->zone, sizeof instance->zone, "%s", zone != NULL ? zone : node->zone);
}

void instance_node_release(struct instance_node *node)
{
    if (node != NULL && --node->users == 0)
        free(node);
}

void instance_node_describe(const struct member *member, struct instance_node *node)
{
    snprintf(node->id, sizeof node->id, "%.63s", member->info.server_id);
    snprintf(node->name, sizeof node->name, "%.256s", member_name(member));
    snprintf(node->zone, sizeof node->zone, "%s", member->zone);
    node->has_named_cluster = !member->has_generated_cluster;
}

bool instance_node_prepare(struct member *member)
{
    struct instance_node *node;

    if (member->watcher_state != NULL)
        return true;
    member->watcher_state = node = calloc(1, sizeof *node);
    if (node == NULL)
        return false;
    node->registry = member->session->registry;
    node->users = 1;
    instance_node_describe(member, node);
    return true;
}
