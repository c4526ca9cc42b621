/* Reads the statistics of a micro-service, as described in NATS ADR-32:
 *
 *     {"type":"io.nats.micro.v1.stats_response","name":"adder","version":"1.0.0",
 *      "endpoints":[{"name":"sum","subject":"sum","num_requests":7,"num_errors":1,
 *                    "last_error":"400:not a number","processing_time":1200000}]} */
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/registry/members/instances.h"

#define DETAILS_MAX ((size_t)16 << 10)
#define TEXT_MAX 256 /* bytes of each text that is kept */

/* Some libraries send an object. */
static const char *read_error(const json_t *endpoint)
{
    const json_t *error = json_object_get(endpoint, "last_error");

    return json_is_object(error) ? json_read_text(error, "description")
                                 : json_read_text(endpoint, "last_error");
}

static void put_text(struct buffer *out, const char *name, const char *text)
{
    struct bytes shown = bytes_of_str(text);

    if (shown.len > TEXT_MAX)
        shown.len = TEXT_MAX;
    json_put_text(out, name, shown);
}

static void put_endpoint(struct buffer *out, const json_t *endpoint, struct instance_stats *sums)
{
    uint64_t requests = json_read_number(endpoint, "num_requests");
    uint64_t errors = json_read_number(endpoint, "num_errors");
    uint64_t processing_ns = json_read_number(endpoint, "processing_time");

    sums->requests += requests;
    sums->errors += errors;
    sums->processing_ns += processing_ns;
    json_put_open(out, NULL, '{');
    put_text(out, "name", json_read_text(endpoint, "name"));
    put_text(out, "subject", json_read_text(endpoint, "subject"));
    json_put_number(out, "requests", requests);
    json_put_number(out, "errors", errors);
    json_put_fixed(out, "average_ms",
                   requests == 0 ? 0. : (double)processing_ns / (double)requests / 1e6, 3);
    json_put_close(out, '}');
}

static void read_stats(const json_t *answer, struct instance_stats *out)
{
    const json_t *endpoints = json_object_get(answer, "endpoints");
    const char *last_error = "";
    struct buffer details;

    buffer_init(&details, DETAILS_MAX);
    put_text(&details, "version", json_read_text(answer, "version"));
    json_put_open(&details, "endpoints", '[');
    for (size_t i = 0; i < json_array_size(endpoints) && i < INSTANCES_ENDPOINTS_MAX; i++) {
        const json_t *endpoint = json_array_get(endpoints, i);

        if (read_error(endpoint)[0] != '\0')
            last_error = read_error(endpoint);
        put_endpoint(&details, endpoint, out);
    }
    json_put_close(&details, ']');
    put_text(&details, "last_error", last_error);
    if (!details.has_failed)
        out->details.data = bytes_dup(buffer_bytes(&details));
    if (out->details.data != NULL)
        out->details.len = details.len;
    buffer_fini(&details);
}

bool instance_stats_read(struct bytes json, struct instance_stats *out)
{
    json_t *answer = json_read(json);
    bool is_good;

    *out = (struct instance_stats){.requests = 0};
    is_good = json_read_text(answer, "name")[0] != '\0';
    if (is_good)
        read_stats(answer, out);
    json_decref(answer);
    return is_good;
}
