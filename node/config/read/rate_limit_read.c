/* Reads the rate limit (rate_limit.h) in the "limits" block of a user, an account or an issuer:
 *
 *     limits { max_messages_per_second: 100, max_messages_burst: 500, over_limit: drop }
 *
 * The callers read the other keys of that block. */
#include "node/config/rate_limit.h"
#include "node/config/read/auth_read.h"

#include <strings.h>

/* The values depend on each other, so they are collected first. Each may be NULL. */
struct rate_values {
    const struct conf_value *messages;
    const struct conf_value *bytes;
    const struct conf_value *messages_burst;
    const struct conf_value *bytes_burst;
    const struct conf_value *over_limit;
};

const struct block_key rate_limit_keys[] = {
    {"max_messages_per_second", block_keep_value, BLOCK_FIELD(rate_values, messages)},
    {"max_bytes_per_second", block_keep_value, BLOCK_FIELD(rate_values, bytes)},
    {"max_messages_burst", block_keep_value, BLOCK_FIELD(rate_values, messages_burst)},
    {"max_bytes_burst", block_keep_value, BLOCK_FIELD(rate_values, bytes_burst)},
    {"over_limit", block_keep_value, BLOCK_FIELD(rate_values, over_limit)},
    {}};

/* Returns 0 for "no limit", or after reporting an error. */
static uint64_t read_amount(struct auth_reading *r, const struct conf_value *value)
{
    if (value == NULL)
        return 0;
    if (value->kind != CONF_INTEGER) {
        auth_error(r, value, value->key, "a number, or -1 for no limit");
        return 0;
    }
    if (value->integer == -1)
        return 0;
    if (value->integer > 0 && (uint64_t)value->integer <= TOKEN_RATE_MAX)
        return (uint64_t)value->integer;
    auth_report(r, value->place, "%s: expected a number from 1 to %llu, or -1 for no limit",
                value->key, (unsigned long long)TOKEN_RATE_MAX);
    return 0;
}

static uint64_t read_burst(struct auth_reading *r, const struct conf_value *value, uint64_t rate)
{
    uint64_t burst = read_amount(r, value);

    if (burst > 0 && rate == 0)
        auth_report(r, value->place, "%s: needs a limit per second; set that, too", value->key);
    else if (burst > 0 && (burst - 1) / TOKEN_BURST_SECONDS_MAX >= rate)
        auth_report(r, value->place, "%s: expected at most the limit for one hour", value->key);
    return burst;
}

static bool read_drops(struct auth_reading *r, const struct conf_value *value, bool has_rate)
{
    const char *text = value == NULL ? NULL : auth_text(r, value, "over_limit");

    if (text == NULL)
        return false;
    if (strcasecmp(text, "drop") != 0 && strcasecmp(text, "throttle") != 0)
        auth_report(r, value->place, "over_limit: expected throttle or drop");
    else if (!has_rate)
        auth_report(r, value->place,
                    "over_limit: needs max_messages_per_second or max_bytes_per_second");
    return strcasecmp(text, "drop") == 0;
}

struct rate_limit *rate_limit_read(struct auth_reading *r, const struct conf_value *block)
{
    struct rate_limit_limits limits = {0};
    struct rate_values values = {};
    unsigned errors = r->errors;
    struct rate_limit *rate_limit;
    bool has_rate;

    block_read_part(r, block, rate_limit_keys, &values);
    limits.messages_per_second = read_amount(r, values.messages);
    limits.bytes_per_second = read_amount(r, values.bytes);
    if (r->errors != errors)
        return NULL;
    has_rate = limits.messages_per_second > 0 || limits.bytes_per_second > 0;
    limits.messages_burst = read_burst(r, values.messages_burst, limits.messages_per_second);
    limits.bytes_burst = read_burst(r, values.bytes_burst, limits.bytes_per_second);
    limits.drops = read_drops(r, values.over_limit, has_rate);
    if (r->errors != errors || !has_rate)
        return NULL;
    rate_limit = auth_allocate(r, sizeof *rate_limit);
    if (rate_limit != NULL)
        rate_limit_init(rate_limit, &limits);
    return rate_limit;
}
