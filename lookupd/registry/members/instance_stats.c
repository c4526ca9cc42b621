/* Reads the statistics of a micro-service, as described in NATS ADR-32:
 *
 *     {"type":"io.nats.micro.v1.stats_response","name":"adder","version":"1.0.0",
 *      "endpoints":[{"name":"sum","subject":"sum","num_requests":7,"num_errors":1,
 *                    "last_error":"400:not a number","processing_time":1200000}]} */
#include "lib/json/put.h"
#include "lib/json/scan.h"
#include "lookupd/registry/members/instances.h"

#define DETAILS_MAX ((size_t)16 << 10)
#define TEXT_MAX 256 /* bytes of each text that is kept */

/* <value> is JSON. */
static void put_text(struct buffer *out, const char *name, struct bytes value)
{
    char text[TEXT_MAX];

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

/* Sets *last_error if the endpoint has one. */
static void put_endpoint(struct buffer *out, struct bytes endpoint, struct instance_stats *sums,
                         struct bytes *last_error)
{
    enum { NAME, SUBJECT, REQUESTS, ERRORS, TIME, LAST_ERROR, MEMBERS };
    static const char *const names[] = {
        "name", "subject", "num_requests", "num_errors", "processing_time", "last_error", NULL};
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
        *last_error = error;
    if (members[NAME].len + members[SUBJECT].len == 0)
        return; /* its row would say nothing, and be far longer than "{}" */
    json_put_open(out, NULL, '{');
    put_text(out, "name", members[NAME]);
    put_text(out, "subject", members[SUBJECT]);
    json_put_number(out, "requests", requests);
    json_put_number(out, "errors", errors);
    json_put_fixed(out, "average_ms",
                   requests == 0 ? 0. : (double)processing_ns / (double)requests / 1e6, 3);
    json_put_close(out, '}');
}

static void read_stats(struct bytes version, struct bytes endpoints, struct instance_stats *out)
{
    struct bytes rest = json_scan_inside(endpoints, '[');
    struct bytes last_error = bytes_of("", 0);
    struct bytes endpoint;
    struct buffer details;

    buffer_init(&details, DETAILS_MAX);
    put_text(&details, "version", version);
    json_put_open(&details, "endpoints", '[');
    for (size_t i = 0; i < INSTANCES_ENDPOINTS_MAX && json_scan_next(&rest, &endpoint); i++)
        put_endpoint(&details, endpoint, out, &last_error);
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
    enum { NAME, VERSION, ENDPOINTS, MEMBERS };
    static const char *const names[] = {"name", "version", "endpoints", NULL};
    struct bytes members[MEMBERS];

    *out = (struct instance_stats){.requests = 0};
    if (json.len > INSTANCES_ANSWER_MAX)
        return false;
    json_scan_members(json, names, members);
    if (!has_text(members[NAME]))
        return false;
    read_stats(members[VERSION], members[ENDPOINTS], out);
    return true;
}
