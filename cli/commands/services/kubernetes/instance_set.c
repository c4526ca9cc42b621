#include "cli/commands/services/kubernetes/instance_set.h"

#include "cli/base/report.h"
#include "lib/nats/micro.h"

#include <stdio.h>

/* The positions in the array of an instance. */
enum { ANSWER, REQUESTS_SID, PING_SID };

static void answer_request(void *arg, const struct nats_message *request)
{
    struct instance_set *set = arg;
    struct bytes key = request->subject;
    const char *type = bytes_skip(&key, "$SRV.STATS.")       ? "stats"
                       : bytes_skip(&key, "$SRV.INFO.")      ? "info"
                       : bytes_skip(&key, MICRO_PING_PREFIX) ? "ping"
                                                             : nullptr;
    const char *answer = json_string_value(
        json_array_get(json_object_getn(set->instances, key.data, key.len), ANSWER));
    struct buffer text = {.max = SIZE_MAX};

    if (type == nullptr || answer == nullptr || request->reply.len == 0)
        return;
    BUFFER_FORMAT(&text, "{\"type\":\"io.nats.micro.v1.%_response\",%", bytes_of_str(type),
                  bytes_of_str(answer + 1));
    if (!text.has_failed)
        connection_publish(set->connection, &(struct nats_message){.subject = request->reply,
                                                                   .payload = buffer_bytes(&text)});
    buffer_fini(&text);
}

static void ignore_message(void *, const struct nats_message *)
{
}

static json_int_t subscribe_to(struct instance_set *set, const char *prefix, const char *key,
                               nats_message_fn *handle)
{
    char subject[512];
    uint64_t sid;

    snprintf(subject, sizeof subject, "%s%s", prefix, key);
    sid = nats_client_subscribe(&set->connection->client,
                                &(struct nats_subscription){subject, .handle = handle, .arg = set});
    report_need_memory(sid != 0);
    return (json_int_t)sid;
}

static void unsubscribe(struct instance_set *set, const json_t *sid)
{
    nats_client_unsubscribe(&set->connection->client, (uint64_t)json_integer_value(sid));
}

void instance_set_init(struct instance_set *set, struct connection *c)
{
    *set =
        (struct instance_set){.connection = c, .instances = json_object(), .checks = json_array()};
}

void instance_set_fini(struct instance_set *set)
{
    json_decref(set->instances);
    json_decref(set->checks);
    json_decref(set->sent_checks);
    *set = (struct instance_set){};
}

void instance_set_put(struct instance_set *set, const char *key, json_t *answer)
{
    json_t *instance = json_object_get(set->instances, key);
    json_int_t requests_sid, sid;

    set->has_changed = true;
    if (instance != nullptr) {
        json_array_set(instance, ANSWER, answer);
        sid = subscribe_to(set, MICRO_CHECK_PREFIX, key, ignore_message);
        json_array_append_new(set->checks, json_integer(sid));
        return;
    }
    requests_sid = subscribe_to(set, "$SRV.*.", key, answer_request);
    sid = subscribe_to(set, MICRO_PING_PREFIX, key, ignore_message);
    json_object_set_new(set->instances, key, json_pack("[O, I, I]", answer, requests_sid, sid));
}

void instance_set_remove(struct instance_set *set, const char *key)
{
    const json_t *instance = json_object_get(set->instances, key);

    unsubscribe(set, json_array_get(instance, PING_SID));
    unsubscribe(set, json_array_get(instance, REQUESTS_SID));
    json_object_del(set->instances, key);
    set->has_changed = true;
}

bool instance_set_commit(struct instance_set *set)
{
    struct nats_client *client = &set->connection->client;

    if (client->pong_count < set->ping)
        return false;
    /* They have lasted since an earlier call, so the node cannot cancel their announcement against their end. */
    for (size_t i = 0; i < json_array_size(set->sent_checks); i++)
        unsubscribe(set, json_array_get(set->sent_checks, i));
    json_decref(set->sent_checks);
    set->sent_checks = nullptr;
    if (!set->has_changed)
        return true;
    set->has_changed = false;
    set->sent_checks = set->checks;
    set->checks = json_array();
    set->ping = nats_client_ping(client);
    return false;
}
