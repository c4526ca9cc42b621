#include "node/config/auth_read.h"
#include "node/config/rate_limit.h"

#include <stdlib.h>
#include <strings.h>

bool rate_limit_is_key(const struct conf_value *value)
{
    return auth_is_key(value, "max_messages_per_second max_bytes_per_second max_messages_burst "
                              "max_bytes_burst over_limit");
}

/* Returns 0 for "no limit", or after reporting an error. */
static uint64_t read_amount(struct auth_reading *r, const struct conf_value *value)
{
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

static void read_mode(struct auth_reading *r, const struct conf_value *value,
                      struct rate_limit_limits *limits)
{
    const char *text = auth_text(r, value, "over_limit");

    if (text == NULL)
        return;
    limits->drops = strcasecmp(text, "drop") == 0;
    if (!limits->drops && strcasecmp(text, "throttle") != 0) {
        auth_report(r, value->place, "over_limit: expected throttle or drop");
    }
}

static void check_burst_size(struct auth_reading *r, const struct conf_value *value, uint64_t burst,
                             uint64_t rate)
{
    if (burst == 0)
        return;
    if (rate == 0) {
        auth_report(r, value->place, "%s: needs a limit per second; set that, too", value->key);
    } else if ((burst - 1) / TOKEN_BURST_SECONDS_MAX >= rate) {
        auth_report(r, value->place, "%s: expected at most the limit for one hour", value->key);
    }
}

/* Checks settings that depend on each other. */
static void check_consistency(struct auth_reading *r, const struct conf_value *block,
                              const struct rate_limit_limits *limits)
{
    bool has_rate = limits->messages_per_second > 0 || limits->bytes_per_second > 0;

    for (const struct conf_value *value = block->first; value != NULL; value = value->next) {
        if (auth_is_key(value, "max_messages_burst"))
            check_burst_size(r, value, limits->messages_burst, limits->messages_per_second);
        else if (auth_is_key(value, "max_bytes_burst"))
            check_burst_size(r, value, limits->bytes_burst, limits->bytes_per_second);
        else if (auth_is_key(value, "over_limit") && !has_rate)
            auth_report(r, value->place,
                        "over_limit: needs max_messages_per_second or max_bytes_per_second");
    }
}

struct rate_limit *rate_limit_read(struct auth_reading *r, const struct conf_value *block)
{
    struct rate_limit_limits limits = {0};
    unsigned errors = r->errors;
    struct rate_limit *rate_limit;

    if (block->kind != CONF_MAP)
        return NULL;
    for (const struct conf_value *value = block->first; value != NULL; value = value->next) {
        if (auth_is_key(value, "max_messages_per_second"))
            limits.messages_per_second = read_amount(r, value);
        else if (auth_is_key(value, "max_bytes_per_second"))
            limits.bytes_per_second = read_amount(r, value);
        else if (auth_is_key(value, "max_messages_burst"))
            limits.messages_burst = read_amount(r, value);
        else if (auth_is_key(value, "max_bytes_burst"))
            limits.bytes_burst = read_amount(r, value);
        else if (auth_is_key(value, "over_limit"))
            read_mode(r, value, &limits);
    }
    if (r->errors == errors)
        check_consistency(r, block, &limits);
    if (r->errors != errors || (limits.messages_per_second == 0 && limits.bytes_per_second == 0))
        return NULL;
    rate_limit = auth_allocate(r, sizeof *rate_limit);
    if (rate_limit != NULL)
        rate_limit_init(rate_limit, &limits);
    return rate_limit;
}
