/* fuzz_answers: answers of nodes and microservices to the lookup daemon's requests.
 *
 * The input is the answer, first to CONNZ, then to LEAFZ, ROUTEZ, TRAFFICZ and $SRV.STATS. The daemon must write valid
 * JSON from it. */
#include "lib/nats/traffic_sum.h"
#include "lookupd/console/api/client_rows.h"
#include "lookupd/console/api/link_rows.h"
#include "lookupd/discovery/directory/instance.h"

#include <assert.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#define INPUT_MAX 65536

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_json(struct bytes text)
{
    json_t *value = json_loadb(text.data, text.len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);

    assert(json_is_object(value));
    json_decref(value);
}

static void check_clients(struct bytes answer)
{
    struct client_page page;
    struct client_rows rows;
    bool is_good = client_rows_init(&rows, 3);

    assert(is_good);
    rows.order = (enum client_order)(answer.len % (CLIENTS_BY_STOP + 1));
    memcpy(rows.subject, "a.*", sizeof "a.*");
    client_rows_take(&rows, answer, "a", "b", &page);
    assert(!rows.has_failed && rows.count <= rows.max);
    for (uint32_t i = 0; i < rows.count; i++) {
        assert(i == 0 || rows.rows[i - 1].rank <= rows.rows[i].rank);
        check_json(rows.rows[i].json);
    }
    client_rows_fini(&rows);
}

static void check_leafs(struct bytes answer)
{
    struct link_rows rows;
    struct bytes rest;

    if (!link_rows_read(&rows, 3, answer, "a", "b", NULL))
        return;
    rest = buffer_bytes(&rows.text);
    while (rest.len > 0)
        check_json(bytes_take_until(&rest, '\n'));
    link_rows_fini(&rows);
}

static void check_traffic(struct bytes text)
{
    json_t *answer = json_loadb(text.data, text.len, 0, NULL);
    struct traffic_sum sum = {0};
    json_t *result;

    traffic_sum_add(&sum, answer, "a");
    traffic_sum_add(&sum, answer, "b");
    result = traffic_sum_result(&sum, 3);
    assert(result != NULL && json_array_size(json_object_get(result, "subjects")) <= 3);
    json_decref(result);
    traffic_sum_fini(&sum);
    json_decref(answer);
}

static void check_profile(struct bytes answer)
{
    struct instance_profile profile;
    struct buffer object;

    if (!instance_profile_read(answer, &profile))
        return;
    buffer_init(&object, profile.metadata.len + 2);
    buffer_put_str(&object, "{");
    buffer_put(&object, profile.metadata);
    buffer_put_str(&object, "}");
    check_json(buffer_bytes(&object));
    buffer_fini(&object);
    assert(instance_address_read(profile.address).text.len <= profile.address.len);
    free(profile.memory);
}

static void check_statistics(struct bytes answer)
{
    struct instance_stats stats;
    struct buffer object;

    if (!instance_stats_read(answer, &stats))
        return;
    buffer_init(&object, INPUT_MAX);
    buffer_put_str(&object, "{");
    buffer_put(&object, stats.details);
    buffer_put_str(&object, "}");
    check_json(buffer_bytes(&object));
    buffer_fini(&object);
    free((char *)(uintptr_t)stats.details.data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes answer = bytes_of((const char *)data, size);

    if (size > INPUT_MAX)
        return 0;
    check_clients(answer);
    check_leafs(answer);
    check_traffic(answer);
    check_statistics(answer);
    check_profile(answer);
    return 0;
}
